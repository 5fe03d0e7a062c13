//! Starts the service from cached state if the cluster state does not sync in time, and selects the state to cache for
//! the next start.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kubesup_state::{CachedState, ClusterState, Inputs, WatchUpdate};
use serde::{Deserialize, Serialize};

use super::{Clocks, LogRecord, RevisionFailures, Service};

/// How long kubesup waits for the remaining watches after the first watch responds during an offline start.
///
/// Rationale: all reachable objects arrive within this time and load as one change.
/// At the limit: kubesup uses the objects that arrived, and cached copies of the other objects.
const PARTIAL_SYNC_TIMEOUT: Duration = Duration::from_secs(5);

/// The cache that a previous start wrote.
#[derive(Debug, Default)]
pub struct LoadedCache {
    /// The cached cluster state, including the applied revision.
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

/// A revision that has not passed the stability window.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnverifiedRevision {
    /// The UID of this Pod.
    pub pod: String,
    /// The revision ID and its failure counts.
    #[serde(flatten)]
    pub failures: RevisionFailures,
}

/// The state of an offline start.
#[derive(Debug, Default)]
pub(super) struct Offline {
    /// Whether the cache is still loading, which delays the first render.
    is_loading: bool,
    cached: Option<CachedState>,
    /// Whether the API server was unreachable at the last attempt.
    server_unreachable: bool,
    /// When to stop waiting for the remaining watches.
    partial_sync_at: Option<Duration>,
}

impl Offline {
    pub(super) fn is_loading(&self) -> bool {
        self.is_loading
    }
}

impl Service {
    /// Delays the first render until [`Input::CacheLoaded`](super::Input::CacheLoaded) arrives.
    pub fn await_cache(&mut self) {
        self.offline.is_loading = true;
    }

    pub(super) fn on_cache_loaded(&mut self, cache: LoadedCache, clocks: Clocks) {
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
        if let Some(cached) = &cache.cached {
            let (inputs, last_known_good) = (
                &cached.cluster_state.inputs,
                cached.last_known_good.as_ref(),
            );
            // With `once`, the program would exit after a rollback without ever loading the latest revision.
            let runs_once = self.current.settings().once;
            let unverified = cache.unverified.filter(|_| !runs_once);
            self.restore_rollback_state(clocks.lifecycle.wall, inputs, last_known_good, unverified);
            // A newer revision may already have arrived.
            self.observe_latest();
        }
        self.offline.cached = cache.cached;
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

    /// Returns the state to cache once the program has applied the current revision.
    ///
    /// A revision that the program has only just started with does not replace the rollback target in the cache.
    pub fn cache_update(&self) -> Option<CacheUpdate> {
        let service = self.current.service()?;
        let applied = self.applied_revision()?;
        let is_whole = self.observed.restored_at.is_none() && self.pod_termination.is_none();
        let is_applied = *applied == service.cluster_state.inputs.revision;
        let pod = self.store.source()?;
        (is_whole && is_applied && !self.is_unverified()).then(|| CacheUpdate {
            pod: Arc::clone(pod),
            cluster_state: Arc::clone(&service.cluster_state),
            last_known_good: self.last_known_good_before(applied).cloned(),
        })
    }
}
