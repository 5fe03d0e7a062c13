//! Provides the facts about the other members that a member's rules need.
//!
//! A member of a small group watches every peer. A member of a large group knows only which *kinds* of members are
//! available, so it can neither name nor count them. A method that needs a count then returns `None`.
//!
//! A member of a large group therefore never joins another member's retry, or blames bad health on another member's
//! restart.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use super::Member;
use super::slot::facts::{Capacity, SecretFloor};
use crate::advance::Pods;
use crate::large::{Example, Overview};
use crate::roster::Roster;
use crate::{
    Context, Failure, Group, MemberConfig, Outcome, PodId, Role, RolloutPhase, Row, Slot, Stage,
};

/// One member's knowledge of the other members.
#[derive(Debug, Clone, Copy)]
pub struct PeerView<'a> {
    me: &'a MemberConfig,
    /// In a large group, this has only the member's own row.
    group: &'a Group,
    source: Source<'a>,
}

#[derive(Debug, Clone, Copy)]
enum Source<'a> {
    Watch(&'a Roster),
    Planner {
        overview: &'a Overview,
        /// The rows that the small group has left, until their members have written a report. Those members count
        /// as available, because the planner has not published any examples yet.
        leftovers: &'a BTreeMap<PodId, Row>,
    },
}

impl Member {
    /// Returns the other members of the last known group.
    pub(super) fn peer_view(&self) -> Option<PeerView<'_>> {
        Some(self.peer_view_in(self.group()?))
    }

    /// Returns the other members of a group that can already have the changes of the next write.
    pub(super) fn peer_view_in<'a>(&'a self, group: &'a Group) -> PeerView<'a> {
        let source = match self.client.state().large() {
            Some((stored, waves)) => Source::Planner {
                overview: &waves.overview,
                leftovers: &stored.rows,
            },
            None => Source::Watch(&self.roster),
        };
        PeerView {
            me: &self.config,
            group,
            source,
        }
    }
}

impl<'a> PeerView<'a> {
    /// Returns whether an available member matches. In a large group, this member can also match.
    pub fn any_available(self, matches: impl Fn(Example) -> bool) -> bool {
        match self.source {
            Source::Watch(roster) => {
                (self.rows()).any(|(id, row)| matches(Example::of(row)) && roster.is_available(*id))
            }
            Source::Planner { .. } => self.examples().any(matches),
        }
    }

    /// Returns whether any other Pod is available, even if it has not joined.
    pub fn has_available_pod(self) -> bool {
        match self.source {
            Source::Watch(roster) => {
                (roster.peers().iter()).any(|it| it.id != self.me.id && it.is_available())
            }
            Source::Planner { .. } => self.examples().next().is_some(),
        }
    }

    /// Returns whether another member is the canary, and worked before it received the edit.
    pub fn has_working_canary(self) -> bool {
        let Some(canary) = self.group.canary else {
            return false;
        };
        let is_running = match self.source {
            Source::Watch(roster) => roster.get(canary.pod).is_some_and(|it| !it.terminating),
            // The planner removes a canary that has left.
            Source::Planner { .. } => true,
        };
        canary.pod != self.me.id && !canary.was_down && is_running
    }

