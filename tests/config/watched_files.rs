//! Tests the `watch` setting and `--no-cluster`, with volumes that change as the kubelet changes them.

use std::fs;
use std::io::Write as _;
use std::process::Command;
use std::time::Duration;

use serde_json::json;

use crate::config::delivery::{certificate, handshake, wait_state};
use crate::support::kubesup::{Builder, Kubesup, command, http_get};
use crate::support::namespace::Namespace;
use crate::support::package::{TestDir, demo_package};
use crate::support::port::Port;
use crate::support::volume::Volume;
use crate::support::{WAIT_TIMEOUT, network, wait_for, wait_until};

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
#[ignore = "needs nginx: run make test-system"]
fn nginx_loads_edit_and_certificate_without_token() {
    assert_nginx_reloads(&["nginx"]);
}

/// tini waits in `sigtimedwait`, so it has no signal handler.
#[test]
#[ignore = "needs nginx and tini: run make test-system"]
fn nginx_behind_tini_loads_edit_and_certificate() {
    assert_nginx_reloads(&["tini", "-s", "--", "nginx"]);
}

fn assert_nginx_reloads(nginx: &[&str]) {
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
    let prefix = work.path().display().to_string();
    let file = format!("{}/nginx.conf", config.path());
    let arguments = [
        "-e",
        "stderr",
        "-p",
        &prefix,
        "-g",
        "daemon off;",
        "-c",
        &file,
    ];
    let kubesup = no_cluster()
        .flag("--watch", &format!("{},{tls_path}", config.path()))
        .flag("--reconfigure", "signal:HUP")
        .command(&[nginx, &arguments].concat())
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

/// BIND waits in `sigwait`, so it has no signal handler.
#[test]
#[ignore = "needs BIND: run make test-system"]
#[expect(clippy::disallowed_methods, reason = "dig is a child of the test")]
fn bind_serves_edited_zone_after_signal() {
    let (port, work) = (Port::reserve(), TestDir::new());
    let port_number = port.number().to_string();
    let zone = |serial: u8| {
        format!("$TTL 60\n@ SOA ns admin {serial} 60 60 60 60\n@ NS ns\nns A 192.0.2.{serial}\n")
    };
    let mut volume = Volume::new(&[("zone", zone(1).as_bytes())]);
    let (work_path, volume_path) = (work.path().display(), volume.path());
    let conf = format!(
        "options {{ directory \"{work_path}\"; pid-file none; session-keyfile none; recursion no;\n\
         dnssec-validation no; notify no; listen-on port {port_number} {{ 127.0.0.1; }};\n\
         listen-on-v6 {{ none; }}; }};\n\
         controls {{ }};\nzone \"example.test\" {{ type primary; file \"{volume_path}/zone\"; }};\n"
    );
    work.write("named.conf", &conf);
    let kubesup = no_cluster()
        .flag("--watch", &volume_path)
        .flag("--reconfigure", "signal:HUP")
        .command(&[
            "named",
            "-g",
            "-n1",
            "-c",
            &format!("{work_path}/named.conf"),
        ])
        .env("PATH", &network::path())
        .start();
    let wait_answer = |address: &str| {
        wait_for("BIND serves the address", WAIT_TIMEOUT, || {
            let output = Command::new(network::programs().join("dig"))
                .args(["@127.0.0.1", "-p", &port_number])
                .args(["+tcp", "+short", "+tries=1", "ns.example.test"])
                .output()
                .expect("dig");
            if output.stdout.trim_ascii() == address.as_bytes() {
                Ok(())
            } else {
                Err((output, kubesup.log()))
            }
        });
    };
    wait_answer("192.0.2.1");
    let pid = kubesup.main_pid();

    volume.update(&[("zone", zone(2).as_bytes())]);

    wait_answer("192.0.2.2");
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
fn volume_inside_config_map_is_watched_only_if_listed() {
    let mut volume = Volume::new(&[("tls.crt", b"1")]);
    let path = volume.path();
    // The files exceed the limit on entries, and sort before the certificate.
    for number in 0..1200 {
        volume.dir.write(&format!("data/{number}"), "");
    }
    volume.dir.write("listed/a", "1");
    let watch = format!("{path},{path}/listed");
    let kubesup = printing_changes(no_cluster().flag("--watch", &watch)).start();
    kubesup.wait_ready();

    volume.dir.write("data/0", "changed");
    volume.update(&[("tls.crt", b"2")]);
    kubesup.wait_printed(&format!("{path}/tls.crt\n"));
    volume.dir.write("listed/a", "2");
    kubesup.wait_printed(&format!("{path}/tls.crt\n{path}/listed/a\n"));
    assert!(!kubesup.log().contains("WARN"), "{}", kubesup.log());
}

/// The time for which a slow writer pauses.
const PAUSE: Duration = Duration::from_millis(450);

#[test]
fn slow_write_in_place_reloads_only_complete_file() {
    let dir = TestDir::new();
    dir.write("a", "old\n");
    let file = dir.path().join("a");
    let kubesup = no_cluster()
        .flag("--watch", &dir.path().display().to_string())
        .flag("--reconfigure", &format!("exec:wc -l {}", file.display()))
        .command(&["sleep", "1000"])
        .start();
    kubesup.wait_ready();

    // The writer closes the file after each part, as a shell script does. All parts take longer than the quiet period.
    fs::write(&file, "").expect("a file");
    for _ in 0..4 {
        std::thread::sleep(PAUSE);
        let mut writer = fs::File::options()
            .append(true)
            .open(&file)
            .expect("a file");
        writer.write_all(b"line\n").expect("a write");
    }

    kubesup.wait_printed(&format!("4 {}\n", file.display()));
}

#[test]
fn slow_write_to_user_toml_reloads_only_complete_file() {
    let (dir, user) = (demo_package(), TestDir::new());
    dir.write(
        "hooks/reconfigure",
        "#!/bin/sh\nhead -n 1 {{pkg.svc_config_path}}/app.conf\n",
    );
    user.write("user.toml", "greeting = 'old'\n");
    let file = user.path().join("user.toml");
    let kubesup = no_cluster()
        .package(dir.path())
        .flag("--user-toml", &file.display().to_string())
        .start();
    kubesup.wait_ready();
    kubesup.wait_printed("started\n");
    // The result of this edit shows that the watch has started.
    user.write("user.toml", "greeting = 'first'\n");
    kubesup.wait_printed("started\ngreeting=first\n");

    let mut writer = fs::File::create(&file).expect("a file");
    std::thread::sleep(PAUSE + PAUSE / 3);
    writer.write_all(b"greeting = 'second'\n").expect("a write");
    drop(writer);

    kubesup.wait_printed("started\ngreeting=first\ngreeting=second\n");
}

#[test]
fn constantly_changing_file_does_not_hide_change() {
    let dir = TestDir::new();
    let path = dir.path().display().to_string();
    let kubesup = printing_changes(no_cluster().flag("--watch", &path)).start();
    kubesup.wait_ready();

    dir.write("tls.crt", "renewed");

    let mut writes = 0;
    let write_and_read_output = || {
        writes += 1;
        dir.write("busy", &writes.to_string());
        kubesup.output()
    };
    wait_until("the program reloads", write_and_read_output, |output| {
        output.contains("tls.crt")
    });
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
        ("--reconfigure=exec:sh -c 'true", "expected a closing quote"),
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
