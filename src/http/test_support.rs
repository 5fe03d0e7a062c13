//! Provides snapshots and an in-memory API for tests in this crate and its dependents.
#![allow(
    missing_docs,
    clippy::missing_panics_doc,
    clippy::return_self_not_must_use,
    reason = "test code, which Clippy does not recognize behind a feature"
)]

pub mod fixture;

use std::convert::Infallible;
use std::time::Duration;

use axum::response::Response;
use http::Request;
use hyper::body::Incoming;
use kubesup_os::metrics::Metrics;
use kubesup_service::snapshot::Snapshot;
use tokio::sync::watch;
use tower::Service;

use crate::auth::Access;
use crate::connection_limit::ConnectionLimits;
use crate::status::{WatchAge, Watches};
use crate::telemetry::MeteredRouter;
use crate::{Gateway, Loopback, Redaction};

/// The HTTP API for one snapshot, without a listener.
pub struct Api {
    router: MeteredRouter,
    /// Dropping the sender would end the streaming responses.
    _snapshots: watch::Sender<Snapshot>,
}

impl Api {
    /// Returns an API that requires this bearer token.
    pub fn with_token(snapshot: Snapshot, token: &[u8]) -> Api {
        let (sender, snapshots) = watch::channel(snapshot);
        let gateway = Gateway {
            pod: "shop/demo-0".into(),
            snapshots,
            metrics: Metrics::new(),
            watches: pod_watch(),
            access: Access::with_token(token).expect("a valid token"),
            redaction: Redaction::Plain,
            loopback: Loopback::FromPod,
            tls: None,
        };
        Api {
            router: gateway
                .into_parts(None, ConnectionLimits::of_this_process())
                .0,
            _snapshots: sender,
        }
    }

    /// Returns the service for one connection.
    pub fn service(
        &self,
    ) -> impl Service<Request<Incoming>, Response = Response, Error = Infallible> + Clone + use<>
    {
        self.router.clone()
    }
}

/// Returns the status of a single watch, on this Pod.
pub(crate) fn pod_watch() -> Watches {
    Watches::new(|| {
        vec![WatchAge {
            watch: "this Pod".to_owned(),
            resource: "pods",
            selector: "metadata.name=demo-0".to_owned(),
            age: Some(Duration::from_millis(1500)),
            relists: 2,
            errors: 3,
        }]
    })
}

#[cfg(test)]
thread_local! {
    /// The CPU clock of the response cache. It is stopped by default, so that no response counts as expensive.
    pub(crate) static CPU_CLOCK: std::cell::Cell<fn() -> Duration> = std::cell::Cell::new(|| Duration::ZERO);
}

/// Reads [`CPU_CLOCK`].
#[cfg(test)]
pub(crate) fn cpu_time() -> Duration {
    CPU_CLOCK.get()()
}
