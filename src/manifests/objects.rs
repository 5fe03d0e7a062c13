//! Stores the objects of the manifests by kind, and converts them into watch updates. Unused kinds are ignored.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::alphabet;
use base64::engine::general_purpose::{GeneralPurpose, PAD};
use k8s_openapi::Metadata;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{
    ConfigMap, Pod, PodTemplateSpec, ReplicationController, Secret, Service, ServiceAccount,
};
use k8s_openapi::api::discovery::v1::{EndpointPort, EndpointSlice};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_settings::names::SERVICE_LABEL;
use kubesup_state::{Delta, MAX_KEYS, Replicas, TypedDelta, WatchKey, WatchUpdate};
use serde_json::Value;

use super::deserialize::{self, FieldError, text};
use super::error::ManifestError;
use super::kinds::{self, Kind};

/// The objects in the manifests that kubesup uses.
#[derive(Debug, Clone, Default)]
pub struct Objects {
    /// The selected Pod, completed as in a cluster.
    pub local_pod: Option<Pod>,
    /// Pods.
    pub pods: Vec<Pod>,
    /// Workloads that create Pods.
    pub workloads: Vec<Workload>,
    /// The workloads of kind StatefulSet, which are also in `workloads`.
    pub stateful_sets: Vec<StatefulSet>,
    /// ConfigMaps.
    pub config_maps: Vec<ConfigMap>,
    /// Secrets.
    pub secrets: Vec<Secret>,
    /// Services.
    pub services: Vec<Service>,
    /// EndpointSlices.
    pub slices: Vec<EndpointSlice>,
    /// Leases.
    pub leases: Vec<Lease>,
    /// `ServiceAccounts`.
    pub accounts: Vec<ServiceAccount>,
    /// Problems that do not prevent reading: unknown fields, kinds and API versions.
    pub strict_errors: Vec<ManifestError>,
    /// A message for each skipped file.
    pub notices: Vec<String>,
    /// The first empty file, if any.
    pub(super) empty: Option<String>,
    /// The number of objects of each kind, including ignored kinds.
    kinds: BTreeMap<String, usize>,
}

/// The parts of a workload, such as a StatefulSet or `CronJob`, that determine its Pods.
#[derive(Debug, Clone)]
pub struct Workload {
    /// The kind, such as `StatefulSet`.
    pub kind: String,
    /// The API group and version, such as `apps/v1`.
    pub api_version: String,
    /// The workload's metadata.
    pub metadata: ObjectMeta,
    /// `spec.serviceName` of a StatefulSet.
    pub service_name: Option<String>,
    /// `spec.ordinals.start` of a StatefulSet, or 0.
    pub first_ordinal: u32,
    /// The Pod template.
    pub template: PodTemplateSpec,
}

impl Objects {
    /// Adds an object, or fails if the object cannot be parsed. Appends strict validation errors to `strict_errors`.
    pub(super) fn add(
        &mut self,
        mut value: Value,
        strict_errors: &mut Vec<FieldError>,
    ) -> Result<(), FieldError> {
        let (kind, reason) = kinds::kind(
            text(&value, "apiVersion"),
            text(&value, "kind").unwrap_or_default(),
        );
        let lacks_version = reason.is_some();
        strict_errors.extend(reason.map(FieldError::of));
        let kind_name = text(&value, "kind").unwrap_or_default();
        *self.kinds.entry(kind_name.to_owned()).or_default() += 1;
        let Kind::Known(kind) = kind else {
            if !lacks_version {
                self.workloads.extend(custom_workload(&value));
            }
            return Ok(());
        };
        // The kind alone identifies the object if `apiVersion` is missing or is not a string.
        if lacks_version && let Value::Object(map) = &mut value {
            map.shift_remove("apiVersion");
        }
        if kind == "StatefulSet" {
            self.stateful_sets
                .push(deserialize::read(&value, &mut Vec::new())?);
        }
        match kind {
            "Pod" => self.pods.push(deserialize::read(&value, strict_errors)?),
            "ConfigMap" => {
                drop_excess_keys(&mut value);
                binary_data(&mut value, "binaryData", "use data for plain text")?;
                self.config_maps
                    .push(deserialize::read(&value, strict_errors)?);
            }
            "Secret" => {
                drop_excess_keys(&mut value);
                binary_data(&mut value, "data", "use stringData for plain text")?;
                self.secrets.push(deserialize::read(&value, strict_errors)?);
            }
            "Service" => self
                .services
                .push(deserialize::read(&value, strict_errors)?),
            "EndpointSlice" => self.slices.push(deserialize::read(&value, strict_errors)?),
            "Lease" => self.leases.push(deserialize::read(&value, strict_errors)?),
            "ServiceAccount" => self
                .accounts
                .push(deserialize::read(&value, strict_errors)?),
            // kubesup only validates these kinds.
            "Role" => drop(deserialize::read::<Role>(&value, strict_errors)?),
            "RoleBinding" => drop(deserialize::read::<RoleBinding>(&value, strict_errors)?),
            "ClusterRole" => drop(deserialize::read::<ClusterRole>(&value, strict_errors)?),
            "ClusterRoleBinding" => drop(deserialize::read::<ClusterRoleBinding>(
                &value,
                strict_errors,
            )?),
            _ => self.workloads.push(workload(kind, &value, strict_errors)?),
        }
        Ok(())
    }

