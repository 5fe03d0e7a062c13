//! Validates API server responses and limits their size.
//!
//! A login page, a redirect, a truncated document, a list of the wrong kind or an oversized body results in an error
//! that describes the response. Redirects are never followed.

mod watch_body;

use std::fmt;
use std::time::Duration;

use http::header::{ACCEPT, CONTENT_ENCODING, CONTENT_TYPE, LOCATION};
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Bytes, Incoming};
use kube::client::{Body, DynBody};
use serde::Deserialize;
use tower::BoxError;
pub(super) use watch_body::{WatchBody, WatchObserver};

use super::sanitize::sanitize;

/// Maximum size in bytes of an API server response other than a watch. All pages of a list count together.
///
/// 10,000 endpoints take 6 MB, and a larger list would use too much memory.
/// At the limit, the call fails. kubesup reports the affected watch and retries. A streaming list of ConfigMaps that a
/// label selects is exempt.
const BODY: usize = 64 << 20;
/// Maximum size in bytes of one object from the API server, in a watch event or a list by name.
///
/// An object takes at most 1.5 MiB in etcd, and at most five times as much in JSON.
/// At the limit, the watch fails. kubesup reports the affected watch and retries.
const OBJECT: usize = 8 << 20;
/// Maximum number of pages in a list from the API server.
///
/// Allows 100,000 objects at 500 per page.
/// At the limit, the watch fails, and kubesup retries.
const PAGES: u32 = 200;
/// Maximum size in bytes of an error response body. A larger body is discarded.
///
/// A `Status` is short, but proxies can send whole HTML pages.
const ERROR_BODY: usize = 64 << 10;
/// Number of characters of an invalid response to include in the error.
///
/// Enough to recognize a login page.
const PREVIEW: usize = 60;

/// An invalid API server response. The message continues the phrase "the response from SERVER".
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub(super) enum InvalidResponse {
    /// The response does not match the request.
    #[error("is invalid: {0}")]
    Unexpected(String),
    /// The response exceeds a size limit.
    #[error("is too large: {what} exceeds {}", Size(*.bound))]
    TooLarge {
        /// The oversized part, such as a list or a watch event.
        what: &'static str,
        /// The limit in bytes.
        bound: usize,
    },
    /// A list has too many pages.
    #[error("is too large: a list exceeds {PAGES} pages")]
    TooManyPages,
    /// The body did not arrive completely in time.
    #[error("was incomplete after {} s", .0.as_secs_f32())]
    TooSlow(Duration),
    /// A watch ended immediately after it started.
    #[error("ended immediately: the watch lasted {} ms", .0.as_millis())]
    EndedImmediately(Duration),
}

/// A byte count, displayed in KiB or MiB.
struct Size(usize);

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            mebi if mebi >= 1 << 20 => write!(f, "{} MiB", mebi >> 20),
            kibi => write!(f, "{} KiB", kibi >> 10),
        }
    }
}

fn unexpected(what: impl Into<String>) -> InvalidResponse {
    InvalidResponse::Unexpected(what.into())
}

/// The kind of request, which determines how the response is validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestKind {
    /// A watch.
    Watch,
    /// A list.
    List {
        /// The expected `kind` of the response.
        kind: &'static str,
        /// The size limit in bytes.
        bound: usize,
        /// Whether this is a page after the first.
        continued: bool,
        /// Whether errors may quote the response and the parser error.
        may_quote: bool,
    },
    /// Any other request.
    Other,
}

/// The list kinds that kubesup requests, by last path segment.
const LISTS: [(&str, &str); 6] = [
    ("/pods", "PodList"),
    ("/endpointslices", "EndpointSliceList"),
    ("/configmaps", "ConfigMapList"),
    ("/secrets", "SecretList"),
    ("/services", "ServiceList"),
    ("/leases", "LeaseList"),
];
/// The `kind` of a metadata-only list of any resource.
const METADATA_LIST: &str = "PartialObjectMetadataList";

