//! Derives Events from lasting conditions: missing objects, ignored annotations, bad health and offline starts.
//!
//! Each condition is reported once while it lasts.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Note, told};
use crate::snapshot::Snapshot;
use kubesup_lifecycle::status::Health;

/// The active conditions that were already reported.
#[derive(Debug, Default)]
pub struct Troubles {
    waiting: BTreeSet<String>,
    ignored: BTreeSet<String>,
    /// The Event reason for the current bad health.
    unwell: Option<&'static str>,
    /// The time of the cached state that kubesup started from. Reported once the API server is reachable.
    recalled: Option<Arc<str>>,
}

impl Troubles {
    /// Returns the Events for new conditions. All blockers share one Event.
    pub fn notes(&mut self, snapshot: &Snapshot) -> Vec<Note> {
        let waits = news(&mut self.waiting, &snapshot.waiting, "Waiting");
        let ignored = news(&mut self.ignored, &snapshot.view.warnings, "Ignored");
        let status = &snapshot.status;
        let word = match status.health {
            // The exit of the program has its own Event.
            _ if status.pid.is_none() => None,
            Health::Critical => Some("HealthCritical"),
            Health::Unknown if has_said_nothing(snapshot) => Some("HealthUnknown"),
            _ => None,
        };
        let before = std::mem::replace(&mut self.unwell, word);
        let fell = word.filter(|word| before != Some(*word));
        let unwell = fell.map(|word| told(true, word, status.health_line()));
        let recalled = std::mem::replace(&mut self.recalled, snapshot.view.recalled.clone());
        let offline = recalled.filter(|_| self.recalled.is_none()).map(|at| {
            let text = format!("started without the API server from state cached at {at}; the cluster state is now up to date");
            told(false, "StartedOffline", text)
        });
        let notes = [waits, ignored, unwell, offline];
        notes.into_iter().flatten().collect()
    }
}

/// Returns whether the `health-check` hook ran without a definite result. With the setting, UNKNOWN may only mean that
/// the threshold was not reached.
fn has_said_nothing(snapshot: &Snapshot) -> bool {
    let service = snapshot.service.as_ref();
    let is_hook = service.is_some_and(|service| service.settings.health_check.is_none());
    is_hook && snapshot.status.health_reason.is_some()
}

/// Returns one Event with all active messages, if any message is new.
fn news(told_of: &mut BTreeSet<String>, now: &[String], reason: &'static str) -> Option<Note> {
    let is_news = now.iter().any(|text| !told_of.contains(text));
    *told_of = now.iter().cloned().collect();
    is_news.then(|| told(true, reason, now.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blockers_share_one_event_until_list_grows() {
        let mut troubles = Troubles::default();
        let mut notes = |waiting: &[&str]| {
            let snapshot = Snapshot {
                waiting: waiting.iter().map(|text| (*text).to_owned()).collect(),
                ..Snapshot::default()
            };
            let notes = troubles.notes(&snapshot).into_iter();
            notes.map(|note| note.text).collect::<Vec<_>>()
        };
        assert_eq!(notes(&[]), [""; 0]);
        assert_eq!(notes(&["a", "b"]), ["a; b"]);
        assert_eq!(notes(&["a", "b"]), [""; 0]);
        assert_eq!(notes(&["b"]), [""; 0], "less");
        assert_eq!(notes(&["b", "c"]), ["b; c"]);
        assert_eq!(notes(&[]), [""; 0]);
        assert_eq!(notes(&["b"]), ["b"], "again");
    }

    #[test]
    fn ignored_annotation_is_reported_once() {
        let typo = "unknown annotation kubesup.dev/confg; did you mean config?";
        let view = kubesup_state::View {
            warnings: vec![typo.to_owned()],
            ..Default::default()
        };
        let snapshot = Snapshot {
            view: view.into(),
            ..Snapshot::default()
        };
        let mut troubles = Troubles::default();
        let notes = troubles.notes(&snapshot);
        let notes: Vec<_> = notes
            .iter()
            .map(|note| (note.reason, &*note.text))
            .collect();
        assert_eq!(notes, [("Ignored", typo)]);
        assert_eq!(troubles.notes(&snapshot), []);
    }

    #[test]
    fn critical_health_is_reported_once_with_output() {
        let mut troubles = Troubles::default();
        let mut notes = |health, pid| {
            let mut snapshot = Snapshot::default();
            snapshot.status.health = health;
            snapshot.status.health_reason = Some("no disk\n".into());
            snapshot.status.pid = pid;
            let notes = troubles.notes(&snapshot).into_iter();
            notes.map(|note| note.text).collect::<Vec<_>>()
        };
        assert_eq!(notes(Health::Critical, None), [""; 0], "the program is not running");
        assert_eq!(
            notes(Health::Critical, Some(1)),
            ["health is CRITICAL: no disk\\n"]
        );
        assert_eq!(notes(Health::Critical, Some(1)), [""; 0]);
        assert_eq!(notes(Health::Ok, Some(1)), [""; 0]);
        assert_eq!(notes(Health::Critical, Some(1)).len(), 1, "again");
    }
}
