//! Tests the policy for `kubesup.dev/remove-annotations`.

use k8s_openapi::api::core::v1::PodTemplateSpec;
use kubesup_manifests::inject::{check_replaceable, uses_secret};
use serde_json::{Value, json};

use super::{
    Admission, CHECKSUM, COMMAND, CONFIRM, LABEL, MOUNTS, RECONFIGURE, REMOVE, ROLLOUT, WATCH,
    WORKLOADS, assert_warns, canary, container, workload,
};
use crate::support::api_server::User;
use crate::support::kubectl::{helm, in_namespace};
use crate::support::package::TestDir;
use crate::support::wait_until;

pub fn assert_all(admission: &Admission) {
    wait_until(
        "the policy is active",
        || admission.admit(&with_checksum("Deployment", &[])).0,
        |admitted| annotations(admitted)["checksum/config"].is_null(),
    );
    replaceable_checksum_is_removed(admission);
    other_checksum_stays_with_reason(admission);
    secret_warns_but_checksum_is_removed(admission);
    large_template_loses_checksum(admission);
    removing_label_restores_workload(admission);
}

const ENV: &str = "/spec/containers/0 env";
const AUTOMOUNT: &str = "/spec automountServiceAccountToken";

/// Returns a workload whose checksum kubesup can replace, with these changes.
fn with_checksum(kind: &str, changes: &[(&str, Value)]) -> Value {
    let names = json!("absent, checksum/config,checksum/config,,kubesup.dev/reconfigure");
    let token = json!([{"serviceAccountToken": {"path": "token"}}, {"configMap": {"name": "kube-root-ca.crt"}}]);
    let volumes = json!([
        {"name": "config", "configMap": {"name": "web"}},
        {"name": "bundle", "projected": {"sources": [{"configMap": {"name": "ca"}}]}},
        {"name": "token", "projected": {"sources": token}},
        {"name": "empty", "projected": {}},
    ]);
    let base = [
        (REMOVE, names),
        (CHECKSUM, json!("1")),
        (CONFIRM, json!("workers")),
        ("/spec volumes", volumes),
        and_mount(json!({"name": "empty", "mountPath": "/empty"})),
    ];
    workload(kind, &canary(&[&base, changes].concat()))
}

/// Returns the change to a managed mount and this mount.
fn and_mount(mount: Value) -> (&'static str, Value) {
    let managed = json!({"name": "config", "mountPath": "/etc/web"});
    (MOUNTS, json!([managed, mount]))
}

/// Returns the change that adds an init container with this field.
fn init_container(field: &str, value: Value) -> (&'static str, Value) {
    let mut init = container("init");
    init[field] = value;
    ("/spec initContainers", json!([init]))
}

fn template(workload: &Value) -> PodTemplateSpec {
    serde_json::from_value(workload["spec"]["template"].clone()).expect("a template")
}

fn annotations(workload: &Value) -> &Value {
    &workload["spec"]["template"]["metadata"]["annotations"]
}

fn replaceable_checksum_is_removed(admission: &Admission) {
    for kind in WORKLOADS {
        let admitted = assert_warns(admission, &with_checksum(kind, &[]), &[]);
        let expected = with_checksum(kind, &[(CHECKSUM, Value::Null)]);
        assert_eq!(annotations(&admitted), annotations(&expected));
    }
    let no_confirm = (CONFIRM, Value::Null);
    let listed = (WATCH, json!("/etc/ca"));
    let token = "/var/run/secrets/kubernetes.io/serviceaccount";
    for changes in [
        vec![(RECONFIGURE, json!("none")), (CONFIRM, json!("output:ok"))],
        vec![(RECONFIGURE, json!("http://:80/")), no_confirm.clone()],
        vec![(RECONFIGURE, json!("exec:reload")), no_confirm.clone()],
        vec![
            (RECONFIGURE, Value::Null),
            ("/metadata/annotations kubesup.dev/hooks", json!("hooks")),
            no_confirm.clone(),
        ],
        vec![
            (
                ENV,
                json!([{"name": "KUBESUP_RECONFIGURE_CONFIRM", "value": "workers"}]),
            ),
            no_confirm,
        ],
        vec![
            and_mount(json!({"name": "config", "mountPath": "/etc/ca"})),
            listed.clone(),
        ],
        vec![
            and_mount(json!({"name": "bundle", "mountPath": "/etc/ca"})),
            listed,
        ],
        vec![
            and_mount(json!({"name": "token", "mountPath": token})),
            (AUTOMOUNT, json!(false)),
        ],
    ] {
        let admitted = assert_warns(admission, &with_checksum("Deployment", &changes), &[]);
        assert_eq!(annotations(&admitted).get("checksum/config"), None);
    }
}

