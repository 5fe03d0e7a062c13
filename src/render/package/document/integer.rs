//! Detects JSON integers that exceed 64 bits. The parser would convert them to floats and lose precision.

use super::node::too_large;

/// Returns the byte offset and an error message if the JSON input contains such an integer.
pub(super) fn check(text: &str) -> Result<(), (usize, String)> {
    let is_number_byte =
        |byte: u8| byte.is_ascii_digit() || matches!(byte, b'-' | b'+' | b'.' | b'e' | b'E');
    let bytes = text.as_bytes();
    let mut at = 0;
    while let Some(byte) = bytes.get(at) {
        let rest = bytes.get(at..).unwrap_or_default();
        let length = match byte {
            b'"' => string(rest),
            b'-' | b'0'..=b'9' => rest
                .iter()
                .take_while(|byte| is_number_byte(**byte))
                .count(),
            _ => 1,
        };
        let number = text.get(at..at + length).unwrap_or_default();
        if *byte != b'"' && is_integer(number) && !fits(number) {
            return Err((at, too_large(number)));
        }
        at += length;
    }
    Ok(())
}

/// Returns whether the input consists of digits with an optional sign.
pub(super) fn is_integer(text: &str) -> bool {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
}

fn fits(integer: &str) -> bool {
    integer.parse::<i64>().is_ok() || integer.parse::<u64>().is_ok()
}

/// Returns the length in bytes of the string literal at the start of `bytes`.
fn string(bytes: &[u8]) -> usize {
    let mut escaped = false;
    let end = bytes.iter().skip(1).position(|byte| {
        let ends = !escaped && *byte == b'"';
        escaped = !escaped && *byte == b'\\';
        ends
    });
    end.map_or(bytes.len(), |end| end + 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_offset_of_integer_beyond_64_bits() {
        for (text, column) in [
            (r#"{"x":18446744073709551616}"#, 6),
            (r#"{"\"1":"\\", "x": [1, -9223372036854775809]}"#, 23),
        ] {
            let (at, reason) = check(text).expect_err(text);
            assert_eq!(at + 1, column, "{text}");
            assert!(reason.contains("too large; write it as a string"));
        }
    }

    #[test]
    fn accepts_floats_strings_and_64_bit_integers() {
        for text in [
            r#"{"x": 18446744073709551615, "y": -9223372036854775808}"#,
            r#"{"x": 18446744073709551616.0, "y": 1e30, "z": -1E+400}"#,
            r#"{"99999999999999999999": "99999999999999999999\""}"#,
            "",
            "\"",
        ] {
            assert_eq!(check(text), Ok(()), "{text}");
        }
    }
}
