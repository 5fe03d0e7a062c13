//! Delays a start of the program during a write, a demotion, a rollback or the first check.

use super::{Command, Hook, Lifecycle, Now, RunState};

impl Lifecycle {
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
