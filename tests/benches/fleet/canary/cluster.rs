//! Runs one Deployment with the real controllers, and with the Role that `kubesup rbac` prints for it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use super::kubelet::Kubelet;
use super::requests::{AuditLog, Requests};
use crate::support::account::ACCOUNT;
use crate::support::api_server::User;
use crate::support::kubectl::in_namespace;
use crate::support::kubesup::{Kubesup, command_with_stdin};
use crate::support::namespace::{Namespace, SERVICE};
use crate::support::package::TestDir;
use crate::support::{block_on, tools};

/// The edit that passes the check, and fails the reload.
pub const BAD_EDIT: &str = "bad";

const CONFIG_MAP: &str = "demo-config";
const STATE: &str = "kubesup.demo.default.rollout";
/// Long enough for the release of the largest group on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(900);
/// The interval between two reads of a condition from the API server.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a group without a planner makes no request before it counts as idle.
const QUIET_PERIOD: Duration = Duration::from_secs(6);

pub struct Cluster<'a> {
    namespace: &'a Namespace<'a>,
    dir: &'a TestDir,
    members: usize,
    kubelet: RefCell<Kubelet<'a>>,
    audit_log: RefCell<AuditLog>,
    controllers: Child,
}

impl<'a> Cluster<'a> {
    /// Creates the Deployment. Its Pods start and stop only while a method waits.
    pub fn new(namespace: &'a Namespace<'a>, dir: &'a TestDir, members: usize) -> Cluster<'a> {
        write_package(dir);
        let manifests = manifests(members).map(|it| format!("---\n{it}\n")).concat();
        let package = dir.path().join("package").display().to_string();
        let rbac = [
            "rbac",
            "-n",
            namespace.name(),
            "--package",
            &package,
            "-f",
            "-",
        ];
        let rbac = command_with_stdin(&rbac, &[], &manifests);
        assert_eq!(rbac.code, Some(0), "{}", rbac.log);
        // The EndpointSlice controller skips a Pod whose node does not exist.
        let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node"}});
        for objects in [node.to_string(), rbac.stdout, manifests] {
            in_namespace(namespace, &["create", "-f", "-"], &objects).expect("valid manifests");
        }
        Cluster {
            namespace,
            dir,
            members,
            kubelet: RefCell::new(Kubelet::new(namespace, dir.path())),
            audit_log: RefCell::new(AuditLog::open(namespace.server)),
            controllers: start_controllers(namespace),
        }
    }

    pub fn edit(&self, edit: &str) {
        self.namespace.config_map(CONFIG_MAP, json!({"edit": edit}));
    }

    /// Begins a rolling update.
    pub fn release(&self) {
        let restart = ["rollout", "restart", "deployment", SERVICE];
        in_namespace(self.namespace, &restart, "").expect("a rolling update");
    }

    /// Returns the number of Pods whose program has been started or reloaded with this edit.
    pub fn pods_given(&self, edit: &str) -> usize {
        let loads =
            fs::read_to_string(self.dir.path().join("loads")).expect("a program has started");
        let loads = loads.lines().filter_map(|line| line.split_once(' '));
        let pods: BTreeSet<_> = loads.filter(|(it, _)| *it == edit).collect();
        pods.len()
    }

    pub fn take_requests(&self) -> Requests {
        self.audit_log.borrow_mut().take()
    }

    /// Returns the bytes that each Pod has sent and received since the last call.
    pub fn take_traffic(&self) -> Vec<usize> {
        self.kubelet.borrow_mut().take_traffic()
    }

    /// Waits until only the desired Pods exist, and they are available and have the current template.
    pub fn wait_for_pods(&self) {
        self.wait("the Deployment is complete", || {
            let deployment = block_on(self.namespace.api::<Deployment>().get(SERVICE));
            let deployment = deployment.expect("the Deployment");
            let status = deployment.status.unwrap_or_default();
            let desired = i32::try_from(self.members).ok();
            status.observed_generation == deployment.metadata.generation
                && [status.updated_replicas, status.available_replicas] == [desired; 2]
                && self.kubelet.borrow().pods() == self.members
        });
    }

    /// Runs `kubesup rollout status --wait`, and asserts its exit status.
    pub fn wait_for_rollout(&self, expected: i32) {
        let path = self.dir.path().join("status");
        let output = File::create(&path).expect("a file");
        let mut command = Kubesup::builder()
            .subcommand()
            .args(["rollout", "status", "deployment/demo", "--wait"])
            .args(["--namespace", self.namespace.name(), "--kubeconfig"])
            .arg(self.namespace.server.kubeconfig(User::Admin))
            .stdout(output.try_clone().expect("a file"))
            .stderr(output)
            .spawn()
            .expect("kubesup");
        self.wait("--wait exits", || {
            command.try_wait().expect("a child").is_some()
        });
        let output = fs::read_to_string(path).expect("the output");
        let status = command.wait().expect("a child");
        assert_eq!(status.code(), Some(expected), "{output}");
    }

    /// Waits until the planner has resigned, and the members have finished their requests.
    pub fn wait_until_idle(&self) {
        let mut activity = (0, Instant::now());
        self.wait("the group is idle", || {
            let mut audit_log = self.audit_log.borrow_mut();
            let requests = audit_log.read();
            let count = requests.total() - requests.watches();
            if count != activity.0 {
                activity = (count, Instant::now());
            }
            activity.1.elapsed() >= QUIET_PERIOD && self.waves()["planner"] == "vacant"
        });
    }

    fn waves(&self) -> Value {
        let state = block_on(self.namespace.api::<ConfigMap>().get(STATE)).expect("the state");
        let annotations = state.metadata.annotations.unwrap_or_default();
        let waves = annotations.get("kubesup.dev/rollout-waves");
        serde_json::from_str(waves.map_or("null", String::as_str)).expect("JSON")
    }

    /// Runs the kubelet until `is_done` returns true.
    fn wait(&self, description: &str, mut is_done: impl FnMut() -> bool) {
        let started_at = Instant::now();
        while !is_done() {
            assert!(
                started_at.elapsed() < TIMEOUT,
                "timed out waiting until {description}; waves: {}; log of one supervisor:\n{}",
                self.waves(),
                self.kubelet.borrow().sample_log()
            );
            let polled_at = Instant::now();
            while polled_at.elapsed() < POLL_INTERVAL {
                self.kubelet.borrow_mut().sync();
            }
        }
    }
}

impl Drop for Cluster<'_> {
    fn drop(&mut self) {
        self.controllers.kill().expect("a child");
        self.controllers.wait().expect("a child");
    }
}

