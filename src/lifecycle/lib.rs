//! Owns the life of the service as a pure state machine: what to start, signal and kill, and when, from events and `now`.
//! Never spawns, sleeps, reads a clock or logs: the supervisor executes its [`Command`]s and feeds [`Event`]s back.
//!
//! # Theory of operation
//!
//! The first rendering starts the service: `init`, then the main process, then health checks. A later rendering is compared
//! with the last one that was *applied* (`reaction::reaction`); the result is a `reconfigure`, a restart or nothing.
//! Every way down, wanted or not, goes through `post-stop`, and from there to a new start, a backoff, or the end.
//!
//! ```text
//!            ┌──────────────────────────── restart ◀───────────────────────────┐
//!            ▼                                                                 │
//! Waiting ─▶ Initializing ─▶ Running ─▶ Stopping ─▶ PostStop ─▶ BackingOff ────┤
//!                 └────────────┴───────────┴──────────▲  └────▶ Finished       │
//!                         ended by itself             └── (no backoff) ────────┘
//! ```
//!
//! Between Running and Stopping the program drains when kubesup itself is to end; between whatever end and `PostStop` what
//! is left of it is swept: told, waited for, killed. Both are passed through when there is nothing to wait for.

pub mod decision;
pub mod ending;
mod health;
mod machine;
pub mod order;
pub mod reaction;
mod reconfigure;
mod restart;
pub mod settle;
pub mod status;
mod stop;
pub mod suitability;
#[cfg(any(test, feature = "test-support"))]
mod test_support;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use decision::{Concluded, Decided, DecisionId, Taken};
pub use ending::Death;
use kubesup_common::Hook;
use kubesup_common::settings::{Settings, SignalTo};
pub use kubesup_common::{Files, Left};
pub use machine::Lifecycle;
use order::Order;
use status::TerminationReason;

/// A moment: monotonic time since the start of kubesup for decisions, unix seconds for what is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Now {
    /// Since the start of kubesup.
    pub mono: Duration,
    /// Unix seconds.
    pub wall: u64,
}

/// What happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A rendering is on disk. `members` is the size of the group, which spreads restarts.
    Rendered {
        /// The files as they are on disk now.
        files: Arc<Files>,
        /// Members of the group, self included.
        members: usize,
        /// The change of the history that brought it, when it keeps one for it.
        change: Option<u64>,
    },
    /// A lead is being given up, and the rendering without it is being made: nothing is started before it is there.
    DemotionBegun,
    /// The program is to run with this rendering, which does not let it lead, at once. Ends what `DemotionBegun` began.
    Demote {
        /// The files as they are on disk now.
        files: Arc<Files>,
        /// The change of the history that brought it, when it keeps one for it.
        change: Option<u64>,
    },
    /// The program is killed: it did not give up its lead in time.
    KillProgram,
    /// Service files on disk are others than before.
    FilesUpdated,
    /// The job that a command asked for has this pid.
    Started {
        /// Which.
        job: Hook,
        /// Its pid.
        pid: i32,
    },
    /// The job ended, or could not be started (code 126 or 127).
    Ended {
        /// Which.
        job: Hook,
        /// Exit code; 128+n for signal n.
        code: i32,
        /// The last lines of its output, or why it could not be started.
        output: Vec<String>,
        /// What else is known of its end.
        cause: Death,
    },
    /// The endpoints of the own Pod do not serve any more, or there are none. Answers [`Command::Drain`].
    Drained(Drained),
    /// So much is left of the program. Told once for each [`Command::Sweep`] and [`Command::KillRest`].
    Left(Left),
    /// Nothing of the program is left. Answers [`Command::Sweep`].
    Swept,
    /// A stop signal came.
    Stop {
        /// The signal.
        signal: i32,
    },
    /// A stop signal has come and waits for the lead to be handed over: the grace period runs.
    StopHeld,
    /// The own Pod is being deleted: nothing is restarted any more, and the grace period runs.
    Deleted {
        /// How much of it there is, counted from now.
        grace: Duration,
    },
    /// An operator asks for this. Answered by [`Command::Took`].
    Ordered(Order),
    /// Time has passed; see [`Lifecycle::next_deadline`].
    Tick,
}

