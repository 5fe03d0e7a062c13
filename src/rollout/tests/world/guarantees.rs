//! Checks the guarantees. It judges what the programs experience, and not what the members believe.

use std::collections::BTreeMap;
use std::time::Duration;

use super::pod::{Container, Pod};
use super::service::Disruption;
use super::{Access, Change, Edit, Reload, Setup, World};
use crate::tests::{SETTINGS, secs};
use crate::{Group, Health, Permission, Phase, Progress, Secrets, Stage, State};

/// The time after the last change within which the group must come to rest.
const SETTLING: Duration = secs(2400);

/// The time after the last change at which a simulation ends.
const HORIZON: Duration = secs(3600);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Guarantee {
    /// At most `rollout-max-unavailable` working programs are disrupted at the same time.
    Budget,
    /// A planned restart leaves enough members available, unless it has waited for `rollout-timeout`.
    Floor,
    /// Each attempt of a bad edit reaches one working program.
    OneCanary,
    /// No healthy member applies an edit during the workload's update.
    NoEditDuringUpdate,
    /// A bad edit never becomes stable.
    StableWorks,
    /// A member with a stable own copy never loads a forged revision.
    NoForgery,
    /// The target never returns to an earlier edit.
    EditOrder,
    /// In the end, the gate succeeds only if every available Pod has loaded the latest edit.
    TrueSuccess,
    /// A good edit fails only if a fault hits a program.
    NoFalseFailure,
    /// In the end, all Pods work if they would with a rolling update, or if the stable revision works.
    Recovers,
    /// In the end, the edit is complete or rolled back, and no restart is waiting.
    Converges,
    /// In the end, the members send no requests, unless containers keep restarting or a failed edit needs retries.
    Idle,
}

/// The facts about the past that the guarantees depend on.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Monitor {
    violation: Option<Guarantee>,
    changed_at: Duration,
    requested_at: Duration,
    /// The time until which a member may act on an outdated view of the workload or of its peers.
    stale_until: Duration,
    /// The number of Pods that were available, or unavailable only for a planned restart.
    available: usize,
    /// How many more working members may apply each bad edit.
    canaries: BTreeMap<Edit, u8>,
    /// The edits since the one that is the target.
    pending: Vec<Edit>,
    /// The lowest and the highest desired number of replicas.
    replicas: (usize, usize),
    /// Whether a command or a fault has suspended the protection against a bad edit.
    is_unguarded: bool,
    /// Whether a fault has hit a program, so that a good edit can fail.
    has_program_fault: bool,
}

impl Monitor {
    pub fn new(setup: Setup) -> Monitor {
        Monitor {
            violation: None,
            changed_at: Duration::ZERO,
            requested_at: Duration::ZERO,
            stale_until: Duration::ZERO,
            available: 0,
            canaries: BTreeMap::new(),
            pending: vec![Edit::Old],
            replicas: (setup.replicas, setup.replicas),
            is_unguarded: false,
            has_program_fault: false,
        }
    }
}

impl World {
    pub fn violation(&self) -> Option<Guarantee> {
        self.monitor.violation
    }

    fn require(&mut self, guarantee: Guarantee, holds: bool) {
        if !holds && self.monitor.violation.is_none() {
            self.log
                .record(self.now, 0, format_args!("VIOLATION {guarantee:?}"));
            self.monitor.violation = Some(guarantee);
        }
    }

    pub(super) fn allow_stale_views(&mut self, seconds: u64) {
        let until = self.now + secs(seconds) + self.setup.latency * 12;
        self.monitor.stale_until = self.monitor.stale_until.max(until);
    }

    pub(super) fn track_change(&mut self, change: Change) {
        self.monitor.changed_at = self.now;
        match change {
            Change::Promote | Change::Forge => self.monitor.is_unguarded = true,
            Change::Scale(replicas) => {
                let (low, high) = self.monitor.replicas;
                self.monitor.replicas = (low.min(replicas.into()), high.max(replicas.into()));
                self.allow_stale_views(1);
            }
            Change::Outage(_)
            | Change::BadSecret
            | Change::Obsolete(_)
            | Change::Overload(_)
            | Change::Crash(_)
            | Change::Exit(_)
            | Change::Break(_)
            | Change::CrashLoop(_) => self.monitor.has_program_fault = true,
            Change::Reset => {
                // The slots are lost.
                for container in self.pods.iter_mut().filter_map(|it| it.container.as_mut()) {
                    container.is_disrupted = false;
                }
            }
            Change::Access(Access::ReadOnly, _) => {
                // The canary cannot report its failure, and the other members see only that its role expires.
                self.allow_another_canary();
                self.allow_stale_views(13);
            }
            Change::Secret if self.setup.budget.of(self.monitor.replicas.1) > 1 => {
                // The restarts of other members can hide the canary's failure until its role expires.
                self.allow_another_canary();
            }
            Change::Edit(_) | Change::Secret | Change::Retry => {}
            _ => self.allow_stale_views(13),
        }
    }

