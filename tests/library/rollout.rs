//! Tests the rollout requests and `kubesup rollout` against a real API server, with prepared states.

mod commands;
mod document;
mod large_group;
mod shards;
mod wait_result;
mod workload;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::PatchParams;
use kubesup_cluster::client;
use kubesup_cluster::freshness::Freshness;
use kubesup_cluster::rollout::{ErrorKind, GroupRollout, StateUpdate};
use kubesup_cluster::timeouts::Timeouts;
use kubesup_cluster::workload::Workloads;
use kubesup_rollout::{
    ConfigMapRevision, ConfigMapRevisionId, Group as Record, MaxUnavailable, Patch, PodId,
    RolloutSettings, RolloutState, Row, Slot, Stage, StoredCopyError, WorkloadKind, WorkloadRef,
    stored_copy_key,
};
use serde_json::{Value, json};

use crate::support::api_server::{ApiServer, User, client_of};
use crate::support::namespace::{Namespace, minimal_rules};
use crate::support::{WAIT_TIMEOUT, block_on, wait_until};

const STATE: &str = "kubesup.demo.default.rollout";
const CONFIG: &str = "demo-config";

/// A namespace with a ConfigMap, a Deployment, three members and an empty state.
struct Group {
    namespace: Namespace<'static>,
}

fn uid(member: usize) -> String {
    format!("{member:08}-aaaa-bbbb-cccc-dddddddddddd")
}

/// Returns the revision of the ConfigMap with this greeting.
fn config_maps(greeting: &str) -> ConfigMapRevision {
    let data = [("greeting".to_owned(), greeting.as_bytes().into())];
    ConfigMapRevision::new([(CONFIG.to_owned(), data.into())].into())
}

fn revision(greeting: &str) -> ConfigMapRevisionId {
    config_maps(greeting).id()
}

fn deployment() -> WorkloadRef {
    WorkloadRef {
        kind: WorkloadKind::Deployment,
        name: "demo".to_owned(),
    }
}

/// Returns the spec of a workload whose Pods have these annotations.
fn workload_spec(annotations: &Value) -> Value {
    json!({
        "selector": {"matchLabels": {"app": "demo"}},
        "template": {
            "metadata": {"labels": {"app": "demo"}, "annotations": annotations},
            "spec": {"containers": [{"name": "demo", "image": "demo"}]},
        },
    })
}

/// Returns a group's record with a row for each member. Revisions are given by their greetings.
fn record(stable: &str, target: &str, rows: &[(&str, Option<Slot>)]) -> Record {
    let settings = RolloutSettings {
        max_unavailable: MaxUnavailable::Count(1),
        stability_window: Duration::from_secs(30),
        timeout: Duration::from_secs(300),
    };
    let rows = rows.iter().enumerate().map(|(member, (greeting, slot))| {
        let row = Row {
            revision: revision(greeting),
            slot: *slot,
            drain: None,
            outcome: kubesup_rollout::Outcome::Applied,
            secrets: kubesup_rollout::SecretsId::default(),
            load: kubesup_rollout::Load::Loaded,
            role: None,
            template_hash: None,
            is_fallback: *greeting == stable,
            disputes_failure: false,
            exit_fails: false,
            restarts: None,
            is_unchanged: false,
            check: kubesup_rollout::CheckResult::Passed,
            template: None,
            settings,
        };
        (PodId::of(&uid(member)), row)
    });
    Record {
        workload: Some(deployment()),
        template: None,
        config_maps: vec![CONFIG.to_owned()],
        stable: revision(stable),
        stored_size: Some(config_maps(stable).size()),
        starts: kubesup_rollout::Starts::default(),
        target: revision(target),
        stage: Stage::Proven,
        secret_floor: None,
        warnings: Vec::new(),
        stable_template: None,
        stable_context: None,
        previous: None,
        secrets: Vec::new(),
        rejection: None,
        canary: None,
        is_release: false,
        released_revision: None,
        replaced: Vec::new(),
        rows: rows.collect(),
        startup_change: None,
    }
}

impl Group {
    fn new() -> Group {
        let group = Group {
            namespace: Namespace::new(ApiServer::shared()),
        };
        group
            .namespace
            .put::<ConfigMap>(json!({"metadata": {"name": STATE, "labels": {"app": "demo"}}}));
        group.edit("old");
        group.deploy(3, json!({}));
        group.serving([true; 3]);
        group.grant(&["list", "watch", "patch"]);
        group
    }

