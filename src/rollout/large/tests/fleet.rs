//! Runs the real planner for thousands of scripted members, one second at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::id::Digest;
use crate::large::{Access, Era, Host, Permit, Planner, PlannerRole, Report, ShardPatch, Wave};
pub use crate::tests::fixture::stable_row;
use crate::tests::{SETTINGS, config_maps};
use crate::{
    ConfigMapRevision, ConfigMapRevisionId, Group, MaxUnavailable, Outcome, Peer, PodId, Request,
    RolloutPhase, RolloutState, Row, SecretsId, Shard, ShardId, SizeLimit, Slot, StableTemplate,
    Stage, Summary, Survey, TemplateHash, TemplateId, Verdict, Waves, Workload, WorkloadKind,
    WorkloadRef,
};

/// How long a change takes on one member.
const CHANGE: Duration = Duration::from_secs(2);

pub fn revision(name: &str) -> ConfigMapRevision {
    config_maps("web", name)
}

pub fn era() -> Era {
    Era::new(PodId::of("first"), "1")
}

/// How a member responds to a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Behavior {
    Reloads,
    /// The Pod is unavailable during the change.
    Restarts,
    /// The member takes its slot, and then sends no more requests. Its Pod stays available.
    Disconnects,
    /// The same, but its Pod becomes unavailable.
    LosesNode,
    /// The member sends no requests.
    Frozen,
}

pub struct Pod {
    pub peer: Peer,
    pub report: Report,
    pub behavior: Behavior,
    /// When the member began its last change.
    changed_at: Duration,
}

pub struct Fleet {
    pub pods: Vec<Pod>,
    pub state: RolloutState,
    pub workload: Workload,
    pub now: Duration,
    pub state_writes: usize,
    /// The highest number of members that have held a slot together.
    pub peak_slots: usize,
    /// The lowest number of available Pods.
    pub least_available: usize,
    latest: ConfigMapRevision,
    planner: Planner,
    renewed_at: Duration,
    /// The `data` of each shard, and its parsed form.
    shards: BTreeMap<ShardId, (BTreeMap<String, String>, Option<Shard>)>,
    created: usize,
}

impl Fleet {
    /// Returns a group with the stable revision `A`, whose first Pod is the planner.
    pub fn new(size: usize) -> Fleet {
        let workload = Workload {
            reference: WorkloadRef {
                kind: WorkloadKind::DaemonSet,
                name: "agent".into(),
            },
            template: TemplateId::of("old"),
            replicas: size,
            min_ready: Duration::ZERO,
            updated_replicas: None,
            update: None,
        };
        let stable = revision("A");
        let group = Group {
            workload: Some(workload.reference.clone()),
            template: Some(workload.template),
            released_revision: None,
            replaced: Vec::new(),
            config_maps: vec!["web".into()],
            secrets: Vec::new(),
            stable: stable.id(),
            stable_template: Some(StableTemplate {
                hash: TemplateHash::of("old"),
                id: workload.template,
            }),
            stable_context: None,
            previous: None,
            stored_size: Some(stable.size()),
            starts: crate::Starts::default(),
            target: stable.id(),
            stage: Stage::Proven,
            canary: None,
            is_release: false,
            secret_floor: None,
            rejection: None,
            warnings: Vec::new(),
            rows: BTreeMap::new(),
            startup_change: None,
        };
        let waves = Waves::new(era(), &group, workload.clone());
        let mut fleet = Fleet {
            pods: Vec::new(),
            state: RolloutState::with_waves(group, waves),
            workload,
            now: Duration::ZERO,
            state_writes: 0,
            peak_slots: 0,
            least_available: size,
            latest: stable,
            planner: Planner::default(),
            renewed_at: Duration::ZERO,
            shards: BTreeMap::new(),
            created: 0,
        };
        for _ in 0..size {
            fleet.add_pod();
        }
        fleet.replace_planner();
        fleet
    }

    /// Adds a Pod, which starts with the target if that is proven.
    pub fn add_pod(&mut self) {
        let group = self.group();
        let revision = if group.is_proven(group.target) {
            group.target
        } else {
            group.stable
        };
        self.created += 1;
        let uid = format!("{:?}0000", Digest::of([self.created.to_string()]));
        self.pods.push(Pod {
            peer: Peer {
                name: format!("agent-{}", self.created),
                id: PodId::long(&uid),
                serving: true,
                terminating: false,
                restarts: None,
            },
            report: Report::new(
                era(),
                Row {
                    revision,
                    ..stable_row()
                },
            ),
            behavior: Behavior::Reloads,
            changed_at: self.now,
        });
        self.store(self.pods.len() - 1);
    }

