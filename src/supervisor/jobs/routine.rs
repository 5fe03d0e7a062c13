//! Owns whether the output of a hook that runs again and again is news. Never keeps any of it.

use kubesup_common::Hook;
use std::collections::BTreeSet;

/// Those that were well the last time.
#[derive(Debug, Default)]
pub(super) struct Routine(BTreeSet<Hook>);

impl Routine {
    /// Hooks that run again and again, by the clock or because something may be mended.
    pub(super) fn has(job: Hook) -> bool {
        matches!(job, Hook::HealthCheck | Hook::Suitability | Hook::Check)
    }

    /// One has ended with this code. Well again and again is no news; its log files and `/health` have what it says.
    pub(super) fn is_news(&mut self, job: Hook, code: i32) -> bool {
        if job == Hook::Check {
            // Each time it has looked at something new; and why it refuses that is told with the rejection.
            return code == 0;
        }
        if code != 0 {
            self.0.remove(&job);
            return true;
        }
        self.0.insert(job)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_that_is_well_again_and_again_is_told_once() {
        let mut routine = Routine::default();
        let news = [0, 0, 1, 1, 0, 0].map(|code| routine.is_news(Hook::HealthCheck, code));
        assert_eq!(news, [true, false, true, true, true, false]);
        assert!(routine.is_news(Hook::Suitability, 0), "another hook");
    }

    #[test]
    fn what_is_refused_again_and_again_is_told_by_the_rejection_alone() {
        let mut routine = Routine::default();
        let news = [1, 1, 0, 0].map(|code| routine.is_news(Hook::Check, code));
        assert_eq!(news, [false, false, true, true]);
    }
}
