//! Tests that the commands of the README compile each crate once.
#![expect(clippy::disallowed_methods, reason = "no kubesup runs in this process")]

use std::collections::BTreeSet;
use std::process::Command;

use crate::support::repository;

/// Returns each package of the default members with the features that Cargo enables for these kinds of dependencies.
fn features(edges: &str) -> BTreeSet<String> {
    let output = Command::new("cargo")
        .args(["tree", "--frozen", "--prefix=none", "--format={p} [{f}]"])
        .args(["--edges", edges])
        .current_dir(repository())
        .output()
        .expect("cargo starts");
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).expect("text");
    let lines = text.lines().map(|line| line.trim_end_matches(" (*)"));
    lines.map(str::to_owned).collect()
}

#[test]
fn tests_reuse_build_of_demo() {
    let (demo, tests) = (features("normal,build"), features("normal,build,dev"));
    assert!(demo.iter().any(|line| line.starts_with("k8s-openapi ")));
    let rebuilt: Vec<_> = demo.difference(&tests).collect();
    assert!(
        rebuilt.is_empty(),
        "a dev-dependency adds features to {rebuilt:#?}; add it to tests/features/Cargo.toml"
    );
}
