//! Defines the states of a member. `Member::begin` and `Member::settle` make all transitions.
//!
//! ```text
//!  Waiting
//!     │ first revision
//!     ▼        healthy             another revision
//!  Starting ───────────▶ Steady ────────────────────▶ Trying ◀──────┐
//!                         ▲  ▲                         │  │         │
//!                         │  └──────── stable ─────────┘  │ fails   │ works, or the
//!                         │                               ▼         │ failure is lifted
//!                         └─────────── works ───────── Returning    │
//!                                                       │    ▲      │
//!                                the fallback fails too ▼    │fails │
//!                                                      Retrying ────┘
//! ```
//!
//! The diagram omits these transitions:
//!
//! - A new edit, a return or a retry can begin in any state.
//! - `Starting` leads to `Trying` if the program becomes healthy before it has loaded an edit.
//! - Without the canary, a container whose cache has an own copy and no failure begins in `Trying`.
//! - `Trying` withdraws an edit, and tries the previous revision, if the group cannot afford the edit's restart.
//! - A return skips `Returning` if the edit was never written, or if the program has never been healthy.
//! - A member that follows the failure of another member returns through `Trying`, with a slot, unless it is down.
//! - `Retrying` also returns if another member works without the edit.

use std::time::Duration;

use crate::{AttemptSpec, ConfigMapRevision, ConfigMapRevisionId};

/// A member's relation to the revision of its attempt.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum MemberState {
    /// The member has no revision yet.
    #[default]
    Waiting,
    /// The program has not been healthy in this container, so a change disrupts nothing.
    Starting(Attempt),
    /// The program's health is no evidence against the revision: it is the own copy, or the container started with it.
    Steady(Attempt),
    /// The member has given the program another revision, which the program can fail.
    Trying {
        attempt: Attempt,
        /// The revision to keep if this one needs a restart that the group cannot afford.
        previous: Option<ConfigMapRevision>,
    },
    /// The member has left a revision that failed on it, and the program has not recovered yet.
    Returning {
        attempt: Attempt,
        restart: ReturnRestart,
    },
    /// The member uses a revision that is still marked as failed, because the fallback does not work either.
    Retrying(Attempt),
}

/// When the program restarts, if a return needs a restart. A reload never waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReturnRestart {
    Immediately,
    /// Bad health is the only symptom. The cause can be the outage of a dependency, which every member notices at the
    /// same time, and after which a program that is still running recovers sooner than one that has to start.
    WithSlot,
}

impl MemberState {
    pub fn attempt(&self) -> Option<&Attempt> {
        match self {
            MemberState::Waiting => None,
            MemberState::Starting(attempt)
            | MemberState::Steady(attempt)
            | MemberState::Trying { attempt, .. }
            | MemberState::Returning { attempt, .. }
            | MemberState::Retrying(attempt) => Some(attempt),
        }
    }

    pub fn attempt_mut(&mut self) -> Option<&mut Attempt> {
        match self {
            MemberState::Waiting => None,
            MemberState::Starting(attempt)
            | MemberState::Steady(attempt)
            | MemberState::Trying { attempt, .. }
            | MemberState::Returning { attempt, .. }
            | MemberState::Retrying(attempt) => Some(attempt),
        }
    }

    pub fn returning(&self) -> Option<ReturnRestart> {
        match self {
            MemberState::Returning { restart, .. } => Some(*restart),
            _ => None,
        }
    }

    pub fn is_retrying(&self) -> bool {
        matches!(self, MemberState::Retrying(_))
    }
}

/// An attempted revision, and the program's results with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    pub spec: AttemptSpec,
    pub since: Duration,
    pub prior_health: PriorHealth,
    /// When the revision was applied, or the program first was healthy with it.
    pub in_use_since: Option<Duration>,
    pub milestone: PodMilestone,
    pub readiness: Readiness,
    pub readiness_since: Duration,
    /// Whether the attempt counts as ready only after a stability window, because the Pod has become ready with an
    /// older revision of a replay. The group would otherwise make this member's copy stable without a test.
    pub needs_window: bool,
}

impl Attempt {
    pub fn new(spec: AttemptSpec, prior_health: PriorHealth, now: Duration) -> Attempt {
        Attempt {
            spec,
            since: now,
            prior_health,
            in_use_since: None,
            milestone: PodMilestone::Begun,
            readiness: Readiness::Pending,
            readiness_since: now,
            needs_window: false,
        }
    }

    pub fn revision(&self) -> ConfigMapRevisionId {
        self.spec.config_maps.id()
    }

    pub fn has_worked(&self) -> bool {
        self.milestone >= PodMilestone::Worked
    }
}

/// The furthest point that an attempt has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PodMilestone {
    Begun,
    /// The member has been healthy and available.
    Worked,
    /// The member has been so for a whole stability window.
    StayedReady,
}

/// The current readiness of the Pod with the attempted revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readiness {
    /// No other variant applies.
    Pending,
    /// The program is healthy, and the Pod is available.
    Ready,
    /// The program has loaded the revision and has not failed, but the Pod is not available.
    Unready,
    /// The program is failing.
    Failing,
}

/// Whether a member worked before its program received the attempted revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PriorHealth {
    Working,
    /// The program was healthy, but the Pod was not available.
    Unready,
    Unhealthy,
}

impl PriorHealth {
    pub fn is_down(self) -> bool {
        self != PriorHealth::Working
    }
}

/// The best health that the program has had in this container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ContainerHistory {
    New,
    Healthy,
    /// The Pod has also been available.
    Available,
    /// Both have lasted for a stability window.
    StayedReady,
}
