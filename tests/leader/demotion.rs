//! Tests that a program is demoted before another member becomes the leader, even if its hooks misbehave.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;

use super::group::{CONTINUE, Group, Member, ROLE, STOP, TERM, Timing};
use super::journal::{Entry, now};
use crate::support::api_server::User;
use crate::support::kubesup::signal_process;
use crate::support::namespace::minimal_rules;
use crate::support::wait_until;

const HUP: i32 = 1;
const CONFIG: &str = "demo-config";
const PROGRAM_RECORDING_EXIT: &str = "sleep 1000 &\ntrap 'note ends; kill $!; exit 0' TERM\n\
     note starts $(cat {{pkg.svc_config_path}}/role)\nwait\n";

fn two(members: &[Member]) -> (&Member, &Member) {
    (&members[0], &members[1])
}

/// Returns the index of the first matching journal entry.
fn index_of(journal: &[Entry], pod: &str, message: &str) -> usize {
    let matches = |entry: &Entry| entry.pod == pod && entry.message == message;
    let index_of = journal.iter().position(matches);
    index_of.unwrap_or_else(|| panic!("{pod} {message}: {journal:#?}"))
}

/// The most recently allocated PID.
struct LastPid {
    pid: i32,
    /// The value at which PIDs wrap around.
    pid_max: i32,
}

impl LastPid {
    fn now() -> LastPid {
        let last = |path: &str| -> i32 {
            let text = std::fs::read_to_string(path).expect("a /proc file");
            let last = text.split_whitespace().last().expect("a number");
            last.parse().expect("a number")
        };
        LastPid {
            pid: last("/proc/loadavg"),
            pid_max: last("/proc/sys/kernel/pid_max"),
        }
    }

    /// Returns the number of PIDs allocated between this PID and `pid`, or `None` if `pid` is not newer.
    fn before(&self, pid: i32) -> Option<i32> {
        let between = (pid - self.pid - 1).rem_euclid(self.pid_max);
        (between < self.pid_max / 2).then_some(between)
    }
}

