//! Selects the Pods and containers that use kubesup from the manifests.

use k8s_openapi::api::core::v1::{Container, Pod};
use kubesup_manifests::Document;
use kubesup_rollout::MAX_MEMBERS;
use kubesup_settings::keys::{ANNOTATION_PREFIX, ENVIRONMENT_PREFIX};
use kubesup_settings::names::DEFAULT_CONTAINER;
use kubesup_state::pod::containers;

use crate::annotations::{has_setting_annotation, setting, template};
use crate::entrypoint::Entrypoint;
use crate::finding::Finding;
use crate::manifests::Manifests;
use crate::rule::Rule;

/// A container to check, with its Pod.
#[derive(Debug, Clone, Default)]
pub struct Subject {
    /// The object name used in findings, such as `StatefulSet shop/demo`.
    pub object: String,
    /// The Pod.
    pub pod: Pod,
    /// The container name, or `None` if the container cannot be determined.
    pub container: Option<String>,
    /// Whether the Pod's workload is known to run several Pods.
    pub is_replicated: bool,
    /// Whether the workload runs one Pod, and a rolling update starts the next Pod before it stops that one.
    pub is_single_with_surge: bool,
    /// Whether a rolling update of the workload starts a new Pod without waiting for the old Pod to exit.
    pub has_surge: bool,
    /// The highest number of Pods that the workload or its autoscaler specifies, or 0 if it specifies none.
    pub max_replicas: u64,
}

impl Subject {
    /// Creates a subject for a Pod that was read from a cluster.
    pub fn in_cluster(pod: Pod, container: Option<String>) -> Subject {
        let container = container.or_else(|| select_container(&pod));
        Subject {
            object: format!("Pod {}", name_of(&pod)),
            pod,
            container,
            is_replicated: false,
            is_single_with_surge: false,
            has_surge: false,
            max_replicas: 0,
        }
    }

    /// Returns whether the workload or its autoscaler specifies enough Pods for a large group.
    pub fn exceeds_small_group(&self) -> bool {
        !usize::try_from(self.max_replicas).is_ok_and(|replicas| replicas <= MAX_MEMBERS)
    }

    /// Returns the container spec.
    pub fn manifest(&self) -> Option<&Container> {
        let name = self.container.as_ref()?;
        containers(&self.pod).find(|container| container.name == *name)
    }

    /// Returns the key of a field of the container, such as `containers[web].args`.
    pub fn container_field(&self, field: &str) -> String {
        let name = self.container.as_deref().unwrap_or_default();
        format!("containers[{name}].{field}")
    }

    /// Returns the key of the field that has kubesup's flags.
    pub fn flags_field(&self) -> String {
        let has_args = self
            .manifest()
            .is_some_and(|container| container.args.is_some());
        self.container_field(if has_args { "args" } else { "command" })
    }

    /// Returns the service account name, also from the deprecated `serviceAccount` field.
    pub(crate) fn service_account(&self) -> String {
        let named = self.pod.spec.as_ref().and_then(|spec| {
            let names = [&spec.service_account_name, &spec.service_account];
            names.into_iter().flatten().find(|name| !name.is_empty())
        });
        named.map_or_else(|| "default".to_owned(), Clone::clone)
    }

    /// Returns the container's entrypoint.
    pub fn entrypoint(&self) -> Entrypoint {
        let container = self.manifest();
        container.map_or(Entrypoint::ImageDefault, |container| {
            Entrypoint::from_container(container, may_be_in_image(&self.pod))
        })
    }

    /// Assigns this subject to findings that have no object or file yet.
    pub fn attach_to(&self, findings: &mut [Finding]) {
        for finding in findings {
            if finding.object.is_none() && finding.file.is_none() {
                finding.object = Some(self.object.clone());
            }
        }
    }
}

