//! Connects the real [`Reporter`] and [`Planner`] to an abstract program, as `member/large.rs` connects them to a real one.
//!
//! The program finishes one change before it needs another, and every change needs a slot. The member therefore has
//! neither exemptions nor recovery slots, which may exceed the budget. It has no timers: the checker chooses each step.

use std::time::Duration;

use super::server::{Call, EDIT, OLD, Reply, Version, workload};
use super::shared::{Cache, Shared};
use crate::large::{Access, Era, Goal, Host, Permit, Planner, PlannerRole, Report, Reporter};
use crate::member::RELEASE_DELAY;
use crate::{
    Canary, Cause, CheckResult, ConfigMapRevisionId, ErrorKind, Failure, Group, Load,
    MaxUnavailable, Outcome, PodId, Request, Response, RolloutError, RolloutPhase, RolloutSettings,
    RolloutState, Row, SecretsId, Slot, Stage, Survey, Waves,
};

/// The step by which a planner's clock advances. One step ends a wave, and another ends the backoff of its members.
/// The budget does not hold if a report is missing for three steps, because the planner then stops waiting for it.
const PAUSE: Duration = Duration::from_secs(10);

/// The condition of the program with its revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Program {
    /// The program is disrupted by a change, for which it has taken a slot.
    Changing,
    Ready,
    /// The program has passed a stability window with the edit.
    Verified,
}

/// The purpose of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Task {
    /// The next step toward the [`Goal`] in a large group, or the next row in a small group.
    Report,
    /// The planner's write, or else its next request.
    Plan,
    /// The planner's survey after a [`PAUSE`].
    PlanLater,
    /// Claims a role that no member holds.
    Claim,
    /// Claims the role of another member, whether or not that is still running.
    TakeOver,
    Fail,
    /// The next step toward a large group with this many replicas.
    Enlarge(usize),
}

#[derive(Debug, Clone, Hash)]
pub enum Input {
    Observe(Shared<Version>),
    Send(Task),
    Receive(Reply),
    /// The program reaches its next condition.
    Advance,
    /// The container restarts, and lists this version. The program keeps its condition, so it may still need its slot.
    Restart(Shared<Version>),
}

#[derive(Debug, Clone, Hash)]
struct Term {
    number: u64,
    planner: Planner,
    now: Duration,
    write: Option<RolloutState>,
}

#[derive(Debug, Clone, Hash)]
pub struct SimMember {
    pub id: PodId,
    pub revision: ConfigMapRevisionId,
    pub program: Program,
    /// The last version that the watch has delivered.
    pub view: Shared<Version>,
    pub reporter: Reporter,
    settings: RolloutSettings,
    term: Option<Shared<Term>>,
}

/// A member after an input, and the request that it has sent.
pub type Transition = (Shared<SimMember>, Option<Call>);

thread_local! {
    static TRANSITIONS: Cache<Option<Transition>> = Cache::new();
}

impl Shared<SimMember> {
    /// Returns the result of an input, or `None` if the member has no reason to take that step.
    pub fn step(&self, input: &Input) -> Option<Transition> {
        let step = || {
            let mut next = SimMember::clone(self);
            let mut call = None;
            match input {
                Input::Observe(version) => next.observe(version),
                Input::Send(task) => call = Some(next.send(*task)?),
                Input::Receive(reply) => next.receive(reply),
                Input::Advance => next.program = next.next_condition()?,
                Input::Restart(version) => {
                    (next.view, next.term) = (version.clone(), None);
                    next.reporter = Reporter::new(next.id);
                }
            }
            next.refresh();
            Some((Shared::new(next), call))
        };
        TRANSITIONS.with(|cache| cache.get(&(self, input), step))
    }
}

impl SimMember {
    /// Returns a member that runs the old revision.
    pub fn new(id: PodId, budget: u16, view: Shared<Version>) -> SimMember {
        let mut member = SimMember {
            id,
            revision: *OLD,
            program: Program::Ready,
            view,
            reporter: Reporter::new(id),
            settings: RolloutSettings {
                max_unavailable: MaxUnavailable::Count(budget),
                stability_window: Duration::ZERO,
                timeout: Duration::from_secs(300),
            },
            term: None,
        };
        member.refresh();
        member
    }

    pub fn is_planner(&self) -> bool {
        self.term.is_some()
    }

    /// Returns whether the member is using a slot, or may do so without another request.
    pub fn uses_slot(&self) -> bool {
        self.program == Program::Changing || self.reporter.access().is_some()
    }

    /// Returns whether the member has a slot for the edit from a wave.
    pub fn is_admitted_to_edit(&self) -> bool {
        self.reporter.access().is_some() && self.row().is_some_and(|row| row.revision == *EDIT)
    }

    fn group(&self) -> &Group {
        self.view.group()
    }

    fn row(&self) -> Option<Row> {
        let reported = self.reporter.confirmed().map(|report| report.row);
        reported.or_else(|| self.group().rows.get(&self.id.short()).copied())
    }

