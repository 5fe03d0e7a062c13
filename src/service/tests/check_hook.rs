//! Tests the `check` hook and the actions that bypass it.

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
    let mut shell = Simulator::of(package, given);
    shell.see_pod(json!({}));
    shell.see_config("a");
    shell
}

fn running() -> Simulator {
    let mut shell = checked(&[]);
    shell.end_check(0, &[]);
    assert!(!shell.service.snapshot().checking);
    assert_eq!(shell.started, [Hook::Run]);
    shell
}

/// Returns a leader whose check has passed.
fn leader() -> Simulator {
    let mut shell = checked(&[(Key::Topology, "leader"), (Key::Service, "db")]);
    shell.end_check(0, &[]);
    shell.see_lease(released(3));
    shell.advance(S);
    shell.end_check(0, &[]);
    assert_eq!(shell.disk[APP], "a leads=true");
    assert_eq!(shell.started, [Hook::Run]);
    shell
}

#[test]
fn check_runs_on_staged_paths_before_write() {
    let mut shell = checked(&[]);
    assert_eq!((shell.checks.len(), shell.writes.len()), (1, 0));
    assert!(shell.service.snapshot().checking);
    let hook = |files: &kubesup_lifecycle::Files| files["hooks/check"].clone();
    let revision = &shell.checks[0].config;
    let staged = hook(revision.staged.as_ref().expect("staged"));
    assert!(
        staged.ends_with("/svc/db/.staged/config/app.conf"),
        "{staged}"
    );
    assert!(hook(&revision.files).ends_with("/svc/db/config/app.conf"));
    shell.end_check(0, &[]);
    assert_eq!(shell.started, [Hook::Run]);
}

#[test]
fn rejected_first_configuration_is_retried_until_fixed() {
    let mut shell = checked(&[]);
    let path = shell.checks[0].paths.staged().join(APP);
    shell.end_check(1, &["starts", "", &format!("{path}:3: no such option")]);
    let expected =
        "the check hook exited with status 1: starts | config/app.conf:3: no such option";
    assert_eq!(shell.service.snapshot().rejections, [expected]);
    let change = shell
        .service
        .history()
        .changes()
        .next_back()
        .expect("an entry");
    assert_eq!(
        change.result.check_output.as_deref(),
        Some("starts | config/app.conf:3: no such option")
    );
    assert_eq!(shell.service.configuration.gate(), StartGate::WaitsForState);
    shell.advance(5 * S);
    assert_eq!(
        shell.checks.len(),
        2,
        "an external dependency may have been fixed"
    );
    shell.end_check(1, &[]);
    shell.advance(9 * S);
    assert_eq!(shell.checks.len(), 2, "the backoff grows");
    shell.see_config("b");
    shell.end_check(0, &[]);
    assert_eq!(shell.disk[APP], "b leads=false");
    assert_eq!(shell.started, [Hook::Run]);
}

#[test]
fn restart_never_uses_rejected_configuration() {
    let mut shell = running();
    shell.see_config("bad");
    shell.advance(S);
    shell.end_check(1, &["no"]);
    shell.end(Hook::Run, 137);
    shell.advance(3 * S);
    assert_eq!(shell.started, [Hook::Run, Hook::Run]);
    assert_eq!(
        (shell.writes.len(), &*shell.disk[APP]),
        (1, "a leads=false")
    );
    shell.see_config("a");
    shell.advance(S);
    assert_eq!(
        shell.checks.len(),
        2,
        "the current configuration needs no check"
    );
    assert_eq!(shell.service.snapshot().rejections, [""; 0]);
}

#[test]
fn edit_interrupts_unusually_slow_check() {
    let mut shell = running();
    shell.see_config("b");
    shell.advance(S);
    shell.see_config("c");
    shell.advance(S);
    assert_eq!(
        (shell.checks.len(), &*shell.killed),
        (2, &[Hook::Check][..])
    );
    shell.end_check(0, &[]);
    assert_eq!(
        (shell.checks.len(), shell.writes.len()),
        (3, 1),
        "one at a time"
    );
    shell.end_check(0, &[]);
    assert_eq!(shell.disk[APP], "c leads=false");
}

