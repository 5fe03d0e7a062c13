//! Tests each rule of the slot. Each row changes the facts of a working member in a working group of four.

use std::time::Duration;

use super::facts::{Capacity, Facts, SecretFloor, StateAccess};
use super::{
    Disruption, Exemption, Free, HeldSlot, Keep, Need, Purpose, SlotDecision, Take, exemption,
};
use crate::MemberHealth::{Failing, Healthy, Starting};
use crate::SecretProgress::{Loading, Settled, Waiting};
use crate::Slot::{Reload, Restart};
use crate::member::state::{ContainerHistory, ReturnRestart};
use crate::member::turn::Turn;
use crate::tests::{SETTINGS, assert_table, config_maps};
use crate::{Cause, ConfigMapRevisionId, Slot};

/// The inputs of a decision. Every condition began at the time zero.
#[derive(Clone, Copy)]
struct Case {
    facts: Facts,
    capacity: Capacity,
    is_updating: bool,
    turn: Option<Turn>,
    purpose: Purpose,
    /// The current time in seconds.
    now: u64,
}

fn edit() -> ConfigMapRevisionId {
    config_maps("web", "edit").id()
}

fn other_edit() -> ConfigMapRevisionId {
    config_maps("web", "other edit").id()
}

impl Default for Case {
    fn default() -> Case {
        Case {
            facts: Facts {
                settings: SETTINGS,
                min_ready: Duration::ZERO,
                history: ContainerHistory::StayedReady,
                health: Healthy,
                is_listed: true,
                is_available: true,
                has_failed_start: false,
                update_holds_secrets: false,
                wants_restart: false,
                secrets: Settled,
                needs_restart: None,
                could_lead_with_failed_edit: false,
                attempt_since: Some(Duration::ZERO),
                is_written: true,
                ready_since: Some(Duration::ZERO),
                error: None,
                returning: None,
                can_fail_target: false,
                is_suspect: false,
                slot: None,
                has_released: false,
                row_revision: Some(edit()),
                is_row_broken: false,
                access: StateAccess::Usable,
                is_group_missing: false,
                promoted: None,
                floor: SecretFloor::None,
                unplanned_return: None,
            },
            capacity: Capacity {
                replicas: 4,
                budget: 1,
                other_slots: 0,
                other_restarts: 0,
                other_serving: 3,
            },
            is_updating: false,
            turn: None,
            purpose: Purpose::Change,
            now: 10,
        }
    }
}

impl Case {
    fn at(&mut self, seconds: u64) -> &mut Case {
        self.now = seconds;
        self
    }

    fn with(&mut self, change: impl FnOnce(&mut Facts)) -> &mut Case {
        change(&mut self.facts);
        self
    }

    fn has_turn(&mut self) -> &mut Case {
        self.turn = Some(Turn::Change {
            revision: edit(),
            is_canary: false,
        });
        self
    }

    fn wants_restart(&mut self) -> &mut Case {
        self.with(|it| it.wants_restart = true)
    }

    fn holds(&mut self, slot: Slot, purpose: Purpose) -> &mut Case {
        self.purpose = purpose;
        self.with(|it| it.slot = Some(slot))
    }

    /// The program has not passed a health check with the attempted revision yet.
    fn is_pending(&mut self) -> &mut Case {
        self.with(|it| it.ready_since = None)
    }

    fn is_unavailable(&mut self) -> &mut Case {
        self.is_pending().with(|it| it.is_available = false)
    }

    fn fails(&mut self) -> &mut Case {
        self.is_unavailable()
            .with(|it| (it.health, it.error) = (Failing, Some(Cause::Health)))
    }

    fn lacks_access(&mut self) -> &mut Case {
        self.with(|it| it.access = StateAccess::Unusable { rank: 2 })
    }

    fn peer_holds(&mut self, slot: Slot) -> &mut Case {
        self.capacity.other_slots += 1;
        if slot == Restart {
            self.capacity.other_restarts += 1;
            self.capacity.other_serving -= 1;
        }
        self
    }

    fn peer_is_down(&mut self) -> &mut Case {
        self.capacity.other_serving -= 1;
        self
    }

