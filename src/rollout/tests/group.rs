//! Simulates a group: real [`Member`]s, their services, and the API server. It also checks the guarantees.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use super::{SETTINGS, snapshot};
use crate::member::Safeguard;
use crate::*;

/// The content of the ConfigMaps, named after its effect on a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Edit {
    Initial,
    Good,
    Other,
    Huge,
    Rejected,
    Unhealthy,
    KillsContainer,
    KillsPod,
}

static SNAPSHOTS: LazyLock<Vec<(Edit, ConfigMapSnapshot)>> = LazyLock::new(|| {
    use Edit::*;
    let small = [
        Initial,
        Good,
        Other,
        Rejected,
        Unhealthy,
        KillsContainer,
        KillsPod,
    ];
    let small = small.map(|edit| (edit, snapshot(&format!("{edit:?}"))));
    let huge = (Huge, snapshot(&"x".repeat(MAX_SNAPSHOT_BYTES)));
    small.into_iter().chain([huge]).collect()
});

impl Edit {
    pub fn of(revision: SnapshotId) -> Edit {
        SNAPSHOTS
            .iter()
            .find(|(_, snapshot)| snapshot.revision() == revision)
            .unwrap()
            .0
    }

    pub fn snapshot(self) -> ConfigMapSnapshot {
        SNAPSHOTS
            .iter()
            .find(|(edit, _)| *edit == self)
            .unwrap()
            .1
            .clone()
    }

    fn is_bad(self) -> bool {
        self >= Edit::Rejected
    }
}

/// The six guarantees.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Guarantee {
    OneCanary,
    Budget,
    EditOrder,
    VerifiedStable,
    ReachesGoal,
    Idle,
}

/// A part of the design that is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Flaw {
    NoPrecondition,
    CachedRead,
    Without(Safeguard),
}

