//! Records the exit status of the `install` hook on disk for the next startup.

use kubesup_os::files::ServiceFiles;
use kubesup_render::package::PackageMetadata;
use tracing::warn;

use super::Disk;

impl Disk {
    /// Returns whether the `install` hook has already succeeded for this package.
    pub(super) fn is_installed(&self, metadata: &PackageMetadata) -> bool {
        let status = self.files.as_ref().map(ServiceFiles::install_status);
        matches!(status, Some(Ok(Some(status))) if status == install_status(0, metadata))
    }

    /// Records the status of the `install` hook.
    pub(crate) fn record_install(&self, status: &str) {
        if let Some(files) = &self.files
            && let Err(error) = files.write_install_status(status)
        {
            warn!(%error, "cannot record the install hook status, so the hook will run again at the next startup");
        }
    }
}

/// Formats the status record. The package identifier is included, so that a new release runs the hook again.
pub(crate) fn install_status(code: i32, metadata: &PackageMetadata) -> String {
    format!("{code} {}\n", metadata.ident())
}
