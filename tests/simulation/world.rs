//! Simulates a cluster with one clock: real services, their programs, the API server, the kubelet and the workload's
//! controller. It checks the guarantees after every event.

mod api;
mod binds;
mod change;
mod container;
mod controller;
mod disk;
mod excuses;
mod gate;
mod group;
mod guarantees;
mod history;
mod lease;
mod log;
pub mod objects;
mod pod;
mod program;
mod quirks;
mod shards;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub use api::{Access, CHANNELS, Channel};
pub use change::{Change, INTERRUPTIONS};
pub use controller::Strategy;
pub use excuses::Excuse;
pub use group::Needs;
pub use guarantees::Guarantee;
pub use pod::{Pod, ProbeTarget, peer, pod_name};
pub use program::{Edit, Image, Reload, SecretSource};
pub use quirks::Quirk;

use self::controller::{Spec, Step};
use self::history::History;
use self::log::Log;
use self::pod::Status;
use self::program::{NAMES, Template};
use self::shards::Shards;
use crate::secs;
use kubesup_lifecycle::Event;
use kubesup_render::renderer::Renderer;
use kubesup_rollout::{
    Group, MaxUnavailable, Peer, PodId, Request, RolloutPhase, RolloutState, SizeLimit, Summary,
    Verdict, Workload,
};
use kubesup_service::{Input, Signal};

/// The index in the name of the first Pod of [`World::set_pending_replicas`].
const FIRST_PENDING_POD: usize = 20;

/// The fixed properties of a world.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub struct Setup {
    pub replicas: usize,
    /// The number of desired Pods above which the group is large, if it is lower than in production.
    pub size_limit: Option<usize>,
    pub budget: MaxUnavailable,
    pub reload: Reload,
    /// Whether the image has templates and hooks. Otherwise, the Pod sets `files`.
    pub has_package: bool,
    /// Whether the Pod has the `check` hook or setting.
    pub has_check: bool,
    /// Whether the check of a package is a hook. Otherwise, it is the setting, as without a package.
    pub prefers_check_hook: bool,
    /// Whether a Pod without a package sets `health-check`. Otherwise, only the readiness probe detects harm.
    pub has_health_check: bool,
    /// Whether `on-exit` is `exit`.
    pub exits_with_program: bool,
    pub strategy: Strategy,
    pub min_ready_seconds: u64,
    /// Whether `topology` is `leader`. Without a package, one template has the role, and no Pod has data.
    pub has_leader: bool,
    /// Whether a template lists the endpoints of two bound Services.
    pub has_binds: bool,
    /// Whether a template of the image lists the peers. Without the canary, one always does.
    pub lists_peers: bool,
    /// Whether `rollout` is `canary`.
    pub has_canary: bool,
    /// The `stability-window`.
    pub window: Duration,
    /// The `rollout-timeout`.
    pub timeout: Duration,
    pub secret: SecretSource,
    pub probe_target: ProbeTarget,
    /// Whether the cache survives a container restart.
    pub has_cache: bool,
    pub needs: Needs,
    /// Additional settings. With `reconfigure: none`, the program watches its files.
    pub annotations: &'static [(&'static str, &'static str)],
    /// The delay of the readiness probe.
    pub probe: Duration,
    /// The shortest delay of a message to or from the API server.
    pub latency: Duration,
    /// The duration of each render and of each write.
    pub write_time: Duration,
    pub check_time: Duration,
    /// The time from the start of a program until it works.
    pub startup: Duration,
    /// The time from the stop signal until a program exits. The grace period is long enough for that.
    pub shutdown: Duration,
}

impl Setup {
    fn limit(self) -> SizeLimit {
        self.size_limit
            .map_or_else(SizeLimit::default, SizeLimit::for_tests)
    }

    fn has_check_hook(self) -> bool {
        self.has_check && self.has_package && self.prefers_check_hook
    }

    fn has_check_setting(self) -> bool {
        self.has_check && !self.has_check_hook()
    }

    /// Returns whether a change from or to `StartOnly` restarts the program.
    fn restarts_for_start_only(self) -> bool {
        self.reload == Reload::Restart || self.annotations.contains(&RESTART_RULE)
    }

