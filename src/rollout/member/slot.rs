//! Decides when a member takes, keeps and frees its slot, and when it needs none.
//!
//! A member has three kinds of [`Need`] that can disrupt its program. Each waits for a slot, unless [`exemption`] lets
//! it proceed without one. A member has at most one slot, which can serve several needs.
//!
//! | Question | Function |
//! |---|---|
//! | Does the need require a slot? | [`exemption`] |
//! | When does the member take a slot? | [`Disruption::take`] |
//! | When does it keep or free the slot? | [`Disruption::keep_or_free`] |
//! | May the need proceed now? | [`Disruption::permits`] |
//!
//! The slot itself is a field of the member's row, and counts only once the member has observed it there. The row is
//! authoritative, because the other members remove a slot whose row has not changed for `rollout-timeout` and one
//! stability window, plus the time that a stopping program may take, even if its holder is still running. That limits
//! every decision to keep a slot. They also remove the row of a deleted Pod.
//! [`Disruption`] records only what the row lacks: why the slot is held, and since when.
//!
//! Every function here is pure. Its inputs are the time and the values in [`facts`]. The rules use these terms:
//!
//! | Term | Meaning |
//! |---|---|
//! | down | The program is not healthy, or the Pod is not available. |
//! | window, timeout | `stability-window` and `rollout-timeout`. Their defaults are 30 seconds and 5 minutes. |
//! | `room.has_slot` | Fewer other members hold a slot than the budget, `rollout-max-unavailable`, allows. |
//! | `room.can_spare()` | At most the budget is unavailable if this member restarts, or this member is down anyway. |
//! | suspect | The program shows a sign of an error that would fail the edit, but that is not conclusive yet. |
//! | released | The member has sent a write that frees its slot, so it must not use the slot that it still observes. |
//! | floor | The number of Pods that worked when a member began to load a Secret. While fewer work, the others wait. |

pub(super) mod facts;
#[cfg(test)]
mod tests;

use std::time::Duration;

use self::facts::{Facts, Room, SecretFloor, StateAccess};
use super::state::{ContainerHistory, ReturnRestart};
use super::timer::{is_due, track};
use super::turn::{RELEASE_DELAY, Turn};
use crate::{Cause, ConfigMapRevisionId, MemberHealth, SecretProgress, Slot};

/// How long a member keeps a reload slot while it waits for a restart that the group cannot afford.
/// If the program has reloaded instead, it has passed a health check by then.
const CHECK_DELAY: Duration = Duration::from_secs(3);

/// A change that can disrupt the program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// The member changes to this revision: an edit, a revert, or the fallback after another member's failure.
    /// The member on which an edit fails never waits. It returns first, and then [takes](Take::Recovery) a slot.
    Revision(ConfigMapRevisionId),
    /// A planned restart.
    Restart,
    /// The program loads changed Secrets or watched files.
    Secrets,
}

/// The reason why a need proceeds without a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exemption {
    /// The program has not been healthy in this container, so nothing can be disrupted.
    NeverHealthy,
    /// The user has run `kubesup rollout promote`.
    Promoted,
    /// The member does not work, and the change may be the fix.
    Down,
    /// The member restarts to leave an edit that has failed on it.
    Returning,
    /// The Pod has no endpoint, so it can neither join the group nor receive requests.
    Unlisted,
    /// The state has been unable to provide a slot for `rollout-timeout`.
    Overdue,
    /// The member leaves a failed or reverted edit in a large group that can have no planner.
    Unplanned,
}

/// The reason why a member takes a slot, or uses its slot for another change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Take {
    /// It is the member's turn to change to this revision.
    Revision(ConfigMapRevisionId),
    Restart,
    Secrets,
    /// An edit has failed on this member, or is about to. The slot stops the other members until this member works.
    Recovery,
}

/// The reason why a member keeps its slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// The restart has not ended.
    Restarting,
    /// See [`Take::Recovery`].
    Recovering,
    /// The program has not passed a health check with its new Secrets.
    LoadingSecrets,
    /// The Pod has not been ready for `minReadySeconds`.
    NotReady,
}

/// The reason why a member frees its slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Free {
    /// The program is healthy, and the Pod has been ready for `minReadySeconds`.
    Ready,
    /// The change needs a restart that the group cannot afford. An unavailable member may need the slot.
    RestartUnaffordable,
    /// A Secret has broken the program. The group's floor now stops the other members, and the slot would also delay
    /// their rollbacks and restarts.
    BrokenBySecret,
    /// The revision never reached the program.
    Rejected,
    /// The slot belongs to the previous container, and the program of this container cannot start.
    CannotStart,
    /// The change has not repaired a member that was already down, and that may never recover.
    NotRepaired,
}

