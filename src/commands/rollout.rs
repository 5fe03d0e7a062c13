//! Implements `kubesup rollout`: shows a group's rollout, waits for its result, and retries or promotes its target.

pub mod arguments;
mod report;

use std::time::Duration;

use arguments::{Action, Arguments};
use kubesup_cluster::access;
use kubesup_cluster::rollout::{ErrorKind, GroupRollout, RolloutError};
use kubesup_rollout::{CommandError, Patch, Phase, Problem, State, Summary};
use kubesup_settings::Settings;
use kubesup_state::rbac::{self, PodFeatures, ROLLOUT_WRITES};
use report::Report;

use super::group_target::{self, GroupTarget};
use super::inspect::print;
use super::live::arguments::Output;
use super::live::{EXIT_FAILURE, Failure, document, exit_code};
use crate::app::{ProcessEnv, StartError};

/// The polling interval of `kubesup rollout status --wait`.
///
/// Each step of a rollout lasts for the stability window, which is several seconds or more.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of attempts of `kubesup rollout retry` or `promote` if a member writes the state at the same time.
///
/// A member writes about twice in a rollout, so repeated conflicts are rare.
const MAX_ATTEMPTS: usize = 10;

/// Shows or controls the rollout.
pub async fn rollout(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    exit_code(execute(&arguments, &process_env).await)
}

async fn execute(arguments: &Arguments, process_env: &ProcessEnv) -> Result<i32, Failure> {
    const ALTERNATIVE: &str = "or specify the group with --service SERVICE [--group GROUP]";
    let (options, group) = (&arguments.cluster_options, arguments.group.as_deref());
    let mut problems = Vec::new();
    let (target, service, group) = if let Some(service) = arguments.service.clone() {
        let target = group_target::connect(options, process_env).await?;
        (target, service, group.unwrap_or("default").to_owned())
    } else {
        let (target, settings) =
            group_target::this_pod(options, group, process_env, ALTERNATIVE).await?;
        let (Some(_), Some(service)) = (settings.rollout_state_name(), settings.service.clone())
        else {
            return Err(Failure::Query(format!(
                "this Pod has no rollout state because rollout is parallel; set rollout to canary, {ALTERNATIVE}"
            )));
        };
        problems.extend(missing_write_permission(&target, &settings).await);
        (target, service, settings.group)
    };
    let rollout = GroupRollout::new(target.client, &target.namespace, &service, &group);
    let done = match arguments.action {
        Action::Status(output) => status(&rollout, problems, output).await,
        Action::Wait(timeout) => wait(&rollout, &problems, timeout).await,
        Action::Retry => change(&rollout, State::retry, "retrying").await,
        Action::Promote => change(&rollout, State::promote, "promoted").await,
    };
    done.map_err(|failure| match failure {
        Failure::Query(reason) => Failure::Query(format!("{reason} (server: {})", target.server)),
        other => other,
    })
}

impl From<RolloutError> for Failure {
    fn from(error: RolloutError) -> Failure {
        Failure::Query(error.message)
    }
}

/// Checks the write permission, because the state cannot show that the members have lost it.
async fn missing_write_permission(target: &GroupTarget, settings: &Settings) -> Option<Problem> {
    let rule = rbac::rules(settings, PodFeatures::default())
        .into_iter()
        .find(|rule| rule.permission == ROLLOUT_WRITES)?;
    let denied = access::denied(&target.client, &target.namespace, &rule)
        .await
        .ok()?;
    let grant = ROLLOUT_WRITES.grant(&rule.names);
    (!denied.is_empty()).then(|| {
        Problem::Request(RolloutError::new(
            kubesup_rollout::ErrorKind::Rejected,
            format!("cannot update the rollout state: 403 forbidden; {grant}"),
        ))
    })
}

/// Returns the state and its version.
async fn read(rollout: &GroupRollout) -> Result<(State, String), RolloutError> {
    let stored = rollout.read().await?;
    let state = stored.state.map_err(|error| RolloutError {
        kind: ErrorKind::Rejected,
        message: format!("{}: {error}", rollout.object()),
    });
    Ok((state?, stored.version))
}

async fn report(rollout: &GroupRollout, problems: &[Problem]) -> Result<Report, RolloutError> {
    let (state, _) = read(rollout).await?;
    let mut summary = Summary::new(&state, &rollout.read_peers().await?, None);
    summary.problems.extend_from_slice(problems);
    let names = state
        .group
        .as_ref()
        .map(|entry| entry.config_maps.as_slice());
    let latest = rollout.read_config_maps(names.unwrap_or_default()).await?;
    Ok(Report { summary, latest })
}

async fn status(
    rollout: &GroupRollout,
    problems: Vec<Problem>,
    output: Output,
) -> Result<i32, Failure> {
    let mut report = report(rollout, &problems).await?;
    let stored = report
        .summary
        .group
        .as_ref()
        .filter(|entry| entry.snapshot_size.is_some());
    if let Some(stable) = stored.map(|entry| entry.stable)
        && let (_, Err(error)) = rollout.read_snapshot(stable).await?
        // A rollout that completes between the reads removes the snapshot.
        && read(rollout).await?.0.group.as_ref().is_some_and(|entry| entry.stable == stable)
    {
        report
            .summary
            .problems
            .push(Problem::Snapshot(stable, error));
    }
    match output {
        Output::Table | Output::Wide => print(&report.text(&rollout.object()))?,
        Output::Json | Output::Yaml => document(&report.to_json().to_string(), output)?,
    }
    Ok(if report.phase() == Phase::Failed {
        EXIT_FAILURE
    } else {
        0
    })
}

async fn wait(
    rollout: &GroupRollout,
    problems: &[Problem],
    timeout: Option<Duration>,
) -> Result<i32, Failure> {
    let polling = async {
        let mut printed = Vec::new();
        loop {
            let (lines, is_complete) = match report(rollout, problems).await {
                Ok(report) if report.phase() == Phase::Failed => {
                    return Err(Failure::Unsuccessful(report.progress()));
                }
                Ok(report) => {
                    let lines = report.warnings().chain([report.progress()]).collect();
                    (lines, report.is_finished())
                }
                Err(error) if error.kind == ErrorKind::Unknown => {
                    (vec![format!("warning: {error}")], false)
                }
                Err(error) => return Err(error.into()),
            };
            for line in lines.iter().filter(|line| !printed.contains(*line)) {
                print(&format!("{line}\n"))?;
            }
            if is_complete {
                return Ok(0);
            }
            printed = lines;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let Some(timeout) = timeout else {
        return polling.await;
    };
    tokio::time::timeout(timeout, polling).await.unwrap_or_else(|_elapsed| {
        Err(Failure::Unsuccessful(format!(
            "the rollout did not finish within {timeout:?}; run kubesup rollout status to see each member"
        )))
    })
}

/// Applies a command to the state, and starts again after a conflict.
async fn change(
    rollout: &GroupRollout,
    command: fn(&State) -> Result<State, CommandError>,
    done: &str,
) -> Result<i32, Failure> {
    let mut attempts = 1;
    let message = loop {
        let (state, version) = read(rollout).await?;
        // Directly after an edit, the recorded target is still the previous revision.
        let mut proposed = state.clone();
        if let Some(entry) = &mut proposed.group {
            let latest = rollout.read_config_maps(&entry.config_maps).await?;
            entry.propose(latest.revision());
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
        let target = next.group.as_ref().map(|entry| entry.target.to_string());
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
