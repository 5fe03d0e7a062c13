//! Measures the binary size and the memory, threads and API requests of an idle kubesup.

use std::time::Duration;

use serde_json::json;

use super::measure::{Budget, Row, resident, status};
use crate::support::api_server::{ApiServer, User};
use crate::support::audit;
use crate::support::kubesup::{Kubesup, binary};
use crate::support::namespace::Namespace;
use crate::support::package::demo_package;

pub fn measure() -> Vec<Row> {
    let size = std::fs::metadata(binary()).expect("the binary").len();
    let (_namespace, kubesup) = idle();
    let row = |what, measured, unit, budget| Row {
        label: what,
        measured,
        unit,
        compared: None,
        budget: Budget::AtMost(budget),
    };
    #[expect(
        clippy::cast_precision_loss,
        reason = "the size is shown in MB with one decimal place"
    )]
    let size = size as f64 / 1e6;
    vec![
        row("static binary", size, "MB", 19.7),
        row(
            "anonymous memory, idle, one service",
            status(kubesup.pid(), "RssAnon:") / 1024.0,
            "MiB",
            2.2,
        ),
        // Most resident pages belong to the binary, and all Pods on a node share them.
        Row {
            label: "resident memory, idle, one service",
            measured: resident(kubesup.pid()),
            unit: "MiB",
            compared: None,
            budget: Budget::None,
        },
        row("threads", status(kubesup.pid(), "Threads:"), "", 3.0),
    ]
}

/// How long to wait for the startup threads to exit. The last thread writes the history after 5 s.
const START: Duration = Duration::from_secs(6);

fn idle() -> (Namespace<'static>, Kubesup) {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&["demo-config"]);
    namespace.endpoints(&[]);
    namespace.config_map("demo-config", json!({"greeting": "hi"}));
    namespace.pod(json!({"kubesup.dev/config": "demo-config"}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    std::thread::sleep(START);
    (namespace, kubesup)
}

/// How long to observe the idle process.
const IDLE_PERIOD: Duration = Duration::from_secs(60);

pub fn idle_requests() -> Vec<Row> {
    let (namespace, _kubesup) = idle();
    let requests = || audit::requests(&namespace, User::Kubesup);
    let before = requests().len();
    assert!(before > 0, "the audit log lacks the startup requests");
    std::thread::sleep(IDLE_PERIOD);
    let sent = requests().split_off(before);
    let row = |label, verbs: &[&str]| Row {
        label,
        measured: sent
            .iter()
            .filter(|request| verbs.iter().any(|verb| request.starts_with(verb)))
            .fold(0.0, |count, _| count + 1.0),
        unit: "per minute",
        compared: None,
        budget: Budget::AtMost(0.0),
    };
    vec![
        row("LIST requests while idle", &["list"]),
        row(
            "write requests while idle",
            &["create", "update", "patch", "delete"],
        ),
    ]
}
