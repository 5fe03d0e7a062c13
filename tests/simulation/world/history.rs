//! Records the schedule and what the programs experience. Nothing here comes from kubesup's state or status.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::pod::{Pod, Status};
use super::program::{Content, Template};
use super::{Access, Change, Edit, Excuse, Guarantee, Reload, SecretSource, Setup, World};
use crate::secs;

#[derive(Default)]
pub struct History {
    pub violation: Option<Guarantee>,
    pub excuses: BTreeSet<Excuse>,
    pub changes: Vec<(Duration, Change)>,
    /// When the content of the ConfigMap last changed.
    pub edited_at: Duration,
    /// The content before that, and when it was set.
    previous_edit: Option<(Edit, Duration)>,
    pub requested_at: Duration,
    /// When a member last acquired the Lease, and the last time at which the group had an intact leader.
    pub elected_at: Duration,
    pub led_at: Duration,
    /// The highest number of members that were unable to lead since then.
    pub most_failing: usize,
    /// Whether an election has taken place while no member was able to lead.
    pub has_lacked_candidates: bool,
    /// Each previous Pod template, and when it was replaced.
    pub templates: Vec<(Duration, Template)>,
    pub updating_since: Option<Duration>,
    /// The last time at which the number of available or desired Pods changed for another reason than a restart.
    pub resized_at: Duration,
    available: usize,
    pub most_replicas: usize,
    /// The edits since the one that the rollout last began.
    pub pending: Vec<Edit>,
    /// How many more working programs may receive each edit, if it is bad.
    pub canaries: BTreeMap<Edit, i32>,
    /// The edits that were on a Pod when it disappeared, or on a recently restarted container when it exited.
    pub lost: BTreeSet<Edit>,
    /// When each bad edit last reached a working program as its canary.
    pub tried_at: BTreeMap<Edit, Duration>,
    /// The bad edits that reached a Pod just as it began to work.
    pub early: BTreeSet<Edit>,
    /// The last time at which a program did not work with each edit on disk.
    pub failed_at: BTreeMap<Edit, Duration>,
    /// The last time at which the intact Pods had long worked with one edit, with access and without an override.
    pub recovered_at: Duration,
    /// The latest edit when the stable revision was forged, until another edit has become stable.
    pub forged_with: Option<Edit>,
    /// The last time at which the whole group had long worked with the latest edit.
    pub settled_at: Duration,
    /// The edit at that time, and each later edit that may have become a rollback target.
    pub targets: BTreeSet<Edit>,
}

impl History {
    pub fn new(setup: Setup) -> History {
        History {
            most_replicas: setup.replicas,
            pending: vec![Edit::Old],
            ..History::default()
        }
    }

    pub fn changed_at(&self) -> Duration {
        self.changes.last().map_or(Duration::ZERO, |it| it.0)
    }

