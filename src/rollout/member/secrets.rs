//! Protects the group from a change to the Secrets or the watched files.
//!
//! Such a change is never rolled back, and the members cannot compare its content. They only count the Pods that work
//! before and after it. The first number is the group's *floor*.

use super::Member;
use crate::{Group, Update};

impl Member {
    /// Returns whether the workload's controller is about to replace this Pod.
    pub(super) fn is_being_replaced(&self) -> bool {
        self.workload_update() == Some(Update::Progressing) && !self.is_newest(self.template)
    }

    /// Returns whether fewer Pods work than before a member loaded a Secret.
    pub(super) fn is_below_floor(&self, group: &Group) -> bool {
        group.is_below_floor(self.roster.peers(), self.desired_replicas())
    }

    /// Records how many Pods work when this member begins to load a Secret, and removes that number after a recovery.
    pub(super) fn update_floor(&self, group: &mut Group) {
        let own = group.rows.get(&self.config.id);
        let begins_to_load = own.is_some_and(|row| row.slot.is_some())
            && self
                .disruption
                .awaits_secret_slot(&self.facts_for_write(group));
        if begins_to_load {
            let working = group.working(self.roster.peers());
            group.secret_floor = group.secret_floor.max(Some(working));
        } else if !self.is_below_floor(group) && group.rows.values().all(|row| row.slot.is_none()) {
            group.secret_floor = None;
        }
    }
}
