//! Formats and filters history entries.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use jiff::Timestamp;
use kubesup_service::history::{Change, ChangeAction, ChangeState, Difference, HookRun};
use kubesup_service::status_body::HistoryBody;
use kubesup_settings::{Hook, printable, truncate};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::table::{ColorMode, Tone, colored};
use super::{Width, name};
use crate::commands::rollout::program_error::merge_hidden;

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

/// Returns the entries of a `/v1/history` response, each with its JSON.
pub fn parse_history(text: &str) -> Result<Vec<(Change, Value)>, serde_json::Error> {
    let body: HistoryBody<Value> = serde_json::from_str(text)?;
    Ok(body
        .changes
        .into_iter()
        .map(|it| (parse(&it), it))
        .collect())
}

/// Converts an entry, which can come from another version of kubesup. A missing field takes its default. A field that
/// this version cannot read, such as a new action, is appended to the cause as JSON.
pub fn parse(entry: &Value) -> Change {
    if let Ok(change) = Change::deserialize(entry) {
        return change;
    }
    let mut change = Change::default();
    // The summary shows every other state.
    change.result.state = ChangeState::Applied;
    let mut unreadable = Vec::new();
    let fields = |change: &Change| json!(change).as_object().cloned().unwrap_or_default();
    for key in fields(&change).keys() {
        let Some(value) = entry.get(key) else {
            continue;
        };
        let mut extended = fields(&change);
        extended.insert(key.clone(), value.clone());
        match serde_json::from_value(extended.into()) {
            Ok(extended) => change = extended,
            Err(_) => unreadable.push(format!("; {key}: {value}")),
        }
    }
    change.cause.extend(unreadable);
    change
}

/// Returns a single-line summary.
pub fn summary(change: &Change) -> String {
    let state = match (change.action, change.result.state) {
        (_, ChangeState::Applied)
        | (ChangeAction::RollBack, ChangeState::Failed)
        | (ChangeAction::Reject, ChangeState::Rejected) => String::new(),
        (_, state) => format!(" ({})", name(state)),
    };
    match change.action {
        ChangeAction::None => format!("{}{state}", change.cause),
        action => format!("{}{state}: {}", name(action), change.cause),
    }
}

fn tone(change: &Change) -> Tone {
    match change.result.state {
        ChangeState::Failed | ChangeState::Rejected => Tone::Error,
        ChangeState::Pending => Tone::Warning,
        ChangeState::Superseded => Tone::Faint,
        ChangeState::Applied | ChangeState::Signaled => Tone::Plain,
    }
}

/// Formats and escapes the summary, followed by indented details. `pod` labels the entry if the output covers several
/// Pods.
pub fn lines(change: &Change, pod: Option<&str>, width: Width, color: ColorMode) -> String {
    let seconds = i64::try_from(change.last_seen_at).unwrap_or(i64::MAX);
    let at = Timestamp::from_second(seconds)
        .map_or_else(|_| change.last_seen_at.to_string(), |at| at.to_string());
    let pod = pod.map_or_default(|pod| format!("{pod}  "));
    let heading = format!("{pod}{}", summary(change));
    let heading = width.labeled(&format!("{at}  "), &printable::line(&heading));
    let mut text = colored(&heading, tone(change), color);
    text.push('\n');
    let mut add = |name: &str, value: &str| {
        // The lines of a file or of a hook's output have no name, and keep their own layout.
        let width = if name.is_empty() { Width::Wide } else { width };
        let line = width.labeled(&format!("    {name:<10}"), &printable::line(value));
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{line}");
    };
    if let Some(revision) = &change.revision {
        add("revision", revision);
    }
    let (endpoints, others): (Vec<_>, Vec<_>) = change
        .changed
        .iter()
        .partition(|it| width == Width::Narrow && it.is_endpoint());
    for difference @ Difference { object, key, .. } in others {
        let subject = match (key, &difference.file) {
            (Some(key), Some(file)) => format!("{object}, {key} (file {file})"),
            (Some(key), None) => format!("{object}, {key}"),
            (None, _) => object.clone(),
        };
        add(&name(difference.change), &subject);
        for line in &difference.diff {
            add("", line);
        }
    }
    let mut objects: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for Difference { object, key, .. } in endpoints {
        objects.entry(object).or_default().extend(key.clone());
    }
    for (object, keys) in objects {
        let keys = truncate::list(keys.into_iter(), 1);
        add("changed", &format!("{object}, {keys}"));
    }
    if !change.files.is_empty() {
        add("files", &change.files.join(", "));
    }
    if let Some(setting) = &change.startup_change {
        add("restart", &format!("a reload cannot apply {setting}"));
    }
    for hook in &change.hooks {
        add("step", &hook_summary(hook));
        for line in &merge_hidden(hook.output.clone()) {
            add("", line);
        }
    }
    for error in &change.result.errors {
        add("error", error);
    }
    text
}

/// Returns whether only endpoints changed, without any effect. Each Pod that starts or stops causes such entries.
fn is_routine(change: &Change) -> bool {
    change.action == ChangeAction::None
        && change.files.is_empty()
        && change.leadership.is_none()
        && !change.changed.is_empty()
        && change.changed.iter().all(Difference::is_endpoint)
}

fn hook_summary(run: &HookRun) -> String {
    let name = run.hook.subject();
    match (run.exit_code, run.duration_ms) {
        // A reload or a check can be a signal or a request, which has no exit status.
        (Some(0), Some(milliseconds)) if run.hook != Hook::Run => {
            format!("{name} finished after {milliseconds} ms")
        }
        (Some(code), Some(milliseconds)) => {
            format!("{name} exited with status {code} after {milliseconds} ms")
        }
        (Some(code), None) => format!("{name} exited with status {code}"),
        (None, _) => match run.pid {
            Some(pid) => format!("{name} is running, pid {pid}"),
            None => format!("{name} is starting"),
        },
    }
}

