//! Tests when a member of a group may restart to apply a change.

use kubesup_election::Role;
use kubesup_lifecycle::Drained;
use kubesup_lifecycle::status::Phase;
use kubesup_render::package::{Package, Source};
use kubesup_state::{Delta, TypedDelta, WatchKey};

use super::binds::see_endpoint;
use super::*;

const LEADER_TOPOLOGY: [(Key, &str); 2] = [(Key::Topology, "leader"), (Key::RoleLabel, "true")];

/// Reports this member, `db-0`, and other members. `!NAME` is not serving, and `-NAME` is terminating.
fn see_members(simulator: &mut Simulator, others: &[&str]) {
    let endpoint = |(index, member): (usize, &&str)| {
        let name = member.trim_start_matches(['!', '-']);
        let uid = if name == "db-0" { "u-0" } else { name };
        let (serving, terminating) = (!member.starts_with('!'), member.starts_with('-'));
        json!({
            "addresses": [format!("10.0.0.{}", index + 1)],
            "conditions": {"ready": serving && !terminating, "serving": serving, "terminating": terminating},
            "targetRef": {"kind": "Pod", "name": name, "uid": uid},
        })
    };
    let endpoints: Vec<Value> = ["db-0"]
        .iter()
        .chain(others)
        .enumerate()
        .map(endpoint)
        .collect();
    let slice =
        json!({"metadata": {"name": "db-x"}, "addressType": "IPv4", "endpoints": endpoints});
    let slice = serde_json::from_value(slice).expect("an EndpointSlice");
    let watch = WatchKey::EndpointSlices {
        service: "db".into(),
    };
    let update = watch.update(TypedDelta::EndpointSlices(Delta::Reset(vec![slice])));
    simulator.send(Input::Observed(vec![update]));
}

/// Returns a package without a `reconfigure` hook.
fn restarting_package() -> Package {
    let mut package = simulator::package();
    package.hooks.remove(&Hook::Reconfigure);
    package
}

fn source(text: &str) -> Source {
    Source {
        origin: "a test".into(),
        text: text.into(),
    }
}

/// Starts a member, and makes an edit that needs a restart. Returns one second after the edit.
fn edited(package: Package, lease: Option<kubesup_election::Record>, others: &[&str]) -> Simulator {
    let mut flags = vec![(Key::Service, "db")];
    flags.extend(lease.iter().flat_map(|_| LEADER_TOPOLOGY));
    let mut simulator = Simulator::of(package, &flags);
    simulator.service.drains = DrainMode::Yes;
    simulator.see_pod(json!({}));
    see_members(&mut simulator, others);
    simulator.see_config("a");
    if let Some(lease) = lease {
        simulator.see_lease(lease);
    }
    simulator.advance(40 * S);
    assert_eq!(phase(&simulator), Phase::Running);
    simulator.see_config("b");
    simulator.advance(S);
    simulator
}

fn standalone(others: &[&str]) -> Simulator {
    edited(restarting_package(), None, others)
}

/// Returns a follower whose leader, `c`, has a Lease that does not expire during the test.
fn follower(package: Package) -> Simulator {
    let lease = kubesup_election::Record {
        duration: 3600 * S,
        ..held("c/db/c/n", 3)
    };
    edited(package, Some(lease), &["a", "b", "c"])
}

fn phase(simulator: &Simulator) -> Phase {
    simulator.service.snapshot().status.phase
}

/// Returns the number of seconds until the program leaves the `Running` phase.
fn wait(simulator: &mut Simulator) -> u32 {
    let has_begun = |_: &u32| {
        let has_begun = phase(simulator) != Phase::Running;
        if !has_begun {
            simulator.advance(S);
        }
        has_begun
    };
    (0..1000).find(has_begun).expect("a restart")
}

#[test]
fn members_restart_in_waves_by_name() {
    for (others, seconds) in [
        (&["x", "y"][..], 0),
        (&["a", "y"], 15),
        (&["a", "b"], 30),
        (&["a", "t", "u", "v", "w", "x", "y"], 0),
        (&["a", "b", "c", "v", "w", "x", "y"], 15),
        (&["-a", "b", "t", "u", "v", "w", "x", "y"], 0),
    ] {
        let mut simulator = standalone(others);
        assert_eq!(wait(&mut simulator), seconds, "{others:?}");
        assert_eq!(phase(&simulator), Phase::Draining, "{others:?}");
    }
}

