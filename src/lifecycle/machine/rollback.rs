//! Delays starting the program during a write, a rollback or the first check.

use std::time::Duration;

use kubesup_election::ProgramHealth;
use kubesup_settings::Hook;

use super::super::{Command, Now, Verification};
use super::{Lifecycle, RunState};
use crate::status::Condition;

impl Lifecycle {
    pub(super) fn on_verification(&mut self, verification: Verification, now: Now) {
        if verification.checks_often
            && !self.verification.checks_often
            && let Some(process) = &mut self.process
        {
            process.checks.hasten(now.mono);
        }
        if verification.is_container_ready == Some(true) && self.is_up() {
            self.release_signal(now);
        }
        self.verification = verification;
    }

    /// Returns the health of the program.
    pub fn condition(&self) -> Condition {
        match &self.process {
            None => Condition::Starting,
            Some(process) if self.has_check() => process.checks.condition(),
            Some(_) => Condition::Healthy,
        }
    }

    /// Returns the health of the program, as the election needs it.
    pub fn election_health(&self) -> ProgramHealth {
        let threshold = self.policy.settings.health_check_threshold;
        match &self.process {
            None => ProgramHealth::Unchecked,
            Some(process) if self.has_check() => process.checks.for_election(threshold),
            Some(_) => ProgramHealth::Passing,
        }
    }

    /// Returns when the first health check without a result is or was due, if the program has a health check.
    pub fn check_due(&self) -> Option<Duration> {
        let due = self.process.as_ref().map(|process| process.checks.due());
        self.has_check().then(|| due.unwrap_or_default())
    }

    /// Returns whether a health check that began at or after this time has passed. A running program without a health
    /// check always passes.
    pub fn has_passed_check_since(&self, since: Duration) -> bool {
        let process = self.process.as_ref();
        process.is_some_and(|it| it.checks.passed_since >= Some(since) || !self.has_check())
    }

    /// Runs a health check as soon as possible, unless one has just begun or the program is still starting.
    pub(super) fn check_health(&mut self, now: Now) {
        let running = self.jobs.get(&Hook::HealthCheck);
        let has_just_begun = running.is_some_and(|check| check.since >= now.mono);
        if !has_just_begun && self.condition() != Condition::Starting {
            self.check_after_change(now);
        }
    }

    /// Returns whether only the `check` hook delays the main process.
    pub fn is_ready_for_check(&self) -> bool {
        self.first_check.is_awaited && self.is_initialized()
    }

    /// Returns whether `init` has run with the files on disk, and the main process has not started since.
    pub(super) fn is_initialized(&self) -> bool {
        self.first_check.initialized.is_some() && self.first_check.initialized == self.delivered
    }

    /// Starts the main process, unless it waits for the `check` hook.
    pub(super) fn begin_main(&mut self, now: Now, commands: &mut Vec<Command>) {
        if self.first_check.is_awaited {
            self.first_check.initialized.clone_from(&self.delivered);
            return self.wait_for_files(now);
        }
        self.first_check.initialized = None;
        self.state = RunState::Running;
        self.begin(Hook::Run, None, now, commands);
    }

    /// Returns whether startup must wait for the files of a write, a demotion or a rollback.
    pub(super) fn awaits_files(&self) -> bool {
        self.writing.is_some() || self.awaits_demotion || self.verification.is_rolling_back
    }

    /// Returns whether the program is neither running nor starting.
    pub fn is_down(&self) -> bool {
        matches!(self.state, RunState::BackingOff { .. } | RunState::Finished)
    }

    /// Returns whether `init` or the main process is waiting to be spawned while its files are compared.
    pub fn is_spawning(&self) -> bool {
        let jobs = [Hook::Init, Hook::Run];
        let mut jobs = jobs.iter().filter_map(|job| self.jobs.get(job));
        jobs.any(|job| job.pid.is_none())
    }

    /// Returns whether a due restart may begin. During a write, the program could stop but not start again.
    pub(super) fn may_restart(&self) -> bool {
        (!self.is_terminating() && self.writing.is_none()) || self.is_urgent
    }
}
