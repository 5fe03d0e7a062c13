//! Formats child output and kubesup's log records as JSON lines.

use std::fmt::Write as _;

use jiff::Timestamp;

/// A line of child output. The `preamble`, `logkey` and `content` keys are compatible with Habitat.
#[derive(Debug, Clone, Copy)]
pub struct ChildLine<'a> {
    /// The time at which the line was read.
    pub at: Timestamp,
    /// `redis.default`, or `redis.default hook[init]:`.
    pub preamble: &'a str,
    /// `O`, `E` or `HK`.
    pub key: &'a str,
    /// The line.
    pub content: &'a str,
    /// `stdout` or `stderr`.
    pub stream: &'a str,
    /// The hook name. `run` is the program.
    pub hook: &'a str,
    /// The PID of the child.
    pub pid: i32,
}

/// Formats a line of child output as a JSON object, without a newline.
pub fn format_child_line(line: &ChildLine<'_>) -> String {
    let mut object = begin(line.at, line.content.len());
    for (name, text) in [
        ("preamble", line.preamble),
        ("logkey", line.key),
        ("content", line.content),
        ("stream", line.stream),
        ("hook", line.hook),
    ] {
        field(&mut object, name, text);
    }
    // Writing to a `String` cannot fail.
    let _ = write!(object, ",\"pid\":{}}}", line.pid);
    object
}

/// Formats a log record as a JSON object, without a newline. `fields` must be a JSON object.
pub fn format_log_line(
    at: Timestamp,
    level: &str,
    target: &str,
    message: &str,
    fields: &str,
) -> String {
    let mut object = begin(at, message.len() + fields.len());
    for (name, text) in [("level", level), ("target", target), ("message", message)] {
        field(&mut object, name, text);
    }
    let _ = write!(object, ",\"fields\":{fields}}}");
    object
}

fn begin(at: Timestamp, length: usize) -> String {
    let mut object = String::with_capacity(length + 160);
    let _ = write!(object, "{{\"time\":\"{at:.6}\"");
    object
}

fn field(object: &mut String, name: &str, text: &str) {
    let _ = write!(object, ",\"{name}\":");
    quote(object, text);
}

/// Appends `text` as a JSON string.
pub fn quote(into: &mut String, text: &str) {
    into.push_str(&serde_json::to_string(text).unwrap_or_default());
}
