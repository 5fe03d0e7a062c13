//! Routes that are available only on the control socket: control requests, the program's recent output and the
//! configuration document.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{RawQuery, State};
use axum::routing::{get, post};
use futures::stream;
use http::{Method, StatusCode, header};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use super::answers::Answers;
use super::reply::{self, JSON, TEXT};
use kubesup_common::signal;
use kubesup_lifecycle::order::{Answer, Order, OrderOutcome};
use kubesup_os::outlet;
use kubesup_render::package::{layers, show};
use kubesup_service::snapshot::Service;

/// A control request and the channel for its response.
pub type Ordered = (Order, oneshot::Sender<Answer>);

/// The path of the logs endpoint.
pub(super) const LOGS: &str = "/v1/logs";

/// How long a control request, such as `kubesup restart`, waits for its result.
///
/// Rationale: the program can use its whole grace period to stop, and the `init` hook can be slow.
/// At the limit: kubesup responds with 202. The operation continues, and the history records the result.
const LONGEST: Duration = Duration::from_secs(600);

/// Stack size in bytes of the thread that merges configuration documents.
///
/// Rationale: the same as for the render thread.
const STACK: usize = 8 * 1024 * 1024;

/// Maximum number of clients that follow the program's output at the same time.
///
/// Rationale: each client uses a file descriptor, and child processes also need descriptors.
/// At the limit: further clients get a 503 response.
const FOLLOWERS: usize = 8;

struct Desk {
    answers: Arc<Answers>,
    orders: mpsc::Sender<Ordered>,
    /// Allows one configuration request at a time.
    explains: Arc<Semaphore>,
    /// Limits the clients that follow the output.
    follows: Arc<Semaphore>,
}

type Shared = State<Arc<Desk>>;

pub(super) fn routes(answers: Arc<Answers>, orders: mpsc::Sender<Ordered>) -> Router {
    let act = |order: Order| {
        let acting = move |State(desk): Shared| async move { act(&desk, order).await };
        post(acting).fallback(only_post)
    };
    Router::new()
        .route("/v1/restart", act(Order::Restart))
        .route("/v1/reconfigure", act(Order::Reconfigure))
        .route("/v1/health-check", act(Order::HealthCheck))
        .route("/v1/signal", post(send_signal).fallback(only_post))
        .route("/v1/config/document", get(config))
        .route(LOGS, get(logs))
        .with_state(Arc::new(Desk {
            answers,
            orders,
            explains: Arc::new(Semaphore::new(1)),
            follows: Arc::new(Semaphore::new(FOLLOWERS)),
        }))
}

async fn only_post(method: Method) -> reply::Answer {
    let problem = format!("method {method} is not allowed: use POST");
    let answer = reply::error(StatusCode::METHOD_NOT_ALLOWED, &problem);
    reply::not_allowed("POST", answer)
}

/// Returns a query parameter. The supported values need no percent-decoding.
fn value<'q>(query: Option<&'q str>, key: &str) -> Option<&'q str> {
    let mut pairs = query.unwrap_or_default().split('&');
    pairs.find_map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        (name == key).then_some(value)
    })
}

/// Returns whether the query requests a streaming response.
pub(super) fn follows(query: Option<&str>) -> bool {
    value(query, "follow").is_some()
}

async fn send_signal(State(desk): Shared, RawQuery(query): RawQuery) -> reply::Answer {
    match value(query.as_deref(), "signal").and_then(signal::number) {
        Some(signal) => act(&desk, Order::Signal(signal)).await,
        None => reply::error(
            StatusCode::BAD_REQUEST,
            "missing or invalid signal: expected a request such as /v1/signal?signal=USR1",
        ),
    }
}

