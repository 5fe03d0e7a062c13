//! Tracks open decisions.
//!
//! Each decision is reported once. A decision that requires an action is later reported as done, failed or superseded.

use super::super::decision::{Asked, Cause, Concluded, Decided, DecisionId, How};
use super::super::order::Order;
use super::super::status::TerminationReason;
use super::super::{Command, Hook, Notice};
use super::Lifecycle;
use crate::reaction::Reaction;

/// The open decisions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Decisions {
    last: u64,
    /// The latest render, until a decision is made for it.
    undecided: Option<Undecided>,
    /// The latest decision that the running program has not applied.
    wanted: Option<DecisionId>,
    /// The decision whose `reconfigure` hook is running.
    hook: Option<DecisionId>,
    /// The last decision that failed.
    failed: Option<DecisionId>,
    /// The startup or restart that is in progress or due.
    starting: Option<DecisionId>,
    /// The decision that started the running program.
    run: Option<DecisionId>,
    /// The latest decision that a render caused.
    rendering: Option<DecisionId>,
    /// The decisions that make kubesup exit: stop signals, and an exit without a restart.
    ends: Vec<DecisionId>,
}

/// A render that has no decision yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Undecided {
    /// The ID of the history entry, if any.
    change: Option<u64>,
}

/// The maximum number of shutdown decisions to record.
///
/// Rationale: the history should show each stop signal, but repeated signals must not fill it.
const ENDS: usize = 16;

impl Lifecycle {
    fn decide(
        &mut self,
        cause: Cause,
        asked: Asked,
        reason: Option<TerminationReason>,
        commands: &mut Vec<Command>,
    ) -> DecisionId {
        self.decisions.last += 1;
        let id = DecisionId(self.decisions.last);
        commands.push(Command::Decided(Decided {
            id,
            cause,
            asked,
            reason,
        }));
        id
    }

    /// Reports the state of a decision.
    fn conclude(
        &mut self,
        id: DecisionId,
        how: How,
        line: Option<String>,
        commands: &mut Vec<Command>,
    ) {
        if how == How::Failed {
            self.decisions.failed = Some(id);
        }
        commands.push(Command::Concluded(Concluded { id, how, line }));
    }

    /// Marks a decision as superseded, unless it has already failed.
    fn supersede(&mut self, id: Option<DecisionId>, commands: &mut Vec<Command>) {
        if let Some(id) = id.filter(|id| self.decisions.failed != Some(*id)) {
            self.conclude(id, How::Superseded, None, commands);
        }
    }

    /// Records a new render. An earlier undecided render becomes render-only.
    pub(super) fn note_rendering(&mut self, change: Option<u64>, commands: &mut Vec<Command>) {
        self.settle_rendering(commands);
        self.decisions.undecided = Some(Undecided { change });
    }

    /// Records a render that changed no files.
    pub(super) fn note_sameness(&mut self, change: Option<u64>, commands: &mut Vec<Command>) {
        if change.is_some() {
            self.decide(Cause::Rendered { change }, Asked::Nothing, None, commands);
        }
    }

    /// Marks the undecided render as render-only. The next process to start reads its files.
    pub(super) fn settle_rendering(&mut self, commands: &mut Vec<Command>) {
        if let Some(Undecided { change }) = self.decisions.undecided.take() {
            let cause = Cause::Rendered { change };
            let id = self.decide(cause, Asked::RenderOnly, None, commands);
            self.decisions.rendering = Some(id);
        }
    }

    /// Attributes the first startup to the latest render.
    pub(super) fn decide_start(&mut self, commands: &mut Vec<Command>) {
        if self.decisions.starting.is_none()
            && let Some(Undecided { change }) = self.decisions.undecided.take()
        {
            let id = self.decide(Cause::Rendered { change }, Asked::Start, None, commands);
            self.decisions.starting = Some(id);
            self.decisions.rendering = Some(id);
        }
    }

