//! Derives the readiness gate condition and the Kubernetes Events from snapshots and the history.

#[cfg(test)]
mod tests;
mod troubles;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::history::lead::What;
use crate::history::{Change, Decision, Difference, History, LeadChange, State};
use crate::snapshot::Snapshot;
use kubesup_common::printable;
use kubesup_lifecycle::ENDED_WELL;
use kubesup_lifecycle::status::{Health, last_line};
pub use troubles::Troubles;

/// The `kubesup.dev/healthy` condition of this Pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Condition {
    /// Whether the program is running and healthy.
    pub healthy: bool,
    /// The condition's `reason`.
    pub reason: &'static str,
}

/// The initial condition, which clears the readiness of a Pod whose container restarted.
pub const STARTING: Condition = Condition {
    healthy: false,
    reason: "Starting",
};

/// Returns the condition for a snapshot.
pub fn condition(snapshot: &Snapshot) -> Condition {
    let status = &snapshot.status;
    let unhealthy = |reason| Condition {
        healthy: false,
        reason,
    };
    if status.stopping && snapshot.view.departing.is_none() {
        // The Pod is not being deleted, so its endpoints do not show the shutdown.
        return unhealthy("Stopping");
    }
    if status.pid.is_none() {
        let started = status.last_process.is_some();
        return unhealthy(if started { "Down" } else { "Starting" });
    }
    match status.health {
        Health::Ok | Health::Warning => Condition {
            healthy: true,
            reason: "Healthy",
        },
        Health::Critical => unhealthy("HealthCritical"),
        Health::Unknown => unhealthy("HealthUnknown"),
    }
}

/// An Event for this Pod.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Note {
    /// Whether the type is `Warning` rather than `Normal`.
    pub warning: bool,
    /// The reason that `kubectl get events` shows.
    pub reason: &'static str,
    /// The message.
    pub text: String,
}

/// The maximum length of an Event message, in bytes.
///
/// Rationale: the API server accepts at most 1,024 bytes.
/// At the limit: kubesup truncates the message and appends an ellipsis.
const LONGEST: usize = 1000;

/// Tracks which history entries have been reported as Events.
#[derive(Debug, Default)]
pub struct Teller {
    revision: u64,
    told: BTreeMap<u64, (Decision, State)>,
}

/// The number of history entries whose last reported state is tracked.
///
/// Rationale: about as many entries as the history retains.
const REMEMBERED: usize = 200;

impl Teller {
    /// Returns the Events for new history updates. Each outcome of a change is reported once.
    pub fn notes(&mut self, history: &History) -> Vec<Note> {
        let changes = history.since(self.revision);
        self.revision = history.revision();
        let mut notes = Vec::new();
        // A previous container reported its own entries.
        for change in changes.into_iter().filter(|change| !change.former) {
            let outcome = (change.decision, change.result.state);
            let before = self.told.insert(change.id, outcome);
            if before.is_none() {
                notes.extend(change.lead.as_ref().and_then(led));
                notes.extend(ended(&change));
            }
            if before != Some(outcome) {
                notes.extend(note(&change));
            }
        }
        while self.told.len() > REMEMBERED {
            self.told.pop_first();
        }
        notes
    }
}

/// Returns the Event for an unexpected exit of the program or `init`. A later restart gets a separate Event.
fn ended(change: &Change) -> Option<Note> {
    let reason = change.reason.filter(|reason| reason.is_failure())?;
    let mut runs = change.hooks.iter().rev();
    let run = runs.find(|run| run.code.is_some());
    if run.is_some_and(|run| run.code == Some(0)) {
        return Some(match change.decision {
            // A task completed.
            Decision::Stop => told(false, "Completed", change.cause.clone()),
            _ => told(true, "Failed", format!("run hook {ENDED_WELL}")),
        });
    }
    let mut lines = run.into_iter().flat_map(|run| run.output.iter().rev());
    let words = lines.find(|line| !line.trim().is_empty());
    // For a spawn failure, the cause already contains the output.
    let words = words.filter(|words| !change.cause.contains(words.trim()));
    let words = words.map(|words| format!("; {}", last_line(words.trim())));
    let text = format!(
        "{} ({}){}",
        change.cause,
        reason.as_str(),
        words.unwrap_or_default()
    );
    Some(told(true, "Failed", text))
}

