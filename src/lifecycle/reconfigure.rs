//! Owns what is known of the `reconfigure` hook's tries: the one under way and the next one. Never decides whether one is
//! due (that is `plan`).

use std::sync::Arc;
use std::time::Duration;

use super::Files;
use super::restart::{Jitter, growing_pause};

/// What a `reconfigure` hook that has succeeded took over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Took {
    /// What was on disk when it was started, since nothing was written while it ran.
    All(Arc<Files>),
    /// That, or something of what was written while it ran.
    Unknown(Arc<Files>),
}

/// The tries of the `reconfigure` hook.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Reconfigure {
    /// What the hook that runs now applies.
    pub(super) under_way: Option<Arc<Files>>,
    /// Something was written since that hook was started.
    overwritten: bool,
    /// When a failed one is tried again.
    pub(super) retry_at: Option<Duration>,
    tries: u32,
    /// How the last one failed.
    last: Option<String>,
}

impl Reconfigure {
    pub(super) fn begin(&mut self, files: Arc<Files>) {
        self.under_way = Some(files);
        self.overwritten = false;
        self.retry_at = None;
    }

    /// Another configuration was written: a hook that runs may read either.
    pub(super) fn overwritten(&mut self) {
        self.overwritten = true;
    }

    /// The hook succeeded: what it took.
    pub(super) fn succeeded(&mut self) -> Option<Took> {
        let this = std::mem::take(self);
        let files = this.under_way?;
        Some(if this.overwritten {
            Took::Unknown(files)
        } else {
            Took::All(files)
        })
    }

    /// The hook failed; the time until the next try.
    pub(super) fn failed(&mut self, now: Duration, how: String, jitter: &mut Jitter) -> Duration {
        self.under_way = None;
        let pause = growing_pause(self.tries, jitter);
        self.tries += 1;
        self.last = Some(how);
        self.retry_at = Some(now + pause);
        pause
    }

    /// A new rendering starts the pauses anew.
    pub(super) fn renewed(&mut self) {
        self.tries = 0;
    }

    /// One line for `/readyz?verbose` while it fails.
    pub(super) fn failure(&self) -> Option<String> {
        let how = self.last.as_ref()?;
        let tries = self.tries;
        Some(format!("{how}; it is tried again ({tries} tries so far)"))
    }
}

/// How a try failed: `why` is there when no process has said it in the log.
pub(super) fn failure(code: i32, why: Option<&str>) -> String {
    match why {
        Some(why) => format!("reconfigure failed: {why}"),
        None => format!("reconfigure hook failed with code {code}"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::restart::{FIRST, LONGEST};
    use super::*;

    #[test]
    fn pauses_grow_to_a_minute_and_start_anew_with_a_new_rendering() {
        let mut reconfigure = Reconfigure::default();
        let mut jitter = Jitter::new(1);
        let mut pause = || reconfigure.failed(Duration::ZERO, String::new(), &mut jitter);
        assert!(pause() <= FIRST);
        let last = (0..20).map(|_| pause()).last().expect("a pause");
        assert!((LONGEST / 2..=LONGEST).contains(&last));
        reconfigure.renewed();
        assert!(reconfigure.failed(Duration::ZERO, String::new(), &mut jitter) <= FIRST);
    }

    #[test]
    fn success_forgets_the_failure() {
        let mut reconfigure = Reconfigure::default();
        reconfigure.begin(Arc::default());
        reconfigure.failed(Duration::ZERO, failure(4, None), &mut Jitter::new(1));
        assert!(
            reconfigure
                .failure()
                .is_some_and(|text| text.contains("code 4"))
        );
        reconfigure.begin(Arc::default());
        assert!(reconfigure.succeeded().is_some());
        assert_eq!(reconfigure, Reconfigure::default());
    }
}
