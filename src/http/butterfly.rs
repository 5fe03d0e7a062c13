//! Builds the Habitat-compatible `/butterfly` response from the group's members. kubesup has no gossip ring, so
//! gossip-only fields are empty.

use std::collections::BTreeMap;

use kubesup_render::template::context::{self, Member, MemberSys};
use kubesup_service::snapshot::CurrentConfig;
use kubesup_state::Progress;
use serde::Serialize;

use super::census;

/// The `/butterfly` response. As in Habitat, the local member is listed under `service` and `services`, but not under
/// `member` or `membership`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Butterfly {
    pub member: Members,
    pub membership: BTreeMap<String, Membership>,
    pub service: Rumors<BTreeMap<String, ServiceRumor>>,
    pub services: BTreeMap<String, BTreeMap<String, ServiceRumor>>,
    pub service_config: Rumors<EmptyMap>,
    pub latest_service_config: BTreeMap<String, EmptyMap>,
    pub service_file: Rumors<EmptyMap>,
    pub service_files: BTreeMap<String, EmptyMap>,
    pub election: Rumors<BTreeMap<String, Election>>,
    pub latest_election: BTreeMap<String, Election>,
    pub election_update: Rumors<EmptyMap>,
    pub latest_election_update: BTreeMap<String, EmptyMap>,
    pub departure: Rumors<BTreeMap<String, Departure>>,
    pub departed_members: Vec<String>,
}

/// A map that is always empty.
pub type EmptyMap = BTreeMap<String, String>;

/// Habitat rumors of one kind, by service group.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Rumors<T> {
    pub list: BTreeMap<String, T>,
    pub update_counter: u64,
}

impl<T> Rumors<T> {
    fn of(list: BTreeMap<String, T>) -> Rumors<T> {
        Rumors {
            list,
            update_counter: 0,
        }
    }
}

/// The other members and their health.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Members {
    pub members: BTreeMap<String, NetworkMember>,
    pub health: BTreeMap<String, MemberHealth>,
    pub update_counter: u64,
}

/// The network details of a member.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NetworkMember {
    pub id: String,
    pub incarnation: u64,
    pub address: String,
    pub swim_port: u16,
    pub gossip_port: u16,
    pub persistent: bool,
    pub departed: bool,
    pub probe_ping: bool,
}

/// The network details and health of a member.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Membership {
    pub address: String,
    pub gossip_port: u16,
    pub incarnation: u64,
    pub persistent: bool,
    pub swim_port: u16,
    pub health: MemberHealth,
}

/// The health of a member, using Habitat's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum MemberHealth {
    Alive,
    Suspect,
    Confirmed,
    Departed,
}

/// The service details of a group member.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServiceRumor {
    pub member_id: String,
    pub service_group: String,
    pub package: String,
    pub package_incarnation: u64,
    pub incarnation: u64,
    #[cfg_attr(test, schemars(with = "serde_json::Map<String, serde_json::Value>"))]
    pub cfg: serde_json::Value,
    pub sys: MemberSys,
    pub initialized: bool,
}

/// The state of a group's leader election.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Election {
    pub member_id: String,
    pub service_group: String,
    pub term: u64,
    pub suitability: u64,
    #[cfg_attr(test, schemars(extend("enum" = ["Running", "NoQuorum", "Finished"])))]
    pub status: &'static str,
    pub votes: Vec<String>,
}

/// A member that has left the group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Departure {
    pub member_id: String,
}

