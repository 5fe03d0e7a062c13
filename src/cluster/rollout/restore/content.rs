//! Builds the ConfigMap that an undo writes, without any I/O.
//!
//! A client-side apply removes only the keys that its annotation lists. The undo therefore records its changes there, so
//! that the next apply removes a restored file and the undo's change cause.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use kubesup_rollout::ConfigMapRevision;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::rollout::origin::{CHANGE_CAUSE, LAST_APPLIED};

/// The maximum total size of an object's annotations, which the API server enforces.
///
/// At the limit, the annotation of a client-side apply lists the restored keys without their values.
const MAX_ANNOTATION_BYTES: usize = 256 * 1024;

/// The fields of a ConfigMap that have its keys.
const DATA_FIELDS: [&str; 2] = ["data", "binaryData"];

/// Returns a ConfigMap with its content in `revision`, or `None` if that revision lacks it.
pub(super) fn restored(
    name: &str,
    live: Option<&ConfigMap>,
    revision: &ConfigMapRevision,
) -> Option<ConfigMap> {
    let live = live.cloned().unwrap_or_default();
    let (mut text, mut binary) = (BTreeMap::new(), BTreeMap::new());
    for (key, value) in revision.contents().get(name)? {
        let is_binary = live.binary_data.iter().any(|all| all.contains_key(key));
        if !is_binary && let Ok(value) = str::from_utf8(value) {
            text.insert(key.clone(), value.to_owned());
        } else {
            binary.insert(key.clone(), ByteString(value.to_vec()));
        }
    }
    let mut next = live.clone();
    (next.data, next.binary_data) = (Some(text), Some(binary));
    next.metadata.name = Some(name.to_owned());
    let cause = format!("undo to revision {}", revision.id());
    next.annotations_mut()
        .insert(CHANGE_CAUSE.to_owned(), cause);
    record_as_applied(&live, &mut next);
    Some(next)
}

/// Returns the merge patch that turns one version of a ConfigMap into another, and fails if it has changed since.
pub(super) fn merge_patch(from: &ConfigMap, to: &ConfigMap) -> Value {
    let mut patch = changes(from, to);
    let version = json!({"metadata": {"resourceVersion": from.resource_version()}});
    json_patch::merge(&mut patch, &version);
    patch
}

fn changes(from: &ConfigMap, to: &ConfigMap) -> Value {
    json!({
        "metadata": {"annotations": changed_keys(Some(from.annotations()), Some(to.annotations()))},
        "data": changed_keys(from.data.as_ref(), to.data.as_ref()),
        "binaryData": changed_keys(from.binary_data.as_ref(), to.binary_data.as_ref()),
    })
}

/// Returns the new value of each key that differs. The value of a removed key is `null`.
fn changed_keys<T: Serialize + PartialEq>(
    from: Option<&BTreeMap<String, T>>,
    to: Option<&BTreeMap<String, T>>,
) -> Map<String, Value> {
    let keys = from.into_iter().chain(to).flat_map(BTreeMap::keys);
    let changed = keys.filter_map(|key| {
        let [old, new] = [from, to].map(|all| all?.get(key));
        (old != new).then(|| (key.clone(), json!(new)))
    });
    changed.collect()
}

/// Adds the changes since `live` to the annotation of a client-side apply.
fn record_as_applied(live: &ConfigMap, next: &mut ConfigMap) {
    let recorded = live.annotations().get(LAST_APPLIED);
    let recorded = recorded.and_then(|text| serde_json::from_str(text).ok());
    let mut manifest = recorded.unwrap_or_else(
        || json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": next.name_any()}}),
    );
    json_patch::merge(&mut manifest, &changes(live, next));

    let annotations = next.annotations_mut();
    annotations.insert(LAST_APPLIED.to_owned(), manifest.to_string());
    let sizes = annotations
        .iter()
        .map(|(name, text)| name.len() + text.len());
    if sizes.sum::<usize>() > MAX_ANNOTATION_BYTES {
        for field in DATA_FIELDS {
            let keys = manifest.get_mut(field).and_then(Value::as_object_mut);
            for value in keys.into_iter().flat_map(Map::values_mut) {
                *value = "".into();
            }
        }
        annotations.insert(LAST_APPLIED.to_owned(), manifest.to_string());
    }
}
