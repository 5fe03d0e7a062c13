//! Executes, merges or rejects control requests, depending on the state.

use super::super::control::{ControlRequest, SHUTTING_DOWN};
use super::super::decision::{ControlAck, LifecycleAction};
use super::super::status::TerminationReason;
use super::super::{Command, Hook, Now, RestartPermit};
use super::{Lifecycle, NextStep, RunState};
use crate::action;

const NOT_STARTED: &str = "the program has not started yet; see kubesup status for the reason";
const NOT_UP: &str = "the program is not running; see kubesup status for the reason";
const DEMOTING: &str = "a demotion is in progress; retry in a moment";
const NO_RECONFIGURE: &str = "cannot reload the program: no reload method is configured; set kubesup.dev/reconfigure, or use kubesup restart";
const RESTART_DUE: &str = "a restart is pending and will apply all changes";
const HOOK_STILL_RUNNING: &str =
    "the reload of the previous process is still running; retry in a moment";

impl Lifecycle {
    pub(super) fn on_control_request(
        &mut self,
        request: ControlRequest,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let ack = match request {
            _ if self.is_held_by_demotion() => ControlAck::Rejected(DEMOTING),
            _ if self.is_terminating() => ControlAck::Rejected(SHUTTING_DOWN),
            ControlRequest::Restart => self.handle_restart_request(now, commands),
            ControlRequest::Reconfigure => self.handle_reconfigure_request(now, commands),
        };
        commands.push(Command::Ack(ack));
    }

    pub(super) fn is_up(&self) -> bool {
        self.process.is_some()
    }

    /// Restarts immediately, without a permit, drain or backoff. A request during a restart waits for that restart.
    fn handle_restart_request(&mut self, now: Now, commands: &mut Vec<Command>) -> ControlAck {
        let request = ControlRequest::Restart;
        match self.state {
            RunState::Waiting { .. } => return ControlAck::Rejected(NOT_STARTED),
            RunState::Running | RunState::Draining { .. } if self.is_up() => {
                let id = self.decide_for_request(request, LifecycleAction::Restart, commands);
                self.set_pending(id, commands);
                self.restart_due = Some((
                    Some(RestartPermit::Immediate),
                    TerminationReason::AppConfigUpdated,
                ));
                return ControlAck::Decision(id);
            }
            RunState::Initializing => {
                self.restart_for_request(request, commands);
                let rewrite = &self.policy.settings.rewrite_signal;
                let signal = rewrite.for_program(self.initiating_signal());
                self.stop_job(Hook::Init, signal, NextStep::Restart, now, commands);
            }
            RunState::BackingOff { .. } => {
                self.restart_for_request(request, commands);
                self.restarts.intentional();
                self.wait_for_files(now);
            }
            RunState::Stopping(NextStep::RestartAfter(_)) => {
                self.restart_for_request(request, commands);
                self.state = RunState::Stopping(NextStep::Restart);
            }
            RunState::CleaningUp(NextStep::RestartAfter(_), sweep) => {
                self.restart_for_request(request, commands);
                self.state = RunState::CleaningUp(NextStep::Restart, sweep);
            }
            RunState::PostStop(NextStep::RestartAfter(_)) => {
                self.restart_for_request(request, commands);
                self.state = RunState::PostStop(NextStep::Restart);
            }
            RunState::Stopping(NextStep::Finish(_))
            | RunState::CleaningUp(NextStep::Finish(_), _)
            | RunState::PostStop(NextStep::Finish(_))
            | RunState::Draining { .. }
            | RunState::Finished => return ControlAck::Rejected(SHUTTING_DOWN),
            // A restart is already in progress.
            RunState::Running
            | RunState::Stopping(_)
            | RunState::CleaningUp(..)
            | RunState::PostStop(_) => {}
        }
        self.starting_decision()
            .map_or(ControlAck::Rejected(NOT_UP), ControlAck::Decision)
    }

    fn handle_reconfigure_request(&mut self, now: Now, commands: &mut Vec<Command>) -> ControlAck {
        let Some(delivered) = self.delivered.clone().filter(|_| self.is_up()) else {
            return ControlAck::Rejected(NOT_UP);
        };
        let is_delayed = self.is_reloading() || self.held_until(Hook::Reconfigure, now).is_some();
        if self.state != RunState::Running && !self.drains_for_restart() {
            ControlAck::Rejected(NOT_UP)
        } else if self.restart_due.is_some() {
            ControlAck::Rejected(RESTART_DUE)
        } else if !action::can_reconfigure(&delivered, self.reconfigures_by()) {
            ControlAck::Rejected(NO_RECONFIGURE)
        } else if self.jobs.contains_key(&Hook::Reconfigure) || self.is_confirming() {
            self.hook_decision().map_or(
                ControlAck::Rejected(HOOK_STILL_RUNNING),
                ControlAck::Decision,
            )
        } else if let Some(id) = self.pending_decision().filter(|_| is_delayed) {
            // Join the reload that is already waiting.
            self.loaded.require_reconfigure();
            ControlAck::Decision(id)
        } else {
            let id = self.decide_for_request(
                ControlRequest::Reconfigure,
                LifecycleAction::Reconfigure,
                commands,
            );
            self.set_pending(id, commands);
            self.loaded.require_reconfigure();
            self.begin_reload(delivered, now, commands);
            ControlAck::Decision(id)
        }
    }
}
