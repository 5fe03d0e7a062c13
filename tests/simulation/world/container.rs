//! Drives a real [`Service`] as the supervisor does, and runs its program and hooks.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use kubesup_election::Moment;
use kubesup_lifecycle::status::Phase;
use kubesup_lifecycle::{Command, Drained, Event, ExitCause, Files, Now};
use kubesup_service::announce::EventTracker;
use kubesup_service::{
    CacheUpdate, Clocks, HandoverRecord, Input, Level, LoadedCache, Output, RolloutRequest,
    Service, Write,
};
use kubesup_settings::Hook;
use kubesup_state::{CachedState, Part, WatchKey};

use super::api::{Call, is_write};
use super::disk::Work;
use super::guarantees::Disruption;
use super::lease::Message;
use super::program::{Content, Program, Role};
use super::{CHANNELS, Channel, Edit, Guarantee, Reload, World};
use crate::secs;

const RELOAD: Duration = Duration::from_millis(500);

/// The cache directory, with the supervisor's interval between writes.
#[derive(Default)]
pub struct Cache {
    written: Option<CacheUpdate>,
    handover: Option<HandoverRecord>,
    pending: Option<CacheUpdate>,
    not_before: Duration,
}

impl Cache {
    pub fn load(&mut self, uid: &str) -> LoadedCache {
        (self.pending, self.not_before) = (None, Duration::ZERO);
        let cached = self.written.clone().map(|update| {
            let state = update.into_state("earlier".into());
            let mut bytes = Vec::new();
            state.write(&mut bytes, u64::MAX).unwrap();
            CachedState::read(&bytes, uid).unwrap()
        });
        LoadedCache {
            cached,
            handover: self.handover.clone(),
        }
    }

    fn update(&mut self, service: &Service, now: Duration) {
        self.write_if_due(now);
        if service.replaces_handover() {
            self.handover = service.handover();
        }
        let latest = self.pending.as_ref().or(self.written.as_ref());
        if let Some(update) = service.cache_update()
            && !latest.is_some_and(|it| it.is_same(&update))
        {
            (self.pending, self.not_before) = (Some(update), self.not_before.max(now));
        }
    }

    pub fn write_if_due(&mut self, now: Duration) {
        if self.not_before <= now && self.pending.is_some() {
            self.written = self.pending.take();
            self.not_before += secs(5);
        }
    }
}

#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub struct Container {
    pub service: Service,
    inputs: VecDeque<Input>,
    events: EventTracker,
    pub started_at: Duration,
    pub tick_at: Option<Duration>,
    /// Whether the watches have listed their objects since their last error.
    pub is_connected: bool,
    pub watches_rollout: bool,
    pub watches_workload: bool,
    pub has_state_error: bool,
    /// The request in flight, and its ID.
    pub call: Option<(u64, Call)>,
    /// When each channel next delivers.
    pub due: [Option<Duration>; CHANNELS.len()],
    /// The messages about the Lease, and when they arrive.
    pub lease_messages: VecDeque<(Duration, Message)>,
    /// The renders, checks and writes in progress, and when they end.
    pub work: Vec<(Duration, Work)>,
    /// The jobs whose start waits for that work.
    held: Vec<Hook>,
    pub disk: Option<Content>,
    /// The version of the bound Services' endpoints on disk.
    pub backends: Option<u8>,
    /// When those endpoints began to differ from the program's.
    pub backends_written_at: Duration,
    /// Since when the program has been able to load each newer version that the watches have delivered.
    pub unloaded_backends: Vec<(Duration, u8)>,
    /// The version of the Secret in the Pod's volume.
    mounted_secret: usize,
    /// That version when the member last sent a request.
    pub sent_secret: usize,
    watches_files: bool,
    pub program: Option<Program>,
    /// Whether the reload command is waiting for the program.
    is_reloading: bool,
    /// Whether the container has had only one edit on disk.
    pub has_first_edit: bool,
}

