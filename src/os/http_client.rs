//! Sends one HTTP/1.1 request over an open connection, without spawning a task.

use std::pin::{Pin, pin};

use futures::FutureExt as _;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt as _, Empty};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// The maximum size of the response headers from a health check, a reconfigure request or a supervisor.
const MAX_HEADER_BYTES: usize = 32 * 1024;

type Connection = Pin<Box<dyn Future<Output = hyper::Result<()>>>>;

/// A response whose body has not been read. Dropping it closes the connection.
pub struct Response {
    /// The status code.
    pub status: StatusCode,
    /// The response headers.
    pub headers: HeaderMap,
    body: Incoming,
    /// Must be polled for the body to make progress. `None` after the connection has closed.
    connection: Option<Connection>,
}

/// Sends a request without a body and waits for the response headers. The caller sets the timeout.
pub async fn send<S>(stream: S, request: Request<()>) -> hyper::Result<Response>
where
    S: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let (mut sender, connection) = http1::Builder::new()
        .max_buf_size(MAX_HEADER_BYTES)
        .handshake(TokioIo::new(stream))
        .await?;
    let mut connection: Connection = Box::pin(connection);
    let mut pending = pin!(sender.send_request(request.map(|()| Empty::<Bytes>::new())));
    let (response, connection) = tokio::select! {
        biased;
        response = &mut pending => (response?, Some(connection)),
        closed = &mut connection => match closed {
            Ok(()) => (pending.await?, None),
            // The headers may have arrived before the connection failed.
            Err(error) => (pending.now_or_never().unwrap_or(Err(error))?, None),
        },
    };
    let (parts, body) = response.into_parts();
    Ok(Response {
        status: parts.status,
        headers: parts.headers,
        body,
        connection,
    })
}

impl Response {
    /// Returns the next part of the body, or `None` at its end.
    pub async fn chunk(&mut self) -> hyper::Result<Option<Bytes>> {
        loop {
            let closed = async {
                match &mut self.connection {
                    Some(connection) => connection.await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                frame = self.body.frame() => match frame {
                    None => return Ok(None),
                    Some(frame) => if let Ok(bytes) = frame?.into_data() {
                        return Ok(Some(bytes));
                    },
                },
                // The body still yields the buffered data, and then any error.
                _ = closed => self.connection = None,
            }
        }
    }
}
