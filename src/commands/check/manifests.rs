//! Runs `kubesup check` on local manifests.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_check::rbac::{self, Grants};
use kubesup_check::{Finding, Inventory, Manifests, PostStop, Report, injected};
use kubesup_manifests::Objects;
use kubesup_settings::{Label, Settings, is_of_other_group};
use serde_json::Value;

use super::super::inspect::{Inspected, LoadedManifests};
use super::super::manifest_findings;
use super::{package, stateful_set_rule, subject};

pub(super) fn report(loaded: LoadedManifests) -> Report {
    let LoadedManifests {
        mut objects,
        manifests,
        users,
        errors,
        strict_errors,
    } = loaded;
    // The subjects are already selected. Drop the Pods and workloads, because the objects are cloned for each subject.
    objects.pods.clear();
    objects.workloads.clear();
    let mut unread: Vec<Finding> = errors.iter().map(manifest_findings::error).collect();
    let mut findings = kubesup_check::misplaced_settings(&manifests);
    let users = match users {
        Ok(users) => users,
        // The Pod may be in a manifest that failed to load.
        Err(_) if !unread.is_empty() => Vec::new(),
        Err(no_subject) => {
            unread.push(no_subject);
            Vec::new()
        }
    };
    let grants = grants(&manifests);
    for user in &users {
        findings.extend(check_subject(user, &objects, &grants));
    }
    manifests.locate(&mut findings);
    unread.extend(strict_errors);
    unread.extend(findings);
    unread.extend(objects.notices.iter().map(manifest_findings::notice));
    Report::new(users.iter().map(subject).collect(), unread)
}

fn grants(manifests: &Manifests) -> Grants {
    let mut grants = Grants::default();
    for object in manifests.objects() {
        let value = Value::from(object.node.clone());
        grants.add(&value, manifests.namespace_of(object));
    }
    grants
}

fn check_subject(user: &Inspected, objects: &Objects, grants: &Grants) -> Vec<Finding> {
    let mut findings = user.resolved.findings.clone();
    let Some(settings) = &user.resolved.settings else {
        return findings;
    };
    let (subject, namespace) = (&user.subject, user.namespace.as_str());
    let objects = &objects.clone().scoped_to(subject.pod.clone());
    let scan = package::scan(user, settings, objects);
    let mut rules = scan.rules(settings, &user.resolved.features);
    rules.extend(stateful_set_rule(user, settings, &objects.config_maps));
    let account = (namespace, user.resolved.service_account.as_str());
    let available = Inventory {
        required_exports: scan.required_exports,
        ..inventory(user, objects, settings)
    };
    // The warning about the canary's objects also covers its Role.
    if settings.uses_api_server()
        && injected::missing_canary_objects(settings, namespace, &available).is_none()
    {
        findings.extend(kubesup_check::granted(subject, &rules, grants, account));
    }
    findings.extend(scan.findings);
    let post_stop = match scan.post_stop {
        PostStop::Present => PostStop::Present,
        PostStop::NotFound => package::post_stop(&objects.config_maps, settings),
    };
    let related =
        kubesup_check::related_objects(subject, settings, namespace, &available, post_stop);
    findings.extend(related);
    findings
}

/// Builds the inventory from the objects that the Pod can use.
fn inventory(user: &Inspected, objects: &Objects, settings: &Settings) -> Inventory {
    let namespace = user.namespace.as_str();
    let config_maps = objects.config_maps.iter().map(|found| &found.metadata);
    let secrets = objects.secrets.iter().map(|found| &found.metadata);
    let leases = objects.leases.iter().map(|found| &found.metadata);
    let leases = names(leases.filter(|found| is_in_namespace(found, namespace)));
    let mut services = BTreeMap::new();
    for service in &objects.services {
        let metadata = &service.metadata;
        let Some(name) = &metadata.name else { continue };
        let service_namespace = metadata.namespace.as_deref().unwrap_or(namespace);
        let object = format!("{service_namespace}/{name}");
        services.entry(object).or_insert_with(|| service.clone());
    }
    let is_matched = |label: &&Label| {
        let mut config_maps = objects.config_maps.iter();
        config_maps.any(|found| label.matches(found.metadata.labels.as_ref()))
    };
    Inventory {
        matched_labels: settings.labels().filter(is_matched).cloned().collect(),
        stateful_set: objects.stateful_set().cloned(),
        config_maps: names(config_maps),
        secrets: names(secrets),
        services,
        selecting_services: kubesup_check::selecting_services(
            &objects.services,
            &user.subject.pod,
            namespace,
        ),
        required_exports: BTreeMap::new(),
        other_groups: other_groups(leases, settings),
        accounts: objects.accounts.clone(),
    }
}

/// Returns the Leases of other groups that use the Pod's Service.
fn other_groups(mut leases: BTreeSet<String>, settings: &Settings) -> BTreeSet<String> {
    let Some(service) = &settings.service else {
        return BTreeSet::new();
    };
    let own = rbac::lease_name(service, &settings.group);
    leases.retain(|name| is_of_other_group(name, &own));
    leases
}

/// Returns whether an object is in `namespace`. An object without a namespace matches, as with `kubectl apply -n`.
fn is_in_namespace(metadata: &ObjectMeta, namespace: &str) -> bool {
    let actual = metadata.namespace.as_deref();
    actual.is_none_or(|actual| actual == namespace)
}

fn names<'a>(all: impl Iterator<Item = &'a ObjectMeta>) -> BTreeSet<String> {
    all.filter_map(|found| found.name.clone()).collect()
}
