//! Tests `manifests/install/inject-policy.yaml` with server-side dry runs, and runs the command line that the policy
//! produces.

mod filter;
mod mutation;
mod warnings;

use std::process::Command;

use k8s_openapi::api::core::v1::Pod;
use kubesup_settings::injection::Injection;
use serde_json::{Value, json};

use crate::support::api_server::{ApiServer, minor_version};
use crate::support::kubectl::{dry_run_create, in_namespace};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;
use crate::support::{repository, tools, wait_until};

const POLICY: &str = "manifests/install/inject-policy.yaml";

/// A namespace that enforces the `restricted` Pod Security Standard.
struct Admission<'a>(Namespace<'a>);

impl Admission<'_> {
    /// Returns the admitted object and the warnings. Compares each Pod with the prediction of the commands.
    fn admit(&self, object: &Value) -> (Value, String) {
        let (admitted, warnings) = self.admit_in(&self.0.name, object);
        // The commands do not model the limits of CEL.
        let exceeds_limit =
            warnings.contains("too large") || warnings.contains("control character");
        if object["kind"] == "Pod" && !exceeds_limit {
            assert_predicted(object, &admitted);
            filter::assert_same_pod(self, object, &admitted);
        }
        assert_eq!(
            filter::warns_about_low_port(object),
            warnings.contains("below 1024"),
            "{object}"
        );
        if object["kind"] == "Deployment" {
            // The policies never change a template, so a chart keeps its checksum.
            let annotations = "/spec/template/metadata/annotations";
            assert_eq!(admitted.pointer(annotations), object.pointer(annotations));
        }
        (admitted, warnings)
    }

    fn admit_in(&self, namespace: &str, object: &Value) -> (Value, String) {
        let mut object = object.clone();
        object["metadata"]["namespace"] = json!(namespace);
        let dir = TestDir::new();
        dir.write("object.json", &object.to_string());
        let (mut objects, warnings) = dry_run_create(self.0.server, dir.path());
        let admitted = objects.pop();
        (admitted.expect(&warnings), warnings)
    }
}

fn assert_predicted(original: &Value, admitted: &Value) {
    let mut predicted = serde_json::from_value(original.clone()).expect("a Pod");
    let description = kubesup_manifests::inject::inject(&mut predicted).ok();
    assert_eq!(description, injection(admitted), "{original}");
    let predicted = json!(predicted);
    for index in 0..2 {
        let path = format!("/spec/containers/{index}/command");
        assert_eq!(
            predicted.pointer(&path),
            admitted.pointer(&path),
            "{original}"
        );
    }
}

/// Asserts that the object causes exactly these warnings.
#[track_caller]
fn assert_warns(admission: &Admission, object: &Value, expected: &[&str]) -> Value {
    let (admitted, warnings) = admission.admit(object);
    let lines = warnings.lines().filter(|line| line.contains("kubesup"));
    assert_eq!(lines.count(), expected.len(), "{expected:?}: {warnings}");
    for warning in expected {
        assert!(warnings.contains(warning), "{warning}: {warnings}");
    }
    admitted
}

fn container(name: &str) -> Value {
    json!({
        "name": name, "image": name,
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    })
}

/// Returns a labeled Pod with every kind of volume, and these changes at JSON paths.
fn pod(changes: &[(&str, Value)]) -> Value {
    let mut pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": "web", "labels": {"app": "web", "kubesup.dev/inject": "web", "pod-template-hash": "5d8f"},
            "ownerReferences": owner("ReplicaSet", "web-5d8f"),
            "annotations": {"kubesup.dev/reconfigure": "signal:HUP"},
        },
        "spec": {
            "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            "serviceAccountName": "default", "terminationGracePeriodSeconds": 600,
            "containers": [container("web"), container("proxy")],
            "volumes": [
                {"name": "config", "configMap": {"name": "web"}},
                {"name": "tls", "secret": {"secretName": "web"}},
                {"name": "bundle", "projected": {"sources": [{"configMap": {"name": "ca"}}]}},
                {"name": "token", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}},
                {"name": "kube-api-access-x", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}},
                {"name": "tmp", "emptyDir": {}},
            ],
        },
    });
    let web = &mut pod["spec"]["containers"][0];
    (web["command"], web["args"]) = (json!(["nginx"]), json!(["-g", "daemon off;"]));
    web["ports"] = json!([{"name": "http", "containerPort": 8080}]);
    web["readinessProbe"] = json!({"tcpSocket": {"port": "http"}});
    web["volumeMounts"] = json!([
        {"name": "config", "mountPath": "/etc/web"},
        {"name": "tls", "mountPath": "/etc/tls"},
        {"name": "bundle", "mountPath": "/etc/ca"},
        {"name": "token", "mountPath": "/token"},
        {"name": "kube-api-access-x", "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"},
        {"name": "tmp", "mountPath": "/tmp"},
    ]);
    for (path, value) in changes {
        let (parent, key) = path.split_once(' ').expect("a pointer and a key");
        let parent = pod.pointer_mut(parent).and_then(Value::as_object_mut);
        let parent = parent.expect("an object");
        if value.is_null() {
            parent.remove(key);
        } else {
            parent.insert(key.to_owned(), value.clone());
        }
    }
    pod
}

