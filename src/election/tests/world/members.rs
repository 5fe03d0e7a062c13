//! Simulates the candidates, each with its own clock and program.

use std::sync::Arc;
use std::time::Duration;

use super::bounds::{Bounds, STUCK, TICK};
use super::{Asked, Reply, Request, Told, World};
use crate::tests::Flaw;
use crate::{
    Candidate, HolderIdentity, Input, LeaderElector, Lease, Moment, OnLost, Order, Output,
    Sighting, Suitability, WriteOutcome,
};

/// One Pod: a candidate and its program.
#[derive(Debug, Clone, PartialEq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each flag is an independent fault or state"
)]
pub(in super::super) struct Member {
    /// Shared between states until modified, because cloning dominates the checker's run time.
    pub(in super::super) election: Arc<LeaderElector>,
    pub(super) candidate: Candidate,
    /// The number of restarts.
    pub(super) life: u32,
    /// The offset of this member's clock from the cluster's clock.
    pub(super) offset: i64,
    /// `Some` while paused, and `Some(true)` after a tick has passed during the pause.
    pub(super) paused: Option<bool>,
    pub(super) gone: bool,
    /// The number of the last observed version.
    pub(super) seen: u32,
    /// The ID and send time of the write in flight.
    pub(super) waits: Option<(u64, u32)>,
    /// The ID and send time of the read in flight.
    pub(super) reads: Option<(u64, u32)>,
    /// The term in which the program is the leader.
    pub(in super::super) leads: Option<u64>,
    pub(super) demoting: Option<u64>,
    /// The term for which the program is being killed. The kill repeats until the whole process tree has exited.
    pub(super) killing: Option<u64>,
    /// Whether a process survived a kill that was not repeated.
    pub(super) survives: bool,
    /// Whether the watch resumed from a version before an etcd restore and therefore receives no events.
    pub(super) deaf: bool,
    /// Whether the member is blocked on a log write.
    pub(super) stuck: bool,
    /// The time of the next timer wakeup.
    pub(super) wakes: Option<Duration>,
    /// Whether the member has yet to read the clock before sleeping.
    pub(super) lags: bool,
    /// The version number and send time of a list in flight.
    pub(super) listing: Option<(u32, u32)>,
    /// Whether the program can no longer be promoted.
    pub(super) barred: bool,
}

impl World {
    pub(super) fn now(&self, index: usize) -> Moment {
        let local = i64::from(self.time) + self.members[index].offset;
        Moment {
            boot: TICK * u32::try_from(local).expect("the clock is not negative"),
            wall: local * 1_000_000,
        }
    }

    pub(super) fn answered(&mut self, to: (usize, u32), what: Told) {
        let member = &mut self.members[to.0];
        let (waits, id) = match &what {
            Told::Written(id, _) => (member.waits, *id),
            Told::Read(number, _) => (member.reads, *number),
        };
        if member.life != to.1 || member.gone || waits.is_none_or(|(waits, _)| waits != id) {
            // The response is for a previous run or for a request that timed out.
            return;
        }
        if member.paused.is_some() {
            // The response stays in the socket buffer until the member resumes.
            self.answers.push(Reply {
                to,
                what,
                sent: self.time,
            });
            return;
        }
        match what {
            Told::Written(id, outcome) => {
                member.waits = None;
                self.feed(to.0, Input::Written(id, outcome));
            }
            Told::Read(number, lease) => {
                member.reads = None;
                self.feed(to.0, Input::Read(number, Some(lease)));
            }
        }
    }

    /// Times out requests that are older than the retry period.
    pub(super) fn give_up(&mut self, index: usize) {
        let retry = u32::try_from(self.bounds.times.retry_period.as_secs()).expect("short");
        let time = self.time;
        let late = |(_, since): &mut (u64, u32)| time - *since >= retry;
        let member = &mut self.members[index];
        let (write, read) = (member.waits.take_if(late), member.reads.take_if(late));
        if let Some((id, _)) = write {
            self.feed(index, Input::Written(id, WriteOutcome::Unknown));
        }
        if let Some((number, _)) = read {
            self.feed(index, Input::Read(number, None));
        }
    }

    pub(super) fn see(&mut self, index: usize, sighting: Sighting) {
        let number = self.members[index].seen;
        let version = self
            .history
            .iter()
            .find(|version| version.number == number)
            .expect("versions are retained until observed");
        let lease = version.record.clone().map_or(Lease::Absent, Lease::Present);
        self.feed(index, Input::Seen(lease, sighting));
    }

