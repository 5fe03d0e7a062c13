//! Formats the output of a child: unchanged, prefixed with the hook name or Habitat's labels, or as JSON.

use jiff::Timestamp;

use crate::stdio;

/// The output format of a child.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Format {
    /// Unchanged bytes.
    #[default]
    Plain,
    /// `hook[init]: <line>`. Used for hooks if the program's output is unchanged.
    Named(Labels),
    /// `<preamble>(<key>): <line>`, as in Habitat.
    Habitat(Labels),
    /// A JSON object for each line, with Habitat's keys (`preamble`, `logkey`, `content`) and the time, stream, hook
    /// and PID.
    Json(Labels),
}

/// The labels that Habitat puts in front of a line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Labels {
    /// The hook's file name.
    pub hook: &'static str,
    /// `redis.default`, or `redis.default hook[init]:`.
    pub preamble: String,
    /// The log key for stdout: `O`, or `HK` for hooks.
    pub stdout: &'static str,
    /// The log key for stderr: `E`, or `HK` for hooks.
    pub stderr: &'static str,
    /// The destination of stderr lines.
    pub stderr_to: StderrTo,
}

/// The destination of a child's stderr. Habitat prints the stderr of hooks on stdout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StderrTo {
    /// kubesup's stderr.
    Stderr,
    /// kubesup's stdout.
    Stdout,
}

/// Maximum length in bytes of a line of child output that kubesup prefixes or formats as JSON.
///
/// Limits the memory used by output without a newline.
/// At the limit, the line is split into several lines.
pub(super) const MAX_LINE_BYTES: usize = 1024 * 1024;

/// Splits the chunks of a stream into formatted lines. Returns only complete lines, so that streams do not mix within a
/// line.
#[derive(Debug)]
pub(super) struct LineFormatter {
    style: Style,
    labels: Labels,
    stream: Stream,
    /// The PID of the child, set after the spawn.
    pub(super) pid: i32,
    /// The start of an incomplete line.
    partial: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Style {
    Named,
    Habitat,
    Json,
}

/// The stream to which a child wrote a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stream {
    Stdout,
    Stderr,
}

impl Format {
    /// Formats the complete output of a hook as stdout lines.
    pub fn format_all(&self, pid: i32, text: &str, at: Timestamp) -> Vec<u8> {
        let Some(mut lines) = self.stdout_lines() else {
            return text.as_bytes().to_vec();
        };
        lines.pid = pid;
        let mut formatted = lines.push(text.as_bytes(), at);
        formatted.extend(lines.finish(at));
        formatted
    }

    /// Returns a formatter for stdout, or `None` if output passes through unchanged.
    pub(super) fn stdout_lines(&self) -> Option<LineFormatter> {
        self.lines(Stream::Stdout)
    }

    /// Returns a formatter for stderr, or `None` if output passes through unchanged.
    pub(super) fn stderr_lines(&self) -> Option<LineFormatter> {
        self.lines(Stream::Stderr)
    }

    /// Returns the destination of stderr.
    pub(super) fn stderr_to(&self) -> StderrTo {
        match self {
            Format::Plain => StderrTo::Stderr,
            Format::Named(labels) | Format::Habitat(labels) | Format::Json(labels) => {
                labels.stderr_to
            }
        }
    }

    fn lines(&self, stream: Stream) -> Option<LineFormatter> {
        let (style, labels) = match self {
            Format::Plain => return None,
            Format::Named(labels) => (Style::Named, labels),
            Format::Habitat(labels) => (Style::Habitat, labels),
            Format::Json(labels) => (Style::Json, labels),
        };
        Some(LineFormatter {
            style,
            labels: labels.clone(),
            stream,
            pid: 0,
            partial: Vec::new(),
        })
    }
}

impl LineFormatter {
    /// Appends a chunk that was read at `now`, and returns the completed lines.
    pub(super) fn push(&mut self, mut chunk: &[u8], now: Timestamp) -> Vec<u8> {
        let mut formatted = Vec::new();
        while let Some(end) = chunk.iter().position(|byte| *byte == b'\n') {
            let (line, rest) = chunk.split_at(end);
            self.partial.extend_from_slice(line);
            self.emit_line(&mut formatted, now);
            chunk = rest.get(1..).unwrap_or_default();
        }
        self.partial.extend_from_slice(chunk);
        while self.partial.len() >= MAX_LINE_BYTES {
            let rest = self.partial.split_off(MAX_LINE_BYTES);
            self.emit_line(&mut formatted, now);
            self.partial = rest;
        }
        formatted
    }

    /// Returns the last, unterminated line at the end of the stream.
    pub(super) fn finish(&mut self, now: Timestamp) -> Vec<u8> {
        let mut formatted = Vec::new();
        if !self.partial.is_empty() {
            self.emit_line(&mut formatted, now);
        }
        formatted
    }

