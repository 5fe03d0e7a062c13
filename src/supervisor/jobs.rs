//! Tracks the running jobs of the service: hooks, the main process and built-in actions.

mod builtin;
mod check_hook;
mod cleanup;
mod command;
mod confirmation;
mod credentials;
mod log_filter;
mod old_workers;

use std::collections::BTreeMap;
use std::future::Future;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use cleanup::ActiveCleanup;
pub(super) use confirmation::AwaitedConfirmation;
use futures::StreamExt as _;
use futures::future::{AbortHandle, abortable};
use futures::stream::FuturesUnordered;
use kubesup_lifecycle::exit::OutOfMemory;
use kubesup_lifecycle::{Event, ExitCause};
use kubesup_os::clock;
use kubesup_os::probe::ProbeResult;
use kubesup_os::process::{
    Copying, Exit, Occurrences, OomMonitor, ProcessSpec, Processes, Reaped, terminal,
};
use kubesup_os::stdio;
use kubesup_render::package::Environment;
use kubesup_service::Service;
use kubesup_settings::Hook;
use kubesup_settings::SignalTarget;
use kubesup_settings::private::{self, Audience};
use kubesup_settings::signal::KILL;
use log_filter::LogFilter;
pub(super) use old_workers::OldWorkers;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{debug, error};

use super::disk::SpawnContext;

type JobFuture = Pin<Box<dyn Future<Output = (Hook, JobEnd)>>>;

/// The outcome of a job.
pub(super) enum JobEnd {
    /// A process exited.
    Exit(Exit),
    /// A built-in action finished. `None` if the action was aborted, for example by a timeout.
    Builtin(Option<ProbeResult>),
    /// The `check` hook with this PID is still running after `SIGKILL`.
    Abandoned(i32),
}

/// The running jobs.
pub(super) struct Jobs {
    pub(super) processes: Processes,
    pub(super) running: FuturesUnordered<JobFuture>,
    pub(super) environment: Vec<(String, String)>,
    /// The variables from ConfigMaps and Secrets at the last start. `None` before the first start, when the current
    /// values apply.
    run_environment: Option<Arc<Environment>>,
    /// The working directory of children, which is the directory in which kubesup was started.
    directory: Option<PathBuf>,
    /// Whether the working directory existed at the last prefetch.
    pub(super) has_directory: bool,
    /// The stdout and stderr of the last health check.
    pub(super) health_output: Option<Arc<[String; 2]>>,
    children: Vec<Running>,
    /// The PIDs of the `check` hooks that `SIGKILL` did not end.
    abandoned_checks: Vec<i32>,
    /// The running built-in actions.
    builtins: BTreeMap<Hook, AbortHandle>,
    /// The output of exited children whose pipes are still open.
    pub(super) late_output: FuturesUnordered<Copying>,
    cleanup: Option<ActiveCleanup>,
    log_filter: LogFilter,
    /// The program's recent output that matches `reconfigure-confirm`.
    confirmations: watch::Sender<Occurrences>,
    /// The program's recent lines that match `reconfigure-error`.
    refusals: watch::Sender<Occurrences>,
    oom: OomMonitor,
    /// A separate OOM monitor for hooks.
    hooks_oom: OomMonitor,
    /// The OOM monitor for the running check.
    check_oom: OomMonitor,
    /// Whether more processes must be reaped after yielding to other work.
    pub(super) reap_more: bool,
}

