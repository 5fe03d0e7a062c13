//! Tracks the availability of the peers, and how long they have held their slots.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::advance::Pods;
use crate::{ConfigMapRevisionId, Group, Peer, PodId, Row, Slot, Stage};

/// How long health failures are still ignored after another member's restart.
///
/// A quorum needs a moment to form again, and the next health check runs within two seconds.
const RECOVERY: Duration = Duration::from_secs(5);

/// One member's observations of the other members.
#[derive(Debug, Default)]
pub struct Roster {
    /// Sorted by ID.
    peers: Vec<Peer>,
    /// The row of each member that the group [waits for](Roster::is_awaited), and the time at which that wait ends.
    awaited: BTreeMap<PodId, (Row, Duration)>,
    /// The canary and its target, and the time at which another member can replace it.
    canary: Option<(PodId, ConfigMapRevisionId, Duration)>,
    is_restarting: bool,
    recovers_at: Option<Duration>,
}

impl Pods for Roster {
    fn is_available(&self, id: PodId) -> bool {
        self.get(id).is_some_and(Peer::is_available)
    }

    fn uses_slot(&self, _: PodId, row: &Row) -> bool {
        row.slot.is_some()
    }
}

impl Roster {
    pub fn peers(&self) -> &[Peer] {
        &self.peers
    }

    pub fn get(&self, id: PodId) -> Option<&Peer> {
        let index = self.peers.binary_search_by_key(&id, |peer| peer.id);
        self.peers.get(index.ok()?)
    }

    pub fn named(&self, name: &str) -> Option<&Peer> {
        self.peers.iter().find(|peer| peer.name == name)
    }

    /// Returns the number of Pods that are not terminating.
    pub fn size(&self) -> usize {
        self.peers.iter().filter(|peer| !peer.terminating).count()
    }

    pub fn available(&self) -> usize {
        self.peers.iter().filter(|peer| peer.is_available()).count()
    }

    pub fn set_peers(&mut self, mut peers: Vec<Peer>) {
        peers.sort_by_key(|peer| peer.id);
        self.peers = peers;
    }

    /// Records the slots and the canary of the other members. `is_live` is false while they may be unable to write.
    pub fn refresh(&mut self, me: PodId, group: Option<&Group>, is_live: bool, now: Duration) {
        let rows = || group.into_iter().flat_map(|group| &group.rows);
        let others = || rows().filter(|(id, _)| **id != me);
        let is_restarting = others().any(|(_, row)| row.slot == Some(Slot::Restart));
        if self.is_restarting && !is_restarting {
            self.recovers_at = Some(now + RECOVERY);
        }
        self.recovers_at.take_if(|at| *at <= now);
        self.is_restarting = is_restarting;

        let (awaited, canary) = (std::mem::take(&mut self.awaited), self.canary.take());
        let (Some(group), true) = (group, is_live) else {
            return;
        };
        for (id, row) in others() {
            if !self.is_awaited(*id, row, group) {
                continue;
            }
            let at = match awaited.get(id) {
                Some((previous, at)) if previous == row => *at,
                _ => now.saturating_add(row.expiry()),
            };
            self.awaited.insert(*id, (*row, at));
        }
        if let Some(pod) = group.canary.map(|canary| canary.pod)
            && let Some(row) = group.rows.get(&pod)
            && pod != me
            && !(matches!(group.stage, Stage::Failed(_)) && self.is_available(pod))
        {
            let at = match canary {
                Some((previous, target, at)) if (previous, target) == (pod, group.target) => at,
                _ => now.saturating_add(row.expiry()),
            };
            // A slow shutdown delays the canary's verdict, so its role lasts at least as long as its slot.
            let at = match self.awaited.get(&pod) {
                Some((row, slot_at))
                    if row.slot.is_some() && (row.exit_fails || row.drain.is_some()) =>
                {
                    at.max(*slot_at)
                }
                _ => at,
            };
            self.canary = Some((pod, group.target, at));
        }
    }

    /// Returns whether a member holds a slot, or is unavailable and may yet report that the target has killed its
    /// container.
    fn is_awaited(&self, id: PodId, row: &Row, group: &Group) -> bool {
        row.slot.is_some()
            || (row.exit_fails && !self.is_available(id) && group.can_fail(row.revision))
    }

    /// Returns whether another member is restarting, or has only just finished.
    pub fn has_restart(&self) -> bool {
        self.is_restarting || self.recovers_at.is_some()
    }

    /// Stops waiting for the members whose slot, verdict or canary role has expired, for example because their node was
    /// lost. Kubernetes never evicts the Pod of a DaemonSet from such a node.
    pub fn expire(&self, group: &mut Group, now: Duration) {
        for (id, (_, at)) in &self.awaited {
            if *at <= now
                && let Some(row) = group.rows.get_mut(id)
            {
                (row.slot, row.drain) = (None, None);
                row.exit_fails &= self.is_available(*id);
            }
        }
        if self.canary.is_some_and(|(.., at)| at <= now) {
            group.canary = None;
        }
    }

    pub fn deadlines(&self) -> impl Iterator<Item = Duration> {
        let slots = self.awaited.values().map(|(_, at)| *at);
        slots
            .chain(self.canary.map(|(.., at)| at))
            .chain(self.recovers_at)
    }
}
