//! Tests the planner's rules with thousands of rows.

use super::fleet::{Behavior, Fleet, revision};
use crate::large::{Access, Permit};
use crate::{
    Cause, Failure, MaxUnavailable, Outcome, PodId, SecretsId, Slot, Stage, TemplateId, Update,
    Verdict, Wait,
};

const SIZE: usize = 5000;
const BUDGET: usize = SIZE / 4;

/// The size of the groups in the tests that wait for timeouts, which take many surveys.
const SMALLER: usize = 400;

fn edited(size: usize) -> Fleet {
    let mut fleet = Fleet::new(size);
    fleet.edit("B");
    fleet
}

fn fail(fleet: &mut Fleet) {
    let mut group = fleet.group().clone();
    group.stage = Stage::Failed(Failure {
        pod: "agent-2".into(),
        reason: "error".into(),
        cause: Cause::Health,
        old_workers: 0,
    });
    fleet.state = fleet.state.with_stage_of(group);
}

#[test]
fn edit_reaches_canary_then_tenth_then_all() {
    let mut fleet = edited(SIZE);
    fleet.run_until(10, |it| it.count_with("B") > 0);
    fleet.run(30);
    assert_eq!(fleet.count_with("B"), 1);
    fleet.run_until(10, |it| it.count_with("B") > 1);
    fleet.run(30);
    assert!((450..=SIZE / 10).contains(&fleet.count_with("B")));
    assert_eq!(
        fleet.pods[0].report.row.revision,
        revision("A").id(),
        "the planner"
    );
    assert_eq!(fleet.verdict(), Verdict::Progressing);

    fleet.run_until(70, |it| it.is_stable("B"));
    assert_eq!((fleet.count_with("B"), fleet.peak_slots), (SIZE, BUDGET));
    assert_eq!(fleet.verdict(), Verdict::Complete);
    fleet.run_until(10, Fleet::has_resigned);
    // Every member receives each of these writes.
    assert!(fleet.state_writes <= 35, "{}", fleet.state_writes);
}

/// A member uses no wave whose number is less than two above the number that it read after its first report.
#[test]
fn member_that_joined_before_edit_can_use_first_wave() {
    let mut fleet = Fleet::new(SMALLER);
    let joined_at = fleet.waves().number;
    fleet.edit("B");
    fleet.run_until(10, |it| it.waves().wave.is_some());
    assert!(fleet.waves().number >= joined_at + 2);
}

#[test]
fn restarts_leave_room_for_dead_nodes() {
    let mut fleet = edited(SIZE);
    fleet.change_every(1, |pod| pod.behavior = Behavior::Restarts);
    fleet.change_every(10, super::fleet::Pod::die);
    fleet.run_until(180, |it| it.is_stable("B"));
    assert_eq!(fleet.count_with("A"), 499);
    assert!(fleet.least_available >= SIZE - BUDGET);
    let Some(Wait::Unavailable(missing)) = fleet.summary().waiting else {
        panic!("{:?}", fleet.summary().waiting);
    };
    assert_eq!(
        (missing.len(), fleet.verdict()),
        (499, Verdict::Progressing)
    );
}

#[test]
fn failure_rolls_back_within_budget() {
    let mut fleet = edited(SIZE);
    fleet.run_until(120, |it| it.count_with("B") > SIZE / 2);
    fail(&mut fleet);
    fleet.run_until(30, |it| it.count_with("A") == SIZE);
    assert!(fleet.peak_slots <= BUDGET);
    assert_eq!(fleet.verdict(), Verdict::Failed);
    fleet.run_until(20, Fleet::has_resigned);
}

#[test]
fn silent_members_in_tenth_stop_edit() {
    for behavior in [Behavior::Disconnects, Behavior::LosesNode] {
        let mut fleet = edited(SMALLER);
        fleet.run_until(10, |it| it.count_with("B") == 1);
        fleet.change_every(3, |pod| pod.behavior = behavior);
        fleet.run(1000);
        assert!(fleet.count_with("B") <= SMALLER / 10);
        assert_eq!(fleet.group().stage, Stage::Canary);
        assert!(matches!(fleet.summary().waiting, Some(Wait::Trial(_))));
    }
}

#[test]
fn last_member_of_tenth_passes_its_window() {
    let mut fleet = edited(20);
    fleet.run_until(60, |it| it.count_with("B") == 2);
    fleet.run(30);
    assert_eq!(fleet.count_with("B"), 2);
    fleet.run_until(10, |it| it.count_with("B") > 2);
}

