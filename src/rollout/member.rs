//! Implements one member's state machine. This file records the inputs, and the modules make the decisions:
//!
//! | Module | Decision |
//! |---|---|
//! | `symptom` | Whether an error of the program counts against its revision. |
//! | `fail` | Which errors the program has, and which revisions have failed. |
//! | `fault` | When the member sets an edit aside, because its own Pod has an error. |
//! | `start` | Which revision a new program starts with. |
//! | `choose` | Which revision the service uses after that. |
//! | `copies` | Which revision replaces a failed revision. |
//! | `retry` | When a failed revision gets another attempt. |
//! | `turn` | Whether the group's stage lets this member change its revision. |
//! | `slot` | When the member takes, keeps and frees its slot, and when it needs none. |
//! | `secrets` | Whether a Secret must wait for a rolling update, or has harmed the group. |
//! | `observe` | What the member knows when it [advances](crate::advance) a small group. |
//! | `reconnection` | When the other members can report again after an outage of the API server. |
//! | `report` | What the member's row reports about its Secrets and its role. |
//! | `plan` | The next write to the state object. |
//! | `requests` | When the member sends that write and its reads. |
//! | `peer_view` | What the member knows about the other members, in a small or a large group. |
//! | `large` | How the member reports to a large group. |

mod choose;
mod copies;
mod fail;
mod fault;
mod large;
mod observe;
mod peer_view;
mod plan;
mod reconnection;
mod report;
mod requests;
mod retry;
mod secrets;
mod slot;
mod start;
mod state;
mod symptom;
mod timer;
mod turn;

use std::time::Duration;

use self::choose::Decision;
use self::copies::Copies;
use self::fault::Fault;
use self::large::Large;
use self::peer_view::PeerView;
use self::reconnection::Reconnection;
pub use self::reconnection::{MAX_RECONNECT_DELAY, RECONNECT_DELAY_FACTOR};
use self::retry::Retries;
use self::secrets::Replacement;
use self::slot::{Disruption, Need};
use self::start::own_starts::{InheritedStart, OwnStarts};
use self::start::replay::Replay;
use self::state::{
    Attempt, ContainerHistory, MemberState, PodMilestone, PriorHealth, Readiness, ReturnRestart,
};
use self::timer::{is_due, track};
pub(crate) use self::turn::RELEASE_DELAY;
use crate::advance::{LastWindow, Pods};
use crate::client::{Client, Watch};
use crate::roster::Roster;
use crate::{
    AttemptProgress, AttemptSpec, Cause, ConfigMapRevision, ConfigMapRevisionId, Edits, Event,
    Failure, Grant, Group, Handover, Input, Local, MemberConfig, MemberHealth, Output, Owner,
    Problem, Promotion, ReplayPhase, Response, Role, RolloutError, RolloutPhase, Row, Scope,
    SecretProgress, Stage, StartResult, Summary, TemplateId, Update, Workload,
};

/// How long the previous program stops before the member records that in its row.
/// Most programs exit sooner, and their restarts need no additional writes.
const LONG_DRAIN: Duration = Duration::from_secs(10);

