//! Builds the template context, which is a public interface.
//!
//! The `sys`, `pkg`, `cfg`, `svc` and `bind` trees have exactly Habitat's keys in Habitat's order. kubesup adds the
//! `kube` tree.
#![expect(
    missing_docs,
    reason = "docs/reference/templates.md documents the fields that Habitat defines"
)]

mod bind;
mod kubernetes;
pub mod missing_port;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use kubesup_settings::paths::Paths;
use kubesup_settings::{Settings, Topology};
use kubesup_state::{ClusterState, Names, Progress, by_name};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::{Bound, Reach};
pub use crate::package::ident::Ident;
use crate::package::{self, Package};

/// The inputs for building a context.
#[derive(Debug, Clone, Copy)]
pub struct Input<'a> {
    /// The cluster state.
    pub state: &'a ClusterState,
    /// The package.
    pub package: &'a Package,
    /// The settings, which provide the service name and group.
    pub settings: &'a Settings,
    /// The merged configuration.
    pub cfg: &'a Value,
    /// The paths of the service's files.
    pub paths: &'a Paths,
}

/// Builds the context, and omits expensive trees that no template can access.
pub fn build(input: &Input<'_>, reach: Reach) -> Value {
    let mut context = Map::new();
    let mut put = |name: &str, tree: Value| context.insert(name.to_owned(), tree);
    put("sys", value(&Sys::new(input.state, input.paths)));
    put("pkg", value(&Pkg::new(input.package, input.paths)));
    put("cfg", input.cfg.clone());
    if reach.svc {
        put("svc", value(&Svc::new(input)));
    }
    if reach.bind == Bound::Nothing {
        put("bind", json!({}));
    } else {
        put("bind", value(&bind::tree(input)));
    }
    if reach.kube {
        put("kube", kubernetes::tree(input, reach.named));
    }
    Value::Object(context)
}

/// Builds the context for the `install` hook and `config_install/`. As in Habitat, this contains only `cfg` and `pkg`,
/// which has one extra key.
pub fn install(input: &Input<'_>) -> Value {
    let mut pkg = value(&Pkg::new(input.package, input.paths));
    if let Some(pkg) = pkg.as_object_mut() {
        let path = input.paths.join("config_install");
        pkg.insert("svc_config_install_path".to_owned(), path.into());
    }
    json!({"pkg": pkg, "cfg": input.cfg})
}

/// Serializes a tree. These types have only string keys, so serialization cannot fail.
fn value<T: Serialize>(tree: &T) -> Value {
    serde_json::to_value(tree).unwrap_or_default()
}

/// The `sys` tree, which describes the supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Sys {
    pub version: String,
    pub member_id: String,
    pub ip: String,
    pub hostname: String,
    pub gossip_ip: String,
    pub gossip_port: u16,
    pub http_gateway_ip: String,
    pub http_gateway_port: u16,
    pub ctl_gateway_ip: String,
    pub ctl_gateway_port: u16,
    pub permanent: bool,
}

/// Habitat's default addresses, for compatibility. kubesup has no gossip protocol or control gateway.
const GOSSIP: (&str, u16) = ("0.0.0.0", 9638);
const CTL_GATEWAY: (&str, u16) = ("127.0.0.1", 9632);

impl Sys {
    /// Builds the tree from this Pod and the HTTP listen address.
    pub fn new(state: &ClusterState, paths: &Paths) -> Sys {
        let (http_gateway_ip, http_gateway_port) = paths.http.map_or_else(
            || ("0.0.0.0".to_owned(), 0),
            |address| (address.ip().to_string(), address.port()),
        );
        Sys {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            member_id: state.pod.member_id(),
            ip: state.pod.ip.clone(),
            hostname: state.pod.hostname.clone(),
            gossip_ip: GOSSIP.0.to_owned(),
            gossip_port: GOSSIP.1,
            http_gateway_ip,
            http_gateway_port,
            ctl_gateway_ip: CTL_GATEWAY.0.to_owned(),
            ctl_gateway_port: CTL_GATEWAY.1,
            permanent: false,
        }
    }
}

