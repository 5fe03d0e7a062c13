//! Tracks the endpoints, export annotations and leaders of bound Services.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kubesup_election::identity_parts;
use kubesup_settings::Bind;
use kubesup_settings::names::EXPORT_PREFIX;
use kubesup_settings::names::SERVICE_LABEL;
use serde::{Deserialize, Serialize};

use super::members::{self, Members, ServiceMember, Slice};
use super::validate::{self, InvalidValues};
use super::{Delta, LocalPod, Problem, WatchError, WatchKey};

/// The service group that a bind refers to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundGroup {
    /// `service.group[@org][:address]`, prefixed with `namespace/` if the Service is in another namespace.
    pub service_group: String,
    /// The Service's namespace.
    pub namespace: String,
    /// The Service.
    pub service: String,
    /// The service group name.
    pub group: String,
    /// The organization.
    pub org: Option<String>,
    /// Whether the only member is the Service's own address. A headless Service then has no member.
    pub is_address: bool,
    /// The names of the Service's ports, in the Service's order. EndpointSlices have an arbitrary order.
    pub port_names: Vec<String>,
    /// The reason why the group has not been read yet, or `None` after it has been read.
    pub unread: Option<String>,
    /// Whether the Service or any of its EndpointSlices exist.
    pub exists: bool,
    /// The DNS name of an `ExternalName` Service, which has no endpoints.
    pub external_name: Option<String>,
    /// The unparsed TOML values of the Service's `kubesup.dev/export.<key>` annotations, by key.
    pub exports: BTreeMap<String, String>,
    /// All endpoints by `member_id`, including terminating endpoints.
    #[serde(with = "super::members::serialize")]
    pub members: Members,
    /// The group's leader.
    pub leader: BoundLeader,
}

/// The leader of a bound group. The Lease is watched only while a template reads the leader.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum BoundLeader {
    /// The Lease has not been read yet.
    #[default]
    NotRead,
    /// The watch failed before the Lease was first read.
    Unknown,
    /// The group has no Lease and therefore no leader.
    NoElection,
    /// The Lease has no holder.
    Vacant,
    /// The `member_id` of the Lease holder, which may no longer be a member.
    Member(String),
}

impl BoundGroup {
    /// Returns the members that should receive requests.
    ///
    /// kube-proxy uses the ready endpoints, and otherwise the terminating endpoints that still serve. With
    /// `publishNotReadyAddresses`, every endpoint is ready, so this function first prefers those that can serve.
    pub fn alive(&self) -> impl Iterator<Item = &ServiceMember> {
        let preferences: [fn(&ServiceMember) -> bool; 3] = [
            |member| member.ready && member.serving && !member.terminating,
            |member| member.ready,
            |member| member.serving && member.terminating,
        ];
        let members = members::by_name(&self.members);
        let best = preferences
            .into_iter()
            .find(|matches| members.clone().any(matches));
        members.filter(move |member| best.is_some_and(|matches| matches(member)))
    }

    /// Returns the leader, or otherwise the member that is most likely to serve a request.
    pub fn first(&self) -> Option<&ServiceMember> {
        self.leader()
            .or_else(|| self.alive().min_by_key(|member| !member.serving))
            .or_else(|| members::by_name(&self.members).min_by_key(|member| member.terminating))
    }

    /// Returns the member that is the leader.
    pub fn leader(&self) -> Option<&ServiceMember> {
        let BoundLeader::Member(id) = &self.leader else {
            return None;
        };
        self.members.get(id.as_str()).map(AsRef::as_ref)
    }
}

/// The relevant fields of a bound Service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ServiceInfo {
    /// `None` for a headless Service. Empty for an `ExternalName`, or a manifest that no API server has completed.
    cluster_ips: Option<Vec<String>>,
    ports: Vec<(String, i32)>,
    external_name: Option<String>,
    exports: BTreeMap<String, String>,
    invalid_values: InvalidValues,
}

