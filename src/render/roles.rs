//! Renders a revision in each role of a leader election, so that an error does not first appear during a failover.

use std::collections::BTreeMap;
use std::sync::Arc;

use kubesup_state::{ClusterState, DEFAULT_PORT, Election, Leader, Progress, ServiceMember};

use crate::error::ConfigErrors;
use crate::package::Package;

/// The ID of the leader that a member without peers follows.
const PLACEHOLDER_ID: &str = "ffffffffffffffffffffffffffffffff";

/// The roles in which the templates must render.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Roles {
    /// Only the role in the cluster state, for a revision that is already accepted.
    Current,
    /// Every role of the topology, for a new revision.
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(crate) enum Role {
    #[display("as the leader")]
    Leader,
    #[display("as a follower")]
    Follower,
    #[display("without a leader")]
    Leaderless,
}

/// Returns the result of `render` in each role, or the errors of the first role that fails. The errors name that role,
/// unless every role has them.
pub(crate) fn render_each<T: PartialEq>(
    state: &ClusterState,
    package: &Package,
    render: impl Fn(&ClusterState) -> Result<T, ConfigErrors>,
) -> Result<Vec<T>, ConfigErrors> {
    let roles = [Role::Leader, Role::Follower, Role::Leaderless];
    let results = roles.map(|role| render(&in_role(state, package, role)));
    if results.iter().all(|it| Some(it) == results.first()) {
        return results.into_iter().collect();
    }
    let results = roles.into_iter().zip(results);
    results
        .map(|(role, result)| result.map_err(|errors| errors.under_condition(role)))
        .collect()
}

/// Returns the cluster state that this member would have in a role.
pub(crate) fn in_role(actual: &ClusterState, package: &Package, role: Role) -> ClusterState {
    let mut state = actual.clone();
    let members = Arc::make_mut(&mut state.members);
    let Some(me) = members.get_mut(actual.pod.member_id().as_str()) else {
        return state;
    };
    if me.ports.is_empty() {
        Arc::make_mut(me).ports = expected_ports(actual, package);
    }
    let me = Arc::clone(me);
    let leader = match role {
        Role::Leader => me,
        Role::Follower => {
            let mut peers = members.values().filter(|it| it.member_id != me.member_id);
            let peer = peers.find(|it| !it.terminating && it.ports.keys().eq(me.ports.keys()));
            peer.cloned().unwrap_or_else(|| {
                Arc::new(ServiceMember {
                    member_id: PLACEHOLDER_ID.into(),
                    ..ServiceMember::clone(&me)
                })
            })
        }
        Role::Leaderless => {
            state.election = Election {
                progress: Progress::InProgress,
                leader: None,
            };
            return state;
        }
    };
    let (id, container) = (&leader.member_id, &actual.pod.container.name);
    state.election = Election {
        progress: Progress::Finished,
        leader: Some(Leader {
            holder: format!("{}/{container}/{id}/0", leader.peer().name),
            member_id: id.to_string(),
            term: 1,
            acquire_version: "1".to_owned(),
            is_self: role == Role::Leader,
        }),
    };
    members.insert(Arc::clone(id), leader);
    state
}

/// Estimates the ports that this Pod will have once an EndpointSlice lists it.
///
/// Without a peer, the names of the ports are unknown. Each `cfg.NAME` in a template can then be a port.
fn expected_ports(state: &ClusterState, package: &Package) -> Arc<BTreeMap<String, i32>> {
    if let Some(peer) = state.members.values().find(|it| !it.ports.is_empty()) {
        return Arc::clone(&peer.ports);
    }
    let sources = package.hooks.values().chain(package.config.values());
    let names = sources
        .flat_map(|source| source.text.split("cfg.").skip(1))
        .filter_map(|path| {
            let is_delimiter = |c: char| !c.is_ascii_alphanumeric() && c != '-';
            path.trim_start_matches('[').split(is_delimiter).next()
        });
    let names = names.chain([DEFAULT_PORT]);
    Arc::new(names.map(|name| (name.to_owned(), 1)).collect())
}