/// Pauses only kubesup while an edit, a SIGHUP and a health check become pending. Asserts that the demotion comes first
/// after kubesup resumes.
fn resumed_after(pause: Duration) {
    let more = json!({"kubesup.dev/health-check-interval": "1s", "kubesup.dev/config": CONFIG});
    let group = Group::with(Timing::Short, &more);
    let namespace = &group.namespace;
    let config =
        json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]});
    let all = [super::group::rules(), json!([config])];
    let all = all.iter().filter_map(serde_json::Value::as_array);
    namespace.role(all.flatten().cloned().collect());
    namespace.config_map(CONFIG, json!({"greeting": "before"}));
    group.hook("health-check", "note checks\n");
    let role = format!("{ROLE} {{{{cfg.greeting}}}}");
    group.package.write("config/role", &role);
    group.pod(0);
    let first = group.start(0);
    group.wait_entry(&first, "the leader's health is checked", |last| {
        last.message == "checks"
    });
    let at = now();
    first.kubesup.signal(STOP);
    namespace.config_map(CONFIG, json!({"greeting": "after"}));
    first.kubesup.signal(HUP);
    // The duration of the pause.
    std::thread::sleep((at + pause).saturating_sub(now()));
    let last_pid = LastPid::now();
    first.kubesup.signal(CONTINUE);
    // The only member becomes the leader again.
    group.wait_any(
        &first,
        "is the leader with the edited configuration",
        |entry| entry.message.contains(" leads ") && entry.message.ends_with(" after"),
    );
    // If the restart was delayed by CPU contention, the member may already be the leader in the next term.
    let is_demoted =
        |message: &str| message.contains(" follows ") || message == "starts leads 2 after";
    // Ignore late entries from processes that started before kubesup resumed.
    let since = || {
        let mut entries = group.entries(&first);
        entries.retain(|entry| last_pid.before(entry.pid).is_some());
        entries
    };
    let mut entries = wait_until("the program is demoted", since, |entries| {
        entries.iter().any(|entry| is_demoted(&entry.message))
    });
    // Sort by process start order, because two processes can write their entries in the opposite order.
    entries.sort_by_key(|entry| (last_pid.before(entry.pid), entry.at));
    let next = entries.first().expect("entries");
    assert!(is_demoted(&next.message), "{entries:#?}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn resume_after_renew_deadline_demotes_program_first() {
    resumed_after(Duration::from_millis(6500));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn resume_after_demotion_timeout_kills_program_first() {
    resumed_after(Timing::Short.lease());
}

#[test]
#[ignore = "needs an API server: run make test"]
fn program_without_reconfigure_exits_before_next_leader() {
    let group = Group::with_distant_waves();
    let hook = group.package.path().join("hooks/reconfigure");
    std::fs::remove_file(hook).expect("a hook");
    group.hook("run", PROGRAM_RECORDING_EXIT);
    let members = group.members(2);
    // Any other restart of the leader would wait for the second wave.
    group.endpoints(2);
    for member in &members {
        wait_until(
            "both members are ready",
            || member.kubesup.get("/v1/members").1,
            |body| body.matches(r#""ready":true"#).count() == 2,
        );
    }
    let (first, second) = two(&members);
    group.edit(&json!({"metadata": {"annotations": {"kubesup.dev/transfer": "1"}}}));
    group.wait(second, "starts leads 2");
    group.wait(first, "starts follows");
    let journal = group.journal();
    let ended = index_of(&journal, &first.pod, "ends");
    assert!(
        ended < index_of(&journal, &second.pod, "starts leads 2"),
        "{journal:#?}"
    );
    group.assert_terms();
}

/// Starts `worker_count` workers with the `run` hook script in `work`. Asserts that all workers stop before another
/// member becomes the leader.
fn assert_killed_before_failover(worker_count: usize, work: &str) {
    let group = Group::new(Timing::Short);
    group.namespace.role_of(User::Second, super::group::rules());
    group.hook(
        "run",
        &format!("works() {{ while :; do note works; sleep 0.02; done; }}\n[ \"$1\" != worker ] || works\nnote starts $(cat {{{{pkg.svc_config_path}}}}/role)\n{work}\n"),
    );
    group.hook(
        "reconfigure",
        "role=$(cat {{pkg.svc_config_path}}/role)\nnote reconfigures $role\n[ \"$role\" != follows ] || exec sleep 1000\n",
    );
    group.pod(0);
    group.pod(1);
    let first = group.start(0);
    group.wait_any(&first, "is the leader", |entry| {
        entry.message == "starts leads 1"
    });
    let second = group.start_as(User::Second, 1);
    group.wait_any(&second, "is a follower", |entry| {
        entry.message == "starts follows"
    });
    group.wait_any(&first, "has a running worker", |entry| {
        entry.message == "works"
    });
    let worker_pids = || {
        let entries = group.entries(&first);
        let works = entries.iter().filter(|entry| entry.message == "works");
        works.map(|entry| entry.pid).collect::<BTreeSet<i32>>()
    };
    wait_until("all workers are running", worker_pids, |pids| {
        pids.len() >= worker_count
    });
    let at = now();
    // Revoke the permission to renew the Lease.
    group.namespace.role(minimal_rules(&[json!(
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["list", "watch"]}
    )]));
    let promotion = group.wait_any(&second, "is the leader", |entry| {
        entry.leader_term() == Some(2)
    });
    let took = promotion.at.saturating_sub(at);
    assert!(
        took < Timing::Short.lease() + Duration::from_secs(2),
        "{took:?}"
    );
    group.wait_any(&first, "is a follower", |entry| {
        entry.message == "starts follows"
    });
    let journal = group.journal();
    index_of(&journal, &first.pod, "reconfigures follows");
    let worked = |entry: &&Entry| entry.pod == first.pod && entry.message == "works";
    // Later workers belong to the program that restarted as a follower.
    let follows = index_of(&journal, &first.pod, "starts follows");
    let before = journal[..follows].iter().filter(worked);
    let workers: BTreeSet<i32> = before.map(|entry| entry.pid).collect();
    assert_eq!(workers.len(), worker_count, "{journal:#?}");
    let late = journal.iter().filter(worked);
    let late = late.filter(|entry| entry.at > promotion.at && workers.contains(&entry.pid));
    assert_eq!(late.count(), 0, "{promotion:?}: {journal:#?}");
    let log = first.kubesup.log();
    assert!(
        log.contains("demotion timed out, killing the program"),
        "{log}"
    );
    assert!(
        log.contains("grant {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kubesup.demo.default], verbs: [create, update]}"),
        "{log}"
    );
    assert_eq!(group.holder().1, 2);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn hanging_demotion_kills_program_before_next_leader() {
    assert_killed_before_failover(1, "works");
}

#[test]
#[ignore = "needs an API server and root: run make test-system"]
fn detached_descendants_are_killed_before_next_leader() {
    assert_killed_before_failover(
        3,
        "setsid $0 worker &\n(setsid $0 worker &)\nsetsid su root -c \"$0 worker\" &\nexec sleep 1000",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn stop_with_hanging_demotion_releases_after_program_exit() {
    let group = Group::new(Timing::Short);
    group.hook("run", PROGRAM_RECORDING_EXIT);
    group.hook(
        "reconfigure",
        "role=$(cat {{pkg.svc_config_path}}/role)\nnote reconfigures $role\n[ \"$role\" != follows ] || exec sleep 1000\n",
    );
    let mut members = group.members(2);
    let second = members.remove(1);
    let mut first = members.remove(0);
    first.kubesup.signal(TERM);
    group.wait(&second, "reconfigures leads 2");
    assert_eq!(first.kubesup.wait_exit(), 0, "{}", first.kubesup.log());
    let journal = group.journal();
    let demotion_index = index_of(&journal, &first.pod, "reconfigures follows");
    let ended = index_of(&journal, &first.pod, "ends");
    let leads = index_of(&journal, &second.pod, "reconfigures leads 2");
    assert!(demotion_index < ended && ended < leads, "{journal:#?}");
    // The Lease is released, so the next leader does not wait for the Lease to expire.
    let handover_time = journal[leads].at.saturating_sub(journal[ended].at);
    assert!(
        handover_time < Timing::Short.lease(),
        "{handover_time:?} {}",
        first.kubesup.log()
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn frozen_program_is_killed_when_kubesup_resumes() {
    let group = Group::new(Timing::Short);
    let members = group.members(2);
    let (first, second) = two(&members);
    let program = first.program();
    first.kubesup.signal(STOP);
    signal_process(program, STOP);
    group.wait(second, "reconfigures leads 2");
    // The program stays paused, so only SIGKILL can demote it.
    first.kubesup.signal(CONTINUE);
    group.wait(first, "starts follows");
    assert_ne!(first.program(), program);
    group.assert_terms();
}
