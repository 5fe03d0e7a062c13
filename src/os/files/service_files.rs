//! Writes the service files in `<svc>/files`, the equivalent of Habitat's `hab file upload`.
//!
//! All files change in one step, as in a Secret volume. The contents are stored in a version directory, such as `..7`,
//! and one rename switches the symlink `..data` to the next version. Each visible file is a symlink through `..data`.
//! Unlike in a volume, subdirectories are real, because some programs do not follow symlinks to directories.
//! Unrelated files in the directory are preserved.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use kubesup_settings::path;

use super::ledger::{self, Ledger};
use super::staging::{NewFile, Staging};
use super::tree::split;
use super::{FilesError, READABLE, ServiceFiles, WriteSummary};

/// The directory of the service files.
const DIRECTORY: &str = "files";
/// The symlink to the current version.
const CURRENT: &str = "files/..data";
/// The mode of a version directory. The mode of `files` itself controls access.
const VERSION_DIRECTORY: u32 = 0o755;

/// The contents of service files by name. A name can include subdirectories.
pub type Contents<'a> = BTreeMap<&'a str, &'a [u8]>;

impl ServiceFiles {
    /// Updates the service files on disk to match `files`.
    ///
    /// A file that is unchanged since `before` but differs on disk has drifted and is not rewritten. An error before
    /// the switch leaves the old files intact.
    pub fn write_uploaded(
        &mut self,
        files: &Contents<'_>,
        before: &Contents<'_>,
    ) -> Result<WriteSummary, FilesError> {
        let mut ledger = self.uploaded.clone();
        let mut summary = WriteSummary::default();
        let version = self.version();
        let mut paths = Vec::new();
        for (name, content) in files {
            check(name)?;
            let at = format!("{DIRECTORY}/{name}");
            let needs_new_mode = self.modes.have_changed(&at, self.uploaded.assigned(&at));
            let is_same = self.has_upload(version, name, content)?;
            ledger.add_file(&at);
            if needs_new_mode || !is_same && before.get(name) != Some(content) {
                summary.written.push(at.clone());
            } else if !is_same {
                summary.drifted.push(at.clone());
            }
            paths.push(at);
        }
        let wanted: BTreeSet<&str> = paths.iter().map(String::as_str).collect();
        let obsolete = self.uploaded.files().filter(|at| !wanted.contains(at));
        summary.removed = obsolete.map(str::to_owned).collect();
        let changed: BTreeSet<&str> = summary.written.iter().map(String::as_str).collect();
        let removed: Vec<&str> = summary.removed.iter().map(String::as_str).collect();
        if !changed.is_empty() || !removed.is_empty() {
            self.add_missing(&mut ledger, changed.iter().copied());
            // Record new paths before creating them, so that a crash leaves no untracked files.
            self.save_uploaded_ledger(ledger.clone())?;
            self.remove_conflicts(&self.uploaded, &changed, &removed)?;
            self.remove_old_versions();
            let switched = self.switch_version(files, &changed, &mut ledger);
            let removed =
                switched.and_then(|()| removed.iter().try_for_each(|at| self.tree.remove(at)));
            self.remove_old_versions();
            removed?;
        }
        self.save_uploaded_ledger(self.pruned(&ledger, &wanted)?)?;
        Ok(summary)
    }

    /// Returns the paths of the service files that are known to differ on disk.
    pub(super) fn changed_uploads(&self, files: &Contents<'_>) -> Vec<String> {
        let version = self.version();
        let changed = files
            .iter()
            .filter(|(name, content)| matches!(self.has_upload(version, name, content), Ok(false)));
        changed
            .map(|(name, _)| format!("{DIRECTORY}/{name}"))
            .collect()
    }

    /// Returns whether a service file has this content, and still has its link.
    fn has_upload(&self, version: u64, name: &str, content: &[u8]) -> Result<bool, FilesError> {
        let found = self.tree.read(&stored(version, name), content.len())?;
        Ok(found.is_some_and(|bytes| bytes == content)
            && self.tree.read_link(&format!("{DIRECTORY}/{name}")) == Some(link_target(name)))
    }

