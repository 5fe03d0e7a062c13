//! Tests a rollback whose reload fails, because the edit has disabled the program's reloads.

use super::pod::{Edit, Outage, Pod};

/// Returns a Pod that has just received an edit after which no reload works.
fn edited(edit: Edit) -> Pod {
    let mut pod = Pod::verified(true, &[]);
    pod.edit(edit);
    pod.disables_reload = Some(pod.greeting.clone());
    pod
}

#[test]
fn unhealthy_program_restarts_once_and_reports_edit() {
    let mut pod = edited(Edit::Unhealthy);
    pod.run(10);
    assert_eq!((pod.running(), pod.starts.len()), ("Good-0", 2));
    pod.run(40);
    assert_eq!((pod.running(), pod.starts.len()), ("Good-0", 2));
    let errors = pod.simulator.service.snapshot().config_errors.join("\n");
    assert!(errors.contains("failed its health check"), "{errors}");
}

#[test]
fn healthy_program_restarts_only_after_it_becomes_unhealthy() {
    let mut pod = edited(Edit::Good);
    pod.run(5);
    pod.edit(Edit::Good);
    pod.run(40);
    assert_eq!((pod.running(), pod.starts.len()), ("Good-1", 1));
    pod.outage = Some(Outage::Unhealthy);
    pod.run(15);
    assert_eq!((pod.running(), pod.starts.len()), ("Good-0", 2));
}

#[test]
fn outage_after_successful_rollback_restarts_nothing() {
    let mut pod = Pod::verified(true, &[]);
    pod.edit(Edit::Good);
    pod.outage = Some(Outage::Unhealthy);
    pod.run(600);
    assert_eq!(pod.starts.len(), 1);
}
