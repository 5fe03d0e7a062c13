//! Truncates lists and strings of untrusted size, and reports the omitted amount.

/// The maximum number of lines in a reported list, such as the errors of a rejected revision.
///
/// Validation already stops after 50 errors, and users read only the first few. At the limit, the last line is "and N
/// more".
pub const MAX_LINES: usize = 60;

/// The maximum length of a line in a reported list, in bytes of JSON.
///
/// At the limit, the line ends with "… (N bytes more)".
pub const MAX_LINE_BYTES: usize = 1024;

/// Marks a string whose beginning was removed. The remaining text may start with the end of a secret.
pub const ELLIPSIS: &str = "…";

/// The space that is reserved for the truncation suffix.
const SUFFIX_RESERVE_BYTES: usize = 40;

/// Truncates the list and each line, and reports the number of omitted lines. The function is idempotent.
pub fn lines<'a>(all: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let mut all = all.into_iter();
    let mut truncated: Vec<String> = all
        .by_ref()
        .take(MAX_LINES)
        .map(|text| line(text))
        .collect();
    let more = all.count();
    if more > 0 {
        // Replace the last line with the count.
        truncated.pop();
        truncated.push(format!("and {} more", more + 1));
    }
    truncated
}

/// Truncates a line to the maximum length. The function is idempotent, so truncated lines can be compared or truncated
/// again.
pub fn line(text: &str) -> String {
    let (mut size, mut end) = (0, 0);
    for (at, c) in text.char_indices() {
        size += json_len(c);
        if size > MAX_LINE_BYTES {
            let (truncated, rest) = text.split_at(end);
            return format!("{truncated}… ({} bytes more)", rest.len());
        }
        if size <= MAX_LINE_BYTES - SUFFIX_RESERVE_BYTES {
            end = at + c.len_utf8();
        }
    }
    text.to_owned()
}

/// Returns the last `limit` lines. A line with [`ELLIPSIS`] replaces any earlier lines. The function is idempotent.
pub fn last_lines(mut lines: Vec<String>, limit: usize) -> Vec<String> {
    let excess = lines.len().saturating_sub(limit);
    if excess > 0 {
        lines.splice(..excess, [ELLIPSIS.to_owned()]);
    }
    lines
}

/// Returns the first `limit` characters of `text`, followed by `…` if `text` is longer.
pub fn truncate(text: &str, limit: usize) -> String {
    match text.char_indices().nth(limit) {
        Some((end, _)) => format!("{}…", text.split_at(end).0),
        None => text.to_owned(),
    }
}

/// Joins the first `limit` names with commas, followed by the number of the remaining names, if any.
pub fn list(mut names: impl Iterator<Item = String>, limit: usize) -> String {
    let shown = names.by_ref().take(limit).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Returns the length of a character in JSON, in bytes.
fn json_len(c: char) -> usize {
    match c {
        '"' | '\\' | '\n' | '\r' | '\t' | '\u{8}' | '\u{c}' => 2,
        c if c < ' ' => 6,
        c => c.len_utf8(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn long_list_keeps_first_lines_and_counts_rest() {
        let all: Vec<String> = (0..80_000).map(|number| number.to_string()).collect();
        let truncated = lines(&all);
        assert_eq!(truncated.len(), MAX_LINES);
        assert_eq!(truncated.first().map(String::as_str), Some("0"));
        assert_eq!(truncated.last().map(String::as_str), Some("and 79941 more"));
        assert_eq!(lines(&truncated), truncated, "truncation is idempotent");
        assert_eq!(lines(&all[..MAX_LINES]), all[..MAX_LINES]);
        assert_eq!(lines(&[]), Vec::<String>::new());
    }

    #[test]
    fn last_lines_mark_only_real_cut() {
        let all = ["a", "b", "c"].map(str::to_owned).to_vec();
        assert_eq!(last_lines(all.clone(), 3), all);
        let cut = last_lines(all, 2);
        assert_eq!(cut, [ELLIPSIS, "b", "c"]);
        assert_eq!(last_lines(cut.clone(), 2), cut);
    }

    proptest! {
        #[test]
        fn line_is_bounded_prefix_of_input(text in "\\PC{0,1500}|[\\x00-\\x1fä\"]{0,700}") {
            let truncated = line(&text);
            let json = serde_json::to_string(&truncated).expect("JSON");
            prop_assert!(json.len() <= MAX_LINE_BYTES + 2, "{}", json.len());
            prop_assert_eq!(&line(&truncated), &truncated, "truncation is idempotent");
            match truncated.rsplit_once("… (") {
                Some((begin, _)) if truncated != text => prop_assert!(text.starts_with(begin)),
                _ => prop_assert_eq!(truncated, text),
            }
        }
    }
}
