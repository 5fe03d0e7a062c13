//! Tests that misbehaving hooks neither block the service nor leave processes behind.

mod contract;

use crate::support::kubesup::Kubesup;
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

fn start(package: &TestDir, flags: &[(&str, &str)]) -> Kubesup {
    let builder = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo");
    let builder = flags
        .iter()
        .fold(builder, |builder, (name, value)| builder.flag(name, value));
    let kubesup = builder.start();
    kubesup.main_pid();
    kubesup
}

#[test]
fn noisy_init_with_background_child_does_not_block() {
    let package = demo_package();
    package.write(
        "hooks/init",
        "#!/bin/sh\nhead -c 1000000 /dev/zero | tr '\\0' e >&2\nhead -c 1000000 /dev/zero | tr '\\0' o\nprintf '\\377\\376\\n'\nsleep 1000 &\necho $! > {{pkg.svc_var_path}}/left\n",
    );
    let mut kubesup = start(&package, &[]);
    // Startup does not wait for the background process that holds the hook's pipes, so the rest of the output can
    // arrive later.
    let size = |name: &str| std::fs::metadata(kubesup.file(name)).map_or(0, |file| file.len());
    wait_until(
        "the logs contain the complete output",
        || ["stderr", "stdout"].map(|stream| size(&format!("logs/init.{stream}.log"))),
        |sizes| *sizes == [1_000_000, 1_000_003],
    );
    // The background process runs until the service stops.
    let child_path = format!("/proc/{}", kubesup.read("var/left").trim());
    assert!(std::path::Path::new(&child_path).exists());
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert!(!std::path::Path::new(&child_path).exists());
}

#[test]
fn hanging_reconfigure_is_killed_and_retried() {
    let package = demo_package();
    package.write(
        "hooks/reconfigure",
        "#!/bin/sh\ntrap '' TERM\necho run >> {{pkg.svc_var_path}}/runs\n[ $(wc -l < {{pkg.svc_var_path}}/runs) -gt 1 ] && exit 0\nwhile :; do sleep 0.05; done\n",
    );
    let kubesup = start(&package, &[("--reconfigure-timeout", "3s")]);
    let pid = kubesup.main_pid();
    package.write("config/app.conf", "changed\n");
    wait_until(
        "the hook is killed",
        || kubesup.log(),
        |log| log.contains("the reload timed out"),
    );
    wait_until(
        "the hook is retried",
        || kubesup.log(),
        |log| log.contains(" reconfigured the program"),
    );
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
fn hook_without_shebang_is_reported() {
    let package = demo_package();
    package.write("hooks/init", "echo no first line\n");
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .start();
    wait_until(
        "the message",
        || kubesup.log(),
        |log| log.contains("cannot start hook init: the first line does not begin with #!"),
    );
}

#[test]
fn stop_kills_running_hook_then_runs_post_stop() {
    let package = demo_package();
    package
        .write("hooks/post-run", "#!/bin/sh\ntrap '' TERM\necho $$ > {{pkg.svc_var_path}}/hook\nwhile :; do sleep 0.05; done\n")
        .write("hooks/post-stop", "#!/bin/sh\necho post-stop\n");
    let mut kubesup = start(&package, &[]);
    let hook = wait_until(
        "post-run runs",
        || kubesup.read("var/hook"),
        |pid| !pid.is_empty(),
    );
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert!(!std::path::Path::new(&format!("/proc/{}", hook.trim())).exists());
    assert!(kubesup.output().ends_with("post-stop\n"));
}

#[test]
#[ignore = "needs bash: run make test"]
fn process_in_new_session_is_stopped_gracefully() {
    let package = demo_package();
    package.write(
        "hooks/run",
        "#!/bin/bash\ntrap 'echo main over; exit 0' TERM\nsetsid bash -c 'trap \"sleep 0.3; echo daemon over; exit\" TERM; echo daemon up; while :; do sleep 0.05; done' &\nwhile :; do sleep 0.05; done\n",
    );
    let mut kubesup = start(&package, &[]);
    wait_until(
        "the daemon is up",
        || kubesup.output(),
        |output| output.contains("daemon up"),
    );
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert_eq!(kubesup.output(), "daemon up\nmain over\ndaemon over\n");
}
