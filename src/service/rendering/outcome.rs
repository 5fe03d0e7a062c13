//! Writes or rejects a render, records it in the history, and notifies the lifecycle.

use std::sync::Arc;
use std::time::Duration;

use super::super::gate::{Leader, StartGate};
use super::super::request::Purpose;
use super::super::story::Tried;
use super::super::{
    Clocks, Drains, Line, Output, Service, Unwritten, Write, Written, beginning, policy,
};
use super::{Asked, Demotion, Work};
use crate::history::Edited;
use crate::snapshot::Known;
use kubesup_common::excerpt;
use kubesup_lifecycle::{Event, Files};
use kubesup_render::revision::Revision;
use kubesup_state::World;

/// The delay before kubesup retries a failed write of the rendered files.
///
/// Rationale: the disk may be full only briefly.
/// At the limit: kubesup renders and writes the files again.
const RETRY_WRITE: Duration = Duration::from_secs(5);

impl Service {
    /// Starts writing an accepted render.
    pub(super) fn bring(&mut self, asked: Arc<Asked>, write: Write, clocks: Clocks) {
        if let Some(known) = &asked.revision
            && self.fallback.instead().is_none()
        {
            known.moved_to(&mut self.revisions.accepted, clocks.life.wall);
        }
        let revision = Arc::clone(&write.revision);
        self.recent_secrets.note(&write);
        self.life.await_write();
        self.outputs.push(Output::Write(write));
        self.rendering.work = Work::Writing(asked, revision);
    }

    /// Handles the result of a write.
    pub(crate) fn on_written(&mut self, written: Result<Written, Unwritten>, clocks: Clocks) {
        let Work::Writing(asked, revision) = std::mem::take(&mut self.rendering.work) else {
            return;
        };
        self.life.write_ended();
        let is_stray = match &written {
            Ok(_) => self.rendering.demotion != Demotion::Settled,
            Err(unwritten) => unwritten.in_part,
        };
        if is_stray && asked.world.election.is_led_by_me() {
            self.life.note_stray_lead(&revision.files);
        }
        match written {
            Ok(written) => self.accept(&asked, revision, written, clocks),
            Err(Unwritten { problems, in_part }) => {
                if in_part {
                    self.life.note_torn_write(&revision.files, clocks.life);
                }
                self.rendering.retry_at = Some(clocks.life.mono + RETRY_WRITE);
                self.reject(&asked, problems, clocks);
            }
        }
        self.demote_when_free(clocks);
    }

    fn accept(&mut self, asked: &Asked, revision: Arc<Revision>, written: Written, clocks: Clocks) {
        let before = Arc::clone(self.in_force.on_disk());
        let files = Arc::clone(&revision.files);
        self.in_force.written(&files, written.drifted);
        self.in_force.made_of(&asked.base);
        if let Some(known) = &asked.revision {
            known.moved_to(&mut self.revisions.in_force, clocks.life.wall);
        }
        let led = |world: &World| world.election.is_led_by_me();
        let before_led = self
            .in_force
            .service()
            .is_some_and(|known| led(&known.world));
        let begins_to_lead = led(&asked.world) && !before_led;
        let revision = Arc::unwrap_or_clone(revision);
        match asked.purpose {
            Purpose::Change | Purpose::Fallback => self.rendering.rejected = None,
            Purpose::Refresh => self.finish_refresh(asked, &[], clocks),
            Purpose::Demotion(_) => {}
        }
        let outputs = &mut self.outputs;
        if self.rendering.rejected.is_some() {
            self.in_force.publish(&asked.world, revision, outputs);
        } else {
            self.in_force.accept(&asked.world, revision, outputs);
        }
        self.record(asked, &before, &[], clocks);
        let members = asked.world.members.values();
        let members = members.filter(|member| !member.terminating).count();
        if self.gate != StartGate::Begun && written.installed {
            self.life.set_installed();
        }
        // Before the first start, no program needs to be notified.
        let is_new = written.service_files && !self.gate.is_first();
        let rendered = Event::Rendered {
            files,
            // A promotion affects only this member, so do not stagger the restart.
            members: if begins_to_lead { 1 } else { members },
            change: None,
        };
        let updated = is_new.then_some(Event::FilesUpdated);
        let events = [rendered].into_iter().chain(updated).collect();
        self.conclude(asked, events, clocks);
    }

    pub(super) fn reject(&mut self, asked: &Asked, problems: Vec<String>, clocks: Clocks) {
        if asked.purpose == Purpose::Refresh {
            self.finish_refresh(asked, &problems, clocks);
        } else {
            self.in_force.reject(&problems, &mut self.outputs);
        }
        if asked.purpose == Purpose::Change {
            self.record_rejected_edit(asked, clocks);
        }
        let before = Arc::clone(self.in_force.on_disk());
        self.record(asked, &before, &excerpt::lines(&problems), clocks);
        self.conclude(asked, Vec::new(), clocks);
    }

