//! Stores the content of a watched ConfigMap or Secret, and retains the last content after deletion.

use std::collections::BTreeMap;
use std::fmt;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{Blob, Edit};

/// The entries of a Secret, or the combined `data` and `binaryData` of a ConfigMap.
pub type Content = BTreeMap<String, Blob>;

/// The maximum number of keys in one ConfigMap or Secret.
///
/// Allows 10,000 dotted keys. A key that becomes a file takes up to 5 KiB of memory.
/// At the limit, kubesup keeps the previous content and reports an error.
pub const MAX_KEYS: usize = 11_000;

/// A ConfigMap or Secret that is watched by name.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Watched {
    /// The last known content.
    pub content: Option<Content>,
    /// Whether the object exists, or `None` before the first read.
    pub present: Option<bool>,
    /// Whether the latest version was ignored because it exceeds [`MAX_KEYS`].
    pub has_too_many_keys: bool,
    /// The last known UID.
    pub uid: String,
    /// The last known `resourceVersion`.
    pub version: String,
    /// The last known write to the object.
    pub edit: Option<Edit>,
}

impl Watched {
    /// Records that the object exists with this content.
    pub fn update(&mut self, content: Content, metadata: &ObjectMeta) {
        self.present = Some(true);
        self.has_too_many_keys = content.len() > MAX_KEYS;
        if self.has_too_many_keys {
            return;
        }
        self.content = Some(reuse_if_equal(self.content.as_ref(), content));
        self.uid = metadata.uid.clone().unwrap_or_default();
        self.version = metadata.resource_version.clone().unwrap_or_default();
        self.edit = Edit::last(metadata);
    }

    /// Records that the object does not exist.
    pub fn mark_deleted(&mut self) {
        self.present = Some(false);
    }
}

/// Omits the content, which can be secret.
impl fmt::Debug for Watched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched")
            .field("present", &self.present)
            .finish_non_exhaustive()
    }
}

/// Returns the previous content if it is equal to the new content, so that the memory stays shared.
fn reuse_if_equal(previous: Option<&Content>, content: Content) -> Content {
    match previous {
        Some(previous) if *previous == content => previous.clone(),
        _ => content,
    }
}

/// Returns the entries of a Secret. In a manifest, `stringData` takes precedence over `data`.
pub fn secret_content(secret: &Secret) -> Content {
    let data = secret
        .data
        .iter()
        .flatten()
        .take(MAX_KEYS + 1)
        .map(|(key, bytes)| (key.clone(), bytes.0.clone().into()));
    let text = secret
        .string_data
        .iter()
        .flatten()
        .take(MAX_KEYS + 1)
        .map(|(key, text)| (key.clone(), text.as_str().into()));
    data.chain(text).collect()
}

/// Returns the entries of a ConfigMap. Stops after enough entries to exceed [`MAX_KEYS`].
pub fn content(config_map: &ConfigMap) -> Content {
    let text = config_map
        .data
        .iter()
        .flatten()
        .take(MAX_KEYS + 1)
        .map(|(key, text)| (key.clone(), text.as_str().into()));
    let binary = config_map
        .binary_data
        .iter()
        .flatten()
        .take(MAX_KEYS + 1)
        .map(|(key, bytes)| (key.clone(), bytes.0.clone().into()));
    text.chain(binary).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn merges_text_and_binary_keys() {
        let object =
            serde_json::from_value(json!({"data": {"a": "x"}, "binaryData": {"b": "AP8="}}))
                .expect("a ConfigMap");
        assert_eq!(
            content(&object),
            Content::from([("a".into(), "x".into()), ("b".into(), vec![0, 255].into())])
        );
    }

    #[test]
    fn secret_string_data_overrides_data() {
        let object = serde_json::from_value(
            json!({"data": {"a": "AP8=", "b": "AA=="}, "stringData": {"b": "x"}}),
        )
        .expect("a Secret");
        assert_eq!(
            secret_content(&object),
            Content::from([("a".into(), vec![0, 255].into()), ("b".into(), "x".into())])
        );
    }

    #[test]
    fn retains_content_after_deletion() {
        let mut watched = Watched::default();
        watched.update(
            [("a".to_owned(), "x".into())].into(),
            &ObjectMeta::default(),
        );
        watched.mark_deleted();
        assert_eq!(watched.present, Some(false));
        assert!(watched.content.is_some());
    }
}
