//! Owns the one value that readers see: what was observed, what is in force and how the service does, at one moment.
//! The supervisor replaces it; the HTTP API reads it. No logic.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::history::History;
use kubesup_common::paths::Paths;
use kubesup_common::settings::Settings;
use kubesup_election::Role;
use kubesup_lifecycle::status::Status;
use kubesup_render::package::taint::{Secrets, Taint};
use kubesup_render::package::values::Values;
use kubesup_render::package::{Environment, Package, binds};
use kubesup_state::{RevisionId, View, World};

/// Everything that readers see. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Snapshot {
    /// What has been observed, and what is missing.
    pub view: Arc<View>,
    /// The service in force: its last accepted configuration and rendering. `None` until there was one.
    pub service: Option<Arc<Service>>,
    /// What hooks may have printed of the Secrets of the last configurations, and nobody is to be shown.
    pub recent_secrets: Arc<Secrets>,
    /// No health check has ended yet: what its logs hold is an earlier container's, with Secrets that nobody knows.
    pub has_former_logs: bool,
    /// How the service does.
    pub status: Status,
    /// What was done, and why.
    pub history: Arc<History>,
    /// What the own Pod's label is to say; `None`: nobody keeps it.
    pub role: Option<Role>,
    /// Which inputs have come how far.
    pub revisions: Revisions,
    /// How each bind stands.
    pub binds: Vec<binds::Status>,
    /// In the binding mode strict, before the first start: some of them hold it back.
    pub waiting_for_binds: bool,
    /// The `check` hook looks at the newest configuration.
    pub checking: bool,
    /// Why the newest configuration, hook or template was not accepted, one line each; empty when it was.
    pub rejections: Vec<String>,
    /// Files that somebody else has changed or removed since they were written; the next start finds them as they were rendered.
    pub drifted: Vec<String>,
    /// Settings of the own Pod that were edited after the start and wait for the next one, one line each.
    pub pending: Vec<String>,
    /// What is missing in the cluster for longer than a moment, one line each.
    pub waiting: Vec<String>,
}

impl Snapshot {
    /// Whether readers would see the same. Shared parts are compared by identity: their owners keep unchanged ones.
    pub fn is_same(&self, other: &Snapshot) -> bool {
        let same_service = match (&self.service, &other.service) {
            (Some(mine), Some(theirs)) => Arc::ptr_eq(mine, theirs),
            (None, None) => true,
            _ => false,
        };
        same_service
            && Arc::ptr_eq(&self.view, &other.view)
            && Arc::ptr_eq(&self.history, &other.history)
            && Arc::ptr_eq(&self.recent_secrets, &other.recent_secrets)
            && self.has_former_logs == other.has_former_logs
            && self.status == other.status
            && self.role == other.role
            && self.rejections == other.rejections
            && self.drifted == other.drifted
            && self.binds == other.binds
            && self.revisions == other.revisions
            && self.waiting_for_binds == other.waiting_for_binds
            && self.checking == other.checking
            && self.pending == other.pending
            && self.waiting == other.waiting
    }
}

/// How far the inputs have come, each step by itself: a newer revision may be seen while an older one is in force.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Revisions {
    /// The newest that was seen.
    pub candidate: Option<Known>,
    /// The newest that renders and fits.
    pub accepted: Option<Known>,
    /// The one whose files are on disk.
    pub in_force: Option<Known>,
    /// The newest that the program has taken over.
    pub taken_over: Option<Known>,
}

/// A revision that has come so far.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Known {
    /// Its name.
    pub id: RevisionId,
    /// Since when, in unix seconds.
    pub since: u64,
    /// The `resourceVersion` of each of its objects, by `ConfigMap shop/demo-config`. Shared: each snapshot has it four times.
    pub objects: Arc<BTreeMap<String, String>>,
}

impl Known {
    /// The same that has come a step further now. One that was there already stays as old as it is.
    pub fn moved_to(&self, step: &mut Option<Known>, now: u64) {
        let since = match step {
            Some(known) if known.id == self.id => known.since,
            _ => now,
        };
        *step = Some(Known {
            since,
            ..self.clone()
        });
    }
}

/// The service in force: what the rendered files on disk were made from.
#[derive(Debug, Clone)]
pub struct Service {
    /// The settings of this start.
    pub settings: Arc<Settings>,
    /// The package: facts, hooks and templates.
    pub package: Arc<Package>,
    /// The world that was rendered.
    pub world: Arc<World>,
    /// The merged configuration, `cfg` in templates.
    pub cfg: serde_json::Value,
    /// Where in `cfg` values of Secrets are.
    pub taint: Taint,
    /// What ConfigMaps and Secrets say of it, with these redacted; `None` when they say nothing.
    pub applied: Option<serde_json::Value>,
    /// `cfg` with these redacted; `None` while there are none. See [`Service::shown_cfg`].
    pub shown: Option<serde_json::Value>,
    /// Its values one by one, each with the layer that it came from, and these redacted.
    pub values: Arc<Values>,
    /// What ConfigMaps and Secrets give to the program and its hooks.
    pub environment: Arc<Environment>,
    /// Counts accepted configurations, from 1.
    pub incarnation: u64,
    /// How often each service file has had another content, from 1.
    pub file_incarnations: BTreeMap<String, u64>,
    /// Files and directories of the service.
    pub paths: Paths,
}

impl Service {
    /// The configuration as it may be shown: values that came from Secrets are redacted.
    pub fn shown_cfg(&self) -> &serde_json::Value {
        self.shown.as_ref().unwrap_or(&self.cfg)
    }

    /// What the program and its hooks have of Secrets.
    pub fn secrets(&self) -> Secrets {
        Secrets::of(
            &self.taint,
            &self.cfg,
            &self.environment,
            &self.world.inputs,
        )
    }
}