    /// Returns the revision to which the member wants to change, and the permit that it needs.
    fn turn(&self) -> Option<(ConfigMapRevisionId, Permit)> {
        let (revision, edit) = match self.group().stage {
            Stage::Failed(_) => (*OLD, None),
            _ => (*EDIT, Some(*EDIT)),
        };
        let access = Access::Reload;
        (revision != self.revision && self.program != Program::Changing)
            .then_some((revision, Permit { access, edit }))
    }

    fn next_condition(&self) -> Option<Program> {
        let is_tried = self.revision == *EDIT && self.group().stage == Stage::Canary;
        match self.program {
            Program::Changing => Some(Program::Ready),
            Program::Ready if is_tried => Some(Program::Verified),
            Program::Ready | Program::Verified => None,
        }
    }

    /// Follows the state, and begins the change for which the member has a slot.
    fn refresh(&mut self) {
        self.reporter.observe(&self.view.state);
        let waves = self.view.waves().filter(|it| it.is_planned_by(self.id));
        let number = waves.map(|it| it.term);
        self.term.take_if(|term| Some(term.number) != number);
        if let (Some(number), None) = (number, &self.term) {
            self.reporter.verify();
            // A survey that finds no Pod starts the delay of the edit, so that the clock can stand still afterward.
            let (mut planner, now) = (Planner::default(), Duration::ZERO);
            planner.request(&self.view.state, now);
            planner.review(&Survey::default(), &self.view.state, &self.host(now), now);
            self.term = Some(Shared::new(Term {
                number,
                planner,
                now: RELEASE_DELAY,
                write: None,
            }));
        }

        let may_use_slot = !self.view.state.is_large() || self.reporter.access().is_some();
        if let (Some(row), Some((revision, _)), true) = (self.row(), self.turn(), may_use_slot)
            && row.slot.is_some()
            && row.revision == revision
        {
            (self.revision, self.program) = (revision, Program::Changing);
        }
    }

