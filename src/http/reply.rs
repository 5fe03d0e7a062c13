//! Builds HTTP responses. Errors have an empty body on Habitat-compatible paths and a JSON body on native paths.

use axum::body::{Body, Bytes};
use http::{HeaderValue, StatusCode, header};
use kubesup_service::status_body::ErrorBody;
use kubesup_settings::private::{self, Audience};
use serde::Serialize;
use serde_json::Value;

pub(super) type HttpResponse = http::Response<Body>;

pub(super) const JSON: &str = "application/json";
pub(super) const TEXT: &str = "text/plain; charset=utf-8";
pub(super) const HTML: &str = "text/html; charset=utf-8";

/// Returns a response without a body.
pub(super) fn empty(status: StatusCode) -> HttpResponse {
    let mut response = http::Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

/// Returns a response with a body and disables content type sniffing.
pub(super) fn with(status: StatusCode, content_type: &'static str, body: Bytes) -> HttpResponse {
    let mut response = http::Response::new(Body::from(body));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    response
}

/// Returns a response for a native path, with headers that prevent caching and active content.
pub(super) fn native(status: StatusCode, content_type: &'static str, body: Bytes) -> HttpResponse {
    with_security_headers(
        with(status, content_type, body),
        HeaderValue::from_static(INERT),
    )
}

/// Returns the web page with its own Content Security Policy.
pub(super) fn page(body: Bytes, policy: HeaderValue) -> HttpResponse {
    with_security_headers(with(StatusCode::OK, HTML, body), policy)
}

/// A Content Security Policy that forbids loading, scripts, forms and framing.
const INERT: &str =
    "default-src 'none'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'";

fn with_security_headers(mut response: HttpResponse, policy: HeaderValue) -> HttpResponse {
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, policy);
    for (name, value) in [
        // For browsers that do not support `frame-ancestors`.
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, NO_STORE),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

const NO_STORE: &str = "no-store";

/// Forbids caching of an authenticated response.
pub(super) fn no_store(mut response: HttpResponse) -> HttpResponse {
    response
        .headers_mut()
        .insert(header::CACHE_CONTROL, HeaderValue::from_static(NO_STORE));
    response
}

/// Closes the connection after the response, because a probe never reuses its connection.
pub(super) fn probe(mut response: HttpResponse) -> HttpResponse {
    response
        .headers_mut()
        .insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}

/// Returns the document, or 503 without a body if no configuration is current yet.
pub(super) fn document(document: Option<Bytes>) -> HttpResponse {
    match document {
        Some(bytes) => with(StatusCode::OK, JSON, bytes),
        None => empty(StatusCode::SERVICE_UNAVAILABLE),
    }
}

/// Adds the `Allow` header to a 405 response.
pub(super) fn not_allowed(allowed: &'static str, mut response: HttpResponse) -> HttpResponse {
    response
        .headers_mut()
        .insert(header::ALLOW, HeaderValue::from_static(allowed));
    response
}

/// Returns whether the path is native to kubesup, where errors have a JSON body.
pub(super) fn is_native(path: &str) -> bool {
    path == "/v1" || path.starts_with("/v1/") || path == "/livez" || path == "/readyz"
}

/// Serializes to compact JSON that any client may read.
pub(super) fn json<T: Serialize>(value: &T) -> Bytes {
    json_for(Audience::Public, value).into()
}

/// Serializes to compact JSON for this audience. This cannot fail, because all map keys are strings.
pub(super) fn json_for<T: Serialize>(audience: Audience, value: &T) -> String {
    fn view(audience: Audience, value: &mut Value) {
        match value {
            Value::String(text) => *text = audience.view(text).into_owned(),
            Value::Array(items) => items.iter_mut().for_each(|item| view(audience, item)),
            Value::Object(map) => map.values_mut().for_each(|item| view(audience, item)),
            _ => {}
        }
    }
    let text = serde_json::to_string(value).unwrap_or_default();
    if !private::is_marked(&text) {
        return text;
    }
    let mut value = serde_json::to_value(value).unwrap_or_default();
    view(audience, &mut value);
    value.to_string()
}

/// Returns a JSON error response for a native path.
pub(super) fn error(status: StatusCode, error: &str) -> HttpResponse {
    let body = ErrorBody {
        status: status.as_u16(),
        error: error.to_owned(),
    };
    native(status, JSON, json(&body))
}
