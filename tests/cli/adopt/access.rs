//! Tests the service account, the token, the Service and the network policies of an adopted workload.

use serde_json::{Value, json};

use super::{Adopted, Workload, assert_contains, find};

const RBAC: &str = "rbac.authorization.k8s.io/v1";
const TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

fn non_root() -> Workload {
    Workload::new().container(json!({"securityContext": {"runAsUser": 101}}))
}

fn with_account(workload: Workload, fields: Value) -> Workload {
    workload.pod(json!({"serviceAccountName": "site"})).object(
        "v1",
        "ServiceAccount",
        "site",
        fields,
    )
}

/// Adds a Pod that has this label and this account.
fn with_pod(workload: Workload, app: &str, account: &str) -> Workload {
    let spec = json!({"serviceAccountName": account, "containers": [{"name": "a", "image": "a"}]});
    workload.object(
        "v1",
        "Pod",
        "other",
        json!({"metadata": {"labels": {"app": app}}, "spec": spec}),
    )
}

fn accounts(adopted: &Adopted) -> Vec<&Value> {
    let accounts = adopted
        .objects
        .iter()
        .filter(|it| it["kind"] == "ServiceAccount");
    accounts.map(|it| &it["metadata"]["name"]).collect()
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn default_account_is_replaced_and_its_token_hidden() {
    let adopted = non_root().adopt("");
    assert_eq!(adopted.pod()["serviceAccountName"], "web-kubesup");
    assert_eq!(accounts(&adopted), ["web-kubesup"]);
    assert_eq!(adopted.mount("/kubesup-token")["name"], "kubesup-token");
    assert_contains(
        &adopted.summary,
        &["lose the pull secrets, roles and cloud identity"],
    );
    assert_eq!(
        Workload::new().adopt("").mount(TOKEN)["name"],
        "kubesup-token"
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn own_account_and_its_token_stay() {
    let adopted = with_account(non_root(), json!({})).adopt("");
    assert_eq!(accounts(&adopted), ["site"]);
    assert!(adopted.mount(TOKEN).is_null() && adopted.mount("/kubesup-token").is_null());
    assert_eq!(
        find(
            &adopted.objects,
            "RoleBinding",
            "kubesup:site:web-kubesup.default"
        )["subjects"][0]["name"],
        "site"
    );

    // A manifest for an account from elsewhere would overwrite it.
    assert!(
        accounts(
            &non_root()
                .pod(json!({"serviceAccountName": "site"}))
                .adopt("")
        )
        .is_empty()
    );
    let adopted =
        with_account(non_root(), json!({"automountServiceAccountToken": false})).adopt("");
    assert!(
        !adopted.mount("/kubesup-token").is_null()
            && adopted.pod()["automountServiceAccountToken"].is_null()
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn shared_account_passes_on_its_bindings_and_pull_secrets() {
    let fields = json!({"imagePullSecrets": [{"name": "registry"}], "metadata": {"annotations": {"cloud/role": "a"}}});
    let role =
        json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"});
    let binding = json!({"roleRef": role, "subjects": [{"kind": "ServiceAccount", "name": "site", "namespace": "default"}]});
    let workload = with_pod(with_account(non_root(), fields), "other", "site");
    let workload = workload.config_map("conf", json!({"a.conf": format!("auth {TOKEN}/token;")}));
    workload.assert_refused("", &["seems to call the API server", "serviceAccountName"]);

    let adopted = workload
        .object(RBAC, "ClusterRoleBinding", "view", binding)
        .adopt("");
    let copy = find(&adopted.objects, "ClusterRoleBinding", "view-web-kubesup");
    assert_eq!(copy["roleRef"], role);
    assert_eq!(
        copy["subjects"],
        json!([{"kind": "ServiceAccount", "name": "web-kubesup", "namespace": "default"}])
    );
    assert_eq!(
        adopted.pod()["imagePullSecrets"],
        json!([{"name": "registry"}])
    );
    assert!(adopted.mount(TOKEN).is_null());
    assert_contains(&adopted.summary, &["cloud/role"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn root_workers_must_not_read_token_through_group() {
    let workload = Workload::new().pod(json!({"securityContext": {"fsGroup": 101}}));
    workload.assert_refused("", &["fsGroup lets group 101 read the token", "runAsUser"]);
    let restricted = Workload::new().pod(json!({"securityContext": {"runAsNonRoot": true}}));
    restricted.assert_refused("--user 0", &["conflicts with securityContext.runAsNonRoot"]);
    let adopted = workload.adopt("--user 101:101");
    assert_eq!(
        adopted.container()["securityContext"],
        json!({"runAsUser": 101, "runAsGroup": 101})
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn service_must_select_only_this_workload() {
    let service =
        json!({"spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]}});
    let workload = Workload::new().object("v1", "Service", "site", service);
    let adopted = workload.adopt("");
    assert_eq!(
        (adopted.setting("service"), adopted.setting("health-check")),
        ("site", "tcp://pod-ip:8080")
    );

    let workload = with_pod(workload, "web", "other");
    workload.assert_refused("", &["also match the Pods of Pod other"]);
    let adopted = workload
        .set("/spec/template/metadata/labels", json!({"track": "stable"}))
        .adopt("");
    assert_eq!(adopted.setting("service"), "web-kubesup");
    let spec = json!({"clusterIP": "None", "selector": {"app": "web", "track": "stable"}});
    assert_eq!(
        find(&adopted.objects, "Service", "web-kubesup")["spec"],
        spec
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn policy_must_allow_api_server() {
    let policy = |selector: Value, egress: Value| {
        let spec = json!({"podSelector": selector, "policyTypes": ["Egress"], "egress": egress});
        Workload::new().object(
            "networking.k8s.io/v1",
            "NetworkPolicy",
            "deny",
            json!({"spec": spec}),
        )
    };
    for egress in [
        json!([]),
        json!([{"ports": [{"port": 53}]}]),
        json!([{"to": [{"namespaceSelector": {}}]}]),
    ] {
        policy(json!({}), egress).assert_refused("", &["NetworkPolicy deny blocks", "ipBlock"]);
    }
    policy(
        json!({}),
        json!([{"to": [{"ipBlock": {"cidr": "192.0.2.1/32"}}], "ports": [{"port": 6443}]}]),
    )
    .adopt("");
    policy(
        json!({"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["web"]}]}),
        json!([]),
    )
    .adopt("");
}
