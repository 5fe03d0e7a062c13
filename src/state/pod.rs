//! Extracts this Pod's metadata, container and settings layer from the API object.

pub mod mounts;
pub mod probes;

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{
    Container as ApiContainer, ContainerStatus, Pod, ResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kubesup_rollout::{WorkloadKind, WorkloadRef};
use kubesup_settings::keys::{self, ANNOTATION_PREFIX, Key, KeyScope};
use kubesup_settings::names::ROLE_LABEL;
use kubesup_settings::quantity;
use kubesup_settings::{Layer, Origin, PodField};
use serde::{Deserialize, Serialize};

use self::mounts::Mounts;
use self::probes::Probes;
use super::{Part, PodIdentity, Replicas, validate};

/// This Pod, as exposed to templates in `kube.pod` and used to resolve settings.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LocalPod {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.namespace`.
    pub namespace: String,
    /// `metadata.uid`.
    pub uid: String,
    /// `status.podIP`. The first render waits for this address.
    pub ip: String,
    /// `status.podIPs`.
    pub ips: Vec<String>,
    /// `spec.hostname`. Defaults to the Pod's name.
    pub hostname: String,
    /// `spec.subdomain`.
    pub subdomain: Option<String>,
    /// `spec.nodeName`.
    pub node_name: String,
    /// `spec.hostNetwork`.
    #[serde(skip)]
    pub host_network: bool,
    /// Whether the Pod's spec gives any container a Secret. See [`has_secrets`].
    #[serde(skip)]
    pub has_secrets: bool,
    /// `metadata.labels`, without `kubesup.dev/role`, which kubesup writes itself.
    pub labels: BTreeMap<String, String>,
    /// `metadata.annotations`, without `kubectl.kubernetes.io/last-applied-configuration`.
    pub annotations: BTreeMap<String, String>,
    /// `deletionGracePeriodSeconds`. Defaults to `terminationGracePeriodSeconds`, then to 30.
    pub grace_seconds: i64,
    /// Whether the Pod has a `deletionTimestamp`.
    pub terminating: bool,
    /// The name of the StatefulSet that owns the Pod.
    pub stateful_set: Option<String>,
    /// The Deployment, StatefulSet or DaemonSet that owns the Pod.
    #[serde(skip)]
    pub owner: Option<WorkloadRef>,
    /// The desired replicas of the StatefulSet. Set only in the cluster state.
    pub replicas: Replicas,
    /// The container that kubesup runs in.
    pub container: Container,
}

/// This container, as exposed to templates in `kube.container`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Container {
    /// The container's name.
    pub name: String,
    /// Port numbers by name. Unnamed ports use their number as the name.
    pub ports: BTreeMap<String, i32>,
    /// The effective resources from `status.containerStatuses[].resources`. Defaults to the spec.
    pub resources: Resources,
    /// `lifecycle.stopSignal`, or otherwise `status.containerStatuses[].stopSignal`, such as `SIGQUIT`.
    pub stop_signal: Option<String>,
    /// The shortest grace period of the liveness and startup probes, in seconds. The kubelet uses it when such a probe
    /// fails.
    #[serde(skip)]
    pub probe_grace: Option<u64>,
    /// The variable names in the container's `env`.
    #[serde(skip)]
    pub variables: BTreeSet<String>,
    /// The object and prefix of each entry in the container's `envFrom`.
    #[serde(skip)]
    pub env_from: Vec<(Part, String)>,
    /// The variables that both `envFrom` and `kubesup.dev/env` provided at startup, with their objects. Set only in the
    /// cluster state.
    #[serde(skip)]
    pub inherited: BTreeMap<String, Part>,
    /// Whether the container runs to completion, as in a Job or an ordinary init container.
    pub is_task: bool,
    /// The names of the variables in `env` that come from a `secretKeyRef`, or that expand a possibly secret variable.
    #[serde(skip)]
    pub secret_variables: BTreeSet<String>,
    /// The probes of this container and of the others in its Pod.
    #[serde(skip)]
    pub probes: Probes,
    /// The volumes that the container mounts.
    #[serde(skip)]
    pub mounts: Mounts,
}

impl Container {
    /// Returns whether any environment variable can come from a Secret.
    pub fn has_secret_variables(&self) -> bool {
        let mut parts = self.env_from.iter();
        !self.secret_variables.is_empty() || parts.any(|(part, _)| matches!(part, Part::Secret(_)))
    }

    /// Returns whether the value of an environment variable can come from a Secret.
    pub fn may_be_secret(&self, name: &str) -> bool {
        let provides = |(part, prefix): &(Part, String)| {
            matches!(part, Part::Secret(_)) && name.starts_with(prefix)
        };
        self.secret_variables.contains(name)
            || !self.variables.contains(name) && self.env_from.iter().any(provides)
    }

