//! Defines the values that the rules of the slot depend on, and collects them from a member.

use std::time::Duration;

use crate::client::Watch;
use crate::large::Access;
use crate::member::Member;
use crate::member::state::{ContainerHistory, ReturnRestart};
use crate::{
    Cause, ConfigMapRevisionId, Group, MemberHealth, Outcome, RolloutSettings, SecretProgress,
    Slot, Stage,
};

/// The situation of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct Facts {
    pub settings: RolloutSettings,
    /// The workload's `minReadySeconds`.
    pub min_ready: Duration,

    // The program and its Pod.
    pub history: ContainerHistory,
    pub health: MemberHealth,
    /// Whether the Pod has an endpoint.
    pub is_listed: bool,
    /// Whether that endpoint is serving and not terminating.
    pub is_available: bool,
    /// Whether the program has failed to start with some revision.
    pub has_failed_start: bool,
    /// Whether a rolling update is about to replace the Pod, which must not load the Secrets of that release.
    pub update_holds_secrets: bool,

    // The needs.
    /// Whether a planned restart is waiting or draining.
    pub wants_restart: bool,
    pub secrets: SecretProgress,
    /// A revision that the member has withdrawn, because the group could not afford its restart.
    pub needs_restart: Option<ConfigMapRevisionId>,
    /// Whether the group elects a leader, and this member is not the leader and has a failed edit on disk.
    pub could_lead_with_failed_edit: bool,

    // The attempted revision.
    /// When the attempt began.
    pub attempt_since: Option<Duration>,
    /// Whether the revision is on disk.
    pub is_written: bool,
    /// Since when the program has been healthy with the revision, and the Pod has been available.
    pub ready_since: Option<Duration>,
    /// The program's current error with the revision.
    pub error: Option<Cause>,
    /// `Some` if the revision replaces one that has failed on this member, and the program has not recovered yet.
    pub returning: Option<ReturnRestart>,
    /// Whether an error of the program would fail the group's target.
    pub can_fail_target: bool,
    /// Whether the program shows a sign of such an error, which is not conclusive yet.
    pub is_suspect: bool,

    // The member's row, as it last observed it.
    pub slot: Option<Slot>,
    /// Whether the member has sent a write that frees that slot. The write can take effect at any time.
    pub has_released: bool,
    pub row_revision: Option<ConfigMapRevisionId>,
    /// Whether the row has [`Outcome::Broken`].
    pub is_row_broken: bool,

    // The group.
    pub access: StateAccess,
    /// Whether the watch works, and shows no group for this member's ConfigMaps.
    pub is_group_missing: bool,
    /// The target, if the user has promoted it.
    pub promoted: Option<ConfigMapRevisionId>,
    pub floor: SecretFloor,
    /// The revision to which the member returns now, because no planner can open a wave for that.
    pub unplanned_return: Option<ConfigMapRevisionId>,
}

/// Whether the rollout state can provide a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateAccess {
    Usable,
    /// The state cannot be read or written, describes other ConfigMaps, or the group is too large or can have no
    /// planner.
    Unusable {
        /// The number of members that go before this member.
        rank: u32,
    },
}

/// How the number of working Pods compares with [`Group::secret_floor`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecretFloor {
    /// No member is loading a Secret, and none has been broken by one.
    None,
    Met,
    /// Fewer Pods work than before a member loaded a Secret.
    Missed,
}

impl Facts {
    pub fn is_down(&self) -> bool {
        self.health != MemberHealth::Healthy || !self.is_available
    }

    /// Returns whether the Pod has an endpoint, which has not been available with this container.
    pub fn has_never_been_available(&self) -> bool {
        self.is_listed && self.history < ContainerHistory::Available
    }

    /// Returns whether the member must get a restart slot before it tries the revision again.
    pub fn needs_restart_slot(&self, revision: ConfigMapRevisionId) -> bool {
        self.needs_restart == Some(revision) && !self.could_lead_with_failed_edit
    }

    /// Returns the slot, unless the member has begun to free it.
    pub fn usable_slot(&self) -> Option<Slot> {
        if self.has_released { None } else { self.slot }
    }
}

/// The slots that the other members leave. In a large group, a wave grants them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct Room {
    /// Whether the budget allows another slot.
    pub has_slot: bool,
    /// Whether the budget allows another restart. The reload slot of a returning member can exceed the budget.
    pub has_restart_slot: bool,
    /// Whether no other member holds a slot.
    pub is_empty: bool,
    /// Whether enough other members are available for one more to restart.
    pub has_spare_member: bool,
    /// Whether the workload is replacing its Pods.
    pub is_updating: bool,
}

