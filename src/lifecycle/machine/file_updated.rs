//! Runs the `file-updated` hook when the service files change while the main process is running.

use super::{Command, Hook, Lifecycle, Notice, Now, Stage};

impl Lifecycle {
    /// Handles changed service files. A change during `init` runs the hook once the main process has started. Earlier
    /// changes need no hook.
    pub(super) fn on_files_updated(&mut self, now: Now, commands: &mut Vec<Command>) {
        self.files_changed = matches!(self.stage, Stage::Initializing | Stage::Running);
        self.run_file_updated(now, commands);
    }

    /// Starts the hook if a change is pending and the hook is not already running.
    pub(super) fn run_file_updated(&mut self, now: Now, commands: &mut Vec<Command>) {
        let is_up = self.stage == Stage::Running
            && self
                .jobs
                .get(&Hook::Run)
                .is_some_and(|main| main.pid.is_some());
        if !self.files_changed
            || !is_up
            || self.is_terminating()
            || self.jobs.contains_key(&Hook::FileUpdated)
        {
            return;
        }
        self.files_changed = false;
        if self.has_hook(Hook::FileUpdated) {
            let kill_at = now.mono + self.policy.settings.file_updated_timeout;
            self.begin(Hook::FileUpdated, Some(kill_at), now, commands);
        }
    }

    /// Handles the hook's exit. As in Habitat, a failure is only logged.
    pub(super) fn file_updated_ended(&mut self, code: i32, now: Now, commands: &mut Vec<Command>) {
        if code != 0 {
            let job = Hook::FileUpdated;
            commands.push(Command::Notify(Notice::HookFailed { job, code }));
        }
        self.run_file_updated(now, commands);
    }
}
