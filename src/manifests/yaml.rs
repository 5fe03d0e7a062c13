//! Parses the YAML or JSON documents of a file into the values that kubectl would send, and writes them back.
//!
//! serde-saphyr parses the YAML, and `ambiguity` first rejects the input that kubectl would read differently.
//! `tests/library/kubectl.rs` compares the results with those of kubectl.

mod diff;
mod edit;
mod editor;
mod scalar;
mod style;
mod tree;

use std::borrow::Cow;
use std::{mem, slice};

use serde_json::{Map, Value};
use serde_saphyr::{MergeKeyPolicy, MessageFormatter as _, Options, UserMessageFormatter};

pub use self::edit::edit;
pub use self::scalar::{block, scalar};
use super::ambiguity::{self, Ambiguity, MERGE_KEY};

/// The maximum nesting depth of lists and maps in a YAML document.
///
/// Parsing is recursive. The deepest API objects, custom resource schemas, have up to about 60 levels.
const MAX_DEPTH: usize = 100;

/// The size that aliases may add to a small file, in bytes and in parser events.
///
/// Without aliases, a file has at most about two events for each byte. At the limit, the file is invalid.
const ALIAS_ALLOWANCE: usize = 256 * 1024;

/// The reason why a file cannot be parsed or edited. The message never contains a value, which may belong to a Secret.
#[derive(Debug, thiserror::Error)]
pub enum SyntaxError {
    /// The file is not UTF-8.
    #[error("invalid UTF-8; save the file as UTF-8")]
    Encoding,
    /// kubectl would read the input differently.
    #[error("{ambiguity}")]
    Ambiguous {
        /// The 1-based line number.
        line: usize,
        /// The construct.
        ambiguity: Ambiguity,
    },
    /// The value of a merge key has an invalid type.
    #[error("invalid value for the key <<: expected a map or a list of maps")]
    Merge,
    /// The edited text would not read back as the requested values.
    #[error("cannot write the changed values as YAML; edit the file manually")]
    Unwritable,
    /// The YAML library rejected the input.
    #[error("{}", describe(.0))]
    Yaml(Box<serde_saphyr::Error>),
}

impl SyntaxError {
    /// Returns the 1-based line number, if known.
    pub fn line(&self) -> Option<usize> {
        match self {
            SyntaxError::Encoding | SyntaxError::Merge | SyntaxError::Unwritable => None,
            SyntaxError::Ambiguous { line, .. } => Some(*line),
            SyntaxError::Yaml(error) => error.location()?.line().try_into().ok(),
        }
    }
}

/// Formats a value as a YAML document that kubectl reads as the same value.
pub fn write(value: &Value) -> String {
    let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
    match serde_saphyr::to_string_with_options(value, options) {
        Ok(text) if read(text.as_bytes()).is_ok_and(|read| read == slice::from_ref(value)) => text,
        // The library leaves a few strings unquoted that YAML 1.1 converts. JSON is YAML with every string in quotes.
        _ => format!("{value:#}\n"),
    }
}

/// Formats a value on one line, for use inside or outside brackets.
pub fn flow(value: &Value) -> String {
    style::flow(None, value)
}

fn describe(error: &serde_saphyr::Error) -> String {
    match error {
        // This is the only message for an untyped value that would quote the value.
        serde_saphyr::Error::NonFiniteFloat { .. } => {
            "the number is out of range; put it in quotes".to_owned()
        }
        _ => UserMessageFormatter
            .format_message(error)
            .replace('\n', " "),
    }
}

/// Parses concatenated JSON objects, or YAML documents separated by `---`. Omits empty documents.
pub fn read(bytes: &[u8]) -> Result<Vec<Value>, SyntaxError> {
    let text = str::from_utf8(bytes).map_err(|_| SyntaxError::Encoding)?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let mut documents = match json(text) {
        Some(documents) => documents,
        None => yaml(text)?,
    };
    documents.iter_mut().for_each(normalize_numbers);
    Ok(documents)
}

/// Returns `None` if the text is not JSON. YAML can also start with a brace.
fn json(text: &str) -> Option<Vec<Value>> {
    if !text.trim_start().starts_with('{') {
        return None;
    }
    let values = serde_json::Deserializer::from_str(text).into_iter();
    values.collect::<Result<_, _>>().ok()
}

