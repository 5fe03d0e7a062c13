//! Routes each input of the service to its component.

use std::time::Duration;

use kubesup_election::Leaving;
use kubesup_lifecycle::Event;
use kubesup_lifecycle::control::ControlRequest;
use kubesup_settings::Hook;
use kubesup_settings::signal::{self, HUP};
use kubesup_settings::supervision::Rewritten;
use kubesup_state::{PodTermination, WatchKey};

use super::Service;
use crate::configuration::Input as Configure;
use crate::control::FirstStep;
use crate::shutdown::ShutdownState;
use crate::{Input, LoadedCache, LogRecord, Output, RolloutEvent, Signal, suitability};

/// SIGINT and SIGQUIT, which a terminal sends for Ctrl-C and Ctrl-\.
const INTERRUPTS: [i32; 2] = [2, 3];

impl Service {
    pub(super) fn handle_input(&mut self, input: Input) {
        let now = self.now();
        match input {
            Input::Observed(updates) => self.observer.observe(updates, now, &mut self.outputs),
            Input::Lease(event) => {
                self.leadership
                    .handle_event(event, self.clocks, &mut self.outputs);
            }
            Input::Rollout(event) => self.on_rollout_event(event),
            Input::CacheLoaded(cache) => self.on_cache_loaded(*cache),
            Input::Package(base) => _ = self.configure(Configure::Package(base)),
            Input::UserToml(text) => _ = self.configure(Configure::UserToml(text)),
            Input::WatchedFiles(digests) => _ = self.configure(Configure::WatchedFiles(digests)),
            Input::Rescanned(text) => {
                self.rollout.retry(now, &mut self.outputs);
                self.configure(Configure::Rescanned(text));
            }
            Input::HistoryLoaded(record) => self.recorder.restore(&record),
            Input::Rendered(result) => _ = self.configure(Configure::Rendered(result)),
            Input::Checked(ended) => {
                if let Ok(event) = &ended {
                    self.record(event, &[]);
                }
                let secrets = self.secrets.printable(self.configuration.current());
                self.configure(Configure::Checked(ended, secrets));
            }
            Input::Written(result) => _ = self.configure(Configure::Written(result)),
            Input::Drifted(paths) => _ = self.configure(Configure::Drifted(paths)),
            Input::OldWorkers(count) => self.old_workers = count,
            Input::Lifecycle(event) => self.on_lifecycle_event(event),
            Input::SuitabilityResult { ended, stdout } => {
                self.on_suitability_result(&ended, &stdout);
            }
            Input::Signal(signal) => self.on_signal(signal),
            Input::Control { number, request } => self.on_control_request(number, request),
            Input::Shutdown if !self.is_stopping() => self.stop(self.lifecycle.initiating_signal()),
            Input::Shutdown | Input::Tick => {}
        }
    }

    fn on_rollout_event(&mut self, event: RolloutEvent) {
        if let RolloutEvent::Access(access) = &event {
            self.observer.set_state_access(access, &mut self.outputs);
        }
        if let RolloutEvent::WatchError(error) = &event
            && let Some(name) = self.rollout.state_name()
        {
            let watch = WatchKey::RolloutState { name };
            self.observer
                .set_watch_error(watch, error.clone(), &mut self.outputs);
        }
        self.rollout
            .handle_event(event, self.clocks.lifecycle.mono, &mut self.outputs);
    }

    fn on_cache_loaded(&mut self, mut cache: LoadedCache) {
        self.rollout.continue_after(cache.handover.take());
        let is_task = self.configuration.is_task(self.observer.observed());
        if let Some(previous) = self.observer.load_cache(cache, is_task, &mut self.outputs) {
            self.configure(Configure::Cache(Box::new(previous)));
        }
    }

    /// Handles the deletion of this Pod. A later update may shorten the grace period or remove the Pod.
    pub(super) fn follow_termination(&mut self) {
        let is_first = self.observer.termination().is_none();
        let Some(termination) = self.observer.take_termination_change() else {
            return;
        };
        if is_first {
            let line = LogRecord::info("this Pod is terminating, restarts are disabled");
            self.log(line.with("terminating", format!("{termination:?}")));
            self.stop_background_hooks();
        } else if termination == PodTermination::Gone {
            self.log(LogRecord::info("this Pod no longer exists"));
        }
        let (leaving, grace) = match termination {
            PodTermination::Deleted { grace_seconds } => {
                let seconds = u64::try_from(grace_seconds).unwrap_or_default();
                (Leaving::Stopping, Duration::from_secs(seconds))
            }
            PodTermination::Gone => (Leaving::Gone, self.lifecycle.grace()),
        };
        self.leadership.leave(leaving);
        self.feed(Event::Deleted { grace });
    }

