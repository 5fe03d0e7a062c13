//! Builds the Habitat-compatible `bind` tree from the members of bound Services.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_state::{BoundGroup, BoundLeader, by_name};
use serde::Serialize;

use super::{Ident, Input, Member, MemberSys};
use crate::package::binds::{self, Exports};

/// The members of a bound service group.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BindGroup {
    first: Option<Member>,
    leader: Option<Member>,
    members: Vec<Member>,
}

/// Returns the visible binds by name.
pub(super) fn tree(input: &Input<'_>) -> BTreeMap<String, BindGroup> {
    binds::visible(input.state, &input.package.metadata)
        .map(|(name, group)| (name.clone(), BindGroup::new(group)))
        .collect()
}

/// Returns all members of a bound group, including terminating members, ordered by Pod name.
pub fn population(group: &BoundGroup) -> impl Iterator<Item = Member> + use<'_> {
    let exports = Exports::of(group);
    let alive: BTreeSet<_> = group.alive().map(|member| &member.member_id).collect();
    by_name(&group.members)
        .map(move |member| bound_member(member, alive.contains(&member.member_id), group, &exports))
}

impl BindGroup {
    fn new(group: &BoundGroup) -> BindGroup {
        let all: Vec<Member> = population(group).collect();
        let find = |wanted: &kubesup_state::ServiceMember| {
            all.iter()
                .find(|member| member.member_id == *wanted.member_id)
                .cloned()
        };
        BindGroup {
            first: group.first().and_then(find),
            leader: group.leader().and_then(find),
            members: all.into_iter().filter(|member| !member.departed).collect(),
        }
    }
}

/// Builds a member. The package behind a bound Service is unknown, so this uses the Service name and version 0.0.0.
fn bound_member(
    member: &kubesup_state::ServiceMember,
    alive: bool,
    group: &BoundGroup,
    exports: &Exports<'_>,
) -> Member {
    let pkg = Ident {
        origin: "kubesup".to_owned(),
        name: group.service.clone(),
        version: "0.0.0".to_owned(),
        release: "0".repeat(14),
    };
    let is_leader = matches!(&group.leader, BoundLeader::Member(id) if *id == *member.member_id);
    let has_election = matches!(group.leader, BoundLeader::Member(_) | BoundLeader::Vacant);
    let package = pkg.to_string();
    Member {
        member_id: member.member_id.as_ref().to_owned(),
        pkg,
        package,
        service: group.service.clone(),
        group: group.group.clone(),
        org: group.org.clone(),
        leader: is_leader,
        follower: !is_leader && has_election,
        election_is_running: group.leader == BoundLeader::Vacant,
        election_is_finished: matches!(group.leader, BoundLeader::Member(_)),
        sys: MemberSys::of(member, 0),
        alive,
        suspect: !alive && !member.terminating,
        departed: !alive && member.terminating,
        cfg: exports.of_member(member),
        ..Member::default()
    }
}
