//! Starts and stops the watches that only a small group needs: those of the peers and of the workload.

use std::time::Duration;

use kubesup_rollout::{Owner, RolloutWatchUpdate};
use kubesup_settings::Settings;
use kubesup_state::{ObservedState, PeerMode};

use super::{Rollout, RolloutRequest};
use crate::Output;

/// How long a new Pod waits for the rollout state and the workload, which show whether the group is large.
///
/// Both usually arrive within milliseconds, but thousands of new Pods can slow down the API server.
/// At the limit, the Pod lists its peers, unless its cached state comes from a large group.
const SIZE_TIMEOUT: Duration = Duration::from_secs(5);

/// The watch of a group's rollout state.
#[derive(Debug)]
pub(super) struct GroupWatch {
    /// The name of the state object.
    name: String,
    /// When the Pod stops waiting for the size of the group. `None` after that time.
    pub(super) size_deadline: Option<Duration>,
    /// Whether the workload is watched too.
    pub(super) has_workload: bool,
}

impl Rollout {
    /// Watches the group that the settings name, or no group without settings. This can happen before the first cluster
    /// state, so the settings can still change.
    pub(crate) fn watch(
        &mut self,
        settings: Option<&Settings>,
        observed: &ObservedState,
        now: Duration,
        outputs: &mut Vec<Output>,
    ) {
        let name = settings.and_then(Settings::rollout_state_name);
        if self.watch.as_ref().map(|it| &it.name) == name.as_ref() {
            return;
        }
        (self.seen, self.watch_error, self.owner) = (None, None, None);
        self.watch = name.map(|name| GroupWatch {
            name,
            size_deadline: Some(now + SIZE_TIMEOUT),
            has_workload: true,
        });
        outputs.push(Output::Rollout(match settings {
            Some(settings) if self.watch.is_some() => RolloutRequest::Watch {
                service: settings.service.clone().unwrap_or_default(),
                group: settings.group.clone(),
                owner: observed.pod.as_ref().and_then(|pod| pod.owner.clone()),
            },
            _ => RolloutRequest::Unwatch,
        }));
    }

    /// Returns the name of the watched state object.
    pub(crate) fn state_name(&self) -> Option<String> {
        self.watch.as_ref().map(|it| it.name.clone())
    }

    /// Returns how the store must use the EndpointSlices. `needs_peers` is whether the configuration reads them.
    pub(crate) fn peer_mode(
        &mut self,
        needs_peers: bool,
        observed: &ObservedState,
        now: Duration,
    ) -> PeerMode {
        let is_large = self.is_large();
        let Some(watch) = &mut self.watch else {
            // Without the settings, it is unknown whether this Pod has a group.
            return match observed.settings {
                Some(_) => PeerMode::Listed,
                None => PeerMode::Deferred,
            };
        };
        watch
            .size_deadline
            .take_if(|at| *at <= now || is_large.is_some());
        let was_large = observed.state.as_ref().is_some_and(|it| it.omits_peers);
        match is_large {
            _ if needs_peers => PeerMode::Listed,
            None if watch.size_deadline.is_some() => PeerMode::Deferred,
            _ if is_large.unwrap_or(was_large) => PeerMode::Omitted,
            _ => PeerMode::Listed,
        }
    }

    /// Returns whether the group is too large for this member to watch its peers, if that is known.
    fn is_large(&self) -> Option<bool> {
        let Some(state) = self.seen_state() else {
            // An error that retries cannot fix must not delay the start.
            let is_unusable = self.seen.is_some()
                || matches!(self.watch_update(), Some(RolloutWatchUpdate::Unusable(_)));
            return (is_unusable && self.member.is_none()).then_some(false);
        };
        match (self.member(), &self.owner) {
            (Some(member), _) => Some(!member.watches().peers),
            (None, Some(Owner::Known(workload))) => Some(state.expects_large(Some(workload))),
            (None, _) if state.is_large() => Some(true),
            (None, Some(_)) => Some(false),
            (None, None) => None,
        }
    }

    fn seen_state(&self) -> Option<&kubesup_rollout::RolloutState> {
        match self.seen.as_ref()? {
            RolloutWatchUpdate::Present { state, .. } => state.as_ref().ok(),
            _ => None,
        }
    }

    /// Starts or stops the watch of the workload, as the member requires.
    pub(super) fn follow_watches(&mut self, outputs: &mut Vec<Output>) {
        let (Some(watch), Some((_, member))) = (&mut self.watch, &self.member) else {
            return;
        };
        let is_wanted = member.watches().workload;
        if std::mem::replace(&mut watch.has_workload, is_wanted) != is_wanted {
            self.owner = None;
            outputs.push(Output::Rollout(RolloutRequest::WatchWorkload(is_wanted)));
        }
    }
}
