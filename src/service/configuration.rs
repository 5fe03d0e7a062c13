//! Implements the configuration lifecycle as one state machine, from an observed edit to a stable revision.
//!
//! ```text
//! Input::Grant ─┐
//!               ▼
//! Intake ─▶ Revisions ─▶ DiskUpdater ─▶ Startup ─▶ Output::Deliver ─▶ (Lifecycle)
//!                                                                          │
//!            Report (for the member) ◀── Verifier ◀── Input::Command ◀─────┘
//! ```
//!
//! `Intake` debounces changes, `Revisions` orders their validation, `DiskUpdater` renders, checks and writes them,
//! `Startup` delays the first start, and `Verifier` reports how the program responds.
//!
//! Most inputs only record an event. Each [`Input::Tick`] then derives the next job from the state and the [`Facts`],
//! so no caller needs to know which work an event makes due.
//!
//! # The states of a revision
//!
//! A `Revision` is the content of the Pod's ConfigMaps and Secrets, together with the local package. Only the
//! ConfigMaps are rolled back, so the `rollout` crate sees only that part, a `ConfigMapRevision`. Use these terms, and
//! no synonyms. The status shows the bold ones. "In a group" means with the canary.
//!
//! | Term | Meaning | Recorded in |
//! |---|---|---|
//! | **latest** | This Pod observed it most recently. | `Intake`, then `Revisions` |
//! | **target** | The group is rolling it out, or did so last. | `Group` |
//! | granted | The member lets the service validate and write it. | `Revisions` |
//! | attempted | The member attributes the program's results to it. | `Attempt` |
//! | **rejected** | An error keeps it from the disk. | `Revisions`, `DiskUpdater` |
//! | accepted | It belongs on disk: it was valid, is the own copy after a rollback, or was cached. | `Revisions` |
//! | written | Its files are on disk. | `DiskUpdater` |
//! | delivered | `Lifecycle` has received those files. | `Configuration` |
//! | loaded | The start or reload has succeeded. A loaded revision is applied or signaled. | `Configuration` |
//! | **applied** | The program started with it, or *confirmed* the reload. | `Configuration` |
//! | **signaled** | It was loaded unconfirmed, by a signal or `reconfigure: none`. | `lifecycle::Status`, `Loads` |
//! | verified | This program stayed healthy with it for the stability window. | `Verifier` |
//! | **stable** | It has become the fallback for later edits. | `Group`, `Copies` |
//! | started | It is the last stable revision with which a program has started and passed a window. | `Starts` |
//! | **failed** | The member holds an error against it, and returns to a *fallback*. | `Group`, `Member` |
//!
//! In a group, rejected ConfigMaps usually fail the target, and a Habitat package's file that nothing reloads also
//! counts as signaled. A revision usually becomes stable after a stability window on every available member. A Pod
//! reports it as stable once its own program has verified it.
//!
//! The member *returns* to a fallback, and the service then *rolls back* the files. `Configuration::roll_back` accepts
//! the member's own copy without a check. Any other fallback is rendered and checked like an edit. A program *refuses*
//! an edit if its reload fails.

mod admission;
mod binds;
mod current;
mod ignored_check;
mod intake;
mod last_start;
mod loads;
mod message;
mod min_members;
mod peers;
mod pipeline;
mod program_results;
mod revisions;
mod schedule;
mod start_gate;
mod startup;
mod status;
mod updater;
mod verifier;
mod warning;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use admission::Admission;
use current::CurrentState;
use ignored_check::IgnoredCheck;
use intake::Intake;
use kubesup_render::package::BasePackage;
use kubesup_rollout::{ConfigMapRevisionId, Grant};
use kubesup_settings::Settings;
use last_start::LastStart;
use loads::Loads;
pub(crate) use message::{Conclusion, Facts, Input, Output, RestartTurn};
pub(crate) use revisions::Revision;
use revisions::Revisions;
use schedule::NextJob;
pub use start_gate::StartGate;
pub(crate) use startup::{EX_CONFIG, exit_cause};
use startup::{EX_USAGE, Startup};
use updater::{DiskUpdate, DiskUpdater};
pub(crate) use verifier::Report;
use verifier::Verifier;

