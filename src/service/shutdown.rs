//! Sequences the shutdown of the service.
//!
//! A leader steps down first. The endpoints then drain, and kubesup briefly waits for the Lease release before it
//! exits.

use std::time::Duration;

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
