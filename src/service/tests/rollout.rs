//! Tests canary rollouts with several simulated Pods.

mod group;

use group::Group;
use kubesup_rollout::Phase::{Complete, Failed, Progressing};
use kubesup_rollout::State;

use super::pod::{Edit, Outage, Pod};
use super::*;

const OLD: &str = "Good-0";

#[test]
fn good_edit_reaches_one_member_at_a_time() {
    for reloads in [true, false] {
        let mut group = Group::new(3, reloads);
        let (version, known) = (
            group.version,
            group.pods[2].shell.service.snapshot().revisions,
        );
        let new = group.edit(Edit::Good, 1);
        group.run(18);
        assert_eq!(group.running()[0], OLD);
        let canary = group.pods[2].shell.service.snapshot().revisions;
        assert_eq!(
            canary.last_known_good, known.last_known_good,
            "not stable yet"
        );
        let waiting = group.pods[0].shell.service.snapshot().revisions;
        assert_eq!(
            waiting.latest.map(|it| it.id),
            canary.current.map(|it| it.id)
        );
        group.settle(Complete, &new);
        assert_eq!(group.reached(&new), ["db-2", "db-1", "db-0"]);
        assert_eq!(group.max_unavailable, usize::from(!reloads));
        group.run(120);
        assert_eq!(group.version - version, 6, "two writes for each member");
        for pod in &group.pods {
            let revisions = pod.shell.service.snapshot().revisions;
            assert_eq!(
                revisions.last_known_good.map(|it| it.id),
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
        (Edit::Unloadable, true, 1, "reconfigure hook"),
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
        let (version, writes) = (group.version, group.pods[2].shell.writes.len());
        group.run(90);
        assert_eq!(group.version, version, "{edit:?}");
        assert_eq!(group.pods[2].shell.writes.len(), writes, "no local retry");
        assert_eq!(group.reached(&bad).len(), reached, "{edit:?}");
        for pod in &group.pods {
            let rejections = pod.shell.service.rejections();
            assert!(
                matches!(&rejections[..], [one] if one.contains(reason)),
                "{rejections:?}"
            );
        }
        let fixed = group.edit(Edit::Good, 2);
        group.settle(Complete, &fixed);
        assert_eq!(group.pods[2].shell.service.rejections(), [""; 0]);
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
        let new = group.edit(Edit::Good, 1);
        let canary = group.canary();
        group.run(ticks);
        group.pods[canary].kill_container();
        group.settle(Failed, OLD);
        assert!(group.reason().contains("container stopped"));
        assert!(group.reached(&new).len() <= 1);
        group.command(State::retry);
        group.settle(Complete, &new);
    }
}

#[test]
fn vanished_or_silent_canary_fails_target() {
    let mut group = Group::new(3, true);
    group.edit(Edit::Good, 1);
    let canary = group.canary();
    group.pods.remove(canary);
    group.settle(Failed, OLD);
    assert!(group.reason().contains("disappeared"));

    let mut group = Group::new(3, true);
    group.edit(Edit::Good, 1);
    group.suspended = vec![group.canary()];
    group.run(65);
    assert_eq!(group.entry().map(|it| it.phase()), Some(Progressing));
    group.run(10);
    assert!(group.reason().contains("no result"));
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
        assert!(group.pods[0].shell.logged("restarting without").is_empty());
    }
}

#[test]
fn promote_applies_target_everywhere_without_rollback() {
    let mut group = Group::new(3, true);
    let bad = group.edit(Edit::Unhealthy, 1);
    group.settle(Failed, OLD);
    group.command(State::promote);
    group.run(3);
    assert_eq!(group.running(), [&bad; 3]);
    group.run(100);
    assert_eq!(group.running(), [&bad; 3]);

    // The whole group is down, so all members apply the next edit together.
    let new = group.edit(Edit::Good, 2);
    group.run(3);
    assert_eq!(group.running(), [&new; 3]);
    group.settle(Complete, &new);
}

#[test]
fn unready_member_uses_up_budget() {
    let mut group = Group::new(3, true);
    group.add(|pod| pod.outage = Some(Outage::Unhealthy));
    group.run(1);
    let new = group.edit(Edit::Good, 1);
    group.run(100);
    assert_eq!(group.running()[..3], [OLD; 3]);
    let status = group.pods[0].shell.service.snapshot().rollout;
    let waiting = status.and_then(|it| it.body.waiting.clone());
    assert_eq!(
        waiting.as_deref(),
        Some("waiting for db-3 to become available")
    );
    group.pods[3].outage = None;
    group.settle(Complete, &new);
}

#[test]
fn broken_stable_revision_stops_rollback_at_budget() {
    let mut group = Group::new(4, true);
    let new = group.edit(Edit::Good, 1);
    group.until(|group| group.running()[1] == new);
    group.pods[1].outage = Some(Outage::Unhealthy);
    group.run(100);
    assert_eq!(group.running(), [OLD, OLD, &new, &new]);
}

#[test]
fn new_image_starts_with_latest_revision() {
    let mut group = Group::new(3, true);
    let index = group.add(|pod| (pod.image, pod.greeting) = ("db:2", "Good-1".into()));
    group.run(15);
    let new = group.edit(Edit::Good, 1);
    group.run(60);
    assert_eq!(group.reached(&new), [&group.pods[index].name]);
    assert_eq!(group.running(), [OLD, OLD, OLD, &new]);
}

#[test]
fn canary_rolls_back_during_outage_and_reports_later() {
    let mut group = Group::new(3, true);
    let bad = group.edit(Edit::Unhealthy, 1);
    group.until(|group| group.running()[2] == bad);
    group.set_api_down(true);
    group.run(100);
    assert_eq!(group.running(), [OLD; 3]);
    assert_eq!(group.pods[2].shell.service.rejections().len(), 1);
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
        assert!(!pod.shell.logged("rollout error: cannot parse").is_empty());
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
fn new_pod_waits_without_snapshot_if_latest_has_failed() {
    let mut group = Group::new(2, true);
    group.edit(Edit::Crashing, 1);
    group.settle(Failed, OLD);
    group.snapshots.clear();
    let index = group.add(|_| {});
    group.run(30);
    let pod = &group.pods[index];
    assert_eq!(pod.starts, []);
    assert!(
        !pod.shell
            .logged("rollout error: cannot use the snapshot")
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
    assert!(!group.pods[2].shell.logged("rollout error: 403").is_empty());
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
        let mut shell = Simulator::new(flags);
        if is_local {
            shell.service.election_mode = ElectionMode::Standalone;
        }
        shell.see_pod(json!({}));
        shell.see_config("a");
        assert_eq!(
            (shell.started, shell.rollout),
            (vec![Hook::Run], Vec::new())
        );
    }
}
