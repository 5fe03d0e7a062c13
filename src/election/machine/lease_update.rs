//! Builds Lease writes, and handles the results of writes and reads.

use std::time::Duration;

use super::write_tracker::{Sent, version_of};
use super::{LeaderElector, State};
use crate::leadership::HeldLease;
use crate::{Lease, Leaving, Moment, Notice, ObservedBy, Output, Purpose, Record, WriteOutcome};

impl LeaderElector {
    /// Returns the earliest time for a write, or `None` while waiting for a response or a newer version.
    pub(super) fn may_write_from(&self) -> Option<Duration> {
        if self.candidate.leaving == Some(Leaving::Gone) {
            return None;
        }
        self.writes.next_write_at(self.observed.latest_version()?)
    }

    /// Sends a write based on the latest observed Lease, if a write is allowed now.
    pub(super) fn write(&mut self, purpose: Purpose, now: Moment, outputs: &mut Vec<Output>) {
        if self.may_write_from().is_none_or(|at| at > now.boot) {
            return;
        }
        let seen = self.observed.record().cloned().unwrap_or_default();
        let mut record = match purpose {
            Purpose::Acquire => {
                let Some(term) = self.next_term() else {
                    return;
                };
                let requested = seen.transfer.as_ref();
                self.by_transfer =
                    requested.is_some_and(|requested| requested.term.checked_add(1) == Some(term));
                Record {
                    version: seen.version,
                    holder: self.name.clone(),
                    term,
                    bids: self.own_bid(term),
                    ..Record::default()
                }
            }
            Purpose::Renew => seen,
            Purpose::Release => Record {
                holder: String::new(),
                released: Some(seen.term),
                ..seen
            },
            Purpose::Bid => match self.raised_bids() {
                Some(bids) => Record { bids, ..seen },
                None => return,
            },
        };
        if purpose != Purpose::Bid {
            record.renewed = self.writes.next_stamp(now.wall);
            record.duration = self.times.lease_duration;
        }
        let write = self.writes.send(purpose, record, now.boot);
        outputs.push(Output::Write(write));
    }

    pub(super) fn on_written(
        &mut self,
        id: u64,
        outcome: WriteOutcome,
        now: Moment,
        outputs: &mut Vec<Output>,
    ) {
        let Some(sent) = self.writes.take_pending(id) else {
            // The watch has already confirmed the write.
            return;
        };
        match outcome {
            WriteOutcome::Ok(version) => {
                self.release_forbidden = false;
                // Skip this if the watch was faster than the response and has delivered this write or a newer version.
                if self.observed.latest_version() == Some(sent.write.record.version.as_str()) {
                    let record = Record {
                        version: version.clone(),
                        ..sent.write.record.clone()
                    };
                    self.observed.observe(Lease::Present(record), now.boot);
                    self.writes.awaited_version = Some(version.clone());
                    self.writes
                        .discard_superseded(self.observed.latest_version());
                    // Any contradicting list was stale.
                    self.writes
                        .clear_stale_conflict(self.observed.latest_version());
                }
                self.succeeded(sent, version, now, outputs);
                self.compare(now, outputs);
            }
            WriteOutcome::Conflict => {
                let read_at = now.boot + self.times.retry_period;
                // The request may have been delivered twice and succeeded the first time.
                self.writes.mark_unconfirmed(sent.clone());
                self.writes.record_conflict(sent, read_at);
                self.writes
                    .clear_stale_conflict(self.observed.latest_version());
                self.writes.next_at = now.boot;
            }
            WriteOutcome::Forbidden => {
                self.release_forbidden = sent.write.purpose == Purpose::Release;
                self.writes.next_at = now.boot.max(sent.at + self.times.retry_period);
            }
            WriteOutcome::Unknown => {
                self.writes.next_at = now.boot.max(sent.at + self.times.retry_period);
                self.writes.mark_unconfirmed(sent);
            }
        }
    }

    /// Returns the time at which to read the Lease to resolve a conflict that the watch has not resolved.
    pub(super) fn next_read(&self) -> Option<Duration> {
        #[cfg(test)]
        if self.flaw == Some(crate::tests::Flaw::NeverReads) {
            return None;
        }
        if self.candidate.leaving == Some(Leaving::Gone) {
            return None;
        }
        self.writes.next_read()
    }

    pub(super) fn read_when_due(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        if self.next_read().is_some()
            && let Some(number) = self.writes.begin_read(now.boot)
        {
            outputs.push(Output::Read(number));
        }
    }

