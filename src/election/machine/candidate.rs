//! Implements the follower's transitions: releasing a leftover Lease, bidding, and acquiring an expired or released
//! Lease.

use std::time::Duration;

use super::{LeaderElector, State};
use crate::bids::{Bid, Standing};
use crate::{Bids, Moment, Notice, Output, Purpose, Suitability};

/// The delay between ranks. The candidate of rank k acquires after (k + 1) delays, or after a pseudorandom fraction of
/// a delay if it has no `suitability` hook.
///
/// Long enough for a write to reach the other candidates, and short enough to elect a leader within half a second.
pub(super) const RANK_DELAY: Duration = Duration::from_millis(150);
/// The number of additional ranks for a candidate that should lead only if no other can, such as a member without data.
///
/// The bids of the others can take longer than one delay if the API server is slow.
const LAST_RESORT_RANKS: u32 = 7;
/// How long other candidates wait for the target Pod of a leadership transfer.
const TRANSFER_HEAD_START: Duration = Duration::from_secs(2);

impl LeaderElector {
    pub(super) fn while_following(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        if let Some(record) = self.observed.record()
            && self.may_release(record)
        {
            if record.holder != self.name {
                outputs.push(Output::Notify(Notice::Predecessor {
                    holder: record.holder.clone(),
                    term: record.term,
                }));
            }
            self.state = State::Releasing;
            self.write(Purpose::Release, now, outputs);
            return;
        }
        if self.observed.can_reset_terms() {
            self.observed.reset_terms();
        }
        let is_available = self.available_from().is_some_and(|at| at <= now.boot);
        if !is_available || !self.is_eligible(now) || self.next_term().is_none() {
            self.state = State::Following;
            return;
        }
        let since = match self.state {
            State::Campaigning(since) => since,
            _ => now.boot,
        };
        self.state = State::Campaigning(since);
        if self.acquires_at(since) <= now.boot {
            self.write(Purpose::Acquire, now, outputs);
        } else if self.raised_bids().is_some() {
            self.write(Purpose::Bid, now, outputs);
        }
    }

    pub(super) fn while_releasing(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        let is_releasable = self
            .observed
            .record()
            .is_some_and(|record| self.may_release(record));
        if is_releasable {
            self.write(Purpose::Release, now, outputs);
        } else {
            self.state = State::Following;
        }
    }

    pub(super) fn is_eligible(&self, now: Moment) -> bool {
        let candidate = &self.candidate;
        // The last leader has the latest data, but it must not exclude the others forever if it is broken.
        let was_last_leader = self
            .writes
            .held
            .is_some_and(|(term, _)| term == self.observed.highest_term);
        // This function also runs after the acquiring write, when the Lease is no longer available.
        let is_holder = self
            .observed
            .record()
            .is_some_and(|it| it.holder == self.name);
        let has_data = (was_last_leader && (self.health.step_downs < 2 || is_holder))
            || self.bid().is_some_and(|bid| bid.suitability > 0);
        let is_overdue = self.open_to_all_from().is_some_and(|at| at <= now.boot);
        candidate.rendered
            && (has_data || is_overdue || !candidate.health.is_failing())
            && !candidate.down
            && candidate.leaving.is_none()
            && self.eligible_after <= now.boot
    }

    /// Returns when even an unhealthy member without data becomes a candidate. No better member has acquired the Lease
    /// by then, and a follower may be unable to recover without a leader.
    pub(super) fn open_to_all_from(&self) -> Option<Duration> {
        Some(self.available_from()? + self.times.lease_duration)
    }

    /// Returns the earliest acquisition time for a candidate that has been campaigning since `since`.
    pub(super) fn acquires_at(&self, since: Duration) -> Duration {
        let record = self.observed.record();
        let Some(term) = self.observed.next_term() else {
            return Duration::MAX;
        };
        let requested = record
            .and_then(|record| record.transfer.as_ref())
            .filter(|transfer| {
                transfer.term.checked_add(1) == Some(term) && !transfer.to.is_empty()
            });
        let has_stepped_down = self.health.stepped_down_in.is_some();
        let (mut wait, is_last_resort) = match self.bid() {
            Some(bid) => {
                let mut rank = record.map_or(0, |record| record.bids.rank(term, bid, &self.name));
                let is_last_resort = bid.suitability == 0 || has_stepped_down;
                // The higher bid can be a last resort too, whose bidder began to wait later.
                if is_last_resort && rank > 0 {
                    rank += LAST_RESORT_RANKS;
                }
                (
                    self.step.saturating_mul(rank.saturating_add(1)),
                    is_last_resort,
                )
            }
            None => (
                self.jitter(term),
                self.candidate.health.is_failing() || has_stepped_down,
            ),
        };
        if is_last_resort {
            wait += self.step * LAST_RESORT_RANKS;
        }
        if self.bid().is_some() {
            wait += self.bidding_period;
        }
        match requested {
            Some(requested) if requested.to == self.me.pod => since,
            Some(_) => since + TRANSFER_HEAD_START + wait,
            None => since + wait,
        }
    }

    fn standing(&self) -> Standing {
        self.health.standing(self.candidate.health)
    }

    fn bid(&self) -> Option<Bid> {
        match self.candidate.suitability {
            Suitability::NoHook => None,
            Suitability::Value(suitability) => Some(Bid {
                suitability,
                standing: self.standing(),
            }),
        }
    }

    /// Returns a fraction of the rank delay that varies by candidate and term, so that candidates do not write
    /// simultaneously.
    fn jitter(&self, term: u64) -> Duration {
        let bytes = self.name.bytes().chain(term.to_le_bytes());
        let hash = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        let part = u32::try_from((hash >> 32) & 0x3ff).unwrap_or_default();
        self.step.saturating_mul(part) / 1024
    }

    pub(super) fn raised_bids(&self) -> Option<Bids> {
        let record = self.observed.record()?;
        let term = self.observed.next_term()?;
        record.bids.raised(term, self.bid()?, &self.name)
    }

    /// Returns the bids to store on acquisition, which contain only the new leader's suitability.
    pub(super) fn own_bid(&self, term: u64) -> Bids {
        self.bid().map_or_else(Bids::default, |bid| Bids {
            term,
            bids: vec![(bid, self.name.clone())],
        })
    }

    pub(super) fn available_from(&self) -> Option<Duration> {
        #[cfg(test)]
        if self.flaw == Some(crate::tests::Flaw::AcquiresClearedLease)
            && self
                .observed
                .record()
                .is_some_and(|record| record.holder.is_empty())
        {
            return Some(Duration::ZERO);
        }
        self.observed.available_from(self.times.lease_duration)
    }

    pub(super) fn next_term(&self) -> Option<u64> {
        #[cfg(test)]
        if self.flaw == Some(crate::tests::Flaw::ReusesTerm) {
            return Some(self.observed.highest_term);
        }
        self.observed.next_term()
    }
}
