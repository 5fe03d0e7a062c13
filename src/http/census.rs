//! Builds the Habitat-compatible `/census` response.

use std::collections::BTreeMap;

use kubesup_render::template::context::{self, Member};
use kubesup_service::snapshot::CurrentConfig;
use kubesup_state::BoundGroup;
use serde::Serialize;
use serde_json::Value;

/// The `/census` response. Field names and order match Habitat.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Census<'a> {
    /// Always `false`. Habitat uses this flag internally.
    pub changed: bool,
    pub census_groups: BTreeMap<String, Group<'a>>,
    pub local_member_id: String,
    /// Always 0. Of Habitat's rumor counters, only the election (term), service config and service file counters
    /// change.
    pub last_service_counter: u64,
    pub last_election_counter: u64,
    pub last_election_update_counter: u64,
    pub last_membership_counter: u64,
    pub last_service_config_counter: u64,
    pub last_service_file_counter: u64,
}

/// A service group.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Group<'a> {
    pub service_group: String,
    pub election_status: ElectionStatus,
    pub update_election_status: ElectionStatus,
    pub pkg_incarnation: u64,
    pub leader_id: Option<String>,
    pub service_config: Option<ServiceConfig<'a>>,
    pub local_member_id: String,
    pub population: BTreeMap<String, Member>,
    /// `true` if `population` omits the other members, because the group is too large for each member to watch them.
    /// Otherwise absent, as in Habitat.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub omits_peers: bool,
    pub update_leader_id: Option<String>,
    pub changed_service_files: Vec<String>,
    pub service_files: BTreeMap<String, ServiceFile>,
}

/// The group's configuration from ConfigMaps and Secrets.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServiceConfig<'a> {
    /// The number of accepted configurations, starting at 1.
    pub incarnation: u64,
    /// The merged values from ConfigMaps and Secrets only, with secret values redacted.
    #[cfg_attr(test, schemars(with = "serde_json::Map<String, Value>"))]
    pub value: &'a Value,
}

/// A service file that was provided to the group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServiceFile {
    pub filename: String,
    pub incarnation: u64,
    /// Always empty. Habitat includes the content of the file.
    pub body: Vec<u8>,
}

/// The state of an election, using Habitat's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum ElectionStatus {
    /// The group has no election.
    None,
    /// The election is in progress.
    ElectionInProgress,
    /// The election cannot proceed because the API server is unreachable.
    ElectionNoQuorum,
    /// The group has a leader.
    ElectionFinished,
}

impl ElectionStatus {
    /// Derives the status from a member's election flags.
    pub fn of(member: Option<&Member>) -> ElectionStatus {
        match member {
            Some(member) if member.election_is_finished => ElectionStatus::ElectionFinished,
            Some(member) if member.election_is_no_quorum => ElectionStatus::ElectionNoQuorum,
            Some(member) if member.election_is_running => ElectionStatus::ElectionInProgress,
            _ => ElectionStatus::None,
        }
    }
}

impl<'a> Census<'a> {
    /// Builds the response for the current configuration.
    pub fn new(service: &'a CurrentConfig) -> Census<'a> {
        let local_group = service.settings.service_group();
        let local_member_id = service.cluster_state.pod.member_id();
        let population: BTreeMap<String, Member> = context::population(&input(service))
            .map(|member| (member.member_id.clone(), member))
            .collect();
        let group = Group {
            election_status: ElectionStatus::of(population.get(&local_member_id)),
            service_config: service.service_config.as_ref().map(|value| ServiceConfig {
                incarnation: service.generation,
                value,
            }),
            service_files: service_files(service),
            omits_peers: service.cluster_state.omits_peers,
            ..Group::new(&local_group, population, &local_member_id)
        };
        let bound = service
            .cluster_state
            .binds
            .values()
            .filter(|group| group.exists);
        let mut census_groups: BTreeMap<String, Group<'a>> = bound
            .map(|group| {
                (
                    group.service_group.clone(),
                    Group::bound(group, &local_member_id),
                )
            })
            .collect();
        census_groups.insert(local_group, group);
        Census {
            changed: false,
            census_groups,
            local_member_id,
            last_service_counter: 0,
            last_election_counter: term(service),
            last_election_update_counter: 0,
            last_membership_counter: 0,
            last_service_config_counter: service.generation,
            last_service_file_counter: service.file_incarnations.values().sum(),
        }
    }

    /// Removes the configuration of each group, and the exports of each member.
    pub fn without_values(mut self) -> Census<'a> {
        for group in self.census_groups.values_mut() {
            group.service_config = None;
            for member in group.population.values_mut() {
                member.cfg.clear();
            }
        }
        self
    }
}

impl Group<'_> {
    /// Builds the entry for a bound group. Only the exports of its members are known.
    fn bound(group: &BoundGroup, local_member_id: &str) -> Self {
        let population: BTreeMap<String, Member> = context::bound_population(group)
            .map(|member| (member.member_id.clone(), member))
            .collect();
        Group::new(&group.service_group, population, local_member_id)
    }

    /// Returns a group without configuration or files.
    fn new(name: &str, population: BTreeMap<String, Member>, local_member_id: &str) -> Self {
        Group {
            service_group: name.to_owned(),
            election_status: ElectionStatus::of(population.values().next()),
            update_election_status: ElectionStatus::None,
            pkg_incarnation: 0,
            leader_id: population
                .values()
                .find(|member| member.leader)
                .map(|member| member.member_id.clone()),
            service_config: None,
            local_member_id: local_member_id.to_owned(),
            population,
            omits_peers: false,
            update_leader_id: None,
            changed_service_files: Vec::new(),
            service_files: BTreeMap::new(),
        }
    }
}

/// Returns the leader's term, or 0 without a leader.
fn term(service: &CurrentConfig) -> u64 {
    let leader = service.cluster_state.election.leader.as_ref();
    leader.map_or(0, |leader| leader.term)
}

/// Returns the current service files, without their contents.
fn service_files(service: &CurrentConfig) -> BTreeMap<String, ServiceFile> {
    let census_file = |name: &String| {
        let incarnation = service.file_incarnations.get(name).copied();
        let file = ServiceFile {
            filename: name.clone(),
            incarnation: incarnation.unwrap_or_default(),
            body: Vec::new(),
        };
        (name.clone(), file)
    };
    let names = service.cluster_state.inputs.files.keys();
    names.map(census_file).collect()
}

/// Returns the template context input, which the responses share with templates.
pub(super) fn input(service: &CurrentConfig) -> context::Input<'_> {
    context::Input {
        state: &service.cluster_state,
        package: &service.package,
        settings: &service.settings,
        // Use the redacted configuration, because exports can come from a Secret.
        cfg: service.redacted_cfg(),
        paths: &service.paths,
    }
}
