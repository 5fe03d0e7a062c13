//! Implements the string helpers.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use handlebars::RenderError;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use super::Arguments;

/// `{{pkgPathFor "origin/name"}}` returns the path of the first matching dependency, or an empty string.
pub(super) fn pkg_path_for(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let invalid = || arguments.error("Invalid package identifier for \"pkgPathFor\"");
    let wanted = arguments.value(0)?.as_str().ok_or_else(invalid)?;
    let wanted: Vec<&str> = wanted.split('/').collect();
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

/// Returns the value as JSON with all quotes removed, or `None` for a table, as in Habitat.
fn without_quotes(value: &Value) -> Option<String> {
    (!value.is_object()).then(|| value.to_string().replace('"', ""))
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "all string helpers have the same signature"
)]
pub(super) fn str_concat(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    Ok(arguments
        .values
        .iter()
        .copied()
        .filter_map(without_quotes)
        .collect())
}

pub(super) fn str_join(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let list = arguments.value(0)?.as_array();
    let list = list.ok_or_else(|| arguments.mismatch(0, "a list"))?;
    let separator = arguments.string(1)?;
    Ok(list
        .iter()
        .filter_map(without_quotes)
        .collect::<Vec<_>>()
        .join(separator))
}

pub(super) fn str_replace(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let text = arguments.string(0)?;
    let (from, to) = (arguments.string(1)?, arguments.string(2)?);
    Ok(text.replace(from, to))
}

pub(super) fn to_uppercase(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    Ok(arguments.string(0)?.to_uppercase())
}

pub(super) fn to_lowercase(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    Ok(arguments.string(0)?.to_lowercase())
}

pub(super) fn b64encode(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    Ok(STANDARD.encode(arguments.string(0)?))
}

pub(super) fn b64decode(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let bytes = STANDARD
        .decode(arguments.string(0)?.trim())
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
    let indented = |line: &str| {
        if line.trim_end_matches('\n').is_empty() {
            line.to_owned()
        } else {
            format!("{spaces}{line}")
        }
    };
    Ok(text.split_inclusive('\n').map(indented).collect())
}

/// `{{trim text}}` removes leading and trailing whitespace.
pub(super) fn trim(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(1)?;
    Ok(arguments.scalar(0)?.trim().into())
}

/// `{{quote value}}` returns a double-quoted string with JSON escapes.
pub(super) fn quote(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(1)?;
    let text = arguments.scalar(0)?;
    Ok(Value::String(text).to_string().into())
}

/// `{{shellQuote value}}` returns one word that a POSIX shell does not expand.
pub(super) fn shell_quote(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(1)?;
    Ok(format!("'{}'", arguments.scalar(0)?.replace('\'', r"'\''")).into())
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
    Ok(utf8_percent_encode(&text, RESERVED).to_string().into())
}

/// `{{joinHostPort host port}}` returns `host:port`, with brackets around an IPv6 address.
pub(super) fn join_host_port(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(2)?;
    let host = arguments.string(0)?;
    let port = u16::try_from(arguments.integer(1)?)
        .map_err(|_| arguments.error("argument 2 must be a port from 0 to 65535"))?;
    Ok(if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]:{port}").into()
    } else {
        format!("{host}:{port}").into()
    })
}
