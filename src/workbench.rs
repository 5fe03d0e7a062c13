//! Owns one service without a shell, for `benches/work.rs`: what the core asks for is answered in memory and at once, so that only its
//! own work is measured. Never reads a clock or a file, and starts nothing.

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

/// The service, and the Service whose endpoints are its group.
pub const SERVICE: &str = "demo";

/// An object that is new or changed.
#[derive(Debug)]
pub enum Seen {
    /// The own Pod.
    Pod(Box<Pod>),
    /// One of the group's slices.
    Slice(Box<EndpointSlice>),
    /// One that the own Pod names.
    ConfigMap(Box<ConfigMap>),
}

/// The service, and what a shell would have of it.
#[derive(Debug)]
pub struct Workbench {
    service: Service,
    renderer: Renderer,
    now: Duration,
    inputs: VecDeque<Input>,
    /// What was rendered last.
    asked: Option<Box<Request>>,
    renderings: u64,
    /// What was written before the last, and last.
    written: [Arc<Files>; 2],
}

impl Workbench {
    /// Nothing has been seen yet.
    #[expect(
        clippy::missing_panics_doc,
        reason = "a test keeps the defaults free of problems"
    )]
    pub fn new(package: Package) -> Workbench {
        let name = Layer::new(Origin::Flag).with(Key::Name, SERVICE);
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![name],
        };
        let settings = resolve(&layers, None).expect("invariant: the defaults are settings");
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

    /// Has this seen, and does what is due by now. A change is rendered when it has settled: see [`pass`](Self::pass).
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

    /// Time passes, and whatever is due in it is done when it is.
    pub fn pass(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(due) = self.service.due().filter(|due| *due <= until) {
            self.now = self.now.max(due);
            self.tell(Input::Tick);
        }
        self.now = until;
    }

    /// Renders once more all that was rendered last. The bytes of all files.
    pub fn render(&mut self) -> usize {
        self.renderer.forget_files();
        let request = self.asked.as_ref();
        let made = request.map(|request| request.make(&mut self.renderer));
        let revision = made.and_then(|made| made.revision?.ok());
        revision.map_or(0, |revision| revision.files.values().map(String::len).sum())
    }

    /// Compares the last two renderings: how many files are to be written, and what that asks of the program.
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

    /// Builds the bytes of `/services`.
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

    /// How often the service has had its templates rendered.
    pub fn renderings(&self) -> u64 {
        self.renderings
    }

    /// What keeps the newest from being in force, one line each.
    pub fn problems(&self) -> Vec<String> {
        let snapshot = self.service.snapshot();
        let mut problems = snapshot.view.problems.clone();
        problems.extend(snapshot.rejections);
        if snapshot.service.is_none() {
            problems.push("nothing is in force".to_owned());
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

    /// As a shell does whose disk and processes take no time: hooks end well at once, and the program runs on.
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
