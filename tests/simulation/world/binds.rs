//! Models two bound Services, and checks that their endpoints reach the programs in time.
//!
//! Each change replaces the only endpoint of `api`, whose address ends with the number of the change. `admin` has the
//! same endpoint after every other change, and is otherwise empty.

use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use kubesup_state::{Delta, TypedDelta, WatchKey, WatchUpdate};
use serde_json::json;

use super::pod::Pod;
use super::program::Role;
use super::{Channel, Edit, Guarantee, Reload, World};
use crate::secs;

pub const TEMPLATE: &str = "{{#eachAlive bind.api.members as |m|}}{{m.sys.ip}}{{/eachAlive}} \
    {{#eachAlive bind.admin.members as |m|}}{{m.sys.ip}}{{/eachAlive}}";

/// The time within which a program loads the endpoints that its Pod has received. It includes two reloads.
const LIMIT: Duration = secs(2);

/// The same time if the `check` setting tests a new edit first, which waits for a reload and its repetition.
const LIMIT_BEHIND_CHECK: Duration = secs(12);

/// Returns the endpoints of `api` and `admin` after this many changes.
fn addresses(version: u8) -> [Option<String>; 2] {
    let address = format!("10.1.0.{version}");
    [Some(address.clone()), (version % 2 == 1).then_some(address)]
}

/// Returns the version of the older bind in a render of [`TEMPLATE`]. The binds may differ only after a rejection.
pub fn parse(file: &str, service: &kubesup_service::Service) -> u8 {
    let number = |index| {
        file.split(['.', ' '])
            .nth(index)
            .map(|it| it.parse::<u8>().unwrap())
    };
    let api = number(3).unwrap();
    let admin = number(7).unwrap_or(api - api % 2);
    let expected = addresses(api).map(Option::unwrap_or_default).join(" ");
    assert!(
        file == expected || !service.snapshot().config_errors.is_empty(),
        "{file}"
    );
    api.min(admin)
}

fn watch_updates(version: u8) -> Vec<WatchUpdate> {
    let names = ["api", "admin"].map(str::to_owned);
    let (mut updates, mut slices) = (Vec::new(), Vec::new());
    for (name, address) in names.iter().zip(addresses(version)) {
        let metadata = json!({"name": name, "labels": {"kubernetes.io/service-name": name}});
        let endpoints: Vec<_> = address
            .iter()
            .map(|it| json!({"addresses": [it]}))
            .collect();
        let slice = json!({"metadata": metadata, "addressType": "IPv4", "endpoints": endpoints});
        slices.push(serde_json::from_value(slice).unwrap());
        let service: Service = serde_json::from_value(json!({"metadata": metadata})).unwrap();
        let watch = WatchKey::BoundService {
            namespace: None,
            service: name.clone(),
        };
        updates.push(watch.update(TypedDelta::Services(Delta::Reset(vec![service]))));
    }
    let watch = WatchKey::BoundSlices {
        namespace: None,
        services: names.into(),
    };
    updates.push(watch.update(TypedDelta::EndpointSlices(Delta::Reset(slices))));
    updates
}

impl World {
    /// Changes the bound Services. This is not a [`Change`](super::Change), so it extends no time limit or excuse.
    pub fn replace_backends(&mut self) {
        self.backends += 1;
        self.log
            .line(self.now, format_args!("BACKENDS {}", self.backends));
        self.notify_all(Channel::Peers);
    }

    /// Returns the bound Services for a Pod's watches, and records their delivery.
    pub(super) fn deliver_backends(&mut self, index: usize) -> Vec<WatchUpdate> {
        if !self.setup.has_binds {
            return Vec::new();
        }
        let delivery = (self.now, self.backends);
        self.container(index).unloaded_backends.push(delivery);
        let mut updates = watch_updates(self.backends);
        for watch in self.container(index).service.desired_watches().keys() {
            if matches!(watch, WatchKey::BoundLease { .. }) {
                let delta = TypedDelta::Leases(Delta::Reset(Vec::new()));
                updates.push(watch.clone().update(delta));
            }
        }
        updates
    }

    /// Returns whether the program is in none of the states for which the bind guide lets endpoints wait.
    fn can_load_backends(&self, pod: &Pod) -> bool {
        let (Some(program), Some(disk)) =
            (pod.program(), pod.container.as_ref().and_then(|it| it.disk))
        else {
            return false;
        };
        let has_started = program.has_been_healthy || program.started_at + secs(60) < self.now;
        let is_electing = self.setup.has_leader && disk.role == Role::None;
        // A leader writes a change before it steps down for the restart.
        let has_stepped_down = program.has_led && disk.secret != program.content.secret;
        // A rollout restarts a failing program for its rollback if a reload may not repair it.
        let restarts_for_rollback = self.setup.has_canary
            && pod.history.has_suffered
            && program.started_at < pod.history.written_at
            && (self.setup.reload == Reload::Signal || !program.has_been_healthy);
        self.setup.reload != Reload::Restart
            && has_started
            && program.stops_at.is_none()
            // Otherwise, the program is loading or refusing an edit, or a rollback needs a restart.
            && disk.edit == program.content.edit
            && !(pod.is_hung() || is_electing || has_stepped_down || restarts_for_rollback)
    }

    /// Returns the time limit for endpoints that have been due since this time.
    fn backend_limit(&self, since: Duration) -> Duration {
        let only_retries = !self.setup.has_canary
            && self.latest() == Edit::Rejected
            && self.history.changed_at() + LIMIT_BEHIND_CHECK * 2 <= since;
        let work = self.setup.update_time();
        if self.setup.has_check_setting() && !only_retries {
            LIMIT_BEHIND_CHECK + work
        } else {
            LIMIT + work
        }
    }

    /// Checks the time that has passed since the previous event. The programs must still have their state of that time.
    pub(super) fn check_backends(&mut self) {
        if !self.setup.has_binds {
            return;
        }
        for index in 0..self.pods.len() {
            let can_load = self.can_load_backends(&self.pods[index]);
            let Some(container) = &mut self.pods[index].container else {
                continue;
            };
            let loaded = container.program.and_then(|it| it.backends);
            let unloaded = &mut container.unloaded_backends;
            unloaded.retain(|(_, version)| Some(*version) > loaded);
            if !can_load {
                for (since, _) in unloaded {
                    *since = self.now;
                }
            } else if let Some(&(since, _)) = unloaded.first() {
                let holds = self.now <= since + self.backend_limit(since);
                self.require(Guarantee::CurrentEndpoints, Some(index), holds);
            }
        }
    }
}
