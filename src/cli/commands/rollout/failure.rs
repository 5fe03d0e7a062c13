//! Describes a failed edit: the outcome, the program's own error, and what the Pods run now.

use kubesup_rollout::{Cause, Group, RolloutPhase};
use kubesup_settings::printable;

use super::report::Report;

/// Returns the escaped lines of the failure message, or `None` unless the latest revision has failed.
pub(super) fn lines(report: &Report) -> Option<Vec<String>> {
    if report.phase() != RolloutPhase::Failed {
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
    lines.extend(error_lines(&report.details.program_error, pod));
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
    let escape = |line: &String| printable::line(line).into_owned();
    Some(lines.iter().map(escape).collect())
}

/// Returns the indented lines of the program's error, or a reference to the Pod's log.
fn error_lines(error: &[String], pod: &str) -> Vec<String> {
    if error.is_empty() {
        return vec![format!(
            "  To see the program's own error, run kubectl logs {pod}."
        )];
    }
    error.iter().map(|line| format!("  {line}")).collect()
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
