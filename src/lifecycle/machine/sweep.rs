//! Times the cleanup of the processes that outlive the main process, inside or outside its process group.
//!
//! The program does not restart until the cleanup is complete. The supervisor finds and reports the processes.

use std::time::Duration;

use super::super::stop;
use super::super::{Command, Left, Notice, Now, Scope};
use super::{Lifecycle, Rest, Running, Stage, Then};
use kubesup_common::signal::{KILL, TERM};

/// The grace period for the processes that remain after the program exits on its own.
///
/// Rationale: stray processes should not delay a restart or the completion of a Job for long.
/// At the limit: kubesup sends SIGKILL.
const FORGOTTEN: Duration = Duration::from_secs(5);
/// How long kubesup waits after SIGKILL before it exits.
///
/// Rationale: a process that still exists is blocked in the kernel and does not justify more of the grace period.
const AFTER_KILL: Duration = Duration::from_millis(200);
/// How long a restart waits for remaining processes after SIGKILL.
///
/// Rationale: a process that is blocked on a disk or file server for this long may never exit.
/// At the limit: kubesup logs a warning and starts the program.
const BEFORE_A_START: Duration = Duration::from_secs(10);
/// The minimum grace period for remaining processes, even if the program used up its own.
///
/// Rationale: this time plus the wait after SIGKILL fits into the shutdown margin.
const LEAST: Duration = Duration::from_millis(200);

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
pub(super) struct Sweep {
    after: After,
    /// The process group that already received the stop signal.
    told: Option<i32>,
    pub(super) until: Duration,
    killed: bool,
    /// Whether the program exited on its own with status 0, and so may have daemonized.
    daemon: bool,
}

impl Lifecycle {
    /// Signals and waits for the program's remaining processes, or for all descendants if kubesup is exiting.
    pub(super) fn sweep(
        &mut self,
        then: Then,
        told: Option<&Running>,
        after: After,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let kill_at = match told {
            Some(Running {
                kill_at: Some(at), ..
            }) => *at,
            _ if self.stop.is_some() => self.kill_at(now),
            _ => self.kill_at(now).min(now.mono + FORGOTTEN),
        };
        let killed = self.rest == Rest::HasNone;
        let sweep = Sweep {
            after,
            told: told
                .filter(|told| told.group_told)
                .and_then(|told| told.pid),
            until: if killed {
                now.mono + after_kill(then)
            } else {
                kill_at.max(now.mono + LEAST)
            },
            killed,
            daemon: false,
        };
        self.ask(sweep, then, commands);
    }

    pub(super) fn ask(&mut self, sweep: Sweep, then: Then, commands: &mut Vec<Command>) {
        let is_last = matches!(then, Then::Finish(_));
        let came = self.stop.map_or(TERM, |stop| stop.signal);
        self.stage = Stage::Sweeping(then, sweep);
        commands.push(Command::Sweep {
            told: sweep.told.filter(|_| !sweep.killed),
            signal: match (sweep.killed, is_last) {
                (true, _) => KILL,
                (false, true) => self.policy.settings.rewrite_signal.for_program(came),
                (false, false) => self.stop_signal(TERM),
            },
            scope: match (is_last, self.rest) {
                (true, _) => Scope::All,
                (false, Rest::HasNone) => Scope::Lead,
                (false, Rest::HasTime) => Scope::Program,
            },
        });
    }

    /// Kills all descendants at the shutdown deadline. A process outside the group could otherwise hold the output
    /// pipes open and delay the exit.
    pub(super) fn kill_all(&mut self, commands: &mut Vec<Command>) {
        self.rest = Rest::HasNone;
        commands.push(Command::Sweep {
            told: None,
            signal: KILL,
            scope: Scope::All,
        });
    }

    /// Marks the remaining processes as a possible daemon.
    pub(super) fn suspect_a_daemon(&mut self) {
        if let Stage::Sweeping(_, sweep) = &mut self.stage {
            sweep.daemon = true;
        }
    }

    /// Logs the remaining processes.
    pub(super) fn on_left(&mut self, left: Left, now: Now, commands: &mut Vec<Command>) {
        let notice = match self.stage {
            Stage::Sweeping(_, sweep) if sweep.killed => Notice::LeftKilled(left),
            Stage::Sweeping(_, sweep) if sweep.daemon => {
                self.hint(super::super::daemonised(&left));
                Notice::Daemonised(left)
            }
            Stage::Sweeping(_, sweep) => Notice::Left {
                left,
                grace: sweep.until.saturating_sub(now.mono),
            },
            _ if self.rest == Rest::HasNone => Notice::LeftKilled(left),
            _ => return,
        };
        commands.push(Command::Tell(notice));
    }

    /// Handles a stop signal during the cleanup.
    pub(super) fn sweep_to_the_end(&mut self, again: bool, now: Now, commands: &mut Vec<Command>) {
        let Stage::Sweeping(then, mut sweep) = self.stage else {
            return;
        };
        if again {
            sweep.until = stop::kill_at_sooner(now.mono, sweep.until);
        }
        sweep.until = sweep.until.min(if sweep.killed {
            now.mono + AFTER_KILL
        } else {
            self.kill_at(now).max(now.mono + LEAST)
        });
        match then {
            Then::Finish(_) => self.stage = Stage::Sweeping(then, sweep),
            _ => self.ask(sweep, Then::Finish(0), commands),
        }
    }

    /// Shortens the cleanup to meet a new deadline.
    pub(super) fn hurry_sweep(&mut self, now: Now) {
        let kill_at = self.kill_at(now).max(now.mono + LEAST);
        if let Stage::Sweeping(_, sweep) = &mut self.stage
            && !sweep.killed
        {
            sweep.until = sweep.until.min(kill_at);
        }
    }

    /// Finishes the cleanup, unless killed hooks have yet to exit. Their exit triggers another cleanup.
    pub(super) fn on_swept(&mut self, now: Now, commands: &mut Vec<Command>) {
        let is_waiting = self.jobs.values().any(|job| job.abandoned);
        if let Stage::Sweeping(then, sweep) = self.stage
            && !is_waiting
        {
            let has_hint = self.last_end.as_ref().is_some_and(|end| end.hint.is_some());
            if sweep.daemon && !has_hint {
                self.hint(super::super::ENDED_WELL.to_owned());
                commands.push(Command::Tell(Notice::EndedWell));
            }
            self.swept(then, sweep.after, now, commands);
        }
    }

    /// Handles the cleanup timeout.
    pub(super) fn sweep_is_late(&mut self, now: Now, commands: &mut Vec<Command>) {
        let Stage::Sweeping(then, sweep) = self.stage else {
            return;
        };
        if sweep.killed {
            commands.push(Command::Tell(Notice::LeftBehind));
            return self.swept(then, sweep.after, now, commands);
        }
        self.kill_what_is_left(then, sweep, now);
        commands.push(Command::KillRest);
    }

    /// Moves the cleanup to its SIGKILL phase.
    pub(super) fn kill_what_is_left(&mut self, then: Then, sweep: Sweep, now: Now) {
        let killed = Sweep {
            until: now.mono + after_kill(then),
            killed: true,
            ..sweep
        };
        self.stage = Stage::Sweeping(then, killed);
    }

    fn swept(&mut self, then: Then, after: After, now: Now, commands: &mut Vec<Command>) {
        match after {
            After::PostStop => self.after_program(then, now, commands),
            After::Follow => self.follow(then, now, commands),
        }
    }
}

fn after_kill(then: Then) -> Duration {
    match then {
        Then::Finish(_) => AFTER_KILL,
        _ => BEFORE_A_START,
    }
}
