//! Demotes the program. The program must apply the demoted files immediately, or it is killed.

use std::sync::Arc;

use super::super::decision::Cause;
use super::super::status::TerminationReason;
use super::super::{Command, Files, Hook, Now, Scope};
use super::{Awaits, Lifecycle, Rest, Stage, Then};
use crate::reaction::{self, Doubt, Reaction};
use kubesup_common::signal::KILL;

impl Lifecycle {
    /// Applies the demoted files without a staggered restart, even during shutdown.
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

    /// Records that no demotion is in progress. Only the caller can determine this.
    pub fn end_urgency(&mut self) {
        self.is_urgent = false;
    }

    /// Records leader files that reached the disk without a render event, because the write failed partway or
    /// leadership ended during the write.
    ///
    /// The next demotion reverts their possible effects, even if its files equal the previous render.
    pub fn note_stray_lead(&mut self, files: &Files) {
        let known = self.rendered.as_ref();
        let doubt = known.and_then(|known| reaction::doubt(known, files));
        self.stray.lead = self.stray.lead.max(doubt);
    }

    /// Returns whether stray leader files must be reverted.
    pub fn has_stray_lead(&self) -> bool {
        self.stray.lead.is_some()
    }

    /// Kills the program and its descendants. This exit does not count as a failure.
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

    /// Delays starting the program until the pending files are on disk.
    pub(super) fn wait_for_files(&mut self, now: Now) {
        self.stage = Stage::BackingOff {
            until: now.mono,
            wall: now.wall,
        };
    }

    /// Returns whether the backoff may end.
    pub(super) fn may_leave_backoff(&self) -> bool {
        self.awaits == Awaits::default() || self.is_ending()
    }

    /// Returns whether a demotion blocks other actions.
    pub(super) fn is_held_by_demotion(&self) -> bool {
        self.awaits.demotion || (self.is_urgent && !self.has_taken_over())
    }

    /// Returns whether every running process has applied the latest render.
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
