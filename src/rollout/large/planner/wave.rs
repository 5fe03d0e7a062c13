//! Chooses the next wave: its members, and how much they may disrupt.

use super::Situation;
use super::trial::Trial;
use crate::large::census::Entry;
use crate::large::{Access, Permit, Wave};
use crate::{Canary, ConfigMapRevisionId, Group, PodId, Stage};

/// Selects members.
type Filter<'a> = &'a dyn Fn(&Entry) -> bool;

/// A wave that the planner is about to open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextWave {
    pub wave: Wave,
    /// The members in its range that are waiting for it.
    pub candidates: Vec<PodId>,
    /// Its only member, if that becomes the canary.
    pub canary: Option<Canary>,
}

/// The values that the next wave depends on. `group` has the merged rows.
pub struct Scheduler<'a> {
    pub group: &'a Group,
    pub situation: &'a Situation<'a>,
    /// The planner's own member. An edit must not disconnect or kill the planner during the trial.
    pub planner: PodId,
}

impl Scheduler<'_> {
    /// Returns the wave to open. A wave for an edit also admits every other need, so it goes first.
    pub fn next_wave(&self) -> Option<NextWave> {
        self.edit_wave()
            .or_else(|| self.largest(None, usize::MAX, &|_| true))
    }

    /// Returns whether a member that may be running waits for a wave.
    pub fn has_demand(&self) -> bool {
        let mut responsive = (self.situation.census.running()).filter(|it| it.is_responsive());
        responsive.any(|entry| {
            self.want(entry, None).is_some() || self.want(entry, Some(self.group.target)).is_some()
        })
    }

    fn edit_wave(&self) -> Option<NextWave> {
        let (group, census) = (self.group, self.situation.census);
        let target = Some(group.target);
        if !self.situation.is_edit_due {
            return None;
        }
        match group.stage {
            Stage::Promoted => None,
            Stage::Proven => self.largest(target, usize::MAX, &|_| true),
            Stage::Failed(_) => self.retry_wave(),
            // A missing report may belong to a member that is testing the target.
            Stage::Canary | Stage::Repairing if census.any(Entry::is_awaited) => None,
            Stage::Canary | Stage::Repairing => {
                let trial = Trial::new(group.target, census);
                if trial.verified > 0 {
                    let size = trial.shortfall();
                    self.sparing_planner(&|allows| self.largest(target, size, allows))
                } else if group.stage == Stage::Repairing {
                    let limit = self.limit(Access::Repair, target);
                    self.fill(Access::Repair, target, limit, &|_| true)
                } else if trial.is_doubtful() {
                    None
                } else {
                    self.canary_wave()
                }
            }
        }
    }

    /// Returns the wave for one member that retries a failed edit, because nothing else works. It can exceed the budget,
    /// because the holders of the other slots may be waiting for the stable revision to work.
    fn retry_wave(&self) -> Option<NextWave> {
        if self.canary().is_some_and(|it| !it.is_available()) {
            return None;
        }
        let next = self.fill(Access::Repair, Some(self.group.target), 1, &|_| true)?;
        Some(self.with_canary(next))
    }

    /// Returns the wave for the first member that tries the target.
    fn canary_wave(&self) -> Option<NextWave> {
        let (group, census) = (self.group, self.situation.census);
        let target = Some(group.target);
        let is_testing = |entry: &Entry| {
            let is_witness = entry.report.as_ref().is_some_and(|it| it.row.exit_fails);
            is_witness && entry.tests_target(group.target) && !entry.is_overdue()
        };
        if census.running().any(is_testing) {
            return None;
        }
        let one_of = |matches: Filter<'_>| {
            self.sparing_planner(&|allows| self.largest(target, 1, &|it| allows(it) && matches(it)))
        };
        let is_down = |entry: &Entry| self.want(entry, target) == Some(Access::Repair);
        let working = || one_of(&|entry| !is_down(entry));
        let next = match (group.canary, self.canary()) {
            // A working member replaces a canary that was down.
            (Some(Canary { was_down: true, .. }), _) => working(),
            // A canary that still has the previous edit also tries this one, so that no other Pod has an unproven edit.
            (_, Some(canary)) => self.largest(target, 1, &|entry| entry.id == canary.id),
            _ if self.is_restart_unaffordable() => one_of(&is_down).or_else(working),
            _ => working().or_else(|| one_of(&is_down)),
        };
        Some(self.with_canary(next?))
    }

    fn canary(&self) -> Option<&Entry> {
        self.situation.census.get(self.group.canary?.pod)
    }

    fn with_canary(&self, next: NextWave) -> NextWave {
        let pod = next.wave.first;
        let want = self.situation.census.get(pod);
        let want = want.and_then(|entry| self.want(entry, Some(self.group.target)));
        let was_down = want == Some(Access::Repair);
        NextWave {
            canary: Some(Canary { pod, was_down }),
            ..next
        }
    }

    /// Returns whether a working member has withdrawn the target, because the group cannot afford its restart.
    fn is_restart_unaffordable(&self) -> bool {
        let target = Some(self.group.target);
        let needs_restart = |entry: &Entry| self.want(entry, target) == Some(Access::Restart);
        self.limit(Access::Restart, target) == 0 && self.situation.census.any(needs_restart)
    }

    /// Returns a wave without the planner, unless no other member is waiting.
    fn sparing_planner(&self, plan: &dyn Fn(Filter<'_>) -> Option<NextWave>) -> Option<NextWave> {
        plan(&|entry| entry.id != self.planner).or_else(|| plan(&|_| true))
    }

    /// Returns the access that a member needs in order to begin this edit, or for its other needs.
    fn want(&self, entry: &Entry, edit: Option<ConfigMapRevisionId>) -> Option<Access> {
        let (group, report) = (self.group, entry.report.as_ref()?);
        if let Some(permit) = report.wants.iter().find(|permit| permit.edit == edit) {
            return Some(permit.access);
        }
        let is_rolling_out = edit == Some(group.target)
            && group.can_fail(group.target)
            && !self.situation.is_updating()
            && !self.situation.is_harmed
            && !group.is_undone(self.situation.workload);
        let is_behind = entry.is_available() && !entry.has_target(group.target) && !entry.is_busy();
        (is_rolling_out && is_behind && !report.needs_peers).then_some(Access::Reload)
    }

    /// Returns the wave that serves the most members. It covers at most `size` members, and only those that `allows`.
    fn largest(
        &self,
        edit: Option<ConfigMapRevisionId>,
        size: usize,
        allows: Filter<'_>,
    ) -> Option<NextWave> {
        // Among equal waves, the last has the most access.
        [
            Access::Repair,
            Access::Reload,
            Access::Alone,
            Access::Restart,
        ]
        .into_iter()
        .filter_map(|access| self.fill(access, edit, self.limit(access, edit).min(size), allows))
        .max_by_key(|next| next.candidates.len())
    }

    /// Returns the wave that begins with the first waiting member, and covers at most `size` members.
    ///
    /// Every member in the range counts, because each can come to need a slot while the wave is open.
    fn fill(
        &self,
        access: Access,
        edit: Option<ConfigMapRevisionId>,
        size: usize,
        allows: Filter<'_>,
    ) -> Option<NextWave> {
        let is_candidate = |entry: &Entry| {
            allows(entry)
                && entry.may_get_wave()
                && self.want(entry, edit).is_some_and(|it| it <= access)
        };
        let range = (self.situation.census.running())
            .skip_while(|entry| !is_candidate(entry))
            .take_while(|entry| allows(entry))
            .take(size);
        let candidates: Vec<_> = range
            .filter(|it| is_candidate(it))
            .map(|it| it.id)
            .collect();
        let wave = Wave {
            first: *candidates.first()?,
            last: *candidates.last()?,
            size: candidates.len(),
            permit: Permit { access, edit },
        };
        Some(NextWave {
            wave,
            candidates,
            canary: None,
        })
    }

    /// Returns how many more members may take a slot with this access.
    fn limit(&self, access: Access, edit: Option<ConfigMapRevisionId>) -> usize {
        let (census, desired) = (self.situation.census, self.situation.workload.replicas);
        let budget = self.group.budget(desired);
        let (busy, serving) = (
            census.count(Entry::is_busy),
            census.count(Entry::is_serving),
        );
        let free = budget.saturating_sub(busy);
        // A timeout frees no budget: a member that a change may have harmed counts until it is available again.
        let reloads = free.saturating_sub(census.count(|it| self.may_be_harmed(it, edit)));
        // A wave of reloads is wasted on a change that needs a restart, so it is used only if restarts are scarce.
        let lost = desired.saturating_sub(serving + busy);
        let are_restarts_scarce = self.situation.is_updating() || lost * 2 > budget;
        match access {
            Access::Repair => free,
            Access::Reload if are_restarts_scarce => reloads,
            Access::Alone if are_restarts_scarce && busy == 0 => reloads.min(1),
            // The controller deletes the next Pod as soon as enough Pods are available.
            Access::Restart if !self.situation.is_updating() => {
                reloads.min((serving + budget).saturating_sub(desired))
            }
            Access::Reload | Access::Alone | Access::Restart => 0,
        }
    }

    /// Returns whether a member that is not using a slot may be down because of a Secret, this edit, or its last change.
    fn may_be_harmed(&self, entry: &Entry, edit: Option<ConfigMapRevisionId>) -> bool {
        let (Some(report), Some(row)) = (&entry.report, self.group.rows.get(&entry.id)) else {
            return false;
        };
        let has_edit = row.exit_fails && Some(row.revision) == edit;
        let is_lost = !entry.is_available() && (has_edit || report.has_untested_secrets);
        !entry.is_busy() && (is_lost || entry.is_changing())
    }
}
