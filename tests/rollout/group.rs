//! Runs a group with `rollout: canary`, and acts as its kubelet and its EndpointSlice controller.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::support::api_server::{ApiServer, User};
use crate::support::kubesup::{Kubesup, Outcome, command};
use crate::support::namespace::{Namespace, SERVICE, minimal_rules};
use crate::support::package::TestDir;
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{block_on, wait_for, wait_until};

pub const STATE: &str = "kubesup.demo.default.rollout";
pub const ANNOTATION: &str = "kubesup.dev/rollout-state";

/// The start of each hook. `listed FILE` tests `HOOK GREETING POD` against the shell patterns in a file.
const PRELUDE: &str = r#"listed() {
  while read -r pattern; do
    case "HOOK $greeting {{kube.pod.name}}" in $pattern) return 0 ;; esac
  done <JOURNALS/$1
  return 1
}
if listed hold; then
  echo "$pattern={{kube.pod.name}}" >>JOURNALS/held
  while listed hold; do sleep 0.2; done
fi"#;

/// The greeting selects the behavior: `refused`, `crashing`, `unhealthy`, or any other word for a good edit. A greeting
/// that starts with `restart` restarts the program.
const HOOKS: [(&str, &str); 4] = [
    ("check", "echo private output\ntest $greeting != refused"),
    (
        "health-check",
        "test $greeting != unhealthy && ! listed fail || exit 2",
    ),
    (
        "run",
        "echo $greeting >>JOURNALS/{{kube.pod.name}}\ntest $greeting != crashing && exec sleep 1000",
    ),
    (
        "reconfigure",
        "case $greeting in crashing | restart*) exit 3 ;; esac\necho $greeting >>JOURNALS/{{kube.pod.name}}",
    ),
];

pub struct Group {
    pub namespace: Namespace<'static>,
    package: TestDir,
    journals: TestDir,
    /// The annotations, labels and container of new Pods.
    pub annotations: Value,
    pub labels: Value,
    pub container: Value,
    /// The proxy through which new containers connect to the API server.
    pub proxy: Option<TcpProxy>,
    /// The Pod whose kubesup is suspended. Its endpoint stays ready.
    pub suspended: Option<u8>,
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
                "kubesup.dev/rollout": "canary",
                "kubesup.dev/config": "demo-config",
                "kubesup.dev/files": "secret/tls?",
                "kubesup.dev/stability-window": "1s",
                "kubesup.dev/health-check-threshold": "1",
                "kubesup.dev/health-check-interval": "2s",
                "kubesup.dev/drain-timeout": "0s",
            }),
            labels: json!({"app.kubernetes.io/name": "demo"}),
            container: json!({"name": "demo", "image": "demo"}),
            proxy: None,
            suspended: None,
            pods: BTreeMap::new(),
            strangers: 0,
            published: Vec::new(),
        };
        let journals = group.journals.path().display().to_string();
        for (name, text) in HOOKS {
            // The other hooks must not depend on the greeting, or an edit would restart the program.
            let greeting = match name {
                "check" => "greeting={{cfg.greeting}}",
                _ => "read greeting <{{pkg.svc_config_path}}/greeting",
            };
            let text = format!("#!/bin/sh\n{greeting}\n{PRELUDE}\n{text}\n");
            let text = text.replace("HOOK", name).replace("JOURNALS", &journals);
            group.package.write(&format!("hooks/{name}"), &text);
        }
        group.release();
        group.fail(&[]);
        group.package.write("config/greeting", "{{cfg.greeting}}\n");
        group.namespace.endpoints(&[]);
        group.create_state();
        group.grant(&["list", "watch", "patch"]);
        group.edit("old");
        group
    }

    /// Returns a group whose members have all joined.
    pub fn new(members: u8) -> Group {
        Group::empty().with_members(members)
    }

    /// Adds members, and waits until they have joined.
    pub fn with_members(mut self, members: u8) -> Group {
        (0..members).for_each(|number| self.add(number));
        self.settle("Complete", "old");
        self
    }

    fn set_patterns(&self, file: &str, patterns: &[&str]) {
        let lines: Vec<_> = patterns.iter().map(|it| format!("{it}\n")).collect();
        let path = |name| self.journals.path().join(name);
        std::fs::write(path("next"), lines.concat()).expect("a file");
        std::fs::rename(path("next"), path(file)).expect("renamed");
    }

    /// Makes the health checks fail whose `HOOK GREETING POD` matches one of these shell patterns.
    pub fn fail(&self, patterns: &[&str]) {
        self.set_patterns("fail", patterns);
    }

    /// Blocks only the hooks whose `HOOK GREETING POD` matches the shell pattern, and then makes an edit. Returns the
    /// first Pod in which a hook blocks. Use each pattern once.
    pub fn hold(&mut self, pattern: &str, edit: &str) -> u8 {
        self.set_patterns("hold", &[pattern]);
        self.edit(edit);
        let prefix = format!("{pattern}=demo-");
        let held = |group: &Group| {
            let text = std::fs::read_to_string(group.journals.path().join("held")).ok()?;
            let mut lines = text.lines();
            lines.find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
        };
        self.until(pattern, held, Option::is_some);
        held(self).expect("a Pod")
    }

    /// Lets all hooks continue.
    pub fn release(&self) {
        self.set_patterns("hold", &[]);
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
        if self.annotations["kubesup.dev/topology"] == "leader" {
            rules.push(json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "list", "watch", "create", "update", "patch"]}));
        }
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
        let name = format!("demo-{number}");
        self.namespace.put::<Pod>(json!({
            "metadata": {"name": name, "labels": self.labels, "annotations": self.annotations},
            "spec": {"nodeName": "node", "hostname": name, "subdomain": SERVICE, "containers": [self.container]},
        }));
        let pod = self
            .namespace
            .address(&name, &format!("10.1.0.{}", number + 1));
        let uid = pod.metadata.uid.expect("a UID");
        self.pods.insert(number, (uid, None));
        self.restart(number);
    }

    /// Kills the container of a Pod, and starts another container with the same root directory.
    pub fn restart(&mut self, number: u8) {
        let container = &mut self.pods.get_mut(&number).expect("a Pod").1;
        let builder = match &self.proxy {
            Some(proxy) => self.namespace.kubesup_via(proxy),
            None => self.namespace.kubesup(),
        };
        let mut builder = builder.package(self.package.path());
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
            let ready = self.suspended == Some(*number)
                || matches!(self.kubesup(*number).try_get("/readyz"), Ok((200, _)));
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

    /// Checks that no program loads anything for several seconds. A member that may update does so much sooner.
    pub fn assert_no_loads(&mut self) {
        let journals = |group: &Group| {
            group
                .pods
                .keys()
                .map(|it| group.journal(*it))
                .collect::<Vec<_>>()
        };
        let (before, start) = (journals(self), Instant::now());
        self.until("time passes", journals, |now| {
            assert_eq!(*now, before);
            start.elapsed() > Duration::from_secs(4)
        });
    }

    /// Waits until `kubesup rollout status` prints this text.
    pub fn expect_status(&mut self, text: &str) {
        self.until(
            text,
            |it| it.command(&["status"]),
            |it| it.stdout.contains(text),
        );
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
