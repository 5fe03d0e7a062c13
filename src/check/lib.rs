//! Validates a Pod, its package and its related objects for `kubesup check`.
//!
//! The caller supplies all inputs, so this module performs no I/O.

mod annotations;
mod entrypoint;
mod grace;
pub mod injected;
mod objects;
mod package;
mod permissions;
mod pod;
mod probes;
pub mod rbac;
mod report;
mod rollout;
mod rule;
mod sarif;
mod services;
mod source_map;
mod subject;
#[cfg(test)]
mod tests;
mod text;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};

pub use entrypoint::Entrypoint;
pub use grace::PostStop;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, Service, ServiceAccount};
use kubesup_settings::load::UnknownVariable;
use kubesup_settings::private::Audience;
use kubesup_settings::{Key, Label, Layer, Layers, Problem, ProblemKind, Settings, resolve};
use kubesup_state::pod::layer;
use kubesup_state::{LocalPod, PodIdentity};
pub use objects::file_conflicts;
pub use package::{
    Completeness, PackageInput, check_package, directory_errors, directory_warnings,
};
pub use permissions::granted;
pub use report::{Format, Report};
pub use rule::Rule;
use serde::Serialize;
pub use source_map::{Manifests, SourceObject, pointer};
pub use subject::{Subject, subjects};
pub use volumes::missing_token;

use crate::rbac::PodFeatures;

/// The result of a single check.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct Finding {
    /// The rule that produced the finding.
    pub rule: Rule,
    /// The severity of the finding.
    pub severity: Severity,
    /// The affected object, such as `StatefulSet shop/demo`. Empty if no object is affected.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub object: String,
    /// The location of the finding.
    #[serde(flatten)]
    pub place: Location,
    /// A single-line description.
    pub message: String,
    /// The suggested fix, often as manifest lines. Empty if no action is needed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub suggestion: Vec<String>,
}

/// The location of a finding.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize)]
pub struct Location {
    /// The field of the object, as a JSON pointer.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub field: String,
    /// The path of the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The 1-based line in the file. Until `file` is set, the line within the field's string value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
}

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// The configuration does not work.
    Error,
    /// The configuration works but is probably a mistake, or the check was inconclusive.
    Warning,
    /// The check passed.
    Ok,
}

impl Severity {
    /// All severities, most severe first.
    const ALL: [Severity; 3] = [Severity::Error, Severity::Warning, Severity::Ok];

    /// Returns the name used in reports.
    pub fn name(self) -> &'static str {
        match self {
            Severity::Error => "error",
            Severity::Warning => "warning",
            Severity::Ok => "ok",
        }
    }
}

impl Finding {
    /// Creates a finding for a violated rule, with the rule's severity.
    pub fn violation(rule: Rule, message: impl Into<String>) -> Finding {
        Finding {
            rule,
            severity: rule.severity(),
            object: String::new(),
            place: Location::default(),
            message: message.into(),
            suggestion: Vec::new(),
        }
    }

    /// Creates a finding for a check that passed.
    pub fn ok(rule: Rule, text: impl Into<String>) -> Finding {
        Finding {
            severity: Severity::Ok,
            ..Finding::violation(rule, text)
        }
    }

    /// Sets the affected object.
    #[must_use]
    pub fn with_object(mut self, object: impl Into<String>) -> Finding {
        self.object = object.into();
        self
    }

    /// Sets the affected field.
    #[must_use]
    pub fn with_field(mut self, field: impl Into<String>) -> Finding {
        self.place.field = field.into();
        self
    }

    /// Sets the file and line.
    #[must_use]
    pub fn in_file(mut self, file: impl Into<String>, line: Option<usize>) -> Finding {
        self.place.file = Some(file.into());
        self.place.line = line;
        self
    }

    /// Sets the suggested fix.
    #[must_use]
    pub fn with_suggestion<T: AsRef<str>>(mut self, lines: &[T]) -> Finding {
        self.suggestion = lines.iter().map(|line| line.as_ref().to_owned()).collect();
        self
    }

