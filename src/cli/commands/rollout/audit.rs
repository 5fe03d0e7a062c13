//! Decides when `--wait` requests an audit, in which the members of a large group repair their reports.
//!
//! An idle group makes no request, so no member notices that a report has been deleted.

use std::collections::BTreeMap;
use std::time::Duration;

use kubesup_rollout::{PodId, Summary, Wait};
use kubesup_settings::backoff::exponential;

/// How long the report of an available Pod is missing before the command requests an audit.
///
/// A new Pod writes its report within a few seconds.
const AUDIT_DELAY: Duration = Duration::from_secs(5);

/// The initial and the maximum time between two audits.
///
/// Each audit makes every member read a ConfigMap, and none can repair the report of a Pod that hangs.
const AUDIT_BACKOFF: (Duration, Duration) = (Duration::from_secs(20), Duration::from_secs(300));

/// The timers that decide when to request an audit. Each time is relative to the start of the command.
#[derive(Default)]
pub(super) struct AuditSchedule {
    /// The available Pods without a report, and when the command first observed that.
    missing: BTreeMap<PodId, Duration>,
    audits: u32,
    next_at: Duration,
}

/// Returns the available Pods of a large group that should have a report, and have none.
pub(super) fn missing_reports(summary: &Summary) -> Vec<PodId> {
    // The old Pods of a release may run a version that writes no report.
    let is_updating = matches!(summary.waiting, Some(Wait::Update(..)));
    let expects_reports = summary.progress.is_some() && !is_updating;
    let members = summary.members.iter();
    let missing = members.filter(|it| expects_reports && it.available && it.row.is_none());
    missing.map(|it| it.id).collect()
}

impl AuditSchedule {
    /// Records the [`missing_reports`] of a poll, and returns whether to request an audit now.
    pub(super) fn is_due(&mut self, missing: &[PodId], now: Duration) -> bool {
        let since = |id| self.missing.get(&id).copied().unwrap_or(now);
        self.missing = missing.iter().map(|id| (*id, since(*id))).collect();
        let is_overdue = self.missing.values().any(|it| *it + AUDIT_DELAY <= now);
        if !is_overdue || now < self.next_at {
            return false;
        }
        self.next_at = now + exponential(AUDIT_BACKOFF.0, self.audits, AUDIT_BACKOFF.1);
        self.audits = self.audits.saturating_add(1);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which an audit is due, if `missing` names the Pod without a report in each second.
    fn audits(missing: impl Fn(u64) -> u64) -> Vec<u64> {
        let mut schedule = AuditSchedule::default();
        let is_due = |second: &u64| {
            let id = PodId::long(&format!("{:016x}", missing(*second)));
            schedule.is_due(&[id], Duration::from_secs(*second))
        };
        (0..1000).filter(is_due).collect()
    }

    #[test]
    fn audits_back_off_while_report_stays_missing() {
        assert_eq!(audits(|_| 1), [5, 25, 65, 145, 305, 605, 905]);
    }

    #[test]
    fn stream_of_new_pods_causes_no_audit() {
        assert_eq!(audits(|second| second / 4), [0; 0]);
    }
}
