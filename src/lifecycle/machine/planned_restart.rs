//! Holds a restart that applies a change until the caller permits it.
//!
//! A revert cancels a restart that is waiting. After the drain has begun, only the deletion of this Pod cancels it.
//!
//! An *early drain* precedes the write of the edit that needs the restart, so the program can reload its binds for as
//! long as it serves requests. If that edit does not arrive, the program keeps running.

use std::time::Duration;

use kubesup_settings::{EnvironmentDigest, StartupChange, StartupLines};

use super::super::status::TerminationReason;
use super::super::{Command, Hook, Notice, Now, RestartPermit};
use super::{Lifecycle, NextStep, RunState};

impl Lifecycle {
    /// Returns whether a planned restart is waiting for [`Event::RestartPermitted`](crate::Event::RestartPermitted).
    /// A restart for a demotion or a control request needs no permit.
    pub fn wants_restart(&self) -> bool {
        matches!(self.restart_due, Some((None, _)))
            && self.state == RunState::Running
            && !self.is_terminating()
    }

    /// Returns whether a restart has its permit, and the next process has not started yet.
    pub fn is_restart_permitted(&self) -> bool {
        matches!(self.restart_due, Some((Some(_), _))) || self.drains_for_restart()
    }

    /// Returns whether the previous program is draining or stopping for a planned restart.
    pub fn is_stopping_for_restart(&self) -> bool {
        match self.state {
            RunState::Draining { .. } => self.drains_for_restart(),
            RunState::Stopping(next) | RunState::CleaningUp(next, _) | RunState::PostStop(next) => {
                next == NextStep::Restart
            }
            _ => false,
        }
    }

    /// Returns how long a program can take to exit after the stop signal of a restart.
    pub fn stop_timeout(&self) -> Duration {
        let grace = self.policy.grace;
        self.policy
            .shutdown_timeout
            .map_or(grace, |timeout| timeout.min(grace))
    }

    /// Returns whether a permit would begin an early drain.
    pub fn may_drain_early(&self) -> bool {
        self.state == RunState::Running
            && self.restart_due.is_none()
            && !self.is_terminating()
            && !self.policy.settings.binds.is_empty()
    }

    /// Returns when the edit is due, during an early drain.
    pub fn early_drain_end(&self) -> Option<Duration> {
        match self.state {
            RunState::Draining { until, .. } if !self.is_stop_due() => Some(until),
            _ => None,
        }
    }

    /// Returns whether a shutdown or the files on disk require the program to stop.
    pub(super) fn is_stop_due(&self) -> bool {
        self.is_stopping() || self.restart_due.is_some()
    }

    /// Returns whether these files and this environment would make the running program restart. See
    /// [`Delivery::prefers_restart`](crate::Delivery::prefers_restart).
    pub fn would_restart(
        &self,
        files: &crate::Files,
        environment: EnvironmentDigest,
        startup_lines: &StartupLines,
        prefers_restart: bool,
    ) -> bool {
        let action = crate::action::required_action(
            &self.loaded,
            files,
            environment,
            startup_lines,
            self.method_for(files, prefers_restart),
        );
        self.may_reload() && matches!(action, crate::action::Action::Restart(_))
    }

    /// Returns the setting of `restart-if-changed` because of which these files would make the running program restart.
    pub fn startup_change(
        &self,
        files: &crate::Files,
        lines: &StartupLines,
    ) -> Option<StartupChange> {
        let change = self.loaded.startup_change(files, lines);
        change.filter(|_| self.is_up())
    }

    pub(super) fn schedule_restart(
        &mut self,
        reason: TerminationReason,
        commands: &mut Vec<Command>,
    ) {
        if self.restart_due.is_none() {
            commands.push(Command::Notify(Notice::RestartDue { reason }));
        }
        let permit = self.restart_due.and_then(|(permit, _)| permit);
        let urgent = self.is_urgent.then_some(RestartPermit::Immediate);
        let early = self.early_drain_end().map(|_| RestartPermit::AfterDrain);
        self.restart_due = Some((urgent.or(permit).or(early), reason));
    }

    pub(super) fn permit_restart(&mut self, permit: RestartPermit) {
        if let Some((known, _)) = &mut self.restart_due {
            *known = Some(permit);
        }
    }

    /// Due immediately if a permitted restart can begin or must skip the rest of its drain. Only a demotion interrupts
    /// `pre-stop`.
    pub(super) fn restart_at(&self) -> Option<Duration> {
        let permit = self.restart_due?.0?;
        let proceeds = match self.state {
            RunState::Running => true,
            RunState::Draining { .. } => {
                permit == RestartPermit::Immediate && (self.is_urgent || !self.runs(Hook::PreStop))
            }
            _ => false,
        };
        (proceeds && self.may_restart()).then_some(Duration::ZERO)
    }

    pub(super) fn begin_restart(&mut self, now: Now, commands: &mut Vec<Command>) {
        match self.restart_due {
            Some((Some(RestartPermit::AfterDrain), _)) => self.drain(now, commands),
            _ => self.finish_drain(now, commands),
        }
    }

    /// Returns whether the drain or `pre-stop` of a restart is in progress.
    pub(super) fn drains_for_restart(&self) -> bool {
        matches!(self.state, RunState::Draining { .. }) && !self.is_stopping()
    }

    /// Keeps the program running if it is draining for a restart. The shutdown has its own drain and `pre-stop`.
    pub(super) fn cancel_restart(&mut self, commands: &mut Vec<Command>) {
        if self.drains_for_restart() {
            self.end_drain(commands);
            self.abandon(Hook::PreStop, commands);
            self.state = RunState::Running;
        }
    }
}
