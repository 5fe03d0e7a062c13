//! Adds the old and new lines of ConfigMap keys to a history entry. This module never reads a Secret.

use kubesup_settings::{printable, private, truncate};
use kubesup_state::{Part, Sources};

use super::Difference;

/// The maximum total size of the old and new lines in one history entry, in bytes.
///
/// The lines of 100 edits use about half of the history's size.
/// At the limit, [`OMITTED`] replaces the remaining lines.
const MAX_ENTRY_BYTES: usize = 4 * 1024;

/// The maximum size of a value whose lines kubesup compares, in bytes.
///
/// The comparison runs on the supervising thread.
/// At the limit, [`OMITTED`] replaces the lines.
const MAX_VALUE_BYTES: usize = 128 * 1024;

/// The maximum number of consecutive old and new lines that the comparison skips to find a common line.
///
/// The search takes quadratic time.
/// At the limit, the next old line and the next new line count as changed.
const MAX_SKIPPED_LINES: usize = 64;

/// The placeholder for lines that exceed a limit, and for binary data.
const OMITTED: &str = truncate::ELLIPSIS;

/// Fills in the `diff` of each difference that concerns the key of a ConfigMap.
pub(super) fn add(differences: &mut [Difference], old: &Sources, new: &Sources) {
    let mut remaining = MAX_ENTRY_BYTES;
    for difference in differences {
        let values = [old, new].map(|sources| value(sources, difference));
        difference.diff = match values.map(|value| text(value.unwrap_or_default())) {
            [Some(old), Some(new)] => changed_lines(old, new, &mut remaining),
            _ => vec![OMITTED.to_owned()],
        };
    }
}

fn value<'a>(sources: &'a Sources, difference: &Difference) -> Option<&'a [u8]> {
    let key = difference.key.as_ref()?;
    sources.objects.iter().find_map(|(part, object)| {
        let Part::ConfigMap(_) = part else {
            return None;
        };
        let value = object.content.get(key)?;
        (sources.name(part) == difference.object).then_some(&**value)
    })
}

fn text(value: &[u8]) -> Option<&str> {
    if value.len() > MAX_VALUE_BYTES {
        return None;
    }
    str::from_utf8(value).ok()
}

/// Returns the removed and added lines as private text, and subtracts their size from `remaining`.
fn changed_lines(old: &str, new: &str, remaining: &mut usize) -> Vec<String> {
    let (mut old, mut new) = (old.lines().zip(1_usize..), new.lines().zip(1_usize..));
    let mut diff = Vec::new();
    loop {
        let ahead = [&old, &new].map(|lines| lines.clone().map(|(text, _)| text));
        match ahead.clone().map(|mut lines| lines.next()) {
            [None, None] => return diff,
            [before, after] if before == after => {
                old.next();
                new.next();
                continue;
            }
            _ => {}
        }
        let [before, after] = ahead.map(|it| it.take(MAX_SKIPPED_LINES).collect::<Vec<_>>());
        let (removed, added) = distance_to_common_line(&before, &after).unwrap_or((1, 1));
        let removed = old.by_ref().take(removed).map(|line| ('-', line));
        let added = new.by_ref().take(added).map(|line| ('+', line));
        for (sign, (text, number)) in removed.chain(added) {
            let line = format!("{sign}{number}: {}", truncate::line(text));
            let line = private::mark(&truncate::line(&printable::line(&line)));
            *remaining = remaining.saturating_sub(line.len());
            if *remaining == 0 {
                diff.push(OMITTED.to_owned());
                return diff;
            }
            diff.push(line);
        }
    }
}

/// Returns the numbers of old and new lines before the nearest common line, or before the end of both lists.
fn distance_to_common_line(old: &[&str], new: &[&str]) -> Option<(usize, usize)> {
    (1..MAX_SKIPPED_LINES)
        .flat_map(|total| (0..=total).map(move |removed| (removed, total - removed)))
        .find(|(removed, added)| old.get(*removed) == new.get(*added))
}

#[cfg(test)]
mod tests {
    use kubesup_settings::private::Audience;

    use super::*;

    fn diff(old: &str, new: &str) -> String {
        let mut remaining = MAX_ENTRY_BYTES;
        changed_lines(old, new, &mut remaining).concat()
    }

    #[test]
    fn lists_only_changed_lines_as_private_text() {
        for (old, new, expected) in [
            ("a\nb\nc", "x\nb\ny", "-1: a+1: x-3: c+3: y"),
            ("a\nb", "a\nx\ny\nb", "+2: x+3: y"),
            ("a\nb", "b\na", "+1: b-2: b"),
            ("a\u{1b}", "", "-1: a\\u{1b}"),
            ("a", "a", ""),
        ] {
            assert_eq!(Audience::Trusted.view(&diff(old, new)), expected);
            assert_eq!(private::omit(&diff(old, new)), "");
        }
    }

    #[test]
    fn large_edit_keeps_first_old_and_new_lines() {
        let lines = diff(&"old\n".repeat(9000), &"new\n".repeat(9000));
        assert!(lines.len() <= MAX_ENTRY_BYTES + OMITTED.len());
        assert!(lines.contains("-1: old") && lines.contains("+1: new") && lines.ends_with(OMITTED));
        assert_eq!(text(&vec![b'a'; MAX_VALUE_BYTES + 1]), None);
    }
}
