//! Decides whether to print the output of recurring hooks.

use std::collections::BTreeSet;

use kubesup_settings::Hook;

/// The set of hooks whose last run succeeded.
#[derive(Debug, Default)]
pub(super) struct LogFilter(BTreeSet<Hook>);

impl LogFilter {
    /// Returns whether the hook runs repeatedly, either periodically or as a retry.
    pub(super) fn applies_to(job: Hook) -> bool {
        matches!(job, Hook::HealthCheck | Hook::Suitability | Hook::Check)
    }

    /// Records an exit and returns whether to print the output. Repeated successes appear only in the log files and
    /// `/health`.
    pub(super) fn should_print(&mut self, job: Hook, code: i32) -> bool {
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
        let mut filter = LogFilter::default();
        let printed = [0, 0, 1, 1, 0, 0].map(|code| filter.should_print(Hook::HealthCheck, code));
        assert_eq!(printed, [true, false, true, true, true, false]);
        assert!(filter.should_print(Hook::Suitability, 0), "another hook");
    }

    #[test]
    fn failed_check_output_is_not_printed() {
        let mut filter = LogFilter::default();
        let printed = [1, 1, 0, 0].map(|code| filter.should_print(Hook::Check, code));
        assert_eq!(printed, [false, false, true, true]);
    }
}