    /// Returns whether such a change has happened since this time.
    pub fn has(&self, since: Duration, matches: impl Fn(Change) -> bool) -> bool {
        self.changes
            .iter()
            .any(|(at, change)| since <= *at && matches(*change))
    }
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct PodHistory {
    /// Since when the Pod has been available, with a working program.
    pub working_since: Option<Duration>,
    /// The edit on disk, and since when the program has worked with it.
    spell: Option<(Edit, Duration)>,
    /// The last edit with which the program has long worked.
    pub proven: Option<Edit>,
    /// The edits that the Pod has received since then, and when.
    pub offered: Vec<(Duration, Edit)>,
    /// The proven edit or the first edit that worked, and each later edit that has worked for a stability window.
    pub targets: BTreeSet<Edit>,
    /// The edits that the Pod has ever had on disk, in order.
    pub files: Vec<Edit>,
    /// The last of them that was written during a rolling update.
    pub edit_in_update: Option<Edit>,
    /// When the last of them was written.
    pub written_at: Duration,
    /// The files for which the program was last started or reloaded.
    pub announced: Option<Content>,
    /// Whether the program has failed, or has refused a reload, since it last worked with the announced edit.
    pub has_suffered: bool,
    /// The last edit that reached the files of a working program.
    pub witnessed: Option<Edit>,
    /// The last time at which the Pod began to work.
    pub recovered_at: Duration,
    /// The version of the Secret that the program last loaded.
    pub secret: usize,
    /// The last version that worked before the next one arrived, and that version before the last disruption.
    pub settled_secret: Option<usize>,
    pub secret_before: usize,
    /// The version of the mounted Secret when the member last wrote the rollout state.
    pub reported_secret: usize,
    pub disrupted_at: Duration,
    pub disrupted_until: Duration,
    /// The times at which a bad edit has replaced a working one since the last change.
    pub setbacks: Vec<Duration>,
    /// Whether the last reload or restart only changed the role.
    pub is_changing_role: bool,
    /// Whether it was a restart that began while the Pod did not work, or had only just begun to work.
    pub restarts_early: bool,
    /// Whether it was for endpoints or a role, and also loaded a Secret from the kubelet's volume.
    pub loads_mounted_secret: bool,
    /// Whether it was for endpoints that had waited for `rollout-timeout`.
    pub loads_overdue_backends: bool,
    /// When the program or its container last crashed, or [`Edit::SlowlyHarmful`] took effect.
    pub crashed_at: Duration,
    /// Since when the program has been intact, and the Pod has been able to acquire the Lease.
    pub eligible_since: Option<Duration>,
    /// The last result of the suitability hook.
    pub reported_position: u64,
    /// The term for which the Pod has received the `leader` label.
    pub labeled_term: Option<u64>,
}

impl World {
    pub(super) fn track_change(&mut self, change: Change) {
        self.history.changes.push((self.now, change));
        for pod in &mut self.pods {
            pod.history.setbacks.clear();
        }
        match change {
            Change::Scale(replicas) => {
                self.history.most_replicas = self.history.most_replicas.max(replicas.into());
                self.history.resized_at = self.now;
            }
            Change::Exit(index) => self.track_failure(index),
            Change::Retry => self.track_attempt(self.latest()),
            Change::Forge => self.history.forged_with = Some(self.latest()),
            Change::Secret | Change::BadSecret if self.latest() == Edit::Typo => {
                self.allow_canary(Edit::Typo);
            }
            Change::ForceDelete(index) | Change::LoseNode(index) => self.track_loss(index),
            _ => {}
        }
    }

    /// Begins an attempt of an edit. A Pod that has left the edit is not a witness of that attempt yet.
    fn track_attempt(&mut self, edit: Edit) {
        self.allow_canary(edit);
        for Pod { history, .. } in &mut self.pods {
            history
                .witnessed
                .take_if(|it| history.files.last() != Some(it));
        }
    }

    fn allow_canary(&mut self, edit: Edit) {
        *self.history.canaries.entry(edit).or_default() += 1;
    }

    pub(super) fn track_edit(&mut self, edit: Edit) {
        self.history.pending.push(edit);
        if edit != self.latest() {
            let replaced = (self.latest(), self.history.edited_at);
            self.history.edited_at = match self.history.previous_edit.replace(replaced) {
                // The members can miss an edit that is reverted immediately.
                Some((previous, at))
                    if previous == edit && self.now < replaced.1 + self.view_delay() =>
                {
                    at
                }
                _ => self.now,
            };
            self.track_attempt(edit);
        }
    }

    /// Records an ignored edit that is written between a new Pod's startup and its first passing health check.
    /// Without the canary, that check makes the edit the first rollback target.
    pub(super) fn track_first_target(&mut self, index: usize, edit: Edit) {
        let pod = &self.pods[index];
        let awaits_check = self.setup.has_health_check
            && pod.history.recovered_at.is_zero()
            && pod.program().is_some_and(|it| !it.has_been_healthy);
        if !self.setup.has_canary && self.is_ignored(edit) && self.works(pod) && awaits_check {
            self.pods[index].history.targets.insert(edit);
            self.history.targets.insert(edit);
        }
    }