use crate::error::UpdateError;
use crate::request::Purpose;
use crate::snapshot::RevisionInfo;

/// The progress of the render for a demotion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Demotion {
    /// No demotion is in progress, or the demoted files are on disk.
    Settled,
    /// The render for this term starts as soon as the updater is free.
    Due(u64),
    /// The render or the write is in progress.
    Rendering,
}

/// The state machine of the configuration. See the module documentation.
#[derive(Debug)]
pub(crate) struct Configuration {
    intake: Intake,
    revisions: Revisions,
    updater: DiskUpdater,
    startup: Startup,
    verifier: Verifier,
    current: CurrentState,
    demotion: Demotion,
    /// The last update that the lifecycle received.
    delivered: Option<DiskUpdate>,
    /// The last update that the program loaded.
    loaded: Option<DiskUpdate>,
    loads: Loads,
    last_start: LastStart,
    /// The ConfigMaps on disk, unless their write or a later write has changed a file or the environment.
    without_effect: Option<ConfigMapRevisionId>,
    /// The last edit of the ConfigMaps, if it changes a setting that the program reads only at startup.
    startup_change: Option<(ConfigMapRevisionId, kubesup_settings::StartupChange)>,
    /// The time before which the kubelet's verdict can describe the previous process.
    stale_probe_until: Option<Duration>,
    admission: Admission,
    /// The last rendered ConfigMaps whose templates read the peers, even if they are not on disk.
    peer_reader: Option<ConfigMapRevisionId>,
    /// Whether any files have passed the check in this container.
    has_passed_check: bool,
    ignored_check: IgnoredCheck,
    /// The number of observed changes to the Secrets and the watched files.
    secret_changes: u64,
    /// The own copy when it last passed the stability window, for the status.
    verified_copy: Option<RevisionInfo>,
    /// Whether a valid edit is kept off the disk until a planned restart may begin.
    awaits_restart: bool,
    /// Whether [`Output::Frozen`] was sent.
    has_frozen: bool,
    /// When the next tick is due.
    due: Option<Duration>,
    outputs: Vec<Output>,
}

impl Configuration {
    /// Creates a configuration that has not received any input. `variables` is the environment of kubesup.
    pub(crate) fn new(
        settings: Settings,
        base: BasePackage,
        variables: BTreeMap<String, String>,
        http: Option<SocketAddr>,
    ) -> Configuration {
        Configuration {
            intake: Intake::new(base, variables),
            revisions: Revisions::default(),
            updater: DiskUpdater::default(),
            startup: Startup::default(),
            verifier: Verifier::default(),
            current: CurrentState::new(settings, http),
            demotion: Demotion::Settled,
            delivered: None,
            loaded: None,
            loads: Loads::default(),
            last_start: LastStart::default(),
            without_effect: None,
            startup_change: None,
            stale_probe_until: None,
            admission: Admission::default(),
            peer_reader: None,
            has_passed_check: false,
            ignored_check: IgnoredCheck::Never,
            secret_changes: 0,
            verified_copy: None,
            awaits_restart: false,
            has_frozen: false,
            due: Some(Duration::ZERO),
            outputs: Vec::new(),
        }
    }

