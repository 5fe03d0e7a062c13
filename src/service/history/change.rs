//! Defines the history entries that `/v1/history` returns and that kubesup persists for the next container.

use std::time::Duration;

use kubesup_lifecycle::decision::DecisionId;
use kubesup_lifecycle::status::{Health, TerminationReason};
use kubesup_settings::{Hook, private, truncate};
use serde::{Deserialize, Serialize};

use super::{Difference, LeadershipChange};
use crate::open_enum::OpenEnum;

/// A history entry: an event and its consequences.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Change {
    /// The entry ID, starting at 1.
    pub id: u64,
    /// The sequence number of the entry's last update, which is also the event ID in `/v1/watch`.
    pub sequence: u64,
    /// When the event last occurred, in Unix seconds.
    pub last_seen_at: u64,
    /// When the event first occurred, in Unix seconds.
    pub first_seen_at: u64,
    /// The number of occurrences. Repeated events without effect are merged into one entry.
    pub count: u64,
    /// Whether the entry comes from a previous container with the same root directory.
    pub previous_container: bool,
    /// A one-line description of the event.
    pub cause: String,
    /// The objects and keys that changed.
    pub changed: Vec<Difference>,
    /// The ID of the new revision, as in `/v1/status`, or null if the revision is unchanged. For a rollback, the
    /// ID of the failed revision.
    pub revision: Option<String>,
    /// `true` if kubesup restored `revision` from a copy, so that no user made the changes in `changed`. Otherwise
    /// absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restores_revision: bool,
    /// The last write to each changed ConfigMap or Secret, if the API server reports it.
    pub edits: Vec<Edited>,
    /// The rendered files and service files that were added, changed or removed.
    pub files: Vec<String>,
    /// The setting of `restart-if-changed` that caused a restart, and its file. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub startup_change: Option<String>,
    /// The leadership change, if any.
    pub leadership: Option<LeadershipChange>,
    /// The new health of the program, if the entry records a health change.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub health: Option<OpenEnum<Health>>,
    /// The action that the event required.
    pub action: ChangeAction,
    /// The lifecycle decision for this entry.
    #[serde(skip)]
    pub decided: Option<DecisionId>,
    /// Habitat's termination reason, if the main process exits or exited.
    pub reason: Option<TerminationReason>,
    /// The hooks that ran for this entry, in order, excluding health checks.
    pub hooks: Vec<HookRun>,
    /// The result.
    pub result: ChangeResult,
}

/// The last write to an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Edited {
    /// The object, as in `changed`.
    pub object: String,
    /// The field manager of the most recent `managedFields` entry, such as `kubectl-edit`.
    pub manager: String,
    /// The time of the write according to the API server, in RFC 3339 format.
    pub time: String,
}

/// The action that a change required.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "Decision")
)]
#[serde(rename_all = "snake_case")]
pub enum ChangeAction {
    /// No action.
    #[default]
    None,
    /// Files were written without notifying the program.
    RenderOnly,
    /// Reload the program.
    Reconfigure,
    /// Restart the program.
    Restart,
    /// Start the program for the first time.
    Start,
    /// The change was rejected, and the files on disk did not change.
    Reject,
    /// The program failed with a change. The next entry for the older revision shows how the program loaded it.
    RollBack,
    /// Shut down.
    Stop,
}

/// One run of a hook, including `run` (the main process).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HookRun {
    /// The hook name.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub hook: Hook,
    /// The PID, or null if the hook could not be started.
    pub pid: Option<i32>,
    /// The start time, in Unix seconds.
    pub started_at: u64,
    /// The exit status (128+n for signal n), or null while the hook is running.
    pub exit_code: Option<i32>,
    /// The run time in milliseconds, or null while the hook is running.
    pub duration_ms: Option<u64>,
    /// The last lines of output, if the hook failed. The line `…` replaces any earlier lines.
    pub output: Vec<String>,
    /// The start time, relative to the start of kubesup.
    #[serde(skip)]
    pub since: Duration,
}

/// The result of a change.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "Outcome")
)]
pub struct ChangeResult {
    /// The state of the change.
    pub state: ChangeState,
    /// The error messages, one line each.
    pub errors: Vec<String>,
    /// The lines of output that `errors` quotes. Absent unless a check rejected the change and printed output.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub check_output: Vec<String>,
    /// The error that caused a rollback, without the revisions that `errors` names. Absent for other actions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollback_reason: Option<String>,
}

/// The state of a change.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "State")
)]
#[serde(rename_all = "snake_case")]
pub enum ChangeState {
    /// The action is in progress.
    #[default]
    Pending,
    /// The action is complete.
    Applied,
    /// kubesup sent the reload signal, or wrote files that the program watches. The program confirms neither.
    Signaled,
    /// The action failed, or kubesup rolled the change back. A retry may still succeed.
    Failed,
    /// The change was rejected.
    Rejected,
    /// A newer change replaced this change before it completed.
    Superseded,
}

/// The maximum number of hook runs in one history entry.
///
/// A failing `post-run` hook is retried about every minute, possibly for days.
/// At the limit, kubesup drops the oldest run.
const MAX_HOOKS: usize = 20;
/// The maximum number of output lines that the history stores for a failed hook.
///
/// The last lines explain the failure, and the log has the full output.
const MAX_OUTPUT_LINES: usize = 20;
/// The maximum size of the output that the history stores for a failed hook, in bytes.
const MAX_OUTPUT_BYTES: usize = 4 * 1024;
/// The maximum number of error messages in one history entry.
///
/// Each retry can add a message, and the latest messages are the most relevant.
const MAX_ERRORS: usize = 60;

impl Change {
    /// Returns whether the entry has the old or new lines of a ConfigMap.
    pub fn has_values(&self) -> bool {
        self.changed.iter().any(|it| !it.diff.is_empty())
    }

    /// Returns whether the entry records an edit to a ConfigMap, a Secret or the package.
    pub(super) fn is_user_edit(&self) -> bool {
        self.changed
            .iter()
            .any(|difference| difference.is_user_edit)
    }

    pub(super) fn add_hook(&mut self, run: HookRun) {
        if self.hooks.len() >= MAX_HOOKS {
            self.hooks.remove(0);
        }
        self.hooks.push(run);
    }

    /// Returns the unfinished run of this hook.
    pub(super) fn open_hook(&mut self, hook: Hook) -> Option<&mut HookRun> {
        let open = |run: &&mut HookRun| run.hook == hook && run.exit_code.is_none();
        self.hooks.iter_mut().rev().find(open)
    }

    pub(super) fn has_open_hook(&self, hook: Hook) -> bool {
        self.hooks
            .iter()
            .any(|run| run.hook == hook && run.exit_code.is_none())
    }
}

impl ChangeResult {
    pub(super) fn add_error(&mut self, line: &str) {
        if self.errors.len() >= MAX_ERRORS {
            self.errors.remove(0);
        }
        self.errors.push(truncate::line(line));
    }
}

/// Returns the last lines of output that fit the limits, after a line that marks any cut.
pub(super) fn last_lines(output: &[String]) -> Vec<String> {
    let mut remaining = MAX_OUTPUT_BYTES;
    let newest = output.iter().rev().take(MAX_OUTPUT_LINES);
    let mut lines: Vec<String> = newest
        .map(|line| truncate::line(line))
        .take_while(|line| {
            let fits = line.len() <= remaining;
            remaining = remaining.saturating_sub(line.len());
            fits
        })
        .collect();
    if lines.len() < output.len() {
        lines.push(private::mark(truncate::ELLIPSIS));
    }
    lines.reverse();
    lines
}
