//! Defines all service timers in one table.
//!
//! Each entry pairs a deadline with its action. A deadline without an action would spin, and an action without a
//! deadline would hang.

use std::time::Duration;

use kubesup_lifecycle::Event;

use super::{Clocks, Service};

/// The maximum interval between checks of the leadership clock.
///
/// Timers do not advance during system suspend, but the Lease still expires.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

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
const TIMERS: [(Due, When, Act); 19] = [
    (|it, _| it.deletion_delay.next_deadline(), When::Due,   Service::refresh_state),
    (|it, _| it.offline_deadline(),          When::Due,      Service::continue_offline),
    (|it, _| it.ready_wait_deadline(),       When::Due,      Service::end_ready_wait),
    (|it, _| it.debounce_deadline(),         When::Due,      Service::load_changes),
    (|it, _| it.applier.render_deadline(),   When::Due,      Service::on_render_timeout),
    (|it, _| it.applier.check_deadline(),    When::Due,      |it, _| it.applier.time_out_check(&mut it.outputs)),
    (|it, _| it.lifecycle.next_deadline(),   When::Due,      |it, clocks| it.feed(Event::Tick, clocks)),
    (|it, _| it.shutdown_state.until(),      When::EachStep, Service::advance_shutdown),
    (|it, _| it.suitability.next_deadline(), When::EachStep, Service::run_suitability_hook),
    (|it, _| it.rollout.as_ref()?.next_deadline(), When::Due, Service::on_rollout_timer),
    (|it, _| it.restart_gate.next_deadline(), When::EachStep, Service::gate_restart),
    (Service::leadership_deadline,           When::EachStep, Service::apply_election),
    (|it, _| it.verification_deadline(),     When::EachStep, Service::verify),
    (|it, _| it.rollout.as_ref()?.attempt_deadline(), When::EachStep, |it, clocks| _ = it.advance_rollout(clocks)),
    (|_, _| None,                            When::EachStep, Service::resume_first_check),
    (|it, _| it.applier.due(),               When::Due,      Service::next_update),
    (|it, _| it.start_deadline(),            When::Due,      Service::on_start_timeout),
    (|_, _| None,                            When::EachStep, Service::resume_control_requests),
    (|it, _| it.blocker_log.next_deadline(), When::EachStep, Service::log_blockers),
];

impl Service {
    pub(super) fn next_deadline(&self, clocks: Clocks) -> Option<Duration> {
        TIMERS
            .iter()
            .filter_map(|(due, ..)| due(self, clocks))
            .min()
    }

    /// Runs the timers that are due.
    pub(super) fn run_timers(&mut self, clocks: Clocks) {
        for (due, when, act) in TIMERS {
            if when == When::EachStep
                || due(self, clocks).is_some_and(|at| at <= clocks.lifecycle.mono)
            {
                act(self, clocks);
            }
        }
    }

    /// Converts the election deadline to the lifecycle clock.
    fn leadership_deadline(&self, clocks: Clocks) -> Option<Duration> {
        let left = self
            .leadership
            .next_deadline()?
            .saturating_sub(clocks.leadership.boot);
        Some(clocks.lifecycle.mono + left.min(POLL_INTERVAL))
    }
}
