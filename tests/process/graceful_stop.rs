//! Tests graceful shutdown: kubesup signals the program, waits for its exit and cleans up within the grace period.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

use crate::support::api_server::ApiServer;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::{Namespace, POD};
use crate::support::package::{TestDir, demo_package};
use crate::support::timing::time_exit_without_cpu_wait;
use crate::support::{wait_for, wait_until};

/// Adds a Pod manifest with the given grace period to the package directory.
fn with_pod(package: &TestDir, grace: u32) -> &TestDir {
    package.write(
        "pod.yaml",
        &format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: demo}}\nspec: {{terminationGracePeriodSeconds: {grace}, containers: [{{name: demo}}]}}\n"),
    )
}

fn start(package: &TestDir) -> Kubesup {
    let kubesup = Kubesup::builder().manifests(package.path()).start();
    kubesup.wait_ready();
    kubesup
}

#[test]
fn stop_without_deletion_uses_probe_grace_period() {
    let package = demo_package();
    package
        .write(
            "pod.yaml",
            "apiVersion: v1\nkind: Pod\nmetadata: {name: demo}\nspec:\n  terminationGracePeriodSeconds: 600\n  containers:\n  - name: demo\n    livenessProbe: {httpGet: {path: /livez, port: 9631}, terminationGracePeriodSeconds: 2}\n",
        )
        .write("hooks/run", "#!/bin/sh\ntrap '' TERM\necho up\nwhile :; do sleep 0.05; done\n");
    let mut kubesup = start(&package);
    kubesup.wait_printed("up\n");
    kubesup.signal(15);
    // kubesup exits long before the Pod's grace period of ten minutes.
    assert_eq!(kubesup.wait_exit(), 0, "{}", kubesup.log());
    assert!(
        kubesup
            .log()
            .contains("the program did not stop in time and was killed"),
        "{}",
        kubesup.log()
    );
}

fn is_gone(pid: i64) -> Result<(), String> {
    if std::path::Path::new(&format!("/proc/{pid}")).exists() {
        Err(format!("process {pid} still exists"))
    } else {
        Ok(())
    }
}

#[test]
fn post_stop_runs_after_signaled_program_exits() {
    let package = demo_package();
    with_pod(&package, 30)
        .write("hooks/run", "#!/bin/sh\ntrap 'echo told; sleep 0.3; echo over; exit 0' TERM\necho up\nwhile :; do sleep 0.05; done\n")
        .write("hooks/post-stop", "#!/bin/sh\necho post-stop\n");
    let mut kubesup = start(&package);
    kubesup.wait_printed("up\n");
    assert!(!kubesup.read("PID").is_empty());
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert_eq!(kubesup.output(), "up\ntold\nover\npost-stop\n");
    assert_eq!(kubesup.read("PID"), "");
}

#[test]
fn program_receives_original_stop_signal() {
    let package = demo_package();
    with_pod(&package, 30).write(
        "hooks/run",
        "#!/bin/sh\ntrap 'echo quit; exit 0' QUIT\necho up\nwhile :; do sleep 0.05; done\n",
    );
    let mut kubesup = start(&package);
    kubesup.wait_printed("up\n");
    kubesup.signal(3);
    assert_eq!(kubesup.wait_exit(), 0);
    assert_eq!(kubesup.output(), "up\nquit\n");
}

/// The grace period in seconds. kubesup kills the program with a quarter of this time plus 0.5 s to spare, which is
/// enough for `post-stop` on a loaded machine.
const GRACE: u32 = 5;

#[test]
fn program_ignoring_signal_is_killed_within_grace_period() {
    let package = demo_package();
    with_pod(&package, GRACE)
        .write(
            "hooks/run",
            "#!/bin/sh\ntrap '' TERM\necho up\nwhile :; do sleep 0.05; done\n",
        )
        .write("hooks/post-stop", "#!/bin/sh\necho post-stop\n");
    let mut kubesup = start(&package);
    kubesup.wait_printed("up\n");
    let pid = kubesup.main_pid();
    kubesup.signal(15);
    let (code, took) = time_exit_without_cpu_wait(&mut kubesup);
    assert_eq!(code, 0);
    assert!(
        took > Duration::from_secs(1) && took < Duration::from_secs(u64::from(GRACE)),
        "{took:?}"
    );
    assert!(kubesup.output().ends_with("post-stop\n"));
    wait_for("the program exits", Duration::from_secs(1), || is_gone(pid));
}

