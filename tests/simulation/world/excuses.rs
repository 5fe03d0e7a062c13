//! Defines the situations in which a guarantee does not hold. `tests/simulation/README.md` describes each.
//!
//! An excuse needs a cause in the schedule, the programs or the requests in flight. A service's status or the rollout state
//! can rule an excuse out, but never provides one. An excuse counts only if a guarantee would be violated.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Guarantee::{
    self, Budget, Converges, Floor, GetsLeader, Idle, KeepsQuorum, NewPodStarts,
    NoEditDuringUpdate, NoSecretRollback, OneCanary, OneLeader, Recovers, ReplacesHungLeader,
    RoleLabel, RollsBack, ServesGoodEdit, StableLeader, StableWorks, TrueSuccess, UpToDate,
};
use super::group::FAILOVER;
use super::pod::Pod;
use super::{Access, Change, Edit, Needs, Reload, SecretSource, World};
use crate::secs;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// The rolling update of the workload does not end.
    StalledUpdate,
    /// A member acts before it has observed a change of the workload or of another Pod.
    StaleView,
    /// A Pod takes a change while it is starting or failing, and begins to work just before it applies the change.
    JustReady,
    /// The canary disappears before it reports a result.
    LostCanary,
    /// A Secret changes after the canary has received the edit, and before it has recovered, so it looks like a fix.
    LateSecret,
    /// A Secret has waited for `rollout-timeout`.
    OverdueSecret,
    /// The kubelet has written a Secret, which any reload loads, and which the gate knows only from the Pod's report.
    MountedSecret,
    /// Endpoints or the files of a rollback have made a restart necessary, which has waited for `rollout-timeout`.
    OverdueRestart,
    /// A restart for a new role cannot wait, and also applies a change that was waiting on disk.
    Failover,
    /// The program ignores a reload, and kubesup cannot detect that.
    UnconfirmedReload,
    /// A program that silently ignores its files also ignores the role in them.
    IgnoredRole,
    /// A revision passes kubesup's checks at first, so it can be the rollback target although it is harmful.
    UndetectedHarm,
    /// A rolling update has completed with an edit that harms only the leader, and that no check hook rejects.
    UntestedLeader,
    /// No working program tries the edit: the container starts with it, or the program is already failing.
    NoWitness,
    /// A node, a program or the leader has just failed for another reason, and no probe has reported that yet.
    RecentFault,
    /// A good edit fails for another reason, and a Pod is available without it.
    Coincidence,
    /// The Pod template with which the edit arrived is undone.
    UndoneRelease,
    /// A restart, a Secret or the fix for a lost quorum waits for a Pod that stays unavailable.
    UnavailablePeer,
    /// The rollout state is promoted, reset or forged.
    StateOverridden,
    /// The API server, the rollout state or the workload is not accessible.
    NoAccess,
    /// The Pods of a large group cannot read their workload, so no planner can survey the group.
    NoSurvey,
}

/// Each excuse, the number of small groups' schedules in 1000 that may need it, and the guarantees that it suspends.
const EXCUSES: &[(Excuse, usize, &[Guarantee])] = &[
    (
        Excuse::StalledUpdate,
        3,
        &[Recovers, RollsBack, ServesGoodEdit, UpToDate],
    ),
    (Excuse::StaleView, 7, &[Floor, NoEditDuringUpdate]),
    (
        Excuse::JustReady,
        8,
        &[Budget, Floor, OneCanary, NoEditDuringUpdate],
    ),
    (Excuse::LostCanary, 4, &[OneCanary]),
    (Excuse::LateSecret, 1, &[OneCanary]),
    (Excuse::OverdueSecret, 4, &[Budget, Floor]),
    (Excuse::MountedSecret, 2, &[Budget, Floor, TrueSuccess]),
    (Excuse::OverdueRestart, 8, &[Budget, Floor]),
    (Excuse::Failover, 1, &[Floor]),
    (Excuse::UnconfirmedReload, 5, &[RollsBack, UpToDate]),
    (
        Excuse::IgnoredRole,
        2,
        &[
            OneLeader,
            ReplacesHungLeader,
            RoleLabel,
            GetsLeader,
            StableLeader,
            TrueSuccess,
        ],
    ),
    (
        Excuse::UndetectedHarm,
        16,
        &[RollsBack, StableWorks, KeepsQuorum],
    ),
    (Excuse::UntestedLeader, 1, &[RollsBack]),
    (Excuse::NoWitness, 5, &[RollsBack]),
    (Excuse::RecentFault, 6, &[TrueSuccess]),
    (Excuse::Coincidence, 12, &[Recovers, ServesGoodEdit]),
    (
        Excuse::UndoneRelease,
        1,
        &[Recovers, ServesGoodEdit, Converges],
    ),
    (
        Excuse::UnavailablePeer,
        2,
        &[Recovers, RollsBack, ServesGoodEdit, UpToDate],
    ),
    (
        Excuse::StateOverridden,
        22,
        &[
            Budget,
            Floor,
            OneCanary,
            NoEditDuringUpdate,
            StableWorks,
            RollsBack,
            NewPodStarts,
            ServesGoodEdit,
            Converges,
            Recovers,
            UpToDate,
            TrueSuccess,
        ],
    ),
    (
        Excuse::NoAccess,
        4,
        &[
            Floor,
            OneCanary,
            NoEditDuringUpdate,
            NoSecretRollback,
            RollsBack,
            NewPodStarts,
            TrueSuccess,
        ],
    ),
    (
        Excuse::NoSurvey,
        0,
        &[Recovers, ServesGoodEdit, UpToDate, Converges, Idle],
    ),
];

