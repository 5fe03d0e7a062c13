//! Runs a group with `rollout: canary`, and acts as its kubelet and as the Deployment and EndpointSlice controllers.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::Path;
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::events::v1::Event;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::format;
use crate::support::api_server::{ApiServer, User};
use crate::support::kubesup::{Kubesup, Outcome, as_on_terminal, command};
use crate::support::namespace::{Namespace, SERVICE, minimal_rules};
use crate::support::package::TestDir;
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{block_on, wait_for};

pub const STATE: &str = "kubesup.demo.default.rollout";
pub const ANNOTATION: &str = "kubesup.dev/rollout-state";
/// The verbs that a member needs on the state.
pub const ALL_VERBS: &[&str] = &["list", "watch", "patch"];

/// The timeout of each wait. Ten members need less than a minute for a rollout.
const TIMEOUT: Duration = Duration::from_secs(180);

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
/// that starts with `restart` restarts the program. The program ignores `SIGHUP`.
const HOOKS: [(&str, &str); 4] = [
    (
        "check",
        "test $greeting != refused || { echo private output; exit 1; }",
    ),
    (
        "health-check",
        "test $greeting != unhealthy && ! listed fail || { echo cannot reach the database; exit 2; }",
    ),
    (
        "run",
        "trap '' HUP\necho $greeting >>JOURNALS/{{kube.pod.name}}\ntest $greeting != crashing && exec sleep 1000\n\
         echo cannot bind the port >&2\nexit 1",
    ),
    (
        "reconfigure",
        "case $greeting in crashing | restart*) exit 3 ;; esac\necho $greeting >>JOURNALS/{{kube.pod.name}}",
    ),
];

pub struct Group {
    pub namespace: Namespace<'static>,
    pub package: TestDir,
    journals: TestDir,
    /// The annotations of the Pod template.
    pub annotations: Value,
    /// The volumes of the Pod template.
    pub volumes: Value,
    /// The container of the Pod template.
    pub container: Value,
    /// The additional arguments of new containers.
    pub arguments: &'static [&'static str],
    /// The revision of the last edit.
    pub latest: String,
    /// Whether [`Group::grant`] includes the Deployment.
    pub may_read_workload: bool,
    /// The verbs that [`Group::grant`] grants on the reports of a large group.
    pub report_verbs: &'static [&'static str],
    /// Whether each Pod has a `Ready` condition, which a member of a large group needs.
    pub has_ready_conditions: bool,
    /// Whether new containers know their Pod's UID, without which they read no cache.
    pub reads_cache: bool,
    /// The proxy through which new containers connect to the API server.
    pub proxy: Option<TcpProxy>,
    /// The Pod whose kubesup is suspended. Its endpoint is not ready, as on a lost node.
    pub suspended: Option<u8>,
    /// The Pod whose kubesup is suspended while its endpoint stays ready, as on a node that has just been lost.
    pub frozen: Option<u8>,
    /// The UID and the container of each Pod.
    pub pods: BTreeMap<u8, (String, Option<Kubesup>)>,
    /// Additional endpoints without a Pod.
    pub strangers: u8,
    /// Additional endpoints without a Pod, with these names and UIDs.
    pub named_strangers: Vec<(&'static str, String)>,
    published: Vec<Value>,
}

impl Group {
    /// Creates the objects of a group without Pods.
    pub fn empty() -> Group {
        let group = Group::without_role();
        group.grant(ALL_VERBS);
        group
    }

    /// Like `empty`, for a test that withholds a permission. A watch can start before a revocation takes effect.
    pub fn without_role() -> Group {
        Group::in_namespace(Namespace::new(ApiServer::shared()))
    }

