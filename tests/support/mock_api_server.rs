//! A mock API server whose raw responses the test controls. Each connection has its own thread.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// The mock server. Its threads exit with the test process.
pub struct MockApiServer {
    pub address: SocketAddr,
    requests: Arc<Mutex<Vec<String>>>,
}

impl MockApiServer {
    /// Starts the server. `handler` receives the target of each request and the connection.
    pub fn start(handler: impl Fn(&str, &mut TcpStream) + Send + Sync + 'static) -> MockApiServer {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let requests = Arc::new(Mutex::new(Vec::new()));
        let (handler, recorded) = (Arc::new(handler), Arc::clone(&requests));
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (handler, recorded) = (Arc::clone(&handler), Arc::clone(&recorded));
                std::thread::spawn(move || {
                    if let Some((target, mut stream)) = read(stream) {
                        recorded
                            .lock()
                            .expect("the lock is not poisoned")
                            .push(target.clone());
                        handler(&target, &mut stream);
                    }
                });
            }
        });
        MockApiServer { address, requests }
    }

    /// Returns the targets of all requests so far.
    pub fn requests(&self) -> Vec<String> {
        self.requests
            .lock()
            .expect("the lock is not poisoned")
            .clone()
    }
}

fn read(stream: TcpStream) -> Option<(String, TcpStream)> {
    let mut reader = BufReader::new(stream);
    let mut first = String::new();
    reader.read_line(&mut first).ok()?;
    let target = first.split(' ').nth(1)?.to_owned();
    let mut length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        let line = line.trim().to_ascii_lowercase();
        if let Some(value) = line.strip_prefix("content-length:") {
            length = value.trim().parse().ok()?;
        }
        if line.is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    Some((target, reader.into_inner()))
}

/// Writes a complete HTTP response.
pub fn write_http_response(stream: &mut TcpStream, head: &str, body: &str) {
    let length = body.len();
    let _gone = write!(
        stream,
        "HTTP/1.1 {head}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
    );
}