impl ServiceInfo {
    /// Returns the Service's own address as a member, or `None` if the Service is headless.
    fn address(&self, dns_name: &str, own: &LocalPod) -> Option<ServiceMember> {
        let hostname = self.external_name.as_deref().unwrap_or(dns_name);
        let mut addresses: Vec<_> = self
            .cluster_ips
            .as_ref()?
            .iter()
            .map(String::as_str)
            .collect();
        if addresses.is_empty() {
            addresses.push(hostname);
        }
        let ports = self.ports.iter().cloned().collect();
        Some(ServiceMember::of_service(hostname, &addresses, ports, own))
    }
}

/// The data received for bound Services, by watch.
#[derive(Debug, Default)]
pub(super) struct BindStore {
    slices: BTreeMap<WatchKey, BTreeMap<String, (String, Slice)>>,
    services: BTreeMap<WatchKey, Option<ServiceInfo>>,
    leaders: BTreeMap<WatchKey, BoundLeader>,
}

impl BindStore {
    /// Returns one EndpointSlice watch for each namespace and one watch for each Service.
    pub(super) fn desired_watches(binds: &[Bind], local_namespace: &str) -> BTreeSet<WatchKey> {
        let mut names: BTreeMap<Option<String>, BTreeSet<String>> = BTreeMap::new();
        for bind in binds.iter().filter(|bind| !bind.is_address) {
            let namespace = foreign(bind, local_namespace);
            names
                .entry(namespace)
                .or_default()
                .insert(bind.service.clone());
        }
        let slices = names
            .iter()
            .map(|(namespace, services)| WatchKey::BoundSlices {
                namespace: namespace.clone(),
                services: services.clone(),
            });
        let services = binds.iter().map(|bind| WatchKey::BoundService {
            namespace: foreign(bind, local_namespace),
            service: bind.service.clone(),
        });
        slices.chain(services).collect()
    }

    /// Returns the Lease watch of each bound group.
    pub(super) fn leases(binds: &[Bind], local_namespace: &str) -> BTreeSet<WatchKey> {
        let lease = |bind: &Bind| lease_of(bind, local_namespace);
        binds
            .iter()
            .filter(|bind| !bind.is_address)
            .map(lease)
            .collect()
    }

    /// Applies a change to the Lease of a bound group.
    pub(super) fn apply_lease(&mut self, watch: WatchKey, delta: Delta<Lease>) {
        let lease = delta.into_current();
        let leader = lease.as_ref().map_or(BoundLeader::NoElection, leader);
        self.leaders.insert(watch, leader);
    }

    /// Applies a change to EndpointSlices. Ignores slices without the Service name label.
    pub(super) fn apply_slices(&mut self, watch: WatchKey, delta: Delta<EndpointSlice>) {
        let name = |slice: &EndpointSlice| slice.metadata.name.clone().unwrap_or_default();
        let slices = self.slices.entry(watch).or_default();
        match delta {
            Delta::Reset(all) => {
                *slices = all
                    .iter()
                    .filter_map(|slice| Some((name(slice), read(slice)?)))
                    .collect();
            }
            Delta::Apply(slice) => {
                match read(&slice) {
                    Some(read) => slices.insert(name(&slice), read),
                    None => slices.remove(&name(&slice)),
                };
            }
            Delta::Delete(slice) => {
                slices.remove(&name(&slice));
            }
        }
    }

    /// Applies a change to a bound Service.
    pub(super) fn apply_service(&mut self, watch: WatchKey, delta: Delta<Service>) {
        let seen = delta.into_current().as_ref().map(service_info);
        self.services.insert(watch, seen);
    }

    /// Returns one warning for each watch that received invalid values.
    pub(super) fn invalid_values(&self) -> impl Iterator<Item = String> {
        let slice_warnings = self.slices.iter().filter_map(|(watch, slices)| {
            let mut all = InvalidValues::default();
            for (_, slice) in slices.values() {
                all.add(slice.invalid_values());
            }
            all.line(&watch.to_string())
        });
        let service_warnings = self.services.iter().filter_map(|(watch, service_info)| {
            let service_info = service_info.as_ref()?;
            service_info.invalid_values.line(&watch.to_string())
        });
        slice_warnings.chain(service_warnings)
    }

