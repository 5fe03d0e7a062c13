//! Models the API server: its watches, its consistent reads and its compare-and-swap.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::ByteString;
use kubesup_rollout::{
    ConfigMapRevision, ErrorKind, Patch, Request, Response, RolloutError, RolloutState,
    RolloutWatchUpdate, STATE_ANNOTATION, StateError, StoredCopyError, stored_copy_key,
};
use kubesup_service::{Input, RolloutEvent};
use kubesup_state::{WatchError, WatchUpdate};

use super::{SecretSource, World, objects};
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

fn error(kind: ErrorKind) -> RolloutError {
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
        let error = self.watch_error();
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
            updates.extend([
                objects::watched_pod(&self.pods[index]),
                objects::slice(self.endpoints()),
            ]);
            updates.extend(self.configuration(index));
            updates.extend(self.deliver_backends(index));
        }
        self.step(index, Input::Observed(updates));
    }

    fn watch_error(&self) -> Option<WatchError> {
        (self.access == Access::Unreachable).then(|| WatchError::other("connection refused"))
    }

    pub(super) fn deliver(&mut self, index: usize, channel: Channel) {
        let (setup, secret, is_down) = (
            self.setup,
            self.mounted_secret,
            self.access == Access::Unreachable,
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
                Input::Rollout(RolloutEvent::WatchError(self.watch_error()))
            }
            Channel::Pod if is_down && container.is_connected => return self.list(index),
            _ if is_down => return self.run_service(index),
            Channel::Workload => Input::Rollout(RolloutEvent::Workload(self.owner())),
            _ if !container.is_connected => return self.list(index),
            Channel::Pod => Input::Observed(vec![objects::watched_pod(&self.pods[index])]),
            Channel::Peers => {
                let mut updates = self.deliver_backends(index);
                updates.push(objects::slice(self.endpoints()));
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
            && let Call::Sent(Request::Write(patch)) = std::mem::replace(call, lost)
        {
            self.late_writes.push((self.now + secs(2), patch));
        }
    }

    fn respond(&mut self, index: usize, request: Request) -> Result<Response, RolloutError> {
        let name = self.pods[index].template.name;
        if matches!(request, Request::Write(_)) {
            self.log.writes += 1;
        }
        self.history.requested_at = self.now;
        Ok(match (request, self.access) {
            (_, Access::Unreachable) => return Err(error(ErrorKind::Unknown)),
            (Request::Write(_) | Request::StoredCopy(_), Access::Missing) => {
                return Err(error(ErrorKind::Missing));
            }
            (Request::Write(_), Access::ReadOnly) => return Err(error(ErrorKind::Rejected)),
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
            (Request::StoredCopy(revision), _) => {
                let bytes = self
                    .stored_copies
                    .get(&stored_copy_key(revision))
                    .ok_or(StoredCopyError::Missing);
                let config_maps = bytes.and_then(|it| ConfigMapRevision::decode(it, revision));
                Response::StoredCopy(self.version.to_string(), config_maps)
            }
            // The Role of a small group does not cover the reports.
            _ => return Err(error(ErrorKind::Rejected)),
        })
    }

    pub(super) fn write(&mut self, patch: &Patch) -> Response {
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
        self.commit(
            RolloutState::parse(patch["metadata"]["annotations"][STATE_ANNOTATION].as_str())
                .unwrap(),
        );
        Response::Written
    }

    pub(super) fn commit(&mut self, state: RolloutState) {
        self.log.record_state(self.now, &state);
        let previous = std::mem::replace(&mut self.state, Arc::new(state));
        self.version += 1;
        self.log.steps += 1;
        self.check_write(&previous);
        self.notify_all(Channel::State);
    }
}
