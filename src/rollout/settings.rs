//! Defines the settings that the members of a group should agree on.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A member's rollout settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    /// The `rollout-max-unavailable` setting.
    pub max_unavailable: MaxUnavailable,
    /// The `stability-window` setting, or the longer window that the member's readiness probe requires.
    pub stability_window: Duration,
    /// The `rollout-timeout` setting.
    pub timeout: Duration,
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "rollout-max-unavailable={} stability-window={:?} rollout-timeout={:?}",
            self.max_unavailable, self.stability_window, self.timeout
        )
    }
}

/// How many members may be updating or unavailable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MaxUnavailable {
    /// A number of members.
    Count(u16),
    /// A percentage of the members.
    Percent(u8),
}

impl MaxUnavailable {
    /// Returns the limit for a group of this size: rounded down, but at least 1.
    pub fn of(self, members: usize) -> usize {
        let limit = match self {
            MaxUnavailable::Count(count) => usize::from(count),
            MaxUnavailable::Percent(percent) => members * usize::from(percent) / 100,
        };
        limit.max(1)
    }
}

impl fmt::Display for MaxUnavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MaxUnavailable::Count(count) => write!(f, "{count}"),
            MaxUnavailable::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}
