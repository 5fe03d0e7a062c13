//! Tests when hooks run, their environment and user, and the handling of their output.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::Value;

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::package::{TestDir, demo_package};
use crate::support::{SETUP_TIMEOUT, wait_for, wait_until};

fn demo(dir: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
}

/// Returns a hook script that records its name and then runs `rest`.
fn recording_hook(name: &str, rest: &str) -> String {
    format!("#!/bin/sh\necho {name} >> {{{{pkg.svc_var_path}}}}/order\n{rest}\n")
}

/// Writes manifests for a Pod whose service files come from a ConfigMap that contains `text`.
fn manifests(dir: &TestDir, text: &str) {
    dir.write(
        "demo.yaml",
        &format!(
            "kind: ConfigMap\nmetadata: {{name: demo-files}}\ndata: {{a: {text}}}\n---\nkind: Pod\nmetadata:\n  name: demo-0\n  \
             labels: {{app.kubernetes.io/name: demo}}\n  annotations: {{kubesup.dev/files: demo-files}}\nspec: {{containers: [{{name: main}}]}}\n"
        ),
    );
}

fn order(kubesup: &Kubesup, expected: usize) -> Vec<String> {
    let lines = |text: &String| text.lines().map(str::to_owned).collect::<Vec<_>>();
    lines(&wait_until(
        &format!("{expected} hooks have run"),
        || kubesup.read("var/order"),
        |text| lines(text).len() >= expected,
    ))
}

#[test]
fn hooks_run_in_lifecycle_order() {
    let (package, dir) = (demo_package(), TestDir::new());
    for name in [
        "install",
        "init",
        "post-run",
        "health-check",
        "reconfigure",
        "file-updated",
        "suitability",
        "post-stop",
    ] {
        package.write(&format!("hooks/{name}"), &recording_hook(name, "exit 0"));
    }
    package.write("hooks/run", &recording_hook("run", "exec sleep 1000"));
    manifests(&dir, "one");
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .package(package.path())
        .flag("--health-check-interval", "1h")
        .start();

    let mut start = order(&kubesup, 5);
    assert_eq!(start.drain(..2).collect::<Vec<_>>(), ["install", "init"]);
    // These hooks start concurrently with the main process, in any order.
    start.sort();
    assert_eq!(start, ["health-check", "post-run", "run"]);

    package.write("config/app.conf", "edited\n");
    // The health check runs again after the change is applied.
    assert_eq!(order(&kubesup, 7)[5..], ["reconfigure", "health-check"]);

    manifests(&dir, "two");
    assert_eq!(order(&kubesup, 9)[7..], ["file-updated", "health-check"]);

    package.write(
        "hooks/post-run",
        &recording_hook("post-run", "exit 0 # edited"),
    );
    let mut again = order(&kubesup, 14).split_off(9);
    assert_eq!(again.drain(..2).collect::<Vec<_>>(), ["post-stop", "init"]);
    again.sort();
    assert_eq!(again, ["health-check", "post-run", "run"]);

    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert_eq!(order(&kubesup, 15)[14..], ["post-stop"]);
}

#[test]
fn hook_logs_are_truncated_on_each_run() {
    let package = demo_package();
    package.write(
        "hooks/health-check",
        "#!/bin/sh\nseen={{pkg.svc_var_path}}/seen\nif [ -e $seen ]; then echo short; echo oddly >&2; else touch $seen; seq 1000; seq 1000 >&2; fi\n",
    );
    let kubesup = demo(&package)
        .flag("--health-check-interval", "50ms")
        .start();
    for (stream, text) in [("stdout", "short\n"), ("stderr", "oddly\n")] {
        wait_until(
            "the log contains only the output of a later run",
            || kubesup.read(&format!("logs/health-check.{stream}.log")),
            |log| log == text,
        );
    }
}

#[test]
fn hooks_inherit_directory_and_environment_with_overrides() {
    let package = demo_package();
    let show = "#!/bin/sh\necho \"$KEPT $CHANGED $ADDED $OF_POD $(pwd)\"\n";
    package
        .write(
            "pod.yaml",
            "kind: Pod\nmetadata: {name: demo}\nspec:\n  containers:\n  - name: demo\n    env:\n    - {name: CHANGED, value: pod}\n    \
             - {name: OF_POD, value: pod}\n",
        )
        .write("RUNTIME_ENVIRONMENT", "CHANGED=package\nADDED=package\n")
        .write("hooks/init", show)
        .write("hooks/run", &format!("{show}exec sleep 1000\n"));
    let kubesup = demo(&package)
        .env("KEPT", "inherited")
        .env("CHANGED", "inherited")
        .start();
    let here = std::env::current_dir().expect("a directory");
    let line = format!("inherited package package pod {}\n", here.display());
    wait_until(
        "init and run have printed their environment",
        || kubesup.output(),
        |output| *output == line.repeat(2),
    );
}

#[test]
#[ignore = "needs root: run make test-system"]
fn hooks_and_program_run_as_configured_user() {
    let root = tempfile::tempdir().expect("a root");
    std::fs::set_permissions(root.path(), std::fs::Permissions::from_mode(0o755)).expect("a mode");
    let package = demo_package();
    let show = "#!/bin/sh\necho \"$(id -u) $(id -g) $(id -G)\"\n";
    for hook in ["init", "health-check", "post-stop"] {
        package.write(&format!("hooks/{hook}"), show);
    }
    package.write("hooks/run", &format!("{show}exec sleep 1000\n"));
    let mut kubesup = demo(&package)
        .root(root)
        .flag("--user", "4321:8765")
        // One check is enough.
        .flag("--health-check-interval", "1h")
        .start();
    kubesup.wait_ready();
    // Otherwise, the stop could terminate a slow program before it prints its IDs.
    wait_until(
        "all hooks except post-stop have printed their IDs",
        || kubesup.output(),
        |output| output.lines().count() == 3,
    );
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert_eq!(kubesup.output(), "4321 8765 8765\n".repeat(4));
}

