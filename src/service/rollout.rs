//! Connects the rollout protocol to the service, if `rollout` is `canary`.
//!
//! The protocol's [`Member`] permits one version of the named ConfigMaps at a time. This module passes that version to
//! `Revisions` in place of the latest ConfigMaps, and reports the result to the member. `Revisions` still decides what
//! reaches the disk.

mod attempt;
mod sources;
mod status;

use std::sync::Arc;
use std::time::Duration;

use attempt::Attempt;
use kubesup_lifecycle::ReloadError;
use kubesup_lifecycle::status::{Condition, Phase};
use kubesup_rollout::{
    self as protocol, ConfigMapSnapshot, ErrorKind, Health, Local, Member, MemberConfig, Owner,
    PodId, Request, Response, RolloutError, RolloutWatchUpdate, WorkloadRef,
};
use kubesup_settings::Settings;
use kubesup_state::{ClusterState, Members, WatchError, WatchErrorKind, WatchKey, WatchUpdate};
pub use status::RolloutStatus;

use crate::demotion::Demotion;
use crate::error::RevisionError;
use crate::revisions::Revision;
use crate::verification::{Cause, ProgramState};
use crate::{Clocks, ElectionMode, Output, Service, StartGate};

/// An operation on the group's rollout state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RolloutRequest {
    /// Watch the state of this group. This is the first request, and is sent once.
    Watch {
        /// The peer Service.
        service: String,
        /// The group.
        group: String,
        /// The workload that owns this Pod. Respond with [`RolloutEvent::Workload`].
        owner: Option<WorkloadRef>,
    },
    /// Send a request once, and respond with [`RolloutEvent::Response`].
    Send {
        /// The ID that the response carries.
        number: u64,
        /// The request.
        request: Request,
        /// The ConfigMaps that [`Request::ConfigMaps`] reads.
        config_maps: Vec<String>,
    },
}

/// An event that concerns the group's rollout state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RolloutEvent {
    /// The watch delivered the state, or found that the object does not exist.
    Seen(RolloutWatchUpdate),
    /// The watch failed with this error, or recovered.
    WatchError(Option<WatchError>),
    /// The workload that owns this Pod changed.
    Workload(Owner),
    /// The result of the request with this ID.
    Response(u64, Result<Response, RolloutError>),
}

/// The state of this Pod's part in the rollout.
#[derive(Debug, Default)]
pub(super) struct Rollout {
    /// `None` until the cluster state is up to date.
    member: Option<(MemberConfig, Member)>,
    /// The last report to the member.
    local: Local,
    /// The members that the member last received.
    peers: Option<Arc<Members>>,
    /// The last state from the watch, and the watch's current error.
    seen: Option<RolloutWatchUpdate>,
    watch_error: Option<WatchError>,
    /// The ID of the last request. A new member must not receive the response to its predecessor's request.
    request: u64,
    owner: Option<Owner>,
    number: u64,
    /// The latest revision after the debounce period, and its named ConfigMaps.
    latest: Option<(Revision, ConfigMapSnapshot)>,
    /// The member's selection when the service last acted on it.
    selected: Option<protocol::SnapshotId>,
    attempt: Option<Attempt>,
    /// The named ConfigMaps on disk, if known.
    on_disk: Option<protocol::SnapshotId>,
    /// Whether the program has passed the stability window, and `Revisions` has not been notified yet.
    has_verdict: bool,
    /// Whether a planned restart was permitted, and the program has not stopped yet.
    is_restarting: bool,
    /// Whether the program has failed, and has not been healthy since.
    is_failing: bool,
    /// A failure of the latest revision on this member that the state does not show yet.
    failure: Option<(protocol::SnapshotId, RevisionError)>,
    status: Arc<RolloutStatus>,
    due: Option<Duration>,
}

