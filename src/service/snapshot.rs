//! Defines the snapshot of the observed state, the current configuration and the service status.
//!
//! The supervisor publishes snapshots, and the HTTP API reads them.

use std::collections::BTreeMap;
use std::sync::Arc;

use kubesup_election::Role;
use kubesup_lifecycle::status::Status;
use kubesup_lifecycle::suitability::SuitabilityError;
use kubesup_render::package::layers::Overrides;
use kubesup_render::package::redaction::{SecretPaths, Secrets};
use kubesup_render::package::values::Values;
use kubesup_render::package::{Environment, Package, binds};
use kubesup_render::warning::RenderWarning;
use kubesup_settings::Hook;
use kubesup_settings::Settings;
use kubesup_settings::paths::Paths;
use kubesup_settings::truncate;
use kubesup_state::pod::probes::LongerWindow;
use kubesup_state::{ClusterState, ObservedState, RevisionId};

use crate::RolloutStatus;
use crate::history::History;
use crate::status_body::FailureBody;

/// The state of the service at one point in time. Cloning is cheap.
#[derive(Debug, Clone, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub struct Snapshot {
    /// The observed state, including missing objects.
    pub observed: Arc<ObservedState>,
    /// The current configuration, or `None` until a configuration is accepted.
    pub config: Option<Arc<CurrentConfig>>,
    /// The Secret values of recent configurations, which must be redacted from hook output.
    pub recent_secrets: Arc<Secrets>,
    /// The stdout and stderr of the last health check, before redaction. The supervisor sets this field.
    pub health_output: Option<Arc<[String; 2]>>,
    /// The lifecycle status.
    pub status: Status,
    /// See [`Lifecycle::has_planned_downtime`](kubesup_lifecycle::Lifecycle::has_planned_downtime).
    pub has_planned_downtime: bool,
    /// The stability window, if a probe makes it longer than the setting.
    pub longer_window: Option<LongerWindow>,
    /// The history.
    pub history: Arc<History>,
    /// The value for this Pod's role label, or `None` if kubesup does not manage the label.
    pub role: Option<Role>,
    /// Whether this member is the leader, and its program has loaded that role.
    pub is_promoted: bool,
    /// Why the last run of the `suitability` hook reported no value.
    pub suitability_error: Option<SuitabilityError>,
    /// The latest, written, loaded and stable revisions.
    pub revisions: TrackedRevisions,
    /// The rollout, or `None` if this Pod applies edits on its own.
    pub rollout: Option<Arc<RolloutStatus>>,
    /// The status of each bind.
    pub binds: Vec<binds::Status>,
    /// Whether unsatisfied strict binds are delaying startup.
    pub waiting_for_binds: bool,
    /// Why `min-members` is delaying startup.
    pub missing_members: Option<String>,
    /// Whether the program may have an older revision, because it cannot start with the stable revision.
    pub is_replaying: bool,
    /// Why a planned restart is waiting for other members.
    pub restart_wait: Option<&'static str>,
    /// Whether the `check` hook is validating an update.
    pub checking: bool,
    /// Why the `check` hook prevents the first start, although the files are on disk, one line each.
    pub first_check_errors: Vec<String>,
    /// The failure of the `check` setting despite which the program has started.
    pub ignored_check: Option<IgnoredCheckFailure>,
    /// Why the latest revision was rejected or has failed, or why the cluster state is not written, one line each.
    pub config_errors: Vec<String>,
    /// The details of the `config_errors` that describe a rollback or a failed rollout.
    pub failures: Vec<FailureBody>,
    /// Why the binds block the start of a new Pod, although this Pod has its files, one line each.
    pub new_pod_errors: Vec<String>,
    /// The files that another process changed or removed. kubesup restores them when the program next starts.
    pub drifted: Vec<String>,
    /// The settings that changed on this Pod and require a container restart, one line each.
    pub pending: Vec<String>,
    /// The lasting conditions that block the service, such as missing objects, one line each.
    pub waiting: Vec<String>,
}

impl Snapshot {
    /// Returns one line for each input that has no effect, such as a misspelled annotation or key.
    pub fn ignored_inputs(&self) -> Vec<String> {
        let mut lines = self.observed.warning_lines();
        lines.extend(self.config.iter().flat_map(|config| config.ignored_keys()));
        lines
    }

