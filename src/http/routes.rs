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

use super::access::{self, Access, Shown};
use super::answers::{Answers, Document};
use super::history::Wanted;
use super::host::Hosts;
use super::reply::{self, Answer, JSON, TEXT};
use super::telemetry::{Counted, OTHER, ROUTES};
use super::{page, readiness, stream};
use kubesup_os::clock;
use kubesup_os::metrics::text::Format;

type Shared = State<Arc<Answers>>;
/// The decoded query parameters in order, or a decoding error.
type QueryPairs = Result<Query<Vec<(String, String)>>, QueryRejection>;

pub(super) fn router(
    answers: Arc<Answers>,
    access: Option<Arc<Access>>,
    hosts: Option<Hosts>,
) -> Counted {
    let mut router = Router::new()
        .route("/", resource(root))
        .route("/census", resource(census))
        .route("/butterfly", resource(butterfly))
        .route("/metrics", resource(metrics))
        .route("/v1/status", own(status))
        .route("/v1/history", own(history))
        .route("/v1/members", own(members))
        .route("/v1/config", own(values))
        .route(stream::PATH, own(follow))
        .route("/openapi.json", own(openapi))
        .route("/livez", own(livez))
        .route("/readyz", own(readyz))
        .route("/services", any(services));
    for group in ["/services/{svc}/{group}", "/services/{svc}/{group}/{org}"] {
        for (end, part) in [
            ("", Part::Item),
            ("/config", Part::Config),
            ("/health", Part::Health),
        ] {
            let answer = move |State(answers): Shared, method: Method, path: GroupPath| async move {
                of_service(part, &answers, &method, path)
            };
            router = router.route(&format!("{group}{end}"), any(answer));
        }
    }
    let metrics = Arc::new(answers.metrics.clone());
    metrics.serves(&ROUTES);
    metrics.serves(&[OTHER]);
    let mut router = router.fallback(nowhere).with_state(answers);
    // A layer adds about 5% to each request, so add the layer only if needed.
    if let Some(access) = access {
        let gate = middleware::from_fn_with_state(access, access::gate);
        router = router.layer(gate);
    }
    // Count outside the router, so that rejected requests are included.
    Counted {
        router,
        metrics,
        hosts,
    }
}

/// Routes a Habitat resource. All methods except GET, including HEAD, get 405 without a body.
fn resource<H, T>(answer: H) -> MethodRouter<Arc<Answers>>
where
    H: Handler<T, Arc<Answers>>,
    T: 'static,
{
    let not_allowed =
        || async { reply::not_allowed("GET", reply::empty(StatusCode::METHOD_NOT_ALLOWED)) };
    get(answer).head(not_allowed).fallback(not_allowed)
}

/// Routes a native resource, which supports GET and HEAD.
fn own<H, T>(answer: H) -> MethodRouter<Arc<Answers>>
where
    H: Handler<T, Arc<Answers>>,
    T: 'static,
{
    get(answer).fallback(|method: Method| async move {
        let problem = format!("method {method} is not allowed: the HTTP API is read-only");
        let answer = reply::error(StatusCode::METHOD_NOT_ALLOWED, &problem);
        reply::not_allowed("GET, HEAD", answer)
    })
}

async fn nowhere(uri: Uri) -> Answer {
    if reply::is_own(uri.path()) {
        return reply::error(StatusCode::NOT_FOUND, "path not found");
    }
    reply::empty(StatusCode::NOT_FOUND)
}

/// Always returns 200, as the probes in Habitat's manifests expect. Omits the service group without the token.
async fn root(State(answers): Shared, headers: HeaderMap) -> Answer {
    let accepts = accept(&headers);
    if accepts.contains("text/html") {
        return page::answer();
    }
    let line = page::line(&answers.snapshot(), answers.shown_to(&headers));
    reply::probe(reply::own(StatusCode::OK, TEXT, line.into()))
}

/// Always returns 200. Any response shows that the main thread is running.
async fn livez(RawQuery(query): RawQuery) -> Answer {
    let body = if is_verbose(query.as_deref()) {
        "[+]ping ok\nlivez check passed\n"
    } else {
        "ok"
    };
    let body = Bytes::from_static(body.as_bytes());
    reply::probe(reply::own(StatusCode::OK, TEXT, body))
}

