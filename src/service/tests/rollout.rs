//! Tests canary rollouts with several simulated Pods.

pub(super) mod group;

use group::Group;
use kubesup_rollout::RolloutPhase::{Complete, Failed, Unconfirmed};
use kubesup_rollout::{RolloutState, Update};

use super::pod::{Edit, Outage, Pod};
use super::*;
use crate::history::ChangeAction;

const OLD: &str = "Good-0";

/// Returns the number of reloads in this container.
fn reloads(pod: &Pod) -> usize {
    let started = pod.simulator.started.iter();
    started.filter(|hook| **hook == Hook::Reconfigure).count()
}

/// Returns the cause of each history entry.
fn causes(pod: &Pod) -> Vec<String> {
    let changes = pod.simulator.service.history().changes();
    changes.map(|change| change.cause.clone()).collect()
}

#[test]
fn failed_edit_is_not_cached_during_rollback() {
    let cached = |pod: &Pod| {
        let update = pod.simulator.service.cache_update().expect("an own copy");
        let state = update.into_state(String::new());
        crate::config_maps::revision(&state.cluster_state.inputs.sources).id()
    };
    let mut group = Group::new(3, true);
    let stable = cached(&group.pods[2]);
    let bad = group.edit(Edit::Unhealthy, 1);
    group.until(|group| group.running()[2] == bad);
    assert_eq!(cached(&group.pods[2]), stable);

    group.pods[2].simulator.holds_renders = true;
    group.until(|group| group.state().is_some_and(|it| it.phase() == Failed));
    assert_eq!(group.running()[2], bad);
    assert_eq!(cached(&group.pods[2]), stable);
}

#[test]
fn new_pod_reports_stable_only_after_group() {
    let mut group = Group::new(2, true);
    group.set_update(Some(Update::Progressing));
    let new = group.edit(Edit::Good, 1);
    let index = group.add(|_| {});
    let stable = |group: &Group| {
        group.pods[index]
            .simulator
            .service
            .snapshot()
            .revisions
            .stable
    };
    group.run(30);
    assert_eq!(group.running(), [OLD, OLD, &new]);
    assert_eq!(stable(&group), None);
    group.set_update(None);
    group.settle(Complete, &new);
    assert!(stable(&group).is_some());
}

#[test]
fn warning_stops_edit_at_canary() {
    let mut group = Group::new(3, true);
    let bad = group.edit(Edit::Warning, 1);
    group.settle(Failed, OLD);
    assert_eq!(group.reached(&bad), ["db-2"]);
}

#[test]
fn warning_in_last_window_fails_edit() {
    let mut group = Group::new(3, true);
    let new = group.edit(Edit::Good, 1);
    group.until(|group| group.running() == [&new; 3]);
    group.run(5);
    group.pods[2].outage = Some(Outage::Warning);
    group.run(15);
    assert_eq!(group.state().map(|it| it.phase()), Some(Failed));
}

#[test]
fn good_edit_reaches_one_member_at_a_time() {
    for reloads in [true, false] {
        let mut group = Group::new(3, reloads);
        let (version, known) = (
            group.version,
            group.pods[2].simulator.service.snapshot().revisions,
        );
        let new = group.edit(Edit::Good, 1);
        group.until(|group| group.running()[2] == new);
        group.run(9);
        assert_eq!(group.running(), [OLD, OLD, &new]);
        let canary = group.pods[2].simulator.service.snapshot().revisions;
        assert_eq!(canary.stable, known.stable, "not stable yet");
        let waiting = group.pods[0].simulator.service.snapshot().revisions;
        assert_eq!(
            waiting.latest.map(|it| it.id),
            canary.written.map(|it| it.id)
        );
        group.settle(Complete, &new);
        assert_eq!(group.reached(&new), ["db-2", "db-1", "db-0"]);
        assert_eq!(group.max_unavailable, usize::from(!reloads));
        group.run(120);
        // Each member claims a slot, frees it and records its own copy. A restart also changes the kind of the slot.
        let writes = if reloads { 3 } else { 4 };
        assert_eq!(group.version - version, 3 * writes);
        for pod in &group.pods {
            let revisions = pod.simulator.service.snapshot().revisions;
            assert_eq!(
                revisions.stable.map(|it| it.id),
                revisions.latest.map(|it| it.id)
            );
        }
    }
}

