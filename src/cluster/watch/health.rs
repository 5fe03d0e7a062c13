//! Tracks the errors of one watch: the current failure and any undecodable objects. Reports when an error starts,
//! changes or clears.

use std::collections::BTreeMap;
use std::time::Duration;

use kubesup_state::{WatchError, WatchUpdate};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::outage::Outage;
use crate::sanitize::sanitize;
use crate::watch_error::undecodable_line;
use crate::watch_spec::Target;

/// Interval between log messages about an ongoing watch failure.
///
/// The message appears in the last few minutes of the log.
const REMIND: Duration = Duration::from_secs(600);

/// Maximum number of undecodable objects that a watch reports by name.
///
/// A few names are enough to diagnose the problem, and a large group has about this many EndpointSlices.
const UNDECODABLE: usize = 100;

/// The kind of watch failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Failure {
    /// The server did not respond. All watches log this as a single outage.
    NoResponse,
    /// The response was an error, was interrupted or was invalid.
    BadResponse,
}

/// The error state of one watch.
#[derive(Debug)]
pub(super) struct WatchHealth {
    target: Target,
    outage: Outage,
    failure: Option<Failed>,
    /// The decoding error of each undecodable object, by name.
    undecodable: BTreeMap<String, String>,
    /// Whether additional undecodable objects exceeded the limit. Only a relist clears this flag.
    unnamed: bool,
    /// The last error that was sent to the store.
    reported: Option<WatchError>,
}

#[derive(Debug)]
struct Failed {
    kind: Failure,
    line: WatchError,
    since: Instant,
    logged: Instant,
}

impl WatchHealth {
    pub(super) fn new(target: Target, outage: Outage) -> WatchHealth {
        WatchHealth {
            target,
            outage,
            failure: None,
            undecodable: BTreeMap::new(),
            unnamed: false,
            reported: None,
        }
    }

    /// Records a failure at `now`. `error` provides details for the log.
    pub(super) fn failed(
        &mut self,
        line: WatchError,
        kind: Failure,
        error: &dyn std::fmt::Display,
        now: Instant,
    ) {
        // A parser error may quote the contents of a Secret.
        let error: &dyn std::fmt::Display = if self.target.is_secret() {
            &"redacted because it may contain Secret data"
        } else {
            error
        };
        let known = self.failure.as_ref();
        let since = known.map_or(now, |failure| failure.since);
        let is_new = |failure: &Failed| {
            (failure.kind, &failure.line) != (kind, &line) || now - failure.logged >= REMIND
        };
        let due = match kind {
            Failure::NoResponse => self.outage.failed(&self.target.key, now),
            Failure::BadResponse => known.is_none_or(is_new),
        };
        let logged = known.filter(|_| !due).map_or(now, |failure| failure.logged);
        match (due, kind) {
            (true, Failure::NoResponse) => {
                warn!(error = line.message, cause = %error, "the API server is unreachable, continuing with the last known state");
            }
            (true, Failure::BadResponse) => {
                warn!(error = line.message, cause = %error, "watch failed");
            }
            (false, _) => debug!(error = line.message, cause = %error, "watch failed again"),
        }
        if kind == Failure::BadResponse {
            self.end_outage(now);
        }
        self.failure = Some(Failed {
            kind,
            line,
            since,
            logged,
        });
    }

    /// Records that the watch recovered at `now`.
    pub(super) fn recovered(&mut self, now: Instant) {
        self.end_outage(now);
        if let Some(failure) = self.failure.take() {
            let seconds = (now - failure.since).as_secs();
            match failure.kind {
                Failure::NoResponse => debug!(seconds, "watch recovered"),
                Failure::BadResponse => {
                    info!(seconds, error = failure.line.message, "watch recovered");
                }
            }
        }
    }

    /// Removes this watch from the outage, and logs if the outage has ended.
    fn end_outage(&self, now: Instant) {
        if let Some(lasted) = self.outage.recovered(&self.target.key, now) {
            let seconds = lasted.as_secs();
            info!(seconds, "the API server is reachable again");
        }
    }

    /// Clears the undecodable objects at the start of a list.
    pub(super) fn clear_undecodable(&mut self) {
        self.undecodable.clear();
        self.unnamed = false;
    }

    /// Records an object that cannot be decoded.
    pub(super) fn undecodable(&mut self, object: String, reason: String) {
        let reason = if self.target.is_secret() {
            "invalid Secret content (details redacted)".to_owned()
        } else {
            reason
        };
        let (object, reason) = (sanitize(&object), sanitize(&reason));
        if !self.undecodable.contains_key(&object) && self.undecodable.len() >= UNDECODABLE {
            self.unnamed = true;
            return;
        }
        if self.undecodable.get(&object) != Some(&reason) {
            warn!(object, reason, "cannot decode object");
        }
        self.undecodable.insert(object, reason);
    }

    /// Records that an object was decoded or deleted.
    pub(super) fn decodable(&mut self, object: &str) {
        self.undecodable.remove(&sanitize(object));
    }

