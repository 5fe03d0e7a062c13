//! Tests the `check` hook: a rejected configuration is never written to the files that the program reads.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use serde_json::json;

use crate::support::api_server::ApiServer;
use crate::support::kubesup::{Kubesup, signal_process};
use crate::support::namespace::Namespace;
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// A hook that rejects any configuration that contains `bad`.
const CHECK: &str = "#!/bin/sh\nif grep -n bad {{pkg.svc_config_path}}/app.conf; then exit 3; fi\n";
/// A program that prints the configuration that it loaded.
const RUN: &str = "#!/bin/sh\ncat {{pkg.svc_config_path}}/app.conf\nexec sleep 1000\n";
const KILL: i32 = 9;

fn start(package: &TestDir, flags: &[(&str, &str)]) -> Kubesup {
    let root = tempfile::tempdir().expect("a root");
    start_in(root, package, flags)
}

fn start_in(root: tempfile::TempDir, package: &TestDir, flags: &[(&str, &str)]) -> Kubesup {
    // Other users must be able to reach the service directory.
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(root.path(), mode).expect("a mode");
    let builder = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .root(root);
    let builder = flags
        .iter()
        .fold(builder, |builder, (name, value)| builder.flag(name, value));
    builder.start()
}

#[test]
fn rejected_configuration_is_not_loaded_after_crash() {
    let package = demo_package();
    package
        .write("config/app.conf", "good\n")
        .write("hooks/check", CHECK)
        .write("hooks/run", RUN);
    let kubesup = start(&package, &[("--service-min-backoff-period", "0s")]);
    kubesup.wait_printed("good\n");
    let pid = kubesup.main_pid();

    package.write("config/app.conf", "bad\n");
    let report = kubesup.wait_readyz("[-]config failed (informational)");
    let reason = "the check hook exited with status 3: 1:bad";
    assert!(report.contains(reason), "{report}");
    assert!(report.contains("readyz check passed"), "{report}");
    assert!(kubesup.get("/v1/status").1.contains(reason));
    wait_until(
        "the log contains the error",
        || kubesup.log(),
        |log| log.contains(reason),
    );
    assert_eq!(kubesup.main_pid(), pid, "the program must not restart");

    signal_process(i32::try_from(pid).expect("a pid"), KILL);
    kubesup.wait_printed("good\ngood\n");
    assert_eq!(kubesup.read("config/app.conf"), "good\n");

    package.write("config/app.conf", "mended\n");
    kubesup.wait_printed("good\ngood\nmended\n");
    kubesup.wait_readyz("[+]config ok");
}

#[test]
#[ignore = "needs find: run make test"]
fn hook_sees_only_staged_files_which_are_removed() {
    let package = demo_package();
    package
        .write("config/app.conf", "include {{pkg.svc_config_path}}/part\n")
        .write("config/part", "1\n")
        .write(
            "hooks/check",
            "#!/bin/sh\ncd $KUBESUP_STAGED\n{ find . -type f | sort; cat $(cut -d' ' -f2 config/app.conf); } > {{pkg.svc_var_path}}/seen\n\
             echo more > config/more\nls {{pkg.svc_path}}/config >&2\n",
        );
    let kubesup = start(&package, &[]);
    kubesup.wait_ready();
    let seen = "./config/app.conf\n./config/part\n./hooks/check\n./hooks/run\n";
    assert_eq!(kubesup.read("var/seen"), format!("{seen}1\n"));
    package.write("config/part", "2\n");
    wait_until(
        "the new file is written",
        || kubesup.read("config/part"),
        |text| text == "2\n",
    );
    assert_eq!(kubesup.read("var/seen"), format!("{seen}2\n"));
    let real = format!("include {}\n", kubesup.file("config/part").display());
    assert_eq!(kubesup.read("config/app.conf"), real);
    assert!(!kubesup.file("config/more").exists());
    assert!(!kubesup.file(".staged").exists());
}

#[test]
#[ignore = "needs root and util-linux: run make test-system"]
fn misbehaving_hook_is_killed_and_rejects_revision() {
    let package = demo_package();
    let kubesup = start(
        &package,
        &[("--check-timeout", "5s"), ("--user", "65534:65533")],
    );
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    package
        .write(
            "hooks/check",
            "#!/bin/sh\ntrap '' TERM\nid -u > {{pkg.svc_var_path}}/who\nsetsid sleep 1000 &\necho x > {{pkg.svc_config_path}}/theirs\n\
             head -c 5000000 /dev/zero | tr '\\0' o\necho\necho asking\nwhile :; do sleep 0.05; done\n",
        )
        .write("config/app.conf", "new\n");
    let report = kubesup.wait_readyz("the check hook timed out after 5s and was killed: ");
    assert!(report.contains("asking"), "{report}");
    assert_eq!(kubesup.read("var/who"), "65534\n");
    assert_eq!(kubesup.main_pid(), pid);
    package.write("hooks/check", "#!/bin/sh\nexit 0\n");
    wait_until(
        "the configuration is written after the hook is fixed",
        || kubesup.read("config/app.conf"),
        |text| text == "new\n",
    );
    assert!(!kubesup.file("config/theirs").exists());
}

