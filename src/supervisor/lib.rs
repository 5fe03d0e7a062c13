//! The supervisor loop. Waits for events, passes them to the `Service` state machine, and executes its outputs.

mod cache;
pub mod cache_dir;
mod check_hook;
mod control;
mod dependencies;
mod disk;
mod drift_timer;
mod handle;
mod history;
mod inputs;
mod jobs;
mod memory;
mod outputs;
mod pending_starts;
mod pod_ip;
mod publish;
pub mod termination;
mod user_toml;
mod watched_files;
mod worker;
mod writer;

use std::collections::VecDeque;
use std::time::Duration;

use cache::CacheWriter;
use check_hook::PendingCheck;
pub use dependencies::{Dependencies, Host};
use disk::Disk;
use drift_timer::DriftTimer;
use futures::StreamExt as _;
use handle::SupervisorChannels;
pub use handle::{ClusterRequest, Handle};
use history::HistoryWriter;
use jobs::{AwaitedConfirmation, JobEnd, Jobs, OldWorkers};
use kubesup_election::Moment;
use kubesup_lifecycle::{Drained, Event, Now};
use kubesup_os::process::{self, Signals};
use kubesup_os::stdio;
use kubesup_os::{blocking, clock};
use kubesup_render::package::BasePackage;
use kubesup_service::{Clocks, ElectionMode, Input, Service, Signal};
use kubesup_settings::Hook;
use kubesup_settings::LogFormat;
use kubesup_state::WatchUpdate;
use pending_starts::PendingStarts;
use termination::TerminationWriter;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::error;
use user_toml::UserTomlFile;
use watched_files::WatchedFiles;
use worker::Worker;
use writer::{Done, Task, Writer};

/// Runs the service until it stops, and returns kubesup's exit status.
pub async fn run(channels: SupervisorChannels, dependencies: Dependencies) -> i32 {
    match Worker::start() {
        Ok(worker) => Box::pin(Supervisor::new(channels, dependencies, worker).run()).await,
        Err(error) => {
            error!(%error, "cannot start the render thread; the Pod may have reached its process limit");
            EX_OSERR
        }
    }
}

struct Supervisor {
    service: Service,
    /// Inputs that the service has not processed yet.
    inputs: VecDeque<Input>,
    start: Instant,
    channels: SupervisorChannels,
    /// Whether the channel of watch updates has closed.
    watches_closed: bool,
    base_rx: watch::Receiver<BasePackage>,
    user_toml: UserTomlFile,
    watched_files: WatchedFiles,
    writer: Writer,
    drift_timer: DriftTimer,
    starts: PendingStarts,
    pending_check: Option<PendingCheck>,
    cache: CacheWriter,
    worker: Worker,
    jobs: Jobs,
    confirmation: AwaitedConfirmation,
    old_workers: OldWorkers,
    signals: Signals,
    /// The pending response to a drain request.
    draining: Option<oneshot::Receiver<Drained>>,
    history_writer: HistoryWriter,
    termination: TerminationWriter,
    shutdown: CancellationToken,
    exit_code: Option<i32>,
}

/// The event that woke the loop.
#[expect(
    clippy::large_enum_variant,
    reason = "the loop handles one value at a time"
)]
enum Wake {
    /// An input for the service.
    Input(Input),
    /// A job has finished.
    Ended(Hook, JobEnd),
    /// Children or orphans have exited.
    Reap,
    /// A process cleanup step is due.
    Cleanup,
    /// The disk writer has completed a task.
    Disk(Done),
    /// The files of a pending job were read. The flag is whether its working directory exists.
    Prefetched(Hook, bool),
    /// A comparison of the files with the revision is due.
    Scan,
    /// A history write is due.
    SaveHistory,
    /// The channel of watch updates has closed.
    WatchesClosed,
    /// Continue with any queued inputs.
    More,
}

/// Maximum number of inputs that the service processes in a loop iteration.
///
/// An output can produce a new input immediately, such as a spawn failure. The limit lets signals, exits and
/// probes run in between.
const MAX_INPUTS_PER_ITERATION: usize = 64;
/// Maximum number of watch updates that are applied as a single batch.
///
/// Startup produces fewer updates, and each update takes a few microseconds.
const MAX_UPDATE_BATCH: usize = 256;
/// The exit status if a thread cannot be created (`sysexits.h`).
const EX_OSERR: i32 = 71;

