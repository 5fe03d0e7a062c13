//! Owns how many problems are told at a time, and how long each may be: whoever edits a ConfigMap decides neither. Never decides
//! what is a problem.

/// Problems that are told of one change, one line each.
///
/// Limit: more than anybody mends at a time; they are in the log, in answers and in the history.
/// At it: the rest is counted in one line more.
pub const MOST: usize = 50;

/// Characters of one problem's line.
///
/// Limit: an object, a key, a reason and what to do; keys and values that are quoted may be as long as a document.
/// At it: its middle is left out.
const LONGEST: usize = 1_000;

/// Problems, one line each: the first ones, and how many more there are.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Problems {
    told: Vec<String>,
    more: usize,
}

impl Problems {
    /// These.
    pub fn of<E: ToString>(errors: impl IntoIterator<Item = E>) -> Problems {
        let mut problems = Problems::default();
        problems.extend(errors);
        problems
    }

    /// Adds them; what is too much is counted and not made into a text.
    pub fn extend<E: ToString>(&mut self, errors: impl IntoIterator<Item = E>) {
        for error in errors {
            if self.told.len() < MOST {
                self.told.push(short(&error.to_string()));
            } else {
                self.more += 1;
            }
        }
    }

    /// Adds those of another part.
    pub fn append(&mut self, other: Problems) {
        self.extend(other.told);
        self.more += other.more;
    }

    /// There is none.
    pub fn is_empty(&self) -> bool {
        self.told.is_empty()
    }

    /// One line each, and one that counts the rest.
    pub fn into_lines(self) -> Vec<String> {
        let rest = (self.more > 0).then(|| format!("and {} more", self.more));
        self.told.into_iter().chain(rest).collect()
    }
}

/// The line, with its middle left out when it is too long: what is wrong and where stands at its ends.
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
    fn fifty_are_told_and_the_rest_is_counted() {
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
    fn a_long_line_keeps_its_ends() {
        let line = format!("cannot use {}; mend it", "é".repeat(1 << 20));
        let lines = Problems::of([line]).into_lines();
        assert!(lines[0].starts_with("cannot use é") && lines[0].ends_with("é; mend it"));
        assert_eq!(lines[0].chars().count(), LONGEST + 1);
    }
}