/// A job that runs as a process.
struct Running {
    job: Hook,
    pid: i32,
    /// Whether the process group received `SIGKILL`.
    killed: bool,
    /// Notifies the waiting future of the `SIGKILL`.
    kill_token: CancellationToken,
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
            run_environment: None,
            directory,
            has_directory: true,
            health_output: None,
            children: Vec::new(),
            abandoned_checks: Vec::new(),
            builtins: BTreeMap::new(),
            late_output: FuturesUnordered::new(),
            cleanup: None,
            log_filter: LogFilter::default(),
            confirmations: watch::Sender::default(),
            refusals: watch::Sender::default(),
            oom: OomMonitor::current(),
            hooks_oom: OomMonitor::current(),
            check_oom: OomMonitor::current(),
            reap_more: false,
        }
    }

    fn main_pid(&self) -> Option<i32> {
        let main = self.children.iter().find(|child| child.job == Hook::Run);
        main.map(|main| main.pid)
    }

    /// Returns the working directory for a child. If the directory no longer exists, the child inherits kubesup's
    /// directory.
    fn directory(&self) -> Option<PathBuf> {
        if self.has_directory {
            self.directory.clone()
        } else {
            None
        }
    }

    /// Returns an operation that accesses the files that a spawn of the job would wait for, and returns whether the
    /// working directory exists. Returns `None` for a built-in action.
    pub(super) fn prefetch(
        &self,
        job: Hook,
        service: &Service,
        context: Option<&SpawnContext>,
    ) -> Option<impl FnOnce() -> bool + use<>> {
        let is_process = self.action(job, service).is_none();
        let (command, directory) = (self.command(job, service, context), self.directory.clone());
        is_process.then_some(move || {
            command.inspect(ProcessSpec::prefetch);
            directory.is_some_and(|directory| directory.is_dir())
        })
    }

    /// Captures the current environment for a new run. Hooks use the same environment during the run, so that they
    /// share the program's credentials.
    pub(super) fn renew_environment(&mut self, service: &Service) {
        self.run_environment = service
            .current()
            .map(|current| Arc::clone(&current.environment));
    }

    /// Starts a job and returns the resulting event, if it is available immediately.
    pub(super) fn start(
        &mut self,
        job: Hook,
        service: &Service,
        context: Option<&SpawnContext>,
    ) -> Option<Event> {
        if matches!(job, Hook::Init | Hook::Run | Hook::PostStop) {
            // Stop any cleanup that still waits for an unkillable process. The cleanup would otherwise target the new
            // job.
            self.cleanup = None;
        }
        if let Some(builtin) = self.action(job, service) {
            self.start_builtin(job, builtin);
            return None;
        }
        let Some(command) = self.command(job, service, context) else {
            return Some(not_started(job, NOT_FOUND, Vec::new()));
        };
        Some(self.spawn(job, &command))
    }

    /// Spawns a process for a job and returns the resulting event.
    fn spawn(&mut self, job: Hook, command: &ProcessSpec) -> Event {
        match self.processes.spawn(command) {
            Ok(child) => {
                let pid = child.pid;
                self.children.push(Running {
                    job,
                    pid,
                    killed: false,
                    kill_token: child.killed.clone(),
                });
                debug!(hook = job.name(), pid, "started");
                let abandoned = check_hook::abandoned(job, child.killed.clone());
                self.running.push(Box::pin(async move {
                    tokio::select! {
                        exit = child.finished() => (job, JobEnd::Exit(exit)),
                        () = abandoned => (job, JobEnd::Abandoned(pid)),
                    }
                }));
                // A child that exited before its registration has already raised `SIGCHLD`.
                self.reap();
                Event::Started { job, pid }
            }
            Err(error) => {
                // Avoid a duplicate log line for failures that the lifecycle reports.
                if !REPORTED_ELSEWHERE.contains(&job) {
                    let error = Audience::Trusted.view(&error.to_string()).into_owned();
                    error!(%error, "cannot start {}", job.subject());
                }
                not_started(job, error.exit_code(), vec![error.to_string()])
            }
        }
    }

    fn start_builtin(&mut self, job: Hook, builtin: impl Future<Output = ProbeResult> + 'static) {
        let (builtin, handle) = abortable(builtin);
        self.builtins.insert(job, handle);
        self.running.push(Box::pin(async move {
            (job, JobEnd::Builtin(builtin.await.ok()))
        }));
    }

    /// Records the end of a job and returns its event.
    pub(super) fn ended(&mut self, job: Hook, outcome: JobEnd, service: &Service) -> Event {
        let exit = match outcome {
            JobEnd::Builtin(result) => {
                self.builtins.remove(&job);
                let code = result.as_ref().map_or(KILLED, |result| result.code);
                let cause = ExitCause {
                    is_error_response: result.as_ref().is_some_and(|it| it.is_error_response),
                    ..ExitCause::default()
                };
                let output = result
                    .and_then(|result| result.reason)
                    .into_iter()
                    .collect();
                return Event::Ended {
                    job,
                    code,
                    output,
                    cause,
                };
            }
            JobEnd::Abandoned(pid) => return self.abandon_check(pid),
            JobEnd::Exit(exit) => exit,
        };
        if job == Hook::HealthCheck {
            let streams = [&exit.stdout_tail, &exit.stderr_tail];
            let output = streams.map(|bytes| String::from_utf8_lossy(bytes).into_owned());
            self.health_output = Some(Arc::new(output));
        }
        if LogFilter::applies_to(job) && self.log_filter.should_print(job, exit.code()) {
            self.print_deferred_output(job, &exit, service);
        }
        self.children.retain(|child| child.job != job);
        if job == Hook::Run && service.settings().tty {
            terminal::take_back();
        }
        debug!(hook = job.name(), code = exit.code(), "ended");
        let (code, lines) = (exit.code(), exit.last_lines());
        let output = lines.iter().map(|line| private::mark(line)).collect();
        let cause = self.cause(job, &exit);
        self.forward_late_output(exit.rest);
        Event::Ended {
            job,
            code,
            output,
            cause,
        }
    }

    /// Prints the last lines of a hook whose output was deferred.
    fn print_deferred_output(&self, job: Hook, exit: &Exit, service: &Service) {
        let lines = exit.last_lines();
        if lines.is_empty() {
            return;
        }
        let pid = self
            .children
            .iter()
            .find(|child| child.job == job)
            .map_or(0, |child| child.pid);
        let format = command::format(job, service.settings());
        let text = lines.join("\n");
        stdio::stdout().write_lines(&format.format_all(pid, &text, clock::wall()));
    }

    /// Continues to forward the output of an exited child, unless too many such outputs are open.
    fn forward_late_output(&mut self, rest: Option<Copying>) {
        if self.late_output.len() < MAX_LATE_OUTPUTS {
            self.late_output.extend(rest);
        } else if rest.is_some() {
            debug!("closing hook output: too many background processes hold hook output open");
        }
    }

    /// Returns the signal and the OOM kills associated with an exit.
    fn cause(&mut self, job: Hook, exit: &Exit) -> ExitCause {
        let killed = match job {
            Hook::Run | Hook::Init => {
                self.hooks_oom.poll();
                self.oom.poll()
            }
            // A check can exit with any status if the kernel kills its command, or the program.
            Hook::Check => self.check_oom.poll(),
            // A hook's OOM kill is also reported for the program, which may have lost processes too.
            _ if exit.code() == KILLED => self.hooks_oom.poll(),
            _ => None,
        };
        ExitCause {
            signal: exit.status.signal(),
            out_of_memory: killed.map(|killed| OutOfMemory {
                kills: killed.kills,
                limit: killed.limit,
            }),
            ..ExitCause::default()
        }
    }

    /// Waits until all output is read and written, for at most the given time or the output flush timeout.
    pub(super) async fn flush(&mut self, timeout: Duration) {
        let late = async { while self.late_output.next().await.is_some() {} };
        stdio::flush_all(late, timeout).await;
    }

    /// Sends `SIGKILL` to the process group of a job, or aborts a built-in action.
    pub(super) fn kill(&mut self, job: Hook) {
        if let Some(builtin) = self.builtins.get(&job) {
            builtin.abort();
        }
        for child in self.children.iter_mut().filter(|child| child.job == job) {
            let is_sent = self.processes.signal_group(child.pid, KILL);
            if is_sent {
                child.killed = true;
            }
            child.kill_token.cancel();
        }
    }

    /// Signals a job or its process group.
    pub(super) fn signal(&self, job: Hook, signal: i32, to: SignalTarget) {
        for child in self.children.iter().filter(|child| child.job == job) {
            match to {
                SignalTarget::Process => self.processes.signal(child.pid, signal),
                SignalTarget::Group => self.processes.signal_group(child.pid, signal),
            };
        }
    }

    /// Forwards a signal to the main process.
    pub(super) fn forward(&self, signal: i32, to: SignalTarget) {
        debug!(signal, "forwarded");
        self.signal(Hook::Run, signal, to);
    }

    /// Reaps exited children and orphans.
    pub(super) fn reap(&mut self) {
        self.reap_more = self.processes.reap() == Reaped::Some;
    }
}

/// Returns the exit event for a job that did not start.
pub(super) fn not_started(job: Hook, code: i32, output: Vec<String>) -> Event {
    Event::Ended {
        job,
        code,
        output,
        cause: ExitCause::default(),
    }
}

/// Maximum number of exited hooks whose output a background process can still hold open.
///
/// A health check that leaves such a process behind would otherwise leak up to six file descriptors on each run. At the
/// limit, kubesup closes the output of further hooks, and a process that writes to that output receives `SIGPIPE`.
const MAX_LATE_OUTPUTS: usize = 64;

/// Hooks whose spawn failures are reported by the lifecycle or by a rejection.
const REPORTED_ELSEWHERE: [Hook; 4] = [Hook::Run, Hook::Init, Hook::Install, Hook::Check];

/// The shell's exit status for a missing program.
const NOT_FOUND: i32 = 127;
/// The exit status of a process terminated by `SIGKILL`.
pub(super) const KILLED: i32 = 137;

#[cfg(test)]
mod tests;