/// A process that holds the output pipes open could hide the exit of the program or the hook.
#[test]
#[ignore = "needs util-linux: run make test"]
fn detached_output_holder_does_not_exceed_grace_period() {
    let ignoring_script = "trap '' TERM\nsetsid sh -c 'trap \"\" TERM; echo up; exec sleep 1000' &\nwhile :; do sleep 0.05; done\n";
    let program = demo_package();
    with_pod(&program, GRACE).write("hooks/run", &format!("#!/bin/sh\n{ignoring_script}"));
    let hook = demo_package();
    with_pod(&hook, GRACE)
        .write("hooks/run", "#!/bin/sh\necho up\nexec sleep 1000\n")
        .write("hooks/post-stop", &format!("#!/bin/sh\n{ignoring_script}"));
    for package in [program, hook] {
        let mut kubesup = start(&package);
        kubesup.wait_printed("up\n");
        kubesup.signal(15);
        let (code, took) = time_exit_without_cpu_wait(&mut kubesup);
        assert_eq!(code, 0);
        let grace = Duration::from_secs(GRACE.into());
        assert!(took < grace, "{took:?}: {}", kubesup.log());
    }
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the test measures the shutdown duration"
)]
fn second_signal_shortens_grace_period() {
    let package = demo_package();
    with_pod(&package, 60).write(
        "hooks/run",
        "#!/bin/sh\ntrap '' TERM\necho up\nwhile :; do sleep 0.05; done\n",
    );
    let mut kubesup = start(&package);
    kubesup.wait_printed("up\n");
    let start_time = std::time::Instant::now();
    kubesup.signal(15);
    wait_until(
        "shutdown has started",
        || kubesup.log(),
        |log| log.contains("stopping the main process"),
    );
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert!(
        start_time.elapsed() < Duration::from_secs(10),
        "{:?}",
        start_time.elapsed()
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn second_deletion_with_shorter_grace_shortens_shutdown() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&[]);
    namespace.endpoints(&[]);
    namespace.pod(json!({}));
    let package = demo_package();
    package.write(
        "hooks/run",
        "#!/bin/sh\ntrap '' TERM\necho up\nwhile :; do sleep 0.05; done\n",
    );
    let builder = namespace.kubesup().package(package.path());
    let mut kubesup = builder.flag("--drain-timeout", "0s").start();
    wait_until(
        "the program is up",
        || kubesup.output(),
        |output| output == "up\n",
    );
    namespace.delete_gracefully::<Pod>(POD, 3600);
    wait_until(
        "kubesup observes the deletion",
        || kubesup.log(),
        |log| log.contains("this Pod is terminating"),
    );
    kubesup.signal(15);
    wait_until(
        "shutdown has started with the full grace period",
        || kubesup.log(),
        |log| log.contains("with SIGTERM, waiting up to 359"),
    );
    // The test has no kubelet, so the second deletion does not cause a second signal.
    namespace.delete_gracefully::<Pod>(POD, 1);
    assert_eq!(kubesup.wait_exit(), 0, "{}", kubesup.log());
    let log = kubesup.log();
    assert!(log.contains("did not stop in time and was killed"), "{log}");
}

#[test]
fn stop_during_init_terminates_hook() {
    let package = demo_package();
    with_pod(&package, 30).write("hooks/init", "#!/bin/sh\necho init\nexec sleep 1000\n");
    let mut kubesup = Kubesup::builder().manifests(package.path()).start();
    kubesup.wait_printed("init\n");
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
}

#[test]
fn not_ready_while_stopping_without_deletion() {
    let package = demo_package();
    with_pod(&package, 30).write(
        "hooks/run",
        "#!/bin/sh\ntrap 'until [ -e {{pkg.svc_var_path}}/go ]; do sleep 0.05; done; exit 0' TERM\necho up\nwhile :; do sleep 0.05; done\n",
    );
    let mut kubesup = start(&package);
    kubesup.wait_printed("up\n");
    kubesup.signal(15);
    kubesup.wait_readyz("[-]running failed: stopping");
    std::fs::write(kubesup.file("var/go"), "").expect("a file");
    assert_eq!(kubesup.wait_exit(), 0);
}

#[test]
fn sighup_rerenders_and_restores_modified_file() {
    let package = demo_package();
    with_pod(&package, 30);
    let kubesup = start(&package);
    let pid = kubesup.main_pid();
    std::fs::write(kubesup.file("config/app.conf"), "changed by hand").expect("a file");
    kubesup.signal(1);
    wait_until(
        "the file is restored",
        || kubesup.read("config/app.conf"),
        |text| text == "greeting=hello\nport=8080\n",
    );
    assert_eq!(kubesup.main_pid(), pid);
}

/// The name of a state, the package files that cause the state, and the log text that indicates the state.
type State = (
    &'static str,
    &'static [(&'static str, &'static str)],
    &'static str,
);

