//! Builds the observed state from watch updates, or from the cache if the cluster state does not sync in time.
//!
//! After a start from the cache, all ConfigMaps and Secrets keep their cached versions until every one of them can be
//! read. Each bind keeps its cached members until they can be read. Templates see no leader meanwhile, and the Pod tries
//! to acquire the Lease only after it has read all of its objects again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kubesup_settings::Settings;
use kubesup_settings::cache::OFFLINE_TIMEOUT;
use kubesup_state::{
    CachedState, ObservedState, PeerMode, PodTermination, StateAccess, Store, WatchError, WatchKey,
    WatchUpdate,
};

use crate::cache::{LoadedCache, PreviousContainer};
use crate::{LogRecord, Output, RolloutRequest};

/// How long kubesup waits for the remaining watches after the first watch responds during an offline start.
///
/// All reachable objects arrive within this time and load as one change.
/// At the limit, kubesup uses the objects that arrived, and cached copies of the other objects.
const PARTIAL_SYNC_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of distinct cluster state warnings that kubesup logs.
///
/// A client that keeps writing new invalid values must not fill the log or memory.
/// At the limit, further warnings appear only in `/v1/status`.
const MAX_WARNINGS: usize = 200;

/// The store, and the state of an offline start.
#[derive(Debug)]
pub(crate) struct Observer {
    store: Store,
    observed: Arc<ObservedState>,
    /// The cluster state warnings that were already logged.
    warned: BTreeSet<String>,
    /// The last termination of this Pod that the service has handled.
    termination: Option<PodTermination>,
    /// Whether the cache is still loading, which delays the first render.
    is_loading: bool,
    /// The cached state, while an offline start is still possible.
    cached: Option<CachedState>,
    /// Whether the API server was unreachable at the last attempt.
    server_unreachable: bool,
    /// When to stop waiting for the remaining watches.
    partial_sync_at: Option<Duration>,
    /// The name of the rollout state whose probe is running.
    probing: Option<String>,
}

impl Observer {
    pub(crate) fn new(store: Store) -> Observer {
        Observer {
            store,
            observed: Arc::default(),
            warned: BTreeSet::new(),
            termination: None,
            is_loading: false,
            cached: None,
            server_unreachable: false,
            partial_sync_at: None,
            probing: None,
        }
    }

    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// Returns the observed state. The pointer changes only if the state does.
    pub(crate) fn observed(&self) -> &Arc<ObservedState> {
        &self.observed
    }

    pub(crate) fn termination(&self) -> Option<PodTermination> {
        self.termination
    }

    /// Returns each new state of this Pod's termination once.
    pub(crate) fn take_termination_change(&mut self) -> Option<PodTermination> {
        let observed = self.observed.termination?;
        (self.termination.replace(observed) != Some(observed)).then_some(observed)
    }

    pub(crate) fn await_cache(&mut self) {
        self.is_loading = true;
    }

    pub(crate) fn is_loading(&self) -> bool {
        self.is_loading
    }

    /// Keeps the cached state for an offline start, and returns the revisions in it.
    pub(crate) fn load_cache(
        &mut self,
        cache: LoadedCache,
        is_task: bool,
        outputs: &mut Vec<Output>,
    ) -> Option<PreviousContainer> {
        self.is_loading = false;
        let cached = cache.cached?;
        // Two containers in a Pod may share a root directory.
        let own = self.store.container();
        if own.is_some_and(|own| own != cached.cluster_state.pod.container.name) {
            let line = "ignoring a cache that belongs to another container; set cache to a separate directory for each container";
            outputs.push(Output::Log(LogRecord::info(line)));
            return None;
        }
        // A task would finish without ever loading the latest revision.
        if is_task {
            return None;
        }
        let accepted = &cached.cluster_state.inputs;
        let previous = PreviousContainer {
            accepted: Arc::clone(accepted),
            own_copy: Arc::clone(cached.own_copy.as_ref().unwrap_or(accepted)),
        };
        self.cached = Some(cached);
        Some(previous)
    }

    /// Applies a batch of watch updates as a single change.
    pub(crate) fn observe(
        &mut self,
        updates: Vec<WatchUpdate>,
        now: Duration,
        outputs: &mut Vec<Output>,
    ) {
        self.track_contact(&updates, now);
        for update in updates {
            self.store.apply(update);
        }
        self.refresh(outputs);
    }

    /// Reports the error of a watch that the store does not receive, together with the other watch errors.
    pub(crate) fn set_watch_error(
        &mut self,
        watch: WatchKey,
        error: Option<WatchError>,
        outputs: &mut Vec<Output>,
    ) {
        if self.observed.watch_errors.get(&watch) != error.as_ref() {
            self.store.apply(WatchUpdate::Error { watch, error });
            self.refresh(outputs);
        }
    }

