//! Sequences the shutdown of the service.
//!
//! A leader steps down first. The endpoints then drain, and kubesup briefly waits for the Lease release before it
//! exits.

use std::time::Duration;

use kubesup_election::Leaving;
use kubesup_lifecycle::{Drained, Event};

use super::{Clocks, DrainMode, LogRecord, Output, Service, termination};

/// The time reserved for kubesup's own exit at the end of the grace period.
///
/// Cleanup takes a few milliseconds, and a SIGKILL from the kubelet would hide the exit status.
const EXIT_RESERVE: Duration = Duration::from_millis(50);

/// The service's position in the shutdown sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum ShutdownState {
    /// Shutdown has not begun, or the lifecycle is handling it.
    #[default]
    No,
    /// A stop signal is held until this member steps down or the deadline passes.
    Held { signal: i32, until: Duration },
    /// All processes have exited. kubesup waits for the Lease release until the deadline.
    Releasing { code: i32, until: Duration },
    /// Shutdown is complete.
    Done,
}

/// Whether this member may still hold the Lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ShutdownRole {
    /// The Lease may name this member.
    Involved,
    /// The Lease does not name this member.
    Free,
}

/// The next step of the shutdown sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ShutdownStep {
    /// Send this stop signal to the lifecycle.
    Stop(i32),
    /// Exit kubesup with this status.
    Exit(i32),
}

impl ShutdownState {
    /// Returns the deadline of the current wait.
    pub(super) fn until(self) -> Option<Duration> {
        match self {
            ShutdownState::Held { until, .. } | ShutdownState::Releasing { until, .. } => {
                Some(until)
            }
            ShutdownState::No | ShutdownState::Done => None,
        }
    }

    /// Advances the shutdown sequence. Returns each step once.
    pub(super) fn advance(
        &mut self,
        involvement: ShutdownRole,
        now: Duration,
    ) -> Option<ShutdownStep> {
        let may = |until: Duration| involvement == ShutdownRole::Free || until <= now;
        match *self {
            ShutdownState::Held { signal, until } if may(until) => {
                *self = ShutdownState::No;
                Some(ShutdownStep::Stop(signal))
            }
            ShutdownState::Releasing { code, until } if may(until) => {
                *self = ShutdownState::Done;
                Some(ShutdownStep::Exit(code))
            }
            _ => None,
        }
    }
}

impl Service {
    /// Handles a stop signal. A leader steps down first while the program keeps running. A second signal skips that
    /// wait.
    pub(super) fn stop(&mut self, signal: i32, clocks: Clocks) {
        if matches!(
            self.shutdown_state,
            ShutdownState::Releasing { .. } | ShutdownState::Done
        ) {
            return;
        }
        self.leadership.leave(Leaving::Stopping);
        self.stop_suitability_hook();
        self.interrupt_check(clocks);
        let first = self.shutdown_state == ShutdownState::No && !self.lifecycle.is_stopping();
        if first && self.leadership.is_involved() {
            self.log(LogRecord::info("stepping down before shutdown"));
            let longest = self.leadership.longest_handover();
            self.shutdown_state = ShutdownState::Held {
                signal,
                until: clocks.lifecycle.mono
                    + longest.min(self.lifecycle.max_hold(clocks.lifecycle)),
            };
            self.feed(Event::StopHeld, clocks);
        } else {
            if let ShutdownState::Held { signal, .. } = std::mem::take(&mut self.shutdown_state) {
                // Deliver the held signal first, so that the lifecycle sees two signals.
                self.feed(Event::Stop { signal }, clocks);
            }
            self.feed(Event::Stop { signal }, clocks);
        }
    }

    /// Shuts down after another component failed, unless shutdown has already begun.
    pub(super) fn shut_down(&mut self, clocks: Clocks) {
        if !self.is_stopping() {
            self.stop(self.lifecycle.initiating_signal(), clocks);
        }
    }

    fn involvement(&self) -> ShutdownRole {
        if self.leadership.is_involved() {
            ShutdownRole::Involved
        } else {
            ShutdownRole::Free
        }
    }

