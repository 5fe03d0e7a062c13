//! Selects the revision that the service must use, and decides whether a failure counts.

use std::time::Duration;

use super::{Attempt, ContainerHistory, Member, Milestone, OwnCopy, Reason, WORKLOAD_TIMEOUT};
use crate::client::Watch;
use crate::{
    Cause, ConfigMapSnapshot, Control, Event, Failure, Group, Health, Permission, Progress, Slot,
    SnapshotId, Stage,
};

/// The maximum number of characters in the reason for a failure.
/// Every write sends the state to every member.
/// At the limit, the rest appears only in the log of the Pod that failed.
const MAX_REASON_CHARS: usize = 400;

/// The reason for a failure that only the kubelet has noticed.
const UNREADY: &str =
    "the Pod did not stay Ready; see its Events for the probe or the container that failed";

impl Member {
    /// Updates the permission. Returns an event if the member loads the stored copy.
    pub(super) fn select(&mut self, now: Duration) -> Option<Event> {
        if self.attempt.is_none()
            && let Some(running) = self.local.running.clone()
        {
            self.begin(running, Reason::Start, now);
        }
        self.track_exit(now);
        self.track_own_copy();
        self.track_failure(now);
        let (config_maps, reason) = self.next_selection(now)?;
        let is_withdrawal = reason == Reason::Edit && self.must_withdraw();
        if is_withdrawal {
            self.needs_restart = self.permitted();
        }
        if self.attempt.as_ref().map(|it| it.reason) == Some(Reason::Retry) {
            self.retries = self.retries.saturating_add(1);
            self.exited_with = self.permitted();
        }
        let revision = config_maps.revision();
        self.begin(config_maps, reason, now);
        if is_withdrawal && let Some(attempt) = &mut self.attempt {
            // The program never loaded the withdrawn revision.
            attempt.previous = None;
        }
        self.track_own_copy();
        self.permission()?
            .is_stored
            .then_some(Event::StoredCopy(revision))
    }

    fn begin(&mut self, config_maps: ConfigMapSnapshot, reason: Reason, now: Duration) {
        let revision = config_maps.revision();
        // A program that has never worked may not handle signals yet, and a restart costs nothing.
        let is_stuck = self.local.health != Health::Healthy
            && self.attempt.as_ref().is_some_and(|it| !it.has_worked());
        let permission = Permission {
            attempt: self.permission().map_or(1, |it| it.attempt + 1),
            prefers_restart: is_stuck && self.config.control == Control::Full,
            is_stored: self.latest() != Some(revision)
                && !self.is_own_copy(revision)
                && matches!(self.client.stored(), Some(Ok(stored)) if *stored == config_maps),
            config_maps,
        };
        let was_down = self.was_down();
        let previous = self.attempt.take();
        self.attempt = Some(Attempt {
            permission,
            reason,
            previous: previous.map(|it| it.permission.config_maps),
            since: now,
            was_down,
            loaded_at: None,
            milestone: Milestone::Selected,
            has_exited: false,
        });
        // The slot's time limits begin again.
        self.since.slot = self.since.slot.map(|_| (now, was_down));
    }

    /// Records the revision with which the program could not start.
    fn track_exit(&mut self, now: Duration) {
        let cause = match self.progress() {
            Some(Progress::Failed(cause, _)) => Some(*cause),
            _ => None,
        };
        let (permitted, is_new) = (self.permitted(), self.history == ContainerHistory::New);
        // Only an exit ends the stable revision's turn. Any other failure may be an outage that affects both revisions.
        let is_latest = permitted == self.latest();
        let has_failed = match cause {
            Some(Cause::Exit) => true,
            Some(Cause::Rejected) => is_latest,
            Some(Cause::Health) => {
                is_latest && self.group().is_some_and(|it| self.has_working_peer(it))
            }
            Some(Cause::Reload) | None => false,
        };
        if is_new && has_failed {
            self.exited_with = permitted;
        }
        // The program may never have accepted the delivered revision.
        if cause.is_some() || self.readiness_deadline().is_some_and(|at| at <= now) {
            self.delivered
                .take_if(|it| Some(it.revision()) == permitted);
        }
    }

