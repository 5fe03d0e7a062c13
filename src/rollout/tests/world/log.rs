//! Records what happens in a world, for assertions and for the timeline of a failed test.

use std::fmt::{self, Write};
use std::hash::{Hash, Hasher};
use std::time::Duration;

use super::{Change, Edit};
use crate::{Event, State};

/// The record. It is not part of the world's identity, so the model checker merges worlds with different pasts.
#[derive(Debug, Clone, Default)]
pub struct Log {
    /// `None` while the log is disabled.
    timeline: Option<String>,
    pub events: Vec<Event>,
    /// Each Pod that selected an edit.
    pub selections: Vec<(usize, Edit)>,
    /// Each Pod that restarted a healthy program.
    pub restarts: Vec<usize>,
    /// The number of writes that were sent, including those that conflicted or failed.
    pub writes: usize,
    /// The lowest number of Pods that were available and could serve requests.
    pub fewest_working: Option<usize>,
}

impl Log {
    pub fn enable(&mut self) {
        self.timeline = Some(String::new());
    }

    pub fn is_enabled(&self) -> bool {
        self.timeline.is_some()
    }

    /// Returns the Pods that selected the edit, in order.
    pub fn selectors(&self, edit: Edit) -> Vec<usize> {
        let selections = self.selections.iter().filter(|it| it.1 == edit);
        selections.map(|it| it.0).collect()
    }

    pub fn reasons(&self) -> Vec<&str> {
        self.events.iter().map(Event::reason).collect()
    }

    fn line(&mut self, now: Duration, text: fmt::Arguments<'_>) {
        if let Some(timeline) = &mut self.timeline {
            writeln!(timeline, "{:8.2} {text}", now.as_secs_f64()).unwrap();
        }
    }

    pub(super) fn record(&mut self, now: Duration, pod: usize, text: fmt::Arguments<'_>) {
        self.line(now, format_args!("  {pod}: {text}"));
    }

    pub(super) fn record_change(&mut self, now: Duration, change: Change) {
        self.line(now, format_args!("CHANGE {change:?}"));
    }

    pub(super) fn record_event(&mut self, now: Duration, pod: usize, event: Event) {
        self.record(now, pod, format_args!("{}", event.reason()));
        self.events.push(event);
    }

    pub(super) fn record_state(&mut self, now: Duration, state: &State) {
        let (Some(group), true) = (&state.group, self.is_enabled()) else {
            return;
        };
        let (stable, target) = (Edit::of(group.stable), Edit::of(group.target));
        let mut text = format!("{stable:?} -> {target:?} {:?}", group.stage);
        text.extend(group.is_release.then_some(" release"));
        text.extend(group.secret_floor.map(|floor| format!(" floor={floor}")));
        if let Some(canary) = group.canary {
            write!(text, " canary={}/{}", canary.pod, canary.was_down).unwrap();
        }
        for (id, row) in &group.rows {
            write!(text, " | {id} {:?}", Edit::of(row.revision)).unwrap();
            write!(text, " {:?}", row.outcome).unwrap();
            text.extend(row.is_own_copy.then_some(" own"));
            text.extend(row.exit_fails.then_some(" witness"));
            text.extend(row.slot.map(|slot| format!(" [{slot:?}]")));
        }
        self.line(now, format_args!("STATE {text}"));
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        if let (Some(timeline), true) = (&self.timeline, std::thread::panicking()) {
            let start: Vec<_> = timeline.lines().take(500).collect();
            // The test harness captures only the output of the print macros.
            #[expect(clippy::print_stdout, reason = "the timeline explains a failed test")]
            {
                print!("{}", start.join("\n"));
            }
        }
    }
}

impl PartialEq for Log {
    fn eq(&self, _: &Log) -> bool {
        true
    }
}

impl Eq for Log {}

impl Hash for Log {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
