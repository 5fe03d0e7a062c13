//! Tests that the Role that `kubesup rbac` prints is both sufficient and minimal.

use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::support::api_server::{ApiServer, User};
use crate::support::kubesup::{command, command_with_stdin};
use crate::support::namespace::Namespace;
use crate::support::package::{TestDir, demo_package};
use crate::support::{pair, wait_until};

const CONFIG: &str = "demo-config";

/// Returns the manifests of a Pod that references one ConfigMap and one Secret.
fn manifests() -> TestDir {
    let dir = TestDir::new();
    dir.write(
        "demo.yaml",
        "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: demo}
spec:
  serviceName: demo
  template:
    metadata:
      labels: {app.kubernetes.io/name: demo}
      annotations:
        kubesup.dev/config: demo-config
        kubesup.dev/secrets: demo-secret
    spec:
      serviceAccountName: demo-account
      containers:
        - {name: demo, image: demo}
",
    );
    dir
}

/// Returns the rules of the only Role that `kubesup rbac` prints.
fn printed() -> Vec<Value> {
    let dir = manifests();
    let path = dir.path().display().to_string();
    let outcome = command(&["rbac", "-f", &path], &[]);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    let documents: Vec<Value> = serde_yaml::Deserializer::from_str(&outcome.stdout)
        .map(|document| Value::deserialize(document).expect("YAML"))
        .collect();
    let kinds: Vec<_> = documents.iter().map(|document| &document["kind"]).collect();
    assert_eq!(kinds, ["Role", "RoleBinding", "ServiceAccount"]);
    assert_eq!(
        documents[1]["subjects"],
        json!([{"kind": "ServiceAccount", "name": "demo-account"}])
    );
    documents[0]["rules"].as_array().expect("rules").clone()
}

fn namespace_with_the_pod() -> Namespace<'static> {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.config_map(CONFIG, json!({"greeting": "hallo"}));
    namespace.put::<k8s_openapi::api::core::v1::Secret>(
        json!({"metadata": {"name": "demo-secret"}, "stringData": {"password": "hunter2"}}),
    );
    namespace.endpoints(&[("10.1.0.2", json!({"ready": true}))]);
    namespace.pod(json!({"kubesup.dev/config": CONFIG, "kubesup.dev/secrets": "demo-secret"}));
    namespace
}

#[test]
#[ignore = "needs an API server: run make test"]
fn printed_role_is_sufficient_to_run() {
    let namespace = namespace_with_the_pod();
    namespace.role(json!(printed()));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    let log = kubesup.log();
    assert!(
        !log.contains("403 forbidden") && !log.to_lowercase().contains("forbidden"),
        "{log}"
    );
    assert!(kubesup.read("config/app.conf").contains("greeting=hallo"));
}

#[test]
fn unreachable_api_server_is_not_permission_error() {
    let dir = TestDir::new();
    dir.write(
        "config",
        "apiVersion: v1\nkind: Config\ncurrent-context: c\nclusters: [{name: c, cluster: {server: 'http://127.0.0.1:1'}}]\n\
         contexts: [{name: c, context: {cluster: c, user: u}}]\nusers: [{name: u, user: {token: t}}]\n",
    );
    let path = dir.path().join("config").display().to_string();
    let outcome = command(
        &["rbac", "--kubeconfig", &path],
        &[("POD_NAMESPACE", "shop"), ("POD_NAME", "demo-0")],
    );
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    let text = &outcome.log;
    assert!(
        text.contains("cannot reach the API server: ") && text.contains("refused"),
        "{text}"
    );
    assert!(!text.contains("grant"), "{text}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn rbac_reads_pod_from_cluster() {
    let namespace = Namespace::granting(&[]);
    let kubeconfig = namespace.server.kubeconfig(User::Kubesup);
    let kubeconfig = kubeconfig.display().to_string();
    let pod = format!("{}/demo-0", namespace.name);
    let arguments = [
        "rbac",
        "--force",
        "--kubeconfig",
        &kubeconfig,
        "--pod",
        &pod,
    ];
    let missing = command(&arguments, &[]);
    assert_eq!(missing.code, Some(1), "{missing:?}");
    assert!(missing.log.contains("demo-0: not found on "), "{missing:?}");
    namespace.pod(json!({"kubesup.dev/config": CONFIG}));
    let found = command(&arguments, &[]);
    assert_eq!(found.code, Some(0), "{found:?}");
    assert!(found.stdout.contains(CONFIG), "{found:?}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn printed_role_starts_leader_group_without_lease() {
    let dir = TestDir::new();
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "demo-0", "annotations": pair::fast_election_annotations()},
        "spec": {"serviceAccountName": "demo", "subdomain": "demo", "containers": [{"name": "demo"}]},
    });
    dir.write("pod.json", &pod.to_string());
    let outcome = command(&["rbac", "-f", &dir.path().display().to_string()], &[]);
    let role = serde_yaml::Deserializer::from_str(&outcome.stdout).next();
    let role = Value::deserialize(role.expect("a Role")).expect("YAML");
    let namespace = Namespace::new(ApiServer::shared());
    namespace.role(role["rules"].clone());
    namespace.endpoints(&[]);
    let package = pair::package();
    let members = [0, 1].map(|number| {
        namespace.member(number, pair::fast_election_annotations());
        pair::member(&namespace, &package, number)
    });
    for member in &members {
        member.wait_ready();
        assert!(
            !member.log().contains("Lease write failed"),
            "{}",
            member.log()
        );
    }
    wait_until(
        "exactly one member is the leader",
        || members.each_ref().map(|member| member.read("config/role")),
        |roles| roles.iter().filter(|role| *role == "true").count() == 1,
    );
}

