//! Selects the Pod for local mode: a Pod in the manifests, a Pod built from a workload's template, or a synthetic Pod.

use std::net::Ipv4Addr;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    Container, EnvVar, ObjectReference, Pod, PodIP, PodSpec, PodStatus,
};
use k8s_openapi::api::discovery::v1::Endpoint;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kubesup_settings::keys::ANNOTATION_PREFIX;
use kubesup_settings::names::DEFAULT_CONTAINER;
use kubesup_state::Replicas;
use kubesup_state::pod::{CONTAINER_VARIABLE, is_marked_as_self};

use super::error::LoadError;
use super::objects::{Objects, Workload};

/// The Pod IP address in local mode.
const LOCAL_IP: &str = "127.0.0.1";

/// The criteria for selecting the Pod.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PodFilter {
    /// The `[NAMESPACE/]NAME` of the Pod or its workload.
    pub pod: Option<String>,
    /// The default namespace.
    pub namespace: Option<String>,
    /// The preferred Pod name, which also names the synthetic Pod.
    pub name: String,
    /// The container that runs kubesup.
    pub container: Option<String>,
    /// The namespace and name of the previously selected Pod.
    pub previous: Option<(String, String)>,
}

/// A Pod from the manifests, with the name of its workload.
struct Candidate {
    pod: Pod,
    from_workload: Option<String>,
}

impl Candidate {
    fn all(objects: &Objects) -> Vec<Candidate> {
        let pods = objects.pods.iter().map(|pod| Candidate {
            pod: pod.clone(),
            from_workload: None,
        });
        let from_workloads = objects.workloads.iter().map(|workload| Candidate {
            pod: from_workload(workload),
            from_workload: workload.metadata.name.clone(),
        });
        pods.chain(from_workloads).collect()
    }

    fn has_name(&self, name: &str) -> bool {
        [&self.pod.metadata.name, &self.from_workload]
            .into_iter()
            .any(|own| own.as_deref() == Some(name))
    }

    fn is_in(&self, namespace: &str) -> bool {
        self.pod.metadata.namespace.as_deref() == Some(namespace)
    }
}

impl Objects {
    /// Returns all Pods that match the filter, completed as in a cluster. No container is selected, because the
    /// caller checks every container.
    pub fn all_pods(&self, filter: &PodFilter) -> Result<Vec<Pod>, LoadError> {
        let mut candidates = requested(self, filter)?;
        prefer(&mut candidates, |candidate| {
            candidate.pod.metadata.name.as_ref() == Some(&filter.name)
        });
        let candidates = candidates.into_iter();
        Ok(candidates
            .map(|candidate| completed(candidate.pod, filter))
            .collect())
    }

    /// Adds a ready endpoint of `service` for each replica of the selected Pod's StatefulSet, unless the manifests
    /// contain EndpointSlices for the Service.
    pub fn simulate_replicas(&mut self, service: &str) {
        if self.bound_slices(None, service).is_empty()
            && let Some(mut slice) = self.slices_of(service).pop()
            && let Some((pod, set)) = self.local_pod.as_ref().zip(self.stateful_set())
        {
            slice.endpoints = Some(replica_endpoints(pod, set, service));
            self.slices.push(slice);
        }
    }
}

/// Returns the candidates that match `--pod`, or all candidates if the flag is unset.
fn requested(objects: &Objects, filter: &PodFilter) -> Result<Vec<Candidate>, LoadError> {
    let mut candidates = Candidate::all(objects);
    if candidates.is_empty() {
        return Ok(candidates);
    }
    let Some(requested) = &filter.pod else {
        return Ok(candidates);
    };
    let (namespace, name) = match requested.split_once('/') {
        Some((namespace, name)) => (Some(namespace), name),
        None => (None, requested.as_str()),
    };
    let is_requested = |candidate: &Candidate| {
        candidate.has_name(name) && namespace.is_none_or(|namespace| candidate.is_in(namespace))
    };
    if !candidates.iter().any(is_requested) {
        return Err(LoadError::NoSuchPod {
            requested: requested.clone(),
            candidates: names(&candidates),
        });
    }
    candidates.retain(is_requested);
    Ok(candidates)
}

