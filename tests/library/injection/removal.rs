//! Tests the policy for `kubesup.dev/remove-annotations`.

use serde_json::{Value, json};

use super::{
    Admission, CHECKSUM, COMMAND, LABEL, MOUNTS, RECONFIGURE, REMOVE, WORKLOADS, canary, workload,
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
    removes_only_if_edits_arrive(admission);
    removing_label_restores_workload(admission);
}

fn with_checksum(kind: &str, changes: &[(&str, Value)]) -> Value {
    let names = json!("absent, checksum/config,checksum/config,,kubesup.dev/reconfigure");
    let checksum = [(REMOVE, names), (CHECKSUM, json!("1"))];
    workload(kind, &canary(&[&checksum, changes].concat()))
}

fn annotations(workload: &Value) -> &Value {
    &workload["spec"]["template"]["metadata"]["annotations"]
}

fn removes_only_if_edits_arrive(admission: &Admission) {
    for kind in WORKLOADS {
        let (admitted, warnings) = admission.admit(&with_checksum(kind, &[]));
        let expected = with_checksum(kind, &[(CHECKSUM, Value::Null)]);
        assert_eq!(
            (annotations(&admitted), &*warnings),
            (annotations(&expected), "")
        );
    }
    for object in [
        with_checksum("ReplicaSet", &[]),
        with_checksum("Deployment", &[(LABEL, json!("false"))]),
        with_checksum("Deployment", &[(COMMAND, Value::Null)]),
        with_checksum("Deployment", &[(RECONFIGURE, Value::Null)]),
        with_checksum("Deployment", &[(RECONFIGURE, json!("SIGHUP"))]),
        with_checksum("Deployment", &[(MOUNTS, Value::Null)]),
    ] {
        assert_eq!(
            annotations(&admission.admit(&object).0),
            annotations(&object)
        );
    }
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
