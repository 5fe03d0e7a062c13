//! Owns how the history follows what happens: what was tried, what the life cycle decided and how that was concluded, and which
//! jobs ran for it. Never finds any of that out by itself.

use std::sync::Arc;

use super::change::last_lines;
use super::ring::Ring;
use super::{Attempt, Change, Decision, History, HookRun, State};
use kubesup_common::Hook;
use kubesup_lifecycle::decision::{Asked, Cause, Concluded, Decided, DecisionId, How};
use kubesup_lifecycle::{Command, Event, Now};

impl History {
    /// A rendering was tried. What it asks for is the life cycle's to say, with the number of the change that is kept for it, if
    /// one is: see [`History::untold`].
    pub fn tried(&mut self, attempt: Attempt, now: Now) {
        self.took(attempt.bounded(), now);
        self.bound();
    }

    fn took(&mut self, attempt: Attempt, now: Now) {
        let rejected = !attempt.rejections.is_empty();
        let mut before = None;
        if rejected {
            let Ok(same) = self.same_rejection(&attempt) else {
                return;
            };
            before = same;
        } else if attempt.differences.is_empty()
            && attempt.files.is_empty()
            && attempt.lead.is_none()
        {
            return;
        }
        let change = self.add(&attempt.cause, now.wall);
        let id = change.id;
        if let Some(before) = before {
            change.first_at = before.first_at;
            change.count = before.count.saturating_add(1);
        }
        change.lead = attempt.lead;
        change.changed = attempt.differences;
        change.configuration = attempt.configuration;
        change.edits = attempt.edits;
        change.files = attempt.files;
        if rejected {
            change.decision = Decision::Reject;
            change.result.state = State::Rejected;
            change.result.problems = attempt.rejections;
            return;
        }
        if let Some(before) = self.untold.replace(id) {
            // Nobody was told of it, and nobody will be.
            self.update(
                |change| change.id == before,
                |change| change.result.state = State::Superseded,
            );
        }
    }

    /// The last change for the same problems, when nothing but what led to nothing has come since: both are one, and it is taken out. An error
    /// when it is the newest: then it was tried again in vain, and there is nothing new.
    fn same_rejection(&mut self, attempt: &Attempt) -> Result<Option<Arc<Change>>, ()> {
        let is_same = |change: &Change| {
            !change.former
                && change.lead.is_none()
                && change.decision == Decision::Reject
                && change.result.problems == attempt.rejections
        };
        let counts = |change: &Arc<Change>| Ring::of(change) != Ring::Nothing;
        let Some(last) = self.changes.iter().rposition(counts) else {
            return Ok(None);
        };
        if attempt.lead.is_some() || !self.changes.get(last).is_some_and(|one| is_same(one)) {
            return Ok(None);
        }
        if last + 1 == self.changes.len() {
            return Err(());
        }
        Ok(self.changes.remove(last))
    }

    /// The newest change that was accepted and that the life cycle has not heard of.
    pub fn untold(&self) -> Option<u64> {
        self.untold
    }

    /// The life cycle took in an event and said what to do.
    pub fn stepped(&mut self, event: &Event, commands: &[Command], now: Now) {
        self.heard(event, now);
        for command in commands {
            match command {
                Command::Start { job, decision } => self.starting(*job, *decision, now),
                Command::Decided(decided) => self.decided(decided, now),
                Command::Concluded(concluded) => self.concluded(concluded),
                _ => {}
            }
        }
        self.bound();
    }

    fn heard(&mut self, event: &Event, now: Now) {
        match event {
            Event::Rendered { .. } | Event::Demote { .. } => self.untold = None,
            Event::Started { job, pid } => {
                let hook = job.name();
                self.update(
                    |change| change.has_open_hook(hook),
                    |change| {
                        if let Some(run) = change.open_hook(hook) {
                            run.pid = Some(*pid);
                        }
                    },
                );
            }
            Event::Ended {
                job, code, output, ..
            } => {
                let hook = job.name();
                self.update(
                    |change| change.has_open_hook(hook),
                    |change| {
                        if let Some(run) = change.open_hook(hook) {
                            run.code = Some(*code);
                            let ran = now.mono.saturating_sub(run.since);
                            run.milliseconds =
                                Some(u64::try_from(ran.as_millis()).unwrap_or(u64::MAX));
                            if *code != 0 {
                                run.output = last_lines(output);
                            }
                        }
                    },
                );
            }
            _ => {}
        }
    }

    fn starting(&mut self, job: Hook, decision: Option<DecisionId>, now: Now) {
        // What nobody asked for, such as a health check, is left out.
        let Some(decision) = decision else { return };
        let run = HookRun {
            hook: job.name(),
            pid: None,
            started_at: now.wall,
            code: None,
            milliseconds: None,
            output: Vec::new(),
            since: now.mono,
        };
        self.update(
            |change| change.decided == Some(decision),
            |change| change.add_hook(run),
        );
    }

    fn decided(&mut self, decided: &Decided, now: Now) {
        let change = match &decided.cause {
            Cause::Rendered { change } => *change,
            // Whoever sends one each minute pushes nothing out.
            Cause::Ordered(_) if decided.asked.is_done() => self.again(&decided.cause, now),
            _ => None,
        };
        let id = change.unwrap_or_else(|| {
            let run = match &decided.cause {
                Cause::Ended { job, .. } => self.last_run(*job),
                _ => None,
            };
            let change = self.add(&decided.cause.to_string(), now.wall);
            change.hooks.extend(run);
            change.id
        });
        self.update(
            |change| change.id == id,
            |change| {
                change.decided = Some(decided.id);
                change.decision = decided.asked.into();
                change.reason = decided.reason;
                if decided.asked.is_done() {
                    change.result.state = State::Applied;
                }
            },
        );
    }

    fn concluded(&mut self, concluded: &Concluded) {
        self.update(
            |change| change.decided == Some(concluded.id),
            |change| {
                let result = &mut change.result;
                match concluded.how {
                    How::Troubled => {}
                    How::Done => result.state = State::Applied,
                    How::Superseded => result.state = State::Superseded,
                    How::Failed => {
                        result.state = State::Failed;
                        // Of tries in a row the last is told.
                        result.problems.clear();
                    }
                }
                if let Some(line) = &concluded.line {
                    result.add_problem(line);
                }
            },
        );
    }

    /// The newest change, when it is the same once more: it is of now.
    fn again(&mut self, cause: &Cause, now: Now) -> Option<u64> {
        let last = self.changes.back()?;
        let id = (last.cause == cause.to_string()).then_some(last.id)?;
        self.update(|change| change.id == id, |change| change.at = now.wall);
        Some(id)
    }

    /// How the last run of this job went.
    fn last_run(&self, job: Hook) -> Option<HookRun> {
        let own = self.changes.iter().rev().filter(|change| !change.former);
        own.into_iter().find_map(|change| {
            let run = change.hooks.iter().rev().find(|run| run.hook == job.name());
            run.filter(|run| run.code.is_some()).cloned()
        })
    }
}

impl From<Asked> for Decision {
    fn from(asked: Asked) -> Decision {
        match asked {
            Asked::Nothing => Decision::None,
            Asked::RenderOnly => Decision::RenderOnly,
            Asked::Start => Decision::Start,
            Asked::Reconfigure => Decision::Reconfigure,
            Asked::Restart => Decision::Restart,
            Asked::Stop => Decision::Stop,
        }
    }
}
