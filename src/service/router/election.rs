//! Routes the election's results to the configuration and the lifecycle.
//!
//! The service renders its files with or without leadership, and kills a program that is not demoted in time.

use kubesup_lifecycle::Event;
use kubesup_lifecycle::status::Status;
use kubesup_state::{Leader, WatchKey};

use super::Service;
use crate::LogRecord;
use crate::configuration::{Input, StartGate};
use crate::leadership::{DemotionAction, PromotionProgress};

impl Service {
    /// Performs the actions that the election requires, and resumes a shutdown that waited for them.
    pub(super) fn apply_election(&mut self) {
        // The loop terminates: each action is returned once, and a new action requires a response from the API server.
        while self.run_next_demotion_action() {}
        if !self.leadership.is_demoting() {
            self.feed(Event::DemotionEnded);
        }
        if let Some((name, error)) = self.leadership.errors() {
            let name = name.to_owned();
            self.observer
                .set_watch_error(WatchKey::Lease { name }, error, &mut self.outputs);
        }
        self.advance_shutdown();
    }

    /// Reports the service status to the election and performs the next action. Returns whether more actions may
    /// follow.
    fn run_next_demotion_action(&mut self) -> bool {
        let status = self.lifecycle.status();
        self.leadership
            .record_promotion(self.promotion_progress(&status), self.now());
        self.leadership.set_replaying(self.is_replaying());
        self.leadership
            .update(&self.lifecycle, self.clocks, &mut self.outputs);
        let action = self.leadership.next_action();
        match action {
            DemotionAction::Nothing => {}
            DemotionAction::Demote(term) => self.demote(term),
            DemotionAction::Kill(term) => {
                if !self.leadership.is_demoting() {
                    self.demote(term);
                }
                if !self.leadership.is_demoting() {
                    return true;
                }
                let line = LogRecord::warn("demotion timed out, killing the program");
                self.log(line.with("term", term));
                self.feed(Event::KillProgram);
            }
        }
        let ends = self.leadership.is_demoting() && self.is_demoted();
        if ends {
            self.leadership.end_demotion();
        }
        ends || action != DemotionAction::Nothing
    }

    /// Returns whether the program no longer acts as the leader.
    fn is_demoted(&self) -> bool {
        // A stopped program is not the leader, and does not restart until the demoted files are on disk.
        if self.lifecycle.is_down() {
            return true;
        }
        let has_started = self.configuration.gate() == StartGate::Open;
        !self.configuration.is_demoting() && (!has_started || self.lifecycle.has_loaded())
    }

    fn demote(&mut self, term: u64) {
        let reason = self.leadership.begin_demotion(term);
        self.recorder.leadership_end_reason(reason);
        if !self.configuration.has_leader_files() && !self.lifecycle.has_stray_promotion() {
            // The program was never promoted in this term. Skip the render, which could fail for the same reason as the
            // promotion.
            self.configure(Input::CancelPromotion);
            return self.leadership.end_demotion();
        }
        self.configure(Input::Demote(term));
        if self.configuration.gate() == StartGate::Open {
            self.feed(Event::DemotionBegun);
        }
    }

    /// Returns the progress of the program's promotion.
    fn promotion_progress(&self, status: &Status) -> PromotionProgress {
        let own_term = |leader: &Leader| leader.is_self.then_some(leader.term);
        // A start that is still comparing its files does not count as progress.
        let accepted = match self.configuration.current() {
            Some(current) if !self.lifecycle.is_spawning() => {
                current.cluster_state.election.leader.as_ref()
            }
            _ => None,
        };
        // A running check counts as progress, like a start. A check after a rejection does not, and neither does a slow
        // write.
        let checked = self.configuration.leader_in_check();
        PromotionProgress {
            accepted: checked.and_then(own_term).or(accepted.and_then(own_term)),
            loaded: self.loaded_leader().and_then(own_term),
            fails: status.reconfigure_failure.is_some(),
        }
    }
}
