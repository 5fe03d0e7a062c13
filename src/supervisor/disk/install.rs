//! Records the exit status of the `install` hook on disk for the next startup.

use tracing::warn;

use super::Disk;
use kubesup_os::files::ServiceFiles;
use kubesup_render::package::Facts;

impl Disk {
    /// Returns whether the `install` hook has already succeeded for this package.
    pub(super) fn is_installed(&self, facts: &Facts) -> bool {
        let status = self.files.as_ref().map(ServiceFiles::install_status);
        matches!(status, Some(Ok(Some(status))) if status == install_status(0, facts))
    }

    /// Records the status of the `install` hook.
    pub(crate) fn note_install(&self, status: &str) {
        if let Some(files) = &self.files
            && let Err(error) = files.write_install_status(status)
        {
            warn!(%error, "cannot record the install hook status, so the hook will run again at the next startup");
        }
    }
}

/// Formats the status record. The package identifier is included, so that a new release runs the hook again.
pub(crate) fn install_status(code: i32, facts: &Facts) -> String {
    format!("{code} {}\n", facts.ident())
}
