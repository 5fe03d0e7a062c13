//! Builds Lease writes, and handles the results of writes and reads.

use std::time::Duration;

use super::writes::{Sent, version_of};
use super::{LeaderElector, State};
use crate::lead::Lead;
use crate::{Lease, Leaving, Moment, Notice, Output, Purpose, Record, Sighting, WriteOutcome};

impl LeaderElector {
    /// Returns the earliest time for a write, or `None` while waiting for a response or a newer version.
    pub(super) fn may_write_from(&self) -> Option<Duration> {
        if self.candidate.leaving == Some(Leaving::Gone) {
            return None;
        }
        self.writes.next_over(self.sight.newest_version()?)
    }

    /// Sends a write based on the latest observed Lease, if a write is allowed now.
    pub(super) fn write(&mut self, purpose: Purpose, now: Moment, outputs: &mut Vec<Output>) {
        if self.may_write_from().is_none_or(|at| at > now.boot) {
            return;
        }
        let seen = self.sight.record().cloned().unwrap_or_default();
        let mut record = match purpose {
            Purpose::Acquire => {
                let Some(term) = self.next_term() else {
                    return;
                };
                let asked = seen.transfer.as_ref();
                self.by_transfer =
                    asked.is_some_and(|asked| asked.term.checked_add(1) == Some(term));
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
        let Some(sent) = self.writes.take_answered(id) else {
            // The watch has already confirmed the write.
            return;
        };
        match outcome {
            WriteOutcome::Ok(version) => {
                self.in_vain = false;
                // Skip this if the watch was faster than the response and has delivered this write or a newer version.
                if self.sight.newest_version() == Some(sent.write.record.version.as_str()) {
                    let record = Record {
                        version: version.clone(),
                        ..sent.write.record.clone()
                    };
                    self.sight.see(Lease::Present(record), now.boot);
                    self.writes.echo = Some(version.clone());
                    self.writes.forget_refuted(self.sight.newest_version());
                    // Any contradicting list was stale.
                    self.writes.forget_refusal(self.sight.newest_version());
                }
                self.succeeded(sent, version, now, outputs);
                self.compare(now, outputs);
            }
            WriteOutcome::Conflict => {
                let read_at = now.boot + self.times.retry_period;
                // The request may have been delivered twice and succeeded the first time.
                self.writes.doubt(sent.clone());
                self.writes.refuse(sent, read_at);
                self.writes.forget_refusal(self.sight.newest_version());
                self.writes.next_at = now.boot;
            }
            WriteOutcome::Refused => {
                self.in_vain = sent.write.purpose == Purpose::Release;
                self.writes.next_at = now.boot.max(sent.at + self.times.retry_period);
            }
            WriteOutcome::Unknown => {
                self.writes.next_at = now.boot.max(sent.at + self.times.retry_period);
                self.writes.doubt(sent);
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
        let lease = lease.filter(|lease| self.takes(lease));
        let Some(lease) = lease else {
            let again = now.boot + self.times.retry_period;
            self.writes.read_in_vain(number, again);
            return;
        };
        let Some(refused) = self.writes.end_read(number) else {
            return;
        };
        let read = version_of(&lease).to_owned();
        // Check whether the watch has delivered this version or resumes from it.
        let was_seen = match (&refused.listed, self.writes.echo.take()) {
            (Some(listed), _) if *listed == read => true,
            (_, Some(echo)) if echo == read => false,
            _ => self.sight.newest_version() == Some(&read),
        };
        let mut passed = std::mem::take(&mut self.writes.passed).into_iter();
        self.on_seen(lease, Sighting::Listed, now, outputs);
        self.writes.next_at = now.boot;
        if passed.any(|passed| version_of(&passed) == read) {
            // The watch was not lagging, so replay the later events.
            for later in passed {
                self.on_seen(later, Sighting::Changed, now, outputs);
            }
        } else if matches!(self.state, State::Leading(_)) && !was_seen && !read.is_empty() {
            // Until a lagging watch reaches this version, its events are stale and must not end leadership.
            self.writes.echo = Some(read);
        }
    }

    /// Simulates the flawed assumption that versions only increase.
    #[cfg(test)]
    fn takes(&self, lease: &Lease) -> bool {
        let number = |version: &str| version.parse::<u64>().unwrap_or_default();
        let flawed = self.flaw == Some(crate::tests::Flaw::TakesOnlyNewerVersions);
        match (lease, self.sight.newest_version()) {
            (Lease::Present(record), Some(known)) if flawed => {
                number(&record.version) > number(known)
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
                outputs.push(Output::Tell(Notice::Released { term }));
                self.state = State::Following;
                self.writes.next_at = now.boot;
            }
            Purpose::Renew => {
                if let State::Leading(lead) = &mut self.state {
                    lead.renewed_at = lead.renewed_at.max(sent_at);
                    self.writes.next_at = sent_at + self.times.renew_period;
                }
            }
            Purpose::Acquire => {
                self.sight.is_usurped = false;
                self.writes.next_at = sent_at + self.times.renew_period;
                let fence = version;
                if let State::Leading(lead) = &mut self.state {
                    lead.renewed_at = lead.renewed_at.max(sent_at);
                    (lead.term, lead.fence) = (term, fence.clone());
                } else if now.boot < sent_at + self.times.renew_deadline && self.is_fit(now) {
                    self.holder = None;
                    self.state = State::Leading(Lead {
                        term,
                        fence: fence.clone(),
                        renewed_at: sent_at,
                        failures: self.candidate.failures,
                        stays_until: if self.by_transfer {
                            now.boot + self.times.lease_duration
                        } else {
                            now.boot
                        },
                        ending: None,
                    });
                } else {
                    // The confirmation is too late, or the candidate is no longer eligible. Release the Lease.
                    self.state = State::Releasing;
                    self.writes.next_at = now.boot;
                    return;
                }
                outputs.push(Output::Tell(Notice::Leading { term, fence }));
            }
        }
    }

    /// Returns the start time of a successful write's lease. This is the send time, because other members may observe
    /// the write that early.
    #[cfg_attr(
        not(test),
        expect(clippy::unused_self, reason = "only test builds read the injected flaw")
    )]
    fn counted_from(&self, sent: &Sent, now: Moment) -> Duration {
        #[cfg(test)]
        if self.flaw == Some(crate::tests::Flaw::CountsFromTheAnswer) {
            return now.boot;
        }
        sent.at.min(now.boot)
    }
}
