//! Models the API server: its watches, its consistent reads and its compare-and-swap.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::ByteString;
use kubesup_rollout::history::{self, Origin};
use kubesup_rollout::{
    ConfigMapRevision, ErrorKind, Patch, Request, Response, RolloutError, RolloutState,
    RolloutWatchUpdate, STATE_ANNOTATION, StateError, StoredCopyError, WAVES_ANNOTATION,
    stored_copy_key,
};
use kubesup_service::{Input, RolloutEvent};
use kubesup_state::{WatchError, WatchUpdate};

use super::{SecretSource, Setup, World, objects};
use crate::secs;

/// A connection between a container and the API server. Each has its own delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Channel {
    Pod,
    /// The ConfigMap and the Secret.
    ConfigMaps,
    /// The endpoints of the group and of the bound Services.
    Peers,
    Workload,
    State,
    Call,
}

pub const CHANNELS: [Channel; 6] = [
    Channel::Pod,
    Channel::ConfigMaps,
    Channel::Peers,
    Channel::Workload,
    Channel::State,
    Channel::Call,
];

/// A request in flight.
pub enum Call {
    Sent(Request),
    Answered(Result<Response, RolloutError>),
}

/// What the members can do with the API server and the state object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Access {
    Full,
    Unreachable,
    /// The state object does not exist, or the watch is forbidden.
    Missing,
    /// Writes are forbidden.
    ReadOnly,
    /// The annotation was edited by hand.
    Damaged,
}

pub(super) fn is_write(request: &Request) -> bool {
    matches!(
        request,
        Request::Write(_) | Request::CreateShard(_) | Request::PatchShard(_)
    )
}

/// Returns the state as the members read it from an object with the setup's size limit.
pub(super) fn with_limit(mut state: RolloutState, setup: Setup) -> RolloutState {
    state.limit = setup.limit();
    state
}

/// Returns the waves annotation of a large group.
pub(super) fn waves_annotation(state: &RolloutState) -> Option<String> {
    if !state.is_large() {
        return None;
    }
    let patch = Patch::new("", &RolloutState::default(), state.clone()).to_json();
    Some(
        patch["metadata"]["annotations"][WAVES_ANNOTATION]
            .as_str()?
            .to_owned(),
    )
}

pub(super) fn error(kind: ErrorKind) -> RolloutError {
    RolloutError::new(kind, format!("{kind:?}"))
}

impl World {
    pub(super) fn set_access(&mut self, access: Access) {
        self.access = access;
        for index in 0..self.pods.len() {
            self.list_lease(index);
        }
        for channel in CHANNELS.into_iter().filter(|it| *it != Channel::Call) {
            self.notify_all(channel);
        }
    }

    /// Returns what this Pod can do with the API server.
    fn access_of(&self, index: usize) -> Access {
        if self.pods[index].is_disconnected {
            Access::Unreachable
        } else {
            self.access
        }
    }

    pub(super) fn set_disconnected(&mut self, index: usize, is_disconnected: bool) {
        self.pods[index].is_disconnected = is_disconnected;
        for channel in CHANNELS.into_iter().filter(|it| *it != Channel::Call) {
            self.notify(index, channel);
        }
    }

    /// Returns the EndpointSlices of the group, if the Pod watches them.
    fn slices(&mut self, index: usize) -> Option<WatchUpdate> {
        self.container(index).slices_watch()?;
        self.log.slice_readers.insert(index);
        Some(objects::slice(self.setup, self.endpoints()))
    }

    /// Returns the delay of a message, which differs between Pods.
    pub(super) fn latency(&self, index: usize) -> Duration {
        self.setup.latency * [2, 1, 3][index % 3]
    }

    /// Schedules a delivery on the channel.
    pub(super) fn notify(&mut self, index: usize, channel: Channel) {
        let latency = self.latency(index);
        if let Some(container) = &mut self.pods[index].container {
            container.due[channel as usize].get_or_insert(self.now + latency);
        }
    }

    /// Returns the ConfigMap, and the Secret unless it is a volume.
    fn configuration(&mut self, index: usize) -> Vec<WatchUpdate> {
        let pod = &mut self.pods[index];
        let edit = self.edits[pod.template.name];
        pod.history.offered.push((self.now, edit));
        let mut updates = vec![objects::config_map(pod.template.name, edit)];
        if self.setup.secret != SecretSource::Watch {
            updates.push(objects::secret(self.secret()));
        }
        updates
    }