    /// Sets whether to watch the leaders of the bound groups.
    pub(crate) fn read_leaders(&mut self, reads: bool, outputs: &mut Vec<Output>) {
        self.store.read_leaders(reads);
        self.refresh(outputs);
    }

    /// Sets whether to watch the replica count.
    pub(crate) fn read_replicas(&mut self, reads: bool, outputs: &mut Vec<Output>) {
        self.store.read_replicas(reads);
        self.refresh(outputs);
    }

    /// Sets how to use the EndpointSlices of the peer Service. Returns whether the mode has changed.
    pub(crate) fn set_peer_mode(&mut self, mode: PeerMode, outputs: &mut Vec<Output>) -> bool {
        let has_changed = self.store.set_peer_mode(mode);
        if has_changed {
            self.refresh(outputs);
        }
        has_changed
    }

    /// Starts a probe of the rollout state, if the default of `rollout` depends on it.
    pub(crate) fn probe_rollout_state(&mut self, outputs: &mut Vec<Output>) {
        let settings = self.store.unprobed_settings();
        let name = settings.and_then(Settings::default_rollout_state_name);
        if let Some(settings) = settings
            && self.probing != name
        {
            outputs.push(Output::Rollout(RolloutRequest::Probe {
                service: settings.service.clone().unwrap_or_default(),
                group: settings.group.clone(),
            }));
        }
        self.probing = name;
    }

    /// Applies the result of the probe.
    pub(crate) fn set_state_access(&mut self, access: &StateAccess, outputs: &mut Vec<Output>) {
        if !self.store.set_state_access(access.clone()) {
            return;
        }
        let line = LogRecord::info(if access.is_usable {
            "edits go to a canary first"
        } else {
            "edits apply without a canary, because this Pod cannot use its rollout state"
        });
        outputs.push(Output::Log(line.with("state", access.name.clone())));
        self.refresh(outputs);
    }

    fn refresh(&mut self, outputs: &mut Vec<Output>) {
        let observed = self.store.observed_state();
        if *self.observed == observed {
            return;
        }
        for warning in observed.warning_lines() {
            if self.warned.len() < MAX_WARNINGS && self.warned.insert(warning.clone()) {
                outputs.push(Output::Log(LogRecord::warn(warning)));
            }
        }
        self.observed = Arc::new(observed);
    }

    /// Returns when startup stops waiting for the API server or for the remaining watches.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        if self.observed.restored_at.is_some() {
            return self.partial_sync_at;
        }
        if self.cached.is_none() || self.observed.state.is_some() {
            return None;
        }
        // Wait for a slow API server, but not for an unreachable one. Any updates load as one change when the API
        // server is back.
        Some(if self.server_unreachable {
            Duration::ZERO
        } else {
            OFFLINE_TIMEOUT
        })
    }

    /// After the deadline, continues with the cached state, combined with any objects that have arrived.
    pub(crate) fn tick(&mut self, now: Duration, outputs: &mut Vec<Output>) {
        if self.next_deadline().is_none_or(|at| now < at) {
            return;
        }
        if self.observed.restored_at.is_some() {
            self.partial_sync_at = None;
            self.store.allow_partial_updates();
            return self.refresh(outputs);
        }
        let Some(cached) = self.cached.take() else {
            return;
        };
        if self.store.source().is_some() {
            // Some watches have synced, but not all.
            self.partial_sync_at = Some(now + PARTIAL_SYNC_TIMEOUT);
        }
        self.store.restore(&cached);
        self.refresh(outputs);
        if self.observed.restored_at.is_some() {
            let error = self.observed.watch_errors.values().next();
            let error = error.map(|error| format!(": {error}"));
            let line = format!(
                "starting from state cached at {}{}",
                cached.cached_at,
                error.unwrap_or_default()
            );
            outputs.push(Output::Log(LogRecord::warn(line)));
        }
    }

    /// Tracks whether the API server is reachable, and starts the timer for the remaining watches.
    fn track_contact(&mut self, updates: &[WatchUpdate], now: Duration) {
        if self.observed.state.is_some() && self.observed.restored_at.is_none() {
            self.cached = None;
        }
        if let Some(last) = updates.last() {
            self.server_unreachable = *last == WatchUpdate::ServerUnreachable;
        }
        let has_contact = updates.iter().any(|update| {
            !matches!(
                update,
                WatchUpdate::Error { .. } | WatchUpdate::ServerUnreachable
            )
        });
        if self.observed.restored_at.is_some() && has_contact && self.partial_sync_at.is_none() {
            self.partial_sync_at = Some(now + PARTIAL_SYNC_TIMEOUT);
        }
    }
}
