//! Writes the termination log, from which the kubelet reads the reason for a container's exit.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use kubesup_common::settings::TerminationLog;
use kubesup_service::termination::truncate;
use rustix::fs::OFlags;
use tracing::warn;

/// The default `terminationMessagePath`.
pub const PATH: &str = "/dev/termination-log";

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