/// What the supervisor is to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Write again what somebody else has changed or removed of the files: what starts next finds them as they were rendered.
    Restore,
    /// Start this job; answered by `Started` or `Ended`.
    Start {
        /// Which.
        job: Hook,
        /// What it is started for; `None` for what nobody asked for, as a health check.
        decision: Option<DecisionId>,
    },
    /// Send a signal to a job.
    Signal {
        /// Which.
        job: Hook,
        /// The signal.
        signal: i32,
        /// Who of it.
        to: SignalTo,
    },
    /// KILL the job's process group.
    Kill(Hook),
    /// Have the own Pod's endpoints watched; answered by `Drained`.
    Drain,
    /// Nobody waits for that any more.
    EndDrain,
    /// Look for what is left of the program, and wait for it; answered by `Left` and `Swept`.
    Sweep {
        /// This process group has the signal already: its members are waited for.
        told: Option<i32>,
        /// The others get this one.
        signal: i32,
        /// Who that is.
        scope: Scope,
    },
    /// KILL what the sweep still waits for.
    KillRest,
    /// Tell the operator.
    Tell(Notice),
    /// What something that happened asks for.
    Decided(Decided),
    /// What became of that.
    Concluded(Concluded),
    /// How an order was taken.
    Took(Taken),
    /// The health check has ended that an order waits for: the status has its result.
    Checked,
    /// Nothing runs any more: end kubesup with this code.
    Finish {
        /// The exit code.
        code: i32,
    },
}

/// What is left of a program: of all that descends from kubesup …
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// … not the hooks that run, what is below them, and what hooks have left in the background: a start is to follow.
    Program,
    /// … not the hooks that have nothing to do with the lead: what another hook began while it led is not to go on either.
    Lead,
    /// … everything: kubesup is to end.
    All,
}

/// What became of the own Pod's endpoints at a stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drained {
    /// No EndpointSlice has the Pod: there is nothing to wait for.
    InNoService,
    /// Every one shows it absent, terminating or not serving.
    Gone,
}

/// What an operator wants to know, once each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The main process runs.
    Started {
        /// Its pid.
        pid: i32,
    },
    /// The main process or `init` ended by itself.
    Failed {
        /// Which.
        job: Hook,
        /// Exit code.
        code: i32,
        /// What else is known of its end.
        cause: Death,
        /// The last lines of its output.
        output: Vec<String>,
    },
    /// The main process, `init` or `install` could not be started at all.
    NotStarted {
        /// Which.
        job: Hook,
        /// Why.
        why: String,
    },
    /// The main process ended with a failure within a second of its start.
    FailedToStart {
        /// Exit code.
        code: i32,
        /// What else is known of its end.
        cause: Death,
        /// How long it ran.
        ran: Duration,
        /// The last lines of its output.
        output: Vec<String>,
    },
    /// So many health checks in a row have failed that the main process is restarted.
    Unhealthy {
        /// How many.
        failures: u32,
    },
    /// A stop waits for the endpoints to go.
    Draining {
        /// For at most this time.
        longest: Duration,
    },
    /// What became of them.
    Drained(Drained),
    /// The program has ended and left something, which has until then to end too.
    Left {
        /// What.
        left: Left,
        /// KILL follows after this time.
        grace: Duration,
    },
    /// The main process ended well and left something: it is a program that puts itself into the background.
    Daemonised(Left),
    /// It ended well, and left nothing: it is a task, or it was meant to stay.
    EndedWell,
    /// What was left of the program got KILL.
    LeftKilled(Left),
    /// What was left of the program was killed and is still there.
    LeftBehind,
    /// A new rendering asks for a restart, after this pause.
    RestartDue {
        /// Why.
        reason: TerminationReason,
        /// The pause that spreads a group's restarts.
        after: Duration,
    },
    /// The main process is told to stop.
    Stopping {
        /// With this signal.
        signal: i32,
        /// KILL follows after this time.
        grace: Duration,
    },
    /// The grace was over.
    Killed(Hook),
    /// A hook took longer than it may.
    TimedOut(Hook),
    /// The `reconfigure` hook succeeded.
    Reconfigured,
    /// The `reconfigure` hook, or what takes its place, failed and is tried again after this time.
    ReconfigureFailed {
        /// Exit code.
        code: i32,
        /// What was wrong, when there was no process that says it.
        why: Option<String>,
        /// Time until the next try.
        retry: Duration,
    },
    /// The `reconfigure` hook asked for a restart of the program.
    RestartAsked,
    /// Another hook failed; nothing follows but this line.
    HookFailed {
        /// Which.
        job: Hook,
        /// Exit code.
        code: i32,
    },
    /// The next start comes after this time.
    BackingOff(Duration),
    /// Too many failures: kubesup ends with the child's code.
    BudgetSpent {
        /// The child's last code.
        code: i32,
    },
    /// The health check's result changed.
    Health {
        /// To this.
        health: status::Health,
        /// What the check said, and how it ended, when it found something.
        reason: Option<Arc<str>>,
    },
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Started { pid } => write!(f, "main process started, pid {pid}"),
            Notice::Failed {
                job, code, cause, ..
            } => {
                write!(f, "{} hook {}", job.name(), cause.with_code(*code))
            }
            Notice::NotStarted { job, why } => {
                write!(f, "{} hook could not be started: {why}", job.name())
            }
            Notice::FailedToStart {
                code, cause, ran, ..
            } => write!(
                f,
                "run hook {} after {ran:.1?}: it has not started",
                cause.with_code(*code)
            ),
            Notice::Unhealthy { failures } => {
                write!(
                    f,
                    "restarting: {failures} health checks in a row have failed"
                )
            }
            Notice::Draining { longest } => write!(
                f,
                "draining: serving on until the own endpoints are gone, at most {longest:.1?}"
            ),
            Notice::Drained(Drained::InNoService) => {
                write!(f, "the own Pod is in no EndpointSlice, nothing to drain")
            }
            Notice::Drained(Drained::Gone) => write!(f, "the own endpoints are gone"),
            Notice::Left { left, grace } => write!(
                f,
                "left of the program: {left}; waiting for its end, KILL in {grace:.1?}"
            ),
            Notice::Daemonised(left) => write!(f, "run hook {}", daemonised(left)),
            Notice::EndedWell => write!(f, "run hook {ENDED_WELL}"),
            Notice::LeftKilled(left) => {
                write!(f, "killed what was left of the program: {left}")
            }
            Notice::LeftBehind => write!(
                f,
                "something of the program is left that KILL does not end; going on without it"
            ),
            Notice::RestartDue { reason, after } if after.is_zero() => {
                write!(f, "restart now: {}", reason.as_str())
            }
            Notice::RestartDue { reason, after } => {
                write!(f, "restart in {after:.1?}: {}", reason.as_str())
            }
            Notice::Stopping { signal, grace } => write!(
                f,
                "stopping the main process with signal {signal}, KILL in {grace:.1?}"
            ),
            Notice::Killed(job) => write!(f, "{} did not stop in time and was killed", job.name()),
            Notice::TimedOut(job) => write!(f, "{} hook timed out and was killed", job.name()),
            Notice::Reconfigured => write!(f, "reconfigured"),
            Notice::ReconfigureFailed { code, why, retry } => {
                let failure = reconfigure::failure(*code, why.as_deref());
                write!(f, "{failure}, next try in {retry:.1?}")
            }
            Notice::RestartAsked => write!(f, "{}", decision::Cause::HookAsks),
            Notice::HookFailed { job, code } => {
                write!(f, "{} hook failed with code {code}", job.name())
            }
            Notice::BackingOff(time) => write!(f, "next start in {time:.1?}"),
            Notice::BudgetSpent { code } => {
                write!(f, "restart budget spent, ending with code {code}")
            }
            Notice::Health { health, reason } => {
                f.write_str(&status::health_line(*health, reason.as_deref()))
            }
        }
    }
}