    /// Grants a member's permissions, with these verbs on the state, and waits until they are in effect.
    fn grant(&self, verbs: &[&str]) {
        let rule = |name: &str, verbs: &[&str]| json!({"apiGroups": [""], "resources": ["configmaps"], "resourceNames": [name], "verbs": verbs});
        self.namespace.role(minimal_rules(&[
            rule(CONFIG, &["list", "watch"]),
            rule("demo-config-2", &["list", "watch"]),
            rule(STATE, verbs),
            json!({"apiGroups": ["apps"], "resources": ["deployments"], "resourceNames": ["demo"], "verbs": ["list", "watch"]}),
        ]));
        let (member, stale) = (
            self.member(),
            Patch::new("1", &RolloutState::default(), RolloutState::default()),
        );
        let is_rejected = |kind: Option<ErrorKind>| kind == Some(ErrorKind::Rejected);
        let denied = || {
            let read = block_on(member.read()).err().map(|error| error.kind);
            let written = block_on(member.patch(&stale)).err().map(|error| error.kind);
            [is_rejected(read), is_rejected(written)]
        };
        let expected = ["list", "patch"].map(|verb| !verbs.contains(&verb));
        wait_until("the Role is in effect", denied, |denied| {
            *denied == expected
        });
    }

    /// Returns a handle with a member's permissions.
    fn member(&self) -> GroupRollout {
        let client = client_of(&self.namespace.server.kubeconfig(User::Kubesup));
        GroupRollout::new(client, &self.namespace.name, "demo", "default")
    }

    /// Applies the Deployment with additional Pod annotations, and reports that all of its Pods are up to date.
    fn deploy(&self, replicas: u32, mut annotations: Value) {
        annotations["kubesup.dev/service"] = json!("demo");
        let mut spec = workload_spec(&annotations);
        spec["replicas"] = json!(replicas);
        let object = json!({"metadata": {"name": "demo"}, "spec": spec});
        self.namespace.put::<Deployment>(object);
        self.updated(replicas, replicas);
    }

    /// Writes the Deployment's status, as its controller does.
    fn updated(&self, updated: u32, pods: u32) {
        let api = self.namespace.api::<Deployment>();
        let generation = block_on(api.get("demo"))
            .expect("found")
            .metadata
            .generation;
        let status =
            json!({"observedGeneration": generation, "replicas": pods, "updatedReplicas": updated});
        let patch = kube::api::Patch::Merge(json!({"status": status}));
        block_on(api.patch_status("demo", &PatchParams::default(), &patch)).expect("patched");
    }

    /// Returns a handle to the workloads with the permissions of this user.
    fn workloads(&self, user: User) -> Workloads {
        let client = client_of(&self.namespace.server.kubeconfig(user));
        Workloads::new(client, &self.namespace.name)
    }

