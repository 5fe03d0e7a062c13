//! Keeps the revisions that a member can return to.
//!
//! The usual *fallback* is the member's *own copy*: its last stable revision, or the first that worked. A running
//! program prefers its *reloaded copy*, if it first worked only after it had reloaded that revision. Without either,
//! the fallback is the group's *stored copy* of the stable revision. A starting container also prefers that copy if its
//! Pod has missed the stable revision.

use std::time::Duration;

use super::{Attempt, ContainerHistory, Member};
use crate::advance::Pods;
use crate::{
    AttemptProgress, Cause, ConfigMapRevision, ConfigMapRevisionId, RolloutPhase, Scope, Stage,
};

/// The maximum number of edits that a member keeps while none becomes stable. At the limit, it forgets the oldest.
const MAX_EDITS: usize = 10;

/// The maximum size of the revisions that a member keeps from before its own copy. Only a reset needs them.
const MAX_PAST_BYTES: usize = 256 * 1024;

/// The revisions that have worked on this member.
#[derive(Debug)]
pub struct Copies {
    own: OwnCopy,
    /// The member first worked after it had reloaded this revision, which may have repaired its own copy. The running
    /// program returns to it instead, but a new program may be unable to start with it.
    reloaded: Option<ConfigMapRevision>,
    /// The edits since the stable revision that have worked here or have passed their canary, with the oldest first.
    edits: Vec<ConfigMapRevision>,
    /// The revisions that the group has had before the own copy, with the oldest first. They restore the group's
    /// [history](crate::history) after a reset.
    past: Vec<ConfigMapRevision>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum OwnCopy {
    /// The member has never worked. When it does, the last revision that it trusted becomes its copy.
    Missing { trusted: Option<ConfigMapRevision> },
    /// This container has not been healthy with a stable revision.
    Provisional(ConfigMapRevision),
    /// This container has been healthy, and has observed the revision as stable. A forged failure cannot replace it.
    Stable(ConfigMapRevision),
}

impl Copies {
    /// Starts with the own copy of the previous container.
    pub fn new(cached: Option<ConfigMapRevision>) -> Copies {
        Copies {
            own: cached.map_or(OwnCopy::Missing { trusted: None }, OwnCopy::Provisional),
            reloaded: None,
            edits: Vec::new(),
            past: Vec::new(),
        }
    }

    /// Returns whether the revision is the last that this container has observed as stable.
    pub fn is_stable(&self, revision: ConfigMapRevisionId) -> bool {
        matches!(&self.own, OwnCopy::Stable(own) if own.id() == revision)
    }

    pub fn edits(&self) -> &[ConfigMapRevision] {
        &self.edits
    }

    /// Returns the consecutive revisions that the member still has, with the oldest first.
    pub fn loaded(&self) -> impl Iterator<Item = &ConfigMapRevision> {
        self.past.iter().chain(self.own()).chain(&self.edits)
    }

    /// Replaces the revisions that precede the own copy, and forgets the oldest ones at the limits.
    pub fn set_past(&mut self, mut past: Vec<ConfigMapRevision>) {
        let mut size = 0;
        let newest = past.iter().rev().take(MAX_EDITS).take_while(|it| {
            size += it.size();
            size <= MAX_PAST_BYTES
        });
        let excess = past.len() - newest.count();
        self.past = past.split_off(excess);
    }

    pub fn reloaded(&self) -> Option<&ConfigMapRevision> {
        self.reloaded.as_ref()
    }

    pub fn own(&self) -> Option<&ConfigMapRevision> {
        match &self.own {
            OwnCopy::Missing { .. } => None,
            OwnCopy::Provisional(own) | OwnCopy::Stable(own) => Some(own),
        }
    }
}

impl Member {
    /// Returns the revision that replaces a failed revision.
    pub(super) fn fallback(&self, failed: ConfigMapRevisionId) -> Option<&ConfigMapRevision> {
        match (self.copies.reloaded(), &self.copies.own) {
            (Some(reloaded), _) if reloaded.id() != failed => Some(reloaded),
            (_, OwnCopy::Stable(own)) => Some(own),
            (_, OwnCopy::Provisional(own)) if own.id() != failed && !self.is_outdated(own.id()) => {
                Some(own)
            }
            _ => self.client.stored()?.as_ref().ok(),
        }
    }

    /// Returns whether a starting container must use the stored copy instead, because its Pod has missed the stable
    /// revision. That revision may have revoked access.
    fn is_outdated(&self, own: ConfigMapRevisionId) -> bool {
        self.history == ContainerHistory::New
            && self.stable_template().is_some()
            && self.usable_group().is_some_and(|group| {
                group.stored_size.is_some() && own != group.stable && !group.is_later_edit(own)
            })
    }

    /// Returns whether the revision is the own copy or the reloaded copy.
    pub(super) fn has_copy_of(&self, revision: ConfigMapRevisionId) -> bool {
        let mut copies = self.own_copy().into_iter().chain(self.copies.reloaded());
        copies.any(|copy| copy.id() == revision)
    }

