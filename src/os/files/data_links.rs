//! Places the program's own directories on another volume than the files that kubesup writes.

use std::io;
use std::os::unix::fs::symlink;
use std::path::Path;

use super::tree::Tree;
use super::{FilesError, Owner, Readers, SUPERVISOR_DIRECTORY, ownership};

/// The directories to which only the program writes.
const PROGRAM_DIRECTORIES: [&str; 3] = ["data", "static", "var"];

/// The other directories of the service. Links to them keep a path such as `var/../config` valid.
const SIBLINGS: [&str; 5] = ["config", "config_install", "files", "hooks", "logs"];

/// Creates `data`, `static` and `var` in `target`, and a link to each in the service directory `svc`. Keeps whatever
/// `svc` already has in place of a link, such as a mounted volume.
pub fn link_data_directories(
    svc: &Path,
    target: &Path,
    owner: Option<Owner>,
) -> Result<(), FilesError> {
    let open = |path: &Path| {
        ownership::check(path, owner)?;
        super::create_public_directory(path)?;
        Tree::open(path.to_owned(), owner, SUPERVISOR_DIRECTORY)
    };
    let (links, directories) = (open(svc)?, open(target)?);
    for name in PROGRAM_DIRECTORIES {
        if !directories.resolves_to_directory(name)? {
            directories.create_service_directory(name, Readers::Group)?;
        }
        link(&links, &directories, name)?;
    }
    for name in SIBLINGS {
        link(&directories, &links, name)?;
    }
    Ok(())
}

/// Creates a link to the entry of the same name in `to`, unless `from` has such an entry.
fn link(from: &Tree, to: &Tree, name: &str) -> Result<(), FilesError> {
    match symlink(to.path(name), from.path(name)) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
            Err(from.failed("create symlink", name, error))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn links_keep_existing_data_and_mounts() {
        let dir = tempfile::tempdir().expect("a directory");
        let (svc, disk) = (dir.path().join("svc/db"), dir.path().join("disk/svc/db"));
        fs::create_dir_all(disk.join("data")).expect("a directory");
        fs::write(disk.join("data/table"), "rows").expect("a file");
        fs::create_dir_all(svc.join("var")).expect("a directory");
        fs::create_dir_all(svc.join("config")).expect("a directory");
        for _container in 0..2 {
            link_data_directories(&svc, &disk, None).expect("links");
            let table = fs::read_to_string(svc.join("data/table"));
            assert_eq!(table.expect("a file"), "rows");
            assert_eq!(
                svc.join("static").read_link().ok(),
                Some(disk.join("static"))
            );
            assert!(svc.join("data/../config").is_dir());
            assert!(!svc.join("var").is_symlink());
        }
    }
}
