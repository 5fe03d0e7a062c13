//! Implements the leader's transitions: renewing the Lease, stepping down and losing leadership.

use std::time::Duration;

use super::writes::version_of;
use super::{CRITICAL, LeaderElector, State};
use crate::lead::Lead;
use crate::{Lease, Leaving, Moment, Notice, OnLost, Output, Purpose, Why};

/// How the observed Lease relates to this member's leadership.
enum Relation {
    Mine,
    /// The Lease was deleted or edited manually. Other candidates wait for it to expire, so the leader can reacquire
    /// it.
    Odd,
    Lost,
}

impl LeaderElector {
    /// Compares the latest observed Lease with this member's leadership.
    pub(super) fn compare(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        let State::Leading(lead) = &self.state else {
            return;
        };
        if !lead.is_held() {
            return;
        }
        match self.relation(lead) {
            Relation::Mine => {}
            Relation::Odd if lead.ending.is_none() && self.next_term().is_some() => {
                self.writes.next_at = now.boot;
            }
            Relation::Odd | Relation::Lost => self.lose(Why::TakenOver, now, outputs),
        }
    }

    /// Returns whether a list lacks the leader's last write, which the watch has not delivered either.
    ///
    /// Such a list may predate the write. Accepting it would end leadership or base the next renewals on a stale
    /// version.
    pub(super) fn is_doubtful(&self, lease: &Lease) -> bool {
        #[cfg(test)]
        if self.flaw == Some(crate::tests::Flaw::BelievesEveryList) {
            return false;
        }
        let holds = matches!(&self.state, State::Leading(lead) if lead.is_held());
        let echo = self.writes.echo.as_deref();
        holds && echo.is_some_and(|echo| echo != version_of(lease))
    }

    fn relation(&self, lead: &Lead) -> Relation {
        match self.sight.record() {
            Some(record) if record.holder == self.name && record.term == lead.term => {
                Relation::Mine
            }
            Some(record) if record.holder == self.name => Relation::Odd,
            Some(record) if record.holder.is_empty() && !record.is_released() => Relation::Odd,
            Some(_) => Relation::Lost,
            None => Relation::Odd,
        }
    }

    pub(super) fn while_leading(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        let State::Leading(lead) = &self.state else {
            return;
        };
        if lead.is_held() && lead.deadline(&self.times) <= now.boot {
            self.lose(Why::Deadline, now, outputs);
        } else if self.candidate.leaving == Some(Leaving::Gone) && lead.is_held() {
            self.lose(Why::Gone, now, outputs);
        } else if lead.ending.is_none()
            && let Some(why) = self.reason_to_yield(lead, now)
        {
            self.yields(why, now, outputs);
        }
        self.finish_ending(now, outputs);
        let State::Leading(lead) = &self.state else {
            return;
        };
        if lead.is_held() {
            let purpose = match self.relation(lead) {
                Relation::Mine => Purpose::Renew,
                _ if lead.ending.is_none() => Purpose::Acquire,
                _ => return,
            };
            self.write(purpose, now, outputs);
        }
    }

    /// Returns the time at which a requested transfer is due.
    ///
    /// Leadership from a transfer lasts at least one lease duration, so that repeated requests cannot leave a group
    /// without a leader.
    pub(super) fn next_transfer(&self, lead: &Lead) -> Option<Duration> {
        let asked = self.sight.record()?.transfer.as_ref()?;
        let is_meant = asked.term == lead.term && asked.to != self.me.pod;
        is_meant.then_some(lead.stays_until)
    }

    /// Returns the deadline of a stuck promotion.
    pub(super) fn stuck_until(&self, lead: &Lead) -> Option<Duration> {
        #[cfg(test)]
        if self.flaw == Some(crate::tests::Flaw::HoldsWhatIsStuck) {
            return None;
        }
        let (_, since) = self.stuck_since.filter(|(term, _)| *term == lead.term)?;
        Some(since + self.stuck)
    }

    fn reason_to_yield(&self, lead: &Lead, now: Moment) -> Option<Why> {
        let candidate = &self.candidate;
        let critical = |since: Duration| since + CRITICAL <= now.boot;
        if candidate.leaving.is_some() {
            Some(Why::Leaving)
        } else if candidate.failures > lead.failures {
            Some(Why::Failed)
        } else if self.critical_since.is_some_and(critical) {
            Some(Why::Critical)
        } else if self.stuck_until(lead).is_some_and(|at| at <= now.boot) {
            Some(Why::Stuck)
        } else if self.next_transfer(lead).is_some_and(|at| at <= now.boot) {
            Some(Why::Transfer)
        } else {
            None
        }
    }

    fn yields(&mut self, why: Why, now: Moment, outputs: &mut Vec<Output>) {
        let State::Leading(lead) = &mut self.state else {
            return;
        };
        let term = lead.term;
        lead.yields(why, now.boot, &self.times);
        outputs.push(Output::Tell(Notice::Demoting { term, why }));
    }

    fn lose(&mut self, why: Why, now: Moment, outputs: &mut Vec<Output>) {
        let State::Leading(lead) = &mut self.state else {
            return;
        };
        if lead.ending.is_none() {
            let term = lead.term;
            outputs.push(Output::Tell(Notice::Demoting { term, why }));
        }
        lead.lose(why, now.boot, &self.times);
        if self.on_lost == OnLost::Kill
            && let Some(ending) = &mut lead.ending
        {
            ending.kill_at = Some(now.boot);
        }
    }

    /// Completes a confirmed demotion, or kills the program if the demotion has timed out.
    fn finish_ending(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        let State::Leading(lead) = &mut self.state else {
            return;
        };
        let Some(ending) = &mut lead.ending else {
            return;
        };
        // A confirmation from an earlier era refers to a different term.
        let said = self.candidate.era == self.sight.era;
        if said && self.candidate.demoted >= ending.term {
            if matches!(ending.why, Why::Transfer | Why::Stuck) {
                // Let other candidates acquire the Lease first.
                self.stand_after = now.boot + self.times.lease_duration;
            }
            self.state = State::Following;
            self.writes.next_at = now.boot;
        } else if !ending.killed && ending.kill_at.is_some_and(|at| at <= now.boot) {
            ending.killed = true;
            let term = ending.term;
            outputs.push(Output::Tell(Notice::Killing { term }));
        }
    }
}
