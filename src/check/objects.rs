//! Checks the objects that the settings require: ConfigMaps, Secrets, the Lease and admission policies.

use std::collections::BTreeSet;

use super::{Finding, Inventory, Rule, Subject, network, services};
use crate::rbac::{self, ACCOUNT, Admission, LEASE_WRITES, Policy, Verdict, lease_name};
use kubesup_common::settings::{Key, Label, ObjectKind, ObjectRef, Settings, Topology};

pub(super) fn findings(
    subject: &Subject,
    settings: &Settings,
    namespace: &str,
    seen: &Inventory,
) -> Vec<Finding> {
    let pod = &subject.pod;
    let mut findings = Vec::new();
    for (key, kind, object) in references(settings) {
        let known = match kind {
            ObjectKind::ConfigMap => &seen.config_maps,
            ObjectKind::Secret => &seen.secrets,
        };
        let found = match object.label() {
            Some(label) => labelled(label, namespace, seen.labels.get(label)),
            None => reference(kind, object, namespace, known.as_ref()),
        };
        let field = format!("/metadata/annotations/kubesup.dev~1{}", key.name());
        findings.extend(found.map(|found| found.at(field)));
    }
    findings.extend(services::findings(subject, settings, namespace, seen));
    let network = network::finding(pod, settings, namespace, &seen.network_policies);
    findings.extend(network);
    if settings.topology == Topology::Leader {
        findings.extend(lease(settings, namespace, seen.leases.as_ref()));
    }
    findings.extend(other_groups(settings, namespace, &seen.other_groups));
    let rules = rbac::rules(settings, super::pod::facts(pod));
    let account = super::pod::service_account(pod);
    let admission = seen.admission.as_ref();
    findings.extend(
        rbac::policies(&rules)
            .filter_map(|narrows| policy(narrows, &account, namespace, admission)),
    );
    findings
}

/// Returns each referenced object once, with the first setting that references the object.
fn references(settings: &Settings) -> Vec<(Key, ObjectKind, &ObjectRef)> {
    let live = [
        (Key::Config, &settings.config),
        (Key::Hooks, &settings.hooks),
        (Key::Templates, &settings.templates),
    ];
    let config_maps = live.into_iter().flat_map(|(key, objects)| {
        let objects = objects.iter();
        objects.map(move |object| (key, ObjectKind::ConfigMap, object))
    });
    let secrets = settings.secrets.iter();
    let secrets = secrets.map(|object| (Key::Secrets, ObjectKind::Secret, object));
    let files = settings
        .files
        .iter()
        .map(|files| (Key::Files, files.kind, &files.object));
    let env = settings
        .env
        .iter()
        .map(|env| (Key::Env, env.kind, &env.object));
    let mut all: Vec<(Key, ObjectKind, &ObjectRef)> = Vec::new();
    for (key, kind, object) in config_maps.chain(secrets).chain(files).chain(env) {
        if !all
            .iter()
            .any(|(_, other, known)| (*other, *known) == (kind, object))
        {
            all.push((key, kind, object));
        }
    }
    all
}

/// Checks whether the label selects a ConfigMap. An empty result is valid but often indicates a typo.
fn labelled(label: &Label, namespace: &str, found: Option<&bool>) -> Option<Finding> {
    let text = |tail: &str| format!("label {label}: {tail} ConfigMap in namespace {namespace}");
    Some(if *found? {
        Finding::ok(Rule::LabelUnmatched, text("selects a"))
    } else {
        let remedy = format!("kubectl label configmap NAME {label} -n {namespace}");
        Finding::bad(Rule::LabelUnmatched, text("selects no")).add(&[remedy])
    })
}

/// What does not fit of the ConfigMaps that labels choose, of all that a [`View`](kubesup_state::View) warns of.
pub fn chosen(warnings: &[String]) -> Vec<Finding> {
    let chosen = warnings.iter().filter(|line| line.starts_with("label"));
    chosen
        .map(|line| Finding::bad(Rule::ChosenFiles, line.clone()))
        .collect()
}