    fn emit_line(&mut self, formatted: &mut Vec<u8>, at: Timestamp) {
        let line = std::mem::take(&mut self.partial);
        let Labels { hook, preamble, .. } = &self.labels;
        let (key, stream) = match self.stream {
            Stream::Stdout => (self.labels.stdout, "stdout"),
            Stream::Stderr => (self.labels.stderr, "stderr"),
        };
        match self.style {
            Style::Named => {
                formatted.extend_from_slice(format!("hook[{hook}]: ").as_bytes());
                formatted.extend_from_slice(&line);
            }
            Style::Habitat => {
                formatted.extend_from_slice(format!("{preamble}({key}): ").as_bytes());
                formatted.extend_from_slice(&line);
            }
            Style::Json => {
                let object = stdio::format_child_line(&stdio::ChildLine {
                    at,
                    preamble,
                    key,
                    // JSON requires Unicode, so invalid UTF-8 becomes the replacement character.
                    content: &String::from_utf8_lossy(&line),
                    stream,
                    hook,
                    pid: self.pid,
                });
                formatted.extend_from_slice(object.as_bytes());
            }
        }
        formatted.push(b'\n');
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    fn labels() -> Labels {
        Labels {
            hook: "run",
            preamble: "demo.default".into(),
            stdout: "O",
            stderr: "E",
            stderr_to: StderrTo::Stderr,
        }
    }

    fn formatted(format: &Format, chunks: &[&[u8]]) -> Vec<u8> {
        let mut lines = format.stdout_lines().expect("a line-based format");
        let mut all: Vec<u8> = chunks
            .iter()
            .flat_map(|chunk| lines.push(chunk, NOW))
            .collect();
        all.extend(lines.finish(NOW));
        all
    }

    #[test]
    fn habitat_format_prefixes_lines_and_preserves_bytes() {
        let format = Format::Habitat(labels());
        assert_eq!(
            formatted(&format, &[b"on", b"e\n\ntwo\xff\0", b"\nlast"]),
            b"demo.default(O): one\ndemo.default(O): \ndemo.default(O): two\xff\0\ndemo.default(O): last\n"
        );
        let stderr = format.stderr_lines().expect("lines").push(b"x\n", NOW);
        assert_eq!(stderr, b"demo.default(E): x\n");
    }

    #[test]
    fn json_format_encodes_arbitrary_bytes() {
        let text = Format::Json(labels()).stderr_lines();
        let mut text = text.expect("lines");
        text.pid = 7;
        let text = text.push(b"a \"b\" \\ \t \x01 \xff\n", NOW);
        let object: serde_json::Value = serde_json::from_slice(&text).expect("JSON");
        assert_eq!(
            object,
            serde_json::json!({
                "preamble": "demo.default", "logkey": "E", "content": "a \"b\" \\ \t \u{1} \u{fffd}",
                "time": "1970-01-01T00:00:00.000000Z", "stream": "stderr", "hook": "run", "pid": 7,
            })
        );
    }

    #[test]
    fn named_format_prefixes_lines_with_hook_name() {
        let init = Labels {
            hook: "init",
            ..labels()
        };
        let format = Format::Named(init);
        assert_eq!(
            formatted(&format, &[b"a\nb"]),
            b"hook[init]: a\nhook[init]: b\n"
        );
        assert_eq!(format.format_all(1, "c", NOW), b"hook[init]: c\n");
        assert_eq!(Format::Plain.format_all(1, "c", NOW), b"c");
    }

    #[test]
    fn overlong_line_is_split() {
        let long = vec![b'x'; MAX_LINE_BYTES + 10];
        let text = formatted(&Format::Habitat(labels()), &[&long, b"yz\n"]);
        let lines: Vec<&[u8]> = text.split(|byte| *byte == b'\n').collect();
        let prefix = "demo.default(O): ".len();
        let lengths: Vec<usize> = lines.iter().map(|line| line.len()).collect();
        assert_eq!(lengths, [prefix + MAX_LINE_BYTES, prefix + 12, 0]);
    }

    proptest! {
        #[test]
        fn output_is_independent_of_chunk_boundaries(bytes in proptest::collection::vec(any::<u8>(), 0..200), cuts in proptest::collection::vec(1..20usize, 0..20)) {
            for format in [Format::Named(labels()), Format::Habitat(labels()), Format::Json(labels())] {
                let mut rest = bytes.as_slice();
                let mut chunks = Vec::new();
                for cut in &cuts {
                    let (chunk, next) = rest.split_at((*cut).min(rest.len()));
                    chunks.push(chunk);
                    rest = next;
                }
                chunks.push(rest);
                prop_assert_eq!(formatted(&format, &chunks), formatted(&format, &[&bytes]));
            }
        }
    }
}
