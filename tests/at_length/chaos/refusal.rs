//! An API server with the real one's certificate, and one answer to everything.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::support::api_server::ApiServer;
use crate::support::road::Place;

/// It has too much to do, and says when to come again.
pub const OVERLOADED: &str = "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
/// It has forgotten the version that is asked for. A real one does so minutes after it, and says it in the watch.
pub const EXPIRED: &str = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n\
    {\"type\":\"ERROR\",\"object\":{\"kind\":\"Status\",\"apiVersion\":\"v1\",\"status\":\"Failure\",\
    \"message\":\"too old resource version\",\"reason\":\"Expired\",\"code\":410}}\n";

/// Starts it, until the test process ends. Where it listens.
pub fn beside(server: &ApiServer, answer: &'static str) -> Place {
    let certificates = CertificateDer::pem_file_iter(server.authority()).expect("a file");
    let key = PrivateKeyDer::from_pem_file(server.authority().with_extension("key"));
    let tls = ServerConfig::builder()
        .with_no_client_auth()
        .with_single_cert(certificates.flatten().collect(), key.expect("a key"));
    let tls = Arc::new(tls.expect("they belong together"));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let tls = ServerConnection::new(Arc::clone(&tls)).expect("TLS");
            std::thread::spawn(move || refuse(StreamOwned::new(tls, client), answer));
        }
    });
    Place::Port(port)
}

fn refuse(mut client: StreamOwned<ServerConnection, TcpStream>, answer: &str) -> io::Result<u64> {
    BufReader::new(&mut client).read_line(&mut String::new())?;
    client.write_all(answer.as_bytes())?;
    client.conn.send_close_notify();
    client.flush()?;
    // To close with something unread would take the answer away.
    io::copy(&mut client, &mut io::sink())
}
