//! Records whether a new program can start with the stable revision.
//!
//! A revision becomes stable if the running programs work with it. A reload can ignore a setting that prevents a start,
//! so only a start shows that new Pods work too.
//!
//! After a failed start, the canary of each edit restarts as a test. With one replica, that test is an outage. A revert
//! to the last revision that has started needs no test. An edit that fails the test still reaches every Pod, because its
//! reload works, and the group keeps reporting the failure. A restart can also succeed only because an earlier program
//! has left a file behind. A new Pod then falls back, and the group reports the failure again.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Cause, ConfigMapRevisionId, Failure};

/// The result of a member's start with a revision.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum StartResult {
    /// The program has passed a health check.
    Healthy,
    /// The program has also run for a stability window.
    Lasted,
    /// The same, but the Pod had run a program before, whose files a new Pod lacks.
    LastedAfterRestart,
    /// The program could not start, although it then started with an older revision.
    Failed(Failure),
}

/// A group's knowledge about the starts of its programs.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Starts {
    /// The *started* revision: the last stable revision with which a start has [lasted](StartResult::Lasted).
    pub last: Option<ConfigMapRevisionId>,
    /// Whether only [restarts](StartResult::LastedAfterRestart) have lasted with the started revision.
    is_last_restart: bool,
    /// Whether the history has no room for the started revision.
    pub is_last_discarded: bool,
    /// A stable revision whose start has failed, unless a program has started with it or with a later one since.
    pub failure: Option<(ConfigMapRevisionId, Failure)>,
    /// How long the program needed to start with an older revision, after the last failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fallback_time: Option<Duration>,
    /// The last revision in `failure`, until a program starts with it. It can return as an edit.
    suspect: Option<ConfigMapRevisionId>,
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

    /// Returns the knowledge of a new group, whose first member has only reloaded the stable revision.
    pub(crate) fn after_reset(failure: Option<(ConfigMapRevisionId, Failure)>) -> Starts {
        Starts {
            suspect: failure.as_ref().map(|(revision, _)| *revision),
            failure,
            ..Starts::default()
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Starts::default()
    }

    /// Returns the started revision if a new Pod has started with it. No Pod then needs an older revision.
    pub(crate) fn proven(&self) -> Option<ConfigMapRevisionId> {
        if self.is_last_restart {
            None
        } else {
            self.last
        }
    }

    /// Records a result for the stable revision.
    pub(crate) fn record_stable(&mut self, revision: ConfigMapRevisionId, result: &StartResult) {
        let is_proven = self.proven() == Some(revision);
        if let StartResult::Failed(failure) = result {
            let is_known = self.failure.as_ref().is_some_and(|it| it.0 == revision);
            if !is_known && !is_proven {
                (self.failure, self.suspect) = (Some((revision, failure.clone())), Some(revision));
                self.last.take_if(|it| *it == revision);
            }
            return;
        }
        self.failure = None;
        self.suspect.take_if(|it| *it == revision);
        if *result != StartResult::Healthy && !is_proven {
            (self.last, self.is_last_discarded) = (Some(revision), false);
            self.is_last_restart = *result == StartResult::LastedAfterRestart;
        }
    }

    /// Records a result for a target that is not stable yet.
    pub(crate) fn record_edit(&mut self, revision: ConfigMapRevisionId, result: &StartResult) {
        let counts = match result {
            StartResult::Lasted => true,
            StartResult::LastedAfterRestart => self.edit != Some((revision, StartResult::Lasted)),
            StartResult::Healthy => false,
            StartResult::Failed(_) => !self.has_result_for(revision),
        };
        if counts {
            self.edit = Some((revision, result.clone()));
        }
    }

    /// Returns how long a successful start takes, if a program has run with this revision and never become healthy.
    pub(crate) fn time_if_hanging(&self, revision: ConfigMapRevisionId) -> Option<Duration> {
        let (failed, failure) = self.failure.as_ref()?;
        if *failed == revision && failure.cause == Cause::Health {
            self.fallback_time
        } else {
            None
        }
    }

    fn has_result_for(&self, edit: ConfigMapRevisionId) -> bool {
        self.edit.as_ref().is_some_and(|it| it.0 == edit)
    }

    /// Records that another revision has become stable.
    pub(crate) fn set_stable(&mut self, revision: ConfigMapRevisionId) {
        if self.last == Some(revision) {
            (self.failure, self.is_last_discarded) = (None, false);
        }
        if let Some((_, result)) = self.edit.take_if(|it| it.0 == revision) {
            self.record_stable(revision, &result);
        }
    }

    /// Returns whether a start has failed with this edit or with the stable revision, and none has lasted with the edit.
    pub(crate) fn is_doubtful(&self, edit: ConfigMapRevisionId) -> bool {
        (self.failure.is_some() || self.suspect == Some(edit)) && self.last != Some(edit)
    }

    /// Returns whether the canary must restart with this edit, because only a start shows that it fixes the failure.
    pub(crate) fn needs_test(&self, edit: ConfigMapRevisionId) -> bool {
        self.is_doubtful(edit) && !self.has_result_for(edit)
    }
}