/// Selects the requested Pod, or otherwise the Pod that uses kubesup. Without any Pods, returns a synthetic Pod.
pub(super) fn own(objects: &Objects, filter: &PodFilter) -> Result<Pod, LoadError> {
    let mut candidates = requested(objects, filter)?;
    if candidates.is_empty() {
        let pod = finalize(synthetic(filter), filter);
        let before = filter
            .previous
            .as_ref()
            .map(|(_, name)| name)
            .filter(|before| pod.metadata.name.as_ref() != Some(before));
        return match (&objects.empty, before) {
            // A synthetic Pod would make the previous Pod appear deleted.
            (Some(file), Some(before)) => Err(LoadError::Empty {
                file: file.clone(),
                pod: before.clone(),
            }),
            _ => Ok(pod),
        };
    }
    // Each filter applies only if at least one candidate matches.
    prefer(&mut candidates, |candidate| {
        let metadata = &candidate.pod.metadata;
        filter.previous.as_ref().is_some_and(|(namespace, name)| {
            metadata.name.as_ref() == Some(name)
                && metadata
                    .namespace
                    .as_ref()
                    .is_none_or(|own| own == namespace)
        })
    });
    prefer(&mut candidates, |candidate| {
        let namespace = filter.namespace.as_deref();
        namespace.is_some_and(|namespace| candidate.is_in(namespace))
    });
    prefer(&mut candidates, |candidate| {
        candidate.pod.metadata.name.as_ref() == Some(&filter.name)
    });
    prefer(&mut candidates, |candidate| uses_kubesup(&candidate.pod));
    match candidates.as_slice() {
        [only] => Ok(finalize(only.pod.clone(), filter)),
        several => Err(LoadError::SeveralPods {
            candidates: names(several),
        }),
    }
}

fn prefer(candidates: &mut Vec<Candidate>, predicate: impl Fn(&Candidate) -> bool) {
    if candidates.len() > 1 && candidates.iter().any(&predicate) {
        candidates.retain(predicate);
    }
}

fn names(candidates: &[Candidate]) -> String {
    let names = candidates.iter().map(|candidate| {
        let metadata = &candidate.pod.metadata;
        let name = metadata.name.as_deref().unwrap_or("(unnamed)");
        match &metadata.namespace {
            Some(namespace) => format!("{namespace}/{name}"),
            None => name.to_owned(),
        }
    });
    names.collect::<Vec<_>>().join(", ")
}

/// Returns whether the Pod's annotations, commands or variables refer to kubesup.
fn uses_kubesup(pod: &Pod) -> bool {
    let mut annotations = pod
        .metadata
        .annotations
        .iter()
        .flatten()
        .map(|(name, _)| name);
    let mut containers = pod
        .spec
        .iter()
        .flat_map(|spec| &spec.containers)
        .filter(|container| {
            let mut variables = container.env.iter().flatten();
            runs_kubesup(container)
                || variables.any(|variable| variable.name.starts_with("KUBESUP_"))
        });
    // This also matches annotations with a container prefix.
    annotations.any(|name| name.contains(ANNOTATION_PREFIX)) || containers.next().is_some()
}

/// Returns whether the container's command or arguments invoke kubesup, directly or in a shell command.
fn runs_kubesup(container: &Container) -> bool {
    let words = [&container.command, &container.args];
    let mut words = words
        .into_iter()
        .flatten()
        .flatten()
        .flat_map(|text| text.split(|c: char| c.is_whitespace() || ";&|()'\"".contains(c)));
    words.any(|word| word.rsplit('/').next() == Some("kubesup"))
}

