//! Owns what one change is: the values that `/v1/history` shows, and that are kept for the next container. No logic but the bounds.

use std::time::Duration;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use super::{Difference, LeadChange};
use kubesup_common::Hook;
use kubesup_common::excerpt;
use kubesup_lifecycle::decision::DecisionId;
use kubesup_lifecycle::status::TerminationReason;

/// Something that happened, and what followed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Change {
    /// Counts changes from 1.
    pub id: u64,
    /// Grows with each update of this change; the event id of `/v1/watch`.
    pub revision: u64,
    /// When it happened last, in unix seconds.
    pub at: u64,
    /// When it happened first.
    pub first_at: u64,
    /// How often: the same again and again, which led to nothing, is one change.
    pub count: u64,
    /// It happened to a former container that had the same root.
    pub former: bool,
    /// What happened, in one line.
    pub cause: String,
    /// Which objects and keys changed; never their values.
    pub changed: Vec<Difference>,
    /// The revision of ConfigMaps and Secrets that it brought, as `/v1/status` names it; null when they are as they were.
    pub configuration: Option<String>,
    /// Who has written those of them that are ConfigMaps or Secrets, as far as the API server says it.
    pub edits: Vec<Edited>,
    /// Rendered files that are new, different or gone.
    pub files: Vec<String>,
    /// What became of the lead, when that is what happened.
    pub lead: Option<LeadChange>,
    /// What it asked for.
    pub decision: Decision,
    /// The life cycle's decision that it became.
    #[serde(skip)]
    pub decided: Option<DecisionId>,
    /// Why a main process ends for it, or has ended: Habitat's termination reason.
    pub reason: Option<TerminationReason>,
    /// What ran for it, in order; health checks are left out.
    pub hooks: Vec<HookRun>,
    /// What came of it.
    pub result: Outcome,
}

/// The last write of an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Edited {
    /// The object, as in `changed`.
    pub object: String,
    /// What it was written with, such as `kubectl-edit`: the newest of its `managedFields`.
    pub manager: String,
    /// When, by the API server's clock, as Kubernetes writes times.
    pub time: String,
}

/// What a change asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Decision {
    /// Nothing.
    None,
    /// Files were written; the program was left alone.
    RenderOnly,
    /// The `reconfigure` hook.
    Reconfigure,
    /// Stop and start.
    Restart,
    /// The first start.
    Start,
    /// It was not accepted: the last good one stays in force.
    Reject,
    /// Stop for good.
    Stop,
}

/// One run of a hook, `run` (the main process) included.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HookRun {
    /// Its file name.
    #[serde(deserialize_with = "known")]
    pub hook: HookName,
    /// Its pid; null when it could not be started.
    pub pid: Option<i32>,
    /// When, in unix seconds.
    pub started_at: u64,
    /// Its exit code, 128+n for signal n; null while it runs.
    pub code: Option<i32>,
    /// How long it ran; null while it runs.
    pub milliseconds: Option<u64>,
    /// The last lines of its output, when it failed.
    pub output: Vec<String>,
    /// When, since the start of kubesup.
    #[serde(skip)]
    pub since: Duration,
}

/// A name of the program's own, such as `reconfigure`.
type HookName = &'static str;

/// What came of a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Outcome {
    /// How it stands.
    pub state: State,
    /// What went wrong, one line each.
    pub problems: Vec<String>,
}

/// How a change stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// What it asked for is under way.
    Pending,
    /// It is done.
    Applied,
    /// It was tried and failed; what is retried may still succeed.
    Failed,
    /// It was not accepted.
    Rejected,
    /// A newer one took its place before it was done.
    Superseded,
}

/// The name of a hook that there is.
fn known<'de, D: Deserializer<'de>>(deserializer: D) -> Result<HookName, D::Error> {
    let name = String::deserialize(deserializer)?;
    let mut names = Hook::ALL.into_iter().map(Hook::name);
    let known = names.find(|known| *known == name);
    known.ok_or_else(|| D::Error::custom("no hook"))
}

/// Runs of hooks that are kept of one change.
///
/// Limit: a `post-run` that fails for days is retried every minute.
/// At it: the oldest is forgotten.
const MOST_HOOKS: usize = 20;
/// Lines of output that are kept of a failed run.
///
/// Limit: the last ones say why, and the log has the others.
/// At it: the first ones are left out.
const MOST_LINES: usize = 20;
/// The same in bytes.
///
/// Limit: the last lines of a failure say why.
/// At it: earlier lines are left out.
const OUTPUT: usize = 4 * 1024;
/// Lines about what went wrong with one change.
///
/// Limit: what fails again and again adds one each time, and the last ones say how it stands.
/// At it: the oldest is forgotten.
const MOST_PROBLEMS: usize = 60;

impl Change {
    pub(super) fn add_hook(&mut self, run: HookRun) {
        if self.hooks.len() >= MOST_HOOKS {
            self.hooks.remove(0);
        }
        self.hooks.push(run);
    }

    /// The run of this hook that has not ended.
    pub(super) fn open_hook(&mut self, hook: &str) -> Option<&mut HookRun> {
        let open = |run: &&mut HookRun| run.hook == hook && run.code.is_none();
        self.hooks.iter_mut().rev().find(open)
    }

    pub(super) fn has_open_hook(&self, hook: &str) -> bool {
        self.hooks
            .iter()
            .any(|run| run.hook == hook && run.code.is_none())
    }
}

impl Outcome {
    pub(super) fn add_problem(&mut self, line: &str) {
        if self.problems.len() >= MOST_PROBLEMS {
            self.problems.remove(0);
        }
        self.problems.push(excerpt::line(line));
    }
}

/// The last lines of what a program wrote.
pub(super) fn last_lines(output: &[String]) -> Vec<String> {
    let mut left = OUTPUT;
    let newest = output.iter().rev().take(MOST_LINES);
    let mut kept: Vec<String> = newest
        .map(|line| excerpt::line(line))
        .take_while(|line| {
            let fits = line.len() <= left;
            left = left.saturating_sub(line.len());
            fits
        })
        .collect();
    kept.reverse();
    kept
}
