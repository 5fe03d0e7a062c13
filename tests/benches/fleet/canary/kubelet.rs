//! Replaces the kubelet: runs a supervisor for each Pod of a namespace, and writes the Pod's status.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::runtime::{WatchStreamExt as _, watcher};
use serde_json::{Value, json};

use crate::fleet::group::address;
use crate::support::kubesup::signal_process;
use crate::support::namespace::Namespace;
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{account, block_on};

/// How long [`Kubelet::sync`] waits for a change of a Pod.
const SYNC_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Starting,
    Ready,
    Terminating,
}

struct Container {
    supervisor: Child,
    /// The supervisor's only route to the API server, which counts its bytes.
    proxy: TcpProxy,
    phase: Phase,
}

pub struct Kubelet<'a> {
    namespace: &'a Namespace<'a>,
    /// Contains `package`, and a directory for each Pod.
    dir: &'a Path,
    changes: Receiver<Pod>,
    containers: BTreeMap<String, Container>,
    /// The bytes of every Pod that has ever started, as of the last call of [`Kubelet::take_traffic`].
    counted: BTreeMap<String, usize>,
    /// The bytes of the Pods that have been deleted since that call.
    departed: Vec<usize>,
}

impl<'a> Kubelet<'a> {
    pub fn new(namespace: &'a Namespace<'a>, dir: &'a Path) -> Kubelet<'a> {
        let (sender, changes) = channel();
        let watch = watcher(namespace.api::<Pod>(), watcher::Config::default());
        std::thread::spawn(move || {
            block_on(async {
                let mut pods = std::pin::pin!(watch.applied_objects());
                while let Some(Ok(pod)) = pods.next().await
                    && sender.send(pod).is_ok()
                {}
            });
        });
        Kubelet {
            namespace,
            dir,
            changes,
            containers: BTreeMap::new(),
            counted: BTreeMap::new(),
            departed: Vec::new(),
        }
    }

    /// Handles the next change of a Pod, and every program that has started or exited.
    pub fn sync(&mut self) {
        if let Ok(pod) = self.changes.recv_timeout(SYNC_INTERVAL) {
            let name = pod.name_any();
            if pod.metadata.deletion_timestamp.is_some() {
                self.terminate(&name);
            } else if !self.counted.contains_key(&name) {
                self.start(&name);
            }
        }
        let mut exited = Vec::new();
        for (name, container) in &mut self.containers {
            match container.phase {
                Phase::Starting if self.dir.join(name).join("started").exists() => {
                    container.phase = Phase::Ready;
                    self.namespace.status(name, readiness("True"));
                }
                Phase::Terminating
                    if container.supervisor.try_wait().expect("a child").is_some() =>
                {
                    exited.push(name.clone());
                }
                _ => {}
            }
        }
        for name in exited {
            let container = self.containers.remove(&name).expect("a container");
            (self.departed).push(container.proxy.bytes() - self.counted[&name]);
            self.namespace.delete::<Pod>(&name);
        }
    }

    fn start(&mut self, name: &str) {
        let dir = self.dir.join(name);
        fs::create_dir_all(dir.join("root")).expect("a root directory");
        self.namespace.address(name, &address(self.counted.len()));
        self.counted.insert(name.to_owned(), 0);
        let server = self.namespace.server;
        let token = account::token(self.namespace, "Pod", name);
        let proxy = TcpProxy::to(server);
        let kubeconfig = proxy.kubeconfig(&server.kubeconfig_with_token(name, &token));
        let builder = self.namespace.kubesup_with(&kubeconfig);
        let supervisor = builder
            .env("POD_NAME", name)
            .env("POD_DIR", &dir.display().to_string())
            .package(&self.dir.join("package"))
            .at("none", &dir.join("root"))
            .stdout(Stdio::null())
            .stderr(File::create(self.log(name)).expect("a log file"))
            .spawn()
            .expect("kubesup");
        let container = Container {
            supervisor,
            proxy,
            phase: Phase::Starting,
        };
        self.containers.insert(name.to_owned(), container);
    }

    fn terminate(&mut self, name: &str) {
        if let Some(container) = self.containers.get_mut(name)
            && container.phase != Phase::Terminating
        {
            container.phase = Phase::Terminating;
            signal_process(i32::try_from(container.supervisor.id()).expect("a pid"), 15);
            // The readiness probe fails as soon as the drain begins.
            self.namespace.status(name, readiness("False"));
        }
    }

    fn log(&self, name: &str) -> PathBuf {
        self.dir.join(name).join("log")
    }

    /// Returns the log of one running supervisor.
    pub fn sample_log(&self) -> String {
        let name = self.containers.keys().next().expect("a Pod");
        fs::read_to_string(self.log(name)).expect("a log")
    }

    /// Returns the number of Pods that have started, and have not been deleted.
    pub fn pods(&self) -> usize {
        self.containers.len()
    }

    /// Returns the bytes that each Pod has sent and received since the last call.
    pub fn take_traffic(&mut self) -> Vec<usize> {
        let mut traffic = std::mem::take(&mut self.departed);
        for (name, container) in &self.containers {
            let bytes = container.proxy.bytes();
            let before = self.counted.insert(name.clone(), bytes);
            traffic.push(bytes - before.unwrap_or_default());
        }
        traffic
    }
}

impl Drop for Kubelet<'_> {
    fn drop(&mut self) {
        for container in self.containers.values() {
            signal_process(i32::try_from(container.supervisor.id()).expect("a pid"), 15);
        }
        for container in self.containers.values_mut() {
            container.supervisor.wait().expect("the supervisor exits");
        }
    }
}

fn readiness(status: &str) -> Value {
    json!({"phase": "Running", "conditions": [{"type": "Ready", "status": status}]})
}
