//! Owns when the newest view is rendered, one at a time, and whether what comes of it goes on. Never renders or writes itself, and
//! never decides what a change means.

mod checking;
mod outcome;
mod refresh;

use std::sync::Arc;
use std::time::Duration;

use super::gate::StartGate;
use super::request::{Made, Purpose, Request};
use super::{Clocks, Line, Output, Service, Write, beginning, user_toml};
use crate::snapshot::Known;
use checking::Checks;
use kubesup_common::backoff::exponential;
use kubesup_render::package::Base;
use kubesup_render::revision::Revision;
use kubesup_state::World;
use refresh::RejectedEdit;

/// As for every other usage error (sysexits).
const EX_USAGE: i32 = 64;

/// How long the making of one revision may take.
///
/// Limit: what its budgets allow is done in a second or two on one busy core; this is for a machine that is starved.
/// At it: the change is rejected as taking too long, and what runs stays as it is; it is tried again after a while.
pub(super) const LONGEST: Duration = Duration::from_secs(10);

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
    rejected: Option<RejectedEdit>,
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
        let retries = [self.rendering.retry_at, self.rendering.refresh_retry_at()];
        retries.into_iter().flatten().chain(due).min()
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
            if purpose == Purpose::Fallback || !self.refresh(&world, &base, clocks) {
                self.ask(world, base, purpose, clocks);
            }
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
            Purpose::Demotion(_) | Purpose::Refresh => self.revisions.in_force.clone(),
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
        // The current templates can need Leases that a rejected edit does not read.
        let is_rejected = self.rendering.rejected.is_some();
        if let Some(read) = made.reads_leaders.filter(|read| *read || !is_rejected) {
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
            let rejections = self.in_force.rejections().to_vec();
            return self.record(&asked, &before, &rejections, clocks);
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

    /// What is being rendered takes too long: it is rejected now, whenever its maker is done with it.
    pub(super) fn rendering_is_late(&mut self, clocks: Clocks) {
        let Work::Making(asked, _) = &self.rendering.work else {
            return;
        };
        let asked = Arc::clone(asked);
        self.give_up_rendering(Fate::TooLate);
        let pause = exponential(RETRY_LATE, self.rendering.late, LONGEST_RETRY);
        self.rendering.late += 1;
        self.rendering.retry_at = Some(clocks.life.mono + pause);
        let problem = format!(
            "cannot render the configuration: it took longer than {LONGEST:?}; give kubesup more of the processor, or make templates, ConfigMaps or the schema smaller"
        );
        self.reject(&asked, vec![problem], clocks);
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
}
