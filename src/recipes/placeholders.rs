//! Replaces `{{file}}`, `{{name}}` and `{{port}}` in the values of a recipe.

const FILE: &str = "{{file}}";
const NAME: &str = "{{name}}";
const PORT: &str = "{{port}}";

/// The values of the placeholders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Placeholders {
    /// The path of the main file in the container.
    pub file: String,
    /// The name of the main file in the project.
    pub name: String,
    /// The program's first TCP port. If it is unknown, the placeholder remains.
    pub port: Option<u16>,
}

impl Placeholders {
    /// Replaces each placeholder as plain text.
    pub fn expand(&self, text: &str) -> String {
        let text = text.replace(FILE, &self.file).replace(NAME, &self.name);
        let port = self.port.map_or(PORT.to_owned(), |port| port.to_string());
        text.replace(PORT, &port)
    }

    /// Returns whether the text needs a port.
    pub fn needs_port(text: &str) -> bool {
        text.contains(PORT)
    }

    /// Returns whether the text needs the path of the main file.
    pub fn needs_file(text: &str) -> bool {
        text.contains(FILE)
    }

    /// Returns the first `{{word}}` that is not a placeholder. A program can have other syntax, such as `{{.Name}}`.
    pub(crate) fn unknown(text: &str) -> Option<String> {
        let words = text.split("{{").skip(1);
        words
            .filter_map(|rest| Some(rest.split_once("}}")?.0))
            .filter(|word| word.chars().all(|c| c.is_ascii_alphabetic() || c == ' '))
            .map(|word| ["{{", word, "}}"].concat())
            .find(|found| ![FILE, NAME, PORT].contains(&found.as_str()))
    }
}
