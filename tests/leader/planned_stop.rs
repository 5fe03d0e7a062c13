//! Tests the timeout of a leader whose program needs longer than `demotion-timeout` to stop.

use serde_json::json;

use super::group::{Group, Timing};
use crate::support::tcp_proxy::TcpProxy;

/// Creates a group whose program restarts for a new role, and runs `shutdown` before it exits as the leader.
fn group(shutdown: &str) -> Group {
    let group = Group::new(Timing::Defaults);
    group.hook("reconfigure", "exit 3\n").hook(
        "run",
        &format!(
            "role=$(cat {{{{pkg.svc_config_path}}}}/role)\n\
             [ \"$role\" = follows ] || trap '{shutdown}; exit' TERM\n\
             note starts $role\nsleep 1000 &\nwait\n"
        ),
    );
    group
}

fn transfer(group: &Group) {
    group.edit(&json!({"metadata": {"annotations": {"kubesup.dev/transfer": "1"}}}));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn slow_leader_finishes_before_next_leader() {
    let group = group("sleep 8; note finishes");
    let members = group.members(2);
    transfer(&group);
    let promotion = group.wait_term(2);
    let entries = group.entries(&members[0]);
    let end = entries.iter().find(|entry| entry.message == "finishes");
    assert!(end.is_some_and(|end| end.at < promotion.at), "{entries:#?}");
    group.wait(&members[0], "starts follows");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn stopping_leader_is_killed_if_renewals_fail() {
    let group = group("while :; do note works; sleep 0.2; done");
    let proxy = TcpProxy::to(group.namespace.server);
    group.pod(0);
    let leader = group.start_with(0, group.namespace.kubesup_via(&proxy));
    group.wait(&leader, "starts leads 1");
    let _follower = group.more(1..2);
    transfer(&group);
    group.wait(&leader, "works");
    proxy.close();
    let promotion = group.wait_term(2);
    group.wait(&leader, "starts follows");
    let entries = group.entries(&leader);
    let mut work = entries.iter().filter(|entry| entry.message == "works");
    assert!(work.all(|entry| entry.at < promotion.at), "{entries:#?}");
}
