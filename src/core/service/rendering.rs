//! Owns when the newest view is rendered, and what becomes of a rendering: it goes to disk, and then the life cycle hears of it.
//! Never renders or writes itself, and never decides what a change means.

mod checking;

use std::sync::Arc;
use std::time::Duration;

use super::gate::{Leader, StartGate};
use super::request::{Made, Purpose, Request};
use super::story::Tried;
use super::{
    Clocks, Drains, Line, Output, Service, Unwritten, Write, Written, beginning, policy, user_toml,
};
use crate::core::history::Edited;
use crate::core::lifecycle::{Event, Files};
use crate::core::package::Base;
use crate::core::revision::Revision;
use crate::core::snapshot::Known;
use crate::core::world::World;
use checking::Checks;

/// As for every other usage error (sysexits).
const EX_USAGE: i32 = 64;

/// How long the making of one revision may take.
///
/// Limit: what its budgets allow is done in a second or two on one busy core; this is for a machine that is starved.
/// At it: the change is rejected as taking too long, and what runs stays as it is; it is tried again after a while.
pub(super) const LONGEST: Duration = Duration::from_secs(10);

/// What could not be written is tried again after this time, in case the disk was full for a moment.
///
/// Limit: a disk may be full for a moment.
/// At it: it is tried again.
const RETRY_WRITE: Duration = Duration::from_secs(5);

/// What took too long is made again after this time, and after twice as long each time that it does again.
///
/// Limit: a machine that is starved for a moment; what is too large for its budgets never comes here.
/// At it: it is tried again.
const RETRY_LATE: Duration = Duration::from_secs(10);

/// The longest such pause.
///
/// Limit: an operator who has given the machine back its processors does not wait longer.
/// At it: it is tried again.
const LONGEST_RETRY: Duration = Duration::from_secs(60);

/// What was asked for.
#[derive(Debug)]
pub(super) struct Asked {
    world: Arc<World>,
    /// The revision of its inputs.
    revision: Option<Known>,
    base: Base,
    purpose: Purpose,
    /// When, since the start of kubesup.
    since: Duration,
}

/// What becomes of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// It is waited for.
    Wanted,
    /// Something else had to be rendered first: what it was made from is rendered again.
    Overtaken,
    /// It was rejected meanwhile.
    TooLate,
}

/// Where the newest files without the lead are, once a lead has to be given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Demotion {
    /// No lead is being given up, or they are on disk.
    #[default]
    Settled,
    /// They are to be made, as soon as nothing else is.
    Due(u64),
    /// They are being made.
    Asked,
}

/// What is being made and written, one at a time.
#[derive(Debug, Default)]
pub(super) struct Rendering {
    work: Work,
    checks: Checks,
    demotion: Demotion,
    retry_at: Option<Duration>,
    /// How many in a row took too long.
    late: u32,
    /// What was made before the former history was read, to which it is added.
    early: Option<Made>,
}

#[derive(Debug, Default)]
enum Work {
    #[default]
    None,
    Making(Arc<Asked>, Fate),
    /// It waits for the `check` hook, and gives way to whatever is newer.
    Checking(Arc<Asked>, Write),
    Writing(Arc<Asked>, Arc<Revision>),
}

impl Rendering {
    pub(super) fn is_busy(&self) -> bool {
        matches!(self.work, Work::Making(..) | Work::Writing(..))
    }

    pub(super) fn demotion(&self) -> Demotion {
        self.demotion
    }

    pub(super) fn demotion_due(&mut self, term: u64) {
        self.demotion = Demotion::Due(term);
    }

    pub(super) fn demotion_asked(&mut self) {
        self.demotion = Demotion::Asked;
    }

    pub(super) fn demotion_settled(&mut self) {
        self.demotion = Demotion::Settled;
    }

    /// What is on its way to disk.
    pub(super) fn being_written(&self) -> Option<&Arc<World>> {
        match &self.work {
            Work::Writing(asked, _) => Some(&asked.world),
            Work::None | Work::Making(..) | Work::Checking(..) => None,
        }
    }

    /// When the `check` hook has taken too long.
    pub(super) fn check_late_at(&self) -> Option<Duration> {
        self.checks.late_at()
    }

    /// When what is being made has taken too long.
    pub(super) fn late_at(&self) -> Option<Duration> {
        match &self.work {
            Work::Making(asked, Fate::Wanted) => Some(asked.since + LONGEST),
            _ => None,
        }
    }
}

