//! Derives the parts of a member's row that describe its Secrets and its role.

use std::time::Duration;

use super::Member;
use super::peer_view::PeerView;
use super::timer::is_due;
use crate::summary::FAILED_PROMOTIONS;
use crate::{
    AttemptProgress, Cause, ConfigMapRevisionId, Event, Group, Load, Local, Outcome, Promotion,
    Rejection, Role, Row, SecretsId, StartResult,
};

fn has_same_load(a: Row, b: Row) -> bool {
    (a.load, a.secrets) == (b.load, b.secrets)
}

impl Member {
    /// Reports a container that has just become healthy, if it had to use an older revision.
    pub(super) fn report_fallback(&mut self) -> Option<Event> {
        let (latest, used) = (self.latest()?, self.attempted()?);
        if self.is_alone() || used == latest {
            return None;
        }
        if !self.has_failed(latest) {
            if self.failed_start != Some(latest) {
                return None;
            }
            // During an outage, the start fails with any revision.
            if self.peer_view().is_some_and(PeerView::has_available_pod) {
                let failure = self.own_failure(Cause::Exit, "the program could not start");
                self.unreported_start = Some((latest, StartResult::Failed(failure)));
            }
        }
        Some(Event::Fallback { latest, used })
    }

    /// Returns the load of the next row, which has this outcome. `old` is this member's row in the state.
    pub(super) fn load(&self, outcome: Outcome, old: Option<Row>) -> Load {
        match (outcome, old) {
            (Outcome::Broken, Some(old)) if old.outcome != Outcome::Broken => {
                Load::Rejected(old.revision)
            }
            // A newer Secret may be the fix, and the outcome changes only when the program is healthy again.
            (Outcome::Broken, Some(old)) if old.secrets == self.local.secrets_id => {
                match (old.load, self.cause(), self.attempted()) {
                    // A later edit of the ConfigMaps has not helped.
                    (Load::Rejected(_), Some(_), Some(attempted)) => Load::Rejected(attempted),
                    _ => old.load,
                }
            }
            _ if let Some(fault) = &self.fault => Load::Rejected(fault.revision),
            // The reload of a program that is down fails with any files.
            _ if self.cause() == Some(Cause::Reload) && self.is_down() => Load::Pending,
            _ => self.local.load,
        }
    }

    /// Records the reason if this member's rejection has begun, or if the group has no other reason. A reason that
    /// only changes with the endpoints causes no write.
    pub(super) fn record_rejection(&self, group: &mut Group) {
        let is_rejected = |row: &Row| matches!(row.load, Load::Rejected(_));
        group
            .rejection
            .take_if(|(pod, _)| !group.rows.get(pod).is_some_and(is_rejected));
        let Some(row) = group.rows.get(&self.config.id) else {
            return;
        };
        let is_known = self.row().is_some_and(|old| has_same_load(*old, *row));
        if is_known && group.rejection.is_some() {
            return;
        }
        if let Some(rejection) = self.rejection_of(*row, None) {
            group.rejection = Some((self.config.id, rejection));
        }
    }

    /// Returns the reason if this row has [`Load::Rejected`]. `old` is a previous row with its reason, which is kept
    /// while it applies.
    pub(super) fn rejection_of(
        &self,
        row: Row,
        old: Option<(Row, Option<&Rejection>)>,
    ) -> Option<Rejection> {
        if !matches!(row.load, Load::Rejected(_)) {
            return None;
        }
        if let Some((old, Some(rejection))) = old
            && has_same_load(old, row)
        {
            return Some(rejection.clone());
        }
        let (reason, is_final) = match (&self.fault, &self.local.rejection) {
            (Some(fault), _) if row.outcome != Outcome::Broken => (fault.reason.clone(), true),
            (_, Some(rejection)) => (rejection.reason.clone(), rejection.is_final),
            (_, None) => (self.harm(), true),
        };
        let reason = super::fail::shorten(&reason);
        Some(Rejection { reason, is_final })
    }

