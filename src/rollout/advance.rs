//! Decides when a group advances: its target, the target's stage, and the stable revision.
//!
//! Every function here is pure, and serves groups of any size. A member of a small group builds its [`Observation`]
//! from its watches, and the planner of a large group from its survey. The *trial* is one stability window on the canary,
//! and in a large group also on a tenth of the Pods. The numbers refer to the [rules](crate#rules).
//!
//! ```text
//!         new target
//!             │        a member stays ready
//!             ▼        with it for a window          all have it for a window
//!    ┌────▶ Canary ───────────────────────▶ Proven ──────────────────────────▶ (stable)
//!    │       │  │                            ▲ │
//! failure    │  │ it repairs     stays ready │ │
//! is lifted  │  └─ the canary ─▶ Repairing ──┘ │
//!    │       ▼                     ▲   │       │
//!    └──── Failed ─ a retry works ─┘   │       │
//!            ▲                         │       │
//!            └── a member fails it ────┴───────┘
//! ```
//!
//! | Change | Function |
//! |---|---|
//! | An edit becomes the target. | [`Group::propose`] |
//! | The target gets another canary. | [`follow_template`], and [`advance`] after a fix |
//! | The target becomes [proven](Stage::Proven). | [`end_trial`] |
//! | The target repairs a member. | [`record_repair`] |
//! | Another member may become the canary. | [`Group::remove_canary`] |
//! | The target fails. | [`record_failure`] |
//! | A revision becomes stable. | [`complete`], [`adopt_own_copy`] and [`Group::propose`] |
//!
//! The user's commands are [`RolloutState::retry`](crate::RolloutState::retry) and
//! [`promote`](crate::RolloutState::promote).

mod observation;
mod own_copy;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use self::observation::{MemberWait, Observation, Pods, Witness};
use self::own_copy::adopt_own_copy;
use crate::{
    Canary, ConfigMapRevisionId, Event, Failure, Group, Load, PodId, StableTemplate, Stage,
};

/// Makes every change that the observation justifies, and returns the events.
///
/// `record_members` records what the observer knows about single members, such as its own row or the next canary. It
/// sees the new target and stage, and the end of the rollout takes its changes into account.
pub fn advance(
    group: &mut Group,
    seen: &Observation<'_>,
    last_window: &mut LastWindow,
    record_members: impl FnOnce(&mut Group),
) -> Vec<Event> {
    let stable = group.stable;
    let mut has_begun = follow_template(group, seen);
    // 7: a Secret or the endpoints may have fixed the cause of a failure.
    if seen.may_be_fixed && group.failure().is_some() {
        group.begin();
        has_begun = true;
    }
    if let Some(latest) = seen.fresh_latest {
        let is_failing = seen.witnesses_of(group.target).any(|it| it.fails_check);
        has_begun |= group.propose(latest, is_failing, |id| seen.pods.is_available(id));
    }
    record_release(group, seen);
    end_trial(group, seen);
    record_members(group);
    adopt_own_copy(group, seen);
    last_window.track(group, seen);
    complete(group, seen, *last_window);
    record_stable_template(group, seen);
    record_stable_context(group, seen);

    let mut events = Vec::new();
    if group.stable != stable {
        events.push(Event::Complete(group.stable));
    }
    if has_begun && group.target != group.stable {
        events.push(Event::Started(group.target));
    }
    events
}

/// Rule 7: records the workload, and begins again when an update has ended. Returns whether that lifts a failure.
fn follow_template(group: &mut Group, seen: &Observation<'_>) -> bool {
    let Some(workload) = seen.workload else {
        return false;
    };
    // Members of different workloads must not overwrite each other.
    let is_foreign = (group.workload.as_ref()).is_some_and(|it| *it != workload.reference);
    if is_foreign && seen.has_other_writers {
        return false;
    }
    group.workload = Some(workload.reference.clone());
    // A Pod that is still starting would follow the failed target as soon as the failure is lifted.
    let has_failed = group.failure().is_some();
    if seen.is_updating || (seen.has_starting_pods && has_failed) {
        return false;
    }
    let previous = group.template.replace(workload.template);
    if previous.is_none_or(|it| it == workload.template) {
        return false;
    }
    group.released_revision = seen.latest;
    if group.stage != Stage::Promoted {
        group.begin();
    }
    has_failed
}

/// Rule 3: records that the target belongs to a new Pod template, if no member has tried it with the previous one.
fn record_release(group: &mut Group, seen: &Observation<'_>) {
    let (Some(workload), Some(_)) = (seen.workload, seen.due_edit) else {
        return;
    };
    let is_new_template = group.workload.as_ref() == Some(&workload.reference)
        && (group.stable_template).is_some_and(|it| it.id != workload.template);
    if is_new_template && group.stage == Stage::Canary && group.canary.is_none() {
        group.is_release = true;
    }
}

