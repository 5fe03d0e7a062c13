//! Owns the account of what was decided and is not done: each decision is said once, and each that asks for something is said
//! to be done, failed or superseded. Never decides what a change asks for (that is `plan`).

use super::super::decision::{Asked, Cause, Concluded, Decided, DecisionId, How};
use super::super::order::Order;
use super::super::status::TerminationReason;
use super::super::{Command, Hook, Notice};
use super::Lifecycle;
use crate::reaction::Reaction;

/// Decisions that are open.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Decisions {
    last: u64,
    /// The newest rendering, until it is decided about.
    undecided: Option<Undecided>,
    /// The newest one that the running program has not taken over.
    wanted: Option<DecisionId>,
    /// The one whose `reconfigure` hook runs.
    hook: Option<DecisionId>,
    /// The last one that has failed.
    failed: Option<DecisionId>,
    /// The start or restart that is under way or due.
    starting: Option<DecisionId>,
    /// The one that the running program was started by.
    run: Option<DecisionId>,
    /// The newest one that came of a rendering.
    rendering: Option<DecisionId>,
    /// Those that end kubesup: stop signals, and an end that nothing follows.
    ends: Vec<DecisionId>,
}

/// A rendering about which nothing is decided yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Undecided {
    /// The number of its change, when the history keeps one for it.
    change: Option<u64>,
}

