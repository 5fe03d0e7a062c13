//! Resolves the settings of a container as `kubesup run` does, and converts the errors into findings.

use k8s_openapi::api::core::v1::Pod;
use kubesup_rollout::WorkloadRef;
use kubesup_settings::keys::{self, ANNOTATION_PREFIX};
use kubesup_settings::load::UnknownVariable;
use kubesup_settings::private::Audience;
use kubesup_settings::{
    Key, Layer, Layers, Origin, PodField, Problem, ProblemKind, Settings, resolve,
};
use kubesup_state::pod::{layer, owner};
use kubesup_state::{LocalPod, PodIdentity};
use serde::Serialize;

use crate::finding::Finding;
use crate::rule::Rule;
use crate::subject::Subject;

/// The input of [`resolve_pod`].
#[derive(Debug, Clone)]
pub struct CheckInput<'a> {
    /// The Pod and container to check.
    pub subject: &'a Subject,
    /// The identity of the Pod.
    pub identity: &'a PodIdentity,
    /// All settings layers except the Pod's.
    pub layers: &'a Layers,
    /// The `KUBESUP_` variables that are not settings.
    pub unknown_variables: &'a [UnknownVariable],
}

/// A setting that is in effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct EffectiveSetting {
    /// The name of the setting.
    pub key: &'static str,
    /// The unparsed value.
    pub value: String,
    /// The source of the value.
    pub origin: String,
}

/// The resolved settings of a Pod, and the findings about them.
#[derive(Debug, Clone)]
pub struct ResolvedPod {
    /// The settings, or `None` if they are invalid.
    pub settings: Option<Settings>,
    /// The settings layer of the Pod, or `None` if no container runs kubesup.
    pub pod_layer: Option<Layer>,
    /// Each setting that has a value, with its origin.
    pub effective: Vec<EffectiveSetting>,
    /// The Deployment, StatefulSet or DaemonSet that owns the Pod.
    pub owner: Option<WorkloadRef>,
    /// The name of the service account.
    pub service_account: String,
    /// The findings about the settings.
    pub findings: Vec<Finding>,
}

/// Resolves the settings as `kubesup run` would.
pub fn resolve_pod(input: &CheckInput<'_>) -> ResolvedPod {
    let subject = input.subject;
    let mut resolved = ResolvedPod {
        settings: None,
        pod_layer: None,
        effective: Vec::new(),
        owner: owner(&subject.pod),
        service_account: subject.service_account(),
        findings: Vec::new(),
    };
    let identity = PodIdentity {
        container: subject.container.clone(),
        ..input.identity.clone()
    };
    match LocalPod::from_api(&subject.pod, &identity) {
        Ok(own_pod) => resolve_container(input, &own_pod, &mut resolved),
        Err(error) => {
            let finding = Finding::new(Rule::NoPod, error.to_string()).with_key("containers");
            resolved.findings.push(finding);
        }
    }
    subject.attach_to(&mut resolved.findings);
    resolved
}

fn resolve_container(input: &CheckInput<'_>, own_pod: &LocalPod, resolved: &mut ResolvedPod) {
    let findings = &mut resolved.findings;
    for variable in input.unknown_variables {
        findings.push(Finding::new(Rule::Setting, variable.to_string()).with_key(&variable.name));
    }
    let (pod_layer, ignored) = layer(&input.subject.pod, own_pod, &input.layers.below_pod);
    for annotation in ignored {
        let message = Audience::Trusted.view(&annotation.message);
        findings.push(Finding::new(Rule::Setting, message).with_key(&annotation.name));
    }
    findings.extend(unknown_container_annotations(&input.subject.pod, own_pod));
    match resolve(input.layers, Some(&pod_layer)) {
        Ok(settings) => resolved.settings = Some(settings),
        Err(problems) => {
            let convert = |problem| invalid_setting(input, &pod_layer, problem);
            findings.extend(problems.iter().map(convert));
        }
    }
    let effective = resolve::effective(input.layers, Some(&pod_layer)).into_iter();
    resolved.effective = effective
        .map(|(key, value, origin)| EffectiveSetting {
            key: key.name(),
            value,
            origin,
        })
        .collect();
    resolved.pod_layer = Some(pod_layer);
}

fn invalid_setting(input: &CheckInput<'_>, pod_layer: &Layer, problem: &Problem) -> Finding {
    let finding = Finding::new(Rule::Setting, problem.to_string());
    match problem.kind {
        ProblemKind::InvalidValue(key) => Finding {
            key: key_of(input, pod_layer, key),
            ..finding
        },
        ProblemKind::ServiceRequired => finding.with_setting(Key::Service),
        ProblemKind::SettingsFile => finding,
    }
}

/// Returns the annotation, label, variable or field that sets `key`, or `None` if the value is not from the Pod.
fn key_of(input: &CheckInput<'_>, pod_layer: &Layer, key: Key) -> Option<String> {
    let (origin, value) = input.layers.find(pod_layer, key)?;
    match value.field.as_ref()? {
        PodField::Annotation(name) => Some(name.clone()),
        PodField::Label(name) => Some((*name).to_owned()),
        PodField::Subdomain => Some("subdomain".to_owned()),
        PodField::Container(_) => Some(match origin {
            Origin::Environment => key.environment_name(),
            Origin::HabitatEnvironment => key.habitat_environment_name(),
            _ => input.subject.flags_field(),
        }),
        PodField::Derived(_) => None,
    }
}

/// Reports `<container>.kubesup.dev/<key>` annotations that name an unknown container. Every kubesup ignores them.
fn unknown_container_annotations(pod: &Pod, own_pod: &LocalPod) -> Vec<Finding> {
    let names: Vec<&str> = kubesup_state::pod::containers(pod)
        .map(|container| container.name.as_str())
        .collect();
    let marker = format!(".{ANNOTATION_PREFIX}");
    own_pod
        .annotations
        .keys()
        .filter_map(|annotation| Some((annotation, annotation.split_once(&marker)?.0)))
        .filter(|(_, container)| !names.contains(container))
        .map(|(annotation, container)| {
            let hint = keys::hint(container, names.iter().copied());
            let text =
                format!("annotation {annotation}: the Pod has no container {container}{hint}");
            Finding::new(Rule::MisplacedAnnotation, text).with_key(annotation)
        })
        .collect()
}
