//! Finds the undefined `cfg` values that an edit introduces.

use std::collections::BTreeSet;

use super::undefined::{self, UndefinedRef, UndefinedValue};
use crate::package::Package;
use crate::package::location::{Located, Location, position};
use crate::package::problems::MAX_PROBLEMS;

/// A value that is printed and undefined with an edit, but was not before.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot render template: {}{}: {{{{{}}}}} is undefined with this edit; fix the name, set the value, or guard it \
     with if or default",
    .0.origin,
    position(.0.line, None),
    .0.path
)]
pub(crate) struct IntroducedValue(UndefinedValue);

impl Located for IntroducedValue {
    fn location(&self) -> Option<&Location> {
        Some(&self.0.origin)
    }

    fn line(&self) -> Option<usize> {
        self.0.line
    }
}

/// Returns the values that only `after` has, with their locations in its package. A value can move to another file.
pub(crate) fn find(
    before: &[UndefinedRef],
    after: &[UndefinedRef],
    package: &Package,
) -> Vec<IntroducedValue> {
    let mut known: BTreeSet<&str> = before.iter().map(UndefinedRef::name).collect();
    let new = after.iter().filter(|it| known.insert(it.name()));
    let new: Vec<UndefinedRef> = new.take(MAX_PROBLEMS).cloned().collect();
    let values = undefined::locate(package, &new);
    values.into_iter().map(IntroducedValue).collect()
}