    fn has_http_check(self) -> bool {
        let mut annotations = self.annotations.iter();
        annotations.any(|(key, value)| *key == "health-check" && value.starts_with("http"))
    }

    /// Returns the duration of two consecutive updates, of which one checks two roles.
    fn update_time(self) -> Duration {
        self.check_time * 3 + self.write_time * 4
    }

    /// Returns the time after which [`Edit::SlowlyHarmful`] takes effect.
    fn slow_harm(self) -> Duration {
        (self.window * 2).saturating_sub(secs(5))
    }

    /// Returns the time after which a revision that works must be stable.
    pub fn long(self) -> Duration {
        self.window * 2 + secs(10 + self.min_ready_seconds)
    }
}

/// The annotation that describes the edit which only a new process can load.
pub const RESTART_RULE: (&str, &str) = ("restart-if-changed", "text: StartOnly");

pub const SETUP: Setup = Setup {
    replicas: 3,
    size_limit: None,
    budget: MaxUnavailable::Percent(25),
    reload: Reload::Confirming,
    has_package: true,
    has_check: true,
    prefers_check_hook: true,
    has_health_check: true,
    exits_with_program: false,
    strategy: Strategy::Surge,
    min_ready_seconds: 0,
    has_leader: false,
    has_binds: false,
    lists_peers: false,
    has_canary: true,
    window: secs(30),
    timeout: secs(300),
    secret: SecretSource::Env,
    probe_target: ProbeTarget::Kubesup,
    has_cache: true,
    needs: Needs::Nothing,
    annotations: &[],
    probe: secs(1),
    latency: Duration::from_millis(5),
    write_time: Duration::ZERO,
    check_time: Duration::ZERO,
    startup: secs(2),
    shutdown: Duration::from_millis(500),
};

/// An existing chart that runs kubesup as its entrypoint, and keeps its own probe and Secret volume.
pub const CHART: Setup = Setup {
    has_package: false,
    secret: SecretSource::Watch,
    probe_target: ProbeTarget::Program,
    ..SETUP
};

/// Something that happens by itself. The numbers are indexes of Pods, unless they are documented otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Task {
    Deliver(usize, Channel),
    /// The next message about the Lease arrives.
    Lease(usize),
    Tick(usize),
    /// The render, check or write at this position in the container ends.
    Work(usize, usize),
    /// The program finishes its startup.
    Up(usize),
    /// kubesup finds the signal handler of a program that is not healthy yet.
    FindHandler(usize),
    Reload(usize),
    /// The program exits after a stop signal.
    Exit(usize),
    /// A harmful edit takes effect.
    Harm(usize),
    /// The program exits because of a [`Quirk`].
    QuirkExit(usize),
    Probe(usize),
    Start(usize),
    Stop(usize),
    Controller,
    /// The write with this index takes effect, although its sender has stopped waiting.
    Land(usize),
    /// The scheduled change with this index happens.
    Scheduled(usize),
    /// A slow program responds to the health check.
    Respond(usize),
}

pub struct World {
    pub setup: Setup,
    pub now: Duration,
    /// The Pods that have existed, in order of creation.
    pub pods: Vec<Pod>,
    spec: Spec,
    /// The number of additional Pods that the workload wants. They have endpoints, but never start.
    pending_replicas: usize,
    /// The content of each ConfigMap in [`NAMES`].
    edits: [Edit; NAMES.len()],
    pub state: Arc<RolloutState>,
    /// The number of writes, which is also the `resourceVersion`.
    pub version: u32,
    pub stored_copies: BTreeMap<String, Vec<u8>>,
    pub shards: Shards,
    lease: kubesup_election::Record,
    access: Access,
    late_writes: Vec<(Duration, Request)>,
    scheduled: Vec<(Duration, Change)>,
    /// Whether a dependency of all programs is down.
    has_outage: bool,
    /// Whether each version of the Secret makes every program unhealthy.
    bad_secrets: Vec<bool>,
    /// The version of the Secret that the kubelets last read.
    mounted_secret: usize,
    /// The version of the bound Services' endpoints.
    backends: u8,
    /// The edits with which programs have become unhealthy, and those with which they run out of memory.
    obsolete: BTreeSet<Edit>,
    overloaded: BTreeSet<Edit>,
    /// The endpoints that the watches were last notified of.
    published_endpoints: Vec<(usize, bool, bool)>,
    /// The workload that the watches were last notified of, and whether it was updating.
    published_workload: Option<(Spec, bool)>,
    controller_at: Option<Duration>,
    gate: gate::Gate,
    history: History,
    renderer: Renderer,
    /// Chooses among simultaneous tasks. Without it, their order is fixed.
    pub shuffle: Option<fastrand::Rng>,
    pub log: Log,
}

