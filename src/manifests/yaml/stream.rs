//! Decodes a file and splits it into documents as kubectl does: concatenated JSON values, or YAML separated by `---`
//! lines.

use std::borrow::Cow;

use serde::de::IgnoredAny;

use super::{Data, Node, YamlError, compose, json};

/// The documents and errors of a file.
#[derive(Debug, Default, PartialEq)]
pub struct Documents {
    /// The valid, non-empty documents.
    pub nodes: Vec<Node>,
    /// The errors of the invalid documents.
    pub errors: Vec<YamlError>,
}

/// Parses a whole file.
pub fn read(bytes: &[u8]) -> Documents {
    let mut documents = Documents::default();
    match decoded(bytes) {
        Ok(text) => {
            // Normalize line endings.
            let text = if text.contains("\r\n") {
                Cow::Owned(text.replace("\r\n", "\n"))
            } else {
                text
            };
            if text.trim_start().starts_with('{') {
                documents.json(&text);
            } else {
                documents.yaml(&text, 1);
            }
        }
        Err(reason) => documents.errors.push(YamlError {
            line: 1,
            reason: reason.to_owned(),
        }),
    }
    documents
}

/// Decodes the file and strips the byte order mark. Replaces invalid sequences, as kubectl does.
fn decoded(bytes: &[u8]) -> Result<Cow<'_, str>, &'static str> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (units, _) = bytes.as_chunks();
        String::from_utf16_lossy(&units.iter().copied().map(unit).collect::<Vec<_>>())
    };
    match bytes {
        [0xFE, 0xFF, rest @ ..] => Ok(utf16(rest, u16::from_be_bytes).into()),
        [0xFF, 0xFE, rest @ ..] => Ok(utf16(rest, u16::from_le_bytes).into()),
        [0, _, ..] | [_, 0, ..] => {
            Err("cannot decode UTF-16 without a byte order mark; save the file as UTF-8")
        }
        [0xEF, 0xBB, 0xBF, rest @ ..] => Ok(String::from_utf8_lossy(rest)),
        _ => Ok(String::from_utf8_lossy(bytes)),
    }
}

impl Documents {
    /// Parses concatenated JSON values. If the first or second value is invalid, parses the rest as YAML, which can
    /// also start with a brace.
    fn json(&mut self, text: &str) {
        let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
        let (mut from, mut line) = (0, 1);
        loop {
            let error = match values.next() {
                None => return,
                Some(Ok(_)) => {
                    let value = text.get(from..values.byte_offset()).unwrap_or_default();
                    match json::tree(value, line) {
                        Ok(node) => self.nodes.push(node),
                        Err(parse_error) => self.errors.push(parse_error),
                    }
                    line += lines(value);
                    from = values.byte_offset();
                    continue;
                }
                Some(Err(error)) => error,
            };
            let parse_error = YamlError {
                line: error.line(),
                reason: error.to_string(),
            };
            if self.nodes.len() + self.errors.len() > 1 {
                self.errors.push(parse_error);
                return;
            }
            let rest = text.get(from..).unwrap_or_default();
            let first_yaml_error = self.errors.len();
            self.yaml(rest, line);
            // Report the error from the parser that read further.
            if let Some(other) = self.errors.get_mut(first_yaml_error)
                && other.line <= parse_error.line
            {
                *other = parse_error;
            }
            return;
        }
    }

    /// Parses documents separated by lines that start with `---`. `first` is the number of the first line.
    fn yaml(&mut self, text: &str, first: usize) {
        let (mut from, mut start_line) = (0, first);
        let (mut at, mut number) = (0, first);
        for line in text.split_inclusive('\n') {
            if let Some(rest) = line.strip_prefix("---") {
                self.document(text.get(from..at).unwrap_or_default(), start_line);
                let rest = rest.trim();
                if !rest.is_empty() && !rest.starts_with('#') {
                    self.errors.push(YamlError {
                        line: number,
                        reason: "unexpected content after ---; start the document on the next line"
                            .to_owned(),
                    });
                }
                (from, start_line) = (at + line.len(), number + 1);
            }
            at += line.len();
            number += 1;
        }
        self.document(text.get(from..).unwrap_or_default(), start_line);
    }

    fn document(&mut self, text: &str, first: usize) {
        let composed = match text.find(is_control) {
            Some(at) => Err(YamlError {
                line: first + lines(text.get(..at).unwrap_or_default()),
                reason: "invalid control character; remove it, or escape it as \"\\x..\""
                    .to_owned(),
            }),
            None => compose::compose(text, first),
        };
        match composed {
            Ok(None) => {}
            Ok(Some(node)) if node.data == Data::Null => {}
            Ok(Some(node)) => self.nodes.push(node),
            Err(parse_error) => self.errors.push(parse_error),
        }
    }
}

fn lines(text: &str) -> usize {
    text.bytes().filter(|byte| *byte == b'\n').count()
}

