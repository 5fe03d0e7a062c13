//! Reports the program's health to the verifier and the election, and runs the checks that a verification needs.

use std::time::Duration;

use kubesup_election::ProgramHealth;
use kubesup_settings::{HealthCheck, Hook};

use super::super::{Command, Now, Verification};
use super::Lifecycle;
use crate::status::Condition;

impl Lifecycle {
    pub(super) fn on_verification(
        &mut self,
        verification: Verification,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        if verification.checks_often
            && !self.verification.checks_often
            && let Some(process) = &mut self.process
        {
            process.checks.hasten(now.mono);
        }
        if self.reload_awaits_rollback() && !verification.is_rolling_back {
            self.reconfigure.retry_at = Some(now.mono);
        }
        let previous = std::mem::replace(&mut self.verification, verification);
        if previous.needs_restart != verification.needs_restart {
            self.reconcile(now, commands);
        }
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

    /// Returns how long the last health check took to pass: [`Duration::MAX`] if it failed, and zero before the first.
    pub fn last_check_time(&self) -> Duration {
        let process = self.process.as_ref();
        process.map_or_default(|it| it.checks.time_to_pass)
    }

    /// Returns whether the program has responded with HTTP errors since just after the canary's last reload.
    pub fn is_harmed_by_reload(&self) -> bool {
        let process = self.process.as_ref();
        process.is_some_and(|it| it.checks.after_reload.has_found_harm())
    }

    /// Begins the quick checks if the program is the canary, and has an HTTP health check.
    pub(super) fn check_reload(&mut self, now: Now) {
        let is_http = matches!(
            self.policy.settings.health_check,
            Some(HealthCheck::Http(_))
        );
        if is_http
            && self.verification.is_canary
            && let Some(process) = &mut self.process
        {
            process.checks.check_reload(now.mono);
        }
    }

    /// Runs a health check as soon as possible, unless one has just begun or the program is still starting.
    pub(super) fn check_health(&mut self, now: Now) {
        let running = self.jobs.get(&Hook::HealthCheck);
        let has_just_begun = running.is_some_and(|check| check.since >= now.mono);
        if !has_just_begun && self.condition() != Condition::Starting {
            self.check_after_change(now);
        }
    }
}
