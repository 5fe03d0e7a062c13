//! Runs the documented commands that require a cluster, with the real API server, kubectl and helm.
//!
//! The commands of each page run in order in their own namespace. If a command requires a kubelet, the test only checks
//! that its target exists.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::thread::ScopedJoinHandle;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde_json::json;

use super::controllers;
use super::rules::{Mode, app, known_commands};
use super::workdir::Workdir;
use crate::support::account;
use crate::support::api_server::{ApiServer, User};
use crate::support::kubectl::{helm_program, kubectl_program};
use crate::support::kubesup::Kubesup;
use crate::support::namespace::{Namespace, minimal_rules};
use crate::support::package::TestDir;
use crate::support::pair::{member, package, pair_in, wait_for_log_text};

/// The members and their package.
type Group = (Vec<Kubesup>, TestDir);

/// The namespace and the working directory for one page.
struct Fixture {
    namespace: Namespace<'static>,
    workdir: Workdir,
}

/// Returns a dedicated API server, because other tests create cluster-scoped admission policies with the same names.
fn cluster() -> &'static ApiServer {
    static CLUSTER: OnceLock<ApiServer> = OnceLock::new();
    CLUSTER.get_or_init(ApiServer::start)
}

/// Starts a group of one member, which joins the rollout when the page creates the state.
fn canary_group(namespace: &Namespace<'_>) -> Group {
    let rule = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch", "patch"]});
    namespace.role(minimal_rules(&[rule]));
    namespace.config_map("demo-config", json!({"greeting": "hello"}));
    let annotations = json!({
        "kubesup.dev/config": "demo-config", "kubesup.dev/rollout": "canary", "kubesup.dev/stability-window": "1s",
        "kubesup.dev/service": "demo",
    });
    let labels = json!({"app": "demo"});
    let container = json!({"name": "demo", "image": "demo", "command": ["kubesup", "run"]});
    namespace.put::<Deployment>(json!({
        "metadata": {"name": "demo"},
        "spec": {
            "replicas": 1, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels, "annotations": annotations}, "spec": {"containers": [container]}},
        },
    }));
    let pod = namespace.pod(annotations);
    let target = json!({"kind": "Pod", "name": "demo-0", "uid": pod.metadata.uid});
    namespace.put::<EndpointSlice>(json!({
        "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": "demo"}},
        "addressType": "IPv4", "endpoints": [{"addresses": ["10.1.0.1"], "targetRef": target}],
    }));
    let package = TestDir::new();
    package.write("hooks/run", "#!/bin/sh\nexec sleep 1000\n");
    let member = namespace.kubesup().package(package.path()).start();
    member.wait_ready();
    (vec![member], package)
}

impl Fixture {
    fn new(namespace: Namespace<'static>) -> Fixture {
        let workdir = Workdir::new();
        workdir.program("kubectl", kubectl_program());
        workdir.program("helm", helm_program());
        let home = workdir.path("home/.kube");
        std::fs::create_dir(&home).expect("a directory");
        let kubeconfig = namespace.server.kubeconfig(User::Admin);
        let text = std::fs::read_to_string(kubeconfig).expect("a file");
        let context = format!("user: test, namespace: {}}}", namespace.name);
        let text = text.replace("user: test}", &context);
        std::fs::write(home.join("config"), text).expect("a file");
        Fixture { namespace, workdir }
    }

    /// Sets up the prerequisites of a page, and returns any members that must keep running.
    fn for_page(file: &str) -> (Fixture, Option<Group>) {
        let server = cluster();
        match file {
            "docs/how-to/elect-a-leader.md" | "docs/how-to/troubleshoot.md" => {
                // Start a group with a leader. The commands on one of the pages require the namespace `shop`.
                let namespace = if file.contains("leader") {
                    Namespace::named(server, "shop".to_owned())
                } else {
                    Namespace::new(server)
                };
                // Use the default timing, because this API server runs at normal priority and all pages run
                // concurrently.
                let times = json!({"kubesup.dev/lease-duration": "15s", "kubesup.dev/demotion-timeout": "3s"});
                let fixture = Fixture::new(pair_in(namespace, &[], &times));
                account::make(&fixture.namespace);
                fixture
                    .namespace
                    .config_map("demo-config", json!({"greeting": "hello"}));
                let package = package();
                let first = member(&fixture.namespace, &package, 0);
                wait_for_log_text(&first, "acquired leadership in term 1");
                let second = member(&fixture.namespace, &package, 1);
                second.wait_ready();
                (fixture, Some((vec![first, second], package)))
            }
            "docs/reference/check.md" => {
                let fixture = Fixture::new(Namespace::new(server));
                fixture
                    .shell("kubectl apply -f manifests/")
                    .expect("the reader's manifests");
                controllers::reconcile(&fixture.namespace);
                fixture.namespace.endpoints(&[]);
                (fixture, None)
            }
            "docs/how-to/roll-out-an-edit.md" => {
                let fixture = Fixture::new(Namespace::new(server));
                let group = canary_group(&fixture.namespace);
                (fixture, Some(group))
            }
            "examples/nginx/README.md" | "examples/haproxy/README.md" => {
                let fixture = Fixture::new(Namespace::new(server));
                let web = "kubectl create deployment web --image=web && kubectl expose deployment web --port=80 && \
                    kubectl patch service web --patch='spec: {ports: [{name: http, port: 80}]}'";
                fixture.shell(web).expect("the Service web");
                (fixture, None)
            }
            _ => {
                let fixture = Fixture::new(Namespace::new(server));
                if let Some(text) = app(file) {
                    std::fs::write(fixture.workdir.path("app.yaml"), text).expect("a file");
                }
                (fixture, None)
            }
        }
    }

