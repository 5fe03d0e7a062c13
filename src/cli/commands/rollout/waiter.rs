//! Decides what `kubesup rollout status --wait` does after each poll, without any I/O.
//!
//! [`Summary::verdict`](kubesup_rollout::Summary::verdict) decides the result. This file adds the time limits, and
//! [`UnreadyPod::has_failed`] has those for a Pod that is not ready. The caller enforces `--timeout`.
//!
//! For each [`Poll`], perform the [`Waiter::queries`], and then follow [`Waiter::decide`].
//! Each time is relative to the first poll.

#[cfg(test)]
mod tests;

use std::time::Duration;

use kubesup_rollout::{ConfigMapRevisionId, PodId, Verdict};

use super::audit::{AuditSchedule, missing_reports};
use super::report::{Report, TemporaryRejection};
use super::step::Step;
use super::unready::UnreadyPod;
use super::unready_tracker::UnreadyTracker;

/// How long `kubesup rollout status --wait` waits for a ready Pod to take part, before it asks that Pod for the cause.
///
/// A Pod joins within ten seconds after its Role has been applied.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a group can be too large for an edit before `kubesup rollout status --wait` fails.
///
/// A group that has just grown needs a few seconds to begin using reports, and its new Role can arrive later still.
const GROWTH_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a Pod can reject its endpoints or a watched file before `kubesup rollout status --wait` fails, unless
/// `rollout-timeout` is shorter.
///
/// The same release can restart a backend, or fix a volume, which the kubelet updates within about 90 seconds.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(100);

/// The result of one poll.
#[derive(Debug, Clone)]
pub(super) enum Poll {
    Progressing(Box<Progress>),
    /// A Pod has a rejection that can end by itself. The members have this `rollout-timeout`.
    Rejected(TemporaryRejection, Duration),
    /// The rollout has any other result.
    Ended,
}

/// The facts about a rollout that has no result yet.
#[derive(Debug, Clone)]
pub(super) struct Progress {
    /// The latest revision, or `None` until a member has joined.
    latest: Option<ConfigMapRevisionId>,
    step: Step,
    is_large: bool,
    /// The available Pods of a large group that should have a report.
    missing_reports: Vec<PodId>,
    /// The message for a group that is too large for an edit.
    size_problem: Option<String>,
    /// The progress deadline that the Deployment reports as exceeded.
    exceeded_deadline: Option<Duration>,
    /// A ready Pod that has not joined, or that has not noticed the latest revision.
    silent_pod: Option<String>,
}

impl Poll {
    pub(super) fn of(report: &Report) -> Poll {
        if let Some((rejection, timeout)) = report.temporary_rejection() {
            return Poll::Rejected(rejection, timeout);
        }
        if report.verdict() != Verdict::Progressing {
            return Poll::Ended;
        }
        Poll::Progressing(Box::new(Progress {
            latest: report.summary.group.as_ref().map(|_| report.latest.id()),
            step: report.next_step(),
            is_large: report.is_large,
            missing_reports: missing_reports(&report.summary),
            size_problem: report.size_problem().map(ToString::to_string),
            exceeded_deadline: report.exceeded_deadline().map(|(deadline, _)| deadline),
            silent_pod: report.silent_pod().map(str::to_owned),
        }))
    }
}

/// The requests that are too expensive for each poll, and are due now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Queries {
    /// Print the keys in which the latest revision differs from the stable revision.
    pub(super) changed_keys: bool,
    /// Find a Pod that is not ready, and pass it to [`Waiter::record_diagnosis`].
    pub(super) diagnosis: bool,
}

/// The command's response to a poll.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Decision {
    pub(super) show: Show,
    pub(super) next: Next,
}

/// The lines that the command prints.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Show {
    Nothing,
    Progress {
        unready: Option<UnreadyPod>,
        /// How long the current step has lasted.
        elapsed: Duration,
        /// Whether the command first asks the members of a large group to repair their reports.
        needs_audit: bool,
    },
    Rejection(TemporaryRejection),
}

/// The action after the output.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    Poll,
    /// The result has come too early to be trusted.
    PollAtEarliest,
    /// The command asks this Pod why it takes no part, and polls again unless the Pod reports a cause.
    Ask(String),
    End(End),
}

/// The reason why the command stops waiting.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum End {
    Result,
    LastingRejection,
    /// The Pod has been down for too long, and no member will roll back the change that waits for it.
    UnreadyPod(UnreadyPod),
    ProgressDeadline,
    /// The group has stayed too large for an edit. This is the message.
    TooLarge(String),
}