/// Returns every container that uses kubesup. A single Pod is assumed to use kubesup.
///
/// `requested` is the container that the user specified. The error lists the available Pods.
#[expect(clippy::result_large_err, reason = "returned at most once per command")]
pub fn subjects(
    pods: &[Pod],
    manifests: &Manifests,
    requested: Option<&str>,
) -> Result<Vec<Subject>, Finding> {
    let is_single = pods.len() == 1;
    let names: Vec<String> = pods.iter().map(name_of).collect();
    let subjects_for = |pod: &Pod| {
        let workload = owning_workload(pod, manifests);
        let object = workload.unwrap_or_else(|| format!("Pod {}", name_of(pod)));
        let marked = manifests.find(&object).is_some_and(has_setting_annotation);
        let subject = |container| Subject {
            object: object.clone(),
            pod: pod.clone(),
            container,
            is_replicated: manifests.find(&object).is_some_and(is_replicated),
            is_single_with_surge: manifests
                .find(&object)
                .is_some_and(|workload| is_single_with_surge(workload, manifests)),
            has_surge: manifests.find(&object).is_some_and(has_surge),
            max_replicas: manifests
                .find(&object)
                .map_or(0, |workload| max_replicas(workload, manifests)),
        };
        if !is_single && (is_client(pod) || is_helper(pod, pods)) {
            return Vec::new();
        }
        let running: Vec<String> = containers(pod)
            .filter(|container| {
                Entrypoint::from_container(container, may_be_in_image(pod)).is_supervisor()
            })
            .map(|container| container.name.clone())
            .collect();
        let has_container = |name: &&str| containers(pod).any(|container| container.name == **name);
        if !is_single && !marked && !uses_kubesup(pod) && running.is_empty() {
            Vec::new()
        } else if let Some(name) = requested.filter(|name| is_single || has_container(name)) {
            vec![subject(Some(name.to_owned()))]
        } else if running.is_empty() {
            vec![subject(select_container(pod))]
        } else {
            running
                .into_iter()
                .map(|name| subject(Some(name)))
                .collect()
        }
    };
    let subjects: Vec<Subject> = pods.iter().flat_map(subjects_for).collect();
    if subjects.is_empty() {
        let text = format!(
            "none of the {} Pods uses kubesup: {}",
            names.len(),
            names.join(", ")
        );
        let lines = [
            "select a Pod with --pod [NAMESPACE/]NAME",
            "or add a kubesup.dev/ annotation or a kubesup command to the Pod's manifest",
        ];
        return Err(Finding::new(Rule::NoPod, text).with_suggestion(&lines));
    }
    Ok(subjects)
}

/// Returns whether the Pod runs only kubesup commands other than `run`, as the gate does.
fn is_client(pod: &Pod) -> bool {
    containers(pod).all(|container| {
        let entrypoint = Entrypoint::from_container(container, false);
        matches!(entrypoint, Entrypoint::Kubesup(_)) && !entrypoint.is_supervisor()
    })
}

/// Returns whether the Pod is a task that only shares the annotations of a Pod that installs kubesup.
///
/// A chart often copies its server's annotations to its Jobs and test Pods, but not the command.
fn is_helper(pod: &Pod, pods: &[Pod]) -> bool {
    let policy = pod
        .spec
        .as_ref()
        .and_then(|spec| spec.restart_policy.as_deref());
    let is_server =
        |other: &Pod| installs_kubesup(other) && own_annotations(other).eq(own_annotations(pod));
    let starts_kubesup = |container: &Container| {
        Entrypoint::from_container(container, false).is_supervisor() || mentions_kubesup(container)
    };
    matches!(policy, Some("Never" | "OnFailure"))
        && !containers(pod).any(starts_kubesup)
        && pods.iter().any(is_server)
}

fn own_annotations(pod: &Pod) -> impl Iterator<Item = (&String, &String)> {
    let annotations = pod.metadata.annotations.iter().flatten();
    annotations.filter(|(name, _)| name.contains(ANNOTATION_PREFIX))
}

pub(crate) fn installs_kubesup(pod: &Pod) -> bool {
    containers(pod).any(|container| {
        Entrypoint::from_container(container, false).subcommand() == Some("install")
    })
}

/// Warns if the Pod would run without the kubesup that it installs. Helm silently ignores an unknown value.
pub(crate) fn not_entrypoint(subject: &Subject) -> Option<Finding> {
    let container = subject.manifest()?;
    if !installs_kubesup(&subject.pod)
        || Entrypoint::from_container(container, false).is_supervisor()
        || mentions_kubesup(container)
    {
        return None;
    }
    let text = "the Pod installs kubesup, but the container's command does not run it";
    Some(
        Finding::new(Rule::NotEntrypoint, text)
            .with_key(subject.container_field("command"))
            .with_suggestion(&["command: [/kubesup/kubesup, run, --, PROGRAM]"]),
    )
}