/// The rollout state machine of one member. The [crate documentation](crate) describes how to use it.
#[derive(Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub struct Member {
    config: MemberConfig,
    /// The service's last report.
    reported: Local,
    /// That report without the results of a replay.
    local: Local,
    roster: Roster,
    /// Whether the roster comes from a watch of the EndpointSlices, which only a small group has. Otherwise, it has only
    /// this Pod.
    has_peers: bool,
    large: Large,
    /// `None` until the first report.
    owner: Option<Owner>,
    /// This Pod's template if the state names it, or else the workload's template when this Pod first read it.
    template: Option<TemplateId>,
    client: Client,
    reconnection: Reconnection,
    history: ContainerHistory,
    /// Whether a previous container of this Pod has joined the group.
    has_restarted: bool,
    /// Whether the member has looked for the row of a previous container, in the state or in its report.
    has_read_row: bool,
    state: MemberState,
    /// The last result of [`Member::choose`]. Its change has become the attempt in `state`.
    decision: Decision,
    disruption: Disruption,
    replacement: Option<Replacement>,
    copies: Copies,
    /// The last revision with which the program of this Pod could not start.
    failed_start: Option<ConfigMapRevisionId>,
    /// The failed start of the previous container, until the replay has handled it.
    inherited_start: Option<InheritedStart>,
    replay: Replay,
    own_starts: OwnStarts,
    /// The group's last [failure](crate::Starts::failure) of a start, which must outlast a reset of the state.
    start_failure: Option<(ConfigMapRevisionId, Failure)>,
    /// The result of a start, until the state shows it.
    unreported_start: Option<(ConfigMapRevisionId, StartResult)>,
    /// The revision that the previous container was trying or had failed, until [`Member::fail`] has handled it.
    interrupted: Option<(ConfigMapRevisionId, Cause)>,
    /// A failure on this member that no state object shows.
    failed: Option<(ConfigMapRevisionId, Failure)>,
    retries: Retries,
    fault: Option<Fault>,
    /// A revision that this member could not apply, because its restart would have left too few members available.
    needs_restart: Option<ConfigMapRevisionId>,
    /// Whether a promotion has failed with the current revision and Secrets, and no member has been promoted since.
    has_failed_promotion: bool,
    since: Since,
    last_window: LastWindow,
}

/// The times at which conditions that still hold began.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Since {
    /// The latest revision is unchanged.
    latest: Duration,
    /// The watch of the state works, so this member probably knows whether it is available.
    live: Option<Duration>,
    /// The previous program is draining or stopping for a planned restart.
    drain: Option<Duration>,
    /// This member is down and waits for a slot to roll back, although another member works without the edit.
    left_behind: Option<Duration>,
    /// The program works as the leader, with the attempted revision.
    promoted: Option<Duration>,
}

impl Member {
    /// Returns the member of a new process, with the [own copy](Grant::own_copy) and the
    /// [handover](Member::handover) of its predecessor.
    pub fn new(
        config: MemberConfig,
        own_copy: Option<ConfigMapRevision>,
        handover: Handover,
    ) -> Member {
        let (edits, interrupted) = match config.scope {
            // The member's row has newer information than the handover.
            Scope::Group => (Edits::Coordinated, None),
            Scope::Alone { .. } => (Edits::All, handover.failed),
        };
        Member {
            large: Large::new(&config),
            has_peers: false,
            config,
            reported: Local::default(),
            local: Local::default(),
            roster: Roster::default(),
            owner: None,
            template: None,
            client: Client::default(),
            reconnection: Reconnection::default(),
            history: ContainerHistory::New,
            has_restarted: false,
            has_read_row: false,
            state: MemberState::Waiting,
            decision: Decision {
                edits,
                ..Decision::default()
            },
            disruption: Disruption::default(),
            replacement: None,
            copies: Copies::new(own_copy),
            failed_start: handover.unproven_start,
            inherited_start: InheritedStart::of(handover),
            replay: Replay::default(),
            own_starts: OwnStarts::default(),
            start_failure: None,
            unreported_start: None,
            interrupted,
            failed: None,
            retries: Retries::after(handover),
            fault: None,
            needs_restart: None,
            has_failed_promotion: false,
            since: Since::default(),
            last_window: LastWindow::default(),
        }
    }