impl Butterfly {
    /// Builds the response for the current configuration.
    pub fn new(service: &CurrentConfig) -> Butterfly {
        let group = service.settings.service_group();
        let members: Vec<Member> = context::population(&census::input(service)).collect();
        let by_id = || {
            members
                .iter()
                .map(|member| (member.member_id.clone(), member))
        };
        let rumors: BTreeMap<String, ServiceRumor> = by_id()
            .map(|(id, member)| (id, rumor(member, &group)))
            .collect();
        let services = BTreeMap::from([(group.clone(), rumors)]);
        let elections: BTreeMap<String, Election> = members
            .iter()
            .find(|member| member.leader)
            .map_or_else(
                || unfinished(service, &group),
                |leader| Some(election(service, leader, &group)),
            )
            .map(|election| (group.clone(), election))
            .into_iter()
            .collect();
        let me = service.cluster_state.pod.member_id();
        let others = || by_id().filter(|(id, _)| *id != me);
        let departed: Vec<String> = members
            .iter()
            .filter(|member| member.departed)
            .map(|member| member.member_id.clone())
            .collect();
        let departures: BTreeMap<String, Departure> = departed
            .iter()
            .map(|id| {
                let member_id = id.clone();
                (id.clone(), Departure { member_id })
            })
            .collect();
        Butterfly {
            member: Members {
                members: others().map(|(id, member)| (id, network(member))).collect(),
                health: others().map(|(id, member)| (id, health(member))).collect(),
                update_counter: 0,
            },
            membership: others()
                .map(|(id, member)| (id, membership(member)))
                .collect(),
            service: Rumors::of(services.clone()),
            services,
            service_config: Rumors::of(BTreeMap::new()),
            latest_service_config: BTreeMap::new(),
            service_file: Rumors::of(BTreeMap::new()),
            service_files: BTreeMap::new(),
            election: Rumors::of(
                elections
                    .iter()
                    .map(|(group, election)| {
                        let keyed = BTreeMap::from([("election".to_owned(), election.clone())]);
                        (group.clone(), keyed)
                    })
                    .collect(),
            ),
            latest_election: elections,
            election_update: Rumors::of(BTreeMap::new()),
            latest_election_update: BTreeMap::new(),
            // The `departure` key exists only if a member has departed.
            departure: Rumors::of(
                (!departures.is_empty())
                    .then(|| ("departure".to_owned(), departures))
                    .into_iter()
                    .collect(),
            ),
            departed_members: departed,
        }
    }
}

fn health(member: &Member) -> MemberHealth {
    match (member.departed, member.confirmed, member.suspect) {
        (true, _, _) => MemberHealth::Departed,
        (_, true, _) => MemberHealth::Confirmed,
        (_, _, true) => MemberHealth::Suspect,
        _ => MemberHealth::Alive,
    }
}

fn network(member: &Member) -> NetworkMember {
    NetworkMember {
        id: member.member_id.clone(),
        incarnation: 0,
        address: member.sys.ip.clone(),
        swim_port: member.sys.gossip_port,
        gossip_port: member.sys.gossip_port,
        persistent: member.persistent,
        departed: member.departed,
        probe_ping: false,
    }
}

fn membership(member: &Member) -> Membership {
    Membership {
        address: member.sys.ip.clone(),
        gossip_port: member.sys.gossip_port,
        incarnation: 0,
        persistent: member.persistent,
        swim_port: member.sys.gossip_port,
        health: health(member),
    }
}

fn rumor(member: &Member, group: &str) -> ServiceRumor {
    ServiceRumor {
        member_id: member.member_id.clone(),
        service_group: group.to_owned(),
        package: member.package.clone(),
        package_incarnation: member.pkg_incarnation,
        incarnation: 0,
        // Includes only exported values, like all data that other members can see.
        cfg: serde_json::to_value(&member.cfg).unwrap_or_default(),
        sys: member.sys.clone(),
        initialized: false,
    }
}

fn election(service: &CurrentConfig, leader: &Member, group: &str) -> Election {
    let current_leader = service.cluster_state.election.leader.as_ref();
    Election {
        member_id: leader.member_id.clone(),
        service_group: group.to_owned(),
        term: current_leader.map_or(0, |leader| leader.term),
        suitability: current_leader.map_or(0, |leader| leader.suitability),
        // Show the previous leader until a new leader is known.
        status: status(service).unwrap_or("Running"),
        votes: Vec::new(),
    }
}

/// Returns an election without a leader. As in Habitat, each member starts by proposing itself.
fn unfinished(service: &CurrentConfig, group: &str) -> Option<Election> {
    Some(Election {
        member_id: service.cluster_state.pod.member_id(),
        service_group: group.to_owned(),
        term: 0,
        suitability: 0,
        status: status(service)?,
        votes: Vec::new(),
    })
}

/// Returns the election status, or `None` if the group has no election.
fn status(service: &CurrentConfig) -> Option<&'static str> {
    match service.cluster_state.election.progress {
        Progress::None => None,
        Progress::InProgress => Some("Running"),
        Progress::NoQuorum => Some("NoQuorum"),
        Progress::Finished => Some("Finished"),
    }
}
