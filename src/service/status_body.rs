//! Defines the bodies of `/v1/status`, `/v1/history`, `/v1/probe` and errors for both the server and the CLI.
//!
//! Missing status fields take their defaults, because the CLI may query a supervisor of another version. For the same
//! reason, each enum is an [`OpenEnum`], which the schema describes as a string.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use kubesup_lifecycle::status::{Health, Phase};
use kubesup_rollout::RolloutPhase;
use serde::{Deserialize, Serialize};

use crate::open_enum::OpenEnum;

/// The request header that names the only Pod that may respond, such as `shop/demo-0`. Another Pod responds with 421.
///
/// The Pods with `hostNetwork` on a node share their addresses, so a connection can reach any of them.
pub const POD_HEADER: &str = "kubesup-pod";

/// The request header with which a client declines private text if the Pod has a Secret. Its value is ignored.
///
/// The commands send it if their output can reach the log of a pipeline.
pub const PROTECT_SECRETS_HEADER: &str = "kubesup-protect-secrets";

/// The status of a supervisor.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default))]
#[serde(default)]
pub struct StatusBody<C> {
    /// The kubesup version.
    pub version: String,
    /// The start time of kubesup, in Unix seconds.
    pub started_at: u64,
    /// The Pod, such as `shop/demo-0`, or `null` until it has been observed.
    pub pod: Option<String>,
    /// The service group, such as `demo.default`.
    pub service_group: Option<String>,
    /// Whether `/readyz` succeeds.
    pub ready: bool,
    /// The readiness checks.
    pub checks: Vec<CheckBody>,
    /// The lifecycle phase.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub phase: OpenEnum<Phase>,
    /// The time at which the main process last started or exited, in Unix seconds.
    pub last_transition_at: Option<u64>,
    /// The health, in Habitat's spelling.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub health: OpenEnum<Health>,
    /// The reason why the health is not `OK`.
    pub health_reason: Option<String>,
    /// Whether `health` and `ready` show only that the program is running, because it has no health check.
    pub health_unchecked: bool,
    /// The leader, or `null` if there is none.
    pub leader: Option<LeaderBody>,
    /// The PID of the main process.
    pub pid: Option<i32>,
    /// Whether kubesup is shutting down.
    pub stopping: bool,
    /// The number of restarts of the main process, including planned restarts.
    pub restart_count: u64,
    /// The state of the configuration.
    pub configuration: ConfigurationBody,
    /// The revision in each state.
    pub revisions: RevisionsBody,
    /// The rollout. Absent unless `rollout: canary` is in effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutBody>,
    /// The length of the stability window and its cause, if a probe makes it longer than the setting. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longer_window: Option<String>,
    /// Warnings, for example about unknown annotations.
    pub warnings: Vec<String>,
    /// The watches on the API server.
    pub watches: Vec<WatchBody>,
    /// The number of omitted watches.
    #[serde(skip_serializing_if = "is_zero")]
    pub omitted_watches: usize,
    /// The most recent changes, newest first.
    pub last_changes: Vec<C>,
}

/// The `/v1/history` response.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HistoryBody<C> {
    /// The entries, newest first.
    pub changes: Vec<C>,
}

/// The `/v1/probe` response of the control socket, which `kubesup probe CHECK` reads.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProbeBody {
    /// Whether kubesup is restarting the program, so that a failed check does not count.
    pub planned_downtime: bool,
    /// The number of restarts of the main process, including planned restarts.
    pub restart_count: u64,
    /// The Pod's primary address, once it is known.
    pub pod_ip: Option<IpAddr>,
}

/// The body of an error response on kubesup's native (non-Habitat) paths.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ErrorBody {
    /// The HTTP status code.
    pub status: u16,
    /// The reason.
    pub error: String,
}

/// The leader of the service group.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default))]
#[serde(default)]
pub struct LeaderBody {
    /// The name of the leader's Pod.
    pub pod: String,
    /// The election term.
    pub term: u64,
    /// Whether this member is the leader.
    pub is_self: bool,
}

/// A check of `/readyz`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default))]
#[serde(default)]
pub struct CheckBody {
    /// The name of the check.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub name: OpenEnum<CheckName>,
    /// Whether the check passes.
    pub ok: bool,
    /// Whether readiness requires this check.
    pub required: bool,
    /// The reasons why the check fails.
    pub reasons: Vec<String>,
}