    fn host(&self, now: Duration) -> Host<'static> {
        Host {
            id: self.id,
            settings: self.settings,
            is_foreign: false,
            latest: Some(*EDIT),
            fresh_latest: None,
            secrets: crate::SecretsId::default(),
            is_forbidden: false,
            edited_at: Duration::ZERO,
            renewed_at: now,
            reconnected_at: Some(Duration::ZERO),
            has_work: self.turn().is_some(),
            copies: Vec::new(),
        }
    }

    /// Returns the row that takes a slot for a revision, or else describes the program.
    pub fn next_row(&self, take: Option<ConfigMapRevisionId>) -> Row {
        let is_changing = self.program == Program::Changing;
        let is_pending = take.is_some() || is_changing;
        let kept = self.row().and_then(|row| row.slot).filter(|_| is_changing);
        let revision = take.unwrap_or(self.revision);
        Row {
            revision,
            slot: take.map(|_| Slot::Reload).or(kept),
            drain: None,
            outcome: if is_pending {
                Outcome::Pending
            } else {
                Outcome::Applied
            },
            is_unchanged: false,
            check: CheckResult::Passed,
            secrets: SecretsId::default(),
            load: Load::Loaded,
            role: None,
            is_fallback: revision == *OLD,
            disputes_failure: false,
            exit_fails: revision == *EDIT,
            restarts: None,
            template: None,
            template_hash: None,
            settings: self.settings,
        }
    }

    /// Chooses the goal as `member/large/report.rs` does.
    fn goal(&self, era: Era) -> Goal {
        if self.reporter.shard_size().is_none() {
            return Goal::Read;
        }
        let report = |take: Option<_>| Report {
            is_verified: take.is_none() && self.program == Program::Verified,
            ..Report::new(era, self.next_row(take))
        };
        let Some((revision, permit)) = self.turn() else {
            return Goal::Report(report(None));
        };
        // A member can return with the slot that it holds.
        if permit.edit.is_none() && self.reporter.access().is_some() {
            return Goal::Report(report(Some(revision)));
        }
        if let Some((wave, mark)) = self.reporter.wave(&self.view.state)
            && wave.permit.access >= permit.access
            && permit.edit.is_none_or(|it| wave.permit.edit == Some(it))
        {
            return Goal::Slot(report(Some(revision)), mark, wave.permit.access);
        }
        let mut report = report(None);
        if self.group().phase() != RolloutPhase::Progressing {
            report.wants.push(permit);
        }
        Goal::Report(report)
    }

    /// Returns the group after this member's write, according to the rules of a small group.
    fn next_small_group(&self) -> Group {
        let (mut group, pod) = (self.group().clone(), self.id.short());
        let others = group.rows.iter().filter(|(id, _)| **id != pod);
        let slots = others.filter(|(_, row)| row.slot.is_some()).count();
        let is_trial = group.stage == Stage::Canary;
        let may_take = slots < group.budget(group.rows.len())
            && (!is_trial || group.canary.is_none_or(|it| it.pod == pod));
        let take = self.turn().filter(|_| may_take);
        let row = self.next_row(take.map(|(revision, _)| revision));
        group.rows.insert(pod, row);
        if is_trial && take.is_some() {
            let was_down = false;
            group.canary = Some(Canary { pod, was_down });
        }
        if is_trial && self.program == Program::Verified {
            (group.stage, group.canary) = (Stage::Proven, None);
        }
        if group.stage == Stage::Proven && group.common_revision() == Some(*EDIT) {
            group.stable = *EDIT;
        }
        group
    }

    fn write(&self, mut state: RolloutState) -> Call {
        // The limit has its own annotation, which no patch changes.
        state.limit = self.view.state.limit;
        let number = self.view.number + 1;
        Call::Write(Shared::new(Version { number, state }))
    }

    fn send(&mut self, task: Task) -> Option<Call> {
        let view = self.view.clone();
        let mut group = view.group().clone();
        match (task, view.waves()) {
            (Task::Report, Some(waves)) => self.reporter.send(self.goal(waves.era)).map(call),
            (Task::Report, None) => {
                let next = self.next_small_group();
                (next != group).then(|| self.write(RolloutState::new(Some(next))))
            }
            (Task::Plan | Task::PlanLater, _) => self.plan(task == Task::PlanLater),
            (Task::Claim | Task::TakeOver, Some(waves)) => {
                let claims = match waves.planner {
                    PlannerRole::Vacant => task == Task::Claim && self.turn().is_some(),
                    PlannerRole::Wanted => task == Task::Claim,
                    PlannerRole::Held { pod, .. } => task == Task::TakeOver && pod != self.id,
                };
                let mut waves = waves.clone();
                waves.claim(self.id);
                claims.then(|| self.write(RolloutState::with_waves(group, waves)))
            }
            (Task::Fail, _) if group.can_fail(self.revision) => {
                group.stage = Stage::Failed(Failure {
                    pod: String::new(),
                    reason: String::new(),
                    cause: Cause::Health,
                    old_workers: 0,
                });
                Some(self.write(view.state.with_stage_of(group)))
            }
            (Task::Enlarge(replicas), None) if view.state.limit.is_exceeded_by(replicas) => {
                if let Some(request) = self.reporter.send(Goal::Probe) {
                    return Some(call(request));
                }
                let era = Era::new(self.id, &view.number.to_string());
                let waves = Waves::new(era, &group, workload(replicas));
                Some(self.write(RolloutState::with_waves(group, waves)))
            }
            _ => None,
        }
    }

    fn plan(&mut self, is_later: bool) -> Option<Call> {
        let mut term = Term::clone(self.term.as_ref()?);
        if is_later {
            // The first pause matters only to an open wave.
            let is_waiting = self.view.has_open_wave() || term.now > RELEASE_DELAY;
            if term.write.is_some() || !is_waiting {
                return None;
            }
            term.now += PAUSE;
        }
        let next = match term.write.take() {
            Some(state) => self.write(state),
            None => call(term.planner.request(&self.view.state, term.now)?),
        };
        self.term = Some(Shared::new(term));
        Some(next)
    }

    /// Records the next version. A write that was computed from the previous one is useless.
    fn observe(&mut self, version: &Shared<Version>) {
        self.view = version.clone();
        if let Some(term) = self.term.as_mut().filter(|term| term.write.is_some()) {
            let write = None;
            *term = Shared::new(Term {
                write,
                ..Term::clone(term)
            });
        }
    }

    fn receive(&mut self, reply: &Reply) {
        let response = match reply {
            Reply::Written => Ok(Response::Written),
            Reply::Conflict => Ok(Response::Conflict),
            Reply::Timeout => Err(RolloutError::new(ErrorKind::Unknown, "timeout")),
            Reply::State(version) => Ok(Response::State(Box::new(version.state.clone()))),
            Reply::Shard(shard) => Ok(Response::Shard(shard.parse())),
            Reply::Survey(snapshot) => return self.review(&snapshot.survey()),
        };
        if self.reporter.is_in_flight() {
            self.reporter.receive(&response);
        }
    }

    fn review(&mut self, survey: &Survey) {
        if let Some(mut term) = self.term.as_deref().cloned() {
            let host = self.host(term.now);
            let write = (term.planner).review(survey, &self.view.state, &host, term.now);
            term.write = write.map(|it| it.next);
            self.term = Some(Shared::new(term));
        }
    }
}

fn call(request: Request) -> Call {
    match request {
        Request::State => Call::State,
        Request::ReadShard(id) => Call::ReadShard(id),
        Request::CreateShard(id) => Call::CreateShard(id),
        Request::PatchShard(patch) => Call::PatchShard(Shared::new(patch)),
        Request::Survey => Call::Survey(Vec::new()),
        other => panic!("unexpected request {other:?}"),
    }
}
