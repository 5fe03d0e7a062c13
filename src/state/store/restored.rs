//! Restores the cluster state that a previous run of this container cached.
//!
//! The cached state is used until all watches have synced, or is replaced piecemeal once partial updates are allowed.

use std::sync::Arc;

use k8s_openapi::api::core::v1::{Pod, SecretKeySelector};

use super::{PodState, Store};
use crate::pod::{CONTAINER_VARIABLE, Container, container_status};
use crate::{CachedState, ClusterState, Delta, Election, LocalPod, Part, TypedDelta, WatchKey};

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
        let secret = Container::with_environment(container).secret_variables;
        let variables = container.env.iter_mut().flatten();
        for variable in variables.filter(|variable| variable.name != CONTAINER_VARIABLE) {
            // Without its value, a variable that expands a Secret would appear public after an offline start.
            if variable.value.take().is_some() && secret.contains(&variable.name) {
                variable.value_from.get_or_insert_default().secret_key_ref =
                    Some(SecretKeySelector::default());
            }
        }
    }
    pod.metadata.managed_fields = None;
    if let Some(annotations) = &mut pod.metadata.annotations {
        annotations.remove(crate::pod::LAST_APPLIED);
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

    /// Returns whether the kubelet reports that this container is ready.
    pub fn is_container_ready(&self) -> bool {
        let PodState::Present(present) = &self.pod else {
            return false;
        };
        container_status(&present.source, &present.own.container.name)
            .is_some_and(|status| status.ready)
    }

    /// Returns whether the EndpointSlices of the peer Service contain this Pod.
    pub fn is_listed(&self) -> bool {
        let PodState::Present(present) = &self.pod else {
            return false;
        };
        let id = present.own.member_id();
        let mut slices = self.slices.values().flat_map(|slices| slices.values());
        slices.any(|slice| slice.contains(&id))
    }

    /// Restores the cached state, unless this Pod is deleted, is invalid or has no IP address, or a cached Secret was
    /// deleted. Live data replaces the cached state when all watches have synced.
    pub fn restore(&mut self, cached: &CachedState) {
        match self.pod {
            PodState::Unknown => {
                let pod = Pod::clone(&cached.pod);
                self.apply(WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(vec![pod]))));
            }
            PodState::Present(_) => {}
            PodState::Absent | PodState::Invalid(_) => return,
        }
        let PodState::Present(present) = &self.pod else {
            return;
        };
        let objects = &cached.cluster_state.inputs.sources.objects;
        let is_revoked = self.secrets.iter().any(|(name, watched)| {
            watched.present == Some(false) && objects.contains_key(&Part::Secret(name.clone()))
        });
        if present.own.ip.is_empty() || is_revoked {
            return;
        }
        let own = Arc::clone(&present.own);
        self.restore_state_access(cached.cluster_state.has_default_canary);
        self.gathered.take();
        if self.replicas.count().is_none() {
            self.replicas = cached.cluster_state.pod.replicas;
        }
        self.state = Some(Arc::new(ClusterState {
            pod: LocalPod {
                replicas: self.replicas,
                ..LocalPod::clone(&own)
            },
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
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn reduced_pod_remembers_variables_that_expand_secrets() {
        let pod = json!({"spec": {"containers": [{"name": "a", "env": [
            {"name": "REF", "valueFrom": {"secretKeyRef": {"name": "a", "key": "a"}}},
            {"name": "URL", "value": "hunter2:$(REF)"},
            {"name": "PORT", "value": "80"},
        ]}]}});
        let cached =
            serde_json::to_string(&reduced(&serde_json::from_value(pod).unwrap())).unwrap();
        assert!(!cached.contains("hunter2"), "{cached}");
        let spec = serde_json::from_str::<Pod>(&cached).unwrap().spec.unwrap();
        let secret = Container::with_environment(&spec.containers[0]).secret_variables;
        assert_eq!(Vec::from_iter(secret), ["REF", "URL"]);
    }
}