    fn disruption(&self) -> Disruption {
        let mut disruption = Disruption::default();
        disruption.track(&self.facts, Duration::ZERO);
        disruption.held = self.facts.slot.map(|_| HeldSlot {
            purpose: self.purpose,
            since: Duration::ZERO,
        });
        disruption
    }

    /// Returns the decision. Also asserts that each earlier change of the decision has a deadline.
    fn decide(&self) -> SlotDecision {
        let disruption = self.disruption();
        let decide_at = |seconds| {
            let now = Duration::from_secs(seconds);
            disruption.decide(
                &self.facts,
                self.capacity.room(self.is_updating),
                self.turn,
                now,
            )
        };
        for seconds in (1..=self.now).filter(|it| decide_at(*it) != decide_at(it - 1)) {
            let mut deadlines = disruption.deadlines(&self.facts);
            let has_deadline = deadlines.any(|at| at == Duration::from_secs(seconds));
            assert!(has_deadline, "no deadline at {seconds} s");
        }
        decide_at(self.now)
    }
}

#[test]
#[rustfmt::skip]
fn exemptions_depend_on_need() {
    use Exemption::{Down, NeverHealthy, Promoted, Returning, Unlisted, Unplanned};
    let needs = [Need::Revision(edit()), Need::Restart, Need::Secrets];
    assert_table::<Case, _>(|case| needs.map(|need| exemption(need, &case.facts, false)), &[
        ("working", |_| {}, [None; 3]),
        ("never healthy", |c| c.facts.history = ContainerHistory::New, [Some(NeverHealthy); 3]),
        ("promoted", |c| c.facts.promoted = Some(edit()), [Some(Promoted); 3]),
        ("another edit promoted", |c| c.facts.promoted = Some(other_edit()), [None, Some(Promoted), Some(Promoted)]),
        ("no endpoint", |c| c.facts.is_listed = false, [None, Some(Unlisted), None]),
        ("return without a planner", |c| c.facts.unplanned_return = Some(edit()), [Some(Unplanned), Some(Unplanned), None]),
        ("another return without a planner", |c| c.facts.unplanned_return = Some(other_edit()), [None, Some(Unplanned), None]),
        ("returning", |c| c.facts.returning = Some(ReturnRestart::Immediately), [None, Some(Returning), None]),
        ("returning after bad health", |c| c.facts.returning = Some(ReturnRestart::WithSlot), [None; 3]),
        ("failing", |c| _ = c.fails(), [None, None, Some(Down)]),
        ("failing, without access", |c| _ = c.fails().lacks_access(), [Some(Down); 3]),
        ("working, without access", |c| _ = c.lacks_access(), [None; 3]),
        ("unavailable, without access", |c| _ = c.is_unavailable().lacks_access(), [None, None, Some(Down)]),
        ("unavailable for a restart", |c| _ = c.is_unavailable().wants_restart(), [None; 3]),
        ("unavailable with a slot", |c| _ = c.is_unavailable().holds(Reload, Purpose::Change), [None; 3]),
        ("unavailable while it frees its slot",
            |c| c.is_unavailable().holds(Reload, Purpose::Change).facts.has_released = true,
            [None; 3]),
        ("failing with a slot", |c| _ = c.fails().holds(Reload, Purpose::Change), [None, None, Some(Down)]),
        ("working, without a group", |c| c.facts.is_group_missing = true, [None; 3]),
        ("failing, without a group", |c| c.fails().facts.is_group_missing = true, [Some(Down); 3]),
        ("unavailable, without a group", |c| c.is_unavailable().facts.is_group_missing = true, [None, None, Some(Down)]),
        ("no endpoint, without a group",
            |c| _ = c.is_unavailable().with(|it| (it.is_listed, it.is_group_missing, it.history) = (false, true, ContainerHistory::Healthy)),
            [None, Some(Unlisted), Some(Down)]),
        ("never available, without a group",
            |c| _ = c.is_unavailable().with(|it| (it.is_group_missing, it.history) = (true, ContainerHistory::Healthy)),
            [Some(Down); 3]),
    ]);
}

