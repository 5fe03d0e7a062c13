//! Parses the command syntax that the `check` setting and all `exec:` values share.

/// The reason why a command is invalid. The message omits the command, which can contain a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The text starts with `[`, but is not a JSON array of strings.
    #[error("expected a JSON array of strings, because the command starts with [")]
    InvalidJson,
    /// A quote or an escape sequence is incomplete.
    #[error("expected a closing quote, or a character after the last backslash")]
    Incomplete,
    /// The first word is missing or empty.
    #[error("missing command: expected a program and optional arguments")]
    MissingProgram,
}

/// Splits a command into the program and its arguments.
///
/// The text is a JSON array of strings, or words with the quoting rules of a POSIX shell. Nothing is expanded.
pub fn parse(text: &str) -> Result<Vec<String>, CommandError> {
    let words: Vec<String> = if text.trim_start().starts_with('[') {
        serde_json::from_str(text).map_err(|_| CommandError::InvalidJson)?
    } else {
        shlex::split(text).ok_or(CommandError::Incomplete)?
    };
    if words.first().is_none_or(String::is_empty) {
        return Err(CommandError::MissingProgram);
    }
    Ok(words)
}

/// Expands `$(NAME)` as the kubelet does. `$$` becomes `$`, and an unknown reference stays unchanged.
pub fn expand<'a>(word: &str, variable: impl Fn(&str) -> Option<&'a str>) -> String {
    let mut expanded = String::new();
    let mut rest = word;
    while let Some((before, after)) = rest.split_once('$') {
        expanded.push_str(before);
        let reference = after.strip_prefix('(').and_then(|it| it.split_once(')'));
        if let Some((name, tail)) = reference
            && let Some(value) = variable(name)
        {
            expanded.push_str(value);
            rest = tail;
        } else {
            expanded.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
        }
    }
    expanded + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_json_give_same_words() {
        for text in [
            "sh -c 'a && $b'",
            r#" sh  -c "a && $b" "#,
            r"sh -c a\ &&\ $b",
            r#" ["sh", "-c", "a && $b"] "#,
        ] {
            assert_eq!(parse(text).expect(text), ["sh", "-c", "a && $b"]);
        }
    }

    #[test]
    fn rejects_incomplete_or_empty_command() {
        for (text, error) in [
            ("sh -c 'a", CommandError::Incomplete),
            ("a\\", CommandError::Incomplete),
            ("[sh, -c]", CommandError::InvalidJson),
            ("[1]", CommandError::InvalidJson),
            (" ", CommandError::MissingProgram),
            ("'' a", CommandError::MissingProgram),
            ("[]", CommandError::MissingProgram),
        ] {
            assert_eq!(parse(text), Err(error), "{text}");
        }
    }
}
