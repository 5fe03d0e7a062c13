//! Keeps an injected kubesup invisible: the program gets its signals, and the container ends when the program does.

use kubesup_settings::injection::Probe;
use kubesup_settings::{Hook, OnExit};

use super::{Lifecycle, NextStep, Stage};
use crate::{Command, Now};

impl Lifecycle {
    pub(super) fn is_injected(&self) -> bool {
        self.policy.settings.injection.is_some()
    }

    /// Returns whether a signal that can mean a shutdown is only forwarded. For example, the JVM handles `SIGQUIT` by
    /// printing its threads.
    pub fn only_forwards(&self, signal: i32) -> bool {
        let is_stop = [
            kubesup_settings::signal::TERM,
            self.policy.declared_stop_signal,
        ]
        .contains(&signal);
        self.is_injected() && !is_stop && self.serves() && self.is_up()
    }

    /// Records that kubesup has forwarded a signal to the program.
    pub fn record_forwarded_signal(&mut self, now: Now) {
        self.forwarded_at = Some(now.mono);
    }

    /// Passes a stop signal on without a drain or a timeout, because the kubelet owns the deadline.
    pub(super) fn stop_injected(&mut self, signal: i32, commands: &mut Vec<Command>) {
        self.end_drain(commands);
        self.restart_due = None;
        self.stage = Stage::Stopping(NextStep::Finish(0));
        if let Some(main) = self.jobs.get_mut(&Hook::Run) {
            main.kill_at = None;
        }
        self.signal(Hook::Run, self.stop_signal(signal), commands);
        self.abandon_hooks(commands);
    }

    /// Returns whether an unexpected exit of the program also ends kubesup.
    ///
    /// An injected kubesup stays to roll an edit back, because the kubelet's backoff would extend the outage. However,
    /// any recent signal can be the image's `STOPSIGNAL`, which kubesup does not know.
    pub(super) fn exits_with_program(&self, now: Now) -> bool {
        let was_signaled = self
            .forwarded_at
            .is_some_and(|at| now.mono <= at + self.policy.grace);
        let rolls_back = self.is_injected() && self.verification.can_roll_back && !was_signaled;
        self.policy.settings.on_exit == OnExit::Exit && !rolls_back
    }

    /// Returns the readiness probe if it is the current step of the health check. It runs after the `health-check`
    /// setting or hook has passed.
    pub fn current_probe(&self) -> Option<&Probe> {
        let settings = &self.policy.settings;
        let has_first_step = settings.health_check.is_some() || self.has_hook(Hook::HealthCheck);
        if has_first_step && self.checks.first_step_since.is_none() {
            return None;
        }
        settings.readiness_probe()
    }
}
