//! Tests kubesup's native paths and their authentication.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use http::{Method, Request, header};
use kubesup_lifecycle::status::{Health, Phase};
use kubesup_service::snapshot::{CurrentConfig, Snapshot};
use kubesup_service::status_body::CheckName;
use kubesup_settings::Key;
use kubesup_state::{ClusterState, ObservedState, PodTermination, Progress, WatchKey};
use serde_json::json;

use super::fixture::demo;
use super::{Redaction, TestRouter};
use crate::readiness::{self, Requirement};

fn failing(snapshot: &Snapshot) -> BTreeMap<&'static str, String> {
    readiness::checks(snapshot)
        .into_iter()
        .filter(|check| !check.reasons.is_empty())
        .map(|check| (check.name.as_str(), check.reasons.join("; ")))
        .collect()
}

fn with_observed_state(
    mut snapshot: Snapshot,
    change: impl FnOnce(&mut ObservedState),
) -> Snapshot {
    let mut observed = (*snapshot.observed).clone();
    change(&mut observed);
    snapshot.observed = Arc::new(observed);
    snapshot
}

#[tokio::test]
async fn running_healthy_service_is_ready() {
    let router = TestRouter::new(demo().snapshot());
    let response = router.get("/readyz").await;
    assert_eq!((response.status.as_u16(), response.text()), (200, "ok"));
    assert_eq!(
        response.content_type.as_deref(),
        Some("text/plain; charset=utf-8")
    );
    let report = router.get("/readyz?verbose").await;
    assert_eq!(
        report.text(),
        "[+]synced ok\n[+]binds ok\n[+]rendered ok\n[+]running ok\n[+]healthy ok\n[+]watches ok\n[+]config \
         ok\nreadyz check passed\n"
    );
    for query in ["?verbose=1", "?x=y&verbose", "?verbose="] {
        let report = router.get(&format!("/readyz{query}")).await;
        assert!(report.text().ends_with("readyz check passed\n"), "{query}");
    }
}

#[tokio::test]
async fn binds_are_required_only_before_first_start() {
    let absent = "The specified service group 'postgres.default' for binding 'db' is not (yet?) present in the census data. \
     Create Service shop/postgres, or bind a different Service with the kubesup.dev/bind annotation";
    let running = demo().with(Key::Bind, "db:postgres").snapshot();
    let report = TestRouter::new(running.clone())
        .get("/readyz?verbose")
        .await;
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
    let report = TestRouter::new(waiting).get("/readyz?verbose").await;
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
            "the check is validating the first configuration",
        ),
        (
            Snapshot {
                config_errors: vec!["it does not render".to_owned()],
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
            "down, waiting to restart (0 restarts)",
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
        let response = TestRouter::new(snapshot).get("/readyz").await;
        assert_eq!(response.status, 503, "{name}: {reason}");
        let line = format!("[-]{name} failed: {reason}\n");
        assert!(response.text().contains(&line), "{}", response.text());
        assert!(response.text().ends_with("readyz check failed\n"));
    }
}

#[tokio::test]
async fn outage_and_rejected_revision_are_informational() {
    let outage = with_observed_state(demo().snapshot(), |observed| {
        observed.watch_errors.insert(
            WatchKey::Pod,
            kubesup_state::WatchError::other("connection refused"),
        );
    });
    let rejected = Snapshot {
        config_errors: vec!["port is no integer".to_owned()],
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
        let response = TestRouter::new(snapshot).get("/readyz?verbose").await;
        assert_eq!(response.status, 200);
        assert!(response.text().contains(line), "{}", response.text());
    }
}

#[tokio::test]
async fn deleted_pod_stays_ready_while_stopping() {
    let snapshot = with_observed_state(
        demo().status(|status| status.stopping = true).snapshot(),
        |observed| observed.termination = Some(PodTermination::Deleted { grace_seconds: 30 }),
    );
    assert_eq!(TestRouter::new(snapshot).get("/readyz").await.status, 200);
}

#[tokio::test]
async fn warning_health_is_ready() {
    let snapshot = demo()
        .status(|status| status.health = Health::Warning)
        .snapshot();
    assert_eq!(TestRouter::new(snapshot).get("/readyz").await.status, 200);
}