    /// Processes an input at the time `now` on a monotonic clock.
    pub fn step(&mut self, input: Input, now: Duration) -> Vec<Output> {
        let was_held = self.held_target().is_some();
        if let Input::Response(Err(error)) = &input {
            self.client.defer(error, now);
        }
        let mut events = self.record(input, now);
        self.refresh_view(now);
        events.extend(self.follow_replay(now));
        if !was_held && !self.local.terminating && (!self.is_large() || self.large.is_planner()) {
            events.extend(self.held_target().map(Event::Held));
        }
        let was_new = self.history == ContainerHistory::New;
        self.track_conditions(now);
        if was_new && self.history > ContainerHistory::New {
            events.extend(self.report_fallback());
        }
        if !self.local.terminating {
            self.track_copies(now);
            self.forget_failure(now);
            self.settle(now);
            self.track_fault(now);
            let has_failed = self.fail(now);
            self.decision = self.choose(has_failed, now);
            if let Some((choice, config_maps)) = self.decision.change.take() {
                events.extend(self.begin(choice, config_maps, now));
                events.extend(self.follow_replay(now));
                self.track_copies(now);
            }
            self.track_conditions(now);
        }
        if self.disruption.time_out(&self.facts(), now) {
            events.push(Event::SlotTimeout);
        }
        self.forget_reported_start();
        if let Some(group) = self.group() {
            self.start_failure = group.starts.failure.clone();
        }
        let mut outputs: Vec<_> = events.into_iter().map(Output::Event).collect();
        outputs.extend(self.schedule(now).map(Output::Request));
        outputs
    }

    /// Returns the current attempt, or `None` until the member has chosen a revision.
    pub fn attempt_spec(&self) -> Option<&AttemptSpec> {
        self.state.attempt().map(|attempt| &attempt.spec)
    }

    /// Returns the usual fallback of this member: the last stable revision that it ran, or else
    /// the revision with which it first became healthy and available. The service caches it for the next container.
    fn own_copy(&self) -> Option<&ConfigMapRevision> {
        self.copies.own()
    }

    /// Returns the decisions that the service must follow.
    pub fn grant(&self) -> Grant {
        let phase = self.group().map(Group::phase);
        let is_new_leader = self.local.leader
            && self
                .row()
                .is_some_and(|row| row.role != Some(Role::VerifiedLeader));
        Grant {
            attempt: self.granted_attempt().cloned(),
            replay: self.replay.phase(),
            edits: self.decision.edits,
            caches_only_own_copy: self.decision.caches_only_own_copy,
            own_copy: self.own_copy().cloned(),
            stable: self.group().map(|group| group.stable),
            has_other_start: self.has_other_start(),
            before_edit: self.before_edit().cloned(),
            may_return: self.attempted().is_some_and(|it| self.can_return_from(it)),
            checks_often: phase == Some(RolloutPhase::Progressing)
                || self.disruption.holds_slot()
                || is_new_leader,
            is_canary: self.can_fail_target()
                && (self.group()).is_some_and(|it| it.stage == Stage::Canary && self.is_canary(it)),
            forbids_peers: self.is_large() && self.exceeds_limit(),
        }
    }

    /// Returns the facts that the next container needs if this one exits now. `is_stopping` means an orderly shutdown.
    pub fn handover(&self, is_stopping: bool) -> Handover {
        let mut handover = Handover::default();
        if self.history == ContainerHistory::New || self.replay.phase() != ReplayPhase::Idle {
            let written = self.reported.written.as_ref().map(ConfigMapRevision::id);
            handover.unproven_start = written.or(self.failed_start);
        }
        if matches!(
            self.replay.phase(),
            ReplayPhase::Reading | ReplayPhase::Replaying
        ) {
            handover.replayed = self.attempted();
        }
        if !self.is_alone() {
            handover.unproven_start = handover.unproven_start.or(self.reported.failed_start);
            handover.is_stopping = is_stopping && self.row().is_some_and(|row| row.exit_fails);
            return handover;
        }
        // The kubelet stops a container in order if its probe fails.
        let exit_counts = !is_stopping || self.history == ContainerHistory::New;
        handover.failed = match (&self.state, &self.failed) {
            (_, Some((failed, failure))) => Some((*failed, failure.cause)),
            (MemberState::Trying { attempt, .. }, None) if exit_counts => {
                Some((attempt.revision(), Cause::Exit))
            }
            _ => None,
        };
        if !handover
            .failed
            .is_some_and(|(it, _)| self.can_return_from(it))
        {
            return Handover::default();
        }
        // Without a health check or the kubelet's verdict, a program is healthy from its start until it exits.
        if self.history < ContainerHistory::StayedReady && self.is_first_attempt() {
            handover.unproven_start = self.attempted();
        }
        handover.expiries = self.retries.expiries;
        handover
    }

