//! Resolves YAML 1.1 scalars exactly as kubectl's YAML library does.

use std::borrow::Cow;

use ::base64::Engine as _;
use ::base64::alphabet::STANDARD;
use ::base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use granit_parser::Tag;

use super::Data;

/// A resolved scalar.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Scalar<'t> {
    Null,
    Bool(bool),
    Integer(i64),
    /// A float as parsed, which can be a whole or non-finite number.
    Float(f64),
    Text(Cow<'t, str>),
}

/// Resolves the keywords for booleans, null and non-finite floats.
fn word(text: &str) -> Option<Scalar<'static>> {
    Some(match text {
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => {
            Scalar::Bool(true)
        }
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => {
            Scalar::Bool(false)
        }
        "" | "~" | "null" | "Null" | "NULL" => Scalar::Null,
        ".nan" | ".NaN" | ".NAN" => Scalar::Float(f64::NAN),
        ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" => Scalar::Float(f64::INFINITY),
        "-.inf" | "-.Inf" | "-.INF" => Scalar::Float(f64::NEG_INFINITY),
        _ => return None,
    })
}

/// Resolves an unquoted, untagged scalar. Dates and times are strings.
pub(super) fn plain(text: Cow<'_, str>) -> Scalar<'_> {
    if let Some(word) = word(&text) {
        return word;
    }
    let number = match text.bytes().next() {
        // A number that starts with a dot cannot contain `_`.
        Some(b'.') => decimal(&text),
        Some(b'+' | b'-' | b'0'..=b'9') => {
            let digits = text.replace('_', "");
            integer(&digits).or_else(|| decimal(&digits))
        }
        _ => None,
    };
    number.unwrap_or(Scalar::Text(text))
}

/// Parses an integer with an optional sign and base. `0755` and `0o755` are octal. Returns `None` beyond 64 bits.
fn integer(text: &str) -> Option<Scalar<'static>> {
    let (sign, digits) = match text.strip_prefix(['+', '-']) {
        Some(digits) => (text.bytes().next(), digits),
        None => (None, text),
    };
    let (base, digits) = match (digits.get(..2), digits.get(2..)) {
        (Some("0x" | "0X"), Some(rest)) if !rest.is_empty() => (16, rest),
        (Some("0o" | "0O"), Some(rest)) if !rest.is_empty() => (8, rest),
        (Some("0b" | "0B"), Some(rest)) if !rest.is_empty() => (2, rest),
        _ if digits.starts_with('0') => (8, digits),
        _ => (10, digits),
    };
    if digits.is_empty() || !digits.chars().all(|digit| digit.is_digit(base)) {
        return None;
    }
    let magnitude = u64::from_str_radix(digits, base).ok()?;
    let value = match sign {
        Some(b'-') => i64::try_from(-i128::from(magnitude)),
        _ => i64::try_from(magnitude),
    };
    match value {
        Ok(value) => Some(Scalar::Integer(value)),
        // This is an integer in YAML, but becomes a float after conversion to JSON.
        #[expect(
            clippy::cast_precision_loss,
            reason = "kubectl loses the same precision"
        )]
        Err(_) if sign.is_none() => Some(Scalar::Float(magnitude as f64)),
        Err(_) => None,
    }
}

/// Parses a decimal number with an optional fraction and exponent.
fn decimal(text: &str) -> Option<Scalar<'static>> {
    let magnitude = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (mantissa, exponent) = match magnitude.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent)),
        None => (magnitude, None),
    };
    let are_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let is_mantissa =
        are_digits(whole) && are_digits(fraction) && !(whole.is_empty() && fraction.is_empty());
    let is_exponent = exponent.is_none_or(|exponent| {
        let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
        !digits.is_empty() && are_digits(digits)
    });
    let value: f64 = text.parse().ok()?;
    (is_mantissa && is_exponent && value.is_finite()).then_some(Scalar::Float(value))
}

/// Resolves a tagged scalar, or returns an error message.
pub(super) fn tagged<'t>(tag: &Tag, text: Cow<'t, str>) -> Result<Scalar<'t>, String> {
    let name = format!("{}{}", tag.handle(), tag.suffix());
    let mismatch =
        |tag_name: &str| format!("the value does not match the tag !!{tag_name}; remove the tag");
    match name.strip_prefix("tag:yaml.org,2002:") {
        Some("binary") => {
            let bytes = base64(&text).ok_or_else(|| mismatch("binary"))?;
            Ok(Scalar::Text(
                String::from_utf8_lossy(&bytes).into_owned().into(),
            ))
        }
        Some(name @ ("bool" | "int" | "float" | "null")) => match (name, plain(text)) {
            ("bool", value @ Scalar::Bool(_))
            | ("int", value @ Scalar::Integer(_))
            | ("float", value @ (Scalar::Integer(_) | Scalar::Float(_)))
            | ("null", value @ Scalar::Null) => Ok(value),
            _ => Err(mismatch(name)),
        },
        _ => Ok(Scalar::Text(text)),
    }
}

