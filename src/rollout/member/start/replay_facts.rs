//! Connects a member to its [`Replay`](super::replay::Replay), and reports the results of its starts to the group.

use std::time::Duration;

use super::replay::{Facts, Finding};
use crate::member::Member;
use crate::member::peer_view::PeerView;
use crate::member::state::{ContainerHistory, Readiness};
use crate::member::timer::is_due;
use crate::{
    AttemptProgress, AttemptSpec, Cause, ConfigMapRevisionId, Event, Failure, Group, Load, Local,
    MemberHealth, ReplayPhase, Request, Stage, StartResult,
};

impl Member {
    /// Returns the attempt that the service must follow, or `None` until the member has chosen a revision.
    pub fn granted_attempt(&self) -> Option<&AttemptSpec> {
        Some(self.replay.granted(self.attempt_spec()?))
    }

    /// Advances the replay, and derives the facts that the other rules see from the service's report.
    pub(in crate::member) fn follow_replay(&mut self, now: Duration) -> Option<Event> {
        let attempt = self.attempt_spec()?;
        let revision = attempt.config_maps.id();
        let failed_start = self.reason_to_fall_back(revision, now);
        let facts = Facts {
            attempt: self.state.attempt().map(|it| &it.spec)?,
            may_fall_back: self.may_fall_back_from(revision) && !self.reported.terminating,
            failed_start,
            progress: granted_progress(&self.reported, self.replay.granted(attempt)),
            started_with: self.reported.started_with,
            loaded: self.reported.loaded,
            stability_window: self.config.settings.stability_window,
        };
        let was_replaying = self.replay.phase() == ReplayPhase::Replaying;
        let finding = self.replay.advance(&facts, now);
        let is_own_edit =
            (self.group()).is_some_and(|it| ![it.stable, it.target].contains(&revision));
        let needs_window = is_own_edit && !self.is_seen_unready();
        if was_replaying
            && self.replay.phase() == ReplayPhase::Idle
            && let Some(attempt) = self.state.attempt_mut()
        {
            // The Pod can only now become ready with the attempted revision.
            (attempt.since, attempt.needs_window) = (now, needs_window);
        }
        if self.replay.phase() != ReplayPhase::Idle || self.history > ContainerHistory::New {
            self.inherited_start = None;
        }
        self.hide_replay();
        match finding? {
            Finding::Started(used, failure) => {
                self.unreported_start = Some((revision, StartResult::Failed(failure)));
                Some(Event::Replay { revision, used })
            }
            Finding::Exhausted(tried) => {
                self.failed_start = Some(revision);
                (tried > 0).then_some(Event::NoStart(revision))
            }
        }
    }

    /// Replaces the results of older revisions with those of a program that is still starting with the attempted one.
    fn hide_replay(&mut self) {
        let (Some(attempt), Some(granted)) = (self.attempt_spec(), self.granted_attempt()) else {
            return;
        };
        let (mut local, phase) = (self.reported.clone(), self.replay.phase());
        let progress = granted_progress(&self.reported, granted).cloned();
        local.progress = progress.map(|it| (attempt.number, it));
        if matches!(phase, ReplayPhase::Reading | ReplayPhase::Replaying) {
            local.progress = Some((attempt.number, AttemptProgress::Pending));
            local.written = local.written.and(Some(attempt.config_maps.clone()));
        }
        if phase != ReplayPhase::Idle {
            if local.health == MemberHealth::Healthy {
                local.health = MemberHealth::Starting;
            }
            (local.applied, local.wants_restart) = (None, false);
            (local.load, local.rejection) = (Load::Pending, None);
            local.warnings.clear();
            local.startup_change = None;
        }
        self.local = local;
    }

    /// Returns the failed start of this container's program, or else that of the previous container.
    fn reason_to_fall_back(
        &self,
        revision: ConfigMapRevisionId,
        now: Duration,
    ) -> Option<(ConfigMapRevisionId, Failure)> {
        let local = &self.reported;
        if let Some(AttemptProgress::Error(cause, reason)) =
            granted_progress(local, self.granted_attempt()?)
        {
            // Unless another Pod works, the cause of bad health is probably the outage of a dependency.
            let stays_unhealthy = *cause == Cause::Health
                && (local.started_with, &local.start_result) == (Some(revision), &None)
                && self.replay.is_first_round()
                && (self.peer_view().is_some_and(PeerView::has_available_pod)
                    || is_due(self.verdict_at(), now));
            if stays_unhealthy || local.failed_start == Some(revision) {
                return Some((revision, self.own_failure(*cause, reason)));
            }
        }
        if is_due(self.doubtful_start_ends_at(), now) {
            let reason =
                "the program did not become healthy within twice the time of an earlier start";
            return Some((revision, self.own_failure(Cause::Health, reason)));
        }
        let failed = (self.inherited_start.filter(|it| it.attempted == revision))?.failed;
        let reason = match &local.exit_cause {
            Some(cause) => format!("the container exited during the start; {cause}"),
            None => "the container exited during the start".to_owned(),
        };
        Some((failed, self.own_failure(Cause::Exit, &reason)))
    }

