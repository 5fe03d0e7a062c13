//! Connects a member to a [large group](crate::large).
//!
//! A member of a large group watches neither its peers nor, for long, its workload. This file derives its own row, its
//! readiness and the workload from other sources. [`PeerView`](super::peer_view::PeerView) describes the others.
//!
//! | Module | Decision |
//! |---|---|
//! | `report` | The member's report, and the slot that it takes from a wave. |
//! | `requests` | When the member sends each request, and its few writes to the state. |
//! | `role` | When the member becomes the planner. |
//! | `unplanned` | When the member leaves an edit, if the group can have no planner. |

mod report;
mod requests;
mod role;
mod unplanned;

use std::time::Duration;

use self::requests::Pacer;
use self::role::Concern;
use self::unplanned::UnplannedReturn;
use super::Member;
use crate::client::{StateWrite, Watch};
use crate::large::{Access, Planner, PlannerRole, Reporter};
use crate::{
    Cause, ErrorKind, Group, MemberConfig, Owner, Peer, RolloutError, RolloutState, Update,
    Watches, Waves, Workload, WorkloadRef,
};

/// The state that a member needs in a large group, or in a group that is about to become large.
#[derive(Debug)]
pub struct Large {
    reporter: Reporter,
    pacer: Pacer,
    /// The error of the reporter's last request.
    error: Option<RolloutError>,
    /// The stored group, with the row from this member's report. `None` while the group is small.
    view: Option<Group>,
    workload: WorkloadWatch,
    /// The last value of the planner's role, and when the member first observed it.
    role: Option<(PlannerRole, Duration)>,
    /// `Some` while this member is the planner.
    term: Option<Term>,
    /// Whether the planner's request is in flight. It can outlive the term.
    awaits_planner_response: bool,
    /// The member's concerns, each with the term in which it arose.
    concerns: Vec<(Concern, u64)>,
    /// When the member last held a slot for a change to its Secrets.
    loaded_secrets_at: Option<Duration>,
    unplanned: Option<UnplannedReturn>,
}

/// One term as the planner.
#[derive(Debug)]
struct Term {
    number: u64,
    planner: Planner,
    /// The result of the last survey, and the state that it replaces.
    write: Option<(RolloutState, StateWrite)>,
    /// The error of the last survey. The lease is not renewed without a survey, so another member takes over.
    error: Option<RolloutError>,
}

/// The member's own watch of the workload. In a large group, every change of a Pod's readiness would reach every member
/// through it, so it ends as soon as the overview agrees with it.
#[derive(Debug, Clone, PartialEq, Eq)]
enum WorkloadWatch {
    /// The watch has reported nothing since it was started.
    Starting,
    Running(Owner),
    Stopped {
        /// The workload that owns this Pod.
        reference: Option<WorkloadRef>,
    },
}

impl Large {
    pub fn new(config: &MemberConfig) -> Large {
        Large {
            reporter: Reporter::new(config.long_id),
            pacer: Pacer::default(),
            error: None,
            view: None,
            workload: WorkloadWatch::Starting,
            role: None,
            term: None,
            awaits_planner_response: false,
            concerns: Vec::new(),
            loaded_secrets_at: None,
            unplanned: None,
        }
    }

    pub fn view(&self) -> Option<&Group> {
        self.view.as_ref()
    }

    /// Returns the access of the wave from which the member has its slot.
    pub fn access(&self) -> Option<Access> {
        self.reporter.access()
    }

    pub fn error(&self) -> Option<&RolloutError> {
        self.error.as_ref()
    }

    pub fn survey_error(&self) -> Option<&RolloutError> {
        self.term.as_ref()?.error.as_ref()
    }

    pub fn is_planner(&self) -> bool {
        self.term.is_some()
    }
}

impl Member {
    /// Returns the watches that the member needs. Whenever one becomes necessary again, send its input once it has synced.
    pub fn watches(&self) -> Watches {
        // A group that is too large to be small needs its peers only to roll back, if it cannot become large.
        let is_stuck = self.client.state().group.is_some() && self.cannot_enlarge();
        Watches {
            peers: !self.is_large() && (self.has_peers || !self.exceeds_limit() || is_stuck),
            workload: !matches!(self.large.workload, WorkloadWatch::Stopped { .. }),
        }
    }

    pub(super) fn is_large(&self) -> bool {
        self.client.state().is_large()
    }

    fn waves(&self) -> Option<&Waves> {
        Some(self.client.state().large()?.1)
    }

    /// Returns whether the workload wants more Pods than a small group can have. The additional Pods of a rolling update
    /// do not count.
    pub(super) fn exceeds_limit(&self) -> bool {
        (self.client.state().limit).is_exceeded_by(self.desired_replicas())
    }

    /// Returns whether something other than time keeps this member from making its group large.
    pub(super) fn cannot_enlarge(&self) -> bool {
        self.local.needs_peers
            || self.workload().is_none()
            || self.large.error.is_some()
            || self.client.error().is_some()
    }

    /// Returns whether the member is still waiting for the facts that its choice of a revision depends on.
    pub(super) fn is_uninformed(&self) -> bool {
        let is_live = *self.client.watch() == Watch::Live;
        let awaits_group = if self.is_large() {
            self.large.reporter.shard_size().is_none() && self.large.error.is_none()
        } else {
            self.group().is_some() && !self.has_peers
        };
        *self.client.watch() == Watch::Starting || (is_live && awaits_group)
    }

    /// Returns whether the member must not use the slot in its row.
    pub(super) fn has_released(&self) -> bool {
        if self.is_large() {
            self.large.access().is_none()
        } else {
            self.client.has_released()
        }
    }

