//! Models a group, its API server and the faults between them.
//!
//! Without a fault, a request is served and answered in one step, and a write reaches every watch in that step. The
//! members' steps still interleave freely, so a write can follow its survey, or a fence its write, after any delay.

use std::collections::{BTreeMap, BTreeSet};

use super::member::{Input, SimMember, Task};
use super::server::{self, Call, EDIT, Reply, ShardObject, Snapshot, Version, workload};
use super::shared::{Cache, Shared};
use crate::large::{Era, Waves};
use crate::{PodId, RolloutState, ShardId, SizeLimit, Stage, Summary, Verdict};

/// The start of a run, and its limits.
#[derive(Debug, Clone)]
pub struct Bounds {
    /// The number of Pods at the start.
    pub pods: usize,
    pub budget: u16,
    /// The stage of the edit. No member has it yet.
    pub stage: Stage,
    /// The size above which the group is large.
    pub limit: usize,
    /// The workload's replicas at the start, and after each change.
    pub replicas: Vec<usize>,
    /// The number of waves that may open. A wave can close before its members pass the fence, so there is no natural limit.
    pub waves: u8,
    pub faults: Faults,
}

/// How often each fault can still happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Faults {
    /// A watch falls behind, until it has delivered every version that it has missed.
    pub lags: u8,
    /// A request and its response each take any time. A survey reads one shard at a time.
    pub delays: u8,
    /// A write times out. It has taken effect, takes effect at any later time, or never does.
    pub losses: u8,
    pub restarts: u8,
    /// A planner's clock advances, which ends a wave whose members have not responded.
    pub pauses: u8,
    /// A member claims the role of a planner that may still be running.
    pub takeovers: u8,
    /// The planner's Pod disappears. This allows one more takeover.
    pub deaths: u8,
    /// A Pod with the old revision appears. Its ID lies between the two lowest.
    pub joins: u8,
    /// A member that has the edit records its failure.
    pub failures: u8,
}

/// The fate of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Served,
    /// The request is served, and the watch of this member does not deliver its result yet.
    Unseen(usize),
    Delayed,
    LostRequest,
    LostResponse,
}

/// One step of the cluster. The numbers are the indexes of Pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Send(usize, Task, Fate),
    /// A delayed request or its response takes its next step.
    Continue(usize),
    /// A write that has timed out reaches the API server.
    LateWrite(usize),
    /// A lagging watch delivers its next version.
    Deliver(usize),
    Advance(usize),
    Restart(usize),
    Die(usize),
    Join,
    Scale,
}

/// A notable result of the last step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Event {
    /// A member has received a slot for the edit, although the failure was recorded before its request was served.
    AdmittedAfterFailure,
    LateWriteApplied,
    LateWriteRefused,
    FailedDuringWave,
    JoinedDuringWave,
    RestartedWithSlot,
    EnlargedWithSlot,
    EnlargedWithOldReports,
    Shrunk,
}

#[derive(Debug, Clone, PartialEq, Hash)]
enum Flight {
    Call(Call),
    Reply { reply: Reply, had_failed: bool },
}

#[derive(Debug, Clone, PartialEq, Hash)]
struct Pod {
    member: Shared<SimMember>,
    /// The versions that the watch has not delivered.
    backlog: Vec<Shared<Version>>,
    flight: Option<Flight>,
}

#[derive(Debug, Clone, PartialEq, Hash)]
pub struct SimCluster {
    pub version: Shared<Version>,
    shards: Vec<Shared<ShardObject>>,
    pods: Vec<Pod>,
    late_writes: Vec<Call>,
    /// The number of times that the workload has been scaled.
    scalings: usize,
    pub faults: Faults,
    pub opened_waves: u8,
    /// Whether the API server has ever stored a member's word that it has passed the stability window.
    pub has_verified: bool,
    pub event: Option<Event>,
}

thread_local! {
    static VERDICTS: Cache<Verdict> = Cache::new();
    static UNNOTICED: Cache<bool> = Cache::new();
    static VERIFIED: Cache<bool> = Cache::new();
}

/// The position of the joining Pod in the order of the IDs.
const JOINER: usize = 1;

fn pod_id(position: usize) -> PodId {
    PodId::long(&position.to_string().repeat(16))
}

/// Uses up one fault, or returns `None` if none is left.
fn spend(count: &mut u8) -> Option<()> {
    *count = count.checked_sub(1)?;
    Some(())
}

