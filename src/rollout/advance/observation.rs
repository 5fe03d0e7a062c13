//! Defines what an observer knows when it advances its group.
//!
//! The rules are the same for groups of any size. Each intended difference is a field of the [`Observation`].

use std::collections::BTreeSet;
use std::time::Duration;

use crate::{ConfigMapRevisionId, Group, Load, PodId, Row, StableTemplate, Workload};

/// The knowledge of a small group's member, or of a large group's planner.
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct Observation<'a> {
    pub now: Duration,
    pub pods: &'a dyn Pods,
    /// The members that are known to work. A member vouches only for itself, and a planner for every report.
    pub witnesses: Vec<Witness>,
    /// Whether an available Pod has probably written a report that is missing. A small group has no reports.
    pub lacks_reports: bool,
    /// Whether another member may also advance the group. A planner does that alone.
    pub has_other_writers: bool,

    // The workload.
    pub workload: Option<&'a Workload>,
    /// Whether the workload is replacing its Pods, or has not been read yet.
    pub is_updating: bool,
    /// Whether Pods are still starting. A planner overlooks as many as the budget, because some nodes are always down.
    pub has_starting_pods: bool,

    // The edit.
    /// The observer's latest revision.
    pub latest: Option<ConfigMapRevisionId>,
    /// The same revision, if a consistent read has confirmed it after the state was observed.
    pub fresh_latest: Option<ConfigMapRevisionId>,
    /// An edit that has waited for so long that a Pod template of the same release would have arrived.
    pub due_edit: Option<ConfigMapRevisionId>,
    /// A revision that has passed a stability window on one member, or on a tenth of a large group.
    pub passed_trial: Option<ConfigMapRevisionId>,
    /// Whether a Secret or the endpoints may have fixed the target's failure. Only a member knows that.
    pub may_be_fixed: bool,

    // The last window.
    /// The `stability-window`. A planner uses the longest of any member.
    pub window: Duration,
    /// When every member has had time to reconnect after the last outage of the API server. `None` during an outage.
    pub reconnected_at: Option<Duration>,
    pub member_wait: MemberWait,
    /// The `rollout-timeout`.
    pub timeout: Duration,
    /// The members for whose change the group has room. Such a member finishes it, unless the member is *silent*.
    pub with_turn: BTreeSet<PodId>,
}

/// The condition of each Pod.
pub trait Pods {
    /// Returns whether the Pod is serving and not terminating.
    fn is_available(&self, id: PodId) -> bool;

    /// Returns whether the member with this row may be using a slot.
    fn uses_slot(&self, id: PodId, row: &Row) -> bool;
}

/// An available member whose program works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Witness {
    pub revision: ConfigMapRevisionId,
    pub load: Load,
    /// The Pod's template, if it is known. A planner cannot identify it during a rolling update.
    pub template: Option<StableTemplate>,
    /// Whether the last health check is known to have failed. A report does not show that.
    pub fails_check: bool,
    /// Whether the Pod is known to have had no other revision. A report does not show that.
    pub is_first_revision: bool,
}

/// How long the end of a rollout waits for members that may still fail the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberWait {
    /// It waits for each slot and each unavailable member, until the [`Roster`](crate::roster::Roster) ends that wait.
    EachMember,
    /// It waits one timeout for all unavailable members together, because some node of a large group is always down.
    Once,
}

impl Observation<'_> {
    pub(super) fn witnesses_of(
        &self,
        revision: ConfigMapRevisionId,
    ) -> impl Iterator<Item = &Witness> {
        (self.witnesses.iter()).filter(move |it| it.revision == revision)
    }

    pub(super) fn is_undone(&self, group: &Group) -> bool {
        self.workload.is_some_and(|it| group.is_undone(it))
    }
}
