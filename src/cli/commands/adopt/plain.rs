//! Applies the changes to the text of plain manifests.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_manifests::{Document, Files, yaml};
use serde_json::Value;

use super::changes::Changes;
use super::inventory::{kind, name, own_namespace};
use super::merge;
use crate::StartError;

/// The patches, by the kind, the namespace and the name of their workload.
type Patches<'a> = BTreeMap<(&'a str, Option<&'a str>, &'a str), &'a Value>;

/// Returns the files that have `documents` with their comments, followed by the new objects.
pub(super) fn text(
    files: &Files,
    documents: &[Document],
    changes: &Changes<'_>,
) -> Result<String, StartError> {
    let patches = changes.workloads.iter().map(|change| {
        let object = change.plan.owner.object;
        (
            (kind(object), own_namespace(object), name(object)),
            &change.patch.value,
        )
    });
    let patches: Patches<'_> = patches.collect();
    let names: BTreeSet<_> = documents.iter().map(|it| &it.file).collect();
    let mut parts = Vec::new();
    for file in files.read().0.iter().filter(|it| names.contains(&it.name)) {
        let source = String::from_utf8_lossy(&file.bytes);
        let source = source.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        let edited = edit(&source, &patches);
        parts.push(edited.map_err(|error| {
            StartError::Problems(vec![format!("cannot change {}: {error}", file.name)])
        })?);
    }
    let mut text = String::new();
    for part in parts.iter().chain(&changes.objects).chain(&changes.rbac) {
        if !text.is_empty() && !part.starts_with("---") {
            text += "---\n";
        }
        text += part;
        if !text.ends_with('\n') {
            text += "\n";
        }
    }
    Ok(text)
}

fn edit(source: &str, patches: &Patches<'_>) -> Result<String, yaml::SyntaxError> {
    let mut documents = yaml::read(source.as_bytes())?;
    for document in &mut documents {
        apply(document, "", patches);
    }
    // kubectl does not read YAML after JSON.
    if serde_json::Deserializer::from_str(source)
        .into_iter::<Value>()
        .next()
        .is_some_and(|it| it.is_ok_and(|it| it.is_object()))
    {
        return Ok(documents
            .iter()
            .map(yaml::write)
            .collect::<Vec<_>>()
            .join("---\n"));
    }
    yaml::edit(source.as_bytes(), &documents)
}

/// Patches an object, or the items of a list. The items of a list such as `DeploymentList` can omit their kind.
fn apply(object: &mut Value, default_kind: &str, patches: &Patches<'_>) {
    let own_kind = Some(kind(object))
        .filter(|it| !it.is_empty())
        .unwrap_or(default_kind)
        .to_owned();
    if let Some(Value::Array(items)) = object.get_mut("items") {
        for item in items {
            apply(item, own_kind.trim_end_matches("List"), patches);
        }
        return;
    }
    let (namespace, name) = (
        own_namespace(object).map(str::to_owned),
        name(object).to_owned(),
    );
    let patches: &Patches<'_> = patches;
    if let Some(patch) = patches.get(&(&own_kind, namespace.as_deref(), &name)) {
        merge::apply(object, patch);
    }
}