    /// Applies the default namespace, if any, and keeps only the last of duplicate objects.
    pub(super) fn complete(&mut self, namespace: Option<&str>) {
        complete(&mut self.pods, namespace, named);
        complete(&mut self.workloads, namespace, |item| {
            (item.kind.clone(), &mut item.metadata)
        });
        complete(&mut self.stateful_sets, namespace, named);
        complete(&mut self.config_maps, namespace, named);
        complete(&mut self.secrets, namespace, named);
        complete(&mut self.services, namespace, named);
        complete(&mut self.slices, namespace, named);
        complete(&mut self.leases, namespace, named);
    }

    /// Returns warnings about strict validation errors and skipped files.
    pub fn warnings(&self) -> Vec<String> {
        self.strict_errors
            .iter()
            .map(|error| match error.error.field.as_str() {
                "" => format!("the API server would reject {error}"),
                // A newer API server may accept the field.
                _ => error.to_string(),
            })
            .chain(self.notices.iter().cloned())
            .collect()
    }

    /// Returns the namespace and name of the selected Pod.
    pub(super) fn selected_name(&self) -> Option<(String, String)> {
        let metadata = &self.local_pod.as_ref()?.metadata;
        Some((metadata.namespace.clone()?, metadata.name.clone()?))
    }

    /// Returns an error message that lists the kinds found, or `None` if a Pod or workload exists.
    pub fn without_pod(&self) -> Option<String> {
        if !self.pods.is_empty() || !self.workloads.is_empty() {
            return None;
        }
        let found = self
            .kinds
            .iter()
            .map(|(kind, count)| format!("{count} {kind}"))
            .collect::<Vec<_>>()
            .join(", ");
        let summary = if found.is_empty() {
            "no objects".to_owned()
        } else {
            format!("only {found}")
        };
        Some(format!(
            "cannot find a Pod or workload: the manifests contain {summary}; specify the manifests of the Pod \
             that runs kubesup"
        ))
    }

    /// Selects `pod`, and removes the objects that only Pods in other namespaces can use.
    #[must_use]
    pub fn scoped_to(mut self, pod: Pod) -> Objects {
        let own = pod.metadata.namespace.clone().unwrap_or_default();
        let is_visible = |metadata: &ObjectMeta| {
            let object_namespace = metadata.namespace.as_deref();
            object_namespace.is_none_or(|object_namespace| object_namespace == own)
        };
        self.config_maps.retain(|item| is_visible(&item.metadata));
        self.secrets.retain(|item| is_visible(&item.metadata));
        self.accounts.retain(|item| is_visible(&item.metadata));
        self.local_pod = Some(pod);
        self
    }

    /// Returns the StatefulSet that owns the selected Pod.
    pub fn stateful_set(&self) -> Option<&StatefulSet> {
        let name = kubesup_state::pod::stateful_set(self.local_pod.as_ref()?)?;
        self.find(&self.stateful_sets, None, name)
    }

    /// Returns the initial update for each watch.
    pub fn watch_updates(&self, desired: &BTreeSet<WatchKey>) -> Vec<WatchUpdate> {
        desired
            .iter()
            .map(|watch| watch.clone().update(self.change(watch)))
            .collect()
    }

