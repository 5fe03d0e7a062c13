//! Reruns a test in an isolated network namespace where `10.213.0.0/16` is local, so that programs can connect to each
//! other at Pod addresses.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use super::api_server::ApiServer;
use super::port::Port;
use super::tcp_proxy::{ProxyAddress, TcpProxy};
use super::tools;

/// The environment variable that marks a process inside the network namespace.
const INSIDE: &str = "TESTS_OWN_NETWORK";
/// The environment variable that passes the port and directory of the shared API server into the network namespace.
const API_SERVER: &str = "TESTS_API_SERVER";
/// The environment variable that passes the directory of the third-party programs, which cannot be downloaded from
/// inside.
const PROGRAMS: &str = "TESTS_PROGRAMS";

/// Runs `body` in a new network namespace. `test` is the full test name, `module::function`.
pub fn in_own_network(test: &str, body: impl FnOnce()) {
    if std::env::var_os(INSIDE).is_some() {
        return body();
    }
    rerun_in_namespace(test, &[]);
}

/// Like `in_own_network`, with access to the shared API server.
pub fn in_own_network_with_the_api_server(test: &str, body: impl FnOnce()) {
    static INBOUND_PROXY: OnceLock<TcpProxy> = OnceLock::new();
    if std::env::var_os(INSIDE).is_some() {
        return body();
    }
    let server = ApiServer::shared();
    INBOUND_PROXY.get_or_init(|| {
        TcpProxy::between(
            bridge_socket(server.dir()),
            ProxyAddress::Port(server.port()),
        )
    });
    let location = format!("{} {}", server.port(), server.dir().display());
    rerun_in_namespace(test, &[(API_SERVER, &location)]);
}

/// Returns the Unix socket that connects the two network namespaces.
fn bridge_socket(dir: &Path) -> ProxyAddress {
    ProxyAddress::File(dir.join("way"))
}

/// Inside the network namespace, proxies the shared API server on its usual port and returns its directory and port.
#[expect(
    clippy::disallowed_methods,
    reason = "tests have no main function to read the environment"
)]
pub fn outer_api_server() -> Option<(PathBuf, Port)> {
    static OUTBOUND_PROXY: OnceLock<TcpProxy> = OnceLock::new();
    let location = std::env::var(API_SERVER).ok()?;
    let (port, dir) = location.split_once(' ').expect("a port and a directory");
    let dir = PathBuf::from(dir);
    // Reserve the port before the proxy listens on it.
    let port = Port::reserve_number(port.parse().expect("a port"));
    OUTBOUND_PROXY
        .get_or_init(|| TcpProxy::between(ProxyAddress::Port(port.number()), bridge_socket(&dir)));
    Some((dir, port))
}

#[expect(
    clippy::disallowed_methods,
    reason = "the test waits for its own children"
)]
fn rerun_in_namespace(test: &str, environment: &[(&str, &str)]) {
    let executable = std::env::current_exe().expect("the current executable");
    // A name that matches no test would run nothing and succeed.
    let listed = Command::new(&executable)
        .args(["--list", "--exact", test])
        .output()
        .expect("the list of tests");
    assert!(
        listed.stdout.starts_with(test.as_bytes()),
        "no test is named {test}"
    );
    let status = Command::new("unshare")
        .args(["--net", "--", "/bin/sh", "-c"])
        .arg(r#"ip link set lo up && ip route add local 10.213.0.0/16 dev lo && exec "$@""#)
        .arg("sh")
        .arg(executable)
        .args(["--exact", test, "--nocapture", "--include-ignored"])
        .env(INSIDE, "1")
        .envs(environment.iter().copied())
        .env(PROGRAMS, programs())
        .env("PATH", path())
        .stdin(Stdio::null())
        .status()
        .expect("unshare, of util-linux");
    assert!(
        status.success(),
        "{test} failed in its network namespace (requires root): {status}; see the output above"
    );
}

/// Returns the directory that contains the default programs of `tests/tools/programs.sh`.
pub fn programs() -> &'static Path {
    static PROGRAMS_DIR: OnceLock<PathBuf> = OnceLock::new();
    PROGRAMS_DIR.get_or_init(|| {
        if let Some(directory) = std::env::var_os(PROGRAMS) {
            return directory.into();
        }
        tools::run_installer("programs.sh", &[])
    })
}

/// Returns `PATH` with the directory of the third-party programs first.
#[expect(
    clippy::disallowed_methods,
    reason = "tests have no main function to read the environment"
)]
pub fn path() -> String {
    let rest = std::env::var("PATH").unwrap_or_default();
    format!("{}:{rest}", programs().display())
}
