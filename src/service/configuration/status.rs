//! Describes the configuration lifecycle, without changing it.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::status::Condition;
use kubesup_lifecycle::{Files, Verification};
use kubesup_render::package::{BasePackage, binds};
use kubesup_rollout::{ConfigMapRevisionId, ReplayPhase};
use kubesup_settings::paths::Paths;
use kubesup_settings::{OnExit, Settings, truncate};
use kubesup_state::pod::probes::{LongerWindow, ProbeTiming};
use kubesup_state::{ClusterState, Inputs, Leader, ObservedState};

use super::last_start::LastStart;
use super::message::Facts;
use super::revisions::Revision;
use super::start_gate::StartGate;
use super::startup::FirstCheck;
use super::updater::DiskUpdate;
use super::verifier::{ProgramState, Report, STARTUP_TIMEOUT};
use super::{Configuration, Demotion, schedule};
use crate::error::{RejectedBind, RevisionError, UpdateError};
use crate::request::Purpose;
use crate::snapshot::{CurrentConfig, RevisionInfo, TrackedRevisions};

impl Configuration {
    /// Returns when the next tick is due.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    /// Returns whether no update is running or due.
    pub(crate) fn is_settled(&self, now: Duration) -> bool {
        self.updater.is_idle() && self.due.is_none_or(|due| due > now)
    }

    /// Returns whether a change has yet to be validated, for example because the program is still reloading.
    pub(crate) fn has_new_candidate(&self) -> bool {
        self.revisions.has_new_candidate()
    }

    /// Returns the settings in effect.
    pub(crate) fn settings(&self) -> &Arc<Settings> {
        self.current.settings()
    }

    /// Returns whether the startup settings are fixed.
    pub(crate) fn is_pinned(&self) -> bool {
        self.current.is_pinned()
    }

    /// Returns the settings that changed on this Pod after startup and require a container restart.
    pub(crate) fn pending_settings(&self, observed: &ObservedState) -> Vec<String> {
        self.current.pending(observed)
    }

    pub(crate) fn paths(&self) -> Paths {
        self.current.paths()
    }

    /// Returns the package directory.
    pub(crate) fn package(&self) -> &BasePackage {
        self.intake.base()
    }

    /// Returns the current configuration.
    pub(crate) fn current(&self) -> Option<&Arc<CurrentConfig>> {
        self.current.config()
    }

    /// Returns the files on disk.
    pub(crate) fn files(&self) -> Arc<Files> {
        self.updater.files()
    }

    /// Returns the files that another process changed or removed.
    pub(crate) fn drifted(&self) -> &[String] {
        self.current.drifted()
    }

    pub(crate) fn gate(&self) -> StartGate {
        self.startup.gate()
    }

    pub(crate) fn binds(&self) -> &[binds::Status] {
        self.startup.binds()
    }

    /// Returns why `min-members` delays the first start.
    pub(crate) fn missing_members(&self) -> Option<&String> {
        self.startup.missing_members()
    }

    pub(crate) fn is_checking(&self) -> bool {
        self.updater.checking().is_some()
    }

    pub(crate) fn is_writing(&self) -> bool {
        self.updater.writing().is_some()
    }

    /// Returns whether a valid edit is kept off the disk until a planned restart may begin.
    pub(crate) fn awaits_restart(&self) -> bool {
        self.awaits_restart
    }

    /// Returns whether the latest revision comes from the API server, without any cached object.
    pub(crate) fn is_live(&self) -> bool {
        self.intake.is_live()
    }

    /// Returns whether the program runs to completion, as in a Job or an init container.
    pub(crate) fn is_task(&self, observed: &ObservedState) -> bool {
        let settings = match &observed.settings {
            Some(settings) if !self.current.is_pinned() => settings,
            _ => self.current.settings(),
        };
        let pod = observed.state.as_ref().map(|state| &state.pod);
        let pod = pod.or(observed.pod.as_deref());
        settings.once
            || (settings.on_exit == OnExit::Exit && pod.is_some_and(|pod| pod.container.is_task))
    }

    /// Returns whether the revision no longer changes, because kubesup is shutting down or a task has started.
    pub(crate) fn is_frozen(&self, facts: &Facts<'_>) -> bool {
        facts.is_ending || (self.startup.is_over() && self.is_task(facts.observed))
    }

