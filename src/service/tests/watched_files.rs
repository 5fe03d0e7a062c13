//! A change to a watched file reaches the program, whatever the state of the revisions.

use kubesup_render::package::Source;

use super::*;

const PATH: &str = "/etc/tls/tls.crt";

fn see_file(shell: &mut Simulator, digest: &str) {
    let digests = Files::from([(PATH.to_owned(), digest.to_owned())]);
    shell.send(Input::WatchedFiles(Arc::new(digests)));
    shell.advance(S);
}

/// Returns a service with a `check` hook, whose last known good revision has the greeting `a`.
fn running() -> Simulator {
    let mut package = simulator::package();
    let check = Source {
        origin: "a test".into(),
        text: "#!/bin/sh\n".into(),
    };
    package.hooks.insert(Hook::Check, check);
    let mut shell = Simulator::of(package, &[(Key::Watch, "/etc/tls")]);
    shell.see_pod(json!({}));
    shell.see_config("a");
    assert!(shell.checks.is_empty(), "the first scan is still running");
    see_file(&mut shell, "1");
    shell.end_check(0, &[]);
    shell.advance(60 * S);
    assert_eq!(shell.started, [Hook::Run]);
    shell
}

fn assert_reloading(shell: &Simulator) {
    assert!(shell.program.running.contains(&Hook::Reconfigure));
    assert_eq!(shell.service.changed_files().collect::<Vec<_>>(), [PATH]);
}

#[test]
fn change_skips_check_and_failed_reload_is_retried() {
    let mut shell = running();
    see_file(&mut shell, "2");
    for _ in 0..3 {
        assert_reloading(&shell);
        shell.end(Hook::Reconfigure, 1);
        shell.advance(30 * S);
    }
    assert_eq!(shell.checks.len(), 1);
    assert_eq!(shell.service.snapshot().rejections, [""; 0]);
}

#[test]
fn change_reloads_while_edit_is_rejected() {
    let mut shell = running();
    shell.see_config_with("b", "size = [");
    shell.advance(S);
    see_file(&mut shell, "2");
    assert_reloading(&shell);
    assert!(!shell.service.snapshot().rejections.is_empty());
}

#[test]
fn change_interrupts_hanging_check_of_edit() {
    let mut shell = running();
    shell.see_config("b");
    shell.advance(S);
    see_file(&mut shell, "2");
    shell.advance(5 * S);
    assert_eq!(shell.killed, [Hook::Check]);
    assert_reloading(&shell);
}

#[test]
fn rollback_keeps_latest_digests() {
    let mut shell = running();
    shell.see_config("b");
    shell.advance(S / 10);
    shell.end_check(0, &[]);
    shell.end(Hook::Reconfigure, 0);
    see_file(&mut shell, "2");
    shell.end(Hook::Reconfigure, 0);
    for _ in 0..2 {
        shell.end(Hook::Run, 1);
        shell.advance(3 * S);
    }
    let written = &shell.writes.last().expect("a write").config.tracked;
    assert_eq!(written["config/app.conf"], "a leads=false");
    assert_eq!(written[PATH], "2");
}