impl Scalar<'_> {
    /// Converts the scalar to a value, or returns an error message.
    pub(super) fn into_data(self) -> Result<Data, String> {
        Ok(match self {
            Scalar::Null => Data::Null,
            Scalar::Bool(value) => Data::Bool(value),
            Scalar::Integer(value) => Data::Integer(value),
            Scalar::Float(value) if value.is_finite() => Data::number(value),
            Scalar::Float(_) => {
                return Err(
                    "not a finite number, which JSON requires; put the value in quotes".into(),
                );
            }
            Scalar::Text(text) => Data::Text(text.into_owned()),
        })
    }

    /// Converts the scalar to a map key, or returns an error message.
    pub(super) fn into_name(self) -> Result<String, String> {
        Ok(match self {
            Scalar::Null => {
                return Err(
                    "the key before the colon is missing or null; put the key in quotes".into(),
                );
            }
            Scalar::Bool(value) => value.to_string(),
            Scalar::Integer(value) => value.to_string(),
            Scalar::Float(value) if value.is_nan() => ".nan".to_owned(),
            Scalar::Float(f64::INFINITY) => ".inf".to_owned(),
            Scalar::Float(f64::NEG_INFINITY) => "-.inf".to_owned(),
            Scalar::Float(value) => format_float_key(value),
            Scalar::Text(text) => text.into_owned(),
        })
    }
}

/// Formats a number like Go's `%g` with 32-bit precision, which kubectl uses for keys such as `1.10`.
fn format_float_key(value: f64) -> String {
    #[expect(
        clippy::cast_possible_truncation,
        reason = "kubectl formats keys with 32-bit precision"
    )]
    let value = value as f32;
    let scientific = format!("{value:e}");
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or_default();
    if (-4..6).contains(&exponent) {
        return value.to_string();
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{mantissa}e{sign}{:02}", exponent.abs())
}

/// Encodes bytes as base64.
pub fn to_base64(bytes: &[u8]) -> String {
    ::base64::engine::general_purpose::STANDARD.encode(bytes)
}

/// Decodes base64 and ignores newlines, as Go does. Returns `None` for invalid input.
pub fn base64(text: &str) -> Option<Vec<u8>> {
    const LENIENT: GeneralPurposeConfig = GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::RequireCanonical);
    let engine = GeneralPurpose::new(&STANDARD, LENIENT);
    engine.decode(text.replace(['\r', '\n'], "")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Result<Data, String> {
        plain(text.into()).into_data()
    }

    #[test]
    fn resolves_yaml_1_1_keywords_and_numbers() {
        for (text, expected) in [
            ("yes", Data::Bool(true)),
            ("Off", Data::Bool(false)),
            ("y", Data::Bool(true)),
            ("yEs", Data::Text("yEs".into())),
            ("~", Data::Null),
            ("", Data::Null),
            ("0755", Data::Integer(493)),
            ("0o755", Data::Integer(493)),
            ("-0x1F", Data::Integer(-31)),
            ("0b101", Data::Integer(5)),
            ("1_000", Data::Integer(1000)),
            ("08", Data::Integer(8)),
            ("0", Data::Integer(0)),
            ("-9223372036854775808", Data::Integer(i64::MIN)),
            ("30.0", Data::Integer(30)),
            ("1e3", Data::Integer(1000)),
            ("1.30", Data::Float(1.3)),
            (".5", Data::Float(0.5)),
            ("1_0.5", Data::Float(10.5)),
            ("9509425349e4", Data::Integer(95_094_253_490_000)),
            (
                "18446744073709551615",
                Data::Float(18_446_744_073_709_551_615.0),
            ),
            ("12:30:45", Data::Text("12:30:45".into())),
            ("2001-12-14", Data::Text("2001-12-14".into())),
            ("1e999", Data::Text("1e999".into())),
            ("0x", Data::Text("0x".into())),
            ("1.2.3", Data::Text("1.2.3".into())),
            ("+", Data::Text("+".into())),
            (".", Data::Text(".".into())),
            (".5_0", Data::Text(".5_0".into())),
        ] {
            assert_eq!(value(text), Ok(expected), "{text}");
        }
        for text in [".inf", "-.Inf", ".NaN"] {
            assert!(value(text).is_err(), "{text}");
        }
    }

    #[test]
    fn keys_are_converted_to_strings() {
        for (text, expected) in [
            ("on", "true"),
            ("0644", "420"),
            ("1.10", "1.1"),
            ("1.0", "1"),
            ("1000000.0", "1e+06"),
            ("0.00001", "1e-05"),
            ("a b", "a b"),
        ] {
            assert_eq!(plain(text.into()).into_name().as_deref(), Ok(expected));
        }
        assert!(plain("~".into()).into_name().is_err());
    }

    #[test]
    fn base64_allows_newlines_and_requires_padding() {
        assert_eq!(base64("aGVs\r\nbG8=\n").as_deref(), Some(&b"hello"[..]));
        assert_eq!(base64("aGVsbG8"), None);
        assert_eq!(base64("aGVs bG8="), None);
    }
}
