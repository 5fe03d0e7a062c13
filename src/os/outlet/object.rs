//! Owns the form of a line of output as a JSON object: one for what children print, one for what kubesup says. Never writes one.

use std::fmt::Write as _;

use jiff::Timestamp;

/// A line that a child has printed. Its first words are Habitat's, for who reads them already.
#[derive(Debug, Clone, Copy)]
pub struct Printed<'a> {
    /// When it was read.
    pub at: Timestamp,
    /// `redis.default`, or `redis.default hook[init]:`.
    pub preamble: &'a str,
    /// `O`, `E` or `HK`.
    pub key: &'a str,
    /// The line.
    pub content: &'a str,
    /// `stdout` or `stderr`.
    pub stream: &'a str,
    /// Which hook it is; `run` is the program.
    pub hook: &'a str,
    /// Its pid.
    pub pid: i32,
}

/// The object of a child's line, without its end.
pub fn printed(line: &Printed<'_>) -> String {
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
    // Writing to a String cannot fail.
    let _ = write!(object, ",\"pid\":{}}}", line.pid);
    object
}

/// The object of a line of our own, without its end. `fields` is an object.
pub fn said(at: Timestamp, level: &str, target: &str, message: &str, fields: &str) -> String {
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

/// A JSON string. Text is always one.
pub fn quote(into: &mut String, text: &str) {
    into.push_str(&serde_json::to_string(text).unwrap_or_default());
}
