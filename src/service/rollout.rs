//! Connects this Pod's [`Member`] to the service.
//!
//! The member chooses and fails the ConfigMaps, with or without `rollout: canary`. This module reports
//! the facts to the member, and passes its grant to the configuration.

mod status;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::debounce::Debouncer;
use kubesup_lifecycle::status::{Condition, Phase};
use kubesup_rollout::{
    self as protocol, AttemptProgress, AttemptSpec, Cause, ConfigMapRevisionId, ErrorKind, Grant,
    Handover, Local, Member, MemberConfig, MemberHealth, Owner, PodId, Request, Response,
    RolloutError, RolloutWatchUpdate, Scope, TemplateHash, WorkloadRef,
};
use kubesup_settings::private;
use kubesup_state::{ClusterState, Members, References, StateAccess, WatchError, WatchErrorKind};
pub use status::RolloutStatus;
use watches::GroupWatch;

use crate::configuration::{self, Configuration, Facts, Report, Revision};
use crate::error::{RevisionError, Rollback};
use crate::{HandoverRecord, LogRecord, Output, config_maps, policy};

/// An operation on the group's rollout state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RolloutRequest {
    /// Determine whether this Pod can use the state of this group, and respond with [`RolloutEvent::Access`]. Stops all
    /// watches.
    Probe {
        /// The peer Service.
        service: String,
        /// The group.
        group: String,
    },
    /// Watch the state of this group. This precedes the requests below. A later one replaces the group.
    Watch {
        /// The peer Service.
        service: String,
        /// The group.
        group: String,
        /// The workload that owns this Pod. Respond with [`RolloutEvent::Workload`].
        owner: Option<WorkloadRef>,
    },
    /// Stop all watches, because the settings changed before the first start and no longer name a group.
    Unwatch,
    /// Stop or resume the watch of the workload. After resuming, respond with [`RolloutEvent::Workload`] again.
    WatchWorkload(bool),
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
#[expect(clippy::large_enum_variant, reason = "most events have a state")]
pub enum RolloutEvent {
    /// The result of [`RolloutRequest::Probe`].
    Access(StateAccess),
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
    /// Whether this Pod takes turns with a group.
    has_joined: bool,
    watch: Option<GroupWatch>,
    /// `None` until the latest revision is known. In a group, that revision must be up to date.
    member: Option<(MemberConfig, Member)>,
    /// The last report to the member.
    local: Local,
    /// The members that the member last received.
    peers: Option<Arc<Members>>,
    /// The last state from the watch, and the watch's current error.
    seen: Option<RolloutWatchUpdate>,
    watch_error: Option<WatchError>,
    /// The last report about the workload.
    owner: Option<Owner>,
    /// The ID of the last request. A new member must not receive the response to its predecessor's request.
    request: u64,
    /// The annotations that were last compared with the member's ConfigMaps.
    references: Option<Arc<References>>,
    /// The latest ConfigMaps, even if one of them was deleted.
    latest: Option<ConfigMapRevisionId>,
    /// The decisions that the configuration last received.
    grant: Grant,
    /// The error with which this member left its previous revision, until the state shows it.
    failure: Option<(ConfigMapRevisionId, RevisionError)>,
    /// The last rollback, for the status.
    rollback: Option<Rollback>,
    /// The record of the previous container.
    previous: Option<HandoverRecord>,
    /// See [`Local::old_workers_at_exit`]. `None` until the program has exited in this container.
    old_workers_at_exit: Option<usize>,
    status: Arc<RolloutStatus>,
    due: Option<Duration>,
}

impl Rollout {
    /// Takes part in the watched group, once the startup settings are fixed. Returns whether there is such a group.
    pub(super) fn join(&mut self) -> bool {
        self.has_joined = self.watch.is_some();
        self.has_joined
    }

    /// Keeps the record of the previous container for the member.
    pub(super) fn continue_after(&mut self, previous: Option<HandoverRecord>) {
        self.previous = previous;
    }

    /// Passes on a user's request to try the failed revision again.
    pub(super) fn retry(&mut self, now: Duration, outputs: &mut Vec<Output>) {
        self.send(protocol::Input::Retry, now, outputs);
    }

    fn member(&self) -> Option<&Member> {
        self.member.as_ref().map(|(_, member)| member)
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        let size_deadline = self.watch.as_ref().and_then(|it| it.size_deadline);
        self.due.into_iter().chain(size_deadline).min()
    }

    /// Records an exit of the program, with the number of old workers if the container ran out of memory.
    pub(super) fn program_exited(&mut self, old_workers: usize) {
        self.old_workers_at_exit = Some(old_workers);
    }