    /// Returns when the member stops waiting for the health of a new program, if that is before `rollout-timeout`.
    ///
    /// That applies if the group knows that this start hangs, or if the canary has stopped a working program to test it.
    pub(in crate::member) fn doubtful_start_ends_at(&self) -> Option<Duration> {
        let (group, local, revision) = (self.group()?, &self.reported, self.attempted()?);
        let is_waiting = (local.started_with, &local.start_result) == (Some(revision), &None)
            && self.replay.phase() == ReplayPhase::Idle
            && self.replay.is_first_round();
        if !is_waiting {
            return None;
        }
        let is_test = revision == group.target
            && self.is_start_test(revision)
            && group.starts.needs_test(revision);
        let usual = if is_test {
            self.own_starts.duration()
        } else {
            group.starts.time_if_hanging(revision)
        };
        (self.own_starts).overdue_at(usual?, self.config.settings.stability_window)
    }

    /// Returns whether the canary must restart with this edit, because only a start shows that it is a fix.
    pub(in crate::member) fn needs_start_test(&self, edit: ConfigMapRevisionId) -> bool {
        self.group().is_some_and(|it| {
            it.stage == Stage::Canary && it.target == edit && it.starts.needs_test(edit)
        })
    }

    /// Returns whether the group has learned of a failed start after this canary began to reload its edit.
    pub(in crate::member) fn lacks_start_test(&self) -> bool {
        self.is_witness()
            && self.group().is_some_and(|it| self.is_canary(it))
            && self.attempted().is_some_and(|it| self.needs_start_test(it))
    }

    fn is_start_test(&self, revision: ConfigMapRevisionId) -> bool {
        self.is_witness()
            && (self.attempt_spec())
                .is_some_and(|it| it.needs_start && it.config_maps.id() == revision)
    }

    /// Returns whether a program that cannot start with this revision starts with the revision's predecessors.
    pub(in crate::member) fn may_fall_back_from(&self, revision: ConfigMapRevisionId) -> bool {
        let Some(group) = self.usable_group() else {
            return false;
        };
        // The peers run such a revision, or are about to, so the Pod must not become ready with an older one.
        let is_spread = revision == group.stable
            || (revision != group.target && self.has_copy_of(revision))
            || (revision == group.target && self.must_reload_target(group));
        // Another image may ignore a reload that the previous Pods have applied, so its release must stall.
        let is_release = self.stable_template().is_none()
            && (self.peer_view_in(group))
                .any_available(|it| it.template_hash != self.config.template_hash);
        group.starts.proven() != Some(revision)
            && (is_spread || self.is_start_test(revision))
            && !is_release
    }

    /// Returns whether a starting container must reload the target that its peers are applying, instead of avoiding it.
    ///
    /// A container that has worked fails the target instead. A promoted target may work on no member.
    fn must_reload_target(&self, group: &Group) -> bool {
        let is_spreading = match group.stage {
            Stage::Proven => true,
            Stage::Promoted => (self.peer_view_in(group))
                .any_available(|it| it.revision == group.target && it.outcome.has_worked()),
            Stage::Canary | Stage::Repairing | Stage::Failed(_) => false,
        };
        self.history == ContainerHistory::New && is_spreading
    }

    /// See [`Grant::has_other_start`](crate::Grant::has_other_start).
    pub(in crate::member) fn has_other_start(&self) -> bool {
        let (local, attempted) = (&self.reported, self.attempted());
        let is_starting =
            local.started_with == attempted && local.start_result != Some(StartResult::Lasted);
        self.group().is_some_and(|it| Some(it.stable) != attempted)
            || (is_starting && attempted.is_some_and(|it| self.may_fall_back_from(it)))
    }