    /// Handles one input and returns the resulting outputs.
    pub(crate) fn step(&mut self, input: Input, facts: &Facts<'_>) -> Vec<Output> {
        let now = facts.now();
        self.due = Some(Duration::ZERO);
        match input {
            Input::Tick => self.tick(facts),
            Input::Cache(previous) => self.revisions.continue_after(Some(*previous)),
            Input::Package(base) => self.intake.set_package(base, now),
            Input::UserToml(text) => self.intake.set_user_toml(text, now),
            Input::WatchedFiles(digests) => {
                self.secret_changes += 1;
                self.intake.set_watched(digests);
                if !self.revisions.needs_admission() {
                    self.intake.admit_watched(now);
                }
            }
            Input::AdmitSecrets => self.admit_secrets(facts),
            Input::Rescanned(text) => {
                self.intake.set_user_toml(text, now);
                self.revisions.revalidate();
                self.updater.invalidate();
                if self.may_take_changes(facts) {
                    self.take_changes(facts);
                }
            }
            Input::Grant(grant) => self.on_grant(grant, facts),
            Input::Rendered(result) => self.on_rendered(result, facts),
            Input::Checked(ended, secrets) => self.on_checked(ended, &secrets, facts),
            Input::Written(result) => self.on_written(result, facts),
            Input::Drifted(paths) => self.current.set_drifted(paths),
            Input::Restart(turn) => self.on_restart_turn(turn),
            Input::Command(command) => self.on_command(&command, facts),
            Input::Demote(term) => {
                self.interrupt_change(now);
                self.demotion = Demotion::Due(term);
            }
            Input::CancelPromotion => self.interrupt_change(now),
            Input::OutOfMemory(memory) => {
                if let Some((update, error)) =
                    self.updater.fail_check(memory, now, &mut self.outputs)
                {
                    self.reject(update, error, facts);
                }
            }
            Input::StopCheck => {
                if self.updater.checking().is_some() {
                    self.interrupt(now);
                }
            }
        }
        std::mem::take(&mut self.outputs)
    }

    /// Does all work that is due, and computes the next deadline.
    fn tick(&mut self, facts: &Facts<'_>) {
        let now = facts.now();
        let is_due = |at: Option<Duration>| at.is_some_and(|at| at <= now);
        self.intake.observe(facts, &mut self.outputs);
        if !self.is_frozen(facts) && self.intake.follow_election(self.startup.gate(), facts) {
            self.revisions.revalidate();
        }
        if is_due(self.changes_deadline(facts)) {
            self.take_changes(facts);
        }
        if self.revisions.next_deletion_at().is_none() {
            self.intake.detect_live_state(facts, &mut self.outputs);
        }
        if is_due(self.updater.render_deadline())
            && let Some(update) = self.updater.cancel(now, &mut self.outputs)
        {
            self.reject(
                update,
                UpdateError::RenderTimeout(updater::RENDER_TIMEOUT),
                facts,
            );
        }
        if is_due(self.updater.check_deadline()) {
            self.updater.time_out_check(&mut self.outputs);
        }
        if is_due(self.stale_probe_until) || !facts.store.is_container_ready() {
            self.stale_probe_until = None;
        }
        self.follow_program(facts);
        if !self.updater.is_busy() && self.startup.resume_check(facts.program) {
            self.updater.invalidate();
        }
        let repeat_at = self.repeat_check(facts);
        let next_job_at = self.start_next_job(facts);
        if self.updater.is_idle() && !self.revisions.has_blocked() {
            self.awaits_restart = false;
        }
        let admission_at = self.follow_admission(facts);
        let start_deadline = self.start_deadline(facts);
        if let Some(timeout) = start_deadline.filter(|at| *at <= now) {
            self.outputs.push(Output::StartTimedOut(timeout));
        }
        if self.is_frozen(facts) && !self.has_frozen {
            self.has_frozen = true;
            self.outputs.push(Output::Frozen);
        }
        let deadlines = [
            self.changes_deadline(facts),
            self.updater.render_deadline(),
            self.updater.check_deadline(),
            self.verification_deadline(facts),
            self.stale_probe_until,
            repeat_at,
            next_job_at,
            admission_at,
            start_deadline,
        ];
        self.due = deadlines.into_iter().flatten().min();
    }

    /// Returns when the debounce period or the delay of a deletion ends.
    fn changes_deadline(&self, facts: &Facts<'_>) -> Option<Duration> {
        if !self.may_take_changes(facts) {
            return None;
        }
        let debounced = self
            .intake
            .deadline(self.startup.gate(), self.current.settings());
        let deleted = self.revisions.next_deletion_at();
        debounced.into_iter().chain(deleted).min()
    }

    fn may_take_changes(&self, facts: &Facts<'_>) -> bool {
        let awaits_files = facts.is_loading || self.intake.awaits_files();
        !awaits_files && !self.is_frozen(facts) && !self.updater.is_busy()
    }

