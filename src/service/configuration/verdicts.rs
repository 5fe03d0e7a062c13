//! Passes the program's exits, reloads and health to the verifier, and acts on its verdicts.
//!
//! `Revisions` rolls back every part except the named ConfigMaps of a rollout. For those, the rollout reads the
//! verifier's judgment, and responds with another permission.

use std::time::Duration;

use kubesup_lifecycle::status::Phase;
use kubesup_lifecycle::{Command, Notice};
use kubesup_rollout::Control;
use kubesup_settings::Hook;
use kubesup_settings::signal::KILL;
use kubesup_state::Part;

use super::Configuration;
use super::message::{Facts, Output};
use super::start_gate::StartGate;
use super::verifier::{Cause, ProgramState, UNCONFIRMED_RELOAD_DELAY, Verdict, VerifierInput};
use crate::LogRecord;
use crate::error::{RevisionError, Rollback};

/// Returns when the running program has finished its last reload, whatever the result, or `None` if a reload is due.
pub(super) fn reloaded_at(facts: &Facts<'_>) -> Option<Duration> {
    let status = facts.program.status();
    let has_ended = facts.program.has_applied() || status.reconfigure_failure.is_some();
    let delay = if status.signaled {
        UNCONFIRMED_RELOAD_DELAY
    } else {
        Duration::ZERO
    };
    (status.phase == Phase::Running && status.pid.is_some() && has_ended)
        .then(|| facts.now() + delay)
}

impl Configuration {
    /// Starts a round of the copies of a labeled container's probes if one is due. Returns when the next is due.
    pub(super) fn run_probe_copies(&mut self, facts: &Facts<'_>) -> Option<Duration> {
        let has_copies = facts
            .observed
            .pod
            .as_ref()
            .is_some_and(|pod| !pod.container.probes.copies.is_empty());
        if !has_copies
            || !matches!(self.control(facts), Control::Reload { .. })
            || self.is_frozen(facts)
        {
            return None;
        }
        if let Some(at) = reloaded_at(facts) {
            self.copies.reloaded(at);
        }
        let verification = self.verification(facts);
        let is_verifying =
            verification.checks_often && verification.is_container_ready == Some(true);
        if self.copies.begin_round(is_verifying, facts.now()) {
            self.outputs.push(Output::Probe);
        }
        self.copies.due(is_verifying)
    }

    /// Reports a lifecycle command to the verifier.
    pub(super) fn on_command(&mut self, command: &Command, facts: &Facts<'_>) {
        match command {
            Command::Restore => {
                self.current.set_drifted(Vec::new());
                self.verifier.delivering();
            }
            Command::Start {
                job: Hook::Install | Hook::Reconfigure | Hook::FileUpdated,
                ..
            } => self.verifier.delivering(),
            Command::Notify(Notice::ReconfigureFailed { error, .. }) => {
                self.verifier
                    .reload_failed(error, self.has_blocked_updates());
            }
            Command::Notify(
                notice @ (Notice::Failed { .. }
                | Notice::FailedToStart { .. }
                | Notice::NotStarted { .. }
                | Notice::Unhealthy { .. }),
            ) if !facts.program.is_terminating() => {
                let ended = facts.program.status().last_end;
                let is_external = !matches!(notice, Notice::Unhealthy { .. })
                    && ended.is_some_and(|ended| {
                        ended.cause.signal == Some(KILL)
                            && ended.cause.out_of_memory.is_none()
                            && !ended.killed
                    });
                let error = RevisionError::Exited(Box::new(notice.clone()));
                self.revisions.exited();
                self.verifier.exited(Cause { error, is_external });
            }
            _ => {}
        }
    }

    /// Returns whether the disk has cluster state or Secrets that the program has not loaded.
    fn has_blocked_updates(&self) -> bool {
        let (Some(written), Some(loaded)) = (self.applier.written(), &self.loaded) else {
            return false;
        };
        let (written, loaded) = (&written.cluster_state, &loaded.cluster_state);
        let changes = loaded.inputs.sources.changes(&written.inputs.sources);
        !written.has_same_cluster_state(loaded) || changes.iter().any(Part::is_secret)
    }

    /// Returns whether the selected revision can change now. A write of a candidate is about to replace it.
    fn may_verify(&self, facts: &Facts<'_>) -> bool {
        let writing = self.applier.writing();
        let is_selecting = writing.is_some_and(|update| update.candidate.is_some());
        self.startup.gate() == StartGate::Open && !is_selecting && !self.is_frozen(facts)
    }