#[test]
fn wave_waits_until_probe_can_reveal_previous_wave() {
    for (port, seconds) in [(9631, 41), (8080, 71)] {
        let mut simulator = standalone(&["a"]);
        simulator.see_config("a");
        simulator.see_pods(&[json!({
            "metadata": {"name": "db-0", "namespace": "shop", "uid": "u-0", "annotations": {"kubesup.dev/config": "c"}},
            "spec": {"containers": [{"name": "db", "readinessProbe": {"httpGet": {"port": port}}}]},
            "status": {"podIP": "10.0.0.1"},
        })]);
        simulator.advance(60 * S);
        simulator.see_config("b");
        simulator.advance(S);
        assert_eq!(wait(&mut simulator), seconds, "{port}");
    }
}

#[test]
fn second_edit_waits_for_remaining_waves_of_first() {
    let mut simulator = standalone(&["x", "y"]);
    simulator.advance(10 * S);
    simulator.end(Hook::Run, 143);
    // `x` has begun to drain, which the endpoints do not show yet.
    simulator.advance(9 * S);
    simulator.see_config("c");
    simulator.advance(S);
    assert_eq!(wait(&mut simulator), 25);
}

#[test]
fn restart_of_replica_without_service_logs_warning() {
    let mut simulator = Simulator::of(restarting_package(), &[]);
    simulator.service.drains = DrainMode::Yes;
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "db-abc", "uid": "r", "controller": true});
    simulator.see_pods(&[json!({
        "metadata": {
            "name": "db-0", "namespace": "shop", "uid": "u-0", "ownerReferences": [owner],
            "labels": {"pod-template-hash": "abc"}, "annotations": {"kubesup.dev/config": "c"},
        },
        "spec": {"containers": [{"name": "db"}]},
        "status": {"podIP": "10.0.0.1"},
    })]);
    for greeting in ["a", "b"] {
        simulator.see_config(greeting);
        simulator.advance(S);
    }
    assert_eq!(
        simulator
            .logged("restarting without waiting for other replicas")
            .len(),
        1
    );
}

#[test]
fn only_member_restarts_without_drain() {
    assert_eq!(phase(&standalone(&[])), Phase::Stopping);
}

#[test]
fn slow_start_delays_all_later_waves() {
    let mut simulator = standalone(&["a", "b"]);
    see_members(&mut simulator, &["!a", "b"]);
    simulator.advance(60 * S);
    see_members(&mut simulator, &["a", "b"]);
    assert_eq!(wait(&mut simulator), 15, "b restarts first");
}

#[test]
fn wait_for_unavailable_members_is_limited() {
    for (others, seconds, then) in [
        (["!x", "y"], 300, Phase::Draining),
        // The program of the earlier wave has 30 seconds to stop.
        (["a", "-y"], 330, Phase::Draining),
        (["!x", "!y"], 300, Phase::Stopping),
    ] {
        let mut simulator = standalone(&others);
        assert_eq!(
            (wait(&mut simulator), phase(&simulator)),
            (seconds, then),
            "{others:?}"
        );
        assert_eq!(simulator.logged("timed out waiting").len(), 1);
    }
}

#[test]
fn failing_program_restarts_immediately() {
    let mut package = restarting_package();
    package
        .hooks
        .insert(Hook::HealthCheck, source("#!/bin/sh\n"));
    assert_eq!(phase(&edited(package, None, &["a", "!b"])), Phase::Stopping);
}

#[test]
fn revert_cancels_restart_and_resets_waves() {
    let mut simulator = standalone(&["a", "b"]);
    simulator.see_config("a");
    simulator.advance(60 * S);
    assert_eq!(phase(&simulator), Phase::Running);
    simulator.see_config("b");
    simulator.advance(S);
    assert_eq!(wait(&mut simulator), 30);
}

#[test]
fn crash_while_waiting_applies_change_without_second_restart() {
    let mut simulator = standalone(&["a", "b"]);
    simulator.end(Hook::Run, 1);
    simulator.advance(5 * S);
    assert_eq!(simulator.started, [Hook::Run, Hook::Run]);
    simulator.see_config("c");
    simulator.advance(S);
    assert_eq!(
        wait(&mut simulator),
        30,
        "a later edit counts its own waves"
    );
}

