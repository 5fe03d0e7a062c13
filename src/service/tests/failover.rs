//! Tests how the program's health and reloads affect leadership.

use kubesup_election::Role;
use kubesup_lifecycle::ExitCause;
use kubesup_lifecycle::status::Health;
use kubesup_render::package::Source;

use super::pod::{Edit, Outage, Pod};
use super::*;

const SETTING: (Key, &str) = (Key::HealthCheck, "tcp://:5432");
const LEADER: [(Key, &str); 2] = [(Key::Topology, "leader"), (Key::RoleLabel, "true")];

fn leader(flags: &[(Key, &'static str)]) -> Pod {
    let mut pod = Pod::verified(true, &[&LEADER, flags].concat());
    pod.simulator.edit_lease(released(9));
    pod.run(5);
    assert!(is_leader(&pod));
    pod
}

fn is_leader(pod: &Pod) -> bool {
    pod.simulator.service.role() == Some(Role::Leader)
}

/// Returns the number of seconds until leadership ends, if it ends within ten minutes.
fn seconds_as_leader(pod: &mut Pod) -> Option<u32> {
    (1..600).find(|_| {
        pod.run(1);
        !is_leader(pod)
    })
}

#[test]
fn hung_leader_steps_down() {
    let fast = [
        (Key::HealthCheckInterval, "2s"),
        (Key::HealthCheckTimeout, "3s"),
    ];
    for (flags, limit) in [(&fast[..], 21), (&[SETTING], 36), (&[], 36)] {
        let mut pod = leader(flags);
        pod.outage = Some(Outage::Hangs);
        let seconds = seconds_as_leader(&mut pod);
        assert!(
            seconds.is_some_and(|it| it <= limit),
            "{flags:?}: {seconds:?}"
        );
    }
}

#[test]
fn one_timeout_does_not_end_leadership() {
    let mut pod = leader(&[
        (Key::HealthCheckThreshold, "1"),
        (Key::HealthCheckTimeout, "60s"),
    ]);
    pod.outage = Some(Outage::Hangs);
    while !pod.simulator.killed.contains(&Hook::HealthCheck) {
        pod.tick();
    }
    // The next check is slow, but passes.
    pod.run(50);
    pod.outage = None;
    assert_eq!(seconds_as_leader(&mut pod), None);
    assert_eq!(pod.simulator.program.lease.term, 10);
}

#[test]
fn setting_detects_hang_within_35_seconds() {
    let mut pod = Pod::verified(true, &[SETTING]);
    pod.outage = Some(Outage::Hangs);
    pod.run(35);
    assert_eq!(
        pod.simulator.service.snapshot().status.health,
        Health::Critical
    );
}

#[test]
fn unhealthy_leader_without_successor_returns_and_rarely_steps_down() {
    let mut pod = leader(&[SETTING]);
    pod.outage = Some(Outage::Unhealthy);
    pod.run(900);
    assert!(is_leader(&pod), "{:#?}", pod.simulator.logged(""));
    assert_eq!(pod.simulator.program.lease.term, 12);

    pod.outage = None;
    pod.run(10);
    pod.outage = Some(Outage::Unhealthy);
    assert!(seconds_as_leader(&mut pod).is_some_and(|it| it <= 26));
}

fn end_suitability_hook(simulator: &mut Simulator, stdout: &str) {
    let ended = Event::Ended {
        job: Hook::Suitability,
        code: 0,
        output: Vec::new(),
        cause: ExitCause::default(),
    };
    simulator.send(Input::SuitabilityResult {
        ended,
        stdout: stdout.into(),
    });
}

/// Returns an unhealthy follower whose leader has just released the Lease.
fn candidate(suitability: &str) -> Simulator {
    let mut package = simulator::package();
    for hook in [Hook::HealthCheck, Hook::Suitability] {
        let source = Source {
            origin: "a test".into(),
            text: "#!/bin/sh\n".into(),
        };
        package.hooks.insert(hook, source);
    }
    let mut simulator = Simulator::of(package, &[LEADER[0], (Key::Service, "db")]);
    simulator.see_pod(json!({}));
    simulator.see_config("a");
    simulator.program.lease = held("db-1/db/u-1/x", 4);
    simulator.see_lease(simulator.program.lease.clone());
    simulator.advance(S);
    simulator.end(Hook::HealthCheck, 2);
    end_suitability_hook(&mut simulator, suitability);
    simulator.started.clear();
    simulator.edit_lease(released(4));
    simulator
}

#[test]
fn unhealthy_follower_is_candidate_with_positive_suitability() {
    for (stdout, leads) in [("7", true), ("0", false), ("nonsense", false)] {
        let mut simulator = candidate(stdout);
        simulator.advance(5 * S);
        assert_eq!(
            simulator.service.leadership.leader_term().is_some(),
            leads,
            "{stdout}"
        );
    }
}

#[test]
fn election_waits_for_new_bids() {
    let mut simulator = candidate("7");
    assert_eq!(simulator.started, [Hook::Suitability]);
    simulator.advance(S * 9 / 10);
    end_suitability_hook(&mut simulator, "9");
    assert!(simulator.program.lease.is_released());
    assert!(
        simulator
            .program
            .lease
            .bids
            .to_string()
            .starts_with("5 9:unready@")
    );
}

#[test]
fn leader_keeps_label_through_reloads() {
    for edit in [Edit::Good, Edit::Unloadable] {
        let mut pod = leader(&[]);
        pod.edit(edit);
        for _ in 0..200 {
            pod.simulator.advance(S / 4);
            assert!(is_leader(&pod), "{edit:?}");
            pod.tick();
        }
    }
}
