//! Tests canary rollouts with one kubesup process for each member, on a real API server.

mod failures;
mod group;

use group::{ANNOTATION, Group, STATE};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use serde_json::{Value, json};

use crate::support::api_server::User;
use crate::support::browser::Browser;
use crate::support::kubesup::Outcome;
use crate::support::{audit, block_on};

#[track_caller]
fn assert_outcome(outcome: &Outcome, code: i32, text: &str) {
    let has_text = outcome.stdout.contains(text) || outcome.log.contains(text);
    assert!(
        outcome.code == Some(code) && has_text,
        "{text}: {outcome:?}"
    );
}

impl Group {
    /// Waits until a program runs with this greeting, and returns its Pod.
    fn wait_for_canary(&mut self, greeting: &str) -> u8 {
        self.until("a canary has the edit", Group::running, |running| {
            running.iter().any(|it| it == greeting)
        });
        let mut pods = self.pods.keys().zip(self.running());
        *pods.find(|(_, it)| it == greeting).expect("a canary").0
    }

    fn set_annotation(&self, value: &Value) {
        self.merge(json!({"metadata": {"annotations": {ANNOTATION: value}}}));
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn ten_members_take_good_edit_and_stop_bad_edits_at_canary() {
    let mut group = Group::new(10);
    group.edit("new");
    let waited = group.command(&["status", "--wait", "--timeout", "2m"]);
    assert_outcome(&waited, 0, "successfully rolled out");
    assert_eq!(group.running(), ["new"; 10]);
    for (number, (bad, reached, reason)) in (10..).zip([
        ("refused", 0, "check hook"),
        ("crashing", 1, "status 1"),
        ("unhealthy", 1, "CRITICAL"),
    ]) {
        group.edit(bad);
        assert_outcome(
            &group.command(&["status", "--wait", "--timeout", "2m"]),
            1,
            reason,
        );
        group.add(number);
        group.settle("Failed", "new");
        assert_eq!(group.journal(number), ["new"]);
        assert_eq!(group.reached(bad).len(), reached, "{bad}");
        let rejections = &group.status(0)["configuration"]["rejections"];
        assert!(rejections.to_string().contains(reason), "{rejections}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn killed_canary_fails_target_until_retry_or_promote() {
    let mut group = Group::empty();
    // The test must kill the canary within the window.
    group.annotations["kubesup.dev/stability-window"] = json!("4s");
    group.add(0);
    group.annotations["kubesup.dev/stability-window"] = json!("5s");
    group.add(1);
    group.settle("Complete", "old");
    group.expect_error(0, "members have different rollout settings");
    group.edit("new");
    let canary = group.wait_for_canary("new");
    group.restart(canary);
    group.settle("Failed", "old");
    assert_outcome(&group.command(&["status"]), 1, "the container stopped");

    assert_outcome(&group.command(&["retry"]), 0, "retrying");
    let canary = group.wait_for_canary("new");
    group.remove(canary);
    group.settle("Failed", "old");
    assert_outcome(&group.command(&["status"]), 1, "the Pod disappeared");

    // The vanished Pod still uses up the budget.
    assert_outcome(&group.command(&["promote"]), 0, "promoted");
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn deleted_canary_hands_over_and_crashed_group_takes_fix_together() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/rollout-max-unavailable"] = json!("2");
    group.annotations["kubesup.dev/stability-window"] = json!("3s");
    group.add(0);
    group.add(1);
    group.settle("Complete", "old");
    group.edit("new");
    let canary = group.wait_for_canary("new");
    group
        .namespace
        .delete_gracefully::<Pod>(&format!("demo-{canary}"), 60);
    group.until("the other member is the canary", Group::running, |it| {
        it == &["new"; 2]
    });
    group.remove(canary);
    group.add(2);
    group.settle("Complete", "new");

    group.edit("unhealthy");
    group.settle("Failed", "new");
    group.command(&["promote"]);
    for number in [1 - canary, 2] {
        group.until(
            "the member is down",
            |it| it.status(number),
            |it| it["health"] == "CRITICAL",
        );
    }
    group.edit("fixed");
    group.settle("Complete", "fixed");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn single_member_rotates_secret_after_failure_and_stays_idle() {
    let mut group = Group::new(1);
    group.edit("crashing");
    group.settle("Failed", "old");
    let version = group.object().metadata.resource_version;
    let secret = json!({"metadata": {"name": "tls"}, "stringData": {"tls.crt": "renewed"}});
    group.namespace.put::<Secret>(secret);
    group.until(
        "the Secret is stable",
        |group| group.status(0)["revisions"]["stable"].to_string(),
        |revision| revision.contains("Secret"),
    );
    assert_eq!(group.kubesup(0).read("files/tls.crt"), "renewed");

    // A required ConfigMap that returns with the same content is the same revision.
    group.namespace.delete::<ConfigMap>("demo-config");
    group.expect_error(0, "demo-config does not exist");
    group.edit("crashing");
    assert_outcome(&group.command(&["status", "--wait"]), 1, "failed on demo-0");
    assert_eq!(group.object().metadata.resource_version, version);
    assert_eq!(
        group
            .journal(0)
            .iter()
            .filter(|it| *it == "crashing")
            .count(),
        1
    );

    // After a reset, the failed target gets another attempt.
    group.set_annotation(&Value::Null);
    group.settle("Failed", "old");
    assert_eq!(
        group
            .journal(0)
            .iter()
            .filter(|it| *it == "crashing")
            .count(),
        2
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn invalid_state_holds_edits_and_is_reported() {
    let mut group = Group::new(1);
    let valid = group.object().metadata.annotations.expect("annotations")[ANNOTATION].clone();
    for (annotation, error) in [
        ("{".to_owned(), "invalid JSON"),
        (
            valid.replace("\"promoted\":false", "\"promoted\":true"),
            "edited by hand",
        ),
        (json!({"version": 99}).to_string(), "it has version 99"),
    ] {
        group.set_annotation(&json!(annotation));
        group.expect_error(0, error);
    }
    group.edit("new");
    group.until(
        "the member observes the edit",
        |group| group.status(0)["revisions"].clone(),
        |revisions| revisions["latest"]["id"] != revisions["applied"]["id"],
    );
    group.namespace.delete::<ConfigMap>(STATE);
    group.expect_error(0, "cannot find the rollout state");
    group.add(1);
    group.wait_for_canary("new");
    assert_eq!(group.journal(0), ["old"]);
    group.create_state();
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn missing_permission_holds_edits_and_is_reported() {
    let mut group = Group::empty();
    group.grant(&[]);
    group.add(0);
    group.expect_error(0, "403 forbidden; grant");
    group.wait_for_canary("old");
    group.grant(&["list", "watch", "patch"]);
    group.settle("Complete", "old");

    group.grant(&["list", "watch"]);
    group.until(
        "the Role is in effect",
        |it| it.command(&["promote"]),
        |it| it.code != Some(0),
    );
    // A promotion that preceded the Role ends with the next write.
    group.edit("new");
    group.until(
        "the member reports the permission",
        |group| group.kubesup(0).log(),
        |log| log.contains("rollout error: cannot update ConfigMap"),
    );
    assert_eq!(group.journal(0), ["old"]);
    group.grant(&["list", "watch", "patch"]);
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn new_pod_without_snapshot_waits_for_working_revision() {
    let mut group = Group::new(1);
    group.edit("refused");
    group.settle("Failed", "old");
    group.merge(json!({"binaryData": null}));
    group.add(1);
    group.expect_error(1, "it is missing");
    assert_eq!(group.journal(1), [""; 0]);

    // The largest possible ConfigMap does not fit in the state object.
    let text = "greeting = \"large\"\n#";
    let padding = "x".repeat(1024 * 1024 - text.len() - "a.toml".len());
    let data = json!({"a.toml": format!("{text}{padding}")});
    group.namespace.config_map("demo-config", data);
    group.settle("Complete", "large");
    group.expect_error(0, "exceed the limit of 1 MiB");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_metric_and_events_report_rollout_without_hook_output() {
    let mut group = Group::new(1);
    assert!(group.kubesup(0).readyz().contains("[+]rollout ok"));
    group.edit("new");
    group.settle("Complete", "new");
    group.edit("refused");
    group.settle("Failed", "new");
    let entry = group.entry();
    let member = json!({"pod": "demo-0", "revision": entry["stable"], "state": "stable", "activity": null, "available": true});
    group.until(
        "the status shows the result",
        |group| group.status(0)["rollout"].clone(),
        |it| it["phase"] == "Failed" && it["members"] == json!([member]),
    );
    let rollout = &group.status(0)["rollout"];
    assert_eq!(rollout["revision"], entry["stable"]);
    assert_eq!(rollout["latest"], entry["target"]);
    let kubesup = group.kubesup(0);
    kubesup.wait_readyz("[-]rollout failed (informational): the rollout of revision");
    assert_eq!(kubesup.get("/readyz").0, 200);
    assert!(
        kubesup
            .get("/metrics")
            .1
            .contains("kubesup_rollout_phase{phase=\"Failed\"} 1")
    );
    assert!(kubesup.log().contains("private output"));
    assert!(!entry.to_string().contains("private output"), "{entry}");

    let reasons = |group: &Group| {
        let events = block_on(group.namespace.api::<Event>().list(&ListParams::default()));
        let reasons = events
            .expect("Events")
            .into_iter()
            .filter_map(|it| it.reason);
        let mut reasons: Vec<_> = reasons.filter(|it| it.starts_with("Rollout")).collect();
        reasons.sort();
        reasons
    };
    let expected = [
        "RolloutComplete",
        "RolloutFailed",
        "RolloutStarted",
        "RolloutStarted",
    ];
    group.until("each change has one Event", reasons, |it| it == &expected);
}

#[test]
#[ignore = "needs an API server and a browser: run make test"]
fn page_shows_revision_and_progress_of_each_member() {
    let mut group = Group::new(1);
    // A Pod that has vanished uses up the budget.
    group.add(1);
    group.settle("Complete", "old");
    group.remove(1);
    group.until("the row is removed", Group::entry, |it| {
        it["rows"][0]["pods"]
            .as_array()
            .is_some_and(|pods| pods.len() == 1)
    });
    group.edit("new");
    group.until("the edit is proposed", Group::entry, |it| {
        it["target"] != it["stable"]
    });
    let browser = Browser::at(group.kubesup(0).address());
    let text = browser.wait_text("#rollout", "Progressing");
    assert!(text.contains(group.entry()["target"].as_str().expect("a revision")));
    let row = browser.text("#rollout tbody tr");
    let stable = group.entry()["stable"]
        .as_str()
        .expect("a revision")
        .to_owned();
    assert!(
        ["demo-0", &stable, "waiting"]
            .iter()
            .all(|it| row.contains(it)),
        "{row}"
    );
    assert_eq!(browser.accessibility_violations(), json!([]));
    assert_eq!(browser.console_errors(), [""; 0]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn oversized_group_holds_edits() {
    let mut group = Group::new(1);
    group.strangers = 200;
    group.expect_error(0, "the limit is 200");
    group.edit("new");
    group.until("the edit is proposed", Group::entry, |it| {
        it["target"] != it["stable"]
    });
    assert_eq!(group.entry()["rows"][0]["row"]["state"], "verified");
    assert_eq!(group.journal(0), ["old"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn parallel_needs_no_permission_or_watch() {
    let mut group = Group::empty();
    group.grant(&[]);
    group.annotations["kubesup.dev/rollout"] = json!("parallel");
    group.add(0);
    group.wait_for_canary("old");
    group.edit("new");
    group.wait_for_canary("new");
    let mut requests = audit::requests(&group.namespace, User::Kubesup);
    requests.retain(|request| request.ends_with("configmaps") && !request.starts_with("watch"));
    assert!(
        requests.iter().all(|it| it == "list configmaps"),
        "{requests:?}"
    );
    let watches = group.status(0)["watches"].to_string();
    assert!(
        watches.contains("demo-config") && !watches.contains("rollout"),
        "{watches}"
    );
    assert!(!group.kubesup(0).log().contains(STATE));
}
