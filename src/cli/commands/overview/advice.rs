//! Suggests the next commands for a workload that needs attention.

use std::cmp::Reverse;
use std::fmt::Write as _;

use kubesup_cluster::port_forward::KubeconfigOptions;
use kubesup_cluster::workload;
use kubesup_settings::printable;

use super::Arguments;
use super::row::Row;
use crate::commands::command_line::{cluster_flags, flag};
use crate::commands::group_target::GroupName;

/// Returns the escaped advice for the first of the most severe rows, or `None` if no workload needs attention.
pub(super) fn next_commands(rows: &[Row<'_>], arguments: &Arguments) -> Option<String> {
    let broken = || (rows.iter()).filter(|it| it.condition.state().needs_attention());
    let row = broken().min_by_key(|it| Reverse(it.condition.state()))?;
    let (condition, program) = (&row.condition, arguments.program);
    let name = workload::argument(&row.object.workload.reference);
    let cluster = cluster_flags(&KubeconfigOptions {
        namespace: Some(row.namespace().to_owned()),
        ..arguments.cluster_options.clone()
    });
    let rollout = |command: &str| format!("{program} rollout {command}{cluster} {name}");
    let pods = format!("{program} status{cluster} {name}");
    let (purpose, commands) = match (&row.other_group, condition.bad_edit) {
        // The other commands act on the first container that runs kubesup.
        (Some(GroupName { service, group }), _) => {
            let flags = format!("{cluster} --service {service} --group {group}");
            let status = format!("{program} rollout status{flags}");
            ("To inspect the group of its other container", vec![status])
        }
        (None, Some(edit)) => {
            let to = flag("--to-revision", edit.undo_to);
            let history = format!("{} --revision {}", rollout("history"), edit.revision);
            let undo = format!("{}{to}", rollout("undo"));
            ("To see the edit and then undo it", vec![history, undo])
        }
        (None, None) if condition.revisions.is_none() => ("To inspect its Pods", vec![pods]),
        (None, None) => (
            "To inspect its rollout and its Pods",
            vec![rollout("status"), pods],
        ),
    };
    let namespace = row.namespace();
    let subject = match broken().count() {
        1 => format!("{name} in namespace {namespace} needs attention"),
        count => format!("{count} workloads need attention, first {name} in namespace {namespace}"),
    };
    let mut text = format!("\n{subject}. {purpose}, run:\n");
    for command in commands {
        // Writing to memory cannot fail.
        let _ = writeln!(text, "  {}", printable::line(&command));
    }
    Some(text)
}