    /// Starts all watches of the cluster state.
    pub(super) fn list(&mut self, index: usize) {
        let error = self.watch_error(index);
        let watches = self
            .container(index)
            .service
            .desired_watches()
            .keys()
            .cloned();
        let mut updates: Vec<_> = watches
            .map(|watch| WatchUpdate::Error {
                watch,
                error: error.clone(),
            })
            .collect();
        self.container(index).is_connected = error.is_none();
        if error.is_some() {
            updates.push(WatchUpdate::ServerUnreachable);
        } else {
            updates.push(objects::watched_pod(&self.pods[index]));
            // Without the canary, the service does not delay this watch.
            if self.setup.has_canary {
                updates.extend(self.slices(index));
            } else {
                updates.push(objects::slice(self.setup, self.endpoints()));
            }
            updates.extend(self.configuration(index));
            updates.extend(self.deliver_backends(index));
        }
        self.step(index, Input::Observed(updates));
    }

    fn watch_error(&self, index: usize) -> Option<WatchError> {
        (self.access_of(index) == Access::Unreachable)
            .then(|| WatchError::other("connection refused"))
    }

    pub(super) fn deliver(&mut self, index: usize, channel: Channel) {
        let (setup, secret, is_down) = (
            self.setup,
            self.mounted_secret,
            self.access_of(index) == Access::Unreachable,
        );
        let container = self.container(index);
        container.due[channel as usize] = None;
        if channel == Channel::ConfigMaps && setup.secret == SecretSource::Watch {
            container.mount_secret(secret);
        }
        let input = match channel {
            Channel::Call => return self.advance_call(index),
            Channel::State | Channel::Workload if !container.watches_rollout => return,
            Channel::State => {
                if !is_down {
                    self.step(
                        index,
                        Input::Rollout(RolloutEvent::Seen(self.watch_update())),
                    );
                }
                let Some(container) = &mut self.pods[index].container else {
                    return;
                };
                if std::mem::replace(&mut container.has_state_error, is_down) == is_down {
                    return;
                }
                Input::Rollout(RolloutEvent::WatchError(self.watch_error(index)))
            }
            Channel::Pod if is_down && container.is_connected => return self.list(index),
            _ if is_down => return self.run_service(index),
            Channel::Workload if !container.watches_workload => return,
            Channel::Workload => {
                self.log.workload_updates.push(index);
                Input::Rollout(RolloutEvent::Workload(self.owner()))
            }
            _ if !container.is_connected => return self.list(index),
            Channel::Pod => Input::Observed(vec![objects::watched_pod(&self.pods[index])]),
            Channel::Peers => {
                let mut updates = self.deliver_backends(index);
                updates.extend(self.slices(index));
                Input::Observed(updates)
            }
            Channel::ConfigMaps => Input::Observed(self.configuration(index)),
        };
        self.step(index, input);
    }

    fn watch_update(&self) -> RolloutWatchUpdate {
        let state = match self.access {
            Access::Unreachable => return RolloutWatchUpdate::Disconnected,
            Access::Missing => return RolloutWatchUpdate::Unusable(error(ErrorKind::Missing)),
            Access::Damaged => Err(StateError::Edited),
            Access::Full | Access::ReadOnly => Ok(RolloutState::clone(&self.state)),
        };
        let version = self.version.to_string();
        RolloutWatchUpdate::Present { version, state }
    }

    /// Handles the member's request, or delivers the response.
    fn advance_call(&mut self, index: usize) {
        let (number, call) = self.container(index).call.take().unwrap();
        match call {
            Call::Sent(request) => {
                let response = self.respond(index, request);
                self.container(index).call = Some((number, Call::Answered(response)));
                self.notify(index, Channel::Call);
            }
            Call::Answered(response) => self.step(
                index,
                Input::Rollout(RolloutEvent::Response(number, response)),
            ),
        }
    }

    /// Makes the member's request time out. A write still takes effect later.
    pub(super) fn lose_call(&mut self, index: usize) {
        let lost = Call::Answered(Err(error(ErrorKind::Unknown)));
        if let Some((_, call)) = &mut self.container(index).call
            && let Call::Sent(request) = std::mem::replace(call, lost)
            && is_write(&request)
        {
            self.late_writes.push((self.now + secs(2), request));
        }
    }

    /// Performs a write whose sender has stopped waiting.
    pub(super) fn land(&mut self, request: &Request) {
        match request {
            Request::Write(patch) => drop(self.write(patch)),
            _ if self.access == Access::Full => drop(self.write_shard(request)),
            _ => {}
        }
    }

    fn write_shard(&mut self, request: &Request) -> Result<Response, RolloutError> {
        self.gate.is_current = false;
        match request {
            _ if self.shards.is_forbidden => Err(error(ErrorKind::Rejected)),
            Request::PatchShard(patch) => self.shards.patch(patch),
            Request::CreateShard(id) => {
                self.shards.create(*id);
                Ok(Response::Written)
            }
            _ => unreachable!("{request:?} does not write a shard"),
        }
    }

