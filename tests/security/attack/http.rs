//! Tests that the HTTP server responds to probes during attacks.

mod flood;
mod https;

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::time::{Duration, Instant};

use flood::{Behavior, Flood};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;

use super::{Probes, duration, is_long};
use crate::support::kubesup::{Builder, Kubesup};
use crate::support::package::demo_package;
use crate::support::timing::time_without_cpu_wait;
use crate::support::{block_on, wait_until};

/// The source address of the probes.
const SAME: Ipv4Addr = Ipv4Addr::LOCALHOST;
/// A different source address.
const OTHER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// More than the number of connection slots.
const MANY: usize = 300;

fn demo() -> Builder {
    Kubesup::builder().flag("--name", "demo")
}

/// Sends probes for the duration of the attack and checks their latency. Like the kubelet, each probe uses a new
/// connection.
///
/// If the flood shares the probe's address, the server can evict a probe connection before the request arrives. One
/// immediate retry must then succeed.
#[expect(
    clippy::disallowed_methods,
    reason = "probe latency is measured in real time"
)]
fn assert_probes_succeed(kubesup: &Kubesup, flood_from: Ipv4Addr) {
    let end = Instant::now() + duration();
    let mut probes = Probes::default();
    while Instant::now() < end || probes.needs_more_samples() {
        for path in ["/livez", "/readyz"] {
            let probe = || time_without_cpu_wait(kubesup.pid(), || kubesup.try_get(path));
            let (mut response, mut took) = probe();
            if flood_from == SAME && response.as_ref().is_ok_and(|(status, _)| *status == 0) {
                (response, took) = probe();
            }
            assert!(
                response.as_ref().is_ok_and(|(status, _)| *status == 200),
                "{path}, after {took:?}: {response:?}; log:\n{}",
                kubesup.log()
            );
            probes.add(took);
        }
        // The interval between probes.
        std::thread::sleep(Duration::from_millis(10));
    }
    probes.finish();
}

fn assert_probes_survive_flood(from: Ipv4Addr, behavior: Behavior) {
    let package = demo_package();
    let kubesup = demo().manifests(package.path()).start();
    kubesup.wait_ready();
    // Pipelining clients are CPU-intensive. With other tests running on two cores, the test would mostly measure these
    // clients.
    let count = match behavior {
        Behavior::Pipelines(_) | Behavior::PipelinesPage if !is_long() => MANY / 10,
        _ => MANY,
    };
    let flood = Flood::start(kubesup.address(), from, count, behavior);
    flood.wait_for(count);
    assert_probes_succeed(&kubesup, from);
    let peak = kubesup.memory_peak();
    assert!(peak < 64 * 1024 * 1024, "peak memory: {peak} bytes");
}

