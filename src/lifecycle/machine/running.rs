//! Handles deliveries, health checks and `post-run` while the main process is running.

use std::sync::Arc;

use kubesup_election::Progress;
use kubesup_settings::{OnHealthFailure, Topology};

use super::super::decision::{DecisionCause, DecisionState};
use super::super::health::{self, Checked, HealthChecks, Tolerance};
use super::super::restart::{SPAWN_RETRY_DELAY, hook_backoff};
use super::super::status::{Health, TerminationReason};
use super::super::{CheckKind, Command, Files, Hook, Notice, Now, ReconfigureKind};
use super::exit::JobExit;
use super::{Lifecycle, NextStep, Process, RunState, Running};
use crate::action::{self, Action};

impl Lifecycle {
    /// Compares the loaded files with the delivered files and starts the required action.
    pub(super) fn reconcile(&mut self, now: Now, commands: &mut Vec<Command>) {
        let Some(delivered) = self.delivered.clone() else {
            return;
        };
        if (self.drains_for_restart() && self.restart_due.is_some()) || !self.is_up() {
            return;
        }
        let reaction = self.action_for(&delivered);
        let is_allowed = match reaction {
            Action::Restart(_) => !self.is_terminating(),
            Action::None | Action::RenderOnly | Action::Reconfigure => self.may_reload(),
        };
        if !is_allowed && !self.is_urgent {
            return;
        }
        // With `reconfigure: none`, the change counts as signaled.
        let is_signaled = self.reconfigures_by() == ReconfigureKind::None
            && !self
                .loaded
                .changed_for(Hook::Reconfigure, &delivered)
                .is_empty();
        self.loaded
            .record_delivery(&delivered, self.reconfigures_by());
        // Files that undo a running reload look unchanged, but need a reload of their own when it ends.
        let is_deferred = matches!(reaction, Action::None | Action::RenderOnly)
            && self.reconfigure.is_overwritten();
        let decided = if is_deferred {
            Action::Reconfigure
        } else {
            reaction
        };
        let decision = self.decide_action(decided, commands);
        if is_signaled {
            self.reconfigure.signaled_at = Some(now.mono);
            if let (Some(id), Action::RenderOnly) = (decision, decided) {
                self.conclude(id, DecisionState::Signaled, None, commands);
            }
        }
        if !matches!(reaction, Action::Restart(_)) {
            self.restart_due = None;
        }
        match reaction {
            Action::None | Action::RenderOnly => {
                self.reconfigure.clear_failure();
                if !is_deferred {
                    self.supersede_pending(commands);
                }
            }
            Action::Reconfigure => self.begin_reload(delivered, now, commands),
            Action::Restart(reason) => self.schedule_restart(reason, commands),
        }
    }

    /// Returns the action that these files and the latest environment require.
    pub(super) fn action_for(&self, delivered: &Files) -> Action {
        let by = self.reconfigures_by();
        // The environment does not depend on leadership, so a demotion leaves it to a planned restart.
        let environment = if self.is_urgent {
            self.loaded.environment()
        } else {
            self.environment
        };
        match action::required_action(
            &self.loaded,
            delivered,
            environment,
            &self.startup_lines,
            by,
        ) {
            Action::None | Action::RenderOnly | Action::Reconfigure
                if self.verification.needs_restart && !self.is_urgent =>
            {
                Action::Restart(TerminationReason::AppConfigUpdated)
            }
            action => action,
        }
    }

    /// Returns how to notify the program of the files on disk.
    pub(super) fn reconfigures_by(&self) -> ReconfigureKind {
        match &self.delivered {
            Some(delivered) => self.method_for(delivered, self.prefers_restart),
            None => self.policy.reconfigure,
        }
    }

    /// Returns how to notify the program of these files. A demotion restarts a program that is only signaled or that
    /// watches its own files. `reconfigure-confirm` is not enough, because the previous workers can still act as the
    /// leader.
    pub(super) fn method_for(&self, files: &Files, prefers_restart: bool) -> ReconfigureKind {
        // The `file-updated` hook reports a result.
        let is_signaled =
            || prefers_restart && !self.loaded.changed_for(Hook::Reconfigure, files).is_empty();
        match self.policy.reconfigure {
            ReconfigureKind::Signal | ReconfigureKind::None
                if !self.is_urgent && self.can_confirm(files) =>
            {
                ReconfigureKind::Setting
            }
            ReconfigureKind::Signal | ReconfigureKind::None if self.is_urgent || is_signaled() => {
                ReconfigureKind::Restart
            }
            kind => kind,
        }
    }

    pub(super) fn begin_post_run(&mut self, now: Now, commands: &mut Vec<Command>) {
        if let Some(process) = &mut self.process {
            process.post_run_at = None;
        }
        self.begin(Hook::PostRun, None, now, commands);
    }