    pub(super) fn crash(&mut self, index: usize) {
        self.left.crashes -= 1;
        self.disturbed();
        let newest = self.next_version - 1;
        let bounds = self.bounds;
        let member = &mut self.members[index];
        member.life += 1;
        member.election = Arc::new(election(index, member.life, &bounds));
        member.candidate = candidate(index, &bounds);
        (member.waits, member.leads, member.demoting) = (None, None, None);
        (member.reads, member.killing) = (None, None);
        member.seen = newest;
        (member.paused, member.listing, member.lags) = (None, None, false);
        self.feed(index, Input::Candidate(candidate(index, &bounds)));
        self.see(index, Sighting::Listed);
    }

    pub(super) fn demoted(&mut self, index: usize) {
        let member = &mut self.members[index];
        let Some(term) = member.demoting.take() else {
            return;
        };
        if !member.survives {
            member.leads = None;
        }
        member.candidate.demoted = term;
        member.candidate.stuck = None;
        let candidate = member.candidate.clone();
        self.feed(index, Input::Candidate(candidate));
    }

    /// Reads the clock and schedules a wakeup for the next deadline.
    pub(super) fn fall_asleep(&mut self, index: usize) {
        let now = self.now(index).boot;
        let member = &mut self.members[index];
        let forgets = self.bounds.flaw == Some(Flaw::ForgetsWhatIsPast);
        let due = member.election.next_deadline();
        member.wakes = due.filter(|at| !forgets || *at > now);
    }

    /// Sends a tick if the wakeup is due.
    pub(super) fn wake(&mut self, index: usize) {
        let now = self.now(index).boot;
        if self.members[index].wakes.is_some_and(|at| at <= now) {
            self.feed(index, Input::Tick);
        }
    }

    /// Steps a candidate. Its program follows directives immediately, except that a demotion takes time.
    pub(super) fn feed(&mut self, index: usize, input: Input) {
        let (time, now) = (self.time, self.now(index));
        let member = &mut self.members[index];
        for output in Arc::make_mut(&mut member.election).step(input, now) {
            let what = match output {
                Output::Write(write) => {
                    member.waits = Some((write.id, time));
                    Asked::Write(write)
                }
                Output::Read(number) => {
                    member.reads = Some((number, time));
                    Asked::Read(number)
                }
                Output::Tell(_) => continue,
            };
            self.requests.push(Request {
                from: (index, member.life),
                what,
                sent: time,
            });
        }
        self.fall_asleep(index);
        let member = &mut self.members[index];
        match member.election.order() {
            Order::Follow => {
                if !member.survives {
                    member.leads = None;
                }
                member.demoting = None;
            }
            Order::Lead { term, .. } if member.barred && member.leads != Some(term) => {
                if member.candidate.stuck != Some(term) {
                    member.candidate.stuck = Some(term);
                    let candidate = member.candidate.clone();
                    return self.feed(index, Input::Candidate(candidate));
                }
            }
            Order::Lead { term, .. } => member.leads = Some(term),
            Order::Demote { term } => member.demoting = Some(term),
            Order::Kill { term } => {
                member.demoting = Some(term);
                if self.bounds.faults.misses > 0 {
                    member.killing = Some(term);
                } else {
                    self.demoted(index);
                }
                return;
            }
        }
        let member = &mut self.members[index];
        if member.candidate.leaving.is_some() && !member.election.is_involved() {
            member.gone = true;
        }
    }
}

pub(super) fn candidate(index: usize, bounds: &Bounds) -> Candidate {
    Candidate {
        rendered: true,
        suitability: if bounds.hooks {
            Suitability::Value(u64::try_from(index).expect("few"))
        } else {
            Suitability::NoHook
        },
        ..Candidate::default()
    }
}

pub(super) fn election(index: usize, life: u32, bounds: &Bounds) -> LeaderElector {
    let me = HolderIdentity {
        pod: format!("p{index}"),
        container: "c".into(),
        uid: format!("u{index}"),
        nonce: life.to_string(),
    };
    // With bids, the rank delay covers one message. Without bids, all candidates write simultaneously.
    let step = if bounds.hooks { TICK } else { Duration::ZERO };
    let election = LeaderElector::new(me, bounds.times, OnLost::Demote);
    let mut election = election.with_step(step).stuck_for(TICK * STUCK);
    election.flaw = bounds.flaw;
    election
}
