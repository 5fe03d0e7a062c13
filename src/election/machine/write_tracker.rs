//! Tracks a candidate's in-flight and unconfirmed Lease writes, and limits the write rate.

use std::time::Duration;

use crate::{Lease, ObservedBy, Purpose, Record, Write};

/// The maximum number of unconfirmed writes that are tracked. If the list is full, a write from the middle is
/// discarded.
///
/// More writes accumulate only during an outage, in which only the first and last writes can have been applied.
const MAX_UNCONFIRMED: usize = 8;

/// The maximum number of skipped watch events that are retained. If the list is full, the oldest event is discarded.
///
/// A watch lags by at most a few events.
const MAX_SKIPPED: usize = 16;

/// The burst size for Lease writes. After a burst, the interval between writes is half of the shorter of the retry and
/// renew periods.
///
/// A bid, an acquisition, a renewal and a release can occur in quick succession, twice in a row.
const BURST: u32 = 8;

/// A write and the time at which it was sent.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Sent {
    pub(super) write: Write,
    pub(super) at: Duration,
}

/// The write state of a candidate, which has at most one write in flight.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct WriteTracker {
    /// The earliest time for the next write.
    pub(super) next_at: Duration,
    pub(super) pending: Option<Sent>,
    /// Writes with an unknown outcome. They may have been applied, or may still be applied.
    pub(super) unconfirmed: Vec<Sent>,
    /// The version of the last successful write, until the watch delivers it. Earlier watch events are stale.
    pub(super) awaited_version: Option<String>,
    /// The observations that were skipped as stale, oldest first.
    pub(super) skipped: Vec<Lease>,
    pub(super) conflict: Option<Conflict>,
    /// The term and `renewTime` of the last successful acquisition or renewal. A Lease with this member's identity and
    /// other values is forged.
    pub(super) held: Option<(u64, i64)>,
    count: u64,
    reads: u64,
    /// The sustained interval between writes.
    interval: Duration,
    /// The time at which the rate limiter has its full burst capacity again.
    refilled_at: Duration,
}

/// A version that must not be used as the base of a write.
///
/// Either a write conflicted, or a possibly stale list showed another version. A watch event or a read resolves the
/// conflict.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Conflict {
    pub(super) version: String,
    /// The time at which to stop waiting for the watch and read the Lease.
    pub(super) read_at: Duration,
    /// The ID of the read in flight.
    pub(super) reading: Option<u64>,
    /// The version in the possibly stale list, from which the watch resumes. Empty if the list had no Lease.
    pub(super) listed: Option<String>,
}

impl WriteTracker {
    /// Creates a tracker with this sustained interval between writes.
    pub(super) fn with_interval(interval: Duration) -> WriteTracker {
        WriteTracker {
            interval,
            ..WriteTracker::default()
        }
    }

    /// Returns the earliest time for a write based on `version`, or `None` while waiting for a response or another
    /// version.
    pub(super) fn next_write_at(&self, version: &str) -> Option<Duration> {
        let conflict = self.conflict.as_ref();
        let conflict = conflict.is_some_and(|conflict| conflict.version == version);
        let waits = self.pending.is_some() || conflict;
        (!waits).then_some(self.next_at.max(self.not_before()))
    }

    /// Returns the earliest time that the rate limiter allows.
    pub(super) fn not_before(&self) -> Duration {
        self.refilled_at.saturating_sub(self.interval * (BURST - 1))
    }

    /// Returns a `renewTime`: the wall clock in milliseconds with a counter in the microseconds, so that 1,000
    /// consecutive values differ regardless of the clock.
    pub(super) fn next_stamp(&self, wall: i64) -> i64 {
        let number = i64::try_from(self.count % 1000).unwrap_or_default();
        wall - wall.rem_euclid(1000) + number
    }

    /// Records and returns a new write.
    pub(super) fn send(&mut self, purpose: Purpose, record: Record, at: Duration) -> Write {
        self.count += 1;
        self.refilled_at = self.refilled_at.max(at) + self.interval;
        let write = Write {
            id: self.count,
            purpose,
            record,
        };
        self.pending = Some(Sent {
            write: write.clone(),
            at,
        });
        write
    }

    /// Removes and returns the pending write with this ID, unless the watch has already confirmed it.
    pub(super) fn take_pending(&mut self, id: u64) -> Option<Sent> {
        self.pending.take_if(|sent| sent.write.id == id)
    }

