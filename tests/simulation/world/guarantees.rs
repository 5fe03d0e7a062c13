//! Checks the guarantees. kubesup's state can be the subject of a check, but never decides whether a check applies.

use std::time::Duration;

use kubesup_rollout::{RolloutPhase, RolloutState, Verdict};

use super::pod::{Pod, ProbeTarget};
use super::program::Content;
use super::{Change, Edit, Reload, World};
use crate::secs;

/// The time after the last change within which the group must come to rest. Without the canary, three attempts of an
/// edit can take 45 minutes.
const HORIZON: Duration = secs(3600);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guarantee {
    /// At most `rollout-max-unavailable` working programs are disrupted at the same time.
    Budget,
    /// A planned restart leaves enough members available, unless it has waited for `rollout-timeout`.
    Floor,
    /// Each attempt of a bad edit reaches one working program.
    OneCanary,
    /// No working member applies an edit during the workload's update.
    NoEditDuringUpdate,
    /// An edit never becomes stable if the running programs do not work with it, or if it harms the leader.
    StableWorks,
    /// A container that has long run the group's revision never loads a forged revision.
    NoForgery,
    /// The target never returns to an earlier edit.
    EditOrder,
    /// A rejected edit never reaches a program, except with the `check` setting in a container where nothing has worked.
    RejectedStaysOut,
    /// A Pod never returns to an older Secret.
    NoSecretRollback,
    /// Without the canary, a Pod never rolls back past a revision that has long worked.
    NoDeepRollback,
    /// Without the canary, a bad edit disrupts a working program at most four times. A program that refuses the reload
    /// keeps working, and gets further attempts, at least ten minutes apart.
    BoundedRetries,
    /// At most one program is promoted.
    OneLeader,
    /// Only a promoted program gets the `leader` label, and it keeps the label until its demotion begins.
    RoleLabel,
    /// A healthy leader that hangs is demoted or killed in time, if another member can lead.
    ReplacesHungLeader,
    /// After the last change, the group gets an intact leader in time, if a member can lead.
    GetsLeader,
    /// An empty member does not acquire the Lease while a member with data can lead.
    KeepsData,
    /// Edits and renewed Secrets do not cost a healthy group its majority.
    KeepsQuorum,
    /// A program that reloads gets the endpoints of its binds in time.
    CurrentEndpoints,
    /// Time passes.
    NoBusyLoop,
    /// The gate succeeds only if every available Pod has loaded the latest edit and Secret, and a
    /// leader is promoted if the group needs one. A reload hook that hides a failed reload is not covered.
    TrueSuccess,
    /// In the end, a new Pod starts although the latest edit prevents startup, and reports that in an Event.
    NewPodStarts,
    /// If `/readyz` is its probe, that Pod becomes ready only with an edit that a running program has too. A holder of
    /// the token can choose any content for a new Pod, so a forged edit is not covered.
    KeepsAccessRules,
    /// In the end, all Pods work if the latest edit is good.
    Recovers,
    /// In the end, Pods that worked before a bad edit work again.
    RollsBack,
    /// In the end, all Pods serve the latest edit if it is good, and the gate reports no false failure.
    ServesGoodEdit,
    /// In the end, working programs have the latest Secret and members, even if an edit is rejected or has failed.
    UpToDate,
    /// In the end, the gate of a working group reports an outcome.
    Converges,
    /// In the end, a working group sends no requests.
    Idle,
    /// In the end, the leader does not change.
    StableLeader,
}

/// An action that can disturb a running program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disruption {
    Reload,
    Restart,
}

impl World {
    pub fn violation(&self) -> Option<Guarantee> {
        self.history.violation
    }

    pub(super) fn require(&mut self, guarantee: Guarantee, pod: Option<usize>, holds: bool) {
        if holds || self.violation().is_some() {
            return;
        }
        if let Some(excuse) = self.excuse(guarantee, pod) {
            self.log.line(
                self.now,
                format_args!("EXCUSED {guarantee:?} on Pod {pod:?}: {excuse:?}"),
            );
            self.history.excuses.insert(excuse);
        } else {
            self.log.line(
                self.now,
                format_args!("VIOLATION {guarantee:?} on Pod {pod:?}"),
            );
            self.history.violation = Some(guarantee);
        }
    }

