//! Builds realistic snapshots from objects and settings.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use kubesup_lifecycle::status::{Health, Phase, Status};
use kubesup_render::package::{Package, Source, binds, service_files};
use kubesup_render::renderer::Renderer;
use kubesup_service::snapshot::{CurrentConfig, Snapshot};
use kubesup_settings::Hook;
use kubesup_settings::paths::Paths;
use kubesup_settings::{Key, Layer, Layers, Origin, load};
use kubesup_state::{Delta, Document, ObservedState, PodIdentity, Store, TypedDelta, WatchKey};
use serde_json::{Value, json};

/// A builder for the cluster state and the service status.
pub struct Fixture {
    settings: Vec<(Key, &'static str)>,
    endpoints: Vec<Value>,
    bound: Vec<Value>,
    applied: Vec<Document>,
    status: Status,
    peer_mode: kubesup_state::PeerMode,
}

/// Returns a running, healthy `demo.default` service with one Pod.
pub fn demo() -> Fixture {
    Fixture {
        settings: Vec::new(),
        endpoints: Vec::new(),
        bound: Vec::new(),
        applied: Vec::new(),
        peer_mode: kubesup_state::PeerMode::Listed,
        status: Status {
            phase: Phase::Running,
            pid: Some(42),
            process_state_entered: 1_700_000_000,
            initialized: true,
            health: Health::Ok,
            ..Status::default()
        },
    }
}

impl Fixture {
    pub fn with(mut self, key: Key, value: &'static str) -> Fixture {
        self.settings.push((key, value));
        self
    }

    pub fn status(mut self, change: impl FnOnce(&mut Status)) -> Fixture {
        change(&mut self.status);
        self
    }

    /// Makes the Pod a member of a large group.
    pub fn in_large_group(mut self) -> Fixture {
        self.peer_mode = kubesup_state::PeerMode::Omitted;
        self.with(Key::Rollout, "canary")
    }

    /// Adds a member.
    pub fn member(mut self, name: &str, address: &str, conditions: Value) -> Fixture {
        self.endpoints.push(json!({
            "addresses": [address],
            "hostname": name,
            "conditions": conditions,
            "targetRef": {"kind": "Pod", "name": name, "uid": format!("uid-of-{name}")},
        }));
        self
    }

    /// Sets the ConfigMaps and Secrets of the live configuration.
    pub fn applied(mut self, documents: Vec<Document>) -> Fixture {
        self.applied = documents;
        self
    }

    /// Adds an endpoint to every bound Service.
    pub fn bound(mut self, address: &str, conditions: Value) -> Fixture {
        self.bound
            .push(json!({"addresses": [address], "conditions": conditions}));
        self
    }

