//! Takes one disk update from its render to the program, and reports each result to the revisions.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::{Delivery, DeliveryKind, Event, Files};
use kubesup_render::package::redaction::Secrets;
use kubesup_render::renderer::RenderedConfig;
use kubesup_render::roles::Roles;
use kubesup_rollout::{ConfigMapRevisionId, ReplayPhase};
use kubesup_settings::StartupChange;
use kubesup_state::ClusterState;

use super::loads::SecretInputs;
use super::message::{Conclusion, Facts, Output, RestartTurn};
use super::revisions::{Candidate, Revision};
use super::start_gate::{LeaderWait, StartGate};
use super::startup::{EX_CONFIG, FirstCheck};
use super::updater::{self, Binds, DiskUpdate};
use super::{Configuration, Demotion};
use crate::error::{DiskError, UpdateError};
use crate::request::{Purpose, RenderRequest, RenderResult};
use crate::{LogRecord, Write, WriteError, WriteReport, startup_log};

impl Configuration {
    /// Cancels the running render or check. Its update is repeated later.
    pub(super) fn interrupt(&mut self, now: Duration) {
        let Some(update) = self.updater.cancel(now, &mut self.outputs) else {
            return;
        };
        if update.candidate.is_some() || update.is_partial {
            self.updater.record_unwritten(&update, None, None);
        }
        let Some(candidate) = update.candidate.clone() else {
            return self.updater.invalidate();
        };
        self.revisions
            .record_unwritten(candidate, &update.revision, None, Some(now));
    }

    /// Cancels the running render or check, unless it belongs to a demotion.
    pub(super) fn interrupt_change(&mut self, now: Duration) {
        if self.demotion == Demotion::Settled {
            self.interrupt(now);
        }
    }

    /// Starts an update that has no candidate, or returns the time until which it must wait.
    pub(super) fn refresh(
        &mut self,
        purpose: Purpose,
        revision: Revision,
        state: &Arc<ClusterState>,
        binds: Option<Binds>,
        facts: &Facts<'_>,
    ) -> Option<Duration> {
        // The `check` setting would put a rejected bind where the program is reading the last partial update.
        let may_fail_in_place = self.settings().check.is_some()
            && matches!(self.updater.error(), Some(UpdateError::Check(_)))
            && self.updater.older_binds(state) != binds.as_ref();
        let until = match self.settings().reconfigure_confirm {
            Some(_) => facts.program.may_confirm_until(),
            None => facts.program.reads_files_until(),
        };
        if may_fail_in_place && until > Some(facts.now()) {
            return until;
        }
        self.render(purpose, None, revision, state, binds, facts.now());
        None
    }

    /// Starts an update for this revision and this cluster state. With `binds`, the update is partial.
    pub(super) fn render(
        &mut self,
        purpose: Purpose,
        candidate: Option<Candidate>,
        revision: Revision,
        state: &Arc<ClusterState>,
        binds: Option<Binds>,
        now: Duration,
    ) {
        let mut cluster_state = Arc::clone(state);
        let is_partial = binds.is_some();
        if let Some(binds) = binds {
            Arc::make_mut(&mut cluster_state).binds = binds;
        }
        if !Arc::ptr_eq(&state.inputs, &revision.inputs) {
            Arc::make_mut(&mut cluster_state).inputs = Arc::clone(&revision.inputs);
        }
        let repeats_first_check =
            purpose == Purpose::Change && self.startup.first_check() == FirstCheck::Required;
        let request = RenderRequest {
            cluster_state: Arc::clone(&cluster_state),
            base: revision.base.clone(),
            settings: Arc::clone(self.current.settings()),
            paths: self.current.paths(),
            purpose,
            // An error in another role must never block a promotion, a demotion or new endpoints. A revision whose first
            // check was deferred is on disk, but is as untested as a candidate.
            roles: if candidate.is_some() || repeats_first_check {
                Roles::All
            } else {
                Roles::Current
            },
            baseline: candidate
                .as_ref()
                .and_then(|candidate| self.revisions.baseline(candidate, &revision)),
        };
        let update = DiskUpdate {
            purpose,
            candidate,
            info: self.info(&revision),
            revision,
            cluster_state,
            is_partial,
            reads_leaders: None,
            reads_replicas: None,
            reads_peers: false,
            is_checked: false,
            repeats_check: false,
            startup_change: None,
            since: now,
        };
        self.updater.render(update, request, &mut self.outputs);
    }

