//! Tests which exits end the container with `on-exit: restart-until-healthy`.

use super::*;
use crate::Verification;

const CHECK: (&str, &str) = ("hooks/health-check", "");

fn started(files: &[(&str, &str)]) -> Harness {
    let policy = policy().with(|settings| settings.on_exit = OnExit::RestartUntilHealthy);
    let mut life = Harness::new(policy);
    life.delivered(files);
    life
}

fn healthy() -> Harness {
    let mut life = started(&[RUN, CHECK]);
    life.after(S);
    life.ended(Hook::HealthCheck, 0);
    life
}

fn exits_after(mut life: Harness, job: Hook) -> bool {
    life.ended(job, 7).contains(&"finish 7".to_owned())
}

#[test]
fn crash_of_healthy_program_exits_with_its_status() {
    assert!(exits_after(healthy(), Hook::Run));
    let mut unchecked = started(&[RUN]);
    unchecked.after(S);
    assert!(exits_after(unchecked, Hook::Run));
}

#[test]
fn failed_start_and_failed_hook_are_retried() {
    let mut never_healthy = started(&[RUN, CHECK]);
    never_healthy.after(S);
    never_healthy.ended(Hook::HealthCheck, 2);
    assert!(!exits_after(never_healthy, Hook::Run));
    assert!(!exits_after(started(&[RUN]), Hook::Run));
    let mut initializing = started(&[RUN, ("hooks/init", "")]);
    initializing.after(5 * S);
    assert!(!exits_after(initializing, Hook::Init));
}

#[test]
fn crash_before_or_during_rollback_keeps_container() {
    for (has_fallback, is_rolling_back) in [(true, false), (false, true)] {
        let mut life = healthy();
        life.feed(Event::Verification(Verification {
            has_fallback,
            is_rolling_back,
            ..Verification::default()
        }));
        assert!(!exits_after(life, Hook::Run));
    }
}
