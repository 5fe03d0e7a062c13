//! Tests when `on-health-failure: restart` restarts the program, with the default timing.

use super::pod::{Outage, Pod};
use super::*;

const RESTART: [(Key, &str); 2] = [
    (Key::HealthCheck, "http://:8080/"),
    (Key::OnHealthFailure, "restart"),
];
const FAILURES: [Outage; 2] = [Outage::Unhealthy, Outage::Hangs];

/// Returns healthy Pods at different points of the check interval.
fn pods(topology: &'static str) -> impl Iterator<Item = Pod> {
    [0, 3, 7].into_iter().map(move |offset| {
        let mut pod = Pod::verified(true, &[RESTART[0], RESTART[1], (Key::Topology, topology)]);
        pod.run(10 + offset);
        pod
    })
}

/// Runs an outage and the recovery, and returns the total number of restarts.
fn restarts_after(pod: &mut Pod, outage: Outage, seconds: u32) -> usize {
    pod.outage = Some(outage);
    pod.run(seconds);
    pod.outage = None;
    pod.run(15);
    assert!(pod.simulator.service.snapshot().status.health.is_passing());
    pod.starts.len() - 1
}

/// Freezes the program, which then ignores the stop signal, and asserts that it restarts within 90 seconds.
fn assert_recovers_from_hang(mut pod: Pod) {
    for _ in 0..85 {
        pod.simulator.advance(S);
        let mut lease = pod.simulator.program.lease.clone();
        if !lease.holder.starts_with("db-0/") {
            if lease.holder.is_empty() {
                lease = held("db-1/db/u-1/x", lease.term + 1);
            }
            lease.renewed += 1;
            pod.simulator.edit_lease(lease);
        }
        // A hook that only sends a signal succeeds, so a demotion does not kill the program.
        if pod.simulator.program.running.contains(&Hook::Reconfigure) {
            pod.simulator.end(Hook::Reconfigure, 0);
        }
    }
    assert!(pod.simulator.killed.contains(&Hook::Run));
    assert_eq!(pod.simulator.writes_at_start.len(), 2);
}

#[test]
fn frozen_program_restarts_within_90s_in_each_role() {
    pods("standalone").for_each(assert_recovers_from_hang);
    pods("leader").for_each(assert_recovers_from_hang);
    for mut leader in pods("leader") {
        leader.simulator.edit_lease(released(9));
        leader.run(5);
        assert!(leader.simulator.service.leadership.leader_term().is_some());
        assert_recovers_from_hang(leader);
    }
}

#[test]
fn two_minute_start_is_not_restarted() {
    for outage in FAILURES {
        let mut pod = Pod::new(true, &RESTART);
        pod.start_container();
        assert_eq!(restarts_after(&mut pod, outage, 120), 0);
    }
}

#[test]
fn repeated_short_outages_restart_nothing() {
    for mut pod in pods("standalone") {
        for outage in FAILURES {
            assert_eq!(restarts_after(&mut pod, outage, 15), 0);
            assert_eq!(restarts_after(&mut pod, outage, 29), 0);
        }
    }
}

#[test]
fn five_minute_outage_restarts_once() {
    for outage in FAILURES {
        let mut pod = Pod::verified(true, &RESTART);
        assert_eq!(restarts_after(&mut pod, outage, 300), 1);
        assert_eq!(restarts_after(&mut pod, outage, 300), 2);
    }
}

#[test]
fn follower_restarts_only_after_failing_with_leader() {
    let mut pod = pods("leader").next().expect("a Pod");
    // The Lease expires, and no member can acquire it.
    (pod.is_api_down, pod.simulator.acks_lease_writes) = (true, false);
    pod.outage = Some(Outage::Unhealthy);
    pod.run(120);
    assert_eq!(pod.starts.len(), 1);

    pod.is_api_down = false;
    pod.simulator.edit_lease(held("db-1/db/u-1/x", 9));
    pod.run(29);
    assert_eq!(pod.starts.len(), 1, "the follower has time to reconnect");
    pod.run(15);
    assert_eq!(pod.starts.len(), 2);
}
