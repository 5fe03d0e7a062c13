//! Owns what `kubesup check` finds: everything that is wrong with a Pod, its package and what is beside it, with what to do, and what is
//! well. Pure: it is given what was seen, and never looks itself.

mod annotations;
mod grace;
mod network;
mod objects;
mod package;
mod pod;
mod probes;
pub mod rbac;
mod report;
mod rights;
mod rule;
mod sarif;
mod services;
mod started;
mod subject;
#[cfg(test)]
mod tests;
mod text;
mod volumes;
mod written;

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use serde::Serialize;

use crate::rbac::{Admission, Facts};
use kubesup_common::settings::{Label, Layers, Settings, load, resolve};
use kubesup_state::pod::layer;
use kubesup_state::{OwnPod, PodIdentity};

pub use grace::PostStop;
pub use objects::chosen;
pub use package::{Configured, Seen, configured, odd, unreadable};
pub use report::{Format, Report};
pub use rights::{Review, granted, reviewed};
pub use rule::Rule;
pub use services::name_service;
pub use started::Started;
pub use subject::{Subject, subjects};
pub use written::{Manifests, Written, pointer};

/// One thing that was looked at.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct Finding {
    /// What was looked for.
    pub rule: Rule,
    /// How it is.
    pub severity: Severity,
    /// `StatefulSet shop/demo`; empty where it is about no object.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub object: String,
    /// Where.
    #[serde(flatten)]
    pub place: Place,
    /// What is so, in one line.
    pub problem: String,
    /// Lines for the manifest, or another remedy; empty when there is nothing to do.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remedy: Vec<String>,
}

/// Where something is.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize)]
pub struct Place {
    /// The field of the object, as a JSON pointer.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub field: String,
    /// The file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The line of the file; of a text in the field while there is no file. Counted from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
}

/// How bad a finding is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// It does not work so.
    Error,
    /// It works, but probably not as meant; or it could not be told.
    Warning,
    /// It is well.
    Ok,
}

impl Severity {
    /// The worst first.
    const ALL: [Severity; 3] = [Severity::Error, Severity::Warning, Severity::Ok];

    /// As findings show it.
    pub fn name(self) -> &'static str {
        match self {
            Severity::Error => "error",
            Severity::Warning => "warning",
            Severity::Ok => "ok",
        }
    }
}

impl Finding {
    /// What the rule says is so.
    pub fn bad(rule: Rule, problem: impl Into<String>) -> Finding {
        Finding {
            rule,
            severity: rule.severity(),
            object: String::new(),
            place: Place::default(),
            problem: problem.into(),
            remedy: Vec::new(),
        }
    }

    /// What the rule looks for is not so.
    pub fn ok(rule: Rule, text: impl Into<String>) -> Finding {
        Finding {
            severity: Severity::Ok,
            ..Finding::bad(rule, text)
        }
    }

    /// It is about this object.
    pub fn of(mut self, object: impl Into<String>) -> Finding {
        self.object = object.into();
        self
    }

    /// It is about this field of the object.
    pub fn at(mut self, field: impl Into<String>) -> Finding {
        self.place.field = field.into();
        self
    }

    /// It is in this file.
    pub fn in_file(mut self, file: impl Into<String>, line: Option<usize>) -> Finding {
        self.place.file = Some(file.into());
        self.place.line = line;
        self
    }

    /// What to do.
    pub fn add<T: AsRef<str>>(mut self, lines: &[T]) -> Finding {
        self.remedy = lines.iter().map(|line| line.as_ref().to_owned()).collect();
        self
    }

    /// With its object, for those who show nothing else of it.
    pub fn line(&self) -> String {
        if self.object.is_empty() {
            return self.problem.clone();
        }
        format!("{}: {}", self.object, self.problem)
    }
}

/// What was seen of the other objects, most by their names. `None`: could not be told.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Inventory {
    /// ConfigMaps.
    pub config_maps: Option<BTreeSet<String>>,
    /// Whether a label chooses any ConfigMap. One that could not be looked for is not in it.
    pub labels: BTreeMap<Label, bool>,
    /// Secrets.
    pub secrets: Option<BTreeSet<String>>,
    /// Services by `namespace/name`; `None`: there is none. One that could not be looked at is not in it.
    pub services: BTreeMap<String, Option<Service>>,
    /// Services of the own namespace that select the Pod.
    pub selecting: Vec<String>,
    /// Whether there are EndpointSlices of the own Service.
    pub has_slices: Option<bool>,
    /// What the package wants of each bind, by the bind's name.
    pub wanted_exports: BTreeMap<String, Vec<String>>,
    /// Leases.
    pub leases: Option<BTreeSet<String>>,
    /// Leases of other groups of the own Service.
    pub other_groups: BTreeSet<String>,
    /// Admission policies, and the accounts that they may hold for.
    pub admission: Option<Admission>,
    /// `NetworkPolicies` of the own namespace; none where they may not be read.
    pub network_policies: Vec<NetworkPolicy>,
}