    /// Returns the message, prefixed with the object if known.
    pub fn line(&self) -> String {
        if self.object.is_empty() {
            return self.message.clone();
        }
        format!("{}: {}", self.object, self.message)
    }
}

/// The objects in the manifests that are related to the Pod, mostly by name.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Inventory {
    /// The names of the ConfigMaps.
    pub config_maps: BTreeSet<String>,
    /// The labels in the settings that select at least one ConfigMap.
    pub matched_labels: BTreeSet<Label>,
    /// The names of the Secrets.
    pub secrets: BTreeSet<String>,
    /// The Services, by `namespace/name`.
    pub services: BTreeMap<String, Service>,
    /// The Services in the Pod's namespace that select the Pod.
    pub selecting_services: Vec<String>,
    /// The exports that the package requires, by bind name.
    pub required_exports: BTreeMap<String, Vec<String>>,
    /// The StatefulSet that owns the Pod.
    pub stateful_set: Option<StatefulSet>,
    /// The Leases of other groups that use the Pod's Service.
    pub other_groups: BTreeSet<String>,
    /// The service accounts in the Pod's namespace.
    pub accounts: Vec<ServiceAccount>,
}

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
    /// The Services that select the Pod, for suggested fixes.
    pub selecting_services: &'a [String],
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

/// The resolved settings of a Pod, and the findings about the Pod.
#[derive(Debug, Clone)]
pub struct ResolvedPod {
    /// The settings, or `None` if they are invalid.
    pub settings: Option<Settings>,
    /// Each setting that has a value, with its origin.
    pub effective: Vec<EffectiveSetting>,
    /// The features that the Pod spec enables in addition to the settings.
    pub features: PodFeatures,
    /// The name of the service account.
    pub service_account: String,
    /// The findings about the Pod.
    pub findings: Vec<Finding>,
}

/// Resolves the settings as `kubesup run` would, and runs the checks that need only the Pod.
pub fn resolve_pod(input: &CheckInput<'_>) -> ResolvedPod {
    let subject = input.subject;
    let pod = &subject.pod;
    let mut findings: Vec<Finding> = input
        .unknown_variables
        .iter()
        .map(|variable| {
            Finding::violation(Rule::UnknownVariable, variable.to_string())
                .with_field(pod::variable(subject, &variable.name))
        })
        .collect();
    let mut resolved = ResolvedPod {
        settings: None,
        effective: Vec::new(),
        features: pod::features(pod),
        service_account: pod::service_account(pod),
        findings: Vec::new(),
    };
    if let Some(reason) = &subject.not_injected {
        let finding = Finding::violation(
            Rule::NotInjected,
            format!("kubesup is not injected: {reason}"),
        );
        resolved
            .findings
            .push(finding.with_field("/metadata/labels/kubesup.dev~1inject"));
        subject.attach_to(&mut resolved.findings);
        return resolved;
    }
    let identity = PodIdentity {
        container: subject.container.clone(),
        ..input.identity.clone()
    };
    match LocalPod::from_api(pod, &identity) {
        Err(problem) => findings.push(
            Finding::violation(Rule::AmbiguousContainer, problem.to_string())
                .with_field("/spec/containers")
                .with_suggestion(&[
                    "env:",
                    "  - {name: KUBESUP_CONTAINER, value: NAME}",
                    "or pass --container NAME",
                ]),
        ),
        Ok(own_pod) => {
            let (pod_layer, ignored) = layer(pod, &own_pod, &input.layers.below_pod);
            findings.extend(ignored.into_iter().map(|annotation| {
                let key = annotation.name.rsplit('/').next().and_then(Key::from_name);
                let rule = if key.is_some() && pod_layer.injection.is_some() {
                    Rule::InvalidSetting
                } else {
                    Rule::UnknownAnnotation
                };
                Finding::violation(rule, Audience::Trusted.view(&annotation.message))
                    .with_field(pod::annotation(&annotation.name))
            }));
            findings.extend(pod::unknown_container_annotations(pod, &own_pod));
            resolved.effective = effective(input.layers, &pod_layer);
            match resolve(input.layers, Some(&pod_layer)) {
                Err(problems) => {
                    for problem in &problems {
                        findings.push(invalid_setting(input, &pod_layer, problem));
                    }
                }
                Ok(settings) if settings.injection.is_some() => {
                    findings.extend(pod::findings(pod, &settings));
                    findings.extend(injected::findings(subject, &settings, &pod_layer));
                    resolved.settings = Some(settings);
                }
                Ok(settings) => {
                    findings.extend(pod::findings(pod, &settings));
                    findings.extend(probes::findings(subject, &settings));
                    findings.extend(rollout::unset(subject, &settings, input.layers, &pod_layer));
                    findings.extend(grace::check_probes(subject, &settings));
                    findings.extend(volumes::root(subject, &settings));
                    findings.extend(volumes::cache(subject, &settings));
                    resolved.settings = Some(settings);
                }
            }
        }
    }
    subject.attach_to(&mut findings);
    resolved.findings = findings;
    resolved
}

