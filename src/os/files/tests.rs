use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use tempfile::TempDir;

use super::*;

struct Service {
    root: TempDir,
    files: ServiceFiles,
}

fn service() -> Service {
    let root = tempfile::tempdir().unwrap();
    let files = ServiceFiles::open(root.path().join("svc/demo"), None, Readers::Group).unwrap();
    Service { root, files }
}

impl Service {
    fn svc(&self) -> PathBuf {
        self.root.path().join("svc/demo")
    }

    fn write(&mut self, pairs: &[(&str, &str)]) -> Result<WriteSummary, FilesError> {
        let rendered = pairs
            .iter()
            .map(|(path, text)| ((*path).into(), (*text).into()))
            .collect();
        self.files.write(&rendered, &Files::new(), Secrecy::Open)
    }

    fn reopen(&mut self) {
        self.files = ServiceFiles::open(self.svc(), None, Readers::Group).unwrap();
    }

    /// Lists all paths under `config` and `hooks`. Directories end with a slash.
    fn listing(&self) -> Vec<String> {
        let mut found = Vec::new();
        for top in ["config", "hooks"] {
            list(&self.svc().join(top), top, &mut found);
        }
        found.sort();
        found
    }

    fn text(&self, path: &str) -> String {
        fs::read_to_string(self.svc().join(path)).unwrap()
    }

    fn mode(&self, path: &str) -> u32 {
        fs::metadata(self.svc().join(path))
            .unwrap()
            .permissions()
            .mode()
            & 0o777
    }
}

fn list(directory: &Path, name: &str, found: &mut Vec<String>) {
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let name = format!("{name}/{}", entry.file_name().display());
        if entry.file_type().unwrap().is_dir() {
            list(&entry.path(), &name, found);
            found.push(format!("{name}/"));
        } else {
            found.push(name);
        }
    }
}

#[test]
fn layout_has_documented_modes() {
    let mut service = service();
    assert_eq!(service.mode(""), 0o755);
    for name in MANAGED_DIRECTORIES.into_iter().chain(DATA_DIRECTORIES) {
        let mode = match name {
            "hooks" | "logs" => 0o755,
            _ => 0o750,
        };
        assert_eq!(service.mode(name), mode, "{name}");
    }
    service
        .write(&[
            ("hooks/run", "r"),
            ("config/a", "a"),
            ("config/sub/deep/b", "b"),
        ])
        .unwrap();
    for (path, mode) in [
        ("hooks/run", 0o755),
        ("config/a", 0o740),
        ("config/sub", 0o750),
        ("config/sub/deep", 0o750),
        ("config/sub/deep/b", 0o740),
    ] {
        assert_eq!(service.mode(path), mode, "{path}");
    }
}

#[test]
fn preserves_existing_directories() {
    let root = tempfile::tempdir().unwrap();
    let svc = root.path().join("svc/demo");
    fs::create_dir_all(svc.join("config")).unwrap();
    fs::create_dir(root.path().join("volume")).unwrap();
    fs::set_permissions(svc.join("config"), fs::Permissions::from_mode(0o700)).unwrap();
    symlink(root.path().join("volume"), svc.join("data")).unwrap();
    ServiceFiles::open(svc.clone(), None, Readers::Group).unwrap();
    assert_eq!(
        fs::metadata(svc.join("config"))
            .unwrap()
            .permissions()
            .mode()
            & 0o777,
        0o700
    );
    assert!(fs::symlink_metadata(svc.join("data")).unwrap().is_symlink());
}

#[test]
fn writes_only_changed_files() {
    let mut service = service();
    let written = service
        .write(&[("config/a", "1"), ("config/b", "1")])
        .unwrap();
    assert_eq!(written.written, ["config/a", "config/b"]);
    let inode = |service: &Service, path| fs::metadata(service.svc().join(path)).unwrap().ino();
    let (a, b) = (inode(&service, "config/a"), inode(&service, "config/b"));
    let written = service
        .write(&[("config/a", "1"), ("config/b", "2")])
        .unwrap();
    assert_eq!(
        written,
        WriteSummary {
            written: vec!["config/b".into()],
            ..WriteSummary::default()
        }
    );
    assert_eq!(inode(&service, "config/a"), a);
    assert_ne!(inode(&service, "config/b"), b);
    service.reopen();
    assert_eq!(
        service
            .write(&[("config/a", "1"), ("config/b", "2")])
            .unwrap(),
        WriteSummary::default()
    );
}

