//! An API server that has too much to do: with the real one's certificate, it answers 429 to everything, and says when to come again.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::support::api_server::ApiServer;
use crate::support::road::Place;

const ANSWER: &str = "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

/// Starts it, until the test process ends. Where it listens.
pub fn beside(server: &ApiServer) -> Place {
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
            std::thread::spawn(move || refuse(StreamOwned::new(tls, client)));
        }
    });
    Place::Port(port)
}

fn refuse(mut client: StreamOwned<ServerConnection, TcpStream>) -> io::Result<u64> {
    BufReader::new(&mut client).read_line(&mut String::new())?;
    client.write_all(ANSWER.as_bytes())?;
    client.flush()?;
    // To close with something unread would take the answer away.
    io::copy(&mut client, &mut io::sink())
}