#[test]
fn deletion_cancels_waiting_restart() {
    let mut simulator = standalone(&["a", "b"]);
    assert_eq!(simulator.service.stop_reason(), "restart");
    simulator.see_pods(&[]);
    simulator.advance(400 * S);
    assert_eq!(phase(&simulator), Phase::Running);
    assert_eq!(simulator.service.stop_reason(), "deletion");
}

#[test]
fn restart_completes_during_api_server_outage() {
    let mut simulator = standalone(&["a", "b"]);
    simulator.send(Input::Observed(vec![WatchUpdate::Error {
        watch: WatchKey::EndpointSlices {
            service: "db".into(),
        },
        error: Some(kubesup_state::WatchError::other("connection refused")),
    }]));
    assert_eq!(wait(&mut simulator), 30);
    simulator.advance(10 * S);
    assert_eq!(simulator.signalled, [(Hook::Run, 15)]);
    simulator.end(Hook::Run, 143);
    simulator.send(Input::Lifecycle(Event::Drained(Drained::Gone)));
    assert_eq!(phase(&simulator), Phase::Running);
}

#[test]
fn leader_keeps_role_until_last_wave_then_steps_down() {
    let mut simulator = edited(restarting_package(), Some(released(3)), &["x", "y"]);
    simulator.advance(28 * S);
    assert_eq!(simulator.service.role(), Some(Role::Leader));
    assert_eq!(wait(&mut simulator), 2);
    simulator.end(Hook::Run, 143);
    assert_eq!(simulator.led_at_start, [true, false]);
    simulator.advance(10 * S);
    assert!(
        simulator.program.lease.is_released(),
        "another member goes first"
    );
    assert_eq!(simulator.program.overstayed, None);
}

#[test]
fn only_member_keeps_leadership_through_restart() {
    let mut simulator = edited(restarting_package(), Some(released(3)), &[]);
    simulator.end(Hook::Run, 143);
    assert_eq!(simulator.led_at_start, [true, true]);
}

#[test]
fn promotion_ends_wait() {
    let mut simulator = follower(restarting_package());
    assert_eq!(phase(&simulator), Phase::Running);
    simulator.see_lease(kubesup_election::Record {
        version: "11".into(),
        ..released(3)
    });
    simulator.advance(S);
    assert_eq!(phase(&simulator), Phase::Stopping);
}

#[test]
fn new_leader_ends_wait_only_if_files_change() {
    for (template, then) in [
        ("{{kube.leader.holder}}", Phase::Stopping),
        ("", Phase::Running),
    ] {
        let mut package = restarting_package();
        package.config.insert("leader".into(), source(template));
        let mut simulator = follower(package);
        assert_eq!(phase(&simulator), Phase::Running);
        simulator.see_lease(kubesup_election::Record {
            version: "11".into(),
            ..held("b/db/b/n", 4)
        });
        simulator.advance(S);
        assert_eq!(phase(&simulator), then, "{template}");
    }
}

#[test]
fn waiting_restart_does_not_block_cluster_state() {
    let mut package = simulator::package();
    package
        .hooks
        .insert(Hook::Run, source("#!/bin/sh\nexec db {{cfg.greeting}}"));
    package
        .config
        .insert("peers".into(), source("{{len svc.members}}"));
    let mut simulator = edited(package, None, &["a", "b"]);
    see_members(&mut simulator, &["a", "b", "z"]);
    simulator.advance(S);
    assert_eq!(simulator.started, [Hook::Run, Hook::Reconfigure]);
    assert_eq!(
        (
            &*simulator.disk["config/peers"],
            &*simulator.disk["config/app.conf"]
        ),
        ("4", "a leads=false")
    );
    simulator.end(Hook::Reconfigure, 0);
    assert_eq!(wait(&mut simulator), 29);
    assert_eq!(simulator.disk["config/app.conf"], "b leads=false");
}

/// Starts a member with a bind, and edits both its `run` hook and a file. Returns one second after the edit.
fn edited_with_bind(mut package: Package, drain_timeout: &str) -> Simulator {
    let run = source("#!/bin/sh\nexec db {{cfg.greeting}}");
    package.hooks.insert(Hook::Run, run);
    let template = "{{cfg.greeting}} {{#each bind.db.members as |m|}}{{m.alive}}{{/each}}";
    package.config.insert("app.conf".into(), source(template));
    let flags = [
        (Key::Service, "db"),
        (Key::Bind, "db:pg"),
        (Key::DrainTimeout, drain_timeout),
    ];
    let mut simulator = Simulator::of(package, &flags);
    simulator.service.drains = DrainMode::Yes;
    simulator.see_pod(json!({}));
    see_members(&mut simulator, &["x"]);
    see_endpoint(&mut simulator, true);
    simulator.see_config("a");
    simulator.advance(40 * S);
    simulator.see_config("b");
    simulator.advance(S);
    simulator
}

