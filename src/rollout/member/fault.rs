//! Sets an edit aside if an error of this Pod, such as a full disk, keeps it from the program.
//!
//! Such a *fault* proves nothing about the edit. The member keeps its previous files, frees its slot and reports the
//! error in its row, so that the other members proceed. After a backoff, it takes an ordinary turn again.

use std::time::Duration;

use kubesup_settings::backoff::exponential;

use super::retry::RETRY_BACKOFF;
use super::timer::is_due;
use super::{ContainerHistory, Member};
use crate::{AttemptProgress, Cause, ConfigMapRevision, ConfigMapRevisionId};

/// The reason why the latest revision is not on this member's disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    pub revision: ConfigMapRevisionId,
    pub reason: String,
    pub retry_at: Duration,
    /// The [number](crate::AttemptSpec::number) of the last attempt that had the error.
    attempt: u64,
    /// The number of earlier attempts that had it.
    retries: u32,
}

impl Member {
    /// Returns the error of this Pod that keeps the latest revision from its program.
    pub fn fault(&self) -> Option<&str> {
        self.fault.as_ref().map(|fault| fault.reason.as_str())
    }

    /// Returns the error of the current attempt, if it is a fault.
    pub(super) fn current_fault(&self) -> Option<&str> {
        match self.progress()? {
            AttemptProgress::Error(Cause::Rejected, reason) if self.local.has_fault => Some(reason),
            _ => None,
        }
    }

    /// Records a new fault, and forgets one that is over.
    pub(super) fn track_fault(&mut self, now: Duration) {
        let (latest, written) = (self.latest(), self.written());
        self.fault
            .take_if(|it| latest != Some(it.revision) || written == Some(it.revision));
        let (Some(reason), Some(spec)) = (self.current_fault(), self.attempt_spec()) else {
            return;
        };
        let (revision, attempt) = (spec.config_maps.id(), spec.number);
        // The service itself repeats a first start and a return, which wait for no turn.
        let needs_turn =
            !self.is_alone() && self.history > ContainerHistory::New && !self.is_return(revision);
        if !needs_turn || self.fault.as_ref().is_some_and(|it| it.attempt == attempt) {
            return;
        }
        let retries = (self.fault.as_ref()).map_or(0, |it| it.retries.saturating_add(1));
        // Each attempt starts the group's last window again, so the backoff must outgrow that window.
        let settings = self.config.settings;
        let limit = settings.timeout.saturating_add(settings.stability_window);
        self.fault = Some(Fault {
            revision,
            reason: reason.to_owned(),
            retry_at: now.saturating_add(exponential(RETRY_BACKOFF, retries, limit)),
            attempt,
            retries,
        });
    }

    /// Returns the files that the program keeps, if the current attempt has ended in a fault.
    pub(super) fn revision_after_fault(&self) -> Option<&ConfigMapRevision> {
        if self.fault.as_ref()?.attempt != self.attempt_spec()?.number {
            return None;
        }
        self.local.written.as_ref()
    }

    /// Returns whether the member must not attempt the revision yet, because of a fault.
    pub(super) fn is_set_aside(&self, revision: ConfigMapRevisionId, now: Duration) -> bool {
        (self.fault.as_ref())
            .is_some_and(|it| it.revision == revision && !is_due(Some(it.retry_at), now))
    }
}