impl Excuse {
    /// Returns how many of the 250 fixed seeds need the excuse. Lower the number after a fix. A change to the generator
    /// or to the timing of a service gives the seeds other schedules, so compare the rates of `make simulate` first.
    pub fn limit_in_fixed_seeds(self) -> usize {
        match self {
            Excuse::UndetectedHarm => 5,
            Excuse::NoAccess => 4,
            Excuse::StateOverridden => 3,
            Excuse::Coincidence => 2,
            Excuse::StaleView
            | Excuse::LostCanary
            | Excuse::OverdueRestart
            | Excuse::RecentFault
            | Excuse::UndoneRelease => 1,
            _ => 0,
        }
    }

    /// Returns how many of the 150 fixed seeds of large groups need the excuse.
    pub fn limit_in_fixed_large_seeds(self) -> usize {
        match self {
            Excuse::StaleView | Excuse::OverdueRestart | Excuse::StateOverridden => 2,
            Excuse::JustReady
            | Excuse::LostCanary
            | Excuse::OverdueSecret
            | Excuse::MountedSecret
            | Excuse::UnconfirmedReload
            | Excuse::UndoneRelease => 1,
            _ => 0,
        }
    }

    /// Returns the number of schedules in 1000 that may need the excuse, in the 100,000 seeds of `make soak`.
    pub fn limit_in_1000(self) -> usize {
        EXCUSES.iter().find(|it| it.0 == self).unwrap().1
    }
}

impl Pod {
    /// Returns whether the files on disk have another role than the program.
    fn awaits_role(&self) -> bool {
        let both = self.program().zip(self.history.announced);
        both.is_some_and(|(program, next)| program.content.role != next.role)
    }

    /// Returns whether the probe passes during a restart that began before the Pod could know that it works.
    fn is_ready_in_early_restart(&self) -> bool {
        self.history.restarts_early
            && self.is_available()
            && self.program().is_some_and(|it| it.is_leaving)
    }
}

impl World {
    pub fn excuses(&self) -> &BTreeSet<Excuse> {
        &self.history.excuses
    }

    /// Returns the first excuse for a violation on this Pod, or in the group.
    pub(super) fn excuse(&self, guarantee: Guarantee, pod: Option<usize>) -> Option<Excuse> {
        let pod = pod.map(|index| &self.pods[index]);
        let mut excuses = EXCUSES
            .iter()
            .filter(|it| it.2.contains(&guarantee))
            .map(|it| it.0);
        // A follower or a member of a quorum cannot recover until the others have rolled back.
        if guarantee == RollsBack && pod.is_some_and(|it| !self.has_needed_peers(it)) {
            return excuses.find(|excuse| {
                self.active()
                    .any(|(_, it)| self.applies(*excuse, guarantee, Some(it)))
            });
        }
        excuses.find(|excuse| self.applies(*excuse, guarantee, pod))
    }

