//! Tests that kubesup protects secrets and does not trust files or input from other users.
#![expect(clippy::disallowed_methods, reason = "kubesup is a child of the test")]

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::support::kubesup::{Kubesup, binary_for_any_user, command};
use crate::support::package::{TestDir, demo_package};
use crate::support::{WAIT_TIMEOUT, wait_for, wait_until};

const SECRET: &str = "apiVersion: v1\nkind: Secret\nmetadata: {name: demo-secret}\nstringData: {password: hunter2}\n---\n\
    apiVersion: v1\nkind: Pod\nmetadata: {name: demo, annotations: {kubesup.dev/secrets: demo-secret}}\n\
    spec: {containers: [{name: demo}]}\n";

fn mode(path: &Path) -> u32 {
    let metadata = std::fs::metadata(path);
    metadata.map_or(0, |file_metadata| {
        file_metadata.permissions().mode() & 0o7777
    })
}

fn package() -> TestDir {
    let dir = demo_package();
    dir.write(
        "hooks/init",
        "#!/bin/sh\necho the password is {{cfg.password}}\n",
    );
    dir
}

#[test]
#[ignore = "needs root: run make test-system"]
fn hooks_with_secrets_and_logs_are_not_world_readable() {
    let dir = package();
    dir.write("pod.yaml", SECRET);
    let root = tempfile::tempdir().expect("a root directory");
    std::fs::set_permissions(root.path(), std::fs::Permissions::from_mode(0o755)).expect("a mode");
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
        .flag("--user", "65534:65533")
        .root(root)
        .start();
    kubesup.wait_ready();
    kubesup.wait_printed("the password is hunter2\nstarted\n");
    for path in ["hooks/init", "hooks/run", "run"] {
        let file_metadata = std::fs::metadata(kubesup.file(path)).expect("a hook");
        assert_eq!(
            (mode(&kubesup.file(path)), file_metadata.gid()),
            (0o750, 65533),
            "{path}"
        );
    }
    for path in ["logs/init.stdout.log", "logs/init.stderr.log"] {
        assert_eq!(mode(&kubesup.file(path)), 0o640, "{path}");
    }
}

#[test]
fn secret_in_health_check_output_is_redacted() {
    let dir = demo_package();
    dir.write("pod.yaml", SECRET);
    let check = "#!/bin/sh\necho asks as app:{{cfg.password}}@db\necho well >&2\n";
    dir.write("hooks/health-check", check);
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
        .start();
    let health = || kubesup.get("/services/demo/default/health").1;
    let exposed = wait_until("the health check has finished", health, |text| {
        text.contains("well")
    });
    assert!(
        exposed.contains("asks as app:<redacted>@db\\n"),
        "{exposed}"
    );
}

#[test]
fn secret_in_program_output_is_redacted_in_history() {
    let (_dir, kubesup) = failing("hunter2", "echo cannot log in with {{cfg.password}}");
    let redacted = "cannot log in with <redacted>";
    let history = || kubesup.get("/v1/history").1;
    let history = wait_until("the program has failed", history, |text| {
        text.contains(redacted)
    });
    assert!(!history.contains("hunter2"), "{history}");
    let persisted = || kubesup.read(".history");
    let persisted = wait_until("the history is persisted", persisted, |text| {
        text.contains(redacted)
    });
    assert!(!persisted.contains("hunter2"), "{persisted}");
    assert_eq!(mode(&kubesup.file(".history")), 0o600);
}

/// Starts kubesup with a Secret that contains `password` and a program that runs `script` and fails. The backoff is 100
/// s.
fn failing(password: &str, script: &str) -> (TestDir, Kubesup) {
    let dir = demo_package();
    dir.write("pod.yaml", &SECRET.replace("hunter2", password));
    dir.write("hooks/run", &format!("#!/bin/sh\n{script}\nexit 3\n"));
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
        .flag("--service-min-backoff-period", "100s")
        .flag("--service-max-backoff-period", "100s")
        .start();
    (dir, kubesup)
}

#[test]
fn truncated_secret_is_not_partially_shown() {
    let token = "hunter2-".repeat(150);
    let cases = [
        "echo cannot log in with {{cfg.password}}",
        // The last 8 KiB of the output start in the middle of the secret.
        "echo {{cfg.password}}; printf '%7600s\\n' '' | tr ' ' -; echo cannot log in",
    ];
    for script in cases {
        let (_dir, kubesup) = failing(&token, script);
        let history = || kubesup.get("/v1/history").1;
        wait_until("the program has failed", history, |text| {
            text.contains("cannot log in")
        });
        let exposed = [
            history(),
            kubesup.get("/v1/status").1,
            kubesup.readyz(),
            kubesup.log(),
        ];
        assert!(
            !exposed.concat().contains("hunter2"),
            "{script}: {exposed:#?}"
        );
    }
}

