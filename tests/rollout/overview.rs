//! Tests `kubesup status` without a workload, and compares its rows with `kubesup rollout status`.

mod cluster;
mod project;

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use project::{Project, patch_status, status};
use serde_json::{Value, json};

use super::assert_outcome;
use super::format;
use super::group::Group;
use super::large::REPORT_VERBS;
use crate::support::api_server::{ApiServer, User};
use crate::support::kubesup::{Kubesup, Outcome, command, command_with_stdin};
use crate::support::namespace::Namespace;
use crate::support::network::in_own_network_with_the_api_server;
use crate::support::package::demo_package;

fn overview(namespace: &Namespace<'_>, flags: &[&str]) -> Outcome {
    let kubeconfig = namespace.server.kubeconfig(User::Admin);
    status(&kubeconfig, &[&["-n", &namespace.name], flags].concat())
}

fn items(namespace: &Namespace<'_>) -> Vec<Value> {
    let outcome = overview(namespace, &["-o", "json"]);
    let document: Value = serde_json::from_str(&outcome.stdout).expect("JSON");
    document["items"].as_array().expect("items").clone()
}

impl Group {
    /// Waits until the overview has this state and reason, and returns its table.
    fn expect_overview(&mut self, state: &str, reason: &str) -> Outcome {
        let ready = json!({"readyReplicas": self.pods.len()});
        patch_status::<Deployment>(&self.namespace, "demo", ready);
        self.until(
            reason,
            |group| items(&group.namespace).remove(0),
            |item| item["state"] == state && item["reason"] == reason,
        );
        overview(&self.namespace, &[])
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn row_follows_edits_of_running_group() {
    let mut group = Group::new(1);
    let stable = group.latest.clone();
    let healthy = group.expect_overview("Healthy", "Complete");
    let table = format!(
        "NAME             READY  REVISION      STATE    REASON\n\
         deployment/demo  1/1    {stable}  Healthy  -\n"
    );
    assert_eq!(
        (healthy.code, &*healthy.stdout, &*healthy.log),
        (Some(0), &*table, "")
    );

    group.hold("check refused *", "refused");
    let progressing = group.expect_overview("Progressing", "Progressing");
    assert_outcome(&progressing, 0, "0 of 1 Pods updated");
    group.release();
    group.settle("Failed", "old");
    let rejected = group.expect_overview("Failed", "EditFailed");
    let (bad, namespace) = (&group.latest, &group.namespace.name);
    let reason =
        format!("revision {bad} was rejected, and the Pods run {stable}; on Pod demo-0, the check");
    assert_outcome(&rejected, 1, &reason);
    assert_eq!(
        rejected.log,
        format!(
            "\ndeployment/demo in namespace {namespace} needs attention. To see the edit and then undo it, run:\n  \
             kubesup rollout history -n {namespace} deployment/demo --revision {bad}\n  \
             kubesup rollout undo -n {namespace} deployment/demo\n"
        )
    );

    let kubeconfig = group.namespace.server.kubeconfig(User::Admin);
    let kubeconfig = kubeconfig.display().to_string();
    let suggested = rejected
        .log
        .lines()
        .filter_map(|it| it.strip_prefix("  kubesup "));
    for (line, added) in suggested.zip(["+greeting = \"refused\"", "+greeting = \"old\""]) {
        let words = Vec::from_iter(line.split(' '));
        let outcome = command_with_stdin(&words, &[("KUBECONFIG", &kubeconfig)], "y\n");
        assert_outcome(&outcome, 0, added);
    }
    group.expect_overview("Healthy", "Complete");

    // Only a member can compute the ID of the Pod template, which the state of a held edit needs.
    let (_, container) = group.pods.get_mut(&0).expect("a Pod");
    container.as_mut().expect("a container").kill_all();
    group.edit("released");
    let mut state = group.state();
    state["target"] = json!(group.latest);
    (state["stage"], state["isRelease"]) = (json!("canary"), json!(true));
    group.set_annotation(&json!(format::annotation(&state)));
    let held = overview(&group.namespace, &["-o", "wide"]);
    assert_outcome(&held, 1, "  Held   Held    revision ");
    assert_outcome(&held, 1, "a rolling update that was undone");
    assert_outcome(&held, 1, "kubesup rollout undo");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn row_of_large_group_uses_reports() {
    let mut group = Group::with_low_limit(REPORT_VERBS);
    let stable = group.latest.clone();
    group.scale_up(3);
    group.expect_reports(3);
    assert_outcome(&group.expect_overview("Healthy", "Complete"), 0, &stable);
    assert_eq!(group.state()["rows"], json!([]));

    group.edit("refused");
    assert_outcome(&group.wait("2m"), 1, "check hook");
    let rejected = group.expect_overview("Failed", "EditFailed");
    assert_outcome(&rejected, 1, &format!("{} was rejected", group.latest));
    assert_outcome(&rejected, 1, &stable);
}

/// The name of a project, its change, and the expected state, reason and part of the message.
type Case = (&'static str, fn(&mut Project), [&'static str; 3]);

const OTHER: &str = "0123456789ab";

const CASES: &[Case] = &[
    ("healthy", |_| {}, ["Healthy", "Complete", "success"]),
    (
        "default-canary",
        |it| it.annotations["kubesup.dev/rollout"] = Value::Null,
        ["Healthy", "Complete", "success"],
    ),
    (
        "rolled-back",
        |it| it.fail("exit", "\u{1b}[2J\nexit status 1"),
        ["Failed", "EditFailed", "\\u{1b}[2J\\nexit status 1"],
    ),
    (
        "cannot-start",
        |it| {
            let failure = json!({"pod": "a", "reason": "no address", "cause": "exit"});
            it.group["starts"] = json!({"last": OTHER, "failure": [it.group["stable"], failure]});
        },
        [
            "Failed",
            "NewPodsCannotStart",
            "new Pods cannot start with revision",
        ],
    ),
    (
        "failed-check",
        |it| it.row["check"] = json!("failed"),
        ["Failed", "CheckFailed", "fail the check"],
    ),
    (
        "unconfirmed",
        |it| it.row["outcome"] = json!("signaled"),
        ["Unconfirmed", "Unconfirmed", "not confirmed a reload"],
    ),
    (
        "unnoticed",
        |it| it.text = format::config("edited"),
        ["Degraded", "EditNotNoticed", "to start the rollout"],
    ),
    (
        "updating",
        |it| it.status["updatedReplicas"] = json!(1),
        ["Progressing", "RollingUpdate", "1 old Pod left"],
    ),
    (
        "stalled",
        |it| {
            let exceeded = json!({"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"});
            it.status["conditions"] = json!([exceeded]);
            it.status["updatedReplicas"] = json!(1);
        },
        ["Failed", "ProgressDeadlineExceeded", "progress deadline"],
    ),
    (
        "one-down",
        |it| it.set_ready(1),
        [
            "Degraded",
            "PodsUnavailable",
            "one-down-1 to become available",
        ],
    ),
    (
        "all-down",
        |it| it.set_ready(0),
        ["Degraded", "NoReadyPods", "no Pod is ready"],
    ),
    (
        "crashing-release",
        |it| {
            it.set_ready(1);
            it.status["updatedReplicas"] = json!(1);
            it.container = Some(json!({"state": {"waiting": {"reason": "CrashLoopBackOff"}}}));
        },
        ["Degraded", "PodsUnavailable", "CrashLoopBackOff"],
    ),
    (
        "restarted",
        |it| it.container = Some(json!({"restartCount": 1})),
        ["Degraded", "PodsNotReporting", "restarted-1 to become"],
    ),
    (
        "missing-state",
        |it| it.group = Value::Null,
        ["Degraded", "StateMissing", "does not exist"],
    ),
    (
        "damaged-state",
        |it| it.group["stage"] = json!("unknown"),
        ["Degraded", "StateInvalid", "remove the annotation"],
    ),
    (
        "invalid-value",
        |it| it.annotations["kubesup.dev/stability-window"] = json!("soon"),
        [
            "Degraded",
            "InvalidSettings",
            "kubesup.dev/stability-window",
        ],
    ),
    (
        "unknown-key",
        |it| it.annotations["kubesup.dev/chekc"] = json!("true"),
        ["Degraded", "InvalidSettings", "kubesup.dev/chekc"],
    ),
    (
        "parallel",
        |it| it.annotations["kubesup.dev/rollout"] = json!("parallel"),
        ["Untracked", "NoCanary", "no canary"],
    ),
    (
        "no-default-state",
        |it| (it.annotations["kubesup.dev/rollout"], it.group) = (Value::Null, Value::Null),
        ["Untracked", "NoCanary", "no canary"],
    ),
];

#[test]
#[ignore = "needs an API server: run make test"]
fn each_condition_has_reason_and_agrees_with_rollout_status() {
    let namespace = Namespace::new(ApiServer::shared());
    for (name, change, _) in CASES {
        let mut project = Project::new(name);
        change(&mut project);
        project.create(&namespace);
    }
    let items = items(&namespace);
    assert_eq!(items.len(), CASES.len());
    let kubeconfig = namespace.server.kubeconfig(User::Admin);
    for (name, _, [state, reason, message]) in CASES {
        let item = items.iter().find(|it| it["name"] == *name).expect(name);
        assert_eq!([&item["state"], &item["reason"]], [state, reason], "{item}");
        assert!(
            item["message"].as_str().expect("text").contains(message),
            "{item}"
        );

        let workload = format!("deployment/{name}");
        let arguments = ["rollout", "status", &workload, "-o", "json"];
        let rollout = super::group::run(&kubeconfig, &namespace.name, &arguments);
        let phase =
            serde_json::from_str::<Value>(&rollout.stdout).unwrap_or_default()["phase"].take();
        assert!(*state != "Healthy" || phase == "Complete", "{rollout:?}");
        assert!(phase != "Failed" || *state == "Failed", "{rollout:?}");
    }

    let table = overview(&namespace, &[]);
    assert!(!table.stdout.contains('\u{1b}'), "{table:?}");
    assert_eq!(table.stdout.lines().count(), CASES.len() + 1);
    assert_outcome(
        &table,
        1,
        "13 workloads need attention, first deployment/cannot-start in namespace ",
    );
    assert_outcome(
        &table,
        1,
        &format!("deployment/cannot-start --to-revision {OTHER}\n"),
    );
    let yaml = overview(&namespace, &["-o", "yaml"]);
    let document: Value = serde_yaml::from_str(&yaml.stdout).expect("YAML");
    assert_eq!(document, json!({"items": items, "forbidden": []}));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn overview_has_each_kind_and_worst_container() {
    let namespace = Namespace::new(ApiServer::shared());
    assert_outcome(&overview(&namespace, &[]), 0, "No workload in namespace");

    let workload = |name: &str, containers: Value| {
        let labels = json!({"app": name});
        let template = json!({"metadata": {"labels": labels}, "spec": {"containers": containers}});
        json!({"metadata": {"name": name}, "spec": {"selector": {"matchLabels": labels}, "template": template}})
    };
    let container = |name: &str, flags: &[&str]| {
        let command = [&["kubesup", "run"], flags, &["--", "app"]].concat();
        json!({"name": name, "image": "app", "command": command})
    };
    let mut exporter = Project::new("exporter");
    exporter.fail("rejected", "the check failed");
    exporter.group["workload"]["name"] = json!("both");
    exporter.create(&namespace);
    namespace.delete::<Deployment>("exporter");
    let second = container("b", &["--service", "exporter"]);
    namespace.put::<Deployment>(workload("both", json!([container("a", &[]), second])));
    let observed =
        json!({"observedGeneration": 1, "readyReplicas": 1, "replicas": 1, "updatedReplicas": 1});
    patch_status::<Deployment>(&namespace, "both", observed.clone());
    namespace.put::<Deployment>(workload("plain", json!([{"name": "a", "image": "app"}])));
    namespace.put::<StatefulSet>(workload("db", json!([container("a", &[])])));
    patch_status::<StatefulSet>(&namespace, "db", observed);
    namespace.put::<DaemonSet>(workload("agent", json!([container("a", &[])])));
    let nodes = json!({"observedGeneration": 1, "desiredNumberScheduled": 3, "numberReady": 2});
    patch_status::<DaemonSet>(&namespace, "agent", nodes);

    let outcome = overview(&namespace, &["--context", "test"]);
    let rows = outcome.stdout.lines().skip(1);
    let rows = rows.map(|line| {
        line.split_whitespace()
            .take(4)
            .collect::<Vec<_>>()
            .join(" ")
    });
    let stable = exporter.group["stable"].as_str().expect("a revision");
    assert_eq!(
        Vec::from_iter(rows),
        [
            &format!("deployment/both 1/1 {stable} Failed"),
            "statefulset/db 1/1 - Untracked",
            "daemonset/agent 2/3 - Degraded",
        ]
    );
    let name = &namespace.name;
    let next = format!("status -n {name} --context test --service exporter --group default\n");
    assert_outcome(&outcome, 1, &next);
}

#[test]
#[ignore = "needs an API server: run make test"]
#[expect(clippy::disallowed_methods, reason = "kubesup is a child of the test")]
fn plugin_shows_overview_and_suggests_its_own_name() {
    use std::os::unix::process::CommandExt as _;

    let namespace = Namespace::new(ApiServer::shared());
    let mut project = Project::new("web");
    project.fail("rejected", "the check failed");
    project.create(&namespace);
    let kubeconfig = namespace.server.kubeconfig(User::Admin);
    let run = |flags: &[&str]| {
        let mut plugin = Kubesup::builder().subcommand();
        plugin
            .arg0("kubectl-kubesup")
            .env("KUBECONFIG", &kubeconfig);
        let output = plugin.arg("status").args(flags).output().expect("output");
        String::from_utf8(output.stderr).expect("text")
    };
    let log = run(&[]);
    assert!(log.starts_with("No workload in namespace default"), "{log}");
    let log = run(&["-n", &namespace.name]);
    assert!(
        log.contains("\n  kubectl kubesup rollout undo -n "),
        "{log}"
    );
}

#[test]
fn flags_for_pods_are_usage_errors() {
    for (flags, text) in [
        (&["-A", "-w"][..], "--watch does not apply to the list"),
        (&["-A", "--port", "80"], "--port does not apply"),
        (&["-n", "a", "--root", "/b"], "--root does not apply"),
        (&["-A", "--show-output"], "--show-output does not apply"),
        (&["-A", "deployment/web"], "cannot be used with"),
        (&["-A", "-l", "a=b"], "cannot be used with"),
        (&["-n", "a/b"], "invalid namespace \"a/b\""),
    ] {
        assert_outcome(&command(&[&["status"], flags].concat(), &[]), 64, text);
    }
}

/// The command finds every supervisor in its network namespace, including those of other tests.
#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn status_without_arguments_depends_on_where_it_runs() {
    let name = "rollout::overview::status_without_arguments_depends_on_where_it_runs";
    in_own_network_with_the_api_server(name, || {
        let namespace = Namespace::new(ApiServer::shared());
        Project::new("web").create(&namespace);
        let text = std::fs::read_to_string(namespace.server.kubeconfig(User::Admin));
        let context = format!("user: test, namespace: {}}}", namespace.name);
        let dir = demo_package();
        dir.write(
            "kubeconfig",
            &text.expect("a kubeconfig").replace("user: test}", &context),
        );
        let path = dir.path().join("kubeconfig").display().to_string();
        let kubeconfig = ("KUBECONFIG", path.as_str());

        assert_outcome(
            &command(&["status"], &[kubeconfig]),
            0,
            "deployment/web  2/2",
        );
        assert_outcome(&command(&["status", "-w"], &[kubeconfig]), 64, "--watch");
        let root = dir.path().display().to_string();
        for environment in [
            &[][..],
            &[kubeconfig, ("KUBERNETES_SERVICE_HOST", "127.0.0.1")],
            &[kubeconfig, ("KUBESUP_ROOT", &root)],
        ] {
            let outcome = command(&["status"], environment);
            assert_outcome(&outcome, 2, "cannot find a running supervisor");
        }

        let builder = Kubesup::builder().manifests(dir.path());
        let supervisor = builder.flag("--name", "demo").start();
        supervisor.wait_ready();
        assert_outcome(&command(&["status"], &[kubeconfig]), 0, " applied ");
    });
}