    /// Passes the observed changes to the revisions.
    fn take_changes(&mut self, facts: &Facts<'_>) {
        if self.current.pin(facts.observed) {
            // Read `user.toml` and the history before the first render.
            self.intake.await_files(self.current.settings());
            self.startup.record_image(facts);
            return self.outputs.push(Output::Pinned);
        }
        let settings = Arc::clone(self.current.settings());
        let base = self.intake.end_debounce(&settings, facts);
        if !self.current.is_pinned() {
            return;
        }
        if self.startup.gate().is_first()
            && let Err(errors) = binds::validate(&settings, &base)
        {
            let code = EX_USAGE;
            return self.outputs.push(Output::CannotStart { errors, code });
        }
        let Some(state) = &facts.observed.state else {
            return;
        };
        let inputs = Arc::clone(&state.inputs);
        if let Some(latest) = self.debounced_latest().map(|it| &it.inputs)
            && !Arc::ptr_eq(latest, &inputs)
            && latest
                .sources
                .changes(&inputs.sources)
                .iter()
                .any(kubesup_state::Part::is_secret)
        {
            self.secret_changes += 1;
        }
        if self.is_task(facts.observed) {
            // A task would finish without ever loading the latest revision.
            self.revisions.continue_after(None);
        }
        self.revisions
            .observe(inputs, base, facts.is_offline(), facts.now());
        if self.revisions.accepted().is_some() && !self.revisions.has_changes() {
            // The history records a reverted edit through this render.
            self.updater.invalidate();
        }
    }

    /// Passes the member's decisions to the revisions.
    fn on_grant(&mut self, grant: Grant, facts: &Facts<'_>) {
        let has_changed = self.revisions.grant(grant, facts.is_offline());
        // Without a group, no slot is waiting, and a retry must not overtake the Secret that caused it.
        if has_changed && self.revisions.in_group() {
            self.interrupt_change(facts.now());
        }
        self.track_attempt();
    }

    /// Starts the most urgent update. Returns when an update is next due without another event.
    fn start_next_job(&mut self, facts: &Facts<'_>) -> Option<Duration> {
        let now = facts.now();
        if self.updater.is_busy() {
            return None;
        }
        if let Demotion::Due(term) = self.demotion {
            self.render_demotion(term, facts);
            return None;
        }
        if self
            .updater
            .checking()
            .is_some_and(|update| self.is_frozen_for(update, facts))
        {
            self.interrupt(now);
        }
        if facts.leadership.is_demoting() {
            return None;
        }
        if self.follows_only_binds(facts) {
            return self.render_while_terminating(facts);
        }
        if self.is_frozen(facts) {
            return None;
        }
        let state = Arc::clone(self.intake.state()?);
        // An interruption leaves the updater idle, so the loop runs at most twice.
        loop {
            let awaits_restart = self.awaits_restart;
            match schedule::next_job(&self.revisions, &self.updater, &state, awaits_restart, now) {
                NextJob::InterruptCheck => self.interrupt(now),
                NextJob::Validate(candidate, revision) => {
                    // The `check` setting puts the candidate's files where the program reads them.
                    let reading = match self.current.settings().check {
                        Some(_) => facts.program.reads_files_until(),
                        None => None,
                    };
                    // A confirmation does not name the edit that it is for.
                    if let Some(until) = reading.max(facts.program.may_confirm_until())
                        && now < until
                    {
                        return Some(until);
                    }
                    self.render(
                        Purpose::Change,
                        Some(candidate),
                        revision,
                        &state,
                        None,
                        now,
                    );
                    return None;
                }
                NextJob::Refresh(purpose, revision, binds) => {
                    return self.refresh(purpose, revision, &state, binds, facts);
                }
                NextJob::Wait(until) => {
                    self.updater.record_rejected_binds();
                    return until;
                }
            }
        }
    }

    /// Returns when a task stops waiting for its configuration.
    fn start_deadline(&self, facts: &Facts<'_>) -> Option<Duration> {
        let waits = self.startup.gate().is_first()
            && self.updater.is_idle()
            && !self.is_frozen(facts)
            && self.is_task(facts.observed);
        let settings = facts.observed.settings.as_ref();
        waits.then(|| settings.unwrap_or(self.current.settings()).start_timeout)
    }
}
