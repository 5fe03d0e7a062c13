//! Repeatedly stops, kills or pauses the leader, and checks that another member becomes the leader within the
//! guaranteed time.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;

use super::group::{CONTINUE, Group, Member, STOP, TERM, Timing};
use super::journal::{Entry, now};
use crate::support::kubesup::signal_process;
use crate::support::timing::delays;

/// The maximum time from SIGTERM until another member is the leader.
const HANDOVER: Duration = Duration::from_millis(500);
/// The time allowed beyond the lease duration to replace an unresponsive leader.
const FAILOVER_MARGIN: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy)]
enum Fault {
    Term,
    Kill,
    Pause,
}

/// Returns `rounds` faults that cycle through all kinds, in a random order in each cycle.
fn faults(rounds: usize) -> Vec<Fault> {
    use std::hash::{BuildHasher as _, RandomState};
    let mut kinds = [Fault::Term, Fault::Kill, Fault::Pause];
    let mut faults = Vec::new();
    while faults.len() < rounds {
        let keys = RandomState::new();
        kinds.sort_by_cached_key(|kind| keys.hash_one(format!("{kind:?}")));
        faults.extend(kinds);
    }
    faults.truncate(rounds);
    faults
}

struct Rounds {
    group: Group,
    members: Vec<Member>,
    timing: Timing,
    paused: Duration,
    term: u64,
    /// The duration of each handover after SIGTERM, excluding scheduling delays.
    handovers: Vec<Duration>,
}

impl Rounds {
    fn new(timing: Timing, paused: Duration) -> Rounds {
        let group = Group::new(timing);
        let members = group.members(3);
        Rounds {
            group,
            members,
            timing,
            paused,
            term: 1,
            handovers: Vec::new(),
        }
    }

    fn inject(&mut self, fault: Fault) {
        let leader = self.group.wait_term(self.term).pod;
        let index = self.members.iter().position(|member| member.pod == leader);
        let member = self.members.remove(index.expect("a member"));
        let number = leader
            .rsplit('-')
            .next()
            .and_then(|number| number.parse().ok());
        let number = number.expect("a number");
        let back = match fault {
            Fault::Term => self.stop(member, number),
            Fault::Kill => self.kill(member, number),
            Fault::Pause => self.pause(member),
        };
        self.members.push(back);
        self.term = self.group.assert_terms();
    }

    /// Waits until another member is the leader, and returns the time since the fault.
    fn replaced(&self, leader: &str, since: Duration) -> Duration {
        let next = self.group.wait_term(self.term + 1);
        assert_ne!(next.pod, leader);
        next.at.saturating_sub(since)
    }

    /// Stops the leader with SIGTERM and replaces its Pod.
    fn stop(&mut self, mut member: Member, number: u8) -> Member {
        // Exclude the time that the old and new leaders waited for a CPU because of other tests.
        let waited = |member: &Member| delays(member.kubesup.pid(), |thread| thread == "kubesup");
        let before: Vec<Duration> = self.members.iter().map(waited).collect();
        let (left_before, at) = (waited(&member), now());
        member.kubesup.signal(TERM);
        let took = self.replaced(&member.pod, at);
        let entries = || (self.group.journal(), member.kubesup.log());
        assert!(took < self.timing.lease(), "{took:?}: {:#?}", entries());
        let next_pod = self.group.wait_term(self.term + 1).pod;
        let next = self.members.iter().zip(before);
        let next = next.filter(|(member, _)| member.pod == next_pod);
        let next = next.map(|(member, before)| waited(member).saturating_sub(before));
        let left = waited(&member).saturating_sub(left_before);
        self.handovers
            .push(took.saturating_sub(left + next.sum::<Duration>()));
        assert_eq!(member.kubesup.wait_exit(), 0);
        self.group.namespace.delete::<Pod>(&member.pod);
        self.group.pod(number);
        self.start_follower(number)
    }

    /// Kills the leader's container and restarts the container in the same Pod.
    fn kill(&self, member: Member, number: u8) -> Member {
        let leader = member.pod.clone();
        let at = member.crash();
        let took = self.replaced(&leader, at);
        let longest = self.timing.lease() + FAILOVER_MARGIN;
        assert!(took < longest, "{took:?}: {:#?}", self.group.journal());
        self.start_follower(number)
    }

    fn start_follower(&self, number: u8) -> Member {
        let member = self.group.start(number);
        self.group.wait(&member, "starts follows");
        member
    }

    /// Pauses both kubesup and the program, as if the node were frozen.
    fn pause(&self, member: Member) -> Member {
        let program = member.program();
        let before = self.group.entries(&member).len();
        let at = now();
        member.kubesup.signal(STOP);
        signal_process(program, STOP);
        let took = self.replaced(&member.pod, at);
        let longest = self.timing.lease() + FAILOVER_MARGIN;
        assert!(took < longest, "{took:?}: {:#?}", self.group.journal());
        // The duration of the pause.
        std::thread::sleep((at + self.paused).saturating_sub(now()));
        signal_process(program, CONTINUE);
        member.kubesup.signal(CONTINUE);
        // The demotion is either a reconfigure or, because the demotion timeout has long passed, a restart.
        let demoted = |entry: &Entry| entry.message.ends_with(" follows");
        self.group
            .wait_entry(&member, "the program is demoted", |last| demoted(last));
        let entries: Vec<Entry> = self.group.entries(&member);
        assert!(entries[before..].iter().all(demoted), "{entries:#?}");
        member
    }
}

fn is_soak() -> bool {
    std::env::var_os("TEST_SOAK").is_some()
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_leader_is_replaced_in_time() {
    let (timing, paused, rounds) = if is_soak() {
        (Timing::Defaults, Duration::from_secs(20), 10)
    } else {
        (Timing::Short, Duration::from_secs(11), 3)
    };
    let mut group = Rounds::new(timing, paused);
    for fault in faults(rounds) {
        group.inject(fault);
    }
    let journal = group.group.journal();
    assert_eq!(group.term, rounds as u64 + 1, "{journal:#?}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn stopping_leader_is_replaced_within_500ms() {
    let mut group = Rounds::new(Timing::Short, Duration::ZERO);
    for _ in 0..5 {
        group.inject(Fault::Term);
    }
    // Other tests compete for CPU with the API server and the hooks, so check the median. A real regression slows most
    // handovers. The soak run checks every handover.
    let handovers = &mut group.handovers;
    handovers.sort();
    let measured = if is_soak() {
        handovers.last()
    } else {
        handovers.get(handovers.len() / 2)
    };
    assert!(measured < Some(&HANDOVER), "{handovers:?}");
}
