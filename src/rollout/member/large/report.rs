//! Derives the report of a member of a large group.
//!
//! The rules of the slot are those of a small group. A permit only replaces the [`Room`] that they would compute from
//! the other members' rows.

use std::time::Duration;

use crate::large::{Access, Goal, Permit, Report};
use crate::member::fail::shorten;
use crate::member::slot::facts::Room;
use crate::member::slot::{SlotDecision, Take};
use crate::member::timer::is_due;
use crate::member::turn::Turn;
use crate::member::{ContainerHistory, Member};
use crate::{ConfigMapRevisionId, Group, RolloutPhase, Row, SecretProgress, Stage};

impl Member {
    /// Returns what the member wants its shard to contain, or `None` if it has no use for a shard.
    pub(super) fn goal(&self, now: Duration) -> Option<Goal> {
        if !self.is_large() {
            return self.wants_to_enlarge().then_some(Goal::Probe);
        }
        if self.local.terminating {
            return Some(Goal::Leave);
        }
        let (Some(group), false) = (self.group(), self.is_uninformed()) else {
            return Some(Goal::Read);
        };
        let (facts, turn) = (self.facts(), self.turn_in_wave(group, now));
        let return_turn = turn.filter(|it| self.edit_of(*it).is_none());
        let room = self.room(group);
        let held = self.disruption.decide(&facts, room, return_turn, now);

        let wave = self.large.reporter.wave(self.client.state());
        if let (Some((wave, mark)), false) = (wave, takes_slot(held))
            && let Some(decision) = self.take_with(wave.permit, turn, now)
            && let Some(report) = self.report(group, decision, now)
        {
            return Some(Goal::Slot(report, mark, wave.permit.access));
        }
        let wants = self.wants(group, now);
        // A member joins when it has been healthy, or for a retry.
        let joins =
            self.row().is_some() || self.history > ContainerHistory::New || !wants.is_empty();
        let (Some(mut report), true) = (self.report(group, held, now), joins) else {
            return Some(Goal::Read);
        };
        // To report a want gives up the slot, and the service may be about to use it.
        let uses_slot =
            facts.usable_slot().is_some() && (self.may_restart() || self.admits_secrets());
        if !takes_slot(held) && !uses_slot {
            report.wants = wants;
            // Nearly every member waits for this permit, so reporting it would add a write for each of them.
            let is_rolling_out = group.phase() == RolloutPhase::Progressing;
            (report.wants)
                .retain(|it| !(is_rolling_out && it.edit.is_some() && it.access == Access::Reload));
        }
        Some(Goal::Report(report))
    }

    /// Returns the least permit with which the member would begin an edit, and that for its other needs.
    pub(super) fn wants(&self, group: &Group, now: Duration) -> Vec<Permit> {
        let turn = self.turn_in_wave(group, now);
        let least = |edit: Option<ConfigMapRevisionId>| {
            let accesses = [
                Access::Repair,
                Access::Reload,
                Access::Alone,
                Access::Restart,
            ];
            let mut permits = accesses.into_iter().map(|access| Permit { access, edit });
            permits.find(|permit| match self.take_with(*permit, turn, now) {
                Some(SlotDecision::Take(_, Take::Revision(_))) => true,
                Some(_) => edit.is_none(),
                None => false,
            })
        };
        let edit = turn.and_then(|turn| self.edit_of(turn));
        let for_edit = edit.and_then(|edit| least(Some(edit)));
        for_edit.into_iter().chain(least(None)).collect()
    }

    /// Returns the member's turn if a wave admits it. The planner chooses the canary, and the members that follow it.
    fn turn_in_wave(&self, group: &Group, now: Duration) -> Option<Turn> {
        let mut open = group.clone();
        open.remove_canary();
        self.turn(&open, now)
    }

    /// Returns the edit that a wave must name for this turn, or `None` if the turn is a return.
    fn edit_of(&self, turn: Turn) -> Option<ConfigMapRevisionId> {
        match turn {
            Turn::Change { revision, .. } if self.is_return(revision) => None,
            _ => Some(turn.revision()),
        }
    }