/// Writes a package without a health check. Its hooks append each edit that they get to the file `loads`.
fn write_package(dir: &TestDir) {
    let load = format!(
        "#!/bin/sh\nread -r edit <{{{{pkg.svc_config_path}}}}/edit\necho $edit $POD_NAME >>{}/loads\n",
        dir.path().display()
    );
    dir.write("package/config/edit", "{{cfg.edit}}\n")
        .write("package/hooks/check", "#!/bin/sh\n")
        .write(
            "package/hooks/run",
            &format!("{load}: >$POD_DIR/started\nexec sleep 1000000\n"),
        )
        .write(
            "package/hooks/reconfigure",
            &format!("{load}[ $edit != {BAD_EDIT} ]\n"),
        );
}

fn manifests(members: usize) -> [Value; 3] {
    let labels = json!({"app.kubernetes.io/name": SERVICE});
    let annotations = json!({
        "kubesup.dev/service": SERVICE,
        "kubesup.dev/config": CONFIG_MAP,
        "kubesup.dev/rollout": "canary",
        "kubesup.dev/stability-window": "10s",
    });
    [
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CONFIG_MAP}, "data": {"edit": "first"}}),
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": SERVICE},
            "spec": {"clusterIP": "None", "selector": labels, "ports": [{"name": "http", "port": 8080}]}}),
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": SERVICE}, "spec": {
            "replicas": members,
            "selector": {"matchLabels": labels},
            "strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": "10%"}},
            "template": {
                "metadata": {"labels": labels, "annotations": annotations},
                "spec": {"nodeName": "node", "serviceAccountName": ACCOUNT,
                    "containers": [{"name": "demo", "image": "demo", "command": ["kubesup", "run"]}]},
            },
        }}),
    ]
}

fn start_controllers(namespace: &Namespace<'_>) -> Child {
    Command::new(tools::install("kube-controller-manager"))
        .arg("--kubeconfig")
        .arg(namespace.server.kubeconfig(User::Admin))
        .args(["--leader-elect=false", "--secure-port=0"])
        .arg("--controllers=deployment,replicaset,endpointslice")
        .stderr(Stdio::null())
        .spawn()
        .expect("kube-controller-manager")
}