    /// Records this member's warnings about the target. Members can disagree, so each replaces the warnings of another
    /// member only together with a change of its own row.
    pub(super) fn record_warnings(&self, group: &mut Group) {
        let row = group.rows.get(&self.config.id);
        let is_current =
            row.is_some() && self.written() == Some(group.target) && !self.is_being_replaced();
        if is_current && (group.warnings.is_empty() || row != self.row()) {
            let warnings = self.local.warnings.iter();
            group.warnings = warnings.map(|it| super::fail::shorten(it)).collect();
        }
    }

    /// Returns the setting because of which this member's program needs a restart for the revision.
    pub(super) fn startup_change(&self, revision: ConfigMapRevisionId) -> Option<String> {
        let (edit, setting) = self.local.startup_change.as_ref()?;
        (*edit == revision).then(|| super::fail::shorten(setting))
    }

    /// Records why the target needs a restart, unless another member has done so.
    pub(super) fn record_startup_change(&self, group: &mut Group) {
        if group.startup_change.is_none() {
            group.startup_change = self.startup_change(group.target);
        }
    }

    /// Describes a program that a Secret or a watched file has broken.
    fn harm(&self) -> String {
        let symptom = match self.progress() {
            Some(AttemptProgress::Error(_, reason)) => reason,
            _ => "the program stopped working",
        };
        let secrets = self
            .local
            .secret_names
            .iter()
            .map(|name| format!("Secret {name}"));
        let suspects: Vec<_> = secrets.chain(["a watched file".to_owned()]).collect();
        format!("after a change to {}, {symptom}", suspects.join(" or "))
    }

    /// Records the names of this member's Secrets, unless another member still uses the recorded names.
    pub(super) fn record_secret_names(&self, group: &mut Group) {
        if *group.secrets == *self.local.secret_names || !group.rows.contains_key(&self.config.id) {
            return;
        }
        let recorded = SecretsId::of(&group.secrets, []);
        if !group
            .rows
            .values()
            .any(|row| row.secrets.has_same_names(recorded))
        {
            group.secrets = self.local.secret_names.to_vec();
        }
    }

    /// Returns the role of the next row. A failure counts only while it explains why the group has no leader.
    pub(super) fn role(&self, revision: ConfigMapRevisionId, now: Duration) -> Option<Role> {
        let has_led = self.attempted() == Some(revision) && self.has_led_for_window(now);
        Some(match self.local.promotion? {
            Promotion::Promoted if has_led && !self.local.fails_check => Role::VerifiedLeader,
            _ if self.has_failed_promotion => Role::FailedLeader,
            _ => Role::Follower,
        })
    }

    /// Returns whether the program has led with the attempted revision for a stability window.
    pub(super) fn has_led_for_window(&self, now: Duration) -> bool {
        is_due(self.leader_verified_at(), now)
    }

    pub(super) fn leader_verified_at(&self) -> Option<Duration> {
        let window = self.config.settings.stability_window;
        self.since.promoted?.checked_add(window)
    }

    /// Follows the result of each promotion. `next` is about to replace the last report.
    pub(super) fn track_promotion(&mut self, next: &Local, now: Duration) {
        let is_edited =
            next.latest != self.local.latest || next.secret_changes != self.local.secret_changes;
        if is_edited {
            self.has_failed_promotion = false;
        } else if next.promotion == Some(Promotion::Failed)
            && next.promotion != self.local.promotion
        {
            // The crash of a working leader is an ordinary failover, and a change that is waiting may be the fix.
            let has_led = self.has_led_for_window(now)
                || self
                    .row()
                    .is_some_and(|row| row.role == Some(Role::VerifiedLeader));
            self.has_failed_promotion = !has_led && self.written() == self.latest();
        }
    }

    /// Returns whether this and another member have failed a promotion with the attempted revision. Their programs can
    /// be healthy again as followers, so no other error may remain.
    pub(super) fn cannot_lead(&self) -> bool {
        let rows = self.group().into_iter().flat_map(|it| it.rows.values());
        let failed = rows.filter(|row| {
            row.role == Some(Role::FailedLeader) && Some(row.revision) == self.attempted()
        });
        self.has_failed_promotion && failed.count() >= FAILED_PROMOTIONS
    }
}