impl World {
    /// Returns a world in which the workload has just been created.
    pub fn cold(setup: Setup) -> World {
        let template = Template {
            image: Image::V1,
            name: 0,
            restarts: 0,
        };
        let mut world = World {
            setup,
            now: Duration::ZERO,
            pods: Vec::new(),
            spec: Spec {
                template,
                replicas: setup.replicas,
                is_outdated: true,
                is_readable: true,
            },
            pending_replicas: 0,
            edits: [Edit::Old; NAMES.len()],
            state: Arc::new(api::with_limit(RolloutState::default(), setup)),
            shards: Shards::default(),
            version: 0,
            stored_copies: BTreeMap::new(),
            lease: lease::empty(),
            access: Access::Full,
            late_writes: Vec::new(),
            scheduled: Vec::new(),
            has_outage: false,
            bad_secrets: vec![false],
            mounted_secret: 0,
            backends: 0,
            obsolete: BTreeSet::new(),
            overloaded: BTreeSet::new(),
            published_endpoints: Vec::new(),
            published_workload: None,
            controller_at: None,
            gate: gate::Gate::default(),
            history: History::new(setup),
            renderer: Renderer::default(),
            shuffle: None,
            log: Log::default(),
        };
        world.propagate();
        world
    }

    /// Returns a world in which all members have long worked with [`Edit::Old`].
    pub fn warm(setup: Setup) -> World {
        let mut world = World::cold(setup);
        // A new group waits for its Lease to expire.
        let startup = if setup.has_leader { 40 } else { 15 };
        let slowness = setup.startup.saturating_sub(SETUP.startup);
        world.run((setup.long() + slowness).as_secs() + startup);
        assert!(world.all_run(Edit::Old), "{setup:?}");
        world.log = Log::default();
        world
    }

    /// Returns a warm world that records a timeline, and prints it if the test fails.
    pub fn new(setup: Setup) -> World {
        let mut world = World::warm(setup);
        world.log.enable();
        world
    }

    /// Returns the Pods that are not terminating.
    pub fn active(&self) -> impl DoubleEndedIterator<Item = (usize, &Pod)> {
        let pods = self.pods.iter().enumerate();
        pods.filter(|(_, pod)| pod.status == Status::Active)
    }

    fn endpoints(&self) -> impl Iterator<Item = (usize, bool, bool)> {
        let pods = self.pods.iter().enumerate();
        pods.filter(|(_, pod)| pod.status != Status::Gone)
            .filter_map(|(index, pod)| Some((index, pod.serving?, pod.status != Status::Active)))
            .chain(
                (0..self.pending_replicas).map(|index| (FIRST_PENDING_POD + index, false, false)),
            )
    }

    /// Makes the workload want this many more Pods, without the cost of simulating them.
    pub fn set_pending_replicas(&mut self, count: usize) {
        self.pending_replicas = count;
        self.history.most_replicas += count;
        self.notify_all(Channel::Workload);
        self.propagate();
    }

    pub fn peers(&self) -> Vec<Peer> {
        self.endpoints()
            .map(|(index, serving, terminating)| Peer {
                id: PodId::of(&pod::pod_uid(self.setup, index)),
                ..pod::peer(index, serving, terminating)
            })
            .collect()
    }

    /// Returns the content of the ConfigMap that the Pod template names.
    pub fn latest(&self) -> Edit {
        self.edits[self.spec.template.name]
    }

    /// Returns the latest version of the Secret.
    fn secret(&self) -> usize {
        self.bad_secrets.len() - 1
    }

