//! Implements `kubesup rollout undo`: shows the diff to an earlier revision, asks, and writes it to the ConfigMaps.
//!
//! The members treat the result like any other edit.

mod guard;

use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _, Write as _};

use k8s_openapi::api::core::v1::Pod;
use kubesup_cluster::rollout::RestoreError;
use kubesup_cluster::workload::{self, WorkloadObject, Workloads};
use kubesup_os::blocking::Blocking;
use kubesup_rollout::ConfigMapRevision;
use kubesup_settings::{ObjectKind, truncate};
use kubesup_state::rbac;

use super::progress::print_text;
use super::revisions::Revisions;
use crate::commands::failure::{Failure, exit_code, print_error};
use crate::commands::group_target::WorkloadFlags;
use crate::commands::live::output::{color_mode, print_escaped};
use crate::commands::pod_references;
use crate::commands::pod_settings::PodSettings;
use crate::display::diff;
use crate::{ProcessEnv, StartError};

/// Maximum number of workloads that a warning names.
const MAX_WORKLOADS: usize = 10;

const HELP: &str = "\
Without --to-revision, the command undoes the latest edit: it restores the row above the last in
kubesup rollout history. If that edit is still rolling out, this aborts its rollout.

The command shows the diff, and asks before it writes the ConfigMaps with your credentials. It
changes no Secret, no Pod template and nothing in Git.

Exit status: 0 if the ConfigMaps now have the revision, 2 if a request has failed, otherwise 1.

Examples:
  # Undo the last edit of the Deployment web in the namespace shop, or abort its rollout
  kubesup rollout undo -n shop deployment/web

  # Restore a revision that kubesup rollout history lists, without a question
  kubesup rollout undo deployment/web --to-revision 381afbd44e3d --yes";

/// The arguments of `kubesup rollout undo`.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
#[group(skip)]
#[command(after_help = HELP)]
pub struct Arguments {
    /// Revision to restore, such as 381afbd44e3d [default: the revision before the latest]
    #[arg(long, value_name = "ID")]
    to_revision: Option<String>,
    /// Write the ConfigMaps without asking
    #[arg(short, long)]
    yes: bool,
    /// Write the ConfigMaps even if Argo CD or Flux would apply the edit again
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    flags: WorkloadFlags,
}

/// Restores an earlier revision.
pub async fn undo(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    exit_code(Box::pin(execute(&arguments, &process_env)).await)
}

async fn execute(arguments: &Arguments, process_env: &ProcessEnv) -> Result<i32, Failure> {
    let (target, revisions) = Revisions::of_arguments(&arguments.flags, process_env).await?;
    let (live, rollout) = (&revisions.live, &revisions.rollout);
    let wanted = match &arguments.to_revision {
        Some(id) => revisions.timeline.find(id)?.content,
        None => revisions.timeline.before(live.revision.id())?.content,
    };
    let (name, id) = (workload::argument(&arguments.flags.workload), wanted.id());
    if *wanted == live.revision {
        print_text(&format!(
            "{name} skipped undo (the ConfigMaps already have revision {id})"
        ))?;
        return Ok(0);
    }
    guard::check_names(&revisions.settings, &live.revision, wanted)?;
    print_escaped(&diff::unified(
        &live.revision,
        wanted,
        color_mode(process_env),
    ))?;

    let changed = live.revision.changed_config_maps(wanted);
    let managed = guard::check_gitops(changed.iter().filter_map(|name| live.get(name)));
    if !arguments.force {
        managed?;
    }
    let tested = rollout.test_restore(live, wanted).await;
    tested.map_err(|error| target.name_server(error.into()))?;
    let workloads = Workloads::new(target.client.clone(), &target.namespace);
    let is_affected = |other: &WorkloadObject| {
        other.workload.reference != arguments.flags.workload && uses_any(&other.pod, &changed)
    };
    // An undo does not need the permission to list workloads.
    let (others, _is_complete) = workloads.select(is_affected).await;
    for warning in warnings(&revisions, wanted, others) {
        print_error(&format!("warning: {warning}"));
    }
    let question = format!(
        "Restore revision {id} of {name} in namespace {}?",
        target.namespace
    );
    if !arguments.yes && !confirm(&question).await {
        let message =
            "the undo was not confirmed, and nothing was changed; answer y, or pass --yes";
        return Err(Failure::Unsuccessful(message.to_owned()));
    }

    let restored = rollout.restore(live, wanted).await;
    for error in restored.map_err(|error| target.name_server(error.into()))? {
        print_error(&format!(
            "warning: {error}; the next server-side apply may need --force-conflicts"
        ));
    }
    let mut lines = Vec::new();
    for config_map in changed {
        let exists = wanted.contents().contains_key(config_map);
        let result = if exists { "restored" } else { "deleted" };
        lines.push(format!("configmap/{config_map} {result}"));
    }
    lines.push(
        "If the edit came from Git, Git still has it. Revert it there, or the next apply repeats it.".to_owned(),
    );
    let status = arguments.flags.command("status");
    lines.push(format!(
        "To wait until the Pods run revision {id}: {status} --wait"
    ));
    print_escaped(&(lines.join("\n") + "\n"))?;
    Ok(0)
}