impl Service {
    pub(super) fn render_deadline(&self) -> Option<Duration> {
        // While one is made the newest waits for it; and all wait until `user.toml` has been read.
        let waits_for_file =
            self.offline.reads() || (self.in_force.is_pinned() && self.own.user.is_none());
        if self.is_final_rendering_done() || self.rendering.is_busy() || waits_for_file {
            return None;
        }
        let settings = self.in_force.settings();
        // The first complete view is rendered at once.
        let due = if self.gate.is_first() {
            self.settle.due(Duration::ZERO, Duration::ZERO)
        } else {
            self.settle.due(settings.settle_quiet, settings.settle_max)
        };
        due.into_iter().chain(self.rendering.retry_at).min()
    }

    /// Nothing is rendered any more in an end, nor after what runs once was rendered: then nobody needs to hear about files,
    /// and the kernel has the time until our end to give up the watches.
    pub(super) fn stop_watching_files(&mut self) {
        if self.is_final_rendering_done() && std::mem::take(&mut self.follows_files) {
            self.outputs.push(Output::StopWatchingFiles);
        }
    }

    fn is_final_rendering_done(&self) -> bool {
        let is_over = self.in_force.settings().once && !self.gate.is_first();
        self.life.is_ending() || is_over
    }

    /// Has the newest view rendered, when there is something new. While another is being rendered it waits for that.
    pub(super) fn render(&mut self, clocks: Clocks) {
        if self.is_final_rendering_done() {
            self.rendering.retry_at = None;
            return self.settle.done();
        }
        if self.rendering.is_busy() || self.rendering.demotion != Demotion::Settled {
            return self.settle.changed(clocks.life.mono);
        }
        if self.pin() {
            // What `user.toml` says is read before anything is rendered.
            return self.settle.changed(clocks.life.mono);
        }
        self.settle.done();
        self.rendering.retry_at = None;
        let base = self.layered_base();
        if self.gate.is_first()
            && let Err(problems) = self.refuse_binds(&base)
        {
            return self.cannot_start(&problems, clocks);
        }
        let world = self.view.world.clone();
        if let Some(world) = world.filter(|_| self.in_force.is_pinned()) {
            let (world, purpose) = self.fallback.choose(&world);
            // With the package that is on disk: a newer one may have been refused.
            let known = self.in_force.base();
            let known = known.filter(|_| purpose == Purpose::Fallback);
            let base = known.cloned().unwrap_or(base);
            let world = self.leadership.join(&world, clocks);
            self.ask(world, base, purpose, clocks);
        }
    }

    /// Has a world rendered.
    pub(super) fn ask(&mut self, world: Arc<World>, base: Base, purpose: Purpose, clocks: Clocks) {
        self.outputs.push(Output::Render(Box::new(Request {
            world: Arc::clone(&world),
            base: base.clone(),
            settings: Arc::clone(self.in_force.settings()),
            paths: self.in_force.paths(),
            purpose,
        })));
        let since = clocks.life.mono;
        let revision = match purpose {
            Purpose::Change | Purpose::Fallback => {
                let instead = self.fallback.instead();
                instead.or(self.revisions.candidate.as_ref()).cloned()
            }
            Purpose::Demotion(_) => self.revisions.in_force.clone(),
        };
        let asked = Asked {
            world,
            revision,
            base,
            purpose,
            since,
        };
        self.rendering.work = Work::Making(Arc::new(asked), Fate::Wanted);
    }

    /// Nobody waits any more for what is being made.
    pub(super) fn give_up_rendering(&mut self, fate: Fate) {
        if let Work::Making(_, known) = &mut self.rendering.work
            && *known == Fate::Wanted
        {
            *known = fate;
            self.outputs.push(Output::GiveUpRendering);
        }
    }

    /// What a former container has left is read: what was made meanwhile comes after it.
    pub(super) fn on_recalled(&mut self, record: &[u8], clocks: Clocks) {
        self.story.recall(record);
        if let Some(made) = self.rendering.early.take() {
            self.on_made(made, clocks);
        }
    }