impl Rollout {
    fn member(&self) -> Option<&Member> {
        self.member.as_ref().map(|(_, member)| member)
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    pub(super) fn attempt_deadline(&self) -> Option<Duration> {
        self.attempt.as_ref().and_then(Attempt::next_deadline)
    }

    /// Returns whether `kubesup rollout promote` forbids a rollback.
    pub(super) fn is_promoted(&self) -> bool {
        self.member().is_some()
    }

    /// Returns whether the service may retry a failed revision by its own rules.
    pub(super) fn allows_retries(&self) -> bool {
        self.member.is_none() || self.selected.is_some()
    }

    /// Records an unexpected exit of the program. `is_unhealthy` means that kubesup stopped it after a health check.
    pub(super) fn exited(&mut self, error: &RevisionError, _is_unhealthy: bool) {
        if let Some(attempt) = self.attempt.as_mut() {
            attempt.exited(error);
        }
    }

    pub(super) fn reload_failed(&mut self, error: &ReloadError) {
        if let Some(attempt) = &mut self.attempt {
            attempt.reload_failed(error);
        }
    }

    /// Records that the program has passed the stability window.
    pub(super) fn verified(&mut self) {
        self.has_verdict = true;
        if let Some(attempt) = &mut self.attempt {
            attempt.verified();
        }
    }

    /// Returns, once, that the verified revision may become the last known good.
    pub(super) fn take_stable(&mut self) -> bool {
        let both = self
            .member()
            .and_then(Member::own_copy)
            .map(ConfigMapSnapshot::revision)
            .zip(self.on_disk);
        both.is_none_or(|(stable, on_disk)| stable == on_disk)
            && std::mem::take(&mut self.has_verdict)
    }

    pub(super) fn restart_permitted(&mut self) {
        self.is_restarting = true;
    }

    fn watch_update(&self) -> Option<RolloutWatchUpdate> {
        match &self.watch_error {
            Some(error) if error.kind == WatchErrorKind::Forbidden => {
                let error = RolloutError::new(ErrorKind::Rejected, error.to_string());
                Some(RolloutWatchUpdate::Unusable(error))
            }
            Some(_) => Some(RolloutWatchUpdate::Disconnected),
            None => self.seen.clone(),
        }
    }

    /// Passes an input to the member, and performs its outputs.
    fn send(&mut self, input: protocol::Input, now: Duration, outputs: &mut Vec<Output>) {
        let Some((config, member)) = &mut self.member else {
            return;
        };
        let status = Arc::make_mut(&mut self.status);
        for output in member.step(input, now) {
            outputs.push(match output {
                protocol::Output::Request(request) => {
                    self.request += 1;
                    Output::Rollout(RolloutRequest::Send {
                        number: self.request,
                        request,
                        config_maps: config.config_maps.clone(),
                    })
                }
                protocol::Output::Event(event) => Output::Log(status.record(&event)),
            });
        }
        self.due = member.next_deadline(now);
        self.refresh_status();
    }

    fn report(&mut self, local: Local, now: Duration, outputs: &mut Vec<Output>) {
        if self.local != local {
            self.local = local.clone();
            self.send(protocol::Input::Local(local), now, outputs);
        }
    }
}

impl Service {
    /// Starts to watch the rollout state, unless this Pod applies edits on its own.
    pub(super) fn start_rollout(&mut self, settings: &Settings) {
        let has_cluster = matches!(self.election_mode, ElectionMode::Group { .. });
        if let (Some(_), Some(service)) = (settings.rollout_state_name(), &settings.service)
            && has_cluster
            && !self.is_task()
        {
            self.rollout = Some(Box::default());
            self.outputs.push(Output::Rollout(RolloutRequest::Watch {
                service: service.clone(),
                group: settings.group.clone(),
                owner: self.observed.pod.as_ref().and_then(|pod| pod.owner.clone()),
            }));
        }
    }

