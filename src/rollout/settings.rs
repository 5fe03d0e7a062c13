//! Defines the settings that the members of a group should agree on.

use std::time::Duration;

use kubesup_settings::MaxUnavailable;
use serde::{Deserialize, Serialize};

/// A member's rollout settings.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    derive_more::Display,
)]
#[serde(rename_all = "camelCase")]
#[display(
    "rollout-max-unavailable={max_unavailable} stability-window={stability_window:?} rollout-timeout={timeout:?}"
)]
pub struct RolloutSettings {
    /// The `rollout-max-unavailable` setting.
    pub max_unavailable: MaxUnavailable,
    /// The `stability-window` setting, or the longer window that the member's readiness probe requires.
    pub stability_window: Duration,
    /// The `rollout-timeout` setting, or five minutes without the canary.
    pub timeout: Duration,
}
