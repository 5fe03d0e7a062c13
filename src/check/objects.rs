//! Checks the objects that the settings require: ConfigMaps, Secrets, Services and the StatefulSet.

use std::collections::BTreeSet;

use k8s_openapi::api::apps::v1::StatefulSet;
use kubesup_settings::{Key, Label, ObjectKind, ObjectRef, Settings};
use kubesup_state::{Replicas, pod};
use kubesup_state::{Warning, WarningKind};

use super::{Finding, Inventory, Rule, Subject, rollout, services, volumes};

pub(super) fn findings(
    subject: &Subject,
    settings: &Settings,
    namespace: &str,
    inventory: &Inventory,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (key, kind, object) in references(settings) {
        let existing = match kind {
            ObjectKind::ConfigMap => &inventory.config_maps,
            ObjectKind::Secret => &inventory.secrets,
        };
        let found = match object.label() {
            Some(label) => Some(check_label(label, namespace, inventory)),
            None => reference(kind, object, namespace, existing),
        };
        let field = format!("/metadata/annotations/kubesup.dev~1{}", key.name());
        findings.extend(found.map(|found| found.with_field(field)));
    }
    findings.extend(also_mounted(subject, settings));
    findings.extend(min_members(
        subject,
        settings,
        inventory.stateful_set.as_ref(),
    ));
    findings.extend(services::findings(subject, settings, namespace, inventory));
    findings.extend(rollout::state(settings, namespace, &inventory.config_maps));
    findings.extend(other_groups(settings, namespace, &inventory.other_groups));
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
        let is_listed = all
            .iter()
            .any(|(_, other_kind, other)| (*other_kind, *other) == (kind, object));
        if !is_listed {
            all.push((key, kind, object));
        }
    }
    all
}

/// Warns about each watched object that the container also mounts. The kubelet updates a volume later than kubesup
/// reloads the program.
fn also_mounted(subject: &Subject, settings: &Settings) -> Vec<Finding> {
    let references = references(settings).into_iter();
    let reloading = references.filter(|(key, ..)| !matches!(key, Key::Hooks | Key::Env));
    let finding = |(key, kind, object): (Key, ObjectKind, &ObjectRef)| {
        let name = object.name()?;
        let path = volumes::mount_path(subject, kind, name)?;
        let (kind, key) = (kind.name(), key.name());
        let text = format!(
            "{kind} {name} is in kubesup.dev/{key} and is also mounted at {path}: kubesup reloads the program \
             before the kubelet updates the volume"
        );
        let finding = Finding::violation(Rule::AlsoMounted, text)
            .with_field(format!("/metadata/annotations/kubesup.dev~1{key}"));
        Some(finding.with_suggestion(&[
            format!("if the program reads the volume, use this annotation instead: kubesup.dev/watch: {path}"),
            "otherwise, remove the volume mount".to_owned(),
        ]))
    };
    reloading.filter_map(finding).collect()
}

/// Checks that the group can reach `min-members`.
fn min_members(
    subject: &Subject,
    settings: &Settings,
    set: Option<&StatefulSet>,
) -> Option<Finding> {
    let replicas = set.and_then(|set| Replicas::of(set).count());
    let needed = settings.min_members.resolve(replicas);
    let is_parallel = |set: &StatefulSet| {
        set.spec
            .iter()
            .any(|spec| spec.pod_management_policy.as_deref() == Some("Parallel"))
    };
    let (cause, suggestion) = if needed.is_some_and(|needed| needed <= 1) {
        return None;
    } else if needed.is_none() && pod::stateful_set(&subject.pod).is_none() {
        (
            "only a StatefulSet provides the replica count",
            "set min-members to a number",
        )
    } else if settings.service.is_none() {
        (
            "the group contains only this Pod",
            "kubesup.dev/service: NAME",
        )
    } else if !is_parallel(set?) {
        (
            "with OrderedReady, Kubernetes creates the second Pod only after the first Pod is ready",
            "spec: {podManagementPolicy: Parallel}",
        )
    } else if needed > replicas && replicas != Some(0) {
        (
            "the StatefulSet has too few replicas",
            "increase replicas, or reduce min-members",
        )
    } else {
        return None;
    };
    let text = format!("min-members blocks startup: {cause}");
    let finding = Finding::violation(Rule::MinMembers, text).with_suggestion(&[suggestion]);
    Some(finding.with_field("/metadata/annotations/kubesup.dev~1min-members"))
}

/// Checks whether the label selects a ConfigMap. An empty result is valid but often indicates a typo.
fn check_label(label: &Label, namespace: &str, inventory: &Inventory) -> Finding {
    let text = |tail: &str| format!("label {label}: {tail} ConfigMap in namespace {namespace}");
    if inventory.matched_labels.contains(label) {
        Finding::ok(Rule::LabelUnmatched, text("selects a"))
    } else {
        let labels = label.to_string().replace(',', " ");
        let suggestion = format!("kubectl label configmap NAME {labels} -n {namespace}");
        Finding::violation(Rule::LabelUnmatched, text("selects no")).with_suggestion(&[suggestion])
    }
}

/// Returns the warnings about conflicting files and invalid directories.
pub fn file_conflicts(warnings: &[Warning]) -> Vec<Finding> {
    warnings
        .iter()
        .filter(|warning| warning.kind == WarningKind::ServiceFile)
        .map(|warning| Finding::violation(Rule::FileConflict, warning.message.clone()))
        .collect()
}

fn reference(
    kind: ObjectKind,
    object: &ObjectRef,
    namespace: &str,
    existing: &BTreeSet<String>,
) -> Option<Finding> {
    let (kind_name, name) = (kind.name(), object.name()?);
    let exists = existing.contains(name);
    let text = |tail: &str| format!("{kind_name} {namespace}/{name}: {tail}");
    Some(match (exists, object.optional) {
        (true, _) => Finding::ok(Rule::ObjectMissing, text("found")),
        (false, true) => Finding::ok(Rule::ObjectMissing, text("not found (optional)")),
        (false, false) => {
            let create = match kind {
                ObjectKind::ConfigMap => format!("kubectl create configmap {name} -n {namespace}"),
                ObjectKind::Secret => {
                    format!("kubectl create secret generic {name} -n {namespace}")
                }
            };
            let optional = format!("or mark the object as optional in the annotation: {name}?");
            let text = text("not found, which blocks startup");
            Finding::violation(Rule::ObjectMissing, text).with_suggestion(&[create, optional])
        }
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
    if names.is_empty() {
        return None;
    }
    let text = format!(
        "another group has a Lease for this Service ({}): each group elects a separate leader but counts all \
         endpoints as members",
        names.join(", ")
    );
    let finding = Finding::violation(Rule::SharedService, text)
        .with_object(format!("Service {namespace}/{service}"))
        .with_suggestion(&["use a separate Service for each group: kubesup.dev/service: NAME"]);
    Some(finding)
}