    /// Returns the request for the predecessors of the attempted revision, if the replay waits for them.
    pub(in crate::member) fn history_read(&self) -> Option<Request> {
        if !self.replay.awaits_history() {
            return None;
        }
        let (revision, group) = (self.attempted()?, self.group()?);
        Some(Request::Predecessors {
            revision,
            is_edit: revision == group.target && revision != group.stable,
            started: group.starts.proven(),
        })
    }

    /// Keeps a new result of the running program's start. `next` is about to replace the last report.
    pub(in crate::member) fn track_start(&mut self, next: &Local, now: Duration) {
        self.own_starts.observe(&self.reported, next, now);
        let start = self.start_of(next);
        if start != self.start_of(&self.reported) && next.started_with == self.attempted() {
            self.unreported_start = start.or(self.unreported_start.take());
        }
    }

    /// Reports the result again if the program has already started with the revision that it must test.
    pub(in crate::member) fn repeat_start(&mut self, revision: ConfigMapRevisionId) {
        if let Some(start) = self.start_of(&self.reported).filter(|it| it.0 == revision) {
            self.unreported_start = Some(start);
        }
    }

    /// Returns whether a result is ready for the state. A lasting start waits for the Pod's window, so that a canary
    /// reports both in one write.
    pub(in crate::member) fn is_start_due(&self, now: Duration) -> bool {
        (self.unreported_start.as_ref()).is_some_and(|(_, result)| {
            !matches!(
                result,
                StartResult::Lasted | StartResult::LastedAfterRestart
            ) || self.has_passed_window(now)
        })
    }

    /// Returns when an unhealthy or unready program must restart, because a reload may not have returned it to a revision that
    /// has worked.
    ///
    /// A failed reload leaves no doubt. A hook can also succeed although the program ignores the files, unless a
    /// program can start with them. That wait is long if no other Pod works, because a dependency may be down.
    pub(in crate::member) fn return_restarts_at(&self) -> Option<Duration> {
        let attempt = self.state.attempt().filter(|it| !it.has_worked())?;
        let (revision, is_returning) = (attempt.revision(), self.state.returning().is_some());
        let has_started = self.group().map(|it| it.starts.last == Some(revision));
        let is_known = is_returning || self.has_copy_of(revision) || has_started == Some(true);
        let is_unready = attempt.readiness == Readiness::Unready;
        match self.cause().or(is_unready.then_some(Cause::Health))? {
            Cause::Reload if is_known && self.local.health == MemberHealth::Failing => {
                Some(attempt.since)
            }
            Cause::Health if is_returning && has_started == Some(false) => {
                if self.has_repaired_peer() {
                    (attempt.since).checked_add(self.config.settings.stability_window)
                } else {
                    self.verdict_at()
                }
            }
            _ => None,
        }
    }

    /// Records the result of this member's last start.
    pub(in crate::member) fn record_start(&self, group: &mut Group) {
        let Some((revision, result)) = &self.unreported_start else {
            return;
        };
        let before = group.starts.clone();
        if *revision == group.stable {
            group.starts.record_stable(*revision, result);
        } else if *revision == group.target {
            group.starts.record_edit(*revision, result);
        }
        if matches!(result, StartResult::Failed(_)) && group.starts != before {
            group.starts.fallback_time = self.own_starts.duration();
        }
    }

    /// Forgets a result that the state shows. A Pod of an earlier release removes it with each write, so the member
    /// must not restore it.
    pub(in crate::member) fn forget_reported_start(&mut self) {
        let (Some(_), Some(group)) = (&self.unreported_start, self.group()) else {
            return;
        };
        let mut next = group.clone();
        self.record_start(&mut next);
        if next.starts == group.starts {
            self.unreported_start = None;
        }
    }

    /// Returns the running program's successful start, if it shows that a new Pod may start too.
    fn start_of(&self, local: &Local) -> Option<(ConfigMapRevisionId, StartResult)> {
        let is_restart = self.has_restarted || self.own_starts.is_repeated();
        let result = match local.start_result.clone()? {
            _ if local.is_start_partial => return None,
            StartResult::Lasted if is_restart => StartResult::LastedAfterRestart,
            result => result,
        };
        Some((local.started_with?, result))
    }
}

fn granted_progress<'a>(local: &'a Local, granted: &AttemptSpec) -> Option<&'a AttemptProgress> {
    let (number, progress) = local.progress.as_ref()?;
    (*number == granted.number).then_some(progress)
}
