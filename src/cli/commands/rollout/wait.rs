//! Performs the reads and the output of `kubesup rollout status --wait`. The [`Waiter`] makes the decisions.

use std::time::Duration;

use kubesup_cluster::rollout::ErrorKind;
use kubesup_rollout::{ConfigMapRevisionId, Problem, RolloutPhase, Verdict};
use kubesup_settings::printable;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::failure;
use super::pin::{Pin, Request};
use super::progress::{POLL_INTERVAL, print_failure, print_new, print_text, quote};
use super::report::{Owner, Report};
use super::selected::SelectedGroup;
use super::waiter::{Decision, End, Next, Poll, Show, Waiter};
use crate::StartError;
use crate::commands::failure::{EXIT_FAILURE, Failure};

/// How long `kubesup rollout status --wait` observes a group before it reports a result.
///
/// A tool that runs at the same time can apply the workload shortly after its ConfigMaps.
const MIN_OBSERVATION: Duration = Duration::from_secs(2);

/// How long `kubesup rollout status --wait` waits for the rollback of a failed edit, before it reports the failure.
///
/// A member records the failure first, and completes a rollback by reload within a second or two.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(5);

/// The exit status of `kubesup rollout status --wait` if the rollout is unconfirmed.
pub(super) const EXIT_UNCONFIRMED: i32 = 3;

/// Waits for the result of the rollout, prints it, and returns the exit status.
pub(super) async fn wait(
    group: &SelectedGroup<'_>,
    started: Instant,
    timeout: Option<Duration>,
    revision: Option<ConfigMapRevisionId>,
) -> Result<i32, Failure> {
    let (pin, mut printed) = (Pin::new(revision), Vec::new());
    let mut report = match timeout {
        None => poll(group, pin, started + MIN_OBSERVATION, &mut printed).await?,
        Some(timeout) => {
            let earliest = started + MIN_OBSERVATION.min(timeout / 2);
            let polling = poll(group, pin, earliest, &mut printed);
            let Ok(report) = timeout_at(started + timeout, polling).await else {
                let last = printed.last().map_or("no response", String::as_str);
                return Err(Failure::Unsuccessful(format!(
                    "the rollout did not finish within {timeout:?}: {last}"
                )));
            };
            report?
        }
    };
    if failure::is_rolling_back(&report) {
        print_text("the edit has failed; waiting for the rollback")?;
        let left = timeout.map_or(Duration::MAX, |it| it.saturating_sub(started.elapsed()));
        let following = Box::pin(follow_rollback(group, &mut report));
        // The failure is the result, whether or not the rollback ends in time.
        let _is_slow = tokio::time::timeout(left.min(ROLLBACK_TIMEOUT), following).await;
    }
    let mut message = failure::stalled(&report);
    if message.is_none() {
        Box::pin(group.add_details(&mut report)).await;
        message = failure::lines(&report);
    }
    if let Some(lines) = message {
        let notes = report
            .warning_lines()
            .into_iter()
            .chain(report.restart_cause());
        print_new(notes.collect(), &mut printed)?;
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
    mut pin: Pin,
    earliest: Instant,
    printed: &mut Vec<String>,
) -> Result<Report, Failure> {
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
                print_new(vec![format!("warning: {error}")], printed)?;
                sleep(interval).await;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        interval = report.poll_interval();

        let poll = Poll::of(&report);
        let (is_early, has_result) = (started + read_at < earliest, matches!(poll, Poll::Ended));
        pin.check(&Request::of(&report), is_early, has_result)
            .map_err(|mismatch| Failure::Unsuccessful(mismatch.to_string()))?;

        let queries = waiter.queries(&poll, started.elapsed());
        if queries.changed_keys {
            Box::pin(announce(group, &mut report)).await?;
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
                print_new(warning.chain(report.lines(elapsed)).collect(), printed)?;
            }
            Show::Rejection(rejection) => {
                Box::pin(group.add_details(&mut report)).await;
                let mut lines = quote(&rejection.pod, &report.details.program_error);
                lines.push(rejection.line());
                print_new(lines, printed)?;
            }
        }
        match next {
            Next::Poll => sleep(interval).await,
            Next::PollAtEarliest => sleep_until(earliest).await,
            Next::Ask(pod) => {
                Box::pin(group.explain_silence(&pod, &report.owner)).await?;
                sleep(interval).await;
            }
            Next::End(End::TooLarge(problem)) => {
                let error = Box::pin(group.report_error(&report)).await;
                return Err(Failure::Query(error.unwrap_or(problem)));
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