    pub(super) fn track_template(&mut self, previous: Template) {
        self.history.templates.push((self.now, previous));
        self.allow_canary(self.latest());
    }

    pub(super) fn track_loss(&mut self, index: usize) {
        // A canary rolls back before its report of the failure arrives.
        let pod = &self.pods[index];
        if pod.container.as_ref().is_some_and(|it| it.call.is_some()) {
            self.history
                .lost
                .extend(pod.history.files.iter().nth_back(1));
        }
        self.history
            .lost
            .extend(self.pods[index].history.announced.map(|it| it.edit));
    }

    /// Records a failure that kubesup can attribute to the edit on disk, or to one that the Pod is about to apply.
    fn track_failure(&mut self, index: usize) {
        for edit in self.pods[index].files().into_iter().chain([self.latest()]) {
            self.history.failed_at.insert(edit, self.now);
        }
    }

    pub(super) fn track_exit(&mut self, index: usize) {
        self.pods[index].history.crashed_at = self.now;
        if self.pods[index].status == Status::Active {
            self.track_failure(index);
        }
        let pod = &self.pods[index];
        let started_at = pod.container.as_ref().unwrap().started_at;
        if self.now < started_at + self.setup.long() {
            self.track_loss(index);
        }
        if !self.setup.has_cache {
            let history = &mut self.pods[index].history;
            (history.proven, history.spell, history.targets) = (None, None, BTreeSet::new());
        }
    }

    /// Records the reasons for which a reload or a restart can lack a slot. `previous` is the last announced content.
    pub(super) fn track_disruption(&mut self, index: usize, previous: Content) {
        let pod = &mut self.pods[index];
        let container = pod.container.as_ref().unwrap();
        let (next, has_new_backends) = (container.disk.unwrap(), container.has_new_backends());
        // kubesup repeats the last signal of a burst, without another write.
        let is_repeated = self.setup.reload == Reload::Signal
            && (self.setup.has_binds || self.setup.has_leader)
            && container.backends_written_at < self.now;
        pod.history.loads_mounted_secret = self.setup.secret == SecretSource::Watch
            && previous.edit == next.edit
            && previous.secret != next.secret
            && (has_new_backends || is_repeated || previous.role != next.role);
        pod.history.loads_overdue_backends =
            has_new_backends && container.backends_written_at + self.setup.timeout <= self.now;
        // A Pod that keeps restarting for its endpoints cannot pass a stability window.
        if has_new_backends && self.setup.reload == Reload::Restart && previous.edit == next.edit {
            self.history.failed_at.insert(next.edit, self.now);
        }
    }

    pub(super) fn is_disrupted(&self, pod: &Pod) -> bool {
        self.now < pod.history.disrupted_until
    }

    pub(super) fn end_disruption(&mut self, index: usize) {
        self.pods[index].history.disrupted_until = self.now;
    }

    /// Returns whether the Pod has been available, with a working program, for this long.
    pub(super) fn has_worked(&self, pod: &Pod, time: Duration) -> bool {
        pod.history
            .working_since
            .is_some_and(|since| since + time <= self.now)
    }

    /// Returns whether the Pod had only just begun to work at this time. kubesup repeats a failing check within 5 s.
    pub(super) fn is_fresh(&self, pod: &Pod, at: Duration) -> bool {
        at < pod.history.recovered_at + self.view_delay() + secs(5)
    }

    /// Returns how long a member can take to observe a change and to act on it.
    pub(super) fn view_delay(&self) -> Duration {
        let is_stalled = self.history.has(self.now.saturating_sub(secs(13)), |it| {
            matches!(it, Change::Stall(..))
        });
        secs(if is_stalled { 11 } else { 1 }) + self.setup.latency * 12
    }