fn other_checksum_stays_with_reason(admission: &Admission) {
    let config = json!([{"name": "config", "mountPath": "/etc/web"}]);
    let sub_path = and_mount(json!({"name": "config", "mountPath": "/a", "subPath": "a"}));
    let hook = json!({"postStart": {"exec": {"command": ["/etc/web/start"]}}});
    let key = json!([{"name": "A", "valueFrom": {"configMapKeyRef": {"name": "web", "key": "a"}}}]);
    let parallel = json!([{"name": "KUBESUP_ROLLOUT", "value": "parallel"}]);
    for (changes, cause) in [
        (vec![(ROLLOUT, Value::Null)], "rollout to canary"),
        (vec![(ENV, parallel)], "rollout to canary"),
        (vec![(AUTOMOUNT, json!(false))], "no service account token"),
        (vec![(RECONFIGURE, Value::Null)], "does not reload"),
        (vec![(CONFIRM, Value::Null)], "does not confirm"),
        (vec![(CONFIRM, json!("worker"))], "does not confirm"),
        (vec![(CONFIRM, json!("output: "))], "does not confirm"),
        (
            vec![(RECONFIGURE, json!("none")), (CONFIRM, Value::Null)],
            "does not confirm",
        ),
        (
            vec![
                (CONFIRM, json!("output:ok")),
                ("/spec/containers/0 tty", json!(true)),
            ],
            "does not confirm",
        ),
        (vec![sub_path.clone()], "the mount \"/a\""),
        (vec![sub_path, (WATCH, json!("/a"))], "the mount \"/a\""),
        (
            vec![and_mount(json!({"name": "bundle", "mountPath": "/a"}))],
            "the mount \"/a\"",
        ),
        (
            vec![("/spec/containers/0 lifecycle", hook)],
            "the mount \"/etc/web\"",
        ),
        (
            vec![("/spec/containers/1 volumeMounts", config.clone())],
            "a mount of container proxy",
        ),
        (
            vec![init_container("volumeMounts", config)],
            "a mount of container init",
        ),
        (vec![(ENV, key)], "a variable of container web"),
        (
            vec![init_container(
                "envFrom",
                json!([{"configMapRef": {"name": "web"}}]),
            )],
            "a variable of container init",
        ),
        (vec![(MOUNTS, Value::Null)], "manages no ConfigMap"),
        (vec![(WATCH, json!("/etc/web"))], "manages no ConfigMap"),
    ] {
        let object = with_checksum("Deployment", &changes);
        let template = template(&object);
        let (metadata, spec) = (
            template.metadata.expect("metadata"),
            template.spec.expect("a spec"),
        );
        let predicted = check_replaceable(&metadata, &spec, &spec.containers[0]).expect_err(cause);
        let warning = format!("remove-annotations stay, because {predicted}\n");
        assert!(warning.contains(cause), "{cause}: {warning}");
        let admitted = assert_warns(admission, &object, &[&warning]);
        assert_eq!(annotations(&admitted), annotations(&object));
    }
    for object in [
        with_checksum("ReplicaSet", &[]),
        with_checksum("Deployment", &[(LABEL, json!("false"))]),
        with_checksum("Deployment", &[(COMMAND, Value::Null)]),
        with_checksum("Deployment", &[(RECONFIGURE, json!("SIGHUP"))]),
        with_checksum("Deployment", &[(RECONFIGURE, json!("restart"))]),
    ] {
        assert_eq!(
            annotations(&admission.admit(&object).0),
            annotations(&object)
        );
    }
}

