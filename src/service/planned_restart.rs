//! Decides when a planned restart may begin, so that the members of a group do not restart together.
//!
//! With `rollout: canary`, a member needs a slot. Otherwise, the members do not communicate.
//! Each member derives the same order from the EndpointSlices, and counts the waves
//! from the time at which it first needed the restart. A wave begins when `restart-interval` has passed since the
//! previous wave and less than a full wave of other members is unavailable. A slow start therefore delays all later
//! waves and does not merge them.
//!
//! An edit that needs a restart is not written until the restart may begin. In the meantime, the program can still
//! reload the cluster state and renewed Secrets.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::status::Health;
use kubesup_lifecycle::{Event, Files, RestartPermit};
use kubesup_state::{ClusterState, Leader, Member};

use super::{Clocks, DrainMode, LogRecord, Service, Write};

/// The share of the members, in percent, that restart together to apply a change. A wave has at least one member.
///
/// The default `maxUnavailable` of a Deployment.
const WAVE_PERCENT: usize = 25;

/// The maximum time that a planned restart waits for unavailable members.
///
/// A member that never recovers must not block a change, which may be the fix.
/// At the limit, kubesup logs a warning and restarts the program.
const MAX_UNAVAILABLE_WAIT: Duration = Duration::from_secs(300);

/// The group from this member's point of view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Group {
    /// This member's wave, starting at 0.
    wave: u32,
    /// Whether a full wave of other members is unavailable.
    is_degraded: bool,
    /// Whether this member's endpoint is serving.
    is_serving: bool,
    /// Whether another member can serve the traffic and become the leader.
    has_ready_peer: bool,
}

impl Group {
    fn of(state: &ClusterState, leader: Option<&Leader>) -> Group {
        let id = state.pod.member_id();
        let me = state.members.get(id.as_str());
        let others = || {
            state
                .members
                .values()
                .filter(|member| *member.member_id != *id)
        };
        let peers = || others().filter(|member| !member.terminating);
        let is_available = |member: &&Arc<Member>| member.serving && !member.terminating;
        let wave_size = ((peers().count() + 1) * WAVE_PERCENT / 100).max(1);
        let own_key = me.map(|me| sort_key(me, leader));
        let earlier = peers().filter(|peer| Some(sort_key(peer, leader)) < own_key);
        Group {
            wave: u32::try_from(earlier.count() / wave_size).unwrap_or(u32::MAX),
            is_degraded: others().filter(|other| !is_available(other)).count() >= wave_size,
            is_serving: me.is_some_and(|me| me.serving),
            has_ready_peer: others().any(|other| is_available(&other)),
        }
    }
}

