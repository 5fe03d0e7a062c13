//! Owns all that the service waits for, in one table: when each thing is due, and what is done then. So none is waited for and not
//! done, which would spin, and none is to be done and not waited for, which would hang. Never decides a time.

use std::time::Duration;

use super::{Clocks, Service};
use kubesup_lifecycle::Event;

/// As in the life cycle: timers do not run through suspend.
///
/// Limit: timers do not run through suspend.
/// At it: the clock of the lead is read.
const LOOK: Duration = Duration::from_secs(1);

/// When something is due, on the clock of the life cycle.
type Due = fn(&Service, Clocks) -> Option<Duration>;

/// When it is done.
#[derive(Clone, Copy, PartialEq, Eq)]
enum When {
    Due,
    /// It waits for more than a time, and looks by itself whether there is something to do.
    EachStep,
}

type Act = fn(&mut Service, Clocks);

/// In the order in which they are done; each sees what those before it have left.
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

    /// Does what is due by now.
    pub(super) fn on_time(&mut self, clocks: Clocks) {
        for (due, when, act) in TIMERS {
            if when == When::EachStep || due(self, clocks).is_some_and(|at| at <= clocks.life.mono)
            {
                act(self, clocks);
            }
        }
    }

    /// The lead has a clock of its own.
    fn lead_deadline(&self, clocks: Clocks) -> Option<Duration> {
        let left = self
            .leadership
            .next_deadline()?
            .saturating_sub(clocks.lead.boot);
        Some(clocks.life.mono + left.min(LOOK))
    }
}
