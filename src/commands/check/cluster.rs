//! Runs `kubesup check` against a cluster, with the credentials of the Pod or the user.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Secret, Service, ServiceAccount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_check::rbac::{self, Admission, Rule};
use kubesup_check::{Inventory, PostStop, Report, Review};
use kubesup_cluster::access::{self, AccessError};
use kubesup_settings::{ObjectKind, Settings, is_of_other_group};

use super::super::inspect::Inspected;
use super::{package, stateful_set_rule, subject};

pub(super) async fn report(client: &kube::Client, user: &Inspected) -> Report {
    let mut findings = user.resolved.findings.clone();
    if let Some(settings) = &user.resolved.settings {
        let namespace = user.namespace.as_str();
        let scan = package::scan(user, settings, None);
        let config_maps = overlay_config_maps(client, namespace, settings).await;
        let mut rules = scan.rules(settings, user.resolved.features);
        rules.extend(stateful_set_rule(user, settings, &config_maps));
        let reviews = reviews(client, namespace, rules).await;
        findings.extend(kubesup_check::review_findings(&user.subject, &reviews));
        findings.extend(scan.findings);
        let post_stop = match scan.post_stop {
            PostStop::Present => PostStop::Present,
            PostStop::NotFound => package::post_stop(&config_maps, settings),
        };
        let available = Inventory {
            required_exports: scan.required_exports,
            ..inventory(client, user, settings).await
        };
        let related = kubesup_check::related_objects(
            &user.subject,
            settings,
            namespace,
            &available,
            post_stop,
        );
        findings.extend(related);
    }
    Report::new(vec![subject(user)], findings)
}

/// Reads the ConfigMaps that the `hooks` and `templates` settings name.
pub(in crate::commands) async fn overlay_config_maps(
    client: &kube::Client,
    namespace: &str,
    settings: &Settings,
) -> Vec<ConfigMap> {
    let mut config_maps = Vec::new();
    for object in settings.hooks.iter().chain(&settings.templates) {
        let Some(name) = object.name() else { continue };
        // Other checks report missing or unreadable ConfigMaps.
        let read = access::read(client.clone(), namespace, name).await;
        config_maps.extend(read.ok().flatten());
    }
    config_maps
}

async fn reviews(client: &kube::Client, namespace: &str, rules: Vec<Rule>) -> Vec<(Rule, Review)> {
    let mut reviews = Vec::new();
    for rule in rules {
        let review = match access::denied(client, namespace, &rule).await {
            Ok(denied) if denied.is_empty() => Review::Granted,
            Ok(denied) => Review::Denied(denied),
            Err(error) => Review::Unknown(error.to_string()),
        };
        reviews.push((rule, review));
    }
    reviews
}

