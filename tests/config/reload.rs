//! Tests the `reconfigure` setting, which reloads a program by signal, HTTP request or command, and restarts that a
//! hook requests.

use std::io::Write as _;
use std::net::{TcpListener, TcpStream};

use serde_json::{Value, json};

use crate::config::delivery::get_json;
use crate::support::kubesup::{Builder, Kubesup, command, http_get};
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::port::Port;
use crate::support::{network, repository, wait_until};

/// A program that prints its configuration at startup and on each SIGHUP. If SIGHUP also reaches its child, the child
/// exits and the program prints `missed`.
const COUNTS_HUPS: &str = "#!/bin/sh
say() { echo \"$1 $(head -n 1 {{pkg.svc_config_path}}/app.conf)\"; }
trap 'say told' HUP
sleep 1000 &
say began
while kill -0 $!; do wait $!; done
echo missed
";

fn configure(dir: &TestDir, greeting: &str) {
    dir.write(
        "demo.yaml",
        &format!(
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: demo-config}}\ndata: {{greeting: {greeting}}}\n\
             ---\napiVersion: v1\nkind: Pod\nmetadata: {{name: demo-0, annotations: {{kubesup.dev/config: demo-config}}}}\n\
             spec: {{containers: [{{name: demo}}]}}\n"
        ),
    );
}

fn local(dir: &TestDir) -> Builder {
    configure(dir, "one");
    Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
}

/// Waits until the history satisfies the predicate, and returns the changes with the latest first.
fn changes(kubesup: &Kubesup, description: &str, predicate: impl Fn(&Value) -> bool) -> Value {
    let history = || {
        let (_, text) = kubesup.get("/v1/history");
        let history: Value = serde_json::from_str(&text).expect("JSON");
        history["changes"].clone()
    };
    wait_until(description, history, predicate)
}

#[test]
fn each_edit_signals_only_main_process_once() {
    let dir = demo_package();
    dir.write("hooks/run", COUNTS_HUPS)
        .write("hooks/reconfigure", RECONFIGURE);
    let kubesup = local(&dir).flag("--reconfigure", "signal:HUP").start();
    kubesup.wait_ready();
    kubesup.wait_printed("began greeting=one\n");
    let pid = kubesup.main_pid();

    configure(&dir, "two");
    kubesup.wait_printed("began greeting=one\ntold greeting=two\n");
    configure(&dir, "three");
    kubesup.wait_printed("began greeting=one\ntold greeting=two\ntold greeting=three\n");

    let history = changes(&kubesup, "the second edit is signaled", |changes| {
        changes[0]["result"]["state"] == "signaled" && changes[1]["result"]["state"] == "signaled"
    });
    for change in [&history[0], &history[1]] {
        assert_eq!(change["action"], "reconfigure", "{history}");
        assert_eq!(change["hooks"][0]["hook"], "reconfigure", "{history}");
        assert_eq!(change["hooks"][0]["exit_code"], 0, "{history}");
    }
    assert_eq!(kubesup.main_pid(), pid);
    assert_eq!(kubesup.read("var/reconfigured"), "");
    let log = kubesup.log();
    assert!(
        log.contains("ignoring the reconfigure hook: the reconfigure setting overrides it"),
        "{log}"
    );
}

#[test]
fn program_without_handler_exits_and_rolls_back() {
    let dir = demo_package();
    dir.write(
        "hooks/run",
        "#!/bin/sh\nhead -n 1 {{pkg.svc_config_path}}/app.conf\nexec sleep 1000\n",
    );
    let kubesup = local(&dir).flag("--reconfigure", "signal:HUP").start();
    kubesup.wait_printed("greeting=one\n");
    configure(&dir, "two");
    kubesup.wait_printed("greeting=one\ngreeting=one\n");
    kubesup.wait_readyz("SIGHUP");
    kubesup.wait_ready();
}

#[test]
fn exec_accepts_quotes_and_json() {
    for syntax in [
        |script: &str| format!("sh -c '{script}'"),
        |script: &str| json!(["sh", "-c", script]).to_string(),
    ] {
        let dir = TestDir::new();
        let exec = |script| format!("exec:{}", syntax(script));
        let kubesup = local(&dir)
            .flag("--health-check", &exec("true && exit 0"))
            .flag("--reconfigure", &exec("echo a && echo b"))
            .command(&["sh", "-c", "echo started && exec sleep 1000"])
            .start();
        kubesup.wait_printed("started\n");
        kubesup.wait_ready();
        let outcome = kubesup.run_subcommand(&["reconfigure"]);
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        kubesup.wait_printed("started\na\nb\n");
    }
}

/// Responds to the next request and returns its request line.
fn reply(listener: &TcpListener, status: &str, body: &str) -> String {
    let (mut stream, _) = listener.accept().expect("a request");
    let request_line = read_request_line(&mut stream);
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )
    .expect("the client reads the response");
    request_line
}

