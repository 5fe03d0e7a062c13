//! Collects the [`Observation`] with which the planner advances a large group.

use super::trial::Trial;
use super::{Host, Situation};
use crate::advance::{MemberWait, Observation, Pods, Witness};
use crate::large::census::{Census, Entry};
use crate::{Group, Outcome, Row, StableTemplate};

/// Returns the planner's observation. `group` has the merged rows.
pub fn observe<'a>(group: &Group, situation: &Situation<'a>, host: &Host<'_>) -> Observation<'a> {
    let (census, workload) = (situation.census, situation.workload);
    let next_target = host.fresh_latest.unwrap_or(group.target);
    let missing = (workload.replicas).saturating_sub(census.count(Entry::is_available));
    let windows = group.rows.values().map(|row| row.settings.stability_window);
    let silent = census.entries().filter(|entry| entry.is_silent());
    let witness = |row: &Row| {
        let template = match row.template_hash {
            Some(hash) if !situation.is_updating() => Some(StableTemplate {
                hash,
                id: workload.template,
            }),
            _ => None,
        };
        Witness {
            revision: row.revision,
            load: row.load,
            template,
            fails_check: false,
            is_first_revision: false,
        }
    };
    Observation {
        now: situation.now,
        pods: census,
        witnesses: working_rows(group, census).map(witness).collect(),
        lacks_reports: census.any(Entry::is_awaited),
        has_other_writers: false,
        workload: Some(workload),
        is_updating: situation.is_updating(),
        has_starting_pods: missing > group.budget(workload.replicas),
        latest: host.latest.or(Some(group.target)),
        fresh_latest: host.fresh_latest,
        due_edit: (situation.is_edit_due && next_target == group.target).then_some(next_target),
        passed_trial: (Trial::new(next_target, census).has_passed()).then_some(next_target),
        may_be_fixed: false,
        window: windows.max().unwrap_or(host.settings.stability_window),
        reconnected_at: host.reconnected_at,
        member_wait: MemberWait::Once,
        timeout: host.settings.timeout,
        with_turn: silent.map(|entry| entry.id).collect(),
    }
}

/// Returns the rows of the available members whose program has worked with its revision.
pub fn working_rows<'a>(group: &'a Group, census: &'a Census) -> impl Iterator<Item = &'a Row> {
    let working = group.rows.iter().filter(|(id, row)| {
        census.is_available(**id) && matches!(row.outcome, Outcome::Applied | Outcome::Signaled)
    });
    working.map(|(_, row)| row)
}
