//! Derives Events from lasting conditions: missing objects, ignored inputs, bad health and offline starts.
//!
//! Each condition is reported once while it lasts.

use std::collections::BTreeSet;
use std::sync::Arc;

use kubesup_lifecycle::status::{Health, Starting};

use super::{PodEvent, reported};
use crate::snapshot::Snapshot;

/// The active conditions that were already reported.
#[derive(Debug, Default)]
pub struct WarningTracker {
    waiting: BTreeSet<String>,
    ignored: BTreeSet<String>,
    /// The Event reason for the current bad health.
    unhealthy: Option<&'static str>,
    /// The time of the cached state that kubesup started from. Reported once the API server is reachable.
    restored_from: Option<Arc<str>>,
}

impl WarningTracker {
    /// Returns the Events for new conditions. All blockers share one Event.
    pub fn events(&mut self, snapshot: &Snapshot) -> Vec<PodEvent> {
        let waits = event_if_new(&mut self.waiting, &snapshot.waiting, "WaitingForDependency");
        let ignored = event_if_new(
            &mut self.ignored,
            &snapshot.ignored_inputs(),
            "InputIgnored",
        );
        let status = &snapshot.status;
        let health_reason = match status.health {
            // The exit of the program has its own Event.
            _ if status.pid.is_none() => None,
            // The first check usually runs before the program listens.
            _ if status.starting == Some(Starting::BelowThreshold) => None,
            Health::Critical => Some("HealthCritical"),
            Health::Unknown if status.health_reason.is_some() => Some("HealthUnknown"),
            _ => None,
        };
        let before = std::mem::replace(&mut self.unhealthy, health_reason);
        let new_reason = health_reason.filter(|health_reason| before != Some(*health_reason));
        let unhealthy =
            new_reason.map(|health_reason| reported(true, health_reason, status.health_line()));
        let restored_from = std::mem::replace(
            &mut self.restored_from,
            snapshot.observed.restored_at.clone(),
        );
        let offline = restored_from.filter(|_| self.restored_from.is_none()).map(|at| {
            let text = format!("started without the API server from state cached at {at}; the cluster state is now up to date");
            reported(false, "StartedOffline", text)
        });
        let events = [waits, ignored, unhealthy, offline];
        events.into_iter().flatten().collect()
    }
}

/// Returns one Event with all active messages, if any message is new.
fn event_if_new(
    seen: &mut BTreeSet<String>,
    now: &[String],
    reason: &'static str,
) -> Option<PodEvent> {
    let has_new = now.iter().any(|text| !seen.contains(text));
    *seen = now.iter().cloned().collect();
    has_new.then(|| reported(true, reason, now.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blockers_share_one_event_until_list_grows() {
        let mut tracker = WarningTracker::default();
        let mut events = |waiting: &[&str]| {
            let snapshot = Snapshot {
                waiting: waiting.iter().map(|text| (*text).to_owned()).collect(),
                ..Snapshot::default()
            };
            let events = tracker.events(&snapshot).into_iter();
            events.map(|event| event.text).collect::<Vec<_>>()
        };
        assert_eq!(events(&[]), [""; 0]);
        assert_eq!(events(&["a", "b"]), ["a; b"]);
        assert_eq!(events(&["a", "b"]), [""; 0]);
        assert_eq!(events(&["b"]), [""; 0], "less");
        assert_eq!(events(&["b", "c"]), ["b; c"]);
        assert_eq!(events(&[]), [""; 0]);
        assert_eq!(events(&["b"]), ["b"], "again");
    }

    #[test]
    fn ignored_annotation_is_reported_once() {
        let typo = "unknown annotation kubesup.dev/confg; did you mean kubesup.dev/config?";
        let view = kubesup_state::ObservedState {
            warnings: vec![kubesup_state::Warning {
                kind: kubesup_state::WarningKind::Annotation,
                message: typo.to_owned(),
            }],
            ..Default::default()
        };
        let snapshot = Snapshot {
            observed: view.into(),
            ..Snapshot::default()
        };
        let mut tracker = WarningTracker::default();
        let events = tracker.events(&snapshot);
        let events: Vec<_> = events
            .iter()
            .map(|event| (event.reason, &*event.text))
            .collect();
        assert_eq!(events, [("InputIgnored", typo)]);
        assert_eq!(tracker.events(&snapshot), []);
    }

    #[test]
    fn critical_health_is_reported_once_with_output() {
        let mut tracker = WarningTracker::default();
        let mut events = |health, pid| {
            let mut snapshot = Snapshot::default();
            snapshot.status.health = health;
            snapshot.status.health_reason = Some("no disk\n".into());
            snapshot.status.pid = pid;
            let events = tracker.events(&snapshot).into_iter();
            events.map(|event| event.text).collect::<Vec<_>>()
        };
        assert_eq!(
            events(Health::Critical, None),
            [""; 0],
            "the program is not running"
        );
        assert_eq!(
            events(Health::Critical, Some(1)),
            ["health is CRITICAL: no disk\\n"]
        );
        assert_eq!(events(Health::Critical, Some(1)), [""; 0]);
        assert_eq!(events(Health::Ok, Some(1)), [""; 0]);
        assert_eq!(events(Health::Critical, Some(1)).len(), 1, "again");
    }
}
