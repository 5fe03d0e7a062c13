//! Defines the elector's state and its transition function, [`LeaderElector::step`].

mod candidate;
#[cfg(test)]
pub(super) mod canonical;
mod leader;
mod lease_update;
mod queries;
mod write_tracker;

use std::time::Duration;

use candidate::RANK_DELAY;
use write_tracker::{WriteTracker, version_of};

use super::health::HealthHistory;
use super::leadership::HeldLease;
use super::observed::ObservedLease;
use super::{Candidate, HolderIdentity, Input, Lease, Moment, Notice, ObservedBy, Output, Record};
use crate::LeaseTimes;

/// How long candidates with a `suitability` hook only bid, before the delays of their ranks begin.
///
/// The hook runs again when an election begins. At the limit, a member with a slower hook uses its previous value.
const BIDDING_PERIOD: Duration = Duration::from_secs(1);
/// How long a leader can fail to promote its program.
///
/// The cause, such as a full disk or an invalid local file, may affect only this member. At the limit, the leader steps
/// down and waits for one lease duration before it tries to acquire the Lease again.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The election state machine of a single candidate. See the crate documentation for the theory of operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LeaderElector {
    me: HolderIdentity,
    /// `me`, formatted as a holder identity.
    name: String,
    times: LeaseTimes,
    step: Duration,
    bidding_period: Duration,
    /// The timeout for a stuck promotion.
    stuck: Duration,
    /// The time of the last step, which handled all deadlines up to that time.
    stepped_at: Duration,
    observed: ObservedLease,
    watch_failing: bool,
    candidate: Candidate,
    health: HealthHistory,
    /// The term in which promotion is stuck, and the time at which it became stuck.
    stuck_since: Option<(u64, Duration)>,
    state: State,
    writes: WriteTracker,
    eligible_after: Duration,
    /// Whether the term being acquired follows a transfer.
    by_transfer: bool,
    /// Whether the last release was rejected for lack of permission.
    release_forbidden: bool,
    /// The last known holder and its term, retained until a successor is known.
    holder: Option<(String, u64)>,
    #[cfg(test)]
    pub(super) flaw: Option<super::tests::Flaw>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum State {
    Following,
    /// Trying to acquire the Lease since this time.
    Campaigning(Duration),
    Leading(HeldLease),
    /// The Lease names this run or a previous run of this container, but the program is not the leader.
    Releasing,
}

impl LeaderElector {
    /// Creates an elector that has not observed the Lease yet.
    pub fn new(me: HolderIdentity, times: LeaseTimes) -> LeaderElector {
        LeaderElector {
            name: me.to_string(),
            me,
            times,
            step: RANK_DELAY,
            bidding_period: BIDDING_PERIOD,
            stuck: PROMOTION_TIMEOUT,
            stepped_at: Duration::ZERO,
            observed: ObservedLease::default(),
            watch_failing: false,
            candidate: Candidate::default(),
            health: HealthHistory::default(),
            stuck_since: None,
            state: State::Following,
            writes: WriteTracker::with_interval(times.retry_period.min(times.renew_period) / 2),
            eligible_after: Duration::ZERO,
            by_transfer: false,
            release_forbidden: false,
            holder: None,
            #[cfg(test)]
            flaw: None,
        }
    }

    /// Overrides the delay between ranks and removes the bidding period, for a model with a coarse clock.
    #[cfg(test)]
    pub(super) fn with_step(mut self, step: Duration) -> LeaderElector {
        (self.step, self.bidding_period) = (step, Duration::ZERO);
        self
    }

    /// Overrides the promotion timeout, for a model with a coarse clock.
    #[cfg(test)]
    pub(super) fn stuck_for(mut self, stuck: Duration) -> LeaderElector {
        self.stuck = stuck;
        self
    }

    /// Handles any expired deadlines and then the input. Returns the actions to perform.
    pub fn step(&mut self, input: Input, now: Moment) -> Vec<Output> {
        let mut outputs = Vec::new();
        self.stepped_at = now.boot;
        self.on_time(now, &mut outputs);
        match input {
            Input::Observed(lease, observed_by) => {
                self.on_observed(lease, observed_by, now, &mut outputs);
            }
            Input::WatchFailing(watch_failing) => self.watch_failing = watch_failing,
            Input::Candidate(candidate) => self.on_candidate(candidate, now),
            Input::Written(id, outcome) => self.on_written(id, outcome, now, &mut outputs),
            Input::Read(number, lease) => self.on_read(number, lease, now, &mut outputs),
            Input::Tick => {}
        }
        self.on_time(now, &mut outputs);
        outputs
    }

