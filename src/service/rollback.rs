//! Routes the program's exits, reloads and health to the verifier, and the verifier's results to the revisions.

use std::time::Duration;

use kubesup_lifecycle::status::Phase;
use kubesup_lifecycle::{Command, Notice, Verification};
use kubesup_settings::Hook;
use kubesup_settings::signal::KILL;
use kubesup_state::Part;

use crate::error::{RevisionError, Rollback};
use crate::revisions::{Candidate, Revision};
use crate::verification::{Cause, ProgramState, Verdict, VerifierInput};
use crate::{Clocks, LogRecord, Service, StartGate};

impl Service {
    /// Selects a candidate whose files are on disk, and begins to verify it.
    pub(super) fn select(&mut self, candidate: &Candidate, revision: &Revision) {
        let before = self.revisions.selected();
        let is_new = before.is_none_or(|before| !before.has_same_content(revision));
        let is_retry = self.revisions.accept(candidate, revision.clone());
        // Frequent Secret renewals must not keep an edit unverified.
        let continues = candidate.has_only_secrets() && !self.verifier.is_verified();
        if is_new && !continues && self.gate == StartGate::Open {
            self.verifier.begin(is_retry);
        }
    }

    /// Reports a lifecycle command to the verifier.
    pub(super) fn observe_command(&mut self, command: &Command) {
        match command {
            Command::Start {
                job: Hook::Reconfigure | Hook::FileUpdated,
                ..
            } => self.verifier.reloading(),
            Command::Notify(Notice::ReconfigureFailed { error, .. }) => {
                if let Some(rollout) = &mut self.rollout {
                    rollout.reload_failed(error);
                }
                self.verifier
                    .reload_failed(error, self.has_blocked_updates());
            }
            Command::Notify(
                notice @ (Notice::Failed { .. }
                | Notice::FailedToStart { .. }
                | Notice::NotStarted { .. }
                | Notice::Unhealthy { .. }),
            ) if !self.lifecycle.is_terminating() => {
                let ended = self.lifecycle.status().last_end;
                let is_external = !matches!(notice, Notice::Unhealthy { .. })
                    && ended.is_some_and(|ended| {
                        ended.cause.signal == Some(KILL)
                            && ended.cause.out_of_memory.is_none()
                            && !ended.killed
                    });
                let error = RevisionError::Exited(Box::new(notice.clone()));
                if let Some(rollout) = &mut self.rollout {
                    rollout.exited(&error, matches!(notice, Notice::Unhealthy { .. }));
                }
                self.revisions.exited();
                self.verifier.exited(Cause { error, is_external });
            }
            _ => {}
        }
    }

    /// Returns whether the disk has cluster state or Secrets that the program has not loaded.
    fn has_blocked_updates(&self) -> bool {
        let written = self.applier.written().map(|update| &update.cluster_state);
        written
            .zip(self.applied.as_ref())
            .is_some_and(|(written, applied)| {
                let changes = applied.inputs.sources.changes(&written.inputs.sources);
                !written.has_same_cluster_state(applied) || changes.iter().any(Part::is_secret)
            })
    }

    /// Returns whether the selected revision can change now. A write of a candidate is about to replace it.
    pub(super) fn may_verify(&self) -> bool {
        let is_selecting = self
            .applier
            .writing()
            .is_some_and(|update| update.candidate.is_some());
        self.gate == StartGate::Open && !is_selecting && !self.is_frozen()
    }

    /// Returns the state of the program for retries. A revision that cannot be rendered does not work either.
    fn program_state(&self) -> ProgramState {
        let written = self.applier.written().zip(self.revisions.selected());
        match written {
            _ if self.rollout.as_ref().is_some_and(|it| !it.allows_retries()) => {
                ProgramState::Undecided
            }
            Some((written, selected)) if written.revision.has_same_content(selected) => {
                self.verifier.state()
            }
            _ if self.is_rolling_back() => ProgramState::Undecided,
            _ if self.applier.cannot_render() => ProgramState::Failing,
            _ => ProgramState::Undecided,
        }
    }

    /// Returns when the verification or a retry is next due.
    pub(super) fn verification_deadline(&self) -> Option<Duration> {
        let verifies = self.verifier.next_deadline().filter(|_| self.may_verify());
        let retries = self.revisions.next_retry_at(self.program_state());
        verifies.into_iter().chain(retries).min()
    }