impl Container {
    pub fn new(service: Service, mounted_secret: usize, now: Duration) -> Container {
        Container {
            service,
            inputs: VecDeque::new(),
            events: EventTracker::default(),
            started_at: now,
            tick_at: None,
            is_connected: false,
            watches_rollout: false,
            watches_workload: false,
            has_state_error: false,
            call: None,
            due: Default::default(),
            lease_messages: VecDeque::new(),
            work: Vec::new(),
            held: Vec::new(),
            disk: None,
            backends: None,
            backends_written_at: now,
            unloaded_backends: Vec::new(),
            mounted_secret,
            sent_secret: mounted_secret,
            watches_files: false,
            program: None,
            is_reloading: false,
            has_first_edit: true,
        }
    }

    pub fn mount_secret(&mut self, version: usize) {
        if std::mem::replace(&mut self.mounted_secret, version) != version && self.watches_files {
            self.inputs.push_back(self.watched_files());
        }
        if let Some(disk) = &mut self.disk {
            disk.secret = version;
        }
    }

    /// Returns the generation of the watch of the group's EndpointSlices, if that watch is running.
    pub(super) fn slices_watch(&self) -> Option<u64> {
        let mut watches = self.service.desired_watches().iter();
        watches
            .find(|it| matches!(it.0, WatchKey::EndpointSlices { .. }))
            .map(|it| *it.1)
    }

    fn watched_files(&self) -> Input {
        let digests = [("/etc/tls/VERSION".into(), self.mounted_secret.to_string())];
        Input::WatchedFiles(Arc::new(digests.into()))
    }

    pub(super) fn content(&self, write: &Write, files: &Files) -> Content {
        let objects = &write.cluster_state.inputs.sources.objects;
        let edit = match files.get("config/a.toml") {
            Some(rendered) => rendered.as_bytes(),
            None => &write.cluster_state.inputs.files["a.toml"].content,
        };
        let secret = match objects.get(&Part::Secret("tls".into())) {
            Some(secret) => String::from_utf8_lossy(&secret.content["VERSION"])
                .parse()
                .unwrap(),
            None => self.mounted_secret,
        };
        Content {
            edit: Edit::parse(edit),
            secret,
            members: files.get("config/members").map(|it| it.parse().unwrap()),
            role: files
                .get("config/role")
                .map_or(Role::None, |it| Role::parse(it)),
        }
    }

    pub(super) fn respond(&mut self, input: Input) {
        self.inputs.push_back(input);
    }

    fn report(&mut self, event: Event) {
        self.inputs.push_back(Input::Lifecycle(event));
    }

    fn end_reload(&mut self, code: i32) {
        if std::mem::take(&mut self.is_reloading) {
            self.report(ended(Hook::Reconfigure, code));
        }
    }
}

pub(super) fn ended(job: Hook, code: i32) -> Event {
    Event::Ended {
        job,
        code,
        output: Vec::new(),
        cause: ExitCause::default(),
    }
}

impl World {
    /// Passes an input to the service, if its container runs.
    pub fn step(&mut self, index: usize, input: Input) {
        if let Some(container) = &mut self.pods[index].container {
            container.inputs.push_back(input);
            self.run_service(index);
        }
    }