/// What a task does that is taken for a service, and what to do about it.
pub const ENDED_WELL: &str = "ended with 0 and is started again, as a service that is to go on: keep it in the foreground, or run a task with \
                          --once or on-exit: exit";

/// What a program that puts itself into the background does, and what to do about it.
fn daemonised(left: &Left) -> String {
    format!("ended with 0 and left {left}: run it in the foreground (nginx: -g 'daemon off;')")
}

/// What checks the health of the main process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckKind {
    /// The `health-check` hook, if there is one. Its every result shows, as in Habitat.
    Hook,
    /// A setting. It is CRITICAL when as many checks in a row as the threshold says have failed, and WARNING before.
    Setting,
}

/// What tells the program that `config/` has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReconfigureKind {
    /// The `reconfigure` hook; without one a restart is what there is.
    Hook,
    /// A setting. The hook is not run then, whether there is one or not.
    Setting,
    /// A setting that has no answer: nobody hears when the program has taken the change over.
    Signal,
    /// Nothing but a restart.
    Restart,
}

/// How long a stop waits for the endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Drain {
    /// For kube-proxy and load balancers, after the endpoints are gone.
    pub linger: Duration,
    /// At most, lingering included.
    pub max: Duration,
}

/// What the settings, the package and the own Pod say about the life cycle. Where more than one has a say they are weighed
/// against each other once, where this is made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    /// For all that they alone say.
    pub settings: Arc<Settings>,
    /// What tells the program of a change.
    pub reconfigure: ReconfigureKind,
    /// How long the main process may take to stop, if that is said.
    pub shutdown_timeout: Option<Duration>,
    /// The Pod's grace period: a stop fits into it, hooks included.
    pub grace: Duration,
    /// The shortest one of the own container's probes: the kubelet stops a container for one of them without deleting the Pod.
    pub probe_grace: Option<Duration>,
    /// Who gets the signals for the program.
    pub signal_to: SignalTo,
    /// The stop signal that the package names.
    pub stop_signal: Option<i32>,
    /// What checks the health.
    pub check: CheckKind,
    /// How a stop drains; `None`: not at all.
    pub drain: Option<Drain>,
    /// Seeds the jitter; any number but the same for all.
    pub seed: u64,
}
