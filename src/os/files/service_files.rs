//! Writes the service files in `<svc>/files`, the equivalent of Habitat's `hab file upload`.
//!
//! Changed files are staged as a set and replaced atomically. Unrelated files in the directory are preserved.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_common::path;

use super::ledger::{self, Ledger};
use super::staging::stage;
use super::{FilesError, READABLE, ServiceFiles, WriteSummary};

/// The directory of the service files.
const DIRECTORY: &str = "files";

/// The contents of service files by name. A name can include subdirectories.
pub type Contents<'a> = BTreeMap<&'a str, &'a [u8]>;

impl ServiceFiles {
    /// Updates the service files on disk to match `files`.
    ///
    /// A file that is unchanged since `before` but differs on disk has drifted and is not rewritten. An error before
    /// the first rename leaves the old files intact.
    pub fn write_uploaded(
        &mut self,
        files: &Contents<'_>,
        before: &Contents<'_>,
    ) -> Result<WriteSummary, FilesError> {
        let mut combined = self.uploaded.clone();
        let mut written = WriteSummary::default();
        let mut changed = Vec::new();
        for (name, content) in files {
            check(name)?;
            let at = format!("{DIRECTORY}/{name}");
            let needs_new_mode = self.modes.have_changed(&at, self.uploaded.assigned(&at));
            let found = self.tree.read(&at, content.len())?;
            let is_same = found.is_some_and(|bytes| bytes == *content);
            combined.add_file(&at);
            if needs_new_mode || !is_same && before.get(name) != Some(content) {
                changed.push((at, *content));
            } else if !is_same {
                written.drifted.push(at);
            }
        }
        let wanted: Vec<String> = files
            .keys()
            .map(|name| format!("{DIRECTORY}/{name}"))
            .collect();
        let wanted: BTreeSet<&str> = wanted.iter().map(String::as_str).collect();
        let obsolete = self.uploaded.files().filter(|at| !wanted.contains(at));
        written.removed = obsolete.map(str::to_owned).collect();
        let new: BTreeSet<&str> = changed.iter().map(|(at, _)| at.as_str()).collect();
        self.add_missing(&mut combined, new.iter().copied());
        // Record new paths before creating them, so that a crash leaves no untracked files.
        self.save_uploaded_ledger(combined.clone())?;
        let removed: Vec<&str> = written.removed.iter().map(String::as_str).collect();
        self.remove_conflicts(&self.uploaded, &new, &removed)?;
        let contents = changed.iter().map(|(at, content)| (at.as_str(), *content));
        let staged = stage(&self.tree, contents, &self.modes, &self.uploaded)?;
        staged.commit(&self.tree, &mut combined)?;
        for at in &written.removed {
            self.tree.remove(at)?;
        }
        self.save_uploaded_ledger(self.pruned(&self.uploaded, &combined, &wanted)?)?;
        written.written = changed.into_iter().map(|(at, _)| at).collect();
        Ok(written)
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
        ServiceFiles::open(svc.to_owned(), None).unwrap()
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
