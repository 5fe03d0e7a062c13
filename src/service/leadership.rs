//! Owns the own member's part in the lead: the election, what the program may do by it, and what the program is known not to
//! do any more. One account of the lead, and one judge of its end. Never writes the Lease and never touches the program.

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

/// How long a release may hold up an end.
///
/// Limit: a healthy API server answers in milliseconds.
/// At it: kubesup ends, and the lease runs out by itself.
const RELEASE: Duration = Duration::from_secs(1);

/// The nonce where there is no cluster: the same rendering at each start.
const ALONE: &str = "alone";

/// Who else stands for the lead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Electorate {
    /// Members of the group, by the group's Lease. The nonce is another one at each start.
    Group {
        /// Tells this start from others in the same container.
        nonce: String,
    },
    /// There is no cluster, and so nobody: the own member leads in term 1.
    Nobody,
}

/// What the program has to do about its lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    /// Nothing that it has not been told.
    Nothing,
    /// To go on without the lead of this term.
    Demote(u64),
    /// To end at once, with all that descends from it.
    Kill(u64),
}

/// The lead, as the own member knows it.
#[derive(Debug)]
pub struct Leadership {
    part: Part,
    /// What the newest rendering was asked for with.
    shown: kubesup_state::Election,
    /// The term that is being given up.
    ending: Option<u64>,
    /// The highest term for which the program was killed.
    killed: u64,
    /// The highest term in which the program is known not to lead any more.
    demoted: u64,
    /// Of which era these two are.
    era: u64,
    /// The term that the program has taken over last.
    led: Option<u64>,
    /// The term that it is to take over, and does not get on with.
    stuck: Option<u64>,
    /// How often the main process or `init` has ended unexpectedly.
    failures: u64,
    rendered: bool,
    inputs: InputsAre,
    leaving: Option<Leaving>,
    /// Unknown before the hook has ended once: the own member does not stand before that.
    suitability: Option<Suitability>,
    /// The world that was observed, and the same with the election: with thousands of members it is not made anew for each
    /// rendering.
    joined: Option<(Arc<World>, Arc<World>)>,
}

/// Where the inputs of the view are from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputsAre {
    /// From an earlier start, and any number of edits old: nobody stands with these.
    Kept,
    /// From what is there now.
    Seen,
}

#[derive(Debug)]
enum Part {
    /// The group elects nobody.
    None,
    /// It would, and there is nobody else.
    Alone(Box<Stand>),
    Elects(Box<Elector>),
}

impl Leadership {
    /// Nobody stands.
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

    /// Stands, when the settings say so.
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

    /// The own member may lead.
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

    /// What the program may do by the election.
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

    /// Something was heard of the Lease.
    pub fn hear(&mut self, news: LeaseNews, clocks: Clocks, outputs: &mut Vec<Output>) {
        if let Part::Elects(elector) = &mut self.part {
            elector.hear(news, clocks, outputs);
        }
        self.follow_the_era();
    }

    /// When the terms have begun anew, while nobody led, what is known of a term is of another one.
    fn follow_the_era(&mut self) {
        let era = self.elector().map_or(0, |elector| elector.election.era());
        if self.era != era {
            (self.era, self.killed, self.demoted) = (era, 0, 0);
            self.led = None;
        }
    }

    /// Time has passed, and the service does as this status says.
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

    /// What the program has to do now; each is said once.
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

    /// The program begins to give up the lead of this term. Why it ends.
    pub fn begin_demotion(&mut self, term: u64) -> Why {
        self.ending = Some(term);
        let ended = self.elector().and_then(|elector| elector.ended);
        ended
            .filter(|(ended, _)| *ended == term)
            .map_or(Why::Deadline, |(_, why)| why)
    }

    /// The program is giving up a lead.
    pub fn is_ending(&self) -> bool {
        self.ending.is_some()
    }

    /// The program is without the lead that it was giving up.
    pub fn end_demotion(&mut self) {
        if let Some(term) = self.ending.take() {
            self.demoted = self.demoted.max(term);
        }
    }

    /// The main process or `init` has ended unexpectedly.
    pub fn note_failure(&mut self) {
        self.failures += 1;
    }

    /// Files are rendered: who stands needs them.
    pub fn note_rendering(&mut self) {
        self.rendered = true;
    }

    /// The view has such inputs.
    pub fn note_inputs(&mut self, inputs: InputsAre) {
        self.inputs = inputs;
    }

    /// How well the own member is suited, once that is known.
    pub fn note_suitability(&mut self, suitability: Option<Suitability>) {
        self.suitability = suitability;
    }

    /// The own member will not stay. That its Pod is gone is the last word.
    pub fn leave(&mut self, leaving: Leaving) {
        if leaving == Leaving::Gone {
            self.leaving = Some(leaving);
        } else {
            self.leaving.get_or_insert(leaving);
        }
    }

    /// Nothing runs any more, and nothing will.
    pub fn end(&mut self) {
        self.leave(Leaving::Stopping);
        self.ending = None;
        self.demoted = u64::MAX;
    }

    /// Whether the Lease may name us, so that an end has to wait for its release.
    pub fn is_involved(&self) -> bool {
        let elector = self.elector();
        elector.is_some_and(|elector| elector.election.is_involved())
    }

    /// How long it may take to give up the lead in order while the program runs.
    pub fn longest_handover(&self) -> Duration {
        self.stand_of().map_or(Duration::ZERO, |stand| {
            stand.times.demotion_timeout + self.longest_release()
        })
    }

    /// How long a release may take, with what it waits for.
    pub fn longest_release(&self) -> Duration {
        match self.stand_of() {
            Some(stand) if stand.labelled => RELEASE + role::UNLABEL,
            _ => RELEASE,
        }
    }

    /// When [`tell`](Self::tell) is due at the latest, on the clock of the lead.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.elector()?.election.next_deadline()
    }

    /// Why the Lease cannot be followed, written or taken over, in one line; with its name.
    pub fn troubles(&self) -> Option<(&str, Option<String>)> {
        let elector = self.elector()?;
        Some((&elector.stand.lease, elector.troubles()))
    }
}
