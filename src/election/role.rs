//! Defines the desired and possible values of this Pod's `kubesup.dev/role` label.

use std::time::Duration;

/// How long a leader that steps down waits for its role label to change before releasing the Lease.
///
/// Allows for a slow API server and still elects a new leader within a second. The Lease, not the label, determines the
/// leader. At the limit, kubesup releases the Lease while the label may still be `leader`.
pub const LABEL_UPDATE_TIMEOUT: Duration = Duration::from_millis(500);

/// The desired value of the label.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The program has applied the leader configuration.
    Leader,
    /// The program is a follower or is being demoted.
    Follower,
}

impl Role {
    /// Returns the label's value.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Leader => "leader",
            Role::Follower => "follower",
        }
    }
}

/// The possible current value of the label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Label {
    /// The label may be `leader`, from a completed or in-flight write or from a previous run.
    #[default]
    MayLead,
    /// The label is `follower`, or kubesup cannot change it.
    Settled,
}
