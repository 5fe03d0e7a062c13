//! Writes rendered files to a directory other than a service directory, for inspection or for another program.
//! Unrelated files are preserved.

use std::path::{Path, PathBuf};

use kubesup_settings::FileModes;
use kubesup_settings::Files;

use super::attributes::Modes;
use super::ledger::Ledger;
use super::staging::stage;
use super::tree::Tree;
use super::{FilesError, Readers, SUPERVISOR_DIRECTORY, Secrecy, check};

/// Writes all rendered files with the same modes as in local mode, and returns their paths. All files are
/// staged before the first rename.
pub fn rendering(
    directory: &Path,
    rendered: &Files,
    secrecy: Secrecy,
    configured: &FileModes,
) -> Result<Vec<PathBuf>, FilesError> {
    for path in rendered.keys() {
        check(path)?;
    }
    let tree = Tree::open(directory.to_owned(), None, SUPERVISOR_DIRECTORY)?;
    let modes = Modes {
        secrecy,
        readers: Readers::Group,
        configured: configured.clone(),
    };
    let files = rendered.iter();
    let files = files.map(|(path, text)| (path.as_str(), text.as_bytes()));
    // With an empty ledger, the attributes of existing files are not preserved.
    let mut ledger = Ledger::default();
    stage(&tree, files, &modes, &ledger)?.commit(&mut ledger)?;
    Ok(rendered.keys().map(|path| tree.path(path)).collect())
}

/// The mode of a single exported file, which may contain secrets.
const SINGLE_FILE_MODE: u32 = 0o640;

/// Writes a single file that its owner and group can read, and returns the path.
pub fn file(directory: &Path, name: &str, text: &str) -> Result<PathBuf, FilesError> {
    let tree = Tree::open(directory.to_owned(), None, SUPERVISOR_DIRECTORY)?;
    tree.replace(name, text.as_bytes(), SINGLE_FILE_MODE)?;
    Ok(tree.path(name))
}
