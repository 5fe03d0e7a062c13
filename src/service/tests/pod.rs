//! Simulates a Pod whose program and hooks behave according to the configuration that they read.
//!
//! The greeting has the form `KIND-NUMBER`, and the kind selects the behavior. See [`Edit`].

use std::sync::Arc;

use kubesup_lifecycle::ExitCause;
use kubesup_render::package::Source;
use kubesup_state::{CachedState, Delta, TypedDelta, WatchKey};

use super::*;

pub const APP: &str = "config/app.conf";

/// The interval at which the program and its hooks act.
const TICK: Duration = Duration::from_millis(250);

/// The effect of a ConfigMap edit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Edit {
    Good,
    /// The document does not parse.
    Invalid,
    /// The `check` hook fails.
    Refused,
    /// The `check` hook never exits.
    Hanging,
    /// The program exits after it has loaded the edit.
    Crashing,
    /// The health check fails.
    Unhealthy,
    /// The health check exits with status 1.
    Warning,
    /// The `reconfigure` hook fails, and the program cannot start.
    Unloadable,
}

/// The effect of a dependency outage on the program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    Exits,
    Unhealthy,
    /// The health check exits with status 1.
    Warning,
    /// The health check never exits.
    Hangs,
}

/// The inputs and the cluster state in a set of files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content {
    pub members: usize,
    pub greeting: String,
    pub other: String,
    pub is_leader: bool,
    pub secret: u32,
}

impl Content {
    pub fn of(write: &Write) -> Content {
        let words: Vec<&str> = write.config.files[APP].split(' ').collect();
        let secret = &write.cluster_state.inputs.files["tls.crt"].content;
        Content {
            members: words[0].parse().expect("a number"),
            other: words[1].to_owned(),
            greeting: words[2].to_owned(),
            is_leader: words[3] == "leads=true",
            secret: String::from_utf8_lossy(secret).parse().expect("a number"),
        }
    }

    pub fn is(&self, edit: Edit) -> bool {
        self.greeting.starts_with(&format!("{edit:?}-"))
    }

    pub fn number(&self) -> u32 {
        let (_, number) = self.greeting.split_once('-').expect("a number");
        number.parse().expect("a number")
    }
}

