//! Stages and removes the files that the `check` hook validates.

use tracing::warn;

use super::{Disk, contents, secrecy};
use kubesup_common::paths::STAGED;
use kubesup_service::Write;

impl Disk {
    /// Stages a revision for its `check` hook. On failure, returns all errors.
    pub(crate) fn stage(&mut self, write: &Write) -> Result<(), Vec<String>> {
        self.prepare(write)?;
        let revision = &write.revision;
        let (Some(files), Some(staged)) = (&self.files, &revision.staged) else {
            return Ok(());
        };
        let uploaded = contents(&write.world.inputs.files);
        let laid = files.lay_apart(STAGED, staged, &uploaded, secrecy(revision));
        laid.map_err(|error| {
            self.unstage();
            vec![error.to_string()]
        })
    }

    /// Removes the staged files.
    pub(crate) fn unstage(&self) {
        if let Some(files) = &self.files
            && let Err(error) = files.clear_apart(STAGED)
        {
            warn!(%error, "cannot remove staged files, retrying at the next check");
        }
    }
}
