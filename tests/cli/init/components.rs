//! Tests a project with the kustomize components `network-policy` and `monitoring`.

use serde_json::{Value, json};

use super::{build, find, succeeds};
use crate::support::package::TestDir;
use crate::support::repository;

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn components_select_project_and_admit_its_clients() {
    let dir = TestDir::new();
    std::os::unix::fs::symlink(repository().join("manifests"), dir.path().join("manifests"))
        .expect("a link");
    dir.write(
        "prod/kustomization.yaml",
        "resources: [../web]\ncomponents: [../manifests/components/network-policy, ../manifests/components/monitoring]",
    );
    succeeds(
        &dir,
        "kubesup init web --image app --port 53 --port 53/udp --port 8080 -- app",
    );
    let objects = build(&dir, "prod");
    let pod = &find(&objects, "Deployment")["spec"]["template"];
    let (policy, monitor) = (
        &find(&objects, "NetworkPolicy")["spec"],
        &find(&objects, "PodMonitor")["spec"],
    );
    for selector in [&policy["podSelector"], &monitor["selector"]] {
        for (key, value) in selector["matchLabels"].as_object().expect("labels") {
            assert_eq!(&pod["metadata"]["labels"][key], value, "{key}");
        }
    }

    let resolve = |name: &Value| {
        let port =
            list(&pod["spec"]["containers"][0]["ports"]).find(|port| port["name"] == *name)?;
        Some(json!([
            port["containerPort"],
            port["protocol"].as_str().unwrap_or("TCP")
        ]))
    };
    assert_eq!(
        resolve(&monitor["podMetricsEndpoints"][0]["port"]),
        Some(json!([9631, "TCP"]))
    );
    let public = list(&policy["ingress"]).filter(|rule| rule["from"].is_null());
    let admitted: Vec<_> = public
        .flat_map(|rule| list(&rule["ports"]))
        .filter_map(|port| resolve(&port["port"]).filter(|found| found[1] == port["protocol"]))
        .collect();
    assert_eq!(
        json!(admitted),
        json!([[53, "TCP"], [8080, "TCP"], [53, "UDP"]])
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn warns_about_ports_that_policy_does_not_admit() {
    for (last, has_warning) in [(8, false), (9, true)] {
        let script = format!(
            "kubesup init web --image app $(seq -f '--port %g' {last}) --port 1/udp -- app"
        );
        let output = succeeds(&TestDir::new(), &script);
        assert_eq!(
            output.contains("network-policy component"),
            has_warning,
            "{output}"
        );
    }
}
