//! Describes a failed change: the program's own error, the outcome, and what the Pods run now.

use kubesup_cluster::workload;
use kubesup_rollout::{
    Cause, ConfigMapRevisionId, Event, Failure, Group, Load, Outcome, RECOVERY_STEPS, Row, Verdict,
};
use kubesup_settings::names::is_name;
use kubesup_settings::{ObjectKind, printable};

use super::changed_keys::ChangedKeys;
use super::progress::quote;
use super::reason::Reason;
use super::report::Report;
use super::unready::{Blocked, Condition, UnreadyPod};
use crate::commands::command_line::{cluster_flags, flag};

/// The advice after a failure that can come from an image and a live file that do not match.
const LIVE_FILE_ADVICE: [&str; 2] = [
    "If an image and a live file depend on each other, apply and revert them together.",
    "kubectl rollout undo restores only the Pod template, and kubesup rollout undo only the ConfigMaps.",
];

/// Returns the escaped lines of the failure message, or `None` unless the rollout has failed.
pub(super) fn lines(report: &Report) -> Option<Vec<String>> {
    let error = &report.details.program_error;
    let lines = match report.verdict() {
        Verdict::Failed => failed_edit(report)?,
        Verdict::CannotStart(revision, failure) => {
            let outcome = format!(
                "New Pods cannot start with revision {revision}. Its start failed on {}",
                failure.pod
            );
            let mut lines = recorded_cause_lines(report, &outcome, &failure);
            if revision != report.latest.id() {
                lines.push(format!(
                    "No program has started with revision {} yet.",
                    report.latest.id()
                ));
            }
            lines.push("The running programs have only reloaded it. A new Pod starts with an older revision, and then reloads this one.".to_owned());
            lines
                .push("After a fix, the canary restarts its program to test the start.".to_owned());
            lines.extend(undo_advice(report, revision));
            lines.push("If the cause was temporary, delete one Pod. A successful start clears this failure.".to_owned());
            lines
        }
        Verdict::Rejected { pod, rejection } => {
            let mut lines = cause_lines(
                &format!("A change failed on {pod}"),
                &rejection.reason,
                error,
                &pod,
            );
            lines.push("kubesup does not roll back this change. If it also affects new Pods, they may not start until you fix it.".to_owned());
            lines
        }
        Verdict::FailedCheck(pod) => {
            let mut lines = quote(&pod, error);
            lines.push(format!(
                "The program on {pod} is running, but its files fail the check."
            ));
            if error.is_empty() {
                lines.push(log_advice(&pod));
            }
            lines.push(
                "kubesup does not roll them back, and rejects each edit that fails the check too."
                    .to_owned(),
            );
            lines.push("Fix the files, or the command in kubesup.dev/check.".to_owned());
            lines
        }
        Verdict::NoLeader(pods) => {
            let reason = format!("the promotion failed on {}", pods.join(", "));
            let mut lines = cause_lines("The group has no leader", &reason, error, pods.first()?);
            let secrets = if report.uses_secrets() {
                " or Secrets"
            } else {
                ""
            };
            lines.push(format!(
                "The members keep trying. Undo the release, or fix the leader's configuration{secrets}."
            ));
            lines
        }
        _ => return None,
    };
    Some(escaped(&lines))
}

/// Returns the escaped lines of the message for a change that cannot proceed, although no revision has failed.
///
/// The caller must have waited long enough for the report's unready Pod, or else for the progress deadline.
pub(super) fn stalled(report: &Report) -> Option<Vec<String>> {
    let lines = match (report.verdict(), &report.details.unready) {
        (Verdict::Held, _) => {
            let held = format!("kubesup: {}", Event::Held(report.latest.id()));
            [
                vec![held],
                undo_advice(report, report.latest.id()),
                live_file_advice(report),
            ]
            .concat()
        }
        (Verdict::Progressing, Some(pod)) => unready_pod(report, pod)?,
        (Verdict::Progressing, None) => {
            let (_, message) = report.exceeded_deadline()?;
            [
                vec![format!("kubesup: {message}")],
                release_advice(report, None),
            ]
            .concat()
        }
        _ => return None,
    };
    Some(escaped(&lines))
}