    /// Renders the files on disk again, with the current election state.
    pub(super) fn render_demotion(&mut self, term: u64, facts: &Facts<'_>) {
        let Some(written) = self.updater.written().cloned() else {
            // No write has succeeded, so the program has never started.
            self.demotion = Demotion::Settled;
            return;
        };
        let mut state = written.cluster_state;
        Arc::make_mut(&mut state).election = facts.leadership.election(facts.clocks);
        self.demotion = Demotion::Rendering;
        let purpose = Purpose::Demotion(term);
        self.render(purpose, None, written.revision, &state, None, facts.now());
    }

    /// Renders the changed binds of a terminating Pod. Returns when a failed update is next due.
    ///
    /// Uses the revision that the program has loaded. An edit on disk can be refused, or need a restart.
    pub(super) fn render_while_terminating(&mut self, facts: &Facts<'_>) -> Option<Duration> {
        let (written, binds) = (
            self.updater.written()?,
            &facts.observed.state.as_ref()?.binds,
        );
        let loaded = self.loaded.as_ref().unwrap_or(written);
        let has_changed = [written, loaded]
            .iter()
            .any(|it| it.cluster_state.binds != *binds);
        // If that reload succeeds, the program must not get the previous Secret again.
        let reloads_secret =
            facts.program.is_reloading() && written.revision.secrets != loaded.revision.secrets;
        if !self.updater.is_idle() || !has_changed || reloads_secret {
            return None;
        }
        let mut state = Arc::clone(&written.cluster_state);
        let revision = loaded.revision.clone();
        Arc::make_mut(&mut state).binds.clone_from(binds);
        let binds = self.updater.partial_binds(&revision, &state);
        if binds.is_none() && !self.updater.is_stale(&revision, &state, facts.now()) {
            return self.updater.retry_at();
        }
        self.refresh(Purpose::Terminating, revision, &state, binds, facts)
    }

    /// Checks and writes the rendered files, unless the render failed or binds or missing members block the start.
    pub(super) fn on_rendered(&mut self, result: RenderResult, facts: &Facts<'_>) {
        if result.reads_leaders == Some(true) {
            self.outputs.push(Output::ReadLeaders(true));
        }
        if result.reads_replicas == Some(true) {
            self.outputs.push(Output::ReadReplicas(true));
        }
        let Some(mut update) = self.updater.rendered() else {
            return;
        };
        if self.is_frozen_for(&update, facts) {
            return;
        }
        update.reads_leaders = result.reads_leaders;
        update.reads_replicas = result.reads_replicas;
        update.reads_peers = result.reads_peers;
        if let Err(error) = self.track_peer_use(&update) {
            return self.reject(update, error, facts);
        }
        let Some(result) = result.config else {
            return self.block(update);
        };
        if !update.is_partial {
            self.startup.evaluate(
                &update.cluster_state,
                &update.revision.base,
                self.current.settings(),
                facts,
                &mut self.outputs,
            );
        }
        if self.startup.blocks_writes() {
            // Publish the configuration without writing files or starting the program. Ignore render errors, because
            // the bind data or some members are missing.
            if let Ok(rendered) = result {
                self.current
                    .publish(&update.cluster_state, rendered, &mut self.outputs);
            }
            self.conclude(&update, None, None, facts.now());
            return self.block(update);
        }
        let write = match result {
            Ok(rendered) => Write {
                config: Arc::new(rendered),
                cluster_state: Arc::clone(&update.cluster_state),
                settings: Arc::clone(self.current.settings()),
                paths: self.current.paths(),
                is_edit: self.updater.is_edit(&update),
            },
            Err(errors) => return self.reject(update, UpdateError::Config(errors), facts),
        };
        update.repeats_check = update.purpose == Purpose::Change
            && update.candidate.is_none()
            && !self.changes_disk(&write)
            && self.ignored_check.take_request();
        if update.repeats_check || self.needs_check(&update, &write) {
            self.updater.check(update, write);
            self.updater.start_check(facts.now(), &mut self.outputs);
        } else {
            self.start_write(update, write, facts);
        }
    }

