//! Measures a JSON literal in a template: its length and the number of brackets and braces that it opens.

/// The maximum depth to which literals are scanned.
///
/// A literal of this depth already exceeds the template nesting limit.
const MAX_DEPTH: usize = 256;

/// Returns the length of the leading string, including quotes, or `None` if the string is unterminated.
pub(super) fn string(text: &str) -> Option<usize> {
    let quote = text.chars().next()?;
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            _ if c == quote => return Some(at + 1),
            _ => {}
        }
    }
    None
}

/// Returns the length of the leading literal, if any, and the number of brackets and braces opened while scanning.
pub(super) fn literal(text: &str) -> (Option<usize>, usize) {
    let mut reader = Reader {
        text,
        at: 0,
        opened: 0,
    };
    let found = reader.literal(0);
    (found.map(|()| reader.at), reader.opened)
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
    opened: usize,
}

impl<'a> Reader<'a> {
    fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    fn skip_space(&mut self) {
        let rest = self.rest();
        self.at += rest.len() - rest.trim_start_matches([' ', '\t', '\n', '\r']).len();
    }

    fn take(&mut self, wanted: char) -> Option<()> {
        self.skip_space();
        self.rest().strip_prefix(wanted)?;
        self.at += wanted.len_utf8();
        Some(())
    }

    fn literal(&mut self, depth: usize) -> Option<()> {
        self.skip_space();
        match self.rest().chars().next()? {
            '"' | '\'' => self.string(),
            '[' => self.sequence(depth, '[', ']', Self::literal),
            '{' => self.sequence(depth, '{', '}', Self::entry),
            _ => self.word(),
        }
    }

    fn string(&mut self) -> Option<()> {
        self.skip_space();
        if !self.rest().starts_with(['"', '\'']) {
            return None;
        }
        self.at += string(self.rest())?;
        Some(())
    }

    fn entry(&mut self, depth: usize) -> Option<()> {
        self.string()?;
        self.take(':')?;
        self.literal(depth)
    }

    /// Reads `[a, b]`. The grammar also allows `[, b]`.
    fn sequence(
        &mut self,
        depth: usize,
        open: char,
        close: char,
        item: fn(&mut Self, usize) -> Option<()>,
    ) -> Option<()> {
        if depth == MAX_DEPTH {
            return None;
        }
        self.take(open)?;
        self.opened += 1;
        self.skip_space();
        if !self.rest().starts_with([close, ',']) {
            item(self, depth + 1)?;
        }
        while self.take(',').is_some() {
            item(self, depth + 1)?;
        }
        self.take(close)
    }

    /// Reads a number, `true`, `false` or `null`.
    fn word(&mut self) -> Option<()> {
        let rest = self.rest();
        let is_word_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.');
        let length = rest.find(|c| !is_word_char(c)).unwrap_or(rest.len());
        let word = rest.get(..length)?;
        let is_number = word.starts_with(|c: char| c.is_ascii_digit() || c == '-');
        self.at += length;
        (is_number || matches!(word, "true" | "false" | "null")).then_some(())
    }
}