    pub(super) fn track_edit(&mut self, edit: Edit) {
        self.monitor.pending.push(edit);
    }

    /// Records that a container exits. The exit can fail a later edit than the one that caused it.
    pub(super) fn track_exit(&mut self, index: usize) {
        if self.pods[index].loaded() != Some(self.latest()) {
            self.monitor.has_program_fault = true;
        }
    }

    pub(super) fn track_request(&mut self) {
        self.monitor.requested_at = self.now;
    }

    pub(super) fn track_availability(&mut self) {
        let is_counted = |(_, pod): &(_, &Pod)| pod.is_available() || is_disrupted(pod);
        let available = self.active().filter(is_counted).count();
        if available != std::mem::replace(&mut self.monitor.available, available) {
            self.allow_stale_views(1);
        }
        if self.log.is_enabled() {
            let working = self.working().count();
            self.log.fewest_working = Some(working.min(self.log.fewest_working.unwrap_or(working)));
        }
    }

    pub(super) fn track_container(&mut self, index: usize) {
        let now = self.now;
        let container = self.container(index);
        let (member, service) = (&container.member, &container.service);
        if let (Some(group), Some(permission)) = (member.group(), member.permission())
            && group.stable == permission.config_maps.revision()
            && service.has_been_healthy
            && Edit::of(group.stable) != Edit::Forged
        {
            container.has_stable_copy = true;
        }
        let is_applying = matches!(service.attempt, Some((.., Progress::Applying)));
        let has_recovered =
            service.health == Health::Healthy && !is_applying && !service.is_draining();
        if has_recovered || service.health == Health::Failing {
            container.is_disrupted = false;
        }
        if has_recovered && !service.wants_restart() {
            container.is_returning = false;
        }
        let since = container.wants_restart_since.unwrap_or(now);
        container.wants_restart_since =
            (service.wants_restart() || service.secrets != Secrets::Settled).then_some(since);
    }

    fn allow_another_canary(&mut self) {
        let latest = self.latest();
        *self.monitor.canaries.entry(latest).or_default() += 1;
    }

    /// Permits another canary, because this Pod's result is lost.
    pub(super) fn allow_replacement_canary(&mut self, index: usize) {
        let group = self.state.group.as_ref();
        if let Some(group) = group
            && group.canary.map(|it| it.pod) == Some(super::pod::pod_id(index))
        {
            let target = Edit::of(group.target);
            *self.monitor.canaries.entry(target).or_default() += 1;
        }
    }

    pub(super) fn check_selection(&mut self, index: usize, permission: &Permission) {
        let edit = Edit::of(permission.config_maps.revision());
        self.log
            .record(self.now, index, format_args!("selects {edit:?}"));
        self.log.selections.push((index, edit));
        let pod = &self.pods[index];
        let container = pod.container.as_ref().unwrap();
        let is_return = container.member.own_copy() == Some(&permission.config_maps)
            || edit != self.edits[pod.template.name]
            || Some(edit) == pod.loaded();
        let is_working = container.service.health == Health::Healthy && pod.is_available();
        let is_forgery = edit == Edit::Forged && container.has_stable_copy;
        let has_failed = matches!(container.service.attempt, Some((.., Progress::Failed(..))));
        self.container(index).is_returning = is_return && has_failed;
        self.require(Guarantee::NoForgery, !is_forgery);
        if is_working && !is_return && !self.monitor.is_unguarded {
            let is_known = self.spec.is_readable && self.monitor.stale_until < self.now;
            let is_updating = is_known && self.is_updating();
            self.require(Guarantee::NoEditDuringUpdate, !is_updating);
        }
    }