    /// Returns whether a render needs a check. Demotions, rollbacks and unchanged files skip the check.
    fn needs_check(&self, update: &DiskUpdate, write: &Write) -> bool {
        if write.settings.check.is_some() {
            return self.needs_check_in_place(update, write);
        }
        // A check cannot prevent a change to a watched file, whose path is absolute.
        let is_rendered = |(path, _): &(&String, &String)| !path.starts_with('/');
        let (old, new) = (self.updater.files(), &write.config.tracked);
        let is_unchanged = || {
            let written = old.iter().filter(is_rendered);
            (old == *new || written.eq(new.iter().filter(is_rendered)))
                && self.current.config().is_some_and(|known| {
                    known.cluster_state.inputs.files == write.cluster_state.inputs.files
                        && known.environment == write.config.environment
                })
        };
        // The files on disk do not show whether those of another role have changed.
        let has_other_role = write.config.staged.len() > 1;
        !write.config.staged.is_empty()
            && match self.startup.first_check() {
                FirstCheck::Normal => has_other_role || !is_unchanged(),
                FirstCheck::Deferred => false,
                FirstCheck::Required => true,
            }
    }

    /// Returns whether to run the command of the `check` setting, which also sees the watched files.
    fn needs_check_in_place(&self, update: &DiskUpdate, write: &Write) -> bool {
        let (Some(written), Some(_)) = (self.updater.written(), self.current.config()) else {
            return true;
        };
        // The files of a leader must reach the disk only through a write that a demotion knows about.
        let is_promotion = update.is_leader() && !written.is_leader();
        matches!(update.purpose, Purpose::Change | Purpose::Terminating)
            && self.changes_disk(write)
            && !is_promotion
    }

    /// Returns whether a write changes a file or the environment.
    fn changes_disk(&self, write: &Write) -> bool {
        let environment = self.current.config().map(|it| &it.environment);
        self.updater.files() != write.config.tracked
            || environment != Some(&write.config.environment)
    }

    /// Handles the exit of the `check` hook or a staging error.
    pub(super) fn on_checked(
        &mut self,
        ended: Result<Event, Vec<DiskError>>,
        secrets: &Secrets,
        facts: &Facts<'_>,
    ) {
        let Some((update, write, error)) = self.updater.checked(ended, secrets, facts.now()) else {
            return self.updater.start_check(facts.now(), &mut self.outputs);
        };
        let is_reverted = update
            .candidate
            .as_ref()
            .is_some_and(|it| !self.revisions.is_pending(it));
        if is_reverted || self.is_frozen_for(&update, facts) {
            return self.updater.invalidate();
        }
        self.has_passed_check |= error.is_none();
        match error {
            Some(error) if update.repeats_check => self.fail_repeated_check(error, facts.now()),
            Some(error) => {
                let may_write = match write.settings.check {
                    Some(_) => self.start_despite(&update, &error),
                    None => self.defer_first_check(&update, &write),
                };
                if !may_write {
                    return self.reject(update, error, facts);
                }
            }
            None => {}
        }
        // A newer edit or cluster state follows. Otherwise, frequent changes would never reach the disk.
        self.start_write(update, write, facts);
    }

    /// Returns whether the program starts with files that the `check` setting rejects, because no other files work.
    ///
    /// The command can depend on files that the image's entrypoint creates, so the program has to decide. For
    /// example, a broken copy that the previous container made must not block its own fix.
    fn start_despite(&mut self, update: &DiskUpdate, error: &UpdateError) -> bool {
        let has_other_files = match self.updater.written() {
            Some(_) => self.has_passed_check || !self.verifier.has_exited(),
            None => update.candidate.is_some() && self.revisions.accepted().is_some(),
        };
        if has_other_files {
            return false;
        }
        let line = LogRecord::warn(
            "the check failed, starting anyway because this Pod has no files that pass it",
        );
        self.outputs
            .push(Output::Log(line.with("error", error.lines().join("; "))));
        self.ignored_check.ignore(error.clone());
        true
    }

    /// Returns whether to write an update's files although its check failed, and to repeat the check before the start.
    fn defer_first_check(&mut self, update: &DiskUpdate, write: &Write) -> bool {
        let is_last_resort = match update.candidate {
            // A revision from the cache can start the program instead.
            Some(_) => self.revisions.own_copy().is_none(),
            None => self.startup.first_check() == FirstCheck::Normal,
        };
        is_last_resort
            && self.updater.failures(update) == 0
            && self.startup.defer_check(write, &mut self.outputs)
    }

