//! Chooses the revision that the service must use.

use std::time::Duration;

use super::slot::Need;
use super::start::{self, Start};
use super::{Attempt, ContainerHistory, Member, MemberState, ReturnRestart};
use crate::{
    AttemptSpec, Cause, ConfigMapRevision, ConfigMapRevisionId, Edits, Event, Group, MemberHealth,
    ReplayPhase,
};

/// The reason for a change of the revision, which determines the next state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// The change tests nothing, because the program is starting or has no other revision.
    Follow,
    /// The program applies the revision.
    Try,
    /// The program keeps its previous revision until the group can afford a restart.
    Withdraw,
    /// The attempted revision did not work on this member.
    Return,
    /// The failed revision gets another attempt.
    Retry,
}

/// The result of [`Member::choose`].
#[derive(Debug, Default)]
pub struct Decision {
    /// The edits that the service may validate and write before the member begins an attempt with them.
    pub edits: Edits,
    /// See [`Grant::caches_only_own_copy`](crate::Grant::caches_only_own_copy).
    pub caches_only_own_copy: bool,
    /// The revision of the next attempt, or `None` to continue the current attempt.
    pub change: Option<(Choice, ConfigMapRevision)>,
}

impl Member {
    /// Chooses the revisions that the service may use. `has_failed` is the result of [`Member::fail`].
    pub(super) fn choose(&self, has_failed: bool, now: Duration) -> Decision {
        // Without a group, an invalid edit must not interrupt the attempt of the revision on disk.
        let edits = match (self.is_alone(), &self.failed) {
            (false, _) => Edits::Coordinated,
            (true, None) => Edits::All,
            (true, Some((failed, _))) => Edits::AllExcept(*failed),
        };
        let change = match self.next_revision(has_failed, now) {
            Some((choice, next)) if Some(next.id()) != self.attempted() => {
                Some((choice, next.clone()))
            }
            _ => None,
        };
        // Without the API server, the next container cannot learn whether the edit that the program is trying has failed.
        let is_trying =
            self.is_witness() && self.attempted().is_some_and(|it| !self.has_copy_of(it));
        // The failed edit stays on disk for the first part of a return.
        let is_returning =
            self.state.returning().is_some() || self.replay.phase() != ReplayPhase::Idle;
        let caches_only_own_copy = !self.is_alone() && (is_trying || is_returning);
        Decision {
            edits,
            caches_only_own_copy,
            change,
        }
    }

    /// The part of [`Member::choose`] that finds the revision to attempt. The numbers refer to the [rules](crate#rules).
    fn next_revision(
        &self,
        has_failed: bool,
        now: Duration,
    ) -> Option<(Choice, &ConfigMapRevision)> {
        // 6: an error of this Pod only postpones the edit.
        if let Some(written) = self.revision_after_fault() {
            return Some((Choice::Return, written));
        }
        match &self.state {
            // 1 and 2: a container starts with the latest or the stable revision.
            MemberState::Waiting if !self.is_alone() || self.local.written.is_none() => {
                return self.start(now);
            }
            // 6: the member that fails an edit returns to its previous files without a slot.
            _ if has_failed => return Some((Choice::Return, self.fallback(self.attempted()?)?)),
            // 7: a retry lasts until it fails, or is no longer needed.
            MemberState::Retrying(attempt) if self.latest() == Some(attempt.revision()) => {
                if self.recorded_failure().is_some() && !self.has_working_peer() {
                    return None;
                }
                return Some((Choice::Return, self.fallback(attempt.revision())?));
            }
            // 5: a restart waits until enough other members are available.
            MemberState::Trying {
                attempt,
                previous: Some(previous),
            } if self.must_withdraw(attempt) => {
                return Some((Choice::Withdraw, previous));
            }
            _ => {}
        }
        // 7: one member retries a failed edit while nothing else works.
        if self.wants_retry(now) && self.has_retry_slot(now) {
            return Some((Choice::Retry, self.local.latest.as_ref()?));
        }
        // A member that is alone tries each edit that has passed validation.
        if self.is_alone() {
            let written = self.local.written.as_ref()?;
            return match self.own_copy() {
                Some(own) if self.has_failed(written.id()) => Some((Choice::Return, own)),
                Some(_) => Some((Choice::Try, written)),
                None => Some((Choice::Follow, written)),
            };
        }
        if self.is_uninformed() {
            return None;
        }
        // 1: a program that has never been healthy needs no slot.
        if self.history == ContainerHistory::New {
            return self.start(now);
        }
        // 4 and 5: every other change needs a slot or an exemption.
        let next = self.latest_or_fallback()?;
        if !self.permits(Need::Revision(next.id())) || self.is_set_aside(next.id(), now) {
            return None;
        }
        // 6: a member that is down with a failed edit returns, even if its health checks have not reached the threshold.
        let is_harmed = self.is_witness()
            && self.is_down()
            && self.attempted().is_some_and(|it| self.has_failed(it));
        let choice = if is_harmed && self.is_return(next.id()) {
            Choice::Return
        } else {
            Choice::Try
        };
        Some((choice, next))
    }

