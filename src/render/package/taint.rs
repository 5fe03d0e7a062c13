//! Tracks which configuration values come from Secrets, and redacts those values.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;

use super::environment::Environment;
use kubesup_common::excerpt::CUT;
use kubesup_state::Inputs;

/// The placeholder for a redacted value.
pub const REDACTED: &str = "<redacted>";

/// The JSON pointers of the leaves that come from Secrets.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Taint(BTreeSet<String>);

impl FromIterator<String> for Taint {
    fn from_iter<T: IntoIterator<Item = String>>(pointers: T) -> Self {
        Taint(pointers.into_iter().collect())
    }
}

impl Taint {
    /// Returns whether no value comes from a Secret.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the pointers in sorted order.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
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
        let mut shown = cfg.clone();
        for pointer in self.iter() {
            if let Some(value) = shown.pointer_mut(pointer) {
                *value = REDACTED.into();
            }
        }
        shown
    }
}

/// The maximum number of lines of Secret data that kubesup searches for when it redacts captured process output.
///
/// Rationale: the supervisor thread searches each output line for each secret line. A certificate has about 30 lines.
/// At the limit: kubesup redacts the captured output completely.
const LINES: usize = 1000;

/// The secret strings to redact from process output. Collected once for all lines of the output.
#[derive(Default, Clone, PartialEq, Eq)]
pub struct Secrets {
    lines: BTreeSet<String>,
    looked_at: usize,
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
        self.looked_at = self.looked_at.max(other.looked_at);
    }

    /// Keeps the collected secrets of a superseded configuration but resets the line count. Otherwise, exceeding the
    /// limit once would hide all later output.
    #[must_use]
    pub fn former(self) -> Secrets {
        Secrets {
            looked_at: 0,
            ..self
        }
    }

    /// Adds each line separately, because a process can print a single line of a secret.
    pub fn add(&mut self, text: &str) {
        for line in text.lines().map(str::trim) {
            self.looked_at += 1;
            if self.are_too_many() {
                return;
            }
            if !line.is_empty() {
                self.lines.insert(line.to_owned());
            }
        }
    }

    /// Adds each string and number in the configuration that comes from a Secret.
    pub fn add_of(&mut self, taint: &Taint, cfg: &Value) {
        for pointer in taint.iter() {
            if let Some(value) = cfg.pointer(pointer) {
                self.add_value(value);
            }
        }
    }

    /// Collects the secrets from a service's configuration, environment and files.
    pub fn of(taint: &Taint, cfg: &Value, environment: &Environment, inputs: &Inputs) -> Secrets {
        let mut secrets = Secrets::default();
        secrets.add_of(taint, cfg);
        secrets.add_environment(environment);
        for file in inputs.secret_files() {
            secrets.add(&String::from_utf8_lossy(file));
        }
        secrets
    }

    /// Adds the environment variable values that come from Secrets.
    pub(super) fn add_environment(&mut self, environment: &Environment) {
        for value in environment.secrets() {
            self.add(&String::from_utf8_lossy(value));
        }
    }

    fn add_value(&mut self, value: &Value) {
        if self.are_too_many() {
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

    fn are_too_many(&self) -> bool {
        self.looked_at > LINES
    }

    /// Returns whether no redaction is needed.
    pub fn is_empty(&self) -> bool {
        self.lines.is_empty() && !self.are_too_many()
    }

    /// Replaces each secret in these lines with [`REDACTED`]. In a line that starts with [`CUT`], also redacts the
    /// prefix that could be the end of a secret.
    pub fn scrub<'a>(&self, printed: impl IntoIterator<Item = &'a str>) -> Vec<String> {
        let printed = printed.into_iter();
        if self.is_empty() {
            return printed.map(str::to_owned).collect();
        }
        if self.are_too_many() {
            return printed.map(|_| REDACTED.to_owned()).collect();
        }
        // Replace longer secrets first, because a secret can contain another.
        let mut secrets: Vec<&str> = self.lines.iter().map(String::as_str).collect();
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        printed.map(|line| scrubbed(&secrets, line)).collect()
    }
}

fn scrubbed(secrets: &[&str], line: &str) -> String {
    // Mark matches with NUL first. Otherwise, later passes could match inside the placeholder and keep growing the
    // line.
    let mut marked = line.to_owned();
    for secret in secrets {
        if marked.contains(secret) {
            marked = marked.replace(secret, "\0");
        }
    }
    if let (Some(rest), Some(longest)) = (marked.strip_prefix(CUT), secrets.first()) {
        let rest: String = rest.chars().skip(longest.len()).collect();
        marked = format!("{CUT}\0{rest}");
    }
    marked.replace('\0', REDACTED)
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
        let taint: Taint = ["/db/password".to_owned()].into_iter().collect();
        for pointer in ["", "/db", "/db/password", "/db/password/0"] {
            assert!(taint.touches(pointer), "{pointer:?}");
        }
        for pointer in ["/d", "/db/pass", "/db/passwords", "/db/host"] {
            assert!(!taint.touches(pointer), "{pointer:?}");
        }
        assert!(!Taint::default().touches(""));
    }

    #[test]
    fn secrets_are_redacted_from_output() {
        let scrub = |cfg: Value, taint: &str, line: &str| {
            let mut secrets = Secrets::default();
            secrets.add_of(&Taint::from_iter([taint.to_owned()]), &cfg);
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
            let line = format!("{CUT}{}", String::from_utf8_lossy(&printed[at..]));
            let shown = secrets.scrub([&*line]).concat();
            let rest = shown.replace(REDACTED, "").replace(['=', ' '], "");
            assert!(["…and", "…nd", "…d", "…"].contains(&&*rest), "{shown}");
        }
    }

    #[test]
    fn all_output_is_redacted_beyond_line_limit() {
        let mut secrets = Secrets::default();
        secrets.add(&"a\n".repeat(LINES));
        assert_eq!(secrets.scrub(["b a"]), ["b <redacted>"]);
        secrets.add("c");
        assert!(!secrets.is_empty());
        assert_eq!(secrets.scrub(["b a", "x"]), [REDACTED, REDACTED]);
        assert_eq!(secrets.former().scrub(["b a"]), ["b <redacted>"]);
    }
}