    fn applies(&self, excuse: Excuse, guarantee: Guarantee, pod: Option<&Pod>) -> bool {
        let (history, setup, latest) = (&self.history, self.setup, self.latest());
        let targets = match pod {
            // A follower or a member of a quorum also depends on the rollbacks of the others.
            Some(pod) if !setup.has_canary && setup.needs == Needs::Nothing => &pod.history.targets,
            _ => &history.targets,
        };
        match excuse {
            // Only a Pod that works misses the fix, such as a follower whose edit would harm it as the leader.
            Excuse::StalledUpdate
                if guarantee == Recovers && !pod.is_some_and(|it| self.works(it)) =>
            {
                false
            }
            Excuse::StalledUpdate if guarantee == UpToDate && !self.has_secret_of_release() => {
                false
            }
            Excuse::StalledUpdate => {
                let is_last = pod.is_some_and(|it| self.fails_with_release(it));
                setup.has_canary && (self.is_updating() || (guarantee == RollsBack && is_last))
            }
            Excuse::StaleView if guarantee == Floor => self.has_just_resized(),
            Excuse::StaleView => self.has_update_just_begun(),
            Excuse::JustReady => self.is_just_ready(guarantee, pod),
            Excuse::LostCanary => pod
                .and_then(Pod::files)
                .is_some_and(|it| history.lost.contains(&it)),
            Excuse::LateSecret => self.has_secret_during_failure(),
            Excuse::OverdueSecret => self
                .active()
                .any(|(_, pod)| self.is_disrupted(pod) && self.has_overdue_secret(pod)),
            Excuse::MountedSecret if guarantee == TrueSuccess => {
                setup.secret == SecretSource::Watch
                    && pod.is_some_and(|it| {
                        it.loaded() == Some(latest) && it.history.reported_secret < self.secret()
                    })
            }
            Excuse::MountedSecret => self
                .active()
                .any(|(_, pod)| self.is_disrupted(pod) && pod.history.loads_mounted_secret),
            Excuse::OverdueRestart => {
                (guarantee == Floor && pod.is_some_and(|it| self.has_overdue_restart(it)))
                    || self
                        .active()
                        .any(|(_, it)| self.is_disrupted(it) && it.history.loads_overdue_backends)
            }
            Excuse::Failover => pod.is_some_and(Pod::awaits_role),
            Excuse::RecentFault => pod.is_some_and(|it| self.has_recent_fault(it)),
            // In a rollout, an ignored edit leaves a broken program as it is.
            Excuse::UnconfirmedReload if setup.has_canary && guarantee == RollsBack => {
                pod.is_some_and(|it| self.keeps_previous_edit(it))
            }
            Excuse::UnconfirmedReload => {
                self.is_ignored(latest) || targets.iter().any(|it| self.is_ignored(*it))
            }
            // A rolling update also continues as soon as the previous Pod is available.
            Excuse::UndetectedHarm if guarantee == KeepsQuorum => self.has_ready_canary_crashed(),
            Excuse::UndetectedHarm if guarantee == StableWorks => {
                // A rolling update needs no stability window.
                let is_released = self
                    .active()
                    .all(|(_, it)| it.history.edit_in_update == Some(Edit::OutOfMemory));
                is_released || targets.contains(&Edit::OutOfMemory)
            }
            // In a rollout, the kubelet's verdict counts too, and a new program can start with an older revision.
            Excuse::UndetectedHarm => targets.iter().any(|it| {
                let is_detected = matches!(it, Edit::Unready | Edit::Typo | Edit::ReloadOnly);
                !(self.can_return_to(*it)
                    || setup.has_canary && (is_detected || it.harms_only_leader()))
            }),
            Excuse::IgnoredRole => self
                .pods
                .iter()
                .filter_map(Pod::program)
                .any(|it| it.has_ignored_role),
            Excuse::UntestedLeader => self.active().any(|(_, it)| self.has_untested_release(it)),
            // A program that cannot start with the edit must start with the stable revision instead.
            Excuse::NoWitness
                if setup.has_canary && matches!(latest, Edit::Typo | Edit::ReloadOnly) =>
            {
                false
            }
            Excuse::NoWitness => self.lacks_witness(pod),
            Excuse::Coincidence => self.is_coincidence(),
            Excuse::UndoneRelease => setup.has_canary && self.is_release_undone(),
            Excuse::UnavailablePeer => setup.has_canary && self.awaits_peer(guarantee, pod),
            Excuse::StateOverridden if guarantee == TrueSuccess => {
                self.is_overridden(guarantee)
                    && pod.is_some_and(|it| it.loaded().is_none() && self.starts_with_latest(it))
            }
            Excuse::StateOverridden => self.is_overridden(guarantee),
            Excuse::NoAccess => self.lacks_access(guarantee, pod),
            Excuse::NoSurvey => {
                let must_be_large = setup.limit().is_exceeded_by(self.spec.replicas);
                !self.spec.is_readable && (must_be_large || self.state.is_large())
            }
        }
    }