    fn respond(&mut self, index: usize, request: Request) -> Result<Response, RolloutError> {
        let name = self.pods[index].template.name;
        self.log.writes += usize::from(is_write(&request));
        self.log.requests += 1;
        self.history.requested_at = self.now;
        if matches!(
            request,
            Request::StoredCopy(_) | Request::Predecessors { .. }
        ) {
            self.log.history_readers.insert(index);
        }
        Ok(match (request, self.access_of(index)) {
            (_, Access::Unreachable) => return Err(error(ErrorKind::Unknown)),
            (
                Request::Write(_)
                | Request::StoredCopy(_)
                | Request::Predecessors { .. }
                | Request::State
                | Request::CreateShard(_),
                Access::Missing,
            ) => {
                return Err(error(ErrorKind::Missing));
            }
            (
                Request::Write(_) | Request::CreateShard(_) | Request::PatchShard(_),
                Access::ReadOnly,
            )
            | (Request::State, Access::Damaged) => return Err(error(ErrorKind::Rejected)),
            (Request::ReadShard(_) | Request::Survey, _) if self.shards.is_forbidden => {
                return Err(error(ErrorKind::Rejected));
            }
            (Request::Survey, _) if !self.spec.is_readable => {
                return Err(error(ErrorKind::Rejected));
            }
            (Request::State, _) => Response::State(Box::new(RolloutState::clone(&self.state))),
            (Request::ReadShard(id), _) => Response::Shard(self.shards.read(id)),
            (Request::Survey, _) => {
                self.log.slice_readers.insert(index);
                Response::Survey(Box::new(self.survey(Some(self.workload()))))
            }
            (request @ (Request::CreateShard(_) | Request::PatchShard(_)), _) => {
                let response = self.write_shard(&request)?;
                if response == Response::Written {
                    self.pods[index].history.reported_secret = self.container(index).sent_secret;
                }
                response
            }
            (Request::Write(patch), _) => {
                let response = self.write(&patch);
                if response == Response::Written {
                    self.pods[index].history.reported_secret = self.container(index).sent_secret;
                }
                response
            }
            (Request::ConfigMaps, _) => {
                Response::ConfigMaps(Some(self.edits[name].config_maps(name).id()))
            }
            (Request::Pods, _) => Response::Pods(self.peers().iter().map(|it| it.id).collect()),
            (
                Request::Predecessors {
                    revision,
                    is_edit,
                    started,
                },
                _,
            ) => {
                let stable = (!is_edit).then_some(revision);
                let older = history::predecessors(&self.stored_copies, stable, started);
                Response::Predecessors(revision, older)
            }
            (Request::StoredCopy(revision), _) => {
                let bytes = self
                    .stored_copies
                    .get(&stored_copy_key(revision))
                    .ok_or(StoredCopyError::Missing);
                let config_maps = bytes.and_then(|it| ConfigMapRevision::decode(it, revision));
                Response::StoredCopy(self.version.to_string(), config_maps)
            }
        })
    }

    pub(super) fn write(&mut self, patch: &Patch) -> Response {
        let patch = (patch.clone()).with_data(&self.stored_copies, Origin::default());
        let (patch, version) = (patch.to_json(), self.version.to_string());
        if patch["metadata"]["resourceVersion"] != version || self.access != Access::Full {
            return Response::Conflict;
        }
        if patch
            .get("binaryData")
            .is_some_and(serde_json::Value::is_null)
        {
            self.stored_copies.clear();
        }
        for (key, value) in patch["binaryData"].as_object().into_iter().flatten() {
            match serde_json::from_value(value.clone()).unwrap() {
                Some(ByteString(bytes)) => self.stored_copies.insert(key.clone(), bytes),
                None => self.stored_copies.remove(key),
            };
        }
        let mut annotations = BTreeMap::new();
        annotations
            .extend(waves_annotation(&self.state).map(|it| (WAVES_ANNOTATION.to_owned(), it)));
        for key in [STATE_ANNOTATION, WAVES_ANNOTATION] {
            match patch["metadata"]["annotations"]
                .get(key)
                .map(|it| it.as_str())
            {
                Some(Some(text)) => drop(annotations.insert(key.to_owned(), text.to_owned())),
                Some(None) => drop(annotations.remove(key)),
                None => {}
            }
        }
        self.commit(RolloutState::from_annotations(&annotations).unwrap());
        Response::Written
    }

    pub(super) fn commit(&mut self, state: RolloutState) {
        let state = with_limit(state, self.setup);
        self.log.record_state(self.now, &state);
        let previous = std::mem::replace(&mut self.state, Arc::new(state));
        self.version += 1;
        self.log.steps += 1;
        self.check_write(&previous);
        self.notify_all(Channel::State);
    }
}
