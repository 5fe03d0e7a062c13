//! Defines the HTTP routes. Habitat-compatible paths use Habitat's status codes and empty error bodies. Native paths
//! return JSON errors.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, RawQuery, State};
use axum::handler::Handler;
use axum::middleware;
use axum::routing::{MethodRouter, any, get};
use http::{HeaderMap, Method, StatusCode, Uri, header};
use kubesup_os::clock;
use kubesup_os::metrics::CONTENT_TYPE;
use kubesup_settings::private::Audience;

use super::auth::{self, Access, Detail};
use super::client::{Client, Peer};
use super::history::HistoryQuery;
use super::host::AllowedHosts;
use super::reply::{self, HttpResponse, JSON, TEXT};
use super::responses::{Document, Responses};
use super::telemetry::{MeteredRouter, OTHER, ROUTES};
use super::{page, readiness, stream};

type Shared = State<Arc<Responses>>;
/// The decoded query parameters in order, or a decoding error.
type QueryPairs = Result<Query<Vec<(String, String)>>, QueryRejection>;

pub(super) fn router(
    responses: Arc<Responses>,
    access: Option<Arc<Access>>,
    hosts: Option<AllowedHosts>,
    pod: Arc<str>,
) -> MeteredRouter {
    let mut router = Router::new()
        .route("/", resource(root))
        .route("/census", resource(census))
        .route("/metrics", resource(metrics))
        .route("/v1/status", native(status))
        .route("/v1/history", native(history))
        .route("/v1/members", native(members))
        .route("/v1/config", native(values))
        .route(stream::PATH, native(follow))
        .route("/openapi.json", native(openapi))
        .route("/livez", native(livez))
        .route("/readyz", native(readyz))
        .route("/services", any(services));
    for group in ["/services/{svc}/{group}", "/services/{svc}/{group}/{org}"] {
        for (end, part) in [
            ("", Part::Item),
            ("/config", Part::Config),
            ("/health", Part::Health),
        ] {
            let handler = move |State(responses): Shared,
                                Client(audience),
                                method: Method,
                                path: GroupPath| async move {
                service_resource(part, &responses, audience, &method, path)
            };
            router = router.route(&format!("{group}{end}"), any(handler));
        }
    }
    let metrics = Arc::new(responses.metrics.clone());
    metrics.init_routes(&ROUTES);
    metrics.init_routes(&[OTHER]);
    let mut router = router.fallback(not_found).with_state(responses);
    let requires_token = access.is_some();
    // A layer adds about 5% to each request, so add the layer only if needed.
    if let Some(access) = access {
        let auth_layer = middleware::from_fn_with_state(access, auth::authenticate);
        router = router.layer(auth_layer);
    }
    // Count outside the router, so that rejected requests are included.
    MeteredRouter {
        router,
        metrics,
        hosts,
        requires_token,
        pod,
    }
}

/// Routes a Habitat resource. All methods except GET, including HEAD, get 405 without a body.
fn resource<H, T>(handler: H) -> MethodRouter<Arc<Responses>>
where
    H: Handler<T, Arc<Responses>>,
    T: 'static,
{
    let not_allowed =
        || async { reply::not_allowed("GET", reply::empty(StatusCode::METHOD_NOT_ALLOWED)) };
    get(handler).head(not_allowed).fallback(not_allowed)
}

/// Routes a native resource, which supports GET and HEAD.
fn native<H, T>(handler: H) -> MethodRouter<Arc<Responses>>
where
    H: Handler<T, Arc<Responses>>,
    T: 'static,
{
    get(handler).fallback(|method: Method| async move {
        let problem = format!("method {method} is not allowed: the HTTP API is read-only");
        let handler = reply::error(StatusCode::METHOD_NOT_ALLOWED, &problem);
        reply::not_allowed("GET, HEAD", handler)
    })
}

async fn not_found(uri: Uri) -> HttpResponse {
    if reply::is_native(uri.path()) {
        return reply::error(StatusCode::NOT_FOUND, "path not found");
    }
    reply::empty(StatusCode::NOT_FOUND)
}

/// Always returns 200, as the probes in Habitat's manifests expect. Omits the service group for the network.
async fn root(State(responses): Shared, peer: Peer, headers: HeaderMap) -> HttpResponse {
    let accepts = accept(&headers);
    if accepts.contains("text/html") {
        return page::response();
    }
    let line = page::line(&responses.snapshot(), responses.detail_for(peer));
    reply::probe(reply::native(StatusCode::OK, TEXT, line.into()))
}

/// Always returns 200. Any response shows that the main thread is running.
async fn livez(RawQuery(query): RawQuery) -> HttpResponse {
    let body = if is_verbose(query.as_deref()) {
        "[+]ping ok\nlivez check passed\n"
    } else {
        "ok"
    };
    let body = Bytes::from_static(body.as_bytes());
    reply::probe(reply::native(StatusCode::OK, TEXT, body))
}

