//! Parses durations such as `500ms`, `30s`, `1m30s` and `2h`.
//!
//! A unit is required, except in Habitat-compatible flags, where a bare number means seconds.

use std::time::Duration;

/// The maximum value of a duration setting: 50 years.
///
/// Larger values could overflow clock arithmetic, and a Lease stores its duration in seconds as a 31-bit value.
const MAX_DURATION: Duration = Duration::from_secs(50 * 365 * 24 * 3600);

/// An error from parsing a duration. Callers prefix the message with the quoted input.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseDurationError {
    /// The syntax is invalid.
    #[error("is not a valid duration: expected a number with a unit, such as 500ms, 30s, 5m or 1h")]
    Invalid,
    /// The duration exceeds the maximum.
    #[error("is too long: the maximum is {}h (50 years)", MAX_DURATION.as_secs() / 3600)]
    TooLong,
}

fn bounded(time: Duration) -> Result<Duration, ParseDurationError> {
    if time > MAX_DURATION {
        return Err(ParseDurationError::TooLong);
    }
    Ok(time)
}

/// Parses a duration such as `1m30s`: a sum of integers with the units `ms`, `s`, `m` or `h`, in any order.
pub fn parse(text: &str) -> Result<Duration, ParseDurationError> {
    let mut total = Duration::ZERO;
    let mut rest = text.trim();
    if rest.is_empty() {
        return Err(ParseDurationError::Invalid);
    }
    while !rest.is_empty() {
        let digits = rest
            .find(|c: char| !c.is_ascii_digit())
            .ok_or(ParseDurationError::Invalid)?;
        let (number, tail) = rest.split_at(digits);
        let number: u64 = number.parse().map_err(|_| ParseDurationError::Invalid)?;
        let letters = tail
            .find(|c: char| c.is_ascii_digit())
            .unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(letters);
        let part = match unit {
            "ms" => Some(Duration::from_millis(number)),
            "s" => Some(Duration::from_secs(number)),
            "m" => number.checked_mul(60).map(Duration::from_secs),
            "h" => number.checked_mul(3600).map(Duration::from_secs),
            _ => None,
        };
        total = part
            .and_then(|part| total.checked_add(part))
            .ok_or(ParseDurationError::Invalid)?;
        rest = tail;
    }
    bounded(total)
}

/// Parses a bare number as seconds, as Habitat's flags do. Otherwise behaves like [`parse`].
pub fn parse_or_seconds(text: &str) -> Result<Duration, ParseDurationError> {
    match text.trim().parse::<u64>() {
        Ok(seconds) => bounded(Duration::from_secs(seconds)),
        Err(_) => parse(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_multiple_units() {
        assert_eq!(parse("1m30s"), Ok(Duration::from_secs(90)));
        assert_eq!(parse("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(parse(" 2h "), Ok(Duration::from_secs(7200)));
        assert_eq!(parse("0s"), Ok(Duration::ZERO));
    }

    #[test]
    fn rejects_invalid_syntax() {
        for text in [
            "",
            "30",
            "s",
            "1d",
            "-1s",
            "1.5s",
            "99999999999999999999s",
            "18446744073709551615h",
        ] {
            assert_eq!(parse(text), Err(ParseDurationError::Invalid), "{text}");
        }
    }

    #[test]
    fn rejects_duration_above_maximum() {
        assert_eq!(parse("438000h"), Ok(MAX_DURATION));
        for text in [
            "438000h1ms",
            "18446744073709551615s",
            "18446744073709551615",
        ] {
            assert_eq!(
                parse_or_seconds(text),
                Err(ParseDurationError::TooLong),
                "{text}"
            );
        }
    }

    #[test]
    fn habitat_flags_accept_bare_seconds() {
        assert_eq!(parse_or_seconds("30"), Ok(Duration::from_secs(30)));
        assert_eq!(parse_or_seconds("30s"), Ok(Duration::from_secs(30)));
    }
}
