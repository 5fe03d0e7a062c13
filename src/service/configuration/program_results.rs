//! Passes the program's exits, reloads and health to the verifier, and performs the member's rollbacks.

use std::time::Duration;

use kubesup_lifecycle::status::{Condition, Phase};
use kubesup_lifecycle::{Command, Notice};
use kubesup_settings::Hook;
use kubesup_state::WatchKey;

use super::Configuration;
use super::loads::SecretInputs;
use super::message::{Facts, Output};
use super::start_gate::StartGate;
use super::verifier::VerifierInput;
use crate::error::RevisionError;

impl Configuration {
    /// Reports a lifecycle command to the verifier.
    pub(super) fn on_command(&mut self, command: &Command, facts: &Facts<'_>) {
        let delivered = self
            .delivered
            .as_ref()
            .map(|it| it.revision.config_maps.id());
        match command {
            Command::Restore => {
                if let Some(revision) = delivered {
                    self.last_start.begin(revision, &self.updater.files());
                }
                self.loads.has_reloaded_secrets = false;
                self.current.set_drifted(Vec::new());
                self.verifier.begin_loading();
            }
            Command::Start {
                job: Hook::Install, ..
            } => self.last_start.install(&self.updater.files()),
            Command::Start {
                job: Hook::Reconfigure | Hook::FileUpdated,
                ..
            } => {
                let [loaded, next] =
                    [&self.loaded, &self.delivered].map(|it| it.as_ref().map(SecretInputs::of));
                self.loads.has_reloaded_secrets |= loaded != next;
                if let Some(revision) = delivered {
                    self.last_start.begin_reload(revision);
                }
                self.verifier.begin_loading();
            }
            // Without a health check, only the probe can show that the new process works.
            Command::Start { job: Hook::Run, .. }
                if self.loaded.is_some() && facts.program.check_due().is_none() =>
            {
                let probe = self.program_probe(facts);
                self.stale_probe_until = probe.map(|it| facts.now() + it.time_to_fail);
            }
            Command::Notify(Notice::ReconfigureFailed { error, .. }) => {
                self.verifier.reload_failed(error);
            }
            Command::Notify(Notice::RestartDue { .. }) => self.verifier.restart_due(),
            Command::Notify(
                notice @ (Notice::Failed { .. }
                | Notice::FailedToStart { .. }
                | Notice::NotStarted { .. }
                | Notice::Unhealthy { .. }),
            ) if !facts.program.is_terminating() => {
                if !matches!(notice, Notice::Unhealthy { .. }) {
                    self.last_start.exited();
                }
                self.verifier
                    .exited(RevisionError::Exited(Box::new(notice.clone())));
            }
            _ => {}
        }
    }

    /// Returns whether the verification may run. It pauses while a candidate is being written.
    fn may_verify(&self, facts: &Facts<'_>) -> bool {
        let writing = self.updater.writing();
        let is_accepting = writing.is_some_and(|update| update.candidate.is_some());
        self.startup.gate() == StartGate::Open && !is_accepting && !self.is_frozen(facts)
    }

    /// Returns when the verification is next due.
    pub(super) fn verification_deadline(&self, facts: &Facts<'_>) -> Option<Duration> {
        if self.may_verify(facts) {
            self.verifier.next_deadline(facts.now())
        } else {
            None
        }
    }

    /// Records what the program has loaded, and advances the verifier.
    pub(super) fn follow_program(&mut self, facts: &Facts<'_>) {
        let (now, wall) = (facts.now(), facts.clocks.lifecycle.wall);
        let status = facts.program.status();
        let is_serving = status.phase == Phase::Running || self.follows_only_binds(facts);
        let has_loaded = is_serving && status.pid.is_some() && facts.program.has_loaded();
        if has_loaded && let Some(delivered) = &self.delivered {
            self.loaded = Some(delivered.clone().with_since(self.loaded.as_ref(), wall));
            if !status.signaled && !facts.program.has_unloaded_files() {
                self.loads.applied = Some(delivered.revision.config_maps.id());
            }
            if self.loads.has_tested_secrets(!status.signaled) {
                self.loads.secrets = Some(SecretInputs::of(delivered));
            }
        }
        if self.may_verify(facts) {
            self.roll_back(now);
            self.track_attempt();
            self.step_verifier(has_loaded, facts);
        } else if self.startup.gate() != StartGate::Open {
            if !self.updater.is_busy() {
                self.roll_back(now);
            }
            self.track_attempt();
        }
        // After a Secret update, the program has not run with the whole revision yet.
        if self.verifier.is_verified()
            && let Some(own_copy) = self.revisions.accepted_if_own_copy()
            && self.verified_copy.as_ref().map(|it| &it.id) != Some(own_copy.id())
        {
            self.info(own_copy)
                .advance_to(&mut self.verified_copy, wall);
        }
    }

    fn step_verifier(&mut self, has_loaded: bool, facts: &Facts<'_>) {
        let both = self.loaded.as_ref().zip(self.revisions.accepted());
        let is_accepted =
            both.is_some_and(|(loaded, accepted)| loaded.revision.has_same_content(accepted));
        let (window, timeout) = self.verification_times(facts);
        let last_check = facts.program.last_check_time();
        let slowest_check = self.verifier.slowest_check().max(last_check);
        let condition = self.program_condition(facts);
        let is_only_unready =
            condition == Condition::Starting && facts.program.condition() == Condition::Healthy;
        let input = VerifierInput {
            program: facts.program,
            condition,
            awaits_kubelet: is_only_unready
                && facts.observed.watch_errors.contains_key(&WatchKey::Pod),
            has_loaded: has_loaded && is_accepted,
            awaits_restart: self.awaits_restart || facts.program.wants_restart(),
            may_return: self.revisions.may_return(),
            window: self.window_after(slowest_check, facts),
            slowest_check,
            is_slow: condition == Condition::Healthy
                && self.window_after(last_check, facts) > window,
            timeout,
            threshold: self.current.settings().health_check_threshold,
        };
        self.verifier.step(input, facts.now());
        let has_check = facts.program.check_due().is_some() || self.program_probe(facts).is_some();
        if condition == Condition::Healthy {
            self.last_start.passed(has_check, window, facts.now());
        }
        if self.verifier.take_check_request() {
            self.outputs.push(Output::CheckHealth);
        }
    }

    /// Rolls the ConfigMaps back if the member has returned to its own copy.
    ///
    /// Unlike a new candidate, a rollback skips the `check` hook and precedes the next start of the program.
    fn roll_back(&mut self, now: Duration) {
        let Some(revision) = self.revisions.due_rollback() else {
            return;
        };
        self.interrupt_change(now);
        if let Some(failed) = self.written() {
            let (failed, fallback) = (failed.id().clone(), revision.id().clone());
            self.outputs.push(Output::RolledBack { failed, fallback });
        }
        self.revisions.set_accepted(revision);
    }
}