    /// Returns the handover that applies instead while the check tests this revision, if the revision is a new edit.
    ///
    /// With cgroup v2, a check that exceeds the memory limit kills the container, and would kill each later one too.
    pub fn handover_during_check(&self, revision: ConfigMapRevisionId) -> Option<Handover> {
        if self.written() == Some(revision) || self.has_copy_of(revision) {
            return None;
        }
        if self.is_alone() {
            return self.can_return_from(revision).then(|| Handover {
                failed: Some((revision, Cause::Exit)),
                expiries: self.retries.expiries,
                ..Handover::default()
            });
        }
        // A member that has been healthy records the attempt in its row.
        let is_start = self.history == ContainerHistory::New && self.group()?.stable != revision;
        is_start.then(|| Handover {
            unproven_start: Some(revision),
            ..Handover::default()
        })
    }

    /// Returns the last known state of the group, unless it describes other ConfigMaps. In a large group, it has only
    /// this member's row.
    pub fn group(&self) -> Option<&Group> {
        let group = self.large.view().or(self.client.state().group.as_ref());
        group.filter(|group| group.config_maps == self.config.config_maps)
    }

    /// Returns the phase of the group's target.
    pub fn phase(&self) -> Option<RolloutPhase> {
        self.peer_view().map(PeerView::phase)
    }

    /// Returns whether the planned restart in [`Local::wants_restart`] may begin.
    pub fn may_restart(&self) -> bool {
        // The Pod is not ready during a replay.
        self.reported.wants_restart
            && self.stops_only_pod().is_none()
            && (self.replay.phase() != ReplayPhase::Idle || self.permits(Need::Restart))
    }

    /// Returns whether the change in [`SecretProgress::Waiting`] may be loaded.
    pub fn admits_secrets(&self) -> bool {
        self.local.secrets == SecretProgress::Waiting && self.permits(Need::Secrets)
    }

    /// Returns the next time after `now` at which the member needs an [`Input::Tick`].
    pub fn next_deadline(&self, now: Duration) -> Option<Duration> {
        let mut deadlines = vec![
            self.verdict_at(),
            self.retry_at(),
            self.failure_expires_at(),
        ];
        if !self.is_alone() {
            deadlines.extend([
                Some(self.edit_due_at()),
                Some(self.workload_timeout_at()),
                self.unready_fails_at(),
                self.join_retry_at(),
                self.fault.as_ref().map(|fault| fault.retry_at),
                self.window_ends_at(),
                self.leader_verified_at(),
                self.last_window.timeout_at(),
                self.last_window_ends_at(),
                self.long_drain_at(),
                self.left_behind_at(),
                self.renewal_due_at(),
                self.replay.deadline(),
                self.doubtful_start_ends_at(),
                self.return_restarts_at(),
            ]);
            deadlines.extend(self.disruption.deadlines(&self.facts()).map(Some));
            deadlines.extend(self.client.deadlines().map(Some));
            deadlines.extend(self.roster.deadlines().map(Some));
            deadlines.extend(self.large_deadlines(now));
        }
        deadlines.into_iter().flatten().filter(|at| *at > now).min()
    }

    /// Describes the last known state of the rollout, and this member's problems.
    pub fn summary(&self) -> Summary {
        let state = self.client.state();
        let mut summary = match state.large() {
            Some((group, waves)) => {
                let own = self.roster.get(self.config.id);
                Summary::of_overview(group, &waves.overview, own, self.row().copied())
            }
            None => Summary::new(state, self.roster.peers(), self.workload(), None),
        };
        summary.problems = self.problems();
        summary
    }

