//! Translates watch updates, signals and process exits into lifecycle events.

use std::sync::Arc;
use std::time::Duration;

use super::leadership::InputsAre;
use super::{Clocks, LeaseNews, Line, Output, Service, Signal};
use crate::snapshot::Known;
use kubesup_common::Hook;
use kubesup_common::excerpt;
use kubesup_common::settings::supervision::Rewritten;
use kubesup_common::signal::HUP;
use kubesup_election::Leaving;
use kubesup_lifecycle::ending::advice;
use kubesup_lifecycle::status::{Ended, Health};
use kubesup_lifecycle::{Event, Notice};
use kubesup_state::{Departing, Observation, WatchKey};

/// SIGINT and SIGQUIT, which a terminal sends for Ctrl-C and Ctrl-\.
const INTERRUPTS: [i32; 2] = [2, 3];

/// The maximum number of distinct cluster state warnings that kubesup logs.
///
/// Rationale: a client that keeps writing new invalid values must not fill the log or memory.
/// At the limit: further warnings appear only in `/v1/status`.
const WARNED: usize = 200;

impl Service {
    /// Applies a batch of watch updates as a single change.
    pub(super) fn observe(&mut self, observations: Vec<Observation>, clocks: Clocks) {
        self.note_that_it_is_heard(&observations, clocks);
        for observation in observations {
            self.fold.apply(observation);
        }
        self.look(clocks);
    }

    /// Refreshes the observed state from the store.
    pub(super) fn look(&mut self, clocks: Clocks) {
        let mut view = self.fold.view();
        let settings = view.start.as_ref();
        let settings = settings.unwrap_or_else(|| self.in_force.settings());
        let (patience, now) = (settings.settle_revision, clocks.life.mono);
        if let Some(warning) = self.edits.hold(&mut view, patience, now) {
            self.say(Line::warn(warning));
        }
        // The inputs do not change while a change set is incomplete.
        if view.recalled.is_some() {
            self.leadership.note_inputs(InputsAre::Kept);
        } else if self.edits.until().is_none() {
            self.leadership.note_inputs(InputsAre::Seen);
        }
        if *self.view == view {
            return;
        }
        for warning in &view.warnings {
            if self.warned.len() < WARNED && self.warned.insert(warning.clone()) {
                self.outputs.push(Output::Say(Line::warn(warning.clone())));
            }
        }
        let before = std::mem::replace(&mut self.view, Arc::new(view));
        // Only a change to the cluster state requires a render.
        let is_same = match (&before.world, &self.view.world) {
            (Some(before), Some(now)) => Arc::ptr_eq(before, now),
            (None, None) => true,
            _ => false,
        };
        if !is_same {
            self.settle.changed(clocks.life.mono);
        }
        if let Some(world) = &self.view.world {
            let candidate = Known {
                id: world.inputs.revision.clone(),
                since: clocks.life.wall,
                objects: Arc::new(self.view.versions.clone()),
            };
            candidate.moved_to(&mut self.revisions.candidate, clocks.life.wall);
            self.note_candidate();
        }
        if let Some(departing) = self.view.departing {
            self.on_departing(departing, clocks);
        }
    }

    /// Handles the deletion of this Pod. A later update may shorten the grace period or remove the Pod.
    fn on_departing(&mut self, departing: Departing, clocks: Clocks) {
        if self.departing == Some(departing) {
            return;
        }
        if self.departing.is_none() {
            let line = Line::info("this Pod is terminating, restarts are disabled");
            self.say(line.with("departing", format!("{departing:?}")));
            self.leadership.leave(match departing {
                Departing::Deleted { .. } => Leaving::Stopping,
                Departing::Gone => Leaving::Gone,
            });
            self.end_suitability();
        } else if departing == Departing::Gone {
            self.say(Line::info("this Pod no longer exists"));
            self.leadership.leave(Leaving::Gone);
        }
        self.departing = Some(departing);
        let grace = match departing {
            Departing::Deleted { grace_seconds } => {
                Duration::from_secs(u64::try_from(grace_seconds).unwrap_or_default())
            }
            Departing::Gone => self.life.grace(),
        };
        self.feed(Event::Deleted { grace }, clocks);
    }

    pub(super) fn hear_of_the_lease(&mut self, news: LeaseNews, clocks: Clocks) {
        self.leadership.hear(news, clocks, &mut self.outputs);
        self.tell_of_the_lease(clocks);
    }