    /// A revision was made, or could not be.
    pub(super) fn on_made(&mut self, made: Made, clocks: Clocks) {
        if self.story.awaits_record() {
            self.rendering.early = Some(made);
            return;
        }
        let Work::Making(asked, fate) = std::mem::take(&mut self.rendering.work) else {
            return;
        };
        if let Some(read) = made.reads_leaders {
            self.fold.read_leaders(read);
            self.look(clocks);
        }
        let is_change = !matches!(asked.purpose, Purpose::Demotion(_));
        if fate != Fate::TooLate {
            self.rendering.late = 0;
        }
        match (fate, made.revision) {
            (Fate::Overtaken, _) if is_change => self.settle.changed(clocks.life.mono),
            (Fate::Wanted, Some(revision)) if !is_change || !self.is_final_rendering_done() => {
                self.consider(asked, revision, clocks);
            }
            _ => {}
        }
        self.demote_when_free(clocks);
    }

    /// Brings a revision to disk, unless something stands in the way.
    fn consider(&mut self, asked: Arc<Asked>, made: Result<Revision, Vec<String>>, clocks: Clocks) {
        self.look_at_binds(&asked.world, &asked.base);
        if self.gate == StartGate::WaitsForBinds {
            self.end_check(clocks);
            // Readers see the service that waits; nothing is written, and nobody starts anything. Why it would not render
            // now is no news: what templates read of the binds is not there.
            if let Ok(revision) = made {
                let outputs = &mut self.outputs;
                self.in_force.accept(&asked.world, revision, outputs);
            }
            let before = Arc::clone(self.in_force.on_disk());
            return self.record(&asked, &before, clocks);
        }
        match made {
            Ok(revision) => {
                let write = Write {
                    revision: Arc::new(revision),
                    world: Arc::clone(&asked.world),
                    settings: Arc::clone(self.in_force.settings()),
                    paths: self.in_force.paths(),
                };
                if self.is_to_be_checked(&asked, &write) {
                    self.rendering.work = Work::Checking(asked, write);
                    return self.check(clocks);
                }
                self.end_check(clocks);
                self.rendering.checks.nothing_refused();
                self.bring(asked, write, clocks);
            }
            Err(problems) => {
                self.end_check(clocks);
                self.refuse(&asked, problems, clocks);
            }
        }
    }

    /// Nothing stands in the way of a revision.
    fn bring(&mut self, asked: Arc<Asked>, write: Write, clocks: Clocks) {
        if let Some(known) = &asked.revision
            && self.fallback.instead().is_none()
        {
            known.moved_to(&mut self.revisions.accepted, clocks.life.wall);
        }
        let revision = Arc::clone(&write.revision);
        self.life.await_write();
        self.outputs.push(Output::Write(write));
        self.rendering.work = Work::Writing(asked, revision);
    }

    /// A revision has come to disk, or could not.
    pub(super) fn on_written(&mut self, written: Result<Written, Unwritten>, clocks: Clocks) {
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
        let outputs = &mut self.outputs;
        self.in_force.accept(&asked.world, revision, outputs);
        self.record(asked, &before, clocks);
        let members = asked.world.members.values();
        let members = members.filter(|member| !member.terminating).count();
        if self.gate != StartGate::Begun && written.installed {
            self.life.set_installed();
        }
        // Before the first start the files are there, and nobody has to be told.
        let is_new = written.service_files && !self.gate.is_first();
        let rendered = Event::Rendered {
            files,
            // One member of a group begins to lead: no restart has to be spread, and whoever waits for it should not.
            members: if begins_to_lead { 1 } else { members },
            change: None,
        };
        let updated = is_new.then_some(Event::FilesUpdated);
        let events = [rendered].into_iter().chain(updated).collect();
        self.conclude(asked, events, clocks);
    }

    fn reject(&mut self, asked: &Asked, problems: Vec<String>, clocks: Clocks) {
        self.in_force.reject(&problems, &mut self.outputs);
        let before = Arc::clone(self.in_force.on_disk());
        self.record(asked, &before, clocks);
        self.conclude(asked, Vec::new(), clocks);
    }

    /// It is at fault itself, and not the disk, the time or the package.
    fn refuse(&mut self, asked: &Asked, problems: Vec<String>, clocks: Clocks) {
        self.go_back_at_the_start(asked.revision.as_ref(), &problems, clocks);
        self.reject(asked, problems, clocks);
    }

