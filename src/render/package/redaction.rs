//! Tracks which configuration values come from Secrets, and redacts those values.

use std::collections::BTreeSet;
use std::fmt;

use kubesup_settings::printable;
use kubesup_settings::private::{END, START};
use kubesup_settings::truncate::{self, ELLIPSIS};
use kubesup_state::Inputs;
use serde_json::Value;

use super::environment::Environment;

/// The placeholder for a redacted value.
pub const REDACTED: &str = "<redacted>";

/// The JSON pointers of the leaves that come from Secrets.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SecretPaths {
    pointers: BTreeSet<String>,
    /// Whether templates can read Secret values outside the configuration, in `kube.env` or `kube.files`.
    pub in_context: bool,
}

impl FromIterator<String> for SecretPaths {
    fn from_iter<T: IntoIterator<Item = String>>(pointers: T) -> Self {
        SecretPaths {
            pointers: pointers.into_iter().collect(),
            in_context: false,
        }
    }
}

impl SecretPaths {
    /// Returns whether no value comes from a Secret.
    pub fn is_empty(&self) -> bool {
        self.pointers.is_empty() && !self.in_context
    }

    /// Returns the pointers in sorted order.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.pointers.iter().map(String::as_str)
    }

    /// Returns whether the value at this pointer, a descendant or an ancestor comes from a Secret.
    pub fn touches(&self, pointer: &str) -> bool {
        let within = |inner: &str, outer: &str| {
            inner
                .strip_prefix(outer)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        self.iter()
            .any(|secret| within(pointer, secret) || within(secret, pointer))
    }

    /// Returns the configuration with each secret value replaced by [`REDACTED`].
    pub fn redact(&self, cfg: &Value) -> Value {
        let mut redacted = cfg.clone();
        for pointer in self.iter() {
            if let Some(value) = redacted.pointer_mut(pointer) {
                *value = REDACTED.into();
            }
        }
        redacted
    }
}

/// The maximum number of lines of Secret data that kubesup searches for when it redacts captured process output.
///
/// The supervisor thread searches each output line for each secret line. A certificate has about 30 lines.
/// At the limit, kubesup redacts the captured output completely.
const MAX_SECRET_LINES: usize = 1000;

/// The secret strings to redact from process output. Collected once for all lines of the output.
#[derive(Default, Clone, PartialEq, Eq)]
pub struct Secrets {
    lines: BTreeSet<String>,
    line_count: usize,
}

/// Omits the secret strings.
impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secrets").finish_non_exhaustive()
    }
}

impl Secrets {
    /// Adds the secrets of another configuration.
    pub fn join(&mut self, other: &Secrets) {
        self.lines.extend(other.lines.iter().cloned());
        self.line_count = self.line_count.max(other.line_count);
    }

    /// Keeps the collected secrets of a superseded configuration but resets the line count. Otherwise, exceeding the
    /// limit once would hide all later output.
    #[must_use]
    pub fn superseded(self) -> Secrets {
        Secrets {
            line_count: 0,
            ..self
        }
    }

    /// Adds each line separately, because a process can print a single line of a secret.
    pub fn add(&mut self, text: &str) {
        for line in text.lines().map(str::trim) {
            self.line_count += 1;
            if self.exceeds_limit() {
                return;
            }
            if !line.is_empty() {
                self.lines.insert(line.to_owned());
            }
        }
    }

    /// Adds each string and number in the configuration that comes from a Secret.
    pub fn add_config(&mut self, secret_paths: &SecretPaths, cfg: &Value) {
        for pointer in secret_paths.iter() {
            if let Some(value) = cfg.pointer(pointer) {
                self.add_value(value);
            }
        }
    }

    /// Collects the secrets from a service's configuration, environment and files.
    pub fn of(
        secret_paths: &SecretPaths,
        cfg: &Value,
        environment: &Environment,
        inputs: &Inputs,
    ) -> Secrets {
        let mut secrets = Secrets::default();
        secrets.add_config(secret_paths, cfg);
        secrets.add_environment(environment);
        for file in inputs.secret_files() {
            secrets.add(&String::from_utf8_lossy(file));
        }
        secrets
    }

    /// Adds the environment variable values that come from Secrets.
    pub fn add_environment(&mut self, environment: &Environment) {
        for value in environment.secrets() {
            self.add(&String::from_utf8_lossy(value));
        }
    }

    fn add_value(&mut self, value: &Value) {
        if self.exceeds_limit() {
            return;
        }
        match value {
            Value::Null | Value::Bool(_) => {}
            Value::Number(number) => self.add(&number.to_string()),
            Value::String(text) => self.add(text),
            Value::Array(values) => values.iter().for_each(|value| self.add_value(value)),
            Value::Object(values) => values.values().for_each(|value| self.add_value(value)),
        }
    }

    fn exceeds_limit(&self) -> bool {
        self.line_count > MAX_SECRET_LINES
    }

    /// Returns whether no redaction is needed.
    pub fn is_empty(&self) -> bool {
        self.lines.is_empty() && !self.exceeds_limit()
    }

