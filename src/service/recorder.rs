//! Records the service's activity in the history and in metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kubesup_election::LeadershipEndReason;
use kubesup_lifecycle::decision::{
    DecisionCause, DecisionId, DecisionState, DecisionUpdate, LifecycleAction,
};
use kubesup_lifecycle::status::TerminationReason;
use kubesup_lifecycle::{Command, Event, Files, Now};
use kubesup_render::package::BasePackage;
use kubesup_settings::Hook;
use kubesup_state::{ClusterState, Part, RevisionId};

use super::{LogRecord, Output};
use crate::error::{Rollback, UpdateError};
use crate::history::difference::{between, of_files, of_packages};
use crate::history::{Difference, Edited, History, RenderRecord, leadership};

/// An update to a metric. The strings are label values in `/metrics`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricUpdate {
    /// A render finished.
    Rendered {
        /// `accepted` or `rejected`.
        result: &'static str,
        /// The time from the render request to the end of the write.
        duration: Duration,
    },
    /// The action that an accepted render required.
    Action(&'static str),
    /// A hook exited.
    HookExited {
        /// The hook name.
        hook: &'static str,
        /// The exit status.
        code: i32,
        /// The run time.
        duration: Duration,
    },
    /// A restart completed.
    Restarted(&'static str),
    /// Leadership changed.
    Leadership(&'static str),
    /// This many processes were OOM-killed.
    OutOfMemory(u64),
}

/// Records history entries and metrics.
#[derive(Debug)]
pub(super) struct Recorder {
    history: History,
    /// The copy that snapshots share.
    published: Arc<History>,
    /// Whether the history of a previous container is still loading.
    awaits_record: bool,
    /// The cluster state of the last render.
    cluster_state: Option<Arc<ClusterState>>,
    base: Option<BasePackage>,
    /// The cluster state of the last accepted render.
    accepted: Option<Arc<ClusterState>>,
    /// The last revision whose rejection was logged.
    rejected: Option<RevisionId>,
    /// The start time of each running job.
    running: BTreeMap<Hook, Duration>,
    /// The restarts in progress.
    restarts: BTreeMap<DecisionId, &'static str>,
    /// Why this member's leadership last ended.
    leadership_end_reason: LeadershipEndReason,
}

/// A finished render, accepted or rejected.
pub(super) struct RenderOutcome<'a> {
    /// The cause, if the render was not triggered by a change.
    pub(super) cause: Option<String>,
    /// Whether the revision comes from a copy, as in a rollback.
    pub(super) restores_revision: bool,
    pub(super) cluster_state: &'a Arc<ClusterState>,
    pub(super) base: &'a BasePackage,
    /// The files before the render.
    pub(super) before: &'a Files,
    pub(super) on_disk: &'a Files,
    /// Why the render was rejected.
    pub(super) error: Option<&'a UpdateError>,
    /// The setting because of which the files restart the program.
    pub(super) startup_change: Option<&'a kubesup_settings::StartupChange>,
    /// Whether the render reused the current inputs and package. It does not revert a rejected edit.
    pub(super) keeps_inputs: bool,
    /// Returns the last write to an object, given its part and its name in messages.
    pub(super) edited: &'a dyn Fn(&Part, &str) -> Option<Edited>,
    pub(super) duration: Duration,
}

impl Default for Recorder {
    fn default() -> Self {
        Recorder {
            history: History::default(),
            published: Arc::default(),
            awaits_record: false,
            cluster_state: None,
            base: None,
            accepted: None,
            rejected: None,
            running: BTreeMap::new(),
            restarts: BTreeMap::new(),
            leadership_end_reason: LeadershipEndReason::Deadline,
        }
    }
}

impl Recorder {
    pub(super) fn history(&self) -> &History {
        &self.history
    }

    /// Returns the history as of the last [`publish`](Self::publish).
    pub(super) fn published(&self) -> Arc<History> {
        Arc::clone(&self.published)
    }

    /// Updates the shared copy if the history changed.
    pub(super) fn publish(&mut self) {
        if self.published.sequence() != self.history.sequence() {
            self.published = Arc::new(self.history.clone());
        }
    }

    /// Records that the stored history must be loaded before any new entry.
    pub(super) fn await_record(&mut self) {
        self.awaits_record = true;
    }

    pub(super) fn awaits_record(&self) -> bool {
        self.awaits_record
    }

    /// Loads the history of a previous container.
    pub(super) fn restore(&mut self, record: &[u8]) {
        self.awaits_record = false;
        self.history.restore(record);
    }

    /// Records why leadership ends, for the next render.
    pub(super) fn leadership_end_reason(&mut self, reason: LeadershipEndReason) {
        self.leadership_end_reason = reason;
    }

    /// Records a render.
    pub(super) fn rendered(
        &mut self,
        rendered: &RenderOutcome<'_>,
        now: Now,
        outputs: &mut Vec<Output>,
    ) {
        let RenderOutcome {
            cluster_state,
            base,
            ..
        } = rendered;
        let first = self.cluster_state.is_none();
        let rejected = rendered.error.is_some();
        // Compare newly accepted inputs with the last accepted inputs, because rejected inputs never took effect.
        let replaced = self.accepted.as_ref();
        let replaced = replaced.filter(|known| {
            rendered.keeps_inputs
                || (!rejected && known.inputs.revision != cluster_state.inputs.revision)
        });
        let before = replaced.or(self.cluster_state.as_ref());
        let mut differences = match before {
            Some(known) if Arc::ptr_eq(known, cluster_state) => Vec::new(),
            known => between(known.map(AsRef::as_ref), cluster_state),
        };
        if let (Some(Ok(old)), Ok(new)) = (&self.base, base)
            && !Arc::ptr_eq(old, new)
            && !rendered.keeps_inputs
        {
            differences.extend(of_packages(old, new));
        }
        let known = self.cluster_state.as_deref().map(|known| &known.election);
        let known = known.and_then(|election| election.leader.as_ref());
        let leadership = leadership::between(
            known,
            cluster_state.election.leader.as_ref(),
            self.leadership_end_reason,
        );
        if let Some(leadership) = &leadership {
            outputs.push(Output::Metric(MetricUpdate::Leadership(
                leadership.event.as_str(),
            )));
        }
        let before = before.map(|known| &known.inputs.revision);
        let is_new_revision = before != Some(&cluster_state.inputs.revision);
        let edits = edits(&differences, rendered);
        self.history.record_render(
            RenderRecord {
                cause: match (&leadership, &rendered.cause) {
                    (Some(leadership), _) => leadership.to_string(),
                    (None, Some(cause)) => cause.clone(),
                    (None, None) if first => "initial configuration".to_owned(),
                    (None, None) => crate::history::title(&differences),
                },
                leadership,
                differences,
                revision: is_new_revision.then(|| cluster_state.inputs.revision.to_string()),
                restores_revision: rendered.restores_revision,
                edits,
                files: if rejected {
                    Vec::new()
                } else {
                    of_files(rendered.before, rendered.on_disk)
                },
                startup_change: rendered.startup_change.map(ToString::to_string),
                rejections: rendered.error.map_or_default(UpdateError::lines),
                check_output: rendered.error.map_or_default(UpdateError::check_output),
            },
            now,
        );
        self.cluster_state = Some(Arc::clone(cluster_state));
        let revision = &cluster_state.inputs.revision;
        if !rejected {
            self.accepted = Some(Arc::clone(cluster_state));
        } else if is_new_revision && self.rejected.as_ref() != Some(revision) {
            self.rejected = Some(revision.clone());
            let record = LogRecord::info("revision rejected").with("revision", revision);
            outputs.push(Output::Log(record));
        }
        self.base = Some((*base).clone());
        outputs.push(Output::Metric(MetricUpdate::Rendered {
            result: if rejected { "rejected" } else { "accepted" },
            duration: rendered.duration,
        }));
    }

    /// Records a rollback and its reason.
    pub(super) fn record_rollback(&mut self, rollback: &Rollback, now: Now) {
        let failed = self.accepted.as_ref();
        let failed = failed.map(|state| state.inputs.revision.to_string());
        self.history.record_rollback(failed, rollback, now);
    }

    /// Records a lifecycle step.
    pub(super) fn record_step(
        &mut self,
        event: &Event,
        commands: &[Command],
        now: Now,
        outputs: &mut Vec<Output>,
    ) {
        self.history.record_step(event, commands, now);
        let records = commands.iter().filter_map(|it| self.load_record(it));
        outputs.extend(records.map(Output::Log));
        let updates = self.count(event, commands, now);
        outputs.extend(updates.into_iter().map(Output::Metric));
    }

    /// Returns the log record for a command that reports an applied or signaled revision.
    fn load_record(&self, command: &Command) -> Option<LogRecord> {
        let Command::Concluded(concluded) = command else {
            return None;
        };
        let message = match concluded.state {
            DecisionState::Done => "revision applied",
            DecisionState::Signaled => "revision signaled",
            _ => return None,
        };
        let mut changes = self.history.changes().rev();
        let change = changes.find(|change| change.decided == Some(concluded.id))?;
        Some(LogRecord::info(message).with("revision", change.revision.as_ref()?))
    }

    /// Returns the ID of the history entry for the next render event.
    pub(super) fn pending_change(&self) -> Option<u64> {
        self.history.pending_change()
    }

    fn count(&mut self, event: &Event, commands: &[Command], now: Now) -> Vec<MetricUpdate> {
        let mut updates = Vec::new();
        if let Event::Ended {
            job, code, cause, ..
        } = event
        {
            // Count each OOM kill once: the program's count includes kills of hooks.
            let killed = cause.out_of_memory;
            let killed = killed.filter(|_| matches!(job, Hook::Run | Hook::Init));
            updates.extend(killed.map(|memory| MetricUpdate::OutOfMemory(memory.kills)));
            let since = self.running.remove(job).filter(|_| *job != Hook::Run);
            updates.extend(since.map(|since| MetricUpdate::HookExited {
                hook: job.name(),
                code: *code,
                duration: now.mono.saturating_sub(since),
            }));
        }
        for command in commands {
            match command {
                Command::Start { job, .. } => drop(self.running.insert(*job, now.mono)),
                Command::Decided(decided) => {
                    let action = match decided.action {
                        LifecycleAction::Nothing | LifecycleAction::RenderOnly => "none",
                        LifecycleAction::Start => "start",
                        LifecycleAction::Reconfigure => "reconfigure",
                        LifecycleAction::Restart => "restart",
                        LifecycleAction::Stop => "stop",
                    };
                    if let DecisionCause::Delivered { .. } = decided.cause {
                        updates.push(MetricUpdate::Action(action));
                    }
                    let label = match decided.cause {
                        // Habitat has no termination reason for a manual restart.
                        DecisionCause::Control(_) => Some("manual"),
                        _ => decided.reason.map(TerminationReason::as_str),
                    };
                    if let (LifecycleAction::Restart, Some(label)) = (decided.action, label) {
                        self.restarts.insert(decided.id, label);
                    }
                }
                Command::Concluded(DecisionUpdate {
                    state: DecisionState::Degraded,
                    ..
                }) => {}
                Command::Concluded(concluded) => {
                    if let Some(reason) = self.restarts.remove(&concluded.id)
                        && concluded.state == DecisionState::Done
                    {
                        updates.push(MetricUpdate::Restarted(reason));
                    }
                }
                _ => {}
            }
        }
        updates
    }
}

/// Returns the last write to each changed object.
fn edits(differences: &[Difference], rendered: &RenderOutcome<'_>) -> Vec<Edited> {
    if !differences.iter().any(|difference| difference.is_user_edit) {
        return Vec::new();
    }
    let sources = &rendered.cluster_state.inputs.sources;
    let mut parts: BTreeMap<String, &Part> = sources
        .objects
        .keys()
        .map(|part| (sources.name(part), part))
        .collect();
    let mut edits = Vec::new();
    for Difference { object, .. } in differences {
        if let Some(part) = parts.remove(object) {
            edits.extend((rendered.edited)(part, object));
        }
    }
    edits
}

#[cfg(test)]
mod tests;
