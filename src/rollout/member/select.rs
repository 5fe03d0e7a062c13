//! Selects the revision that the service must use, and decides whether a failure counts.

use std::time::Duration;

use super::{Attempt, CANARY_DELAY, ContainerHistory, Member, OwnCopy, Reason};
use crate::client::Watch;
use crate::{
    Cause, ConfigMapSnapshot, Event, Group, Health, Permission, Progress, Slot, SnapshotId, Stage,
};

/// The maximum number of characters in the reason for a failure.
/// Every write sends the state to every member.
/// At the limit, the rest appears only in the log of the Pod that failed.
const MAX_REASON_CHARS: usize = 400;

impl Member {
    /// Updates the permission. Returns an event if the member loads the stored copy.
    pub(super) fn select(&mut self, now: Duration) -> Option<Event> {
        if self.attempt.is_none()
            && let Some(running) = self.local.running.clone()
        {
            self.begin(running, Reason::Start, now);
        }
        self.track_own_copy();
        self.track_failure(now);
        let (config_maps, reason) = self.next_selection(now)?;
        let is_withdrawal = reason == Reason::Edit && self.must_withdraw();
        if is_withdrawal {
            self.needs_restart = self.permitted();
        }
        if self.attempt.as_ref().map(|it| it.reason) == Some(Reason::Retry) {
            self.retries = self.retries.saturating_add(1);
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
        let is_untried = self.latest() == Some(revision)
            && !self.is_own_copy(revision)
            && !self
                .group()
                .is_some_and(|group| group.has_accepted(revision));
        // A program that has never worked may not handle signals yet, and a restart costs nothing.
        let is_stuck = self.local.health != Health::Healthy
            && self.attempt.as_ref().is_some_and(|it| !it.has_worked);
        let needs_start = is_untried || self.undoes_start(revision);
        let permission = Permission {
            attempt: self.permission().map_or(1, |it| it.attempt + 1),
            needs_proof: is_stuck || (needs_start && self.desired_replicas() > 1),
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
            has_worked: false,
        });
        // The slot's time limits begin again.
        self.since.slot = self.since.slot.map(|_| (now, was_down));
    }

    /// Returns whether a restart must take back an edit with which the program may have started. A signal would not
    /// undo the settings that the program reads only at startup, but it is better than waiting for unavailable members.
    fn undoes_start(&self, revision: SnapshotId) -> bool {
        let (Some(attempt), Some(group)) = (&self.attempt, self.group()) else {
            return false;
        };
        let has_started = attempt.permission.needs_proof || attempt.reason == Reason::Start;
        let was_stable = self.is_own_copy(attempt.revision())
            && self.own_copy.as_ref().is_some_and(|own| own.is_stable);
        let is_return = revision == group.stable || self.is_own_copy(revision);
        has_started && !was_stable && is_return && self.can_spare(group)
    }

    /// Returns the permitted revision, unless it was refused and the program still has the previous revision.
    fn loaded(&self) -> Option<&ConfigMapSnapshot> {
        let attempt = self.attempt.as_ref()?;
        match (self.progress(), &attempt.previous) {
            (Some(Progress::Failed(Cause::Rejected | Cause::Reload, _)), Some(previous)) => {
                Some(previous)
            }
            _ => Some(&attempt.permission.config_maps),
        }
    }

