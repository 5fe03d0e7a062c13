//! Applies election results to the program.
//!
//! The service renders its files with or without leadership, and kills a program that is not demoted in time.

use std::sync::Arc;

use kubesup_lifecycle::status::{Phase, Status};
use kubesup_lifecycle::{Event, Files};
use kubesup_state::Leader;

use super::applier::DiskUpdate;
use super::leadership::{DemotionAction, PromotionProgress};
use super::request::Purpose;
use super::{Clocks, LogRecord, Service, StartGate};

/// The progress of the render for a demotion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Demotion {
    /// No demotion is in progress, or the demoted files are on disk.
    #[default]
    Settled,
    /// The render for this term starts as soon as the applier is free.
    Due(u64),
    /// The render or the write is in progress.
    Rendering,
}

impl Service {
    /// Performs the actions that the election requires, and resumes work that waited for a demotion.
    pub(super) fn apply_election(&mut self, clocks: Clocks) {
        // The loop terminates: each action is returned once, and a new action requires a response from the API server.
        while self.run_next_demotion_action(clocks) {}
        if !self.leadership.is_demoting() {
            self.lifecycle.end_urgency();
        }
        self.render_election_change(clocks);
        self.report_lease_error(clocks);
        self.advance_shutdown(clocks);
    }

    /// Reports the service status to the election and performs the next action. Returns whether more actions may
    /// follow.
    fn run_next_demotion_action(&mut self, clocks: Clocks) -> bool {
        let status = self.lifecycle.status();
        self.leadership
            .record_promotion(self.promotion_progress(&status));
        self.leadership.update(&status, clocks, &mut self.outputs);
        let action = self.leadership.next_action();
        match action {
            DemotionAction::Nothing => {}
            DemotionAction::Demote(term) => self.demote(term, clocks),
            DemotionAction::Kill(term) => {
                if !self.leadership.is_demoting() {
                    self.demote(term, clocks);
                }
                if !self.leadership.is_demoting() {
                    return true;
                }
                let line = LogRecord::warn("demotion timed out, killing the program");
                self.log(line.with("term", term));
                self.feed(Event::KillProgram, clocks);
            }
        }
        // A stopped program is not the leader, and does not restart until the demoted files are on disk.
        let is_demoted = self.lifecycle.is_down()
            || (self.demotion == Demotion::Settled
                && (self.gate != StartGate::Open || self.lifecycle.has_applied()));
        let ends = self.leadership.is_demoting() && is_demoted;
        if ends {
            self.leadership.end_demotion();
            self.debouncer.changed(clocks.lifecycle.mono);
        }
        ends || action != DemotionAction::Nothing
    }

    /// Renders or schedules a render if the election state changed since the last render.
    fn render_election_change(&mut self, clocks: Clocks) {
        if !self.leadership.participates() || self.leadership.is_demoting() || self.is_frozen() {
            return;
        }
        let election = self.leadership.election(clocks);
        if *self.leadership.shown() == election {
            return;
        }
        let immediately = self.gate != StartGate::Open || election.is_self_leader();
        if immediately && !self.gate.is_first() {
            self.debounced.clone_from(&self.observed.state);
            self.revisions.revalidate();
            self.applier.wake();
        } else if !self.debouncer.is_pending() {
            self.debouncer.changed(clocks.lifecycle.mono);
        }
    }

    /// Renders the last accepted cluster state without leadership, ahead of any other change.
    fn demote(&mut self, term: u64, clocks: Clocks) {
        let reason = self.leadership.begin_demotion(term);
        self.recorder.leadership_end_reason(reason);
        if self.demotion == Demotion::Settled {
            self.interrupt(clocks);
        }
        if !self.has_leader_files() {
            // The program was never promoted in this term. Skip the render, which could fail for the same reason as the
            // promotion.
            self.leadership.end_demotion();
            self.applier.wake();
            return;
        }
        if self.gate == StartGate::Open {
            self.feed(Event::DemotionBegun, clocks);
        }
        self.demotion = Demotion::Due(term);
        self.applier.wake();
    }

    /// Renders the files on disk again, with the current election state.
    pub(super) fn render_demotion(&mut self, term: u64, clocks: Clocks) {
        let Some(written) = self.applier.written().cloned() else {
            // No write has succeeded, so the program has never started.
            self.demotion = Demotion::Settled;
            return;
        };
        let state = self.leadership.join(&written.cluster_state, clocks);
        self.demotion = Demotion::Rendering;
        self.render(
            Purpose::Demotion(term),
            None,
            written.revision,
            &state,
            clocks,
        );
    }

    /// Passes the demoted files to the lifecycle.
    pub(super) fn demoted(&mut self, update: DiskUpdate, files: Arc<Files>, clocks: Clocks) {
        if self.demotion == Demotion::Rendering {
            self.demotion = Demotion::Settled;
        }
        self.applier.invalidate();
        if self.gate == StartGate::Open {
            self.hand_over(update);
            let change = self.recorder.pending_change();
            self.feed(Event::Demote { files, change }, clocks);
        }
    }

    /// Exits after a failed demotion render, because the files on disk would make the program the leader again.
    pub(super) fn demotion_failed(&mut self, term: u64, clocks: Clocks) {
        self.demotion = Demotion::Settled;
        if self.gate == StartGate::Open {
            let line = LogRecord::error(
                "cannot render the configuration for demotion, killing the program and exiting",
            );
            self.log(line.with("term", term));
            self.feed(Event::KillProgram, clocks);
            let signal = self.lifecycle.initiating_signal();
            self.feed(Event::Stop { signal }, clocks);
        }
    }

    /// Returns whether the files on disk, or the files being written, make the program the leader.
    fn has_leader_files(&self) -> bool {
        let mut updates = self
            .applier
            .written()
            .into_iter()
            .chain(self.applier.writing());
        self.lifecycle.has_stray_promotion()
            || updates.any(|update| update.cluster_state.election.is_self_leader())
    }

    /// Returns the progress of the program's promotion.
    fn promotion_progress(&self, status: &Status) -> PromotionProgress {
        let own_term = |leader: &Leader| leader.is_self.then_some(leader.term);
        // A start that is still comparing its files does not count as progress.
        let accepted = self
            .current
            .service()
            .filter(|_| !self.lifecycle.is_spawning());
        let accepted = accepted.and_then(|service| service.cluster_state.election.leader.as_ref());
        // A running check counts as progress, like a start. A check after a rejection does not, and neither does a slow
        // write.
        let checked = self.applier.checking();
        let checked = checked.filter(|update| self.applier.failures(update) == 0);
        let checked = checked.and_then(|update| update.cluster_state.election.leader.as_ref());
        PromotionProgress {
            accepted: checked.and_then(own_term).or(accepted.and_then(own_term)),
            applied: self.applied_leader().and_then(own_term),
            fails: status.reconfigure_failure.is_some(),
        }
    }

    /// Returns the leader in the configuration that the running program has applied, or `None` if the program has not
    /// applied it.
    pub(super) fn applied_leader(&self) -> Option<&Leader> {
        let runs = matches!(
            self.lifecycle.status().phase,
            Phase::Running | Phase::Draining
        );
        let leader = self
            .current
            .service()?
            .cluster_state
            .election
            .leader
            .as_ref();
        // A restart for a leadership change never waits, so a waiting restart has another cause.
        let has_applied = || self.lifecycle.wants_restart() || self.lifecycle.has_applied();
        leader.filter(|_| runs && !self.lifecycle.is_spawning() && has_applied())
    }
}
