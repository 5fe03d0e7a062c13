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
    let hash = digest(&SHA256, text.as_bytes());
    id(&[name.as_bytes(), KEY.as_bytes(), hash.as_ref(), b""])
}

/// Returns the stored copy of a ConfigMap with this name and text, as a value of `binaryData`.
pub fn stored_copy(name: &str, text: &str) -> String {
    let mut bytes = b"kubesup-stored-copy 1\n".to_vec();
    bytes.extend(fields(&[name, KEY, text, ""].map(str::as_bytes)));
    base64::engine::general_purpose::STANDARD.encode(bytes)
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