/// Reads all request headers and returns the request line.
fn read_request_line(stream: &mut TcpStream) -> String {
    let text = read_headers(stream);
    text.lines().next().unwrap_or_default().to_owned()
}

fn read_headers(stream: &mut impl std::io::Read) -> String {
    let mut text = Vec::new();
    while !text.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte).expect("request headers");
        text.extend(byte);
    }
    String::from_utf8(text).expect("valid UTF-8")
}

/// Responds to the next HTTPS request with a self-signed certificate, and returns the request headers.
fn reply_with_tls(listener: &TcpListener) -> String {
    let rcgen::CertifiedKey { cert, signing_key } =
        rcgen::generate_simple_self_signed(["web.example".to_owned()]).expect("a certificate");
    let key = rustls::pki_types::PrivateKeyDer::Pkcs8(signing_key.serialize_der().into());
    #[expect(deprecated, reason = "see rustls in Cargo.toml")]
    let provider = rustls::crypto::ring::default_provider();
    let config = rustls::ServerConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()
        .expect("TLS versions")
        .with_no_client_auth()
        .with_single_cert(vec![cert.der().clone()], key)
        .expect("a configuration");
    let connection = rustls::ServerConnection::new(config.into()).expect("a connection");
    let (stream, _) = listener.accept().expect("a request");
    let mut stream = rustls::StreamOwned::new(connection, stream);
    let headers = read_headers(&mut stream);
    write!(stream, "HTTP/1.1 204 No Content\r\n\r\n").expect("a response");
    headers
}

#[test]
fn https_request_has_credentials_from_secret_or_file() {
    let (dir, mount) = (demo_package(), TestDir::in_tmp());
    mount.write("token", "abc.def\n");
    dir.write(
        "secret.yaml",
        "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {login: 'admin:hunter2'}\n",
    );
    dir.write(
        "pod.yaml",
        "apiVersion: v1\nkind: Pod\nmetadata: {name: demo, annotations: {kubesup.dev/files: secret/s}}\n\
         spec: {containers: [{name: demo}]}\n",
    );
    let token = mount.path().join("token").display().to_string();
    for (credentials, expected) in [
        ("files/login", "Basic YWRtaW46aHVudGVyMg=="),
        (token.as_str(), "Bearer abc.def"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let kubesup = Kubesup::builder()
            .manifests(dir.path())
            .env("KUBESUP_RECONFIGURE_CREDENTIALS", credentials)
            .flag("--reconfigure", &format!("https://:{port}/-/reload"))
            .start();
        kubesup.wait_ready();
        let server = std::thread::spawn(move || reply_with_tls(&listener));
        let outcome = kubesup.run_subcommand(&["reconfigure"]);
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        let headers = server.join().expect("a request");
        assert!(headers.starts_with("POST /-/reload "), "{headers}");
        assert!(
            headers.contains(&format!("authorization: {expected}\r\n")),
            "{headers}"
        );
    }
}

#[test]
fn missing_credentials_fail_reload() {
    let dir = demo_package();
    let kubesup = local(&dir)
        .flag("--reconfigure", "http://:1/")
        .flag("--reconfigure-credentials", "files/gone")
        .start();
    kubesup.wait_ready();
    configure(&dir, "two");
    kubesup.wait_readyz("cannot read credentials from files/gone: the file does not exist");
}

#[test]
fn failing_endpoint_is_reported_and_retried() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let dir = demo_package();
    let kubesup = local(&dir)
        .flag("--reconfigure", &format!("http://:{port}/-/reload"))
        .start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();

    // The second failure would roll back an edit to a ConfigMap.
    dir.write("config/app.conf", "two");
    let unavailable = "503 Service Unavailable";
    let request_line = reply(&listener, unavailable, "line 7: odd\n");
    assert_eq!(request_line, "POST /-/reload HTTP/1.1");
    let reason = format!("POST /-/reload on port {port}: status {unavailable}: line 7: odd");
    kubesup.wait_readyz(&format!("reconfigure failed: {reason}"));
    reply(&listener, unavailable, "line 7: still odd\n");
    kubesup.wait_readyz("still odd; retrying (failed attempts: 2)");
    reply(&listener, "204 No Content", "");

    let history = changes(&kubesup, "the edit is applied", |changes| {
        changes[0]["result"]["state"] == "applied"
    });
    let hooks = history[0]["hooks"].as_array().expect("the attempts");
    let codes: Vec<&Value> = hooks.iter().map(|hook| &hook["exit_code"]).collect();
    assert_eq!(codes, [1, 1, 0], "{history}");
    assert_eq!(hooks[0]["output"], json!([reason]));
    assert!(!kubesup.readyz().contains("odd"), "{}", kubesup.readyz());
    assert_eq!(kubesup.main_pid(), pid);
    let log = kubesup.log();
    assert!(
        log.contains(&format!("reconfigure failed: {reason}, retrying in")),
        "{log}"
    );
}