#[test]
fn draining_program_reloads_binds_without_edit() {
    let mut simulator = edited_with_bind(simulator::package(), "10s");
    see_endpoint(&mut simulator, false);
    simulator.advance(S);
    assert_eq!(phase(&simulator), Phase::Draining);
    assert_eq!(simulator.started, [Hook::Run, Hook::Reconfigure]);
    assert_eq!(simulator.disk["config/app.conf"], "a false");
    simulator.end(Hook::Reconfigure, 0);
    simulator.advance(9 * S);
    assert_eq!(simulator.signalled, [(Hook::Run, 15)]);
    assert_eq!(simulator.disk["config/app.conf"], "b false");
    simulator.end(Hook::Run, 143);
    simulator.advance(100 * S);
    assert_eq!(phase(&simulator), Phase::Running);
    assert_eq!(simulator.actions.last(), Some(&"restart"));
}

#[test]
fn early_drain_without_time_still_writes_edit() {
    let simulator = edited_with_bind(simulator::package(), "0s");
    assert_eq!(phase(&simulator), Phase::Stopping);
    assert_eq!(simulator.disk["config/app.conf"], "b true");
}

#[test]
fn early_drain_keeps_program_if_edit_is_not_written() {
    for is_reverted in [true, false] {
        let mut simulator = edited_with_bind(simulator::package(), "10s");
        if is_reverted {
            simulator.see_config("a");
        } else {
            simulator.fails_writes = true;
        }
        simulator.advance(10 * S);
        assert_eq!(phase(&simulator), Phase::Running);
        assert_eq!(simulator.signalled, []);
    }
}

#[test]
fn edit_survives_crash_during_early_drain() {
    let mut simulator = edited_with_bind(simulator::package(), "10s");
    simulator.end(Hook::Run, 1);
    simulator.advance(60 * S);
    assert_eq!(simulator.disk["config/app.conf"], "b true");
}

#[test]
fn deletion_after_write_reloads_binds_without_edit() {
    let mut package = simulator::package();
    package.hooks.insert(Hook::PreStop, source("#!/bin/sh\n"));
    let mut simulator = edited_with_bind(package, "0s");
    assert_eq!(simulator.disk["config/app.conf"], "b true");
    simulator.see_pods(&[json!({
        "metadata": {
            "name": "db-0", "namespace": "shop", "uid": "u-0", "annotations": {"kubesup.dev/config": "c"},
            "deletionTimestamp": "2026-01-01T00:00:00Z", "deletionGracePeriodSeconds": 30,
        },
        "spec": {"containers": [{"name": "db"}]},
        "status": {"podIP": "10.0.0.1"},
    })]);
    see_endpoint(&mut simulator, false);
    simulator.advance(S);
    assert_eq!(simulator.disk["config/app.conf"], "a false");
    assert_eq!(simulator.started.last(), Some(&Hook::Reconfigure));
}

#[test]
fn snapshot_reports_restart_only_while_it_waits() {
    let reason = |simulator: &Simulator| simulator.service.snapshot().restart_wait;
    for is_reverted in [false, true] {
        let mut simulator = standalone(&["!x", "y"]);
        assert_eq!(
            reason(&simulator),
            Some("restart is waiting for unavailable members")
        );
        if is_reverted {
            simulator.see_config("a");
        } else {
            see_members(&mut simulator, &["x", "y"]);
        }
        simulator.advance(S);
        assert_eq!(reason(&simulator), None);
    }
}

#[test]
fn restart_for_bound_pods_logs_one_warning() {
    for (mut package, count) in [(restarting_package(), 1), (simulator::package(), 0)] {
        package.config = [("db".into(), source("{{toJson bind.db.members}}"))].into();
        let mut simulator = Simulator::of(package, &[(Key::Bind, "db:pg")]);
        simulator.see_pod(json!({}));
        simulator.see_config("a");
        for ready in [true, false] {
            see_endpoint(&mut simulator, ready);
            simulator.advance(S);
        }
        assert!(simulator.started.contains(&Hook::Run));
        assert_eq!(simulator.logged("bind db: config/db names").len(), count);
    }
}
