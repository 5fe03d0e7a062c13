//! Decides whether the group's stage lets a member change to another revision. The change then also needs a slot.

use std::time::Duration;

use super::Member;
use super::state::ContainerHistory;
use crate::{Cause, ConfigMapRevision, ConfigMapRevisionId, Group, MemberHealth, Stage};

/// The delay between an edit and its first slot.
/// Helm and kubectl apply the ConfigMaps of a release before its workload.
pub const RELEASE_DELAY: Duration = Duration::from_secs(5);

/// A revision to which a member may change. With `is_canary`, the member becomes the canary when it takes its slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// The target, or a revision that undoes a failed or reverted edit.
    Change {
        revision: ConfigMapRevisionId,
        is_canary: bool,
    },
    /// The failed target, because nothing else works.
    Retry {
        revision: ConfigMapRevisionId,
        is_canary: bool,
    },
}

impl Turn {
    pub fn revision(self) -> ConfigMapRevisionId {
        match self {
            Turn::Change { revision, .. } | Turn::Retry { revision, .. } => revision,
        }
    }

    pub fn is_canary(self) -> bool {
        match self {
            Turn::Change { is_canary, .. } | Turn::Retry { is_canary, .. } => is_canary,
        }
    }
}

impl Member {
    /// Returns another revision to which this member may change now. The numbers refer to the [rules](crate#rules).
    pub(super) fn turn(&self, group: &Group, now: Duration) -> Option<Turn> {
        if group.failure().is_some() && self.wants_retry(now) {
            return self.retry_turn(group, now);
        }
        let revision = self.latest_or_fallback()?.id();
        let is_retrying = self.state.is_retrying() && group.failure().is_some();
        if self.history == ContainerHistory::New
            || self.attempted() == Some(revision)
            || is_retrying
            || self.is_set_aside(revision, now)
        {
            return None;
        }
        // 3 and 6: a return waits for nothing.
        if self.is_return(revision) {
            return Some(Turn::Change {
                revision,
                is_canary: false,
            });
        }
        // 3 and 9: an edit waits for the workload, and for the recovery from a harmful Secret.
        if revision != group.target
            || !self.is_edit_due(now)
            || (self.is_oversized() && !self.needs_rollback(group))
            || (self.is_below_floor(group) && !self.is_down())
        {
            return None;
        }
        // The exit of a container that keeps exiting would fail nothing, so another member would try the edit next.
        let can_judge = self.is_down() || !self.may_be_crash_looping();
        // 4 and 5: the canary goes first.
        let may_attempt = match (&group.stage, group.canary) {
            (Stage::Canary, None) => can_judge,
            (Stage::Canary, Some(_)) if self.is_canary(group) => true,
            (Stage::Canary, Some(other)) => other.was_down && !self.is_down() && can_judge,
            (Stage::Repairing, _) => self.is_down(),
            (Stage::Proven, _) => true,
            (Stage::Promoted | Stage::Failed(_), _) => false,
        };
        may_attempt.then_some(Turn::Change {
            revision,
            is_canary: group.stage == Stage::Canary,
        })
    }

    /// The part of [`Member::turn`] for rule 7: one member retries a failed edit, and others join it later.
    fn retry_turn(&self, group: &Group, now: Duration) -> Option<Turn> {
        let canary = self.peer_view_in(group).unavailable_canary();
        let has_other_canary = canary.is_some_and(|row| self.is_newest(row.template));
        if has_other_canary && !self.may_join_retry(group, now) {
            return None;
        }
        Some(Turn::Retry {
            revision: group.target,
            is_canary: !has_other_canary,
        })
    }

    /// Returns whether the latest revision belongs to this Pod's template.
    pub(super) fn is_edit_due(&self, now: Duration) -> bool {
        // The update replaces the old Pods. A new Pod that fails would stall the update without the fix.
        let is_failing =
            self.local.health == MemberHealth::Failing || self.facts().has_never_been_available();
        let needs_fix = is_failing && self.is_newest(self.template);
        let is_blocked = (self.is_workload_updating() && !needs_fix) || self.is_undone();
        !is_blocked && self.edit_due_at() <= now
    }

    /// Returns when a Pod template that belongs to the latest revision must have arrived.
    pub(super) fn edit_due_at(&self) -> Duration {
        self.since.latest + RELEASE_DELAY
    }

    /// Returns whether the latest revision arrived with a Pod template that the workload no longer has.
    pub(super) fn is_undone(&self) -> bool {
        let (Some(group), Some(workload)) = (self.group(), self.workload()) else {
            return false;
        };
        self.latest() == Some(group.target) && group.is_undone(workload)
    }

    /// Returns whether the program refuses to reload the stable revision, although other programs have started with it
    /// and work with the same Secrets. A stable revision cannot fail, so only a restart brings this member up to date.
    /// A rollback does not count: it restarts only an unhealthy program.
    pub(super) fn refuses_started_revision(&self) -> bool {
        let (Some(group), Some(attempt)) = (self.group(), self.state.attempt()) else {
            return false;
        };
        self.cause() == Some(Cause::Reload)
            && !attempt.has_worked()
            && attempt.revision() == group.stable
            && self.state.returning().is_none()
            && group.starts.last == Some(group.stable)
            && (group.stable_context).is_some_and(|it| Some(it) == group.context())
    }

    /// Returns whether this member has an edit that has failed or was reverted.
    pub(super) fn needs_rollback(&self, group: &Group) -> bool {
        let Some(next) = self.latest_or_fallback().map(ConfigMapRevision::id) else {
            return false;
        };
        let is_revert =
            next == group.stable || (next == group.target && self.peer_view_in(group).is_revert());
        self.attempted() != Some(next) && (self.is_return(next) || is_revert)
    }
}
