//! Malicious clients that keep a fixed number of connections open and reconnect when one closes.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::security::attack::is_long;
use crate::support::{WAIT_TIMEOUT, wait_for};

/// The behavior of each connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Behavior {
    /// Sends no data.
    Silent,
    /// Sends no data and disconnects after 50 ms.
    Churn,
    /// Sends one byte of the request every 100 ms.
    SlowHeaders,
    /// Sends an unterminated header as fast as the server reads it.
    EndlessHeaders,
    /// Requests the largest responses and never reads them.
    NeverReads,
    /// Sends one request, reads the response and stays idle.
    IdleKeepAlive,
    /// Pipelines 1,000 requests for this path and reads the responses.
    Pipelines(&'static str),
    /// Pipelines a browser's request for the status page.
    PipelinesPage,
    /// Sends an endless chunked body.
    EndlessBody,
    /// Reads `/v1/watch` until the stream ends.
    Watch,
    /// Sends only the beginning of a TLS handshake.
    PartialHandshake,
}

/// A set of connections that stay open until the value is dropped.
pub struct Flood {
    // Dropping the runtime cancels the clients.
    _runtime: Runtime,
    opened: Arc<AtomicUsize>,
}

impl Flood {
    pub fn start(address: &str, from: Ipv4Addr, count: usize, behavior: Behavior) -> Flood {
        let address: SocketAddr = address.parse().expect("an address");
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        let opened = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&opened);
        runtime.handle().block_on(async {
            let mut tasks = JoinSet::new();
            for _ in 0..count {
                let opened = Arc::clone(&counted);
                tasks.spawn(async move {
                    loop {
                        if let Ok(stream) = connect(from, address).await {
                            opened.fetch_add(1, Ordering::Relaxed);
                            let _ = timeout(Duration::from_secs(30), act(stream, behavior)).await;
                        }
                        // Delay reconnecting, to leave CPU time for other tests.
                        let delay = match behavior {
                            _ if is_long() => 20,
                            // An unoptimized build parses headers about 100 times more slowly.
                            Behavior::EndlessHeaders => 1000,
                            _ => 100,
                        };
                        sleep(Duration::from_millis(delay)).await;
                    }
                });
            }
            tasks.detach_all();
        });
        Flood {
            _runtime: runtime,
            opened,
        }
    }

    /// Waits until `count` connections have been opened.
    pub fn wait_for(&self, count: usize) {
        wait_for("the flood has started", WAIT_TIMEOUT, || {
            let opened = self.opened.load(Ordering::Relaxed);
            if opened >= count { Ok(()) } else { Err(opened) }
        });
    }
}

async fn connect(from: Ipv4Addr, to: SocketAddr) -> std::io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from((from, 0)))?;
    let connected = timeout(Duration::from_secs(5), socket.connect(to)).await;
    connected.map_err(|_| std::io::Error::from(std::io::ErrorKind::TimedOut))?
}

/// Runs the behavior on one connection.
async fn act(mut stream: TcpStream, behavior: Behavior) -> std::io::Result<()> {
    let host = stream.peer_addr()?;
    let request = |path: &str| format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n");
    match behavior {
        Behavior::Silent => {}
        Behavior::Churn => {
            let _ = timeout(Duration::from_millis(50), read(&mut stream)).await;
            return Ok(());
        }
        Behavior::SlowHeaders => loop {
            stream.write_all(b"G").await?;
            sleep(Duration::from_millis(100)).await;
        },
        Behavior::EndlessHeaders => {
            stream.write_all(b"GET / HTTP/1.1\r\nx: ").await?;
            // Stay below the default buffer limit of hyper.
            for _ in 0..95 {
                stream.write_all(&[b'x'; 4000]).await?;
            }
        }
        Behavior::NeverReads => {
            let requests = ["/services", "/census", "/metrics", "/v1/history"].map(request);
            stream
                .write_all(requests.concat().repeat(50).as_bytes())
                .await?;
            std::future::pending::<()>().await;
        }
        Behavior::IdleKeepAlive => stream.write_all(request("/services").as_bytes()).await?,
        Behavior::Pipelines(path) => return pipeline(stream, &request(path)).await,
        Behavior::PipelinesPage => {
            let request = format!("GET / HTTP/1.1\r\nHost: {host}\r\nAccept: text/html\r\n\r\n");
            return pipeline(stream, &request).await;
        }
        Behavior::EndlessBody => {
            let headers = format!(
                "POST /services HTTP/1.1\r\nHost: {host}\r\nTransfer-Encoding: chunked\r\n\r\n"
            );
            stream.write_all(headers.as_bytes()).await?;
            loop {
                stream.write_all(b"1000\r\n").await?;
                stream.write_all(&[b'x'; 0x1000]).await?;
                stream.write_all(b"\r\n").await?;
            }
        }
        // Announce a 512-byte record, but send only its 5-byte header and 2 more bytes.
        Behavior::PartialHandshake => stream.write_all(b"\x16\x03\x01\x02\x00\x01\x00").await?,
        Behavior::Watch => stream.write_all(request("/v1/watch").as_bytes()).await?,
    }
    read(&mut stream).await
}

async fn pipeline(mut stream: TcpStream, request: &str) -> std::io::Result<()> {
    let (mut reader, mut writer) = stream.split();
    let requests = request.repeat(1000);
    tokio::try_join!(writer.write_all(requests.as_bytes()), read(&mut reader))?;
    Ok(())
}

async fn read(stream: &mut (impl tokio::io::AsyncRead + Unpin)) -> std::io::Result<()> {
    let mut chunk = vec![0; 16 * 1024];
    while stream.read(&mut chunk).await? > 0 {}
    Ok(())
}
