//! Compiles the regular expressions in settings.

use regex::bytes::{Regex, RegexBuilder};

use crate::printable;

/// The maximum size of a compiled expression, in bytes.
///
/// Rationale: the patterns of the recipes need much less.
/// At the limit: the setting is invalid.
const MAX_COMPILED_BYTES: usize = 2 << 20;

/// A regular expression that matches bytes, because a program's files and output need not be UTF-8.
#[derive(Debug, Clone)]
pub struct LinePattern(Regex);

impl LinePattern {
    /// Compiles an expression in which `^` and `$` match at the start and the end of each line.
    ///
    /// An expression that matches an empty line is an error, because it would match almost every text.
    pub fn parse(text: &str) -> Result<LinePattern, String> {
        // `Debug` would double each backslash.
        let invalid = |cause: &str| {
            format!(
                "invalid regular expression \"{}\": {cause}",
                printable::line(text)
            )
        };
        let regex = RegexBuilder::new(text)
            .unicode(false)
            .multi_line(true)
            .size_limit(MAX_COMPILED_BYTES)
            .build()
            .map_err(|error| {
                // A syntax error draws the expression, and has its cause on the last line.
                let message = error.to_string();
                let cause = message.lines().last().unwrap_or_default();
                invalid(cause.trim_start_matches("error: "))
            })?;
        if regex.is_match(b"") {
            return Err(invalid("it matches an empty line"));
        }
        Ok(LinePattern(regex))
    }

    /// Returns the expression's source.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Returns whether the expression matches a part of the line.
    pub fn is_match(&self, line: &[u8]) -> bool {
        self.0.is_match(line)
    }

    pub(crate) fn regex(&self) -> &Regex {
        &self.0
    }
}

impl PartialEq for LinePattern {
    fn eq(&self, other: &LinePattern) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for LinePattern {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_lines_that_are_not_utf8() {
        let pattern = LinePattern::parse(r"^\d+: Error.+$").expect("a pattern");
        assert!(pattern.is_match(b"17: Error in caf\xe9"));
        assert!(!pattern.is_match(b"17: New client 17: Error x"));
    }

    #[test]
    fn error_names_expression_and_cause_on_one_line() {
        for (text, cause) in [
            (r"(\d", "unclosed group"),
            ("a(?=b)", "look-around"),
            ("error|", "it matches an empty line"),
            ("(a{999}){999}", "size limit"),
        ] {
            let error = LinePattern::parse(text).expect_err(text);
            assert!(error.contains(text) && error.contains(cause), "{error}");
            assert!(!error.contains('\n'), "{error}");
        }
    }
}