#[test]
fn missing_leader_is_informational() {
    let mut snapshot = demo().with(Key::Topology, "leader").snapshot();
    let checks = readiness::checks(&snapshot);
    let leader = checks.iter().find(|check| check.name == CheckName::Leader);
    let leader = leader.expect("a check");
    assert_eq!(leader.requirement, Requirement::Informational);
    assert_eq!(leader.reasons, ["no leader: the election is in progress"]);
    let mut service = CurrentConfig::clone(snapshot.config.as_ref().expect("a service"));
    let mut state = ClusterState::clone(&service.cluster_state);
    state.election.progress = Progress::Finished;
    service.cluster_state = Arc::new(state);
    snapshot.config = Some(Arc::new(service));
    assert_eq!(failing(&snapshot).get("leader"), None);
    let alone = readiness::checks(&demo().snapshot());
    assert!(alone.iter().all(|check| check.name != CheckName::Leader));
}

#[test]
fn required_checks_match_design() {
    let required: Vec<&str> = readiness::checks(&Snapshot::default())
        .into_iter()
        .filter(|check| check.requirement == Requirement::Required)
        .map(|check| check.name.as_str())
        .collect();
    assert_eq!(required, ["synced", "rendered", "running", "healthy"]);
}

#[tokio::test]
async fn livez_returns_200_in_any_service_state() {
    for snapshot in [
        Snapshot::default(),
        demo()
            .status(|status| status.health = Health::Critical)
            .snapshot(),
    ] {
        let router = TestRouter::new(snapshot);
        let response = router.get("/livez").await;
        assert_eq!((response.status.as_u16(), response.text()), (200, "ok"));
        let verbose = router.get("/livez?verbose").await;
        assert_eq!(verbose.text(), "[+]ping ok\nlivez check passed\n");
        assert_eq!(router.call(Method::HEAD, "/livez").await.status, 200);
    }
}

#[tokio::test]
async fn root_serves_status_line_or_page() {
    let router = TestRouter::new(demo().member("<b>", "10.0.0.2", json!({})).snapshot());
    let line = router.get("/").await;
    assert_eq!(
        (line.status.as_u16(), line.text()),
        (200, "kubesup: demo.default is ready\n")
    );
    let request = Request::get("/").header(header::ACCEPT, "text/html,*/*;q=0.8");
    let page = router
        .send(request.body(Body::empty()).expect("a request"))
        .await;
    assert_eq!(
        page.content_type.as_deref(),
        Some("text/html; charset=utf-8")
    );
    assert!(page.text().starts_with("<!doctype html>"));
    assert_eq!(
        TestRouter::new(Snapshot::default()).get("/").await.text(),
        "kubesup: not ready\n"
    );
}

#[tokio::test]
async fn native_errors_have_json_body() {
    let router = TestRouter::new(demo().snapshot());
    let response = router.get("/v1/nowhere").await;
    assert_eq!(response.status, 404);
    assert_eq!(
        response.json(),
        json!({"status": 404, "error": "path not found"})
    );
    let response = router.call(Method::POST, "/readyz").await;
    assert_eq!(
        (response.status.as_u16(), response.allow.as_deref()),
        (405, Some("GET, HEAD"))
    );
    assert_eq!(response.json()["status"], 405);
}

#[tokio::test]
async fn token_is_required_except_for_probes() {
    let router = TestRouter::with(demo().snapshot(), Some(b"s\xffcret"), Redaction::Plain);
    for path in ["/", "/livez", "/readyz", "/readyz?verbose"] {
        assert_eq!(router.get(path).await.status, 200, "{path}");
    }
    for path in [
        "/services",
        "/services/demo/default",
        "/services/demo/default/health",
        "/census",
        "/metrics",
        "/nowhere",
        "//",
        "/livez/",
    ] {
        let response = router.get(path).await;
        assert!(response.is_empty(401), "{path}: {response:?}");
        let response = router.get_with(path, b"Bearer secret").await;
        assert!(response.is_empty(401), "{path}: {response:?}");
        let response = router.get_with(path, b"Bearer s\xffcret").await;
        assert_ne!(response.status, 401, "{path}");
    }
    assert_eq!(router.get("/v1/status").await.json()["status"], 401);
    assert!(router.call(Method::POST, "/services").await.is_empty(401));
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
    crate::serve::set_stall_timeout(&stream);
    let millis = rustix::net::sockopt::tcp_user_timeout(&stream).expect("the option");
    assert_eq!(millis, 30_000);
    drop(client);
}
