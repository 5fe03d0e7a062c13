//! Builds a tree with line numbers from one JSON value. The caller must have validated the syntax.

use super::{Data, Entry, MAX_DEPTH, Map, Node, YamlError};

/// Parses a complete JSON value that starts at this line of the file.
pub(super) fn tree(text: &str, line: usize) -> Result<Node, YamlError> {
    Reader { text, at: 0, line }.value(0)
}

struct Reader<'t> {
    text: &'t str,
    at: usize,
    line: usize,
}

impl<'t> Reader<'t> {
    fn rest(&self) -> &'t str {
        self.text.get(self.at..).unwrap_or_default()
    }

    /// Skips whitespace and separators. Returns the next byte without consuming it, or 0 at the end.
    fn skip(&mut self, separators: &[u8]) -> u8 {
        for byte in self.rest().bytes() {
            match byte {
                b'\n' => self.line += 1,
                b' ' | b'\t' | b'\r' => {}
                _ if separators.contains(&byte) => {}
                _ => return byte,
            }
            self.at += 1;
        }
        0
    }

    fn error_at_line(&self, reason: String) -> YamlError {
        YamlError {
            line: self.line,
            reason,
        }
    }

    fn value(&mut self, depth: usize) -> Result<Node, YamlError> {
        if depth > MAX_DEPTH {
            return Err(self.error_at_line(format!(
                "nesting exceeds {MAX_DEPTH} levels; flatten the document"
            )));
        }
        let first = self.skip(b"");
        let line = self.line;
        let data = match first {
            b'{' => Data::Map(self.map(depth)?),
            b'[' => Data::List(self.list(depth)?),
            b'"' => Data::Text(self.string()?),
            _ => self.literal()?,
        };
        Ok(Node { line, data })
    }

    fn list(&mut self, depth: usize) -> Result<Vec<Node>, YamlError> {
        self.at += 1;
        let mut items = Vec::new();
        while !matches!(self.skip(b","), b']' | 0) {
            items.push(self.value(depth + 1)?);
        }
        self.at += 1;
        Ok(items)
    }

    fn map(&mut self, depth: usize) -> Result<Map, YamlError> {
        self.at += 1;
        let mut map = Map::new();
        while !matches!(self.skip(b","), b'}' | 0) {
            let line = self.line;
            let name = self.string()?;
            self.skip(b":");
            let value = self.value(depth + 1)?;
            if let Some(first) = map.get(&name) {
                let first = first.line;
                let reason = format!("duplicate key {name:?}, first defined on line {first}");
                return Err(YamlError { line, reason });
            }
            map.insert(name, Entry { line, value });
        }
        self.at += 1;
        Ok(map)
    }

    fn string(&mut self) -> Result<String, YamlError> {
        let mut bytes = self.rest().bytes().enumerate().skip(1);
        let mut end = self.rest().len();
        while let Some((at, byte)) = bytes.next() {
            match byte {
                b'\\' => drop(bytes.next()),
                b'"' => {
                    end = at + 1;
                    break;
                }
                _ => {}
            }
        }
        self.scalar(
            end,
            "invalid Unicode escape; a surrogate must be part of a pair",
        )
    }

    fn literal(&mut self) -> Result<Data, YamlError> {
        let ends = |byte: u8| matches!(byte, b',' | b']' | b'}') || byte.is_ascii_whitespace();
        let rest = self.rest();
        let end = rest.bytes().position(ends).unwrap_or(rest.len());
        let value: serde_json::Value =
            self.scalar(end, "the number is out of range; put it in quotes")?;
        Ok(Node::from(value).data)
    }

    /// Parses the next `length` bytes. The syntax is valid, so `reason` is the only possible error.
    fn scalar<T: serde::de::DeserializeOwned>(
        &mut self,
        length: usize,
        reason: &str,
    ) -> Result<T, YamlError> {
        let text = self.rest().get(..length).unwrap_or_default();
        let value =
            serde_json::from_str(text).map_err(|_| self.error_at_line(reason.to_owned()))?;
        self.at += length;
        Ok(value)
    }
}
