//! Tracks what the program has confirmed of its ConfigMaps, Secrets and watched files.

use std::sync::Arc;

use kubesup_lifecycle::Files;
use kubesup_rollout::{ConfigMapRevisionId, SecretsId};

use super::updater::DiskUpdate;

/// The Secrets and the watched files of an update. Neither has a canary or a rollback, so the same rules apply to both.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SecretInputs {
    secrets: SecretsId,
    watched: Arc<Files>,
}

impl SecretInputs {
    pub(super) fn of(update: &DiskUpdate) -> SecretInputs {
        SecretInputs {
            secrets: update.revision.secrets,
            watched: Arc::clone(&update.cluster_state.watched),
        }
    }
}

/// The confirmed loads of this container.
#[derive(Debug, Default)]
pub(super) struct Loads {
    /// The last ConfigMaps that the program started with, or of which it confirmed the reload of all files.
    pub(super) applied: Option<ConfigMapRevisionId>,
    /// The last Secrets and watched files that [were tested](Loads::has_tested_secrets).
    pub(super) secrets: Option<SecretInputs>,
    /// Whether kubesup has requested the reload of a Secret or a watched file since the program started.
    pub(super) has_reloaded_secrets: bool,
    /// Whether a Secret or a watched file has changed the files on disk since they last passed the check.
    pub(super) has_unchecked_secrets: bool,
}

impl Loads {
    /// Returns whether the program has started with its Secrets, or they have passed a check and a confirmed reload.
    ///
    /// A Secret needs the check too, because a new Pod has no older Secret to fall back to.
    pub(super) fn has_tested_secrets(&self, is_confirmed: bool) -> bool {
        !self.has_reloaded_secrets || (is_confirmed && !self.has_unchecked_secrets)
    }
}