/// The slot that the member's next row must have, and the rule that decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlotDecision {
    /// The member has no slot, and takes none.
    None,
    Take(Slot, Take),
    Keep(Slot, Keep),
    Free(Free),
}

impl SlotDecision {
    pub fn slot(self) -> Option<Slot> {
        match self {
            SlotDecision::Take(slot, _) | SlotDecision::Keep(slot, _) => Some(slot),
            SlotDecision::None | SlotDecision::Free(_) => None,
        }
    }
}

/// Why a slot is held, which determines what happens if the member does not become ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// A working member changes its revision or restarts. It keeps the slot, so that the harm does not spread.
    Change,
    /// A working member loads Secrets. If its program fails, it is [broken](Free::BrokenBySecret).
    Secrets,
    /// A member that was already down tries a change. It keeps the slot for [one window](Free::NotRepaired).
    Repair,
}

/// The use of the slot that the member's row shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct HeldSlot {
    purpose: Purpose,
    /// When the member first observed the slot, or last used it for another revision.
    since: Duration,
}

/// The needs that a member has, and the use of its slot. A member can hold a reload slot while its restart still waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Disruption {
    held: Option<HeldSlot>,
    /// Since when a planned restart has been waiting or draining.
    restart_since: Option<Duration>,
    /// Since when a change to the Secrets has been waiting or loading.
    secrets_since: Option<Duration>,
    /// Since when the state has been unable to provide a slot.
    unusable_since: Option<Duration>,
    /// Whether those two needs have [`Exemption::Overdue`].
    is_overdue: bool,
}

/// Returns why a need may proceed without a slot, or `None` if it needs one.
pub fn exemption(need: Need, facts: &Facts, is_overdue: bool) -> Option<Exemption> {
    if facts.history == ContainerHistory::New {
        return Some(Exemption::NeverHealthy);
    }
    let is_promoted = match need {
        Need::Revision(revision) => facts.promoted == Some(revision),
        Need::Restart | Need::Secrets => facts.promoted.is_some(),
    };
    if is_promoted {
        return Some(Exemption::Promoted);
    }
    let is_failing = facts.health == MemberHealth::Failing;
    match need {
        Need::Revision(revision) if facts.unplanned_return == Some(revision) => {
            Some(Exemption::Unplanned)
        }
        Need::Restart if facts.unplanned_return.is_some() => Some(Exemption::Unplanned),
        Need::Restart | Need::Secrets if is_overdue => Some(Exemption::Overdue),
        Need::Restart if !facts.is_listed => Some(Exemption::Unlisted),
        Need::Restart if facts.returning == Some(ReturnRestart::Immediately) => {
            Some(Exemption::Returning)
        }
        // A member that is down can still be part of a quorum, so it uses a slot whenever it can get one.
        Need::Revision(_) | Need::Restart => {
            let is_stuck = if facts.is_group_missing {
                // Only a member that has been available can create the group.
                is_failing || facts.has_never_been_available()
            } else {
                is_failing && facts.access != StateAccess::Usable
            };
            is_stuck.then_some(Exemption::Down)
        }
        Need::Secrets => {
            // A member that is down only for a restart or an edit works again afterward.
            let is_changing = facts.slot.is_some() || facts.wants_restart;
            (is_failing || (facts.is_down() && !is_changing)).then_some(Exemption::Down)
        }
    }
}

// Taking, keeping and freeing the slot.
impl Disruption {
    /// Returns the slot for the member's next row. `turn` is a revision to which the group lets the member change.
    pub fn decide(
        &self,
        facts: &Facts,
        room: Room,
        turn: Option<Turn>,
        now: Duration,
    ) -> SlotDecision {
        if let Some((slot, reason)) = self.take(facts, room, turn, now) {
            return SlotDecision::Take(slot, reason);
        }
        match facts.slot {
            Some(slot) => self.keep_or_free(slot, facts, now),
            None => SlotDecision::None,
        }
    }

