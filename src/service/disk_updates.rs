//! Routes the applier's disk updates: picks the next update, and reports each result to the revisions, the history and
//! the lifecycle.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::{Command, Event, Files};
use kubesup_render::revision::RenderedConfig;
use kubesup_settings::Hook;
use kubesup_state::{ClusterState, Part};

use crate::applier::{self, DiskUpdate};
use crate::demotion::Demotion;
use crate::error::{ApplyError, DiskError};
use crate::history::Edited;
use crate::recorder::RenderOutcome;
use crate::request::{Purpose, RenderResult, Request};
use crate::revisions::{Candidate, Revision};
use crate::snapshot::RevisionInfo;
use crate::start_gate::{Leader, StartGate};
use crate::startup::FirstCheck;
use crate::{
    Clocks, DrainMode, LogRecord, Output, Service, Write, WriteError, WriteReport, policy,
    startup_log,
};

impl Service {
    /// Returns when the debounce period ends.
    pub(super) fn debounce_deadline(&self) -> Option<Duration> {
        let settings = self.current.settings();
        // The first render is not debounced.
        let due = if self.gate.is_first() {
            self.debouncer.due(Duration::ZERO, Duration::ZERO)
        } else {
            self.debouncer.due(settings.debounce, settings.debounce_max)
        };
        due.filter(|_| self.may_load_changes())
    }

    pub(super) fn may_load_changes(&self) -> bool {
        !self.is_frozen() && !self.applier.is_busy() && !self.waits_for_local_state()
    }

    /// Passes the observed changes to the revisions and the applier.
    pub(super) fn load_changes(&mut self, clocks: Clocks) {
        if self.pin() {
            // Read `user.toml` and the history before the first render.
            return;
        }
        self.debouncer.done();
        let base = self
            .local_layers
            .apply(&self.base, &self.current.settings().name);
        if self.gate.is_first()
            && let Err(errors) = self.validate_binds(&base)
        {
            return self.cannot_start(&errors, crate::startup::EX_USAGE, clocks);
        }
        let Some(state) = self
            .observed
            .state
            .clone()
            .filter(|_| self.current.is_pinned())
        else {
            return;
        };
        let latest = Revision {
            inputs: Arc::clone(&state.inputs),
            base,
        };
        self.load_with_rollout(latest, &state, clocks);
        self.debounced = Some(state);
        self.applier.wake();
    }

    /// Passes the newest revision that this member may apply to the revisions.
    pub(super) fn observe_revision(&mut self, latest: Revision) {
        self.restore_revisions(&latest);
        self.revisions.observe(latest);
        self.revisions.revalidate();
        if !self.revisions.has_changes() {
            // The history records a reverted edit through this render.
            self.applier.invalidate();
        }
        self.applier.wake();
    }

    /// Starts the most urgent update, and interrupts a `check` hook that delays it.
    ///
    /// A demotion, a new leader and a rollback go first. Otherwise, a candidate goes first, because it also carries the
    /// cluster state. If it does not reach the disk, the selected revision follows.
    pub(super) fn next_update(&mut self, clocks: Clocks) {
        let now = clocks.lifecycle.mono;
        self.applier.sleep(None, now);
        if let Demotion::Due(term) = self.demotion {
            return self.render_demotion(term, clocks);
        }
        if self.is_frozen() {
            return self.interrupt(clocks);
        }
        let Some(state) = self
            .debounced
            .clone()
            .filter(|_| !self.leadership.is_demoting())
        else {
            return;
        };
        let mut state = self.leadership.join(&state, clocks);
        if let Some(watched) = self.watched.as_ref().filter(|it| **it != state.watched) {
            Arc::make_mut(&mut state).watched = Arc::clone(watched);
        }
        if let Some(update) = self.applier.checking() {
            match self.interruption_time(update, &state, now) {
                Some(at) if at <= now => self.interrupt(clocks),
                at => return self.applier.sleep(at, now),
            }
        }
        let selected = self.revisions.selected().cloned();
        let outdated = selected.filter(|selected| self.applier.is_stale(selected, &state, now));
        let is_rollback = self.is_rolling_back();
        let (goes_first, goes_last) = match self.applier.written() {
            Some(written) => {
                let has_new_leader = written.cluster_state.election != state.election;
                (
                    is_rollback || has_new_leader || self.applier.has_candidate_failed(),
                    true,
                )
            }
            // The program starts with a cached revision only if the latest revision is rejected.
            None => (
                !self.revisions.has_held() && !self.revisions.has_new_candidate(),
                false,
            ),
        };
        if !(goes_first && outdated.is_some())
            && let Some((candidate, revision)) = self.revisions.candidate(now)
        {
            self.render(Purpose::Change, Some(candidate), revision, &state, clocks);
        } else if let Some(selected) = outdated.filter(|_| goes_first || goes_last) {
            let purpose = if is_rollback {
                Purpose::Rollback
            } else {
                Purpose::Change
            };
            self.render(purpose, None, selected, &state, clocks);
        } else {
            self.applier
                .sleep(self.revisions.next_candidate_at(None), now);
        }
    }

