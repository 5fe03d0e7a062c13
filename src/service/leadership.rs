//! Tracks this member's leadership: the election, the program's role, and the terms in which the program has been
//! demoted.
//!
//! This module alone decides when a demotion is complete.

mod elector;
mod shown;
mod taking;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use kubesup_common::settings::{Settings, Topology};
use kubesup_election::{Candidate, HolderIdentity, Leaving, Order, Stand, Suitability, Why, role};
use kubesup_lifecycle::status::{Health, Phase, Status};
use kubesup_state::{OwnPod, World};

use super::{Clocks, LeaseRequest, Output};
use elector::Elector;
pub use elector::{LeaseNews, Sight};
pub use taking::Taking;

/// How long kubesup waits for the Lease release before it exits.
///
/// Rationale: a healthy API server responds in milliseconds.
/// At the limit: kubesup exits, and the Lease expires.
const RELEASE: Duration = Duration::from_secs(1);

/// The nonce without a cluster. A fixed value keeps the rendered files identical across starts.
const ALONE: &str = "alone";

/// Whether other members take part in the election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Electorate {
    /// The members of the group compete for the group's Lease.
    Group {
        /// Distinguishes this start from other starts in the same container.
        nonce: String,
    },
    /// No cluster exists, and this member is the leader in term 1.
    Nobody,
}

/// The action required to end the program's leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    /// No new action is required.
    Nothing,
    /// Demote the program in this term.
    Demote(u64),
    /// Kill the program and its descendants immediately.
    Kill(u64),
}

/// The leadership state of this member.
#[derive(Debug)]
pub struct Leadership {
    part: Part,
    /// The election state in the most recent render request.
    shown: kubesup_state::Election,
    /// The term whose demotion is in progress.
    ending: Option<u64>,
    /// The highest term in which the program was killed.
    killed: u64,
    /// The highest term in which the program is known to be demoted.
    demoted: u64,
    /// The era that `killed` and `demoted` belong to.
    era: u64,
    /// The last term in which the program was promoted.
    led: Option<u64>,
    /// The term in which the promotion is not making progress.
    stuck: Option<u64>,
    /// The number of unexpected exits of the main process or `init`.
    failures: u64,
    rendered: bool,
    inputs: InputsAre,
    leaving: Option<Leaving>,
    /// `None` until the hook has exited once. This member is not a candidate before then.
    suitability: Option<Suitability>,
    /// The observed cluster state, and a copy that includes the election state. Caching avoids a copy for each render.
    joined: Option<(Arc<World>, Arc<World>)>,
}

/// The source of the observed inputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputsAre {
    /// The cache, which may be stale. A member with cached inputs is not a candidate.
    Kept,
    /// The API server.
    Seen,
}

#[derive(Debug)]
enum Part {
    /// The group does not elect a leader.
    None,
    /// The group elects a leader, but no cluster exists.
    Alone(Box<Stand>),
    Elects(Box<Elector>),
}

impl Leadership {
    /// Creates a state that takes no part in an election.
    pub fn new() -> Leadership {
        Leadership {
            part: Part::None,
            shown: kubesup_state::Election::default(),
            ending: None,
            killed: 0,
            demoted: 0,
            era: 0,
            led: None,
            stuck: None,
            failures: 0,
            rendered: false,
            inputs: InputsAre::Seen,
            leaving: None,
            suitability: None,
            joined: None,
        }
    }

    /// Joins the election if the topology is `leader`.
    pub fn stand(
        &mut self,
        settings: &Settings,
        pod: &OwnPod,
        electorate: &Electorate,
        outputs: &mut Vec<Output>,
    ) {
        let (Topology::Leader, Some(lease)) = (settings.topology, settings.lease_name()) else {
            return;
        };
        let nonce = match electorate {
            Electorate::Group { nonce } => nonce.as_str(),
            Electorate::Nobody => ALONE,
        };
        let stand = Stand {
            me: HolderIdentity {
                pod: pod.name.clone(),
                container: pod.container.name.clone(),
                uid: pod.uid.clone(),
                nonce: nonce.to_owned(),
            },
            lease,
            times: settings.lease,
            on_lost: settings.on_lost_lease,
            labelled: settings.keeps_role_label(),
        };
        self.part = match electorate {
            Electorate::Nobody => Part::Alone(Box::new(stand)),
            Electorate::Group { .. } => {
                let follow = LeaseRequest::Follow(stand.clone());
                outputs.push(Output::Lease(follow));
                Part::Elects(Box::new(Elector::new(stand, pod.namespace.clone())))
            }
        };
    }

    /// Returns whether this member takes part in an election.
    pub fn stands(&self) -> bool {
        self.stand_of().is_some()
    }

    fn stand_of(&self) -> Option<&Stand> {
        match &self.part {
            Part::None => None,
            Part::Alone(stand) => Some(stand),
            Part::Elects(elector) => Some(&elector.stand),
        }
    }

    fn elector(&self) -> Option<&Elector> {
        match &self.part {
            Part::Elects(elector) => Some(elector),
            Part::None | Part::Alone(_) => None,
        }
    }

