//! Computes the next write: all changes that a member wants to make to the state that it last observed.

use std::time::Duration;

use super::{Attempt, Baseline, CHECK_DELAY, ContainerHistory, Member, RELEASE_DELAY};
use crate::client::StateWrite;
use crate::{
    Canary, Cause, ConfigMapRevision, ConfigMapRevisionId, Event, Evidence, Group, Load,
    MAX_STORED_BYTES, Outcome, RolloutState, Row, SecretProgress, Slot, StableTemplate, Stage,
};

impl Member {
    /// Returns the write, or `None` if the state needs no change.
    pub(super) fn plan(&self, now: Duration) -> Option<StateWrite> {
        let state = self.client.state();
        let mut group = state.group.clone();
        let (mut events, mut store) = (Vec::new(), None);
        if let Some(group) = &mut group {
            self.remove_departed(group, now);
        }
        // The endpoint can show a deletion before the Pod does.
        let is_listed = self
            .roster
            .get(self.config.id)
            .is_some_and(|it| !it.terminating);
        let is_member = is_listed && !self.local.terminating;
        let is_vacant =
            self.group().is_none() && group.as_ref().is_none_or(|it| it.rows.is_empty());
        if is_vacant && is_member {
            group = self.new_group().or(group);
        }
        if let Some(group) = &mut group
            && group.config_maps == self.config.config_maps
        {
            self.record_failure(group, &mut events);
            if is_member {
                self.advance(group, &mut events, now);
                store = self.store_copy(group);
            }
        }
        if group == state.group {
            return None;
        }
        if !state.initialized {
            // A state without a group also removes the stored copy that a reset left behind.
            (group, events, store) = (None, Vec::new(), None);
        }
        Some(StateWrite {
            next: RolloutState::new(group),
            store,
            events,
        })
    }

    /// Removes the rows of deleted Pods, and frees what silent members hold. Neither fails the target.
    fn remove_departed(&self, group: &mut Group, now: Duration) {
        let me = self.config.id;
        let is_leaving = self.local.terminating || self.group().is_none();
        self.roster.expire(group, now);
        group.rows.retain(|id, _| {
            let is_terminating = self.roster.get(*id).is_some_and(|peer| peer.terminating);
            let is_gone = self.client.fresh_pods().is_some_and(|it| !it.contains(id));
            !(is_terminating || is_gone || (*id == me && is_leaving))
        });
        group.canary.take_if(|it| !group.rows.contains_key(&it.pod));
        if group.canary.is_none() && group.stage == Stage::Repairing {
            group.stage = Stage::Canary;
        }
    }

    fn new_group(&self) -> Option<Group> {
        let stable = self.own_copy()?.id();
        let is_possible = self.history > ContainerHistory::New && !self.is_oversized();
        is_possible.then(|| Group {
            workload: None,
            template: None,
            config_maps: self.config.config_maps.clone(),
            secrets: Vec::new(),
            stable,
            stable_template: None,
            stable_context: None,
            previous: None,
            stored_size: None,
            target: stable,
            stage: Stage::Proven,
            canary: None,
            is_release: false,
            secret_floor: None,
            rejection: None,
            warnings: Vec::new(),
            rows: [].into(),
        })
    }

    fn record_failure(&self, group: &mut Group, events: &mut Vec<Event>) {
        let Some((revision, failure)) = &self.failed else {
            return;
        };
        if group.can_fail(*revision) {
            events.push(Event::Failed(group.target, failure.clone()));
            group.stage = Stage::Failed(failure.clone());
            group.previous.take_if(|(previous, _)| previous == revision);
        }
    }

