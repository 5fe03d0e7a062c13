//! Simulates the candidates, each with its own clock and program.

use std::sync::Arc;
use std::time::Duration;

use super::bounds::{Bounds, STUCK, TICK};
use super::{Reply, Request, RequestBody, ResponseBody, SimCluster};
use crate::tests::Flaw;
use crate::{
    Candidate, Directive, HolderIdentity, Input, LeaderElector, Lease, Moment, ObservedBy, Output,
    ProgramHealth, Suitability, WriteOutcome,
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
    pub(super) run: u32,
    /// The offset of this member's clock from the cluster's clock.
    pub(super) offset: i64,
    /// `Some` while paused, and `Some(true)` after a tick has passed during the pause.
    pub(super) paused: Option<bool>,
    pub(super) gone: bool,
    /// The number of the last observed version.
    pub(super) seen: u32,
    /// The ID and send time of the write in flight.
    pub(super) pending_write: Option<(u64, u32)>,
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
    pub(super) watch_stalled: bool,
    /// Whether the member is blocked on a log write.
    pub(super) stuck: bool,
    /// The time of the next timer wakeup.
    pub(super) wakes: Option<Duration>,
    /// Whether the member has yet to read the clock before sleeping.
    pub(super) lags: bool,
    /// The version number and send time of a list in flight.
    pub(super) listing: Option<(u32, u32)>,
    /// Whether the program can no longer be promoted.
    pub(super) promotion_blocked: bool,
    pub(super) hangs: bool,
}

impl SimCluster {
    pub(super) fn now(&self, index: usize) -> Moment {
        let local = i64::from(self.time) + self.members[index].offset;
        Moment {
            boot: TICK * u32::try_from(local).expect("the clock is not negative"),
            wall: local * 1_000_000,
        }
    }

    pub(super) fn receive_response(&mut self, to: (usize, u32), body: ResponseBody) {
        let member = &mut self.members[to.0];
        let (pending_write, id) = match &body {
            ResponseBody::Written(id, _) => (member.pending_write, *id),
            ResponseBody::Read(number, _) => (member.reads, *number),
        };
        if member.run != to.1
            || member.gone
            || pending_write.is_none_or(|(pending_write, _)| pending_write != id)
        {
            // The response is for a previous run or for a request that timed out.
            return;
        }
        if member.paused.is_some() {
            // The response stays in the socket buffer until the member resumes.
            self.responses.push(Reply {
                to,
                body,
                sent: self.time,
            });
            return;
        }
        match body {
            ResponseBody::Written(id, outcome) => {
                member.pending_write = None;
                self.feed(to.0, Input::Written(id, outcome));
            }
            ResponseBody::Read(number, lease) => {
                member.reads = None;
                self.feed(to.0, Input::Read(number, Some(lease)));
            }
        }
    }

    /// Times out requests that are older than the retry period.
    pub(super) fn expire_requests(&mut self, index: usize) {
        let retry = u32::try_from(self.bounds.times.retry_period.as_secs()).expect("short");
        let time = self.time;
        let late = |(_, since): &mut (u64, u32)| time - *since >= retry;
        let member = &mut self.members[index];
        let (write, read) = (
            member.pending_write.take_if(late),
            member.reads.take_if(late),
        );
        if let Some((id, _)) = write {
            self.feed(index, Input::Written(id, WriteOutcome::Unknown));
        }
        if let Some((number, _)) = read {
            self.feed(index, Input::Read(number, None));
        }
    }

    pub(super) fn observe(&mut self, index: usize, observed_by: ObservedBy) {
        let number = self.members[index].seen;
        let version = self
            .history
            .iter()
            .find(|version| version.number == number)
            .expect("versions are retained until observed");
        let lease = version.record.clone().map_or(Lease::Absent, Lease::Present);
        self.feed(index, Input::Observed(lease, observed_by));
    }

