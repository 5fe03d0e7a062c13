//! Tests the `check` hook and the actions that bypass it.

use kubesup_lifecycle::exit::OutOfMemory;
use kubesup_lifecycle::{Event, ExitCause};
use kubesup_render::package::Source;
use kubesup_settings::Hook;
use kubesup_settings::Key;
use serde_json::json;

use super::{S, Signal};
use crate::test_support::simulator::{Simulator, package, released};
use crate::{Input, StartGate};

const APP: &str = "config/app.conf";

fn checked(given: &[(Key, &str)]) -> Simulator {
    let mut package = package();
    let hook = Source {
        origin: "a test".into(),
        text: "#!/bin/sh\ntest {{pkg.svc_config_path}}/app.conf".into(),
    };
    package.hooks.insert(Hook::Check, hook);
    let mut simulator = Simulator::of(package, given);
    simulator.see_pod(json!({}));
    simulator.see_config("a");
    simulator
}

fn running() -> Simulator {
    let mut simulator = checked(&[]);
    simulator.end_check(0, &[]);
    assert!(!simulator.service.snapshot().checking);
    assert_eq!(simulator.started, [Hook::Run]);
    simulator
}

/// Returns a leader whose check has passed.
fn leader() -> Simulator {
    let mut simulator = checked(&[(Key::Topology, "leader"), (Key::Service, "db")]);
    simulator.end_check(0, &[]);
    simulator.end_check(0, &[]);
    simulator.see_lease(released(3));
    simulator.advance(S);
    simulator.end_check(0, &[]);
    assert_eq!(simulator.disk[APP], "a leads=true");
    assert_eq!(simulator.started, [Hook::Run]);
    simulator
}

#[test]
fn check_runs_on_staged_paths_before_write() {
    let mut simulator = checked(&[]);
    assert_eq!((simulator.checks.len(), simulator.writes.len()), (1, 0));
    assert!(simulator.service.snapshot().checking);
    let hook = |files: &kubesup_lifecycle::Files| files["hooks/check"].clone();
    let revision = &simulator.checks[0].config;
    let staged = hook(&revision.staged[0].files);
    assert!(
        staged.ends_with("/svc/db/.staged/config/app.conf"),
        "{staged}"
    );
    assert!(hook(&revision.files).ends_with("/svc/db/config/app.conf"));
    simulator.end_check(0, &[]);
    assert_eq!(simulator.started, [Hook::Run]);
}

#[test]
fn new_revision_does_not_inherit_rejection() {
    let mut simulator = running();
    let is_rejected = |simulator: &Simulator| {
        let snapshot = simulator.service.snapshot();
        snapshot.revision_states().rejected.is_some()
    };
    for greeting in ["b", "c"] {
        simulator.see_config(greeting);
        assert!(!is_rejected(&simulator), "in the debounce period");
        simulator.advance(S);
        assert!(simulator.service.snapshot().checking);
        assert!(!is_rejected(&simulator), "during the check");
        simulator.end_check(1, &[]);
        assert!(is_rejected(&simulator));
    }
}

#[test]
fn long_output_starts_with_mark_of_cut() {
    let mut simulator = checked(&[]);
    let long = "x".repeat(400);
    simulator.end_check(1, &[&long, &long, "the error"]);
    let mut changes = simulator.service.history().changes();
    assert_eq!(
        changes.next_back().expect("an entry").result.check_output,
        [
            kubesup_settings::private::mark("…"),
            long,
            "the error".to_owned()
        ]
    );
}