    /// Applies the changes that only a listed, running member makes.
    fn advance(&self, group: &mut Group, events: &mut Vec<Event>, now: Duration) {
        // Each write goes to every member, so more Pods join an oversized group only to roll back.
        if self.is_oversized() && self.row().is_none() && !self.needs_rollback(group) {
            return;
        }
        let (stable, was_unconfirmed) = (group.stable, group.stage == Stage::Unconfirmed);
        let mut has_begun = self.follow_template(group);
        has_begun |= self.retry_after_fix(group);
        if let Some(latest) = self.latest()
            && self.client.fresh_revision() == Some(latest)
        {
            has_begun |= group.propose(latest, |id| self.roster.is_available(id));
        }
        self.record_release(group, now);
        self.skip_canary(group, now);
        self.report_result(group, now);
        self.update_row(group, now);
        self.update_floor(group);
        self.record_rejection(group);
        self.record_warnings(group);
        self.record_secret_names(group);
        self.complete(group, now);
        self.record_stable_template(group);
        self.record_stable_context(group);
        if group.stage == Stage::Unconfirmed && !was_unconfirmed {
            events.push(Event::Unconfirmed(group.target));
        }
        if group.stable != stable {
            events.push(Event::Complete(group.stable));
        }
        if has_begun && group.target != group.stable {
            events.push(Event::Started(group.target));
        }
    }

    /// Returns whether this member has an edit that has failed or was reverted.
    fn needs_rollback(&self, group: &Group) -> bool {
        let Some(next) = self.latest_or_fallback().map(ConfigMapRevision::id) else {
            return false;
        };
        let is_revert = next == group.stable || (next == group.target && group.is_revert());
        self.attempted() != Some(next) && (self.is_return(next) || is_revert)
    }

    /// Records the workload. Returns whether a failed target gets another attempt, because the template has changed.
    fn follow_template(&self, group: &mut Group) -> bool {
        let Some(workload) = self.workload() else {
            return false;
        };
        // Members of different workloads must not overwrite each other.
        let recorded = group.workload.as_ref();
        if recorded.is_some_and(|it| *it != workload.reference) && group.rows.len() > 1 {
            return false;
        }
        group.workload = Some(workload.reference.clone());
        // A Pod that is still starting would follow the failed target as soon as the failure is lifted.
        let is_starting =
            self.ready_since().is_none() || self.roster.available() < workload.replicas;
        if self.is_workload_updating() || (is_starting && group.failure().is_some()) {
            return false;
        }
        let previous = group.template.replace(workload.template);
        if previous.is_none_or(|it| it == workload.template) || group.stage == Stage::Promoted {
            return false;
        }
        let had_failed = group.failure().is_some();
        group.begin();
        had_failed
    }

    /// Records that the target belongs to a new Pod template, if no member has tried it with the previous one.
    fn record_release(&self, group: &mut Group, now: Duration) {
        let Some(workload) = self.workload() else {
            return;
        };
        // The template that belongs to the edit may not have arrived yet.
        if now < self.since.latest + RELEASE_DELAY {
            return;
        }
        let is_new_template = group.workload.as_ref() == Some(&workload.reference)
            && group
                .stable_template
                .is_some_and(|it| it.id != workload.template);
        if is_new_template && group.stage == Stage::Canary && group.canary.is_none() {
            group.is_release = true;
        }
    }

    /// Records this Pod's template if the stable revision works with it, and all members have that template.
    fn record_stable_template(&self, group: &mut Group) {
        let (Some(hash), Some(workload)) = (self.config.template_hash, self.workload()) else {
            return;
        };
        let is_common = group
            .rows
            .values()
            .all(|row| row.template_hash == Some(hash));
        if !is_common || self.attempted() != Some(group.stable) || self.ready_since().is_none() {
            return;
        }
        // A Pod that has fallen back from a release's edit must not replace the template that an undo restores.
        let may_be_fallback =
            self.has_restarted || !self.is_first_attempt() || group.failure().is_some();
        if group.is_release && may_be_fallback && self.stable_template().is_none() {
            return;
        }
        let id = match (self.workload_update(), self.template) {
            (Some(_), Some(template)) => template,
            _ => workload.template,
        };
        let previous = group.stable_template.replace(StableTemplate { hash, id });
        group.is_release &= previous.is_some_and(|it| it.hash == hash);
    }