    /// Steps the service until it has no input left.
    pub(super) fn run_service(&mut self, index: usize) {
        let now = self.now;
        let mono = now.saturating_sub(self.container(index).started_at);
        let clocks = Clocks {
            lifecycle: Now {
                mono,
                wall: now.as_secs(),
            },
            leadership: Moment {
                boot: mono,
                wall: now.as_micros().try_into().unwrap(),
            },
        };
        let watches = self.container(index).service.desired_watches().len();
        let slices_watch = self.container(index).slices_watch();
        let (mut exit, mut steps) = (None, 0);
        while exit.is_none()
            && let Some(input) = self.container(index).inputs.pop_front()
        {
            steps += 1;
            if steps > 1000 {
                return self.require(Guarantee::NoBusyLoop, Some(index), false);
            }
            for output in self.container(index).service.step(input, clocks) {
                match output {
                    Output::Exit(code) => exit = Some(code),
                    output => self.execute(index, output),
                }
            }
            for job in std::mem::take(&mut self.container(index).held) {
                self.start_job(index, job);
            }
        }
        // A template that reads a leader adds the Leases of the bound Services.
        if self.setup.has_binds && self.container(index).service.desired_watches().len() > watches {
            self.notify(index, Channel::Peers);
        }
        if self.setup.has_canary && self.container(index).slices_watch() > slices_watch {
            self.notify(index, Channel::Peers);
        }
        let pod = &mut self.pods[index];
        let container = pod.container.as_mut().unwrap();
        container.tick_at = container.service.due().map(|at| container.started_at + at);
        // `/readyz` passes again if a drain ends without a restart.
        if let Some(program) = &mut container.program
            && self.setup.has_binds
            && program.is_leaving
            && container.service.snapshot().status.phase == Phase::Running
        {
            program.is_leaving = false;
            pod.history.disrupted_until = now;
        }
        if self.setup.has_cache {
            pod.cache.update(&container.service, now);
        }
        if let Some(code) = exit {
            pod.cache.write_if_due(Duration::MAX);
            self.crash(index, code, "Error");
        }
    }

    fn execute(&mut self, index: usize, output: Output) {
        let container = self.container(index);
        let response = match output {
            Output::Render(request) => {
                let result = Input::Rendered(request.execute(&mut self.renderer));
                return self.begin_work(index, Work::Render(Box::new(result)));
            }
            Output::Check(write) => return self.begin_work(index, Work::Check(write)),
            Output::Write(write) => return self.begin_work(index, Work::Write(write)),
            Output::Drain(_) => {
                self.begin_shutdown(index);
                if self.pods[index].is_available() {
                    return;
                }
                Input::Lifecycle(Event::Drained(Drained::Gone))
            }
            Output::WatchUserToml(_) => Input::UserToml(Ok(None)),
            Output::WatchFiles(_) => {
                container.watches_files = true;
                container.watched_files()
            }
            Output::PersistHistory(_) => Input::HistoryLoaded(Vec::new()),
            Output::Run(command) => return self.run_command(index, command),
            Output::Rollout(RolloutRequest::Watch { .. }) => {
                (container.watches_rollout, container.watches_workload) = (true, true);
                self.notify(index, Channel::Workload);
                return self.notify(index, Channel::State);
            }
            Output::Rollout(RolloutRequest::WatchWorkload(is_wanted)) => {
                container.watches_workload = is_wanted;
                return self.notify(index, Channel::Workload);
            }
            Output::Rollout(RolloutRequest::Send {
                number, request, ..
            }) => {
                container.sent_secret = container.mounted_secret;
                let is_write = is_write(&request);
                self.log.record_detail(self.now, index, &request);
                assert!(
                    self.container(index)
                        .call
                        .replace((number, Call::Sent(request)))
                        .is_none()
                );
                if is_write {
                    self.log.steps += 1;
                    self.log.last_sender = Some((index, self.log.steps));
                }
                return self.notify(index, Channel::Call);
            }
            Output::Lease(request) => {
                return self.send_lease_message(index, Message::Request(request));
            }
            Output::Log(line) if line.level != Level::Debug => {
                // The service logs each Event.
                let snapshot = container.service.snapshot();
                let events = container.events.rollout_events(&snapshot);
                if self.log.is_enabled() {
                    let others = self.container(index).events.events(&snapshot.history);
                    let written = events
                        .iter()
                        .chain(&others)
                        .filter(|it| it.is_written_by(&snapshot));
                    self.log.written_events += written.count();
                }
                // A member without EndpointSlices requests no drain, but `/readyz` fails.
                let omits_peers = snapshot
                    .observed
                    .state
                    .as_ref()
                    .is_some_and(|it| it.omits_peers);
                if omits_peers && snapshot.status.phase == Phase::Draining {
                    self.begin_shutdown(index);
                }
                self.log.events.extend(events);
                self.log.record_detail(self.now, index, &snapshot.rollout);
                return self
                    .log
                    .record(self.now, index, format_args!("    log: {}", line.text));
            }
            _ => return,
        };
        self.container(index).inputs.push_back(response);
    }

