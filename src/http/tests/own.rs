//! Tests kubesup's native paths and their authentication.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use http::{Method, Request, header};
use serde_json::json;

use super::fixture::demo;
use super::{Asked, Redaction};
use crate::readiness::{self, Gating};
use kubesup_common::settings::Key;
use kubesup_lifecycle::status::{Health, Phase};
use kubesup_service::snapshot::{Service, Snapshot};
use kubesup_state::{Departing, Progress, View, WatchKey, World};

fn failing(snapshot: &Snapshot) -> BTreeMap<&'static str, String> {
    readiness::checks(snapshot)
        .into_iter()
        .filter(|check| !check.reasons.is_empty())
        .map(|check| (check.name, check.reasons.join("; ")))
        .collect()
}

fn with_view(mut snapshot: Snapshot, change: impl FnOnce(&mut View)) -> Snapshot {
    let mut view = (*snapshot.view).clone();
    change(&mut view);
    snapshot.view = Arc::new(view);
    snapshot
}

#[tokio::test]
async fn running_healthy_service_is_ready() {
    let asked = Asked::new(demo().snapshot());
    let answer = asked.get("/readyz").await;
    assert_eq!((answer.status.as_u16(), answer.text()), (200, "ok"));
    assert_eq!(
        answer.content_type.as_deref(),
        Some("text/plain; charset=utf-8")
    );
    let report = asked.get("/readyz?verbose").await;
    assert_eq!(
        report.text(),
        "[+]synced ok\n[+]binds ok\n[+]rendered ok\n[+]running ok\n[+]healthy ok\n[+]watches ok\n[+]config \
         ok\nreadyz check passed\n"
    );
    for query in ["?verbose=1", "?x=y&verbose", "?verbose="] {
        let report = asked.get(&format!("/readyz{query}")).await;
        assert!(report.text().ends_with("readyz check passed\n"), "{query}");
    }
}

#[tokio::test]
async fn binds_are_required_only_before_first_start() {
    let absent = "The specified service group 'postgres.default' for binding 'db' is not (yet?) present in the census data. \
     Create Service shop/postgres, or bind a different Service with the kubesup.dev/bind annotation";
    let running = demo().with(Key::Bind, "db:postgres").snapshot();
    let report = Asked::new(running.clone()).get("/readyz?verbose").await;
    assert_eq!(report.status, 200);
    assert!(
        report
            .text()
            .contains(&format!("[-]binds failed (informational): {absent}\n")),
        "{}",
        report.text()
    );
    let waiting = Snapshot {
        waiting_for_binds: true,
        ..running
    };
    let report = Asked::new(waiting).get("/readyz?verbose").await;
    assert_eq!(report.status, 503);
    for line in [
        format!("[-]binds failed: {absent}\n"),
        "[-]rendered failed: waiting for binds before rendering\n".to_owned(),
    ] {
        assert!(report.text().contains(&line), "{}", report.text());
    }
}

#[tokio::test]
async fn failed_required_check_returns_503_with_reason() {
    let cases = [
        (
            Snapshot::default(),
            "synced",
            "no cluster state received yet",
        ),
        (
            demo().unrendered(),
            "rendered",
            "the configuration has not been rendered yet",
        ),
        (
            Snapshot {
                checking: true,
                ..demo().unrendered()
            },
            "rendered",
            "the check hook is validating the first configuration",
        ),
        (
            Snapshot {
                rejections: vec!["it does not render".to_owned()],
                ..demo().unrendered()
            },
            "rendered",
            "it does not render",
        ),
        (
            demo()
                .status(|status| {
                    status.pid = None;
                    status.phase = Phase::Initializing;
                })
                .snapshot(),
            "running",
            "the init hook is running",
        ),
        (
            demo()
                .status(|status| {
                    status.pid = None;
                    status.phase = Phase::BackingOff;
                })
                .snapshot(),
            "running",
            "down, waiting to restart (, 0 restarts)",
        ),
        (
            demo().status(|status| status.stopping = true).snapshot(),
            "running",
            "stopping",
        ),
        (
            demo()
                .status(|status| status.health = Health::Critical)
                .snapshot(),
            "healthy",
            "health is CRITICAL",
        ),
        (
            demo()
                .status(|status| status.health = Health::Unknown)
                .snapshot(),
            "healthy",
            "health is UNKNOWN",
        ),
    ];
    for (snapshot, name, reason) in cases {
        let failed = failing(&snapshot);
        assert_eq!(failed.get(name).map(String::as_str), Some(reason));
        let answer = Asked::new(snapshot).get("/readyz").await;
        assert_eq!(answer.status, 503, "{name}: {reason}");
        let line = format!("[-]{name} failed: {reason}\n");
        assert!(answer.text().contains(&line), "{}", answer.text());
        assert!(answer.text().ends_with("readyz check failed\n"));
    }
}

#[tokio::test]
async fn outage_and_rejected_revision_are_informational() {
    let outage = with_view(demo().snapshot(), |view| {
        view.troubles
            .insert(WatchKey::Pod, "connection refused".to_owned());
    });
    let rejected = Snapshot {
        rejections: vec!["port is no integer".to_owned()],
        pending: vec!["group is blue".to_owned()],
        ..demo().snapshot()
    };
    let failed = demo()
        .status(|status| status.reconfigure_failure = Some("reconfigure failed".to_owned()))
        .snapshot();
    for (snapshot, line) in [
        (
            outage,
            "[-]watches failed (informational): this Pod: connection refused",
        ),
        (
            rejected,
            "[-]config failed (informational): port is no integer; group is blue",
        ),
        (
            failed,
            "[-]config failed (informational): reconfigure failed",
        ),
    ] {
        let answer = Asked::new(snapshot).get("/readyz?verbose").await;
        assert_eq!(answer.status, 200);
        assert!(answer.text().contains(line), "{}", answer.text());
    }
}

