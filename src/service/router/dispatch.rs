//! Sends messages to the configuration and the lifecycle, and routes their outputs.

use std::sync::Arc;

use kubesup_lifecycle::{CleanupScope, Command, Drained, Event, Notice};
use kubesup_rollout::Grant;
use kubesup_settings::{Hook, signal};
use kubesup_state::{Part, Progress};

use super::Service;
use crate::configuration::{self, Conclusion, EX_CONFIG};
use crate::error::UpdateError;
use crate::history::Edited;
use crate::leadership::InputSource;
use crate::paths::user_toml;
use crate::planned_restart::{RestartGate, Situation};
use crate::recorder::RenderOutcome;
use crate::shutdown::{ShutdownState, ShutdownStep};
use crate::{
    DrainMode, ElectionMode, LogRecord, Output, notice_log, policy, startup_log, suitability,
    termination,
};

impl Service {
    pub(super) fn log(&mut self, line: LogRecord) {
        self.outputs.push(Output::Log(line));
    }

    /// Sends an input to the configuration, and routes its outputs. Returns whether it had any output.
    pub(super) fn configure(&mut self, input: configuration::Input) -> bool {
        let facts = facts!(self);
        let outputs = self.configuration.step(input, &facts);
        let has_outputs = !outputs.is_empty();
        for output in outputs {
            self.route(output);
        }
        has_outputs
    }

    /// Tells the lifecycle how the verification of the current revision affects it.
    pub(super) fn report_verification(&mut self) {
        let verification = self.configuration.verification(&self.facts());
        self.feed(Event::Verification(verification));
    }

    fn route(&mut self, output: configuration::Output) {
        use configuration::Output as From;
        let now = self.clocks.lifecycle;
        match output {
            From::Pinned => self.start_components(),
            From::Live => self.leadership.set_input_source(InputSource::Live),
            From::SecretVariables(secrets) => self.secrets.set_variables(secrets),
            From::Render(request) => self.outputs.push(Output::Render(request)),
            From::CancelRender => self.outputs.push(Output::CancelRender),
            From::Check(write) => {
                self.record_start(Hook::Check);
                self.outputs.push(Output::Check(write));
            }
            From::KillCheck => self.outputs.push(Output::Run(Command::Kill(Hook::Check))),
            From::RestartRequired => {
                let turn = self.ask_gate(RestartGate::turn);
                self.configure(configuration::Input::Restart(turn));
            }
            From::Write(write) => {
                self.secrets.record(&write);
                self.feed(Event::WriteBegun(Arc::clone(&write.config.tracked)));
                self.outputs.push(Output::Write(write));
            }
            From::WriteEnded {
                is_torn,
                is_stray_promotion,
            } => self.feed(Event::WriteEnded {
                is_torn,
                is_stray_promotion,
            }),
            From::Restored(paths) => self.feed(Event::Restored(paths)),
            From::ReadLeaders(reads) => self.observer.read_leaders(reads, &mut self.outputs),
            From::ReadReplicas(reads) => self.observer.read_replicas(reads, &mut self.outputs),
            From::Concluded(conclusion) => self.record_update(*conclusion),
            From::RolledBack { failed, fallback } => {
                if let Some(rollback) =
                    self.rollout
                        .rolled_back(failed, fallback, &mut self.outputs)
                {
                    self.recorder.record_rollback(&rollback, now);
                }
            }
            From::LeaderChanged => self.restart_gate.leader_changed(),
            From::CurrentChanged => self.follow_current_configuration(),
            From::Deliver(delivery) => {
                // These files may complete a rollback, whose reload must begin before the next edit is validated.
                self.report_verification();
                let change = self.recorder.pending_change();
                self.feed(Event::Delivered { delivery, change });
            }
            From::CheckHealth => self.feed(Event::CheckHealth),
            From::DemotionFailed(term, error) => self.demotion_failed(term, &error),
            From::CannotStart { errors, code } => self.cannot_start(&errors, code),
            From::StartTimedOut(timeout) => {
                let mut errors = vec![format!(
                    "the configuration is still incomplete after start-timeout ({timeout:?})"
                )];
                errors.extend(self.blockers().into_iter().map(|blocker| blocker.text));
                self.cannot_start(&errors, EX_CONFIG);
            }
            // Stopping early lets the kernel release the watches before kubesup exits.
            From::Frozen => self.outputs.push(Output::StopWatchingFiles),
            From::Log(line) => self.log(line),
        }
    }

