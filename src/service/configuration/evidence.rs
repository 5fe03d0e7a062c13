//! Tracks the steps that the ConfigMaps and the Secrets have passed, from which their evidence follows.

use kubesup_rollout::{ConfigMapRevisionId, SecretsId, TestResults};

/// The last revision that has passed each step in this container.
#[derive(Debug, Default)]
pub(super) struct PassedSteps {
    /// The `install` hook ran with it, or the Pod's first start had no such hook.
    pub(super) installed: Option<ConfigMapRevisionId>,
    /// The program started with it.
    pub(super) started: Option<ConfigMapRevisionId>,
    /// It passed the check, and was written.
    pub(super) checked: Option<ConfigMapRevisionId>,
    /// The program started with it, or confirmed the reload of all its files.
    pub(super) applied: Option<ConfigMapRevisionId>,
    /// Startup reads the same files with it as with an earlier revision that had enough evidence.
    equivalent: Option<ConfigMapRevisionId>,
    /// The last Secrets that had enough evidence.
    pub(super) secrets: Option<SecretsId>,
    /// Whether kubesup has requested the reload of a Secret since the program started.
    pub(super) has_reloaded_secrets: bool,
    /// Whether a Secret has changed the files on disk since they last passed the check.
    pub(super) has_unchecked_secrets: bool,
}

/// A write that replaces one revision with another.
#[derive(Debug, Clone, Copy)]
pub(super) struct Edit {
    pub(super) from: ConfigMapRevisionId,
    pub(super) to: ConfigMapRevisionId,
    /// Whether the write changes the environment, or a file that each start reads.
    pub(super) changes_start: bool,
    /// Whether the write changes the `install` hook or its files.
    pub(super) changes_install: bool,
}

impl PassedSteps {
    /// Returns the results of a revision of the ConfigMaps.
    pub(super) fn results(&self, revision: ConfigMapRevisionId) -> TestResults {
        let has = |step| step == Some(revision);
        TestResults {
            needs_install: !has(self.installed),
            has_started: has(self.started),
            is_checked: has(self.checked),
            is_confirmed: has(self.applied),
            is_equivalent: has(self.equivalent),
            ..TestResults::default()
        }
    }

    /// Returns the results of the Secrets that the program has loaded.
    pub(super) fn secret_results(&self, is_confirmed: bool) -> TestResults {
        TestResults {
            is_checked: !self.has_unchecked_secrets,
            is_confirmed,
            is_equivalent: !self.has_reloaded_secrets,
            ..TestResults::default()
        }
    }

    /// Gives the new revision each result that the edit cannot affect. `stable` is the group's stable revision.
    pub(super) fn carry_over(&mut self, edit: Edit, stable: Option<ConfigMapRevisionId>) {
        let was_enough =
            stable == Some(edit.from) || self.results(edit.from).evidence().is_enough();
        let (from, to) = (Some(edit.from), Some(edit.to));
        if !edit.changes_install && (was_enough || self.installed == from) {
            self.installed = to;
        }
        if edit.changes_start {
            return;
        }
        for step in [&mut self.checked, &mut self.applied] {
            if *step == from {
                *step = to;
            }
        }
        if was_enough && !edit.changes_install {
            self.equivalent = to;
        }
    }
}
