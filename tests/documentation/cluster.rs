//! Runs the documented commands that require a cluster, with the real API server, kubectl and helm.
//!
//! The commands of each page run in order in their own namespace. If a command requires a kubelet, the test only checks
//! that its target exists.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::thread::ScopedJoinHandle;

use k8s_openapi::api::core::v1::{Pod, Secret};
use serde_json::json;

use super::controllers;
use super::place::Place;
use super::rules::{How, app, known_commands};
use crate::support::account;
use crate::support::api_server::{ApiServer, User};
use crate::support::kubectl::{helm_program, kubectl_program};
use crate::support::kubesup::Kubesup;
use crate::support::namespace::Namespace;
use crate::support::package::Folder;
use crate::support::pair::{member, package, pair_in, says};

/// Two members and their package.
type Group = (Kubesup, Kubesup, Folder);

/// The namespace and the working directory for one page.
struct Scene {
    namespace: Namespace<'static>,
    place: Place,
}

/// Returns a dedicated API server, because other tests create cluster-scoped admission policies with the same names.
fn cluster() -> &'static ApiServer {
    static CLUSTER: OnceLock<ApiServer> = OnceLock::new();
    CLUSTER.get_or_init(ApiServer::start)
}

impl Scene {
    fn new(namespace: Namespace<'static>) -> Scene {
        let place = Place::new();
        place.program("kubectl", kubectl_program());
        place.program("helm", helm_program());
        let home = place.path("home/.kube");
        std::fs::create_dir(&home).expect("a directory");
        let kubeconfig = namespace.server.kubeconfig(User::Admin);
        let text = std::fs::read_to_string(kubeconfig).expect("a file");
        let context = format!("user: test, namespace: {}}}", namespace.name);
        let text = text.replace("user: test}", &context);
        std::fs::write(home.join("config"), text).expect("a file");
        Scene { namespace, place }
    }

    /// Sets up the prerequisites of a page, and returns any members that must keep running.
    fn of(file: &str) -> (Scene, Option<Group>) {
        let server = cluster();
        match file {
            "docs/explanation/leader.md" | "docs/how-to/at-three-in-the-morning.md" => {
                // Start a group with a leader. The commands on one of the pages require the namespace `shop`.
                let namespace = if file.contains("explanation") {
                    Namespace::named(server, "shop".to_owned())
                } else {
                    Namespace::new(server)
                };
                // Use the default timing, because this API server runs at normal priority and all pages run
                // concurrently.
                let times = json!({
                    "kubesup.dev/lease-duration": "15s", "kubesup.dev/renew-deadline": "10s", "kubesup.dev/renew-period": "5s",
                    "kubesup.dev/retry-period": "2s", "kubesup.dev/demotion-timeout": "3s", "kubesup.dev/margin": "1s",
                });
                let scene = Scene::new(pair_in(namespace, &[], &times));
                account::make(&scene.namespace);
                scene
                    .namespace
                    .config_map("demo-config", json!({"greeting": "hello"}));
                let package = package();
                let first = member(&scene.namespace, &package, 0);
                says(&first, "acquired leadership in term 1");
                let second = member(&scene.namespace, &package, 1);
                second.wait_ready();
                (scene, Some((first, second, package)))
            }
            "docs/how-to/check-before-you-start.md" => {
                let scene = Scene::new(Namespace::new(server));
                scene
                    .shell("kubectl apply -f manifests/")
                    .expect("the reader's manifests");
                controllers::make(&scene.namespace);
                scene.namespace.endpoints(&[]);
                (scene, None)
            }
            "examples/nginx/README.md" => {
                let scene = Scene::new(Namespace::new(server));
                let web = "kubectl create deployment web --image=web && kubectl expose deployment web --port=80";
                scene.shell(web).expect("the Service web");
                (scene, None)
            }
            _ => {
                let scene = Scene::new(Namespace::new(server));
                if let Some(text) = app(file) {
                    std::fs::write(scene.place.path("app.yaml"), text).expect("a file");
                }
                (scene, None)
            }
        }
    }