#[test]
#[rustfmt::skip]
fn revision_takes_slot_within_budget() {
    let take = |slot| SlotDecision::Take(slot, Take::Revision(edit()));
    let none = SlotDecision::None;
    assert_table(Case::decide, &[
        ("no turn", |_| {}, none),
        ("turn", |c| _ = c.has_turn(), take(Reload)),
        ("budget exhausted", |c| _ = c.has_turn().peer_holds(Reload), none),
        ("budget of two", |c| c.has_turn().peer_holds(Reload).capacity.budget = 2, take(Reload)),
        ("reload, peer down", |c| _ = c.has_turn().peer_is_down(), take(Reload)),
        ("restart", |c| c.has_turn().facts.needs_restart = Some(edit()), take(Restart)),
        ("restart, peer down", |c| c.has_turn().peer_is_down().facts.needs_restart = Some(edit()), none),
        ("restart, both down", |c| c.has_turn().peer_is_down().fails().facts.needs_restart = Some(edit()), take(Restart)),
        ("during a restart", |c| _ = c.has_turn().holds(Restart, Purpose::Change), take(Restart)),
        ("after a restart", |c| c.has_turn().holds(Restart, Purpose::Change).facts.has_released = true, take(Reload)),
        ("retry, budget exhausted",
            |c| c.peer_holds(Restart).turn = Some(Turn::Retry { revision: edit(), is_canary: true }),
            take(Restart)),
    ]);
}

#[test]
#[rustfmt::skip]
fn restart_takes_slot_if_enough_members_are_available() {
    let (take, none) = (SlotDecision::Take(Restart, Take::Restart), SlotDecision::None);
    assert_table(Case::decide, &[
        ("all available", |c| _ = c.wants_restart(), take),
        ("budget exhausted", |c| _ = c.wants_restart().peer_holds(Reload), none),
        ("peer down", |c| _ = c.wants_restart().peer_is_down().at(299), none),
        ("both down", |c| _ = c.wants_restart().peer_is_down().fails(), take),
        ("rolling update", |c| c.wants_restart().is_updating = true, none),
        ("exempt", |c| c.wants_restart().facts.promoted = Some(edit()), none),
        ("timeout", |c| _ = c.wants_restart().peer_is_down().at(300), take),
        ("timeout, peer has a slot", |c| _ = c.wants_restart().peer_holds(Restart).at(300), none),
        ("timeout, edit not on disk", |c| c.wants_restart().peer_is_down().at(300).facts.is_written = false, none),
        ("timeout, a failed edit could be promoted",
            |c| _ = c.wants_restart().peer_is_down().at(300).with(|it| (it.is_written, it.could_lead_with_failed_edit) = (false, true)),
            take),
        ("timeout, Secret not on disk",
            |c| _ = c.wants_restart().peer_is_down().at(300).with(|it| (it.is_written, it.secrets) = (false, Loading)),
            take),
        ("down, budget exhausted", |c| _ = c.wants_restart().fails().peer_holds(Reload), none),
        ("down, peer waits with a Secret",
            |c| c.wants_restart().fails().peer_holds(Reload).facts.floor = SecretFloor::Missed,
            take),
        ("reload slot, peer returns",
            |c| _ = c.wants_restart().is_pending().holds(Reload, Purpose::Change).peer_holds(Reload),
            take),
        ("reload slot for a Secret, rolling update",
            |c| c.wants_restart().holds(Reload, Purpose::Secrets).with(|it| it.secrets = Loading).is_updating = true,
            SlotDecision::Keep(Reload, Keep::LoadingSecrets)),
    ]);
}

#[test]
#[rustfmt::skip]
fn secrets_take_slot_after_release_delay() {
    let (take, none) = (SlotDecision::Take(Reload, Take::Secrets), SlotDecision::None);
    assert_table(Case::decide, &[
        ("before the delay", |c| c.at(4).facts.secrets = Waiting, none),
        ("after the delay", |c| c.at(5).facts.secrets = Waiting, take),
        ("budget exhausted", |c| c.peer_holds(Reload).facts.secrets = Waiting, none),
        ("below the floor", |c| _ = c.with(|it| (it.secrets, it.floor) = (Waiting, SecretFloor::Missed)), none),
        ("being replaced", |c| _ = c.with(|it| (it.secrets, it.update_holds_secrets) = (Waiting, true)), none),
        ("exempt", |c| c.fails().facts.secrets = Waiting, none),
    ]);
}

