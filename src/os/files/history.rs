//! Reads and writes `.history` in the service directory, which preserves the history across container restarts.

use std::path::Path;

use super::FilesError;
use super::tree::Tree;

/// The file name.
const NAME: &str = ".history";
/// The mode of the file. The history includes user actions and hook output, so only kubesup can read it.
const MODE: u32 = 0o600;

/// Returns the file content. The result is empty if the file is missing, unreadable or too long.
pub fn read(svc: &Path, max_bytes: usize) -> Result<Vec<u8>, FilesError> {
    let tree = Tree::existing(svc.to_owned())?;
    let content = tree.map(|tree| tree.read(NAME, max_bytes)).transpose()?;
    let content = content.flatten().unwrap_or_default();
    Ok(if content.len() > max_bytes {
        Vec::new()
    } else {
        content
    })
}

/// Replaces the file. Has no effect if the service directory does not exist yet.
pub fn write(svc: &Path, record: &[u8]) -> Result<(), FilesError> {
    match Tree::existing(svc.to_owned())? {
        Some(tree) => tree.replace(NAME, record, MODE),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn round_trips_with_private_mode() {
        let dir = tempfile::tempdir().unwrap();
        write(&dir.path().join("not-there"), b"x").unwrap();
        assert_eq!(read(&dir.path().join("not-there"), 10).unwrap(), b"");
        assert_eq!(read(dir.path(), 10).unwrap(), b"");
        write(dir.path(), b"a change\n").unwrap();
        assert_eq!(read(dir.path(), 10).unwrap(), b"a change\n");
        let mode = fs::metadata(dir.path().join(NAME)).unwrap().permissions();
        assert_eq!(mode.mode() & 0o777, 0o600);
        assert_eq!(read(dir.path(), 8).unwrap(), b"", "too long");
    }

    #[test]
    fn ignores_symlinks_and_special_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(NAME);
        fs::write(dir.path().join("other"), "secret").unwrap();
        symlink("other", &path).unwrap();
        assert_eq!(read(dir.path(), 100).unwrap(), b"");
        write(dir.path(), b"x").unwrap();
        assert_eq!(fs::read(dir.path().join("other")).unwrap(), b"secret");
        fs::remove_file(&path).unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, &path, rustix::fs::Mode::RUSR).unwrap();
        assert_eq!(
            read(dir.path(), 100).unwrap(),
            b"",
            "a named pipe does not block the read"
        );
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        assert_eq!(read(dir.path(), 100).unwrap(), b"");
        assert!(write(dir.path(), b"x").is_err());
    }
}
