//! Decides which field manager owns the fields that an undo has written, without any I/O.
//!
//! A server-side apply reports a conflict for a field that another manager owns, and removes only its own fields. The
//! undo therefore hands its fields to the tool that applies the ConfigMap, as kubectl does when it switches from
//! client-side to server-side apply.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;

use crate::rollout::origin::{LAST_APPLIED, owns_annotation, owns_data};

/// The operation of a server-side apply.
const APPLY: &str = "Apply";

/// The field manager of `kubectl apply --server-side`.
const KUBECTL: &str = "kubectl";

/// Returns the managed fields `after` a write, with those of `writer` given to the tool that applied the object `before`.
pub(super) fn hand_over(
    before: &[ManagedFieldsEntry],
    after: &[ManagedFieldsEntry],
    writer: &str,
) -> Vec<ManagedFieldsEntry> {
    let (manager, operation) = applier(before, writer).map_or_else(
        || (Some(KUBECTL.to_owned()), Some(APPLY.to_owned())),
        |entry| (entry.manager.clone(), entry.operation.clone()),
    );
    let mut entries = after.to_vec();
    let mut written = entries.extract_if(.., |it| it.manager.as_deref() == Some(writer));
    let Some(mut inherited) = written.next() else {
        return after.to_vec();
    };
    drop(written);
    for previous in entries.extract_if(.., |it| it.manager == manager && it.operation == operation)
    {
        let fields = &mut inherited.fields_v1.get_or_insert_default().0;
        json_patch::merge(fields, &previous.fields_v1.unwrap_or_default().0);
    }
    entries.push(ManagedFieldsEntry {
        manager,
        operation,
        ..inherited
    });
    entries
}

/// Returns the entry of the tool that has applied the ConfigMap last.
fn applier<'a>(entries: &'a [ManagedFieldsEntry], writer: &str) -> Option<&'a ManagedFieldsEntry> {
    let is_server_side = |entry: &ManagedFieldsEntry| entry.operation.as_deref() == Some(APPLY);
    let has_applied_data = |entry: &ManagedFieldsEntry| {
        if is_server_side(entry) {
            owns_data(entry)
        } else {
            owns_annotation(entry, LAST_APPLIED) && entry.manager.as_deref() != Some(writer)
        }
    };
    // Other writers can have taken all of a tool's keys. kubectl keeps its annotation under a separate manager.
    let has_applied_metadata =
        |entry: &ManagedFieldsEntry| is_server_side(entry) && !owns_annotation(entry, LAST_APPLIED);
    let candidates = (entries.iter()).filter(|it| has_applied_data(it) || has_applied_metadata(it));
    candidates.max_by_key(|it| (has_applied_data(it), it.time.as_ref()))
}
