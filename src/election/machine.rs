//! Defines the elector's state and its transition function, [`LeaderElector::step`].

mod answers;
mod leading;
#[cfg(test)]
pub(super) mod normal;
mod standing;
mod writes;
mod writing;

use std::time::Duration;

use super::lead::Lead;
use super::sight::Sight;
use super::{
    Candidate, HolderIdentity, Input, Lease, Moment, Notice, OnLost, Output, Record, Sighting,
};
use crate::LeaseTimes;
use standing::STEP;
use writes::{Writes, version_of};

/// How long a leader's health can stay critical.
///
/// Rationale: another member may be healthy.
/// At the limit: the leader steps down.
const CRITICAL: Duration = Duration::from_secs(30);
/// How long a leader can fail to promote its program.
///
/// Rationale: the cause, such as a full disk or an invalid local file, may affect only this member.
/// At the limit: the leader steps down and waits for one lease duration before it tries to acquire the Lease again.
const STUCK: Duration = Duration::from_secs(30);

/// The election state machine of a single candidate. See the crate documentation for the theory of operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LeaderElector {
    me: HolderIdentity,
    /// `me`, formatted as a holder identity.
    name: String,
    times: LeaseTimes,
    on_lost: OnLost,
    step: Duration,
    /// The timeout for a stuck promotion.
    stuck: Duration,
    /// The time of the last step, which handled all deadlines up to that time.
    stepped_at: Duration,
    sight: Sight,
    blind: bool,
    candidate: Candidate,
    critical_since: Option<Duration>,
    /// The term in which promotion is stuck, and the time at which it became stuck.
    stuck_since: Option<(u64, Duration)>,
    state: State,
    writes: Writes,
    stand_after: Duration,
    /// Whether the term being acquired follows a transfer.
    by_transfer: bool,
    /// Whether the last release was rejected for lack of permission.
    in_vain: bool,
    /// The last known holder and its term, retained until a successor is known.
    holder: Option<(String, u64)>,
    #[cfg(test)]
    pub(super) flaw: Option<super::tests::Flaw>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum State {
    Following,
    /// Trying to acquire the Lease since this time.
    Standing(Duration),
    Leading(Lead),
    /// The Lease names this run or a previous run of this container, but the program is not the leader.
    Releasing,
}

impl LeaderElector {
    /// Creates an elector that has not observed the Lease yet.
    pub fn new(me: HolderIdentity, times: LeaseTimes, on_lost: OnLost) -> LeaderElector {
        LeaderElector {
            name: me.to_string(),
            me,
            times,
            on_lost,
            step: STEP,
            stuck: STUCK,
            stepped_at: Duration::ZERO,
            sight: Sight::default(),
            blind: false,
            candidate: Candidate::default(),
            critical_since: None,
            stuck_since: None,
            state: State::Following,
            writes: Writes::paced(times.retry_period.min(times.renew_period) / 2),
            stand_after: Duration::ZERO,
            by_transfer: false,
            in_vain: false,
            holder: None,
            #[cfg(test)]
            flaw: None,
        }
    }

    /// Overrides the delay between ranks, for a model with a coarse clock.
    #[cfg(test)]
    pub(super) fn with_step(mut self, step: Duration) -> LeaderElector {
        self.step = step;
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
            Input::Seen(lease, sighting) => self.on_seen(lease, sighting, now, &mut outputs),
            Input::Blind(blind) => self.blind = blind,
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
        let critical = self.critical_since.map(|since| since + CRITICAL);
        let mut deadlines = vec![self.vacant_from(), self.next_read()];
        match &self.state {
            State::Leading(lead) => {
                if lead.is_held() {
                    deadlines.extend([Some(lead.deadline(&self.times)), write]);
                }
                match &lead.ending {
                    None => {
                        let stuck = self.stuck_until(lead);
                        deadlines.extend([critical, stuck, self.next_transfer(lead)]);
                    }
                    Some(ending) if !ending.killed => deadlines.push(ending.kill_at),
                    Some(_) => {}
                }
            }
            State::Releasing => deadlines.push(write),
            State::Standing(since) => {
                deadlines.push(write.map(|write| write.max(self.acquires_at(*since))));
            }
            State::Following => deadlines.push(Some(self.stand_after)),
        }
        let is_to_come = |at: &Duration| *at > self.stepped_at;
        deadlines.into_iter().flatten().filter(is_to_come).min()
    }

