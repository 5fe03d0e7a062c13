//! Truncates lists and strings of untrusted size, and reports the omitted amount.

/// The maximum number of lines in a reported list, such as the errors of a rejected revision.
///
/// Rationale: validation already stops after 50 errors, and users read only the first few.
/// At the limit: the last line is "and N more".
pub const LINES: usize = 60;

/// The maximum length of a line in a reported list, in bytes of JSON.
///
/// Rationale: enough for an object, a key, a location and a value.
/// At the limit: the line ends with "… (N bytes more)".
pub const LINE: usize = 1024;

/// Marks a string whose beginning was removed. The remaining text may start with the end of a secret.
pub const CUT: &str = "…";

/// The space that is reserved for the truncation suffix.
///
/// Not a limit: the length of the suffix.
const ABOUT_THE_REST: usize = 40;

/// Truncates the list and each line, and reports the number of omitted lines. The function is idempotent.
pub fn lines<'a>(all: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let mut all = all.into_iter();
    let mut shown: Vec<String> = all.by_ref().take(LINES).map(|text| line(text)).collect();
    let more = all.count();
    if more > 0 {
        // Replace the last line with the count.
        shown.pop();
        shown.push(format!("and {} more", more + 1));
    }
    shown
}

/// Truncates a line to the maximum length. The function is idempotent, so truncated lines can be compared or truncated
/// again.
pub fn line(text: &str) -> String {
    let (mut size, mut end) = (0, 0);
    for (at, c) in text.char_indices() {
        size += in_json(c);
        if size > LINE {
            let (shown, rest) = text.split_at(end);
            return format!("{shown}… ({} bytes more)", rest.len());
        }
        if size <= LINE - ABOUT_THE_REST {
            end = at + c.len_utf8();
        }
    }
    text.to_owned()
}

/// Returns the first `limit` characters of `text`, followed by `…` if `text` is longer.
pub fn truncate(text: &str, limit: usize) -> String {
    match text.char_indices().nth(limit) {
        Some((end, _)) => format!("{}…", text.split_at(end).0),
        None => text.to_owned(),
    }
}

/// Returns the length of a character in JSON, in bytes.
fn in_json(c: char) -> usize {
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
        let shown = lines(&all);
        assert_eq!(shown.len(), LINES);
        assert_eq!(shown.first().map(String::as_str), Some("0"));
        assert_eq!(shown.last().map(String::as_str), Some("and 79941 more"));
        assert_eq!(lines(&shown), shown, "truncation is idempotent");
        assert_eq!(lines(&all[..LINES]), all[..LINES]);
        assert_eq!(lines(&[]), Vec::<String>::new());
    }

    proptest! {
        #[test]
        fn line_is_bounded_prefix_of_input(text in "\\PC{0,1500}|[\\x00-\\x1fä\"]{0,700}") {
            let shown = line(&text);
            let json = serde_json::to_string(&shown).expect("JSON");
            prop_assert!(json.len() <= LINE + 2, "{}", json.len());
            prop_assert_eq!(&line(&shown), &shown, "truncation is idempotent");
            match shown.rsplit_once("… (") {
                Some((begin, _)) if shown != text => prop_assert!(text.starts_with(begin)),
                _ => prop_assert_eq!(shown, text),
            }
        }
    }
}