    /// Writes an update, unless it is an edit that needs a restart.
    ///
    /// Such an edit stays off the disk until the restart may begin, and during an early drain. In the meantime, the
    /// program can still reload the cluster state and renewed Secrets.
    fn start_write(&mut self, mut update: DiskUpdate, write: Write, facts: &Facts<'_>) {
        let (files, environment) = (&write.config.tracked, write.config.environment.digest());
        let (program, lines) = (facts.program, &write.config.startup_lines);
        update.startup_change = program.startup_change(files, lines);
        self.track_startup_change(&update);
        let needs_restart = update.candidate.is_some()
            && !program.wants_restart()
            && (program.would_restart(files, environment, lines, self.prefers_restart(&update))
                || (program.may_reload() && self.needs_start(&update)));
        if needs_restart {
            self.updater.postpone(update, write);
            self.outputs.push(Output::RestartRequired);
        } else {
            self.updater.write(update, write, &mut self.outputs);
        }
    }

    /// Records whether an edit of the ConfigMaps changes a setting that the program reads only at startup.
    fn track_startup_change(&mut self, update: &DiskUpdate) {
        let revision = update.revision.config_maps.id();
        let is_rollback = self
            .revisions
            .attempt()
            .is_some_and(|it| it.rollback.is_some());
        if !is_rollback
            && self
                .written()
                .is_some_and(|it| it.config_maps.id() != revision)
        {
            self.startup_change = update.startup_change.clone().map(|it| (revision, it));
        }
    }

    /// Returns the last edit of the ConfigMaps and the setting because of which it needs a restart, if it needs one.
    pub(crate) fn startup_change(&self) -> Option<&(ConfigMapRevisionId, StartupChange)> {
        self.startup_change.as_ref()
    }

    /// Writes or blocks the edit that needs a restart, or validates the blocked edits again.
    pub(super) fn on_restart_turn(&mut self, turn: RestartTurn) {
        match (self.updater.take_postponed(), turn) {
            (Some((update, write)), RestartTurn::Now) => {
                self.updater.write(update, write, &mut self.outputs);
            }
            (Some((update, _)), RestartTurn::Wait) => {
                self.awaits_restart = true;
                self.block(update);
            }
            (None, RestartTurn::Now) => {
                self.awaits_restart = false;
                self.revisions.revalidate();
            }
            (None, RestartTurn::Wait) => {}
        }
    }

    /// Returns whether the rollout prefers a restart for an update whose ConfigMaps the program has yet to load.
    fn prefers_restart(&self, update: &DiskUpdate) -> bool {
        let is_attempted = |update: &DiskUpdate| self.revisions.is_attempted(&update.revision);
        self.revisions
            .attempt()
            .is_some_and(|it| it.prefers_restart)
            && is_attempted(update)
            && !self.loaded.as_ref().is_some_and(is_attempted)
    }

    /// Returns whether the rollout needs a start with an update's ConfigMaps, and the program has had others.
    pub(super) fn needs_start(&self, update: &DiskUpdate) -> bool {
        let revision = update.revision.config_maps.id();
        self.revisions.attempt().is_some_and(|it| it.needs_start)
            && self.revisions.is_attempted(&update.revision)
            && self.last_start.has_had_other_than(revision)
    }

    /// Handles the result of a write.
    pub(super) fn on_written(
        &mut self,
        written: Result<WriteReport, WriteError>,
        facts: &Facts<'_>,
    ) {
        let Some((update, rendered)) = self.updater.wrote() else {
            return;
        };
        let is_stray = match &written {
            Ok(_) => self.demotion != Demotion::Settled,
            Err(error) => error.partial,
        };
        self.outputs.push(Output::WriteEnded {
            is_torn: written.as_ref().is_err_and(|error| error.partial),
            is_stray_promotion: is_stray && update.is_leader(),
        });
        match written {
            Ok(written) => self.accept(update, rendered, written, facts),
            Err(error) => {
                if error.partial {
                    self.updater.torn(&update);
                }
                self.reject(update, UpdateError::Disk(error.errors), facts);
            }
        }
    }

