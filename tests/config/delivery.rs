//! Tests that real programs load every change, and that reload hooks learn which files changed.

use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use serde_json::{Value, json};

use crate::support::kubesup::{Builder, Kubesup, http_get};
use crate::support::namespace::Namespace;
use crate::support::package::{TestDir, demo_package};
use crate::support::port::Port;
use crate::support::{WAIT_TIMEOUT, network, wait_for, wait_until};

/// Returns a namespace whose Pod has these annotations and can read ConfigMaps and Secrets.
fn namespace(annotations: Value) -> Namespace<'static> {
    let namespace = Namespace::granting(&[
        json!({"apiGroups": [""], "resources": ["configmaps", "secrets"], "verbs": ["list", "watch"]}),
    ]);
    namespace.pod(annotations);
    namespace
}

/// Returns a package that runs a command with the template `config/app.conf`.
pub fn package(command: &str, template: &str) -> TestDir {
    let package = TestDir::new();
    package
        .write("hooks/run", &format!("#!/bin/sh\nexec {command}\n"))
        .write("config/app.conf", template);
    package
}

pub fn kubesup(namespace: &Namespace<'_>, package: &TestDir) -> Builder {
    namespace.kubesup().package(package.path())
}

/// Like [`kubesup`], with Debian's programs in `PATH`.
pub fn with_programs(namespace: &Namespace<'_>, package: &TestDir) -> Builder {
    kubesup(namespace, package).env("PATH", &network::path())
}

pub fn get_json(kubesup: &Kubesup, path: &str) -> Value {
    serde_json::from_str(&kubesup.get(path).1).expect("JSON")
}

/// Waits until the latest history entry has this state, and returns the entry.
pub fn wait_state(kubesup: &Kubesup, state: &str) -> Value {
    let latest = || get_json(kubesup, "/v1/history")["changes"][0].clone();
    wait_until(state, latest, |change| change["result"]["state"] == state)
}

fn in_parallel(threads: usize, test: impl Fn() + Sync) {
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(&test);
        }
    });
}

#[test]
#[ignore = "needs an API server and HAProxy: run make test-system"]
fn haproxy_loads_last_of_two_rapid_edits_30_times() {
    in_parallel(6, || {
        let namespace = namespace(
            json!({"kubesup.dev/config": "demo-config", "kubesup.dev/reconfigure": "signal:USR2"}),
        );
        let edit = |text: &str| namespace.config_map("demo-config", json!({"text": text}));
        let port = Port::reserve();
        let address = port.address();
        let package = package(
            "haproxy -W -db -f {{pkg.svc_config_path}}/app.conf",
            &format!(
                "global\n maxconn 20\n nbthread 1\nfrontend web\n mode http\n timeout client 60s\n bind {address}\n \
                 http-request return status 200 content-type text/plain string {{{{cfg.text}}}}\n"
            ),
        );
        let wait_served = |text: &str| {
            let get = || http_get(&address, "/").ok();
            wait_until(text, get, |reply| *reply == Some((200, text.to_owned())));
        };
        edit("initial");
        let kubesup = with_programs(&namespace, &package).start();
        wait_served("initial");
        let pid = kubesup.main_pid();
        // Both edits of each trial must arrive after the hold that follows the start.
        edit("settled");
        wait_served("settled");

        for trial in 0..5 {
            edit(&format!("first-{trial}"));
            // The second edit arrives while HAProxy is loading the first.
            std::thread::sleep(Duration::from_millis(200));
            edit(&format!("last-{trial}"));
            wait_served(&format!("last-{trial}"));
        }
        assert_eq!(kubesup.main_pid(), pid);
    });
}

fn assert_prometheus_survives_edit_during_startup(has_check: bool) {
    let namespace = namespace(
        json!({"kubesup.dev/config": "demo-config", "kubesup.dev/reconfigure": "signal:HUP"}),
    );
    let edit = |text: &str| namespace.config_map("demo-config", json!({"text": text}));
    let port = Port::reserve();
    let package = package(
        &format!(
            "prometheus --config.file={{{{pkg.svc_config_path}}}}/app.conf \
             --storage.tsdb.path={{{{pkg.svc_data_path}}}} --web.listen-address={} 2>&1",
            port.address()
        ),
        "global: {external_labels: {text: {{cfg.text}} } }\n",
    );
    edit("initial");
    let mut builder = with_programs(&namespace, &package).flag("--debounce", "1ms");
    if has_check {
        let check = format!("http://{}/-/ready", port.address());
        builder = builder.flag("--health-check", &check);
    }
    let kubesup = builder.start();
    let pid = kubesup.main_pid();

    edit("edited");

    wait_until(
        "Prometheus has handled the signal",
        || (kubesup.output(), kubesup.main_pid()),
        |(output, now)| *now != pid || output.matches("Completed loading of config").count() > 1,
    );
    assert_eq!(kubesup.main_pid(), pid, "{}", kubesup.log());
    // Prometheus can reload before its API is ready.
    let get = || http_get(&port.address(), "/api/v1/status/config").expect("a response");
    let (_, config) = wait_until("the API is ready", get, |(status, _)| *status != 503);
    assert!(config.contains("text: edited"), "{config}");
}

