//! Records renders, lifecycle decisions and hook runs in the history.

use std::sync::Arc;

use kubesup_lifecycle::decision::{
    DecisionCause, DecisionId, DecisionRecord, DecisionState, DecisionUpdate, LifecycleAction,
};
use kubesup_lifecycle::status::Health;
use kubesup_lifecycle::{Command, Event, Notice, Now};
use kubesup_settings::Hook;

use super::change::last_lines;
use super::retention::RetentionClass;
use super::{Change, ChangeAction, ChangeState, History, HookRun, RenderRecord};
use crate::error::Rollback;

impl History {
    /// Records a render. The lifecycle later reports the action for the entry that [`History::pending_change`] returns.
    pub fn record_render(&mut self, render: RenderRecord, now: Now) {
        self.add_render(render.bounded(), now);
        self.enforce_limits();
    }

    fn add_render(&mut self, render: RenderRecord, now: Now) {
        let rejected = !render.rejections.is_empty();
        let mut before = None;
        if rejected {
            let Ok(same) = self.same_rejection(&render) else {
                return;
            };
            before = same;
        } else if render.differences.is_empty()
            && render.files.is_empty()
            && render.leadership.is_none()
        {
            return;
        }
        let change = self.add(&render.cause, now.wall);
        let id = change.id;
        if let Some(before) = before {
            change.first_seen_at = before.first_seen_at;
            change.count = before.count.saturating_add(1);
        }
        change.leadership = render.leadership;
        change.changed = render.differences;
        change.revision = render.revision;
        change.restores_revision = render.restores_revision;
        change.edits = render.edits;
        change.files = render.files;
        change.startup_change = render.startup_change;
        if rejected {
            change.action = ChangeAction::Reject;
            change.result.state = ChangeState::Rejected;
            change.result.errors = render.rejections;
            change.result.check_output = render.check_output;
            return;
        }
        if let Some(before) = self.pending_change.replace(id) {
            // The lifecycle never received the previous change.
            self.update(
                |change| change.id == before,
                |change| change.result.state = ChangeState::Superseded,
            );
        }
    }

    /// Removes and returns the last rejection with the same errors, if only entries without effect followed it. Returns
    /// an error if that rejection is the latest entry, which makes this attempt a plain retry.
    fn same_rejection(&mut self, render: &RenderRecord) -> Result<Option<Arc<Change>>, ()> {
        let is_same = |change: &Change| {
            !change.previous_container
                && change.leadership.is_none()
                && change.action == ChangeAction::Reject
                && change.result.errors == render.rejections
        };
        let counts = |change: &Arc<Change>| RetentionClass::of(change) != RetentionClass::NoEffect;
        let Some(last) = self.changes.iter().rposition(counts) else {
            return Ok(None);
        };
        if render.leadership.is_some() || !self.changes.get(last).is_some_and(|one| is_same(one)) {
            return Ok(None);
        }
        if last + 1 == self.changes.len() {
            return Err(());
        }
        Ok(self.changes.remove(last))
    }

    /// Records a rollback of the revision `failed`.
    pub(crate) fn record_rollback(
        &mut self,
        failed: Option<String>,
        rollback: &Rollback,
        now: Now,
    ) {
        let change = self.add("the program failed after a change", now.wall);
        change.revision = failed;
        (change.action, change.result.state) = (ChangeAction::RollBack, ChangeState::Failed);
        change.result.add_error(&rollback.to_string());
        change.result.rollback_reason = rollback.reason();
        self.enforce_limits();
    }

    /// Records a health change. `OK` is recorded only as a recovery.
    fn record_health(&mut self, health: Health, reason: Option<&str>, now: Now) {
        let own = self.changes.iter().filter(|it| !it.previous_container);
        let last = own.rev().find_map(|change| change.health.as_ref());
        if health == Health::Ok && last.is_none_or(|last| *last == health) {
            return;
        }
        let change = self.add(&format!("health changed to {health}"), now.wall);
        (change.health, change.result.state) = (Some(health.into()), ChangeState::Applied);
        if let Some(reason) = reason {
            change.result.add_error(reason);
        }
    }

    /// Returns the ID of the last change that the lifecycle has not received.
    pub fn pending_change(&self) -> Option<u64> {
        self.pending_change
    }