    /// Records the members' Pod template and Secrets if the stable revision works with them.
    fn record_stable_context(&self, group: &mut Group) {
        let works = self.attempted() == Some(group.stable)
            && self.ready_since().is_some()
            && matches!(self.local.load, Load::Loaded | Load::Unconfirmed);
        if works && let Some(context) = group.context() {
            group.stable_context = Some(context);
        }
    }

    /// Lets all members take a revert. The delay of an edit also lets them report a Secret of the same release.
    fn skip_canary(&self, group: &mut Group, now: Duration) {
        let is_due = self.latest() == Some(group.target)
            && self.is_edit_due(now)
            && !self.is_workload_updating();
        if group.stage == Stage::Canary && is_due && group.is_revert() {
            (group.stage, group.canary) = (Stage::Proven, None);
        }
    }

    /// Records that the target works on this member.
    fn report_result(&self, group: &mut Group, now: Duration) {
        let Some(attempt) = self.state.attempt() else {
            return;
        };
        if attempt.revision() != group.target || self.ready_since().is_none() {
            return;
        }
        let has_passed = self.has_passed_window(now);
        let is_repaired = self.baseline.is_down() && self.is_canary(group);
        match group.stage {
            Stage::Canary | Stage::Repairing if has_passed && !self.is_workload_updating() => {
                (group.stage, group.canary) = (Stage::Proven, None);
            }
            Stage::Canary if is_repaired => group.stage = Stage::Repairing,
            // The canary recovered between its claim and the edit, so no other member needs to replace it.
            Stage::Canary if self.is_canary(group) => {
                group.canary = Some(Canary {
                    pod: self.config.id,
                    was_down: false,
                });
            }
            Stage::Failed(_) if self.state.is_retrying() => {
                group.stage = Stage::Repairing;
                group.canary = Some(Canary {
                    pod: self.config.id,
                    was_down: true,
                });
            }
            _ => {}
        }
    }

    /// Joins the group, and claims, keeps or frees this member's slot.
    fn update_row(&self, group: &mut Group, now: Duration) {
        let (me, Some(attempt)) = (self.config.id, self.state.attempt()) else {
            return;
        };
        let old = group.rows.get(&me).copied();
        let is_new = self.history == ContainerHistory::New;
        let (revision, slot) = match self.claim(group, now) {
            Some((revision, slot)) => (revision, Some(slot)),
            None if old.is_none() && is_new => return,
            None => {
                let held = old.and_then(|row| row.slot);
                (self.row_revision(attempt), self.next_slot(group, held, now))
            }
        };
        let is_unconfirmed = group.stage == Stage::Unconfirmed && revision == group.target;
        let is_fallback = self.has_copy_of(revision) || revision == group.stable || is_unconfirmed;
        let is_witness = if revision == attempt.revision() {
            self.is_witness()
        } else {
            self.next_baseline() == Baseline::Working
        };
        let outcome = if self.is_broken_by_secret(group, old) {
            Outcome::Broken
        } else if revision != attempt.revision() || !attempt.has_worked() {
            Outcome::Pending
        } else if self.local.applied == Some(revision) {
            Outcome::Applied
        } else {
            Outcome::Signaled
        };
        let evidence = match outcome {
            Outcome::Applied | Outcome::Signaled => self.evidence(revision),
            Outcome::Pending | Outcome::Broken => None,
        };
        let drain = match self.long_drain_at() {
            Some(at) if at <= now => self.local.drain,
            _ => None,
        };
        // The kubelet can stop a container whose program has closed its ports, before any program has run the edit.
        let awaits_start = drain.is_some() && attempt.in_use_since.is_none();
        let row = Row {
            revision,
            slot,
            drain,
            outcome,
            evidence,
            is_unchanged: evidence.is_some() && self.local.without_effect == Some(revision),
            check: self.local.check,
            secrets: self.local.secrets_id,
            load: self.load(outcome, old),
            role: self.role(revision, now),
            is_fallback,
            disputes_failure: group.failure().is_some()
                && revision == group.target
                && self.copies.is_stable(revision),
            exit_fails: !is_fallback && is_witness && !awaits_start && !self.may_be_crash_looping(),
            template: self.template,
            template_hash: self.config.template_hash,
            settings: self.config.settings,
        };
        group.rows.insert(me, row);
        // The canary has withdrawn the edit, or has returned from a previous one.
        if is_fallback && group.failure().is_none() && self.is_canary(group) {
            group.canary = None;
            if group.stage == Stage::Repairing {
                group.stage = Stage::Canary;
            }
        }
    }