    /// Returns the error of the `check` setting as one line, if it has failed again next to the healthy program.
    pub fn check_failure(&self) -> Option<String> {
        let failure = self.ignored_check.as_ref().filter(|it| it.is_repeated)?;
        Some(truncate::line(&failure.errors.join("; ")))
    }

    /// Returns whether this Pod has the `leader` label, although its program is not the leader.
    pub fn has_stale_leader_label(&self) -> bool {
        self.role == Some(Role::Follower)
            && self.observed.role.as_deref() == Some(Role::Leader.as_str())
    }

    /// Returns the revision in each of the states that users see.
    pub fn revision_states(&self) -> RevisionStates<'_> {
        let mut states = RevisionStates {
            latest: self.revisions.latest.as_ref(),
            stable: self.revisions.stable.as_ref(),
            ..RevisionStates::default()
        };
        if self.status.signaled || self.revisions.is_only_written {
            states.signaled = self.revisions.loaded.as_ref();
        } else {
            states.applied = self.revisions.loaded.as_ref();
        }
        if self.has_failed() {
            states.failed = states.latest;
        } else if self.revisions.is_rejected {
            states.rejected = states.latest;
        }
        states
    }

    /// Returns whether [`Snapshot::config_errors`] describes a failure of the latest revision, on any member.
    fn has_failed(&self) -> bool {
        if self.revisions.is_debouncing {
            return false;
        }
        let rollout = self.rollout.as_ref().map(|it| &it.body);
        let has_failed_in_group =
            rollout.is_some_and(|it| it.failure.is_some() && it.target == it.latest);
        !self.failures.is_empty() || (has_failed_in_group && self.revisions.is_rejected)
    }

    /// Returns whether both snapshots are the same. Pointer comparison is sufficient, because unchanged parts are
    /// shared.
    pub fn is_same(&self, other: &Snapshot) -> bool {
        let same_config = match (&self.config, &other.config) {
            (Some(mine), Some(theirs)) => Arc::ptr_eq(mine, theirs),
            (None, None) => true,
            _ => false,
        };
        same_config
            && Arc::ptr_eq(&self.observed, &other.observed)
            && Arc::ptr_eq(&self.history, &other.history)
            && Arc::ptr_eq(&self.recent_secrets, &other.recent_secrets)
            && self.health_output == other.health_output
            && self.status == other.status
            && self.has_planned_downtime == other.has_planned_downtime
            && self.longer_window == other.longer_window
            && self.role == other.role
            && self.is_promoted == other.is_promoted
            && self.suitability_error == other.suitability_error
            && self.rollout.as_ref().map(Arc::as_ptr) == other.rollout.as_ref().map(Arc::as_ptr)
            && self.config_errors == other.config_errors
            && self.new_pod_errors == other.new_pod_errors
            && self.failures == other.failures
            && self.drifted == other.drifted
            && self.binds == other.binds
            && self.revisions == other.revisions
            && self.waiting_for_binds == other.waiting_for_binds
            && self.missing_members == other.missing_members
            && self.is_replaying == other.is_replaying
            && self.restart_wait == other.restart_wait
            && self.checking == other.checking
            && self.first_check_errors == other.first_check_errors
            && self.ignored_check == other.ignored_check
            && self.pending == other.pending
            && self.waiting == other.waiting
    }
}

/// A failure of the `check` setting despite which the program has started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IgnoredCheckFailure {
    /// The errors of the last check, one line each.
    pub errors: Vec<String>,
    /// Whether the check has failed again next to the healthy program.
    pub is_repeated: bool,
}

/// The revision in each state that users see. [`RevisionsBody`](crate::status_body::RevisionsBody) defines the states.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(missing_docs, reason = "RevisionsBody documents the fields")]
pub struct RevisionStates<'a> {
    pub latest: Option<&'a RevisionInfo>,
    pub applied: Option<&'a RevisionInfo>,
    pub signaled: Option<&'a RevisionInfo>,
    pub stable: Option<&'a RevisionInfo>,
    pub rejected: Option<&'a RevisionInfo>,
    pub failed: Option<&'a RevisionInfo>,
}

