//! A simulated cluster in discrete time, shared by the model checker and the randomized simulation.
//!
//! The cluster has an API server with a single Lease, and candidates with their own clocks and programs. Messages can
//! be delayed, lost or duplicated.

mod actions;
mod bounds;
mod canonical;
mod members;
mod server;

use std::sync::Arc;

pub(super) use actions::Action;
pub(super) use bounds::{Bounds, Faults, times};
use members::{Member, candidate, election};

use crate::{Input, Lease, ObservedBy, Record, Write, WriteOutcome};

#[derive(Debug, Clone, PartialEq)]
pub(super) struct SimCluster {
    pub(super) bounds: Bounds,
    pub(super) time: u32,
    pub(super) members: Vec<Member>,
    /// The versions of the Lease that a member may still observe. The last entry is current.
    history: Vec<Version>,
    next_version: u32,
    requests: Vec<Request>,
    responses: Vec<Reply>,
    remaining_faults: Faults,
    /// The time of the last fault or other disturbance.
    pub(super) last_disturbance: u32,
    /// The last term with a leader, and that leader's index.
    pub(super) term: Option<(u64, usize)>,
    /// Whether a second member has been the leader.
    pub(super) leader_changed: bool,
    /// The violated invariant, if any.
    pub(super) violation: Option<&'static str>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Version {
    number: u32,
    at: u32,
    record: Option<Record>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Request {
    from: (usize, u32),
    body: RequestBody,
    sent: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum RequestBody {
    Write(Write),
    Read(u64),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Reply {
    to: (usize, u32),
    body: ResponseBody,
    sent: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum ResponseBody {
    Written(u64, WriteOutcome),
    Read(u64, Lease),
}

/// Returns a Lease that was released in term 1.
fn initial_record() -> Record {
    Record {
        version: "1".into(),
        term: 1,
        released: Some(1),
        ..Record::default()
    }
}

impl SimCluster {
    /// Creates a cluster in which all candidates have observed a Lease that was released in term 1.
    pub(super) fn new(bounds: Bounds) -> SimCluster {
        let mut cluster = SimCluster {
            bounds,
            // Start above zero, because clocks can drift backward.
            time: 10,
            members: (0..usize::from(bounds.candidates))
                .map(|index| Member {
                    election: Arc::new(election(index, 0, &bounds)),
                    candidate: candidate(index, &bounds),
                    run: 0,
                    offset: 0,
                    paused: None,
                    gone: false,
                    seen: 1,
                    pending_write: None,
                    reads: None,
                    leads: None,
                    demoting: None,
                    killing: None,
                    survives: false,
                    watch_stalled: false,
                    stuck: false,
                    wakes: None,
                    lags: false,
                    listing: None,
                    promotion_blocked: false,
                    hangs: false,
                })
                .collect(),
            history: vec![Version {
                number: 1,
                at: 10,
                record: Some(initial_record()),
            }],
            next_version: 2,
            requests: Vec::new(),
            responses: Vec::new(),
            remaining_faults: bounds.faults,
            last_disturbance: 10,
            term: None,
            leader_changed: false,
            violation: None,
        };
        for index in 0..cluster.members.len() {
            cluster.feed(index, Input::Candidate(candidate(index, &bounds)));
            cluster.observe(index, ObservedBy::Listed);
        }
        cluster
    }

    pub(super) fn leaders(&self) -> usize {
        self.members
            .iter()
            .filter(|member| member.leads.is_some())
            .count()
    }

    pub(super) fn has_working_leader(&self) -> bool {
        let mut members = self.members.iter();
        members.any(|member| member.leads.is_some() && !member.hangs)
    }

    /// Checks the safety invariants.
    fn check(&mut self) {
        for (index, member) in self.members.iter().enumerate() {
            let Some(term) = member.leads else { continue };
            match self.term {
                Some((known, leader)) if known == term && leader != index => {
                    self.violation = Some("a term has two leaders");
                }
                Some((known, _)) if known > term => {
                    self.violation = Some("the term decreased");
                }
                Some((_, leader)) => {
                    self.leader_changed |= leader != index;
                    self.term = Some((term, index));
                }
                None => self.term = Some((term, index)),
            }
        }
        if self.leaders() > 1 {
            self.violation = Some("two programs are leaders simultaneously");
        }
    }

    /// Returns whether all members have left.
    pub(super) fn is_empty(&self) -> bool {
        self.members.iter().all(|member| member.gone)
    }
}