impl RequestKind {
    pub(super) fn of<B>(request: &Request<B>) -> RequestKind {
        let uri = request.uri();
        let query = uri.query().unwrap_or_default();
        if query.split('&').any(|pair| pair == "watch=true") {
            return RequestKind::Watch;
        }
        let listed = LISTS.iter().find(|(path, _)| uri.path().ends_with(path));
        let Some((path, kind)) = listed.filter(|_| *request.method() == Method::GET) else {
            return RequestKind::Other;
        };
        let metadata = request.headers().get(ACCEPT);
        let metadata = metadata.and_then(|accept| accept.to_str().ok());
        let metadata = metadata.is_some_and(|accept| accept.contains(METADATA_LIST));
        RequestKind::List {
            kind: if metadata { METADATA_LIST } else { kind },
            bound: if query.contains("fieldSelector=metadata.name") {
                OBJECT
            } else {
                BODY
            },
            continued: query.split('&').any(|pair| pair.starts_with("continue=")),
            may_quote: *path != "/secrets",
        }
    }
}

/// Checks the headers of a successful response for an unexpected content type or encoding.
pub(super) fn check_headers(
    request_kind: RequestKind,
    status: StatusCode,
    headers: &HeaderMap,
) -> Result<(), InvalidResponse> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    if let Some(encoding) = text(CONTENT_ENCODING).filter(|encoding| *encoding != "identity") {
        let encoding = sanitize(encoding);
        return Err(unexpected(format!(
            "unexpected Content-Encoding {encoding}"
        )));
    }
    let Some(kind) = text(CONTENT_TYPE) else {
        return Ok(());
    };
    let essence = kind.split(';').next().unwrap_or_default().trim();
    let wrong = match request_kind {
        RequestKind::Other => essence == "text/html",
        RequestKind::Watch | RequestKind::List { .. } => essence != "application/json",
    };
    if wrong {
        let (status, kind) = (status.as_u16(), sanitize(kind));
        return Err(unexpected(format!("{status} with {kind} instead of JSON")));
    }
    Ok(())
}

/// The top-level fields of a list.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListHeader {
    #[serde(default)]
    kind: String,
    #[serde(default)]
    message: Option<String>,
    #[serde(default)]
    metadata: Metadata,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    #[serde(default)]
    resource_version: Option<String>,
}

/// A complete list response.
#[derive(Debug)]
pub(super) struct List {
    /// The response body.
    pub(super) body: Bytes,
    /// The `resourceVersion` of the list.
    pub(super) version: String,
}

/// Reads a list of at most `bound` bytes and checks its kind. An empty list of another kind would otherwise look like a
/// deletion of this Pod.
pub(super) async fn list(
    body: Incoming,
    kind: &'static str,
    bound: usize,
    may_quote: bool,
    time_limit: Duration,
) -> Result<List, BoxError> {
    let body = read_body(body, "a list", bound, time_limit).await?;
    let head = serde_json::from_slice::<ListHeader>(&body).map_err(|error| {
        unexpected(if may_quote {
            format!("{} ({})", sanitize(&error.to_string()), preview(&body))
        } else {
            "the body is not valid JSON".to_owned()
        })
    })?;
    if head.kind != kind {
        let actual = match head.kind.as_str() {
            "" => "an object without a kind".to_owned(),
            actual => format!("a {}", sanitize(actual)),
        };
        let message = head.message.filter(|_| may_quote);
        let message = message.map(|message| format!(" ({})", sanitize(&message)));
        let message = message.unwrap_or_default();
        return Err(unexpected(format!("got {actual}{message} instead of {kind}")).into());
    }
    Ok(List {
        body,
        version: head.metadata.resource_version.unwrap_or_default(),
    })
}

fn preview(body: &[u8]) -> String {
    if body.is_empty() {
        return "the body is empty".to_owned();
    }
    let head = body.get(..4 * PREVIEW).unwrap_or(body);
    let text = String::from_utf8_lossy(head);
    let text: String = text.trim_start().chars().take(PREVIEW).collect();
    format!("the body starts with {}", sanitize(&text))
}

async fn read_body(
    body: Incoming,
    what: &'static str,
    bound: usize,
    time_limit: Duration,
) -> Result<Bytes, BoxError> {
    let collected = Limited::new(body, bound).collect();
    match tokio::time::timeout(time_limit, collected).await {
        Ok(Ok(collected)) => Ok(collected.to_bytes()),
        Ok(Err(error)) if error.is::<http_body_util::LengthLimitError>() => {
            Err(InvalidResponse::TooLarge { what, bound }.into())
        }
        Ok(Err(error)) => Err(error),
        Err(_elapsed) => Err(InvalidResponse::TooSlow(time_limit).into()),
    }
}

