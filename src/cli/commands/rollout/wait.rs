//! Performs the reads and the output of `kubesup rollout status --wait`. The [`Waiter`] makes the decisions.

use std::time::Duration;

use kubesup_cluster::rollout::ErrorKind;
use kubesup_rollout::{ConfigMapRevisionId, Problem, Verdict};
use kubesup_settings::printable;
use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::arguments::Action;
use super::pin::{Pin, Request};
use super::progress::{POLL_INTERVAL, Printer, print_failure, quote};
use super::reason::{Reason, Stop};
use super::report::{Owner, Report};
use super::selected::SelectedGroup;
use super::waiter::{Decision, End, Next, Poll, Show, Waiter};
use super::{failure, result};
use crate::StartError;
use crate::commands::failure::{EXIT_FAILURE, Failure, exit_code};
use crate::commands::live::arguments::Output;
use crate::commands::live::output::document;

/// How long `kubesup rollout status --wait` observes a group before it reports a result.
///
/// A tool that runs at the same time can apply the workload shortly after its ConfigMaps.
const MIN_OBSERVATION: Duration = Duration::from_secs(2);

/// How long `kubesup rollout status --wait` waits for the rollback of a failed edit, before it reports the failure.
///
/// A member records the failure first, and completes a rollback by reload within a second or two.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the command can exceed `--timeout`, to read the details of a result that it already has.
///
/// The queries of a Pod take up to ten seconds, but a throttled request can take minutes.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(20);

/// The exit status of `kubesup rollout status --wait` if the rollout is unconfirmed.
const EXIT_UNCONFIRMED: i32 = 3;

/// The flags of `kubesup rollout status --wait`.
#[derive(Debug, Clone, Copy)]
pub(super) struct WaitOptions {
    pub(super) timeout: Option<Duration>,
    /// The revision that must be the latest revision.
    pub(super) revision: Option<ConfigMapRevisionId>,
    pub(super) output: Output,
    /// Whether an unconfirmed rollout counts as a success.
    pub(super) allows_unconfirmed: bool,
}

/// Selects the group. With `--wait`, the timeout already applies, and a failure is also printed as a document.
pub(super) async fn select<'a>(
    selecting: impl Future<Output = Result<SelectedGroup<'a>, Failure>>,
    started: Instant,
    action: Action,
) -> Result<SelectedGroup<'a>, Failure> {
    let Action::Wait {
        timeout, output, ..
    } = action
    else {
        return selecting.await;
    };
    let stop = match within(started, timeout, selecting).await {
        Ok(Ok(group)) => return Ok(group),
        Ok(Err(failure)) => failure.into(),
        Err(timeout) => timed_out(timeout, None),
    };
    print_document(&result::of_stop(&stop, Value::Null), output)?;
    Err(stop.failure)
}

/// Waits for the result of the rollout, prints it, and returns the exit status.
pub(super) async fn wait(
    group: &SelectedGroup<'_>,
    started: Instant,
    options: WaitOptions,
) -> Result<i32, Failure> {
    let WaitOptions {
        timeout, output, ..
    } = options;
    let (mut printer, mut known) = (Printer::new(output), Value::Null);
    let earliest = started + timeout.map_or(MIN_OBSERVATION, |it| MIN_OBSERVATION.min(it / 2));
    let pin = Pin::new(options.revision);
    let polling = Box::pin(poll(group, pin, earliest, &mut printer, &mut known));
    let polled = within(started, timeout, polling).await;
    let mut stop = match polled {
        Ok(Ok(report)) => return conclude(group, report, started, options, printer).await,
        Ok(Err(stop)) => stop,
        Err(timeout) => timed_out(timeout, printer.last_line()),
    };
    stop.failure = group.target.name_server(stop.failure);
    print_document(&result::of_stop(&stop, known), output)?;
    Ok(exit_code(Err(stop.failure))?)
}

/// Completes and prints the last report, and returns the exit status.
async fn conclude(
    group: &SelectedGroup<'_>,
    mut report: Report,
    started: Instant,
    options: WaitOptions,
    mut printer: Printer,
) -> Result<i32, Failure> {
    let left = |more: Duration| match options.timeout {
        Some(timeout) => timeout
            .saturating_add(more)
            .saturating_sub(started.elapsed()),
        None => Duration::MAX,
    };
    if failure::is_rolling_back(&report) {
        printer.line("the edit has failed; waiting for the rollback")?;
        let following = Box::pin(follow_rollback(group, &mut report));
        // The failure is the result, whether or not the rollback ends in time.
        let _is_slow = timeout(left(Duration::ZERO).min(ROLLBACK_TIMEOUT), following).await;
    }
    let reason = Reason::after_wait(&report);
    let mut message = failure::stalled(&report);
    if message.is_none() {
        let adding = Box::pin(group.add_details(&mut report));
        let _is_slow = timeout(left(DETAILS_TIMEOUT), adding).await;
        message = failure::lines(&report);
    }
    if let Some(lines) = &message {
        let warnings = report.warning_lines().into_iter();
        printer.new_lines(warnings.chain(report.restart_cause()).collect())?;
        print_failure(lines);
    } else {
        printer.new_lines(report.lines(Duration::ZERO))?;
    }
    let result = result::of_report(&report, reason, &message.unwrap_or_default());
    print_document(&result, options.output)?;
    Ok(match reason {
        Reason::Unconfirmed if !options.allows_unconfirmed => EXIT_UNCONFIRMED,
        Reason::Complete | Reason::NoReplicas | Reason::Unconfirmed => 0,
        _ => EXIT_FAILURE,
    })
}

