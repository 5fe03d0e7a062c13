//! Decides whether an error of the program counts against its revision.
//!
//! A killed container cannot decide. During an attempt, the member therefore records whether an exit counts, in its row
//! or its [`Handover`](crate::Handover), and the next container acts on that record.

use std::time::Duration;

use super::timer::is_due;
use super::{Attempt, ContainerHistory, Member, MemberState, PodMilestone, PriorHealth, Readiness};
use crate::{AttemptProgress, Cause, ConfigMapRevisionId, Failure, Group, MemberHealth, Stage};

/// The maximum number of characters in the reason for a failure.
/// Every write sends the state to every member.
/// At the limit, the rest appears only in the log of the Pod that failed.
const MAX_REASON_CHARS: usize = 400;

/// The reason for a failure that only the kubelet has noticed.
const UNREADY: &str =
    "the Pod did not stay Ready; see its Events for the probe or the container that failed";

/// Returns the part of a reason that the state stores.
pub(super) fn shorten(reason: &str) -> String {
    reason.chars().take(MAX_REASON_CHARS).collect()
}

impl Member {
    /// Fails a revision if the evidence is sufficient. No other function does. Returns whether the member must leave
    /// the attempted revision immediately.
    pub(super) fn fail(&mut self, now: Duration) -> bool {
        if let Some((revision, cause)) = self.interrupted.take() {
            let reason = match &self.local.exit_cause {
                Some(cause) => format!("the container exited while it tested the edit; {cause}"),
                None => "the container exited while it tested the edit".to_owned(),
            };
            self.remember(revision, cause, &reason);
        }
        // Every member gets this error together, and its program still works, so each returns with a slot.
        if let Some((revision, reason)) = self.bind_error() {
            self.remember(revision, Cause::Rejected, &reason);
        }
        if self.prevents_start() {
            self.failed_start = self.attempted();
        }
        // The failure of a revision that the member retries is already recorded.
        if self.state.is_retrying() && self.latest() == self.attempted() {
            let is_overdue = is_due(self.retry_at(), now);
            return self.cause().is_some() || (is_overdue && self.ready_since().is_none());
        }
        let (Some(revision), Some((cause, reason))) = (self.attempted(), self.symptom(now)) else {
            return false;
        };
        let reason = reason.to_owned();
        if self.cannot_fail(revision) {
            return false;
        }
        // The edit may belong to another Pod template, unless the program worked until it received the edit.
        let is_open = self.is_alone()
            || (self.group().is_some_and(|it| it.can_fail(revision))
                && !self.is_workload_updating());
        // The program works with its previous files.
        let keeps_old_files = matches!(cause, Cause::Rejected | Cause::Reload)
            && self.local.health == MemberHealth::Healthy;
        let counts = match &self.state {
            MemberState::Waiting | MemberState::Returning { .. } | MemberState::Retrying(_) => {
                false
            }
            MemberState::Starting(_) | MemberState::Steady(_) => is_open && keeps_old_files,
            MemberState::Trying { .. } if self.is_witness() => {
                self.has_failed(revision) || !self.may_lack_quorum(cause)
            }
            // The program did not work before either, and the edit can be a part of the fix.
            MemberState::Trying { attempt, .. } => {
                let is_overdue = is_due(self.verdict_at(), now);
                let is_conclusive = match cause {
                    Cause::Rejected => true,
                    Cause::Exit if attempt.prior_health == PriorHealth::Unready => true,
                    Cause::Exit | Cause::Reload if self.is_alone() => true,
                    _ => is_overdue && self.group().is_none_or(|it| self.is_untested(it)),
                };
                is_open && (keeps_old_files || is_conclusive)
            }
        };
        if counts {
            self.remember(revision, cause, &reason);
        }
        counts
    }

    /// Returns when an error counts even though the program has not worked before or with the attempted revision.
    pub(super) fn verdict_at(&self) -> Option<Duration> {
        let attempt = self.state.attempt().filter(|it| !it.has_worked())?;
        attempt.since.checked_add(self.config.settings.timeout)
    }

    /// Keeps a failure, unless the group has already decided about the revision.
    fn remember(&mut self, revision: ConfigMapRevisionId, cause: Cause, reason: &str) {
        let is_open = if self.is_alone() {
            self.can_return_from(revision)
        } else {
            self.usable_group().is_none_or(|it| it.can_fail(revision))
        };
        if is_open {
            self.failed = Some((revision, self.own_failure(cause, reason)));
        }
    }

    fn own_failure(&self, cause: Cause, reason: &str) -> Failure {
        Failure {
            pod: self.config.name.clone(),
            reason: shorten(reason),
            cause,
        }
    }

    /// Returns the failure that explains a return to the own copy, or `None` if the user has only reverted the edit.
    pub(super) fn rollback_reason(&self, now: Duration) -> Option<Failure> {
        match self.symptom(now) {
            Some((cause, reason)) => Some(self.own_failure(cause, reason)),
            None => self.recorded_failure().map(|(_, failure)| failure.clone()),
        }
    }

    /// Returns the current error of the program or the Pod with the attempted revision.
    pub(super) fn symptom(&self, now: Duration) -> Option<(Cause, &str)> {
        match self.progress()? {
            AttemptProgress::Error(cause, reason) => Some((*cause, reason)),
            _ if self.cannot_lead() => Some((Cause::Health, "the program failed as the leader")),
            _ if self.unready_fails_at()? <= now => Some((Cause::Health, UNREADY)),
            _ => None,
        }
    }

