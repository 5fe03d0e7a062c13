//! Builds a [`ClusterState`] from the store, or reports the missing objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use kubesup_common::settings::{ObjectKind as Kind, ObjectRef, ObjectSelector, Settings};

use super::objects::references;
use super::{PodState, Store};
use crate::{ClusterState, Election, Inputs, LocalPod, WatchKey, members};

/// The inputs from ConfigMaps and Secrets, with their problems and warnings.
#[derive(Debug)]
pub(super) struct CollectedInputs {
    inputs: Arc<Inputs>,
    problems: Vec<String>,
    warnings: Vec<String>,
}

impl Store {
    /// Returns the cluster state if all required objects have been read.
    ///
    /// Adds missing objects to `problems`, and file conflicts and invalid keys to `warnings`.
    pub(super) fn build(
        &self,
        problems: &mut Vec<String>,
        warnings: &mut Vec<String>,
    ) -> Option<ClusterState> {
        let object = self.pod_display_name();
        let present = match &self.pod {
            PodState::Present(present) => present,
            PodState::Unknown => {
                problems.push(self.with_watch_error(
                    &WatchKey::Pod,
                    format!("Pod {object} has not been read yet"),
                ));
                return None;
            }
            PodState::Absent => {
                problems.push(format!("Pod {object} does not exist or was replaced by a Pod with the same name; check the namespace"));
                return None;
            }
            PodState::Invalid(reason) => {
                problems.push(format!("Pod {object}: {reason}"));
                return self.with_last_inputs(&self.state.as_ref()?.pod);
            }
        };
        if !present.problems.is_empty() {
            problems.extend_from_slice(&present.problems);
            return self.with_last_inputs(&present.own);
        }
        let settings = Arc::clone(self.effective.as_ref()?);
        if present.own.ip.is_empty() {
            problems.push(format!("Pod {object} has no IP yet"));
        }
        self.check_slices(&settings, problems);
        let gathered = self.gathered.get_or_init(|| self.gather(&settings));
        problems.extend_from_slice(&gathered.problems);
        warnings.extend_from_slice(&gathered.warnings);
        let binds = self.bound.groups(
            &settings.binds,
            &present.own,
            &self.identity.namespace,
            &self.watch_errors,
            problems,
        );
        // The deletion of an object in use is a problem, but must not block updates to the other objects.
        let is_synced = self.restored.as_ref().is_none_or(|restored| {
            restored.allows_partial_updates() && binds.values().all(|group| group.unread.is_none())
        });
        let has_been_complete = self.state.is_some() && is_synced;
        let complete =
            problems.is_empty() || (has_been_complete && self.everything_has_content(&settings));
        let slices = settings
            .service
            .iter()
            .filter_map(|service| self.slices.get(service))
            .flat_map(BTreeMap::values);
        if !complete {
            return self.merge_with_cached(&settings, &present.own, &binds);
        }
        let join = || {
            let joined = members::join(slices, &present.own);
            match &self.state {
                Some(known) if *known.members == joined => Arc::clone(&known.members),
                _ => Arc::new(joined),
            }
        };
        Some(ClusterState {
            members: Arc::clone(self.members.get_or_init(join)),
            pod: LocalPod::clone(&present.own),
            inputs: Arc::clone(&gathered.inputs),
            binds,
            election: Election::default(),
        })
    }

    /// Returns the cluster state with the last complete inputs, for a Pod whose annotations are invalid.
    fn with_last_inputs(&self, own: &LocalPod) -> Option<ClusterState> {
        let settings = self.effective.as_ref()?;
        let binds = self.bound.groups(
            &settings.binds,
            own,
            &self.identity.namespace,
            &self.watch_errors,
            &mut Vec::new(),
        );
        self.merge_with_cached(settings, own, &binds)
    }

    fn gather(&self, settings: &Settings) -> CollectedInputs {
        let (mut problems, mut warnings) = (Vec::new(), Vec::new());
        let mut config = self.documents(settings, Kind::ConfigMap, &mut problems);
        config.extend(self.documents(settings, Kind::Secret, &mut problems));
        let overlay = self.overlay(settings, &mut problems, &mut warnings);
        let files = self.files(settings, &mut problems, &mut warnings);
        let env = self.env(settings, &mut problems, &mut warnings);
        let salt = self.salt(settings);
        let known = self.state.as_ref().map(|state| &state.inputs);
        let inputs = match known {
            Some(known) if known.has_content(&config, &overlay, &files, &env, &salt) => {
                Arc::clone(known)
            }
            _ => Arc::new(Inputs::new(config, overlay, files, env, salt)),
        };
        CollectedInputs {
            inputs,
            problems,
            warnings,
        }
    }

    fn pod_display_name(&self) -> String {
        match self.identity.pod_name.as_str() {
            "" => "in the manifests".to_owned(),
            name => format!("{}/{name}", self.identity.namespace),
        }
    }

    fn check_slices(&self, settings: &Settings, problems: &mut Vec<String>) {
        let Some(service) = &settings.service else {
            return;
        };
        let key = WatchKey::EndpointSlices {
            service: service.clone(),
        };
        let object = format!("{}/{service}", self.identity.namespace);
        match self.slices.get(service) {
            None => problems.push(self.with_watch_error(&key, format!("EndpointSlices of Service {object} have not been read yet"))),
            Some(slices) if slices.is_empty() => problems.push(format!(
                "Service {object} has no EndpointSlices: the Service does not exist or has no selector; create \
                 it, or specify another Service with the annotation kubesup.dev/service"
            )),
            Some(_) => {}
        }
    }

    fn everything_has_content(&self, settings: &Settings) -> bool {
        let read = |(kind, object): (Kind, &ObjectRef)| match &object.selector {
            ObjectSelector::Name(name) => self.watched(kind, name).is_some_and(|watched| {
                watched.content.is_some() || (object.optional && watched.present == Some(false))
            }),
            ObjectSelector::Label(label) => self.selected(label).is_some(),
        };
        let slices = settings
            .service
            .as_ref()
            .is_none_or(|service| self.slices.contains_key(service));
        slices && references(settings).all(read)
    }
}