/// A script that writes 10 MB of lines, a single 5 MB line and invalid UTF-8 to both streams.
const NOISY_HOOK: &str = "#!/bin/sh\nloud() { yes $(seq -s - 300) | head -c 10000000; head -c 5000000 /dev/zero | tr '\\0' y; printf '\\n\\377\\376 end\\n'; }\nloud\nloud >&2\n";

/// The size at which a hook log is rotated.
const MAX_LOG_BYTES: usize = 1024 * 1024;

/// Returns the size of a hook log, if it ends with the last output of [`NOISY_HOOK`] or reports that output as dropped.
fn complete_size(log: &Path) -> Option<usize> {
    let log = std::fs::read(log).ok()?;
    let is_complete = log.ends_with(b"\xff\xfe end\n")
        || log.ends_with(b" bytes because the disk was too slow]\n");
    is_complete.then_some(log.len())
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn large_and_binary_hook_output_does_not_block() {
    for format in ["plain", "habitat", "json"] {
        let package = demo_package();
        package
            .write("hooks/init", NOISY_HOOK)
            .write("hooks/health-check", &format!("{NOISY_HOOK}exit 1\n"));
        let kubesup = demo(&package)
            .flag("--log-format", format)
            .flag("--health-check-interval", "1h")
            .flag("--health-check-timeout", "5m")
            .start();
        wait_for("kubesup is ready", SETUP_TIMEOUT, || {
            match kubesup.get("/readyz?verbose") {
                (200, _) => Ok(()),
                other => Err(other),
            }
        });
        for log in [
            "init.stdout",
            "init.stderr",
            "health-check.stdout",
            "health-check.stderr",
        ] {
            let file = kubesup.file(&format!("logs/{log}.log"));
            wait_until(
                &format!("{format}: the end of {log}"),
                || complete_size(&file),
                |size| size.is_some_and(|size| size <= MAX_LOG_BYTES),
            );
            assert!(kubesup.file(&format!("logs/{log}.log.1")).exists());
        }
        let (status, body) = kubesup.get("/services/demo/default/health");
        let health: Value = serde_json::from_str(&body).expect("JSON");
        assert_eq!((status, &health["status"]), (200, &"WARNING".into()));
        let shown = health["stdout"].as_str().expect("a string");
        let log = std::fs::read(kubesup.file("logs/health-check.stdout.log")).expect("a log");
        let gap = " bytes because the disk was too slow]\n";
        // A gap can include the end of the output.
        let end = if log.ends_with(gap.as_bytes()) {
            gap
        } else {
            "\u{fffd}\u{fffd} end\n"
        };
        assert!(shown.ends_with(end), "{format}");
        if format == "json" {
            let output = kubesup.output();
            let invalid = output
                .lines()
                .find(|line| serde_json::from_str::<Value>(line).is_err());
            assert_eq!(invalid, None);
        }
    }
}

#[test]
fn hook_requires_shebang_but_not_execute_permission() {
    let package = demo_package();
    package
        .write("hooks/init", "#!/bin/sh\necho init\n")
        .write("hooks/health-check", "exit 0\n");
    let not_executable = std::fs::Permissions::from_mode(0o644);
    std::fs::set_permissions(package.path().join("hooks/init"), not_executable).expect("a mode");
    let kubesup = demo(&package).start();
    let log = wait_until(
        "the hook is reported",
        || kubesup.log(),
        |log| log.contains("cannot start hook health-check: the first line does not begin with #!"),
    );
    assert!(!log.contains("main process started"), "{log}");
    package.write("hooks/health-check", "#!/bin/sh\nexit 0\n");
    kubesup.wait_printed("init\nstarted\n");
}

/// A script that ignores SIGTERM and starts a background process that inherits its pipes.
const IGNORES_SIGTERM: &str =
    "#!/bin/sh\ntrap '' TERM\nsleep 1000 &\necho $! > {{pkg.svc_var_path}}/child\n";

fn wait_gone(kubesup: &Kubesup) {
    let pid = wait_until(
        "the child has started",
        || kubesup.read("var/child"),
        |pid| pid.ends_with('\n'),
    );
    wait_until(
        "the child has exited",
        || Path::new("/proc").join(pid.trim()).exists(),
        |exists| !exists,
    );
}

#[test]
fn timeout_kills_process_group_ignoring_sigterm() {
    let package = demo_package();
    package.write("hooks/health-check", &format!("{IGNORES_SIGTERM}wait\n"));
    let kubesup = demo(&package)
        // The check runs only once, so the timeout must let the hook start on a loaded machine.
        .flag("--health-check-timeout", "5s")
        .flag("--health-check-interval", "1h")
        .start();
    wait_gone(&kubesup);
    assert_eq!(kubesup.item()["health_check"], "Unknown");
}

#[test]
fn init_ignoring_sigterm_is_killed_within_grace_period() {
    let package = demo_package();
    package
        .write("hooks/init", &format!("{IGNORES_SIGTERM}wait\n"))
        .write(
            "pod.yaml",
            "kind: Pod\nmetadata: {name: demo}\nspec: {terminationGracePeriodSeconds: 2, containers: [{name: demo}]}\n",
        );
    let mut kubesup = demo(&package).start();
    wait_until(
        "init is running",
        || kubesup.read("var/child"),
        |pid| pid.ends_with('\n'),
    );
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    wait_gone(&kubesup);
    assert_eq!(kubesup.output(), "");
}
