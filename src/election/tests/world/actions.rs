//! Defines the actions of the simulated cluster and their effects.

use super::{Asked, Member, World};
use crate::tests::Flaw;
use crate::{Input, Leaving, Record, Sighting};

/// A step of the simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(in super::super) enum Action {
    /// All clocks advance by a tick.
    Tick,
    /// All clocks except this member's advance by a tick.
    TickBut(usize),
    /// The request reaches the API server, which sends a response.
    Deliver(usize),
    /// The request is delivered and also stays in flight.
    DeliverTwice(usize),
    LoseRequest(usize),
    Answer(usize),
    LoseAnswer(usize),
    /// A candidate receives its next watch event.
    Observe(usize),
    /// A candidate's watch fails, and the API server sends a list.
    Relist(usize),
    /// A candidate receives the list.
    Listed(usize),
    /// A candidate's program completes its demotion.
    Demoted(usize),
    Crash(usize),
    Pause(usize),
    Resume(usize),
    Ahead(usize),
    Leave(usize),
    Empty,
    Delete,
    /// The write fails with a spurious conflict.
    Refuse(usize),
    /// etcd is restored to its initial state.
    Restore,
    /// All processes of a candidate's program have exited.
    Killed(usize),
    /// The program starts a new process during the kill.
    Missed(usize),
    /// The reader of a candidate's log stalls.
    Stall(usize),
    /// Time passes between a candidate's step and its sleep.
    Lag(usize),
    /// A candidate's program can no longer be promoted.
    Bar(usize),
}

impl World {
    /// Appends all enabled actions.
    pub(in super::super) fn actions(&self, actions: &mut Vec<Action>) {
        let left = &self.left;
        for index in 0..self.requests.len() {
            actions.push(Action::Deliver(index));
            if left.losses > 0 {
                actions.push(Action::LoseRequest(index));
            }
            if left.duplicates > 0 {
                actions.push(Action::DeliverTwice(index));
            }
            if left.refusals > 0 && matches!(self.requests[index].what, Asked::Write(_)) {
                actions.push(Action::Refuse(index));
            }
        }
        for index in 0..self.answers.len() {
            actions.push(Action::Answer(index));
            if left.losses > 0 {
                actions.push(Action::LoseAnswer(index));
            }
        }
        for (index, member) in self.members.iter().enumerate() {
            if member.gone {
                continue;
            }
            if member.killing.is_some() {
                actions.push(Action::Killed(index));
                if left.misses > 0 {
                    actions.push(Action::Missed(index));
                }
            }
            if member.paused.is_some() {
                actions.push(Action::Resume(index));
                continue;
            }
            let is_behind = member.seen + 1 < self.next_version;
            if member.listing.is_some() {
                actions.push(Action::Listed(index));
            } else if is_behind && !member.deaf {
                actions.push(Action::Observe(index));
            }
            if left.gaps > 0 && member.listing.is_none() {
                actions.push(Action::Relist(index));
            }
            if left.lags > 0 && !member.lags {
                actions.push(Action::Lag(index));
            }
            if left.bars > 0 && !member.barred {
                actions.push(Action::Bar(index));
            }
            if member.demoting.is_some() && member.killing.is_none() {
                actions.push(Action::Demoted(index));
            }
            if left.crashes > 0 {
                actions.push(Action::Crash(index));
            }
            if left.stalls > 0 {
                actions.push(Action::Stall(index));
            }
            if left.pauses > 0 {
                actions.push(Action::Pause(index));
            }
            if left.drifts > 0 {
                actions.push(Action::Ahead(index));
                if self.may_tick() {
                    actions.push(Action::TickBut(index));
                }
            }
            if left.leaves > 0 && member.leads.is_some() {
                actions.push(Action::Leave(index));
            }
        }
        if left.edits > 0 && self.newest().is_some() {
            actions.push(Action::Empty);
        }
        if left.deletions > 0 && self.newest().is_some() {
            actions.push(Action::Delete);
        }
        if left.restores > 0 && self.is_quiet() {
            actions.push(Action::Restore);
        }
        if self.may_tick() {
            actions.push(Action::Tick);
        }
    }

    /// Returns whether no message is in flight and all members are up to date, as after the outage that precedes a
    /// restore.
    fn is_quiet(&self) -> bool {
        let newest = self.next_version - 1;
        let mut there = self.members.iter().filter(|member| !member.gone);
        self.requests.is_empty()
            && self.answers.is_empty()
            && there.all(|member| {
                member.seen == newest && member.paused.is_none() && member.listing.is_none()
            })
    }

