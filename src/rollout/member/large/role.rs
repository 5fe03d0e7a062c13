//! Decides when a member of a large group claims the planner's role, and runs the planner while it has the role.

use std::time::Duration;

use super::Term;
use crate::large::{Host, Planner, PlannerRole, SHARDS};
use crate::member::timer::is_due;
use crate::member::{ContainerHistory, Member};
use crate::{
    Group, Load, MAX_STORED_BYTES, MemberHealth, Outcome, RolloutPhase, SecretProgress, Stage,
    Survey, TemplateId, Waves,
};

/// The delay between two ranks of members that want to make the same write. Each rank has twice as many members as the
/// previous one. A write usually reaches all watches within this time, so only a few members send it.
const RANK_DELAY: Duration = Duration::from_millis(300);

/// The lease that applies to every planner while an edit has not become the target.
const EDIT_LEASE: Duration = Duration::from_secs(30);

/// A fact that only this member knows, and that may make the state out of date.
///
/// The planner may disagree, so each concern causes only one new term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Concern {
    /// The member's own watch shows this template, and the overview disagrees with that watch.
    Workload(TemplateId),
    /// The update in the overview may have ended with this Pod.
    NewPod,
    /// A restart, or a Secret with this number of changes, waits for an update that may have ended.
    Update(u64),
    /// The member does not retry the failed target, because the examples show a Pod that works.
    Failing,
    /// The member's rejection has begun or ended.
    Rejection(bool),
    /// The stable revision works with a Pod template that the state does not name.
    Template,
    /// The member has the stable revision, which is not stored.
    StoredCopy,
    /// The member's report has disappeared this many times, so other reports may be missing too.
    LostReport(u32),
    /// The shard has far more members than the workload explains.
    Garbage,
}

impl Member {
    /// Begins or ends this member's term, as the state dictates.
    pub(super) fn follow_role(&mut self, now: Duration) {
        let role = self.waves().map(|waves| waves.planner);
        self.large
            .role
            .take_if(|(previous, _)| Some(*previous) != role);
        if let Some(role) = role {
            self.large.role.get_or_insert((role, now));
        }
        let waves = self
            .waves()
            .filter(|it| it.is_planned_by(self.config.long_id));
        let number = waves.map(|waves| waves.term);
        self.large.term.take_if(|term| Some(term.number) != number);
        if let (Some(number), None) = (number, &self.large.term) {
            // The member may have claimed the role because no planner has seen its report.
            self.large.reporter.verify();
            self.large.term = Some(Term {
                number,
                planner: Planner::default(),
                write: None,
                error: None,
            });
        }
        if let Some(term) = &mut self.large.term {
            term.write.take_if(|(base, _)| base != self.client.state());
        }
    }

    /// Passes the result of a survey to the planner.
    pub(super) fn review(&mut self, survey: &Survey, now: Duration) {
        let Some(mut term) = self.large.term.take() else {
            return;
        };
        let state = self.client.state();
        let write = term.planner.review(survey, state, &self.host(now), now);
        term.write = write.map(|write| (state.clone(), write));
        self.large.term = Some(term);
    }

