//! Validates values from untrusted objects before templates can use them.
//!
//! Hooks are shell scripts, so permission to write an EndpointSlice or a Service must not allow code injection. Invalid
//! values are dropped, never modified.

use std::net::IpAddr;

use kubesup_common::names::{LABEL, is_word};
pub use kubesup_common::names::{is_label, is_label_value, is_name};

/// The maximum number of characters shown for an invalid value.
///
/// Rationale: keeps the warning readable.
const SHOWN: usize = 60;
/// The maximum length of a file name, in bytes.
///
/// Rationale: this is `NAME_MAX` on Linux file systems.
const FILE: usize = 255;
/// The maximum length of a ConfigMap's `kubesup.dev/folder` annotation, in bytes.
///
/// Rationale: the full path, including the root and the file name, must stay below 4,096 bytes.
/// At the limit: kubesup ignores the ConfigMap's files and reports a warning.
const FOLDER: usize = 1_024;

/// Returns whether `text` is a relative path, such as `team/database`, that cannot escape its parent directory and is
/// short enough to open.
pub fn is_folder(text: &str) -> bool {
    text.len() <= FOLDER && text.split('/').all(is_file_name)
}

/// Returns whether `text` is a valid file or directory name.
pub fn is_file_name(text: &str) -> bool {
    let is_odd = |character: char| character == '/' || character.is_control();
    !["", ".", ".."].contains(&text) && text.len() <= FILE && !text.contains(is_odd)
}

/// Returns whether `text` is a UID of letters, digits and `-`. The API server generates UUIDs, and the kubelet
/// generates 32 hex digits.
pub fn is_uid(text: &str) -> bool {
    is_word(text, LABEL, |byte| byte.is_ascii_alphanumeric(), b"-")
}

/// Returns whether `text` is an IPv4 or IPv6 address without a zone.
pub fn is_address(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
}

/// Returns whether `number` is a valid port.
pub fn is_port(number: i32) -> bool {
    (1..=65_535).contains(&number)
}

/// Returns whether an exported string is a single line that a shell leaves unchanged inside double quotes.
///
/// Exports are configuration values, so the characters of URLs and DSNs are allowed.
pub fn is_quotable(text: &str) -> bool {
    let expands = |character| matches!(character, '$' | '`' | '"' | '\\');
    !text.contains(|character: char| character.is_control() || expands(character))
}

/// The number of ignored values and a description of the first value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct LeftOut {
    count: usize,
    first: Option<String>,
}

impl LeftOut {
    /// Returns `text` if it is valid. Otherwise, records it as an invalid `field`.
    pub(super) fn unless<'a>(
        &mut self,
        has_form: impl Fn(&str) -> bool,
        text: &'a str,
        what: &str,
    ) -> Option<&'a str> {
        if has_form(text) {
            return Some(text);
        }
        self.count += 1;
        self.first
            .get_or_insert_with(|| format!("{what} {}", shown(text)));
        None
    }

    /// Adds the ignored values from `other`.
    pub(super) fn add(&mut self, other: &LeftOut) {
        self.count += other.count;
        if self.first.is_none() {
            self.first.clone_from(&other.first);
        }
    }

    /// Returns a warning such as `EndpointSlices of Service shop/db: ignoring 3 invalid values, starting with address
    /// "x"`.
    pub(super) fn line(&self, place: &str) -> Option<String> {
        let first = self.first.as_ref()?;
        let count = match self.count {
            1 => "ignoring invalid".to_owned(),
            count => {
                format!("ignoring {count} invalid values, starting with")
            }
        };
        Some(format!("{place}: {count} {first}"))
    }
}

/// Quotes, escapes and truncates a value.
fn shown(text: &str) -> String {
    let short: String = text.chars().take(SHOWN).collect();
    if short.len() < text.len() {
        format!("{short:?}…")
    } else {
        format!("{short:?}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Injection attempts and other unsafe values.
    const INJECTED: [&str; 8] = [
        "$(reboot)",
        "`reboot`",
        "a;reboot",
        "a\nreboot",
        "a b",
        "a\u{1b}[2J",
        "",
        "../../x",
    ];

    #[test]
    fn validators_accept_valid_values_and_reject_injection() {
        type Form<'a> = (fn(&str) -> bool, &'a [&'a str]);
        let all: [Form<'_>; 5] = [
            (
                is_name,
                &["db-0", "ip-10-0-0-1.eu-west-1.compute.internal", "0"],
            ),
            (is_label, &["db-0", "http2"]),
            (is_label_value, &["eu-west-1a", "Zone_1.b"]),
            (
                is_uid,
                &[
                    "0b5c9ed2-0b4e-4f6f-9d0e-5d6a6a1f3c11",
                    "d41d8cd98f00b204e9800998ecf8427e",
                ],
            ),
            (is_address, &["10.0.0.1", "fd00::1", "::ffff:10.0.0.1"]),
        ];
        for (has_form, good) in all {
            assert!(good.iter().all(|word| has_form(word)), "{good:?}");
            for word in INJECTED {
                assert!(!has_form(word), "{word:?} passes the validator for {good:?}");
            }
        }
        for word in ["10.0.0.256", "fd00::1%eth0", "10.0.0.1 ", "example.com"] {
            assert!(!is_address(word), "{word}");
        }
        assert!(!is_name(&"x".repeat(254)) && !is_name("-a") && !is_name("Db") && !is_label("a.b"));
        assert!(is_port(1) && is_port(65_535) && !is_port(0) && !is_port(65_536));
    }

    #[test]
    fn exports_must_be_safe_in_double_quotes() {
        for text in [
            "postgres://app:p%40ss;w'd@db.shop:5432/x?sslmode=disable&application_name=web#a",
            "Server=db;Database=x;Options=(a|b)<c>",
            "a b, c!",
            "größer",
            "",
        ] {
            assert!(is_quotable(text), "{text}");
        }
        assert!(is_quotable(&"x".repeat(100_000)));
        for text in [
            "$(reboot)",
            "${HOME}",
            "`id`",
            "a\nb",
            "a\u{1b}[2J",
            "a\" b",
            "a\\",
        ] {
            assert!(!is_quotable(text), "{text}");
        }
    }

    #[test]
    fn invalid_values_produce_one_short_warning() {
        let mut out = LeftOut::default();
        assert_eq!(out.line("x"), None);
        assert_eq!(out.unless(is_name, "a", "name"), Some("a"));
        assert_eq!(out.unless(is_name, "\u{1b}$(x)", "name"), None);
        let one =
            "x: ignoring invalid name \"\\u{1b}$(x)\"";
        assert_eq!(out.line("x").as_deref(), Some(one));
        out.unless(is_name, &"X".repeat(10_000), "name");
        let both = out.line("x").unwrap_or_default();
        assert!(both.contains("2 invalid values") && both.len() < 200, "{both}");
    }
}