    /// Returns the conditions that stop this member's rollout or weaken its guarantees.
    fn problems(&self) -> Vec<Problem> {
        if let Watch::Broken(problem) = self.client.watch() {
            return vec![problem.clone()];
        }
        let is_stuck = self.is_oversized() && self.cannot_enlarge();
        let excess = is_stuck.then(|| self.desired_replicas());
        let mut problems = crate::summary::problems(self.group(), excess);
        let error = self.request_error().or(self.large.survey_error());
        problems.extend(error.cloned().map(Problem::Request));
        if let Some(Owner::Unreadable(error)) = &self.owner {
            problems.push(Problem::Workload(error.clone()));
        }
        if self.local.secrets == SecretProgress::Waiting && self.update_holds_secrets() {
            problems.push(Problem::SecretHeld);
        }
        if let Some(group) = &self.client.state().group {
            if self.group().is_none() && !self.is_workload_updating() {
                problems.push(Problem::OtherConfigMaps(group.config_maps.clone()));
            }
            if let Some(Err(error)) = self.client.stored() {
                problems.push(Problem::StoredCopy(group.stable, *error));
            }
        }
        problems
    }

    /// Records an input, and returns the events of a successful write.
    fn record(&mut self, input: Input, now: Duration) -> Vec<Event> {
        match input {
            Input::Local(local) => {
                if local.latest != self.local.latest {
                    if self.local.latest.is_some() {
                        self.retries.expiries = 0;
                    }
                    self.since.latest = now;
                    self.client.config_maps_changed();
                }
                self.track_promotion(&local, now);
                self.track_renewal(&local, now);
                self.track_start(&local, now);
                self.reported.clone_from(&local);
                self.local = local;
            }
            Input::Peers(peers) => {
                self.roster.set_peers(peers);
                self.has_peers = true;
            }
            Input::Workload(owner) => self.record_owner(owner),
            Input::Observed(update) => {
                self.client.observe(update);
                if self.client.has_state() && !self.is_large() {
                    self.inherit_row(now);
                }
            }
            Input::Response(response) if self.awaits_large_response() => {
                self.receive_large(response, now);
            }
            Input::Response(response) => {
                if let Ok(Response::Predecessors(revision, older)) = &response
                    && self.attempted() == Some(*revision)
                {
                    let is_trusted = self.history < ContainerHistory::StayedReady;
                    self.replay.receive(older, is_trusted);
                    if is_trusted && self.own_copy().is_some_and(|it| it.id() == *revision) {
                        self.copies.set_past(older.iter().rev().cloned().collect());
                    }
                }
                return self.client.receive(self.config.id, response, now);
            }
            Input::Retry if self.is_alone() => self.failed = None,
            Input::Retry | Input::Tick => {}
        }
        Vec::new()
    }

    /// Continues after the previous container, if that has left a row. After the first call, the row is this container's.
    fn inherit_row(&mut self, now: Duration) {
        if std::mem::replace(&mut self.has_read_row, true) {
            return;
        }
        let Some(row) = self.row().copied() else {
            return;
        };
        // The previous container may have started before a template change.
        self.template = row.template.or(self.template);
        self.has_restarted = true;
        // The container may have restarted during an outage, which the member then has not observed.
        self.reconnection.assume_outage(now);
        self.has_failed_promotion = row.role == Some(Role::FailedLeader)
            && (Some(row.revision), row.secrets) == (self.latest(), self.local.secrets_id);
        self.interrupted = row.exit_fails.then_some((row.revision, Cause::Exit));
    }

    /// Updates the facts that depend on time or on earlier inputs.
    fn track_conditions(&mut self, now: Duration) {
        let is_live = *self.client.watch() == Watch::Live;
        let group = self.large.view().or(self.client.state().group.as_ref());
        self.roster.refresh(self.config.id, group, is_live, now);

        if let Some(template) = self.stable_template() {
            self.template = Some(template);
        }

        track(&mut self.since.live, is_live, now);
        // A watch takes longer than a request to notice a server that does not respond.
        let is_connected = is_live && self.large.survey_error().is_none();
        self.reconnection.track(is_connected, now);
        self.track_drain(now);
        self.track_attempt(now);
        let history = if self.has_passed_window(now) {
            ContainerHistory::StayedReady
        } else if !self.is_down() {
            ContainerHistory::Available
        } else if self.local.health == MemberHealth::Healthy {
            ContainerHistory::Healthy
        } else {
            ContainerHistory::New
        };
        self.history = self.history.max(history);
        self.track_retries(now);
        let is_leading = self.local.promotion == Some(Promotion::Promoted)
            && self.state.attempt().is_some_and(Attempt::has_worked);
        track(&mut self.since.promoted, is_leading, now);
        self.has_failed_promotion &= !self.peer_view().is_some_and(PeerView::has_verified_leader)
            && !self.has_led_for_window(now);
        self.track_replacement(now);
        self.track_unplanned_return(now);
        self.track_slot(now);
        let is_left_behind = self.state.returning() == Some(ReturnRestart::WithSlot)
            && self.is_down()
            && self.has_repaired_peer();
        track(&mut self.since.left_behind, is_left_behind, now);
        self.track_last_window(now);
    }

