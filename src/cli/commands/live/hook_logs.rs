//! Implements `kubesup logs --hook` by reading the hook's log files. Symlinks and FIFOs are ignored.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Mode, OFlags};

use super::locate;
use super::output::print_output;
use super::supervisor::Supervisor;
use crate::commands::failure::{Failure, print_error};

/// The number of bytes of existing output that `kubesup logs --hook` prints from each log file.
const TAIL_BYTES: u64 = 64 * 1024;

/// The maximum number of bytes per read.
///
/// This bounds memory use if a hook prints continuously.
const CHUNK_BYTES: u64 = 1024 * 1024;

/// The polling interval for a followed log file.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Prints the hook's logs, stdout before stderr.
pub(super) async fn show(
    supervisor: &Supervisor,
    follow: bool,
    hook: &str,
) -> Result<i32, Failure> {
    let logs = log_directory(supervisor).await?;
    let mut files = ["stdout", "stderr"].map(|stream| LogTail {
        path: logs.join(format!("{hook}.{stream}.log")),
        file: 0,
        position: None,
    });
    let exists = files.iter().any(|file| file.open().is_some());
    if !exists {
        print_error(&format!(
            "no logs for hook {hook} in {}: the hook has not run since the root directory was created",
            logs.display()
        ));
    }
    loop {
        for file in &mut files {
            while let Some(bytes) = file.next() {
                print_output(&bytes)?;
            }
        }
        if !follow {
            return Ok(0);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the service's log directory.
async fn log_directory(supervisor: &Supervisor) -> Result<PathBuf, Failure> {
    let found = locate::find(&supervisor.location, &supervisor.process_env).await;
    let path = found.map_err(Failure::Query)?.path;
    let root = path.parent().unwrap_or(Path::new("/")).to_owned();
    let (_, status) = supervisor.fetch_status().await?;
    let group = status.service_group.unwrap_or_default();
    let name = group.split('.').next().unwrap_or_default();
    Ok(root.join("svc").join(name).join("logs"))
}

/// A log file that is truncated or replaced on each run of its hook.
struct LogTail {
    path: PathBuf,
    /// The inode number.
    file: u64,
    /// The read offset, or `None` before the first read.
    position: Option<u64>,
}

impl LogTail {
    fn open(&self) -> Option<(File, std::fs::Metadata)> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(&self.path, flags, Mode::empty()).ok()?);
        let metadata = file.metadata().ok().filter(std::fs::Metadata::is_file)?;
        Some((file, metadata))
    }

    /// Returns the bytes appended since the last read.
    fn next(&mut self) -> Option<Vec<u8>> {
        let (mut file, metadata) = self.open()?;
        let length = metadata.len();
        let from = match self.position {
            None => length.saturating_sub(TAIL_BYTES),
            Some(position) if self.file == metadata.ino() && position <= length => position,
            Some(_) => 0,
        };
        self.file = metadata.ino();
        self.position = Some(from);
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(from)).ok()?;
        file.take(CHUNK_BYTES).read_to_end(&mut bytes).ok()?;
        self.position = Some(from + u64::try_from(bytes.len()).unwrap_or_default());
        (!bytes.is_empty()).then_some(bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn follows_replaced_log_but_not_symlink() {
        let log_directory = tempfile::tempdir().unwrap();
        let path = log_directory.path().join("init.stdout.log");
        let mut tail = LogTail {
            path: path.clone(),
            file: 0,
            position: None,
        };
        assert_eq!(tail.next(), None);
        fs::write(&path, "first\n").unwrap();
        assert_eq!(tail.next().as_deref(), Some(&b"first\n"[..]));
        assert_eq!(tail.next(), None);
        fs::write(&path, "2nd\n").unwrap();
        assert_eq!(tail.next().as_deref(), Some(&b"2nd\n"[..]));
        fs::rename(&path, log_directory.path().join("other")).unwrap();
        fs::write(&path, "another file\n").unwrap();
        assert_eq!(tail.next().as_deref(), Some(&b"another file\n"[..]));
        fs::remove_file(&path).unwrap();
        std::os::unix::fs::symlink("other", &path).unwrap();
        assert_eq!(tail.next(), None);
    }
}
