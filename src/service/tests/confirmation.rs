//! Tests `reconfigure-confirm` in one Pod.

use kubesup_lifecycle::control::{ControlOutcome, ControlRequest};

use super::pod::{Edit, Pod};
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

fn is_applied(pod: &Pod) -> bool {
    let snapshot = pod.simulator.service.snapshot();
    let states = snapshot.revision_states();
    states.applied.map(|it| &it.id) == states.latest.map(|it| &it.id)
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
