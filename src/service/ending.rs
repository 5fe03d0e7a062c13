//! Sequences the shutdown of the service.
//!
//! A leader steps down first. The endpoints then drain, and kubesup briefly waits for the Lease release before it
//! exits.

use std::time::Duration;

use super::{Clocks, Drains, Line, Output, Service, termination};
use kubesup_common::signal::TERM;
use kubesup_election::Leaving;
use kubesup_lifecycle::{Drained, Event};

/// The time reserved for kubesup's own exit at the end of the grace period.
///
/// Rationale: cleanup takes a few milliseconds, and a SIGKILL from the kubelet would hide the exit status.
const SPARE: Duration = Duration::from_millis(50);

/// The service's position in the shutdown sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum End {
    /// Shutdown has not begun, or the lifecycle is handling it.
    #[default]
    No,
    /// A stop signal is held until this member steps down or the deadline passes.
    Held { signal: i32, until: Duration },
    /// All processes have exited. kubesup waits for the Lease release until the deadline.
    Releasing { code: i32, until: Duration },
    /// Shutdown is complete.
    Over,
}

/// Whether this member may still hold the Lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Involvement {
    /// The Lease may name this member.
    Involved,
    /// The Lease does not name this member.
    Free,
}

/// The next step of the shutdown sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// Send this stop signal to the lifecycle.
    Stop(i32),
    /// Exit kubesup with this status.
    Exit(i32),
}

impl End {
    /// Returns the deadline of the current wait.
    pub(super) fn until(self) -> Option<Duration> {
        match self {
            End::Held { until, .. } | End::Releasing { until, .. } => Some(until),
            End::No | End::Over => None,
        }
    }

    /// Advances the shutdown sequence. Returns each step once.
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
    /// Handles a stop signal. A leader steps down first while the program keeps running. A second signal skips that
    /// wait.
    pub(super) fn stop(&mut self, signal: i32, clocks: Clocks) {
        if matches!(self.end, End::Releasing { .. } | End::Over) {
            return;
        }
        self.leadership.leave(Leaving::Stopping);
        self.end_suitability();
        self.end_check(clocks);
        let first = self.end == End::No && !self.life.is_stopping();
        if first && self.leadership.is_involved() {
            self.say(Line::info("stepping down before shutdown"));
            let longest = self.leadership.longest_handover();
            self.end = End::Held {
                signal,
                until: clocks.life.mono + longest.min(self.life.longest_hold(clocks.life)),
            };
            self.feed(Event::StopHeld, clocks);
        } else {
            if let End::Held { signal, .. } = std::mem::take(&mut self.end) {
                // Deliver the held signal first, so that the lifecycle sees two signals.
                self.feed(Event::Stop { signal }, clocks);
            }
            self.feed(Event::Stop { signal }, clocks);
        }
    }

    /// Shuts down after another component failed, unless shutdown has already begun.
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

    /// Resumes shutdown once the Lease is released or the deadline passes.
    pub(super) fn end_when_due(&mut self, clocks: Clocks) {
        match self.end.go_on(self.lead(), clocks.life.mono) {
            Some(Next::Stop(signal)) => self.feed(Event::Stop { signal }, clocks),
            Some(Next::Exit(code)) => self.outputs.push(Output::Exit(code)),
            None => {}
        }
    }

    /// Starts watching this Pod's endpoints. Returns `Drained` immediately if kubesup cannot watch them.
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

    /// Writes the termination message after all processes have exited.
    pub(super) fn finish(&mut self, own_code: i32, clocks: Clocks) {
        let settings = self.in_force.settings();
        let code = settings.remap_exit.apply(own_code);
        if let Some(text) = termination::report(&self.life.status(), own_code, code) {
            let log = settings.termination_log.clone();
            self.outputs.push(Output::TerminationMessage(log, text));
        }
        self.over(code, clocks);
    }

    /// Exits as soon as the Lease is released.
    pub(super) fn over(&mut self, code: i32, clocks: Clocks) {
        self.leadership.end();
        let longest = self.leadership.longest_release();
        let until = clocks.life.mono + longest.min(self.time_left(clocks));
        self.end = End::Releasing { code, until };
    }

    /// Returns whether another container may start after an exit with this status. No container follows a successful
    /// `once` run.
    pub fn may_have_successor(&self, code: i32) -> bool {
        !self.in_force.settings().once || code != 0 || self.life.is_stopping()
    }

    /// Returns how long flushing output and releasing the Lease may delay the exit.
    pub fn time_left(&self, clocks: Clocks) -> Duration {
        let now = clocks.life.mono;
        // The minimum is enough for an active reader to consume the remaining output.
        let left = |over: Duration| over.saturating_sub(now + SPARE).max(SPARE);
        self.life.final_deadline().map_or(Duration::MAX, left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);

    #[test]
    fn stop_is_held_until_release_or_deadline() {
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
    fn exit_waits_for_release_and_happens_once() {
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