#[test]
#[rustfmt::skip]
fn recovery_takes_slot_beyond_budget() {
    fn returns(case: &mut Case, restart: ReturnRestart) -> &mut Case {
        case.peer_holds(Restart).fails().with(|it| it.returning = Some(restart))
    }
    let take = |slot| SlotDecision::Take(slot, Take::Recovery);
    assert_table(Case::decide, &[
        ("reload", |c| _ = returns(c, ReturnRestart::Immediately).at(299), take(Reload)),
        ("restart", |c| _ = returns(c, ReturnRestart::Immediately).wants_restart(), take(Restart)),
        ("restart after bad health", |c| _ = returns(c, ReturnRestart::WithSlot).wants_restart(), take(Reload)),
        ("timeout", |c| _ = returns(c, ReturnRestart::Immediately).at(300), SlotDecision::None),
        ("restart after the timeout", |c| _ = returns(c, ReturnRestart::Immediately).wants_restart().at(300), SlotDecision::None),
        ("suspect", |c| c.peer_holds(Restart).facts.is_suspect = true, take(Reload)),
    ]);
}

#[test]
#[rustfmt::skip]
fn working_member_keeps_slot_until_ready() {
    use SlotDecision::{Free as Frees, Keep as Keeps};
    fn holds(case: &mut Case, slot: Slot) -> &mut Case {
        case.holds(slot, Purpose::Change)
    }
    assert_table(Case::decide, &[
        ("ready", |c| _ = holds(c, Reload), Frees(Free::Ready)),
        ("not ready", |c| _ = holds(c, Reload).is_pending(), Keeps(Reload, Keep::NotReady)),
        ("failing for long", |c| _ = holds(c, Restart).fails().at(400), Keeps(Restart, Keep::NotReady)),
        ("before minReadySeconds",
            |c| holds(c, Restart).at(19).facts.min_ready = Duration::from_secs(20),
            Keeps(Reload, Keep::NotReady)),
        ("after minReadySeconds", |c| holds(c, Restart).at(20).facts.min_ready = Duration::from_secs(20), Frees(Free::Ready)),
        ("restarting", |c| _ = holds(c, Restart).wants_restart().peer_is_down(), Keeps(Restart, Keep::Restarting)),
        ("another restart after the release", |c| holds(c, Restart).wants_restart().facts.has_released = true, Frees(Free::Ready)),
        ("another restart after the release, not ready",
            |c| holds(c, Restart).is_pending().wants_restart().facts.has_released = true,
            Keeps(Restart, Keep::NotReady)),
        ("an earlier start has failed", |c| holds(c, Restart).is_pending().facts.has_failed_start = true, Keeps(Restart, Keep::NotReady)),
        ("suspect", |c| holds(c, Reload).facts.is_suspect = true, Keeps(Reload, Keep::Recovering)),
        ("returning",
            |c| holds(c, Restart).is_pending().facts.returning = Some(ReturnRestart::Immediately),
            Keeps(Restart, Keep::Recovering)),
        ("restart unaffordable, before the check",
            |c| _ = holds(c, Reload).is_pending().wants_restart().peer_is_down().at(2),
            Keeps(Reload, Keep::NotReady)),
        ("restart unaffordable",
            |c| _ = holds(c, Reload).is_pending().wants_restart().peer_is_down().at(3),
            Frees(Free::RestartUnaffordable)),
        ("rejected", |c| holds(c, Reload).is_pending().facts.error = Some(Cause::Rejected), Frees(Free::Rejected)),
        ("refused", |c| holds(c, Reload).is_pending().facts.error = Some(Cause::Reload), Keeps(Reload, Keep::NotReady)),
        ("rejected during a restart",
            |c| holds(c, Restart).is_pending().facts.error = Some(Cause::Rejected),
            Keeps(Restart, Keep::NotReady)),
    ]);
}

