//! Hashes an elector in canonical form for the model checker.
//!
//! Times are relative to now, and versions and terms are relative to the latest value. Electors with the same future
//! behavior have the same hash.

use std::hash::{Hash, Hasher};
use std::time::Duration;

use super::writes::{Sent, version_of};
use super::{LeaderElector, State};
use crate::{Lease, Record};

/// The reference points for canonicalization.
#[derive(Debug, Clone, Copy)]
pub(in super::super) struct Normal<'a> {
    pub(in super::super) now: Duration,
    pub(in super::super) version: u64,
    pub(in super::super) term: u64,
    /// All `renewTime` values in use. They are compared only for equality.
    pub(in super::super) walls: &'a [i64],
}

impl Normal<'_> {
    /// Returns the age of a past time and the distance to a future time.
    fn time(&self, time: Duration) -> (Duration, Duration) {
        (self.now.saturating_sub(time), time.saturating_sub(self.now))
    }

    /// Returns the distance to a future time, or zero for a past time.
    fn future(&self, time: Duration) -> Duration {
        time.saturating_sub(self.now)
    }

    pub(in super::super) fn version(&self, version: &str) -> Option<u64> {
        let number = version.parse::<u64>().ok()?;
        Some(self.version.wrapping_sub(number))
    }

    pub(in super::super) fn term(&self, term: u64) -> u64 {
        self.term.wrapping_sub(term)
    }

    fn wall(&self, wall: i64) -> Option<usize> {
        self.walls.iter().position(|known| *known == wall)
    }

    pub(in super::super) fn record<H: Hasher>(&self, record: &Record, state: &mut H) {
        self.version(&record.version).hash(state);
        self.term(record.term).hash(state);
        record.released.map(|term| self.term(term)).hash(state);
        self.wall(record.renewed).hash(state);
        (&record.holder, record.duration, &record.bids).hash(state);
    }

    fn sent<H: Hasher>(&self, sent: &Sent, state: &mut H) {
        (self.time(sent.at), sent.write.purpose).hash(state);
        self.record(&sent.write.record, state);
    }
}

impl LeaderElector {
    /// Hashes the state that affects future behavior.
    pub(in super::super) fn hash_normal<H: Hasher>(&self, normal: &Normal<'_>, state: &mut H) {
        normal.term(self.sight.highest_term).hash(state);
        let age = normal.now.saturating_sub(self.sight.since);
        age.min(self.times.lease_duration).hash(state);
        match &self.sight.lease {
            Lease::Present(record) => normal.record(record, state),
            other => other.hash(state),
        }
        let writes = &self.writes;
        writes.pending.is_some().hash(state);
        for sent in writes.pending.iter().chain(&writes.doubts) {
            normal.sent(sent, state);
        }
        let echo = writes.echo.as_ref().map(|version| normal.version(version));
        echo.hash(state);
        let held = writes.held.as_ref();
        let held = held.map(|(term, renewed)| (normal.term(*term), normal.wall(*renewed)));
        held.hash(state);
        let may_release = |record| self.may_release(record);
        self.sight.record().is_some_and(may_release).hash(state);
        // A read never returns a version older than this member's last write. For those versions, hash only whether the
        // content differed.
        let passed = writes.passed.iter().map(|passed| {
            let version = normal.version(version_of(passed));
            let is_newer = echo.is_none_or(|echo| version < echo);
            is_newer.then_some(version)
        });
        let newer: Vec<_> = passed.flatten().collect();
        for passed in &writes.passed {
            if let Lease::Present(record) = passed
                && newer.contains(&normal.version(&record.version))
            {
                normal.record(record, state);
            }
        }
        let says_else = writes.passed.iter().any(|passed| !self.sight.says(passed));
        (newer, says_else).hash(state);
        // A superseded version can never become the latest version again.
        let refused = writes.refused.as_ref();
        let refused = refused.map(|refused| {
            let listed = refused.listed.as_ref();
            let listed = listed.map(|version| normal.version(version));
            (
                normal.future(refused.read_at),
                refused.reading.is_some(),
                listed,
            )
        });
        refused.hash(state);
        normal.future(writes.next_at).hash(state);
        normal.future(writes.not_before()).hash(state);
        normal.future(self.stand_after).hash(state);
        // The flag has no effect if another member is the holder.
        let own = self
            .sight
            .record()
            .is_some_and(|record| self.is_own_past(record));
        (own && self.sight.is_usurped).hash(state);
        let candidate = &self.candidate;
        (candidate.rendered, candidate.leaving, candidate.failures).hash(state);
        let stuck = self.stuck_since.map(|(term, since)| {
            let age = normal.now.saturating_sub(since);
            (normal.term(term), age.min(self.stuck))
        });
        stuck.hash(state);
        match &self.state {
            State::Following => 0.hash(state),
            State::Standing(since) => (1, normal.future(self.acquires_at(*since))).hash(state),
            State::Releasing => 2.hash(state),
            State::Leading(lead) => {
                (normal.term(lead.term), normal.time(lead.renewed_at)).hash(state);
                if let Some(ending) = &lead.ending {
                    let kill_at = ending.kill_at.map(|at| normal.future(at));
                    (normal.term(ending.term), ending.why, kill_at).hash(state);
                    (ending.killed, ending.lost).hash(state);
                }
            }
        }
    }
}
