//! Decides when a member may load a change to its Secrets or its watched files.
//!
//! Such a change is never rolled back, and the members cannot compare its content. They only count the Pods that work
//! before and after it.

use std::time::Duration;

use super::{ContainerHistory, Member, RELEASE_DELAY};
use crate::{Group, MemberHealth, Outcome, Row, SecretProgress, Stage, Update};

impl Member {
    /// Returns whether the change in [`SecretProgress::Waiting`] may be loaded.
    pub fn admits_secrets(&self) -> bool {
        if self.local.secrets != SecretProgress::Waiting {
            return false;
        }
        let has_slot = self.slot().is_some()
            && self
                .group()
                .is_some_and(|group| group.secret_floor.is_some() && self.allows_secrets(group));
        has_slot || !self.secrets_need_slot()
    }

    fn secrets_need_slot(&self) -> bool {
        // A member that is down for a restart or an edit works again afterward.
        let is_changing = self.since.slot.is_some() || self.local.wants_restart;
        let is_exempt = self.history == ContainerHistory::New
            || self.local.health == MemberHealth::Failing
            || (self.is_down() && !is_changing)
            || self.is_overdue
            || self.group().is_some_and(|it| it.stage == Stage::Promoted);
        !is_exempt
    }

    /// Returns whether the workload's controller is about to replace this Pod.
    pub(super) fn is_being_replaced(&self) -> bool {
        self.workload_update() == Some(Update::Progressing) && !self.is_newest(self.template)
    }

    /// Returns whether fewer Pods work than before a member loaded a Secret.
    pub(super) fn is_stopped(&self, group: &Group) -> bool {
        group.is_below_floor(self.roster.peers(), self.desired_replicas())
    }

    fn allows_secrets(&self, group: &Group) -> bool {
        !self.is_stopped(group) && !self.is_being_replaced()
    }

    /// Returns whether a change waits only for a slot.
    pub(super) fn awaits_secret_slot(&self, group: &Group) -> bool {
        self.local.secrets == SecretProgress::Waiting
            && self.secrets_need_slot()
            && self.allows_secrets(group)
    }

    /// Returns whether this member may claim a slot for its Secrets.
    pub(super) fn may_claim_for_secrets(&self, group: &Group, now: Duration) -> bool {
        // The Pod template that belongs to the change may not have arrived yet.
        let is_due = self
            .since
            .secrets
            .is_some_and(|at| at + RELEASE_DELAY <= now);
        is_due && self.awaits_secret_slot(group) && self.has_room(group)
    }

    /// Returns whether the program worked until it loaded a Secret. `old` is this member's row in the state.
    pub(super) fn is_broken_by_secret(&self, group: &Group, old: Option<Row>) -> bool {
        let breaks_now = self.worked_before_slot()
            && self.local.secrets == SecretProgress::Loading
            && self.local.health == MemberHealth::Failing;
        let was_broken = old.is_some_and(|row| row.outcome == Outcome::Broken);
        group.secret_floor.is_some()
            && (breaks_now || (was_broken && self.local.health != MemberHealth::Healthy))
    }

    /// Records how many Pods work when this member begins to load a Secret, and removes that number after a recovery.
    pub(super) fn update_floor(&self, group: &mut Group) {
        let own = group.rows.get(&self.config.id);
        if own.is_some_and(|row| row.slot.is_some()) && self.awaits_secret_slot(group) {
            group.secret_floor = group
                .secret_floor
                .max(Some(group.working(self.roster.peers())));
        } else if !self.is_stopped(group) && group.rows.values().all(|row| row.slot.is_none()) {
            group.secret_floor = None;
        }
    }
}
