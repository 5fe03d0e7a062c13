//! Implements the leader's transitions: renewing the Lease, stepping down and losing leadership.

use std::time::Duration;

use super::write_tracker::version_of;
use super::{LeaderElector, State};
use crate::leadership::HeldLease;
use crate::{LeadershipEndReason, Lease, Leaving, Moment, Notice, Output, Purpose};

/// How the observed Lease relates to this member's leadership.
enum Relation {
    Held,
    /// The Lease was deleted or edited manually. Other candidates wait for it to expire, so the leader can reacquire
    /// it.
    Tampered,
    Lost,
}

impl LeaderElector {
    /// Compares the latest observed Lease with this member's leadership.
    pub(super) fn compare(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        let State::Leading(held) = &self.state else {
            return;
        };
        if !held.is_held() {
            return;
        }
        match self.relation(held) {
            Relation::Held => {}
            Relation::Tampered if held.demotion.is_none() && self.next_term().is_some() => {
                self.writes.next_at = now.boot;
            }
            Relation::Tampered | Relation::Lost => {
                self.lose(LeadershipEndReason::LeaseLost, now, outputs);
            }
        }
    }

    /// Returns whether a list lacks the leader's last write, which the watch has not delivered either.
    ///
    /// Such a list may predate the write. Accepting it would end leadership or base the next renewals on a stale
    /// version.
    pub(super) fn may_be_stale(&self, lease: &Lease) -> bool {
        #[cfg(test)]
        if self.flaw == Some(crate::tests::Flaw::AcceptsStaleList) {
            return false;
        }
        let holds = matches!(&self.state, State::Leading(held) if held.is_held());
        let echo = self.writes.awaited_version.as_deref();
        holds && echo.is_some_and(|echo| echo != version_of(lease))
    }

    fn relation(&self, held: &HeldLease) -> Relation {
        match self.observed.record() {
            Some(record) if record.holder == self.name && record.term == held.term => {
                Relation::Held
            }
            Some(record) if record.holder == self.name => Relation::Tampered,
            Some(record) if record.holder.is_empty() && !record.is_released() => Relation::Tampered,
            Some(_) => Relation::Lost,
            None => Relation::Tampered,
        }
    }

    pub(super) fn while_leading(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        let State::Leading(held) = &self.state else {
            return;
        };
        if held.is_held() && held.deadline(&self.times) <= now.boot {
            self.lose(LeadershipEndReason::Deadline, now, outputs);
        } else if self.candidate.leaving == Some(Leaving::Gone) && held.is_held() {
            self.lose(LeadershipEndReason::Gone, now, outputs);
        } else if held.demotion.is_none()
            && let Some(reason) = self.reason_to_step_down(held, now)
        {
            self.step_down(reason, now, outputs);
        }
        self.finish_demotion(now, outputs);
        let State::Leading(held) = &self.state else {
            return;
        };
        if held.is_held() {
            let purpose = match self.relation(held) {
                Relation::Held => Purpose::Renew,
                _ if held.demotion.is_none() => Purpose::Acquire,
                _ => return,
            };
            self.write(purpose, now, outputs);
        }
    }

    /// Returns the time at which a requested transfer is due.
    ///
    /// Leadership from a transfer lasts at least one lease duration, so that repeated requests cannot leave a group
    /// without a leader.
    pub(super) fn next_transfer(&self, held: &HeldLease) -> Option<Duration> {
        let transfer = self.observed.record()?.transfer.as_ref()?;
        let applies = transfer.term == held.term && transfer.to != self.me.pod;
        applies.then_some(held.transfer_not_before)
    }

    /// Returns the deadline of a stuck promotion.
    pub(super) fn stuck_until(&self, held: &HeldLease) -> Option<Duration> {
        #[cfg(test)]
        if self.flaw == Some(crate::tests::Flaw::IgnoresStuckPromotion) {
            return None;
        }
        let (_, since) = self.stuck_since.filter(|(term, _)| *term == held.term)?;
        Some(since + self.stuck)
    }

    fn reason_to_step_down(&self, held: &HeldLease, now: Moment) -> Option<LeadershipEndReason> {
        let candidate = &self.candidate;
        let is_due = |at: Duration| at <= now.boot;
        if candidate.leaving.is_some() {
            Some(LeadershipEndReason::Leaving)
        } else if candidate.failures > held.failures {
            Some(LeadershipEndReason::Failed)
        } else if self.health.deadline(candidate.health).is_some_and(is_due) {
            Some(LeadershipEndReason::Unhealthy)
        } else if self.stuck_until(held).is_some_and(is_due) {
            Some(LeadershipEndReason::Stuck)
        } else if self.next_transfer(held).is_some_and(is_due) {
            Some(LeadershipEndReason::Transfer)
        } else if candidate.restarting == Some(held.term) {
            Some(LeadershipEndReason::Restart)
        } else {
            None
        }
    }

    fn step_down(&mut self, reason: LeadershipEndReason, now: Moment, outputs: &mut Vec<Output>) {
        let State::Leading(held) = &mut self.state else {
            return;
        };
        let term = held.term;
        if reason == LeadershipEndReason::Unhealthy {
            self.health.record_step_down(term);
        }
        held.step_down(reason, self.candidate.health, now.boot, &self.times);
        outputs.push(Output::Notify(Notice::Demoting { term, reason }));
    }

    fn lose(&mut self, reason: LeadershipEndReason, now: Moment, outputs: &mut Vec<Output>) {
        let State::Leading(held) = &mut self.state else {
            return;
        };
        if held.demotion.is_none() {
            let term = held.term;
            outputs.push(Output::Notify(Notice::Demoting { term, reason }));
        }
        held.lose(reason, now.boot, &self.times);
    }

    /// Completes a confirmed demotion, or kills the program if the demotion has timed out.
    fn finish_demotion(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        let State::Leading(held) = &mut self.state else {
            return;
        };
        let Some(demotion) = &mut held.demotion else {
            return;
        };
        let is_held = !demotion.lost;
        #[cfg(test)]
        let is_held = is_held || self.flaw == Some(crate::tests::Flaw::AwaitsStopAfterDeadline);
        // No other member can become the leader while the Lease is renewed, so a planned stop can use its own timeout.
        if is_held && demotion.is_planned && self.candidate.is_stopping {
            demotion.kill_at = Some(now.boot + self.times.demotion_timeout);
        }
        // A confirmation from an earlier era refers to a different term.
        let is_same_era = self.candidate.era == self.observed.era;
        if is_same_era && self.candidate.demoted >= demotion.term {
            if matches!(
                demotion.reason,
                LeadershipEndReason::Transfer
                    | LeadershipEndReason::Stuck
                    | LeadershipEndReason::Restart
            ) {
                // Let other candidates acquire the Lease first.
                self.eligible_after = now.boot + self.times.lease_duration;
            }
            self.state = State::Following;
            self.writes.next_at = now.boot;
        } else if !demotion.killed && demotion.kill_at.is_some_and(|at| at <= now.boot) {
            demotion.killed = true;
            let term = demotion.term;
            outputs.push(Output::Notify(Notice::Killing { term }));
        }
    }
}