    /// Returns the row of another member that is the canary, and is not available.
    pub fn unavailable_canary(self) -> Option<&'a Row> {
        let (Source::Watch(roster), Some(canary)) = (self.source, self.group.canary) else {
            // The planner of a large group opens no wave for a retry while there is such a canary.
            return None;
        };
        if canary.pod == self.me.id || roster.is_available(canary.pod) {
            return None;
        }
        self.group.rows.get(&canary.pod)
    }

    /// Returns how many other members have the target, or `None` in a large group.
    pub fn with_target(self) -> Option<usize> {
        let has_target = |(_, row): &(_, &Row)| row.revision == self.group.target;
        matches!(self.source, Source::Watch(_)).then(|| self.rows().filter(has_target).count())
    }

    /// Returns the slots and the available Pods, or `None` in a large group, where the planner counts them.
    pub fn capacity(self, replicas: usize) -> Option<Capacity> {
        let Source::Watch(roster) = self.source else {
            return None;
        };
        let slots = || self.rows().filter_map(|(_, row)| row.slot);
        let serving = roster.peers().iter().filter(|peer| {
            let slot = self.group.rows.get(&peer.id).and_then(|row| row.slot);
            peer.id != self.me.id && peer.is_available() && slot != Some(Slot::Restart)
        });
        Some(Capacity {
            replicas,
            budget: self.group.budget(replicas),
            other_slots: slots().count(),
            other_restarts: slots().filter(|slot| *slot == Slot::Restart).count(),
            other_serving: serving.count(),
        })
    }

    /// Returns whether a Secret has harmed the group.
    pub fn floor(self, replicas: usize) -> SecretFloor {
        let (is_watching, is_missed) = match self.source {
            Source::Watch(roster) => (
                self.group.secret_floor.is_some(),
                self.group.is_below_floor(roster.peers(), replicas),
            ),
            // The planner always watches for that harm, until the user promotes the target.
            Source::Planner { overview, .. } => {
                (self.group.stage != Stage::Promoted, overview.is_harmed)
            }
        };
        match (is_watching, is_missed) {
            (false, _) => SecretFloor::None,
            (true, false) => SecretFloor::Met,
            (true, true) => SecretFloor::Missed,
        }
    }

    /// Returns whether this member decides that a Secret may have fixed the failure.
    ///
    /// The kubelet updates each Pod at another time, and one change must cause only one retry.
    pub fn is_responsible_for(self, failure: &Failure) -> bool {
        match self.source {
            Source::Watch(roster) if roster.named(&failure.pod).is_none() => {
                roster.peers().iter().all(|it| it.name <= self.me.name)
            }
            // A member of a large group cannot know whether that Pod has left.
            Source::Watch(_) | Source::Planner { .. } => failure.pod == self.me.name,
        }
    }

    /// Returns the row of the Pod with this name, which can be this Pod. A member of a large group knows no other row.
    pub fn row_of(self, name: &str) -> Option<&'a Row> {
        let id = match self.source {
            Source::Watch(roster) => roster.named(name)?.id,
            Source::Planner { .. } => (name == self.me.name).then_some(self.me.id)?,
        };
        self.group.rows.get(&id)
    }

    /// Returns whether another available member is the verified leader. A group that elects a leader is never large.
    pub fn has_verified_leader(self) -> bool {
        let Source::Watch(roster) = self.source else {
            return false;
        };
        (self.rows())
            .any(|(id, row)| row.role == Some(Role::VerifiedLeader) && roster.is_available(*id))
    }

    /// Returns whether the target restores the previous stable revision, with the same Pod template and Secrets.
    pub fn is_revert(self) -> bool {
        let rows = self.group.rows.values().map(Example::of);
        (self.group).is_revert_in(Context::common(rows.chain(self.examples())))
    }

    /// Returns the phase of the target, which depends on whether every program has confirmed it.
    pub fn phase(self) -> RolloutPhase {
        let target = self.group.target;
        let is_signaled = |it: Example| it.revision == target && it.outcome == Outcome::Signaled;
        match self.group.published_phase() {
            RolloutPhase::Complete if self.examples().any(is_signaled) => RolloutPhase::Unconfirmed,
            phase => phase,
        }
    }

    fn rows(self) -> impl Iterator<Item = (&'a PodId, &'a Row)> {
        (self.group.rows.iter()).filter(move |(id, _)| **id != self.me.id)
    }

    /// Returns the kinds of available members of a large group. A small group has rows instead.
    fn examples(self) -> impl Iterator<Item = Example> {
        let source = match self.source {
            Source::Watch(_) => None,
            Source::Planner {
                overview,
                leftovers,
            } => Some((overview, leftovers)),
        };
        source.into_iter().flat_map(move |(overview, leftovers)| {
            let idle = (leftovers.iter())
                .filter(move |(id, row)| **id != self.me.id && row.slot.is_none());
            (overview.examples.iter().copied()).chain(idle.map(|(_, row)| Example::of(row)))
        })
    }
}