    /// Returns the attempted revision, unless it was rejected and the program still has the previous files.
    fn row_revision(&self, attempt: &Attempt) -> ConfigMapRevisionId {
        match (self.cause(), self.written()) {
            (Some(Cause::Rejected), Some(written)) => written,
            _ => attempt.revision(),
        }
    }

    /// Returns another revision that this member may apply now, and its slot. Records the member if it is the canary.
    fn claim(&self, group: &mut Group, now: Duration) -> Option<(ConfigMapRevisionId, Slot)> {
        let canary = Some(Canary {
            pod: self.config.id,
            was_down: self.next_baseline().is_down(),
        });
        if group.failure().is_some() && self.wants_retry(now) {
            let is_taken = group.canary.is_some_and(|other| {
                let row = group.rows.get(&other.pod);
                other.pod != self.config.id
                    && !self.roster.is_available(other.pod)
                    && row.is_some_and(|row| self.is_newest(row.template))
            });
            if !is_taken {
                group.canary = canary;
            } else if !self.may_join_retry(group, now) {
                return None;
            }
            // The slot can exceed the budget, because its holder may be waiting for the stable revision to work.
            return Some((group.target, Slot::Restart));
        }
        let next = self.latest_or_fallback()?.id();
        let is_retrying = self.state.is_retrying() && group.failure().is_some();
        if self.history == ContainerHistory::New || self.attempted() == Some(next) || is_retrying {
            return None;
        }
        // A restart that has begun continues, so the other members must still count it.
        let is_restarting = self
            .slot()
            .is_some_and(|row| row.slot == Some(Slot::Restart));
        let slot = if is_restarting || self.needs_restart == Some(next) {
            Slot::Restart
        } else {
            Slot::Reload
        };
        if !self.has_room(group) || (slot == Slot::Restart && !self.can_spare(group)) {
            return None;
        }
        if self.is_return(next) {
            return Some((next, slot));
        }
        if next != group.target
            || !self.is_edit_due(now)
            || (self.is_oversized() && !self.needs_rollback(group))
            || (self.is_stopped(group) && !self.is_down())
        {
            return None;
        }
        // The exit of a container that keeps exiting would fail nothing, so another member would try the edit next.
        let can_judge = self.is_down() || !self.may_be_crash_looping();
        let may_attempt = match (&group.stage, group.canary) {
            (Stage::Canary, None) => can_judge,
            (Stage::Canary, Some(_)) if self.is_canary(group) => true,
            (Stage::Canary, Some(other)) => other.was_down && !self.is_down() && can_judge,
            (Stage::Repairing, _) => self.is_down(),
            (Stage::Proven | Stage::Unconfirmed, _) => true,
            (Stage::Promoted | Stage::Failed(_), _) => false,
        };
        if may_attempt && group.stage == Stage::Canary {
            group.canary = canary;
        }
        may_attempt.then_some((next, slot))
    }

    /// Returns whether the latest revision belongs to this Pod's template.
    fn is_edit_due(&self, now: Duration) -> bool {
        // The update replaces the old Pods. A new Pod that fails would stall the update without the fix.
        let needs_fix = self.needs_fix() && self.is_newest(self.template);
        let is_blocked = (self.is_workload_updating() && !needs_fix) || self.is_undone();
        !is_blocked && self.since.latest + RELEASE_DELAY <= now
    }