    /// Records what the program has applied, acts on the verifier's result, and starts the retries that are due.
    pub(super) fn verify(&mut self, clocks: Clocks) {
        let (now, wall) = (clocks.lifecycle.mono, clocks.lifecycle.wall);
        let status = self.lifecycle.status();
        let is_loaded =
            status.phase == Phase::Running && status.pid.is_some() && self.lifecycle.has_applied();
        let loaded = self.last_sent.as_ref().filter(|_| is_loaded);
        if let Some(update) = loaded {
            update.info.advance_to(&mut self.stages.applied, wall);
            self.applied = Some(update.cluster_state.clone());
        }
        if self.may_verify() {
            let both = loaded.zip(self.revisions.selected());
            let (window, timeout) = self.verification_times();
            let observed = VerifierInput {
                window,
                timeout,
                condition: self.program_condition(),
                check_due: self.lifecycle.check_due(),
                has_applied: both
                    .is_some_and(|(update, selected)| update.revision.has_same_content(selected)),
            };
            let settings = self.current.settings();
            match self.verifier.step(
                observed,
                || RevisionError::unhealthy(&status),
                settings,
                now,
            ) {
                Some(Verdict::Verified) => match &mut self.rollout {
                    Some(rollout) => rollout.verified(),
                    None => self.revisions.verified(),
                },
                Some(Verdict::Failed(cause))
                    if self.can_roll_back() && self.handles_failure(clocks) =>
                {
                    self.roll_back(cause, clocks);
                }
                _ if self.verifier.state() == ProgramState::Healthy => {
                    self.revisions.became_healthy();
                }
                _ => {}
            }
            if self.verifier.is_verified()
                && self.rollout.as_mut().is_some_and(|it| it.take_stable())
            {
                self.revisions.verified();
            }
        }
        let program = self.program_state();
        if self
            .revisions
            .next_retry_at(program)
            .is_some_and(|at| at <= now)
        {
            self.log(LogRecord::info("retrying the failed revision"));
            self.revisions.retry_due(program, now);
            self.applier.wake();
        }
        let known = self.stages.last_known_good.as_ref().map(|known| &known.id);
        if let Some(good) = self
            .revisions
            .last_known_good()
            // After a Secret update, the program has not run with the rollback target yet.
            .filter(|good| {
                self.verifier.is_verified()
                    && !self.revisions.can_roll_back()
                    && known != Some(good.id())
            })
        {
            self.info(good)
                .advance_to(&mut self.stages.last_known_good, wall);
        }
        let is_decided = self.verifier.is_verified() || program == ProgramState::Failing;
        let verification = Verification {
            checks_often: !is_decided && !self.is_frozen(),
            can_roll_back: self.can_roll_back(),
            is_rolling_back: self.is_rolling_back() && !self.is_frozen(),
        };
        self.lifecycle
            .set_verification(verification, clocks.lifecycle);
    }

    pub(super) fn can_roll_back(&self) -> bool {
        let is_promoted = self.rollout.as_ref().is_some_and(|it| it.is_promoted());
        self.revisions.can_roll_back() && self.current.settings().rollback && !is_promoted
    }

    pub(super) fn roll_back(&mut self, cause: Cause, clocks: Clocks) {
        let (Some(failed), Some(target)) = (self.revisions.selected(), self.revisions.target())
        else {
            return;
        };
        let rollback = Rollback::Failed {
            failed: failed.id().clone(),
            target: target.id().clone(),
            error: cause.error,
        };
        self.recorder
            .record_rollback(&rollback.to_string(), clocks.lifecycle);
        if self.demotion == crate::demotion::Demotion::Settled {
            self.interrupt(clocks);
        }
        self.revisions
            .roll_back(rollback, !cause.is_external, clocks.lifecycle.mono);
        self.verifier.begin(true);
        self.applier.wake();
    }

    /// Logs each new reason why the latest revision is not current, and logs when no reason remains.
    pub(super) fn log_rejections(&mut self) {
        let rollbacks = self.revisions.rollbacks().map(Rollback::to_string);
        let errors = self.error_lines().into_iter();
        let messages: Vec<String> = rollbacks
            .chain(errors.map(|line| format!("configuration rejected: {line}")))
            .collect();
        for message in &messages {
            if !self.logged_rejections.contains(message) {
                self.log(LogRecord::warn(message.clone()));
            }
        }
        // A failed revision that is retried is not known to work yet.
        let was_rejected = !std::mem::replace(&mut self.logged_rejections, messages).is_empty();
        if was_rejected && self.logged_rejections.is_empty() && !self.revisions.is_retrying() {
            self.log(LogRecord::info("configuration is valid again"));
        }
    }
}