fn invalid_setting(input: &CheckInput<'_>, pod_layer: &Layer, problem: &Problem) -> Finding {
    let finding = Finding::violation(Rule::InvalidSetting, problem.to_string());
    match problem.kind {
        ProblemKind::InvalidValue(key) => {
            finding.with_field(pod::field_of(input.subject, input.layers, pod_layer, key))
        }
        ProblemKind::ServiceRequired => {
            match services::service_suggestion(input.selecting_services) {
                Some(lines) => finding.with_suggestion(&lines),
                None => finding,
            }
        }
        ProblemKind::SettingsFile => finding,
    }
}

fn effective(layers: &Layers, pod: &Layer) -> Vec<EffectiveSetting> {
    let all = resolve::effective(layers, Some(pod)).into_iter();
    all.map(|(key, value, origin)| EffectiveSetting {
        key: key.name(),
        value,
        origin,
    })
    .collect()
}

/// Checks the objects that the settings reference, the service account token and the grace period.
pub fn related_objects(
    subject: &Subject,
    settings: &Settings,
    namespace: &str,
    inventory: &Inventory,
    post_stop: PostStop,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    if settings.uses_api_server() {
        findings.extend(missing_token(subject, &inventory.accounts));
    }
    // An injected kubesup leaves the shutdown to the kubelet.
    if settings.injection.is_none() {
        findings.push(grace::finding(subject, settings, post_stop, inventory));
    }
    findings.extend(injected::mounted_config_maps(
        settings, namespace, inventory,
    ));
    if let Some(missing) = injected::missing_canary_objects(settings, namespace, inventory) {
        findings.push(missing);
    } else if settings.uses_api_server() {
        findings.extend(objects::findings(subject, settings, namespace, inventory));
    }
    subject.attach_to(&mut findings);
    findings
}

/// Returns the names of the Services that select the Pod in `namespace`, allowing for labels that controllers add.
pub fn selecting_services(services: &[Service], pod: &Pod, namespace: &str) -> Vec<String> {
    let selects = |service: &&Service| {
        let service_namespace = service.metadata.namespace.as_deref().unwrap_or(namespace);
        let spec = service.spec.as_ref();
        let selector = spec.and_then(|spec| spec.selector.as_ref());
        service_namespace == namespace
            && selector.is_some_and(|selector| !selector.is_empty())
            && services::unmet(service, pod).is_empty()
    };
    let selecting = services.iter().filter(selects);
    selecting
        .filter_map(|service| service.metadata.name.clone())
        .collect()
}

/// Reports settings in locations that kubesup does not read.
pub fn misplaced_settings(manifests: &Manifests) -> Vec<Finding> {
    annotations::findings(manifests)
}
