//! Defines all service timers in one table.
//!
//! Each entry pairs a deadline with its action. A deadline without an action would spin, and an action without a
//! deadline would hang.

use std::time::Duration;

use super::{Clocks, Service};
use kubesup_lifecycle::Event;

/// The maximum interval between checks of the leadership clock.
///
/// Rationale: timers do not advance during system suspend, but the Lease still expires.
const LOOK: Duration = Duration::from_secs(1);

/// Returns a deadline on the lifecycle clock.
type Due = fn(&Service, Clocks) -> Option<Duration>;

/// When a timer's action runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum When {
    Due,
    /// On every step, because the action also depends on other conditions.
    EachStep,
}

type Act = fn(&mut Service, Clocks);

/// The timers in execution order. Each timer sees the effects of the earlier timers.
#[rustfmt::skip]
const TIMERS: [(Due, When, Act); 11] = [
    (|it, _| it.edits.until(),               When::Due,      Service::look),
    (|it, _| it.offline_deadline(),          When::Due,      Service::go_on_offline),
    (|it, _| it.render_deadline(),           When::Due,      Service::render),
    (|it, _| it.rendering.late_at(),         When::Due,      Service::rendering_is_late),
    (|it, _| it.rendering.check_late_at(),   When::Due,      |it, _| it.check_is_late()),
    (|it, _| it.life.next_deadline(),        When::Due,      |it, clocks| it.feed(Event::Tick, clocks)),
    (|it, _| it.end.until(),                 When::EachStep, Service::end_when_due),
    (|it, _| it.suitability.next_deadline(), When::EachStep, Service::assess),
    (Service::lead_deadline,                 When::EachStep, Service::obey_election),
    (|it, _| it.fallback.next_deadline(),    When::EachStep, Service::note_what_is_taken_over),
    (|it, _| it.waiting.next_deadline(),     When::EachStep, Service::say_what_is_waited_for),
];

impl Service {
    pub(super) fn next_deadline(&self, clocks: Clocks) -> Option<Duration> {
        TIMERS
            .iter()
            .filter_map(|(due, ..)| due(self, clocks))
            .min()
    }

    /// Runs the timers that are due.
    pub(super) fn on_time(&mut self, clocks: Clocks) {
        for (due, when, act) in TIMERS {
            if when == When::EachStep || due(self, clocks).is_some_and(|at| at <= clocks.life.mono)
            {
                act(self, clocks);
            }
        }
    }

    /// Converts the election deadline to the lifecycle clock.
    fn lead_deadline(&self, clocks: Clocks) -> Option<Duration> {
        let left = self
            .leadership
            .next_deadline()?
            .saturating_sub(clocks.lead.boot);
        Some(clocks.life.mono + left.min(LOOK))
    }
}
