//! Tests that kubesup uses the declared stop signal when it stops the program on its own.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::package::TestDir;
use crate::support::port::Port;
use crate::support::{WAIT_TIMEOUT, network, wait_for};

/// A script that prints the name of the signal that stops it.
const PRINTS_SIGNAL: &str = "for name in TERM INT USR1; do trap \"echo $name; exit\" $name; done
echo up; while :; do sleep 0.05; done";

fn configure(dir: &TestDir, value: &str) {
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "demo"}, "data": {"value": value}});
    dir.write("map.yaml", &map.to_string());
}

fn local(dir: &TestDir, container: &Value) -> Builder {
    let pod = json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "demo", "annotations": {"kubesup.dev/config": "demo"}},
        "spec": {"os": {"name": "linux"}, "containers": [container]}});
    dir.write("pod.yaml", &pod.to_string())
        .write("config/app.conf", "{{cfg.value}}\n");
    configure(dir, "one");
    Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
}

#[test]
fn edit_and_restart_request_use_container_signal() {
    let dir = TestDir::new();
    let container = json!({"name": "demo", "lifecycle": {"stopSignal": "SIGUSR1"}});
    let mut kubesup = local(&dir, &container)
        .command(&["sh", "-c", PRINTS_SIGNAL])
        .start();
    kubesup.wait_printed("up\n");
    configure(&dir, "two");
    kubesup.wait_printed("up\nUSR1\nup\n");
    let outcome = kubesup.run_subcommand(&["restart"]);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    kubesup.wait_printed("up\nUSR1\nup\nUSR1\nup\n");

    // A received signal is forwarded unchanged.
    kubesup.signal(15);
    kubesup.wait_printed("up\nUSR1\nup\nUSR1\nup\nTERM\n");
    assert_eq!(kubesup.wait_exit(), 0);
}

#[test]
fn health_restart_uses_declared_signal() {
    let dir = TestDir::new();
    let sick = dir.path().join("var/sick").display().to_string();
    let check = json!(["sh", "-c", format!("test ! -e {sick}")]);
    let kubesup = local(&dir, &json!({"name": "demo"}))
        .args(&["--stop-signal=INT", "--on-health-failure=restart"])
        .args(&["--health-check-threshold=1", "--health-check-interval=1s"])
        .flag("--health-check", &format!("exec:{check}"))
        .command(&["sh", "-c", PRINTS_SIGNAL])
        .start();
    kubesup.wait_ready();
    kubesup.wait_printed("up\n");
    dir.write("var/sick", "");
    kubesup.wait_health_restart();
    std::fs::remove_file(&sick).expect("a file");
    kubesup.wait_printed("up\nINT\nup\n");
    kubesup.wait_ready();
}

#[test]
fn remaining_processes_receive_declared_signal() {
    let dir = TestDir::new();
    let script = format!("({PRINTS_SIGNAL}) & exec sleep 1000");
    let kubesup = local(&dir, &json!({"name": "demo"}))
        .flag("--stop-signal", "USR1")
        .command(&["sh", "-c", &script])
        .start();
    kubesup.wait_printed("up\n");
    configure(&dir, "two");
    kubesup.wait_printed("up\nUSR1\nup\n");
}

/// PostgreSQL refuses to run as root. In a user namespace, it has another UID but can still access the test's files.
const AS_NOBODY: [&str; 3] = ["unshare", "--map-user=65534", "--map-group=65534"];

/// Opens a PostgreSQL session, and returns it with the parameters that the server reports.
fn connect(address: &str) -> io::Result<(TcpStream, String)> {
    const STARTUP_MESSAGE: &[u8] = b"\0\0\0\x17\0\x03\0\0user\0postgres\0\0";
    const READY_FOR_QUERY: &[u8] = b"Z\0\0\0\x05I";
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
    stream.write_all(STARTUP_MESSAGE)?;
    let mut response = Vec::new();
    while !response.ends_with(READY_FOR_QUERY) {
        let mut byte = [0];
        stream.read_exact(&mut byte)?;
        response.extend(byte);
    }
    Ok((stream, String::from_utf8_lossy(&response).into_owned()))
}

#[test]
#[ignore = "needs PostgreSQL: run make test-system"]
#[expect(clippy::disallowed_methods, reason = "initdb is a child of the test")]
fn postgresql_with_idle_client_restarts_without_recovery() {
    let (dir, work, port) = (TestDir::new(), TestDir::new(), Port::reserve());
    let data = work.path().join("data").display().to_string();
    let initdb = Command::new(AS_NOBODY[0])
        .args(&AS_NOBODY[1..])
        .args(["initdb", "--no-sync", "--no-locale", "--auth=trust"])
        .args(["--username=postgres", &data])
        .env("PATH", network::path())
        .output()
        .expect("unshare, of util-linux");
    assert!(initdb.status.success(), "{initdb:?}");

    let root = tempfile::tempdir().expect("a root");
    let file = root.path().join("svc/demo/config/app.conf");
    let config_file = format!("--config-file={}", file.display());
    let builder = local(&dir, &json!({"name": "demo"}));
    let config = format!(
        "listen_addresses = '127.0.0.1'\nport = {}\nunix_socket_directories = ''\nfsync = off\n\
         application_name = '{{{{cfg.value}}}}'\n",
        port.number()
    );
    dir.write("config/app.conf", &config);
    let kubesup = builder
        .root(root)
        .flag("--stop-signal", "INT")
        .command(&[&AS_NOBODY[..], &["postgres", "-D", &data, &config_file]].concat())
        .env("PATH", &network::path())
        .start();
    let session = |value: &str, timeout| {
        let parameter = format!("application_name\0{value}\0");
        wait_for("PostgreSQL uses the value", timeout, || {
            match connect(&port.address()) {
                Ok((stream, parameters)) if parameters.contains(&parameter) => Ok(stream),
                other => Err((other, kubesup.log())),
            }
        })
    };
    let _idle_client = session("one", WAIT_TIMEOUT);

    configure(&dir, "two");

    session("two", Duration::from_secs(5));
    // The second start is complete, so the log would already mention a recovery.
    let log = wait_for("PostgreSQL logs both starts", WAIT_TIMEOUT, || {
        let log = kubesup.log();
        match log.matches("ready to accept connections").count() {
            2 => Ok(log),
            _ => Err(log),
        }
    });
    assert!(log.contains("received fast shutdown request"), "{log}");
    assert_eq!(log.matches("was shut down at").count(), 2, "{log}");
    assert!(!log.contains("recovery"), "{log}");
}