fn escaped(lines: &[String]) -> Vec<String> {
    let escape = |line: &String| printable::line(line).into_owned();
    lines.iter().map(escape).collect()
}

fn unready_pod(report: &Report, pod: &UnreadyPod) -> Option<Vec<String>> {
    let workload = workload::argument(&report.owner.object()?.workload.reference);
    let (change, advice) = match pod.blocks? {
        Blocked::Secret => (
            format!("A change to {}", secret_inputs(report).join(" or ")),
            vec![
                "kubesup does not roll back this change. The other Pods wait until you fix it."
                    .to_owned(),
            ],
        ),
        Blocked::Start => (
            format!("The start of {workload}"),
            vec!["kubesup keeps trying. Apply a fix.".to_owned()],
        ),
        Blocked::Update => (
            format!("The rolling update of {workload}"),
            [
                vec![update_fix(report, pod)],
                release_advice(report, Some(pod)),
            ]
            .concat(),
        ),
    };
    let advice = match pod.diagnosis.condition {
        // The cause names the fix.
        Condition::InvalidTemplate => Vec::new(),
        _ => advice,
    };
    let (name, diagnosis) = (&pod.name, &pod.diagnosis);
    let outcome = format!("{change} failed on {name}");
    let lines = cause_lines(&outcome, &diagnosis.reason, &diagnosis.output, name);
    Some([lines, advice].concat())
}

/// Returns the fix for a stalled rolling update. It is never an undo, because the update can itself be an undo.
fn update_fix(report: &Report, pod: &UnreadyPod) -> String {
    let group = report.summary.group.as_ref();
    match group.zip(pod.template).and_then(|(group, it)| group.last_revision_of(it)) {
        Some(revision) if revision != report.latest.id() => format!(
            "This Pod template last worked with revision {revision} of the ConfigMaps. Revert them too."
        ),
        _ => "Kubernetes keeps trying. Apply a fix, or apply the manifests of the last release that worked.".to_owned(),
    }
}

/// Returns the names of the ConfigMaps that contain the workload's live files.
fn live_files(report: &Report) -> Vec<String> {
    let files = report.owner.settings().into_iter().flat_map(|it| it.files);
    let config_maps = files.filter(|it| it.kind == ObjectKind::ConfigMap);
    config_maps.map(|it| it.object.name).collect()
}

/// Returns [`LIVE_FILE_ADVICE`] if the workload has live files.
fn live_file_advice(report: &Report) -> Vec<String> {
    if live_files(report).is_empty() {
        return Vec::new();
    }
    LIVE_FILE_ADVICE.map(str::to_owned).into()
}

/// Returns what an undo of a failed release would leave in place. `pod` is the Pod on which it has failed, if known.
fn release_advice(report: &Report, pod: Option<&UnreadyPod>) -> Vec<String> {
    let has_edit = report
        .summary
        .group
        .iter()
        .any(|it| it.stable != report.latest.id());
    if !has_edit && !pod.is_some_and(|it| it.diagnosis.condition.has_started()) {
        return Vec::new();
    }
    let mut advice = live_file_advice(report);
    if advice.is_empty() && has_edit {
        advice.push(
            "kubectl rollout undo does not restore the ConfigMaps that kubesup watches.".to_owned(),
        );
    }
    advice
}

/// Names the kinds of inputs that the workload has, and that reach the Pods like a Secret.
fn secret_inputs(report: &Report) -> Vec<&'static str> {
    let has_watch = report
        .owner
        .settings()
        .is_none_or(|it| !it.watch.is_empty());
    match (report.uses_secrets(), has_watch) {
        (true, true) => vec!["a Secret", "a watched file"],
        (true, false) => vec!["a Secret"],
        // The image can set `watch`.
        (false, _) => vec!["a watched file"],
    }
}

/// Returns whether a member rejects its inputs with a revision other than the failed target.
fn rejects_other(row: Row, group: &Group) -> bool {
    matches!(row.load, Load::Rejected(it) if it != group.target)
}

/// Returns whether a member's error comes from its rollback, and not from a change that has arrived since.
fn fails_rollback(row: Row, group: &Group) -> bool {
    let is_secret = group.rejection.iter().any(|(_, it)| it.is_final);
    !is_secret && (row.slot.is_some() || row.outcome == Outcome::Pending)
}