/// Sets `KUBESUP_CONTAINER` in a Pod with several containers, as the manifest would have to in a cluster.
///
/// Selects the container that runs kubesup, or otherwise kubectl's default container.
fn name_container(pod: &mut Pod, filter: &PodFilter) {
    let default = pod
        .metadata
        .annotations
        .as_ref()
        .and_then(|annotations| annotations.get(DEFAULT_CONTAINER).cloned());
    let Some(spec) = &mut pod.spec else { return };
    let containers = &mut spec.containers;
    if filter.container.is_some()
        || containers.len() < 2
        || containers.iter().any(is_marked_as_self)
    {
        return;
    }
    let mut running = containers
        .iter()
        .enumerate()
        .filter(|(_, container)| runs_kubesup(container));
    let own = match (running.next(), running.next()) {
        (Some((index, _)), None) => Some(index),
        (Some(_), Some(_)) => None,
        (None, _) => containers
            .iter()
            .position(|container| Some(&container.name) == default.as_ref()),
    };
    if let Some(container) = own.and_then(|index| containers.get_mut(index)) {
        let name = EnvVar {
            name: CONTAINER_VARIABLE.to_owned(),
            value: Some(container.name.clone()),
            value_from: None,
        };
        container.env.get_or_insert_default().push(name);
    }
}

/// Builds a workload's first Pod. A StatefulSet's Pod has an ordinal and uses the Service as its subdomain.
fn from_workload(workload: &Workload) -> Pod {
    let name = workload.metadata.name.clone().unwrap_or_default();
    let template = workload.template.clone();
    let mut metadata = template.metadata.unwrap_or_default();
    metadata.name = Some(if workload.kind == "StatefulSet" {
        format!("{name}-{}", workload.first_ordinal)
    } else {
        name.clone()
    });
    metadata.namespace.clone_from(&workload.metadata.namespace);
    let kind = match workload.kind.as_str() {
        // The Pods of a `CronJob` are owned by its Jobs.
        "CronJob" => "Job",
        kind => kind,
    };
    metadata.owner_references = Some(vec![OwnerReference {
        api_version: workload.api_version.clone(),
        kind: kind.to_owned(),
        name,
        controller: Some(true),
        ..OwnerReference::default()
    }]);
    let mut spec = template.spec.clone().unwrap_or_default();
    spec.subdomain = spec.subdomain.or_else(|| workload.service_name.clone());
    Pod {
        metadata,
        spec: Some(spec),
        status: None,
    }
}

/// The maximum number of replicas that `kubesup render` and `kubesup check` simulate.
///
/// Real groups are smaller, and a typo must not exhaust the memory. At the limit, templates see only the first
/// replicas.
const MAX_SIMULATED_REPLICAS: u32 = 1000;

/// Returns the endpoints in `service` of all replicas of the StatefulSet that owns `own`.
fn replica_endpoints(own: &Pod, set: &StatefulSet, service: &str) -> Vec<Endpoint> {
    let namespace = own.metadata.namespace.as_deref().unwrap_or_default();
    let replicas = Replicas::of(set);
    let count = replicas.count().unwrap_or_default();
    let first = replicas.first_ordinal().unwrap_or_default();
    let prefix = set.metadata.name.as_deref().unwrap_or_default();
    let subdomain = own.spec.as_ref().and_then(|spec| spec.subdomain.as_deref());
    let endpoint = |index: u32| {
        let name = format!("{prefix}-{}", first + index);
        let has_hostname = subdomain == Some(service);
        let address = Ipv4Addr::from_bits(Ipv4Addr::LOCALHOST.to_bits() + index);
        let pod_uid = match &own.metadata.uid {
            Some(own_uid) if own.metadata.name.as_ref() == Some(&name) => own_uid.clone(),
            _ => uid(namespace, &name),
        };
        Endpoint {
            addresses: vec![address.to_string()],
            hostname: has_hostname.then(|| name.clone()),
            target_ref: Some(ObjectReference {
                kind: Some("Pod".to_owned()),
                uid: Some(pod_uid),
                name: Some(name),
                ..ObjectReference::default()
            }),
            ..Endpoint::default()
        }
    };
    (0..count.min(MAX_SIMULATED_REPLICAS))
        .map(endpoint)
        .collect()
}

/// Returns a Pod named after the host, for manifests that contain no Pod.
fn synthetic(filter: &PodFilter) -> Pod {
    Pod {
        metadata: ObjectMeta {
            name: Some(filter.name.clone()),
            ..ObjectMeta::default()
        },
        spec: Some(PodSpec {
            containers: vec![Container {
                name: "main".to_owned(),
                ..Container::default()
            }],
            ..PodSpec::default()
        }),
        status: None,
    }
}

/// Selects the container and completes the Pod.
fn finalize(mut pod: Pod, filter: &PodFilter) -> Pod {
    name_container(&mut pod, filter);
    completed(pod, filter)
}

