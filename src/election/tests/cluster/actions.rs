//! Defines the actions of the simulated cluster and their effects.

use super::{Member, RequestBody, SimCluster};
use crate::tests::Flaw;
use crate::{Input, Leaving, ObservedBy, Record};

/// A step of the simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(in super::super) enum Action {
    /// All clocks advance by a tick.
    Tick,
    /// All clocks except this member's advance by a tick.
    TickExcept(usize),
    /// The request reaches the API server, which sends a response.
    Deliver(usize),
    /// The request is delivered and also stays in flight.
    DeliverTwice(usize),
    LoseRequest(usize),
    Respond(usize),
    LoseResponse(usize),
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
    Clear,
    Delete,
    /// The write fails with a spurious conflict.
    Conflict(usize),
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
    BlockPromotion(usize),
    /// The leader's program hangs for good.
    Hang(usize),
    /// The leader begins to stop its program for a restart.
    PlannedStop(usize),
}

impl SimCluster {
    /// Appends all enabled actions.
    pub(in super::super) fn actions(&self, actions: &mut Vec<Action>) {
        let remaining = &self.remaining_faults;
        for (index, request) in self.requests.iter().enumerate() {
            actions.push(Action::Deliver(index));
            if remaining.losses > 0 {
                actions.push(Action::LoseRequest(index));
            }
            if remaining.duplicates > 0 {
                actions.push(Action::DeliverTwice(index));
            }
            if remaining.conflicts > 0 && matches!(request.body, RequestBody::Write(_)) {
                actions.push(Action::Conflict(index));
            }
        }
        for index in 0..self.responses.len() {
            actions.push(Action::Respond(index));
            if remaining.losses > 0 {
                actions.push(Action::LoseResponse(index));
            }
        }
        for (index, member) in self.members.iter().enumerate() {
            if member.gone {
                continue;
            }
            if member.killing.is_some() {
                actions.push(Action::Killed(index));
                if remaining.misses > 0 {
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
            } else if is_behind && !member.watch_stalled {
                actions.push(Action::Observe(index));
            }
            if remaining.gaps > 0 && member.listing.is_none() {
                actions.push(Action::Relist(index));
            }
            if remaining.lags > 0 && !member.lags {
                actions.push(Action::Lag(index));
            }
            if remaining.stuck_promotions > 0 && !member.promotion_blocked {
                actions.push(Action::BlockPromotion(index));
            }
            if member.demoting.is_some() && member.killing.is_none() {
                actions.push(Action::Demoted(index));
            }
            if remaining.crashes > 0 {
                actions.push(Action::Crash(index));
            }
            if remaining.stalls > 0 {
                actions.push(Action::Stall(index));
            }
            if remaining.pauses > 0 {
                actions.push(Action::Pause(index));
            }
            if remaining.drifts > 0 {
                actions.push(Action::Ahead(index));
                if self.may_tick() {
                    actions.push(Action::TickExcept(index));
                }
            }
            if remaining.hangs > 0 && member.leads.is_some() {
                actions.push(Action::Hang(index));
            }
            if remaining.planned_stops > 0 && member.leads.is_some() {
                actions.push(Action::PlannedStop(index));
            }
            if remaining.leaves > 0 && member.leads.is_some() {
                actions.push(Action::Leave(index));
            }
        }
        if remaining.edits > 0 && self.latest().is_some() {
            actions.push(Action::Clear);
        }
        if remaining.deletions > 0 && self.latest().is_some() {
            actions.push(Action::Delete);
        }
        if remaining.restores > 0 && self.is_quiet() {
            actions.push(Action::Restore);
        }
        if self.may_tick() {
            actions.push(Action::Tick);
        }
    }

    /// Returns whether no message is in flight and all members are up to date, as after the outage that precedes a
    /// restore.
    fn is_quiet(&self) -> bool {
        let latest = self.next_version - 1;
        let mut active = self.members.iter().filter(|member| !member.gone);
        self.requests.is_empty()
            && self.responses.is_empty()
            && active.all(|member| {
                member.seen == latest && member.paused.is_none() && member.listing.is_none()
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
            let is_watching = !member.gone && member.paused.is_none() && !member.watch_stalled;
            is_watching && next.is_some_and(|version| late(version.at))
        };
        !self.requests.iter().any(|request| late(request.sent))
            && !self
                .responses
                .iter()
                .any(|response| late(response.sent) && self.members[response.to.0].paused.is_none())
            && !self.members.iter().any(unseen)
            // A kill is repeated immediately.
            && self.members.iter().all(|member| member.killing.is_none())
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each action")]
    pub(in super::super) fn apply(&mut self, action: Action) {
        match action {
            Action::Tick => self.tick(None),
            Action::TickExcept(index) => {
                self.remaining_faults.drifts -= 1;
                self.disturbed();
                self.tick(Some(index));
            }
            Action::Deliver(index) => {
                let request = self.requests.remove(index);
                self.deliver(&request);
            }
            Action::DeliverTwice(index) => {
                self.remaining_faults.duplicates -= 1;
                self.disturbed();
                let request = self.requests[index].clone();
                self.deliver(&request);
            }
            Action::LoseRequest(index) => {
                self.remaining_faults.losses -= 1;
                self.disturbed();
                self.requests.remove(index);
            }
            Action::Respond(index) => {
                let response = self.responses.remove(index);
                self.receive_response(response.to, response.body);
            }
            Action::LoseResponse(index) => {
                self.remaining_faults.losses -= 1;
                self.disturbed();
                self.responses.remove(index);
            }
            Action::Observe(index) => {
                self.members[index].seen += 1;
                self.observe(index, ObservedBy::Changed);
            }
            Action::Relist(index) => {
                self.remaining_faults.gaps -= 1;
                self.members[index].listing = Some((self.next_version - 1, self.time));
            }
            Action::Listed(index) => {
                let member = &mut self.members[index];
                if let Some((version, _)) = member.listing.take() {
                    (member.seen, member.watch_stalled) = (version, false);
                    self.observe(index, ObservedBy::Listed);
                }
            }
            Action::Demoted(index) => {
                self.disturbed();
                self.demoted(index);
            }
            Action::Crash(index) => self.crash(index),
            Action::Pause(index) => {
                self.remaining_faults.pauses -= 1;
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
                self.remaining_faults.drifts -= 1;
                self.disturbed();
                self.members[index].offset += 1;
                self.wake(index);
            }
            Action::Leave(index) => {
                self.remaining_faults.leaves -= 1;
                self.disturbed();
                self.members[index].candidate.leaving = Some(Leaving::Stopping);
                let candidate = self.members[index].candidate.clone();
                self.feed(index, Input::Candidate(candidate));
            }
            Action::Clear => {
                self.remaining_faults.edits -= 1;
                self.disturbed();
                let emptied = self.latest().map(|record| Record {
                    holder: String::new(),
                    released: None,
                    ..record.clone()
                });
                self.put(emptied);
            }
            Action::Delete => {
                self.remaining_faults.deletions -= 1;
                self.disturbed();
                self.put(None);
            }
            Action::Conflict(index) => {
                self.remaining_faults.conflicts -= 1;
                self.disturbed();
                let request = self.requests.remove(index);
                self.respond_with_conflict(&request);
            }
            Action::Restore => {
                self.remaining_faults.restores -= 1;
                self.disturbed();
                self.restore();
            }
            Action::Killed(index) => {
                self.members[index].killing = None;
                self.demoted(index);
            }
            Action::Missed(index) => {
                self.remaining_faults.misses -= 1;
                self.disturbed();
                if self.bounds.flaw == Some(Flaw::KillsOnce) {
                    let member = &mut self.members[index];
                    (member.killing, member.survives) = (None, true);
                    self.demoted(index);
                }
            }
            Action::Stall(index) => {
                self.remaining_faults.stalls -= 1;
                self.disturbed();
                if self.bounds.flaw == Some(Flaw::BlocksInWrites) {
                    let member = &mut self.members[index];
                    (member.paused, member.stuck) = (Some(false), true);
                }
            }
            Action::Lag(index) => {
                self.remaining_faults.lags -= 1;
                self.disturbed();
                self.members[index].lags = true;
            }
            Action::Hang(index) => self.hang(index),
            Action::PlannedStop(index) => self.begin_planned_stop(index),
            Action::BlockPromotion(index) => {
                self.remaining_faults.stuck_promotions -= 1;
                self.disturbed();
                self.members[index].promotion_blocked = true;
            }
        }
        self.prune_history();
        self.check();
    }

    pub(super) fn disturbed(&mut self) {
        self.last_disturbance = self.time;
    }

    fn tick(&mut self, except: Option<usize>) {
        self.time += 1;
        if let Some(index) = except {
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
                self.schedule_wakeup(index);
            }
            self.wake(index);
            self.expire_requests(index);
        }
    }
}