#[test]
fn removes_only_obsolete_managed_files_after_restart() {
    let mut service = service();
    service
        .write(&[
            ("hooks/init", "i"),
            ("config/sub/deep/a", "a"),
            ("config/kept/b", "b"),
        ])
        .unwrap();
    fs::write(service.svc().join("config/kept/theirs"), "x").unwrap();
    fs::write(service.svc().join("config/theirs"), "x").unwrap();
    service.reopen();
    let written = service.write(&[]).unwrap();
    assert_eq!(
        written.removed,
        ["config/kept/b", "config/sub/deep/a", "hooks/init"]
    );
    assert_eq!(
        service.listing(),
        ["config/kept/", "config/kept/theirs", "config/theirs"]
    );
    assert_eq!(service.write(&[]).unwrap(), WriteSummary::default());
}

#[test]
fn path_can_switch_between_file_and_directory() {
    let mut service = service();
    for pairs in [
        &[("config/a", "1")],
        &[("config/a/b/c", "2")],
        &[("config/a/b", "3")],
        &[("config/a", "4")],
    ] {
        service.write(pairs).unwrap();
        let (path, text) = pairs[0];
        assert_eq!(service.text(path), text);
        assert_eq!(
            service
                .listing()
                .iter()
                .filter(|name| !name.ends_with('/'))
                .count(),
            1
        );
    }
    assert_eq!(service.listing(), ["config/a"]);
}

#[test]
fn rejects_escaping_paths_before_writing() {
    let mut service = service();
    for path in [
        "config/../../x",
        "/etc/x",
        "config/a\0b",
        "hooks/a/b",
        "data/x",
        "run",
        "config",
        "config/",
    ] {
        let error = service
            .write(&[("config/a", "new"), (path, "x")])
            .unwrap_err();
        assert!(
            matches!(
                error,
                FilesError::Path { .. } | FilesError::OutsideLayout { .. }
            ),
            "{path}: {error}"
        );
    }
    assert_eq!(service.listing(), Vec::<String>::new());
}

#[test]
fn failed_write_preserves_old_files_without_temporaries() {
    let mut service = service();
    service
        .write(&[("config/a", "old"), ("hooks/run", "old")])
        .unwrap();
    symlink("/tmp", service.svc().join("config/out")).unwrap();
    let error = service
        .write(&[
            ("config/a", "new"),
            ("config/out/x", "x"),
            ("hooks/run", "new"),
        ])
        .unwrap_err();
    assert!(
        matches!(&error, FilesError::NotDirectory { path } if path.ends_with("config/out")),
        "{error}"
    );
    assert_eq!(
        (service.text("config/a"), service.text("hooks/run")),
        ("old".into(), "old".into())
    );
    fs::remove_file(service.svc().join("config/out")).unwrap();

    fs::create_dir(service.svc().join("config/z")).unwrap();
    let error = service
        .write(&[("config/a", "new"), ("config/z", "x"), ("hooks/run", "old")])
        .unwrap_err();
    assert!(
        error.to_string().contains("config/z: Is a directory"),
        "{error}"
    );
    assert_eq!(service.text("config/a"), "old");
    assert_eq!(service.listing(), ["config/a", "config/z/", "hooks/run"]);
    service.reopen();
    service.write(&[("config/a", "new")]).unwrap();
    assert_eq!(service.listing(), ["config/a", "config/z/"]);
}

#[test]
fn rejects_symlinked_config_directory() {
    let root = tempfile::tempdir().unwrap();
    let svc = root.path().join("svc/demo");
    fs::create_dir_all(&svc).unwrap();
    symlink("/tmp", svc.join("config")).unwrap();
    let error = ServiceFiles::open(svc, None, Readers::Group).unwrap_err();
    assert!(matches!(error, FilesError::NotDirectory { .. }), "{error}");
}

#[test]
fn replaces_or_removes_symlink_without_following() {
    let mut service = service();
    service
        .write(&[("config/a", "1"), ("config/b", "1")])
        .unwrap();
    let outside = service.root.path().join("outside");
    fs::write(&outside, "1").unwrap();
    for name in ["a", "b"] {
        let path = service.svc().join("config").join(name);
        fs::remove_file(&path).unwrap();
        symlink(&outside, &path).unwrap();
    }
    let written = service.write(&[("config/a", "1")]).unwrap();
    assert_eq!(
        written,
        WriteSummary {
            written: vec!["config/a".into()],
            removed: vec!["config/b".into()],
            ..WriteSummary::default()
        }
    );
    assert!(
        fs::symlink_metadata(service.svc().join("config/a"))
            .unwrap()
            .is_file()
    );
    assert_eq!(service.listing(), ["config/a"]);
    assert_eq!(fs::read_to_string(outside).unwrap(), "1");
}