/// A disturbance. It can happen at any time, and to any Pod if it affects one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Fault {
    /// The container restarts. Its last write may still take effect.
    Crash,
    /// A request reports an error. A write takes effect later.
    Lose,
    /// The Pod is deleted.
    Delete,
    /// The Pod disappears without terminating.
    Vanish,
    /// The member's next timer expires early.
    Timeout,
    /// The program exits on a revision that it has verified.
    Exit,
    ScaleUp,
    /// A Pod of the second variant is created.
    NewVariant,
    /// All members need a restart.
    Secret,
    /// The initial revision stops working.
    Outage,
    Retry,
    Promote,
    /// The state annotation is removed.
    Reset,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Action {
    WatchState(usize),
    WatchConfig(usize),
    WatchPeers(usize),
    /// The API server handles the member's request.
    Serve(usize),
    /// A write takes effect after its sender has stopped waiting.
    Land(usize),
    /// The program becomes healthy, is verified or fails, or a terminating Pod ends.
    Run(usize),
    EndBackoff(usize),
    Wait(usize),
    Edit,
    Fault(Fault, usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Setup {
    pub members: usize,
    pub budget: MaxUnavailable,
    /// The edits, in order.
    pub edits: &'static [Edit],
    pub faults: &'static [Fault],
    /// Whether a revision needs a restart instead of a reload.
    pub restarts: bool,
    /// Whether the watches of the EndpointSlices can be stale. The other watches always can.
    pub stale_peers: bool,
    /// Whether the delays for ranks take time. Otherwise, members send requests immediately.
    pub timed: bool,
    pub flaw: Option<Flaw>,
}

pub const SETUP: Setup = Setup {
    members: 2,
    budget: MaxUnavailable::Count(1),
    edits: &[],
    faults: &[],
    restarts: false,
    stale_peers: false,
    timed: false,
    flaw: None,
};

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Pod {
    pub config: MemberConfig,
    pub member: Member,
    pub local: Local,
    pub now: Duration,
    pub request: Option<Request>,
    /// The time of the last change of the selected revision or of the health.
    pub changed_at: Duration,
    version: Option<u32>,
    has_stale_peers: bool,
    /// Whether the member has disrupted a healthy program, and has not verified it since.
    updating: bool,
    /// Whether the program has exited, and has not been verified since. It does not count as healthy.
    recovering: bool,
    timed_out: bool,
}

impl Pod {
    pub fn edit(&self) -> Option<Edit> {
        Some(Edit::of(self.local.attempt.as_ref()?.0.revision()))
    }

    pub fn progress(&self) -> Option<&Progress> {
        Some(&self.local.attempt.as_ref()?.1)
    }

    /// Returns whether the program is restarting with the files that preceded a rejected revision.
    fn restarts_after_rejection(&self) -> bool {
        self.local.health == Health::Starting
            && self.edit() == Some(Edit::Rejected)
            && self.progress() != Some(&Progress::Verifying)
    }

    fn set_progress(&mut self, progress: Progress) {
        self.local.attempt.as_mut().unwrap().1 = progress;
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Group {
    pub setup: Setup,
    /// The Pods that have existed, in order of creation.
    pub pods: Vec<Option<Arc<Pod>>>,
    pub state: Arc<State>,
    /// The number of writes, which is also the `resourceVersion`.
    pub version: u32,
    pub snapshots: BTreeMap<SnapshotId, ConfigMapSnapshot>,
    pub violation: Option<Guarantee>,
    /// The events, and each revision that a Pod selected. Only timed groups record them.
    pub events: Vec<Event>,
    pub selections: Vec<(usize, Edit)>,
    delayed: Vec<Patch>,
    edits: usize,
    faults: Vec<Fault>,
    outage: bool,
    /// Whether `promote` or a reset has suspended the first two guarantees.
    unguarded: bool,
    verified: BTreeSet<Edit>,
    /// How many more healthy members may apply each bad revision.
    canaries: BTreeMap<(Variant, Edit), u8>,
    /// The earliest edit that each variant's target can be.
    targets: BTreeMap<Variant, usize>,
}

impl Group {
    /// Returns a group whose Pods have just been created.
    pub fn cold(setup: Setup) -> Group {
        let mut group = Group {
            setup,
            pods: Vec::new(),
            state: Arc::default(),
            version: 0,
            snapshots: BTreeMap::new(),
            violation: None,
            events: Vec::new(),
            selections: Vec::new(),
            delayed: Vec::new(),
            edits: 0,
            faults: setup.faults.to_vec(),
            outage: false,
            unguarded: false,
            verified: BTreeSet::new(),
            canaries: BTreeMap::new(),
            targets: BTreeMap::new(),
        };
        for _ in 0..setup.members {
            group.create("first", setup.budget);
        }
        group
    }

    /// Returns a group in which all members have joined with the initial revision.
    pub fn warm(setup: Setup) -> Group {
        let mut group = Group::cold(setup);
        while let Some(action) = group.work().first() {
            group.apply(*action);
        }
        assert_eq!(group.state.rows().count(), setup.members);
        group
    }

    pub fn live(&self) -> impl Iterator<Item = (usize, &Pod)> {
        let pods = self.pods.iter().enumerate();
        pods.filter_map(|(index, pod)| Some((index, pod.as_deref()?)))
    }

    pub fn pod(&mut self, index: usize) -> &mut Pod {
        Arc::make_mut(self.pods[index].as_mut().unwrap())
    }

    fn history(&self) -> impl Iterator<Item = Edit> {
        std::iter::once(Edit::Initial).chain(self.setup.edits[..self.edits].iter().copied())
    }

    fn latest(&self) -> Edit {
        self.history().last().unwrap()
    }

    pub fn peers(&self) -> Vec<Peer> {
        let peer = |(_, pod): (_, &Pod)| Peer {
            name: pod.config.name.clone(),
            id: pod.config.id,
            serving: pod.local.health == Health::Healthy,
            terminating: pod.local.terminating,
        };
        self.live().map(peer).collect()
    }

    fn works(&self, edit: Edit) -> bool {
        !(edit.is_bad() || (self.outage && edit == Edit::Initial))
    }

    fn can_run(&self, pod: &Pod) -> bool {
        let can_recover =
            pod.local.health != Health::Healthy && pod.edit().is_some_and(|edit| self.works(edit));
        pod.local.terminating
            || can_recover
            || pod.restarts_after_rejection()
            || (pod.progress() == Some(&Progress::Verifying) && !pod.local.wants_restart)
    }

    /// Returns the actions that eventually happen. Time passes only when nothing else can happen.
    pub fn work(&self) -> Vec<Action> {
        let mut actions: Vec<_> = (0..self.delayed.len()).map(Action::Land).collect();
        let latest = Some(self.latest().snapshot());
        for (index, pod) in self.live() {
            let watches = [
                (pod.local.latest != latest, Action::WatchConfig(index)),
                (pod.has_stale_peers, Action::WatchPeers(index)),
                (pod.version != Some(self.version), Action::WatchState(index)),
            ];
            let is_fresh = watches.iter().all(|(is_stale, _)| !is_stale);
            let others = [
                (pod.request.is_some(), Action::Serve(index)),
                (self.can_run(pod), Action::Run(index)),
                (
                    is_fresh && !self.setup.timed && pod.member.is_backing_off(),
                    Action::EndBackoff(index),
                ),
            ];
            let enabled = watches
                .into_iter()
                .chain(others)
                .filter(|(is_enabled, _)| *is_enabled);
            actions.extend(enabled.map(|(_, action)| action));
        }
        if actions.is_empty() {
            let waiting = self
                .live()
                .filter(|(_, pod)| pod.member.next_deadline(pod.now).is_some());
            actions.extend(waiting.map(|(index, _)| Action::Wait(index)));
        }
        actions
    }

    /// Returns the remaining edit and faults that can happen now.
    pub fn disturbances(&self) -> Vec<Action> {
        let mut actions =
            Vec::from_iter((self.edits < self.setup.edits.len()).then_some(Action::Edit));
        for &fault in &self.faults {
            let is_possible = |(_, pod): &(usize, &Pod)| match fault {
                Fault::Lose => pod.request.is_some(),
                Fault::Timeout => pod.member.next_deadline(pod.now).is_some(),
                Fault::Exit => {
                    pod.progress() == Some(&Progress::Verified) && !pod.local.terminating
                }
                Fault::Retry => self.state.retry().is_ok(),
                Fault::Promote => self.state.promote().is_ok(),
                _ => !pod.local.terminating,
            };
            let affects_pod = matches!(
                fault,
                Fault::Crash
                    | Fault::Lose
                    | Fault::Delete
                    | Fault::Vanish
                    | Fault::Timeout
                    | Fault::Exit
            );
            let pods =
                self.live()
                    .filter(is_possible)
                    .take(if affects_pod { usize::MAX } else { 1 });
            actions.extend(pods.map(|(index, _)| Action::Fault(fault, index)));
        }
        actions
    }

    pub fn apply(&mut self, action: Action) {
        match action {
            Action::WatchState(index) => {
                let (version, state) = (self.version, Ok(State::clone(&self.state)));
                self.pod(index).version = Some(version);
                let version = version.to_string();
                self.step(
                    index,
                    Input::Observed(RolloutWatchUpdate::Present { version, state }),
                );
            }
            Action::WatchConfig(index) => {
                let latest = Some(self.latest().snapshot());
                self.update(index, |pod| pod.local.latest = latest);
            }
            Action::WatchPeers(index) => {
                self.pod(index).has_stale_peers = false;
                self.step(index, Input::Peers(self.peers()));
            }
            Action::Serve(index) => self.serve(index),
            Action::Land(index) => {
                let patch = self.delayed.remove(index);
                self.write(&patch);
            }
            Action::Run(index) => self.run(index),
            Action::EndBackoff(index) => {
                self.pod(index).member.skip_backoff();
                self.step(index, Input::Tick);
            }
            Action::Wait(index) => {
                let pod = self.pod(index);
                pod.now = pod.member.next_deadline(pod.now).unwrap();
                self.step(index, Input::Tick);
            }
            Action::Edit => self.edits += 1,
            Action::Fault(fault, index) => {
                if let Some(position) = self.faults.iter().position(|other| *other == fault) {
                    self.faults.remove(position);
                }
                self.disturb(fault, index);
            }
        }
        // These steps have the same effect whenever they happen, so the model does not explore their order.
        while let Some(index) =
            self.find(|pod| pod.has_stale_peers && !self.setup.stale_peers && !self.setup.timed)
        {
            self.apply(Action::WatchPeers(index));
        }
        while let Some(index) = self.find(|pod| {
            !self.setup.timed
                && matches!(&pod.request, Some(Request::Write(patch)) if self.conflicts(patch))
        }) {
            self.serve(index);
        }
        let delayed = std::mem::take(&mut self.delayed);
        self.delayed = delayed
            .into_iter()
            .filter(|patch| !self.conflicts(patch))
            .collect();
        let updating = self
            .live()
            .filter(|(_, pod)| pod.updating && !pod.recovering)
            .count();
        let budget = self.setup.budget.of(self.pods.len());
        self.require(Guarantee::Budget, updating <= budget || self.unguarded);
        // Endless writes would exceed any limit.
        let causes = 2 + self.edits + self.setup.faults.len();
        self.require(
            Guarantee::Idle,
            self.version as usize <= 6 * causes * (self.pods.len() + 1),
        );
    }

    fn find(&self, matches: impl Fn(&Pod) -> bool) -> Option<usize> {
        Some(self.live().find(|(_, pod)| matches(pod))?.0)
    }

    fn require(&mut self, guarantee: Guarantee, holds: bool) {
        if !holds {
            self.violation.get_or_insert(guarantee);
        }
    }

    /// Returns the guarantee that is violated, including those that apply only when no work is left.
    pub fn verdict(&self) -> Option<Guarantee> {
        if self.violation.is_some() || !self.work().is_empty() {
            return self.violation;
        }
        let is_idle = |(_, pod): (_, &Pod)| {
            let later = pod.now + Duration::from_secs(86_400);
            pod.member.clone().step(Input::Tick, later).is_empty()
        };
        // A member that is failing on its goal uses up the budget.
        let is_blocked = self
            .find(|pod| pod.local.health == Health::Failing)
            .is_some();
        let has_reached_goal = |(_, pod): (_, &Pod)| {
            let entry = pod.member.entry();
            let goal = entry.map_or(self.latest(), |entry| Edit::of(entry.goal()));
            if is_blocked {
                // Without an entry, only the member itself remembers that its latest revision failed.
                let has_given_up = entry.is_none() && goal.is_bad();
                return pod.local.health != Health::Failing
                    || pod.edit() == Some(goal)
                    || has_given_up;
            }
            let is_newest = entry == self.state.newest();
            let row = self.state.row(pod.config.id);
            !pod.local.wants_restart
                && row.is_some_and(|row| !row.holds_slot())
                && entry.is_some_and(|entry| {
                    let is_done = entry.phase() != Phase::Progressing && pod.edit() == Some(goal);
                    Edit::of(entry.target) == self.latest() && (is_done || !is_newest)
                })
        };
        // A revision that fails after `promote` has nowhere to roll back to.
        let is_promoted = self
            .state
            .entries
            .iter()
            .any(|entry| entry.promoted && Edit::of(entry.target).is_bad());
        if self.live().all(is_idle) {
            (!is_promoted && !self.live().all(has_reached_goal)).then_some(Guarantee::ReachesGoal)
        } else {
            Some(Guarantee::Idle)
        }
    }

    pub fn create(&mut self, image: &str, max_unavailable: MaxUnavailable) -> usize {
        let index = self.pods.len();
        let config = MemberConfig {
            id: PodId::of(&format!("{index:03}")),
            name: format!("web-{index:03}"),
            variant: Variant::of([image]),
            template: None,
            config_maps: Vec::new(),
            settings: Settings {
                max_unavailable,
                ..SETTINGS
            },
        };
        let now = self
            .live()
            .map(|(_, pod)| pod.now)
            .max()
            .unwrap_or_default();
        self.pods.push(None);
        self.start(index, config, now);
        index
    }

    fn start(&mut self, index: usize, config: MemberConfig, now: Duration) {
        let mut member = Member::new(config.clone());
        if let Some(Flaw::Without(safeguard)) = self.setup.flaw {
            member.disabled = Some(safeguard);
        }
        let local = Local {
            latest: Some(self.latest().snapshot()),
            ..Local::default()
        };
        assert_eq!(member.step(Input::Local(local.clone()), now), []);
        self.pods[index] = Some(Arc::new(Pod {
            config,
            member,
            local,
            now,
            request: None,
            changed_at: now,
            version: None,
            has_stale_peers: true,
            updating: false,
            recovering: false,
            timed_out: false,
        }));
        self.change_peers();
    }

    fn change_peers(&mut self) {
        for pod in self
            .pods
            .iter_mut()
            .flatten()
            .filter(|pod| !pod.has_stale_peers)
        {
            Arc::make_mut(pod).has_stale_peers = true;
        }
    }

    fn stop(&mut self, index: usize) -> Arc<Pod> {
        let pod = self.pods[index].take().unwrap();
        if let Some(Request::Write(patch)) = &pod.request {
            self.delayed.push(patch.clone());
        }
        self.change_peers();
        pod
    }

    fn disturb(&mut self, fault: Fault, index: usize) {
        let everyone: Vec<_> = self.live().map(|(index, _)| index).collect();
        match fault {
            Fault::Crash => {
                let pod = self.stop(index);
                self.start(index, pod.config.clone(), pod.now);
            }
            Fault::Lose => {
                if let Some(Request::Write(patch)) = self.pod(index).request.take() {
                    self.delayed.push(patch);
                }
                self.step(
                    index,
                    Input::Response(Err(crate::RolloutError::new(crate::ErrorKind::Unknown, ""))),
                );
            }
            Fault::Delete => {
                let pod = self.pod(index);
                let (variant, edit) = (pod.config.variant, pod.edit());
                if let Some(edit) = edit.filter(|edit| edit.is_bad()) {
                    *self.canaries.entry((variant, edit)).or_default() += 1;
                }
                self.update(index, |pod| pod.local.terminating = true);
            }
            Fault::Vanish => drop(self.stop(index)),
            Fault::Timeout => self.apply(Action::Wait(index)),
            Fault::Exit => self.update(index, |pod| {
                pod.recovering = true;
                pod.local.health = Health::Failing;
                if pod.member.stable().map(Edit::of) != pod.edit() {
                    pod.set_progress(Progress::Failed("exited".into()));
                }
            }),
            Fault::ScaleUp => drop(self.create("first", self.setup.budget)),
            Fault::NewVariant => drop(self.create("second", self.setup.budget)),
            Fault::Secret => {
                for index in everyone {
                    self.update(index, |pod| pod.local.wants_restart = pod.edit().is_some());
                }
            }
            Fault::Outage => {
                self.outage = true;
                for index in everyone {
                    if self.pod(index).edit() == Some(Edit::Initial) {
                        self.update(index, |pod| pod.local.health = Health::Failing);
                    }
                }
            }
            Fault::Retry => self.commit(self.state.retry().unwrap()),
            Fault::Promote => {
                self.unguarded = true;
                self.commit(self.state.promote().unwrap());
            }
            Fault::Reset => {
                self.unguarded = true;
                self.commit(State::default());
            }
        }
    }

    fn run(&mut self, index: usize) {
        let pod = self.pod(index);
        if pod.local.terminating {
            return drop(self.stop(index));
        }
        let (edit, health) = (pod.edit().unwrap(), pod.local.health);
        // A container that crashes repeatedly counts as a failing program, so that the simulation ends.
        let is_canary = health == Health::Healthy && !self.unguarded;
        let restarts_after_rejection = self.pod(index).restarts_after_rejection();
        match edit {
            _ if restarts_after_rejection => {
                self.update(index, |pod| pod.local.health = Health::Healthy);
            }
            Edit::KillsContainer if is_canary => self.disturb(Fault::Crash, index),
            Edit::KillsPod if is_canary => self.disturb(Fault::Vanish, index),
            _ if !self.works(edit) => self.update(index, |pod| {
                pod.set_progress(Progress::Failed(format!("{edit:?}")));
                if edit != Edit::Rejected || health != Health::Healthy {
                    pod.local.health = Health::Failing;
                }
            }),
            _ if health != Health::Healthy => self.update(index, |pod| {
                pod.local.health = Health::Healthy;
                if pod.progress() != Some(&Progress::Verified) {
                    pod.set_progress(Progress::Verifying);
                }
            }),
            _ => {
                self.verified.insert(edit);
                self.update(index, |pod| pod.set_progress(Progress::Verified));
            }
        }
    }

    /// Changes the status of a service, and reports it to the member.
    pub fn update(&mut self, index: usize, change: impl FnOnce(&mut Pod)) {
        let pod = self.pod(index);
        let endpoint = |pod: &Pod| (pod.local.health == Health::Healthy, pod.local.terminating);
        let before = (endpoint(pod), pod.edit());
        change(pod);
        if before != (endpoint(pod), pod.edit()) {
            pod.changed_at = pod.now;
        }
        let is_verified =
            pod.local.health == Health::Healthy && pod.progress() == Some(&Progress::Verified);
        pod.updating &=
            !(is_verified || pod.local.health == Health::Failing || pod.local.terminating);
        pod.recovering &= !is_verified;
        let local = pod.local.clone();
        if before.0 != endpoint(pod) {
            self.change_peers();
        }
        self.step(index, Input::Local(local));
    }

    /// Steps a member, and then acts as its service.
    pub fn step(&mut self, index: usize, input: Input) {
        let Setup {
            timed, restarts, ..
        } = self.setup;
        let pod = Arc::make_mut(self.pods[index].as_mut().unwrap());
        let mut outputs = pod.member.step(input, pod.now);
        if !timed && pod.member.skip_delay(pod.now) {
            outputs.extend(pod.member.step(Input::Tick, pod.now));
        }
        for output in outputs {
            match output {
                Output::Request(request) => assert_eq!(pod.request.replace(request), None),
                Output::Event(event) => {
                    pod.timed_out |= event == Event::SlotTimeout;
                    self.events.extend(timed.then_some(event));
                }
            }
        }
        let is_healthy = pod.local.health == Health::Healthy;
        let selected = pod.member.selected().cloned();
        if let Some(selected) =
            selected.filter(|selected| Some(Edit::of(selected.revision())) != pod.edit())
        {
            let edit = Edit::of(selected.revision());
            self.selections.extend(timed.then_some((index, edit)));
            if edit.is_bad() && pod.local.health != Health::Failing && pod.member.entry().is_some()
            {
                let allowed = self.canaries.entry((pod.config.variant, edit)).or_default();
                let holds = *allowed > 0 || self.unguarded;
                *allowed = allowed.saturating_sub(1);
                self.require(Guarantee::OneCanary, holds);
            }
            self.update(index, |pod| {
                pod.local.attempt = Some((selected, Progress::Verifying));
                pod.local.wants_restart |= restarts && is_healthy && edit != Edit::Rejected;
                pod.updating |= is_healthy;
            });
        } else if pod.member.may_restart() && !pod.local.terminating {
            self.update(index, |pod| {
                pod.local.wants_restart = false;
                let is_exempt = std::mem::take(&mut pod.timed_out)
                    || !pod
                        .member
                        .entry()
                        .is_some_and(|entry| entry.rows.contains_key(&pod.config.id));
                if is_healthy {
                    pod.local.health = Health::Starting;
                    pod.updating |= !is_exempt;
                }
            });
        }
    }

    fn serve(&mut self, index: usize) {
        let response = match self.pod(index).request.take().unwrap() {
            Request::Write(patch) => self.write(&patch),
            Request::ConfigMaps if self.setup.flaw == Some(Flaw::CachedRead) => {
                Response::ConfigMaps(
                    self.pod(index)
                        .local
                        .latest
                        .as_ref()
                        .map(ConfigMapSnapshot::revision),
                )
            }
            Request::ConfigMaps => Response::ConfigMaps(Some(self.latest().snapshot().revision())),
            Request::Pods => Response::Pods(self.live().map(|(_, pod)| pod.config.id).collect()),
            Request::Snapshot(revision) => {
                let snapshot = self.snapshots.get(&revision).cloned();
                Response::Snapshot(
                    self.version.to_string(),
                    snapshot.ok_or(SnapshotError::Missing),
                )
            }
        };
        self.step(index, Input::Response(Ok(response)));
    }

    fn conflicts(&self, patch: &Patch) -> bool {
        patch.version.parse() != Ok(self.version) && self.setup.flaw != Some(Flaw::NoPrecondition)
    }

    fn write(&mut self, patch: &Patch) -> Response {
        if self.conflicts(patch) {
            return Response::Conflict;
        }
        self.snapshots.retain(|revision, _| {
            !patch.remove.contains(revision) && !patch.state.entries.is_empty()
        });
        self.snapshots.extend(
            patch
                .store
                .clone()
                .map(|snapshot| (snapshot.revision(), snapshot)),
        );
        self.commit(patch.state.clone());
        Response::Written
    }

    fn commit(&mut self, state: State) {
        let previous = std::mem::replace(&mut self.state, Arc::new(state));
        self.version += 1;
        for entry in &self.state.clone().entries {
            let old = previous
                .entries
                .iter()
                .find(|old| old.variant == entry.variant);
            let target = Edit::of(entry.target);
            let is_retry = old.is_some_and(|old| old.failure.is_some()) && entry.failure.is_none();
            if target.is_bad() && (is_retry || old.is_none_or(|old| old.target != entry.target)) {
                *self.canaries.entry((entry.variant, target)).or_default() += 1;
            }
            let earliest = old.map_or(0, |_| self.targets[&entry.variant]);
            let position = self
                .history()
                .skip(earliest)
                .position(|edit| edit == target);
            self.require(Guarantee::EditOrder, position.is_some());
            self.targets
                .insert(entry.variant, earliest + position.unwrap_or(0));
            self.require(
                Guarantee::VerifiedStable,
                self.verified.contains(&Edit::of(entry.stable)),
            );
        }
    }
}
