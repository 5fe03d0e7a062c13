//! Applies a single change to the stored Pod, EndpointSlices, ConfigMaps, Secrets or binds.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::Metadata;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_settings::{Layer, OnExit, RolloutMode, Settings, resolve};

use super::{PodState, Present, Store, restored};
use crate::config_map::{Content, Watched, content, secret_content};
use crate::members::Slice;
use crate::{Delta, LocalPod, Problem, Replicas, TypedDelta, WatchKey, pod};

impl Store {
    pub(super) fn apply_change(&mut self, watch: WatchKey, change: TypedDelta) {
        match (watch, change) {
            (WatchKey::Pod, TypedDelta::Pods(delta)) => self.apply_pods(delta),
            (WatchKey::EndpointSlices { service }, TypedDelta::EndpointSlices(delta)) => {
                self.apply_slices(service, delta);
            }
            (WatchKey::ConfigMap { name }, TypedDelta::ConfigMaps(delta)) => {
                apply_named(self.config_maps.entry(name).or_default(), delta, content);
            }
            (WatchKey::Secret { name }, TypedDelta::Secrets(delta)) => {
                apply_named(self.secrets.entry(name).or_default(), delta, secret_content);
            }
            (WatchKey::StatefulSet { .. }, TypedDelta::StatefulSets(delta)) => {
                let replicas = delta.into_current().as_ref().map(Replicas::of);
                // Keep the last count, because `kubectl delete --cascade=orphan` leaves the Pods running.
                self.replicas = match (replicas, self.replicas) {
                    (Some(replicas), _) | (None, replicas @ Replicas::Known { .. }) => replicas,
                    (None, _) => Replicas::Unavailable,
                };
            }
            (watch @ WatchKey::BoundSlices { .. }, TypedDelta::EndpointSlices(delta)) => {
                self.bound.apply_slices(watch, delta);
            }
            (watch @ WatchKey::BoundService { .. }, TypedDelta::Services(delta)) => {
                self.bound.apply_service(watch, delta);
            }
            (watch @ WatchKey::BoundLease { .. }, TypedDelta::Leases(delta)) => {
                self.bound.apply_lease(watch, delta);
            }
            // The elector and the rollout protocol handle these watches.
            (WatchKey::Lease { .. } | WatchKey::RolloutState { .. } | WatchKey::Workload(_), _) => {
            }
            (watch, _) => debug_assert!(false, "unexpected change type for watch {watch}"),
        }
    }

    fn apply_pods(&mut self, delta: Delta<Pod>) {
        self.members.take();
        let name = self.identity.pod_name.clone();
        let is_own = |pod: &Pod| name.is_empty() || pod.metadata.name.as_deref() == Some(&name);
        match delta {
            Delta::Reset(pods) => match pods.iter().find(|pod| is_own(pod)) {
                Some(pod) => self.update_pod(pod),
                None => self.pod = PodState::Absent,
            },
            Delta::Apply(pod) if is_own(&pod) => self.update_pod(&pod),
            Delta::Delete(pod) if is_own(&pod) => self.pod = PodState::Absent,
            Delta::Apply(_) | Delta::Delete(_) => {}
        }
    }

    /// Resolves the settings with the Pod's layer. If they are invalid, keeps the previous settings and returns the
    /// errors.
    fn update_settings(&mut self, own: &LocalPod, layer: &Layer) -> Vec<Problem> {
        let mut settings = match resolve(&self.layers, Some(layer)) {
            Ok(settings) => settings,
            Err(errors) => return errors.into_iter().map(Problem::InvalidSetting).collect(),
        };
        // The kubelet decides whether a task runs again.
        if own.container.is_task && settings.on_exit == OnExit::RestartUntilHealthy {
            settings.on_exit = OnExit::Exit;
        }
        if let Some(version) = own.labels.get("app.kubernetes.io/version") {
            settings.version.clone_from(version);
        }
        self.set_settings(settings);
        Vec::new()
    }

    /// Records the settings of this Pod, with the default of `rollout` if that is known.
    pub(super) fn set_settings(&mut self, mut settings: Settings) {
        if let Some(access) = &self.state_access
            && access.is_usable
            && settings.default_rollout_state_name().as_ref() == Some(&access.name)
        {
            settings.rollout = RolloutMode::Canary;
        }
        if self.settings.as_deref() != Some(&settings) {
            let settings = Arc::new(settings);
            self.effective = Some(match &self.startup_settings {
                Some(start) => Arc::new(start.with_live(&settings)),
                None => Arc::clone(&settings),
            });
            self.settings = Some(settings);
        }
    }

    fn update_pod(&mut self, pod: &Pod) {
        let uid = pod.metadata.uid.as_deref().unwrap_or_default();
        if let Some(expected) = &self.identity.pod_uid
            && expected != uid
        {
            // This Pod was deleted and replaced by a Pod with the same name.
            self.pod = PodState::Absent;
            return;
        }
        // Record the UID on the first read to detect a later Pod with the same name.
        self.identity.pod_uid = Some(uid.to_owned());
        self.identity.pod_name = pod.metadata.name.clone().unwrap_or_default();
        if let Some(namespace) = &pod.metadata.namespace {
            self.identity.namespace.clone_from(namespace);
        }
        self.pod = match LocalPod::from_api(pod, &self.identity) {
            Ok(mut own) => {
                if own.ip.is_empty()
                    && let Some(address) = self.addresses.first()
                {
                    own.ip = address.to_string();
                    own.ips = self.addresses.iter().map(ToString::to_string).collect();
                }
                let (layer, ignored) = pod::layer(pod, &own, &self.layers.below_pod);
                let labels = pod.metadata.labels.as_ref();
                let source = restored::reduced(pod);
                let previous = self.source().filter(|previous| ***previous == source);
                PodState::Present(Box::new(Present {
                    source: previous.cloned().unwrap_or_else(|| Arc::new(source)),
                    problems: self.update_settings(&own, &layer),
                    own: Arc::new(own),
                    warnings: ignored
                        .into_iter()
                        .map(|annotation| annotation.message)
                        .collect(),
                    role: labels.and_then(|labels| {
                        labels.get(kubesup_settings::names::ROLE_LABEL).cloned()
                    }),
                }))
            }
            Err(error) => PodState::Invalid(error),
        };
    }

    fn apply_slices(&mut self, service: String, delta: Delta<EndpointSlice>) {
        self.members.take();
        let name = |slice: &EndpointSlice| slice.metadata.name.clone().unwrap_or_default();
        let slices = self.slices.entry(service.clone()).or_default();
        // Reuse an equal slice, because the cluster state shares its members and a copy would double the memory use.
        let read = |slice: &EndpointSlice, slices: &mut BTreeMap<String, Slice>| {
            let (name, slice) = (name(slice), Slice::from_api(slice, &service));
            let same = slices.remove(&name).filter(|previous| *previous == slice);
            (name, same.unwrap_or(slice))
        };
        match delta {
            Delta::Reset(all) => *slices = all.iter().map(|slice| read(slice, slices)).collect(),
            Delta::Apply(slice) => {
                let (name, slice) = read(&slice, slices);
                slices.insert(name, slice);
            }
            Delta::Delete(slice) => {
                slices.remove(&name(&slice));
            }
        }
    }
}

/// Applies a change to an object that is watched by name.
fn apply_named<K: Metadata<Ty = ObjectMeta>>(
    watched: &mut Watched,
    delta: Delta<K>,
    content: impl Fn(&K) -> Content,
) {
    match delta.into_current() {
        Some(object) => watched.update(content(&object), object.metadata()),
        None => watched.mark_deleted(),
    }
}