#[test]
fn replaced_secret_stays_redacted_in_old_check_output() {
    let dir = demo_package();
    dir.write("pod.yaml", SECRET);
    dir.write(
        "hooks/health-check",
        "#!/bin/sh\necho asks with {{cfg.password}}\n",
    );
    let builder = || {
        Kubesup::builder()
            .manifests(dir.path())
            .flag("--name", "demo")
    };
    let mut kubesup = builder().flag("--health-check-interval", "10000h").start();
    kubesup.wait_ready();
    let health = || kubesup.get("/services/demo/default/health").1;
    wait_until("the health check has run", health, |text| {
        text.contains("asks")
    });
    let revision = || kubesup.item()["cfg"]["user"].clone();
    dir.write("pod.yaml", &SECRET.replace("hunter2", "other, user: new"));
    wait_until("the new revision is current", revision, |user| {
        !user.is_null()
    });
    let exposed = kubesup.get("/services/demo/default/health").1;
    assert!(exposed.contains("asks with <redacted>"), "{exposed}");

    kubesup.kill_all();
    let next = builder().flag("--health-check-start-delay", "1h");
    let next = next.root(kubesup.into_root()).start();
    next.wait_readyz("[+]running ok");
    assert!(
        next.read("logs/health-check.stdout.log")
            .contains("hunter2")
    );
    let exposed = next.get("/services/demo/default/health").1;
    assert!(
        !exposed.contains("asks"),
        "the next container serves old output: {exposed}"
    );
}

#[test]
fn check_hook_rejection_redacts_old_and_new_secrets() {
    let dir = demo_package();
    dir
        .write("pod.yaml", SECRET)
        .write("config/password", "{{cfg.password}}")
        .write("hooks/check", "#!/bin/sh\n[ {{cfg.password}} = hunter2 ] && exit\necho from $(cat $KUBESUP_STAGED/../config/password) to {{cfg.password}}\nexit 1\n");
    let kubesup = Kubesup::builder().manifests(dir.path());
    let kubesup = kubesup.flag("--name", "demo").start();
    kubesup.wait_ready();
    dir.write("pod.yaml", &SECRET.replace("hunter2", "other"));
    let report = kubesup.wait_readyz("the check hook exited with status 1");
    assert!(report.contains("from <redacted> to <redacted>"), "{report}");
}

#[test]
fn secret_in_invalid_shebang_line_is_redacted() {
    let dir = demo_package();
    dir.write("pod.yaml", &SECRET.replace("hunter2", "hunter2 more"))
        .write("hooks/init", "#!/no/{{cfg.password}}\n");
    let kubesup = Kubesup::builder().manifests(dir.path());
    let kubesup = kubesup.flag("--name", "demo").start();
    let exposed = kubesup.wait_readyz("cannot start hook init") + &kubesup.log();
    assert!(!exposed.contains("hunter2"), "{exposed}");
    assert!(exposed.contains("#!/no/<redacted>"), "{exposed}");
}

#[test]
fn secret_in_truncated_reload_response_is_redacted() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/", listener.local_addr().expect("an address"));
    let token = "hunter2-".repeat(150);
    let response = format!("HTTP/1.1 500 Oh\r\ncontent-length: 1208\r\n\r\ninvalid {token}");
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = stream.read(&mut [0; 1024]);
            let _ = stream.write_all(response.as_bytes());
        }
    });
    let dir = demo_package();
    dir.write("pod.yaml", &SECRET.replace("hunter2", &token));
    let kubesup = Kubesup::builder().manifests(dir.path());
    let kubesup = kubesup
        .flag("--name", "demo")
        .flag("--reconfigure", &url)
        .start();
    kubesup.wait_ready();
    dir.write("config/app.conf", "changed");
    let exposed = kubesup.wait_readyz("status 500") + &kubesup.log();
    assert!(!exposed.contains("hunter2"), "{exposed}");
    assert!(exposed.contains("invalid <redacted>…"), "{exposed}");
}

#[test]
fn password_in_invalid_url_is_hidden() {
    let dir = TestDir::new();
    let path = dir.path().display().to_string();
    for flag in ["--reconfigure", "--health-check"] {
        for url in ["http://app:hunter2@localhost/", "ftp://app:hunter2/x@db:1"] {
            let outcome = command(&["run", "-f", &path, flag, url, "--", "true"], &[]);
            assert_eq!(outcome.code, Some(64), "{outcome:?}");
            assert!(!outcome.log.contains("hunter2"), "{outcome:?}");
            assert!(outcome.log.contains("credentials"), "{outcome:?}");
        }
    }
}