impl Supervisor {
    fn new(channels: SupervisorChannels, dependencies: Dependencies, worker: Worker) -> Self {
        let pod_uid = dependencies.params.store.pod_uid().map(str::to_owned);
        let mut params = dependencies.params;
        if matches!(params.election_mode, ElectionMode::Group { .. }) {
            params.store = params.store.in_cluster();
        }
        let mut service = Service::new(params);
        let cache = CacheWriter::start(
            dependencies.cache,
            pod_uid,
            dependencies.pod_ip,
            channels.publisher.metrics.clone(),
        );
        if cache.is_loading() {
            service.await_cache();
        }
        let mut disk = Disk::new(&dependencies.environment);
        disk.host = dependencies.host;
        disk.secrets = dependencies.secrets;
        disk.input_paths = dependencies.input_paths;
        Supervisor {
            service,
            inputs: VecDeque::new(),
            start: Instant::now(),
            channels,
            watches_closed: false,
            base_rx: dependencies.base_rx,
            user_toml: UserTomlFile::default(),
            watched_files: WatchedFiles::default(),
            writer: Writer::new(disk),
            drift_timer: DriftTimer::default(),
            starts: PendingStarts::default(),
            pending_check: None,
            cache,
            worker,
            jobs: Jobs::new(
                dependencies.processes,
                dependencies.environment,
                dependencies.directory,
            ),
            confirmation: AwaitedConfirmation::default(),
            old_workers: OldWorkers::default(),
            signals: dependencies.signals,
            draining: None,
            history_writer: HistoryWriter::default(),
            termination: TerminationWriter::default(),
            shutdown: dependencies.shutdown,
            exit_code: None,
        }
    }

    async fn run(mut self) -> i32 {
        loop {
            if let Some(code) = self.exit_code {
                // Write the message first, because the kubelet may kill a container whose output is blocked.
                self.termination.finish().await;
                let time_left = self.service.time_left(self.clocks());
                self.jobs.flush(time_left).await;
                self.writer.submit(Task::Unstage);
                let history = self.channels.publisher.history();
                let history_writer = async {
                    if self.service.may_have_successor(code) {
                        self.history_writer.finish(&history).await;
                    }
                };
                tokio::join!(self.writer.finish(), self.cache.finish(), history_writer);
                return code;
            }
            let woken = self.next().await;
            // Process a finished render before checking its timeout, because the whole process may have been suspended.
            if let Some(rendered) = self.worker.try_next_result() {
                self.inputs.push_back(Input::Rendered(rendered));
            }
            match woken {
                Wake::Input(input) => self.inputs.push_back(input),
                Wake::Ended(job, ended) => self.on_end(job, ended),
                Wake::Reap => self.reap(),
                Wake::Cleanup => {
                    let event = self.jobs.cleanup();
                    self.push_event(event);
                }
                Wake::WatchesClosed => {
                    self.watches_closed = true;
                    self.shutdown.cancel();
                }
                Wake::Disk(done) => self.on_disk_done(done),
                Wake::Prefetched(job, has_directory) => self.on_prefetched(job, has_directory),
                Wake::Scan => _ = self.writer.submit(Task::Scan),
                Wake::SaveHistory => self
                    .history_writer
                    .write(&self.channels.publisher.history()),
                Wake::More => {}
            }
            self.process_inputs();
            self.confirmation
                .follow(&self.service, &self.jobs, self.start);
            self.writer.expire_freshness();
            if self
                .writer
                .spawn_context()
                .is_some_and(|it| it.output == disk::CapturedOutput::Withheld)
            {
                self.history_writer.stop();
            }
            self.history_writer
                .schedule(self.service.history().sequence());
        }
    }

