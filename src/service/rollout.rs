//! Connects the rollout protocol to the service, if `rollout` is `canary`.
//!
//! The protocol's [`Member`] makes every decision about the named ConfigMaps. This module reports the facts to the
//! member, and passes its permission to the configuration.

mod status;

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::status::{Condition, Phase};
use kubesup_rollout::{
    self as protocol, Cause, ConfigMapSnapshot, ErrorKind, Group, Health, Local, Member,
    MemberConfig, Owner, PodId, Progress, Request, Response, RolloutError, RolloutWatchUpdate,
    SnapshotId, TemplateHash, WorkloadRef,
};
use kubesup_settings::{Settings, private};
use kubesup_state::{ClusterState, Inputs, Members, ObservedState, WatchError, WatchErrorKind};
pub use status::RolloutStatus;

use crate::configuration::{self, Configuration, Facts, Grant, Judgment};
use crate::error::{ApplyError, RevisionError};
use crate::{Output, config_maps};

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
#[expect(clippy::large_enum_variant, reason = "most events have a state")]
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
    /// The last report about the workload.
    owner: Option<Owner>,
    /// The ID of the last request. A new member must not receive the response to its predecessor's request.
    request: u64,
    /// The latest inputs after the debounce period, and their named ConfigMaps.
    latest: Option<(Arc<Inputs>, ConfigMapSnapshot)>,
    /// The decisions that the configuration last received.
    grant: Grant,
    /// A failure of the latest revision on this member that the state does not show yet.
    failure: Option<(SnapshotId, RevisionError)>,
    /// The unproven start of the previous container.
    previous_start: Option<SnapshotId>,
    /// Whether the member has asked for a new container.
    wants_exit: bool,
    status: Arc<RolloutStatus>,
    due: Option<Duration>,
}

impl Rollout {
    /// Starts to watch the rollout state. Returns `None` if this Pod applies edits on its own.
    pub(super) fn start(
        settings: &Settings,
        observed: &ObservedState,
        previous_start: Option<SnapshotId>,
        outputs: &mut Vec<Output>,
    ) -> Option<Rollout> {
        settings.rollout_state_name()?;
        outputs.push(Output::Rollout(RolloutRequest::Watch {
            service: settings.service.clone()?,
            group: settings.group.clone(),
            owner: observed.pod.as_ref().and_then(|pod| pod.owner.clone()),
        }));
        Some(Rollout {
            previous_start,
            ..Rollout::default()
        })
    }

