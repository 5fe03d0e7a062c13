//! Validates values from untrusted objects before templates can use them.
//!
//! Hooks are shell scripts, so permission to write an EndpointSlice or a Service must not allow code injection. Invalid
//! values are dropped, never modified.

use std::net::IpAddr;

use kubesup_settings::names::{MAX_LABEL_BYTES, is_word};
pub use kubesup_settings::names::{is_label, is_label_value, is_name};

/// The maximum number of characters shown for an invalid value.
const MAX_DISPLAY_CHARS: usize = 60;

/// Returns whether `text` is a UID of letters, digits and `-`. The API server generates UUIDs, and the kubelet
/// generates 32 hex digits.
pub fn is_uid(text: &str) -> bool {
    is_word(
        text,
        MAX_LABEL_BYTES,
        |byte| byte.is_ascii_alphanumeric(),
        b"-",
    )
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
pub(super) struct InvalidValues {
    count: usize,
    first: Option<String>,
}

impl InvalidValues {
    /// Returns `text` if it is valid. Otherwise, records it as an invalid `field`.
    pub(super) fn check<'a>(
        &mut self,
        is_valid: impl Fn(&str) -> bool,
        text: &'a str,
        field: &str,
    ) -> Option<&'a str> {
        if is_valid(text) {
            return Some(text);
        }
        self.count += 1;
        self.first
            .get_or_insert_with(|| format!("{field} {}", quoted(text)));
        None
    }

    /// Adds the ignored values from `other`.
    pub(super) fn add(&mut self, other: &InvalidValues) {
        self.count += other.count;
        if self.first.is_none() {
            self.first.clone_from(&other.first);
        }
    }

    /// Returns a warning such as `EndpointSlices of Service shop/db: ignoring 3 invalid values, starting with address
    /// "x"`.
    pub(super) fn line(&self, source: &str) -> Option<String> {
        let first = self.first.as_ref()?;
        let count = match self.count {
            1 => "ignoring invalid".to_owned(),
            count => {
                format!("ignoring {count} invalid values, starting with")
            }
        };
        Some(format!("{source}: {count} {first}"))
    }
}

/// Quotes, escapes and truncates a value.
fn quoted(text: &str) -> String {
    let short: String = text.chars().take(MAX_DISPLAY_CHARS).collect();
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
        type Case<'a> = (fn(&str) -> bool, &'a [&'a str]);
        let all: [Case<'_>; 5] = [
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
        for (is_valid, good) in all {
            assert!(good.iter().all(|word| is_valid(word)), "{good:?}");
            for word in INJECTED {
                assert!(
                    !is_valid(word),
                    "{word:?} passes the validator for {good:?}"
                );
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
        let mut out = InvalidValues::default();
        assert_eq!(out.line("x"), None);
        assert_eq!(out.check(is_name, "a", "name"), Some("a"));
        assert_eq!(out.check(is_name, "\u{1b}$(x)", "name"), None);
        let one = "x: ignoring invalid name \"\\u{1b}$(x)\"";
        assert_eq!(out.line("x").as_deref(), Some(one));
        out.check(is_name, &"X".repeat(10_000), "name");
        let both = out.line("x").unwrap_or_default();
        assert!(
            both.contains("2 invalid values") && both.len() < 200,
            "{both}"
        );
    }
}
