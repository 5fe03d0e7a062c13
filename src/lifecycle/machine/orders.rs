//! Executes, merges or rejects control requests, depending on the lifecycle stage.

use super::super::decision::{Asked, Taken};
use super::super::order::{ENDING, Order};
use super::super::status::TerminationReason;
use super::super::{Command, Hook, Now, ReconfigureKind};
use super::{Lifecycle, Stage, Then};
use kubesup_common::settings::SignalTo;
use kubesup_common::signal::{KILL, TERM};

const NOT_STARTED: &str = "the program has not started yet; see kubesup status for the reason";
const NOT_UP: &str = "the program is not running; see kubesup status for the reason";
const DEMOTING: &str = "a demotion is in progress; retry in a moment";
const NO_RECONFIGURE: &str = "cannot reload the program: no reconfigure hook or reconfigure setting is configured; use kubesup restart instead";
const RESTART_DUE: &str = "a restart is pending and will apply all changes";
const HOOK_ENDS: &str =
    "the reconfigure hook of the previous run is still running; retry in a moment";
const NO_CHECK: &str =
    "cannot check health: no health-check hook or health-check setting is configured";

impl Lifecycle {
    pub(super) fn on_order(&mut self, order: Order, now: Now, commands: &mut Vec<Command>) {
        let taken = match order {
            Order::Signal(signal) => self.signal_as_ordered(signal, commands),
            _ if self.is_held_by_demotion() => Taken::Refused(DEMOTING),
            Order::HealthCheck => self.check_as_ordered(now),
            _ if self.is_ending() => Taken::Refused(ENDING),
            Order::Restart => self.restart_as_ordered(now, commands),
            Order::Reconfigure => self.reconfigure_as_ordered(now, commands),
        };
        commands.push(Command::Took(taken));
    }

    /// Sends a requested signal without rewriting it or counting it as a stop signal. A stopping program can also be
    /// signaled, for example to dump its stack.
    fn signal_as_ordered(&mut self, signal: i32, commands: &mut Vec<Command>) -> Taken {
        if !self.is_up() {
            return Taken::Refused(NOT_UP);
        }
        let to = match signal {
            KILL => SignalTo::Group,
            _ => self.policy.signal_to,
        };
        self.decide_as_ordered(Order::Signal(signal), Asked::Nothing, commands);
        let job = Hook::Run;
        commands.push(Command::Signal { job, signal, to });
        Taken::Done
    }

    pub(super) fn is_up(&self) -> bool {
        let main = self.jobs.get(&Hook::Run);
        main.is_some_and(|main| main.pid.is_some())
    }

    /// Restarts immediately, without staggering or backoff. A request during a restart waits for that restart.
    fn restart_as_ordered(&mut self, now: Now, commands: &mut Vec<Command>) -> Taken {
        let order = Order::Restart;
        match self.stage {
            Stage::Waiting => return Taken::Refused(NOT_STARTED),
            Stage::Running if self.is_up() => {
                let id = self.decide_as_ordered(order, Asked::Restart, commands);
                self.want(id, commands);
                self.restart_due = Some((now.mono, TerminationReason::AppConfigUpdated));
                return Taken::As(id);
            }
            Stage::Initializing => {
                self.start_as_ordered(order, commands);
                let signal = self.policy.settings.rewrite_signal.for_program(TERM);
                self.stop_job(Hook::Init, signal, Then::Restart, now, commands);
            }
            Stage::BackingOff { .. } => {
                self.start_as_ordered(order, commands);
                self.restarts.intentional();
                self.stage = Stage::BackingOff {
                    until: now.mono,
                    wall: now.wall,
                };
            }
            Stage::Stopping(Then::RestartAfter(_)) => {
                self.start_as_ordered(order, commands);
                self.stage = Stage::Stopping(Then::Restart);
            }
            Stage::Sweeping(Then::RestartAfter(_), sweep) => {
                self.start_as_ordered(order, commands);
                self.stage = Stage::Sweeping(Then::Restart, sweep);
            }
            Stage::PostStop(Then::RestartAfter(_)) => {
                self.start_as_ordered(order, commands);
                self.stage = Stage::PostStop(Then::Restart);
            }
            Stage::Stopping(Then::Finish(_))
            | Stage::Sweeping(Then::Finish(_), _)
            | Stage::PostStop(Then::Finish(_))
            | Stage::Draining { .. }
            | Stage::Finished => return Taken::Refused(ENDING),
            // A restart is already in progress.
            Stage::Running | Stage::Stopping(_) | Stage::Sweeping(..) | Stage::PostStop(_) => {}
        }
        self.start_under_way()
            .map_or(Taken::Refused(NOT_UP), Taken::As)
    }

    fn reconfigure_as_ordered(&mut self, now: Now, commands: &mut Vec<Command>) -> Taken {
        let Some(rendered) = self.rendered.clone().filter(|_| self.is_up()) else {
            return Taken::Refused(NOT_UP);
        };
        let can = match self.reconfigures_by() {
            ReconfigureKind::Hook => self.has_hook(Hook::Reconfigure),
            ReconfigureKind::Setting | ReconfigureKind::Signal => true,
            ReconfigureKind::Restart => false,
        };
        if self.stage != Stage::Running {
            Taken::Refused(NOT_UP)
        } else if self.restart_due.is_some() {
            Taken::Refused(RESTART_DUE)
        } else if !can {
            Taken::Refused(NO_RECONFIGURE)
        } else if self.jobs.contains_key(&Hook::Reconfigure) {
            self.hook_under_way()
                .map_or(Taken::Refused(HOOK_ENDS), Taken::As)
        } else {
            let id = self.decide_as_ordered(Order::Reconfigure, Asked::Reconfigure, commands);
            self.want(id, commands);
            self.begin_reconfigure(rendered, now, commands);
            Taken::As(id)
        }
    }

    /// Runs an extra health check. A failure counts only if a regular check was due.
    fn check_as_ordered(&mut self, now: Now) -> Taken {
        if !self.has_check() {
            return Taken::Refused(NO_CHECK);
        }
        if !self.is_up() || !matches!(self.stage, Stage::Running | Stage::Draining { .. }) {
            return Taken::Refused(NOT_UP);
        }
        self.checks.ordered(now.mono);
        Taken::Check
    }
}