    /// Checks that kubesup may write the edit to disk.
    pub(super) fn check_files(&mut self, index: usize, edit: Edit) {
        let pod = &self.pods[index];
        if pod.files() == Some(edit) {
            return;
        }
        self.log
            .record(self.now, index, format_args!("gets the files of {edit:?}"));
        self.log.selections.push((index, edit));
        let is_latest = edit == self.edits[pod.template.name];
        let is_new = is_latest && !pod.history.files.contains(&edit);
        let is_working = pod.is_available() && self.works(pod);
        let started_at = pod.container.as_ref().unwrap().started_at;
        let is_veteran =
            started_at < self.history.settled_at && pod.history.files.contains(&Edit::Old);
        if self.is_updating() {
            self.pods[index].history.edit_in_update = Some(edit);
        }
        self.track_first_target(index, edit);
        let history = &mut self.pods[index].history;
        if is_working && is_latest {
            history.witnessed = Some(edit);
        }
        history.files.push(edit);
        history.written_at = self.now;
        self.require(
            Guarantee::NoForgery,
            Some(index),
            edit != Edit::Forged || !is_veteran,
        );
        if self.setup.has_canary && is_working && is_new {
            self.require(
                Guarantee::NoEditDuringUpdate,
                Some(index),
                !self.is_updating(),
            );
        }
    }

    pub(super) fn check_start(&mut self, index: usize, content: Content) {
        self.check_load(index, content);
        let history = &mut self.pods[index].history;
        history.announced = Some(content);
    }

    /// Checks that the program may load the content.
    pub(super) fn check_load(&mut self, index: usize, Content { edit, secret, .. }: Content) {
        let pod = &self.pods[index];
        let container = pod.container.as_ref().unwrap();
        let has_only_exited =
            (pod.history.recovered_at..pod.history.crashed_at).contains(&container.started_at);
        let is_unchecked =
            self.setup.has_check_setting() && (container.has_first_edit || has_only_exited);
        let history = &mut self.pods[index].history;
        let is_recent = history.proven.is_none_or(|it| it == edit)
            || history.offered.iter().any(|it| it.1 == edit);
        let previous_secret = std::mem::replace(&mut history.secret, secret);
        self.require(
            Guarantee::RejectedStaysOut,
            Some(index),
            !self.is_rejected(edit) || is_unchecked,
        );
        self.require(
            Guarantee::NoSecretRollback,
            Some(index),
            previous_secret <= secret,
        );
        self.require(
            Guarantee::NoDeepRollback,
            Some(index),
            is_recent || self.setup.has_canary,
        );
    }

    /// Checks that the program may be reloaded or restarted.
    pub(super) fn check_disruption(&mut self, index: usize, disruption: Disruption) {
        let content = self.container(index).disk.unwrap();
        let (edit, previous) = (
            content.edit,
            self.pods[index].history.announced.replace(content),
        );
        // A repeated reload applies nothing new.
        if disruption == Disruption::Reload && previous == Some(content) {
            return;
        }
        // Like that of a bind, the reload of new peers needs no slot.
        let members = content.members;
        let has_only_new_peers = previous.is_some_and(|it| Content { members, ..it } == content);
        if disruption == Disruption::Reload && self.setup.lists_peers && has_only_new_peers {
            return;
        }
        if disruption == Disruption::Restart {
            self.pods[index].history.restarts_early =
                !self.has_worked(&self.pods[index], self.view_delay());
        }
        // A change of leadership cannot wait for a slot.
        let role = content.role;
        let is_changing_role =
            previous.is_some_and(|it| it.role != role && Content { role, ..it } == content);
        self.pods[index].history.is_changing_role = is_changing_role;
        if is_changing_role {
            return;
        }
        let is_edit = previous.is_none_or(|it| it.edit != edit);
        self.track_disruption(index, previous.unwrap_or(content));
        let pod = &self.pods[index];
        if !pod.is_available() || !self.works(pod) || pod.loaded() == Some(Edit::Unready) {
            return;
        }
        if disruption == Disruption::Restart {
            self.log.restarts.push(index);
        }
        let is_return =
            edit != self.edits[pod.template.name] || pod.history.targets.contains(&edit);
        let is_harmful = is_edit && edit.is_bad() && !self.is_ignored(edit);
        if !self.setup.has_canary {
            if is_harmful && self.has_worked(pod, self.setup.long()) {
                self.check_retry(index, edit, disruption);
            }
            return;
        }
        // A Pod on which an edit has failed returns without a slot.
        if is_return && is_edit && pod.history.has_suffered {
            return;
        }
        if is_harmful {
            if self.is_fresh(pod, self.now) {
                self.history.early.insert(edit);
            }
            let left = self.history.canaries.entry(edit).or_default();
            let holds = *left > 0;
            *left -= i32::from(holds);
            if holds {
                self.history.tried_at.insert(edit, self.now);
            }
            self.require(Guarantee::OneCanary, Some(index), holds);
        }
        let history = &mut self.pods[index].history;
        (history.disrupted_at, history.disrupted_until) = (self.now, Duration::MAX);
        history.secret_before = history.settled_secret.unwrap_or(history.secret);
        history.has_suffered &= !is_edit;
        let budget = self.setup.budget.of(self.history.most_replicas);
        let disrupted = self
            .active()
            .filter(|(_, pod)| self.is_disrupted(pod))
            .count();
        self.require(Guarantee::Budget, Some(index), disrupted <= budget);
        if disruption == Disruption::Restart {
            let is_serving = |(_, pod): &(_, &Pod)| {
                // A restart for a role has no slot, so the others learn of it from the probe, as they do of an exit.
                pod.is_available()
                    && (pod.history.is_changing_role
                        || !pod.program().is_some_and(|it| it.is_leaving))
            };
            let serving = self.active().filter(is_serving).count();
            self.require(
                Guarantee::Floor,
                Some(index),
                serving + budget > self.spec.replicas,
            );
        }
    }

