//! Tests the routes, status codes and checks by calling the router directly.

mod browsers;
mod clients;
mod eviction;
mod limits;
mod native;
mod openapi;
mod schemas;
mod services;
mod tls;
mod v1;

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::{Body, Bytes};
use http::{Method, Request, StatusCode, header};
use http_body_util::BodyExt as _;
use kubesup_os::metrics::Metrics;
use kubesup_service::snapshot::Snapshot;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use super::auth::Access;
use super::client::Peer;
use super::connection_limit::ConnectionLimits;
use super::status::{WatchAge, Watches};
use super::telemetry::MeteredRouter;
pub(super) use super::test_support::fixture;
use super::test_support::pod_watch;
use super::tls::Tls;
use super::{Gateway, Loopback, Redaction, serve};

/// A router that serves one snapshot.
struct TestRouter {
    router: MeteredRouter,
    snapshots: watch::Sender<Snapshot>,
}

/// A fully read response.
#[derive(Debug, Clone, PartialEq, Eq)]
struct TestResponse {
    status: StatusCode,
    content_type: Option<String>,
    allow: Option<String>,
    headers: http::HeaderMap,
    body: Bytes,
}

impl TestRouter {
    fn new(snapshot: Snapshot) -> TestRouter {
        TestRouter::with(snapshot, None, Redaction::Plain)
    }

    fn with(snapshot: Snapshot, token: Option<&[u8]>, redaction: Redaction) -> TestRouter {
        TestRouter::build(snapshot, token, redaction, None)
    }

    /// Creates a router with `count` watches.
    fn with_watches(snapshot: Snapshot, count: usize) -> TestRouter {
        let watches = Watches::new(move || {
            let watch = |number| WatchAge {
                watch: format!("ConfigMap config-{number}"),
                resource: "configmaps",
                selector: format!("metadata.name=config-{number}"),
                age: None,
                relists: 0,
                errors: 0,
            };
            (0..count).map(watch).collect()
        });
        TestRouter::from_parts(snapshot, None, Redaction::Plain, None, watches)
    }

    /// Creates the router for a listener at `address`.
    fn at(snapshot: Snapshot, address: &str) -> TestRouter {
        let address = address.parse().expect("an address");
        TestRouter::build(snapshot, None, Redaction::Plain, Some(address))
    }

    fn build(
        snapshot: Snapshot,
        token: Option<&[u8]>,
        redaction: Redaction,
        at: Option<SocketAddr>,
    ) -> TestRouter {
        TestRouter::from_parts(snapshot, token, redaction, at, pod_watch())
    }

    fn from_parts(
        snapshot: Snapshot,
        token: Option<&[u8]>,
        redaction: Redaction,
        at: Option<SocketAddr>,
        watches: Watches,
    ) -> TestRouter {
        let (snapshots, readers) = watch::channel(snapshot);
        let gateway = Gateway {
            pod: "shop/demo-0".into(),
            snapshots: readers,
            metrics: Metrics::new(),
            watches,
            access: token.and_then(|token| Access::with_token(token).expect("usable")),
            redaction,
            loopback: Loopback::FromPod,
            tls: None,
        };
        TestRouter {
            router: gateway
                .into_parts(at, ConnectionLimits::of_this_process())
                .0,
            snapshots,
        }
    }

    /// Sends a request as a client on localhost, unless the request specifies its origin.
    async fn send(&self, mut request: Request<Body>) -> TestResponse {
        request.extensions_mut().get_or_insert(Peer::Localhost);
        let response = self
            .router
            .clone()
            .oneshot(request)
            .await
            .expect("a response");
        let text = |name| {
            let value = response.headers().get(name)?;
            Some(value.to_str().expect("text").to_owned())
        };
        TestResponse {
            status: response.status(),
            content_type: text(header::CONTENT_TYPE),
            allow: text(header::ALLOW),
            headers: response.headers().clone(),
            body: response
                .into_body()
                .collect()
                .await
                .expect("a body")
                .to_bytes(),
        }
    }

    async fn call(&self, method: Method, path: &str) -> TestResponse {
        let request = Request::builder().method(method).uri(path);
        self.send(request.body(Body::empty()).expect("a request"))
            .await
    }

    async fn get(&self, path: &str) -> TestResponse {
        self.call(Method::GET, path).await
    }

    async fn get_with(&self, path: &str, authorization: &[u8]) -> TestResponse {
        let value = http::HeaderValue::from_bytes(authorization).expect("a value");
        let request = Request::get(path).header(header::AUTHORIZATION, value);
        self.send(request.body(Body::empty()).expect("a request"))
            .await
    }
}

impl TestResponse {
    fn is_empty(&self, status: u16) -> bool {
        self.status == status && self.content_type.is_none() && self.body.is_empty()
    }

    fn json(&self) -> Value {
        assert_eq!(self.content_type.as_deref(), Some("application/json"));
        serde_json::from_slice(&self.body).expect("JSON")
    }

    fn text(&self) -> &str {
        std::str::from_utf8(&self.body).expect("text")
    }
}

/// Polls until `attempt` returns a value, for up to 20 s.
async fn eventually<T>(mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let polling = async {
        loop {
            if let Some(found) = attempt().await {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let polling = tokio::time::timeout(Duration::from_secs(20), polling);
    polling.await.expect("a value within 20 s")
}

/// Serves the demo fixture on a port while `act` runs.
pub(super) async fn while_serving<T>(tls: Option<Tls>, act: impl AsyncFnOnce(u16) -> T) -> T {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let (_snapshots, readers) = watch::channel(fixture::demo().snapshot());
    let gateway = Gateway {
        pod: "shop/demo-0".into(),
        snapshots: readers,
        metrics: Metrics::new(),
        watches: Watches::new(Vec::new),
        access: None,
        loopback: Loopback::FromPod,
        redaction: Redaction::Plain,
        tls,
    };
    let shutdown = CancellationToken::new();
    let (done, ()) = tokio::join!(
        async {
            let done = act(port).await;
            shutdown.cancel();
            done
        },
        serve(listener, gateway, shutdown.clone())
    );
    done
}
