//! A mock API server that uses plain HTTP. The test writes each response.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::client::{Access, Connection, connect, kubeconfig};
use super::timeouts::Timeouts;

/// The timeout for any wait in a test.
const DEADLINE: Duration = Duration::from_secs(20);

/// Awaits `future`, or panics with `description` after the deadline.
pub(super) async fn within<T>(description: &str, future: impl Future<Output = T>) -> T {
    let timed = tokio::time::timeout(DEADLINE, future).await;
    timed.unwrap_or_else(|elapsed| panic!("waited {DEADLINE:?} for {description}: {elapsed}"))
}

/// Returns the default timeouts with a short backoff.
pub(super) fn short_timeouts() -> Timeouts {
    Timeouts {
        backoff: Duration::from_millis(20)..=Duration::from_millis(160),
        outage_backoff: Duration::from_millis(40)..=Duration::from_millis(160),
        ..Timeouts::default()
    }
}

thread_local! {
    /// The ports that are reserved for the test on this thread.
    static HELD: std::cell::RefCell<Vec<tokio::net::TcpSocket>> = std::cell::RefCell::default();
}

/// The mock server. Each request uses its own connection, and requests are handled in order.
pub(super) struct Server {
    listener: TcpListener,
    pub(super) address: SocketAddr,
}

impl Server {
    pub(super) async fn start() -> Server {
        // Reserve the port, so that no other test binds it while this server is stopped.
        let held = tokio::net::TcpSocket::new_v4().unwrap();
        held.set_reuseaddr(true).unwrap();
        held.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let server = Server::at(held.local_addr().unwrap()).await;
        HELD.with_borrow_mut(|all| all.push(held));
        server
    }

    /// Listens on the address of an earlier server.
    pub(super) async fn at(address: SocketAddr) -> Server {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        Server { listener, address }
    }

    pub(super) async fn connect(&self, timeouts: Timeouts) -> Connection {
        connect(self.access(), timeouts).await.unwrap()
    }

    /// Connects as a command does.
    pub(super) async fn connect_command(&self) -> Connection {
        let access = self.access().for_command();
        connect(access, Timeouts::default()).await.unwrap()
    }

    fn access(&self) -> Access {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("kubeconfig");
        let text = format!(
            "{{current-context: a, contexts: [{{name: a, context: {{cluster: a, user: a}}}}], \
             clusters: [{{name: a, cluster: {{server: 'http://{}'}}}}]}}",
            self.address
        );
        std::fs::write(&file, text).unwrap();
        kubeconfig(&file).unwrap()
    }

    /// Returns the next request.
    pub(super) async fn call(&self) -> Call {
        within("a request", async {
            loop {
                let (stream, _) = self.listener.accept().await.unwrap();
                if let Some(call) = Call::read(stream).await {
                    return call;
                }
            }
        })
        .await
    }

    /// Returns the next request, which must list `resource`.
    pub(super) async fn list(&self, resource: &str) -> Call {
        let call = self.call().await;
        assert!(!call.is_watch() && call.is_for(resource), "{}", call.target);
        call
    }

    /// Returns the next request, which must watch `resource`.
    pub(super) async fn watch(&self, resource: &str) -> Call {
        let call = self.call().await;
        assert!(call.is_watch() && call.is_for(resource), "{}", call.target);
        call
    }

    /// Responds to a list with `items`, then sends the response headers for the following watch.
    pub(super) async fn list_and_watch(&self, resource: &str, items: &[Value]) -> Call {
        self.list(resource).await.items(items).await;
        let mut call = self.watch(resource).await;
        call.head(200).await;
        call
    }
}

/// A pending request. Dropping the value closes the connection.
pub(super) struct Call {
    stream: TcpStream,
    /// Path and query.
    pub(super) target: String,
    /// The request line and headers, in lowercase.
    pub(super) head: String,
    /// The request body.
    pub(super) body: String,
}

impl Call {
    async fn read(mut stream: TcpStream) -> Option<Call> {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.ok()?);
        }
        let head = String::from_utf8(head).unwrap();
        let target = head.split(' ').nth(1).unwrap().to_owned();
        let head = head.to_ascii_lowercase();
        let length = head.split_once("content-length: ").map(|(_, rest)| rest);
        let length = length.and_then(|rest| rest.split("\r\n").next()?.parse().ok());
        let mut body = vec![0; length.unwrap_or_default()];
        stream.read_exact(&mut body).await.ok()?;
        let body = String::from_utf8(body).unwrap();
        Some(Call {
            stream,
            target,
            head,
            body,
        })
    }

    pub(super) fn is_watch(&self) -> bool {
        self.target.contains("watch=true")
    }

    pub(super) fn is_for(&self, resource: &str) -> bool {
        self.target.contains(&format!("/{resource}?"))
    }

    /// Returns the value of a query parameter.
    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        let (_, query) = self.target.split_once('?')?;
        query
            .split('&')
            .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
    }

    pub(super) async fn raw(&mut self, text: &str) {
        self.stream.write_all(text.as_bytes()).await.unwrap();
    }

    /// Sends the headers of a chunked response.
    pub(super) async fn head(&mut self, code: u16) {
        self.raw(&format!(
            "HTTP/1.1 {code} X\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n"
        ))
        .await;
    }

    pub(super) async fn chunk(&mut self, text: &str) {
        self.raw(&format!("{:x}\r\n{text}\r\n", text.len())).await;
    }

    /// Sends a watch event.
    pub(super) async fn event(&mut self, kind: &str, object: &Value) {
        self.chunk(&format!("{}\n", json!({"type": kind, "object": object})))
            .await;
    }

    /// Ends the response normally.
    pub(super) async fn end(mut self) {
        self.raw("0\r\n\r\n").await;
    }

    /// Responds with a complete list.
    pub(super) async fn items(self, items: &[Value]) {
        let list = json!({"apiVersion": "v1", "kind": "List", "metadata": {"resourceVersion": "100"}, "items": items});
        self.object(&list).await;
    }

    /// Responds with an object.
    pub(super) async fn object(mut self, object: &Value) {
        self.head(200).await;
        self.chunk(&object.to_string()).await;
        self.end().await;
    }

    /// Responds with an error status.
    pub(super) async fn reject(mut self, code: u16) {
        self.head(code).await;
        self.chunk(&status(code).to_string()).await;
        self.end().await;
    }

    /// Waits until the client disconnects.
    pub(super) async fn disconnected(mut self) {
        let mut rest = [0];
        let closed = within("the client to close", self.stream.read(&mut rest)).await;
        assert!(matches!(closed, Ok(0) | Err(_)), "{closed:?}");
    }
}

/// Returns a `Status` object with this code.
pub(super) fn status(code: u16) -> Value {
    json!({"apiVersion": "v1", "kind": "Status", "metadata": {}, "status": "Failure", "code": code, "reason": "X", "message": "because"})
}
