//! Records the service's activity in the history and in metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::Output;
use crate::history::difference::{between, of_files, of_packages};
use crate::history::{Attempt, Difference, Edited, History, lead};
use kubesup_common::Hook;
use kubesup_election::Why;
use kubesup_lifecycle::decision::{Asked, Cause, Concluded, DecisionId, How};
use kubesup_lifecycle::status::TerminationReason;
use kubesup_lifecycle::{Command, Event, Files, Now};
use kubesup_render::package::Base;
use kubesup_state::World;

/// An update to a metric. The strings are label values in `/metrics`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Measure {
    /// A render finished.
    Rendered {
        /// `accepted` or `rejected`.
        result: &'static str,
        /// The time from the render request to the end of the write.
        took: Duration,
    },
    /// The action that an accepted render required.
    Reacted(&'static str),
    /// A hook exited.
    HookEnded {
        /// The hook name.
        hook: &'static str,
        /// The exit status.
        code: i32,
        /// The run time.
        took: Duration,
    },
    /// A restart completed.
    Restarted(&'static str),
    /// Leadership changed.
    Led(&'static str),
    /// This many processes were OOM-killed.
    OutOfMemory(u64),
}

/// Records history entries and metrics.
#[derive(Debug)]
pub(super) struct Story {
    history: History,
    /// The copy that snapshots share.
    published: Arc<History>,
    /// Whether the history of a previous container is still loading.
    awaits_record: bool,
    /// The cluster state of the last render.
    world: Option<Arc<World>>,
    base: Option<Base>,
    /// The cluster state of the last accepted render.
    accepted: Option<Arc<World>>,
    /// The start time of each running job.
    running: BTreeMap<Hook, Duration>,
    /// The restarts in progress.
    restarts: BTreeMap<DecisionId, &'static str>,
    /// Why this member's leadership last ended.
    lead_ends: Why,
}

/// A finished render, accepted or rejected.
pub(super) struct Tried<'a> {
    /// The cause, if the render was not triggered by a change.
    pub(super) cause: Option<String>,
    pub(super) world: &'a Arc<World>,
    pub(super) base: &'a Base,
    /// The files before the render.
    pub(super) before: &'a Files,
    pub(super) on_disk: &'a Files,
    pub(super) rejections: &'a [String],
    /// Whether the render reused the current inputs and package. It does not revert a rejected edit.
    pub(super) keeps_inputs: bool,
    /// Returns the last write to an object, given a name such as `ConfigMap shop/demo-config`.
    pub(super) edited: &'a dyn Fn(&str) -> Option<Edited>,
    pub(super) took: Duration,
}

impl Default for Story {
    fn default() -> Self {
        Story {
            history: History::default(),
            published: Arc::default(),
            awaits_record: false,
            world: None,
            base: None,
            accepted: None,
            running: BTreeMap::new(),
            restarts: BTreeMap::new(),
            lead_ends: Why::Deadline,
        }
    }
}

impl Story {
    pub(super) fn history(&self) -> &History {
        &self.history
    }

    /// Returns the history as of the last [`publish`](Self::publish).
    pub(super) fn published(&self) -> Arc<History> {
        Arc::clone(&self.published)
    }

    /// Updates the shared copy if the history changed.
    pub(super) fn publish(&mut self) {
        if self.published.revision() != self.history.revision() {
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
    pub(super) fn recall(&mut self, record: &[u8]) {
        self.awaits_record = false;
        self.history.recall(record);
    }

    /// Records why leadership ends, for the next render.
    pub(super) fn lead_ends(&mut self, why: Why) {
        self.lead_ends = why;
    }

    /// Records a render.
    pub(super) fn tried(&mut self, tried: &Tried<'_>, now: Now, outputs: &mut Vec<Output>) {
        let Tried { world, base, .. } = tried;
        let first = self.world.is_none();
        let rejected = !tried.rejections.is_empty();
        // Compare newly accepted inputs with the last accepted inputs, because rejected inputs never took effect.
        let replaced = self.accepted.as_ref();
        let replaced = replaced.filter(|known| {
            tried.keeps_inputs || (!rejected && known.inputs.revision != world.inputs.revision)
        });
        let before = replaced.or(self.world.as_ref());
        let mut differences = match before {
            Some(known) if Arc::ptr_eq(known, world) => Vec::new(),
            known => between(known.map(AsRef::as_ref), world),
        };
        if let (Some(Ok(old)), Ok(new)) = (&self.base, base)
            && !Arc::ptr_eq(old, new)
            && !tried.keeps_inputs
        {
            differences.extend(of_packages(old, new));
        }
        let known = self.world.as_deref().map(|known| &known.election);
        let known = known.and_then(|election| election.leader.as_ref());
        let lead = lead::between(known, world.election.leader.as_ref(), self.lead_ends);
        if let Some(lead) = &lead {
            outputs.push(Output::Measure(Measure::Led(lead.what.as_str())));
        }
        let before = before.map(|known| &known.inputs.revision);
        let is_another = before != Some(&world.inputs.revision);
        let edits = edits(&differences, tried.edited);
        let rejections = tried.rejections.to_vec();
        self.history.tried(
            Attempt {
                cause: match (&lead, &tried.cause) {
                    (Some(lead), _) => lead.to_string(),
                    (None, Some(cause)) => cause.clone(),
                    (None, None) if first => "initial configuration".to_owned(),
                    (None, None) => "cluster state or package changed".to_owned(),
                },
                lead,
                differences,
                configuration: is_another.then(|| world.inputs.revision.to_string()),
                edits,
                files: if rejected {
                    Vec::new()
                } else {
                    of_files(tried.before, tried.on_disk)
                },
                rejections,
            },
            now,
        );
        self.world = Some(Arc::clone(world));
        if !rejected {
            self.accepted = Some(Arc::clone(world));
        }
        self.base = Some((*base).clone());
        outputs.push(Output::Measure(Measure::Rendered {
            result: if rejected { "rejected" } else { "accepted" },
            took: tried.took,
        }));
    }

    /// Records a rollback and its reason.
    pub(super) fn gave_up(&mut self, line: &str, now: Now) {
        self.history.tried(
            Attempt {
                cause: "the program failed with the latest revision".to_owned(),
                rejections: vec![line.to_owned()],
                ..Attempt::default()
            },
            now,
        );
    }

    /// Records a lifecycle step.
    pub(super) fn stepped(
        &mut self,
        event: &Event,
        commands: &[Command],
        now: Now,
        outputs: &mut Vec<Output>,
    ) {
        self.history.stepped(event, commands, now);
        let measures = self.count(event, commands, now);
        outputs.extend(measures.into_iter().map(Output::Measure));
    }

    /// Returns the ID of the history entry for the next render event.
    pub(super) fn untold(&self) -> Option<u64> {
        self.history.untold()
    }

    fn count(&mut self, event: &Event, commands: &[Command], now: Now) -> Vec<Measure> {
        let mut measures = Vec::new();
        if let Event::Ended {
            job, code, cause, ..
        } = event
        {
            // Count each OOM kill once: the program's count includes kills of hooks.
            let killed = cause.out_of_memory;
            let killed = killed.filter(|_| matches!(job, Hook::Run | Hook::Init));
            measures.extend(killed.map(|memory| Measure::OutOfMemory(memory.kills)));
            let since = self.running.remove(job).filter(|_| *job != Hook::Run);
            measures.extend(since.map(|since| Measure::HookEnded {
                hook: job.name(),
                code: *code,
                took: now.mono.saturating_sub(since),
            }));
        }
        for command in commands {
            match command {
                Command::Start { job, .. } => drop(self.running.insert(*job, now.mono)),
                Command::Decided(decided) => {
                    let word = match decided.asked {
                        Asked::Nothing | Asked::RenderOnly => "none",
                        Asked::Start => "start",
                        Asked::Reconfigure => "reconfigure",
                        Asked::Restart => "restart",
                        Asked::Stop => "stop",
                    };
                    if let Cause::Rendered { .. } = decided.cause {
                        measures.push(Measure::Reacted(word));
                    }
                    let label = match decided.cause {
                        // Habitat has no termination reason for a manual restart.
                        Cause::Ordered(_) => Some("asked"),
                        _ => decided.reason.map(TerminationReason::as_str),
                    };
                    if let (Asked::Restart, Some(label)) = (decided.asked, label) {
                        self.restarts.insert(decided.id, label);
                    }
                }
                Command::Concluded(Concluded {
                    how: How::Troubled, ..
                }) => {}
                Command::Concluded(concluded) => {
                    if let Some(reason) = self.restarts.remove(&concluded.id)
                        && concluded.how == How::Done
                    {
                        measures.push(Measure::Restarted(reason));
                    }
                }
                _ => {}
            }
        }
        measures
    }
}

/// Returns the last write to each changed object.
fn edits(all: &[Difference], edited: &dyn Fn(&str) -> Option<Edited>) -> Vec<Edited> {
    let mut edits: Vec<Edited> = Vec::new();
    for Difference { object, .. } in all {
        if !edits.iter().any(|known| known.object == *object) {
            edits.extend(edited(object));
        }
    }
    edits
}

#[cfg(test)]
mod tests;
