//! Records process exits for the status, the history and the termination message.

use std::sync::Arc;
use std::time::Duration;

use super::super::ending::Code;
use super::super::status::{Ended, LastProcess, TerminationReason};
use super::super::{Death, Hook, Now};
use super::{Lifecycle, Running};

/// The minimum run time for a successful startup of the main process.
///
/// Rationale: an invalid path or address causes an exit within this time.
/// At the limit: an earlier exit with a nonzero status is reported as a failure to start.
pub(super) const STARTED: Duration = Duration::from_secs(1);

/// The exit of a job.
pub(super) struct End {
    pub(super) code: i32,
    /// The last lines of output.
    pub(super) output: Vec<String>,
    pub(super) cause: Death,
}

impl End {
    /// Returns the error message if the job could not be executed.
    pub(super) fn why_not_started(&self, ended: &Running) -> Option<String> {
        let is_none = ended.never_started(self.code);
        is_none.then(|| self.output.first().cloned().unwrap_or_default())
    }

    /// Returns the error message of a built-in job or a job that could not be executed.
    pub(super) fn why_without_process(&self, ended: &Running, now: Now) -> Option<String> {
        match ended.pid {
            Some(_) => None,
            None if ended.killed => {
                let ran = now.mono.saturating_sub(ended.since);
                Some(format!("no response within {ran:.1?}"))
            }
            None => self.output.first().cloned(),
        }
    }

    /// Describes a health check that was not OK, with its first line of output and its exit.
    pub(super) fn of_check(&self, ended: &Running, now: Now) -> String {
        let ran = now.mono.saturating_sub(ended.since);
        let mut lines = self.output.iter().map(|line| line.trim());
        let words = lines.find(|line| !line.is_empty());
        let end = match (ended.killed, ended.pid, self.cause) {
            (true, ..) => format!(
                "the check timed out after {ran:.1?} and was killed; make the check faster or raise \
                 health-check-timeout"
            ),
            // If no process ran, the output is the error message.
            (_, None, _) if words.is_some() => return words.unwrap_or_default().to_owned(),
            (_, _, cause) if cause != Death::default() => {
                format!("the check {} after {ran:.1?}", cause.of(self.code))
            }
            _ => format!(
                "the check exited with status {} after {ran:.1?}",
                Code(self.code)
            ),
        };
        match words {
            Some(words) => format!("{words} ({end})"),
            None => end,
        }
    }
}

/// Whether kubesup requested the exit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    Yes,
    No,
}

impl Lifecycle {
    pub(super) fn note_end(
        &mut self,
        job: Hook,
        ended: &Running,
        end: End,
        reason: TerminationReason,
        wanted: Wanted,
        now: Now,
    ) {
        self.last_process = Some(LastProcess {
            pid: ended.pid.filter(|_| job == Hook::Run),
            reason,
            terminated_at: now.wall,
        });
        self.note_last_end(job, ended, end, wanted, now);
    }

    /// Records an exit without updating Habitat's `last_process`.
    pub(super) fn note_last_end(
        &mut self,
        job: Hook,
        ended: &Running,
        end: End,
        wanted: Wanted,
        now: Now,
    ) {
        let ran = now.mono.saturating_sub(ended.since);
        let not_started = end.why_not_started(ended);
        self.last_end = Some(Arc::new(Ended {
            job,
            code: end.code,
            ran,
            failed_to_start: job == Hook::Run
                && wanted == Wanted::No
                && end.code != 0
                && ran < STARTED,
            wanted: wanted == Wanted::Yes,
            killed: ended.killed,
            cause: end.cause,
            hint: not_started.map(|why| format!("could not be started: {why}")),
            output: end.output,
            at: now.wall,
        }));
    }

    /// Adds a hint to the last exit.
    pub(super) fn hint(&mut self, hint: String) {
        if let Some(ended) = &mut self.last_end {
            Arc::make_mut(ended).hint = Some(hint);
        }
    }
}