#[test]
#[ignore = "needs time to run under load: run make test"]
fn probes_succeed_with_silent_connections() {
    assert_probes_survive_flood(OTHER, Behavior::Silent);
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_with_silent_connections_from_same_address() {
    assert_probes_survive_flood(SAME, Behavior::Silent);
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_with_connection_churn() {
    assert_probes_survive_flood(OTHER, Behavior::Churn);
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_with_slow_headers() {
    assert_probes_survive_flood(OTHER, Behavior::SlowHeaders);
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_with_endless_headers() {
    assert_probes_survive_flood(OTHER, Behavior::EndlessHeaders);
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_with_clients_that_never_read() {
    assert_probes_survive_flood(OTHER, Behavior::NeverReads);
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_with_idle_keep_alive_connections() {
    assert_probes_survive_flood(SAME, Behavior::IdleKeepAlive);
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_with_pipelined_requests() {
    assert_probes_survive_flood(OTHER, Behavior::Pipelines("/metrics"));
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_during_probe_flood() {
    assert_probes_survive_flood(OTHER, Behavior::Pipelines("/readyz?verbose"));
}

/// The page uses the capacity reserved for probes and has the largest response of those paths.
#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_during_status_page_flood() {
    assert_probes_survive_flood(OTHER, Behavior::PipelinesPage);
}

/// Habitat's manifests probe this path, which returns one line.
#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_during_root_path_flood() {
    assert_probes_survive_flood(OTHER, Behavior::Pipelines("/"));
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_with_endless_bodies() {
    assert_probes_survive_flood(OTHER, Behavior::EndlessBody);
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn probes_succeed_with_excess_watch_streams() {
    // Without a token, only a local client can open a stream.
    assert_probes_survive_flood(SAME, Behavior::Watch);
}

/// With a limit of 64 file descriptors, a flood must leave enough for hooks, files and new connections.
#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn flood_leaves_descriptors_for_hooks_and_probes() {
    let package = demo_package();
    package
        .write("hooks/reconfigure", "#!/bin/sh\necho reconfigured\n")
        .write("config/app.conf", "one\n");
    let kubesup = demo()
        .manifests(package.path())
        .under(&["sh", "-c", "ulimit -n 64; exec \"$@\"", "sh"])
        .start();
    kubesup.wait_ready();
    let flood = Flood::start(kubesup.address(), OTHER, MANY, Behavior::Silent);
    flood.wait_for(MANY);
    assert_probes_succeed(&kubesup, OTHER);
    package.write("config/app.conf", "two\n");
    wait_until(
        "the hook ran",
        || kubesup.output(),
        |output| output.contains("reconfigured"),
    );
    assert_probes_succeed(&kubesup, OTHER);
}

#[test]
#[ignore = "needs time to run under load: run make test"]
fn silent_and_idle_connections_time_out() {
    let package = demo_package();
    let kubesup = demo().manifests(package.path()).start();
    let connect = || {
        let stream = TcpStream::connect(kubesup.address()).expect("a connection");
        let seconds = Duration::from_secs(20);
        stream.set_read_timeout(Some(seconds)).expect("a timeout");
        stream
    };
    let (mut silent, mut idle) = (connect(), connect());
    let host = kubesup.address();
    let request = format!("GET /services HTTP/1.1\r\nHost: {host}\r\n\r\n");
    idle.write_all(request.as_bytes()).expect("a request");
    for (name, stream) in [("silent", &mut silent), ("idle", &mut idle)] {
        let ended = stream.read_to_end(&mut Vec::new());
        assert!(ended.is_ok(), "{name}: {ended:?}");
    }
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn incomplete_requests_hold_little_memory() {
    // The first size is just below the limit.
    for size in [8000, 32_000] {
        let package = demo_package();
        let kubesup = demo().manifests(package.path()).start();
        kubesup.wait_ready();
        let before = kubesup.memory_peak();
        let request = format!("GET / HTTP/1.1\r\nx: {}", "a".repeat(size));
        block_on(async {
            let mut streams = Vec::new();
            // One address can use only half of the connections.
            for from in [SAME, OTHER].repeat(240) {
                let socket = TcpSocket::new_v4().expect("a socket");
                socket.bind((from, 0).into()).expect("an address");
                let address = kubesup.address().parse().expect("an address");
                let mut stream = socket.connect(address).await.expect("a connection");
                let _rejected = stream.write_all(request.as_bytes()).await;
                streams.push(stream);
            }
            for mut stream in streams {
                let _closed = stream.read_to_end(&mut Vec::new()).await;
            }
        });
        let added = kubesup.memory_peak().saturating_sub(before);
        assert!(added < 10 * 1024 * 1024, "{size}: {added} bytes");
    }
}

/// Oversized or malformed paths and queries receive ordinary responses.
#[test]
#[ignore = "needs time to run under load: run make test"]
fn malformed_requests_get_responses_and_cause_no_harm() {
    let package = demo_package();
    let kubesup = demo().manifests(package.path()).start();
    kubesup.wait_ready();
    for (path, status) in [
        (format!("/{}", "a/".repeat(3500)), 404),
        (format!("/services/{}", "%2e%2e%2f".repeat(800)), 404),
        (format!("/services/{}/default", "%25".repeat(2500)), 404),
        (format!("/services/demo/{}", "%ff".repeat(2500)), 400),
        (format!("/readyz?{}", "verbose&".repeat(900)), 200),
        (format!("/services?{}", "%00".repeat(2500)), 200),
        // These exceed the size limit for request headers.
        (format!("/services?{}", "a".repeat(9000)), 431),
        (format!("/{}", "%".repeat(60_000)), 431),
    ] {
        let prefix = path.get(..40).expect("a part").to_owned();
        let response = kubesup.try_get(&path).map(|(status, _)| status);
        // The server does not read oversized headers completely, so the client may see a connection reset instead.
        match response {
            Ok(found) => assert_eq!(found, status, "{prefix}"),
            Err(error) => assert_eq!(status, 431, "{prefix}: {error}"),
        }
        assert_eq!(kubesup.get("/livez").0, 200, "{prefix}");
    }
    let expecting = b"Expect: 100-continue\r\nContent-Length: 100000000\r\n";
    let (status, body) = kubesup
        .send("GET", "/livez", expecting)
        .expect("a response");
    assert_eq!((status, body.as_str()), (200, "ok"));
    let peak = kubesup.memory_peak();
    assert!(peak < 64 * 1024 * 1024, "peak memory: {peak} bytes");
}
