//! Starts the service from cached state if the cluster state does not sync in time, and selects the state to cache for
//! the next start.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kubesup_lifecycle::status::Phase;
use kubesup_state::{CachedState, ClusterState, Inputs, RevisionId, Store, WatchUpdate};
use serde::{Deserialize, Serialize};

use crate::revisions::{FailureCounts, Revision};
use crate::verification::{MAX_EXITS, Verifier};
use crate::{Clocks, LogRecord, Service};

/// How long kubesup waits for the remaining watches after the first watch responds during an offline start.
///
/// All reachable objects arrive within this time and load as one change.
/// At the limit, kubesup uses the objects that arrived, and cached copies of the other objects.
const PARTIAL_SYNC_TIMEOUT: Duration = Duration::from_secs(5);

/// The cache that a previous start wrote.
#[derive(Debug, Default)]
pub struct LoadedCache {
    /// The cached cluster state, including the selected revision.
    pub cached: Option<CachedState>,
    /// The revision that was unverified when kubesup exited.
    pub unverified: Option<UnverifiedRevision>,
}

/// The state to cache for the next start.
#[derive(Debug, Clone)]
pub struct CacheUpdate {
    /// This Pod.
    pub pod: Arc<Pod>,
    /// The cluster state that the program runs with.
    pub cluster_state: Arc<ClusterState>,
    /// The last known good inputs, if they differ from the inputs of `cluster_state`.
    pub last_known_good: Option<Arc<Inputs>>,
}

impl CacheUpdate {
    /// Returns whether both values are the same. Pointer comparison is sufficient, because unchanged parts are shared.
    pub fn is_same(&self, other: &CacheUpdate) -> bool {
        let last_known_good = match (&self.last_known_good, &other.last_known_good) {
            (Some(mine), Some(theirs)) => Arc::ptr_eq(mine, theirs),
            (None, None) => true,
            _ => false,
        };
        last_known_good
            && Arc::ptr_eq(&self.pod, &other.pod)
            && Arc::ptr_eq(&self.cluster_state, &other.cluster_state)
    }
}

/// The failure counts of a revision that has not passed the stability window, or was rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct UnverifiedRevision {
    /// The UID of this Pod.
    pub pod: String,
    /// The container's image. Another image gets a new attempt.
    pub image: String,
    /// The revision ID.
    pub revision: RevisionId,
    /// The number of exits with the revision, including the exit of this container unless it shuts down in order.
    pub exits: u32,
    /// The number of failed attempts that count toward the limit on retries.
    pub attempts: u32,
    /// Whether kubesup rolled the revision back.
    pub is_failed: bool,
}

/// The state of an offline start.
#[derive(Debug, Default)]
pub(super) struct Offline {
    /// Whether the cache is still loading, which delays the first render.
    is_loading: bool,
    cached: Option<CachedState>,
    /// The selected inputs and the rollback target of the previous container, until the first render.
    inputs: Option<[Arc<Inputs>; 2]>,
    unverified: Option<UnverifiedRevision>,
    /// The image that this container started with.
    image: String,
    /// Whether the API server was unreachable at the last attempt.
    server_unreachable: bool,
    /// When to stop waiting for the remaining watches.
    partial_sync_at: Option<Duration>,
}

impl Offline {
    pub(super) fn is_loading(&self) -> bool {
        self.is_loading
    }

    /// Records the image at startup. The Pod shows a new image before the kubelet replaces the container.
    pub(super) fn record_image(&mut self, store: &Store, container: &str) {
        let spec = store.source().and_then(|pod| pod.spec.as_ref());
        let mut containers = spec.into_iter().flat_map(|spec| {
            spec.containers
                .iter()
                .chain(spec.init_containers.iter().flatten())
        });
        let own = containers.find(|own| own.name == container);
        self.image = own.and_then(|own| own.image.clone()).unwrap_or_default();
    }
}

/// Returns whether the kubelet reports that a SIGKILL other than an OOM kill ended the previous container.
fn was_killed(pod: &Pod, container: &str) -> bool {
    let statuses = pod
        .status
        .iter()
        .flat_map(|status| [&status.container_statuses, &status.init_container_statuses]);
    let last = |own: &ContainerStatus| own.last_state.as_ref()?.terminated.clone();
    let own = statuses
        .flatten()
        .flatten()
        .find(|own| own.name == container);
    own.and_then(last).is_some_and(|last| {
        last.exit_code == 128 + kubesup_settings::signal::KILL
            && last.reason.as_deref() != Some("OOMKilled")
    })
}

impl Service {
    /// Delays the first render until [`Input::CacheLoaded`](super::Input::CacheLoaded) arrives.
    pub fn await_cache(&mut self) {
        self.offline.is_loading = true;
    }

    pub(super) fn on_cache_loaded(&mut self, cache: LoadedCache) {
        self.offline.is_loading = false;
        // Two containers in a Pod may share a root directory.
        let is_foreign = |cached: &CachedState| {
            let own = self.store.container();
            own.is_some_and(|own| own != cached.cluster_state.pod.container.name)
        };
        if cache.cached.as_ref().is_some_and(is_foreign) {
            let line = "ignoring a cache that belongs to another container; set cache to a separate directory for each container";
            return self.log(LogRecord::info(line));
        }
        // A task would finish without ever loading the latest revision.
        let Some(cached) = cache.cached.filter(|_| !self.is_task()) else {
            return;
        };
        let selected = &cached.cluster_state.inputs;
        let target = cached.last_known_good.as_ref().unwrap_or(selected);
        self.offline.inputs = Some([selected, target].map(Arc::clone));
        self.offline.unverified = cache.unverified;
        self.offline.cached = Some(cached);
    }