/// The `pkg` tree, which describes the package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Pkg {
    pub ident: String,
    pub origin: String,
    pub name: String,
    pub version: String,
    pub release: String,
    pub deps: Vec<Ident>,
    pub env: BTreeMap<String, String>,
    pub exposes: Vec<String>,
    pub exports: BTreeMap<String, String>,
    pub path: String,
    pub svc_path: String,
    pub svc_config_path: String,
    pub svc_data_path: String,
    pub svc_files_path: String,
    pub svc_static_path: String,
    pub svc_var_path: String,
    pub svc_pid_file: String,
    pub svc_run: String,
    pub svc_user: String,
    pub svc_group: String,
}

impl Pkg {
    /// Builds the tree from the package metadata and the service paths.
    pub fn new(package: &Package, paths: &Paths) -> Pkg {
        let metadata = &package.metadata;
        Pkg {
            ident: metadata.ident(),
            origin: metadata.origin.clone(),
            name: metadata.name.clone(),
            version: metadata.version.clone(),
            release: metadata.release.clone(),
            deps: metadata.deps.clone(),
            env: metadata.env.clone(),
            exposes: metadata.exposes.clone(),
            exports: metadata.exports.clone(),
            path: metadata.path.clone(),
            svc_path: paths.svc.display().to_string(),
            svc_config_path: paths.join("config"),
            svc_data_path: paths.join("data"),
            svc_files_path: paths.join("files"),
            svc_static_path: paths.join("static"),
            svc_var_path: paths.join("var"),
            svc_pid_file: paths.join("PID"),
            svc_run: paths.join("run"),
            svc_user: metadata.svc_user.clone(),
            svc_group: metadata.svc_group.clone(),
        }
    }
}

/// The `svc` tree, which describes the service group.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[expect(
    clippy::struct_excessive_bools,
    reason = "matches Habitat's template context"
)]
pub struct Svc {
    service: String,
    group: String,
    org: Option<String>,
    election_is_running: bool,
    election_is_no_quorum: bool,
    election_is_finished: bool,
    update_election_is_running: bool,
    update_election_is_no_quorum: bool,
    update_election_is_finished: bool,
    me: Option<Member>,
    members: Vec<Member>,
    leader: Option<Member>,
    first: Option<Member>,
    update_leader: Option<Member>,
}

impl Svc {
    fn new(input: &Input<'_>) -> Svc {
        let member = |member: &kubesup_state::ServiceMember| Member::new(member, input);
        let all = || by_name(&input.state.members);
        let leader = leader(input.state)
            .and_then(|id| input.state.members.get(id.as_str()))
            .map(|leader| member(leader));
        let me = me(input);
        let unreachable_leader = me
            .clone()
            .filter(|me| me.follower && input.package.metadata.installed)
            .map(Member::into_unreachable_leader);
        Svc {
            service: input.settings.name.clone(),
            group: input.settings.group.clone(),
            org: input.settings.org.clone(),
            election_is_running: input.state.election.progress == Progress::InProgress,
            election_is_no_quorum: input.state.election.progress == Progress::NoQuorum,
            election_is_finished: input.state.election.progress == Progress::Finished,
            update_election_is_running: false,
            update_election_is_no_quorum: false,
            update_election_is_finished: false,
            me,
            members: all()
                .filter(|member| !member.terminating)
                .map(member)
                .collect(),
            first: leader
                .clone()
                .or_else(|| all().min_by_key(|it| it.terminating).map(member)),
            leader: leader.or(unreachable_leader),
            update_leader: None,
        }
    }
}

/// Returns the member ID of the current or most recent leader.
fn leader(state: &ClusterState) -> Option<&String> {
    state
        .election
        .leader
        .as_ref()
        .map(|leader| &leader.member_id)
}

/// Returns all members of the local group, including terminating members, ordered by `member_id`.
pub fn population<'a>(input: &Input<'a>) -> impl Iterator<Item = Member> + use<'a> {
    let input = *input;
    let members = input.state.members.values();
    members.map(move |member| Member::new(member, &input))
}

pub use bind::BindGroup;
pub use bind::population as bound_population;
pub use kubernetes::ZONE_LABEL;

/// Returns this member.
pub fn me(input: &Input<'_>) -> Option<Member> {
    let id = input.state.pod.member_id();
    let member = input.state.members.get(&*id);
    member.map(|member| Member::new(member, input))
}