#[test]
fn rapid_changes_do_not_starve_program() {
    let mut shell = checked(&[]);
    shell.advance(4 * S);
    shell.end_check(0, &[]);
    for greeting in ["b", "c", "d", "e"] {
        shell.see_config(greeting);
        shell.advance(S);
    }
    assert_eq!(shell.killed, []);
    shell.end_check(0, &[]);
    assert_eq!(shell.disk[APP], "b leads=false");
    shell.end_check(0, &[]);
    assert_eq!(shell.disk[APP], "e leads=false");
}

#[test]
fn edit_that_is_reverted_during_check_is_not_written() {
    let mut shell = running();
    for greeting in ["b", "a"] {
        shell.see_config(greeting);
        shell.advance(S / 4);
    }
    shell.end_check(0, &[]);
    shell.advance(S);
    assert_eq!(shell.started, [Hook::Run]);
}

#[test]
fn check_timeout_kills_hook_and_rejects() {
    let mut shell = running();
    shell.see_config("b");
    shell.advance(59 * S);
    assert_eq!(shell.killed, []);
    shell.advance(2 * S);
    assert_eq!(shell.killed, [Hook::Check]);
    shell.end_check(137, &["asks 10.0.0.1"]);
    let expected = "the check hook timed out after 60s and was killed: asks 10.0.0.1";
    assert_eq!(shell.service.snapshot().rejections, [expected]);
}

#[test]
fn shutdown_cancels_check_and_discards_result() {
    let mut shell = running();
    shell.see_config("b");
    shell.advance(S);
    shell.send(Input::Signal(Signal::Stop(15)));
    assert_eq!(shell.killed, [Hook::Check]);
    shell.end_check(0, &[]);
    shell.end(Hook::Run, 0);
    assert_eq!((shell.exit, shell.writes.len()), (Some(0), 1));
}

#[test]
fn demotion_does_not_wait_for_check() {
    let mut shell = leader();
    let checks = shell.checks.len();
    shell.acks_lease_writes = false;
    shell.advance(6 * S);
    shell.see_config("b");
    shell.advance(S);
    assert_eq!(shell.checks.len(), checks + 1);
    assert_eq!(shell.disk[APP], "a leads=true");
    shell.advance(4 * S);
    assert!(shell.killed.contains(&Hook::Check));
    assert_eq!(shell.disk[APP], "a leads=false");
    assert_eq!(shell.started, [Hook::Run, Hook::Reconfigure]);
    shell.end(Hook::Reconfigure, 0);
    shell.advance(S);
    assert_eq!(
        shell.checks.len(),
        checks + 1,
        "waits for the killed hook to exit"
    );
    shell.end_check(137, &[]);
    shell.end_check(0, &[]);
    assert_eq!(
        shell.disk[APP], "b leads=false",
        "the preempted change is applied"
    );
}

#[test]
fn demotion_does_not_use_rejected_configuration() {
    let mut shell = leader();
    // No layer overrides the greeting in `user.toml`.
    shell.see_config("");
    shell.advance(S);
    shell.end_check(0, &[]);
    shell.end(Hook::Reconfigure, 0);
    assert_eq!(shell.disk[APP], "default leads=true");
    shell.send(Input::UserToml(Ok(Some(Source {
        origin: "user.toml".into(),
        text: "greeting = \"refused\"".into(),
    }))));
    shell.advance(S);
    shell.end_check(1, &[]);
    assert_eq!(shell.service.snapshot().rejections.len(), 1);
    shell.acks_lease_writes = false;
    shell.advance(11 * S);
    assert_eq!(shell.disk[APP], "default leads=false");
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
        let mut shell = Simulator::of(package, &[]);
        shell.see_pod(json!({}));
        shell.see_config("a");
        shell.end_check(1, &[]);
        assert_eq!(
            (&*shell.started, shell.checks.len()),
            (&[Hook::Init][..], 1)
        );
        shell.end(Hook::Init, 0);
        shell.advance(S);
        assert_eq!(
            (&*shell.started, shell.checks.len()),
            (&[Hook::Init][..], 2)
        );
        shell.end_check(code, &[]);
        shell.advance(S);
        assert_eq!(shell.started.contains(&Hook::Run), code == 0);
        if code != 0 {
            assert_eq!(shell.service.snapshot().rejections.len(), 1);
            shell.see_config("b");
            shell.advance(S);
            shell.end_check(0, &[]);
            shell.advance(S);
            shell.end(Hook::Init, 0);
            assert_eq!(shell.started, [Hook::Init, Hook::Init, Hook::Run]);
        }
    }
}