    /// Checks another attempt of a bad edit on a working Pod without the canary.
    fn check_retry(&mut self, index: usize, edit: Edit, disruption: Disruption) {
        let (now, setbacks) = (self.now, &mut self.pods[index].history.setbacks);
        let is_refused = edit == Edit::Typo && disruption == Disruption::Reload;
        let has_paused = setbacks.last().is_some_and(|at| *at + secs(600) <= now);
        setbacks.push(now);
        let holds = setbacks.len() <= 4 || (is_refused && has_paused);
        self.require(Guarantee::BoundedRetries, Some(index), holds);
    }

    /// Returns whether the check of every Pod rejects the edit.
    pub(super) fn is_rejected(&self, edit: Edit) -> bool {
        edit == Edit::Rejected || (edit == Edit::RejectedAsLeader && self.setup.has_check_hook())
    }

    /// Returns whether the programs ignore the edit without reporting that. It then reaches them all, and harms none.
    pub fn is_ignored(&self, edit: Edit) -> bool {
        (edit == Edit::Typo || (edit == Edit::StartOnly && !self.setup.restarts_for_start_only()))
            && matches!(self.setup.reload, Reload::Signal | Reload::Blind)
    }

    /// Returns whether a running program works after it has received the edit, although the edit prevents startup.
    fn passes_reload(&self, edit: Edit) -> bool {
        self.is_ignored(edit) || (edit == Edit::ReloadOnly && self.setup.reload != Reload::Restart)
    }

    /// Adds a Pod to a working group whose latest edit prevents startup.
    pub fn check_new_pod(&mut self) {
        let (replicas, targets) = (self.spec.replicas, &self.history.targets);
        let is_whole = !self.is_updating() && replicas > 0 && self.working().count() == replicas;
        let is_covered = targets
            .iter()
            .all(|it| self.is_good(*it) || it.prevents_start());
        if !(self.setup.has_canary && self.latest().prevents_start() && is_whole && is_covered) {
            return;
        }
        let index = self.pods.len();
        let running: Vec<_> = self.working().map(Pod::loaded).collect();
        self.log.events.clear();
        self.change(Change::Scale(u8::try_from(replicas + 1).unwrap()));
        let has_started = |world: &World| {
            let works = world
                .pods
                .get(index)
                .is_some_and(|it| it.is_available() && world.has_worked(it, secs(1)));
            works
                && world
                    .log
                    .reasons()
                    .iter()
                    .any(|it| ["RolloutFallback", "RolloutStoredCopy"].contains(it))
        };
        self.advance(self.setup.timeout, has_started);
        self.require(Guarantee::NewPodStarts, Some(index), has_started(self));
        if has_started(self) && self.setup.probe_target == ProbeTarget::Kubesup {
            let loaded = self.pods[index].loaded();
            let is_like_peer = running.contains(&loaded) || loaded == Some(Edit::Forged);
            self.require(Guarantee::KeepsAccessRules, Some(index), is_like_peer);
        }
    }

    pub(super) fn check_write(&mut self, previous: &RolloutState) {
        let state = self.state.clone();
        let (Some(group), Some(previous)) = (&state.group, &previous.group) else {
            return;
        };
        if previous.config_maps != group.config_maps {
            return;
        }
        if previous.target != group.target
            && !self
                .history
                .has(Duration::ZERO, |it| matches!(it, Change::Rename(_)))
        {
            let position = self
                .history
                .pending
                .iter()
                .position(|it| *it == Edit::of(group.target));
            self.require(Guarantee::EditOrder, None, position.is_some());
            self.history.pending.drain(..position.unwrap_or(0));
        }
        if previous.stable != group.stable {
            let edit = Edit::of(group.stable);
            let prevents_leader = self.setup.has_leader && edit.harms_only_leader();
            let works = !edit.is_bad() && !edit.prevents_start() && !prevents_leader;
            self.require(
                Guarantee::StableWorks,
                None,
                works || self.passes_reload(edit),
            );
        }
    }

    /// Returns whether a new Pod works with the edit indefinitely.
    pub(super) fn is_good(&self, edit: Edit) -> bool {
        self.spec.template.image.accepts(edit)
            && edit < Edit::SlowlyHarmful
            && !self.bad_secrets[self.secret()]
            && !self.obsolete.contains(&edit)
            && !self.overloaded.contains(&edit)
    }