    fn track_own_copy(&mut self) {
        let permitted = self.permission().map(|it| &it.config_maps);
        let stable = self.group().map(|group| group.stable);
        let (config_maps, is_stable) = match permitted {
            Some(permitted) if Some(permitted.revision()) == stable => {
                (Some(permitted), self.history > ContainerHistory::New)
            }
            _ if self.own_copy.is_some() => return,
            _ if self.local.cached.is_some() => (self.local.cached.as_ref(), false),
            _ if self.history > ContainerHistory::New => (self.loaded(), false),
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
        if let (Some(revision), Some(reason)) = (self.permitted(), self.failure(now))
            && self.usable_group().is_none_or(|it| it.can_fail(revision))
        {
            self.failed = Some((revision, reason.chars().take(MAX_REASON_CHARS).collect()));
        }
    }

    /// Returns the reason if the permitted revision has failed on this member.
    fn failure(&self, now: Duration) -> Option<&str> {
        let (attempt, group) = (self.attempt.as_ref()?, self.group());
        let Progress::Failed(cause, reason) = self.progress()? else {
            return None;
        };
        let revision = attempt.revision();
        if self.is_own_copy(revision) || group.is_some_and(|it| it.stage == Stage::Promoted) {
            return None;
        }
        if attempt.is_witness() {
            let is_ignored = *cause == Cause::Health && self.roster.has_restart();
            return (!is_ignored).then_some(reason);
        }
        // This program did not work before either, or the edit may belong to another Pod template.
        let group = group.filter(|group| group.can_fail(revision))?;
        if self.is_workload_updating() {
            return None;
        }
        let timeout = self.config.settings.timeout;
        let counts = match attempt.reason {
            Reason::Edit if *cause == Cause::Rejected => true,
            Reason::Edit => self.is_untested(group) && attempt.since.saturating_add(timeout) <= now,
            Reason::Start => self.replaces_canary(group, now),
            Reason::Retry | Reason::Return => false,
        };
        counts.then_some(reason)
    }

    /// Returns whether no other member that worked before is testing the target.
    fn is_untested(&self, group: &Group) -> bool {
        group.stage == Stage::Canary
            && (self.is_canary(group) || group.canary.is_none_or(|it| it.was_down))
    }

    /// Returns whether a failure of this container counts against the target, because no working canary has begun.
    pub(super) fn replaces_canary(&self, group: &Group, now: Duration) -> bool {
        let since = self.attempt.as_ref().map(|attempt| attempt.since);
        self.has_started_with_edit(group)
            && self.is_untested(group)
            && since.is_some_and(|since| since + CANARY_DELAY <= now)
            && !self.is_workload_updating()
            && self.has_working_peer(group)
    }

    /// Returns whether this container started with a target that no member has proven.
    fn has_started_with_edit(&self, group: &Group) -> bool {
        group.stage == Stage::Canary
            && self.attempt.as_ref().is_some_and(|attempt| {
                attempt.reason == Reason::Start && group.can_fail(attempt.revision())
            })
    }

    /// Returns whether this container started with an edit that it or a canary is about to judge.
    pub fn awaits_verdict(&self) -> bool {
        self.usable_group().is_some_and(|group| {
            // A program can exit before the workload has been read.
            let has_judge = self.owner.is_none()
                || (!self.is_workload_updating() && self.has_working_peer(group));
            has_judge && self.has_started_with_edit(group)
        })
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
            return Some((self.start_revision()?, Reason::Start));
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
        if is_new {
            return Some((self.start_revision()?, Reason::Start));
        }
        let goal = self.goal()?;
        let is_permitted = match group {
            Some(group) if group.stage == Stage::Promoted && group.target == goal.revision() => {
                true
            }
            _ if self.has_slot_for(goal.revision()) => true,
            // The edit may be the fix, and the state cannot grant a slot.
            _ => self.local.health == Health::Failing && !self.can_claim(),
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
            && !attempt.has_worked
            && self.local.wants_restart
            && !self.may_restart()
            && self
                .slot()
                .is_some_and(|row| row.revision == attempt.revision())
            && !self.can_spare(group)
    }

    /// Returns the revision for a container that has not been healthy yet.
    fn start_revision(&self) -> Option<&ConfigMapSnapshot> {
        let can_wait = self.awaits_stored_copy()
            && self.client.error().is_none()
            && *self.client.watch() == Watch::Live;
        match self.goal() {
            None if !can_wait => self.local.latest.as_ref(),
            goal => goal,
        }
    }

    /// Returns the revision that this member should have: the latest revision, unless it has failed.
    pub(super) fn goal(&self) -> Option<&ConfigMapSnapshot> {
        match self.latest().or(self.permitted()) {
            Some(revision) if self.has_failed(revision) => self.fallback(revision),
            _ => self.local.latest.as_ref(),
        }
    }

    fn has_failed(&self, revision: SnapshotId) -> bool {
        let group = self.group();
        group.is_some_and(|group| group.target == revision && group.failure().is_some())
            || self.failed.as_ref().is_some_and(|it| it.0 == revision)
    }

    /// Returns the revision that replaces a failed revision.
    fn fallback(&self, failed: SnapshotId) -> Option<&ConfigMapSnapshot> {
        match &self.own_copy {
            Some(own) if own.is_stable || own.config_maps.revision() != failed => {
                Some(&own.config_maps)
            }
            _ => self.client.stored()?.as_ref().ok(),
        }
    }

    /// Returns whether this member needs the stored copy of the stable revision, and has not read it yet.
    pub(super) fn awaits_stored_copy(&self) -> bool {
        self.group().is_some_and(|group| {
            group.snapshot_size.is_some()
                && self.client.stored().is_none()
                && self.has_failed(group.target)
                && self.fallback(group.target).is_none()
        })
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