#[test]
fn one_silent_member_does_not_stop_edit() {
    let mut fleet = edited(20);
    fleet.run_until(10, |it| it.count_with("B") == 1);
    fleet.run(5);
    fleet.change_every(1, |pod| {
        if pod.report.row.is_fallback {
            pod.behavior = Behavior::LosesNode;
        }
    });
    fleet.run_until(120, |it| it.group().stage == Stage::Proven);
}

#[test]
fn second_silent_canary_stops_edit() {
    let mut fleet = edited(SMALLER);
    fleet.change_every(1, |pod| pod.behavior = Behavior::Disconnects);
    fleet.run(320);
    assert_eq!(fleet.count_with("B"), 1);
    fleet.run(1000);
    assert_eq!(fleet.count_with("B"), 2);
}

#[test]
fn timeout_frees_no_budget() {
    for behavior in [Behavior::Disconnects, Behavior::LosesNode] {
        let mut fleet = edited(SMALLER);
        fleet.run_until(100, |it| it.count_with("B") > SMALLER / 10);
        fleet.change_every(1, |pod| {
            if pod.report.row.is_fallback {
                pod.behavior = behavior;
            }
        });
        fleet.run(1500);
        assert!(fleet.peak_slots <= SMALLER / 4, "{}", fleet.peak_slots);
        assert!(!fleet.is_stable("B"));
    }
}

#[test]
fn reload_proceeds_beyond_budget_of_dead_nodes() {
    let mut fleet = edited(SMALLER);
    fleet.change_every(3, super::fleet::Pod::die);
    fleet.run_until(180, |it| it.is_stable("B"));
    assert_eq!(fleet.count_with("A"), 133);
}

#[test]
fn churn_does_not_prolong_trial() {
    let mut fleet = edited(1000);
    for second in 0..160 {
        fleet.pods.remove(1 + second * 5);
        fleet.add_pod();
        fleet.tick();
    }
    assert!(fleet.is_stable("B"));
}

#[test]
fn new_planner_continues_within_budget() {
    let mut fleet = edited(SMALLER);
    fleet.change_every(1, |pod| pod.behavior = Behavior::Restarts);
    while fleet.count_with("B") < SMALLER {
        assert!(fleet.now.as_secs() < 300);
        fleet.run(7);
        fleet.replace_planner();
    }
    assert!(fleet.least_available >= SMALLER - SMALLER / 4);
}

#[test]
fn frozen_member_delays_no_other_member() {
    let mut fleet = edited(SMALLER);
    let lowest = fleet.pods.iter_mut().skip(1).min_by_key(|pod| pod.peer.id);
    lowest.unwrap().behavior = Behavior::Frozen;
    fleet.run_until(150, |it| it.count_with("B") == SMALLER - 1);
    fleet.run(290);
    assert!(!fleet.is_stable("B"));
    fleet.run_until(60, |it| it.is_stable("B"));
    fleet.run_until(20, Fleet::has_resigned);
    assert_eq!(fleet.verdict(), Verdict::Progressing);
    assert!(matches!(fleet.summary().waiting, Some(Wait::Claim(pods)) if pods.len() == 1));
}

#[test]
fn silent_slot_holder_delays_stable_revision_once() {
    let mut fleet = edited(SMALLER);
    fleet.run_until(100, |it| it.count_with("B") > SMALLER / 10);
    let mut behind = fleet.pods.iter_mut().filter(|it| it.report.row.is_fallback);
    behind.next_back().unwrap().behavior = Behavior::Disconnects;
    fleet.run(330);
    assert!(!fleet.is_stable("B"));
    fleet.run_until(90, |it| it.is_stable("B"));
    assert!(matches!(fleet.summary().waiting, Some(Wait::Slots(pods)) if pods.len() == 1));
}

/// A member is down during its restart, so it reports that it wants the edit. That gives up its slot.
#[test]
fn restarting_members_that_want_edit_use_budget() {
    let mut fleet = edited(SMALLER);
    fleet.run_until(100, |it| it.count_with("B") > 1);
    let wants = vec![Permit {
        access: Access::Repair,
        edit: Some(revision("B").id()),
    }];
    let behind = |index: &usize| fleet.pods[*index].report.row.is_fallback;
    let restarting: Vec<_> = (1..SMALLER).filter(behind).take(SMALLER / 4).collect();
    for index in restarting {
        let pod = &mut fleet.pods[index];
        pod.die();
        (pod.report.row.slot, pod.report.wants) = (Some(Slot::Restart), wants.clone());
        fleet.store(index);
    }
    fleet.run(120);
    assert!(fleet.count_with("B") <= SMALLER / 10);
}

