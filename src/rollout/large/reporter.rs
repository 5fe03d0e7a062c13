//! Keeps one member's report up to date, and decides whether the member may use the slot in it.
//!
//! This is the member's half of the [protocol](super#why-the-budget-holds). It has no clock. The caller decides when to
//! send each request.

use super::{Access, Era, Mark, Report, Shard, ShardId, ShardPatch, Wave};
use crate::{ErrorKind, PodId, Request, Response, RolloutError, RolloutState, Slot};

/// What the member wants its shard to contain.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Goal {
    /// The group is about to become large, which is useful only if the member can write to its shard.
    Probe,
    /// The member has not joined. A previous container may have left a report.
    Read,
    /// A report that takes no slot from a wave.
    Report(Report),
    /// A report that takes a slot from the wave that is open at this mark.
    Slot(Report, Mark, Access),
    /// The Pod is terminating.
    Leave,
}

/// The kind of the next request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Read,
    Create,
    Write,
    /// A consistent read of the state, after the report has been stored.
    Fence,
}

/// What the member knows about its key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[expect(clippy::large_enum_variant, reason = "a member has one value")]
enum Stored {
    Unknown,
    NoShard,
    Key {
        value: Option<String>,
        /// `None` if the report is missing or damaged, or if an earlier write can still replace it.
        report: Option<Report>,
    },
}

/// The request that is in flight.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum InFlight {
    Read,
    Create,
    Write { value: Option<String>, goal: Goal },
    Fence(Goal),
}

/// One member's connection to its report. At most one request is in flight.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Reporter {
    id: PodId,
    /// `None` while the group is small.
    era: Option<Era>,
    /// The last audit that the member has noticed.
    audit: u64,
    stored: Stored,
    /// Whether a write without a result, or a write of the previous container, can still take effect.
    has_stray_write: bool,
    /// The last stored report, unless that takes a slot that has not passed its fence.
    confirmed: Option<Report>,
    /// The use that the member may make of the slot in `confirmed`.
    access: Option<Access>,
    /// The number of the first wave that may admit this member, or `None` until a read of the state has followed its
    /// first report.
    first_wave: Option<u64>,
    has_created_shard: bool,
    /// The number of members in the shard when it was last read.
    shard_size: Option<usize>,
    /// How often a report of this member has disappeared.
    losses: u32,
    in_flight: Option<InFlight>,
}

impl Reporter {
    /// Returns the reporter of a new container. `id` is the member's long ID.
    pub fn new(id: PodId) -> Reporter {
        Reporter {
            id,
            era: None,
            audit: 0,
            stored: Stored::Unknown,
            has_stray_write: true,
            confirmed: None,
            access: None,
            first_wave: None,
            has_created_shard: false,
            shard_size: None,
            losses: 0,
            in_flight: None,
        }
    }

    /// Returns the report whose row the member's rules use.
    pub fn confirmed(&self) -> Option<&Report> {
        self.confirmed.as_ref()
    }

    /// Returns how the member may use its slot, or `None` if it must not use it.
    pub fn access(&self) -> Option<Access> {
        self.access
    }

    /// Returns the number of members in the shard, or `None` until the member has read it.
    pub fn shard_size(&self) -> Option<usize> {
        self.shard_size
    }

    pub fn losses(&self) -> u32 {
        self.losses
    }

    pub fn is_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Records the state that the watch has delivered.
    pub fn observe(&mut self, state: &RolloutState) {
        let waves = state.large().map(|(_, waves)| waves);
        let era = waves.map(|it| it.era);
        if era != self.era {
            self.era = era;
            (self.confirmed, self.access, self.first_wave) = (None, None, None);
        }
        // A read that is in flight may be older than the damage that has caused the audit.
        if let (Some(waves), None) = (waves, &self.in_flight)
            && waves.audit != self.audit
        {
            self.audit = waves.audit;
            self.stored = Stored::Unknown;
        }
    }

    /// Makes the member read its report again, unless a request is about to show its content.
    pub fn verify(&mut self) {
        if self.in_flight.is_none() {
            self.stored = Stored::Unknown;
        }
    }

    /// Returns the open wave and its mark, if the member may take a slot from it.
    pub fn wave(&self, state: &RolloutState) -> Option<(Wave, Mark)> {
        let (wave, mark) = (state.large()?.1.wave?, Mark::of(state)?);
        let is_admitted = wave.contains(self.id) && self.first_wave? <= mark.number;
        is_admitted.then_some((wave, mark))
    }

    /// Returns the kind of the request that the goal needs next, or `None` if the goal has been reached.
    pub fn step(&self, goal: &Goal) -> Option<Step> {
        let (report, is_confirmed) = match (goal, &self.stored) {
            (Goal::Probe, _) if !self.has_created_shard => return Some(Step::Create),
            (_, Stored::Unknown) => return Some(Step::Read),
            (Goal::Leave, Stored::Key { value: Some(_), .. }) => return Some(Step::Write),
            (Goal::Probe | Goal::Read | Goal::Leave, _) => return None,
            (Goal::Report(_) | Goal::Slot(..), Stored::NoShard) => return Some(Step::Create),
            (Goal::Report(report), _) => (report, self.confirmed() == Some(report)),
            (Goal::Slot(report, ..), _) => (report, true),
        };
        let is_stored =
            matches!(&self.stored, Stored::Key { report: Some(stored), .. } if stored == report);
        if !is_stored || !is_confirmed {
            return Some(Step::Write);
        }
        (matches!(goal, Goal::Slot(..)) || self.first_wave.is_none()).then_some(Step::Fence)
    }

