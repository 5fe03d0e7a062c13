//! Owns the account of an API server that cannot be reached: it is one outage, however many watches fail in it. Never finds out
//! whether it can be reached, and never writes a line.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use kubesup_state::WatchKey;

/// An outage that goes on is said this often.
///
/// Limit: whoever reads the last minutes of a log finds it.
/// At it: it is said again.
const REMIND: Duration = Duration::from_secs(600);

/// Cheap to clone; all clones are the same account.
#[derive(Debug, Clone, Default)]
pub(super) struct Outage {
    /// Shared by the watches of one connection, each of which fails by itself. Never held across an await.
    account: Arc<Mutex<Account>>,
}

#[derive(Debug, Default)]
struct Account {
    /// The watches that have no answer.
    silent: BTreeSet<WatchKey>,
    /// When the first of them had none, and when that was said last.
    since: Option<(Instant, Instant)>,
}

impl Outage {
    /// This watch has no answer. Whether that is news to an operator.
    pub(super) fn failed(&self, watch: &WatchKey, now: Instant) -> bool {
        let mut account = self.lock();
        account.silent.insert(watch.clone());
        match &mut account.since {
            Some((_, said)) if now - *said < REMIND => false,
            Some((_, said)) => {
                *said = now;
                true
            }
            since => {
                *since = Some((now, now));
                true
            }
        }
    }

    /// This watch has an answer, or is not wanted any more. How long the outage was, when it was the last one without.
    pub(super) fn answered(&self, watch: &WatchKey, now: Instant) -> Option<Duration> {
        let mut account = self.lock();
        account.silent.remove(watch);
        if !account.silent.is_empty() {
            return None;
        }
        account.since.take().map(|(since, _)| now - since)
    }

    fn lock(&self) -> MutexGuard<'_, Account> {
        self.account.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_said_when_the_first_watch_fails_and_when_the_last_has_an_answer() {
        let outage = Outage::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let config = WatchKey::ConfigMap { name: "c".into() };
        assert_eq!(outage.answered(&config, start), None, "there was none");
        assert!(outage.failed(&WatchKey::Pod, start));
        assert!(!outage.clone().failed(&config, at(1)));
        assert!(!outage.failed(&WatchKey::Pod, at(599)));
        assert!(outage.failed(&config, at(601)), "it goes on");
        assert!(!outage.failed(&WatchKey::Pod, at(602)));
        assert_eq!(outage.answered(&WatchKey::Pod, at(700)), None);
        let lasted = outage.answered(&config, at(701));
        assert_eq!(lasted, Some(Duration::from_secs(701)));
        assert!(outage.failed(&config, at(702)), "another one");
    }
}