    /// Returns the slot that the member takes now. The first rule that applies decides.
    fn take(
        &self,
        facts: &Facts,
        room: Room,
        turn: Option<Turn>,
        now: Duration,
    ) -> Option<(Slot, Take)> {
        if let Some(turn) = turn
            && let Some(slot) = slot_for_revision(turn, facts, room)
        {
            return Some((slot, Take::Revision(turn.revision())));
        }
        // The slots of a recovery can exceed the budget.
        if facts.wants_restart && facts.slot != Some(Slot::Restart) {
            if is_returning(facts, now) && facts.returning == Some(ReturnRestart::Immediately) {
                return Some((Slot::Restart, Take::Recovery));
            }
            if self.may_take_restart(facts, room, now) {
                return Some((Slot::Restart, Take::Restart));
            }
        }
        if facts.slot.is_some() {
            return None;
        }
        if is_returning(facts, now) || facts.is_suspect {
            return Some((Slot::Reload, Take::Recovery));
        }
        if self.awaits_secret_slot(facts) && is_due(self.secrets_due_at(), now) && room.has_slot {
            return Some((Slot::Reload, Take::Secrets));
        }
        None
    }

    fn may_take_restart(&self, facts: &Facts, room: Room, now: Duration) -> bool {
        // The reload has turned out to need a restart. A member that is ready and loads a Secret has disrupted nothing
        // yet, so its restart is treated as a new one.
        let is_undisturbed =
            facts.secrets == SecretProgress::Loading && facts.ready_since.is_some();
        if facts.slot == Some(Slot::Reload)
            && !is_undisturbed
            && room.has_restart_slot
            && room.can_spare(facts)
        {
            return true;
        }
        if self.exemption(Need::Restart, facts).is_some() {
            return false;
        }
        // The controller deletes the next Pod as soon as all Pods are available, so a restart waits for an update.
        let is_safe = facts.is_down() || (room.can_spare(facts) && !room.is_updating);
        // A member that has loaded a Secret keeps its slot while it waits for this member to become available.
        let is_awaited = facts.is_down() && facts.floor != SecretFloor::None;
        let has_room = room.has_slot || (is_awaited && room.has_restart_slot);
        if is_safe && has_room {
            return true;
        }
        // After the timeout, the members restart one at a time, even if too few are available.
        // An edit that is not on disk yet can wait indefinitely.
        let can_wait = !facts.is_written
            && facts.secrets == SecretProgress::Settled
            && !facts.could_lead_with_failed_edit;
        !can_wait && is_due(self.wait_ends_at(facts), now) && room.is_empty
    }

    /// Decides about the slot that the member holds. The first rule that applies decides.
    fn keep_or_free(&self, slot: Slot, facts: &Facts, now: Duration) -> SlotDecision {
        if slot == Slot::Restart && facts.wants_restart && !facts.has_released {
            return SlotDecision::Keep(slot, Keep::Restarting);
        }
        if is_returning(facts, now) || facts.is_suspect {
            return SlotDecision::Keep(slot, Keep::Recovering);
        }
        let is_ready = facts.ready_since.is_some();
        if slot == Slot::Reload
            && facts.wants_restart
            && !is_ready
            && is_due(check_ends_at(facts), now)
        {
            return SlotDecision::Free(Free::RestartUnaffordable);
        }
        if self.is_broken_by_secret(facts) {
            if facts.wants_restart {
                return SlotDecision::Keep(slot, Keep::Restarting);
            }
            // An edit that is not on disk yet may still turn out to need a restart.
            if facts.is_written {
                return SlotDecision::Free(Free::BrokenBySecret);
            }
        }

        // The restart of a ready member is over, and the group may not be able to afford another one.
        let kept = if is_ready { Slot::Reload } else { slot };
        let can_be_harmed = self.protects_working_member() || !facts.is_down();
        let is_loading = facts.secrets == SecretProgress::Loading && can_be_harmed;
        if is_loading || self.awaits_secret_slot(facts) {
            return SlotDecision::Keep(kept, Keep::LoadingSecrets);
        }
        if is_due(min_ready_at(facts), now) {
            return SlotDecision::Free(Free::Ready);
        }
        if slot == Slot::Reload && facts.error == Some(Cause::Rejected) {
            return SlotDecision::Free(Free::Rejected);
        }
        let is_new = facts.history == ContainerHistory::New;
        if is_new && facts.has_failed_start {
            return SlotDecision::Free(Free::CannotStart);
        }
        if self.purpose() == Some(Purpose::Repair) {
            // An error before the restart says nothing about the change.
            let awaits_restart = slot == Slot::Restart && !is_new;
            let has_failed = facts.error.is_some() && !awaits_restart;
            if has_failed || is_due(self.repair_ends_at(facts), now) {
                return SlotDecision::Free(Free::NotRepaired);
            }
        }
        SlotDecision::Keep(kept, Keep::NotReady)
    }