    /// Continues with the revisions and the failure counts of the previous container, once the latest revision is known.
    pub(super) fn restore_revisions(&mut self, latest: &Revision) {
        let Some(inputs) = self.offline.inputs.take().filter(|_| !self.is_task()) else {
            return;
        };
        let [selected, target] = inputs.map(|inputs| Revision {
            inputs,
            base: latest.base.clone(),
        });
        let record = self.offline.unverified.take();
        let record = record.filter(|record| {
            record.image == self.offline.image && self.current.settings().rollback
        });
        let state = self.observed.state.as_ref();
        let pod = self.store.source().zip(state);
        let counts = !pod.is_some_and(|(pod, state)| was_killed(pod, &state.pod.container.name));
        let attempts = record.as_ref().map(|record| {
            let fails_now = !record.is_failed && record.exits >= MAX_EXITS;
            let attempts = FailureCounts {
                count: record.attempts + u32::from(fails_now && counts),
                is_failed: record.is_failed || fails_now,
            };
            if !attempts.is_failed && record.revision == *latest.id() {
                self.verifier = Verifier::after_exits(record.exits);
            }
            (&record.revision, attempts)
        });
        self.revisions
            .restore(latest.clone(), &selected, &target, attempts);
    }

    /// Returns the failure counts that the next container needs if this container ends now.
    pub fn unverified(&self) -> Option<UnverifiedRevision> {
        let (revision, attempts) = self.revisions.attempts()?;
        let phase = self.lifecycle.status().phase;
        let is_running = matches!(phase, Phase::Initializing | Phase::Running) && !self.is_frozen();
        Some(UnverifiedRevision {
            pod: self.observed.pod.as_ref()?.uid.clone(),
            image: self.offline.image.clone(),
            revision: revision.id().clone(),
            exits: self.verifier.exits(is_running),
            attempts: attempts.count,
            is_failed: attempts.is_failed,
        })
    }

    /// Returns when startup stops waiting for the API server or for the remaining watches.
    pub(super) fn offline_deadline(&self) -> Option<Duration> {
        let waits = self.offline.cached.is_some() && self.observed.state.is_none();
        // Wait for a slow API server, but not for an unreachable one. Any updates load as one change when the API
        // server is back.
        let after = if self.offline.server_unreachable {
            Duration::ZERO
        } else {
            self.current.settings().cache.offline_timeout
        };
        let is_restored = self.observed.restored_at.is_some();
        let partial_sync_at = self.offline.partial_sync_at.filter(|_| is_restored);
        waits.then_some(after).or(partial_sync_at)
    }

    /// Continues with the cached state, combined with any objects that have arrived.
    pub(super) fn continue_offline(&mut self, clocks: Clocks) {
        if self.observed.restored_at.is_some() {
            self.offline.partial_sync_at = None;
            self.store.allow_partial_updates();
            return self.refresh_state(clocks);
        }
        let Some(cached) = self.offline.cached.take() else {
            return;
        };
        if self.store.source().is_some() {
            // Some watches have synced, but not all.
            self.offline.partial_sync_at = Some(clocks.lifecycle.mono + PARTIAL_SYNC_TIMEOUT);
        }
        self.store.restore(&cached);
        self.refresh_state(clocks);
        if self.observed.restored_at.is_some() {
            let error = self.observed.watch_errors.values().next();
            let error = error.map(|error| format!(": {error}"));
            let line = format!(
                "starting from state cached at {}{}",
                cached.cached_at,
                error.unwrap_or_default()
            );
            self.log(LogRecord::warn(line));
        }
    }

    /// Tracks whether the API server is reachable, and starts the timer for the remaining watches.
    pub(super) fn track_contact(&mut self, observed: &[WatchUpdate], clocks: Clocks) {
        if self.observed.state.is_some() && self.observed.restored_at.is_none() {
            self.offline.cached = None;
        }
        if let Some(last) = observed.last() {
            self.offline.server_unreachable = *last == WatchUpdate::ServerUnreachable;
        }
        let has_contact = observed.iter().any(|update| {
            !matches!(
                update,
                WatchUpdate::Error { .. } | WatchUpdate::ServerUnreachable
            )
        });
        if self.observed.restored_at.is_some()
            && has_contact
            && self.offline.partial_sync_at.is_none()
        {
            self.offline.partial_sync_at = Some(clocks.lifecycle.mono + PARTIAL_SYNC_TIMEOUT);
        }
    }

    /// Returns the state to cache, once the program has been healthy.
    pub fn cache_update(&self) -> Option<CacheUpdate> {
        let (written, target) = (self.applier.written()?, self.revisions.target()?);
        let is_whole = self.observed.restored_at.is_none() && self.pod_termination.is_none();
        let pod = self.store.source()?;
        (is_whole && !self.is_task()).then(|| CacheUpdate {
            pod: Arc::clone(pod),
            cluster_state: Arc::clone(&written.cluster_state),
            last_known_good: (target.id() != written.revision.id())
                .then(|| Arc::clone(&target.inputs)),
        })
    }
}