    fn on_signal(&mut self, signal: Signal) {
        match signal {
            Signal::Hangup if self.rewritten(HUP) != Rewritten::Same => self.forward(HUP),
            Signal::Hangup => {
                self.log(LogRecord::info("received SIGHUP, re-rendering"));
                self.outputs.push(Output::Rescan);
            }
            Signal::Stop(signal) if self.rewritten(signal) == Rewritten::Dropped => {
                let name = signal::display(signal);
                self.log(LogRecord::info(format!(
                    "ignoring {name} because of rewrite-signal"
                )));
            }
            Signal::Stop(signal) => {
                let name = signal::display(signal);
                self.log(LogRecord::info(format!("received {name}, shutting down")));
                self.stop(signal);
            }
            Signal::Forward(signal) => self.forward(signal),
        }
    }

    fn rewritten(&self, signal: i32) -> Rewritten {
        self.settings().rewrite_signal.of(signal)
    }

    /// Forwards a signal to the main process after applying `rewrite-signal`.
    fn forward(&mut self, signal: i32) {
        let signal = match self.rewritten(signal) {
            Rewritten::Same => signal,
            Rewritten::To(other) => other,
            Rewritten::Dropped => return,
        };
        let to = self.lifecycle.signal_target();
        self.outputs.push(Output::Forward { signal, to });
    }

    /// Handles a stop signal. A leader steps down first while the program keeps running. A second signal skips that
    /// wait.
    fn stop(&mut self, signal: i32) {
        if matches!(
            self.shutdown,
            ShutdownState::Releasing { .. } | ShutdownState::Done
        ) {
            return;
        }
        self.leadership.leave(Leaving::Stopping);
        self.stop_background_hooks();
        if !self.is_stopping() && self.leadership.is_involved() {
            self.log(LogRecord::info("stepping down before shutdown"));
            let longest = self.leadership.longest_handover();
            let until = self.now() + longest.min(self.lifecycle.max_hold(self.clocks.lifecycle));
            self.shutdown = ShutdownState::Held { signal, until };
            return self.feed(Event::StopHeld);
        }
        if let ShutdownState::Held { signal, .. } = std::mem::take(&mut self.shutdown) {
            // Deliver the held signal first, so that the lifecycle sees two signals.
            self.feed(Event::Stop { signal });
        }
        self.feed(Event::Stop { signal });
    }

    fn on_lifecycle_event(&mut self, event: Event) {
        if let Event::Ended {
            job: Hook::Run,
            code,
            ..
        } = event
            && self.settings().tty
            && let Some(signal) = INTERRUPTS.into_iter().find(|signal| 128 + signal == code)
        {
            // On a terminal, only the program receives Ctrl-C, but the user expects kubesup to exit too.
            self.stop(signal);
        }
        if let Event::Ended {
            job: Hook::Run,
            cause,
            ..
        } = &event
        {
            let old_workers = std::mem::take(&mut self.old_workers);
            self.rollout
                .program_exited(cause.out_of_memory.map_or(0, |_| old_workers));
        }
        let current = self.configuration.current();
        if let Event::Started { job: Hook::Run, .. } = event {
            self.secrets.program_started(current);
        }
        self.feed(self.secrets.sanitize(event, current));
    }

    fn on_suitability_result(&mut self, ended: &Event, stdout: &str) {
        self.record(ended, &[]);
        let Event::Ended { code, .. } = ended else {
            return;
        };
        let secrets = || self.secrets.printable(self.configuration.current());
        let line = suitability::ended(&mut self.suitability, *code, stdout, secrets);
        self.outputs.extend(line.map(Output::Log));
        self.leadership
            .set_suitability(self.suitability.suitability());
    }

    fn on_control_request(&mut self, number: u64, request: ControlRequest) {
        let is_stopping = self.is_stopping();
        let has_failures = self.rollout.rollback().is_some();
        let outputs = &mut self.outputs;
        match self
            .control
            .admit((number, request), is_stopping, has_failures, outputs)
        {
            FirstStep::Refused => {}
            FirstStep::Deferred => self.rollout.retry(self.clocks.lifecycle.mono, outputs),
            FirstStep::Ready => self.send_request(number, request),
        }
    }

    pub(super) fn send_request(&mut self, number: u64, request: ControlRequest) {
        self.control.sending((number, request));
        self.feed(Event::Control(request));
        self.control.sent(&mut self.outputs);
    }
}