    /// Accepts a written update, and delivers its files to the lifecycle.
    fn accept(
        &mut self,
        update: DiskUpdate,
        rendered: Arc<RenderedConfig>,
        report: WriteReport,
        facts: &Facts<'_>,
    ) {
        let files = Arc::clone(&rendered.tracked);
        let previous = self.updater.written();
        let is_promotion = update.is_leader() && !previous.is_some_and(DiskUpdate::is_leader);
        // A new leader that changes no file does not affect a follower's program.
        let has_new_leader = update.leader().is_some_and(|leader| {
            previous.and_then(DiskUpdate::leader) != Some(leader)
                && (leader.is_self || self.updater.files() != files)
        });
        self.track_changes(&update, &rendered);
        self.ignored_check.record_written(&update);
        if self.restarts_window(&update.revision) {
            self.verifier.begin();
        }
        if let Some(candidate) = &update.candidate {
            self.revisions.accept(candidate, update.revision.clone());
            self.verifier.forget_reloads();
        }
        self.current.set_drifted(report.drifted);
        if !report.restored.is_empty() {
            self.outputs.push(Output::Restored(report.restored));
        }
        let rendered = Arc::unwrap_or_clone(rendered);
        self.current
            .publish(&update.cluster_state, rendered, &mut self.outputs);
        self.conclude(&update, Some(&files), None, facts.now());
        self.updater
            .record_written(update.clone(), files, facts.clocks.lifecycle.wall);
        self.track_attempt();
        if has_new_leader {
            self.outputs.push(Output::LeaderChanged);
        }
        // The templates of a pending change can still need the Leases.
        if update.reads_leaders == Some(false) && !self.revisions.has_changes() {
            self.outputs.push(Output::ReadLeaders(false));
        }
        if update.reads_replicas == Some(false) && !self.revisions.has_changes() {
            self.outputs.push(Output::ReadReplicas(false));
        }
        let is_installed = self.startup.gate() != StartGate::Open && report.installed;
        if matches!(update.purpose, Purpose::Demotion(_)) {
            return self.demoted(update);
        }
        // The demoted files follow immediately, so do not start anything with these files.
        if self.demotion != Demotion::Settled || !self.open_gate(&update, facts) {
            return;
        }
        if update.purpose == Purpose::Change {
            self.startup.check_passed();
        }
        let kind = if is_promotion {
            DeliveryKind::Promotion
        } else if self.prefers_restart(&update)
            && self.revisions.stable() == Some(update.revision.config_maps.id())
        {
            DeliveryKind::Return
        } else {
            DeliveryKind::Change
        };
        self.deliver(update, kind, is_installed);
    }

    /// Records what a written update changes, and whether it was checked, before it replaces the previous update.
    fn track_changes(&mut self, update: &DiskUpdate, rendered: &RenderedConfig) {
        let to = update.revision.config_maps.id();
        if self.written().is_some_and(|it| it.config_maps.id() != to) {
            self.without_effect = Some(to);
        }
        let environment = self.current.config().map(|it| &it.environment);
        if self.updater.files() != rendered.tracked || environment != Some(&rendered.environment) {
            self.without_effect = None;
        }
        if update.is_checked {
            self.loads.has_unchecked_secrets = false;
        } else if self.updater.written().map(SecretInputs::of) != Some(SecretInputs::of(update))
            && self.updater.files() != rendered.tracked
        {
            self.loads.has_unchecked_secrets = true;
        }
    }

    /// Returns whether writing this revision begins a new stability window.
    fn restarts_window(&self, revision: &Revision) -> bool {
        let Some(before) = self.updater.written().map(|it| &it.revision) else {
            return false;
        };
        // Frequent changes to other parts, such as Secret renewals, must not keep an edit unverified.
        before.config_maps != revision.config_maps
            || (self.verifier.is_verified() && !before.has_same_content(revision))
    }

    /// Tells the verifier the member's current attempt, and whether its ConfigMaps are on disk.
    pub(super) fn track_attempt(&mut self) {
        let attempt = self.revisions.attempt().map(|it| it.number);
        self.verifier.follow(attempt, self.has_attempted_files());
    }

    /// Passes the demoted files to the lifecycle.
    fn demoted(&mut self, update: DiskUpdate) {
        if self.demotion == Demotion::Rendering {
            self.demotion = Demotion::Settled;
        }
        self.updater.invalidate();
        if self.startup.gate() == StartGate::Open {
            self.deliver(update, DeliveryKind::Demotion, false);
        }
    }

    /// Updates the start gate after a write. Returns whether the program can have the files.
    fn open_gate(&mut self, update: &DiskUpdate, facts: &Facts<'_>) -> bool {
        self.outputs.push(Output::CurrentChanged);

        // The leader is unknown during an offline start, so the program runs without a leader.
        // Neither does a replay wait for one, because this member is no candidate until its end.
        let has_leader = facts.is_offline()
            || self.replay() != ReplayPhase::Idle
            || !facts.leadership.participates()
            || update.leader().is_some();
        self.startup.written(if has_leader {
            LeaderWait::Satisfied
        } else {
            LeaderWait::Awaited
        });
        // Rollbacks and edits after the first start do not wait for a leader, because they may be required to elect
        // one. Neither does a deferred check, without which the member is no candidate. A terminating Pod no longer
        // follows the election.
        let delivered = self.delivered.as_ref();
        has_leader
            || self.startup.first_check() == FirstCheck::Required
            || update.purpose == Purpose::Terminating
            || delivered.is_some_and(|it| !it.revision.has_same_content(&update.revision))
    }