    fn shell(&self, text: &str) -> Result<String, String> {
        let home = self.place.path("home").display().to_string();
        // Share the kubectl discovery cache between pages.
        let cache = self.namespace.server.folder().join("kubectl");
        let environment = [
            ("HOME", &*home),
            ("KUBECACHEDIR", &cache.display().to_string()),
            // An editor that makes no changes.
            ("KUBE_EDITOR", "true"),
        ];
        self.place.run(text, &environment)
    }

    fn run(&self, text: &str, how: How) -> Result<String, String> {
        match how {
            How::ClusterDry => {
                // Policies are cluster-scoped, and another page creates a policy with the name that the chart uses.
                let policies = "validatingadmissionpolicies,validatingadmissionpolicybindings";
                self.shell(&format!(
                    "kubectl delete --ignore-not-found {policies} shop-kubesup-leader"
                ))?;
                self.shell(&format!("{text} --dry-run=server"))
            }
            How::Watches => {
                // Stop the command with a timeout, and retry with a longer timeout until it prints output.
                for seconds in [2, 8, 30] {
                    let shown = self.shell(&format!("timeout {seconds} {text} || [ $? = 124 ]"))?;
                    if !shown.is_empty() {
                        return Ok(shown);
                    }
                }
                Err("the command printed no output".to_owned())
            }
            How::Reaches => {
                let words = self.place.words(text);
                let target = words.get(2).expect("a target");
                let is_pod = !target.contains('/');
                let kind = if is_pod { "pod/" } else { "" };
                self.shell(&format!("kubectl get {kind}{target}"))
            }
            How::InPod => {
                let words = text
                    .strip_prefix("kubectl exec demo-0 -- ")
                    .expect("demo-0");
                let token = self.place.path("home/token");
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
                self.place.run(&text, &pod)
            }
            How::Supervises => {
                self.supervise(text);
                Ok(String::new())
            }
            _ => self.shell(text),
        }
    }

    /// Runs the command as the entrypoint of a container.
    fn supervise(&self, text: &str) {
        let words = self.place.words(text);
        let command: Vec<&str> = words.iter().skip(3).map(String::as_str).collect();
        assert_eq!(
            words.get(..3),
            Some(&["kubesup", "run", "--"].map(str::to_owned)[..]),
            "{text}"
        );
        account::make(&self.namespace);
        self.namespace.grant(&[]);
        self.namespace.endpoints(&[]);
        self.namespace.put::<Pod>(json!({
            "metadata": {"name": "demo-0"},
            "spec": {"serviceAccountName": account::ACCOUNT, "containers": [{"name": "demo", "image": "nginx"}]},
        }));
        self.namespace.address("demo-0", "10.1.0.1");
        let folder = Folder::new();
        let kubesup = account::in_pod(&self.namespace, "demo-0", &folder);
        let path = format!("{}:/usr/bin:/bin", self.place.path("bin").display());
        kubesup
            .env("PATH", &path)
            .env("POD_NAME", "demo-0")
            .command(&command)
            .start()
            .wait_ready();
    }
}

#[test]
#[ignore = "needs an API server, root, kubectl and helm: run make test"]
fn cluster_commands_succeed_in_documented_order() {
    let is_here = |how: &How| {
        use How::{Cluster, ClusterDry, InPod, Reaches, Supervises, Watches};
        [Cluster, ClusterDry, InPod, Reaches, Supervises, Watches].contains(how)
    };
    let mut known = known_commands();
    known.retain(|(_, how)| is_here(how));
    let files: BTreeSet<&str> = known.iter().map(|(command, _)| &*command.file).collect();
    let failed: Vec<String> = std::thread::scope(|threads| {
        let running = files.iter().map(|file| {
            let commands = known.iter().filter(|(command, _)| command.file == **file);
            threads.spawn(move || {
                let (scene, _meanwhile) = Scene::of(file);
                let mut failed = Vec::new();
                for (command, how) in commands {
                    if let Err(error) = scene.run(&command.text, *how) {
                        failed.push(format!("{}: {}\n{error}", command.place, command.text));
                    }
                    controllers::make(&scene.namespace);
                }
                failed
            })
        });
        // Start all threads before joining any.
        let running: Vec<_> = running.collect();
        let ended = running.into_iter().map(ScopedJoinHandle::join);
        ended
            .flat_map(|failed| failed.expect("the page's fixture is set up"))
            .collect()
    });
    cluster().end();
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}
