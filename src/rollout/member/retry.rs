//! Decides when a failed revision gets another attempt.
//!
//! While nothing else works, a member *retries* the revision, which stays marked as failed. If the cause may be gone,
//! the failure is *lifted*, and the revision is an ordinary edit again.

use std::time::Duration;

use kubesup_settings::backoff::exponential;

use super::timer::is_due;
use super::{ContainerHistory, Member, Readiness};
use crate::{
    Cause, ConfigMapRevisionId, Group, Handover, Load, MemberHealth, ReplayPhase, Row, Scope,
};

/// The initial backoff before a failing member retries a failed edit. It doubles up to the timeout.
/// A short failure of the stable revision is over by then.
pub(super) const RETRY_BACKOFF: Duration = Duration::from_secs(5);

/// The delay before a healthy Pod without the canary first tries a failed edit again.
///
/// A short outage of a dependency is over by then.
const FIRST_EXPIRY: Duration = Duration::from_secs(60);

/// The delay before a healthy Pod without the canary tries an edit that has failed twice.
///
/// Each attempt can disrupt the program.
/// After a third failure, only an edit whose reload was refused is tried again without a request.
const LATER_EXPIRY: Duration = Duration::from_secs(600);

/// The counters that schedule the attempts of a failed revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Retries {
    /// The number of retries since the member last worked.
    pub backoffs: u32,
    /// How often a failure of the latest revision has expired.
    pub expiries: u32,
    /// The failed revision, and the number of Secret changes when this member first observed the failure.
    secrets_at_failure: Option<(ConfigMapRevisionId, u64)>,
}

impl Retries {
    pub fn after(handover: Handover) -> Retries {
        Retries {
            expiries: handover.expiries,
            ..Retries::default()
        }
    }
}

impl Member {
    pub(super) fn track_retries(&mut self, now: Duration) {
        let has_recovered = match self.config.scope {
            Scope::Group => self.ready_since().is_some(),
            // Without a health check, even a program that keeps exiting is ready after each start.
            Scope::Alone { .. } => self.has_passed_window(now),
        };
        if has_recovered {
            self.retries.backoffs = 0;
        }
        let failed = self.recorded_failure().map(|(revision, _)| revision);
        let previous = self.retries.secrets_at_failure.map(|it| it.0);
        if failed != previous {
            // A lifted failure also gives the revision another start.
            self.failed_start.take_if(|it| Some(*it) == previous);
            self.retries.secrets_at_failure = failed.map(|it| (it, self.local.secret_changes));
        }
    }

    /// Returns when this member next switches between a failed edit and the revision that it returned to.
    pub(super) fn retry_at(&self) -> Option<Duration> {
        let (attempt, settings) = (self.state.attempt()?, self.config.settings);
        self.recorded_failure()?;
        let (since, initial) = match self.readiness_since(Readiness::Failing) {
            // A replay takes several starts, and a retry would discard its progress.
            _ if matches!(
                self.replay.phase(),
                ReplayPhase::Reading | ReplayPhase::Replaying
            ) =>
            {
                (attempt.since, settings.timeout)
            }
            Some(since) => (since, RETRY_BACKOFF),
            None if self.is_alone() => return None,
            // A program that starts slowly looks like a program that cannot start, and it can stall a release.
            None if self.state.is_retrying() || self.history == ContainerHistory::New => {
                (attempt.since, settings.stability_window)
            }
            // A healthy program can take long to pass the kubelet's probes.
            None => (self.readiness_since(Readiness::Unready)?, settings.timeout),
        };
        since.checked_add(exponential(
            initial,
            self.retries.backoffs,
            settings.timeout,
        ))
    }

    /// Returns whether this member should retry the failed revision, because nothing else works.
    pub(super) fn wants_retry(&self, now: Duration) -> bool {
        let failed = self.recorded_failure().map(|(revision, _)| revision);
        is_due(self.retry_at(), now)
            && self.latest() == failed
            && self.attempted() != failed
            && !failed.is_some_and(|it| self.is_set_aside(it, now))
            && self.is_newest(self.template)
            && !self.has_working_peer()
    }

