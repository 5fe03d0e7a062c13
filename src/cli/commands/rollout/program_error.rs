//! Finds the program's own error in the history of the Pod on which an edit failed.

use kubesup_rollout::ConfigMapRevisionId;
use serde::Deserialize;

/// Maximum number of lines of the program's error. The last lines usually name the cause.
const MAX_ERROR_LINES: usize = 10;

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
    check_output: Option<String>,
    rollback_reason: Option<String>,
}

impl Outcome {
    /// Returns the most specific lines that explain the outcome. `known` is the reason in the rollout state.
    fn explanation(&self, known: &str) -> Vec<String> {
        match (&self.check_output, &self.rollback_reason) {
            (Some(output), _) => vec![output.clone()],
            // If kubesup does not capture the program's output, as in a labeled Pod, the history knows nothing more.
            (None, Some(reason)) if reason == known => Vec::new(),
            (None, Some(reason)) => vec![reason.clone()],
            (None, None) => self.errors.clone(),
        }
    }
}

/// Returns the error of the last attempt with `revision` in a Pod's history. Prefers the output of the program or a hook
/// to kubesup's own messages. `reason` is the reason in the rollout state.
pub(super) fn program_error(
    history: &str,
    revision: ConfigMapRevisionId,
    reason: &str,
) -> Vec<String> {
    let history: History = serde_json::from_str(history).unwrap_or_default();
    let attempt = last_attempt(&history.changes, &revision.to_string());
    let mut hooks = attempt.iter().flat_map(|change| &change.hooks);
    let output = hooks
        .rfind(|hook| hook.has_error())
        .map(|hook| hook.output.clone());
    // A later entry only repeats the first error.
    let mut results = attempt.iter().map(|change| &change.result);
    let first = results.find(|result| !result.errors.is_empty());
    let explanation = first.map(|result| result.explanation(reason));
    let mut lines = output.or(explanation).unwrap_or_default();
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
    use kubesup_rollout::{ConfigMapRevision, Contents};
    use serde_json::json;

    use super::*;

    #[test]
    fn program_error_comes_from_last_attempt_of_revision() {
        let revision = ConfigMapRevision::new(Contents::new()).id();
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
        let error = |changes: &[_]| {
            program_error(&json!({"changes": changes}).to_string(), revision, "known")
        };
        assert_eq!(error(&changes), ["port in use"]);
        changes.remove(3);
        assert_eq!(error(&changes), ["it exited"]);
        let rejected = json!({"revision": id, "action": "reject", "result": {"errors": ["typo"]}});
        changes.splice(..0, [exit("unrelated"), rejected]);
        assert_eq!(error(&changes), ["typo"]);
        assert_eq!(program_error("", revision, "known"), [""; 0]);
    }

    #[test]
    fn program_error_adds_to_known_reason() {
        let revision = ConfigMapRevision::new(Contents::new()).id();
        let error = |action: &str, field: &str, text: &str| {
            let result = json!({"errors": ["a message in any words"], field: text});
            let change = json!({"revision": revision, "action": action, "result": result});
            program_error(&json!({"changes": [change]}).to_string(), revision, "known")
        };
        assert_eq!(error("reject", "check_output", "typo"), ["typo"]);
        assert_eq!(error("roll_back", "rollback_reason", "more"), ["more"]);
        assert_eq!(error("roll_back", "rollback_reason", "known"), [""; 0]);
    }
}