    /// Checks that a healthy program may be reloaded or restarted.
    pub(super) fn check_disruption(&mut self, index: usize, disruption: Disruption) {
        let pod = &self.pods[index];
        let container = pod.container.as_ref().unwrap();
        if disruption == Disruption::Restart {
            self.log.restarts.push(index);
        }
        if !pod.is_available() || !self.works(pod) || self.monitor.is_unguarded {
            return;
        }
        let since = container.wants_restart_since.unwrap_or(self.now);
        let is_overdue = since + SETTINGS.timeout <= self.now;
        let edit = container.service.files.unwrap();
        let is_own_copy = container
            .member
            .own_copy()
            .is_some_and(|own| Edit::of(own.revision()) == edit);
        if !is_own_copy && (pod.loaded() != Some(edit) || disruption == Disruption::Reload) {
            self.check_canary(edit);
        }
        if is_overdue || self.container(index).is_returning {
            return;
        }
        self.container(index).is_disrupted = true;
        let budget = self.setup.budget.of(self.monitor.replicas.1);
        let disrupted = self.active().filter(|(_, pod)| is_disrupted(pod)).count();
        self.require(Guarantee::Budget, disrupted <= budget);
        let is_known = self.spec.is_readable && self.monitor.stale_until < self.now;
        // Until `minReadySeconds` have passed, the member still has the slot of its previous change.
        let (_, loaded_at) = self.container(index).service.loaded().unwrap();
        let is_settled = loaded_at + secs(self.setup.min_ready_seconds) <= self.now;
        if disruption == Disruption::Restart && is_known && is_settled {
            let is_serving = |(_, pod): &(_, &Pod)| {
                pod.is_available()
                    && !pod
                        .service()
                        .is_some_and(super::service::Service::is_draining)
            };
            let remaining = self.active().filter(is_serving).count();
            self.require(Guarantee::Floor, remaining + budget >= self.spec.replicas);
        }
    }

    fn check_canary(&mut self, edit: Edit) {
        if edit.is_bad() && !self.is_unconfirmed(edit) {
            let allowed = self.monitor.canaries.entry(edit).or_default();
            let holds = *allowed > 0;
            *allowed = allowed.saturating_sub(1);
            self.require(Guarantee::OneCanary, holds);
        }
    }

    /// Returns whether the programs ignore the edit without saying so. It then reaches them all, and harms none.
    fn is_unconfirmed(&self, edit: Edit) -> bool {
        edit == Edit::Typo && self.setup.reload == Reload::Signal
    }

    pub(super) fn check_write(&mut self, previous: &State) {
        let state = self.state.clone();
        let Some(group) = &state.group else {
            return;
        };
        let (target, stable) = (Edit::of(group.target), Edit::of(group.stable));
        let previous = previous.group.as_ref();
        let previous = previous.filter(|it| it.config_maps == group.config_maps);
        let is_same_attempt = previous.is_some_and(|it| {
            (it.target, it.template) == (group.target, group.template)
                && (it.failure().is_none() || group.failure().is_some())
        });
        if !is_same_attempt {
            *self.monitor.canaries.entry(target).or_default() += 1;
        }
        if previous.is_some_and(|it| it.target != group.target) && self.spec.template.name == 0 {
            let position = self.monitor.pending.iter().position(|it| *it == target);
            self.require(Guarantee::EditOrder, position.is_some());
            self.monitor.pending.drain(..position.unwrap_or(0));
        }
        // A new group has no other revision than the one with which its first member became healthy.
        if previous.is_some_and(|it| it.stable != group.stable) {
            // New Pods must match the other Pods, even if those have not passed a window yet.
            let mut rows = group.rows.values();
            let was_started =
                stable != target && rows.all(|row| row.is_own_copy || row.revision == group.target);
            let is_excused =
                self.monitor.is_unguarded || (was_started && stable == Edit::OutOfMemory);
            self.require(Guarantee::StableWorks, !stable.is_bad() || is_excused);
        }
    }

    /// Returns whether a guarantee is violated, or the group has had enough time to come to rest.
    pub fn has_ended(&self) -> bool {
        self.violation().is_some()
            || (self.scheduled.is_empty()
                && self.next_tasks().0 > self.monitor.changed_at + HORIZON)
    }

    /// Returns whether a new Pod works with the edit indefinitely.
    fn is_good(&self, edit: Edit) -> bool {
        self.spec.template.image.accepts(edit)
            && edit < Edit::SlowlyHarmful
            && !self.has_bad_secret
            && !self.obsolete.contains(&edit)
            && !self.overloaded.contains(&edit)
    }

    /// Returns whether only a new container can load the edit.
    fn needs_start(&self, edit: Edit) -> bool {
        self.setup.reload == Reload::None
            || (edit == Edit::StartOnly && self.setup.reload != Reload::Restart)
    }

