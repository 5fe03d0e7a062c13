//! Formats strings for YAML that people read and edit, and that kubectl, kustomize and Helm read unchanged.

pub(super) use kubesup_manifests::yaml::{block, scalar};

/// Formats the value of `restart-if-changed`, with one rule on each line.
pub(super) fn rules(text: &str, indent: usize) -> String {
    match text.trim() {
        "none" => "none".to_owned(),
        rules => block(rules, indent),
    }
}
