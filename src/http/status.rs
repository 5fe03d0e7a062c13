//! Builds the `/v1/status` response: readiness, revisions, watches and recent changes. Never includes configuration
//! values.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::readiness::{self, Gating};
use kubesup_common::excerpt;
use kubesup_election::HolderIdentity;
use kubesup_lifecycle::status::Phase;
use kubesup_service::history::Change;
use kubesup_service::snapshot::{Known, Snapshot};
use kubesup_service::status_body::{
    CheckBody, Configuration, LeaderBody, RevisionBody, RevisionsBody, StatusBody, WatchBody,
};
use kubesup_state::Leader;

/// A callback that returns the freshness of the watches. Ages change continuously, so they are computed on request.
#[derive(Clone)]
pub struct Watches(Arc<dyn Fn() -> Vec<WatchAge> + Send + Sync>);

impl Watches {
    /// Wraps a callback.
    pub fn new(look: impl Fn() -> Vec<WatchAge> + Send + Sync + 'static) -> Watches {
        Watches(Arc::new(look))
    }

    pub(super) fn look(&self) -> Vec<WatchAge> {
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
        is_me: leader.is_me,
    }
}

fn revision(known: &Known) -> RevisionBody {
    RevisionBody {
        id: known.id.to_string(),
        since: known.since,
        objects: Arc::clone(&known.objects),
    }
}

/// Number of recent changes in `/v1/status`.
///
/// Rationale: `/v1/history` has the older changes.
const LAST: usize = 10;

/// Maximum JSON size in bytes of the recent changes in `/v1/status`.
///
/// Rationale: keeps the response under 1 MiB.
const LAST_BYTES: usize = 256 * 1024;

/// Maximum number of watches that `/v1/status` lists.
///
/// Rationale: a typical service has about 10 watches, and the response must stay under 1 MiB.
/// At the limit: `omitted_watches` counts the remaining watches.
const WATCHES: usize = 100;

/// Builds the body of `/v1/status`.
pub(super) fn body(
    snapshot: &Snapshot,
    watches: Vec<WatchAge>,
    started_at: u64,
) -> StatusBody<&Change> {
    let checks = readiness::checks(snapshot);
    let status = &snapshot.status;
    let service = snapshot.service.as_deref();
    let settings = service
        .map(|service| &service.settings)
        .or(snapshot.view.settings.as_ref());
    let troubles = &snapshot.view.troubles;
    let troubles: BTreeMap<String, &String> = troubles
        .iter()
        .map(|(key, problem)| (key.to_string(), problem))
        .collect();
    let world = service.map(|service| &service.world);
    let world = world.or(snapshot.view.world.as_ref());
    let pod = world.map(|world| &world.pod);
    let more_watches = watches.len().saturating_sub(WATCHES);
    StatusBody {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        started_at,
        pod: pod.map(|pod| format!("{}/{}", pod.namespace, pod.name)),
        service_group: settings.map(|settings| settings.service_group()),
        ready: readiness::is_ready(&checks),
        checks: checks
            .into_iter()
            .map(|check| CheckBody {
                name: check.name.to_owned(),
                ok: check.reasons.is_empty(),
                gating: check.gating == Gating::Gates,
                reasons: check.reasons,
            })
            .collect(),
        phase: phase(status.phase).to_owned(),
        since: Some(status.process_state_entered).filter(|since| *since > 0),
        health: status.health.to_string(),
        health_reason: status.health_reason.as_deref().map(excerpt::line),
        leader: world.and_then(|world| world.election.leader.as_ref().map(leader)),
        pid: status.pid,
        stopping: status.stopping,
        restart_count: status.restart_count,
        configuration: Configuration {
            incarnation: service.map_or(0, |service| service.incarnation),
            rejections: excerpt::lines(&snapshot.rejections),
            pending: excerpt::lines(&snapshot.pending),
            drifted: excerpt::lines(&snapshot.drifted),
            reconfigure_failure: status.reconfigure_failure.as_deref().map(excerpt::line),
        },
        revisions: RevisionsBody {
            candidate: snapshot.revisions.candidate.as_ref().map(revision),
            in_force: snapshot.revisions.in_force.as_ref().map(revision),
            taken_over: snapshot.revisions.taken_over.as_ref().map(revision),
        },
        warnings: excerpt::lines(&snapshot.view.warnings),
        watches: watches
            .into_iter()
            .take(WATCHES)
            .map(|watch| WatchBody {
                trouble: troubles
                    .get(&watch.watch)
                    .map(|problem| excerpt::line(problem)),
                watch: excerpt::line(&watch.watch),
                resource: watch.resource.to_owned(),
                selector: excerpt::line(&watch.selector),
                age_seconds: watch.age.map(|age| age.as_secs_f64()),
                relists: watch.relists,
                errors: watch.errors,
            })
            .collect(),
        more_watches,
        last_changes: snapshot
            .history
            .newest(LAST, LAST_BYTES)
            .map(|change| &**change)
            .collect(),
    }
}

fn phase(phase: Phase) -> &'static str {
    match phase {
        Phase::Waiting => "waiting",
        Phase::Initializing => "initializing",
        Phase::Running => "running",
        Phase::Draining => "draining",
        Phase::Stopping => "stopping",
        Phase::PostStop => "post_stop",
        Phase::BackingOff => "backing_off",
        Phase::Finished => "finished",
    }
}
