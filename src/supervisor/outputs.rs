//! Dispatches each output of the service to the responsible component, without blocking.

use tokio::sync::oneshot;
use tracing::{debug, error, info, warn};

use super::writer::Task;
use super::{ClusterRequest, Supervisor, termination};
use kubesup_common::Hook;
use kubesup_common::signal::KILL;
use kubesup_election::WriteOutcome;
use kubesup_lifecycle::Command;
use kubesup_os::files::watched_file::WatchedFile;
use kubesup_service::{Input, LeaseNews, LeaseRequest, Level, Line, Output};

impl Supervisor {
    pub(super) fn execute(&mut self, output: Output) {
        match output {
            Output::Render(request) => self.worker.ask(request),
            Output::GiveUpRendering => self.worker.give_up(),
            Output::Write(write) => drop(self.writer.ask(Task::Write(write))),
            Output::Check(write) => self.check(write),
            Output::Run(command) => self.run_command(command),
            Output::Forward { signal, to } => self.jobs.forward(signal, to),
            Output::Drain(uid) => self.drain(uid),
            Output::FollowUserToml(path) if self.service.settings().once => {
                self.user_toml.follow(path, WatchedFile::start_late);
            }
            Output::FollowUserToml(path) => self.user_toml.follow(path, WatchedFile::start),
            Output::KeepHistory(svc) => {
                self.record.begin(svc);
            }
            Output::LookAgain => {
                self.writer.ask(Task::Forget);
                self.user_toml.look();
            }
            Output::StopWatchingFiles => {
                self.ends.enough.cancel();
                self.user_toml.unfollow();
            }
            Output::StopAt(signals) => self.signals.also_stop_at(signals),
            Output::Lease(request) => self.ask_for_the_lease(request),
            Output::Answer(number, answer) => self.ends.orders.answer(number, answer),
            Output::Measure(measure) => self.ends.readers.measure(measure),
            Output::Say(line) => say(&line),
            Output::TerminationMessage(log, text) => termination::write(&log, &text),
            Output::Exit(code) => self.exit_code = Some(code),
        }
    }

    fn run_command(&mut self, command: Command) {
        let event = match command {
            Command::Start { job, .. } => return self.start(job),
            Command::Signal { job, signal, .. } if self.ends_before_it_begins(job, signal) => None,
            Command::Kill(Hook::Check) if self.ends_before_its_check() => None,
            Command::Kill(job) if self.ends_before_it_begins(job, KILL) => None,
            Command::Restore => {
                if !self.writer.is_fresh() {
                    self.writer.ask(Task::Restore);
                }
                self.jobs.renew_environment(&self.service);
                None
            }
            Command::Signal { job, signal, to } => {
                self.jobs.signal(job, signal, to);
                None
            }
            Command::Kill(job) => {
                self.jobs.kill(job);
                None
            }
            Command::EndDrain => {
                self.draining = None;
                None
            }
            Command::Sweep {
                told,
                signal,
                scope,
            } => self.jobs.begin_sweep(told, signal, scope),
            Command::KillRest => self.jobs.kill_rest(),
            // The service handles these commands internally.
            Command::Drain
            | Command::Tell(_)
            | Command::Decided(_)
            | Command::Concluded(_)
            | Command::Took(_)
            | Command::Checked
            | Command::Finish { .. } => None,
        };
        self.happened(event);
    }

    /// Requests a watch on this Pod's endpoints. If the request cannot be sent, the drain completes immediately.
    fn drain(&mut self, uid: String) {
        let (answer, draining) = oneshot::channel();
        let request = ClusterRequest::Drain { uid, answer };
        let _closes_the_answer = self.ends.requests_tx.try_send(request);
        self.draining = Some(draining);
    }

    /// Sends a Lease request. If the channel is full or closed, reports a failed read or an unknown write outcome.
    fn ask_for_the_lease(&mut self, request: LeaseRequest) {
        if let Ok(place) = self.ends.requests_tx.try_reserve() {
            return place.send(ClusterRequest::Lease(Box::new(request)));
        }
        let news = match request {
            LeaseRequest::Follow(_) => return,
            LeaseRequest::Write { write, .. } => {
                LeaseNews::Written(write.id, WriteOutcome::Unknown)
            }
            LeaseRequest::Read(number) => LeaseNews::Read(number, None),
        };
        self.inputs.push_back(Input::Lease(news));
    }
}

fn say(line: &Line) {
    let text = &line.text;
    let fields = (!line.fields.is_empty()).then(|| tracing::field::display(line.joined()));
    match line.level {
        Level::Debug => debug!(fields, "{text}"),
        Level::Info => info!(fields, "{text}"),
        Level::Warn => warn!(fields, "{text}"),
        Level::Error => error!(fields, "{text}"),
    }
}
