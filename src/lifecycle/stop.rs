//! Divides the shutdown grace period between the drain, the main process and `post-stop`.

use std::time::Duration;

use kubesup_settings::POST_STOP_SHARE;

/// The time that kubesup reserves at the end of the Pod's grace period.
///
/// kubesup must exit before the kubelet sends SIGKILL.
/// At the limit, kubesup kills the remaining processes.
const MARGIN: Duration = Duration::from_millis(500);
/// The grace period of the main process after a second stop signal.
///
/// A second signal requests a fast shutdown.
const SECOND_SIGNAL_GRACE: Duration = Duration::from_secs(1);

/// The minimum time that the kubelet allows between SIGTERM and SIGKILL (`minimumGracePeriodInSeconds`).
///
/// The kubelet allows this time even if a `preStop` hook used up the grace period.
const KUBELET_MINIMUM: Duration = Duration::from_secs(2);

/// A shutdown in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stop {
    /// The first stop signal.
    pub(super) signal: i32,
    /// When the signal arrived.
    pub(super) since: Duration,
    /// The deadline for the exit of kubesup.
    pub(super) deadline: Duration,
    /// All stop signals received so far.
    pub(super) received: Signals,
    /// Whether a second signal shortened the shutdown.
    pub(super) hurried: bool,
}

/// A set of signals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Signals(u128);

impl Signals {
    pub(super) fn insert(&mut self, signal: i32) {
        self.0 |= bit(signal);
    }

    pub(super) fn has(self, signal: i32) -> bool {
        self.0 & bit(signal) != 0
    }
}

/// Returns the bit for a signal. Linux has 64 signals.
fn bit(signal: i32) -> u128 {
    u32::try_from(signal)
        .ok()
        .and_then(|signal| 1_u128.checked_shl(signal))
        .unwrap_or_default()
}

/// Returns the shutdown deadline: the end of the grace period, counted from the deletion if one was observed, but no
/// earlier than the kubelet's minimum.
pub(super) fn deadline(now: Duration, deleted: Option<Duration>, grace: Duration) -> Duration {
    deleted.map_or(now + grace, |deadline| deadline.max(now + KUBELET_MINIMUM))
}

/// Returns when to kill the main process: after its own timeout, but early enough for `post-stop` and the exit.
pub(super) fn kill_at(
    now: Duration,
    deadline: Duration,
    own_timeout: Option<Duration>,
    post_stop: PostStop,
) -> Duration {
    let remaining = deadline.saturating_sub(now).saturating_sub(MARGIN);
    let share = match post_stop {
        PostStop::Present => POST_STOP_SHARE.min(remaining / 4),
        PostStop::Absent => Duration::ZERO,
    };
    let remaining = remaining.saturating_sub(share);
    now + own_timeout.map_or(remaining, |timeout| timeout.min(remaining))
}

/// Returns the drain timeout. Half of the remaining time is reserved for the main process, or less if its own timeout
/// is shorter.
pub(super) fn drain_time(
    now: Duration,
    deadline: Duration,
    max: Duration,
    own_timeout: Option<Duration>,
    post_stop: PostStop,
) -> Duration {
    let remaining = kill_at(now, deadline, None, post_stop).saturating_sub(now);
    let program = own_timeout.map_or(remaining / 2, |timeout| timeout.min(remaining / 2));
    max.min(remaining.saturating_sub(program))
}

/// Returns when to kill the main process after a second stop signal.
pub(super) fn kill_at_sooner(now: Duration, kill_at: Duration) -> Duration {
    kill_at.min(now + SECOND_SIGNAL_GRACE)
}

/// Returns when to kill the `post-stop` hook.
pub(super) fn post_stop_until(
    now: Duration,
    deadline: Option<Duration>,
    timeout: Duration,
) -> Duration {
    let until = now + timeout;
    deadline.map_or(until, |deadline| {
        until.min(deadline.saturating_sub(MARGIN).max(now))
    })
}

/// Whether the package has a `post-stop` hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PostStop {
    Present,
    Absent,
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);

    #[test]
    fn main_process_gets_grace_period_minus_reserves() {
        assert_eq!(
            kill_at(10 * S, 40 * S, None, PostStop::Absent),
            39 * S + S / 2
        );
        assert_eq!(
            kill_at(10 * S, 40 * S, None, PostStop::Present),
            34 * S + S / 2
        );
        assert_eq!(
            kill_at(10 * S, 40 * S, Some(8 * S), PostStop::Present),
            18 * S
        );
    }

    #[test]
    fn short_grace_is_shared_and_expired_kills_immediately() {
        assert_eq!(
            kill_at(Duration::ZERO, 2 * S + S / 2, None, PostStop::Present),
            S + S / 2
        );
        assert_eq!(kill_at(50 * S, 40 * S, None, PostStop::Present), 50 * S);
    }

    #[test]
    fn drain_leaves_half_of_remaining_time() {
        let time =
            |grace: u32, own| drain_time(10 * S, (10 + grace) * S, 10 * S, own, PostStop::Absent);
        assert_eq!(time(30, None), 10 * S);
        assert_eq!(time(11, None), 5 * S + S / 4);
        assert_eq!(time(11, Some(2 * S)), 8 * S + S / 2);
        assert_eq!(time(11, Some(60 * S)), 5 * S + S / 4);
        assert_eq!(time(0, None), Duration::ZERO);
    }

    #[test]
    fn late_signal_gets_kubelet_minimum() {
        assert_eq!(deadline(10 * S, None, 30 * S), 40 * S);
        assert_eq!(deadline(10 * S, Some(35 * S), 30 * S), 35 * S);
        assert_eq!(deadline(10 * S, Some(5 * S), 30 * S), 12 * S);
    }

    #[test]
    fn second_signal_leaves_one_second() {
        assert_eq!(kill_at_sooner(10 * S, 40 * S), 11 * S);
        assert_eq!(kill_at_sooner(10 * S, 10 * S), 10 * S);
    }

    #[test]
    fn post_stop_ends_within_grace_period() {
        assert_eq!(
            post_stop_until(10 * S, Some(12 * S), 60 * S),
            11 * S + S / 2
        );
        assert_eq!(post_stop_until(10 * S, None, 60 * S), 70 * S);
        assert_eq!(post_stop_until(10 * S, Some(5 * S), 60 * S), 10 * S);
    }
}
