//! Tests that the shipped manifests grant exactly the permissions that the code uses, and that a real API server
//! accepts them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use kube::Api;
use kube::api::{Patch, PatchParams};
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use serde::Deserialize as _;
use serde_json::Value;

use crate::support::api_server::ApiServer;
use crate::support::namespace::Namespace;
use crate::support::rbac::documented;
use crate::support::{block_on, repository};

fn root(path: &str) -> PathBuf {
    repository().join(path)
}

/// Returns all documents in the YAML files of a directory.
fn documents(dir: &str) -> Vec<Value> {
    let files = std::fs::read_dir(root(dir)).expect("a directory").flatten();
    let files = files.map(|entry| entry.path()).filter(|path| {
        path.extension()
            .is_some_and(|extension| extension == "yaml")
    });
    files
        .flat_map(|path| {
            let text = std::fs::read_to_string(&path).expect("a file");
            serde_yaml::Deserializer::from_str(&text)
                .map(|document| Value::deserialize(document).expect("YAML"))
                .collect::<Vec<_>>()
        })
        .collect()
}

/// Returns each rule of the Roles in a directory as `"<group>" <resource> <verbs>`.
fn granted(dir: &str) -> BTreeSet<String> {
    let strings = |rule: &Value, name: &str| -> Vec<String> {
        let list = rule[name].as_array().expect("a list");
        list.iter()
            .map(|text| text.as_str().expect("a string").to_owned())
            .collect()
    };
    let roles = documents(dir)
        .into_iter()
        .filter(|document| document["kind"] == "Role");
    let granted = roles.flat_map(|role| role["rules"].as_array().expect("rules").clone());
    granted
        .flat_map(|rule| {
            let verbs = strings(&rule, "verbs").join(",");
            let groups = strings(&rule, "apiGroups");
            let resources = strings(&rule, "resources");
            groups
                .into_iter()
                .flat_map(move |group| {
                    let verbs = verbs.clone();
                    resources
                        .clone()
                        .into_iter()
                        .map(move |resource| format!("{group:?} {resource} {verbs}"))
                })
                .collect::<Vec<_>>()
        })
        .collect()
}

/// Returns the rules of the rollout component that a StatefulSet needs.
fn stateful_set_rollout() -> BTreeSet<String> {
    let mut rules = granted("manifests/components/rollout");
    rules.retain(|rule| !rule.contains("deployments") && !rule.contains("daemonsets"));
    rules
}

#[test]
fn base_and_demo_grant_exactly_documented_rules() {
    let documented = documented("/// rbac:");
    assert!(
        documented.len() >= 3,
        "cannot find the documented rules: {documented:?}"
    );
    assert_eq!(granted("manifests/base"), documented);
    let optional = &stateful_set_rollout() | &granted("manifests/components/events");
    assert_eq!(granted("examples/demo"), &documented | &optional);
}

#[test]
fn every_example_role_allows_events() {
    let events = granted("manifests/components/events");
    for entry in std::fs::read_dir(root("examples")).expect("a directory") {
        let name = entry.expect("an entry").file_name();
        let rules = granted(&format!("examples/{}", name.display()));
        assert!(rules.is_empty() || rules.is_superset(&events), "{name:?}");
    }
}

#[test]
fn rollout_component_grants_only_its_state_and_workload() {
    let with_workloads = |rules: &[&str]| -> BTreeSet<String> {
        let workloads = ["deployments", "statefulsets", "daemonsets"]
            .map(|resource| format!("\"apps\" {resource} list,watch"));
        let rules = rules.iter().map(|rule| (*rule).to_owned());
        rules.chain(workloads).collect()
    };
    assert_eq!(
        documented("/// rbac, rollout:"),
        with_workloads(&["\"\" configmaps list,watch", "\"\" configmaps patch"])
    );
    assert_eq!(
        granted("manifests/components/rollout"),
        with_workloads(&["\"\" configmaps list,watch,patch"])
    );
    let objects = documents("manifests/components/rollout");
    let find = |kind: &str| {
        objects
            .iter()
            .find(|object| object["kind"] == kind)
            .expect(kind)
    };
    assert_eq!(
        find("Role")["rules"][0]["resourceNames"],
        serde_json::json!([find("ConfigMap")["metadata"]["name"]]),
        "the patch permission must be restricted by name"
    );
    assert!(
        find("Role")["rules"][1]["resourceNames"].is_array(),
        "workload access must be restricted by name"
    );
}

#[test]
fn large_group_component_grants_only_reports() {
    let directory = "manifests/components/large-group";
    assert_eq!(granted(directory), documented("/// rbac, large:"));
    let objects = documents(directory);
    let role = objects.iter().find(|object| object["kind"] == "Role");
    let names: Vec<_> = (0..32)
        .map(|shard| format!("kubesup.peers.default.rollout.{shard:02}"))
        .collect();
    assert_eq!(
        role.expect("a Role")["rules"][0]["resourceNames"],
        serde_json::json!(names)
    );
}

