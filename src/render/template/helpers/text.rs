//! Implements the string helpers.

use std::io::{self, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use handlebars::RenderError;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use super::Arguments;
use super::buffer::Buffer;

/// `{{pkgPathFor "origin/name"}}` returns the path of the first matching dependency, or an empty string.
pub(super) fn pkg_path_for(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let invalid = || arguments.error("Invalid package identifier for \"pkgPathFor\"");
    let wanted = arguments.value(0)?.as_str().ok_or_else(invalid)?;
    let wanted: Vec<&str> = wanted.splitn(IDENT.len() + 1, '/').collect();
    if !(2..=IDENT.len()).contains(&wanted.len()) {
        return Err(invalid());
    }
    let dependencies = arguments
        .context
        .pointer("/pkg/deps")
        .and_then(Value::as_array);
    let dependencies =
        dependencies.ok_or_else(|| arguments.error("the context has no pkg.deps"))?;
    for dependency in dependencies {
        let part = |key: &&str| dependency.get(key).and_then(Value::as_str);
        let Some(ident) = IDENT.iter().map(part).collect::<Option<Vec<_>>>() else {
            return Err(
                arguments.error("an entry of pkg.deps lacks its origin, name, version or release")
            );
        };
        if ident.starts_with(&wanted) {
            return Ok(format!("/hab/pkgs/{}", ident.join("/")));
        }
    }
    Ok(String::new())
}

/// The parts of a package identifier.
const IDENT: [&str; 4] = ["origin", "name", "version", "release"];

/// A writer that drops all double quotes.
struct WithoutQuotes<'a, 'b>(&'a mut Buffer<'b>);

impl io::Write for WithoutQuotes<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for part in bytes.split(|byte| *byte == b'"') {
            self.0.write_all(part)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Joins the values as JSON with all quotes removed, and skips tables, as Habitat does.
fn join<'a>(
    arguments: &Arguments<'_>,
    values: impl Iterator<Item = &'a Value>,
    separator: &str,
) -> Result<String, RenderError> {
    let mut buffer = arguments.buffer();
    for (index, value) in values.filter(|value| !value.is_object()).enumerate() {
        if index > 0 {
            buffer.write_all(separator.as_bytes())?;
        }
        serde_json::to_writer(WithoutQuotes(&mut buffer), value).map_err(io::Error::from)?;
    }
    buffer.finish()
}

pub(super) fn str_concat(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    join(arguments, arguments.values.iter().copied(), "")
}

pub(super) fn str_join(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let list = arguments.value(0)?.as_array();
    let list = list.ok_or_else(|| arguments.mismatch(0, "a list"))?;
    join(arguments, list.iter(), arguments.string(1)?)
}

pub(super) fn str_replace(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let text = arguments.string(0)?;
    replace(arguments, text, arguments.string(1)?, arguments.string(2)?)
}

/// Replaces each match of `from`. An empty string matches around every character.
fn replace(
    arguments: &Arguments<'_>,
    text: &str,
    from: &str,
    to: &str,
) -> Result<String, RenderError> {
    let matches = text.matches(from).count();
    let kept = text.len() - matches * from.len();
    arguments.reserve(matches.saturating_mul(to.len()).saturating_add(kept))?;
    let mut replaced = text.replace(from, to);
    // The result starts with the capacity of the text.
    replaced.shrink_to_fit();
    Ok(replaced)
}

pub(super) fn to_uppercase(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let text = arguments.string(0)?;
    let converted = text.chars().flat_map(char::to_uppercase);
    arguments.reserve(converted.map(char::len_utf8).sum())?;
    Ok(text.to_uppercase())
}

pub(super) fn to_lowercase(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let text = arguments.string(0)?;
    let converted = text.chars().flat_map(char::to_lowercase);
    arguments.reserve(converted.map(char::len_utf8).sum())?;
    Ok(text.to_lowercase())
}

pub(super) fn b64encode(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let text = arguments.string(0)?;
    arguments.reserve(text.len().div_ceil(3) * 4)?;
    Ok(STANDARD.encode(text))
}

pub(super) fn b64decode(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let text = arguments.string(0)?.trim();
    arguments.reserve(base64::decoded_len_estimate(text.len()))?;
    let bytes = STANDARD
        .decode(text)
        .map_err(|_| arguments.error("argument 1 is not base64"))?;
    String::from_utf8(bytes)
        .map_err(|_| arguments.error("argument 1 does not decode to valid UTF-8"))
}

pub(super) fn sha256(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let digest = ring::digest::digest(&ring::digest::SHA256, arguments.string(0)?.as_bytes());
    Ok(kubesup_state::hex(digest.as_ref()))
}

/// `{{indent 4 text}}` indents every non-empty line by the given number of spaces.
pub(super) fn indent(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    /// The maximum number of spaces.
    const MAX_INDENT: u64 = 256;
    let width = arguments
        .value(0)?
        .as_u64()
        .filter(|width| *width <= MAX_INDENT);
    let width = width
        .ok_or_else(|| arguments.error("argument 1 must be a number of spaces, at most 256"))?;
    let text = arguments.string(1)?;
    let spaces = " ".repeat(usize::try_from(width).unwrap_or_default());
    let mut buffer = arguments.buffer();
    for line in text.split_inclusive('\n') {
        if line != "\n" {
            buffer.write_all(spaces.as_bytes())?;
        }
        buffer.write_all(line.as_bytes())?;
    }
    buffer.finish()
}

/// `{{trim text}}` removes leading and trailing whitespace.
pub(super) fn trim(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(1)?;
    let text = arguments.scalar(0)?;
    arguments.reserve(text.trim().len())?;
    Ok(text.trim().into())
}

/// `{{quote value}}` returns a double-quoted string with JSON escapes.
pub(super) fn quote(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(1)?;
    let text = arguments.scalar(0)?;
    let mut buffer = arguments.buffer();
    serde_json::to_writer(&mut buffer, &*text).map_err(io::Error::from)?;
    Ok(buffer.finish()?.into())
}

/// `{{shellQuote value}}` returns one word that a POSIX shell does not expand.
pub(super) fn shell_quote(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(1)?;
    let escaped = replace(arguments, &arguments.scalar(0)?, "'", r"'\''")?;
    arguments.reserve(escaped.len())?;
    Ok(format!("'{escaped}'").into())
}

/// `{{urlencode value}}` percent-encodes all bytes except the unreserved characters of RFC 3986.
pub(super) fn urlencode(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    arguments.at_most(1)?;
    let text = arguments.scalar(0)?;
    let mut buffer = arguments.buffer();
    for part in utf8_percent_encode(&text, RESERVED) {
        buffer.write_all(part.as_bytes())?;
    }
    Ok(buffer.finish()?.into())
}

/// `{{joinHostPort host port}}` returns `host:port`, with brackets around an IPv6 address.
pub(super) fn join_host_port(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(2)?;
    let host = arguments.string(0)?;
    let port = u16::try_from(arguments.integer(1)?)
        .map_err(|_| arguments.error("argument 2 must be a port from 0 to 65535"))?;
    arguments.reserve(host.len())?;
    Ok(if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]:{port}").into()
    } else {
        format!("{host}:{port}").into()
    })
}