    /// Prepares untrusted lines for use in messages: redacts, escapes and truncates them. Redaction comes first,
    /// because it does not recognize an escaped or truncated secret.
    pub fn sanitize<'a>(&self, lines: impl IntoIterator<Item = &'a str>) -> Vec<String> {
        let lines = self.scrub(lines).into_iter();
        lines
            .map(|line| truncate::line(&printable::line(&line)))
            .collect()
    }

    /// Replaces each secret in these lines with [`REDACTED`]. In a line that starts or ends with [`ELLIPSIS`], also
    /// redacts the adjacent text that could be part of a secret.
    pub fn scrub<'a>(&self, printed: impl IntoIterator<Item = &'a str>) -> Vec<String> {
        let printed = printed.into_iter();
        if self.is_empty() {
            return printed.map(str::to_owned).collect();
        }
        if self.exceeds_limit() {
            return printed.map(|_| REDACTED.to_owned()).collect();
        }
        // Replace longer secrets first, because a secret can contain another.
        let mut secrets: Vec<&str> = self.lines.iter().map(String::as_str).collect();
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        printed.map(|line| scrubbed(&secrets, line)).collect()
    }
}

fn scrubbed(secrets: &[&str], line: &str) -> String {
    let (start, text) = line.split_at(line.len() - line.trim_start_matches(START).len());
    let (text, end) = text.split_at(text.trim_end_matches(END).len());
    // Replace matches with NUL first. Otherwise, later passes could match inside the placeholder and keep growing the
    // line.
    let mut text = text.to_owned();
    if let Some(rest) = text.strip_suffix(ELLIPSIS) {
        // The cut can be inside a character.
        let rest = rest.trim_end_matches(char::REPLACEMENT_CHARACTER);
        let prefixes = secrets
            .iter()
            .flat_map(|secret| (1..=secret.len()).filter_map(|length| secret.get(..length)));
        let without = prefixes.filter_map(|prefix| rest.strip_suffix(prefix));
        if let Some(rest) = without.min_by_key(|rest| rest.len()) {
            text = format!("{rest}\0{ELLIPSIS}");
        }
    }
    for secret in secrets {
        if text.contains(secret) {
            text = text.replace(secret, "\0");
        }
    }
    if let (Some(rest), Some(longest)) = (text.strip_prefix(ELLIPSIS), secrets.first()) {
        let rest: String = rest.chars().skip(longest.len()).collect();
        text = format!("{ELLIPSIS}\0{rest}");
    }
    [start, &text, end].concat().replace('\0', REDACTED)
}

/// Escapes a key as a JSON pointer token (RFC 6901).
pub fn token(key: &str) -> String {
    key.replace('~', "~0").replace('/', "~1")
}

/// Unescapes a JSON pointer token.
pub fn key(token: &str) -> String {
    token.replace("~1", "/").replace("~0", "~")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn touches_value_descendants_and_ancestors() {
        let secret_paths: SecretPaths = ["/db/password".to_owned()].into_iter().collect();
        for pointer in ["", "/db", "/db/password", "/db/password/0"] {
            assert!(secret_paths.touches(pointer), "{pointer:?}");
        }
        for pointer in ["/d", "/db/pass", "/db/passwords", "/db/host"] {
            assert!(!secret_paths.touches(pointer), "{pointer:?}");
        }
        assert!(!SecretPaths::default().touches(""));
    }

    #[test]
    fn secrets_are_redacted_from_output() {
        let scrub = |cfg: Value, secret_paths: &str, line: &str| {
            let mut secrets = Secrets::default();
            secrets.add_config(&SecretPaths::from_iter([secret_paths.to_owned()]), &cfg);
            secrets.scrub([line]).concat()
        };
        let cfg = serde_json::json!({"db": {"password": "hunter2", "port": 5432, "key": "BEGIN\nabc\n"}, "name": "n"});
        assert_eq!(
            scrub(cfg, "/db", "unknown directive hunter2 in n:5432, abc"),
            "unknown directive <redacted> in n:<redacted>, <redacted>"
        );
        let many = serde_json::json!({"s": ["e", "d", "<", "redacted", "e"]});
        assert_eq!(scrub(many, "/s", "led").matches(REDACTED).count(), 2);
        assert!(Secrets::default().is_empty());
        assert_eq!(Secrets::default().scrub(["hunter2\0"]), ["hunter2\0"]);
    }

    #[test]
    fn truncated_line_does_not_leak_secret_suffix() {
        let mut secrets = Secrets::default();
        secrets.add("schlüssel\nss");
        let printed = "schlüssel ======== and schlüssel".as_bytes();
        for at in 0.."schlüssel".len() {
            let line = format!("{ELLIPSIS}{}", String::from_utf8_lossy(&printed[at..]));
            let redacted = secrets.scrub([&*line]).concat();
            let rest = redacted.replace(REDACTED, "").replace(['=', ' '], "");
            assert!(["…and", "…nd", "…d", "…"].contains(&&*rest), "{redacted}");
        }
    }

    #[test]
    fn all_output_is_redacted_beyond_line_limit() {
        let mut secrets = Secrets::default();
        secrets.add(&"a\n".repeat(MAX_SECRET_LINES));
        assert_eq!(secrets.scrub(["b a"]), ["b <redacted>"]);
        secrets.add("c");
        assert!(!secrets.is_empty());
        assert_eq!(secrets.scrub(["b a", "x"]), [REDACTED, REDACTED]);
        assert_eq!(secrets.superseded().scrub(["b a"]), ["b <redacted>"]);
    }

    #[test]
    fn sanitize_redacts_before_escaping_and_truncating() {
        let mut secrets = Secrets::default();
        secrets.add("hun\u{1b}ter2");
        let long = format!("{}hun\u{1b}ter2{}", "-".repeat(980), "-".repeat(100));
        let lines = secrets.sanitize(["\u{7} hun\u{1b}ter2", &long, "cut at hun\u{1b}t…"]);
        assert_eq!(lines[0], "\\u{7} <redacted>");
        assert!(lines[1].ends_with("-<red… (106 bytes more)"), "{lines:?}");
        assert_eq!(lines[2], "cut at <redacted>…");
    }
}