    fn start_job(&mut self, index: usize, job: Hook) {
        let container = self.container(index);
        if container.holds(job) {
            return container.held.push(job);
        }
        container.report(Event::Started { job, pid: 2 });
        match job {
            Hook::Run => self.start_program(index),
            Hook::Reconfigure => {
                self.log
                    .record(self.now, index, format_args!("gets a reload request"));
                self.container(index).is_reloading = true;
                self.begin_reload(index);
            }
            Hook::HealthCheck | Hook::Suitability if self.pods[index].is_hung() => {}
            Hook::HealthCheck if self.pods[index].warns() => self.end_health_check(index, 1),
            Hook::HealthCheck if self.pods[index].responds_slowly() => {
                self.pods[index].response_at = Some(self.now + Duration::from_secs(2));
            }
            Hook::HealthCheck => self.check_health(index),
            Hook::Suitability => self.end_suitability(index, 0),
            _ => panic!("the package has no hook {job:?}"),
        }
    }

    fn run_command(&mut self, index: usize, command: Command) {
        let (now, container) = (self.now, self.container(index));
        match command {
            Command::Start { job, .. } => self.start_job(index, job),
            Command::Kill(job) | Command::Signal { job, .. } if container.held.contains(&job) => {
                container.held.retain(|it| *it != job);
                container.report(ended(job, 137));
            }
            Command::Kill(Hook::Check) => container.kill_check(),
            Command::Signal { job: Hook::Run, .. } => {
                self.begin_shutdown(index);
                let stops_at = now + self.setup.shutdown;
                if let Some(program) = &mut self.container(index).program {
                    program.stops_at.get_or_insert(stops_at);
                }
            }
            Command::Kill(Hook::Run) => self.end_program(index, 137),
            Command::Kill(Hook::Reconfigure)
            | Command::Signal {
                job: Hook::Reconfigure,
                ..
            } => self.container(index).end_reload(137),
            Command::Kill(Hook::HealthCheck)
            | Command::Signal {
                job: Hook::HealthCheck,
                ..
            } => self.end_health_check(index, 137),
            Command::Kill(Hook::Suitability) => self.end_suitability(index, 137),
            Command::Cleanup { .. } => self.container(index).report(Event::CleanedUp),
            _ => {}
        }
    }

    pub(super) fn check_health(&mut self, index: usize) {
        let pod = &self.pods[index];
        let responds = pod.loaded().is_some() && !pod.pauses(self.now);
        let works = responds && self.works(pod);
        let cause = ExitCause {
            is_error_response: self.setup.has_http_check() && responds && !works,
            ..ExitCause::default()
        };
        self.end_health_check_with(index, if works { 0 } else { 2 }, cause);
    }

    fn end_health_check(&mut self, index: usize, code: i32) {
        self.end_health_check_with(index, code, ExitCause::default());
    }

    fn end_health_check_with(&mut self, index: usize, code: i32, cause: ExitCause) {
        let container = self.container(index);
        if let Some(program) = &mut container.program {
            program.has_passed_last_check = code <= 1;
            if code == 0 {
                program.passed_as = program.content.role;
                program.has_been_healthy = true;
            }
        }
        container.report(Event::Ended {
            job: Hook::HealthCheck,
            code,
            output: Vec::new(),
            cause,
        });
    }

    fn end_suitability(&mut self, index: usize, code: i32) {
        let pod = &mut self.pods[index];
        pod.history.reported_position = if code == 0 { pod.position } else { 0 };
        let (ended, stdout) = (ended(Hook::Suitability, code), pod.position.to_string());
        self.container(index)
            .inputs
            .push_back(Input::SuitabilityResult { ended, stdout });
    }

