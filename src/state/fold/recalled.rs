//! Restores the cluster state that a previous run of this container cached.
//!
//! The cached state is used until all watches have synced, or is replaced piecemeal once partial updates are allowed.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;

use super::{Fold, PodState};
use crate::pod::CONTAINER_VARIABLE;
use crate::{BoundGroup, Change, Delta, Election, Kept, OwnPod, WatchKey, World, members};
use kubesup_common::settings::Settings;

/// Metadata for a state that was restored from the cache.
#[derive(Debug)]
pub(super) struct Recalled {
    at: Arc<str>,
    /// Whether updates apply before all watches have synced.
    in_parts: bool,
}

impl Recalled {
    pub(super) fn at(&self) -> Arc<str> {
        Arc::clone(&self.at)
    }

    pub(super) fn counts_in_parts(&self) -> bool {
        self.in_parts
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

impl Fold {
    /// Returns the reduced API object for this Pod, or `None` if the Pod is unavailable.
    pub fn source(&self) -> Option<&Arc<Pod>> {
        match &self.pod {
            PodState::Present(present) => Some(&present.source),
            _ => None,
        }
    }

    /// Restores the cached state, unless this Pod is known to be deleted or invalid. Live data replaces the cached
    /// state when all watches have synced.
    pub fn recall(&mut self, kept: &Kept) {
        match self.pod {
            PodState::Unknown => {
                let pod = Pod::clone(&kept.pod);
                self.apply(WatchKey::Pod.saw(Change::Pods(Delta::Reset(vec![pod]))));
            }
            PodState::Present(_) => {}
            PodState::Absent | PodState::Unusable(_) => return,
        }
        let PodState::Present(present) = &self.pod else {
            return;
        };
        self.world = Some(Arc::new(World {
            pod: OwnPod::clone(&present.own),
            // The current leader is unknown.
            election: Election::default(),
            ..World::clone(&kept.world)
        }));
        self.start = self.start.take().or_else(|| self.settings.clone());
        self.recalled = Some(Recalled {
            at: kept.at.as_str().into(),
            in_parts: false,
        });
    }

    /// Applies data from the synced watches from now on, and keeps using cached data for the other watches.
    pub fn take_in_parts(&mut self) {
        if let Some(recalled) = &mut self.recalled {
            recalled.in_parts = true;
        }
    }

    /// Returns the last complete or restored inputs with the cluster state observed since then.
    /// Returns `None` if there are no such inputs, or if restored state cannot be updated in parts yet.
    pub(super) fn mixed(
        &self,
        settings: &Settings,
        own: &OwnPod,
        binds: &BTreeMap<String, BoundGroup>,
    ) -> Option<World> {
        if self
            .recalled
            .as_ref()
            .is_some_and(|recalled| !recalled.in_parts)
        {
            return None;
        }
        let kept = self.world.as_ref()?;
        let slices = settings.service.as_ref();
        let slices = slices.and_then(|service| self.slices.get(service));
        let known = |(name, group): (&String, &BoundGroup)| {
            let kept = kept.binds.get(name).filter(|_| group.unread.is_some());
            (name.clone(), kept.unwrap_or(group).clone())
        };
        Some(World {
            pod: own.clone(),
            members: match slices {
                Some(slices) => Arc::new(members::join(slices.values(), own)),
                None => Arc::clone(&kept.members),
            },
            inputs: Arc::clone(&kept.inputs),
            binds: binds.iter().map(known).collect(),
            election: Election::default(),
        })
    }
}
