//! Tests failures during a rollout. Hooks block at chosen steps, and the journals show what each program loaded.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::{ListParams, Patch, PatchParams};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::assert_outcome;
use super::group::{ALL_VERBS, Group, STATE};
use crate::support::api_server::{User, client_of};
use crate::support::block_on;
use crate::support::tcp_proxy::TcpProxy;

impl Group {
    fn proxied() -> Group {
        let mut group = Group::empty();
        group.proxy = Some(TcpProxy::to(group.namespace.server));
        group
    }

    /// Closes the proxy, and waits until each member that can run has lost its watch of the state.
    fn disconnect(&mut self) {
        self.proxy.as_ref().expect("a proxy").close();
        let is_broken = |watch: &Value| {
            watch["watch"].to_string().contains("rollout") && watch["error"].is_string()
        };
        for number in self.pods.keys().copied().collect::<Vec<_>>() {
            if self.suspended != Some(number) {
                self.until(
                    "the watch fails",
                    |group| group.status(number)["watches"].clone(),
                    |watches| watches.as_array().into_iter().flatten().any(is_broken),
                );
            }
        }
    }

    fn reconnect(&self) {
        self.proxy.as_ref().expect("a proxy").open();
    }

    /// Returns the Pod that holds the Lease.
    fn leader(&self) -> Option<u8> {
        let leases = block_on(self.namespace.api::<Lease>().list(&ListParams::default()));
        let holder = leases.expect("Leases").items.pop()?.spec?.holder_identity?;
        let mut numbers = self.pods.keys().copied();
        numbers.find(|number| holder.starts_with(&format!("demo-{number}")))
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn canary_that_is_killed_at_any_step_fails_edit() {
    let mut group = Group::new(3);
    // The canary has a slot, then the files on disk, then a program that has loaded them.
    for (hook, loads) in [("check", 0), ("reconfigure", 0), ("health-check", 1)] {
        let edit = format!("killed-in-{hook}");
        let canary = group.hold(&format!("{hook} {edit} *"), &edit);
        group.until(
            "the step is reached",
            |it| it.loads(&edit),
            |it| *it == loads,
        );
        group.restart(canary);
        group.settle("Failed", "old");
        let reason =
            format!("failed on demo-{canary} and was rolled back.\nCause: the container exited");
        assert_outcome(&group.command(&["status"]), 1, &reason);
        assert_eq!(group.loads(&edit), loads, "{hook}");
    }

    // The canary is restoring the stable revision.
    let canary = group.hold("reconfigure old *", "unhealthy");
    group.restart(canary);
    group.release();
    group.settle("Failed", "old");
    assert_eq!(group.loads("unhealthy"), 1);

    // The canary has passed the window, and another member holds the slot.
    let canary = group.hold("health-check new *", "new");
    group.hold(&format!("check new demo-[!{canary}]"), "new");
    group.restart(canary);
    group.expect_status(&format!("failed on demo-{canary} and "));
    group.expect_status("rolled back.\nCause: the container exited");
    group.release();
    group.settle("Failed", "old");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn edit_that_hangs_health_check_stops_at_canary() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/health-check-timeout"] = json!("10s");
    let mut group = group.with_members(2);
    let canary = group.hold("health-check new *", "new");
    group.expect_journal(canary, &["old", "new", "old"]);
    group.settle("Failed", "old");
    assert_outcome(&group.command(&["status"]), 1, "the health check timed out");
    assert_eq!(group.journal(1 - canary), ["old"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn lost_canary_frees_slot_after_timeout_and_fails_nothing() {
    let mut group = Group::proxied();
    group.annotations["kubesup.dev/rollout-timeout"] = json!("20s");
    let mut group = group.with_members(2);
    let canary = group.hold("health-check new *", "new");
    group.kubesup(canary).signal(Signal::STOP.as_raw());
    group.suspended = Some(canary);
    group.release();
    group.expect_status(&format!(
        "waiting for demo-{canary} to become healthy and ready"
    ));

    // The observer restarts its timer after an outage.
    group.disconnect();
    let reconnected = Instant::now();
    group.reconnect();
    group.expect_journal(1 - canary, &["old", "new"]);
    assert!(reconnected.elapsed() >= Duration::from_secs(21));
    group.expect_status(&format!("waiting for demo-{canary} to become available"));
    group.remove(canary);
    group.expect_start(2, "new");
    group.settle("Complete", "new");
    assert_eq!(group.journal(1 - canary), ["old", "new"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn holder_finishes_or_restores_during_outage_and_reports_later() {
    let mut group = Group::proxied().with_members(2);
    let canary = group.hold("health-check unhealthy *", "unhealthy");
    group.disconnect();
    group.release();
    group.expect_journal(canary, &["old", "unhealthy", "old"]);
    assert_eq!(group.state()["stage"], "canary");
    group.reconnect();
    group.settle("Failed", "old");
    assert_outcome(&group.command(&["status"]), 1, "failed its health check");
    assert_eq!(group.journal(1 - canary), ["old"]);

    let canary = group.hold("health-check new *", "new");
    group.disconnect();
    group.release();
    group.assert_no_loads();
    assert_eq!(group.reached("new"), [canary]);
    group.reconnect();
    group.settle("Complete", "new");
    assert_eq!(group.loads("new"), 2);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn permission_revoked_during_rollout_pauses_it() {
    let mut group = Group::new(2);
    let client = client_of(&group.namespace.server.kubeconfig(User::Kubesup));
    let api = Api::<ConfigMap>::namespaced(client, &group.namespace.name);
    let (dry_run, patch) = (PatchParams::default().dry_run(), Patch::Merge(json!({})));
    let canary = group.hold("health-check new *", "new");
    group.grant(&["list", "watch"]);
    group.until(
        "the Role is in effect",
        |_| block_on(api.patch(STATE, &dry_run, &patch)),
        Result::is_err,
    );
    group.release();
    group.until(
        "the canary reports the permission",
        |group| group.kubesup(canary).log(),
        |log| {
            log.contains("rollout error: cannot update ConfigMap")
                && log.contains("403 forbidden; grant")
        },
    );
    assert_eq!(group.reached("new"), [canary]);
    group.grant(ALL_VERBS);
    group.settle("Complete", "new");
    assert_eq!([group.journal(0), group.journal(1)], [["old", "new"]; 2]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_edit_gets_one_attempt_after_rolling_update() {
    let mut group = Group::new(2);
    group.edit("unhealthy");
    group.settle("Failed", "old");
    group.annotations["kubectl.kubernetes.io/restartedAt"] = json!("now");
    group.deploy(2);
    for (old, new) in [(0, 2), (1, 3)] {
        group.expect_start(new, "old");
        group.remove(old);
    }
    group.finish_update();
    group.wait_for_canary("unhealthy");
    group.settle("Failed", "old");
    group.assert_no_loads();
    assert_eq!(group.loads("unhealthy"), 1);
}

/// Returns two members with a template that prints `cfg.size`.
fn group_with_size() -> Group {
    let mut group = Group::empty();
    group.package.write("config/size", "{{cfg.size}}");
    group.write_config("greeting = 'old'\nsize = 1");
    group.with_members(2)
}

const MISSPELLED_SIZE: &str = "greeting = 'misspelled'\nszie = 2";
const UNDEFINED_SIZE: &str = "{{cfg.size}} is undefined with this edit";

#[test]
#[ignore = "needs an API server: run make test"]
fn edit_that_introduces_undefined_value_fails() {
    let mut group = group_with_size();
    group.write_config(MISSPELLED_SIZE);
    let has_decided = |group: &Group| {
        group.status(0)["rollout"]["phase"] == "Failed" || group.loads("misspelled") > 0
    };
    group.until("the canary has a result", has_decided, |it| *it);
    assert_eq!(group.loads("misspelled"), 0);
    assert_outcome(&group.wait("2m"), 1, UNDEFINED_SIZE);
    group.expect_start(2, "old");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn release_that_introduces_undefined_value_stalls() {
    let mut group = group_with_size();
    // Only the Pods of a new template take an edit that arrives with it, and they have no previous files.
    group.annotations["kubectl.kubernetes.io/restartedAt"] = json!("now");
    group.deploy(2);
    group.write_config(MISSPELLED_SIZE);
    group.create_pod(2);
    group.report_updated(1);
    let has_decided = |group: &Group| {
        group.kubesup(2).log().contains(UNDEFINED_SIZE) || group.loads("misspelled") > 0
    };
    group.until("the new Pod has a result", has_decided, |it| *it);
    assert_eq!(group.running(), ["old", "old", ""]);
    assert_outcome(&group.wait("4s"), 1, "did not finish within 4s");

    group.write_config("greeting = 'new'\nsize = 2");
    group.expect_journal(2, &["new"]);
    group.kubesup(2).wait_ready();
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unready_member_is_named_and_does_not_stop_reload() {
    let mut group = Group::new(2);
    group.fail(&["* demo-1"]);
    group.until(
        "the other member observes the endpoint",
        |group| group.status(0),
        |status| status["rollout"]["members"][1]["available"] == false,
    );
    group.edit("new");
    group.until("both members reload", Group::running, |it| {
        it == &["new"; 2]
    });
    group.expect_status("waiting for demo-1 to become available");
    group.fail(&[]);
    group.settle("Complete", "new");
    assert_eq!([group.journal(0), group.journal(1)], [["old", "new"]; 2]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn last_member_fails_edit_and_all_members_roll_back() {
    let mut group = Group::new(3);
    let first = group.hold("health-check new *", "new");
    let second = group.hold(&format!("health-check new demo-[!{first}]"), "new");
    let last = group.hold(&format!("health-check new demo-[!{first}{second}]"), "new");
    group.fail(&[&format!("* new demo-{last}")]);
    group.release();
    group.settle("Failed", "old");
    assert_outcome(
        &group.command(&["status"]),
        1,
        &format!("failed on demo-{last}"),
    );
    for number in 0..3 {
        assert_eq!(group.journal(number), ["old", "new", "old"]);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn restart_waits_for_missing_pod_until_scale_down() {
    let mut group = Group::new(3);
    group.remove(2);
    for number in 0..2 {
        group.until(
            "the member observes the deletion",
            |group| group.status(number)["rollout"]["members"].take(),
            |members| members[2].is_null(),
        );
    }
    group.edit("restart");
    group.assert_no_loads();
    group.expect_status("of which 2 of 3 are available");
    group.deploy(2);
    group.finish_update();
    group.settle("Complete", "restart");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn fix_reaches_program_that_never_became_healthy_after_restart() {
    let mut group = Group::new(2);
    group.fail(&["* restart* *"]);
    group.edit("restart-canary");
    let canary = group.wait_for_canary("restart-canary");
    group.edit("fixed");
    group.settle("Complete", "fixed");
    assert_eq!(group.reached("restart-canary"), [canary]);

    group.edit("restart-all");
    assert_outcome(&group.command(&["promote"]), 0, "promoted");
    group.until("all members restart", Group::running, |it| {
        it == &["restart-all"; 2]
    });
    group.edit("fixed");
    group.settle("Complete", "fixed");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn leader_fails_over_while_canary_tries_bad_edit() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/topology"] = json!("leader");
    group.grant(ALL_VERBS);
    let mut group = group.with_members(3);
    let canary = group.hold("health-check unhealthy *", "unhealthy");
    group.until("a member is the leader", Group::leader, Option::is_some);
    let leader = group.leader().expect("a leader");
    group.remove(leader);
    group.deploy(2);
    group.finish_update();
    group.release();
    group.settle("Failed", "old");
    group.until(
        "another member is the leader",
        Group::leader,
        Option::is_some,
    );
    // The leader claims a slot last, but it can still be first on a busy machine. Another canary then replaces it.
    let reached = group.reached("unhealthy");
    assert!(
        reached == [canary] || (canary == leader && reached.len() == 1),
        "{reached:?}"
    );
    group.edit("new");
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn first_check_that_kills_container_falls_back() {
    let mut group = Group::empty();
    group.reads_cache = true;
    let mut group = group.with_members(1);
    // The edit arrives between two containers, so the rollout state records no attempt.
    let container = group.pods.get_mut(&0).and_then(|pod| pod.1.as_mut());
    let container = container.expect("a container");
    container.signal(15);
    container.wait_exit();
    group.set_patterns("hold", &["check large *"]);
    group.edit("large");
    group.restart(0);
    group.hold("check large *", "large");
    let record = group.kubesup(0).file("../../cache/handover");
    let edit = group.latest.clone();
    group.until(
        "the container records the edit",
        |_| std::fs::read_to_string(&record).unwrap_or_default(),
        |record| record.contains(&edit),
    );
    assert_eq!(group.journal(0), ["old"]);

    group.restart(0);
    group.expect_journal(0, &["old", "old"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_reports_failed_edit_if_role_omits_workload() {
    let mut group = Group::without_role();
    group.may_read_workload = false;
    group.grant(super::group::ALL_VERBS);
    let mut group = group.with_members(1);
    group.edit("refused");
    group.settle("Failed", "old");
    let admin = group
        .namespace
        .server
        .kubeconfig(crate::support::api_server::User::Admin);
    let arguments = [
        "rollout",
        "status",
        "deployment/demo",
        "--wait",
        "--timeout=20s",
    ];
    let outcome = group.run_with(&admin, &arguments);
    assert_outcome(
        &outcome,
        1,
        "The edit to ConfigMap demo-config failed on demo-0",
    );
    assert_outcome(&outcome, 1, "the members cannot read a Deployment");
}
