//! Tests `kubesup rbac` with a labeled workload.

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{CHART, annotate, apply, assert_outcome, canary, cluster_flags, edit, run, unlabeled};
use crate::support::api_server::ApiServer;
use crate::support::kubectl::in_namespace;
use crate::support::kubesup::{Outcome, command};
use crate::support::namespace::Namespace;
use crate::support::wait_until;

const STATE: &str = "configmap/kubesup.web-kubesup.default.rollout";
const OBJECTS: [&str; 4] = [
    "role/kubesup:web:web",
    "rolebinding/kubesup:web:web",
    "service/web-kubesup",
    STATE,
];

fn documents(outcome: &Outcome) -> Vec<Value> {
    assert_outcome(outcome, 0, &[]);
    let documents = serde_yaml::Deserializer::from_str(&outcome.stdout);
    documents
        .map(|document| Value::deserialize(document).expect("YAML"))
        .collect()
}

fn printed_names(manifests: &str) -> Vec<String> {
    let name = |object: &Value| {
        format!("{}/{}", object["kind"], object["metadata"]["name"])
            .replace('"', "")
            .to_lowercase()
    };
    documents(&run(&["rbac"], manifests))
        .iter()
        .map(name)
        .collect()
}

#[test]
fn output_has_only_objects_that_chart_lacks() {
    let with = |more: &str| printed_names(&format!("{}---\n{more}", canary()));
    assert_eq!(
        with(
            "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: a}}"
        ),
        OBJECTS
    );
    assert_eq!(with(&run(&["rbac"], &canary()).stdout), OBJECTS);
    assert_eq!(printed_names(&unlabeled()), OBJECTS);
    assert_eq!(
        with("{apiVersion: v1, kind: Service, metadata: {name: web-kubesup}}"),
        [OBJECTS[0], OBJECTS[1], STATE]
    );
    let with_setting = printed_names(&annotate(&canary(), "kubesup.dev/service: web"));
    assert_eq!(with_setting[2..], ["configmap/kubesup.web.default.rollout"]);
}

#[test]
fn service_selects_only_stable_labels() {
    let selector = |chart: &str| documents(&run(&["rbac"], chart))[2]["spec"]["selector"].clone();
    let expression = edit(
        &canary(),
        "matchLabels: {app: web}",
        "matchExpressions: [{key: app, operator: In, values: [web]}]",
    );
    for chart in [canary(), expression] {
        assert_eq!(
            selector(&chart),
            json!({"app": "web", "kubesup.dev/inject": "app"})
        );
    }
    assert_eq!(selector(&unlabeled()), json!({"app": "web"}));
}

#[test]
fn namespace_comes_from_manifest_or_flag() {
    let explicit = canary().replace(
        "metadata: {name: web}",
        "metadata: {name: web, namespace: own}",
    );
    for (arguments, chart, expected) in [
        (&["rbac"][..], canary(), Value::Null),
        (&["rbac", "-n", "shop"], canary(), json!("shop")),
        (&["rbac"], explicit, json!("own")),
    ] {
        let objects = documents(&run(arguments, &chart));
        assert_eq!(objects[1]["subjects"][0]["namespace"], expected);
        for object in objects {
            assert_eq!(object["metadata"]["namespace"], expected);
        }
    }
}

#[test]
fn releases_with_default_account_get_distinct_objects() {
    let chart = edit(&canary(), "serviceAccountName: web", "");
    assert_outcome(
        &run(&["rbac"], &chart),
        0,
        &["warning: ", "the service account default"],
    );
    let first = printed_names(&chart);
    let second = printed_names(&chart.replace("web", "other"));
    assert!(
        second.iter().all(|name| !first.contains(name)),
        "{first:?} {second:?}"
    );
    let with_secret = annotate(&chart, "kubesup.dev/secrets: web");
    assert_outcome(&run(&["rbac"], &with_secret), 1, &["--force"]);
}

#[test]
fn missing_token_is_warning() {
    assert!(!run(&["rbac"], &canary()).log.contains("warning"));
    for (old, new, cause) in [
        (
            "Token: true",
            "Token: false",
            "of the ServiceAccount is false",
        ),
        (
            "terminationGracePeriodSeconds: 5",
            "automountServiceAccountToken: false",
            "of the Pod is false",
        ),
    ] {
        let outcome = run(&["rbac"], &edit(&canary(), old, new));
        assert_eq!(documents(&outcome).len(), 4);
        assert!(outcome.log.contains(cause), "{outcome:?}");
    }
}

#[test]
fn empty_output_has_reason() {
    for (chart, code, reason) in [
        (CHART.to_owned(), 0, "needs no permissions"),
        (
            annotate(CHART, "kubesup.dev/rollout: canry"),
            0,
            "ignoring kubesup.dev/rollout",
        ),
        (
            edit(&canary(), "kubesup.dev/entrypoint", "unrelated"),
            1,
            "has no command",
        ),
    ] {
        let outcome = run(&["rbac"], &chart);
        assert_outcome(&outcome, code, &[reason]);
        assert_eq!(outcome.stdout, "");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn output_grants_access_and_second_apply_keeps_state() {
    let namespace = Namespace::new(ApiServer::shared());
    let kubectl = |arguments: &[&str]| in_namespace(&namespace, arguments, "");
    let output = run(&["rbac"], &canary()).stdout;
    apply(&namespace, &output);
    apply(&namespace, &canary());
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
    super::live::create_pod(&namespace, &canary(), true);
    let [kubeconfig, name] = cluster_flags(&namespace);
    let live = command(&["rbac", &kubeconfig, &name, "--pod=web-0"], &[]);
    assert_eq!(
        documents(&live),
        documents(&run(&["rbac", &name], &canary()))
    );
}
