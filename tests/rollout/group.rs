//! Runs a group with `rollout: rolling`, and acts as its kubelet and its EndpointSlice controller.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::support::api_server::{ApiServer, User};
use crate::support::kubesup::{Kubesup, Outcome, command};
use crate::support::namespace::{Namespace, SERVICE, minimal_rules};
use crate::support::package::TestDir;
use crate::support::{block_on, wait_for, wait_until};

pub const STATE: &str = "kubesup.demo.default.rollout";
pub const ANNOTATION: &str = "kubesup.dev/rollout-state";

/// The greeting selects the behavior: `refused`, `crashing`, `unhealthy`, or any other word for a good edit.
const HOOKS: [(&str, &str); 4] = [
    (
        "check",
        "echo private output\ntest {{cfg.greeting}} != refused",
    ),
    (
        "health-check",
        "test {{cfg.greeting}} != unhealthy || exit 2",
    ),
    (
        "run",
        "read greeting <{{pkg.svc_config_path}}/greeting\necho \"$greeting\" >>JOURNAL\n\
         test \"$greeting\" != crashing && exec sleep 1000",
    ),
    (
        "reconfigure",
        "read greeting <{{pkg.svc_config_path}}/greeting\ntest \"$greeting\" != crashing || exit 3\n\
         echo \"$greeting\" >>JOURNAL",
    ),
];

pub struct Group {
    pub namespace: Namespace<'static>,
    package: TestDir,
    journals: TestDir,
    pub annotations: Value,
    /// The UID and the container of each Pod.
    pub pods: BTreeMap<u8, (String, Option<Kubesup>)>,
    /// Additional endpoints without a Pod.
    pub strangers: u8,
    published: Vec<Value>,
}

impl Group {
    /// Creates the objects of a group without Pods.
    pub fn empty() -> Group {
        let group = Group {
            namespace: Namespace::new(ApiServer::shared()),
            package: TestDir::new(),
            journals: TestDir::new(),
            annotations: json!({
                "kubesup.dev/rollout": "rolling",
                "kubesup.dev/config": "demo-config",
                "kubesup.dev/files": "secret/tls?",
                "kubesup.dev/stability-window": "1s",
                "kubesup.dev/health-check-threshold": "1",
                "kubesup.dev/health-check-interval": "2s",
                "kubesup.dev/drain-timeout": "0s",
            }),
            pods: BTreeMap::new(),
            strangers: 0,
            published: Vec::new(),
        };
        let journal = format!("{}/{{{{kube.pod.name}}}}", group.journals.path().display());
        for (name, text) in HOOKS {
            let text = format!("#!/bin/sh\n{}\n", text.replace("JOURNAL", &journal));
            // The hooks must not depend on the greeting, or an edit would restart the program.
            let read = "$(cat {{pkg.svc_config_path}}/greeting)";
            let text = match name {
                "check" => text,
                _ => text.replace("{{cfg.greeting}}", read),
            };
            group.package.write(&format!("hooks/{name}"), &text);
        }
        group.package.write("config/greeting", "{{cfg.greeting}}\n");
        group.namespace.endpoints(&[]);
        group.create_state();
        group.grant(&["list", "watch", "patch"]);
        group.edit("old");
        group
    }

    /// Returns a group whose members have all joined.
    pub fn new(members: u8) -> Group {
        let mut group = Group::empty();
        (0..members).for_each(|number| group.add(number));
        group.settle("Complete", "old");
        group
    }

    pub fn create_state(&self) {
        self.namespace
            .put::<ConfigMap>(json!({"metadata": {"name": STATE}}));
    }

    /// Grants the permissions of a member, with these verbs on the state.
    pub fn grant(&self, verbs: &[&str]) {
        let rule = |resource: &str, name: &str, verbs: &[&str]| json!({"apiGroups": [""], "resources": [resource], "resourceNames": [name], "verbs": verbs});
        let mut rules = vec![
            rule("configmaps", "demo-config", &["list", "watch"]),
            rule("secrets", "tls", &["list", "watch"]),
            json!({"apiGroups": ["events.k8s.io"], "resources": ["events"], "verbs": ["create", "patch"]}),
        ];
        rules.extend((!verbs.is_empty()).then(|| rule("configmaps", STATE, verbs)));
        self.namespace.role(minimal_rules(&rules));
    }

    pub fn edit(&self, greeting: &str) {
        let data = json!({"a.toml": format!("greeting = \"{greeting}\"")});
        self.namespace.config_map("demo-config", data);
    }

    /// Patches the state object as the administrator.
    pub fn merge(&self, patch: Value) {
        let api = self.namespace.api::<ConfigMap>();
        block_on(api.patch(STATE, &PatchParams::default(), &Patch::Merge(patch))).expect("patched");
    }

    pub fn object(&self) -> ConfigMap {
        block_on(self.namespace.api::<ConfigMap>().get(STATE)).expect("the state")
    }

    /// Creates a Pod and starts its container.
    pub fn add(&mut self, number: u8) {
        let pod = self.namespace.member(number, self.annotations.clone());
        let uid = pod.metadata.uid.expect("a UID");
        self.pods.insert(number, (uid, None));
        self.restart(number);
    }