/// Returns whether YAML forbids the character.
fn is_control(character: char) -> bool {
    matches!(character, '\0'..='\x08' | '\x0B' | '\x0C' | '\x0E'..='\x1F' | '\x7F'..='\u{84}'
        | '\u{86}'..='\u{9F}' | '\u{FFFE}' | '\u{FFFF}')
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn values(text: &[u8]) -> Vec<Value> {
        let documents = read(text);
        assert_eq!(documents.errors, []);
        documents.nodes.into_iter().map(Value::from).collect()
    }

    fn parse_error(text: &str) -> (usize, String) {
        let mut errors = read(text.as_bytes()).errors;
        assert_eq!(errors.len(), 1, "{text:?}: {errors:?}");
        let parse_error = errors.remove(0);
        (parse_error.line, parse_error.reason)
    }

    #[test]
    fn splits_documents_like_kubectl() {
        let two = [json!({"a": 1}), json!({"b": 2})];
        for text in [
            "a: 1\n---\nb: 2",
            "---\na: 1\n--- # next\n---\n# nothing\n---\nb: 2\n---\n",
            "\u{feff}a: 1\r\n---\r\nb: 2\r\n",
            "{\"a\": 1}{\"b\": 2}",
            "{\"a\": 1}\n\n{\"b\": 2}\n",
            "{\"a\": 1}\n---\n{\"b\": 2}\n",
            "{\"a\": 1}\n---\nb: 2\n",
            "{a: 1}\n---\n{b: 2,}\n",
        ] {
            assert_eq!(values(text.as_bytes()), two, "{text}");
        }
        assert_eq!(values(b"a: 1\n...\nb: 2\n"), two[..1]);
    }

    #[test]
    fn utf_16_requires_byte_order_mark() {
        let text = "a: \u{e9}\n";
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        assert_eq!(
            values(&[&[0xFF, 0xFE], &little[..]].concat()),
            [json!({"a": "é"})]
        );
        assert_eq!(
            values(&[&[0xFE, 0xFF], &big[..]].concat()),
            [json!({"a": "é"})]
        );
        for bytes in [little, big] {
            assert!(read(&bytes).errors[0].reason.contains("UTF-16"));
        }
    }

    #[test]
    fn json_surrogate_pair_is_one_character() {
        assert_eq!(values(br#"{"a": "\ud83d\ude00"}"#), [json!({"a": "😀"})]);
    }

    #[test]
    fn errors_have_file_line_numbers() {
        for (text, line, part) in [
            ("a: 1\n---\nb: [\n", 3, "unclosed bracket"),
            (
                "a: 1\n---\nb: 1\nc: 2\nb: 3\n",
                5,
                "first defined on line 3",
            ),
            (
                "{\"a\": 1,\n \"a\": 2}",
                2,
                "duplicate key \"a\", first defined on line 1",
            ),
            ("{\"a\": 1,\n \"b\": 2\n \"c\": 3}", 3, "expected `,`"),
            ("{\"a\": 1}\n{\"b\": 1}\n{\"c\" 1}", 3, "expected `:`"),
            ("{\"a\": 1,\n \"b\": 1e999}", 2, "out of range"),
            ("{\"a\": 1,\n \"b\": \"\\ud83d\"}", 2, "surrogate"),
            ("a: 1\n--- b: 2\n", 2, "unexpected content after ---"),
            ("a: 1\n~: 2\n", 2, "the key before the colon is missing"),
            ("a: 1\nb: .inf\n", 2, "not a finite number"),
            ("a: 1\nb: \x07\n", 2, "control character"),
            ("x: 1\n<<: 5\n", 2, "`<<` needs a map"),
            ("x: &x [*x]\n", 1, "refers to a node that contains it"),
        ] {
            let (found, reason) = parse_error(text);
            assert!(
                found == line && reason.contains(part),
                "{text:?}: line {found}: {reason}"
            );
        }
    }

    #[test]
    fn merge_keys_override_earlier_keys() {
        let merged = |text: &str| values(text.as_bytes()).pop().expect("a document")["m"].clone();
        let base = "x: &x {a: 1, b: 2}\ny: &y {b: 8, c: 9}\n";
        for (map, expected) in [
            ("{<<: *x, b: 3}", json!({"a": 1, "b": 3})),
            ("{b: 3, <<: *x}", json!({"a": 1, "b": 2})),
            ("{<<: [*x, *y]}", json!({"a": 1, "b": 2, "c": 9})),
            ("{'<<': 1}", json!({"<<": 1})),
        ] {
            assert_eq!(merged(&format!("{base}m: {map}\n")), expected, "{map}");
        }
    }

    #[test]
    fn rejects_nesting_and_alias_bombs() {
        for text in [
            "[".repeat(500_000),
            "{a: ".repeat(500_000),
            format!("a:\n{}x", "- ".repeat(500_000)),
            "{\"a\":".repeat(500_000),
            format!("{{\"a\":{}{}}}", "[".repeat(50_000), "]".repeat(50_000)),
            format!(
                "a: &a [{}]\nb: [{}]\n",
                "x,".repeat(10_000),
                "*a,".repeat(10_000)
            ),
        ] {
            assert_eq!(read(text.as_bytes()).errors.len(), 1);
        }
    }
}