    /// Handles a `health-check` hook that was added or removed while the program is running.
    pub(super) fn sync_health_check(&mut self, now: Now, commands: &mut Vec<Command>) {
        if self.has_check() {
            return self.check_after_change(now);
        }
        if let Some(process) = &mut self.process {
            process.checks = HealthChecks::default();
        }
        self.set_health(Health::Ok, None, commands);
    }

    /// Schedules a health check immediately, or after the running check.
    pub(super) fn check_after_change(&mut self, now: Now) {
        let is_running = self.runs(Hook::HealthCheck);
        if self.has_check()
            && let Some(process) = &mut self.process
        {
            process.checks.changed(now.mono, is_running);
        }
    }

    pub(super) fn begin_health_check(&mut self, now: Now, commands: &mut Vec<Command>) {
        if let Some(process) = &mut self.process {
            process.checks.next = None;
        }
        let timeout = self.policy.settings.health_check_timeout;
        self.begin(Hook::HealthCheck, Some(now.mono + timeout), now, commands);
    }

    pub(super) fn health_check_exited(
        &mut self,
        ended: &Running,
        end: &JobExit,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let Some(Process { checks, .. }) = &mut self.process else {
            return;
        };
        let code = end.code;
        // With a leader, the hook has the setting's short timeout, which a busy program can miss once.
        let kind = match self.policy.settings.topology {
            Topology::Leader if ended.killed => CheckKind::Setting,
            _ => self.policy.check,
        };
        let result = health::meaning(kind, (!ended.killed).then_some(code));
        let threshold = self.policy.settings.health_check_threshold;
        let interval = self.policy.settings.health_check_interval;
        let tolerance = Tolerance {
            kind,
            threshold,
            interval,
        };
        let shown = checks.record(ended.since, now.mono, result, self.health, tolerance);
        let is_error_response = end.cause.is_error_response;
        (checks.after_reload).record(is_error_response, threshold, now.mono);
        checks.schedule(
            now.mono,
            Checked {
                result,
                is_verifying: self.verification.checks_often,
            },
            interval,
            &mut self.jitter,
        );
        if ended.never_started(code) {
            checks.not_before(now.mono + SPAWN_RETRY_DELAY);
        }
        // A follower's check can fail only because the group has no leader, which a restart does not fix.
        let elects = self.policy.settings.topology == Topology::Leader;
        if elects && self.election != Progress::Finished {
            checks.postpone_restart();
        }
        let needs_restart = checks.needs_restart(now.mono, threshold);
        let failures = checks.failures();
        if result.is_passing() {
            checks.passed_since = Some(ended.since);
            self.end_downtime();
            self.release_signal(now);
        }
        let reason = (result != Health::Ok).then(|| end.describe_check(ended, now).into());
        self.set_health(shown, reason, commands);
        if needs_restart
            && self.policy.settings.on_health_failure == OnHealthFailure::Restart
            && self.state == RunState::Running
            && !self.is_terminating()
        {
            commands.push(Command::Notify(Notice::Unhealthy { failures }));
            let cause = DecisionCause::Unhealthy { failures };
            self.decide_restart(cause, TerminationReason::RunHookFailed, commands);
            let signal = self.stop_signal(self.initiating_signal());
            self.stop_job(Hook::Run, signal, NextStep::Unhealthy, now, commands);
        }
    }

    pub(super) fn post_run_ended(&mut self, code: i32, now: Now, commands: &mut Vec<Command>) {
        if code == 0 {
            return;
        }
        let Some(process) = &mut self.process else {
            return;
        };
        let job = Hook::PostRun;
        commands.push(Command::Notify(Notice::HookFailed { job, code }));
        process.post_run_at =
            Some(now.mono + hook_backoff(process.post_run_attempts, &mut self.jitter));
        process.post_run_attempts += 1;
    }

    fn set_health(
        &mut self,
        health: Health,
        reason: Option<Arc<str>>,
        commands: &mut Vec<Command>,
    ) {
        let Some(process) = &mut self.process else {
            return;
        };
        // With the `health-check` setting, a failure below the threshold is not a result, because the program may still
        // be starting.
        let is_first = health == Health::Unknown
            && self.policy.check == CheckKind::Hook
            && process.health_reason.is_none()
            && reason.is_some();
        process.health_reason.clone_from(&reason);
        if self.health != health || is_first {
            self.health = health;
            commands.push(Command::Notify(Notice::Health { health, reason }));
        }
    }

    /// Returns whether a health check is configured.
    pub(super) fn has_check(&self) -> bool {
        self.policy.check == CheckKind::Setting || self.has_hook(Hook::HealthCheck)
    }
}
