//! Sends a single HTTP request over an existing connection and streams the response.

use std::time::Duration;

use http::{Method, Request, StatusCode, header};
use hyper::body::Bytes;
use kubesup_os::http_client;
use kubesup_service::status_body::{ErrorBody, POD_HEADER, PROTECT_SECRETS_HEADER};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use super::disclosure::Disclosure;
use crate::commands::failure::Failure;

/// The timeout for a response when a command such as `kubesup status` queries a supervisor.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum size of a buffered response, in bytes.
///
/// kubesup's responses do not exceed 1 MiB.
const MAX_RESPONSE_BYTES: usize = 4 * 1024 * 1024;

/// An error from querying a supervisor.
#[derive(Debug, thiserror::Error)]
pub(super) enum RequestError {
    /// The request timed out.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The connection failed.
    #[error("connection failed: {0}")]
    Connection(#[from] hyper::Error),
    /// The response status is not 200.
    #[error("{status}: {reason}")]
    Status { status: StatusCode, reason: String },
    /// The response is malformed.
    #[error("invalid response: {0}")]
    InvalidResponse(String),
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Failure {
        match error {
            RequestError::Timeout(_) => Failure::Timeout,
            error => Failure::Query(format!("cannot query the supervisor: {error}")),
        }
    }
}

/// A response whose body has not been read.
pub(super) struct Response(http_client::Response);

/// Optional request headers.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RequestHeaders<'a> {
    /// The ID of the last event received from a stream.
    pub(super) last_event_id: Option<u64>,
    /// The gateway token.
    pub(super) token: Option<&'a [u8]>,
    /// The only Pod that may respond, such as `shop/demo-0`.
    pub(super) pod: Option<&'a str>,
    /// Whether the response may have private text if the Pod has a Secret.
    pub(super) disclosure: Disclosure,
}

/// Sends a request without a body. The timeout covers only the response headers.
pub(super) async fn send<S>(
    stream: S,
    method: Method,
    path: &str,
    more: RequestHeaders<'_>,
    time_limit: Duration,
) -> Result<Response, RequestError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut request = Request::builder()
        .method(method)
        .uri(path)
        .header(header::HOST, "localhost");
    if let Some(last_event_id) = more.last_event_id {
        request = request.header("last-event-id", last_event_id);
    }
    if let Some(token) = more.token {
        request = request.header(header::AUTHORIZATION, [b"Bearer ", token].concat());
    }
    if let Some(pod) = more.pod {
        request = request.header(POD_HEADER, pod);
    }
    if more.disclosure == Disclosure::WithoutSecrets {
        request = request.header(PROTECT_SECRETS_HEADER, "true");
    }
    let request = request
        .body(())
        .map_err(|error| RequestError::InvalidResponse(error.to_string()))?;
    let response = timeout(time_limit, http_client::send(stream, request)).await;
    Ok(Response(
        response.map_err(|_| RequestError::Timeout(time_limit))??,
    ))
}

impl Response {
    /// Returns whether the status is 200.
    pub(super) fn is_ok(&self) -> bool {
        self.0.status == StatusCode::OK
    }

    /// Checks the status of a streaming response. Any status other than 200 is an error.
    pub(super) async fn streamed(self) -> Result<Response, RequestError> {
        if self.is_ok() {
            return Ok(self);
        }
        match self.text().await {
            Ok(_) => Err(RequestError::InvalidResponse(
                "unexpected status".to_owned(),
            )),
            Err(error) => Err(error),
        }
    }

    /// Returns the next chunk of a stream. A broken connection ends the stream, because an exiting supervisor does not
    /// send the final chunk.
    pub(super) async fn more(&mut self) -> Option<Bytes> {
        self.0.chunk().await.unwrap_or(None)
    }

    /// Reads the complete body.
    async fn bytes(&mut self) -> Result<Vec<u8>, RequestError> {
        let mut all = Vec::new();
        let reading = async {
            while let Some(bytes) = self.0.chunk().await? {
                all.extend_from_slice(&bytes);
                if all.len() > MAX_RESPONSE_BYTES {
                    return Err(RequestError::InvalidResponse(
                        "the body is too large".to_owned(),
                    ));
                }
            }
            Ok(())
        };
        timeout(RESPONSE_TIMEOUT, reading)
            .await
            .map_err(|_| RequestError::Timeout(RESPONSE_TIMEOUT))??;
        Ok(all)
    }

    /// Reads the body as text. Any status other than 200 is an error.
    pub(super) async fn text(mut self) -> Result<String, RequestError> {
        let text = String::from_utf8_lossy(&self.bytes().await?).into_owned();
        if self.is_ok() {
            return Ok(text);
        }
        let body = serde_json::from_str::<ErrorBody>(&text);
        Err(RequestError::Status {
            status: self.0.status,
            reason: body.map_or_else(|_| "no reason given".to_owned(), |body| body.error),
        })
    }

    /// Reads the body as JSON, regardless of the status.
    pub(super) async fn json<T: DeserializeOwned>(mut self) -> Result<T, RequestError> {
        let bytes = self.bytes().await?;
        serde_json::from_slice(&bytes)
            .map_err(|error| RequestError::InvalidResponse(error.to_string()))
    }
}