#[test]
fn invalid_settings_produce_no_role() {
    let dir = TestDir::new();
    dir.write(
        "pod.yaml",
        "kind: Pod\nmetadata: {name: a, annotations: {kubesup.dev/on-exit: never}}\nspec: {containers: [{name: a}]}\n",
    );
    let path = dir.path().display().to_string();
    let outcome = command(&["rbac", "-f", &path], &[]);
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert_eq!(outcome.stdout, "");
    assert!(outcome.log.contains("kubesup.dev/on-exit"), "{outcome:?}");
}

#[test]
fn default_service_account_requires_force() {
    let dir = TestDir::new();
    dir.write(
        "pod.yaml",
        "kind: Pod\nmetadata: {name: a}\nspec: {containers: [{name: a}]}\n",
    );
    let path = dir.path().display().to_string();
    let outcome = command(&["rbac", "-f", &path], &[]);
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert_eq!(outcome.stdout, "");
    assert!(
        outcome.log.contains("serviceAccountName") && outcome.log.contains("--force"),
        "{outcome:?}"
    );
    let outcome = command(&["rbac", "-f", &path, "--force"], &[]);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(outcome.stdout.contains("kind: RoleBinding"), "{outcome:?}");
}

#[test]
fn only_role_label_needs_cluster_scoped_objects() {
    let kinds = |role_label: &str, others: &str| {
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "a", "annotations": {"kubesup.dev/topology": "leader", "kubesup.dev/rollout": "canary", "kubesup.dev/role-label": role_label}},
            "spec": {"serviceAccountName": "a", "subdomain": "a", "containers": [{"name": "a"}]},
        });
        let output =
            command_with_stdin(&["rbac", "-f", "-"], &[], &format!("{pod}{others}")).stdout;
        let kinds: Vec<_> = output
            .lines()
            .filter_map(|line| line.strip_prefix("kind: "))
            .collect();
        kinds.join(" ")
    };
    assert_eq!(
        kinds("false", ""),
        "Role RoleBinding ServiceAccount ConfigMap"
    );
    let account = r#"{"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "a"}}"#;
    assert_eq!(kinds("false", account), "Role RoleBinding ConfigMap");
    assert_eq!(
        kinds("true", account),
        "Role RoleBinding ServiceAccount ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding ConfigMap"
    );
}

#[test]
fn only_groups_that_can_be_large_get_reports() {
    let autoscaler = |kind: &str, field: &str| {
        format!(
            "---\n{{{kind}, metadata: {{name: demo}}, spec: {{scaleTargetRef: {{kind: Deployment, name: demo}}, {field}}}}}"
        )
    };
    let hpa = "apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler";
    let keda = "apiVersion: keda.sh/v1alpha1, kind: ScaledObject";
    let reports = |kind: &str, spec: &str, rollout: &str, more: &str, flags: &[&str]| {
        let manifests = format!(
            "apiVersion: apps/v1
kind: {kind}
metadata: {{name: demo}}
spec:
  {spec}
  template:
    metadata:
      annotations: {{kubesup.dev/service: demo, kubesup.dev/rollout: {rollout}}}
    spec: {{serviceAccountName: demo, containers: [{{name: demo, image: demo}}]}}
{more}"
        );
        let outcome = command_with_stdin(&[&["rbac", "-f", "-"], flags].concat(), &[], &manifests);
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        let role = serde_yaml::Deserializer::from_str(&outcome.stdout).next();
        let role = Value::deserialize(role.expect("a Role")).expect("YAML");
        let mut all = role["rules"].as_array().expect("rules").iter();
        let found = all.find(|rule| rule["verbs"] == json!(["get", "create", "patch"]));
        found.map(|rule| rule["resourceNames"].clone())
    };
    let names = (0..32).map(|shard| format!("kubesup.demo.default.rollout.{shard:02}"));
    let granted = Some(names.collect::<Value>());
    let deployment = |spec: &str, more: &str| reports("Deployment", spec, "canary", more, &[]);
    assert_eq!(deployment("replicas: 200", ""), None);
    assert_eq!(deployment("replicas: 201", ""), granted);
    assert_eq!(deployment("", &autoscaler(hpa, "maxReplicas: 200")), None);
    assert_eq!(
        deployment("", &autoscaler(hpa, "maxReplicas: 201")),
        granted
    );
    assert_eq!(
        deployment("", &autoscaler(keda, "maxReplicaCount: 201")),
        granted
    );
    assert_eq!(
        reports("Deployment", "", "canary", "", &["--large-group"]),
        granted
    );
    assert_eq!(reports("DaemonSet", "", "canary", "", &[]), granted);
    assert_eq!(
        reports("DaemonSet", "", "parallel", "", &["--large-group"]),
        None
    );
}

#[test]
fn replicas_get_rollout_state_unless_rollout_is_parallel() {
    let has_state = |replicas: u32, more: &str| {
        let manifests = format!(
            "apiVersion: apps/v1
kind: Deployment
metadata: {{name: demo}}
spec:
  replicas: {replicas}
  template:
    metadata:
      annotations: {{kubesup.dev/service: demo, kubesup.dev/config: demo, {more}}}
    spec: {{serviceAccountName: demo, containers: [{{name: demo, image: demo}}]}}"
        );
        let outcome = command_with_stdin(&["rbac", "-f", "-"], &[], &manifests);
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        outcome.stdout.contains("kind: ConfigMap") && outcome.stdout.contains("patch")
    };
    assert!(has_state(3, ""));
    assert!(!has_state(1, ""));
    assert!(!has_state(3, "kubesup.dev/rollout: parallel"));
    assert!(!has_state(201, "kubesup.dev/topology: leader"));
}
