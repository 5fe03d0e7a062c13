//! Tracks open decisions.
//!
//! Each decision is reported once. A decision that requires an action is later reported as done, failed or superseded.

use super::super::control::ControlRequest;
use super::super::decision::{
    DecisionCause, DecisionId, DecisionRecord, DecisionState, DecisionUpdate, LifecycleAction,
};
use super::super::status::TerminationReason;
use super::super::{Command, Hook, Notice};
use super::Lifecycle;
use crate::action::Action;

/// The open decisions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Decisions {
    last: u64,
    /// The last delivery, until a decision is made for it.
    undecided: Option<Undecided>,
    /// The last decision that has not taken effect.
    pending: Option<DecisionId>,
    /// The decision whose reload hook is running.
    hook: Option<DecisionId>,
    /// The last decision that failed.
    failed: Option<DecisionId>,
    /// The startup or restart that is in progress or due.
    starting: Option<DecisionId>,
    /// The decision that started the running program.
    run: Option<DecisionId>,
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
/// The history should show each stop signal, but repeated signals must not fill it.
const MAX_EXIT_DECISIONS: usize = 16;

impl Lifecycle {
    fn decide(
        &mut self,
        cause: DecisionCause,
        action: LifecycleAction,
        reason: Option<TerminationReason>,
        commands: &mut Vec<Command>,
    ) -> DecisionId {
        self.decisions.last += 1;
        let id = DecisionId(self.decisions.last);
        commands.push(Command::Decided(DecisionRecord {
            id,
            cause,
            action,
            reason,
        }));
        id
    }

    /// Reports the state of a decision.
    pub(super) fn conclude(
        &mut self,
        id: DecisionId,
        state: DecisionState,
        message: Option<String>,
        commands: &mut Vec<Command>,
    ) {
        if state == DecisionState::Failed {
            self.decisions.failed = Some(id);
        }
        commands.push(Command::Concluded(DecisionUpdate { id, state, message }));
    }

    /// Marks a decision as superseded, unless it has already failed.
    fn supersede(&mut self, id: Option<DecisionId>, commands: &mut Vec<Command>) {
        if let Some(id) = id.filter(|id| self.decisions.failed != Some(*id)) {
            self.conclude(id, DecisionState::Superseded, None, commands);
        }
    }

    /// Records a new render. An earlier undecided render becomes render-only.
    pub(super) fn record_render(&mut self, change: Option<u64>, commands: &mut Vec<Command>) {
        self.decide_render_only(commands);
        self.decisions.undecided = Some(Undecided { change });
    }

    /// Requests another decision for the last delivery.
    pub(super) fn reopen_render(&mut self) {
        self.decisions
            .undecided
            .get_or_insert(Undecided { change: None });
    }

    /// Records a render that changed no files.
    pub(super) fn record_unchanged_render(
        &mut self,
        change: Option<u64>,
        commands: &mut Vec<Command>,
    ) {
        if change.is_some() {
            self.decide(
                DecisionCause::Delivered { change },
                LifecycleAction::Nothing,
                None,
                commands,
            );
        }
    }

    /// Marks the undecided render as render-only. The next process to start reads its files.
    pub(super) fn decide_render_only(&mut self, commands: &mut Vec<Command>) {
        if let Some(Undecided { change }) = self.decisions.undecided.take() {
            let cause = DecisionCause::Delivered { change };
            self.decide(cause, LifecycleAction::RenderOnly, None, commands);
        }
    }

    /// Attributes the first startup to the last delivery.
    pub(super) fn decide_start(&mut self, commands: &mut Vec<Command>) {
        if self.decisions.starting.is_none()
            && let Some(Undecided { change }) = self.decisions.undecided.take()
        {
            let id = self.decide(
                DecisionCause::Delivered { change },
                LifecycleAction::Start,
                None,
                commands,
            );
            self.decisions.starting = Some(id);
        }
    }