    /// Waits for the next event. Every branch is cancel-safe.
    async fn next(&mut self) -> Wake {
        let cleanup = self.jobs.cleanup_due();
        let accepts_shutdown = !self.service.is_stopping();
        tokio::select! {
            Some((job, ended)) = self.jobs.running.next() => Wake::Ended(job, ended),
            Some(()) = self.jobs.late_output.next() => Wake::More,
            evidence = self.confirmation.next() => {
                if let Event::Confirmed { since } = evidence {
                    self.old_workers.follow(self.service.settings(), &self.jobs, self.start + since);
                }
                Wake::Input(Input::Lifecycle(evidence))
            }
            count = self.old_workers.next() => Wake::Input(Input::OldWorkers(count)),
            drained = drain_response(&mut self.draining) => Wake::Input(Input::Lifecycle(Event::Drained(drained))),
            signal = self.signals.recv() => match signal {
                process::Signal::Child => Wake::Reap,
                process::Signal::Hangup => Wake::Input(Input::Signal(Signal::Hangup)),
                process::Signal::Stop(signal) => Wake::Input(Input::Signal(Signal::Stop(signal))),
                process::Signal::Forward(signal) => Wake::Input(Input::Signal(Signal::Forward(signal))),
            },
            done = self.writer.done() => Wake::Disk(done),
            input = self.channels.control.next() => Wake::Input(input),
            Some(lease_event) = self.channels.lease_rx.recv() => Wake::Input(Input::Lease(lease_event)),
            Some(event) = self.channels.rollout_rx.recv() => Wake::Input(Input::Rollout(event)),
            first = self.channels.updates_rx.recv(), if !self.watches_closed => match first {
                Some(first) => Wake::Input(Input::Observed(self.collect_batch(first))),
                None => Wake::WatchesClosed,
            },
            rendered = self.worker.next_result() => Wake::Input(Input::Rendered(rendered)),
            Ok(()) = self.base_rx.changed() => {
                let base = self.base_rx.borrow_and_update().clone();
                Wake::Input(Input::Package(base))
            }
            loaded = self.cache.next() => loaded.map_or(Wake::More, Wake::Input),
            input = self.user_toml.next() => Wake::Input(input),
            digests = self.watched_files.next() => Wake::Input(Input::WatchedFiles(digests)),
            () = self.shutdown.cancelled(), if accepts_shutdown => Wake::Input(Input::Shutdown),
            () = tokio::task::yield_now(), if self.jobs.reap_more => Wake::Reap,
            () = tokio::task::yield_now(), if !self.inputs.is_empty() => Wake::More,
            next = self.history_writer.next() => match next {
                history::Next::Loaded(saved) => Wake::Input(Input::HistoryLoaded(saved)),
                history::Next::Due => Wake::SaveHistory,
            },
            () = self.termination.flush(), if self.termination.is_busy() => Wake::More,
            (job, has_directory) = self.starts.prefetched() => Wake::Prefetched(job, has_directory),
            () = self.drift_timer.tick() => Wake::Scan,
            () = cleanup => Wake::Cleanup,
            () = sleep_until(self.start, self.service.due()) => Wake::Input(Input::Tick),
        }
    }

    /// Collects the queued watch updates into a batch.
    fn collect_batch(&mut self, first: WatchUpdate) -> Vec<WatchUpdate> {
        let mut updates = vec![first];
        while updates.len() < MAX_UPDATE_BATCH
            && let Ok(next) = self.channels.updates_rx.try_recv()
        {
            updates.push(next);
        }
        updates
    }

    fn clocks(&self) -> Clocks {
        let wall = clock::wall();
        Clocks {
            lifecycle: Now {
                mono: self.start.elapsed(),
                wall: u64::try_from(wall.as_second()).unwrap_or_default(),
            },
            leadership: Moment {
                boot: clock::boot(),
                wall: wall.as_microsecond(),
            },
        }
    }

    /// Passes queued inputs to the service and executes the outputs. Resulting inputs are processed in the same
    /// iteration.
    fn process_inputs(&mut self) {
        let mut has_processed = false;
        for _ in 0..MAX_INPUTS_PER_ITERATION {
            let Some(input) = self.inputs.pop_front() else {
                break;
            };
            has_processed = true;
            let clocks = self.clocks();
            for output in self.service.step(input, clocks) {
                self.execute(output);
            }
        }
        if self.service.settings().log_format == LogFormat::Json {
            // This Pod's annotations can change the log format.
            stdio::enable_json();
        }
        // Publish only after an input, so that a burst of orphan exits does not publish a snapshot for each exit.
        if has_processed {
            let health_output = self.jobs.health_output.clone();
            self.channels
                .publisher
                .publish(&self.service, health_output);
            self.cache.update(&self.service);
        }
    }
}

/// Waits for the pending drain response, if any. A closed channel means that no drain is needed.
async fn drain_response(draining: &mut Option<oneshot::Receiver<Drained>>) -> Drained {
    let Some(receiver) = draining else {
        return std::future::pending().await;
    };
    let drain_response = receiver.await.unwrap_or(Drained::InNoService);
    *draining = None;
    drain_response
}

/// Sleeps until the deadline. If the deadline has passed, yields so that pending events run first.
async fn sleep_until(start: Instant, due: Option<Duration>) {
    match due.map(|due| start + due) {
        None => std::future::pending().await,
        // Bypass the timer, which rounds up to a whole millisecond.
        Some(due) if due <= Instant::now() => tokio::task::yield_now().await,
        Some(due) => tokio::time::sleep_until(due).await,
    }
}
