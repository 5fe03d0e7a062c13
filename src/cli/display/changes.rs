//! Formats and filters history entries.

use std::fmt::Write as _;

use jiff::Timestamp;
use kubesup_settings::printable;
use serde::Deserialize;

use super::table::{ColorMode, Tone, colored};

/// An entry of `/v1/history`.
#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
pub struct Change {
    /// The entry number.
    pub id: u64,
    /// A sequence number that increases with each update of the entry.
    pub sequence: u64,
    /// The time of the change, in Unix seconds.
    pub last_seen_at: u64,
    /// The cause of the change.
    pub cause: String,
    /// The action that the change required.
    pub action: String,
    revision: Option<String>,
    changed: Vec<Changed>,
    files: Vec<String>,
    hooks: Vec<Hook>,
    result: Outcome,
}

#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
struct Changed {
    object: String,
    key: Option<String>,
    change: String,
}

#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
struct Hook {
    hook: String,
    pid: Option<i32>,
    exit_code: Option<i32>,
    duration_ms: Option<u64>,
    output: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
struct Outcome {
    state: String,
    errors: Vec<String>,
}

/// The valid values of `--action`.
pub const ACTIONS: [&str; 8] = [
    "none",
    "render_only",
    "reconfigure",
    "restart",
    "start",
    "reject",
    "roll_back",
    "stop",
];

impl Change {
    /// Returns a single-line summary.
    pub fn summary(&self) -> String {
        let state = match self.result.state.as_str() {
            "" | "applied" => String::new(),
            "failed" if self.action == "roll_back" => String::new(),
            "rejected" if self.action == "reject" => String::new(),
            state => format!(" ({state})"),
        };
        match self.action.as_str() {
            "" | "none" => format!("{}{state}", self.cause),
            action => format!("{action}{state}: {}", self.cause),
        }
    }

    fn tone(&self) -> Tone {
        match self.result.state.as_str() {
            "failed" | "rejected" => Tone::Error,
            "pending" => Tone::Warning,
            "superseded" => Tone::Faint,
            _ => Tone::Plain,
        }
    }

    /// Formats the summary, followed by indented details. `pod` labels the entry if the output covers several Pods.
    pub fn lines(&self, pod: Option<&str>, color: ColorMode) -> String {
        let seconds = i64::try_from(self.last_seen_at).unwrap_or(i64::MAX);
        let at = Timestamp::from_second(seconds)
            .map_or_else(|_| self.last_seen_at.to_string(), |at| at.to_string());
        let pod = pod.map(|pod| format!("{pod}  ")).unwrap_or_default();
        let heading = format!("{at}  {pod}{}", self.summary());
        let mut text = colored(&printable::line(&heading), self.tone(), color);
        text.push('\n');
        let mut add = |name: &str, value: &str| {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "    {name:<10}{}", printable::line(value));
        };
        if let Some(revision) = &self.revision {
            add("revision", revision);
        }
        for Changed {
            object,
            key,
            change,
        } in &self.changed
        {
            match key {
                Some(key) => add(change, &format!("{object}, {key}")),
                None => add(change, object),
            }
        }
        if !self.files.is_empty() {
            add("files", &self.files.join(", "));
        }
        for hook in &self.hooks {
            add("step", &hook.summary());
            for line in &hook.output {
                add("", line);
            }
        }
        for error in &self.result.errors {
            add("error", error);
        }
        text
    }
}

impl Hook {
    fn summary(&self) -> String {
        let known = kubesup_settings::Hook::named(&self.hook);
        let name = known.map_or_else(|| self.hook.clone(), kubesup_settings::Hook::subject);
        match (self.exit_code, self.duration_ms) {
            (Some(code), Some(milliseconds)) => {
                format!("{name} exited with status {code} after {milliseconds} ms")
            }
            (Some(code), None) => format!("{name} exited with status {code}"),
            (None, _) => match self.pid {
                Some(pid) => format!("{name} is running, pid {pid}"),
                None => format!("{name} is starting"),
            },
        }
    }
}

/// A filter for history entries.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ChangeFilter {
    /// The earliest time to include, in Unix seconds.
    pub since: Option<u64>,
    /// The actions to include. An empty list includes all actions.
    pub actions: Vec<String>,
}

impl ChangeFilter {
    /// Returns whether the entry passes the filter.
    pub fn matches_change(&self, change: &Change) -> bool {
        self.since.is_none_or(|since| change.last_seen_at >= since)
            && (self.actions.is_empty() || self.actions.contains(&change.action))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn change() -> Change {
        serde_json::from_value(json!({
            "id": 7, "sequence": 12, "last_seen_at": 1_764_000_000, "cause": "configuration changed",
            "changed": [{"object": "ConfigMap shop/demo", "key": "app.toml", "change": "changed"}],
            "files": ["config/app.conf"], "revision": "3f9ac0ffee12", "leadership": null, "action": "reconfigure", "reason": null,
            "hooks": [{"hook": "reconfigure", "pid": 42, "started_at": 1, "exit_code": 4, "duration_ms": 31, "output": ["no\u{1b}[2J"]}],
            "result": {"state": "failed", "errors": ["the reload failed with status 4"]},
        }))
        .expect("a change")
    }

    #[test]
    fn formats_cause_objects_hooks_and_result() {
        insta::assert_snapshot!(change().lines(Some("demo-0"), ColorMode::None), @r"
        2025-11-24T16:00:00Z  demo-0  reconfigure (failed): configuration changed
            revision  3f9ac0ffee12
            changed   ConfigMap shop/demo, app.toml
            files     config/app.conf
            step      the reload exited with status 4 after 31 ms
                      no\u{1b}[2J
            error     the reload failed with status 4
        ");
    }

    #[test]
    fn rejection_summary_omits_redundant_state() {
        let mut change = change();
        change.action = "reject".to_owned();
        change.result.state = "rejected".to_owned();
        assert_eq!(change.summary(), "reject: configuration changed");
    }

    #[test]
    fn filters_by_time_and_action() {
        let matches_change = |since, actions: &[&str]| {
            let actions = actions.iter().map(|word| (*word).to_owned()).collect();
            ChangeFilter { since, actions }.matches_change(&change())
        };
        assert!(
            matches_change(None, &[])
                && matches_change(Some(1_764_000_000), &["restart", "reconfigure"])
        );
        assert!(!matches_change(Some(1_764_000_001), &[]) && !matches_change(None, &["restart"]));
    }
}