    /// Returns a value that describes only the container's environment.
    pub(crate) fn with_environment(found: &ApiContainer) -> Container {
        let mut container = Container {
            env_from: env_from(found).collect(),
            ..Container::default()
        };
        // The kubelet expands `$(NAME)` from `envFrom` and from earlier entries.
        for variable in found.env.iter().flatten() {
            let source = variable.value_from.as_ref();
            let references = variable
                .value
                .iter()
                .flat_map(|text| text.split("$(").skip(1));
            let mut names = references.filter_map(|text| Some(text.split_once(')')?.0));
            if source.is_some_and(|source| source.secret_key_ref.is_some())
                || names.any(|name| container.may_be_secret(name))
            {
                container.secret_variables.insert(variable.name.clone());
            }
            container.variables.insert(variable.name.clone());
        }
        container
    }
}

/// Limits and requests as numbers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Resources {
    /// `limits`.
    pub limits: Quantities,
    /// `requests`.
    pub requests: Quantities,
}

/// CPU and memory as integers. A value is `None` if the manifest omits it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Quantities {
    /// CPU in millicores.
    pub cpu_millis: Option<u64>,
    /// Memory in bytes.
    pub memory_bytes: Option<u64>,
}

/// The annotation in which `kubectl apply` stores the whole manifest. It is large and unused.
pub(crate) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The label that names the service.
const NAME: &str = "app.kubernetes.io/name";

impl LocalPod {
    /// Converts the API object. Fails if this container cannot be identified.
    pub fn from_api(pod: &Pod, identity: &PodIdentity) -> Result<LocalPod, ContainerError> {
        let spec = pod.spec.as_ref();
        let status = pod.status.as_ref();
        let name = pod.metadata.name.clone().unwrap_or_default();
        let mut annotations = pod.metadata.annotations.clone().unwrap_or_default();
        annotations.remove(LAST_APPLIED);
        let mut labels = pod.metadata.labels.clone().unwrap_or_default();
        labels.remove(ROLE_LABEL);
        let ips: Vec<String> = status
            .and_then(|status| status.pod_ips.as_ref())
            .map_or_default(|ips| {
                ips.iter()
                    .map(|ip| ip.ip.clone())
                    .filter(|ip| validate::is_address(ip))
                    .collect()
            });
        let ip = status
            .and_then(|status| status.pod_ip.clone().filter(|ip| validate::is_address(ip)))
            .or_else(|| ips.first().cloned())
            .unwrap_or_default();
        Ok(LocalPod {
            namespace: pod
                .metadata
                .namespace
                .clone()
                .unwrap_or_else(|| identity.namespace.clone()),
            uid: pod.metadata.uid.clone().unwrap_or_default(),
            ips: if ips.is_empty() && !ip.is_empty() {
                vec![ip.clone()]
            } else {
                ips
            },
            ip,
            hostname: spec
                .and_then(|spec| spec.hostname.clone())
                .unwrap_or_else(|| name.clone()),
            subdomain: spec
                .and_then(|spec| spec.subdomain.clone())
                .filter(|subdomain| validate::is_label(subdomain)),
            node_name: spec
                .and_then(|spec| {
                    spec.node_name
                        .clone()
                        .filter(|name| validate::is_name(name))
                })
                .unwrap_or_default(),
            host_network: has_host_network(pod),
            has_secrets: has_secrets(pod),
            labels,
            annotations,
            grace_seconds: pod
                .metadata
                .deletion_grace_period_seconds
                .or_else(|| spec.and_then(|spec| spec.termination_grace_period_seconds))
                .unwrap_or(DEFAULT_GRACE_SECONDS),
            terminating: pod.metadata.deletion_timestamp.is_some(),
            stateful_set: stateful_set(pod).map(str::to_owned),
            owner: owner(pod),
            replicas: Replicas::NotRead,
            container: container(pod, identity)?,
            name,
        })
    }

    /// Returns the label with which the workload's controller identifies the Pod's template.
    pub fn template_hash(&self) -> Option<&str> {
        let label = self.owner.as_ref()?.kind.template_label();
        self.labels.get(label).map(String::as_str)
    }

    /// Returns Habitat's `member_id`: the Pod's UID without dashes.
    pub fn member_id(&self) -> String {
        self.uid.replace('-', "")
    }
}

/// The API server's default for `terminationGracePeriodSeconds`.
pub const DEFAULT_GRACE_SECONDS: i64 = 30;

/// The reason why the container that runs kubesup cannot be identified.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ContainerError {
    /// The Pod has no container with the configured name.
    #[error(
        "cannot find container {name:?} in the Pod (containers: {}); fix --container or KUBESUP_CONTAINER",
        containers.join(", ")
    )]
    NotFound {
        /// The configured name.
        name: String,
        /// The names of the Pod's containers.
        containers: Vec<String>,
    },
    /// No name is configured, and the Pod has several containers.
    #[error(
        "cannot determine which container runs kubesup (containers: {}); set --container NAME, or add to the \
         container's env: - {{name: {CONTAINER_VARIABLE}, value: NAME}}",
        containers.join(", ")
    )]
    Ambiguous {
        /// The names of the Pod's containers.
        containers: Vec<String>,
    },
}