/// Names the inputs other than the ConfigMaps that may have caused the failure.
fn other_suspects(report: &Report, group: &Group, cause: Cause) -> Vec<&'static str> {
    let mut rows = report.summary.members.iter().filter_map(|it| it.row);
    let has_rejection = rows.any(|row| rejects_other(row, group) && !fails_rollback(row, group));
    let is_secret = group.rejection.iter().any(|(_, it)| it.is_final);
    if group.secret_floor.is_some() && cause != Cause::Rejected {
        secret_inputs(report)
    } else if !has_rejection {
        Vec::new()
    } else if is_secret {
        vec!["a Secret"]
    } else if report
        .owner
        .settings()
        .is_some_and(|it| it.watch.is_empty())
    {
        vec!["an endpoint"]
    } else {
        vec!["a watched file", "an endpoint"]
    }
}

/// Returns the subject and the verb of the sentence about the Pods that have rolled back.
fn running(returned: usize, all: usize) -> String {
    match (returned, all) {
        (_, 0) => "No Pod is left to run".to_owned(),
        (1, 1) => "The only Pod runs".to_owned(),
        (0, 1) => "The only Pod is returning to".to_owned(),
        (returned, all) if returned == all => format!("All {all} Pods run"),
        (1, all) => format!("So far, 1 of {all} Pods runs"),
        (returned, all) => format!("So far, {returned} of {all} Pods run"),
    }
}

/// Returns whether the member has completed its rollback. It can also have an earlier edit that never became stable.
fn has_returned(row: Row, group: &Group) -> bool {
    row.is_fallback && row.revision != group.target && row.slot.is_none()
}

/// Returns whether the latest revision has failed, and a member has not completed its rollback. No rollback follows a
/// disputed failure.
pub(super) fn is_rolling_back(report: &Report) -> bool {
    let mut rows = report.summary.members.iter().filter_map(|it| it.row);
    report.verdict() == Verdict::Failed
        && (report.summary.group.as_ref()).is_some_and(|group| {
            !group.is_failure_disputed() && rows.any(|row| !has_returned(row, group))
        })
}