/// The name of a check of `/readyz`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckName {
    /// kubesup has received the cluster state.
    Synced,
    /// The binds are satisfied.
    Binds,
    /// The first configuration is valid and rendered.
    Rendered,
    /// The main process is running.
    Running,
    /// The program passes its health check.
    Healthy,
    /// No watch has an error.
    Watches,
    /// The program has the latest revision and settings.
    Config,
    /// The group has the members that `min-members` requires.
    Members,
    /// The group has a leader.
    Leader,
    /// This Pod has no stale `leader` label.
    Role,
    /// No planned restart is waiting for other members.
    Restart,
    /// The `suitability` hook reports a value.
    Suitability,
    /// The rollout has neither a failure nor an error.
    Rollout,
}

impl CheckName {
    /// Returns the name in `/readyz` and in the metrics, which is the same as in `/v1/status`.
    pub fn as_str(self) -> &'static str {
        match self {
            CheckName::Synced => "synced",
            CheckName::Binds => "binds",
            CheckName::Rendered => "rendered",
            CheckName::Running => "running",
            CheckName::Healthy => "healthy",
            CheckName::Watches => "watches",
            CheckName::Config => "config",
            CheckName::Members => "members",
            CheckName::Leader => "leader",
            CheckName::Role => "role",
            CheckName::Restart => "restart",
            CheckName::Suitability => "suitability",
            CheckName::Rollout => "rollout",
        }
    }
}

/// The revision in each state, or `null` if no revision is in that state.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default))]
#[serde(default)]
pub struct RevisionsBody {
    /// The most recently observed revision.
    pub latest: Option<RevisionBody>,
    /// The revision that the program loaded through a start or a reload that reports a result.
    pub applied: Option<RevisionBody>,
    /// The revision that kubesup sent to the program without a confirmation. It replaces `applied`.
    pub signaled: Option<RevisionBody>,
    /// The fallback for later edits, once this program has passed the stability window with it. In a rollout, it must
    /// also be `rollout.stable`.
    pub stable: Option<RevisionBody>,
    /// The latest revision, if validation, rendering or the check keeps it from the disk.
    pub rejected: Option<RevisionBody>,
    /// The latest revision, if kubesup rolled it back.
    pub failed: Option<RevisionBody>,
}

/// The group's rollout, as this member last observed it. Its revision IDs have no suffix, because a
/// rollout covers only the ConfigMaps.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default))]
#[serde(default)]
pub struct RolloutBody {
    /// `Progressing`, `Complete`, `Unconfirmed` or `Failed`, or `null` until a member has joined.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub phase: Option<OpenEnum<RolloutPhase>>,
    /// The revision that this member is applying or running.
    pub revision: Option<String>,
    /// The latest revision that this member has observed.
    pub latest: Option<String>,
    /// The revision that the group is rolling out, or rolled out last.
    pub target: Option<String>,
    /// The group's stable revision.
    pub stable: Option<String>,
    /// The Pod on which the target failed, and the reason.
    pub failure: Option<String>,
    /// The next step of the rollout or rollback.
    pub waiting: Option<String>,
    /// The conditions that stop the rollout or weaken its guarantees.
    pub errors: Vec<String>,
    /// The members, sorted by name.
    pub members: Vec<RolloutMemberBody>,
    /// The number of omitted members. A member of a large group lists only itself.
    #[serde(skip_serializing_if = "is_zero")]
    pub omitted_members: usize,
}

/// The progress of one member in a rollout.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default))]
#[serde(default)]
pub struct RolloutMemberBody {
    /// The name of the Pod.
    pub pod: String,
    /// The revision that the member runs or is applying, or `null` if the member has not joined.
    pub revision: Option<String>,
    /// The state of that revision in the group: `target`, `applied`, `signaled`, `stable` or `failed`. `null` for an
    /// older edit that the member never applied. `unavailable` for an idle member that is not serving.
    pub state: Option<String>,
    /// `joining`, `updating` or `restarting`, or `null` if the member is idle.
    pub activity: Option<String>,
    /// Whether the Pod is serving and not terminating.
    pub available: bool,
}

