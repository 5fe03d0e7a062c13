//! Tests a large group. An annotation that only a test build reads makes three Pods enough for that.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::ListParams;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::group::{ALL_VERBS, ANNOTATION, Group, shard_names};
use super::{assert_outcome, format};
use crate::support::api_server::User;
use crate::support::kubesup::Outcome;
use crate::support::{block_on, repository};

const WAVES: &str = "kubesup.dev/rollout-waves";
pub const REPORT_VERBS: &[&str] = &["get", "create", "patch"];
pub const SUCCESS: &str = "successfully rolled out";

/// The UID of a Pod that runs kubesup 0.1.0.
const OLD_UID: &str = "0dd0dd00-0000-4000-8000-000000000000";

impl Group {
    /// Returns a group without Pods that is large above two Pods. Its Role has these verbs on the reports.
    pub fn with_low_limit(report_verbs: &'static [&'static str]) -> Group {
        let mut group = Group::without_role();
        (group.report_verbs, group.has_ready_conditions) = (report_verbs, true);
        group.grant(ALL_VERBS);
        group.merge(json!({"metadata": {"annotations": {"kubesup.dev/test-size-limit": "2"}}}));
        group
    }

    /// Returns a large group whose members have all reported.
    pub fn large(members: u8) -> Group {
        let mut group = Group::with_low_limit(REPORT_VERBS);
        group.scale_up(members);
        group.expect_reports(members.into());
        group.expect_status(SUCCESS);
        group
    }

    /// Scales the Deployment, and creates the missing Pods.
    pub fn scale_up(&mut self, members: u8) {
        self.deploy(members.into());
        for number in 0..members {
            if !self.pods.contains_key(&number) {
                self.create_pod(number);
            }
        }
        self.finish_update();
    }

    /// Returns the waves annotation, or `null` in a small group.
    pub fn waves(&self) -> Value {
        let mut annotations = self.object().metadata.annotations.unwrap_or_default();
        let text = annotations.remove(WAVES);
        text.map_or(Value::Null, |it| serde_json::from_str(&it).expect("JSON"))
    }

    pub fn shards(&self) -> Vec<ConfigMap> {
        let all = block_on(
            self.namespace
                .api::<ConfigMap>()
                .list(&ListParams::default()),
        );
        let names = shard_names();
        let is_shard = |it: &ConfigMap| it.metadata.name.iter().any(|it| names.contains(it));
        all.expect("a list").into_iter().filter(is_shard).collect()
    }

    /// Waits until the shards have the keys of this many members.
    pub fn expect_reports(&mut self, expected: usize) {
        let count = |group: &Group| {
            let entries = group.shards().into_iter().filter_map(|it| it.data);
            entries.flatten().filter(|(key, _)| key.len() == 16).count()
        };
        self.until("the members report", count, |it| *it == expected);
    }

    /// Waits until the planner has resigned.
    pub fn expect_idle(&mut self) {
        self.until("the group is idle", Group::waves, |it| {
            it["planner"] == "vacant"
        });
    }

    pub fn expect_running(&mut self, greeting: &str) {
        self.until(greeting, Group::running, |all| {
            all.iter().all(|it| it == greeting)
        });
    }

    /// Checks that `--wait` times out, and prints this text. On a busy machine, that can need a longer timeout.
    fn expect_timeout(&mut self, user: User, seconds: u64, text: &str) -> Outcome {
        let outcome = self.wait_as(user, &format!("{seconds}s"));
        assert_outcome(&outcome, 1, "did not finish");
        if outcome.log.contains(text) || outcome.stdout.contains(text) {
            return outcome;
        }
        assert!(seconds < 60, "{text}: {outcome:?}");
        self.expect_timeout(user, seconds * 2, text)
    }

    pub fn status_json(&self) -> Value {
        serde_json::from_str(&self.command(&["status", "-o", "json"]).stdout).expect("JSON")
    }
}

/// Returns a file that kubesup 0.1.0 has recorded after a failed edit.
fn old_sample(file: &str) -> Value {
    let path = repository().join("tests/samples/0.1.0/rollout").join(file);
    serde_json::from_slice(&std::fs::read(path).expect("a sample")).expect("JSON")
}

fn parse_state(annotations: &Value) -> Value {
    serde_json::from_str(annotations[ANNOTATION].as_str().expect("a state")).expect("JSON")
}

