//! Tracks this member's leadership: the election, the program's role, and the terms in which the program has been
//! demoted.
//!
//! This module alone decides when a demotion is complete.
//!
//! The deadline at which leadership ends also ends a planned stop, which otherwise has its normal timeout.

mod elector;
mod promotion;
mod status;
#[cfg(test)]
mod tests;

use std::time::Duration;

use elector::Elector;
pub use elector::{LeaseEvent, LeaseSnapshot};
use kubesup_election::{
    Candidate, Directive, ElectionConfig, HolderIdentity, LeadershipEndReason, Leaving,
    Suitability, role,
};
use kubesup_lifecycle::Lifecycle;
use kubesup_lifecycle::status::Phase;
use kubesup_settings::{Settings, Topology};
use kubesup_state::{LocalPod, WatchError};
pub use promotion::PromotionProgress;

use super::{Clocks, LeaseRequest, Output};

/// How long kubesup waits for the Lease release before it exits.
///
/// A healthy API server responds in milliseconds.
/// At the limit, kubesup exits, and the Lease expires.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// The nonce without a cluster. A fixed value keeps the rendered files identical across starts.
const STANDALONE_NONCE: &str = "alone";

/// Whether other members take part in the election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ElectionMode {
    /// The members of the group compete for the group's Lease.
    Group {
        /// Distinguishes this start from other starts in the same container.
        nonce: String,
    },
    /// No cluster exists, and this member is the leader in term 1.
    Standalone,
}

/// The action required to end the program's leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DemotionAction {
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
    participation: Participation,
    /// The term whose demotion is in progress.
    demoting: Option<u64>,
    /// The highest term in which the program was killed.
    killed: u64,
    /// The highest term in which the program is known to be demoted.
    demoted: u64,
    /// The era that `killed` and `demoted` belong to.
    era: u64,
    /// The last term in which the program was promoted, and the time of the promotion on the lifecycle clock.
    promoted: Option<(u64, Duration)>,
    /// The term in which the promotion is not making progress.
    stuck: Option<u64>,
    /// The term in which this member steps down for a planned restart.
    restarting: Option<u64>,
    /// The number of unexpected exits of the main process or `init`.
    failures: u64,
    rendered: bool,
    is_replaying: bool,
    inputs: InputSource,
    leaving: Option<Leaving>,
    /// `None` until the hook has exited once. This member is not a candidate before then.
    suitability: Option<Suitability>,
}

/// The source of the observed inputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputSource {
    /// The cache, which may be stale. A member with cached inputs is not a candidate.
    Cached,
    /// The API server.
    Live,
}

#[derive(Debug)]
enum Participation {
    /// The group does not elect a leader.
    None,
    /// The group elects a leader, but no cluster exists.
    Alone(Box<ElectionConfig>),
    Elects(Box<Elector>),
}

impl Leadership {
    /// Creates a state that takes no part in an election.
    pub fn new() -> Leadership {
        Leadership {
            participation: Participation::None,
            demoting: None,
            killed: 0,
            demoted: 0,
            era: 0,
            promoted: None,
            stuck: None,
            restarting: None,
            failures: 0,
            rendered: false,
            is_replaying: false,
            inputs: InputSource::Live,
            leaving: None,
            suitability: None,
        }
    }

    /// Joins the election if the topology is `leader`.
    pub fn stand(
        &mut self,
        settings: &Settings,
        pod: &LocalPod,
        mode: &ElectionMode,
        outputs: &mut Vec<Output>,
    ) {
        let (Topology::Leader, Some(lease)) = (settings.topology, settings.lease_name()) else {
            return;
        };
        let nonce = match mode {
            ElectionMode::Group { nonce } => nonce.as_str(),
            ElectionMode::Standalone => STANDALONE_NONCE,
        };
        let stand = ElectionConfig {
            me: HolderIdentity {
                pod: pod.name.clone(),
                container: pod.container.name.clone(),
                uid: pod.uid.clone(),
                nonce: nonce.to_owned(),
            },
            lease,
            times: settings.lease,
            manages_role_label: settings.manages_role_label(),
        };
        self.participation = match mode {
            ElectionMode::Standalone => Participation::Alone(Box::new(stand)),
            ElectionMode::Group { .. } => {
                let follow = LeaseRequest::Watch(stand.clone());
                outputs.push(Output::Lease(follow));
                Participation::Elects(Box::new(Elector::new(stand, pod.namespace.clone())))
            }
        };
    }

    /// Returns whether this member takes part in an election.
    pub fn participates(&self) -> bool {
        self.election_config().is_some()
    }

    fn election_config(&self) -> Option<&ElectionConfig> {
        match &self.participation {
            Participation::None => None,
            Participation::Alone(stand) => Some(stand),
            Participation::Elects(elector) => Some(&elector.config),
        }
    }

    fn elector(&self) -> Option<&Elector> {
        match &self.participation {
            Participation::Elects(elector) => Some(elector),
            Participation::None | Participation::Alone(_) => None,
        }
    }

    /// Returns the election's directive for the program.
    fn directive(&self) -> Directive {
        match &self.participation {
            Participation::None => Directive::Follow,
            Participation::Alone(_) => Directive::Lead {
                term: 1,
                acquire_version: "1".to_owned(),
                until: Duration::MAX,
            },
            Participation::Elects(elector) => elector.election.directive(),
        }
    }