    pub(super) fn crash(&mut self, index: usize) {
        self.remaining_faults.crashes -= 1;
        self.disturbed();
        let latest = self.next_version - 1;
        let bounds = self.bounds;
        let member = &mut self.members[index];
        member.run += 1;
        member.election = Arc::new(election(index, member.run, &bounds));
        member.candidate = candidate(index, &bounds);
        (member.pending_write, member.leads, member.demoting) = (None, None, None);
        (member.reads, member.killing) = (None, None);
        member.seen = latest;
        (member.paused, member.listing, member.lags) = (None, None, false);
        self.feed(index, Input::Candidate(candidate(index, &bounds)));
        self.observe(index, ObservedBy::Listed);
    }

    pub(super) fn hang(&mut self, leader: usize) {
        self.remaining_faults.hangs -= 1;
        self.disturbed();
        self.members[leader].hangs = true;
        for index in 0..self.members.len() {
            self.set_health(index, crate::tests::UNHEALTHY);
        }
    }

    pub(super) fn begin_planned_stop(&mut self, leader: usize) {
        self.remaining_faults.planned_stops -= 1;
        self.disturbed();
        let member = &mut self.members[leader];
        member.candidate.restarting = member.leads;
        member.candidate.is_stopping = true;
        let candidate = member.candidate.clone();
        self.feed(leader, Input::Candidate(candidate));
    }

    fn set_health(&mut self, index: usize, health: ProgramHealth) {
        self.members[index].candidate.health = health;
        self.feed(
            index,
            Input::Candidate(self.members[index].candidate.clone()),
        );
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
        member.candidate.restarting = None;
        member.candidate.is_stopping = false;
        let candidate = member.candidate.clone();
        self.feed(index, Input::Candidate(candidate));
    }

    /// Reads the clock and schedules a wakeup for the next deadline.
    pub(super) fn schedule_wakeup(&mut self, index: usize) {
        let now = self.now(index).boot;
        let member = &mut self.members[index];
        let forgets = self.bounds.flaw == Some(Flaw::DropsExpiredDeadlines);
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
            let body = match output {
                Output::Write(write) => {
                    member.pending_write = Some((write.id, time));
                    RequestBody::Write(write)
                }
                Output::Read(number) => {
                    member.reads = Some((number, time));
                    RequestBody::Read(number)
                }
                Output::Notify(_) => continue,
            };
            self.requests.push(Request {
                from: (index, member.run),
                body,
                sent: time,
            });
        }
        self.schedule_wakeup(index);
        let member = &mut self.members[index];
        match member.election.directive() {
            Directive::Follow => {
                if !member.survives {
                    member.leads = None;
                }
                member.demoting = None;
            }
            Directive::Lead { term, .. }
                if member.promotion_blocked && member.leads != Some(term) =>
            {
                if member.candidate.stuck != Some(term) {
                    member.candidate.stuck = Some(term);
                    let candidate = member.candidate.clone();
                    return self.feed(index, Input::Candidate(candidate));
                }
            }
            Directive::Lead { .. } if !member.hangs && member.candidate.health.is_failing() => {
                return self.set_health(index, ProgramHealth::Passing);
            }
            Directive::Lead { term, .. } => member.leads = Some(term),
            Directive::Demote { term } => member.demoting = Some(term),
            Directive::Kill { term } => {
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
            Suitability::Value(u64::try_from(index + 1).expect("few"))
        } else {
            Suitability::NoHook
        },
        ..Candidate::default()
    }
}

pub(super) fn election(index: usize, run: u32, bounds: &Bounds) -> LeaderElector {
    let me = HolderIdentity {
        pod: format!("p{index}"),
        container: "c".into(),
        uid: format!("u{index}"),
        nonce: run.to_string(),
    };
    // With bids, the rank delay covers one message. Without bids, all candidates write simultaneously.
    let step = if bounds.hooks { TICK } else { Duration::ZERO };
    let election = LeaderElector::new(me, bounds.times);
    let mut election = election.with_step(step).stuck_for(TICK * STUCK);
    election.flaw = bounds.flaw;
    election
}