/// Rules 5 and 10: lets all members take a target that has passed its trial, or that is a revert.
fn end_trial(group: &mut Group, seen: &Observation<'_>) {
    if !group.is_in_trial() || seen.is_updating {
        return;
    }
    // The delay of an edit also lets the members report a Secret of the same release.
    let skips_trial = group.stage == Stage::Canary
        && seen.due_edit == Some(group.target)
        && group.is_revert()
        && !group.starts.is_doubtful(group.target)
        && !seen.is_undone(group);
    let has_passed = seen.passed_trial == Some(group.target) && !seen.lacks_reports;
    if skips_trial || has_passed {
        (group.stage, group.canary) = (Stage::Proven, None);
    }
}

/// How a member on which the target works has received it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Success {
    /// The member retried the failed target.
    Retry,
    /// The member was down.
    Repair,
    /// The member worked before.
    Edit,
}

/// Rules 4 and 7: records that the target works on this member, which has not passed a stability window yet.
pub fn record_repair(group: &mut Group, pod: PodId, success: Success) {
    let is_canary = group.canary.is_some_and(|it| it.pod == pod);
    match (&group.stage, success) {
        (Stage::Canary, Success::Repair) if is_canary => group.stage = Stage::Repairing,
        // The canary recovered between its claim and the edit, so no other member needs to replace it.
        (Stage::Canary, _) if is_canary => {
            let was_down = false;
            group.canary = Some(Canary { pod, was_down });
        }
        (Stage::Failed(_), Success::Retry) => {
            let was_down = true;
            (group.stage, group.canary) = (Stage::Repairing, Some(Canary { pod, was_down }));
        }
        _ => {}
    }
}

/// Rule 6: records a member's failure, unless the group has already decided about the revision.
pub fn record_failure(
    group: &mut Group,
    revision: ConfigMapRevisionId,
    failure: &Failure,
) -> Option<Event> {
    if !group.can_fail(revision) {
        return None;
    }
    group.stage = Stage::Failed(failure.clone());
    group
        .previous
        .take_if(|(previous, _)| *previous == revision);
    Some(Event::Failed(revision, failure.clone()))
}

/// The timer of the stability window that begins when every available member has the target, or has ignored it for
/// `rollout-timeout`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct LastWindow {
    /// The target that every member may take, and when the wait for the silent members ends.
    spreading: Option<(ConfigMapRevisionId, Duration)>,
    /// When the window began, and the number of silent members without which it runs.
    open: Option<(Duration, usize)>,
}

impl LastWindow {
    /// Opens, restarts or closes the window.
    pub fn track(&mut self, group: &Group, seen: &Observation<'_>) {
        let target = group.target;
        let is_quiet = !seen.is_updating && !seen.is_undone(group);
        let is_last_step = match group.stage {
            Stage::Proven => target != group.stable && is_quiet,
            Stage::Promoted => true,
            Stage::Canary | Stage::Repairing | Stage::Failed(_) => false,
        };
        if !is_last_step || self.spreading.is_some_and(|(it, _)| it != target) {
            *self = LastWindow::default();
        }
        if !is_last_step {
            return;
        }
        let deadline = seen.now.saturating_add(seen.timeout);
        let (_, deadline) = *self.spreading.get_or_insert((target, deadline));
        let mut unfinished = group.rows.iter().filter(|(id, row)| {
            let is_applying = !row.is_fallback && seen.pods.uses_slot(**id, row);
            // Only an error of the Pod keeps a proven edit from a member without failing that edit.
            let is_faulty = group.stage == Stage::Proven && row.lacks(target);
            is_applying || (row.revision != target && !is_faulty && seen.pods.is_available(**id))
        });
        let count = unfinished.clone().count();
        // A member that cannot reach the API server stays ready, and would keep the edit open to rollbacks forever.
        let has_spread = unfinished.all(|(id, row)| {
            let has_turn = group.stage == Stage::Promoted || seen.with_turn.contains(id);
            has_turn && deadline <= seen.now && !row.lacks(target)
        });
        self.open = match self.open {
            _ if !has_spread => None,
            Some((since, silent)) if silent == count => Some((since, silent)),
            _ => Some((seen.now, count)),
        };
    }

    /// Returns when the wait for the silent members ends.
    pub fn timeout_at(self) -> Option<Duration> {
        self.spreading.map(|(_, at)| at)
    }

    /// Returns when a window of this length ends. It starts again when every member has had time to reconnect after an
    /// outage of the API server, because the lack of a failure proves nothing until then.
    pub fn ends_at(self, window: Duration, reconnected_at: Option<Duration>) -> Option<Duration> {
        let (since, _) = self.open?;
        since.max(reconnected_at?).checked_add(window)
    }

