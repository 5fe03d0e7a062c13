//! Tracks the latest Lease record, the local time of its last change, and the highest observed term.

use std::time::Duration;

use super::{Lease, Record};

/// The maximum `leaseDurationSeconds` that a candidate honors in an observed Lease.
///
/// This is the maximum of the `lease-duration` setting, and a manual edit must not block elections for years.
const MAX_LEASE_DURATION: Duration = Duration::from_secs(300);

/// The highest term. After this term, no candidate can acquire the Lease until it is recreated.
///
/// `leaseTransitions` is a non-negative `int32`, which lasts for 68 years at one election per second.
const LAST_TERM: u64 = 2_147_483_647;

/// The latest observation of the Lease.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct ObservedLease {
    pub(super) lease: Lease,
    /// The time of the last observed change that a holder could have made.
    pub(super) since: Duration,
    pub(super) highest_term: u64,
    /// The UID of the Lease that reached the highest term.
    exhausted: Option<String>,
    /// Whether another client changed the holder before the Lease expired. The previous holder may still act as the
    /// leader.
    pub(super) is_usurped: bool,
    /// The number of times that terms were reset because an administrator recreated an exhausted Lease.
    pub(super) era: u64,
}

impl ObservedLease {
    /// Records an observation.
    ///
    /// Every change except to the bids restarts the expiry timer. This includes deletions and manual edits, because the
    /// previous holder may still act as the leader.
    pub(super) fn observe(&mut self, lease: Lease, now: Duration) {
        if !self.is_unchanged(&lease) {
            self.since = now;
        }
        if let Lease::Present(record) = &lease {
            self.highest_term = self.highest_term.max(record.term);
            if record.term >= LAST_TERM {
                self.exhausted = Some(record.uid.clone());
            }
        }
        self.lease = lease;
    }

    /// Returns whether `lease` has the same holder, term, renew time, duration and release marker.
    pub(super) fn is_unchanged(&self, lease: &Lease) -> bool {
        match (&self.lease, lease) {
            (Lease::Present(old), Lease::Present(new)) => is_same_holding(old, new),
            (Lease::Absent, Lease::Absent) => true,
            _ => false,
        }
    }

    pub(super) fn record(&self) -> Option<&Record> {
        match &self.lease {
            Lease::Present(record) => Some(record),
            Lease::Unknown | Lease::Absent => None,
        }
    }

    /// Returns the base version for the next write, which is empty if the Lease does not exist.
    pub(super) fn latest_version(&self) -> Option<&str> {
        match &self.lease {
            Lease::Present(record) => Some(&record.version),
            Lease::Absent => Some(""),
            Lease::Unknown => None,
        }
    }

    pub(super) fn is_known(&self) -> bool {
        self.lease != Lease::Unknown
    }

    /// Returns the highest observed term plus 1, even if the Lease was recreated. Returns `None` if the terms are
    /// exhausted.
    pub(super) fn next_term(&self) -> Option<u64> {
        (self.highest_term < LAST_TERM).then_some(self.highest_term + 1)
    }

    /// Returns whether the exhausted Lease was deleted or replaced.
    pub(super) fn can_reset_terms(&self) -> bool {
        let Some(exhausted) = &self.exhausted else {
            return false;
        };
        match &self.lease {
            Lease::Unknown => false,
            Lease::Absent => true,
            Lease::Present(record) => record.uid != *exhausted && record.term < LAST_TERM,
        }
    }

    /// Restarts counting terms from the current Lease.
    pub(super) fn reset_terms(&mut self) {
        self.highest_term = self.record().map_or(0, |record| record.term);
        self.exhausted = None;
        self.era += 1;
    }

    /// Returns the time from which the Lease can be acquired unless it changes, or `None` if it has not been observed.
    pub(super) fn available_from(&self, own_duration: Duration) -> Option<Duration> {
        match &self.lease {
            Lease::Unknown => None,
            Lease::Present(record) if record.is_released() && record.term >= self.highest_term => {
                Some(self.since)
            }
            Lease::Present(record) => {
                Some(self.since + own_duration.max(record.duration.min(MAX_LEASE_DURATION)))
            }
            Lease::Absent => Some(self.since + own_duration),
        }
    }
}

