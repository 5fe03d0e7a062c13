//! Finds the program's own error in the status and the history of the Pod on which a change failed.

use kubesup_lifecycle::exit::RESTART_EXIT_CODE;
use kubesup_lifecycle::status::Health;
use kubesup_os::log::is_info_or_warning;
use kubesup_rollout::ConfigMapRevisionId;
use kubesup_service::history::{Change, ChangeAction, ChangeResult, HookRun};
use kubesup_service::open_enum::OpenEnum;
use kubesup_service::status_body::ConfigurationBody;
use kubesup_settings::private::HIDDEN;
use kubesup_settings::{Hook, truncate};
use kubesup_state::RevisionId;

/// Maximum number of lines of the program's error. The last lines usually name the cause.
const MAX_ERROR_LINES: usize = 10;

/// Returns whether the hook failed with output. A reload hook exits with status 3 to request a restart.
fn has_error(run: &HookRun) -> bool {
    let requests_restart = run.hook != Hook::Run && run.exit_code == Some(RESTART_EXIT_CODE);
    !run.output.is_empty() && !requests_restart
}

/// Returns the most specific lines that explain the result. `known` is the reason in the rollout state.
fn explanation(result: &ChangeResult, known: &str) -> Vec<String> {
    if !result.check_output.is_empty() {
        return result.check_output.clone();
    }
    match &result.rollback_reason {
        // If kubesup does not capture the program's output, the history knows nothing more.
        Some(reason) if reason == known => Vec::new(),
        Some(reason) => vec![reason.clone()],
        None => {
            let causes = result.errors.iter().filter(|it| *it != known);
            causes.cloned().collect()
        }
    }
}

/// Returns the error of the last attempt with `revision` in a Pod's history. Prefers the output of the program or a hook
/// to kubesup's own messages. `reason` is the reason in the rollout state.
pub(crate) fn program_error(
    history: &[Change],
    revision: ConfigMapRevisionId,
    reason: &str,
) -> Vec<String> {
    let attempt = last_attempt(history, &revision.to_string());
    let output = last_output(attempt.iter().copied());
    // A later entry only repeats the first error.
    let first = attempt.iter().find(|it| !it.result.errors.is_empty());
    let explanation = first.map(|it| explanation(&it.result, reason));
    output.or(explanation.map(last_lines)).unwrap_or_default()
}

/// Returns whether a Pod's history shows an attempt with `revision`.
pub(super) fn has_attempt(history: &[Change], revision: ConfigMapRevisionId) -> bool {
    !last_attempt(history, &revision.to_string()).is_empty()
}

/// Returns the output of the last start that has failed with `revision`. A replay has reloaded that revision since.
pub(super) fn start_error(history: &[Change], revision: ConfigMapRevisionId) -> Vec<String> {
    let revision = revision.to_string();
    let mut attempts = history.split_inclusive(|it| it.revision.is_some());
    let output = attempts.find_map(|changes| {
        let id = RevisionId::config_maps_of(changes.last()?.revision.as_deref()?);
        (id == revision).then(|| last_output(changes.iter()))?
    });
    output.unwrap_or_default()
}

/// Returns the error behind a Pod's rejection. `is_final` is set if a Secret or a watched file is the cause.
pub(super) fn current_error(
    status: ConfigurationBody,
    history: &[Change],
    is_final: bool,
) -> Vec<String> {
    let mut errors = status.rejections;
    errors.retain(|line| status.failures.iter().all(|it| it.message != *line));
    // Only the history has the output of a reload or of a broken program.
    if status.reconfigure_failure.is_some() || (is_final && errors.is_empty()) {
        return latest_error(history);
    }
    last_lines(errors)
}

