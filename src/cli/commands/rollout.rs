//! Implements `kubesup rollout`: shows a group's rollout, waits for its result, and retries or promotes its target.

pub mod arguments;
mod attention;
mod audit;
mod changed_keys;
mod failure;
pub(crate) mod program_error;
mod progress;
mod report;
mod selected;
mod step;
mod unready;

use std::time::Duration;

use arguments::{Action, Arguments};
use audit::AuditSchedule;
use kubesup_cluster::rollout::ErrorKind;
use kubesup_rollout::{CommandError, Patch, Problem, RolloutPhase, RolloutState, Verdict};
use kubesup_settings::printable;
use progress::{POLL_INTERVAL, print_failure, print_new, print_text, quote};
use report::{Owner, Report};
use selected::SelectedGroup;
use tokio::time::{Instant, sleep, timeout_at};
use unready::{Condition, UnreadyPod};

use super::failure::{EXIT_FAILURE, Failure, exit_code};
use super::inspect::print;
use super::live::arguments::Output;
use super::live::output::document;
use crate::{ProcessEnv, StartError};

/// How long `kubesup rollout status --wait` observes a group before it reports a result.
///
/// A tool that runs at the same time can apply the workload shortly after its ConfigMaps.
const MIN_OBSERVATION: Duration = Duration::from_secs(2);

/// Maximum number of attempts of `kubesup rollout retry` or `promote` if a member writes the state at the same time.
///
/// A member writes about twice in a rollout, so repeated conflicts are rare.
const MAX_ATTEMPTS: usize = 10;

/// How long `kubesup rollout status --wait` waits for a ready Pod to take part, before it asks that Pod for the cause.
///
/// A Pod joins within ten seconds after its Role has been applied.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// How often `kubesup rollout status --wait` queries a Pod that is not ready.
///
/// Each query forwards a port, and most Pods are ready before the first one.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(5);

/// How long a large group makes no progress before `kubesup rollout status --wait` looks for a Pod that is not ready.
///
/// Some Pod of such a group is always starting, and the search can list all of its Pods.
const LARGE_STALL_TIME: Duration = Duration::from_secs(15);

/// Replaces [`DIAGNOSIS_INTERVAL`] in a large group.
const LARGE_DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(60);

/// How long a group can be too large for an edit before `kubesup rollout status --wait` fails.
///
/// A group that has just grown needs a few seconds to begin using reports, and its new Role can arrive later still.
const GROWTH_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a Pod can reject its endpoints or a watched file before `kubesup rollout status --wait` fails, unless
/// `rollout-timeout` is shorter.
///
/// The same release can restart a backend, or fix a volume, which the kubelet updates within about 90 seconds.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(100);

/// The exit status of `kubesup rollout status --wait` if the rollout is unconfirmed.
const EXIT_UNCONFIRMED: i32 = 3;

/// Shows or controls the rollout.
pub async fn rollout(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    exit_code(Box::pin(execute(&arguments, &process_env)).await)
}

async fn execute(arguments: &Arguments, process_env: &ProcessEnv) -> Result<i32, Failure> {
    let started = Instant::now();
    let group = SelectedGroup::new(arguments, process_env).await?;
    let done = match arguments.action {
        Action::Status(output) => Box::pin(status(&group, output)).await,
        Action::Wait {
            timeout,
            allows_unconfirmed,
        } => match Box::pin(wait(&group, started, timeout)).await {
            Ok(EXIT_UNCONFIRMED) if allows_unconfirmed => Ok(0),
            result => result,
        },
        Action::Retry => change(&group, RolloutState::retry, "retrying").await,
        Action::Promote => change(&group, RolloutState::promote, "promoted").await,
    };
    done.map_err(|failure| group.target.name_server(failure))
}