#[test]
fn bad_edit_stops_at_canary_and_new_pod_starts_stable() {
    for (edit, reloads, reached, reason) in [
        (Edit::Invalid, true, 0, "ConfigMap shop/c"),
        (Edit::Refused, true, 0, "check hook"),
        (Edit::Hanging, true, 0, "within 60s"),
        (Edit::Crashing, true, 1, "status 1"),
        (Edit::Crashing, false, 1, "status 1"),
        (Edit::Unhealthy, true, 1, "CRITICAL"),
        (Edit::Unhealthy, false, 1, "within 60s"),
        (Edit::Unloadable, true, 1, "the reload failed"),
    ] {
        let mut group = Group::new(3, reloads);
        let bad = group.edit(edit, 1);
        group.settle(Failed, OLD);
        assert!(
            group.reason().contains(reason),
            "{edit:?}: {}",
            group.reason()
        );
        group.add(|_| {});
        group.settle(Failed, OLD);
        let (version, writes) = (group.version, group.pods[2].simulator.writes.len());
        group.run(90);
        assert_eq!(group.version, version, "{edit:?}");
        assert_eq!(
            group.pods[2].simulator.writes.len(),
            writes,
            "no local retry"
        );
        assert_eq!(group.reached(&bad).len(), reached, "{edit:?}");
        for pod in &group.pods {
            let rejections = pod.simulator.service.config_errors();
            assert!(
                matches!(&rejections[..], [one] if one.contains(reason)),
                "{rejections:?}"
            );
            let state = group.state().expect("a state");
            let recorded = state.failure().expect("a failure");
            let failure = pod.simulator.service.snapshot().failures.remove(0);
            assert_eq!(failure.message, rejections[0]);
            assert_eq!(failure.pod.as_ref(), Some(&recorded.pod));
            assert_eq!(failure.reason.as_ref(), Some(&recorded.reason));
        }
        let fixed = group.edit(Edit::Good, 2);
        group.settle(Complete, &fixed);
        assert_eq!(group.pods[2].simulator.service.config_errors(), [""; 0]);
    }
}

#[test]
fn group_of_one_rolls_out_and_back() {
    let mut group = Group::new(1, false);
    let new = group.edit(Edit::Good, 1);
    group.settle(Complete, &new);
    group.edit(Edit::Crashing, 2);
    group.settle(Failed, &new);
    assert_eq!(group.pods[0].starts.len(), 4, "one start with the bad edit");
}

#[test]
fn first_deployment_takes_fix_without_waiting_for_timeout() {
    for edit in [Edit::Invalid, Edit::Crashing, Edit::Unhealthy] {
        let mut group = Group::empty(false);
        group.add(|pod| pod.greeting = format!("{edit:?}-1"));
        group.add(|_| {});
        group.run(5);
        let fixed = group.edit(Edit::Good, 2);
        group.run(10);
        assert_eq!(group.running(), [&fixed; 2], "{edit:?}");
        group.settle(Complete, &fixed);
    }
}

#[test]
fn killed_canary_fails_target_at_each_step() {
    for ticks in [0, 1, 2, 5] {
        let mut group = Group::new(3, true);
        // The exit of a container that has never passed a stability window says nothing about the edit.
        group.run(10);
        let new = group.edit(Edit::Good, 1);
        let canary = group.canary();
        group.run(ticks);
        group.pods[canary].kill_container();
        group.settle(Failed, OLD);
        assert!(group.reason().contains("container exited"));
        assert!(group.reached(&new).len() <= 1);
        group.command(RolloutState::retry);
        group.settle(Complete, &new);
    }
}

