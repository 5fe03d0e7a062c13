//! Validates bind names, tracks the status of each bind, and delays the first start while strict binds are unsatisfied.

use std::collections::BTreeMap;

use kubesup_common::settings::BindingMode;
use kubesup_render::package::{BasePackage, binds};
use kubesup_state::ClusterState;

use super::start_gate::{self, StartGate};
use super::{LogRecord, Service};

impl Service {
    /// Validates the bind names. An invalid name cannot be fixed without restarting kubesup.
    pub(super) fn validate_binds(&self, base: &BasePackage) -> Result<(), Vec<String>> {
        let (true, Ok(base)) = (self.current.is_pinned(), base) else {
            return Ok(());
        };
        let binds = &self.current.settings().binds;
        binds::validate(&base.metadata, binds.iter().map(|bind| bind.name.as_str()))
    }

    /// Updates the status of each bind and logs the changes.
    pub(super) fn update_binds(&mut self, cluster_state: &ClusterState, base: &BasePackage) {
        let Ok(base) = base else { return };
        let now = binds::statuses(cluster_state, &base.metadata);
        let lines = status_changes(self.current.binds(), &now);
        let changed = !lines.is_empty();
        self.outputs
            .extend(lines.into_iter().map(super::Output::Log));
        let unsatisfied = now.iter().any(|status| status.unsatisfied.is_some());
        let is_strict = self.current.settings().binding_mode == BindingMode::Strict;
        let binds = if unsatisfied && is_strict {
            start_gate::Binds::Awaited
        } else {
            start_gate::Binds::Satisfied
        };
        self.gate = self.gate.after_binds(binds);
        if self.gate == StartGate::WaitsForBinds && changed {
            self.log(LogRecord::info("Waiting for service binds..."));
        }
        self.current.set_binds(now);
    }
}

/// Returns log records for the changes between two sets of bind statuses.
fn status_changes(before: &[binds::Status], now: &[binds::Status]) -> Vec<LogRecord> {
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
