//! Builds the group's member list from the Service's EndpointSlices and this Pod.

mod names;
pub(super) mod serialize;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointSlice};
use kubesup_rollout::{Peer, PodId};
pub use names::Names;
use names::PackedNames;
use serde::Deserialize;

use super::LocalPod;
use super::validate::{self, InvalidValues};

/// The name of the port that templates read as `cfg.port`.
pub const DEFAULT_PORT: &str = "port";

/// A member of the group: one endpoint of the group's Service.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct ServiceMember {
    /// The Pod's UID without dashes, or a stable hash of the address and service if the endpoint has no Pod.
    pub member_id: Arc<str>,
    /// The member's names and addresses.
    pub names: PackedNames,
    /// The `ready` condition. Defaults to true.
    pub ready: bool,
    /// The `serving` condition. Defaults to true.
    pub serving: bool,
    /// The `terminating` condition. Defaults to false.
    pub terminating: bool,
    /// The ports by name. A port without a name is [`DEFAULT_PORT`]. Members of a slice share the map.
    pub ports: Arc<BTreeMap<String, i32>>,
}

/// The members of a group by `member_id`. Sharing them with the slices halves the memory use of large groups.
pub type Members = BTreeMap<Arc<str>, Arc<ServiceMember>>;

/// A compact representation of an EndpointSlice. The API object is several times larger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slice {
    /// One member for each endpoint, with `ip` as its only address.
    members: Vec<Arc<ServiceMember>>,
    /// The values that failed validation.
    invalid_values: InvalidValues,
}

impl Slice {
    /// Returns whether the slice lists the member with this ID.
    pub fn contains(&self, member_id: &str) -> bool {
        self.members.iter().any(|it| *it.member_id == *member_id)
    }

    /// Converts an untrusted API object. Skips endpoints with an invalid address, and drops other invalid values.
    /// Slices with `addressType: FQDN` have no members.
    pub fn from_api(slice: &EndpointSlice, service: &str) -> Slice {
        let mut invalid_values = InvalidValues::default();
        let listed = slice.ports.iter().flatten();
        let listed = listed.filter_map(|port| Some((port.name.as_deref(), port.port?)));
        let ports = Arc::new(ports(listed, &mut invalid_values).into_iter().collect());
        let endpoints = if slice.address_type == "FQDN" {
            &[]
        } else {
            slice.endpoints.as_deref().unwrap_or_default()
        };
        Slice {
            members: endpoints
                .iter()
                .filter_map(|endpoint| member(endpoint, service, &ports, &mut invalid_values))
                .map(Arc::new)
                .collect(),
            invalid_values,
        }
    }

    /// Returns the values that failed validation.
    pub(super) fn invalid_values(&self) -> &InvalidValues {
        &self.invalid_values
    }
}

/// Returns the names and numbers of the valid ports, in the given order.
pub(super) fn ports<'a>(
    listed: impl Iterator<Item = (Option<&'a str>, i32)>,
    invalid_values: &mut InvalidValues,
) -> Vec<(String, i32)> {
    let mut ports = Vec::new();
    for (name, number) in listed {
        let is_port = |_: &str| validate::is_port(number);
        if invalid_values
            .check(is_port, &number.to_string(), "port")
            .is_none()
        {
            continue;
        }
        let name = name.filter(|name| !name.is_empty()).unwrap_or(DEFAULT_PORT);
        if let Some(name) = invalid_values.check(validate::is_label, name, "port name") {
            ports.push((name.to_owned(), number));
        }
    }
    ports
}

