//! Tests `kubesup diff`.

use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use super::group::Group;
use super::recorded::content;
use super::{assert_outcome, format};
use crate::support::api_server::User;
use crate::support::kubesup::{Outcome, command, command_with_stdin};
use crate::support::package::TestDir;

impl Group {
    /// Compares the Pods with a checkout that has the Deployment, a ConfigMap with this greeting, and other objects.
    pub fn diff(&self, greeting: &str, others: &[Value]) -> Outcome {
        let config = config_map(
            "demo-config",
            &json!({format::KEY: format::config(greeting)}),
        );
        self.diff_as(
            User::Admin,
            &[&[self.deployment(1), config], others].concat(),
        )
    }

    fn diff_as(&self, user: User, objects: &[Value]) -> Outcome {
        let kubeconfig = self.namespace.server.kubeconfig(user).display().to_string();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        let arguments = ["diff", "-n", &self.namespace.name, "-f", "-"];
        command_with_stdin(
            &arguments,
            &[("KUBECONFIG", &kubeconfig)],
            &list.to_string(),
        )
    }
}

fn config_map(name: &str, data: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data})
}

fn secret(value: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "tls"}, "stringData": {"tls.key": value}})
}

#[test]
#[ignore = "needs an API server: run make test"]
fn compares_with_pods_instead_of_config_maps() {
    let mut group = Group::new(2);
    let stable = group.latest.clone();
    let same = group.diff("old", &[]);
    let expected = format!(
        "Deployment {}/demo: the checkout has revision {stable}\n  2 of 2 Pods run revision {stable}.\n",
        group.namespace.name
    );
    assert_eq!((same.code, same.stdout), (Some(0), expected));

    group.hold("health-check new *", "new");
    let mixed = group.diff("old", &[]);
    assert_outcome(
        &mixed,
        1,
        &format!("1 of 2 Pods runs revision {}", group.latest),
    );
    assert_outcome(&mixed, 1, "-greeting = \"new\"");
    group.edit("refused");
    group.release();
    group.settle("Failed", "old");
    let rejected = group.diff("refused", &[]);
    assert_outcome(
        &rejected,
        1,
        &format!("the checkout has revision {}", group.latest),
    );
    assert_outcome(&rejected, 1, &format!("--- {stable}/demo-config/a.toml"));
    assert_outcome(&rejected, 1, "+greeting = \"refused\"");
    assert_outcome(&group.diff("old", &[]), 0, "which has failed");

    group.container["env"] = json!([{"name": "MODE", "value": "fast"}]);
    assert_outcome(
        &group.diff("old", &[]),
        1,
        "differs in the variable MODE of demo.",
    );
    group.container["image"] = json!("demo:2");
    assert_outcome(&group.diff("old", &[]), 1, "differs in the image of demo");
    group.deploy(2);
    assert_outcome(&group.diff("old", &[]), 1, "has not finished");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn names_secret_without_its_values() {
    let mut group = Group::empty();
    group.namespace.put::<Secret>(secret("live-value"));
    group = group.with_members(1);
    assert_eq!(group.diff("old", &[secret("live-value")]).code, Some(0));
    let changed = group.diff("old", &[secret("local-value")]);
    assert_outcome(&changed, 1, "Secret tls differs in tls.key.");

    let mut invalid = secret("");
    invalid["data"] = json!({"tls.key": "not base64 local-value"});
    let invalid = group.diff("old", &[invalid]);
    assert_outcome(&invalid, 2, "tls.key");

    let resources = ["configmaps", "deployments", "endpointslices", "pods"];
    let rule = json!({"apiGroups": ["", "apps", "discovery.k8s.io"], "resources": resources, "verbs": ["list"]});
    group.namespace.role_of(User::Second, json!([rule]));
    let denied = group.diff_as(User::Second, &[group.deployment(1), secret("live-value")]);
    assert_outcome(&denied, 2, "Secret tls cannot be read: 403");
    for Outcome { stdout, log, .. } in [changed, invalid, denied] {
        assert!(
            !format!("{stdout}{log}").contains("-value"),
            "{stdout}{log}"
        );
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn uses_cluster_for_config_map_that_checkout_lacks() {
    let stable = content("old");
    let group = Group::recorded_and_applied(&[&stable]);
    let mut objects = [group.deployment(0), config_map("first", &stable["first"])];
    let revision = format!("the checkout has revision {}", format::revision_of(&stable));
    let partial = group.diff_as(User::Admin, &objects);
    assert_outcome(&partial, 0, &revision);
    assert_outcome(&partial, 0, "The checkout lacks ConfigMap second,");
    assert_outcome(
        &group.diff_as(User::Admin, &objects[..1]),
        2,
        "lacks ConfigMap first, second,",
    );

    objects[0]["metadata"]["name"] = json!("new");
    let created = group.diff_as(User::Admin, &objects);
    assert_outcome(&created, 1, "The workload does not exist");
    assert_outcome(&created, 1, "+greeting = \"old\"");
    assert_outcome(&group.diff_as(User::Admin, &objects[1..]), 2, "kubesup: ");
}

#[test]
fn rejects_kustomization_without_build() {
    let dir = TestDir::new();
    dir.write("web/kustomization.yaml", "resources: []");
    let (top, web) = (
        dir.path().display().to_string(),
        dir.path().join("web").display().to_string(),
    );
    for flags in [&["-f", &web][..], &["-R", "-f", &top]] {
        let outcome = command(&[&["diff"], flags].concat(), &[]);
        assert_outcome(&outcome, 2, "/web with -f: it has a kustomization; use -k");
    }
    assert_outcome(&command(&["diff"], &[]), 64, "--kustomize");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn compares_mounted_objects_and_sources_of_variables() {
    let stable = content("old");
    let mut group = Group::recorded_and_applied(&[&stable]);
    let source = |key| {
        json!([
            {"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "tls", "key": key}}},
            {"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
        ])
    };
    group.container["env"] = source("tls.key");
    group.volumes = json!([{"name": "a", "configMap": {"name": "mounted"}}]);
    group.deploy(0);
    group.finish_update();
    group.namespace.config_map("mounted", json!({"a": "same"}));
    group.namespace.put::<Secret>(secret("same"));
    let diff = |group: &Group, mounted, value| {
        let mounted = config_map("mounted", &json!({"a": mounted}));
        let first = config_map("first", &stable["first"]);
        group.diff_as(
            User::Admin,
            &[group.deployment(0), first, mounted, secret(value)],
        )
    };
    assert_outcome(
        &diff(&group, "same", "same"),
        0,
        "the checkout has revision",
    );
    assert_outcome(
        &diff(&group, "other", "same"),
        1,
        "ConfigMap mounted differs in a.",
    );
    assert_outcome(
        &diff(&group, "same", "other"),
        1,
        "Secret tls differs in tls.key.",
    );
    group.container["env"] = source("other");
    assert_outcome(
        &diff(&group, "same", "same"),
        1,
        "the variable KEY of demo.",
    );
}
