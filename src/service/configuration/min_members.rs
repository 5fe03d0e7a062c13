//! Delays the first start until the group has `min-members` members.

use kubesup_settings::MinMembers;
use kubesup_state::ClusterState;

/// Returns what the first start is waiting for, if anything.
pub(super) fn missing(min_members: MinMembers, state: &ClusterState) -> Option<String> {
    if min_members == MinMembers::Count(1) {
        return None;
    }
    let own = state.pod.member_id();
    let members = || state.members.values().filter(|member| !member.terminating);
    // `publishNotReadyAddresses` makes every endpoint ready, but does not change `serving`.
    if members().any(|member| member.serving && *member.member_id != own) {
        return None;
    }
    let replicas = state.pod.desired_replicas();
    let Some(needed) = min_members.resolve(replicas.as_ref().ok().copied()) else {
        let cause = replicas.err()?;
        return Some(format!("min-members needs the replica count: {cause}"));
    };
    let count = members().count();
    (count < needed as usize).then(|| {
        format!("waiting for {needed} members (min-members): found {count}, and no other member is serving")
    })
}
