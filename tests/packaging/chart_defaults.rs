//! Tests the chart's protections, and the values that it rejects before anything is applied.

use k8s_openapi::api::core::v1::{ConfigMap, Pod, ServiceAccount};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::kustomize::{find_object, render_minimal_chart, try_minimal_chart};
use crate::support::account::token_of;
use crate::support::api_server::{ApiServer, User, client_of};
use crate::support::kubectl::helm;
use crate::support::namespace::Namespace;
use crate::support::{WAIT_TIMEOUT, block_on, wait_for};

fn mount_paths(values: &Value) -> Vec<String> {
    let objects = render_minimal_chart(values);
    let pod = &find_object(&objects, "StatefulSet", "shop-main")["spec"]["template"]["spec"];
    let mounts = pod["containers"][0]["volumeMounts"].as_array();
    let mounts = mounts.into_iter().flatten();
    mounts
        .map(|mount| mount["mountPath"].as_str().expect("a path").to_owned())
        .collect()
}

#[test]
#[ignore = "needs helm: run make test"]
fn token_is_hidden_only_for_generated_account_without_root() {
    let unrestricted = |context: Value| json!({"components": {"restricted": false}, "workload": {"container": {"securityContext": context}}});
    let pod = |fields: Value| json!({"workload": {"pod": fields}});
    for (values, is_hidden) in [
        (json!({}), true),
        (pod(json!({"automountServiceAccountToken": false})), true),
        (pod(json!({"automountServiceAccountToken": true})), false),
        (pod(json!({"serviceAccountName": "own"})), false),
        (json!({"components": {"initContainer": false}}), false),
        (
            unrestricted(json!({"allowPrivilegeEscalation": false})),
            false,
        ),
        (unrestricted(json!({"runAsUser": 7})), false),
        (
            unrestricted(json!({"runAsUser": 7, "allowPrivilegeEscalation": false})),
            true,
        ),
    ] {
        let has_mount = mount_paths(&values)
            .iter()
            .any(|path| path == "/kubesup-token");
        assert_eq!(has_mount, is_hidden, "{values}");
    }
}

#[test]
#[ignore = "needs helm: run make test"]
fn upgrade_has_gate_by_default() {
    let gate = |values: Value| {
        let mut objects = render_minimal_chart(&values).into_iter();
        let job = objects.find(|object| object["kind"] == "Job")?;
        let arguments = job["spec"]["template"]["spec"]["containers"][0]["args"].to_string();
        let hooks = job["metadata"]["annotations"]["helm.sh/hook"].clone();
        Some((hooks, arguments.contains("--allow-unconfirmed")))
    };
    assert_eq!(gate(json!({})), Some((json!("post-upgrade"), true)));
    let strict = Some((json!("post-install,post-upgrade"), false));
    assert_eq!(gate(json!({"gate": true})), strict);
    assert_eq!(gate(json!({"gate": false})), None);
    for workload in [
        json!({"annotations": {"kubesup.dev/rollout": "parallel"}}),
        json!({"spec": {"updateStrategy": {"type": "OnDelete"}}}),
        json!({"spec": {"updateStrategy": {"rollingUpdate": {"partition": 1}}}}),
        json!({"kind": "Deployment", "spec": {"paused": true}}),
    ] {
        assert_eq!(gate(json!({"workload": workload})), None, "{workload}");
    }
    assert_eq!(gate(json!({"components": {"rollout": false}})), None);
    assert_eq!(gate(json!({"components": {"initContainer": false}})), None);
}

#[test]
#[ignore = "needs helm: run make test"]
fn only_settings_are_valid_annotations() {
    let render =
        |annotations: Value| try_minimal_chart(&json!({"workload": {"annotations": annotations}}));
    let mut settings: Vec<_> = include_str!("../../docs/reference/settings.md")
        .split("\n### `")
        .skip(1)
        .filter(|entry| !entry.contains("*No annotation.*"))
        .filter_map(|entry| entry.split('`').next())
        .collect();
    settings.sort_unstable();
    for name in [
        "kubesup.dev/healthcheck",
        "main.kubesup.dev/healthcheck",
        "kubesup.dev/root",
    ] {
        let error = render(json!({name: "x"})).expect_err(name);
        assert!(
            error.contains(&format!("invalid annotation {name}")),
            "{error}"
        );
        let listed = format!(": {}\n", settings.join(", "));
        assert!(error.contains(&listed), "update _validate.tpl: {error}");
    }
    render(json!({"kubesup.dev/health-check": "tcp://:1", "example.com/healthcheck": "x"}))
        .expect("valid");
}

