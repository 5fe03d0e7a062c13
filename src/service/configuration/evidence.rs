//! Decides whether a member has evidence that a new Pod can start with a revision of the ConfigMaps.

use kubesup_rollout::{ConfigMapRevisionId, Evidence, SecretsId};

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
    /// The last Secrets that the program started with, that passed a check and a confirmed reload, or that needed no
    /// reload.
    pub(super) secrets: Option<SecretsId>,
    /// Whether kubesup has requested the reload of a Secret since the program started.
    pub(super) has_reloaded_secrets: bool,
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
    /// Decides what counts as evidence. The member adds that the program must then stay healthy.
    pub(super) fn evidence(&self, revision: ConfigMapRevisionId) -> Evidence {
        let has = |step| step == Some(revision);
        match (has(self.checked), has(self.applied)) {
            _ if has(self.installed) && has(self.started) => Evidence::Tested,
            _ if has(self.equivalent) => Evidence::Unneeded,
            _ if !has(self.installed) => Evidence::NoInstall,
            (true, true) => Evidence::Tested,
            (true, false) => Evidence::NoReload,
            (false, true) => Evidence::NoCheck,
            (false, false) => Evidence::NoCheckOrReload,
        }
    }

    /// Gives the new revision each result that the edit cannot affect. `stable` is the group's stable revision.
    pub(super) fn carry_over(&mut self, edit: Edit, stable: Option<ConfigMapRevisionId>) {
        let was_enough = stable == Some(edit.from) || self.evidence(edit.from).is_enough();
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