    fn start_program(&mut self, index: usize) {
        let up_at = self.now + self.setup.startup;
        let content = self.container(index).disk.unwrap();
        self.log
            .record(self.now, index, format_args!("starts with {content:?}"));
        self.log.starts.push((index, content.edit));
        self.check_start(index, content);
        self.container(index).program = Some(Program {
            content,
            backends: self.container(index).backends,
            started_with: content.edit,
            started_at: self.now,
            loaded_at: up_at,
            up_at: Some(up_at),
            reloads_at: None,
            stops_at: None,
            is_leaving: false,
            has_passed_last_check: false,
            has_been_healthy: false,
            has_led: false,
            has_ignored_role: false,
            passed_as: Role::None,
            hung_since: None,
        });
    }

    pub(super) fn finish_startup(&mut self, index: usize) {
        let program = self.container(index).program.as_mut().unwrap();
        program.up_at = None;
        if program.content.edit.prevents_start()
            || program.content.crashes_leader()
            || self.pods[index].is_crashing
        {
            self.end_program(index, 1);
            self.run_service(index);
        }
        self.end_disruption(index);
    }

    /// Requests a reload, which a starting program performs after its startup.
    pub(super) fn begin_reload(&mut self, index: usize) {
        self.check_disruption(index, Disruption::Reload);
        let (now, is_signal) = (self.now, self.setup.reload == Reload::Signal);
        let container = self.container(index);
        let Some(program) = &mut container.program else {
            return container.end_reload(1);
        };
        program
            .reloads_at
            .get_or_insert(program.up_at.unwrap_or(now) + RELOAD);
        if is_signal {
            container.end_reload(0);
        }
    }

    pub(super) fn reload(&mut self, index: usize) {
        let (now, container) = (self.now, self.container(index));
        let (content, mut program) = (container.readable(), container.program.unwrap());
        if content.crashes_leader() {
            self.check_load(index, content);
            self.end_program(index, 1);
            return self.run_service(index);
        }
        let is_refused = self.pods[index].has_lost_reload()
            || (matches!(content.edit, Edit::Typo | Edit::StartOnly)
                && program.started_with != content.edit);
        program.reloads_at = None;
        program.has_ignored_role =
            is_refused && self.is_ignored(content.edit) && content.role != program.content.role;
        if is_refused {
            self.log
                .record(now, index, format_args!("refuses {content:?}"));
            self.pods[index].history.has_suffered = true;
        } else {
            self.log
                .record(now, index, format_args!("reloads {content:?}"));
            self.check_load(index, content);
            if program.content.edit != content.edit {
                program.loaded_at = now;
            }
            program.has_led |= matches!(program.content.role, Role::Leader(_));
            program.content = content;
            program.backends = self.container(index).backends;
        }
        self.container(index).program = Some(program);
        let fails = is_refused && self.setup.reload != Reload::Blind;
        self.container(index).end_reload(fails.into());
        if !program.is_leaving {
            self.end_disruption(index);
        }
        if !is_refused {
            self.confirm_reload(index);
        }
        self.run_service(index);
    }

    fn begin_shutdown(&mut self, index: usize) {
        if self.pods[index].program().is_some_and(|it| !it.is_leaving) {
            self.log
                .record(self.now, index, format_args!("is drained or stopped"));
            self.check_disruption(index, Disruption::Restart);
            self.container(index).program.as_mut().unwrap().is_leaving = true;
        }
    }

    pub(super) fn end_program(&mut self, index: usize, code: i32) {
        let container = self.container(index);
        if container.program.take().is_some() {
            container.report(ended(Hook::Run, code));
            container.end_reload(1);
            self.log
                .record(self.now, index, format_args!("exits with status {code}"));
            if code == 1 {
                self.pods[index].history.crashed_at = self.now;
            }
            if code != 0 {
                self.end_disruption(index);
            }
        }
    }
}
