//! Records process exits for the status, the history and the termination message.

use std::sync::Arc;
use std::time::Duration;

use kubesup_settings::private::Audience;
use kubesup_settings::truncate::ELLIPSIS;

use super::super::exit::Code;
use super::super::status::{Ended, LastProcess, TerminationReason};
use super::super::{ExitCause, Hook, Now};
use super::{Lifecycle, Running};

/// The minimum run time for a successful startup of the main process.
///
/// An invalid path or address causes an exit within this time.
pub(super) const MIN_UPTIME: Duration = Duration::from_secs(1);

/// The exit of a job.
pub(super) struct JobExit {
    pub(super) code: i32,
    /// The last lines of output.
    pub(super) output: Vec<String>,
    pub(super) cause: ExitCause,
}

impl JobExit {
    /// Returns the error message if the job could not be executed.
    pub(super) fn spawn_error(&self, ended: &Running) -> Option<String> {
        let is_none = ended.never_started(self.code);
        is_none.then(|| self.output.first().cloned().unwrap_or_default())
    }

    /// Returns the error message of a built-in job or a job that could not be executed.
    pub(super) fn error_without_process(&self, ended: &Running, now: Now) -> Option<String> {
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
    pub(super) fn describe_check(&self, ended: &Running, now: Now) -> String {
        let ran = now.mono.saturating_sub(ended.since);
        let mut lines = self.output.iter().map(|line| line.trim());
        let first_line =
            lines.find(|line| !["", ELLIPSIS].contains(&&*Audience::Trusted.view(line)));
        let end = match (ended.killed, ended.pid, self.cause) {
            (true, ..) => format!(
                "the health check timed out after {ran:.1?} and was killed; if the program works, make the check faster \
                 or raise health-check-timeout"
            ),
            // If no process ran, the output is the error message.
            (_, None, _) if first_line.is_some() => {
                return first_line.unwrap_or_default().to_owned();
            }
            (_, _, cause) if cause != ExitCause::default() => {
                format!("the health check {}", cause.describe(self.code))
            }
            _ => format!("the health check exited with status {}", Code(self.code)),
        };
        match first_line {
            Some(first_line) => format!("{first_line} ({end})"),
            None => end,
        }
    }
}

/// Whether kubesup requested the exit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Requested {
    Yes,
    No,
}

impl Lifecycle {
    pub(super) fn record_exit(
        &mut self,
        job: Hook,
        ended: &Running,
        end: JobExit,
        reason: TerminationReason,
        requested: Requested,
        now: Now,
    ) {
        self.last_process = Some(LastProcess {
            pid: ended.pid.filter(|_| job == Hook::Run),
            reason,
            terminated_at: now.wall,
        });
        self.record_last_exit(job, ended, end, requested, now);
    }

    /// Records an exit without updating Habitat's `last_process`.
    pub(super) fn record_last_exit(
        &mut self,
        job: Hook,
        ended: &Running,
        end: JobExit,
        requested: Requested,
        now: Now,
    ) {
        let ran = now.mono.saturating_sub(ended.since);
        let not_started = end.spawn_error(ended);
        self.last_end = Some(Arc::new(Ended {
            job,
            code: end.code,
            duration: ran,
            failed_to_start: job == Hook::Run
                && requested == Requested::No
                && end.code != 0
                && ran < MIN_UPTIME,
            requested: requested == Requested::Yes,
            killed: ended.killed,
            cause: end.cause,
            hint: not_started.map(|error| format!("could not be started: {error}")),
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
