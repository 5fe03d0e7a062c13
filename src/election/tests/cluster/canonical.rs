//! Hashes a simulated cluster in canonical form.

use std::hash::{Hash, Hasher};
use std::time::Duration;

use super::{RequestBody, ResponseBody, SimCluster};
use crate::machine::canonical::Canonical;
use crate::{Lease, WriteOutcome};

/// Clusters that differ only in absolute time and number of past writes behave identically, and have the same hash.
impl Hash for SimCluster {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let latest = u64::from(self.next_version - 1);
        let walls = self.walls();
        let canonical = |now: Duration| Canonical {
            now,
            version: latest,
            term: self.term.map_or(1, |(term, _)| term),
            walls: &walls,
        };
        let shared = canonical(Duration::ZERO);
        for (index, member) in self.members.iter().enumerate() {
            (member.gone, member.run).hash(state);
            if member.gone {
                continue;
            }
            let behind = latest - u64::from(member.seen);
            (member.paused, if member.watch_stalled { 0 } else { behind }).hash(state);
            (
                member.watch_stalled,
                member.stuck,
                member.survives,
                member.killing.is_some(),
            )
                .hash(state);
            member.reads.map(|(_, since)| self.time - since).hash(state);
            (
                member.leads.map(|term| shared.term(term)),
                member.demoting.is_some(),
            )
                .hash(state);
            member
                .pending_write
                .map(|(_, since)| self.time - since)
                .hash(state);
            let now = self.now(index).boot;
            let wakes = member.wakes.map(|at| at.saturating_sub(now));
            (
                wakes,
                member.lags,
                member.promotion_blocked,
                member.hangs,
                member.candidate.stuck.is_some(),
            )
                .hash(state);
            let listing = member.listing.map(|(version, since)| {
                let behind = latest - u64::from(version);
                (behind, self.time - since)
            });
            listing.hash(state);
            member.election.hash_canonical(&canonical(now), state);
        }
        for version in &self.history {
            (self.time - version.at).min(self.bounds.delay).hash(state);
            match &version.record {
                Some(record) => shared.record(record, state),
                None => latest.wrapping_sub(u64::from(version.number)).hash(state),
            }
        }
        // Any message can be delivered next, so the order of messages from different members is irrelevant.
        let members = || 0..self.members.len();
        let from = |member| {
            self.requests
                .iter()
                .filter(move |message| message.from.0 == member)
        };
        let to = |member| {
            self.responses
                .iter()
                .filter(move |message| message.to.0 == member)
        };
        for request in members().flat_map(from) {
            (request.from, self.time - request.sent).hash(state);
            match &request.body {
                RequestBody::Write(write) => {
                    write.purpose.hash(state);
                    self.is_awaited(request.from, write.id).hash(state);
                    shared.record(&write.record, state);
                }
                RequestBody::Read(number) => self.is_read(request.from, *number).hash(state),
            }
        }
        for response in members().flat_map(to) {
            (response.to, self.time - response.sent).hash(state);
            match &response.body {
                ResponseBody::Written(id, outcome) => {
                    self.is_awaited(response.to, *id).hash(state);
                    match outcome {
                        WriteOutcome::Ok(version) => shared.version(version).hash(state),
                        other => other.hash(state),
                    }
                }
                ResponseBody::Read(number, lease) => {
                    self.is_read(response.to, *number).hash(state);
                    match lease {
                        Lease::Present(record) => shared.record(record, state),
                        other => other.hash(state),
                    }
                }
            }
        }
        (self.remaining_faults, self.leader_changed, self.violation).hash(state);
        let calm = self.time - self.last_disturbance;
        calm.min(self.bounds.election_deadline() + 1).hash(state);
        self.term.map(|(_, leader)| leader).hash(state);
    }
}

impl SimCluster {
    fn is_awaited(&self, from: (usize, u32), id: u64) -> bool {
        let member = &self.members[from.0];
        member.run == from.1
            && member
                .pending_write
                .is_some_and(|(pending, _)| pending == id)
    }

    fn is_read(&self, from: (usize, u32), number: u64) -> bool {
        let member = &self.members[from.0];
        member.run == from.1 && member.reads.is_some_and(|(reads, _)| reads == number)
    }

    /// Returns all `renewTime` values in use, sorted.
    fn walls(&self) -> Vec<i64> {
        let seen = self
            .history
            .iter()
            .filter_map(|version| version.record.as_ref());
        let sent = self
            .requests
            .iter()
            .filter_map(|request| match &request.body {
                RequestBody::Write(write) => Some(&write.record),
                RequestBody::Read(_) => None,
            });
        let read = self
            .responses
            .iter()
            .filter_map(|response| match &response.body {
                ResponseBody::Read(_, Lease::Present(record)) => Some(record),
                _ => None,
            });
        let mut walls: Vec<i64> = seen
            .chain(sent)
            .chain(read)
            .map(|record| record.renewed)
            .collect();
        walls.sort_unstable();
        walls.dedup();
        walls
    }
}
