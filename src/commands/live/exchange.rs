//! Owns one request over a connection that somebody else has made, and its answer as it comes. Knows no route.

use std::time::Duration;

use axum::body::Bytes;
use http::{Method, Request, StatusCode, header};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use kubesup_os::http_client;

/// How long a supervisor that is asked for what it knows may take.
///
/// Limit: it answers within milliseconds, also on a busy node.
/// At it: it counts as one that cannot be asked.
pub(super) const PROMPT: Duration = Duration::from_secs(10);

/// Bytes of an answer that are read.
///
/// Limit: kubesup's own answers have 1 MiB at most.
/// At it: the answer counts as none.
const MOST: usize = 4 * 1024 * 1024;

/// Why there is no answer, or another one than was asked for.
#[derive(Debug, thiserror::Error)]
pub(super) enum AskError {
    /// It said nothing in time.
    #[error("no answer within {0:?}")]
    Late(Duration),
    /// The connection is not what it should be.
    #[error("the connection has ended: {0}")]
    Broken(#[from] hyper::Error),
    /// Another status than 200.
    #[error("{status}: {why}")]
    Status { status: StatusCode, why: String },
    /// It is no answer of a supervisor.
    #[error("the answer is not understood: {0}")]
    Strange(String),
}

/// An answer whose body has not been read.
pub(super) struct Response(http_client::Response);

/// What a request says beside its path.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct More<'a> {
    /// The last event of a stream.
    pub(super) seen: Option<u64>,
    /// The gateway's token.
    pub(super) token: Option<&'a [u8]>,
}

/// Sends a request without a body. `longest` is for the head of the answer.
pub(super) async fn ask<S>(
    stream: S,
    method: Method,
    path: &str,
    more: More<'_>,
    longest: Duration,
) -> Result<Response, AskError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut request = Request::builder()
        .method(method)
        .uri(path)
        .header(header::HOST, "localhost");
    if let Some(seen) = more.seen {
        request = request.header("last-event-id", seen);
    }
    if let Some(token) = more.token {
        request = request.header(header::AUTHORIZATION, [b"Bearer ", token].concat());
    }
    let request = request.body(());
    let request = request.map_err(|error| AskError::Strange(error.to_string()))?;
    let response = timeout(longest, http_client::send(stream, request)).await;
    Ok(Response(response.map_err(|_| AskError::Late(longest))??))
}

impl Response {
    /// For an answer that is read as it comes: another status than 200 is an error with its reason.
    pub(super) async fn streamed(self) -> Result<Response, AskError> {
        if self.0.status == StatusCode::OK {
            return Ok(self);
        }
        match self.text().await {
            Ok(_) => Err(AskError::Strange("it has no status".to_owned())),
            Err(error) => Err(error),
        }
    }

    /// The next bytes of what is followed; `None` at the end, which is that of the supervisor: it has no time for the last chunk.
    pub(super) async fn more(&mut self) -> Option<Bytes> {
        self.0.chunk().await.unwrap_or(None)
    }

    /// All of it.
    async fn bytes(&mut self) -> Result<Vec<u8>, AskError> {
        let mut all = Vec::new();
        let reading = async {
            while let Some(bytes) = self.0.chunk().await? {
                all.extend_from_slice(&bytes);
                if all.len() > MOST {
                    return Err(AskError::Strange("it is too long".to_owned()));
                }
            }
            Ok(())
        };
        timeout(PROMPT, reading)
            .await
            .map_err(|_| AskError::Late(PROMPT))??;
        Ok(all)
    }

    /// All of it as text, when the status is 200.
    pub(super) async fn text(mut self) -> Result<String, AskError> {
        let text = String::from_utf8_lossy(&self.bytes().await?).into_owned();
        if self.0.status == StatusCode::OK {
            return Ok(text);
        }
        let body: Value = serde_json::from_str(&text).unwrap_or_default();
        let why = body.get("error").and_then(Value::as_str);
        Err(AskError::Status {
            status: self.0.status,
            why: why.unwrap_or("no reason is given").to_owned(),
        })
    }

    /// All of it as JSON, whatever the status.
    pub(super) async fn json<T: DeserializeOwned>(mut self) -> Result<T, AskError> {
        let bytes = self.bytes().await?;
        serde_json::from_slice(&bytes).map_err(|error| AskError::Strange(error.to_string()))
    }
}
