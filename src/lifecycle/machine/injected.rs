//! Keeps an injected kubesup invisible: the program gets its signals, and the container ends when the program does.

use kubesup_settings::{Hook, OnExit};

use super::{Lifecycle, NextStep, RunState};
use crate::Command;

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

    /// Passes a stop signal on without a drain or a timeout, because the kubelet owns the deadline.
    pub(super) fn stop_injected(&mut self, signal: i32, commands: &mut Vec<Command>) {
        self.end_drain(commands);
        self.restart_due = None;
        self.state = RunState::Stopping(NextStep::Finish(0));
        if let Some(main) = self.jobs.get_mut(&Hook::Run) {
            main.kill_at = None;
        }
        self.signal(Hook::Run, self.stop_signal(signal), commands);
        self.abandon_hooks(commands);
    }

    /// Returns whether an exit of the program also ends kubesup. Only the kubelet restarts an injected program, because
    /// it also provides the lifecycle hooks, the probes and a fresh file system.
    pub(super) fn exits_with_program(&self) -> bool {
        self.policy.settings.on_exit == OnExit::Exit || self.is_injected()
    }
}
