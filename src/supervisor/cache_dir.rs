//! Reads and writes the cache directory, which lets kubesup start without the API server.
//!
//! These operations can block. Do not call them on the supervisor thread.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use kubesup_os::files::trust;
use kubesup_os::process::users;
use kubesup_service::{HandoverRecord, LoadedCache};
use kubesup_settings::CacheSettings;
use kubesup_settings::cache::Secrets;
use kubesup_state::CachedState;
use rustix::fs::{Mode, OFlags};
use tempfile::NamedTempFile;
use tracing::{debug, info};

use crate::memory::is_in_memory;

/// The file that stores the cached cluster state and the own copy.
const STATE_FILE: &str = "state";
/// The file that records the handover.
const HANDOVER_FILE: &str = "handover";
/// The prefix of all of kubesup's temporary files.
const TEMPORARY: &str = ".kubesup-";
/// The mode of the cache directory. Only kubesup's user has access.
const PRIVATE: u32 = 0o700;
/// Maximum size in bytes of the file that records the handover.
///
/// The file contains only a revision ID, a UID, an image name and a few numbers.
const MAX_HANDOVER_BYTES: u64 = 4096;

/// The cache directory and its storage policy.
#[derive(Debug, Clone)]
pub struct Cache {
    directory: PathBuf,
    secrets: Secrets,
    max_size: u64,
}

