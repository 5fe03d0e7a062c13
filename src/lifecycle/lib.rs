//! Implements the process lifecycle as a pure state machine that decides when to start, signal and kill processes.
//!
//! The supervisor executes each [`Command`] and reports the result as an [`Event`].
//!
//! # Theory of operation
//!
//! The first render starts the service: `init`, then the main process, then health checks. Each later render is
//! compared with the last *loaded* render. The result is a reload, a restart or no action. Every exit, expected
//! or not, runs `post-stop` and then leads to a restart, a backoff or the exit of kubesup.
//!
//! ```text
//!            ┌──────────────────────────── restart ◀───────────────────────────┐
//!            ▼                                                                 │
//! Waiting ─▶ Initializing ─▶ Running ─▶ Stopping ─▶ PostStop ─▶ BackingOff ────┤
//!                 └────────────┴───────────┴──────────▲  └────▶ Finished       │
//!                         unexpected exit             └── (no backoff) ────────┘
//! ```
//!
//! A restart that applies a change waits in `Running` until the caller permits it. See [`Lifecycle::wants_restart`].
//!
//! Before such a restart or a shutdown, the program drains and `pre-stop` runs between `Running` and `Stopping`. Before
//! `PostStop`, kubesup signals the remaining processes, waits for them, and kills them if necessary. These steps are
//! skipped if they are not needed.

pub mod action;
pub mod control;
pub mod debounce;
pub mod decision;
pub mod exit;
mod health;
mod machine;
mod message;
mod notice;
mod policy;
mod reconfigure;
mod restart;
pub mod status;
mod stop;
pub mod suitability;
#[cfg(any(test, feature = "test-support"))]
mod test_support;

pub use exit::ExitCause;
use kubesup_settings::Hook;
pub use kubesup_settings::{Files, RemainingProcesses};
pub use machine::Lifecycle;
pub use message::{
    CleanupScope, Command, Delivery, DeliveryKind, Event, Now, RestartPermit, Verification,
};
pub use notice::{Drained, EXITED_CLEANLY, Notice};
pub use policy::{CheckKind, Drain, Policy, ReconfigureKind};
pub use reconfigure::{ReloadError, ReloadFailure};