/// A filter for history entries.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ChangeFilter {
    /// The earliest time to include, in Unix seconds.
    pub since: Option<u64>,
    /// The actions to include. An empty list includes all actions.
    pub actions: Vec<ChangeAction>,
    /// Whether to omit the changes of endpoints that had no effect.
    pub omits_routine: bool,
}

impl ChangeFilter {
    /// Returns whether the entry passes the filter.
    pub fn matches_change(&self, change: &Change) -> bool {
        self.since.is_none_or(|since| change.last_seen_at >= since)
            && (self.actions.is_empty() || self.actions.contains(&change.action))
            && !(self.omits_routine && is_routine(change))
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn change() -> Change {
        parse(&json!({
            "id": 7, "sequence": 12, "last_seen_at": 1_764_000_000, "cause": "configuration changed",
            "changed": [{"object": "ConfigMap shop/demo", "key": "app.toml", "change": "changed", "diff": ["-1: a = 1", "+1: a = 2"]}],
            "files": ["config/app.conf"], "revision": "3f9ac0ffee12", "leadership": null, "action": "reconfigure", "reason": null,
            "hooks": [{"hook": "reconfigure", "pid": 42, "started_at": 1, "exit_code": 4, "duration_ms": 31, "output": ["no\u{1b}[2J"]}],
            "result": {"state": "failed", "errors": ["the reload failed with status 4"]},
        }))
    }

    #[test]
    fn formats_cause_objects_hooks_and_result() {
        insta::assert_snapshot!(lines(&change(), Some("demo-0"), Width::Narrow, ColorMode::None), @r"
        2025-11-24T16:00:00Z  demo-0  reconfigure (failed): configuration changed
            revision  3f9ac0ffee12
            changed   ConfigMap shop/demo, app.toml
                      -1: a = 1
                      +1: a = 2
            files     config/app.conf
            step      the reload exited with status 4 after 31 ms
                      no\u{1b}[2J
            error     the reload failed with status 4
        ");
    }

    #[test]
    fn endpoints_do_not_bury_edits() {
        let endpoint = |n| json!({"object": "EndpointSlices", "key": format!("endpoint web-{n}"), "change": "added"});
        let endpoints: Vec<_> = (10..22).map(endpoint).collect();
        let routine = parse(&json!({"action": "none", "changed": endpoints}));
        let mut edit = change();
        edit.changed.splice(..0, routine.changed.clone());
        let reload = Change {
            action: ChangeAction::Reconfigure,
            ..routine.clone()
        };
        let filter = ChangeFilter {
            omits_routine: true,
            ..ChangeFilter::default()
        };
        let shown = [&routine, &edit, &reload].map(|it| filter.matches_change(it));
        assert_eq!(shown, [false, true, true]);

        let narrow = lines(&edit, None, Width::Narrow, ColorMode::None);
        let end = "+1: a = 2\n    changed   EndpointSlices, endpoint web-10 and 11 more\n    files";
        assert!(narrow.contains(end), "{narrow}");
        let wide = lines(&edit, None, Width::Wide, ColorMode::None);
        assert_eq!(wide.matches("endpoint web-").count(), 12, "{wide}");
    }

    #[test]
    fn rejection_summary_omits_redundant_state() {
        let mut change = change();
        change.action = ChangeAction::Reject;
        change.result.state = ChangeState::Rejected;
        assert_eq!(summary(&change), "reject: configuration changed");
    }

    #[test]
    fn unknown_action_keeps_other_fields() {
        let mut entry = json!(change());
        entry["action"] = json!("pause");
        entry["new_field"] = json!(1);
        let expected = Change {
            action: ChangeAction::None,
            cause: r#"configuration changed; action: "pause""#.to_owned(),
            ..change()
        };
        assert_eq!(parse(&entry), expected);
    }

    #[test]
    fn flag_accepts_every_action() {
        let error = ChangeAction::deserialize(json!("?")).expect_err("an unknown action");
        let expected = format!("one of `{}`", ACTIONS.join("`, `"));
        assert!(error.to_string().ends_with(&expected), "{error}");
    }

    #[test]
    fn terminal_controls_from_pod_are_escaped() {
        let text = "\u{1b}]0;title\u{7}";
        for (kind, count) in [(text, 5), ("added", 4)] {
            let objects = json!([{"object": text, "key": text, "change": kind}]);
            let change = parse(&json!({"cause": text, "action": text, "changed": objects}));
            let lines = lines(&change, None, Width::Narrow, ColorMode::None);
            assert!(!lines.contains(['\u{1b}', '\u{7}']), "{lines:?}");
            assert_eq!(lines.matches("title").count(), count, "{lines:?}");
        }
    }

    #[test]
    fn filters_by_time_and_action() {
        let matches_change = |since, actions: &[ChangeAction]| {
            let actions = actions.to_vec();
            ChangeFilter {
                since,
                actions,
                omits_routine: true,
            }
            .matches_change(&change())
        };
        assert!(
            matches_change(None, &[])
                && matches_change(
                    Some(1_764_000_000),
                    &[ChangeAction::Restart, ChangeAction::Reconfigure]
                )
        );
        assert!(
            !matches_change(Some(1_764_000_001), &[])
                && !matches_change(None, &[ChangeAction::Restart])
        );
    }
}
