//! Keeps changed Secrets and watched files from the program until the rollout admits them, and reports the result.

use std::time::Duration;

use kubesup_lifecycle::status::Condition;
use kubesup_lifecycle::status::Phase;
use kubesup_rollout::{Load, Rejection, SecretProgress};
use kubesup_settings::{private, truncate};

use super::Configuration;
use super::loads::SecretInputs;
use super::message::{Facts, Output};
use super::verifier::{Report, UNCONFIRMED_RELOAD_DELAY};
use crate::error::{LoadError, RevisionError};

/// The progress of a change that the rollout has admitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Admission {
    #[default]
    Finished,
    /// The program has not loaded the change yet.
    Loading,
    /// The program has loaded the change by this time, and has yet to pass a health check.
    Checking(Duration),
}

impl Configuration {
    /// Returns the progress of a change to the Secrets or the watched files, and the number of such changes so far.
    pub(crate) fn secrets(&self) -> (SecretProgress, u64) {
        let progress = if self.revisions.holds_secrets() || self.intake.holds_watched() {
            SecretProgress::Waiting
        } else if self.admission == Admission::Finished {
            SecretProgress::Settled
        } else {
            SecretProgress::Loading
        };
        (progress, self.secret_changes)
    }

    /// Returns the result with the latest Secrets, the watched files and the cluster state, and the error of a
    /// rejection. `report` is the progress of the attempted ConfigMaps.
    pub(crate) fn load(
        &self,
        report: Option<&Report>,
        facts: &Facts<'_>,
    ) -> (Load, Option<Rejection>) {
        let (Some(latest), Some(loaded), Some(attempt), SecretProgress::Settled) = (
            self.revisions.latest(),
            &self.loaded,
            self.revisions.attempt(),
            self.secrets().0,
        ) else {
            return (Load::Pending, None);
        };
        let rejected = |reason: &str, is_final| {
            let reason = private::omit(reason);
            let rejection = Rejection { reason, is_final };
            (Load::Rejected(attempt.config_maps.id()), Some(rejection))
        };
        if let Some(cause) = self.rejection(report) {
            let parts = loaded.revision.changes(latest);
            let secrets = parts.iter().filter(|part| part.is_secret());
            let names = secrets.map(|part| latest.inputs.sources.name(part));
            let error = LoadError {
                secrets: names.collect(),
                binds: self.updater.unwritten_binds().unwrap_or_default(),
                is_leader: facts.leadership.leader_term().is_some(),
                cause,
            };
            return rejected(&error.to_string(), !error.secrets.is_empty());
        }
        if let Some(reason) = self.startup.blocking_bind(self.settings(), facts) {
            return rejected(&format!("a new Pod cannot start: {reason}"), false);
        }
        // An edit that is not on disk yet restores the files.
        if self.has_attempted_files() && !self.drifted().is_empty() {
            let paths = truncate::list(self.drifted().iter().cloned(), 3);
            let reason = format!(
                "another process has changed {paths}; replace the Pod, or move that change from the entrypoint or the \
                 program to the ConfigMap"
            );
            return rejected(&reason, true);
        }
        // The row's outcome already shows the restart for an edit.
        let restarts_for_state = facts.program.wants_restart()
            && self
                .written()
                .is_some_and(|it| it.has_same_content(&loaded.revision));
        let load = if loaded.revision.secrets != latest.secrets || restarts_for_state {
            Load::Pending
        } else if self.loads.secrets == Some(SecretInputs::of(loaded)) {
            Load::Loaded
        } else {
            Load::Unconfirmed
        };
        (load, None)
    }

    /// Returns the error that keeps a change from the program, with the attempted ConfigMaps.
    fn rejection(&self, report: Option<&Report>) -> Option<RevisionError> {
        match report {
            Some(Report::Error(
                error @ (RevisionError::Rejected(_) | RevisionError::Reload(_)),
            )) => Some(error.clone()),
            // The attempted ConfigMaps may be the fix.
            _ if !self.has_attempted_files() => None,
            _ => {
                let error = self
                    .revisions
                    .final_error(|_| true)
                    .or(self.updater.error())?;
                Some(RevisionError::Rejected(error.clone()))
            }
        }
    }

    pub(super) fn admit_secrets(&mut self, facts: &Facts<'_>) {
        self.revisions.admit_secrets(facts.is_offline());
        self.intake.admit_watched(facts.now());
        self.admission = Admission::Loading;
    }

    /// Follows an admitted change until the program works with it. Returns when that is next decided.
    pub(super) fn follow_admission(&mut self, facts: &Facts<'_>) -> Option<Duration> {
        let now = facts.now();
        // A rejected change ends here too, because it leaves nothing to do.
        let is_processed = self.updater.is_idle()
            && !self.intake.debounces_watched()
            && !self.awaits_restart
            && !self.revisions.has_unrejected();
        if self.admission == Admission::Loading
            && is_processed
            && let Some(at) = reloaded_at(facts)
        {
            self.admission = Admission::Checking(at);
            self.outputs.push(Output::CheckHealth);
        }
        let Admission::Checking(since) = self.admission else {
            return None;
        };
        if now < since {
            return Some(since);
        }
        if facts.program.has_passed_check_since(since)
            && self.program_condition(facts) == Condition::Healthy
        {
            self.admission = Admission::Finished;
        }
        None
    }
}

/// Returns when the running program has finished its last reload, whatever the result, or `None` if a reload is due.
fn reloaded_at(facts: &Facts<'_>) -> Option<Duration> {
    let status = facts.program.status();
    let has_ended = facts.program.has_loaded() || status.reconfigure_failure.is_some();
    // A hook can also exit before the program has reloaded, and no stability window follows a Secret.
    (status.phase == Phase::Running && status.pid.is_some() && has_ended)
        .then(|| facts.now() + UNCONFIRMED_RELOAD_DELAY)
}