    pub fn group(&self) -> &Group {
        self.state.group.as_ref().unwrap()
    }

    pub fn summary(&self) -> Summary {
        let workload = self.spec.is_readable.then(|| self.workload());
        self.summary_with(workload)
    }

    fn summary_with(&self, workload: Option<Workload>) -> Summary {
        let secrets = Some(objects::secrets_id(self.setup, self.secret()));
        let with_restarts = |peers: Vec<Peer>| -> Vec<Peer> {
            let pods = self.endpoints().map(|(index, ..)| self.pods.get(index));
            let add = |(peer, pod): (Peer, Option<&Pod>)| Peer {
                restarts: pod.map(|it| it.crashes),
                ..peer
            };
            peers.into_iter().zip(pods).map(add).collect()
        };
        if self.state.is_large() {
            let mut survey = self.survey(workload);
            survey.peers = with_restarts(survey.peers);
            return Summary::of_large_group(&self.state, &survey, secrets);
        }
        let peers = with_restarts(self.peers());
        Summary::new(&self.state, &peers, workload.as_ref(), secrets)
    }

    /// Returns the result of `kubesup rollout status --wait`.
    pub fn verdict(&self) -> Verdict {
        let live = self.latest().config_maps(self.spec.template.name);
        self.summary().verdict(live.id())
    }

    /// Returns the phase of that result.
    pub fn gate(&self) -> RolloutPhase {
        self.verdict().phase()
    }

    /// Returns whether `kubesup rollout status --wait` fails because of an undo.
    pub fn is_held(&self) -> bool {
        self.verdict() == Verdict::Held
    }

    /// Returns whether the Pod's program can serve requests now.
    pub fn works(&self, pod: &Pod) -> bool {
        self.is_intact(pod) && self.has_needed_peers(pod)
    }

    /// Returns whether the Pod's program works if it has the peers that it needs.
    fn is_intact(&self, pod: &Pod) -> bool {
        let Some(program) = pod.program().filter(|it| it.up_at.is_none()) else {
            return false;
        };
        let edit = program.content.edit;
        let is_harmed =
            edit == Edit::SlowlyHarmful && program.loaded_at + self.setup.slow_harm() <= self.now;
        let has_bad_secret = self.bad_secrets[program.content.secret];
        pod.template.image.accepts(edit)
            && !self.obsolete.contains(&edit)
            && program.started_with != Edit::WrongPort
            && !program.content.leads_with(Edit::HangsLeader)
            && !(pod.is_faulty() || is_harmed || self.has_outage || has_bad_secret)
    }

    /// Returns the Pods that are available and can serve requests.
    pub fn working(&self) -> impl Iterator<Item = &Pod> {
        let pods = self.pods.iter();
        pods.filter(|pod| pod.is_available() && self.works(pod))
    }

    /// Returns whether the desired number of Pods exists, and all of them work with the edit.
    pub fn all_run(&self, edit: Edit) -> bool {
        let running = self.working().filter(|pod| pod.loaded() == Some(edit));
        running.count() == self.spec.replicas && self.active().count() == self.spec.replicas
    }

    fn runs_out_of_memory(&self, edit: Edit) -> bool {
        edit == Edit::OutOfMemory || self.overloaded.contains(&edit)
    }

    fn harm_at(&self, pod: &Pod) -> Option<Duration> {
        let (edit, since) = (pod.loaded()?, pod.program()?.loaded_at);
        if self.runs_out_of_memory(edit) {
            return Some(since + secs(8));
        }
        let at = since + self.setup.slow_harm();
        (edit == Edit::SlowlyHarmful && self.now < at).then_some(at)
    }