    /// Reports Lease errors together with the other watch errors.
    pub(super) fn tell_of_the_lease(&mut self, clocks: Clocks) {
        let Some((name, problem)) = self.leadership.troubles() else {
            return;
        };
        let watch = WatchKey::Lease {
            name: name.to_owned(),
        };
        if self.view.troubles.get(&watch) != problem.as_ref() {
            self.fold.apply(Observation::Trouble { watch, problem });
            self.look(clocks);
        }
    }

    pub(super) fn on_signal(&mut self, signal: Signal, clocks: Clocks) {
        match signal {
            Signal::Hangup if self.rewritten(HUP) != Rewritten::Same => self.forward(HUP),
            Signal::Hangup => {
                self.say(Line::info("received SIGHUP, re-rendering"));
                self.outputs.push(Output::LookAgain);
            }
            Signal::Stop(signal) if self.rewritten(signal) == Rewritten::Dropped => {
                let line = Line::info("ignoring stop signal because of rewrite-signal");
                self.say(line.with("signal", signal));
            }
            Signal::Stop(signal) => {
                self.say(Line::info("received stop signal").with("signal", signal));
                self.stop(signal, clocks);
            }
            Signal::Forward(signal) => self.forward(signal),
        }
    }

    fn rewritten(&self, signal: i32) -> Rewritten {
        self.in_force.settings().rewrite_signal.of(signal)
    }

    /// Forwards a signal to the main process after applying `rewrite-signal`.
    fn forward(&mut self, signal: i32) {
        let signal = match self.rewritten(signal) {
            Rewritten::Same => signal,
            Rewritten::To(other) => other,
            Rewritten::Dropped => return,
        };
        let to = self.life.signal_to();
        self.outputs.push(Output::Forward { signal, to });
    }

    pub(super) fn on_happened(&mut self, event: Event, clocks: Clocks) {
        if let Event::Ended {
            job: Hook::Run,
            code,
            ..
        } = event
            && self.in_force.settings().tty
            && let Some(signal) = INTERRUPTS.into_iter().find(|signal| 128 + signal == code)
        {
            // On a terminal, only the program receives Ctrl-C, but the user expects kubesup to exit too.
            self.stop(signal, clocks);
        }
        if let Event::Started { job: Hook::Run, .. } = event {
            self.started_with = self.in_force.service().cloned();
        }
        if let Event::Ended {
            job: Hook::HealthCheck,
            ..
        } = event
        {
            self.has_former_logs = false;
        }
        self.feed(self.without_secrets(event), clocks);
    }

    /// Logs a lifecycle notice.
    pub(super) fn tell(&mut self, notice: &Notice) {
        if matches!(
            notice,
            Notice::Failed { .. } | Notice::FailedToStart { .. } | Notice::NotStarted { .. }
        ) {
            self.leadership.note_failure();
        }
        let ended = self.life.status().last_end;
        self.say(line(notice, ended.as_deref()));
    }
}

/// Returns the log record for a notice. `ended` is the most recent exit.
fn line(notice: &Notice, ended: Option<&Ended>) -> Line {
    match notice {
        Notice::Failed { .. } | Notice::FailedToStart { .. } => {
            let words = ended.and_then(Ended::last_output).unwrap_or_default();
            let words = excerpt::line(words);
            let line = Line::warn(notice.to_string());
            let line = match (notice, ended) {
                (Notice::Failed { .. }, Some(ended)) => {
                    line.with("ran", format!("{:.1?}", ended.ran))
                }
                // The notice already includes the duration.
                _ => line,
            };
            let advice = advice(&words);
            let line = line.with("last_line", words);
            match advice {
                Some(advice) => line.with("advice", advice),
                None => line,
            }
        }
        Notice::Health { health, .. } if *health != Health::Ok => Line::warn(notice.to_string()),
        Notice::Unhealthy { .. }
        | Notice::NotStarted { .. }
        | Notice::Daemonised(_)
        | Notice::EndedWell
        | Notice::LeftKilled(_)
        | Notice::LeftBehind
        | Notice::Killed(_)
        | Notice::TimedOut(_)
        | Notice::ReconfigureFailed { .. }
        | Notice::HookFailed { .. }
        | Notice::BudgetSpent { .. } => Line::warn(notice.to_string()),
        _ => Line::info(notice.to_string()),
    }
}
