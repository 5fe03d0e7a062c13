//! Reads a Pod's annotations as the injection policy does.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_settings::Key;
use kubesup_settings::keys::ANNOTATION_PREFIX;

/// Returns the annotation of a setting. An annotation for this container takes precedence.
pub(super) fn setting<'a>(metadata: &'a ObjectMeta, container: &str, key: Key) -> &'a str {
    let name = format!("{ANNOTATION_PREFIX}{}", key.name());
    match annotation(metadata, &format!("{container}.{name}")) {
        "" => annotation(metadata, &name),
        value => value,
    }
}

/// Returns the trimmed value of an annotation, or an empty string.
pub fn annotation<'a>(metadata: &'a ObjectMeta, name: &str) -> &'a str {
    let value = metadata.annotations.as_ref().and_then(|all| all.get(name));
    value.map_or("", |value| value.trim())
}