    /// Returns the slot that the member would take with this permit.
    fn take_with(&self, permit: Permit, turn: Option<Turn>, now: Duration) -> Option<SlotDecision> {
        let turn = turn.filter(|it| {
            self.edit_of(*it)
                .is_none_or(|edit| Some(edit) == permit.edit)
        });
        let mut facts = self.facts();
        facts.slot = facts.usable_slot();
        let room = Room::of_wave(Some(permit.access), &facts, self.is_workload_updating());
        let decision = self.disruption.decide(&facts, room, turn, now);
        takes_slot(decision).then_some(decision)
    }

    /// Returns the report for a decision about the slot, or `None` if the member has no revision.
    fn report(&self, group: &Group, decision: SlotDecision, now: Duration) -> Option<Report> {
        let old = self.large.reporter.confirmed();
        let mut row = self.next_row(group, decision, &self.facts(), now)?;
        // The end of a rollout would otherwise make every member write. Readers derive these fields from the stage.
        if let Some(old) = old.filter(|old| old.row.exit_fails && row.is_fallback) {
            let unchanged = Row {
                is_fallback: false,
                exit_fails: true,
                ..row
            };
            if unchanged == old.row && !group.can_fail(row.revision) {
                row = unchanged;
            }
        }
        let is_verified = if group.is_in_trial() && row.revision == group.target {
            self.attempted() == Some(group.target)
                && self.has_passed_window(now)
                && !self.is_workload_updating()
        } else {
            // The end of the trial is not worth a write either.
            old.is_some_and(|old| old.is_verified && old.row == row)
        };
        let warnings = if self.written() == Some(row.revision) {
            self.local.warnings.iter().map(|it| shorten(it)).collect()
        } else {
            Vec::new()
        };
        let waves = self.waves()?;
        let round = match old {
            Some(old) if old.row.revision == row.revision && !group.can_fail(row.revision) => {
                old.round
            }
            _ => waves.round,
        };
        Some(Report {
            round,
            is_verified,
            has_untested_secrets: self.has_untested_secrets(row, now),
            needs_peers: self.local.needs_peers,
            rejection: self.rejection_of(row, old.map(|it| (it.row, it.rejection.as_ref()))),
            warnings,
            startup_change: self.startup_change(row.revision),
            secret_names: self.local.secret_names.to_vec(),
            ..Report::new(waves.era, row)
        })
    }

    /// See [`Report::has_untested_secrets`].
    fn has_untested_secrets(&self, row: Row, now: Duration) -> bool {
        let begins =
            row.slot.is_some() && self.local.secrets != SecretProgress::Settled && !self.is_down();
        let had = (self.large.reporter.confirmed()).is_some_and(|it| it.has_untested_secrets);
        begins || (had && (row.slot.is_some() || !is_due(self.secrets_tested_at(), now)))
    }

    /// Records the last moment at which the Secrets in the report were not known to work.
    pub(super) fn track_secrets(&mut self, now: Duration) {
        let report = self.large.reporter.confirmed();
        if !report.is_some_and(|it| it.has_untested_secrets) {
            self.large.loaded_secrets_at = None;
        } else if report.is_some_and(|it| it.row.slot.is_some())
            || self.large.loaded_secrets_at.is_none()
        {
            self.large.loaded_secrets_at = Some(now);
        }
    }

    /// Returns when the Pod has been ready for a stability window since it loaded its Secrets.
    pub(super) fn secrets_tested_at(&self) -> Option<Duration> {
        let since = self.large.loaded_secrets_at?.max(self.ready_since()?);
        since.checked_add(self.config.settings.stability_window)
    }

    /// Returns whether another member or the next container must learn of this report soon.
    pub(super) fn is_urgent(&self, report: &Report) -> bool {
        let (Some(old), Some(group)) = (self.large.reporter.confirmed(), self.group()) else {
            // A new Pod reports before it is available, so that the planner does not wait for it.
            return self.history < ContainerHistory::StayedReady || report.row.slot.is_some();
        };
        let (old, new) = (old.row, report.row);
        (old.slot, old.drain) != (new.slot, new.drain)
            || (old.revision != new.revision && group.stage != Stage::Promoted)
            || (old.exit_fails != new.exit_fails && group.can_fail(new.revision))
    }
}

/// Returns whether the decision needs room. The slot of a recovery needs none, and permits nothing.
fn takes_slot(decision: SlotDecision) -> bool {
    matches!(decision, SlotDecision::Take(_, reason) if reason != Take::Recovery)
}