async fn status(group: &SelectedGroup<'_>, output: Output) -> Result<i32, Failure> {
    let mut report = group.report().await?;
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

async fn wait(
    group: &SelectedGroup<'_>,
    started: Instant,
    timeout: Option<Duration>,
) -> Result<i32, Failure> {
    let mut printed = Vec::new();
    let mut report = match timeout {
        None => poll(group, started + MIN_OBSERVATION, &mut printed).await?,
        Some(timeout) => {
            let earliest = started + MIN_OBSERVATION.min(timeout / 2);
            let polling = poll(group, earliest, &mut printed);
            let Ok(report) = timeout_at(started + timeout, polling).await else {
                let last = printed.last().map_or("no response", String::as_str);
                return Err(Failure::Unsuccessful(format!(
                    "the rollout did not finish within {timeout:?}: {last}"
                )));
            };
            report?
        }
    };
    let mut message = failure::stalled(&report);
    if message.is_none() {
        Box::pin(group.add_details(&mut report)).await;
        message = failure::lines(&report);
    }
    if let Some(lines) = message {
        print_new(report.warning_lines(), &mut printed)?;
        print_failure(&lines);
        return Ok(EXIT_FAILURE);
    }
    print_new(report.lines(Duration::ZERO), &mut printed)?;
    Ok(if report.phase() == RolloutPhase::Unconfirmed {
        EXIT_UNCONFIRMED
    } else {
        0
    })
}

/// Prints each step, and returns the first report with a result that was read after `earliest`, or the report of a
/// stalled change. The report has an unready Pod only if that Pod has been down for too long.
async fn poll(
    group: &SelectedGroup<'_>,
    earliest: Instant,
    printed: &mut Vec<String>,
) -> Result<Report, Failure> {
    let mut silent: Option<(String, Instant)> = None;
    let started = Instant::now();
    let mut tracker = UnreadyTracker::new();
    let (mut rejected_since, mut announced) = (None, None);
    let (mut step, mut step_started) = (None, started);
    // The rejection that the last printed lines describe.
    let mut printed_rejection = None;
    let (mut audits, mut audit_error) = (AuditSchedule::default(), None);
    let (mut interval, mut too_large_since) = (POLL_INTERVAL, None);
    loop {
        let is_early = Instant::now() < earliest;
        let result = Box::pin(group.report()).await;
        if let Ok(report) = &result {
            interval = report.poll_interval();
        }
        match result {
            // The result would ignore a rolling update.
            Ok(Report {
                owner: Owner::Forbidden(error),
                ..
            }) => return Err(error.into()),
            Ok(mut report) if report.verdict() == Verdict::Progressing => {
                (rejected_since, printed_rejection) = (None, None);
                let latest = Some(report.latest.id());
                if report.summary.group.is_some() && announced != latest {
                    announced = latest;
                    Box::pin(announce(group, &mut report)).await?;
                }
                let next_step = Some(report.next_step());
                if step != next_step {
                    (step, step_started) = (next_step, Instant::now());
                }
                if Box::pin(tracker.has_failed(group, &mut report, step_started)).await {
                    return Ok(report);
                }
                if audits.is_due(&report.summary, started.elapsed()) {
                    audit_error = group.request_audit().await.err();
                }
                check_size(&report, &mut too_large_since)?;
                // A group that is about to become large has this problem for a moment, so only that check reports it.
                (report.summary.problems).retain(|it| !matches!(it, Problem::TooManyMembers(_)));
                let mut lines = report.lines(step_started.elapsed());
                if let Some(error) = &audit_error {
                    lines.insert(
                        0,
                        format!("warning: cannot request a repair of the missing reports: {error}"),
                    );
                }
                print_new(lines, printed)?;

                // The condition can be left from an earlier release, because an edit does not restart the deadline
                // as a new checksum would.
                if let Some((deadline, _)) = report.exceeded_deadline()
                    && started.elapsed() >= deadline
                {
                    report.details.unready = None;
                    return Ok(report);
                }
                let previous = silent.take();
                if let Some(pod) = report.silent_pod() {
                    let mut since = previous
                        .filter(|it| it.0 == pod)
                        .map_or_else(Instant::now, |it| it.1);
                    if since.elapsed() >= SILENCE_TIMEOUT {
                        Box::pin(group.explain_silence(pod, &report.owner)).await?;
                        since = Instant::now();
                    }
                    silent = Some((pod.to_owned(), since));
                }
            }
            Ok(_) if is_early => {
                tokio::time::sleep_until(earliest).await;
                continue;
            }
            Ok(mut report) => {
                let Some((rejection, timeout)) = report.temporary_rejection() else {
                    return Ok(report);
                };
                let since = *rejected_since.get_or_insert_with(Instant::now);
                if since.elapsed() >= timeout.min(REJECTION_TIMEOUT) {
                    return Ok(report);
                }
                if printed_rejection.as_ref() != Some(&rejection) {
                    Box::pin(group.add_details(&mut report)).await;
                    let mut lines = quote(&rejection.pod, &report.details.program_error);
                    lines.push(rejection.line());
                    print_new(lines, printed)?;
                    printed_rejection = Some(rejection);
                }
            }
            Err(error) if error.kind == ErrorKind::Unknown => {
                printed_rejection = None;
                print_new(vec![format!("warning: {error}")], printed)?;
            }
            Err(error) => return Err(error.into()),
        }
        sleep(interval).await;
    }
}

/// Fails if the group has been too large for an edit for [`GROWTH_TIMEOUT`].
fn check_size(report: &Report, since: &mut Option<Instant>) -> Result<(), Failure> {
    let Some(problem) = report.size_problem() else {
        *since = None;
        return Ok(());
    };
    if since.get_or_insert_with(Instant::now).elapsed() >= GROWTH_TIMEOUT {
        return Err(Failure::Query(problem.to_string()));
    }
    Ok(())
}

/// Prints the keys in which the latest revision differs from the stable revision.
async fn announce(group: &SelectedGroup<'_>, report: &mut Report) -> Result<(), StartError> {
    let latest = report.latest.id();
    if report.summary.group.iter().any(|it| it.stable != latest) {
        group.add_stable(report).await;
    }
    for keys in report.changed_keys().unwrap_or_default() {
        print_text(&printable::line(&format!(
            "revision {latest} changes {keys}"
        )))?;
    }
    Ok(())
}

/// Follows the newest Pod that is not ready across polls.
struct UnreadyTracker {
    next_query: Instant,
    last: Option<UnreadyPod>,
    /// The name of a Pod, and the last output with which its program failed.
    output: Option<(String, Vec<String>)>,
    /// The first diagnosis of the Pod since its container started, or the first that showed a restart.
    first: Option<(String, Condition, Instant)>,
}

impl UnreadyTracker {
    fn new() -> UnreadyTracker {
        UnreadyTracker {
            next_query: Instant::now() + DIAGNOSIS_INTERVAL,
            last: None,
            output: None,
            first: None,
        }
    }

    /// Records the result of a query, and returns the time until the next query.
    ///
    /// If the caller cannot read the log, only a running container reveals the program's output.
    fn record(&mut self, pod: Option<UnreadyPod>) -> Duration {
        self.last = pod;
        let Some(UnreadyPod {
            name, diagnosis, ..
        }) = &mut self.last
        else {
            return DIAGNOSIS_INTERVAL;
        };
        if !diagnosis.output.is_empty() {
            self.output = Some((name.clone(), diagnosis.output.clone()));
        } else if matches!(diagnosis.condition, Condition::Exited(_)) {
            match &self.output {
                Some((pod, output)) if pod == name => diagnosis.output.clone_from(output),
                // The next container may run only for a few seconds.
                _ => return POLL_INTERVAL,
            }
        }
        DIAGNOSIS_INTERVAL
    }

    /// Adds the Pod to the report, and returns whether it has been down for too long.
    async fn has_failed(
        &mut self,
        group: &SelectedGroup<'_>,
        report: &mut Report,
        step_started: Instant,
    ) -> bool {
        if report.is_large && step_started.elapsed() < LARGE_STALL_TIME {
            self.last = None;
            return false;
        }
        let is_due = Instant::now() >= self.next_query;
        if is_due {
            let mut interval = self.record(group.unready_pod(report).await);
            if report.is_large {
                interval = LARGE_DIAGNOSIS_INTERVAL;
            }
            self.next_query = Instant::now() + interval;
        }
        report.details.unready.clone_from(&self.last);
        if !is_due {
            return false;
        }
        let Some(pod) = &self.last else {
            return false;
        };
        self.first
            .take_if(|(name, condition, _)| *name != pod.name || *condition == Condition::Pending);
        let (_, first, since) = self
            .first
            .get_or_insert_with(|| (pod.name.clone(), pod.diagnosis.condition, Instant::now()));
        if matches!(pod.diagnosis.condition, Condition::Restarted(_))
            && !matches!(first, Condition::Restarted(_))
        {
            *first = pod.diagnosis.condition;
        }
        pod.has_failed(*first, since.elapsed())
    }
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
            recorded.propose(latest.id(), |_| false);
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

#[cfg(test)]
mod tests {
    use super::unready::Diagnosis;
    use super::*;

    fn pod(name: &str, condition: Condition, output: &[&str]) -> UnreadyPod {
        UnreadyPod {
            name: name.to_owned(),
            diagnosis: Diagnosis {
                condition,
                reason: String::new(),
                output: output.iter().map(|it| (*it).to_owned()).collect(),
            },
            template: None,
            blocks: None,
            timeout: Duration::MAX,
        }
    }

    #[test]
    fn exited_container_keeps_output_after_queries_without_it() {
        let mut tracker = UnreadyTracker::new();
        tracker.record(Some(pod("a", Condition::Down, &["typo"])));
        tracker.record(Some(pod("a", Condition::Waiting, &[])));
        // The container has exited, and the kubelet has not reported that yet.
        tracker.record(None);
        let exited = Condition::Exited(1);
        assert_eq!(
            tracker.record(Some(pod("a", exited, &[]))),
            DIAGNOSIS_INTERVAL
        );
        assert_eq!(tracker.last, Some(pod("a", exited, &["typo"])));
        assert_eq!(tracker.record(Some(pod("b", exited, &[]))), POLL_INTERVAL);
        assert_eq!(tracker.last, Some(pod("b", exited, &[])));
    }
}
