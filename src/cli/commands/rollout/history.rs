//! Implements `kubesup rollout history`: lists the revisions of a workload, or shows what one of them has changed.

use kubesup_rollout::{ConfigMapRevision, ConfigMapRevisionId, Contents};
use kubesup_settings::printable;
use serde::Serialize;
use serde_json::json;

use super::changed_keys::{self, ChangedKeys};
use super::progress::print_failure;
use super::revisions::Revisions;
use super::timeline::{Item, SelectError, Selected, State};
use crate::commands::command_line::flag;
use crate::commands::failure::{Failure, exit_code};
use crate::commands::group_target::WorkloadFlags;
use crate::commands::live::arguments::Output;
use crate::commands::live::output::{color_mode, document, print_escaped};
use crate::display::table::{ColorMode, Tone, cell, plain, table};
use crate::display::{self, diff};
use crate::{ProcessEnv, StartError};

const HELP: &str = "\
A revision is one version of the workload's ConfigMaps. The list has the revisions that the Pods
have run, with the oldest first. Its last row is the latest edit, even if that edit has failed or
is still rolling out. The cause is the annotation kubernetes.io/change-cause of the ConfigMap, or
the tool that has written it.

Exit status: 0 on success, 1 if the workload has no history or lacks the revision, 2 if the history
cannot be read.

Examples:
  # List the revisions of the Deployment web in the namespace shop
  kubesup rollout history -n shop deployment/web

  # Show what one revision has changed
  kubesup rollout history deployment/web --revision 381afbd44e3d";

/// The arguments of `kubesup rollout history`.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
#[group(skip)]
#[command(after_help = HELP)]
pub struct Arguments {
    /// Revision whose diff to show, such as 381afbd44e3d [default: list all revisions]
    #[arg(long, value_name = "ID")]
    revision: Option<String>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "table")]
    output: Output,
    #[command(flatten)]
    flags: WorkloadFlags,
}

/// The description of one revision.
#[derive(Serialize)]
struct Row<'a> {
    revision: ConfigMapRevisionId,
    time: Option<&'a str>,
    state: State,
    /// The number of Pods that run it. Only the last occurrence of a revision counts them.
    pods: usize,
    /// `None` if the content of this revision or of the previous one is unknown.
    changes: Option<Vec<ChangedKeys>>,
    cause: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    diff: Option<String>,
}

impl<'a> Row<'a> {
    fn new(revisions: &Revisions, previous: Option<&Item>, item: &'a Item) -> Row<'a> {
        let occurrences = revisions
            .timeline
            .steps()
            .filter(|(_, it)| it.id == item.id);
        let is_last = occurrences
            .last()
            .is_some_and(|(_, it)| std::ptr::eq(it, item));
        let rows = revisions.members.iter().filter_map(|it| it.row);
        let contents = previous.and_then(|it| it.content.as_ref().zip(item.content.as_ref()));
        Row {
            revision: item.id,
            time: item.origin.time.as_deref(),
            state: item.state,
            pods: rows
                .filter(|row| is_last && row.revision == item.id)
                .count(),
            changes: contents.map(|(before, after)| changed_keys::between(before, after)),
            cause: item.origin.cause.as_deref(),
            diff: None,
        }
    }
}

/// Prints the history.
pub async fn history(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    exit_code(Box::pin(execute(&arguments, &process_env)).await)
}

async fn execute(arguments: &Arguments, process_env: &ProcessEnv) -> Result<i32, Failure> {
    let (_, revisions) = Revisions::of_arguments(&arguments.flags, process_env).await?;
    let is_text = matches!(arguments.output, Output::Table | Output::Wide);
    let color = if is_text {
        color_mode(process_env)
    } else {
        ColorMode::None
    };
    let rows = if let Some(wanted) = &arguments.revision {
        let selected = revisions.timeline.find(wanted)?;
        vec![Row {
            diff: Some(describe_edit(&selected, color)),
            ..Row::new(&revisions, selected.previous, selected.item)
        }]
    } else {
        let steps = revisions.timeline.steps();
        steps
            .map(|(previous, item)| Row::new(&revisions, previous, item))
            .collect()
    };
    if !is_text {
        document(&json!({"revisions": rows}).to_string(), arguments.output)?;
        return Ok(0);
    }
    print_escaped(&text(&rows, arguments.output, color))?;
    if let Some(row) = rows.last()
        && matches!(row.state, State::Failed | State::Held | State::CannotStart)
    {
        let command = |verb| arguments.flags.command(verb);
        let mut lines = vec![
            String::new(),
            format!("To see the reason: {}", command("status")),
        ];
        if row.diff.is_none() {
            let history = command("history");
            lines.push(format!(
                "To see the edit:   {history} --revision {}",
                row.revision
            ));
        }
        let destination = flag(
            "--to-revision",
            revisions.group.undo_destination(row.revision),
        );
        lines.push(format!(
            "To undo the edit:  {}{destination}",
            command("undo")
        ));
        print_failure(&lines);
    }
    Ok(0)
}

/// Returns the diff from the previous revision. Without that revision, the diff adds the whole content.
fn describe_edit(selected: &Selected<'_>, color: ColorMode) -> String {
    match selected.previous.and_then(|it| it.content.as_ref()) {
        Some(previous) => diff::unified(previous, selected.content, color),
        None => format!(
            "The history has no copy of the previous revision, so this is the whole content.\n{}",
            diff::unified(
                &ConfigMapRevision::new(Contents::new()),
                selected.content,
                color
            )
        ),
    }
}

fn text(rows: &[Row<'_>], output: Output, color: ColorMode) -> String {
    let cells = |row: &Row<'_>| {
        let tone = match row.state {
            State::Replaced => Tone::Faint,
            State::Stable => Tone::Success,
            State::Progressing | State::Held => Tone::Warning,
            State::CannotStart | State::Failed => Tone::Error,
        };
        let changes = row.changes.as_deref().unwrap_or_default();
        let keys = match output {
            Output::Wide => changed_keys::all(changes),
            _ => changed_keys::summary(changes),
        };
        vec![
            plain(&row.revision.to_string()),
            plain(row.time.unwrap_or_default()),
            cell(&display::name(row.state), tone),
            plain(&row.pods.to_string()),
            plain(&keys),
            plain(&printable::one_line(row.cause.unwrap_or_default())),
        ]
    };
    let headers = [
        "REVISION",
        "TIME",
        "STATE",
        "PODS",
        "CHANGED",
        "CHANGE-CAUSE",
    ];
    let mut text = table(&headers, &rows.iter().map(cells).collect::<Vec<_>>(), color);
    for diff in rows.iter().filter_map(|row| row.diff.as_ref()) {
        text.push('\n');
        text.push_str(diff);
    }
    text
}

impl From<SelectError> for Failure {
    fn from(error: SelectError) -> Failure {
        Failure::Unsuccessful(error.to_string())
    }
}