    pub(super) fn on_rollout_event(&mut self, event: RolloutEvent, clocks: Clocks) {
        if let RolloutEvent::WatchError(error) = &event
            && let Some(name) = self.current.settings().rollout_state_name()
        {
            self.store.apply(WatchUpdate::Error {
                watch: WatchKey::RolloutState { name },
                error: error.clone(),
            });
            self.refresh_state(clocks);
        }
        let Some(rollout) = &mut self.rollout else {
            return;
        };
        let input = match event {
            RolloutEvent::Response(number, response) => {
                (number == rollout.request).then_some(protocol::Input::Response(response))
            }
            RolloutEvent::Workload(owner) => {
                rollout.owner = Some(owner.clone());
                Some(protocol::Input::Workload(owner))
            }
            RolloutEvent::Seen(seen) => {
                rollout.seen = Some(seen);
                rollout.watch_update().map(protocol::Input::Observed)
            }
            RolloutEvent::WatchError(error) => {
                rollout.watch_error = error;
                rollout.watch_update().map(protocol::Input::Observed)
            }
        };
        if let Some(input) = input {
            rollout.send(input, clocks.lifecycle.mono, &mut self.outputs);
        }
        self.follow_selection(clocks);
    }

    pub(super) fn on_rollout_timer(&mut self, clocks: Clocks) {
        if let Some(rollout) = &mut self.rollout {
            let now = clocks.lifecycle.mono;
            rollout.send(protocol::Input::Tick, now, &mut self.outputs);
        }
        self.follow_selection(clocks);
    }

    /// Records the latest revision, and passes the permitted part of it to `Revisions`.
    pub(super) fn load_with_rollout(
        &mut self,
        latest: Revision,
        state: &ClusterState,
        clocks: Clocks,
    ) {
        let (window, timeout) = self.verification_times();
        let Some(rollout) = &mut self.rollout else {
            return self.observe_revision(latest);
        };
        let sources = &latest.inputs.sources;
        let known = rollout.latest.take();
        let known = known.filter(|(known, _)| sources::is_same(&known.inputs.sources, sources));
        let snapshot = known.map_or_else(|| sources::snapshot(sources), |(_, snapshot)| snapshot);
        let mut has_new_member = false;
        if self.observed.restored_at.is_some() {
            // An offline start continues with the cached ConfigMaps.
            let attempt = || Attempt::new(snapshot.clone());
            rollout.attempt.get_or_insert_with(attempt);
        } else {
            let config = MemberConfig {
                id: PodId::of(&state.pod.member_id()),
                name: state.pod.name.clone(),
                config_maps: sources::names(&sources.references),
                settings: protocol::Settings {
                    max_unavailable: self.current.settings().rollout_max_unavailable,
                    stability_window: window,
                    timeout,
                },
            };
            has_new_member = rollout.member.as_ref().is_none_or(|it| it.0 != config);
            if has_new_member {
                rollout.member = Some((config.clone(), Member::new(config)));
                (rollout.local, rollout.peers, rollout.selected) = (Local::default(), None, None);
                rollout.request += 1;
                // The member must not adopt the ConfigMaps of other annotations.
                rollout.attempt.take_if(|it| !it.has_references(sources));
            }
        }
        rollout.latest = Some((latest, snapshot));
        self.report_to_member(clocks);
        if let Some(rollout) = self.rollout.as_mut().filter(|_| has_new_member)
            && let Some(owner) = rollout.owner.clone()
        {
            rollout.send(
                protocol::Input::Workload(owner),
                clocks.lifecycle.mono,
                &mut self.outputs,
            );
        }
        if let Some(rollout) = self.rollout.as_mut().filter(|_| has_new_member)
            && let Some(watch_update) = rollout.watch_update()
        {
            let input = protocol::Input::Observed(watch_update);
            rollout.send(input, clocks.lifecycle.mono, &mut self.outputs);
        }
        if !self.follow_selection(clocks) {
            self.observe_permitted();
        }
    }

    /// Passes the latest revision to `Revisions`, with the ConfigMaps of the attempt.
    fn observe_permitted(&mut self) {
        let Some(rollout) = &mut self.rollout else {
            return;
        };
        let (Some((latest, snapshot)), Some(attempt)) = (&rollout.latest, &mut rollout.attempt)
        else {
            return;
        };
        let permitted = attempt.permit(latest, snapshot, &self.revisions);
        self.observe_revision(permitted);
    }

    /// Reports the service's state to the member, and acts on its selection. Returns whether the selection changed.
    pub(super) fn advance_rollout(&mut self, clocks: Clocks) -> bool {
        self.report_to_member(clocks);
        let has_changed = self.follow_selection(clocks);
        if has_changed {
            self.report_to_member(clocks);
            self.follow_selection(clocks);
        }
        has_changed
    }