#[test]
fn rejected_first_configuration_is_retried_until_fixed() {
    let mut simulator = checked(&[]);
    let path = simulator.checks[0].paths.staged().join(APP);
    simulator.end_check(1, &["starts", "", &format!("{path}:3: no such option")]);
    let expected =
        "the check hook exited with status 1: starts | config/app.conf:3: no such option";
    assert_eq!(simulator.service.snapshot().config_errors, [expected]);
    let change = simulator
        .service
        .history()
        .changes()
        .next_back()
        .expect("an entry");
    assert_eq!(
        change.result.check_output,
        ["starts", "config/app.conf:3: no such option"]
    );
    assert_eq!(
        simulator.service.configuration.gate(),
        StartGate::WaitsForState
    );
    simulator.advance(5 * S);
    assert_eq!(
        simulator.checks.len(),
        2,
        "an external dependency may have been fixed"
    );
    simulator.end_check(1, &[]);
    simulator.advance(9 * S);
    assert_eq!(simulator.checks.len(), 2, "the backoff grows");
    simulator.see_config("b");
    simulator.end_check(0, &[]);
    assert_eq!(simulator.disk[APP], "b leads=false");
    assert_eq!(simulator.started, [Hook::Run]);
}

#[test]
fn restart_never_uses_rejected_configuration() {
    let mut simulator = running();
    simulator.see_config("bad");
    simulator.advance(S);
    simulator.end_check(1, &["no"]);
    simulator.end(Hook::Run, 137);
    simulator.advance(3 * S);
    assert_eq!(simulator.started, [Hook::Run, Hook::Run]);
    assert_eq!(
        (simulator.writes.len(), &*simulator.disk[APP]),
        (1, "a leads=false")
    );
    simulator.see_config("a");
    simulator.advance(S);
    assert_eq!(
        simulator.checks.len(),
        2,
        "the current configuration needs no check"
    );
    assert_eq!(simulator.service.snapshot().config_errors, [""; 0]);
}

#[test]
fn edit_interrupts_unusually_slow_check() {
    let mut simulator = running();
    simulator.see_config("b");
    simulator.advance(S);
    simulator.see_config("c");
    simulator.advance(S);
    assert_eq!(
        (simulator.checks.len(), &*simulator.killed),
        (2, &[Hook::Check][..])
    );
    simulator.end_check(0, &[]);
    assert_eq!(
        (simulator.checks.len(), simulator.writes.len()),
        (3, 1),
        "one at a time"
    );
    simulator.end_check(0, &[]);
    assert_eq!(simulator.disk[APP], "c leads=false");
}

#[test]
fn rapid_changes_do_not_starve_program() {
    let mut simulator = checked(&[]);
    simulator.advance(4 * S);
    simulator.end_check(0, &[]);
    for greeting in ["b", "c", "d", "e"] {
        simulator.see_config(greeting);
        simulator.advance(S);
    }
    assert_eq!(simulator.killed, []);
    simulator.end_check(0, &[]);
    assert_eq!(simulator.disk[APP], "b leads=false");
    simulator.end_check(0, &[]);
    assert_eq!(simulator.disk[APP], "e leads=false");
}

#[test]
fn edit_that_is_reverted_during_check_is_not_written() {
    let mut simulator = running();
    for greeting in ["b", "a"] {
        simulator.see_config(greeting);
        simulator.advance(S / 4);
    }
    simulator.end_check(0, &[]);
    simulator.advance(S);
    assert_eq!(simulator.started, [Hook::Run]);
}

#[test]
fn check_timeout_kills_hook_and_rejects() {
    let mut simulator = running();
    simulator.see_config("b");
    simulator.advance(59 * S);
    assert_eq!(simulator.killed, []);
    simulator.advance(2 * S);
    assert_eq!(simulator.killed, [Hook::Check]);
    simulator.end_check(137, &["asks 10.0.0.1"]);
    let expected = "the check hook timed out after 60s and was killed: asks 10.0.0.1";
    assert_eq!(simulator.service.snapshot().config_errors, [expected]);
}

