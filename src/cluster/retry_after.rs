//! Honors the `Retry-After` header, with which an overloaded API server or a proxy asks a client to wait.
//!
//! A command waits and repeats the request, as client-go does. The supervisor repeats nothing here. Its callers get the
//! delay with the error, and schedule their own next attempt.

use std::cell::Cell;
use std::time::Duration;

use http::header::RETRY_AFTER;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use kube::client::Body;
use kube::core::Status;
use kube::core::response::StatusDetails;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep, timeout_at};
use tower::BoxError;

use super::timeouts::MAX_RETRY_AFTER;
use super::transport::Transport;

/// How often a command repeats one request. Matches client-go.
pub(super) const COMMAND_RETRIES: u32 = 10;

tokio::task_local! {
    /// When the current attempt began, or when the next one begins. kube has no other way to pass a value from a
    /// client's middleware to the caller of a pending request.
    static ATTEMPT: Cell<Instant>;
}

/// Returns the delay that a 429 or 5xx response requests. Like client-go, accepts only a number of seconds.
pub(super) fn of_response<B>(response: &Response<B>) -> Option<Duration> {
    let status = response.status();
    if status != StatusCode::TOO_MANY_REQUESTS && !status.is_server_error() {
        return None;
    }
    let seconds = response.headers().get(RETRY_AFTER)?.to_str().ok()?;
    seconds.parse().ok().map(Duration::from_secs)
}

/// Returns the delay that belongs to an error of [`send`], up to [`MAX_RETRY_AFTER`], or zero.
pub(super) fn of_error(error: &kube::Error) -> Duration {
    match error {
        kube::Error::Api(status) if let Some(details) = &status.details => {
            Duration::from_secs(details.retry_after_seconds.into()).min(MAX_RETRY_AFTER)
        }
        _ => Duration::ZERO,
    }
}

/// Sends a request, and repeats it up to `retries` times if the response requests a delay.
pub(super) async fn send(
    transport: Transport,
    request: Request<Body>,
    mut retries: u32,
) -> Result<Response<Incoming>, BoxError> {
    let (head, body) = request.into_parts();
    let body = body.collect_bytes().await?;
    loop {
        let request = Request::from_parts(head.clone(), Body::from(body.clone()));
        let response = transport.clone().send(request).await?;
        let Some(delay) = of_response(&response) else {
            return Ok(response);
        };
        let delay = delay.min(MAX_RETRY_AFTER);
        if retries == 0 {
            return Err(kube::Error::Api(status(response, delay).await?.boxed()).into());
        }
        retries -= 1;
        drop(response);
        let _has_no_timeout = ATTEMPT.try_with(|start| start.set(Instant::now() + delay));
        sleep(delay).await;
    }
}

/// Returns the error of a response together with its delay. kube would drop the header, and the API server's own 429
/// has a body of plain text.
async fn status(response: Response<Incoming>, delay: Duration) -> Result<Status, hyper::Error> {
    let code = response.status().as_u16();
    let body = response.into_body().collect().await?.to_bytes();
    let status = serde_json::from_slice(&body)
        .unwrap_or_else(|_| Status::failure(String::from_utf8_lossy(&body).trim(), ""));
    Ok(status.with_code(code).with_details(StatusDetails {
        name: String::new(),
        group: String::new(),
        kind: String::new(),
        uid: String::new(),
        causes: Vec::new(),
        retry_after_seconds: u32::try_from(delay.as_secs()).unwrap_or(u32::MAX),
    }))
}

/// Limits the duration of each attempt of a request. The delay before a retry does not count.
pub(super) fn timeout<F: Future>(
    limit: Duration,
    request: F,
) -> impl Future<Output = Result<F::Output, Elapsed>> {
    let mut request = Box::pin(request);
    ATTEMPT.scope(Cell::new(Instant::now()), async move {
        loop {
            let start = ATTEMPT.with(Cell::get);
            match timeout_at(start + limit, &mut request).await {
                Err(_) if ATTEMPT.with(Cell::get) > start => {}
                result => return result,
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use kube::Client;

    use super::*;
    use crate::mock_server::{Call, Server, short_timeouts};

    async fn respond(mut call: Call, code: u16, retry_after: &str) {
        let head = "Connection: close\r\nContent-Length: 5";
        call.raw(&format!(
            "HTTP/1.1 {code} X\r\n{head}\r\nRetry-After: {retry_after}\r\n\r\nlater"
        ))
        .await;
    }

    async fn write(client: &Client) -> kube::Result<String> {
        let request = Request::patch("/object").body(b"patch".to_vec()).unwrap();
        client.request_text(request).await
    }

    #[tokio::test]
    async fn supervisor_gets_delay_without_retry() {
        let server = Server::start().await;
        let client = server.connect(short_timeouts()).await.client();
        for (code, header, seconds) in [
            (429, "7", 7),
            (500, "7", 7),
            (503, "99999999999", 60),
            (503, "Fri, 31 Dec 2100 23:59:59 GMT", 0),
            (409, "7", 0),
        ] {
            let responding = async { respond(server.call().await, code, header).await };
            let (result, ()) = tokio::join!(write(&client), responding);
            let error = result.unwrap_err();
            assert_eq!(of_error(&error).as_secs(), seconds, "{code} {header}");
            assert!(
                matches!(&error, kube::Error::Api(it) if it.code == code && it.message == "later"),
                "{error}"
            );
        }
    }

    #[tokio::test]
    async fn command_repeats_request_ten_times() {
        let server = Server::start().await;
        let client = server.connect_command().await.client();
        let (result, ()) = tokio::join!(write(&client), async {
            for _ in 0..11 {
                let call = server.call().await;
                assert_eq!(call.body, "patch");
                respond(call, 429, "0").await;
            }
        });
        assert!(matches!(result, Err(kube::Error::Api(it)) if it.code == 429));

        let responding = async { server.call().await.reject(503).await };
        let (result, ()) = tokio::join!(write(&client), responding);
        assert!(matches!(result, Err(kube::Error::Api(it)) if it.code == 503));
    }

    #[tokio::test]
    async fn timeout_applies_to_each_attempt() {
        let server = Server::start().await;
        let client = server.connect_command().await.client();
        let (started, limit) = (Instant::now(), Duration::from_secs(1));
        let writing = timeout(limit, write(&client)).map(|result| (result, started.elapsed()));
        let ((result, elapsed), _unanswered) = tokio::join!(writing, async {
            respond(server.call().await, 429, "2").await;
            let retry = server.call().await;
            assert!(started.elapsed() >= Duration::from_secs(2));
            retry
        });
        assert!(result.is_err() && elapsed >= Duration::from_secs(3));
    }
}