    /// Returns the request that the goal needs next. Pass its result to [`Reporter::receive`].
    pub fn send(&mut self, goal: Goal) -> Option<Request> {
        let shard = ShardId::of(self.id);
        let (request, in_flight) = match self.step(&goal)? {
            Step::Read => (Request::ReadShard(shard), InFlight::Read),
            Step::Create => (Request::CreateShard(shard), InFlight::Create),
            Step::Fence => (Request::State, InFlight::Fence(goal)),
            Step::Write => {
                let report = goal.report();
                if !report.is_some_and(Report::is_busy) {
                    self.access = None;
                }
                // A wave permits one restart. By the next one, the group may have lost other members.
                let slots = [self.confirmed(), report].map(|it| it.and_then(|it| it.row.slot));
                if slots == [Some(Slot::Restart), Some(Slot::Reload)] {
                    self.access = self.access.min(Some(Access::Reload));
                }
                let previous = match &self.stored {
                    Stored::Key { value, .. } => value.as_deref(),
                    Stored::Unknown | Stored::NoShard => None,
                };
                let (patch, value) = ShardPatch::of_member(self.id, previous, report);
                (Request::PatchShard(patch), InFlight::Write { value, goal })
            }
        };
        self.in_flight = Some(in_flight);
        Some(request)
    }

    /// Records the result of the request in flight.
    pub fn receive(&mut self, response: &Result<Response, RolloutError>) {
        match (self.in_flight.take(), response) {
            (Some(InFlight::Read), Ok(Response::Shard(shard))) => self.read(shard.as_ref()),
            (Some(InFlight::Create), Ok(Response::Written)) => {
                (self.has_created_shard, self.stored) = (true, Stored::Unknown);
            }
            (Some(InFlight::Write { value, goal }), Ok(Response::Written)) => {
                let report = goal.report().cloned();
                self.stored = Stored::Key { value, report };
                self.has_stray_write = false;
                match goal {
                    Goal::Report(report) if Some(report.era) == self.era => {
                        self.confirmed = Some(report);
                    }
                    _ => {}
                }
            }
            (Some(InFlight::Write { .. }), Err(error)) if error.kind == ErrorKind::Rejected => {}
            (Some(InFlight::Write { .. }), _) => {
                (self.stored, self.has_stray_write) = (Stored::Unknown, true);
            }
            (Some(InFlight::Fence(goal)), Ok(Response::State(state))) => self.fence(goal, state),
            _ => {}
        }
    }

    fn read(&mut self, shard: Option<&Shard>) {
        let entry = shard.and_then(|shard| shard.entries().get(&self.id));
        let report = entry.and_then(|entry| entry.report.as_deref());
        let report = report.filter(|report| Some(report.era) == self.era);
        if report.is_none() && self.first_wave.is_some() {
            // A survey may have missed this member.
            self.first_wave = None;
            self.losses = self.losses.saturating_add(1);
        }
        if self.confirmed.is_none() {
            self.confirmed = report.cloned();
        }
        self.shard_size = Some(shard.map_or(0, |it| it.entries().len()));
        self.stored = if shard.is_some_and(Shard::is_initialized) {
            Stored::Key {
                value: entry.map(|entry| entry.value.clone()),
                report: report.filter(|_| !self.has_stray_write).cloned(),
            }
        } else {
            Stored::NoShard
        };
    }

    /// Records a state that was read after the goal's report had been stored.
    fn fence(&mut self, goal: Goal, state: &RolloutState) {
        if goal.report().map(|report| report.era) != self.era {
            return;
        }
        let current = Mark::of(state);
        match (goal, current) {
            (Goal::Slot(report, mark, access), Some(current)) if current == mark => {
                (self.confirmed, self.access) = (Some(report), Some(access));
            }
            // The watch still shows the wave, but it is over.
            (Goal::Slot(_, mark, _), _) => {
                self.first_wave = self.first_wave.max(Some(mark.number.saturating_add(1)));
            }
            // The survey for the next wave may already have missed the report. That for any later wave cannot have.
            (_, Some(current)) if Some(current.era) == self.era => {
                self.first_wave = Some(current.number.saturating_add(2));
            }
            // The era has ended, which the watch is about to show.
            _ => self.first_wave = Some(u64::MAX),
        }
    }
}

impl Goal {
    /// Returns the report to store.
    pub fn report(&self) -> Option<&Report> {
        match self {
            Goal::Report(report) | Goal::Slot(report, ..) => Some(report),
            Goal::Probe | Goal::Read | Goal::Leave => None,
        }
    }
}