/// A member of a service group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[expect(
    clippy::struct_excessive_bools,
    reason = "matches Habitat's template context"
)]
pub struct Member {
    pub member_id: String,
    pub pkg: Ident,
    pub pkg_incarnation: u64,
    pub package: String,
    pub service: String,
    pub group: String,
    pub org: Option<String>,
    pub persistent: bool,
    pub leader: bool,
    pub follower: bool,
    pub update_leader: bool,
    pub update_follower: bool,
    pub election_is_running: bool,
    pub election_is_no_quorum: bool,
    pub election_is_finished: bool,
    pub update_election_is_running: bool,
    pub update_election_is_no_quorum: bool,
    pub update_election_is_finished: bool,
    pub sys: MemberSys,
    pub alive: bool,
    pub suspect: bool,
    pub confirmed: bool,
    pub departed: bool,
    pub cfg: BTreeMap<String, Value>,
}

impl Member {
    fn new(member: &kubesup_state::ServiceMember, input: &Input<'_>) -> Member {
        let metadata = &input.package.metadata;
        let is_leader = leader(input.state).is_some_and(|id| *id == *member.member_id);
        Member {
            member_id: member.member_id.as_ref().to_owned(),
            pkg: metadata.ident_parts(),
            package: metadata.ident(),
            service: input.settings.name.clone(),
            group: input.settings.group.clone(),
            org: input.settings.org.clone(),
            leader: is_leader,
            follower: input.settings.topology == Topology::Leader && !is_leader,
            election_is_running: input.state.election.progress == Progress::InProgress,
            election_is_no_quorum: input.state.election.progress == Progress::NoQuorum,
            election_is_finished: input.state.election.progress == Progress::Finished,
            sys: MemberSys::new(member, input.paths),
            // In the local group, a member is alive unless it is terminating, even if it is not ready. Starting peers
            // must see each other, and this Pod's readiness must not change its own rendered files.
            alive: !member.terminating,
            departed: member.terminating,
            cfg: exports(member, input),
            ..Member::default()
        }
    }

    /// Returns the placeholder that the follower of a Habitat package sees while its group has no leader.
    ///
    /// Habitat never runs a follower without `svc.leader`. Its packages would then render the files of a leader, so a
    /// demotion would have no effect. The previous leader's address is no substitute, because another Pod can get it.
    fn into_unreachable_leader(self) -> Member {
        // A connection to this address fails without sending a packet.
        let address = Ipv4Addr::BROADCAST.to_string();
        Member {
            member_id: String::new(),
            leader: true,
            follower: false,
            alive: false,
            departed: true,
            sys: MemberSys {
                ip: address.clone(),
                hostname: address,
                ..self.sys
            },
            ..self
        }
    }
}

/// Returns a member's ports, overridden by the package's exports. Peers run the same package, so this Pod's
/// configuration provides their values too.
fn exports(member: &kubesup_state::ServiceMember, input: &Input<'_>) -> BTreeMap<String, Value> {
    let mut cfg = package::binds::ports(member, &[]);
    cfg.extend(package::exports::evaluate(
        &input.package.metadata.exports,
        input.cfg,
    ));
    cfg
}

/// The `sys` tree of a member.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberSys {
    pub ip: String,
    pub hostname: String,
    pub gossip_ip: String,
    pub gossip_port: u16,
    pub http_gateway_ip: String,
    pub http_gateway_port: u16,
    pub ctl_gateway_ip: String,
    pub ctl_gateway_port: u16,
}

impl MemberSys {
    fn new(member: &kubesup_state::ServiceMember, paths: &Paths) -> MemberSys {
        // All members use the same manifest, and therefore the same port.
        MemberSys::of(member, paths.http.map_or(0, |address| address.port()))
    }

    fn of(member: &kubesup_state::ServiceMember, http_gateway_port: u16) -> MemberSys {
        let Names { ip, hostname, .. } = member.names.unpack();
        MemberSys {
            ip: ip.to_owned(),
            hostname: hostname.to_owned(),
            gossip_ip: GOSSIP.0.to_owned(),
            gossip_port: GOSSIP.1,
            http_gateway_ip: "0.0.0.0".to_owned(),
            http_gateway_port,
            ctl_gateway_ip: CTL_GATEWAY.0.to_owned(),
            ctl_gateway_port: CTL_GATEWAY.1,
        }
    }
}