fn is_same_holding(old: &Record, new: &Record) -> bool {
    (
        &old.holder,
        old.term,
        old.renewed,
        old.duration,
        old.released,
    ) == (
        &new.holder,
        new.term,
        new.renewed,
        new.duration,
        new.released,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);
    const OWN: Duration = Duration::from_secs(15);

    fn held(renewed: i64) -> Record {
        Record {
            version: renewed.to_string(),
            holder: "a".into(),
            term: 3,
            duration: OWN,
            renewed,
            ..Record::default()
        }
    }

    fn observed_at(lease: Lease, at: Duration) -> ObservedLease {
        let mut observed = ObservedLease::default();
        observed.observe(lease, at);
        observed
    }

    #[test]
    fn lease_expires_without_observed_renewal() {
        let mut observed = observed_at(Lease::Present(held(1)), 10 * S);
        assert_eq!(observed.available_from(OWN), Some(25 * S));
        observed.observe(Lease::Present(held(1)), 12 * S);
        assert_eq!(
            observed.available_from(OWN),
            Some(25 * S),
            "an unchanged observation does not extend the Lease"
        );
        observed.observe(Lease::Present(held(2)), 15 * S);
        assert_eq!(observed.available_from(OWN), Some(30 * S));
    }

    #[test]
    fn expiry_uses_longer_duration_up_to_maximum() {
        let with = |duration| Record {
            duration,
            ..held(1)
        };
        let available =
            |duration| observed_at(Lease::Present(with(duration)), S).available_from(OWN);
        assert_eq!(available(Duration::ZERO), Some(16 * S));
        assert_eq!(available(20 * S), Some(21 * S));
        assert_eq!(available(Duration::from_secs(u64::MAX)), Some(301 * S));
    }

    #[test]
    fn released_lease_is_available_but_cleared_must_expire() {
        let released = Record {
            holder: String::new(),
            released: Some(3),
            ..held(1)
        };
        let emptied = Record {
            released: None,
            ..released.clone()
        };
        let other_term = Record {
            released: Some(2),
            ..released.clone()
        };
        let available =
            |record: &Record| observed_at(Lease::Present(record.clone()), S).available_from(OWN);
        assert_eq!(available(&released), Some(S));
        assert_eq!(available(&emptied), Some(16 * S));
        assert_eq!(available(&other_term), Some(16 * S));
    }

    #[test]
    fn bids_do_not_extend_lease() {
        let mut observed = observed_at(Lease::Present(held(1)), S);
        let bid = Record {
            version: "9".into(),
            bids: "4 1@b".parse().expect("infallible"),
            ..held(1)
        };
        observed.observe(Lease::Present(bid), 5 * S);
        assert_eq!(observed.available_from(OWN), Some(16 * S));
        assert_eq!(
            observed.record().map(|record| record.version.as_str()),
            Some("9")
        );
    }

    #[test]
    fn recreated_lease_must_expire_and_continues_term() {
        let mut observed = observed_at(Lease::Present(held(1)), S);
        observed.observe(Lease::Absent, 5 * S);
        observed.observe(Lease::Absent, 6 * S);
        assert_eq!(observed.available_from(OWN), Some(20 * S));
        observed.observe(
            Lease::Present(Record {
                released: Some(0),
                ..Record::default()
            }),
            7 * S,
        );
        assert_eq!(
            observed.available_from(OWN),
            Some(22 * S),
            "a release of an older term does not release the highest term"
        );
        assert_eq!(observed.next_term(), Some(4));
    }

    #[test]
    fn exhausted_terms_reset_only_after_lease_deletion() {
        let last = |uid: &str, term| {
            Lease::Present(Record {
                uid: uid.into(),
                term,
                ..held(1)
            })
        };
        let mut observed = observed_at(last("u", LAST_TERM), S);
        assert_eq!(observed.next_term(), None);
        observed.observe(last("u", 3), 2 * S);
        assert!(!observed.can_reset_terms(), "the same Lease, edited");
        observed.observe(last("v", 3), 3 * S);
        assert!(observed.can_reset_terms());
        observed.reset_terms();
        assert_eq!((observed.next_term(), observed.era), (Some(4), 1));
        assert!(!observed.can_reset_terms());
        let mut observed = observed_at(last("u", LAST_TERM), S);
        observed.observe(Lease::Absent, 2 * S);
        assert!(observed.can_reset_terms());
    }
}