    /// Kills the container of a Pod, and starts another container with the same root directory.
    pub fn restart(&mut self, number: u8) {
        let container = &mut self.pods.get_mut(&number).expect("a Pod").1;
        let mut builder = self.namespace.kubesup().package(self.package.path());
        if let Some(mut previous) = container.take() {
            previous.kill_all();
            builder = builder.root(previous.into_root());
        }
        *container = Some(builder.env("POD_NAME", &format!("demo-{number}")).start());
    }

    /// Removes a Pod without notice, as after the loss of its node.
    pub fn remove(&mut self, number: u8) {
        if let Some((_, Some(mut container))) = self.pods.remove(&number) {
            container.kill_all();
        }
        self.namespace.delete::<Pod>(&format!("demo-{number}"));
    }

    pub fn kubesup(&self, number: u8) -> &Kubesup {
        self.pods[&number].1.as_ref().expect("a container")
    }

    pub fn status(&self, number: u8) -> Value {
        serde_json::from_str(&self.kubesup(number).get("/v1/status").1).expect("JSON")
    }

    /// Returns the greetings that the program in a Pod has loaded.
    pub fn journal(&self, number: u8) -> Vec<String> {
        let path = self.journals.path().join(format!("demo-{number}"));
        let text = std::fs::read_to_string(path).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    pub fn running(&self) -> Vec<String> {
        let last = |number: &u8| self.journal(*number).pop().unwrap_or_default();
        self.pods.keys().map(last).collect()
    }

    /// Returns the Pods whose program has ever loaded this greeting.
    pub fn reached(&self, greeting: &str) -> Vec<u8> {
        let has_loaded = |number: &u8| self.journal(*number).iter().any(|it| it == greeting);
        self.pods.keys().copied().filter(has_loaded).collect()
    }

    /// Runs `kubesup rollout` as from a workstation, with a member's permissions.
    pub fn command(&self, arguments: &[&str]) -> Outcome {
        let kubeconfig = self.namespace.server.kubeconfig(User::Kubesup);
        let group = ["--service", SERVICE, "-n", &self.namespace.name];
        command(
            &[&["rollout"], arguments, &group].concat(),
            &[("KUBECONFIG", &kubeconfig.display().to_string())],
        )
    }

    /// Returns the newest entry of the state, or `null`.
    pub fn entry(&self) -> Value {
        let annotations = self.object().metadata.annotations.unwrap_or_default();
        let text = annotations.get(ANNOTATION).map_or("", String::as_str);
        let state: Value = serde_json::from_str(text).unwrap_or_default();
        let last = state["entries"].as_array().and_then(|it| it.last());
        last.cloned().unwrap_or_default()
    }

    fn publish(&mut self) {
        let endpoint = |number: u8, subnet: u8, uid: &str, ready: bool| {
            json!({
                "addresses": [format!("10.{subnet}.0.{}", number + 1)],
                "conditions": {"ready": ready, "serving": ready},
                "targetRef": {"kind": "Pod", "name": format!("demo-{number}"), "uid": uid},
            })
        };
        let pods = self.pods.iter().map(|(number, (uid, _))| {
            let ready = matches!(self.kubesup(*number).try_get("/readyz"), Ok((200, _)));
            endpoint(*number, 1, uid, ready)
        });
        let strangers = (0..self.strangers).map(|it| endpoint(it, 2, &format!("{it:08}"), true));
        let endpoints: Vec<Value> = pods.chain(strangers).collect();
        if self.published != endpoints {
            self.namespace.put::<EndpointSlice>(json!({
                "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": SERVICE}},
                "addressType": "IPv4", "endpoints": endpoints,
            }));
            self.published = endpoints;
        }
    }

    /// Keeps the EndpointSlice up to date until the observed value satisfies the condition.
    pub fn until<S: Debug>(
        &mut self,
        description: &str,
        observe: impl Fn(&Group) -> S,
        condition: impl Fn(&S) -> bool,
    ) {
        wait_for(description, Duration::from_secs(120), || {
            self.publish();
            let observed = observe(self);
            if condition(&observed) {
                return Ok(());
            }
            let last = self.pods.keys().last().map(|it| self.kubesup(*it).log());
            Err((observed, self.running(), last))
        });
    }

    /// Waits until the rollout has this phase, and all members have verified this greeting.
    pub fn settle(&mut self, phase: &str, greeting: &str) {
        let members = self.pods.len();
        self.until(
            &format!("the rollout is {phase} with {greeting}"),
            |group| (group.running(), group.entry()),
            |(running, entry)| {
                let groups = entry["rows"].as_array().into_iter().flatten();
                let verified = groups
                    .filter(|it| it["row"]["state"] == "verified")
                    .filter(|it| it["row"]["revision"] == entry["stable"])
                    .filter_map(|it| Some(it["pods"].as_array()?.len()));
                let has_phase = match phase {
                    "Failed" => entry["failure"].is_object(),
                    _ => entry["target"] == entry["stable"],
                };
                has_phase
                    && verified.sum::<usize>() == members
                    && running.iter().all(|it| it == greeting)
            },
        );
    }

    /// Waits until a member logs the error, and checks that `kubesup rollout status` reports it too.
    pub fn expect_error(&mut self, number: u8, text: &str) {
        self.until(
            text,
            |group| group.kubesup(number).log(),
            |log| log.contains(text),
        );
        wait_until(
            text,
            || self.command(&["status"]),
            |outcome| outcome.stdout.contains(text) || outcome.log.contains(text),
        );
    }
}
