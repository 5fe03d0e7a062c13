//! A change to a watched file reaches the program, whatever the state of the revisions.

use kubesup_render::package::Source;

use super::*;

const PATH: &str = "/etc/tls/tls.crt";

fn see_file(simulator: &mut Simulator, digest: &str) {
    let digests = Files::from([(PATH.to_owned(), digest.to_owned())]);
    simulator.send(Input::WatchedFiles(Arc::new(digests)));
    simulator.advance(S);
}

/// Returns a service with a `check` hook, whose last known good revision has the greeting `a`.
fn running() -> Simulator {
    let mut package = simulator::package();
    let check = Source {
        origin: "a test".into(),
        text: "#!/bin/sh\n".into(),
    };
    package.hooks.insert(Hook::Check, check);
    let mut simulator = Simulator::of(package, &[(Key::Watch, "/etc/tls")]);
    simulator.see_pod(json!({}));
    simulator.see_config("a");
    assert!(
        simulator.checks.is_empty(),
        "the first scan is still running"
    );
    see_file(&mut simulator, "1");
    simulator.end_check(0, &[]);
    simulator.advance(60 * S);
    assert_eq!(simulator.started, [Hook::Run]);
    simulator
}

fn assert_reloading(simulator: &Simulator) {
    assert!(simulator.program.running.contains(&Hook::Reconfigure));
    assert_eq!(
        simulator.service.changed_files().collect::<Vec<_>>(),
        [PATH]
    );
}

#[test]
fn change_skips_check_and_failed_reload_is_retried() {
    let mut simulator = running();
    see_file(&mut simulator, "2");
    for _ in 0..3 {
        assert_reloading(&simulator);
        simulator.end(Hook::Reconfigure, 1);
        simulator.advance(30 * S);
    }
    assert_eq!(simulator.checks.len(), 1);
    assert_eq!(simulator.service.snapshot().config_errors, [""; 0]);
}

#[test]
fn change_reloads_while_edit_is_rejected() {
    let mut simulator = running();
    simulator.see_config_with("b", "size = [");
    simulator.advance(S);
    see_file(&mut simulator, "2");
    assert_reloading(&simulator);
    assert!(!simulator.service.snapshot().config_errors.is_empty());
}

#[test]
fn change_interrupts_hanging_check_of_edit() {
    let mut simulator = running();
    simulator.see_config("b");
    simulator.advance(S);
    see_file(&mut simulator, "2");
    simulator.advance(5 * S);
    assert_eq!(simulator.killed, [Hook::Check]);
    assert_reloading(&simulator);
}

#[test]
fn rollback_keeps_latest_digests() {
    let mut simulator = running();
    simulator.see_config("b");
    simulator.advance(S / 10);
    simulator.end_check(0, &[]);
    simulator.end(Hook::Reconfigure, 0);
    see_file(&mut simulator, "2");
    simulator.end(Hook::Reconfigure, 0);
    for _ in 0..2 {
        simulator.end(Hook::Run, 1);
        simulator.advance(3 * S);
    }
    let written = &simulator.writes.last().expect("a write").config.tracked;
    assert_eq!(written["config/app.conf"], "a leads=false");
    assert_eq!(written[PATH], "2");
}
