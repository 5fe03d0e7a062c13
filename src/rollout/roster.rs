//! Tracks the availability of the peers, and how long they have held their slots.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::{Peer, Phase, PodId, Row, Settings, State};

/// One member's observations of the group.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Roster {
    peers: Vec<Peer>,
    /// The peers that have been available.
    served: BTreeSet<PodId>,
    /// The Pods that have served and are terminating or gone, oldest first.
    departed: Vec<Departure>,
    /// The slots of the other members.
    slots: BTreeMap<PodId, Slot>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Departure {
    peer: Peer,
    /// The time until which the Pod counts as unavailable.
    expiry: Duration,
    is_replaced: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Slot {
    row: Row,
    /// The time at which the holder counts as silent, if it is applying a target.
    deadline: Option<Duration>,
    /// Whether the holder has been unavailable with this slot.
    restarted: bool,
}

/// Returns the part of a Pod's name that identifies its controller.
fn owner(peer: &Peer) -> Option<&str> {
    Some(peer.name.rsplit_once('-')?.0)
}

impl Roster {
    pub fn peers(&self) -> &[Peer] {
        &self.peers
    }

    pub fn get(&self, id: PodId) -> Option<&Peer> {
        let index = self.peers.binary_search_by_key(&id, |peer| peer.id);
        self.peers.get(index.ok()?)
    }

    pub fn is_available(&self, id: PodId) -> bool {
        self.get(id).is_some_and(Peer::is_available)
    }

    pub fn has_served(&self, id: PodId, state: &State) -> bool {
        self.served.contains(&id) || state.row(id).is_some()
    }

    /// Replaces the peers. A Pod that has departed counts as unavailable until a replacement has served for the
    /// stability window, or until the timeout if no replacement serves.
    ///
    /// A rolling update deletes the next Pod as soon as a replacement serves. Without the window, a member would claim
    /// a slot at that same moment.
    pub fn set_peers(&mut self, mut peers: Vec<Peer>, settings: Settings, now: Duration) {
        peers.sort_by_key(|peer| peer.id);
        for old in std::mem::replace(&mut self.peers, peers) {
            let left = self.get(old.id).is_none_or(|peer| peer.terminating);
            if left && self.served.remove(&old.id) {
                self.departed.push(Departure {
                    peer: old,
                    expiry: now.saturating_add(settings.timeout),
                    is_replaced: false,
                });
            }
        }
        for peer in self.peers.iter().filter(|peer| peer.is_available()) {
            if self.served.insert(peer.id)
                && let Some(old) = self.departed.iter_mut().find(|old| !old.is_replaced)
            {
                old.expiry = now.saturating_add(settings.stability_window);
                old.is_replaced = true;
            }
        }
        // In a Deployment's rolling update, a replacement serves before the old Pod departs.
        let owners: BTreeSet<_> = self.peers.iter().map(owner).collect();
        self.departed
            .retain(|old| owners.contains(&owner(&old.peer)));
    }

    /// Expires departed Pods and records the slots in `state`. Returns whether another member has a new slot.
    pub fn refresh(&mut self, me: PodId, state: &State, is_live: bool, now: Duration) -> bool {
        self.departed.retain(|old| now < old.expiry);
        let mut previous = std::mem::take(&mut self.slots);
        let mut has_new_slot = false;
        for entry in &state.entries {
            // A holder cannot report while the API server is unavailable, and a retry starts a new attempt.
            let is_timed = is_live && entry.phase() == Phase::Progressing;
            let rows = entry.rows.iter();
            for (&id, &row) in rows.filter(|(id, row)| **id != me && row.holds_slot()) {
                let known = previous.remove(&id).filter(|slot| slot.row == row);
                has_new_slot |= known.is_none();
                let limit = row
                    .settings
                    .timeout
                    .saturating_add(row.settings.stability_window);
                let deadline = known
                    .and_then(|slot| slot.deadline)
                    .or(now.checked_add(limit));
                let slot = Slot {
                    row,
                    deadline: deadline.filter(|_| is_timed && row.is_updating_to(entry.target)),
                    restarted: known.is_some_and(|slot| slot.restarted) || !self.is_available(id),
                };
                self.slots.insert(id, slot);
            }
        }
        has_new_slot
    }

    /// Returns whether a Pod that has departed still counts as unavailable.
    pub fn has_departures(&self) -> bool {
        !self.departed.is_empty()
    }

    /// Returns whether another member has restarted and still holds its slot.
    pub fn is_restarting(&self) -> bool {
        self.slots.values().any(|slot| slot.restarted)
    }

    /// Returns each member that is applying a target, and the time at which it counts as silent.
    pub fn slot_deadlines(&self) -> impl Iterator<Item = (PodId, Duration)> {
        self.slots
            .iter()
            .filter_map(|(id, slot)| Some((*id, slot.deadline?)))
    }

    pub fn deadlines(&self) -> impl Iterator<Item = Duration> {
        let expiries = self.departed.iter().map(|old| old.expiry);
        expiries.chain(self.slot_deadlines().map(|(_, deadline)| deadline))
    }

    /// Returns whether the budget has room for a slot for `me`.
    pub fn has_room(&self, me: PodId, state: &State, for_restart: bool) -> bool {
        let rows = state.rows();
        let mut busy: BTreeSet<_> = rows
            .filter(|(id, row)| row.holds_slot() || !self.is_available(**id))
            .map(|(id, _)| *id)
            .chain(self.departed.iter().map(|old| old.peer.id))
            .collect();
        // A new Pod may be unable to serve until the other members have restarted.
        let unavailable = self.peers.iter().filter(|peer| !peer.is_available());
        let counted = unavailable.filter(|peer| !for_restart || self.served.contains(&peer.id));
        busy.extend(counted.map(|peer| peer.id));
        busy.remove(&me);
        busy.len() < state.budget(self.peers.len())
    }
}
