//! Computes revision IDs and the content of the rollout state without kubesup's own code.

use base64::Engine as _;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

/// The only key of the group's ConfigMap.
pub const KEY: &str = "a.toml";

/// Returns the value of [`KEY`] for a greeting.
pub fn config(greeting: &str) -> String {
    format!("greeting = \"{greeting}\"")
}

/// Returns the revision of a ConfigMap with this name and text.
pub fn revision(name: &str, text: &str) -> String {
    revision_of(&json!({name: {KEY: text}}))
}

/// Returns the stored copy of a ConfigMap with this name and text, as a value of `binaryData`.
pub fn stored_copy(name: &str, text: &str) -> String {
    stored_copy_of(&json!({name: {KEY: text}}))
}

/// Returns the revision of ConfigMaps, given as the sorted keys of each sorted name.
pub fn revision_of(config_maps: &Value) -> String {
    let parts = parts(config_maps, |text| digest(&SHA256, text).as_ref().to_vec());
    id(&parts.iter().map(Vec::as_slice).collect::<Vec<_>>())
}

/// Like `revision_of`, for the stored copy.
pub fn stored_copy_of(config_maps: &Value) -> String {
    let parts = parts(config_maps, <[u8]>::to_vec);
    let mut bytes = b"kubesup-stored-copy 1\n".to_vec();
    bytes.extend(fields(&parts.iter().map(Vec::as_slice).collect::<Vec<_>>()));
    base64::engine::general_purpose::STANDARD.encode(bytes)
}

fn parts(config_maps: &Value, encode: impl Fn(&[u8]) -> Vec<u8>) -> Vec<Vec<u8>> {
    let mut parts = Vec::new();
    for (name, data) in config_maps.as_object().expect("ConfigMaps") {
        parts.push(name.clone().into_bytes());
        for (key, text) in data.as_object().expect("keys") {
            parts.extend([
                key.clone().into_bytes(),
                encode(text.as_str().expect("text").as_bytes()),
            ]);
        }
        parts.push(Vec::new());
    }
    parts
}

/// Returns the state annotation for a group, with a valid checksum.
pub fn annotation(group: &Value) -> String {
    let checksum = id(&[group.to_string().as_bytes()]);
    json!({"version": 5, "checksum": checksum, "group": group}).to_string()
}

fn id(parts: &[&[u8]]) -> String {
    let hash = digest(&SHA256, &fields(parts));
    let prefix = hash.as_ref().iter().take(6);
    let prefix = prefix.fold(0, |sum, byte| sum << 8 | u64::from(*byte));
    format!("{prefix:012x}")
}

fn fields(parts: &[&[u8]]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for part in parts {
        bytes.extend((part.len() as u64).to_be_bytes());
        bytes.extend(*part);
    }
    bytes
}
