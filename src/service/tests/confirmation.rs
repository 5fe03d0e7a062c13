//! Tests `reconfigure-confirm` in one Pod and in a rollout.

use kubesup_lifecycle::control::{ControlOutcome, ControlRequest};
use kubesup_rollout::RolloutPhase::{Complete, Failed};

use super::pod::{Edit, Outage, Pod};
use super::rollout::group::Group;
use super::*;

const OLD: &str = "Good-0";
const METHODS: [&str; 2] = ["signal:HUP", "none"];

fn flags(method: &'static str) -> [(Key, &'static str); 3] {
    [
        (Key::Reconfigure, method),
        (Key::ReconfigureConfirm, "workers"),
        (Key::ReconfigureTimeout, "30s"),
    ]
}

fn group(method: &'static str) -> Group {
    let mut group = Group::with_flags(3, true, &flags(method));
    group.each(|pod| pod.watches_files = method == "none");
    group
}

fn is_applied(pod: &Pod) -> bool {
    let snapshot = pod.simulator.service.snapshot();
    let states = snapshot.revision_states();
    states.applied.map(|it| &it.id) == states.latest.map(|it| &it.id)
}

#[test]
fn confirmed_edit_restarts_no_member() {
    for method in METHODS {
        let mut group = group(method);
        let new = group.edit(Edit::Good, 1);
        group.settle(Complete, &new);
        for pod in &group.pods {
            assert_eq!(pod.starts.len(), 1, "{method}");
            assert!(is_applied(pod), "{method}");
        }
    }
}

#[test]
fn one_refusal_fails_edit_on_canary() {
    for method in METHODS {
        let mut group = group(method);
        let refused = group.edit(Edit::Good, 1);
        group.each(|pod| pod.refuses_reload = Some(refused.clone()));
        let canary = group.canary();
        group.settle(Failed, OLD);
        assert_eq!(group.reached(&refused).len(), 1, "{method}");
        let message = "the program did not confirm the reload: waited 30s for a new worker process";
        assert_eq!(group.reason(), message);
        let canary = &group.pods[canary];
        assert_eq!(canary.simulator.logged(message).len(), 1, "{method}");
        assert_eq!(canary.starts.len(), 1, "{method}");
    }
}

#[test]
fn refused_edit_is_never_applied_without_canary() {
    for method in METHODS {
        let mut pod = Pod::verified(true, &flags(method));
        pod.watches_files = method == "none";
        pod.refuses_reload = Some("Good-1".into());
        pod.edit(Edit::Good);
        for _ in 0..300 {
            pod.run(1);
            assert!(!is_applied(&pod), "{method}");
        }
        pod.edit(Edit::Good);
        pod.run(7);
        assert_eq!((pod.running(), is_applied(&pod)), ("Good-2", true));
    }
}

#[test]
fn reconfigure_request_reports_result_of_its_retry() {
    let mut pod = Pod::verified(true, &flags("signal:HUP"));
    pod.refuses_reload = Some("Good-1".into());
    pod.edit(Edit::Good);
    pod.run(32);
    assert_eq!(pod.disk().expect("files").greeting, OLD, "rolled back");
    let request = ControlRequest::Reconfigure;
    pod.simulator.send(Input::Control { number: 1, request });
    pod.run(120);
    assert_ne!(pod.simulator.responses[0].1.outcome, ControlOutcome::Done);
}

#[test]
fn next_edit_stays_off_disk_during_first_wait() {
    let mut pod = Pod::verified(true, &flags("none"));
    pod.refuses_reload = Some("Good-1".into());
    pod.edit(Edit::Good);
    pod.run(1);
    pod.edit(Edit::Good);
    pod.run(25);
    assert_eq!(pod.disk().expect("files").greeting, "Good-1");
    pod.run(6);
    assert_eq!(pod.disk().expect("files").greeting, OLD, "rolled back");
    pod.run(5);
    assert_eq!((pod.running(), is_applied(&pod)), ("Good-2", true));
}

#[test]
fn health_restart_does_not_preempt_rollback() {
    let mut flags = flags("signal:HUP").to_vec();
    flags.push((Key::OnHealthFailure, "restart"));
    let mut group = Group::with_flags(3, true, &flags);
    let bad = group.edit(Edit::Unhealthy, 1);
    let canary = group.canary();
    // The program fails a health check just before it confirms the reload.
    group.pods[canary].refuses_reload = Some(bad);
    let awaited = |group: &Group| group.pods[canary].simulator.service.awaited_confirmation();
    group.until(|group| awaited(group).is_some());
    group.pods[canary].outage = Some(Outage::Unhealthy);
    group.until(|group| {
        !group.pods[canary]
            .simulator
            .logged("health is CRITICAL")
            .is_empty()
    });
    let since = awaited(&group).expect("a reload");
    let confirmed = Input::Lifecycle(Event::Confirmed { since });
    group.pods[canary].simulator.send(confirmed);
    group.run(10);
    assert_eq!(group.state().map(|it| it.phase()), Some(Failed));
}