fn reference(
    kind: ObjectKind,
    object: &ObjectRef,
    namespace: &str,
    known: Option<&BTreeSet<String>>,
) -> Option<Finding> {
    let (what, name) = (kind.name(), object.name()?);
    let there = known?.contains(name);
    let text = |tail: &str| format!("{what} {namespace}/{name}: {tail}");
    Some(match (there, object.optional) {
        (true, _) => Finding::ok(Rule::ObjectMissing, text("found")),
        (false, true) => Finding::ok(
            Rule::ObjectMissing,
            text("not found (optional)"),
        ),
        (false, false) => {
            let create = match kind {
                ObjectKind::ConfigMap => format!("kubectl create configmap {name} -n {namespace}"),
                ObjectKind::Secret => {
                    format!("kubectl create secret generic {name} -n {namespace}")
                }
            };
            let optional =
                format!("or mark the object as optional in the annotation: {name}?");
            let text = text("not found, which blocks startup");
            Finding::bad(Rule::ObjectMissing, text).add(&[create, optional])
        }
    })
}

fn lease(
    settings: &Settings,
    namespace: &str,
    known: Option<&BTreeSet<String>>,
) -> Option<Finding> {
    let name = lease_name(settings.service.as_ref()?, &settings.group);
    let object = format!("Lease {namespace}/{name}");
    Some(if known?.contains(&name) {
        Finding::ok(Rule::LeaseMissing, format!("{object}: found"))
    } else {
        let text = format!("{object}: not found, and kubesup does not create Leases");
        Finding::bad(Rule::LeaseMissing, text)
            .at("/metadata/annotations/kubesup.dev~1topology")
            .add(&[
                "apiVersion: coordination.k8s.io/v1",
                "kind: Lease",
                &format!("metadata: {{name: {name}, namespace: {namespace}}}"),
            ])
    })
}

/// Checks the admission policy for a permission that RBAC cannot restrict.
fn policy(
    policy: &Policy,
    account: &str,
    namespace: &str,
    seen: Option<&Admission>,
) -> Option<Finding> {
    let right = format!(
        "{} on {}",
        policy.right.verbs.join(", "),
        policy.right.qualified()
    );
    let warning = |text: String| {
        let text = format!("{text}: any client with this Pod's token {}", policy.without);
        Finding::bad(Rule::AdmissionPolicy, text)
            .at("/spec/serviceAccountName")
            .add(&["kubesup rbac prints the policy together with the Role"])
    };
    let Some(seen) = seen else {
        // If the policies cannot be read, warn only about permissions on Pods.
        return (policy.right.resource != LEASE_WRITES.resource).then(|| {
            let text = format!(
                "cannot determine whether a ValidatingAdmissionPolicy restricts {right}"
            );
            Finding::bad(Rule::AdmissionPolicy, text)
        });
    };
    let (key, value) = ACCOUNT;
    let account_line = format!("ServiceAccount {namespace}/{account}");
    Some(match policy.judge(seen, account) {
        Verdict::Narrowed(name) => Finding::ok(
            Rule::AdmissionPolicy,
            format!("ValidatingAdmissionPolicy {name} restricts {right}"),
        ),
        Verdict::Missing => warning(format!(
            "no ValidatingAdmissionPolicy restricts {right}"
        )),
        Verdict::Other(name) => warning(format!(
            "ValidatingAdmissionPolicy {name} differs from the policy that this kubesup version uses to restrict \
             {right}"
        )),
        Verdict::Unbound(name) => warning(format!(
            "no ValidatingAdmissionPolicyBinding enforces {name} for service accounts with the label {key}: {value}"
        )),
        Verdict::Unlabelled => warning(format!(
            "{account_line} lacks the label {key}: {value}, so the policy for {right} does not apply"
        )),
        Verdict::AccountUnknown => warning(format!(
            "{account_line} was not found, and the policy for {right} applies only to accounts with the label \
             {key}: {value}"
        )),
    })
}

/// Warns if groups share a Service, because every endpoint of the Service counts as a member of each group.
fn other_groups(
    settings: &Settings,
    namespace: &str,
    others: &BTreeSet<String>,
) -> Option<Finding> {
    let service = settings.service.as_ref()?;
    let names: Vec<&str> = others.iter().map(String::as_str).collect();
    (!names.is_empty()).then(|| {
        let text = format!(
            "another group has a Lease for this Service ({}): each group elects a separate leader but counts all \
             endpoints as members",
            names.join(", ")
        );
        Finding::bad(Rule::OtherGroup, text)
            .of(format!("Service {namespace}/{service}"))
            .add(&["use a separate Service for each group: kubesup.dev/service: NAME"])
    })
}