#[test]
fn vanished_canary_frees_slot_and_fails_nothing() {
    let mut group = Group::new(3, true);
    let new = group.edit(Edit::Good, 1);
    let canary = group.canary();
    group.pods.remove(canary);
    group.settle(Complete, &new);
}

#[test]
fn failure_after_verification_rolls_back_all_updated_members() {
    let mut group = Group::new(4, true);
    let new = group.edit(Edit::Good, 1);
    group.until(|group| group.running()[1] == new);
    group.pods[3].outage = Some(Outage::Unhealthy);
    group.until(|group| group.pods[3].running() == OLD);
    group.pods[3].outage = None;
    group.settle(Failed, OLD);
}

#[test]
fn secret_rotates_while_target_has_failed() {
    for reloads in [true, false] {
        let mut group = Group::new(3, reloads);
        group.edit(Edit::Crashing, 1);
        group.settle(Failed, OLD);
        group.each(Pod::renew_secret);
        let has_secret = |pod: &Pod| pod.loaded.as_ref().is_some_and(|it| it.secret == 1);
        group.until(|group| group.pods.iter().all(has_secret));
        group.settle(Failed, OLD);
        assert_eq!(group.max_unavailable, 1, "each restart has a slot");
        assert!(group.pods[0].simulator.logged("without a slot").is_empty());
    }
}

#[test]
fn promote_applies_target_everywhere_without_rollback() {
    let mut group = Group::new(3, true);
    let bad = group.edit(Edit::Unhealthy, 1);
    group.settle(Failed, OLD);
    group.command(RolloutState::promote);
    group.run(3);
    assert_eq!(group.running(), [&bad; 3]);
    group.run(100);
    assert_eq!(group.running(), [&bad; 3]);

    // The promoted edit has never worked, so the others return to the stable revision while the canary tries the fix.
    let new = group.edit(Edit::Good, 2);
    group.until(|group| group.running().contains(&&*new));
    group.run(9);
    assert_eq!(group.running(), [OLD, OLD, &new]);
    group.settle(Complete, &new);
}

#[test]
fn unready_member_delays_restarts() {
    let mut group = Group::new(3, false);
    group.add(|pod| pod.outage = Some(Outage::Unhealthy));
    group.set_update(None);
    group.run(1);
    let new = group.edit(Edit::Good, 1);
    group.run(40);
    assert_eq!(group.running()[..3], [OLD; 3]);
    let status = group.pods[0].simulator.service.snapshot().rollout;
    let waiting = status.and_then(|it| it.body.waiting.clone());
    assert_eq!(
        waiting.as_deref(),
        Some(
            "waiting for db-3 to become available; if this lasts, check the log, and fix or delete the Pod"
        )
    );
    group.pods[3].outage = None;
    group.settle(Complete, &new);
}

#[test]
fn unhealthy_member_does_not_block_rollback_by_reload() {
    let mut group = Group::new(4, true);
    let new = group.edit(Edit::Good, 1);
    group.until(|group| group.running()[1] == new);
    group.pods[1].outage = Some(Outage::Unhealthy);
    group.run(100);
    assert_eq!(group.running(), [OLD; 4]);
}

#[test]
fn edit_waits_for_rolling_update_but_new_pod_starts_with_it() {
    let mut group = Group::new(3, true);
    group.set_update(Some(Update::Progressing));
    let new = group.edit(Edit::Good, 1);
    group.add(|pod| pod.image = "db:2");
    group.run(100);
    assert_eq!(group.running(), [OLD, OLD, OLD, &new]);
    group.set_update(None);
    group.settle(Complete, &new);
}

#[test]
fn revert_ends_crash_loop_with_stable_revision() {
    for flags in [&[][..], &[(Key::OnExit, "exit")]] {
        let mut group = Group::with_flags(3, true, flags);
        let harmful = group.edit(Edit::Good, 1);
        group.settle(Complete, &harmful);
        group.each(|pod| pod.crashes_with = Some(harmful.clone()));
        group.run(60);
        group.edit(Edit::Good, 0);
        group.run(45);
        assert_eq!(group.running(), [OLD; 3], "{flags:?}");
        group.settle(Complete, OLD);
    }
}

