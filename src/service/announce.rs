//! Derives the Kubernetes Events from snapshots and the history.

#[cfg(test)]
mod tests;
mod warnings;

use std::collections::BTreeMap;
use std::time::Duration;

use kubesup_lifecycle::EXITED_CLEANLY;
use kubesup_lifecycle::status::last_line;
use kubesup_settings::printable;
use kubesup_settings::private::Audience;
pub use warnings::WarningTracker;

use crate::history::leadership::LeadershipEvent;
use crate::history::{Change, ChangeAction, ChangeState, Difference, History, LeadershipChange};
use crate::snapshot::Snapshot;

/// An Event for this Pod.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodEvent {
    /// Whether the type is `Warning` rather than `Normal`.
    pub warning: bool,
    /// The reason that `kubectl get events` shows.
    pub reason: &'static str,
    /// The message.
    pub text: String,
}

/// The reasons of the Events that one edit or one release causes on every Pod of a group.
const SHARED_REASONS: [&str; 10] = [
    "ConfigurationAccepted",
    "ConfigurationRejected",
    "InputIgnored",
    "ProgramRestarted",
    "ProgramStarted",
    "Reconfigured",
    "RolledBack",
    "StartedOffline",
    "Stopping",
    "WaitingForDependency",
];

impl PodEvent {
    /// Returns whether this Pod writes the Event. In a large group, only a few Pods write the Events that all Pods have
    /// in common.
    pub fn is_written_by(&self, snapshot: &Snapshot) -> bool {
        let rollout = snapshot.rollout.as_ref();
        !(rollout.is_some_and(|it| it.omits_shared_events) && SHARED_REASONS.contains(&self.reason))
    }
}

/// The maximum length of an Event message, in bytes.
///
/// The API server accepts at most 1,024 bytes.
const MAX_MESSAGE_BYTES: usize = 1000;

/// Tracks which history entries have been reported as Events.
#[derive(Debug, Default)]
pub struct EventTracker {
    sequence: u64,
    /// The sequence number of the last rollout Event.
    rollout: u64,
    reported: BTreeMap<u64, (ChangeAction, ChangeState)>,
}

/// The number of history entries whose last reported state is tracked.
///
/// About as many entries as the history retains.
const MAX_TRACKED: usize = 200;

impl EventTracker {
    /// Returns the new Events of the rollout.
    pub fn rollout_events(&mut self, snapshot: &Snapshot) -> Vec<PodEvent> {
        let mut new = Vec::new();
        for (sequence, event) in snapshot.rollout.iter().flat_map(|it| &it.events) {
            if *sequence > self.rollout {
                self.rollout = *sequence;
                new.push(event.clone());
            }
        }
        new
    }

    /// Returns the Events for new history updates. Each outcome of a change is reported once.
    pub fn events(&mut self, history: &History) -> Vec<PodEvent> {
        let changes = history.since(self.sequence);
        self.sequence = history.sequence();
        let mut events = Vec::new();
        // A previous container reported its own entries.
        for change in changes
            .into_iter()
            .filter(|change| !change.previous_container)
        {
            let outcome = (change.action, change.result.state);
            let before = self.reported.insert(change.id, outcome);
            if before.is_none() {
                events.extend(change.leadership.as_ref().and_then(leadership_event));
                events.extend(exit_event(&change));
            }
            if before != Some(outcome) {
                events.extend(change_event(&change));
            }
        }
        while self.reported.len() > MAX_TRACKED {
            self.reported.pop_first();
        }
        events
    }
}

/// Returns the Event for an unexpected exit of the program or `init`. A later restart gets a separate Event.
fn exit_event(change: &Change) -> Option<PodEvent> {
    if !change.reason?.is_failure() {
        return None;
    }
    let mut runs = change.hooks.iter().rev();
    let run = runs.find(|run| run.exit_code.is_some());
    if run.is_some_and(|run| run.exit_code == Some(0)) {
        return Some(match change.action {
            // A task completed.
            ChangeAction::Stop => reported(false, "ProgramCompleted", change.cause.clone()),
            _ => reported(
                true,
                "ProgramFailed",
                format!("the program {EXITED_CLEANLY}"),
            ),
        });
    }
    // If no process ran, the output is the spawn error, which the cause already contains.
    let started = run.filter(|run| run.pid.is_some());
    let mut lines = started.into_iter().flat_map(|run| run.output.iter().rev());
    let last_output = lines.find(|line| !line.trim().is_empty());
    let last_output = last_output.map(|last_output| format!("; {}", last_line(last_output.trim())));
    let text = format!("{}{}", change.cause, last_output.unwrap_or_default());
    Some(reported(true, "ProgramFailed", text))
}

