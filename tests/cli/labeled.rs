//! Tests the commands with a chart that has the injection label.

mod check;
mod inject;
mod live;
mod rbac;

use crate::support::api_server::User;
use crate::support::kubectl::in_namespace;
use crate::support::kubesup::{Kubesup, Outcome, command};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;
use crate::support::wait_until;

const CHART: &str = include_str!("labeled/chart.yaml");

/// Replaces the first occurrence of a string, which must exist.
fn edit(manifests: &str, old: &str, new: &str) -> String {
    assert!(manifests.contains(old), "{old}");
    manifests.replacen(old, new, 1)
}

fn annotate(manifests: &str, line: &str) -> String {
    edit(manifests, "# more", &format!("{line}\n        # more"))
}

fn canary() -> String {
    annotate(CHART, "kubesup.dev/rollout: canary")
}

/// Returns a chart whose container runs an injected kubesup without the label.
fn unlabeled() -> String {
    let chart = edit(&canary(), ", kubesup.dev/inject: app", "");
    let container = "server:1
          command: [/bin/kubesup, run, --injected=/in, --, server]
          env:
            - name: KUBESUP_INJECTION
              value: '{name: app, workload: web, mounts: [{mountPath: /etc/app, configMap: {name: web}}]}'";
    edit(&chart, "server:1", container)
}

/// Runs a command with these manifests in `-f`.
fn run(arguments: &[&str], manifests: &str) -> Outcome {
    let dir = TestDir::new();
    dir.write("chart.yaml", manifests);
    let path = dir.path().join("chart.yaml").display().to_string();
    command(&[arguments, &["-f", &path]].concat(), &[])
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

#[test]
fn render_and_config_name_omitted_mounts() {
    for arguments in [&["render", "-n"][..], &["config"]] {
        let outcome = run(arguments, &canary());
        assert_outcome(
            &outcome,
            0,
            &["ConfigMap web, which kubesup writes unchanged to /etc/app"],
        );
    }
}

#[test]
fn local_mode_writes_mounted_files_to_root() {
    let chart = edit(&canary(), "readinessProbe", "startupProbe");
    let chart = edit(&chart, "kubesup.dev/reconfigure", "unrelated");
    let dir = TestDir::new();
    dir.write("chart.yaml", &chart);
    let root = tempfile::tempdir().expect("a directory");
    let file = root.path().join("mount-0/conf/server.conf");
    let kubesup = Kubesup::builder()
        .root(root)
        .manifests(dir.path())
        .command(&["sleep", "600"])
        .start();
    kubesup.wait_ready();
    let read = || std::fs::read_to_string(&file).unwrap_or_default();
    assert_eq!(read(), "workers 1 {{ unchanged }}\n");
    dir.write("chart.yaml", &edit(&chart, "workers 1", "workers 2"));
    wait_until("the edit arrives", read, |text| {
        text.starts_with("workers 2")
    });
}
