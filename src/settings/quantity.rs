//! Parses Kubernetes quantities, which k8s-openapi provides only as strings.
//!
//! Uses integer arithmetic, because floating-point error could round `9m` up to 10 millicores.

/// Returns the quantity times `scale`, rounded up as in Kubernetes: `500m` × 1000 = 500, `100Mi` × 1 = 104857600.
///
/// Returns `None` if the quantity is invalid, negative or too large.
pub fn to_integer(text: &str, scale: u64) -> Option<u64> {
    let (number, suffix) = split(text);
    let (before, after) = number.split_once('.').unwrap_or((number, ""));
    let (exponent10, factor) = unit(suffix)?;
    // Parsing fails if the number has several decimal points or no digits.
    let digits: u128 = format!("{before}{after}").parse().ok()?;
    let value = digits.checked_mul(factor)?.checked_mul(u128::from(scale))?;
    let exponent10 = exponent10.checked_sub(i32::try_from(after.len()).ok()?)?;
    let power = 10_u128.checked_pow(exponent10.unsigned_abs());
    let value = match (exponent10, power) {
        (0.., power) => value.checked_mul(power?)?,
        (_, Some(power)) => value.div_ceil(power),
        // The divisor overflows, so any nonzero value rounds up to 1.
        (_, None) => value.min(1),
    };
    u64::try_from(value).ok()
}

/// Returns whether the API server accepts `text` as a quantity, regardless of its sign and size.
pub fn is_quantity(text: &str) -> bool {
    let (number, suffix) = split(text.strip_prefix(['+', '-']).unwrap_or(text));
    !text.is_empty() && number.matches('.').count() <= 1 && unit(suffix).is_some()
}

/// Splits a quantity into its number and its suffix.
fn split(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    text.split_at(end.unwrap_or(text.len()))
}

/// Returns the power of ten and the binary factor for a suffix.
fn unit(suffix: &str) -> Option<(i32, u128)> {
    let unit = match suffix {
        "n" => (-9, 1),
        "u" => (-6, 1),
        "m" => (-3, 1),
        "" => (0, 1),
        "k" => (3, 1),
        "M" => (6, 1),
        "G" => (9, 1),
        "T" => (12, 1),
        "P" => (15, 1),
        "E" => (18, 1),
        "Ki" => (0, 1 << 10),
        "Mi" => (0, 1 << 20),
        "Gi" => (0, 1 << 30),
        "Ti" => (0, 1 << 40),
        "Pi" => (0, 1 << 50),
        "Ei" => (0, 1 << 60),
        exponent => (exponent.strip_prefix(['e', 'E'])?.parse().ok()?, 1),
    };
    Some(unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_kubernetes_quantity_formats() {
        for (text, scale, value) in [
            ("500m", 1000, Some(500)),
            ("1.5", 1000, Some(1500)),
            (".5", 1000, Some(500)),
            ("2.007", 1000, Some(2007)),
            ("0", 1000, Some(0)),
            ("1Gi", 1, Some(1 << 30)),
            ("1.5Gi", 1, Some(3 << 29)),
            ("1Ei", 1, Some(1 << 60)),
            ("1E", 1, Some(1_000_000_000_000_000_000)),
            ("1e3", 1, Some(1000)),
            ("1E3", 1, Some(1000)),
            ("5e-1", 1000, Some(500)),
            ("2G", 1, Some(2_000_000_000)),
            // A nonzero quantity never rounds to zero.
            ("100n", 1000, Some(1)),
            ("0.1", 1, Some(1)),
            ("1e-99", 1, Some(1)),
            ("-1", 1, None),
            ("x", 1, None),
            ("", 1, None),
            (".", 1, None),
            ("1.2.3", 1, None),
            ("1ki", 1, None),
            ("1e", 1, None),
            ("1e99", 1, None),
            ("100Ei", 1, None),
        ] {
            assert_eq!(to_integer(text, scale), value, "{text}");
        }
    }

    #[test]
    fn accepts_numbers_with_suffix_or_exponent() {
        for text in [
            "0", "1.5", ".5", "1.", "500m", "1Gi", "-2k", "+3", "1e3", "1E-3", "2E",
        ] {
            assert!(is_quantity(text), "{text}");
        }
        for text in ["", "1GB", "1gi", "1 Gi", "{{ x }}", "1e", "1.2.3", "m5"] {
            assert!(!is_quantity(text), "{text}");
        }
    }

    #[test]
    fn millicores_parse_without_rounding_error() {
        for millis in 0..=5000 {
            assert_eq!(to_integer(&format!("{millis}m"), 1000), Some(millis));
            let cores = format!("{}.{:03}", millis / 1000, millis % 1000);
            assert_eq!(to_integer(&cores, 1000), Some(millis), "{cores}");
        }
    }
}
