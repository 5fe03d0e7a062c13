//! Records whether a new program can start with the stable revision.
//!
//! A revision becomes stable if the running programs work with it. A reload can ignore a setting that prevents a start,
//! so only a start shows that new Pods work too.

use serde::{Deserialize, Serialize};

use crate::{ConfigMapRevisionId, Failure};

/// The result of a member's start with a revision.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum StartResult {
    /// The program has passed a health check.
    Healthy,
    /// The program has also run for a stability window.
    Lasted,
    /// The program could not start, although it then started with an older revision.
    Failed(Failure),
}

/// A group's knowledge about the starts of its programs.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Starts {
    /// The *started* revision: the last stable revision with which a start has [lasted](StartResult::Lasted).
    pub last: Option<ConfigMapRevisionId>,
    /// Whether the history has no room for the started revision.
    pub is_last_discarded: bool,
    /// A stable revision whose start has failed, unless a program has started with it or with a later one since.
    pub failure: Option<(ConfigMapRevisionId, Failure)>,
    /// The result for a target, which counts when that target becomes stable.
    edit: Option<(ConfigMapRevisionId, StartResult)>,
}

impl Starts {
    /// Returns the knowledge of a new group, whose first member has started with this revision.
    pub fn new(revision: ConfigMapRevisionId) -> Starts {
        Starts {
            last: Some(revision),
            ..Starts::default()
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Starts::default()
    }

    /// Records a result for the stable revision.
    pub(crate) fn record_stable(&mut self, revision: ConfigMapRevisionId, result: &StartResult) {
        let is_known = self.failure.as_ref().is_some_and(|it| it.0 == revision);
        match result {
            StartResult::Lasted => {
                (self.last, self.is_last_discarded) = (Some(revision), false);
                self.failure = None;
            }
            StartResult::Healthy => self.failure = None,
            StartResult::Failed(_) if is_known || self.last == Some(revision) => {}
            StartResult::Failed(failure) => self.failure = Some((revision, failure.clone())),
        }
    }

    /// Records a result for a target that is not stable yet.
    pub(crate) fn record_edit(&mut self, revision: ConfigMapRevisionId, result: &StartResult) {
        let counts = match result {
            StartResult::Lasted => true,
            StartResult::Healthy => false,
            StartResult::Failed(_) => !self.has_result_for(revision),
        };
        if counts {
            self.edit = Some((revision, result.clone()));
        }
    }

    fn has_result_for(&self, edit: ConfigMapRevisionId) -> bool {
        self.edit.as_ref().is_some_and(|it| it.0 == edit)
    }

    /// Records that another revision has become stable.
    pub(crate) fn set_stable(&mut self, revision: ConfigMapRevisionId) {
        if self.last == Some(revision) {
            self.record_stable(revision, &StartResult::Lasted);
        }
        if let Some((_, result)) = self.edit.take_if(|it| it.0 == revision) {
            self.record_stable(revision, &result);
        }
    }

    /// Returns whether the canary must restart with this edit, because only a start shows that it fixes the failure.
    pub(crate) fn needs_test(&self, edit: ConfigMapRevisionId) -> bool {
        self.failure.is_some() && self.last != Some(edit) && !self.has_result_for(edit)
    }
}