    /// Enters the state for a choice. Returns an event if the member loads the stored copy.
    pub(super) fn begin(
        &mut self,
        choice: Choice,
        config_maps: ConfigMapRevision,
        now: Duration,
    ) -> Option<Event> {
        let revision = config_maps.id();
        // A program that has never worked may not handle signals yet, and a restart costs nothing.
        let is_stuck = self.local.health != MemberHealth::Healthy
            && self.state.attempt().is_some_and(|it| !it.has_worked());
        let is_stored = self.latest() != Some(revision)
            && !self.has_copy_of(revision)
            && matches!(self.client.stored(), Some(Ok(stored)) if *stored == config_maps);
        // A rollback writes its files immediately, which can force a restart even if the member then withdraws them.
        let must_stay = self.could_lead_with_failed_edit() && self.is_return(revision);
        let may_withdraw = choice == Choice::Try
            && !must_stay
            && self.group().is_some_and(|it| !self.can_spare(it));
        let rollback = if self.own_copy() == Some(&config_maps) && !may_withdraw {
            self.rollback_reason(now)
        } else {
            None
        };
        let tests_start = choice == Choice::Try && self.needs_start_test(revision);
        if tests_start {
            self.repeat_start(revision);
        }
        // A reload may not undo the setting that keeps a new program from becoming healthy.
        let has_doubtful_start = self.history == ContainerHistory::New
            && self.group().is_some_and(|it| {
                self.local.started_with == Some(it.stable) && it.starts.last != Some(it.stable)
            });
        let spec = AttemptSpec {
            rollback,
            number: self.granted_attempt().map_or(1, |it| it.number + 1),
            needs_start: self.replay.abandon() || tests_start || has_doubtful_start,
            prefers_restart: is_stuck && !self.is_alone(),
            is_stored,
            config_maps,
        };
        if self.state.is_retrying() {
            self.retries.backoffs = self.retries.backoffs.saturating_add(1);
            self.failed_start = self.attempted();
        }
        let prior_health = self.current_health();
        self.disruption.begin_revision(!prior_health.is_down(), now);

        let attempt = Attempt::new(spec, prior_health, now);
        self.state = match choice {
            Choice::Follow | Choice::Return if self.history == ContainerHistory::New => {
                MemberState::Starting(attempt)
            }
            Choice::Follow => MemberState::Steady(attempt),
            Choice::Try if must_stay => MemberState::Trying {
                attempt,
                previous: None,
            },
            Choice::Try => MemberState::Trying {
                attempt,
                previous: self.attempt_spec().map(|it| it.config_maps.clone()),
            },
            Choice::Withdraw => {
                self.needs_restart = self.attempted();
                MemberState::Trying {
                    attempt,
                    previous: None,
                }
            }
            // The failed revision never reached the program.
            Choice::Return if self.written() == Some(revision) => MemberState::Steady(attempt),
            Choice::Return => MemberState::Returning {
                attempt,
                restart: self.return_restart(now),
            },
            Choice::Retry => MemberState::Retrying(attempt),
        };
        is_stored.then_some(Event::StoredCopy(revision))
    }

