//! Runs a service without I/O for benchmarks.
//!
//! The harness completes every request immediately in memory, so a benchmark measures only the core logic.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kubesup_election::Moment;
use kubesup_http::services::Item;
use kubesup_lifecycle::action::{Action, Applied, required_action};
use kubesup_lifecycle::{Command, Event, ExitCause, Files, Now, ReconfigureKind};
use kubesup_os::files::diff::writes;
use kubesup_render::package::Package;
use kubesup_render::revision::Renderer;
use kubesup_service::snapshot::Snapshot;
use kubesup_service::{
    Clocks, DrainMode, ElectionMode, Input, Output, Request, Service, ServiceParams, WriteReport,
};
use kubesup_settings::EnvironmentDigest;
use kubesup_settings::Hook;
use kubesup_settings::{Key, Layer, Layers, Origin, load, resolve};
use kubesup_state::{Change, Delta, PodIdentity, Store, WatchKey};

/// The name of both the service and its Kubernetes Service.
pub const SERVICE: &str = "demo";

/// A created or updated object.
#[derive(Debug)]
pub enum ObjectUpdate {
    /// The service's Pod.
    Pod(Box<Pod>),
    /// An EndpointSlice of the group.
    Slice(Box<EndpointSlice>),
    /// A ConfigMap that the Pod references.
    ConfigMap(Box<ConfigMap>),
}

/// A service with a simulated runtime.
#[derive(Debug)]
pub struct BenchHarness {
    service: Service,
    renderer: Renderer,
    now: Duration,
    inputs: VecDeque<Input>,
    /// The last render request.
    last_request: Option<Box<Request>>,
    render_count: u64,
    /// The previous and the latest written files.
    written: [Arc<Files>; 2],
}

impl BenchHarness {
    /// Creates a harness with an empty cluster state.
    #[expect(
        clippy::missing_panics_doc,
        reason = "a test verifies that the defaults are valid"
    )]
    pub fn new(package: Package) -> BenchHarness {
        let name = Layer::new(Origin::Flag).with(Key::Name, SERVICE);
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![name],
        };
        let settings = resolve(&layers, None).expect("invariant: the default settings are valid");
        let identity = PodIdentity::default();
        BenchHarness {
            service: Service::new(ServiceParams {
                store: Store::new(identity, layers),
                settings,
                base: Ok(Arc::new(package)),
                variables: BTreeMap::new(),
                http: None,
                drains: DrainMode::No,
                election_mode: ElectionMode::Standalone,
            }),
            renderer: Renderer::default(),
            now: Duration::ZERO,
            inputs: VecDeque::new(),
            last_request: None,
            render_count: 0,
            written: Default::default(),
        }
    }

    /// Applies a watch update. Call [`advance`](Self::advance) to pass the debounce period and trigger a render.
    pub fn apply(&mut self, update: ObjectUpdate) {
        let watch_update = match update {
            ObjectUpdate::Pod(pod) => WatchKey::Pod.update(Change::Pods(Delta::Apply(pod))),
            ObjectUpdate::Slice(slice) => WatchKey::EndpointSlices {
                service: SERVICE.to_owned(),
            }
            .update(Change::EndpointSlices(Delta::Apply(slice))),
            ObjectUpdate::ConfigMap(object) => WatchKey::ConfigMap {
                name: object.metadata.name.clone().unwrap_or_default(),
            }
            .update(Change::ConfigMaps(Delta::Apply(object))),
        };
        self.send(Input::Observed(vec![watch_update]));
    }

    /// Advances the clock and fires each timer at its due time.
    pub fn advance(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(due) = self.service.due().filter(|due| *due <= until) {
            self.now = self.now.max(due);
            self.send(Input::Tick);
        }
        self.now = until;
    }

    /// Repeats the last render, and returns the total size in bytes.
    pub fn render(&mut self) -> usize {
        let request = self.last_request.as_ref();
        let result = request.map(|request| request.execute(&mut self.renderer));
        let revision = result.and_then(|result| result.revision?.ok());
        revision.map_or(0, |revision| revision.files.values().map(String::len).sum())
    }

    /// Compares the last two renders, and returns the number of files to write and the required action.
    pub fn plan(&self) -> (usize, Action) {
        let [before, rendered] = &self.written;
        let bytes = |(path, text): (&String, &String)| (path.clone(), text.as_bytes().to_vec());
        let on_disk = before.iter().map(bytes).collect();
        let (mut applied, environment) = (Applied::default(), EnvironmentDigest::default());
        applied.started(before, environment);
        (
            writes(&on_disk, rendered, |_| false).write.len(),
            required_action(&applied, rendered, environment, ReconfigureKind::Hook),
        )
    }

    /// Serializes the `/services` response.
    pub fn services(&self) -> Vec<u8> {
        let Snapshot {
            service, status, ..
        } = self.service.snapshot();
        let items = service.iter();
        let items: Vec<_> = items
            .map(|service| Item::new(service, &status, Some(service.redacted_cfg())))
            .collect();
        serde_json::to_vec(&items).unwrap_or_default()
    }

    /// Returns the number of renders that the service has requested.
    pub fn render_count(&self) -> u64 {
        self.render_count
    }

    /// Returns the errors that prevent the latest revision from becoming current.
    pub fn problems(&self) -> Vec<String> {
        let snapshot = self.service.snapshot();
        let mut problems = snapshot.observed.problem_lines();
        problems.extend(snapshot.rejections);
        if snapshot.service.is_none() {
            problems.push("no current revision".to_owned());
        }
        problems
    }

    fn send(&mut self, input: Input) {
        self.inputs.push_back(input);
        while let Some(input) = self.inputs.pop_front() {
            let clocks = Clocks {
                lifecycle: Now {
                    mono: self.now,
                    wall: self.now.as_secs(),
                },
                leadership: Moment {
                    boot: self.now,
                    wall: 0,
                },
            };
            for output in self.service.step(input, clocks) {
                self.handle_output(output);
            }
        }
    }

    /// Simulates instant I/O: hooks succeed immediately, and the program keeps running.
    fn handle_output(&mut self, output: Output) {
        match output {
            Output::Render(request) => {
                self.render_count += 1;
                let result = request.execute(&mut self.renderer);
                self.last_request = Some(request);
                self.inputs.push_back(Input::Rendered(result));
            }
            Output::Write(write) => {
                self.written.swap(0, 1);
                self.written[1] = Arc::clone(&write.revision.files);
                self.inputs.push_back(Input::WriteReport(Ok(WriteReport {
                    installed: true,
                    ..WriteReport::default()
                })));
            }
            Output::WatchUserToml(_) => self.inputs.push_back(Input::UserToml(Ok(None))),
            Output::PersistHistory(_) => self.inputs.push_back(Input::HistoryLoaded(Vec::new())),
            Output::Run(Command::Start { job, .. }) => {
                self.inputs
                    .push_back(Input::Lifecycle(Event::Started { job, pid: 1 }));
                if job != Hook::Run {
                    self.inputs.push_back(Input::Lifecycle(Event::Ended {
                        job,
                        code: 0,
                        output: Vec::new(),
                        cause: ExitCause::default(),
                    }));
                }
            }
            _ => {}
        }
    }
}