/// Limits the size of a response body that is neither a list nor a watch.
pub(super) fn bounded(body: Incoming) -> Box<DynBody> {
    let limited = Limited::new(body, BODY).map_err(|error| {
        if error.is::<http_body_util::LengthLimitError>() {
            let (what, bound) = ("it", BODY);
            InvalidResponse::TooLarge { what, bound }.into()
        } else {
            error
        }
    });
    Box::new(limited)
}

/// Creates a body from bytes.
pub(super) fn body_from(bytes: Bytes) -> Box<DynBody> {
    Box::new(Full::new(bytes).map_err(|never| match never {}))
}

/// Converts an error response to a `Status` with the HTTP status code and a sanitized, truncated message.
///
/// Fails for other statuses, such as redirects. Following a redirect would send the token to another server.
pub(super) async fn error_response(
    response: Response<Incoming>,
    time_limit: Duration,
) -> Result<Response<Box<DynBody>>, BoxError> {
    let (parts, body) = response.into_parts();
    let status = parts.status;
    if !status.is_client_error() && !status.is_server_error() {
        let reason = status.canonical_reason().unwrap_or_default().to_lowercase();
        let to = parts.headers.get(LOCATION);
        let to = to.map(|to| format!(" to {}", sanitize(&String::from_utf8_lossy(to.as_bytes()))));
        let (code, to) = (status.as_u16(), to.unwrap_or_default());
        return Err(unexpected(format!("unexpected status {code} {reason}{to}")).into());
    }
    let (message, reason) = match read_body(body, "the error body", ERROR_BODY, time_limit).await {
        Ok(body) => match serde_json::from_slice::<ErrorStatus>(&body) {
            Ok(error_response) => (
                sanitize(&error_response.message),
                sanitize(&error_response.reason),
            ),
            Err(_no_status) => (sanitize(&String::from_utf8_lossy(&body)), String::new()),
        },
        Err(error) => (format!("the response {error}"), String::new()),
    };
    Ok(status_response(status, &message, &reason))
}

#[derive(Debug, Deserialize)]
struct ErrorStatus {
    #[serde(default)]
    message: String,
    #[serde(default)]
    reason: String,
}

/// Builds an error response in the API server's `Status` format.
pub(super) fn status_response(
    code: StatusCode,
    message: &str,
    reason: &str,
) -> Response<Box<DynBody>> {
    let status = serde_json::json!({
        "apiVersion": "v1", "kind": "Status", "metadata": {}, "status": "Failure",
        "code": code.as_u16(), "message": message, "reason": reason,
    });
    let mut response = Response::new(body_from(Bytes::from(status.to_string())));
    *response.status_mut() = code;
    response
}

/// Builds a request that returns the server's current `resourceVersion`: a metadata-only list with the watch's
/// selectors and `limit=1`.
pub(super) fn probe(watch: &http::request::Parts) -> Option<Request<Body>> {
    let query = watch.uri.query().unwrap_or_default();
    let selectors = query
        .split('&')
        .filter(|pair| pair.starts_with("fieldSelector=") || pair.starts_with("labelSelector="));
    let query: Vec<&str> = std::iter::once("limit=1").chain(selectors).collect();
    let uri = format!("{}?{}", watch.uri.path(), query.join("&"));
    let mut uri = uri.parse::<http::Uri>().ok()?.into_parts();
    uri.scheme.clone_from(&watch.uri.scheme().cloned());
    uri.authority.clone_from(&watch.uri.authority().cloned());
    let mut request = Request::new(Body::empty());
    *request.uri_mut() = http::Uri::from_parts(uri).ok()?;
    *request.headers_mut() = watch.headers.clone();
    let metadata = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";
    let metadata = http::HeaderValue::from_static(metadata);
    request.headers_mut().insert(ACCEPT, metadata);
    Some(request)
}

/// The page count and total size of a list in progress.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Pages {
    pages: u32,
    bytes: usize,
}

impl Pages {
    /// Adds a page. Starts a new list unless `continued` is true.
    pub(super) fn add(&mut self, continued: bool, bytes: usize) -> Result<(), InvalidResponse> {
        if !continued {
            *self = Pages::default();
        }
        self.pages += 1;
        if self.pages > PAGES {
            return Err(InvalidResponse::TooManyPages);
        }
        self.grow(bytes)
    }