    /// Returns whether a running program can load the edit, and then works indefinitely.
    pub(super) fn is_applicable(&self, edit: Edit) -> bool {
        let needs_start = edit == Edit::StartOnly && !self.setup.restarts_for_start_only();
        self.is_good(edit) && !needs_start
    }

    /// Returns whether a rollback to the edit repairs a Pod. After an exit, that needs no reload.
    pub(super) fn can_return_to(&self, edit: Edit) -> bool {
        self.is_applicable(edit)
            || (self.is_good(edit)
                && self.setup.has_canary
                && matches!(self.latest(), Edit::Typo | Edit::ReloadOnly))
    }

    pub(super) fn is_idle(&self) -> bool {
        self.history.requested_at + self.setup.timeout + self.setup.window < self.now
    }

    /// Returns the guarantees that would be violated if the schedule ended now.
    fn unmet(&self) -> Vec<(Guarantee, Option<usize>)> {
        let (latest, has_canary, gate) = (self.latest(), self.setup.has_canary, self.gate());
        let is_well = |pod: &Pod| {
            self.has_worked(pod, self.setup.long())
                && !pod.loaded().is_some_and(Edit::harms_only_leader)
        };
        let is_whole = !self.is_updating() && self.active().all(|it| is_well(it.1));
        let current = || {
            self.active()
                .filter(|(_, pod)| !pod.is_faulty() && pod.template == self.spec.template)
        };
        let has_good_past =
            |pod: &Pod| pod.history.targets.iter().any(|it| self.can_return_to(*it));
        let mut unmet = Vec::new();
        if gate == RolloutPhase::Complete {
            let pods = self.unfinished().into_iter();
            unmet.extend(pods.map(|index| (Guarantee::TrueSuccess, Some(index))));
        }
        unmet.extend(
            self.is_leader_changing()
                .then_some((Guarantee::StableLeader, None)),
        );
        unmet.extend(self.lacks_leader().then_some((Guarantee::GetsLeader, None)));
        if self.is_beyond_repair() {
            return unmet;
        }
        for (index, pod) in current() {
            let mut require =
                |guarantee, holds: bool| unmet.extend((!holds).then_some((guarantee, Some(index))));
            if self.is_applicable(latest) {
                require(Guarantee::Recovers, is_well(pod));
                let is_leaderless =
                    matches!(self.verdict(), Verdict::NoLeader(_)) && self.leader().is_none();
                let is_served =
                    pod.loaded() == Some(latest) && (gate != RolloutPhase::Failed || is_leaderless);
                require(Guarantee::ServesGoodEdit, is_served || !is_well(pod));
            } else if has_good_past(pod) || has_canary && current().any(|it| has_good_past(it.1)) {
                require(Guarantee::RollsBack, is_well(pod));
            }
            if is_well(pod) && !self.bad_secrets[self.secret()] {
                let content = pod.program().unwrap().content;
                let alive = self.endpoints().filter(|it| !it.2).count();
                let has_members = content
                    .members
                    .is_none_or(|it| (alive..=self.endpoints().count()).contains(&it));
                require(
                    Guarantee::UpToDate,
                    content.secret == self.secret() && has_members,
                );
            }
        }
        if has_canary && is_whole && self.spec.replicas > 0 {
            unmet.extend(
                (gate == RolloutPhase::Progressing).then_some((Guarantee::Converges, None)),
            );
            unmet.extend((!self.is_idle()).then_some((Guarantee::Idle, None)));
        }
        unmet
    }

    /// Returns whether more time after the last change is unlikely to change the result.
    fn may_end(&self, elapsed: Duration) -> bool {
        // Without the canary, a Pod that has rolled back tries the edit again after a long pause.
        let may_retry = elapsed < HORIZON / 2
            && self
                .active()
                .any(|(_, pod)| !pod.history.setbacks.is_empty());
        let is_excused = |(guarantee, pod)| {
            elapsed > self.setup.timeout * 8 && self.excuse(guarantee, pod).is_some()
        };
        elapsed > HORIZON || (!may_retry && self.unmet().into_iter().all(is_excused))
    }

    /// Runs until the group is at rest or must be, and checks the guarantees that apply in the end.
    pub fn finish(&mut self) {
        self.advance(secs(24 * 3600), |it| it.scheduled.is_empty());
        let changed_at = self.history.changed_at();
        let earliest = changed_at + self.setup.timeout + self.setup.long();
        self.advance(earliest.saturating_sub(self.now), |_| false);
        while self.violation().is_none() && !self.may_end(self.now.saturating_sub(changed_at)) {
            self.advance(self.setup.window, |_| false);
        }
        for (guarantee, pod) in self.unmet() {
            self.require(guarantee, pod, false);
        }
    }
}
