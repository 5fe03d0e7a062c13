//! Tracks the running reload, its retries and the reload signals of one main process.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use kubesup_settings::{Confirmation, private};

use super::action::PathSet;
use super::restart::{Jitter, hook_backoff};
use super::{Files, Hook};

/// A running reload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RunningReload {
    pub(super) hook: Hook,
    /// The files on disk when the hook started.
    pub(super) files: Arc<Files>,
    /// The files that the hook reloads.
    pub(super) changed: PathSet,
    /// The files that were written after the hook started.
    pub(super) overwritten: PathSet,
    /// When the hook started.
    pub(super) since: Duration,
    pub(super) step: ReloadStep,
}

/// The progress of a running reload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReloadStep {
    /// The hook or the method is running.
    Notifying,
    /// The hook or the method has succeeded, and the program must confirm the reload by this time.
    Confirming { until: Duration },
    /// The reload ends with the exit status of its hook or method, unless the program prints the line in
    /// `reconfigure-error` before this time.
    AwaitingError { until: Duration, code: i32 },
}

/// The reload state of one main process.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct ReloadState {
    pub(super) running: Option<RunningReload>,
    /// When to retry after a failure, or to send a held signal.
    pub(super) retry_at: Option<Duration>,
    /// Whether a health check has succeeded.
    pub(super) was_healthy: bool,
    /// Whether the program is known to have finished its startup, although no health check has succeeded.
    pub(super) has_started: bool,
    /// When a reload last succeeded without evidence that the program has read the files.
    pub(super) unconfirmed_at: Option<Duration>,
    /// When the last reload signal was sent.
    pub(super) signaled_at: Option<Duration>,
    /// When to repeat the last signal of a burst.
    pub(super) repeat_at: Option<Duration>,
    /// The files of the last `reconfigure` attempt, if it failed or has no result.
    pub(super) incomplete: Option<Arc<Files>>,
    /// The time until which the program may still confirm an earlier reload.
    pub(super) quiet_until: Option<Duration>,
    attempts: u32,
    /// The error of the last attempt, while a hook is failing.
    last: Option<ReloadError>,
}

impl ReloadState {
    /// Records a write. A running hook may read either version.
    pub(super) fn overwritten(&mut self, paths: &PathSet) {
        if let Some(reload) = &mut self.running {
            reload.overwritten.extend(paths.iter().cloned());
        }
    }

    /// Returns whether files have changed during the running reload.
    pub(super) fn is_overwritten(&self) -> bool {
        (self.running.as_ref()).is_some_and(|it| !it.overwritten.is_empty())
    }

    /// Records a success. A failure of the other hook remains.
    pub(super) fn succeeded(&mut self, hook: Hook) {
        if self.has_failed(hook) {
            self.clear_failure();
        }
    }

    /// Clears the failure and cancels the retry.
    pub(super) fn clear_failure(&mut self) {
        (self.last, self.retry_at, self.attempts) = (None, None, 0);
    }

    /// Records a failure and returns the backoff.
    pub(super) fn failed(
        &mut self,
        error: ReloadError,
        now: Duration,
        jitter: &mut Jitter,
    ) -> Duration {
        let backoff = hook_backoff(self.attempts, jitter);
        self.attempts += 1;
        self.last = Some(error);
        self.retry_at = Some(now + backoff);
        backoff
    }

    /// Returns whether the last failure belongs to this hook.
    pub(super) fn has_failed(&self, hook: Hook) -> bool {
        self.last.as_ref().is_some_and(|error| error.hook == hook)
    }

    /// Returns whether the last reload failed because the program refused it.
    pub(super) fn was_refused(&self) -> bool {
        let last = self.last.as_ref();
        last.is_some_and(ReloadError::is_refusal)
    }

    /// Resets the backoff after a new render.
    pub(super) fn reset_backoff(&mut self) {
        self.attempts = 0;
    }

