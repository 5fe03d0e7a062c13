//! Finds the data that each version of kubesup has stored. See `tests/samples/README.md`.

use std::fs;
use std::path::{Path, PathBuf};

use crate::repository;

/// Returns the directory `kind` of every version, including the current one.
///
/// If the current version has no such directory and `TEST_WRITE_SAMPLES` is set, `record` first fills one.
pub fn of_all_versions(kind: &str, record: impl FnOnce(&Path)) -> Vec<PathBuf> {
    let samples = repository().join("tests/samples");
    let version = samples.join(env!("CARGO_PKG_VERSION"));
    let current = version.join(kind);
    if !current.exists() {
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
    versions.map(|version| version.join(kind)).collect()
}