#[test]
#[ignore = "needs an API server and Prometheus: run make test-system"]
fn prometheus_survives_10_startup_edits_with_check() {
    in_parallel(2, || {
        (0..5).for_each(|_| assert_prometheus_survives_edit_during_startup(true));
    });
}

#[test]
#[ignore = "needs an API server and Prometheus: run make test-system"]
fn prometheus_survives_10_startup_edits_without_check() {
    in_parallel(2, || {
        (0..5).for_each(|_| assert_prometheus_survives_edit_during_startup(false));
    });
}

/// Stores a new certificate in the Secret `tls`, and returns a client configuration that trusts only that certificate.
pub fn renew(namespace: &Namespace<'_>) -> Arc<ClientConfig> {
    let (certificate, key, client) = certificate();
    namespace.put::<Secret>(json!({
        "metadata": {"name": "tls"}, "type": "kubernetes.io/tls",
        "stringData": {"tls.crt": certificate, "tls.key": key},
    }));
    client
}

/// Returns a new certificate and its key as PEM, and a client configuration that trusts only that certificate.
pub fn certificate() -> (String, String, Arc<ClientConfig>) {
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
    let certificate = params.self_signed(&key).expect("a certificate");
    let mut roots = RootCertStore::empty();
    roots.add(certificate.der().clone()).expect("a root");
    #[expect(deprecated, reason = "see rustls in Cargo.toml")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    (certificate.pem(), key.serialize_pem(), Arc::new(config))
}

/// Completes a TLS handshake, which verifies the server's certificate.
pub fn handshake(address: &str, client: &Arc<ClientConfig>) -> std::io::Result<()> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
    let name = ServerName::try_from("localhost").expect("a name");
    let mut session = ClientConnection::new(Arc::clone(client), name).expect("a session");
    while session.is_handshaking() {
        session.complete_io(&mut stream)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs an API server and nginx: run make test-system"]
fn nginx_serves_renewed_certificate() {
    let namespace = namespace(
        json!({"kubesup.dev/files": "secret/tls", "kubesup.dev/reconfigure": "signal:HUP"}),
    );
    let port = Port::reserve();
    let address = port.address();
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|name| format!("{name}_temp_path {name};"))
        .concat();
    let package = package(
        "nginx -e stderr -p {{pkg.svc_var_path}} -c {{pkg.svc_config_path}}/app.conf",
        &format!(
            "daemon off; pid nginx.pid; events {{ }}\nhttp {{ access_log off; {temporary}\nserver {{ listen {address} ssl;\n\
             ssl_certificate {{{{pkg.svc_files_path}}}}/tls.crt;\n\
             ssl_certificate_key {{{{pkg.svc_files_path}}}}/tls.key; }} }}\n"
        ),
    );
    let wait_served = |client: &Arc<ClientConfig>| {
        let description = "nginx serves the certificate";
        wait_for(description, WAIT_TIMEOUT, || handshake(&address, client));
    };
    let first = renew(&namespace);
    let kubesup = with_programs(&namespace, &package).start();
    wait_served(&first);
    let pid = kubesup.main_pid();

    wait_served(&renew(&namespace));

    assert_eq!(kubesup.main_pid(), pid);
    let change = wait_state(&kubesup, "signaled");
    assert_eq!(change["files"], json!(["files/tls.crt", "files/tls.key"]));
    let status = get_json(&kubesup, "/v1/status");
    let revisions = &status["revisions"];
    assert_eq!(revisions["signaled"]["id"], change["revision"], "{status}");
    assert!(revisions["applied"].is_null(), "{status}");
    let table = kubesup.run_subcommand(&["status"]).stdout;
    assert!(table.contains(" signaled "), "{table}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_file_updated_is_reported_and_retried() {
    let namespace = namespace(json!({"kubesup.dev/files": "secret/tls"}));
    let package = demo_package();
    package.write(
        "hooks/file-updated",
        "#!/bin/sh\ncd {{pkg.svc_var_path}}\n[ -e works ] || exit 7\necho \"$KUBESUP_CHANGED_FILES\" > changed\n",
    );
    renew(&namespace);
    let kubesup = kubesup(&namespace, &package).start();
    kubesup.wait_ready();

    renew(&namespace);

    kubesup.wait_readyz("file-updated hook failed with status 7; retrying");
    let status = get_json(&kubesup, "/v1/status");
    assert_ne!(
        status["revisions"]["applied"]["id"],
        status["configuration"]["revision"]
    );
    let failed = wait_state(&kubesup, "failed");
    assert_eq!(failed["hooks"][0]["hook"], "file-updated", "{failed}");
    std::fs::write(kubesup.file("var/works"), "").expect("a file");
    assert_eq!(wait_state(&kubesup, "applied")["id"], failed["id"]);
    assert_eq!(
        kubesup.read("var/changed"),
        "files/tls.crt\nfiles/tls.key\n"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn restart_method_restarts_for_renewed_certificate() {
    let namespace =
        namespace(json!({"kubesup.dev/files": "secret/tls", "kubesup.dev/reconfigure": "restart"}));
    let package = demo_package();
    renew(&namespace);
    let kubesup = kubesup(&namespace, &package).start();
    kubesup.wait_printed("started\n");
    renew(&namespace);
    kubesup.wait_printed("started\nstarted\n");
}