    /// Returns whether all objects were decoded.
    pub(super) fn all_decode(&self) -> bool {
        self.undecodable.is_empty() && !self.unnamed
    }

    fn problem(&self) -> Option<WatchError> {
        let undecodable = || {
            let (object, reason) = self.undecodable.first_key_value()?;
            let others = self.undecodable.len() - 1;
            Some(WatchError::other(undecodable_line(
                &self.target,
                object,
                reason,
                others,
            )))
        };
        self.failure
            .as_ref()
            .map(|failure| failure.line.clone())
            .or_else(undecodable)
    }

    /// Returns a watch update if the error has changed since the last report.
    pub(super) fn take_update(&mut self) -> Option<WatchUpdate> {
        let problem = self.problem();
        self.report(problem)
    }

    /// Returns a watch update that clears any reported error, for a stopped watch.
    pub(super) fn clear_on_stop(&mut self, now: Instant) -> Option<WatchUpdate> {
        self.end_outage(now);
        self.report(None)
    }

    fn report(&mut self, problem: Option<WatchError>) -> Option<WatchUpdate> {
        if problem == self.reported {
            return None;
        }
        self.reported.clone_from(&problem);
        Some(WatchUpdate::Error {
            watch: self.target.key.clone(),
            error: problem,
        })
    }
}

#[cfg(test)]
mod tests {
    use kubesup_state::{PodIdentity, WatchKey};

    use super::*;

    fn health() -> WatchHealth {
        let identity = PodIdentity {
            namespace: "shop".into(),
            ..PodIdentity::default()
        };
        let key = WatchKey::ConfigMap { name: "c".into() };
        WatchHealth::new(
            Target::new(key, &identity, "api:443".into()),
            Outage::default(),
        )
    }

    /// Returns the reported error, `well` for a recovery, or `None` if the error is unchanged.
    fn reported(health: &mut WatchHealth) -> Option<String> {
        health.take_update().map(|take_update| match take_update {
            WatchUpdate::Error { error: problem, .. } => {
                problem.map_or("recovered".into(), |error| error.message)
            }
            other => panic!("{other:?}"),
        })
    }

    #[test]
    fn failure_is_reported_on_start_change_and_recovery() {
        let mut health = health();
        let now = Instant::now();
        assert_eq!(reported(&mut health), None);
        health.failed(WatchError::other("a"), Failure::BadResponse, &"", now);
        assert_eq!(reported(&mut health), Some("a".into()));
        health.failed(WatchError::other("a"), Failure::BadResponse, &"", now);
        assert_eq!(reported(&mut health), None);
        health.failed(WatchError::other("b"), Failure::BadResponse, &"", now);
        assert_eq!(reported(&mut health), Some("b".into()));
        health.recovered(now);
        assert_eq!(reported(&mut health), Some("recovered".into()));
        assert_eq!(reported(&mut health), None);
    }

    #[test]
    fn ongoing_failure_is_logged_every_ten_minutes() {
        let mut health = health();
        let start = Instant::now();
        let logged = [0, 300, 600, 900, 1200].map(|seconds| {
            health.failed(
                WatchError::other("a"),
                Failure::BadResponse,
                &"",
                start + Duration::from_secs(seconds),
            );
            let failure = health.failure.as_ref().unwrap();
            assert_eq!(failure.since, start);
            (failure.logged - start).as_secs()
        });
        assert_eq!(logged, [0, 0, 600, 600, 1200]);
    }

    #[test]
    fn undecodable_object_is_reported_until_fixed() {
        let mut health = health();
        health.undecodable("c".into(), "data: not a map".into());
        let problem = reported(&mut health).unwrap();
        assert!(
            problem.starts_with("cannot read ConfigMap: shop/c: data: not a map; "),
            "{problem}"
        );
        health.failed(
            WatchError::other("a"),
            Failure::BadResponse,
            &"",
            Instant::now(),
        );
        assert_eq!(reported(&mut health), Some("a".into()));
        health.recovered(Instant::now());
        assert_eq!(reported(&mut health), Some(problem));
        health.decodable("c");
        assert_eq!(reported(&mut health), Some("recovered".into()));
    }

    #[test]
    fn secret_decoding_error_is_redacted() {
        let identity = PodIdentity::default();
        let key = WatchKey::Secret { name: "s".into() };
        let mut health = WatchHealth::new(
            Target::new(key, &identity, "api:443".into()),
            Outage::default(),
        );
        health.undecodable("s".into(), "invalid type: string \"hunter2\"".into());
        let problem = reported(&mut health).unwrap();
        assert!(
            problem.contains("Secret") && !problem.contains("hunter2"),
            "{problem}"
        );
    }

    #[test]
    fn stopped_watch_clears_its_error() {
        let mut health = health();
        assert_eq!(health.clear_on_stop(Instant::now()), None);
        health.failed(
            WatchError::other("a"),
            Failure::BadResponse,
            &"",
            Instant::now(),
        );
        health.take_update();
        assert!(health.clear_on_stop(Instant::now()).is_some());
    }
}