/// After a scale-down, the surplus Pods are still available, and the group is about to become small.
#[test]
fn restarting_members_that_want_edit_outlast_scale_down() {
    for remaining in [SMALLER, 120] {
        let mut fleet = edited(SMALLER);
        fleet.set_budget(MaxUnavailable::Count(1));
        let pod = &mut fleet.pods[7];
        pod.die();
        pod.report.row.slot = Some(Slot::Restart);
        pod.report.wants = vec![Permit {
            access: Access::Restart,
            edit: Some(revision("B").id()),
        }];
        fleet.store(7);
        fleet.pods.truncate(remaining);
        fleet.workload.replicas = 120;
        fleet.run(60);
        assert!(fleet.state.is_large());
        assert_eq!(fleet.count_with("B"), 0);
    }
}

#[test]
fn budget_of_one_applies() {
    let mut fleet = edited(SMALLER);
    fleet.set_budget(MaxUnavailable::Count(1));
    fleet.run_until(400, |it| it.count_with("B") > SMALLER / 10 + 5);
    assert_eq!(fleet.peak_slots, 1);
}

#[test]
fn release_holds_edit() {
    let mut fleet = edited(SMALLER);
    fleet.run(3);
    (fleet.workload.template, fleet.workload.update) =
        (TemplateId::of("new"), Some(Update::Progressing));
    fleet.run(600);
    assert_eq!(fleet.count_with("B"), 0);
    assert!(fleet.group().is_release);
    assert!(fleet.state_writes <= 15, "{}", fleet.state_writes);

    (fleet.workload.template, fleet.workload.update) = (TemplateId::of("old"), None);
    fleet.run(60);
    assert_eq!((fleet.count_with("B"), fleet.verdict()), (0, Verdict::Held));
    fleet.state = fleet.state.retry().unwrap();
    fleet.run_until(180, |it| it.is_stable("B"));
}

#[test]
fn revert_needs_no_canary() {
    let mut fleet = edited(SMALLER);
    fleet.run_until(180, |it| it.is_stable("B"));
    fleet.edit("A");
    fleet.run_until(30, |it| it.count_with("A") == SMALLER);
}

/// A member does not write only to report that its revision has become stable, so the last report of a dead member can
/// claim to be testing that revision.
#[test]
fn nodes_that_died_earlier_delay_no_edit() {
    let mut fleet = edited(SMALLER);
    fleet.run_until(180, |it| it.is_stable("B"));
    fleet.change_every(50, super::fleet::Pod::die);
    for name in ["C", "D", "B"] {
        fleet.edit(name);
        fleet.run_until(180, |it| it.is_stable(name));
    }
}

#[test]
fn nodes_that_died_with_failed_edit_do_not_stop_retry() {
    let mut fleet = edited(SMALLER);
    fleet.run_until(120, |it| it.count_with("B") > SMALLER / 2);
    fleet.change_every(20, super::fleet::Pod::die);
    fail(&mut fleet);
    fleet.run(60);
    fleet.state = fleet.state.retry().unwrap();
    fleet.run_until(800, |it| it.is_stable("B"));
}

#[test]
fn starting_pods_delay_no_edit() {
    let mut fleet = edited(SMALLER);
    // Without a readiness probe, a Pod is available before it is healthy, and so before it reports.
    for second in 0..170 {
        if second % 10 == 0 {
            fleet.add_starting_pod();
        }
        fleet.tick();
    }
    assert!(fleet.is_stable("B"));
    assert!(fleet.waves().audit <= 2);
}

#[test]
fn slot_of_dead_member_expires_once() {
    let mut fleet = Fleet::new(SMALLER);
    fleet.set_budget(MaxUnavailable::Count(1));
    fleet.pods[7].die();
    fleet.pods[7].report.row.slot = Some(Slot::Reload);
    fleet.store(7);
    fleet.run_until(400, Fleet::has_resigned);
    fleet.replace_planner();
    fleet.edit("B");
    fleet.run_until(10, |it| it.count_with("B") == 1);
}