    /// Returns when the verification or a retry is next due.
    pub(super) fn verification_deadline(&self, facts: &Facts<'_>) -> Option<Duration> {
        let verifies = if self.may_verify(facts) {
            self.verifier.next_deadline(facts.now())
        } else {
            None
        };
        let retries = self.revisions.next_retry_at(self.program_state());
        verifies.into_iter().chain(retries).min()
    }

    /// Records what the program has loaded, acts on the verifier's verdict, and starts the retries that are due.
    pub(super) fn verify(&mut self, facts: &Facts<'_>) {
        let (now, wall) = (facts.now(), facts.clocks.lifecycle.wall);
        let status = facts.program.status();
        let has_loaded =
            status.phase == Phase::Running && status.pid.is_some() && facts.program.has_applied();
        if has_loaded && let Some(delivered) = &self.delivered {
            self.loaded = Some(delivered.clone().succeeding(self.loaded.as_ref(), wall));
            if !status.signaled {
                self.confirmed = Some(delivered.revision.clone());
            }
        }
        if self.may_verify(facts) {
            self.follow_rollout_failure(now);
            self.track_attempt();
            self.judge(has_loaded, facts);
        } else if self.startup.gate() != StartGate::Open {
            // The program has not started, so the permitted ConfigMaps are an ordinary candidate.
            self.rollout_failure = None;
            self.track_attempt();
        }
        let program = self.program_state();
        let retry_at = self.revisions.next_retry_at(program);
        if retry_at.is_some_and(|at| at <= now) {
            let line = LogRecord::info("retrying the failed revision");
            self.outputs.push(Output::Log(line));
            self.revisions.retry_due(program, now);
        }
        // After a Secret update, the program has not run with the rollback target yet.
        if self.verifier.is_verified()
            && let Some(stable) = self.revisions.selected_if_stable()
            && self.last_known_good.as_ref().map(|it| &it.id) != Some(stable.id())
        {
            self.info(stable)
                .advance_to(&mut self.last_known_good, wall);
        }
    }

    /// Advances the verifier, and passes its verdict to the revisions.
    fn judge(&mut self, has_loaded: bool, facts: &Facts<'_>) {
        let both = self.loaded.as_ref().zip(self.revisions.selected());
        let is_selected =
            both.is_some_and(|(loaded, selected)| loaded.revision.has_same_content(selected));
        let (window, timeout) = self.verification_times(facts);
        let input = VerifierInput {
            program: facts.program,
            condition: self.program_condition(facts),
            probe_error: self.copies.error(),
            has_applied: has_loaded && is_selected,
            awaits_restart: self.awaits_restart || facts.program.wants_restart(),
            window,
            timeout,
            threshold: self.current.settings().health_check_threshold,
        };
        let verdict = self.verifier.step(input, facts.now());
        if self.verifier.take_check_request() {
            self.outputs.push(Output::CheckHealth);
        }
        match verdict {
            Some(Verdict::Verified) => self.revisions.verified(),
            Some(Verdict::Failed(cause)) if self.can_roll_back() => {
                self.interrupt_change(facts.now());
                let rollback =
                    self.revisions
                        .roll_back(cause.error, !cause.is_external, facts.now());
                self.rolled_back(rollback);
            }
            _ if self.verifier.state() == ProgramState::Healthy => self.revisions.became_healthy(),
            _ => {}
        }
    }

    /// Rolls the named ConfigMaps back if the rollout has returned to this member's own copy.
    ///
    /// Unlike a new candidate, a rollback skips the `check` hook and precedes the next start of the program.
    fn follow_rollout_failure(&mut self, now: Duration) {
        let Some(error) = self.rollout_failure.take() else {
            return;
        };
        let selected = self.revisions.selected();
        if selected.is_some_and(|selected| !self.revisions.is_permitted(selected)) {
            self.interrupt_change(now);
            let rollback = self.revisions.select_permitted(error);
            self.rolled_back(rollback);
        }
    }

    fn rolled_back(&mut self, rollback: Option<Rollback>) {
        if let Some(rollback) = rollback {
            self.outputs.push(Output::RolledBack(Box::new(rollback)));
            self.verifier.begin(true);
        }
    }
}
