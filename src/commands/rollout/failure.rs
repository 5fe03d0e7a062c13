//! Describes a failed edit: the outcome, the program's own error, and what the Pods run now.

use kubesup_rollout::{Group, Phase, SnapshotId};
use kubesup_settings::printable;
use kubesup_settings::private::HIDDEN;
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
    let (pod, reason) = (&failure.pod, without_output(&failure.reason));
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
    lines.extend(error_lines(&report.details.program_error, &reason, pod));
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
    let workload = match &group.workload {
        Some(workload) => format!(" {:?}/{}", workload.kind, workload.name).to_lowercase(),
        None => String::new(),
    };
    lines.push(format!(
        "If the cause was temporary, run kubesup rollout retry{workload} to try revision {} again.",
        group.target
    ));
    let escape = |line: &String| printable::line(line).into_owned();
    Some(lines.iter().map(escape).collect())
}

/// Returns the indented lines of the error that add something to the reason, or a reference to the Pod's log.
fn error_lines(error: &[String], reason: &str, pod: &str) -> Vec<String> {
    // If kubesup does not capture the program's output, as in a labeled Pod, the history has only this message.
    let rollback = format!("failed: {reason}; rolling back");
    let prefix = format!("{reason}: ");
    let lines: Vec<String> = error
        .iter()
        .filter(|line| !line.contains(&rollback))
        .map(|line| format!("  {}", line.strip_prefix(&prefix).unwrap_or(line)))
        .collect();
    if lines.is_empty() {
        return vec![format!(
            "  To see the program's own error, run kubectl logs {pod}."
        )];
    }
    lines
}

/// Removes the placeholders for output from a reason. The next lines show that output, or how to get it.
fn without_output(reason: &str) -> String {
    let parts = reason.split(HIDDEN);
    let public: String = parts
        .map(|part| part.trim_end_matches([' ', '|', ':']))
        .collect();
    public.trim_end_matches('.').to_owned()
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
    /// Most recent first.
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
    hook: String,
    exit_code: Option<i32>,
    output: Vec<String>,
}

impl HookRun {
    /// Returns whether the hook failed with output. A reload hook exits with status 3 to request a restart.
    fn has_error(&self) -> bool {
        let requests_restart = self.hook != "run" && self.exit_code == Some(3);
        !self.output.is_empty() && !requests_restart
    }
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
    let attempt = last_attempt(&history.changes, &revision.to_string());
    let mut hooks = attempt.iter().flat_map(|change| &change.hooks);
    let output = hooks
        .rfind(|hook| hook.has_error())
        .map(|hook| &hook.output);
    // A later entry only repeats the first error.
    let mut errors = attempt.iter().map(|change| &change.result.errors);
    let first_errors = errors.find(|errors| !errors.is_empty());
    let mut lines = output.or(first_errors).cloned().unwrap_or_default();
    lines.split_off(lines.len().saturating_sub(MAX_ERROR_LINES))
}

/// Returns the entries from the last change to `revision` until the change to another revision, oldest first. The
/// entry of an exit or a health check names no revision.
fn last_attempt<'a>(changes: &'a [Change], revision: &str) -> Vec<&'a Change> {
    let mut attempt = Vec::new();
    let mut is_current = false;
    for change in changes.iter().rev() {
        // The ID in a history has a suffix if the Pod reads Secrets.
        match &change.revision {
            Some(id) if id.starts_with(revision) => {
                if change.action != "roll_back" {
                    attempt.clear();
                }
                attempt.push(change);
                is_current = change.action != "reject";
            }
            Some(_) => is_current = false,
            None if is_current => attempt.push(change),
            None => {}
        }
    }
    attempt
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
        let exit =
            |output| json!({"action": "restart", "hooks": [{"hook": "run", "output": [output]}]});
        let request = json!({"hook": "reconfigure", "exit_code": 3, "output": ["restarting"]});
        let mut changes = vec![
            exit("later"),
            json!({"revision": "other", "action": "restart"}),
            json!({"revision": id, "action": "roll_back", "result": {"errors": ["it exited"]}}),
            exit("port in use"),
            json!({"revision": id, "action": "reconfigure", "hooks": [request]}),
            exit("earlier"),
            json!({"revision": id, "action": "restart"}),
        ];
        let error =
            |changes: &[_]| program_error(&json!({"changes": changes}).to_string(), revision);
        assert_eq!(error(&changes), ["port in use"]);
        changes.remove(3);
        assert_eq!(error(&changes), ["it exited"]);
        let rejected = json!({"revision": id, "action": "reject", "result": {"errors": ["typo"]}});
        changes.splice(..0, [exit("unrelated"), rejected]);
        assert_eq!(error(&changes), ["typo"]);
        assert_eq!(program_error("", revision), [""; 0]);
    }
}
