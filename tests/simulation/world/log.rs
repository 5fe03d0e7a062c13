//! Records what happens in a world, for assertions and for the timeline of a failed test.

use std::collections::BTreeSet;
use std::fmt::{self, Write};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use super::{Change, Edit};
use kubesup_rollout::RolloutState;
use kubesup_service::announce::PodEvent;

/// The record.
#[derive(Debug, Clone, Default)]
pub struct Log {
    /// `None` while the log is disabled.
    timeline: Option<String>,
    /// The digest of the outputs that are too detailed for the timeline.
    details: DefaultHasher,
    /// The Events of the rollout.
    pub events: Vec<PodEvent>,
    /// The number of steps after which a [replay](crate::replay) can interrupt.
    pub steps: usize,
    /// The Pod that sent the last write, and the number of that step.
    pub last_sender: Option<(usize, usize)>,
    /// Each Pod whose files changed to an edit, or whose check rejected an edit.
    pub selections: Vec<(usize, Edit)>,
    /// Each Pod that started its program, and the edit.
    pub starts: Vec<(usize, Edit)>,
    /// Each Pod that restarted a healthy program.
    pub restarts: Vec<usize>,
    /// The number of writes that were sent, including those that conflicted or failed.
    pub writes: usize,
    /// The number of all requests that were sent.
    pub requests: usize,
    /// Each Pod that received the EndpointSlices of the group from a watch, or in a survey.
    pub slice_readers: BTreeSet<usize>,
    /// Each Pod that requested the stored copy or the older revisions, other than to add a revision.
    pub history_readers: BTreeSet<usize>,
    /// Each Pod that received the workload from a watch, once for each update.
    pub workload_updates: Vec<usize>,
    /// The number of Events of all kinds that the Pods would write, if the timeline is enabled.
    pub written_events: usize,
    /// The lowest number of Pods that were available and could serve requests.
    pub fewest_working: Option<usize>,
    /// The share of failed requests, multiplied by its duration. If one of five available Pods fails for 50 s, that
    /// counts as 10 s. Without an available Pod, every request fails.
    pub errors: Duration,
    /// The time up to which `errors` is counted, and the share of requests that have failed since then.
    failing: (Duration, f64),
}

impl Log {
    pub fn enable(&mut self) {
        self.timeline = Some(String::new());
    }

    pub fn is_enabled(&self) -> bool {
        self.timeline.is_some()
    }

    /// Returns the Pods that attempted the edit, in order.
    pub fn selectors(&self, edit: Edit) -> Vec<usize> {
        let selections = self.selections.iter().filter(|it| it.1 == edit);
        selections.map(|it| it.0).collect()
    }

    /// Returns how often the timeline contains the text.
    pub fn count(&self, text: &str) -> usize {
        self.timeline.as_ref().unwrap().matches(text).count()
    }

    pub fn reasons(&self) -> Vec<&str> {
        self.events.iter().map(|event| event.reason).collect()
    }

    /// Returns the first 1000 lines of the timeline, and the last 50.
    pub fn timeline(&self) -> String {
        let mut lines: Vec<_> = self.timeline.iter().flat_map(|it| it.lines()).collect();
        if lines.len() > 1050 {
            lines.splice(1000..lines.len() - 50, ["..."]);
        }
        lines.join("\n")
    }

    /// Returns a digest of the whole timeline, the rollout's requests and each Pod's status.
    pub fn digest(&self) -> u64 {
        let mut hasher = self.details.clone();
        self.timeline.hash(&mut hasher);
        hasher.finish()
    }

    /// Counts the errors up to now, and records how many Pods receive requests from now on.
    pub(super) fn record_traffic(&mut self, now: Duration, available: usize, working: usize) {
        let count = |pods| f64::from(u32::try_from(pods).unwrap());
        let share = 1.0 - count(working) / count(available.max(1));
        let (since, previous) = std::mem::replace(&mut self.failing, (now, share));
        self.errors += now.saturating_sub(since).mul_f64(previous);
    }

    /// Adds a Pod's output to the digest.
    pub(super) fn record_detail(&mut self, now: Duration, pod: usize, detail: &dyn fmt::Debug) {
        if self.is_enabled() {
            (now, pod, format!("{detail:?}")).hash(&mut self.details);
        }
    }

    pub(super) fn line(&mut self, now: Duration, text: fmt::Arguments<'_>) {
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

    pub(super) fn record_state(&mut self, now: Duration, state: &RolloutState) {
        let (Some(group), true) = (&state.group, self.is_enabled()) else {
            return;
        };
        let (stable, target) = (Edit::of(group.stable), Edit::of(group.target));
        let mut text = format!("{stable:?} -> {target:?} {:?}", group.stage);
        text.extend(group.is_release.then_some(" release"));
        text.extend(group.secret_floor.map(|floor| format!(" floor={floor}")));
        if let Some(canary) = group.canary {
            write!(text, " canary={}", canary.pod).unwrap();
        }
        for (id, row) in &group.rows {
            write!(text, " | {id} {:?}", Edit::of(row.revision)).unwrap();
            write!(text, " {:?}", row.outcome).unwrap();
            text.extend(row.slot.map(|slot| format!(" [{slot:?}]")));
        }
        if let Some(waves) = super::api::waves_annotation(state) {
            let waves: serde_json::Value = serde_json::from_str(&waves).unwrap();
            let (planner, wave) = (&waves["planner"], &waves["wave"]);
            write!(
                text,
                " | #{} planner={planner} wave={wave}",
                waves["number"]
            )
            .unwrap();
        }
        self.line(now, format_args!("STATE {text}"));
    }
}

impl Drop for Log {
    #[expect(clippy::print_stdout, reason = "the timeline explains a failed test")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            print!("{}", self.timeline());
        }
    }
}