    /// Like `without_role`, in this namespace.
    pub fn in_namespace(namespace: Namespace<'static>) -> Group {
        let mut group = Group {
            namespace,
            package: TestDir::new(),
            journals: TestDir::new(),
            annotations: json!({
                "kubesup.dev/rollout": "canary",
                "kubesup.dev/service": SERVICE,
                "kubesup.dev/config": "demo-config",
                "kubesup.dev/files": "secret/tls?",
                "kubesup.dev/stability-window": "1s",
                "kubesup.dev/health-check-threshold": "1",
                "kubesup.dev/health-check-interval": "2s",
                "kubesup.dev/health-check-timeout": "3m",
                "kubesup.dev/drain-timeout": "0s",
            }),
            volumes: Value::Null,
            container: json!({"name": "demo", "image": "demo"}),
            arguments: &[],
            latest: String::new(),
            may_read_workload: true,
            report_verbs: &[],
            has_ready_conditions: false,
            reads_cache: false,
            proxy: None,
            suspended: None,
            frozen: None,
            pods: BTreeMap::new(),
            strangers: 0,
            named_strangers: Vec::new(),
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

    /// Makes new Pods reload with `SIGHUP` instead of the hook.
    pub fn with_reload_signal(mut self) -> Group {
        std::fs::remove_file(self.package.path().join("hooks/reconfigure")).expect("a hook");
        self.annotations["kubesup.dev/reconfigure"] = json!("signal:HUP");
        self
    }

    pub fn set_patterns(&self, file: &str, patterns: &[&str]) {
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
        self.grant_to(User::Kubesup, verbs);
    }

    /// Like `grant`, for this user.
    pub fn grant_to(&self, user: User, verbs: &[&str]) {
        let rule = |resource: &str, name: &str, verbs: &[&str]| json!({"apiGroups": [""], "resources": [resource], "resourceNames": [name], "verbs": verbs});
        let mut rules = vec![
            rule("configmaps", "demo-config", &["list", "watch"]),
            rule("configmaps", "demo-config-2", &["list", "watch"]),
            rule("secrets", "tls", &["list", "watch"]),
            json!({"apiGroups": [""], "resources": ["events"], "verbs": ["create", "patch"]}),
        ];
        if !verbs.is_empty() {
            rules.push(rule("configmaps", STATE, verbs));
        }
        if !self.report_verbs.is_empty() {
            rules.push(json!({"apiGroups": [""], "resources": ["configmaps"], "resourceNames": shard_names(), "verbs": self.report_verbs}));
        }
        if self.annotations["kubesup.dev/bind"].is_string() {
            rules.push(rule("services", "db", &["list", "watch"]));
        }
        if self.may_read_workload {
            rules.push(json!({"apiGroups": ["apps"], "resources": ["deployments"], "resourceNames": ["demo"], "verbs": ["list", "watch"]}));
        }
        if self.annotations["kubesup.dev/topology"] == "leader" {
            rules.push(json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "list", "watch", "create", "update", "patch"]}));
        }
        self.namespace.role_of(user, minimal_rules(&rules));
    }

    pub fn edit(&mut self, greeting: &str) {
        self.write_config(&format::config(greeting));
    }

    /// Writes the ConfigMap that the Pod template names.
    pub fn write_config(&mut self, text: &str) {
        let name = self.annotations["kubesup.dev/config"].as_str();
        let name = name.expect("a name");
        self.namespace.config_map(name, json!({format::KEY: text}));
        self.latest = format::revision(name, text);
    }

    /// Applies the Deployment with the current annotations. Its status is then outdated if the spec has changed.
    pub fn deploy(&self, replicas: usize) {
        self.namespace.put::<Deployment>(self.deployment(replicas));
    }

    /// Returns the manifest of the Deployment.
    pub fn deployment(&self, replicas: usize) -> Value {
        let labels = json!({"app.kubernetes.io/name": "demo"});
        json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {"name": "demo"},
            "spec": {
                "replicas": replicas,
                "selector": {"matchLabels": labels},
                "template": {
                    "metadata": {"labels": labels, "annotations": self.annotations},
                    "spec": {"containers": [self.container], "volumes": self.volumes},
                },
            },
        })
    }

    /// Reports in the Deployment's status that all Pods have its template.
    pub fn finish_update(&self) {
        self.report_updated(self.pods.len());
    }

    /// Reports in the Deployment's status that this many Pods have its template.
    pub fn report_updated(&self, updated: usize) {
        let api = self.namespace.api::<Deployment>();
        let deployment = block_on(api.get("demo")).expect("the Deployment");
        let patch = Patch::Merge(json!({"status": {
            "observedGeneration": deployment.metadata.generation,
            "replicas": self.pods.len(),
            "updatedReplicas": updated,
        }}));
        block_on(api.patch_status("demo", &PatchParams::default(), &patch)).expect("patched");
    }

    pub fn set_annotation(&self, value: &Value) {
        self.merge(json!({"metadata": {"annotations": {ANNOTATION: value}}}));
    }

    /// Patches the state object as the administrator.
    pub fn merge(&self, patch: Value) {
        let api = self.namespace.api::<ConfigMap>();
        block_on(api.patch(STATE, &PatchParams::default(), &Patch::Merge(patch))).expect("patched");
    }

    pub fn object(&self) -> ConfigMap {
        block_on(self.namespace.api::<ConfigMap>().get(STATE)).expect("the state")
    }

    /// Adds a Pod, and scales the Deployment to the resulting number of Pods.
    pub fn add(&mut self, number: u8) {
        self.deploy(self.pods.len() + 1);
        self.create_pod(number);
        self.finish_update();
    }

    /// Creates a Pod and starts its container.
    pub fn create_pod(&mut self, number: u8) {
        let name = format!("demo-{number}");
        // Only the annotations of the template change.
        let hash = format::revision("template", &self.annotations.to_string());
        let labels = json!({"app.kubernetes.io/name": "demo", "pod-template-hash": hash});
        let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("demo-{hash}"), "uid": hash, "controller": true});
        self.namespace.put::<Pod>(json!({
            "metadata": {"name": name, "labels": labels, "annotations": self.annotations, "ownerReferences": [owner]},
            "spec": {"nodeName": "node", "containers": [self.container], "volumes": self.volumes},
        }));
        let ip = format!("10.1.0.{}", number + 1);
        let status = json!({"phase": "Running", "podIP": ip, "podIPs": [{"ip": ip}]});
        let pod = self.namespace.status(&name, status);
        let uid = pod.metadata.uid.expect("a UID");
        self.pods.insert(number, (uid, None));
        self.restart(number);
    }

    /// Kills the container of a Pod, and starts another container with the same root directory.
    pub fn restart(&mut self, number: u8) {
        let (uid, container) = self.pods.get_mut(&number).expect("a Pod");
        let builder = match &self.proxy {
            Some(proxy) => self.namespace.kubesup_via(proxy),
            None => self.namespace.kubesup(),
        };
        let mut builder = builder.package(self.package.path()).args(self.arguments);
        if self.reads_cache {
            builder = builder.env("POD_UID", uid);
        }
        let root = match container.take() {
            Some(mut previous) => {
                if !previous.exits_within(Duration::ZERO) {
                    previous.kill_all();
                }
                previous.into_root()
            }
            None => tempfile::tempdir().expect("a root directory"),
        };
        // The command of a setting is no template, so it needs another way to find the files.
        builder = builder
            .env("ROOT", &root.path().display().to_string())
            .root(root);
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

    /// Returns how many times any program has loaded this greeting.
    pub fn loads(&self, greeting: &str) -> usize {
        let all = self.pods.keys().flat_map(|number| self.journal(*number));
        all.filter(|it| it == greeting).count()
    }

    /// Runs a command as from a workstation.
    pub fn run_with(&self, kubeconfig: &Path, arguments: &[&str]) -> Outcome {
        run(kubeconfig, &self.namespace.name, arguments)
    }

    /// Runs `kubesup rollout` for the Deployment, with a member's permissions.
    pub fn command(&self, arguments: &[&str]) -> Outcome {
        let kubeconfig = self.namespace.server.kubeconfig(User::Kubesup);
        let arguments = [&["rollout"], arguments, &["deployment/demo"]].concat();
        self.run_with(&kubeconfig, &arguments)
    }

    /// Like `command`, as the administrator.
    pub fn operate(&self, arguments: &[&str]) -> Outcome {
        let kubeconfig = self.namespace.server.kubeconfig(User::Admin);
        let arguments = [&["rollout"], arguments, &["deployment/demo"]].concat();
        self.run_with(&kubeconfig, &arguments)
    }

    /// Runs `kubesup rollout status --wait`, and keeps the EndpointSlice up to date until it exits.
    pub fn wait(&mut self, timeout: &str) -> Outcome {
        self.wait_as(User::Kubesup, timeout)
    }

    /// Like `wait`, with this user's permissions.
    pub fn wait_as(&mut self, user: User, timeout: &str) -> Outcome {
        let kubeconfig = self.namespace.server.kubeconfig(user);
        let namespace = self.namespace.name.clone();
        let arguments = [
            "rollout",
            "status",
            "deployment/demo",
            "--wait",
            "--timeout",
            timeout,
        ];
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| run(&kubeconfig, &namespace, &arguments));
            self.until("the command exits", |_| waiting.is_finished(), |it| *it);
            waiting.join().expect("an outcome")
        })
    }

    /// Returns the group in the state annotation, or `null`.
    pub fn state(&self) -> Value {
        let api = self.namespace.api::<ConfigMap>();
        let object = block_on(api.get_opt(STATE)).expect("a response");
        let annotations = object.and_then(|object| object.metadata.annotations);
        let text = annotations.unwrap_or_default().remove(ANNOTATION);
        let state: Value = serde_json::from_str(&text.unwrap_or_default()).unwrap_or_default();
        state["group"].clone()
    }

    /// Returns each Event in the namespace as `POD REASON: NOTE`, in alphabetical order.
    pub fn events(&self) -> Vec<String> {
        let events = block_on(self.namespace.api::<Event>().list(&ListParams::default()));
        let describe = |event: Event| {
            let pod = event.regarding.and_then(|pod| pod.name);
            let [pod, reason, note] =
                [pod, event.reason, event.note].map(Option::unwrap_or_default);
            format!("{pod} {reason}: {note}")
        };
        let mut events: Vec<_> = events.expect("Events").into_iter().map(describe).collect();
        events.sort();
        events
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
            let ready = self.frozen == Some(*number)
                || (self.suspended != Some(*number)
                    && matches!(self.kubesup(*number).try_get("/readyz"), Ok((200, _))));
            endpoint(*number, 1, uid, ready)
        });
        let strangers = (0..self.strangers).map(|it| endpoint(it, 2, &format!("{it:08}"), true));
        let named = (0..).zip(&self.named_strangers).map(|(it, (name, uid))| {
            let mut endpoint = endpoint(it, 3, uid, true);
            endpoint["targetRef"]["name"] = json!(name);
            endpoint
        });
        let endpoints: Vec<Value> = pods.chain(strangers).chain(named).collect();
        if self.published != endpoints {
            if self.has_ready_conditions {
                let changed = endpoints.iter().take(self.pods.len());
                let changed = changed.filter(|it| !self.published.contains(it));
                changed.for_each(|it| self.set_ready_condition(it));
            }
            self.namespace.put::<EndpointSlice>(json!({
                "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": SERVICE}},
                "addressType": "IPv4", "endpoints": endpoints,
            }));
            self.published = endpoints;
        }
    }

    /// Gives the Pod of an endpoint the same readiness.
    fn set_ready_condition(&self, endpoint: &Value) {
        let is_ready = endpoint["conditions"]["ready"] == true;
        let status = if is_ready { "True" } else { "False" };
        let name = endpoint["targetRef"]["name"].as_str().expect("a name");
        let conditions = json!({"conditions": [{"type": "Ready", "status": status}]});
        self.namespace.status(name, conditions);
    }

    /// Keeps the EndpointSlice up to date until the observed value satisfies the condition.
    pub fn until<S: Debug>(
        &mut self,
        description: &str,
        observe: impl Fn(&Group) -> S,
        condition: impl Fn(&S) -> bool,
    ) {
        wait_for(description, TIMEOUT, || {
            self.publish();
            let observed = observe(self);
            if condition(&observed) {
                Ok(())
            } else {
                Err(observed)
            }
        });
    }

    /// Checks that no program loads anything for longer than an edit waits for its first slot.
    pub fn assert_no_loads(&mut self) {
        let journals = |group: &Group| {
            let numbers = group.pods.keys();
            numbers.map(|it| group.journal(*it)).collect::<Vec<_>>()
        };
        let (before, start) = (journals(self), Instant::now());
        self.until("time passes", journals, |now| {
            assert_eq!(*now, before);
            start.elapsed() > Duration::from_secs(7)
        });
    }

    /// Waits until a program runs with this greeting, and returns its Pod.
    pub fn wait_for_canary(&mut self, greeting: &str) -> u8 {
        self.until(
            "a canary has the edit",
            |it| it.reached(greeting),
            |pods| !pods.is_empty(),
        );
        self.reached(greeting)[0]
    }

    /// Waits until the program in a Pod has loaded exactly these greetings.
    pub fn expect_journal(&mut self, number: u8, expected: &[&str]) {
        self.until(
            &format!("demo-{number} loads {expected:?}"),
            |group| group.journal(number),
            |journal| journal == expected,
        );
    }

    /// Creates a Pod, and waits until it is ready with this greeting.
    pub fn expect_start(&mut self, number: u8, greeting: &str) {
        self.create_pod(number);
        self.expect_journal(number, &[greeting]);
        self.kubesup(number).wait_ready();
    }

    /// Waits until `kubesup rollout status` prints this text on either stream.
    pub fn expect_status(&mut self, text: &str) {
        self.until(
            text,
            |group| group.command(&["status"]),
            |outcome| outcome.stdout.contains(text) || outcome.log.contains(text),
        );
    }

    /// Waits until a member logs this text.
    pub fn expect_log(&mut self, number: u8, text: &str) {
        self.until(
            text,
            |group| group.kubesup(number).log(),
            |log| log.contains(text),
        );
    }

    /// Waits until a member logs the error, and `kubesup rollout status` reports it too.
    pub fn expect_error(&mut self, number: u8, text: &str) {
        self.expect_log(number, text);
        self.expect_status(text);
    }

    /// Waits until every member has observed that the last edit has this phase, and that all members are available
    /// and idle with the stable revision. Their programs must have loaded `greeting` last.
    pub fn settle(&mut self, phase: &str, greeting: &str) {
        let (latest, size) = (self.latest.clone(), self.pods.len());
        let is_idle = |member: &Value| {
            member["state"] == "stable"
                && member["activity"].is_null()
                && member["available"] == true
        };
        let has_settled = |rollout: &Value| {
            let members = rollout["members"].as_array();
            rollout["phase"] == phase
                && rollout["target"] == latest
                && rollout["waiting"].is_null()
                && members.is_some_and(|it| it.len() == size && it.iter().all(is_idle))
        };
        for number in self.pods.keys().copied().collect::<Vec<_>>() {
            self.until(
                &format!("the rollout is {phase} with {greeting} on demo-{number}"),
                |group| (group.running(), group.status(number)["rollout"].take()),
                |(running, rollout)| {
                    has_settled(rollout) && running.iter().all(|it| it == greeting)
                },
            );
        }
    }
}

impl Drop for Group {
    /// Prints the logs if the test has failed.
    #[expect(
        clippy::disallowed_macros,
        clippy::print_stderr,
        reason = "the test harness captures the output"
    )]
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for (number, (_, container)) in &self.pods {
            let log = container.as_ref().map_or_default(Kubesup::log);
            eprintln!("demo-{number} loaded {:?}:\n{log}", self.journal(*number));
        }
    }
}

/// Returns the names of the ConfigMaps with the reports of a large group.
pub fn shard_names() -> Vec<String> {
    (0..32).map(|it| format!("{STATE}.{it:02}")).collect()
}

pub fn run(kubeconfig: &Path, namespace: &str, arguments: &[&str]) -> Outcome {
    command(
        &as_on_terminal(&[arguments, &["-n", namespace]].concat()),
        &[("KUBECONFIG", &kubeconfig.display().to_string())],
    )
}
