//! Finds watched ConfigMaps that are too large to apply, or to roll back.

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_rollout::{ConfigMapRevision, MAX_STORED_BYTES};
use kubesup_settings::{Key, ObjectKind, RolloutMode};
use kubesup_state::Part;
use serde_json::json;

use crate::finding::Finding;
use crate::rbac;
use crate::rule::Rule;
use crate::target::Target;

/// The API server's limit for the annotations of an object, in bytes. Client-side `kubectl apply` copies the object
/// into one of them.
const MAX_ANNOTATION_BYTES: usize = 256 * 1024;

/// The API server's limit for the values of a ConfigMap, in bytes.
const MAX_DATA_BYTES: usize = 1024 * 1024;

/// An upper bound for the bytes that kubectl needs in addition to the metadata and the entries: the name of its
/// annotation, the type, the other field names and a namespace.
const APPLY_OVERHEAD_BYTES: usize = 220;

/// The standard label for the tool that manages an object.
const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let watched = rbac::names(target.settings, ObjectKind::ConfigMap);
    let mut findings = Vec::from_iter(rollback(target));
    for config_map in &target.objects.config_maps {
        if let Some(name) = &config_map.metadata.name
            && watched.contains(name)
            && let Some(finding) = apply(config_map, &target.subject.pod.metadata)
        {
            findings.push(finding.with_object(format!("ConfigMap {}/{name}", target.namespace)));
        }
    }
    findings
}

/// Reports a revision of which a canary rollout would store no copy.
fn rollback(target: &Target<'_>) -> Option<Finding> {
    if target.settings.rollout != RolloutMode::Canary {
        return None;
    }
    let objects = &target.observed.state.as_ref()?.inputs.sources.objects;
    let contents = objects.iter().filter_map(|(part, object)| match part {
        Part::ConfigMap(name) => Some((name.clone(), object.content.clone())),
        _ => None,
    });
    let size = ConfigMapRevision::new(contents.collect()).size();
    (size > MAX_STORED_BYTES).then(|| {
        let text = format!(
            "the watched ConfigMaps need {size} bytes in the rollout state, which stores at most {MAX_STORED_BYTES}, \
             so after a failed edit, new Pods would start with that edit"
        );
        Finding::new(Rule::RollbackSize, text)
            .with_setting(Key::Rollout)
            .with_suggestion(&[
                "move large files to the image, or to a ConfigMap that the Pod mounts and kubesup does not watch",
            ])
    })
}

fn apply(config_map: &ConfigMap, pod: &ObjectMeta) -> Option<Finding> {
    let size: usize = entries(config_map).map(|(_, value)| value.len()).sum();
    if size > MAX_DATA_BYTES {
        let text = format!(
            "the ConfigMap has {size} bytes, but the API server accepts at most {MAX_DATA_BYTES}"
        );
        let fix = ["move large files to the image"];
        return Some(Finding::new(Rule::ApplySize, text).with_suggestion(&fix));
    }
    if avoids_client_side_apply(&config_map.metadata) || avoids_client_side_apply(pod) {
        return None;
    }
    let size = annotation_bytes(config_map);
    (size > MAX_ANNOTATION_BYTES).then(|| {
        let text = format!(
            "kubectl apply refuses this ConfigMap, which needs {size} of at most {MAX_ANNOTATION_BYTES} bytes as \
             JSON, but still applies the other objects"
        );
        let label = format!(
            "or use kubectl apply --server-side or another tool, and give the ConfigMap the label {MANAGED_BY}: TOOL"
        );
        let fix = "remove the comments from its files, or move large files to the image";
        Finding::new(Rule::ApplySize, text).with_suggestion(&[fix, &label])
    })
}

/// Returns whether the object declares a tool that does not copy it into an annotation, such as Helm.
fn avoids_client_side_apply(metadata: &ObjectMeta) -> bool {
    let tool = metadata.labels.as_ref().and_then(|it| it.get(MANAGED_BY));
    let is_other_tool = tool.is_some_and(|it| it != "kubectl" && !it.starts_with("kustomize"));
    let annotations = metadata.annotations.as_ref();
    let options = annotations.and_then(|it| it.get("argocd.argoproj.io/sync-options"));
    let mut options = options.into_iter().flat_map(|it| it.split(','));
    is_other_tool || options.any(|it| matches!(it.trim(), "ServerSideApply=true" | "Replace=true"))
}

fn entries(config_map: &ConfigMap) -> impl Iterator<Item = (&String, &[u8])> {
    let text = config_map.data.iter().flatten();
    let binary = config_map.binary_data.iter().flatten();
    text.map(|(key, value)| (key, value.as_bytes()))
        .chain(binary.map(|(key, value)| (key, value.0.as_slice())))
}

/// Returns the size of the ConfigMap's annotations after a client-side apply.
fn annotation_bytes(config_map: &ConfigMap) -> usize {
    let metadata = &config_map.metadata;
    let own = metadata.annotations.iter().flatten();
    let own: usize = own.map(|(name, value)| name.len() + value.len()).sum();
    let text = config_map.data.iter().flatten();
    let text = text.map(|(key, value)| entry_bytes(key, value.as_bytes()));
    let binary = config_map.binary_data.iter().flatten();
    let binary = binary.map(|(key, value)| binary_entry_bytes(key, &value.0));
    let data: usize = text.chain(binary).sum();
    APPLY_OVERHEAD_BYTES + own + escaped_bytes(&json!(metadata).to_string()) + data
}

/// Returns the bytes that an entry of a ConfigMap needs in kubectl's JSON.
pub fn entry_bytes(key: &str, content: &[u8]) -> usize {
    match str::from_utf8(content) {
        Ok(text) => key.len() + r#""":,"#.len() + escaped_bytes(&json!(text).to_string()),
        Err(_) => binary_entry_bytes(key, content),
    }
}

/// `binaryData` is encoded as Base64.
fn binary_entry_bytes(key: &str, content: &[u8]) -> usize {
    key.len() + r#""":"","#.len() + 4 * content.len().div_ceil(3)
}

/// Returns the size of JSON from Go, which writes five more characters as `\uXXXX`.
fn escaped_bytes(json: &str) -> usize {
    let escaped = json.matches(['<', '>', '&', '\u{2028}', '\u{2029}']);
    json.len() + escaped.map(|it| 6 - it.len()).sum::<usize>()
}
