//! Owns what the service does at the election's word: it is rendered with the lead and without, and a program that does not give
//! the lead up is killed. Never decides who leads.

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
    /// Does what the lead asks for, and what waited for its end.
    pub(super) fn obey_election(&mut self, clocks: Clocks) {
        // Each duty is said once, and another one takes an answer of the API server: this ends.
        while self.do_next_duty(clocks) {}
        if !self.leadership.is_ending() {
            self.life.end_urgency();
        }
        self.follow_the_election(clocks);
        self.tell_of_the_lease(clocks);
        self.end_when_due(clocks);
    }

    /// Tells the election how the service does, and does what it demands. Whether there may be more.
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
                let line = Line::warn("the program did not give up the lead in time; killing it");
                self.say(line.with("term", term));
                self.feed(Event::KillProgram, clocks);
            }
        }
        // What does not run does not lead, and does not run again before the files without the lead are there.
        let is_without = self.life.is_down()
            || (self.rendering.demotion() == Demotion::Settled
                && (self.gate != StartGate::Begun || self.life.has_taken_over()));
        let ends = self.leadership.is_ending() && is_without;
        if ends {
            self.leadership.end_demotion();
        }
        ends || duty != Duty::Nothing
    }

    /// Renders an election that templates have not seen yet, or has it rendered soon.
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
            // What is being rendered now has another one: the answer to it comes here again.
            if !self.rendering.is_busy() {
                self.render(clocks);
            }
        } else if self.settle.due(Duration::ZERO, Duration::ZERO).is_none() {
            self.settle.changed(clocks.life.mono);
        }
    }

    /// The world as it was accepted last, but for the lead, is to be rendered before anything else, and its reaction begun.
    fn demote(&mut self, term: u64, clocks: Clocks) {
        let why = self.leadership.begin_demotion(term);
        self.story.lead_ends(why);
        self.end_check(clocks);
        if !self.is_led_in_force() {
            // The program has never had this lead. What keeps it from rendering with it may keep it from rendering without.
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

    /// Has the rendering without the lead made, when that is due and nothing else is being made.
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
        // Not the newest package: that may have been refused.
        let base = self.in_force.base().cloned();
        let base = base.unwrap_or_else(|| self.layered_base());
        self.rendering.demotion_asked();
        self.ask(world, base, Purpose::Demotion(term), clocks);
    }

    /// What the program needs to go on without the lead was rendered; no events: it could not be.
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
            // With these files the program would lead again: only an end is safe.
            let line = Line::error(
                "what the program needs to give up the lead does not render; killing it and ending",
            );
            self.say(line.with("term", term));
            self.feed(Event::KillProgram, clocks);
            self.feed(Event::Stop { signal: TERM }, clocks);
        }
    }

    /// Whether the program has, or is about to have, files that let it lead.
    fn is_led_in_force(&self) -> bool {
        let service = self.in_force.service().map(|service| &service.world);
        let worlds = service.into_iter().chain(self.rendering.being_written());
        self.life.has_stray_lead()
            || worlds
                .into_iter()
                .any(|world| world.election.is_led_by_me())
    }

    /// How far the program is with a lead of the own member.
    fn taking(&self, status: &Status) -> Taking {
        let own = |leader: &Leader| leader.is_me.then_some(leader.term);
        // One whose files are still being compared is not on its way.
        let accepted = self.in_force.service().filter(|_| !self.life.is_to_begin());
        let accepted = accepted.and_then(|service| service.world.election.leader.as_ref());
        // A check is on the way to a lead as a start is; one that has refused something is not, nor is a write that takes long.
        let checked = self.rendering.being_checked();
        let checked = checked.and_then(|world| world.election.leader.as_ref());
        Taking {
            accepted: checked.and_then(own).or(accepted.and_then(own)),
            taken_over: self.led_by().and_then(own),
            fails: status.reconfigure_failure.is_some(),
        }
    }

    /// The leader of the rendering that the program runs with; `None` while it does not, or has not taken it over yet.
    pub(super) fn led_by(&self) -> Option<&Leader> {
        let runs = matches!(self.life.status().phase, Phase::Running | Phase::Draining);
        let leader = self.in_force.service()?.world.election.leader.as_ref();
        leader.filter(|_| runs && !self.life.is_to_begin() && self.life.has_taken_over())
    }
}
