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
use super::group::{Group, STATE};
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

    fn expect_journal(&mut self, number: u8, expected: &[&str]) {
        self.until(
            &format!("demo-{number} loads {expected:?}"),
            |group| group.journal(number),
            |journal| journal == expected,
        );
    }

    /// Returns the Pod that holds the Lease.
    fn leader(&self) -> Option<u8> {
        let leases = block_on(self.namespace.api::<Lease>().list(&ListParams::default()));
        let holder = leases.expect("Leases").items.pop()?.spec?.holder_identity?;
        let mut numbers = self.pods.keys().copied();
        numbers.find(|number| holder.starts_with(&format!("demo-{number}")))
    }

    /// Returns how many times any program has loaded this greeting.
    fn loads(&self, greeting: &str) -> usize {
        let all = self.pods.keys().flat_map(|number| self.journal(*number));
        all.filter(|it| it == greeting).count()
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn canary_of_ten_is_killed_at_each_step() {
    let mut group = Group::new(10);
    // The canary has a slot, then the files on disk, then a program that has loaded them.
    for (hook, loads) in [("check", 0), ("reconfigure", 0), ("health-check", 1)] {
        let edit = format!("killed-in-{hook}");
        let canary = group.hold(&format!("{hook} {edit} *"), &edit);
        group.restart(canary);
        group.settle("Failed", "old");
        let reason = format!("failed on demo-{canary}: the container stopped");
        assert_outcome(&group.command(&["status"]), 1, &reason);
        assert_eq!(group.loads(&edit), loads, "{hook}");
    }

    // The canary is restoring the stable revision.
    let canary = group.hold("reconfigure old *", "unhealthy");
    group.restart(canary);
    group.release();
    group.settle("Failed", "old");
    assert_eq!(group.loads("unhealthy"), 1);

    // The canary has verified the target and freed its slot.
    let canary = group.hold("health-check new *", "new");
    group.hold(&format!("check new demo-[!{canary}]"), "new");
    let mut expected = group.journal(canary);
    expected.push("new".to_owned());
    group.restart(canary);
    group.until(
        "the canary starts",
        |it| it.journal(canary),
        |it| *it == expected,
    );
    group.release();
    group.settle("Complete", "new");
    assert_eq!(group.loads("new"), 11);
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
    assert_outcome(&group.command(&["status"]), 1, "the check timed out");
    assert_eq!(group.journal(1 - canary), ["old"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn silent_holder_fails_target_and_keeps_slot() {
    let mut group = Group::proxied();
    group.annotations["kubesup.dev/rollout-timeout"] = json!("20s");
    let mut group = group.with_members(2);
    let canary = group.hold("health-check new *", "new");
    group.kubesup(canary).signal(Signal::STOP.as_raw());
    group.suspended = Some(canary);
    group.release();

    // The observer restarts its timer after an outage.
    group.assert_no_loads();
    group.disconnect();
    let reconnected = Instant::now();
    group.reconnect();
    group.until("the target fails", Group::entry, |it| {
        it["failure"].is_object()
    });
    assert!(reconnected.elapsed() >= Duration::from_secs(21));
    group.expect_status(&format!(
        "failed on demo-{canary}: the Pod reported no result"
    ));

    group.edit("next");
    group.expect_status(&format!(
        "0 of 2 members updated; waiting for demo-{canary} to finish"
    ));
    group.assert_no_loads();
    group.kubesup(canary).signal(Signal::CONT.as_raw());
    group.suspended = None;
    group.settle("Complete", "next");
    assert_eq!(group.journal(1 - canary), ["old", "next"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn holder_finishes_or_restores_during_outage_and_reports_later() {
    let mut group = Group::proxied().with_members(2);
    let canary = group.hold("health-check unhealthy *", "unhealthy");
    group.disconnect();
    group.release();
    group.expect_journal(canary, &["old", "unhealthy", "old"]);
    assert_eq!(group.entry()["failure"], Value::Null);
    group.reconnect();
    group.settle("Failed", "old");
    assert_outcome(&group.command(&["status"]), 1, "CRITICAL");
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
    group.grant(&["list", "watch", "patch"]);
    group.settle("Complete", "new");
    assert_eq!([group.journal(0), group.journal(1)], [["old", "new"]; 2]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn replacement_pods_avoid_unverified_and_failed_targets() {
    let mut group = Group::empty();
    group.labels["controller-revision-hash"] = json!("first");
    let mut group = group.with_members(2);
    group.hold("health-check unhealthy *", "unhealthy");
    group.add(2);
    group.expect_journal(2, &["old"]);
    group.release();
    group.settle("Failed", "old");

    // `kubectl rollout restart` changes the label, but not the container.
    group.labels["controller-revision-hash"] = json!("second");
    group.add(3);
    group.settle("Failed", "old");
    assert_eq!(group.journal(3), ["old"]);
    assert_eq!(group.loads("unhealthy"), 1);

    // After a reset, only one member tries the target again.
    group.set_annotation(&Value::Null);
    group.settle("Failed", "old");
    assert_eq!(group.loads("unhealthy"), 2);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn new_variant_starts_latest_and_old_variant_keeps_stable() {
    let mut group = Group::new(1);
    // The edit works only with the new image.
    group.fail(&["* new demo-0"]);
    group.edit("new");
    group.settle("Failed", "old");
    group.container["image"] = json!("demo:2");
    group.add(1);
    group.expect_status("successfully rolled out");
    assert_eq!(group.journal(1), ["new"]);

    group.edit("next");
    group.expect_journal(1, &["new", "next"]);
    group.expect_status("successfully rolled out");
    group.assert_no_loads();
    group.restart(0);
    group.expect_journal(0, &["old", "new", "old", "old"]);
    group.expect_status("(older Pod template)");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn pods_with_injected_variables_share_one_canary() {
    for label in ["controller-revision-hash", "pod-template-hash"] {
        let mut group = Group::empty();
        group.labels[label] = json!("5d8");
        let add = |group: &mut Group, number: u8| {
            group.container["env"] = json!([{"name": "INJECTED", "value": number.to_string()}]);
            group.add(number);
        };
        add(&mut group, 0);
        add(&mut group, 1);
        group.settle("Complete", "old");
        group.edit("unhealthy");
        group.settle("Failed", "old");
        add(&mut group, 2);
        group.settle("Failed", "old");
        assert_eq!(group.journal(2), ["old"]);
        assert_eq!(group.loads("unhealthy"), 1);
        group.edit("new");
        group.settle("Complete", "new");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unready_member_uses_up_budget_and_is_named() {
    let mut group = Group::new(2);
    group.fail(&["* demo-0"]);
    group.until(
        "the other member observes the endpoint",
        |group| group.status(1),
        |status| status["rollout"]["members"][0]["available"] == false,
    );
    group.edit("new");
    // A failing member needs no slot, and cannot fail the target.
    group.expect_journal(0, &["old", "new"]);
    group.expect_status("waiting for demo-0 to become available");
    group.assert_no_loads();
    assert_eq!(group.journal(1), ["old"]);
    group.fail(&[]);
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn broken_stable_revision_stops_rollback_until_group_is_down() {
    let mut group = Group::new(3);
    let first = group.hold("health-check new *", "new");
    let second = group.hold(&format!("health-check new demo-[!{first}]"), "new");
    let last = group.hold(&format!("health-check new demo-[!{first}{second}]"), "new");
    group.fail(&["* old *", &format!("* new demo-{last}")]);
    group.release();
    group.expect_journal(last, &["old", "new", "old"]);
    group.expect_status(&format!("failed on demo-{last}"));
    group.expect_status(&format!("waiting for demo-{last} to finish updating"));
    group.assert_no_loads();
    assert_eq!(
        [group.journal(first), group.journal(second)],
        [["old", "new"]; 2]
    );

    // If the whole group is down, all members load the next edit before any of them has verified it.
    group.fail(&["* old *", "* new *"]);
    group.until("all members roll back", Group::running, |it| {
        it == &["old"; 3]
    });
    group.hold("health-check fixed *", "fixed");
    group.until("all members load the edit", Group::running, |it| {
        it == &["fixed"; 3]
    });
    group.release();
    group.settle("Complete", "fixed");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_names_scale_down_that_delays_edit() {
    const CAUSE: &str =
        "waiting for the replacement of a deleted Pod, or for rollout-timeout after a scale-down";
    let mut group = Group::new(2);
    let members = |group: &Group| group.status(0)["rollout"]["members"].clone();
    group.until("demo-1 serves", members, |it| it[1]["available"] == true);
    group.remove(1);
    group.until("demo-1 is gone", members, |it| it[1].is_null());
    group.edit("new");
    group.expect_status(CAUSE);
    let entry = group.entry();
    let [stable, target] = ["stable", "target"].map(|key| entry[key].as_str().expect("a revision"));
    let row = format!(
        "\nrollout     Progressing, stable {stable}, latest {target}, this Pod {stable}; {CAUSE}\n"
    );
    group.until(
        &row,
        |group| group.kubesup(0).run_subcommand(&["status"]),
        |outcome| outcome.stdout.contains(&row),
    );
    assert_eq!(group.journal(0), ["old"]);
    assert_outcome(&group.command(&["promote"]), 0, "promoted");
    group.settle("Complete", "new");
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
    group.expect_status("  unverified");
    group.edit("fixed");
    group.settle("Complete", "fixed");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn leader_fails_over_while_canary_tries_bad_edit() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/topology"] = json!("leader");
    group.grant(&["list", "watch", "patch"]);
    // The removed leader uses up one slot.
    group.annotations["kubesup.dev/rollout-max-unavailable"] = json!("2");
    let mut group = group.with_members(3);
    let canary = group.hold("health-check unhealthy *", "unhealthy");
    group.until("a member is the leader", Group::leader, Option::is_some);
    let leader = group.leader().expect("a leader");
    // The leader claims a slot last, but it can still be first on a busy machine.
    let expected: &[u8] = if canary == leader { &[] } else { &[canary] };
    group.remove(leader);
    group.release();
    group.settle("Failed", "old");
    group.until(
        "another member is the leader",
        Group::leader,
        Option::is_some,
    );
    assert_eq!(group.reached("unhealthy"), expected);
    group.edit("new");
    group.settle("Complete", "new");
}