impl SimCluster {
    /// Returns a group whose members have joined, and which has no planner yet.
    pub fn new(bounds: &Bounds) -> SimCluster {
        let (limit, replicas) = (SizeLimit::for_tests(bounds.limit), bounds.replicas[0]);
        let positions = (0..).filter(|it| *it != JOINER).take(bounds.pods);
        let mut ids: Vec<_> = positions.map(pod_id).collect();
        // The first Pod becomes the planner. With the highest ID, it opens waves for the others before its own.
        ids.reverse();
        let mut group = server::group(bounds.stage.clone());
        let mut state = if limit.is_exceeded_by(replicas) {
            let waves = Waves::new(Era::new(ids[0], ""), &group, workload(replicas));
            RolloutState::with_waves(group, waves)
        } else {
            let empty = Shared::new(Version {
                number: 0,
                state: RolloutState::new(Some(group.clone())),
            });
            let row = SimMember::new(ids[0], bounds.budget, empty).next_row(None);
            group.rows = ids.iter().map(|id| (id.short(), row)).collect();
            RolloutState::new(Some(group))
        };
        state.limit = limit;

        let joiner = (bounds.faults.joins > 0).then(|| pod_id(JOINER));
        let shards: BTreeSet<_> = ids.iter().copied().chain(joiner).map(ShardId::of).collect();
        let data = BTreeMap::new;
        let shard = |id| Shared::new(ShardObject { id, data: data() });
        let mut cluster = SimCluster {
            version: Shared::new(Version { number: 0, state }),
            shards: shards.into_iter().map(shard).collect(),
            pods: Vec::new(),
            late_writes: Vec::new(),
            scalings: 0,
            faults: bounds.faults,
            opened_waves: 0,
            has_verified: bounds.stage == Stage::Proven,
            event: None,
        };
        for (index, id) in ids.into_iter().enumerate() {
            cluster.add_pod(id, bounds);
            while cluster.version.state.is_large()
                && (cluster.send(index, Task::Report, Fate::Served, bounds)).is_some()
            {}
        }
        cluster
    }

    pub fn members(&self) -> impl Iterator<Item = &SimMember> {
        self.pods.iter().map(|pod| &*pod.member)
    }

    pub fn has_scaled(&self, bounds: &Bounds) -> bool {
        self.scalings + 1 == bounds.replicas.len()
    }

    /// Returns the result of `kubesup rollout status` in a large group.
    pub fn verdict(&self, bounds: &Bounds) -> Option<Verdict> {
        self.version.waves()?;
        let snapshot = self.snapshot(self.shards.clone(), bounds);
        let verdict = || {
            Summary::of_large_group(&self.version.state, &snapshot.survey(), None).verdict(*EDIT)
        };
        Some(VERDICTS.with(|cache| cache.get(&(&self.version, &snapshot), verdict)))
    }

    /// Returns whether a member that has nothing to send is wrong about its stored report.
    pub fn has_unnoticed_write(&self) -> bool {
        self.pods.iter().any(|Pod { member, flight, .. }| {
            let is_wrong = || {
                let is_idle = member.step(&Input::Send(Task::Report)).is_none();
                let stored = || {
                    let mut shards = self.shards.iter().filter_map(Shared::parse);
                    shards.find_map(|shard| shard.entries().get(&member.id)?.report.clone())
                };
                is_idle && stored().as_deref() != member.reporter.confirmed()
            };
            flight.is_none()
                && member.view.state.is_large()
                && UNNOTICED.with(|cache| cache.get(&(member, &self.shards), is_wrong))
        })
    }

