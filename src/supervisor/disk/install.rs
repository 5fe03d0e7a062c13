//! Owns the note of how the `install` hook has ended, on disk, so that the next start knows. Never runs it.

use tracing::warn;

use super::Disk;
use kubesup_os::files::ServiceFiles;
use kubesup_render::package::Facts;

impl Disk {
    /// Whether the `install` hook has succeeded for this package before.
    pub(super) fn is_installed(&self, facts: &Facts) -> bool {
        let status = self.files.as_ref().map(ServiceFiles::install_status);
        matches!(status, Some(Ok(Some(status))) if status == install_status(0, facts))
    }

    /// Notes how the `install` hook has ended, so that the next start knows.
    pub(crate) fn note_install(&self, status: &str) {
        if let Some(files) = &self.files
            && let Err(error) = files.write_install_status(status)
        {
            warn!(%error, "the end of the install hook is not noted; it will run again at the next start");
        }
    }
}

/// What is noted of its end. A new release of a package is installed anew.
pub(crate) fn install_status(code: i32, facts: &Facts) -> String {
    format!("{code} {}\n", facts.ident())
}