    /// The life cycle hears what came of a rendering; no events: nothing.
    fn conclude(&mut self, asked: &Asked, events: Vec<Event>, clocks: Clocks) {
        match asked.purpose {
            // The files without the lead follow at once; with these nothing is to begin.
            Purpose::Change | Purpose::Fallback if self.rendering.demotion != Demotion::Settled => {
                self.settle.changed(clocks.life.mono);
            }
            Purpose::Change => self.changed(events, asked.purpose, clocks),
            Purpose::Fallback => {
                self.changed(events, asked.purpose, clocks);
                self.files_came(clocks);
            }
            Purpose::Demotion(term) => self.demoted(events, term, clocks),
        }
    }

    /// What is being rendered takes too long: it is rejected now, whenever its maker is done with it.
    pub(super) fn rendering_is_late(&mut self, clocks: Clocks) {
        let Work::Making(asked, _) = &self.rendering.work else {
            return;
        };
        let asked = Arc::clone(asked);
        self.give_up_rendering(Fate::TooLate);
        let pause = RETRY_LATE.saturating_mul(1 << self.rendering.late.min(3));
        self.rendering.late += 1;
        self.rendering.retry_at = Some(clocks.life.mono + pause.min(LONGEST_RETRY));
        let problem = format!(
            "cannot render the configuration: it took longer than {LONGEST:?}; give kubesup more of the processor, or make templates, ConfigMaps or the schema smaller"
        );
        self.reject(&asked, vec![problem], clocks);
    }

    /// What was accepted goes to the life cycle.
    fn changed(&mut self, events: Vec<Event>, purpose: Purpose, clocks: Clocks) {
        if events.is_empty() {
            return;
        }
        self.follow_the_policy();
        self.leadership.note_rendering();
        self.suitability_rendered(clocks);
        let has_leader =
            // Without the API server nobody can tell who leads: the program runs without.
            self.view.recalled.is_some()
                || !self.leadership.stands()
                // As it was rendered: who has come to lead since is rendered next.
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
        // Nobody waits for a leader with a start that is not the first, nor with what was edited: it may be what makes a leader possible.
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

    /// Takes the settings of this start from the first complete view, and begins what they ask for. Whether it has just done so.
    fn pin(&mut self) -> bool {
        let pinned = self.in_force.pin(&self.view);
        if pinned {
            self.own.user = None;
            self.story.await_record();
            let settings = Arc::clone(self.in_force.settings());
            self.outputs
                .push(Output::FollowUserToml(user_toml(&settings)));
            self.outputs
                .push(Output::KeepHistory(self.in_force.paths().svc));
            if let Some(world) = &self.view.world {
                let outputs = &mut self.outputs;
                let line = beginning::line(&settings, &self.base, &world.pod);
                outputs.push(Output::Say(Line::info(line)));
                self.leadership
                    .stand(&settings, &world.pod, &self.electorate, outputs);
            }
        }
        pinned
    }

    /// The package with this container's own layers.
    pub(super) fn layered_base(&self) -> Base {
        self.own.lay(&self.base, &self.in_force.settings().name)
    }

    /// Ends before the beginning: nothing mends these problems before the next start.
    fn cannot_start(&mut self, problems: &[String], clocks: Clocks) {
        for problem in problems {
            self.say(Line::error(format!("cannot start: {problem}")));
        }
        let text = format!("{}\n", problems.join("\n"));
        let log = self.in_force.settings().termination_log.clone();
        self.outputs.push(Output::TerminationMessage(log, text));
        self.over(EX_USAGE, clocks);
    }

    /// The life cycle goes on by what the rendering was made from.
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

    /// The life cycle hears of the environment with the files that belong to it, and not before.
    pub(super) fn give_environment(&mut self) {
        if let Some(service) = self.in_force.service() {
            self.life.set_environment(&service.environment);
        }
    }

    /// Records what came of a rendering; `before` are the files as they were.
    fn record(&mut self, asked: &Asked, before: &Files, clocks: Clocks) {
        let took = clocks.life.mono.saturating_sub(asked.since);
        let (fold, versions) = (&self.fold, asked.revision.as_ref());
        let edited = |object: &str| {
            // What was rendered may have been edited again since.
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
                        "the next start takes revision {}, which was taken over before",
                        known.id
                    )
                }),
                world: &asked.world,
                base: &asked.base,
                before,
                on_disk: self.in_force.on_disk(),
                rejections: self.in_force.rejections(),
                edited: &edited,
                took,
            },
            clocks.life,
            &mut self.outputs,
        );
    }
}