    /// Writes the next version and switches to it. Then replaces the links of the changed files, so that a program that
    /// watches their directory receives an event with their names.
    fn switch_version(
        &self,
        files: &Contents<'_>,
        changed: &BTreeSet<&str>,
        ledger: &mut Ledger,
    ) -> Result<(), FilesError> {
        let (tree, version) = (&self.tree, self.version());
        let next = version.wrapping_add(1);
        let create =
            |file: &str| tree.create_directories(split(file).0, VERSION_DIRECTORY, tree.owner());
        create(&stored(next, ""))?;
        let (mut staging, mut links) = (Staging::new(tree, self.modes.readers), Vec::new());
        for (name, content) in files {
            let (old, new) = (stored(version, name), stored(next, name));
            let path = format!("{DIRECTORY}/{name}");
            create(&new)?;
            if changed.contains(path.as_str()) {
                links.push((path.clone(), link_target(name)));
            } else if tree.hard_link(&old, &new).is_ok() {
                // An unchanged file keeps its inode, its attributes and any drift.
                continue;
            }
            let file = NewFile {
                path: &path,
                stored: &new,
                found: tree.attributes(&old),
                content,
            };
            staging.add_file(&file, &self.modes, &self.uploaded)?;
        }
        staging.add_link(CURRENT, &format!("..{next}"))?;
        for (path, target) in links {
            staging.add_link(&path, &target)?;
        }
        staging.commit(ledger)
    }

    /// Returns the number of the current version, or 0 before the first write.
    fn version(&self) -> u64 {
        let target = self.tree.read_link(CURRENT);
        target.as_deref().and_then(version_number).unwrap_or(0)
    }

    /// Removes all versions except the current version. Ignores errors, because the next switch tries again.
    fn remove_old_versions(&self) {
        // Do not follow a symlink at `files`.
        if !self.tree.has_directory(DIRECTORY) {
            return;
        }
        let current = self.version();
        let entries = fs::read_dir(self.tree.path(DIRECTORY));
        for entry in entries.into_iter().flatten().flatten() {
            let number = entry.file_name().to_str().and_then(version_number);
            if number.is_some_and(|number| number != current) {
                let _ = fs::remove_dir_all(entry.path());
            }
        }
    }

    fn save_uploaded_ledger(&mut self, ledger: Ledger) -> Result<(), FilesError> {
        if ledger != self.uploaded {
            let name = ledger::UPLOADED.name;
            self.tree
                .replace(name, ledger.to_text().as_bytes(), READABLE)?;
            self.uploaded = ledger;
        }
        Ok(())
    }
}

/// Returns the path of a file's content in a version.
fn stored(version: u64, name: &str) -> String {
    format!("{DIRECTORY}/..{version}/{name}")
}

fn version_number(directory: &str) -> Option<u64> {
    directory.strip_prefix("..")?.parse().ok()
}

/// Returns the relative target of a visible file.
fn link_target(name: &str) -> String {
    format!("{}..data/{name}", "../".repeat(path::parents(name).count()))
}

