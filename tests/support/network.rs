//! A network of a test's own, for programs that connect to each other at Pod addresses: the test runs again in a fresh
//! network namespace where `10.213.0.0/16` is this machine. Nothing of it reaches any other network.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use super::api_server::ApiServer;
use super::port::Port;
use super::repository;
use super::road::{Place, Road};

/// Says that this process is inside.
const INSIDE: &str = "TESTS_OWN_NETWORK";
/// The port of the API server that the tests share, and its folder, for a process inside.
const API_SERVER: &str = "TESTS_API_SERVER";
/// Where the real programs are, for the process inside, which can fetch nothing.
const PROGRAMS: &str = "TESTS_PROGRAMS";

/// Runs `body` in a network of its own. `test` is the test's full name: `module::function`.
pub fn in_own_network(test: &str, body: impl FnOnce()) {
    if std::env::var_os(INSIDE).is_some() {
        return body();
    }
    again(test, &[]);
}

/// The same, and the API server that the tests share is there too.
pub fn in_own_network_with_the_api_server(test: &str, body: impl FnOnce()) {
    static WAY_IN: OnceLock<Road> = OnceLock::new();
    if std::env::var_os(INSIDE).is_some() {
        return body();
    }
    let server = ApiServer::shared();
    WAY_IN.get_or_init(|| Road::between(way(server.folder()), Place::Port(server.port())));
    let there = format!("{} {}", server.port(), server.folder().display());
    again(test, &[(API_SERVER, &there)]);
}

/// A socket that both networks have.
fn way(folder: &Path) -> Place {
    Place::File(folder.join("way"))
}

/// Inside: the folder of the API server that the tests share, and the port at which it is here too.
#[expect(
    clippy::disallowed_methods,
    reason = "tests have no main that reads the environment"
)]
pub fn way_out() -> Option<(PathBuf, Port)> {
    static WAY_OUT: OnceLock<Road> = OnceLock::new();
    let there = std::env::var(API_SERVER).ok()?;
    let (port, folder) = there.split_once(' ').expect("a port and a folder");
    let folder = PathBuf::from(folder);
    // Before somebody listens there.
    let port = Port::reserve_this(port.parse().expect("a port"));
    WAY_OUT.get_or_init(|| Road::between(Place::Port(port.number()), way(&folder)));
    Some((folder, port))
}

#[expect(
    clippy::disallowed_methods,
    reason = "a test waits for its own children"
)]
fn again(test: &str, environment: &[(&str, &str)]) {
    let status = Command::new("unshare")
        .args(["--net", "--", "/bin/sh", "-c"])
        .arg(r#"ip link set lo up && ip route add local 10.213.0.0/16 dev lo && exec "$@""#)
        .arg("sh")
        .arg(std::env::current_exe().expect("this program"))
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
        "{test} failed in its own network, which needs root; see above: {status}"
    );
}

/// The directory with redis-server, redis-cli, nginx, ip and tini.
#[expect(
    clippy::disallowed_methods,
    reason = "a test waits for its own children"
)]
pub fn programs() -> &'static Path {
    static PROGRAMS_AT: OnceLock<PathBuf> = OnceLock::new();
    PROGRAMS_AT.get_or_init(|| {
        if let Some(directory) = std::env::var_os(PROGRAMS) {
            return directory.into();
        }
        let script = repository().join("tests/programs.sh");
        let brought = Command::new(script)
            .stderr(Stdio::inherit())
            .output()
            .expect("bash");
        assert!(
            brought.status.success(),
            "real programs are missing; see above"
        );
        PathBuf::from(String::from_utf8(brought.stdout).expect("a path").trim())
    })
}

/// `PATH` with the real programs first.
#[expect(
    clippy::disallowed_methods,
    reason = "tests have no main that reads the environment"
)]
pub fn path() -> String {
    let rest = std::env::var("PATH").unwrap_or_default();
    format!("{}:{rest}", programs().display())
}
