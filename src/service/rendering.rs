//! Schedules renders, one at a time, and routes their results.

mod check_hook;
mod outcome;
mod refresh;

use std::sync::Arc;
use std::time::Duration;

use check_hook::Checks;
use kubesup_common::backoff::exponential;
use kubesup_render::package::BasePackage;
use kubesup_render::revision::RenderedConfig;
use kubesup_state::ClusterState;
use refresh::RejectedEdit;

use super::request::{Purpose, RenderResult, Request};
use super::start_gate::StartGate;
use super::{Clocks, LogRecord, Output, Service, Write, startup_log, user_toml};
use crate::snapshot::RevisionInfo;

/// The exit status for usage errors, from `sysexits.h`.
const EX_USAGE: i32 = 64;

/// The timeout for rendering one revision.
///
/// Rationale: the render budgets allow about two seconds of work on one busy core, so only a starved CPU reaches this
/// timeout.
/// At the limit: kubesup rejects the change, keeps the current configuration and retries later.
pub(super) const RENDER_TIMEOUT: Duration = Duration::from_secs(10);

/// The initial backoff after a render timeout. The backoff doubles after each timeout.
///
/// Rationale: a timeout indicates temporary CPU starvation, because the budgets reject oversized input earlier.
const INITIAL_BACKOFF: Duration = Duration::from_secs(10);

/// The maximum backoff after a render timeout.
///
/// Rationale: the render should resume soon after CPU becomes available.
/// At the limit: kubesup retries at this interval.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// A render in progress.
#[derive(Debug)]
pub(super) struct PendingRender {
    cluster_state: Arc<ClusterState>,
    /// The revision of the inputs.
    revision: Option<RevisionInfo>,
    base: BasePackage,
    purpose: Purpose,
    /// When the render was requested, relative to the start of kubesup.
    since: Duration,
}

/// How to handle the result of a render.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RenderState {
    /// The result is still needed.
    Wanted,
    /// A more urgent render preempted this render. The inputs are rendered again later.
    Preempted,
    /// The render timed out and was rejected.
    TimedOut,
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
    PendingRender,
}

/// The state of the render, check and write pipeline.
#[derive(Debug, Default)]
pub(super) struct Rendering {
    work: Work,
    checks: Checks,
    demotion: Demotion,
    retry_at: Option<Duration>,
    /// The number of consecutive timeouts.
    timeouts: u32,
    /// A result that arrived before the stored history was loaded.
    early: Option<RenderResult>,
    rejected: Option<RejectedEdit>,
}

#[derive(Debug, Default)]
enum Work {
    #[default]
    None,
    Running(Arc<PendingRender>, RenderState),
    /// The render is waiting for the `check` hook. A newer render can replace it.
    Checking(Arc<PendingRender>, Write),
    Writing(Arc<PendingRender>, Arc<RenderedConfig>),
}

impl Rendering {
    pub(super) fn is_busy(&self) -> bool {
        matches!(self.work, Work::Running(..) | Work::Writing(..))
    }

    pub(super) fn demotion(&self) -> Demotion {
        self.demotion
    }

    pub(super) fn demotion_due(&mut self, term: u64) {
        self.demotion = Demotion::Due(term);
    }

    pub(super) fn demotion_requested(&mut self) {
        self.demotion = Demotion::PendingRender;
    }

    pub(super) fn demotion_settled(&mut self) {
        self.demotion = Demotion::Settled;
    }

    /// Returns the cluster state whose files are being written.
    pub(super) fn being_written(&self) -> Option<&Arc<ClusterState>> {
        match &self.work {
            Work::Writing(pending, _) => Some(&pending.cluster_state),
            Work::None | Work::Running(..) | Work::Checking(..) => None,
        }
    }

    /// Returns when the `check` hook times out.
    pub(super) fn check_deadline(&self) -> Option<Duration> {
        self.checks.deadline()
    }

    /// Returns when the running render times out.
    pub(super) fn deadline(&self) -> Option<Duration> {
        match &self.work {
            Work::Running(pending, RenderState::Wanted) => Some(pending.since + RENDER_TIMEOUT),
            _ => None,
        }
    }
}

