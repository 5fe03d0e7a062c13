//! Tests that the HTTPS server responds to probes during a flood of stalled TLS handshakes.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Instant;

use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::flood::{Behavior, Flood};
use super::{MANY, OTHER, demo};
use crate::security::attack::{Probes, duration, is_long};
use crate::support::kubesup::Kubesup;
use crate::support::package::{TestDir, demo_package};
use crate::support::timing::time_without_cpu_wait;
use crate::support::{WAIT_TIMEOUT, wait_for};

/// Writes a self-signed certificate and returns a client configuration that trusts it.
fn certificate(dir: &TestDir) -> Arc<ClientConfig> {
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
    let certificate = params.self_signed(&key).expect("a certificate");
    dir.write("tls/key.pem", &key.serialize_pem())
        .write("tls/certs.pem", &certificate.pem());
    let mut roots = RootCertStore::empty();
    let der = CertificateDer::from(certificate.der().to_vec());
    roots.add(der).expect("a root");
    #[expect(deprecated, reason = "see rustls in Cargo.toml")]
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
    stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
    let name = ServerName::try_from("localhost").expect("a name");
    let session = ClientConnection::new(Arc::clone(client), name).map_err(std::io::Error::other)?;
    let mut stream = StreamOwned::new(session, stream);
    stream.write_all(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}

#[expect(
    clippy::disallowed_methods,
    reason = "probe latency is measured in real time"
)]
fn assert_probes_survive_flood(from: std::net::Ipv4Addr, behavior: Behavior) {
    let (package, tls) = (demo_package(), TestDir::new());
    let client = certificate(&tls);
    let path = |name: &str| tls.path().join("tls").join(name).display().to_string();
    let kubesup = demo()
        .manifests(package.path())
        .flag("--key", &path("key.pem"))
        .flag("--certs", &path("certs.pem"))
        .start();
    wait_for("the HTTPS server responds", WAIT_TIMEOUT, || {
        livez(&kubesup, &client)
    });
    // Exceed the number of handshake slots. Each rejected client reconnects ten times per second, so in an unoptimized
    // build more clients would saturate a CPU and distort the measurement.
    let count = if is_long() { MANY } else { MANY / 2 };
    let flood = Flood::start(kubesup.address(), from, count, behavior);
    flood.wait_for(count);
    let mut probes = Probes::default();
    let end = Instant::now() + duration();
    while Instant::now() < end || probes.needs_more_samples() {
        let (response, took) = time_without_cpu_wait(kubesup.pid(), || livez(&kubesup, &client));
        assert!(
            response
                .as_ref()
                .is_ok_and(|response| response.ends_with("\r\n\r\nok")),
            "after {took:?}: {response:?}; log:\n{}",
            kubesup.log()
        );
        probes.add(took);
        // The interval between probes.
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    probes.finish();
}

#[test]
#[ignore = "needs time to run under load: run make test"]
fn https_probes_succeed_with_silent_connections() {
    assert_probes_survive_flood(OTHER, Behavior::Silent);
}

#[test]
#[ignore = "needs time to run under load: run make test-exhaustive"]
fn https_probes_succeed_with_partial_handshakes() {
    assert_probes_survive_flood(OTHER, Behavior::PartialHandshake);
}