#[test]
fn open_removes_only_temporary_files() {
    let mut service = service();
    service.write(&[("config/sub/a", "1")]).unwrap();
    let svc = service.svc();
    let temporaries = ["x", "config/x", "config/sub/x", "hooks/x"]
        .map(|path| svc.join(path).with_file_name("..kubesup-1-7.tmp"));
    for path in &temporaries {
        fs::write(path, "half").unwrap();
    }
    fs::write(svc.join("config/.kubesup-notes"), "theirs").unwrap();
    service.reopen();
    for path in &temporaries {
        assert!(!path.exists(), "{}", path.display());
    }
    assert_eq!(
        service.listing(),
        ["config/.kubesup-notes", "config/sub/", "config/sub/a"]
    );
}

#[test]
fn writes_run_copy_and_manages_pid_file() {
    let service = service();
    let run = service.files.write_run("#!/bin/sh\n").unwrap();
    assert_eq!(run, service.svc().join("run"));
    assert_eq!(service.mode("run"), 0o755);
    service.files.write_pid(4711).unwrap();
    assert_eq!(service.text("PID"), "4711");
    assert_eq!(service.mode("PID"), 0o644);
    service.files.write_pid(47).unwrap();
    assert_eq!(service.text("PID"), "47");
    service.files.remove_pid().unwrap();
    service.files.remove_pid().unwrap();
    assert!(!service.svc().join("PID").exists());
}

#[test]
fn root_creation_error_names_directory() {
    let error =
        ServiceFiles::open("/proc/kubesup/svc/demo".into(), None, Readers::Group).unwrap_err();
    let text = error.to_string();
    assert!(
        text.starts_with("cannot create directory /proc/kubesup/svc/demo: "),
        "{text}"
    );
}

#[test]
fn reader_never_sees_partial_file() {
    let mut service = service();
    let texts = ["a".repeat(100_000), "b".repeat(100_000)];
    let target = service.svc().join("config/a");
    service.write(&[("config/a", &texts[0])]).unwrap();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut reads = 0;
            while !done.load(Ordering::Relaxed) || reads == 0 {
                let text = fs::read_to_string(&target).unwrap();
                assert!(texts.contains(&text), "{} bytes", text.len());
                reads += 1;
            }
        });
        for round in 0..300 {
            service.write(&[("config/a", &texts[round % 2])]).unwrap();
        }
        done.store(true, Ordering::Relaxed);
        reader.join().unwrap();
    });
}

#[test]
fn secret_hooks_become_private_without_content_change() {
    let mut service = service();
    let rendered: Files = [("hooks/run", "a"), ("config/c", "b")]
        .map(|(path, text)| (path.into(), text.into()))
        .into();
    service
        .files
        .write(&rendered, &Files::new(), Secrecy::Open)
        .unwrap();
    service.files.write_run("a").unwrap();
    assert_eq!(
        (service.mode("hooks/run"), service.mode("run")),
        (0o755, 0o755)
    );
    let written = service
        .files
        .write(&rendered, &Files::new(), Secrecy::Secret)
        .unwrap();
    assert_eq!(written.written, ["hooks/run"]);
    service.files.write_run("a").unwrap();
    assert_eq!(
        (service.mode("hooks/run"), service.mode("run")),
        (0o750, 0o750)
    );
    let again = service
        .files
        .write(&rendered, &Files::new(), Secrecy::Secret)
        .unwrap();
    assert_eq!(again, WriteSummary::default());
}

/// Requires root, as kubesup does to switch users.
#[test]
#[ignore = "needs root: run make test-system"]
fn service_group_can_execute_but_not_modify_hooks() {
    let root = tempfile::tempdir().unwrap();
    let svc = root.path().join("svc/demo");
    let owner = Some(Owner { uid: 42, gid: 43 });
    let mut files = ServiceFiles::open(svc.clone(), owner, Readers::Group).unwrap();
    let rendered: Files = [("hooks/init".into(), "a".into())].into();
    files
        .write(&rendered, &Files::new(), Secrecy::Secret)
        .unwrap();
    files.write_run("a").unwrap();
    for name in ["hooks/init", "run"] {
        let found = std::fs::metadata(svc.join(name)).unwrap();
        let euid = rustix::process::geteuid().as_raw();
        assert_eq!(
            (found.uid(), found.gid(), found.mode() & 0o7777),
            (euid, 43, 0o750)
        );
    }
}