    /// Returns when a change to the Secrets may take a slot. Its Pod template may not have arrived before then.
    fn secrets_due_at(&self) -> Option<Duration> {
        self.secrets_since?.checked_add(RELEASE_DELAY)
    }

    /// Returns when the planned restart or the Secret has waited for `rollout-timeout`.
    fn wait_ends_at(&self, facts: &Facts) -> Option<Duration> {
        let since = self.restart_since.into_iter().chain(self.secrets_since);
        since.min()?.checked_add(facts.settings.timeout)
    }

    /// Returns when a slot with [`Purpose::Repair`] ends.
    fn repair_ends_at(&self, facts: &Facts) -> Option<Duration> {
        let held = self.held?;
        held.since.checked_add(facts.settings.stability_window)
    }
}

/// Returns the slot with which the member may change to the revision of its turn.
fn slot_for_revision(turn: Turn, facts: &Facts, room: Room) -> Option<Slot> {
    let revision = match turn {
        // The slot can exceed the budget, because another holder may be waiting for the stable revision to work.
        Turn::Retry { .. } => return Some(Slot::Restart),
        Turn::Change { revision, .. } => revision,
    };
    if !room.has_slot {
        return None;
    }
    // A restart that has begun continues, so the other members must still count it.
    if facts.usable_slot() == Some(Slot::Restart) || facts.needs_restart_slot(revision) {
        return room.can_spare(facts).then_some(Slot::Restart);
    }
    Some(Slot::Reload)
}

/// Returns whether the member has left a failed edit, and the group still waits for its recovery.
fn is_returning(facts: &Facts, now: Duration) -> bool {
    facts.returning.is_some() && !is_due(return_ends_at(facts), now)
}

fn return_ends_at(facts: &Facts) -> Option<Duration> {
    facts.attempt_since?.checked_add(facts.settings.timeout)
}

/// Returns when a program that has reloaded the attempted revision has had time for a health check.
fn check_ends_at(facts: &Facts) -> Option<Duration> {
    facts.attempt_since?.checked_add(CHECK_DELAY)
}

/// Returns when the workload's controller would count the Pod as available.
fn min_ready_at(facts: &Facts) -> Option<Duration> {
    facts.ready_since?.checked_add(facts.min_ready)
}

// Using the slot.
impl Disruption {
    /// Returns whether the need may proceed now, with the slot that the member has observed or without one.
    pub fn permits(&self, need: Need, facts: &Facts) -> bool {
        let has_slot = match (need, facts.usable_slot()) {
            (_, None) => false,
            (Need::Revision(revision), Some(slot)) => {
                let is_sufficient = slot == Slot::Restart || !facts.needs_restart_slot(revision);
                facts.row_revision == Some(revision) && is_sufficient
            }
            (Need::Restart, Some(slot)) => slot == Slot::Restart,
            // The state must record how many Pods worked before.
            (Need::Secrets, Some(_)) => {
                facts.floor == SecretFloor::Met && !facts.update_holds_secrets
            }
        };
        has_slot || self.exemption(need, facts).is_some()
    }

    fn exemption(&self, need: Need, facts: &Facts) -> Option<Exemption> {
        exemption(need, facts, self.is_overdue)
    }

    /// Returns whether a change to the Secrets waits for nothing but a slot.
    pub fn awaits_secret_slot(&self, facts: &Facts) -> bool {
        facts.secrets == SecretProgress::Waiting
            && self.exemption(Need::Secrets, facts).is_none()
            && facts.floor != SecretFloor::Missed
            && !facts.update_holds_secrets
    }

    /// Returns whether the program worked until it loaded a Secret, and has not recovered.
    pub fn is_broken_by_secret(&self, facts: &Facts) -> bool {
        let breaks_now = self.purpose() == Some(Purpose::Secrets)
            && facts.secrets == SecretProgress::Loading
            && facts.health == MemberHealth::Failing;
        let stays_broken = facts.is_row_broken && facts.health != MemberHealth::Healthy;
        facts.floor != SecretFloor::None && (breaks_now || stays_broken)
    }

    pub fn holds_slot(&self) -> bool {
        self.held.is_some()
    }

