//! Applies election results to the program.
//!
//! The service renders its files with or without leadership, and kills a program that is not demoted in time.

use std::sync::Arc;
use std::time::Duration;

use super::leadership::{Duty, Taking};
use super::rendering::{Demotion, Fate};
use super::request::Purpose;
use super::{Clocks, Line, Service, StartGate};
use kubesup_common::signal::TERM;
use kubesup_lifecycle::Event;
use kubesup_lifecycle::status::{Phase, Status};
use kubesup_state::Leader;

impl Service {
    /// Performs the actions that the election requires, and resumes work that waited for a demotion.
    pub(super) fn obey_election(&mut self, clocks: Clocks) {
        // The loop terminates: each action is returned once, and a new action requires a response from the API server.
        while self.do_next_duty(clocks) {}
        if !self.leadership.is_ending() {
            self.life.end_urgency();
        }
        self.follow_the_election(clocks);
        self.tell_of_the_lease(clocks);
        self.end_when_due(clocks);
    }

    /// Reports the service status to the election and performs the next action. Returns whether more actions may
    /// follow.
    fn do_next_duty(&mut self, clocks: Clocks) -> bool {
        let status = self.life.status();
        self.leadership.note_taking(self.taking(&status));
        self.leadership.tell(&status, clocks, &mut self.outputs);
        let duty = self.leadership.duty();
        match duty {
            Duty::Nothing => {}
            Duty::Demote(term) => self.demote(term, clocks),
            Duty::Kill(term) => {
                if !self.leadership.is_ending() {
                    self.demote(term, clocks);
                }
                if !self.leadership.is_ending() {
                    return true;
                }
                let line = Line::warn("demotion timed out, killing the program");
                self.say(line.with("term", term));
                self.feed(Event::KillProgram, clocks);
            }
        }
        // A stopped program is not the leader, and does not restart until the demoted files are on disk.
        let is_without = self.life.is_down()
            || (self.rendering.demotion() == Demotion::Settled
                && (self.gate != StartGate::Begun || self.life.has_taken_over()));
        let ends = self.leadership.is_ending() && is_without;
        if ends {
            self.leadership.end_demotion();
        }
        ends || duty != Duty::Nothing
    }

    /// Renders or schedules a render if the election state changed since the last render.
    fn follow_the_election(&mut self, clocks: Clocks) {
        if !self.leadership.stands() || self.leadership.is_ending() {
            return;
        }
        let election = self.leadership.election(clocks);
        if *self.leadership.shown() == election {
            return;
        }
        let at_once = self.gate != StartGate::Begun || election.is_led_by_me();
        if at_once && !self.gate.is_first() {
            // If a render is running, its result triggers this function again.
            if !self.rendering.is_busy() {
                self.render(clocks);
            }
        } else if self.settle.due(Duration::ZERO, Duration::ZERO).is_none() {
            self.settle.changed(clocks.life.mono);
        }
    }

    /// Renders the last accepted cluster state without leadership, ahead of any other change.
    fn demote(&mut self, term: u64, clocks: Clocks) {
        let why = self.leadership.begin_demotion(term);
        self.story.lead_ends(why);
        self.end_check(clocks);
        if !self.is_led_in_force() {
            // The program was never promoted in this term. Skip the render, which could fail for the same reason as the
            // promotion.
            self.give_up_rendering(Fate::Overtaken);
            self.leadership.end_demotion();
            return;
        }
        if self.gate == StartGate::Begun {
            self.feed(Event::DemotionBegun, clocks);
        }
        self.rendering.demotion_due(term);
        self.give_up_rendering(Fate::Overtaken);
        self.demote_when_free(clocks);
    }

    /// Starts a pending demotion render once no other render is running.
    pub(super) fn demote_when_free(&mut self, clocks: Clocks) {
        let (Demotion::Due(term), false) = (self.rendering.demotion(), self.rendering.is_busy())
        else {
            return;
        };
        let Some(service) = self.in_force.service() else {
            return;
        };
        let world = Arc::clone(&service.world);
        let world = self.leadership.join(&world, clocks);
        // Use the current package, because the latest package may have been rejected.
        let base = self.in_force.base().cloned();
        let base = base.unwrap_or_else(|| self.layered_base());
        self.rendering.demotion_asked();
        self.ask(world, base, Purpose::Demotion(term), clocks);
    }

    /// Handles the result of a demotion render. `events` is empty if the render failed.
    pub(super) fn demoted(&mut self, events: Vec<Event>, term: u64, clocks: Clocks) {
        self.rendering.demotion_settled();
        if self.gate != StartGate::Begun {
            return;
        }
        let mut rendered = false;
        for event in events {
            if let Event::Rendered { files, .. } = event {
                rendered = true;
                self.give_environment();
                let change = self.story.untold();
                self.feed(Event::Demote { files, change }, clocks);
            }
        }
        if !rendered {
            // The files on disk would make the program the leader again, so exiting is the only safe action.
            let line = Line::error(
                "cannot render the configuration for demotion, killing the program and exiting",
            );
            self.say(line.with("term", term));
            self.feed(Event::KillProgram, clocks);
            self.feed(Event::Stop { signal: TERM }, clocks);
        }
    }

    /// Returns whether the files on disk, or the files being written, make the program the leader.
    fn is_led_in_force(&self) -> bool {
        let service = self.in_force.service().map(|service| &service.world);
        let worlds = service.into_iter().chain(self.rendering.being_written());
        self.life.has_stray_lead()
            || worlds
                .into_iter()
                .any(|world| world.election.is_led_by_me())
    }

    /// Returns the progress of the program's promotion.
    fn taking(&self, status: &Status) -> Taking {
        let own = |leader: &Leader| leader.is_me.then_some(leader.term);
        // A start that is still comparing its files does not count as progress.
        let accepted = self.in_force.service().filter(|_| !self.life.is_to_begin());
        let accepted = accepted.and_then(|service| service.world.election.leader.as_ref());
        // A running check counts as progress, like a start. A check after a rejection does not, and neither does a slow
        // write.
        let checked = self.rendering.being_checked();
        let checked = checked.and_then(|world| world.election.leader.as_ref());
        Taking {
            accepted: checked.and_then(own).or(accepted.and_then(own)),
            taken_over: self.led_by().and_then(own),
            fails: status.reconfigure_failure.is_some(),
        }
    }

    /// Returns the leader in the configuration that the running program has applied, or `None` if the program has not
    /// applied it.
    pub(super) fn led_by(&self) -> Option<&Leader> {
        let runs = matches!(self.life.status().phase, Phase::Running | Phase::Draining);
        let leader = self.in_force.service()?.world.election.leader.as_ref();
        leader.filter(|_| runs && !self.life.is_to_begin() && self.life.has_taken_over())
    }
}