    /// Accepts the result of a read even if its version is lower, because etcd may have been restored from a backup.
    pub(super) fn on_read(
        &mut self,
        number: u64,
        lease: Option<Lease>,
        now: Moment,
        outputs: &mut Vec<Output>,
    ) {
        #[cfg(test)]
        let lease = lease.filter(|lease| self.accepts(lease));
        let Some(lease) = lease else {
            let retry_at = now.boot + self.times.retry_period;
            self.writes.retry_read(number, retry_at);
            return;
        };
        let Some(conflict) = self.writes.end_read(number) else {
            return;
        };
        let read = version_of(&lease).to_owned();
        // Check whether the watch has delivered this version or resumes from it.
        let was_seen = match (&conflict.listed, self.writes.awaited_version.take()) {
            (Some(listed), _) if *listed == read => true,
            (_, Some(echo)) if echo == read => false,
            _ => self.observed.latest_version() == Some(&read),
        };
        let mut skipped = std::mem::take(&mut self.writes.skipped).into_iter();
        self.on_observed(lease, ObservedBy::Listed, now, outputs);
        self.writes.next_at = now.boot;
        if skipped.any(|skipped| version_of(&skipped) == read) {
            // The watch was not lagging, so replay the later events.
            for later in skipped {
                self.on_observed(later, ObservedBy::Changed, now, outputs);
            }
        } else if matches!(self.state, State::Leading(_)) && !was_seen && !read.is_empty() {
            // Until a lagging watch reaches this version, its events are stale and must not end leadership.
            self.writes.awaited_version = Some(read);
        }
    }

    /// Simulates the flawed assumption that versions only increase.
    #[cfg(test)]
    fn accepts(&self, lease: &Lease) -> bool {
        let number = |version: &str| version.parse::<u64>().unwrap_or_default();
        let flawed = self.flaw == Some(crate::tests::Flaw::AcceptsOnlyNewerVersions);
        match (lease, self.observed.latest_version()) {
            (Lease::Present(record), Some(latest)) if flawed => {
                number(&record.version) > number(latest)
            }
            _ => true,
        }
    }

    pub(super) fn succeeded(
        &mut self,
        sent: Sent,
        version: String,
        now: Moment,
        outputs: &mut Vec<Output>,
    ) {
        let sent_at = self.counted_from(&sent, now);
        let term = sent.write.record.term;
        if matches!(sent.write.purpose, Purpose::Acquire | Purpose::Renew) {
            self.writes.held = Some((term, sent.write.record.renewed));
        }
        match sent.write.purpose {
            Purpose::Bid => self.writes.next_at = now.boot,
            // Ignore a late release result if this member has acquired the Lease again.
            Purpose::Release if matches!(self.state, State::Leading(_)) => {}
            Purpose::Release => {
                outputs.push(Output::Notify(Notice::Released { term }));
                self.state = State::Following;
                self.writes.next_at = now.boot;
            }
            Purpose::Renew => {
                if let State::Leading(held) = &mut self.state {
                    held.renewed_at = held.renewed_at.max(sent_at);
                    self.writes.next_at = sent_at + self.times.renew_period;
                }
            }
            Purpose::Acquire => {
                self.observed.is_usurped = false;
                self.writes.next_at = sent_at + self.times.renew_period;
                let acquire_version = version;
                if let State::Leading(held) = &mut self.state {
                    held.renewed_at = held.renewed_at.max(sent_at);
                    (held.term, held.acquire_version) = (term, acquire_version.clone());
                } else if now.boot < sent_at + self.times.renew_deadline && self.is_eligible(now) {
                    self.holder = None;
                    self.state = State::Leading(HeldLease {
                        term,
                        acquire_version: acquire_version.clone(),
                        renewed_at: sent_at,
                        failures: self.candidate.failures,
                        transfer_not_before: if self.by_transfer {
                            now.boot + self.times.lease_duration
                        } else {
                            now.boot
                        },
                        demotion: None,
                    });
                } else {
                    // The confirmation is too late, or the candidate is no longer eligible. Release the Lease.
                    self.state = State::Releasing;
                    self.writes.next_at = now.boot;
                    return;
                }
                outputs.push(Output::Notify(Notice::Leading {
                    term,
                    acquire_version,
                }));
            }
        }
    }

    /// Returns the start time of a successful write's lease. This is the send time, because other members may observe
    /// the write that early.
    #[cfg_attr(
        not(test),
        expect(
            clippy::unused_self,
            reason = "only test builds read the injected flaw"
        )
    )]
    fn counted_from(&self, sent: &Sent, now: Moment) -> Duration {
        #[cfg(test)]
        if self.flaw == Some(crate::tests::Flaw::CountsFromResponse) {
            return now.boot;
        }
        sent.at.min(now.boot)
    }
}