/// Returns the sort key of a member: by name, with the leader last.
fn sort_key<'m>(member: &'m Member, leader: Option<&Leader>) -> (bool, &'m str, &'m str) {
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

/// The progress of the waves since this member first needed the restart.
#[derive(Debug, Clone, Copy)]
struct Waves {
    since: Duration,
    /// The number of waves that have begun.
    begun: u32,
    /// The earliest time for the next wave.
    next_at: Duration,
}

impl Waves {
    fn new(now: Duration) -> Waves {
        Waves {
            since: now,
            begun: 0,
            next_at: now,
        }
    }

    fn decide(&mut self, group: Group, interval: Duration, now: Duration) -> WaveDecision {
        while !group.is_degraded && self.begun <= group.wave && self.next_at <= now {
            self.begun += 1;
            self.next_at = now.saturating_add(interval);
        }
        let scheduled = interval.saturating_mul(group.wave);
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

/// The state of the decision about a planned restart.
#[derive(Debug, Default)]
pub(super) struct RestartGate {
    /// The leader in the files on disk, and those files.
    rendered: (Option<Leader>, Arc<Files>),
    /// Whether the program has yet to apply a promotion or a new leader.
    leader_changed: bool,
    /// Whether an edit has been kept off the disk for this restart.
    holds_edit: bool,
    /// Whether the restart has asked the rollout for a slot.
    wants_slot: bool,
    waves: Option<Waves>,
    /// The group, cached with its inputs because its cost depends on the number of members.
    group: Option<(Arc<ClusterState>, Option<Leader>, Group)>,
    /// The last wait that was logged.
    logged: Option<&'static str>,
    due: Option<Duration>,
}

impl RestartGate {
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    pub(super) fn wants_slot(&self) -> bool {
        self.wants_slot
    }

    /// Records the files on disk. A new leader that changes no file does not affect a follower's program.
    fn observe_files(&mut self, leader: Option<&Leader>, files: &Arc<Files>) {
        let (known_leader, known_files) = &mut self.rendered;
        if known_leader.as_ref() != leader {
            self.leader_changed |=
                leader.is_some_and(|leader| leader.is_self || known_files != files);
            *known_leader = leader.cloned();
        }
        *known_files = Arc::clone(files);
    }

    fn group(&mut self, state: &Arc<ClusterState>) -> Group {
        let leader = &self.rendered.0;
        match &self.group {
            Some((known, known_leader, group))
                if Arc::ptr_eq(known, state) && known_leader == leader =>
            {
                *group
            }
            _ => {
                let group = Group::of(state, leader.as_ref());
                self.group = Some((Arc::clone(state), leader.clone(), group));
                group
            }
        }
    }

    /// Forgets the restart, because it has begun or is no longer needed.
    fn reset(&mut self) {
        *self = RestartGate {
            rendered: std::mem::take(&mut self.rendered),
            ..RestartGate::default()
        };
    }
}

impl Service {
    /// Permits the restart that the lifecycle wants, as soon as the group allows it.
    pub(super) fn gate_restart(&mut self, clocks: Clocks) {
        let gate = &mut self.restart_gate;
        gate.due = None;
        let Some(current) = self.current.service() else {
            return;
        };
        let rendered = &current.cluster_state;
        gate.observe_files(rendered.election.leader.as_ref(), self.current.on_disk());
        // The waves remain valid while a leader steps down.
        if self.leadership.is_demoting() {
            return;
        }
        let now = clocks.lifecycle.mono;
        let is_settled = self.applier.is_settled(now);
        gate.holds_edit = gate.holds_edit && (!is_settled || self.revisions.has_held());
        let wants_restart = self.lifecycle.wants_restart();
        if !wants_restart && !gate.holds_edit {
            let is_active = gate.leader_changed || gate.wants_slot || gate.waves.is_some();
            if is_active && is_settled && self.lifecycle.has_applied() {
                gate.reset();
            }
            return;
        }
        if self.is_stopping() || self.must_wait(now) {
            return;
        }
        if std::mem::take(&mut self.restart_gate.holds_edit) {
            self.revisions.revalidate();
            self.applier.wake();
        }
        if !wants_restart {
            return;
        }
        let permit = if !self
            .disrupts_group()
            .is_some_and(|group| group.has_ready_peer)
        {
            RestartPermit::Immediate
        } else if self.leadership.step_down_for_restart() {
            return;
        } else {
            RestartPermit::AfterDrain
        };
        self.restart_gate.reset();
        if let Some(rollout) = &mut self.rollout {
            rollout.restart_permitted();
        }
        self.feed(Event::RestartPermitted(permit), clocks);
    }

    /// Returns whether to keep an edit off the disk, because it needs a restart that may not begin yet.
    pub(super) fn holds_edit(&mut self, write: &Write, now: Duration) -> bool {
        let (files, environment) = (&write.revision.tracked, write.revision.environment.digest());
        let holds = !self.lifecycle.wants_restart()
            && self.lifecycle.would_restart(files, environment)
            && self.must_wait(now);
        self.restart_gate.holds_edit |= holds;
        holds
    }

    /// Returns the group if a restart would take an available member from it.
    fn disrupts_group(&mut self) -> Option<Group> {
        let rendered = self.current.service().map(|current| &current.cluster_state);
        let group = self
            .restart_gate
            .group(self.observed.state.as_ref().or(rendered)?);
        let is_healthy = matches!(self.lifecycle.status().health, Health::Ok | Health::Warning);
        let is_planned = !self.restart_gate.leader_changed && self.drains == DrainMode::Yes;
        (is_healthy && group.is_serving && is_planned).then_some(group)
    }

    /// Returns whether a restart must wait for other members.
    fn must_wait(&mut self, now: Duration) -> bool {
        let group = self.disrupts_group();
        group.is_some_and(|group| !self.is_restart_due(group, now))
    }

    /// Returns whether this member has a slot or its wave has begun. Otherwise, sets the timer and logs the reason.
    fn is_restart_due(&mut self, group: Group, now: Duration) -> bool {
        if let Some(has_slot) = self.request_slot(now) {
            const WAITING: &str = "restart is waiting for a rollout slot";
            self.restart_gate.wants_slot = true;
            if !has_slot && self.restart_gate.logged.replace(WAITING) != Some(WAITING) {
                self.log(LogRecord::info(WAITING));
            }
            return has_slot;
        }
        let gate = &mut self.restart_gate;
        let interval = self.current.settings().restart_interval;
        let decision = gate
            .waves
            .get_or_insert(Waves::new(now))
            .decide(group, interval, now);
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
            gate.due = Some(until);
        }
        if gate.logged.replace(text) != Some(text) {
            self.log(line(text).with("wave", group.wave.saturating_add(1)));
        }
        decision == WaveDecision::Overdue
    }
}
