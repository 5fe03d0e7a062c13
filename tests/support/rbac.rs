//! Reads the RBAC rules that the doc comments in `src` declare.

use std::collections::BTreeSet;

use super::repository;

/// Returns the RBAC rules that follow `marker` in the doc comments of functions that call the API server. The marker
/// `rbac:` denotes rules that every Pod needs.
pub fn documented(mark: &str) -> BTreeSet<String> {
    let mut rules = BTreeSet::new();
    let mut directories = vec![repository().join("src")];
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory).expect("src").flatten() {
            let path = entry.path();
            if path.is_dir() {
                directories.push(path);
            } else {
                let text = std::fs::read_to_string(&path).expect("a source file");
                let lines = text
                    .lines()
                    .filter_map(|line| line.trim().strip_prefix(mark));
                rules.extend(lines.map(|rule| rule.trim().to_owned()));
            }
        }
    }
    rules
}
