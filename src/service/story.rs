//! Owns the account of what the service does: the history, and what is to be counted. Never has an effect on it.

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

/// What is to be counted. The labels are those of `/metrics`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Measure {
    /// A rendering was tried.
    Rendered {
        /// `accepted` or `rejected`.
        result: &'static str,
        /// From when it was asked for to the end of its way to disk.
        took: Duration,
    },
    /// What an accepted one asked for.
    Reacted(&'static str),
    /// A hook has ended.
    HookEnded {
        /// Which.
        hook: &'static str,
        /// Its exit code.
        code: i32,
        /// How long it ran.
        took: Duration,
    },
    /// A restart that was decided is done.
    Restarted(&'static str),
    /// The lead changed.
    Led(&'static str),
    /// The kernel has killed so many processes for want of memory.
    OutOfMemory(u64),
}

/// Follows the service.
#[derive(Debug)]
pub(super) struct Story {
    history: History,
    /// The copy that readers share.
    published: Arc<History>,
    /// What a former container has left is being read.
    awaits_record: bool,
    /// What the last attempt was made from.
    world: Option<Arc<World>>,
    base: Option<Base>,
    /// The same of the last one that was accepted.
    accepted: Option<Arc<World>>,
    /// When each job was started.
    running: BTreeMap<Hook, Duration>,
    /// Restarts that were decided and are not done.
    restarts: BTreeMap<DecisionId, &'static str>,
    /// Why the last lead of the own member ended.
    lead_ends: Why,
}

/// A rendering that was tried.
pub(super) struct Tried<'a> {
    /// Why, when it is not that something is new.
    pub(super) cause: Option<String>,
    pub(super) world: &'a Arc<World>,
    pub(super) base: &'a Base,
    /// The files as they were before it.
    pub(super) before: &'a Files,
    pub(super) on_disk: &'a Files,
    pub(super) rejections: &'a [String],
    /// Whether the render reused the current inputs and package. It does not revert a rejected edit.
    pub(super) keeps_inputs: bool,
    /// Who has written an object, by its place, such as `ConfigMap shop/demo-config`.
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

    /// The history as of the last [`publish`](Self::publish).
    pub(super) fn published(&self) -> Arc<History> {
        Arc::clone(&self.published)
    }

    /// Makes a new copy for readers, when there is something new.
    pub(super) fn publish(&mut self) {
        if self.published.revision() != self.history.revision() {
            self.published = Arc::new(self.history.clone());
        }
    }

    /// What a former container has left comes before anything new.
    pub(super) fn await_record(&mut self) {
        self.awaits_record = true;
    }

    pub(super) fn awaits_record(&self) -> bool {
        self.awaits_record
    }

    /// A former container has left this of its own.
    pub(super) fn recall(&mut self, record: &[u8]) {
        self.awaits_record = false;
        self.history.recall(record);
    }

    /// The next rendering is without the lead, because of this.
    pub(super) fn lead_ends(&mut self, why: Why) {
        self.lead_ends = why;
    }

    /// A rendering was tried.
    pub(super) fn tried(&mut self, tried: &Tried<'_>, now: Now, outputs: &mut Vec<Output>) {
        let Tried { world, base, .. } = tried;
        let first = self.world.is_none();
        let rejected = !tried.rejections.is_empty();
        // What was rejected never came to be: new inputs that are accepted are told beside those that they replace.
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
                    (None, None) if first => "the first complete view".to_owned(),
                    (None, None) => "the view or the package changed".to_owned(),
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

    /// The program has ended with inputs that are not in force any more: why, in one line.
    pub(super) fn gave_up(&mut self, line: &str, now: Now) {
        self.history.tried(
            Attempt {
                cause: "the program failed with what was newest".to_owned(),
                rejections: vec![line.to_owned()],
                ..Attempt::default()
            },
            now,
        );
    }

    /// The life cycle took in an event and said what to do.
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

    /// The change that the history keeps for what the life cycle is to hear of next.
    pub(super) fn untold(&self) -> Option<u64> {
        self.history.untold()
    }

    fn count(&mut self, event: &Event, commands: &[Command], now: Now) -> Vec<Measure> {
        let mut measures = Vec::new();
        if let Event::Ended {
            job, code, cause, ..
        } = event
        {
            // Once: what a hook has lost is counted with the program.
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
                        // It has no reason of Habitat's.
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

/// Who has written the objects that differ, each once.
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
