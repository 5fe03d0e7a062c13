//! Tracks the running attempt and the retries of the `reconfigure` hook.

use std::sync::Arc;
use std::time::Duration;

use super::Files;
use super::restart::{Jitter, growing_pause};

/// The files that a successful `reconfigure` hook applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Took {
    /// Exactly these files, because no write occurred while the hook ran.
    All(Arc<Files>),
    /// These files, or files that were written while the hook ran.
    Unknown(Arc<Files>),
}

/// The state of the `reconfigure` hook.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Reconfigure {
    /// The files that the running hook is applying.
    pub(super) under_way: Option<Arc<Files>>,
    /// Whether a write occurred after the hook started.
    overwritten: bool,
    /// When to retry after a failure.
    pub(super) retry_at: Option<Duration>,
    tries: u32,
    /// The message of the last failure.
    last: Option<String>,
}

impl Reconfigure {
    pub(super) fn begin(&mut self, files: Arc<Files>) {
        self.under_way = Some(files);
        self.overwritten = false;
        self.retry_at = None;
    }

    /// Records a write. A running hook may read either version.
    pub(super) fn overwritten(&mut self) {
        self.overwritten = true;
    }

    /// Records a success and returns the applied files.
    pub(super) fn succeeded(&mut self) -> Option<Took> {
        let this = std::mem::take(self);
        let files = this.under_way?;
        Some(if this.overwritten {
            Took::Unknown(files)
        } else {
            Took::All(files)
        })
    }

    /// Records a failure and returns the backoff.
    pub(super) fn failed(&mut self, now: Duration, how: String, jitter: &mut Jitter) -> Duration {
        self.under_way = None;
        let pause = growing_pause(self.tries, jitter);
        self.tries += 1;
        self.last = Some(how);
        self.retry_at = Some(now + pause);
        pause
    }

    /// Resets the backoff after a new render.
    pub(super) fn renewed(&mut self) {
        self.tries = 0;
    }

    /// Returns the message for `/readyz?verbose` while the hook is failing.
    pub(super) fn failure(&self) -> Option<String> {
        let how = self.last.as_ref()?;
        let tries = self.tries;
        Some(format!("{how}; retrying (failed attempts: {tries})"))
    }
}

/// Describes a failed attempt. `error` is set if no process ran that could log it.
pub(super) fn failure(code: i32, why: Option<&str>) -> String {
    match why {
        Some(why) => format!("reconfigure failed: {why}"),
        None => format!("reconfigure hook failed with status {code}"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::restart::{FIRST, LONGEST};
    use super::*;

    #[test]
    fn backoff_caps_at_60s_and_resets_on_new_render() {
        let mut reconfigure = Reconfigure::default();
        let mut jitter = Jitter::new(1);
        let mut pause = || reconfigure.failed(Duration::ZERO, String::new(), &mut jitter);
        assert!(pause() <= FIRST);
        let last = (0..20).map(|_| pause()).last().expect("a backoff");
        assert!((LONGEST / 2..=LONGEST).contains(&last));
        reconfigure.renewed();
        assert!(reconfigure.failed(Duration::ZERO, String::new(), &mut jitter) <= FIRST);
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