/// One revision.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default))]
#[serde(default)]
pub struct RevisionBody {
    /// The hash of the ConfigMaps. If there are Secrets, `-` and their hash follow.
    pub id: String,
    /// The time at which it reached this state, in Unix seconds. For `rejected` and `failed`, the time of `latest`.
    pub since: u64,
    /// The `resourceVersion` of each ConfigMap and Secret.
    pub objects: Arc<BTreeMap<String, String>>,
}

/// The state of the configuration.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default, rename = "Configuration"))]
#[serde(default)]
pub struct ConfigurationBody {
    /// The number of accepted configurations.
    pub generation: u64,
    /// The ID of the revision whose files are on disk.
    pub revision: Option<String>,
    /// The reasons why the latest revision was rejected or has failed.
    pub rejections: Vec<String>,
    /// The details of each line in `rejections` that describes a rollback or a failed rollout. Absent if there is none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<FailureBody>,
    /// Edited settings that take effect when kubesup next starts.
    pub pending_settings: Vec<String>,
    /// Files and links that another process changed or removed. The next edit or start restores them.
    pub drifted: Vec<String>,
    /// The reason why the program has not loaded the configuration.
    pub reconfigure_failure: Option<String>,
    /// The error of the `check` setting, if the program has started despite it, and it still fails. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check_failure: Option<String>,
    /// The reason why kubesup cannot load the manifests in local mode, and keeps the previous objects. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manifest_error: Option<String>,
}

/// A change that failed on this member or in the rollout.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default))]
#[serde(default)]
pub struct FailureBody {
    /// The line in `rejections`.
    pub message: String,
    /// The error that caused the failure, or `null` if the change failed in a previous container.
    pub reason: Option<String>,
    /// The name of the Pod on which a rollout failed, or `null` for this member's own rollback.
    pub pod: Option<String>,
}

/// One watch on the API server.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default))]
#[serde(default)]
pub struct WatchBody {
    /// The watched object, such as `ConfigMap demo-config`.
    pub watch: String,
    /// The resource name for `kubectl get`.
    pub resource: String,
    /// The label or field selector.
    pub selector: String,
    /// Seconds since the last contact with the API server, or `null` before the first.
    pub age_seconds: Option<f64>,
    /// The number of complete lists after the first.
    pub relists: u64,
    /// The number of failures.
    pub errors: u64,
    /// The current error.
    pub error: Option<String>,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(count: &usize) -> bool {
    *count == 0
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;

    /// Returns the variant with this spelling, and checks that the variant is written in the same way.
    fn variant<T: Copy + Serialize + DeserializeOwned>(text: &str) -> T {
        let value: OpenEnum<T> = serde_json::from_value(json!(text)).unwrap();
        assert_eq!(json!(value), text);
        assert_eq!(value.to_string(), text);
        value.known().expect(text)
    }

    #[test]
    fn released_values_keep_their_spelling() {
        for text in "waiting initializing running draining stopping post_stop backing_off finished"
            .split(' ')
        {
            variant::<Phase>(text);
        }
        for text in ["OK", "WARNING", "CRITICAL", "UNKNOWN"] {
            assert_eq!(variant::<Health>(text).to_string(), text);
        }
        for text in ["Progressing", "Complete", "Unconfirmed", "Failed"] {
            assert_eq!(variant::<RolloutPhase>(text).to_string(), text);
        }
        let checks = "synced binds rendered running healthy watches config members leader role restart suitability rollout";
        for text in checks.split(' ') {
            assert_eq!(variant::<CheckName>(text).as_str(), text);
        }
    }

    #[test]
    fn values_of_other_versions_are_preserved() {
        let status: StatusBody<Value> = serde_json::from_value(json!({
            "phase": "paused", "checks": [{"name": "disk"}], "rollout": {"phase": "Held"}, "pid": 7,
        }))
        .unwrap();
        assert_eq!((status.phase.known(), status.pid), (None, Some(7)));
        assert_eq!(status.phase.to_string(), "paused");
        assert_eq!(status.health.to_string(), "", "a missing field");
        let written = json!(status);
        assert_eq!(written["checks"][0]["name"], "disk");
        assert_eq!(written["rollout"]["phase"], "Held");
    }
}