/// Stops kubesup in each state once, or 100 times if `TEST_SOAK` is set.
#[test]
fn stop_in_every_state_exits_successfully() {
    let run = "#!/bin/sh\necho up\nexec sleep 1000\n";
    let states: [State; 6] = [
        (
            "before the first valid configuration",
            &[("config/app.conf", "{{#if}")],
            "configuration rejected",
        ),
        (
            "in init",
            &[("hooks/init", "#!/bin/sh\nexec sleep 1000\n")],
            "hook=\"init\"",
        ),
        ("running", &[], "main process started"),
        (
            "in backoff",
            &[("hooks/run", "#!/bin/sh\nexit 1\n")],
            "backing off for",
        ),
        (
            "in post-run",
            &[("hooks/post-run", "#!/bin/sh\ntrap '' TERM\nsleep 1000\n")],
            "hook=\"post-run\"",
        ),
        (
            "in post-stop of a restart",
            &[
                ("hooks/run", "#!/bin/sh\nexit 1\n"),
                ("hooks/post-stop", "#!/bin/sh\nsleep 1\n"),
            ],
            "hook=\"post-stop\"",
        ),
    ];
    let rounds = if std::env::var_os("TEST_SOAK").is_some() {
        100
    } else {
        1
    };
    for (state, files, log_marker) in states.iter().cycle().take(rounds * states.len()) {
        let package = demo_package();
        with_pod(&package, 8).write("hooks/run", run);
        for (path, text) in *files {
            package.write(path, text);
        }
        let mut kubesup = Kubesup::builder()
            .manifests(package.path())
            .env("KUBESUP_LOG", "kubesup=debug")
            .flag("--service-min-backoff-period", "60s")
            .flag("--service-max-backoff-period", "60s")
            .start();
        wait_until(state, || kubesup.log(), |log| log.contains(log_marker));
        kubesup.signal(15);
        assert_eq!(kubesup.wait_exit(), 0, "{state}: {}", kubesup.log());
    }
}

/// A hook that ignores SIGTERM runs concurrently with the program. Both must exit within the grace period.
#[test]
fn stop_kills_running_hook_then_runs_post_stop() {
    let hanging_hook = "#!/bin/sh\ntrap '' TERM\necho $$ > {{pkg.svc_var_path}}/hook\nwhile :; do sleep 0.05; done\n";
    for (hook, (flag, value)) in [
        ("reconfigure", ("--reconfigure-timeout", "1h")),
        ("health-check", ("--health-check-timeout", "1h")),
    ] {
        let package = demo_package();
        with_pod(&package, 8)
            .write(
                "hooks/run",
                "#!/bin/sh\ntrap 'echo told; exit 0' TERM\necho up\nwhile :; do sleep 0.05; done\n",
            )
            .write("hooks/post-stop", "#!/bin/sh\necho post-stop\n")
            .write(&format!("hooks/{hook}"), hanging_hook);
        let mut kubesup = Kubesup::builder()
            .manifests(package.path())
            .flag(flag, value)
            .start();
        kubesup.wait_printed("up\n");
        // This edit matters only in the `reconfigure` case.
        package.write("config/app.conf", "changed\n");
        let pid = wait_until(
            &format!("{hook} runs"),
            || kubesup.read("var/hook"),
            |pid| !pid.is_empty(),
        );
        let hook_pid = pid.trim().parse().expect("a pid");
        assert!(is_gone(hook_pid).is_err(), "{hook} runs");
        kubesup.signal(15);
        assert_eq!(kubesup.wait_exit(), 0, "{hook}: {}", kubesup.log());
        assert_eq!(is_gone(hook_pid), Ok(()), "{hook}");
        assert_eq!(kubesup.output(), "up\ntold\npost-stop\n", "{hook}");
    }
}

/// Shutdown does not wait for the debounce period and does not write the pending change.
#[test]
fn stop_during_debounce_exits_without_writing() {
    let package = demo_package();
    with_pod(&package, 8)
        .write(
            "hooks/run",
            "#!/bin/sh\ntrap 'echo told; exit 0' TERM\necho up\nwhile :; do sleep 0.05; done\n",
        )
        .write("hooks/reconfigure", "#!/bin/sh\necho reconfigured\n");
    let mut kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--debounce", "1h")
        .start();
    kubesup.wait_ready();
    kubesup.wait_printed("up\n");
    let before = kubesup.read("config/app.conf");
    package.write("config/app.conf", "changed={{cfg.port}}\n");
    // The status reflects a change immediately, but rendering waits for the debounce period.
    let changed = "apiVersion: v1\nkind: Pod\nmetadata: {name: demo, annotations: {kubesup.dev/reconfigure-timeout: 77s}}\nspec: {terminationGracePeriodSeconds: 8, containers: [{name: demo}]}\n";
    package.write("pod.yaml", changed);
    wait_until(
        "the change is observed and pending",
        || kubesup.get("/v1/status").1,
        |status| status.contains("reconfigure-timeout changed to"),
    );
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert_eq!(kubesup.output(), "up\ntold\n");
    assert_eq!(kubesup.read("config/app.conf"), before);
}
