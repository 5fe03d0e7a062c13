//! Decides which request a member of a large group sends next.
//!
//! The state goes first, then the member's report, and then the planner's survey. Thousands of members can want to send
//! the same request at the same moment, so each waits for a time that depends on its ID.

use std::time::Duration;

use kubesup_settings::backoff::exponential;

use crate::advance;
use crate::client::{StateWrite, Urgency};
use crate::large::{Era, Goal, Step};
use crate::member::{ContainerHistory, Member};
use crate::{
    Canary, ErrorKind, Event, Group, Request, Response, RolloutError, RolloutState, Stage, Waves,
    Workload,
};

/// How long a member waits for further changes before it writes a report that is not urgent.
const REPORT_DELAY: Duration = Duration::from_secs(1);

/// The time that each member adds to the period over which a whole group spreads such writes: 10 seconds for 5,000.
const SPREAD_PER_MEMBER: Duration = Duration::from_millis(2);

/// The initial and the maximum delay after a request for the report has failed.
const REPORT_BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(32));

/// The number of different delays within a spread.
const LOTS: u16 = 1000;

/// The timers of the requests for the report.
#[derive(Debug, Default)]
pub struct Pacer {
    /// The end of the delay for the current goal.
    due: Option<Duration>,
    /// The number of failed requests since the goal was last reached.
    failures: u32,
    retry_at: Option<Duration>,
    /// The kind of the request in flight.
    step: Option<Step>,
}

impl Member {
    /// Returns whether a request for a report or a survey is in flight.
    pub(in crate::member) fn awaits_large_response(&self) -> bool {
        self.large.reporter.is_in_flight() || self.large.awaits_planner_response
    }

    /// Records the result of that request.
    pub(in crate::member) fn receive_large(
        &mut self,
        response: Result<Response, RolloutError>,
        now: Duration,
    ) {
        if std::mem::take(&mut self.large.awaits_planner_response) {
            if let Ok(Response::Survey(survey)) = &response {
                self.review(survey, now);
            }
            if let Some(term) = &mut self.large.term {
                term.error = response.err();
            }
            return;
        }
        let was_read = self.large.reporter.shard_size().is_some();
        self.large.reporter.receive(&response);
        if !was_read && self.large.reporter.shard_size().is_some() && self.is_large() {
            self.inherit_report(now);
        }
        let pacer = &mut self.large.pacer;
        match (pacer.step.take(), response) {
            (Some(Step::Write), Ok(Response::Written)) => {
                (pacer.failures, self.large.error) = (0, None);
            }
            (_, response @ (Ok(Response::Conflict) | Err(_))) => {
                let delay = exponential(REPORT_BACKOFF.0, pacer.failures, REPORT_BACKOFF.1);
                (pacer.retry_at, pacer.failures) =
                    (Some(now + delay), pacer.failures.saturating_add(1));
                // The member creates a missing shard.
                self.large.error = response.err().filter(|it| it.kind != ErrorKind::Missing);
            }
            // A successful read does not show that writes work again.
            _ => {}
        }
    }

    /// Returns the request for the report, or else the planner's request.
    pub(in crate::member) fn schedule_large(&mut self, now: Duration) -> Option<Request> {
        self.track_secrets(now);
        if let Some(request) = self.schedule_report(now) {
            return Some(request);
        }
        if self.survey_at(now)? > now {
            return None;
        }
        let term = self.large.term.as_mut()?;
        let request = term.planner.request(self.client.state(), now)?;
        self.large.awaits_planner_response = true;
        Some(request)
    }

    /// Returns when the planner sends its next request.
    fn survey_at(&self, now: Duration) -> Option<Duration> {
        let term = self
            .large
            .term
            .as_ref()
            .filter(|_| !self.local.terminating)?;
        Some(
            term.planner
                .next_request_at(self.client.state(), &self.host(now)),
        )
    }

    fn schedule_report(&mut self, now: Duration) -> Option<Request> {
        let goal = self.goal(now);
        let step = goal.as_ref().and_then(|it| self.large.reporter.step(it));
        let (Some(goal), Some(step)) = (goal, step) else {
            (self.large.pacer, self.large.error) = (Pacer::default(), None);
            return None;
        };
        let due = now + self.report_delay(&goal, step);
        let pacer = &mut self.large.pacer;
        let due = *pacer.due.insert(pacer.due.map_or(due, |it| it.min(due)));
        if now < due || pacer.retry_at.is_some_and(|at| now < at) {
            return None;
        }
        pacer.step = Some(step);
        if step == Step::Write {
            pacer.due = None;
        }
        self.large.reporter.send(goal)
    }

