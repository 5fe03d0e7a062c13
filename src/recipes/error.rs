//! Defines the error in a recipe file.

/// A mistake in a recipe, with its location.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid recipe {file}{}: {cause}", line.map_or_default(|line| format!(":{line}")))]
pub struct RecipeError {
    /// The path of the file, or the name of a built-in recipe.
    pub file: String,
    /// The 1-based line, unless the mistake is a missing key.
    pub line: Option<usize>,
    /// The key, if any, and the reason.
    pub cause: String,
}

impl RecipeError {
    pub(crate) fn from_yaml(file: &str, error: &serde_yaml::Error) -> RecipeError {
        let mut cause = error.to_string();
        let location = error.location();
        if let Some(at) = &location {
            let position = format!(" at line {} column {}", at.line(), at.column());
            cause = cause.replacen(&position, "", 1);
        }
        RecipeError {
            file: file.to_owned(),
            line: location.map(|at| at.line()),
            cause: cause.replacen("unknown field", "unknown key", 1),
        }
    }

    /// Returns an error for a top-level key of the recipe `text`.
    pub(crate) fn at_key(file: &str, text: &str, key: &str, reason: &str) -> RecipeError {
        let index = text.lines().position(|line| {
            line.split_once(':')
                .is_some_and(|(name, _)| name.trim_end().trim_matches(['"', '\'']) == key)
        });
        RecipeError {
            file: file.to_owned(),
            line: index.map(|index| index + 1),
            cause: format!("{key}: {reason}"),
        }
    }
}
