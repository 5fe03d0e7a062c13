//! Times the cleanup of the processes that outlive the main process, inside or outside its process group.
//!
//! The program does not restart until the cleanup is complete. The supervisor finds and reports the processes.

use std::time::Duration;

use kubesup_settings::signal::KILL;

use super::super::exit::CANNOT_START;
use super::super::notice::{EXITED_CLEANLY, daemonized};
use super::super::stop;
use super::super::{CleanupScope, Command, Notice, Now, RemainingProcesses};
use super::{CleanupMode, Lifecycle, NextStep, RunState, Running};

/// The grace period for the processes that remain after the program exits on its own.
///
/// Stray processes should not delay a restart or the completion of a Job for long.
const STRAY_GRACE: Duration = Duration::from_secs(5);
/// How long kubesup waits after SIGKILL before it exits.
///
/// A process that still exists is blocked in the kernel and does not justify more of the grace period.
const AFTER_KILL: Duration = Duration::from_millis(200);
/// How long a restart waits for remaining processes after SIGKILL.
///
/// By then, the cleanup no longer counts a killed process that is blocked in the kernel.
/// At the limit, kubesup exits, because a process that has evaded the signal could change the files that a new program reads.
const RESTART_KILL_WAIT: Duration = Duration::from_secs(10);
/// The minimum grace period for remaining processes, even if the program used up its own.
///
/// This time plus the wait after SIGKILL fits into the shutdown margin.
const MIN_GRACE: Duration = Duration::from_millis(200);

/// The step after the cleanup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum After {
    /// Run `post-stop`, because the program was running.
    PostStop,
    /// Skip `post-stop`, because the program was not running.
    Follow,
}

/// A process cleanup in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Cleanup {
    after: After,
    /// The process group that already received the stop signal.
    signaled: Option<i32>,
    pub(super) until: Duration,
    killed: bool,
    /// Whether the program exited on its own with status 0, and so may have daemonized.
    daemon: bool,
    /// Whether no process remains, except for killed hooks that are blocked in the kernel.
    awaits_only_hooks: bool,
}

impl Lifecycle {
    /// Signals and waits for the program's remaining processes, or for all descendants if kubesup is exiting.
    pub(super) fn cleanup(
        &mut self,
        then: NextStep,
        signaled: Option<&Running>,
        after: After,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let kill_at = match signaled {
            Some(Running {
                kill_at: Some(at), ..
            }) => *at,
            _ if self.is_stopping() => self.kill_at(now),
            _ => self.kill_at(now).min(now.mono + STRAY_GRACE),
        };
        let killed = self.cleanup_mode == CleanupMode::Immediate;
        let cleanup = Cleanup {
            after,
            signaled: signaled
                .filter(|signaled| signaled.group_signaled)
                .and_then(|signaled| signaled.pid),
            until: if killed {
                now.mono + after_kill(then)
            } else {
                kill_at.max(now.mono + MIN_GRACE)
            },
            killed,
            daemon: false,
            awaits_only_hooks: false,
        };
        self.request_cleanup(cleanup, then, commands);
    }

    pub(super) fn request_cleanup(
        &mut self,
        cleanup: Cleanup,
        then: NextStep,
        commands: &mut Vec<Command>,
    ) {
        let is_last = matches!(then, NextStep::Finish(_));
        let signal = self.initiating_signal();
        self.state = RunState::CleaningUp(then, cleanup);
        commands.push(Command::Cleanup {
            signaled: cleanup.signaled.filter(|_| !cleanup.killed),
            signal: match (cleanup.killed, is_last) {
                (true, _) => KILL,
                (false, true) => self.policy.settings.rewrite_signal.for_program(signal),
                (false, false) => self.stop_signal(signal),
            },
            scope: match (is_last, self.cleanup_mode) {
                (true, _) => CleanupScope::All,
                (false, CleanupMode::Immediate) => CleanupScope::Leadership,
                (false, CleanupMode::Graceful) => CleanupScope::Program,
            },
        });
    }

    /// Kills all descendants at the shutdown deadline. A process outside the group could otherwise hold the output
    /// pipes open and delay the exit.
    pub(super) fn kill_all(&mut self, commands: &mut Vec<Command>) {
        self.cleanup_mode = CleanupMode::Immediate;
        commands.push(Command::Cleanup {
            signaled: None,
            signal: KILL,
            scope: CleanupScope::All,
        });
    }

