//! Owns what losing a lead means for the program: it takes over the rendering without the lead at once, whatever else is
//! going on, or is killed. Never decides that a lead is lost.

use std::sync::Arc;

use super::super::decision::Cause;
use super::super::status::TerminationReason;
use super::super::{Command, Files, Hook, Now, Scope};
use super::{Awaits, Lifecycle, Rest, Stage, Then};
use crate::reaction::{self, Doubt, Reaction};
use kubesup_common::signal::KILL;

impl Lifecycle {
    /// The program is to run with these files, which do not let it lead: no pause spreads that, and no stop holds it up.
    pub(super) fn on_demote(
        &mut self,
        files: Arc<Files>,
        change: Option<u64>,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        self.members = 1;
        self.awaits.demotion = false;
        self.is_urgent = true;
        if let Some(doubt) = self.stray.lead.take() {
            self.reconfigure.overwritten();
            match doubt {
                Doubt::Read => self.applied.overwritten(),
                Doubt::Started => self.applied.restart_asked(),
            }
        }
        if self.is_on_disk(&files) {
            self.note_sameness(change, commands);
        } else {
            self.take(files, change, now, commands);
        }
        if let Some((at, _)) = &mut self.restart_due {
            *at = (*at).min(now.mono);
        }
        if matches!(self.stage, Stage::Running | Stage::Draining { .. }) {
            self.react(now, commands);
        }
        self.leave_to_the_next_start(commands);
    }

    /// No lead is being given up. Only who keeps the account of the lead knows that: it is not inferred here.
    pub fn end_urgency(&mut self) {
        self.is_urgent = false;
    }

    /// Files that let the program lead have come to disk, and no event will bring them: their write failed half-way, or the lead ended
    /// while it went on. The next demotion takes back what may have been read or started of them, though its files be those of before.
    pub fn note_stray_lead(&mut self, files: &Files) {
        let known = self.rendered.as_ref();
        let doubt = known.and_then(|known| reaction::doubt(known, files));
        self.stray.lead = self.stray.lead.max(doubt);
    }

    /// Whether there is such a one to take back.
    pub fn has_stray_lead(&self) -> bool {
        self.stray.lead.is_some()
    }

    /// The program is killed, with all that descends from it. That is no failure of its own.
    pub(super) fn on_kill(&mut self, now: Now, commands: &mut Vec<Command>) {
        let then = if self.is_ending() {
            Then::Finish(0)
        } else {
            Then::Restart
        };
        if then == Then::Restart
            && matches!(
                self.stage,
                Stage::Initializing | Stage::Running | Stage::Draining { .. }
            )
        {
            let reason = TerminationReason::RunHookFailed;
            self.decide_restart(Cause::LeadKept, reason, commands);
        }
        if matches!(
            self.stage,
            Stage::Initializing
                | Stage::Running
                | Stage::Draining { .. }
                | Stage::Stopping(_)
                | Stage::Sweeping(..)
        ) {
            self.rest = Rest::HasNone;
        }
        self.kill(Hook::Init, commands);
        self.kill(Hook::Run, commands);
        match self.stage {
            Stage::Initializing | Stage::Running | Stage::Draining { .. } => {
                self.stage = Stage::Stopping(then);
                self.abandon_hooks(commands);
            }
            Stage::Sweeping(then, sweep) => {
                self.kill_what_is_left(then, sweep, now);
                if let Stage::Sweeping(then, sweep) = self.stage {
                    self.ask(sweep, then, commands);
                }
            }
            _ => {}
        }
        if self.rest == Rest::HasNone && !matches!(self.stage, Stage::Sweeping(..)) {
            commands.push(Command::Sweep {
                told: None,
                signal: KILL,
                scope: Scope::Lead,
            });
        }
    }

    /// What is to be started is started with the files that are being made, as soon as they are there.
    pub(super) fn wait_for_files(&mut self, now: Now) {
        self.stage = Stage::BackingOff {
            until: now.mono,
            wall: now.wall,
        };
    }

    /// Whether the end of a back-off means anything yet.
    pub(super) fn may_leave_backoff(&self) -> bool {
        self.awaits == Awaits::default() || self.is_ending()
    }

    /// Until the program is without the lead nothing else is begun.
    pub(super) fn is_held_by_demotion(&self) -> bool {
        self.awaits.demotion || (self.is_urgent && !self.has_taken_over())
    }

    /// Whether nothing runs with another rendering than the newest one.
    pub fn has_taken_over(&self) -> bool {
        if self.awaits.demotion {
            return false;
        }
        let Some(rendered) = &self.rendered else {
            return true;
        };
        match self.stage {
            Stage::Waiting | Stage::PostStop(_) | Stage::BackingOff { .. } | Stage::Finished => {
                true
            }
            Stage::Sweeping(..) => false,
            Stage::Initializing | Stage::Running | Stage::Draining { .. } | Stage::Stopping(_) => {
                self.restart_due.is_none()
                    && !self.jobs.contains_key(&Hook::Reconfigure)
                    && matches!(
                        self.reaction_to(rendered),
                        Reaction::None | Reaction::RenderOnly
                    )
            }
        }
    }
}