fn container(pod: &Pod, identity: &PodIdentity) -> Result<Container, ContainerError> {
    let spec = pod.spec.as_ref();
    let regular = spec.map_or_default(|spec| spec.containers.as_slice());
    // An init container is selected only by name. It does not count when kubesup defaults to the only container.
    let all = || containers(pod);
    let names = || all().map(|container| container.name.clone()).collect();
    let found = match (&identity.container, regular) {
        (Some(name), _) => all()
            .find(|container| container.name == *name)
            .ok_or_else(|| ContainerError::NotFound {
                name: name.clone(),
                containers: names(),
            })?,
        (None, [only]) => only,
        (None, _) => all()
            .find(|container| is_marked_as_self(container))
            .ok_or_else(|| ContainerError::Ambiguous {
                containers: names(),
            })?,
    };
    let status = container_status(pod, &found.name);
    let lifecycle = found.lifecycle.as_ref();
    Ok(Container {
        name: found.name.clone(),
        ports: ports(found),
        resources: resources(found, status, spec.and_then(|spec| spec.resources.as_ref())),
        stop_signal: lifecycle
            .and_then(|lifecycle| lifecycle.stop_signal.clone())
            .or_else(|| status?.stop_signal.clone()),
        probe_grace: probe_grace(found),
        probes: Probes::of(pod, found),
        mounts: Mounts::of(pod, found),
        is_task: is_task(pod, &found.name),
        ..Container::with_environment(found)
    })
}

/// Returns the containers and the init containers.
pub fn containers(pod: &Pod) -> impl Iterator<Item = &ApiContainer> {
    pod.spec.iter().flat_map(|spec| {
        let init = spec.init_containers.iter().flatten();
        spec.containers.iter().chain(init)
    })
}

/// Returns whether the Pod shares its addresses and ports with the node.
pub fn has_host_network(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(|spec| spec.host_network) == Some(true)
}

/// Returns whether any container gets a Secret from the kubelet, through a volume or an environment variable.
pub fn has_secrets(pod: &Pod) -> bool {
    let mut volumes = pod
        .spec
        .iter()
        .flat_map(|spec| spec.volumes.iter().flatten());
    volumes.any(mounts::is_secret)
        || containers(pod).any(|it| Container::with_environment(it).has_secret_variables())
}

/// Returns the kubelet's status of a container or an init container.
pub fn container_status<'a>(pod: &'a Pod, name: &str) -> Option<&'a ContainerStatus> {
    container_statuses(pod).find(|status| status.name == name)
}

/// Returns how often the kubelet has restarted any container of the Pod.
pub fn restarts(pod: &Pod) -> u32 {
    let counts = container_statuses(pod).map(|status| status.restart_count.unsigned_abs());
    counts.fold(0, u32::saturating_add)
}

fn container_statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    let lists =
        (pod.status.iter()).flat_map(|it| [&it.container_statuses, &it.init_container_statuses]);
    lists.flatten().flatten()
}

fn env_from(container: &ApiContainer) -> impl Iterator<Item = (Part, String)> {
    container.env_from.iter().flatten().filter_map(|source| {
        let part = match &source.config_map_ref {
            Some(object) => Part::ConfigMap(object.name.clone()),
            None => Part::Secret(source.secret_ref.as_ref()?.name.clone()),
        };
        Some((part, source.prefix.clone().unwrap_or_default()))
    })
}

/// Returns the name of the Pod's owner of this kind. Ignores kinds with the same name in other API groups.
fn owner_of_kind<'a>(pod: &'a Pod, kind: &str) -> Option<&'a str> {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.kind == kind && owner.api_version == "apps/v1")?;
    Some(owner.name.as_str()).filter(|name| validate::is_name(name))
}

/// Returns the name of the StatefulSet that owns the Pod.
pub fn stateful_set(pod: &Pod) -> Option<&str> {
    owner_of_kind(pod, "StatefulSet")
}

/// Returns the workload that owns the Pod. A Deployment names each `ReplicaSet` after itself and the template's hash,
/// so kubesup needs no permission to read the `ReplicaSet`.
pub fn owner(pod: &Pod) -> Option<WorkloadRef> {
    let (kind, name) = if let Some(name) = stateful_set(pod) {
        (WorkloadKind::StatefulSet, name)
    } else if let Some(name) = owner_of_kind(pod, "DaemonSet") {
        (WorkloadKind::DaemonSet, name)
    } else if let Some(name) = owner_of_kind(pod, "Deployment") {
        // A Pod that is built from manifests has no ReplicaSet.
        (WorkloadKind::Deployment, name)
    } else {
        let hash = pod.metadata.labels.as_ref()?.get("pod-template-hash")?;
        let name = owner_of_kind(pod, "ReplicaSet")?.strip_suffix(hash.as_str())?;
        (WorkloadKind::Deployment, name.strip_suffix('-')?)
    };
    Some(WorkloadRef {
        kind,
        name: name.to_owned(),
    })
}

