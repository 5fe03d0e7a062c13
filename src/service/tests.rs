//! Tests the service without processes, files or an API server.

mod binds;
mod check_hook;
mod confirmation;
mod failed_rollback;
mod failover;
mod health_restart;
mod jitter;
mod leader_check;
mod leadership;
mod offline;
mod planned_restart;
mod pod;
mod properties;
mod rejected_bind;
mod rejected_edit;
mod rollback;
mod slow_disk;
mod tables;
mod watched_files;

use std::collections::BTreeMap;
use std::time::Duration;

use kubesup_election::Purpose;
use kubesup_settings::Hook;
use kubesup_settings::Key;
use serde_json::{Value, json};

use super::*;
use crate::test_support::program::ReloadMethod;
use crate::test_support::simulator::{CONFIG, Simulator, held, released};
use crate::test_support::{clocks, simulator};

const S: Duration = Duration::from_secs(1);

#[test]
fn parallel_local_mode_and_tasks_make_no_rollout_requests() {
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

#[test]
fn program_starts_immediately_after_sync() {
    let mut simulator = Simulator::new(&[]);
    simulator.see_pod(json!({}));
    assert_eq!(
        simulator.service.configuration.gate(),
        StartGate::WaitsForState
    );
    assert_eq!(simulator.started, []);
    simulator.see_config("a");
    assert_eq!(simulator.service.configuration.gate(), StartGate::Open);
    assert_eq!(simulator.started, [Hook::Run]);
    assert_eq!(simulator.disk["config/app.conf"], "a leads=false");
}

#[test]
fn user_toml_is_read_before_first_render() {
    let mut simulator = Simulator::new(&[]);
    simulator.user_toml = Some("greeting = \"own\"".to_owned());
    simulator.see_pod(json!({}));
    simulator.see_config("");
    assert_eq!(simulator.writes.len(), 1, "one write, including user.toml");
    assert_eq!(simulator.disk["config/app.conf"], "own leads=false");
}

#[test]
fn edits_are_debounced_and_unchanged_files_skip_reconfigure() {
    let mut simulator = Simulator::running(&[]);
    simulator.see_config("b");
    simulator.see_config("c");
    assert_eq!(simulator.started, [Hook::Run]);
    simulator.advance(S);
    assert_eq!(simulator.started, [Hook::Run, Hook::Reconfigure]);
    assert_eq!(simulator.disk["config/app.conf"], "c leads=false");
    simulator.end(Hook::Reconfigure, 0);
    simulator.see_config_with("c", "# a remark");
    simulator.advance(S);
    assert_eq!(simulator.started, [Hook::Run, Hook::Reconfigure]);
}

/// Returns the IDs of the latest, written and loaded revisions.
fn revisions(simulator: &Simulator) -> [Option<String>; 3] {
    let revisions = simulator.service.snapshot().revisions;
    [revisions.latest, revisions.written, revisions.loaded]
        .map(|known| known.map(|known| known.id.to_string()))
}

#[test]
fn snapshot_shows_each_state_of_revision() {
    let mut simulator = Simulator::running(&[]);
    let [a, current, applied] = revisions(&simulator);
    assert!(a.is_some());
    assert_eq!((&current, &applied), (&a, &a));
    simulator.see_config("b");
    let [b, current, applied] = revisions(&simulator);
    assert_ne!(b, a);
    assert_eq!((&current, &applied), (&a, &a), "debouncing");
    simulator.advance(S);
    assert_eq!(
        revisions(&simulator),
        [b.clone(), b.clone(), a.clone()],
        "the hook is running"
    );
    simulator.end(Hook::Reconfigure, 0);
    assert_eq!(revisions(&simulator), [b.clone(), b.clone(), b.clone()]);
    simulator.see_config_with("c", "not = toml = at all");
    simulator.advance(S);
    let [c, current, applied] = revisions(&simulator);
    assert_ne!(c, b);
    assert_eq!((&current, &applied), (&b, &b), "rejected");
    simulator.see_config("a");
    assert_eq!(revisions(&simulator)[0], a);
}

#[test]
fn rejected_render_keeps_files_program_and_configuration() {
    let mut simulator = Simulator::running(&[]);
    simulator.see_config_with("b", "not = toml = at all");
    simulator.advance(S);
    let snapshot = simulator.service.snapshot();
    assert_eq!(
        snapshot.config_errors.len(),
        1,
        "{:?}",
        snapshot.config_errors
    );
    let service = snapshot.config.expect("the current configuration");
    assert_eq!(service.cfg["greeting"], "a");
    assert_eq!((simulator.writes.len(), simulator.started.len()), (1, 1));
    simulator.see_config("b");
    simulator.advance(S);
    assert_eq!(
        simulator.service.snapshot().config_errors,
        Vec::<String>::new()
    );
    assert_eq!(simulator.started, [Hook::Run, Hook::Reconfigure]);
}

#[test]
fn failed_write_is_rejected_and_retried() {
    let mut simulator = Simulator::running(&[]);
    simulator.fails_writes = true;
    simulator.see_config("b");
    simulator.advance(S);
    assert_eq!(
        simulator.service.snapshot().config_errors,
        ["the disk is full"]
    );
    simulator.fails_writes = false;
    simulator.advance(6 * S);
    assert_eq!(simulator.disk["config/app.conf"], "b leads=false");
    assert_eq!(
        simulator.service.snapshot().config_errors,
        Vec::<String>::new()
    );
}

#[test]
fn reverted_partial_write_reconfigures_if_possibly_read() {
    // The hook for `b` exits before the partial write of `c`, after that write, or after `b` is restored.
    for (ends_at, hooks) in [(0, 1), (1, 2), (2, 2)] {
        let mut simulator = Simulator::running(&[]);
        simulator.advance(60 * S);
        for (step, greeting) in ["b", "c", "b"].into_iter().enumerate() {
            simulator.tears_writes = greeting == "c";
            simulator.see_config(greeting);
            simulator.advance(S);
            if step == ends_at {
                simulator.end(Hook::Reconfigure, 0);
            }
        }
        assert_eq!(simulator.disk["config/app.conf"], "b leads=false");
        let expected_hooks = vec![Hook::Reconfigure; hooks];
        assert_eq!(
            simulator.started[1..],
            expected_hooks,
            "hook exits at step {ends_at}"
        );
    }
}

#[test]
fn retried_edit_is_recorded_with_key_and_revision() {
    let mut simulator = Simulator::running(&[]);
    simulator.fails_writes = true;
    simulator.see_config("b");
    simulator.advance(S);
    simulator.fails_writes = false;
    simulator.advance(6 * S);
    let changes = simulator.service.history().since(0);
    let last = changes.iter().max_by_key(|change| change.id).expect("one");
    let keys: Vec<_> = last.changed.iter().map(|one| one.key.as_deref()).collect();
    assert_eq!(keys, [Some("a.toml")]);
    assert_eq!(last.revision, revisions(&simulator)[1]);
}

#[test]
fn render_timeout_rejects_and_retries() {
    let mut simulator = Simulator::running(&[]);
    simulator.holds_renders = true;
    simulator.see_config("b");
    simulator.advance(S);
    simulator.advance(11 * S);
    let rejections = simulator.service.snapshot().config_errors;
    assert!(
        rejections[0].contains("timed out after 10s"),
        "{rejections:?}"
    );
    assert!(simulator.render_canceled);
    simulator.holds_renders = false;
    simulator.finish_render();
    assert_eq!(
        simulator.disk["config/app.conf"], "a leads=false",
        "too late"
    );
    simulator.advance(20 * S);
    assert_eq!(simulator.disk["config/app.conf"], "b leads=false");
}

#[test]
fn shutdown_does_not_wait_for_render() {
    let mut simulator = Simulator::running(&[]);
    simulator.holds_renders = true;
    simulator.see_config("b");
    simulator.advance(S);
    simulator.send(Input::Signal(Signal::Stop(15)));
    simulator.end(Hook::Run, 0);
    assert_eq!(simulator.exit, Some(0));
}

/// Returns a member of a group that elects a leader.
fn group() -> Simulator {
    group_with(ReloadMethod::Hook)
}

fn group_with(reload_method: ReloadMethod) -> Simulator {
    let mut given = vec![(Key::Topology, "leader"), (Key::Service, "db")];
    let mut package = simulator::package();
    match reload_method {
        ReloadMethod::Hook => {}
        ReloadMethod::Signal => given.push((Key::Reconfigure, "signal:HUP")),
        ReloadMethod::Watch => given.push((Key::Reconfigure, "none")),
        ReloadMethod::Restart => drop(package.hooks.remove(&Hook::Reconfigure)),
        ReloadMethod::RunHook => {
            let (greeting, lead) = CONFIG.split_once(' ').expect("two parts");
            package.config.get_mut("app.conf").expect("a file").text = greeting.into();
            let run = package.hooks.get_mut(&Hook::Run).expect("a hook");
            run.text = format!("#!/bin/sh\nexec db {lead}");
        }
    }
    let mut simulator = Simulator::of(package, &given);
    simulator.program.reload_method = reload_method;
    simulator.see_pod(json!({}));
    simulator.see_config("a");
    let snapshot = simulator.service.snapshot();
    let errors = (&snapshot.observed.problems, &snapshot.config_errors);
    assert!(snapshot.config.is_some(), "{errors:?}");
    simulator
}

fn leader_with(reload_method: ReloadMethod) -> Simulator {
    let mut simulator = group_with(reload_method);
    simulator.see_lease(released(3));
    simulator.advance(S);
    assert_eq!(simulator.led_at_start, [true]);
    simulator
}

fn leader() -> Simulator {
    let simulator = leader_with(ReloadMethod::Hook);
    assert_eq!(simulator.disk["config/app.conf"], "a leads=true");
    assert_eq!(simulator.started, [Hook::Run]);
    simulator
}

#[test]
fn leaderless_group_renders_but_does_not_start() {
    let mut simulator = group();
    assert_eq!(
        simulator.service.configuration.gate(),
        StartGate::WaitsForLeader
    );
    assert_eq!(simulator.disk["config/app.conf"], "a leads=false");
    assert_eq!(simulator.started, []);
    simulator.see_lease(released(3));
    simulator.advance(S);
    assert_eq!(simulator.started, [Hook::Run]);
}

/// The leader renews every five seconds, and does not render, write files or start hooks.
#[test]
fn idle_leader_only_renews_and_follower_sends_no_requests() {
    const QUIET: Duration = Duration::from_mins(10);
    let mut leader = leader();
    leader.advance(S);
    let (request_count, started, writes) = (
        leader.lease.len(),
        leader.started.len(),
        leader.writes.len(),
    );
    leader.advance(QUIET);
    let renewals = &leader.lease[request_count..];
    let is_renewal = |request: &LeaseRequest| matches!(request, LeaseRequest::Write { write, .. } if write.purpose == Purpose::Renew);
    assert!(renewals.iter().all(is_renewal), "{renewals:?}");
    assert!((119..=121).contains(&renewals.len()), "{}", renewals.len());
    assert_eq!(
        (leader.started.len(), leader.writes.len()),
        (started, writes)
    );

    let mut follower = group();
    let mut held = held("db-1/db/u-1/x", 4);
    follower.see_lease(held.clone());
    follower.advance(S);
    assert_eq!(follower.started, [Hook::Run]);
    let request_count = follower.lease.len();
    for renewal in 1..=120_i32 {
        (held.version, held.renewed) = (format!("1{renewal:03}"), renewal.into());
        follower.see_lease(held.clone());
        follower.advance(5 * S);
    }
    assert_eq!(follower.lease[request_count..], []);
    assert_eq!((follower.started.len(), follower.writes.len()), (1, 2));
}

#[test]
fn failed_renewals_demote_then_kill_program() {
    let mut simulator = leader();
    simulator.acks_lease_writes = false;
    simulator.advance(11 * S);
    assert_eq!(simulator.disk["config/app.conf"], "a leads=false");
    assert_eq!(simulator.started, [Hook::Run, Hook::Reconfigure]);
    assert!(!simulator.killed.contains(&Hook::Run));
    simulator.advance(4 * S);
    assert!(simulator.killed.contains(&Hook::Run));
}

#[test]
fn failed_demotion_write_kills_program_and_exits() {
    let mut simulator = leader();
    simulator.acks_lease_writes = false;
    simulator.fails_writes = true;
    simulator.advance(11 * S);
    assert!(simulator.killed.contains(&Hook::Run));
    assert!(simulator.service.is_stopping());
    let logged = simulator.logged("cannot apply the configuration for demotion");
    assert_eq!(logged.len(), 1, "{logged:?}");
    assert!(logged[0].contains("the disk is full"), "{logged:?}");
}

#[test]
fn stop_signal_is_held_until_lease_is_released() {
    let mut simulator = leader();
    simulator.send(Input::Signal(Signal::Stop(15)));
    assert_eq!(simulator.started, [Hook::Run, Hook::Reconfigure]);
    assert_eq!(simulator.signalled, [], "the program is still running");
    simulator.end(Hook::Reconfigure, 0);
    simulator.advance(S);
    assert_eq!(simulator.signalled, [(Hook::Run, 15)]);
    simulator.end(Hook::Run, 0);
    simulator.advance(S);
    assert_eq!(simulator.exit, Some(0));
}

#[test]
fn second_stop_signal_skips_step_down_wait() {
    let mut simulator = leader();
    simulator.acks_lease_writes = false;
    simulator.send(Input::Signal(Signal::Stop(15)));
    assert_eq!(simulator.signalled, []);
    simulator.send(Input::Signal(Signal::Stop(3)));
    assert_eq!(simulator.signalled, [(Hook::Run, 15), (Hook::Run, 3)]);
}

#[test]
fn step_down_waits_at_most_half_of_grace_period() {
    let mut simulator = leader();
    simulator.see_pods(&[json!({
        "metadata": {"name": "db-0", "namespace": "shop", "uid": "u-0", "annotations": {"kubesup.dev/config": "c"}},
        "spec": {"containers": [{"name": "db", "livenessProbe": {"terminationGracePeriodSeconds": 4}}]},
        "status": {"podIP": "10.0.0.1"},
    })]);
    simulator.advance(S);
    simulator.acks_lease_writes = false;
    simulator.send(Input::Signal(Signal::Stop(15)));
    simulator.advance(S);
    assert_eq!(simulator.signalled, []);
    simulator.advance(S);
    assert_eq!(simulator.signalled, [(Hook::Run, 15)]);
    assert!(!simulator.killed.contains(&Hook::Run));
}

#[test]
fn demotion_preempts_running_render() {
    let mut simulator = leader();
    simulator.holds_renders = true;
    simulator.see_config("b");
    simulator.advance(S);
    simulator.acks_lease_writes = false;
    simulator.advance(10 * S);
    assert!(simulator.render_canceled);
    simulator.holds_renders = false;
    simulator.finish_render();
    assert_eq!(simulator.disk["config/app.conf"], "a leads=false");
    simulator.end(Hook::Reconfigure, 0);
    simulator.advance(S);
    assert_eq!(
        simulator.disk["config/app.conf"], "b leads=false",
        "the preempted change is applied"
    );
}

#[test]
fn expired_lease_is_handled_before_input() {
    let mut simulator = leader();
    // kubesup was suspended for longer than the lease duration. The program then exits.
    simulator.now += 60 * S;
    simulator.end(Hook::Run, 1);
    simulator.advance(S);
    assert_eq!(simulator.led_at_start, [true, false]);
}

#[test]
fn disk_is_empty_before_first_render() {
    assert!(CONFIG.contains("greeting"));
    let none: BTreeMap<String, String> = BTreeMap::new();
    assert_eq!(Simulator::new(&[]).disk, none);
}

#[test]
fn missing_object_is_reported_until_created() {
    let mut simulator = Simulator::new(&[]);
    simulator.see_pod(json!({}));
    simulator.delete_config();
    simulator.advance(3 * S);
    let missing = "ConfigMap shop/c does not exist; create it, or write \"c?\" in the annotation kubesup.dev/config to make it optional";
    assert_eq!(
        simulator.logged("cannot start yet"),
        [format!("cannot start yet: {missing}")]
    );
    assert_eq!(simulator.service.snapshot().waiting, [missing]);
    simulator.see_config("a");
    assert_eq!(
        simulator.logged("resolved"),
        ["resolved after 3s: ConfigMap shop/c does not exist"]
    );
    assert_eq!(simulator.service.snapshot().waiting, [""; 0]);
    simulator.delete_config();
    simulator.advance(3 * S);
    let expected = format!("keeping the current configuration: {missing}");
    assert_eq!(simulator.logged("keeping the current"), [expected]);
}

#[test]
fn every_start_blocker_is_logged() {
    let pod = |change: Value| {
        let mut simulator = Simulator::new(&[]);
        simulator.see_pods(&[change]);
        simulator.advance(3 * S);
        simulator.logged("cannot start yet: ").concat()
    };
    let named = |name: &str| json!({"metadata": {"name": name, "namespace": "shop", "uid": "u-0"}});
    let text = pod(named("other"));
    assert!(text.contains("Pod shop/db-0 does not exist"), "{text}");
    let mut invalid = named("db-0");
    invalid["spec"] = json!({"containers": [{"name": "db"}]});
    invalid["metadata"]["annotations"] = json!({"kubesup.dev/topology": "ledaer"});
    let text = pod(invalid.clone());
    assert!(text.contains("annotation kubesup.dev/topology"), "{text}");
    invalid["spec"] = json!({"containers": [{"name": "a"}, {"name": "b"}]});
    let text = pod(invalid);
    assert!(
        text.contains("Pod shop/db-0") && text.contains("container"),
        "{text}"
    );
}

#[test]
fn history_title_names_changed_objects() {
    use crate::history::{Difference, Kind, title};

    let mut simulator = Simulator::new(&[]);
    simulator.see_pod(json!({}));
    simulator.see_config("a");
    simulator.advance(S);
    simulator.see_config("b");
    simulator.advance(S);
    let history = simulator.service.snapshot().history;
    let change = history.changes().last().expect("an entry");
    let object = &change.changed[0].object;
    assert!(object.starts_with("ConfigMap "), "{object}");
    assert_eq!(change.cause, format!("{object} changed"));

    let title_of = |objects: &[&str]| {
        let difference = |object: &&str| Difference {
            object: (*object).to_owned(),
            key: None,
            file: None,
            change: Kind::Changed,
            diff: Vec::new(),
            is_user_edit: true,
        };
        title(&objects.iter().map(difference).collect::<Vec<_>>())
    };
    assert_eq!(title_of(&["A", "B", "A"]), "A and B changed");
    assert_eq!(title_of(&["A", "B", "C"]), "A and 2 other objects changed");
}

#[test]
fn unused_key_is_applied_and_reported_once() {
    let mut simulator = Simulator::running(&[]);
    let mut tracker = crate::announce::WarningTracker::default();
    let mut events = Vec::new();
    for greeting in ["a", "b"] {
        simulator.see_config_with(greeting, "greting = 'x'");
        simulator.advance(S);
        assert!(simulator.disk["config/app.conf"].starts_with(greeting));
        simulator.end(Hook::Reconfigure, 0);
        events.extend(tracker.events(&simulator.service.snapshot()));
    }
    let warning = simulator.service.snapshot().ignored_inputs().join("\n");
    assert!(warning.ends_with("did you mean greeting?"), "{warning}");
    assert_eq!(simulator.logged(&warning).len(), 1);
    let events: Vec<_> = events.iter().map(|it| (it.reason, &it.text)).collect();
    assert_eq!(events, [("InputIgnored", &warning)]);

    simulator.see_config("b");
    simulator.advance(S);
    assert_eq!(simulator.service.snapshot().ignored_inputs(), [""; 0]);
}
