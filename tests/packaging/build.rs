//! Tests that the commands of the README compile each crate once, and that the workflow runs each step of CI.
#![expect(clippy::disallowed_methods, reason = "no kubesup runs in this process")]

use std::collections::BTreeSet;
use std::process::Command;

use crate::support::repository;

/// Returns each package of the default members with the features that Cargo enables for these kinds of dependencies.
fn features(edges: &str) -> BTreeSet<String> {
    tree(&["--edges", edges])
}

fn tree(arguments: &[&str]) -> BTreeSet<String> {
    let output = Command::new("cargo")
        .args(["tree", "--frozen", "--prefix=none", "--format={p} [{f}]"])
        .args(arguments)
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

/// With that feature, an annotation on the state object lowers the size of a large group.
#[test]
fn only_tests_have_test_support() {
    let has_support = |line: &String| line.contains("test-support");
    let tests = features("normal,build,dev");
    let rollout = tests.iter().find(|it| it.starts_with("kubesup-rollout "));
    assert!(rollout.is_some_and(has_support), "{rollout:?}");

    // The Makefile builds each binary that it ships with this selection.
    let release = tree(&["--package", "kubesup", "--edges", "normal,build"]);
    assert!(release.iter().any(|it| it.starts_with("kubesup-rollout ")));
    assert_eq!(release.iter().find(|it| has_support(it)), None);
}

#[test]
fn workflow_has_job_for_each_step() {
    let read = |path| std::fs::read_to_string(repository().join(path)).expect("a file");
    let (script, workflow) = (read(".ci/run"), read(".github/workflows/test.yaml"));
    let steps = script
        .lines()
        .find_map(|line| line.strip_prefix("steps=(")?.strip_suffix(')'));
    let jobs = workflow
        .lines()
        .filter_map(|line| line.trim().strip_prefix("- .ci/run "));
    assert_eq!(steps, Some(jobs.collect::<Vec<_>>().join(" ").as_str()));
}
