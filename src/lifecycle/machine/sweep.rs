//! Owns how long a way down waits for the rest of the program: all that descends from it and outlives the process that kubesup
//! started, in its group or outside. Nothing is started before it is gone. Never looks for it: the supervisor does, and says
//! what there is, and when there is nothing.

use std::time::Duration;

use super::super::stop;
use super::super::{Command, Left, Notice, Now, Scope};
use super::{Lifecycle, Rest, Running, Stage, Then};
use kubesup_common::signal::{KILL, TERM};

/// Time that what is left has when the end was not asked for.
///
/// Limit: a Job of Kubernetes should not wait long for what its program forgot, nor a restart.
/// At it: KILL.
const FORGOTTEN: Duration = Duration::from_secs(5);
/// Time that the end of kubesup waits after KILL.
///
/// Limit: what is not gone by then hangs in the kernel, and is not worth more of the grace period.
/// At it: kubesup goes on without it.
const AFTER_KILL: Duration = Duration::from_millis(200);
/// Time that a start waits after KILL for what it would run beside.
///
/// Limit: what hangs in the kernel that long, on a disk or a file server, may hang for ever.
/// At it: the start goes on, and a warning says so.
const BEFORE_A_START: Duration = Duration::from_secs(10);
/// Time that what is left has at least, though the program has used up its own.
///
/// Limit: this and the time after KILL fit into the margin that a stop keeps free.
/// At it: KILL; it may have been told only now.
const LEAST: Duration = Duration::from_millis(200);

/// What follows when nothing is left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum After {
    /// The program was up: `post-stop`.
    PostStop,
    /// It was not: what is to follow.
    Follow,
}

/// A sweep that is under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sweep {
    after: After,
    /// The group that has the stop signal already.
    told: Option<i32>,
    pub(super) until: Duration,
    killed: bool,
    /// The program ended well, by itself: what is left may be what it has put into the background.
    daemon: bool,
}

impl Lifecycle {
    /// Tells and waits for the rest of the program; at the end of kubesup for everything.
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

    /// The last stop has no time left: whoever has left the group would hold the output of what was killed, and its end with that.
    pub(super) fn kill_all(&mut self, commands: &mut Vec<Command>) {
        self.rest = Rest::HasNone;
        commands.push(Command::Sweep {
            told: None,
            signal: KILL,
            scope: Scope::All,
        });
    }

    /// What the program leaves behind may be itself.
    pub(super) fn suspect_a_daemon(&mut self) {
        if let Stage::Sweeping(_, sweep) = &mut self.stage {
            sweep.daemon = true;
        }
    }

    /// So much is left.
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

    /// A stop of kubesup while the rest of a restart is waited for.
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

    /// The stop has less time now.
    pub(super) fn hurry_sweep(&mut self, now: Now) {
        let kill_at = self.kill_at(now).max(now.mono + LEAST);
        if let Stage::Sweeping(_, sweep) = &mut self.stage
            && !sweep.killed
        {
            sweep.until = sweep.until.min(kill_at);
        }
    }

    /// Nothing is left. Hooks of the run that is over have been killed, and what they leave is found when they have ended.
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

    /// The time for what is left is over.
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

    /// From now on nothing that is left has any time.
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
