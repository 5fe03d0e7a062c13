//! Tests the cache and the overrides of `tests/tools/install.py`.
#![expect(clippy::disallowed_methods, reason = "no kubesup runs in this process")]

use std::process::Command;

use crate::support::package::TestDir;
use crate::support::repository;

/// Returns the installer with an empty cache and without a package index.
fn offline_installer(cache: &TestDir) -> Command {
    let mut command = Command::new(repository().join("tests/tools/install.py"));
    command
        .env("TEST_TOOL_CACHE", cache.path())
        .env("PIP_NO_INDEX", "1")
        .env_remove("TEST_KUBERNETES")
        .env_remove("PIP_FIND_LINKS");
    command
}

/// Asserts that a command exits with status 1 and prints no path. Returns its stderr.
fn failure(command: &mut Command) -> String {
    let output = command.output().expect("the script starts");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(output.stdout.is_empty(), "{output:?}");
    String::from_utf8(output.stderr).expect("text")
}

#[test]
#[ignore = "needs Python: run make test"]
fn failed_download_names_fix_and_is_not_cached() {
    let cache = TestDir::new();
    for _ in 0..2 {
        let error = failure(offline_installer(&cache).arg("schemathesis"));
        // The first line announces the installation.
        assert_eq!(error.lines().count(), 2, "{error}");
        assert!(error.contains("check the network"), "{error}");
    }
}

#[test]
#[ignore = "needs Python: run make test"]
fn kubebuilder_assets_take_precedence() {
    let (cache, assets) = (TestDir::new(), TestDir::new());
    let mut command = offline_installer(&cache);
    command.arg("etcd").env("KUBEBUILDER_ASSETS", assets.path());
    let error = failure(&mut command);
    assert!(error.contains("unset the variable"), "{error}");

    let etcd = assets.path().join("etcd");
    std::os::unix::fs::symlink("/bin/sh", &etcd).expect("a link");
    let output = command.output().expect("the script starts");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert_eq!(printed.trim(), etcd.to_string_lossy(), "{output:?}");
}