#[test]
fn edit_or_shutdown_cancels_running_hook() {
    let package = demo_package();
    let check = "#!/bin/sh\necho $$ > {{pkg.svc_var_path}}/check\ngrep slow {{pkg.svc_config_path}}/app.conf && exec sleep 1000\nexit 0\n";
    package.write("hooks/check", check);
    let mut kubesup = start(&package, &[]);
    kubesup.wait_ready();
    let slow = |text: &str| {
        let before = kubesup.read("var/check");
        package.write("config/app.conf", text);
        let check = wait_until(
            "the check runs",
            || kubesup.read("var/check"),
            |pid| *pid != before && pid.ends_with('\n'),
        );
        format!("/proc/{}", check.trim())
    };
    let first = slow("slow\n");
    package.write("config/app.conf", "quick\n");
    wait_until(
        "the latest revision is written",
        || kubesup.read("config/app.conf"),
        |text| text == "quick\n",
    );
    assert!(!Path::new(&first).exists());
    let last = slow("slow again\n");
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert!(!Path::new(&last).exists());
    assert!(!kubesup.file(".staged").exists());
    assert_eq!(kubesup.read("config/app.conf"), "quick\n");
}

#[test]
#[ignore = "needs root: run make test-system"]
fn startup_removes_staged_files_left_by_crash() {
    let package = demo_package();
    package.write(
        "hooks/check",
        "#!/bin/sh\n[ -e {{pkg.svc_var_path}}/once ] && exit 0\ntouch {{pkg.svc_var_path}}/once\nexec sleep 1000\n",
    );
    let mut kubesup = start(&package, &[("--user", "65534:65533")]);
    wait_until(
        "the check runs",
        || kubesup.file("var/once").exists(),
        |runs| *runs,
    );
    let staged = std::fs::metadata(kubesup.file(".staged")).expect("a directory");
    assert_eq!((staged.mode() & 0o777, staged.gid()), (0o750, 65533));
    kubesup.signal(KILL);
    kubesup.wait_exit();
    assert!(kubesup.file(".staged").exists());
    let kubesup = start_in(kubesup.into_root(), &package, &[("--user", "65534:65533")]);
    kubesup.wait_ready();
    assert!(!kubesup.file(".staged").exists());
}

#[test]
#[ignore = "needs an API server: run make test"]
fn config_map_hook_blocks_invalid_first_configuration() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&["demo-config", "demo-hooks"]);
    namespace.endpoints(&[]);
    namespace.config_map("demo-config", json!({"greeting": "bad"}));
    namespace.config_map("demo-hooks", json!({"check": CHECK}));
    namespace.pod(json!({"kubesup.dev/config": "demo-config", "kubesup.dev/hooks": "demo-hooks"}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    let report = kubesup.wait_readyz("[-]rendered failed: the check hook exited with status 3");
    assert!(report.contains("1:greeting=bad"), "{report}");
    assert_eq!(kubesup.get("/readyz").0, 503);
    assert!(!kubesup.file("config/app.conf").exists());
    assert_eq!(kubesup.output(), "");

    namespace.config_map("demo-config", json!({"greeting": "good"}));
    kubesup.wait_ready();
    assert_eq!(
        kubesup.read("config/app.conf"),
        "greeting=good\nport=8080\n"
    );
}

#[test]
fn secrets_in_hook_output_are_redacted() {
    let package = demo_package();
    package
        .write(
            "pod.yaml",
            "apiVersion: v1\nkind: Secret\nmetadata: {name: demo-secret}\nstringData: {password: hunter2}\n---\n\
             apiVersion: v1\nkind: Pod\nmetadata: {name: demo, annotations: {kubesup.dev/secrets: demo-secret}}\n\
             spec: {containers: [{name: demo}]}\n",
        )
        .write(
            "hooks/check",
            "#!/bin/sh\necho unknown directive {{cfg.password}} >&2\nexit 1\n",
        );
    let kubesup = start(&package, &[]);
    let report = kubesup.wait_readyz("unknown directive <redacted>");
    let outputs = [
        report,
        kubesup.get("/v1/status").1,
        kubesup.get("/v1/history").1,
        kubesup.log(),
        kubesup.output(),
    ];
    for text in outputs {
        assert!(!text.contains("hunter2"), "{text}");
    }
}