#[test]
fn configuration_from_secret_key_ref_is_redacted() {
    let dir = demo_package();
    let env = "env: [{name: HAB_DEMO, valueFrom: {secretKeyRef: {name: other, key: toml}}}]";
    dir.write(
        "pod.yaml",
        &SECRET.replace("[{name: demo}]", &format!("[{{name: demo, {env}}}]")),
    );
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo");
    let kubesup = kubesup.env("HAB_DEMO", "greeting = 'swordfish'").start();
    kubesup.wait_ready();
    assert!(kubesup.read("config/app.conf").contains("swordfish"));
    assert_eq!(kubesup.config()["greeting"], "<redacted>");
}

#[test]
fn configuration_variable_is_redacted_if_secret_can_provide_it() {
    let reference = "{name: REF, valueFrom: {secretKeyRef: {name: other, key: k}}}";
    let expands = |name: &str| format!("{{name: KUBESUP_CFG, value: 'greeting = \"$({name})\"'}}");
    let (from_ref, from_url) = (expands("REF"), expands("URL"));
    let env_from = "envFrom: [{secretRef: {name: other}}]";
    let (hidden, shown) = ("<redacted>", "swordfish");
    for (fields, expected) in [
        (format!("env: [{reference}, {from_ref}]"), hidden),
        (
            format!("env: [{reference}, {{name: URL, value: 'a:$(REF)'}}, {from_url}]"),
            hidden,
        ),
        (format!("{env_from}, env: [{from_ref}]"), hidden),
        (env_from.to_owned(), hidden),
        (
            format!("{env_from}, env: [{reference}, {{name: URL, value: a}}, {from_url}]"),
            shown,
        ),
        (
            "envFrom: [{secretRef: {name: other}, prefix: DB_}, {configMapRef: {name: a}}]"
                .to_owned(),
            shown,
        ),
    ] {
        let dir = demo_package();
        let container = format!("[{{name: demo, {fields}}}]");
        dir.write("pod.yaml", &SECRET.replace("[{name: demo}]", &container));
        let kubesup = Kubesup::builder()
            .manifests(dir.path())
            .flag("--name", "demo");
        // The test expands the variable in place of the kubelet.
        let kubesup = kubesup.env("KUBESUP_CFG", "greeting = 'swordfish'").start();
        kubesup.wait_ready();
        assert!(kubesup.read("config/app.conf").contains("swordfish"));
        assert_eq!(kubesup.config()["greeting"], expected, "{fields}");
    }
}

#[test]
fn configuration_variable_is_redacted_without_cluster() {
    let kubesup = Kubesup::builder()
        .args(&["--no-cluster", "--name=demo"])
        .env("KUBESUP_CFG", "greeting = 'swordfish'")
        .command(&["sleep", "1000"])
        .start();
    kubesup.wait_ready();
    assert_eq!(kubesup.config()["greeting"], "<redacted>");
}

#[test]
fn modes_match_habitat_without_secrets() {
    let dir = package();
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
        .start();
    kubesup.wait_ready();
    assert_eq!(mode(&kubesup.file("hooks/init")), 0o755);
}

#[test]
fn hook_log_with_secret_variable_is_not_world_readable() {
    let dir = demo_package();
    dir.write("hooks/init", "#!/bin/sh\necho $PASSWORD\n");
    let builder = Kubesup::builder().manifests(dir.path());
    let builder = builder.flag("--name", "demo").env("PASSWORD", "hunter2");
    let kubesup = builder.start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("logs/init.stdout.log"), "hunter2\n");
    assert_eq!(mode(&kubesup.file("logs/init.stdout.log")), 0o640);
}

#[test]
fn render_output_with_secrets_is_not_world_readable() {
    let dir = package();
    dir.write("pod.yaml", SECRET);
    let (from, to) = (dir.path().display().to_string(), dir.path().join("out"));
    let outcome = command(
        &[
            "render",
            "-f",
            &from,
            "--package",
            &from,
            "-r",
            &to.display().to_string(),
        ],
        &[],
    );
    assert_eq!(outcome.code, Some(0), "{}", outcome.log);
    assert_eq!(mode(&to.join("hooks/init")), 0o750);
    assert_eq!(mode(&to.join("config/app.conf")), 0o740);
}

#[test]
#[ignore = "needs root: run make test-system"]
fn root_owned_by_another_user_is_rejected() {
    let dir = package();
    let root = tempfile::tempdir().expect("a root directory");
    chown(root.path(), Some(1234), Some(1234)).expect("root");
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
        .root(root)
        .start();
    kubesup.wait_readyz("it is owned by user 1234");
    kubesup.wait_readyz("set a different --root");
    assert!(!kubesup.file("hooks").exists());
}

