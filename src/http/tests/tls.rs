//! Tests HTTPS with real handshakes.

use std::path::Path;
use std::sync::Arc;

use kubesup_settings::TlsFiles;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::while_serving;
use crate::tls::Tls;

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority() -> Authority {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("a key");
    CertifiedIssuer::self_signed(params, key).expect("an authority")
}

/// Writes `<name>.pem` and `<name>.key`.
fn issue(authority: &Authority, directory: &Path, name: &str) {
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
    let certificate = params.signed_by(&key, authority).expect("a certificate");
    std::fs::write(directory.join(format!("{name}.pem")), certificate.pem()).expect("a file");
    std::fs::write(directory.join(format!("{name}.key")), key.serialize_pem()).expect("a file");
}

struct Https {
    directory: TempDir,
    authority: Authority,
}

impl Https {
    fn new() -> Https {
        let directory = tempfile::tempdir().expect("a directory");
        let authority = authority();
        issue(&authority, directory.path(), "server");
        issue(&authority, directory.path(), "client");
        std::fs::write(directory.path().join("ca.pem"), authority.pem()).expect("a file");
        Https {
            directory,
            authority,
        }
    }

    fn files(&self) -> TlsFiles {
        TlsFiles {
            key: self.directory.path().join("server.key"),
            certs: self.directory.path().join("server.pem"),
            ca_certs: None,
        }
    }

    fn with_client_authority(&self) -> TlsFiles {
        TlsFiles {
            ca_certs: Some(self.directory.path().join("ca.pem")),
            ..self.files()
        }
    }

    fn client(&self, certificate: Option<&str>) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        let root = CertificateDer::from_pem_slice(self.authority.pem().as_bytes());
        roots.add(root.expect("a certificate")).expect("a root");
        #[expect(deprecated, reason = "see rustls in Cargo.toml")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_root_certificates(roots);
        match certificate {
            None => builder.with_no_client_auth(),
            Some(name) => {
                let path = |end: &str| self.directory.path().join(format!("{name}.{end}"));
                let certificate =
                    CertificateDer::from_pem_file(path("pem")).expect("a certificate");
                let key = PrivateKeyDer::from_pem_file(path("key")).expect("a key");
                builder
                    .with_client_auth_cert(vec![certificate], key)
                    .expect("a client certificate")
            }
        }
    }
}

async fn get(port: u16, client: ClientConfig) -> std::io::Result<String> {
    let stream = TcpStream::connect(("127.0.0.1", port)).await?;
    let name = ServerName::try_from("localhost").expect("a name");
    let connector = tokio_rustls::TlsConnector::from(Arc::new(client));
    let mut stream = connector.connect(name, stream).await?;
    stream
        .write_all(b"GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

#[tokio::test]
async fn serves_https_and_rejects_plain_http() {
    let https = Https::new();
    let tls = Tls::open(https.files()).expect("usable files");
    let (response, plain) = while_serving(Some(tls), async |port| {
        let response = get(port, https.client(None)).await;
        let mut plain = TcpStream::connect(("127.0.0.1", port))
            .await
            .expect("a connection");
        plain
            .write_all(b"GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            .await
            .expect("sent");
        let mut received = Vec::new();
        let _ = plain.read_to_end(&mut received).await;
        (response, received)
    })
    .await;
    let response = response.expect("a response");
    assert!(response.starts_with("HTTP/1.1 200 OK"), "{response}");
    assert!(!plain.starts_with(b"HTTP"), "plain HTTP got a response");
}

#[tokio::test]
async fn client_ca_requires_trusted_client_certificate() {
    let https = Https::new();
    issue(&authority(), https.directory.path(), "stranger");
    let tls = Tls::open(https.with_client_authority()).expect("usable files");
    let (none, stranger, trusted) = while_serving(Some(tls), async |port| {
        (
            get(port, https.client(None)).await,
            get(port, https.client(Some("stranger"))).await,
            get(port, https.client(Some("client"))).await,
        )
    })
    .await;
    assert!(none.is_err(), "{none:?}");
    assert!(stranger.is_err(), "{stranger:?}");
    assert!(trusted.is_ok_and(|response| response.starts_with("HTTP/1.1 200 OK")));
}

#[tokio::test]
async fn reloads_valid_files_and_ignores_invalid_files() {
    let https = Https::new();
    let tls = Tls::checking_every(https.files(), std::time::Duration::ZERO).expect("usable files");
    let directory = https.directory.path();
    let certificate = |client: ClientConfig, port| async move {
        let stream = TcpStream::connect(("127.0.0.1", port))
            .await
            .expect("a connection");
        let name = ServerName::try_from("localhost").expect("a name");
        let connector = tokio_rustls::TlsConnector::from(Arc::new(client));
        let stream = connector.connect(name, stream).await.expect("a handshake");
        let (_, session) = stream.get_ref();
        session.peer_certificates().expect("a certificate")[0].to_vec()
    };
    while_serving(Some(tls), async |port| {
        let first = certificate(https.client(None), port).await;
        let path = directory.join("server.pem");
        std::fs::write(&path, "nonsense").expect("a file");
        assert_eq!(certificate(https.client(None), port).await, first);
        // A huge file or a FIFO without a writer must not block the server.
        let garbage = std::fs::File::create(&path).expect("a file");
        garbage.set_len(1 << 40).expect("a sparse file");
        assert_eq!(certificate(https.client(None), port).await, first);
        std::fs::remove_file(&path).expect("the file exists");
        rustix::fs::mknodat(
            rustix::fs::CWD,
            &path,
            rustix::fs::FileType::Fifo,
            rustix::fs::Mode::RWXU,
            0,
        )
        .expect("a pipe");
        assert_eq!(certificate(https.client(None), port).await, first);
        std::fs::remove_file(&path).expect("the file exists");
        issue(&https.authority, directory, "server");
        let renewed = async || (certificate(https.client(None), port).await != first).then_some(());
        super::eventually(renewed).await;
    })
    .await;
}

#[test]
fn errors_name_invalid_file() {
    let https = Https::new();
    let directory = https.directory.path();
    issue(&authority(), directory, "other");
    std::fs::write(directory.join("empty"), "").expect("a file");
    let file = |name: &str| directory.join(name);
    for (files, name) in [
        (
            TlsFiles {
                key: file("nowhere"),
                ..https.files()
            },
            "nowhere: ",
        ),
        (
            TlsFiles {
                key: file("empty"),
                ..https.files()
            },
            "empty: ",
        ),
        (
            TlsFiles {
                certs: file("empty"),
                ..https.files()
            },
            "empty: no PEM certificate found",
        ),
        (
            TlsFiles {
                key: file("other.key"),
                ..https.files()
            },
            "server.pem: ",
        ),
        (
            TlsFiles {
                ca_certs: Some(file("empty")),
                ..https.files()
            },
            "empty: no PEM certificate found",
        ),
    ] {
        let error = Tls::open(files).expect_err("an error").to_string();
        assert!(
            error.starts_with("cannot serve HTTPS: ") && error.contains(name),
            "{error}"
        );
    }
}
