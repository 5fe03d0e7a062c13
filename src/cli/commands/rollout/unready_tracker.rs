//! Follows the newest Pod that is not ready across the polls of `kubesup rollout status --wait`, without any I/O.

use std::time::Duration;

use super::progress::POLL_INTERVAL;
use super::unready::{Condition, UnreadyPod};

/// How often `kubesup rollout status --wait` queries a Pod that is not ready.
///
/// Each query forwards a port, and most Pods are ready before the first one.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(5);

/// How long a large group makes no progress before `kubesup rollout status --wait` looks for a Pod that is not ready.
///
/// Some Pod of such a group is always starting, and the search can list all of its Pods.
const LARGE_STALL_TIME: Duration = Duration::from_secs(15);

/// Replaces [`DIAGNOSIS_INTERVAL`] in a large group.
const LARGE_DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(60);

/// The results of the queries so far. Each time is relative to the first poll.
pub(super) struct UnreadyTracker {
    next_query: Duration,
    last: Option<UnreadyPod>,
    /// Whether that Pod has been down for too long.
    has_failed: bool,
    /// The name of a Pod, and the last output with which its program failed.
    output: Option<(String, Vec<String>)>,
    /// The first diagnosis of the Pod since its container started, or the first that showed a restart.
    first: Option<(String, Condition, Duration)>,
}

impl UnreadyTracker {
    pub(super) fn new() -> UnreadyTracker {
        UnreadyTracker {
            next_query: DIAGNOSIS_INTERVAL,
            last: None,
            has_failed: false,
            output: None,
            first: None,
        }
    }

    /// Returns whether to query now, after the current step has lasted for `elapsed`.
    pub(super) fn is_due(&mut self, is_large: bool, elapsed: Duration, now: Duration) -> bool {
        if is_large && elapsed < LARGE_STALL_TIME {
            self.last = None;
            return false;
        }
        now >= self.next_query
    }

    /// Records the result of a query.
    pub(super) fn record(&mut self, pod: Option<UnreadyPod>, is_large: bool, now: Duration) {
        let interval = self.keep_output(pod);
        let interval = if is_large {
            LARGE_DIAGNOSIS_INTERVAL
        } else {
            interval
        };
        self.next_query = now + interval;
        let Some(pod) = &self.last else {
            return;
        };
        self.first
            .take_if(|(name, condition, _)| *name != pod.name || *condition == Condition::Pending);
        let (_, first, since) =
            (self.first).get_or_insert_with(|| (pod.name.clone(), pod.diagnosis.condition, now));
        if matches!(pod.diagnosis.condition, Condition::Restarted(_))
            && !matches!(first, Condition::Restarted(_))
        {
            *first = pod.diagnosis.condition;
        }
        self.has_failed = pod.has_failed(*first, now.saturating_sub(*since));
    }

    /// Returns the result of the last query.
    pub(super) fn pod(&self) -> Option<&UnreadyPod> {
        self.last.as_ref()
    }

    /// Returns that Pod if it has been down for too long.
    pub(super) fn failed_pod(&self) -> Option<&UnreadyPod> {
        if self.has_failed { self.pod() } else { None }
    }

    /// Stores the Pod with its last known output, and returns the time until the next query.
    ///
    /// If the caller cannot read the log, only a running container reveals the program's output.
    fn keep_output(&mut self, pod: Option<UnreadyPod>) -> Duration {
        self.last = pod;
        let Some(UnreadyPod {
            name, diagnosis, ..
        }) = &mut self.last
        else {
            return DIAGNOSIS_INTERVAL;
        };
        if !diagnosis.output.is_empty() {
            self.output = Some((name.clone(), diagnosis.output.clone()));
        } else if matches!(diagnosis.condition, Condition::Exited(_)) {
            match &self.output {
                Some((pod, output)) if pod == name => diagnosis.output.clone_from(output),
                // The next container may run only for a few seconds.
                _ => return POLL_INTERVAL,
            }
        }
        DIAGNOSIS_INTERVAL
    }
}

#[cfg(test)]
mod tests {
    use super::super::unready::Diagnosis;
    use super::*;

    fn pod(name: &str, condition: Condition, output: &[&str]) -> UnreadyPod {
        UnreadyPod {
            name: name.to_owned(),
            diagnosis: Diagnosis {
                condition,
                reason: String::new(),
                output: output.iter().map(|it| (*it).to_owned()).collect(),
            },
            template: None,
            blocks: None,
            timeout: Duration::MAX,
        }
    }

    #[test]
    fn exited_container_keeps_output_after_queries_without_it() {
        let mut tracker = UnreadyTracker::new();
        tracker.keep_output(Some(pod("a", Condition::Down, &["typo"])));
        tracker.keep_output(Some(pod("a", Condition::Waiting, &[])));
        // The container has exited, and the kubelet has not reported that yet.
        tracker.keep_output(None);
        let exited = Condition::Exited(1);
        assert_eq!(
            tracker.keep_output(Some(pod("a", exited, &[]))),
            DIAGNOSIS_INTERVAL
        );
        assert_eq!(tracker.last, Some(pod("a", exited, &["typo"])));
        assert_eq!(
            tracker.keep_output(Some(pod("b", exited, &[]))),
            POLL_INTERVAL
        );
        assert_eq!(tracker.last, Some(pod("b", exited, &[])));
    }
}