    pub(super) fn host(&self, now: Duration) -> Host<'_> {
        let latest = self.group().and(self.latest());
        let attempted = self.attempt_spec().map(|it| &it.config_maps);
        Host {
            id: self.config.long_id,
            settings: self.config.settings,
            is_foreign: self.group().is_none(),
            latest,
            fresh_latest: latest.filter(|it| self.client.fresh_revision() == Some(*it)),
            secrets: self.local.secrets_id,
            is_forbidden: self.is_report_forbidden(),
            edited_at: self.since.latest,
            renewed_at: self.large.role.map_or(now, |(_, since)| since),
            reconnected_at: self.reconnection.ends_at(),
            has_work: self.has_work(now),
            copies: attempted.into_iter().chain(self.own_copy()).collect(),
        }
    }

    /// Returns whether this member waits for something that needs a planner.
    fn has_work(&self, now: Duration) -> bool {
        match self.group() {
            Some(group) => {
                let can_advance = if group.stage == Stage::Promoted {
                    self.ready_since().is_some()
                } else {
                    group.phase() == RolloutPhase::Progressing && self.held_target().is_none()
                };
                self.has_new_edit() || can_advance || !self.wants(group, now).is_empty()
            }
            // Its group can begin only when a planner has seen the previous members leave.
            None => self.history >= ContainerHistory::Available,
        }
    }

    pub(super) fn has_new_edit(&self) -> bool {
        let both = self.group().zip(self.latest());
        both.is_some_and(|(group, latest)| group.target != latest)
    }

    /// Returns the waves after this member has claimed the role, or has asked another member to, if it should.
    pub(super) fn next_role(&self, waves: &Waves, now: Duration) -> Option<Waves> {
        let has_concern = self
            .large
            .concerns
            .iter()
            .any(|(_, term)| *term == waves.term);
        let mut next = waves.clone();
        if self.local.terminating {
            let is_vacant = waves.planner == PlannerRole::Vacant;
            if !(self.large.is_planner() || (is_vacant && has_concern)) {
                return None;
            }
            next.close();
            next.planner = PlannerRole::Wanted;
            return Some(next);
        }
        let claims = match waves.planner {
            PlannerRole::Vacant => has_concern || self.has_work(now),
            PlannerRole::Wanted => true,
            PlannerRole::Held { .. } => is_due(self.lease_ends_at(), now),
        };
        // A member that cannot write its report probably cannot read those of the others either, so it claims the role
        // only to publish that.
        if !claims || (self.is_report_forbidden() && self.lacks_planner()) {
            return None;
        }
        next.claim(self.config.long_id);
        Some(next)
    }

    /// Returns when another member's lease has expired. Only the time of a working watch counts.
    pub(super) fn lease_ends_at(&self) -> Option<Duration> {
        let (PlannerRole::Held { lease, .. }, since) = self.large.role? else {
            return None;
        };
        if self.large.is_planner() {
            return None;
        }
        let since = since.max(self.since.live?);
        let expiry = since.saturating_add(lease);
        if self.has_new_edit() {
            return Some(expiry.min(since.max(self.since.latest) + EDIT_LEASE));
        }
        Some(expiry)
    }

    /// Returns how long this member lets others go first, if many of them want to make the same write.
    pub(super) fn herd_delay(&self) -> Duration {
        // The container can exit at any moment, and no remaining member may know about the change. In a release, the new
        // Pods know, and an old Pod that became the planner would only add a term that every member must follow.
        let is_release = (self.own_workload().zip(self.waves()))
            .is_some_and(|(own, waves)| own.template != waves.overview.workload.template);
        if self.local.terminating && !is_release {
            return Duration::ZERO;
        }
        let replicas = self.group_size().max(1);
        let term = self.waves().map_or(0, |waves| waves.term);
        let mut rank = (self.config.long_id.lot(term, replicas) + 1).ilog2();
        // The planner should outlive the rollout and the release.
        if self.is_down() || self.is_being_replaced() || self.can_fail_target() {
            rank += replicas.ilog2() + 1;
        }
        RANK_DELAY * rank
    }

    /// Records new concerns, and forgets those that have ended. Call it while the stored report is current, so that the
    /// next survey shows the reason for each concern.
    pub(in crate::member) fn track_concerns(&mut self) {
        let Some(waves) = self.waves() else {
            self.large.concerns.clear();
            return;
        };
        let mut concerns = Vec::new();
        if let Some(own) = self
            .own_workload()
            .filter(|it| self.contradicts_overview(it))
        {
            concerns.push(Concern::Workload(own.template));
        }
        if let (Some(group), false) = (self.group(), self.local.terminating) {
            concerns.extend(self.concerns(group));
        }
        let term_of = |concern| {
            let known = self.large.concerns.iter().find(|(it, _)| *it == concern);
            known.map_or(waves.term, |(_, term)| *term)
        };
        self.large.concerns = concerns.into_iter().map(|it| (it, term_of(it))).collect();
    }

    fn concerns(&self, group: &Group) -> Vec<Concern> {
        let (row, reporter) = (self.row(), &self.large.reporter);
        let is_ready = self.ready_since().is_some();
        let mut concerns = Vec::new();
        if self.is_workload_updating() {
            if is_ready && self.is_newest(self.template) {
                concerns.push(Concern::NewPod);
            }
            if self.local.wants_restart || self.local.secrets == SecretProgress::Waiting {
                concerns.push(Concern::Update(self.local.secret_changes));
            }
        } else if is_ready {
            let has_new_template =
                self.config.template_hash.is_some() && self.stable_template().is_none();
            if has_new_template && self.attempted() == Some(group.stable) && !group.is_release {
                concerns.push(Concern::Template);
            }
        }
        let is_failing = self.local.health == MemberHealth::Failing && !self.local.is_ready;
        if is_failing && group.failure().is_some() && self.has_working_peer() {
            concerns.push(Concern::Failing);
        }
        let is_rejected = row.is_some_and(|row| {
            matches!(row.load, Load::Rejected(_)) || row.outcome == Outcome::Broken
        });
        let is_outdated = match &group.rejection {
            Some((pod, _)) => *pod == self.config.id && !is_rejected,
            None => is_rejected,
        };
        if is_outdated {
            concerns.push(Concern::Rejection(is_rejected));
        }
        let copy = self.own_copy().filter(|it| it.id() == group.stable);
        if group.stored_size.is_none() && copy.is_some_and(|it| it.size() <= MAX_STORED_BYTES) {
            concerns.push(Concern::StoredCopy);
        }
        if reporter.losses() > 0 {
            concerns.push(Concern::LostReport(reporter.losses()));
        }
        let shards = usize::from(SHARDS);
        if reporter.shard_size() > Some(2 * self.group_size() / shards + shards) {
            concerns.push(Concern::Garbage);
        }
        concerns
    }
}