    /// Returns whether the binds still reach a program whose Pod is terminating. Its other inputs are frozen, because no
    /// rollback could follow an edit.
    pub(super) fn follows_only_binds(&self, facts: &Facts<'_>) -> bool {
        facts.is_ending && facts.program.may_reload() && !self.is_task(facts.observed)
    }

    /// Returns whether the freeze cancels this update.
    pub(super) fn is_frozen_for(&self, update: &DiskUpdate, facts: &Facts<'_>) -> bool {
        match update.purpose {
            Purpose::Demotion(_) => false,
            Purpose::Terminating => !self.follows_only_binds(facts),
            Purpose::Change | Purpose::Rollback => self.is_frozen(facts),
        }
    }

    /// Returns a bind whose endpoints have changed since the program loaded the same revision.
    pub(crate) fn changed_bind(&self) -> Option<&str> {
        let (loaded, delivered) = (self.loaded.as_ref()?, self.delivered.as_ref()?);
        if !loaded.revision.has_same_content(&delivered.revision) {
            return None;
        }
        let before = loaded.cluster_state.binds.values();
        let mut pairs = delivered.cluster_state.binds.iter().zip(before);
        let ((name, _), _) =
            pairs.find(|((_, new), old)| !new.is_address && new.members != old.members)?;
        Some(name)
    }

    /// Returns the revisions that the status reports.
    pub(crate) fn tracked_revisions(&self) -> TrackedRevisions {
        TrackedRevisions {
            latest: self.intake.latest().cloned(),
            written: self.updater.written().map(|update| update.info.clone()),
            loaded: self.loaded.as_ref().map(|update| update.info.clone()),
            is_only_written: self.revisions.in_group()
                && self
                    .loaded
                    .as_ref()
                    .is_some_and(|it| self.loads.applied != Some(it.revision.config_maps.id())),
            stable: self.verified_copy.clone(),
            is_rejected: self.is_latest_rejected(),
            is_debouncing: (self.intake.latest().zip(self.debounced_latest()))
                .is_some_and(|(new, old)| new.id.config_maps() != old.id().config_maps()),
        }
    }

    /// Returns whether an error keeps a part of the most recently observed revision from the disk.
    fn is_latest_rejected(&self) -> bool {
        let Some(latest) = self.intake.latest_inputs() else {
            return false;
        };
        let is_first_write_rejected = self.written().is_none()
            && self.updater.error().is_some()
            && (self.revisions.accepted()).is_none_or(|it| *it.id() == latest.revision);
        is_first_write_rejected || self.revisions.rejects(latest)
    }

    /// Returns the ID and the object versions of a revision.
    pub(super) fn info(&self, revision: &Revision) -> RevisionInfo {
        let written = self.updater.written().map(|update| &update.info);
        let mut known = self.intake.latest().into_iter().chain(written);
        let known = known.find(|known| known.id == *revision.id());
        known.cloned().unwrap_or_else(|| RevisionInfo {
            id: revision.id().clone(),
            since: 0,
            objects: Arc::new(revision.inputs.sources.versions()),
        })
    }

    /// Returns the errors that keep a revision from the disk. Errors can repeat.
    pub(crate) fn errors(&self) -> impl Iterator<Item = &UpdateError> {
        self.revisions.errors().chain(self.updater.error())
    }

    /// Returns the binds that keep their previous data because of those errors.
    pub(crate) fn rejected_binds(&self) -> &[RejectedBind] {
        self.updater.rejected_binds()
    }

    /// Returns why the binds block the start of a new Pod, although this Pod has its files.
    pub(crate) fn new_pod_errors(&self, facts: &Facts<'_>) -> Vec<String> {
        if self.gate().is_first() {
            return Vec::new();
        }
        let rejected = self.rejected_binds().iter().map(ToString::to_string);
        let causes = rejected.chain(self.startup.blocking_bind(self.settings(), facts));
        let line = |cause| truncate::line(&format!("a new Pod cannot start: {cause}"));
        causes.map(line).collect()
    }