/// Returns whether a Pod mounts one of these ConfigMaps, reads a variable from it, or names it in a setting.
fn uses_any(pod: &Pod, config_maps: &BTreeSet<&String>) -> bool {
    let of_spec = pod_references::of(pod).into_iter();
    let of_spec =
        of_spec.filter_map(|(kind, name)| (kind == ObjectKind::ConfigMap).then_some(name));
    let settings = PodSettings::of_each_supervisor(pod).filter_map(PodSettings::parsed);
    let of_settings = settings.flat_map(|it| rbac::names(&it, ObjectKind::ConfigMap));
    of_spec
        .chain(of_settings)
        .any(|name| config_maps.contains(&name))
}

/// Returns the consequences that the diff does not show. `others` are the other workloads that use a changed ConfigMap.
fn warnings(revisions: &Revisions, wanted: &ConfigMapRevision, others: Vec<String>) -> Vec<String> {
    let (group, workload) = (&revisions.group, &revisions.workload.workload);
    let mut warnings = Vec::new();
    if !others.is_empty() {
        warnings.push(format!(
            "the undo also changes the configuration of {}",
            truncate::list(others.into_iter(), MAX_WORKLOADS)
        ));
    }
    if group.worked_with_other_template(wanted.id(), workload.template) {
        warnings.push(format!(
            "revision {} has last run with another Pod template, and the undo keeps the current image and variables",
            wanted.id()
        ));
    }
    if group
        .starts
        .failure
        .iter()
        .any(|(id, _)| *id == wanted.id())
    {
        warnings.push(format!(
            "new Pods could not start with revision {}; pass --to-revision to restore an earlier one",
            wanted.id()
        ));
    }
    warnings
}

/// Asks on stderr, and returns whether the answer on stdin is yes.
async fn confirm(question: &str) -> bool {
    // A closed pipe is not an error.
    let _ = write!(io::stderr(), "{question} [y/N] ");
    // The connection to the API server needs this thread for its pings.
    let mut reading = Blocking::spawn_or_run("answer", || io::stdin().lines().next()?.ok());
    let answer = reading.wait().await.and_then(Result::ok).flatten();
    if answer.is_none() || !io::stdin().is_terminal() {
        let _ = writeln!(io::stderr());
    }
    answer.is_some_and(|it| ["y", "yes"].contains(&it.trim().to_lowercase().as_str()))
}

impl From<guard::Objection> for Failure {
    fn from(objection: guard::Objection) -> Failure {
        Failure::Unsuccessful(objection.to_string())
    }
}

impl From<RestoreError> for Failure {
    fn from(error: RestoreError) -> Failure {
        match error {
            RestoreError::Edited(_) => Failure::Unsuccessful(error.to_string()),
            RestoreError::Request(_) | RestoreError::Partial(..) => {
                Failure::Query(error.to_string())
            }
        }
    }
}
