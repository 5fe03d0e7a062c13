//! Tests that kubesup ignores the files that editors and file managers leave next to templates and manifests.

use std::fs;
use std::os::unix::fs::symlink;

use crate::support::kubesup::Kubesup;
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// Binary content, as in a swap file or `.DS_Store`.
const BINARY: &[u8] = b"b0VIM 9.1\0\xff\xfe";

fn start(package: &TestDir) -> Kubesup {
    Kubesup::builder()
        .manifests(package.path())
        .package(package.path())
        .flag("--name", "demo")
        .start()
}

/// Returns the sorted file names in a subdirectory of the service directory.
fn names(kubesup: &Kubesup, directory: &str) -> Vec<String> {
    let entries = fs::read_dir(kubesup.file(directory)).expect("a directory");
    let names = entries.map(|entry| entry.expect("an entry").file_name());
    let mut names: Vec<String> = names.filter_map(|name| name.into_string().ok()).collect();
    names.sort();
    names
}

#[test]
fn editor_temporary_files_are_ignored() {
    let package = demo_package();
    let at = |path: &str| package.path().join(path);
    for leftover in [
        "config/.app.conf.swp",
        "config/.DS_Store",
        "config/4913",
        "config/app.conf~",
        "config/#app.conf#",
        "hooks/.run.swp",
        "hooks/run~",
        "._demo.yaml",
    ] {
        fs::write(at(leftover), BINARY).expect("a file");
    }
    for lock in ["config/.#app.conf", "hooks/.#run"] {
        symlink("somebody@host.4711:1", at(lock)).expect("a link");
    }
    let kubesup = start(&package);
    kubesup.wait_ready();
    assert_eq!(names(&kubesup, "config"), ["app.conf"]);
    assert_eq!(names(&kubesup, "hooks"), ["run"]);

    package.write("config/app.conf", "saved\n");
    wait_until(
        "the saved template is rendered",
        || kubesup.read("config/app.conf"),
        |text| text == "saved\n",
    );
    let log = kubesup.log();
    assert!(!log.contains("WARN"), "{log}");
}

#[test]
fn binary_template_is_skipped_with_one_warning() {
    let package = demo_package();
    fs::write(package.path().join("config/logo.png"), BINARY).expect("a file");
    let kubesup = start(&package);
    kubesup.wait_ready();
    for text in ["one\n", "two\n"] {
        package.write("config/app.conf", text);
        wait_until(
            "the edit",
            || kubesup.read("config/app.conf"),
            |read| read == text,
        );
    }
    assert_eq!(names(&kubesup, "config"), ["app.conf"]);
    let log = kubesup.log();
    assert_eq!(log.matches("logo.png").count(), 1, "{log}");
}