/// Omits the reasons without the token, because they name peers, objects and keys.
async fn readyz(State(answers): Shared, RawQuery(query): RawQuery, headers: HeaderMap) -> Answer {
    let checks = readiness::checks(&answers.snapshot());
    let ready = readiness::is_ready(&checks);
    let status = if ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let body = if ready && !is_verbose(query.as_deref()) {
        "ok".to_owned()
    } else if answers.shown_to(&headers) == Shown::All {
        readiness::report(&checks)
    } else {
        readiness::verdict(&checks)
    };
    reply::probe(reply::own(status, TEXT, body.into()))
}

fn is_verbose(query: Option<&str>) -> bool {
    query
        .unwrap_or_default()
        .split('&')
        .any(|part| part == "verbose" || part.starts_with("verbose="))
}

/// Like Habitat, returns 404 rather than 405 for methods other than GET.
async fn services(State(answers): Shared, method: Method) -> Answer {
    if method != Method::GET {
        return reply::empty(StatusCode::NOT_FOUND);
    }
    reply::document(answers.document(Document::List))
}

async fn census(State(answers): Shared) -> Answer {
    ring_view(&answers, Document::Census)
}

async fn butterfly(State(answers): Shared) -> Answer {
    ring_view(&answers, Document::Butterfly)
}

/// Returns `OpenMetrics` if the client accepts that format, and the Prometheus text format otherwise.
async fn metrics(State(answers): Shared, headers: HeaderMap) -> Answer {
    let format = Format::accepted(accept(&headers));
    reply::with(
        StatusCode::OK,
        format.content_type(),
        answers.scrape(format),
    )
}

fn accept(headers: &HeaderMap) -> &str {
    let accept = headers.get(header::ACCEPT);
    accept
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

/// The `OpenAPI` description, which a test generates from the response types.
const OPENAPI: &[u8] = include_bytes!("../../config/schemas/openapi.json");

async fn openapi() -> Answer {
    reply::own(StatusCode::OK, JSON, Bytes::from_static(OPENAPI))
}

async fn status(State(answers): Shared) -> Answer {
    reply::own(StatusCode::OK, JSON, answers.status())
}

async fn history(State(answers): Shared, query: QueryPairs) -> Answer {
    let now = u64::try_from(clock::wall().as_second()).unwrap_or_default();
    let wanted = match &query {
        Ok(Query(pairs)) if pairs.is_empty() => {
            return reply::own(StatusCode::OK, JSON, answers.history());
        }
        Ok(Query(pairs)) => Wanted::parse(pairs, now),
        Err(error) => Err(error.to_string()),
    };
    match wanted {
        Ok(wanted) => reply::own(StatusCode::OK, JSON, answers.history_of(&wanted)),
        Err(problem) => reply::error(StatusCode::BAD_REQUEST, &problem),
    }
}

async fn members(State(answers): Shared) -> Answer {
    reply::own(StatusCode::OK, JSON, answers.members())
}

async fn values(State(answers): Shared) -> Answer {
    reply::own(StatusCode::OK, JSON, answers.values())
}

async fn follow(State(answers): Shared, headers: HeaderMap) -> Answer {
    answers.streams.open(&headers)
}

/// Serves group-wide data. Like Habitat, returns 404 if redaction is enabled.
fn ring_view(answers: &Answers, document: Document) -> Answer {
    if answers.is_redacted() {
        return reply::empty(StatusCode::NOT_FOUND);
    }
    reply::document(answers.document(document))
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
fn of_service(part: Part, answers: &Answers, method: &Method, path: GroupPath) -> Answer {
    if method != Method::GET {
        return reply::empty(StatusCode::NOT_FOUND);
    }
    let Ok(Path(words)) = path else {
        return reply::empty(StatusCode::BAD_REQUEST);
    };
    let is_word = |word: &String| !word.is_empty() && !word.contains(['#', '@', '.']);
    if !words.iter().all(is_word) {
        return reply::empty(StatusCode::BAD_REQUEST);
    }
    let Some(service) = answers.service() else {
        return reply::empty(StatusCode::SERVICE_UNAVAILABLE);
    };
    let settings = &service.settings;
    let own = [
        Some(&settings.name),
        Some(&settings.group),
        settings.org.as_ref(),
    ];
    if !words.iter().eq(own.into_iter().flatten()) {
        return reply::empty(StatusCode::NOT_FOUND);
    }
    match part {
        Part::Item => reply::document(answers.document(Document::Item)),
        Part::Config => reply::document(answers.document(Document::Config)),
        Part::Health => answers.health(),
    }
}