    /// Returns whether the service handles a failed verification by its own rules. The member decides first.
    pub(super) fn handles_failure(&mut self, clocks: Clocks) -> bool {
        let has_changed = self.advance_rollout(clocks);
        let attempt = self.rollout.as_ref().and_then(|it| it.attempt.as_ref());
        !has_changed && attempt.is_none_or(|attempt| attempt.failure().is_some())
    }

    /// Starts a new attempt if the member has selected another revision. Returns whether it did.
    fn follow_selection(&mut self, clocks: Clocks) -> bool {
        let is_frozen = self.is_frozen();
        let Some(rollout) = self.rollout.as_mut().filter(|_| !is_frozen) else {
            return false;
        };
        let permission = rollout.member().and_then(Member::permission).cloned();
        rollout.number = permission.as_ref().map_or(0, |it| it.attempt);
        let selected = permission.map(|it| it.config_maps);
        let revision = selected.as_ref().map(ConfigMapSnapshot::revision);
        let before = std::mem::replace(&mut rollout.selected, revision);
        let Some(selected) = selected.filter(|_| before != revision) else {
            return false;
        };
        let previous = rollout.attempt.as_ref();
        let failure = previous.and_then(|it| Some((it.revision(), it.failure()?.clone())));
        if failure.is_none() && previous.map(Attempt::revision) == revision {
            return false;
        }
        let target = self.revisions.target().map(|it| &it.inputs.sources);
        let is_target = target.is_some_and(|target| sources::contains(target, &selected));
        rollout.attempt = Some(Attempt::new(selected));
        rollout.failure = failure.clone().filter(|it| Some(it.0) != revision);
        rollout.refresh_status();
        if let Some((_, error)) = failure
            && is_target
            && self.may_verify()
            && self.can_roll_back()
        {
            // Unlike a new candidate, a rollback skips the `check` hook and precedes the next start of the program.
            let cause = Cause {
                error,
                is_external: false,
            };
            self.roll_back(cause, clocks);
        } else if self.demotion == Demotion::Settled {
            self.interrupt(clocks);
        }
        // The named ConfigMaps succeed or fail as a whole.
        self.revisions.retry_config_maps();
        self.observe_permitted();
        true
    }

    fn report_to_member(&mut self, clocks: Clocks) {
        if self.rollout.is_none() {
            return;
        }
        self.track_attempt(clocks);
        let health = self.rollout_health();
        let (now, observed) = (clocks.lifecycle.mono, &self.observed);
        let (Some(rollout), Some(state)) = (&mut self.rollout, &observed.state) else {
            return;
        };
        let known = rollout.peers.replace(Arc::clone(&state.members));
        if !known.is_some_and(|known| Arc::ptr_eq(&known, &state.members)) {
            // The cluster state always contains this member.
            let unlisted = (!self.store.is_listed()).then(|| state.pod.member_id());
            let members = state.members.values();
            let listed = members.filter(|member| Some(&*member.member_id) != unlisted.as_deref());
            let peers = protocol::Input::Peers(listed.map(|member| member.peer()).collect());
            rollout.send(peers, now, &mut self.outputs);
        }
        let latest = rollout.latest.as_ref();
        let latest = latest.filter(|(it, _)| sources::exist(&it.inputs.sources, observed));
        let local = Local {
            latest: latest.map(|(_, snapshot)| snapshot.clone()),
            running: rollout.attempt.as_ref().map(|it| it.report().0),
            cached: None,
            progress: rollout
                .attempt
                .as_ref()
                .map(|it| (rollout.number, it.report().1)),
            health,
            wants_restart: self.restart_gate.wants_slot(),
            leader: self.leadership.shown().is_self_leader(),
            terminating: self.pod_termination.is_some(),
        };
        rollout.report(local, now, &mut self.outputs);
    }

