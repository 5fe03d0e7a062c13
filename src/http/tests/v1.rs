//! Tests `/v1/status`, `/v1/history`, `/v1/watch` and `/metrics`.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use kubesup_lifecycle::{Delivery, Event, Now};
use kubesup_service::history::{Difference, Edited, History, Kind, RenderRecord};
use kubesup_service::snapshot::Snapshot;
use kubesup_state::WatchKey;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::fixture::demo;
use super::{Redaction, TestRouter};
use crate::client::Peer;
use crate::telemetry::ROUTES;

fn change(history: &mut History, key: &str) {
    let attempt = RenderRecord {
        cause: "the view changed".to_owned(),
        leadership: None,
        differences: vec![Difference {
            object: "ConfigMap shop/demo".to_owned(),
            key: Some(key.to_owned()),
            file: None,
            change: Kind::Changed,
            diff: Vec::new(),
            is_user_edit: true,
        }],
        revision: Some("3f9ac0ffee12".to_owned()),
        restores_revision: false,
        edits: vec![Edited {
            object: "ConfigMap shop/demo".to_owned(),
            manager: "kubectl-edit".to_owned(),
            time: "2026-03-01T10:00:00Z".to_owned(),
        }],
        files: vec!["config/app.conf".to_owned()],
        rejections: Vec::new(),
        check_output: Vec::new(),
        startup_change: None,
    };
    let wall = 1_700_000_000;
    history.record_render(
        attempt,
        Now {
            mono: Duration::ZERO,
            wall,
        },
    );
    let rendered = Event::Delivered {
        delivery: Delivery::default(),
        change: history.pending_change(),
    };
    history.record_step(&rendered, &[], Now::default());
}

impl TestRouter {
    pub(super) fn record_change(&self, key: &str) {
        self.snapshots
            .send_modify(|now| change(Arc::make_mut(&mut now.history), key));
    }
}

#[tokio::test]
async fn status_shows_watches_configuration_and_recent_changes() {
    let mut snapshot = Snapshot {
        config_errors: vec!["port is no integer".to_owned()],
        ..demo().snapshot()
    };
    let mut observed = (*snapshot.observed).clone();
    observed.watch_errors.insert(
        WatchKey::Pod,
        kubesup_state::WatchError::other("connection refused"),
    );
    snapshot.observed = Arc::new(observed);
    let router = TestRouter::new(snapshot);
    for number in 0..12 {
        router.record_change(&format!("key-{number}"));
    }
    let status = router.get("/v1/status").await;
    assert_eq!(status.status, 200);
    let status = status.json();
    assert_eq!(status["service_group"], "demo.default");
    assert_eq!(status["ready"], true);
    assert_eq!(status["phase"], "running");
    assert_eq!(
        status["configuration"],
        json!({"generation": 1, "revision": null, "rejections": ["port is no integer"], "pending_settings": [], "drifted": [], "reconfigure_failure": null})
    );
    assert_eq!(
        status["watches"],
        json!([{
            "watch": "this Pod", "resource": "pods", "selector": "metadata.name=demo-0",
            "age_seconds": 1.5, "relists": 2, "errors": 3, "error": "connection refused",
        }])
    );
    assert_eq!(status["last_changes"].as_array().map(Vec::len), Some(10));
    assert_eq!(status["last_changes"][0]["changed"][0]["key"], "key-11");
    let accepted = status["checks"].as_array().expect("checks").iter();
    let accepted = accepted.clone().find(|check| check["name"] == "config");
    assert_eq!(
        accepted.expect("the check"),
        &json!({"name": "config", "ok": false, "required": false, "reasons": ["port is no integer"]})
    );
}

#[tokio::test]
async fn status_is_available_before_sync() {
    let status = TestRouter::new(Snapshot::default())
        .get("/v1/status")
        .await
        .json();
    assert_eq!(status["service_group"], Value::Null);
    assert_eq!(status["ready"], false);
    assert_eq!(status["configuration"]["generation"], 0);
}

#[tokio::test]
async fn history_lists_newest_first_with_all_keys() {
    let router = TestRouter::new(demo().snapshot());
    router.record_change("a");
    router.record_change("b");
    let history = router.get("/v1/history").await.json();
    assert_eq!(history["changes"].as_array().map(Vec::len), Some(2));
    assert_eq!(
        history["changes"][0],
        json!({
            "id": 2, "sequence": 2, "last_seen_at": 1_700_000_000, "first_seen_at": 1_700_000_000, "count": 1, "previous_container": false,
            "cause": "the view changed",
            "changed": [{"object": "ConfigMap shop/demo", "key": "b", "change": "changed"}],
            "revision": "3f9ac0ffee12",
            "edits": [{"object": "ConfigMap shop/demo", "manager": "kubectl-edit", "time": "2026-03-01T10:00:00Z"}],
            "files": ["config/app.conf"], "leadership": null, "health": null,
            "action": "none", "reason": null, "hooks": [],
            "result": {"state": "pending", "errors": []},
        })
    );
}