    fn track_program(&mut self, index: usize) {
        let (now, setup, pod) = (self.now, self.setup, &self.pods[index]);
        let (works, files, loaded, is_available) = (
            self.works(pod),
            pod.files(),
            pod.loaded(),
            pod.is_available(),
        );
        let has_latest_secret = pod.history.secret == self.secret();
        let history = &mut self.pods[index].history;
        if works && has_latest_secret {
            history.settled_secret = Some(history.secret);
        }
        if let Some((edit, since)) = history.spell {
            // A health check needs some seconds to notice a failure.
            if history.targets.is_empty() || since + setup.window <= now + secs(6) {
                history.targets.insert(edit);
                self.history.targets.insert(edit);
            }
            if since + setup.long() <= now && loaded == Some(edit) && !edit.harms_only_leader() {
                (history.proven, history.has_suffered) = (Some(edit), false);
                history.targets.retain(|it| *it == edit);
                // A retry of the previous edit can be under way when the next one arrives.
                let settled = history
                    .offered
                    .iter()
                    .rposition(|it| it.0 + setup.window <= now);
                history.offered.drain(..settled.unwrap_or(0));
            }
        }
        history.spell = match (history.spell, files) {
            (Some(spell), Some(edit)) if works && spell.0 == edit => Some(spell),
            (_, Some(edit)) if works => Some((edit, now)),
            _ => None,
        };
        history.working_since =
            (works && is_available).then(|| history.working_since.unwrap_or(now));
        history.recovered_at = history.working_since.unwrap_or(history.recovered_at);
        if history.working_since.is_none() && history.disrupted_until <= now {
            history.has_suffered = true;
        }
        if !works
            && loaded.is_some()
            && let Some(edit) = files
        {
            self.history.failed_at.insert(edit, now);
        }
    }

    /// Returns whether no loss of access, promotion or reset still affects the group. The latest edit may have failed.
    fn has_recovered(&self) -> bool {
        let long = self.setup.long();
        let is_cause = |it| matches!(it, Change::RestoreAccess | Change::Promote | Change::Reset);
        let mut intact = self
            .active()
            .map(|(_, pod)| pod)
            .filter(|pod| !pod.is_faulty())
            .peekable();
        let edit = intact.peek().and_then(|pod| pod.files());
        self.access == Access::Full
            && edit.is_some()
            && !self.is_updating()
            && !self.history.has(self.now.saturating_sub(long), is_cause)
            && intact.all(|pod| {
                let spell = pod.history.spell;
                self.has_worked(pod, long)
                    && spell.is_some_and(|(files, since)| {
                        Some(files) == edit && since + long <= self.now
                    })
            })
    }

    pub(super) fn track_programs(&mut self) {
        let (now, latest, long) = (self.now, self.latest(), self.setup.long());
        for index in 0..self.pods.len() {
            if self.pods[index].status == Status::Active {
                self.track_program(index);
            }
        }
        let since = self.history.updating_since.unwrap_or(now);
        self.history.updating_since = self.is_updating().then_some(since);
        let available = self
            .active()
            .filter(|(_, pod)| pod.is_available() || self.is_disrupted(pod))
            .count();
        if available < std::mem::replace(&mut self.history.available, available) {
            self.history.resized_at = now;
        }
        if self.has_recovered() {
            self.history.recovered_at = now;
        }
        let is_settled = |(_, pod): (_, &Pod)| {
            pod.history.proven == Some(latest)
                && pod.files() == Some(latest)
                && self.has_worked(pod, long)
        };
        let is_quiet = self.scheduled.is_empty() && self.history.changed_at() + long <= now;
        if is_quiet && available > 0 && !self.is_updating() && self.active().all(is_settled) {
            self.history.settled_at = now;
            self.history.forged_with.take_if(|it| *it != latest);
            self.history.targets.retain(|it| *it == latest);
            self.history.lost.clear();
            self.history.early.clear();
            self.history.canaries.clear();
        }
        if self.log.is_enabled() {
            let working = self.working().count();
            self.log.fewest_working = Some(working.min(self.log.fewest_working.unwrap_or(working)));
            let available = self.pods.iter().filter(|pod| pod.is_available()).count();
            self.log.record_traffic(now, available, working);
        }
    }
}