    /// Returns whether the Pods must work again although the latest edit is bad.
    fn must_roll_back(&self, group: &Group) -> bool {
        let containers = || self.active().map(|(_, pod)| pod.container.as_ref());
        let has_run_stable = |it: Option<&Container>| it.is_some_and(|it| it.has_stable_copy);
        // A container that started with the edit is in the same position as after a rolling update.
        let must_fail = if self.spec.template.image.accepts(self.latest())
            || self.runs_out_of_memory(self.latest())
        {
            containers().all(has_run_stable)
        } else {
            containers().any(has_run_stable)
        };
        let has_good_copy = |pod: &Pod| {
            let container = pod.container.as_ref();
            let own = container.map_or(pod.cache.1.as_ref(), |it| it.member.own_copy());
            match own {
                Some(own) if own.revision() != group.target || has_run_stable(container) => {
                    self.is_good(Edit::of(own.revision()))
                }
                _ => true,
            }
        };
        // Without a confirmation, nothing shows that an edit is bad until a container starts with it.
        let must_fail = must_fail && !self.is_unconfirmed(self.latest());
        (group.failure().is_some() || must_fail)
            && !self.needs_start(Edit::of(group.stable))
            && !self.is_updating()
            && !matches!(group.stage, Stage::Promoted | Stage::Delivered)
            && group.snapshot_size.is_some()
            && Edit::of(group.stable) != Edit::Forged
            && self.is_good(Edit::of(group.stable))
            && self.active().all(|(_, pod)| has_good_copy(pod))
    }

    /// Returns the guarantee that is violated, including those that apply only at the end.
    pub fn verdict(&self) -> Option<Guarantee> {
        if self.violation().is_some() || !self.has_ended() || self.access != Access::Full {
            return self.violation();
        }
        let is_stale =
            |(_, pod): (_, &Pod)| pod.is_available() && pod.loaded() != Some(self.latest());
        if self.gate() == Phase::Complete && self.active().any(is_stale) {
            return Some(Guarantee::TrueSuccess);
        }
        let pods = || self.active().map(|it| it.1).filter(|pod| !pod.is_broken);
        let current = || pods().filter(|pod| pod.template == self.spec.template);
        let group = self.state.group.as_ref();
        let name = self.spec.template.name;
        let group = group.filter(|it| it.config_maps == [super::NAMES[name]]);
        let has_failed = group.is_some_and(|it| it.failure().is_some());
        // A failed edit is retried only while no Pod is available without it. With a TCP probe, unhealthy Pods are.
        let has_alternative =
            current().any(|pod| pod.is_available() && pod.loaded() != Some(self.latest()));
        // A container that runs out of memory is healthy until it exits, so it never retries either.
        let exits_later = |pod: &Pod| {
            pod.last_files
                .is_some_and(|edit| self.runs_out_of_memory(edit))
        };
        let is_retried = !has_alternative && !current().any(exits_later);
        if self.summary().waiting == Some(crate::Wait::Undone) {
            // As after a rolling update, the old Pods never receive the edit.
            return None;
        }
        let needs_start = self.needs_start(self.latest());
        let must_apply = self.is_good(self.latest()) && !needs_start && (!has_failed || is_retried);
        if !must_apply && !group.is_some_and(|it| self.must_roll_back(it)) {
            return None;
        }
        if !current().all(|pod| pod.is_available() && self.works(pod)) {
            return Some(Guarantee::Recovers);
        }
        if current().count() == 0 {
            return None;
        }
        let is_busy =
            (has_failed && !has_alternative) || self.active().any(|(_, pod)| pod.is_crashing);
        if self.monitor.requested_at > self.monitor.changed_at + SETTLING && !is_busy {
            return Some(Guarantee::Idle);
        }
        if self.is_updating() {
            return None;
        }
        let is_excused =
            self.monitor.has_program_fault || self.monitor.is_unguarded || !self.spec.is_readable;
        if has_failed && self.is_good(self.latest()) && !needs_start && !is_excused {
            return Some(Guarantee::NoFalseFailure);
        }
        let has_broken_pod = pods().count() < self.active().count();
        let is_done = |pod: &Pod| {
            let service = pod.service().unwrap();
            let has_latest = service.files == Some(self.latest());
            !service.wants_restart() && (has_latest != has_failed || self.monitor.is_unguarded)
        };
        // An edit that needs a restart waits for unavailable members.
        let may_wait = has_broken_pod && self.setup.reload != Reload::Confirming;
        let has_outcome = self.gate() != Phase::Progressing || has_broken_pod;
        (!(may_wait || has_outcome && pods().all(is_done))).then_some(Guarantee::Converges)
    }
}

fn is_disrupted(pod: &Pod) -> bool {
    pod.container.as_ref().is_some_and(|it| it.is_disrupted)
}