    /// Returns the time at which the next `Tick` is due. A time in the past means immediately.
    ///
    /// Deadlines are relative to the last step, not to this call, so a deadline that expired in between is not missed.
    pub fn next_deadline(&self) -> Option<Duration> {
        let write = self.may_write_from();
        let unhealthy = self.health.deadline(self.candidate.health);
        let mut deadlines = vec![self.available_from(), self.next_read()];
        match &self.state {
            State::Leading(held) => {
                if held.is_held() {
                    deadlines.extend([Some(held.deadline(&self.times)), write]);
                }
                match &held.demotion {
                    None => {
                        let stuck = self.stuck_until(held);
                        deadlines.extend([unhealthy, stuck, self.next_transfer(held)]);
                    }
                    Some(demotion) if !demotion.killed => deadlines.push(demotion.kill_at),
                    Some(_) => {}
                }
            }
            State::Releasing => deadlines.push(write),
            State::Campaigning(since) => {
                deadlines.push(write.map(|write| write.max(self.acquires_at(*since))));
            }
            State::Following => {
                deadlines.push(Some(self.eligible_after));
                if self.candidate.health.is_failing() {
                    deadlines.push(self.open_to_all_from());
                }
            }
        }
        let is_future = |at: &Duration| *at > self.stepped_at;
        deadlines.into_iter().flatten().filter(is_future).min()
    }

    fn on_candidate(&mut self, candidate: Candidate, now: Moment) {
        self.stuck_since = candidate.stuck.map(|term| {
            let since = self
                .stuck_since
                .filter(|(stuck_term, _)| *stuck_term == term);
            since.unwrap_or((term, now.boot))
        });
        self.candidate = candidate;
    }

    fn on_observed(
        &mut self,
        lease: Lease,
        observed_by: ObservedBy,
        now: Moment,
        outputs: &mut Vec<Output>,
    ) {
        if observed_by == ObservedBy::Listed && self.may_be_stale(&lease) {
            self.writes.verify_list(&lease, now.boot);
            return;
        }
        if self.writes.are_newer_than(&lease, observed_by) {
            return;
        }
        let skipped = std::mem::take(&mut self.writes.skipped);
        let holder =
            |observed: &ObservedLease| observed.record().map(|record| record.holder.clone());
        let (before, available_at) = (holder(&self.observed), self.available_from());
        // After a watch gap, the Lease may look unchanged although it changed in between.
        let version_changed = self.observed.latest_version() != Some(version_of(&lease));
        let is_gap = (observed_by == ObservedBy::Listed && version_changed)
            || skipped
                .iter()
                .any(|skipped| !self.observed.is_unchanged(skipped));
        self.observed.observe(lease, now.boot);
        if is_gap {
            self.observed.since = now.boot;
        }
        if holder(&self.observed) != before {
            self.observed.is_usurped = available_at.is_some_and(|at| at > now.boot);
        }
        if let Some(record) = self.observed.record()
            && let Some(sent) = self.writes.take_confirmed(record)
        {
            let version = record.version.clone();
            self.succeeded(sent, version, now, outputs);
        }
        self.writes
            .discard_superseded(self.observed.latest_version());
        self.writes
            .clear_stale_conflict(self.observed.latest_version());
        self.record_holder(outputs);
        self.compare(now, outputs);
    }

    fn record_holder(&mut self, outputs: &mut Vec<Output>) {
        let Some(record) = self.observed.record() else {
            return;
        };
        if record.holder.is_empty() || self.names_this_container(record) {
            return;
        }
        let seen = (record.holder.clone(), record.term);
        if self.holder.as_ref() != Some(&seen) {
            outputs.push(Output::Notify(Notice::NewLeader {
                holder: seen.0.clone(),
                term: seen.1,
            }));
            self.holder = Some(seen);
        }
    }

    /// Returns whether the holder is this run or a previous run of this container.
    fn names_this_container(&self, record: &Record) -> bool {
        record.holder == self.name || self.me.is_successor_of(&record.holder)
    }

    /// Returns whether this container acquired the Lease legitimately, so that releasing it is safe.
    ///
    /// If another client wrote this member's identity, an unobserved previous holder may still act as the leader.
    fn may_release(&self, record: &Record) -> bool {
        let is_forged =
            record.holder == self.name && self.writes.held != Some((record.term, record.renewed));
        self.names_this_container(record) && !is_forged && !self.observed.is_usurped
    }

    /// Handles all expired deadlines.
    fn on_time(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        let (is_leader, term) = (self.is_leader(), self.observed.highest_term);
        self.health
            .record(&self.candidate, is_leader, term, now.boot);
        if let State::Leading(_) = self.state {
            self.while_leading(now, outputs);
        }
        if let State::Releasing = self.state {
            self.while_releasing(now, outputs);
        }
        if let State::Following | State::Campaigning(_) = self.state {
            self.while_following(now, outputs);
        }
        self.read_when_due(now, outputs);
    }
}