    fn for_each_task(&self, mut visit: impl FnMut(Duration, Task)) {
        let mut add = |at: Option<Duration>, task| {
            if let Some(at) = at {
                visit(at.max(self.now), task);
            }
        };
        for (index, (at, _)) in self.scheduled.iter().enumerate() {
            add(Some(*at), Task::Scheduled(index));
        }
        for (index, (at, _)) in self.late_writes.iter().enumerate() {
            add(Some(*at), Task::Land(index));
        }
        add(self.controller_at, Task::Controller);
        for (index, pod) in self.pods.iter().enumerate() {
            add(pod.stops_at, Task::Stop(index));
            add(pod.starts_at, Task::Start(index));
            add(pod.probe_at, Task::Probe(index));
            let Some(container) = &pod.container else {
                continue;
            };
            add(pod.response_at, Task::Respond(index));
            add(self.harm_at(pod), Task::Harm(index));
            add(self.quirk_exit_at(pod), Task::QuirkExit(index));
            add(
                container.lease_messages.front().map(|it| it.0),
                Task::Lease(index),
            );
            if let Some(program) = &container.program
                && !pod.is_hung()
            {
                add(program.up_at, Task::Up(index));
                // Other programs offer no such evidence, so their signals wait for a health check.
                if self.setup.has_leader && program.up_at.is_none() {
                    let since = container.service.awaited_startup();
                    add(
                        since.map(|it| container.started_at + it),
                        Task::FindHandler(index),
                    );
                }
                add(program.reloads_at, Task::Reload(index));
                add(program.stops_at, Task::Exit(index));
            }
            for channel in CHANNELS {
                let due = container.due[channel as usize];
                let due = due.map(|at| at.max(pod.stalled_until[channel as usize]));
                add(due, Task::Deliver(index, channel));
            }
            for (position, (at, _)) in container.work.iter().enumerate() {
                add(Some(*at), Task::Work(index, position));
            }
            add(container.tick_at, Task::Tick(index));
        }
    }

    /// Returns the time of the next tasks, and those tasks. They can happen in any order.
    pub fn next_tasks(&self) -> (Duration, Vec<Task>) {
        let (mut first, mut tasks) = (Duration::MAX, Vec::new());
        self.for_each_task(|at, task| {
            if at < first {
                first = at;
                tasks.clear();
            }
            if at == first {
                tasks.push(task);
            }
        });
        (first, tasks)
    }

    /// Advances the clock to `at`, and performs the task.
    pub fn perform(&mut self, at: Duration, task: Task) {
        self.now = at;
        self.check_backends();
        if matches!(
            task,
            Task::Start(_)
                | Task::Up(_)
                | Task::Reload(_)
                | Task::Exit(_)
                | Task::Harm(_)
                | Task::Probe(_)
        ) {
            self.log.steps += 1;
        }
        match task {
            Task::Deliver(index, channel) => self.deliver(index, channel),
            Task::Lease(index) => self.deliver_lease_message(index),
            Task::Tick(index) => self.step(index, Input::Tick),
            Task::Work(index, position) => {
                let (_, work) = self.container(index).work.remove(position);
                self.end_work(index, work);
                self.run_service(index);
            }
            Task::Up(index) => self.finish_startup(index),
            Task::FindHandler(index) => self.step(index, Input::Lifecycle(Event::StartupObserved)),
            Task::Reload(index) => self.reload(index),
            Task::Exit(index) => {
                self.end_program(index, 0);
                self.run_service(index);
            }
            Task::Harm(index) if self.pods[index].loaded() == Some(Edit::SlowlyHarmful) => {
                self.pods[index].history.crashed_at = at;
            }
            Task::Harm(index) => self.crash(index, 137, "OOMKilled"),
            Task::QuirkExit(index) => self.change(Change::Exit(index)),
            Task::Respond(index) => {
                self.pods[index].response_at = None;
                self.check_health(index);
                self.run_service(index);
            }
            Task::Probe(index) => self.flip_readiness(index),
            Task::Start(index) => self.start_container(index),
            Task::Stop(index) => self.remove_pod(index),
            Task::Controller => {
                self.controller_at = None;
                match self.controller_step() {
                    Some(Step::Observe) => self.spec.is_outdated = false,
                    Some(Step::Create) => self.create_pod(),
                    Some(Step::Delete(index)) => self.delete_pod(index),
                    None => {}
                }
            }
            Task::Land(index) => {
                let (_, request) = self.late_writes.remove(index);
                self.land(&request);
            }
            Task::Scheduled(index) => {
                let (_, change) = self.scheduled.remove(index);
                self.change(change);
            }
        }
        self.propagate();
    }