/// Adds the fields that the API server and the kubelet would set.
fn completed(mut pod: Pod, filter: &PodFilter) -> Pod {
    let namespace = pod
        .metadata
        .namespace
        .get_or_insert_with(|| {
            let namespace = filter.namespace.clone();
            namespace.unwrap_or_else(|| "default".to_owned())
        })
        .clone();
    let name = pod.metadata.name.clone().unwrap_or_default();
    pod.metadata
        .uid
        .get_or_insert_with(|| uid(&namespace, &name));
    let status = pod.status.get_or_insert_with(PodStatus::default);
    let ip = status
        .pod_ip
        .get_or_insert_with(|| LOCAL_IP.to_owned())
        .clone();
    status.pod_ips.get_or_insert_with(|| vec![PodIP { ip }]);
    pod
}

/// Returns a UID that is stable across restarts.
fn uid(namespace: &str, name: &str) -> String {
    let id = kubesup_state::stable_id(name, namespace);
    let part = |from: usize, to: usize| id.get(from..to).unwrap_or_default();
    [
        part(0, 8),
        part(8, 12),
        part(12, 16),
        part(16, 20),
        part(20, 32),
    ]
    .join("-")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn filter(name: &str) -> PodFilter {
        PodFilter {
            name: name.into(),
            ..PodFilter::default()
        }
    }

    fn objects(values: &[Value]) -> Objects {
        let mut objects = Objects::default();
        for value in values {
            objects
                .add(value.clone(), &mut Vec::new())
                .expect("an object");
        }
        objects
    }

    fn stateful_set(name: &str) -> Value {
        let template = json!({"metadata": {"annotations": {"a": "b"}}, "spec": {"containers": [{"name": "demo"}]}});
        json!({"kind": "StatefulSet", "metadata": {"name": name}, "spec": {"serviceName": "peers", "selector": {}, "template": template}})
    }

    fn name(pod: Result<Pod, LoadError>) -> Result<String, String> {
        pod.map(|pod| {
            let metadata = pod.metadata;
            format!("{}/{}", metadata.namespace.unwrap(), metadata.name.unwrap())
        })
        .map_err(|error| error.to_string())
    }

    #[test]
    fn stateful_set_pod_has_ordinal_subdomain_and_owner() {
        let pod = own(&objects(&[stateful_set("demo")]), &filter("host")).expect("a Pod");
        assert_eq!(pod.metadata.name.as_deref(), Some("demo-0"));
        assert_eq!(
            pod.spec.and_then(|spec| spec.subdomain).as_deref(),
            Some("peers")
        );
        assert_eq!(
            pod.metadata.owner_references.expect("owners")[0].name,
            "demo"
        );
        assert_eq!(
            pod.status.and_then(|status| status.pod_ip).as_deref(),
            Some("127.0.0.1")
        );
    }

    #[test]
    fn every_workload_kind_provides_pod() {
        let template = json!({"spec": {"containers": [{"name": "c"}]}});
        let plain = json!({"template": template});
        for (kind, spec) in [
            ("Deployment", &plain),
            ("DaemonSet", &plain),
            ("ReplicaSet", &plain),
            ("ReplicationController", &plain),
            ("Job", &plain),
            ("CronJob", &json!({"jobTemplate": {"spec": plain}})),
        ] {
            let object = json!({"kind": kind, "metadata": {"name": "x"}, "spec": spec});
            let pod = own(&objects(&[object]), &filter("host")).expect("a Pod");
            assert_eq!(pod.metadata.name.as_deref(), Some("x"), "{kind}");
            assert_eq!(pod.spec.expect("a spec").containers[0].name, "c", "{kind}");
        }
    }

    #[test]
    fn synthetic_pod_has_hostname_and_stable_uid() {
        let first = own(&Objects::default(), &filter("host")).expect("a Pod");
        assert_eq!(first.metadata.name.as_deref(), Some("host"));
        assert_eq!(
            first,
            own(&Objects::default(), &filter("host")).expect("a Pod")
        );
        assert_eq!(first.metadata.uid.map(|uid| uid.len()), Some(36));
    }

    #[test]
    fn multiple_pods_require_matching_name() {
        let both = objects(&[stateful_set("a"), stateful_set("b")]);
        assert_eq!(
            name(own(&both, &filter("b-0"))).as_deref(),
            Ok("default/b-0")
        );
        let requested = |pod: &str| {
            let filter = PodFilter {
                pod: Some(pod.into()),
                ..filter("host")
            };
            name(own(&both, &filter))
        };
        assert_eq!(requested("a").as_deref(), Ok("default/a-0"));
        assert_eq!(requested("b-0").as_deref(), Ok("default/b-0"));
        for (error, part) in [
            (requested("c"), "cannot find a Pod or workload named c"),
            (name(own(&both, &filter("host"))), "--pod"),
        ] {
            let error = error.expect_err("ambiguous");
            assert!(
                error.contains("a-0, b-0") && error.contains(part),
                "{error}"
            );
        }
    }

    #[test]
    fn prefers_pod_that_uses_kubesup() {
        let pod = |name: &str, metadata: &Value, container: &Value| {
            let mut metadata = metadata.clone();
            metadata["name"] = json!(name);
            json!({"kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}})
        };
        let (none, plain) = (json!({}), json!({"name": "c", "args": ["kubesup-docs"]}));
        for kubesup_pod in [
            pod(
                "x",
                &json!({"annotations": {"kubesup.dev/config": "c"}}),
                &plain,
            ),
            pod(
                "x",
                &json!({"annotations": {"c.kubesup.dev/group": "c"}}),
                &plain,
            ),
            pod(
                "x",
                &none,
                &json!({"name": "c", "command": ["/kubesup/kubesup", "run"]}),
            ),
            pod(
                "x",
                &none,
                &json!({"name": "c", "args": ["-c", "exec kubesup run -- a"]}),
            ),
            pod(
                "x",
                &none,
                &json!({"name": "c", "env": [{"name": "KUBESUP_GROUP", "value": "a"}]}),
            ),
        ] {
            let all = objects(&[
                pod("a", &none, &plain),
                kubesup_pod,
                pod("z", &none, &plain),
            ]);
            assert_eq!(name(own(&all, &filter("host"))).as_deref(), Ok("default/x"));
        }
    }

    #[test]
    fn namespace_disambiguates_pods_with_same_name() {
        let pod = |namespace: &str| json!({"kind": "Pod", "metadata": {"name": "web", "namespace": namespace}, "spec": {"containers": [{"name": "c"}]}});
        let both = objects(&[pod("blue"), pod("green")]);
        let by_variable = PodFilter {
            namespace: Some("green".into()),
            ..filter("host")
        };
        let by_flag = PodFilter {
            pod: Some("blue/web".into()),
            ..by_variable.clone()
        };
        assert_eq!(name(own(&both, &by_variable)).as_deref(), Ok("green/web"));
        assert_eq!(name(own(&both, &by_flag)).as_deref(), Ok("blue/web"));
        let error = name(own(&both, &filter("host"))).expect_err("ambiguous");
        assert!(error.contains("blue/web, green/web"), "{error}");
    }

    #[test]
    fn prefers_kubesup_container_over_default_container() {
        let selected = |containers: Value, annotations: Value| {
            let pod = json!({"kind": "Pod", "metadata": {"name": "p", "annotations": annotations}, "spec": {"containers": containers}});
            let pod = own(&objects(&[pod]), &filter("host")).expect("a Pod");
            let spec = pod.spec.expect("a spec");
            let own = spec
                .containers
                .iter()
                .find(|container| is_marked_as_self(container));
            own.map(|container| container.name.clone())
        };
        let (a, b) = (json!({"name": "a"}), json!({"name": "b"}));
        let runs = json!({"name": "b", "command": ["/kubesup/kubesup", "run"]});
        let default = json!({DEFAULT_CONTAINER: "a"});
        assert_eq!(
            selected(json!([a, runs]), default.clone()).as_deref(),
            Some("b")
        );
        assert_eq!(selected(json!([a, b]), default).as_deref(), Some("a"));
        assert_eq!(selected(json!([a, b]), json!({})), None);
        assert_eq!(selected(json!([a]), json!({})), None);
    }
}