    fn member(&self) -> Option<&Member> {
        self.member.as_ref().map(|(_, member)| member)
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    /// Returns the ConfigMaps of a program that has never been healthy.
    pub(super) fn unproven_start(&self) -> Option<SnapshotId> {
        self.member().and_then(Member::unproven_start)
    }

    /// Returns whether the changed Secrets and watched files may be loaded.
    pub(super) fn may_load_secrets(&self) -> bool {
        self.member().is_some_and(Member::may_load_secrets)
    }

    /// Returns, once, that the container must exit unless it is ready.
    pub(super) fn take_exit(&mut self) -> bool {
        std::mem::take(&mut self.wants_exit)
    }

    /// Passes an event to the member, and keeps it for a later member.
    pub(super) fn handle_event(
        &mut self,
        event: RolloutEvent,
        now: Duration,
        outputs: &mut Vec<Output>,
    ) {
        let input = match event {
            RolloutEvent::Response(number, response) => {
                (number == self.request).then_some(protocol::Input::Response(response))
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

    /// Requests a slot for a planned restart. Returns whether the restart may begin, or `None` without a member.
    pub(super) fn request_slot(
        &mut self,
        now: Duration,
        outputs: &mut Vec<Output>,
    ) -> Option<bool> {
        self.member()?;
        let local = Local {
            wants_restart: true,
            ..self.local.clone()
        };
        self.report(local, now, outputs);
        // The restart must not use a slot for a permission that the configuration has yet to receive.
        let member = self.member()?;
        Some(member.may_restart() && member.permission() == self.grant.permission.as_ref())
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
        if !configuration.is_live() {
            return None;
        }
        let is_new_member = self.follow_latest(configuration, state, facts);
        let progress = configuration.progress();
        self.report_peers(state, facts, outputs);
        let local = self.local_report(configuration, facts, progress.as_ref(), wants_slot);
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
        self.next_grant(progress.map(|(_, judgment)| judgment))
    }

    /// Records the latest ConfigMaps, and creates a member for their names. Returns whether it created one.
    fn follow_latest(
        &mut self,
        configuration: &Configuration,
        state: &ClusterState,
        facts: &Facts<'_>,
    ) -> bool {
        let Some(latest) = configuration.latest() else {
            return false;
        };
        let snapshot = match &self.latest {
            Some((previous, _)) if Arc::ptr_eq(previous, latest) => return false,
            Some((previous, snapshot))
                if config_maps::is_same(&previous.sources, &latest.sources) =>
            {
                snapshot.clone()
            }
            _ => config_maps::snapshot(&latest.sources),
        };
        self.latest = Some((Arc::clone(latest), snapshot));
        let names = config_maps::names(&latest.sources.references);
        if matches!(&self.member, Some((config, _)) if config.config_maps == names) {
            return false;
        }
        // The member must not adopt the ConfigMaps of other annotations.
        let snapshot_of = |inputs: &Arc<Inputs>| {
            let has_same_names = config_maps::names(&inputs.sources.references) == names;
            has_same_names.then(|| config_maps::snapshot(&inputs.sources))
        };
        self.local = Local {
            running: configuration.selected().and_then(snapshot_of),
            cached: configuration.target().and_then(snapshot_of),
            previous_start: self.previous_start.take(),
            exit_cause: configuration::exit_cause(facts),
            ..Local::default()
        };
        let (stability_window, timeout) = configuration.verification_times(facts);
        let config = MemberConfig {
            id: PodId::of(&state.pod.member_id()),
            name: state.pod.name.clone(),
            config_maps: names,
            settings: protocol::Settings {
                max_unavailable: configuration.settings().rollout_max_unavailable,
                stability_window,
                timeout,
            },
            template_hash: state.pod.template_hash().map(TemplateHash::of),
            control: configuration.control(facts),
        };
        self.member = Some((config.clone(), Member::new(config)));
        (self.peers, self.grant) = (None, Grant::default());
        self.request += 1;
        true
    }

    fn report_peers(&mut self, state: &ClusterState, facts: &Facts<'_>, outputs: &mut Vec<Output>) {
        let previous = self.peers.replace(Arc::clone(&state.members));
        if previous.is_some_and(|previous| Arc::ptr_eq(&previous, &state.members)) {
            return;
        }
        // The cluster state always contains this member.
        let unlisted = (!facts.store.is_listed()).then(|| state.pod.member_id());
        let members = state.members.values();
        let listed = members.filter(|member| Some(&*member.member_id) != unlisted.as_deref());
        let peers = protocol::Input::Peers(listed.map(|member| member.peer()).collect());
        self.send(peers, facts.now(), outputs);
    }

    fn local_report(
        &self,
        configuration: &Configuration,
        facts: &Facts<'_>,
        progress: Option<&(u64, Judgment)>,
        wants_slot: bool,
    ) -> Local {
        let latest = match &self.latest {
            Some((inputs, snapshot)) if config_maps::exist(&inputs.sources, facts.observed) => {
                Some(snapshot.clone())
            }
            _ => None,
        };
        let health = self.health(configuration, facts);
        // The health of a failing member does not show its restart.
        let is_restarting = self.local.wants_restart
            && facts.program.is_restart_permitted()
            && health != Health::Starting;
        let (secrets, secret_changes) = configuration.secrets();
        Local {
            latest,
            previous_start: self.local.previous_start,
            exit_cause: self.local.exit_cause.clone(),
            confirmed: configuration.confirmed(),
            secrets,
            secret_changes,
            running: self.local.running.clone(),
            cached: self.local.cached.clone(),
            progress: progress.map(|(attempt, judgment)| (*attempt, to_progress(judgment))),
            health,
            wants_restart: wants_slot || is_restarting,
            leader: facts.leadership.leader_term().is_some(),
            terminating: facts.observed.termination.is_some(),
        }
    }

    fn health(&self, configuration: &Configuration, facts: &Facts<'_>) -> Health {
        let is_serving = facts.program.status().phase == Phase::Running
            && !facts.program.is_restart_permitted()
            && !facts.is_ending;
        match configuration.program_condition(facts) {
            Condition::Healthy if is_serving => Health::Healthy,
            _ if self.local.health == Health::Failing => Health::Failing,
            _ if configuration.is_failing(facts) => Health::Failing,
            // Failures below the threshold change nothing.
            Condition::Failing(_) if is_serving => self.local.health,
            _ => Health::Starting,
        }
    }

    /// Returns the member's decisions if they have changed. `judgment` belongs to the previous permission.
    fn next_grant(&mut self, judgment: Option<Judgment>) -> Option<configuration::Input> {
        let member = self.member()?;
        let grant = Grant {
            permission: member.permission().cloned(),
            own_copy: member.own_copy().cloned(),
            is_watching: member.is_watching(),
        };
        if grant == self.grant {
            return None;
        }
        let recorded = member.group().and_then(Group::failure);
        let mut failure = recorded.map(|failure| RevisionError::InRollout {
            pod: failure.pod.clone(),
            reason: failure.reason.clone(),
        });
        let previous = std::mem::replace(&mut self.grant, grant.clone()).permission;
        if previous != grant.permission {
            self.failure = None;
            if let (Some(previous), Some(Judgment::Failed(error))) = (previous, judgment) {
                self.failure = Some((previous.config_maps.revision(), error.clone()));
                failure = Some(error);
            }
            self.refresh_status();
        }
        Some(configuration::Input::Grant { grant, failure })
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
                protocol::Output::Exit => {
                    self.wants_exit = true;
                    continue;
                }
            });
        }
        self.due = member.next_deadline(now);
        self.refresh_status();
    }
}

fn to_progress(judgment: &Judgment) -> Progress {
    let error = match judgment {
        Judgment::Applying => return Progress::Applying,
        Judgment::Healthy => return Progress::Healthy,
        Judgment::Verified => return Progress::Verified,
        Judgment::Failed(error) => error,
    };
    let cause = match error {
        RevisionError::Reload(_) | RevisionError::Rejected(ApplyError::NeedsRestart) => {
            Cause::Reload
        }
        RevisionError::Rejected(_) => Cause::Rejected,
        _ if error.concerns_health() => Cause::Health,
        _ => Cause::Exit,
    };
    // Other Pods read the reason, so it must not quote the output of a hook.
    Progress::Failed(cause, private::omit(&error.to_string()))
}
