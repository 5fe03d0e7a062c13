//! Chooses the Service through which the Pods find each other, and checks that they can reach the API server.

use k8s_openapi::api::core::v1::Container;
use kubesup_recipes::workload::{Port, Protocol};
use serde_json::{Map, Value, json};

use super::inventory::{Inventory, Owner, entries, list, name, own_namespace, text};
use super::refusal::Refusal;

/// The usual ports of an API server.
const API_PORTS: [u64; 5] = [443, 6443, 7443, 8443, 16443];

/// The default port of kubesup's HTTP API.
pub(super) const SUPERVISOR_PORT: u16 = 9631;

/// The Service of the group.
pub(super) struct Service {
    pub(super) name: String,
    /// The headless Service, if the workload had no suitable one.
    pub(super) created: Option<Value>,
}

impl Service {
    /// Returns a Service that selects all Pods of the workload, and no others. A new one gets the name `new_name`.
    pub(super) fn new(
        inventory: &Inventory<'_>,
        owner: &Owner<'_>,
        new_name: &str,
    ) -> Result<Service, Refusal> {
        let is_similar = |service: &&&Value| name(service) == owner.name();
        let existing = owner
            .services
            .iter()
            .find(is_similar)
            .or(owner.services.first());
        if let Some(service) = existing {
            let name = name(service).to_owned();
            return Ok(Service {
                name,
                created: None,
            });
        }
        let other = |selector: &[(&str, &str)]| {
            let mut selected = inventory.selected(owner.namespace, selector);
            inventory
                .owners
                .get(selected.find(|it| *it != owner.index)?)
        };
        let mut selector = entries(owner.object, "/spec/selector/matchLabels");
        if selector.is_empty() || other(&selector).is_some() {
            selector = entries(owner.template, "/metadata/labels");
        }
        if let Some(other) = other(&selector) {
            return Err(Refusal::AmbiguousLabels(other.title()));
        }
        let selector: Map<_, _> = selector
            .iter()
            .map(|(key, value)| ((*key).to_owned(), json!(value)))
            .collect();
        let created = json!({
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": metadata(owner, new_name),
            "spec": {"clusterIP": "None", "selector": selector},
        });
        Ok(Service {
            name: new_name.to_owned(),
            created: Some(created),
        })
    }
}

/// Returns the metadata of a new object next to the workload.
pub(super) fn metadata(owner: &Owner<'_>, name: &str) -> Value {
    match own_namespace(owner.object) {
        Some(namespace) => json!({"name": name, "namespace": namespace}),
        None => json!({"name": name}),
    }
}

/// Returns the program's ports. Those to which a Service sends traffic come first, because they are known to be open.
pub(super) fn ports(owner: &Owner<'_>, container: &Container) -> Vec<Port> {
    let declared = container.ports.iter().flatten();
    let own: Vec<_> = declared
        .filter_map(|it| {
            Some((
                &it.name,
                port(it.container_port.into(), it.protocol.as_deref())?,
            ))
        })
        .collect();
    let targets = owner.services.iter().flat_map(|it| list(it, "/spec/ports"));
    let targets = targets.filter_map(|it| match it.get("targetPort").or(it.get("port"))? {
        Value::String(name) => Some(own.iter().find(|it| it.0.as_ref() == Some(name))?.1),
        number => port(number.as_i64()?, text(it, "/protocol")),
    });
    // Another container can listen on a port without declaring it.
    let targets = targets
        .filter(|target| owner.spec.containers.len() == 1 || own.iter().any(|it| it.1 == *target));
    targets.chain(own.iter().map(|it| it.1)).collect()
}

fn port(number: i64, protocol: Option<&str>) -> Option<Port> {
    let protocol = match protocol {
        None | Some("TCP") => Protocol::Tcp,
        Some("UDP") => Protocol::Udp,
        Some(_) => return None,
    };
    let number = number.try_into().ok()?;
    Some(Port { number, protocol })
}

/// Returns a port for kubesup's HTTP API that no container declares.
pub(super) fn supervisor_port(owner: &Owner<'_>) -> u16 {
    let declared = owner.containers().flat_map(|it| it.ports.iter().flatten());
    let declared: Vec<_> = declared.map(|it| it.container_port).collect();
    let mut ports = SUPERVISOR_PORT..=u16::MAX;
    ports
        .find(|it| !declared.contains(&(*it).into()))
        .unwrap_or(SUPERVISOR_PORT)
}

/// Refuses a workload whose egress is restricted, unless a rule can include the API server.
pub(super) fn blocking_policy(owner: &Owner<'_>) -> Option<Refusal> {
    let restricts = |policy: &&&Value| match list(policy, "/spec/policyTypes") {
        [] => !list(policy, "/spec/egress").is_empty(),
        types => types.iter().any(|it| it == "Egress"),
    };
    let first = owner.policies.iter().find(restricts)?;
    let has_port = |entry: &Value| {
        let number = |field| entry.get(field).and_then(Value::as_u64);
        let is_api_port = |first| {
            API_PORTS
                .iter()
                .any(|it| (first..=number("endPort").unwrap_or(first)).contains(it))
        };
        text(entry, "/protocol").is_none_or(|it| it == "TCP")
            && (entry.get("port").is_none() || number("port").is_some_and(is_api_port))
    };
    // The API server is not a Pod, and the manifests do not show its address.
    let allows = |rule: &Value| match (list(rule, "/to"), list(rule, "/ports")) {
        (peers, _) if !peers.is_empty() && peers.iter().all(|it| it.get("ipBlock").is_none()) => {
            false
        }
        (_, ports) => ports.is_empty() || ports.iter().any(has_port),
    };
    let mut rules = owner
        .policies
        .iter()
        .filter(restricts)
        .flat_map(|it| list(it, "/spec/egress"));
    let is_blocked = owner.spec.host_network != Some(true) && !rules.any(allows);
    is_blocked.then(|| Refusal::BlockedApiServer(name(first).to_owned()))
}