/// Converts an endpoint, using only its first address as the API documentation recommends. The API server validates the
/// address family.
///
/// An empty UID counts as absent, so that such endpoints do not merge into a single member.
fn member<'a>(
    endpoint: &'a Endpoint,
    service: &str,
    ports: &Arc<BTreeMap<String, i32>>,
    invalid_values: &mut InvalidValues,
) -> Option<ServiceMember> {
    let address = endpoint
        .addresses
        .first()
        .filter(|address| !address.is_empty())?;
    let address = invalid_values.check(validate::is_address, address, "address")?;
    let conditions = endpoint.conditions.as_ref();
    let target = endpoint
        .target_ref
        .as_ref()
        .filter(|target| target.kind.as_deref() == Some("Pod"));
    let mut validated = |text: Option<&'a str>, is_valid: fn(&str) -> bool, field_name| {
        let text = text.filter(|text| !text.is_empty())?;
        invalid_values.check(is_valid, text, field_name)
    };
    let of_target =
        |field: fn(&ObjectReference) -> Option<&String>| target.and_then(field).map(String::as_str);
    let pod_name = validated(
        of_target(|target| target.name.as_ref()),
        validate::is_name,
        "Pod name",
    );
    let uid = validated(
        of_target(|target| target.uid.as_ref()),
        validate::is_uid,
        "UID",
    );
    let hostname = validated(endpoint.hostname.as_deref(), validate::is_label, "hostname");
    let node_name = validated(
        endpoint.node_name.as_deref(),
        validate::is_name,
        "node name",
    );
    let zone = validated(endpoint.zone.as_deref(), validate::is_label_value, "zone");
    let names = Names {
        ip: address,
        hostname: hostname.or(pod_name).unwrap_or(address),
        has_hostname: hostname.is_some(),
        pod_name,
        node_name: node_name.unwrap_or_default(),
        zone: zone.unwrap_or_default(),
    };
    let member_id = uid.map_or_else(|| stable_id(address, service), |uid| uid.replace('-', ""));
    Some(ServiceMember {
        member_id: member_id.into(),
        names: names.pack(&[address]),
        ready: conditions
            .and_then(|conditions| conditions.ready)
            .unwrap_or(true),
        serving: conditions
            .and_then(|conditions| conditions.serving)
            .unwrap_or(true),
        terminating: conditions
            .and_then(|conditions| conditions.terminating)
            .unwrap_or(false),
        ports: Arc::clone(ports),
    })
}

/// Returns a stable ID of 32 hex digits for an address of a service (128-bit FNV-1a).
pub fn stable_id(address: &str, service: &str) -> String {
    const OFFSET: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    const PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;
    let bytes = service.bytes().chain([0]).chain(address.bytes());
    let hash = bytes.fold(OFFSET, |hash, byte| {
        (hash ^ u128::from(byte)).wrapping_mul(PRIME)
    });
    format!("{hash:032x}")
}

/// Returns the members in the slices, and always includes this member.
///
/// An endpoint that moves between slices briefly appears in both, and is merged. The merged member is ready or serving
/// if either copy is, and terminating only if both copies are.
pub fn join<'a>(slices: impl Iterator<Item = &'a Slice>, own: &LocalPod) -> Members {
    let mut members = join_slices(slices, own);
    let me = members
        .entry(own.member_id().into())
        .or_insert_with(|| Arc::new(local_member(own)));
    // The Pod object shows the deletion before the slices do, and after the slices have dropped the endpoint.
    if own.terminating && !me.terminating {
        Arc::make_mut(me).terminating = true;
    }
    members
}

/// Returns only this member, with the names and conditions that its endpoint would have.
pub fn alone(own: &LocalPod, is_ready: bool) -> Members {
    let mut me = local_member(own);
    if own.subdomain.is_none() {
        let names = Names {
            hostname: &own.name,
            ..me.names.unpack()
        };
        me.names = names.pack(&own.ips.iter().map(String::as_str).collect::<Vec<_>>());
    }
    me.serving = is_ready;
    me.terminating = own.terminating;
    me.ready = is_ready && !own.terminating;
    Members::from([(Arc::clone(&me.member_id), Arc::new(me))])
}

/// Returns the merged members in the slices of any Service, without adding this member.
pub fn join_slices<'a>(slices: impl Iterator<Item = &'a Slice>, own: &LocalPod) -> Members {
    let mut members = Members::new();
    // Collect additional addresses first, so that each member is repacked only once.
    let mut more_addresses: BTreeMap<Arc<str>, Vec<&str>> = BTreeMap::new();
    for listed in slices.flat_map(|slice| &slice.members) {
        let mut member = Arc::clone(listed);
        if members
            .get(&listed.member_id)
            .is_some_and(|other| other.is_other_server(listed))
        {
            let ports = format!("{:?}", listed.ports);
            Arc::make_mut(&mut member).member_id = stable_id(&listed.member_id, &ports).into();
        }
        members
            .entry(Arc::clone(&member.member_id))
            .and_modify(|merged| {
                Arc::make_mut(merged).add(listed);
                let more = more_addresses
                    .entry(Arc::clone(&merged.member_id))
                    .or_default();
                more.extend(listed.names.addresses());
            })
            .or_insert(member);
    }
    let first = members.values().map(|member| member.names.unpack().ip);
    let family = family(
        own,
        &first.chain(more_addresses.values().flatten().copied()),
    );
    for (id, more) in more_addresses {
        if let Some(member) = members.get_mut(&id) {
            Arc::make_mut(member).add_addresses(&more, family);
        }
    }
    members
}

