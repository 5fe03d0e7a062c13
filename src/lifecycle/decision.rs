//! Owns the words for what the life cycle decided and what came of it. Whoever tells of that, in the history, in a metric or in
//! an Event, repeats these words; nobody finds out from what was done. Never decides anything.

use std::fmt;

use super::order::Order;
use super::status::TerminationReason;
use super::{Hook, Notice};

/// What a `reconfigure` hook ends with that wants the program to be restarted.
pub const RESTART_ME: i32 = 3;

/// Counts decisions from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DecisionId(pub u64);

/// What something that happened asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decided {
    /// Which decision.
    pub id: DecisionId,
    /// What happened.
    pub cause: Cause,
    /// What it asks for.
    pub asked: Asked,
    /// Why a main process ends for it, or has ended.
    pub reason: Option<TerminationReason>,
}

/// What happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// A rendering: this change of the history, when it keeps one for it.
    Rendered {
        /// The change's number.
        change: Option<u64>,
    },
    /// What the program runs with is not known to be what is on disk.
    Unsettled,
    /// The main process, `init` or `install` ended by itself.
    Ended {
        /// Which.
        job: Hook,
        /// In the operator's words.
        notice: Box<Notice>,
    },
    /// So many health checks in a row have failed.
    Unhealthy {
        /// How many.
        failures: u32,
    },
    /// The `reconfigure` hook cannot have the program take a change over as it runs.
    HookAsks,
    /// An operator has asked for it.
    Ordered(Order),
    /// The program did not give up its lead in time.
    LeadKept,
    /// A stop signal.
    Stop {
        /// Which.
        signal: i32,
    },
    /// The own Pod is being deleted.
    Deleted,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::Rendered { .. } => write!(f, "the view or the package changed"),
            Cause::Unsettled => write!(f, "what the program has taken over is not known"),
            Cause::Ended { notice, .. } => write!(f, "{notice}"),
            Cause::Unhealthy { failures } => {
                let failures = *failures;
                write!(f, "{}", Notice::Unhealthy { failures })
            }
            Cause::HookAsks => write!(
                f,
                "the reconfigure hook asked for a restart (code {RESTART_ME})"
            ),
            Cause::Ordered(order) => write!(f, "asked by {order}"),
            Cause::LeadKept => write!(f, "the program did not give up the lead in time"),
            Cause::Stop { signal } => write!(f, "stop signal {signal}"),
            Cause::Deleted => write!(f, "the own Pod is being deleted"),
        }
    }
}

/// What a decision asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asked {
    /// Nothing.
    Nothing,
    /// Nothing but the files that are written already: whatever is started next finds them.
    RenderOnly,
    /// The first start.
    Start,
    /// The `reconfigure` hook.
    Reconfigure,
    /// A new main process.
    Restart,
    /// The end of kubesup.
    Stop,
}

impl Asked {
    /// It is done as soon as it is decided; nothing concludes it.
    pub fn is_done(self) -> bool {
        matches!(self, Asked::Nothing | Asked::RenderOnly)
    }
}

/// How a decision stands now. One that has failed may still be done, when it is tried again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Concluded {
    /// Which decision.
    pub id: DecisionId,
    /// How.
    pub how: How,
    /// What is to be said of it, in one line.
    pub line: Option<String>,
}

/// How a decision stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum How {
    /// Under way still; something went wrong.
    Troubled,
    /// Done.
    Done,
    /// Tried, and failed.
    Failed,
    /// A newer one has taken its place before it was done.
    Superseded,
}

/// How an order was taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Taken {
    /// What comes of this decision is what comes of the order.
    As(DecisionId),
    /// The next result of the health check answers it.
    Check,
    /// It is done.
    Done,
    /// It is not done: why, and what to do.
    Refused(&'static str),
}