#[tokio::test]
async fn members_lists_observed_members_with_self_first() {
    let peers = |count: usize| {
        (1..=count).fold(demo(), |fixture, number| {
            let (name, address) = (
                format!("demo-{number}"),
                format!("10.1.{}.{}", number / 250, number % 250),
            );
            fixture.member(
                &name,
                &address,
                json!({"ready": number != 1, "terminating": number == 2}),
            )
        })
    };
    let router = TestRouter::new(peers(2).snapshot());
    let body = router.get("/v1/members").await.json();
    let members = body["members"].as_array().expect("a list");
    assert_eq!(
        members[0],
        json!({"name": "demo-0", "address": "10.0.0.1", "ready": false, "serving": false, "terminating": false, "role": null, "is_self": true})
    );
    let of = |name: &str| {
        members
            .iter()
            .find(|member| member["name"] == name)
            .expect("a member")
    };
    assert_eq!(
        (
            of("demo-1")["ready"].clone(),
            of("demo-2")["terminating"].clone()
        ),
        (json!(false), json!(true))
    );
    assert_eq!(body["omitted_members"], 0);

    // The observed members are listed even if they are not rendered.
    let mut rejected = peers(1).snapshot();
    rejected.observed = peers(1200).snapshot().observed;
    router.snapshots.send_replace(rejected);
    let body = router.get("/v1/members").await;
    assert!(body.body.len() < 1024 * 1024, "{}", body.body.len());
    let body = body.json();
    assert_eq!(
        (
            body["members"].as_array().map(Vec::len),
            &body["omitted_members"]
        ),
        (Some(1000), &json!(201))
    );
    assert_eq!(body["members"][0]["is_self"], true);

    let none = TestRouter::new(Snapshot::default());
    assert_eq!(
        none.get("/v1/members").await.json(),
        json!({"members": [], "omitted_members": 0})
    );
    assert_eq!(
        none.get("/v1/config").await.json(),
        json!({"values": [], "omitted_values": 0})
    );
}

#[tokio::test]
async fn config_values_include_source() {
    let values = TestRouter::new(demo().snapshot())
        .get("/v1/config")
        .await
        .json();
    assert_eq!(
        values["values"][1],
        json!({"path": "server.port", "value": "8080", "source": "the test"})
    );
}

#[tokio::test]
async fn history_filters_and_rejects_invalid_queries() {
    let router = TestRouter::new(demo().snapshot());
    for key in ["a", "b", "c"] {
        router.record_change(key);
    }
    let count = async |query: &str| {
        let response = router.get(&format!("/v1/history?{query}")).await;
        assert_eq!(response.status, 200, "{query}: {}", response.text());
        response.json()["changes"].as_array().map(Vec::len)
    };
    assert_eq!(count("limit=2").await, Some(2));
    assert_eq!(count("action=none%2Creject&limit=1").await, Some(1));
    assert_eq!(count("action=reject").await, Some(0));
    assert_eq!(count("since=1700000000").await, Some(3));
    assert_eq!(count("since=1m").await, Some(0));
    assert_eq!(count("").await, Some(3));
    for query in ["limit=none", "action=%00", "since=soon", "page=2"] {
        let response = router.get(&format!("/v1/history?{query}")).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "{query}");
        let body = response.json();
        assert_eq!(body["status"], 400);
        let (name, _) = query.split_once('=').expect("a pair");
        let error = body["error"].as_str().expect("a string");
        assert!(error.starts_with(&format!("{name}=")), "{error}");
    }
}

/// Returns the next raw event of a stream.
async fn next(body: &mut Body) -> String {
    let frame = tokio::time::timeout(Duration::from_secs(20), body.frame()).await;
    let frame = frame
        .expect("in time")
        .expect("not the end")
        .expect("no error");
    let data = frame.into_data().expect("data");
    String::from_utf8(data.to_vec()).expect("text")
}

async fn follow(router: &TestRouter, last_seen: Option<&str>) -> http::Response<Body> {
    let mut request = Request::get("/v1/watch").extension(Peer::Localhost);
    if let Some(id) = last_seen {
        request = request.header("last-event-id", id);
    }
    let request = request.body(Body::empty()).expect("a request");
    router
        .router
        .clone()
        .oneshot(request)
        .await
        .expect("a response")
}

#[tokio::test]
async fn stream_sends_only_new_changes() {
    let router = TestRouter::new(demo().snapshot());
    router.record_change("before");
    let response = follow(&router, None).await;
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    let mut body = response.into_body();
    router.record_change("after");
    let event = next(&mut body).await;
    assert!(
        event.starts_with("event: change\nid: 2\ndata: {\"id\":2,"),
        "{event}"
    );
    assert!(
        event.contains("\"key\":\"after\"") && event.ends_with("\n\n"),
        "{event}"
    );
}

