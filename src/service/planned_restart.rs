//! Decides when a planned restart may begin, so that the members of a group do not restart together.
//!
//! With `rollout: canary`, a member needs a slot. Otherwise, the members do not communicate.
//! Each member derives the same order from the EndpointSlices, and counts the waves
//! from the time at which it first needed the restart. A wave begins when an interval has passed since the
//! previous wave and less than a full wave of other members is unavailable. A slow start therefore delays all later
//! waves and does not merge them. A member that has restarted keeps counting, and begins its next restart only after
//! the last wave.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::status::Condition;
use kubesup_lifecycle::{Lifecycle, RestartPermit};
use kubesup_state::{ClusterState, Leader, ObservedState, ServiceMember};

use crate::configuration::{Configuration, RestartTurn};
use crate::leadership::Leadership;
use crate::rollout::Rollout;
use crate::{DrainMode, LogRecord, Output};

/// The share of the members, in percent, that restart together to apply a change. A wave has at least one member.
///
/// The default `maxUnavailable` of a Deployment.
const WAVE_PERCENT: usize = 25;

/// The minimum time between two waves. A slower program needs a readiness probe, for which the next wave waits.
const MIN_WAVE_INTERVAL: Duration = Duration::from_secs(15);

/// The maximum time that a planned restart waits for unavailable members.
///
/// A member that never recovers must not block a change, which may be the fix.
/// At the limit, kubesup logs a warning and restarts the program.
const MAX_UNAVAILABLE_WAIT: Duration = Duration::from_secs(300);

/// The time that a verdict of the kubelet needs to reach the other members, which also see a change at different times.
///
/// Both delays usually take less than two seconds.
const VISIBILITY_DELAY: Duration = Duration::from_secs(10);

/// The group from this member's point of view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct WavePosition {
    /// This member's wave, starting at 0.
    wave: u32,
    /// The number of waves.
    wave_count: u32,
    /// Whether a full wave of members is unavailable.
    is_degraded: bool,
    /// Whether this member's endpoint is serving.
    is_serving: bool,
    /// Whether another member can serve the traffic and become the leader.
    has_ready_peer: bool,
}

impl WavePosition {
    fn of(state: &ClusterState, leader: Option<&Leader>) -> WavePosition {
        let id = state.pod.member_id();
        let me = state.members.get(id.as_str());
        let others = || {
            state
                .members
                .values()
                .filter(|member| *member.member_id != *id)
        };
        let peers = || others().filter(|member| !member.terminating);
        let is_available = |member: &&Arc<ServiceMember>| member.serving && !member.terminating;
        let wave_size = ((peers().count() + 1) * WAVE_PERCENT / 100).max(1);
        let own_key = me.map(|me| sort_key(me, leader));
        let earlier = peers().filter(|peer| Some(sort_key(peer, leader)) < own_key);
        WavePosition {
            wave: u32::try_from(earlier.count() / wave_size).unwrap_or(u32::MAX),
            wave_count: u32::try_from(peers().count() / wave_size + 1).unwrap_or(u32::MAX),
            is_degraded: state
                .members
                .values()
                .filter(|it| !is_available(it))
                .count()
                >= wave_size,
            is_serving: me.is_some_and(|me| me.serving),
            // A group that is too large to list has other members.
            has_ready_peer: state.omits_peers || others().any(|other| is_available(&other)),
        }
    }
}

/// Returns the sort key of a member: by name, with the leader last.
fn sort_key<'m>(member: &'m ServiceMember, leader: Option<&Leader>) -> (bool, &'m str, &'m str) {
    let is_leader = leader.is_some_and(|leader| *leader.member_id == *member.member_id);
    let names = member.names.unpack();
    (
        is_leader,
        names.pod_name.unwrap_or(names.hostname),
        &member.member_id,
    )
}

/// Whether this member may restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WaveDecision {
    Now,
    /// This member may restart only because the wait for unavailable members timed out.
    Overdue,
    /// This member waits until this time, or until the group changes.
    Wait(Duration),
}

