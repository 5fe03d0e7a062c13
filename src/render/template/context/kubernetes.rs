//! Builds the `kube` tree, which adds Kubernetes data to Habitat's context.

use std::collections::BTreeMap;

use kubesup_state::{ClusterState, Member, Members};
use serde::Serialize;
use serde_json::{Value, json};

use super::value;

/// Returns the `kube` tree.
pub(super) fn tree(state: &ClusterState) -> Value {
    let pod = &state.pod;
    let binds = state.binds.iter();
    let binds: BTreeMap<_, _> = binds
        .map(|(name, group)| (name, endpoints(&group.members)))
        .collect();
    json!({
        "pod": {
            "name": pod.name,
            "namespace": pod.namespace,
            "uid": pod.uid,
            "ip": pod.ip,
            "ips": pod.ips,
            "node_name": pod.node_name,
            "labels": pod.labels,
            "annotations": pod.annotations,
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
        "endpoints": value(&endpoints(&state.members)),
        "binds": value(&binds),
    })
}

fn endpoints(members: &Members) -> Vec<Endpoint<'_>> {
    members
        .values()
        .map(|member| Endpoint::new(member))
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
}

impl Endpoint<'_> {
    fn new(member: &Member) -> Endpoint<'_> {
        let names = member.names.unpack();
        let name = names.pod_name.unwrap_or_default();
        Endpoint {
            name,
            addresses: member.names.addresses().collect(),
            hostname: names.hostname,
            ordinal: name
                .rsplit_once('-')
                .and_then(|(_, number)| number.parse().ok()),
            ready: member.ready,
            serving: member.serving,
            terminating: member.terminating,
            node_name: names.node_name,
            zone: names.zone,
            ports: &member.ports,
        }
    }
}