impl Service {
    pub(super) fn render_deadline(&self) -> Option<Duration> {
        // Wait for the running render, the cache and `user.toml`.
        let waits_for_file = self.offline.is_loading()
            || (self.current.is_pinned() && self.local_layers.user.is_none());
        if self.is_final_rendering_done() || self.rendering.is_busy() || waits_for_file {
            return None;
        }
        let settings = self.current.settings();
        // The first render is not debounced.
        let due = if self.gate.is_first() {
            self.debouncer.due(Duration::ZERO, Duration::ZERO)
        } else {
            self.debouncer.due(settings.debounce, settings.debounce_max)
        };
        let retries = [self.rendering.retry_at, self.rendering.refresh_retry_at()];
        retries.into_iter().flatten().chain(due).min()
    }

    /// Stops the file watches during shutdown, or after the only render of a `once` run. Stopping early lets the kernel
    /// release the watches before kubesup exits.
    pub(super) fn stop_watching_files(&mut self) {
        if self.is_final_rendering_done() && std::mem::take(&mut self.watches_files) {
            self.outputs.push(Output::StopWatchingFiles);
        }
    }

    fn is_final_rendering_done(&self) -> bool {
        let is_over = self.current.settings().once && !self.gate.is_first();
        self.lifecycle.is_terminating() || is_over
    }

    /// Requests a render of the latest cluster state, or defers it if another render is running.
    pub(super) fn render(&mut self, clocks: Clocks) {
        if self.is_final_rendering_done() {
            self.rendering.retry_at = None;
            return self.debouncer.done();
        }
        if self.rendering.is_busy() || self.rendering.demotion != Demotion::Settled {
            return self.debouncer.changed(clocks.lifecycle.mono);
        }
        if self.pin() {
            // Read `user.toml` before the first render.
            return self.debouncer.changed(clocks.lifecycle.mono);
        }
        self.debouncer.done();
        self.rendering.retry_at = None;
        let base = self.layered_base();
        if self.gate.is_first()
            && let Err(errors) = self.validate_binds(&base)
        {
            return self.cannot_start(&errors, clocks);
        }
        let cluster_state = self.observed.state.clone();
        if let Some(cluster_state) = cluster_state.filter(|_| self.current.is_pinned()) {
            let (cluster_state, purpose) = self.rollback.choose(&cluster_state);
            // A rollback uses the current package, because a newer package may have been rejected.
            let known = self.current.base();
            let known = known.filter(|_| purpose == Purpose::Rollback);
            let base = known.cloned().unwrap_or(base);
            let cluster_state = self.leadership.join(&cluster_state, clocks);
            if purpose == Purpose::Rollback || !self.refresh(&cluster_state, &base, clocks) {
                self.request_render(cluster_state, base, purpose, clocks);
            }
        }
    }

    /// Requests a render of the given cluster state.
    pub(super) fn request_render(
        &mut self,
        cluster_state: Arc<ClusterState>,
        base: BasePackage,
        purpose: Purpose,
        clocks: Clocks,
    ) {
        self.outputs.push(Output::Render(Box::new(Request {
            cluster_state: Arc::clone(&cluster_state),
            base: base.clone(),
            settings: Arc::clone(self.current.settings()),
            paths: self.current.paths(),
            purpose,
        })));
        let since = clocks.lifecycle.mono;
        let revision = match purpose {
            Purpose::Change | Purpose::Rollback => {
                let instead = self.rollback.target();
                instead.or(self.revisions.latest.as_ref()).cloned()
            }
            Purpose::Demotion(_) | Purpose::Refresh => self.revisions.current.clone(),
        };
        let pending = PendingRender {
            cluster_state,
            revision,
            base,
            purpose,
            since,
        };
        self.rendering.work = Work::Running(Arc::new(pending), RenderState::Wanted);
    }

    /// Cancels the running render.
    pub(super) fn cancel_render(&mut self, render_state: RenderState) {
        if let Work::Running(_, known) = &mut self.rendering.work
            && *known == RenderState::Wanted
        {
            *known = render_state;
            self.outputs.push(Output::CancelRender);
        }
    }

    /// Loads the history of a previous container, then handles any render result that was waiting for it.
    pub(super) fn on_history_loaded(&mut self, record: &[u8], clocks: Clocks) {
        self.recorder.restore(record);
        if let Some(result) = self.rendering.early.take() {
            self.on_render_result(result, clocks);
        }
    }

