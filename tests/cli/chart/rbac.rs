//! Tests `kubesup rbac` with a chart.

use serde_json::{Value, json};

use super::{
    CHART, additions, annotate, apply, assert_outcome, cluster_flags, complete, edit, objects, run,
};
use crate::support::api_server::ApiServer;
use crate::support::kubectl::in_namespace;
use crate::support::kubesup::{Outcome, command};
use crate::support::namespace::Namespace;
use crate::support::wait_until;

const STATE: &str = "configmap/kubesup.web.default.rollout";
const OBJECTS: [&str; 4] = [
    "role/kubesup:web:web.default",
    "rolebinding/kubesup:web:web.default",
    STATE,
    "job/web-kubesup",
];

fn documents(outcome: &Outcome) -> Vec<Value> {
    assert_outcome(outcome, 0, &[]);
    objects(&outcome.stdout)
}

fn printed_names(manifests: &str) -> Vec<String> {
    let name = |object: &Value| {
        format!("{}/{}", object["kind"], object["metadata"]["name"])
            .replace('"', "")
            .to_lowercase()
    };
    objects(&additions(manifests)).iter().map(name).collect()
}

#[test]
fn output_has_only_objects_that_chart_lacks() {
    let unrelated = "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: a}}";
    assert_eq!(printed_names(&format!("{CHART}---\n{unrelated}")), OBJECTS);
    assert_eq!(additions(&complete()), additions(CHART));
}

#[test]
fn namespace_comes_from_manifest_or_flag() {
    let explicit = CHART.replace(
        "metadata: {name: web}",
        "metadata: {name: web, namespace: own}",
    );
    for (arguments, chart, expected) in [
        (&["rbac"][..], CHART, Value::Null),
        (&["rbac", "-n", "shop"], CHART, json!("shop")),
        (&["rbac"], &explicit, json!("own")),
    ] {
        let objects = documents(&run(arguments, chart));
        assert_eq!(objects[1]["subjects"][0]["namespace"], expected);
        for object in objects {
            assert_eq!(object["metadata"]["namespace"], expected);
        }
    }
}

#[test]
fn releases_that_share_account_get_distinct_objects() {
    let account = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: shared}}";
    let chart = edit(CHART, "AccountName: web", "AccountName: shared") + "---\n" + account;
    let first = printed_names(&chart);
    let second = printed_names(&chart.replace("web", "other"));
    assert!(
        second.iter().all(|name| !first.contains(name)),
        "{first:?} {second:?}"
    );
}

#[test]
fn canary_with_default_account_requires_force() {
    let chart = edit(CHART, "serviceAccountName: web", "");
    let outcome = run(&["rbac", "--gate"], &chart);
    assert_outcome(&outcome, 1, &["the service account default", "--force"]);
    assert_eq!(outcome.stdout, "");
}

#[test]
fn role_grants_events_only_if_enabled() {
    for is_enabled in [true, false] {
        let chart = annotate(CHART, &format!("kubesup.dev/events: '{is_enabled}'"));
        assert_eq!(additions(&chart).contains("[events]"), is_enabled);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn output_grants_access_and_second_apply_keeps_state() {
    let namespace = Namespace::new(ApiServer::shared());
    let kubectl = |arguments: &[&str]| in_namespace(&namespace, arguments, "");
    let output = run(&["rbac"], CHART).stdout;
    apply(&namespace, &output);
    apply(&namespace, CHART);
    let account = format!("--as=system:serviceaccount:{}:web", namespace.name);
    let can = |verb, object| kubectl(&["auth", "can-i", verb, object, &account]).is_ok();
    wait_until(
        "the binding takes effect",
        || can("patch", STATE),
        |can| *can,
    );
    assert!(can("watch", "configmap/web") && can("watch", "deployment/web"));
    assert!(!can("patch", "configmap/web") && !can("watch", "secret/web"));

    let state = json!({"metadata": {"annotations": {"kubesup.dev/rollout-state": "a"}}, "binaryData": {"a": "YQ=="}});
    let before = kubectl(&["patch", STATE, "-oyaml", "-p", &state.to_string()]).expect("a patch");
    apply(&namespace, &output);
    assert_eq!(kubectl(&["get", STATE, "-oyaml"]), Ok(before));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn live_pod_gets_same_output_as_manifests() {
    let namespace = Namespace::new(ApiServer::shared());
    super::live::create_pod(&namespace);
    let [kubeconfig, name] = cluster_flags(&namespace);
    let live = command(&["rbac", &kubeconfig, &name, "--pod=web-0"], &[]);
    assert_eq!(documents(&live), documents(&run(&["rbac", &name], CHART)));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn live_pod_of_large_deployment_gets_reports() {
    let namespace = Namespace::new(ApiServer::shared());
    super::live::create_pod(&namespace);
    let [kubeconfig, name] = cluster_flags(&namespace);
    for (replicas, is_granted) in [("--replicas=200", false), ("--replicas=201", true)] {
        in_namespace(&namespace, &["scale", "deployment/web", replicas], "").expect("scaled");
        let live = command(&["rbac", &kubeconfig, &name, "--pod=web-0"], &[]);
        let rules = documents(&live)[0]["rules"].to_string();
        assert_eq!(rules.contains("default.rollout.31"), is_granted, "{rules}");
    }
}