    fn track_slot(&mut self, now: Duration) {
        self.disruption.track(&self.facts(), now);
        // The member can recover between the beginning of its attempt and the restart that applies the revision.
        if self.disruption.protects_working_member()
            && let Some(attempt) = self.state.attempt_mut()
        {
            attempt.prior_health = PriorHealth::Working;
        }
    }

    /// Follows the end of the previous program. The time limits of an attempt begin when that program has exited.
    fn track_drain(&mut self, now: Duration) {
        if self.since.drain.is_some()
            && let Some(attempt) = self.state.attempt_mut()
            && attempt.in_use_since.is_none()
        {
            attempt.since = now;
        }
        track(&mut self.since.drain, self.local.drain.is_some(), now);
    }

    /// Returns when the row must show the drain. That is before any peer would consider the slot expired.
    fn long_drain_at(&self) -> Option<Duration> {
        let delay = LONG_DRAIN.min(self.config.settings.timeout / 2);
        Some(self.since.drain? + delay)
    }

    /// Records the program's results with the attempted revision.
    fn track_attempt(&mut self, now: Duration) {
        let is_healthy = matches!(
            self.progress(),
            Some(AttemptProgress::Healthy | AttemptProgress::Verified)
        );
        let has_error = self.cause().is_some();
        let is_in_use = is_healthy || (self.local.applied == self.attempted() && !has_error);
        let is_restarting = self.local.wants_restart || self.local.drain.is_some();
        let awaits_window = self.state.attempt().is_some_and(|it| it.needs_window)
            && self.progress() != Some(&AttemptProgress::Verified);
        let readiness = if is_healthy && !self.is_down() && !awaits_window {
            Readiness::Ready
        } else if is_in_use && !is_restarting && self.is_seen_unready() {
            Readiness::Unready
        } else if has_error && self.local.health == MemberHealth::Failing {
            Readiness::Failing
        } else {
            Readiness::Pending
        };
        let reached = match readiness {
            Readiness::Ready if self.has_passed_window(now) => PodMilestone::StayedReady,
            Readiness::Ready => PodMilestone::Worked,
            _ => PodMilestone::Begun,
        };
        let Some(attempt) = self.state.attempt_mut() else {
            return;
        };
        attempt.milestone = attempt.milestone.max(reached);
        if attempt.readiness != readiness {
            (attempt.readiness, attempt.readiness_since) = (readiness, now);
        }
        if is_in_use {
            attempt.in_use_since.get_or_insert(now);
        }
    }