fn owner(kind: &str, name: &str) -> Value {
    json!([{"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": "1", "controller": true}])
}

fn template(pod: &Value) -> Value {
    let metadata = &pod["metadata"];
    json!({"metadata": {"labels": metadata["labels"], "annotations": metadata["annotations"]}, "spec": pod["spec"]})
}

fn workload(kind: &str, pod: &Value) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "web"},
        "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": template(pod)},
    })
}

/// Returns a Pod with a correct canary setup, and these changes.
fn canary(changes: &[(&str, Value)]) -> Value {
    pod(&[&[(ROLLOUT, json!("canary"))], changes].concat())
}

const WORKLOADS: [&str; 3] = ["Deployment", "StatefulSet", "DaemonSet"];

const LABEL: &str = "/metadata/labels kubesup.dev/inject";
const ENTRYPOINT: &str = "/metadata/annotations kubesup.dev/entrypoint";
const RECONFIGURE: &str = "/metadata/annotations kubesup.dev/reconfigure";
const WATCH: &str = "/metadata/annotations kubesup.dev/watch";
const ROLLOUT: &str = "/metadata/annotations kubesup.dev/rollout";
const LISTEN: &str = "/metadata/annotations kubesup.dev/listen-http";
const CHECKSUM: &str = "/metadata/annotations checksum/config";
const OWNERS: &str = "/metadata ownerReferences";
const MOUNTS: &str = "/spec/containers/0 volumeMounts";
const PROBE: &str = "/spec/containers/0 readinessProbe";
const COMMAND: &str = "/spec/containers/0 command";

fn command(pod: &Value, container: usize) -> Vec<String> {
    let command = pod["spec"]["containers"][container]["command"].clone();
    serde_json::from_value(command).unwrap_or_default()
}

/// Returns the description of the original container, if the Pod has one.
fn injection(pod: &Value) -> Option<Injection> {
    let pod: Pod = serde_json::from_value(pod.clone()).expect("a Pod");
    let containers = pod.spec.expect("a spec").containers;
    let description = containers.iter().find_map(kubesup_state::pod::injection)?;
    Some(description.expect("a valid description"))
}

/// Starts an API server that has `MutatingAdmissionPolicy`, and returns it with the policy for its version.
///
/// `make test` uses the beta API of Kubernetes 1.34. `make test-versions` applies the unchanged file.
#[expect(clippy::disallowed_methods, reason = "no kubesup runs in this process")]
fn server_and_policy() -> (ApiServer, String) {
    let path = repository().join(POLICY);
    if minor_version() >= 36 {
        let policy = std::fs::read_to_string(path).expect("the policy");
        return (ApiServer::start(), policy);
    }
    let executable = tools::install(if minor_version() < 34 {
        "kube-apiserver@1.34"
    } else {
        "kube-apiserver"
    });
    let server = ApiServer::with_executable(
        executable,
        &[
            "--feature-gates=MutatingAdmissionPolicy=true,ImageVolume=true,ContainerRestartRules=true",
            "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
        ],
    );
    let script = repository().join("tests/tools/kubernetes/beta-policy.sed");
    let adapted = Command::new("sed").arg("-f").args([script, path]).output();
    let policy = String::from_utf8(adapted.expect("sed").stdout).expect("text");
    (server, policy)
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn policy_injects_and_warns() {
    let (server, policy) = &server_and_policy();
    let namespace = Namespace::new(server);
    in_namespace(&namespace, &["apply", "-f", "-"], policy).expect("valid policies");
    let enforce = "pod-security.kubernetes.io/enforce=restricted";
    let label = ["label", "namespace", &namespace.name, enforce];
    in_namespace(&namespace, &label, "").expect("a label");
    let admission = Admission(namespace);
    wait_until(
        "the policies are active",
        || {
            admission.admit_in(
                &admission.0.name,
                &pod(&[("/metadata annotations", Value::Null)]),
            )
        },
        |(pod, warnings)| command(pod, 0).len() > 1 && !warnings.is_empty(),
    );
    mutation::assert_all(&admission);
    warnings::assert_all(&admission);
    filter::assert_all(&admission);
}
