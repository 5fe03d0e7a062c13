//! Owns the token that a file holds: read anew about once a minute, and at once when the server refuses it, so that a rotated
//! one is used without a restart. Never gives up one that worked for a file that is gone, empty or half-written.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::HeaderValue;
use tokio::time::Instant;

use super::small_file;

/// Bytes of a token.
///
/// Limit: a service account's has one or two thousand, and API servers take heads of 64 KiB.
/// At it: it counts as unreadable, and the last one stays in use.
const TOKEN: u64 = 32 << 10;
/// The kubelet writes a new one when a fifth of its life is left, which is two minutes at least.
///
/// Limit: the kubelet writes a new one when a fifth of its life is left, two minutes at least.
/// At it: the file is read again.
const AGE: Duration = Duration::from_secs(50);

/// There is no token to send.
#[derive(Debug, thiserror::Error)]
#[error("cannot read the token: {}: {problem}", file.display())]
pub(super) struct NoToken {
    file: PathBuf,
    problem: io::Error,
}

/// Cheap to clone; all clones are the same.
#[derive(Debug, Clone)]
pub(super) struct TokenFile {
    file: PathBuf,
    /// All clients of a connection send it; nobody holds the lock while he waits.
    known: Arc<Mutex<Known>>,
}

#[derive(Debug)]
struct Known {
    header: HeaderValue,
    /// When the file was read; `None`: it is to be.
    read: Option<Instant>,
}

impl TokenFile {
    /// Reads it for the first time.
    pub(super) fn new(file: PathBuf) -> Result<TokenFile, NoToken> {
        let header = header(&file).map_err(|problem| NoToken {
            file: file.clone(),
            problem,
        })?;
        let read = Some(Instant::now());
        Ok(TokenFile {
            file,
            known: Arc::new(Mutex::new(Known { header, read })),
        })
    }

    /// What to send.
    pub(super) fn header(&self) -> HeaderValue {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let is_old = known.read.is_none_or(|read| read.elapsed() >= AGE);
        if is_old {
            known.read = Some(Instant::now());
            if let Ok(header) = header(&self.file) {
                known.header = header;
            }
        }
        known.header.clone()
    }

    /// The server does not take what was sent: perhaps there is another one.
    pub(super) fn refused(&self) {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        known.read = None;
    }
}

fn header(file: &Path) -> io::Result<HeaderValue> {
    let text = small_file::read(file, TOKEN)?;
    let token = text.trim();
    if token.is_empty() {
        return Err(io::Error::other("it is empty"));
    }
    let is_token = |byte: u8| byte.is_ascii_graphic();
    let header = HeaderValue::from_str(&format!("Bearer {token}"));
    let mut header = header
        .ok()
        .filter(|_| token.bytes().all(is_token))
        .ok_or_else(|| io::Error::other("it is no token"))?;
    header.set_sensitive(true);
    Ok(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_token_is_read_anew_and_what_is_none_leaves_the_last_one_in_use() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("token");
        let write = |text: &str| std::fs::write(&path, text).unwrap();
        write("first\n");
        let token = TokenFile::new(path.clone()).unwrap();
        let sent = || token.header().to_str().unwrap().to_owned();
        assert!(token.header().is_sensitive());
        write("second");
        assert_eq!(sent(), "Bearer first");
        tokio::time::advance(AGE).await;
        assert_eq!(sent(), "Bearer second");
        for none in ["", " \n", "a b", "a\nb", &"x".repeat(1 << 20)] {
            write(none);
            token.refused();
            assert_eq!(sent(), "Bearer second");
        }
        std::fs::remove_file(&path).unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, &path, rustix::fs::Mode::RWXU).unwrap();
        token.refused();
        assert_eq!(sent(), "Bearer second");
        std::fs::remove_file(&path).unwrap();
        write("third");
        token.refused();
        assert_eq!(sent(), "Bearer third", "at once, not in a minute");
    }

    #[test]
    fn without_a_first_token_there_is_none_to_send() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("token");
        std::fs::write(&path, "").unwrap();
        let error = TokenFile::new(path.clone()).unwrap_err().to_string();
        assert_eq!(
            error,
            format!("cannot read the token: {}: it is empty", path.display())
        );
    }
}