    /// Resumes shutdown once the Lease is released or the deadline passes.
    pub(super) fn advance_shutdown(&mut self, clocks: Clocks) {
        match self
            .shutdown_state
            .advance(self.involvement(), clocks.lifecycle.mono)
        {
            Some(ShutdownStep::Stop(signal)) => self.feed(Event::Stop { signal }, clocks),
            Some(ShutdownStep::Exit(code)) => self.outputs.push(Output::Exit(code)),
            None => {}
        }
    }

    /// Starts watching this Pod's endpoints. Returns `Drained` immediately if kubesup cannot watch them.
    pub(super) fn begin_drain(&mut self) -> Option<Event> {
        match (self.drains, self.current.service()) {
            (DrainMode::Yes, Some(service)) => {
                let uid = service.cluster_state.pod.uid.clone();
                self.outputs.push(Output::Drain(uid));
                None
            }
            _ => Some(Event::Drained(Drained::InNoService)),
        }
    }

    /// Returns why the program is being stopped, for the `pre-stop` hook.
    pub fn stop_reason(&self) -> &'static str {
        let pod = self.observed.state.as_ref().map(|state| &state.pod);
        match self.pod_termination {
            Some(_) if pod.is_some_and(kubesup_state::LocalPod::is_scaled_away) => "scale-down",
            Some(_) => "deletion",
            None => "restart",
        }
    }

    /// Writes the termination message after all processes have exited.
    pub(super) fn finish(&mut self, own_code: i32, clocks: Clocks) {
        let settings = self.current.settings();
        let code = settings.remap_exit.apply(own_code);
        if let Some(text) = termination::report(&self.lifecycle.status(), own_code, code) {
            let log = settings.termination_log.clone();
            self.outputs.push(Output::TerminationMessage(log, text));
        }
        self.exit(code, clocks);
    }

    /// Exits as soon as the Lease is released.
    pub(super) fn exit(&mut self, code: i32, clocks: Clocks) {
        self.leadership.end();
        let longest = self.leadership.longest_release();
        let until = clocks.lifecycle.mono + longest.min(self.time_left(clocks));
        self.shutdown_state = ShutdownState::Releasing { code, until };
    }

    /// Returns whether another container may start after an exit with this status. No container follows a successful
    /// `once` run.
    pub fn may_have_successor(&self, code: i32) -> bool {
        !self.current.settings().once || code != 0 || self.lifecycle.is_stopping()
    }

    /// Returns how long flushing output and releasing the Lease may delay the exit.
    pub fn time_left(&self, clocks: Clocks) -> Duration {
        let now = clocks.lifecycle.mono;
        // The minimum is enough for an active reader to consume the remaining output.
        let left = |exit: Duration| exit.saturating_sub(now + EXIT_RESERVE).max(EXIT_RESERVE);
        self.lifecycle.final_deadline().map_or(Duration::MAX, left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);

    #[test]
    fn stop_is_held_until_release_or_deadline() {
        let held = ShutdownState::Held {
            signal: 15,
            until: 4 * S,
        };
        for (involvement, now, next) in [
            (ShutdownRole::Involved, 3 * S, None),
            (ShutdownRole::Free, S, Some(ShutdownStep::Stop(15))),
            (ShutdownRole::Involved, 4 * S, Some(ShutdownStep::Stop(15))),
        ] {
            let mut end = held;
            assert_eq!(
                end.advance(involvement, now),
                next,
                "{involvement:?} at {now:?}"
            );
            let after = if next.is_some() {
                ShutdownState::No
            } else {
                held
            };
            assert_eq!(end, after);
        }
    }

    #[test]
    fn exit_waits_for_release_and_happens_once() {
        let mut end = ShutdownState::Releasing {
            code: 3,
            until: 4 * S,
        };
        assert_eq!(end.advance(ShutdownRole::Involved, S), None);
        assert_eq!(end.until(), Some(4 * S));
        assert_eq!(
            end.advance(ShutdownRole::Free, S),
            Some(ShutdownStep::Exit(3))
        );
        assert_eq!(end.advance(ShutdownRole::Free, S), None);
        assert_eq!(end.until(), None);
    }
}
