//! Tests the `watch` setting and `--no-cluster`, with volumes that change as the kubelet changes them.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::json;

use crate::config::delivery::{certificate, handshake, wait_state};
use crate::support::kubesup::{Builder, Kubesup, command, http_get};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;
use crate::support::port::Port;
use crate::support::{WAIT_TIMEOUT, network, wait_for, wait_until};

/// A ConfigMap or Secret volume.
struct Volume {
    dir: TestDir,
    version: u32,
}

impl Volume {
    fn new(files: &[(&str, &[u8])]) -> Volume {
        let dir = TestDir::new();
        let mut volume = Volume { dir, version: 0 };
        volume.update(files);
        volume
    }

    fn path(&self) -> String {
        self.dir.path().display().to_string()
    }

    /// Writes a new directory, swaps `..data`, links the new names and removes the previous directory.
    fn update(&mut self, files: &[(&str, &[u8])]) {
        let at = |name: &str| self.dir.path().join(name);
        let previous = at(&format!("..{}", self.version));
        self.version += 1;
        let next = format!("..{}", self.version);
        for (name, content) in files {
            let file = at(&next).join(name);
            fs::create_dir_all(file.parent().expect("a parent")).expect("a directory");
            fs::write(file, content).expect("a file");
        }
        symlink(&next, at("..data_tmp")).expect("a link");
        fs::rename(at("..data_tmp"), at("..data")).expect("a swap");
        for (name, _) in files {
            let first = name.split('/').next().expect("a name");
            let _exists = symlink(Path::new("..data").join(first), at(first));
        }
        let _first_version = fs::remove_dir_all(previous);
    }
}

fn no_cluster() -> Builder {
    Kubesup::builder().args(&["--no-cluster", "--name=demo"])
}

/// Adds a program that keeps running, and a reload that prints the changed files.
fn printing_changes(builder: Builder) -> Builder {
    builder
        .flag("--reconfigure", "exec:printenv KUBESUP_CHANGED_FILES")
        .command(&["sleep", "1000"])
}

#[test]
#[ignore = "needs nginx: run make test"]
fn nginx_loads_edit_and_certificate_without_token() {
    let (plain, secure, work) = (Port::reserve(), Port::reserve(), TestDir::new());
    let (first, key, old_client) = certificate();
    let mut tls = Volume::new(&[("tls.crt", first.as_bytes()), ("tls.key", key.as_bytes())]);
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|name| format!("{name}_temp_path {name};"))
        .concat();
    let [address, secure_address, tls_path] = [plain.address(), secure.address(), tls.path()];
    let conf = |text: &str| {
        format!(
            "pid nginx.pid; events {{ }}\nhttp {{ access_log off; {temporary}\n\
             server {{ listen {address}; listen {secure_address} ssl; location / {{ return 200 {text}; }}\n\
             ssl_certificate {tls_path}/tls.crt; ssl_certificate_key {tls_path}/tls.key; }} }}\n"
        )
    };
    let template: (_, &[u8]) = ("alert.tmpl", b"{{ $value | humanize }} {{");
    let binary: (_, &[u8]) = ("logo.bin", b"\0\xff\xfe");
    let mut config = Volume::new(&[("nginx.conf", conf("first").as_bytes()), template, binary]);
    let entrypoint = format!(
        "nginx -e stderr -p {} -g 'daemon off;'",
        work.path().display()
    );
    let kubesup = no_cluster()
        .flag("--watch", &format!("{},{tls_path}", config.path()))
        .flag("--reconfigure", "signal:HUP")
        .flag("--entrypoint", &entrypoint)
        .command(&["-c", &format!("{}/nginx.conf", config.path())])
        .env("PATH", &network::path())
        .start();
    let wait_page = |text: &str| {
        let get = || http_get(&address, "/").ok();
        wait_until(text, get, |reply| *reply == Some((200, text.to_owned())));
    };
    wait_page("first");
    handshake(&secure_address, &old_client).expect("the first certificate");
    let pid = kubesup.main_pid();

    config.update(&[("nginx.conf", conf("second").as_bytes()), template, binary]);
    wait_page("second");
    let (renewed, key, client) = certificate();
    tls.update(&[("tls.crt", renewed.as_bytes()), ("tls.key", key.as_bytes())]);
    wait_for("nginx serves the renewed certificate", WAIT_TIMEOUT, || {
        handshake(&secure_address, &client)
    });

    assert_eq!(kubesup.main_pid(), pid);
    assert!(!kubesup.log().contains("WARN"), "{}", kubesup.log());
}