#[test]
#[rustfmt::skip]
fn secret_keeps_slot_until_result() {
    use SlotDecision::{Free as Frees, Keep as Keeps};
    fn loads(case: &mut Case) -> &mut Case {
        case.holds(Reload, Purpose::Secrets).with(|it| (it.secrets, it.floor) = (Loading, SecretFloor::Met))
    }
    assert_table(Case::decide, &[
        ("admitted", |c| loads(c).facts.secrets = Waiting, Keeps(Reload, Keep::LoadingSecrets)),
        ("loading", |c| _ = loads(c), Keeps(Reload, Keep::LoadingSecrets)),
        ("loading after a restart", |c| loads(c).facts.slot = Some(Restart), Keeps(Reload, Keep::LoadingSecrets)),
        ("loading after a repair", |c| loads(c).purpose = Purpose::Repair, Keeps(Reload, Keep::LoadingSecrets)),
        ("waiting below the floor", |c| _ = loads(c).with(|it| (it.secrets, it.floor) = (Waiting, SecretFloor::Missed)), Frees(Free::Ready)),
        ("loaded", |c| loads(c).facts.secrets = Settled, Frees(Free::Ready)),
        ("broken", |c| _ = loads(c).fails(), Frees(Free::BrokenBySecret)),
        ("failing without a floor", |c| loads(c).fails().facts.floor = SecretFloor::None, Keeps(Reload, Keep::LoadingSecrets)),
        ("broken, and starting again",
            |c| _ = loads(c).is_unavailable().with(|it| (it.is_row_broken, it.health) = (true, Starting)),
            Frees(Free::BrokenBySecret)),
        ("broken, edit not on disk", |c| loads(c).fails().facts.is_written = false, Keeps(Reload, Keep::LoadingSecrets)),
        ("broken, restart waits",
            |c| _ = loads(c).fails().wants_restart().peer_holds(Restart).at(2),
            Keeps(Reload, Keep::Restarting)),
        ("failing before the Secret", |c| loads(c).fails().purpose = Purpose::Change, Keeps(Reload, Keep::LoadingSecrets)),
    ]);
}

#[test]
#[rustfmt::skip]
fn down_member_keeps_slot_for_one_window() {
    use SlotDecision::{Free as Frees, Keep as Keeps};
    fn repairs(case: &mut Case, slot: Slot) -> &mut Case {
        case.holds(slot, Purpose::Repair).is_unavailable()
    }
    assert_table(Case::decide, &[
        ("within the window", |c| _ = repairs(c, Reload).at(29), Keeps(Reload, Keep::NotReady)),
        ("after the window", |c| _ = repairs(c, Reload).at(30), Frees(Free::NotRepaired)),
        ("loading a Secret", |c| repairs(c, Reload).at(30).facts.secrets = Loading, Frees(Free::NotRepaired)),
        ("error", |c| _ = repairs(c, Reload).fails(), Frees(Free::NotRepaired)),
        ("error, with a restart", |c| _ = repairs(c, Restart).fails(), Keeps(Restart, Keep::NotReady)),
        ("error in a new container", |c| repairs(c, Restart).fails().facts.history = ContainerHistory::New, Frees(Free::NotRepaired)),
        ("new container",
            |c| _ = repairs(c, Restart).with(|it| (it.history, it.health) = (ContainerHistory::New, Starting)),
            Keeps(Restart, Keep::NotReady)),
        ("new container that cannot start",
            |c| _ = repairs(c, Restart).with(|it| (it.history, it.has_failed_start) = (ContainerHistory::New, true)),
            Frees(Free::CannotStart)),
    ]);
}

#[test]
#[rustfmt::skip]
fn slot_permits_matching_needs() {
    let needs = [Need::Revision(edit()), Need::Restart, Need::Secrets];
    assert_table::<Case, _>(|case| needs.map(|need| case.disruption().permits(need, &case.facts)), &[
        ("no slot", |c| c.facts.floor = SecretFloor::Met, [false; 3]),
        ("reload slot", |c| _ = c.holds(Reload, Purpose::Change), [true, false, false]),
        ("restart slot", |c| _ = c.holds(Restart, Purpose::Change), [true, true, false]),
        ("slot for another revision", |c| c.holds(Reload, Purpose::Change).facts.row_revision = Some(other_edit()), [false; 3]),
        ("withdrawn revision", |c| c.holds(Reload, Purpose::Change).facts.needs_restart = Some(edit()), [false; 3]),
        ("floor recorded", |c| c.holds(Reload, Purpose::Change).facts.floor = SecretFloor::Met, [true, false, true]),
        ("below the floor", |c| c.holds(Reload, Purpose::Change).facts.floor = SecretFloor::Missed, [true, false, false]),
        ("released", |c| c.holds(Restart, Purpose::Change).facts.has_released = true, [false; 3]),
    ]);
}

