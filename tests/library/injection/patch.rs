//! Compares the kustomize patch for older clusters with the policy.

use kubesup_settings::injection::VARIABLE;
use serde_json::{Value, json};

use super::{Admission, WORKLOADS, documents, injection, owner};
use crate::support::kubectl::kubectl;
use crate::support::package::TestDir;
use crate::support::repository;

pub fn assert_all(admission: &Admission) {
    for kind in WORKLOADS {
        let (original, patched) = build(kind);
        let mut labeled = original;
        labeled["metadata"] = patched["metadata"].clone();
        labeled["metadata"]["labels"]["kubesup.dev/inject"] = json!("haproxy");
        labeled["spec"]["containers"][1]["command"] = json!(["haproxy", "-W", "-db"]);
        let [labeled, patched] = [labeled, patched].map(|mut pod| {
            pod["apiVersion"] = json!("v1");
            pod["kind"] = json!("Pod");
            pod["metadata"]["name"] = json!("lb-0");
            pod["metadata"]["ownerReferences"] = owner("StatefulSet", "lb");
            let (admitted, warnings) = admission.admit(&pod);
            assert_eq!(warnings, "");
            (injection(&admitted), without_binary(&admitted["spec"]))
        });
        assert_eq!(patched, labeled, "{kind}");
    }
}

/// Returns the Pod template of `examples/patched` before and after the patch, with a sidecar as the first container.
fn build(kind: &str) -> (Value, Value) {
    let read = |path: &str| std::fs::read_to_string(repository().join(path)).expect(path);
    let mut workload = documents(&read("examples/patched/chart.yaml"))
        .pop()
        .expect("a workload");
    workload["kind"] = json!(kind);
    let containers = workload["spec"]["template"]["spec"]["containers"]
        .as_array_mut()
        .expect("containers");
    let sidecar = json!({"name": "sidecar", "image": "sidecar", "securityContext": containers[0]["securityContext"]});
    containers.insert(0, sidecar);
    let mut other = workload.clone();
    other["metadata"]["name"] = json!("other");

    let dir = TestDir::new();
    for path in [
        "examples/patched/kustomization.yaml",
        "manifests/components/older-cluster-patch/kustomization.yaml",
    ] {
        dir.write(path, &read(path));
    }
    let own = "examples/patched/kubesup/kustomization.yaml";
    dir.write(own, &read(own).replace("Deployment", kind));
    let chart = [&workload, &other].map(|object| serde_yaml::to_string(object).expect("YAML"));
    dir.write("examples/patched/chart.yaml", &chart.join("---\n"));
    let overlay = dir.path().join("examples/patched").display().to_string();
    let built = documents(&kubectl(&["kustomize", &overlay]).expect("the overlay builds"));
    assert_eq!(built[1], other);
    (
        workload["spec"]["template"].clone(),
        built[0]["spec"]["template"].clone(),
    )
}

/// Removes the delivery of the binary and the text of the description, and sorts the lists of objects, which kustomize reorders.
fn without_binary(value: &Value) -> Value {
    match value {
        Value::Object(fields) => fields
            .iter()
            .filter(|(name, _)| *name != "initContainers")
            .map(|(name, field)| (name.clone(), without_binary(field)))
            .collect(),
        Value::Array(items) if items.iter().all(Value::is_object) => {
            let mut items: Vec<_> = items.iter().map(without_binary).collect();
            items.retain(|item| item["name"] != "kubesup-image" && item["name"] != VARIABLE);
            items.sort_by_key(Value::to_string);
            items.into()
        }
        other => other.clone(),
    }
}