    /// Returns whether the files on disk, or the files being written, make the program the leader.
    pub(crate) fn has_leader_files(&self) -> bool {
        let mut updates = self
            .updater
            .written()
            .into_iter()
            .chain(self.updater.writing());
        updates.any(DiskUpdate::is_leader)
    }

    /// Returns whether the files for a demotion have yet to reach the disk.
    pub(crate) fn is_demoting(&self) -> bool {
        self.demotion != Demotion::Settled
    }

    /// Returns why the files on disk have not passed their deferred first check, one line each.
    pub(crate) fn first_check_errors(&self) -> Vec<String> {
        match (self.startup.first_check(), self.updater.error()) {
            (FirstCheck::Required, Some(error)) => error.lines(),
            _ => Vec::new(),
        }
    }

    /// Returns the leader in the files that the `check` hook is validating for the first time.
    pub(crate) fn leader_in_check(&self) -> Option<&Leader> {
        let update = self.updater.checking()?;
        update
            .leader()
            .filter(|_| self.updater.failures(update) == 0)
    }

    /// Returns the latest revision after the debounce period, whether or not it is valid or granted.
    pub(crate) fn debounced_latest(&self) -> Option<&Revision> {
        self.revisions.latest()
    }

    /// Returns the revision on disk.
    pub(crate) fn written(&self) -> Option<&Revision> {
        self.updater.written().map(|update| &update.revision)
    }

    /// Returns the ConfigMaps that the check is testing.
    pub(crate) fn revision_in_check(&self) -> Option<ConfigMapRevisionId> {
        Some(self.updater.checking()?.revision.config_maps.id())
    }

    /// Returns the own copy, which comes from the cache until this container has its own.
    pub(crate) fn own_copy(&self) -> Option<&Arc<Inputs>> {
        self.revisions.own_copy_inputs()
    }

    /// Returns whether the attempted ConfigMaps are on disk.
    pub(super) fn has_attempted_files(&self) -> bool {
        let written = self.updater.written();
        written.is_some_and(|update| self.revisions.is_attempted(&update.revision))
    }

    /// Returns the number of the member's current attempt, and its result so far.
    pub(crate) fn progress(&self) -> Option<(u64, Report)> {
        let attempt = self.revisions.attempt()?.number;
        let accepted = self.revisions.accepted();
        let rejection = if self.has_attempted_files() {
            None
        } else if accepted.is_some_and(|accepted| self.revisions.is_attempted(accepted)) {
            // The updater repeats a rollback after a temporary error.
            self.updater
                .error()
                .filter(|error| !error.is_temporary() || self.written().is_none())
        } else {
            self.revisions.config_map_error()
        };
        let report = match rejection {
            Some(error) => Report::Error(RevisionError::Rejected(error.clone())),
            None => self.verifier.report(),
        };
        Some((attempt, report))
    }

    /// Returns whether the program is unhealthy, keeps exiting, or has no valid configuration to start with.
    pub(crate) fn is_failing(&self, facts: &Facts<'_>) -> bool {
        let threshold = self.current.settings().health_check_threshold;
        let is_unhealthy =
            matches!(facts.program.condition(), Condition::Failing(count) if count >= threshold);
        let cannot_start = self.updater.written().is_none() && self.errors().next().is_some();
        is_unhealthy || cannot_start || self.verifier.state() == ProgramState::Failing
    }

    /// Returns how the verification affects the lifecycle.
    pub(crate) fn verification(&self, facts: &Facts<'_>) -> Verification {
        let is_frozen = self.is_frozen(facts);
        let is_decided =
            self.verifier.is_verified() || self.verifier.state() == ProgramState::Failing;
        // If the member keeps the ConfigMaps after the first exit, no rollback follows the next one either.
        let can_roll_back = (self.revisions.may_return() && !self.verifier.has_exited())
            || self.replay() == ReplayPhase::Replaying;
        let has_other_start = self.revisions.has_other_start() && !self.verifier.has_exited();
        Verification {
            has_fallback: can_roll_back || has_other_start,
            checks_often: (!is_decided && !is_frozen) || self.revisions.checks_often(),
            is_canary: self.revisions.is_canary() && self.verifier.awaits_health(),
            can_roll_back,
            needs_restart: self
                .delivered
                .as_ref()
                .is_some_and(|it| self.needs_start(it)),
            awaits_edit: self.revisions.has_unrejected(),
            is_rolling_back: !is_frozen
                && (self.revisions.due_rollback().is_some()
                    || self.replay() == ReplayPhase::Reading
                    || schedule::is_rolling_back(&self.revisions, &self.updater)),
        }
    }