    /// Discards the data of watches that are no longer required.
    pub(super) fn retain(&mut self, desired_watches: &BTreeSet<WatchKey>) {
        self.slices
            .retain(|watch, _| desired_watches.contains(watch));
        self.services
            .retain(|watch, _| desired_watches.contains(watch));
        self.leaders
            .retain(|watch, _| desired_watches.contains(watch));
    }

    /// Returns the state of each bind, and adds unsynced watches to `problems`.
    ///
    /// Failing watches are not added, because an unreadable namespace must not block the other binds.
    pub(super) fn groups(
        &self,
        binds: &[Bind],
        own: &LocalPod,
        local_namespace: &str,
        watch_errors: &BTreeMap<WatchKey, WatchError>,
        problems: &mut Vec<Problem>,
    ) -> BTreeMap<String, BoundGroup> {
        let desired_watches = BindStore::desired_watches(binds, local_namespace);
        let mut groups = BTreeMap::new();
        for bind in binds {
            let bind_watches = desired_watches
                .iter()
                .filter(|watch| selects(watch, bind, local_namespace));
            let mut unread = Vec::new();
            for watch in bind_watches.filter(|watch| !self.has_synced(watch)) {
                if let Some(error) = watch_errors.get(watch) {
                    unread.push(error.to_string());
                } else {
                    problems.push(Problem::BindNotRead {
                        bind: bind.name.clone(),
                        watch: watch.clone(),
                    });
                    unread.push(format!("{watch} has not been read yet"));
                }
            }
            let lease = lease_of(bind, local_namespace);
            let leader = match self.leaders.get(&lease) {
                _ if bind.is_address => BoundLeader::NoElection,
                Some(leader) => leader.clone(),
                None if watch_errors.contains_key(&lease) => BoundLeader::Unknown,
                None => BoundLeader::NotRead,
            };
            let group = self.group(bind, own, local_namespace, &unread);
            groups.insert(bind.name.clone(), BoundGroup { leader, ..group });
        }
        groups
    }

    fn has_synced(&self, watch: &WatchKey) -> bool {
        self.slices.contains_key(watch) || self.services.contains_key(watch)
    }

    fn group(
        &self,
        bind: &Bind,
        own: &LocalPod,
        local_namespace: &str,
        unread: &[String],
    ) -> BoundGroup {
        let namespace = foreign(bind, local_namespace);
        let seen = self.services.get(&WatchKey::BoundService {
            namespace: namespace.clone(),
            service: bind.service.clone(),
        });
        let service = seen.and_then(Option::as_ref);
        let watches = self
            .slices
            .iter()
            .filter(|(watch, _)| selects(watch, bind, local_namespace));
        let slices: Vec<&Slice> = watches
            .flat_map(|(_, slices)| slices.values())
            .filter(|(of, _)| *of == bind.service)
            .map(|(_, slice)| slice)
            .collect();
        let prefix = namespace
            .as_ref()
            .map_or_default(|namespace| format!("{namespace}/"));
        let namespace = namespace.unwrap_or_else(|| local_namespace.to_owned());
        let ports = service.iter().flat_map(|service| &service.ports);
        let port_names: Vec<_> = ports.map(|(name, _)| name.clone()).collect();
        let members = if bind.is_address {
            let dns_name = format!("{}.{namespace}.svc", bind.service);
            let address = service.and_then(|service| service.address(&dns_name, own));
            address
                .into_iter()
                .map(|member| (Arc::clone(&member.member_id), Arc::new(member)))
                .collect()
        } else {
            let mut members = members::join_slices(slices.iter().copied(), own);
            // The selector can match a Pod that has none of the target ports, such as a Job of the same chart.
            members.retain(|_, member| port_names.is_empty() || !member.ports.is_empty());
            members
        };
        BoundGroup {
            service_group: format!("{prefix}{}", bind.service_group()),
            namespace,
            service: bind.service.clone(),
            group: bind.group.clone(),
            org: bind.org.clone(),
            is_address: bind.is_address,
            port_names,
            unread: (!unread.is_empty()).then(|| unread.join("; ")),
            exists: service.is_some() || !slices.is_empty(),
            external_name: service.and_then(|service_info| service_info.external_name.clone()),
            exports: service.map_or_default(|service_info| service_info.exports.clone()),
            members,
            leader: BoundLeader::default(),
        }
    }
}

