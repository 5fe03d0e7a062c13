//! Translates watch updates, signals and process exits into lifecycle events.

use std::sync::Arc;
use std::time::Duration;

use kubesup_election::Leaving;
use kubesup_lifecycle::exit::advice;
use kubesup_lifecycle::status::{Ended, Health};
use kubesup_lifecycle::{Event, Notice};
use kubesup_settings::Hook;
use kubesup_settings::signal::{self, HUP};
use kubesup_settings::supervision::Rewritten;
use kubesup_settings::truncate;
use kubesup_state::{PodTermination, WatchKey, WatchUpdate};

use super::leadership::InputSource;
use super::{Clocks, LeaseEvent, LogRecord, Output, Service, Signal};
use crate::snapshot::RevisionInfo;

/// SIGINT and SIGQUIT, which a terminal sends for Ctrl-C and Ctrl-\.
const INTERRUPTS: [i32; 2] = [2, 3];

/// The maximum number of distinct cluster state warnings that kubesup logs.
///
/// A client that keeps writing new invalid values must not fill the log or memory.
/// At the limit, further warnings appear only in `/v1/status`.
const MAX_WARNINGS: usize = 200;

impl Service {
    /// Applies a batch of watch updates as a single change.
    pub(super) fn observe(&mut self, updates: Vec<WatchUpdate>, clocks: Clocks) {
        self.track_contact(&updates, clocks);
        for update in updates {
            self.store.apply(update);
        }
        self.refresh_state(clocks);
    }

    /// Refreshes the observed state from the store.
    pub(super) fn refresh_state(&mut self, clocks: Clocks) {
        let mut observed = self.store.observed_state();
        self.deletion_delay
            .apply(&mut observed, clocks.lifecycle.mono);
        if observed.restored_at.is_some() {
            self.leadership.set_input_source(InputSource::Cached);
        } else if self.deletion_delay.next_deadline().is_none() {
            // During the delay, a deleted object can still have its cached content.
            self.leadership.set_input_source(InputSource::Live);
        }
        if *self.observed == observed {
            return;
        }
        for warning in observed.warning_lines() {
            if self.warned.len() < MAX_WARNINGS && self.warned.insert(warning.clone()) {
                self.outputs.push(Output::Log(LogRecord::warn(warning)));
            }
        }
        let before = std::mem::replace(&mut self.observed, Arc::new(observed));
        self.record_secret_variables();
        // Only a change to the cluster state requires a render.
        let is_same = match (&before.state, &self.observed.state) {
            (Some(before), Some(now)) => Arc::ptr_eq(before, now),
            (None, None) => true,
            _ => false,
        };
        if !is_same {
            self.debouncer.changed(clocks.lifecycle.mono);
        }
        if let Some(cluster_state) = &self.observed.state {
            let latest = RevisionInfo {
                id: cluster_state.inputs.revision.clone(),
                since: clocks.lifecycle.wall,
                objects: Arc::new(self.observed.versions.clone()),
            };
            latest.advance_to(&mut self.stages.latest, clocks.lifecycle.wall);
        }
        if let Some(termination) = self.observed.termination {
            self.on_pod_termination(termination, clocks);
        }
    }

    /// Handles the deletion of this Pod. A later update may shorten the grace period or remove the Pod.
    fn on_pod_termination(&mut self, termination: PodTermination, clocks: Clocks) {
        if self.pod_termination == Some(termination) {
            return;
        }
        if self.pod_termination.is_none() {
            let line = LogRecord::info("this Pod is terminating, restarts are disabled");
            self.log(line.with("terminating", format!("{termination:?}")));
            self.leadership.leave(match termination {
                PodTermination::Deleted { .. } => Leaving::Stopping,
                PodTermination::Gone => Leaving::Gone,
            });
            self.stop_suitability_hook();
            self.interrupt_check(clocks);
        } else if termination == PodTermination::Gone {
            self.log(LogRecord::info("this Pod no longer exists"));
            self.leadership.leave(Leaving::Gone);
        }
        self.pod_termination = Some(termination);
        let grace = match termination {
            PodTermination::Deleted { grace_seconds } => {
                Duration::from_secs(u64::try_from(grace_seconds).unwrap_or_default())
            }
            PodTermination::Gone => self.lifecycle.grace(),
        };
        self.feed(Event::Deleted { grace }, clocks);
    }

