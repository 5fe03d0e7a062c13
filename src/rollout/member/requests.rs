//! Decides which request a member sends next, and how long it waits for the other members.

use std::time::Duration;

use super::Member;
use crate::client::Urgency;
use crate::{Event, MAX_ALWAYS_WATCHING, Peer, Request, RolloutState, Row, Stage};

/// The delay between the writes of members with consecutive ranks.
/// A write usually reaches the other members' watches within this time.
const RANK_DELAY: Duration = Duration::from_millis(100);

/// The additional delay of the leader's writes. A member that is down waits twice as long.
/// The available followers claim first even if their watches are slower.
const LEADER_DELAY: Duration = Duration::from_secs(1);

/// Replaces [`LEADER_DELAY`] in a group whose members may read the state periodically. It allows for two reads.
const POLLING_LEADER_DELAY: Duration = Duration::from_secs(5);

impl Member {
    /// Returns the request to send now.
    pub(super) fn schedule(&mut self, now: Duration) -> Option<Request> {
        if self.awaits_large_response() || !self.client.prepare(now) {
            return None;
        }
        let (reads, mut write, urgency) = if self.has_peers {
            let write = self.plan(now).or_else(|| self.enlarge(now));
            (self.needed_reads(now), write, self.urgency())
        } else {
            if self.is_report_current(now) {
                self.track_concerns();
            }
            let (write, urgency) = self.plan_without_peers(now).unzip();
            let urgency = urgency.unwrap_or(Urgency::After(Duration::ZERO));
            (self.reads_without_peers(now), write, urgency)
        };
        if let Some(write) = &mut write {
            write.events.extend(self.new_start_failure(&write.next));
        }
        let mut request = (self.client).schedule(self.config.id, reads, write, urgency, now);
        if let Some(Request::Write(patch)) = &mut request {
            patch.store_predecessors(self.copies.edits(), self.copies.loaded());
            self.forget_planned_write();
        }
        request.or_else(|| self.schedule_large(now))
    }

    /// Returns the event if the next state begins to report that new Pods cannot start with a revision.
    fn new_start_failure(&self, next: &RolloutState) -> Option<Event> {
        let failure = next.group.as_ref()?.starts.failure.as_ref()?;
        let (revision, error) = failure.clone();
        (self.group()?.starts.failure.as_ref() != Some(failure))
            .then_some(Event::CannotStart(revision, error))
    }

    /// Returns how many of the matching peers go before this member: followers by descending name, then the leader.
    pub(super) fn rank(&self, matches: impl Fn(&Peer) -> bool) -> u32 {
        let peers = self.roster.peers().iter();
        let before = peers
            .filter(|peer| (self.local.leader || peer.name > self.config.name) && matches(peer));
        u32::try_from(before.count()).unwrap_or(u32::MAX)
    }

    /// Orders this member among the members that probably want to make the same change.
    fn urgency(&self) -> Urgency {
        let is_suspect = self.cause().is_some()
            && self.is_witness()
            && self.row().is_some_and(|row| !row.is_fallback);
        if self.failed.is_some() || self.local.terminating || is_suspect {
            return Urgency::Urgent;
        }
        let (group, row) = (self.group(), self.row());
        // The canary of an unfinished edit also tries the next edit.
        if row.is_some_and(|row| row.slot.is_some() || self.is_only_member_with(row)) {
            return Urgency::After(Duration::ZERO);
        }
        // These fields do not determine a member's next step.
        let progress = |row: &Row| Row {
            role: None,
            restarts: None,
            ..*row
        };
        let is_rival = |peer: &Peer| {
            let theirs = group.and_then(|group| group.rows.get(&peer.id));
            peer.is_available() && theirs.map(progress) == row.map(progress)
        };
        let mut delay = RANK_DELAY * self.rank(is_rival);
        let leader_delay = if self.roster.peers().len() > MAX_ALWAYS_WATCHING {
            POLLING_LEADER_DELAY
        } else {
            LEADER_DELAY
        };
        let mut others = self.roster.peers().iter();
        if others.any(|peer| peer.id != self.config.id && peer.is_available()) {
            if self.is_down() && group.is_none_or(|it| it.stage != Stage::Repairing) {
                delay += RANK_DELAY * u32::try_from(self.roster.size()).unwrap_or(0);
                delay += leader_delay * 2;
            } else if self.local.leader {
                delay += leader_delay;
            }
        }
        Urgency::After(delay)
    }

    /// Returns whether only this member has the revision in its row.
    fn is_only_member_with(&self, own: &Row) -> bool {
        let rows = self.group().into_iter().flat_map(|it| it.rows.values());
        !own.is_fallback && rows.filter(|row| row.revision == own.revision).count() == 1
    }

    fn needed_reads(&self, now: Duration) -> Vec<Request> {
        let mut reads = Vec::new();
        let Some(group) = &self.client.state().group else {
            return reads;
        };
        if self.local.terminating {
            return reads;
        }
        if self.awaits_stored_copy(now) {
            reads.push(Request::StoredCopy(group.stable));
        }
        reads.extend(self.history_read());
        if self.group().is_some() && self.latest().is_some_and(|latest| latest != group.target) {
            reads.push(Request::ConfigMaps);
        }
        let is_listed = |id| self.roster.get(id).is_some();
        if is_listed(self.config.id) && !group.rows.keys().all(|id| is_listed(*id)) {
            reads.push(Request::Pods);
        }
        reads
    }
}
