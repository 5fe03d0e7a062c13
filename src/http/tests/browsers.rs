//! Tests browser security headers and unauthenticated access.

use serde_json::json;

use super::fixture::{Fixture, demo};
use super::*;

const TOKEN: &[u8] = b"secret";

fn with_peer() -> Fixture {
    demo().member("demo-1", "10.0.0.2", json!({"ready": true}))
}

fn rejected() -> Snapshot {
    let mut snapshot = with_peer().snapshot();
    snapshot.config_errors =
        vec!["ConfigMap shop/demo-config: server.prot: no such key".to_owned()];
    snapshot.status.pid = None;
    snapshot
}

async fn page(router: &TestRouter) -> TestResponse {
    let request = Request::get("/").header(header::ACCEPT, "text/html");
    router
        .send(request.body(Body::empty()).expect("a request"))
        .await
}

#[tokio::test]
async fn unauthenticated_probes_return_only_overall_result() {
    let router = TestRouter::with(rejected(), Some(TOKEN), Redaction::Plain);
    for path in ["/readyz", "/readyz?verbose"] {
        let response = router.get(path).await;
        assert_eq!(
            (response.status.as_u16(), response.text()),
            (503, "readyz check failed\n"),
            "{path}"
        );
        let wrong = router.get_with(path, b"Bearer guess").await;
        assert_eq!(wrong.text(), "readyz check failed\n");
        let right = router.get_with(path, b"Bearer secret").await;
        assert!(right.text().contains("demo-config"), "{}", right.text());
    }
    assert_eq!(router.get("/").await.text(), "kubesup: not ready\n");
    let right = router.get_with("/", b"Bearer secret").await;
    assert_eq!(right.text(), "kubesup: demo.default is not ready\n");
    // The page is static and fetches its data separately.
    let closed = page(&router).await;
    assert_eq!(closed.status, 200);
    let other = page(&TestRouter::new(demo().snapshot())).await;
    assert_eq!(closed.body, other.body);
    let ready = TestRouter::with(with_peer().snapshot(), Some(TOKEN), Redaction::Plain);
    assert_eq!(ready.get("/readyz").await.text(), "ok");
    assert_eq!(
        ready.get("/readyz?verbose").await.text(),
        "readyz check passed\n"
    );
    assert_eq!(ready.get("/").await.text(), "kubesup: ready\n");
}

#[tokio::test]
async fn responses_forbid_framing_sniffing_and_loading() {
    let router = TestRouter::new(rejected());
    let page = page(&router).await;
    let policy = page.headers[header::CONTENT_SECURITY_POLICY].clone();
    let policy = policy.to_str().expect("text");
    assert!(
        policy.starts_with("default-src 'none'; script-src 'sha256-") && !policy.contains("unsafe"),
        "{policy}"
    );
    assert!(policy.contains("frame-ancestors 'none'"), "{policy}");
    for path in [
        "/",
        "/livez",
        "/readyz?verbose",
        "/v1/status",
        "/v1/history",
        "/v1/nowhere",
    ] {
        let response = router.get(path).await;
        for (name, value) in [
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::X_FRAME_OPTIONS, "DENY"),
            (header::CACHE_CONTROL, "no-store"),
            (header::REFERRER_POLICY, "no-referrer"),
        ] {
            assert_eq!(response.headers[&name], value, "{path}: {name}");
        }
        let policy = response.headers[header::CONTENT_SECURITY_POLICY].to_str();
        let policy = policy.expect("text");
        assert!(
            policy.contains("default-src 'none'; frame-ancestors 'none'"),
            "{path}"
        );
    }
    for path in [
        "/services",
        "/census",
        "/services/demo/default/health",
        "/metrics",
    ] {
        let response = router.get(path).await;
        assert_eq!(
            response.headers[header::X_CONTENT_TYPE_OPTIONS],
            "nosniff",
            "{path}"
        );
    }
}

#[tokio::test]
async fn authenticated_responses_are_not_cacheable() {
    let router = TestRouter::with(with_peer().snapshot(), Some(TOKEN), Redaction::Plain);
    for path in [
        "/services",
        "/census",
        "/services/demo/default/config",
        "/metrics",
    ] {
        let response = router.get_with(path, b"Bearer secret").await;
        assert_eq!(response.status, 200, "{path}");
        assert_eq!(
            response.headers[header::CACHE_CONTROL],
            "no-store",
            "{path}"
        );
    }
}

#[tokio::test]
async fn probes_close_their_connection() {
    let router = TestRouter::new(with_peer().snapshot());
    for path in ["/", "/livez", "/readyz", "/readyz?verbose"] {
        let response = router.get(path).await;
        assert_eq!(response.headers[header::CONNECTION], "close", "{path}");
    }
    assert!(
        !router
            .get("/services")
            .await
            .headers
            .contains_key(header::CONNECTION)
    );
}

#[tokio::test]
async fn loopback_listener_rejects_foreign_host() {
    let router = TestRouter::at(with_peer().snapshot(), "127.0.0.1:9631");
    let from = async |path: &str, host: &str| {
        let request = Request::get(path).header(header::HOST, host);
        router
            .send(request.body(Body::empty()).expect("a request"))
            .await
    };
    for path in [
        "/",
        "/livez",
        "/readyz",
        "/services",
        "/census",
        "/metrics",
        "/nowhere",
    ] {
        let response = from(path, "evil.example").await;
        assert_eq!(response.status, 403, "{path}");
        assert!(
            !response.body.windows(4).any(|part| part == b"demo"),
            "{path}"
        );
        assert_ne!(from(path, "localhost:9631").await.status, 403, "{path}");
    }
    assert_eq!(
        from("/v1/status", "evil.example").await.json()["status"],
        403
    );
}

#[tokio::test]
async fn redaction_hides_page_data() {
    let router = TestRouter::with(with_peer().snapshot(), None, Redaction::Redacted);
    for path in ["/v1/members", "/v1/config"] {
        assert_eq!(router.get(path).await.json(), json!(null), "{path}");
    }
}
