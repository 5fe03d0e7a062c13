//! Parses a TOML, YAML or JSON document into a table, and reports the position of any error.
//!
//! No input causes a stack overflow or a panic.

use kubesup_settings::private;
use serde::de::DeserializeSeed;
use serde_json::{Map, Value};

use super::depth::{MAX_OPEN, too_deep, too_many_brackets};
use super::locate::{KeyMode, Walk};
use super::node::{Budget, MAX_DEPTH, Node, ParseMode, unsupported_number};
use super::raw_scalars::{self, RawScalars};
use super::{Position, integer, size};

/// The format of a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// TOML.
    Toml,
    /// YAML with a single document.
    Yaml,
    /// JSON.
    Json,
}

impl Format {
    /// Returns the format for the file extension of a ConfigMap key, in any letter case, or `None` if the key is not a
    /// document.
    pub fn of(key: &str) -> Option<Format> {
        match key.rsplit_once('.')?.1.to_ascii_lowercase().as_str() {
            "toml" => Some(Format::Toml),
            "yaml" | "yml" => Some(Format::Yaml),
            "json" => Some(Format::Json),
            _ => None,
        }
    }

    /// Returns the display name.
    pub fn name(self) -> &'static str {
        match self {
            Format::Toml => "TOML",
            Format::Yaml => "YAML",
            Format::Json => "JSON",
        }
    }
}

/// An error from parsing a document into a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseError {
    /// The position of the error, if known.
    pub position: Option<Position>,
    /// The error message, on one line.
    pub reason: String,
}

impl ParseError {
    /// Returns the reason, marked as private if it can quote the document.
    pub(crate) fn marked_reason(&self) -> String {
        if self.reason == TAB_INDENT {
            return self.reason.clone();
        }
        private::mark(&self.reason)
    }
}

const TAB_INDENT: &str = "the line is indented with a tab; YAML requires spaces";

/// Parses a document whose top level is a table. An empty or null document yields an empty table.
pub fn parse(format: Format, text: &str) -> Result<Map<String, Value>, ParseError> {
    Parsed::read(format, text)?.into_table()
}

/// A parsed document with its source, which is needed to parse the document again.
#[derive(Debug)]
pub(super) struct Parsed<'t> {
    pub(super) format: Format,
    text: &'t str,
    /// The index of the document in a YAML stream.
    document: usize,
    pub(super) table: Map<String, Value>,
    has_unsupported_number: bool,
}

impl<'t> Parsed<'t> {
    /// Parses a document. YAML numbers that JSON cannot represent become placeholders.
    pub(super) fn read(format: Format, text: &'t str) -> Result<Self, ParseError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let mode = match format {
            Format::Yaml => ParseMode::Yaml,
            Format::Toml | Format::Json => ParseMode::Plain,
        };
        let budget = Budget::new(text.len(), mode);
        let (document, value) = match format {
            Format::Toml => (0, toml(text, Node::root(&budget))?),
            Format::Yaml => only_document(text, &budget)?,
            Format::Json if text.trim().is_empty() => (0, Value::Null),
            Format::Json => (0, json(text, Node::root(&budget))?),
        };
        if format == Format::Json {
            integer::check(text).map_err(|(at, reason)| ParseError {
                position: Some(position(text, at)),
                reason,
            })?;
        }
        let table = |table| Parsed {
            format,
            text,
            document,
            table,
            has_unsupported_number: budget.has_unsupported_number(),
        };
        let kind = match value {
            Value::Object(_) if unsupported_number(&value).is_some() => "a number",
            Value::Object(values) => return Ok(table(values)),
            Value::Null => return Ok(table(Map::new())),
            Value::Array(_) => "a list",
            Value::String(_) => "a string",
            Value::Number(_) => "a number",
            Value::Bool(_) => "a boolean",
        };
        let reason = format!("the document is {kind}; expected a mapping of keys to values");
        Err(ParseError {
            position: None,
            reason,
        })
    }

    /// Resolves number placeholders and returns the table. Fails if JSON cannot represent a number.
    pub(super) fn into_table(mut self) -> Result<Map<String, Value>, ParseError> {
        if self.has_unsupported_number {
            let written = self.written().unwrap_or_default();
            let mut segments = Vec::new();
            if let Err(reason) =
                raw_scalars::resolve_numbers(&mut self.table, &written, &mut segments)
            {
                let position = self.place(&segments);
                return Err(ParseError { position, reason });
            }
        }
        Ok(self.table)
    }

    /// Returns the same structure with each number and boolean replaced by its source text. Returns `None` unless the
    /// format is YAML.
    pub(super) fn written(&self) -> Option<Value> {
        if self.format != Format::Yaml {
            return None;
        }
        let budget = Budget::new(self.text.len(), ParseMode::YamlUnmerged);
        let shape = self.reparse(Node::root(&budget)).ok()?;
        let budget = Budget::new(self.text.len(), ParseMode::Yaml);
        self.reparse(RawScalars::root(&shape, &budget)).ok()
    }

    /// Returns the position of the value at a path of keys and indices.
    pub(super) fn place(&self, segments: &[String]) -> Option<Position> {
        let budget = Budget::new(self.text.len(), ParseMode::Plain);
        let walk = |through| {
            let walk = Walk::new(segments, &budget, through);
            self.reparse(walk).err()?.position
        };
        walk(KeyMode::Keys).or_else(|| walk(KeyMode::MergeKeys))
    }

    fn reparse<S: DeserializeSeed<'t>>(&self, seed: S) -> Result<S::Value, ParseError> {
        match self.format {
            Format::Toml => toml(self.text, seed),
            Format::Json => json(self.text, seed),
            Format::Yaml => {
                let mut documents = serde_yaml::Deserializer::from_str(self.text);
                let document = documents.nth(self.document).ok_or_else(|| ParseError {
                    position: None,
                    reason: "invariant: the document was already parsed".to_owned(),
                })?;
                yaml(document, seed)
            }
        }
    }
}