    /// Marks the remaining processes as a possible daemon.
    pub(super) fn suspect_daemon(&mut self) {
        if let RunState::CleaningUp(_, cleanup) = &mut self.state {
            cleanup.daemon = true;
        }
    }

    /// Logs the remaining processes.
    pub(super) fn on_remaining(
        &mut self,
        remaining: RemainingProcesses,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let notice = match self.state {
            RunState::CleaningUp(_, cleanup) if cleanup.killed => {
                Notice::RemainingKilled(remaining)
            }
            RunState::CleaningUp(_, cleanup) if cleanup.daemon => {
                self.hint(daemonized(&remaining));
                Notice::Daemonized(remaining)
            }
            RunState::CleaningUp(_, cleanup) => Notice::Remaining {
                remaining,
                grace: cleanup.until.saturating_sub(now.mono),
            },
            _ if self.cleanup_mode == CleanupMode::Immediate => Notice::RemainingKilled(remaining),
            _ => return,
        };
        commands.push(Command::Notify(notice));
    }

    /// Handles a stop signal during the cleanup.
    pub(super) fn stop_during_cleanup(
        &mut self,
        is_repeat: bool,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let RunState::CleaningUp(then, mut cleanup) = self.state else {
            return;
        };
        if is_repeat {
            cleanup.until = stop::kill_at_sooner(now.mono, cleanup.until);
        }
        cleanup.until = cleanup.until.min(if cleanup.killed {
            now.mono + AFTER_KILL
        } else {
            self.kill_at(now).max(now.mono + MIN_GRACE)
        });
        match then {
            NextStep::Finish(_) => self.state = RunState::CleaningUp(then, cleanup),
            _ => self.request_cleanup(cleanup, NextStep::Finish(0), commands),
        }
    }

    /// Shortens the cleanup to meet a new deadline.
    pub(super) fn tighten_cleanup(&mut self, now: Now) {
        let kill_at = self.kill_at(now).max(now.mono + MIN_GRACE);
        if let RunState::CleaningUp(_, cleanup) = &mut self.state
            && !cleanup.killed
        {
            cleanup.until = cleanup.until.min(kill_at);
        }
    }

    /// Finishes the cleanup, unless killed hooks have yet to exit. Their exit triggers another cleanup.
    pub(super) fn on_cleaned_up(&mut self, now: Now, commands: &mut Vec<Command>) {
        let is_waiting = self.jobs.values().any(|job| job.abandoned);
        if let RunState::CleaningUp(_, cleanup) = &mut self.state {
            cleanup.awaits_only_hooks = is_waiting;
        }
        if let RunState::CleaningUp(then, cleanup) = self.state
            && !is_waiting
        {
            let has_hint = self.last_end.as_ref().is_some_and(|end| end.hint.is_some());
            if cleanup.daemon && !has_hint {
                self.hint(EXITED_CLEANLY.to_owned());
                commands.push(Command::Notify(Notice::ExitedCleanly));
            }
            self.finish_cleanup(then, cleanup.after, now, commands);
        }
    }

    /// Handles the cleanup timeout.
    pub(super) fn on_cleanup_timeout(&mut self, now: Now, commands: &mut Vec<Command>) {
        let RunState::CleaningUp(then, cleanup) = self.state else {
            return;
        };
        if cleanup.killed && cleanup.awaits_only_hooks {
            return self.finish_cleanup(then, cleanup.after, now, commands);
        }
        if cleanup.killed {
            commands.push(Command::Notify(Notice::RemainingUnkillable));
            let then = match then {
                NextStep::Finish(code) => NextStep::Finish(code),
                _ => NextStep::Finish(CANNOT_START),
            };
            return self.finish_cleanup(then, cleanup.after, now, commands);
        }
        self.mark_cleanup_killed(then, cleanup, now);
        commands.push(Command::KillRemaining);
    }

    /// Moves the cleanup to its SIGKILL phase.
    pub(super) fn mark_cleanup_killed(&mut self, then: NextStep, cleanup: Cleanup, now: Now) {
        let killed = Cleanup {
            until: now.mono + after_kill(then),
            killed: true,
            ..cleanup
        };
        self.state = RunState::CleaningUp(then, killed);
    }

    fn finish_cleanup(
        &mut self,
        then: NextStep,
        after: After,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        match after {
            After::PostStop => self.after_program(then, now, commands),
            After::Follow => self.run_next_step(then, now, commands),
        }
    }
}

fn after_kill(then: NextStep) -> Duration {
    match then {
        NextStep::Finish(_) => AFTER_KILL,
        _ => RESTART_KILL_WAIT,
    }
}
