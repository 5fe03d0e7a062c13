//! Tests when a member of a group may restart to apply a change.

use kubesup_election::Role;
use kubesup_lifecycle::Drained;
use kubesup_lifecycle::status::Phase;
use kubesup_render::package::{Package, Source};
use kubesup_state::{Delta, TypedDelta, WatchKey};

use super::*;

const LEADER_TOPOLOGY: [(Key, &str); 2] = [(Key::Topology, "leader"), (Key::RoleLabel, "true")];

/// Reports this member, `db-0`, and other members. `!NAME` is not serving, and `-NAME` is terminating.
fn see_members(shell: &mut Simulator, others: &[&str]) {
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
    shell.send(Input::Observed(vec![update]));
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
    let mut shell = Simulator::of(package, &flags);
    shell.service.drains = DrainMode::Yes;
    shell.see_pod(json!({}));
    see_members(&mut shell, others);
    shell.see_config("a");
    if let Some(lease) = lease {
        shell.see_lease(lease);
    }
    shell.advance(40 * S);
    assert_eq!(phase(&shell), Phase::Running);
    shell.see_config("b");
    shell.advance(S);
    shell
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

fn phase(shell: &Simulator) -> Phase {
    shell.service.snapshot().status.phase
}

/// Returns the number of seconds until the program leaves the `Running` phase.
fn wait(shell: &mut Simulator) -> u32 {
    let has_begun = |_: &u32| {
        let has_begun = phase(shell) != Phase::Running;
        if !has_begun {
            shell.advance(S);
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
        let mut shell = standalone(others);
        assert_eq!(wait(&mut shell), seconds, "{others:?}");
        assert_eq!(phase(&shell), Phase::Draining, "{others:?}");
    }
}

#[test]
fn wave_waits_until_probe_can_reveal_previous_wave() {
    for (port, seconds) in [(9631, 41), (8080, 71)] {
        let mut shell = standalone(&["a"]);
        shell.see_config("a");
        shell.see_pods(&[json!({
            "metadata": {"name": "db-0", "namespace": "shop", "uid": "u-0", "annotations": {"kubesup.dev/config": "c"}},
            "spec": {"containers": [{"name": "db", "readinessProbe": {"httpGet": {"port": port}}}]},
            "status": {"podIP": "10.0.0.1"},
        })]);
        shell.advance(60 * S);
        shell.see_config("b");
        shell.advance(S);
        assert_eq!(wait(&mut shell), seconds, "{port}");
    }
}

#[test]
fn second_edit_waits_for_remaining_waves_of_first() {
    let mut shell = standalone(&["x", "y"]);
    shell.advance(10 * S);
    shell.end(Hook::Run, 143);
    // `x` has begun to drain, which the endpoints do not show yet.
    shell.advance(9 * S);
    shell.see_config("c");
    shell.advance(S);
    assert_eq!(wait(&mut shell), 25);
}

#[test]
fn restart_of_replica_without_service_logs_warning() {
    let mut shell = Simulator::of(restarting_package(), &[]);
    shell.service.drains = DrainMode::Yes;
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "db-abc", "uid": "r", "controller": true});
    shell.see_pods(&[json!({
        "metadata": {
            "name": "db-0", "namespace": "shop", "uid": "u-0", "ownerReferences": [owner],
            "labels": {"pod-template-hash": "abc"}, "annotations": {"kubesup.dev/config": "c"},
        },
        "spec": {"containers": [{"name": "db"}]},
        "status": {"podIP": "10.0.0.1"},
    })]);
    for greeting in ["a", "b"] {
        shell.see_config(greeting);
        shell.advance(S);
    }
    assert_eq!(
        shell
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
    let mut shell = standalone(&["a", "b"]);
    see_members(&mut shell, &["!a", "b"]);
    shell.advance(60 * S);
    see_members(&mut shell, &["a", "b"]);
    assert_eq!(wait(&mut shell), 15, "b restarts first");
}

#[test]
fn wait_for_unavailable_members_is_limited() {
    for (others, seconds, then) in [
        (["!x", "y"], 300, Phase::Draining),
        (["a", "-y"], 315, Phase::Draining),
        (["!x", "!y"], 300, Phase::Stopping),
    ] {
        let mut shell = standalone(&others);
        assert_eq!(
            (wait(&mut shell), phase(&shell)),
            (seconds, then),
            "{others:?}"
        );
        assert_eq!(shell.logged("timed out waiting").len(), 1);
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
    let mut shell = standalone(&["a", "b"]);
    shell.see_config("a");
    shell.advance(60 * S);
    assert_eq!(phase(&shell), Phase::Running);
    shell.see_config("b");
    shell.advance(S);
    assert_eq!(wait(&mut shell), 30);
}

#[test]
fn crash_while_waiting_applies_change_without_second_restart() {
    let mut shell = standalone(&["a", "b"]);
    shell.end(Hook::Run, 1);
    shell.advance(5 * S);
    assert_eq!(shell.started, [Hook::Run, Hook::Run]);
    shell.see_config("c");
    shell.advance(S);
    assert_eq!(wait(&mut shell), 30, "a later edit counts its own waves");
}

#[test]
fn deletion_cancels_waiting_restart() {
    let mut shell = standalone(&["a", "b"]);
    assert_eq!(shell.service.stop_reason(), "restart");
    shell.see_pods(&[]);
    shell.advance(400 * S);
    assert_eq!(phase(&shell), Phase::Running);
    assert_eq!(shell.service.stop_reason(), "deletion");
}

#[test]
fn restart_completes_during_api_server_outage() {
    let mut shell = standalone(&["a", "b"]);
    shell.send(Input::Observed(vec![WatchUpdate::Error {
        watch: WatchKey::EndpointSlices {
            service: "db".into(),
        },
        error: Some(kubesup_state::WatchError::other("connection refused")),
    }]));
    assert_eq!(wait(&mut shell), 30);
    shell.advance(10 * S);
    assert_eq!(shell.signalled, [(Hook::Run, 15)]);
    shell.end(Hook::Run, 143);
    shell.send(Input::Lifecycle(Event::Drained(Drained::Gone)));
    assert_eq!(phase(&shell), Phase::Running);
}

#[test]
fn leader_keeps_role_until_last_wave_then_steps_down() {
    let mut shell = edited(restarting_package(), Some(released(3)), &["x", "y"]);
    shell.advance(28 * S);
    assert_eq!(shell.service.role(), Some(Role::Leader));
    assert_eq!(wait(&mut shell), 2);
    shell.end(Hook::Run, 143);
    assert_eq!(shell.led_at_start, [true, false]);
    shell.advance(10 * S);
    assert!(
        shell.program.lease.is_released(),
        "another member goes first"
    );
    assert_eq!(shell.program.overstayed, None);
}

#[test]
fn only_member_keeps_leadership_through_restart() {
    let mut shell = edited(restarting_package(), Some(released(3)), &[]);
    shell.end(Hook::Run, 143);
    assert_eq!(shell.led_at_start, [true, true]);
}

#[test]
fn promotion_ends_wait() {
    let mut shell = follower(restarting_package());
    assert_eq!(phase(&shell), Phase::Running);
    shell.see_lease(kubesup_election::Record {
        version: "11".into(),
        ..released(3)
    });
    shell.advance(S);
    assert_eq!(phase(&shell), Phase::Stopping);
}

#[test]
fn new_leader_ends_wait_only_if_files_change() {
    for (template, then) in [
        ("{{kube.leader.holder}}", Phase::Stopping),
        ("", Phase::Running),
    ] {
        let mut package = restarting_package();
        package.config.insert("leader".into(), source(template));
        let mut shell = follower(package);
        assert_eq!(phase(&shell), Phase::Running);
        shell.see_lease(kubesup_election::Record {
            version: "11".into(),
            ..held("b/db/b/n", 4)
        });
        shell.advance(S);
        assert_eq!(phase(&shell), then, "{template}");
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
    let mut shell = edited(package, None, &["a", "b"]);
    see_members(&mut shell, &["a", "b", "z"]);
    shell.advance(S);
    assert_eq!(shell.started, [Hook::Run, Hook::Reconfigure]);
    assert_eq!(
        (
            &*shell.disk["config/peers"],
            &*shell.disk["config/app.conf"]
        ),
        ("4", "a leads=false")
    );
    shell.end(Hook::Reconfigure, 0);
    assert_eq!(wait(&mut shell), 29);
    assert_eq!(shell.disk["config/app.conf"], "b leads=false");
}
