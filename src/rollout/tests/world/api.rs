//! Models the API server: its watches, its consistent reads and its compare-and-swap.

use std::sync::Arc;

use super::World;
use super::pod::{CHANNELS, Call, Channel};
use crate::{
    ErrorKind, Input, Local, Patch, Request, Response, RolloutError, RolloutWatchUpdate,
    SnapshotError, State, StateError,
};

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
        for channel in CHANNELS.into_iter().filter(|it| *it != Channel::Call) {
            self.notify_all(channel);
        }
    }

    pub(super) fn deliver(&mut self, index: usize, channel: Channel) {
        self.container(index).due[channel as usize] = None;
        match channel {
            Channel::Call => self.advance_call(index),
            Channel::State => self.step(index, Input::Observed(self.watch_update())),
            _ if self.access == Access::Unreachable => {}
            Channel::Peers => self.step(index, Input::Peers(self.peers())),
            Channel::Workload => self.step(index, Input::Workload(self.owner())),
            Channel::ConfigMaps => {
                let name = self.pods[index].template.name;
                let local = Local {
                    latest: Some(self.edits[name].snapshot(name)),
                    ..self.container(index).local.clone()
                };
                self.report(index, local);
            }
        }
    }

    fn watch_update(&self) -> RolloutWatchUpdate {
        let state = match self.access {
            Access::Unreachable => return RolloutWatchUpdate::Disconnected,
            Access::Missing => return RolloutWatchUpdate::Unusable(error(ErrorKind::Missing)),
            Access::Damaged => Err(StateError::Edited),
            Access::Full | Access::ReadOnly => Ok(State::clone(&self.state)),
        };
        let version = self.version.to_string();
        RolloutWatchUpdate::Present { version, state }
    }

    /// Handles the member's request, or delivers the response.
    fn advance_call(&mut self, index: usize) {
        match self.container(index).call.take().unwrap() {
            Call::Sent(request) => {
                let response = self.respond(index, request);
                self.container(index).call = Some(Call::Answered(response));
                self.notify(index, Channel::Call);
            }
            Call::Answered(response) => self.step(index, Input::Response(response)),
        }
    }

    /// Makes the member's request time out. A write still takes effect later.
    pub(super) fn lose_call(&mut self, index: usize) {
        let lost = Call::Answered(Err(error(ErrorKind::Unknown)));
        if let Some(call) = &mut self.container(index).call
            && let Call::Sent(Request::Write(patch)) = std::mem::replace(call, lost)
        {
            self.late_writes.push((self.now + super::secs(2), patch));
        }
    }

    fn respond(&mut self, index: usize, request: Request) -> Result<Response, RolloutError> {
        let name = self.pods[index].template.name;
        if matches!(request, Request::Write(_)) {
            self.log.writes += 1;
        }
        self.track_request();
        Ok(match (request, self.access) {
            (_, Access::Unreachable) => return Err(error(ErrorKind::Unknown)),
            (Request::Write(_) | Request::Snapshot(_), Access::Missing) => {
                return Err(error(ErrorKind::Missing));
            }
            (Request::Write(_), Access::ReadOnly) => return Err(error(ErrorKind::Rejected)),
            (Request::Write(patch), _) => self.write(&patch),
            (Request::ConfigMaps, _) => {
                Response::ConfigMaps(Some(self.edits[name].snapshot(name).revision()))
            }
            (Request::Pods, _) => Response::Pods(self.peers().iter().map(|it| it.id).collect()),
            (Request::Snapshot(revision), _) => {
                let snapshot = self.snapshots.get(&revision).cloned();
                let snapshot = snapshot.ok_or(SnapshotError::Missing);
                Response::Snapshot(self.version.to_string(), snapshot)
            }
        })
    }

    pub(super) fn write(&mut self, patch: &Patch) -> Response {
        if patch.version.parse() != Ok(self.version) || self.access != Access::Full {
            return Response::Conflict;
        }
        self.snapshots
            .retain(|revision, _| patch.remove != Some(*revision) && patch.state.group.is_some());
        if let Some(snapshot) = &patch.store {
            self.snapshots.insert(snapshot.revision(), snapshot.clone());
        }
        self.commit(State::clone(&patch.state));
        Response::Written
    }

    pub(super) fn commit(&mut self, state: State) {
        self.log.record_state(self.now, &state);
        let previous = std::mem::replace(&mut self.state, Arc::new(state));
        self.version += 1;
        self.check_write(&previous);
        self.notify_all(Channel::State);
    }
}
