//! Tracks the running attempt and the retries of the `reconfigure` hook.

use std::sync::Arc;
use std::time::Duration;

use super::Files;
use super::restart::{Jitter, hook_backoff};

/// The files that a successful `reconfigure` hook applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum AppliedFiles {
    /// Exactly these files, because no write occurred while the hook ran.
    All(Arc<Files>),
    /// These files, or files that were written while the hook ran.
    Unknown(Arc<Files>),
}

/// The state of the `reconfigure` hook.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Reconfigure {
    /// The files that the running hook is applying.
    pub(super) in_progress: Option<Arc<Files>>,
    /// Whether a write occurred after the hook started.
    overwritten: bool,
    /// When to retry after a failure.
    pub(super) retry_at: Option<Duration>,
    attempts: u32,
    /// The message of the last failure.
    last: Option<String>,
}

impl Reconfigure {
    pub(super) fn begin(&mut self, files: Arc<Files>) {
        self.in_progress = Some(files);
        self.overwritten = false;
        self.retry_at = None;
    }

    /// Records a write. A running hook may read either version.
    pub(super) fn overwritten(&mut self) {
        self.overwritten = true;
    }

    /// Records a success and returns the applied files.
    pub(super) fn succeeded(&mut self) -> Option<AppliedFiles> {
        let this = std::mem::take(self);
        let files = this.in_progress?;
        Some(if this.overwritten {
            AppliedFiles::Unknown(files)
        } else {
            AppliedFiles::All(files)
        })
    }

    /// Records a failure and returns the backoff.
    pub(super) fn failed(
        &mut self,
        now: Duration,
        message: String,
        jitter: &mut Jitter,
    ) -> Duration {
        self.in_progress = None;
        let backoff = hook_backoff(self.attempts, jitter);
        self.attempts += 1;
        self.last = Some(message);
        self.retry_at = Some(now + backoff);
        backoff
    }

    /// Resets the backoff after a new render.
    pub(super) fn reset_backoff(&mut self) {
        self.attempts = 0;
    }

    /// Returns the error of the last attempt while the hook is failing.
    pub(super) fn error(&self) -> Option<&str> {
        self.last.as_deref()
    }

    /// Returns the message for `/readyz?verbose` while the hook is failing.
    pub(super) fn failure(&self) -> Option<String> {
        let message = self.last.as_ref()?;
        let attempts = self.attempts;
        Some(format!("{message}; retrying (failed attempts: {attempts})"))
    }
}

/// Describes a failed attempt. `error` is set if no process ran that could log it.
pub(super) fn failure(code: i32, error: Option<&str>) -> String {
    match error {
        Some(error) => format!("reconfigure failed: {error}"),
        None => format!("reconfigure hook failed with status {code}"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::restart::{INITIAL_BACKOFF, MAX_BACKOFF};
    use super::*;

    #[test]
    fn backoff_caps_at_60s_and_resets_on_new_render() {
        let mut reconfigure = Reconfigure::default();
        let mut jitter = Jitter::new(1);
        let mut backoff = || reconfigure.failed(Duration::ZERO, String::new(), &mut jitter);
        assert!(backoff() <= INITIAL_BACKOFF);
        let last = (0..20).map(|_| backoff()).last().expect("a backoff");
        assert!((MAX_BACKOFF / 2..=MAX_BACKOFF).contains(&last));
        reconfigure.reset_backoff();
        assert!(reconfigure.failed(Duration::ZERO, String::new(), &mut jitter) <= INITIAL_BACKOFF);
    }

    #[test]
    fn success_clears_failure() {
        let mut reconfigure = Reconfigure::default();
        reconfigure.begin(Arc::default());
        reconfigure.failed(Duration::ZERO, failure(4, None), &mut Jitter::new(1));
        assert!(
            reconfigure
                .failure()
                .is_some_and(|text| text.contains("status 4"))
        );
        reconfigure.begin(Arc::default());
        assert!(reconfigure.succeeded().is_some());
        assert_eq!(reconfigure, Reconfigure::default());
    }
}
