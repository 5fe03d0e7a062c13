//! Tests the chart's `injectPolicy` mode. `tests/library/injection.rs` tests the policies.

use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::support::kubectl::helm;
use crate::support::repository;

const POLICY: &str = "manifests/install/inject-policy.yaml";

fn documents(text: &str) -> Vec<Value> {
    let documents = serde_yaml::Deserializer::from_str(text).map(Value::deserialize);
    documents.map(|object| object.expect("YAML")).collect()
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_renders_only_policies_with_chosen_image() {
    let render = |version: &str| {
        let version = format!("--kube-version={version}");
        let values = "--set=injectPolicy=true,kubesup.image=example.com/kubesup:7";
        helm(&[
            "template",
            "kubesup-inject",
            "manifests/helm",
            &version,
            values,
        ])
    };
    let sorted = |mut objects: Vec<Value>| {
        objects.sort_by_key(|object| format!("{} {}", object["kind"], object["metadata"]));
        objects
    };
    let read = |path: &str| std::fs::read_to_string(repository().join(path)).expect("a file");
    let policy = read(POLICY);
    let default = concat!("'kubesup:", env!("CARGO_PKG_VERSION"), "'");
    assert!(policy.contains(default));
    let list = documents(&policy.replace(default, "'example.com/kubesup:7'"));
    let mut expected = list[0]["items"].as_array().expect("a List").clone();
    let state = read("manifests/components/rollout/policy.yaml");
    expected.extend(documents(
        &state.replace("kubesup-rollout", "kubesup-inject-rollout"),
    ));
    let rendered = render("1.36.0-gke.1").expect("the chart renders");
    assert_eq!(sorted(documents(&rendered)), sorted(expected));
    let error = render("1.35.9").expect_err("too old");
    assert!(error.contains("requires Kubernetes 1.36"), "{error}");
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_adds_namespace_labels_to_injection_bindings() {
    let rendered = helm(&[
        "template",
        "kubesup-inject",
        "manifests/helm",
        "--kube-version=1.36.0",
        "--set=injectPolicy=true,injectNamespaceSelector.matchLabels.team=shop",
    ]);
    let rendered = rendered.expect("the chart renders");
    let mut selectors = Vec::new();
    for document in rendered.split("\n---\n") {
        let object: Value = serde_yaml::from_str(document).expect("YAML");
        selectors.extend(
            object
                .pointer("/spec/matchResources/namespaceSelector")
                .cloned(),
        );
    }
    assert_eq!(selectors.len(), 2, "{rendered}");
    for selector in selectors {
        assert_eq!(selector["matchLabels"], json!({"team": "shop"}));
        assert_eq!(selector["matchExpressions"][0]["values"][0], "kube-system");
    }
}