/// Returns the Event for a change in this member's own leadership.
fn leadership_event(leadership: &LeadershipChange) -> Option<PodEvent> {
    let (warning, reason) = match leadership.event {
        LeadershipEvent::Acquired => (false, "BecameLeader"),
        LeadershipEvent::SteppedDown => (false, "SteppedDown"),
        LeadershipEvent::Lost => (true, "LostLease"),
        LeadershipEvent::NewLeader => return None,
    };
    Some(reported(warning, reason, leadership.to_string()))
}

fn change_event(change: &Change) -> Option<PodEvent> {
    // Put the revision first, because long messages are truncated.
    let revision = |state: &str, text: String| match &change.revision {
        Some(revision) => format!("revision {revision} {state}: {text}"),
        None => text,
    };
    let errors = change.result.errors.join("; ");
    let description = if change.changed.is_empty() {
        change.cause.clone()
    } else {
        let objects: Vec<_> = change.changed.iter().map(describe_difference).collect();
        // Omit a title that only names the objects again.
        if change.cause == crate::history::title(&change.changed) {
            format!("changed {}", objects.join(", "))
        } else {
            format!("{}: {}", change.cause, objects.join(", "))
        }
    };
    let applied = |text| revision("applied", text);
    Some(match (change.action, change.result.state) {
        (ChangeAction::Reject, _) => {
            let errors = revision("rejected", errors);
            reported(true, "ConfigurationRejected", errors)
        }
        (ChangeAction::RollBack, _) => reported(true, "RolledBack", errors),
        (ChangeAction::Start, ChangeState::Applied) => {
            reported(false, "ProgramStarted", applied(description))
        }
        (ChangeAction::Restart, ChangeState::Applied) => {
            // After a failure, the description already states the reason.
            let reason = change
                .reason
                .filter(|reason| !reason.is_failure())
                .map(|reason| format!(" ({})", reason.as_str()));
            reported(
                false,
                "ProgramRestarted",
                applied(format!("{description}{}", reason.unwrap_or_default())),
            )
        }
        (ChangeAction::Reconfigure, ChangeState::Applied) => {
            reported(false, "Reconfigured", applied(description))
        }
        (ChangeAction::RenderOnly, ChangeState::Signaled) => {
            let description = revision("signaled", description);
            reported(false, "ConfigurationAccepted", description)
        }
        (ChangeAction::Reconfigure, ChangeState::Signaled) => {
            reported(false, "Reconfigured", revision("signaled", description))
        }
        (ChangeAction::Reconfigure, ChangeState::Failed) => {
            let errors = revision("not applied", errors);
            reported(true, "ReconfigureFailed", errors)
        }
        (ChangeAction::RenderOnly, ChangeState::Applied) => {
            // The program may be down, so the message claims no state.
            let description = match &change.revision {
                Some(revision) => format!("wrote the files of revision {revision}: {description}"),
                None => description,
            };
            reported(false, "ConfigurationAccepted", description)
        }
        (ChangeAction::Stop, ChangeState::Pending) if change.reason.is_none() => {
            reported(false, "Stopping", description)
        }
        _ => return None,
    })
}

fn describe_difference(difference: &Difference) -> String {
    let key = difference.key.as_ref().map(|key| format!(" {key}"));
    format!("{}{}", difference.object, key.unwrap_or_default())
}

/// Creates an Event. Hides the output of the program and its hooks in `text`, and escapes the rest.
pub(crate) fn reported(warning: bool, reason: &'static str, text: String) -> PodEvent {
    let mut text = printable::line(&Audience::Public.view(&text)).into_owned();
    if text.len() > MAX_MESSAGE_BYTES {
        text.truncate(text.floor_char_boundary(MAX_MESSAGE_BYTES));
        text.push('…');
    }
    PodEvent {
        warning,
        reason,
        text,
    }
}

/// Limits the rate of Events, so that a crash loop does not fill etcd.
#[derive(Debug, Default)]
pub struct RateLimiter {
    used: u32,
    since: Duration,
}

/// The number of Events that kubesup can send in a burst.
///
/// client-go uses the same value.
/// At the limit, kubesup drops the Event. The history still records the change.
const BURST: u32 = 25;
/// The interval at which kubesup can send one more Event after a burst.
///
/// client-go uses the same value.
const PERIOD: Duration = Duration::from_secs(300);

impl RateLimiter {
    /// Consumes one token. Returns whether an Event may be sent.
    pub fn take(&mut self, now: Duration) -> bool {
        let periods = now.saturating_sub(self.since).as_secs() / PERIOD.as_secs();
        let periods = u32::try_from(periods).unwrap_or(u32::MAX);
        if periods > 0 {
            self.used = self.used.saturating_sub(periods);
            self.since = now;
        }
        let allowed = self.used < BURST;
        if allowed {
            self.used += 1;
        }
        allowed
    }
}