    /// Updates the progress of the attempt.
    fn track_attempt(&mut self, clocks: Clocks) {
        let (_, timeout) = self.verification_times();
        let is_running = self.gate == StartGate::Open && !self.is_frozen();
        let Some(rollout) = &mut self.rollout else {
            return;
        };
        let Some(attempt) = &mut rollout.attempt else {
            return;
        };
        let selected = self.revisions.selected();
        if let Some(is_written) = attempt.track_disk(selected) {
            rollout.on_disk = is_written.then_some(attempt.revision());
            if is_written && self.verifier.is_verified() {
                // The files are unchanged, but each attempt has its own stability window.
                self.verifier.begin(false);
            }
        }
        let error = if !attempt.is_written() {
            self.revisions.config_map_error()
        } else if self.verifier.has_failed() {
            Some(match self.lifecycle.condition() {
                Condition::Failing(_) => RevisionError::unhealthy(&self.lifecycle.status()),
                _ => RevisionError::Timeout(timeout),
            })
        } else {
            None
        };
        let is_healthy = self.verifier.state() == ProgramState::Healthy;
        let timeout = is_running.then_some(timeout);
        attempt.update(error, is_healthy, timeout, clocks.lifecycle.mono);
    }

    fn rollout_health(&mut self) -> Health {
        let condition = self.program_condition();
        let is_serving = self.lifecycle.status().phase == Phase::Running && !self.is_frozen();
        let cannot_start = self.applier.written().is_none()
            && (self.revisions.has_failures()
                || self.revisions.errors().next().is_some()
                || self.applier.error().is_some());
        let is_failing = cannot_start || self.verifier.state() == ProgramState::Failing;
        let Some(rollout) = &mut self.rollout else {
            return Health::Starting;
        };
        rollout.is_restarting &= condition != Condition::Starting && !self.lifecycle.has_applied();
        let is_serving = is_serving && !rollout.is_restarting;
        let is_healthy = condition == Condition::Healthy && is_serving;
        rollout.is_failing = is_failing || (rollout.is_failing && !is_healthy);
        // Until a revision has worked, an edit has nothing to break, and may be the fix that the program needs.
        let has_nothing_to_lose = self.revisions.target().is_none()
            && rollout.selected.is_some()
            && rollout.member().and_then(Member::group).is_none();
        match condition {
            _ if rollout.is_failing => Health::Failing,
            _ if is_healthy => Health::Healthy,
            _ if has_nothing_to_lose => Health::Failing,
            Condition::Failing(_) if is_serving => rollout.local.health,
            _ => Health::Starting,
        }
    }

    /// Requests a slot for a planned restart. Returns whether the restart may begin, or `None` without a rollout.
    pub(super) fn request_slot(&mut self, now: Duration) -> Option<bool> {
        let rollout = self.rollout.as_mut()?;
        let local = Local {
            wants_restart: true,
            ..rollout.local.clone()
        };
        rollout.report(local, now, &mut self.outputs);
        rollout.member().map(Member::may_restart)
    }

    /// Returns the time that the readiness probe needs to fail, if the probe tests the program and not kubesup.
    fn readiness_delay(&self) -> Option<Duration> {
        self.rollout.as_ref()?;
        let probe = self.observed.pod.as_ref()?.container.readiness_probe?;
        let listen = self.current.settings().listen_http;
        probe.tests_program(listen).then_some(probe.time_to_fail)
    }

    /// Returns the stability window, and the time that the program can take to become healthy.
    pub(super) fn verification_times(&self) -> (Duration, Duration) {
        let settings = self.current.settings();
        let delay = self.readiness_delay().unwrap_or_default();
        let timeout = match self.rollout {
            Some(_) => settings.rollout_timeout,
            None => crate::verification::STARTUP_TIMEOUT,
        };
        (settings.stability_window.max(delay), timeout)
    }

    /// Returns the health of the program. In a rollout, a program that fails its readiness probe is still starting.
    pub(super) fn program_condition(&self) -> Condition {
        let condition = self.lifecycle.condition();
        let is_unready = self.readiness_delay().is_some() && !self.store.is_container_ready();
        if condition == Condition::Healthy && is_unready {
            Condition::Starting
        } else {
            condition
        }
    }
}