    /// Returns whether the member holds a slot, and worked before the change that the slot is for.
    pub fn protects_working_member(&self) -> bool {
        matches!(self.purpose(), Some(Purpose::Change | Purpose::Secrets))
    }

    fn purpose(&self) -> Option<Purpose> {
        self.held.map(|held| held.purpose)
    }
}

// Recording the needs and the purpose of the slot.
impl Disruption {
    /// Follows the member's row and the service's reports.
    pub fn track(&mut self, facts: &Facts, now: Duration) {
        let has_secrets = facts.secrets != SecretProgress::Settled;
        track(&mut self.restart_since, facts.wants_restart, now);
        track(&mut self.secrets_since, has_secrets, now);
        let is_unusable = facts.access != StateAccess::Usable;
        track(&mut self.unusable_since, is_unusable, now);
        self.is_overdue &= facts.wants_restart || has_secrets;
        self.held = facts.slot.map(|_| HeldSlot {
            purpose: self.next_purpose(facts),
            since: self.held.map_or(now, |held| held.since),
        });
    }

    fn next_purpose(&self, facts: &Facts) -> Purpose {
        let admits_secrets =
            facts.secrets == SecretProgress::Waiting && self.permits(Need::Secrets, facts);
        let begins_restart = facts.wants_restart && self.permits(Need::Restart, facts);
        let was_working = match self.purpose() {
            // The edit that a member is trying may be the reason why it is down.
            None => !facts.is_down() || facts.can_fail_target,
            Some(Purpose::Change | Purpose::Secrets) => true,
            // A Secret or a restart can reuse the slot with which the member has recovered.
            Some(Purpose::Repair) => !facts.is_down() && (admits_secrets || begins_restart),
        };
        let tests_secrets = if self.purpose() == Some(Purpose::Secrets) {
            facts.secrets != SecretProgress::Settled
        } else {
            // A Secret cannot have broken a program that was already failing.
            (admits_secrets || facts.secrets == SecretProgress::Loading)
                && facts.health != MemberHealth::Failing
        };
        if !was_working {
            Purpose::Repair
        } else if tests_secrets {
            Purpose::Secrets
        } else {
            Purpose::Change
        }
    }

    /// Records that the member uses its slot, if it has one, for another revision.
    pub fn begin_revision(&mut self, was_working: bool, now: Duration) {
        let Some(held) = &mut self.held else {
            return;
        };
        held.since = now;
        if !was_working {
            held.purpose = Purpose::Repair;
        } else if held.purpose == Purpose::Repair {
            held.purpose = Purpose::Change;
        }
    }

    /// Grants [`Exemption::Overdue`] if its time has come. Returns whether it did.
    pub fn time_out(&mut self, facts: &Facts, now: Duration) -> bool {
        let has_timed_out = is_due(self.overdue_at(facts), now);
        self.is_overdue |= has_timed_out;
        has_timed_out
    }

    /// Returns when a restart or a Secret proceeds, because the state cannot provide a slot.
    ///
    /// Only the time without a usable state counts. Before that, the group may have held the need back on purpose.
    /// Members time out one window after another, because they usually start waiting together.
    fn overdue_at(&self, facts: &Facts) -> Option<Duration> {
        let StateAccess::Unusable { rank } = facts.access else {
            return None;
        };
        let restart_waits = facts.wants_restart && !self.permits(Need::Restart, facts);
        let secrets_wait = facts.secrets == SecretProgress::Waiting
            && !self.permits(Need::Secrets, facts)
            && !facts.update_holds_secrets;
        if !restart_waits && !secrets_wait {
            return None;
        }
        let delay = facts.settings.stability_window.saturating_mul(rank);
        let unusable_for_timeout_at = self.unusable_since?.checked_add(facts.settings.timeout)?;
        let timeout_at = self.wait_ends_at(facts)?.max(unusable_for_timeout_at);
        timeout_at.checked_add(delay)
    }

    /// Returns the times at which a decision in this file can change without an input.
    pub fn deadlines(&self, facts: &Facts) -> impl Iterator<Item = Duration> + use<> {
        let check_ends_at = if facts.wants_restart {
            check_ends_at(facts)
        } else {
            None
        };
        let deadlines = [
            self.secrets_due_at(),
            self.wait_ends_at(facts),
            self.repair_ends_at(facts),
            self.overdue_at(facts),
            facts.returning.and(return_ends_at(facts)),
            check_ends_at,
            min_ready_at(facts),
        ];
        deadlines.into_iter().flatten()
    }
}
