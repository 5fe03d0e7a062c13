//! Checks the ownership of the service directory, because kubesup executes the hooks in it.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::{FilesError, Owner};

/// The UID of root.
const ROOT: u32 = 0;

/// Checks that `<root>`, `<root>/svc`, the service directory and its `hooks` directory belong to kubesup's user, root
/// or the service user. Missing directories pass, because kubesup creates them.
pub(super) fn check(svc: &Path, owner: Option<Owner>) -> Result<(), FilesError> {
    let own = rustix::process::geteuid().as_raw();
    let is_trusted = |uid: u32| uid == own || uid == ROOT || owner.is_some_and(|o| o.uid == uid);
    let hooks = svc.join("hooks");
    for path in svc.ancestors().take(3).chain([hooks.as_path()]) {
        // Check both the symlink and its target, because either owner controls the content.
        for found in [path.symlink_metadata(), path.metadata()] {
            let uid = found.map(|found| found.uid()).ok();
            if let Some(uid) = uid.filter(|uid| !is_trusted(*uid)) {
                return Err(FilesError::UntrustedOwner {
                    path: path.to_owned(),
                    owner: uid,
                    own,
                });
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{chown, lchown, symlink};

    use super::*;

    #[test]
    #[ignore = "needs root: run make test-system"]
    fn rejects_untrusted_owner_with_suggested_fix() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("root");
        let svc = root.join("svc/demo");
        check(&svc, None).unwrap();
        std::fs::create_dir_all(svc.join("hooks")).unwrap();
        check(&svc, None).unwrap();
        let service = Some(Owner { uid: 42, gid: 42 });
        for path in [
            root.clone(),
            root.join("svc"),
            svc.clone(),
            svc.join("hooks"),
        ] {
            chown(&path, Some(42), Some(42)).expect("root");
            let error = check(&svc, None).unwrap_err().to_string();
            let start = format!(
                "cannot use directory {}: it is owned by user 42",
                path.display()
            );
            assert!(
                error.starts_with(&start) && error.contains("--root"),
                "{error}"
            );
            check(&svc, service).unwrap();
            assert!(check(&svc, Some(Owner { uid: 43, gid: 42 })).is_err());
            chown(&path, Some(0), Some(0)).unwrap();
        }
        let link = dir.path().join("link");
        symlink(&root, &link).unwrap();
        check(&link.join("svc/demo"), None).unwrap();
        lchown(&link, Some(42), Some(42)).unwrap();
        assert!(check(&link.join("svc/demo"), None).is_err());
    }
}
