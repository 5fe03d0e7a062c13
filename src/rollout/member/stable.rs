//! Decides when a revision becomes stable, and records the conditions in which it works.

use std::time::Duration;

use super::Member;
use super::timer::is_due;
use crate::{ConfigMapRevisionId, Evidence, Group, Load, StableTemplate, Stage};

impl Member {
    /// Records since when every available member has had the target.
    pub(super) fn track_last_window(&mut self, now: Duration) {
        self.since.spread = match (self.spread_target(), self.since.spread) {
            (Some(target), Some((previous, at))) if target == previous => Some((target, at)),
            (target, _) => target.map(|target| (target, now)),
        };
    }

    /// Returns the target if it only has to pass the last stability window.
    fn spread_target(&self) -> Option<ConfigMapRevisionId> {
        let group = self.group()?;
        let is_edit =
            group.target != group.stable && !self.is_workload_updating() && !self.is_undone();
        let is_open = match group.stage {
            Stage::Proven => is_edit,
            Stage::Promoted => true,
            _ => false,
        };
        let has_spread = group.rows.iter().all(|(id, row)| {
            let is_applying = row.slot.is_some() && !row.is_fallback;
            !is_applying && (row.revision == group.target || !self.roster.is_available(*id))
        });
        (is_open && has_spread).then_some(group.target)
    }

    /// Returns when every available member has had the target for a stability window, and was able to report a failure.
    pub(super) fn last_window_ends_at(&self) -> Option<Duration> {
        let (_, since) = self.since.spread?;
        let since = since.max(self.reconnection.ends_at()?);
        since.checked_add(self.config.settings.stability_window)
    }

    /// Makes a revision stable if the group has settled on it.
    pub(super) fn complete(&self, group: &mut Group, now: Duration) {
        let is_available = |id| self.roster.is_available(id);
        if let Some(common) = group.common_revision()
            && common != group.stable
            && common != group.target
            && self.attempted() == Some(common)
            && self.ready_since().is_some()
            && group.rows.values().all(|row| row.is_fallback)
            && group.has_evidence(common)
            && !group.lacks_leader(common, is_available)
        {
            // The Pods were replaced, and the old stable revision may not work with their template.
            let was_complete = group.target == group.stable;
            group.set_stable(common);
            if was_complete {
                group.begin();
            }
        }
        let has_passed = is_due(self.last_window_ends_at(), now)
            && self.since.spread.is_some_and(|(it, _)| it == group.target);
        let is_running = group.rows.iter().all(|(id, row)| {
            row.slot.is_none() && (!row.exit_fails || self.roster.is_available(*id))
        });
        let works = self.ready_since().is_some() && !self.local.fails_check;
        if self.attempted() != Some(group.target) || !works {
            return;
        }
        let has_ended = match group.stage {
            Stage::Proven | Stage::Promoted => has_passed && is_running,
            Stage::Unconfirmed => !self.is_workload_updating(),
            Stage::Canary | Stage::Repairing | Stage::Failed(_) => false,
        };
        let is_edit = group.target != group.stable;
        if !has_ended || (is_edit && group.lacks_leader(group.target, is_available)) {
            return;
        }
        // The member that has the evidence must also have passed the window.
        let evidence = group.evidence(group.target, is_available);
        let is_enough = evidence.is_some_and(Evidence::is_enough);
        let is_verified = evidence == self.evidence(group.target) && self.has_passed_window(now);
        if (is_enough && is_verified) || !is_edit {
            group.set_stable(group.target);
            group.begin();
        } else if !is_enough {
            group.mark_as_fallback(group.target);
            group.stage = Stage::Unconfirmed;
        }
    }

    /// Records this Pod's template if the stable revision works with it, and all members have that template.
    pub(super) fn record_stable_template(&self, group: &mut Group) {
        let (Some(hash), Some(workload)) = (self.config.template_hash, self.workload()) else {
            return;
        };
        let is_common = group
            .rows
            .values()
            .all(|row| row.template_hash == Some(hash));
        if !is_common || self.attempted() != Some(group.stable) || self.ready_since().is_none() {
            return;
        }
        // A Pod that has fallen back from a release's edit must not replace the template that an undo restores.
        let may_be_fallback =
            self.has_restarted || !self.is_first_attempt() || group.failure().is_some();
        if group.is_release && may_be_fallback && self.stable_template().is_none() {
            return;
        }
        let id = match (self.workload_update(), self.template) {
            (Some(_), Some(template)) => template,
            _ => workload.template,
        };
        let previous = group.stable_template.replace(StableTemplate { hash, id });
        group.is_release &= previous.is_some_and(|it| it.hash == hash);
    }

    /// Records the members' Pod template and Secrets if the stable revision works with them.
    pub(super) fn record_stable_context(&self, group: &mut Group) {
        let works = self.attempted() == Some(group.stable)
            && self.ready_since().is_some()
            && matches!(self.local.load, Load::Loaded | Load::Unconfirmed);
        if works && let Some(context) = group.context() {
            group.stable_context = Some(context);
        }
    }
}