/// The durations that determine when a wave begins.
#[derive(Debug, Clone, Copy)]
struct WaveTiming {
    /// The shortest time between two waves.
    interval: Duration,
    /// How long a program can take to exit.
    stop_timeout: Duration,
}

/// The progress of the waves since this member first needed the restart.
#[derive(Debug, Clone, Copy)]
struct WaveProgress {
    since: Duration,
    /// The number of waves that have begun.
    begun: u32,
    /// The earliest time for the next wave.
    next_at: Duration,
}

impl WaveProgress {
    fn new(now: Duration) -> WaveProgress {
        WaveProgress {
            since: now,
            begun: 0,
            next_at: now,
        }
    }

    fn decide(&mut self, group: WavePosition, timing: WaveTiming, now: Duration) -> WaveDecision {
        let WaveTiming {
            interval,
            stop_timeout,
        } = timing;
        while !group.is_degraded && self.begun <= group.wave && self.next_at <= now {
            self.begun += 1;
            self.next_at = now.saturating_add(interval);
        }
        // A member of an earlier wave is unavailable for as long as its previous program is stopping.
        let scheduled = interval.max(stop_timeout).saturating_mul(group.wave);
        let deadline = scheduled.saturating_add(self.since + MAX_UNAVAILABLE_WAIT);
        if !group.is_degraded && self.begun > group.wave {
            WaveDecision::Now
        } else if deadline <= now {
            WaveDecision::Overdue
        } else if group.is_degraded {
            WaveDecision::Wait(deadline)
        } else {
            WaveDecision::Wait(self.next_at.min(deadline))
        }
    }
}

/// The components that a decision depends on.
#[derive(Debug)]
pub(super) struct Situation<'a> {
    pub(super) now: Duration,
    pub(super) is_stopping: bool,
    pub(super) drains: DrainMode,
    pub(super) observed: &'a ObservedState,
    pub(super) configuration: &'a Configuration,
    pub(super) program: &'a Lifecycle,
    pub(super) leadership: &'a Leadership,
    /// The rollout, which provides slots.
    pub(super) rollout: &'a mut Rollout,
    pub(super) outputs: &'a mut Vec<Output>,
}

impl Situation<'_> {
    fn wave_timing(&self) -> WaveTiming {
        WaveTiming {
            interval: self.wave_interval(),
            stop_timeout: self.program.stop_timeout(),
        }
    }

    /// Returns the time between two waves. The endpoints must be able to show one wave before the next begins.
    fn wave_interval(&self) -> Duration {
        let settings = self.configuration.settings();
        let Some(pod) = &self.observed.pod else {
            return MIN_WAVE_INTERVAL;
        };
        let Some(probe) = pod.container.probes.readiness else {
            return MIN_WAVE_INTERVAL;
        };
        let mut delay = probe.time_to_fail + VISIBILITY_DELAY;
        if probe.tests_program(settings.listen_http) {
            // Such a probe passes until the program has stopped.
            delay += Duration::from_secs(u64::try_from(pod.grace_seconds).unwrap_or_default());
        }
        delay.max(MIN_WAVE_INTERVAL)
    }

    /// Warns if this Pod's workload can have other replicas that kubesup cannot see.
    fn warn_without_service(&mut self) {
        let has_owner = self
            .observed
            .pod
            .as_ref()
            .is_some_and(|pod| pod.owner.is_some());
        if has_owner
            && self.drains == DrainMode::Yes
            && self.configuration.settings().service.is_none()
        {
            let line = LogRecord::warn("restarting without waiting for other replicas");
            let hint = "set the annotation kubesup.dev/service to a Service that selects them";
            self.outputs.push(Output::Log(line.with("hint", hint)));
        }
    }
}

/// The next step of a planned restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GateAction {
    Nothing,
    /// The restart that asked for a slot is no longer needed.
    Canceled,
    /// The edit that is kept off the disk may be written.
    ReleaseEdit,
    /// The restart may begin once this member has stepped down.
    StepDown,
    Restart(RestartPermit),
}

