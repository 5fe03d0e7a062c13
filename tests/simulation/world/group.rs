//! Models programs that depend on a leader or a quorum, and checks the guarantees for them.

use std::time::Duration;

use super::pod::{Pod, Status};
use super::program::Role;
use super::{Change, Edit, Guarantee, Reload, World};
use crate::secs;

/// The time within which a leader that stops working must be replaced.
pub const FAILOVER: Duration = secs(45);

/// How long a leader that has never worked can keep the Lease, because it may be loading its data.
const FIRST_TIMEOUT: Duration = secs(120);

/// The same limit after all members have failed together, which makes each of them step down more slowly.
const LATER_TIMEOUT: Duration = secs(930);

/// The time within which the health check and the suitability hook report a change.
const HOOK_DELAY: Duration = secs(15);

/// The other programs that a program needs to be healthy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Needs {
    Nothing,
    /// A follower must follow an intact leader, like a database replica.
    Leader,
    /// A majority of the desired replicas must be intact, as in etcd.
    Majority,
    /// No program may be in a planned restart.
    NoRestart,
}

impl Pod {
    /// Returns the term in which the program is promoted. A program that hangs can resume at any time, so it counts.
    pub fn leader_term(&self) -> Option<u64> {
        match self.program()?.content.role {
            Role::Leader(term) => Some(term),
            Role::Follower(_) | Role::None => None,
        }
    }
}

impl World {
    /// Returns the Pod whose program is promoted and intact.
    pub fn leader(&self) -> Option<usize> {
        let mut pods = self.pods.iter();
        pods.position(|pod| pod.leader_term().is_some() && self.is_intact(pod))
    }

    /// Returns the term of the intact leader, if the program is that leader or follows it.
    fn replicated_term(&self, pod: &Pod) -> Option<u64> {
        let term = self.pods[self.leader()?].leader_term()?;
        let role = pod.program()?.content.role;
        [Role::Leader(term), Role::Follower(term)]
            .contains(&role)
            .then_some(term)
    }

    fn has_majority(&self) -> bool {
        self.pods.iter().filter(|pod| self.is_intact(pod)).count() > self.spec.replicas / 2
    }

    pub(super) fn has_needed_peers(&self, pod: &Pod) -> bool {
        match self.setup.needs {
            Needs::Nothing => true,
            Needs::Leader => self.replicated_term(pod).is_some(),
            Needs::Majority => self.has_majority(),
            Needs::NoRestart => !self
                .active()
                .any(|(_, it)| self.is_disrupted(it) && it.loaded().is_none()),
        }
    }

    /// Returns whether no edit can make a program healthy, because the majority or every Pod with data is faulty.
    pub(super) fn is_beyond_repair(&self) -> bool {
        // A Pod of a previous template gets no edit.
        let mut usable = self.active().filter(|(_, pod)| {
            self.is_intact(pod) || (!pod.is_faulty() && pod.template == self.spec.template)
        });
        match self.setup.needs {
            Needs::Majority => usable.count() <= self.spec.replicas / 2,
            Needs::Leader => usable.all(|(_, pod)| self.lacks_data(pod)),
            Needs::Nothing | Needs::NoRestart => false,
        }
    }

    /// Returns whether the Pod is empty while another member has data, which its promotion would destroy.
    fn lacks_data(&self, pod: &Pod) -> bool {
        pod.position == 0 && self.active().any(|(_, it)| it.position > 0)
    }

    /// Returns the Pods that have been able to lead for this long.
    fn candidates(&self, time: Duration) -> impl Iterator<Item = &Pod> {
        let pods = self.pods.iter();
        pods.filter(move |pod| {
            pod.history
                .eligible_since
                .is_some_and(|at| at + time <= self.now)
        })
    }

    /// Replicates the data, and checks the guarantees that hold at all times.
    pub(super) fn track_group(&mut self) {
        if self.setup.needs == Needs::Majority {
            self.check_quorum();
        }
        if !self.setup.has_leader {
            return;
        }
        for index in 0..self.pods.len() {
            let pod = &self.pods[index];
            let (is_intact, term) = (self.is_intact(pod), self.replicated_term(pod));
            let is_eligible = is_intact
                && pod.status == Status::Active
                && pod.program().is_some_and(|it| !it.is_leaving)
                && self.reaches_lease(index)
                && !pod.loaded().is_some_and(Edit::harms_only_leader)
                && !self.lacks_data(pod);
            let pod = &mut self.pods[index];
            if is_intact
                && self.setup.has_package
                && let Some(term) = term
            {
                pod.position = term;
            }
            pod.history.eligible_since =
                is_eligible.then(|| pod.history.eligible_since.unwrap_or(self.now));
            self.check_role_label(index);
        }
        self.check_leader();
    }

