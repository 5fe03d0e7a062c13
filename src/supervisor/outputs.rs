//! Dispatches each output of the service to the responsible component, without blocking.

use kubesup_election::WriteOutcome;
use kubesup_lifecycle::Command;
use kubesup_os::files::watched_file::WatchedFile;
use kubesup_service::{
    Input, LeaseEvent, LeaseRequest, Level, LogRecord, Output, RolloutError, RolloutErrorKind,
    RolloutEvent, RolloutRequest,
};
use kubesup_settings::Hook;
use kubesup_settings::private::Audience;
use kubesup_settings::signal::KILL;
use tokio::sync::oneshot;
use tracing::{debug, error, info, warn};

use super::watched_files::WatchedFiles;
use super::writer::Task;
use super::{ClusterRequest, Supervisor};

impl Supervisor {
    pub(super) fn execute(&mut self, output: Output) {
        match output {
            Output::Render(request) => self.worker.submit(request),
            Output::CancelRender => self.worker.cancel_render(),
            Output::Write(write) => drop(self.writer.submit(Task::Write(write))),
            Output::Check(write) => self.check(write),
            Output::Run(command) => self.run_command(command),
            Output::Forward { signal, to } => self.jobs.forward(signal, to),
            Output::Drain(uid) => self.drain(uid),
            Output::WatchUserToml(path) if self.service.settings().once => {
                self.user_toml.watch(path, WatchedFile::start_late);
            }
            Output::WatchUserToml(path) => self.user_toml.watch(path, WatchedFile::start),
            Output::WatchFiles(paths) => self.watched_files = WatchedFiles::start(paths),
            Output::PersistHistory(svc) => {
                self.history_writer.begin(svc);
            }
            Output::Rescan => {
                self.writer.submit(Task::Invalidate);
                self.user_toml.rescan();
            }
            Output::StopWatchingFiles => {
                self.channels.stop_watching.cancel();
                self.user_toml.unwatch();
                self.watched_files = WatchedFiles::default();
            }
            Output::SetStopSignals(signals) => self.signals.set_extra_stop_signals(signals),
            Output::Lease(request) => self.send_lease_request(request),
            Output::Rollout(request) => self.send_rollout_request(request),
            Output::ControlResponse(number, response) => {
                self.channels.control.reply(number, response);
            }
            Output::Metric(update) => self.channels.publisher.measure(update),
            Output::Log(line) => log_record(&line),
            Output::TerminationMessage(log, text) => {
                self.termination
                    .submit(log, Audience::Public.view(&text).into_owned());
            }
            Output::Exit(code) => self.exit_code = Some(code),
        }
    }

    fn run_command(&mut self, command: Command) {
        let event = match command {
            Command::Start { job, .. } => return self.start(job),
            Command::Restore => {
                if !self.writer.is_fresh() {
                    self.writer.submit(Task::Restore);
                }
                self.jobs.renew_environment(&self.service);
                None
            }
            Command::Signal { job, signal, to } => {
                let was_pending = self.cancel_pending_start(job, signal);
                if !was_pending {
                    self.jobs.signal(job, signal, to);
                }
                None
            }
            Command::Kill(job) => {
                self.kill(job);
                None
            }
            Command::EndDrain => {
                self.draining = None;
                None
            }
            Command::Cleanup {
                signaled: notified,
                signal,
                scope,
            } => self.jobs.begin_cleanup(notified, signal, scope),
            Command::KillRemaining => self.jobs.kill_remaining(),
            // The service handles these commands internally.
            Command::Drain
            | Command::Notify(_)
            | Command::Decided(_)
            | Command::Concluded(_)
            | Command::Ack(_)
            | Command::Finish { .. } => None,
        };
        self.push_event(event);
    }

    /// Kills a hook or the main process, or cancels its start if that is still pending.
    fn kill(&mut self, job: Hook) {
        if job == Hook::Check && self.pending_check.is_some() {
            return self.cancel_pending_check();
        }
        let was_pending = self.cancel_pending_start(job, KILL);
        if !was_pending {
            self.jobs.kill(job);
        }
    }

    /// Requests a watch on this Pod's endpoints. If the request cannot be sent, the drain completes immediately.
    fn drain(&mut self, uid: String) {
        let (response, draining) = oneshot::channel();
        let request = ClusterRequest::Drain { uid, response };
        let _dropped_on_error = self.channels.requests_tx.try_send(request);
        self.draining = Some(draining);
    }

    /// Sends a rollout request. If the channel is full or closed, reports an error, after which the member retries.
    fn send_rollout_request(&mut self, request: RolloutRequest) {
        if let Err(error) = self.channels.rollout_requests_tx.try_send(request)
            && let RolloutRequest::Send { number, .. } = error.into_inner()
        {
            let error = RolloutError::new(
                RolloutErrorKind::Unknown,
                "cannot access the rollout state: too many requests are pending",
            );
            let event = RolloutEvent::Response(number, Err(error));
            self.inputs.push_back(Input::Rollout(event));
        }
    }

    /// Sends a Lease request. If the channel is full or closed, reports a failed read or an unknown write outcome.
    fn send_lease_request(&mut self, request: LeaseRequest) {
        if let Ok(permit) = self.channels.requests_tx.try_reserve() {
            return permit.send(ClusterRequest::Lease(Box::new(request)));
        }
        let event = match request {
            LeaseRequest::Watch(_) => return,
            LeaseRequest::Write { write, .. } => {
                LeaseEvent::Written(write.id, WriteOutcome::Unknown)
            }
            LeaseRequest::Read(number) => LeaseEvent::Read(number, None),
        };
        self.inputs.push_back(Input::Lease(event));
    }
}

fn log_record(line: &LogRecord) {
    let (text, fields) = (Audience::Trusted.view(&line.text), line.joined());
    let fields = Audience::Trusted.view(&fields);
    let fields = (!fields.is_empty()).then(|| tracing::field::display(fields));
    match line.level {
        Level::Debug => debug!(fields, "{text}"),
        Level::Info => info!(fields, "{text}"),
        Level::Warn => warn!(fields, "{text}"),
        Level::Error => error!(fields, "{text}"),
    }
}