    /// Returns the facts for the member of the next container, if it needs any.
    pub(super) fn handover(&self, is_stopping: bool) -> Option<Handover> {
        let handover = self.member()?.handover(is_stopping);
        (handover != Handover::default()).then_some(handover)
    }

    /// See [`Member::handover_during_check`].
    pub(super) fn handover_during_check(&self, configuration: &Configuration) -> Option<Handover> {
        let revision = configuration.revision_in_check()?;
        self.member()?.handover_during_check(revision)
    }

    /// See [`Grant::caches_only_own_copy`].
    pub(super) fn caches_only_own_copy(&self) -> bool {
        self.grant.caches_only_own_copy
    }

    /// Returns whether the changed Secrets and watched files may be loaded.
    pub(super) fn admits_secrets(&self) -> bool {
        self.member().is_some_and(Member::admits_secrets)
    }

    /// Passes an event to the member, and keeps it for a later member.
    pub(super) fn handle_event(
        &mut self,
        event: RolloutEvent,
        now: Duration,
        outputs: &mut Vec<Output>,
    ) {
        let input = match event {
            // The store receives this event.
            RolloutEvent::Access(_) => None,
            RolloutEvent::Response(number, response) => {
                (number == self.request).then_some(protocol::Input::Response(response))
            }
            // The event can be from a watch that has been stopped since.
            RolloutEvent::Workload(_) if self.watch.as_ref().is_none_or(|it| !it.has_workload) => {
                None
            }
            RolloutEvent::Workload(owner) => {
                self.owner = Some(owner.clone());
                Some(protocol::Input::Workload(owner))
            }
            RolloutEvent::Seen(seen) => {
                self.seen = Some(seen);
                self.watch_update().map(protocol::Input::Observed)
            }
            RolloutEvent::WatchError(error) => {
                self.watch_error = error;
                self.watch_update().map(protocol::Input::Observed)
            }
        };
        if let Some(input) = input {
            self.send(input, now, outputs);
        }
    }

    /// Requests a slot for a planned restart. Returns whether the restart may begin, or `None` without a group.
    pub(super) fn request_slot(
        &mut self,
        now: Duration,
        outputs: &mut Vec<Output>,
    ) -> Option<bool> {
        if !self.has_joined || self.member.is_none() {
            return None;
        }
        let local = Local {
            wants_restart: true,
            ..self.local.clone()
        };
        self.report(local, now, outputs);
        // The restart must not use a slot for an attempt that the configuration has yet to receive.
        let member = self.member()?;
        Some(member.may_restart() && member.granted_attempt() == self.grant.attempt.as_ref())
    }

    /// Reports the facts to the member. Returns the input for the configuration if the member's decisions have changed.
    pub(super) fn advance(
        &mut self,
        configuration: &Configuration,
        facts: &Facts<'_>,
        wants_slot: bool,
        outputs: &mut Vec<Output>,
    ) -> Option<configuration::Input> {
        let (now, state) = (facts.now(), facts.observed.state.as_ref()?);
        let latest = configuration.debounced_latest()?;
        if self.has_joined && !configuration.is_live() {
            return None;
        }
        let is_new_member = self.follow_names(configuration, latest, state, facts);
        self.latest = Some(latest.config_maps.id());
        let progress = configuration.progress();
        if self.has_joined {
            self.report_peers(state, is_new_member, facts, outputs);
        }
        let local = self.local_report(configuration, latest, facts, progress.as_ref(), wants_slot);
        if is_new_member {
            self.local = local.clone();
            let inputs = [
                Some(protocol::Input::Local(local)),
                self.owner.clone().map(protocol::Input::Workload),
                self.watch_update().map(protocol::Input::Observed),
            ];
            for input in inputs.into_iter().flatten() {
                self.send(input, now, outputs);
            }
        } else {
            self.report(local, now, outputs);
        }
        if self.due.is_some_and(|at| at <= now) {
            self.send(protocol::Input::Tick, now, outputs);
        }
        let was_rolled_back = self.rollback().is_some();
        let input = self.next_grant(progress.map(|(_, report)| report));
        self.follow_rollback(latest);
        if was_rolled_back && self.is_retrying() {
            outputs.push(Output::Log(LogRecord::info("retrying the failed revision")));
        }
        input
    }

