//! Finds the service account token, and keeps it current for a client that may not read the file itself.

use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use http::header::AUTHORIZATION;
use http::{HeaderValue, Request};
use kubesup_settings::paths::PRIVATE_TOKEN;
use tokio::sync::watch;
use tracing::warn;

use super::{identity, small_file};

/// How often the token is read again, as in client-go.
///
/// The kubelet renews a token at least two minutes before it expires.
const INTERVAL: Duration = Duration::from_secs(60);

/// Returns the path of the token that only kubesup may read, if the container mounts one.
pub fn private_file() -> Option<PathBuf> {
    Some(Path::new(PRIVATE_TOKEN).join("token")).filter(|file| file.exists())
}

/// Returns the path of the token. `service_account` is the directory of the standard mount.
pub(super) fn file(service_account: &Path) -> PathBuf {
    private_file().unwrap_or_else(|| service_account.join("token"))
}

/// The current token, which a dedicated thread reads.
#[derive(Debug, Clone)]
pub struct TokenReader(watch::Receiver<HeaderValue>);

impl TokenReader {
    /// Reads the token, and starts the thread. The thread keeps the access to files that the caller has now.
    pub fn start(file: PathBuf) -> io::Result<TokenReader> {
        TokenReader::with_interval(file, INTERVAL)
    }

    fn with_interval(file: PathBuf, interval: Duration) -> io::Result<TokenReader> {
        let (sender, receiver) = watch::channel(read(&file)?);
        thread::Builder::new().name("token".into()).spawn(move || {
            while !sender.is_closed() {
                thread::sleep(interval);
                match read(&file) {
                    Ok(token) => drop(sender.send_replace(token)),
                    Err(error) => {
                        warn!(%error, path = %file.display(), "cannot read the token, using the previous one");
                    }
                }
            }
        })?;
        Ok(TokenReader(receiver))
    }

    /// Adds the token to a request.
    pub(super) fn authorize<B>(&self, request: &mut Request<B>) {
        let token = self.0.borrow().clone();
        request.headers_mut().insert(AUTHORIZATION, token);
    }
}

fn read(file: &Path) -> io::Result<HeaderValue> {
    let token = small_file::read(file, identity::TEXT)?;
    let header = HeaderValue::try_from(format!("Bearer {}", token.trim()));
    let mut header = header.map_err(io::Error::other)?;
    header.set_sensitive(true);
    Ok(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn requests_get_renewed_token() {
        let dir = tempfile::tempdir().expect("a directory");
        let (file, next) = (dir.path().join("token"), dir.path().join("next"));
        std::fs::write(&file, "first\n").expect("a file");
        let mut reader =
            TokenReader::with_interval(file.clone(), Duration::from_millis(1)).expect("a token");
        let header = |reader: &TokenReader| {
            let mut request = Request::new(());
            reader.authorize(&mut request);
            request.headers()[AUTHORIZATION].clone()
        };
        assert_eq!(header(&reader), "Bearer first");
        assert!(!format!("{reader:?}").contains("first"));

        std::fs::write(&next, "second").expect("a file");
        std::fs::rename(next, file).expect("a rename");
        let renewed = reader.0.wait_for(|token| token == "Bearer second");
        let renewed = tokio::time::timeout(Duration::from_secs(30), renewed).await;
        drop(renewed.expect("a renewal").expect("a running thread"));
        assert_eq!(header(&reader), "Bearer second");
    }
}