/// The revision in four of its states. They can differ while a change is in progress or has failed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TrackedRevisions {
    /// The most recently observed revision.
    pub latest: Option<RevisionInfo>,
    /// The revision whose files are on disk.
    pub written: Option<RevisionInfo>,
    /// The most recent revision that the program loaded.
    pub loaded: Option<RevisionInfo>,
    /// The own copy, once the program has passed the stability window with it, and any group has made it stable.
    pub stable: Option<RevisionInfo>,
    /// Whether an error keeps a part of `latest` from the disk. An error with new endpoints alone rejects no revision,
    /// and neither does the error of an earlier edit.
    pub is_rejected: bool,
    /// Whether the ConfigMaps of `latest` are in the debounce period, so that any failure concerns earlier ConfigMaps.
    pub is_debouncing: bool,
    /// Whether the program of a member has not confirmed the ConfigMaps in `loaded`, as with a file that nothing reloads.
    pub is_only_written: bool,
}

/// A revision in one state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RevisionInfo {
    /// The revision ID.
    pub id: RevisionId,
    /// When the revision reached this state, in Unix seconds.
    pub since: u64,
    /// The `resourceVersion` of each object, keyed by a name such as `ConfigMap shop/demo-config`. Shared between the
    /// states.
    pub objects: Arc<BTreeMap<String, String>>,
}

impl RevisionInfo {
    /// Stores this revision in `tracked`. The time is unchanged if `tracked` already has this revision.
    pub fn advance_to(&self, tracked: &mut Option<RevisionInfo>, now: u64) {
        let since = match tracked {
            Some(known) if known.id == self.id => known.since,
            _ => now,
        };
        *tracked = Some(RevisionInfo {
            since,
            ..self.clone()
        });
    }
}

/// The last valid render. Its files are on disk, unless binds or missing members block the start.
#[derive(Debug, Clone)]
pub struct CurrentConfig {
    /// The startup settings.
    pub settings: Arc<Settings>,
    /// The package's metadata, hooks and templates.
    pub package: Arc<Package>,
    /// The cluster state that was rendered.
    pub cluster_state: Arc<ClusterState>,
    /// The merged configuration, `cfg` in templates.
    pub cfg: serde_json::Value,
    /// The paths in `cfg` that contain Secret values.
    pub secret_paths: SecretPaths,
    /// The redacted values from ConfigMaps and Secrets, or `None` if they set no values.
    pub service_config: Option<serde_json::Value>,
    /// The redacted `cfg`, or `None` if it contains no Secret values. See [`CurrentConfig::redacted_cfg`].
    pub redacted: Option<serde_json::Value>,
    /// Each redacted value with its source layer.
    pub values: Arc<Values>,
    /// The environment variables from ConfigMaps and Secrets for the program and its hooks.
    pub environment: Arc<Environment>,
    /// The parts of the files that `restart-if-changed` selects.
    pub startup_lines: kubesup_settings::StartupLines,
    /// The values that a higher layer overrides.
    pub overrides: Overrides,
    /// The warnings of the render.
    pub warnings: Vec<RenderWarning>,
    /// The number of distinct accepted configurations so far, starting at 1.
    pub generation: u64,
    /// The version number of each service file, starting at 1.
    pub file_incarnations: BTreeMap<String, u64>,
    /// The service's paths.
    pub paths: Paths,
}

impl CurrentConfig {
    /// Returns one line for each key that has no effect. The lines contain no values.
    pub(crate) fn ignored_keys(&self) -> Vec<String> {
        use RenderWarning::{OverriddenKey, Shadowed, UnusedKey};
        let warnings = self.warnings.iter();
        let keys =
            warnings.filter(|it| matches!(it, UnusedKey(_) | OverriddenKey(_) | Shadowed(_)));
        keys.map(RenderWarning::to_string).collect()
    }

    /// Returns the configuration with Secret values redacted.
    pub fn redacted_cfg(&self) -> &serde_json::Value {
        self.redacted.as_ref().unwrap_or(&self.cfg)
    }

    /// Returns whether the `health-check` setting or hook exists.
    pub fn has_health_check(&self) -> bool {
        self.settings.health_check.is_some() || self.package.hooks.contains_key(&Hook::HealthCheck)
    }

    /// Returns the Secret values that the program and its hooks can read.
    pub fn secrets(&self) -> Secrets {
        Secrets::of(
            &self.secret_paths,
            &self.cfg,
            &self.environment,
            &self.cluster_state.inputs,
        )
    }
}
