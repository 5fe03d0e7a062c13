//! Demotes the program. The program must apply the demoted files immediately, or it is killed.

use std::time::Duration;

use kubesup_settings::signal::KILL;

use super::super::decision::Cause;
use super::super::status::TerminationReason;
use super::super::{Command, Hook, Now, RestartPermit, Scope};
use super::{CleanupMode, Lifecycle, NextStep, Stage};
use crate::action::Action;

impl Lifecycle {
    /// Makes the next action skip the restart permit and revert any stray leader files.
    pub(super) fn begin_urgency(&mut self) {
        self.awaits_demotion = false;
        self.is_urgent = true;
        let possibly_loaded = std::mem::take(&mut self.stray.leadership);
        self.reconfigure.overwritten(&possibly_loaded);
        self.applied.mark_unknown(possibly_loaded);
        self.permit_restart(RestartPermit::Immediate);
    }

    pub(super) fn on_demotion_ended(&mut self) {
        if std::mem::take(&mut self.is_urgent)
            && self.stage == Stage::Running
            && self.applied.environment() != self.environment
        {
            // The demotion postponed the restart for the new environment, so compare again.
            self.reopen_render();
            self.reconfigure.retry_at = Some(Duration::ZERO);
        }
    }

    /// Returns whether stray leader files must be reverted.
    pub fn has_stray_promotion(&self) -> bool {
        !self.stray.leadership.is_empty()
    }

    /// Kills the program and its descendants. This exit does not count as a failure.
    pub(super) fn on_kill(&mut self, now: Now, commands: &mut Vec<Command>) {
        let then = if self.is_terminating() {
            NextStep::Finish(0)
        } else {
            NextStep::Restart
        };
        let is_active = self.stage == Stage::Initializing || self.serves();
        if then == NextStep::Restart && is_active {
            let reason = TerminationReason::RunHookFailed;
            self.decide_restart(Cause::DemotionTimeout, reason, commands);
        }
        if is_active || matches!(self.stage, Stage::Stopping(_) | Stage::CleaningUp(..)) {
            self.cleanup_mode = CleanupMode::Immediate;
        }
        self.kill(Hook::Init, commands);
        self.kill(Hook::Run, commands);
        match self.stage {
            Stage::Initializing | Stage::Running | Stage::Draining { .. } => {
                self.end_drain(commands);
                self.stage = Stage::Stopping(then);
                self.abandon_hooks(commands);
            }
            Stage::CleaningUp(then, sweep) => {
                self.mark_cleanup_killed(then, sweep, now);
                if let Stage::CleaningUp(then, sweep) = self.stage {
                    self.request_cleanup(sweep, then, commands);
                }
            }
            _ => {}
        }
        if self.cleanup_mode == CleanupMode::Immediate
            && !matches!(self.stage, Stage::CleaningUp(..))
        {
            commands.push(Command::Cleanup {
                signaled: None,
                signal: KILL,
                scope: Scope::Leadership,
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
        (!self.awaits_files() && !self.is_ready_for_check()) || self.is_terminating()
    }

    /// Returns whether a demotion blocks other actions.
    pub(super) fn is_held_by_demotion(&self) -> bool {
        self.awaits_demotion || (self.is_urgent && !self.has_applied())
    }

    /// Returns whether every running process has applied the latest render.
    pub fn has_applied(&self) -> bool {
        if self.awaits_demotion {
            return false;
        }
        let Some(rendered) = &self.rendered else {
            return true;
        };
        match self.stage {
            Stage::Waiting { .. }
            | Stage::PostStop(_)
            | Stage::BackingOff { .. }
            | Stage::Finished => true,
            Stage::CleaningUp(..) => false,
            Stage::Initializing | Stage::Running | Stage::Draining { .. } | Stage::Stopping(_) => {
                self.restart_due.is_none()
                    && !self.is_reloading()
                    && matches!(self.action_for(rendered), Action::None | Action::RenderOnly)
            }
        }
    }
}