#[test]
fn new_container_starts_with_grant_instead_of_cache() {
    let mut group = Group::new(3, true);
    let new = group.edit(Edit::Good, 1);
    group.pods[0].kill_container();
    group.run(2);
    let starts = group.pods[0].starts.iter().map(|it| &*it.greeting);
    assert_eq!(starts.collect::<Vec<_>>(), [OLD, &new]);
}

#[test]
fn unconfirmed_reload_is_stable_only_after_a_start() {
    for (members, method) in [(1, "signal:HUP"), (3, "signal:HUP"), (3, "none")] {
        let mut group = Group::with_flags(members, true, &[(Key::Reconfigure, method)]);
        group.each(|pod| pod.watches_files = method == "none");
        let before: Vec<_> = group.pods.iter().map(reloads).collect();
        let new = group.edit(Edit::Good, 1);
        group.settle(Unconfirmed, &new);
        for (pod, before) in group.pods.iter().zip(before) {
            assert_eq!(pod.starts.len(), 1, "{method}");
            assert_eq!(reloads(pod) > before, method != "none", "{method}");
        }
        let is_stable = |group: &Group| group.state().is_some_and(|it| it.stable == it.target);
        assert!(!is_stable(&group), "{method}");
        group.pods[0].kill_container();
        group.until(is_stable);
        group.settle(if members == 1 { Complete } else { Unconfirmed }, &new);
    }
}

#[test]
fn edit_that_breaks_only_reload_stops_one_program() {
    for max_unavailable in ["1", "3"] {
        let flags = [
            (Key::Reconfigure, "signal:HUP"),
            (Key::RolloutMaxUnavailable, max_unavailable),
        ];
        let mut group = Group::with_flags(5, true, &flags);
        let bad = group.edit(Edit::Good, 1);
        group.each(|pod| pod.breaks_reload = Some(bad.clone()));
        group.settle(Failed, OLD);
        assert_eq!(group.reached(&bad).len(), 1, "{max_unavailable}");
        assert_eq!(group.max_unavailable, 1, "{max_unavailable}");
        assert_eq!(started_with(&group), [OLD; 5], "{max_unavailable}");
    }
}

#[test]
fn edit_that_breaks_watching_program_stops_at_that_member() {
    let mut group = Group::with_flags(4, true, &[(Key::Reconfigure, "none")]);
    group.each(|pod| pod.watches_files = true);
    let bad = group.edit(Edit::Good, 1);
    let canary = group.canary();
    group.each(|pod| pod.breaks_reload = Some(bad.clone()));
    group.pods[canary].breaks_reload = None;
    group.settle(Failed, OLD);
    assert_eq!(group.reached(&bad).len(), 2);
}

/// Returns the greeting with which each program last started.
fn started_with(group: &Group) -> Vec<&str> {
    let starts = group.pods.iter().filter_map(|pod| pod.starts.last());
    starts.map(|content| &*content.greeting).collect()
}

#[test]
fn revert_does_not_wait_for_unavailable_member() {
    let mut group = Group::with_flags(3, true, &[(Key::Reconfigure, "signal:HUP")]);
    let new = group.edit(Edit::Good, 1);
    let canary = group.canary();
    group.until(|group| group.running()[canary] == new);
    group.run(2);
    group.pods[(canary + 1) % 3].outage = Some(Outage::Unhealthy);
    group.run(2);
    group.edit(Edit::Good, 0);
    group.run(10);
    assert_eq!(group.running(), [OLD; 3]);
    assert_eq!(group.max_unavailable, 1);
}

#[test]
fn revert_of_rejected_edit_restarts_nothing() {
    let mut group = Group::with_flags(3, true, &[(Key::Reconfigure, "signal:HUP")]);
    group.edit(Edit::Refused, 1);
    group.settle(Failed, OLD);
    group.edit(Edit::Good, 0);
    group.settle(Complete, OLD);
    assert!(group.pods.iter().all(|pod| pod.starts.len() == 1));
}