/// Returns the rollout's view of the members in a Service's EndpointSlices.
pub fn peers(slices: &[EndpointSlice], service: &str) -> Vec<Peer> {
    let members = members_of(slices, service);
    members.values().map(|member| member.peer()).collect()
}

/// Returns the same members as [`peers`], with the IDs that a large group uses.
pub fn peers_with_long_ids(slices: &[EndpointSlice], service: &str) -> Vec<Peer> {
    let members = members_of(slices, service);
    let peers = members.values().map(|member| Peer {
        id: PodId::long(&member.member_id),
        ..member.peer()
    });
    peers.collect()
}

fn members_of(slices: &[EndpointSlice], service: &str) -> Members {
    let slices: Vec<_> = slices
        .iter()
        .map(|slice| Slice::from_api(slice, service))
        .collect();
    join_slices(slices.iter(), &LocalPod::default())
}

/// Returns the members in the order that templates see. A replaced Pod of a StatefulSet keeps its position.
pub fn by_name(members: &Members) -> impl Iterator<Item = &ServiceMember> + Clone {
    let mut sorted: Vec<&ServiceMember> = members.values().map(AsRef::as_ref).collect();
    sorted.sort_by_cached_key(|&member| {
        let names = member.names.unpack();
        let name = names.pod_name.unwrap_or(names.hostname);
        // `web-10` follows `web-9`.
        let prefix = name.rsplit_once('-').map_or(name, |(prefix, _)| prefix);
        (prefix, name.len(), name)
    });
    sorted.into_iter()
}

impl ServiceMember {
    /// Returns the rollout's view of this member.
    pub fn peer(&self) -> Peer {
        let names = self.names.unpack();
        Peer {
            name: names.pod_name.unwrap_or(names.ip).to_owned(),
            id: PodId::of(&self.member_id),
            serving: self.serving,
            terminating: self.terminating,
            restarts: None,
        }
    }

    /// Returns the port named [`DEFAULT_PORT`], the only port, or the first of the Service's `port_names`. The list is
    /// empty if the Service is unknown.
    pub fn default_port(&self, port_names: &[String]) -> Option<i32> {
        if self.ports.len() == 1 && port_names.len() <= 1 {
            return self.ports.values().next().copied();
        }
        let named = self.ports.get(DEFAULT_PORT);
        named
            .or_else(|| self.ports.get(port_names.first()?))
            .copied()
    }

    /// Returns the member that represents a Service's own addresses. An address can be a DNS name.
    pub(super) fn of_service(
        hostname: &str,
        addresses: &[&str],
        ports: BTreeMap<String, i32>,
        own: &LocalPod,
    ) -> ServiceMember {
        let names = Names {
            hostname,
            ..Names::default()
        };
        let mut member = ServiceMember {
            member_id: stable_id("", hostname).into(),
            names: names.pack(&[]),
            ready: true,
            serving: true,
            terminating: false,
            ports: Arc::new(ports),
        };
        member.add_addresses(addresses, family(own, &addresses.iter().copied()));
        member
    }

    /// Returns whether an endpoint with the same ID is a second server on that host: it has no Pod, and one of the
    /// ports has another number.
    fn is_other_server(&self, listed: &ServiceMember) -> bool {
        let differs = |(name, number)| self.ports.get(name).is_some_and(|own| own != number);
        listed.names.unpack().pod_name.is_none() && listed.ports.iter().any(differs)
    }

