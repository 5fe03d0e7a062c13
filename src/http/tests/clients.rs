//! Tests what each kind of client can read.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use http::Request;
use serde_json::Value;

use super::fixture::demo;
use super::{Redaction, TestResponse, TestRouter};
use crate::client::Peer;
use crate::status::{WatchAge, Watches};
use crate::telemetry::ROUTES;

async fn get(router: &TestRouter, peer: Peer, path: &str) -> TestResponse {
    let request = Request::get(path).extension(peer);
    router
        .send(request.body(Body::empty()).expect("a request"))
        .await
}

#[tokio::test]
async fn network_gets_only_probes_metrics_and_services() {
    let router = TestRouter::new(demo().snapshot());
    let mut forbidden = Vec::new();
    for route in ROUTES {
        if get(&router, Peer::Network, route).await.status == 403 {
            forbidden.push(route);
        }
    }
    let expected = [
        "/census",
        "/v1/status",
        "/v1/history",
        "/v1/members",
        "/v1/config",
        "/v1/watch",
        "/openapi.json",
    ];
    assert_eq!(forbidden, expected);
    let report = get(&router, Peer::Network, "/readyz?verbose").await;
    assert_eq!(report.text(), "readyz check passed\n");
}

#[tokio::test]
async fn public_metrics_merge_watches_of_named_objects() {
    let watch = |name: &str, resource, count| WatchAge {
        watch: name.to_owned(),
        resource,
        selector: String::new(),
        age: Some(Duration::from_secs(count)),
        relists: count,
        errors: count,
    };
    let watches = Watches::new(move || {
        vec![
            watch("ConfigMap private-a", "configmaps", 700),
            watch("rollout state private-b", "configmaps", 1),
            watch("Secret private-c", "secrets", 2),
            watch("this Pod", "pods", 3),
        ]
    });
    let router = TestRouter::from_parts(demo().snapshot(), None, Redaction::Plain, None, watches);
    let local = get(&router, Peer::Localhost, "/metrics").await;
    assert!(local.text().contains("Secret private-c"));
    let public = get(&router, Peer::Network, "/metrics").await;
    let public = public.text();
    assert!(!public.contains("private"), "{public}");
    for series in [
        "kubesup_watch_age_seconds{watch=\"ConfigMaps\"} 700",
        "kubesup_watch_errors_total{watch=\"ConfigMaps\"} 701\n",
        "kubesup_watch_relists_total{watch=\"Secrets\"} 2\n",
        "kubesup_watch_errors_total{watch=\"this Pod\"} 3\n",
    ] {
        assert!(public.contains(series), "{series}: {public}");
    }
}

#[tokio::test]
async fn localhost_gets_no_values_if_pod_has_host_network() {
    let mut snapshot = demo().snapshot();
    let pod = Arc::make_mut(&mut snapshot.observed).pod.as_mut();
    Arc::make_mut(pod.expect("a Pod")).host_network = true;
    let router = TestRouter::new(snapshot);
    let config = "/services/demo/default/config";
    assert_eq!(
        get(&router, Peer::Localhost, config).await.json(),
        Value::Null
    );
    assert_eq!(
        get(&router, Peer::Localhost, "/v1/status").await.status,
        200
    );
    assert_eq!(
        get(&router, Peer::Authenticated, config).await.json()["greeting"],
        "hello"
    );
}