    /// Passes the files on disk to the lifecycle, with the matching environment.
    fn deliver(&mut self, update: DiskUpdate, kind: DeliveryKind, is_installed: bool) {
        let Some(config) = self.current.config() else {
            return;
        };
        if self.delivered.is_none() {
            let overridden = startup_log::overridden_hooks(&config.settings, &config.package);
            let lines = overridden.into_iter().map(LogRecord::info);
            self.outputs.extend(lines.map(Output::Log));
        }
        let delivery = Delivery {
            kind,
            files: self.updater.files(),
            environment: config.environment.digest(),
            startup_lines: config.startup_lines.clone(),
            prefers_restart: self.prefers_restart(&update),
            is_installed,
            awaits_check: self.startup.first_check() != FirstCheck::Normal,
        };
        self.outputs.push(Output::Deliver(delivery));
        self.delivered = Some(update);
    }

    /// Records an update that must wait for a bind, for the leader of a bound group, for the peers, or for a restart.
    fn block(&mut self, update: DiskUpdate) {
        self.updater.record_unwritten(&update, None, None);
        if let Some(candidate) = update.candidate {
            self.revisions.block(candidate, &update.revision);
        }
    }

    /// Records an update that has an error.
    pub(super) fn reject(&mut self, update: DiskUpdate, error: UpdateError, facts: &Facts<'_>) {
        // A rejected bind must not block a Secret. An edit must be valid with the binds that a new Pod would have.
        if error.is_invalid_input()
            && update
                .candidate
                .as_ref()
                .is_some_and(|it| !it.has_config_maps())
            && let Some(binds) = self.updater.older_binds(&update.cluster_state).cloned()
        {
            let (state, now) = (&update.cluster_state, facts.now());
            return self.render(
                update.purpose,
                update.candidate,
                update.revision,
                state,
                Some(binds),
                now,
            );
        }
        // The history already has the error that led to a partial refresh.
        if update.candidate.is_some() || !update.is_partial {
            self.conclude(&update, None, Some(error.clone()), facts.now());
        }
        let backoff = updater::backoff(self.updater.failures(&update));
        let retry_at = error.is_temporary().then(|| facts.now() + backoff);
        self.updater
            .record_unwritten(&update, Some(&error), retry_at);
        if let Purpose::Demotion(term) = update.purpose {
            self.demotion = Demotion::Settled;
            if self.startup.gate() == StartGate::Open {
                self.outputs.push(Output::DemotionFailed(term, error));
            }
        } else if self.is_task(facts.observed) {
            let (errors, code) = (error.lines(), EX_CONFIG);
            self.outputs.push(Output::CannotStart { errors, code });
        } else if let Some(candidate) = update.candidate {
            self.revisions
                .record_unwritten(candidate, &update.revision, Some(error), retry_at);
        }
    }

    /// Reports an update for the history, before the updater records it. `written` contains any new files.
    fn conclude(
        &mut self,
        update: &DiskUpdate,
        written: Option<&Arc<Files>>,
        error: Option<UpdateError>,
        now: Duration,
    ) {
        let is_rollback = update.purpose == Purpose::Rollback;
        let loads_stored_copy = self.revisions.attempt().is_some_and(|it| it.is_stored)
            && self.revisions.is_attempted(&update.revision)
            && !self.has_attempted_files();
        let id = &update.info.id;
        let cause = if loads_stored_copy {
            Some(format!(
                "loading revision {id} from the stored copy in the rollout state"
            ))
        } else {
            is_rollback.then(|| format!("rolling back to revision {id}"))
        };
        let before = self.updater.files();
        self.outputs.push(Output::Concluded(Box::new(Conclusion {
            cause,
            restores_revision: is_rollback || loads_stored_copy,
            info: update.info.clone(),
            cluster_state: Arc::clone(&update.cluster_state),
            base: update.revision.base.clone(),
            on_disk: Arc::clone(written.unwrap_or(&before)),
            before,
            startup_change: update.startup_change.clone().filter(|_| written.is_some()),
            error,
            keeps_inputs: update.candidate.is_none()
                && !is_rollback
                && (update.is_partial || self.revisions.is_behind()),
            duration: now.saturating_sub(update.since),
        })));
    }
}
