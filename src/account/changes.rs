//! Formats and filters history entries.

use std::fmt::Write as _;

use jiff::Timestamp;
use serde::Deserialize;

use super::table::{Paint, Tone, painted};
use kubesup_common::printable;

/// An entry of `/v1/history`.
#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
pub struct Change {
    /// The entry number.
    pub id: u64,
    /// A sequence number that increases with each update of the entry.
    pub revision: u64,
    /// The time of the change, in Unix seconds.
    pub at: u64,
    /// The cause of the change.
    pub cause: String,
    /// The action that the change required.
    pub decision: String,
    changed: Vec<Changed>,
    files: Vec<String>,
    hooks: Vec<Hook>,
    result: ToldOutcome,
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
    code: Option<i32>,
    milliseconds: Option<u64>,
    output: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
struct ToldOutcome {
    state: String,
    problems: Vec<String>,
}

/// The valid values of `--action`.
pub const DECISIONS: [&str; 7] = [
    "none",
    "render_only",
    "reconfigure",
    "restart",
    "start",
    "reject",
    "stop",
];

impl Change {
    /// Returns a single-line summary.
    pub fn sentence(&self) -> String {
        let state = match self.result.state.as_str() {
            "" | "applied" => String::new(),
            state => format!(" ({state})"),
        };
        match self.decision.as_str() {
            "" | "none" => self.cause.clone(),
            decision => format!("{decision}{state}: {}", self.cause),
        }
    }

    fn tone(&self) -> Tone {
        match self.result.state.as_str() {
            "failed" | "rejected" => Tone::Bad,
            "pending" => Tone::Odd,
            "superseded" => Tone::Faint,
            _ => Tone::Plain,
        }
    }

    /// Formats the summary, followed by indented details. `pod` labels the entry if the output covers several Pods.
    pub fn lines(&self, pod: Option<&str>, paint: Paint) -> String {
        let at = i64::try_from(self.at).unwrap_or(i64::MAX);
        let at =
            Timestamp::from_second(at).map_or_else(|_| self.at.to_string(), |at| at.to_string());
        let pod = pod.map(|pod| format!("{pod}  ")).unwrap_or_default();
        let head = format!("{at}  {pod}{}", self.sentence());
        let mut text = painted(&printable::line(&head), self.tone(), paint);
        text.push('\n');
        let mut add = |name: &str, said: &str| {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "    {name:<10}{}", printable::line(said));
        };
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
            add("hook", &hook.sentence());
            for line in &hook.output {
                add("", line);
            }
        }
        for problem in &self.result.problems {
            add("problem", problem);
        }
        text
    }
}

impl Hook {
    fn sentence(&self) -> String {
        let name = &self.hook;
        match (self.code, self.milliseconds) {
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
pub struct Wanted {
    /// The earliest time to include, in Unix seconds.
    pub since: Option<u64>,
    /// The actions to include. An empty list includes all actions.
    pub decisions: Vec<String>,
}

impl Wanted {
    /// Returns whether the entry passes the filter.
    pub fn has(&self, change: &Change) -> bool {
        self.since.is_none_or(|since| change.at >= since)
            && (self.decisions.is_empty() || self.decisions.contains(&change.decision))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn change() -> Change {
        serde_json::from_value(json!({
            "id": 7, "revision": 12, "at": 1_764_000_000, "cause": "configuration changed",
            "changed": [{"object": "ConfigMap shop/demo", "key": "app.toml", "change": "changed"}],
            "files": ["config/app.conf"], "lead": null, "decision": "reconfigure", "reason": null,
            "hooks": [{"hook": "reconfigure", "pid": 42, "started_at": 1, "code": 4, "milliseconds": 31, "output": ["no\u{1b}[2J"]}],
            "result": {"state": "failed", "problems": ["reconfigure hook failed with status 4"]},
        }))
        .expect("a change")
    }

    #[test]
    fn formats_cause_objects_hooks_and_result() {
        insta::assert_snapshot!(change().lines(Some("demo-0"), Paint::None), @r"
        2025-11-24T16:00:00Z  demo-0  reconfigure (failed): configuration changed
            changed   ConfigMap shop/demo, app.toml
            files     config/app.conf
            hook      reconfigure exited with status 4 after 31 ms
                      no\u{1b}[2J
            problem   reconfigure hook failed with status 4
        ");
    }

    #[test]
    fn filters_by_time_and_action() {
        let has = |since, decisions: &[&str]| {
            let decisions = decisions.iter().map(|word| (*word).to_owned()).collect();
            Wanted { since, decisions }.has(&change())
        };
        assert!(has(None, &[]) && has(Some(1_764_000_000), &["restart", "reconfigure"]));
        assert!(!has(Some(1_764_000_001), &[]) && !has(None, &["restart"]));
    }
}