    /// Returns whether the member has nothing to send for its report.
    pub(in crate::member) fn is_report_current(&self, now: Duration) -> bool {
        (self.goal(now)).is_none_or(|goal| self.large.reporter.step(&goal).is_none())
    }

    /// Returns how long the member waits before a step toward its goal.
    fn report_delay(&self, goal: &Goal, step: Step) -> Duration {
        let lot = self.config.long_id.lot(0, usize::from(LOTS));
        let share = |spread: Duration| spread * u32::try_from(lot).unwrap_or(0) / u32::from(LOTS);
        let replicas = u32::try_from(self.group_size()).unwrap_or(u32::MAX);
        let spread = share(SPREAD_PER_MEMBER.saturating_mul(replicas));
        match goal {
            _ if step == Step::Fence => Duration::ZERO,
            Goal::Probe => self.herd_delay(),
            Goal::Leave => Duration::ZERO,
            // The program of a new container waits for this read.
            Goal::Read if self.history == ContainerHistory::New => Duration::ZERO,
            Goal::Read => spread,
            Goal::Slot(..) => {
                let wave = self.waves().and_then(|waves| waves.wave);
                wave.map_or(Duration::ZERO, |wave| share(wave.spread()))
            }
            Goal::Report(report) if self.is_urgent(report) => Duration::ZERO,
            Goal::Report(_) => REPORT_DELAY + spread,
        }
    }

    /// Returns the times at which a decision about a large group can change without an input.
    pub(in crate::member) fn large_deadlines(&self, now: Duration) -> [Option<Duration>; 6] {
        [
            self.large.pacer.due,
            self.large.pacer.retry_at,
            self.lease_ends_at(),
            self.secrets_tested_at(),
            self.large.unplanned_return_at(),
            self.survey_at(now),
        ]
    }

    /// Returns the reads of a member that does not watch its peers.
    pub(in crate::member) fn reads_without_peers(&self, now: Duration) -> Vec<Request> {
        let mut reads = Vec::new();
        if let (Some(group), false) = (self.group(), self.local.terminating) {
            if self.awaits_stored_copy(now) {
                reads.push(Request::StoredCopy(group.stable));
            }
            reads.extend(self.history_read());
            if self.large.is_planner() && self.has_new_edit() {
                reads.push(Request::ConfigMaps);
            }
        }
        reads
    }

    /// Returns the write of a member that does not watch its peers. The first rule that applies decides.
    pub(in crate::member) fn plan_without_peers(
        &self,
        now: Duration,
    ) -> Option<(StateWrite, Urgency)> {
        if let Some(write) = self.plan_stage(now) {
            return Some(write);
        }
        let Some((group, waves)) = self.client.state().large() else {
            return Some((self.enlarge(now)?, Urgency::After(Duration::ZERO)));
        };
        let herd = Urgency::After(self.herd_delay());
        // The Role may have lost the reports together with the replicas that needed them.
        let limit = self.client.state().limit;
        let fits = (self.own_workload()).is_some_and(|it| !limit.is_exceeded_by(it.replicas));
        if fits && self.is_report_forbidden() {
            let mut small = group.clone();
            small.canary = None;
            return Some((StateWrite::of(RolloutState::new(Some(small))), herd));
        }
        let is_planner = self.large.is_planner();
        if let Some(write) = self.plan_start(group, waves, now) {
            return Some((write, if is_planner { Urgency::Urgent } else { herd }));
        }
        if let Some(waves) = self.next_role(waves, now) {
            let write = StateWrite::of(RolloutState::with_waves(group.clone(), waves));
            return Some((write, if is_planner { Urgency::Urgent } else { herd }));
        }
        // Otherwise, only the log of this Pod would show why nothing happens.
        let is_survey_forbidden =
            (self.large.survey_error()).is_some_and(|it| it.kind == ErrorKind::Rejected);
        if is_survey_forbidden && !waves.overview.is_forbidden {
            let mut waves = waves.clone();
            waves.overview.is_forbidden = true;
            let next = RolloutState::with_waves(group.clone(), waves);
            return Some((StateWrite::of(next), Urgency::Urgent));
        }
        let (_, write) = self.large.term.as_ref()?.write.as_ref()?;
        Some((write.clone(), Urgency::Urgent))
    }