    /// Returns whether the latest revision arrived with a Pod template that the workload no longer has.
    pub(super) fn is_undone(&self) -> bool {
        let (Some(group), Some(workload)) = (self.group(), self.workload()) else {
            return false;
        };
        self.latest() == Some(group.target) && group.is_undone(workload)
    }

    /// Returns the slot that this member should have if it keeps its revision. `held` is its current slot.
    fn next_slot(&self, group: &Group, held: Option<Slot>, now: Duration) -> Option<Slot> {
        let (attempt, settings) = (self.state.attempt()?, self.config.settings);
        // These slots can exceed the budget. They stop the other members until this member works again.
        let is_recovering =
            self.state.is_returning() && now < attempt.since.saturating_add(settings.timeout);
        let restarts_now = is_recovering && !self.state.returns_with_slot();
        if self.local.wants_restart && (restarts_now || self.may_claim_restart(group, held, now)) {
            return Some(Slot::Restart);
        }
        if is_recovering || self.is_suspect() {
            return held.or(Some(Slot::Reload));
        }
        if held.is_none() && self.may_claim_for_secrets(group, now) {
            return Some(Slot::Reload);
        }
        // A restart that a reload hook has requested remains due after the member has withdrawn the edit.
        let is_useless = held == Some(Slot::Reload)
            && attempt.since + CHECK_DELAY <= now
            && self.local.wants_restart
            && self.ready_since().is_none();
        if is_useless || self.is_finished(group, held?, now) {
            return None;
        }
        // The restart is over, and the group may not be able to afford another one.
        if self.ready_since().is_some() {
            return Some(Slot::Reload);
        }
        held
    }

    fn may_claim_restart(&self, group: &Group, held: Option<Slot>, now: Duration) -> bool {
        if held == Some(Slot::Restart) && !self.client.has_released() {
            return true;
        }
        let is_for_secret =
            self.local.secrets == SecretProgress::Loading && self.ready_since().is_some();
        // The reload slot of a returning member can exceed the budget.
        let restarts = self
            .other_rows(group)
            .filter(|row| row.slot == Some(Slot::Restart));
        let has_restart_room = restarts.count() < group.budget(self.desired_replicas());
        if held == Some(Slot::Reload) && has_restart_room && self.can_spare(group) && !is_for_secret
        {
            return true;
        }
        if !self.restart_needs_slot() || held == Some(Slot::Restart) {
            return false;
        }
        // The controller deletes the next Pod as soon as all Pods are available, so a restart waits for an update.
        let is_safe = self.is_down() || (self.can_spare(group) && !self.is_workload_updating());
        let timeout = self.config.settings.timeout;
        // An edit that is not on disk yet can wait indefinitely.
        let can_wait =
            self.written() != self.attempted() && self.local.secrets == SecretProgress::Settled;
        let is_overdue = !can_wait
            && self
                .waiting_since()
                .is_some_and(|at| at.saturating_add(timeout) <= now);
        // A member that has loaded a Secret keeps its slot while it waits for this member to become available.
        let has_room = self.has_room(group)
            || (self.is_down() && group.secret_floor.is_some() && has_restart_room);
        (is_safe && has_room) || (is_overdue && self.other_slots(group) == 0)
    }

