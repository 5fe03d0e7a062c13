//! Tests a member that holds the Lease but cannot promote its program.

use serde_json::json;

use super::group::{Group, Member, Timing, name};
use crate::support::package::TestDir;
use crate::support::wait_until;

/// Like the group's `ROLE` template, but fails to render on the leader if `cfg.barred` is true. The error depends on
/// the real Lease, so the validation of a new revision does not find it.
const ROLE: &str = "{{#if kube.leader.is_self}}{{#if cfg.barred}}{{#unless (eq kube.leader.acquire_version \"1\")}}\
    {{required \"it is barred\" cfg.nothing}}{{/unless}}{{/if}}leads {{kube.leader.term}}\
    {{else}}follows{{/if}}";

/// Starts a member whose promotion fails while its `user.toml` sets `barred`.
fn barred(group: &Group, number: u8, own: &TestDir) -> Member {
    own.write("user.toml", "barred = true\n");
    let file = own.path().join("user.toml").display().to_string();
    let kubesup = group.namespace.kubesup().flag("--user-toml", &file);
    group.start_with(number, kubesup)
}

fn wait_holder(group: &Group, number: u8) {
    let own = format!("{}/", name(number));
    wait_until(
        "the member holds the Lease",
        || group.holder(),
        |(holder, _)| holder.starts_with(&own),
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_promotion_passes_leadership_to_other_member() {
    let group = Group::new(Timing::Short);
    group.package.write("config/role", ROLE);
    group.pod(0);
    group.pod(1);
    let own = TestDir::new();
    let first = barred(&group, 0, &own);
    wait_holder(&group, 0);
    let second = group.start(1);
    group.wait_any(&second, "is the leader", |entry| {
        entry.leader_term() == Some(2)
    });
    group.wait(&first, "starts follows");
    let log = first.kubesup.log();
    assert!(log.contains("the program could not be promoted"), "{log}");
    group.assert_terms();
}

#[test]
#[ignore = "needs an API server: run make test"]
fn retried_promotion_restart_does_not_wait() {
    let group = Group::with_distant_waves();
    group.package.write("config/role", ROLE);
    let hook = group.package.path().join("hooks/reconfigure");
    std::fs::remove_file(hook).expect("a hook");
    let first = group.members(1);
    group.pod(1);
    // Any other restart of the leader would wait for the second wave.
    group.endpoints(2);
    let own = TestDir::new();
    let second = barred(&group, 1, &own);
    group.wait(&second, "starts follows");
    group.edit(&json!({"metadata": {"annotations": {"kubesup.dev/transfer": "1"}}}));
    wait_holder(&group, 1);
    second.kubesup.wait_readyz("it is barred");
    own.write("user.toml", "barred = false\n");
    group.wait(&second, "starts leads 2");
    group.wait(&first[0], "starts follows");
}