    /// Lists the actions that may be possible. [`SimCluster::apply`] decides.
    pub fn actions(&self, bounds: &Bounds, actions: &mut Vec<Action>) {
        let faults = self.faults;
        let mut fates = vec![Fate::Served];
        if faults.lags > 0 {
            fates.extend((0..self.pods.len()).map(Fate::Unseen));
        }
        if faults.delays > 0 {
            fates.push(Fate::Delayed);
        }
        if faults.losses > 0 {
            fates.extend([Fate::LostRequest, Fate::LostResponse]);
        }
        for (index, pod) in self.pods.iter().enumerate() {
            let is_planner = pod.member.is_planner();
            // The first Pod wins every race that the members' delays normally decide.
            let (is_first, is_large) = (index == 0, pod.member.view.state.is_large());
            let tasks = [
                (Task::Report, true),
                (Task::Plan, is_planner),
                (Task::PlanLater, is_planner && faults.pauses > 0),
                (Task::Claim, is_first && !is_planner),
                (Task::TakeOver, faults.takeovers > 0),
                (Task::Fail, faults.failures > 0),
                (
                    Task::Enlarge(bounds.replicas[self.scalings]),
                    is_first && !is_large,
                ),
            ];
            for (task, is_possible) in tasks {
                if is_possible
                    && pod.flight.is_none()
                    && let Some((_, Some(call))) = pod.member.step(&Input::Send(task))
                {
                    let fates = fates.iter().filter(|fate| match fate {
                        Fate::Served | Fate::Delayed => true,
                        Fate::Unseen(_) => matches!(call, Call::Write(_)),
                        // A read that fails is only repeated.
                        Fate::LostRequest | Fate::LostResponse => call.is_write(),
                    });
                    actions.extend(fates.map(|fate| Action::Send(index, task, *fate)));
                }
            }
            actions.push(Action::Advance(index));
            actions.extend(pod.flight.is_some().then_some(Action::Continue(index)));
            actions.extend((!pod.backlog.is_empty()).then_some(Action::Deliver(index)));
            actions.extend((faults.restarts > 0).then_some(Action::Restart(index)));
            actions.extend((faults.deaths > 0 && is_planner).then_some(Action::Die(index)));
        }
        actions.extend((0..self.late_writes.len()).map(Action::LateWrite));
        // A Pod that starts after the rollout has ended starts with the edit.
        let may_join = faults.joins > 0 && self.version.group().stable != *EDIT;
        actions.extend(may_join.then_some(Action::Join));
        actions.extend((!self.has_scaled(bounds)).then_some(Action::Scale));
    }

    /// Takes a step, or returns `None` if it is impossible.
    pub fn apply(&mut self, action: Action, bounds: &Bounds) -> Option<()> {
        self.event = None;
        match action {
            Action::Send(index, task, fate) => self.send(index, task, fate, bounds)?,
            Action::Continue(index) => match self.pods[index].flight.take()? {
                Flight::Call(Call::Survey(mut read)) if read.len() + 1 < self.shards.len() => {
                    read.push(self.shards[read.len()].clone());
                    self.pods[index].flight = Some(Flight::Call(Call::Survey(read)));
                }
                Flight::Call(call) => {
                    let had_failed = self.has_failed();
                    let reply = self.serve(call, None, bounds);
                    self.pods[index].flight = Some(Flight::Reply { reply, had_failed });
                }
                Flight::Reply { reply, had_failed } => self.receive(index, reply, had_failed),
            },
            Action::LateWrite(index) => {
                let call = self.late_writes.remove(index);
                let event = match self.serve(call, None, bounds) {
                    Reply::Written => Event::LateWriteApplied,
                    _ => Event::LateWriteRefused,
                };
                self.event = Some(event);
            }
            Action::Deliver(index) => {
                let version = self.pods[index].backlog.remove(0);
                self.step(index, &Input::Observe(version))?;
            }
            Action::Advance(index) => self.step(index, &Input::Advance)?,
            Action::Restart(index) => {
                spend(&mut self.faults.restarts)?;
                self.note(
                    self.pods[index].member.uses_slot(),
                    Event::RestartedWithSlot,
                );
                self.disconnect(index);
                self.step(index, &Input::Restart(self.version.clone()))?;
            }
            Action::Die(index) => {
                spend(&mut self.faults.deaths)?;
                self.faults.takeovers += 1;
                self.disconnect(index);
                self.pods.remove(index);
            }
            Action::Join => {
                spend(&mut self.faults.joins)?;
                let wave = self.version.waves().and_then(|it| it.wave);
                let is_covered = wave.is_some_and(|it| it.contains(pod_id(JOINER)));
                self.note(is_covered, Event::JoinedDuringWave);
                self.add_pod(pod_id(JOINER), bounds);
            }
            Action::Scale => self.scalings += 1,
        }
        Some(())
    }

    pub fn has_failed(&self) -> bool {
        self.version.group().failure().is_some()
    }

    fn note(&mut self, has_happened: bool, event: Event) {
        if has_happened {
            self.event = Some(event);
        }
    }

    fn add_pod(&mut self, id: PodId, bounds: &Bounds) {
        self.pods.push(Pod {
            member: Shared::new(SimMember::new(id, bounds.budget, self.version.clone())),
            backlog: Vec::new(),
            flight: None,
        });
    }

    /// Ends the connections of a container. Its write can still take effect.
    fn disconnect(&mut self, index: usize) {
        self.pods[index].backlog.clear();
        if let Some(Flight::Call(call)) = self.pods[index].flight.take()
            && call.is_write()
        {
            self.late_writes.push(call);
        }
    }

    fn step(&mut self, index: usize, input: &Input) -> Option<()> {
        (self.pods[index].member, _) = self.pods[index].member.step(input)?;
        Some(())
    }