    /// Adds bytes to the last page.
    pub(super) fn grow(&mut self, bytes: usize) -> Result<(), InvalidResponse> {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes > BODY {
            let (what, bound) = ("a list", BODY);
            return Err(InvalidResponse::TooLarge { what, bound });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request_kind(uri: &str) -> RequestKind {
        RequestKind::of(&Request::get(uri).body(()).unwrap())
    }

    #[test]
    fn classifies_request_by_method_path_and_query() {
        let list = |kind, bound, continued, may_quote| RequestKind::List {
            kind,
            bound,
            continued,
            may_quote,
        };
        for (uri, expected) in [
            (
                "/api/v1/namespaces/shop/pods?&watch=true&timeoutSeconds=290",
                RequestKind::Watch,
            ),
            (
                "/api/v1/namespaces/shop/pods?&limit=500",
                list("PodList", BODY, false, true),
            ),
            (
                "/api/v1/namespaces/shop/secrets?fieldSelector=metadata.name%3Dx&limit=500",
                list("SecretList", OBJECT, false, false),
            ),
            (
                "/api/v1/namespaces/shop/pods?labelSelector=watch=trueish",
                list("PodList", BODY, false, true),
            ),
            (
                "/apis/x/leases?limit=500&continue=abc",
                list("LeaseList", BODY, true, true),
            ),
            (
                "/api/v1/namespaces/watch=true/pods/web-0",
                RequestKind::Other,
            ),
            ("/version", RequestKind::Other),
        ] {
            assert_eq!(request_kind(uri), expected, "{uri}");
        }
        let post = Request::post("/api/v1/namespaces/shop/pods")
            .body(())
            .unwrap();
        assert_eq!(RequestKind::of(&post), RequestKind::Other);
    }

    #[test]
    fn rejects_unexpected_content_type_and_encoding() {
        let head = |request_kind, name: http::HeaderName, value: &'static str| {
            let headers = HeaderMap::from_iter([(name, http::HeaderValue::from_static(value))]);
            check_headers(request_kind, StatusCode::OK, &headers)
                .map_err(|invalid| invalid.to_string())
        };
        assert_eq!(
            head(
                RequestKind::Watch,
                CONTENT_TYPE,
                "application/json;stream=watch"
            ),
            Ok(())
        );
        assert_eq!(head(RequestKind::Other, CONTENT_TYPE, "text/plain"), Ok(()));
        assert_eq!(
            head(RequestKind::Other, CONTENT_ENCODING, "identity"),
            Ok(())
        );
        let page = Err("is invalid: 200 with text/html; charset=utf-8 instead of JSON".to_owned());
        for request_kind in [RequestKind::Watch, RequestKind::Other] {
            assert_eq!(
                head(request_kind, CONTENT_TYPE, "text/html; charset=utf-8"),
                page
            );
        }
        let encoding = Err("is invalid: unexpected Content-Encoding gzip".to_owned());
        assert_eq!(head(RequestKind::Watch, CONTENT_ENCODING, "gzip"), encoding);
    }

    #[test]
    fn list_is_limited_in_pages_and_bytes() {
        let mut pages = Pages::default();
        for page in 0..PAGES {
            assert_eq!(pages.add(page > 0, 1), Ok(()));
        }
        assert_eq!(pages.add(true, 1), Err(InvalidResponse::TooManyPages));
        assert_eq!(pages.add(false, BODY), Ok(()));
        let error = pages.add(true, 1).unwrap_err();
        assert_eq!(error.to_string(), "is too large: a list exceeds 64 MiB");
    }

    #[test]
    fn probe_reuses_watch_selectors_and_credentials() {
        let watch = Request::get("http://api:443/api/v1/namespaces/shop/pods?&fieldSelector=metadata.name%3Dweb-0&watch=true&resourceVersion=107")
            .header("authorization", "Bearer x")
            .body(())
            .unwrap();
        let (parts, ()) = watch.into_parts();
        let probe = probe(&parts).unwrap();
        let expected = "http://api:443/api/v1/namespaces/shop/pods?limit=1&fieldSelector=metadata.name%3Dweb-0";
        assert_eq!(probe.uri().to_string(), expected);
        assert_eq!(probe.headers()["authorization"], "Bearer x");
        let RequestKind::List { kind, bound, .. } = RequestKind::of(&probe) else {
            panic!("not a list request");
        };
        assert_eq!((kind, bound), (METADATA_LIST, OBJECT));
    }
}
