//! Decides whether to print the output of recurring hooks.

use kubesup_common::Hook;
use std::collections::BTreeSet;

/// The set of hooks whose last run succeeded.
#[derive(Debug, Default)]
pub(super) struct Routine(BTreeSet<Hook>);

impl Routine {
    /// Returns whether the hook runs repeatedly, either periodically or as a retry.
    pub(super) fn has(job: Hook) -> bool {
        matches!(job, Hook::HealthCheck | Hook::Suitability | Hook::Check)
    }

    /// Records an exit and returns whether to print the output. Repeated successes appear only in the log files and
    /// `/health`.
    pub(super) fn is_news(&mut self, job: Hook, code: i32) -> bool {
        if job == Hook::Check {
            // Each successful check covers a new revision. The rejection reports the output of a failed check.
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
    fn repeated_success_is_printed_once() {
        let mut routine = Routine::default();
        let news = [0, 0, 1, 1, 0, 0].map(|code| routine.is_news(Hook::HealthCheck, code));
        assert_eq!(news, [true, false, true, true, true, false]);
        assert!(routine.is_news(Hook::Suitability, 0), "another hook");
    }

    #[test]
    fn failed_check_output_is_not_printed() {
        let mut routine = Routine::default();
        let news = [1, 1, 0, 0].map(|code| routine.is_news(Hook::Check, code));
        assert_eq!(news, [false, false, true, true]);
    }
}
