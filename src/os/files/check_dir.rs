//! Stages files for the `check` hook in a subdirectory of the service directory, with their final modes and owners. The
//! current files are not modified.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, fchown};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::fs::symlinkat;

use super::ledger::{RENDERED, UPLOADED};
use super::service_files::Contents;
use super::{Files, FilesError, Owner, Secrecy, ServiceFiles};

/// Service directories that staged files may refer to. The staging directory has symlinks to them.
const SHARED: [&str; 4] = ["data", "logs", "static", "var"];

/// A counter that gives each discarded staging directory a unique name.
static NEXT: AtomicU64 = AtomicU64::new(0);

impl ServiceFiles {
    /// Writes exactly these files to the directory `name`.
    pub fn write_check_dir(
        &self,
        name: &str,
        rendered: &Files,
        uploaded: &Contents<'_>,
        secrecy: Secrecy,
    ) -> Result<(), FilesError> {
        self.rename_for_removal(name)?;
        // Old directories that cannot be removed do not block staging.
        let _ = self.remove_all(&format!("{name}-"));
        let (owner, readers) = (self.tree.owner(), self.modes.readers);
        let directory = self
            .tree
            .create_directories(name, readers.directory_mode(), None)?;
        if let Some(Owner { gid, .. }) = owner {
            // The service user may not be in the group that the directory inherits from the volume.
            fchown(&directory, None, Some(gid))
                .map_err(|error| self.tree.failed("create directory", name, error))?;
        }
        for shared in SHARED {
            symlinkat(format!("../{shared}"), &directory, shared)
                .map_err(|error| self.tree.failed("create symlink", shared, error))?;
        }
        let mut check_files = ServiceFiles::open(self.tree.path(name), owner, readers)?;
        check_files.modes.configured = self.modes.configured.clone();
        check_files.write_uploaded(uploaded, &Contents::new())?;
        check_files.write(rendered, &Files::new(), secrecy)?;
        // The staging directory needs no ledgers.
        check_files.tree.remove(RENDERED.name)?;
        check_files.tree.remove(UPLOADED.name)
    }

    /// Removes the directory `name` recursively. Renames the directory first, so that other processes can no longer
    /// write to it by path.
    pub fn remove_check_dir(&self, name: &str) -> Result<(), FilesError> {
        self.rename_for_removal(name)?;
        self.remove_all(&format!("{name}-"))
    }

    /// Renames the directory `name`, if it exists, to an unused name.
    fn rename_for_removal(&self, name: &str) -> Result<(), FilesError> {
        loop {
            let number = NEXT.fetch_add(1, Ordering::Relaxed);
            let to = self.tree.path(&format!("{name}-{number}"));
            match fs::rename(self.tree.path(name), to) {
                Ok(()) => return Ok(()),
                Err(error) => match error.kind() {
                    io::ErrorKind::NotFound => return Ok(()),
                    // A previous container left a directory with this name.
                    io::ErrorKind::DirectoryNotEmpty | io::ErrorKind::AlreadyExists => {}
                    _ => return Err(self.tree.failed("rename directory", name, error)),
                },
            }
        }
    }

    /// Removes all directories whose names start with the prefix.
    fn remove_all(&self, prefix: &str) -> Result<(), FilesError> {
        let failed = |error: io::Error| self.tree.failed("remove directory", prefix, error);
        for entry in fs::read_dir(self.tree.path("")).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let name = entry.file_name();
            if !name.to_string_lossy().starts_with(prefix) {
                continue;
            }
            let removed = match fs::remove_dir_all(entry.path()) {
                // A hook that runs as kubesup's user made a directory read-only.
                Err(error)
                    if error.kind() == io::ErrorKind::PermissionDenied
                        && self.tree.owner().is_none() =>
                {
                    make_writable(&entry.path()).and_then(|()| fs::remove_dir_all(entry.path()))
                }
                removed => removed,
            };
            removed.map_err(failed)?;
        }
        Ok(())
    }
}

/// Recursively makes directories writable by their owner, without following symlinks.
fn make_writable(directory: &Path) -> io::Result<()> {
    fs::set_permissions(directory, Permissions::from_mode(0o700))?;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            make_writable(&entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;
    use std::path::PathBuf;

    use super::*;

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).unwrap();
        let mut names: Vec<_> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    fn stage_files(files: &ServiceFiles, text: &str) -> Result<(), FilesError> {
        let rendered = [
            ("config/app.conf".to_owned(), text.to_owned()),
            ("hooks/check".to_owned(), "#!/bin/sh\n".to_owned()),
        ];
        let uploaded = [("tls.key", "key".as_bytes())].into();
        files.write_check_dir(".staged", &rendered.into(), &uploaded, Secrecy::Secret)
    }

    fn service(owner: Option<Owner>) -> (tempfile::TempDir, PathBuf, ServiceFiles) {
        let dir = tempfile::tempdir().unwrap();
        let svc = dir.path().join("svc/demo");
        let files = ServiceFiles::open(svc.clone(), owner, crate::files::Readers::Group).unwrap();
        (dir, svc, files)
    }

    #[test]
    #[ignore = "needs root: run make test-system"]
    fn stages_only_new_files_and_preserves_current() {
        let owner = Owner { uid: 42, gid: 43 };
        let (_dir, svc, mut files) = service(Some(owner));
        let old = [("config/old.conf".to_owned(), "old".to_owned())].into();
        files.write(&old, &Files::new(), Secrecy::Open).unwrap();
        let before = names(&svc);

        stage_files(&files, "new").unwrap();

        let staged = svc.join(".staged");
        let expected = [
            "config",
            "config_install",
            "data",
            "files",
            "hooks",
            "logs",
            "static",
            "var",
        ];
        assert_eq!(names(&staged), expected);
        assert_eq!(names(&staged.join("config")), ["app.conf"]);
        let attributes = |path: &str| {
            let found = fs::metadata(staged.join(path)).unwrap();
            (found.mode() & 0o777, found.uid(), found.gid())
        };
        let euid = rustix::process::geteuid().as_raw();
        assert_eq!(attributes(""), (0o750, euid, 43));
        assert_eq!(attributes("config/app.conf"), (0o740, 42, 43));
        assert_eq!(attributes("files/tls.key"), (0o640, 42, 43));
        assert_eq!(attributes("hooks/check"), (0o750, euid, 43));
        fs::write(staged.join("var/x"), "").unwrap();
        assert!(svc.join("var/x").exists(), "var is shared with the service");

        files.remove_check_dir(".staged").unwrap();
        assert_eq!(names(&svc), before);
        assert_eq!(names(&svc.join("config")), ["old.conf"]);
        assert!(
            svc.join("var/x").exists(),
            "removal does not follow symlinks"
        );
    }

    #[test]
    fn removes_check_output_including_read_only_directories() {
        let (_dir, svc, files) = service(None);
        stage_files(&files, "1").unwrap();
        let hook_output = svc.join(".staged/config/theirs");
        fs::create_dir_all(hook_output.join("below")).unwrap();
        for directory in [hook_output.join("below"), hook_output] {
            fs::set_permissions(directory, Permissions::from_mode(0o000)).unwrap();
        }
        // Simulate a directory left by a crash.
        fs::create_dir(svc.join(".staged-0")).unwrap();
        stage_files(&files, "2").unwrap();
        assert_eq!(names(&svc.join(".staged/config")), ["app.conf"]);
        files.remove_check_dir(".staged").unwrap();
        let remaining = names(&svc);
        assert!(
            !remaining.iter().any(|name| name.starts_with(".staged")),
            "{remaining:?}"
        );
    }
}
