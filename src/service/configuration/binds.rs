//! Validates bind names, and logs changes to the status of each bind.

use std::collections::BTreeMap;

use kubesup_render::package::{BasePackage, binds};
use kubesup_settings::Settings;

use crate::LogRecord;

/// Validates the bind names. An invalid name cannot be fixed without restarting kubesup.
pub(super) fn validate(settings: &Settings, base: &BasePackage) -> Result<(), Vec<String>> {
    let Ok(base) = base else {
        return Ok(());
    };
    let names = settings.binds.iter().map(|bind| bind.name.as_str());
    binds::validate(&base.metadata, names)
}

/// Returns log records for the changes between two sets of bind statuses.
pub(super) fn status_changes(before: &[binds::Status], now: &[binds::Status]) -> Vec<LogRecord> {
    let known: BTreeMap<&str, &binds::Status> = before
        .iter()
        .map(|status| (status.bind.as_str(), status))
        .collect();
    let mut lines = Vec::new();
    for status in now {
        let before = known.get(status.bind.as_str()).copied();
        let was_satisfied = before.is_some_and(|before| before.unsatisfied.is_none());
        if status.unsatisfied.is_none() && !was_satisfied {
            lines.push(LogRecord::info(format!(
                "The group '{}' satisfies the `{}` bind",
                status.service_group, status.bind
            )));
        }
        let is_new = |problem: &&String| {
            before.is_none_or(|before| !before.problems().any(|known| known == *problem))
        };
        let problems = status.problems().filter(is_new);
        lines.extend(problems.map(|problem| LogRecord::warn(problem.clone())));
    }
    lines
}
