//! Builds the `kube` tree, which adds Kubernetes data to Habitat's context.

use std::collections::BTreeMap;

use kubesup_state::{Members, ServiceMember, by_name, ordinal};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::{Input, value};
use crate::template::NamedFields;

/// Returns the `kube` tree.
pub(super) fn tree(input: &Input<'_>, named: NamedFields) -> Value {
    let Input {
        state, settings, ..
    } = *input;
    let pod = &state.pod;
    let domain = |service: &str, namespace: &str| {
        format!("{service}.{namespace}.svc.{}", settings.cluster_domain)
    };
    let binds = state.binds.iter().map(|(name, group)| {
        let domain = domain(&group.service, &group.namespace);
        let mut endpoints = endpoints(&group.members, Some(&domain));
        if group.is_address
            && let Some(address) = endpoints.first_mut()
        {
            address.fqdn = Some(domain);
        }
        (name, endpoints)
    });
    let binds: BTreeMap<_, _> = binds.collect();
    let service = settings.service.as_deref();
    let service = service.map(|service| domain(service, &pod.namespace));
    let me = state.members.get(pod.member_id().as_str());
    let me = me.map(|me| Endpoint::new(me, service.as_deref()));
    let zone = pod.labels.get(ZONE_LABEL).map(String::as_str);
    let zone = zone.or(me.as_ref().map(|me| me.zone));
    let fqdn = match &pod.subdomain {
        Some(subdomain) => Some(format!(
            "{}.{}",
            pod.hostname,
            domain(subdomain, &pod.namespace)
        )),
        None => me.and_then(|me| me.fqdn),
    };
    let mut tree = json!({
        "pod": {
            "name": pod.name,
            "namespace": pod.namespace,
            "uid": pod.uid,
            "ip": pod.ip,
            "ips": pod.ips,
            "node_name": pod.node_name,
            "labels": pod.labels,
            "annotations": pod.annotations,
            "ordinal": ordinal(&pod.name),
            "zone": zone.unwrap_or_default(),
            "fqdn": fqdn,
        },
        "container": value(&ContainerTree {
            name: &pod.container.name,
            ports: &pod.container.ports,
            resources: value(&pod.container.resources),
        }),
        "leader": state.election.leader.as_ref().map(|leader| json!({
            "term": leader.term,
            "holder": leader.holder,
            "is_self": leader.is_self,
            "acquire_version": leader.acquire_version,
        })),
        "endpoints": value(&endpoints(&state.members, service.as_deref())),
        "binds": value(&binds),
    });
    if let Some(tree) = tree.as_object_mut() {
        if named.replicas {
            tree.insert("replicas".to_owned(), pod.replicas.count().into());
            let first = pod.replicas.first_ordinal();
            tree.insert("first_ordinal".to_owned(), first.into());
        }
        if named.env {
            tree.insert("env".to_owned(), environment(input));
        }
        if named.files {
            let files = state.inputs.files.iter();
            let files = files.filter_map(|(path, file)| entry(path, &file.content));
            tree.insert("files".to_owned(), files.collect());
        }
    }
    tree
}

/// The label that the API server copies from the node to the Pod, since Kubernetes 1.35.
pub const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// Returns the container's variables, overridden by `kubesup.dev/env` unless the container's `env` defines them.
fn environment(input: &Input<'_>) -> Value {
    let inherited = input.package.container_env.iter();
    let mut all: Map<String, Value> = inherited
        .filter_map(|(name, value)| entry(name, value.as_bytes()))
        .collect();
    let own = &input.state.pod.container.variables;
    let watched = input.state.inputs.env.iter();
    let watched = watched.filter(|(name, _)| !own.contains(*name));
    all.extend(watched.filter_map(|(name, variable)| entry(name, variable.value.as_ref()?)));
    for name in input.state.removed_variables() {
        all.remove(name);
    }
    all.sort_keys();
    Value::Object(all)
}

/// Returns a table entry, or `None` if the content is not valid UTF-8.
fn entry(key: &str, content: &[u8]) -> Option<(String, Value)> {
    Some((key.to_owned(), str::from_utf8(content).ok()?.into()))
}

/// Returns the endpoints of the Service with the DNS name `domain`.
fn endpoints<'a>(members: &'a Members, domain: Option<&str>) -> Vec<Endpoint<'a>> {
    by_name(members)
        .map(|member| Endpoint::new(member, domain))
        .collect()
}

#[derive(Serialize)]
struct ContainerTree<'a> {
    name: &'a str,
    ports: &'a BTreeMap<String, i32>,
    resources: Value,
}

/// A ready or unready endpoint.
#[derive(Serialize)]
struct Endpoint<'a> {
    name: &'a str,
    addresses: Vec<&'a str>,
    hostname: &'a str,
    /// The ordinal at the end of a StatefulSet Pod's name.
    ordinal: Option<u64>,
    ready: bool,
    serving: bool,
    terminating: bool,
    node_name: &'a str,
    zone: &'a str,
    ports: &'a BTreeMap<String, i32>,
    fqdn: Option<String>,
}

impl<'a> Endpoint<'a> {
    fn new(member: &'a ServiceMember, domain: Option<&str>) -> Endpoint<'a> {
        let names = member.names.unpack();
        let name = names.pod_name.unwrap_or_default();
        Endpoint {
            name,
            addresses: member.names.addresses().collect(),
            hostname: names.hostname,
            ordinal: ordinal(name),
            ready: member.ready,
            serving: member.serving,
            terminating: member.terminating,
            node_name: names.node_name,
            zone: names.zone,
            ports: &member.ports,
            fqdn: domain.map(|domain| {
                if names.has_hostname {
                    format!("{}.{domain}", names.hostname)
                } else {
                    // CoreDNS names an endpoint without a hostname after its address.
                    format!("{}.{domain}", names.ip.replace(['.', ':'], "-"))
                }
            }),
        }
    }
}