    /// Records the action that the latest render, or an unknown program configuration, requires.
    pub(super) fn decide_reaction(&mut self, reaction: Reaction, commands: &mut Vec<Command>) {
        let (asked, reason) = match reaction {
            Reaction::None => (Asked::Nothing, None),
            Reaction::RenderOnly => (Asked::RenderOnly, None),
            Reaction::Reconfigure => (Asked::Reconfigure, None),
            Reaction::Restart(reason) => (Asked::Restart, Some(reason)),
        };
        let cause = match self.decisions.undecided.take() {
            Some(Undecided { change }) => Cause::Rendered { change },
            None if asked.is_done() || self.decisions.wanted.is_some() => return,
            None => Cause::Unsettled,
        };
        let is_rendering = cause != Cause::Unsettled;
        let id = self.decide(cause, asked, reason, commands);
        if is_rendering {
            self.decisions.rendering = Some(id);
        }
        if !asked.is_done() {
            self.nothing_wanted(commands);
            self.decisions.wanted = Some(id);
        }
    }

    /// Supersedes the pending decision.
    pub(super) fn nothing_wanted(&mut self, commands: &mut Vec<Command>) {
        let wanted = self.decisions.wanted.take();
        // The running hook reports its own result.
        let wanted = wanted.filter(|id| self.decisions.hook != Some(*id));
        self.supersede(wanted, commands);
    }

    /// Assigns the pending decision to the `reconfigure` hook.
    pub(super) fn hook_begins(&mut self) {
        self.decisions.hook = self.decisions.wanted;
    }

    /// Records the result of the `reconfigure` hook.
    pub(super) fn hook_ended(&mut self, failure: Option<&Notice>, commands: &mut Vec<Command>) {
        let Some(id) = self.decisions.hook.take() else {
            return;
        };
        let how = match failure {
            Some(_) => How::Failed,
            None => How::Done,
        };
        self.conclude(id, how, failure.map(ToString::to_string), commands);
        if failure.is_none() && self.decisions.wanted == Some(id) {
            self.decisions.wanted = None;
        }
    }

    /// Replaces the hook's decision with a restart, as the hook requested.
    pub(super) fn hook_asks_for_restart(&mut self, commands: &mut Vec<Command>) {
        if let Some(id) = self.decisions.hook.take() {
            // Supersede the decision even if it failed earlier, because the restart applies the change.
            self.conclude(id, How::Superseded, None, commands);
            self.decisions.wanted = self.decisions.wanted.filter(|wanted| *wanted != id);
        }
        self.nothing_wanted(commands);
        let reason = Some(TerminationReason::AppConfigUpdated);
        let id = self.decide(Cause::HookAsks, Asked::Restart, reason, commands);
        self.decisions.wanted = Some(id);
    }

    /// Records a decision for a control request. Habitat has no termination reason for this case.
    pub(super) fn decide_as_ordered(
        &mut self,
        order: Order,
        asked: Asked,
        commands: &mut Vec<Command>,
    ) -> DecisionId {
        self.decide(Cause::Ordered(order), asked, None, commands)
    }

    /// Makes this decision the only pending decision.
    pub(super) fn want(&mut self, id: DecisionId, commands: &mut Vec<Command>) {
        self.nothing_wanted(commands);
        self.decisions.wanted = Some(id);
    }

    /// Attributes the upcoming restart to a control request.
    pub(super) fn start_as_ordered(&mut self, order: Order, commands: &mut Vec<Command>) {
        let id = self.decide_as_ordered(order, Asked::Restart, commands);
        self.starts_for(Some(id), commands);
    }

    /// Returns whether a decision is still open.
    pub fn is_open(&self, id: DecisionId) -> bool {
        let decisions = &self.decisions;
        let open = [decisions.starting, decisions.hook, decisions.wanted];
        open.contains(&Some(id)) || decisions.ends.contains(&id)
    }

    /// Returns the decision for the startup or restart that is in progress or due.
    pub(super) fn start_under_way(&self) -> Option<DecisionId> {
        self.decisions.starting
    }