    /// Creates a member if the annotations name other ConfigMaps. Returns whether it created one.
    fn follow_names(
        &mut self,
        configuration: &Configuration,
        latest: &Revision,
        state: &ClusterState,
        facts: &Facts<'_>,
    ) -> bool {
        // A member that is alone keeps its ConfigMaps until the new annotations have passed validation.
        let written = configuration.written().map(|it| &it.inputs);
        let inputs = match written.or(configuration.own_copy()) {
            Some(inputs) if !self.has_joined => inputs,
            _ => &latest.inputs,
        };
        let references = &inputs.sources.references;
        if self.references.as_ref() == Some(references) {
            return false;
        }
        self.references = Some(Arc::clone(references));
        let names = config_maps::names(references);
        if matches!(&self.member, Some((config, _)) if config.config_maps == names) {
            return false;
        }
        let own_copy = match configuration.own_copy() {
            Some(own_copy) if config_maps::names(&own_copy.sources.references) == names => {
                Some(config_maps::revision(&own_copy.sources))
            }
            _ => None,
        };
        let (handover, old_workers) = match &self.previous {
            Some(previous) if previous.image == configuration.image() => {
                (previous.handover, previous.old_workers)
            }
            _ => (Handover::default(), 0),
        };
        let exit = configuration::exit_cause(facts, handover.is_stopping);
        let scope = if self.has_joined {
            Scope::Group
        } else {
            Scope::Alone {
                rollback: !configuration.is_task(facts.observed),
                seed: policy::seed(&state.pod.uid),
            }
        };
        self.local = Local {
            old_workers_at_exit: exit
                .as_ref()
                .filter(|it| it.may_be_memory)
                .map_or(0, |_| old_workers),
            exit_cause: exit.map(|it| it.text),
            ..Local::default()
        };
        let (stability_window, timeout) = configuration.verification_times(facts);
        let config = MemberConfig {
            id: PodId::of(&state.pod.member_id()),
            long_id: PodId::long(&state.pod.member_id()),
            name: state.pod.name.clone(),
            config_maps: names,
            settings: protocol::RolloutSettings {
                max_unavailable: configuration.settings().rollout_max_unavailable,
                stability_window,
                timeout,
            },
            template_hash: state.pod.template_hash().map(TemplateHash::of),
            scope,
        };
        self.member = Some((config.clone(), Member::new(config, own_copy, handover)));
        (self.peers, self.grant) = (None, Grant::default());
        self.request += 1;
        true
    }

    /// Sends the peers to a member that wants them, if they have changed and their watch has synced.
    fn report_peers(
        &mut self,
        state: &ClusterState,
        is_new_member: bool,
        facts: &Facts<'_>,
        outputs: &mut Vec<Output>,
    ) {
        let is_wanted = is_new_member || self.member().is_some_and(|it| it.watches().peers);
        let Some(members) = facts.store.listed_members().filter(|_| is_wanted) else {
            self.peers = None;
            return;
        };
        let previous = self.peers.replace(Arc::clone(members));
        if previous.is_some_and(|previous| Arc::ptr_eq(&previous, members)) {
            return;
        }
        // The cluster state always contains this member.
        let unlisted = (!facts.store.is_listed()).then(|| state.pod.member_id());
        let members = members.values();
        let listed = members.filter(|member| Some(&*member.member_id) != unlisted.as_deref());
        let peers = protocol::Input::Peers(listed.map(|member| member.peer()).collect());
        self.send(peers, facts.now(), outputs);
    }