    /// Returns whether a rollback has selected a revision that kubesup has not tried to write yet.
    pub(super) fn is_rolling_back(&self) -> bool {
        let selected = self.revisions.selected();
        self.applier.written().is_some()
            && selected.is_some_and(|it| !self.applier.has_attempted(it))
    }

    /// Returns when to interrupt the check of this update, or `None` if no other work is waiting.
    fn interruption_time(
        &self,
        update: &DiskUpdate,
        state: &ClusterState,
        now: Duration,
    ) -> Option<Duration> {
        let selected = self.revisions.selected();
        if self.applier.written().is_some() && update.cluster_state.election != state.election {
            return Some(now);
        }
        let candidate = update.candidate.as_ref();
        let is_stale = match candidate.and(selected) {
            Some(selected) => self.applier.is_stale(selected, state, now),
            None => !update.cluster_state.has_same_cluster_state(state),
        };
        let is_edited = candidate.is_some_and(|it| !self.revisions.is_latest(it, &update.revision));
        let due = (is_stale || is_edited).then_some(now);
        let due = due.or_else(|| self.revisions.next_candidate_at(candidate))?;
        Some(due.max(self.applier.check_slice_end(now)))
    }

    /// Cancels the running render or check. Its update is repeated later.
    pub(super) fn interrupt(&mut self, clocks: Clocks) {
        let now = clocks.lifecycle.mono;
        let Some(update) = self.applier.cancel(now, &mut self.outputs) else {
            return;
        };
        let Some(candidate) = update.candidate.clone() else {
            return self.applier.invalidate();
        };
        self.applier.failed(&update, None, None);
        self.revisions
            .reject(candidate, &update.revision, None, Some(now));
    }

    /// Cancels the running check, but not the render for a demotion.
    pub(super) fn interrupt_check(&mut self, clocks: Clocks) {
        if self.applier.checking().is_some() {
            self.interrupt(clocks);
        }
    }

    /// Starts an update for this revision and this cluster state.
    pub(super) fn render(
        &mut self,
        purpose: Purpose,
        candidate: Option<Candidate>,
        revision: Revision,
        state: &Arc<ClusterState>,
        clocks: Clocks,
    ) {
        let mut cluster_state = Arc::clone(state);
        if !Arc::ptr_eq(&state.inputs, &revision.inputs) {
            Arc::make_mut(&mut cluster_state).inputs = Arc::clone(&revision.inputs);
        }
        let request = Request {
            cluster_state: Arc::clone(&cluster_state),
            base: revision.base.clone(),
            settings: Arc::clone(self.current.settings()),
            paths: self.current.paths(),
            purpose,
        };
        let update = DiskUpdate {
            purpose,
            candidate,
            info: self.info(&revision),
            revision,
            cluster_state,
            reads_leaders: None,
            reads_replicas: None,
            since: clocks.lifecycle.mono,
        };
        self.applier.render(update, request, &mut self.outputs);
    }

    /// Returns the ID and the object versions of a revision.
    pub(super) fn info(&self, revision: &Revision) -> RevisionInfo {
        let mut known = self.stages.latest.iter().chain(&self.stages.current);
        let known = known.find(|known| known.id == *revision.id());
        known.cloned().unwrap_or_else(|| RevisionInfo {
            id: revision.id().clone(),
            since: 0,
            objects: Arc::new(revision.inputs.sources.versions()),
        })
    }