    /// Returns the message for `/readyz?verbose` while a hook is failing.
    pub(super) fn failure(&self) -> Option<String> {
        let (error, attempts) = (self.last.as_ref()?, self.attempts);
        Some(format!("{error}; retrying (failed attempts: {attempts})"))
    }
}

/// A failed reload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReloadError {
    /// The `reconfigure` or `file-updated` hook.
    pub hook: Hook,
    /// The cause.
    pub failure: ReloadFailure,
}

/// The cause of a failed reload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReloadFailure {
    /// The hook exited with this status.
    Status(i32),
    /// No process ran that could log the cause, which is this message.
    NoProcess(String),
    /// The hook or the method succeeded, but the program did not confirm the reload.
    ConfirmationTimeout {
        /// The evidence that kubesup waited for.
        expected: Confirmation,
        /// How long kubesup waited.
        timeout: Duration,
    },
    /// The program printed this line, which matches `reconfigure-error`.
    Refused(String),
}

impl ReloadError {
    /// Returns whether the program refused the reload, as far as `reconfigure-confirm` and `reconfigure-error` can
    /// determine.
    pub fn is_refusal(&self) -> bool {
        matches!(
            self.failure,
            ReloadFailure::ConfirmationTimeout { .. } | ReloadFailure::Refused(_)
        )
    }
}

impl fmt::Display for ReloadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.failure {
            ReloadFailure::Status(code) => {
                write!(f, "{} failed with status {code}", self.hook.subject())
            }
            ReloadFailure::NoProcess(cause) => write!(f, "{} failed: {cause}", self.hook.name()),
            ReloadFailure::Refused(line) => write!(f, "the program refused the reload: {line}"),
            ReloadFailure::ConfirmationTimeout { expected, timeout } => {
                write!(f, "the program did not confirm the reload: ")?;
                match expected {
                    Confirmation::Workers => {
                        write!(f, "waited {timeout:?} for a new worker process")
                    }
                    Confirmation::Output(text) => waited_for_output(f, *timeout, text),
                    Confirmation::Line(pattern) => waited_for_output(f, *timeout, pattern.as_str()),
                }
            }
        }
    }
}

fn waited_for_output(f: &mut fmt::Formatter<'_>, timeout: Duration, text: &str) -> fmt::Result {
    let text = private::mark(&format!("\"{text}\""));
    write!(
        f,
        "waited {timeout:?} for the output in reconfigure-confirm: {text}"
    )
}

#[cfg(test)]
mod tests {
    use super::super::restart::{INITIAL_BACKOFF, MAX_BACKOFF};
    use super::*;

    fn fail(reconfigure: &mut ReloadState, jitter: &mut Jitter) -> Duration {
        let error = ReloadError {
            hook: Hook::Reconfigure,
            failure: ReloadFailure::Status(4),
        };
        reconfigure.failed(error, Duration::ZERO, jitter)
    }

    #[test]
    fn backoff_caps_at_60s_and_resets_on_new_render() {
        let mut reconfigure = ReloadState::default();
        let mut jitter = Jitter::new(1);
        let mut backoff = || fail(&mut reconfigure, &mut jitter);
        assert!(backoff() <= INITIAL_BACKOFF);
        let last = (0..20).map(|_| backoff()).last().expect("a backoff");
        assert!((MAX_BACKOFF / 2..=MAX_BACKOFF).contains(&last));
        reconfigure.reset_backoff();
        assert!(fail(&mut reconfigure, &mut jitter) <= INITIAL_BACKOFF);
    }

    #[test]
    fn success_clears_failure_of_same_hook() {
        let mut reconfigure = ReloadState::default();
        fail(&mut reconfigure, &mut Jitter::new(1));
        reconfigure.succeeded(Hook::FileUpdated);
        assert!(
            reconfigure
                .failure()
                .is_some_and(|text| text.contains("status 4"))
        );
        reconfigure.succeeded(Hook::Reconfigure);
        assert_eq!(reconfigure, ReloadState::default());
    }
}