/// Returns the bind's namespace, or `None` for this Pod's namespace, so that explicit and implicit references share a
/// watch.
fn foreign(bind: &Bind, local_namespace: &str) -> Option<String> {
    bind.namespace
        .clone()
        .filter(|namespace| namespace != local_namespace)
}

fn lease_of(bind: &Bind, local_namespace: &str) -> WatchKey {
    WatchKey::BoundLease {
        namespace: foreign(bind, local_namespace),
        name: bind.lease(),
    }
}

/// Returns the Lease holder without checking for expiry.
///
/// The last leader is reported until a successor takes its place, and a deleted Pod is not a member anyway. A holder
/// that is not a kubesup identity (`<pod>/<container>/<uid>/<nonce>`) counts as no holder.
fn leader(lease: &Lease) -> BoundLeader {
    let spec = lease.spec.as_ref();
    let holder = spec.and_then(|spec| spec.holder_identity.as_deref());
    match holder.and_then(identity_parts) {
        Some([_, _, uid, _]) if validate::is_uid(uid) => BoundLeader::Member(uid.replace('-', "")),
        _ => BoundLeader::Vacant,
    }
}

fn selects(watch: &WatchKey, bind: &Bind, local_namespace: &str) -> bool {
    let (place, named) = match watch {
        WatchKey::BoundSlices {
            namespace,
            services,
        } => (
            namespace,
            !bind.is_address && services.contains(&bind.service),
        ),
        WatchKey::BoundService { namespace, service } => (namespace, *service == bind.service),
        _ => return false,
    };
    named && *place == foreign(bind, local_namespace)
}

fn read(slice: &EndpointSlice) -> Option<(String, Slice)> {
    let service = slice.metadata.labels.as_ref()?.get(SERVICE_LABEL)?;
    Some((service.clone(), Slice::from_api(slice, service)))
}

fn service_info(service: &Service) -> ServiceInfo {
    let spec = service.spec.as_ref();
    let is_name = spec.and_then(|spec| spec.type_.as_deref()) == Some("ExternalName");
    let name = spec.and_then(|spec| spec.external_name.clone());
    let annotations = service.metadata.annotations.iter().flatten();
    let mut invalid_values = InvalidValues::default();
    let external_name = is_name.then(|| {
        let name = name.unwrap_or_default();
        // A DNS name may end with a dot.
        let is_name = |name: &str| validate::is_name(name.strip_suffix('.').unwrap_or(name));
        let name = invalid_values.check(is_name, &name, "external name");
        name.unwrap_or_default().to_owned()
    });
    let mut exports = BTreeMap::new();
    for (name, text) in annotations {
        let Some(key) = name.strip_prefix(EXPORT_PREFIX) else {
            continue;
        };
        if invalid_values
            .check(validate::is_label_value, key, "export")
            .is_some()
        {
            exports.insert(key.to_owned(), text.clone());
        }
    }
    let ports = spec.iter().flat_map(|spec| spec.ports.iter().flatten());
    let ports = ports.map(|port| (port.name.as_deref(), port.port));
    let mut ips = spec
        .and_then(|spec| spec.cluster_ips.clone())
        .unwrap_or_default();
    ips.extend(spec.and_then(|spec| spec.cluster_ip.clone()));
    let is_headless = ips.iter().any(|ip| ip == "None");
    ips.retain(|ip| validate::is_address(ip));
    ServiceInfo {
        cluster_ips: (!is_headless).then_some(ips),
        ports: members::ports(ports, &mut invalid_values),
        external_name,
        exports,
        invalid_values,
    }
}