fn secret_warns_but_checksum_is_removed(admission: &Admission) {
    let key = json!([{"name": "A", "valueFrom": {"secretKeyRef": {"name": "web", "key": "a"}}}]);
    for change in [
        (
            "/spec/volumes/3/projected sources",
            json!([{"secret": {"name": "web"}}]),
        ),
        (
            "/spec volumes",
            json!([{"name": "config", "configMap": {"name": "web"}}, {"name": "empty", "secret": {"secretName": "web"}}]),
        ),
        (ENV, key),
        init_container("envFrom", json!([{"secretRef": {"name": "web"}}])),
    ] {
        let object = with_checksum("Deployment", &[change]);
        assert!(uses_secret(&template(&object).spec.expect("a spec")));
        let admitted = assert_warns(admission, &object, &["uses a Secret"]);
        assert_eq!(annotations(&admitted).get("checksum/config"), None);
    }
}

/// The API server silently skips a policy that exceeds the CEL cost limit.
fn large_template_loses_checksum(admission: &Admission) {
    let names = (0..600).map(|number| format!("v{number}"));
    let volume = |name| json!({"name": name, "configMap": {"name": "web"}});
    let mount = |name| json!({"name": name, "mountPath": format!("/{name}")});
    let variable = |name| json!({"name": name, "value": "a"});
    let mut variables: Vec<_> = names.clone().map(variable).collect();
    variables
        .push(json!({"name": "A", "valueFrom": {"secretKeyRef": {"name": "web", "key": "a"}}}));
    let changes = [
        ("/spec volumes", names.clone().map(volume).collect()),
        (MOUNTS, names.map(mount).collect()),
        (ENV, variables.into()),
    ];
    let object = with_checksum("Deployment", &changes);
    let admitted = assert_warns(admission, &object, &["uses a Secret"]);
    assert_eq!(annotations(&admitted).get("checksum/config"), None);
}

fn removing_label_restores_workload(admission: &Admission) {
    let namespace = &admission.0;
    let kubectl = |arguments: &[&str], input: &str| {
        in_namespace(namespace, arguments, input).expect("kubectl succeeds")
    };
    let upgrade = |manifest: &str| {
        let chart = TestDir::new();
        chart
            .write("Chart.yaml", "apiVersion: v2\nname: web\nversion: 1.0.0")
            .write(
                "templates/web.yaml",
                "{{ .Files.Get \"web.json\" | fromJson | toYaml }}",
            )
            .write("web.json", manifest);
        let kubeconfig = format!(
            "--kubeconfig={}",
            namespace.server.kubeconfig(User::Admin).display()
        );
        let path = chart.path().display().to_string();
        helm(&[
            "upgrade",
            "--install",
            "web",
            &path,
            &kubeconfig,
            "-n",
            &namespace.name,
        ])
        .expect("helm succeeds")
    };
    for tool in ["--server-side=false", "--server-side=true", "helm"] {
        let apply = |changes: &[(&str, Value)]| {
            let manifest = with_checksum("Deployment", changes).to_string();
            match tool {
                "helm" => upgrade(&manifest),
                flag => kubectl(&["apply", flag, "-f", "-"], &manifest),
            };
            kubectl(&["get", "deployment/web", "-o=jsonpath={.spec}"], "")
        };
        let original = apply(&[(LABEL, Value::Null)]);
        let labeled = apply(&[(CHECKSUM, json!("2"))]);
        assert_eq!(apply(&[]), labeled, "{tool}: an edit replaces no Pod");
        assert_eq!(apply(&[(LABEL, Value::Null)]), original, "{tool}");
        kubectl(&["delete", "deployment/web"], "");
    }
}
