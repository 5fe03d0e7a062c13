//! Formats supervisor status and history for a terminal.
//!
//! Unknown and missing fields are tolerated, so responses from other kubesup versions can be displayed.

mod causes;
pub mod changes;
pub mod diff;
pub mod status;
pub mod table;
pub mod wrap;

use std::time::Duration;

use kubesup_service::status_body::StatusBody;
use kubesup_settings::printable;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The displayed fields of `/v1/status`.
pub type Status = StatusBody<Value>;

/// The status of a Pod, or the reason why it is unknown.
pub type PodStatus = Result<Status, FailedQuery>;

/// A failed query for the status of a Pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedQuery {
    /// The name of the Pod, without its namespace.
    pub pod: String,
    /// The reason.
    pub message: String,
}

/// The layout of `status` and `history`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Width {
    /// The main fields, within [`wrap::COLUMNS`]. This also applies to a pipe, because `kubectl exec` does not allocate
    /// a terminal by default.
    Narrow,
    /// All fields, with each message on one line.
    Wide,
}

impl Width {
    /// Returns the label and the text, wrapped if the layout is narrow.
    fn labeled(self, label: &str, text: &str) -> String {
        match self {
            Width::Narrow => wrap::labeled(label, text),
            Width::Wide => format!("{label}{text}"),
        }
    }
}

/// Converts a supervisor's response for display. Escapes every string, because a Pod can send terminal controls.
pub fn read<T: DeserializeOwned>(response: &Value) -> Result<T, serde_json::Error> {
    serde_json::from_value(escaped(response))
}

fn escaped(value: &Value) -> Value {
    match value {
        Value::String(text) => printable::line(text).into(),
        Value::Array(items) => items.iter().map(escaped).collect(),
        Value::Object(map) => map
            .iter()
            .map(|(key, item)| (printable::line(key), escaped(item)))
            .collect(),
        other => other.clone(),
    }
}

/// Returns the name that a response uses for an enum variant, such as `roll_back`.
pub fn name(variant: impl Serialize) -> String {
    json!(variant).as_str().unwrap_or_default().to_owned()
}

/// Returns the name of the Pod, without its namespace.
fn pod_name(status: &Status) -> &str {
    let pod = status
        .pod
        .as_deref()
        .or(status.service_group.as_deref())
        .unwrap_or_default();
    pod.split_once('/').map_or(pod, |(_, name)| name)
}

/// Formats the time between two Unix timestamps as `12s`, `5m`, `3h` or `2d`.
pub fn ago(since: u64, now: u64) -> String {
    age(Duration::from_secs(now.saturating_sub(since)))
}

/// Formats a duration with a single unit, like [`ago`].
pub fn age(time: Duration) -> String {
    let seconds = time.as_secs();
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_uses_single_unit() {
        let formatted =
            [0, 119, 120, 7_199, 7_200, 172_800].map(|since| ago(1_000_000 - since, 1_000_000));
        assert_eq!(formatted, ["0s", "119s", "2m", "119m", "2h", "2d"]);
        assert_eq!(ago(9, 3), "0s", "clock skew");
    }
}