/// Returns the Event for a change in this member's own leadership.
fn led(lead: &LeadChange) -> Option<Note> {
    let (warning, reason) = match lead.what {
        What::Gained => (false, "BecameLeader"),
        What::GivenUp => (false, "GaveUpLead"),
        What::Lost => (true, "LostLease"),
        What::Other => return None,
    };
    Some(told(warning, reason, lead.to_string()))
}

fn note(change: &Change) -> Option<Note> {
    // Put the revision first, because long messages are truncated.
    let revision = |is: &str, text: String| match &change.configuration {
        Some(revision) => format!("revision {revision} {is}: {text}"),
        None => text,
    };
    let problems = change.result.problems.join("; ");
    let about = if change.changed.is_empty() {
        change.cause.clone()
    } else {
        let objects: Vec<_> = change.changed.iter().map(place).collect();
        format!("{}: {}", change.cause, objects.join(", "))
    };
    let taken_over = |text| revision("applied", text);
    Some(match (change.decision, change.result.state) {
        (Decision::Reject, _) => {
            let problems = revision("rejected", problems);
            told(true, "ConfigurationRejected", problems)
        }
        (Decision::Start, State::Applied) => told(false, "Started", taken_over(about)),
        (Decision::Restart, State::Applied) => {
            let why = change.reason.map(|why| format!(" ({})", why.as_str()));
            told(
                false,
                "Restarted",
                taken_over(format!("{about}{}", why.unwrap_or_default())),
            )
        }
        (Decision::Reconfigure, State::Applied) => told(false, "Reconfigured", taken_over(about)),
        (Decision::Reconfigure, State::Failed) => {
            let problems = revision("not applied", problems);
            told(true, "ReconfigureFailed", problems)
        }
        (Decision::RenderOnly, State::Applied) => {
            let about = revision("accepted", about);
            told(false, "ConfigurationAccepted", about)
        }
        (Decision::Stop, State::Pending) if change.reason.is_none() => {
            told(false, "Stopping", about)
        }
        _ => return None,
    })
}

fn place(difference: &Difference) -> String {
    let key = difference.key.as_ref().map(|key| format!(" {key}"));
    format!("{}{}", difference.object, key.unwrap_or_default())
}

/// Creates an Event. `text` is sanitized, because it may contain hook output or object names.
fn told(warning: bool, reason: &'static str, text: String) -> Note {
    let mut text = printable::line(&text).into_owned();
    if text.len() > LONGEST {
        text.truncate(text.floor_char_boundary(LONGEST));
        text.push('…');
    }
    Note {
        warning,
        reason,
        text,
    }
}

/// Limits the rate of Events, so that a crash loop does not fill etcd.
#[derive(Debug, Default)]
pub struct Allowance {
    spent: u32,
    since: Duration,
}

/// The number of Events that kubesup can send in a burst.
///
/// Rationale: client-go uses the same value.
/// At the limit: kubesup drops the Event. The history still records the change.
const BURST: u32 = 25;
/// The interval at which kubesup can send one more Event after a burst.
///
/// Rationale: client-go uses the same value.
/// At the limit: kubesup drops Events until the interval has passed.
const PERIOD: Duration = Duration::from_secs(300);

impl Allowance {
    /// Consumes one token. Returns whether an Event may be sent.
    pub fn take(&mut self, now: Duration) -> bool {
        let periods = now.saturating_sub(self.since).as_secs() / PERIOD.as_secs();
        let periods = u32::try_from(periods).unwrap_or(u32::MAX);
        if periods > 0 {
            self.spent = self.spent.saturating_sub(periods);
            self.since = now;
        }
        let may = self.spent < BURST;
        if may {
            self.spent += 1;
        }
        may
    }
}
