//! Runs a service without I/O for benchmarks.
//!
//! The harness completes every request immediately in memory, so a benchmark measures only the core logic.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;

use kubesup_common::EnvironmentDigest;
use kubesup_common::Hook;
use kubesup_common::settings::{Key, Layer, Layers, Origin, load, resolve};
use kubesup_election::Moment;
use kubesup_http::services::Item;
use kubesup_lifecycle::reaction::{Applied, Reaction, reaction};
use kubesup_lifecycle::{Command, Death, Event, Files, Now, ReconfigureKind};
use kubesup_os::files::diff::writes;
use kubesup_render::package::Package;
use kubesup_render::revision::Renderer;
use kubesup_service::snapshot::Snapshot;
use kubesup_service::{
    Beginning, Clocks, Drains, Electorate, Input, Output, Request, Service, Written,
};
use kubesup_state::{Change, Delta, Fold, PodIdentity, WatchKey};

/// The name of both the service and its Kubernetes Service.
pub const SERVICE: &str = "demo";

/// A created or updated object.
#[derive(Debug)]
pub enum Seen {
    /// The service's Pod.
    Pod(Box<Pod>),
    /// An EndpointSlice of the group.
    Slice(Box<EndpointSlice>),
    /// A ConfigMap that the Pod references.
    ConfigMap(Box<ConfigMap>),
}

/// A service with a simulated runtime.
#[derive(Debug)]
pub struct Workbench {
    service: Service,
    renderer: Renderer,
    now: Duration,
    inputs: VecDeque<Input>,
    /// The last render request.
    asked: Option<Box<Request>>,
    renderings: u64,
    /// The previous and the latest written files.
    written: [Arc<Files>; 2],
}

impl Workbench {
    /// Creates a harness with an empty cluster state.
    #[expect(
        clippy::missing_panics_doc,
        reason = "a test verifies that the defaults are valid"
    )]
    pub fn new(package: Package) -> Workbench {
        let name = Layer::new(Origin::Flag).with(Key::Name, SERVICE);
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![name],
        };
        let settings = resolve(&layers, None).expect("invariant: the default settings are valid");
        let identity = PodIdentity::default();
        Workbench {
            service: Service::new(Beginning {
                fold: Fold::new(identity, layers),
                settings,
                base: Ok(Arc::new(package)),
                variables: BTreeMap::new(),
                http: None,
                drains: Drains::No,
                electorate: Electorate::Nobody,
            }),
            renderer: Renderer::default(),
            now: Duration::ZERO,
            inputs: VecDeque::new(),
            asked: None,
            renderings: 0,
            written: Default::default(),
        }
    }

    /// Applies a watch update. Call [`advance`](Self::advance) to pass the debounce period and trigger a render.
    pub fn see(&mut self, seen: Seen) {
        let observation = match seen {
            Seen::Pod(pod) => WatchKey::Pod.saw(Change::Pods(Delta::Apply(pod))),
            Seen::Slice(slice) => WatchKey::EndpointSlices {
                service: SERVICE.to_owned(),
            }
            .saw(Change::EndpointSlices(Delta::Apply(slice))),
            Seen::ConfigMap(object) => WatchKey::ConfigMap {
                name: object.metadata.name.clone().unwrap_or_default(),
            }
            .saw(Change::ConfigMaps(Delta::Apply(object))),
        };
        self.tell(Input::Observed(vec![observation]));
    }

    /// Advances the clock and fires each timer at its due time.
    pub fn pass(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(due) = self.service.due().filter(|due| *due <= until) {
            self.now = self.now.max(due);
            self.tell(Input::Tick);
        }
        self.now = until;
    }

    /// Repeats the last render without cached files, and returns the total size in bytes.
    pub fn render(&mut self) -> usize {
        self.renderer.forget_files();
        let request = self.asked.as_ref();
        let made = request.map(|request| request.make(&mut self.renderer));
        let revision = made.and_then(|made| made.revision?.ok());
        revision.map_or(0, |revision| revision.files.values().map(String::len).sum())
    }

    /// Compares the last two renders, and returns the number of files to write and the required action.
    pub fn plan(&self) -> (usize, Reaction) {
        let [before, rendered] = &self.written;
        let bytes = |(path, text): (&String, &String)| (path.clone(), text.as_bytes().to_vec());
        let on_disk = before.iter().map(bytes).collect();
        let (mut applied, environment) = (Applied::default(), EnvironmentDigest::default());
        applied.started(before, environment);
        (
            writes(&on_disk, rendered, |_| false).write.len(),
            reaction(&applied, rendered, environment, ReconfigureKind::Hook),
        )
    }

    /// Serializes the `/services` response.
    pub fn services(&self) -> Vec<u8> {
        let Snapshot {
            service, status, ..
        } = self.service.snapshot();
        let items = service.iter();
        let items: Vec<_> = items
            .map(|service| Item::new(service, &status, Some(service.shown_cfg())))
            .collect();
        serde_json::to_vec(&items).unwrap_or_default()
    }

    /// Returns the number of renders that the service has requested.
    pub fn renderings(&self) -> u64 {
        self.renderings
    }

    /// Returns the errors that prevent the latest revision from becoming current.
    pub fn problems(&self) -> Vec<String> {
        let snapshot = self.service.snapshot();
        let mut problems = snapshot.view.problems.clone();
        problems.extend(snapshot.rejections);
        if snapshot.service.is_none() {
            problems.push("no current revision".to_owned());
        }
        problems
    }

    fn tell(&mut self, input: Input) {
        self.inputs.push_back(input);
        while let Some(input) = self.inputs.pop_front() {
            let clocks = Clocks {
                life: Now {
                    mono: self.now,
                    wall: self.now.as_secs(),
                },
                lead: Moment {
                    boot: self.now,
                    wall: 0,
                },
            };
            for output in self.service.step(input, clocks) {
                self.answer(output);
            }
        }
    }

    /// Simulates instant I/O: hooks succeed immediately, and the program keeps running.
    fn answer(&mut self, output: Output) {
        match output {
            Output::Render(request) => {
                self.renderings += 1;
                let made = request.make(&mut self.renderer);
                self.asked = Some(request);
                self.inputs.push_back(Input::Made(made));
            }
            Output::Write(write) => {
                self.written.swap(0, 1);
                self.written[1] = Arc::clone(&write.revision.files);
                self.inputs.push_back(Input::Written(Ok(Written {
                    installed: true,
                    ..Written::default()
                })));
            }
            Output::FollowUserToml(_) => self.inputs.push_back(Input::UserToml(Ok(None))),
            Output::KeepHistory(_) => self.inputs.push_back(Input::Recalled(Vec::new())),
            Output::Run(Command::Start { job, .. }) => {
                self.inputs
                    .push_back(Input::Happened(Event::Started { job, pid: 1 }));
                if job != Hook::Run {
                    self.inputs.push_back(Input::Happened(Event::Ended {
                        job,
                        code: 0,
                        output: Vec::new(),
                        cause: Death::default(),
                    }));
                }
            }
            _ => {}
        }
    }
}