#[test]
fn program_that_never_became_healthy_restarts_instead_of_waiting_for_signal() {
    let mut group = Group::with_flags(1, true, &[(Key::Reconfigure, "signal:HUP")]);
    group.pods.clear();
    group.add(|pod| pod.greeting = format!("{:?}-1", Edit::Unhealthy));
    group.run(5);
    let fixed = group.edit(Edit::Good, 2);
    group.run(10);
    assert_eq!(group.running(), [&fixed]);
    assert_eq!(group.pods[0].starts.len(), 2);
}

#[test]
fn bad_secret_stops_at_first_member() {
    for reloads in [true, false] {
        let mut group = Group::new(3, reloads);
        group.each(|pod| pod.crashes_with_secret = Some(1));
        group.each(Pod::renew_secret);
        group.run(400);
        assert_eq!(group.max_unavailable, 1, "{reloads}");
        let status = group.pods[0].simulator.service.snapshot().rollout;
        let waiting = status
            .and_then(|it| it.body.waiting.clone())
            .unwrap_or_default();
        assert!(
            waiting.contains("db-2 to recover from a change to a Secret"),
            "{waiting}"
        );
        group.each(Pod::renew_secret);
        let has_fix = |pod: &Pod| pod.loaded.as_ref().is_some_and(|it| it.secret == 2);
        group.until(|group| group.pods.iter().all(has_fix));
        group.settle(Complete, OLD);
    }
}

#[test]
fn unhealthy_members_need_slot_to_restart() {
    let mut group = Group::new(3, false);
    group.each(|pod| pod.outage = Some(Outage::Unhealthy));
    group.run(60);
    group.each(Pod::renew_secret);
    group.run(5);
    let restarted = group.pods.iter().filter(|pod| pod.starts.len() > 1);
    assert_eq!(restarted.count(), 1);
    group.each(|pod| pod.outage = None);
    group.until(|group| group.pods.iter().all(|pod| pod.starts.len() == 2));
}

#[test]
fn return_to_own_copy_is_rollback_without_check() {
    let mut group = Group::new(3, true);
    let bad = group.edit(Edit::Crashing, 1);
    let canary = group.canary();
    group.until(|group| !group.reached(&bad).is_empty());
    let checks = group.pods[canary].simulator.checks.len();
    group.settle(Failed, OLD);
    let pod = &group.pods[canary];
    assert_eq!(pod.simulator.checks.len(), checks);
    assert!(pod.starts.iter().all(|it| it.greeting == OLD));
    let mut changes = pod.simulator.service.history().changes();
    assert!(changes.any(|change| change.action == ChangeAction::RollBack));
}

#[test]
fn history_names_stored_copy_only_in_new_pod() {
    let mut group = Group::new(2, true);
    group.edit(Edit::Crashing, 1);
    group.settle(Failed, OLD);
    let new_pod = group.add(|_| {});
    group.settle(Failed, OLD);
    for (index, pod) in group.pods.iter().enumerate() {
        let causes = causes(pod);
        let mentions = causes.iter().filter(|it| it.contains("stored copy"));
        assert_eq!(
            mentions.count(),
            usize::from(index == new_pod),
            "{causes:?}"
        );
    }
}

#[test]
fn cache_keeps_own_copy_until_rollout_is_complete() {
    let mut group = Group::new(3, true);
    let new = group.edit(Edit::Good, 1);
    let canary = group.canary();
    let has_target = |group: &Group| {
        let update = group.pods[canary].simulator.service.cache_update();
        update.expect("a cache").own_copy.is_some()
    };
    group.until(|group| group.running() == [&new; 3]);
    assert!(has_target(&group));
    group.settle(Complete, &new);
    assert!(!has_target(&group));
}

