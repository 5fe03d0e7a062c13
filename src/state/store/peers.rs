//! Decides whether the store watches the EndpointSlices of the peer Service, and builds the members from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{PodState, Store};
use crate::{ClusterState, LocalPod, Members, WatchKey, members};

/// How the store uses the EndpointSlices of the peer Service.
///
/// The mode applies only with the canary, and only if no setting needs the peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PeerMode {
    /// The cluster state has all members.
    #[default]
    Listed,
    /// The size of the group is still unknown. The store does not watch the slices, and builds no first cluster state.
    Deferred,
    /// The cluster state has only this member, and the store does not watch the slices.
    Omitted,
}

impl Store {
    /// Sets how to use the EndpointSlices of the peer Service. Returns whether the mode has changed.
    pub fn set_peer_mode(&mut self, mode: PeerMode) -> bool {
        if std::mem::replace(&mut self.peer_mode, mode) == mode {
            return false;
        }
        self.members.take();
        self.update_watches();
        true
    }

    /// Returns the mode that is in effect with this Pod's settings.
    pub(super) fn peer_mode(&self) -> PeerMode {
        match &self.effective {
            // The group may turn out to be a large one with the canary.
            _ if self.unprobed_settings().is_some() => PeerMode::Deferred,
            Some(it) if it.rollout_state_name().is_some() && !it.needs_peers() => self.peer_mode,
            _ => PeerMode::Listed,
        }
    }

    pub(super) fn slices_watch(&self) -> Option<WatchKey> {
        let service = self.effective.as_ref()?.service.clone()?;
        (self.peer_mode() == PeerMode::Listed).then_some(WatchKey::EndpointSlices { service })
    }

    /// Returns all members, or `None` unless a watch of the EndpointSlices has synced.
    pub fn listed_members(&self) -> Option<&Arc<Members>> {
        let own = match &self.pod {
            PodState::Present(present) => &*present.own,
            _ => &self.state.as_ref()?.pod,
        };
        self.join_members(own)
    }

    /// Returns whether this Pod's `Ready` condition is true.
    pub fn is_pod_ready(&self) -> bool {
        let status = self.source().and_then(|pod| pod.status.as_ref());
        let mut conditions = status.iter().flat_map(|it| it.conditions.iter().flatten());
        conditions.any(|it| it.type_ == "Ready" && it.status == "True")
    }

    /// Returns the [restarts](crate::pod::restarts) of this Pod.
    pub fn pod_restarts(&self) -> u32 {
        self.source().map_or(0, |pod| crate::pod::restarts(pod))
    }

    /// Returns the members of a new cluster state, and whether they omit the peers. The members of `before` stay until
    /// the slices have synced.
    pub(super) fn build_members(
        &self,
        own: &LocalPod,
        before: Option<&ClusterState>,
    ) -> Option<(Arc<Members>, bool)> {
        if self.peer_mode() == PeerMode::Omitted {
            return Some((self.shared(members::alone(own, self.is_pod_ready())), true));
        }
        match self.join_members(own) {
            Some(members) => Some((Arc::clone(members), false)),
            None => before.map(|it| (Arc::clone(&it.members), it.omits_peers)),
        }
    }

    fn join_members(&self, own: &LocalPod) -> Option<&Arc<Members>> {
        let slices = match &self.effective.as_ref()?.service {
            Some(service) => Some(self.slices.get(service)?),
            None => None,
        };
        let slices = slices.into_iter().flat_map(BTreeMap::values);
        let join = || self.shared(members::join(slices, own));
        Some(self.members.get_or_init(join))
    }

    /// Reuses the allocation of the current cluster state if the members are equal.
    fn shared(&self, members: Members) -> Arc<Members> {
        match &self.state {
            Some(previous) if *previous.members == members => Arc::clone(&previous.members),
            _ => Arc::new(members),
        }
    }
}
