//! Checks the Pod's annotations and readiness gates, and maps settings to Pod fields.

use k8s_openapi::api::core::v1::Pod;
use kubesup_settings::keys::{self, ANNOTATION_PREFIX};
use kubesup_settings::names::HEALTHY_GATE;
use kubesup_settings::{
    Key, Layer, Layers, Origin, PodField, RoleLabel, Settings, Topology, injection,
};
use kubesup_state::LocalPod;
use kubesup_state::pod::{gates, owner};

use super::source_map::segment;
use super::{Finding, Rule, Subject};
use crate::rbac::PodFeatures;

pub(super) fn features(pod: &Pod) -> PodFeatures {
    PodFeatures {
        readiness_gate: gates(pod).any(|gate| gate == HEALTHY_GATE),
        owner: owner(pod),
    }
}

/// Returns the service account name, also from the deprecated `serviceAccount` field.
pub(super) fn service_account(pod: &Pod) -> String {
    let spec = pod.spec.as_ref();
    let named = spec.and_then(|spec| {
        let names = [&spec.service_account_name, &spec.service_account];
        names.into_iter().flatten().find(|name| !name.is_empty())
    });
    named.map_or_else(|| "default".to_owned(), Clone::clone)
}

/// Reports `<container>.kubesup.dev/<key>` annotations that name an unknown container.
pub(super) fn unknown_container_annotations(pod: &Pod, own_pod: &LocalPod) -> Vec<Finding> {
    let spec = pod.spec.as_ref();
    let containers = spec.map(|spec| spec.containers.as_slice());
    let init = spec.and_then(|spec| spec.init_containers.as_deref());
    let names: Vec<&str> = containers
        .into_iter()
        .chain(init)
        .flatten()
        .map(|container| container.name.as_str())
        .collect();
    let marker = format!(".{ANNOTATION_PREFIX}");
    own_pod
        .annotations
        .keys()
        .filter(|annotation| *annotation != injection::ANNOTATION)
        .filter_map(|annotation| Some((annotation, annotation.split_once(&marker)?.0)))
        .filter(|(_, container)| !names.contains(container))
        .map(|(annotation, container)| {
            let hint = keys::hint(container, names.iter().copied());
            let text = format!("{annotation}: the Pod has no container {container}{hint}");
            Finding::violation(Rule::UnknownAnnotation, text)
                .with_field(self::annotation(annotation))
        })
        .collect()
}

/// Returns the JSON pointer of the Pod field that sets `key`, or an empty string if the value has another source.
pub(super) fn field_of(subject: &Subject, layers: &Layers, pod: &Layer, key: Key) -> String {
    let Some((origin, value)) = layers.find(pod, key) else {
        return String::new();
    };
    match &value.field {
        Some(PodField::Annotation(name)) => annotation(name),
        Some(PodField::Label(name)) => format!("/metadata/labels/{}", segment(name)),
        Some(PodField::Subdomain) => "/spec/subdomain".to_owned(),
        Some(PodField::Container(_)) => match origin {
            Origin::Environment => variable(subject, &key.environment_name()),
            Origin::HabitatEnvironment => variable(subject, &key.habitat_environment_name()),
            _ => format!("{}/args", subject.field()),
        },
        Some(PodField::Derived(_)) | None => String::new(),
    }
}

/// Returns the JSON pointer of an annotation.
pub(super) fn annotation(name: &str) -> String {
    format!("/metadata/annotations/{}", segment(name))
}

/// Returns the JSON pointer of an environment variable, or an empty string if the container does not set it.
pub(super) fn variable(subject: &Subject, name: &str) -> String {
    let variables = subject.manifest().and_then(|found| found.env.as_deref());
    let mut variables = variables.unwrap_or_default().iter();
    match variables.position(|variable| variable.name == name) {
        Some(index) => format!("{}/env/{index}", subject.field()),
        None => String::new(),
    }
}

/// Returns whether the container runs to completion, and therefore needs no Service or readiness probe.
pub(super) fn runs_to_completion(subject: &Subject, settings: &Settings) -> bool {
    let spec = subject.pod.spec.as_ref();
    let policy = spec.and_then(|spec| spec.restart_policy.as_deref());
    let owners = subject.pod.metadata.owner_references.iter().flatten();
    let init = spec.and_then(|spec| spec.init_containers.as_deref());
    let mut init = init.unwrap_or_default().iter();
    let is_init_container = init.any(|container| {
        // An init container with `restartPolicy: Always` is a sidecar.
        Some(&container.name) == subject.container.as_ref()
            && container.restart_policy.as_deref() != Some("Always")
    });
    settings.once
        || is_init_container
        || policy.is_some_and(|policy| policy != "Always")
        || owners
            .map(|owner| &owner.kind)
            .any(|kind| kind == "Job" || kind == "CronJob")
}

pub(super) fn findings(pod: &Pod, settings: &Settings) -> Vec<Finding> {
    let mut findings = gate_typos(pod);
    if settings.role_label == RoleLabel::Managed && settings.topology == Topology::Standalone {
        let text = "role-label has no effect: the standalone topology has no leader";
        findings.push(
            Finding::violation(Rule::UnusedRoleLabel, text)
                .with_field("/metadata/annotations/kubesup.dev~1role-label")
                .with_suggestion(&[
                    "metadata:",
                    "  annotations:",
                    "    kubesup.dev/topology: leader",
                ]),
        );
    }
    findings
}

fn gate_typos(pod: &Pod) -> Vec<Finding> {
    gates(pod)
        .filter(|gate| gate.starts_with(ANNOTATION_PREFIX) && *gate != HEALTHY_GATE)
        .map(|gate| {
            let text = format!(
                "readiness gate {gate}: kubesup does not set this condition, so the Pod never becomes ready{}",
                keys::hint(gate, [HEALTHY_GATE])
            );
            Finding::violation(Rule::UnknownGate, text)
                .with_field("/spec/readinessGates")
                .with_suggestion(&["readinessGates:", "  - conditionType: kubesup.dev/healthy"])
        })
        .collect()
}