#[test]
#[ignore = "needs an API server: run make test"]
fn good_edit_reaches_all_and_bad_edit_stops_at_canary() {
    let mut group = Group::large(4);
    group.edit("new");
    assert_outcome(&group.wait("2m"), 0, SUCCESS);
    assert_eq!(group.running(), ["new"; 4]);
    let counts =
        json!({"desired": 4, "available": 4, "updated": 4, "updating": 0, "unreported": 0});
    assert_eq!(group.status_json()["counts"], counts);
    assert_outcome(&group.command(&["status"]), 0, "No Pod needs attention");

    group.edit("unhealthy");
    assert_outcome(&group.wait("2m"), 1, "failed its health check");
    group.expect_status("All 4 Pods run the previous configuration");
    let canary = group.reached("unhealthy");
    assert_eq!(canary.len(), 1);
    let listed = format!("ACTIVITY\ndemo-{} ", canary[0]);
    assert_outcome(&group.command(&["status"]), 1, &listed);
    group.scale_up(5);
    group.expect_journal(4, &["new"]);
    assert_eq!(group.state()["rows"], json!([]));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn retry_and_promote_keep_group_large() {
    let mut group = Group::large(3);
    let era = group.waves()["era"].take();
    group.fail(&["* new *"]);
    group.edit("new");
    assert_outcome(&group.wait("2m"), 1, "failed its health check");
    group.expect_running("old");
    group.fail(&[]);
    assert_outcome(&group.command(&["retry"]), 0, "retrying");
    assert_outcome(&group.wait("2m"), 0, SUCCESS);
    assert_eq!(group.running(), ["new"; 3]);

    // The canary never passes its window, so only the promotion can give the edit to the others.
    group.hold("health-check forced *", "forced");
    assert_outcome(&group.command(&["promote"]), 0, "promoted");
    group.expect_running("forced");
    group.release();
    assert_outcome(&group.wait("2m"), 0, SUCCESS);
    assert_eq!(group.waves()["era"], era);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_does_not_succeed_with_frozen_member() {
    let mut group = Group::large(4);
    group.expect_idle();
    group.kubesup(3).signal(Signal::STOP.as_raw());
    group.frozen = Some(3);
    group.edit("new");
    group.until("the others apply the edit", Group::running, |it| {
        it == &["new", "new", "new", "old"]
    });
    group.expect_timeout(User::Kubesup, 4, "waiting for demo-3 to start updating");

    // The node controller marks the Pod as not ready. The rollout then ends without it, but the command does not.
    (group.frozen, group.suspended) = (None, Some(3));
    let latest = group.latest.clone();
    group.until("the edit is stable", Group::state, |it| {
        it["stable"] == latest
    });
    group.expect_timeout(User::Kubesup, 4, "waiting for demo-3 to become available");

    group.kubesup(3).signal(Signal::CONT.as_raw());
    group.suspended = None;
    assert_outcome(&group.wait("2m"), 0, SUCCESS);
    assert_eq!(group.running(), ["new"; 4]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_needs_every_report_and_has_them_repaired() {
    let mut group = Group::large(3);
    group.report_verbs = &["get"];
    group.grant_to(User::Second, &["list"]);
    group.expect_idle();
    assert_outcome(&group.wait_as(User::Second, "1m"), 0, SUCCESS);

    let mut shards = group.shards();
    shards.retain(|it| it.data.as_ref().is_some_and(|data| data.len() > 1));
    let name = shards[0].metadata.name.as_deref().expect("a name");
    group.namespace.delete::<ConfigMap>(name);
    let outcome = group.expect_timeout(User::Second, 10, "cannot request a repair");
    assert!(outcome.log.ends_with(" to report\n"), "{outcome:?}");
    assert_outcome(&group.command(&["status"]), 0, "no report");

    assert_outcome(&group.wait("1m"), 0, SUCCESS);
    group.expect_reports(3);
    for number in 0..3 {
        assert_eq!(group.journal(number), ["old"]);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn similar_uid_does_not_share_report_and_status_stays_short() {
    let mut group = Group::large(3);
    let prefix = &group.pods[&0].0[..8];
    group.named_strangers = vec![("twin", format!("{prefix}-0000-4000-8000-000000000000"))];
    group.deploy(4);
    group.finish_update();
    group.expect_status("4 of 4 available, 3 updated, 0 updating, 1 without a report");
    group.expect_timeout(User::Kubesup, 4, "waiting for twin to report");

    group.strangers = 200;
    group.expect_status("Showing 10 of 201 Pods that may need attention");
    let lines = |arguments: &[&str]| group.command(arguments).stdout.lines().count();
    assert!(lines(&["status"]) <= 24);
    assert!(lines(&["status", "-o", "wide"]) > 204);
    assert_eq!(
        group.status_json()["members"].as_array().map(Vec::len),
        Some(204)
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn group_without_permission_keeps_revision_until_role_is_fixed() {
    let mut group = Group::with_low_limit(&[]).with_members(2);
    group.scale_up(3);
    group.expect_status("kubesup rbac");
    group.edit("new");
    let outcome = group.wait("2m");
    assert_eq!(outcome.code, Some(2), "{outcome:?}");
    assert!(outcome.log.contains("kubesup rbac"), "{outcome:?}");
    assert_eq!(group.loads("new"), 0);

    group.report_verbs = REPORT_VERBS;
    group.grant(ALL_VERBS);
    group.expect_running("new");
    assert_outcome(&group.wait("2m"), 0, SUCCESS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn group_that_lists_peers_keeps_revision() {
    let group = Group::with_low_limit(REPORT_VERBS);
    group
        .package
        .write("config/peers", "{{#each svc.members}}{{/each}}");
    let mut group = group.with_members(2);
    group.scale_up(3);
    group.expect_status("lists their peers");
    group.edit("new");
    let outcome = group.wait("2m");
    assert_eq!(outcome.code, Some(2), "{outcome:?}");
    assert!(outcome.log.contains("lists their peers"), "{outcome:?}");
    assert_eq!(group.loads("new"), 0);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn upgrade_keeps_failure_and_state_stays_readable_for_undo() {
    let sample = old_sample("config-map.json");
    let old = parse_state(&sample["metadata"]["annotations"]);
    let mut group = Group::with_low_limit(REPORT_VERBS);
    group.annotations = old_sample("pod-annotations.json");
    group.edit("crashing");
    group.merge(sample);
    group.scale_up(3);
    group.expect_reports(3);
    group.expect_status("All 3 Pods run the previous configuration");
    assert_eq!(group.running(), ["stable"; 3]);
    assert_eq!(group.loads("crashing"), 0);

    // After an undo, 0.1.0 must find the failure in the format that it knows.
    group.edit("unhealthy");
    assert_outcome(&group.wait("2m"), 1, "failed its health check");
    let new = parse_state(&json!(group.object().metadata.annotations));
    let keys = |state: &Value| -> BTreeSet<String> {
        let fields = state["group"].as_object().expect("a group");
        fields.keys().cloned().collect()
    };
    // It ignores an unknown field.
    let expected = &keys(&old) | &["starts".to_owned()].into();
    assert_eq!((&new["version"], keys(&new)), (&old["version"], expected));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn large_group_obeys_failure_that_previous_version_records() {
    let old = parse_state(&old_sample("config-map.json")["metadata"]["annotations"]);
    let mut group = Group::large(3);
    let canary = group.hold("health-check new *", "new");
    group.named_strangers = vec![("old", OLD_UID.to_owned())];

    group.expect_status("1 without a report");

    // 0.1.0 adds its row, shortens the canary's ID, and leaves the waves annotation as it is.
    let mut state = group.state();
    state["canary"]["pod"] = json!(group.pods[&canary].0[..8]);
    let mut row = old["group"]["rows"][0]["row"].clone();
    row["revision"] = state["stable"].clone();
    state["rows"] = json!([{"row": row, "pods": [&OLD_UID[..8]]}]);
    state["stage"] =
        json!({"failed": {"pod": "old", "reason": "the program exited", "cause": "exit"}});
    group.set_annotation(&json!(format::annotation(&state)));
    group.release();
    group.expect_journal(canary, &["old", "new", "old"]);
    assert_outcome(&group.wait("1m"), 1, "failed on old");
    assert_eq!(group.reached("new"), [canary]);

    group.named_strangers.clear();
    group.edit("fixed");
    assert_outcome(&group.wait("2m"), 0, SUCCESS);
    assert_eq!(group.running(), ["fixed"; 3]);
    assert_eq!(group.state()["rows"], json!([]));
}