/// Returns whether kubesup may be the entrypoint of an image. A Pod installs kubesup only if its images lack it.
fn may_be_in_image(pod: &Pod) -> bool {
    uses_kubesup(pod) && !installs_kubesup(pod)
}

/// Returns the name of the workload in the manifests that creates the Pod.
fn owning_workload(pod: &Pod, manifests: &Manifests) -> Option<String> {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let owners = pod.metadata.owner_references.iter().flatten();
    // A `CronJob`'s Pod is owned by a Job that is not in the manifests.
    let kinds = |kind: &str| [kind.to_owned(), format!("Cron{kind}")];
    owners
        .flat_map(|owner| {
            kinds(&owner.kind).map(|kind| format!("{kind} {namespace}/{}", owner.name))
        })
        .find(|name| manifests.find(name).and_then(template).is_some())
}

fn is_replicated(workload: &Document) -> bool {
    let replicas = workload.value.pointer("/spec/replicas");
    let replicas = replicas.and_then(serde_json::Value::as_u64);
    workload.kind() == "DaemonSet" || replicas > Some(1)
}

fn is_single_with_surge(workload: &Document, manifests: &Manifests) -> bool {
    let replicas = workload.value.pointer("/spec/replicas");
    let replicas = replicas.and_then(serde_json::Value::as_u64);
    let is_autoscaled = manifests.autoscalers(workload).next().is_some();
    workload.kind() == "Deployment"
        && workload.text("/spec/strategy/type") != Some("Recreate")
        && replicas.unwrap_or(1) == 1
        && !is_autoscaled
}

fn has_surge(workload: &Document) -> bool {
    match workload.kind() {
        "Deployment" => workload.text("/spec/strategy/type") != Some("Recreate"),
        "DaemonSet" => {
            let surge = workload
                .value
                .pointer("/spec/updateStrategy/rollingUpdate/maxSurge");
            surge.is_some_and(|surge| *surge != 0 && *surge != "0%")
        }
        _ => false,
    }
}

fn max_replicas(workload: &Document, manifests: &Manifests) -> u64 {
    let count = |document: &Document, path| document.value.pointer(path)?.as_u64();
    let autoscaled = manifests
        .autoscalers(workload)
        // The second field belongs to KEDA's `ScaledObject`.
        .filter_map(|it| count(it, "/spec/maxReplicas").or(count(it, "/spec/maxReplicaCount")));
    let counts = autoscaled.chain(count(workload, "/spec/replicas"));
    counts.max().unwrap_or_default()
}

fn name_of(pod: &Pod) -> String {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let name = pod.metadata.name.as_deref().unwrap_or_default();
    format!("{namespace}/{name}")
}

/// Returns whether the Pod's metadata, images, variables or shell commands refer to kubesup.
fn uses_kubesup(pod: &Pod) -> bool {
    let metadata = &pod.metadata;
    let annotations = metadata.annotations.iter().flatten().map(|(name, _)| name);
    let labels = metadata.labels.iter().flatten().map(|(name, _)| name);
    let mut names = annotations.chain(labels);
    // The search for a misspelled name is slow, so it comes last.
    names.clone().any(|name| name.contains(ANNOTATION_PREFIX))
        || containers(pod).any(mentions_kubesup)
        || names.any(|name| setting(name).is_some())
}

fn mentions_kubesup(container: &Container) -> bool {
    let image = container.image.as_deref().unwrap_or_default();
    let image = image.rsplit('/').next().unwrap_or_default();
    let mut variables = container.env.iter().flatten();
    let mut words = container.command.iter().chain(&container.args).flatten();
    image.contains("kubesup")
        || variables.any(|variable| variable.name.starts_with(ENVIRONMENT_PREFIX))
        || words.any(|word| shell_line_runs_kubesup(word))
}

/// Returns whether a shell command line invokes kubesup.
fn shell_line_runs_kubesup(text: &str) -> bool {
    let mut words = text.split(|c: char| c.is_whitespace() || ";&|()'\"".contains(c));
    text.contains(char::is_whitespace)
        && words.any(|word| word.rsplit('/').next() == Some("kubesup"))
}