    /// Adds an available Pod that never reports.
    pub fn add_starting_pod(&mut self) {
        self.add_pod();
        let pod = self.pods.last_mut().unwrap();
        pod.behavior = Behavior::Frozen;
        let (data, parsed) = self.shards.get_mut(&ShardId::of(pod.peer.id)).unwrap();
        data.remove(&pod.peer.id.to_string());
        *parsed = None;
    }

    /// Begins a new term, in which the planner remembers nothing.
    pub fn replace_planner(&mut self) {
        let (group, waves) = self.state.large().unwrap();
        let mut waves = waves.clone();
        waves.claim(self.pods[0].peer.id);
        self.state = RolloutState::with_waves(group.clone(), waves);
        (self.planner, self.renewed_at) = (Planner::default(), self.now);
    }

    pub fn edit(&mut self, name: &str) {
        self.latest = revision(name);
    }

    /// Changes every Pod but the planner's whose index is a multiple of `step`.
    pub fn change_every(&mut self, step: usize, change: impl Fn(&mut Pod)) {
        for index in (step..self.pods.len()).step_by(step) {
            change(&mut self.pods[index]);
            self.store(index);
        }
    }

    pub fn set_budget(&mut self, budget: MaxUnavailable) {
        self.pods[0].report.row.settings.max_unavailable = budget;
        self.store(0);
    }

    /// Writes the report of a Pod.
    pub fn store(&mut self, index: usize) {
        let (id, report) = (self.pods[index].peer.id, &self.pods[index].report);
        let shard = self.shards.entry(ShardId::of(id));
        let (data, parsed) = shard.or_insert_with(|| (Shard::initial_data(), None));
        let previous = data.get(&id.to_string()).map(String::as_str);
        let (patch, _) = ShardPatch::of_member(id, previous, Some(report));
        assert!(patch.apply("1", data));
        *parsed = None;
    }

    pub fn delete_shard_of(&mut self, index: usize) {
        self.shards.remove(&ShardId::of(self.pods[index].peer.id));
    }

    pub fn survey(&mut self) -> Survey {
        let shards = self.shards.iter_mut().map(|(id, (data, parsed))| {
            (parsed.get_or_insert_with(|| Shard::parse(*id, "1".into(), data))).clone()
        });
        Survey {
            shards: shards.collect(),
            peers: self.pods.iter().map(|pod| pod.peer.clone()).collect(),
            workload: Some(self.workload.clone()),
        }
    }

    /// Returns the IDs that have a key in a shard.
    pub fn stored_ids(&mut self) -> BTreeSet<PodId> {
        let shards = self.survey().shards;
        (shards.iter().flat_map(|it| it.entries().keys().copied())).collect()
    }

    pub fn group(&self) -> &Group {
        self.state.group.as_ref().unwrap()
    }

    pub fn waves(&self) -> &Waves {
        self.state.large().unwrap().1
    }

    pub fn summary(&mut self) -> Summary {
        let survey = self.survey();
        Summary::of_large_group(&self.state, &survey, None)
    }

    pub fn verdict(&mut self) -> Verdict {
        self.summary().verdict(self.latest.id())
    }

    pub fn count_with(&self, name: &str) -> usize {
        let id = revision(name).id();
        self.pods
            .iter()
            .filter(|pod| pod.report.row.revision == id)
            .count()
    }

    pub fn is_stable(&self, name: &str) -> bool {
        self.group().stable == revision(name).id()
    }

    pub fn has_resigned(&self) -> bool {
        self.waves().planner == PlannerRole::Vacant
    }

    /// Runs until the condition holds, and fails if that takes longer than `seconds`.
    #[track_caller]
    pub fn run_until(&mut self, seconds: u64, holds: impl Fn(&Fleet) -> bool) {
        for _ in 0..seconds {
            if holds(self) {
                return;
            }
            self.tick();
        }
        panic!("the condition does not hold: {:#?}", self.state);
    }