    fn observed_state(&self) -> ObservedState {
        let flags = self
            .settings
            .iter()
            .fold(Layer::new(Origin::Flag), |layer, (key, text)| {
                layer.with(*key, *text)
            });
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![flags],
        };
        let identity = PodIdentity {
            namespace: "shop".to_owned(),
            pod_name: "demo-0".to_owned(),
            ..PodIdentity::default()
        };
        let pod = json!({
            "metadata": {
                "name": "demo-0", "namespace": "shop", "uid": "11111111-2222-3333-4444-555555555555",
                "labels": {"app.kubernetes.io/name": "demo", "app.kubernetes.io/version": "1.2.3"},
            },
            "spec": {"subdomain": "demo", "hostname": "demo-0", "containers": [{"name": "demo"}]},
            "status": {"podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}]},
        });
        let slice = json!({
            "metadata": {"name": "demo-1", "namespace": "shop"},
            "addressType": "IPv4",
            "endpoints": self.endpoints,
            "ports": [{"name": "http", "port": 8080}],
        });
        let mut store = Store::new(identity, layers);
        store.set_peer_mode(self.peer_mode);
        let pod = serde_json::from_value(pod).expect("a Pod");
        store.apply(WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(vec![pod]))));
        store.apply(
            WatchKey::EndpointSlices {
                service: "demo".to_owned(),
            }
            .update(TypedDelta::EndpointSlices(Delta::Reset(vec![
                serde_json::from_value(slice).expect("a slice"),
            ]))),
        );
        for watch in store.required_watches() {
            self.apply_bound(&mut store, watch);
        }
        store.observed_state()
    }

    /// Applies the list for a bind's watch. The list is empty unless the fixture has bound endpoints.
    fn apply_bound(&self, store: &mut Store, watch: WatchKey) {
        let has_endpoints = !self.bound.is_empty();
        match &watch {
            WatchKey::BoundSlices { .. } if !has_endpoints => {
                store.apply(watch.update(TypedDelta::EndpointSlices(Delta::Reset(Vec::new()))));
            }
            WatchKey::BoundSlices { services, .. } => {
                let slices = services.iter().map(|service| {
                    let slice = json!({
                        "metadata": {"name": format!("{service}-1"), "labels": {"kubernetes.io/service-name": service}},
                        "addressType": "IPv4",
                        "endpoints": self.bound,
                        "ports": [{"name": "sql", "port": 5432}],
                    });
                    serde_json::from_value(slice).expect("a slice")
                });
                let delta = Delta::Reset(slices.collect());
                store.apply(watch.update(TypedDelta::EndpointSlices(delta)));
            }
            WatchKey::BoundService { service, .. } => {
                let object = json!({"metadata": {"name": service, "annotations": {"kubesup.dev/export.user": "\"app\""}}});
                let object =
                    has_endpoints.then(|| serde_json::from_value(object).expect("a Service"));
                let delta = Delta::Reset(object.into_iter().collect());
                store.apply(watch.update(TypedDelta::Services(delta)));
            }
            _ => {}
        }
    }

    /// Returns the snapshot after the configuration was accepted.
    pub fn snapshot(self) -> Snapshot {
        let observed_state = self.observed_state();
        let mut state = observed_state
            .state
            .clone()
            .expect("a synced cluster state");
        let inputs = &mut Arc::make_mut(&mut state).inputs;
        Arc::make_mut(inputs).config.clone_from(&self.applied);
        let settings = observed_state.settings.clone().expect("settings");
        let source = |text: &str| Source {
            origin: "the test".into(),
            text: text.to_owned(),
        };
        let mut package = Package {
            default_toml: Some(source("greeting = \"hello\"\n[server]\nport = 8080\n")),
            ..Package::default()
        };
        package.hooks.insert(Hook::Run, source("#!/bin/sh\n"));
        package
            .hooks
            .insert(Hook::HealthCheck, source("#!/bin/sh\n"));
        let paths = Paths {
            svc: PathBuf::from("/kubesup/svc/demo"),
            root: PathBuf::from("/kubesup"),
            http: Some(([127, 0, 0, 1], 9631).into()),
        };
        let rendered = Renderer::default()
            .make(&state, &package, &settings, &paths)
            .expect("a rendered configuration");
        Snapshot {
            observed: Arc::new(observed_state),
            config: Some(Arc::new(CurrentConfig {
                file_incarnations: service_files::incarnations(
                    &state.inputs.files,
                    &BTreeMap::new(),
                    &BTreeMap::new(),
                ),
                settings,
                package: rendered.package,
                cluster_state: Arc::clone(&state),
                service_config: rendered
                    .service_config
                    .map(|applied| rendered.secret_paths.redact(&applied)),
                redacted: (!rendered.secret_paths.is_empty())
                    .then(|| rendered.secret_paths.redact(&rendered.cfg)),
                secret_paths: rendered.secret_paths,
                values: rendered.values,
                overrides: rendered.overrides,
                environment: rendered.environment,
                cfg: rendered.cfg,
                warnings: rendered.warnings,
                generation: 1,
                paths,
                startup_lines: kubesup_settings::StartupLines::default(),
            })),
            binds: binds::statuses(&state, &package.metadata),
            status: self.status,
            ..Snapshot::default()
        }
    }

    /// Returns the snapshot before the first render.
    pub fn unrendered(self) -> Snapshot {
        Snapshot {
            observed: Arc::new(self.observed_state()),
            ..Snapshot::default()
        }
    }
}