    /// Merges the conditions and ports from another copy of the same endpoint.
    fn add(&mut self, listed: &ServiceMember) {
        if listed.ready {
            self.ready = true;
        }
        if listed.serving {
            self.serving = true;
        }
        if !listed.terminating {
            self.terminating = false;
        }
        for (name, port) in &*listed.ports {
            if !self.ports.contains_key(name) {
                Arc::make_mut(&mut self.ports).insert(name.clone(), *port);
            }
        }
    }

    /// Replaces the addresses, and keeps the preferred family.
    pub(super) fn set_addresses(&mut self, addresses: &[String]) {
        let ipv6 = is_ipv6(self.names.unpack().ip);
        self.names = self.names.unpack().pack(&[]);
        let addresses: Vec<_> = addresses.iter().map(String::as_str).collect();
        self.add_addresses(&addresses, ipv6);
    }

    /// Adds addresses, and sorts the preferred family first.
    fn add_addresses(&mut self, more: &[&str], ipv6: bool) {
        let mut addresses: Vec<_> = self.names.addresses().collect();
        addresses.extend(more);
        addresses.sort_by_key(|address| (is_ipv6(address) != ipv6, *address));
        addresses.dedup();
        let names = Names {
            ip: addresses.first().copied().unwrap_or_default(),
            ..self.names.unpack()
        };
        self.names = names.pack(&addresses);
    }
}

/// Returns whether IPv6 is preferred. The preferred family is the first family of this Pod that any endpoint also has.
fn family<'a>(own: &LocalPod, listed: &(impl Iterator<Item = &'a str> + Clone)) -> bool {
    let local_families = own.ips.iter().map(|ip| is_ipv6(ip));
    let has = |family: bool| listed.clone().any(|address| is_ipv6(address) == family);
    local_families
        .clone()
        .find(|family| has(*family))
        .or_else(|| local_families.clone().next())
        .unwrap_or(false)
}

fn is_ipv6(address: &str) -> bool {
    address.parse::<IpAddr>().is_ok_and(|ip| ip.is_ipv6())
}

