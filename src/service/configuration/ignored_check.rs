//! Repeats the `check` setting if the program started although that check failed.
//!
//! The command can need the work of the image's entrypoint, so only a failure next to a healthy program counts. The
//! result is only reported. It changes neither readiness nor the rollout, because the start shows that the files work.

use std::time::Duration;

use kubesup_lifecycle::status::{Condition, Phase};
use kubesup_rollout::CheckResult;

use super::Configuration;
use super::message::{Facts, Output};
use super::updater::{DiskUpdate, backoff};
use crate::LogRecord;
use crate::error::UpdateError;
use crate::request::Purpose;
use crate::snapshot::IgnoredCheckFailure;

const FAILED: &str = "the program is running, but its files fail the check";

/// What a container knows about its files after it has ignored a failure of the check.
#[derive(Debug, Default)]
pub(super) enum IgnoredCheck {
    /// The container has never ignored a failure.
    #[default]
    Never,
    /// The files have not been checked next to a healthy program. There is no error after a rollback.
    Pending(Option<UpdateError>, Schedule),
    /// The last repetition has failed. The cause can be temporary, so the repetitions continue.
    Failed(UpdateError, Schedule),
    /// The files on disk have passed the check since.
    Passed,
}

/// The timing of the next repetition. The default is due immediately.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Schedule {
    due_at: Duration,
    failures: u32,
    /// Whether the next render of the unchanged files runs the check.
    is_requested: bool,
}

impl IgnoredCheck {
    /// Records a failure despite which the program starts.
    pub(super) fn ignore(&mut self, error: UpdateError) {
        *self = IgnoredCheck::Pending(Some(error), Schedule::default());
    }

    /// Records that an update's files are on disk.
    pub(super) fn record_written(&mut self, update: &DiskUpdate) {
        if matches!(self, IgnoredCheck::Never) {
            return;
        }
        if update.is_checked {
            *self = IgnoredCheck::Passed;
        } else if update.purpose == Purpose::Rollback {
            // A rollback skips the check, and can restore the files that failed it.
            *self = IgnoredCheck::Pending(None, Schedule::default());
        }
    }

    /// Returns, once, that a repetition is requested.
    pub(super) fn take_request(&mut self) -> bool {
        self.schedule()
            .is_some_and(|it| std::mem::take(&mut it.is_requested))
    }

    fn schedule(&mut self) -> Option<&mut Schedule> {
        match self {
            IgnoredCheck::Pending(_, schedule) | IgnoredCheck::Failed(_, schedule) => {
                Some(schedule)
            }
            IgnoredCheck::Never | IgnoredCheck::Passed => None,
        }
    }
}

impl Configuration {
    /// Requests a repetition if one is due. Returns when the next one is due.
    pub(super) fn repeat_check(&mut self, facts: &Facts<'_>) -> Option<Duration> {
        let now = facts.now();
        if !self.has_finished_starting(facts) {
            // A check that hangs must not delay a restart.
            if self.updater.checking().is_some_and(|it| it.repeats_check) {
                self.interrupt(now);
            }
            return None;
        }
        if !self.updater.is_idle() || self.is_frozen(facts) {
            return None;
        }
        let schedule = self.ignored_check.schedule()?;
        if schedule.due_at <= now {
            // Other work can replace or interrupt this repetition.
            schedule.due_at = now + backoff(schedule.failures);
            schedule.is_requested = true;
            self.updater.invalidate();
        }
        Some(schedule.due_at)
    }

    /// Returns whether the program is healthy. If nothing tests its health, it must also have passed the stability
    /// window, because the entrypoint may still be at work.
    fn has_finished_starting(&self, facts: &Facts<'_>) -> bool {
        let is_tested = facts.program.check_due().is_some() || self.program_probe(facts).is_some();
        self.program_condition(facts) == Condition::Healthy
            && facts.program.status().phase == Phase::Running
            && (is_tested || (self.verifier.is_verified() && !self.verifier.has_exited()))
    }

    /// Records that a repetition has failed.
    pub(super) fn fail_repeated_check(&mut self, error: UpdateError, now: Duration) {
        let failures = self.ignored_check.schedule().map_or(0, |it| it.failures);
        if failures == 0 {
            let line = LogRecord::warn(FAILED).with("error", error.lines().join("; "));
            self.outputs.push(Output::Log(line));
        }
        let schedule = Schedule {
            due_at: now + backoff(failures),
            failures: failures.saturating_add(1),
            is_requested: false,
        };
        self.ignored_check = IgnoredCheck::Failed(error, schedule);
    }

    /// Returns the result of the `check` setting for the files on disk.
    pub(crate) fn check_result(&self) -> CheckResult {
        match self.ignored_check {
            IgnoredCheck::Never | IgnoredCheck::Passed => CheckResult::Passed,
            IgnoredCheck::Pending(..) => CheckResult::Pending,
            IgnoredCheck::Failed(..) => CheckResult::Failed,
        }
    }

    /// Returns the failure despite which the program has started.
    pub(crate) fn ignored_check(&self) -> Option<IgnoredCheckFailure> {
        let (error, is_repeated) = match &self.ignored_check {
            IgnoredCheck::Pending(Some(error), _) => (error, false),
            IgnoredCheck::Failed(error, _) => (error, true),
            IgnoredCheck::Never | IgnoredCheck::Pending(None, _) | IgnoredCheck::Passed => {
                return None;
            }
        };
        Some(IgnoredCheckFailure {
            errors: error.lines(),
            is_repeated,
        })
    }
}
