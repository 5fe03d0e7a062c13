//! Runs `kubesup check` on local manifests.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use serde_json::Value;

use super::super::inspect::{Folder, Inspected};
use super::super::unread;
use super::there::{is_in, other_groups, selecting, services_of};
use super::{package, subject};
use kubesup_check::rbac::{Admission, Grants};
use kubesup_check::{Finding, Inventory, Manifests, PostStop, Report};
use kubesup_common::settings::{Label, Settings};
use kubesup_manifests::Objects;

pub(super) fn report(folder: Folder) -> Report {
    let Folder {
        mut objects,
        manifests,
        users,
        errors,
        refused,
    } = folder;
    // The subjects are already selected. Drop the Pods and workloads, because the objects are cloned for each subject.
    objects.pods.clear();
    objects.workloads.clear();
    let mut unread: Vec<Finding> = errors.iter().map(unread::error).collect();
    let mut findings = kubesup_check::misplaced(&manifests);
    let users = match users {
        Ok(users) => users,
        // The Pod may be in a manifest that failed to load.
        Err(_) if !unread.is_empty() => Vec::new(),
        Err(nobody) => {
            unread.push(nobody);
            Vec::new()
        }
    };
    let grants = grants(&manifests);
    for user in &users {
        findings.extend(of_user(user, &objects, &grants));
    }
    manifests.place(&mut findings);
    unread.extend(refused);
    unread.extend(findings);
    unread.extend(objects.notes.iter().map(unread::note));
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

fn of_user(user: &Inspected, objects: &Objects, grants: &Grants) -> Vec<Finding> {
    let mut findings = user.resolved.findings.clone();
    kubesup_check::name_service(&mut findings, &selecting(&objects.services, user));
    let Some(settings) = &user.resolved.settings else {
        return findings;
    };
    let (subject, namespace) = (&user.subject, user.namespace.as_str());
    let objects = &objects.clone().seen_from(subject.pod.clone());
    let looked = package::look(user, settings, Some(objects));
    let rules = looked.rules(settings, user.resolved.facts);
    let account = (namespace, user.resolved.service_account.as_str());
    findings.extend(kubesup_check::granted(subject, rules, grants, account));
    findings.extend(looked.findings);
    let post_stop = match looked.post_stop {
        PostStop::Present => PostStop::Present,
        PostStop::NotSeen => package::post_stop(&objects.config_maps, settings),
    };
    let seen = Inventory {
        wanted_exports: looked.wanted_exports,
        ..inventory(user, objects, settings)
    };
    let beside = kubesup_check::surroundings(subject, settings, namespace, &seen, post_stop);
    findings.extend(beside);
    findings
}

/// Builds the inventory from the objects that the Pod can use.
fn inventory(user: &Inspected, objects: &Objects, settings: &Settings) -> Inventory {
    let namespace = user.namespace.as_str();
    let config_maps = objects.config_maps.iter().map(|found| &found.metadata);
    let secrets = objects.secrets.iter().map(|found| &found.metadata);
    let leases = objects.leases.iter().map(|found| &found.metadata);
    let leases = names(leases.filter(|found| is_in(found, namespace)));
    let named = |(there, name): (String, String)| {
        let mut services = objects.services.iter();
        let found = services.find(|service| {
            let metadata = &service.metadata;
            let own = metadata.namespace.as_deref().unwrap_or(namespace);
            own == there && metadata.name.as_ref() == Some(&name)
        });
        (format!("{there}/{name}"), found.cloned())
    };
    let services: BTreeMap<String, Option<Service>> = services_of(settings, namespace)
        .into_iter()
        .map(named)
        .collect();
    let any = |label: &Label| {
        let mut config_maps = objects.config_maps.iter();
        config_maps.any(|found| label.is_among(found.metadata.labels.as_ref()))
    };
    let labels = settings.labels().map(|label| (label.clone(), any(label)));
    Inventory {
        labels: labels.collect(),
        config_maps: Some(names(config_maps)),
        secrets: Some(names(secrets)),
        services,
        selecting: selecting(&objects.services, user),
        // A controller creates the EndpointSlices from the Service.
        has_slices: None,
        wanted_exports: BTreeMap::new(),
        other_groups: other_groups(leases.iter().cloned().collect(), settings),
        leases: Some(leases),
        admission: Some(Admission {
            policies: objects.policies.clone(),
            bindings: objects.policy_bindings.clone(),
            accounts: objects.accounts.clone(),
        }),
        network_policies: objects.network_policies.clone(),
    }
}

fn names<'a>(all: impl Iterator<Item = &'a ObjectMeta>) -> BTreeSet<String> {
    all.filter_map(|found| found.name.clone()).collect()
}