fn check(name: &str) -> Result<(), FilesError> {
    path::check(name).map_err(|problem| FilesError::Path {
        path: name.to_owned(),
        problem,
    })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};
    use std::path::Path;

    use super::*;

    fn open(svc: &Path) -> ServiceFiles {
        ServiceFiles::open(svc.to_owned(), None, crate::files::Readers::Group).unwrap()
    }

    fn write(files: &mut ServiceFiles, pairs: &[(&str, &str)]) -> WriteSummary {
        let pairs = pairs.iter().map(|(name, text)| (*name, text.as_bytes()));
        files
            .write_uploaded(&pairs.collect(), &Contents::new())
            .unwrap()
    }

    fn names(svc: &Path) -> Vec<String> {
        let mut names: Vec<_> = fs::read_dir(svc.join("files"))
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .filter(|name| !name.starts_with(".."))
            .collect();
        names.sort();
        names
    }

    #[test]
    fn writes_changed_and_removes_obsolete_files() {
        let dir = tempfile::tempdir().unwrap();
        let svc = dir.path().join("svc/demo");
        let mut files = open(&svc);
        assert_eq!(
            write(&mut files, &[("a", "1"), ("b", "1")]).written,
            ["files/a", "files/b"]
        );
        let mode = fs::metadata(svc.join("files/a"))
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o640);
        let written = write(&mut files, &[("a", "1"), ("b", "2")]);
        assert_eq!(
            (written.written, written.removed),
            (vec!["files/b".to_owned()], vec![])
        );
        fs::write(svc.join("files/theirs"), "x").unwrap();

        let mut files = open(&svc);
        assert_eq!(write(&mut files, &[("b", "2")]).removed, ["files/a"]);
        assert_eq!(
            names(&svc),
            ["b", "theirs"],
            "the program's file is preserved"
        );
        assert_eq!(write(&mut files, &[]).removed, ["files/b"]);
        assert_eq!(names(&svc), ["theirs"]);
    }

    #[test]
    fn creates_subdirectories_and_removes_them_when_empty() {
        let dir = tempfile::tempdir().unwrap();
        let svc = dir.path().join("svc/demo");
        let mut files = open(&svc);
        write(
            &mut files,
            &[("team/db/a", "1"), ("team/b", "1"), ("c", "1")],
        );
        assert_eq!(
            fs::read_to_string(svc.join("files/team/db/a")).unwrap(),
            "1"
        );
        fs::write(svc.join("files/team/theirs"), "x").unwrap();

        // After a restart, a file becomes a directory and a directory becomes a file.
        let mut files = open(&svc);
        let written = write(&mut files, &[("team/db", "2"), ("c/d/e", "2")]);
        assert_eq!(
            written.removed,
            ["files/c", "files/team/b", "files/team/db/a"]
        );
        assert_eq!(fs::read_to_string(svc.join("files/team/db")).unwrap(), "2");
        write(&mut files, &[]);
        assert_eq!(names(&svc), ["team"]);
        assert!(svc.join("files/team/theirs").exists());
        fs::remove_file(svc.join("files/team/theirs")).unwrap();
        write(&mut files, &[]);
        assert_eq!(names(&svc), Vec::<String>::new());
    }

    #[test]
    fn switch_preserves_drift_and_mode_and_removes_old_version() {
        let dir = tempfile::tempdir().unwrap();
        let svc = dir.path().join("svc/demo");
        let at = |name: &str| svc.join("files").join(name);
        let mut files = open(&svc);
        let first: Contents<'_> = ["a", "edited", "replaced"]
            .map(|name| (name, "1".as_bytes()))
            .into();
        files.write_uploaded(&first, &Contents::new()).unwrap();
        fs::set_permissions(at("a"), fs::Permissions::from_mode(0o600)).unwrap();
        fs::write(at("edited"), "x").unwrap();
        fs::remove_file(at("replaced")).unwrap();
        fs::write(at("replaced"), "x").unwrap();
        let read = || ["a", "edited", "replaced"].map(|name| fs::read_to_string(at(name)).unwrap());

        let mut second = first.clone();
        second.insert("a", b"2");
        let summary = files.write_uploaded(&second, &first).unwrap();
        assert_eq!(summary.drifted, ["files/edited", "files/replaced"]);
        assert_eq!(read(), ["2", "x", "x"]);
        assert_eq!(
            at("a").metadata().unwrap().permissions().mode() & 0o777,
            0o600
        );

        files.write_uploaded(&second, &Contents::new()).unwrap();
        assert_eq!(read(), ["2", "1", "1"]);
        assert_eq!(
            fs::read_dir(at("")).unwrap().count(),
            5,
            "..data and one version"
        );
    }

    #[test]
    fn rendered_and_service_files_are_independent() {
        let dir = tempfile::tempdir().unwrap();
        let svc = dir.path().join("svc/demo");
        let mut files = open(&svc);
        write(&mut files, &[("a", "1")]);
        let rendered = [("config/x".to_owned(), "1".to_owned())].into();
        let none = BTreeMap::new();
        let secrecy = super::super::Secrecy::Open;
        files.write(&rendered, &none, secrecy).unwrap();
        assert_eq!(names(&svc), ["a"]);
        write(&mut files, &[]);
        assert!(svc.join("config/x").exists());
    }

    #[test]
    fn conflict_is_reported_without_changing_files() {
        let dir = tempfile::tempdir().unwrap();
        let svc = dir.path().join("svc/demo");
        let mut files = open(&svc);
        write(&mut files, &[("a", "1")]);
        fs::create_dir(svc.join("files/b")).unwrap();
        let wanted = [("a", "2".as_bytes()), ("b", "2".as_bytes())].into();
        let error = files
            .write_uploaded(&wanted, &Contents::new())
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("files/b: ") && error.contains("remove the directory"),
            "{error}"
        );
        assert_eq!(fs::read_to_string(svc.join("files/a")).unwrap(), "1");
        for name in ["..", "a/../b", "/x"] {
            assert!(
                files
                    .write_uploaded(&[(name, "".as_bytes())].into(), &Contents::new())
                    .is_err(),
                "{name}"
            );
        }
    }

    #[test]
    fn never_writes_through_symlink() {
        let dir = tempfile::tempdir().unwrap();
        let svc = dir.path().join("svc/demo");
        let elsewhere = dir.path().join("elsewhere");
        fs::create_dir(&elsewhere).unwrap();
        fs::create_dir_all(&svc).unwrap();
        symlink(&elsewhere, svc.join("files")).unwrap();
        let mut files = open(&svc);
        let error = files
            .write_uploaded(&[("a", "1".as_bytes())].into(), &Contents::new())
            .unwrap_err();
        assert!(error.to_string().contains("symbolic link"), "{error}");
        assert_eq!(fs::read_dir(&elsewhere).unwrap().count(), 0);

        // A symlink at the path of a file is replaced, not followed.
        let svc = dir.path().join("svc/other");
        let mut files = open(&svc);
        symlink(elsewhere.join("target"), svc.join("files/a")).unwrap();
        write(&mut files, &[("a", "1")]);
        assert!(!elsewhere.join("target").exists());
        assert_eq!(fs::read_to_string(svc.join("files/a")).unwrap(), "1");
    }
}