    /// Returns the stability window while the health checks pass in time, and the time that the program can take to
    /// become healthy.
    pub(crate) fn verification_times(&self, facts: &Facts<'_>) -> (Duration, Duration) {
        let timeout = if self.revisions.in_group() {
            self.current.settings().rollout_timeout
        } else {
            STARTUP_TIMEOUT
        };
        (self.window_after(Duration::ZERO, facts), timeout)
    }

    /// Returns the length of a stability window whose slowest health check took this long to pass.
    pub(super) fn window_after(&self, slowest_check: Duration, facts: &Facts<'_>) -> Duration {
        let longer = self.longer_window_after(slowest_check, facts);
        longer.map_or(self.current.settings().stability_window, |it| it.length)
    }

    /// Returns the current or next stability window, if a probe makes it longer than the setting.
    pub(crate) fn longer_window(&self, facts: &Facts<'_>) -> Option<LongerWindow> {
        self.longer_window_after(self.verifier.slowest_check(), facts)
    }

    fn longer_window_after(
        &self,
        slowest_check: Duration,
        facts: &Facts<'_>,
    ) -> Option<LongerWindow> {
        if !self.revisions.in_group() {
            return None;
        }
        let probes = &facts.observed.pod.as_ref()?.container.probes;
        probes.longer_window(self.current.settings(), slowest_check)
    }

    /// Returns the readiness probe if it tests the program, and a rollout depends on it.
    pub(super) fn program_probe(&self, facts: &Facts<'_>) -> Option<ProbeTiming> {
        let probe = facts.observed.pod.as_ref()?.container.probes.readiness?;
        let listen = self.current.settings().listen_http;
        (self.revisions.in_group() && probe.tests_program(listen)).then_some(probe)
    }

    /// Returns the health of the program. In a rollout, a program is starting until the kubelet finds it ready.
    pub(crate) fn program_condition(&self, facts: &Facts<'_>) -> Condition {
        let is_unready = self.program_probe(facts).is_some()
            && (self.stale_probe_until.is_some() || !facts.store.is_container_ready());
        match facts.program.condition() {
            Condition::Healthy if is_unready => Condition::Starting,
            condition => condition,
        }
    }

    /// Returns the attempted ConfigMaps if the program started with them or confirmed their reload.
    pub(crate) fn applied(&self) -> Option<ConfigMapRevisionId> {
        let attempted = self.revisions.attempt()?.config_maps.id();
        self.loads.applied.filter(|applied| *applied == attempted)
    }

    /// Returns the ConfigMaps on disk if their edit has changed neither a file nor the environment.
    pub(crate) fn without_effect(&self) -> Option<ConfigMapRevisionId> {
        self.without_effect
    }

    /// Returns the ConfigMaps that the program has last loaded.
    pub(crate) fn loaded(&self) -> Option<ConfigMapRevisionId> {
        Some(self.loaded.as_ref()?.revision.config_maps.id())
    }

    pub(crate) fn last_start(&self) -> &LastStart {
        &self.last_start
    }

    /// Returns whether the program uses older revisions, because it cannot start with the stable revision.
    pub(crate) fn replay(&self) -> ReplayPhase {
        self.revisions.replay()
    }

    /// Returns the cluster state on disk, and the own copy if it differs, once the program has been healthy.
    pub(crate) fn cacheable(&self) -> Option<(&Arc<ClusterState>, Option<&Arc<Inputs>>)> {
        let (written, own_copy) = (self.updater.written()?, self.revisions.own_copy()?);
        let differs = own_copy.id() != written.revision.id();
        Some((&written.cluster_state, differs.then_some(&own_copy.inputs)))
    }

    /// Returns the image that this container started with.
    pub(crate) fn image(&self) -> &str {
        self.startup.image()
    }
}
