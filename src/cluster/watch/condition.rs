//! Tracks the errors of one watch: the current failure and any undecodable objects. Reports when an error starts,
//! changes or clears.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::explain::undecodable_line;
use crate::outage::Outage;
use crate::said::said;
use crate::watch_spec::Target;
use kubesup_state::Observation;

/// Interval between log messages about an ongoing watch failure.
///
/// Rationale: the message appears in the last few minutes of the log.
const REMIND: Duration = Duration::from_secs(600);

/// Maximum number of undecodable objects that a watch reports by name.
///
/// Rationale: a few names are enough to diagnose the problem, and a large group has about this many EndpointSlices.
const UNDECODABLE: usize = 100;

/// The kind of watch failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Failure {
    /// The server did not respond. All watches log this as a single outage.
    Silence,
    /// The response was an error, was interrupted or was invalid.
    Answer,
}

/// The error state of one watch.
#[derive(Debug)]
pub(super) struct Condition {
    target: Target,
    outage: Outage,
    failure: Option<Failed>,
    /// The decoding error of each undecodable object, by name.
    undecodable: BTreeMap<String, String>,
    /// Whether additional undecodable objects exceeded the limit. Only a relist clears this flag.
    unnamed: bool,
    /// The last error that was sent to the store.
    told: Option<String>,
}

#[derive(Debug)]
struct Failed {
    what: Failure,
    line: String,
    since: Instant,
    logged: Instant,
}

impl Condition {
    pub(super) fn new(target: Target, outage: Outage) -> Condition {
        Condition {
            target,
            outage,
            failure: None,
            undecodable: BTreeMap::new(),
            unnamed: false,
            told: None,
        }
    }

