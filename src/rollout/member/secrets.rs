//! Protects the group from a change to the Secrets or the watched files.
//!
//! Such a change is never rolled back, and the members cannot compare its content. They only count the Pods that work
//! before and after it. The first number is the group's *floor*.

use std::time::Duration;

use super::Member;
use super::timer::is_due;
use crate::{Group, Local, SecretProgress, TemplateId, Update};

/// How long after the beginning of a rolling update a changed Secret can still belong to its release.
/// The two watches can deliver the objects of one release in either order.
const SECRET_RELEASE_WINDOW: Duration = Duration::from_secs(10);

/// Replaces [`SECRET_RELEASE_WINDOW`] for a watched file. The kubelet usually updates a volume within 90 seconds.
const VOLUME_RELEASE_WINDOW: Duration = Duration::from_secs(120);

/// A rolling update that is about to replace this Pod.
///
/// A Secret of the update's release may be the reason why the update stalls, so the Pod must not load it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Replacement {
    /// The template of the new Pods.
    template: TemplateId,
    since: Duration,
    renewal: Renewal,
}

/// A change to the Secrets that arrived too late to belong to the release, such as a renewed certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Renewal {
    None,
    /// The update may still replace the Pod, or another release may follow the change.
    Waiting {
        since: Duration,
    },
    /// The update has stalled, so the Pod loads the change before the previous certificate expires.
    Due,
}

impl Member {
    /// Returns whether the workload's controller is about to replace this Pod.
    pub(super) fn is_being_replaced(&self) -> bool {
        self.workload_update() == Some(Update::Progressing) && !self.is_newest(self.template)
    }

    /// Returns whether a rolling update keeps this Pod from taking or using a slot for its Secrets.
    pub(super) fn update_holds_secrets(&self) -> bool {
        self.replacement
            .is_some_and(|it| it.renewal != Renewal::Due)
    }

    /// Follows the rolling update that replaces this Pod.
    pub(super) fn track_replacement(&mut self, now: Duration) {
        let (Some(workload), true) = (self.workload(), self.is_being_replaced()) else {
            self.replacement = None;
            return;
        };
        if self.replacement.map(|it| it.template) != Some(workload.template) {
            self.replacement = Some(Replacement {
                template: workload.template,
                since: now,
                renewal: Renewal::None,
            });
        }
        let has_waited = is_due(self.renewal_due_at(), now);
        if let Some(Replacement { renewal, .. }) = &mut self.replacement
            && (has_waited || *renewal == Renewal::Due)
        {
            *renewal = match self.local.secrets {
                SecretProgress::Settled => Renewal::None,
                SecretProgress::Waiting | SecretProgress::Loading => Renewal::Due,
            };
        }
    }

    /// Records a [`Renewal`]. `next` is about to replace the last report.
    pub(super) fn track_renewal(&mut self, next: &Local, now: Duration) {
        let window = if next.secrets_id != self.local.secrets_id {
            SECRET_RELEASE_WINDOW
        } else if next.secret_changes != self.local.secret_changes {
            VOLUME_RELEASE_WINDOW
        } else {
            return;
        };
        // The service debounces the Secrets, but not the workload.
        if let Some(replacement) = &mut self.replacement
            && replacement.renewal == Renewal::None
            && replacement.since + window + next.max_debounce <= now
        {
            replacement.renewal = Renewal::Waiting { since: now };
        }
    }

    /// Returns when a renewal stops waiting for the rolling update.
    pub(super) fn renewal_due_at(&self) -> Option<Duration> {
        match self.replacement?.renewal {
            Renewal::Waiting { since } => since.checked_add(self.config.settings.timeout),
            Renewal::None | Renewal::Due => None,
        }
    }

    /// Returns whether fewer Pods work than before a member loaded a Secret.
    pub(super) fn is_below_floor(&self, group: &Group) -> bool {
        group.is_below_floor(self.roster.peers(), self.desired_replicas())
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
