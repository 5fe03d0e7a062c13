//! Limits the number and length of reported errors, regardless of the content of a ConfigMap.

/// The maximum number of errors reported for one configuration change.
///
/// Rationale: the errors are stored in the log, API responses and the history, and users fix only a few at a time.
/// At the limit: a final line counts the remaining errors.
pub const MOST: usize = 50;

/// The maximum length of a configuration error message, in characters.
///
/// Rationale: this fits an object, a key, a cause and a fix, but a quoted key or value can be as long as a document.
/// At the limit: kubesup omits the middle of the message.
const LONGEST: usize = 1_000;

/// A limited list of one-line error messages, with a count of the omitted errors.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Problems {
    told: Vec<String>,
    more: usize,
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
            if self.told.len() < MOST {
                self.told.push(short(&error.to_string()));
            } else {
                self.more += 1;
            }
        }
    }

    /// Adds the errors from another list.
    pub fn append(&mut self, other: Problems) {
        self.extend(other.told);
        self.more += other.more;
    }

    /// Returns whether the list has no errors.
    pub fn is_empty(&self) -> bool {
        self.told.is_empty()
    }

    /// Returns the messages, followed by a count of any omitted errors.
    pub fn into_lines(self) -> Vec<String> {
        let rest = (self.more > 0).then(|| format!("and {} more", self.more));
        self.told.into_iter().chain(rest).collect()
    }
}

/// Removes the middle of an overlong message. The location and the cause are usually at the ends.
pub fn short(line: &str) -> String {
    let length = line.chars().count();
    if length <= LONGEST {
        return line.to_owned();
    }
    let half = LONGEST / 2;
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
        problems.append(Problems::of(
            (0..60).map(|number| format!("worse: {number}")),
        ));
        let lines = problems.into_lines();
        assert_eq!(lines.len(), MOST + 1);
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
        assert_eq!(lines[0].chars().count(), LONGEST + 1);
    }
}
