//! Tests `kubesup install DIR`, which an init container runs to add kubesup to an unmodified image.
#![expect(
    clippy::disallowed_methods,
    reason = "the test spawns kubesup and has no reaper"
)]

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Output};

use crate::support::kubesup::binary;

fn install(program: &Path, arguments: &[&Path]) -> Output {
    Command::new(program)
        .arg("install")
        .args(arguments)
        .env_clear()
        .current_dir("/")
        .output()
        .expect("kubesup")
}

fn names(directory: &Path) -> Vec<String> {
    fs::read_dir(directory)
        .expect("a directory")
        .map(|entry| {
            entry
                .expect("an entry")
                .file_name()
                .into_string()
                .expect("text")
        })
        .collect()
}

#[test]
fn installs_identical_world_executable_copy() {
    let temp_dir = tempfile::tempdir().expect("a directory");
    let directory = temp_dir.path().join("made/on/the/way");
    // The image's umask must not restrict execute permission.
    let output = Command::new("/bin/sh")
        .args(["-c", "umask 077; exec \"$0\" install \"$1\""])
        .args([&binary(), &directory])
        .output()
        .expect("a shell");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(names(&directory), ["kubesup"]);
    let copy = directory.join("kubesup");
    let mode = fs::metadata(&copy).expect("a copy").permissions().mode();
    assert_eq!(mode & 0o7777, 0o755);
    assert!(
        fs::read(&copy).expect("a copy") == fs::read(binary()).expect("the program"),
        "the copy differs"
    );
    let version = Command::new(&copy)
        .arg("--version")
        .output()
        .expect("the copy runs");
    assert!(version.stdout.starts_with(b"kubesup "), "{version:?}");
}

#[test]
fn running_copy_is_replaced_by_new_file() {
    let temp_dir = tempfile::tempdir().expect("a directory");
    assert!(install(&binary(), &[temp_dir.path()]).status.success());
    let copy = temp_dir.path().join("kubesup");
    let before = fs::metadata(&copy).expect("a copy").ino();
    // The copy installs over itself. Writing to a running executable would fail with `ETXTBSY`.
    let again = install(&copy, &[temp_dir.path()]);
    assert!(again.status.success(), "{again:?}");
    assert_ne!(fs::metadata(&copy).expect("a copy").ino(), before);
    assert_eq!(names(temp_dir.path()), ["kubesup"]);
}

#[test]
fn unwritable_target_is_reported_without_leftovers() {
    let temp_dir = tempfile::tempdir().expect("a directory");
    let occupied = temp_dir.path().join("kubesup");
    fs::create_dir_all(occupied.join("something")).expect("a directory");
    let output = install(&binary(), &[temp_dir.path()]);
    assert_eq!(output.status.code(), Some(69), "{output:?}");
    let log = String::from_utf8(output.stderr).expect("text");
    let prefix = format!(
        "kubesup: cannot install kubesup: {}: ",
        temp_dir.path().display()
    );
    assert!(log.starts_with(&prefix), "{log}");
    assert!(log.contains("specify a writable directory"), "{log}");
    assert_eq!(names(temp_dir.path()), ["kubesup"]);
}

#[test]
fn missing_directory_argument_is_reported() {
    let output = install(&binary(), &[]);
    assert_eq!(output.status.code(), Some(64), "{output:?}");
    let log = String::from_utf8(output.stderr).expect("text");
    assert!(log.contains("<DIR>"), "{log}");
}

/// Runs as in the image: with UID 65534 and only the mount writable. Requires root, like the PID 1 tests.
#[test]
#[ignore = "needs root: run make test-system"]
fn unprivileged_user_installs_into_world_writable_directory() {
    let temp_dir = tempfile::tempdir().expect("a directory");
    // The kubelet creates an `emptyDir` with mode 0777.
    let directory = temp_dir.path().join("emptydir");
    fs::create_dir(&directory).expect("a directory");
    for path in [temp_dir.path(), &directory] {
        fs::set_permissions(path, Permissions::from_mode(0o777)).expect("a mode");
    }
    let program = temp_dir.path().join("program");
    // Copy in a separate process. Otherwise, a child that another test forks could inherit the open file and cause
    // `ETXTBSY`.
    let copied = Command::new("cp").arg(binary()).arg(&program).status();
    assert!(copied.expect("cp").success());
    let output = Command::new(&program)
        .args([Path::new("install"), &directory])
        .uid(65534)
        .gid(65534)
        .env_clear()
        .output()
        .expect("kubesup as nobody (the test needs root)");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(
        fs::metadata(directory.join("kubesup"))
            .expect("a copy")
            .uid(),
        65534
    );
    // After a node reboot, the init container finds the directory as `kubesup run` left it.
    fs::set_permissions(&directory, Permissions::from_mode(0o755)).expect("a mode");
    let mut again = Command::new(&program);
    again.args([Path::new("install"), &directory]).uid(65534);
    let output = again.output().expect("kubesup");
    assert!(output.status.success(), "{output:?}");
}
