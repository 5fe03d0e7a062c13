//! Computes the next write: all changes that a member wants to make to the state that it last observed.

use std::time::Duration;

use super::{Member, Safeguard};
use crate::{
    ConfigMapSnapshot, Entry, Event, Failure, Health, MAX_MEMBERS, MAX_SNAPSHOT_BYTES, Patch,
    Phase, PodId, Progress, Row, RowState, SnapshotId, State, Variant,
};

impl Member {
    /// Returns the write and its events, or `None` if the state needs no change.
    pub(super) fn plan(&self, now: Duration) -> Option<(Patch, Vec<Event>)> {
        let (mut next, mut events, mut store) = (self.state.clone(), Vec::new(), None);
        let (me, variant) = (self.config.id, self.variant());
        for entry in &mut next.entries {
            self.record_failures(entry, now, &mut events);
            // A Pod changes its variant if its image or annotations are changed in place.
            if self.local.terminating || entry.variant != variant {
                entry.rows.remove(&me);
            }
        }
        if !self.local.terminating {
            if self.entry().is_none() {
                next.entries.extend(self.new_entry());
            }
            if let Some(index) = next
                .entries
                .iter()
                .position(|entry| entry.variant == variant)
            {
                events.extend(self.propose(next.entries.get_mut(index)?));
                if let Some(row) = self.next_row(&next, next.entries.get(index)?) {
                    let entry = next.entries.get_mut(index)?;
                    entry.rows.insert(me, row);
                    events.extend(self.complete(entry));
                    let awaits = self.awaits_replacement(&next, next.entries.get(index)?);
                    next.entries.get_mut(index)?.awaits_replacement = awaits;
                    next.entries.retain(|entry| !entry.rows.is_empty());
                    store = self.store_snapshot(&mut next);
                }
            }
        }
        if next == self.state {
            return None;
        }
        if !self.state.initialized {
            // A state without entries also removes the snapshots that a reset left behind.
            (next, events, store) = (State::new(Vec::new()), Vec::new(), None);
        }
        let mut patch = Patch::new(self.view.version.as_ref()?, &self.state, next);
        patch.store = store;
        Some((patch, events))
    }

    /// Returns the variant of the entry that this member uses or would create.
    fn variant(&self) -> Variant {
        self.entry()
            .map_or(self.config.variant, |entry| entry.variant)
    }

    /// Records this member's failure and those of silent or vanished slot holders. Removes the rows of vanished Pods.
    fn record_failures(&self, entry: &mut Entry, now: Duration, events: &mut Vec<Event>) {
        let is_gone = |id: &PodId| {
            let pods = self.view.reads.pods.as_ref();
            *id != self.config.id && pods.is_some_and(|pods| !pods.contains(id))
        };
        let is_updating = |id: &PodId| {
            entry
                .rows
                .get(id)
                .is_some_and(|row| row.is_updating_to(entry.target))
        };
        let name = |id: PodId| {
            self.roster
                .get(id)
                .map_or_else(|| id.to_string(), |peer| peer.name.clone())
        };
        let is_own = entry.variant == self.variant();
        let own = self
            .failed
            .as_ref()
            .filter(|(revision, _)| is_own && *revision == entry.target);
        let vanished = entry.rows.keys().find(|id| is_gone(id) && is_updating(id));
        let mut deadlines = self.roster.slot_deadlines();
        let silent = deadlines.find(|(id, deadline)| *deadline <= now && is_updating(id));

        let failure = if let Some((_, reason)) = own {
            Some((self.config.name.clone(), reason.as_str()))
        } else if let Some(id) = vanished.filter(|_| self.has(Safeguard::FailOnVanishedPod)) {
            Some((
                name(*id),
                "the Pod disappeared while it was applying the revision",
            ))
        } else {
            silent.map(|(id, _)| {
                (
                    name(id),
                    "the Pod reported no result within rollout-timeout",
                )
            })
        };
        if let Some((pod, reason)) = failure
            && entry.phase() == Phase::Progressing
            && !entry.promoted
        {
            let failure = Failure {
                pod,
                reason: reason.to_owned(),
            };
            events.push(Event::Failed(entry.target, failure.clone()));
            entry.failure = Some(failure);
        }
        entry.rows.retain(|id, _| !is_gone(id));
    }

    /// Returns the selected revision if it is verified and the program is healthy.
    fn verified(&self) -> Option<SnapshotId> {
        let (revision, progress) = self.progress()?;
        (*progress == Progress::Verified && self.local.health == Health::Healthy)
            .then_some(revision)
    }

    /// Returns the revision with which this member can join.
    fn joinable(&self) -> Option<SnapshotId> {
        self.roster.get(self.config.id)?;
        self.verified()
            .filter(|_| self.roster.peers().len() <= MAX_MEMBERS)
    }

    fn new_entry(&self) -> Option<Entry> {
        let own = self.joinable()?;
        let known = self
            .stable()
            .filter(|stable| self.contents(*stable).is_some());
        let stable = known.unwrap_or(own);
        Some(Entry {
            variant: self.config.variant,
            template: self.config.template,
            config_maps: self.config.config_maps.clone(),
            stable,
            snapshot_size: None,
            target: stable,
            failure: None,
            promoted: false,
            awaits_replacement: false,
            rows: [].into(),
        })
    }