#[test]
fn canary_rolls_back_during_outage_and_reports_later() {
    let mut group = Group::new(3, true);
    let bad = group.edit(Edit::Unhealthy, 1);
    group.until(|group| group.running()[2] == bad);
    group.set_api_down(true);
    group.run(100);
    assert_eq!(group.running(), [OLD; 3]);
    assert_eq!(group.pods[2].simulator.service.config_errors().len(), 1);
    group.pods[0].kill_container();
    group.run(5);
    assert_eq!(group.running(), [OLD; 3], "started from the cache");
    group.set_api_down(false);
    group.settle(Failed, OLD);
    assert!(group.reason().contains("CRITICAL"));
    assert_eq!(group.reached(&bad), ["db-2"]);
}

#[test]
fn unusable_state_holds_edits_until_reset() {
    let mut group = Group::new(3, true);
    group.store(Some("{".into()));
    let new = group.edit(Edit::Good, 1);
    group.add(|_| {});
    group.run(60);
    assert_eq!(group.running(), [OLD, OLD, OLD, &new]);
    for pod in &group.pods {
        assert!(
            !pod.simulator
                .logged("rollout error: cannot parse")
                .is_empty()
        );
    }
    group.store(None);
    group.settle(Complete, &new);
}

#[test]
fn reset_tries_failed_target_on_one_canary_again() {
    let mut group = Group::new(3, false);
    let bad = group.edit(Edit::Crashing, 1);
    group.settle(Failed, OLD);
    group.store(None);
    group.settle(Failed, OLD);
    let starts = group.pods.iter().flat_map(|pod| &pod.starts);
    assert_eq!(starts.filter(|it| it.greeting == bad).count(), 2);
}

#[test]
fn new_pod_starts_with_latest_if_stored_copy_is_missing() {
    let mut group = Group::new(2, true);
    let bad = group.edit(Edit::Crashing, 1);
    group.settle(Failed, OLD);
    group.stored_copies.clear();
    let index = group.add(|_| {});
    group.run(30);
    let pod = &group.pods[index];
    assert_eq!(pod.starts[0].greeting, bad);
    assert!(
        !pod.simulator
            .logged("rollout error: cannot use the stored copy")
            .is_empty()
    );
    let new = group.edit(Edit::Good, 2);
    group.settle(Complete, &new);
}

#[test]
fn revoked_write_permission_pauses_rollout() {
    let mut group = Group::new(3, true);
    let new = group.edit(Edit::Good, 1);
    group.canary();
    group.write_error = Some("403 forbidden");
    group.run(40);
    assert_eq!(group.running(), [OLD, OLD, &new]);
    assert!(
        !group.pods[2]
            .simulator
            .logged("rollout error: 403")
            .is_empty()
    );
    group.write_error = None;
    group.settle(Complete, &new);
}

#[test]
fn readiness_probe_of_program_lengthens_and_gates_window() {
    let mut group = Group::new(1, true);
    let probe = json!({"tcpSocket": {"port": 80}, "periodSeconds": 10, "failureThreshold": 3});
    let canary = group.add(|pod| pod.probe = (probe, true));
    group.settle(Complete, OLD);
    let new = group.edit(Edit::Good, 1);
    assert_eq!(group.canary(), canary);
    group.run(28);
    group.pods[canary].probe.1 = false;
    group.pods[canary].sync();
    group.until(|group| group.pods[canary].running() == OLD);
    group.run(1);
    assert!(group.reason().contains("within 60s"));
    assert_eq!(group.reached(&new), ["db-1"]);
}

#[test]
fn parallel_local_mode_and_tasks_make_no_requests() {
    let canary = [(Key::Service, "db"), (Key::Rollout, "canary")];
    let task = [canary[0], canary[1], (Key::Once, "true")];
    for (flags, is_local) in [(&canary[..1], false), (&canary, true), (&task, false)] {
        let mut simulator = Simulator::new(flags);
        if is_local {
            simulator.service.election_mode = ElectionMode::Standalone;
        }
        simulator.see_pod(json!({}));
        simulator.see_config("a");
        assert_eq!(
            (simulator.started, simulator.rollout),
            (vec![Hook::Run], Vec::new())
        );
    }
}