    /// Makes the transitions that keep the attempted revision.
    fn settle(&mut self, now: Duration) {
        let needs_start = is_due(self.return_restarts_at(), now)
            || self.refuses_started_revision()
            || self.lacks_start_test();
        if needs_start
            && let Some(attempt) = self.state.attempt_mut()
            && !std::mem::replace(&mut attempt.spec.needs_start, true)
        {
            // The restart gets its own time, before the member retries a failed edit.
            (attempt.since, attempt.readiness_since) = (now, now);
        }
        let is_left_behind = is_due(self.left_behind_at(), now);
        let is_new = self.history == ContainerHistory::New;
        let is_own_copy = self.attempted() == self.own_copy().map(ConfigMapRevision::id);
        let is_lifted =
            self.recorded_failure().is_none() && (self.is_alone() || self.group().is_some());
        let awaits_reload = !self.is_first_attempt() && self.cause().is_none();
        self.state = match std::mem::take(&mut self.state) {
            // The program has become healthy with its previous revision, so it tests this one.
            MemberState::Starting(mut attempt)
                if !is_new && awaits_reload && attempt.in_use_since.is_none() =>
            {
                attempt.prior_health = PriorHealth::Working;
                let written = self.local.written.clone();
                let previous = written.filter(|it| it.id() != attempt.revision());
                MemberState::Trying { attempt, previous }
            }
            MemberState::Starting(attempt) if !is_new => MemberState::Steady(attempt),
            MemberState::Trying { attempt, .. } if is_own_copy && attempt.has_worked() => {
                MemberState::Steady(attempt)
            }
            MemberState::Returning { attempt, .. } if attempt.has_worked() => {
                MemberState::Steady(attempt)
            }
            // After an outage, this member would have recovered together with its peer.
            MemberState::Returning { attempt, .. } if is_left_behind => MemberState::Returning {
                attempt,
                restart: ReturnRestart::Immediately,
            },
            MemberState::Retrying(attempt) if is_lifted => MemberState::Trying {
                attempt,
                previous: None,
            },
            state => state,
        };
    }

    /// Returns when a member that waits for a slot to restart for its return stops waiting.
    fn left_behind_at(&self) -> Option<Duration> {
        let window = self.config.settings.stability_window;
        self.since.left_behind?.checked_add(window)
    }

    /// Returns whether the program has been healthy for a stability window. In a group, the whole Pod must also have
    /// been ready for the last window.
    fn has_passed_window(&self, now: Duration) -> bool {
        self.progress() == Some(&AttemptProgress::Verified)
            && (self.is_alone() || is_due(self.window_ends_at(), now))
    }

    /// Returns when the member has seen its Pod ready for a stability window.
    fn window_ends_at(&self) -> Option<Duration> {
        let since = self.ready_since()?.max(self.since.live?);
        since.checked_add(self.config.settings.stability_window)
    }

    /// Returns the target if it waits for the user, because its release was undone.
    fn held_target(&self) -> Option<ConfigMapRevisionId> {
        let group = self.group()?;
        let is_waiting = group.phase() == RolloutPhase::Progressing && !self.is_workload_updating();
        (is_waiting && self.is_undone()).then_some(group.target)
    }

    /// Returns whether the group has too many Pods for this member to apply edits.
    fn is_oversized(&self) -> bool {
        self.exceeds_limit() && (!self.is_large() || self.local.needs_peers)
    }

    /// Returns the error of the last request for the state, or else for the report.
    fn request_error(&self) -> Option<&RolloutError> {
        self.client.error().or(self.large.error())
    }

    fn latest(&self) -> Option<ConfigMapRevisionId> {
        self.local.latest.as_ref().map(ConfigMapRevision::id)
    }

    fn attempted(&self) -> Option<ConfigMapRevisionId> {
        self.state.attempt().map(Attempt::revision)
    }

    fn written(&self) -> Option<ConfigMapRevisionId> {
        self.local.written.as_ref().map(ConfigMapRevision::id)
    }

    fn is_alone(&self) -> bool {
        self.config.scope != Scope::Group
    }

    /// Returns whether this member has never changed its revision.
    fn is_first_attempt(&self) -> bool {
        self.attempt_spec().is_none_or(|it| it.number == 1)
    }

    /// Returns when the Pod began to have this readiness, if it still has it.
    fn readiness_since(&self, readiness: Readiness) -> Option<Duration> {
        let attempt = self.state.attempt()?;
        (attempt.readiness == readiness).then_some(attempt.readiness_since)
    }

    fn ready_since(&self) -> Option<Duration> {
        self.readiness_since(Readiness::Ready)
    }

    /// Returns the kind of the error that the service reports for the attempted revision.
    fn cause(&self) -> Option<Cause> {
        match self.progress()? {
            AttemptProgress::Error(cause, _) => Some(*cause),
            _ => None,
        }
    }

