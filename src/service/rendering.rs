//! Schedules renders, one at a time, and routes their results.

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

/// The exit status for usage errors, from `sysexits.h`.
const EX_USAGE: i32 = 64;

/// The timeout for rendering one revision.
///
/// Rationale: the render budgets allow about two seconds of work on one busy core, so only a starved CPU reaches this
/// timeout.
/// At the limit: kubesup rejects the change, keeps the current configuration and retries later.
pub(super) const LONGEST: Duration = Duration::from_secs(10);

/// The initial backoff after a render timeout. The backoff doubles after each timeout.
///
/// Rationale: a timeout indicates temporary CPU starvation, because the budgets reject oversized input earlier.
const RETRY_LATE: Duration = Duration::from_secs(10);

/// The maximum backoff after a render timeout.
///
/// Rationale: the render should resume soon after CPU becomes available.
/// At the limit: kubesup retries at this interval.
const LONGEST_RETRY: Duration = Duration::from_secs(60);

/// A render in progress.
#[derive(Debug)]
pub(super) struct Asked {
    world: Arc<World>,
    /// The revision of the inputs.
    revision: Option<Known>,
    base: Base,
    purpose: Purpose,
    /// When the render was requested, relative to the start of kubesup.
    since: Duration,
}

/// How to handle the result of a render.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// The result is still needed.
    Wanted,
    /// A more urgent render preempted this render. The inputs are rendered again later.
    Overtaken,
    /// The render timed out and was rejected.
    TooLate,
}

/// The progress of the render for a demotion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Demotion {
    /// No demotion is in progress, or the demoted files are on disk.
    #[default]
    Settled,
    /// The render starts as soon as no other render is running.
    Due(u64),
    /// The render is in progress.
    Asked,
}

/// The state of the render, check and write pipeline.
#[derive(Debug, Default)]
pub(super) struct Rendering {
    work: Work,
    checks: Checks,
    demotion: Demotion,
    retry_at: Option<Duration>,
    /// The number of consecutive timeouts.
    late: u32,
    /// A result that arrived before the stored history was loaded.
    early: Option<Made>,
    rejected: Option<RejectedEdit>,
}

#[derive(Debug, Default)]
enum Work {
    #[default]
    None,
    Making(Arc<Asked>, Fate),
    /// The render is waiting for the `check` hook. A newer render can replace it.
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

    /// Returns the cluster state whose files are being written.
    pub(super) fn being_written(&self) -> Option<&Arc<World>> {
        match &self.work {
            Work::Writing(asked, _) => Some(&asked.world),
            Work::None | Work::Making(..) | Work::Checking(..) => None,
        }
    }

    /// Returns when the `check` hook times out.
    pub(super) fn check_late_at(&self) -> Option<Duration> {
        self.checks.late_at()
    }

    /// Returns when the running render times out.
    pub(super) fn late_at(&self) -> Option<Duration> {
        match &self.work {
            Work::Making(asked, Fate::Wanted) => Some(asked.since + LONGEST),
            _ => None,
        }
    }
}

impl Service {
    pub(super) fn render_deadline(&self) -> Option<Duration> {
        // Wait for the running render, the cache and `user.toml`.
        let waits_for_file =
            self.offline.reads() || (self.in_force.is_pinned() && self.own.user.is_none());
        if self.is_final_rendering_done() || self.rendering.is_busy() || waits_for_file {
            return None;
        }
        let settings = self.in_force.settings();
        // The first render is not debounced.
        let due = if self.gate.is_first() {
            self.settle.due(Duration::ZERO, Duration::ZERO)
        } else {
            self.settle.due(settings.settle_quiet, settings.settle_max)
        };
        let retries = [self.rendering.retry_at, self.rendering.refresh_retry_at()];
        retries.into_iter().flatten().chain(due).min()
    }

    /// Stops the file watches during shutdown, or after the only render of a `once` run. Stopping early lets the kernel
    /// release the watches before kubesup exits.
    pub(super) fn stop_watching_files(&mut self) {
        if self.is_final_rendering_done() && std::mem::take(&mut self.follows_files) {
            self.outputs.push(Output::StopWatchingFiles);
        }
    }

    fn is_final_rendering_done(&self) -> bool {
        let is_over = self.in_force.settings().once && !self.gate.is_first();
        self.life.is_ending() || is_over
    }

    /// Requests a render of the latest cluster state, or defers it if another render is running.
    pub(super) fn render(&mut self, clocks: Clocks) {
        if self.is_final_rendering_done() {
            self.rendering.retry_at = None;
            return self.settle.done();
        }
        if self.rendering.is_busy() || self.rendering.demotion != Demotion::Settled {
            return self.settle.changed(clocks.life.mono);
        }
        if self.pin() {
            // Read `user.toml` before the first render.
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
            // A rollback uses the current package, because a newer package may have been rejected.
            let known = self.in_force.base();
            let known = known.filter(|_| purpose == Purpose::Fallback);
            let base = known.cloned().unwrap_or(base);
            let world = self.leadership.join(&world, clocks);
            if purpose == Purpose::Fallback || !self.refresh(&world, &base, clocks) {
                self.ask(world, base, purpose, clocks);
            }
        }
    }

    /// Requests a render of the given cluster state.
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

    /// Cancels the running render.
    pub(super) fn give_up_rendering(&mut self, fate: Fate) {
        if let Work::Making(_, known) = &mut self.rendering.work
            && *known == Fate::Wanted
        {
            *known = fate;
            self.outputs.push(Output::GiveUpRendering);
        }
    }

    /// Loads the history of a previous container, then handles any render result that was waiting for it.
    pub(super) fn on_recalled(&mut self, record: &[u8], clocks: Clocks) {
        self.story.recall(record);
        if let Some(made) = self.rendering.early.take() {
            self.on_made(made, clocks);
        }
    }

    /// Handles the result of a render.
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

    /// Checks and writes the rendered files, unless the render failed or binds block the start.
    fn consider(&mut self, asked: Arc<Asked>, made: Result<Revision, Vec<String>>, clocks: Clocks) {
        self.look_at_binds(&asked.world, &asked.base);
        if self.gate == StartGate::WaitsForBinds {
            self.end_check(clocks);
            // Publish the configuration without writing files or starting the program. Ignore render errors, because
            // the bind data is missing.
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

    /// Rejects the running render after its timeout and schedules a retry.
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
            "cannot render the configuration: timed out after {LONGEST:?}; give kubesup more CPU, or reduce the \
             size of the templates, ConfigMaps or schema"
        );
        self.reject(&asked, vec![problem], clocks);
    }

    /// Fixes the startup settings and starts the watches and the election that depend on them. Returns whether this
    /// call fixed the settings.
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

    /// Returns the package with the local configuration layers.
    pub(super) fn layered_base(&self) -> Base {
        self.own.lay(&self.base, &self.in_force.settings().name)
    }

    /// Exits before the first start because of errors that require a container restart.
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