    pub fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.tick();
        }
    }

    pub fn tick(&mut self) {
        self.now += Duration::from_secs(1);
        self.plan();
        let Some((group, waves)) = self.state.large() else {
            return;
        };
        let (group, wave, round) = (group.clone(), waves.wave, waves.round);
        for index in 0..self.pods.len() {
            if self.pods[index].act(&group, wave, self.now) {
                self.pods[index].report.round = round;
                self.store(index);
            }
        }
        let slots = self.pods.iter().filter(|it| it.report.row.slot.is_some());
        self.peak_slots = self.peak_slots.max(slots.count());
        let available = self.pods.iter().filter(|it| it.peer.is_available());
        self.least_available = self.least_available.min(available.count());
    }

    fn plan(&mut self) {
        if self
            .state
            .large()
            .is_some_and(|(_, it)| it.planner == PlannerRole::Wanted)
        {
            self.replace_planner();
        }
        let (id, latest) = (self.pods[0].peer.id, self.latest.clone());
        if !self
            .state
            .large()
            .is_some_and(|(_, it)| it.is_planned_by(id))
        {
            return;
        }
        // A handful of Pods would otherwise become a small group.
        if self.pods.len() < 100 {
            self.state.limit = SizeLimit::for_tests(2);
        }
        let host = Host {
            id,
            settings: SETTINGS,
            is_foreign: false,
            latest: Some(latest.id()),
            fresh_latest: Some(latest.id()),
            secrets: SecretsId::default(),
            is_forbidden: false,
            edited_at: Duration::ZERO,
            renewed_at: self.renewed_at,
            reconnected_at: Some(Duration::ZERO),
            has_work: false,
            copies: vec![&latest],
        };
        while self.planner.next_request_at(&self.state, &host) <= self.now {
            if let Some(Request::PatchShard(patch)) = self.planner.request(&self.state, self.now) {
                let (data, parsed) = self.shards.get_mut(&patch.shard()).unwrap();
                patch.apply("1", data);
                *parsed = None;
                continue;
            }
            let survey = self.survey();
            if let Some(write) = self.planner.review(&survey, &self.state, &host, self.now) {
                (self.state, self.renewed_at) = (write.next, self.now);
                self.state_writes += 1;
                return;
            }
        }
    }
}

impl Pod {
    /// Takes the member's next step. Returns whether its report has changed.
    fn act(&mut self, group: &Group, wave: Option<Wave>, now: Duration) -> bool {
        if self.behavior == Behavior::Frozen {
            return false;
        }
        let row = &mut self.report.row;
        if row.slot.is_some() {
            if now < self.changed_at + CHANGE {
                return false;
            }
            (row.slot, row.outcome) = (None, Outcome::Applied);
            self.peer.serving = true;
            return true;
        }
        let has_passed = row.revision == group.target
            && now >= self.changed_at + CHANGE + SETTINGS.stability_window;
        if group.stage == Stage::Canary && has_passed && !self.report.is_verified {
            self.report.is_verified = true;
            return true;
        }
        let Some((revision, needed)) = self.next_change(group) else {
            return false;
        };
        let permit = wave
            .filter(|it| it.contains(self.peer.id))
            .map(|it| it.permit);
        let covers = |it: Permit| {
            it.access >= needed.access && needed.edit.is_none_or(|_| it.edit == needed.edit)
        };
        if permit.is_some_and(covers) {
            self.begin(revision, needed, now);
            return true;
        }
        let is_inferred = needed.edit.is_some()
            && needed.access == Access::Reload
            && group.phase() == RolloutPhase::Progressing;
        let wants = if is_inferred { vec![] } else { vec![needed] };
        wants != std::mem::replace(&mut self.report.wants, wants.clone())
    }

    /// Returns the revision to which the member wants to change, and the permit that it needs.
    fn next_change(&self, group: &Group) -> Option<(ConfigMapRevisionId, Permit)> {
        let revision = match group.failure() {
            Some(_) => group.stable,
            None => group.target,
        };
        let access = match self.behavior {
            Behavior::Restarts => Access::Restart,
            _ => Access::Reload,
        };
        let edit = group.failure().is_none().then_some(revision);
        (self.report.row.revision != revision).then_some((revision, Permit { access, edit }))
    }

    fn begin(&mut self, revision: ConfigMapRevisionId, permit: Permit, now: Duration) {
        let row = Row {
            revision,
            slot: Some(match self.behavior {
                Behavior::Restarts => Slot::Restart,
                _ => Slot::Reload,
            }),
            outcome: Outcome::Pending,
            is_fallback: permit.edit.is_none(),
            exit_fails: permit.edit.is_some(),
            ..self.report.row
        };
        (self.report, self.changed_at) = (Report::new(era(), row), now);
        self.peer.serving = matches!(self.behavior, Behavior::Reloads | Behavior::Disconnects);
        if matches!(self.behavior, Behavior::Disconnects | Behavior::LosesNode) {
            self.behavior = Behavior::Frozen;
        }
    }

    /// Loses the Pod's node.
    pub fn die(&mut self) {
        (self.behavior, self.peer.serving) = (Behavior::Frozen, false);
    }
}
