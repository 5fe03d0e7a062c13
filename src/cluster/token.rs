//! Reads a bearer token from a file, and rereads the file about once a minute and after a 401 response.
//!
//! Keeps the previous token if the file is missing, empty or invalid.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use http::HeaderValue;
use kubesup_os::blocking::Reloaded;

use super::small_file;

/// Maximum size in bytes of a token. A larger file is treated as unreadable.
///
/// A service account token takes 1 to 2 KB, and API servers accept 64 KiB of headers.
const TOKEN: u64 = 32 << 10;
/// How long a token is cached before the file is reread.
///
/// The kubelet rotates a token when 20% of its lifetime remains, which is at least two minutes.
const AGE: Duration = Duration::from_secs(50);

/// The token file cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read the token: {}: {problem}", file.display())]
pub(super) struct NoToken {
    file: PathBuf,
    problem: io::Error,
}

/// A cached token file. Clones share the cache.
#[derive(Debug, Clone)]
pub(super) struct TokenFile {
    file: PathBuf,
    /// Shared by all clients of a connection.
    cached: Arc<Reloaded<HeaderValue>>,
}

impl TokenFile {
    /// Reads the initial token.
    pub(super) fn new(file: PathBuf) -> Result<TokenFile, NoToken> {
        let header = header(&file).map_err(|problem| NoToken {
            file: file.clone(),
            problem,
        })?;
        Ok(TokenFile {
            file,
            cached: Arc::new(Reloaded::new(header, AGE)),
        })
    }

    /// Returns the `Authorization` header value.
    pub(super) async fn header(&self) -> HeaderValue {
        let file = self.file.clone();
        let reload = move |previous| header(&file).unwrap_or(previous);
        self.cached.get(reload).await
    }

    /// Forces a reread after the server rejected the token.
    pub(super) fn invalidate(&self) {
        self.cached.invalidate();
    }
}

fn header(file: &Path) -> io::Result<HeaderValue> {
    let text = small_file::read(file, TOKEN)?;
    let token = text.trim();
    if token.is_empty() {
        return Err(io::Error::other("file is empty"));
    }
    let is_token = |byte: u8| byte.is_ascii_graphic();
    let header = HeaderValue::from_str(&format!("Bearer {token}"));
    let mut header = header
        .ok()
        .filter(|_| token.bytes().all(is_token))
        .ok_or_else(|| io::Error::other("file does not contain a valid token"))?;
    header.set_sensitive(true);
    Ok(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rereads_token_and_keeps_previous_if_invalid() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("token");
        let write = |text: &str| std::fs::write(&path, text).unwrap();
        write("first\n");
        let token = TokenFile::new(path.clone()).unwrap();
        let sent = async || token.header().await.to_str().unwrap().to_owned();
        assert!(token.header().await.is_sensitive());
        write("second");
        assert_eq!(sent().await, "Bearer first");
        tokio::time::advance(AGE).await;
        tokio::time::resume();
        assert_eq!(sent().await, "Bearer second");
        for invalid in ["", " \n", "a b", "a\nb", &"x".repeat(1 << 20)] {
            write(invalid);
            token.invalidate();
            assert_eq!(sent().await, "Bearer second");
        }
        std::fs::remove_file(&path).unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, &path, rustix::fs::Mode::RWXU).unwrap();
        token.invalidate();
        assert_eq!(sent().await, "Bearer second");
        std::fs::remove_file(&path).unwrap();
        write("third");
        token.invalidate();
        assert_eq!(
            sent().await,
            "Bearer third",
            "reread immediately after a rejection"
        );
    }

    #[test]
    fn empty_initial_token_is_error() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("token");
        std::fs::write(&path, "").unwrap();
        let error = TokenFile::new(path.clone()).unwrap_err().to_string();
        assert_eq!(
            error,
            format!("cannot read the token: {}: file is empty", path.display())
        );
    }
}
