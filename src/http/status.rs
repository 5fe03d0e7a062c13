//! Builds the `/v1/status` response: readiness, revisions, watches and recent changes. Never includes configuration
//! values.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use kubesup_election::HolderIdentity;
use kubesup_lifecycle::status::Health;
use kubesup_service::history::Change;
use kubesup_service::snapshot::{RevisionInfo, Snapshot};
use kubesup_service::status_body::{
    CheckBody, ConfigurationBody, LeaderBody, RevisionBody, RevisionsBody, StatusBody, WatchBody,
};
use kubesup_settings::truncate;
use kubesup_state::{Leader, WatchErrorKind};

use super::history::ChangeDetail;
use super::readiness::{self, Requirement};

/// A callback that returns the freshness of the watches. Ages change continuously, so they are computed on request.
#[derive(Clone)]
pub struct Watches(Arc<dyn Fn() -> Vec<WatchAge> + Send + Sync>);

impl Watches {
    /// Wraps a callback.
    pub fn new(sample: impl Fn() -> Vec<WatchAge> + Send + Sync + 'static) -> Watches {
        Watches(Arc::new(sample))
    }

    pub(super) fn sample(&self) -> Vec<WatchAge> {
        (self.0)()
    }
}

impl fmt::Debug for Watches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Watches")
    }
}

/// The freshness of one watch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchAge {
    /// The watch's description, such as `ConfigMap demo-config`.
    pub watch: String,
    /// The resource name, as used by `kubectl get`.
    pub resource: &'static str,
    /// The label or field selector, in kubectl syntax.
    pub selector: String,
    /// The time since the last contact with the API server, or `None` before the first contact.
    pub age: Option<Duration>,
    /// The number of complete lists after the first.
    pub relists: u64,
    /// The number of failures.
    pub errors: u64,
}

fn leader(leader: &Leader) -> LeaderBody {
    let identity = HolderIdentity::parse(&leader.holder);
    LeaderBody {
        pod: identity.map_or_else(|| leader.holder.clone(), |identity| identity.pod),
        term: leader.term,
        is_self: leader.is_self,
    }
}

fn revision(revision: &RevisionInfo) -> RevisionBody {
    RevisionBody {
        id: revision.id.to_string(),
        since: revision.since,
        objects: Arc::clone(&revision.objects),
    }
}

fn manifest_error(snapshot: &Snapshot) -> Option<String> {
    let mut errors = snapshot.observed.watch_errors.values();
    let error = errors.find(|error| error.kind == WatchErrorKind::Manifests)?;
    Some(truncate::line(&error.message))
}

/// Number of recent changes in `/v1/status`.
///
/// `/v1/history` has the older changes.
const RECENT_CHANGES: usize = 10;

/// Maximum JSON size in bytes of the recent changes in `/v1/status`.
///
/// Keeps the response under 1 MiB.
const RECENT_CHANGES_BYTES: usize = 256 * 1024;

/// Maximum number of watches that `/v1/status` lists.
///
/// A typical service has about 10 watches, and the response must stay under 1 MiB.
/// At the limit, `omitted_watches` counts the remaining watches.
const MAX_WATCHES: usize = 100;

/// Builds the body of `/v1/status`.
pub(super) fn body(
    snapshot: &Snapshot,
    watches: Vec<WatchAge>,
    started_at: u64,
) -> StatusBody<Cow<'_, Change>> {
    let checks = readiness::checks(snapshot);
    let status = &snapshot.status;
    let service = snapshot.config.as_deref();
    let settings = service
        .map(|service| &service.settings)
        .or(snapshot.observed.settings.as_ref());
    let watch_errors = &snapshot.observed.watch_errors;
    let watch_errors: BTreeMap<String, &String> = watch_errors
        .iter()
        .map(|(key, problem)| (key.to_string(), &problem.message))
        .collect();
    let state = service.map(|service| &service.cluster_state);
    let state = state.or(snapshot.observed.state.as_ref());
    let pod = state.map(|state| &state.pod);
    let omitted_watches = watches.len().saturating_sub(MAX_WATCHES);
    let written = snapshot.revisions.written.as_ref();
    let revisions = snapshot.revision_states();
    StatusBody {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        started_at,
        pod: pod.map(|pod| format!("{}/{}", pod.namespace, pod.name)),
        service_group: settings.map(|settings| settings.service_group()),
        ready: readiness::is_ready(&checks),
        checks: checks
            .into_iter()
            .map(|check| CheckBody {
                name: check.name.into(),
                ok: check.reasons.is_empty(),
                required: check.requirement == Requirement::Required,
                reasons: check.reasons,
            })
            .collect(),
        phase: status.phase.into(),
        last_transition_at: Some(status.process_state_entered).filter(|since| *since > 0),
        health: status.health.into(),
        health_reason: status.health_reason.as_deref().map(truncate::line),
        health_unchecked: status.health == Health::Ok
            && service.is_some_and(|service| !service.has_health_check()),
        leader: state.and_then(|state| state.election.leader.as_ref().map(leader)),
        pid: status.pid,
        stopping: status.stopping,
        restart_count: status.total_restarts,
        configuration: ConfigurationBody {
            generation: service.map_or(0, |service| service.generation),
            revision: written.map(|written| written.id.to_string()),
            rejections: truncate::lines(&snapshot.config_errors),
            failures: snapshot
                .failures
                .iter()
                .take(truncate::MAX_LINES)
                .cloned()
                .collect(),
            pending_settings: truncate::lines(&snapshot.pending),
            drifted: truncate::lines(&snapshot.drifted),
            reconfigure_failure: status.reconfigure_failure.as_deref().map(truncate::line),
            check_failure: snapshot.check_failure(),
            manifest_error: manifest_error(snapshot),
        },
        revisions: RevisionsBody {
            latest: revisions.latest.map(revision),
            applied: revisions.applied.map(revision),
            signaled: revisions.signaled.map(revision),
            stable: revisions.stable.map(revision),
            rejected: revisions.rejected.map(revision),
            failed: revisions.failed.map(revision),
        },
        rollout: snapshot.rollout.as_ref().map(|it| it.body.clone()),
        longer_window: snapshot.longer_window.as_ref().map(ToString::to_string),
        warnings: truncate::lines(&snapshot.ignored_inputs()),
        watches: watches
            .into_iter()
            .take(MAX_WATCHES)
            .map(|watch| WatchBody {
                error: watch_errors
                    .get(&watch.watch)
                    .map(|problem| truncate::line(problem)),
                watch: truncate::line(&watch.watch),
                resource: watch.resource.to_owned(),
                selector: truncate::line(&watch.selector),
                age_seconds: watch.age.map(|age| age.as_secs_f64()),
                relists: watch.relists,
                errors: watch.errors,
            })
            .collect(),
        omitted_watches,
        last_changes: snapshot
            .history
            .newest(RECENT_CHANGES, RECENT_CHANGES_BYTES)
            .map(|change| ChangeDetail::Keys.view(change))
            .collect(),
    }
}