/// Returns the entry for this member that is used until a slice lists it.
fn local_member(own: &LocalPod) -> ServiceMember {
    let names = Names {
        ip: &own.ip,
        hostname: &own.hostname,
        has_hostname: own.subdomain.is_some(),
        pod_name: Some(&own.name),
        node_name: &own.node_name,
        zone: "",
    };
    let addresses: Vec<_> = own.ips.iter().map(String::as_str).collect();
    ServiceMember {
        member_id: own.member_id().into(),
        names: names.pack(&addresses),
        ready: false,
        serving: false,
        terminating: false,
        ports: Arc::default(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn slice(value: Value) -> Slice {
        Slice::from_api(
            &serde_json::from_value(value).expect("an EndpointSlice"),
            "db",
        )
    }

    fn endpoint(uid: &str, address: &str, conditions: Value) -> Value {
        json!({"addresses": [address], "conditions": conditions, "targetRef": {"kind": "Pod", "name": format!("pod-{uid}"), "uid": uid}})
    }

    fn own() -> LocalPod {
        LocalPod {
            name: "db-0".into(),
            uid: "a-0".into(),
            ip: "10.0.0.1".into(),
            ips: vec!["10.0.0.1".into(), "fd00::1".into()],
            hostname: "db-0".into(),
            ..LocalPod::default()
        }
    }

    #[test]
    fn absent_conditions_default_to_ready_and_serving() {
        let slice = slice(
            json!({"addressType": "IPv4", "endpoints": [endpoint("b", "10.0.0.2", json!({}))]}),
        );
        let members = join([slice].iter(), &own());
        let member = &members["b"];
        assert_eq!(
            (member.ready, member.serving, member.terminating),
            (true, true, false)
        );
    }

    #[test]
    fn includes_self_without_slices() {
        let members = join([].iter(), &own());
        assert_eq!(members.keys().map(|id| &**id).collect::<Vec<_>>(), ["a0"]);
        assert_eq!(members["a0"].names.unpack().hostname, "db-0");
    }

    #[test]
    fn self_terminates_with_pod_regardless_of_slices() {
        let listed = slice(
            json!({"addressType": "IPv4", "endpoints": [endpoint("a-0", "10.0.0.1", json!({"ready": true})), endpoint("b", "10.0.0.2", json!({}))]}),
        );
        let deleted = LocalPod {
            terminating: true,
            ..own()
        };
        let departs = |own: &LocalPod, slices: &[Slice]| join(slices.iter(), own)["a0"].terminating;
        let listed = [listed];
        assert!(!departs(&own(), &listed) && !departs(&own(), &[]));
        assert!(departs(&deleted, &listed) && departs(&deleted, &[]));
        let others = join(listed.iter(), &deleted);
        assert!(!others["b"].terminating && others["a0"].ready, "{others:?}");
    }

    #[test]
    fn dual_stack_member_prefers_local_address_family() {
        let v6 = slice(
            json!({"addressType": "IPv6", "endpoints": [endpoint("b", "fd00::2", json!({}))]}),
        );
        let v4 = slice(
            json!({"addressType": "IPv4", "endpoints": [endpoint("b", "10.0.0.2", json!({}))]}),
        );
        assert_eq!(
            join([v6.clone(), v4].iter(), &own())["b"].names.unpack().ip,
            "10.0.0.2"
        );
        assert_eq!(
            join([v6].iter(), &own())["b"].names.unpack().ip,
            "fd00::2",
            "members of a single-stack Service in the other family still have addresses"
        );
    }

    #[test]
    fn merges_duplicate_endpoints_in_any_order() {
        let old = slice(
            json!({"addressType": "IPv4", "endpoints": [endpoint("b", "10.0.0.2", json!({"ready": false}))]}),
        );
        let new = slice(
            json!({"addressType": "IPv4", "endpoints": [endpoint("b", "10.0.0.2", json!({"ready": true}))]}),
        );
        let one = join([old.clone(), new.clone()].iter(), &own());
        assert_eq!(one, join([new, old].iter(), &own()));
        assert!(one["b"].ready);
        assert_eq!(one.len(), 2);
    }

    #[test]
    fn endpoint_without_pod_has_stable_id() {
        let value = json!({"addressType": "IPv4", "endpoints": [{"addresses": ["192.0.2.1"]}], "ports": [{"name": "", "port": 5432}, {"name": "admin", "port": 9}]});
        let members = join([slice(value.clone())].iter(), &own());
        let member = members
            .values()
            .find(|member| member.names.unpack().hostname == "192.0.2.1")
            .expect("the endpoint");
        assert_eq!(member.member_id.len(), 32);
        assert_eq!(*member.member_id, stable_id("192.0.2.1", "db"));
        assert_eq!(
            *member.ports,
            BTreeMap::from([("admin".to_owned(), 9), ("port".to_owned(), 5432)])
        );
    }

    #[test]
    fn drops_and_reports_unsafe_endpoint_values() {
        let run = "$(reboot)";
        let invalid = json!({"addresses": ["10.0.0.3"], "hostname": run, "nodeName": run, "zone": run,
            "targetRef": {"kind": "Pod", "name": run, "uid": run}});
        let no_address = json!({"addresses": [run], "hostname": "db-4"});
        let slice = slice(
            json!({"addressType": "IPv4", "endpoints": [no_address, invalid],
            "ports": [{"name": run, "port": 5432}, {"name": "zero", "port": 0}, {"name": "high", "port": 70_000}]}),
        );
        let mut members = join([slice.clone()].iter(), &own());
        members.remove("a0");
        let (id, member) = members.pop_first().expect("a member");
        assert!(members.is_empty());
        assert_eq!(*id, stable_id("10.0.0.3", "db"));
        let words = [
            member.names.unpack().hostname,
            member.names.unpack().node_name,
            member.names.unpack().zone,
        ];
        assert_eq!(words, ["10.0.0.3", "", ""]);
        assert_eq!(member.names.unpack().pod_name, None);
        assert_eq!(*member.ports, BTreeMap::new());
        let line = slice.invalid_values().line("slices").expect("a line");
        assert_eq!(
            line,
            "slices: ignoring 9 invalid values, starting with port name \"$(reboot)\""
        );
    }

    #[test]
    fn ignores_fqdn_and_empty_endpoints() {
        let fqdn =
            slice(json!({"addressType": "FQDN", "endpoints": [{"addresses": ["example.com"]}]}));
        let empty = slice(json!({"addressType": "IPv4", "endpoints": [{"addresses": []}]}));
        assert_eq!(join([fqdn, empty].iter(), &own()).len(), 1);
    }
}
