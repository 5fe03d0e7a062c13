//! Routes that are available only on the control socket: control requests, the configuration document and the facts for
//! `kubesup probe`.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::routing::{get, post};
use http::{HeaderMap, Method, StatusCode};
use kubesup_lifecycle::control::{ControlOutcome, ControlRequest, ControlResponse};
use kubesup_render::package::{display, layers};
use kubesup_service::snapshot::CurrentConfig;
use kubesup_service::status_body::ProbeBody;
use kubesup_settings::private::Audience;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use super::reply::{self, JSON, TEXT};
use super::responses::Responses;

/// A control request and the channel for its response.
pub type ControlMessage = (ControlRequest, oneshot::Sender<ControlResponse>);

/// How long a control request, such as `kubesup restart`, waits for its result.
///
/// The program can use its whole grace period to stop, and the `init` hook can be slow.
/// At the limit, kubesup responds with 202. The operation continues, and the history records the result.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(600);

/// Stack size in bytes of the thread that merges configuration documents. Matches the render thread.
const STACK: usize = 8 * 1024 * 1024;

struct ControlState {
    responses: Arc<Responses>,
    requests: mpsc::Sender<ControlMessage>,
    /// Allows one configuration request at a time.
    merge_permit: Arc<Semaphore>,
}

type Shared = State<Arc<ControlState>>;

pub(super) fn routes(responses: Arc<Responses>, requests: mpsc::Sender<ControlMessage>) -> Router {
    let act = |request: ControlRequest| {
        let acting = move |State(state): Shared, headers: HeaderMap| async move {
            act(&state, request, &headers).await
        };
        post(acting).fallback(only_post)
    };
    Router::new()
        .route("/v1/restart", act(ControlRequest::Restart))
        .route("/v1/reconfigure", act(ControlRequest::Reconfigure))
        .route("/v1/config/document", get(config))
        .route("/v1/probe", get(probe))
        .with_state(Arc::new(ControlState {
            responses,
            requests,
            merge_permit: Arc::new(Semaphore::new(1)),
        }))
}

async fn only_post(method: Method) -> reply::HttpResponse {
    let problem = format!("method {method} is not allowed: use POST");
    let response = reply::error(StatusCode::METHOD_NOT_ALLOWED, &problem);
    reply::not_allowed("POST", response)
}

/// Returns a query parameter. The supported values need no percent-decoding.
fn value<'q>(query: Option<&'q str>, key: &str) -> Option<&'q str> {
    let mut pairs = query.unwrap_or_default().split('&');
    pairs.find_map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        (name == key).then_some(value)
    })
}

async fn act(
    state: &ControlState,
    request: ControlRequest,
    headers: &HeaderMap,
) -> reply::HttpResponse {
    let (sender, receiver) = oneshot::channel();
    let response = match state.requests.try_send((request, sender)) {
        Err(_) => ControlResponse::new(
            ControlOutcome::Refused,
            "too many concurrent control requests; retry later",
        ),
        Ok(()) => match timeout(CONTROL_TIMEOUT, receiver).await {
            Ok(Ok(response)) => response,
            Ok(Err(_)) => ControlResponse::new(ControlOutcome::Superseded, "kubesup has exited"),
            Err(_) => ControlResponse::new(
                ControlOutcome::Pending,
                "still in progress; see kubesup history",
            ),
        },
    };
    let status = match response.outcome {
        ControlOutcome::Done => StatusCode::OK,
        ControlOutcome::Pending => StatusCode::ACCEPTED,
        ControlOutcome::Failed | ControlOutcome::Refused | ControlOutcome::Superseded => {
            StatusCode::CONFLICT
        }
    };
    let audience = state.responses.text_audience(Audience::Trusted, headers);
    reply::native(status, JSON, reply::json_for(audience, &response).into())
}

/// Unlike `/v1/status`, the response is never cached, because a stale result could get the container killed.
async fn probe(State(state): Shared) -> reply::HttpResponse {
    let snapshot = state.responses.snapshot();
    let rendered = snapshot.config.as_ref().map(|it| &it.cluster_state.pod);
    let pod = rendered.or(snapshot.observed.pod.as_deref());
    let body = ProbeBody {
        planned_downtime: snapshot.has_planned_downtime,
        restart_count: snapshot.status.total_restarts,
        pod_ip: pod.and_then(|pod| pod.ip.parse().ok()),
    };
    reply::native(StatusCode::OK, JSON, reply::json(&body))
}

/// Returns the current configuration. Merges the documents on a separate thread to avoid blocking supervision.
async fn config(State(state): Shared, RawQuery(query): RawQuery) -> reply::HttpResponse {
    let unavailable = |message: &str| reply::error(StatusCode::SERVICE_UNAVAILABLE, message);
    let Some(service) = state.responses.service() else {
        return unavailable(
            "no configuration has been accepted yet; run kubesup status for details",
        );
    };
    let formatter: fn(&layers::Layers) -> String = match value(query.as_deref(), "as") {
        Some("json") => display::json,
        Some("explained") => display::explained,
        _ => display::document,
    };
    let Ok(permit) = Arc::clone(&state.merge_permit).acquire_owned().await else {
        return unavailable("kubesup is shutting down");
    };
    let (sender, receiver) = oneshot::channel();
    let thread = thread::Builder::new()
        .name("config".to_owned())
        .stack_size(STACK);
    let spawned = thread.spawn(move || {
        // Hold the permit until the merge finishes, even if the client has disconnected.
        let _receiver_dropped = sender.send(text(&service, formatter));
        drop(permit);
    });
    if let Err(error) = spawned {
        return unavailable(&format!("cannot spawn a thread: {error}"));
    }
    match receiver.await {
        Ok(Ok(text)) => reply::native(StatusCode::OK, TEXT, text.into()),
        Ok(Err(problems)) => unavailable(&problems),
        Err(_) => {
            unavailable("cannot merge the configuration: internal error (this is a bug in kubesup)")
        }
    }
}

fn text(
    service: &CurrentConfig,
    formatter: fn(&layers::Layers) -> String,
) -> Result<String, String> {
    let merged = layers::merge(&service.package, &service.cluster_state.inputs.config);
    let merged = merged.map_err(|errors| {
        let lines: Vec<String> = errors.iter().map(ToString::to_string).collect();
        lines.join("; ")
    })?;
    Ok(formatter(&merged))
}
