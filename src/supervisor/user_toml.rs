//! Reads and watches `user.toml`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use kubesup_os::files::watched_file::{self, WatchedFile};
use kubesup_render::package::{LocalLayers, UserToml};
use kubesup_service::Input;
use tokio::runtime::Handle;
use tracing::info;

use super::blocking::{Blocking, Error};

/// Timeout for reading `user.toml`.
///
/// At the limit, kubesup reports a configuration error and keeps the written revision until the read completes.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of `user.toml`. Each read runs on a short-lived thread.
#[derive(Debug, Default)]
pub(super) struct UserTomlFile {
    path: PathBuf,
    /// The watch, while the file is watched and no read is running.
    file: Option<WatchedFile>,
    reading: Blocking<(WatchedFile, UserToml)>,
    /// Whether the running read was requested with [`rescan`](Self::rescan).
    is_requested: bool,
    /// The last reported content.
    content: Option<UserToml>,
    /// Whether a rescan was requested. The result is reported even if the content is unchanged.
    rescan_requested: bool,
}

impl UserTomlFile {
    /// Starts watching the file. [`next`](Self::next) returns the initial content.
    pub(super) fn watch(&mut self, path: PathBuf, start: fn(PathBuf) -> WatchedFile) {
        self.path.clone_from(&path);
        self.content = None;
        self.spawn_read(move || start(path));
    }

    /// Requests a read without waiting for a change. The result is always reported.
    pub(super) fn rescan(&mut self) {
        self.rescan_requested = true;
    }

    /// Stops watching the file.
    pub(super) fn unwatch(&mut self) {
        self.file = None;
        self.reading = Blocking::default();
    }

    /// Waits until the content changes or a requested rescan completes. Cancel-safe.
    pub(super) async fn next(&mut self) -> Input {
        loop {
            if let Some(read) = self.reading.wait().await {
                if let Some(input) = self.read_result(read) {
                    return input;
                }
            } else if let Some(file) = &mut self.file {
                if !self.rescan_requested {
                    file.wait().await;
                }
                self.reread();
            } else if self.rescan_requested {
                self.rescan_requested = false;
                return Input::Rescanned(self.content.clone().unwrap_or(Ok(None)));
            } else {
                return std::future::pending().await;
            }
        }
    }

    fn reread(&mut self) {
        if let Some(mut file) = self.file.take() {
            self.spawn_read(move || {
                file.refresh();
                file
            });
        }
    }

    fn spawn_read(&mut self, file: impl FnOnce() -> WatchedFile + Send + 'static) {
        let runtime = Handle::current();
        let reading = Blocking::spawn("user.toml", move || {
            // The watcher uses the runtime's clock.
            let _clock = runtime.enter();
            let file = file();
            let content = read(file.path());
            (file, content)
        });
        self.file = None;
        self.reading = reading.with_timeout(READ_TIMEOUT);
        self.is_requested = std::mem::take(&mut self.rescan_requested);
    }

    /// Returns the input for a finished or timed-out read, if there is something to report.
    fn read_result(
        &mut self,
        read_result: Result<(WatchedFile, UserToml), Error>,
    ) -> Option<Input> {
        let rescan_requested = std::mem::take(&mut self.is_requested);
        let content = match read_result {
            Ok((file, content)) => {
                self.file = Some(file);
                content
            }
            // The thread failed, so read on this thread even though it may block.
            Err(Error::Failed) => {
                let file = WatchedFile::start(self.path.clone());
                let content = read(file.path());
                self.file = Some(file);
                content
            }
            Err(Error::TimedOut(_)) => {
                let cause = format!(
                    "read timed out after {READ_TIMEOUT:?}; check whether the volume is stalled"
                );
                LocalLayers::user_toml(&self.path, Err(cause))
            }
        };
        if !rescan_requested && self.content.as_ref() == Some(&content) {
            return None;
        }
        if let Ok(Some(source)) = &content
            && self.content.as_ref() != Some(&content)
        {
            info!(
                path = source.origin.to_string(),
                "{}",
                if self.content.is_none() {
                    "user.toml found"
                } else {
                    "user.toml changed"
                }
            );
        }
        self.content = Some(content.clone());
        Some(if rescan_requested {
            Input::Rescanned(content)
        } else {
            Input::UserToml(content)
        })
    }
}

fn read(path: &Path) -> UserToml {
    LocalLayers::user_toml(path, watched_file::read(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_read_is_error_until_it_completes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("user.toml");
        let (sender, rescan) = std::sync::mpsc::channel();
        let mut file = UserTomlFile {
            path: path.clone(),
            reading: Blocking::spawn("test", move || rescan.recv().unwrap())
                .with_timeout(READ_TIMEOUT),
            ..UserTomlFile::default()
        };
        let Input::UserToml(Err(reason)) = file.next().await else {
            panic!("an error")
        };
        let reason = reason.lines().concat();
        assert!(
            reason.contains("user.toml: read timed out after 10s"),
            "{reason}"
        );
        sender.send((WatchedFile::start(path), Ok(None))).unwrap();
        assert!(matches!(file.next().await, Input::UserToml(Ok(None))));
    }

    #[tokio::test]
    async fn rescan_during_read_is_always_reported() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("user.toml");
        let mut file = UserTomlFile::default();
        file.rescan();
        assert!(matches!(file.next().await, Input::Rescanned(Ok(None))));
        file.watch(path.clone(), WatchedFile::start);
        // The initial read may have happened before this edit.
        std::fs::write(&path, "a = 1").unwrap();
        file.rescan();
        assert!(matches!(file.next().await, Input::UserToml(_)));
        let Input::Rescanned(Ok(Some(content))) = file.next().await else {
            panic!("expected a rescan result")
        };
        assert_eq!(content.text, "a = 1");
    }
}