/// The state of the decision about a planned restart.
#[derive(Debug, Default)]
pub(super) struct RestartGate {
    /// Whether the program has yet to apply a promotion or a new leader. Such a restart never waits.
    leader_changed: bool,
    /// Whether the restart has asked the rollout for a slot.
    wants_slot: bool,
    waves: Option<WaveProgress>,
    /// The waves of this member's previous restart, until the other members have had their turns.
    previous_waves: Option<WaveProgress>,
    /// The group, cached with its inputs because its cost depends on the number of members.
    group: Option<(Arc<ClusterState>, Option<Leader>, WavePosition)>,
    /// Why the restart cannot begin now.
    wait: Option<&'static str>,
    /// The last wait that was logged.
    logged: Option<&'static str>,
    due: Option<Duration>,
}

impl RestartGate {
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    /// Returns why a planned restart is waiting for other members.
    pub(super) fn wait(&self) -> Option<&'static str> {
        self.wait
    }

    pub(super) fn wants_slot(&self) -> bool {
        self.wants_slot
    }

    /// Records that the files on disk have a new leader.
    pub(super) fn leader_changed(&mut self) {
        self.leader_changed = true;
    }

    /// Returns the next step of the restart that the program or a blocked edit needs.
    pub(super) fn advance(&mut self, situation: &mut Situation<'_>) -> GateAction {
        self.wait = None;
        self.due = self.follow_previous_waves(situation);
        // The waves remain valid while a leader steps down.
        if situation.leadership.is_demoting() {
            return GateAction::Nothing;
        }
        let holds_edit = situation.configuration.awaits_restart();
        if !holds_edit && !situation.program.wants_restart() {
            return self.forget(situation);
        }
        // The program has applied the new leader, and the edit must still wait for its turn.
        self.leader_changed &= !situation.program.has_loaded();
        if situation.is_stopping || !self.may_begin(situation) {
            return GateAction::Nothing;
        }
        if holds_edit && !self.drains_early(situation) {
            return GateAction::ReleaseEdit;
        }
        if self.is_failing_leader(situation) {
            return GateAction::StepDown;
        }
        let group = self.disrupted_group(situation);
        let permit = if !group.is_some_and(|group| group.has_ready_peer) {
            RestartPermit::Immediate
        } else if situation.leadership.leader_term().is_some() {
            return GateAction::StepDown;
        } else {
            RestartPermit::AfterDrain
        };
        situation.warn_without_service();
        self.previous_waves = self.previous_waves.or(self.waves);
        self.reset();
        GateAction::Restart(permit)
    }

    /// Returns whether this member is a leader with peers, and has stopped working. A program that hangs would keep the
    /// Lease for its whole shutdown timeout.
    fn is_failing_leader(&mut self, situation: &Situation<'_>) -> bool {
        situation.leadership.leader_term().is_some()
            && !self.leader_changed
            && matches!(situation.program.condition(), Condition::Failing(_))
            && self
                .group(situation)
                .is_some_and(|group| group.wave_count > 1)
    }

    fn reset(&mut self) {
        *self = RestartGate {
            previous_waves: self.previous_waves,
            due: self.due,
            ..RestartGate::default()
        };
    }

    /// Counts the waves that follow this member's restart. Returns when the next one is due.
    fn follow_previous_waves(&mut self, situation: &Situation<'_>) -> Option<Duration> {
        let mut waves = self.previous_waves.take()?;
        let mut group = self.group(situation).filter(|group| group.wave_count > 1)?;
        group.wave = group.wave_count;
        let WaveDecision::Wait(until) = waves.decide(group, situation.wave_timing(), situation.now)
        else {
            return None;
        };
        self.previous_waves = Some(waves);
        Some(until)
    }

    /// Forgets a restart that is no longer needed, unless a running update may need it again.
    fn forget(&mut self, situation: &Situation<'_>) -> GateAction {
        let is_active = self.leader_changed || self.wants_slot || self.waves.is_some();
        if !is_active || !situation.configuration.is_settled(situation.now) {
            return GateAction::Nothing;
        }
        let wanted_slot = std::mem::take(&mut self.wants_slot);
        if situation.program.has_loaded() {
            self.reset();
        }
        if wanted_slot {
            GateAction::Canceled
        } else {
            GateAction::Nothing
        }
    }

    /// Returns whether an edit that needs a restart may be written.
    pub(super) fn turn(&mut self, situation: &mut Situation<'_>) -> RestartTurn {
        if self.may_begin(situation) && !self.drains_early(situation) {
            RestartTurn::Now
        } else {
            RestartTurn::Wait
        }
    }

    /// Returns whether a drain must precede the write. A leader writes first, because its demotion can be the restart.
    fn drains_early(&mut self, situation: &Situation<'_>) -> bool {
        let group = self.disrupted_group(situation);
        situation.program.may_drain_early()
            && situation.leadership.leader_term().is_none()
            && group.is_some_and(|group| group.has_ready_peer)
    }

    /// Returns whether the next step of a restart may begin. Otherwise, sets the timer and logs the reason.
    fn may_begin(&mut self, situation: &mut Situation<'_>) -> bool {
        if let Some(end) = situation.program.early_drain_end() {
            self.due = (situation.now < end).then_some(end);
            return self.due.is_none();
        }
        if self.leader_changed && situation.program.wants_restart() {
            return true;
        }
        // A member that looks unhealthy can still be part of a quorum, so it needs a slot too.
        if let Some(has_slot) = situation
            .rollout
            .request_slot(situation.now, situation.outputs)
        {
            const WAITING: &str = "restart is waiting for a rollout slot";
            self.wants_slot = true;
            self.wait = (!has_slot).then_some(WAITING);
            if !has_slot && self.logged.replace(WAITING) != Some(WAITING) {
                situation
                    .outputs
                    .push(Output::Log(LogRecord::info(WAITING)));
            }
            return has_slot;
        }
        match self.disrupted_group(situation) {
            Some(group) => self.has_wave_begun(group, situation),
            None => true,
        }
    }

    /// Returns the group if a restart would take an available member from it.
    fn disrupted_group(&mut self, situation: &Situation<'_>) -> Option<WavePosition> {
        let is_healthy = situation.program.status().health.is_passing();
        if !is_healthy || self.leader_changed || situation.drains == DrainMode::No {
            return None;
        }
        self.group(situation).filter(|group| group.is_serving)
    }

    fn group(&mut self, situation: &Situation<'_>) -> Option<WavePosition> {
        let rendered = &situation.configuration.current()?.cluster_state;
        let state = situation.observed.state.as_ref().unwrap_or(rendered);
        let leader = &rendered.election.leader;
        let group = match &self.group {
            Some((known, known_leader, group))
                if Arc::ptr_eq(known, state) && known_leader == leader =>
            {
                *group
            }
            _ => {
                let group = WavePosition::of(state, leader.as_ref());
                self.group = Some((Arc::clone(state), leader.clone(), group));
                group
            }
        };
        Some(group)
    }

    fn has_wave_begun(&mut self, group: WavePosition, situation: &mut Situation<'_>) -> bool {
        let decision = if let Some(until) = self.follow_previous_waves(situation) {
            WaveDecision::Wait(until)
        } else {
            let waves = self.waves.get_or_insert(WaveProgress::new(situation.now));
            waves.decide(group, situation.wave_timing(), situation.now)
        };
        let (line, text): (fn(&'static str) -> LogRecord, _) = match decision {
            WaveDecision::Now => return true,
            WaveDecision::Overdue => (
                LogRecord::warn,
                "timed out waiting for unavailable members, restarting anyway",
            ),
            WaveDecision::Wait(_) if group.is_degraded => (
                LogRecord::info,
                "restart is waiting for unavailable members",
            ),
            WaveDecision::Wait(_) => (LogRecord::info, "restart is waiting for this member's wave"),
        };
        if let WaveDecision::Wait(until) = decision {
            self.due = Some(until);
            self.wait = Some(text);
        }
        if self.logged.replace(text) != Some(text) {
            let line = line(text).with("wave", group.wave.saturating_add(1));
            situation.outputs.push(Output::Log(line));
        }
        decision == WaveDecision::Overdue
    }
}
