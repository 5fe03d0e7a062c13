//! Derives the time and the cause of an edit from the managed fields of the ConfigMaps.

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use k8s_openapi::jiff::Timestamp;
use kubesup_rollout::history::{self, Origin, StoredData};

use super::annotation;

/// The annotation that `kubectl rollout history` shows for a workload.
pub(super) const CHANGE_CAUSE: &str = "kubernetes.io/change-cause";

/// The annotation in which a client-side apply records the manifest.
pub(super) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The field manager of `kubectl annotate`.
const ANNOTATE_MANAGER: &str = "kubectl-annotate";

/// Returns when the last of these ConfigMaps was edited, with its change cause or its field manager. `data` has the
/// history before that edit.
pub(super) fn of(objects: &[ConfigMap], data: &StoredData) -> Origin {
    let edits = objects.iter().flat_map(|object| {
        let entries = managers(object).iter().filter(|entry| {
            owns_data(entry)
                || owns_annotation(entry, CHANGE_CAUSE)
                || owns_annotation(entry, LAST_APPLIED)
        });
        entries.map(move |entry| (object, entry))
    });
    let Some((object, last)) = edits.max_by_key(|(_, entry)| entry.time.as_ref()) else {
        return Origin::default();
    };
    // The annotation outlives its edit. A user can also set it separately, after the previous revision became stable.
    let previous = history::entries(data).into_iter().next();
    let stable_since = previous.and_then(|it| it.origin.time?.parse::<Timestamp>().ok());
    let is_separate = |entry: &ManagedFieldsEntry| {
        entry.manager.as_deref() == Some(ANNOTATE_MANAGER)
            && entry.time.as_ref().map(|it| it.0) > stable_since
    };
    let describes_edit = managers(object).iter().any(|entry| {
        owns_annotation(entry, CHANGE_CAUSE) && (entry.time >= last.time || is_separate(entry))
    });
    let cause = match annotation(&object.metadata, CHANGE_CAUSE) {
        Some(text) if describes_edit => Some(text.to_owned()),
        _ => last.manager.clone(),
    };
    Origin {
        time: last.time.as_ref().map(|time| format_time(time.0)),
        cause,
    }
}

/// Formats the time of an [`Origin`].
pub(super) fn format_time(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// Returns the managed fields of a ConfigMap.
pub(super) fn managers(object: &ConfigMap) -> &[ManagedFieldsEntry] {
    object
        .metadata
        .managed_fields
        .as_deref()
        .unwrap_or_default()
}

/// Returns whether the manager owns `data`, `binaryData` or one of their keys.
pub(super) fn owns_data(entry: &ManagedFieldsEntry) -> bool {
    owns(entry, &["f:data"]) || owns(entry, &["f:binaryData"])
}

pub(super) fn owns_annotation(entry: &ManagedFieldsEntry, name: &str) -> bool {
    owns(
        entry,
        &["f:metadata", "f:annotations", &format!("f:{name}")],
    )
}

pub(super) fn owns(entry: &ManagedFieldsEntry, path: &[&str]) -> bool {
    let root = entry.fields_v1.as_ref().map(|fields| &fields.0);
    let field = root.and_then(|root| path.iter().try_fold(root, |set, name| set.get(name)));
    field.is_some()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn cause(writes: &[(&str, u8, &Value)]) -> Option<String> {
        let entry = |(manager, second, fields): &(&str, u8, &Value)| json!({"manager": manager, "time": format!("2027-01-01T00:00:0{second}Z"), "fieldsV1": fields});
        let entries: Vec<_> = writes.iter().map(entry).collect();
        let metadata = json!({"annotations": {CHANGE_CAUSE: "stated"}, "managedFields": entries});
        let object = serde_json::from_value(json!({"metadata": metadata})).expect("a ConfigMap");
        let history = json!([{"revision": "000000000000", "time": "2027-01-01T00:00:00Z"}]);
        let data = [("history".to_owned(), history.to_string().into_bytes())].into();
        of(&[object], &data).cause
    }

    #[test]
    fn change_cause_describes_only_its_own_edit() {
        let data = &json!({"f:data": {"f:a": {}}});
        let stated = &json!({"f:metadata": {"f:annotations": {format!("f:{CHANGE_CAUSE}"): {}}}});
        let label = &json!({"f:metadata": {"f:labels": {"f:a": {}}}});
        for (writes, expected) in [
            (
                [("kubectl-edit", 1, data), ("kubectl", 2, stated)],
                "stated",
            ),
            (
                [("kubectl", 1, stated), ("kubectl-edit", 2, data)],
                "kubectl-edit",
            ),
            (
                [("kubectl-annotate", 1, stated), ("kubectl-edit", 2, data)],
                "stated",
            ),
            (
                [("kubectl-annotate", 0, stated), ("kubectl-edit", 2, data)],
                "kubectl-edit",
            ),
            ([("helm", 1, data), ("kubectl-label", 2, label)], "helm"),
        ] {
            assert_eq!(cause(&writes).as_deref(), Some(expected), "{writes:?}");
        }
    }
}
