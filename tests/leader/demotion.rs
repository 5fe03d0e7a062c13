//! Tests that a program is demoted before another member becomes the leader, even if its hooks misbehave.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;

use super::group::{CONTINUE, Group, Member, ROLE, STOP, TERM, Times};
use super::journal::{Entry, now};
use crate::support::api_server::User;
use crate::support::kubesup::signal_process;
use crate::support::namespace::least;
use crate::support::wait_until;

const HUP: i32 = 1;
const CONFIG: &str = "demo-config";
const PROGRAM_THAT_TELLS_ITS_END: &str = "sleep 1000 &\ntrap 'note ends; kill $!; exit 0' TERM\n\
     note starts $(cat {{pkg.svc_config_path}}/role)\nwait\n";

fn two(members: &[Member]) -> (&Member, &Member) {
    (&members[0], &members[1])
}

/// Returns the index of the first matching journal entry.
fn place(journal: &[Entry], pod: &str, what: &str) -> usize {
    let is_it = |entry: &Entry| entry.pod == pod && entry.what == what;
    let place = journal.iter().position(is_it);
    place.unwrap_or_else(|| panic!("{pod} {what}: {journal:#?}"))
}

/// The most recently allocated PID.
struct Newest {
    pid: i32,
    /// The value at which PIDs wrap around.
    most: i32,
}

impl Newest {
    fn now() -> Newest {
        let last = |path: &str| -> i32 {
            let text = std::fs::read_to_string(path).expect("a /proc file");
            let last = text.split_whitespace().last().expect("a number");
            last.parse().expect("a number")
        };
        Newest {
            pid: last("/proc/loadavg"),
            most: last("/proc/sys/kernel/pid_max"),
        }
    }

    /// Returns the number of PIDs allocated between this PID and `pid`, or `None` if `pid` is not newer.
    fn before(&self, pid: i32) -> Option<i32> {
        let between = (pid - self.pid - 1).rem_euclid(self.most);
        (between < self.most / 2).then_some(between)
    }
}

