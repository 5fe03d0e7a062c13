//! Makes the files on disk match the accepted revision and the cluster state, and validates candidates.
//!
//! One [`DiskUpdate`] runs at a time, through `Rendering -> Checking -> Writing`. An update that does not reach the
//! disk leaves the files unchanged.

mod check_hook;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::exit::OutOfMemory;
use kubesup_lifecycle::{Event, Files};
use kubesup_render::package::redaction::Secrets;
use kubesup_render::renderer::RenderedConfig;
use kubesup_settings::backoff::exponential;
use kubesup_state::{BoundGroup, ClusterState, Leader};

use super::message::Output;
use super::revisions::{Candidate, Revision};
use crate::Write;
use crate::error::{CheckExit, DiskError, RejectedBind, UpdateError};
use crate::request::{Purpose, RenderRequest};
use crate::snapshot::RevisionInfo;

/// The timeout for rendering one revision.
///
/// A large render takes less than a second, so the cause of a timeout is a starved CPU or a slow loop.
/// At the limit, kubesup rejects the change, keeps the current configuration and retries later.
pub(crate) const RENDER_TIMEOUT: Duration = Duration::from_secs(10);

/// The initial backoff after a failed `check` hook, a failed write or a render timeout.
///
/// The cause can be temporary, such as a DNS outage or a full disk.
const INITIAL_BACKOFF: Duration = Duration::from_secs(5);

/// The maximum backoff after a failed `check` hook, a failed write or a render timeout.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// The minimum time that a `check` hook can run while other work is waiting. The time grows to twice the duration of
/// the last successful check.
///
/// A hook that hangs on an edit must not delay endpoint updates, but frequent updates must not interrupt
/// every check.
const MIN_CHECK_SLICE: Duration = Duration::from_secs(1);

/// How long the first `check` hook can run while other work is waiting.
///
/// The normal duration is still unknown, and an interruption can start the program with a cached revision.
const FIRST_CHECK_SLICE: Duration = Duration::from_secs(5);

/// The data of each bind, by name.
pub(crate) type Binds = BTreeMap<String, BoundGroup>;

/// One attempt to bring a revision and a cluster state to the disk.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub(crate) struct DiskUpdate {
    pub(crate) purpose: Purpose,
    /// The changes that the update validates. `None` if the revision is already accepted.
    pub(crate) candidate: Option<Candidate>,
    pub(crate) revision: Revision,
    pub(crate) info: RevisionInfo,
    /// The cluster state, with the inputs of the revision.
    pub(crate) cluster_state: Arc<ClusterState>,
    /// Whether a bind keeps the data that is on disk, because an update with all the latest binds was rejected.
    pub(crate) is_partial: bool,
    /// Whether the templates read the leaders of bound groups, if known.
    pub(crate) reads_leaders: Option<bool>,
    /// Whether the package needs the replica count, once rendered.
    pub(crate) reads_replicas: Option<bool>,
    /// Whether the templates read the EndpointSlices of the peer Service, once rendered.
    pub(crate) reads_peers: bool,
    /// Whether the files have passed the check.
    pub(crate) is_checked: bool,
    /// Whether the check only tests the files on disk again, so that its failure rejects nothing.
    pub(crate) repeats_check: bool,
    /// The setting because of which the files restart the program.
    pub(crate) startup_change: Option<kubesup_settings::StartupChange>,
    /// When the update began, relative to the start of kubesup.
    pub(crate) since: Duration,
}

impl DiskUpdate {
    /// Returns the leader in the files.
    pub(crate) fn leader(&self) -> Option<&Leader> {
        self.cluster_state.election.leader.as_ref()
    }

    /// Returns whether the files make the program the leader.
    pub(crate) fn is_leader(&self) -> bool {
        self.cluster_state.election.is_self_leader()
    }

    /// Sets `info.since` to `wall`, unless `previous` has the same revision and an earlier time.
    pub(crate) fn with_since(mut self, previous: Option<&DiskUpdate>, wall: u64) -> DiskUpdate {
        self.info.since = match previous {
            Some(previous) if previous.info.id == self.info.id => previous.info.since,
            _ => wall,
        };
        self
    }

