//! Computes the next write: all changes that a member wants to make to the state that it last observed.

use std::time::Duration;

use super::slot::facts::Facts;
use super::slot::{SlotDecision, Take};
use super::timer::is_due;
use super::turn::Turn;
use super::{Attempt, ContainerHistory, Member, PriorHealth};
use crate::advance;
use crate::client::StateWrite;
use crate::{
    Canary, Cause, ConfigMapRevisionId, Event, Group, Outcome, RolloutState, Row, Stage, Starts,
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
        if is_vacant && is_member && !self.is_oversized() {
            group = self.initial_group().or(group);
        }
        if let Some(group) = &mut group
            && group.config_maps == self.config.config_maps
        {
            events.extend(self.record_failure(group));
            if is_member {
                events.extend(self.advance(group, now));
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
        if !(group.canary).is_some_and(|it| group.rows.contains_key(&it.pod)) {
            group.remove_canary();
        }
    }

    /// Returns the group that this member would begin, if it has worked.
    pub(super) fn initial_group(&self) -> Option<Group> {
        let stable = self.own_copy()?.id();
        (self.history > ContainerHistory::New).then(|| Group {
            workload: None,
            template: None,
            released_revision: None,
            replaced: Vec::new(),
            config_maps: self.config.config_maps.clone(),
            secrets: Vec::new(),
            stable,
            stable_template: None,
            stable_context: None,
            previous: None,
            stored_size: None,
            starts: if self.reported.started_with == Some(stable) {
                Starts::new(stable)
            } else {
                Starts::after_reset(self.start_failure.clone())
            },
            target: stable,
            stage: Stage::Proven,
            canary: None,
            is_release: false,
            secret_floor: None,
            rejection: None,
            warnings: Vec::new(),
            startup_change: None,
            rows: [].into(),
        })
    }

    /// Records this member's failure, and returns its event.
    pub(super) fn record_failure(&self, group: &mut Group) -> Option<Event> {
        let (revision, failure) = self.failed.as_ref()?;
        self.record_startup_change(group);
        advance::record_failure(group, *revision, failure)
    }

    /// Applies the changes that only a listed, running member makes, and returns their events.
    fn advance(&self, group: &mut Group, now: Duration) -> Vec<Event> {
        // Each write goes to every member, so more Pods join an oversized group only to roll back.
        if self.is_oversized() && self.row().is_none() && !self.needs_rollback(group) {
            return Vec::new();
        }
        let (seen, mut last_window) = (self.observe(group, now), self.last_window);
        advance::advance(group, &seen, &mut last_window, |group| {
            if let Some(success) = self.success(group, now) {
                advance::record_repair(group, self.config.id, success);
            }
            if self.is_start_due(now) {
                self.record_start(group);
            }
            self.update_row(group, now);
            self.update_floor(group);
            self.record_rejection(group);
            self.record_warnings(group);
            self.record_startup_change(group);
            self.record_secret_names(group);
        })
    }

    /// Joins the group, and takes, keeps or frees this member's slot.
    fn update_row(&self, group: &mut Group, now: Duration) {
        let me = self.config.id;
        let (facts, turn) = (self.facts_for_write(group), self.turn(group, now));
        let decision = self.disruption.decide(&facts, self.room(group), turn, now);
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
        let has_left = row.is_fallback && group.failure().is_none();
        if (has_left || row.lacks(group.target)) && self.is_canary(group) {
            group.remove_canary();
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
        let is_fallback = self.has_copy_of(revision) || revision == group.stable;
        let is_witness = if revision == attempt.revision() {
            self.is_witness()
        } else {
            self.current_health() == PriorHealth::Working
        };
        // A program that has only just started with a signaled revision may be about to exit.
        let awaits_result = self.local.start_result.is_none()
            && old.is_some_and(|it| (it.revision, it.outcome) == (revision, Outcome::Signaled));
        let outcome = if self.disruption.is_broken_by_secret(facts) {
            Outcome::Broken
        } else if revision != attempt.revision() || !attempt.has_worked() {
            Outcome::Pending
        } else if self.local.applied == Some(revision) && !awaits_result {
            Outcome::Applied
        } else {
            Outcome::Signaled
        };
        let drain = if is_due(self.long_drain_at(), now) {
            self.local.drain
        } else {
            None
        };
        // The kubelet can stop a container whose program has closed its ports, before any program has run the edit.
        let awaits_start = drain.is_some() && attempt.in_use_since.is_none();
        let mut row = Row {
            revision,
            slot: decision.slot(),
            drain,
            outcome,
            is_unchanged: outcome.has_worked() && self.local.without_effect == Some(revision),
            check: self.local.check,
            secrets: self.local.secrets_id,
            load: self.load(outcome, old),
            role: self.role(revision, now),
            is_fallback,
            disputes_failure: group.failure().is_some()
                && revision == group.target
                && self.copies.is_stable(revision),
            exit_fails: !is_fallback && is_witness && !awaits_start && !self.may_be_crash_looping(),
            restarts: old.and_then(|it| it.restarts),
            template: self.template,
            template_hash: self.config.template_hash,
            settings: self.config.settings,
        };
        let is_updating = (group.rows.values()).any(|it| it.template_hash != row.template_hash);
        let keeps_restarts = match old {
            None => false,
            // A Pod of an earlier release drops the count with each write, and all other members would restore it.
            Some(old) if old.restarts.is_none() => is_updating && old == row,
            // A row that changes in a crash loop would never expire.
            Some(_) => self.is_down(),
        };
        if !keeps_restarts {
            row.restarts = row.restarts.max(Some(self.local.restarts));
        }
        Some(row)
    }

    /// Returns the attempted revision, unless it was rejected and the program still has the previous files.
    fn row_revision(&self, attempt: &Attempt) -> ConfigMapRevisionId {
        match (self.cause(), self.written()) {
            (Some(Cause::Rejected), Some(written)) => written,
            _ => attempt.revision(),
        }
    }
}
