//! Hashes an elector in canonical form for the model checker.
//!
//! Times are relative to now, and versions and terms are relative to the latest value. Electors with the same future
//! behavior have the same hash.

use std::hash::{Hash, Hasher};
use std::time::Duration;

use super::write_tracker::{Sent, version_of};
use super::{LeaderElector, State};
use crate::{Lease, Record};

/// The reference points for canonicalization.
#[derive(Debug, Clone, Copy)]
pub(in super::super) struct Canonical<'a> {
    pub(in super::super) now: Duration,
    pub(in super::super) version: u64,
    pub(in super::super) term: u64,
    /// All `renewTime` values in use. They are compared only for equality.
    pub(in super::super) walls: &'a [i64],
}

impl Canonical<'_> {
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
        self.walls.iter().position(|other| *other == wall)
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
    pub(in super::super) fn hash_canonical<H: Hasher>(
        &self,
        canonical: &Canonical<'_>,
        state: &mut H,
    ) {
        canonical.term(self.observed.highest_term).hash(state);
        let age = canonical.now.saturating_sub(self.observed.since);
        age.min(self.times.lease_duration).hash(state);
        if self.candidate.health.is_failing() {
            self.open_to_all_from()
                .map(|at| canonical.future(at))
                .hash(state);
        }
        match &self.observed.lease {
            Lease::Present(record) => canonical.record(record, state),
            other => other.hash(state),
        }
        let writes = &self.writes;
        writes.pending.is_some().hash(state);
        for sent in writes.pending.iter().chain(&writes.unconfirmed) {
            canonical.sent(sent, state);
        }
        let echo = writes
            .awaited_version
            .as_ref()
            .map(|version| canonical.version(version));
        echo.hash(state);
        let held = writes.held.as_ref();
        let held = held.map(|(term, renewed)| (canonical.term(*term), canonical.wall(*renewed)));
        held.hash(state);
        let may_release = |record| self.may_release(record);
        self.observed.record().is_some_and(may_release).hash(state);
        // A read never returns a version older than this member's last write. For those versions, hash only whether the
        // content differed.
        let skipped = writes.skipped.iter().map(|skipped| {
            let version = canonical.version(version_of(skipped));
            let is_newer = echo.is_none_or(|echo| version < echo);
            is_newer.then_some(version)
        });
        let newer: Vec<_> = skipped.flatten().collect();
        for skipped in &writes.skipped {
            if let Lease::Present(record) = skipped
                && newer.contains(&canonical.version(&record.version))
            {
                canonical.record(record, state);
            }
        }
        let differs = writes
            .skipped
            .iter()
            .any(|skipped| !self.observed.is_unchanged(skipped));
        (newer, differs).hash(state);
        // A superseded version can never become the latest version again.
        let refused = writes.conflict.as_ref();
        let refused = refused.map(|refused| {
            let listed = refused.listed.as_ref();
            let listed = listed.map(|version| canonical.version(version));
            (
                canonical.future(refused.read_at),
                refused.reading.is_some(),
                listed,
            )
        });
        refused.hash(state);
        canonical.future(writes.next_at).hash(state);
        canonical.future(writes.not_before()).hash(state);
        canonical.future(self.eligible_after).hash(state);
        // The flag has no effect if another member is the holder.
        let own = self
            .observed
            .record()
            .is_some_and(|record| self.names_this_container(record));
        (own && self.observed.is_usurped).hash(state);
        let candidate = &self.candidate;
        (candidate.rendered, candidate.leaving, candidate.failures).hash(state);
        candidate.is_stopping.hash(state);
        let health = &self.health;
        let failing = health.failing_since.map(|since| canonical.time(since));
        let was_last = health
            .stepped_down_in
            .map(|term| term == self.observed.highest_term);
        (candidate.health, failing, health.step_downs, was_last).hash(state);
        let stuck = self.stuck_since.map(|(term, since)| {
            let age = canonical.now.saturating_sub(since);
            (canonical.term(term), age.min(self.stuck))
        });
        stuck.hash(state);
        match &self.state {
            State::Following => 0.hash(state),
            State::Campaigning(since) => {
                (1, canonical.future(self.acquires_at(*since))).hash(state);
            }
            State::Releasing => 2.hash(state),
            State::Leading(held) => {
                (canonical.term(held.term), canonical.time(held.renewed_at)).hash(state);
                if let Some(demotion) = &held.demotion {
                    let kill_at = demotion.kill_at.map(|at| canonical.future(at));
                    (canonical.term(demotion.term), demotion.reason, kill_at).hash(state);
                    (demotion.killed, demotion.lost, demotion.is_planned).hash(state);
                }
            }
        }
    }
}