    /// Rejects a render whose inputs are invalid, as opposed to a write error or a timeout.
    pub(super) fn refuse(&mut self, asked: &Asked, problems: Vec<String>, clocks: Clocks) {
        self.go_back_at_the_start(asked.revision.as_ref(), &problems, clocks);
        self.reject(asked, problems, clocks);
    }

    /// Passes the result of a render to the lifecycle. `events` is empty after a rejection.
    fn conclude(&mut self, asked: &Asked, events: Vec<Event>, clocks: Clocks) {
        match asked.purpose {
            // The demoted files follow immediately, so do not start anything with these files.
            Purpose::Change | Purpose::Fallback | Purpose::Refresh
                if self.rendering.demotion != Demotion::Settled =>
            {
                self.settle.changed(clocks.life.mono);
            }
            Purpose::Change | Purpose::Refresh => self.changed(events, asked.purpose, clocks),
            Purpose::Fallback => {
                self.changed(events, asked.purpose, clocks);
                self.files_came(clocks);
            }
            Purpose::Demotion(term) => self.demoted(events, term, clocks),
        }
    }

    /// Passes an accepted render to the lifecycle.
    fn changed(&mut self, events: Vec<Event>, purpose: Purpose, clocks: Clocks) {
        if events.is_empty() {
            return;
        }
        self.follow_the_policy();
        self.leadership.note_rendering();
        self.suitability_rendered(clocks);
        let has_leader =
            // The leader is unknown during an offline start, so the program runs without a leader.
            self.view.recalled.is_some()
                || !self.leadership.stands()
                // Use the rendered election state. A newer leader appears in the next render.
                || self
                    .in_force
                    .service()
                    .is_some_and(|service| service.world.election.leader.is_some());
        let leader = if has_leader {
            Leader::Enough
        } else {
            Leader::Awaited
        };
        self.gate = self.gate.after_writing(leader);
        // Rollbacks and edits after the first start do not wait for a leader, because they may be required to elect
        // one.
        let id = |known: &Option<Known>| known.as_ref().map(|known| known.id.clone());
        let is_edit = id(&self.given) != id(&self.revisions.in_force);
        let goes_on = self.gate == StartGate::Begun && (purpose == Purpose::Fallback || is_edit);
        if leader == Leader::Awaited && !goes_on {
            return;
        }
        self.give_environment();
        if self.given.is_none()
            && let Some(service) = self.in_force.service()
        {
            let idle = beginning::idle_hooks(&service.settings, &service.package);
            let lines = idle.into_iter().map(Line::info);
            self.outputs.extend(lines.map(Output::Say));
        }
        self.given.clone_from(&self.revisions.in_force);
        for event in events {
            let event = match event {
                Event::Rendered { files, members, .. } => Event::Rendered {
                    files,
                    members,
                    change: self.story.untold(),
                },
                other => other,
            };
            self.feed(event, clocks);
        }
    }

    /// Updates the lifecycle policy from the current configuration.
    fn follow_the_policy(&mut self) {
        let Some(service) = self.in_force.service() else {
            return;
        };
        let pod = &service.world.pod;
        let mut policy = policy(&service.settings, Some(pod), Some(&service.package));
        policy.drain = policy.drain.filter(|_| self.drains == Drains::Yes);
        let stop_signals = policy::stop_signals(&service.settings, pod);
        if self.stop_signals != stop_signals {
            self.stop_signals.clone_from(&stop_signals);
            self.outputs.push(Output::StopAt(stop_signals));
        }
        self.life.set_policy(policy);
    }

    /// Passes the environment to the lifecycle. Call this only together with the matching files.
    pub(crate) fn give_environment(&mut self) {
        if let Some(service) = self.in_force.service() {
            self.life.set_environment(service.environment.digest());
        }
    }

    /// Records a render in the history. `before` contains the previous files.
    pub(super) fn record(
        &mut self,
        asked: &Asked,
        before: &Files,
        rejections: &[String],
        clocks: Clocks,
    ) {
        let took = clocks.life.mono.saturating_sub(asked.since);
        let (fold, versions) = (&self.fold, asked.revision.as_ref());
        let edited = |object: &str| {
            // The object may have changed again since the render.
            let version = versions?.objects.get(object)?;
            let edit = fold.edit(object, version)?;
            Some(Edited {
                object: object.to_owned(),
                manager: edit.manager.clone(),
                time: edit.time.0.to_string(),
            })
        };
        let goes_back = asked.revision.as_ref();
        let goes_back = goes_back.filter(|_| asked.purpose == Purpose::Fallback);
        self.story.tried(
            &Tried {
                cause: goes_back.map(|known| {
                    format!(
                        "rolling back to previously applied revision {}",
                        known.id
                    )
                }),
                world: &asked.world,
                base: &asked.base,
                before,
                on_disk: self.in_force.on_disk(),
                rejections,
                keeps_inputs: matches!(asked.purpose, Purpose::Refresh | Purpose::Demotion(_)),
                edited: &edited,
                took,
            },
            clocks.life,
            &mut self.outputs,
        );
    }
}
