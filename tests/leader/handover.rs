//! Tests leadership changes caused by a shutdown, a manual transfer or a failure of the leader.

use serde_json::{Value, json};

use super::group::{CONTINUE, Group, STOP, TERM, Timing};
use super::journal::{LONG_TIMEOUT, now};
use crate::support::{wait_for, wait_until};

#[test]
#[ignore = "needs an API server: run make test"]
fn paused_leader_is_replaced_and_stopping_leader_releases() {
    let group = Group::new(Timing::Short);
    let members = group.members(2);
    let [first, second] = &members[..] else {
        panic!("two")
    };
    let (holder, term) = group.holder();
    assert!(holder.starts_with("demo-0/demo/"), "{holder}");
    assert_eq!(term, 1);

    first.kubesup.signal(STOP);
    group.wait(second, "reconfigures leads 2");
    let entries = group.entries(first);
    assert_eq!(
        entries.len(),
        1,
        "a paused member cannot demote its program: {entries:?}"
    );
    first.kubesup.signal(CONTINUE);
    group.wait_entry(first, "follows", |last| last.message.ends_with(" follows"));

    second.kubesup.signal(TERM);
    group.wait(first, "reconfigures leads 3");
    let (holder, term) = group.holder();
    assert!(holder.starts_with("demo-0/demo/"), "{holder}");
    assert_eq!(term, 3);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn restarted_container_acquires_lease_in_new_term() {
    let group = Group::new(Timing::Short);
    group.pod(0);
    let first = group.start(0);
    group.wait(&first, "starts leads 1");
    first.crash();
    let at = now();
    let restarted = group.start(0);
    let promotion = group.wait(&restarted, "starts leads 2");
    let took = promotion.at.saturating_sub(at);
    assert!(
        took < Timing::Short.lease(),
        "the previous container's Lease is released before it expires: {took:?}"
    );

    // With several candidates, any member can win, but always in a new term.
    let others = group.more(1..3);
    let before = group.entries(&restarted).len();
    restarted.crash();
    let restarted = group.start(0);
    group.wait_term(3);
    let started = wait_for("the program has restarted", LONG_TIMEOUT, || {
        let entries = group.entries(&restarted);
        entries.get(before).cloned().ok_or(entries)
    });
    assert_ne!(started.leader_term(), Some(2), "{:#?}", group.journal());
    group.assert_terms();
    drop(others);
}

#[test]
#[ignore = "needs an API server and root: run make test-system"]
fn transfer_annotation_changes_leader_and_census() {
    let group = Group::new(Timing::Short);
    let members = group.members(2);
    let [first, second] = &members[..] else {
        panic!("two")
    };
    let pid = first.program();
    group.endpoints(2);

    group.edit(&json!({"metadata": {"annotations": {"kubesup.dev/transfer": "1 demo-1"}}}));

    group.wait(second, "reconfigures leads 2");
    group.wait(first, "reconfigures follows");
    first.kubesup.wait_readyz("[+]leader ok");
    assert_eq!(first.program(), pid, "demoted by reconfigure");
    let id = group.uid(1).replace('-', "");
    for member in &members {
        let leader = || {
            let census: Value =
                serde_json::from_str(&member.kubesup.get("/census").1).expect("json");
            let group = &census["census_groups"]["demo.default"];
            let id = group["leader_id"].as_str().unwrap_or_default().to_owned();
            (id, group["election_status"].clone())
        };
        wait_until(
            "the census has the new leader",
            leader,
            |(leader, status)| *leader == id && status == "ElectionFinished",
        );
        assert_eq!(member.kubesup.item()["topology"], "leader");
    }
}