/// Ends that are told each.
///
/// Limit: one would do; an operator who sends signals wants to see them.
/// At it: further stop signals are no changes of their own.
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

    /// Says how a decision stands.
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

    /// A newer decision has taken the place of this one. What has failed stays so.
    fn supersede(&mut self, id: Option<DecisionId>, commands: &mut Vec<Command>) {
        if let Some(id) = id.filter(|id| self.decisions.failed != Some(*id)) {
            self.conclude(id, How::Superseded, None, commands);
        }
    }

    /// A new rendering is on disk. One before it that nobody has looked at is a matter of files alone.
    pub(super) fn note_rendering(&mut self, change: Option<u64>, commands: &mut Vec<Command>) {
        self.settle_rendering(commands);
        self.decisions.undecided = Some(Undecided { change });
    }

    /// A rendering that is what was there already.
    pub(super) fn note_sameness(&mut self, change: Option<u64>, commands: &mut Vec<Command>) {
        if change.is_some() {
            self.decide(Cause::Rendered { change }, Asked::Nothing, None, commands);
        }
    }

    /// The newest rendering asks for nothing by itself: whatever is started next finds its files.
    pub(super) fn settle_rendering(&mut self, commands: &mut Vec<Command>) {
        if let Some(Undecided { change }) = self.decisions.undecided.take() {
            let cause = Cause::Rendered { change };
            let id = self.decide(cause, Asked::RenderOnly, None, commands);
            self.decisions.rendering = Some(id);
        }
    }

    /// The first start is for the newest rendering.
    pub(super) fn decide_start(&mut self, commands: &mut Vec<Command>) {
        if self.decisions.starting.is_none()
            && let Some(Undecided { change }) = self.decisions.undecided.take()
        {
            let id = self.decide(Cause::Rendered { change }, Asked::Start, None, commands);
            self.decisions.starting = Some(id);
            self.decisions.rendering = Some(id);
        }
    }

    /// What the newest rendering asks of the running program, or what is left to be asked of it.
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

    /// The program need not take over anything any more.
    pub(super) fn nothing_wanted(&mut self, commands: &mut Vec<Command>) {
        let wanted = self.decisions.wanted.take();
        // The hook that runs will tell how it ended.
        let wanted = wanted.filter(|id| self.decisions.hook != Some(*id));
        self.supersede(wanted, commands);
    }

    /// The `reconfigure` hook is started for what is wanted.
    pub(super) fn hook_begins(&mut self) {
        self.decisions.hook = self.decisions.wanted;
    }

    /// It has ended.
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

    /// The hook has ended, and asks for a restart in place of what it was run for.
    pub(super) fn hook_asks_for_restart(&mut self, commands: &mut Vec<Command>) {
        if let Some(id) = self.decisions.hook.take() {
            // Also when it has failed before: what it was to bring comes with the restart.
            self.conclude(id, How::Superseded, None, commands);
            self.decisions.wanted = self.decisions.wanted.filter(|wanted| *wanted != id);
        }
        self.nothing_wanted(commands);
        let reason = Some(TerminationReason::AppConfigUpdated);
        let id = self.decide(Cause::HookAsks, Asked::Restart, reason, commands);
        self.decisions.wanted = Some(id);
    }

    /// An operator asks for this. No reason of Habitat's fits it.
    pub(super) fn decide_as_ordered(
        &mut self,
        order: Order,
        asked: Asked,
        commands: &mut Vec<Command>,
    ) -> DecisionId {
        self.decide(Cause::Ordered(order), asked, None, commands)
    }

    /// The program is to take this over, and nothing else.
    pub(super) fn want(&mut self, id: DecisionId, commands: &mut Vec<Command>) {
        self.nothing_wanted(commands);
        self.decisions.wanted = Some(id);
    }

    /// The next start is one that an operator has asked for.
    pub(super) fn start_as_ordered(&mut self, order: Order, commands: &mut Vec<Command>) {
        let id = self.decide_as_ordered(order, Asked::Restart, commands);
        self.starts_for(Some(id), commands);
    }

    /// Whether something is still to come of a decision.
    pub fn is_open(&self, id: DecisionId) -> bool {
        let decisions = &self.decisions;
        let open = [decisions.starting, decisions.hook, decisions.wanted];
        open.contains(&Some(id)) || decisions.ends.contains(&id)
    }

    /// What the start is for that is under way or due.
    pub(super) fn start_under_way(&self) -> Option<DecisionId> {
        self.decisions.starting
    }

    /// What the `reconfigure` hook runs for.
    pub(super) fn hook_under_way(&self) -> Option<DecisionId> {
        self.decisions.hook
    }

    /// The program goes down, and with it the hooks that belong to it.
    pub(super) fn hooks_are_over(&mut self, commands: &mut Vec<Command>) {
        self.nothing_wanted(commands);
        let hook = self.decisions.hook.take();
        self.supersede(hook, commands);
    }

    /// The restart that is wanted begins.
    pub(super) fn wanted_restart_begins(&mut self, commands: &mut Vec<Command>) {
        let wanted = self.decisions.wanted.take();
        self.starts_for(wanted, commands);
    }

    /// What happened asks for a restart.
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

    /// The main process is up.
    pub(super) fn started(&mut self, commands: &mut Vec<Command>) {
        if let Some(id) = self.decisions.starting.take() {
            self.conclude(id, How::Done, None, commands);
            self.decisions.run = Some(id);
        }
    }

    /// What is started or stopped failed, and this is what follows.
    pub(super) fn start_failed(&mut self, notice: &Notice, commands: &mut Vec<Command>) {
        if let Some(id) = self.decisions.starting.take() {
            self.conclude(id, How::Failed, Some(notice.to_string()), commands);
        }
    }

    /// What happened asks for the end of kubesup.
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

    /// The own Pod is being deleted.
    pub(super) fn note_deletion(&mut self, commands: &mut Vec<Command>) {
        self.decide(Cause::Deleted, Asked::Nothing, None, commands);
    }

    /// Something went wrong with what this job is for.
    pub(super) fn trouble(&mut self, job: Hook, notice: &Notice, commands: &mut Vec<Command>) {
        if let Some(id) = self.decision_of(job) {
            self.conclude(id, How::Troubled, Some(notice.to_string()), commands);
        }
    }

    /// Which decision a job is run for.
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

    /// Nothing runs any more, and nothing will.
    pub(super) fn all_is_over(&mut self, code: i32, commands: &mut Vec<Command>) {
        self.settle_rendering(commands);
        self.hooks_are_over(commands);
        self.starts_for(None, commands);
        let line = (code != 0).then(|| format!("kubesup ends with code {code}"));
        for id in std::mem::take(&mut self.decisions.ends) {
            self.conclude(id, How::Done, line.clone(), commands);
        }
    }
}
