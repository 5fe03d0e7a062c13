//! Builds the `/v1/members` response, a short member list for the web page.

use std::sync::{Arc, Weak};

use kubesup_service::snapshot::{CurrentConfig, Snapshot};
use kubesup_state::{ObservedState, ServiceMember};
use serde::Serialize;

/// Maximum number of members that `/v1/members` returns.
///
/// Keeps the response under 1 MiB. `/census` lists all members.
/// At the limit, `omitted_members` counts the remaining members. The local member is always included.
const MAX_MEMBERS: usize = 1000;

/// The `/v1/members` response.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct MembersBody<'a> {
    /// The members, starting with the local member.
    members: Vec<MemberBody<'a>>,
    omitted_members: usize,
    /// `true` if only the local member is listed, because the group is too large for each member to watch its peers.
    /// Otherwise absent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    omits_peers: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
struct MemberBody<'a> {
    name: &'a str,
    address: &'a str,
    /// The endpoint's `ready` condition, which is always `true` if the Service has `publishNotReadyAddresses`.
    ready: bool,
    /// The endpoint's `serving` condition, which shows whether the Pod is ready.
    serving: bool,
    terminating: bool,
    /// `leader` or `follower`, or `null` if the group has no leader.
    role: Option<&'static str>,
    is_self: bool,
}

/// The cache key of the response, held as weak references.
#[derive(Debug, Clone, Default)]
pub(super) struct MembersKey {
    view: Weak<ObservedState>,
    service: Weak<CurrentConfig>,
}

impl MembersKey {
    pub(super) fn new(snapshot: &Snapshot) -> MembersKey {
        MembersKey {
            view: Arc::downgrade(&snapshot.observed),
            service: snapshot.config.as_ref().map_or_default(Arc::downgrade),
        }
    }

    pub(super) fn is(&self, other: &MembersKey) -> bool {
        self.view.ptr_eq(&other.view) && self.service.ptr_eq(&other.service)
    }
}

impl<'a> MembersBody<'a> {
    /// Lists the most recently observed members, even if they are not rendered yet. The leader comes from the current
    /// configuration.
    pub(super) fn new(snapshot: &'a Snapshot) -> MembersBody<'a> {
        let current = snapshot
            .config
            .as_deref()
            .map(|service| &*service.cluster_state);
        let Some(observed) = snapshot.observed.state.as_deref().or(current) else {
            return MembersBody::default();
        };
        let leader = current.and_then(|state| state.election.leader.as_ref());
        let leader = leader.map(|leader| leader.member_id.as_str());
        let me = observed.pod.member_id();
        let local_member = observed.members.get(&*me);
        let others = observed.members.iter().filter(|(id, _)| ***id != me);
        let members = local_member
            .into_iter()
            .chain(others.map(|(_, member)| member));
        let members: Vec<_> = members
            .take(MAX_MEMBERS)
            .map(|member| member_body(member, &me, leader))
            .collect();
        MembersBody {
            omitted_members: observed.members.len().saturating_sub(members.len()),
            omits_peers: observed.omits_peers,
            members,
        }
    }
}

fn member_body<'a>(member: &'a ServiceMember, me: &str, leader: Option<&str>) -> MemberBody<'a> {
    let names = member.names.unpack();
    MemberBody {
        name: names.hostname,
        address: names.ip,
        ready: member.ready,
        serving: member.serving,
        terminating: member.terminating,
        role: leader.map(|leader| {
            if leader == &*member.member_id {
                "leader"
            } else {
                "follower"
            }
        }),
        is_self: me == &*member.member_id,
    }
}