#[test]
#[ignore = "needs helm: run make test"]
fn secret_needs_root_in_memory() {
    let values = |path: &str, env: Value| {
        json!({"components": {"initContainer": false, "restricted": false}, "workload": {
            "annotations": {"kubesup.dev/files": "a, secret/tls"},
            "container": {"volumeMounts": [{"name": "own", "mountPath": path}], "env": env},
            "pod": {"volumes": [{"name": "own", "emptyDir": {}}]},
        }})
    };
    let variable = |name: &str, value: &str| json!([{"name": name, "value": value}]);
    for (path, env, root) in [
        ("/kubesup", json!([]), "/kubesup"),
        ("/kubesup/svc/shop", json!([]), "/kubesup"),
        (
            "/kubesup",
            variable("KUBESUP_CACHE_SECRETS", "false"),
            "/kubesup",
        ),
        ("/data", variable("KUBESUP_ROOT", "/hab"), "/hab"),
    ] {
        let error = try_minimal_chart(&values(path, env)).expect_err("a disk");
        assert!(
            error.contains(&format!("{root}/svc is on a disk")),
            "{error}"
        );
    }
    let container = json!({"envFrom": [{"secretRef": {"name": "s"}}]});
    let printable = json!({"components": {"initContainer": false, "restricted": false}, "workload": {"container": container}});
    assert_eq!(mount_paths(&printable), ["/kubesup", "/kubesup/disk"]);
    let moved = mount_paths(&values("/kubesup/disk", json!([])));
    assert_eq!(moved, ["/kubesup", "/kubesup/disk"]);
    let accepted = variable("KUBESUP_CACHE_SECRETS", "true");
    assert_eq!(mount_paths(&values("/kubesup", accepted)), ["/kubesup"]);
}

#[test]
#[ignore = "needs helm: run make test"]
fn image_must_not_be_older_than_chart() {
    let render = |image: &str| try_minimal_chart(&json!({"kubesup": {"image": image}}));
    let error = render("registry.example:5000/kubesup:0.1.0").expect_err("too old");
    assert!(error.contains("--reset-then-reuse-values"), "{error}");
    for image in [
        "kubesup:10.0.0",
        "kubesup:latest",
        "registry.example:5000/kubesup",
    ] {
        render(image).expect(image);
    }
}

/// Returns a function that changes the data of a ConfigMap with a Pod's token, which the rollout's policy forbids.
fn writer(namespace: &Namespace<'_>) -> impl Fn(&str) -> Result<(), String> {
    namespace.put::<ServiceAccount>(json!({"metadata": {"name": "writer"}}));
    let rules = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["patch"]}]);
    namespace.put::<Role>(json!({"metadata": {"name": "writer"}, "rules": rules}));
    namespace.put::<RoleBinding>(json!({
        "metadata": {"name": "writer"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "writer"},
        "subjects": [{"kind": "ServiceAccount", "name": "writer", "namespace": namespace.name}],
    }));
    let spec =
        json!({"serviceAccountName": "writer", "containers": [{"name": "main", "image": "app"}]});
    namespace.put::<Pod>(json!({"metadata": {"name": "writer"}, "spec": spec}));
    let token = token_of(namespace, "writer", "Pod", "writer");
    let kubeconfig = namespace
        .server
        .kubeconfig_with_token(&namespace.name, &token);
    let api: Api<ConfigMap> = Api::namespaced(client_of(&kubeconfig), &namespace.name);
    move |name| {
        let patch = Patch::Merge(json!({"data": {"a": "b"}}));
        let response = block_on(api.patch(name, &PatchParams::default().dry_run(), &patch));
        response.map(drop).map_err(|error| error.to_string())
    }
}

#[test]
#[ignore = "needs an API server and helm: run make test"]
fn policy_covers_only_own_release() {
    // Other tests install the component's policy, which covers the whole cluster.
    let server = ApiServer::start();
    let (own, other) = (Namespace::new(&server), Namespace::new(&server));
    helm(&[
        "install",
        "shop",
        "manifests/helm",
        &format!("--kubeconfig={}", server.kubeconfig(User::Admin).display()),
        &format!("--namespace={}", own.name),
        "--set=workload.image=app,components.leader=true,components.roleLabel=true",
    ])
    .expect("installed");
    let (state, neighbor) = (
        "kubesup.shop-peers.default.rollout",
        "kubesup.web.default.rollout",
    );
    own.config_map(neighbor, json!({}));
    other.config_map(state, json!({}));
    let (write_own, write_other) = (writer(&own), writer(&other));
    wait_for(
        "the policy is in effect",
        WAIT_TIMEOUT,
        || match write_own(state) {
            Err(error) if error.contains("kubesup cannot change the data") => Ok(()),
            other => Err(other),
        },
    );
    wait_for("the policy ignores other objects", WAIT_TIMEOUT, || {
        write_own(neighbor).and(write_other(state))
    });
}