    fn send(&mut self, index: usize, task: Task, fate: Fate, bounds: &Bounds) -> Option<()> {
        let (member, call) = self.pods[index].member.step(&Input::Send(task))?;
        let (call, had_failed) = (call?, self.has_failed());
        self.pods[index].member = member;
        match task {
            Task::PlanLater => spend(&mut self.faults.pauses)?,
            Task::TakeOver => spend(&mut self.faults.takeovers)?,
            Task::Fail => spend(&mut self.faults.failures)?,
            Task::Report | Task::Plan | Task::Claim | Task::Enlarge(_) => {}
        }
        let reply = match fate {
            Fate::Served => self.serve(call, None, bounds),
            Fate::Unseen(lagging) => {
                spend(&mut self.faults.lags)?;
                self.serve(call, Some(lagging), bounds)
            }
            Fate::Delayed => {
                self.pods[index].flight = Some(Flight::Call(call));
                return spend(&mut self.faults.delays);
            }
            Fate::LostRequest => {
                spend(&mut self.faults.losses)?;
                self.late_writes.push(call);
                Reply::Timeout
            }
            Fate::LostResponse => {
                spend(&mut self.faults.losses)?;
                self.serve(call, None, bounds);
                Reply::Timeout
            }
        };
        self.receive(index, reply, had_failed);
        Some(())
    }

    fn receive(&mut self, index: usize, reply: Reply, had_failed: bool) {
        let was_admitted = self.pods[index].member.is_admitted_to_edit();
        self.step(index, &Input::Receive(reply));
        let is_admitted = !was_admitted && self.pods[index].member.is_admitted_to_edit();
        self.note(is_admitted && had_failed, Event::AdmittedAfterFailure);
    }

    fn snapshot(&self, shards: Vec<Shared<ShardObject>>, bounds: &Bounds) -> Snapshot {
        Snapshot {
            shards,
            pods: self.members().map(|member| member.id).collect(),
            replicas: bounds.replicas[self.scalings],
        }
    }

    fn shard(&mut self, id: ShardId) -> &mut Shared<ShardObject> {
        self.shards.iter_mut().find(|it| it.id == id).unwrap()
    }

    fn serve(&mut self, call: Call, lagging: Option<usize>, bounds: &Bounds) -> Reply {
        match call {
            Call::Write(next) if next.number == self.version.number + 1 => {
                self.replace_state(next, lagging);
                Reply::Written
            }
            Call::Write(_) => Reply::Conflict,
            Call::State => Reply::State(self.version.clone()),
            Call::ReadShard(id) => Reply::Shard(self.shard(id).clone()),
            Call::CreateShard(id) => {
                *self.shard(id) = self.shard(id).created();
                Reply::Written
            }
            Call::PatchShard(patch) => {
                let Some(next) = self.shard(patch.shard()).patched(&patch) else {
                    return Reply::Conflict;
                };
                let is_verified = || next.reports().iter().any(|it| it.is_verified);
                self.has_verified |= VERIFIED.with(|cache| cache.get(&next, is_verified));
                *self.shard(patch.shard()) = next;
                Reply::Written
            }
            Call::Survey(mut read) => {
                read.extend_from_slice(&self.shards[read.len()..]);
                Reply::Survey(self.snapshot(read, bounds))
            }
        }
    }

    fn replace_state(&mut self, next: Shared<Version>, lagging: Option<usize>) {
        let previous = std::mem::replace(&mut self.version, next.clone());
        match (previous.waves(), next.waves()) {
            (Some(old), Some(new)) => {
                self.opened_waves += u8::from(new.wave.is_some() && new.number != old.number);
                let fails = self.has_failed() && previous.group().failure().is_none();
                self.note(fails && old.wave.is_some(), Event::FailedDuringWave);
            }
            (None, Some(_)) => {
                let has_slot = next.group().rows.values().any(|row| row.slot.is_some());
                self.note(has_slot, Event::EnlargedWithSlot);
                let has_reports = self.shards.iter().any(|it| !it.reports().is_empty());
                self.note(has_reports, Event::EnlargedWithOldReports);
            }
            (Some(_), None) => self.event = Some(Event::Shrunk),
            // In a small group, the verified member changes the stage itself.
            (None, None) => self.has_verified |= next.group().stage == Stage::Proven,
        }
        for index in 0..self.pods.len() {
            if lagging == Some(index) || !self.pods[index].backlog.is_empty() {
                self.pods[index].backlog.push(next.clone());
            } else {
                self.step(index, &Input::Observe(next.clone()));
            }
        }
    }
}