    fn change(&self, watch: &WatchKey) -> TypedDelta {
        match watch {
            WatchKey::Pod => TypedDelta::Pods(listed(self.local_pod.as_ref())),
            WatchKey::ConfigMap { name } => {
                let found = self.find(&self.config_maps, None, name);
                TypedDelta::ConfigMaps(listed(found))
            }
            WatchKey::Secret { name } => {
                let found = self.find(&self.secrets, None, name);
                TypedDelta::Secrets(listed(found))
            }
            WatchKey::BoundLease { namespace, name } => {
                let found = self.find(&self.leases, namespace.as_deref(), name);
                TypedDelta::Leases(listed(found))
            }
            WatchKey::StatefulSet { .. } => TypedDelta::StatefulSets(listed(self.stateful_set())),
            // Local mode has no rollouts and no leader election.
            WatchKey::RolloutState { .. } => TypedDelta::ConfigMaps(Delta::Reset(Vec::new())),
            WatchKey::Workload(_) => TypedDelta::Deployments(Delta::Reset(Vec::new())),
            WatchKey::Lease { .. } => TypedDelta::Leases(Delta::Reset(Vec::new())),
            WatchKey::EndpointSlices { service } => {
                TypedDelta::EndpointSlices(Delta::Reset(self.slices_of(service)))
            }
            WatchKey::BoundSlices {
                namespace,
                services,
            } => {
                let slices = services
                    .iter()
                    .flat_map(|service| self.bound_slices(namespace.as_deref(), service));
                TypedDelta::EndpointSlices(Delta::Reset(slices.collect()))
            }
            WatchKey::BoundService { namespace, service } => {
                let found = self.find(&self.services, namespace.as_deref(), service);
                TypedDelta::Services(listed(found))
            }
        }
    }

    /// Returns the first object with this name in `namespace`, which defaults to the Pod's namespace.
    pub(super) fn find<'a, K: Metadata<Ty = ObjectMeta>>(
        &self,
        objects: &'a [K],
        namespace: Option<&str>,
        name: &str,
    ) -> Option<&'a K> {
        objects.iter().find(|object| {
            let metadata = K::metadata(object);
            metadata.name.as_deref() == Some(name) && self.is_in(metadata, namespace)
        })
    }

    /// Returns whether an object is in `namespace`. Both default to the Pod's namespace, as with `kubectl apply`.
    fn is_in(&self, metadata: &ObjectMeta, namespace: Option<&str>) -> bool {
        let own = self
            .local_pod
            .as_ref()
            .and_then(|pod| pod.metadata.namespace.as_deref());
        let actual = metadata.namespace.as_deref();
        actual.or(own) == namespace.or(own)
    }

    /// Returns the Service's EndpointSlices that the manifests contain.
    pub(super) fn bound_slices(
        &self,
        namespace: Option<&str>,
        service: &str,
    ) -> Vec<EndpointSlice> {
        let is_match = |slice: &&EndpointSlice| {
            self.is_in(&slice.metadata, namespace) && belongs_to(slice, service)
        };
        self.slices.iter().filter(is_match).cloned().collect()
    }

    /// Returns the Service's EndpointSlices. If the manifests have none, returns the empty slice that the control plane
    /// would create.
    pub(super) fn slices_of(&self, service: &str) -> Vec<EndpointSlice> {
        let slices = self.bound_slices(None, service);
        if !slices.is_empty() {
            return slices;
        }
        match self.find(&self.services, None, service) {
            Some(object) => vec![empty_slice(service, object)],
            None => Vec::new(),
        }
    }
}

/// Saves memory by keeping only enough keys of a ConfigMap or Secret for the store to detect that it has too many.
fn drop_excess_keys(value: &mut Value) {
    let Value::Object(fields) = value else {
        return;
    };
    for keys in fields.values_mut().filter_map(Value::as_object_mut) {
        if keys.len() > MAX_KEYS + 1 {
            *keys = std::mem::take(keys)
                .into_iter()
                .take(MAX_KEYS + 1)
                .collect();
        }
    }
}

fn belongs_to(slice: &EndpointSlice, service: &str) -> bool {
    let labels = slice.metadata.labels.as_ref();
    labels
        .and_then(|labels| labels.get(SERVICE_LABEL))
        .is_some_and(|name| name == service)
}

/// Returns the list that a watch by name receives.
fn listed<K: Clone>(object: Option<&K>) -> Delta<K> {
    Delta::Reset(object.into_iter().cloned().collect())
}

