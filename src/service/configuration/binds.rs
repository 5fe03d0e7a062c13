//! Validates bind names, tracks the status of each bind, and delays the first start while strict binds are unsatisfied.

use std::collections::BTreeMap;
use std::time::Duration;

use kubesup_render::package::{BasePackage, binds};
use kubesup_settings::Settings;
use kubesup_state::ClusterState;

use crate::LogRecord;

/// How long the first start waits for each strict bind to have a ready endpoint.
///
/// Most dependencies start within this time, and two services that bind each other must not deadlock.
/// At the limit, kubesup logs a warning and starts the program.
const READY_ENDPOINT_TIMEOUT: Duration = Duration::from_secs(60);

/// The wait for ready endpoints, which begins when all binds are satisfied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum ReadyWait {
    #[default]
    NotStarted,
    Until(Duration),
    TimedOut,
}

/// Validates the bind names. An invalid name cannot be fixed without restarting kubesup.
pub(super) fn validate(settings: &Settings, base: &BasePackage) -> Result<(), Vec<String>> {
    let Ok(base) = base else {
        return Ok(());
    };
    let names = settings.binds.iter().map(|bind| bind.name.as_str());
    binds::validate(&base.metadata, names)
}

/// The status of each bind.
#[derive(Debug, Default)]
pub(super) struct BindTracker {
    statuses: Vec<binds::Status>,
    ready_wait: ReadyWait,
}

impl BindTracker {
    pub(super) fn statuses(&self) -> &[binds::Status] {
        &self.statuses
    }

    /// Replaces the statuses, and returns log records for the changes.
    pub(super) fn update(&mut self, statuses: Vec<binds::Status>) -> Vec<LogRecord> {
        let lines = status_changes(&self.statuses, &statuses);
        self.statuses = statuses;
        lines
    }

    /// Marks the binds without a ready endpoint as unsatisfied until the wait times out, at `limit` at the latest.
    /// After the timeout, returns a warning for each such bind.
    pub(super) fn await_ready_endpoints(
        &mut self,
        state: &ClusterState,
        statuses: &mut [binds::Status],
        limit: Option<Duration>,
        now: Duration,
    ) -> Vec<LogRecord> {
        let mut warnings = Vec::new();
        if statuses.iter().any(|status| status.unsatisfied.is_some()) {
            return warnings;
        }
        for (status, group) in statuses.iter_mut().zip(state.binds.values()) {
            if group.alive().next().is_some() {
                continue;
            }
            if self.ready_wait == ReadyWait::NotStarted {
                let until = now + READY_ENDPOINT_TIMEOUT;
                self.ready_wait = ReadyWait::Until(until.min(limit.unwrap_or(until)));
            }
            if self.ready_wait == ReadyWait::TimedOut {
                let line = LogRecord::warn("starting although a bind has no ready endpoint");
                warnings.push(line.with("bind", status.bind.clone()));
            } else {
                status.unsatisfied = Some(format!(
                    "bind {}: waiting up to {READY_ENDPOINT_TIMEOUT:?} for a ready endpoint of Service {}/{}",
                    status.bind, group.namespace, group.service
                ));
            }
        }
        warnings
    }

    /// Returns when the wait for ready endpoints times out.
    pub(super) fn ready_wait_deadline(&self) -> Option<Duration> {
        match self.ready_wait {
            ReadyWait::Until(until) => Some(until),
            ReadyWait::NotStarted | ReadyWait::TimedOut => None,
        }
    }

    pub(super) fn end_ready_wait(&mut self) {
        self.ready_wait = ReadyWait::TimedOut;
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
