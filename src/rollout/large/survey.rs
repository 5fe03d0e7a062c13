//! Combines the reports of a large group into the rows that a small group keeps in its state.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Report, Shard};
use crate::{Group, Load, Peer, PodId, RolloutState, SecretsId, Workload};

/// The result of reading everything about a large group. Read the fields in order, each with consistent reads.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Survey {
    /// The shards that exist.
    pub shards: Vec<Shard>,
    /// The Pods in the EndpointSlices, with [long IDs](PodId::long).
    pub peers: Vec<Peer>,
    /// The workload, or `None` if no workload owns the Pods.
    pub workload: Option<Workload>,
}

/// The report of each member, by long ID.
pub(crate) type Reports = BTreeMap<PodId, Arc<Report>>;

impl Survey {
    /// Returns the valid reports of the state's era.
    pub(crate) fn reports(&self, state: &RolloutState) -> Reports {
        let Some((_, waves)) = state.large() else {
            return Reports::new();
        };
        let entries = self.shards.iter().flat_map(Shard::entries);
        let mut reports: Reports = entries
            .filter_map(|(id, entry)| Some((*id, entry.report.clone()?)))
            .filter(|(_, report)| report.era == waves.era)
            .collect();
        // A member does not write only to report the end of a rollout. If its node then dies and the same revision
        // becomes the target again, it must not look like a member that the target has disconnected.
        for report in reports.values_mut() {
            if report.round != waves.round && (report.row.exit_fails || report.is_verified) {
                let report = Arc::make_mut(report);
                (report.row.exit_fails, report.is_verified) = (false, false);
            }
        }
        reports
    }

    /// Returns the state with a row for each running Pod that has reported, under its long ID. The rejection, the
    /// warnings and the names of the Secrets also come from the reports. Do not write the result.
    pub fn merge(&self, state: &RolloutState) -> RolloutState {
        let mut merged = state.clone();
        if let Some((group, _)) = state.large() {
            merged.group = Some(merge(group, &self.peers, &self.reports(state)));
        }
        merged
    }
}

/// Returns the group with the reports of the peers that are not terminating.
pub(crate) fn merge(stored: &Group, peers: &[Peer], reports: &Reports) -> Group {
    let running = peers.iter().filter(|peer| !peer.terminating);
    let reports: BTreeMap<PodId, &Report> = running
        .filter_map(|peer| Some((peer.id, &**reports.get(&peer.id)?)))
        .collect();
    let mut group = stored.clone();
    group.rows = reports.iter().map(|(id, it)| (*id, it.row)).collect();
    // Members do not write only to report the end of a rollout.
    group.mark_fallbacks();

    let recorded = stored.rejection.as_ref().map(|(pod, _)| *pod);
    let rejections = reports.iter().filter_map(|(id, report)| {
        let rejection = report.rejection.as_ref()?;
        let is_current = report.row.load == Load::Rejected(group.target);
        let importance = (is_current, rejection.is_final, recorded == Some(*id));
        Some((importance, *id, rejection))
    });
    group.rejection = rejections
        .max_by_key(|(importance, ..)| *importance)
        .map(|(_, id, rejection)| (id, rejection.clone()));

    let warned = reports
        .values()
        .find(|it| it.row.revision == group.target && !it.warnings.is_empty());
    group.warnings = warned.map_or_default(|it| it.warnings.clone());
    let of_target = reports
        .values()
        .filter(|it| it.row.revision == group.target);
    group.startup_change = of_target.filter_map(|it| it.startup_change.clone()).min();

    let names = SecretsId::of(&group.secrets, []);
    let is_used = group
        .rows
        .values()
        .any(|it| it.secrets.has_same_names(names));
    if !is_used && let Some(report) = reports.values().next() {
        group.secrets.clone_from(&report.secret_names);
    }
    group
}
