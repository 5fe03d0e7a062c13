//! Decides whether the rollout state changes so quickly that reading it costs less than watching it.
//!
//! A watch delivers every write to every member, and each write lists all members. The traffic of a rollout therefore
//! grows with the cube of the group size. A member needs only the latest state, so it can skip versions.

use std::collections::BTreeMap;
use std::time::Duration;

use kubesup_rollout::{MAX_ALWAYS_WATCHING, PodId, Row};
use tokio::time::Instant;

/// The number of rows that can change within [`WINDOW`] while the state counts as quiet.
/// In a slower rollout, the watch costs less than the reads, and passes each slot on sooner. The limit must be low,
/// because 200 watches on two cores slow a rollout down to two rows per second.
const MAX_QUIET_ROWS: usize = 4;

const WINDOW: Duration = Duration::from_secs(4);

/// The recent changes to the rows of a group.
#[derive(Debug, Default)]
pub(super) struct Activity {
    /// The start of the current window, and the rows at that time.
    window: Option<(Instant, BTreeMap<PodId, Row>)>,
    is_high: bool,
}

impl Activity {
    /// Returns whether the member should read the state periodically instead of watching it.
    pub(super) fn is_high(&self) -> bool {
        self.is_high
    }

    /// Records the rows of the state that the member observed at the time `now`.
    pub(super) fn record(&mut self, rows: &BTreeMap<PodId, Row>, now: Instant) {
        if let Some((start, previous)) = &self.window {
            let changed = rows
                .iter()
                .filter(|(id, row)| previous.get(id) != Some(row));
            let is_high = rows.len() > MAX_ALWAYS_WATCHING && changed.count() > MAX_QUIET_ROWS;
            if !is_high && now < *start + WINDOW {
                return;
            }
            self.is_high = is_high;
        }
        self.window = Some((now, rows.clone()));
    }
}

#[cfg(test)]
mod tests {
    use kubesup_rollout::{
        ConfigMapRevision, Contents, Load, MaxUnavailable, Outcome, RolloutSettings, SecretsId,
        Slot,
    };

    use super::*;

    /// Returns the rows of a group in which the first `holders` members have a slot.
    fn rows(size: usize, holders: usize) -> BTreeMap<PodId, Row> {
        let row = |member| Row {
            revision: ConfigMapRevision::new(Contents::new()).id(),
            slot: (member < holders).then_some(Slot::Reload),
            drain: None,
            outcome: Outcome::Applied,
            secrets: SecretsId::default(),
            load: Load::Loaded,
            role: None,
            is_fallback: true,
            disputes_failure: false,
            exit_fails: false,
            restarts: None,
            is_unchanged: false,
            check: kubesup_rollout::CheckResult::Passed,
            template: None,
            template_hash: None,
            settings: RolloutSettings {
                max_unavailable: MaxUnavailable::Count(1),
                stability_window: Duration::from_secs(30),
                timeout: Duration::from_secs(300),
            },
        };
        let members = (0..size).map(|member| (PodId::of(&member.to_string()), row(member)));
        members.collect()
    }

    /// Records each time in milliseconds with its number of slot holders, and returns the result after each.
    fn observe(size: usize, states: &[(u64, usize)]) -> Vec<bool> {
        let (mut activity, start) = (Activity::default(), Instant::now());
        let record = |(millis, holders): &(u64, usize)| {
            let now = start + Duration::from_millis(*millis);
            activity.record(&rows(size, *holders), now);
            activity.is_high()
        };
        states.iter().map(record).collect()
    }

    #[test]
    fn small_group_always_watches() {
        assert_eq!(observe(50, &[(0, 0), (100, 50)]), [false, false]);
        assert_eq!(observe(51, &[(0, 0), (100, 50)]), [false, true]);
    }

    #[test]
    fn slow_rollout_keeps_watching() {
        let states: Vec<_> = (0..).step_by(1_000).zip(0..200).collect();
        assert!(!observe(200, &states).contains(&true));
    }

    #[test]
    fn activity_is_high_until_quiet_window() {
        let states = [
            (0, 0),
            (500, 4),
            (550, 5),
            (2_000, 30),
            (5_900, 31),
            (6_000, 31),
        ];
        assert_eq!(
            observe(200, &states),
            [false, false, true, true, true, false]
        );
    }
}
