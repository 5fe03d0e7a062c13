//! Builds a [`ClusterState`] from the store, or reports the missing objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use kubesup_settings::Settings;

use super::restored::RestoredState;
use super::{PeerMode, PodState, Store};
use crate::{
    BoundGroup, BoundLeader, ClusterState, Election, Inputs, LocalPod, Problem, References,
    Sources, WatchKey,
};

/// The inputs from ConfigMaps and Secrets, with a problem for each missing object.
#[derive(Debug)]
pub(super) struct CollectedInputs {
    inputs: Option<Arc<Inputs>>,
    problems: Vec<Problem>,
}

impl Store {
    /// Returns the cluster state, and adds missing and invalid objects to `problems`.
    ///
    /// The first state requires all objects. Afterward, a problem with one object does not block updates to the others.
    pub(super) fn build(&self, problems: &mut Vec<Problem>) -> Option<ClusterState> {
        let own = self.own_pod(problems)?;
        let settings = self.effective.as_ref()?;
        // If the Pod is invalid, the other objects belong to outdated settings, so omit their problems.
        let mut omitted = Vec::new();
        let is_valid = problems.is_empty();
        let others = if is_valid {
            &mut *problems
        } else {
            &mut omitted
        };
        if own.ip.is_empty() {
            others.push(Problem::NoAddress {
                pod: self.pod_display_name(),
            });
        }
        if let Some(service) = &settings.service
            && self.peer_mode() != PeerMode::Omitted
        {
            self.check_slices(service, others);
        }
        let gathered = self.gathered.get_or_init(|| self.gather(settings));
        others.extend_from_slice(&gathered.problems);
        let mut binds = self.bound.groups(
            &settings.binds,
            own,
            &self.identity.namespace,
            &self.watch_errors,
            others,
        );
        self.keep_unread(&mut binds);
        self.keep_addresses(&mut binds, others);
        let restored = self.restored.as_ref();
        let allows_partial = restored.is_none_or(RestoredState::allows_partial_updates);
        let before = if allows_partial {
            self.state.as_ref()
        } else {
            None
        };
        if before.is_none() && !problems.is_empty() {
            return None;
        }
        let (members, omits_peers) = self.build_members(own, before.map(AsRef::as_ref))?;
        Some(ClusterState {
            members,
            omits_peers,
            has_default_canary: self.has_default_canary(),
            pod: own.clone(),
            inputs: gathered.inputs.clone()?,
            binds,
            election: Election::default(),
            watched: Arc::default(),
        })
    }

    /// Keeps the last known group and leader of each bind until their watches have synced.
    ///
    /// After an offline start, each watch recovers at its own time, and a failing bind does not delay the others.
    fn keep_unread(&self, binds: &mut BTreeMap<String, BoundGroup>) {
        for (name, group) in binds {
            let last = self.state.as_ref().and_then(|state| state.binds.get(name));
            let Some(last) = last.filter(|last| last.service_group == group.service_group) else {
                continue;
            };
            if group.unread.is_some() && last.unread.is_none() {
                *group = BoundGroup {
                    leader: group.leader.clone(),
                    ..last.clone()
                };
            }
            let lacks_leader = matches!(group.leader, BoundLeader::NotRead | BoundLeader::Unknown);
            if self.reads_leaders && lacks_leader && last.leader != BoundLeader::NotRead {
                group.leader.clone_from(&last.leader);
            }
        }
    }

    /// Reports each bound Service that has no address, and keeps its last address so that the files do not change.
    fn keep_addresses(
        &self,
        binds: &mut BTreeMap<String, BoundGroup>,
        problems: &mut Vec<Problem>,
    ) {
        for (name, group) in binds {
            if !group.is_address || !group.members.is_empty() {
                continue;
            }
            let last = self.state.as_ref().and_then(|state| state.binds.get(name));
            let last = last.filter(|last| !last.members.is_empty() && self.restored.is_none());
            let (bind, service) = (
                name.clone(),
                format!("{}/{}", group.namespace, group.service),
            );
            if group.exists {
                problems.push(Problem::HeadlessService { bind, service });
            } else if last.is_some() {
                problems.push(Problem::ServiceDeleted { bind, service });
            }
            if let Some(last) = last {
                group.clone_from(last);
            }
        }
    }

    /// Returns this Pod, or its last valid version. Adds its errors to `problems`.
    fn own_pod(&self, problems: &mut Vec<Problem>) -> Option<&LocalPod> {
        let pod = self.pod_display_name();
        match &self.pod {
            PodState::Present(present) => {
                problems.extend_from_slice(&present.problems);
                problems.extend(self.annotation_problems(present));
                return Some(&present.own);
            }
            PodState::Invalid(error) => {
                problems.push(Problem::UnknownContainer {
                    pod,
                    error: error.clone(),
                });
                return Some(&self.state.as_ref()?.pod);
            }
            PodState::Unknown => problems.push(Problem::NotRead {
                object: format!("Pod {pod}"),
                watch_error: self.watch_errors.get(&WatchKey::Pod).cloned(),
            }),
            PodState::Absent => problems.push(Problem::PodMissing { pod }),
        }
        None
    }

    /// Collects the inputs. While the objects of new references are missing, uses the previous references.
    fn gather(&self, settings: &Settings) -> CollectedInputs {
        let mut problems = Vec::new();
        let previous = self.state.as_ref().map(|state| &state.inputs);
        let none = Sources::default();
        let before = previous.map_or(&none, |previous| &previous.sources);
        let sources = self
            .collect(&Arc::new(References::of(settings)), before, &mut problems)
            .or_else(|| self.collect(&previous?.sources.references, before, &mut Vec::new()));
        let inputs = sources.map(|sources| match previous {
            Some(previous) if previous.sources == sources => Arc::clone(previous),
            _ => Arc::new(sources.into()),
        });
        CollectedInputs { inputs, problems }
    }

    fn pod_display_name(&self) -> String {
        match self.identity.pod_name.as_str() {
            "" => "in the manifests".to_owned(),
            name => format!("{}/{name}", self.identity.namespace),
        }
    }

    fn check_slices(&self, service: &str, problems: &mut Vec<Problem>) {
        let key = WatchKey::EndpointSlices {
            service: service.to_owned(),
        };
        let name = format!("{}/{service}", self.identity.namespace);
        match self.slices.get(service) {
            None => problems.push(Problem::NotListed {
                objects: format!("EndpointSlices of Service {name}"),
                watch_error: self.watch_errors.get(&key).cloned(),
            }),
            Some(slices) if slices.is_empty() => {
                problems.push(Problem::NoEndpointSlices { service: name });
            }
            Some(_) => {}
        }
    }
}