    /// Records a failure at `now`. `error` provides details for the log.
    pub(super) fn failed(
        &mut self,
        line: String,
        what: Failure,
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
            (failure.what, &failure.line) != (what, &line) || now - failure.logged >= REMIND
        };
        let due = match what {
            Failure::Silence => self.outage.failed(&self.target.key, now),
            Failure::Answer => known.is_none_or(is_new),
        };
        let logged = known.filter(|_| !due).map_or(now, |failure| failure.logged);
        match (due, what) {
            (true, Failure::Silence) => {
                warn!(problem = line, %error, "the API server is unreachable, continuing with the last known state");
            }
            (true, Failure::Answer) => warn!(problem = line, %error, "watch failed"),
            (false, _) => debug!(problem = line, %error, "watch failed again"),
        }
        if what == Failure::Answer {
            self.answered(now);
        }
        self.failure = Some(Failed {
            what,
            line,
            since,
            logged,
        });
    }

    /// Records that the watch recovered at `now`.
    pub(super) fn works(&mut self, now: Instant) {
        self.answered(now);
        if let Some(failure) = self.failure.take() {
            let seconds = (now - failure.since).as_secs();
            match failure.what {
                Failure::Silence => debug!(seconds, "watch recovered"),
                Failure::Answer => {
                    info!(seconds, problem = failure.line, "watch recovered");
                }
            }
        }
    }

    /// Removes this watch from the outage, and logs if the outage has ended.
    fn answered(&self, now: Instant) {
        if let Some(lasted) = self.outage.answered(&self.target.key, now) {
            let seconds = lasted.as_secs();
            info!(seconds, "the API server is reachable again");
        }
    }

    /// Clears the undecodable objects at the start of a list.
    pub(super) fn forget_undecodable(&mut self) {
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
        let (object, reason) = (said(&object), said(&reason));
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
        self.undecodable.remove(&said(object));
    }

    /// Returns whether all objects were decoded.
    pub(super) fn all_decode(&self) -> bool {
        self.undecodable.is_empty() && !self.unnamed
    }

    fn problem(&self) -> Option<String> {
        let undecodable = || {
            let (object, reason) = self.undecodable.first_key_value()?;
            let others = self.undecodable.len() - 1;
            Some(undecodable_line(&self.target, object, reason, others))
        };
        self.failure
            .as_ref()
            .map(|failure| failure.line.clone())
            .or_else(undecodable)
    }

    /// Returns a watch update if the error has changed since the last report.
    pub(super) fn news(&mut self) -> Option<Observation> {
        let problem = self.problem();
        self.tell(problem)
    }

    /// Returns a watch update that clears any reported error, for a stopped watch.
    pub(super) fn farewell(&mut self, now: Instant) -> Option<Observation> {
        self.answered(now);
        self.tell(None)
    }

    fn tell(&mut self, problem: Option<String>) -> Option<Observation> {
        if problem == self.told {
            return None;
        }
        self.told.clone_from(&problem);
        Some(Observation::Trouble {
            watch: self.target.key.clone(),
            problem,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kubesup_state::{PodIdentity, WatchKey};

    fn condition() -> Condition {
        let identity = PodIdentity {
            namespace: "shop".into(),
            ..PodIdentity::default()
        };
        let key = WatchKey::ConfigMap { name: "c".into() };
        Condition::new(
            Target::new(key, &identity, "api:443".into()),
            Outage::default(),
        )
    }

    /// Returns the reported error, `well` for a recovery, or `None` if the error is unchanged.
    fn told(condition: &mut Condition) -> Option<String> {
        condition.news().map(|news| match news {
            Observation::Trouble { problem, .. } => problem.unwrap_or("well".into()),
            other => panic!("{other:?}"),
        })
    }

    #[test]
    fn failure_is_reported_on_start_change_and_recovery() {
        let mut condition = condition();
        let now = Instant::now();
        assert_eq!(told(&mut condition), None);
        condition.failed("a".into(), Failure::Answer, &"", now);
        assert_eq!(told(&mut condition), Some("a".into()));
        condition.failed("a".into(), Failure::Answer, &"", now);
        assert_eq!(told(&mut condition), None);
        condition.failed("b".into(), Failure::Answer, &"", now);
        assert_eq!(told(&mut condition), Some("b".into()));
        condition.works(now);
        assert_eq!(told(&mut condition), Some("well".into()));
        assert_eq!(told(&mut condition), None);
    }

    #[test]
    fn ongoing_failure_is_logged_every_ten_minutes() {
        let mut condition = condition();
        let start = Instant::now();
        let logged = [0, 300, 600, 900, 1200].map(|seconds| {
            condition.failed(
                "a".into(),
                Failure::Answer,
                &"",
                start + Duration::from_secs(seconds),
            );
            let failure = condition.failure.as_ref().unwrap();
            assert_eq!(failure.since, start);
            (failure.logged - start).as_secs()
        });
        assert_eq!(logged, [0, 0, 600, 600, 1200]);
    }

    #[test]
    fn undecodable_object_is_reported_until_fixed() {
        let mut condition = condition();
        condition.undecodable("c".into(), "data: not a map".into());
        let problem = told(&mut condition).unwrap();
        assert!(
            problem.starts_with("cannot read ConfigMap: shop/c: data: not a map; "),
            "{problem}"
        );
        condition.failed("a".into(), Failure::Answer, &"", Instant::now());
        assert_eq!(told(&mut condition), Some("a".into()));
        condition.works(Instant::now());
        assert_eq!(told(&mut condition), Some(problem));
        condition.decodable("c");
        assert_eq!(told(&mut condition), Some("well".into()));
    }

    #[test]
    fn secret_decoding_error_is_redacted() {
        let identity = PodIdentity::default();
        let key = WatchKey::Secret { name: "s".into() };
        let mut condition = Condition::new(
            Target::new(key, &identity, "api:443".into()),
            Outage::default(),
        );
        condition.undecodable("s".into(), "invalid type: string \"hunter2\"".into());
        let problem = told(&mut condition).unwrap();
        assert!(
            problem.contains("Secret") && !problem.contains("hunter2"),
            "{problem}"
        );
    }

    #[test]
    fn stopped_watch_clears_its_error() {
        let mut condition = condition();
        assert_eq!(condition.farewell(Instant::now()), None);
        condition.failed("a".into(), Failure::Answer, &"", Instant::now());
        condition.news();
        assert!(condition.farewell(Instant::now()).is_some());
    }
}