    /// Records the action that the last delivery, or an unknown program configuration, requires. Returns the new
    /// decision, if one was necessary.
    pub(super) fn decide_action(
        &mut self,
        reaction: Action,
        commands: &mut Vec<Command>,
    ) -> Option<DecisionId> {
        let (action, reason) = match reaction {
            Action::None => (LifecycleAction::Nothing, None),
            Action::RenderOnly => (LifecycleAction::RenderOnly, None),
            Action::Reconfigure => (LifecycleAction::Reconfigure, None),
            Action::Restart(reason) => (LifecycleAction::Restart, Some(reason)),
        };
        let cause = match self.decisions.undecided.take() {
            Some(Undecided { change }) => DecisionCause::Delivered { change },
            None if action.is_done() || self.decisions.pending.is_some() => return None,
            None => DecisionCause::UnknownConfig,
        };
        let id = self.decide(cause, action, reason, commands);
        if !action.is_done() {
            self.supersede_pending(commands);
            self.decisions.pending = Some(id);
        }
        Some(id)
    }

    /// Supersedes the pending decision.
    pub(super) fn supersede_pending(&mut self, commands: &mut Vec<Command>) {
        let pending = self.decisions.pending.take();
        // The running hook reports its own result.
        let pending = pending.filter(|id| self.decisions.hook != Some(*id));
        self.supersede(pending, commands);
    }

    /// Assigns the pending decision to the reload hook.
    pub(super) fn hook_begins(&mut self) {
        self.decisions.hook = self.decisions.pending;
    }

    /// Records that a reload hook has ended without a failure, and that the change needs another hook run.
    pub(super) fn hook_continues(&mut self, commands: &mut Vec<Command>) {
        let id = self.decisions.hook.take();
        self.supersede(
            id.filter(|id| self.decisions.pending != Some(*id)),
            commands,
        );
    }

    /// Records the result of a reload.
    pub(super) fn hook_exited(
        &mut self,
        state: DecisionState,
        message: Option<String>,
        commands: &mut Vec<Command>,
    ) {
        let Some(id) = self.decisions.hook.take() else {
            return;
        };
        self.conclude(id, state, message, commands);
        if state != DecisionState::Failed && self.decisions.pending == Some(id) {
            self.decisions.pending = None;
        }
    }

    /// Replaces the hook's decision with a restart, as the hook requested.
    pub(super) fn hook_requested_restart(&mut self, hook: Hook, commands: &mut Vec<Command>) {
        if let Some(id) = self.decisions.hook.take() {
            // Supersede the decision even if it failed earlier, because the restart applies the change.
            self.conclude(id, DecisionState::Superseded, None, commands);
            self.decisions.pending = self.decisions.pending.filter(|pending| *pending != id);
        }
        self.supersede_pending(commands);
        let reason = Some(TerminationReason::AppConfigUpdated);
        let id = self.decide(
            DecisionCause::HookRequest(hook),
            LifecycleAction::Restart,
            reason,
            commands,
        );
        self.decisions.pending = Some(id);
    }

    /// Records a decision for a control request. Habitat has no termination reason for this case.
    pub(super) fn decide_for_request(
        &mut self,
        request: ControlRequest,
        action: LifecycleAction,
        commands: &mut Vec<Command>,
    ) -> DecisionId {
        self.decide(DecisionCause::Control(request), action, None, commands)
    }

    /// Makes this decision the only pending decision.
    pub(super) fn set_pending(&mut self, id: DecisionId, commands: &mut Vec<Command>) {
        self.supersede_pending(commands);
        self.decisions.pending = Some(id);
    }

    /// Attributes the upcoming restart to a control request.
    pub(super) fn restart_for_request(
        &mut self,
        request: ControlRequest,
        commands: &mut Vec<Command>,
    ) {
        let id = self.decide_for_request(request, LifecycleAction::Restart, commands);
        self.set_starting(Some(id), commands);
    }

    /// Returns whether a decision is still open.
    pub fn is_open(&self, id: DecisionId) -> bool {
        let decisions = &self.decisions;
        let open = [decisions.starting, decisions.hook, decisions.pending];
        open.contains(&Some(id)) || decisions.ends.contains(&id)
    }

    /// Returns the decision for the startup or restart that is in progress or due.
    pub(super) fn starting_decision(&self) -> Option<DecisionId> {
        self.decisions.starting
    }

