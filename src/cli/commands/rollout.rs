//! Implements `kubesup rollout`: shows a group's rollout, waits for its result, and retries or promotes its target.
//!
//! [`history`] and [`undo`] work on its stable revisions.

pub mod arguments;
mod attention;
mod audit;
mod changed_keys;
pub(super) mod condition;
mod failure;
pub mod history;
mod pin;
pub(crate) mod program_error;
mod progress;
mod reason;
mod report;
mod result;
pub(super) mod revisions;
mod selected;
mod step;
mod timeline;
pub mod undo;
mod unready;
mod unready_tracker;
mod volumes;
mod wait;
mod waiter;
mod window;

use arguments::{Action, Arguments};
use kubesup_cluster::rollout::ErrorKind;
use kubesup_rollout::{CommandError, ConfigMapRevisionId, Patch, RolloutPhase, RolloutState};
use pin::Request;
use progress::print_text;
use selected::SelectedGroup;
use tokio::time::Instant;
use wait::{WaitOptions, wait};

use super::failure::{EXIT_FAILURE, Failure, exit_code};
use super::inspect::print;
use super::live::arguments::Output;
use super::live::output::document;
use crate::{ProcessEnv, StartError};

/// Maximum number of attempts of `kubesup rollout retry` or `promote` if a member writes the state at the same time.
///
/// A member writes about twice in a rollout, so repeated conflicts are rare.
const MAX_ATTEMPTS: usize = 10;

/// Shows or controls the rollout.
pub async fn rollout(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    exit_code(Box::pin(execute(&arguments, &process_env)).await)
}

async fn execute(arguments: &Arguments, process_env: &ProcessEnv) -> Result<i32, Failure> {
    let started = Instant::now();
    let selecting = Box::pin(SelectedGroup::new(arguments, process_env));
    let group = wait::select(selecting, started, arguments.action).await?;
    let done = match arguments.action {
        Action::Status(output) => Box::pin(status(&group, output, arguments.revision)).await,
        Action::Wait {
            timeout,
            output,
            allows_unconfirmed,
        } => {
            let options = WaitOptions {
                timeout,
                revision: arguments.revision,
                output,
                allows_unconfirmed,
            };
            Box::pin(wait(&group, started, options)).await
        }
        Action::Retry => change(&group, RolloutState::retry, "retrying").await,
        Action::Promote => change(&group, RolloutState::promote, "promoted").await,
    };
    done.map_err(|failure| group.target.name_server(failure))
}

async fn status(
    group: &SelectedGroup<'_>,
    output: Output,
    revision: Option<ConfigMapRevisionId>,
) -> Result<i32, Failure> {
    let mut report = group.report().await?;
    if let Some(Err(mismatch)) = revision.map(|it| Request::of(&report).expect_latest(it)) {
        return Err(Failure::Unsuccessful(mismatch.to_string()));
    }
    Box::pin(group.add_details(&mut report)).await;
    match output {
        Output::Table | Output::Wide => {
            if let Some(lines) = failure::lines(&report) {
                print_text(&format!("{}\n\n", lines.join("\n")))?;
            }
            print_text(&report.text(&group.rollout.object(), output))?;
        }
        Output::Json | Output::Yaml => document(&report.to_json().to_string(), output)?,
    }
    Ok(if report.phase() == RolloutPhase::Failed {
        EXIT_FAILURE
    } else {
        0
    })
}

/// Applies a command to the state, and starts again after a conflict.
async fn change(
    group: &SelectedGroup<'_>,
    command: fn(&RolloutState) -> Result<RolloutState, CommandError>,
    done: &str,
) -> Result<i32, Failure> {
    let rollout = &group.rollout;
    let mut attempts = 1;
    let message = loop {
        let (state, version) = group.read().await?;
        // Directly after an edit, the recorded target is still the previous revision.
        let mut proposed = state.clone();
        if let Some(recorded) = &mut proposed.group {
            let latest = rollout.read_config_maps(&recorded.config_maps).await?;
            // The command has not read the endpoints, so no leader counts as available.
            recorded.propose(latest.id(), false, |_| false);
        }
        let next = match command(&proposed) {
            Ok(next) => next,
            Err(error @ CommandError::NotFailed(_)) => break error.to_string(),
            Err(error) => {
                return Err(Failure::Unsuccessful(format!(
                    "{}: {error}",
                    rollout.object()
                )));
            }
        };
        let target = next.group.as_ref().map(|next| next.target.to_string());
        match rollout.patch(&Patch::new(&version, &state, next)).await {
            Ok(_) => break format!("{done} revision {}", target.unwrap_or_default()),
            Err(error) if error.kind == ErrorKind::Conflict && attempts < MAX_ATTEMPTS => {
                attempts += 1;
            }
            Err(error) => return Err(error.into()),
        }
    };
    print(&format!("{message}\n"))?;
    Ok(0)
}