#[test]
fn promote_forgets_broken_member_on_dead_node() {
    let mut fleet = Fleet::new(SMALLER);
    fleet.pods[7].die();
    fleet.pods[7].report.row.outcome = Outcome::Broken;
    fleet.store(7);
    fleet.run(600);
    assert!(fleet.waves().overview.is_harmed);
    fleet.state = fleet.state.promote().unwrap();
    fleet.run_until(120, Fleet::has_resigned);
    assert!(!fleet.waves().overview.is_harmed);
}

#[test]
fn broken_member_on_dead_node_does_not_hold_next_secret() {
    let mut fleet = Fleet::new(SMALLER);
    fleet.pods[7].die();
    fleet.pods[7].report.row.outcome = Outcome::Broken;
    fleet.pods[7].report.row.secrets = SecretsId::of(&[], [("previous", &[].into())]);
    fleet.store(7);
    fleet.run(300);
    assert!(fleet.waves().overview.is_harmed);
    fleet.run_until(60, |it| !it.waves().overview.is_harmed);
}

#[test]
fn planner_resigns_promptly_although_dead_member_is_behind() {
    let mut fleet = edited(SMALLER);
    fleet.pods[7].die();
    fleet.run_until(180, |it| it.is_stable("B"));
    fleet.run_until(10, Fleet::has_resigned);
}

#[test]
fn planner_resigns_if_no_member_applies_promoted_edit() {
    let mut fleet = edited(SMALLER);
    fleet.run(2);
    fleet.state = fleet.state.promote().unwrap();
    fleet.run_until(30, Fleet::has_resigned);
}

#[test]
fn broken_member_is_published() {
    let mut fleet = edited(SMALLER);
    fleet.pods[7].report.row.outcome = Outcome::Broken;
    fleet.store(7);
    fleet.run(60);
    assert!(fleet.waves().overview.is_harmed);
    assert_eq!(fleet.count_with("B"), 0);
    assert_eq!(
        fleet.summary().waiting,
        Some(Wait::Secret(vec!["agent-8".into()]))
    );
}

#[test]
fn planner_resigns_despite_want_of_dead_member() {
    let mut fleet = Fleet::new(SMALLER);
    fleet.pods[7].die();
    fleet.pods[7].report.wants = vec![Permit {
        access: Access::Restart,
        edit: None,
    }];
    fleet.store(7);
    fleet.run_until(120, Fleet::has_resigned);
}

#[test]
fn missing_report_causes_audit_and_no_success() {
    let mut fleet = Fleet::new(SIZE);
    assert_eq!(fleet.verdict(), Verdict::Complete);
    fleet.delete_shard_of(7);
    assert_eq!(fleet.verdict(), Verdict::Progressing);
    assert!(matches!(fleet.summary().waiting, Some(Wait::Reports(_))));
    fleet.run_until(6, |it| it.waves().audit == 1);
}

#[test]
fn pods_with_equal_short_ids_are_distinct() {
    let mut fleet = edited(SMALLER);
    let twin = PodId::long(&format!("{}-ffff-4fff", fleet.pods[1].peer.id.short()));
    assert_eq!(twin.short(), fleet.pods[1].peer.id.short());
    (fleet.pods[2].peer.id, fleet.pods[2].behavior) = (twin, Behavior::Frozen);
    fleet.store(2);
    fleet.run(400);
    assert_eq!(
        (fleet.count_with("A"), fleet.verdict()),
        (1, Verdict::Progressing)
    );
}

#[test]
fn planner_removes_reports_of_deleted_pods() {
    let mut fleet = Fleet::new(SMALLER);
    fleet.pods.truncate(300);
    fleet.workload.replicas = 300;
    fleet.run(20);
    assert_eq!(
        fleet.stored_ids().len(),
        SMALLER,
        "an endpoint can appear late"
    );
    fleet.run_until(30, Fleet::has_resigned);
    assert_eq!(
        fleet.stored_ids(),
        fleet.pods.iter().map(|it| it.peer.id).collect()
    );
}

#[test]
fn group_shrinks_below_150_with_its_rows() {
    let mut fleet = edited(SMALLER);
    fleet.pods.truncate(150);
    fleet.workload.replicas = 150;
    fleet.run_until(60, |it| it.count_with("B") > 1);
    fleet.pods.pop();
    fleet.workload.replicas = 149;
    fleet.run_until(10, |it| !it.state.is_large());
    for pod in &fleet.pods {
        assert_eq!(fleet.group().rows[&pod.peer.id.short()], pod.report.row);
    }
    assert_eq!(fleet.group().stage, Stage::Canary);
}
