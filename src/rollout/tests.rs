//! Provides the values that the tests share.

mod formats;

use std::time::Duration;

use crate::{ConfigMapSnapshot, MaxUnavailable, Settings};

/// The default settings.
const SETTINGS: Settings = Settings {
    max_unavailable: MaxUnavailable::Percent(25),
    stability_window: Duration::from_secs(30),
    timeout: Duration::from_secs(300),
};

/// Returns a revision with one ConfigMap and one key.
fn snapshot(name: &str, value: &str) -> ConfigMapSnapshot {
    let data = [("a.toml".to_owned(), value.as_bytes().into())];
    ConfigMapSnapshot::new([(name.to_owned(), data.into())].into())
}
