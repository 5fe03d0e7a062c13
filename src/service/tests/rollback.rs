//! Tests verification, rollback and retries.

use kubesup_lifecycle::control::{ControlOutcome, ControlRequest};
use kubesup_lifecycle::status::Health;

use super::pod::{APP, Content, Edit, Outage, Pod};
use super::*;
use crate::status_body::FailureBody;

fn rejections(pod: &Pod) -> String {
    pod.simulator.service.snapshot().config_errors.join("\n")
}

/// Returns how often the program started with this greeting.
fn starts(pod: &Pod, greeting: &str) -> usize {
    pod.starts
        .iter()
        .filter(|it| it.greeting == greeting)
        .count()
}

/// Returns a Pod that has rolled back the edit `Crashing-1`.
fn rolled_back(flags: &[(Key, &'static str)]) -> Pod {
    let mut pod = Pod::verified(false, flags);
    pod.edit(Edit::Crashing);
    pod.run(10);
    assert_eq!((pod.running(), starts(&pod, "Crashing-1")), ("Good-0", 1));
    pod
}

#[test]
fn exit_rolls_back_and_reports_failure() {
    let pod = rolled_back(&[]);
    let revisions = pod.simulator.service.snapshot().revisions;
    let [latest, current, applied, good] = [
        revisions.latest,
        revisions.written,
        revisions.loaded,
        revisions.stable,
    ]
    .map(|it| it.expect("a revision").id);
    assert_eq!((&current, &applied), (&good, &good));
    let message = rejections(&pod);
    assert!(
        message.starts_with(&format!("revision {latest} failed: the program")),
        "{message}"
    );
    assert!(
        message.ends_with(&format!("rolling back to revision {good}")),
        "{message}"
    );
    let mut changes = pod.simulator.service.history().changes();
    let reason = changes
        .find_map(|change| change.result.rollback_reason.clone())
        .expect("a reason");
    assert_eq!(
        message,
        format!("revision {latest} failed: {reason}; rolling back to revision {good}")
    );
    let failure = FailureBody {
        message,
        reason: Some(reason),
        pod: None,
    };
    assert_eq!(pod.simulator.service.snapshot().failures, [failure]);
}

#[test]
fn new_revision_does_not_inherit_failure() {
    let mut pod = rolled_back(&[]);
    let has_failed = |pod: &Pod| {
        let snapshot = pod.simulator.service.snapshot();
        snapshot.revision_states().failed.is_some()
    };
    pod.renew_secret();
    assert!(has_failed(&pod), "the ConfigMaps are the same");
    pod.edit(Edit::Good);
    assert!(!has_failed(&pod));
}

#[test]
fn only_rollback_entry_restores_revision() {
    let pod = rolled_back(&[]);
    let changes = pod.simulator.service.history().changes();
    let restoring = changes.filter(|change| change.restores_revision);
    let revisions: Vec<_> = restoring.map(|change| change.revision.clone()).collect();
    let stable = pod.simulator.service.snapshot().revisions.stable;
    assert_eq!(revisions, [stable.map(|it| it.id.to_string())]);
}

#[test]
fn unhealthy_reload_rolls_back_within_eight_seconds() {
    let mut pod = Pod::verified(true, &[]);
    pod.edit(Edit::Unhealthy);
    pod.run(1);
    assert_eq!(pod.running(), "Unhealthy-1");
    pod.run(7);
    assert_eq!((pod.running(), pod.starts.len()), ("Good-0", 1));
    assert!(rejections(&pod).contains("failed its health check"));
}

#[test]
fn new_warning_fails_edit_after_window_or_startup_timeout() {
    for (reloads, seconds) in [(true, 30), (false, 300)] {
        let mut pod = Pod::verified(reloads, &[]);
        pod.edit(Edit::Warning);
        pod.run(seconds - 1);
        assert_eq!(pod.running(), "Warning-1");
        pod.run(6);
        assert_eq!(pod.running(), "Good-0");
        assert!(rejections(&pod).contains("only with a warning"));
        pod.run(2000);
        assert_eq!(pod.running(), "Good-0", "the retries fail too");
    }
}

#[test]
fn second_edit_does_not_excuse_warning_of_first() {
    let mut pod = Pod::verified(true, &[]);
    pod.edit(Edit::Warning);
    pod.run(10);
    pod.edit(Edit::Warning);
    pod.run(40);
    assert_eq!(pod.running(), "Good-0");
}

#[test]
fn edit_passes_with_earlier_or_temporary_warning() {
    let is_stable = |pod: &Pod| {
        let revisions = pod.simulator.service.snapshot().revisions;
        revisions.stable.map(|it| it.id) == revisions.latest.map(|it| it.id)
    };
    let mut pod = Pod::verified(false, &[]);
    pod.edit(Edit::Good);
    pod.outage = Some(Outage::Warning);
    pod.run(120);
    assert!(!is_stable(&pod), "the program is catching up");
    pod.outage = None;
    pod.run(35);
    assert!(is_stable(&pod));

    pod.outage = Some(Outage::Warning);
    pod.run(35);
    pod.edit(Edit::Good);
    pod.run(35);
    assert!(is_stable(&pod), "the warning preceded the edit");
}

#[test]
fn exec_setting_fails_with_status_1() {
    let mut pod = Pod::verified(true, &[(Key::HealthCheck, "exec:nslookup db")]);
    pod.edit(Edit::Warning);
    pod.run(8);
    assert_eq!(pod.running(), "Good-0");
    assert!(rejections(&pod).contains("failed its health check"));
}

#[test]
fn history_records_health_changes_and_rollback() {
    let mut pod = Pod::verified(true, &[]);
    pod.edit(Edit::Unhealthy);
    pod.run(12);
    let history = pod.simulator.service.history();
    let health = history
        .changes()
        .filter_map(|it| it.health.as_ref()?.known());
    let health: Vec<_> = health.collect();
    assert!(
        health.ends_with(&[Health::Critical, Health::Ok]),
        "{health:?}"
    );
    assert_ne!(health[0], Health::Ok);
    let events = crate::announce::EventTracker::default().events(history);
    let warnings = events.iter().filter(|event| event.warning);
    let reasons: Vec<_> = warnings.map(|event| event.reason).collect();
    assert_eq!(reasons, ["RolledBack"]);
}

#[test]
fn restarted_program_has_five_minutes_to_become_healthy() {
    let mut pod = Pod::verified(false, &[]);
    pod.edit(Edit::Unhealthy);
    pod.run(295);
    assert_eq!(pod.running(), "Unhealthy-1");
    pod.run(10);
    assert_eq!(pod.running(), "Good-0");
}

#[test]
fn edit_to_unhealthy_program_has_five_minutes_and_outlasts_outage() {
    let mut pod = Pod::verified(true, &[]);
    pod.outage = Some(Outage::Unhealthy);
    pod.run(60);
    pod.edit(Edit::Good);
    pod.run(295);
    assert_eq!((pod.running(), &*rejections(&pod)), ("Good-1", ""));
    pod.run(400);
    pod.outage = None;
    pod.run(80);
    assert_eq!((pod.running(), &*rejections(&pod)), ("Good-1", ""));
}

#[test]
fn outage_never_rolls_back_verified_reloads() {
    for outage in [Outage::Exits, Outage::Unhealthy] {
        for seconds in [1, 5, 20, 60] {
            let mut pod = Pod::verified(true, &[]);
            for _ in 0..3 {
                pod.edit(Edit::Good);
                pod.run(35);
            }
            pod.outage = Some(outage);
            pod.run(seconds);
            pod.outage = None;
            pod.run(30);
            assert_eq!(pod.running(), "Good-3", "{outage:?} for {seconds} s");
            assert!(pod.starts[1..].iter().all(|it| it.greeting == "Good-3"));
        }
    }
}

#[test]
fn cluster_state_and_secrets_do_not_reset_window() {
    let mut pod = Pod::verified(true, &[]);
    pod.edit(Edit::Good);
    for peers in 1..=7 {
        pod.run(5);
        pod.peers = peers;
        pod.renew_secret();
    }
    let service = &pod.simulator.service;
    assert!(
        !service
            .configuration
            .verification(&service.facts())
            .can_roll_back
    );
}

#[test]
fn planned_restart_resets_window() {
    let mut pod = Pod::verified(false, &[]);
    pod.edit(Edit::Good);
    pod.run(20);
    pod.peers = 1;
    pod.sync();
    pod.run(20);
    assert_eq!(starts(&pod, "Good-1"), 2);
    pod.crashes_with = Some("Good-1".into());
    pod.run(10);
    assert_eq!(pod.running(), "Good-0");
}

#[test]
fn rollback_keeps_renewed_secret() {
    let mut pod = Pod::verified(true, &[]);
    pod.secret = 1;
    pod.edit(Edit::Crashing);
    pod.run(10);
    assert_eq!(pod.running(), "Good-0");
    assert!(pod.starts[1..].iter().all(|it| it.secret == 1));
    pod.renew_secret();
    pod.run(1);
    assert_eq!(pod.loaded.as_ref().map(|it| it.secret), Some(2));
    assert!(rejections(&pod).contains(" failed: "));
}

#[test]
fn failed_revision_is_retried_twice() {
    let mut pod = rolled_back(&[]);
    for (seconds, attempts) in [(45, 1), (35, 2), (560, 2), (180, 3), (1800, 3)] {
        pod.run(seconds);
        assert_eq!(
            starts(&pod, "Crashing-1"),
            attempts,
            "{:?}",
            pod.simulator.now
        );
        assert_eq!((pod.running(), pod.containers), ("Good-0", 1));
    }
}

#[test]
fn failing_older_revision_retries_latest_with_backoff() {
    let mut pod = Pod::verified(true, &[]);
    pod.edit(Edit::Good);
    pod.run(1);
    pod.outage = Some(Outage::Unhealthy);
    pod.run(1200);
    pod.outage = None;
    pod.run(80);
    assert_eq!(pod.running(), "Good-1");
}

#[test]
fn named_config_maps_fail_and_recover_together() {
    let other = |pod: &Pod| pod.loaded.clone().expect("a running program").other;
    let mut pod = rolled_back(&[]);
    pod.other = 1;
    pod.sync();
    pod.run(5);
    assert_eq!((pod.running(), &*other(&pod)), ("Good-0", "0"));
    pod.edit(Edit::Good);
    pod.run(5);
    assert_eq!((pod.running(), &*other(&pod)), ("Good-2", "1"));
}

#[test]
fn rejected_edit_does_not_interrupt_trial_of_previous_edit() {
    for (first, kept) in [(Edit::Good, "Good-1"), (Edit::Unhealthy, "Good-0")] {
        for second in [Edit::Invalid, Edit::Hanging] {
            let mut pod = Pod::verified(true, &[]);
            pod.edit(first);
            pod.run(2);
            pod.edit(second);
            pod.run(40);
            assert_eq!(pod.running(), kept, "{second:?}");
            pod.edit(Edit::Crashing);
            pod.run(10);
            assert_eq!(pod.running(), kept, "{second:?}");
        }
    }
}

#[test]
fn container_that_cannot_start_with_own_copy_retries_failed_edit() {
    let mut pod = Pod::verified(true, &[(Key::OnExit, "exit")]);
    pod.edit(Edit::Good);
    pod.run(3);
    pod.crashes_with = Some("Good-0".into());
    pod.kill_container();
    pod.run(5);
    assert_eq!((pod.running(), pod.containers), ("Good-1", 3));
}

#[test]
fn unverified_failures_do_not_use_restart_budget() {
    let mut pod = rolled_back(&[(Key::RestartBudget, "1/5m")]);
    pod.edit(Edit::Crashing);
    pod.run(15);
    assert_eq!((pod.running(), pod.containers), ("Good-0", 1));
}

#[test]
fn restart_request_retries_with_single_restart() {
    let mut pod = Pod::verified(false, &[]);
    pod.edit(Edit::Good);
    for _ in 0..2 {
        pod.run(3);
        pod.kill_program();
    }
    pod.run(10);
    let before = pod.starts.len();
    assert_eq!(pod.running(), "Good-0");
    let request = ControlRequest::Restart;
    pod.simulator.send(Input::Control { number: 1, request });
    pod.run(5);
    assert_eq!((pod.running(), pod.starts.len()), ("Good-1", before + 1));
    assert_eq!(pod.simulator.responses[0].1.outcome, ControlOutcome::Done);
}

#[test]
fn sighup_retries_failed_revision() {
    let mut pod = rolled_back(&[]);
    pod.simulator.send(Input::Signal(Signal::Hangup));
    pod.run(10);
    assert_eq!(starts(&pod, "Crashing-1"), 2);
}

#[test]
fn failure_outlives_container_unless_image_changes() {
    let mut pod = rolled_back(&[]);
    pod.kill_container();
    pod.run(10);
    assert_eq!((pod.running(), starts(&pod, "Crashing-1")), ("Good-0", 1));
    assert!(rejections(&pod).contains("failed in a previous container"));
    pod.image = "db:2";
    pod.kill_container();
    pod.run(10);
    assert_eq!((pod.running(), starts(&pod, "Crashing-1")), ("Good-0", 2));
}

#[test]
fn only_crash_without_edit_restarts_container() {
    for reloads in [false, true] {
        let mut pod = Pod::verified(reloads, &[(Key::OnExit, "restart-until-healthy")]);
        pod.edit(Edit::Crashing);
        pod.run(10);
        assert_eq!((pod.running(), pod.containers), ("Good-0", 1));

        pod.edit(Edit::Good);
        pod.run(5);
        assert_eq!(pod.running(), "Good-2");
        pod.kill_program();
        pod.run(10);
        assert_eq!((pod.running(), pod.containers), ("Good-0", 1));

        pod.edit(Edit::Good);
        for containers in [2, 3] {
            pod.run(660);
            pod.kill_program();
            pod.run(10);
            assert_eq!((pod.running(), pod.containers), ("Good-3", containers));
        }
    }
}

#[test]
fn container_exit_rolls_back() {
    let mut pod = Pod::verified(false, &[(Key::OnExit, "exit")]);
    pod.edit(Edit::Crashing);
    pod.run(10);
    assert_eq!(
        (pod.running(), starts(&pod, "Crashing-1"), pod.containers),
        ("Good-0", 1, 2)
    );
}

#[test]
fn restart_waits_for_rollback_files_unless_write_fails() {
    for (fails, greeting) in [(false, "a"), (true, "b")] {
        let mut simulator = Simulator::running(&[(Key::ServiceMinBackoffPeriod, "0s")]);
        simulator.see_config("b");
        simulator.advance(S / 2);
        simulator.end(Hook::Reconfigure, 1);
        (simulator.holds_renders, simulator.fails_writes) = (true, fails);
        simulator.end(Hook::Run, 1);
        simulator.advance(S);
        assert_eq!(simulator.led_at_start.len(), 1);
        simulator.holds_renders = false;
        simulator.finish_render();
        simulator.advance(S / 10);
        assert_eq!(simulator.led_at_start.len(), 2);
        assert_eq!(simulator.disk[APP], format!("{greeting} leads=false"));
    }
}

#[test]
fn bad_edit_blocks_neither_secret_nor_cluster_state() {
    for edit in [
        Edit::Invalid,
        Edit::Refused,
        Edit::Hanging,
        Edit::Unloadable,
    ] {
        for seconds in [0, 2, 70] {
            let mut pod = Pod::verified(true, &[]);
            pod.edit(edit);
            pod.run(seconds);
            pod.peers = 1;
            pod.renew_secret();
            pod.run(5);
            let loaded = pod.loaded.clone().expect("a running program");
            assert_eq!(
                (loaded.secret, loaded.members, loaded.number()),
                (1, 2, 0),
                "{edit:?} {seconds}"
            );
        }
    }
}

#[test]
fn hanging_check_delays_no_promotion_and_times_out_despite_updates() {
    let mut pod = Pod::verified(true, &[(Key::Topology, "leader")]);
    pod.edit(Edit::Hanging);
    pod.tick();
    pod.simulator.edit_lease(released(9));
    pod.run(1);
    assert_eq!(pod.loaded.as_ref().map(|it| it.is_leader), Some(true));
    for peers in 1..=20 {
        pod.peers = peers;
        pod.sync();
        pod.run(4);
        assert_eq!(
            pod.loaded.as_ref().map(|it| it.members),
            Some(usize::from(peers) + 1)
        );
    }
    assert!(rejections(&pod).contains("timed out after 60s"));
}

#[test]
fn failing_check_makes_program_unready_within_ten_seconds() {
    let mut pod = Pod::verified(true, &[(Key::HealthCheck, "tcp://:80")]);
    pod.outage = Some(Outage::Unhealthy);
    let health = |pod: &Pod| pod.simulator.service.snapshot().status.health.to_string();
    while health(&pod) == "OK" {
        pod.tick();
    }
    pod.run(11);
    assert_eq!(health(&pod), "CRITICAL");
}

#[test]
fn rollback_keeps_new_secret_reference() {
    for seconds in [0, 2] {
        let mut pod = Pod::verified(true, &[]);
        pod.secret_name = "tls2";
        pod.renew_secret();
        pod.run(seconds);
        pod.edit(Edit::Unhealthy);
        pod.run(15);
        let loaded = pod.loaded.expect("a running program");
        assert_eq!((&*loaded.greeting, loaded.secret), ("Good-0", 1));
    }
}

#[test]
fn user_toml_edit_does_not_retry_failed_revision() {
    let mut pod = rolled_back(&[]);
    pod.simulator
        .send(Input::UserToml(Ok(Some(kubesup_render::package::Source {
            origin: "user.toml".into(),
            text: "unused = 1".into(),
        }))));
    pod.run(10);
    assert_eq!(starts(&pod, "Crashing-1"), 1);
}

#[test]
fn secret_update_is_not_stable_before_window_ends() {
    let mut pod = Pod::verified(true, &[]);
    let is_good = |pod: &Pod| {
        let revisions = pod.simulator.service.snapshot().revisions;
        revisions.stable.map(|it| it.id) == revisions.written.map(|it| it.id)
    };
    pod.renew_secret();
    pod.run(20);
    assert!(!is_good(&pod));
    pod.run(15);
    assert!(is_good(&pod));
}

#[test]
fn successive_crashing_edits_roll_back_equally_fast() {
    let mut pod = Pod::verified(true, &[]);
    for _ in 0..6 {
        pod.edit(Edit::Crashing);
        pod.run(4);
        assert_eq!(pod.running(), "Good-0");
    }
}

#[test]
fn rollback_that_full_disk_blocks_stays_visible() {
    let mut pod = Pod::verified(true, &[]);
    pod.edit(Edit::Unhealthy);
    pod.run(1);
    pod.simulator.fails_writes = true;
    pod.run(7);
    for _ in 0..30 {
        pod.run(1);
        let errors = rejections(&pod);
        assert!(
            errors.contains(" failed: ") && errors.contains("the disk is full"),
            "{errors}"
        );
    }
    assert_eq!(pod.simulator.logged("retrying the failed"), [""; 0]);
}

#[test]
fn slow_start_after_rollback_is_not_interrupted() {
    let mut pod = rolled_back(&[]);
    pod.outage = Some(Outage::Unhealthy);
    pod.kill_container();
    pod.run(200);
    assert_eq!((pod.running(), starts(&pod, "Crashing-1")), ("Good-0", 1));
}

#[test]
fn failure_outlives_offline_start() {
    let mut pod = rolled_back(&[]);
    pod.is_api_down = true;
    pod.kill_container();
    pod.run(10);
    pod.is_api_down = false;
    pod.sync();
    pod.run(10);
    assert_eq!((pod.running(), starts(&pod, "Crashing-1")), ("Good-0", 1));
    assert!(rejections(&pod).contains("failed in a previous container"));
}

#[test]
fn kills_by_startup_probe_roll_back() {
    let mut pod = Pod::verified(false, &[]);
    pod.edit(Edit::Unhealthy);
    for _ in 0..2 {
        pod.run(30);
        pod.simulator.send(Input::Signal(Signal::Stop(15)));
    }
    pod.run(10);
    assert_eq!((pod.running(), pod.containers), ("Good-0", 3));
}

#[test]
fn rejected_edit_during_retry_does_not_prevent_rollback() {
    let mut pod = Pod::verified(true, &[]);
    pod.edit(Edit::Unhealthy);
    pod.outage = Some(Outage::Unhealthy);
    pod.run(10);
    while pod.running() == "Good-0" {
        assert!(pod.simulator.now < 600 * S, "the edit was not retried");
        pod.tick();
    }
    pod.edit(Edit::Invalid);
    pod.run(10);
    assert_eq!(pod.running(), "Good-0");
}

#[test]
fn renamed_config_map_is_not_rolled_back_to_defaults() {
    use kubesup_state::{Delta, TypedDelta, WatchKey};
    let mut simulator = Simulator::running(&[]);
    simulator.see_config("b");
    simulator.advance(S);
    simulator.end(Hook::Reconfigure, 0);
    simulator.advance(40 * S);
    simulator.see_pod(json!({"kubesup.dev/config": "d"}));
    let object = json!({"metadata": {"name": "d"}, "data": {"a.toml": "greeting = \"b\""}});
    let objects = Delta::Reset(vec![serde_json::from_value(object).expect("a ConfigMap")]);
    let watch = WatchKey::ConfigMap { name: "d".into() };
    simulator.send(Input::Observed(vec![
        watch.update(TypedDelta::ConfigMaps(objects)),
    ]));
    simulator.advance(10 * S);
    simulator.end(Hook::Run, 1);
    simulator.advance(5 * S);
    assert_eq!(simulator.disk[APP], "b leads=false");
}

#[test]
fn edit_between_containers_gets_its_own_retries() {
    let mut pod = rolled_back(&[]);
    pod.run(80);
    pod.greeting = "Crashing-2".into();
    pod.kill_container();
    pod.run(90);
    assert_eq!(starts(&pod, "Crashing-2"), 2);
}

#[test]
fn rollback_is_logged_despite_newer_edit() {
    let mut pod = Pod::verified(true, &[]);
    pod.edit(Edit::Unhealthy);
    pod.run(2);
    pod.edit(Edit::Invalid);
    pod.run(10);
    let lines = pod.simulator.logged("revision ");
    let rollbacks = lines.iter().filter(|it| it.contains("rolling back"));
    assert_eq!(rollbacks.count(), 1, "{lines:?}");
}

#[test]
fn secret_precedes_retry_that_it_causes() {
    let mut pod = Pod::verified(true, &[]);
    pod.edit(Edit::Unloadable);
    pod.run(10);
    let before = pod.simulator.writes.len();
    pod.renew_secret();
    pod.run(10);
    let writes: Vec<_> = pod.simulator.writes[before..]
        .iter()
        .map(Content::of)
        .collect();
    assert!(writes.iter().all(|it| it.secret == 1), "{writes:?}");
    assert!(writes.iter().any(|it| it.is(Edit::Unloadable)));
}
