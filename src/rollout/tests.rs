//! Provides the values that the tests share.

pub mod fixture;
mod formats;
mod rules;
mod samples;
mod updates;

use std::time::Duration;

use crate::{ConfigMapRevision, MaxUnavailable, RolloutSettings};

/// The default settings.
pub const SETTINGS: RolloutSettings = RolloutSettings {
    max_unavailable: MaxUnavailable::Percent(25),
    stability_window: Duration::from_secs(30),
    timeout: Duration::from_secs(300),
};

/// The description of a situation, the change that produces it, and the expected result.
pub type TableRow<Case, T> = (&'static str, fn(&mut Case), T);

/// Applies the change of each row to the default case, and compares the result.
#[track_caller]
pub fn assert_table<Case: Default, T: PartialEq + std::fmt::Debug>(
    result: impl Fn(&Case) -> T,
    rows: &[TableRow<Case, T>],
) {
    for (situation, change, expected) in rows {
        let mut case = Case::default();
        change(&mut case);
        assert_eq!(result(&case), *expected, "{situation}");
    }
}

/// Returns a revision with one ConfigMap and one key.
pub fn config_maps(name: &str, value: &str) -> ConfigMapRevision {
    let data = [("a.toml".to_owned(), value.as_bytes().into())];
    ConfigMapRevision::new([(name.to_owned(), data.into())].into())
}
