//! Tests `kubesup rollout history` and `undo` with running members.

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use super::assert_outcome;
use super::group::{Group, STATE};
use super::large::SUCCESS;
use crate::support::api_server::User;
use crate::support::kubesup::command;

impl Group {
    /// Returns one field of each revision in the history.
    fn history(&self, field: &str) -> Value {
        let outcome = self.operate(&["history", "-o", "json"]);
        let document: Value = serde_json::from_str(&outcome.stdout).expect(&outcome.log);
        let revisions = document["revisions"].as_array().expect("a list");
        revisions.iter().map(|it| it[field].clone()).collect()
    }

    /// Runs an undo that must restore this revision, and returns its output.
    #[track_caller]
    fn undo(&mut self, arguments: &[&str], expected: &str) -> String {
        let outcome = self.operate(&[&["undo", "--yes"], arguments].concat());
        assert_outcome(&outcome, 0, &format!("run revision {expected}: "));
        expected.clone_into(&mut self.latest);
        // The members need a moment to notice the undo, which must not look like a failure.
        let kubeconfig = self.namespace.server.kubeconfig(User::Admin);
        let overview = command(
            &["status", "-o", "wide", "-n", &self.namespace.name],
            &[("KUBECONFIG", &kubeconfig.display().to_string())],
        );
        assert!(
            overview.stdout.contains("deployment/demo")
                && !overview.stdout.contains("EditNotNoticed"),
            "{overview:?}"
        );
        outcome.stdout
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn history_outlives_all_pods_and_only_revert_skips_canary() {
    let mut group = Group::new(2);
    let mut ids = vec![group.latest.clone()];
    for greeting in ["first", "second"] {
        group.edit(greeting);
        group.settle("Complete", greeting);
        ids.push(group.latest.clone());
    }
    for (old, new) in [(0, 2), (1, 3)] {
        group.remove(old);
        group.expect_start(new, "second");
    }
    group.settle("Complete", "second");
    assert_eq!(group.history("revision"), json!(ids));
    assert_eq!(
        group.history("state"),
        json!(["Replaced", "Replaced", "Stable"])
    );
    assert_eq!(group.history("pods"), json!([0, 0, 2]));
    assert_outcome(
        &group.operate(&["history"]),
        0,
        "a.toml (greeting)  kubesup-tests\n",
    );
    let edit = group.operate(&["history", "--revision", &ids[1]]);
    assert_outcome(
        &edit,
        0,
        "-greeting = \"old\"\n\\ No newline at end of file\n+greeting = \"first\"",
    );

    let output = group.undo(&[], &ids[1]);
    assert!(output.contains("-greeting = \"second\""), "{output}");
    assert!(output.contains("Git still has it"), "{output}");
    let revert = group.wait("3m");
    assert_outcome(&revert, 0, "skips the canary");
    assert_eq!(group.running(), ["first"; 2]);

    group.undo(&["--to-revision", &ids[0]], &ids[0]);
    assert_outcome(&group.wait("3m"), 0, "waiting for the canary");
    assert_eq!(group.running(), ["old"; 2]);
    let cause = format!("undo to revision {}", ids[0]);
    assert_eq!(group.history("cause")[4], cause);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn undo_aborts_rollout_and_clears_failed_edit() {
    let mut group = Group::new(3);
    let stable = group.latest.clone();
    let canary = group.hold("health-check new *", "new");
    assert_eq!(group.history("state"), json!(["Stable", "Progressing"]));
    group.undo(&[], &stable);
    group.until("the group has noticed", Group::state, |it| {
        it["target"] == stable
    });
    group.release();
    group.settle("Complete", "old");
    assert_eq!(group.reached("new"), [canary]);

    group.edit("refused");
    group.settle("Failed", "old");
    assert_eq!(group.history("state"), json!(["Stable", "Failed"]));
    let advice = format!("deployment/demo --revision {}\n", group.latest);
    assert_outcome(&group.operate(&["history"]), 0, &advice);
    let edit = group.operate(&["history", "--revision", &group.latest]);
    assert_outcome(&edit, 0, "+greeting = \"refused\"");
    group.undo(&[], &stable);
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    assert_eq!(group.history("revision"), json!([stable]));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn warns_about_pod_template_only_until_it_is_restored() {
    let warns = |group: &Group| {
        group
            .operate(&["undo"])
            .log
            .contains("another Pod template")
    };
    let mut group = Group::new(1);
    let first = group.annotations.clone();
    group.annotations["example.com/release"] = json!("2");
    group.deploy(1);
    group.edit("new");
    assert!(warns(&group));
    group.expect_start(1, "new");
    group.remove(0);
    group.finish_update();
    group.settle("Complete", "new");
    assert!(warns(&group));

    group.annotations = first;
    group.deploy(1);
    assert!(!warns(&group));
    group.expect_start(2, "new");
    group.remove(1);
    group.finish_update();
    group.settle("Complete", "new");
    assert!(!warns(&group));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn commands_work_for_large_group() {
    let mut group = Group::large(3);
    let first = group.latest.clone();
    group.edit("new");
    assert_outcome(&group.wait("2m"), 0, SUCCESS);
    let second = group.latest.clone();
    group.edit("refused");
    assert_outcome(&group.wait("2m"), 1, "check hook");
    assert_eq!(
        group.history("revision"),
        json!([first, second, group.latest])
    );
    let running = format!("3 of 3 Pods run revision {second}");
    group.until(
        "the canary has returned",
        |it| it.diff("refused", &[]),
        |it| it.stdout.contains(&running),
    );

    group.undo(&["--to-revision", &first], &first);
    assert_outcome(&group.wait("2m"), 0, SUCCESS);
    assert_eq!(group.running(), ["old"; 3]);
    assert_outcome(
        &group.diff("old", &[]),
        0,
        &format!("3 of 3 Pods run revision {first}"),
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn group_without_canary_has_no_history() {
    let mut group = Group::empty();
    group.deploy(1);
    assert_outcome(&group.operate(&["history"]), 1, "has no history yet");
    for (mode, cause) in [
        (json!("parallel"), "sets rollout to parallel"),
        (json!("canary"), "does not exist"),
    ] {
        if mode == "canary" {
            group.namespace.delete::<ConfigMap>(STATE);
        }
        group.annotations["kubesup.dev/rollout"] = mode;
        group.deploy(1);
        let outcomes = [
            (group.operate(&["history"]), 1),
            (group.operate(&["undo"]), 1),
            (group.diff("old", &[]), 2),
        ];
        for (outcome, code) in outcomes {
            assert_outcome(
                &outcome,
                code,
                "deployment/demo has no history, because it does not use the canary",
            );
            assert_outcome(&outcome, code, cause);
        }
    }
}
