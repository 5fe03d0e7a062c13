//! Records when a child last printed a text.

use tokio::sync::watch;
use tokio::time::Instant;

/// A text to find in the output of a child.
#[derive(Debug, Clone)]
pub struct TextWatch {
    /// The text, which must not be empty.
    pub text: String,
    /// Receives the time of each occurrence in stdout or stderr.
    pub printed_at: watch::Sender<Option<Instant>>,
}

/// Searches one stream.
#[derive(Debug)]
pub(super) struct TextSearch {
    watch: TextWatch,
    /// The end of the previous chunks. It is shorter than the text, so that no occurrence is found twice.
    rest: Vec<u8>,
}

impl TextSearch {
    pub(super) fn new(watch: TextWatch) -> TextSearch {
        let rest = Vec::new();
        TextSearch { watch, rest }
    }

    pub(super) fn push(&mut self, chunk: &[u8]) {
        let mut bytes = [&self.rest, chunk].concat();
        if String::from_utf8_lossy(&bytes).contains(&self.watch.text) {
            self.watch.printed_at.send_replace(Some(Instant::now()));
        }
        let kept = self.watch.text.len().saturating_sub(1);
        self.rest = bytes.split_off(bytes.len().saturating_sub(kept));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_text_once_at_any_chunk_boundary() {
        let output = [b"\xff relo ", "reloaded ✓".as_bytes(), b"\nreloaded\n"].concat();
        for size in 1..=output.len() {
            let (printed_at, mut receiver) = watch::channel(None);
            let text = "reloaded ✓".to_owned();
            let mut search = TextSearch::new(TextWatch { text, printed_at });
            let found = output.chunks(size).filter(|chunk| {
                search.push(chunk);
                receiver.borrow_and_update().has_changed()
            });
            assert_eq!(found.count(), 1, "{size}");
        }
    }
}