fn toml<'t, S: DeserializeSeed<'t>>(text: &'t str, seed: S) -> Result<S::Value, ParseError> {
    if let Some(offset) = too_deep(text) {
        let reason = format!("nesting exceeds {MAX_DEPTH} levels; flatten the document");
        return Err(ParseError {
            position: Some(position(text, offset)),
            reason,
        });
    }
    if size::is_large_toml(text) {
        return Err(positioned_error(None, size::TOO_LARGE));
    }
    toml::Deserializer::parse(text)
        .and_then(|deserializer| seed.deserialize(deserializer))
        .map_err(|error| ParseError {
            position: error.span().map(|span| position(text, span.start)),
            reason: join_lines(error.message()),
        })
}

fn json<'t, S: DeserializeSeed<'t>>(text: &'t str, seed: S) -> Result<S::Value, ParseError> {
    let mut deserializer = serde_json::Deserializer::from_str(text);
    seed.deserialize(&mut deserializer)
        .and_then(|value| deserializer.end().map(|()| value))
        .map_err(|error| positioned_error(Some((error.line(), error.column())), &error.to_string()))
}

fn yaml<'t, S: DeserializeSeed<'t>>(
    document: serde_yaml::Deserializer<'t>,
    seed: S,
) -> Result<S::Value, ParseError> {
    seed.deserialize(document).map_err(|error| {
        let place = error.location().map(|at| (at.line(), at.column()));
        positioned_error(place, &error.to_string())
    })
}

/// Returns the index and value of the only non-empty document in a YAML stream.
fn only_document(text: &str, budget: &Budget) -> Result<(usize, Value), ParseError> {
    if let Some(offset) = too_many_brackets(text) {
        let reason = format!("more than {MAX_OPEN} brackets are open; flatten the document");
        return Err(ParseError {
            position: Some(position(text, offset)),
            reason,
        });
    }
    if size::is_large_yaml(text) {
        return Err(positioned_error(None, size::TOO_LARGE));
    }
    let mut only = (0, Value::Null);
    for (number, document) in serde_yaml::Deserializer::from_str(text).enumerate() {
        let value =
            yaml(document, Node::root(budget)).map_err(|error| explain_tab_indent(text, error))?;
        if value.is_null() {
            continue;
        }
        if !only.1.is_null() {
            return Err(ParseError {
                position: None,
                reason:
                    "found more than one document separated by `---`; put each document in its own key"
                        .to_owned(),
            });
        }
        only = (number, value);
    }
    Ok(only)
}

/// Replaces the parser's obscure message if the line of the error is indented with a tab.
fn explain_tab_indent(text: &str, error: ParseError) -> ParseError {
    let line = error.position.map_or(0, |position| position.line);
    let line = line
        .checked_sub(1)
        .and_then(|index| text.lines().nth(index));
    let indent = line.and_then(|line| line.split(|c: char| !c.is_whitespace()).next());
    if !indent.is_some_and(|indent| indent.contains('\t')) {
        return error;
    }
    let reason = TAB_INDENT.to_owned();
    ParseError { reason, ..error }
}