/// The environment variable that contains this container's name.
pub const CONTAINER_VARIABLE: &str = "KUBESUP_CONTAINER";

/// Returns whether the container sets `KUBESUP_CONTAINER` to its own name.
pub fn is_marked_as_self(container: &ApiContainer) -> bool {
    let variables = container.env.iter().flatten();
    let mut own = variables.filter(|variable| variable.name == CONTAINER_VARIABLE);
    own.any(|variable| variable.value.as_ref() == Some(&container.name))
}

/// Ignores the readiness probe, which never stops a container.
fn probe_grace(container: &ApiContainer) -> Option<u64> {
    let probes = [&container.liveness_probe, &container.startup_probe];
    let graces = probes
        .into_iter()
        .flatten()
        .filter_map(|probe| probe.termination_grace_period_seconds);
    graces
        .filter_map(|seconds| u64::try_from(seconds).ok())
        .min()
}

fn ports(container: &ApiContainer) -> BTreeMap<String, i32> {
    let ports = container.ports.as_deref().unwrap_or_default();
    let named =
        |name: &Option<String>, number: i32| name.clone().unwrap_or_else(|| number.to_string());
    ports
        .iter()
        .map(|port| (named(&port.name, port.container_port), port.container_port))
        .collect()
}

/// Returns the container's resources. The Pod's limit applies if the container has none.
fn resources(
    container: &ApiContainer,
    status: Option<&ContainerStatus>,
    pod: Option<&ResourceRequirements>,
) -> Resources {
    let effective: Option<&ResourceRequirements> = status
        .and_then(|status| status.resources.as_ref())
        .or(container.resources.as_ref());
    let read = |map: Option<&BTreeMap<String, Quantity>>| Quantities {
        cpu_millis: map
            .and_then(|map| map.get("cpu"))
            .and_then(|quantity| quantity::to_integer(&quantity.0, 1000)),
        memory_bytes: map
            .and_then(|map| map.get("memory"))
            .and_then(|quantity| quantity::to_integer(&quantity.0, 1)),
    };
    let limits = read(effective.and_then(|resources| resources.limits.as_ref()));
    let pod_limits = read(pod.and_then(|resources| resources.limits.as_ref()));
    Resources {
        limits: Quantities {
            cpu_millis: limits.cpu_millis.or(pod_limits.cpu_millis),
            memory_bytes: limits.memory_bytes.or(pod_limits.memory_bytes),
        },
        requests: read(effective.and_then(|resources| resources.requests.as_ref())),
    }
}

/// Returns the settings layer from the Pod's annotations, labels, owner, subdomain and restart policy, and a warning
/// for each ignored kubesup annotation.
///
/// A service name in the `lower` layers takes precedence over the owner's name, and an explicit `on-exit` takes
/// precedence over the restart policy.
pub fn layer(pod: &Pod, own: &LocalPod, lower: &[Layer]) -> (Layer, Vec<IgnoredAnnotation>) {
    let mut layer = Layer::new(Origin::Pod(format!("{}/{}", own.namespace, own.name)));
    layer.volumes = mounts::volume_sources(pod);
    if let Some(subdomain) = pod.spec.as_ref().and_then(|spec| spec.subdomain.as_deref()) {
        layer = layer.with_field(Key::Service, subdomain, PodField::Subdomain);
    }
    if let Some(name) = own.labels.get(NAME) {
        layer = layer.with_field(Key::Name, name.clone(), PodField::Label(NAME));
    } else if !lower
        .iter()
        .any(|layer| layer.values.contains_key(&Key::Name))
    {
        let (name, field) = owner_name(pod, own);
        layer = layer.with_field(Key::Name, name, PodField::Derived(field));
    }
    let sets_on_exit =
        |layer: &Layer| layer.origin != Origin::Defaults && layer.values.contains_key(&Key::OnExit);
    if own.container.is_task && !lower.iter().any(sets_on_exit) {
        layer = layer.with_field(Key::OnExit, "exit", PodField::Derived("restartPolicy"));
    }
    let (mut layer, warnings) = with_annotations(layer, own);
    // A task has no peers to coordinate with, even if it shares its annotations with a container that does.
    if is_task(pod, &own.container.name) && layer.values.contains_key(&Key::Rollout) {
        layer = layer.with_field(Key::Rollout, "parallel", PodField::Derived("restartPolicy"));
    }
    (layer, warnings)
}

