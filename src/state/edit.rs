//! Determines the last writer of an object from its `managedFields`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta, Time};

/// The last write of an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Edit {
    /// The field manager, such as `kubectl-edit` or the name of a controller.
    pub manager: String,
    /// The time of the write, according to the API server's clock.
    pub time: Time,
}

impl Edit {
    /// Returns the latest write, or `None` if the object records no writes, as in most manifests.
    pub fn last(metadata: &ObjectMeta) -> Option<Edit> {
        let latest_entry = latest_entry(metadata)?;
        Some(Edit {
            manager: latest_entry.manager.clone().unwrap_or_default(),
            time: latest_entry.time.clone()?,
        })
    }
}

/// Reduces `managedFields`, which is often half of an object's size, to the last manager and timestamp.
pub fn keep_last(metadata: &mut ObjectMeta) {
    let last = latest_entry(metadata).map(|latest_entry| ManagedFieldsEntry {
        manager: latest_entry.manager.clone(),
        time: latest_entry.time.clone(),
        ..ManagedFieldsEntry::default()
    });
    metadata.managed_fields = last.map(|last| vec![last]);
}

fn latest_entry(metadata: &ObjectMeta) -> Option<&ManagedFieldsEntry> {
    let entries = metadata.managed_fields.iter().flatten();
    entries
        .filter(|entry| entry.time.is_some())
        .max_by(|a, b| a.time.cmp(&b.time))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn metadata(managed: Value) -> ObjectMeta {
        serde_json::from_value(json!({"managedFields": managed})).expect("metadata")
    }

    #[test]
    fn keeps_only_latest_manager_without_fields() {
        let fields = json!({"f:data": {"f:app.toml": {}}});
        let mut object = metadata(json!([
            {"manager": "kubectl-edit", "time": "2026-03-01T10:00:05Z", "fieldsV1": fields},
            {"manager": "helm", "time": "2026-03-01T10:00:00Z"},
            {"manager": "nobody-knows-when"},
        ]));
        let last = Edit::last(&object).expect("the object has a last write");
        assert_eq!(last.manager, "kubectl-edit");
        assert_eq!(last.time.0.to_string(), "2026-03-01T10:00:05Z");
        keep_last(&mut object);
        let entries = object.managed_fields.clone().expect("one");
        assert_eq!((entries.len(), &entries[0].fields_v1), (1, &None));
        assert_eq!(Edit::last(&object), Some(last));
    }

    #[test]
    fn object_without_timestamps_has_no_last_edit() {
        for managed in [json!([]), json!([{"manager": "kubectl"}]), Value::Null] {
            let mut object = metadata(managed);
            assert_eq!(Edit::last(&object), None);
            keep_last(&mut object);
            assert_eq!(object.managed_fields, None);
        }
    }
}