/// Returns the most recent error in a Pod's history, for a failure that belongs to no edit of the ConfigMaps.
///
/// Ignores the errors of earlier revisions. Also ignores a rejection, unless it prevented a change of leadership,
/// because the history does not show when a rejection has ended.
pub(super) fn latest_error(history: &[Change]) -> Vec<String> {
    let mut revisions = history.split_inclusive(|it| {
        it.revision.is_some() && !matches!(it.action, ChangeAction::Reject | ChangeAction::Start)
    });
    let changes = revisions.next().into_iter().flatten();
    let changes = changes.filter(|it| it.action != ChangeAction::Reject || it.leadership.is_some());
    let mut errors = changes.map(|change| {
        last_output(std::iter::once(change))
            .unwrap_or_else(|| last_lines(explanation(&change.result, "")))
    });
    errors.find(|lines| !lines.is_empty()).unwrap_or_default()
}

/// Returns the end of the last output with which the program or a hook failed. `changes` starts with the oldest entry.
pub(super) fn last_output<'a>(changes: impl Iterator<Item = &'a Change>) -> Option<Vec<String>> {
    let hooks = changes.flat_map(|change| &change.hooks);
    let failed = hooks.filter(|hook| has_error(hook)).last()?;
    Some(last_lines(failed.output.clone()))
}

/// Returns the last run of the program that began with `revision` and failed, unless a health check has passed since.
pub(super) fn last_crash<'a>(history: &'a [Change], revision: &str) -> Option<&'a HookRun> {
    let changes = history.iter().take_while(|it| {
        let health = it.health.as_ref().and_then(OpenEnum::known);
        !health.is_some_and(Health::is_passing)
            && it.revision.as_ref().is_none_or(|id| id == revision)
    });
    let write = changes.clone().filter(|it| it.revision.is_some()).last();
    let written_at = write.map_or(0, |it| it.first_seen_at);
    let runs = changes.flat_map(|change| change.hooks.iter().rev());
    runs.filter(|run| run.hook == Hook::Run && run.started_at >= written_at)
        .find(|run| run.exit_code.is_some_and(|code| code != 0))
}

/// Returns the end of the program's output in a container's log, without the repetitions from its restarts.
pub(super) fn of_log(log: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for line in log
        .lines()
        .filter(|it| !is_info_or_warning(it))
        .map(truncate::line)
    {
        lines.retain(|known| *known != line);
        lines.push(line);
    }
    last_lines(lines)
}

/// Keeps one placeholder for each run of hidden lines.
pub(crate) fn merge_hidden(mut lines: Vec<String>) -> Vec<String> {
    lines.dedup_by(|line, previous| {
        previous.trim() == HIDDEN && ["", HIDDEN].contains(&line.trim())
    });
    lines
}

pub(super) fn last_lines(lines: Vec<String>) -> Vec<String> {
    truncate::last_lines(merge_hidden(lines), MAX_ERROR_LINES)
}

