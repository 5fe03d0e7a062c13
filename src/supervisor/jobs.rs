//! Owns the processes of the service: which hook is which child, and what it runs with. Never decides when one starts or stops.

mod asking;
mod checking;
mod command;
mod routine;
mod sweeping;

use std::collections::BTreeMap;
use std::future::Future;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{AbortHandle, abortable};
use futures::stream::FuturesUnordered;
use tokio_util::sync::CancellationToken;
use tracing::{debug, error};

use super::disk::Place;
use super::probe::Found;
use kubesup_common::Hook;
use kubesup_common::settings::SignalTo;
use kubesup_common::signal::KILL;
use kubesup_lifecycle::ending::OutOfMemory;
use kubesup_lifecycle::{Death, Event};
use kubesup_os::clock;
use kubesup_os::outlet;
use kubesup_os::process::{Copying, Exit, Memory, ProcessSpec, Processes, Reaped, terminal};
use kubesup_render::package::Environment;
use kubesup_service::Service;
use routine::Routine;
use sweeping::Sweeping;

type Ending = Pin<Box<dyn Future<Output = (Hook, JobEnd)>>>;

/// How a job ended.
pub(super) enum JobEnd {
    /// A process.
    Exit(Exit),
    /// Something that is none; `None` when its time was over.
    Probe(Option<Found>),
}

/// The children that run.
pub(super) struct Jobs {
    pub(super) processes: Processes,
    pub(super) running: FuturesUnordered<Ending>,
    pub(super) environment: Vec<(String, String)>,
    /// What ConfigMaps and Secrets gave at the last start; `None` before the first: the newest.
    given: Option<Arc<Environment>>,
    /// Where children begin: where kubesup was started.
    directory: Option<PathBuf>,
    children: Vec<Running>,
    /// The jobs that are no processes, while they run.
    probes: BTreeMap<Hook, AbortHandle>,
    /// Output of children that have ended, as long as somebody holds their pipes.
    pub(super) late_output: FuturesUnordered<Copying>,
    sweeping: Option<Sweeping>,
    routine: Routine,
    memory: Memory,
    /// The same, as hooks have seen it.
    hooks_memory: Memory,
    /// A storm of orphans: others have their turn, then reaping goes on.
    pub(super) reap_more: bool,
}

/// A job that is a process.
struct Running {
    job: Hook,
    pid: i32,
    /// Its group has got KILL.
    killed: bool,
    /// Says so to whoever waits for its end.
    tell_killed: CancellationToken,
}

impl Jobs {
    pub(super) fn new(
        processes: Processes,
        environment: Vec<(String, String)>,
        directory: Option<PathBuf>,
    ) -> Self {
        Jobs {
            processes,
            running: FuturesUnordered::new(),
            environment,
            given: None,
            directory,
            children: Vec::new(),
            probes: BTreeMap::new(),
            late_output: FuturesUnordered::new(),
            sweeping: None,
            routine: Routine::default(),
            memory: Memory::own(),
            hooks_memory: Memory::own(),
            reap_more: false,
        }
    }

    /// The working directory of a child. One that is gone since is no reason not to start: then it is ours.
    fn directory(&self) -> Option<PathBuf> {
        self.directory
            .clone()
            .filter(|directory| directory.is_dir())
    }

    /// Something is started anew, with the newest environment. Its hooks have the same for as long as it runs: what asks the program for
    /// something has the password that the program has.
    pub(super) fn renew_environment(&mut self, service: &Service) {
        let service = service.in_force();
        self.given = service.map(|service| Arc::clone(&service.environment));
    }

    /// Starts a job; what came of it, if that is known now.
    pub(super) fn start(
        &mut self,
        job: Hook,
        service: &Service,
        place: Option<&Place>,
    ) -> Option<Event> {
        if matches!(job, Hook::Init | Hook::Run | Hook::PostStop) {
            // Something that even KILL does not end may be left; to the sweep what starts now would be more of it.
            self.sweeping = None;
        }
        if let Some(asking) = self.asking(job, service.settings()) {
            self.start_probe(job, asking);
            return None;
        }
        let Some(command) = self.command(job, service, place) else {
            return Some(not_started(job, NOT_FOUND, Vec::new()));
        };
        Some(self.spawn(job, &command))
    }

    /// Starts a process for a job; what came of it.
    fn spawn(&mut self, job: Hook, command: &ProcessSpec) -> Event {
        match self.processes.spawn(command) {
            Ok(child) => {
                let pid = child.pid;
                self.children.push(Running {
                    job,
                    pid,
                    killed: false,
                    tell_killed: child.killed.clone(),
                });
                debug!(hook = job.name(), pid, "started");
                self.running.push(Box::pin(async move {
                    (job, JobEnd::Exit(child.finished().await))
                }));
                // What ended before it was in the table has raised its SIGCHLD already.
                self.reap();
                Event::Started { job, pid }
            }
            Err(error) => {
                // Of what the life cycle tells there is one line.
                if !TOLD_OF.contains(&job) {
                    error!(hook = job.name(), %error, "not started");
                }
                not_started(job, error.exit_code(), vec![error.to_string()])
            }
        }
    }