    fn shell(&self, text: &str) -> Result<String, String> {
        let home = self.workdir.path("home").display().to_string();
        // Share the kubectl discovery cache between pages.
        let cache = self.namespace.server.dir().join("kubectl");
        let environment = [
            ("HOME", &*home),
            ("KUBECACHEDIR", &cache.display().to_string()),
            // An editor that makes no changes.
            ("KUBE_EDITOR", "true"),
        ];
        self.workdir.run(text, &environment)
    }

    fn run(&self, text: &str, mode: Mode) -> Result<String, String> {
        match mode {
            Mode::ClusterDry => self.shell(&format!("{text} --dry-run=server")),
            Mode::Watch => {
                // Stop the command with a timeout, and retry with a longer timeout until it prints output.
                for seconds in [2, 8, 30] {
                    let output =
                        self.shell(&format!("timeout {seconds} {text} || [ $? = 124 ]"))?;
                    if !output.is_empty() {
                        return Ok(output);
                    }
                }
                Err("the command printed no output".to_owned())
            }
            Mode::TargetExists => {
                let words = self.workdir.words(text);
                let target = words.get(2).expect("a target");
                let is_pod = !target.contains('/');
                let kind = if is_pod { "pod/" } else { "" };
                self.shell(&format!("kubectl get {kind}{target}"))
            }
            Mode::InPod => {
                let words = text
                    .strip_prefix("kubectl exec demo-0 -- ")
                    .expect("demo-0");
                let token = self.workdir.path("home/token");
                self.namespace
                    .put::<Secret>(json!({"metadata": {"name": "token"}}));
                std::fs::write(&token, account::token(&self.namespace, "Secret", "token"))
                    .expect("a file");
                let server = self.namespace.server;
                let name = format!("documentation-{}", self.namespace.name);
                let kubeconfig: PathBuf = server.kubeconfig_with_token_file(&name, &token);
                let text = format!("{words} --kubeconfig {}", kubeconfig.display());
                let pod = [
                    ("POD_NAMESPACE", &*self.namespace.name),
                    ("POD_NAME", "demo-0"),
                ];
                self.workdir.run(&text, &pod)
            }
            _ => self.shell(text),
        }
    }
}

#[test]
#[ignore = "needs an API server, root, kubectl and helm: run make test-system"]
fn cluster_commands_succeed_in_documented_order() {
    let needs_cluster = |mode: &Mode| {
        use Mode::{Cluster, ClusterDry, InPod, TargetExists, Watch};
        [Cluster, ClusterDry, InPod, TargetExists, Watch].contains(mode)
    };
    let mut known = known_commands();
    // tests/node/readme.sh runs the demo's commands.
    let demo = "examples/demo/README.md";
    known.retain(|(command, mode)| needs_cluster(mode) && command.file != demo);
    let files: BTreeSet<&str> = known.iter().map(|(command, _)| &*command.file).collect();
    let failed: Vec<String> = std::thread::scope(|threads| {
        let running = files.iter().map(|file| {
            let commands = known.iter().filter(|(command, _)| command.file == **file);
            threads.spawn(move || {
                let (fixture, _members) = Fixture::for_page(file);
                let mut failed = Vec::new();
                for (command, mode) in commands {
                    if let Err(error) = fixture.run(&command.text, *mode) {
                        failed.push(format!("{}: {}\n{error}", command.location, command.text));
                    }
                    controllers::reconcile(&fixture.namespace);
                }
                failed
            })
        });
        // Start all threads before joining any.
        let running: Vec<_> = running.collect();
        let results = running.into_iter().map(ScopedJoinHandle::join);
        results
            .flat_map(|failed| failed.expect("the page's fixture is set up"))
            .collect()
    });
    cluster().kill_with_etcd();
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}