/// Queries whether the referenced objects exist. Unreadable objects are skipped, because the access review reports
/// missing permissions.
async fn inventory(client: &kube::Client, user: &Inspected, settings: &Settings) -> Inventory {
    let namespace = user.namespace.as_str();
    let mut config_maps = Some(BTreeSet::new());
    let names = rbac::names(settings, ObjectKind::ConfigMap).into_iter();
    for name in names.chain(settings.rollout_state_name()) {
        let there = access::exists::<ConfigMap>(client.clone(), namespace, &name).await;
        record_existence(&mut config_maps, name, there);
    }
    let mut labels = BTreeMap::new();
    for label in settings.labels() {
        let any = access::any::<ConfigMap>(client.clone(), namespace, &label.to_string()).await;
        labels.extend(any.ok().map(|any| (label.clone(), any)));
    }
    let mut secrets = Some(BTreeSet::new());
    for name in rbac::names(settings, ObjectKind::Secret) {
        let there = access::exists::<Secret>(client.clone(), namespace, &name).await;
        record_existence(&mut secrets, name, there);
    }
    // kubesup needs no permission for the Pod's Service, so this read may fail.
    let mut services = BTreeMap::new();
    for (there, name) in services_of(settings, namespace) {
        let read = access::read::<Service>(client.clone(), &there, &name).await;
        services.extend(read.ok().map(|found| (format!("{there}/{name}"), found)));
    }
    let has_slices = match &settings.service {
        Some(service) => access::has_slices(client.clone(), namespace, service)
            .await
            .ok(),
        None => None,
    };
    // Finding the Services that select the Pod requires permission to list Services.
    let all = access::list::<Service>(client.clone(), namespace).await;
    let stateful_set = match kubesup_state::pod::stateful_set(&user.subject.pod) {
        Some(name) => access::read(client.clone(), namespace, name)
            .await
            .ok()
            .flatten(),
        None => None,
    };
    Inventory {
        stateful_set,
        config_maps,
        labels,
        secrets,
        services,
        selecting_services: selecting(&all.unwrap_or_default(), user),
        has_slices,
        required_exports: BTreeMap::new(),
        other_groups: other_groups(leases_of(client, namespace).await, settings),
        // kubesup lacks permission to read admission policies, but a user outside the Pod may have it.
        admission: admission(client, namespace).await,
        // The same applies to network policies.
        network_policies: access::list(client.clone(), namespace)
            .await
            .unwrap_or_default(),
    }
}

async fn leases_of(client: &kube::Client, namespace: &str) -> Vec<String> {
    let names = access::names::<Lease>(client.clone(), namespace).await;
    names.unwrap_or_default()
}

/// Returns the Leases of other groups that use the Pod's Service.
pub(super) fn other_groups(leases: Vec<String>, settings: &Settings) -> BTreeSet<String> {
    let Some(service) = &settings.service else {
        return BTreeSet::new();
    };
    let own = rbac::lease_name(service, &settings.group);
    let mut leases = leases;
    leases.retain(|name| is_of_other_group(name, &own));
    leases.into_iter().collect()
}

async fn admission(client: &kube::Client, namespace: &str) -> Option<Admission> {
    let (policies, bindings) = access::policies(client.clone()).await.ok()?;
    let accounts = access::list::<ServiceAccount>(client.clone(), namespace)
        .await
        .ok()?;
    let json = |object| serde_json::to_value(object).unwrap_or_default();
    Some(Admission {
        policies,
        bindings,
        accounts: accounts.into_iter().map(json).collect(),
    })
}

/// Returns the namespace and name of the Pod's Service and of each bound Service.
pub(super) fn services_of(settings: &Settings, namespace: &str) -> BTreeSet<(String, String)> {
    let own = settings.service.iter();
    let own = own.map(|service| (namespace.to_owned(), service.clone()));
    let binds = settings.binds.iter().map(|bind| {
        let there = bind.namespace.as_deref().unwrap_or(namespace);
        (there.to_owned(), bind.service.clone())
    });
    own.chain(binds).collect()
}

fn record_existence(
    known: &mut Option<BTreeSet<String>>,
    name: String,
    there: Result<bool, AccessError>,
) {
    match there {
        Ok(true) => drop(known.as_mut().map(|known| known.insert(name))),
        Ok(false) => {}
        Err(_) => *known = None,
    }
}

/// Returns the names of the Services that select the Pod.
pub(super) fn selecting(services: &[Service], user: &Inspected) -> Vec<String> {
    let services = services.iter().filter(|service| {
        is_in_namespace(&service.metadata, &user.namespace)
            && kubesup_check::selects(service, &user.subject.pod)
    });
    services
        .filter_map(|service| service.metadata.name.clone())
        .collect()
}

/// Returns whether an object is in `namespace`. An object without a namespace matches, as with `kubectl apply -n`.
pub(super) fn is_in_namespace(metadata: &ObjectMeta, namespace: &str) -> bool {
    let there = metadata.namespace.as_deref();
    there.is_none_or(|there| there == namespace)
}