    /// Starts the watches, the rollout and the election, which depend on the startup settings.
    fn start_components(&mut self) {
        let settings = Arc::clone(self.configuration.settings());
        let observed = Arc::clone(self.observer.observed());
        self.recorder.await_record();
        let may_join = matches!(self.election_mode, ElectionMode::Group { .. })
            && !self.configuration.is_task(&observed);
        let (group, now) = (may_join.then_some(&*settings), self.now());
        self.rollout.watch(group, &observed, now, &mut self.outputs);
        if self.rollout.join() {
            self.configure(configuration::Input::Grant(Grant::default()));
        }
        if settings.rollout == kubesup_settings::RolloutMode::Canary
            && matches!(self.election_mode, ElectionMode::Standalone)
        {
            self.log(LogRecord::warn(
                "ignoring rollout: canary, which needs a cluster; edits apply immediately",
            ));
        }
        let outputs = &mut self.outputs;
        outputs.push(Output::WatchUserToml(user_toml(&settings)));
        if !settings.watch.is_empty() {
            outputs.push(Output::WatchFiles(settings.watch.clone()));
        }
        outputs.push(Output::PersistHistory(self.configuration.paths().svc));
        if let Some(state) = &observed.state {
            let line = startup_log::line(&settings, self.configuration.package(), &state.pod);
            outputs.push(Output::Log(LogRecord::info(line)));
            self.leadership
                .stand(&settings, &state.pod, &self.election_mode, outputs);
        }
    }

