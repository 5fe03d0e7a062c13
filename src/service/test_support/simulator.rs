//! An in-memory supervisor with a fake disk, a fake Lease, and processes that run until a test ends them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use kubesup_election::{Lease, ObservedBy, Record, WriteOutcome};
use kubesup_lifecycle::control::ControlResponse;
use kubesup_lifecycle::{Command, Event, ExitCause};
use kubesup_render::package::{Package, Source};
use kubesup_render::renderer::Renderer;
use kubesup_settings::Hook;
use kubesup_settings::{Key, Layer, Layers, Origin, load, resolve};
use kubesup_state::{Delta, PodIdentity, Store, TypedDelta, WatchKey};
use serde_json::{Value, json};

use super::clocks;
use super::program::Program;
use crate::{
    DrainMode, ElectionMode, Input, LeaseEvent, LeaseRequest, LeaseSnapshot, MetricUpdate, Output,
    RenderRequest, RolloutRequest, Service, ServiceParams, Write, WriteError, WriteReport,
};

pub const CONFIG: &str =
    "{{cfg.greeting}} leads={{#if kube.leader.is_self}}true{{else}}false{{/if}}";

#[expect(
    clippy::struct_excessive_bools,
    reason = "each flag injects an independent fault"
)]
pub struct Simulator {
    pub service: Service,
    pub now: Duration,
    pub disk: BTreeMap<String, String>,
    /// All requested writes, including failed writes.
    pub writes: Vec<Write>,
    pub fails_writes: bool,
    /// Whether writes fail after replacing the files.
    pub tears_writes: bool,
    pub user_toml: Option<String>,
    pub started: Vec<Hook>,
    /// Whether the files made the main process the leader, for each time that it started.
    pub led_at_start: Vec<bool>,
    /// The number of writes before each start of the main process.
    pub writes_at_start: Vec<usize>,
    pub signalled: Vec<(Hook, i32)>,
    pub killed: Vec<Hook>,
    /// Whether kills have no effect.
    pub ignores_kills: bool,
    pub program: Program,
    pub holds_renders: bool,
    pub held: Option<Box<RenderRequest>>,
    pub render_canceled: bool,
    /// Whether writes stay pending until the test completes them.
    pub holds_writes: bool,
    pub held_writes: VecDeque<Result<WriteReport, WriteError>>,
    /// The inputs of each `check` hook run.
    pub checks: Vec<Write>,
    pub acks_lease_writes: bool,
    /// The Lease requests.
    pub lease: Vec<LeaseRequest>,
    /// The rollout requests.
    pub rollout: Vec<RolloutRequest>,
    version: u64,
    pub exit: Option<i32>,
    /// The control responses.
    pub responses: Vec<(u64, ControlResponse)>,
    /// The actions that the metrics counted.
    pub actions: Vec<&'static str>,
    /// The log messages.
    lines: Vec<String>,
    renderer: Renderer,
    inputs: VecDeque<Input>,
}

/// Returns a released Lease.
pub fn released(term: u64) -> Record {
    Record {
        version: "10".into(),
        term,
        released: Some(term),
        ..Record::default()
    }
}

/// Returns a Lease with this holder.
pub fn held(holder: &str, term: u64) -> Record {
    Record {
        version: "10".into(),
        holder: holder.into(),
        term,
        duration: Duration::from_secs(15),
        ..Record::default()
    }
}

pub fn package() -> Package {
    let source = |text: &str| Source {
        origin: "a test".into(),
        text: text.into(),
    };
    let hooks = [
        (Hook::Run, "#!/bin/sh\nexec sleep 1000"),
        (Hook::Reconfigure, "#!/bin/sh\n"),
    ];
    Package {
        default_toml: Some(source("greeting = \"default\"")),
        hooks: hooks.map(|(hook, text)| (hook, source(text))).into(),
        config: [("app.conf".to_owned(), source(CONFIG))].into(),
        ..Package::default()
    }
}

impl Simulator {
    pub fn new(given: &[(Key, &str)]) -> Simulator {
        Simulator::of(package(), given)
    }