    /// Removes a member's permission to read the Deployment, and waits until that is in effect.
    fn forbid_workload(&self) {
        let rule =
            json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]});
        self.namespace.role(minimal_rules(&[rule]));
        let workloads = self.workloads(User::Kubesup);
        let error = || block_on(workloads.read(&deployment())).err();
        wait_until("the Role is in effect", error, Option::is_some);
    }

    fn edit(&self, greeting: &str) {
        self.namespace
            .config_map(CONFIG, json!({"greeting": greeting}));
    }

    fn serving<const N: usize>(&self, serving: [bool; N]) {
        let endpoints = serving.iter().enumerate().map(|(member, serving)| {
            json!({
                "addresses": [format!("10.1.0.{}", member + 1)], "conditions": {"ready": true, "serving": serving},
                "targetRef": {"kind": "Pod", "name": format!("demo-{member}"), "uid": uid(member)},
            })
        });
        self.namespace.put::<EndpointSlice>(json!({
            "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": "demo"}},
            "addressType": "IPv4", "endpoints": endpoints.collect::<Vec<_>>(),
        }));
    }

    /// Patches the state object as the administrator.
    fn merge(&self, patch: Value) {
        let (api, patch) = (
            self.namespace.api::<ConfigMap>(),
            kube::api::Patch::Merge(patch),
        );
        block_on(api.patch(STATE, &PatchParams::default(), &patch)).expect("patched");
    }

    /// Stores a record for the current Pod template, and the stored copies of both greetings that the tests use.
    fn store(&self, mut record: Record) {
        let object = block_on(self.workloads(User::Admin).read(&deployment()));
        record.template = Some(object.expect("the Deployment").workload.template);
        let copies = ["old", "new"].map(|greeting| {
            let bytes = k8s_openapi::ByteString(config_maps(greeting).encode());
            (stored_copy_key(revision(greeting)), bytes)
        });
        let annotations =
            json!({"kubesup.dev/rollout-state": RolloutState::new(Some(record)).to_json()});
        self.merge(
            json!({"metadata": {"annotations": annotations}, "binaryData": BTreeMap::from(copies)}),
        );
    }

    fn object(&self) -> ConfigMap {
        block_on(self.namespace.api::<ConfigMap>().get(STATE)).expect("the state")
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn only_one_patch_per_resource_version_succeeds() {
    let group = Group::new();
    let member = group.member();
    let empty = block_on(member.read()).expect("the state");
    let patch = |target| {
        let next = RolloutState::new(Some(record("old", target, &[])));
        (
            Patch::new(&empty.version, &RolloutState::default(), next.clone()),
            next,
        )
    };
    let (first, state) = patch("new");
    let written = block_on(member.patch(&first)).expect("written");
    assert_eq!(written.state, Ok(state));
    let conflict = block_on(member.patch(&patch("other").0)).expect_err("a stale version");
    assert_eq!(conflict.kind, ErrorKind::Conflict);
    assert_eq!(block_on(member.read()), Ok(written));
    let managers = group.object().metadata.managed_fields.expect("managers");
    assert!(
        managers
            .iter()
            .any(|fields| fields.manager.as_deref() == Some("kubesup"))
    );

    group.namespace.delete::<ConfigMap>(STATE);
    let missing = block_on(member.patch(&first)).expect_err("no object");
    assert_eq!(missing.kind, ErrorKind::Missing);
    assert_eq!(block_on(member.read()), Err(missing));
    // A patch for the deleted object must not apply to its replacement.
    group
        .namespace
        .put::<ConfigMap>(json!({"metadata": {"name": STATE}}));
    assert_eq!(
        block_on(member.patch(&first)).expect_err("replaced").kind,
        ErrorKind::Conflict
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn member_reads_stored_copy_config_maps_and_peers() {
    let group = Group::new();
    let member = group.member();
    let read = |greeting| {
        block_on(member.read_stored_copy(revision(greeting)))
            .expect("the object")
            .1
    };
    assert_eq!(read("old"), Err(StoredCopyError::Missing));
    group.store(record("old", "old", &[]));
    assert_eq!(
        read("old").expect("a stored copy").contents(),
        config_maps("old").contents()
    );

    let names = [CONFIG.to_owned()];
    let contents = || {
        block_on(member.read_config_maps(&names))
            .expect("read")
            .contents()
            .clone()
    };
    group.namespace.put::<ConfigMap>(
        json!({"metadata": {"name": CONFIG}, "data": {"a": "b"}, "binaryData": {"c": "AP8="}}),
    );
    let data = [
        ("a".to_owned(), b"b"[..].into()),
        ("c".to_owned(), [0, 255][..].into()),
    ];
    assert_eq!(contents(), [(CONFIG.to_owned(), data.into())].into());
    group.namespace.delete::<ConfigMap>(CONFIG);
    assert!(contents().is_empty());
    let denied =
        block_on(member.read_config_maps(&["other".to_owned()])).expect_err("not in the Role");
    assert!(
        denied.message.contains("other: 403 forbidden; grant {"),
        "{denied}"
    );

    group.serving([true, false, true]);
    let peers = block_on(member.read_peers()).expect("the slices");
    let peers: Vec<_> = peers
        .iter()
        .map(|peer| (&*peer.name, peer.id, peer.serving))
        .collect();
    let id = |member| PodId::of(&uid(member));
    assert_eq!(
        peers,
        [
            ("demo-0", id(0), true),
            ("demo-1", id(1), false),
            ("demo-2", id(2), true)
        ]
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn watch_reports_permission_changes_and_deletion() {
    let group = Group::new();
    group.grant(&["patch"]);
    let access = client::kubeconfig(&group.namespace.server.kubeconfig(User::Kubesup))
        .expect("a kubeconfig");
    let connection = block_on(client::connect(access, Timeouts::default())).expect("a connection");
    let freshness = tokio::sync::watch::channel(Freshness::default()).0;
    let mut updates = Box::pin(group.member().watch(connection, freshness));
    let mut next = |is_wanted: &dyn Fn(&StateUpdate) -> bool| {
        let mut wanted = updates
            .by_ref()
            .filter(|update| std::future::ready(is_wanted(update)));
        let update = block_on(async { tokio::time::timeout(WAIT_TIMEOUT, wanted.next()).await });
        update
            .expect("an update in time")
            .expect("the watch continues")
    };
    let denied = format!("{:?}", next(&|_| true));
    assert!(
        denied.contains("403 forbidden; grant") && denied.contains(STATE),
        "{denied}"
    );

    group.grant(&["list", "watch", "patch"]);
    let is_seen = |update: &StateUpdate| matches!(update, StateUpdate::Seen(_));
    let current = || StateUpdate::Seen(block_on(group.member().read()));
    assert_eq!(next(&is_seen), current());
    group.store(record("old", "new", &[]));
    assert_eq!(next(&is_seen), current());
    group.namespace.delete::<ConfigMap>(STATE);
    assert!(
        matches!(next(&is_seen), StateUpdate::Seen(Err(error)) if error.kind == ErrorKind::Missing)
    );
}
