//! Runs copies of a labeled container's probes, to detect a harmful reload earlier than the kubelet would.
//!
//! A copy can differ from the kubelet's probe, for example in its source address. It therefore counts only if it passed
//! before the reload, and the kubelet alone decides whether the Pod is ready.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::status::Condition;

/// The interval between two rounds of the copies.
///
/// With the default threshold, kubesup detects a harmful reload within a few seconds.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The result of each copy in one round. An error describes the failure.
pub type ProbeResults = Vec<Result<(), Arc<str>>>;

/// What a round of the copies shows.
#[derive(Debug, Default)]
enum ProbeState {
    /// Which copies pass with the files that the program has.
    #[default]
    Baseline,
    /// Nothing, because the program is reloading.
    Reloading,
    /// Whether the reload was harmless. The first round has no result yet.
    Reloaded,
    Passing,
    Failing {
        rounds: u32,
        error: Arc<str>,
    },
}

/// The round that is in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Round {
    Current,
    /// The files have changed since the round began.
    Outdated,
}

/// The state of the copies.
#[derive(Debug, Default)]
pub(super) struct ProbeCopies {
    state: ProbeState,
    /// Whether each copy passed before the reload.
    baseline: Vec<bool>,
    round: Option<Round>,
    next_at: Duration,
}

impl ProbeCopies {
    /// Records that the running program is about to load other files.
    pub(super) fn changed(&mut self) {
        self.round = self.round.map(|_| Round::Outdated);
        if self.baseline.contains(&true) {
            self.state = ProbeState::Reloading;
        }
    }

    /// Records that the program has finished its reload by this time.
    pub(super) fn reloaded(&mut self, at: Duration) {
        if matches!(self.state, ProbeState::Reloading) {
            (self.state, self.next_at) = (ProbeState::Reloaded, at);
        }
    }

    /// Returns when the next round is due. `is_verifying` is true while a change is expected or unverified.
    pub(super) fn due(&self, is_verifying: bool) -> Option<Duration> {
        let is_needed = match self.state {
            ProbeState::Baseline | ProbeState::Passing => is_verifying,
            ProbeState::Reloading => false,
            ProbeState::Reloaded | ProbeState::Failing { .. } => true,
        };
        (is_needed && self.round.is_none()).then_some(self.next_at)
    }

    /// Returns whether a round begins now.
    pub(super) fn begin_round(&mut self, is_verifying: bool, now: Duration) -> bool {
        if !is_verifying && matches!(self.state, ProbeState::Passing) {
            self.state = ProbeState::Baseline;
        }
        let is_due = self.due(is_verifying).is_some_and(|at| at <= now);
        if is_due {
            (self.round, self.next_at) = (Some(Round::Current), now + PROBE_INTERVAL);
        }
        is_due
    }

    /// Records the results of a round.
    pub(super) fn end_round(&mut self, results: ProbeResults) {
        if self.round.take() != Some(Round::Current) {
            return;
        }
        let earlier = match self.state {
            ProbeState::Baseline => {
                self.baseline = results.iter().map(Result::is_ok).collect();
                return;
            }
            ProbeState::Failing { rounds, .. } => rounds,
            ProbeState::Reloading | ProbeState::Reloaded | ProbeState::Passing => 0,
        };
        let mut counted = results
            .into_iter()
            .zip(&self.baseline)
            .filter(|(_, has_passed)| **has_passed);
        self.state = match counted.find_map(|(result, _)| result.err()) {
            Some(error) => ProbeState::Failing {
                rounds: earlier.saturating_add(1),
                error,
            },
            None => ProbeState::Passing,
        };
    }

    /// Returns the health of the program according to the copies.
    pub(super) fn condition(&self) -> Condition {
        match self.state {
            ProbeState::Baseline | ProbeState::Passing => Condition::Healthy,
            ProbeState::Reloading | ProbeState::Reloaded => Condition::Failing(0),
            ProbeState::Failing { rounds, .. } => Condition::Failing(rounds),
        }
    }

    /// Returns why a copy fails.
    pub(super) fn error(&self) -> Option<&Arc<str>> {
        match &self.state {
            ProbeState::Failing { error, .. } => Some(error),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round(probe_copies: &mut ProbeCopies, passes: [bool; 2]) {
        assert!(probe_copies.begin_round(true, probe_copies.next_at));
        probe_copies.end_round(results(passes));
    }

    fn results(passes: [bool; 2]) -> ProbeResults {
        passes
            .map(|passes| if passes { Ok(()) } else { Err("failed".into()) })
            .into()
    }

    #[test]
    fn copy_counts_only_if_it_passed_before() {
        let mut probe_copies = ProbeCopies::default();
        round(&mut probe_copies, [true, false]);
        assert_eq!(probe_copies.condition(), Condition::Healthy);
        probe_copies.changed();
        probe_copies.reloaded(Duration::ZERO);
        round(&mut probe_copies, [true, false]);
        assert_eq!(probe_copies.condition(), Condition::Healthy);
        round(&mut probe_copies, [false, true]);
        round(&mut probe_copies, [false, true]);
        assert_eq!(probe_copies.condition(), Condition::Failing(2));
        assert!(probe_copies.due(false).is_some());
    }

    #[test]
    fn round_during_reload_is_ignored() {
        let mut probe_copies = ProbeCopies::default();
        round(&mut probe_copies, [true, true]);
        assert!(probe_copies.begin_round(true, PROBE_INTERVAL));
        probe_copies.changed();
        probe_copies.reloaded(PROBE_INTERVAL);
        probe_copies.end_round(results([false, false]));
        assert_eq!(
            (probe_copies.condition(), probe_copies.error()),
            (Condition::Failing(0), None)
        );
    }
}