#[test]
fn shutdown_cancels_check_and_discards_result() {
    let mut simulator = running();
    simulator.see_config("b");
    simulator.advance(S);
    simulator.send(Input::Signal(Signal::Stop(15)));
    assert_eq!(simulator.killed, [Hook::Check]);
    simulator.end_check(0, &[]);
    simulator.end(Hook::Run, 0);
    assert_eq!((simulator.exit, simulator.writes.len()), (Some(0), 1));
}

#[test]
fn demotion_does_not_wait_for_check() {
    let mut simulator = leader();
    let checks = simulator.checks.len();
    simulator.acks_lease_writes = false;
    simulator.advance(6 * S);
    simulator.see_config("b");
    simulator.advance(S);
    assert_eq!(simulator.checks.len(), checks + 1);
    assert_eq!(simulator.disk[APP], "a leads=true");
    simulator.advance(4 * S);
    assert!(simulator.killed.contains(&Hook::Check));
    assert_eq!(simulator.disk[APP], "a leads=false");
    assert_eq!(simulator.started, [Hook::Run, Hook::Reconfigure]);
    simulator.end(Hook::Reconfigure, 0);
    simulator.advance(S);
    assert_eq!(
        simulator.checks.len(),
        checks + 1,
        "waits for the killed hook to exit"
    );
    simulator.end_check(137, &[]);
    simulator.end_check(0, &[]);
    simulator.end_check(0, &[]);
    assert_eq!(
        simulator.disk[APP], "b leads=false",
        "the preempted change is applied"
    );
}

#[test]
fn demotion_does_not_use_rejected_configuration() {
    let mut simulator = leader();
    // No layer overrides the greeting in `user.toml`.
    simulator.see_config("");
    simulator.advance(S);
    simulator.end_check(0, &[]);
    simulator.end(Hook::Reconfigure, 0);
    assert_eq!(simulator.disk[APP], "default leads=true");
    simulator.send(Input::UserToml(Ok(Some(Source {
        origin: "user.toml".into(),
        text: "greeting = \"refused\"".into(),
    }))));
    simulator.advance(S);
    simulator.end_check(1, &[]);
    assert_eq!(simulator.service.snapshot().config_errors.len(), 1);
    simulator.acks_lease_writes = false;
    simulator.advance(11 * S);
    assert_eq!(simulator.disk[APP], "default leads=false");
}

#[test]
fn failed_first_check_runs_again_after_init() {
    for code in [0, 1] {
        let mut package = package();
        for hook in [Hook::Check, Hook::Init] {
            let source = Source {
                origin: "a test".into(),
                text: "#!/bin/sh\n".into(),
            };
            package.hooks.insert(hook, source);
        }
        let mut simulator = Simulator::of(package, &[]);
        simulator.see_pod(json!({}));
        simulator.see_config("a");
        simulator.end_check(1, &[]);
        assert_eq!(
            (&*simulator.started, simulator.checks.len()),
            (&[Hook::Init][..], 1)
        );
        simulator.end(Hook::Init, 0);
        simulator.advance(S);
        assert_eq!(
            (&*simulator.started, simulator.checks.len()),
            (&[Hook::Init][..], 2)
        );
        simulator.end_check(code, &[]);
        simulator.advance(S);
        assert_eq!(simulator.started.contains(&Hook::Run), code == 0);
        if code != 0 {
            assert_eq!(simulator.service.snapshot().config_errors.len(), 1);
            simulator.see_config("b");
            simulator.advance(S);
            simulator.end_check(0, &[]);
            simulator.advance(S);
            simulator.end(Hook::Init, 0);
            assert_eq!(simulator.started, [Hook::Init, Hook::Init, Hook::Run]);
        }
    }
}

