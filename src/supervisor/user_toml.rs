//! Reads and watches `user.toml`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::runtime::Handle;
use tracing::info;

use super::blocking::{Blocking, Error};
use kubesup_os::files::watched_file::{self, WatchedFile};
use kubesup_render::package::{Base, OwnLayers, Source, UserToml};
use kubesup_service::Input;

/// Timeout for reading `user.toml`.
///
/// Rationale: a read takes microseconds unless the disk is stalled.
/// At the limit: kubesup reports a configuration error and keeps the current revision until the read completes.
const LONGEST: Duration = Duration::from_secs(10);

/// The state of `user.toml`. Each read runs on a short-lived thread.
#[derive(Debug, Default)]
pub(super) struct UserTomlFile {
    path: PathBuf,
    /// The watch, while the file is watched and no read is running.
    file: Option<WatchedFile>,
    reading: Blocking<(WatchedFile, UserToml)>,
    /// Whether the running read was requested with [`look`](Self::look).
    is_requested: bool,
    /// The last reported content.
    said: Option<UserToml>,
    /// Whether a rescan was requested. The result is reported even if the content is unchanged.
    asked: bool,
}

impl UserTomlFile {
    /// Starts watching the file. [`next`](Self::next) returns the initial content.
    pub(super) fn follow(&mut self, path: PathBuf, start: fn(PathBuf) -> WatchedFile) {
        self.path.clone_from(&path);
        self.said = None;
        self.look_at(move || start(path));
    }

    /// Requests a read without waiting for a change. The result is always reported.
    pub(super) fn look(&mut self) {
        self.asked = true;
    }

    /// Stops watching the file.
    pub(super) fn unfollow(&mut self) {
        (self.file, self.reading) = Default::default();
    }

    /// Waits until the content changes or a requested rescan completes. Cancel-safe.
    pub(super) async fn next(&mut self) -> Input {
        loop {
            if let Some(read) = self.reading.wait().await {
                if let Some(input) = self.looked(read) {
                    return input;
                }
            } else if let Some(file) = &mut self.file {
                if !self.asked {
                    file.wait().await;
                }
                self.look_again();
            } else if std::mem::take(&mut self.asked) {
                return Input::LookedAgain(self.said.clone().unwrap_or(Ok(None)));
            } else {
                return std::future::pending().await;
            }
        }
    }

    fn look_again(&mut self) {
        if let Some(mut file) = self.file.take() {
            self.look_at(move || {
                file.look();
                file
            });
        }
    }

    fn look_at(&mut self, file: impl FnOnce() -> WatchedFile + Send + 'static) {
        let runtime = Handle::current();
        let reading = Blocking::spawn("user.toml", move || {
            // The watcher uses the runtime's clock.
            let _clock = runtime.enter();
            let file = file();
            let said = read(file.path());
            (file, said)
        });
        self.file = None;
        self.reading = reading.with_timeout(LONGEST);
        self.is_requested = std::mem::take(&mut self.asked);
    }

    /// Returns the input for a finished or timed-out read, if there is something to report.
    fn looked(&mut self, looked: Result<(WatchedFile, UserToml), Error>) -> Option<Input> {
        let asked = std::mem::take(&mut self.is_requested);
        let said = match looked {
            Ok((file, said)) => {
                self.file = Some(file);
                said
            }
            // The thread failed, so read on this thread even though it may block.
            Err(Error::Failed) => read(
                self.file
                    .insert(WatchedFile::start(self.path.clone()))
                    .path(),
            ),
            Err(Error::TimedOut(_)) => {
                let path = self.path.display();
                Err(format!(
                    "cannot use configuration: {path}: read timed out after {LONGEST:?}; check whether the \
                     volume is stalled"
                ))
            }
        };
        if !asked && self.said.as_ref() == Some(&said) {
            return None;
        }
        if let Ok(Some(source)) = &said
            && self.said.as_ref() != Some(&said)
        {
            info!(
                path = source.origin,
                "{}",
                if self.said.is_none() {
                    "user.toml found"
                } else {
                    "user.toml changed"
                }
            );
        }
        self.said = Some(said.clone());
        Some(if asked {
            Input::LookedAgain(said)
        } else {
            Input::UserToml(said)
        })
    }
}

/// Applies the local layers to the package once, without watching. `name` is the service name.
pub fn lay_once(
    base: &Base,
    name: &str,
    environment: BTreeMap<String, String>,
    user_toml: &Path,
) -> Base {
    let mut own = OwnLayers::new(environment);
    own.user = Some(read(user_toml));
    own.lay(base, name)
}

fn read(path: &Path) -> UserToml {
    let origin = path.display().to_string();
    match watched_file::read(path) {
        Ok(text) => Ok(text.map(|text| Source { origin, text })),
        Err(error) => Err(format!("cannot use configuration: {origin}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_read_is_error_until_it_completes() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("user.toml");
        let (answer, look) = std::sync::mpsc::channel();
        let mut file = UserTomlFile {
            path: path.clone(),
            reading: Blocking::spawn("test", move || look.recv().unwrap()).with_timeout(LONGEST),
            ..UserTomlFile::default()
        };
        let Input::UserToml(Err(why)) = file.next().await else {
            panic!("an error")
        };
        assert!(why.contains("user.toml: read timed out after 10s"), "{why}");
        answer.send((WatchedFile::start(path), Ok(None))).unwrap();
        assert!(matches!(file.next().await, Input::UserToml(Ok(None))));
    }

    #[tokio::test]
    async fn rescan_during_read_is_always_reported() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("user.toml");
        let mut file = UserTomlFile::default();
        file.look();
        assert!(matches!(file.next().await, Input::LookedAgain(Ok(None))));
        file.follow(path.clone(), WatchedFile::start);
        // The initial read may have happened before this edit.
        std::fs::write(&path, "a = 1").unwrap();
        file.look();
        assert!(matches!(file.next().await, Input::UserToml(_)));
        let Input::LookedAgain(Ok(Some(said))) = file.next().await else {
            panic!("expected a rescan result")
        };
        assert_eq!(said.text, "a = 1");
    }
}
