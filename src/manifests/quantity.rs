//! Owns the form of a quantity such as `500m` or `1Gi`. Never its value.

const UNITS: [&str; 15] = [
    "n", "u", "m", "k", "M", "G", "T", "P", "E", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei",
];

/// A number with a unit or an exponent, as the API server reads it.
pub(super) fn is_quantity(text: &str) -> bool {
    let is_digit = |character: char| character.is_ascii_digit();
    let magnitude = text.strip_prefix(['+', '-']).unwrap_or(text);
    let rest = magnitude.trim_start_matches(is_digit);
    let rest = match rest.strip_prefix('.') {
        Some(fraction) => fraction.trim_start_matches(is_digit),
        None => rest,
    };
    let is_unit = rest.is_empty() || UNITS.contains(&rest);
    let is_exponent = rest.strip_prefix(['e', 'E']).is_some_and(|exponent| {
        let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
        !digits.is_empty() && digits.chars().all(is_digit)
    });
    !text.is_empty() && (is_unit || is_exponent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantity_is_a_number_with_a_unit_or_an_exponent() {
        for text in [
            "0", "1.5", ".5", "1.", "500m", "1Gi", "-2k", "+3", "1e3", "1E-3", "2E",
        ] {
            assert!(is_quantity(text), "{text}");
        }
        for text in ["", "1GB", "1gi", "1 Gi", "{{ x }}", "1e", "1.2.3", "m5"] {
            assert!(!is_quantity(text), "{text}");
        }
    }
}