fn yaml(text: &str) -> Result<Vec<Value>, SyntaxError> {
    // kubectl terminates the last line, which matters to a block scalar.
    let text = if text.ends_with('\n') {
        Cow::Borrowed(text)
    } else {
        Cow::Owned(format!("{text}\n"))
    };
    if let Some((line, ambiguity)) = ambiguity::find(&text) {
        return Err(SyntaxError::Ambiguous { line, ambiguity });
    }
    let mut documents: Vec<Value> =
        serde_saphyr::from_str_multiple_with_options(&text, options(text.len()))
            .map_err(|error| SyntaxError::Yaml(Box::new(error)))?;
    documents.iter_mut().try_for_each(apply_merge_keys)?;
    Ok(documents)
}

/// Returns the parser's options for a file of this size.
fn options(bytes: usize) -> Options {
    // The default limits are too low for large charts. These limits include the copies that aliases make.
    let limit = 2 * bytes + ALIAS_ALLOWANCE;
    serde_saphyr::options! {
        legacy_octal_numbers: true,
        merge_keys: MergeKeyPolicy::AsOrdinary,
        // A snippet of the file could show a Secret.
        with_snippet: false,
        emit_comments: false,
        budget: serde_saphyr::budget! {
            max_depth: MAX_DEPTH,
            max_documents: limit,
            max_events: limit,
            max_nodes: limit,
            max_total_scalar_bytes: limit,
            enforce_alias_anchor_ratio: false,
        },
    }
}