    /// Removes and returns the pending or unconfirmed write that `record` shows.
    pub(super) fn take_confirmed(&mut self, record: &Record) -> Option<Sent> {
        let is_match = |sent: &Sent| {
            let written = &sent.write.record;
            sent.write.purpose != Purpose::Bid
                && (&written.holder, written.term, written.renewed)
                    == (&record.holder, record.term, record.renewed)
        };
        if let Some(sent) = self.pending.take_if(|sent| is_match(sent)) {
            return Some(sent);
        }
        let index = self.unconfirmed.iter().position(is_match)?;
        Some(self.unconfirmed.swap_remove(index))
    }

    /// Discards unconfirmed writes that are based on a superseded version, because they can no longer succeed.
    pub(super) fn discard_superseded(&mut self, latest: Option<&str>) {
        if let Some(latest) = latest {
            self.unconfirmed
                .retain(|sent| sent.write.record.version == latest);
        }
    }

    /// Records a write conflict. The watch has until `read_at` to deliver the current version.
    pub(super) fn record_conflict(&mut self, sent: Sent, read_at: Duration) {
        self.conflict = Some(Conflict {
            version: sent.write.record.version,
            read_at,
            reading: None,
            listed: None,
        });
        self.awaited_version = None;
    }

    /// Schedules an immediate read, because a list contradicts a write that the watch has not delivered yet.
    pub(super) fn verify_list(&mut self, lease: &Lease, now: Duration) {
        let Some(version) = &self.awaited_version else {
            return;
        };
        let conflict = self.conflict.get_or_insert_with(|| Conflict {
            version: version.clone(),
            read_at: now,
            reading: None,
            listed: None,
        });
        conflict.listed = Some(version_of(lease).to_owned());
        // The watch resumes from this list.
        self.skip(lease);
    }

    /// Records an observation that was skipped as stale.
    fn skip(&mut self, lease: &Lease) {
        if self.skipped.len() == MAX_SKIPPED {
            self.skipped.remove(0);
        }
        self.skipped.push(lease.clone());
    }

    /// Clears a conflict on any version other than the latest.
    pub(super) fn clear_stale_conflict(&mut self, latest: Option<&str>) {
        self.conflict
            .take_if(|conflict| Some(conflict.version.as_str()) != latest);
    }

    /// Returns the time at which to read the Lease if the watch delivers no event first.
    pub(super) fn next_read(&self) -> Option<Duration> {
        let conflict = self.conflict.as_ref();
        conflict
            .filter(|conflict| conflict.reading.is_none())
            .map(|conflict| conflict.read_at)
    }

    /// Starts a read if it is due, and returns its ID.
    pub(super) fn begin_read(&mut self, now: Duration) -> Option<u64> {
        self.next_read().filter(|at| *at <= now)?;
        self.reads += 1;
        let number = self.reads;
        self.conflict.as_mut()?.reading = Some(number);
        Some(number)
    }

    /// Completes a read and returns the conflict that caused it. Returns `None` if a newer watch event has resolved the
    /// conflict.
    pub(super) fn end_read(&mut self, number: u64) -> Option<Conflict> {
        self.conflict
            .take_if(|conflict| conflict.reading == Some(number))
    }

    /// Schedules a retry of a failed read.
    pub(super) fn retry_read(&mut self, number: u64, retry_at: Duration) {
        if let Some(conflict) = &mut self.conflict
            && conflict.reading == Some(number)
        {
            (conflict.reading, conflict.read_at) = (None, retry_at);
        }
    }

    /// Records a write with an unknown outcome.
    pub(super) fn mark_unconfirmed(&mut self, sent: Sent) {
        if self.unconfirmed.len() == MAX_UNCONFIRMED {
            // Keep the writes from the start and the end of an outage, which may have been applied.
            self.unconfirmed.remove(MAX_UNCONFIRMED / 2);
        }
        self.unconfirmed.push(sent);
    }

    /// Returns whether a watch event predates the last write, and records such an event as skipped.
    ///
    /// Events arrive in order, so the wait ends when the watch delivers the written version.
    pub(super) fn are_newer_than(&mut self, lease: &Lease, observed_by: ObservedBy) -> bool {
        if observed_by == ObservedBy::Changed
            && let Some(awaited_version) = &self.awaited_version
            && !matches!(lease, Lease::Present(record) if record.version == *awaited_version)
        {
            self.skip(lease);
            return true;
        }
        if self.awaited_version.take().as_deref() == Some(version_of(lease)) {
            // The skipped events and any contradicting list were indeed stale.
            self.skipped.clear();
            self.conflict.take_if(|conflict| conflict.listed.is_some());
        }
        false
    }
}