#[tokio::test]
async fn reconnecting_client_receives_missed_changes() {
    let router = TestRouter::new(demo().snapshot());
    for key in ["a", "b", "c"] {
        router.record_change(key);
    }
    for (last_seen, expected) in [
        ("1", &["b", "c"][..]),
        ("0", &["a", "b", "c"]),
        ("99", &["a", "b", "c"]),
    ] {
        let mut body = follow(&router, Some(last_seen)).await.into_body();
        for key in expected {
            let event = next(&mut body).await;
            assert!(
                event.contains(&format!("\"key\":\"{key}\"")),
                "{last_seen}: {event}"
            );
        }
    }
}

#[tokio::test]
async fn slow_client_backlog_is_limited_to_history() {
    let router = TestRouter::new(demo().snapshot());
    let mut body = follow(&router, None).await.into_body();
    for number in 0..1000 {
        router.record_change(&format!("key-{number}"));
    }
    let first = next(&mut body).await;
    assert!(first.contains("\"key\":\"key-900\""), "{first}");
}

#[tokio::test]
async fn stream_clients_are_limited_and_counted() {
    let router = TestRouter::new(demo().snapshot());
    let mut clients = Vec::new();
    for _ in 0..16 {
        let response = follow(&router, None).await;
        assert_eq!(response.status(), 200);
        clients.push(response);
    }
    let over_limit = router.get("/v1/watch").await;
    assert_eq!(over_limit.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(over_limit.json()["status"], 503);
    let text = router.get("/metrics").await;
    assert!(text.text().contains("kubesup_stream_clients 16\n"));
    clients.pop();
    assert_eq!(follow(&router, None).await.status(), 200);
}

#[tokio::test]
async fn stream_ends_at_shutdown() {
    let router = TestRouter::new(demo().snapshot());
    let mut body = follow(&router, None).await.into_body();
    drop(router.snapshots);
    let end = tokio::time::timeout(Duration::from_secs(20), body.frame()).await;
    assert!(end.expect("in time").is_none());
}

#[tokio::test]
async fn requests_are_counted_by_route_including_rejections() {
    let router = TestRouter::with(demo().snapshot(), Some(b"secret"), Redaction::Plain);
    let bearer = b"Bearer secret";
    router.get_with("/services/demo/default", bearer).await;
    router.get_with("/services/other/default", bearer).await;
    router.get("/services").await;
    router.get_with("/a/path/of/its/own", bearer).await;
    let response = router.get_with("/metrics", bearer).await;
    let text = response.text();
    for line in [
        "hab_sup_http_gateway_requests_total{path=\"/services/{svc}/{group}\"} 2",
        "hab_sup_http_gateway_requests_total{path=\"/services\"} 1",
        "hab_sup_http_gateway_requests_total{path=\"other\"} 1",
        "hab_sup_http_gateway_request_duration_seconds_count{path=\"/services\"} 1",
        "kubesup_ready 1",
        "kubesup_health{health=\"ok\"} 1",
        "kubesup_main_process_up 1",
        "kubesup_members{state=\"not_ready\"} 1",
        "kubesup_configuration_generation 1",
        "kubesup_watch_age_seconds{watch=\"this Pod\"} 1.5",
        "kubesup_watch_relists_total{watch=\"this Pod\"} 2",
    ] {
        assert!(text.lines().any(|other| other == line), "{line}:\n{text}");
    }
    assert!(!text.contains("of/its/own"), "{text}");
}

#[tokio::test]
async fn metrics_are_openmetrics_for_every_client() {
    let router = TestRouter::new(demo().snapshot());
    for accept in ["*/*", "text/plain", "application/openmetrics-text"] {
        let request = Request::get("/metrics").header("accept", accept);
        let request = request.body(Body::empty()).expect("a request");
        let response = router.send(request).await;
        let expected = "application/openmetrics-text; version=1.0.0; charset=utf-8";
        assert_eq!(response.content_type.as_deref(), Some(expected), "{accept}");
        assert!(response.text().ends_with("# EOF\n"), "{}", response.text());
    }
}

#[tokio::test]
async fn every_metric_route_exists() {
    let router = TestRouter::new(demo().snapshot());
    for route in ROUTES {
        let path = route
            .replace("{svc}", "demo")
            .replace("{group}", "default")
            .replace("{org}", "acme");
        let request = Request::get(&path).extension(Peer::Localhost);
        let request = request.body(Body::empty()).expect("a request");
        // The stream never ends, so read only the headers.
        let response = router
            .router
            .clone()
            .oneshot(request)
            .await
            .expect("a response");
        assert_ne!(response.status(), 405, "{route}");
        let text = router.get("/metrics").await;
        let line = format!("hab_sup_http_gateway_requests_total{{path=\"{route}\"}}");
        assert!(text.text().contains(&line), "{route}");
    }
}
