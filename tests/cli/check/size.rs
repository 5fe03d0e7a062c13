//! Tests the findings of `kubesup check` for the sizes and the names of watched ConfigMaps.

use serde_json::{Value, json};

use super::{annotated, check, findings, with_field};

const CANARY: &str = "kubesup.dev/rollout: canary, kubesup.dev/health-check: 'tcp://:80'";

fn config_map(metadata: &Value, size: usize) -> String {
    let data = json!({"f": "x".repeat(size)});
    let object =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
    format!("---\n{object}\n")
}

fn workload(annotations: &str) -> String {
    with_field(&annotated(annotations), "args: [run, --, app]")
}

#[test]
fn canary_must_fit_into_rollout_state() {
    // The header and the names need 22 + 27 + 5 * 34 bytes.
    let largest = 1024 * 1024 - 219 - 4 * 230_000;
    let error = "rollback-size: all.yaml, StatefulSet default/demo, kubesup.dev/rollout";
    for (rollout, last, expected) in [
        (CANARY, largest, &[][..]),
        (CANARY, largest + 1, &[error]),
        ("kubesup.dev/rollout: parallel", 230_000, &[]),
    ] {
        let mut manifests = workload(&format!(
            "{rollout}, kubesup.dev/files: 'a=a, b=b, c=c, d=d, e=e'"
        ));
        manifests += &config_map(&json!({"name": "kubesup.demo.default.rollout"}), 0);
        for name in ["a", "b", "c", "d"] {
            manifests += &config_map(&json!({"name": name}), 230_000);
        }
        manifests += &config_map(&json!({"name": "e"}), last);
        assert_eq!(findings(&manifests), expected, "{rollout}: {last}");
    }
}

#[test]
fn warns_if_kubectl_apply_refuses_watched_config_map() {
    let tool = |name| json!({"name": "a", "labels": {"app.kubernetes.io/managed-by": name}});
    let argo = json!({"argocd.argoproj.io/sync-options": "Prune=false,ServerSideApply=true"});
    for (metadata, size, is_warned) in [
        (json!({"name": "a"}), 300_000, true),
        (json!({"name": "unwatched"}), 300_000, false),
        (tool("kustomize-v5.5.0"), 300_000, true),
        (tool("Helm"), 300_000, false),
        (tool("Helm"), 1_100_000, true),
        (json!({"name": "a", "annotations": argo}), 300_000, false),
    ] {
        let manifests = workload("kubesup.dev/files: 'a?'") + &config_map(&metadata, size);
        let expected = is_warned.then_some("apply-size: all.yaml, ConfigMap default/a");
        assert_eq!(findings(&manifests), expected.as_slice(), "{metadata}");
    }
}

#[test]
fn advises_fixed_name_for_hashed_object() {
    let secret = "---\napiVersion: v1\nkind: Secret\nmetadata: {name: s-85f78b68f8}\n";
    let objects = config_map(&json!({"name": "a-85f78b68f8"}), 1) + secret;
    for (entry, rule) in [
        ("a", "[dependency]"),
        ("a?", "[hashed-name]"),
        ("secret/s", "[dependency]"),
    ] {
        let manifests = workload(&format!("kubesup.dev/files: '{entry}'")) + &objects;
        let output = check(&manifests, &[]).stdout;
        for text in [rule, "-85f78b68f8", "disableNameSuffixHash"] {
            assert!(output.contains(text), "{text}: {output}");
        }
        assert!(!output.contains("optional"), "{output}");
    }
}