    fn track_own_copy(&mut self) {
        let permitted = self.permission().map(|it| &it.config_maps);
        let stable = self.group().map(|group| group.stable);
        let is_delivered = self
            .group()
            .is_some_and(|it| it.stage == Stage::Delivered && Some(it.target) == self.permitted());
        let has_worked = self.attempt.as_ref().is_some_and(Attempt::has_worked);
        let delivered = if self.permitted() == stable {
            None
        } else if is_delivered && has_worked && self.since.failing.is_none() {
            permitted.cloned()
        } else {
            self.delivered.clone()
        };
        self.delivered = delivered;
        let permitted = self.permission().map(|it| &it.config_maps);
        let (config_maps, is_stable) = match permitted {
            Some(permitted) if Some(permitted.revision()) == stable => {
                (Some(permitted), self.history > ContainerHistory::New)
            }
            _ if self.own_copy.is_some() => return,
            _ if self.local.cached.is_some() => (self.local.cached.as_ref(), false),
            _ if !self.is_down() => (self.confirmed.as_ref().or(permitted), false),
            _ => return,
        };
        self.own_copy = config_maps.cloned().map(|config_maps| OwnCopy {
            config_maps,
            is_stable,
        });
    }

    /// Records a failure of the permitted revision, and forgets a failure that needs no write.
    fn track_failure(&mut self, now: Duration) {
        let is_lifted = self.group().is_some_and(|group| group.failure().is_none());
        if let Some(attempt) = &mut self.attempt
            && attempt.reason == Reason::Retry
            && is_lifted
        {
            attempt.reason = Reason::Edit;
        }
        if let Some((revision, _)) = self.failed {
            let is_open = match self.usable_group() {
                Some(group) => group.can_fail(revision),
                None => self.latest().is_none_or(|latest| latest == revision),
            };
            if !is_open {
                self.failed = None;
            }
        }
        if let (Some(revision), Some(failure)) = (self.permitted(), self.failure(now))
            && self.usable_group().is_none_or(|it| it.can_fail(revision))
        {
            self.failed = Some((revision, failure));
        }
    }

    pub(super) fn own_failure(&self, reason: &str, cause: Cause) -> Failure {
        Failure {
            pod: self.config.name.clone(),
            reason: reason.chars().take(MAX_REASON_CHARS).collect(),
            cause,
        }
    }

    /// Returns the failure if the permitted revision has failed on this member.
    fn failure(&self, now: Duration) -> Option<Failure> {
        let (attempt, group) = (self.attempt.as_ref()?, self.group());
        let (cause, reason) = match self.progress()? {
            Progress::Failed(cause, reason) => (*cause, reason.as_str()),
            _ if self.readiness_deadline()? <= now => (Cause::Health, UNREADY),
            _ => return None,
        };
        let revision = attempt.revision();
        if self.is_own_copy(revision)
            || group.is_some_and(|it| {
                matches!(it.stage, Stage::Promoted | Stage::Delivered) && it.target == revision
            })
        {
            return None;
        }
        let failure = self.own_failure(reason, cause);
        if attempt.is_witness() {
            let is_ignored = cause == Cause::Health && self.roster.has_restart();
            return (!is_ignored).then_some(failure);
        }
        // This program did not work before either, or the edit may belong to another Pod template.
        let group = group.filter(|group| group.can_fail(revision))?;
        if self.is_workload_updating() {
            return None;
        }
        let timeout = self.config.settings.timeout;
        let counts = match (attempt.reason, cause) {
            (Reason::Retry | Reason::Return, _) => false,
            (Reason::Edit | Reason::Follow, Cause::Rejected) => true,
            // The program works with its previous files.
            (_, Cause::Rejected | Cause::Reload) if self.local.health == Health::Healthy => true,
            (Reason::Edit, _) => {
                self.is_untested(group) && attempt.since.saturating_add(timeout) <= now
            }
            (Reason::Start | Reason::Follow, _) => false,
        };
        counts.then_some(failure)
    }

    /// Returns whether no other member that worked before is testing the target.
    fn is_untested(&self, group: &Group) -> bool {
        group.stage == Stage::Canary
            && (self.is_canary(group) || group.canary.is_none_or(|it| it.was_down))
    }

    /// Returns whether a health failure is ignored only because another member is restarting.
    pub(super) fn is_suspect(&self) -> bool {
        self.roster.has_restart()
            && matches!(self.progress(), Some(Progress::Failed(Cause::Health, _)))
            && self.attempt.as_ref().is_some_and(|attempt| {
                attempt.is_witness()
                    && self
                        .group()
                        .is_some_and(|it| it.can_fail(attempt.revision()))
            })
    }

    /// Returns the revision that replaces the permitted revision now.
    fn next_selection(&self, now: Duration) -> Option<(ConfigMapSnapshot, Reason)> {
        let (config_maps, reason) = self.choose(now)?;
        (Some(config_maps.revision()) != self.permitted()).then(|| (config_maps.clone(), reason))
    }

