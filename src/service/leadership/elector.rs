//! Owns what the own member knows of the group's Lease beside the election's state: the leader's fence, why the last lead of ours
//! ended, and what stands in the way. Never decides who leads; `lifecycle::election` does.

use crate::{Clocks, LeaseRequest, Line, Output};
use kubesup_election::{
    Candidate, Input, LeaderElector, Lease, Notice, Order, Purpose, Sighting, Stand, Why,
    WriteOutcome, fence,
};

/// What was heard of the Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseNews {
    /// It was observed.
    Seen(Sight),
    /// Its watch cannot be kept up, with the reason; `None`: it works again.
    Watch(Option<String>),
    /// The write of this number was answered, or was not in time.
    Written(u64, WriteOutcome),
    /// It cannot be written before somebody does something, with the reason; `None`: it can.
    Refused(Option<String>),
    /// The read of this number was answered; `None`: not in time, or by what is no Lease.
    Read(u64, Option<Sight>),
}

/// The Lease at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sight {
    /// What it says.
    pub lease: Lease,
    /// The holder's note of its fence, with the term.
    pub fence: Option<(u64, String)>,
    /// How this came.
    pub sighting: Sighting,
}

#[derive(Debug)]
pub(super) struct Elector {
    pub(super) stand: Stand,
    /// The own Pod's, for messages.
    namespace: String,
    pub(super) election: LeaderElector,
    told: Candidate,
    pub(super) fences: fence::Seen,
    /// The last lead of ours that ended, and why.
    pub(super) ended: Option<(u64, Why)>,
    watch: Option<String>,
    refused: Option<String>,
    /// Nobody can take it over any more.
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

    /// How the own service does now; also when that is as it was, since time has passed.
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

    /// The term cannot be counted up: nobody stands any more, whoever leads.
    fn look_at_the_term(&mut self, outputs: &mut Vec<Output>) {
        let (namespace, lease) = (&self.namespace, &self.stand.lease);
        let last = self.election.last_term().map(|term| {
            format!(
                "cannot stand for the lead: Lease {namespace}/{lease}: its term {term} cannot be counted up; delete it, and make it anew with manifests/leader/lease.yaml"
            )
        });
        if self.exhausted != last {
            outputs.push(Output::Say(match &last {
                Some(problem) => Line::warn("nobody stands for the lead").with("problem", problem),
                None => Line::info("the terms begin anew".to_owned()),
            }));
            self.exhausted = last;
        }
    }
}