impl Room {
    /// Returns whether enough members stay available if this member restarts.
    pub fn can_spare(self, facts: &Facts) -> bool {
        facts.is_down() || self.has_spare_member
    }

    /// Returns the room that a wave with this access reserves for each of its members.
    pub fn of_wave(access: Option<Access>, facts: &Facts, is_updating: bool) -> Room {
        let has_slot = match access {
            None => false,
            Some(Access::Repair) => facts.is_down(),
            Some(Access::Reload | Access::Alone | Access::Restart) => true,
        };
        Room {
            has_slot,
            has_restart_slot: has_slot,
            is_empty: access == Some(Access::Alone),
            has_spare_member: access == Some(Access::Restart),
            is_updating,
        }
    }
}

/// The numbers from which a member of a small group computes its [`Room`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capacity {
    /// The number of Pods that the workload wants.
    pub replicas: usize,
    /// The number of members that may hold a slot: `rollout-max-unavailable`.
    pub budget: usize,
    /// The number of other members with a slot.
    pub other_slots: usize,
    /// The number of other members with a restart slot.
    pub other_restarts: usize,
    /// The number of other members that are available and have no restart slot.
    pub other_serving: usize,
}

impl Capacity {
    pub fn room(&self, is_updating: bool) -> Room {
        Room {
            has_slot: self.other_slots < self.budget,
            has_restart_slot: self.other_restarts < self.budget,
            is_empty: self.other_slots == 0,
            has_spare_member: self.other_serving + self.budget >= self.replicas,
            is_updating,
        }
    }
}

impl Member {
    /// Returns the facts for the state that the member last observed.
    pub(in crate::member) fn facts(&self) -> Facts {
        let row = self.row();
        let promoted = self.group().filter(|it| it.stage == Stage::Promoted);
        Facts {
            settings: self.config.settings,
            min_ready: self.workload().map_or(Duration::ZERO, |it| it.min_ready),
            history: self.history,
            health: self.local.health,
            is_listed: self.roster.get(self.config.id).is_some(),
            is_available: self.is_available(),
            has_failed_start: self.failed_start.is_some(),
            update_holds_secrets: self.update_holds_secrets(),
            wants_restart: self.local.wants_restart,
            secrets: self.local.secrets,
            needs_restart: self.needs_restart,
            could_lead_with_failed_edit: self.could_lead_with_failed_edit(),
            attempt_since: self.state.attempt().map(|attempt| attempt.since),
            is_written: self.written() == self.attempted(),
            ready_since: self.ready_since(),
            error: self.cause(),
            returning: self.state.returning(),
            can_fail_target: self.can_fail_target(),
            is_suspect: self.is_suspect(),
            slot: row.and_then(|row| row.slot),
            has_released: self.has_released(),
            row_revision: row.map(|row| row.revision),
            is_row_broken: row.is_some_and(|row| row.outcome == Outcome::Broken),
            access: self.access(),
            is_group_missing: self.group().is_none() && *self.client.watch() == Watch::Live,
            promoted: promoted.map(|group| group.target),
            floor: self.group().map_or(SecretFloor::None, |it| self.floor(it)),
            unplanned_return: self.large.unplanned_return(),
        }
    }

    /// Returns the facts for a write that has already made changes to the group.
    pub(in crate::member) fn facts_for_write(&self, group: &Group) -> Facts {
        Facts {
            floor: self.floor(group),
            ..self.facts()
        }
    }

    pub(in crate::member) fn room(&self, group: &Group) -> Room {
        let is_updating = self.is_workload_updating();
        match self.peer_view_in(group).capacity(self.desired_replicas()) {
            Some(capacity) => capacity.room(is_updating),
            None => Room::of_wave(self.large.access(), &self.facts(), is_updating),
        }
    }

    fn access(&self) -> StateAccess {
        let is_foreign = self.client.state().group.is_some() && self.group().is_none();
        let works = *self.client.watch() == Watch::Live && self.request_error().is_none();
        if works && !is_foreign && !self.is_oversized() && !self.lacks_planner() {
            return StateAccess::Usable;
        }
        let rank = if self.has_peers || self.is_alone() {
            self.rank(|_| true)
        } else {
            self.rank_without_peers()
        };
        StateAccess::Unusable { rank }
    }

    pub(in crate::member) fn floor(&self, group: &Group) -> SecretFloor {
        self.peer_view_in(group).floor(self.desired_replicas())
    }
}