    /// Returns whether time can advance. Messages that have reached the maximum delay must be delivered first.
    fn may_tick(&self) -> bool {
        let late = |since: u32| self.time - since >= self.bounds.delay;
        let unseen = |member: &Member| {
            if let Some((_, since)) = member.listing {
                return member.paused.is_none() && !member.gone && late(since);
            }
            let next = self
                .history
                .iter()
                .find(|version| version.number > member.seen);
            let hears = !member.gone && member.paused.is_none() && !member.deaf;
            hears && next.is_some_and(|version| late(version.at))
        };
        !self.requests.iter().any(|request| late(request.sent))
            && !self
                .answers
                .iter()
                .any(|answer| late(answer.sent) && self.members[answer.to.0].paused.is_none())
            && !self.members.iter().any(unseen)
            // A kill is repeated immediately.
            && self.members.iter().all(|member| member.killing.is_none())
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each action")]
    pub(in super::super) fn apply(&mut self, action: Action) {
        match action {
            Action::Tick => self.tick(None),
            Action::TickBut(index) => {
                self.left.drifts -= 1;
                self.disturbed();
                self.tick(Some(index));
            }
            Action::Deliver(index) => {
                let request = self.requests.remove(index);
                self.deliver(&request);
            }
            Action::DeliverTwice(index) => {
                self.left.duplicates -= 1;
                self.disturbed();
                let request = self.requests[index].clone();
                self.deliver(&request);
            }
            Action::LoseRequest(index) => {
                self.left.losses -= 1;
                self.disturbed();
                self.requests.remove(index);
            }
            Action::Answer(index) => {
                let answer = self.answers.remove(index);
                self.answered(answer.to, answer.what);
            }
            Action::LoseAnswer(index) => {
                self.left.losses -= 1;
                self.disturbed();
                self.answers.remove(index);
            }
            Action::Observe(index) => {
                self.members[index].seen += 1;
                self.see(index, Sighting::Changed);
            }
            Action::Relist(index) => {
                self.left.gaps -= 1;
                self.members[index].listing = Some((self.next_version - 1, self.time));
            }
            Action::Listed(index) => {
                let member = &mut self.members[index];
                if let Some((version, _)) = member.listing.take() {
                    (member.seen, member.deaf) = (version, false);
                    self.see(index, Sighting::Listed);
                }
            }
            Action::Demoted(index) => {
                self.disturbed();
                self.demoted(index);
            }
            Action::Crash(index) => self.crash(index),
            Action::Pause(index) => {
                self.left.pauses -= 1;
                self.disturbed();
                self.members[index].paused = Some(false);
            }
            Action::Resume(index) => {
                self.disturbed();
                self.members[index].paused = None;
                self.members[index].stuck = false;
                self.wake(index);
            }
            Action::Ahead(index) => {
                self.left.drifts -= 1;
                self.disturbed();
                self.members[index].offset += 1;
                self.wake(index);
            }
            Action::Leave(index) => {
                self.left.leaves -= 1;
                self.disturbed();
                self.members[index].candidate.leaving = Some(Leaving::Stopping);
                let candidate = self.members[index].candidate.clone();
                self.feed(index, Input::Candidate(candidate));
            }
            Action::Empty => {
                self.left.edits -= 1;
                self.disturbed();
                let emptied = self.newest().map(|record| Record {
                    holder: String::new(),
                    released: None,
                    ..record.clone()
                });
                self.put(emptied);
            }
            Action::Delete => {
                self.left.deletions -= 1;
                self.disturbed();
                self.put(None);
            }
            Action::Refuse(index) => {
                self.left.refusals -= 1;
                self.disturbed();
                let request = self.requests.remove(index);
                self.refuse(&request);
            }
            Action::Restore => {
                self.left.restores -= 1;
                self.disturbed();
                self.restore();
            }
            Action::Killed(index) => {
                self.members[index].killing = None;
                self.demoted(index);
            }
            Action::Missed(index) => {
                self.left.misses -= 1;
                self.disturbed();
                if self.bounds.flaw == Some(Flaw::KillsOnce) {
                    let member = &mut self.members[index];
                    (member.killing, member.survives) = (None, true);
                    self.demoted(index);
                }
            }
            Action::Stall(index) => {
                self.left.stalls -= 1;
                self.disturbed();
                if self.bounds.flaw == Some(Flaw::BlocksInWrites) {
                    let member = &mut self.members[index];
                    (member.paused, member.stuck) = (Some(false), true);
                }
            }
            Action::Lag(index) => {
                self.left.lags -= 1;
                self.disturbed();
                self.members[index].lags = true;
            }
            Action::Bar(index) => {
                self.left.bars -= 1;
                self.disturbed();
                self.members[index].barred = true;
            }
        }
        self.forget();
        self.check();
    }

    pub(super) fn disturbed(&mut self) {
        self.calm_since = self.time;
    }

    fn tick(&mut self, but: Option<usize>) {
        self.time += 1;
        if let Some(index) = but {
            self.members[index].offset -= 1;
        }
        for index in 0..self.members.len() {
            let member = &mut self.members[index];
            if member.gone {
                continue;
            }
            match member.paused {
                Some(_) if member.stuck => continue,
                Some(false) => {
                    member.paused = Some(true);
                    continue;
                }
                // A pause lasts at most one tick.
                Some(true) => {
                    member.paused = None;
                    self.disturbed();
                }
                None => {}
            }
            if std::mem::take(&mut self.members[index].lags) {
                self.fall_asleep(index);
            }
            self.wake(index);
            self.give_up(index);
        }
    }
}