fn failed_edit(report: &Report) -> Option<Vec<String>> {
    let group = report.summary.group.as_ref()?;
    let failure = group.failure()?;
    let reason = Reason::of(report);
    if reason == Reason::DisputedFailure {
        return Some(vec![
            format!("Revision {} was stable, but the rollout state reports it as failed.", group.target),
            format!("Reported cause: {}.", failure.reason.trim_end_matches('.')),
            "A holder of the Pods' token may have forged the state, and can then choose the configuration of new Pods."
                .to_owned(),
            format!("Replace no Pod before you have read {RECOVERY_STEPS}."),
        ]);
    }
    if reason == Reason::NeedsNewPod {
        return Some(needs_new_pod(report, group, failure));
    }
    let pod = &failure.pod;
    let members = &report.summary.members;
    let outcome = if is_rolling_back(report) {
        "is being rolled back"
    } else {
        "was rolled back"
    };
    let changes = report.changed_keys();
    let edited = edited(changes.as_deref(), group);
    let lead = format!("The edit to {edited} failed on {pod} and {outcome}");
    let mut lines = recorded_cause_lines(report, &lead, failure);
    lines.extend(
        changes
            .iter()
            .flatten()
            .map(|keys| format!("Changed: {keys}.")),
    );
    if let Some((id, rejection)) = &group.rejection
        && let Some(member) = members.iter().find(|it| it.id == *id)
        && let Some(row) = member.row.filter(|row| rejects_other(*row, group))
    {
        let (pod, reason) = (&member.name, rejection.reason.trim_end_matches('.'));
        let change = if fails_rollback(row, group) {
            "The rollback"
        } else {
            "Another change"
        };
        lines.push(format!("{change} failed on {pod}: {reason}."));
    }
    let returned: Vec<_> = (members.iter().filter_map(|member| member.row))
        .filter(|row| has_returned(*row, group))
        .map(|row| row.revision)
        .collect();
    let differs = returned.iter().any(|it| Some(it) != returned.first());
    let running = if differs {
        let count = returned.iter().filter(|it| **it == group.stable).count();
        let verb = if count == 1 { "runs" } else { "run" };
        format!("Only {count} of {} Pods {verb}", members.len())
    } else {
        running(returned.len(), members.len())
    };
    let suspects = other_suspects(report, group, failure.cause);
    let has_other_suspect = !suspects.is_empty();
    let new_pods = match (&report.details.stable, failure.cause) {
        _ if has_other_suspect => "",
        (None, _) => ". New Pods may start with the failed edit",
        _ if group.starts.failure.is_some() => ", with which new Pods still cannot start",
        (Some(_), Cause::Reload) => ", and new Pods start with it unless the Pod template changes",
        (Some(_), _) => ", and new Pods start with it",
    };
    lines.push(format!("{running} the previous configuration{new_pods}."));
    if differs {
        lines.push(
            "The Pods differ, because an earlier edit did not reach all of them. A fix reaches every Pod."
                .to_owned(),
        );
    }
    if has_other_suspect {
        let suspects = suspects.join(" or ");
        lines.push(format!(
            "Meanwhile, {suspects} has changed too, and is not rolled back."
        ));
        lines.push("If it is the cause, fix it first, because new Pods may not start.".to_owned());
    }
    let workload = workload_argument(report, group);
    let selection = group_arguments(report, group);
    if failure.old_workers > 0 {
        lines.extend([
            format!("The likely cause is the memory of {} old worker processes, and not the edit.", failure.old_workers),
            "After each reload, the old workers keep running until their connections close.".to_owned(),
            "Limit their lifetime as the program's recipe describes, or raise the container's memory limit.".to_owned(),
            format!("To try the edit again, run kubesup rollout retry{selection}."),
        ]);
        return Some(lines);
    }
    lines.extend(undo_advice(report, group.target));
    // Once the Pods are replaced, no member can dispute a forged failure.
    if report.details.denies_attempt || members.iter().all(|it| it.name != *pod) {
        lines.push("No running Pod has a record of this failure.".to_owned());
        lines.push(format!(
            "If you did not make this edit, follow {RECOVERY_STEPS}."
        ));
    }
    if failure.cause == Cause::Reload && !has_other_suspect {
        lines.push("If the edit is correct, it needs a restart.".to_owned());
        lines.push(format!(
            "Release it with a change of the Pod template, or run kubectl rollout restart{workload}."
        ));
    }
    lines.push(format!(
        "Retry it, if the cause was temporary: kubesup rollout retry{selection}"
    ));
    let files = live_files(report);
    let template = report.owner.object().map(|it| it.workload.template);
    let is_release = group.is_release
        || (group.stable_template.zip(template)).is_some_and(|(stable, it)| stable.id != it);
    if is_release && changes.is_none_or(|all| all.iter().any(|it| files.contains(&it.config_map))) {
        lines.extend(live_file_advice(report));
    }
    Some(lines)
}

/// Describes an edit that needs a restart, and that a Deployment's only Pod has not attempted.
fn needs_new_pod(report: &Report, group: &Group, failure: &Failure) -> Vec<String> {
    let edited = edited(report.changed_keys().as_deref(), group);
    let workload = workload_argument(report, group);
    vec![
        format!(
            "The edit to {edited} was not applied: {}.",
            failure.reason.trim_end_matches('.')
        ),
        "The program still runs the previous configuration.".to_owned(),
        format!("To apply the edit in a new Pod, run kubectl rollout restart{workload}."),
    ]
}

/// Returns the commands that show and undo the edit that produced this revision.
fn undo_advice(report: &Report, revision: ConfigMapRevisionId) -> Vec<String> {
    let mut lines = vec!["Fix or revert the ConfigMap.".to_owned()];
    // The commands need the workload's Pod template, and a stored copy.
    if let (Some(group), Some(_)) = (&report.summary.group, report.owner.object())
        && group.stored_size.is_some()
    {
        let destination = flag("--to-revision", group.undo_destination(report.latest.id()));
        let selection = group_arguments(report, group);
        lines.extend([
            format!("See the edit: kubesup rollout history{selection} --revision {revision}"),
            format!("Undo it: kubesup rollout undo{selection}{destination}"),
        ]);
    }
    lines
}