    /// Returns whether this member can roll back, and the own copy is another revision.
    pub(super) fn can_return_from(&self, revision: ConfigMapRevisionId) -> bool {
        match self.config.scope {
            Scope::Alone {
                rollback: false, ..
            } => false,
            _ => self.own_copy().is_some_and(|own| own.id() != revision),
        }
    }

    /// Returns whether the stored copy works with this Pod's template, and no leader has worked with the revision.
    fn prefers_stored_copy(&self, revision: ConfigMapRevisionId) -> bool {
        self.stable_template().is_some()
            && self.usable_group().is_some_and(|group| {
                group.stored_size.is_some()
                    && group.lacks_leader(revision, |id| self.roster.is_available(id))
            })
    }

    /// Keeps the attempted edit for the [history](crate::history) once it has worked, and forgets a failed edit.
    ///
    /// A proven edit counts too. The next edit can replace it after it has reached every member except this one.
    fn track_edits(&mut self, attempted: Option<&ConfigMapRevision>) {
        let mut edits = std::mem::take(&mut self.copies.edits);
        let has_worked = !self.is_alone() && self.state.attempt().is_some_and(Attempt::has_worked);
        // An edit that is still running must not move behind a later proven edit.
        let loaded = attempted.filter(|edit| {
            has_worked && (self.latest() == Some(edit.id()) || !edits.contains(edit))
        });
        // A promoted edit may have worked on no member, and would block every replay.
        let group = (self.group()).filter(|it| it.stage == Stage::Proven && it.target != it.stable);
        let proven = (self.local.latest.as_ref())
            .filter(|edit| group.is_some_and(|it| it.target == edit.id()));
        for edit in loaded.into_iter().chain(proven) {
            edits.retain(|it| it.id() != edit.id());
            edits.push(edit.clone());
        }
        edits.retain(|it| !self.has_failed(it.id()));
        self.copies.edits = edits.split_off(edits.len().saturating_sub(MAX_EDITS));
    }

    /// Keeps the revisions that precede the stable revision, which is about to become the own copy.
    fn track_past(&mut self) {
        let (Some(group), Some(own)) = (self.group(), self.own_copy()) else {
            return;
        };
        let is_needed = group.starts.proven() != Some(group.stable);
        if is_needed && own.id() == group.stable {
            return;
        }
        // A revision that this member has missed may have revoked access.
        let has_no_gap = group.previous.is_some_and(|(it, _)| it == own.id());
        let mut past = Vec::new();
        if is_needed && has_no_gap {
            past.extend(self.copies.past.iter().chain([own]).cloned());
            let edits = self.copies.edits.iter();
            past.extend(edits.take_while(|it| it.id() != group.stable).cloned());
        }
        self.copies.set_past(past);
    }

    /// Keeps the attempted revision if it is stable, or is the first that works.
    pub(super) fn track_copies(&mut self, now: Duration) {
        let Some(attempted) = self.attempt_spec().map(|it| it.config_maps.clone()) else {
            return;
        };
        let revision = attempted.id();
        let is_stable = match self.config.scope {
            Scope::Group => self.group().is_some_and(|it| it.stable == revision),
            Scope::Alone { .. } => self.progress() == Some(&AttemptProgress::Verified),
        };
        if is_stable {
            self.track_past();
            self.copies.reloaded = None;
            let awaits_turn = self.own_copy() == Some(&attempted)
                && (self.group()).is_some_and(|it| it.phase() == RolloutPhase::Progressing);
            if !awaits_turn {
                self.copies.edits.clear();
            }
            self.track_edits(None);
            self.copies.own = match self.history {
                ContainerHistory::New => OwnCopy::Provisional(attempted),
                _ => OwnCopy::Stable(attempted),
            };
            return;
        }
        self.track_edits(Some(&attempted));

        // The program may have ignored the reloaded copy. Any error suggests that, except bad health after it worked.
        let is_doubtful = match self.symptom(now) {
            Some((Cause::Health, _)) => !self.state.attempt().is_some_and(Attempt::has_worked),
            symptom => symptom.is_some(),
        };
        if is_doubtful {
            self.copies.reloaded.take_if(|it| *it == attempted);
        }

        // A member that is alone also trusts an unconfirmed reload, so it waits for the result.
        let (is_trusted, is_decided) = match self.config.scope {
            Scope::Group => (
                self.local.started_with == Some(revision) && self.cause() != Some(Cause::Exit),
                !self.prefers_stored_copy(revision),
            ),
            Scope::Alone { .. } => (
                self.ready_since().is_some() || self.local.applied == Some(revision),
                self.progress()
                    .is_some_and(|it| *it != AttemptProgress::Pending),
            ),
        };
        let works = is_decided && !self.is_down();
        if let OwnCopy::Missing { trusted } = &mut self.copies.own {
            if is_trusted {
                *trusted = Some(attempted.clone());
            }
            if works {
                let own = trusted.take().unwrap_or_else(|| attempted.clone());
                if own != attempted && self.state.attempt().is_some_and(Attempt::has_worked) {
                    self.copies.reloaded = Some(attempted);
                }
                self.copies.own = OwnCopy::Provisional(own);
            }
        }
    }
}
