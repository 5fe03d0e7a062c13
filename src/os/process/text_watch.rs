//! Records when a child printed a text or a matching line.

use std::collections::VecDeque;

use kubesup_settings::LinePattern;
use tokio::sync::watch;
use tokio::time::Instant;

/// The number of bytes at the start of a line that a pattern is compared with.
///
/// Rationale: a message about a reload is much shorter, and a line without an end must not fill the memory.
/// At the limit: the rest of the line is ignored.
const MAX_LINE_BYTES: usize = 8 * 1024;

/// The number of occurrences that are kept.
///
/// Rationale: a program prints few lines about one error before the supervisor reads them.
/// At the limit: the oldest occurrence is dropped, so the error shows a later line.
const MAX_OCCURRENCES: usize = 32;

/// The output to find.
#[derive(Debug, Clone)]
pub enum Sought {
    /// This text, which must not be empty, anywhere in the output.
    Text(String),
    /// A complete line that matches this pattern without its line ending.
    Line(LinePattern),
}

/// A text or a line that a child has printed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Occurrence {
    /// When kubesup read it.
    pub at: Instant,
    /// The text or the line. It can contain Secrets.
    pub text: String,
}

/// The latest occurrences, oldest first.
pub type Occurrences = VecDeque<Occurrence>;

/// A search in the output of a child.
#[derive(Debug, Clone)]
pub struct TextWatch {
    /// The output to find.
    pub sought: Sought,
    /// Receives each occurrence in stdout or stderr.
    pub found: watch::Sender<Occurrences>,
}

impl TextWatch {
    fn record(&self, text: &str) {
        self.found.send_modify(|found| {
            if found.len() == MAX_OCCURRENCES {
                found.pop_front();
            }
            let (at, text) = (Instant::now(), text.to_owned());
            found.push_back(Occurrence { at, text });
        });
    }
}

/// Searches one stream.
#[derive(Debug)]
pub(super) struct TextSearch {
    watch: TextWatch,
    /// The end of the previous chunks: an incomplete line, or a part that is shorter than the text, so that no
    /// occurrence is found twice.
    rest: Vec<u8>,
}

impl TextSearch {
    pub(super) fn new(watch: TextWatch) -> TextSearch {
        let rest = Vec::new();
        TextSearch { watch, rest }
    }

    pub(super) fn push(&mut self, chunk: &[u8]) {
        match &self.watch.sought {
            Sought::Text(text) => {
                let mut bytes = [&self.rest, chunk].concat();
                if String::from_utf8_lossy(&bytes).contains(text) {
                    self.watch.record(text);
                }
                let kept = text.len().saturating_sub(1);
                self.rest = bytes.split_off(bytes.len().saturating_sub(kept));
            }
            Sought::Line(pattern) => {
                for part in chunk.split_inclusive(|&byte| byte == b'\n') {
                    let room = MAX_LINE_BYTES - self.rest.len();
                    self.rest
                        .extend_from_slice(part.get(..room).unwrap_or(part));
                    if !part.ends_with(b"\n") {
                        continue;
                    }
                    let line = self.rest.trim_ascii_end();
                    if pattern.is_match(line) {
                        self.watch.record(&String::from_utf8_lossy(line));
                    }
                    self.rest.clear();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(sought: &Sought, output: &[u8], chunk_size: usize) -> Vec<String> {
        let (sought, found) = (sought.clone(), watch::Sender::default());
        let mut search = TextSearch::new(TextWatch { sought, found });
        output
            .chunks(chunk_size)
            .for_each(|chunk| search.push(chunk));
        let found = search.watch.found.borrow();
        found.iter().map(|it| it.text.clone()).collect()
    }

    fn line(pattern: &str) -> Sought {
        Sought::Line(LinePattern::parse(pattern).expect("a pattern"))
    }

    #[test]
    fn finds_text_once_at_any_chunk_boundary() {
        let output = [b"\xff relo ", "reloaded ✓".as_bytes(), b"\nreloaded\n"].concat();
        let sought = Sought::Text("reloaded ✓".to_owned());
        for size in 1..=output.len() {
            assert_eq!(find(&sought, &output, size), ["reloaded ✓"], "{size}");
        }
    }

    #[test]
    fn anchored_pattern_ignores_quoted_text_at_any_chunk_boundary() {
        let output = b"GET /1: Error a\n2: Error b\r\n\xff\n3: Error c d\n4: Error e\n5: Error f";
        for size in 1..=output.len() {
            let found = find(&line(r"^\d: Error \w$"), output, size);
            assert_eq!(found, ["2: Error b", "4: Error e"], "{size}");
        }
    }

    #[test]
    fn rest_of_long_line_is_not_a_new_line() {
        let output = format!("{}Error a\nError b\n", "x".repeat(MAX_LINE_BYTES));
        for size in [1, MAX_LINE_BYTES, output.len()] {
            assert_eq!(find(&line("^Error"), output.as_bytes(), size), ["Error b"]);
        }
    }

    #[test]
    fn keeps_only_latest_occurrences() {
        let output: String = (0..100)
            .flat_map(|it| [it.to_string(), "\n".into()])
            .collect();
        let found = find(&line(r"^\d"), output.as_bytes(), 64);
        assert_eq!(
            (found.len(), found.last()),
            (MAX_OCCURRENCES, Some(&"99".to_owned()))
        );
    }
}