    /// Returns whether a canary that was ready has run out of memory while Secrets or endpoints restart the others.
    fn has_ready_canary_crashed(&self) -> bool {
        let has_restarts = self.setup.has_binds
            || self
                .history
                .has(self.history.settled_at, |it| it == Change::Secret);
        let mut canaries = self.active().filter_map(|(_, it)| {
            let history = &it.history;
            let is_starting = it.program().is_some_and(|it| it.up_at.is_some());
            match history.files[..] {
                [.., Edit::OutOfMemory] => Some(history.written_at < history.crashed_at),
                // The crash lasts until the program has started in the next container.
                [.., Edit::OutOfMemory, _]
                    if is_starting && history.recovered_at < history.crashed_at =>
                {
                    Some(true)
                }
                _ => None,
            }
        });
        let has_crashed = canaries.next() == Some(true);
        has_restarts && has_crashed && canaries.next().is_none()
    }

    /// Returns whether the latest edit arrived with the Pod's template. The old Pods can be gone before this Pod fails.
    fn fails_with_release(&self, pod: &Pod) -> bool {
        let (history, latest) = (&pod.history, self.latest());
        let mut new = self.pods.iter().filter(|it| it.template == pod.template);
        let has_edit =
            |it: &Pod| it.history.proven.is_none() && it.history.edit_in_update == Some(latest);
        let has_never_worked = new.clone().all(|it| it.history.recovered_at.is_zero());
        let is_release = has_never_worked || new.any(has_edit);
        has_edit(pod) || (is_release && history.files.iter().all(|it| *it == latest))
    }

    /// Returns whether the latest Secret arrived before the Pod template, or so soon after it that it can be a part of
    /// the release.
    fn has_secret_of_release(&self) -> bool {
        let window = secs(if self.setup.secret == SecretSource::Watch {
            120
        } else {
            10
        });
        let is_secret = |it| matches!(it, Change::Secret | Change::BadSecret);
        self.history.templates.last().is_some_and(|(at, _)| {
            // A member can observe the template late.
            let end = *at + window + secs(11) + self.setup.latency * 12;
            self.secret() > 0 && !self.history.has(end, is_secret)
        })
    }

    fn has_secret_during_failure(&self) -> bool {
        let history = &self.history;
        let since = history
            .edited_at
            .max(self.now.saturating_sub(self.setup.long()));
        history
            .failed_at
            .get(&self.latest())
            .is_some_and(|at| since <= *at)
            && history.tried_at.get(&self.latest()).is_some_and(|at| {
                let since = since.max(at.saturating_sub(self.view_delay()));
                history.has(since, |it| it == Change::Secret)
            })
    }

    fn awaits_peer(&self, guarantee: Guarantee, pod: Option<&Pod>) -> bool {
        let has_faulty_pod = self.active().any(|(_, it)| it.is_faulty());
        match guarantee {
            // A rolling update also stalls, because its first new Pod cannot become ready without the quorum.
            Recovers => {
                self.setup.needs == Needs::Majority
                    && has_faulty_pod
                    && self.history.targets.iter().any(|it| !self.is_good(*it))
            }
            // The rollout waits before it reaches the leader, so nothing shows yet that the edit would harm a leader.
            RollsBack => {
                has_faulty_pod
                    && self
                        .state
                        .group
                        .as_ref()
                        .is_none_or(|it| it.failure().is_none())
                    && pod.is_some_and(|it| self.has_worked(it, self.setup.long()))
            }
            _ => {
                let needs_peers = self.setup.reload == Reload::Restart || self.secret() > 0;
                needs_peers && self.working().count() < self.spec.replicas
            }
        }
    }