    /// Records a report from the member's own watch of the workload.
    pub(super) fn record_owner(&mut self, owner: Owner) {
        if self.watches().workload {
            if let Owner::Known(workload) = &owner {
                self.template = self.template.or(Some(workload.template));
            }
            self.large.workload = WorkloadWatch::Running(owner);
        }
    }

    /// Derives the group, the peers and the workload that the member's rules read.
    pub(super) fn refresh_view(&mut self, now: Duration) {
        self.large.reporter.observe(self.client.state());
        self.has_peers &= !self.is_large();
        self.large.view = self.view();
        if !self.has_peers && !self.is_alone() {
            self.roster.set_peers(vec![Peer {
                name: self.config.name.clone(),
                id: self.config.id,
                serving: self.local.is_ready,
                terminating: self.local.terminating,
                restarts: None,
            }]);
        }
        self.follow_workload();
        self.follow_role(now);
    }

    fn view(&self) -> Option<Group> {
        let (stored, _) = self.client.state().large()?;
        let (me, long_id) = (self.config.id, self.config.long_id);
        let mut group = stored.clone();
        group.rows.retain(|id, _| *id == me);
        if let Some(report) = self.large.reporter.confirmed() {
            group.rows.insert(me, report.row);
        }
        if let Some(canary) = group.canary.as_mut().filter(|it| it.pod == long_id) {
            canary.pod = me;
        }
        if let Some((pod, _)) = group.rejection.as_mut().filter(|(pod, _)| *pod == long_id) {
            *pod = me;
        }
        Some(group)
    }

    /// Starts or stops the member's own watch, and chooses between its result and the overview.
    fn follow_workload(&mut self) {
        let Some(waves) = self.waves() else {
            match &self.large.workload {
                WorkloadWatch::Starting => {}
                WorkloadWatch::Running(owner) => self.owner = Some(owner.clone()),
                WorkloadWatch::Stopped { .. } => self.large.workload = WorkloadWatch::Starting,
            }
            return;
        };
        let published = waves.overview.workload.clone();
        let is_vacant = waves.planner == PlannerRole::Vacant;
        // Without its report, a member can only leave a large group, and must notice when that becomes possible.
        // Only the Pods that it deletes can notice that the workload of an idle group has been scaled down, and the
        // status of a DaemonSet shows that only after the deletion.
        let is_needed = self.is_report_forbidden() || (self.local.terminating && is_vacant);
        let own = match self.large.workload.clone() {
            // The first start must know whether this Pod belongs to a release that no planner has seen yet.
            WorkloadWatch::Starting if self.owner.is_none() => return,
            WorkloadWatch::Starting => None,
            WorkloadWatch::Running(Owner::Known(own))
                if is_needed || self.contradicts_overview(&own) =>
            {
                Some(own)
            }
            // The member has yet to learn its Pod's template, and the watch retries by itself.
            WorkloadWatch::Running(Owner::Unreadable(error))
                if error.kind != ErrorKind::Rejected =>
            {
                None
            }
            WorkloadWatch::Running(owner) => {
                self.large.workload = WorkloadWatch::Stopped {
                    reference: matches!(owner, Owner::Known(_))
                        .then(|| published.reference.clone()),
                };
                None
            }
            WorkloadWatch::Stopped { reference } => {
                if reference.is_some_and(|it| it != published.reference || is_needed) {
                    self.large.workload = WorkloadWatch::Starting;
                }
                None
            }
        };
        let workload = match own {
            // The examples cannot show that an update has ended.
            Some(own) if own.reference != published.reference => Workload {
                updated_replicas: None,
                ..own
            },
            Some(own) if own.template != published.template => Workload {
                update: Some(Update::Progressing),
                updated_replicas: None,
                ..own
            },
            _ => published,
        };
        self.owner = Some(Owner::Known(workload));
    }

    /// Returns the workload according to the member's own watch, while that is running.
    fn own_workload(&self) -> Option<&Workload> {
        match &self.large.workload {
            WorkloadWatch::Running(Owner::Known(workload)) => Some(workload),
            _ => None,
        }
    }

    /// Returns whether the planner has yet to publish an important change of the workload.
    fn contradicts_overview(&self, own: &Workload) -> bool {
        let limit = self.client.state().limit;
        let essence = |it: &'_ Workload| {
            (
                it.reference.clone(),
                it.template,
                limit.is_far_above(it.replicas),
            )
        };
        (self.waves()).is_some_and(|waves| essence(own) != essence(&waves.overview.workload))
    }

    fn is_report_forbidden(&self) -> bool {
        (self.large.error.as_ref()).is_some_and(|it| it.kind == ErrorKind::Rejected)
    }

    /// Takes over the row that the previous container has left in a large group.
    fn inherit_report(&mut self, now: Duration) {
        self.large.view = self.view();
        self.inherit_row(now);
        // A member does not write only to report that its revision has become stable.
        if let Some((revision, Cause::Exit)) = self.interrupted
            && self.has_copy_of(revision)
        {
            self.interrupted = None;
        }
    }

    /// Returns the approximate number of members. A new Pod may not have read its workload yet.
    fn group_size(&self) -> usize {
        match (self.workload(), self.waves()) {
            (None, Some(waves)) => waves.overview.workload.replicas,
            _ => self.desired_replicas(),
        }
    }

    /// Returns a rank that replaces the order of the peers. As many members share a rank as the budget allows.
    pub(super) fn rank_without_peers(&self) -> u32 {
        let replicas = self.group_size();
        let budget = self.config.settings.max_unavailable.of(replicas).max(1);
        let rank = self.config.long_id.lot(0, replicas.div_ceil(budget));
        u32::try_from(rank).unwrap_or(u32::MAX)
    }
}
