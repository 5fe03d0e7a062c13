//! Tracks API server outages, so that failures of several watches are logged as a single outage.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kubesup_state::WatchKey;
use tokio::time::Instant;

/// Interval between log messages about an ongoing outage.
///
/// The message appears in the last few minutes of the log.
const REMIND: Duration = Duration::from_secs(600);

/// An API server outage tracker. Clones share state.
#[derive(Debug, Clone, Default)]
pub(super) struct Outage {
    /// Shared by the watches of a connection. The lock is never held across an await.
    state: Arc<Mutex<OutageState>>,
}

#[derive(Debug, Default)]
struct OutageState {
    /// The watches that get no response.
    failing: BTreeSet<WatchKey>,
    /// When the outage started, and when it was last logged.
    since: Option<(Instant, Instant)>,
}

impl Outage {
    /// Records that a watch got no response. Returns whether to log the outage.
    pub(super) fn failed(&self, watch: &WatchKey, now: Instant) -> bool {
        let mut state = self.lock();
        state.failing.insert(watch.clone());
        match &mut state.since {
            Some((_, logged)) if now - *logged < REMIND => false,
            Some((_, logged)) => {
                *logged = now;
                true
            }
            since => {
                *since = Some((now, now));
                true
            }
        }
    }

    /// Records that a watch got a response or was stopped. Returns the outage duration if this was the last failing
    /// watch.
    pub(super) fn recovered(&self, watch: &WatchKey, now: Instant) -> Option<Duration> {
        let mut state = self.lock();
        state.failing.remove(watch);
        if !state.failing.is_empty() {
            return None;
        }
        state.since.take().map(|(since, _)| now - since)
    }

    fn lock(&self) -> MutexGuard<'_, OutageState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_spans_first_failure_to_last_recovery() {
        let outage = Outage::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let config = WatchKey::ConfigMap { name: "c".into() };
        assert_eq!(outage.recovered(&config, start), None, "no outage yet");
        assert!(outage.failed(&WatchKey::Pod, start));
        assert!(!outage.clone().failed(&config, at(1)));
        assert!(!outage.failed(&WatchKey::Pod, at(599)));
        assert!(
            outage.failed(&config, at(601)),
            "reminder for the ongoing outage"
        );
        assert!(!outage.failed(&WatchKey::Pod, at(602)));
        assert_eq!(outage.recovered(&WatchKey::Pod, at(700)), None);
        let lasted = outage.recovered(&config, at(701));
        assert_eq!(lasted, Some(Duration::from_secs(701)));
        assert!(outage.failed(&config, at(702)), "a new outage");
    }
}