#[test]
#[rustfmt::skip]
fn purpose_follows_use_of_slot() {
    use Purpose::{Change, Repair, Secrets};
    fn next(case: &Case, mut disruption: Disruption) -> Option<Purpose> {
        disruption.track(&case.facts, Duration::from_secs(case.now));
        disruption.purpose()
    }
    assert_table::<Case, _>(|case| next(case, Disruption::default()), &[
        ("no slot", |_| {}, None),
        ("working", |c| c.facts.slot = Some(Reload), Some(Change)),
        ("down", |c| c.fails().facts.slot = Some(Reload), Some(Repair)),
        ("down with the edit", |c| _ = c.fails().with(|it| (it.slot, it.can_fail_target) = (Some(Reload), true)), Some(Change)),
    ]);
    assert_table::<Case, _>(|case| next(case, case.disruption()), &[
        ("change fails", |c| _ = c.holds(Reload, Change).fails(), Some(Change)),
        ("Secret follows", |c| c.holds(Reload, Change).facts.secrets = Loading, Some(Secrets)),
        ("Secret follows a failure", |c| c.holds(Reload, Change).fails().facts.secrets = Loading, Some(Change)),
        ("Secret fails", |c| c.holds(Reload, Secrets).fails().facts.secrets = Loading, Some(Secrets)),
        ("Secret has loaded", |c| _ = c.holds(Reload, Secrets), Some(Change)),
        ("repaired", |c| _ = c.holds(Restart, Repair), Some(Repair)),
        ("repaired, and restarts again", |c| _ = c.holds(Restart, Repair).wants_restart(), Some(Change)),
    ]);
}

#[test]
#[rustfmt::skip]
fn need_is_overdue_without_usable_state() {
    let permits_after_timeout = |case: &Case| {
        let mut disruption = case.disruption();
        disruption.time_out(&case.facts, Duration::from_secs(case.now));
        [Need::Revision(edit()), Need::Restart, Need::Secrets].map(|need| disruption.permits(need, &case.facts))
    };
    // Two members go first, and each takes one window.
    assert_table(permits_after_timeout, &[
        ("restart, too early", |c| _ = c.lacks_access().wants_restart().at(359), [false; 3]),
        ("restart", |c| _ = c.lacks_access().wants_restart().at(360), [false, true, true]),
        ("Secret", |c| c.lacks_access().at(360).facts.secrets = Waiting, [false, true, true]),
        ("usable state", |c| _ = c.wants_restart().at(360), [false; 3]),
        ("Secret of a rolling update",
            |c| _ = c.lacks_access().at(360).with(|it| (it.secrets, it.update_holds_secrets) = (Waiting, true)),
            [false; 3]),
    ]);
}

#[test]
#[rustfmt::skip]
fn overdue_exemption_ends_with_last_need() {
    let stays_overdue = |case: &Case| {
        let mut disruption = Case::default().wants_restart().disruption();
        disruption.is_overdue = true;
        disruption.track(&case.facts, Duration::from_secs(case.now));
        disruption.permits(Need::Restart, &case.facts)
    };
    assert_table(stays_overdue, &[
        ("the restart continues", |c| _ = c.wants_restart(), true),
        ("a Secret is loading", |c| c.facts.secrets = Loading, true),
        ("no need remains", |_| {}, false),
    ]);
}

#[test]
fn restart_timeout_begins_with_earliest_need() {
    let mut case = Case::default();
    case.peer_is_down().facts.secrets = Waiting;
    let mut disruption = case.disruption();
    disruption.track(&case.wants_restart().facts, Duration::from_secs(100));
    assert_eq!(
        disruption.decide(
            &case.facts,
            case.capacity.room(false),
            None,
            SETTINGS.timeout
        ),
        SlotDecision::Take(Restart, Take::Restart)
    );
}