    /// Returns whether both updates render the same files.
    fn is_same(&self, revision: &Revision, cluster_state: &ClusterState) -> bool {
        self.revision.has_same_content(revision)
            && self.cluster_state.equals_except_inputs(cluster_state)
    }
}

#[derive(Debug, Default)]
enum Work {
    #[default]
    Idle,
    /// The update is `None` if it was canceled, and the render thread has not responded yet.
    Rendering(Option<DiskUpdate>),
    /// The time is `None` until a previous, killed hook has exited.
    Checking(DiskUpdate, Write, Option<Duration>),
    /// The update is valid, and waits for the response to [`Output::RestartRequired`].
    Postponed(DiskUpdate, Write),
    Writing(DiskUpdate, Arc<RenderedConfig>),
}

/// The record of the revision on disk.
#[derive(Debug)]
struct OnDisk {
    update: DiskUpdate,
    files: Arc<Files>,
}

/// The last update for the accepted revision, which did not reach the disk.
#[derive(Debug)]
struct UnwrittenRefresh {
    update: DiskUpdate,
    error: Option<UpdateError>,
    retry_at: Option<Duration>,
    failures: u32,
    /// The partial updates that have not reached the disk either.
    partial: Vec<DiskUpdate>,
    /// The result of the last finished series of partial updates. It stays during the next series, when
    /// [`DiskUpdater::unwritten_binds`] also lists binds that have not been tried yet. Those must not fail an edit.
    rejected_binds: Vec<RejectedBind>,
}

/// The state of the render, check and write pipeline.
#[derive(Debug, Default)]
pub(crate) struct DiskUpdater {
    work: Work,
    on_disk: Option<OnDisk>,
    unwritten: Option<UnwrittenRefresh>,
    /// Whether the accepted revision must be rendered again, even if nothing has changed.
    is_invalidated: bool,
    /// Whether the last update was a candidate that did not reach the disk. The accepted revision then has priority.
    refresh_goes_first: bool,
    /// Whether a killed hook has not exited yet.
    has_killed_hook: bool,
    /// How long a `check` hook is expected to run, once known.
    check_duration: Option<Duration>,
}

/// Returns the backoff after this many earlier failures.
pub(crate) fn backoff(failures: u32) -> Duration {
    exponential(INITIAL_BACKOFF, failures, MAX_BACKOFF)
}

impl DiskUpdater {
    /// Returns the update whose files are on disk.
    pub(crate) fn written(&self) -> Option<&DiskUpdate> {
        self.on_disk.as_ref().map(|on_disk| &on_disk.update)
    }

    /// Returns the files on disk.
    pub(crate) fn files(&self) -> Arc<Files> {
        let files = self.on_disk.as_ref().map(|on_disk| &on_disk.files);
        files.cloned().unwrap_or_default()
    }

    /// Returns the update whose files are being written.
    pub(crate) fn writing(&self) -> Option<&DiskUpdate> {
        match &self.work {
            Work::Writing(update, _) => Some(update),
            _ => None,
        }
    }

    /// Returns the update that is waiting for the `check` hook.
    pub(crate) fn checking(&self) -> Option<&DiskUpdate> {
        match &self.work {
            Work::Checking(update, ..) => Some(update),
            _ => None,
        }
    }

    /// Returns whether a render or a write is running. Neither can be interrupted immediately.
    pub(crate) fn is_busy(&self) -> bool {
        matches!(self.work, Work::Rendering(_) | Work::Writing(..))
    }