/// Replaces each merge key with the entries of its maps, of which the first takes precedence.
///
/// In kubectl, merged entries override the entries before the merge key. The library follows the YAML specification, in
/// which they do not.
fn apply_merge_keys(value: &mut Value) -> Result<(), SyntaxError> {
    match value {
        Value::Array(items) => items.iter_mut().try_for_each(apply_merge_keys),
        Value::Object(map) => {
            map.values_mut().try_for_each(apply_merge_keys)?;
            if !map.contains_key(MERGE_KEY) {
                return Ok(());
            }
            for (key, value) in mem::take(map) {
                if key == MERGE_KEY {
                    merge(map, value)?;
                } else {
                    map.insert(key, value);
                }
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn merge(map: &mut Map<String, Value>, value: Value) -> Result<(), SyntaxError> {
    let sources = match value {
        Value::Array(sources) => sources,
        source => vec![source],
    };
    for source in sources.into_iter().rev() {
        let Value::Object(entries) = source else {
            return Err(SyntaxError::Merge);
        };
        map.extend(entries);
    }
    Ok(())
}

/// Converts each whole number that fits to an `i64`, and any other number to an `f64`, as kubectl does.
///
/// For example, `30.0` and `1e3` are valid in an integer field.
fn normalize_numbers(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(normalize_numbers),
        Value::Object(map) => map.values_mut().for_each(normalize_numbers),
        Value::Number(number) if !number.is_i64() => {
            let float = number.as_f64().unwrap_or_default();
            *value = match float.to_string().parse::<i64>() {
                Ok(integer) => integer.into(),
                Err(_) => float.into(),
            };
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn values(text: &str) -> Vec<Value> {
        read(text.as_bytes()).expect(text)
    }

    /// Returns whether the text is valid. The nesting limit assumes the stack of a main thread, not of a test thread.
    fn is_valid(text: String) -> bool {
        let thread = std::thread::Builder::new().stack_size(8 << 20);
        let thread = thread.spawn(move || read(text.as_bytes()).is_ok());
        thread.expect("a thread").join().expect("a result")
    }

    #[test]
    fn reads_all_documents_that_are_not_empty() {
        let two = [json!({"a": 1}), json!({"b": 2})];
        for text in [
            "a: 1\n---\nb: 2",
            "---\na: 1\n--- # next\n---\n# nothing\n---\nb: 2\n---\n",
            "a: 1\n...\n---\nb: 2\n...\n",
            "\u{feff}a: 1\r\n---\r\nb: 2\r\n",
            "{\"a\": 1}{\"b\": 2}",
            "{\"a\": 1}\n\n{\"b\": 2}\n",
            "{\"a\": 1}\n---\n{\"b\": 2}\n",
            "{\"a\": 1}\n---\nb: 2\n",
            "{a: 1}\n---\n{b: 2,}\n",
        ] {
            assert_eq!(values(text), two, "{text}");
        }
    }

    #[test]
    fn reads_scalars_as_yaml_1_1() {
        assert_eq!(
            values("[yes, Off, ~, 0644, 0x1f, 30.0, 1e3, 0.5, 2001-12-14, v1_2, '0644', +Inf]"),
            [json!([
                true,
                false,
                null,
                420,
                31,
                30,
                1000,
                0.5,
                "2001-12-14",
                "v1_2",
                "0644",
                "+Inf"
            ])]
        );
    }

    #[test]
    fn json_surrogate_pair_is_one_character() {
        assert_eq!(values(r#"{"a": "\ud83d\ude00"}"#), [json!({"a": "😀"})]);
    }

    #[test]
    fn merge_keys_override_earlier_keys() {
        let base = "p: &p {a: 1, b: 2}\nq: &q {b: 8, c: 9}\n";
        for (map, expected) in [
            ("{<<: *p, b: 3}", json!({"a": 1, "b": 3})),
            ("{b: 3, <<: *p}", json!({"a": 1, "b": 2})),
            ("{<<: [*p, *q]}", json!({"a": 1, "b": 2, "c": 9})),
            ("{<<: {<<: *p, a: 5}}", json!({"a": 5, "b": 2})),
        ] {
            let documents = values(&format!("{base}m: {map}\n"));
            assert_eq!(documents[0]["m"], expected, "{map}");
        }
    }

    #[test]
    fn errors_have_line_and_omit_values() {
        for (text, line, part) in [
            ("a: hunter2\n---\nb: [\n", Some(3), "unclosed bracket"),
            ("a: 1\n---\nb: hunter2\nb: hunter2\n", Some(4), "key `b`"),
            ("{\"a\": 1,\n \"b\": \"hunter2\"\n \"c\": 3}", Some(3), ""),
            ("a: 1\nb: 2e999\n", Some(2), "out of range"),
            ("a: 1\nb: *hunter2\n", Some(2), "unknown"),
            ("a: 1\nb: !hunter2\n", Some(2), "tags"),
            ("a: 1\nb: \"hunter2\\q\"\n", Some(2), "escape"),
            ("a: 1\n~: hunter2\n", Some(2), "null"),
            ("a: 1\n[hunter2]: 2\n", Some(2), "expected string"),
            ("a: &a [*a]\n", Some(1), "Recursive"),
            ("a: 1\n<<: hunter2\n", None, "expected a map"),
        ] {
            let error = read(text.as_bytes()).expect_err(text);
            let message = error.to_string();
            assert_eq!(error.line(), line, "{text:?}: {message}");
            assert!(message.contains(part), "{text:?}: {message}");
            assert!(
                !message.contains("hunter2") && !message.contains("2e999"),
                "{message}"
            );
        }
    }

    #[test]
    fn rejects_utf_16() {
        let units = "\u{feff}a: 1\n".encode_utf16();
        let bytes: Vec<u8> = units.flat_map(u16::to_le_bytes).collect();
        assert!(matches!(read(&bytes), Err(SyntaxError::Encoding)));
        assert!(read(&bytes[2..]).is_err());
    }

    #[test]
    fn reads_more_than_library_allows_by_default() {
        assert_eq!(values(&"a: 1\n---\n".repeat(2_000)).len(), 2_000);
        values(&format!("a: &a x\nb: [{}]", "*a,".repeat(1_000)));
        values(&format!("[{}]", "x,".repeat(260_000)));
        assert!(is_valid(format!("{}x", "- ".repeat(MAX_DEPTH))));
    }

    #[test]
    fn rejects_nesting_and_alias_bombs() {
        let (open, close) = ("[".repeat(60), "]".repeat(60));
        let aliases = "*a,".repeat(10_000);
        for text in [
            "[".repeat(500_000),
            "{a: ".repeat(500_000),
            format!("a:\n{}x", "- ".repeat(500_000)),
            "{\"a\":".repeat(500_000),
            format!("{{\"a\":{}{}}}", "[".repeat(50_000), "]".repeat(50_000)),
            format!("a: &a {open}{close}\nb: {open}*a{close}\n"),
            format!("a: &a [{}]\nb: [{aliases}]\n", "[],".repeat(10_000)),
            format!("a: &a {}\nb: [{aliases}]\n", "x".repeat(10_000)),
        ] {
            assert!(!is_valid(text.clone()), "{}", &text[..20]);
        }
    }
}