    fn check_quorum(&mut self) {
        let (replicas, history) = (self.spec.replicas, &self.history);
        let has_spare = self.setup.budget.of(replicas) * 2 < replicas;
        let is_covered = |change| match change {
            // This edit passes the canary.
            Change::Edit(Edit::SlowlyHarmful) => false,
            // Without the canary, every member applies a bad edit.
            Change::Edit(edit) => self.setup.has_canary || self.is_applicable(edit),
            Change::Secret | Change::Retry => true,
            _ => false,
        };
        let was_healthy =
            !history.settled_at.is_zero() && !history.has(history.settled_at, |it| !is_covered(it));
        if has_spare && was_healthy {
            self.require(Guarantee::KeepsQuorum, None, self.has_majority());
        }
    }

    fn check_leader(&mut self) {
        let promoted = || self.pods.iter().filter(|it| it.leader_term().is_some());
        let is_single = promoted().count() <= 1;
        let is_hung = promoted()
            .filter_map(Pod::program)
            .filter(|it| it.passed_as == it.content.role)
            .filter_map(|it| it.hung_since)
            .any(|at| at + FAILOVER < self.now);
        self.require(Guarantee::OneLeader, None, is_single);
        if self.candidates(FAILOVER).next().is_some() {
            self.require(Guarantee::ReplacesHungLeader, None, !is_hung);
        }
        if self.leader().is_some() {
            (self.history.led_at, self.history.most_failing) = (self.now, 0);
        }
        // Each member that does not work can win one election, because it looks like a follower without a leader.
        // A program that rejects its files cannot be promoted either.
        let failing = self
            .active()
            .filter(|(_, it)| !self.is_intact(it) || it.loaded() != it.files())
            .count();
        self.history.most_failing = self.history.most_failing.max(failing);
        let timeout = if self.history.has_lacked_candidates {
            LATER_TIMEOUT
        } else {
            FIRST_TIMEOUT
        };
        let limit = FAILOVER + timeout * u32::try_from(self.history.most_failing).unwrap();
        if self.candidates(limit).next().is_some() {
            let since = self.history.led_at.max(self.history.changed_at());
            self.require(Guarantee::GetsLeader, None, self.now <= since + limit);
        }
    }

    fn check_role_label(&mut self, index: usize) {
        let pod = &mut self.pods[index];
        let Some(container) = &pod.container else {
            return;
        };
        let has_label = container.service.role() == Some(kubesup_election::Role::Leader);
        let term = pod.leader_term();
        let has_leader_files = matches!(container.disk.map(|it| it.role), Some(Role::Leader(_)));
        let holds = if has_label {
            pod.history.labeled_term = term;
            // kubesup cannot confirm that a signal has promoted the program.
            let is_signaled = self.setup.reload == Reload::Signal;
            let awaits_files = container.program.is_none() && !container.work.is_empty();
            term.is_some() || (has_leader_files && (is_signaled || awaits_files))
        } else {
            // A demotion begins with its render.
            let stays = has_leader_files
                && container.work.is_empty()
                && pod.history.eligible_since.is_some();
            if !stays {
                pod.history.labeled_term = None;
            }
            pod.history.labeled_term.is_none()
        };
        self.require(Guarantee::RoleLabel, Some(index), holds);
    }

    /// Checks that the member may acquire the Lease.
    pub(super) fn check_election(&mut self, index: usize) {
        self.history.elected_at = self.now;
        let lacks_candidates = self.candidates(HOOK_DELAY).next().is_none();
        self.history.has_lacked_candidates |= lacks_candidates;
        let has_data = self
            .candidates(HOOK_DELAY)
            .any(|it| it.history.reported_position > 0);
        if has_data {
            self.require(
                Guarantee::KeepsData,
                Some(index),
                self.pods[index].position > 0,
            );
        }
    }

    /// Returns whether the group has no intact leader, although a member can lead.
    pub(super) fn lacks_leader(&self) -> bool {
        self.leader().is_none() && self.candidates(FAILOVER).next().is_some()
    }

    /// Returns whether the leader has changed recently, although no program has failed or received another edit.
    pub(super) fn is_leader_changing(&self) -> bool {
        let is_recent = |at: Duration, count| self.now < at + FAILOVER * count;
        let has_cause = self.active().any(|(_, pod)| {
            is_recent(pod.history.written_at.max(pod.history.crashed_at), 4)
                || pod.files() == Some(Edit::HangsLeader)
        });
        let has_steady_member = self.candidates(FAILOVER * 2).next().is_some();
        self.setup.has_leader
            && is_recent(self.history.elected_at, 2)
            && (has_steady_member || !has_cause)
    }
}