    /// Returns the last decision that has not taken effect.
    pub(super) fn pending_decision(&self) -> Option<DecisionId> {
        self.decisions.pending
    }

    /// Returns the decision for the running reload hook.
    pub(super) fn hook_decision(&self) -> Option<DecisionId> {
        self.decisions.hook
    }

    /// Supersedes the pending and hook decisions because the program is stopping.
    pub(super) fn supersede_hooks(&mut self, commands: &mut Vec<Command>) {
        self.supersede_pending(commands);
        let hook = self.decisions.hook.take();
        self.supersede(hook, commands);
    }

    /// Records that the pending restart has begun.
    pub(super) fn pending_restart_begins(&mut self, commands: &mut Vec<Command>) {
        let pending = self.decisions.pending.take();
        self.set_starting(pending, commands);
    }

    /// Records a decision to restart.
    pub(super) fn decide_restart(
        &mut self,
        cause: DecisionCause,
        reason: TerminationReason,
        commands: &mut Vec<Command>,
    ) {
        let id = self.decide(cause, LifecycleAction::Restart, Some(reason), commands);
        self.set_starting(Some(id), commands);
    }

    fn set_starting(&mut self, id: Option<DecisionId>, commands: &mut Vec<Command>) {
        let before = std::mem::replace(&mut self.decisions.starting, id);
        self.supersede(before, commands);
    }

    /// Records that the main process started.
    pub(super) fn started(&mut self, commands: &mut Vec<Command>) {
        if let Some(id) = self.decisions.starting.take() {
            self.conclude(id, DecisionState::Done, None, commands);
            self.decisions.run = Some(id);
        }
    }

    /// Marks the startup or restart in progress as failed.
    pub(super) fn start_failed(&mut self, notice: &Notice, commands: &mut Vec<Command>) {
        if let Some(id) = self.decisions.starting.take() {
            self.conclude(
                id,
                DecisionState::Failed,
                Some(notice.to_string()),
                commands,
            );
        }
    }

    /// Records a decision to exit kubesup.
    pub(super) fn decide_exit(
        &mut self,
        cause: DecisionCause,
        reason: Option<TerminationReason>,
        commands: &mut Vec<Command>,
    ) {
        if self.decisions.ends.len() < MAX_EXIT_DECISIONS {
            let id = self.decide(cause, LifecycleAction::Stop, reason, commands);
            self.decisions.ends.push(id);
        }
    }

    /// Records the deletion of this Pod.
    pub(super) fn record_deletion(&mut self, commands: &mut Vec<Command>) {
        self.decide(
            DecisionCause::Deleted,
            LifecycleAction::Nothing,
            None,
            commands,
        );
    }

    /// Records an error on the decision that this job belongs to.
    pub(super) fn record_error(&mut self, job: Hook, notice: &Notice, commands: &mut Vec<Command>) {
        if let Some(id) = self.decision_of(job) {
            self.conclude(
                id,
                DecisionState::Degraded,
                Some(notice.to_string()),
                commands,
            );
        }
    }

    /// Returns the decision that a job belongs to.
    pub(super) fn decision_of(&self, job: Hook) -> Option<DecisionId> {
        let decisions = &self.decisions;
        let end = decisions.ends.last().copied();
        match job {
            Hook::Install | Hook::Init | Hook::Run => decisions.starting.or(end).or(decisions.run),
            Hook::PostRun => decisions.run,
            Hook::Reconfigure | Hook::FileUpdated => decisions.hook,
            Hook::PreStop => end.or(decisions.pending).or(decisions.run),
            Hook::PostStop => end.or(decisions.starting).or(decisions.run),
            Hook::HealthCheck | Hook::Suitability | Hook::Check => None,
        }
    }

    /// Closes all open decisions before kubesup exits.
    pub(super) fn close_all_decisions(&mut self, code: i32, commands: &mut Vec<Command>) {
        self.decide_render_only(commands);
        self.supersede_hooks(commands);
        self.set_starting(None, commands);
        let message = (code != 0).then(|| format!("kubesup is exiting with status {code}"));
        for id in std::mem::take(&mut self.decisions.ends) {
            self.conclude(id, DecisionState::Done, message.clone(), commands);
        }
    }
}