#[test]
fn reload_lists_exactly_changed_files() {
    let mut volume = Volume::new(&[("a.bin", b"\0\xff"), ("b", b"{{")]);
    let path = volume.path();
    let kubesup = printing_changes(no_cluster().flag("--watch", &path)).start();
    kubesup.wait_ready();

    // The kubelet rewrites every file, but only the content counts.
    volume.update(&[("a.bin", b"\0\xfe"), ("b", b"{{")]);
    let mut expected = format!("{path}/a.bin\n");
    kubesup.wait_printed(&expected);
    let change = wait_state(&kubesup, "applied");
    assert_eq!(change["cause"], "watched files changed", "{change}");
    assert_eq!(change["files"], json!([format!("{path}/a.bin")]));
    for content in [b"hunter2", b"hunter3"] {
        volume.update(&[("a.bin", b"\0\xfe"), ("b", b"{{"), ("sub/c", content)]);
        expected.extend([&path, "/sub/c\n"]);
        kubesup.wait_printed(&expected);
    }
    fs::remove_file(volume.dir.path().join("b")).expect("a link");
    kubesup.wait_printed(&format!("{expected}{path}/b\n"));
    let published = kubesup.log() + &kubesup.get("/v1/history").1;
    assert!(!published.contains("hunter"), "{published}");
}

#[test]
fn missing_file_warns_and_reloads_once_created() {
    let dir = TestDir::new();
    let file = dir.path().join("agent/token").display().to_string();
    let kubesup = printing_changes(no_cluster().flag("--watch", &file)).start();
    kubesup.wait_ready();
    let log = kubesup.log();
    assert!(
        log.contains("cannot watch a path") && log.contains(&file),
        "{log}"
    );

    dir.write("agent/token", "1");
    kubesup.wait_printed(&format!("{file}\n"));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn annotation_watches_files_while_edit_is_rejected() {
    let mut volume = Volume::new(&[("a", b"1")]);
    let namespace = Namespace::granting(&[
        json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]}),
    ]);
    namespace.pod(json!({"kubesup.dev/watch": volume.path(), "kubesup.dev/config": "demo-config"}));
    namespace.config_map("demo-config", json!({"a.toml": "a = 1"}));
    let kubesup = printing_changes(namespace.kubesup()).start();
    kubesup.wait_ready();
    namespace.config_map("demo-config", json!({"a.toml": "a = ["}));
    kubesup.wait_readyz("a.toml");

    volume.update(&[("a", b"2")]);
    kubesup.wait_printed(&format!("{}/a\n", volume.path()));
}

#[test]
fn restart_hangup_and_exit_status_pass_through() {
    let mut volume = Volume::new(&[("a", b"1")]);
    let script = "trap 'echo hangup; exit 7' HUP; echo started; while :; do sleep 0.1; done";
    let mut kubesup = Kubesup::builder()
        .args(&["--no-cluster", "--on-exit=exit", "--rewrite-signal=HUP=HUP"])
        .args(&["--reconfigure=restart", "--watch", &volume.path()])
        // A Pod with `hostNetwork` has the name of its node as the hostname.
        .env("POD_NAME", "node-1.example.com")
        .command(&["sh", "-c", script])
        .start();
    kubesup.wait_printed("started\n");
    volume.update(&[("a", b"2")]);
    kubesup.wait_printed("started\nstarted\n");

    kubesup.signal(1);

    assert_eq!(kubesup.wait_exit(), 7);
    kubesup.wait_printed("started\nstarted\nhangup\n");
    let log = kubesup.log();
    assert!(log.contains(", host node-1, "), "{log}");
}

#[test]
fn shutdown_timeout_can_exceed_default_grace_period() {
    let builder = no_cluster().flag("--shutdown-timeout", "600s");
    let mut kubesup = builder.command(&["sleep", "1000"]).start();
    kubesup.wait_ready();
    kubesup.signal(15);
    kubesup.wait_exit();
    assert!(
        kubesup.log().contains("waiting up to 600.0s"),
        "{}",
        kubesup.log()
    );
}

#[test]
fn invalid_flags_exit_with_usage_error() {
    let root = TestDir::new();
    let root = root.path().display().to_string();
    for (flag, error) in [
        (
            "--topology=leader",
            "cannot use the topology setting without the API server",
        ),
        (
            "--bind=db:postgres",
            "cannot use the bind setting without the API server",
        ),
        ("--filename=.", "cannot be used with"),
        (
            "--watch=etc",
            "invalid path \"etc\": expected an absolute path",
        ),
        ("--watch=/", "does not overlap kubesup's root directory"),
        ("--entrypoint=sh -c 'true", "expected a closing quote"),
    ] {
        let arguments = [
            "run",
            "--no-cluster",
            "-D",
            "--root",
            &root,
            flag,
            "--",
            "true",
        ];
        let outcome = command(&arguments, &[]);
        assert_eq!(outcome.code, Some(64), "{outcome:?}");
        assert!(outcome.log.contains(error), "{outcome:?}");
    }
}