/// Selects the container by, in order: a `kubesup run` command, `KUBESUP_CONTAINER`, an annotation prefix, being the
/// only container, or kubectl's default container.
fn select_container(pod: &Pod) -> Option<String> {
    let all = || containers(pod).map(|container| &container.name);
    let running = containers(pod).filter(|container| {
        Entrypoint::from_container(container, may_be_in_image(pod)).is_supervisor()
    });
    let mut running = running.map(|container| &container.name);
    let variable = || {
        let variables = containers(pod).flat_map(|container| container.env.iter().flatten());
        let mut named = variables.filter(|variable| variable.name == "KUBESUP_CONTAINER");
        named.find_map(|variable| variable.value.as_ref())
    };
    let annotations = pod.metadata.annotations.as_ref();
    let prefixed = || {
        let marker = format!(".{ANNOTATION_PREFIX}");
        let annotations = annotations.into_iter().flatten();
        let mut prefixes = annotations.filter_map(|(name, _)| Some(name.split_once(&marker)?.0));
        prefixes.find_map(|prefix| all().find(|name| name.as_str() == prefix))
    };
    let default = || annotations?.get(DEFAULT_CONTAINER);
    let only = || match pod.spec.as_ref()?.containers.as_slice() {
        [only] => Some(&only.name),
        _ => None,
    };
    let name = running.next().or_else(variable).or_else(prefixed);
    name.or_else(only).or_else(default).cloned()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn found(pods: &[Value], requested: Option<&str>) -> Result<Vec<String>, String> {
        let pods = pods
            .iter()
            .map(|pod| serde_json::from_value(pod.clone()).expect("a Pod"));
        let subjects = subjects(&pods.collect::<Vec<_>>(), &Manifests::default(), requested);
        let name = |subject: Subject| {
            let container = subject.container.unwrap_or_else(|| "?".to_owned());
            format!("{} {container}", subject.object)
        };
        subjects
            .map(|all| all.into_iter().map(name).collect())
            .map_err(|finding| finding.message)
    }

    fn pod(name: &str, annotations: Value, containers: Value) -> Value {
        json!({"metadata": {"name": name, "namespace": "shop", "annotations": annotations}, "spec": {"containers": containers}})
    }

    #[test]
    fn selects_only_containers_that_use_kubesup() {
        let kubesup = json!({"name": "app", "command": ["/kubesup/kubesup", "run", "--", "app"]});
        let plain = json!({"name": "web", "image": "nginx"});
        let two = json!({"name": "db", "command": ["kubesup", "run"]});
        let shell =
            json!({"name": "sh", "command": ["sh", "-c", "umask 077; exec /kubesup run -- app"]});
        let pods = [
            pod("a", json!({}), json!([plain, kubesup, two])),
            pod("b", json!({}), json!([plain])),
            pod("c", json!({"kubesup.dev/config": "x"}), json!([plain])),
            pod("d", json!({}), json!([shell])),
        ];
        let all = [
            "Pod shop/a app",
            "Pod shop/a db",
            "Pod shop/c web",
            "Pod shop/d sh",
        ];
        assert_eq!(found(&pods, None), Ok(all.map(str::to_owned).to_vec()));
        let alone = found(&pods[1..2], None);
        assert_eq!(alone, Ok(vec!["Pod shop/b web".to_owned()]));
        let unrelated = [pods[1].clone(), pod("d", json!({}), json!([plain]))];
        let error = found(&unrelated, None).expect_err("nobody");
        assert!(error.ends_with("shop/b, shop/d"), "{error}");
    }

    #[test]
    fn selects_container_by_variable_or_annotation() {
        let two = |env: Value| json!([{"name": "a"}, {"name": "b", "env": env}]);
        let name = |annotations: Value, env: Value| {
            let pods = [pod("p", annotations, two(env))];
            found(&pods, None).expect("a subject").remove(0)
        };
        let variable = json!([{"name": "KUBESUP_CONTAINER", "value": "b"}]);
        assert_eq!(name(json!({}), variable), "Pod shop/p b");
        assert_eq!(
            name(json!({"b.kubesup.dev/group": "x"}), json!([])),
            "Pod shop/p b"
        );
        assert_eq!(
            name(json!({DEFAULT_CONTAINER: "b"}), json!([])),
            "Pod shop/p b"
        );
        assert_eq!(name(json!({}), json!([])), "Pod shop/p ?");
    }
}
