//! Keeps the content of Secrets off the node's disk.
//!
//! kubesup rejects a revision that would write such content to a directory that is not in memory. The output of a hook
//! or of the program can quote any Secret of the container, so kubesup then also saves no hook logs or history.

use kubesup_service::{DiskError, Write};
use kubesup_settings::cache::Secrets;
use kubesup_settings::paths::WRITTEN;
use tracing::info;

use super::Disk;
use crate::memory::is_in_memory;

/// Whether kubesup saves the output of processes, in the hook logs and in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum CapturedOutput {
    #[default]
    Saved,
    /// The output could put a Secret on a disk.
    Withheld,
}

impl Disk {
    /// Fails if the revision would put a Secret on a disk. The service directory must exist.
    pub(super) fn guard_secrets(&mut self, write: &Write) -> Result<(), DiskError> {
        if self.secrets == Secrets::Anywhere {
            return Ok(());
        }
        let (state, paths) = (&write.cluster_state, &write.paths);
        let container = &state.pod.container;
        let first_on_disk = |names: &[&str]| {
            let mut directories = names.iter().map(|name| paths.svc.join(name));
            directories.find(|directory| !is_in_memory(directory, &container.mounts))
        };
        let has_secret_content = write.config.has_secret_content(state);
        let knows_secrets = has_secret_content
            || write.config.environment.has_secrets()
            || container.has_secret_variables()
            || container.mounts.has_secrets();
        if knows_secrets
            && self.output == CapturedOutput::Saved
            && let Some(directory) = first_on_disk(&["", "logs"])
        {
            self.output = CapturedOutput::Withheld;
            info!(
                directory = %directory.display(),
                "saving no hook logs and no history, because they can quote a Secret and the directory is not in memory"
            );
        }
        if has_secret_content && let Some(directory) = first_on_disk(&WRITTEN) {
            return Err(DiskError::SecretOnDisk {
                directory,
                mount_path: paths.volume(),
            });
        }
        Ok(())
    }
}