/// The timers of one command.
pub(super) struct Waiter {
    /// The command ignores the result of a poll that begins before this time.
    earliest: Duration,
    /// The revision whose changed keys have been printed.
    announced: Option<ConfigMapRevisionId>,
    step: Timer<Step>,
    silent_pod: Timer<String>,
    too_large: Timer<()>,
    rejected: Timer<()>,
    /// The rejection that the last printed lines describe.
    shown_rejection: Option<TemporaryRejection>,
    unready: UnreadyTracker,
    audits: AuditSchedule,
}

impl Waiter {
    pub(super) fn new(earliest: Duration) -> Waiter {
        Waiter {
            earliest,
            announced: None,
            step: Timer(None),
            silent_pod: Timer(None),
            too_large: Timer(None),
            rejected: Timer(None),
            shown_rejection: None,
            unready: UnreadyTracker::new(),
            audits: AuditSchedule::default(),
        }
    }

    /// Returns the requests that the decision about this poll needs.
    pub(super) fn queries(&mut self, poll: &Poll, now: Duration) -> Queries {
        let Poll::Progressing(progress) = poll else {
            return Queries::default();
        };
        let changed_keys = progress.latest.is_some() && self.announced != progress.latest;
        self.announced = progress.latest.or(self.announced);
        let elapsed = self.step.track(Some(progress.step.clone()), now);
        Queries {
            changed_keys,
            diagnosis: self.unready.is_due(progress.is_large, elapsed, now),
        }
    }

    /// Records the result of [`Queries::diagnosis`].
    pub(super) fn record_diagnosis(
        &mut self,
        pod: Option<UnreadyPod>,
        is_large: bool,
        now: Duration,
    ) {
        self.unready.record(pod, is_large, now);
    }

    /// Records that a poll has failed, and that the command has printed a warning instead.
    pub(super) fn record_outage(&mut self) {
        self.shown_rejection = None;
    }

    /// Decides about a poll that began at `read_at`. The first rule that applies decides.
    pub(super) fn decide(&mut self, poll: Poll, read_at: Duration, now: Duration) -> Decision {
        match poll {
            Poll::Progressing(progress) => {
                (self.rejected, self.shown_rejection) = (Timer(None), None);
                self.follow_progress(*progress, now)
            }
            _ if read_at < self.earliest => Next::PollAtEarliest.into(),
            Poll::Ended => Next::End(End::Result).into(),
            Poll::Rejected(rejection, timeout) => {
                if self.rejected.track(Some(()), now) >= timeout.min(REJECTION_TIMEOUT) {
                    return Next::End(End::LastingRejection).into();
                }
                if self.shown_rejection.as_ref() == Some(&rejection) {
                    return Next::Poll.into();
                }
                self.shown_rejection = Some(rejection.clone());
                Decision {
                    show: Show::Rejection(rejection),
                    next: Next::Poll,
                }
            }
        }
    }

    fn follow_progress(&mut self, progress: Progress, now: Duration) -> Decision {
        if let Some(pod) = self.unready.failed_pod() {
            return Next::End(End::UnreadyPod(pod.clone())).into();
        }
        let too_large_for = (self.too_large).track(progress.size_problem.as_ref().map(|_| ()), now);
        if let Some(problem) = progress.size_problem
            && too_large_for >= GROWTH_TIMEOUT
        {
            return Next::End(End::TooLarge(problem)).into();
        }
        let show = Show::Progress {
            unready: self.unready.pod().cloned(),
            elapsed: self.step.track(Some(progress.step), now),
            needs_audit: self.audits.is_due(&progress.missing_reports, now),
        };
        let silent_for = self.silent_pod.track(progress.silent_pod.clone(), now);
        let next = match (progress.exceeded_deadline, progress.silent_pod) {
            // The condition can be left from an earlier release, because an edit does not restart the deadline as a new
            // checksum would.
            (Some(deadline), _) if now >= deadline => Next::End(End::ProgressDeadline),
            (_, Some(pod)) if silent_for >= SILENCE_TIMEOUT => {
                self.silent_pod = Timer(Some((pod.clone(), now)));
                Next::Ask(pod)
            }
            _ => Next::Poll,
        };
        Decision { show, next }
    }
}

impl From<Next> for Decision {
    fn from(next: Next) -> Decision {
        let show = Show::Nothing;
        Decision { show, next }
    }
}

/// A value, and when it was first observed.
struct Timer<T>(Option<(T, Duration)>);

impl<T: PartialEq> Timer<T> {
    /// Records the current value, and returns how long it has been the same. That is zero without a value.
    fn track(&mut self, value: Option<T>, now: Duration) -> Duration {
        let since = match &self.0 {
            Some((previous, since)) if value.as_ref() == Some(previous) => *since,
            _ => now,
        };
        self.0 = value.map(|value| (value, since));
        now.saturating_sub(since)
    }
}
