//! Read-only queries on the elector: the directive, the leader and the election status.

use super::{LeaderElector, State};
use crate::leadership::Demotion;
use crate::{Directive, Moment, Progress};

impl LeaderElector {
    /// Returns the role that the program must have now.
    pub fn directive(&self) -> Directive {
        match &self.state {
            State::Leading(held) => match &held.demotion {
                None => Directive::Lead {
                    term: held.term,
                    acquire_version: held.acquire_version.clone(),
                    until: held.deadline(&self.times),
                },
                Some(Demotion {
                    term, killed: true, ..
                }) => Directive::Kill { term: *term },
                Some(Demotion { term, .. }) => Directive::Demote { term: *term },
            },
            _ => Directive::Follow,
        }
    }

    /// Returns whether this member is the leader, that is, whether the directive is [`Directive::Lead`].
    pub fn is_leader(&self) -> bool {
        matches!(&self.state, State::Leading(held) if held.demotion.is_none())
    }

    /// Returns whether this member holds the Lease or has a write in flight.
    ///
    /// A graceful shutdown waits until this is false. It does not wait for a release that is forbidden.
    pub fn is_involved(&self) -> bool {
        match self.state {
            State::Leading(_) => true,
            _ if self.release_forbidden && self.candidate.leaving.is_some() => false,
            State::Releasing => true,
            _ => self.writes.pending.is_some(),
        }
    }

    /// Returns the term if the term counter is exhausted. No candidate can then acquire the Lease until it is deleted.
    pub fn last_term(&self) -> Option<u64> {
        let is_last = self.observed.next_term().is_none() && !self.observed.can_reset_terms();
        is_last.then_some(self.observed.highest_term)
    }

    /// Returns the number of times that the term counter was reset. Terms from different eras are not comparable.
    pub fn era(&self) -> u64 {
        self.observed.era
    }

    /// Returns the election status.
    ///
    /// The last holder is still reported until a successor is known, so that a failover re-renders a follower's files
    /// only once.
    pub fn progress(&self, now: Moment) -> Progress {
        if self.is_leader() {
            return Progress::Finished;
        }
        if !self.observed.is_known() {
            return Progress::None;
        }
        let valid =
            self.observed.record().is_some_and(|record| {
                !record.holder.is_empty() && !self.names_this_container(record)
            }) && self.available_from().is_some_and(|at| now.boot < at);
        match (valid, self.watch_failing) {
            (true, _) => Progress::Finished,
            (false, true) => Progress::NoQuorum,
            (false, false) => Progress::InProgress,
        }
    }

    /// Returns the last known leader and its term. Returns this member only while the program may act as the leader.
    pub fn holder(&self) -> Option<(&str, u64)> {
        match &self.state {
            State::Leading(held) if held.demotion.is_none() => Some((&self.name, held.term)),
            State::Leading(_) => None,
            _ => self
                .holder
                .as_ref()
                .map(|(holder, term)| (holder.as_str(), *term)),
        }
    }
}