/// What is checked.
#[derive(Debug, Clone)]
pub struct Given<'a> {
    /// The own Pod and container.
    pub subject: &'a Subject,
    /// Who we are.
    pub identity: &'a PodIdentity,
    /// All settings but the Pod's.
    pub layers: &'a Layers,
    /// What is wrong with the environment's names, one line each.
    pub unknown_variables: &'a [String],
}

/// One setting in force.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Effective {
    /// Its name.
    pub key: &'static str,
    /// As it was written.
    pub value: String,
    /// Where.
    pub origin: String,
}

/// What the own Pod makes of the settings, and everything that is wrong with it.
#[derive(Debug, Clone)]
pub struct Resolved {
    /// The settings; `None` when there are problems with them.
    pub settings: Option<Settings>,
    /// Each setting that has a value, with its origin.
    pub effective: Vec<Effective>,
    /// What the Pod asks for beside them.
    pub facts: Facts,
    /// The service account.
    pub service_account: String,
    /// What was found.
    pub findings: Vec<Finding>,
}

/// Resolves the settings as `kubesup run` would, and checks what can be told from the Pod alone.
pub fn resolve_pod(given: &Given<'_>) -> Resolved {
    let subject = given.subject;
    let pod = &subject.pod;
    let mut findings: Vec<Finding> = given
        .unknown_variables
        .iter()
        .map(|line| Finding::bad(Rule::UnknownVariable, line).at(pod::variable(subject, line)))
        .collect();
    let mut resolved = Resolved {
        settings: None,
        effective: Vec::new(),
        facts: pod::facts(pod),
        service_account: pod::service_account(pod),
        findings: Vec::new(),
    };
    let identity = PodIdentity {
        container: subject.container.clone(),
        ..given.identity.clone()
    };
    match OwnPod::from_api(pod, &identity) {
        Err(problem) => findings.push(
            Finding::bad(Rule::WhichContainer, problem)
                .at("/spec/containers")
                .add(&[
                    "env:",
                    "  - {name: KUBESUP_CONTAINER, value: NAME}",
                    "or name it here: --container NAME",
                ]),
        ),
        Ok(own) => {
            let (pod_layer, unknown) = layer(pod, &own, &given.layers.below_pod);
            findings.extend(unknown.into_iter().map(|line| {
                let field = pod::field_of(subject, &line);
                Finding::bad(Rule::UnknownAnnotation, line).at(field)
            }));
            findings.extend(pod::annotations_of_no_container(pod, &own));
            resolved.effective = effective(given.layers, &pod_layer);
            match resolve(given.layers, Some(&pod_layer)) {
                Err(problems) => findings.extend(problems.iter().map(|problem| {
                    Finding::bad(Rule::WrongSetting, problem.to_string())
                        .at(pod::field_of(subject, &problem.place))
                })),
                Ok(settings) => {
                    findings.extend(pod::findings(pod, &settings));
                    findings.extend(probes::findings(subject, &settings));
                    findings.extend(grace::of_probes(subject, &settings));
                    findings.extend(volumes::root(subject, &settings));
                    findings.extend(volumes::cache(subject, &settings));
                    resolved.settings = Some(settings);
                }
            }
        }
    }
    subject.own(&mut findings);
    resolved.findings = findings;
    resolved
}

fn effective(layers: &Layers, pod: &kubesup_common::settings::Layer) -> Vec<Effective> {
    let all = resolve::effective(layers, Some(pod)).into_iter();
    all.map(|(key, value, origin)| Effective {
        key: key.name(),
        value,
        origin,
    })
    .collect()
}

/// Checks the Pod against what is beside it: whether what the settings name is there and fits, the token, the stop.
pub fn surroundings(
    subject: &Subject,
    settings: &Settings,
    namespace: &str,
    seen: &Inventory,
    post_stop: PostStop,
) -> Vec<Finding> {
    let mut findings = volumes::token(subject, seen)
        .into_iter()
        .collect::<Vec<_>>();
    findings.push(grace::finding(subject, settings, post_stop, seen));
    findings.extend(objects::findings(subject, settings, namespace, seen));
    subject.own(&mut findings);
    findings
}

/// Whether a Service's selector selects the Pod, with the labels that controllers give it.
pub fn selects(service: &Service, pod: &Pod) -> bool {
    let spec = service.spec.as_ref();
    let selector = spec.and_then(|spec| spec.selector.as_ref());
    selector.is_some_and(|selector| !selector.is_empty())
        && services::unmet(service, pod).is_empty()
}

/// Settings that the manifests say where nobody reads them.
pub fn misplaced(manifests: &Manifests) -> Vec<Finding> {
    annotations::findings(manifests)
}

/// Lines for `KUBESUP_` variables that are no setting.
pub fn unknown_variables(environment: &BTreeMap<String, String>) -> Vec<String> {
    load::environment(environment).1
}