#[test]
fn exit_status_3_restarts_once_per_change() {
    let exits_with_3 = "#!/bin/sh\necho it takes a restart\nexit 3\n";
    for by_setting in [false, true] {
        let dir = demo_package();
        dir.write(
            "hooks/run",
            "#!/bin/sh\nhead -n 1 {{pkg.svc_config_path}}/app.conf\nexec sleep 1000\n",
        );
        let builder = if by_setting {
            dir.write("wants-restart", exits_with_3);
            let script = dir.path().join("wants-restart").display().to_string();
            local(&dir).flag("--reconfigure", &format!("exec:/bin/sh {script}"))
        } else {
            dir.write("hooks/reconfigure", exits_with_3);
            local(&dir)
        };
        let mut kubesup = builder.start();
        kubesup.wait_ready();
        kubesup.wait_printed("greeting=one\n");
        configure(&dir, "two");
        kubesup.wait_printed("greeting=one\nit takes a restart\ngreeting=two\n");

        let history = changes(&kubesup, "the restart is applied", |changes| {
            changes[0]["action"] == "restart" && changes[0]["result"]["state"] == "applied"
        });
        assert_eq!(
            history[0]["cause"], "the reload requested a restart (status 3)",
            "{history}"
        );
        assert_eq!(history[0]["reason"], "app_config_updated", "{history}");
        assert_eq!(history[1]["hooks"][0]["exit_code"], 3, "{history}");
        assert_eq!(history[1]["result"]["state"], "superseded", "{history}");
        let item = kubesup.item();
        assert_eq!(item["restart_count"], 0, "no failure");
        // Stop kubesup so that the count includes any additional start.
        kubesup.signal(15);
        assert_eq!(kubesup.wait_exit(), 0);
        let log = kubesup.log();
        assert_eq!(log.matches("main process started").count(), 2, "{log}");
    }
}

#[test]
#[ignore = "needs the blackbox exporter: run make test-system"]
fn exporter_reloads_and_rejection_is_recorded() {
    let without_check = |manifest: &str| manifest.replace("kubesup.dev/check", "unrelated");
    edit_exporter(without_check, "failed to reload config");
}

#[test]
#[ignore = "needs the blackbox exporter: run make test-system"]
fn exporter_check_rejects_invalid_edit() {
    edit_exporter(str::to_owned, "Error loading config");
}

/// Runs an unmodified program with the adapted manifest of its example, and makes a valid and an invalid edit.
fn edit_exporter(adapt: fn(&str) -> String, error: &str) {
    let top = repository();
    let example = top.join("examples/blackbox");
    let checked = command(&["check", "-f", &example.display().to_string()], &[]);
    assert_eq!(checked.code, Some(0), "{checked:?}");
    let exporter = network::programs().join("prometheus-blackbox-exporter");

    let manifest = std::fs::read_to_string(example.join("exporter.yaml")).expect("the example");
    let reserved = Port::reserve();
    let port = reserved.number();
    let root = tempfile::tempdir().expect("a root");
    let config = root.path().join("svc/demo/config/blackbox.yml");
    let manifest = adapt(&manifest)
        .replace("/bin/blackbox_exporter", &exporter.display().to_string())
        .replace(
            "/kubesup/svc/blackbox/config/blackbox.yml",
            &config.display().to_string(),
        );
    let dir = TestDir::new();
    dir.write("exporter.yaml", &manifest);
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
        .flag("--reconfigure", &format!("http://:{port}/-/reload"))
        .flag("--stability-window", "1s")
        .root(root)
        .command(&[
            &exporter.display().to_string(),
            &format!("--config.file={}", config.display()),
            &format!("--web.listen-address=127.0.0.1:{port}"),
        ])
        .start();
    let has = |timeout: &str| {
        let loaded_config = || http_get(&format!("127.0.0.1:{port}"), "/config");
        let _response = wait_until(
            "the exporter has loaded the configuration",
            loaded_config,
            |reply| reply.as_ref().is_ok_and(|(_, text)| text.contains(timeout)),
        );
    };
    has("timeout: 5s");
    let pid = kubesup.main_pid();

    dir.write("exporter.yaml", &manifest.replace(": 5s", ": 7s"));
    has("timeout: 7s");
    // The second failed reload rolls back to the stable revision, and adds entries to the history.
    wait_until(
        "the edit is stable",
        || get_json(&kubesup, "/v1/status")["revisions"].take(),
        |revisions| revisions["stable"]["id"] == revisions["latest"]["id"],
    );
    dir.write("exporter.yaml", &manifest.replace(": 5s", ": soon"));
    changes(&kubesup, "the error is recorded", |changes| {
        let mut changes = changes.as_array().into_iter().flatten();
        changes.any(|change| change["result"].to_string().contains(error))
    });
    has("timeout: 7s");
    assert_eq!(kubesup.main_pid(), pid);
}
