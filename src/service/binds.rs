//! Validates bind names, tracks the status of each bind, and delays the first start while strict binds are unsatisfied.

use std::collections::BTreeMap;
use std::time::Duration;

use kubesup_render::package::{BasePackage, binds};
use kubesup_settings::BindingMode;
use kubesup_state::ClusterState;

use super::start_gate::{self, StartGate};
use super::{Clocks, LogRecord, Service};

/// How long the first start waits for each strict bind to have a ready endpoint.
///
/// Most dependencies start within this time, and two services that bind each other must not deadlock.
/// At the limit, kubesup logs a warning and starts the program.
const READY_ENDPOINT_TIMEOUT: Duration = Duration::from_secs(60);

/// The wait for ready endpoints, which begins when all binds are satisfied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum ReadyWait {
    #[default]
    NotStarted,
    Until(Duration),
    TimedOut,
}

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
    pub(super) fn update_binds(
        &mut self,
        cluster_state: &ClusterState,
        base: &BasePackage,
        clocks: Clocks,
    ) {
        let Ok(base) = base else { return };
        let mut now = binds::statuses(cluster_state, &base.metadata);
        let is_strict = self.current.settings().binding_mode == BindingMode::Strict;
        // Restored endpoints do not change until the API server returns.
        if is_strict && self.gate.is_first() && self.observed.restored_at.is_none() {
            self.await_ready_endpoints(cluster_state, &mut now, clocks);
        }
        let lines = status_changes(self.current.binds(), &now);
        let changed = !lines.is_empty();
        self.outputs
            .extend(lines.into_iter().map(super::Output::Log));
        let unsatisfied = now.iter().any(|status| status.unsatisfied.is_some());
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

    /// Marks the binds without a ready endpoint as unsatisfied until the wait times out.
    fn await_ready_endpoints(
        &mut self,
        state: &ClusterState,
        statuses: &mut [binds::Status],
        clocks: Clocks,
    ) {
        if statuses.iter().any(|status| status.unsatisfied.is_some()) {
            return;
        }
        for (status, group) in statuses.iter_mut().zip(state.binds.values()) {
            let mut members = group.members.values();
            if members.any(|member| member.ready && !member.terminating) {
                continue;
            }
            if self.ready_wait == ReadyWait::NotStarted {
                let mut until = clocks.lifecycle.mono + READY_ENDPOINT_TIMEOUT;
                if self.is_task() {
                    // A task must start before its `start-timeout`.
                    until = until.min(self.current.settings().start_timeout / 2);
                }
                self.ready_wait = ReadyWait::Until(until);
            }
            if self.ready_wait != ReadyWait::TimedOut {
                status.unsatisfied = Some(format!(
                    "bind {}: waiting up to {READY_ENDPOINT_TIMEOUT:?} for a ready endpoint of Service {}/{}",
                    status.bind, group.namespace, group.service
                ));
            } else if self.gate == StartGate::WaitsForBinds {
                let line = LogRecord::warn("starting although a bind has no ready endpoint");
                self.log(line.with("bind", status.bind.clone()));
            }
        }
    }

    /// Returns when the wait for ready endpoints times out.
    pub(super) fn ready_wait_deadline(&self) -> Option<Duration> {
        match (self.ready_wait, self.gate) {
            (ReadyWait::Until(until), StartGate::WaitsForBinds) => Some(until),
            _ => None,
        }
    }

    /// Ends the wait for ready endpoints, and repeats the postponed render.
    pub(super) fn end_ready_wait(&mut self, clocks: Clocks) {
        self.ready_wait = ReadyWait::TimedOut;
        self.debouncer.changed(clocks.lifecycle.mono);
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
