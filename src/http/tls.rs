//! Loads the HTTPS key, certificates and client CAs from PEM files, and reloads them when they change.
//!
//! If a reload fails, the previous configuration stays in effect. The server never downgrades to plain HTTP.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use kubesup_os::blocking::Reloaded;
use kubesup_settings::TlsFiles;
use rustix::fs::{Mode, OFlags};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio_rustls::TlsAcceptor;
use tracing::{info, warn};

/// An error in the HTTPS configuration.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file is unreadable or has invalid content.
    #[error("cannot serve HTTPS: {}: {reason}", path.display())]
    File {
        /// The file path.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// rustls rejected the files, for example because the key does not match the certificate.
    #[error("cannot serve HTTPS: {}: {source}", path.display())]
    Rejected {
        /// The path of the certificate file.
        path: PathBuf,
        /// The cause.
        source: rustls::Error,
    },
}

/// Minimum interval between two checks of the HTTPS files for changes.
///
/// Each check uses a thread, and any client can trigger a check by connecting.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A TLS configuration that reloads its files.
#[derive(Debug)]
pub struct Tls {
    files: TlsFiles,
    /// The last valid configuration.
    current: Reloaded<Current>,
}

#[derive(Debug, Clone)]
struct Current {
    config: Arc<ServerConfig>,
    stamps: Stamps,
}

/// The modification times of the files, used to detect changes.
type Stamps = Vec<Option<SystemTime>>;

impl Tls {
    /// Loads the files.
    pub fn open(files: TlsFiles) -> Result<Tls, TlsError> {
        Tls::checking_every(files, CHECK_INTERVAL)
    }

    pub(super) fn checking_every(files: TlsFiles, interval: Duration) -> Result<Tls, TlsError> {
        let current = Current {
            stamps: stamps(&files),
            config: Arc::new(read(&files)?),
        };
        Ok(Tls {
            files,
            current: Reloaded::new(current, interval),
        })
    }

    /// Returns an acceptor for one connection. Reloads changed files, and keeps the previous configuration if they are
    /// invalid.
    pub(super) async fn acceptor(&self) -> TlsAcceptor {
        let files = self.files.clone();
        let current = self.current.get(move |current| reload(&files, current));
        TlsAcceptor::from(current.await.config)
    }
}

fn reload(files: &TlsFiles, mut current: Current) -> Current {
    let stamps = stamps(files);
    if current.stamps != stamps {
        current.stamps = stamps;
        match read(files) {
            Ok(config) => {
                info!("reloaded HTTPS certificates");
                current.config = Arc::new(config);
            }
            Err(error) => {
                warn!(%error, "cannot reload HTTPS certificates, keeping the previous certificates");
            }
        }
    }
    current
}

fn stamps(files: &TlsFiles) -> Stamps {
    let paths = [&files.key, &files.certs]
        .into_iter()
        .chain(&files.ca_certs);
    paths
        .map(|path| {
            fs::metadata(path)
                .and_then(|metadata| metadata.modified())
                .ok()
        })
        .collect()
}

fn read(files: &TlsFiles) -> Result<ServerConfig, TlsError> {
    let key = PrivateKeyDer::from_pem_slice(&content(&files.key)?)
        .map_err(|error| file_error(&files.key, &error))?;
    let certificates = certificates(&files.certs)?;
    #[expect(deprecated, reason = "see rustls in Cargo.toml")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let rejected = |path: &Path| {
        let path = path.to_owned();
        move |source| TlsError::Rejected { path, source }
    };
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(rejected(&files.certs))?;
    let builder = match &files.ca_certs {
        None => builder.with_no_client_auth(),
        Some(path) => {
            let mut roots = RootCertStore::empty();
            for certificate in self::certificates(path)? {
                roots.add(certificate).map_err(rejected(path))?;
            }
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider)
                .build()
                .map_err(|error| file_error(path, &error))?;
            builder.with_client_cert_verifier(verifier)
        }
    };
    let mut config = builder
        .with_single_cert(certificates, key)
        .map_err(rejected(&files.certs))?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let content = content(path)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&content)
        .collect::<Result<_, _>>()
        .map_err(|error| file_error(path, &error));
    match found {
        Ok(found) if found.is_empty() => Err(file_error(path, &"no PEM certificate found")),
        found => found,
    }
}

/// Maximum size in bytes of an HTTPS key or certificate file.
///
/// Four times the size of a bundle of all public CAs.
/// At the limit, startup fails, or on a reload the previous certificates stay in effect.
const FILE_BYTES: u64 = 1024 * 1024;

/// Reads a regular file with a size limit, without blocking on a FIFO.
fn content(path: &Path) -> Result<Vec<u8>, TlsError> {
    let read = || -> io::Result<Vec<u8>> {
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
        if !file.metadata()?.is_file() {
            return Err(io::Error::other("not a regular file"));
        }
        let mut bytes = Vec::new();
        let read = file.take(FILE_BYTES + 1).read_to_end(&mut bytes)?;
        if u64::try_from(read).is_ok_and(|read| read > FILE_BYTES) {
            return Err(io::Error::other("file exceeds 1 MiB"));
        }
        Ok(bytes)
    };
    read().map_err(|error| file_error(path, &error))
}

fn file_error(path: &Path, error: &dyn std::fmt::Display) -> TlsError {
    TlsError::File {
        path: path.to_owned(),
        reason: error.to_string(),
    }
}