    /// Checks and writes the rendered files, unless the render failed or binds or missing members block the start.
    pub(super) fn on_render_result(&mut self, result: RenderResult, clocks: Clocks) {
        let update = self.applier.rendered();
        if result.reads_leaders == Some(true) {
            self.store.read_leaders(true);
            self.refresh_state(clocks);
        }
        if result.reads_replicas == Some(true) {
            self.store.read_replicas(true);
            self.refresh_state(clocks);
        }
        let is_wanted = |update: &DiskUpdate| {
            matches!(update.purpose, Purpose::Demotion(_)) || !self.is_frozen()
        };
        let Some(mut update) = update.filter(is_wanted) else {
            return;
        };
        update.reads_leaders = result.reads_leaders;
        update.reads_replicas = result.reads_replicas;
        let Some(result) = result.revision else {
            return self.hold(update);
        };
        self.update_binds(&update.cluster_state, &update.revision.base, clocks);
        self.update_missing_members(&update.cluster_state);
        if self.gate == StartGate::WaitsForBinds || self.missing_members.is_some() {
            // Publish the configuration without writing files or starting the program. Ignore render errors, because
            // the bind data or some members are missing.
            if let Ok(rendered) = result {
                self.current
                    .publish(&update.cluster_state, rendered, &mut self.outputs);
            }
            self.record(&update, &Files::new(), &[], clocks);
            return self.hold(update);
        }
        let write = match result {
            Ok(rendered) => Write {
                revision: Arc::new(rendered),
                cluster_state: Arc::clone(&update.cluster_state),
                settings: Arc::clone(self.current.settings()),
                paths: self.current.paths(),
            },
            Err(errors) => return self.reject(update, ApplyError::Config(errors), clocks),
        };
        if self.needs_check(&write) {
            self.applier.check(update, write);
            self.start_check(clocks);
        } else {
            self.start_write(update, write, clocks);
        }
    }

    /// Rejects the running render after its timeout.
    pub(super) fn on_render_timeout(&mut self, clocks: Clocks) {
        if let Some(update) = self
            .applier
            .cancel(clocks.lifecycle.mono, &mut self.outputs)
        {
            self.reject(update, ApplyError::RenderTimeout, clocks);
        }
    }

    /// Returns whether a render needs a check. Demotions, rollbacks and unchanged files skip the check.
    fn needs_check(&self, write: &Write) -> bool {
        // A check cannot prevent a change to a watched file, whose path is absolute.
        let is_written = |(path, _): &(&String, &String)| !path.starts_with('/');
        let (old, new) = (self.current.on_disk(), &write.revision.tracked);
        let is_unchanged = || {
            let written = old.iter().filter(is_written);
            (old == new || written.eq(new.iter().filter(is_written)))
                && self.current.service().is_some_and(|known| {
                    known.cluster_state.inputs.files == write.cluster_state.inputs.files
                        && known.environment == write.revision.environment
                })
        };
        write.revision.staged.is_some()
            && match self.first_check {
                FirstCheck::Normal => !is_unchanged(),
                FirstCheck::Deferred => false,
                FirstCheck::Required => true,
            }
    }

    fn start_check(&mut self, clocks: Clocks) {
        let Some(write) = self.applier.start_check(clocks.lifecycle.mono) else {
            return;
        };
        let started = [Command::Start {
            job: Hook::Check,
            decision: None,
        }];
        self.recorder
            .record_step(&Event::Tick, &started, clocks.lifecycle, &mut self.outputs);
        self.outputs.push(Output::Check(write));
    }

