//! Describes the service, without changing it.

use std::sync::Arc;
use std::time::Duration;

use kubesup_election::Role;
use kubesup_lifecycle::status::Phase;
use kubesup_rollout::ReplayPhase;
use kubesup_settings::{Settings, truncate};
use kubesup_state::{DesiredWatches, Leader, LocalPod};

use super::Service;
use crate::Clocks;
use crate::cache::{CacheUpdate, HandoverRecord};
use crate::configuration::{Facts, StartGate};
use crate::error::UpdateError;
use crate::history::History;
use crate::shutdown::{ShutdownRole, ShutdownState};
use crate::snapshot::{CurrentConfig, Snapshot};

/// The time reserved for kubesup's own exit at the end of the grace period.
///
/// Cleanup takes a few milliseconds, and a SIGKILL from the kubelet would hide the exit status.
const EXIT_RESERVE: Duration = Duration::from_millis(50);

impl Service {
    /// Returns the time since kubesup started.
    pub(super) fn now(&self) -> Duration {
        self.clocks.lifecycle.mono
    }

    /// Returns the view of the other components that the configuration needs.
    pub(crate) fn facts(&self) -> Facts<'_> {
        facts!(self)
    }

    pub(super) fn is_ending(&self) -> bool {
        self.lifecycle.is_terminating() || self.shutdown != ShutdownState::No
    }

    /// Returns whether the program may have an older revision. The Pod must then neither be ready nor lead.
    pub fn is_replaying(&self) -> bool {
        self.configuration.replay() != ReplayPhase::Idle
    }

    pub(super) fn is_loading(&self) -> bool {
        self.observer.is_loading() || self.recorder.awaits_record()
    }

    pub(super) fn shutdown_role(&self) -> ShutdownRole {
        if self.leadership.is_involved() {
            ShutdownRole::Involved
        } else {
            ShutdownRole::Free
        }
    }

    /// Returns the reasons why the latest revision is not accepted, one line each.
    pub(crate) fn config_errors(&self) -> Vec<String> {
        [self.failure_lines(), self.error_lines()].concat()
    }

    /// Returns one line for each failed change.
    fn failure_lines(&self) -> Vec<String> {
        self.rollout
            .failure()
            .into_iter()
            .map(|it| it.message)
            .collect()
    }

    /// Returns the distinct errors that keep the latest revision from the disk, one line each.
    pub(super) fn error_lines(&self) -> Vec<String> {
        let errors = self.configuration.errors().flat_map(UpdateError::lines);
        let mut lines = Vec::new();
        for line in errors {
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
        lines
    }

    /// Returns the leader in the configuration that the running program has loaded, or `None` if the program has not
    /// loaded it.
    pub(super) fn loaded_leader(&self) -> Option<&Leader> {
        let program = &self.lifecycle;
        let leader = self.current()?.cluster_state.election.leader.as_ref()?;
        let runs = matches!(program.status().phase, Phase::Running | Phase::Draining);
        (runs && !program.is_spawning() && program.has_loaded()).then_some(leader)
    }

    /// Returns a snapshot of the service's state.
    pub fn snapshot(&self) -> Snapshot {
        let (configuration, observed) = (&self.configuration, self.observer.observed());
        let mut revisions = configuration.tracked_revisions();
        if let Some(rollout) = self.rollout.status() {
            // A new Pod's own copy can be an edit that the group has yet to make stable.
            revisions
                .stable
                .take_if(|own| rollout.body.stable != Some(own.id.config_maps().to_string()));
        }
        Snapshot {
            observed: Arc::clone(observed),
            config: configuration.current().cloned(),
            recent_secrets: Arc::clone(self.secrets.recent()),
            health_output: None,
            status: self.lifecycle.status(),
            has_planned_downtime: self.lifecycle.has_planned_downtime(),
            longer_window: configuration.longer_window(&self.facts()),
            history: self.recorder.published(),
            role: self.role(),
            is_promoted: self.leadership.promoted_at().is_some(),
            suitability_error: self.suitability.error().cloned(),
            rollout: self.rollout.status().cloned(),
            revisions,
            binds: configuration.binds().to_vec(),
            waiting_for_binds: configuration.gate() == StartGate::WaitsForBinds,
            missing_members: configuration.missing_members().cloned(),
            is_replaying: self.is_replaying(),
            restart_wait: self.restart_gate.wait(),
            checking: configuration.is_checking(),
            ignored_check: configuration.ignored_check(),
            first_check_errors: configuration.first_check_errors(),
            config_errors: self.config_errors(),
            new_pod_errors: configuration.new_pod_errors(&self.facts()),
            failures: self.rollout.failure().into_iter().collect(),
            drifted: truncate::lines(configuration.drifted()),
            pending: truncate::lines(&configuration.pending_settings(observed)),
            waiting: self.blocker_log.lasting().map(str::to_owned).collect(),
        }
    }

    /// Returns the history.
    pub fn history(&self) -> &History {
        self.recorder.history()
    }

    /// Returns the watches that the service needs.
    pub fn desired_watches(&self) -> &DesiredWatches {
        self.observer.store().watches()
    }

    /// Returns the value for this Pod's role label, or `None` if kubesup does not manage the label.
    pub fn role(&self) -> Option<Role> {
        self.leadership.role()
    }

    /// Returns whether this Pod takes turns with a group, to which it also reports [`Input::Drifted`](crate::Input::Drifted).
    pub fn has_group(&self) -> bool {
        self.rollout.status().is_some()
    }

    /// Returns the settings in effect.
    pub fn settings(&self) -> &Arc<Settings> {
        self.configuration.settings()
    }

    /// Returns the current configuration, which new processes start with.
    pub fn current(&self) -> Option<&Arc<CurrentConfig>> {
        self.configuration.current()
    }

    /// Returns the files of the running reload, by path relative to the service directory.
    pub fn changed_files(&self) -> impl Iterator<Item = &str> {
        self.lifecycle.changed_files()
    }

    /// Returns the time from which the evidence in `reconfigure-confirm` counts, if a reload waits for it.
    pub fn awaited_confirmation(&self) -> Option<Duration> {
        self.lifecycle.awaited_confirmation()
    }

    /// See [`Lifecycle::awaited_refusal`](kubesup_lifecycle::Lifecycle::awaited_refusal).
    pub fn awaited_refusal(&self) -> Option<Duration> {
        self.lifecycle.awaited_refusal()
    }

    /// Returns the time from which evidence of the program's startup counts, if a reload waits for it.
    pub fn awaited_startup(&self) -> Option<Duration> {
        self.lifecycle.awaited_startup()
    }

    /// Returns whether shutdown has begun or is waiting for this member to step down.
    pub fn is_stopping(&self) -> bool {
        self.lifecycle.is_stopping() || self.shutdown != ShutdownState::No
    }

    /// Returns why the program is being stopped, for the `pre-stop` hook.
    pub fn stop_reason(&self) -> &'static str {
        let pod = self.observer.observed().state.as_ref().map(|it| &it.pod);
        match self.observer.termination() {
            Some(_) if pod.is_some_and(LocalPod::is_scaled_away) => "scale-down",
            Some(_) => "deletion",
            None => "restart",
        }
    }

    /// Returns whether another container may start after an exit with this status. No container follows a successful
    /// `once` run.
    pub fn may_have_successor(&self, code: i32) -> bool {
        !self.settings().once || code != 0 || self.lifecycle.is_stopping()
    }

    /// Returns how long flushing output and releasing the Lease may delay the exit.
    pub fn time_left(&self, clocks: Clocks) -> Duration {
        let now = clocks.lifecycle.mono;
        // The minimum is enough for an active reader to consume the remaining output.
        let left = |exit: Duration| exit.saturating_sub(now + EXIT_RESERVE).max(EXIT_RESERVE);
        self.lifecycle.final_deadline().map_or(Duration::MAX, left)
    }

    /// Returns the state to cache, once the program has been healthy.
    pub fn cache_update(&self) -> Option<CacheUpdate> {
        let observed = self.observer.observed();
        let is_whole = observed.restored_at.is_none() && self.observer.termination().is_none();
        if !is_whole || self.configuration.is_task(observed) {
            return None;
        }
        let (cluster_state, own_copy) = self.configuration.cacheable()?;
        Some(CacheUpdate {
            pod: Arc::clone(self.observer.store().source()?),
            cluster_state: Arc::clone(cluster_state),
            own_copy: own_copy.cloned(),
            caches_only_own_copy: self.rollout.caches_only_own_copy(),
        })
    }

    /// Returns whether [`Service::handover`] replaces the record of the previous container, because this container has
    /// rendered files or is checking an edit.
    pub fn replaces_handover(&self) -> bool {
        let during_check = self.rollout.handover_during_check(&self.configuration);
        self.current().is_some() || during_check.is_some()
    }

    /// Returns the record that the next container needs if this container exits now.
    pub fn handover(&self) -> Option<HandoverRecord> {
        if self.configuration.is_task(self.observer.observed()) {
            return None;
        }
        let handover = match self.rollout.handover_during_check(&self.configuration) {
            Some(handover) if !self.is_ending() => handover,
            _ if self.old_workers > 0 => {
                self.rollout.handover(self.is_ending()).unwrap_or_default()
            }
            _ => self.rollout.handover(self.is_ending())?,
        };
        Some(HandoverRecord {
            handover,
            old_workers: self.old_workers,
            pod: self.observer.observed().pod.as_ref()?.uid.clone(),
            image: self.configuration.image().to_owned(),
        })
    }
}
