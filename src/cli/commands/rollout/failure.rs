//! Describes a failed change: the outcome, the program's own error, and what the Pods run now.

use kubesup_rollout::{Cause, Group, Verdict};
use kubesup_settings::printable;

use super::report::Report;

/// Returns the escaped lines of the failure message, or `None` unless the rollout has failed.
pub(super) fn lines(report: &Report) -> Option<Vec<String>> {
    let error = &report.details.program_error;
    let lines = match report.verdict() {
        Verdict::Failed => failed_edit(report)?,
        Verdict::Rejected { pod, reason } => {
            let mut lines = cause_lines(&format!("A change failed on {pod}"), &reason, error, &pod);
            lines.push("kubesup does not roll back this change, so new Pods may not start until you fix it.".to_owned());
            lines
        }
        Verdict::NoLeader(pods) => {
            let reason = format!("the promotion failed on {}", pods.join(", "));
            let mut lines = cause_lines("The group has no leader", &reason, error, pods.first()?);
            lines.push(
                "The members keep trying. Fix or revert the leader's configuration.".to_owned(),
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
    let is_returning = rows().any(|row| row.revision == group.target || row.slot.is_some());
    let outcome = if is_returning {
        "is being rolled back"
    } else {
        "was rolled back"
    };
    let edited = edited(report, group);
    let lead = format!("The edit to {edited} failed on {pod} and {outcome}");
    let mut lines = cause_lines(&lead, &failure.reason, &report.details.program_error, pod);
    let returned = rows().filter(|row| row.revision != group.target && row.slot.is_none());
    let running = match (returned.count(), members.len()) {
        (_, 0) => "No Pod is left to run".to_owned(),
        (1, 1) => "The only Pod runs".to_owned(),
        (returned, all) if returned == all => format!("All {all} Pods run"),
        (1, all) => format!("So far, 1 of {all} Pods runs"),
        (returned, all) => format!("So far, {returned} of {all} Pods run"),
    };
    let new_pods = match (&report.details.stable, failure.cause) {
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
    if failure.cause == Cause::Reload {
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

/// Returns the outcome with its reason, and then the indented lines of the Pod's error that the reason does not have.
fn cause_lines(outcome: &str, reason: &str, error: &[String], pod: &str) -> Vec<String> {
    let mut lines = vec![format!("{outcome}: {}.", reason.trim_end_matches('.'))];
    if error.is_empty() {
        lines.push(format!(
            "  To see the program's own error, run kubectl logs {pod}."
        ));
    }
    for line in error.iter().filter(|line| !reason.contains(line.as_str())) {
        // The Pod's message continues with the private text that the rollout state omits.
        let rest = line
            .strip_prefix(reason)
            .map(|rest| rest.trim_start_matches([':', ';', ' ']));
        lines.push(format!("  {}", rest.unwrap_or(line)));
    }
    lines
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
