//! Matches names against patterns in which `*` stands for any text.

/// Returns whether the whole name matches.
pub fn matches(pattern: &str, name: &str) -> bool {
    let mut literals = pattern.split('*');
    let (Some(first), Some(last)) = (literals.next(), literals.next_back()) else {
        return pattern == name;
    };
    let middle = name.strip_prefix(first);
    let Some(middle) = middle.and_then(|rest| rest.strip_suffix(last)) else {
        return false;
    };
    literals
        .try_fold(middle, |rest, literal| Some(rest.split_once(literal)?.1))
        .is_some()
}