/// An error from writing the cache.
#[derive(Debug, thiserror::Error)]
pub enum CacheWriteError {
    /// The settings do not allow caching a Secret on disk. This case is expected.
    #[error("{secret} is in use, but {directory} is not in memory; mount an emptyDir with medium: Memory at that path, \
     or set cache-secrets: true", directory = .directory.display())]
    Secret {
        /// The first Secret in use.
        secret: String,
        /// The cache directory.
        directory: PathBuf,
    },
    /// The state exceeds the size limit.
    #[error("the state exceeds {0} bytes; use fewer or smaller ConfigMaps")]
    TooLarge(u64),
    /// An I/O error.
    #[error("{path}: {source}", path = .path.display())]
    Io {
        /// The affected path.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

/// The maximum size of the cached state, which can be in memory. At the limit, the state is not cached.
const MAX_BYTES: u64 = 32 << 20;

impl Cache {
    /// Creates the cache from the settings. Returns `None` if caching is disabled.
    pub fn of(settings: &CacheSettings) -> Option<Cache> {
        Some(Cache {
            directory: settings.directory.clone()?,
            secrets: settings.secrets,
            max_size: MAX_BYTES,
        })
    }

    /// Loads the state that a previous container of this Pod cached. Logs and ignores a corrupt cache or the cache of
    /// another Pod.
    pub fn read(&self, pod_uid: &str) -> LoadedCache {
        self.remove_temporary_files();
        // A program that has never been healthy leaves only the record of its start.
        LoadedCache {
            cached: self.read_state(pod_uid),
            handover: self.read_handover(pod_uid),
        }
    }

    fn read_state(&self, pod_uid: &str) -> Option<CachedState> {
        let path = self.directory.join(STATE_FILE);
        let state = match read(&path, self.max_size) {
            Ok(bytes) => CachedState::read(&bytes, pod_uid).map_err(|error| error.to_string()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                debug!(path = %path.display(), "no cached state found");
                return None;
            }
            Err(error) => Err(error.to_string()),
        };
        if let Err(reason) = &state {
            info!(path = %path.display(), "ignoring cached state: {reason}");
        }
        state.ok()
    }

    /// Returns the handover that a previous container of this Pod recorded.
    fn read_handover(&self, pod_uid: &str) -> Option<HandoverRecord> {
        let bytes = read(&self.directory.join(HANDOVER_FILE), MAX_HANDOVER_BYTES).ok()?;
        let handover: HandoverRecord = serde_json::from_slice(&bytes).ok()?;
        (handover.pod == pod_uid).then_some(handover)
    }

    /// Saves the state for the next startup. If only one revision fits, saves the own copy, because the next
    /// container treats a single revision as its own copy.
    pub fn save(&self, state: &CachedState) -> Result<(), CacheWriteError> {
        match self.save_all(state) {
            Err(CacheWriteError::TooLarge(_)) if state.own_copy.is_some() => {
                let mut reduced = state.clone();
                reduced.keep_only_own_copy();
                self.save_all(&reduced)
            }
            result => result,
        }
    }

    fn save_all(&self, state: &CachedState) -> Result<(), CacheWriteError> {
        let path = self.directory.join(STATE_FILE);
        let io = |source| CacheWriteError::Io {
            path: path.clone(),
            source,
        };
        self.create_directory().map_err(io)?;
        if let Some(secret) = state.secret()
            && self.secrets == Secrets::InMemory
            && !is_in_memory(&self.directory, &state.cluster_state.pod.container.mounts)
        {
            // The existing cache may be older than the written revision.
            drop(fs::remove_file(&path));
            return Err(CacheWriteError::Secret {
                secret,
                directory: self.directory.clone(),
            });
        }
        let written = self.replace(STATE_FILE, |file| state.write(file, self.max_size));
        written.map_err(|source| {
            if source.kind() == io::ErrorKind::FileTooLarge {
                drop(fs::remove_file(&path));
                CacheWriteError::TooLarge(self.max_size)
            } else {
                io(source)
            }
        })
    }

    /// Records the handover, or removes the record for `None`.
    pub fn record_handover(&self, handover: Option<&HandoverRecord>) -> io::Result<()> {
        let Some(handover) = handover else {
            return match fs::remove_file(self.directory.join(HANDOVER_FILE)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                _ => Ok(()),
            };
        };
        self.create_directory()?;
        self.replace(HANDOVER_FILE, |file| {
            file.write_all(&serde_json::to_vec(handover)?)
        })
    }

    fn create_directory(&self) -> io::Result<()> {
        DirBuilder::new()
            .recursive(true)
            .mode(PRIVATE)
            .create(&self.directory)?;
        if is_privileged() {
            trust::restrict(&self.directory)?;
        }
        Ok(())
    }

    /// Replaces a file atomically. The temporary file is private from its creation.
    fn replace(
        &self,
        name: &str,
        write: impl FnOnce(&mut File) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut file = tempfile::Builder::new()
            .prefix(TEMPORARY)
            .tempfile_in(&self.directory)
            // Drop the random file name, so that repeated errors are identical and are logged once.
            .map_err(|error| error.kind())?;
        write(file.as_file_mut())?;
        let persisted = NamedTempFile::persist(file, self.directory.join(name));
        persisted.map(drop).map_err(Into::into)
    }

    /// Removes temporary files left by a crash.
    fn remove_temporary_files(&self) {
        let entries = fs::read_dir(&self.directory)
            .into_iter()
            .flatten()
            .flatten();
        for entry in entries {
            if entry.file_name().to_string_lossy().starts_with(TEMPORARY) {
                drop(fs::remove_file(entry.path()));
            }
        }
    }
}

/// Returns whether the cached Pod could select another user for the program. An unprivileged kubesup cannot restrict a
/// volume that is mounted at the cache directory, and does not need to.
fn is_privileged() -> bool {
    users::may_switch().unwrap_or(true)
}

/// Reads a regular file that only kubesup's user can write, up to the size limit.
fn read(path: &Path, max_size: u64) -> io::Result<Vec<u8>> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    let found = file.metadata()?;
    let euid = rustix::process::geteuid().as_raw();
    if !found.is_file() || found.uid() != euid || found.mode() & 0o022 != 0 {
        return Err(io::Error::other(
            "not a regular file that only kubesup's user can write",
        ));
    }
    // Another user could have moved any of kubesup's files here, such as a hook log.
    if is_privileged() && trust::is_shared(&path.with_file_name(".").metadata()?) {
        return Err(io::Error::other("another user can write to the directory"));
    }
    if found.len() > max_size {
        return Err(io::Error::other("the file is too large"));
    }
    let mut bytes = Vec::new();
    file.take(max_size).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;
    use std::sync::Arc;

    use kubesup_state::pod::mounts::Mounts;
    use kubesup_state::{ClusterState, Inputs, Part, Sensitivity, Sources};
    use serde_json::json;

    use super::*;

    const UID: &str = "u-0";

    fn cache(directory: &Path) -> Cache {
        Cache {
            directory: directory.join("cache"),
            secrets: Secrets::InMemory,
            max_size: 1 << 20,
        }
    }

    fn state(sensitivity: Sensitivity) -> CachedState {
        let part = match sensitivity {
            Sensitivity::Secret => Part::Secret("s".into()),
            Sensitivity::Public => Part::ConfigMap("c".into()),
        };
        let inputs = Inputs::from(Sources {
            objects: [(part, Arc::default())].into(),
            ..Sources::default()
        });
        let pod = json!({"metadata": {"name": "db-0", "uid": UID}});
        CachedState {
            cached_at: "now".into(),
            pod: Arc::new(serde_json::from_value(pod).expect("a Pod")),
            cluster_state: Arc::new(ClusterState {
                inputs: Arc::new(inputs),
                ..ClusterState::default()
            }),
            own_copy: None,
        }
    }

    #[test]
    fn unwritable_directory_fails_with_stable_message() {
        let cache = Cache {
            directory: "/proc".into(),
            ..cache(Path::new(""))
        };
        let message = || {
            cache
                .replace(STATE_FILE, |_| Ok(()))
                .expect_err("even root cannot write to /proc")
                .to_string()
        };
        assert_eq!(message(), message());
    }

    #[test]
    fn cache_is_private_and_specific_to_pod() {
        let dir = tempfile::tempdir().expect("a directory");
        let cache = cache(dir.path());
        assert!(cache.read(UID).cached.is_none(), "the cache starts empty");
        cache
            .save(&state(Sensitivity::Public))
            .expect("the write succeeds");
        let path = cache.directory.join(STATE_FILE);
        let mode = fs::metadata(&path).expect("a file").mode() & 0o777;
        assert_eq!(mode, 0o600);
        let read = cache.read(UID).cached.expect("cached state");
        assert_eq!(read.cluster_state, state(Sensitivity::Public).cluster_state);
        assert!(cache.read("u-1").cached.is_none());
        // Another user could have modified a cluster_state-writable file.
        fs::set_permissions(&path, fs::Permissions::from_mode(0o666))
            .expect("the test owns the file");
        assert!(cache.read(UID).cached.is_none());
        fs::remove_file(&path).expect("the test owns the file");
        std::os::unix::fs::symlink("/etc/passwd", &path).expect("a link");
        assert!(cache.read(UID).cached.is_none());
    }

    #[test]
    #[ignore = "needs a disk at /var/tmp and a tmpfs at /dev/shm: run make test-system"]
    fn secrets_are_cached_only_in_memory_by_default() {
        let secret = state(Sensitivity::Secret);
        for (parent, is_memory) in [("/var/tmp", false), ("/dev/shm", true)] {
            let found = is_in_memory(Path::new(parent), &Mounts::default());
            assert_eq!(found, is_memory, "{parent}");
            let dir = tempfile::tempdir_in(parent).expect("a directory");
            let mut cache = cache(dir.path());
            cache
                .save(&state(Sensitivity::Public))
                .expect("the write succeeds");
            let result = cache.save(&secret);
            assert_eq!(result.is_ok(), is_memory, "{result:?}");
            assert_eq!(
                cache.read(UID).cached.is_some(),
                is_memory,
                "stale state is removed"
            );
            cache.secrets = Secrets::Anywhere;
            cache.save(&secret).expect("the write succeeds");
            assert!(cache.read(UID).cached.is_some());
        }
    }

    #[test]
    #[ignore = "needs root: run make test-system"]
    fn cache_in_shared_directory_is_rejected() {
        let dir = tempfile::tempdir().expect("a directory");
        let cache = cache(dir.path());
        for (mode, owner) in [(0o1777, 0), (0o2770, 0), (0o700, 42)] {
            cache.save(&state(Sensitivity::Public)).expect("a write");
            assert!(cache.read(UID).cached.is_some(), "a write restricts it");
            let permissions = fs::Permissions::from_mode(mode);
            fs::set_permissions(&cache.directory, permissions).expect("a mode");
            std::os::unix::fs::chown(&cache.directory, Some(owner), None).expect("root");
            assert!(cache.read(UID).cached.is_none(), "{mode:o}");
        }
    }

    #[test]
    fn stable_revision_is_cached_if_only_one_fits() {
        let dir = tempfile::tempdir().expect("a directory");
        let stable = Arc::new(Inputs::default());
        let both = CachedState {
            own_copy: Some(Arc::clone(&stable)),
            ..state(Sensitivity::Public)
        };
        let mut bytes = Vec::new();
        both.write(&mut bytes, u64::MAX).expect("no limit");
        let cache = Cache {
            max_size: bytes.len() as u64 - 1,
            ..cache(dir.path())
        };
        cache.save(&both).expect("the write succeeds");
        let cached = cache.read(UID).cached.expect("cached state");
        assert_eq!(cached.cluster_state.inputs, stable);
    }

    #[test]
    fn handover_needs_no_cached_state() {
        let dir = tempfile::tempdir().expect("a directory");
        let cache = cache(dir.path());
        cache
            .record_handover(None)
            .expect("clearing a missing record succeeds");
        let record_handover = HandoverRecord {
            pod: UID.into(),
            image: "demo:1".into(),
            ..HandoverRecord::default()
        };
        cache
            .record_handover(Some(&record_handover))
            .expect("the write succeeds");
        assert_eq!(cache.read(UID).handover, Some(record_handover));
        cache.record_handover(None).expect("the test owns the file");
        assert_eq!(cache.read(UID).handover, None);
    }
}
