//! Collects the [`Observation`] with which a member of a small group advances it.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Member, MemberState};
use crate::advance::{LastWindow, MemberWait, Observation, Success, Witness};
use crate::{ConfigMapRevisionId, Group, PodId, StableTemplate};

impl Member {
    /// Returns the member's observation. `group` can already have the changes of the next write.
    pub(super) fn observe(&self, group: &Group, now: Duration) -> Observation<'_> {
        let latest = self.latest();
        Observation {
            now,
            pods: &self.roster,
            witnesses: Vec::from_iter(self.witness()),
            lacks_reports: false,
            has_other_writers: group.rows.len() > 1,
            workload: self.workload(),
            is_updating: self.is_workload_updating(),
            has_starting_pods: self.ready_since().is_none()
                || self.roster.available() < self.desired_replicas(),
            latest,
            fresh_latest: latest.filter(|it| self.client.fresh_revision() == Some(*it)),
            due_edit: if self.edit_due_at() <= now {
                latest
            } else {
                None
            },
            passed_trial: self.passed_trial(now),
            may_be_fixed: self.may_be_fixed(group),
            window: self.config.settings.stability_window,
            reconnected_at: self.reconnection.ends_at(),
            member_wait: MemberWait::EachMember,
            timeout: self.config.settings.timeout,
            with_turn: self.members_with_turn(group),
        }
    }

    /// Returns the members that could take a slot for the target now. The room of this member applies to each of them.
    fn members_with_turn(&self, group: &Group) -> BTreeSet<PodId> {
        let needs_no_restart = self.local.started_with != self.attempted()
            && matches!(&self.state, MemberState::Trying { previous: Some(it), .. } if it.id() == group.stable);
        let has_room = group.rows.values().all(|row| row.slot.is_none())
            && (needs_no_restart || self.room(group).has_spare_member);
        if !has_room || self.is_down() || self.is_oversized() || self.is_below_floor(group) {
            return BTreeSet::new();
        }
        group.rows.keys().copied().collect()
    }

    fn witness(&self) -> Option<Witness> {
        let revision = self.ready_since().and(self.attempted())?;
        let id = match (self.workload_update(), self.template) {
            (Some(_), Some(template)) => Some(template),
            _ => self.workload().map(|it| it.template),
        };
        let template = self.config.template_hash.zip(id);
        Some(Witness {
            revision,
            load: self.local.load,
            template: template.map(|(hash, id)| StableTemplate { hash, id }),
            fails_check: self.local.fails_check,
            is_first_revision: !self.has_restarted && self.is_first_attempt(),
        })
    }

    /// Returns the attempted revision if it has passed a stability window on this member.
    fn passed_trial(&self, now: Duration) -> Option<ConfigMapRevisionId> {
        if self.has_passed_window(now) {
            self.attempted()
        } else {
            None
        }
    }

    /// Returns how the member has received the target, if the target works on it. Returns `None` for a member that has
    /// passed the trial, which the stage then records instead.
    pub(super) fn success(&self, group: &Group, now: Duration) -> Option<Success> {
        let attempt = self.state.attempt()?;
        if attempt.revision() != group.target || self.ready_since().is_none() {
            return None;
        }
        if self.state.is_retrying() && group.failure().is_some() {
            Some(Success::Retry)
        } else if self.has_passed_window(now) && !self.is_workload_updating() {
            None
        } else if attempt.prior_health.is_down() {
            Some(Success::Repair)
        } else {
            Some(Success::Edit)
        }
    }

    /// Follows the last window of a small group. That of a large group belongs to the planner.
    pub(super) fn track_last_window(&mut self, now: Duration) {
        let mut last_window = LastWindow::default();
        if let (Some(group), false) = (self.group(), self.is_large()) {
            last_window = self.last_window;
            last_window.track(group, &self.observe(group, now));
        }
        self.last_window = last_window;
    }

    pub(super) fn last_window_ends_at(&self) -> Option<Duration> {
        let window = self.config.settings.stability_window;
        self.last_window
            .ends_at(window, self.reconnection.ends_at())
    }
}
