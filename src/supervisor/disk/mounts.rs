//! Writes the directories that replace the ConfigMap mounts of an injected container.

use kubesup_os::files::{FilesError, volume};
use kubesup_service::Write;
use kubesup_settings::injection::mount_directory;

use super::Disk;

impl Disk {
    /// Replaces the files of each mount that has changed.
    pub(super) fn sync_mounts(&mut self, write: &Write) -> Result<(), FilesError> {
        for (index, files) in write.revision.mounts.iter().enumerate() {
            if self.mounted.get(&index) == Some(files) {
                continue;
            }
            self.mounted.remove(&index);
            let list: Vec<_> = files
                .iter()
                .map(|(path, file)| volume::File {
                    path,
                    content: &file.content,
                    mode: file.mode,
                })
                .collect();
            volume::write(&mount_directory(&write.paths.root, index), &list)?;
            self.mounted.insert(index, files.clone());
        }
        Ok(())
    }
}