/// Returns the arguments with which a command of kubesup selects the group, each after a space.
fn group_arguments(report: &Report, group: &Group) -> String {
    workload_argument(report, group) + &flag("--group", report.flags.group.as_deref())
}

/// Returns the arguments with which a command of kubesup or kubectl selects the workload, each after a space.
fn workload_argument(report: &Report, group: &Group) -> String {
    let flags = cluster_flags(&report.flags.cluster_options());
    let read = report.owner.object().map(|it| &it.workload.reference);
    match read.or(group.workload.as_ref()) {
        // Any member can write a name to the state, so a command must not contain arbitrary text.
        Some(reference) if is_name(&reference.name) => {
            format!("{flags} {}", workload::argument(reference))
        }
        _ => flags,
    }
}

/// Returns the [`cause_lines`] of a failure in the state, which can outlive the Pod and its log.
fn recorded_cause_lines(report: &Report, outcome: &str, failure: &Failure) -> Vec<String> {
    let (error, members) = (&report.details.program_error, &report.summary.members);
    if members.iter().any(|it| it.name == failure.pod) {
        cause_lines(outcome, &failure.reason, error, &failure.pod)
    } else {
        outcome_lines(outcome, &failure.reason, error, &failure.pod)
    }
}

/// Returns the [`outcome_lines`], and refers to the Pod's log if its error is unknown.
fn cause_lines(outcome: &str, reason: &str, error: &[String], pod: &str) -> Vec<String> {
    let mut lines = outcome_lines(outcome, reason, error, pod);
    // The name can come from the rollout state.
    if error.is_empty() && is_name(pod) {
        lines.push(log_advice(pod));
    }
    lines
}

/// Returns the lines of the Pod's error, and then the outcome with its reason, without repeating either.
fn outcome_lines(outcome: &str, reason: &str, error: &[String], pod: &str) -> Vec<String> {
    // The Pod's error can be the reason or its end, together with the private text that the rollout state omits.
    let origin = format!(" (on Pod {pod})");
    let details: Vec<&str> = error
        .iter()
        .map(|line| line.strip_suffix(&origin).unwrap_or(line))
        .filter(|line| !reason.contains(line))
        .map(|line| match line.strip_prefix(reason) {
            Some(rest) => rest.trim_start_matches([':', ';', ' ']),
            None => line,
        })
        .collect();
    let is_repeated = |end: &str| {
        details
            .iter()
            .any(|line| end.split(' ').all(|word| line.contains(word)))
    };
    let reason = match reason.split_once(": ") {
        Some((start, end)) if is_repeated(end) => start,
        _ => reason,
    };
    let mut lines = quote(pod, &details);
    lines.push(format!("{outcome}."));
    lines.push(format!("Cause: {}.", reason.trim_end_matches('.')));
    lines
}

fn log_advice(pod: &str) -> String {
    format!("For details, run kubectl logs {pod}.")
}

/// Names the ConfigMaps that differ from the stable revision, or all candidates if that revision is unknown.
fn edited(changes: Option<&[ChangedKeys]>, group: &Group) -> String {
    let Some(changes) = changes else {
        return format!("ConfigMap {}", group.config_maps.join(" or "));
    };
    let names: Vec<&str> = changes.iter().map(|it| &*it.config_map).collect();
    match names.as_slice() {
        [name] => format!("ConfigMap {name}"),
        names => format!("ConfigMaps {}", names.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_appears_once() {
        let lines = |reason, error: &str| cause_lines("Failed", reason, &[error.to_owned()], "a");
        assert_eq!(
            lines("line 1: typo", "line 1: typo"),
            ["Failed.", "Cause: line 1: typo."]
        );
        assert_eq!(
            lines("line 1", "line 1: typo"),
            ["[a] typo", "Failed.", "Cause: line 1."]
        );
        assert_eq!(
            lines("CRITICAL: GET on port 80", "GET /a on port 80"),
            ["[a] GET /a on port 80", "Failed.", "Cause: CRITICAL."]
        );
        assert_eq!(
            lines("hook: status 1", "typo"),
            ["[a] typo", "Failed.", "Cause: hook: status 1."]
        );
    }
}
