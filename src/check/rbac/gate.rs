//! Generates the gate: a Job that fails a release if its ConfigMap edit fails.

use k8s_openapi::api::core::v1::PodSpec;
use kubesup_manifests::yaml;
use serde_json::{Value, json};

use super::Subject;

/// Returns the Job that waits for the rollout of a workload, as a YAML document.
///
/// `subject.service` is the name of the workload, and `pod` is the spec of its Pod template.
pub fn gate(kind: &str, pod: &PodSpec, subject: &Subject, image: &str) -> String {
    let name = &subject.service;
    let workload = format!("{}/{name}", kind.to_lowercase());
    let mut job = json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {
            "name": job_name(name),
            "namespace": (!subject.namespace.is_empty()).then_some(&subject.namespace),
            "annotations": {
                // A failed post-rollback hook would leave the release pending, and Helm would refuse the next upgrade.
                "helm.sh/hook": "post-install,post-upgrade",
                "helm.sh/hook-delete-policy": "before-hook-creation,hook-succeeded",
                "kustomize.toolkit.fluxcd.io/force": "enabled",
            },
        },
        "spec": {
            // These statuses are results. After any other end, such as an eviction, a new Pod continues to wait.
            "podFailurePolicy": {
                "rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [1, 2, 3]}}],
            },
            // Helm keeps a failed hook, even after an uninstallation. Its log explains the failure.
            "ttlSecondsAfterFinished": 86400,
            "template": {
                // The Job would never end with the sidecar of a service mesh.
                "metadata": {
                    "labels": {"sidecar.istio.io/inject": "false"},
                    "annotations": {"linkerd.io/inject": "disabled"},
                },
                "spec": {
                    "restartPolicy": "Never",
                    // As PID 1, the command ignores SIGTERM.
                    "terminationGracePeriodSeconds": 1,
                    "serviceAccountName": subject.service_account,
                    "automountServiceAccountToken": true,
                    "imagePullSecrets": pod.image_pull_secrets,
                    "nodeSelector": pod.node_selector,
                    "tolerations": pod.tolerations,
                    "containers": [{
                        "name": "gate",
                        "image": image,
                        "imagePullPolicy": "IfNotPresent",
                        "args": ["rollout", "status", workload, "--wait", "--timeout=15m"],
                        "terminationMessagePolicy": "FallbackToLogsOnError",
                        "resources": {
                            "requests": {"cpu": "50m", "memory": "32Mi"},
                            "limits": {"cpu": "200m", "memory": "64Mi"},
                        },
                        "securityContext": {
                            "allowPrivilegeEscalation": false,
                            "capabilities": {"drop": ["ALL"]},
                            "readOnlyRootFilesystem": true,
                            "runAsNonRoot": true,
                            "seccompProfile": {"type": "RuntimeDefault"},
                        },
                    }],
                },
            },
        },
    });
    for pointer in ["/metadata", "/spec/template/spec"] {
        if let Some(Value::Object(fields)) = job.pointer_mut(pointer) {
            fields.retain(|_, value| !value.is_null());
        }
    }
    format!(
        "# Fails the release if the rollout of {workload} fails.\n{}",
        yaml::write(&job)
    )
}

/// Returns a name that is unique to the workload. A Job's name becomes a label value, so it has at most 63 characters.
fn job_name(workload: &str) -> String {
    let name = format!("{workload}-kubesup");
    if name.len() <= 63 {
        return name;
    }
    let hash = kubesup_state::stable_id("kubesup", workload);
    format!("kubesup-{:.46}-{hash:.8}", workload.replace('.', "-"))
}
