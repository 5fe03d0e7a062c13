//! Hashes a simulated cluster in canonical form.

use std::hash::{Hash, Hasher};
use std::time::Duration;

use super::{Asked, Told, World};
use crate::machine::normal::Normal;
use crate::{Lease, WriteOutcome};

/// Clusters that differ only in absolute time and number of past writes behave identically, and have the same hash.
impl Hash for World {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let newest = u64::from(self.next_version - 1);
        let walls = self.walls();
        let normal = |now: Duration| Normal {
            now,
            version: newest,
            term: self.term.map_or(1, |(term, _)| term),
            walls: &walls,
        };
        let shared = normal(Duration::ZERO);
        for (index, member) in self.members.iter().enumerate() {
            (member.gone, member.life).hash(state);
            if member.gone {
                continue;
            }
            let behind = newest - u64::from(member.seen);
            (member.paused, if member.deaf { 0 } else { behind }).hash(state);
            (
                member.deaf,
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
            member.waits.map(|(_, since)| self.time - since).hash(state);
            let now = self.now(index).boot;
            let wakes = member.wakes.map(|at| at.saturating_sub(now));
            (
                wakes,
                member.lags,
                member.barred,
                member.candidate.stuck.is_some(),
            )
                .hash(state);
            let listing = member.listing.map(|(version, since)| {
                let behind = newest - u64::from(version);
                (behind, self.time - since)
            });
            listing.hash(state);
            member.election.hash_normal(&normal(now), state);
        }
        for version in &self.history {
            (self.time - version.at).min(self.bounds.delay).hash(state);
            match &version.record {
                Some(record) => shared.record(record, state),
                None => newest.wrapping_sub(u64::from(version.number)).hash(state),
            }
        }
        // Any message can be delivered next, so the order of messages from different members is irrelevant.
        let members = || 0..self.members.len();
        let from = |member| self.requests.iter().filter(move |one| one.from.0 == member);
        let to = |member| self.answers.iter().filter(move |one| one.to.0 == member);
        for request in members().flat_map(from) {
            (request.from, self.time - request.sent).hash(state);
            match &request.what {
                Asked::Write(write) => {
                    write.purpose.hash(state);
                    self.is_awaited(request.from, write.id).hash(state);
                    shared.record(&write.record, state);
                }
                Asked::Read(number) => self.is_read(request.from, *number).hash(state),
            }
        }
        for answer in members().flat_map(to) {
            (answer.to, self.time - answer.sent).hash(state);
            match &answer.what {
                Told::Written(id, outcome) => {
                    self.is_awaited(answer.to, *id).hash(state);
                    match outcome {
                        WriteOutcome::Ok(version) => shared.version(version).hash(state),
                        other => other.hash(state),
                    }
                }
                Told::Read(number, lease) => {
                    self.is_read(answer.to, *number).hash(state);
                    match lease {
                        Lease::Present(record) => shared.record(record, state),
                        other => other.hash(state),
                    }
                }
            }
        }
        (self.left, self.moved, self.broken).hash(state);
        let calm = self.time - self.calm_since;
        calm.min(self.bounds.patience() + 1).hash(state);
        self.term.map(|(_, who)| who).hash(state);
    }
}

impl World {
    fn is_awaited(&self, from: (usize, u32), id: u64) -> bool {
        let member = &self.members[from.0];
        member.life == from.1 && member.waits.is_some_and(|(waits, _)| waits == id)
    }

    fn is_read(&self, from: (usize, u32), number: u64) -> bool {
        let member = &self.members[from.0];
        member.life == from.1 && member.reads.is_some_and(|(reads, _)| reads == number)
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
            .filter_map(|request| match &request.what {
                Asked::Write(write) => Some(&write.record),
                Asked::Read(_) => None,
            });
        let read = self.answers.iter().filter_map(|answer| match &answer.what {
            Told::Read(_, Lease::Present(record)) => Some(record),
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