fn empty_slice(service: &str, object: &Service) -> EndpointSlice {
    let ports = object
        .spec
        .as_ref()
        .and_then(|spec| spec.ports.as_ref())
        .into_iter()
        .flatten()
        .map(|port| EndpointPort {
            name: port.name.clone(),
            port: Some(port.port),
            ..EndpointPort::default()
        });
    EndpointSlice {
        metadata: ObjectMeta {
            name: Some(format!("{service}-local")),
            labels: Some(BTreeMap::from([(
                SERVICE_LABEL.to_owned(),
                service.to_owned(),
            )])),
            ..ObjectMeta::default()
        },
        address_type: "IPv4".to_owned(),
        ports: Some(ports.collect()),
        endpoints: Some(Vec::new()),
    }
}

/// Parses a workload.
fn workload(
    kind: &'static str,
    value: &Value,
    strict_errors: &mut Vec<FieldError>,
) -> Result<Workload, FieldError> {
    let mut service_name = None;
    let mut first_ordinal = 0;
    let (metadata, template) = match kind {
        "StatefulSet" => {
            let set: StatefulSet = deserialize::read(value, strict_errors)?;
            first_ordinal = Replicas::of(&set).first_ordinal().unwrap_or_default();
            let StatefulSet { metadata, spec, .. } = set;
            service_name = spec.service_name;
            (metadata, Some(spec.template))
        }
        "Deployment" => {
            let Deployment { metadata, spec, .. } = deserialize::read(value, strict_errors)?;
            (metadata, Some(spec.template))
        }
        "DaemonSet" => {
            let DaemonSet { metadata, spec, .. } = deserialize::read(value, strict_errors)?;
            (metadata, Some(spec.template))
        }
        "ReplicaSet" => {
            let ReplicaSet { metadata, spec, .. } = deserialize::read(value, strict_errors)?;
            (metadata, spec.template)
        }
        "ReplicationController" => {
            let ReplicationController { metadata, spec, .. } =
                deserialize::read(value, strict_errors)?;
            (metadata, spec.and_then(|spec| spec.template))
        }
        "CronJob" => {
            let CronJob { metadata, spec, .. } = deserialize::read(value, strict_errors)?;
            let job = spec.job_template.spec;
            (metadata, job.map(|job| job.template))
        }
        _ => {
            let Job { metadata, spec, .. } = deserialize::read(value, strict_errors)?;
            (metadata, spec.map(|spec| spec.template))
        }
    };
    Ok(Workload {
        kind: kind.to_owned(),
        api_version: text(value, "apiVersion").unwrap_or("apps/v1").to_owned(),
        metadata,
        service_name,
        first_ordinal,
        template: template.unwrap_or_default(),
    })
}

/// Parses a custom resource that has a Pod template in `spec.template`, such as an Argo Rollout.
fn custom_workload(value: &Value) -> Option<Workload> {
    // Knative rewrites the template of its Services.
    let kind = text(value, "kind").filter(|kind| *kind != "Service")?;
    let spec = value.get("spec")?;
    let template = spec.get("template")?;
    template.get("spec")?.get("containers")?;
    let ignored = &mut Vec::new();
    Some(Workload {
        kind: kind.to_owned(),
        api_version: text(value, "apiVersion")?.to_owned(),
        metadata: deserialize::read(value.get("metadata")?, ignored).ok()?,
        service_name: text(spec, "serviceName").map(str::to_owned),
        first_ordinal: 0,
        template: deserialize::read(template, ignored).ok()?,
    })
}

/// Converts base64 that Go accepts to the canonical encoding. An error names the key but never includes the value.
fn binary_data(value: &mut Value, field: &str, suggestion: &str) -> Result<(), FieldError> {
    const BASE64: GeneralPurpose = GeneralPurpose::new(
        &alphabet::STANDARD,
        PAD.with_decode_allow_trailing_bits(true),
    );
    let Some(Value::Object(keys)) = value.get_mut(field) else {
        return Ok(());
    };
    for (key, entry) in keys {
        let Value::String(text) = entry else {
            continue;
        };
        let bytes = BASE64
            .decode(text.replace(['\r', '\n'], ""))
            .map_err(|_| FieldError {
                field: format!("{field}.{key}"),
                reason: format!("invalid base64; {suggestion}"),
            })?;
        *text = BASE64.encode(bytes);
    }
    Ok(())
}

/// The key function of [`complete`] for a list with a single kind.
fn named<K: Metadata<Ty = ObjectMeta>>(object: &mut K) -> (String, &mut ObjectMeta) {
    (String::new(), object.metadata_mut())
}

