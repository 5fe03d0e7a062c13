//! Wraps the election state machine and tracks related state: the leader's acquire version, why leadership last ended,
//! and Lease errors.

use crate::{Clocks, LeaseRequest, Line, Output};
use kubesup_election::{
    Candidate, Input, LeaderElector, Lease, Notice, Order, Purpose, Sighting, Stand, Why,
    WriteOutcome, fence,
};

/// An event that concerns the Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseNews {
    /// The watch reported the Lease.
    Seen(Sight),
    /// The watch failed with this error, or recovered (`None`).
    Watch(Option<String>),
    /// The write with this ID completed or timed out.
    Written(u64, WriteOutcome),
    /// Writes fail with an error that requires operator action, or succeed again (`None`).
    Refused(Option<String>),
    /// The read with this ID completed. `None` means a timeout or an invalid response.
    Read(u64, Option<Sight>),
}

/// The Lease at one point in time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sight {
    /// The contents of the Lease.
    pub lease: Lease,
    /// The term and acquire version that the holder recorded.
    pub fence: Option<(u64, String)>,
    /// How the Lease was observed.
    pub sighting: Sighting,
}

#[derive(Debug)]
pub(super) struct Elector {
    pub(super) stand: Stand,
    /// This Pod's namespace, for messages.
    namespace: String,
    pub(super) election: LeaderElector,
    told: Candidate,
    pub(super) fences: fence::Seen,
    /// The last term in which this member's leadership ended, and the reason.
    pub(super) ended: Option<(u64, Why)>,
    watch: Option<String>,
    refused: Option<String>,
    /// The error if the term has reached its maximum.
    exhausted: Option<String>,
}

impl Elector {
    pub(super) fn new(stand: Stand, namespace: String) -> Elector {
        Elector {
            election: LeaderElector::new(stand.me.clone(), stand.times, stand.on_lost),
            stand,
            namespace,
            told: Candidate::default(),
            fences: fence::Seen::default(),
            ended: None,
            watch: None,
            refused: None,
            exhausted: None,
        }
    }

    pub(super) fn troubles(&self) -> Option<String> {
        let all = [&self.watch, &self.refused, &self.exhausted];
        let all: Vec<&str> = all.into_iter().filter_map(Option::as_deref).collect();
        (!all.is_empty()).then(|| all.join("; "))
    }

    pub(super) fn hear(&mut self, news: LeaseNews, clocks: Clocks, outputs: &mut Vec<Output>) {
        let input = match news {
            LeaseNews::Seen(sight) => {
                let sighting = sight.sighting;
                Input::Seen(self.see(sight), sighting)
            }
            LeaseNews::Watch(trouble) => {
                self.watch = trouble;
                Input::Blind(self.watch.is_some())
            }
            LeaseNews::Written(id, outcome) => Input::Written(id, outcome),
            LeaseNews::Refused(why) => {
                self.refused = why;
                return;
            }
            LeaseNews::Read(number, sight) => {
                let lease = sight.map(|sight| self.see(sight));
                Input::Read(number, lease)
            }
        };
        self.step(input, clocks, outputs);
    }

    fn see(&mut self, sight: Sight) -> Lease {
        if let Lease::Present(record) = &sight.lease {
            self.fences.see(record, sight.fence, sight.sighting);
        }
        sight.lease
    }

    /// Reports the candidate's status to the election, or only the time if the status is unchanged.
    pub(super) fn tell(&mut self, candidate: Candidate, clocks: Clocks, outputs: &mut Vec<Output>) {
        let input = if self.told == candidate {
            Input::Tick
        } else {
            self.told.clone_from(&candidate);
            Input::Candidate(candidate)
        };
        self.step(input, clocks, outputs);
    }

    fn step(&mut self, input: Input, clocks: Clocks, outputs: &mut Vec<Output>) {
        use kubesup_election::Output as Asked;
        for output in self.election.step(input, clocks.lead) {
            match output {
                Asked::Tell(notice) => {
                    if let Notice::Demoting { term, why } = notice {
                        self.ended = Some((term, why));
                    }
                    outputs.push(Output::Say(Line::info(notice.to_string())));
                }
                Asked::Read(number) => outputs.push(Output::Lease(LeaseRequest::Read(number))),
                Asked::Write(write) => {
                    let fence = match (write.purpose, self.election.order()) {
                        (Purpose::Renew, Order::Lead { term, fence, .. }) => Some((term, fence)),
                        _ => None,
                    };
                    outputs.push(Output::Lease(LeaseRequest::Write { write, fence }));
                }
            }
        }
        self.look_at_the_term(outputs);
    }

    /// Logs when the term reaches its maximum, which prevents any member from acquiring the Lease.
    fn look_at_the_term(&mut self, outputs: &mut Vec<Output>) {
        let (namespace, lease) = (&self.namespace, &self.stand.lease);
        let last = self.election.last_term().map(|term| {
            format!(
                "cannot acquire Lease {namespace}/{lease}: term {term} is the maximum; delete the Lease and \
                 recreate it from manifests/leader/lease.yaml"
            )
        });
        if self.exhausted != last {
            outputs.push(Output::Say(match &last {
                Some(problem) => Line::warn("leader election is blocked").with("problem", problem),
                None => Line::info("election term was reset".to_owned()),
            }));
            self.exhausted = last;
        }
    }
}
