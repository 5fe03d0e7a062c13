//! Handles the rules that apply only before the first start: the startup settings, the first check, and tasks.

use std::sync::Arc;
use std::time::Duration;

use kubesup_settings::Hook;
use kubesup_settings::OnExit;

use crate::applier::DiskUpdate;
use crate::request::Purpose;
use crate::shutdown::ShutdownState;
use crate::{Clocks, LogRecord, Output, Service, StartGate, Write, startup_log, user_toml};

/// The exit status for usage errors, from `sysexits.h`.
pub(super) const EX_USAGE: i32 = 64;

/// The exit status of a task whose configuration is rejected or incomplete, from `sysexits.h`.
pub(super) const EX_CONFIG: i32 = 78;

/// When the `check` hook runs. Before the first start, the hook can need links and files that `init` creates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum FirstCheck {
    /// The hook runs before changed files are written.
    #[default]
    Normal,
    /// The hook failed. It runs again after the files are written and `init` has run.
    Deferred,
    /// `init` has run, and the program starts when the hook succeeds.
    Required,
}

impl Service {
    /// Fixes the startup settings and starts the watches and the election that depend on them. Returns whether this
    /// call fixed the settings.
    pub(super) fn pin(&mut self) -> bool {
        if !self.current.pin(&self.observed) {
            return false;
        }
        self.local_layers.user = None;
        self.recorder.await_record();
        let settings = Arc::clone(self.current.settings());
        self.start_rollout(&settings);
        let outputs = &mut self.outputs;
        outputs.push(Output::WatchUserToml(user_toml(&settings)));
        if !settings.watch.is_empty() {
            self.watched = None;
            outputs.push(Output::WatchFiles(settings.watch.clone()));
        }
        outputs.push(Output::PersistHistory(self.current.paths().svc));
        if let Some(cluster_state) = &self.observed.state {
            let container = &cluster_state.pod.container.name;
            self.offline.record_image(&self.store, container);
            let line = startup_log::line(&settings, &self.base, &cluster_state.pod);
            outputs.push(Output::Log(LogRecord::info(line)));
            self.leadership
                .stand(&settings, &cluster_state.pod, &self.election_mode, outputs);
        }
        true
    }

    /// Returns whether the first render waits for the cache, `user.toml`, the watched files or the history.
    pub(super) fn waits_for_local_state(&self) -> bool {
        self.offline.is_loading()
            || self.recorder.awaits_record()
            || self.watched.is_none()
            || (self.current.is_pinned() && self.local_layers.user.is_none())
    }

    /// Returns whether the program runs to completion, as in a Job or an init container.
    pub(super) fn is_task(&self) -> bool {
        let observed = self.observed.settings.as_ref();
        let observed = observed.filter(|_| !self.current.is_pinned());
        let settings = observed.unwrap_or(self.current.settings());
        let pod = self.observed.state.as_ref().map(|state| &state.pod);
        let pod = pod.or(self.observed.pod.as_deref());
        settings.once
            || (settings.on_exit == OnExit::Exit && pod.is_some_and(|pod| pod.container.is_task))
    }

    /// Returns whether the files no longer change, because kubesup is shutting down or a task has started.
    pub(super) fn is_frozen(&self) -> bool {
        let has_started = self.gate == StartGate::Open && self.first_check == FirstCheck::Normal;
        self.lifecycle.is_terminating()
            || self.shutdown_state != ShutdownState::No
            || (has_started && self.is_task())
    }

    /// Stops the file watches once the files no longer change. Stopping early lets the kernel release the watches
    /// before kubesup exits.
    pub(super) fn stop_watching_files(&mut self) {
        if self.is_frozen() && std::mem::take(&mut self.watches_files) {
            self.outputs.push(Output::StopWatchingFiles);
        }
    }

    /// Returns when a task stops waiting for its configuration.
    pub(super) fn start_deadline(&self) -> Option<Duration> {
        let settings = self.observed.settings.as_ref();
        let timeout = settings.unwrap_or(self.current.settings()).start_timeout;
        let is_rendering = self.applier.is_busy() || self.applier.checking().is_some();
        (self.gate.is_first() && !is_rendering && !self.is_frozen() && self.is_task())
            .then_some(timeout)
    }

    /// Exits because the configuration of a task is still incomplete.
    pub(super) fn on_start_timeout(&mut self, clocks: Clocks) {
        let timeout = self.start_deadline().unwrap_or_default();
        let first =
            format!("the configuration is still incomplete after start-timeout ({timeout:?})");
        let reasons = self.reasons().into_iter().map(|reason| reason.text);
        let errors: Vec<String> = [first].into_iter().chain(reasons).collect();
        self.cannot_start(&errors, EX_CONFIG, clocks);
    }

    /// Exits before the first start.
    pub(super) fn cannot_start(&mut self, errors: &[String], code: i32, clocks: Clocks) {
        for error in errors {
            self.log(LogRecord::error(format!("cannot start: {error}")));
        }
        let text = format!("{}\n", errors.join("\n"));
        let log = self.current.settings().termination_log.clone();
        self.outputs.push(Output::TerminationMessage(log, text));
        self.exit(code, clocks);
    }

    /// Returns whether to write an update's files although its check failed, and to repeat the check before the start.
    pub(super) fn defer_first_check(&mut self, update: &DiskUpdate, write: &Write) -> bool {
        let has_hook = |hook: Hook| write.revision.files.contains_key(hook.path());
        let can_help =
            has_hook(Hook::Init) || has_hook(Hook::Install) || !write.settings.links.is_empty();
        let is_last_resort = match update.candidate {
            // A revision from the cache can start the program instead.
            Some(_) => self.revisions.target().is_none(),
            None => self.first_check == FirstCheck::Normal,
        };
        let has_started = self.gate == StartGate::Open && self.first_check == FirstCheck::Normal;
        let defers =
            can_help && is_last_resort && !has_started && self.applier.failures(update) == 0;
        if defers {
            self.log(LogRecord::info(
                "the check hook failed, running it again after the files, the links and init are ready",
            ));
            self.first_check = FirstCheck::Deferred;
            self.lifecycle.await_check(true);
        }
        defers
    }

    /// Repeats a deferred check once `init` has run.
    pub(super) fn resume_first_check(&mut self, _: Clocks) {
        if self.first_check == FirstCheck::Deferred
            && self.lifecycle.is_ready_for_check()
            && !self.applier.is_busy()
        {
            self.first_check = FirstCheck::Required;
            self.applier.invalidate();
            self.applier.wake();
        }
    }

    /// Lets the program start if this update has passed the repeated check.
    pub(super) fn end_first_check(&mut self, update: &DiskUpdate) {
        if self.first_check == FirstCheck::Required && update.purpose == Purpose::Change {
            self.first_check = FirstCheck::Normal;
            self.lifecycle.await_check(false);
        }
    }
}
