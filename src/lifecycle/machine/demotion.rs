//! Demotes the program. The program must apply the demoted files immediately, or it is killed.

use std::time::Duration;

use kubesup_settings::signal::KILL;

use super::super::decision::DecisionCause;
use super::super::status::TerminationReason;
use super::super::{CleanupScope, Command, Hook, Now, RestartPermit};
use super::{CleanupMode, Lifecycle, NextStep, RunState};
use crate::action::Action;

impl Lifecycle {
    /// Makes the next action skip the restart permit and revert any stray leader files.
    pub(super) fn begin_urgency(&mut self) {
        self.awaits_demotion = false;
        self.is_urgent = true;
        let possibly_loaded = std::mem::take(&mut self.stray.leadership);
        self.reconfigure.overwritten(&possibly_loaded);
        self.loaded.mark_unknown(possibly_loaded);
        self.permit_restart(RestartPermit::Immediate);
    }

    pub(super) fn on_demotion_ended(&mut self) {
        if std::mem::take(&mut self.is_urgent)
            && self.state == RunState::Running
            && self.loaded.environment() != self.environment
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
        let is_active = self.state == RunState::Initializing || self.serves();
        if then == NextStep::Restart && is_active {
            let reason = TerminationReason::RunHookFailed;
            self.decide_restart(DecisionCause::DemotionTimeout, reason, commands);
        }
        if is_active || matches!(self.state, RunState::Stopping(_) | RunState::CleaningUp(..)) {
            self.cleanup_mode = CleanupMode::Immediate;
        }
        self.kill(Hook::Init, commands);
        self.kill(Hook::Run, commands);
        match self.state {
            RunState::Initializing | RunState::Running | RunState::Draining { .. } => {
                self.end_drain(commands);
                self.state = RunState::Stopping(then);
                self.abandon_hooks(commands);
            }
            RunState::CleaningUp(then, sweep) => {
                self.mark_cleanup_killed(then, sweep, now);
                if let RunState::CleaningUp(then, sweep) = self.state {
                    self.request_cleanup(sweep, then, commands);
                }
            }
            _ => {}
        }
        if self.cleanup_mode == CleanupMode::Immediate
            && !matches!(self.state, RunState::CleaningUp(..))
        {
            commands.push(Command::Cleanup {
                signaled: None,
                signal: KILL,
                scope: CleanupScope::Leadership,
            });
        }
    }

    /// Delays starting the program until the pending files are on disk.
    pub(super) fn wait_for_files(&mut self, now: Now) {
        self.state = RunState::BackingOff {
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
        self.awaits_demotion || (self.is_urgent && !self.has_loaded())
    }

    /// Returns whether every running process has loaded the last delivery.
    pub fn has_loaded(&self) -> bool {
        if self.awaits_demotion {
            return false;
        }
        let Some(delivered) = &self.delivered else {
            return true;
        };
        match self.state {
            RunState::Waiting { .. }
            | RunState::PostStop(_)
            | RunState::BackingOff { .. }
            | RunState::Finished => true,
            RunState::CleaningUp(..) => false,
            RunState::Initializing
            | RunState::Running
            | RunState::Draining { .. }
            | RunState::Stopping(_) => {
                self.restart_due.is_none()
                    && !self.is_reloading()
                    && matches!(
                        self.action_for(delivered),
                        Action::None | Action::RenderOnly
                    )
            }
        }
    }
}
