//! Formats the difference between two revisions as a unified diff.
//!
//! The Pods can write a stored copy, so every line is escaped. A control sequence could otherwise hide a change from the
//! user who confirms it.

use std::collections::BTreeSet;

use kubesup_rollout::{Blob, ConfigMapRevision};
use kubesup_settings::printable;
use similar::{ChangeTag, TextDiff};

use super::table::{ColorMode, Tone, colored};

/// The name of the side that lacks a key, as in `diff -N`.
const ABSENT: &str = "/dev/null";

/// Returns the diff of each key that differs. A file is named `REVISION/CONFIGMAP/KEY`.
pub fn unified(old: &ConfigMapRevision, new: &ConfigMapRevision, color: ColorMode) -> String {
    let mut lines = Vec::new();
    for name in old.changed_config_maps(new) {
        let sides = [old, new].map(|revision| (revision.id(), revision.contents().get(name)));
        if let [(id, Some(_)), (_, None)] | [(_, None), (id, Some(_))] = sides {
            lines.push((format!("Only in {id}: ConfigMap {name}"), Tone::Warning));
        }
        let data = sides.iter().filter_map(|(_, data)| *data);
        for key in data.flat_map(|it| it.keys()).collect::<BTreeSet<_>>() {
            let [old, new] = sides.map(|(id, data)| {
                let value = data?.get(key)?;
                Some((format!("{id}/{name}/{key}"), value))
            });
            lines.extend(of_file(old, new));
        }
    }
    let line = |(text, tone): (String, Tone)| colored(&printable::line(&text), tone, color) + "\n";
    lines.into_iter().map(line).collect()
}

/// Returns the lines for one key. Each side has its name and its value.
fn of_file(old: Option<(String, &Blob)>, new: Option<(String, &Blob)>) -> Vec<(String, Tone)> {
    let [before, after] = [&old, &new].map(|side| side.as_ref().map(|(_, value)| *value));
    if before == after {
        return Vec::new();
    }
    let [old, new] = [old, new].map(|side| side.map_or_else(|| ABSENT.to_owned(), |it| it.0));
    let decoded = [before, after].map(|value| str::from_utf8(value.map_or_default(|it| &**it)));
    let [Ok(before), Ok(after)] = decoded else {
        return vec![(
            format!("Binary files {old} and {new} differ"),
            Tone::Warning,
        )];
    };
    let mut lines = vec![
        (format!("--- {old}"), Tone::Warning),
        (format!("+++ {new}"), Tone::Warning),
    ];
    let [before, after] = [before, after].map(|it| it.split_inclusive('\n').collect::<Vec<_>>());
    let diff = TextDiff::from_slices(&before, &after);
    for hunk in diff.unified_diff().iter_hunks() {
        lines.push((hunk.header().to_string(), Tone::Faint));
        for change in hunk.iter_changes() {
            let tone = match change.tag() {
                ChangeTag::Equal => Tone::Plain,
                ChangeTag::Delete => Tone::Error,
                ChangeTag::Insert => Tone::Success,
            };
            let complete = change.value().strip_suffix('\n');
            let text = complete.unwrap_or(change.value());
            lines.push((format!("{}{text}", change.tag()), tone));
            if complete.is_none() {
                lines.push(("\\ No newline at end of file".to_owned(), Tone::Faint));
            }
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the diff of the ConfigMap `files`, with the names `old` and `new` for the revisions.
    fn diff(old: &[(&str, &[u8])], new: &[(&str, &[u8])]) -> String {
        let [old, new] = [old, new].map(|keys| {
            let data = keys
                .iter()
                .map(|(key, value)| ((*key).to_owned(), (*value).into()));
            ConfigMapRevision::new([("files".to_owned(), data.collect())].into())
        });
        unified(&old, &new, ColorMode::None)
            .replace(&old.id().to_string(), "old")
            .replace(&new.id().to_string(), "new")
    }

    #[test]
    fn shows_changed_added_removed_and_binary_keys() {
        let text = diff(
            &[
                ("a", b"1\n2\n"),
                ("b", b"same"),
                ("c", b"gone\n"),
                ("e", b"\xff"),
            ],
            &[("a", b"1\n3"), ("b", b"same"), ("d", b""), ("e", b"\xfe")],
        );
        let expected = "--- old/files/a\n+++ new/files/a\n@@ -1,2 +1,2 @@\n 1\n-2\n+3\n\\ No newline at end of file\n\
                        --- old/files/c\n+++ /dev/null\n@@ -1 +0,0 @@\n-gone\n\
                        --- /dev/null\n+++ new/files/d\n\
                        Binary files old/files/e and new/files/e differ\n";
        assert_eq!(text, expected);
    }

    #[test]
    fn escapes_line_endings_and_terminal_controls() {
        let text = diff(&[("a", b"x\n")], &[("a", b"x\r\n\x1b[2Khidden\n")]);
        assert!(text.ends_with("-x\n+x\\r\n+\\u{1b}[2Khidden\n"), "{text}");
    }
}