    fn on_candidate(&mut self, candidate: Candidate, now: Moment) {
        self.critical_since = candidate
            .critical
            .then(|| self.critical_since.unwrap_or(now.boot));
        self.stuck_since = candidate.stuck.map(|term| {
            let since = self.stuck_since.filter(|(known, _)| *known == term);
            since.unwrap_or((term, now.boot))
        });
        self.candidate = candidate;
    }

    fn on_seen(
        &mut self,
        lease: Lease,
        sighting: Sighting,
        now: Moment,
        outputs: &mut Vec<Output>,
    ) {
        if sighting == Sighting::Listed && self.is_doubtful(&lease) {
            self.writes.doubt_list(&lease, now.boot);
            return;
        }
        if self.writes.are_newer_than(&lease, sighting) {
            return;
        }
        let passed = std::mem::take(&mut self.writes.passed);
        let holder = |sight: &Sight| sight.record().map(|record| record.holder.clone());
        let (before, vacant) = (holder(&self.sight), self.vacant_from());
        // After a watch gap, the Lease may look unchanged although it changed in between.
        let is_another = self.sight.newest_version() != Some(version_of(&lease));
        let is_gap = (sighting == Sighting::Listed && is_another)
            || passed.iter().any(|passed| !self.sight.says(passed));
        self.sight.see(lease, now.boot);
        if is_gap {
            self.sight.since = now.boot;
        }
        if holder(&self.sight) != before {
            self.sight.is_usurped = vacant.is_some_and(|at| at > now.boot);
        }
        if let Some(record) = self.sight.record()
            && let Some(sent) = self.writes.take_confirmed(record)
        {
            let version = record.version.clone();
            self.succeeded(sent, version, now, outputs);
        }
        self.writes.forget_refuted(self.sight.newest_version());
        self.writes.forget_refusal(self.sight.newest_version());
        self.note_holder(outputs);
        self.compare(now, outputs);
    }

    fn note_holder(&mut self, outputs: &mut Vec<Output>) {
        let Some(record) = self.sight.record() else {
            return;
        };
        if record.holder.is_empty() || self.is_own_past(record) {
            return;
        }
        let seen = (record.holder.clone(), record.term);
        if self.holder.as_ref() != Some(&seen) {
            outputs.push(Output::Tell(Notice::Follows {
                holder: seen.0.clone(),
                term: seen.1,
            }));
            self.holder = Some(seen);
        }
    }

    /// Returns whether the holder is this run or a previous run of this container.
    fn is_own_past(&self, record: &Record) -> bool {
        record.holder == self.name || self.me.is_successor_of(&record.holder)
    }

    /// Returns whether this container acquired the Lease legitimately, so that releasing it is safe.
    ///
    /// If another client wrote this member's identity, an unobserved previous holder may still act as the leader.
    fn may_release(&self, record: &Record) -> bool {
        let is_forged =
            record.holder == self.name && self.writes.held != Some((record.term, record.renewed));
        self.is_own_past(record) && !is_forged && !self.sight.is_usurped
    }

    /// Handles all expired deadlines.
    fn on_time(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        if let State::Leading(_) = self.state {
            self.while_leading(now, outputs);
        }
        if let State::Releasing = self.state {
            self.while_releasing(now, outputs);
        }
        if let State::Following | State::Standing(_) = self.state {
            self.while_following(now, outputs);
        }
        self.read_when_due(now, outputs);
    }
}