    /// Handles the exit of the `check` hook or a staging error.
    pub(super) fn on_checked(&mut self, ended: Result<Event, Vec<DiskError>>, clocks: Clocks) {
        if let Ok(event) = &ended {
            self.recorder
                .record_step(event, &[], clocks.lifecycle, &mut self.outputs);
        }
        let secrets = self.secrets();
        let Some((update, write, error)) =
            self.applier.checked(ended, &secrets, clocks.lifecycle.mono)
        else {
            return self.start_check(clocks);
        };
        let is_reverted = update
            .candidate
            .as_ref()
            .is_some_and(|it| !self.revisions.is_pending(it));
        if is_reverted || self.is_frozen() {
            return self.applier.invalidate();
        }
        if let Some(error) = error {
            let is_deferred = self.defer_first_check(&update, &write);
            if !is_deferred {
                return self.reject(update, error, clocks);
            }
        }
        // A newer edit or cluster state follows. Otherwise, frequent changes would never reach the disk.
        self.start_write(update, write, clocks);
    }

    fn start_write(&mut self, update: DiskUpdate, write: Write, clocks: Clocks) {
        if update.candidate.is_some() && self.holds_edit(&write, clocks.lifecycle.mono) {
            return self.hold(update);
        }
        self.recent_secrets.record(&write);
        self.lifecycle.await_write();
        self.applier.write(update, write, &mut self.outputs);
    }

    /// Handles the result of a write.
    pub(super) fn on_written(&mut self, written: Result<WriteReport, WriteError>, clocks: Clocks) {
        let Some((update, rendered)) = self.applier.wrote() else {
            return;
        };
        self.lifecycle.write_ended();
        let is_stray = match &written {
            Ok(_) => self.demotion != Demotion::Settled,
            Err(error) => error.partial,
        };
        if is_stray && update.cluster_state.election.is_self_leader() {
            self.lifecycle.record_stray_promotion(&rendered.tracked);
        }
        match written {
            Ok(written) => self.accept(update, rendered, written, clocks),
            Err(error) => {
                if error.partial {
                    self.lifecycle
                        .record_torn_write(&rendered.tracked, clocks.lifecycle);
                    self.applier.torn(&update);
                }
                self.reject(update, ApplyError::Disk(error.errors), clocks);
            }
        }
    }

    /// Makes the files of an update current, and passes them to the lifecycle.
    fn accept(
        &mut self,
        update: DiskUpdate,
        rendered: Arc<RenderedConfig>,
        written: WriteReport,
        clocks: Clocks,
    ) {
        let before = Arc::clone(self.current.on_disk());
        let files = Arc::clone(&rendered.tracked);
        self.current.written(&files, written.drifted);
        update
            .info
            .advance_to(&mut self.stages.current, clocks.lifecycle.wall);
        let is_leader = |update: &DiskUpdate| update.cluster_state.election.is_self_leader();
        let is_promotion = is_leader(&update) && !self.applier.written().is_some_and(is_leader);
        if let Some(candidate) = &update.candidate {
            self.select(candidate, &update.revision);
        }
        let rendered = Arc::unwrap_or_clone(rendered);
        self.current
            .publish(&update.cluster_state, rendered, &mut self.outputs);
        self.record(&update, &before, &[], clocks);
        self.applier.succeeded(update.clone());
        // The templates of a pending change can still need the Leases.
        if update.reads_leaders == Some(false) && !self.revisions.has_changes() {
            self.store.read_leaders(false);
            self.refresh_state(clocks);
        }
        if update.reads_replicas == Some(false) && !self.revisions.has_changes() {
            self.store.read_replicas(false);
            self.refresh_state(clocks);
        }
        if self.gate != StartGate::Open && written.installed {
            self.lifecycle.set_installed();
        }
        match update.purpose {
            Purpose::Demotion(_) => self.demoted(update, files, clocks),
            // The demoted files follow immediately, so do not start anything with these files.
            _ if self.demotion != Demotion::Settled => {}
            _ if self.open_gate(&update, clocks) => {
                self.end_first_check(&update);
                self.hand_over(update);
                if is_promotion {
                    self.lifecycle.record_promotion(&files);
                }
                let rendered = Event::Rendered {
                    files,
                    change: self.recorder.pending_change(),
                };
                self.feed(rendered, clocks);
            }
            _ => {}
        }
    }

    /// Records an update that must wait for a bind, for the leader of a bound group, or for a restart.
    fn hold(&mut self, update: DiskUpdate) {
        self.applier.failed(&update, None, None);
        if let Some(candidate) = update.candidate {
            self.revisions.hold(candidate, &update.revision);
        }
    }

