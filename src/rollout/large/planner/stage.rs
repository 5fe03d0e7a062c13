//! Advances the stage of a large group. In a small group, the members make the same decisions about the same rows.

use std::time::Duration;

use super::{Host, Situation};
use crate::large::census::{Census, Entry, Presence};
use crate::{
    Canary, ConfigMapRevisionId, Event, Evidence, Group, Load, Outcome, Row, StableTemplate, Stage,
};

/// The number of silent members that keep an edit from becoming proven. A single member may have lost its node.
const MAX_SILENT: usize = 2;

/// The progress of the trial: the canary, and then a tenth of the Pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trial {
    /// The number of members that have passed a stability window.
    pub verified: usize,
    /// The number of members that have received the target in place, and have not passed.
    pub unverified: usize,
    /// Whether one of those has been silent for so long that it would have passed by now.
    has_silent_member: bool,
    /// A tenth of the available Pods.
    size: usize,
}

impl Trial {
    pub fn new(group: &Group, census: &Census) -> Trial {
        let is_unverified = |it: &Entry| it.tests_target(group) && !it.is_verified(group);
        let is_silent = |entry: &Entry| {
            let window = entry
                .report
                .as_ref()
                .map(|it| it.row.settings.stability_window);
            window.is_some_and(|window| entry.age >= window.saturating_mul(2))
        };
        Trial {
            verified: census.count(|it| it.is_verified(group)),
            unverified: census.count(is_unverified),
            has_silent_member: census.any(|it| is_unverified(it) && is_silent(it)),
            size: census.count(Entry::is_available).div_ceil(10),
        }
    }

    /// Returns how many more members must receive the target.
    ///
    /// The first few Pods that leave are not replaced. Otherwise, some Pod would always be in its first window.
    pub fn shortfall(&self) -> usize {
        let tested = self.verified + self.unverified;
        if tested >= self.quorum() {
            return 0;
        }
        self.size - tested
    }

    fn quorum(&self) -> usize {
        self.size - self.size / 10
    }

    /// Returns whether so many members are silent that the target may have disconnected them.
    pub fn is_doubtful(&self) -> bool {
        self.unverified >= MAX_SILENT
    }

    fn has_passed(&self) -> bool {
        // A member that is still in its window is not the one silent member that the trial tolerates.
        let passed = self.verified + usize::from(self.has_silent_member);
        self.verified > 0 && passed >= self.quorum() && !self.is_doubtful()
    }
}

/// The condition that must last for a stability window before a rollout ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct LastWindow {
    target: ConfigMapRevisionId,
    has_evidence: bool,
    since: Duration,
}

/// Makes every change to the stage that the survey justifies, and returns the events. `group` has the merged rows.
pub fn advance(
    group: &mut Group,
    situation: &Situation<'_>,
    host: &Host<'_>,
    last_window: &mut Option<LastWindow>,
) -> Vec<Event> {
    let (stable, was_unconfirmed) = (group.stable, group.stage == Stage::Unconfirmed);
    // No planner may have run since the context last changed, and the next edit needs it for a revert.
    record_stable_context(group, situation.census);
    let mut has_begun = follow_template(group, situation, host);
    let mut is_due = situation.is_edit_due;
    if let Some(latest) = host.fresh_latest
        && group.propose(latest, |id| situation.census.is_available(id))
    {
        (has_begun, is_due) = (true, false);
    }
    if is_due {
        group.record_release(situation.workload);
        let is_undone = group.is_undone(situation.workload);
        if group.stage == Stage::Canary
            && group.is_revert()
            && !situation.is_updating()
            && !is_undone
        {
            (group.stage, group.canary) = (Stage::Proven, None);
        }
    }
    follow_trial(group, situation);
    adopt_common_revision(group, situation.census);
    complete(group, situation, host, last_window);
    record_stable_template(group, situation);
    record_stable_context(group, situation.census);

    let mut events = Vec::new();
    if group.stage == Stage::Unconfirmed && !was_unconfirmed {
        events.push(Event::Unconfirmed(group.target));
    }
    if group.stable != stable {
        events.push(Event::Complete(group.stable));
    }
    if has_begun && group.target != group.stable {
        events.push(Event::Started(group.target));
    }
    events
}

/// Returns the rows of the available members whose program has worked with the revision.
pub fn working_rows<'a>(
    group: &'a Group,
    census: &'a Census,
    revision: ConfigMapRevisionId,
) -> impl Iterator<Item = &'a Row> {
    let available = group
        .rows
        .iter()
        .filter(|(id, _)| census.is_available(**id));
    available.map(|(_, row)| row).filter(move |row| {
        row.revision == revision && matches!(row.outcome, Outcome::Applied | Outcome::Signaled)
    })
}

/// Records the workload. Returns whether a failed target gets another attempt, because the template has changed.
fn follow_template(group: &mut Group, situation: &Situation<'_>, host: &Host<'_>) -> bool {
    let workload = situation.workload;
    group.workload = Some(workload.reference.clone());
    // A Pod that is still starting follows the target as soon as the failure is lifted. Some nodes are always down, so
    // this waits only until such Pods fit into the budget.
    let missing = workload
        .replicas
        .saturating_sub(situation.census.count(Entry::is_available));
    let is_starting = missing > group.budget(workload.replicas);
    if situation.is_updating() || (is_starting && group.failure().is_some()) {
        return false;
    }
    let latest = host.latest.unwrap_or(group.target);
    group.adopt_template(workload.template, Some(latest))
}