#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent faults"
)]
pub struct Pod {
    pub simulator: Simulator,
    reloads: bool,
    flags: Vec<(Key, &'static str)>,
    /// The objects in the cluster.
    pub greeting: String,
    pub other: u32,
    pub secret: u32,
    pub peers: u8,
    /// The name of the Secret that the annotation refers to.
    pub secret_name: &'static str,
    pub image: &'static str,
    edits: u32,
    /// Whether the kubelet killed the previous container with SIGKILL.
    was_killed: bool,
    pub is_api_down: bool,
    pub outage: Option<Outage>,
    /// A greeting that has become harmful, so that the program exits with it.
    pub crashes_with: Option<String>,
    /// A greeting with which the program can start, but which it silently ignores in a reload.
    pub refuses_reload: Option<String>,
    /// A greeting that makes the `reconfigure` hook fail once the program has loaded it.
    pub disables_reload: Option<String>,
    /// When the program last accepted a reload.
    reloaded_at: Option<Duration>,
    /// Whether the program reloads its files on its own.
    pub watches_files: bool,
    /// The content that the running program has loaded.
    pub loaded: Option<Content>,
    /// The content of each start of the program.
    pub starts: Vec<Content>,
    /// The number of containers so far.
    pub containers: u32,
    cache: Option<CachedState>,
    /// The number of checks, starts and kills in this container that were already handled.
    handled: [usize; 3],
    is_checking: bool,
}

impl Pod {
    /// Returns a Pod whose container has not started. `reloads` adds a `reconfigure` hook.
    pub fn new(reloads: bool, flags: &[(Key, &'static str)]) -> Pod {
        let method: &[_] = if reloads {
            &[]
        } else {
            &[(Key::Reconfigure, "restart")]
        };
        Pod {
            simulator: Simulator::new(&[]),
            reloads,
            flags: [&[(Key::Service, "db")], method, flags].concat(),
            greeting: "Good-0".into(),
            other: 0,
            secret: 0,
            peers: 0,
            secret_name: "tls",
            image: "db:1",
            edits: 0,
            was_killed: false,
            is_api_down: false,
            outage: None,
            crashes_with: None,
            refuses_reload: None,
            disables_reload: None,
            reloaded_at: None,
            watches_files: false,
            loaded: None,
            starts: Vec::new(),
            containers: 0,
            cache: None,
            handled: [0; 3],
            is_checking: false,
        }
    }

    /// Returns a Pod whose first revision has passed the stability window.
    pub fn verified(reloads: bool, flags: &[(Key, &'static str)]) -> Pod {
        let mut pod = Pod::new(reloads, flags);
        pod.simulator.program.lease = held("db-1/db/u-1/x", 4);
        pod.start_container();
        pod.run(40);
        assert!(pod.simulator.service.snapshot().revisions.stable.is_some());
        pod
    }

    pub fn kill_container(&mut self) {
        self.was_killed = true;
        self.start_container();
    }

    pub fn start_container(&mut self) {
        let source = |text: &str| Source {
            origin: "a test".into(),
            text: text.into(),
        };
        let mut package = simulator::package();
        let template = format!("{{{{len svc.members}}}} {{{{cfg.other}}}} {CONFIG}");
        package.config.insert("app.conf".into(), source(&template));
        for hook in [Hook::Check, Hook::HealthCheck] {
            package.hooks.insert(hook, source("#!/bin/sh\n"));
        }
        package
            .hooks
            .retain(|hook, _| self.reloads || *hook != Hook::Reconfigure);
        let simulator = Simulator::of(package, &self.flags);
        let before = std::mem::replace(&mut self.simulator, simulator);
        self.simulator.program.lease = held("db-1/db/u-1/x", before.program.lease.term + 1);
        (self.loaded, self.handled, self.is_checking) = (None, [0; 3], false);
        self.containers += 1;
        self.simulator.service.await_cache();
        self.simulator
            .send(Input::CacheLoaded(Box::new(LoadedCache {
                cached: self.cache.clone(),
                handover: before.service.handover(),
            })));
        self.simulator.acks_lease_writes = !self.is_api_down;
        if self.is_api_down {
            self.simulator
                .send(Input::Observed(vec![WatchUpdate::ServerUnreachable]));
        }
        self.sync();
    }

    /// Sends all objects to the service, unless the API server is down.
    pub fn sync(&mut self) {
        fn parse<K: serde::de::DeserializeOwned>(object: Value) -> Delta<K> {
            Delta::Reset(vec![
                serde_json::from_value(object).expect("a valid object"),
            ])
        }
        if self.is_api_down {
            return;
        }
        let annotations = json!({"kubesup.dev/config": "c, other", "kubesup.dev/files": format!("secret/{}", self.secret_name)});
        let last = json!({"terminated": {"exitCode": if self.was_killed { 137 } else { 1 }}});
        let pod = json!({
            "metadata": {"name": "db-0", "namespace": "shop", "uid": "u-0", "annotations": annotations},
            "spec": {"containers": [{"name": "db", "image": self.image}]},
            "status": {"podIP": "10.0.0.1", "containerStatuses": [{"name": "db", "lastState": last, "ready": true}]},
        });
        let endpoints: Vec<Value> = (1..=self.peers)
            .map(|peer| json!({"addresses": [format!("10.0.1.{peer}")]}))
            .collect();
        let slice =
            json!({"metadata": {"name": "db-x"}, "addressType": "IPv4", "endpoints": endpoints});
        let quote = if self.greeting.starts_with("Invalid") {
            ""
        } else {
            "\""
        };
        let config_map = |name: &str, text: String| {
            let object = json!({"metadata": {"name": name}, "data": {"a.toml": text}});
            WatchKey::ConfigMap { name: name.into() }.update(TypedDelta::ConfigMaps(parse(object)))
        };
        let secret = json!({"metadata": {"name": self.secret_name}, "stringData": {"tls.crt": self.secret.to_string()}});
        self.simulator.send(Input::Observed(vec![
            WatchKey::Pod.update(TypedDelta::Pods(parse(pod))),
            WatchKey::EndpointSlices {
                service: "db".into(),
            }
            .update(TypedDelta::EndpointSlices(parse(slice))),
            config_map("c", format!("greeting = \"{}{quote}", self.greeting)),
            config_map("other", format!("other = {}", self.other)),
            WatchKey::Secret {
                name: self.secret_name.into(),
            }
            .update(TypedDelta::Secrets(parse(secret))),
        ]));
    }

    pub fn edit(&mut self, edit: Edit) {
        self.edits += 1;
        self.greeting = format!("{edit:?}-{}", self.edits);
        self.sync();
    }

    pub fn renew_secret(&mut self) {
        self.secret += 1;
        self.sync();
    }

    pub fn kill_program(&mut self) {
        if self.loaded.take().is_some() {
            self.simulator.send(Input::Lifecycle(Event::Ended {
                job: Hook::Run,
                code: 137,
                output: Vec::new(),
                cause: ExitCause {
                    signal: Some(9),
                    ..ExitCause::default()
                },
            }));
        }
    }

    /// Returns the content on disk, if this container has written any.
    pub fn disk(&self) -> Option<Content> {
        self.simulator.writes.last().map(Content::of)
    }

    /// Returns the greeting that the program runs with.
    pub fn running(&self) -> &str {
        self.loaded.as_ref().map_or("", |loaded| &loaded.greeting)
    }

    pub fn is_healthy(&self) -> bool {
        self.outage.is_none() && self.loaded.as_ref().is_some_and(|it| it.is(Edit::Good))
    }

    pub fn run(&mut self, seconds: u32) {
        for _ in 0..seconds * 4 {
            self.tick();
        }
    }

    pub fn tick(&mut self) {
        self.simulator.advance(TICK);
        self.follow_other_leader();
        self.run_check();
        let is_running = |pod: &Pod, hook| pod.simulator.program.running.contains(&hook);
        self.load_at_start();
        if self.watches_files && self.loaded.is_some() {
            self.reload(self.disk());
        }
        let is_stopped = std::mem::take(&mut self.simulator.signalled).contains(&(Hook::Run, 15));
        let exits = self.loaded.as_ref().is_some_and(|loaded| {
            loaded.is(Edit::Crashing)
                || loaded.is(Edit::Unloadable)
                || self.outage == Some(Outage::Exits)
                || self.crashes_with.as_ref() == Some(&loaded.greeting)
        });
        if is_running(self, Hook::Run) && (is_stopped || exits) {
            self.simulator.end(Hook::Run, i32::from(!is_stopped));
        } else if is_running(self, Hook::Reconfigure) {
            let can_reload = self.disables_reload.as_deref() != Some(self.running());
            let disk = self
                .disk()
                .filter(|disk| can_reload && !disk.is(Edit::Unloadable));
            let code = i32::from(disk.is_none());
            self.reload(disk);
            self.simulator.end(Hook::Reconfigure, code);
        } else if is_running(self, Hook::HealthCheck) && self.outage != Some(Outage::Hangs) {
            let warns =
                self.outage == Some(Outage::Warning) || self.running().starts_with("Warning");
            let code = if self.is_healthy() {
                0
            } else if warns {
                1
            } else {
                2
            };
            self.simulator.end(Hook::HealthCheck, code);
        }
        self.load_at_start();
        if let Some(since) = self.simulator.service.awaited_confirmation()
            && self.reloaded_at >= Some(since)
        {
            self.simulator
                .send(Input::Lifecycle(Event::Confirmed { since }));
        }
        if let Some(update) = self.simulator.service.cache_update() {
            self.cache = Some(CachedState {
                cached_at: "earlier".into(),
                pod: update.pod,
                cluster_state: Arc::clone(&update.cluster_state),
                own_copy: update.own_copy,
            });
        }
        if self.simulator.exit.is_some() {
            self.was_killed = false;
            self.start_container();
        }
    }

    /// Loads content in the running program. `None` keeps the previous content.
    fn reload(&mut self, content: Option<Content>) {
        let Some(content) = content else { return };
        if self.refuses_reload.as_ref() == Some(&content.greeting) {
            return;
        }
        if !self.watches_files || self.loaded.as_ref() != Some(&content) {
            self.reloaded_at = Some(self.simulator.now);
        }
        self.loaded = Some(content);
    }

    fn load_at_start(&mut self) {
        let starts = &self.simulator.writes_at_start;
        for writes in &starts[std::mem::replace(&mut self.handled[1], starts.len())..] {
            let content = Content::of(&self.simulator.writes[writes - 1]);
            self.starts.push(content.clone());
            self.loaded = Some(content);
        }
        if !self.simulator.program.running.contains(&Hook::Run) {
            self.loaded = None;
        }
    }

    fn run_check(&mut self) {
        let kills = self
            .simulator
            .killed
            .iter()
            .filter(|hook| **hook == Hook::Check)
            .count();
        let is_killed = std::mem::replace(&mut self.handled[2], kills) != kills;
        let checks = self.simulator.checks.len();
        self.is_checking |= std::mem::replace(&mut self.handled[0], checks) != checks;
        let Some(content) = self
            .simulator
            .checks
            .last()
            .filter(|_| self.is_checking)
            .map(Content::of)
        else {
            return;
        };
        if is_killed || !content.is(Edit::Hanging) {
            self.is_checking = false;
            let code = if is_killed {
                137
            } else {
                i32::from(content.is(Edit::Refused))
            };
            self.simulator.end_check(code, &[]);
            // A follower checks the leader's files, and then its own.
            self.run_check();
        }
    }

    /// Delivers the renewals of another member that holds the Lease.
    fn follow_other_leader(&mut self) {
        let mut lease = self.simulator.program.lease.clone();
        if !self.is_api_down
            && lease.holder.starts_with("db-1/")
            && self.simulator.now.subsec_millis() == 0
        {
            lease.renewed += 1;
            self.simulator.edit_lease(lease);
        }
    }
}
