//! Provides the values that the tests share.

mod fixture;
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

/// Returns a revision with one ConfigMap and one key.
pub fn config_maps(name: &str, value: &str) -> ConfigMapRevision {
    let data = [("a.toml".to_owned(), value.as_bytes().into())];
    ConfigMapRevision::new([(name.to_owned(), data.into())].into())
}