/// Builds an error and removes the duplicate position from its message. Column 0 is the preceding newline and becomes
/// 1.
fn positioned_error(place: Option<(usize, usize)>, message: &str) -> ParseError {
    let Some((line, column)) = place.filter(|(line, _)| *line > 0) else {
        return ParseError {
            position: None,
            reason: join_lines(message),
        };
    };
    let reason = join_lines(message).replacen(&format!(" at line {line} column {column}"), "", 1);
    ParseError {
        position: Some(Position {
            line,
            column: column.max(1),
        }),
        reason,
    }
}

fn join_lines(message: &str) -> String {
    message
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect::<Vec<_>>()
        .join("; ")
}

fn position(text: &str, offset: usize) -> Position {
    let before = text.get(..offset).unwrap_or(text);
    let line_start = before.rfind('\n').map_or(0, |at| at + 1);
    Position {
        line: before.matches('\n').count() + 1,
        column: before.get(line_start..).unwrap_or_default().chars().count() + 1,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn ok(format: Format, text: &str) -> Value {
        Value::Object(parse(format, text).unwrap_or_else(|error| panic!("{error:?}")))
    }

    #[test]
    fn all_formats_yield_same_table() {
        let expected = json!({"server": {"port": 80, "ratio": 1.0, "tags": ["a"], "on": true}});
        let toml = "[server]\nport = 80\nratio = 1.0\ntags = ['a']\non = true";
        let yaml = "server:\n  port: 80\n  ratio: 1.0\n  tags: [a]\n  on: true";
        for (format, text) in [
            (Format::Toml, toml),
            (Format::Yaml, yaml),
            (Format::Json, &expected.to_string()),
        ] {
            assert_eq!(
                ok(format, text).to_string(),
                expected.to_string(),
                "{format:?}"
            );
        }
    }

    #[test]
    fn empty_and_null_documents_yield_empty_tables() {
        for (format, text) in [
            (Format::Toml, ""),
            (Format::Toml, "\u{feff}# only a comment\n"),
            (Format::Yaml, ""),
            (Format::Yaml, "# only a comment\n"),
            (Format::Yaml, "---\n...\n"),
            (Format::Yaml, "~"),
            (Format::Yaml, "---\n---\n# nothing\n"),
            (Format::Json, "null"),
            (Format::Json, ""),
            (Format::Json, "\u{feff} \r\n"),
            (Format::Json, "\u{feff}{}"),
        ] {
            assert_eq!(parse(format, text), Ok(Map::new()), "{format:?} {text:?}");
        }
    }

    #[test]
    fn toml_datetimes_become_single_key_objects() {
        assert_eq!(
            ok(Format::Toml, "at = 1979-05-27T07:32:00Z\nl = [1979-05-27]"),
            json!({"at": {super::super::DATETIME: "1979-05-27T07:32:00Z"}, "l": [{super::super::DATETIME: "1979-05-27"}]})
        );
    }

    #[test]
    fn accepts_only_single_mapping_document() {
        for (format, text, part) in [
            (Format::Yaml, "- a", "a list"),
            (Format::Json, "5", "a number"),
            (Format::Json, "{} x", "trailing characters"),
            (Format::Yaml, "a: 1\n---\nb: 1", "more than one document"),
            (Format::Yaml, "a: 1\n---\n- b", "more than one document"),
            (Format::Yaml, "a: *nowhere", "unknown anchor"),
            (Format::Json, r#"{"a": 1, "a": 2}"#, "duplicate key"),
        ] {
            let error = parse(format, text).unwrap_err();
            assert!(error.reason.contains(part), "{text}: {error:?}");
        }
    }

    #[test]
    fn invalid_value_error_has_position() {
        let error = parse(Format::Toml, "'é' = 1\n  x = nan\n").unwrap_err();
        assert_eq!(error.position, Some(Position { line: 2, column: 7 }));
        let error = parse(Format::Yaml, "a:\n  b: .nan").unwrap_err();
        assert_eq!(error.position.map(|at| at.line), Some(2));
        let error = parse(Format::Json, "{\n \"a\": trux\n}").unwrap_err();
        assert_eq!(error.position.map(|at| at.line), Some(2));
        assert!(!error.reason.contains("line"), "{error:?}");
    }

    fn deep(levels: usize) -> Vec<(Format, String)> {
        let dotted = |n: usize| vec!["a"; n].join(".");
        let braces = |n: usize| format!("a = {}1{}", "{a = ".repeat(n), "}".repeat(n));
        let product = format!(
            "a = {}1{}",
            format!("{{{} = ", dotted(70)).repeat(levels / 70 + 1),
            "}".repeat(levels / 70 + 1)
        );
        vec![
            (
                Format::Toml,
                format!("a = {}{}", "[".repeat(levels), "]".repeat(levels)),
            ),
            (Format::Toml, format!("a = {}", "[".repeat(levels))),
            (Format::Toml, format!("a = {}", "[ } ".repeat(levels))),
            (Format::Toml, braces(levels)),
            (Format::Toml, format!("{} = 1", dotted(levels))),
            (Format::Toml, format!("[{}]", dotted(levels))),
            (Format::Toml, format!("[[{}]]", dotted(levels))),
            (
                Format::Toml,
                format!("[{}]\n{} = 1", dotted(40), dotted(levels.min(40))),
            ),
            (Format::Toml, product),
            (
                Format::Yaml,
                format!("a: {}{}", "[".repeat(levels), "]".repeat(levels)),
            ),
            (Format::Yaml, format!("a: {}", "{a: ".repeat(levels))),
            (Format::Yaml, format!("a:\n{}x", "- ".repeat(levels))),
            (
                Format::Json,
                format!("{{\"a\":{}{}}}", "[".repeat(levels), "]".repeat(levels)),
            ),
            (
                Format::Json,
                format!("{}1{}", "{\"a\":".repeat(levels), "}".repeat(levels)),
            ),
        ]
    }

    #[test]
    fn deep_nesting_fails_without_stack_overflow() {
        for levels in [66, 10_000, 200_000] {
            for (format, text) in deep(levels) {
                let start: String = text.chars().take(40).collect();
                assert!(parse(format, &text).is_err(), "{format:?} {start}");
            }
        }
    }

    #[test]
    fn accepts_sixty_levels_of_nesting() {
        for (format, text) in [
            (
                Format::Toml,
                format!("a = {}1.5{}", "[".repeat(60), "]".repeat(60)),
            ),
            (
                Format::Toml,
                format!("[a]\n{} = 1\n[b]\nx = 1.5", vec!["a"; 58].join(".")),
            ),
            (Format::Toml, format!("x = [\n{}]", "1.5,\n".repeat(1000))),
            (
                Format::Toml,
                format!("x = \"{0}\" # {0}\ny = '''{0}'''\n", "[".repeat(100)),
            ),
            (Format::Toml, "[[t.a.b]]\nx.y = '['\n".repeat(1000)),
            (
                Format::Yaml,
                format!("a: {}{}", "[".repeat(60), "]".repeat(60)),
            ),
            (Format::Yaml, format!("a: |\n  {}", "[".repeat(900))),
            (
                Format::Json,
                format!("{{\"a\":{}{}}}", "[".repeat(60), "]".repeat(60)),
            ),
        ] {
            assert!(
                parse(format, &text).is_ok(),
                "{format:?} {text}: {:?}",
                parse(format, &text)
            );
        }
    }

    #[test]
    fn alias_bombs_exhaust_budget() {
        let mut laughs = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for i in 1..10 {
            let below = format!("*a{},", i - 1).repeat(10);
            laughs = format!("{laughs}a{i}: &a{i} [{below}]\n");
        }
        let flat = format!(
            "a: &a [{}]\nb: [{}]",
            "x,".repeat(10_000),
            "*a,".repeat(10_000)
        );
        let long = format!(
            "a: &a {}\nb: [{}]",
            "x".repeat(100_000),
            "*a,".repeat(10_000)
        );
        let itself = "a: &a [*a]".to_owned();
        for text in [laughs, flat, long, itself] {
            assert!(parse(Format::Yaml, &text).is_err());
        }
        assert!(parse(Format::Yaml, "a: &a [1, 2]\nb: [*a, *a]").is_ok());
    }

    #[test]
    fn large_document_without_aliases_stays_within_budget() {
        let numbers: Vec<_> = (0..20_000).map(|i| i.to_string()).collect();
        let text = format!("{{{}}}", numbers.join(","));
        assert_eq!(parse(Format::Yaml, &text).unwrap().len(), 20_000);
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text in r"([\[\]{}=.,:'&*a1 \n#|>!~-]|<<|---|\PC){0,200}") {
            for format in [Format::Toml, Format::Yaml, Format::Json] {
                let _ = parse(format, &text);
            }
        }

        #[test]
        fn json_round_trips(keys in proptest::collection::btree_map("\\PC{0,8}", -5..5i64, 0..6)) {
            let value = json!({"a": keys});
            prop_assert_eq!(ok(Format::Json, &value.to_string()), value);
        }
    }
}