    fn propose(&self, entry: &mut Entry) -> Option<Event> {
        let confirmed = self
            .view
            .reads
            .latest
            .filter(|read| Some(*read) == self.latest());
        (entry.propose(confirmed?) && entry.target != entry.stable)
            .then_some(Event::Started(entry.target))
    }

    /// Returns the row that this member should have, or `None` if it cannot join yet.
    fn next_row(&self, state: &State, entry: &Entry) -> Option<Row> {
        let (me, settings, goal) = (self.config.id, self.config.settings, entry.goal());
        let row = |revision, state| {
            Some(Row {
                revision,
                state,
                settings,
            })
        };
        let Some(old) = entry.rows.get(&me) else {
            return row(self.joinable()?, RowState::Verified);
        };
        if self
            .failed
            .as_ref()
            .is_some_and(|(failed, _)| *failed == old.revision)
        {
            return row(entry.stable, RowState::Updating);
        }
        let is_on_goal = self.selected.as_ref().map(ConfigMapSnapshot::revision) == Some(goal);
        let may_update = !is_on_goal && self.may_update(state, entry);
        if old.holds_slot() {
            let has_restarted =
                old.state == RowState::Restarting && self.local.health == Health::Healthy;
            return match self.verified().or(has_restarted.then_some(old.revision)) {
                Some(revision) if !self.local.wants_restart || self.view.released => {
                    row(revision, RowState::Verified)
                }
                _ if may_update || (is_on_goal && self.is_updating()) => {
                    row(goal, RowState::Updating)
                }
                _ => row(old.revision, old.state),
            };
        }
        let revision = self
            .selected
            .as_ref()
            .map_or(old.revision, ConfigMapSnapshot::revision);
        let (idle, busy) = if self.verified().is_some() || old.has_verified(revision) {
            (RowState::Verified, RowState::Restarting)
        } else {
            (RowState::Unverified, RowState::Updating)
        };
        let needs_slot = self.local.wants_restart && !self.may_restart();
        if may_update && self.roster.has_room(me, state, false) {
            row(goal, RowState::Updating)
        } else if needs_slot && self.roster.has_room(me, state, true) {
            row(revision, busy)
        } else {
            row(revision, idle)
        }
    }

    /// Returns whether this member may have a slot for the goal, if the budget has room.
    fn may_update(&self, state: &State, entry: &Entry) -> bool {
        let goal = entry.goal();
        let is_newest = state
            .newest()
            .is_some_and(|newest| newest.variant == entry.variant);
        let has_canary = self.has(Safeguard::SingleCanary)
            && !entry.is_target_verified()
            && entry.rows.values().any(|row| row.is_updating_to(goal));
        // A slot holder whose program is still starting must be able to switch to a fix.
        (self.local.health == Health::Healthy || self.is_updating())
            && self.contents(goal).is_some()
            // Otherwise, either the target is about to change or this member's watch is stale.
            && self.latest().is_none_or(|latest| latest == entry.target)
            && self.roster.peers().len() <= MAX_MEMBERS
            && (goal == entry.stable || (is_newest && !has_canary))
    }

    /// Returns the next value of [`Entry::awaits_replacement`]. Members observe departures at different times, so only
    /// a change of the shared state clears the flag. Otherwise, they would overwrite each other's value.
    fn awaits_replacement(&self, state: &State, entry: &Entry) -> bool {
        let goal = entry.goal();
        let is_stalled = !entry.promoted
            && !state.rows().any(|(_, row)| row.holds_slot())
            && entry.rows.values().any(|row| row.revision != goal);
        let is_blocked = self.roster.has_departures()
            && self.selected.as_ref().map(ConfigMapSnapshot::revision) != Some(goal)
            && self.may_update(state, entry);
        is_stalled && (entry.awaits_replacement || is_blocked)
    }

    fn complete(&self, entry: &mut Entry) -> Option<Event> {
        let is_done = |(id, row): (&PodId, &Row)| {
            let is_serving = self.roster.get(*id).is_none_or(|peer| peer.serving);
            !row.holds_slot() && (row.has_verified(entry.target) || !is_serving)
        };
        if entry.failure.is_some()
            || self.verified() != Some(entry.target)
            || !entry.rows.iter().all(is_done)
        {
            return None;
        }
        entry.promoted = false;
        (entry.stable != entry.target).then(|| {
            (entry.stable, entry.snapshot_size) = (entry.target, None);
            Event::Complete(entry.target)
        })
    }

    /// Returns the snapshot of the stable revision and records its size, if it is not stored yet and fits.
    fn store_snapshot(&self, state: &mut State) -> Option<ConfigMapSnapshot> {
        let mut sizes = state.snapshots();
        let mut entries = state.entries.iter_mut();
        let entry = entries
            .find(|entry| entry.variant == self.variant() && entry.snapshot_size.is_none())?;
        let snapshot = self.contents(entry.stable)?;
        sizes.insert(entry.stable, snapshot.size());
        (sizes.into_values().fold(0, usize::saturating_add) <= MAX_SNAPSHOT_BYTES).then(|| {
            entry.snapshot_size = Some(snapshot.size());
            snapshot.clone()
        })
    }
}