    fn delete_pod(&mut self, index: usize) {
        self.log.record(self.now, index, format_args!("deleted"));
        self.track_loss(index);
        let pod = &mut self.pods[index];
        (pod.status, pod.starts_at) = (Status::Terminating, None);
        if !pod.is_lost {
            pod.stops_at = Some(self.now + secs(5));
        }
        self.notify(index, Channel::Pod);
        self.step(index, Input::Signal(Signal::Stop(15)));
    }

    fn remove_pod(&mut self, index: usize) {
        self.stop_container(index);
        let pod = &mut self.pods[index];
        pod.status = Status::Gone;
        (pod.starts_at, pod.stops_at, pod.probe_at) = (None, None, None);
    }

    /// Schedules the effects of a change: probes, watch updates and the controller's next step.
    fn propagate(&mut self) {
        let now = self.now;
        if self.access != Access::Unreachable {
            self.mounted_secret = self.secret();
        }
        for index in 0..self.pods.len() {
            if self.pods[index].container.is_none() {
                continue;
            }
            let is_ready =
                self.passes_probe(index) && self.pods[index].loaded() != Some(Edit::Unready);
            let pod = &mut self.pods[index];
            let at = pod.probe_at.unwrap_or(now + self.setup.probe);
            pod.probe_at = (pod.serving != Some(is_ready)).then_some(at);
        }
        if !self
            .endpoints()
            .eq(self.published_endpoints.iter().copied())
        {
            self.published_endpoints = self.endpoints().collect();
            self.notify_all(Channel::Peers);
        }
        let status = Some((self.spec, self.is_updating()));
        if self.published_workload != status {
            self.published_workload = status;
            self.notify_all(Channel::Workload);
        }
        let can_act = self.access != Access::Unreachable && self.controller_step().is_some();
        let at = self.controller_at;
        self.controller_at = can_act.then(|| at.unwrap_or(now + Duration::from_millis(100)));
        self.track_group();
        self.track_programs();
    }

    fn notify_all(&mut self, channel: Channel) {
        self.gate.is_current = false;
        for index in 0..self.pods.len() {
            self.notify(index, channel);
        }
    }

    /// Runs for at most this long, until the condition holds or a guarantee is violated.
    pub fn advance(&mut self, time: Duration, condition: impl Fn(&World) -> bool) {
        let (end, mut simultaneous) = (self.now + time, 0);
        while !condition(self) && self.violation().is_none() {
            let (at, tasks) = self.next_tasks();
            self.check_gate(at.min(end));
            if at > end {
                self.now = end;
                self.check_backends();
                return self.track_programs();
            }
            simultaneous = if at == self.now { simultaneous + 1 } else { 0 };
            self.require(Guarantee::NoBusyLoop, None, simultaneous < 10_000);
            let choice = self
                .shuffle
                .as_mut()
                .map_or(0, |rng| rng.usize(..tasks.len()));
            self.perform(at, tasks[choice]);
        }
    }

    #[track_caller]
    pub fn run(&mut self, seconds: u64) {
        self.advance(secs(seconds), |_| false);
        assert_eq!(self.violation(), None);
    }

    /// Runs until the condition holds, which must happen within this many seconds.
    #[track_caller]
    pub fn within(&mut self, seconds: u64, condition: impl Fn(&World) -> bool) {
        self.advance(secs(seconds), &condition);
        assert_eq!(self.violation(), None);
        assert!(condition(self), "the condition is false after {seconds} s");
    }

    /// Runs until the group must be at rest, and asserts all guarantees, the outcome and the edit of every Pod.
    #[track_caller]
    pub fn assert_settles(&mut self, outcome: RolloutPhase, edit: Edit) {
        self.settle();
        self.within(0, |it| it.all_run(edit));
        assert_eq!(self.gate(), outcome);
        assert!(self.is_idle(), "the group is not idle");
    }

    /// Runs until the group must be at rest, and asserts all guarantees.
    #[track_caller]
    pub fn settle(&mut self) {
        self.finish();
        assert_eq!(self.violation(), None);
    }
}
