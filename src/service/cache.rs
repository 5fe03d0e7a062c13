//! Defines the state that one container passes to the next.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kubesup_rollout::Handover;
use kubesup_state::{CachedState, ClusterState, Inputs};
use serde::{Deserialize, Serialize};

/// The cache that a previous start wrote.
#[derive(Debug, Default)]
pub struct LoadedCache {
    /// The cached cluster state, including the accepted revision.
    pub cached: Option<CachedState>,
    /// The record of the revision that was unverified or failed when kubesup exited.
    pub handover: Option<HandoverRecord>,
}

/// The state to cache for the next start.
#[derive(Debug, Clone)]
pub struct CacheUpdate {
    /// This Pod.
    pub pod: Arc<Pod>,
    /// The cluster state that the program runs with.
    pub cluster_state: Arc<ClusterState>,
    /// The inputs with the own copy, if they differ from the inputs of `cluster_state`.
    pub own_copy: Option<Arc<Inputs>>,
    /// Whether the next container must use the own copy instead of the inputs of `cluster_state`.
    pub caches_only_own_copy: bool,
}

impl CacheUpdate {
    /// Returns the state to write. `cached_at` is the current time, formatted for display.
    pub fn into_state(self, cached_at: String) -> CachedState {
        let mut state = CachedState {
            cached_at,
            pod: self.pod,
            cluster_state: self.cluster_state,
            own_copy: self.own_copy,
        };
        if self.caches_only_own_copy {
            state.keep_only_own_copy();
        }
        state
    }

    /// Returns whether both values are the same. Pointer comparison is sufficient, because unchanged parts are shared.
    pub fn is_same(&self, other: &CacheUpdate) -> bool {
        let own_copy = match (&self.own_copy, &other.own_copy) {
            (Some(mine), Some(theirs)) => Arc::ptr_eq(mine, theirs),
            (None, None) => true,
            _ => false,
        };
        own_copy
            && self.caches_only_own_copy == other.caches_only_own_copy
            && Arc::ptr_eq(&self.pod, &other.pod)
            && Arc::ptr_eq(&self.cluster_state, &other.cluster_state)
    }
}

/// The record of a revision that has not passed the stability window, or was rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct HandoverRecord {
    /// The UID of this Pod.
    pub pod: String,
    /// The container's image. Another image gets a new attempt.
    pub image: String,
    /// The facts for the next container's member.
    pub handover: Handover,
    /// The number of workers from before the last reload that are still running.
    #[serde(default)]
    pub old_workers: usize,
}

/// The revisions of the previous container.
#[derive(Debug)]
pub(crate) struct PreviousContainer {
    pub(crate) accepted: Arc<Inputs>,
    /// The accepted inputs with the member's own copy.
    pub(crate) own_copy: Arc<Inputs>,
}