#[test]
fn only_secrets_component_grants_secrets() {
    let documented = documented("/// rbac, opt-in:");
    let secrets = "\"\" secrets list,watch";
    assert!(documented.contains(secrets), "{documented:?}");
    assert_eq!(
        granted("manifests/components/secrets"),
        [secrets.to_owned()].into()
    );
    let role = documents("manifests/components/secrets")
        .into_iter()
        .find(|document| document["kind"] == "Role")
        .expect("a Role");
    assert!(
        role["rules"][0]["resourceNames"].is_array(),
        "Secret access must be restricted by name"
    );
}

#[test]
fn binds_component_grants_documented_bind_rules() {
    let documented = documented("/// rbac, bind:");
    assert_eq!(documented.len(), 3, "{documented:?}");
    assert_eq!(granted("manifests/components/binds"), documented);
    let all = documents("manifests/components/binds");
    let rules = all
        .iter()
        .filter(|document| document["kind"] == "Role")
        .flat_map(|role| role["rules"].as_array().expect("rules"));
    for rule in rules.filter(|rule| rule["resources"][0] != "endpointslices") {
        assert!(
            rule["resourceNames"].is_array(),
            "Service and Lease access must be restricted by name"
        );
    }
}

#[test]
fn each_component_grants_only_its_rules() {
    for (component, granted_rules) in [
        (
            "leader",
            &["\"coordination.k8s.io\" leases list,watch,create,update"][..],
        ),
        ("role-label", &["\"\" pods patch"]),
        ("events", &["\"\" events create,patch"]),
    ] {
        let dir = format!("manifests/components/{component}");
        let expected = granted_rules.iter().map(|rule| (*rule).to_owned());
        assert_eq!(granted(&dir), expected.collect(), "{component}");
    }
    // Each opt-in rule has a component, and the components grant only documented rules.
    let opt_in = ["secrets", "role-label", "events", "replicas"];
    let opt_in = opt_in
        .iter()
        .flat_map(|component| granted(&format!("manifests/components/{component}")));
    assert_eq!(
        opt_in.collect::<BTreeSet<_>>(),
        documented("/// rbac, opt-in:")
    );
}

#[test]
fn redis_example_grants_base_leader_and_label_rules() {
    let mut used = documented("/// rbac:");
    used.extend(granted("manifests/components/leader"));
    used.extend(stateful_set_rollout());
    used.extend(granted("manifests/components/role-label"));
    used.extend(granted("manifests/components/events"));
    assert_eq!(granted("examples/redis"), used);
}

#[test]
fn leader_component_grants_lease_writes_by_name() {
    let mut verbs = BTreeSet::new();
    for rule in documented("/// rbac, leader:") {
        let words: Vec<&str> = rule.split(' ').collect();
        assert_eq!(words[..2], ["\"coordination.k8s.io\"", "leases"], "{rule}");
        verbs.extend(words[2].split(',').map(str::to_owned));
    }
    assert_eq!(Vec::from_iter(verbs), ["create", "list", "update", "watch"]);
    let objects = documents("manifests/components/leader");
    let find = |kind: &str| {
        objects
            .iter()
            .find(|object| object["kind"] == kind)
            .expect("an object")
    };
    let lease = find("Lease")["metadata"]["name"].as_str().expect("a name");
    assert_eq!(
        find("Role")["rules"][0]["resourceNames"],
        serde_json::json!([lease]),
        "Lease access must be restricted by name"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn api_server_accepts_base_and_examples() {
    let namespace = Namespace::new(ApiServer::shared());
    for dir in [
        "manifests/base",
        "manifests/components/secrets",
        "manifests/components/binds",
        "manifests/components/leader",
        "manifests/components/rollout",
        "manifests/components/large-group",
        "manifests/components/events",
        "manifests/components/network-policy",
        // The documentation tests apply the demo, whose `NodePort` can be allocated only once in a cluster.
        "examples/nginx",
        "examples/haproxy",
        "examples/redis",
        "examples/etcd",
        "examples/blackbox",
    ] {
        let all = documents(dir);
        let objects = all.into_iter().filter(|document| {
            !["Kustomization", "Component"]
                .iter()
                .any(|kind| document["kind"] == *kind)
        });
        for object in objects {
            apply(&namespace, object);
        }
    }
}

/// Applies an object on the server side with strict validation, which rejects unknown fields.
fn apply(namespace: &Namespace<'_>, object: Value) {
    let (api_version, kind) = (
        object["apiVersion"].as_str().expect("a version"),
        object["kind"].as_str().expect("a kind"),
    );
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    let name = object["metadata"]["name"]
        .as_str()
        .expect("a name")
        .to_owned();
    let description = format!("{kind} {name}");
    let mut parameters = PatchParams::apply("kubesup-tests").validation_strict();
    // Policies are cluster-scoped, and other tests share the cluster.
    let api: Api<DynamicObject> = if kind.starts_with("ValidatingAdmissionPolicy") {
        parameters = parameters.dry_run();
        Api::all_with(namespace.client(), &resource)
    } else {
        Api::namespaced_with(namespace.client(), &namespace.name, &resource)
    };
    let object: DynamicObject = serde_json::from_value(object).expect("an object");
    let applied = block_on(api.patch(&name, &parameters, &Patch::Apply(&object)));
    assert!(applied.is_ok(), "{description}: {applied:?}");
}