    /// Returns an edit that this member can still fail, and the error of a bind that is invalid with it.
    ///
    /// No new Pod could start with that edit, which may have passed its check only because the bind was empty.
    fn bind_error(&self) -> Option<(ConfigMapRevisionId, String)> {
        let (revision, rejection) = (self.attempted()?, self.local.rejection.as_ref()?);
        let is_invalid = self.local.rejects_bind && self.written() == Some(revision);
        let counts = is_invalid && self.can_fail_target() && !self.cannot_fail(revision);
        counts.then(|| (revision, rejection.reason.clone()))
    }

    /// Returns when a Pod that is not ready with the attempted revision has failed.
    pub(super) fn unready_fails_at(&self) -> Option<Duration> {
        let (attempt, timeout) = (self.state.attempt()?, self.config.settings.timeout);
        // A restarted program can take long to pass the kubelet's probes.
        let deadline = self
            .readiness_since(Readiness::Unready)?
            .saturating_add(timeout);
        match (attempt.milestone, attempt.in_use_since, self.since.live) {
            // A Pod that keeps switching between ready and unready would never get a verdict.
            (PodMilestone::Begun | PodMilestone::Worked, Some(in_use_since), Some(live)) => {
                Some(deadline.min(in_use_since.max(live).saturating_add(timeout)))
            }
            _ => Some(deadline),
        }
    }

    /// Returns whether the program started with an unconfirmed edit, and exited before this container passed a window.
    ///
    /// The container then counts as new again, because a program can look healthy before it has read its files.
    pub(super) fn has_exited_with_unconfirmed_edit(&self) -> bool {
        let (Some(group), Some((revision, results))) = (self.group(), self.local.results) else {
            return false;
        };
        group.stage == Stage::Unconfirmed
            && revision == group.target
            && results.has_started
            && self.cause() == Some(Cause::Exit)
            && self.history < ContainerHistory::StayedReady
    }

    /// Returns whether the error makes a new container start with the other revision. That proves nothing for the group.
    fn prevents_start(&self) -> bool {
        let (ContainerHistory::New, Some(cause)) = (self.history, self.cause()) else {
            return false;
        };
        // Only an exit counts against the stable revision. Any other error may be an outage that affects both.
        let is_latest = self.attempted() == self.latest();
        // The programs that work with an unconfirmed edit have started with another revision.
        let is_only_reloaded = self
            .group()
            .is_some_and(|it| it.stage == Stage::Unconfirmed)
            && self.roster.available() > 0;
        match cause {
            Cause::Exit => true,
            Cause::Rejected => is_latest,
            Cause::Health => is_latest && (self.has_working_peer() || is_only_reloaded),
            Cause::Reload => false,
        }
    }

    /// Returns whether no error counts against the revision.
    fn cannot_fail(&self, revision: ConfigMapRevisionId) -> bool {
        if self.is_alone() {
            // A newer edit can have replaced the revision on disk.
            return !self.can_return_from(revision) || self.written() != Some(revision);
        }
        let is_final = |group: &Group| {
            matches!(group.stage, Stage::Promoted | Stage::Unconfirmed) && group.target == revision
        };
        self.has_copy_of(revision) || self.group().is_some_and(is_final)
    }

    /// Returns whether the program worked before or after it received the attempted revision in place.
    pub(super) fn is_witness(&self) -> bool {
        match &self.state {
            MemberState::Trying { attempt, .. } => {
                attempt.prior_health == PriorHealth::Working || attempt.has_worked()
            }
            _ => false,
        }
    }

    /// Returns whether an error of this member's program would fail the group's target.
    pub(super) fn can_fail_target(&self) -> bool {
        let both = self.group().zip(self.attempted());
        self.is_witness() && both.is_some_and(|(group, revision)| group.can_fail(revision))
    }

    /// Returns whether no other member that worked before is testing the target.
    fn is_untested(&self, group: &Group) -> bool {
        group.stage == Stage::Canary
            && (self.is_canary(group) || group.canary.is_none_or(|it| it.was_down))
    }

    /// Returns whether another member's restart can explain the error.
    fn may_lack_quorum(&self, cause: Cause) -> bool {
        cause == Cause::Health && self.roster.has_restart()
    }

    /// Returns whether this member may yet fail the target: its program has begun to report a warning, or its health
    /// failure is ignored only because another member is restarting.
    pub(super) fn is_suspect(&self) -> bool {
        let has_worked = self.state.attempt().is_some_and(Attempt::has_worked);
        let warns = has_worked && self.progress() == Some(&AttemptProgress::Pending);
        self.can_fail_target() && (warns || self.cause().is_some_and(|it| self.may_lack_quorum(it)))
    }

    /// Returns the failure that retries refer to: that of the group's target, or that of a member that is alone.
    pub(super) fn recorded_failure(&self) -> Option<(ConfigMapRevisionId, &Failure)> {
        if self.is_alone() {
            let (revision, failure) = self.failed.as_ref()?;
            return Some((*revision, failure));
        }
        let group = self.group()?;
        Some((group.target, group.failure()?))
    }

    /// Returns whether this member must avoid the revision, because it has failed on any member.
    pub(super) fn has_failed(&self, revision: ConfigMapRevisionId) -> bool {
        if self.failed.as_ref().is_some_and(|it| it.0 == revision) {
            return true;
        }
        match self.recorded_failure() {
            // An edit whose reload was refused may only need a restart.
            Some((failed, failure)) if failed == revision => {
                failure.cause != Cause::Reload || !self.starts_release(revision)
            }
            _ => false,
        }
    }

    /// Returns whether this Pod has a new template, and its program starts or has started with the revision.
    fn starts_release(&self, revision: ConfigMapRevisionId) -> bool {
        let is_new_template = self.group().is_some_and(|it| it.stable_template.is_some())
            && self.stable_template().is_none();
        is_new_template
            && self.is_first_attempt()
            && self.attempted().is_none_or(|it| it == revision)
    }
}