/// Ends the trial, or keeps the record of its canary true.
fn follow_trial(group: &mut Group, situation: &Situation<'_>) {
    let census = situation.census;
    let is_trial = group.is_in_trial();
    let canary = group.canary.and_then(|it| census.get(it.pod));
    let verified = (canary.into_iter().chain(census.entries())).find(|it| it.is_verified(group));
    if is_trial && let Some(verified) = verified {
        let is_known = !census.any(Entry::is_awaited) && !situation.is_updating();
        if is_known && Trial::new(group, census).has_passed() {
            (group.stage, group.canary) = (Stage::Proven, None);
        } else {
            // While there is a working canary, new Pods start with the stable revision.
            group.canary = Some(Canary {
                pod: verified.id,
                was_down: false,
            });
        }
        return;
    }
    // A member that has been chosen has no edit until it takes its slot.
    let is_chosen =
        canary.is_some_and(|it| situation.wave.is_some_and(|wave| wave.contains(it.id)));
    let has_edit = |canary: &Entry| {
        let row = group.rows.get(&canary.id);
        canary.presence != Presence::Terminating
            && !canary.is_overdue()
            && row.is_none_or(|row| {
                row.revision == group.target || (!row.is_fallback && canary.may_get_wave())
            })
    };
    if !is_chosen && !canary.is_some_and(has_edit) {
        group.canary = None;
        if group.stage == Stage::Repairing {
            group.stage = Stage::Canary;
        }
    }
}

/// Makes the own copy of all members stable. Their Pods are new, and the stable revision may not work with them.
fn adopt_common_revision(group: &mut Group, census: &Census) {
    if let Some(common) = group.common_revision()
        && common != group.stable
        && common != group.target
        && !census.any(Entry::is_awaited)
        && working_rows(group, census, common).next().is_some()
        && group.rows.values().all(|row| row.is_fallback)
        && group.has_evidence(common)
        && !group.lacks_leader(common, |id| census.is_available(id))
    {
        let was_complete = group.target == group.stable;
        group.set_stable(common);
        if was_complete {
            group.begin();
        }
    }
}

/// Ends the rollout one stability window after every available member has the target, and can report a failure.
fn complete(
    group: &mut Group,
    situation: &Situation<'_>,
    host: &Host<'_>,
    last_window: &mut Option<LastWindow>,
) {
    let (census, target, now) = (situation.census, group.target, situation.now);
    let is_available = |id| census.is_available(id);
    let has_evidence = group
        .evidence(target, is_available)
        .is_some_and(Evidence::is_enough);
    let is_edit = target != group.stable;
    let is_quiet = !situation.is_updating() && !group.is_undone(situation.workload);
    let is_open = match group.stage {
        Stage::Proven => is_edit && is_quiet,
        Stage::Unconfirmed => has_evidence && is_quiet,
        Stage::Promoted => true,
        Stage::Canary | Stage::Repairing | Stage::Failed(_) => false,
    };
    let has_spread = group.rows.iter().all(|(id, row)| {
        let is_applying = !row.is_fallback && census.get(*id).is_some_and(Entry::is_busy);
        !is_applying && (row.revision == target || !is_available(*id))
    });
    if !is_open || !has_spread {
        *last_window = None;
        return;
    }
    last_window.take_if(|it| (it.target, it.has_evidence) != (target, has_evidence));
    let window = last_window.get_or_insert(LastWindow {
        target,
        has_evidence,
        since: now,
    });
    let windows = group.rows.values().map(|row| row.settings.stability_window);
    let duration = windows.max().unwrap_or(host.settings.stability_window);
    let Some(reconnected_at) = host.reconnected_at else {
        return;
    };
    let mut since = window.since;
    // An unavailable member may yet report that the target has killed its container. The limit applies to all of them
    // together, because some node is always down.
    if (group.rows.iter())
        .any(|(id, row)| row.revision == target && row.exit_fails && !is_available(*id))
    {
        since = since.saturating_add(host.settings.timeout);
    }
    if now < since.max(reconnected_at).saturating_add(duration)
        || census.any(Entry::is_awaited)
        || working_rows(group, census, target).next().is_none()
        || (is_edit && group.lacks_leader(target, is_available))
    {
        return;
    }
    if has_evidence || !is_edit {
        group.set_stable(target);
        group.begin();
    } else {
        group.mark_as_fallback(target);
        group.stage = Stage::Unconfirmed;
    }
}

/// Records the Pod template if the stable revision works with it, and all members have that template.
fn record_stable_template(group: &mut Group, situation: &Situation<'_>) {
    let working = working_rows(group, situation.census, group.stable).next();
    let Some(hash) = working.and_then(|row| row.template_hash) else {
        return;
    };
    let is_common = group.rows.values().all(|it| it.template_hash == Some(hash));
    // Pods that have fallen back from a release's edit must not replace the template that an undo restores.
    if is_common && !situation.is_updating() && !group.is_release {
        let id = situation.workload.template;
        group.stable_template = Some(StableTemplate { hash, id });
    }
}

/// Records the members' Pod template and Secrets if the stable revision works with them.
fn record_stable_context(group: &mut Group, census: &Census) {
    let works = working_rows(group, census, group.stable)
        .any(|row| matches!(row.load, Load::Loaded | Load::Unconfirmed));
    if works && let Some(context) = group.context() {
        group.stable_context = Some(context);
    }
}
