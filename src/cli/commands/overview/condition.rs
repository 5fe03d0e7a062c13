//! Defines the states and the reasons of the overview. Their names are a part of the JSON output.

use std::fmt::Display;

use kubesup_rollout::ConfigMapRevisionId;
use kubesup_settings::{printable, truncate};
use serde::Serialize;

/// The state of a workload, in order of increasing severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(in crate::commands) enum State {
    /// All Pods are available, and run the current ConfigMaps.
    Healthy,
    /// The workload wants no Pods.
    ScaledDown,
    /// The group has no rollout state, so the API server does not show what its Pods run.
    Untracked,
    /// The Pods have the current ConfigMaps, but a program has not confirmed its reload.
    Unconfirmed,
    /// A change is under way, and needs no action.
    Progressing,
    /// The caller may not read an object that decides the state.
    Unknown,
    /// A change waits for the user.
    Held,
    /// No change has failed, but the workload does not work as specified.
    Degraded,
    /// A change has failed.
    Failed,
}

impl State {
    pub(super) fn needs_attention(self) -> bool {
        matches!(self, State::Held | State::Degraded | State::Failed)
    }
}

/// The reason for a [`State`]. A result that `kubesup rollout status -o json` also reports has the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(in crate::commands) enum Reason {
    Complete,
    NoReplicas,
    NoCanary,
    Unconfirmed,
    Progressing,
    RollingUpdate,
    Forbidden,
    /// The rolling update with which the edit arrived was undone.
    Held,
    /// The workload is paused, or has a partition or the strategy `OnDelete`.
    UpdatePaused,
    /// The ConfigMaps differ from the group's target.
    EditNotNoticed,
    NoReadyPods,
    PodsUnavailable,
    /// An available Pod has no row, or only that of a previous container.
    PodsNotReporting,
    GroupTooLarge,
    StateMissing,
    StateInvalid,
    InvalidSettings,
    /// The edit was rejected or rolled back.
    EditFailed,
    /// The edit needs a restart, which a Deployment's only Pod has not attempted.
    NeedsNewPod,
    /// A member has observed the failed revision as stable, so the state may be forged.
    DisputedFailure,
    /// New Pods cannot start with a stable revision.
    NewPodsCannotStart,
    /// A Pod rejects a change that kubesup does not roll back, such as a Secret.
    ChangeRejected,
    /// A Pod is down after a change to a Secret or a watched file.
    SecretFailed,
    CheckFailed,
    NoLeader,
    ProgressDeadlineExceeded,
}

impl Reason {
    fn state(self) -> State {
        match self {
            Reason::Complete => State::Healthy,
            Reason::NoReplicas => State::ScaledDown,
            Reason::NoCanary => State::Untracked,
            Reason::Unconfirmed => State::Unconfirmed,
            Reason::Progressing | Reason::RollingUpdate => State::Progressing,
            Reason::Forbidden => State::Unknown,
            Reason::Held | Reason::UpdatePaused => State::Held,
            Reason::EditNotNoticed
            | Reason::NoReadyPods
            | Reason::PodsUnavailable
            | Reason::PodsNotReporting
            | Reason::GroupTooLarge
            | Reason::StateMissing
            | Reason::StateInvalid
            | Reason::InvalidSettings => State::Degraded,
            Reason::EditFailed
            | Reason::NeedsNewPod
            | Reason::SecretFailed
            | Reason::DisputedFailure
            | Reason::NewPodsCannotStart
            | Reason::ChangeRejected
            | Reason::CheckFailed
            | Reason::NoLeader
            | Reason::ProgressDeadlineExceeded => State::Failed,
        }
    }
}

/// The revisions of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::commands) struct Revisions {
    /// The revisions that the members report, with the most common first.
    pub(in crate::commands) running: Vec<ConfigMapRevisionId>,
    pub(in crate::commands) latest: ConfigMapRevisionId,
    pub(in crate::commands) stable: ConfigMapRevisionId,
}

/// An edit that `kubesup rollout undo` can revert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::commands) struct BadEdit {
    pub(in crate::commands) revision: ConfigMapRevisionId,
    /// The revision to restore, if the command's default may not work.
    pub(in crate::commands) undo_to: Option<ConfigMapRevisionId>,
}

impl BadEdit {
    /// Returns an edit that has never become stable.
    pub(in crate::commands) fn latest(revision: ConfigMapRevisionId) -> BadEdit {
        BadEdit {
            revision,
            undo_to: None,
        }
    }
}

/// The columns of the overview that describe a group. All text is escaped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::commands) struct Condition {
    pub(in crate::commands) reason: Reason,
    pub(in crate::commands) message: String,
    /// `None` unless a member has joined the rollout.
    pub(in crate::commands) revisions: Option<Revisions>,
    pub(in crate::commands) bad_edit: Option<BadEdit>,
    /// The warnings as `kubesup rollout status` prints them.
    pub(in crate::commands) warnings: Vec<String>,
}

impl Condition {
    /// Creates a condition. The message can come from the Pods, so it is truncated and escaped.
    pub(in crate::commands) fn new(reason: Reason, message: impl Display) -> Condition {
        Condition {
            reason,
            message: printable::line(&truncate::line(&message.to_string())).into_owned(),
            revisions: None,
            bad_edit: None,
            warnings: Vec::new(),
        }
    }

    pub(super) fn state(&self) -> State {
        self.reason.state()
    }

    /// Replaces the reason and the message, unless the current state is at least as severe as `limit`.
    pub(super) fn unless(self, limit: State, reason: Reason, message: impl Display) -> Condition {
        if self.state() >= limit {
            return self;
        }
        Condition {
            revisions: self.revisions,
            warnings: self.warnings,
            ..Condition::new(reason, message)
        }
    }
}
