//! Schedules the return from a failed or reverted edit in a large group that can have no planner.
//!
//! Without the permission for a survey or for the reports, no member can get a slot. Each member then returns at a time
//! that depends on its ID, so that on average as many return in each stability window as the budget allows.

use std::time::Duration;

use super::Large;
use crate::member::Member;
use crate::{ConfigMapRevision, ConfigMapRevisionId};

/// How long the members wait for a planner before the first of them returns.
/// A Role that is only being replaced is back by then, and a planner has usually noticed that.
const GRACE: Duration = Duration::from_secs(30);

/// A return that needs no slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnplannedReturn {
    /// The member waits until this time.
    Waiting(Duration),
    /// The member may change to this revision, and restart its program until that works.
    Due(ConfigMapRevisionId),
}

impl Large {
    pub fn unplanned_return(&self) -> Option<ConfigMapRevisionId> {
        match self.unplanned? {
            UnplannedReturn::Waiting(_) => None,
            UnplannedReturn::Due(revision) => Some(revision),
        }
    }

    pub(super) fn unplanned_return_at(&self) -> Option<Duration> {
        match self.unplanned? {
            UnplannedReturn::Waiting(at) => Some(at),
            UnplannedReturn::Due(_) => None,
        }
    }
}

impl Member {
    /// Returns whether the last planner has lacked a permission. The next planner that has it clears that record.
    pub(in crate::member) fn lacks_planner(&self) -> bool {
        self.waves().is_some_and(|it| it.overview.is_forbidden)
    }

    pub(in crate::member) fn track_unplanned_return(&mut self, now: Duration) {
        self.large.unplanned = self.next_unplanned_return(now);
    }

    fn next_unplanned_return(&self, now: Duration) -> Option<UnplannedReturn> {
        if !self.lacks_planner() {
            return None;
        }
        let (group, attempt) = (self.group()?, self.state.attempt()?);
        let next = self.latest_or_fallback().map(ConfigMapRevision::id)?;
        let due = UnplannedReturn::Due(next);
        if !self.needs_rollback(group) {
            let is_under_way = attempt.revision() == next && !attempt.has_worked();
            return (is_under_way && self.large.unplanned == Some(due)).then_some(due);
        }
        Some(match self.large.unplanned {
            None => UnplannedReturn::Waiting(now.saturating_add(self.unplanned_delay())),
            Some(UnplannedReturn::Waiting(at)) if now < at => UnplannedReturn::Waiting(at),
            Some(_) => due,
        })
    }

    fn unplanned_delay(&self) -> Duration {
        let (settings, replicas) = (self.config.settings, self.group_size());
        let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let interval =
            settings.stability_window / number(settings.max_unavailable.of(replicas).max(1));
        let position = number(self.config.long_id.lot(0, replicas));
        GRACE.saturating_add(interval.saturating_mul(position))
    }
}