#[test]
#[ignore = "needs root: run make test-system"]
fn program_can_log_through_proc_without_token() {
    let dir = TestDir::new();
    let path = dir.path().join("log");
    let log = std::fs::File::create(&path).expect("a file");
    for path in [dir.path(), &path] {
        chown(path, Some(65534), Some(65534)).expect("root");
    }
    let outcome = Command::new(binary_for_any_user())
        .args(["run", "--once", "--listen-http", "none", "-f", "."])
        .args(["--root", "root", "--", "sh", "-c"])
        .arg("echo logged >/proc/$PPID/fd/1")
        .current_dir(dir.path())
        .uid(65534)
        .gid(65534)
        .stdout(log)
        .output()
        .expect("kubesup");
    assert!(outcome.status.success(), "{outcome:?}");
    assert_eq!(std::fs::read_to_string(path).expect("a log"), "logged\n");
}

/// Files in `/proc/PID` belong to the user of the process if the process is dumpable, and to root otherwise.
#[test]
#[ignore = "needs root: run make test-system"]
fn kubesup_with_token_is_not_dumpable() {
    let dir = TestDir::new();
    chown(dir.path(), Some(65534), Some(65534)).expect("root");
    let mut child = Command::new(binary_for_any_user())
        .args(["run", "--listen-http", "none", "-f"])
        .arg(dir.path())
        .args(["--root", "root", "--", "sleep", "1000"])
        .env("HAB_SUP_GATEWAY_AUTH_TOKEN", "hunter2")
        .current_dir(dir.path())
        .uid(65534)
        .gid(65534)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("kubesup");
    let owner = |pid: u32| {
        std::fs::metadata(format!("/proc/{pid}/environ")).map(|file_metadata| file_metadata.uid())
    };
    wait_for(
        "the /proc files of kubesup belong to root",
        WAIT_TIMEOUT,
        || match owner(child.id()) {
            Ok(0) => Ok(()),
            other => Err(format!("{other:?}")),
        },
    );
    let children = format!("/proc/{0}/task/{0}/children", child.id());
    let program = wait_for("the program has started", WAIT_TIMEOUT, || {
        let text = std::fs::read_to_string(&children).unwrap_or_default();
        text.trim().parse::<u32>().map_err(|_| text)
    });
    wait_until(
        "the /proc files of the program belong to its user",
        || owner(program).ok(),
        |owner| *owner == Some(65534),
    );
    rustix::process::kill_process(
        rustix::process::Pid::from_child(&child),
        rustix::process::Signal::TERM,
    )
    .expect("kubesup");
    wait_for("kubesup exits", WAIT_TIMEOUT, || {
        child.try_wait().expect("a child").ok_or("still running")
    });
}

#[test]
fn check_escapes_control_characters_from_manifests() {
    let dir = TestDir::new();
    dir.write(
        "pod.yaml",
        "apiVersion: v1\nkind: Pod\nmetadata:\n  name: demo\n  annotations: {\"kubesup.dev/nmae\": x, \"kubesup.dev/group\": \"a\\e[2K\\nok rbac\"}\nspec: {containers: [{name: demo}]}\n",
    );
    let outcome = command(&["check", "-f", &dir.path().display().to_string()], &[]);
    let text = format!("{}{}", outcome.stdout, outcome.log);
    assert!(!text.contains('\u{1b}') && text.contains("[2K"), "{text:?}");
    assert!(
        !text.lines().any(|line| line.starts_with("ok rbac")),
        "{text}"
    );
}

#[test]
fn status_warns_if_config_map_overrides_secret_variable() {
    let dir = demo_package();
    dir.write(
        "pod.yaml",
        "apiVersion: v1
kind: Pod
metadata: {name: demo, annotations: {kubesup.dev/config: values, kubesup.dev/name: demo}}
spec: {containers: [{name: demo, env: [{name: HAB_DEMO, valueFrom: {secretKeyRef: {name: s, key: k}}}]}]}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: values}, data: {greeting: placeholder}}
---
{apiVersion: v1, kind: Secret, metadata: {name: s}, stringData: {k: \"greeting = 'hunter2'\\ntoken = 'hunter2'\"}}",
    );
    let kubesup = Kubesup::builder().manifests(dir.path()).start();
    kubesup.wait_ready();
    assert_eq!(kubesup.config()["token"], "<redacted>");
    let status = kubesup.get("/v1/status").1;
    let warning = "greeting overrides the value from environment variable HAB_DEMO";
    assert!(status.contains(warning), "{status}");
    assert!(!status.contains("hunter2"), "{status}");
}