    /// Records a lifecycle step.
    pub fn record_step(&mut self, event: &Event, commands: &[Command], now: Now) {
        let is_failed_start =
            |command: &Command| matches!(command, Command::Notify(Notice::FailedToStart { .. }));
        if commands.iter().any(is_failed_start) {
            self.update(
                |change| change.has_open_hook(Hook::Run),
                |change| change.result.state = ChangeState::Failed,
            );
        }
        self.record_event(event, now);
        for command in commands {
            match command {
                Command::Start { job, decision } => self.starting(*job, *decision, now),
                Command::Decided(decided) => self.decided(decided, now),
                Command::Concluded(concluded) => self.concluded(concluded),
                Command::Notify(Notice::Health { health, reason }) => {
                    self.record_health(*health, reason.as_deref(), now);
                }
                _ => {}
            }
        }
        self.enforce_limits();
    }

    fn record_event(&mut self, event: &Event, now: Now) {
        match event {
            Event::Delivered { .. } => self.pending_change = None,
            Event::Started { job, pid } => {
                self.update(
                    |change| change.has_open_hook(*job),
                    |change| {
                        if let Some(run) = change.open_hook(*job) {
                            run.pid = Some(*pid);
                        }
                    },
                );
            }
            Event::Ended {
                job, code, output, ..
            } => {
                self.update(
                    |change| change.has_open_hook(*job),
                    |change| {
                        if let Some(run) = change.open_hook(*job) {
                            run.exit_code = Some(*code);
                            let duration = now.mono.saturating_sub(run.since);
                            run.duration_ms =
                                Some(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX));
                            if *code != 0 {
                                run.output = last_lines(output);
                            }
                        }
                    },
                );
            }
            _ => {}
        }
    }

    fn starting(&mut self, job: Hook, decision: Option<DecisionId>, now: Now) {
        // Omit periodic jobs, such as health checks.
        let Some(decision) = decision else { return };
        let run = HookRun {
            hook: job,
            pid: None,
            started_at: now.wall,
            exit_code: None,
            duration_ms: None,
            output: Vec::new(),
            since: now.mono,
        };
        self.update(
            |change| change.decided == Some(decision),
            |change| change.add_hook(run),
        );
    }

    fn decided(&mut self, decided: &DecisionRecord, now: Now) {
        let change = match &decided.cause {
            DecisionCause::Delivered { change } => *change,
            _ => None,
        };
        let id = change.unwrap_or_else(|| {
            let run = match &decided.cause {
                DecisionCause::Ended { job, .. } => self.last_run(*job),
                _ => None,
            };
            let change = self.add(&decided.cause.to_string(), now.wall);
            change.hooks.extend(run);
            change.id
        });
        self.update(
            |change| change.id == id,
            |change| {
                change.decided = Some(decided.id);
                change.action = decided.action.into();
                change.reason = decided.reason;
                if decided.action.is_done() {
                    change.result.state = ChangeState::Applied;
                }
            },
        );
    }

    fn concluded(&mut self, concluded: &DecisionUpdate) {
        self.update(
            |change| change.decided == Some(concluded.id),
            |change| {
                let result = &mut change.result;
                match concluded.state {
                    DecisionState::Degraded => {}
                    DecisionState::Done => result.state = ChangeState::Applied,
                    DecisionState::Signaled => result.state = ChangeState::Signaled,
                    DecisionState::Superseded => result.state = ChangeState::Superseded,
                    DecisionState::Failed => {
                        result.state = ChangeState::Failed;
                        // Keep only the error of the last attempt.
                        result.errors.clear();
                    }
                }
                if let Some(line) = &concluded.message {
                    result.add_error(line);
                }
            },
        );
    }

    /// Returns the last completed run of this job.
    fn last_run(&self, job: Hook) -> Option<HookRun> {
        let own = self
            .changes
            .iter()
            .rev()
            .filter(|change| !change.previous_container);
        own.into_iter().find_map(|change| {
            let run = change.hooks.iter().rev().find(|run| run.hook == job);
            run.filter(|run| run.exit_code.is_some()).cloned()
        })
    }
}

impl From<LifecycleAction> for ChangeAction {
    fn from(action: LifecycleAction) -> ChangeAction {
        match action {
            LifecycleAction::Nothing => ChangeAction::None,
            LifecycleAction::RenderOnly => ChangeAction::RenderOnly,
            LifecycleAction::Start => ChangeAction::Start,
            LifecycleAction::Reconfigure => ChangeAction::Reconfigure,
            LifecycleAction::Restart => ChangeAction::Restart,
            LifecycleAction::Stop => ChangeAction::Stop,
        }
    }
}