/// Pauses only kubesup while an edit, a SIGHUP and a health check become pending. Asserts that the demotion comes first
/// after kubesup resumes.
fn resumed_after(pause: Duration) {
    let more = json!({"kubesup.dev/health-check-interval": "1s", "kubesup.dev/config": CONFIG});
    let group = Group::with(Times::Short, &more);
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
        last.what == "checks"
    });
    let at = now();
    first.kubesup.signal(STOP);
    namespace.config_map(CONFIG, json!({"greeting": "after"}));
    first.kubesup.signal(HUP);
    // The duration of the pause.
    std::thread::sleep((at + pause).saturating_sub(now()));
    let newest = Newest::now();
    first.kubesup.signal(CONTINUE);
    // The only member becomes the leader again.
    group.wait_any(&first, "is the leader with the edited configuration", |entry| {
        entry.what.contains(" leads ") && entry.what.ends_with(" after")
    });
    // If the restart was delayed by CPU contention, the member may already be the leader in the next term.
    let is_without_the_lead =
        |what: &str| what.contains(" follows ") || what == "starts leads 2 after";
    // Ignore late entries from processes that started before kubesup resumed.
    let since = || {
        let mut told = group.told(&first);
        told.retain(|entry| newest.before(entry.pid).is_some());
        told
    };
    let mut told = wait_until("the program is demoted", since, |told| {
        told.iter().any(|entry| is_without_the_lead(&entry.what))
    });
    // Sort by process start order, because two processes can write their entries in the opposite order.
    told.sort_by_key(|entry| (newest.before(entry.pid), entry.at));
    let next = told.first().expect("entries");
    assert!(is_without_the_lead(&next.what), "{told:#?}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn resume_after_renew_deadline_demotes_program_first() {
    resumed_after(Duration::from_secs(2));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn resume_after_demotion_timeout_kills_program_first() {
    resumed_after(Duration::from_secs(5));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn program_without_reconfigure_exits_before_next_leader() {
    let group = Group::new(Times::Short);
    let hook = group.package.path().join("hooks/reconfigure");
    std::fs::remove_file(hook).expect("a hook");
    group.hook("run", PROGRAM_THAT_TELLS_ITS_END);
    let members = group.members(2);
    // In a group of ten members, restarts are staggered over 10 s.
    let addresses: Vec<String> = (1..=10).map(|number| format!("10.1.0.{number}")).collect();
    let endpoint = |address: &String| (address.clone(), json!({"ready": true}));
    let endpoints: Vec<_> = addresses.iter().map(endpoint).collect();
    let endpoints = endpoints
        .iter()
        .map(|(address, conditions)| (&**address, conditions.clone()));
    group.namespace.endpoints(&endpoints.collect::<Vec<_>>());
    for member in &members {
        wait_until(
            "the census lists ten members",
            || member.kubesup.get("/census").1,
            |census| census.contains("10.1.0.10"),
        );
    }
    let (first, second) = two(&members);
    let at = now();
    group.edit(&json!({"metadata": {"annotations": {"kubesup.dev/transfer": "1"}}}));
    let led = group.wait(second, "starts leads 2");
    group.wait(first, "starts follows");
    let journal = group.journal();
    let ended = place(&journal, &first.pod, "ends");
    assert!(
        ended < place(&journal, &second.pod, "starts leads 2"),
        "{journal:#?}"
    );
    let took = led.at.saturating_sub(at);
    assert!(
        took < Duration::from_secs(1),
        "a restart for a promotion is not staggered: {took:?} {}",
        second.kubesup.log()
    );
    group.assert_terms();
}

/// Starts `worker_count` workers with the `run` hook script in `work`. Asserts that all workers stop before another
/// member becomes the leader.
fn are_killed_before_another_leads(many: usize, work: &str) {
    let group = Group::new(Times::Roomy);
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
    group.wait_any(&first, "is the leader", |entry| entry.what == "starts leads 1");
    let second = group.start_as(User::Second, 1);
    group.wait_any(&second, "is a follower", |entry| {
        entry.what == "starts follows"
    });
    group.wait_any(&first, "has a running worker", |entry| entry.what == "works");
    let at_work = || {
        let told = group.told(&first);
        let works = told.iter().filter(|entry| entry.what == "works");
        works.map(|entry| entry.pid).collect::<BTreeSet<i32>>()
    };
    wait_until("all workers are running", at_work, |pids| pids.len() >= many);
    let at = now();
    // Revoke the permission to renew the Lease.
    group.namespace.role(least(&[json!(
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["list", "watch"]}
    )]));
    let led = group.wait_any(&second, "is the leader", |entry| entry.leads() == Some(2));
    let took = led.at.saturating_sub(at);
    assert!(
        took < Times::Roomy.lease() + Duration::from_secs(2),
        "{took:?}"
    );
    group.wait_any(&first, "is a follower", |entry| entry.what == "starts follows");
    let journal = group.journal();
    place(&journal, &first.pod, "reconfigures follows");
    let worked = |entry: &&Entry| entry.pod == first.pod && entry.what == "works";
    // Later workers belong to the program that restarted as a follower.
    let follows = place(&journal, &first.pod, "starts follows");
    let before = journal[..follows].iter().filter(worked);
    let workers: BTreeSet<i32> = before.map(|entry| entry.pid).collect();
    assert_eq!(workers.len(), many, "{journal:#?}");
    let late = journal.iter().filter(worked);
    let late = late.filter(|entry| entry.at > led.at && workers.contains(&entry.pid));
    assert_eq!(late.count(), 0, "{led:?}: {journal:#?}");
    let log = first.kubesup.log();
    assert!(
        log.contains("demotion timed out, killing the program"),
        "{log}"
    );
    assert!(
        log.contains("grant {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kubesup.demo.default], verbs: [update]}"),
        "{log}"
    );
    assert_eq!(group.holder().1, 2);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn hanging_demotion_kills_program_before_next_leader() {
    are_killed_before_another_leads(1, "works");
}

#[test]
#[ignore = "needs an API server and root: run make test"]
fn detached_descendants_are_killed_before_next_leader() {
    are_killed_before_another_leads(
        3,
        "setsid $0 worker &\n(setsid $0 worker &)\nsetsid su root -c \"$0 worker\" &\nexec sleep 1000",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn stop_with_hanging_demotion_releases_after_program_exit() {
    let group = Group::new(Times::Short);
    group.hook("run", PROGRAM_THAT_TELLS_ITS_END);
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
    let asked = place(&journal, &first.pod, "reconfigures follows");
    let ended = place(&journal, &first.pod, "ends");
    let leads = place(&journal, &second.pod, "reconfigures leads 2");
    assert!(asked < ended && ended < leads, "{journal:#?}");
    // The Lease is released, so the next leader does not wait for the Lease to expire.
    let free = journal[leads].at.saturating_sub(journal[ended].at);
    assert!(
        free < Times::Short.lease(),
        "{free:?} {}",
        first.kubesup.log()
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn frozen_program_is_killed_when_kubesup_resumes() {
    let group = Group::new(Times::Short);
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
