//! Tests the behavior of members that lack permissions on the Lease.

use k8s_openapi::api::coordination::v1::Lease;
use serde_json::json;

use super::group::{Group, Timing, rules};
use crate::support::api_server::User;
use crate::support::audit::requests;
use crate::support::namespace::minimal_rules;
use crate::support::wait_until;

#[test]
#[ignore = "needs an API server: run make test"]
fn missing_watch_permission_is_reported_without_blocking_others() {
    let group = Group::new(Timing::Short);
    group.namespace.role_of(User::Second, minimal_rules(&[]));
    group.pod(0);
    group.pod(1);
    let denied = group.start_as(User::Second, 1);
    let expected = "grant {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kubesup.demo.default], verbs: [list, watch]}";
    wait_until(
        "the missing rule is logged",
        || denied.kubesup.log(),
        |log| log.contains(expected),
    );
    let first = group.start(0);
    group.wait(&first, "starts leads 1");
    assert_eq!(
        group.entries(&denied),
        [],
        "the member cannot determine the leader"
    );
    assert_eq!(denied.kubesup.get("/livez").0, 200);
    group.namespace.role_of(User::Second, rules());
    group.wait(&denied, "starts follows");
    group.assert_terms();
}

#[test]
#[ignore = "needs an API server: run make test"]
fn missing_update_permission_is_logged_once() {
    let group = Group::new(Timing::Short);
    group.namespace.role_of(User::Second, minimal_rules(&[json!(
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["list", "watch"]}
    )]));
    group.pod(0);
    group.pod(1);
    let reader = group.start_as(User::Second, 1);
    let expected = "grant {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kubesup.demo.default], verbs: [create, update]}";
    wait_until(
        "the member has retried the update",
        || {
            let sent = requests(&group.namespace, User::Second);
            let attempts = sent.iter().filter(|request| *request == "update leases");
            (attempts.count(), reader.kubesup.log())
        },
        |(attempts, log)| *attempts > 3 && log.contains(expected),
    );
    let first = group.start(0);
    group.wait(&first, "starts leads 1");
    group.wait(&reader, "starts follows");
    let log = reader.kubesup.log();
    assert_eq!(log.matches(expected).count(), 1, "{log}");
    reader.kubesup.wait_readyz(expected);

    // A follower does not write the Lease, so it must detect the new permission without a write.
    group.namespace.role_of(User::Second, minimal_rules(&[json!(
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["list", "watch", "create", "update"]}
    )]));
    wait_until(
        "the error is no longer reported",
        || reader.kubesup.readyz(),
        |report| !report.contains(expected),
    );
    let log = reader.kubesup.log();
    assert!(
        log.contains("permission to write the Lease was granted"),
        "{log}"
    );
    group.assert_terms();
}

#[test]
#[ignore = "needs an API server: run make test"]
fn leader_warns_about_other_group_on_same_service() {
    let group = Group::new(Timing::Short);
    group.namespace.role_of(User::Second, minimal_rules(&[json!(
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["list", "watch", "update"]}
    )]));
    for name in ["kubesup.cache.green", "kubesup.demo.green"] {
        group
            .namespace
            .put::<Lease>(json!({"metadata": {"name": name}}));
    }
    group.pod(0);
    let leader = group.start_as(User::Second, 0);
    let log = wait_until(
        "the other group is logged",
        || leader.kubesup.log(),
        |log| log.contains("kubesup.demo.green"),
    );
    assert!(log.contains("give each group its own Service"), "{log}");
    assert!(!log.contains("kubesup.cache.green"), "{log}");
}
