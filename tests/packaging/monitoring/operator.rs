//! Tests the monitoring manifests against the CRDs of the Prometheus Operator.
//!
//! Kustomize and Helm must render the same objects. The API server must accept them, and reject unknown fields and
//! wrong types.

use std::sync::OnceLock;

use serde_json::{Value, json};

use super::{documents, objects, one};
use crate::packaging::kustomize::{pathdiff, render_chart};
use crate::support::api_server::ApiServer;
use crate::support::kubectl::{ToolResult, in_namespace, kubectl};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;
use crate::support::{WAIT_TIMEOUT, repository, tools, wait_for};

/// Returns the path of the CRDs.
fn crd_path() -> String {
    let path = tools::run_installer("monitoring/operator.sh", &[]);
    path.display().to_string()
}

/// Returns a namespace on an API server that has the CRDs installed.
fn namespace() -> Namespace<'static> {
    static INSTALLED: OnceLock<()> = OnceLock::new();
    let namespace = Namespace::new(ApiServer::shared());
    INSTALLED.get_or_init(|| {
        let make = ["apply", "--server-side", "-f", &*crd_path()];
        in_namespace(&namespace, &make, "").expect("definitions");
        // The API server serves a new CRD only after a delay.
        wait_for("the kinds are served", WAIT_TIMEOUT, || {
            in_namespace(&namespace, &["get", "podmonitors,prometheusrules"], "")
        });
    });
    namespace
}

/// Applies the objects with strict validation, which rejects unknown fields.
fn apply(namespace: &Namespace<'_>, objects: &[Value]) -> ToolResult {
    // Do not use a `List`, because kubectl would validate the list on the client side.
    let texts: Vec<String> = objects.iter().map(Value::to_string).collect();
    let arguments = ["apply", "--validate=strict", "-f", "-"];
    in_namespace(namespace, &arguments, &texts.join("\n"))
}

#[test]
#[ignore = "needs an API server, kubectl and the Prometheus operator CRDs: run make test-system"]
fn api_server_accepts_monitoring_component() {
    let (namespace, all) = (namespace(), objects());
    let printed = apply(&namespace, &all).expect("accepted");
    assert_eq!(printed.lines().count(), 3, "{printed}");
    // The variant that the component's comments describe for Pods with a token and HTTPS.
    let mut secured = one(&all, "PodMonitor");
    let endpoint = &mut secured["spec"]["podMetricsEndpoints"][0];
    endpoint["scheme"] = json!("https");
    endpoint["authorization"] = json!({"credentials": {"name": "gateway", "key": "token"}});
    apply(&namespace, &[secured]).expect("accepted");
}

#[test]
#[ignore = "needs an API server, kubectl and the Prometheus operator CRDs: run make test-system"]
fn unknown_field_and_wrong_type_are_rejected() {
    let (namespace, all) = (namespace(), objects());
    let monitor = one(&all, "PodMonitor");
    for (key, value, expected) in [
        ("prot", json!("supervisor"), "unknown field"),
        ("port", json!(9631), "must be of type string"),
    ] {
        let mut invalid = monitor.clone();
        invalid["spec"]["podMetricsEndpoints"][0][key] = value;
        let rejection = apply(&namespace, &[invalid]).expect_err("refused");
        assert!(rejection.contains(expected), "{rejection}");
    }
    let mut invalid = one(&all, "PrometheusRule");
    invalid["spec"]["groups"][0]["rules"][0]["for"] = json!("soon");
    apply(&namespace, &[invalid]).expect_err("refused");
}

const ALL: &str = "--set=monitoring.podMonitor=true,monitoring.rules=true,monitoring.dashboard=true,monitoring.namespace=monitoring";

/// Returns the chart objects that exist only if monitoring is enabled.
fn monitoring_of(chart: Vec<Value>) -> Vec<Value> {
    let without = crate::packaging::kustomize::chart();
    let is_in_base = |object: &Value| {
        let same = |other: &Value| {
            other["kind"] == object["kind"]
                && other["metadata"]["name"] == object["metadata"]["name"]
        };
        without.iter().any(same)
    };
    chart.into_iter().filter(|one| !is_in_base(one)).collect()
}

/// Renders the overlay that the component's comments describe, with the names of the Helm release.
fn overlaid() -> Vec<Value> {
    let dir = TestDir::new();
    let component = &format!("{}/manifests/components/monitoring", repository().display());
    let text = json!({
        "namePrefix": "shop-",
        "labels": [{
            "pairs": {"app.kubernetes.io/name": "shop"},
            "fields": [{"kind": "PodMonitor", "path": "spec/selector/matchLabels", "create": true}],
        }],
        "components": [pathdiff(dir.path(), component)],
    });
    dir.write("kustomization.yaml", &text.to_string());
    let path = dir.path().display().to_string();
    documents(&kubectl(&["kustomize", &path]).expect("kustomize succeeds"))
}

#[test]
#[ignore = "needs an API server, kubectl, helm and the Prometheus operator CRDs: run make test-system"]
fn chart_and_kustomize_render_same_valid_monitoring() {
    let (chart, overlay) = (
        monitoring_of(render_chart(&[ALL]).expect("the chart renders")),
        overlaid(),
    );
    assert_eq!(chart.len(), 3, "{chart:?}");
    for object in &overlay {
        let kind = object["kind"].as_str().expect("a kind");
        assert_eq!(&one(&chart, kind), object);
    }
    apply(&namespace(), &chart).expect("accepted");
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_enables_each_monitoring_part_with_labels() {
    for (part, kind) in [
        ("podMonitor", "PodMonitor"),
        ("rules", "PrometheusRule"),
        ("dashboard", "ConfigMap"),
    ] {
        let on = format!("--set=monitoring.{part}=true,monitoring.namespace=monitoring");
        let label = "--set=monitoring.labels.release=prometheus";
        let chart = monitoring_of(render_chart(&[&on, label]).expect("the chart renders"));
        assert_eq!(chart.len(), 1, "{chart:?}");
        assert_eq!(
            one(&chart, kind)["metadata"]["labels"]["release"],
            "prometheus"
        );
    }
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_pod_monitor_requires_reachable_pods() {
    let chart = render_chart(&[ALL]).expect("the chart renders");
    let policy = one(&chart, "NetworkPolicy");
    let prometheus = json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}}});
    assert_eq!(policy["spec"]["ingress"][0]["from"][1], prometheus);
    // The same value allows ingress from Prometheus for users who provide their own monitor.
    let alone =
        render_chart(&["--set=monitoring.namespace=monitoring"]).expect("the chart renders");
    assert_eq!(one(&alone, "NetworkPolicy"), policy);
    for (invalid, expected) in [
        ("monitoring.namespace=", "monitoring.namespace"),
        (
            "workload.container.ports[1].name=http2",
            "workload.container.ports",
        ),
    ] {
        let invalid = format!("--set={invalid}");
        let rejection =
            render_chart(&[ALL, &invalid]).expect_err("Prometheus could not scrape the Pods");
        assert!(rejection.contains(expected), "{rejection}");
    }
}