    /// Returns whether this member no longer needs its slot.
    fn is_finished(&self, group: &Group, slot: Slot, now: Duration) -> bool {
        if self.is_broken_by_secret(group, self.row().copied()) {
            if self.local.wants_restart {
                return false;
            }
            // The floor stops the other members, and the slot would also delay their rollbacks and restarts.
            // However, an edit that is not on disk yet may still turn out to need a restart.
            if self.written() == self.attempted() {
                return true;
            }
        }
        let can_be_harmed = self.worked_before_slot() || !self.is_down();
        if (can_be_harmed && self.local.secrets == SecretProgress::Loading)
            || self.awaits_secret_slot(group)
        {
            return false;
        }
        let has_elapsed = |since: Duration, delay| since.saturating_add(delay) <= now;
        if self
            .ready_since()
            .is_some_and(|at| has_elapsed(at, self.min_ready()))
        {
            return true;
        }
        let cause = self.cause();
        match self.since.slot {
            _ if cause == Some(Cause::Rejected) && slot == Slot::Reload => true,
            // A program that cannot start would otherwise keep the slot of its previous container.
            _ if self.history == ContainerHistory::New && self.failed_start.is_some() => true,
            // A member that was already down may never recover.
            Some(since) if self.baseline.is_down() => {
                let awaits_restart = slot == Slot::Restart && self.history > ContainerHistory::New;
                (cause.is_some() && !awaits_restart)
                    || has_elapsed(since, self.config.settings.stability_window)
            }
            _ => false,
        }
    }

    pub(super) fn other_rows<'a>(&self, group: &'a Group) -> impl Iterator<Item = &'a Row> {
        let rows = group.rows.iter();
        rows.filter(|(id, _)| **id != self.config.id)
            .map(|(_, row)| row)
    }

    fn other_slots(&self, group: &Group) -> usize {
        self.other_rows(group)
            .filter(|row| row.slot.is_some())
            .count()
    }

    pub(super) fn has_room(&self, group: &Group) -> bool {
        self.other_slots(group) < group.budget(self.desired_replicas())
    }

    /// Makes a revision stable if the group has settled on it.
    fn complete(&self, group: &mut Group, now: Duration) {
        let is_available = |id| self.roster.is_available(id);
        if let Some(common) = group.common_revision()
            && common != group.stable
            && common != group.target
            && self.attempted() == Some(common)
            && self.ready_since().is_some()
            && group.rows.values().all(|row| row.is_fallback)
            && group.has_evidence(common)
            && !group.lacks_leader(common, is_available)
        {
            // The Pods were replaced, and the old stable revision may not work with their template.
            let was_complete = group.target == group.stable;
            group.set_stable(common);
            if was_complete {
                group.begin();
            }
        }
        let window = self.config.settings.stability_window;
        let has_passed = self.since.spread.is_some_and(|(target, since)| {
            target == group.target && since.saturating_add(window) <= now
        });
        let is_running = group.rows.iter().all(|(id, row)| {
            row.slot.is_none() && (!row.exit_fails || self.roster.is_available(*id))
        });
        let works = self.ready_since().is_some() && !self.local.fails_check;
        if self.attempted() != Some(group.target) || !works {
            return;
        }
        let has_ended = match group.stage {
            Stage::Proven | Stage::Promoted => has_passed && is_running,
            Stage::Unconfirmed => !self.is_workload_updating(),
            Stage::Canary | Stage::Repairing | Stage::Failed(_) => false,
        };
        let is_edit = group.target != group.stable;
        if !has_ended || (is_edit && group.lacks_leader(group.target, is_available)) {
            return;
        }
        // The member that has the evidence must also have passed the window.
        let evidence = group.evidence(group.target, is_available);
        let is_enough = evidence.is_some_and(Evidence::is_enough);
        let is_verified = evidence == self.evidence(group.target) && self.has_passed_window(now);
        if (is_enough && is_verified) || !is_edit {
            group.set_stable(group.target);
            group.begin();
        } else if !is_enough {
            group.mark_as_fallback(group.target);
            group.stage = Stage::Unconfirmed;
        }
    }

    /// Returns the stable revision and records its size, if it is not stored yet and fits.
    fn store_copy(&self, group: &mut Group) -> Option<ConfigMapRevision> {
        if group.stored_size.is_some() {
            return None;
        }
        let attempted = self.attempt_spec().map(|it| &it.config_maps);
        let mut copies = attempted.into_iter().chain(self.own_copy());
        let copy = copies.find(|it| it.id() == group.stable)?;
        if copy.size() > MAX_STORED_BYTES {
            return None;
        }
        group.stored_size = Some(copy.size());
        Some(copy.clone())
    }
}
