//! Follows the trial of a large group's target.

use super::Situation;
use crate::large::census::{Census, Entry, Presence};
use crate::{Canary, ConfigMapRevisionId, Group};

/// The number of silent members that keep an edit from becoming proven. A single member may have lost its node.
const MAX_SILENT: usize = 2;

/// The progress of the trial: the canary, and then a tenth of the Pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trial {
    /// The number of members that have passed a stability window.
    pub verified: usize,
    /// The number of members that have received the target in place, and have not passed.
    pub unverified: usize,
    /// Whether one of those has been silent for so long that it would have passed by now.
    has_silent_member: bool,
    /// A tenth of the available Pods.
    size: usize,
}

impl Trial {
    pub fn new(target: ConfigMapRevisionId, census: &Census) -> Trial {
        let is_unverified = |it: &Entry| it.tests_target(target) && !it.is_verified(target);
        let is_silent = |entry: &Entry| {
            let window = entry
                .report
                .as_ref()
                .map(|it| it.row.settings.stability_window);
            window.is_some_and(|window| entry.age >= window.saturating_mul(2))
        };
        Trial {
            verified: census.count(|it| it.is_verified(target)),
            unverified: census.count(is_unverified),
            has_silent_member: census.any(|it| is_unverified(it) && is_silent(it)),
            size: census.count(Entry::is_available).div_ceil(10),
        }
    }

    /// Returns how many more members must receive the target.
    ///
    /// The first few Pods that leave are not replaced. Otherwise, some Pod would always be in its first window.
    pub fn shortfall(&self) -> usize {
        let tested = self.verified + self.unverified;
        if tested >= self.quorum() {
            return 0;
        }
        self.size - tested
    }

    fn quorum(&self) -> usize {
        self.size - self.size / 10
    }

    /// Returns whether so many members are silent that the target may have disconnected them.
    pub fn is_doubtful(&self) -> bool {
        self.unverified >= MAX_SILENT
    }

    pub fn has_passed(&self) -> bool {
        // A member that is still in its window is not the one silent member that the trial tolerates.
        let passed = self.verified + usize::from(self.has_silent_member);
        self.verified > 0 && passed >= self.quorum() && !self.is_doubtful()
    }
}

/// Keeps the record of the canary true.
pub fn follow_canary(group: &mut Group, situation: &Situation<'_>) {
    let census = situation.census;
    let canary = group.canary.and_then(|it| census.get(it.pod));
    let mut members = canary.into_iter().chain(census.entries());
    if group.is_in_trial()
        && let Some(verified) = members.find(|it| it.is_verified(group.target))
    {
        // While there is a working canary, new Pods start with the stable revision.
        group.canary = Some(Canary {
            pod: verified.id,
            was_down: false,
        });
        return;
    }
    // A member that has been chosen has no edit until it takes its slot.
    let is_chosen =
        canary.is_some_and(|it| situation.wave.is_some_and(|wave| wave.contains(it.id)));
    let has_edit = |canary: &Entry| {
        let row = group.rows.get(&canary.id);
        canary.presence != Presence::Terminating
            && !canary.is_overdue()
            && row.is_none_or(|row| {
                row.revision == group.target || (!row.is_fallback && canary.may_get_wave())
            })
    };
    if !is_chosen && !canary.is_some_and(has_edit) {
        group.remove_canary();
    }
}
