//! Owns `/v1/members`: the members of the group as the page shows them, which need no more. Pure.

use std::sync::{Arc, Weak};

use serde::Serialize;

use kubesup_service::snapshot::{Service, Snapshot};
use kubesup_state::{Member, View};

/// Members that `/v1/members` shows.
///
/// Limit: more rows help nobody, and the answer stays below 1 MiB; `/census` has all.
/// At it: `more_members` says how many there are beside; the own one is always shown.
const SHOWN: usize = 1000;

/// The whole answer.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct MembersBody<'a> {
    /// The own one first.
    members: Vec<MemberBody<'a>>,
    more_members: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct MemberBody<'a> {
    name: &'a str,
    address: &'a str,
    ready: bool,
    terminating: bool,
    /// `null` where nobody is to lead.
    role: Option<&'static str>,
    is_me: bool,
}

/// What an answer was built from, kept by nobody for that.
#[derive(Debug, Clone, Default)]
pub(super) struct Of {
    view: Weak<View>,
    service: Weak<Service>,
}

impl Of {
    pub(super) fn new(snapshot: &Snapshot) -> Of {
        Of {
            view: Arc::downgrade(&snapshot.view),
            service: snapshot
                .service
                .as_ref()
                .map(Arc::downgrade)
                .unwrap_or_default(),
        }
    }

    pub(super) fn is(&self, other: &Of) -> bool {
        self.view.ptr_eq(&other.view) && self.service.ptr_eq(&other.service)
    }
}

impl<'a> MembersBody<'a> {
    /// As they were seen last, also while what is seen is not rendered. Who leads is what the service was rendered with.
    pub(super) fn new(snapshot: &'a Snapshot) -> MembersBody<'a> {
        let in_force = snapshot.service.as_deref().map(|service| &*service.world);
        let Some(seen) = snapshot.view.world.as_deref().or(in_force) else {
            return MembersBody::default();
        };
        let leader = in_force.and_then(|world| world.election.leader.as_ref());
        let leader = leader.map(|leader| leader.member_id.as_str());
        let me = seen.pod.member_id();
        let own = seen.members.get(&*me);
        let others = seen.members.iter().filter(|(id, _)| ***id != me);
        let members = own.into_iter().chain(others.map(|(_, member)| member));
        let members: Vec<_> = members
            .take(SHOWN)
            .map(|member| shown(member, &me, leader))
            .collect();
        MembersBody {
            more_members: seen.members.len().saturating_sub(members.len()),
            members,
        }
    }
}

fn shown<'a>(member: &'a Member, me: &str, leader: Option<&str>) -> MemberBody<'a> {
    let names = member.names.unpack();
    MemberBody {
        name: names.hostname,
        address: names.ip,
        ready: member.ready,
        terminating: member.terminating,
        role: leader.map(|leader| {
            if leader == &*member.member_id {
                "leader"
            } else {
                "follower"
            }
        }),
        is_me: me == &*member.member_id,
    }
}