    fn has_passed(mut self, group: &Group, seen: &Observation<'_>) -> bool {
        // An unavailable member may yet report that the target has killed its container.
        let mut lost = (group.rows.iter())
            .filter(|(id, row)| row.exit_fails && !seen.pods.is_available(**id))
            .map(|(_, row)| row);
        match (seen.member_wait, &mut self.open) {
            (MemberWait::EachMember, _) => {
                if lost.next().is_some() || group.rows.values().any(|row| row.slot.is_some()) {
                    return false;
                }
            }
            (MemberWait::Once, Some((since, _))) => {
                if lost.any(|row| row.revision == group.target) {
                    *since = since.saturating_add(seen.timeout);
                }
            }
            (MemberWait::Once, None) => {}
        }
        (self.ends_at(seen.window, seen.reconnected_at)).is_some_and(|at| at <= seen.now)
    }
}

/// Rule 8: ends the rollout after the last window.
fn complete(group: &mut Group, seen: &Observation<'_>, last_window: LastWindow) {
    let (target, is_edit) = (group.target, group.target != group.stable);
    let has_witness = seen.witnesses_of(target).any(|it| !it.fails_check);
    if !has_witness || seen.lacks_reports || !last_window.has_passed(group, seen) {
        return;
    }
    if is_edit && group.lacks_leader(target, |id| seen.pods.is_available(id)) {
        return;
    }
    group.set_stable(target);
    group.begin();
}

/// Records the Pod template if the stable revision works with it, and all members have that template.
fn record_stable_template(group: &mut Group, seen: &Observation<'_>) {
    let Some(witness) = seen.witnesses_of(group.stable).next() else {
        return;
    };
    let Some(template) = witness.template else {
        return;
    };
    let is_common = (group.rows.values()).all(|row| row.template_hash == Some(template.hash));
    let is_recorded = |it: StableTemplate| it.hash == template.hash;
    let is_new = !group.stable_template.is_some_and(is_recorded);
    // A Pod that has fallen back from a release's edit must not replace the template that an undo restores.
    let may_be_fallback = !witness.is_first_revision || group.failure().is_some();
    if !is_common || (group.is_release && is_new && may_be_fallback) {
        return;
    }
    group.stable_template = Some(template);
    group.is_release &= !is_new;
}

/// Records the members' Pod template and Secrets if the stable revision works with them. Rule 10 needs both.
pub fn record_stable_context(group: &mut Group, seen: &Observation<'_>) {
    let works = (seen.witnesses_of(group.stable))
        .any(|it| matches!(it.load, Load::Loaded | Load::Unconfirmed));
    if works && let Some(context) = group.context() {
        group.stable_context = Some(context);
    }
}

impl Group {
    /// Makes `latest` the target, and returns whether the target has changed. The caller must have read `latest` after
    /// it observed this state. `is_failing` means that a health check has just failed with the previous target.
    pub fn propose(
        &mut self,
        latest: ConfigMapRevisionId,
        is_failing: bool,
        is_available: impl Fn(PodId) -> bool,
    ) -> bool {
        if self.target == latest {
            return false;
        }
        // If the new edit fails, the members must not also undo an edit that all of them already run.
        if self.is_proven(self.target)
            && !is_failing
            && latest != self.stable
            && self.common_revision() == Some(self.target)
            && (self.rows.iter()).any(|(id, row)| row.outcome.has_worked() && is_available(*id))
            && !self.lacks_leader(self.target, is_available)
        {
            self.set_stable(self.target);
        }
        // A canary that still has the previous edit also tries this one, so that no second Pod has an unproven edit.
        let canary = self.canary.filter(|canary| {
            let row = self.rows.get(&canary.pod);
            !canary.was_down && row.is_some_and(|row| !row.is_fallback)
        });
        self.record_replaced_target(latest);
        (self.target, self.is_release) = (latest, false);
        self.warnings.clear();
        self.startup_change = None;
        self.begin();
        self.canary = canary;
        true
    }

    /// Begins a new attempt to roll out the target.
    pub(crate) fn begin(&mut self) {
        self.canary = None;
        self.stage = if self.target == self.stable {
            Stage::Proven
        } else {
            Stage::Canary
        };
    }

    /// Lets another member become the canary.
    pub(crate) fn remove_canary(&mut self) {
        self.canary = None;
        if self.stage == Stage::Repairing {
            self.stage = Stage::Canary;
        }
    }

    /// Makes `revision` stable.
    fn set_stable(&mut self, revision: ConfigMapRevisionId) {
        if self.stable != revision {
            let is_revert = self.previous.is_some_and(|(it, _)| it == revision);
            let replaced = self.stable_context.take().map(|it| (self.stable, it));
            self.previous = if is_revert { None } else { replaced };
            self.starts.set_stable(revision);
            (self.stable, self.stored_size) = (revision, None);
        }
        if revision == self.target {
            self.is_release = false;
            self.replaced.clear();
        }
        self.mark_fallbacks();
    }
}
