//! Writes or rejects a render, records it in the history, and notifies the lifecycle.

use std::sync::Arc;
use std::time::Duration;

use kubesup_common::truncate;
use kubesup_lifecycle::{Event, Files};
use kubesup_render::revision::RenderedConfig;
use kubesup_state::ClusterState;

use super::super::recorder::RenderOutcome;
use super::super::request::Purpose;
use super::super::start_gate::{Leader, StartGate};
use super::super::{
    Clocks, DrainMode, LogRecord, Output, Service, Write, WriteError, WriteReport, policy,
    startup_log,
};
use super::{Demotion, PendingRender, Work};
use crate::history::Edited;
use crate::snapshot::RevisionInfo;

/// The delay before kubesup retries a failed write of the rendered files.
///
/// Rationale: the disk may be full only briefly.
/// At the limit: kubesup renders and writes the files again.
const RETRY_WRITE: Duration = Duration::from_secs(5);

impl Service {
    /// Starts writing an accepted render.
    pub(super) fn start_write(
        &mut self,
        pending: Arc<PendingRender>,
        write: Write,
        clocks: Clocks,
    ) {
        if let Some(known) = &pending.revision
            && self.rollback.target().is_none()
        {
            known.advance_to(&mut self.revisions.accepted, clocks.lifecycle.wall);
        }
        let revision = Arc::clone(&write.revision);
        self.recent_secrets.record(&write);
        self.lifecycle.await_write();
        self.outputs.push(Output::Write(write));
        self.rendering.work = Work::Writing(pending, revision);
    }

    /// Handles the result of a write.
    pub(crate) fn on_written(&mut self, written: Result<WriteReport, WriteError>, clocks: Clocks) {
        let Work::Writing(pending, revision) = std::mem::take(&mut self.rendering.work) else {
            return;
        };
        self.lifecycle.write_ended();
        let is_stray = match &written {
            Ok(_) => self.rendering.demotion != Demotion::Settled,
            Err(write_error) => write_error.partial,
        };
        if is_stray && pending.cluster_state.election.is_self_leader() {
            self.lifecycle.record_stray_promotion(&revision.tracked);
        }
        match written {
            Ok(written) => self.accept(&pending, revision, written, clocks),
            Err(WriteError {
                errors,
                partial: in_part,
            }) => {
                if in_part {
                    self.lifecycle
                        .record_torn_write(&revision.tracked, clocks.lifecycle);
                }
                self.rendering.retry_at = Some(clocks.lifecycle.mono + RETRY_WRITE);
                self.reject(&pending, errors, clocks);
            }
        }
        self.demote_when_free(clocks);
    }

    fn accept(
        &mut self,
        pending: &PendingRender,
        revision: Arc<RenderedConfig>,
        written: WriteReport,
        clocks: Clocks,
    ) {
        let before = Arc::clone(self.current.on_disk());
        let files = Arc::clone(&revision.tracked);
        self.current.written(&files, written.drifted);
        self.current.set_base(&pending.base);
        if let Some(known) = &pending.revision {
            known.advance_to(&mut self.revisions.current, clocks.lifecycle.wall);
        }
        let is_leader = |cluster_state: &ClusterState| cluster_state.election.is_self_leader();
        let was_leader = self
            .current
            .service()
            .is_some_and(|known| is_leader(&known.cluster_state));
        let is_promotion = is_leader(&pending.cluster_state) && !was_leader;
        let revision = Arc::unwrap_or_clone(revision);
        match pending.purpose {
            Purpose::Change | Purpose::Rollback => self.rendering.rejected = None,
            Purpose::Refresh => self.finish_refresh(pending, &[], clocks),
            Purpose::Demotion(_) => {}
        }
        let outputs = &mut self.outputs;
        if self.rendering.rejected.is_some() {
            self.current
                .publish(&pending.cluster_state, revision, outputs);
        } else {
            self.current
                .accept(&pending.cluster_state, revision, outputs);
        }
        self.record(pending, &before, &[], clocks);
        if self.gate != StartGate::Open && written.installed {
            self.lifecycle.set_installed();
        }
        if is_promotion {
            self.lifecycle.record_promotion(&files);
        }
        let rendered = Event::Rendered {
            files,
            change: None,
        };
        self.conclude(pending, vec![rendered], clocks);
    }

    pub(super) fn reject(&mut self, pending: &PendingRender, errors: Vec<String>, clocks: Clocks) {
        if pending.purpose == Purpose::Refresh {
            self.finish_refresh(pending, &errors, clocks);
        } else {
            self.current.reject(&errors, &mut self.outputs);
        }
        if pending.purpose == Purpose::Change {
            self.record_rejected_edit(pending, clocks);
        }
        let before = Arc::clone(self.current.on_disk());
        self.record(pending, &before, &truncate::lines(&errors), clocks);
        self.conclude(pending, Vec::new(), clocks);
    }

