//! Tests that a leader that cannot continue steps down, so that the other members do not wait for the Lease to expire.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

use super::group::{Group, KILL, Member, STOP, TERM, Timing};
use super::journal::{Entry, now};
use crate::support::kubesup::signal_process;
use crate::support::wait_until;

/// The maximum time from a release to the next promotion. Without a release, the Lease would last at least 10 s more.
const SOON: Duration = Duration::from_millis(1500);

fn pair(group: &Group) -> (Member, Member) {
    let mut members = group.members(2);
    let second = members.remove(1);
    (members.remove(0), second)
}

fn assert_soon(group: &Group, promotion: &Entry, since: Duration) {
    let took = promotion.at.saturating_sub(since);
    assert!(took < SOON, "{took:?} {:#?}", group.journal());
    group.assert_terms();
}

#[test]
#[ignore = "needs an API server: run make test"]
fn pod_deletion_causes_step_down_before_sigterm() {
    let group = Group::new(Timing::Defaults);
    let (mut first, second) = pair(&group);
    let at = now();
    group.namespace.delete_gracefully::<Pod>(&first.pod, 30);
    let promotion = group.wait(&second, "reconfigures leads 2");
    assert_soon(&group, &promotion, at);
    let entries = group.entries(&first);
    let last = entries.last().expect("an entry");
    assert_eq!(last.message, "reconfigures follows");
    assert!(last.at <= promotion.at, "{:#?}", group.journal());
    first.kubesup.signal(TERM);
    assert_eq!(first.kubesup.wait_exit(), 0, "{}", first.kubesup.log());
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unexpected_program_exit_causes_step_down() {
    let group = Group::new(Timing::Defaults);
    let (first, second) = pair(&group);
    let at = now();
    signal_process(first.program(), KILL);
    let promotion = group.wait(&second, "reconfigures leads 2");
    group.wait(&first, "starts follows");
    assert_soon(&group, &promotion, at);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn exhausted_restart_budget_releases_lease() {
    let group = Group::with(
        Timing::Defaults,
        &json!({"kubesup.dev/restart-budget": "1/5m"}),
    );
    let (mut first, second) = pair(&group);
    let program = first.program();
    let at = now();
    signal_process(program, KILL);
    let promotion = group.wait(&second, "reconfigures leads 2");
    assert_soon(&group, &promotion, at);
    assert_eq!(first.kubesup.wait_exit(), 137, "{}", first.kubesup.log());
    assert_eq!(group.entries(&first).len(), 1, "{:#?}", group.journal());
}

#[test]
#[ignore = "needs an API server: run make test"]
fn exit_with_program_releases_lease() {
    let group = Group::with(Timing::Defaults, &json!({"kubesup.dev/on-exit": "exit"}));
    let (mut first, second) = pair(&group);
    let at = now();
    signal_process(first.program(), KILL);
    let promotion = group.wait(&second, "reconfigures leads 2");
    assert_soon(&group, &promotion, at);
    assert_eq!(first.kubesup.wait_exit(), 137, "{}", first.kubesup.log());
}

/// How long health must be CRITICAL before the leader steps down. This time is not configurable.
const CRITICAL: Duration = Duration::from_secs(15);

#[test]
#[ignore = "needs an API server: run make test"]
fn critical_health_for_15s_causes_step_down() {
    let group = Group::with(
        Timing::Defaults,
        &json!({"kubesup.dev/health-check-interval": "1s"}),
    );
    group.hook(
        "health-check",
        "[ ! -e {{pkg.svc_data_path}}/sick ] || exit 2\n",
    );
    let (first, second) = pair(&group);
    let at = now();
    std::fs::write(first.kubesup.file("data/sick"), "").expect("a file");
    let promotion = group.wait(&second, "reconfigures leads 2");
    let took = promotion.at.saturating_sub(at);
    assert!(took >= CRITICAL, "{took:?}");
    assert!(took < CRITICAL + Duration::from_secs(5), "{took:?}");
    let entries = group.entries(&first);
    assert_eq!(
        entries.last().expect("an entry").message,
        "reconfigures follows",
        "{entries:#?}"
    );
    group.assert_terms();
}

#[test]
#[ignore = "needs an API server: run make test"]
fn refused_promotion_does_not_count_as_leader_in_metrics() {
    let group = Group::new(Timing::Defaults);
    group.hook("reconfigure", "grep follows {{pkg.svc_config_path}}/role\n");
    let members = group.members(2);
    let metrics = |member: usize, line: &str| {
        let read = || members[member].kubesup.get("/metrics").1;
        wait_until(line, read, |text| text.lines().any(|it| it == line))
    };
    metrics(0, "kubesup_leader 1");
    group.edit(&json!({"metadata": {"annotations": {"kubesup.dev/transfer": "1"}}}));
    members[1].kubesup.wait_readyz("[-]config failed");
    let text = metrics(1, "kubesup_leader_term 2");
    assert!(text.contains("\nkubesup_leader 0\n"), "{text}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn hanging_hook_warns_and_then_ends_leadership() {
    let group = Group::new(Timing::Defaults);
    group.hook("run", "echo $$ >{{pkg.svc_var_path}}/pid\nnote starts $(cat {{pkg.svc_config_path}}/role)\nexec sleep 1000\n");
    group.hook(
        "health-check",
        "! grep -qs stopped /proc/$(cat {{pkg.svc_var_path}}/pid)/status || exec sleep 1000\n",
    );
    let members = group.members(2);
    let leader = &members[0].kubesup;
    leader.wait_ready();
    signal_process(members[0].program(), STOP);
    let since = now();

    wait_until(
        "a check times out",
        || leader.log(),
        |log| log.contains("raise health-check-timeout"),
    );
    assert_eq!(leader.get("/readyz").0, 200, "{}", leader.log());
    let took = group.wait_term(2).at.saturating_sub(since);
    assert!(took.as_secs() < 45, "{took:?}");
    assert_eq!(leader.get("/readyz").0, 503, "{}", leader.log());
}