/// Returns the entries from the last change to `revision` until the change to another revision, oldest first. The
/// entry of an exit or a health check names no revision.
fn last_attempt<'a>(changes: &'a [Change], revision: &str) -> Vec<&'a Change> {
    let mut attempt = Vec::new();
    let mut is_current = false;
    for change in changes.iter().rev() {
        match &change.revision {
            Some(id) if RevisionId::config_maps_of(id) == revision => {
                if change.action != ChangeAction::RollBack {
                    attempt.clear();
                }
                attempt.push(change);
                is_current = change.action != ChangeAction::Reject;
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
    use crate::display::changes::parse;

    #[test]
    fn program_error_comes_from_last_attempt_of_revision() {
        let revision = ConfigMapRevision::new(Contents::new()).id();
        let id = format!("{revision}-0123");
        let exit = |output| json!({"action": "restart", "hooks": [{"started_at": 1, "hook": "run", "output": [output]}]});
        let request = json!({"started_at": 1, "hook": "reconfigure", "exit_code": 3, "output": ["restarting"]});
        let mut changes = vec![
            exit("later"),
            json!({"revision": "other", "action": "restart"}),
            json!({"revision": id, "action": "roll_back", "result": {"state": "failed", "errors": ["it exited"]}}),
            exit("port in use"),
            json!({"revision": id, "action": "reconfigure", "hooks": [request]}),
            exit("earlier"),
            json!({"revision": id, "action": "restart"}),
        ];
        let error = |changes: &[_]| {
            program_error(
                &changes.iter().map(parse).collect::<Vec<_>>(),
                revision,
                "known",
            )
        };
        assert_eq!(error(&changes), ["port in use"]);
        changes.remove(3);
        assert_eq!(error(&changes), ["it exited"]);
        let rejected = json!({"revision": id, "action": "reject", "result": {"state": "rejected", "errors": ["typo"]}});
        changes.splice(..0, [exit("unrelated"), rejected]);
        assert_eq!(error(&changes), ["typo"]);
        assert_eq!(program_error(&[], revision, "known"), [""; 0]);
    }

    #[test]
    fn hidden_lines_become_one_placeholder() {
        let lines = [HIDDEN, "", HIDDEN, "public", HIDDEN].map(str::to_owned);
        assert_eq!(last_lines(lines.into()), [HIDDEN, "public", HIDDEN]);
    }

    #[test]
    fn log_has_each_line_of_program_once() {
        let start = "2027-01-02T08:45:32.491928Z  INFO main process started, PID 7\ntypo\n\
                     2027-01-02T08:45:32.591928Z  WARN the program exited with status 1\n";
        assert_eq!(of_log(&start.repeat(2)), ["typo"]);
    }

    #[test]
    fn crash_does_not_count_against_its_fix() {
        let run = json!({"started_at": 10, "hook": "run", "exit_code": 1, "output": []});
        let crash = || json!({"action": "restart", "hooks": [run]});
        let start = |id, at| json!({"action": "start", "revision": id, "first_seen_at": at});
        let counts = |history: [_; 3], id| last_crash(&history.map(|it| parse(&it)), id).is_some();
        assert!(counts([start("bad", 50), crash(), start("bad", 10)], "bad"));
        assert!(!counts(
            [start("fix", 50), crash(), start("bad", 10)],
            "fix"
        ));
        assert!(!counts(
            [crash(), start("fix", 20), start("bad", 10)],
            "fix"
        ));
        let healthy = json!({"action": "none", "health": "OK"});
        assert!(!counts([healthy, crash(), start("bad", 10)], "bad"));
    }

    #[test]
    fn fixed_errors_are_not_current() {
        let failed =
            |action| json!({"action": action, "result": {"state": "failed", "errors": [action]}});
        let fix = json!({"revision": "new", "action": "reconfigure"});
        let history = [failed("reject"), fix, failed("restart")].map(|it| parse(&it));
        let error =
            |history, is_final| current_error(ConfigurationBody::default(), history, is_final);
        assert_eq!(error(&history, true), [""; 0]);
        assert_eq!(error(&history[2..], true), ["restart"]);
        assert_eq!(error(&history[2..], false), [""; 0]);
    }

    #[test]
    fn program_error_adds_to_known_reason() {
        let revision = ConfigMapRevision::new(Contents::new()).id();
        let error = |action: &str, field: &str, text: serde_json::Value| {
            let result =
                json!({"state": "failed", "errors": ["a message in any words"], field: text});
            let change = json!({"revision": revision, "action": action, "result": result});
            program_error(&[parse(&change)], revision, "known")
        };
        assert_eq!(
            error("reject", "check_output", json!(["typo", "failed"])),
            ["typo", "failed"]
        );
        assert_eq!(
            error("roll_back", "rollback_reason", json!("more")),
            ["more"]
        );
        assert_eq!(
            error("roll_back", "rollback_reason", json!("known")),
            [""; 0]
        );
        assert_eq!(error("reconfigure", "errors", json!(["known"])), [""; 0]);
        let errors = json!(["known: text"]);
        assert_eq!(error("reconfigure", "errors", errors), ["known: text"]);
    }
}