/// Returns the observed version, or an empty string if the Lease does not exist.
pub(super) fn version_of(lease: &Lease) -> &str {
    match lease {
        Lease::Present(record) => &record.version,
        Lease::Absent | Lease::Unknown => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(version: &str, term: u64) -> Record {
        Record {
            version: version.into(),
            term,
            ..Record::default()
        }
    }

    fn send(writes: &mut WriteTracker, version: &str, term: u64) -> Write {
        writes.send(Purpose::Renew, record(version, term), Duration::ZERO)
    }

    #[test]
    fn renew_times_are_unique_despite_clock_jumps() {
        let mut writes = WriteTracker::default();
        let walls = [7_000_000, 7_000_000, 3_000_000, 20_000_000];
        let stamps = walls.map(|wall| {
            send(&mut writes, "1", 1);
            writes.next_stamp(wall)
        });
        for (wall, stamp) in walls.into_iter().zip(stamps) {
            assert_eq!(stamp / 1000, wall / 1000, "to the millisecond");
        }
        let mut all = std::collections::BTreeSet::new();
        for _ in 0..1000 {
            send(&mut writes, "1", 1);
            assert!(all.insert(writes.next_stamp(7_000_000)));
        }
    }

    #[test]
    fn next_write_waits_for_response_and_conflict_resolution() {
        let mut writes = WriteTracker::default();
        let write = send(&mut writes, "1", 1);
        assert_eq!(writes.next_write_at("1"), None);
        assert_eq!(writes.take_pending(write.id + 1), None);
        let sent = writes.take_pending(write.id).expect("the write");
        assert_eq!(writes.next_write_at("1"), Some(Duration::ZERO));
        writes.record_conflict(sent, Duration::from_secs(2));
        assert_eq!(writes.next_write_at("1"), None);
        assert_eq!(writes.next_write_at("2"), Some(Duration::ZERO));
        assert_eq!(writes.begin_read(Duration::from_secs(1)), None);
        let read = writes.begin_read(Duration::from_secs(2)).expect("a read");
        assert_eq!(writes.next_read(), None, "one at a time");
        writes.retry_read(read, Duration::from_secs(4));
        assert_eq!(writes.next_read(), Some(Duration::from_secs(4)));
        let read = writes.begin_read(Duration::from_secs(4)).expect("a read");
        assert_eq!(writes.end_read(read - 1), None);
        assert!(writes.end_read(read).is_some());
        assert_eq!(writes.next_write_at("1"), Some(Duration::ZERO));
    }

    #[test]
    fn observation_confirms_pending_or_unconfirmed_write_once() {
        let mut writes = WriteTracker::default();
        let first = send(&mut writes, "1", 1);
        let sent = writes.take_pending(first.id).expect("the write");
        writes.mark_unconfirmed(sent);
        send(&mut writes, "1", 2);
        for term in [1, 2] {
            let seen = record("2", term);
            let confirmed = writes.take_confirmed(&seen).expect("a write");
            assert_eq!(confirmed.write.record.term, term);
            assert_eq!(writes.take_confirmed(&seen), None);
        }
    }

    #[test]
    fn discards_unconfirmed_writes_on_superseded_version() {
        let mut writes = WriteTracker::default();
        for version in ["1", "2"] {
            let write = send(&mut writes, version, 1);
            let sent = writes.take_pending(write.id).expect("the write");
            writes.mark_unconfirmed(sent);
        }
        writes.discard_superseded(None);
        assert_eq!(writes.unconfirmed.len(), 2);
        writes.discard_superseded(Some("2"));
        assert_eq!(writes.unconfirmed.len(), 1);
        assert_eq!(writes.unconfirmed[0].write.record.version, "2");
    }

    #[test]
    fn skips_watch_events_until_own_write_arrives() {
        let seen = |version: &str| Lease::Present(record(version, 1));
        let mut writes = WriteTracker::default();
        assert!(!writes.are_newer_than(&seen("1"), ObservedBy::Changed));
        writes.awaited_version = Some("3".into());
        assert!(writes.are_newer_than(&seen("2"), ObservedBy::Changed));
        assert!(!writes.are_newer_than(&seen("3"), ObservedBy::Changed));
        assert!(!writes.are_newer_than(&seen("4"), ObservedBy::Changed));
        writes.awaited_version = Some("5".into());
        assert!(!writes.are_newer_than(&seen("4"), ObservedBy::Listed));
        assert_eq!(writes.awaited_version, None);
    }
}
