//! Owns the writing of rendered files into a directory that is no service's: for looking at, or for another program. What
//! else is in the directory stays as it is.

use std::path::{Path, PathBuf};

use super::attributes::Modes;
use super::ledger::Ledger;
use super::staging::stage;
use super::tree::Tree;
use super::{FilesError, OWN_DIRECTORY, Secrecy, check};
use kubesup_common::Files;
use kubesup_common::settings::FileModes;

/// Writes all files of a rendering, hooks executable and config files as in a service's directory. All are written beside
/// their targets before the first rename. Returns their paths.
pub fn rendering(
    directory: &Path,
    rendered: &Files,
    secrecy: Secrecy,
    named: &FileModes,
) -> Result<Vec<PathBuf>, FilesError> {
    for path in rendered.keys() {
        check(path)?;
    }
    let tree = Tree::open(directory.to_owned(), None, OWN_DIRECTORY)?;
    let modes = Modes {
        secrecy,
        named: named.clone(),
    };
    let files = rendered.iter();
    let files = files.map(|(path, text)| (path.as_str(), text.as_bytes()));
    // Whatever others have there is replaced.
    let mut ledger = Ledger::default();
    stage(&tree, files, &modes, &ledger)?.commit(&tree, &mut ledger)?;
    Ok(rendered.keys().map(|path| tree.path(path)).collect())
}

/// Of one file: nobody knows what its values are.
///
/// Not a limit: a mode.
const ONE: u32 = 0o640;

/// Writes one file, which its owner and its group may read. Returns its path.
pub fn file(directory: &Path, name: &str, text: &str) -> Result<PathBuf, FilesError> {
    let tree = Tree::open(directory.to_owned(), None, OWN_DIRECTORY)?;
    tree.replace(name, text.as_bytes(), ONE)?;
    Ok(tree.path(name))
}
