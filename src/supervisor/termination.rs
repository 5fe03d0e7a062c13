//! Writes the termination log, from which the kubelet reads the reason for a container's exit.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;

use kubesup_os::blocking::Blocking;
use kubesup_service::termination::truncate;
use kubesup_settings::TerminationLog;
use rustix::fs::OFlags;
use tracing::warn;

/// The default `terminationMessagePath`.
pub const PATH: &str = "/dev/termination-log";

/// How long shutdown waits for the termination log to be written.
///
/// The container must exit even if the disk is stalled.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Writes termination messages on another thread. A newer message replaces a waiting message.
#[derive(Debug, Default)]
pub(super) struct TerminationWriter {
    writing: Blocking<()>,
    waiting: Option<(TerminationLog, String)>,
}

impl TerminationWriter {
    pub(super) fn submit(&mut self, log: TerminationLog, text: String) {
        self.waiting = Some((log, text));
    }

    pub(super) fn is_busy(&self) -> bool {
        self.writing.is_busy() || self.waiting.is_some()
    }

    /// Writes the submitted messages. Cancel-safe.
    pub(super) async fn flush(&mut self) {
        self.writing.wait().await;
        if let Some((log, text)) = self.waiting.take() {
            self.writing = Blocking::spawn_or_run("termination", move || write(&log, &text));
            self.writing.wait().await;
        }
    }

    /// Writes the submitted messages, with a timeout.
    pub(super) async fn finish(&mut self) {
        let _timeout = tokio::time::timeout(FLUSH_TIMEOUT, self.flush()).await;
    }
}

/// Writes the termination message. An error does not prevent kubesup from exiting.
pub fn write(log: &TerminationLog, text: &str) {
    let (path, create) = match log {
        TerminationLog::Disabled => return,
        TerminationLog::At(path) => (path.as_path(), true),
        TerminationLog::KubernetesDefault => (Path::new(PATH), false),
    };
    // Write in place, because a mounted file cannot be replaced by a rename. Use `NONBLOCK`, because a named pipe
    // without a reader would block shutdown.
    let written = OpenOptions::new()
        .write(true)
        .truncate(true)
        .create(create)
        .custom_flags(i32::try_from(OFlags::NONBLOCK.bits()).unwrap_or_default())
        .open(path)
        .and_then(|mut file| file.write_all(truncate(text).as_bytes()));
    match written {
        Err(error) if create || !is_absent(&error) => {
            warn!(%error, path = %path.display(), "cannot write the termination log");
        }
        _ => {}
    }
}

/// Returns whether the error is expected: the file does not exist outside Kubernetes, and some Pods cannot write to it.
fn is_absent(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound
            | io::ErrorKind::PermissionDenied
            | io::ErrorKind::ReadOnlyFilesystem
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_named_pipe_does_not_block() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("log");
        let (kind, mode) = (rustix::fs::FileType::Fifo, rustix::fs::Mode::RWXU);
        rustix::fs::mknodat(rustix::fs::CWD, &path, kind, mode, 0).expect("a pipe");
        write(&TerminationLog::At(path.clone()), "never read");
        let reader = std::fs::OpenOptions::new()
            .read(true)
            .write(true)
            .open(&path)
            .expect("a reader");
        for _ in 0..100 {
            write(&TerminationLog::At(path.clone()), &"x".repeat(5000));
        }
        drop(reader);
    }

    #[test]
    fn overwrites_log_and_never_creates_default_path() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("log");
        write(&TerminationLog::At(path.clone()), "a longer text");
        write(&TerminationLog::At(path.clone()), "short");
        assert_eq!(std::fs::read_to_string(path).expect("a log"), "short");
        write(&TerminationLog::KubernetesDefault, "x");
        assert!(!Path::new(PATH).exists());
    }
}