    /// Returns the group, unless the state is missing, forbidden or damaged.
    fn usable_group(&self) -> Option<&Group> {
        match self.client.watch() {
            Watch::Broken(_) => None,
            _ => self.group(),
        }
    }

    /// Returns the stable revision's Pod template, if this Pod has that template.
    fn stable_template(&self) -> Option<TemplateId> {
        let stable = self.group()?.stable_template?;
        (Some(stable.hash) == self.config.template_hash).then_some(stable.id)
    }

    /// Returns whether this may be one of many containers that keep exiting, whatever their revision is.
    fn may_be_crash_looping(&self) -> bool {
        self.has_restarted && self.history < ContainerHistory::StayedReady
    }

    /// Returns the progress of the attempted revision.
    fn progress(&self) -> Option<&AttemptProgress> {
        let (number, progress) = self.local.progress.as_ref()?;
        (*number == self.attempt_spec()?.number).then_some(progress)
    }

    fn row(&self) -> Option<&Row> {
        self.group()?.rows.get(&self.config.id)
    }

    /// Returns this member's row if the member may use its slot.
    fn slot(&self) -> Option<&Row> {
        if self.has_released() {
            return None;
        }
        self.row().filter(|row| row.slot.is_some())
    }

    fn is_available(&self) -> bool {
        self.is_alone() || self.roster.is_available(self.config.id)
    }

    /// Returns whether the Pod is known to be unavailable. Its endpoint does not change while the API server is down.
    fn is_seen_unready(&self) -> bool {
        !self.is_available() && *self.client.watch() != Watch::Disconnected
    }

    fn is_down(&self) -> bool {
        self.local.health != MemberHealth::Healthy || !self.is_available()
    }

    /// Returns the health before a change that begins now. A member that is down only for its previous change still works.
    fn current_health(&self) -> PriorHealth {
        let is_changing =
            self.disruption.protects_working_member() && self.local.health != MemberHealth::Failing;
        if is_changing || !self.is_down() {
            PriorHealth::Working
        } else if self.local.health == MemberHealth::Healthy {
            PriorHealth::Unready
        } else {
            PriorHealth::Unhealthy
        }
    }

    /// Returns whether the need may proceed now, with this member's slot or without one.
    fn permits(&self, need: Need) -> bool {
        self.disruption.permits(need, &self.facts())
    }

    fn is_canary(&self, group: &Group) -> bool {
        group.canary.is_some_and(|it| it.pod == self.config.id)
    }

    fn workload(&self) -> Option<&Workload> {
        match &self.owner {
            Some(Owner::Known(workload)) => Some(workload),
            _ => None,
        }
    }

    /// Returns whether the workload is replacing its Pods, or has not been read yet.
    fn is_workload_updating(&self) -> bool {
        self.owner.is_none() || self.workload_update().is_some()
    }

    fn workload_update(&self) -> Option<Update> {
        self.workload()?
            .unfinished_update(self.group(), self.roster.peers())
    }

    fn desired_replicas(&self) -> usize {
        self.workload().map_or(self.roster.size(), |it| it.replicas)
    }

    /// Returns whether another member of the newest Pod template is available without the target.
    fn has_working_peer(&self) -> bool {
        self.group().is_some_and(|group| {
            (self.peer_view_in(group))
                .any_available(|it| it.revision != group.target && self.is_newest(it.template))
        })
    }

    /// Returns whether another member is available, and its program has worked with the revision of this member.
    fn has_repaired_peer(&self) -> bool {
        self.peer_view().is_some_and(|others| {
            others.any_available(|it| {
                Some(it.revision) == self.attempted() && it.outcome.has_worked()
            })
        })
    }

    /// Returns whether any Pod of the group is available, including this one.
    fn has_available_pod(&self) -> bool {
        (self.peer_view()).is_some_and(|it| self.is_available() || it.has_available_pod())
    }

    /// Returns whether a Pod with this [`Row::template`] has the newest template. Outside an update, all Pods have it.
    fn is_newest(&self, template: Option<TemplateId>) -> bool {
        !self.is_workload_updating() || template == self.workload().map(|it| it.template)
    }
}