    fn choose(&self, now: Duration) -> Option<(&ConfigMapSnapshot, Reason)> {
        if *self.client.watch() == Watch::Starting {
            return None;
        }
        let Some(attempt) = &self.attempt else {
            return self.choose_start(now);
        };
        let (group, revision) = (self.usable_group(), attempt.revision());
        let is_new = self.history == ContainerHistory::New;
        let is_retrying = attempt.reason == Reason::Retry && self.latest() == Some(revision);
        if is_retrying && !self.must_end_retry(now) {
            return None;
        }
        if is_retrying || self.failure(now).is_some() {
            let reason = if is_new {
                Reason::Start
            } else {
                Reason::Return
            };
            return Some((self.fallback(revision)?, reason));
        }
        if self.must_withdraw() {
            return Some((attempt.previous.as_ref()?, Reason::Edit));
        }
        if let (Some(group), Some(row)) = (group, self.slot())
            && self.is_canary(group)
            && row.revision == group.target
            && self.wants_retry(group, now)
        {
            return Some((self.local.latest.as_ref()?, Reason::Retry));
        }
        if self.config.control == Control::Files {
            let goal = self.goal()?;
            let is_return =
                self.is_own_copy(goal.revision()) || self.latest() != Some(goal.revision());
            let is_promoted =
                group.is_some_and(|it| it.stage == Stage::Promoted && it.target == goal.revision());
            return (is_return || is_promoted || self.is_edit_due(now))
                .then_some((goal, Reason::Follow));
        }
        if is_new {
            return self.choose_start(now);
        }
        let goal = self.goal()?;
        let is_permitted = match group {
            Some(group) if group.stage == Stage::Promoted && group.target == goal.revision() => {
                true
            }
            _ if self.has_slot_for(goal.revision()) => true,
            // The edit may be the fix, and the state cannot grant a slot.
            _ => self.may_fix_without_slot(),
        };
        is_permitted.then_some((goal, Reason::Edit))
    }

    fn has_slot_for(&self, revision: SnapshotId) -> bool {
        self.slot().is_some_and(|row| {
            let is_sufficient =
                self.needs_restart != Some(revision) || row.slot == Some(Slot::Restart);
            row.revision == revision && is_sufficient
        })
    }

    /// Returns whether the permitted revision turned out to need a restart that the group cannot afford. The member
    /// then frees its slot, because an unavailable member may need it.
    fn must_withdraw(&self) -> bool {
        let (Some(group), Some(attempt)) = (self.group(), &self.attempt) else {
            return false;
        };
        attempt.reason == Reason::Edit
            && attempt.previous.is_some()
            && !attempt.has_worked()
            && self.local.wants_restart
            && !self.may_restart()
            && self
                .slot()
                .is_some_and(|row| row.revision == attempt.revision())
            && !self.can_spare(group)
    }

    /// Returns the revision for a container that has not been healthy yet, or `None` if it must wait.
    fn choose_start(&self, now: Duration) -> Option<(&ConfigMapSnapshot, Reason)> {
        let (group, latest) = (self.group(), self.latest().or(self.permitted())?);
        let is_live = *self.client.watch() == Watch::Live;
        let is_edit = group.is_some_and(|group| group.stable != latest);
        if is_live && is_edit && self.owner.is_none() && now < self.since.latest + WORKLOAD_TIMEOUT
        {
            return None;
        }
        if self.starts_with_stable(latest) {
            if let Some(stable) = self.fallback(latest) {
                return Some((stable, Reason::Start));
            }
            if is_live && self.awaits_stored_copy() && self.client.error().is_none() {
                return None;
            }
        }
        let is_retry = self.has_failed(latest)
            && self.last_exit().is_some()
            && group.is_some_and(|group| !self.has_working_peer(group));
        let reason = if is_retry {
            Reason::Retry
        } else {
            Reason::Start
        };
        Some((self.local.latest.as_ref()?, reason))
    }

    /// Returns the last revision with which the program of this Pod failed before it was ever healthy.
    pub(super) fn last_exit(&self) -> Option<SnapshotId> {
        self.exited_with.or(self.local.previous_start)
    }

    /// Returns whether a container that has not been healthy yet uses the stable revision instead of the latest.
    fn starts_with_stable(&self, latest: SnapshotId) -> bool {
        let Some(group) = self.group().filter(|group| group.stable != latest) else {
            return self.has_failed(latest);
        };
        let is_failed = group.target == latest && group.failure().is_some();
        // A Pod of a new template must fail with a bad edit, so that the rolling update stalls.
        let has_choice = is_failed || self.stable_template().is_some() || self.own_copy.is_some();
        match self.last_exit() {
            Some(exited) if has_choice && exited == latest => true,
            Some(exited) if has_choice && (exited == group.stable || self.is_own_copy(exited)) => {
                false
            }
            _ => self.has_failed(latest) || self.is_held(group, latest),
        }
    }

