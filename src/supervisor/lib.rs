//! The supervisor loop. Waits for events, passes them to the `Service` state machine, and executes its outputs.

mod blocking;
pub mod cache_dir;
mod checking;
mod dependencies;
mod disk;
mod handle;
mod inputs;
mod jobs;
mod memory;
mod orders;
mod outputs;
pub mod package;
mod probe;
mod publish;
mod record;
mod starting;
pub mod termination;
mod user_toml;
mod worker;
mod writer;

use std::collections::VecDeque;
use std::time::Duration;

use futures::StreamExt as _;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::error;

use checking::LayingOut;
pub use dependencies::Dependencies;
use disk::Disk;
use handle::Ends;
pub use handle::{ClusterRequest, Handle};
use jobs::{JobEnd, Jobs};
use kubesup_common::Hook;
use kubesup_common::settings::LogFormat;
use kubesup_election::Moment;
use kubesup_lifecycle::{Drained, Event, Now};
use kubesup_os::clock;
use kubesup_os::outlet;
use kubesup_os::process::{self, Signals};
use kubesup_render::package::Base;
use kubesup_service::{Clocks, Input, Service, Signal};
use kubesup_state::Observation;
use memory::Memory;
use record::Record;
use starting::Starts;
use user_toml::UserTomlFile;
pub use user_toml::lay_once;
use worker::Worker;
use writer::{Done, Task, Writer};