    /// Rejects a render whose inputs are invalid, as opposed to a write error or a timeout.
    pub(super) fn reject_invalid(
        &mut self,
        pending: &PendingRender,
        errors: Vec<String>,
        clocks: Clocks,
    ) {
        self.roll_back_at_startup(pending.revision.as_ref(), &errors, clocks);
        self.reject(pending, errors, clocks);
    }

    /// Passes the result of a render to the lifecycle. `events` is empty after a rejection.
    fn conclude(&mut self, pending: &PendingRender, events: Vec<Event>, clocks: Clocks) {
        match pending.purpose {
            // The demoted files follow immediately, so do not start anything with these files.
            Purpose::Change | Purpose::Rollback | Purpose::Refresh
                if self.rendering.demotion != Demotion::Settled =>
            {
                self.debouncer.changed(clocks.lifecycle.mono);
            }
            Purpose::Change | Purpose::Refresh => self.changed(events, pending.purpose, clocks),
            Purpose::Rollback => {
                self.changed(events, pending.purpose, clocks);
                self.rollback_files_ready(clocks);
            }
            Purpose::Demotion(term) => self.demoted(events, term, clocks),
        }
    }

    /// Passes an accepted render to the lifecycle.
    fn changed(&mut self, events: Vec<Event>, purpose: Purpose, clocks: Clocks) {
        if events.is_empty() {
            return;
        }
        self.update_policy();
        self.leadership.record_render();
        self.suitability_rendered(clocks);
        let has_leader =
            // The leader is unknown during an offline start, so the program runs without a leader.
            self.observed.restored_at.is_some()
                || !self.leadership.participates()
                // Use the rendered election state. A newer leader appears in the next render.
                || self
                    .current
                    .service()
                    .is_some_and(|service| service.cluster_state.election.leader.is_some());
        let leader = if has_leader {
            Leader::Satisfied
        } else {
            Leader::Awaited
        };
        self.gate = self.gate.after_writing(leader);
        // Rollbacks and edits after the first start do not wait for a leader, because they may be required to elect
        // one.
        let id = |known: &Option<RevisionInfo>| known.as_ref().map(|known| known.id.clone());
        let is_edit = id(&self.last_sent) != id(&self.revisions.current);
        let proceeds = self.gate == StartGate::Open && (purpose == Purpose::Rollback || is_edit);
        if leader == Leader::Awaited && !proceeds {
            return;
        }
        self.send_environment();
        if self.last_sent.is_none()
            && let Some(service) = self.current.service()
        {
            let overridden = startup_log::overridden_hooks(&service.settings, &service.package);
            let lines = overridden.into_iter().map(LogRecord::info);
            self.outputs.extend(lines.map(Output::Log));
        }
        self.last_sent.clone_from(&self.revisions.current);
        for event in events {
            let event = match event {
                Event::Rendered { files, .. } => Event::Rendered {
                    files,
                    change: self.recorder.pending_change(),
                },
                other => other,
            };
            self.feed(event, clocks);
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
        self.lifecycle.set_policy(policy);
    }

    /// Passes the environment to the lifecycle. Call this only together with the matching files.
    pub(crate) fn send_environment(&mut self) {
        if let Some(service) = self.current.service() {
            self.lifecycle.set_environment(service.environment.digest());
        }
    }

    /// Records a render in the history. `before` contains the previous files.
    pub(super) fn record(
        &mut self,
        pending: &PendingRender,
        before: &Files,
        rejections: &[String],
        clocks: Clocks,
    ) {
        let duration = clocks.lifecycle.mono.saturating_sub(pending.since);
        let (store, versions) = (&self.store, pending.revision.as_ref());
        let edited = |object: &str| {
            // The object may have changed again since the render.
            let version = versions?.objects.get(object)?;
            let edit = store.edit(object, version)?;
            Some(Edited {
                object: object.to_owned(),
                manager: edit.manager.clone(),
                time: edit.time.0.to_string(),
            })
        };
        let rollback_target = pending.revision.as_ref();
        let rollback_target = rollback_target.filter(|_| pending.purpose == Purpose::Rollback);
        self.recorder.rendered(
            &RenderOutcome {
                cause: rollback_target.map(|known| {
                    format!("rolling back to previously applied revision {}", known.id)
                }),
                cluster_state: &pending.cluster_state,
                base: &pending.base,
                before,
                on_disk: self.current.on_disk(),
                rejections,
                keeps_inputs: matches!(pending.purpose, Purpose::Refresh | Purpose::Demotion(_)),
                edited: &edited,
                duration,
            },
            clocks.lifecycle,
            &mut self.outputs,
        );
    }
}
