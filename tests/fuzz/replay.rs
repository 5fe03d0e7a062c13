//! Replays the corpus of each property.

use std::fs;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

use kubesup_state::CachedState;
use kubesup_state::test_support::{UID, sealed};

const CORPUS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/corpus");

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).expect("a corpus directory");
    entries.map(|entry| entry.expect("a directory entry").path())
}

/// Returns the path and content of each input of a target.
fn corpus(target: impl AsRef<Path>) -> Vec<(PathBuf, Vec<u8>)> {
    let read = |path| {
        let input = fs::read(&path).expect("a corpus file");
        (path, input)
    };
    entries(&Path::new(CORPUS).join(target)).map(read).collect()
}

fn replay(target: &str, property: fn(&[u8])) {
    let inputs = corpus(target);
    assert!(!inputs.is_empty());
    for (path, input) in inputs {
        let result = catch_unwind(|| kubesup_fuzz::check(property, &input));
        assert!(result.is_ok(), "property failed for {}", path.display());
    }
}

#[test]
fn cache_is_intact_or_rejected() {
    replay("cache", kubesup_fuzz::cache::check_invariants);
}

#[test]
fn documents_parse_within_limits_or_fail() {
    replay("documents", kubesup_fuzz::documents::check_invariants);
}

#[test]
fn history_continues_after_any_record() {
    replay("history", kubesup_fuzz::history::check_invariants);
}

#[test]
fn forged_lease_yields_only_valid_names() {
    replay("lease", kubesup_fuzz::lease::check_invariants);
}

#[test]
fn manifests_load_or_report_errors() {
    replay("manifests", kubesup_fuzz::manifests::check_invariants);
}

#[test]
fn requests_reveal_nothing_without_token() {
    replay("requests", kubesup_fuzz::requests::check_invariants);
}

#[test]
fn settings_resolve_or_report_errors() {
    replay("settings", kubesup_fuzz::settings::check_invariants);
}

#[test]
fn templates_stay_within_work_limits() {
    replay("templates", kubesup_fuzz::templates::check_invariants);
}

/// Without a valid input, a change of the cache format would leave the fuzzer testing only the JSON parser.
#[test]
fn cache_corpus_contains_valid_input() {
    let is_valid = |(_, input): &(_, Vec<u8>)| CachedState::read(&sealed(input), UID).is_ok();
    assert!(corpus("cache").iter().any(is_valid));
}

#[test]
fn corpus_stays_small() {
    let inputs = entries(Path::new(CORPUS)).flat_map(corpus);
    assert!(inputs.map(|(_, input)| input.len()).sum::<usize>() < 200_000);
}
