//! Keeps the service account token from a program that does not run as root.
//!
//! kubesup confines its own main thread, and not only its children. The program can write to kubesup's directories, so
//! it could otherwise make kubesup read the token through a link. Only the thread of the [`TokenReader`] keeps access.

use std::path::Path;

use kubesup_cli::StartError;
use kubesup_cluster::token::{self, TokenReader};
use kubesup_os::process::hide_directory;
use kubesup_settings::paths::PRIVATE_TOKEN;
use kubesup_state::{Warning, WarningKind};

use super::source::StateSource;

/// Hides the private token, if the container mounts one. Returns a warning if the program can still read it.
///
/// Call this function before kubesup reads any file that the program could have written, and before any child starts.
pub(super) fn hide(source: &mut StateSource) -> Result<Option<Warning>, StartError> {
    let (StateSource::Cluster { access, .. }, Some(file)) = (source, token::private_file()) else {
        return Ok(None);
    };
    // Landlock does not stop root, which could read kubesup's memory, and it would hide new files directly under `/`.
    if rustix::process::geteuid().is_root() {
        return Ok(None);
    }
    let reader = TokenReader::start(file).map_err(|error| {
        StartError::Unavailable(format!("cannot read the token in {PRIVATE_TOKEN}: {error}"))
    })?;
    access.use_token(reader);
    let error = hide_directory(Path::new(PRIVATE_TOKEN)).err();
    Ok(error.map(|error| Warning {
        kind: WarningKind::Protection,
        message: format!(
            "the program can read the service account token: {error}; use a node that provides Landlock"
        ),
    }))
}