    fn lacks_witness(&self, pod: Option<&Pod>) -> bool {
        let latest = self.latest();
        let is_witness = |pod: &Pod| pod.history.witnessed == Some(latest);
        if self.setup.has_canary {
            return !self.active().any(|it| is_witness(it.1))
                || self.history.lost.contains(&latest);
        }
        // A new Pod has nothing to return to if each edit is replaced before a health check has passed with it.
        let lacks_target = |pod: &Pod| {
            let history = &pod.history;
            history.proven.is_none()
                && history.files.len() > 2
                && self.is_fresh(pod, history.written_at)
        };
        pod.is_none_or(|it| !is_witness(it) || lacks_target(it))
    }

    fn is_release_undone(&self) -> bool {
        let (templates, edited_at) = (&self.history.templates, self.history.edited_at);
        templates.iter().any(|it| it.1 == self.spec.template)
            && templates.last().is_some_and(|it| edited_at <= it.0)
    }

    fn is_just_ready(&self, guarantee: Guarantee, pod: Option<&Pod>) -> bool {
        match guarantee {
            OneCanary => pod
                .and_then(Pod::files)
                .is_some_and(|it| self.history.early.contains(&it)),
            Budget => self.active().any(|(_, it)| {
                self.is_disrupted(it)
                    && self.is_fresh(
                        it,
                        it.history.disrupted_at.saturating_sub(self.check_delay()),
                    )
            }),
            Floor if self.active().any(|(_, it)| it.is_ready_in_early_restart()) => true,
            // An early drain precedes the write.
            NoEditDuringUpdate if pod.is_some_and(|it| self.is_disrupted(it)) => {
                pod.is_some_and(|it| self.is_fresh(it, it.history.disrupted_at))
            }
            _ => pod.is_some_and(|it| self.is_fresh(it, self.now)),
        }
    }

    fn is_overridden(&self, guarantee: Guarantee) -> bool {
        let (history, setup, latest) = (&self.history, self.setup, self.latest());
        match guarantee {
            Recovers => history.forged_with.is_some(),
            Converges | UpToDate => {
                !self.is_applicable(latest)
                    && history.has(history.edited_at, |it| it == Change::Promote)
            }
            _ => {
                setup.has_canary
                    && (history.has(history.recovered_at, |it| {
                        matches!(it, Change::Promote | Change::Reset)
                    }) && guarantee != ServesGoodEdit
                        || history.forged_with.is_some())
            }
        }
    }

    fn lacks_access(&self, guarantee: Guarantee, pod: Option<&Pod>) -> bool {
        let (history, setup) = (&self.history, self.setup);
        match guarantee {
            TrueSuccess => {
                let since = self.now.saturating_sub(FAILOVER);
                self.access == Access::ReadOnly
                    || history.has(since, |it| it == Change::RestoreAccess)
            }
            NoSecretRollback => {
                self.access == Access::Unreachable && pod.is_some_and(|it| it.program().is_none())
            }
            RollsBack | NewPodStarts => {
                // A reset removes the stable revision's template, and only the workload can restore it.
                let changes = history.changes.iter().map(|it| it.1);
                let is_reset = changes
                    .skip_while(|it| *it != Change::HideWorkload)
                    .any(|it| it == Change::Reset);
                let lacks_template =
                    !history.templates.is_empty() || (guarantee == NewPodStarts && is_reset);
                setup.has_canary && !self.spec.is_readable && lacks_template
            }
            _ => {
                // Without the workload, a member knows neither its updates nor its replica count.
                let has_changed = history.recovered_at <= history.resized_at
                    || history
                        .templates
                        .last()
                        .is_some_and(|it| history.recovered_at <= it.0);
                let listed = self.endpoints().filter(|(_, _, terminating)| !terminating);
                let lacks_pods = guarantee == Floor && listed.count() < self.spec.replicas;
                (!self.spec.is_readable && (has_changed || lacks_pods))
                    || history.has(history.recovered_at, |it| matches!(it, Change::Access(..)))
            }
        }
    }

    /// Returns whether the program has ignored the latest edit, or a rollback during which it stays a healthy follower.
    fn keeps_previous_edit(&self, pod: &Pod) -> bool {
        let (Some(files), Some(loaded)) = (pod.files(), pod.loaded()) else {
            return false;
        };
        let looks_healthy = loaded.harms_only_leader() && self.works(pod);
        self.is_ignored(files) && loaded != files && (files == self.latest() || looks_healthy)
    }