    /// Records an update that failed.
    fn reject(&mut self, update: DiskUpdate, error: ApplyError, clocks: Clocks) {
        let lines = error.lines();
        let on_disk = Arc::clone(self.current.on_disk());
        self.record(&update, &on_disk, &lines, clocks);
        let backoff = applier::backoff(self.applier.failures(&update));
        let retry_at = error
            .is_temporary()
            .then(|| clocks.lifecycle.mono + backoff);
        self.applier.failed(&update, Some(&error), retry_at);
        if let Purpose::Demotion(term) = update.purpose {
            self.demotion_failed(term, clocks);
        } else if self.is_task() {
            self.cannot_start(&lines, crate::startup::EX_CONFIG, clocks);
        } else if let Some(candidate) = update.candidate {
            self.revisions
                .reject(candidate, &update.revision, Some(error), retry_at);
        }
    }

    /// Updates the policy, the election and the start gate after a write. Returns whether the program can have the
    /// files.
    fn open_gate(&mut self, update: &DiskUpdate, clocks: Clocks) -> bool {
        self.update_policy();
        self.leadership.record_render();
        self.suitability_rendered(clocks);
        // The leader is unknown during an offline start, so the program runs without a leader.
        let has_leader = self.observed.restored_at.is_some()
            || !self.leadership.participates()
            || update.cluster_state.election.leader.is_some();
        let leader = if has_leader {
            Leader::Satisfied
        } else {
            Leader::Awaited
        };
        self.gate = self.gate.after_writing(leader);
        // Rollbacks and edits after the first start do not wait for a leader, because they may be required to elect
        // one.
        let sent = self.last_sent.as_ref();
        has_leader || sent.is_some_and(|sent| !sent.revision.has_same_content(&update.revision))
    }

    /// Records that the lifecycle receives the files of this update, and passes the matching environment.
    pub(super) fn hand_over(&mut self, update: DiskUpdate) {
        let Some(service) = self.current.service() else {
            return;
        };
        self.lifecycle.set_environment(service.environment.digest());
        if self.last_sent.replace(update).is_none() {
            let overridden = startup_log::overridden_hooks(&service.settings, &service.package);
            let lines = overridden.into_iter().map(LogRecord::info);
            self.outputs.extend(lines.map(Output::Log));
        }
    }

    /// Updates the lifecycle policy from the current configuration.
    fn update_policy(&mut self) {
        let Some(service) = self.current.service() else {
            return;
        };
        let pod = &service.cluster_state.pod;
        let mut policy = policy(&service.settings, Some(pod), Some(&service.package));
        policy.drain = policy.drain.filter(|_| self.drains == DrainMode::Yes);
        let stop_signals = policy::stop_signals(&service.settings, pod);
        if self.stop_signals != stop_signals {
            self.stop_signals.clone_from(&stop_signals);
            self.outputs.push(Output::SetStopSignals(stop_signals));
        }
        self.revisions.seed(policy.seed);
        self.lifecycle.set_policy(policy);
    }

    /// Records an update in the history. `before` contains the previous files.
    fn record(
        &mut self,
        update: &DiskUpdate,
        before: &Files,
        rejections: &[String],
        clocks: Clocks,
    ) {
        let store = &self.store;
        let edited = |part: &Part, object: &str| {
            // The object may have changed again since the render.
            let edit = store.edit(part, update.info.objects.get(object)?)?;
            Some(Edited {
                object: object.to_owned(),
                manager: edit.manager.clone(),
                time: edit.time.0.to_string(),
            })
        };
        self.recorder.rendered(
            &RenderOutcome {
                cause: (update.purpose == Purpose::Rollback)
                    .then(|| format!("rolling back to revision {}", update.info.id)),
                cluster_state: &update.cluster_state,
                base: &update.revision.base,
                before,
                on_disk: self.current.on_disk(),
                rejections,
                keeps_inputs: update.candidate.is_none()
                    && update.purpose != Purpose::Rollback
                    && self.revisions.has_changes(),
                edited: &edited,
                duration: clocks.lifecycle.mono.saturating_sub(update.since),
            },
            clocks.lifecycle,
            &mut self.outputs,
        );
    }
}