#[test]
fn check_that_never_passed_blocks_edit_only_until_exit() {
    for (first_status, expected) in [(0, "a"), (1, "b")] {
        let mut simulator = Simulator::new(&[(Key::Check, "validate")]);
        simulator.see_pod(json!({}));
        simulator.see_config("a");
        simulator.end_check(first_status, &[]);
        simulator.advance(60 * S);
        if first_status != 0 {
            simulator.end_check(first_status, &[]);
        }
        simulator.see_config("b");
        simulator.advance(S);
        simulator.end_check(1, &[]);
        assert!(simulator.disk["config/app.conf"].starts_with('a'));

        simulator.end(Hook::Run, 1);
        simulator.advance(15 * S);
        simulator.end_check(1, &[]);
        assert!(simulator.disk["config/app.conf"].starts_with(expected));
    }
}

/// Returns a program without a health check that has started although the `check` setting failed.
fn started_despite_check() -> Simulator {
    let mut simulator = Simulator::new(&[(Key::Check, "validate"), (Key::StabilityWindow, "10s")]);
    simulator.see_pod(json!({}));
    simulator.see_config("a");
    simulator.end_check(1, &["typo"]);
    simulator.advance(9 * S);
    assert_eq!(
        simulator.checks.len(),
        1,
        "the entrypoint may still be at work"
    );
    simulator.advance(2 * S);
    assert_eq!(simulator.checks.len(), 2);
    simulator
}

#[test]
fn ignored_check_is_repeated_until_it_passes() {
    let mut simulator = started_despite_check();
    assert_eq!(simulator.service.snapshot().check_failure(), None);
    simulator.end_check(1, &["no such host"]);
    let snapshot = simulator.service.snapshot();
    let expected = "the check command exited with status 1: no such host";
    assert_eq!(snapshot.check_failure().as_deref(), Some(expected));
    assert_eq!(snapshot.config_errors, [""; 0]);
    simulator.advance(6 * S);
    simulator.end_check(0, &[]);
    assert_eq!(simulator.service.snapshot().check_failure(), None);
    simulator.advance(600 * S);
    assert_eq!(
        (simulator.checks.len(), &*simulator.started),
        (3, &[Hook::Run][..])
    );
}

#[test]
fn exit_of_program_cancels_repeated_check() {
    let mut simulator = started_despite_check();
    simulator.end(Hook::Run, 1);
    assert!(simulator.killed.contains(&Hook::Check));
    simulator.end_check(137, &[]);
    assert_eq!(simulator.service.snapshot().check_failure(), None);
}

/// Returns the exit of a job during which the kernel killed a process.
fn ended_with_oom_kill(job: Hook, code: i32) -> Event {
    let memory = OutOfMemory {
        kills: 1,
        limit: Some(64 << 20),
    };
    let cause = ExitCause {
        out_of_memory: Some(memory),
        ..ExitCause::default()
    };
    Event::Ended {
        job,
        code,
        output: Vec::new(),
        cause,
    }
}

#[test]
fn oom_kill_during_passing_check_rejects_edit() {
    for is_program in [true, false] {
        let mut simulator = running();
        let files = simulator.disk.clone();
        simulator.see_config("b");
        simulator.advance(S);
        assert!(simulator.service.snapshot().checking);
        if is_program {
            simulator.send(Input::Lifecycle(ended_with_oom_kill(Hook::Run, 137)));
            assert!(simulator.service.snapshot().revisions.is_rejected);
        }
        simulator.send(Input::Checked(Ok(ended_with_oom_kill(Hook::Check, 0))));
        let errors = format!("{:?}", simulator.service.snapshot().config_errors);
        assert!(
            errors.contains("killed another process: out of memory (limit 64Mi)"),
            "{errors}"
        );

        let checks = simulator.checks.len();
        simulator.advance(120 * S);
        assert_eq!(
            simulator.checks.len(),
            checks,
            "a retry could kill the program again"
        );
        assert_eq!(simulator.disk, files);
    }
}

#[test]
fn oom_kill_during_passing_check_permits_first_start() {
    let mut simulator = checked(&[]);
    simulator.send(Input::Checked(Ok(ended_with_oom_kill(Hook::Check, 0))));
    assert_eq!(simulator.started, [Hook::Run]);
}
