//! Tests how a member of a large group observes a state that changes quickly.

use kubesup_cluster::freshness::Freshness;
use kubesup_cluster::timeouts::Timeouts;
use kubesup_cluster::{client, rollout_task};
use kubesup_rollout::{Cause, Failure, Group as Record, RolloutWatchUpdate, Stage};
use kubesup_service::{RolloutEvent, RolloutRequest};
use tokio::sync::{mpsc, watch};

use super::{Group, record, revision};
use crate::support::api_server::User;
use crate::support::{audit, block_on, wait_until};

/// Returns the record of 100 members that all run the revision with this greeting.
fn large_record(greeting: &str) -> Record {
    record("old", greeting, &[(greeting, None); 100])
}

/// Runs the rollout task of one member until it is dropped.
struct Member {
    _runtime: tokio::runtime::Runtime,
    _requests: mpsc::Sender<RolloutRequest>,
    events: mpsc::Receiver<RolloutEvent>,
    freshness: watch::Receiver<Freshness>,
    /// The version and the record of each state that the task has reported.
    seen: Vec<(u64, Record)>,
    /// The last watch error that the task has reported, unless the watch has recovered.
    error: Option<String>,
}

impl Member {
    fn start(group: &Group) -> Member {
        let kubeconfig = group.namespace.server.kubeconfig(User::Kubesup);
        let access = client::kubeconfig(&kubeconfig).expect("a kubeconfig");
        let connection = block_on(client::connect(access, Timeouts::default()));
        let (requests, receiver) = mpsc::channel(1);
        let (sender, events) = mpsc::channel(10_000);
        let first = RolloutRequest::Watch {
            service: "demo".to_owned(),
            group: "default".to_owned(),
            owner: None,
        };
        requests.try_send(first).expect("an empty queue");
        let (recorder, freshness) = watch::channel(Freshness::default());
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        runtime.spawn(rollout_task::run(
            connection.expect("a connection"),
            group.namespace.name.clone(),
            receiver,
            sender,
            recorder,
        ));
        Member {
            _runtime: runtime,
            _requests: requests,
            events,
            freshness,
            seen: Vec::new(),
            error: None,
        }
    }

    fn receive(&mut self) {
        while let Ok(event) = self.events.try_recv() {
            match event {
                RolloutEvent::Seen(RolloutWatchUpdate::Present { version, state }) => {
                    let record = state.expect("a state").group.expect("a group");
                    self.seen.push((version.parse().expect("a number"), record));
                }
                RolloutEvent::WatchError(error) => self.error = error.map(|it| it.message),
                _ => {}
            }
        }
    }

    fn wait_for(&mut self, description: &str, condition: impl Fn(&Record) -> bool) {
        let has_seen = || {
            self.receive();
            self.seen.last().is_some_and(|(_, last)| condition(last))
        };
        wait_until(description, has_seen, |has_seen| *has_seen);
    }
}

fn watches(group: &Group) -> usize {
    let requests = audit::requests(&group.namespace, User::Kubesup);
    let watches = requests.iter().filter(|it| *it == "watch configmaps");
    watches.count()
}

/// Starts a member, and changes all rows until the member has skipped a version.
fn start_busy_member(group: &Group) -> Member {
    group.store(large_record("old"));
    let mut member = Member::start(group);
    wait_until("the member watches", || watches(group), |count| *count == 1);
    let mut writes = 0;
    let missed = || {
        writes += 1;
        let greeting = writes.to_string();
        group.store(large_record(&greeting));
        member.receive();
        let position = |(_, it): &(u64, Record)| {
            (1..=writes).find(|write| it.target == revision(&write.to_string()))
        };
        let last = member.seen.last().and_then(position).unwrap_or(0);
        last > member.seen.len()
    };
    wait_until("the member skips a version", missed, |missed| *missed);
    member
}

#[test]
#[ignore = "needs an API server: run make test"]
fn member_skips_versions_but_observes_failure() {
    let group = Group::new();
    let mut member = start_busy_member(&group);

    let mut failed = large_record("new");
    failed.stage = Stage::Failed(Failure {
        pod: "demo-0".to_owned(),
        reason: "the program exited".to_owned(),
        cause: Cause::Exit,
        old_workers: 0,
    });
    let before = watches(&group);
    group.store(failed.clone());
    member.wait_for("the failure", |it| it.failure().is_some());

    wait_until("a new watch", || watches(&group), |count| *count > before);
    failed.stage = Stage::Canary;
    group.store(failed);
    member.wait_for("the retry", |it| it.stage == Stage::Canary);
    assert!(member.seen.is_sorted_by_key(|(version, _)| *version));
    assert_eq!(member.error, None);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn member_reports_failed_read_and_recovery() {
    let group = Group::new();
    let mut member = start_busy_member(&group);
    let mut writes = 1_000;
    // The writes keep the member from returning to a watch, which would outlast the permission.
    let mut write = || {
        writes += 1;
        group.store(large_record(&writes.to_string()));
        member.receive();
        (member.error.clone(), member.seen.len())
    };

    group.grant(&["patch"]);
    let (denied, seen) = wait_until("the error", &mut write, |(error, _)| error.is_some());
    assert!(denied.is_some_and(|it| it.contains("403 forbidden")));
    // Each retry now lists a very different state, and then fails again.
    group.grant(&["list", "patch"]);
    wait_until("two lists", &mut write, |(_, count)| *count >= seen + 2);
    group.grant(&["list", "watch", "patch"]);
    wait_until("the recovery", &mut write, |(error, _)| error.is_none());
    group.store(large_record("new"));
    member.wait_for("the last write", |it| it.target == revision("new"));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn read_counts_as_contact() {
    let group = Group::new();
    let mut member = start_busy_member(&group);
    let last_contact = |member: &Member| {
        let watches = &member.freshness.borrow().watches;
        assert_eq!(watches.len(), 1);
        watches.values().find_map(|watch| watch.last_contact)
    };

    let before = last_contact(&member);
    group.store(large_record("new"));
    member.wait_for("the last write", |it| it.target == revision("new"));
    assert!(last_contact(&member) > before);
}
