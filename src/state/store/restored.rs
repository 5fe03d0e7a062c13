//! Restores the cluster state that a previous run of this container cached.
//!
//! The cached state is used until all watches have synced, or is replaced piecemeal once partial updates are allowed.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kubesup_common::settings::Settings;

use super::{PodState, Store};
use crate::pod::CONTAINER_VARIABLE;
use crate::{
    BoundGroup, CachedState, Change, ClusterState, Delta, Election, LocalPod, WatchKey, members,
};

/// Metadata for a state that was restored from the cache.
#[derive(Debug)]
pub(super) struct RestoredState {
    at: Arc<str>,
    /// Whether updates apply before all watches have synced.
    allow_partial: bool,
}

impl RestoredState {
    pub(super) fn at(&self) -> Arc<str> {
        Arc::clone(&self.at)
    }

    pub(super) fn allows_partial_updates(&self) -> bool {
        self.allow_partial
    }
}

/// The annotation in which `kubectl apply` stores the whole manifest.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Returns the Pod without fields that are unused, large or potentially secret.
pub(super) fn reduced(pod: &Pod) -> Pod {
    let mut pod = pod.clone();
    if let Some(spec) = &mut pod.spec {
        spec.ephemeral_containers = None;
    }
    let containers = pod.spec.iter_mut().flat_map(|spec| {
        let first = spec.init_containers.iter_mut().flatten();
        first.chain(&mut spec.containers)
    });
    for container in containers {
        let variables = container.env.iter_mut().flatten();
        for variable in variables.filter(|variable| variable.name != CONTAINER_VARIABLE) {
            variable.value = None;
        }
    }
    pod.metadata.managed_fields = None;
    if let Some(annotations) = &mut pod.metadata.annotations {
        annotations.remove(LAST_APPLIED);
    }
    pod
}

impl Store {
    /// Returns the reduced API object for this Pod, or `None` if the Pod is unavailable.
    pub fn source(&self) -> Option<&Arc<Pod>> {
        match &self.pod {
            PodState::Present(present) => Some(&present.source),
            _ => None,
        }
    }

    /// Restores the cached state, unless this Pod is deleted, is invalid or has no IP address. Live data replaces the
    /// cached state when all watches have synced.
    pub fn restore(&mut self, cached: &CachedState) {
        match self.pod {
            PodState::Unknown => {
                let pod = Pod::clone(&cached.pod);
                self.apply(WatchKey::Pod.update(Change::Pods(Delta::Reset(vec![pod]))));
            }
            PodState::Present(_) => {}
            PodState::Absent | PodState::Invalid(_) => return,
        }
        let PodState::Present(present) = &self.pod else {
            return;
        };
        if present.own.ip.is_empty() {
            return;
        }
        self.state = Some(Arc::new(ClusterState {
            pod: LocalPod::clone(&present.own),
            // The current leader is unknown.
            election: Election::default(),
            ..ClusterState::clone(&cached.cluster_state)
        }));
        self.startup_settings = self
            .startup_settings
            .take()
            .or_else(|| self.settings.clone());
        self.restored = Some(RestoredState {
            at: cached.cached_at.as_str().into(),
            allow_partial: false,
        });
    }

    /// Applies data from the synced watches from now on, and keeps using cached data for the other watches.
    pub fn allow_partial_updates(&mut self) {
        if let Some(restored) = &mut self.restored {
            restored.allow_partial = true;
        }
    }

    /// Returns the last complete or restored inputs with the cluster state observed since then.
    /// Returns `None` if there are no such inputs, or if restored state cannot be updated in parts yet.
    pub(super) fn merge_with_cached(
        &self,
        settings: &Settings,
        own: &LocalPod,
        binds: &BTreeMap<String, BoundGroup>,
    ) -> Option<ClusterState> {
        if self
            .restored
            .as_ref()
            .is_some_and(|restored| !restored.allow_partial)
        {
            return None;
        }
        let cached = self.state.as_ref()?;
        let slices = settings.service.as_ref();
        let slices = slices.and_then(|service| self.slices.get(service));
        let known = |(name, group): (&String, &BoundGroup)| {
            let cached = cached.binds.get(name).filter(|_| group.unread.is_some());
            (name.clone(), cached.unwrap_or(group).clone())
        };
        Some(ClusterState {
            pod: own.clone(),
            members: match slices {
                Some(slices) => Arc::new(members::join(slices.values(), own)),
                None => Arc::clone(&cached.members),
            },
            inputs: Arc::clone(&cached.inputs),
            binds: binds.iter().map(known).collect(),
            election: Election::default(),
        })
    }
}