    /// Returns the term and acquire version while the program may act as the leader. Returns `None` once a demotion
    /// begins.
    pub fn leader_term(&self) -> Option<(u64, String)> {
        match self.directive() {
            Directive::Lead {
                term,
                acquire_version,
                ..
            } if self.demoting.is_none() && term > self.demoted => Some((term, acquire_version)),
            _ => None,
        }
    }

    /// Handles a Lease event.
    pub fn handle_event(&mut self, event: LeaseEvent, clocks: Clocks, outputs: &mut Vec<Output>) {
        if let Participation::Elects(elector) = &mut self.participation {
            elector.handle_event(event, clocks, outputs);
        }
        self.sync_era();
    }

    /// Forgets the recorded terms if the term counter was reset.
    fn sync_era(&mut self) {
        let era = self.elector().map_or(0, |elector| elector.election.era());
        if self.era != era {
            (self.era, self.killed, self.demoted) = (era, 0, 0);
            (self.promoted, self.restarting) = (None, None);
        }
    }

    /// Records whether the program may have an older revision, with which this member is no candidate.
    pub fn set_replaying(&mut self, is_replaying: bool) {
        self.is_replaying = is_replaying;
    }

    /// Reports the time and the service status to the election.
    pub fn update(&mut self, program: &Lifecycle, clocks: Clocks, outputs: &mut Vec<Output>) {
        let candidate = self.candidate(program);
        if let Participation::Elects(elector) = &mut self.participation {
            elector.update(candidate, clocks, outputs);
        }
        self.sync_era();
    }

    fn candidate(&self, program: &Lifecycle) -> Candidate {
        let phase = program.status().phase;
        Candidate {
            rendered: self.rendered
                && !self.is_replaying
                && self.inputs == InputSource::Live
                && self.suitability.is_some(),
            health: program.election_health(),
            has_passed_as_leader: self
                .promoted_at()
                .is_some_and(|at| program.has_passed_check_since(at)),
            down: matches!(
                phase,
                Phase::Draining | Phase::BackingOff | Phase::PostStop | Phase::Finished
            ),
            is_stopping: phase == Phase::Stopping,
            failures: self.failures,
            stuck: self.stuck,
            restarting: self.restarting,
            leaving: self.leaving,
            suitability: self.suitability.unwrap_or_default(),
            demoted: self.demoted,
            era: self.era,
        }
    }

    /// Returns the next required action. Each action is returned once.
    pub fn next_action(&mut self) -> DemotionAction {
        match self.directive() {
            Directive::Demote { term } if term > self.demoted && self.demoting.is_none() => {
                DemotionAction::Demote(term)
            }
            Directive::Kill { term } if term > self.demoted && self.killed < term => {
                self.killed = term;
                DemotionAction::Kill(term)
            }
            _ => DemotionAction::Nothing,
        }
    }

    /// Begins the demotion for this term and returns why leadership ends.
    pub fn begin_demotion(&mut self, term: u64) -> LeadershipEndReason {
        self.demoting = Some(term);
        let ended = self.elector().and_then(|elector| elector.ended);
        ended
            .filter(|(ended, _)| *ended == term)
            .map_or(LeadershipEndReason::Deadline, |(_, reason)| reason)
    }

    /// Returns whether a demotion is in progress.
    pub fn is_demoting(&self) -> bool {
        self.demoting.is_some()
    }

    /// Records that the demotion is complete.
    pub fn end_demotion(&mut self) {
        if let Some(term) = self.demoting.take() {
            self.demoted = self.demoted.max(term);
        }
    }

    /// Records an unexpected exit of the main process or `init`.
    pub fn record_failure(&mut self) {
        self.failures += 1;
    }

    /// Records that files were rendered, which a candidate requires.
    pub fn record_render(&mut self) {
        self.rendered = true;
    }

    /// Records the source of the observed inputs.
    pub fn set_input_source(&mut self, inputs: InputSource) {
        self.inputs = inputs;
    }

    /// Records this member's suitability.
    pub fn set_suitability(&mut self, suitability: Option<Suitability>) {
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

    /// Steps down for a planned restart. Returns whether this call began the step-down.
    pub fn step_down_for_restart(&mut self) -> bool {
        let term = self.leader_term().map(|(term, _)| term);
        std::mem::replace(&mut self.restarting, term) != term
    }

    /// Records that all processes have exited for good.
    pub fn end(&mut self) {
        self.leave(Leaving::Stopping);
        self.demoting = None;
        self.demoted = u64::MAX;
    }

    /// Returns whether the Lease may name this member, so that the exit must wait for a release.
    pub fn is_involved(&self) -> bool {
        let elector = self.elector();
        elector.is_some_and(|elector| elector.election.is_involved())
    }

    /// Returns the maximum time to step down while the program runs.
    pub fn longest_handover(&self) -> Duration {
        self.election_config().map_or(Duration::ZERO, |stand| {
            stand.times.demotion_timeout + self.longest_release()
        })
    }

    /// Returns the maximum time to release the Lease, including the role label update.
    pub fn longest_release(&self) -> Duration {
        match self.election_config() {
            Some(stand) if stand.manages_role_label => RELEASE_TIMEOUT + role::LABEL_UPDATE_TIMEOUT,
            _ => RELEASE_TIMEOUT,
        }
    }

    /// Returns when [`update`](Self::update) is next due, on the leadership clock.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.elector()?.election.next_deadline()
    }

    /// Returns the Lease name and any error that prevents watching, writing or acquiring the Lease.
    pub fn errors(&self) -> Option<(&str, Option<WatchError>)> {
        let elector = self.elector()?;
        Some((&elector.config.lease, elector.errors()))
    }
}