    /// Returns the write with the result of this member's start. Only a change of the phase needs a planner.
    fn plan_start(&self, stored: &Group, waves: &Waves, now: Duration) -> Option<StateWrite> {
        if !self.is_start_due(now) || self.group().is_none() {
            return None;
        }
        let mut group = stored.clone();
        self.record_start(&mut group);
        if group.starts.failure != stored.starts.failure {
            return Some(StateWrite::of(self.client.state().with_stage_of(group)));
        }
        (group != *stored).then(|| StateWrite::of(RolloutState::with_waves(group, waves.clone())))
    }

    /// Records that a write has been sent, because the planner's next write needs a new survey.
    pub(in crate::member) fn forget_planned_write(&mut self) {
        if let Some(term) = &mut self.large.term {
            term.write = None;
        }
    }

    /// Returns the change of the stage that only this member can justify: a failure, a repair, or the end of a failure.
    fn plan_stage(&self, now: Duration) -> Option<(StateWrite, Urgency)> {
        let (view, state) = (self.group()?, self.client.state());
        let mut next = view.clone();
        let mut events = Vec::from_iter(self.record_failure(&mut next));
        let mut urgency = Urgency::Urgent;
        if next.stage == view.stage && self.is_large() && !self.local.terminating {
            if self.may_be_fixed(view) {
                next.begin();
                events.push(Event::Started(next.target));
                let is_rejecting = view
                    .rejection
                    .as_ref()
                    .is_some_and(|(pod, _)| *pod == self.config.id);
                if !is_rejecting {
                    urgency = Urgency::After(self.herd_delay());
                }
            } else {
                // Only the planner knows whether the trial has passed.
                advance::record_repair(&mut next, self.config.id, self.success(view, now)?);
                if next.stage != Stage::Repairing {
                    return None;
                }
                urgency = Urgency::After(Duration::ZERO);
            }
        }
        if next.stage == view.stage {
            return None;
        }
        let mut group = state.group.clone()?;
        if next.canary != view.canary {
            let pod = self.config.long_id;
            group.canary = next.canary.map(|canary| Canary { pod, ..canary });
        }
        (group.stage, group.previous) = (next.stage, next.previous);
        let write = StateWrite {
            events,
            ..StateWrite::of(state.with_stage_of(group))
        };
        Some((write, urgency))
    }

    /// Returns whether this member would make its group large, or create a large group, if it could write its report.
    pub(super) fn wants_to_enlarge(&self) -> bool {
        self.exceeds_limit()
            && self.workload().is_some()
            && !self.local.needs_peers
            && !self.local.terminating
            && self.client.has_state()
            && self.group_to_enlarge().is_some()
    }

    fn group_to_enlarge(&self) -> Option<Group> {
        let stored = self.client.state().group.as_ref();
        let is_vacant = self.group().is_none() && stored.is_none_or(|it| it.rows.is_empty());
        if is_vacant {
            self.initial_group()
        } else {
            stored.cloned()
        }
    }

    /// Returns the write that makes the group large.
    pub(in crate::member) fn enlarge(&self, now: Duration) -> Option<StateWrite> {
        if !self.wants_to_enlarge() || !self.is_report_current(now) {
            return None;
        }
        if !self.client.state().initialized {
            // A state without a group also removes the stored copy that a reset left behind.
            return Some(StateWrite::of(RolloutState::new(None)));
        }
        let mut group = self.group_to_enlarge()?;
        let workload = Workload {
            update: self.workload_update(),
            updated_replicas: None,
            ..self.workload()?.clone()
        };
        // The planner finds the canary among the reports, and a Secret's harm too.
        group.secret_floor = None;
        let era = Era::new(self.config.long_id, self.client.version()?);
        let waves = Waves::new(era, &group, workload);
        let store = group.store_copy(self.own_copy().into_iter());
        Some(StateWrite {
            store,
            ..StateWrite::of(RolloutState::with_waves(group, waves))
        })
    }
}