/// Adds the annotations to a layer.
fn with_annotations(mut layer: Layer, own: &LocalPod) -> (Layer, Vec<IgnoredAnnotation>) {
    let pod_name = format!("{}/{}", own.namespace, own.name);
    let mut warnings = Vec::new();
    let own_prefix = format!("{}.{ANNOTATION_PREFIX}", own.container.name);
    // Apply container-specific annotations last, so that they take precedence.
    for prefix in [ANNOTATION_PREFIX, own_prefix.as_str()] {
        for (annotation, value) in &own.annotations {
            let Some(name) = annotation.strip_prefix(prefix) else {
                continue;
            };
            match Key::from_name(name) {
                Some(key) if key.scope() != KeyScope::Local => {
                    layer = layer.with_field(key, value.clone(), PodField::Annotation(annotation.clone()));
                }
                Some(_) => warnings.push(IgnoredAnnotation {
                    name: annotation.clone(),
                    message: format!(
                        "Pod {pod_name}: annotation {annotation} has no effect; set {name} with a flag, a KUBESUP_ \
                         environment variable or the settings file"
                    ),
                }),
                None => {
                    let settings = Key::ALL.iter().filter(|key| key.scope() != KeyScope::Local).map(|key| key.name());
                    let hint = keys::did_you_mean(name, settings)
                        .map_or_default(|name| format!("; did you mean {prefix}{name}?"));
                    warnings.push(IgnoredAnnotation {
                        name: annotation.clone(),
                        message: format!("Pod {pod_name}: unknown annotation {annotation}{hint}"),
                    });
                }
            }
        }
    }
    (layer, warnings)
}

/// An annotation with kubesup's prefix that sets no setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IgnoredAnnotation {
    /// The full name of the annotation.
    pub name: String,
    /// The warning for the user.
    pub message: String,
}

/// Returns whether the kubelet needs the container's exit status to decide what happens next.
fn is_task(pod: &Pod, name: &str) -> bool {
    let Some(spec) = &pod.spec else { return false };
    let is_named = |container: &&ApiContainer| container.name == name;
    let init = spec.init_containers.iter().flatten().find(is_named);
    let Some(container) = init.or_else(|| spec.containers.iter().find(is_named)) else {
        return false;
    };
    match (&container.restart_policy, init) {
        // A container with `restartPolicyRules` must also have its own restart policy.
        (Some(policy), _) => policy != "Always",
        (None, Some(_)) => true,
        (None, None) => spec
            .restart_policy
            .as_ref()
            .is_some_and(|policy| policy != "Always"),
    }
}

/// Returns the owner's name without a generated suffix, or the Pod's name if it has no owner. Also returns the
/// source field.
fn owner_name<'a>(pod: &'a Pod, own: &'a LocalPod) -> (&'a str, &'static str) {
    let owners = pod.metadata.owner_references.as_deref().unwrap_or_default();
    let Some(owner) = owners
        .iter()
        .find(|owner| owner.controller == Some(true))
        .or(owners.first())
    else {
        return (&own.name, "metadata.name");
    };
    let is_generated = |suffix: &str| {
        // Argo Rollouts uses the label `rollouts-pod-template-hash`.
        let mut labels = own.labels.iter();
        labels.any(|(name, hash)| name.ends_with("pod-template-hash") && hash == suffix)
            || (owner.kind == "Job" && is_schedule_time(suffix))
    };
    let parts = owner.name.rsplit_once('-');
    let name = parts.and_then(|(name, suffix)| is_generated(suffix).then_some(name));
    (name.unwrap_or(&owner.name), "metadata.ownerReferences")
}