    /// Returns whether the group elects a leader, and this member is not the leader and has a failed edit on disk.
    ///
    /// The program can work with an edit that harms only the leader, and would fail at its promotion. The member
    /// therefore never withdraws its return, and its restart waits for other members only until `rollout-timeout`.
    pub(super) fn could_lead_with_failed_edit(&self) -> bool {
        self.local.promotion.is_some()
            && !self.local.leader
            && self.written().is_some_and(|it| self.has_failed(it))
    }

    /// Decides when the program may restart after the attempted revision has failed on this member.
    fn return_restart(&self, now: Duration) -> ReturnRestart {
        let follows_canary = matches!(self.state, MemberState::Trying { .. })
            && self.group().is_some_and(|group| !self.is_canary(group));
        let is_only_unhealthy = matches!(self.symptom(now), None | Some((Cause::Health, _)));
        if follows_canary && is_only_unhealthy {
            ReturnRestart::WithSlot
        } else {
            ReturnRestart::Immediately
        }
    }

    /// Returns whether a change to the revision undoes a failed or reverted edit.
    pub(super) fn is_return(&self, revision: ConfigMapRevisionId) -> bool {
        self.has_copy_of(revision) || self.latest() != Some(revision)
    }

    /// Returns whether this member may retry the failed revision.
    fn has_retry_slot(&self, now: Duration) -> bool {
        match (self.usable_group(), self.slot()) {
            (Some(group), Some(row)) => {
                (self.is_canary(group) || self.may_join_retry(group, now))
                    && row.revision == group.target
            }
            _ => self.is_alone(),
        }
    }

    /// Returns whether the attempted revision turned out to need a restart that the group cannot afford. The member
    /// then frees its slot, because an unavailable member may need it.
    fn must_withdraw(&self, attempt: &Attempt) -> bool {
        let must_wait = match (self.group(), self.slot()) {
            (Some(group), Some(row)) => {
                row.revision == attempt.revision() && !self.can_spare(group)
            }
            // The member took the edit while it was starting or failing, and now needs a slot for it.
            _ => self.written() != Some(attempt.revision()),
        };
        must_wait && !attempt.has_worked() && self.local.wants_restart && !self.may_restart()
    }

    /// Returns whether enough members stay available if this member restarts.
    fn can_spare(&self, group: &Group) -> bool {
        self.room(group).can_spare(&self.facts())
    }

    /// The part of [`Member::choose`] for a container that has not been healthy yet.
    fn start(&self, now: Duration) -> Option<(Choice, &ConfigMapRevision)> {
        let (facts, latest) = (self.start_facts(now), self.local.latest.as_ref());
        Some(match start::decide(&facts) {
            Start::Wait(_) | Start::Any => return None,
            Start::Cached => (Choice::Follow, self.local.written.as_ref()?),
            Start::Latest(_) => (Choice::Follow, latest?),
            Start::Fallback(_) if self.is_alone() => (Choice::Follow, self.own_copy()?),
            Start::Fallback(_) => (Choice::Follow, self.fallback(facts.wanted()?)?),
            Start::Retry => (Choice::Retry, latest?),
        })
    }

    /// Returns the revision that this member should have: the latest revision, unless it has failed.
    pub(super) fn latest_or_fallback(&self) -> Option<&ConfigMapRevision> {
        match self.latest().or(self.attempted()) {
            Some(revision) if self.has_failed(revision) => self.fallback(revision),
            _ => self.local.latest.as_ref(),
        }
    }

    /// See [`Grant::before_edit`](crate::Grant::before_edit).
    pub(super) fn before_edit(&self) -> Option<&ConfigMapRevision> {
        let edit = self.attempted()?;
        if self.local.written.is_some() || !start::is_unvalidated(self.group()?, edit) {
            return None;
        }
        self.fallback(edit)
    }
}
