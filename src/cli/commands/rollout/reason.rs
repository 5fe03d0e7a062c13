//! Defines the field `reason` of `kubesup rollout status -o json`, from which a pipeline reads the result.

use kubesup_rollout::{Cause, Group, RolloutError, Verdict};

use super::pin::Mismatch;
use super::report::Report;
use super::unready::Blocked;
use crate::StartError;
use crate::commands::failure::Failure;

/// The result of the command. The names of the variants are a stable interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub(super) enum Reason {
    Complete,
    NoReplicas,
    Unconfirmed,
    /// There is no result yet, which only a command without `--wait` reports.
    Progressing,
    /// The edit has failed, and the members roll it back.
    EditFailed,
    /// The state reports a stable revision as failed, and may be forged.
    DisputedFailure,
    /// The edit needs a restart, which a Deployment's only Pod has not attempted.
    NeedsNewPod,
    NewPodsCannotStart,
    /// A Pod rejects a change that kubesup does not roll back, such as a Secret.
    ChangeRejected,
    CheckFailed,
    NoLeader,
    /// The edit waits for the user, because its release was undone.
    Held,
    /// The workload has no available Pod, and a Pod cannot start.
    StartFailed,
    /// A new Pod of the rolling update stays down.
    UpdateFailed,
    /// A Pod stays down after a change to a Secret or a watched file.
    SecretFailed,
    ProgressDeadlineExceeded,
    /// Another revision has replaced the one that the command waited for.
    Replaced,
    ReleaseUndone,
    /// `--revision` does not name the latest revision.
    NotLatest,
    /// `--revision` cannot be compared with the latest revision.
    UnknownRevision,
    Timeout,
    /// A ready Pod takes no part in the rollout, or the group is too large for its Role.
    EditsNotDelivered,
    QueryFailed,
}

impl Reason {
    /// Returns the reason for the group's current state.
    pub(super) fn of(report: &Report) -> Reason {
        let group = report.summary.group.as_ref();
        match report.verdict() {
            Verdict::Progressing => Reason::Progressing,
            Verdict::Complete => Reason::Complete,
            Verdict::NoReplicas => Reason::NoReplicas,
            Verdict::Unconfirmed(_) => Reason::Unconfirmed,
            Verdict::Failed if group.is_some_and(Group::is_failure_disputed) => {
                Reason::DisputedFailure
            }
            Verdict::Failed
                if group.is_some_and(|it| {
                    let cause = it.failure().map(|failure| failure.cause);
                    cause == Some(Cause::Reload) && it.startup_change.is_some()
                }) =>
            {
                Reason::NeedsNewPod
            }
            Verdict::Failed => Reason::EditFailed,
            Verdict::CannotStart(..) => Reason::NewPodsCannotStart,
            Verdict::Held => Reason::Held,
            Verdict::Rejected { .. } => Reason::ChangeRejected,
            Verdict::FailedCheck(_) => Reason::CheckFailed,
            Verdict::NoLeader(_) => Reason::NoLeader,
        }
    }

    /// Returns the reason for the last report of `--wait`. Without a verdict, one of the command's limits has expired.
    pub(super) fn after_wait(report: &Report) -> Reason {
        let blocked = report.details.unready.as_ref().and_then(|pod| pod.blocks);
        match (Reason::of(report), blocked) {
            (Reason::Progressing, Some(Blocked::Start)) => Reason::StartFailed,
            (Reason::Progressing, Some(Blocked::Update)) => Reason::UpdateFailed,
            (Reason::Progressing, Some(Blocked::Secret)) => Reason::SecretFailed,
            (Reason::Progressing, None) => Reason::ProgressDeadlineExceeded,
            (reason, _) => reason,
        }
    }
}

/// The end of a `--wait` that has no result for its change.
pub(super) struct Stop {
    pub(super) reason: Reason,
    pub(super) failure: Failure,
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Stop {
        let reason = Reason::QueryFailed;
        Stop { reason, failure }
    }
}

impl From<RolloutError> for Stop {
    fn from(error: RolloutError) -> Stop {
        Failure::from(error).into()
    }
}

impl From<StartError> for Stop {
    fn from(error: StartError) -> Stop {
        Failure::from(error).into()
    }
}

impl From<Mismatch> for Stop {
    fn from(mismatch: Mismatch) -> Stop {
        Stop {
            reason: match mismatch {
                Mismatch::Replaced { .. } => Reason::Replaced,
                Mismatch::Undone => Reason::ReleaseUndone,
                Mismatch::NotLatest { .. } => Reason::NotLatest,
                Mismatch::Unknown(_) => Reason::UnknownRevision,
            },
            failure: Failure::Unsuccessful(mismatch.to_string()),
        }
    }
}
