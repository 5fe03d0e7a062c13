//! Tests connection eviction with real sockets.

use std::time::Duration;

use http::Method;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::while_serving;
use crate::connection_limit::ConnectionLimits;

/// Sends a request and reads the response headers.
async fn send_request(port: u16, method: &Method, path: &str) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", port))
        .await
        .expect("a connection");
    let request = format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    let sent = stream.write_all(request.as_bytes()).await;
    sent.expect("the request is sent");
    let mut head = Vec::new();
    while !head.windows(4).any(|end| end == b"\r\n\r\n") {
        head.reserve(1024);
        assert_ne!(
            stream.read_buf(&mut head).await.expect("response headers"),
            0
        );
    }
    stream
}

/// Returns whether the connection is closed, without waiting for the idle timeout.
async fn is_closed(stream: &mut TcpStream) -> bool {
    let read = async { while stream.read(&mut [0; 1024]).await.is_ok_and(|read| read > 0) {} };
    timeout(Duration::from_millis(50), read).await.is_ok()
}

/// Requests `/v1/watch` on three more connections than a peer may have. Returns the index of the first evicted
/// connection.
async fn first_evicted(method: &Method) -> usize {
    while_serving(None, async |port| {
        let limit = ConnectionLimits::of_this_process().per_peer;
        let mut all = Vec::new();
        for _ in 0..limit + 3 {
            all.push(send_request(port, method, "/v1/watch").await);
        }
        let first = futures::future::join_all(all.iter_mut().take(20).map(is_closed)).await;
        let closed: Vec<usize> = (0..20).filter(|number| first[*number]).collect();
        assert_eq!(closed.len(), 3, "{method}: {closed:?}");
        closed[0]
    })
    .await
}

/// A HEAD request gets the same headers as a GET, but does not open a stream.
#[tokio::test]
async fn head_request_on_watch_is_evictable() {
    assert_eq!(first_evicted(&Method::HEAD).await, 0);
}

#[tokio::test]
async fn open_watch_streams_are_not_evicted() {
    let streams = ConnectionLimits::of_this_process().streams(16);
    assert_eq!(first_evicted(&Method::GET).await, streams);
}