    fn start_probe(&mut self, job: Hook, probing: impl Future<Output = Found> + 'static) {
        let (probing, handle) = abortable(probing);
        self.probes.insert(job, handle);
        self.running.push(Box::pin(
            async move { (job, JobEnd::Probe(probing.await.ok())) },
        ));
    }

    /// Takes note of the end of a job.
    pub(super) fn ended(&mut self, job: Hook, outcome: JobEnd, service: &Service) -> Event {
        let exit = match outcome {
            JobEnd::Probe(found) => {
                self.probes.remove(&job);
                let code = found.as_ref().map_or(KILLED, |found| found.code);
                let output = found.and_then(|found| found.why).into_iter().collect();
                let cause = Death::default();
                return Event::Ended {
                    job,
                    code,
                    output,
                    cause,
                };
            }
            JobEnd::Exit(exit) => exit,
        };
        if Routine::has(job) && self.routine.is_news(job, exit.code()) {
            self.pass_on(job, &exit, service);
        }
        self.children.retain(|child| child.job != job);
        if job == Hook::Run && service.settings().tty {
            terminal::take_back();
        }
        debug!(hook = job.name(), code = exit.code(), "ended");
        let (code, output) = (exit.code(), exit.last_lines());
        let cause = self.cause(job, &exit);
        self.keep_late(exit.rest);
        Event::Ended {
            job,
            code,
            output,
            cause,
        }
    }

    /// Shows the last lines of a hook whose output was not passed on as it came.
    fn pass_on(&self, job: Hook, exit: &Exit, service: &Service) {
        let lines = exit.last_lines();
        if lines.is_empty() {
            return;
        }
        let pid = self.children.iter().find(|child| child.job == job);
        let pid = pid.map_or(0, |child| child.pid);
        let format = command::format(job, service.settings());
        let text = lines.join("\n");
        outlet::stdout().say(&format.whole(pid, &text, clock::wall()));
    }

    /// Passes on what still comes of a child that has ended, while there are not too many of these.
    fn keep_late(&mut self, rest: Option<Copying>) {
        if self.late_output.len() < LATE {
            self.late_output.extend(rest);
        } else if rest.is_some() {
            debug!(
                "too many processes in the background hold the output of hooks; the newest is closed"
            );
        }
    }

    /// What is known of an end beside its code.
    fn cause(&mut self, job: Hook, exit: &Exit) -> Death {
        let killed = match job {
            Hook::Run | Hook::Init => {
                self.hooks_memory.look();
                self.memory.look()
            }
            // What a hook has lost is told with the program too, which may have lost something besides.
            _ if exit.code() == KILLED => self.hooks_memory.look(),
            _ => None,
        };
        Death {
            signal: exit.status.signal(),
            out_of_memory: killed.map(|killed| OutOfMemory {
                kills: killed.kills,
                limit: killed.limit,
            }),
        }
    }

    /// Waits until all output has been read and has left, as long as anybody may wait for that, and at most this time.
    pub(super) async fn flush(&mut self, most: Duration) {
        let late = async { while self.late_output.next().await.is_some() {} };
        outlet::last_output(late, most).await;
    }

    /// KILLs a job's group.
    pub(super) fn kill(&mut self, job: Hook) {
        if let Some(probe) = self.probes.get(&job) {
            probe.abort();
        }
        for child in self.children.iter_mut().filter(|child| child.job == job) {
            child.killed |= self.processes.signal_group(child.pid, KILL);
            child.tell_killed.cancel();
        }
    }

    /// Signals a job, or its group.
    pub(super) fn signal(&self, job: Hook, signal: i32, to: SignalTo) {
        for child in self.children.iter().filter(|child| child.job == job) {
            match to {
                SignalTo::Process => self.processes.signal(child.pid, signal),
                SignalTo::Group => self.processes.signal_group(child.pid, signal),
            };
        }
    }

    /// Passes a signal on to the main process.
    pub(super) fn forward(&self, signal: i32, to: SignalTo) {
        debug!(signal, "forwarded");
        self.signal(Hook::Run, signal, to);
    }

    /// Reaps what has ended, ours and orphans.
    pub(super) fn reap(&mut self) {
        self.reap_more = self.processes.reap() == Reaped::Some;
    }
}

/// The end of a job that has not begun.
pub(super) fn not_started(job: Hook, code: i32, output: Vec<String>) -> Event {
    Event::Ended {
        job,
        code,
        output,
        cause: Death::default(),
    }
}

/// Children that have ended and whose output somebody in the background still holds.
///
/// Limit: a health check that leaves such a process each time would take up to six descriptors each time.
/// At it: the newest output is closed: who writes to it gets PIPE.
const LATE: usize = 64;

/// Whose failure to start the life cycle tells, or a rejection.
const TOLD_OF: [Hook; 4] = [Hook::Run, Hook::Init, Hook::Install, Hook::Check];

/// The shell's code for a program that is not there.
const NOT_FOUND: i32 = 127;
/// What a process that was killed would have ended with.
pub(super) const KILLED: i32 = 137;

#[cfg(test)]
mod tests;
