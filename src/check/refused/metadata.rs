//! Owns what is refused of an object's metadata, and of those that it gives its Pods. Never looks below them.

use super::at::{At, Refusals};
use super::names::{self, Against};

/// Of an object itself, whose name this may be against.
pub(super) fn own(metadata: &At<'_>, against: Against, found: &mut Refusals) {
    let name = metadata.get("name");
    if name.text().is_empty() && !metadata.get("generateName").text().is_empty() {
        // The API server makes one up.
    } else {
        name.needs(against, found);
    }
    metadata.get("namespace").may(names::label, found);
    for owner in metadata.get("ownerReferences").items() {
        for part in ["apiVersion", "kind", "name", "uid"] {
            owner.get(part).needs(|_| None, found);
        }
    }
    common(metadata, found);
}

/// Labels and annotations.
pub(super) fn common(metadata: &At<'_>, found: &mut Refusals) {
    labels(&metadata.get("labels"), found);
    for (key, annotation) in metadata.get("annotations").entries() {
        if let Some(reason) = names::key(&key.to_ascii_lowercase()) {
            annotation.refuse(format!("the name {reason}"), found);
        }
    }
}

/// A map of labels.
pub(super) fn labels(labels: &At<'_>, found: &mut Refusals) {
    for (key, label) in labels.entries() {
        if let Some(reason) = names::key(key) {
            label.refuse(format!("the name {reason}"), found);
        }
        label.may(names::value, found);
    }
}
