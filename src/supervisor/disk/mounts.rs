//! Writes the directories that replace the ConfigMap mounts of an injected container, and detects changes to them.
//!
//! The original mounts were read-only, but a program that runs as kubesup's user can write to these directories.

use std::time::Duration;

use kubesup_os::files::{FilesError, volume};
use kubesup_render::mounts::MountedFiles;
use kubesup_service::Write;
use kubesup_settings::injection::mount_directory;
use kubesup_settings::{Settings, printable};
use tracing::{debug, warn};

use super::Disk;

/// The interval at which kubesup compares the mounts with the files that it wrote.
///
/// Each comparison reads all files, which have at most 1 MiB for each ConfigMap.
pub(crate) const COMPARE_INTERVAL: Duration = Duration::from_secs(10);

impl Disk {
    /// Replaces the files of each mount that has changed.
    pub(super) fn sync_mounts(&mut self, write: &Write) -> Result<(), FilesError> {
        for (index, files) in write.config.mounts.iter().enumerate() {
            if self.mounted.get(&index) == Some(files) {
                continue;
            }
            self.mounted.remove(&index);
            volume::write(&mount_directory(&write.paths.root, index), &list(files))?;
            self.mounted.insert(index, files.clone());
        }
        Ok(())
    }

    /// Records the mounted files that another process has changed. Returns whether the list has changed.
    pub(crate) fn compare_mounts(&mut self, settings: &Settings) -> bool {
        let mut drifted = Vec::new();
        for (index, mount) in settings.mounts().iter().enumerate() {
            let Some(files) = self.mounted.get(&index) else {
                continue;
            };
            let top = mount.mount_path.trim_end_matches('/');
            let full_path = |path: &String| format!("{top}/{}", printable::line(path));
            match volume::differences(&mount_directory(&settings.root, index), &list(files)) {
                Ok(paths) => drifted.extend(paths.iter().map(full_path)),
                Err(error) => debug!(%error, "cannot compare a mount with its ConfigMap"),
            }
        }
        if drifted == self.drifted_in_mounts {
            return false;
        }
        if let Some(first) = drifted.first() {
            let count = drifted.len();
            warn!(count, %first, "another process changed the files of a ConfigMap mount");
        }
        self.drifted_in_mounts = drifted;
        true
    }
}

fn list(files: &MountedFiles) -> Vec<volume::File<'_>> {
    let files = files.iter().map(|(path, file)| volume::File {
        path,
        content: &file.content,
        mode: file.mode,
    });
    files.collect()
}
