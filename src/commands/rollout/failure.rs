//! Describes a failed edit: the outcome, the program's own error, and what the Pods run now.

use kubesup_rollout::{Group, Phase, SnapshotId};
use kubesup_settings::printable;
use serde::Deserialize;

use super::report::Report;

/// Maximum number of lines of the program's error. The last lines usually name the cause.
const MAX_ERROR_LINES: usize = 10;

/// Returns the escaped lines of the failure message, or `None` unless the latest revision has failed.
pub(super) fn lines(report: &Report) -> Option<Vec<String>> {
    if report.phase() != Phase::Failed {
        return None;
    }
    let group = report.summary.group.as_ref()?;
    let failure = group.failure()?;
    let (pod, reason) = (&failure.pod, failure.reason.trim_end_matches('.'));
    let members = &report.summary.members;
    let rows = || members.iter().filter_map(|member| member.row);
    let is_returning = rows().any(|row| row.revision == group.target || row.slot.is_some());
    let outcome = if is_returning {
        "is being rolled back"
    } else {
        "was rolled back"
    };
    let edited = edited(report, group);
    let mut lines = vec![format!(
        "The edit to {edited} failed on {pod} and {outcome}: {reason}."
    )];
    let error = &report.details.program_error;
    lines.extend(error.iter().map(|line| format!("  {line}")));
    if error.is_empty() {
        lines.push(format!(
            "  To see the program's own error, run kubectl logs {pod}."
        ));
    }
    let returned = rows().filter(|row| row.revision != group.target && row.slot.is_none());
    let running = match (returned.count(), members.len()) {
        (_, 0) => "No Pod is left to run".to_owned(),
        (1, 1) => "The only Pod runs".to_owned(),
        (returned, all) if returned == all => format!("All {all} Pods run"),
        (1, all) => format!("So far, 1 of {all} Pods runs"),
        (returned, all) => format!("So far, {returned} of {all} Pods run"),
    };
    let new_pods = if report.details.stable.is_some() {
        ", and new Pods start with it"
    } else {
        ". New Pods may start with the failed edit"
    };
    lines.push(format!(
        "{running} the previous configuration{new_pods}. Fix or revert the ConfigMap."
    ));
    lines.push(format!(
        "If the cause was temporary, run kubesup rollout retry to try revision {} again.",
        group.target
    ));
    let escape = |line: &String| printable::line(line).into_owned();
    Some(lines.iter().map(escape).collect())
}

/// Names the ConfigMaps that differ from the stable revision, or all candidates if that revision is unknown.
fn edited(report: &Report, group: &Group) -> String {
    let Some(stable) = &report.details.stable else {
        return format!("ConfigMap {}", group.config_maps.join(" or "));
    };
    let (before, after) = (stable.contents(), report.latest.contents());
    let names = group.config_maps.iter().map(String::as_str);
    let names: Vec<&str> = names
        .filter(|name| before.get(*name) != after.get(*name))
        .collect();
    match names.as_slice() {
        [name] => format!("ConfigMap {name}"),
        names => format!("ConfigMaps {}", names.join(", ")),
    }
}

/// The fields of `/v1/history` that can contain the program's error.
#[derive(Deserialize, Default)]
#[serde(default)]
struct History {
    changes: Vec<Change>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Change {
    revision: Option<String>,
    action: String,
    hooks: Vec<HookRun>,
    result: Outcome,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct HookRun {
    output: Vec<String>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Outcome {
    errors: Vec<String>,
}

/// Returns the error of the last attempt with `revision` in a Pod's history. Prefers the output of the program or a hook
/// to kubesup's own messages.
pub(super) fn program_error(history: &str, revision: SnapshotId) -> Vec<String> {
    let history: History = serde_json::from_str(history).unwrap_or_default();
    let revision = revision.to_string();
    // The ID in a history has a suffix if the Pod reads Secrets.
    let changes: Vec<Change> = history
        .changes
        .into_iter()
        .filter(|change| {
            let id = change.revision.as_ref();
            id.is_some_and(|id| id.starts_with(&revision))
        })
        .collect();
    let start = changes.iter().rposition(|it| it.action != "roll_back");
    let attempt = || changes.iter().skip(start.unwrap_or_default());
    let hooks = attempt().flat_map(|change| &change.hooks);
    let mut lines: Vec<String> = hooks.flat_map(|hook| hook.output.clone()).collect();
    if lines.is_empty() {
        lines.extend(attempt().flat_map(|change| change.result.errors.clone()));
    }
    lines.split_off(lines.len().saturating_sub(MAX_ERROR_LINES))
}

#[cfg(test)]
mod tests {
    use kubesup_rollout::{ConfigMapSnapshot, Contents};
    use serde_json::json;

    use super::*;

    #[test]
    fn program_error_comes_from_last_attempt_of_revision() {
        let revision = ConfigMapSnapshot::new(Contents::new()).revision();
        let id = format!("{revision}-0123");
        let mut changes = vec![
            json!({"revision": id, "action": "restart", "hooks": [{"output": ["earlier"]}]}),
            json!({"revision": id, "action": "restart", "hooks": [{"output": ["port in use"]}]}),
            json!({"revision": id, "action": "roll_back", "result": {"errors": ["it exited"]}}),
            json!({"revision": "other", "action": "restart", "hooks": [{"output": ["other"]}]}),
        ];
        let error =
            |changes: &[_]| program_error(&json!({"changes": changes}).to_string(), revision);
        assert_eq!(error(&changes), ["port in use"]);
        changes.push(json!({"revision": id, "action": "reject", "result": {"errors": ["typo"]}}));
        assert_eq!(error(&changes), ["typo"]);
        assert_eq!(program_error("", revision), [""; 0]);
    }
}
