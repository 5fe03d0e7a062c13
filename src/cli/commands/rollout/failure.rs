//! Describes a failed change: the program's own error, the outcome, and what the Pods run now.

use kubesup_rollout::{Cause, Group, Load, Row, Verdict};
use kubesup_settings::printable;

use super::report::Report;

/// Returns the escaped lines of the failure message, or `None` unless the rollout has failed.
pub(super) fn lines(report: &Report) -> Option<Vec<String>> {
    let error = &report.details.program_error;
    let lines = match report.verdict() {
        Verdict::Failed => failed_edit(report)?,
        Verdict::Rejected { pod, rejection } => {
            let mut lines = cause_lines(
                &format!("A change failed on {pod}"),
                &rejection.reason,
                error,
                &pod,
            );
            lines.push("kubesup does not roll back this change, so new Pods may not start until you fix it.".to_owned());
            lines
        }
        Verdict::NoLeader(pods) => {
            let reason = format!("the promotion failed on {}", pods.join(", "));
            let mut lines = cause_lines("The group has no leader", &reason, error, pods.first()?);
            lines.push(
                "The members keep trying. Undo the release, or fix the leader's configuration or Secrets."
                    .to_owned(),
            );
            lines
        }
        _ => return None,
    };
    let escape = |line: &String| printable::line(line).into_owned();
    Some(lines.iter().map(escape).collect())
}

fn failed_edit(report: &Report) -> Option<Vec<String>> {
    let group = report.summary.group.as_ref()?;
    let failure = group.failure()?;
    let pod = &failure.pod;
    let members = &report.summary.members;
    let rows = || members.iter().filter_map(|member| member.row);
    // A member can also have an earlier edit that never became stable.
    let has_returned =
        |row: &Row| row.is_fallback && row.revision != group.target && row.slot.is_none();
    let rejects_other = |row: Row| matches!(row.load, Load::Rejected(it) if it != group.target);
    let outcome = if rows().all(|row| has_returned(&row)) {
        "was rolled back"
    } else {
        "is being rolled back"
    };
    let edited = edited(report, group);
    let lead = format!("The edit to {edited} failed on {pod} and {outcome}");
    let mut lines = cause_lines(&lead, &failure.reason, &report.details.program_error, pod);
    if let Some((id, rejection)) = &group.rejection
        && let Some(member) = members.iter().find(|it| it.id == *id)
        && member.row.is_some_and(rejects_other)
    {
        let (pod, reason) = (&member.name, rejection.reason.trim_end_matches('.'));
        lines.push(format!("Another change failed on {pod}: {reason}."));
    }
    let running = match (rows().filter(has_returned).count(), members.len()) {
        (_, 0) => "No Pod is left to run".to_owned(),
        (1, 1) => "The only Pod runs".to_owned(),
        (returned, all) if returned == all => format!("All {all} Pods run"),
        (1, all) => format!("So far, 1 of {all} Pods runs"),
        (returned, all) => format!("So far, {returned} of {all} Pods run"),
    };
    let has_other_suspect = (group.secret_floor.is_some() && failure.cause != Cause::Rejected)
        || rows().any(rejects_other);
    let new_pods = match (&report.details.stable, failure.cause) {
        _ if has_other_suspect => {
            ". A Secret, a watched file or an endpoint has changed too, and is not rolled back. If it is the cause, \
             fix it first, because new Pods may not start"
        }
        (None, _) => ". New Pods may start with the failed edit",
        (Some(_), Cause::Reload) => ", and new Pods start with it unless the Pod template changes",
        (Some(_), _) => ", and new Pods start with it",
    };
    lines.push(format!(
        "{running} the previous configuration{new_pods}. Fix or revert the ConfigMap."
    ));
    let workload = match &group.workload {
        Some(workload) => format!(" {:?}/{}", workload.kind, workload.name).to_lowercase(),
        None => String::new(),
    };
    if failure.cause == Cause::Reload && !has_other_suspect {
        lines.push(format!(
            "If the edit is correct, it needs a restart. Release it with a change of the Pod template, or run kubectl \
             rollout restart{workload}."
        ));
    }
    lines.push(format!(
        "If the cause was temporary, run kubesup rollout retry{workload} to try revision {} again.",
        group.target
    ));
    Some(lines)
}

/// Returns the lines of the Pod's error, and then the outcome with its reason, without repeating either.
pub(super) fn cause_lines(outcome: &str, reason: &str, error: &[String], pod: &str) -> Vec<String> {
    // The Pod's error can be the reason or its end, together with the private text that the rollout state omits.
    let details: Vec<&str> = error
        .iter()
        .filter(|line| !reason.contains(line.as_str()))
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
    lines.push(format!("{outcome}: {}.", reason.trim_end_matches('.')));
    if error.is_empty() {
        lines.push(format!("For details, run kubectl logs {pod}."));
    }
    lines
}

/// Returns a Pod's output as escaped lines. Their prefix distinguishes them from the command's own lines.
pub(super) fn quote(pod: &str, output: &[impl AsRef<str>]) -> Vec<String> {
    let lines = output.iter().map(|it| format!("[{pod}] {}", it.as_ref()));
    lines.map(|it| printable::line(&it).into_owned()).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_appears_once() {
        let lines = |reason, error: &str| cause_lines("Failed", reason, &[error.to_owned()], "a");
        assert_eq!(
            lines("line 1: typo", "line 1: typo"),
            ["Failed: line 1: typo."]
        );
        assert_eq!(
            lines("line 1", "line 1: typo"),
            ["[a] typo", "Failed: line 1."]
        );
        assert_eq!(
            lines("CRITICAL: GET on port 80", "GET /a on port 80"),
            ["[a] GET /a on port 80", "Failed: CRITICAL."]
        );
        assert_eq!(
            lines("hook: status 1", "typo"),
            ["[a] typo", "Failed: hook: status 1."]
        );
    }
}
