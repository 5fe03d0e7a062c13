//! Defines the settings that the members of a group should agree on.

use std::fmt;
use std::time::Duration;

use kubesup_settings::MaxUnavailable;
use serde::{Deserialize, Serialize};

/// A member's rollout settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolloutSettings {
    /// The `rollout-max-unavailable` setting.
    pub max_unavailable: MaxUnavailable,
    /// The `stability-window` setting, or the longer window that the member's readiness probe requires.
    pub stability_window: Duration,
    /// The `rollout-timeout` setting, or five minutes without the canary.
    pub timeout: Duration,
}

impl fmt::Display for RolloutSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "rollout-max-unavailable={} stability-window={:?} rollout-timeout={:?}",
            self.max_unavailable, self.stability_window, self.timeout
        )
    }
}
