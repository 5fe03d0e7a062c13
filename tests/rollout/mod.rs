//! Tests canary rollouts with one kubesup process for each member, on a real API server.

mod causes;
mod diff;
mod disk;
mod effect;
mod failures;
mod format;
mod group;
mod health;
mod ignored_check;
mod invalid_state;
mod large;
mod large_upgrade;
mod output;
mod overview;
mod progress;
mod recorded;
mod starts;
mod startup_settings;
mod success;
mod undo;
mod undo_writes;
mod upgrade;
mod watched_volumes;

use group::{Group, STATE};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use serde_json::{Value, json};

use crate::support::api_server::User;
use crate::support::audit;
use crate::support::kubesup::Outcome;

#[track_caller]
fn assert_outcome(outcome: &Outcome, code: i32, text: &str) {
    let has_text = outcome.stdout.contains(text) || outcome.log.contains(text);
    assert!(
        outcome.code == Some(code) && has_text,
        "{text}: {outcome:?}"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn all_ten_members_apply_good_edit_and_bad_edits_stop_at_canary() {
    let mut group = Group::new(10);
    group.edit("new");
    assert_outcome(&group.wait("3m"), 0, "successfully rolled out");
    assert_eq!(group.running(), ["new"; 10]);
    for (number, (bad, reached, reason)) in (10..).zip([
        ("refused", 0, "check hook"),
        ("crashing", 1, "status 1"),
        ("unhealthy", 1, "failed its health check"),
    ]) {
        group.edit(bad);
        assert_outcome(&group.wait("3m"), 1, reason);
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
fn failed_edit_stays_failed_until_retry() {
    let mut group = Group::empty();
    group.add(0);
    group.annotations["kubesup.dev/stability-window"] = json!("2s");
    group.add(1);
    group.settle("Complete", "old");
    group.expect_error(0, "members have different rollout settings");
    group.fail(&["* new *"]);
    group.edit("new");
    group.settle("Failed", "old");
    group.fail(&[]);
    group.assert_no_loads();
    assert_outcome(&group.command(&["retry"]), 0, "retrying");
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn deleted_canary_fails_nothing() {
    let mut group = Group::new(3);
    let first = group.hold("health-check new *", "new");
    let name = format!("demo-{first}");
    group.namespace.delete_gracefully::<Pod>(&name, 600);
    let second = group.hold(&format!("health-check new demo-[!{first}]"), "new");
    group.remove(first);
    group.remove(second);
    group.release();
    group.until("the last member is the canary", Group::running, |it| {
        it == &["new"]
    });
    group.expect_status("of which 1 of 3 are available");
    group.create_pod(3);
    group.create_pod(4);
    group.settle("Complete", "new");
    assert_eq!([group.journal(3), group.journal(4)], [["new"]; 2]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn group_that_is_down_after_promote_applies_fix() {
    let mut group = Group::new(3);
    group.edit("unhealthy");
    group.settle("Failed", "old");
    assert_outcome(&group.command(&["promote"]), 0, "promoted");
    for number in 0..3 {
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
fn rolling_update_delays_edit_and_new_pods_start_with_it() {
    let mut group = Group::new(2);
    // Helm applies the ConfigMap first. The test updates the Deployment first, because it can be slow.
    group.annotations["example.com/release"] = json!("2");
    group.deploy(2);
    group.edit("new");
    group.expect_status("waiting for the workload's rolling update");
    group.assert_no_loads();
    for (old, new) in [(0, 2), (1, 3)] {
        group.create_pod(new);
        group.expect_journal(new, &["new"]);
        assert_eq!(group.journal(old), ["old"]);
        group.remove(old);
    }
    group.finish_update();
    assert_outcome(&group.wait("3m"), 0, "successfully rolled out");
    assert_eq!([group.journal(2), group.journal(3)], [["new"]; 2]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn single_member_rotates_secret_after_failure_and_stays_idle() {
    let mut group = Group::new(1);
    group.edit("crashing");
    group.settle("Failed", "old");
    let secret = json!({"metadata": {"name": "tls"}, "stringData": {"tls.crt": "renewed"}});
    group.namespace.put::<Secret>(secret);
    group.until(
        "the Secret is stable",
        |group| group.status(0)["revisions"]["stable"].to_string(),
        |revision| revision.contains("Secret"),
    );
    assert_eq!(group.kubesup(0).read("files/tls.crt"), "renewed");
    group.settle("Failed", "old");
    let version = group.object().metadata.resource_version;

    // A required ConfigMap that returns with the same content is the same revision.
    group.namespace.delete::<ConfigMap>("demo-config");
    group.expect_error(0, "demo-config does not exist");
    group.edit("crashing");
    assert_outcome(&group.wait("3m"), 1, "failed on demo-0");
    assert_eq!(group.object().metadata.resource_version, version);
    assert_eq!(group.loads("crashing"), 1);

    // After a reset, the failed target gets another attempt.
    group.set_annotation(&Value::Null);
    group.expect_journal(0, &["old", "crashing", "old", "old", "crashing", "old"]);
    group.settle("Failed", "old");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn parallel_needs_no_permission_or_watch() {
    let mut group = Group::without_role();
    group.may_read_workload = false;
    group.grant(&[]);
    group.annotations["kubesup.dev/rollout"] = json!("parallel");
    group.add(0);
    group.wait_for_canary("old");
    group.edit("new");
    group.wait_for_canary("new");
    let mut requests = audit::requests(&group.namespace, User::Kubesup);
    assert!(
        !requests.iter().any(|it| it.ends_with("deployments")),
        "{requests:?}"
    );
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