    /// Creates a service named `db` that has received no updates.
    pub fn of(package: Package, given: &[(Key, &str)]) -> Simulator {
        let name = Layer::new(Origin::Flag).with(Key::Name, "db");
        let flags = given
            .iter()
            .fold(name, |layer, (key, value)| layer.with(*key, *value));
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![flags],
        };
        let identity = PodIdentity {
            namespace: "shop".into(),
            pod_name: "db-0".into(),
            ..PodIdentity::default()
        };
        let settings = resolve(&layers, None).expect("settings");
        Simulator {
            service: Service::new(ServiceParams {
                store: Store::new(identity, layers),
                settings,
                base: Ok(Arc::new(package)),
                variables: BTreeMap::new(),
                http: None,
                drains: DrainMode::No,
                election_mode: ElectionMode::Group {
                    nonce: "now".into(),
                },
            }),
            now: Duration::from_secs(1),
            disk: BTreeMap::new(),
            writes: Vec::new(),
            fails_writes: false,
            tears_writes: false,
            user_toml: None,
            started: Vec::new(),
            led_at_start: Vec::new(),
            writes_at_start: Vec::new(),
            signalled: Vec::new(),
            killed: Vec::new(),
            ignores_kills: false,
            program: Program::default(),
            holds_renders: false,
            held: None,
            render_canceled: false,
            holds_writes: false,
            held_writes: VecDeque::new(),
            checks: Vec::new(),
            acks_lease_writes: true,
            lease: Vec::new(),
            rollout: Vec::new(),
            version: 10,
            exit: None,
            responses: Vec::new(),
            actions: Vec::new(),
            lines: Vec::new(),
            renderer: Renderer::default(),
            inputs: VecDeque::new(),
        }
    }

    /// Creates a service whose program runs with the greeting `a`.
    pub fn running(given: &[(Key, &str)]) -> Simulator {
        let mut simulator = Simulator::new(given);
        simulator.see_pod(json!({}));
        simulator.see_config("a");
        assert_eq!(simulator.started, [Hook::Run]);
        simulator
    }

    pub fn see_pod(&mut self, annotations: Value) {
        let mut all = json!({"kubesup.dev/config": "c"});
        if let (Some(all), Value::Object(more)) = (all.as_object_mut(), annotations) {
            all.extend(more);
        }
        let pod = json!({
            "metadata": {"name": "db-0", "namespace": "shop", "uid": "u-0", "annotations": all},
            "spec": {"containers": [{"name": "db"}]},
            "status": {"podIP": "10.0.0.1"},
        });
        self.see_pods(&[pod]);
        let slice = json!({"metadata": {"name": "db-x"}, "addressType": "IPv4", "endpoints": []});
        let slice = serde_json::from_value(slice).expect("an EndpointSlice");
        let slices = WatchKey::EndpointSlices {
            service: "db".into(),
        }
        .update(TypedDelta::EndpointSlices(Delta::Reset(vec![slice])));
        self.send(Input::Observed(vec![slices]));
    }

    /// Replaces the list of Pods.
    pub fn see_pods(&mut self, pods: &[Value]) {
        let pods = pods.iter().cloned().map(serde_json::from_value);
        let pods = pods.collect::<Result<_, _>>().expect("Pods");
        self.send(Input::Observed(vec![
            WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(pods))),
        ]));
    }

    /// Updates the ConfigMap. An empty greeting omits the key.
    pub fn see_config(&mut self, greeting: &str) {
        self.see_config_with(greeting, "");
    }

    pub fn see_config_with(&mut self, greeting: &str, more: &str) {
        let greeting = if greeting.is_empty() {
            String::new()
        } else {
            format!("greeting = \"{greeting}\"\n")
        };
        let object =
            json!({"metadata": {"name": "c"}, "data": {"a.toml": format!("{greeting}{more}")}});
        let object = serde_json::from_value(object).expect("a ConfigMap");
        self.send(Input::Observed(vec![
            WatchKey::ConfigMap { name: "c".into() }
                .update(TypedDelta::ConfigMaps(Delta::Reset(vec![object]))),
        ]));
    }

    /// Deletes the ConfigMap.
    pub fn delete_config(&mut self) {
        self.send(Input::Observed(vec![
            WatchKey::ConfigMap { name: "c".into() }
                .update(TypedDelta::ConfigMaps(Delta::Reset(Vec::new()))),
        ]));
    }

    /// Returns the log messages with this prefix.
    pub fn logged(&self, prefix: &str) -> Vec<String> {
        let lines = self.lines.iter();
        lines
            .filter(|line| line.starts_with(prefix))
            .cloned()
            .collect()
    }

    pub fn see_lease(&mut self, record: Record) {
        self.send(Input::Lease(LeaseEvent::Seen(LeaseSnapshot {
            lease: Lease::Present(record),
            fencing_token: None,
            observed_by: ObservedBy::Listed,
        })));
    }

    /// Simulates a Lease write by another client. The watch first delivers this member's last write.
    pub fn edit_lease(&mut self, mut record: Record) {
        self.version += 1;
        record.version = self.version.to_string();
        let before = std::mem::replace(&mut self.program.lease, record.clone());
        for record in [before, record] {
            self.send(Input::Lease(LeaseEvent::Seen(LeaseSnapshot {
                lease: Lease::Present(record),
                fencing_token: None,
                observed_by: ObservedBy::Changed,
            })));
        }
    }

    /// Simulates the exit of a job.
    pub fn end(&mut self, job: Hook, code: i32) {
        self.send(Input::Lifecycle(ended(job, code)));
    }

    /// Simulates the exit of the `check` hook with this output.
    pub fn end_check(&mut self, code: i32, logged: &[&str]) {
        self.send(Input::Checked(Ok(Event::Ended {
            job: Hook::Check,
            code,
            output: logged.iter().map(|line| (*line).to_owned()).collect(),
            cause: ExitCause::default(),
        })));
    }

    /// Advances the time and runs each timer at its deadline.
    pub fn advance(&mut self, time: Duration) {
        let until = self.now + time;
        for _ in 0..10_000 {
            match self.service.due() {
                Some(due) if due <= until => {
                    self.now = self.now.max(due);
                    self.send(Input::Tick);
                }
                _ => {
                    self.now = until;
                    return;
                }
            }
        }
        panic!("a timer keeps firing at {:?}", self.now);
    }

    /// Completes the held render.
    pub fn finish_render(&mut self) {
        let request = self.held.take().expect("a held render");
        let result = request.execute(&mut self.renderer);
        self.send(Input::Rendered(result));
    }

    /// Completes the oldest held write.
    pub fn end_write(&mut self) {
        let written = self.held_writes.pop_front().expect("a held write");
        self.send(Input::Written(written));
    }

    pub fn send(&mut self, input: Input) {
        self.inputs.push_back(input);
        while let Some(input) = self.inputs.pop_front() {
            self.program.on_input(&input);
            for output in self.service.step(input, clocks(self.now)) {
                self.program.on_output(&output, self.now);
                self.execute(output);
            }
        }
    }

    fn execute(&mut self, output: Output) {
        match output {
            Output::Render(request) if self.holds_renders => self.held = Some(request),
            Output::Render(request) => {
                let result = request.execute(&mut self.renderer);
                self.inputs.push_back(Input::Rendered(result));
            }
            Output::CancelRender => self.render_canceled = true,
            Output::Write(write) => {
                if !self.fails_writes {
                    self.disk = (*write.config.files).clone();
                }
                self.program.on_write(self.has_leader_files(), self.now);
                let written = if self.fails_writes || self.tears_writes {
                    Err(WriteError {
                        errors: vec![crate::DiskError::Files("the disk is full".to_owned())],
                        partial: !self.fails_writes,
                    })
                } else {
                    Ok(WriteReport::default())
                };
                self.writes.push(write);
                if self.holds_writes {
                    self.held_writes.push_back(written);
                } else {
                    self.inputs.push_front(Input::Written(written));
                }
            }
            Output::WatchUserToml(_) | Output::Rescan => {
                let is_again = matches!(output, Output::Rescan);
                let text = self.user_toml.clone();
                let logged = text.map(|text| Source {
                    origin: "user.toml".into(),
                    text,
                });
                self.inputs.push_front(if is_again {
                    Input::Rescanned(Ok(logged))
                } else {
                    Input::UserToml(Ok(logged))
                });
            }
            Output::PersistHistory(_) => self.inputs.push_front(Input::HistoryLoaded(Vec::new())),
            Output::Check(write) => self.checks.push(write),
            Output::Run(command) => self.run(command),
            Output::Lease(request) => {
                if let LeaseRequest::Write { write, .. } = &request
                    && self.acks_lease_writes
                {
                    self.version += 1;
                    let outcome = WriteOutcome::Ok(self.version.to_string());
                    let event = LeaseEvent::Written(write.id, outcome);
                    self.inputs.push_back(Input::Lease(event));
                }
                self.lease.push(request);
            }
            Output::Rollout(request) => self.rollout.push(request),
            Output::Exit(code) => self.exit = Some(code),
            Output::ControlResponse(number, response) => self.responses.push((number, response)),
            Output::Metric(MetricUpdate::Action(action)) => self.actions.push(action),
            Output::Log(line) => self.lines.push(line.text),
            _ => {}
        }
    }

    fn has_leader_files(&self) -> bool {
        self.disk.values().any(|text| text.ends_with("leads=true"))
    }

    fn run(&mut self, command: Command) {
        match command {
            Command::Start { job, .. } => {
                self.started.push(job);
                if job == Hook::Run {
                    self.led_at_start.push(self.has_leader_files());
                    self.writes_at_start.push(self.writes.len());
                }
                let pid = i32::try_from(self.started.len()).expect("few");
                self.inputs
                    .push_back(Input::Lifecycle(Event::Started { job, pid }));
            }
            Command::Signal { job, signal, .. } => self.signalled.push((job, signal)),
            // The test decides when the hook exits.
            Command::Kill(Hook::Check) => self.killed.push(Hook::Check),
            Command::Kill(_) if self.ignores_kills => {}
            Command::Kill(job) => {
                self.killed.push(job);
                self.inputs.push_back(Input::Lifecycle(ended(job, 137)));
            }
            Command::Cleanup { .. } => self.inputs.push_back(Input::Lifecycle(Event::CleanedUp)),
            _ => {}
        }
    }
}

fn ended(job: Hook, code: i32) -> Event {
    Event::Ended {
        job,
        code,
        output: Vec::new(),
        cause: ExitCause::default(),
    }
}
