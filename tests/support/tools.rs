//! Locates the third-party tools that the scripts in `tests/tools` install.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use super::repository;

/// Returns the path of a program of `tests/tools/install.py`, and installs it if `make test` has not.
pub fn install(program: &str) -> PathBuf {
    run_installer("install.py", &[program])
}

/// Runs a script in `tests/tools`, and returns the path that it prints.
#[expect(
    clippy::disallowed_methods,
    reason = "the test waits for its own children"
)]
pub fn run_installer(script: &str, arguments: &[&str]) -> PathBuf {
    let output = Command::new(repository().join("tests/tools").join(script))
        .args(arguments)
        .stderr(Stdio::inherit())
        .output()
        .expect("the script starts");
    assert!(
        output.status.success(),
        "{script} {arguments:?} failed; see the output above"
    );
    PathBuf::from(String::from_utf8(output.stdout).expect("a path").trim())
}