#[tokio::test]
async fn deleted_pod_stays_ready_while_stopping() {
    let snapshot = with_view(
        demo().status(|status| status.stopping = true).snapshot(),
        |view| view.departing = Some(Departing::Deleted { grace_seconds: 30 }),
    );
    assert_eq!(Asked::new(snapshot).get("/readyz").await.status, 200);
}

#[tokio::test]
async fn warning_health_is_ready() {
    let snapshot = demo()
        .status(|status| status.health = Health::Warning)
        .snapshot();
    assert_eq!(Asked::new(snapshot).get("/readyz").await.status, 200);
}

#[test]
fn missing_leader_is_informational() {
    let mut snapshot = demo().with(Key::Topology, "leader").snapshot();
    let checks = readiness::checks(&snapshot);
    let leader = checks.iter().find(|check| check.name == "leader");
    let leader = leader.expect("a check");
    assert_eq!(leader.gating, Gating::Shown);
    assert_eq!(leader.reasons, ["no leader: the election is in progress"]);
    let mut service = Service::clone(snapshot.service.as_ref().expect("a service"));
    let mut world = World::clone(&service.world);
    world.election.progress = Progress::Finished;
    service.world = Arc::new(world);
    snapshot.service = Some(Arc::new(service));
    assert_eq!(failing(&snapshot).get("leader"), None);
    let alone = readiness::checks(&demo().snapshot());
    assert!(alone.iter().all(|check| check.name != "leader"));
}

#[test]
fn required_checks_match_design() {
    let gating: Vec<&str> = readiness::checks(&Snapshot::default())
        .into_iter()
        .filter(|check| check.gating == Gating::Gates)
        .map(|check| check.name)
        .collect();
    assert_eq!(gating, ["synced", "rendered", "running", "healthy"]);
}

#[tokio::test]
async fn livez_returns_200_in_any_service_state() {
    for snapshot in [
        Snapshot::default(),
        demo()
            .status(|status| status.health = Health::Critical)
            .snapshot(),
    ] {
        let asked = Asked::new(snapshot);
        let answer = asked.get("/livez").await;
        assert_eq!((answer.status.as_u16(), answer.text()), (200, "ok"));
        let verbose = asked.get("/livez?verbose").await;
        assert_eq!(verbose.text(), "[+]ping ok\nlivez check passed\n");
        assert_eq!(asked.ask(Method::HEAD, "/livez").await.status, 200);
    }
}

#[tokio::test]
async fn root_serves_status_line_or_page() {
    let asked = Asked::new(demo().member("<b>", "10.0.0.2", json!({})).snapshot());
    let line = asked.get("/").await;
    assert_eq!(
        (line.status.as_u16(), line.text()),
        (200, "kubesup: demo.default is ready\n")
    );
    let request = Request::get("/").header(header::ACCEPT, "text/html,*/*;q=0.8");
    let page = asked
        .send(request.body(Body::empty()).expect("a request"))
        .await;
    assert_eq!(
        page.content_type.as_deref(),
        Some("text/html; charset=utf-8")
    );
    assert!(page.text().starts_with("<!doctype html>"));
    assert_eq!(
        Asked::new(Snapshot::default()).get("/").await.text(),
        "kubesup: not ready\n"
    );
}

#[tokio::test]
async fn native_errors_have_json_body() {
    let asked = Asked::new(demo().snapshot());
    let answer = asked.get("/v1/nowhere").await;
    assert_eq!(answer.status, 404);
    assert_eq!(
        answer.json(),
        json!({"status": 404, "error": "path not found"})
    );
    let answer = asked.ask(Method::POST, "/readyz").await;
    assert_eq!(
        (answer.status.as_u16(), answer.allow.as_deref()),
        (405, Some("GET, HEAD"))
    );
    assert_eq!(answer.json()["status"], 405);
}

#[tokio::test]
async fn token_is_required_except_for_probes() {
    let asked = Asked::with(demo().snapshot(), Some(b"s\xffcret"), Redaction::Plain);
    for path in ["/", "/livez", "/readyz", "/readyz?verbose"] {
        assert_eq!(asked.get(path).await.status, 200, "{path}");
    }
    for path in [
        "/services",
        "/services/demo/default",
        "/services/demo/default/health",
        "/census",
        "/butterfly",
        "/metrics",
        "/nowhere",
        "//",
        "/livez/",
    ] {
        let answer = asked.get(path).await;
        assert!(answer.is_empty(401), "{path}: {answer:?}");
        let answer = asked.get_with(path, b"Bearer secret").await;
        assert!(answer.is_empty(401), "{path}: {answer:?}");
        let answer = asked.get_with(path, b"Bearer s\xffcret").await;
        assert_ne!(answer.status, 401, "{path}");
    }
    assert_eq!(asked.get("/v1/status").await.json()["status"], 401);
    assert!(asked.ask(Method::POST, "/services").await.is_empty(401));
}

#[tokio::test]
async fn stalled_client_gets_tcp_user_timeout() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let address = listener.local_addr().expect("an address");
    let (client, accepted) =
        tokio::join!(tokio::net::TcpStream::connect(address), listener.accept());
    let (stream, _) = accepted.expect("a connection");
    crate::serve::drop_when_stuck(&stream);
    let millis = rustix::net::sockopt::tcp_user_timeout(&stream).expect("the option");
    assert_eq!(millis, 30_000);
    drop(client);
}