    pub(super) fn on_lease_event(&mut self, event: LeaseEvent, clocks: Clocks) {
        self.leadership
            .handle_event(event, clocks, &mut self.outputs);
        self.report_lease_error(clocks);
    }

    /// Reports Lease errors together with the other watch errors.
    pub(super) fn report_lease_error(&mut self, clocks: Clocks) {
        let Some((name, problem)) = self.leadership.errors() else {
            return;
        };
        let watch = WatchKey::Lease {
            name: name.to_owned(),
        };
        if self.observed.watch_errors.get(&watch) != problem.as_ref() {
            self.store.apply(WatchUpdate::Error {
                watch,
                error: problem,
            });
            self.refresh_state(clocks);
        }
    }

    pub(super) fn on_signal(&mut self, signal: Signal, clocks: Clocks) {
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
                self.stop(signal, clocks);
            }
            Signal::Forward(signal) => self.forward(signal),
        }
    }

    fn rewritten(&self, signal: i32) -> Rewritten {
        self.current.settings().rewrite_signal.of(signal)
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

    pub(super) fn on_lifecycle_event(&mut self, event: Event, clocks: Clocks) {
        if let Event::Ended {
            job: Hook::Run,
            code,
            ..
        } = event
            && self.current.settings().tty
            && let Some(signal) = INTERRUPTS.into_iter().find(|signal| 128 + signal == code)
        {
            // On a terminal, only the program receives Ctrl-C, but the user expects kubesup to exit too.
            self.stop(signal, clocks);
        }
        if let Event::Started { job: Hook::Run, .. } = event {
            self.started_with = self.current.service().cloned();
        }
        self.feed(self.without_secrets(event), clocks);
    }

    /// Logs a lifecycle notice.
    pub(super) fn log_notice(&mut self, notice: &Notice) {
        if matches!(
            notice,
            Notice::Failed { .. } | Notice::FailedToStart { .. } | Notice::NotStarted { .. }
        ) {
            self.leadership.record_failure();
        }
        let ended = self.lifecycle.status().last_end;
        self.log(line(notice, ended.as_deref()));
    }
}

/// Returns the log record for a notice. `ended` is the most recent exit.
fn line(notice: &Notice, ended: Option<&Ended>) -> LogRecord {
    match notice {
        Notice::Failed { .. } | Notice::FailedToStart { .. } => {
            let last_line = ended.and_then(Ended::last_output).unwrap_or_default();
            let last_line = truncate::line(last_line);
            let line = LogRecord::warn(notice.to_string());
            let line = match (notice, ended) {
                (Notice::Failed { .. }, Some(ended)) => {
                    line.with("duration", format!("{:.1?}", ended.duration))
                }
                // The notice already includes the duration.
                _ => line,
            };
            let advice = advice(&last_line);
            let line = if last_line.is_empty() {
                line
            } else {
                line.with("last_line", last_line)
            };
            match advice {
                Some(advice) => line.with("hint", advice),
                None => line,
            }
        }
        Notice::Health { health, .. } if *health != Health::Ok => {
            LogRecord::warn(notice.to_string())
        }
        Notice::Unhealthy { .. }
        | Notice::NotStarted { .. }
        | Notice::Daemonized(_)
        | Notice::ExitedCleanly
        | Notice::RemainingKilled(_)
        | Notice::RemainingUnkillable
        | Notice::Killed(_)
        | Notice::TimedOut(_)
        | Notice::ReconfigureFailed { .. }
        | Notice::HookFailed { .. }
        | Notice::BudgetExhausted { .. } => LogRecord::warn(notice.to_string()),
        _ => LogRecord::info(notice.to_string()),
    }
}