    /// Handles the result of a render.
    pub(super) fn on_render_result(&mut self, result: RenderResult, clocks: Clocks) {
        if self.recorder.awaits_record() {
            self.rendering.early = Some(result);
            return;
        }
        let Work::Running(pending, render_state) = std::mem::take(&mut self.rendering.work) else {
            return;
        };
        // The current templates can need Leases that a rejected edit does not read.
        let is_rejected = self.rendering.rejected.is_some();
        if let Some(read) = result.reads_leaders.filter(|read| *read || !is_rejected) {
            self.store.read_leaders(read);
            self.refresh_state(clocks);
        }
        let is_change = !matches!(pending.purpose, Purpose::Demotion(_));
        if render_state != RenderState::TimedOut {
            self.rendering.timeouts = 0;
        }
        match (render_state, result.revision) {
            (RenderState::Preempted, _) if is_change => {
                self.debouncer.changed(clocks.lifecycle.mono);
            }
            (RenderState::Wanted, Some(revision))
                if !is_change || !self.is_final_rendering_done() =>
            {
                self.process_render(pending, revision, clocks);
            }
            _ => {}
        }
        self.demote_when_free(clocks);
    }

    /// Checks and writes the rendered files, unless the render failed or binds block the start.
    fn process_render(
        &mut self,
        pending: Arc<PendingRender>,
        result: Result<RenderedConfig, Vec<String>>,
        clocks: Clocks,
    ) {
        self.update_binds(&pending.cluster_state, &pending.base);
        if self.gate == StartGate::WaitsForBinds {
            self.cancel_check(clocks);
            // Publish the configuration without writing files or starting the program. Ignore render errors, because
            // the bind data is missing.
            if let Ok(revision) = result {
                let outputs = &mut self.outputs;
                self.current
                    .accept(&pending.cluster_state, revision, outputs);
            }
            let before = Arc::clone(self.current.on_disk());
            let rejections = self.current.rejections().to_vec();
            return self.record(&pending, &before, &rejections, clocks);
        }
        match result {
            Ok(revision) => {
                let write = Write {
                    revision: Arc::new(revision),
                    cluster_state: Arc::clone(&pending.cluster_state),
                    settings: Arc::clone(self.current.settings()),
                    paths: self.current.paths(),
                };
                if self.needs_check(&pending, &write) {
                    self.rendering.work = Work::Checking(pending, write);
                    return self.check(clocks);
                }
                self.cancel_check(clocks);
                self.rendering.checks.reset_backoff();
                self.start_write(pending, write, clocks);
            }
            Err(errors) => {
                self.cancel_check(clocks);
                self.reject_invalid(&pending, errors, clocks);
            }
        }
    }

    /// Rejects the running render after its timeout and schedules a retry.
    pub(super) fn on_render_timeout(&mut self, clocks: Clocks) {
        let Work::Running(pending, _) = &self.rendering.work else {
            return;
        };
        let pending = Arc::clone(pending);
        self.cancel_render(RenderState::TimedOut);
        let backoff = exponential(INITIAL_BACKOFF, self.rendering.timeouts, MAX_BACKOFF);
        self.rendering.timeouts += 1;
        self.rendering.retry_at = Some(clocks.lifecycle.mono + backoff);
        let error = format!(
            "cannot render the configuration: timed out after {RENDER_TIMEOUT:?}; give kubesup more CPU, or reduce the \
             size of the templates, ConfigMaps or schema"
        );
        self.reject(&pending, vec![error], clocks);
    }

    /// Fixes the startup settings and starts the watches and the election that depend on them. Returns whether this
    /// call fixed the settings.
    fn pin(&mut self) -> bool {
        let pinned = self.current.pin(&self.observed);
        if pinned {
            self.local_layers.user = None;
            self.recorder.await_record();
            let settings = Arc::clone(self.current.settings());
            self.outputs
                .push(Output::WatchUserToml(user_toml(&settings)));
            self.outputs
                .push(Output::PersistHistory(self.current.paths().svc));
            if let Some(cluster_state) = &self.observed.state {
                let outputs = &mut self.outputs;
                let line = startup_log::line(&settings, &self.base, &cluster_state.pod);
                outputs.push(Output::Log(LogRecord::info(line)));
                self.leadership
                    .stand(&settings, &cluster_state.pod, &self.election_mode, outputs);
            }
        }
        pinned
    }

    /// Returns the package with the local configuration layers.
    pub(super) fn layered_base(&self) -> BasePackage {
        self.local_layers
            .apply(&self.base, &self.current.settings().name)
    }

    /// Exits before the first start because of errors that require a container restart.
    fn cannot_start(&mut self, errors: &[String], clocks: Clocks) {
        for error in errors {
            self.log(LogRecord::error(format!("cannot start: {error}")));
        }
        let text = format!("{}\n", errors.join("\n"));
        let log = self.current.settings().termination_log.clone();
        self.outputs.push(Output::TerminationMessage(log, text));
        self.exit(EX_USAGE, clocks);
    }
}