    /// Returns whether no update is running.
    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.work, Work::Idle)
    }

    /// Returns why the accepted revision and the cluster state are not on disk.
    pub(crate) fn error(&self) -> Option<&UpdateError> {
        self.unwritten.as_ref()?.error.as_ref()
    }

    /// Returns how often this update has failed before.
    pub(crate) fn failures(&self, update: &DiskUpdate) -> u32 {
        match &update.candidate {
            Some(candidate) => candidate.rejections,
            None => self
                .unwritten
                .as_ref()
                .map_or(0, |unwritten| unwritten.failures),
        }
    }

    /// Returns whether the accepted revision goes before the next candidate.
    pub(crate) fn refresh_goes_first(&self) -> bool {
        self.refresh_goes_first
    }

    /// Returns whether rendering this revision and this cluster state can change the disk.
    pub(crate) fn is_stale(
        &self,
        revision: &Revision,
        state: &ClusterState,
        now: Duration,
    ) -> bool {
        let is_same = |update: &DiskUpdate| update.is_same(revision, state);
        self.is_invalidated
            || match &self.unwritten {
                Some(unwritten) => {
                    !is_same(&unwritten.update) || unwritten.retry_at.is_some_and(|at| at <= now)
                }
                None => !self.written().is_some_and(is_same),
            }
    }

    /// Returns the binds on disk, if they differ from those in this cluster state.
    pub(crate) fn older_binds(&self, state: &ClusterState) -> Option<&Binds> {
        Some(&self.written()?.cluster_state.binds).filter(|binds| **binds != state.binds)
    }

    /// Returns the binds for the next partial update, so that one rejected bind blocks no other change.
    ///
    /// The binds on disk come first, if anything else has changed. Then each bind of the rejected update is tried
    /// separately.
    pub(crate) fn partial_binds(&self, revision: &Revision, state: &ClusterState) -> Option<Binds> {
        let rejected = self.unwritten.as_ref().filter(|it| it.error.is_some())?;
        let on_disk = self.older_binds(state)?;
        let tried = || {
            rejected
                .partial
                .iter()
                .chain([&rejected.update])
                .chain(self.written())
        };
        let mut rest = state.clone();
        rest.binds.clone_from(on_disk);
        if !tried().any(|it| it.is_same(revision, &rest)) {
            return Some(rest.binds);
        }
        for (name, group) in &rejected.update.cluster_state.binds {
            let mut binds = on_disk.clone();
            binds.insert(name.clone(), group.clone());
            if !tried().any(|it| it.cluster_state.binds == binds) {
                return Some(binds);
            }
        }
        None
    }

    /// Returns the binds that a template or the check rejects.
    pub(crate) fn rejected_binds(&self) -> &[RejectedBind] {
        self.unwritten.as_ref().map_or(&[], |it| &it.rejected_binds)
    }

    /// Returns the binds of an invalid update that are not on disk. A partial update may still write some of them.
    pub(crate) fn unwritten_binds(&self) -> Option<Vec<RejectedBind>> {
        self.error().filter(|error| error.is_invalid_input())?;
        let written = &self.written()?.cluster_state.binds;
        let binds = self.unwritten.as_ref()?.update.cluster_state.binds.iter();
        let changed = binds.filter(|(name, group)| written.get(*name) != Some(group));
        let binds = changed.map(|(name, group)| RejectedBind {
            name: name.clone(),
            service: group.service.clone(),
        });
        Some(binds.collect())
    }

    /// Records the binds that are still not on disk, once no partial update remains.
    pub(crate) fn record_rejected_binds(&mut self) {
        if let (Work::Idle, Some(binds)) = (&self.work, self.unwritten_binds())
            && let Some(rejected) = &mut self.unwritten
        {
            rejected.rejected_binds = binds;
        }
    }

    /// Returns whether the last attempt to write this revision has ended, whether or not it succeeded.
    pub(crate) fn has_result_for(&self, revision: &Revision) -> bool {
        let unwritten = self.unwritten.as_ref().map(|unwritten| &unwritten.update);
        let mut updates = self.written().into_iter().chain(unwritten);
        updates.any(|update| update.revision.has_same_content(revision))
    }

    /// Requests another render of the accepted revision.
    pub(crate) fn invalidate(&mut self) {
        self.is_invalidated = true;
    }

    /// Records that a candidate's write failed after it had replaced some files, which the accepted revision must
    /// repair.
    pub(crate) fn torn(&mut self, update: &DiskUpdate) {
        if update.candidate.is_some() {
            self.is_invalidated = true;
        }
    }

    /// Returns when the accepted revision is tried again after a temporary error.
    pub(crate) fn retry_at(&self) -> Option<Duration> {
        self.unwritten.as_ref()?.retry_at
    }

    /// Starts an update. The updater must be idle.
    pub(crate) fn render(
        &mut self,
        update: DiskUpdate,
        request: RenderRequest,
        outputs: &mut Vec<Output>,
    ) {
        outputs.push(Output::Render(Box::new(request)));
        if update.candidate.is_none() && !update.is_partial {
            self.is_invalidated = false;
        }
        self.work = Work::Rendering(Some(update));
    }

    /// Ends the render, and returns its update unless the update was canceled.
    pub(crate) fn rendered(&mut self) -> Option<DiskUpdate> {
        match std::mem::take(&mut self.work) {
            Work::Rendering(update) => update,
            other => {
                self.work = other;
                None
            }
        }
    }

    /// Returns when the running render times out.
    pub(crate) fn render_deadline(&self) -> Option<Duration> {
        match &self.work {
            Work::Rendering(Some(update)) => Some(update.since + RENDER_TIMEOUT),
            _ => None,
        }
    }

    /// Cancels a render or a check, and returns its update. A write cannot be canceled.
    pub(crate) fn cancel(
        &mut self,
        now: Duration,
        outputs: &mut Vec<Output>,
    ) -> Option<DiskUpdate> {
        if let Work::Rendering(update) = &mut self.work {
            outputs.extend(update.as_ref().map(|_| Output::CancelRender));
            return update.take();
        }
        let (mut update, _, since) = self.take_check()?;
        if let Some(since) = since {
            self.has_killed_hook = true;
            outputs.push(Output::KillCheck);
            let duration = now.saturating_sub(since);
            if let Some(candidate) = &mut update.candidate {
                candidate.checked_for += duration;
            }
            if update.candidate.is_none() || self.on_disk.is_none() {
                // No other files can serve the program, so the next check must get more time.
                self.check_duration = self.check_duration.max(Some(duration));
            }
        }
        Some(update)
    }

    fn take_check(&mut self) -> Option<(DiskUpdate, Write, Option<Duration>)> {
        match std::mem::take(&mut self.work) {
            Work::Checking(update, write, since) => Some((update, write, since)),
            other => {
                self.work = other;
                None
            }
        }
    }

    /// Queues a rendered update for the `check` hook.
    pub(crate) fn check(&mut self, update: DiskUpdate, write: Write) {
        self.work = Work::Checking(update, write, None);
    }

    /// Starts the queued check, unless a killed hook has not exited yet.
    pub(crate) fn start_check(&mut self, now: Duration, outputs: &mut Vec<Output>) {
        if let Work::Checking(_, write, since @ None) = &mut self.work
            && !self.has_killed_hook
        {
            *since = Some(now);
            outputs.push(Output::Check(write.clone()));
        }
    }

    /// Returns when other work can interrupt the check.
    pub(crate) fn check_slice_end(&self, now: Duration) -> Duration {
        let since = match self.work {
            Work::Checking(_, _, Some(since)) => since,
            _ => now,
        };
        let slice = self
            .check_duration
            .map(|normal| MIN_CHECK_SLICE.max(normal * 2));
        since + slice.unwrap_or(FIRST_CHECK_SLICE)
    }

    /// Returns when the `check` hook times out. Interrupted runs for the same candidate count toward the timeout.
    pub(crate) fn check_deadline(&self) -> Option<Duration> {
        let (Work::Checking(update, write, Some(since)), false) =
            (&self.work, self.has_killed_hook)
        else {
            return None;
        };
        let used = update.candidate.as_ref().map(|it| it.checked_for);
        Some(
            *since
                + write
                    .settings
                    .check_timeout
                    .saturating_sub(used.unwrap_or_default()),
        )
    }

    /// Kills the hook after its timeout. The update fails when the exit is reported.
    pub(crate) fn time_out_check(&mut self, outputs: &mut Vec<Output>) {
        self.has_killed_hook = true;
        outputs.push(Output::KillCheck);
    }

    /// Ends the check, and returns its update and its error. Returns `None` if the update was canceled, or has queued
    /// another role's files. `secrets` contains the current Secret values, which the hook can also read.
    pub(crate) fn checked(
        &mut self,
        ended: Result<Event, Vec<DiskError>>,
        secrets: &Secrets,
        now: Duration,
    ) -> Option<(DiskUpdate, Write, Option<UpdateError>)> {
        let has_timed_out = std::mem::take(&mut self.has_killed_hook);
        let Work::Checking(_, _, Some(since)) = self.work else {
            return None;
        };
        let (mut update, mut write, _) = self.take_check()?;
        let error = match ended {
            Ok(event) => check_hook::error(
                &write,
                &event,
                has_timed_out,
                self.is_edit(&update),
                secrets,
            )
            .map(UpdateError::Check),
            Err(errors) => Some(UpdateError::Disk(errors)),
        };
        if error.is_none() {
            self.check_duration = Some(now.saturating_sub(since));
            if write.config.staged.len() > 1 {
                Arc::make_mut(&mut write.config).staged.remove(0);
                self.check(update, write);
                return None;
            }
            update.is_checked = true;
        }
        Some((update, write, error))
    }

    /// Cancels the running check of an edit after an OOM kill of the program, and returns its update and its error.
    ///
    /// The end of the check can be too late, because the program's exit can shut kubesup down.
    pub(crate) fn fail_check(
        &mut self,
        memory: OutOfMemory,
        now: Duration,
        outputs: &mut Vec<Output>,
    ) -> Option<(DiskUpdate, UpdateError)> {
        let Work::Checking(update, write, Some(_)) = &self.work else {
            return None;
        };
        if !self.is_edit(update) {
            return None;
        }
        let error = check_hook::describe(write, CheckExit::KilledOther(memory), Vec::new());
        Some((self.cancel(now, outputs)?, UpdateError::Check(error)))
    }

    /// Returns whether the update replaces the files on disk with those of other ConfigMaps.
    ///
    /// A first start, a Secret and the endpoints have no fallback, so they proceed if their check passes.
    pub(crate) fn is_edit(&self, update: &DiskUpdate) -> bool {
        let candidate = update.candidate.as_ref();
        self.on_disk.is_some() && candidate.is_some_and(Candidate::has_config_maps)
    }

    /// Keeps a valid update until [`DiskUpdater::take_postponed`] is called.
    pub(crate) fn postpone(&mut self, update: DiskUpdate, write: Write) {
        self.work = Work::Postponed(update, write);
    }

    pub(crate) fn take_postponed(&mut self) -> Option<(DiskUpdate, Write)> {
        match std::mem::take(&mut self.work) {
            Work::Postponed(update, write) => Some((update, write)),
            other => {
                self.work = other;
                None
            }
        }
    }

    /// Starts writing an update's files.
    pub(crate) fn write(&mut self, update: DiskUpdate, write: Write, outputs: &mut Vec<Output>) {
        self.work = Work::Writing(update, Arc::clone(&write.config));
        outputs.push(Output::Write(write));
    }

    /// Ends the write, and returns its update and its files.
    pub(crate) fn wrote(&mut self) -> Option<(DiskUpdate, Arc<RenderedConfig>)> {
        self.writing()?;
        match std::mem::take(&mut self.work) {
            Work::Writing(update, rendered) => Some((update, rendered)),
            _ => None,
        }
    }

    /// Records that an update's files are on disk.
    pub(crate) fn record_written(&mut self, update: DiskUpdate, files: Arc<Files>, wall: u64) {
        let update = update.with_since(self.written(), wall);
        if !update.is_partial {
            self.unwritten = None;
        }
        self.on_disk = Some(OnDisk { update, files });
        self.refresh_goes_first = false;
    }

    /// Records that an update did not reach the disk. `retry_at` is `None` if only a change can help.
    pub(crate) fn record_unwritten(
        &mut self,
        update: &DiskUpdate,
        error: Option<&UpdateError>,
        retry_at: Option<Duration>,
    ) {
        self.refresh_goes_first = update.candidate.is_some();
        if update.candidate.is_some() {
            return;
        }
        if update.is_partial
            && let Some(rejected) = &mut self.unwritten
        {
            rejected.partial.push(update.clone());
            rejected.retry_at = rejected.retry_at.or(retry_at);
        } else {
            self.unwritten = Some(UnwrittenRefresh {
                partial: Vec::new(),
                rejected_binds: self.rejected_binds().to_vec(),
                failures: self.failures(update) + u32::from(error.is_some()),
                update: update.clone(),
                error: error.or(self.error()).cloned(),
                retry_at,
            });
        }
    }
}
