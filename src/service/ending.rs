//! Owns the way to the end: a stop waits until the lead is given up, the endpoints drain, and the end itself waits a moment until
//! the Lease is released. Never decides how long the program may take; `lifecycle` does.

use std::time::Duration;

use super::{Clocks, Drains, Line, Output, Service, termination};
use kubesup_common::signal::TERM;
use kubesup_election::Leaving;
use kubesup_lifecycle::{Drained, Event};

/// Kept free at the end of the grace period for the end of kubesup itself, when its last output and its lead have had theirs.
///
/// Limit: to give back what it holds takes it some milliseconds.
/// At it: the kubelet sends KILL, and the exit code is lost.
const SPARE: Duration = Duration::from_millis(50);

/// Where the service is on the way to its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum End {
    /// It is not on it, or the life cycle is at work on it.
    #[default]
    No,
    /// A stop signal waits until the lead is given up, at most until then.
    Held { signal: i32, until: Duration },
    /// Nothing runs any more. The Lease is being released, at most until then.
    Releasing { code: i32, until: Duration },
    /// It is over.
    Over,
}

/// Whether the election is done with the own member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Involvement {
    /// The Lease may name it.
    Involved,
    /// It does not.
    Free,
}

/// What an end goes on with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// This stop signal is for the life cycle now.
    Stop(i32),
    /// kubesup ends with this code.
    Exit(i32),
}

impl End {
    /// When it goes on at the latest.
    pub(super) fn until(self) -> Option<Duration> {
        match self {
            End::Held { until, .. } | End::Releasing { until, .. } => Some(until),
            End::No | End::Over => None,
        }
    }

    /// What is to be done now, once each.
    pub(super) fn go_on(&mut self, lead: Involvement, now: Duration) -> Option<Next> {
        let may = |until: Duration| lead == Involvement::Free || until <= now;
        match *self {
            End::Held { signal, until } if may(until) => {
                *self = End::No;
                Some(Next::Stop(signal))
            }
            End::Releasing { code, until } if may(until) => {
                *self = End::Over;
                Some(Next::Exit(code))
            }
            _ => None,
        }
    }
}

impl Service {
    /// A stop. A lead is given up first, while the program goes on; who asks twice does not want to wait for that.
    pub(super) fn stop(&mut self, signal: i32, clocks: Clocks) {
        if matches!(self.end, End::Releasing { .. } | End::Over) {
            return;
        }
        self.leadership.leave(Leaving::Stopping);
        self.end_suitability();
        self.end_check(clocks);
        let first = self.end == End::No && !self.life.is_stopping();
        if first && self.leadership.is_involved() {
            self.say(Line::info("giving up the lead before the stop"));
            let longest = self.leadership.longest_handover();
            self.end = End::Held {
                signal,
                until: clocks.life.mono + longest.min(self.life.longest_hold(clocks.life)),
            };
            self.feed(Event::StopHeld, clocks);
        } else {
            if let End::Held { signal, .. } = std::mem::take(&mut self.end) {
                // So that the second is one.
                self.feed(Event::Stop { signal }, clocks);
            }
            self.feed(Event::Stop { signal }, clocks);
        }
    }

    /// Another part has failed. Once a stop is under way there is nothing to add.
    pub(super) fn shut_down(&mut self, clocks: Clocks) {
        if !self.is_stopping() {
            self.stop(TERM, clocks);
        }
    }

    fn lead(&self) -> Involvement {
        if self.leadership.is_involved() {
            Involvement::Involved
        } else {
            Involvement::Free
        }
    }

    /// Goes on with an end that a lead has held up, when that is given up or its time is over.
    pub(super) fn end_when_due(&mut self, clocks: Clocks) {
        match self.end.go_on(self.lead(), clocks.life.mono) {
            Some(Next::Stop(signal)) => self.feed(Event::Stop { signal }, clocks),
            Some(Next::Exit(code)) => self.outputs.push(Output::Exit(code)),
            None => {}
        }
    }

    /// Has the own endpoints watched. Without anybody who could there is nothing to wait for.
    pub(super) fn begin_drain(&mut self) -> Option<Event> {
        match (self.drains, self.in_force.service()) {
            (Drains::Yes, Some(service)) => {
                let uid = service.world.pod.uid.clone();
                self.outputs.push(Output::Drain(uid));
                None
            }
            _ => Some(Event::Drained(Drained::InNoService)),
        }
    }

    /// Nothing runs any more.
    pub(super) fn finish(&mut self, own_code: i32, clocks: Clocks) {
        let settings = self.in_force.settings();
        let code = settings.remap_exit.apply(own_code);
        if let Some(text) = termination::report(&self.life.status(), own_code, code) {
            let log = settings.termination_log.clone();
            self.outputs.push(Output::TerminationMessage(log, text));
        }
        self.over(code, clocks);
    }

    /// Ends, as soon as the Lease is released.
    pub(super) fn over(&mut self, code: i32, clocks: Clocks) {
        self.leadership.end();
        let longest = self.leadership.longest_release();
        let until = clocks.life.mono + longest.min(self.time_left(clocks));
        self.end = End::Releasing { code, until };
    }

    /// Whether another container may follow an end with this code: none follows what runs once and has done so well.
    pub fn may_have_successor(&self, code: i32) -> bool {
        !self.in_force.settings().once || code != 0 || self.life.is_stopping()
    }

    /// How long the last output and the release of the lead may hold up the end, when nothing runs any more.
    pub fn time_left(&self, clocks: Clocks) -> Duration {
        let now = clocks.life.mono;
        // A reader that reads takes what there is in less than the least.
        let left = |over: Duration| over.saturating_sub(now + SPARE).max(SPARE);
        self.life.final_deadline().map_or(Duration::MAX, left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);

    #[test]
    fn a_stop_is_held_until_the_lead_is_given_up_or_its_time_is_over() {
        let held = End::Held {
            signal: 15,
            until: 4 * S,
        };
        for (lead, now, next) in [
            (Involvement::Involved, 3 * S, None),
            (Involvement::Free, S, Some(Next::Stop(15))),
            (Involvement::Involved, 4 * S, Some(Next::Stop(15))),
        ] {
            let mut end = held;
            assert_eq!(end.go_on(lead, now), next, "{lead:?} at {now:?}");
            let after = if next.is_some() { End::No } else { held };
            assert_eq!(end, after);
        }
    }

    #[test]
    fn the_end_waits_for_the_release_and_comes_once() {
        let mut end = End::Releasing {
            code: 3,
            until: 4 * S,
        };
        assert_eq!(end.go_on(Involvement::Involved, S), None);
        assert_eq!(end.until(), Some(4 * S));
        assert_eq!(end.go_on(Involvement::Free, S), Some(Next::Exit(3)));
        assert_eq!(end.go_on(Involvement::Free, S), None);
        assert_eq!(end.until(), None);
    }
}
