//! Observes the requests of one kube watcher, and fails a request that would resume the watch after an interruption.
//!
//! When a stream ends, kube's watcher resumes from the last `resourceVersion` without an error, even if the connection
//! was cut. After an etcd restore, that version is in the future. The API server accepts the watch, but sends nothing
//! until it reaches the version (observed with Kubernetes 1.37), so the watch looks healthy and misses every change.
//!
//! A restore requires a restart of the API server. A watch therefore resumes only if both conditions hold:
//!
//! - The previous stream lasted for the requested time. This also detects a restart behind an HTTP proxy.
//! - The response arrives on the HTTP/2 connection that served the list.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::{Request, Response, Version};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::HttpInfo;
use kube::Client;
use kube::client::{Body, DynBody};
use tokio::sync::Notify;
use tokio::time::Instant;
use tower::BoxError;

use crate::client::Connection;
use crate::freshness::Recorder;
use crate::retry_after;
use crate::transport::Transport;

/// The part of the requested duration that a complete watch lasts, which allows for a faster clock on the server.
const COMPLETE: f64 = 0.99;

/// The reason why a watch cannot resume.
#[derive(Debug, thiserror::Error)]
enum Interrupted {
    #[error("the watch ended early")]
    EndedEarly,
    #[error("the connection was replaced")]
    Reconnected,
}

/// The requests of one kube watcher: a list, and then one watch after another.
pub(super) struct Session {
    /// The `timeoutSeconds` of each watch request.
    watch_duration: Duration,
    recorder: Recorder,
    /// The lock is never held across an await.
    history: Mutex<History>,
    established: Notify,
}

#[derive(Default)]
struct History {
    /// When the last watch was requested.
    watch_requested: Option<Instant>,
    /// The local address of the HTTP/2 connection.
    connection: Option<SocketAddr>,
    /// The `Retry-After` header of the last error response, which kube's errors omit.
    retry_after: Duration,
}

impl Session {
    pub(super) fn new(watch_duration: Duration, recorder: Recorder) -> Arc<Session> {
        Arc::new(Session {
            watch_duration,
            recorder,
            history: Mutex::default(),
            established: Notify::new(),
        })
    }

    /// Returns the client for the watcher.
    pub(super) fn client(self: &Arc<Self>, connection: &Connection) -> Client {
        let session = Arc::clone(self);
        connection
            .client_with(move |transport, request| Arc::clone(&session).send(transport, request))
    }

    /// Waits until the server accepts a watch request. kube's watcher has no event for this. Cancel-safe.
    pub(super) async fn established(&self) {
        self.established.notified().await;
    }

    /// Returns the delay that the server requested with its last error response, or zero.
    pub(super) fn retry_after(&self) -> Duration {
        self.history().retry_after
    }

    async fn send(
        self: Arc<Self>,
        transport: Transport,
        request: Request<Body>,
    ) -> Result<Response<Box<DynBody>>, BoxError> {
        let query = request.uri().query().unwrap_or_default();
        let is_watch = query.split('&').any(|pair| pair == "watch=true");
        if is_watch {
            self.begin_watch()?;
        }
        let response = transport.send(request).await?;
        if !response.status().is_success() {
            self.history().retry_after = retry_after::of_response(&response).unwrap_or_default();
            return Ok(response.map(|body| Box::new(body.map_err(BoxError::from)) as _));
        }
        self.check_connection(&response)?;
        self.recorder.record_contact();
        if is_watch {
            self.established.notify_one();
        }
        // Bookmarks count as contact, but kube's watcher does not yield them.
        let recorder = self.recorder.clone();
        Ok(response.map(|body| {
            let body = body.map_frame(move |frame| {
                recorder.record_contact();
                frame
            });
            Box::new(body.map_err(BoxError::from)) as _
        }))
    }

    /// Records a watch request. Fails if the previous watch ended early.
    fn begin_watch(&self) -> Result<(), Interrupted> {
        let previous = self.history().watch_requested.replace(Instant::now());
        let complete = self.watch_duration.mul_f64(COMPLETE);
        match previous {
            Some(requested) if requested.elapsed() < complete => Err(Interrupted::EndedEarly),
            _ => Ok(()),
        }
    }

    /// Records the connection of a response. Fails if the previous response used another connection.
    fn check_connection(&self, response: &Response<Incoming>) -> Result<(), Interrupted> {
        // With HTTP/1.1, a request takes any idle connection.
        if response.version() != Version::HTTP_2 {
            return Ok(());
        }
        let current = response.extensions().get().map(HttpInfo::local_addr);
        let previous = std::mem::replace(&mut self.history().connection, current);
        if previous.is_some() && previous != current {
            return Err(Interrupted::Reconnected);
        }
        Ok(())
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