/// Runs the service until it stops, and returns kubesup's exit status.
pub async fn run(ends: Ends, dependencies: Dependencies) -> i32 {
    match Worker::start() {
        Ok(worker) => Supervisor::new(ends, dependencies, worker).run().await,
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
    ends: Ends,
    /// Whether the channel of watch updates has closed.
    blind: bool,
    base_rx: watch::Receiver<Base>,
    user_toml: UserTomlFile,
    writer: Writer,
    starts: Starts,
    laying_out: Option<LayingOut>,
    memory: Memory,
    worker: Worker,
    jobs: Jobs,
    signals: Signals,
    /// The pending response to a drain request.
    draining: Option<oneshot::Receiver<Drained>>,
    record: Record,
    shutdown: CancellationToken,
    exit_code: Option<i32>,
}

/// The event that woke the loop.
enum Wake {
    /// An input for the service.
    Input(Input),
    /// A job has finished.
    Ended(Hook, JobEnd),
    /// Children or orphans have exited.
    Reap,
    /// A process cleanup step is due.
    Sweep,
    /// The disk writer has completed a task.
    Disk(Done),
    /// A history write is due.
    Record,
    /// The channel of watch updates has closed.
    Blind,
    /// Continue with any queued inputs.
    More,
}

/// Maximum number of inputs that the service processes in a loop iteration.
///
/// Rationale: an output can produce a new input immediately, such as a spawn failure. The limit lets signals, exits and
/// probes run in between.
const TURN: usize = 64;
/// Maximum number of watch updates that are applied as a single batch.
///
/// Rationale: startup produces fewer updates, and each update takes a few microseconds.
const AT_ONCE: usize = 256;
/// The exit status if a thread cannot be created (`sysexits.h`).
const EX_OSERR: i32 = 71;

impl Supervisor {
    fn new(ends: Ends, given: Dependencies, worker: Worker) -> Self {
        let pod_uid = given.beginning.fold.pod_uid().map(str::to_owned);
        let mut service = Service::new(given.beginning);
        let memory = Memory::start(given.cache, pod_uid, ends.readers.metrics.clone());
        if memory.reads() {
            service.await_memory();
        }
        Supervisor {
            service,
            inputs: VecDeque::new(),
            start: Instant::now(),
            ends,
            blind: false,
            base_rx: given.base_rx,
            user_toml: UserTomlFile::default(),
            writer: Writer::new(Disk::new(&given.environment)),
            starts: Starts::default(),
            laying_out: None,
            memory,
            worker,
            jobs: Jobs::new(given.processes, given.environment, given.directory),
            signals: given.signals,
            draining: None,
            record: Record::default(),
            shutdown: given.shutdown,
            exit_code: None,
        }
    }

    async fn run(mut self) -> i32 {
        loop {
            if let Some(code) = self.exit_code {
                let left = self.service.time_left(self.clocks());
                self.jobs.flush(left).await;
                self.writer.ask(Task::TakeAway);
                let history = self.ends.readers.history();
                let record = async {
                    if self.service.may_have_successor(code) {
                        self.record.finish(&history).await;
                    }
                };
                tokio::join!(self.writer.finish(), self.memory.finish(), record);
                return code;
            }
            let woken = self.next().await;
            // Process a finished render before checking its timeout, because the whole process may have been suspended.
            if let Some(made) = self.worker.try_answered() {
                self.inputs.push_back(Input::Made(made));
            }
            match woken {
                Wake::Input(input) => self.inputs.push_back(input),
                Wake::Ended(job, ended) => self.on_end(job, ended),
                Wake::Reap => self.reap(),
                Wake::Sweep => {
                    let event = self.jobs.sweep();
                    self.happened(event);
                }
                Wake::Blind => {
                    self.blind = true;
                    self.shutdown.cancel();
                }
                Wake::Disk(done) => self.disk_has(done),
                Wake::Record => self.record.write(&self.ends.readers.history()),
                Wake::More => {}
            }
            self.tell();
            self.writer.age();
            self.record.follow(self.service.history().revision());
        }
    }

    /// Waits for the next event. Every branch is cancel-safe.
    async fn next(&mut self) -> Wake {
        let sweep = self.jobs.sweep_due();
        let listens = !self.service.is_stopping();
        tokio::select! {
            Some((job, ended)) = self.jobs.running.next() => Wake::Ended(job, ended),
            Some(()) = self.jobs.late_output.next() => Wake::More,
            drained = answer(&mut self.draining) => Wake::Input(Input::Happened(Event::Drained(drained))),
            signal = self.signals.recv() => match signal {
                process::Signal::Child => Wake::Reap,
                process::Signal::Hangup => Wake::Input(Input::Signal(Signal::Hangup)),
                process::Signal::Stop(signal) => Wake::Input(Input::Signal(Signal::Stop(signal))),
                process::Signal::Forward(signal) => Wake::Input(Input::Signal(Signal::Forward(signal))),
            },
            done = self.writer.done() => Wake::Disk(done),
            input = self.ends.orders.next() => Wake::Input(input),
            Some(news) = self.ends.lease_rx.recv() => Wake::Input(Input::Lease(news)),
            first = self.ends.observations_rx.recv(), if !self.blind => match first {
                Some(first) => Wake::Input(Input::Observed(self.with_more(first))),
                None => Wake::Blind,
            },
            made = self.worker.answered() => Wake::Input(Input::Made(made)),
            Ok(()) = self.base_rx.changed() => {
                let base = self.base_rx.borrow_and_update().clone();
                Wake::Input(Input::Package(base))
            }
            remembered = self.memory.next() => remembered.map_or(Wake::More, Wake::Input),
            input = self.user_toml.next() => Wake::Input(input),
            () = self.shutdown.cancelled(), if listens => Wake::Input(Input::Shutdown),
            () = tokio::task::yield_now(), if self.jobs.reap_more => Wake::Reap,
            () = tokio::task::yield_now(), if !self.inputs.is_empty() => Wake::More,
            next = self.record.next() => match next {
                record::Next::Recalled(kept) => Wake::Input(Input::Recalled(kept)),
                record::Next::Due => Wake::Record,
            },
            () = sweep => Wake::Sweep,
            () = sleep_until(self.start, self.service.due()) => Wake::Input(Input::Tick),
        }
    }

    /// Collects the queued watch updates into a batch.
    fn with_more(&mut self, first: Observation) -> Vec<Observation> {
        let mut observations = vec![first];
        while observations.len() < AT_ONCE
            && let Ok(next) = self.ends.observations_rx.try_recv()
        {
            observations.push(next);
        }
        observations
    }

    fn clocks(&self) -> Clocks {
        let wall = clock::wall();
        Clocks {
            life: Now {
                mono: self.start.elapsed(),
                wall: u64::try_from(wall.as_second()).unwrap_or_default(),
            },
            lead: Moment {
                boot: clock::boot(),
                wall: wall.as_microsecond(),
            },
        }
    }

    /// Passes queued inputs to the service and executes the outputs. Resulting inputs are processed in the same
    /// iteration.
    fn tell(&mut self) {
        let mut told = false;
        for _ in 0..TURN {
            let Some(input) = self.inputs.pop_front() else {
                break;
            };
            told = true;
            let clocks = self.clocks();
            for output in self.service.step(input, clocks) {
                self.execute(output);
            }
        }
        if self.service.settings().log_format == LogFormat::Json {
            // This Pod's annotations can change the log format.
            outlet::speak_json();
        }
        // Publish only after an input, so that a burst of orphan exits does not publish a snapshot for each exit.
        if told {
            self.ends.readers.publish(&self.service);
            self.memory.look(&self.service);
        }
    }
}

/// Waits for the pending drain response, if any. A closed channel means that no drain is needed.
async fn answer(draining: &mut Option<oneshot::Receiver<Drained>>) -> Drained {
    let Some(receiver) = draining else {
        return std::future::pending().await;
    };
    let answer = receiver.await.unwrap_or(Drained::InNoService);
    *draining = None;
    answer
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
