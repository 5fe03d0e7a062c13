//! Protects the group from a change to the Secrets or the watched files.
//!
//! Such a change is never rolled back, and the members cannot compare its content. They only count the Pods that work
//! before and after it. The first number is the group's *floor*.

use std::time::Duration;

use super::Member;
use super::slot::facts::SecretFloor;
use super::timer::is_due;
use crate::{Group, Local, SecretProgress, TemplateId, Update};

/// How long before or after the beginning of a rolling update a changed Secret belongs to its release.
/// The two watches can deliver the objects of one release in either order.
const SECRET_RELEASE_WINDOW: Duration = Duration::from_secs(10);

/// How long after that beginning a watched file belongs to the release. The kubelet usually updates a volume within 90
/// seconds.
const VOLUME_RELEASE_WINDOW: Duration = Duration::from_secs(120);

/// A rolling update that is about to replace this Pod.
///
/// A Secret of the update's release may be the reason why the update stalls, so the Pod must not load it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Replacement {
    /// The template of the new Pods.
    template: TemplateId,
    since: Duration,
    /// `Some` if the last change to the Secrets belongs to no release, and has not been loaded yet.
    renewal: Option<Renewal>,
}

/// A change to the Secrets that belongs to no release, such as a renewed certificate. If the update stalls, the Pod must
/// load it before the previous certificate expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Renewal {
    first_change: Duration,
    last_change: Duration,
    /// Whether the wait for the update is over.
    is_due: bool,
}

impl Member {
    /// Returns whether the workload's controller is about to replace this Pod.
    pub(super) fn is_being_replaced(&self) -> bool {
        self.workload_update() == Some(Update::Progressing) && !self.is_newest(self.template)
    }

    /// Returns whether a rolling update keeps this Pod from taking or using a slot for its Secrets.
    pub(super) fn update_holds_secrets(&self) -> bool {
        let Some(replacement) = self.replacement else {
            return false;
        };
        !replacement.renewal.is_some_and(|it| it.is_due)
    }

    /// Follows the rolling update that replaces this Pod.
    pub(super) fn track_replacement(&mut self, now: Duration) {
        let (Some(workload), true) = (self.workload(), self.is_being_replaced()) else {
            self.replacement = None;
            return;
        };
        let mut next = self.replacement.unwrap_or(Replacement {
            template: workload.template,
            since: now,
            renewal: None,
        });
        if next.template != workload.template {
            (next.template, next.since) = (workload.template, now);
            // The last change may turn out to be a part of this release.
            next.renewal
                .take_if(|it| now < it.last_change + SECRET_RELEASE_WINDOW);
        }
        if let Some(renewal) = &mut next.renewal {
            renewal.is_due = is_due(self.renewal_due_at(), now);
        }
        let is_loaded = self.local.secrets == SecretProgress::Settled;
        next.renewal.take_if(|it| it.is_due && is_loaded);
        self.replacement = Some(next);
    }

    /// Records whether a change to the Secrets is a [`Renewal`]. `next` is about to replace the last report.
    pub(super) fn track_renewal(&mut self, next: &Local, now: Duration) {
        let window = if next.secrets_id != self.local.secrets_id {
            SECRET_RELEASE_WINDOW
        } else if next.secret_changes != self.local.secret_changes {
            VOLUME_RELEASE_WINDOW
        } else {
            return;
        };
        let Some(replacement) = &mut self.replacement else {
            return;
        };
        // The service debounces the Secrets, but not the workload.
        let is_renewal = replacement.since + window + next.max_debounce <= now;
        replacement.renewal = is_renewal.then_some(Renewal {
            first_change: replacement.renewal.map_or(now, |it| it.first_change),
            last_change: now,
            is_due: false,
        });
    }

    /// Returns when a renewal has waited for `rollout-timeout`, and no release can follow its last change any more.
    pub(super) fn renewal_due_at(&self) -> Option<Duration> {
        let renewal = self.replacement?.renewal?;
        let timeout = renewal
            .first_change
            .checked_add(self.config.settings.timeout)?;
        Some(timeout.max(renewal.last_change + SECRET_RELEASE_WINDOW))
    }

    /// Returns whether fewer Pods work than before a member loaded a Secret.
    pub(super) fn is_below_floor(&self, group: &Group) -> bool {
        self.floor(group) == SecretFloor::Missed
    }

    /// Records how many Pods work when this member begins to load a Secret, and removes that number after a recovery.
    pub(super) fn update_floor(&self, group: &mut Group) {
        let own = group.rows.get(&self.config.id);
        let begins_to_load = own.is_some_and(|row| row.slot.is_some())
            && self
                .disruption
                .awaits_secret_slot(&self.facts_for_write(group));
        if begins_to_load {
            let working = group.working(self.roster.peers());
            group.secret_floor = group.secret_floor.max(Some(working));
        } else if !self.is_below_floor(group) && group.rows.values().all(|row| row.slot.is_none()) {
            group.secret_floor = None;
        }
    }
}