/// Returns whether the suffix of a Job's name is the time that a `CronJob` appends, in minutes since 1970.
fn is_schedule_time(suffix: &str) -> bool {
    // The range covers the years 2017 to 2160, and excludes a date such as 20260101.
    suffix.len() == 8 && suffix.parse::<u32>().is_ok_and(|time| time >= 25_000_000)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(value: serde_json::Value) -> Pod {
        serde_json::from_value(value).expect("a Pod")
    }

    fn identity() -> PodIdentity {
        PodIdentity {
            namespace: "shop".into(),
            pod_name: "demo-0".into(),
            ..PodIdentity::default()
        }
    }

    #[test]
    fn secrets_are_found_in_volumes_and_variables() {
        let volume = |volume| json!({"containers": [], "volumes": [volume]});
        let container = |container| json!({"containers": [], "initContainers": [container]});
        let projected = |source| volume(json!({"projected": {"sources": [source]}}));
        for (spec, expected) in [
            (volume(json!({"secret": {"secretName": "a"}})), true),
            (
                volume(json!({"csi": {"driver": "secrets-store.csi.k8s.io"}})),
                true,
            ),
            (projected(json!({"secret": {"name": "a"}})), true),
            (
                container(json!({"envFrom": [{"secretRef": {"name": "a"}}]})),
                true,
            ),
            (
                container(
                    json!({"env": [{"name": "A", "valueFrom": {"secretKeyRef": {"key": "a"}}}]}),
                ),
                true,
            ),
            (
                projected(json!({"serviceAccountToken": {"path": "token"}})),
                false,
            ),
            (volume(json!({"configMap": {"name": "a"}})), false),
            (
                container(json!({"envFrom": [{"configMapRef": {"name": "a"}}]})),
                false,
            ),
        ] {
            assert_eq!(has_secrets(&pod(json!({"spec": spec}))), expected, "{spec}");
        }
    }

    #[test]
    fn name_precedence_is_label_lower_layer_then_owner() {
        let name = |labels: serde_json::Value, lower: &[Layer]| {
            let pod = pod(json!({
                "metadata": {"name": "web-0", "labels": labels, "ownerReferences": [{"kind": "StatefulSet", "name": "owner"}]},
                "spec": {"containers": [{"name": "demo"}]},
            }));
            let own = LocalPod::from_api(&pod, &identity()).expect("a valid Pod");
            let (layer, _) = layer(&pod, &own, lower);
            layer.values.get(&Key::Name).map(|value| value.text.clone())
        };
        let package = [Layer::new(Origin::Package("/p".into())).with(Key::Name, "package")];
        let label = json!({"app.kubernetes.io/name": "label"});
        assert_eq!(name(json!({}), &[]).as_deref(), Some("owner"));
        assert_eq!(name(json!({}), &package), None);
        assert_eq!(name(label, &package).as_deref(), Some("label"));
    }

    #[test]
    fn task_ignores_canary_annotation() {
        for (policy, expected) in [("Always", "canary"), ("Never", "parallel")] {
            let pod = pod(json!({
                "metadata": {"name": "demo-0", "annotations": {"kubesup.dev/rollout": "canary"}},
                "spec": {"restartPolicy": policy, "containers": [{"name": "demo"}]},
            }));
            let own = LocalPod::from_api(&pod, &identity()).expect("a valid Pod");
            assert_eq!(
                layer(&pod, &own, &[]).0.values[&Key::Rollout].text,
                expected
            );
        }
    }

    #[test]
    fn on_exit_defaults_to_exit_for_tasks() {
        use kubesup_settings::OnExit::{Exit, Restart};
        use kubesup_settings::{Layers, load, resolve};

        let on_exit = |spec: &serde_json::Value, annotations, file: Option<Layer>| {
            let metadata = json!({"name": "demo-0", "annotations": annotations});
            let pod = pod(json!({"metadata": metadata, "spec": spec}));
            let identity = PodIdentity {
                container: Some("c".into()),
                ..identity()
            };
            let own = LocalPod::from_api(&pod, &identity).expect("a valid Pod");
            let layers = Layers {
                below_pod: [load::defaults()].into_iter().chain(file).collect(),
                above_pod: Vec::new(),
            };
            let (layer, _) = layer(&pod, &own, &layers.below_pod);
            resolve(&layers, Some(&layer)).expect("settings").on_exit
        };
        let plain = json!([{"name": "c"}]);
        let with = |policy: &str| json!([{"name": "c", "restartPolicy": policy}]);
        let rules = json!([{"name": "c", "restartPolicy": "Never", "restartPolicyRules":
            [{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]}]);
        for (policy, list, containers, expected) in [
            (None, "containers", plain.clone(), Restart),
            (Some("Always"), "containers", plain.clone(), Restart),
            (Some("Never"), "containers", plain.clone(), Exit),
            (Some("OnFailure"), "containers", plain.clone(), Exit),
            (Some("Always"), "containers", with("Never"), Exit),
            (Some("Never"), "containers", with("Always"), Restart),
            (Some("Always"), "initContainers", plain.clone(), Exit),
            (Some("Never"), "initContainers", with("Always"), Restart),
            (Some("Always"), "containers", rules, Exit),
        ] {
            let spec = json!({"restartPolicy": policy, list: containers});
            assert_eq!(on_exit(&spec, json!({}), None), expected, "{spec}");
        }

        // An explicit setting takes precedence, even in a lower layer.
        let job = json!({"restartPolicy": "Never", "containers": plain});
        let annotations = json!({"kubesup.dev/on-exit": "restart"});
        assert_eq!(on_exit(&job, annotations, None), Restart);
        let file = Layer::new(Origin::File("/kubesup.yaml".into())).with(Key::OnExit, "restart");
        assert_eq!(on_exit(&job, json!({}), Some(file)), Restart);
    }

    #[test]
    fn converts_api_pod() {
        let pod = pod(json!({
            "metadata": {"name": "demo-0", "namespace": "shop", "uid": "11-22", "annotations": {LAST_APPLIED: "{}", "a": "b"}},
            "spec": {"nodeName": "n1", "containers": [{"name": "demo", "ports": [{"name": "http", "containerPort": 8080}, {"containerPort": 9}],
                "resources": {"limits": {"cpu": "1", "memory": "100Mi"}}}]},
            "status": {"podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]},
        }));
        let own = LocalPod::from_api(&pod, &identity()).expect("a valid Pod");
        assert_eq!(
            (own.member_id().as_str(), own.ip.as_str(), own.ips.len()),
            ("1122", "10.0.0.1", 2)
        );
        assert_eq!(own.annotations.keys().collect::<Vec<_>>(), ["a"]);
        assert_eq!(own.grace_seconds, 30);
        assert_eq!(
            own.container.ports,
            BTreeMap::from([("http".to_owned(), 8080), ("9".to_owned(), 9)])
        );
        let limits = own.container.resources.limits;
        assert_eq!(
            (limits.cpu_millis, limits.memory_bytes),
            (Some(1000), Some(104_857_600))
        );
    }

    #[test]
    fn resized_resources_override_spec() {
        let pod = pod(json!({
            "metadata": {"name": "demo-0"},
            "spec": {"containers": [{"name": "demo", "resources": {"limits": {"memory": "100Mi"}}}]},
            "status": {"containerStatuses": [{"name": "demo", "image": "", "imageID": "", "ready": true, "restartCount": 0,
                "stopSignal": "SIGQUIT", "resources": {"limits": {"memory": "200Mi"}}}]},
        }));
        let container = LocalPod::from_api(&pod, &identity())
            .expect("a valid Pod")
            .container;
        assert_eq!(container.resources.limits.memory_bytes, Some(209_715_200));
        assert_eq!(container.stop_signal.as_deref(), Some("SIGQUIT"));
    }

    #[test]
    fn multiple_containers_require_explicit_name() {
        let pod = pod(
            json!({"metadata": {"name": "demo-0"}, "spec": {"containers": [{"name": "a"}, {"name": "b"}]}}),
        );
        let error = LocalPod::from_api(&pod, &identity())
            .expect_err("ambiguous")
            .to_string();
        assert!(
            error.contains("a, b") && error.contains("KUBESUP_CONTAINER"),
            "{error}"
        );
        let (_, entry) = error.split_once("env: ").expect("lines to add");
        let entry: serde_json::Value = serde_yaml::from_str(entry).expect("YAML");
        assert_eq!(entry[0]["name"], "KUBESUP_CONTAINER");
        let explicit = PodIdentity {
            container: Some("b".into()),
            ..identity()
        };
        assert_eq!(
            LocalPod::from_api(&pod, &explicit).map(|own| own.container.name),
            Ok("b".to_owned())
        );
    }

    #[test]
    fn uses_shortest_liveness_or_startup_grace_period() {
        let grace = |container: serde_json::Value| {
            let pod =
                pod(json!({"metadata": {"name": "demo-0"}, "spec": {"containers": [container]}}));
            let own = LocalPod::from_api(&pod, &identity()).expect("a Pod");
            own.container.probe_grace
        };
        let probe = |seconds| json!({"terminationGracePeriodSeconds": seconds});
        assert_eq!(grace(json!({"name": "a", "livenessProbe": {}})), None);
        assert_eq!(
            grace(
                json!({"name": "a", "livenessProbe": probe(9), "startupProbe": probe(5), "readinessProbe": probe(1)})
            ),
            Some(5)
        );
    }

    #[test]
    fn init_container_is_selected_only_by_name() {
        let pod = pod(json!({
            "metadata": {"name": "demo-0"},
            "spec": {"initContainers": [{"name": "setup"}], "containers": [{"name": "demo"}]},
            "status": {"initContainerStatuses": [{"name": "setup", "image": "", "imageID": "", "ready": false,
                "restartCount": 0, "stopSignal": "SIGINT"}]},
        }));
        let own = |container: Option<&str>| {
            let identity = PodIdentity {
                container: container.map(ToOwned::to_owned),
                ..identity()
            };
            LocalPod::from_api(&pod, &identity).map(|own| own.container)
        };
        let setup = own(Some("setup")).expect("a container");
        assert_eq!(setup.stop_signal.as_deref(), Some("SIGINT"));
        assert_eq!(own(None).map(|own| own.name), Ok("demo".to_owned()));
        let error = own(Some("proxy"))
            .expect_err("no such container")
            .to_string();
        assert!(error.contains("(containers: demo, setup)"), "{error}");
    }

    #[test]
    fn container_annotations_override_pod_annotations() {
        let pod = pod(json!({
            "metadata": {"name": "demo-0", "namespace": "shop", "annotations": {
                "kubesup.dev/group": "blue", "demo.kubesup.dev/group": "green", "other.kubesup.dev/group": "red",
                "kubesup.dev/confg": "x", "kubesup.dev/root": "/x"}},
            "spec": {"subdomain": "peers", "containers": [{"name": "demo"}]},
        }));
        let own = LocalPod::from_api(&pod, &identity()).expect("a valid Pod");
        let (layer, warnings) = layer(&pod, &own, &[]);
        let text = |key| layer.values.get(&key).map(|value| value.text.as_str());
        assert_eq!(
            (text(Key::Group), text(Key::Service), text(Key::Root)),
            (Some("green"), Some("peers"), None)
        );
        assert_eq!(warnings.len(), 2, "{warnings:#?}");
        assert!(
            warnings[0].message.ends_with(
                "unknown annotation kubesup.dev/confg; did you mean kubesup.dev/config?"
            ),
            "{warnings:#?}"
        );
    }

    #[test]
    fn change_set_annotations_are_unknown() {
        for annotation in ["kubesup.dev/change-set", "kubesup.dev/change-set-timeout"] {
            let pod = pod(json!({
                "metadata": {"name": "demo-0", "annotations": {annotation: "1"}},
                "spec": {"containers": [{"name": "demo"}]},
            }));
            let own = LocalPod::from_api(&pod, &identity()).expect("a valid Pod");
            let (_, warnings) = layer(&pod, &own, &[]);
            let expected = format!("unknown annotation {annotation}");
            assert!(
                warnings
                    .iter()
                    .any(|ignored| ignored.message.contains(&expected)),
                "{warnings:#?}"
            );
        }
    }

    #[test]
    fn annotations_set_all_keys_except_local_keys() {
        for key in Key::ALL {
            let annotation = format!("{ANNOTATION_PREFIX}{}", key.name());
            let pod = pod(json!({
                "metadata": {"name": "demo-0", "annotations": {&annotation: "x"}},
                "spec": {"containers": [{"name": "demo"}]},
            }));
            let own = LocalPod::from_api(&pod, &identity()).expect("a valid Pod");
            let (layer, warnings) = layer(&pod, &own, &[]);
            let taken = layer.values.get(key).map(|value| value.text.as_str());
            let local = key.scope() == KeyScope::Local;
            assert_eq!(
                (taken == Some("x"), warnings.len()),
                (!local, usize::from(local)),
                "{warnings:?}"
            );
        }
    }

    #[test]
    fn invalid_value_error_names_source_field() {
        let problem = |metadata: serde_json::Value| {
            let pod = pod(json!({"metadata": metadata, "spec": {"containers": [{"name": "c"}]}}));
            let own = LocalPod::from_api(&pod, &identity()).expect("a valid Pod");
            let (layer, _) = layer(&pod, &own, &[]);
            let problems =
                kubesup_settings::resolve(&kubesup_settings::Layers::default(), Some(&layer));
            problems.expect_err("a problem")[0].to_string()
        };
        for (metadata, field) in [
            (
                json!({"labels": {NAME: "my.app"}}),
                "label app.kubernetes.io/name",
            ),
            (
                json!({"ownerReferences": [{"kind": "ReplicaSet", "name": "my.app"}]}),
                "metadata.ownerReferences",
            ),
            (json!({"name": "my.app"}), "metadata.name"),
            (
                json!({"annotations": {"c.kubesup.dev/group": "a.b"}}),
                "annotation c.kubesup.dev/group",
            ),
        ] {
            let problem = problem(metadata);
            assert!(problem.contains(&format!(", {field}: ")), "{problem}");
            let suggestion = "; override it with the annotation kubesup.dev/name";
            let is_annotation = field.starts_with("annotation");
            assert_eq!(problem.ends_with(suggestion), !is_annotation, "{problem}");
        }
    }

    #[test]
    fn service_name_comes_from_label_owner_or_pod() {
        let name = |metadata: serde_json::Value| {
            let pod = pod(json!({"metadata": metadata, "spec": {"containers": [{"name": "c"}]}}));
            let own = LocalPod::from_api(&pod, &identity()).expect("a valid Pod");
            let (layer, _) = layer(&pod, &own, &[]);
            layer.values[&Key::Name].text.clone()
        };
        let owner = |name: &str| json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": "u", "controller": true}]);
        assert_eq!(
            name(json!({"name": "p", "labels": {"app.kubernetes.io/name": "db"}})),
            "db"
        );
        assert_eq!(
            name(
                json!({"name": "p", "labels": {"pod-template-hash": "5d8"}, "ownerReferences": owner("web-5d8")})
            ),
            "web"
        );
        assert_eq!(
            name(json!({"name": "p", "ownerReferences": owner("demo")})),
            "demo"
        );
        assert_eq!(name(json!({"name": "p"})), "p");
        for (job, expected) in [
            ("dump-29123456", "dump"),
            ("dump-20260101", "dump-20260101"),
        ] {
            let owners = json!([{"kind": "Job", "name": job}]);
            assert_eq!(
                name(json!({"name": "p", "ownerReferences": owners})),
                expected
            );
        }
    }
}