/// Omits the reasons for the network, because they name peers, objects and keys.
async fn readyz(
    State(responses): Shared,
    Client(audience): Client,
    RawQuery(query): RawQuery,
    peer: Peer,
) -> HttpResponse {
    let checks = readiness::checks(&responses.snapshot());
    let ready = readiness::is_ready(&checks);
    let status = if ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let body = if ready && !is_verbose(query.as_deref()) {
        "ok".to_owned()
    } else if responses.detail_for(peer) == Detail::All {
        readiness::report(&checks, audience)
    } else {
        readiness::summary(&checks)
    };
    reply::probe(reply::native(status, TEXT, body.into()))
}

fn is_verbose(query: Option<&str>) -> bool {
    query
        .unwrap_or_default()
        .split('&')
        .any(|part| part == "verbose" || part.starts_with("verbose="))
}

/// Like Habitat, returns 404 rather than 405 for methods other than GET.
async fn services(
    State(responses): Shared,
    Client(audience): Client,
    method: Method,
) -> HttpResponse {
    if method != Method::GET {
        return reply::empty(StatusCode::NOT_FOUND);
    }
    reply::document(responses.document(Document::List, audience))
}

/// Like Habitat, returns 404 if redaction is enabled.
async fn census(State(responses): Shared, Client(audience): Client) -> HttpResponse {
    if responses.is_redacted() {
        return reply::empty(StatusCode::NOT_FOUND);
    }
    reply::document(responses.document(Document::Census, audience))
}

async fn metrics(State(responses): Shared, Client(audience): Client) -> HttpResponse {
    reply::with(StatusCode::OK, CONTENT_TYPE, responses.scrape(audience))
}

fn accept(headers: &HeaderMap) -> &str {
    let accept = headers.get(header::ACCEPT);
    accept
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

/// The `OpenAPI` description, which a test generates from the response types.
const OPENAPI: &[u8] = include_bytes!("../../config/schemas/openapi.json");

async fn openapi() -> HttpResponse {
    reply::native(StatusCode::OK, JSON, Bytes::from_static(OPENAPI))
}

async fn status(
    State(responses): Shared,
    Client(audience): Client,
    headers: HeaderMap,
) -> HttpResponse {
    let audience = responses.text_audience(audience, &headers);
    reply::native(StatusCode::OK, JSON, responses.status(audience))
}

async fn history(
    State(responses): Shared,
    Client(audience): Client,
    query: QueryPairs,
    headers: HeaderMap,
) -> HttpResponse {
    let text = responses.text_audience(audience, &headers);
    let now = u64::try_from(clock::wall().as_second()).unwrap_or_default();
    let filter = match &query {
        Ok(Query(pairs)) if pairs.is_empty() && text == audience => {
            return reply::native(StatusCode::OK, JSON, responses.history(audience));
        }
        Ok(Query(pairs)) => HistoryQuery::parse(pairs, now),
        Err(error) => Err(error.to_string()),
    };
    match filter {
        Ok(filter) => reply::native(
            StatusCode::OK,
            JSON,
            responses.filtered_history(&filter, text, responses.change_detail(audience)),
        ),
        Err(problem) => reply::error(StatusCode::BAD_REQUEST, &problem),
    }
}

async fn members(State(responses): Shared) -> HttpResponse {
    reply::native(StatusCode::OK, JSON, responses.members())
}

async fn values(State(responses): Shared, Client(audience): Client) -> HttpResponse {
    reply::native(StatusCode::OK, JSON, responses.values(audience))
}

async fn follow(
    State(responses): Shared,
    Client(audience): Client,
    headers: HeaderMap,
) -> HttpResponse {
    let text = responses.text_audience(audience, &headers);
    responses
        .streams
        .open(&headers, text, responses.change_detail(audience))
}

/// The percent-decoded service group segments of a path, or an error if they are not UTF-8.
type GroupPath = Result<Path<Vec<String>>, PathRejection>;

/// The requested resource of the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Item,
    Config,
    Health,
}

/// Serves a resource of the service. Returns 400 for an invalid service group, 404 for another group, and 503 if no
/// configuration is current yet.
fn service_resource(
    part: Part,
    responses: &Responses,
    audience: Audience,
    method: &Method,
    path: GroupPath,
) -> HttpResponse {
    if method != Method::GET {
        return reply::empty(StatusCode::NOT_FOUND);
    }
    let Ok(Path(segments)) = path else {
        return reply::empty(StatusCode::BAD_REQUEST);
    };
    let is_valid_segment =
        |segment: &String| !segment.is_empty() && !segment.contains(['#', '@', '.']);
    if !segments.iter().all(is_valid_segment) {
        return reply::empty(StatusCode::BAD_REQUEST);
    }
    let Some(service) = responses.service() else {
        return reply::empty(StatusCode::SERVICE_UNAVAILABLE);
    };
    let settings = &service.settings;
    let native = [
        Some(&settings.name),
        Some(&settings.group),
        settings.org.as_ref(),
    ];
    if !segments.iter().eq(native.into_iter().flatten()) {
        return reply::empty(StatusCode::NOT_FOUND);
    }
    match part {
        Part::Item => reply::document(responses.document(Document::Item, audience)),
        Part::Config => reply::document(responses.document(Document::Config, audience)),
        Part::Health => responses.health(audience),
    }
}
