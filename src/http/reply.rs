//! Owns the shapes of answers: bytes with a content type, nothing but a status on Habitat's paths, one JSON body for every
//! error on kubesup's own.

use axum::body::{Body, Bytes};
use http::{HeaderValue, StatusCode, header};
use serde::Serialize;

pub(super) type Answer = http::Response<Body>;

pub(super) const JSON: &str = "application/json";
pub(super) const TEXT: &str = "text/plain; charset=utf-8";
pub(super) const HTML: &str = "text/html; charset=utf-8";

/// Only a status.
pub(super) fn empty(status: StatusCode) -> Answer {
    let mut answer = http::Response::new(Body::empty());
    *answer.status_mut() = status;
    answer
}

/// A body. What it is is what we say, not what a browser guesses.
pub(super) fn with(status: StatusCode, content_type: &'static str, body: Bytes) -> Answer {
    let mut answer = http::Response::new(Body::from(body));
    *answer.status_mut() = status;
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    answer
}

/// A body on one of kubesup's own paths: it is of this moment, and a browser that shows it does nothing else with it.
pub(super) fn own(status: StatusCode, content_type: &'static str, body: Bytes) -> Answer {
    shown(
        with(status, content_type, body),
        HeaderValue::from_static(INERT),
    )
}

/// The page, with a policy of its own.
pub(super) fn page(body: Bytes, policy: HeaderValue) -> Answer {
    shown(with(StatusCode::OK, HTML, body), policy)
}

/// Nothing may be loaded, run, sent or framed.
const INERT: &str =
    "default-src 'none'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'";

fn shown(mut answer: Answer, policy: HeaderValue) -> Answer {
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, policy);
    for (name, value) in [
        // For browsers that do not know the policy's word for it.
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, NO_STORE),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    answer
}

const NO_STORE: &str = "no-store";

/// What only some may see is kept by nobody in between.
pub(super) fn not_stored(mut answer: Answer) -> Answer {
    answer
        .headers_mut()
        .insert(header::CACHE_CONTROL, HeaderValue::from_static(NO_STORE));
    answer
}

/// A probe asks once on each connection: it has its place back at once.
pub(super) fn probe(mut answer: Answer) -> Answer {
    answer
        .headers_mut()
        .insert(header::CONNECTION, HeaderValue::from_static("close"));
    answer
}

/// The document when there is one, else 503 without a body: the first complete view has not come.
pub(super) fn document(document: Option<Bytes>) -> Answer {
    match document {
        Some(bytes) => with(StatusCode::OK, JSON, bytes),
        None => empty(StatusCode::SERVICE_UNAVAILABLE),
    }
}

/// 405 with what is allowed.
pub(super) fn not_allowed(allowed: &'static str, mut answer: Answer) -> Answer {
    answer
        .headers_mut()
        .insert(header::ALLOW, HeaderValue::from_static(allowed));
    answer
}

/// Whether a path is kubesup's own, where errors have a body.
pub(super) fn is_own(path: &str) -> bool {
    path == "/v1" || path.starts_with("/v1/") || path == "/livez" || path == "/readyz"
}

/// Compact JSON. Our types have string keys only, so that they always are JSON.
pub(super) fn json<T: Serialize>(value: &T) -> Bytes {
    serde_json::to_vec(value).unwrap_or_default().into()
}

/// The one body of errors on kubesup's own paths.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct ErrorBody<'a> {
    status: u16,
    error: &'a str,
}

/// An error on one of kubesup's own paths.
pub(super) fn error(status: StatusCode, error: &str) -> Answer {
    let body = ErrorBody {
        status: status.as_u16(),
        error,
    };
    own(status, JSON, json(&body))
}
