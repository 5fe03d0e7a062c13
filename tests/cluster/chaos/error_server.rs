//! A fake API server that uses the real server's certificate and sends the same response to every request.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::support::api_server::ApiServer;
use crate::support::tcp_proxy::ProxyAddress;

/// The response of an overloaded server, with `Retry-After`.
pub const OVERLOADED: &str = "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
/// A watch response for an expired `resourceVersion`. A real server sends this error only after several minutes.
pub const EXPIRED: &str = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n\
    {\"type\":\"ERROR\",\"object\":{\"kind\":\"Status\",\"apiVersion\":\"v1\",\"status\":\"Failure\",\
    \"message\":\"too old resource version\",\"reason\":\"Expired\",\"code\":410}}\n";

/// Starts the server and returns its address. The server runs until the test process exits.
pub fn start(server: &ApiServer, response: &'static str) -> ProxyAddress {
    let certificates = CertificateDer::pem_file_iter(server.authority()).expect("a file");
    let key = PrivateKeyDer::from_pem_file(server.authority().with_extension("key"));
    #[expect(deprecated, reason = "see rustls in Cargo.toml")]
    let provider = rustls::crypto::ring::default_provider();
    let tls = ServerConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()
        .expect("TLS versions")
        .with_no_client_auth()
        .with_single_cert(certificates.flatten().collect(), key.expect("a key"));
    let tls = Arc::new(tls.expect("the key matches the certificate"));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let tls = ServerConnection::new(Arc::clone(&tls)).expect("TLS");
            std::thread::spawn(move || respond(StreamOwned::new(tls, client), response));
        }
    });
    ProxyAddress::Port(port)
}

fn respond(
    mut client: StreamOwned<ServerConnection, TcpStream>,
    response: &str,
) -> io::Result<u64> {
    BufReader::new(&mut client).read_line(&mut String::new())?;
    client.write_all(response.as_bytes())?;
    client.conn.send_close_notify();
    client.flush()?;
    // Closing the socket with unread data would reset the connection and discard the response.
    io::copy(&mut client, &mut io::sink())
}
