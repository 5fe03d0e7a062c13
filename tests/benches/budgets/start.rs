//! Measures the startup time until HTTP accepts connections and until the `run` hook executes.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::time::Instant;

use serde_json::json;

use super::measure::{Budget, FifoNotifier, Row, median, millis};
use crate::support::api_server::ApiServer;
use crate::support::kubesup::{Builder, Kubesup};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

const STARTS: u32 = 20;

pub fn measure() -> Vec<Row> {
    let package = TestDir::new();
    let notifier = FifoNotifier::new(package.path(), "bell");
    package
        .write("default.toml", "greeting = \"hello\"\n")
        .write("config/app.conf", "{{cfg.greeting}}\n")
        .write(
            "hooks/run",
            &format!("#!/bin/sh\n{}\nexec sleep 10000\n", notifier.notify()),
        );
    let local = TestDir::new();
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&[]);
    namespace.endpoints(&[]);
    namespace.pod(json!({}));

    let (mut http, mut run, mut cluster, mut init) = (vec![], vec![], vec![], vec![]);
    for _ in 0..STARTS {
        let builder = Kubesup::builder()
            .manifests(local.path())
            .package(package.path());
        let (accepted, ran) = start(builder, &notifier);
        http.push(accepted);
        run.push(ran);
        cluster.push(start(namespace.kubesup().package(package.path()), &notifier).1);
        init.push(tini());
    }
    let tini = (median(init), "`tini -- true`, start to exit");
    let row = |what, measured, ratio| Row {
        label: what,
        measured,
        unit: "ms",
        compared: Some(tini),
        budget: Budget::TimesCompared(ratio),
    };
    vec![
        row("start → HTTP up (local mode)", median(http), 3.5),
        row("start → run hook executed (local mode)", median(run), 7.0),
        row(
            "start → run hook executed (real API server)",
            median(cluster),
            12.0,
        ),
    ]
}

/// Returns the milliseconds until HTTP accepts connections and until the `run` hook executes.
fn start(kubesup: Builder, notifier: &FifoNotifier) -> (f64, f64) {
    let port = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
    let address: SocketAddr = port.expect("a port");
    let started_at = Instant::now();
    let running = kubesup.spawn_at(&address.to_string());
    let connecting = std::thread::spawn(move || {
        while TcpStream::connect(address).is_err() {
            std::thread::sleep(std::time::Duration::from_micros(200));
        }
        Instant::now()
    });
    let ran = notifier.wait();
    let accepted = connecting.join().expect("a connection");
    drop(running);
    (millis(accepted - started_at), millis(ran - started_at))
}

/// Returns the total run time of tini in milliseconds.
fn tini() -> f64 {
    let started_at = Instant::now();
    let status = Command::new("tini")
        .args(["-s", "--", "true"])
        .stderr(Stdio::null())
        .status()
        .expect("tini is in PATH");
    assert!(status.success(), "tini failed: {status}");
    millis(started_at.elapsed())
}