async fn act(desk: &Desk, order: Order) -> reply::Answer {
    let (tell, told) = oneshot::channel();
    let answer = match desk.orders.try_send((order, tell)) {
        Err(_) => Answer::new(
            OrderOutcome::Refused,
            "too many concurrent control requests; retry later",
        ),
        Ok(()) => match timeout(LONGEST, told).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Answer::new(OrderOutcome::Superseded, "kubesup has exited"),
            Err(_) => Answer::new(
                OrderOutcome::Pending,
                "still in progress; see kubesup history",
            ),
        },
    };
    let status = match answer.outcome {
        OrderOutcome::Done => StatusCode::OK,
        OrderOutcome::Pending => StatusCode::ACCEPTED,
        OrderOutcome::Failed | OrderOutcome::Refused | OrderOutcome::Superseded => {
            StatusCode::CONFLICT
        }
    };
    reply::own(status, JSON, reply::json(&answer))
}

/// Returns the program's recent output. With `follow`, also streams new output.
async fn logs(State(desk): Shared, RawQuery(query): RawQuery) -> reply::Answer {
    let recent = outlet::recent();
    let last = recent.since(None);
    if !follows(query.as_deref()) {
        return reply::own(StatusCode::OK, TEXT, last.bytes.into());
    }
    let Ok(place) = Arc::clone(&desk.follows).try_acquire_owned() else {
        let problem = format!("too many clients are following the output (limit {FOLLOWERS}); omit --follow or retry later");
        return reply::error(StatusCode::SERVICE_UNAVAILABLE, &problem);
    };
    let begin = (recent.follow(), last.end, place);
    let more = stream::unfold(begin, async |(mut grows, end, place)| {
        loop {
            let part = outlet::recent().since(Some(end));
            if part.end > end {
                let mut bytes = Vec::new();
                if part.missed > 0 {
                    bytes = format!("\n[{} bytes skipped]\n", part.missed).into_bytes();
                }
                bytes.extend(part.bytes);
                return Some((Ok(Bytes::from(bytes)), (grows, part.end, place)));
            }
            grows.changed().await.ok()?;
        }
    });
    let first = stream::iter([Ok::<_, std::convert::Infallible>(Bytes::from(last.bytes))]);
    let body = Body::from_stream(futures::StreamExt::chain(first, more));
    let mut answer = reply::own(StatusCode::OK, TEXT, Bytes::new());
    answer.headers_mut().remove(header::CONTENT_LENGTH);
    *answer.body_mut() = body;
    answer
}

/// Returns the current configuration. Merges the documents on a separate thread to avoid blocking supervision.
async fn config(State(desk): Shared, RawQuery(query): RawQuery) -> reply::Answer {
    let unavailable = |why: &str| reply::error(StatusCode::SERVICE_UNAVAILABLE, why);
    let Some(service) = desk.answers.service() else {
        return unavailable("no configuration has been accepted yet; run kubesup status for details");
    };
    let shown: fn(&layers::Layers) -> String = match value(query.as_deref(), "as") {
        Some("json") => show::json,
        Some("explained") => show::explained,
        _ => show::document,
    };
    let Ok(place) = Arc::clone(&desk.explains).acquire_owned().await else {
        return unavailable("kubesup is shutting down");
    };
    let (tell, told) = oneshot::channel();
    let thread = thread::Builder::new()
        .name("config".to_owned())
        .stack_size(STACK);
    let begun = thread.spawn(move || {
        // Hold the permit until the merge finishes, even if the client has disconnected.
        let _gone = tell.send(text(&service, shown));
        drop(place);
    });
    if let Err(error) = begun {
        return unavailable(&format!("cannot spawn a thread: {error}"));
    }
    match told.await {
        Ok(Ok(text)) => reply::own(StatusCode::OK, TEXT, text.into()),
        Ok(Err(problems)) => unavailable(&problems),
        Err(_) => unavailable("cannot merge the configuration: internal error (this is a bug in kubesup)"),
    }
}

fn text(service: &Service, shown: fn(&layers::Layers) -> String) -> Result<String, String> {
    let merged = layers::merge(&service.package, &service.world.inputs.config);
    let merged = merged.map_err(|errors| {
        let lines: Vec<String> = errors.iter().map(ToString::to_string).collect();
        lines.join("; ")
    })?;
    Ok(shown(&merged))
}
