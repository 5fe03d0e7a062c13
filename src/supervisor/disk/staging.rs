//! Stages and removes the files that a check validates.
//!
//! The `check` hook gets a copy. The command of the `check` setting gets the files in place, because files that are not
//! templates include each other by absolute path.
//!
//! A check in place changes the files only while its command runs. It waits for a start or a reload, and delays the
//! next.

use std::sync::Arc;

use kubesup_service::{DiskError, Write};
use kubesup_settings::paths::STAGED;
use tracing::warn;

use super::{Disk, contents, disk_errors, secrecy};

impl Disk {
    /// Stages a revision for its `check` hook. On failure, returns all errors.
    pub(crate) fn stage(&mut self, write: &Write) -> Result<(), Vec<DiskError>> {
        self.prepare(write)?;
        self.repair_links()?;
        if write.settings.check.is_some() {
            return self.stage_in_place(write).inspect_err(|_| self.unstage());
        }
        let config = &write.config;
        let (Some(files), Some(staged)) = (&self.files, config.staged.first()) else {
            return Ok(());
        };
        let uploaded = contents(&write.cluster_state.inputs.files);
        let result = files.write_check_dir(STAGED, &staged.files, &uploaded, secrecy(config));
        result.map_err(|error| {
            self.unstage();
            disk_errors(&error)
        })
    }

    fn stage_in_place(&mut self, write: &Write) -> Result<(), Vec<DiskError>> {
        // Hooks can run during the check, so they keep their accepted version.
        let is_hook = |(path, _): &(&String, &String)| path.starts_with("hooks/");
        let others = write.config.files.iter().filter(|file| !is_hook(file));
        let files = self.on_disk.iter().filter(is_hook).chain(others);
        let files = Arc::new(
            files
                .map(|(path, text)| (path.clone(), text.clone()))
                .collect(),
        );
        if write.is_edit {
            self.begin_repair();
        }
        self.is_staged_in_place = true;
        self.put_in_place(write, &files)
    }

    /// Returns whether the program would read files that have not passed their check.
    pub(crate) fn is_staged_in_place(&self) -> bool {
        self.is_staged_in_place
    }

    /// Undoes a check in place that has ended.
    pub(super) fn return_to_accepted(&mut self) {
        if !self.is_staged_in_place
            && let Some(accepted) = self.accepted.clone()
            && let Err(errors) = self.put_in_place(&accepted, &accepted.config.files)
        {
            for error in errors {
                warn!(%error, "cannot restore the files after a check, retrying before the next start");
            }
        }
    }

    /// Removes the staged files, whether or not they passed the check. A valid edit can still have to wait for a restart.
    pub(crate) fn unstage(&mut self) {
        if std::mem::take(&mut self.is_staged_in_place) {
            self.return_to_accepted();
        }
        if let Some(files) = &self.files
            && let Err(error) = files.remove_check_dir(STAGED)
        {
            warn!(%error, "cannot remove staged files, retrying at the next check");
        }
    }
}
