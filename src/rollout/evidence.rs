//! Decides whether a member has evidence that a new Pod can start with a change.

use serde::{Deserialize, Serialize};

/// The results of a change to the ConfigMaps or the Secrets on one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub struct TestResults {
    /// The change affects the `install` hook, which has not run with it.
    pub needs_install: bool,
    /// The program started with the change.
    pub has_started: bool,
    /// The change passed the check.
    pub is_checked: bool,
    /// The program confirmed the reload of all its files.
    pub is_confirmed: bool,
    /// The change leaves nothing to test.
    pub is_equivalent: bool,
    /// The program of this Pod could not start with the change.
    pub has_failed_start: bool,
    /// The change restores the previous stable revision, with the same Pod template and Secrets.
    pub is_revert: bool,
}

impl TestResults {
    /// Returns the evidence, which no other function decides. The program must then also stay healthy.
    pub fn evidence(self) -> Evidence {
        let is_tested = self.has_started || (self.is_checked && self.is_confirmed);
        // A reload that changed nothing on this member must not outrank the result of a member with other files.
        if is_tested && !self.needs_install && (self.has_started || !self.is_equivalent) {
            Evidence::Tested
        } else if self.is_equivalent {
            Evidence::Unneeded
        } else if self.has_failed_start {
            Evidence::FailedStart
        } else if self.is_revert {
            Evidence::Unneeded
        } else if self.needs_install {
            Evidence::NoInstall
        } else if self.is_checked {
            Evidence::NoReload
        } else if self.is_confirmed {
            Evidence::NoCheck
        } else {
            Evidence::NoCheckOrReload
        }
    }
}

/// A member's evidence that a new Pod can start with a revision. The greatest value decides for the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Evidence {
    /// On this member, startup reads the same files as with a revision that had enough evidence.
    Unneeded,
    /// The program confirmed the reload, but no check has passed.
    NoCheck,
    /// A check has passed, but the program has not confirmed a reload.
    NoReload,
    /// The files were only written or signaled.
    NoCheckOrReload,
    /// The `install` hook has not run with the revision.
    NoInstall,
    /// The program of this Pod could not start with the revision.
    FailedStart,
    /// The program started with the revision, or the revision passed a check and a confirmed reload.
    Tested,
}

impl Evidence {
    /// Returns whether the revision may become stable.
    pub fn is_enough(self) -> bool {
        matches!(self, Evidence::Unneeded | Evidence::Tested)
    }
}
