//! Tests the commands with an existing chart that runs kubesup as its entrypoint.

mod check;
mod gate;
mod live;
mod rbac;

use serde::Deserialize as _;
use serde_json::Value;

use crate::support::api_server::User;
use crate::support::kubectl::in_namespace;
use crate::support::kubesup::{Outcome, command_with_stdin};
use crate::support::namespace::Namespace;

const CHART: &str = include_str!("chart/chart.yaml");

/// Replaces the first occurrence of a string, which must exist.
fn edit(manifests: &str, old: &str, new: &str) -> String {
    assert!(manifests.contains(old), "{old}");
    manifests.replacen(old, new, 1)
}

fn annotate(manifests: &str, line: &str) -> String {
    edit(manifests, "# more", &format!("{line}\n        # more"))
}

fn without_canary() -> String {
    edit(CHART, "rollout: canary", "rollout: parallel")
}

/// Runs a command with these manifests on stdin.
fn run(arguments: &[&str], manifests: &str) -> Outcome {
    command_with_stdin(&[arguments, &["-f", "-"]].concat(), &[], manifests)
}

/// Returns the output of `kubesup rbac --gate`.
#[track_caller]
fn additions(chart: &str) -> String {
    let outcome = run(&["rbac", "--gate"], chart);
    assert_outcome(&outcome, 0, &[]);
    outcome.stdout
}

/// Returns the chart with the output of `kubesup rbac --gate`.
fn complete() -> String {
    format!("{CHART}---\n{}", additions(CHART))
}

fn objects(manifests: &str) -> Vec<Value> {
    let documents = serde_yaml::Deserializer::from_str(manifests).map(Value::deserialize);
    documents.map(|object| object.expect("YAML")).collect()
}

/// Returns the first object of a kind.
#[track_caller]
fn find(manifests: &str, kind: &str) -> Value {
    let mut objects = objects(manifests).into_iter();
    objects.find(|object| object["kind"] == kind).expect(kind)
}

/// Returns the flags that select a namespace of the test API server.
fn cluster_flags(namespace: &Namespace<'_>) -> [String; 2] {
    let kubeconfig = namespace.server.kubeconfig(User::Admin);
    [
        format!("--kubeconfig={}", kubeconfig.display()),
        format!("--namespace={}", namespace.name),
    ]
}

fn apply(namespace: &Namespace<'_>, manifests: &str) {
    in_namespace(namespace, &["apply", "-f", "-"], manifests).expect("valid manifests");
}

/// Asserts the exit status, and that stdout or stderr contains each string.
#[track_caller]
fn assert_outcome(outcome: &Outcome, code: i32, texts: &[&str]) {
    assert_eq!(outcome.code, Some(code), "{outcome:#?}");
    for text in texts {
        assert!(
            outcome.stdout.contains(text) || outcome.log.contains(text),
            "{text}: {outcome:#?}"
        );
    }
}