    /// Returns whether the latest revision belongs to another Pod template, or has yet to pass a working canary.
    fn is_held(&self, group: &Group, latest: SnapshotId) -> bool {
        let is_target = group.target == latest;
        if self.permitted() == Some(latest)
            || self.is_own_copy(latest)
            || (is_target && group.stage == Stage::Promoted)
        {
            return false;
        }
        let Some(template) = self.stable_template() else {
            return self.own_copy.is_some() && !self.is_newest(self.template);
        };
        if self.workload().is_some_and(|it| it.template != template) || self.is_undone() {
            return true;
        }
        // Without a reload, the program would never receive the edit after the canary.
        if self.config.control == Control::Files || (is_target && group.stage != Stage::Canary) {
            return false;
        }
        let is_running =
            |id| id != self.config.id && self.roster.get(id).is_some_and(|peer| !peer.terminating);
        let has_canary = group
            .canary
            .is_some_and(|it| !it.was_down && is_running(it.pod));
        // In a group whose containers keep exiting, no canary will begin.
        let mut rows = group.rows.iter();
        let expects_canary = !self.has_restarted
            && rows.any(|(id, row)| {
                is_running(*id) && self.roster.is_available(*id) && row.revision != latest
            });
        self.usable_group().is_some() && (has_canary || expects_canary)
    }

    /// Returns the revision that this member should have: the latest revision, unless it has failed.
    pub(super) fn goal(&self) -> Option<&ConfigMapSnapshot> {
        match self.latest().or(self.permitted()) {
            Some(revision) if self.has_failed(revision) => self.fallback(revision),
            _ => self.local.latest.as_ref(),
        }
    }

    pub(super) fn has_failed(&self, revision: SnapshotId) -> bool {
        let recorded = self.group().is_some_and(|group| {
            let is_new_template =
                group.stable_template.is_some() && self.stable_template().is_none();
            let failure = group.failure().filter(|_| group.target == revision);
            failure.is_some_and(|failure| {
                !(failure.cause == Cause::Reload
                    && is_new_template
                    && self.has_started_with(revision))
            })
        });
        recorded || self.failed.as_ref().is_some_and(|it| it.0 == revision)
    }

    /// Returns whether the program starts or has started with the revision, and has not applied it in place.
    fn has_started_with(&self, revision: SnapshotId) -> bool {
        self.attempt
            .as_ref()
            .is_none_or(|it| it.previous.is_none() && it.revision() == revision)
    }

    /// Returns the revision that replaces a failed revision.
    fn fallback(&self, failed: SnapshotId) -> Option<&ConfigMapSnapshot> {
        if let Some(delivered) = self.delivered.as_ref().filter(|it| it.revision() != failed) {
            return Some(delivered);
        }
        match &self.own_copy {
            Some(own) if own.is_stable || own.config_maps.revision() != failed => {
                Some(&own.config_maps)
            }
            _ => self.client.stored()?.as_ref().ok(),
        }
    }

    /// Returns whether this member needs the stored copy of the stable revision, and has not read it yet.
    pub(super) fn awaits_stored_copy(&self) -> bool {
        let (Some(group), Some(latest)) = (self.group(), self.latest().or(self.permitted())) else {
            return false;
        };
        let is_needed = self.has_failed(latest)
            || (self.history == ContainerHistory::New && self.starts_with_stable(latest));
        is_needed
            && group.snapshot_size.is_some()
            && self.client.stored().is_none()
            && self.fallback(latest).is_none()
    }

    /// Returns whether this member should try the failed target again, because nothing else works.
    pub(super) fn wants_retry(&self, group: &Group, now: Duration) -> bool {
        group.failure().is_some()
            && self.latest() == Some(group.target)
            && self.permitted().is_some_and(|it| it != group.target)
            && self.retry_deadline().is_some_and(|at| at <= now)
            && self.is_newest(self.template)
            && !self.has_working_peer(group)
    }

    fn must_end_retry(&self, now: Duration) -> bool {
        let is_overdue = self.retry_deadline().is_some_and(|at| at <= now);
        matches!(self.progress(), Some(Progress::Failed(..)))
            || (is_overdue && self.since.ready.is_none())
            || self
                .group()
                .is_none_or(|group| self.has_working_peer(group))
    }

    /// Returns the group, unless the state is missing, forbidden or damaged.
    fn usable_group(&self) -> Option<&Group> {
        match self.client.watch() {
            Watch::Broken(_) => None,
            _ => self.group(),
        }
    }
}
