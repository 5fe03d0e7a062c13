//! Tests recovery after another client clears, edits, deletes or corrupts the Lease.
//!
//! The group must elect a single leader again, in a higher term.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use serde_json::{Value, json};

use super::group::{Group, LEASE, Member, Timing};
use crate::support::namespace::minimal_rules;
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{block_on, wait_for, wait_until};

/// Starts a group whose members also have permission to create the Lease.
fn start_group() -> (Group, Vec<Member>) {
    let group = Group::new(Timing::Short);
    group.namespace.role(minimal_rules(&[
        json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["list", "watch", "update", "create"]}),
    ]));
    let members = group.members(2);
    (group, members)
}

/// Waits until exactly one member is the leader, in the Lease's term, and that term is higher than `known`.
fn wait_single_leader(description: &str, group: &Group, members: &[Member], known: u64) -> u64 {
    wait_for(description, super::journal::LONG_TIMEOUT, || {
        let (_, term) = group.holder();
        let last = |member| group.entries(member).pop().expect("an entry");
        let mut leads: Vec<u64> = Vec::new();
        let mut follows = 0;
        for entry in members.iter().map(last) {
            match entry.leader_term() {
                Some(term) => leads.push(term),
                None => follows += 1,
            }
        }
        if term > known && leads == [term] && follows == members.len() - 1 {
            Ok(term)
        } else {
            Err((term, group.journal()))
        }
    })
}

fn after_each(edits: &[(&str, Value)]) {
    let (group, members) = start_group();
    let mut term = 1;
    for (description, edit) in edits {
        group.edit(edit);
        term = wait_single_leader(description, &group, &members, term);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn cleared_or_foreign_holder_causes_new_term() {
    after_each(&[
        (
            "the holder was cleared",
            json!({"spec": {"holderIdentity": null}}),
        ),
        (
            "the holder was replaced",
            json!({"spec": {"holderIdentity": "somebody/else", "leaseDurationSeconds": 1}}),
        ),
        (
            "the term was reset",
            json!({"spec": {"leaseTransitions": 0}}),
        ),
    ]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn corrupt_lease_causes_new_term() {
    let annotations = json!({
        "kubesup.dev/released-term": "yes", "kubesup.dev/bids": "7 x @ 1@", "kubesup.dev/transfer": "soon",
    });
    after_each(&[
        (
            "the spec was removed",
            json!({"metadata": {"annotations": annotations}, "spec": null}),
        ),
        (
            "the holder and times are invalid, and the term is high",
            json!({"metadata": {"annotations": annotations}, "spec": {
                "holderIdentity": "//\u{1F4A9} /", "leaseTransitions": 1_000_000, "leaseDurationSeconds": 1,
                "renewTime": "9999-12-31T23:59:59.999999Z", "acquireTime": "0001-01-01T00:00:00.000000Z",
            }}),
        ),
    ]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn deleted_lease_is_recreated_with_higher_term() {
    let (group, members) = start_group();
    group.namespace.delete::<Lease>(LEASE);
    let term = wait_single_leader("the Lease was deleted", &group, &members, 1);
    group.namespace.delete::<Lease>(LEASE);
    group
        .namespace
        .put::<Lease>(json!({"metadata": {"name": LEASE}}));
    wait_single_leader("the Lease was recreated empty", &group, &members, term);
    group.assert_terms();
}

#[test]
#[ignore = "needs an API server: run make test"]
fn maximum_term_blocks_election_until_lease_is_recreated() {
    let group = Group::new(Timing::Short);
    let members = group.members(2);
    group.edit(&json!({"spec": {"leaseTransitions": 2_147_483_647}}));
    let reason = "term 2147483647 is the maximum; delete the Lease";
    for member in &members {
        member.kubesup.wait_readyz(reason);
        assert!(
            member.kubesup.log().contains(reason),
            "{}",
            member.kubesup.log()
        );
        let status = member.kubesup.get("/v1/status").1;
        assert!(status.contains(reason), "{status}");
    }
    let entry_count = group.journal().len();
    assert!(entry_count < 10, "{:#?}", group.journal());

    group.namespace.delete::<Lease>(LEASE);
    group
        .namespace
        .put::<Lease>(json!({"metadata": {"name": LEASE}}));
    wait_single_leader("the Lease was recreated", &group, &members, 0);
    for member in &members {
        wait_until(
            "the error is no longer reported",
            || member.kubesup.readyz(),
            |report| !report.contains(reason),
        );
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn shell_syntax_in_lease_is_never_rendered() {
    let group = Group::new(Timing::Short);
    group.package.write(
        "config/holder",
        "{{kube.leader.holder}} {{kube.leader.acquire_version}}",
    );
    let members = group.members(2);
    let mut term = 1;
    for edit in [
        json!({"spec": {"holderIdentity": "$(id)/demo/u/x"}}),
        json!({"spec": {"holderIdentity": "demo-9/demo/u/`id`", "leaseTransitions": 50}}),
        json!({"metadata": {"annotations": {"kubesup.dev/acquire-version": "51 $(id)"}}, "spec": {"holderIdentity": "demo-9/demo/u/x", "leaseTransitions": 51}}),
    ] {
        group.edit(&edit);
        term = wait_single_leader("another client edited the Lease", &group, &members, term);
        for member in &members {
            let holder = member.kubesup.read("config/holder");
            let plain =
                |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "/.- ".contains(c);
            assert!(holder.trim().chars().all(plain), "{holder}");
            let log = member.kubesup.log();
            assert!(!log.contains("$(id)") && !log.contains("`id`"), "{log}");
        }
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn long_lease_duration_outlasts_api_server_outage() {
    let group = Group::with(
        Timing::Defaults,
        &json!({"kubesup.dev/lease-duration": "60s"}),
    );
    let proxy = TcpProxy::to(group.namespace.server);
    group.pod(0);
    let leader = group.start_with(0, group.namespace.kubesup_via(&proxy));
    group.wait(&leader, "starts leads 1");
    let _follower = group.more(1..2);

    proxy.close();
    // The duration of the outage, in which a default Lease would expire.
    std::thread::sleep(Duration::from_secs(20));
    let renewed_at = || {
        block_on(group.namespace.api::<Lease>().get(LEASE))
            .ok()?
            .spec?
            .renew_time
    };
    let before = renewed_at();
    proxy.open();

    wait_until("the Lease is renewed", renewed_at, |at| *at > before);
    assert_eq!(group.holder().1, 1);
    assert_eq!(group.entries(&leader).len(), 1, "{:#?}", group.journal());
}

#[test]
#[ignore = "needs an API server: run make test"]
fn dropped_connections_keep_leader() {
    let group = Group::new(Timing::Defaults);
    let proxy = TcpProxy::to(group.namespace.server);
    let members = [(0, "starts leads 1"), (1, "starts follows")].map(|(number, role)| {
        group.pod(number);
        let member = group.start_with(number, group.namespace.kubesup_via(&proxy));
        group.wait(&member, role);
        member
    });
    proxy.drop_silently();
    // The follower sees no renewal, and tries to acquire the Lease. By then, the first renew deadline has passed.
    crate::support::wait_for(
        "the follower reads or acquires the Lease",
        super::journal::LONG_TIMEOUT,
        || {
            let log = members[1].kubesup.log();
            (log.contains("read the Lease directly") || group.holder().1 > 1)
                .then_some(())
                .ok_or(log)
        },
    );
    let log = members[0].kubesup.log();
    assert!(!log.contains("ending leadership"), "{log}");
    assert_eq!(group.assert_terms(), 1);
}