    fn local_report(
        &self,
        configuration: &Configuration,
        latest: &Revision,
        facts: &Facts<'_>,
        progress: Option<&(u64, Report)>,
        wants_slot: bool,
    ) -> Local {
        // The member must not adopt the ConfigMaps of other annotations.
        let written = configuration
            .written()
            .filter(|it| !self.has_joined || it.has_same_names(latest));
        let is_known = if self.has_joined {
            config_maps::exist(&latest.inputs.sources, facts.observed)
        } else {
            configuration.is_live()
        };
        let health = self.health(configuration, facts);
        // The health of a failing member does not show its restart.
        let is_restarting = self.local.wants_restart
            && facts.program.is_restart_permitted()
            && health != MemberHealth::Starting;
        let warnings = configuration.current().map(|it| it.ignored_keys());
        let (secrets, secret_changes) = configuration.secrets();
        let (load, rejection) = configuration.load(progress.map(|(_, report)| report), facts);
        Local {
            latest: is_known.then(|| latest.config_maps.clone()),
            written: written.map(|it| it.config_maps.clone()),
            exit_cause: self.local.exit_cause.clone(),
            old_workers_at_exit: self
                .old_workers_at_exit
                .unwrap_or(self.local.old_workers_at_exit),
            applied: configuration.applied(),
            loaded: configuration.loaded(),
            started_with: configuration.last_start().revision(),
            start_result: configuration.last_start().result(),
            is_start_partial: configuration.last_start().is_partial(),
            failed_start: configuration.last_start().failed(),
            without_effect: configuration.without_effect(),
            check: configuration.check_result(),
            warnings: warnings.unwrap_or_default(),
            startup_change: (configuration.startup_change()).map(|(id, it)| (*id, it.to_string())),
            secret_names: Arc::clone(&latest.secret_names),
            secrets_id: latest.secrets,
            max_debounce: Debouncer::max_delay(configuration.settings().debounce),
            load,
            rejection,
            rejects_bind: !configuration.rejected_binds().is_empty(),
            secrets,
            secret_changes,
            progress: progress.map(|(attempt, report)| (*attempt, to_progress(report))),
            has_fault: matches!(
                progress,
                Some((_, Report::Error(RevisionError::Rejected(error)))) if error.is_fault()
            ),
            health,
            fails_check: matches!(facts.program.condition(), Condition::Failing(_)),
            wants_restart: wants_slot || is_restarting,
            drain: facts
                .program
                .is_stopping_for_restart()
                .then(|| facts.program.stop_timeout()),
            leader: facts.leadership.leader_term().is_some(),
            promotion: facts.leadership.promotion(facts.program),
            is_ready: facts.store.is_pod_ready(),
            restarts: facts.store.pod_restarts(),
            needs_peers: configuration.needs_peers(),
            terminating: facts.observed.termination.is_some(),
        }
    }

    fn health(&self, configuration: &Configuration, facts: &Facts<'_>) -> MemberHealth {
        let is_serving = facts.program.status().phase == Phase::Running
            && !facts.program.is_restart_permitted()
            && !facts.is_ending;
        match configuration.program_condition(facts) {
            Condition::Healthy if is_serving => MemberHealth::Healthy,
            _ if self.local.health == MemberHealth::Failing => MemberHealth::Failing,
            _ if configuration.is_failing(facts) => MemberHealth::Failing,
            // Failures below the threshold change nothing.
            Condition::Failing(_) if is_serving => self.local.health,
            _ => MemberHealth::Starting,
        }
    }

    /// Returns the member's decisions if they have changed. `report` belongs to the previous attempt.
    fn next_grant(&mut self, report: Option<Report>) -> Option<configuration::Input> {
        let member = self.member()?;
        let grant = member.grant();
        if grant == self.grant {
            return None;
        }
        let previous = std::mem::replace(&mut self.grant, grant.clone()).attempt;
        // An attempt that turns out to need a restart is still the same attempt.
        let identify = |it: &AttemptSpec| (it.number, it.config_maps.id());
        if previous.as_ref().map(identify) != grant.attempt.as_ref().map(identify) {
            self.failure = None;
            if let (Some(previous), Some(Report::Error(error))) = (previous, report) {
                self.failure = Some((previous.config_maps.id(), error));
            }
            self.refresh_status();
        }
        Some(configuration::Input::Grant(grant))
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

    fn report(&mut self, local: Local, now: Duration, outputs: &mut Vec<Output>) {
        if self.local != local {
            self.local = local.clone();
            self.send(protocol::Input::Local(local), now, outputs);
        }
    }

    /// Passes an input to the member, and performs its outputs.
    fn send(&mut self, input: protocol::Input, now: Duration, outputs: &mut Vec<Output>) {
        let Some((config, member)) = &mut self.member else {
            return;
        };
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
                protocol::Output::Event(event) => {
                    Output::Log(Arc::make_mut(&mut self.status).record(&event))
                }
            });
        }
        self.due = member.next_deadline(now);
        if !member.watches().peers {
            self.peers = None;
        }
        self.follow_watches(outputs);
        self.refresh_status();
    }
}

fn to_progress(report: &Report) -> AttemptProgress {
    let error = match report {
        Report::Pending => return AttemptProgress::Pending,
        Report::Healthy => return AttemptProgress::Healthy,
        Report::Verified => return AttemptProgress::Verified,
        Report::Error(error) => error,
    };
    let cause = match error {
        RevisionError::Reload(_) => Cause::Reload,
        RevisionError::Rejected(_) => Cause::Rejected,
        _ if error.concerns_health() => Cause::Health,
        _ => Cause::Exit,
    };
    // Other Pods read the reason, so it must not quote the output of a hook.
    AttemptProgress::Error(cause, private::omit(&error.to_string()))
}