    fn has_untested_release(&self, pod: &Pod) -> bool {
        let files = &pod.history.files;
        let has_arrived =
            |edit| files.first() == Some(&edit) || pod.history.edit_in_update == Some(edit);
        !self.history.templates.is_empty()
            && files.last().is_some_and(|it| {
                it.harms_only_leader() && !self.is_rejected(*it) && has_arrived(*it)
            })
    }

    /// Returns whether the program has started, or is about to start, with the latest edit and Secret.
    fn starts_with_latest(&self, pod: &Pod) -> bool {
        let content = pod.program().map(|it| it.content).or(pod.history.announced);
        content.is_some_and(|it| (it.edit, it.secret) == (self.latest(), self.secret()))
    }

    fn has_recent_fault(&self, pod: &Pod) -> bool {
        if !self.is_current(pod) {
            let has_exited =
                pod.loaded().is_none() && self.now <= pod.history.crashed_at + self.setup.probe;
            // A failover can also restart a follower.
            // Endpoints can restart a program that is still starting, while its probe passes.
            let is_early =
                self.setup.has_binds && pod.history.restarts_early && pod.loaded().is_none();
            let is_restarting =
                (pod.history.is_changing_role || is_early) && self.starts_with_latest(pod);
            return pod.is_lost || is_restarting || (has_exited && self.is_good(self.latest()));
        }
        let leaderless = self.now.saturating_sub(self.history.led_at);
        let has_fault = self
            .history
            .has(self.now.saturating_sub(FAILOVER), |mut it| {
                it.pod().is_some() || matches!(it, Change::Outage(_) | Change::Obsolete(_))
            });
        // During a rollout, a health check runs every two seconds, and the leader writes last.
        let is_unchecked =
            self.latest() == Edit::SlowlyHarmful && leaderless < secs(3) + self.view_delay();
        is_unchecked || (has_fault && leaderless < FAILOVER)
    }

    fn is_coincidence(&self) -> bool {
        let (history, setup, latest) = (&self.history, self.setup, self.latest());
        let is_alternative = |(_, pod): (_, &Pod)| {
            let other = pod
                .history
                .announced
                .map(|it| it.edit)
                .filter(|it| *it != latest);
            other.is_some_and(|it| pod.is_available() || self.runs_out_of_memory(it))
        };
        let has_failed = history
            .failed_at
            .get(&latest)
            .is_some_and(|at| history.settled_at <= *at);
        setup.has_canary && has_failed && self.active().any(is_alternative)
    }

    fn has_overdue_restart(&self, pod: &Pod) -> bool {
        let written_at = pod.history.written_at;
        pod.program().is_some_and(|it| it.loaded_at < written_at)
            && written_at + self.setup.timeout <= self.now
    }

    /// Returns whether a Pod can have taken its slot before it observed the number of Pods. One check follows the slot.
    fn has_just_resized(&self) -> bool {
        let check = self.setup.check_time * u32::from(self.setup.has_check);
        // A large group counts its Pods in a survey. The next survey and its write, two reports and a fence can follow.
        let wave = if self.state.is_large() {
            secs(1) + self.setup.latency * 16
        } else {
            Duration::ZERO
        };
        self.now < self.history.resized_at + self.view_delay() + check + wave
    }

    /// Returns whether a Pod can have taken its slot before it observed the rolling update.
    fn has_update_just_begun(&self) -> bool {
        let delay = self.view_delay() + self.setup.update_time() + self.check_delay();
        let Some(mut since) = self.history.updating_since else {
            return true;
        };
        // A failover interrupts the check, which then waits for the reloads of the new role.
        if (since..since + self.check_delay()).contains(&self.history.elected_at) {
            since = self.history.elected_at;
        }
        self.now < since + delay
    }

    /// Returns how long the `check` setting can wait for the last two signals, or for a reload of endpoints or a role.
    fn check_delay(&self) -> Duration {
        let setup = self.setup;
        let waits = setup.has_check_setting()
            && (setup.reload == Reload::Signal || setup.has_binds || setup.has_leader);
        secs(if waits { 10 } else { 0 })
    }

    fn has_overdue_secret(&self, pod: &Pod) -> bool {
        let mut renewals = self
            .history
            .changes
            .iter()
            .filter(|it| matches!(it.1, Change::Secret | Change::BadSecret));
        renewals
            .nth(pod.history.secret_before)
            .is_some_and(|it| it.0 + self.setup.timeout <= self.now)
    }
}
