//! Tests a rollout state that is missing, forbidden, damaged or forged, and a workload that cannot be read.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use super::group::{ALL_VERBS, ANNOTATION, Group, STATE};
use super::{assert_outcome, format};
use crate::support::api_server::User;

impl Group {
    /// Checks that a member is ready, and that its program has only loaded the first greeting.
    #[track_caller]
    fn assert_undisturbed(&self, number: u8) {
        assert_eq!(self.journal(number), ["old"]);
        assert_eq!(self.kubesup(number).get("/readyz").0, 200);
    }

    /// Replaces the stable revision and its stored copy, and marks the latest revision as failed.
    fn forge(&self, greeting: &str) -> String {
        let text = format::config(greeting);
        let (revision, stored_copy) = (
            format::revision("demo-config", &text),
            format::stored_copy("demo-config", &text),
        );
        let mut state = self.state();
        state["stable"] = json!(revision);
        state["stage"] =
            json!({"failed": {"pod": "demo-0", "reason": "a forged failure", "cause": "exit"}});
        self.merge(json!({
            "metadata": {"annotations": {ANNOTATION: format::annotation(&state)}},
            "binaryData": {format!("stored-copy-{revision}"): stored_copy},
        }));
        revision
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn damaged_state_delays_edits_until_reset() {
    let mut group = Group::new(1);
    let valid = group.object().metadata.annotations.expect("annotations")[ANNOTATION].clone();
    for (number, (annotation, error)) in (1..).zip([
        ("{".to_owned(), "invalid JSON"),
        (valid.replace("proven", "promoted"), "edited by hand"),
        (format::annotation(&json!([])), "the group is invalid"),
        (json!({"version": 99}).to_string(), "it has version 99"),
    ]) {
        group.set_annotation(&json!(annotation));
        group.expect_error(0, error);
        assert_outcome(&group.wait("3m"), 2, "remove the annotation");
        group.expect_start(number, "old");
        group.expect_log(number, error);
        group.remove(number);
    }
    group.edit("new");
    group.assert_no_loads();
    group.assert_undisturbed(0);
    group.set_annotation(&Value::Null);
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unreleased_format_is_reported_and_reset_without_disturbance() {
    let mut group = Group::new(2);
    let annotation = json!({"version": 3, "group": {"stage": "delivered", "snapshotSize": 1}});
    group.merge(json!({
                "metadata": {"annotations": {ANNOTATION: annotation.to_string()}},
                "binaryData": {"snapshot-0123456789ab": "AA=="},
    }));
    group.expect_error(0, "the version is missing or invalid");
    group.set_annotation(&Value::Null);
    let key = format!("stored-copy-{}", group.latest);
    group.until(
        "the new stored copy",
        |group| group.object().binary_data.unwrap_or_default(),
        |data| data.keys().eq(["history", &key]),
    );
    group.settle("Complete", "old");
    group.assert_undisturbed(0);
    group.assert_undisturbed(1);
    group.edit("new");
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn missing_state_delays_edits_until_it_exists() {
    let mut group = Group::new(1);
    group.namespace.delete::<ConfigMap>(STATE);
    group.expect_error(0, "cannot find the rollout state");
    assert_outcome(&group.wait("3m"), 2, "kubectl create configmap");
    group.edit("new");
    group.expect_start(1, "new");
    group.expect_log(1, "cannot find the rollout state");
    group.assert_no_loads();
    group.assert_undisturbed(0);
    group.create_state();
    group.settle("Complete", "new");
    assert_eq!(group.journal(1), ["new"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn forbidden_state_delays_edits_until_permitted() {
    let mut group = Group::without_role();
    group.grant(&[]);
    group.add(0);
    group.expect_error(0, "403 forbidden; grant");
    group.expect_journal(0, &["old"]);
    group.kubesup(0).wait_ready();
    group.edit("new");
    group.expect_start(1, "new");
    group.assert_no_loads();
    group.assert_undisturbed(0);

    group.grant(&["list", "watch"]);
    group.expect_log(0, "rollout error: cannot update ConfigMap");
    group.assert_undisturbed(0);
    group.grant(ALL_VERBS);
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unreadable_workload_is_reported_and_edits_continue() {
    let mut group = Group::without_role();
    group.may_read_workload = false;
    group.grant(ALL_VERBS);
    let mut group = group.with_members(2);
    let fix = "403 forbidden; grant {apiGroups: [\"apps\"], resources: [deployments], resourceNames: [\"demo\"]";
    group.expect_error(0, fix);
    group.expect_log(0, "kubesup assumes that no rolling update is in progress");
    // An administrator can read the Deployment, but must learn that the members cannot.
    let admin = group.namespace.server.kubeconfig(User::Admin);
    let outcome = group.run_with(&admin, &["rollout", "status", "deployment/demo"]);
    assert_outcome(&outcome, 0, "warning: the members cannot read a Deployment");
    group.assert_undisturbed(0);
    group.edit("new");
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn deleted_workload_is_reported_and_edits_continue() {
    let mut group = Group::new(1);
    group.namespace.delete::<Deployment>("demo");
    let error = format!("cannot find Deployment {}/demo", group.namespace.name);
    group.expect_error(0, &error);
    group.expect_start(1, "old");
    group.assert_undisturbed(0);
    group.edit("new");
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn new_pod_starts_latest_revision_without_usable_stored_copy() {
    let mut group = Group::new(1);
    let key = format!("stored-copy-{}", group.latest);
    group.fail(&["* new demo-0"]);
    group.edit("new");
    group.settle("Failed", "old");
    let other = format::stored_copy("demo-config", &format::config("forged"));
    for (number, (stored_copy, error)) in (1..).zip([
        (json!(other), "it is damaged or was edited"),
        (Value::Null, "it is missing"),
    ]) {
        group.merge(json!({"binaryData": {&key: stored_copy}}));
        group.expect_start(number, "new");
        group.expect_error(number, error);
        group.remove(number);
    }
    assert_eq!(group.journal(0), ["old", "new", "old"]);

    // The largest possible ConfigMap does not fit in the state object.
    let text = format::config("large") + "\n#";
    let padding = "x".repeat(1024 * 1024 - text.len() - format::KEY.len());
    group.write_config(&(text + &padding));
    group.settle("Complete", "large");
    group.expect_error(0, "exceed the limit of 1 MiB");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn forged_stable_revision_reaches_only_new_pods_which_report_it() {
    let mut group = Group::new(2);
    let stable = group.latest.clone();
    // The members roll back to their own copies, and then repair the state.
    let canary = group.hold("health-check new *", "new");
    group.expect_journal(canary, &["old", "new"]);
    group.forge("forged-first");
    group.release();
    group.settle("Failed", "old");
    assert_eq!(group.state()["stable"], stable);

    // This time, the forged failure concerns the revision that the members run.
    group.edit("old");
    group.settle("Complete", "old");
    let forged = group.forge("forged");
    group.expect_status("a forged failure");
    let warning =
        format!("revision {stable} was stable, but the rollout state reports it as failed");
    group.expect_status(&warning);
    group.expect_error(0, &warning);
    let outcome = group.command(&["status", "--wait"]);
    assert_outcome(
        &outcome,
        1,
        "SECURITY.md#recover-from-a-forged-rollout-state",
    );
    assert!(
        !outcome.log.contains("The edit") && !outcome.log.contains("revert"),
        "{outcome:?}"
    );
    group.expect_start(2, "forged");
    let event = format!(
        "demo-2 RolloutStoredCopy: loading the stored copy of stable revision {forged}, because the latest revision has failed or is not stable yet"
    );
    group.until(&event, Group::events, |events| events.contains(&event));
    let cause = format!("loading revision {forged} from the stored copy in the rollout state");
    group.until(
        &cause,
        |group| group.kubesup(2).run_subcommand(&["history"]),
        |history| history.stdout.contains(&cause),
    );
    group.assert_no_loads();
    assert_eq!(group.journal(canary), ["old", "new", "old"]);
    group.assert_undisturbed(1 - canary);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn oversized_group_delays_edits() {
    let mut group = Group::new(1);
    group.deploy(201);
    group.finish_update();
    group.expect_error(0, "cannot roll out edits to 201 members: above 200");
    group.edit("new");
    group.assert_no_loads();
    group.assert_undisturbed(0);
    group.deploy(1);
    group.finish_update();
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn surge_beyond_limit_does_not_fail_release() {
    let mut group = Group::new(1);
    group.strangers = 205;
    group.deploy(170);
    group.report_updated(0);
    group.expect_status("demo-204");
    let outcome = group.wait("3s");
    assert_outcome(
        &outcome,
        1,
        "did not finish within 3s: waiting for the workload's rolling update",
    );
    assert!(!outcome.stdout.contains("the limit"), "{outcome:?}");
}

/// Returns a group without Pods or a Role, whose template does not set `rollout`.
fn without_setting() -> Group {
    let mut group = Group::without_role();
    let annotations = group.annotations.as_object_mut().expect("annotations");
    annotations.remove("kubesup.dev/rollout");
    group
}

#[test]
#[ignore = "needs an API server: run make test"]
fn canary_is_default_with_usable_state() {
    let group = without_setting();
    group.grant(ALL_VERBS);
    let mut group = group.with_members(3);
    group.edit("unhealthy");
    assert_outcome(&group.wait("3m"), 1, "failed its health check");
    group.settle("Failed", "old");
    assert_eq!(group.reached("unhealthy").len(), 1);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn edits_arrive_by_default_without_usable_state() {
    for (verbs, exists) in [
        (&[][..], true),
        (&["list", "watch"], true),
        (ALL_VERBS, false),
    ] {
        let mut group = without_setting();
        group.grant(verbs);
        if !exists {
            group.namespace.delete::<ConfigMap>(STATE);
        }
        group.add(0);
        group.wait_for_canary("old");
        group.edit("new");
        group.wait_for_canary("new");
        let log = group.kubesup(0).log();
        assert!(log.contains("edits apply without a canary"), "{log}");
        assert!(!log.contains("forbidden"), "{log}");
    }
}