fn complete<T>(
    objects: &mut Vec<T>,
    namespace: Option<&str>,
    named: impl Fn(&mut T) -> (String, &mut ObjectMeta),
) {
    let mut seen = BTreeSet::new();
    let mut last: Vec<T> = std::mem::take(objects)
        .into_iter()
        .rev()
        .filter_map(|mut object| {
            let (kind, metadata) = named(&mut object);
            if metadata.namespace.as_deref().is_none_or(str::is_empty) {
                metadata.namespace = namespace.map(str::to_owned);
            }
            // Objects with generated names are never duplicates.
            let is_new = match &metadata.name {
                Some(name) => seen.insert((kind, metadata.namespace.clone(), name.clone())),
                None => true,
            };
            is_new.then_some(object)
        })
        .collect();
    last.reverse();
    *objects = last;
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn add(objects: &mut Objects, object: Value) -> Result<(), FieldError> {
        objects.add(object, &mut Vec::new())
    }

    #[test]
    fn existing_service_gets_empty_slice() {
        let mut objects = Objects::default();
        add(&mut objects, json!({"kind": "Service", "metadata": {"name": "demo"}, "spec": {"ports": [{"port": 80}]}})).expect("a Service");
        assert_eq!(objects.slices_of("demo").len(), 1);
        assert_eq!(objects.slices_of("other").len(), 0);
    }

    #[test]
    fn invalid_secret_error_omits_value() {
        for (secret, part) in [
            (
                json!({"data": {"k": "hunter2!"}}),
                "data.k: invalid base64; use stringData for plain text",
            ),
            (
                json!({"stringData": {"k": 1234}}),
                "stringData.k: expected a string, found a number; add quotes",
            ),
            (
                json!({"data": "hunter2"}),
                "data: expected a map, found a string",
            ),
            (
                json!({"type": ["hunter2"]}),
                "type: expected a string, found a list",
            ),
        ] {
            let mut value = json!({"kind": "Secret", "metadata": {"name": "s"}});
            value
                .as_object_mut()
                .expect("a map")
                .extend(secret.as_object().cloned().expect("a map"));
            let error = add(&mut Objects::default(), value).expect_err("an error");
            let error = error.to_string();
            assert!(
                error.contains(part) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }

    #[test]
    fn base64_allows_newlines_and_requires_padding() {
        let secret = |text| json!({"kind": "Secret", "data": {"k": text}});
        let mut objects = Objects::default();
        add(&mut objects, secret("aGVs\r\nbG8=\n")).expect("a Secret");
        assert_eq!(
            objects.secrets[0].data.as_ref().expect("data")["k"].0,
            b"hello"
        );
        for text in ["aGVsbG8", "aGVs bG8="] {
            add(&mut objects, secret(text)).expect_err(text);
        }
    }

    #[test]
    fn slices_match_service_by_label() {
        let mut objects = Objects::default();
        let slice = json!({"kind": "EndpointSlice", "metadata": {"name": "x", "labels": {SERVICE_LABEL: "demo"}}, "addressType": "IPv4", "endpoints": []});
        add(&mut objects, slice).expect("a slice");
        assert_eq!(
            objects.slices_of("demo")[0].metadata.name.as_deref(),
            Some("x")
        );
    }

    #[test]
    fn bound_lease_is_scoped_to_namespace() {
        let mut objects = Objects::default();
        let lease = json!({"kind": "Lease", "metadata": {"name": "kubesup.pg.default", "namespace": "data"}, "spec": {"holderIdentity": "a/b/c/d"}});
        add(&mut objects, lease).expect("a Lease");
        let count = |namespace: Option<&str>| {
            let watch = WatchKey::BoundLease {
                namespace: namespace.map(str::to_owned),
                name: "kubesup.pg.default".to_owned(),
            };
            match objects.change(&watch) {
                TypedDelta::Leases(Delta::Reset(all)) => all.len(),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!((count(Some("data")), count(None)), (1, 0));
    }

    #[test]
    fn missing_config_map_produces_empty_reset() {
        let seen = Objects::default()
            .watch_updates(&BTreeSet::from([WatchKey::ConfigMap { name: "a".into() }]));
        assert_eq!(
            seen,
            [WatchKey::ConfigMap { name: "a".into() }
                .update(TypedDelta::ConfigMaps(Delta::Reset(vec![])))]
        );
    }
}
