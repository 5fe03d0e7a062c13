//! Computes the next write: all changes that a member wants to make to the state that it last observed.

use std::time::Duration;

use super::slot::facts::Facts;
use super::slot::{SlotDecision, Take};
use super::timer::is_due;
use super::turn::Turn;
use super::{Attempt, ContainerHistory, Member, PriorHealth};
use crate::client::StateWrite;
use crate::{Canary, Cause, ConfigMapRevisionId, Event, Group, Outcome, RolloutState, Row, Stage};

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
        if is_vacant && is_member && !self.is_oversized() {
            group = self.initial_group().or(group);
        }
        if let Some(group) = &mut group
            && group.config_maps == self.config.config_maps
        {
            self.record_failure(group, &mut events);
            if is_member {
                self.advance(group, &mut events, now);
                let attempted = self.attempt_spec().map(|it| &it.config_maps);
                store = group.store_copy(attempted.into_iter().chain(self.own_copy()));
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

    /// Returns the group that this member would begin, if it has worked.
    pub(super) fn initial_group(&self) -> Option<Group> {
        let stable = self.own_copy()?.id();
        (self.history > ContainerHistory::New).then(|| Group {
            workload: None,
            template: None,
            released_revision: None,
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

    pub(super) fn record_failure(&self, group: &mut Group, events: &mut Vec<Event>) {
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
        // The template that belongs to the edit may not have arrived before then.
        if let Some(workload) = self.workload()
            && self.edit_due_at() <= now
        {
            group.record_release(workload);
        }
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
        group.adopt_template(workload.template, self.latest())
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
    pub(super) fn report_result(&self, group: &mut Group, now: Duration) {
        let Some(attempt) = self.state.attempt() else {
            return;
        };
        if attempt.revision() != group.target || self.ready_since().is_none() {
            return;
        }
        let has_passed = self.has_passed_window(now);
        let is_repaired = attempt.prior_health.is_down() && self.is_canary(group);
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

    /// Joins the group, and takes, keeps or frees this member's slot.
    fn update_row(&self, group: &mut Group, now: Duration) {
        let me = self.config.id;
        let (facts, turn) = (self.facts_for_write(group), self.turn(group, now));
        let decision = self.disruption.decide(&facts, &self.room(group), turn, now);
        let takes_turn = matches!(decision, SlotDecision::Take(_, Take::Revision(_)));
        // A member joins when it has been healthy, or for a retry.
        let joins =
            group.rows.contains_key(&me) || self.history > ContainerHistory::New || takes_turn;
        let (Some(row), true) = (self.next_row(group, decision, &facts, now), joins) else {
            return;
        };
        group.rows.insert(me, row);
        if takes_turn && turn.is_some_and(Turn::is_canary) {
            group.canary = Some(Canary {
                pod: me,
                was_down: self.current_health().is_down(),
            });
        }
        // The canary has withdrawn the edit, or has returned from a previous one.
        if row.is_fallback && group.failure().is_none() && self.is_canary(group) {
            group.canary = None;
            if group.stage == Stage::Repairing {
                group.stage = Stage::Canary;
            }
        }
    }

    /// Returns this member's row after a decision about its slot, or `None` if the member has no revision.
    pub(super) fn next_row(
        &self,
        group: &Group,
        decision: SlotDecision,
        facts: &Facts,
        now: Duration,
    ) -> Option<Row> {
        let attempt = self.state.attempt()?;
        let old = group.rows.get(&self.config.id).copied();
        let revision = match decision {
            SlotDecision::Take(_, Take::Revision(revision)) => revision,
            _ => self.row_revision(attempt),
        };
        let is_unconfirmed = group.stage == Stage::Unconfirmed && revision == group.target;
        let is_fallback = self.has_copy_of(revision) || revision == group.stable || is_unconfirmed;
        let is_witness = if revision == attempt.revision() {
            self.is_witness()
        } else {
            self.current_health() == PriorHealth::Working
        };
        let outcome = if self.disruption.is_broken_by_secret(facts) {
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
        let drain = if is_due(self.long_drain_at(), now) {
            self.local.drain
        } else {
            None
        };
        // The kubelet can stop a container whose program has closed its ports, before any program has run the edit.
        let awaits_start = drain.is_some() && attempt.in_use_since.is_none();
        Some(Row {
            revision,
            slot: decision.slot(),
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
        })
    }

    /// Returns the attempted revision, unless it was rejected and the program still has the previous files.
    fn row_revision(&self, attempt: &Attempt) -> ConfigMapRevisionId {
        match (self.cause(), self.written()) {
            (Some(Cause::Rejected), Some(written)) => written,
            _ => attempt.revision(),
        }
    }
}