    /// Returns the election's directive for the program.
    fn order(&self) -> Order {
        match &self.part {
            Part::None => Order::Follow,
            Part::Alone(_) => Order::Lead {
                term: 1,
                fence: "1".to_owned(),
                until: Duration::MAX,
            },
            Part::Elects(elector) => elector.election.order(),
        }
    }

    /// Handles a Lease event.
    pub fn hear(&mut self, news: LeaseNews, clocks: Clocks, outputs: &mut Vec<Output>) {
        if let Part::Elects(elector) = &mut self.part {
            elector.hear(news, clocks, outputs);
        }
        self.follow_the_era();
    }

    /// Forgets the recorded terms if the term counter was reset.
    fn follow_the_era(&mut self) {
        let era = self.elector().map_or(0, |elector| elector.election.era());
        if self.era != era {
            (self.era, self.killed, self.demoted) = (era, 0, 0);
            self.led = None;
        }
    }

    /// Reports the time and the service status to the election.
    pub fn tell(&mut self, status: &Status, clocks: Clocks, outputs: &mut Vec<Output>) {
        let candidate = self.candidate(status);
        if let Part::Elects(elector) = &mut self.part {
            elector.tell(candidate, clocks, outputs);
        }
        self.follow_the_era();
    }

    fn candidate(&self, status: &Status) -> Candidate {
        Candidate {
            rendered: self.rendered && self.inputs == InputsAre::Seen && self.suitability.is_some(),
            critical: status.health == Health::Critical,
            down: matches!(
                status.phase,
                Phase::BackingOff | Phase::PostStop | Phase::Finished
            ),
            failures: self.failures,
            stuck: self.stuck,
            leaving: self.leaving,
            suitability: self.suitability.unwrap_or_default(),
            demoted: self.demoted,
            era: self.era,
        }
    }

    /// Returns the next required action. Each action is returned once.
    pub fn duty(&mut self) -> Duty {
        match self.order() {
            Order::Demote { term } if term > self.demoted && self.ending.is_none() => {
                Duty::Demote(term)
            }
            Order::Kill { term } if term > self.demoted && self.killed < term => {
                self.killed = term;
                Duty::Kill(term)
            }
            _ => Duty::Nothing,
        }
    }

    /// Begins the demotion for this term and returns why leadership ends.
    pub fn begin_demotion(&mut self, term: u64) -> Why {
        self.ending = Some(term);
        let ended = self.elector().and_then(|elector| elector.ended);
        ended
            .filter(|(ended, _)| *ended == term)
            .map_or(Why::Deadline, |(_, why)| why)
    }

    /// Returns whether a demotion is in progress.
    pub fn is_ending(&self) -> bool {
        self.ending.is_some()
    }

    /// Records that the demotion is complete.
    pub fn end_demotion(&mut self) {
        if let Some(term) = self.ending.take() {
            self.demoted = self.demoted.max(term);
        }
    }

    /// Records an unexpected exit of the main process or `init`.
    pub fn note_failure(&mut self) {
        self.failures += 1;
    }

    /// Records that files were rendered, which a candidate requires.
    pub fn note_rendering(&mut self) {
        self.rendered = true;
    }

    /// Records the source of the observed inputs.
    pub fn note_inputs(&mut self, inputs: InputsAre) {
        self.inputs = inputs;
    }

    /// Records this member's suitability.
    pub fn note_suitability(&mut self, suitability: Option<Suitability>) {
        self.suitability = suitability;
    }

    /// Records that this member is leaving. `Leaving::Gone` overrides any earlier reason.
    pub fn leave(&mut self, leaving: Leaving) {
        if leaving == Leaving::Gone {
            self.leaving = Some(leaving);
        } else {
            self.leaving.get_or_insert(leaving);
        }
    }

    /// Records that all processes have exited for good.
    pub fn end(&mut self) {
        self.leave(Leaving::Stopping);
        self.ending = None;
        self.demoted = u64::MAX;
    }

    /// Returns whether the Lease may name this member, so that the exit must wait for a release.
    pub fn is_involved(&self) -> bool {
        let elector = self.elector();
        elector.is_some_and(|elector| elector.election.is_involved())
    }

    /// Returns the maximum time to step down while the program runs.
    pub fn longest_handover(&self) -> Duration {
        self.stand_of().map_or(Duration::ZERO, |stand| {
            stand.times.demotion_timeout + self.longest_release()
        })
    }

    /// Returns the maximum time to release the Lease, including the role label update.
    pub fn longest_release(&self) -> Duration {
        match self.stand_of() {
            Some(stand) if stand.labelled => RELEASE + role::UNLABEL,
            _ => RELEASE,
        }
    }

    /// Returns when [`update`](Self::update) is next due, on the leadership clock.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.elector()?.election.next_deadline()
    }

    /// Returns the Lease name and any error that prevents watching, writing or acquiring the Lease.
    pub fn troubles(&self) -> Option<(&str, Option<String>)> {
        let elector = self.elector()?;
        Some((&elector.stand.lease, elector.troubles()))
    }
}
