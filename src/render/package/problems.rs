//! Limits the number and length of reported errors, regardless of the content of a ConfigMap.

/// The maximum number of errors reported for one configuration change.
///
/// The errors are stored in the log, API responses and the history.
/// At the limit, a final line counts the remaining errors.
pub const MAX_PROBLEMS: usize = 50;

/// The maximum length of a configuration error message, in characters.
///
/// This fits an object, a key, a cause and a fix, but a quoted key or value can be as long as a document.
/// At the limit, kubesup omits the middle of the message.
pub(crate) const MAX_MESSAGE_CHARS: usize = 1_000;

/// A limited list of one-line error messages, with a count of the omitted errors.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Problems {
    messages: Vec<String>,
    omitted: usize,
}

impl Problems {
    /// Collects the given errors.
    pub fn of<E: ToString>(errors: impl IntoIterator<Item = E>) -> Problems {
        let mut problems = Problems::default();
        problems.extend(errors);
        problems
    }

    /// Adds errors. Errors beyond the limit are counted without being formatted.
    pub fn extend<E: ToString>(&mut self, errors: impl IntoIterator<Item = E>) {
        for error in errors {
            if self.messages.len() < MAX_PROBLEMS {
                self.messages.push(truncate_middle(&error.to_string()));
            } else {
                self.omitted += 1;
            }
        }
    }

    /// Returns whether the list has no errors.
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Returns the messages, followed by a count of any omitted errors.
    pub fn into_lines(self) -> Vec<String> {
        let rest = (self.omitted > 0).then(|| format!("and {} more", self.omitted));
        self.messages.into_iter().chain(rest).collect()
    }
}

/// Removes the middle of an overlong message. The location and the cause are usually at the ends.
pub fn truncate_middle(line: &str) -> String {
    let length = line.chars().count();
    if length <= MAX_MESSAGE_CHARS {
        return line.to_owned();
    }
    let half = MAX_MESSAGE_CHARS / 2;
    let start = line.chars().take(half);
    let end = line.chars().skip(length - half);
    start.chain(['…']).chain(end).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_beyond_fifty_are_counted() {
        let mut problems = Problems::of((0..80_000).map(|number| format!("wrong: {number}")));
        problems.extend((0..60).map(|number| format!("worse: {number}")));
        let lines = problems.into_lines();
        assert_eq!(lines.len(), MAX_PROBLEMS + 1);
        assert_eq!(
            (lines[0].as_str(), lines[50].as_str()),
            ("wrong: 0", "and 80010 more")
        );
        assert_eq!(Problems::of(["one"]).into_lines(), ["one"]);
    }

    #[test]
    fn long_message_keeps_start_and_end() {
        let line = format!("cannot use {}; fix it", "é".repeat(1 << 20));
        let lines = Problems::of([line]).into_lines();
        assert!(lines[0].starts_with("cannot use é") && lines[0].ends_with("é; fix it"));
        assert_eq!(lines[0].chars().count(), MAX_MESSAGE_CHARS + 1);
    }
}