    /// Returns the decision for the running `reconfigure` hook.
    pub(super) fn hook_under_way(&self) -> Option<DecisionId> {
        self.decisions.hook
    }

    /// Supersedes the pending and hook decisions because the program is stopping.
    pub(super) fn hooks_are_over(&mut self, commands: &mut Vec<Command>) {
        self.nothing_wanted(commands);
        let hook = self.decisions.hook.take();
        self.supersede(hook, commands);
    }

    /// Records that the pending restart has begun.
    pub(super) fn wanted_restart_begins(&mut self, commands: &mut Vec<Command>) {
        let wanted = self.decisions.wanted.take();
        self.starts_for(wanted, commands);
    }

    /// Records a decision to restart.
    pub(super) fn decide_restart(
        &mut self,
        cause: Cause,
        reason: TerminationReason,
        commands: &mut Vec<Command>,
    ) {
        let id = self.decide(cause, Asked::Restart, Some(reason), commands);
        self.starts_for(Some(id), commands);
    }

    fn starts_for(&mut self, id: Option<DecisionId>, commands: &mut Vec<Command>) {
        let before = std::mem::replace(&mut self.decisions.starting, id);
        self.supersede(before, commands);
    }

    /// Records that the main process started.
    pub(super) fn started(&mut self, commands: &mut Vec<Command>) {
        if let Some(id) = self.decisions.starting.take() {
            self.conclude(id, How::Done, None, commands);
            self.decisions.run = Some(id);
        }
    }

    /// Marks the startup or restart in progress as failed.
    pub(super) fn start_failed(&mut self, notice: &Notice, commands: &mut Vec<Command>) {
        if let Some(id) = self.decisions.starting.take() {
            self.conclude(id, How::Failed, Some(notice.to_string()), commands);
        }
    }

    /// Records a decision to exit kubesup.
    pub(super) fn decide_end(
        &mut self,
        cause: Cause,
        reason: Option<TerminationReason>,
        commands: &mut Vec<Command>,
    ) {
        if self.decisions.ends.len() < ENDS {
            let id = self.decide(cause, Asked::Stop, reason, commands);
            self.decisions.ends.push(id);
        }
    }

    /// Records the deletion of this Pod.
    pub(super) fn note_deletion(&mut self, commands: &mut Vec<Command>) {
        self.decide(Cause::Deleted, Asked::Nothing, None, commands);
    }

    /// Records an error on the decision that this job belongs to.
    pub(super) fn trouble(&mut self, job: Hook, notice: &Notice, commands: &mut Vec<Command>) {
        if let Some(id) = self.decision_of(job) {
            self.conclude(id, How::Troubled, Some(notice.to_string()), commands);
        }
    }

    /// Returns the decision that a job belongs to.
    pub(super) fn decision_of(&self, job: Hook) -> Option<DecisionId> {
        let decisions = &self.decisions;
        let end = decisions.ends.last().copied();
        match job {
            Hook::Install | Hook::Init | Hook::Run => decisions.starting.or(end).or(decisions.run),
            Hook::PostRun => decisions.run,
            Hook::Reconfigure => decisions.hook,
            Hook::FileUpdated => decisions.rendering.or(decisions.run),
            Hook::PostStop => end.or(decisions.starting).or(decisions.run),
            Hook::HealthCheck | Hook::Suitability | Hook::Check => None,
        }
    }

    /// Closes all open decisions before kubesup exits.
    pub(super) fn all_is_over(&mut self, code: i32, commands: &mut Vec<Command>) {
        self.settle_rendering(commands);
        self.hooks_are_over(commands);
        self.starts_for(None, commands);
        let line = (code != 0).then(|| format!("kubesup is exiting with status {code}"));
        for id in std::mem::take(&mut self.decisions.ends) {
            self.conclude(id, How::Done, line.clone(), commands);
        }
    }
}