    /// Asks the restart gate a question about the current situation.
    pub(super) fn ask_gate<T>(&mut self, ask: fn(&mut RestartGate, &mut Situation<'_>) -> T) -> T {
        let mut situation = Situation {
            now: self.now(),
            is_stopping: self.is_stopping(),
            drains: self.drains,
            observed: self.observer.observed(),
            configuration: &self.configuration,
            program: &self.lifecycle,
            leadership: &self.leadership,
            rollout: &mut self.rollout,
            outputs: &mut self.outputs,
        };
        ask(&mut self.restart_gate, &mut situation)
    }

    /// Records an accepted or rejected update in the history.
    fn record_update(&mut self, conclusion: Conclusion) {
        if let Some(change) = &conclusion.startup_change {
            let line = LogRecord::info("a reload cannot apply a setting, so the program restarts");
            self.log(line.with("setting", change.to_string()));
        }
        let store = self.observer.store();
        let edited = |part: &Part, object: &str| {
            // The object may have changed again since the render.
            let edit = store.edit(part, conclusion.info.objects.get(object)?)?;
            Some(Edited {
                object: object.to_owned(),
                manager: edit.manager.clone(),
                time: edit.time.0.to_string(),
            })
        };
        let outcome = RenderOutcome {
            cause: conclusion.cause,
            restores_revision: conclusion.restores_revision,
            cluster_state: &conclusion.cluster_state,
            base: &conclusion.base,
            before: &conclusion.before,
            on_disk: &conclusion.on_disk,
            error: conclusion.error.as_ref(),
            startup_change: conclusion.startup_change.as_ref(),
            keeps_inputs: conclusion.keeps_inputs,
            edited: &edited,
            duration: conclusion.duration,
        };
        self.recorder
            .rendered(&outcome, self.clocks.lifecycle, &mut self.outputs);
    }

    /// Records the start of a hook that the lifecycle does not manage.
    fn record_start(&mut self, job: Hook) {
        let decision = None;
        self.record(&Event::Tick, &[Command::Start { job, decision }]);
    }

    /// Records an event and its commands in the history and the metrics.
    pub(super) fn record(&mut self, event: &Event, commands: &[Command]) {
        self.recorder
            .record_step(event, commands, self.clocks.lifecycle, &mut self.outputs);
    }

    /// Updates the lifecycle policy, the election and the `suitability` hook after new files were written.
    fn follow_current_configuration(&mut self) {
        let Some(current) = self.configuration.current() else {
            return;
        };
        let pod = &current.cluster_state.pod;
        let mut policy = policy::policy(&current.settings, Some(pod), Some(&current.package));
        if self.drains == DrainMode::No {
            policy.drain = None;
        }
        let stop_signals = policy::stop_signals(&current.settings, pod);
        self.feed(Event::PolicyChanged(policy));
        if self.stop_signals != stop_signals {
            self.stop_signals.clone_from(&stop_signals);
            self.outputs.push(Output::SetStopSignals(stop_signals));
        }
        self.leadership.record_render();
        let files = self.configuration.files();
        let has_hook = files.contains_key(Hook::Suitability.path());
        self.suitability
            .delivered(has_hook && self.leadership.participates());
        self.leadership
            .set_suitability(self.suitability.suitability());
        self.run_suitability_hook();
    }

    /// Exits after a failed demotion render, because the files on disk would make the program the leader again.
    fn demotion_failed(&mut self, term: u64, error: &UpdateError) {
        // Rejections are not logged during shutdown, so this is the only record of the cause.
        let line = LogRecord::error(format!(
            "cannot apply the configuration for demotion, killing the program and exiting: {}",
            error.lines().join("; ")
        ));
        self.log(line.with("term", term));
        self.feed(Event::KillProgram);
        let signal = self.lifecycle.initiating_signal();
        self.feed(Event::Stop { signal });
    }

    /// Sends an event to the lifecycle, and routes its commands.
    pub(super) fn feed(&mut self, event: Event) {
        if let Event::Ended {
            job: Hook::Run,
            code,
            cause,
            ..
        } = &event
            && *code == 128 + signal::KILL
            && let Some(memory) = cause.out_of_memory
        {
            self.configure(configuration::Input::OutOfMemory(memory));
        }
        let mut next = Some(event);
        while let Some(event) = next.take() {
            let commands = self.lifecycle.step(event.clone(), self.clocks.lifecycle);
            self.record(&event, &commands);
            self.control
                .respond(&commands, &self.lifecycle, &mut self.outputs);
            for command in commands {
                self.configure(configuration::Input::Command(command.clone()));
                match command {
                    Command::Notify(notice) => self.on_notice(&notice),
                    Command::Decided(_) | Command::Concluded(_) | Command::Ack(_) => {}
                    Command::Finish { code } => self.finish(code),
                    Command::Drain => next = self.begin_drain(),
                    Command::EndDrain if self.drains_by_status => self.drains_by_status = false,
                    Command::Cleanup {
                        scope: CleanupScope::All,
                        ..
                    } => {
                        self.stop_background_hooks();
                        self.outputs.push(Output::Run(command));
                    }
                    command => self.outputs.push(Output::Run(command)),
                }
            }
        }
    }

    fn on_notice(&mut self, notice: &Notice) {
        if matches!(
            notice,
            Notice::Failed { .. } | Notice::FailedToStart { .. } | Notice::NotStarted { .. }
        ) {
            self.leadership.record_failure();
        }
        self.log(notice_log::line(notice, &self.lifecycle.status()));
        if matches!(notice, Notice::RestartDue { .. })
            && let Some(bind) = self.configuration.changed_bind()
        {
            let hint =
                "append :address to the bind to use the Service's address, or set reconfigure";
            let line =
                LogRecord::warn("an endpoint change restarts the program, so requests can fail");
            self.log(line.with("bind", bind.to_owned()).with("hint", hint));
        }
    }

    /// Starts watching this Pod's endpoints. Returns `Drained` immediately if kubesup cannot watch them.
    fn begin_drain(&mut self) -> Option<Event> {
        let state = self.observer.observed().state.as_ref();
        match (self.drains, self.configuration.current()) {
            (DrainMode::Yes, Some(_)) if state.is_some_and(|it| it.omits_peers) => {
                self.drains_by_status = true;
                None
            }
            (DrainMode::Yes, Some(current)) => {
                let uid = current.cluster_state.pod.uid.clone();
                self.outputs.push(Output::Drain(uid));
                None
            }
            _ => Some(Event::Drained(Drained::InNoService)),
        }
    }

    /// Starts or kills the `suitability` hook if that is due.
    pub(super) fn run_suitability_hook(&mut self) {
        let progress = self.leadership.progress(self.clocks);
        self.suitability
            .set_electing(progress == Progress::InProgress);
        let (now, settings) = (self.now(), self.configuration.settings());
        let Some(command) = suitability::next_command(&mut self.suitability, settings, now) else {
            return;
        };
        if let Command::Start { job, .. } = command {
            self.record_start(job);
        }
        self.outputs.push(Output::Run(command));
    }

    /// Stops the `suitability` hook for good, and the running `check` hook, so that they do not delay shutdown.
    pub(super) fn stop_background_hooks(&mut self) {
        if self.suitability.end().is_some() {
            let kill = Command::Kill(Hook::Suitability);
            self.outputs.push(Output::Run(kill));
        }
        self.configure(configuration::Input::StopCheck);
    }

    /// Resumes shutdown once the Lease is released or the deadline passes.
    pub(super) fn advance_shutdown(&mut self) {
        let (role, now) = (self.shutdown_role(), self.now());
        match self.shutdown.advance(role, now) {
            Some(ShutdownStep::Stop(signal)) => self.feed(Event::Stop { signal }),
            Some(ShutdownStep::Exit(code)) => self.outputs.push(Output::Exit(code)),
            None => {}
        }
    }

    /// Exits before the first start.
    fn cannot_start(&mut self, errors: &[String], code: i32) {
        for error in errors {
            self.log(LogRecord::error(format!("cannot start: {error}")));
        }
        let text = format!("{}\n", errors.join("\n"));
        let log = self.settings().termination_log.clone();
        self.outputs.push(Output::TerminationMessage(log, text));
        self.exit(code);
    }

    /// Writes the termination message after all processes have exited.
    fn finish(&mut self, own_code: i32) {
        let settings = self.configuration.settings();
        let code = settings.remap_exit.apply(own_code);
        if let Some(text) = termination::report(&self.lifecycle.status(), own_code, code) {
            let log = settings.termination_log.clone();
            self.outputs.push(Output::TerminationMessage(log, text));
        }
        self.exit(code);
    }

    /// Exits as soon as the Lease is released.
    fn exit(&mut self, code: i32) {
        self.leadership.end();
        let longest = self.leadership.longest_release();
        let until = self.now() + longest.min(self.time_left(self.clocks));
        self.shutdown = ShutdownState::Releasing { code, until };
    }
}
