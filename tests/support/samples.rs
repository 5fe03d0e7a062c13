//! Finds the data that each version of kubesup has stored. See `tests/samples/README.md`.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use ring::digest::{SHA256, digest};
use serde_json::Value;

use crate::repository;

/// The kinds of data that a version did not store yet.
const NOT_STORED: &[&str] = &["0.1.0/large-group", "0.1.0/revisions", "fe092827/revisions"];

/// Returns the directory `kind` of every version that stores such data, including the current one.
///
/// If the current version has no such directory and `TEST_WRITE_SAMPLES` is set, `record` first fills one.
pub fn of_all_versions(kind: &str, record: impl FnOnce(&Path)) -> Vec<PathBuf> {
    let samples = repository().join("tests/samples");
    let is_stored = |path: &PathBuf| !NOT_STORED.iter().any(|it| path.ends_with(it));
    let name = std::env::var_os("TEST_SAMPLES_VERSION");
    let version = samples.join(name.unwrap_or_else(|| env!("CARGO_PKG_VERSION").into()));
    let current = version.join(kind);
    if is_stored(&current) && !current.exists() {
        assert!(
            std::env::var_os("TEST_WRITE_SAMPLES").is_some(),
            "cannot find {}: this version has no samples; repeat the test with TEST_WRITE_SAMPLES=1",
            current.display()
        );
        fs::create_dir_all(&version).expect("a directory");
        // A failed recording must leave no sample.
        let partial = tempfile::tempdir_in(&version).expect("a directory");
        record(partial.path());
        fs::rename(partial.keep(), &current).expect("renamed");
    }
    let entries = fs::read_dir(samples).expect("the samples");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let versions = paths.filter(|path| path.is_dir());
    let directories = versions.map(|version| version.join(kind));
    directories.filter(is_stored).collect()
}

/// Returns the JSON document in a cached state, which is between the header and the checksum.
pub fn cache_content(state: &str) -> Value {
    serde_json::from_str(state.lines().nth(1).expect("a document")).expect("JSON")
}

/// Returns a file from the cache of the Pod with this metadata, as if another Pod had written it. Only the API server
/// can choose a UID.
pub fn replace_pod(text: &str, metadata: &Value, namespace: &str, uid: &str) -> String {
    let field = |name| metadata.get(name).and_then(Value::as_str).expect("a field");
    text.replace(field("uid"), uid)
        .replace(&field("uid").replace('-', ""), &uid.replace('-', ""))
        .replace(field("namespace"), namespace)
}

/// Returns an edited cached state with the correct checksum.
pub fn with_checksum(state: &str) -> String {
    let mut state: String = state.split_inclusive('\n').take(2).collect();
    for byte in digest(&SHA256, state.as_bytes()).as_ref() {
        write!(state, "{byte:02x}").expect("written");
    }
    state + "\n"
}
