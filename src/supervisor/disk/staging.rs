//! Stages and removes the files that the `check` hook validates.

use kubesup_service::{DiskError, Write};
use kubesup_settings::paths::STAGED;
use tracing::warn;

use super::{Disk, contents, secrecy};

impl Disk {
    /// Stages a revision for its `check` hook. On failure, returns all errors.
    pub(crate) fn stage(&mut self, write: &Write) -> Result<(), Vec<DiskError>> {
        self.prepare(write)?;
        let revision = &write.revision;
        let (Some(files), Some(staged)) = (&self.files, &revision.staged) else {
            return Ok(());
        };
        let uploaded = contents(&write.cluster_state.inputs.files);
        let result = files.write_check_dir(STAGED, staged, &uploaded, secrecy(revision));
        result.map_err(|error| {
            self.unstage();
            vec![DiskError::Files(error.to_string())]
        })
    }

    /// Removes the staged files.
    pub(crate) fn unstage(&self) {
        if let Some(files) = &self.files
            && let Err(error) = files.remove_check_dir(STAGED)
        {
            warn!(%error, "cannot remove staged files, retrying at the next check");
        }
    }
}
