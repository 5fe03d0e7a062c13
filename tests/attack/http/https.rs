//! Tests that the HTTPS server responds to probes during a flood of stalled TLS handshakes.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Instant;

use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::flood::{Flood, Manner};
use super::{MANY, OTHER, demo};
use crate::attack::{Probes, duration, is_long};
use crate::support::kubesup::Kubesup;
use crate::support::own_time::own_time;
use crate::support::package::{Folder, demo_package};
use crate::support::{SOON, wait_for};

/// Writes a self-signed certificate and returns a client configuration that trusts it.
fn certificate(folder: &Folder) -> Arc<ClientConfig> {
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
    let certificate = params.self_signed(&key).expect("a certificate");
    folder
        .write("tls/key.pem", &key.serialize_pem())
        .write("tls/certs.pem", &certificate.pem());
    let mut roots = RootCertStore::empty();
    let der = CertificateDer::from(certificate.der().to_vec());
    roots.add(der).expect("a root");
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    Arc::new(config)
}

fn livez(kubesup: &Kubesup, client: &Arc<ClientConfig>) -> std::io::Result<String> {
    let stream = TcpStream::connect(kubesup.address())?;
    stream.set_read_timeout(Some(SOON))?;
    let name = ServerName::try_from("localhost").expect("a name");
    let session = ClientConnection::new(Arc::clone(client), name).map_err(std::io::Error::other)?;
    let mut stream = StreamOwned::new(session, stream);
    stream.write_all(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

#[expect(clippy::disallowed_methods, reason = "probe latency is measured in real time")]
fn probes_are_answered_under(from: std::net::Ipv4Addr, manner: Manner) {
    let (package, tls) = (demo_package(), Folder::new());
    let client = certificate(&tls);
    let path = |name: &str| tls.path().join("tls").join(name).display().to_string();
    let kubesup = demo()
        .manifests(package.path())
        .flag("--key", &path("key.pem"))
        .flag("--certs", &path("certs.pem"))
        .start();
    wait_for("the HTTPS server responds", SOON, || livez(&kubesup, &client));
    // Exceed the number of handshake slots. Each rejected client reconnects ten times per second, so in an unoptimized
    // build more clients would saturate a CPU and distort the measurement.
    let count = if is_long() { MANY } else { MANY / 2 };
    let flood = Flood::begin(kubesup.address(), from, count, manner);
    flood.wait_for(count);
    let mut probes = Probes::default();
    let end = Instant::now() + duration();
    while Instant::now() < end || probes.are_few() {
        let (answer, took) = own_time(kubesup.pid(), || livez(&kubesup, &client));
        assert!(
            answer
                .as_ref()
                .is_ok_and(|answer| answer.ends_with("\r\n\r\nok")),
            "after {took:?}: {answer:?}; log:\n{}",
            kubesup.log()
        );
        probes.add(took);
        // The interval between probes.
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    probes.end();
}

#[test]
#[ignore = "needs time to run under load: run make test"]
fn https_probes_succeed_with_silent_connections() {
    probes_are_answered_under(OTHER, Manner::Silent);
}

#[test]
#[ignore = "needs time to run under load: run make test"]
fn https_probes_succeed_with_partial_handshakes() {
    probes_are_answered_under(OTHER, Manner::HalfAHandshake);
}