/// Runs a part of the command. Fails with the value of `--timeout` when that has expired.
async fn within<T>(
    started: Instant,
    limit: Option<Duration>,
    part: impl Future<Output = T>,
) -> Result<T, Duration> {
    let Some(limit) = limit else {
        return Ok(part.await);
    };
    let result = timeout(limit.saturating_sub(started.elapsed()), part).await;
    result.map_err(|_elapsed| limit)
}

fn timed_out(timeout: Duration, last_line: Option<&str>) -> Stop {
    let last = last_line.unwrap_or("no response");
    Stop {
        reason: Reason::Timeout,
        failure: Failure::Unsuccessful(format!(
            "the rollout did not finish within {timeout:?}: {last}"
        )),
    }
}

fn not_delivered(failure: Failure) -> Stop {
    let reason = Reason::EditsNotDelivered;
    Stop { reason, failure }
}

/// Prints the result if the output format is a document.
fn print_document(result: &Value, output: Output) -> Result<(), Failure> {
    match output {
        Output::Table | Output::Wide => Ok(()),
        Output::Json | Output::Yaml => document(&result.to_string(), output),
    }
}

/// Prints each step, and returns the first report with a result that was read after `earliest`, or the report of a
/// stalled change. The report has an unready Pod only if that Pod has been down for too long.
///
/// `known` receives the document of each poll, which outlasts an error or a timeout.
async fn poll(
    group: &SelectedGroup<'_>,
    mut pin: Pin,
    earliest: Instant,
    printer: &mut Printer,
    known: &mut Value,
) -> Result<Report, Stop> {
    let started = Instant::now();
    let mut waiter = Waiter::new(earliest.saturating_duration_since(started));
    let (mut interval, mut audit_error) = (POLL_INTERVAL, None);
    loop {
        let read_at = started.elapsed();
        let mut report = match Box::pin(group.report()).await {
            // The result would ignore a rolling update.
            Ok(Report {
                owner: Owner::Forbidden(error),
                ..
            }) => return Err(error.into()),
            Ok(report) => report,
            Err(error) if error.kind == ErrorKind::Unknown => {
                waiter.record_outage();
                printer.new_lines(vec![format!("warning: {error}")])?;
                sleep(interval.max(error.retry_after)).await;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        interval = report.poll_interval();
        *known = report.to_json();

        let poll = Poll::of(&report);
        let (is_early, has_result) = (started + read_at < earliest, matches!(poll, Poll::Ended));
        pin.check(&Request::of(&report), is_early, has_result)?;

        let queries = waiter.queries(&poll, started.elapsed());
        if queries.changed_keys {
            Box::pin(announce(group, &mut report, printer)).await?;
        }
        if queries.diagnosis {
            let pod = Box::pin(group.unready_pod(&report)).await;
            waiter.record_diagnosis(pod, report.is_large, started.elapsed());
        }

        let Decision { show, next } = waiter.decide(poll, read_at, started.elapsed());
        match show {
            Show::Nothing => {}
            Show::Progress {
                unready,
                elapsed,
                needs_audit,
            } => {
                if needs_audit {
                    audit_error = group.request_audit().await.err();
                }
                report.details.unready = unready;
                // A group that is about to become large has this problem for a moment, so only `End` reports it.
                (report.summary.problems).retain(|it| !matches!(it, Problem::TooManyMembers(_)));
                let warning = (audit_error.iter()).map(|it| {
                    format!("warning: cannot request a repair of the missing reports: {it}")
                });
                printer.new_lines(warning.chain(report.lines(elapsed)).collect())?;
            }
            Show::Rejection(rejection) => {
                Box::pin(group.add_details(&mut report)).await;
                let mut lines = quote(&rejection.pod, &report.details.program_error);
                lines.push(rejection.line());
                printer.new_lines(lines)?;
            }
        }
        match next {
            Next::Poll => sleep(interval).await,
            Next::PollAtEarliest => sleep_until(earliest).await,
            Next::Ask(pod) => {
                let explaining = Box::pin(group.explain_silence(&pod, &report.owner));
                explaining.await.map_err(not_delivered)?;
                sleep(interval).await;
            }
            Next::End(End::TooLarge(problem)) => {
                let error = Box::pin(group.report_error(&report)).await;
                return Err(not_delivered(Failure::Query(error.unwrap_or(problem))));
            }
            Next::End(End::UnreadyPod(pod)) => {
                report.details.unready = Some(pod);
                return Ok(report);
            }
            Next::End(End::Result | End::LastingRejection | End::ProgressDeadline) => {
                report.details.unready = None;
                return Ok(report);
            }
        }
    }
}

/// Updates the report of a failed edit until its rollback has ended. Keeps the report if the next one has another result.
async fn follow_rollback(group: &SelectedGroup<'_>, report: &mut Report) {
    while failure::is_rolling_back(report) {
        sleep(report.poll_interval()).await;
        match Box::pin(group.report()).await {
            Ok(next)
                if next.latest.id() == report.latest.id() && next.verdict() == Verdict::Failed =>
            {
                *report = next;
            }
            Ok(_) | Err(_) => return,
        }
    }
}

/// Prints the keys in which the latest revision differs from the stable revision.
async fn announce(
    group: &SelectedGroup<'_>,
    report: &mut Report,
    printer: &Printer,
) -> Result<(), StartError> {
    let latest = report.latest.id();
    if report.summary.group.iter().any(|it| it.stable != latest) {
        group.add_stable(report).await;
    }
    for keys in report.changed_keys().unwrap_or_default() {
        printer.line(&printable::line(&format!(
            "revision {latest} changes {keys}"
        )))?;
    }
    Ok(())
}