#[test]
fn external_mode_change_survives_writes_and_restart() {
    let mut service = service();
    let set = |service: &Service, path: &str, mode: u32| {
        let mode = fs::Permissions::from_mode(mode);
        fs::set_permissions(service.svc().join(path), mode).unwrap();
    };
    let write = |service: &mut Service, text: &str| {
        let files = [("config/a", text), ("config/b", text), ("hooks/run", text)];
        service.write(&files).unwrap();
    };
    write(&mut service, "1");
    set(&service, "config/a", 0o4604);
    set(&service, "hooks/run", 0o700);
    for text in ["2", "3"] {
        write(&mut service, text);
        assert_eq!(service.mode("config/a"), 0o604);
        assert_eq!(service.mode("config/b"), 0o740);
        assert_eq!(
            service.mode("hooks/run"),
            0o755,
            "hook modes are always reset"
        );
        service.reopen();
    }
}

#[test]
fn restores_execute_permission_on_hooks() {
    let mut service = service();
    let files = [("hooks/init", "1")];
    service.write(&files).unwrap();
    service.files.write_run("1").unwrap();
    for path in ["hooks/init", "run"] {
        let mode = fs::Permissions::from_mode(0o644);
        fs::set_permissions(service.svc().join(path), mode).unwrap();
    }
    service.write(&files).unwrap();
    service.files.write_run("1").unwrap();
    assert_eq!(
        (service.mode("hooks/init"), service.mode("run")),
        (0o755, 0o755)
    );
}

#[test]
fn applies_configured_mode_without_content_change() {
    let mut service = service();
    let files = [("config/a", "1"), ("config/b", "1")];
    for (configured, mode) in [
        ("", 0o740),
        ("a=0600", 0o600),
        ("a=0640", 0o640),
        ("", 0o740),
    ] {
        let modes = FileModes::parse(configured).unwrap();
        service.files = ServiceFiles::open(service.svc(), None, Readers::Group)
            .unwrap()
            .with_modes(modes);
        service.write(&files).unwrap();
        assert_eq!(service.mode("config/a"), mode, "{configured}");
        assert_eq!(service.mode("config/b"), 0o740);
    }
}

/// Requires root to change file ownership.
#[test]
#[ignore = "needs root: run make test-system"]
fn preserves_group_of_shared_volume() {
    let root = tempfile::tempdir().unwrap();
    std::os::unix::fs::chown(root.path(), None, Some(2000)).unwrap();
    fs::set_permissions(root.path(), fs::Permissions::from_mode(0o2775)).unwrap();
    let svc = root.path().join("svc/demo");
    let owner = Some(Owner { uid: 42, gid: 43 });
    let mut files = ServiceFiles::open(svc.clone(), owner, Readers::Group).unwrap();
    let rendered = [("config/sub/a".into(), "a".into())].into();
    files
        .write(&rendered, &Files::new(), Secrecy::Open)
        .unwrap();
    for path in ["config", "config/sub", "config/sub/a", "data"] {
        let found = fs::metadata(svc.join(path)).unwrap();
        assert_eq!((found.uid(), found.gid()), (42, 2000), "{path}");
        assert_eq!(found.is_dir(), found.mode() & 0o2000 != 0, "{path}");
    }
}

#[test]
fn all_readers_get_service_files_but_no_secret_hooks() {
    let mut service = service();
    fs::remove_dir_all(service.svc()).unwrap();
    service.files = ServiceFiles::open(service.svc(), None, Readers::All).unwrap();
    let uploaded = [("tls/key", &b""[..])].into();
    service
        .files
        .write_uploaded(&uploaded, &BTreeMap::new())
        .unwrap();
    let hooks = [("hooks/run".to_owned(), String::new())].into();
    service
        .files
        .write(&hooks, &Files::new(), Secrecy::Secret)
        .unwrap();
    let paths = [
        "files/tls",
        "files/..data/tls",
        "files/..data/tls/key",
        "hooks/run",
    ];
    assert_eq!(
        paths.map(|path| service.mode(path)),
        [0o755, 0o755, 0o644, 0o750]
    );
}