    /// Returns whether this member may retry the target together with the canary.
    ///
    /// A fix for a lost quorum works only once a majority has it. Single retries go first, because they risk less.
    pub(super) fn may_join_retry(&self, group: &Group, now: Duration) -> bool {
        let retrying = self.peer_view_in(group).with_target();
        is_due(self.join_retry_at(), now)
            && !self.has_available_pod()
            && retrying.is_some_and(|it| (1..=self.desired_replicas() / 2).contains(&it))
    }

    /// Returns when this member has waited for the retry of another member for as long as its slot can last.
    pub(super) fn join_retry_at(&self) -> Option<Duration> {
        let settings = self.config.settings;
        let turn = settings.timeout.saturating_add(settings.stability_window);
        self.retry_at()?.checked_add(turn)
    }

    /// Returns when the failure of a member that is alone expires.
    pub(super) fn failure_expires_at(&self) -> Option<Duration> {
        let (Scope::Alone { seed, .. }, MemberHealth::Healthy) =
            (self.config.scope, self.local.health)
        else {
            return None;
        };
        let (_, failure) = self.recorded_failure()?;
        let delay = match (self.retries.expiries, failure.cause) {
            (0, _) => FIRST_EXPIRY,
            (1, _) | (_, Cause::Reload) => LATER_EXPIRY,
            _ => return None,
        };
        let jitter = delay * u32::try_from(seed % 199).ok()? / 1000;
        Some(self.state.attempt()?.since + delay + jitter)
    }

    /// Forgets this member's own failure if the state shows it, or if it is obsolete or lifted.
    pub(super) fn forget_failure(&mut self, now: Duration) {
        let Some((revision, _)) = self.failed else {
            return;
        };
        let is_replaced = self.latest().is_some_and(|latest| latest != revision);
        let is_over = if let Some(group) = self.usable_group() {
            !group.can_fail(revision)
        } else if !self.is_alone() {
            is_replaced
        } else if is_replaced {
            self.retries.expiries = 0;
            // The newer edit may be rejected, so the rollback must still happen.
            self.written().is_some_and(|written| written != revision)
        } else if self.state.is_retrying() {
            self.ready_since().is_some()
        } else if is_due(self.failure_expires_at(), now) {
            self.retries.expiries = self.retries.expiries.saturating_add(1);
            true
        } else {
            self.may_be_fixed_by_secret()
        };
        if is_over {
            self.failed = None;
        }
    }

    /// Returns whether the failed revision was rejected or refused, and a Secret has changed since.
    fn may_be_fixed_by_secret(&self) -> bool {
        let (Some((_, failure)), Some((_, changes))) =
            (self.recorded_failure(), self.retries.secrets_at_failure)
        else {
            return false;
        };
        // A harmful edit would fail requests again at every renewal of a certificate.
        matches!(failure.cause, Cause::Rejected | Cause::Reload)
            && changes != self.local.secret_changes
    }

    /// Returns whether this member has just recovered from the group's temporary rejection of another revision.
    fn ends_rejection(&self, group: &Group) -> bool {
        let (Some((pod, rejection)), Some(row)) = (&group.rejection, self.row()) else {
            return false;
        };
        *pod == self.config.id
            && !rejection.is_final
            && matches!(row.load, Load::Rejected(revision) if revision != group.target)
            && matches!(self.local.load, Load::Loaded | Load::Unconfirmed)
    }

    /// Returns whether a Secret or the endpoints may have fixed the cause of the group's failure.
    pub(super) fn may_be_fixed(&self, group: &Group) -> bool {
        let Some(failure) = group.failure() else {
            return false;
        };
        let others = self.peer_view_in(group);
        // The Secret that has broken a Pod may have been the only cause. That Pod's container can be down, so any
        // member decides when it reports the next Secret. A Secret that the Pod has already reported is no fix.
        let is_reported = |row: &Row| row.secrets == self.local.secrets_id;
        let replaces_harmful_secret = self.is_below_floor(group)
            && self.row().is_some_and(|row| !is_reported(row))
            && !others.row_of(&failure.pod).is_some_and(is_reported);
        replaces_harmful_secret
            || (others.is_responsible_for(failure) && self.may_be_fixed_by_secret())
            || (failure.cause == Cause::Rejected && self.ends_rejection(group))
    }
}
