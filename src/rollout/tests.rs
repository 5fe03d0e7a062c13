//! Provides the values that the tests share.

mod formats;
mod group;
mod model;
mod scenarios;

use std::time::Duration;

use crate::{ConfigMapSnapshot, MaxUnavailable, Settings};

const SETTINGS: Settings = Settings {
    max_unavailable: MaxUnavailable::Percent(25),
    stability_window: Duration::from_secs(30),
    timeout: Duration::from_secs(300),
};

/// Returns a revision with one ConfigMap and one key.
fn snapshot(value: &str) -> ConfigMapSnapshot {
    let data = [("a.toml".to_owned(), value.as_bytes().into())];
    ConfigMapSnapshot::new([("web".to_owned(), data.into())].into())
}
