//! Finds the symptoms of the program, and fails its revision if [`symptom::judge`] counts one of them.
//!
//! A killed container cannot decide. During an attempt, the member therefore records whether an exit counts, in its row
//! or its [`Handover`](crate::Handover), and the next container acts on that record.

use std::time::Duration;

use super::symptom::{self, Exposure, Facts, Judgment};
use super::timer::is_due;
use super::{Attempt, Member, MemberState, PodMilestone, PriorHealth, Readiness};
use crate::{AttemptProgress, Cause, ConfigMapRevisionId, Failure, MemberHealth, WorkloadKind};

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
        let Some(revision) = self.attempted() else {
            return false;
        };
        // Every member gets this error together, and its program still works, so each returns with a slot.
        if let Some(reason) = self.bind_error(revision, now) {
            self.remember(revision, Cause::Rejected, &reason);
        }
        // A new Pod can load the edit, as it can after a refused reload.
        if let Some(setting) = self.stops_only_pod() {
            let reason = format!(
                "the change to {setting} needs a restart, which would stop the Deployment's only Pod"
            );
            self.remember(revision, Cause::Reload, &reason);
        }
        if let Some(cause) = self.cause()
            && symptom::prevents_start(cause, &self.symptom_facts(revision, now))
        {
            self.failed_start = Some(revision);
        }
        // The failure of a revision that the member retries is already recorded.
        if self.state.is_retrying() && self.latest() == Some(revision) {
            let is_overdue = is_due(self.retry_at(), now);
            return self.cause().is_some() || (is_overdue && self.ready_since().is_none());
        }
        let Some((cause, reason)) = self.symptom(now) else {
            return false;
        };
        match symptom::judge(cause, &self.symptom_facts(revision, now)) {
            Judgment::Fails(_) => {
                let reason = reason.to_owned();
                self.remember(revision, cause, &reason);
                true
            }
            Judgment::Ignored(_) => false,
        }
    }

    /// Returns the facts for the attempted revision.
    fn symptom_facts(&self, revision: ConfigMapRevisionId, now: Duration) -> Facts<'_> {
        Facts {
            pod: self.config.id,
            is_alone: self.is_alone(),
            revision,
            exposure: self.exposure(),
            is_latest: self.latest() == Some(revision),
            is_written: self.written() == Some(revision),
            is_copy: self.has_copy_of(revision),
            can_return: self.can_return_from(revision),
            has_failed: self.has_failed(revision),
            is_overdue: is_due(self.verdict_at(), now),
            history: self.history,
            is_healthy: self.local.health == MemberHealth::Healthy,
            group: self.group(),
            is_updating: self.is_workload_updating(),
            has_restarting_peer: self.roster.has_restart(),
            has_working_peer: self.has_working_peer(),
        }
    }

    fn exposure(&self) -> Exposure {
        match &self.state {
            MemberState::Waiting | MemberState::Starting(_) | MemberState::Steady(_) => {
                Exposure::Untested
            }
            MemberState::Trying { attempt, .. } if attempt.has_worked() => {
                Exposure::InPlace(PriorHealth::Working)
            }
            MemberState::Trying { attempt, .. } => Exposure::InPlace(attempt.prior_health),
            MemberState::Returning { .. } | MemberState::Retrying(_) => Exposure::Recovery,
        }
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

    pub(super) fn own_failure(&self, cause: Cause, reason: &str) -> Failure {
        Failure {
            pod: self.config.name.clone(),
            reason: shorten(reason),
            cause,
            old_workers: match cause {
                Cause::Exit => self.local.old_workers_at_exit,
                Cause::Rejected | Cause::Reload | Cause::Health => 0,
            },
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
            _ if self.current_fault().is_some() => None,
            AttemptProgress::Error(cause, reason) => Some((*cause, reason)),
            _ if self.cannot_lead() => Some((Cause::Health, "the program failed as the leader")),
            _ if self.unready_fails_at()? <= now => Some((Cause::Health, UNREADY)),
            _ => None,
        }
    }

    /// Returns the error of a bind that is invalid with the attempted revision, if this member can still fail that.
    ///
    /// No new Pod could start with that edit, which may have passed its check only because the bind was empty.
    fn bind_error(&self, revision: ConfigMapRevisionId, now: Duration) -> Option<String> {
        let rejection = self.local.rejection.as_ref()?;
        let is_invalid = self.local.rejects_bind && self.written() == Some(revision);
        let counts = is_invalid
            && self.can_fail_target()
            && symptom::immunity(&self.symptom_facts(revision, now)).is_none();
        counts.then(|| rejection.reason.clone())
    }

    /// Returns the setting of the attempted edit whose restart would interrupt a service that a rolling update keeps
    /// available. Other workloads stop their only Pod in an update too.
    pub(super) fn stops_only_pod(&self) -> Option<String> {
        let (revision, workload) = (self.attempted()?, self.workload()?);
        let is_only_pod = workload.reference.kind == WorkloadKind::Deployment
            && workload.replicas == 1
            && !self.is_workload_updating();
        let is_untouched =
            self.written() != Some(revision) && self.local.health == MemberHealth::Healthy;
        let can_fail = self.usable_group()?.can_fail(revision);
        self.startup_change(revision)
            .filter(|_| is_only_pod && is_untouched && can_fail)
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
            (PodMilestone::Begun | PodMilestone::Worked, Some(mut in_use_since), Some(live)) => {
                // After a slow check, the verdict must still precede the choice of another canary.
                if attempt.prior_health == PriorHealth::Working && self.is_witness() {
                    let margin = self.config.settings.stability_window / 2;
                    in_use_since = in_use_since.min(attempt.since.saturating_add(margin));
                }
                Some(deadline.min(in_use_since.max(live).saturating_add(timeout)))
            }
            _ => Some(deadline),
        }
    }

    /// Returns whether the program worked before or after it received the attempted revision in place.
    pub(super) fn is_witness(&self) -> bool {
        self.exposure() == Exposure::InPlace(PriorHealth::Working)
    }

    /// Returns whether an error of this member's program would fail the group's target.
    pub(super) fn can_fail_target(&self) -> bool {
        let both = self.group().zip(self.attempted());
        self.is_witness() && both.is_some_and(|(group, revision)| group.can_fail(revision))
    }

    /// Returns whether this member may yet fail the target: its program has begun to report a warning, or its health
    /// failure is ignored only because another member is restarting.
    pub(super) fn is_suspect(&self) -> bool {
        let has_worked = self.state.attempt().is_some_and(Attempt::has_worked);
        let warns = has_worked && self.progress() == Some(&AttemptProgress::Pending);
        let is_excused = |cause| symptom::may_lack_quorum(cause, self.roster.has_restart());
        self.can_fail_target() && (warns || self.cause().is_some_and(is_excused))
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
