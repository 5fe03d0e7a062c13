//! Implements one member's state machine. This file records the inputs, `select` chooses the revision, `secrets`
//! decides when a Secret may be loaded, and `plan` computes the next write.

mod plan;
mod secrets;
mod select;

use std::time::Duration;

use crate::client::{Client, Urgency, Watch};
use crate::roster::Roster;
use crate::{
    Cause, ConfigMapSnapshot, Control, Event, Failure, Group, Health, Input, Local, MemberConfig,
    Output, Owner, Peer, Permission, Phase, Problem, Progress, Request, Row, Secrets, Slot,
    SnapshotId, Stage, Summary, TemplateId, Workload,
};

/// The delay between the writes of members with consecutive ranks.
/// A write usually reaches the other members' watches within this time.
const RANK_DELAY: Duration = Duration::from_millis(100);

/// The additional delay of the leader's writes. A member that is down waits twice as long.
/// The available followers claim first even if their watches are slower.
const LEADER_DELAY: Duration = Duration::from_secs(1);

/// The delay between an edit and its first slot.
/// Helm and kubectl apply the ConfigMaps of a release before its workload.
const RELEASE_DELAY: Duration = Duration::from_secs(5);

/// How long the first start waits for the workload, which shows whether the latest revision belongs to this Pod.
/// The watch of the workload starts together with the watch of the state.
const WORKLOAD_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a member keeps a reload slot while it waits for a restart that the group cannot afford.
/// If the program has reloaded instead, it has passed a health check by then.
const CHECK_DELAY: Duration = Duration::from_secs(3);

/// The initial backoff before a failing member retries a failed edit. It doubles up to `rollout-timeout`.
/// A short failure of the stable revision is over by then.
const RETRY_BACKOFF: Duration = Duration::from_secs(5);

/// The rollout state machine of one member. The [crate documentation](crate) describes how to use it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Member {
    config: MemberConfig,
    local: Local,
    roster: Roster,
    /// `None` until the first report.
    owner: Option<Owner>,
    /// This Pod's template if the state names it, or else the workload's template when this Pod first read it.
    template: Option<TemplateId>,
    client: Client,
    history: ContainerHistory,
    /// Whether a previous container of this Pod has joined the group.
    has_restarted: bool,
    attempt: Option<Attempt>,
    own_copy: Option<OwnCopy>,
    /// The last revision that the program confirmed.
    confirmed: Option<ConfigMapSnapshot>,
    /// An unconfirmed revision whose rollout has ended. The running program returns to it instead of the own copy.
    delivered: Option<ConfigMapSnapshot>,
    /// The last revision with which the program failed before it was ever healthy.
    exited_with: Option<SnapshotId>,
    /// A failure on this member that the state does not reflect yet.
    failed: Option<(SnapshotId, Failure)>,
    /// The failed target, and [`Local::secret_changes`] when this member first observed the failure.
    secrets_at_failure: Option<(SnapshotId, u64)>,
    /// A revision that this member could not apply, because its restart would have left too few members available.
    needs_restart: Option<SnapshotId>,
    /// Whether the planned restart or the Secret may proceed without a slot.
    is_overdue: bool,
    /// The number of retries of a failed edit since the program was last healthy.
    retries: u32,
    since: Since,
}

/// The best health that the program has had in this container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum ContainerHistory {
    New,
    Healthy,
    /// The Pod has also been available.
    Available,
    /// Both have lasted for a stability window.
    Verified,
}

/// The permitted revision, and the circumstances of its selection.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Attempt {
    permission: Permission,
    reason: Reason,
    /// The revision that the program had before.
    previous: Option<ConfigMapSnapshot>,
    since: Duration,
    /// Whether the member was down when it selected the revision.
    was_down: bool,
    /// When the program had loaded the revision.
    loaded_at: Option<Duration>,
    milestone: Milestone,
    /// Whether [`Output::Exit`] was sent.
    has_exited: bool,
}

/// The furthest point that an attempt has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Milestone {
    Selected,
    /// The member has been healthy and available.
    Worked,
    /// The member has been so for a whole stability window.
    Verified,
}

/// Why a member selected a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Reason {
    /// The container had not been healthy yet.
    Start,
    /// The member changed the revision of a running program.
    Edit,
    /// The member changed only the files.
    Follow,
    /// The member retries an edit that is still marked as failed.
    Retry,
    /// The previous revision did not work on this member.
    Return,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct OwnCopy {
    config_maps: ConfigMapSnapshot,
    /// Whether this container has been healthy, and has observed the revision as stable. A forged failure then cannot
    /// replace it.
    is_stable: bool,
}

/// The times at which conditions that still hold began.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Since {
    /// The latest revision is unchanged.
    latest: Duration,
    /// The watch of the state works, so this member probably knows whether it is available.
    live: Option<Duration>,
    /// The program is healthy and available with the permitted revision.
    ready: Option<Duration>,
    /// The program has loaded the permitted revision and has not failed, but the Pod is not available.
    unready: Option<Duration>,
    /// A change to the Secrets is waiting or loading.
    secrets: Option<Duration>,
    /// The program is failing with the permitted revision.
    failing: Option<Duration>,
    /// This member holds a slot, and whether it was down when it received the slot.
    slot: Option<(Duration, bool)>,
    /// A planned restart is waiting.
    restart: Option<Duration>,
    /// Every available member has this target.
    spread: Option<(SnapshotId, Duration)>,
}

/// Records when a condition began, or that it has ended.
fn track(since: &mut Option<Duration>, holds: bool, now: Duration) {
    *since = holds.then(|| since.unwrap_or(now));
}

impl Attempt {
    fn revision(&self) -> SnapshotId {
        self.permission.config_maps.revision()
    }

    fn has_worked(&self) -> bool {
        self.milestone >= Milestone::Worked
    }

    /// Returns whether the program worked before or after it applied the revision in place.
    fn is_witness(&self) -> bool {
        self.reason == Reason::Edit && (!self.was_down || self.has_worked())
    }

    /// Returns whether the program has yet to recover from a revision that failed on this member.
    fn is_recovering(&self) -> bool {
        self.reason == Reason::Return && !self.has_worked()
    }
}

impl Member {
    /// Returns the member of a new process.
    pub fn new(config: MemberConfig) -> Member {
        Member {
            config,
            local: Local::default(),
            roster: Roster::default(),
            owner: None,
            template: None,
            client: Client::default(),
            history: ContainerHistory::New,
            has_restarted: false,
            attempt: None,
            own_copy: None,
            confirmed: None,
            delivered: None,
            exited_with: None,
            failed: None,
            secrets_at_failure: None,
            needs_restart: None,
            is_overdue: false,
            retries: 0,
            since: Since::default(),
        }
    }

    /// Processes an input at the time `now` on a monotonic clock.
    pub fn step(&mut self, input: Input, now: Duration) -> Vec<Output> {
        let mut events = self.record(input, now);
        self.track_conditions(now);
        if !self.local.terminating {
            events.extend(self.select(now));
            self.track_conditions(now);
        }
        if self.slot_deadline().is_some_and(|at| at <= now) {
            self.is_overdue = true;
            events.push(Event::SlotTimeout);
        }
        let mut outputs: Vec<_> = events.into_iter().map(Output::Event).collect();
        outputs.extend(self.schedule(now).map(Output::Request));
        if self.exit_deadline().is_some_and(|at| at <= now)
            && let Some(attempt) = &mut self.attempt
        {
            attempt.has_exited = true;
            outputs.push(Output::Exit);
        }
        outputs
    }

    /// Returns the ConfigMaps that the service must use, or `None` if it must wait.
    pub fn permission(&self) -> Option<&Permission> {
        self.attempt.as_ref().map(|attempt| &attempt.permission)
    }

    /// Returns the revision that this member returns to if an edit fails: the last stable revision that it ran, or else
    /// the revision with which it first became healthy and available. The service caches it for the next container.
    pub fn own_copy(&self) -> Option<&ConfigMapSnapshot> {
        self.own_copy.as_ref().map(|own| &own.config_maps)
    }

    /// Returns the revision of a program that has never been healthy. The service caches it for the next container.
    pub fn unproven_start(&self) -> Option<SnapshotId> {
        let start = self.permitted().or(self.local.previous_start);
        start.filter(|_| self.history == ContainerHistory::New)
    }

    /// Returns the last known state of the group, unless it describes other ConfigMaps.
    pub fn group(&self) -> Option<&Group> {
        let group = self.client.state().group.as_ref();
        group.filter(|group| group.config_maps == self.config.config_maps)
    }

    /// Returns whether health checks must run often, because the rollout is incomplete or waits for this member.
    pub fn is_watching(&self) -> bool {
        let phase = self.group().map(Group::phase);
        phase == Some(Phase::Progressing) || self.since.slot.is_some()
    }

    /// Returns whether the planned restart in [`Local::wants_restart`] may begin.
    pub fn may_restart(&self) -> bool {
        if !self.local.wants_restart {
            return false;
        }
        self.slot().and_then(|row| row.slot) == Some(Slot::Restart) || !self.restart_needs_slot()
    }

    /// Returns the next time after `now` at which the member needs an [`Input::Tick`].
    pub fn next_deadline(&self, now: Duration) -> Option<Duration> {
        let (since, settings) = (self.since, self.config.settings);
        let after = |start: Option<Duration>, delay| start?.checked_add(delay);
        let attempt = self.attempt.as_ref();
        let unfinished = attempt.filter(|attempt| !attempt.has_worked());
        let timers = [
            Some(since.latest + RELEASE_DELAY),
            after(since.ready, self.min_ready()),
            after(since.slot.map(|(at, _)| at), settings.stability_window),
            after(since.restart, settings.timeout),
            after(since.spread.map(|(_, at)| at), settings.stability_window),
            after(unfinished.map(|attempt| attempt.since), settings.timeout),
            Some(since.latest + WORKLOAD_TIMEOUT),
            after(since.ready, settings.stability_window),
            after(since.live, settings.stability_window),
            after(since.secrets, RELEASE_DELAY),
            after(since.secrets, settings.timeout),
            self.readiness_deadline(),
            self.exit_deadline(),
            after(unfinished.map(|attempt| attempt.since), CHECK_DELAY),
            self.slot_deadline(),
            self.retry_deadline(),
        ];
        let timers = timers.into_iter().flatten();
        timers
            .chain(self.client.deadlines())
            .chain(self.roster.deadlines())
            .filter(|deadline| *deadline > now)
            .min()
    }

    /// Describes the last known state of the rollout, and this member's problems.
    pub fn summary(&self) -> Summary {
        let mut summary = Summary::new(self.client.state(), self.roster.peers(), self.workload());
        summary.problems = self.problems();
        summary
    }

    /// Returns the conditions that stop this member's rollout or weaken its guarantees.
    pub fn problems(&self) -> Vec<Problem> {
        if let Watch::Broken(problem) = self.client.watch() {
            return vec![problem.clone()];
        }
        let mut problems = crate::summary::problems(self.group(), self.roster.peers().len());
        problems.extend(self.client.error().cloned().map(Problem::Request));
        if let Some(Owner::Unreadable(error)) = &self.owner {
            problems.push(Problem::Workload(error.clone()));
        }
        if self.config.control != Control::Full
            && let (Some(latest), Some(permission)) = (&self.local.latest, self.permission())
            && self.has_failed(latest.revision())
        {
            let (before, after) = (permission.config_maps.contents(), latest.contents());
            let mut edited = self.config.config_maps.clone();
            edited.retain(|name| before.get(name) != after.get(name));
            if edited.len() > 1 {
                problems.push(Problem::HeldTogether(edited));
            }
        }
        if self.local.secrets == Secrets::Waiting && self.is_being_replaced() {
            problems.push(Problem::SecretHeld);
        }
        if let Some(group) = &self.client.state().group {
            if self.group().is_none() && !self.is_workload_updating() {
                problems.push(Problem::OtherConfigMaps(group.config_maps.clone()));
            }
            if let Some(Err(error)) = self.client.stored() {
                problems.push(Problem::Snapshot(group.stable, *error));
            }
        }
        problems
    }

    /// Records an input, and returns the events of a successful write.
    fn record(&mut self, input: Input, now: Duration) -> Vec<Event> {
        match input {
            Input::Local(local) => {
                if local.latest != self.local.latest {
                    self.since.latest = now;
                    self.client.config_maps_changed();
                }
                self.local = local;
            }
            Input::Peers(peers) => self.roster.set_peers(peers),
            Input::Workload(owner) => {
                self.owner = Some(owner);
                self.template = self.template.or(self.workload().map(|it| it.template));
            }
            Input::Observed(update) => {
                let is_first = !self.client.has_state();
                self.client.observe(update);
                if is_first && let Some(row) = self.row().copied() {
                    // The previous container wrote this row, and may have started before a template change.
                    self.template = row.template.or(self.template);
                    self.has_restarted = true;
                    let cause = self.local.exit_cause.as_ref().map(|it| format!("; {it}"));
                    let reason = format!(
                        "the container exited during or after the reload{}",
                        cause.unwrap_or_default()
                    );
                    self.failed = row
                        .exit_fails
                        .then(|| (row.revision, self.own_failure(&reason, Cause::Exit)));
                }
            }
            Input::Response(response) => return self.client.receive(self.config.id, response, now),
            Input::Tick => {}
        }
        Vec::new()
    }

    /// Updates the facts that depend on time or on earlier inputs.
    fn track_conditions(&mut self, now: Duration) {
        let is_live = *self.client.watch() == Watch::Live;
        let group = self.client.state().group.as_ref();
        self.roster.refresh(self.config.id, group, is_live, now);

        if let Some(template) = self.stable_template() {
            self.template = Some(template);
        }

        let progress = self.progress();
        let is_healthy = matches!(progress, Some(Progress::Healthy | Progress::Verified));
        let has_failed = matches!(progress, Some(Progress::Failed(..)));
        let is_confirmed = self.permitted().is_some() && self.local.confirmed == self.permitted();
        let is_loaded = is_healthy || (is_confirmed && !has_failed);
        let is_ready = is_healthy && !self.is_down();
        let is_unready =
            is_loaded && !self.local.wants_restart && !self.roster.is_available(self.config.id);
        let is_failing = has_failed && self.local.health == Health::Failing;
        track(&mut self.since.live, is_live, now);
        track(&mut self.since.ready, is_ready, now);
        track(&mut self.since.unready, is_unready, now);
        track(&mut self.since.failing, is_failing, now);
        let history = if self.has_passed_window(now) {
            ContainerHistory::Verified
        } else if !self.is_down() {
            ContainerHistory::Available
        } else if self.local.health == Health::Healthy {
            ContainerHistory::Healthy
        } else {
            ContainerHistory::New
        };
        self.history = self.history.max(history);
        let reached = if self.has_passed_window(now) {
            Milestone::Verified
        } else if is_ready {
            Milestone::Worked
        } else {
            Milestone::Selected
        };
        if let Some(attempt) = &mut self.attempt {
            attempt.milestone = attempt.milestone.max(reached);
            if is_loaded {
                attempt.loaded_at.get_or_insert(now);
            }
            if is_confirmed {
                self.confirmed = Some(attempt.permission.config_maps.clone());
            }
        }
        if is_ready {
            self.retries = 0;
        }
        self.track_secrets(now);

        let has_slot = self.row().is_some_and(|row| row.slot.is_some());
        self.since.slot = has_slot.then(|| self.since.slot.unwrap_or((now, self.is_down())));
        if !self.local.wants_restart && self.local.secrets == Secrets::Settled {
            self.is_overdue = false;
        }
        track(&mut self.since.restart, self.local.wants_restart, now);
        self.since.spread = match (self.spread_target(), self.since.spread) {
            (Some(target), Some((previous, at))) if target == previous => Some((target, at)),
            (target, _) => target.map(|target| (target, now)),
        };
    }

    /// Returns whether the program has been healthy, and the whole Pod ready, for the last stability window.
    fn has_passed_window(&self, now: Duration) -> bool {
        let window = self.config.settings.stability_window;
        let has_lasted =
            |since: Option<Duration>| since.is_some_and(|at| at.saturating_add(window) <= now);
        self.progress() == Some(&Progress::Verified)
            && has_lasted(self.since.ready)
            && has_lasted(self.since.live)
    }

    /// Returns when a Pod that is not ready with the permitted revision has failed.
    fn readiness_deadline(&self) -> Option<Duration> {
        let (attempt, timeout) = (self.attempt.as_ref()?, self.config.settings.timeout);
        let recovery = match self.config.control {
            Control::Reload { recovery } => recovery.min(timeout),
            // A restarted program can take long to pass the kubelet's probes.
            Control::Full | Control::Files => timeout,
        };
        let deadline = self.since.unready?.saturating_add(recovery);
        match (attempt.milestone, attempt.loaded_at, self.since.live) {
            // A Pod that keeps switching between ready and unready would never get a verdict.
            (Milestone::Selected | Milestone::Worked, Some(loaded_at), Some(live)) => {
                Some(deadline.min(loaded_at.max(live).saturating_add(timeout)))
            }
            _ => Some(deadline),
        }
    }

    /// Returns when a labeled Pod that has not recovered from a failed edit needs a new container.
    fn exit_deadline(&self) -> Option<Duration> {
        let (Control::Reload { recovery }, Some(attempt)) = (self.config.control, &self.attempt)
        else {
            return None;
        };
        let is_stuck = attempt.is_recovering()
            && !attempt.has_exited
            && !self.roster.is_available(self.config.id);
        is_stuck.then(|| {
            attempt
                .loaded_at
                .unwrap_or(attempt.since)
                .saturating_add(recovery)
        })
    }

    /// Returns the target if it only has to pass the last stability window.
    fn spread_target(&self) -> Option<SnapshotId> {
        let group = self.group()?;
        let is_open = match group.stage {
            Stage::Proven => group.target != group.stable && !self.is_workload_updating(),
            Stage::Promoted => true,
            _ => false,
        };
        let has_spread = group.rows.iter().all(|(id, row)| {
            let is_applying = row.slot.is_some() && !row.is_own_copy;
            !is_applying && (row.revision == group.target || !self.roster.is_available(*id))
        });
        (is_open && has_spread).then_some(group.target)
    }

    /// Returns whether a planned restart must wait for a slot.
    fn restart_needs_slot(&self) -> bool {
        let is_exempt = self.history == ContainerHistory::New
            || self.is_overdue
            || self.roster.get(self.config.id).is_none()
            || self.attempt.as_ref().is_some_and(Attempt::is_recovering)
            || self.group().is_some_and(|it| it.stage == Stage::Promoted)
            || self.may_fix_without_slot();
        !is_exempt
    }

    /// Returns whether the state can grant a slot.
    fn can_claim(&self) -> bool {
        let is_foreign = self.client.state().group.is_some() && self.group().is_none();
        *self.client.watch() == Watch::Live
            && self.client.error().is_none()
            && !is_foreign
            && self.roster.peers().len() <= crate::MAX_MEMBERS
    }

    /// Returns the time at which a restart or a Secret proceeds without a slot, because the state cannot grant one.
    /// Members time out one after another, because they usually start waiting together.
    fn slot_deadline(&self) -> Option<Duration> {
        let is_waiting = (self.local.wants_restart && !self.may_restart())
            || (self.local.secrets == Secrets::Waiting
                && !self.may_load_secrets()
                && !self.is_being_replaced());
        if !is_waiting || self.can_claim() {
            return None;
        }
        let settings = self.config.settings;
        let delay = settings
            .stability_window
            .saturating_mul(self.rank(|_| true));
        self.waiting_since()?
            .checked_add(settings.timeout)?
            .checked_add(delay)
    }

    /// Returns when the planned restart or the Secret began to wait.
    fn waiting_since(&self) -> Option<Duration> {
        self.since
            .restart
            .into_iter()
            .chain(self.since.secrets)
            .min()
    }

    /// Returns when this member next switches between a failed edit and the revision that it returned to.
    fn retry_deadline(&self) -> Option<Duration> {
        let (attempt, settings) = (self.attempt.as_ref()?, self.config.settings);
        self.group()?.failure()?;
        let (since, initial) = match self.since.failing {
            Some(since) => (since, RETRY_BACKOFF),
            // A program that starts slowly looks like a program that cannot start.
            None if attempt.reason == Reason::Retry || self.history == ContainerHistory::New => {
                (attempt.since, settings.stability_window)
            }
            None => return None,
        };
        let backoff =
            kubesup_settings::backoff::exponential(initial, self.retries, settings.timeout);
        since.checked_add(backoff)
    }

    /// Returns how many of the matching peers go before this member: followers by descending name, then the leader.
    fn rank(&self, matches: impl Fn(&Peer) -> bool) -> u32 {
        let peers = self.roster.peers().iter();
        let before = peers
            .filter(|peer| (self.local.leader || peer.name > self.config.name) && matches(peer));
        u32::try_from(before.count()).unwrap_or(u32::MAX)
    }

    /// Returns the request to send now.
    fn schedule(&mut self, now: Duration) -> Option<Request> {
        if !self.client.prepare(now) {
            return None;
        }
        let (reads, write, urgency) = (self.needed_reads(), self.plan(now), self.urgency());
        self.client
            .schedule(self.config.id, reads, write, urgency, now)
    }

    /// Orders this member among the members that probably want to make the same change.
    fn urgency(&self) -> Urgency {
        let is_suspect = matches!(self.progress(), Some(Progress::Failed(..)))
            && self.attempt.as_ref().is_some_and(Attempt::is_witness)
            && self.row().is_some_and(|row| !row.is_own_copy);
        if self.failed.is_some() || self.local.terminating || is_suspect {
            return Urgency::Urgent;
        }
        let (group, row) = (self.group(), self.row());
        // The canary of an unfinished edit also tries the next edit.
        if row.is_some_and(|row| row.slot.is_some() || self.is_only_member_with(row)) {
            return Urgency::After(Duration::ZERO);
        }
        let is_rival = |peer: &Peer| {
            peer.is_available() && group.and_then(|group| group.rows.get(&peer.id)) == row
        };
        let mut delay = RANK_DELAY * self.rank(is_rival);
        let mut others = self.roster.peers().iter();
        if others.any(|peer| peer.id != self.config.id && peer.is_available()) {
            if self.is_down() && group.is_none_or(|it| it.stage != Stage::Repairing) {
                delay += RANK_DELAY * u32::try_from(self.roster.size()).unwrap_or(0);
                delay += LEADER_DELAY * 2;
            } else if self.local.leader {
                delay += LEADER_DELAY;
            }
        }
        Urgency::After(delay)
    }

    /// Returns whether only this member has applied the revision in its row.
    fn is_only_member_with(&self, own: &Row) -> bool {
        let rows = self.group().into_iter().flat_map(|it| it.rows.values());
        !own.is_own_copy && rows.filter(|row| row.revision == own.revision).count() == 1
    }

    fn needed_reads(&self) -> Vec<Request> {
        let mut reads = Vec::new();
        let Some(group) = &self.client.state().group else {
            return reads;
        };
        if self.local.terminating {
            return reads;
        }
        if self.awaits_stored_copy() {
            reads.push(Request::Snapshot(group.stable));
        }
        if self.group().is_some() && self.latest().is_some_and(|latest| latest != group.target) {
            reads.push(Request::ConfigMaps);
        }
        let is_listed = |id| self.roster.get(id).is_some();
        if is_listed(self.config.id) && !group.rows.keys().all(|id| is_listed(*id)) {
            reads.push(Request::Pods);
        }
        reads
    }

    fn latest(&self) -> Option<SnapshotId> {
        self.local.latest.as_ref().map(ConfigMapSnapshot::revision)
    }

    fn permitted(&self) -> Option<SnapshotId> {
        self.attempt.as_ref().map(Attempt::revision)
    }

    fn is_own_copy(&self, revision: SnapshotId) -> bool {
        let mut copies = self.own_copy().into_iter().chain(&self.delivered);
        copies.any(|copy| copy.revision() == revision)
    }

    /// Returns the stable revision's Pod template, if this Pod has that template.
    fn stable_template(&self) -> Option<TemplateId> {
        let stable = self.group()?.stable_template?;
        (Some(stable.hash) == self.config.template_hash).then_some(stable.id)
    }

    /// Returns whether this may be one of many containers that keep exiting, whatever their revision is.
    fn may_be_crash_looping(&self) -> bool {
        self.has_restarted && self.history < ContainerHistory::Verified
    }

    /// Returns the progress of the permitted revision.
    fn progress(&self) -> Option<&Progress> {
        let (number, progress) = self.local.progress.as_ref()?;
        (*number == self.permission()?.attempt).then_some(progress)
    }

    fn row(&self) -> Option<&Row> {
        self.group()?.rows.get(&self.config.id)
    }

    /// Returns this member's row if the member may use its slot.
    fn slot(&self) -> Option<&Row> {
        if self.client.has_released() {
            return None;
        }
        self.row().filter(|row| row.slot.is_some())
    }

    fn is_down(&self) -> bool {
        self.local.health != Health::Healthy || !self.roster.is_available(self.config.id)
    }

    /// Returns whether the program is failing, or its Pod has never been available.
    fn needs_fix(&self) -> bool {
        let is_listed = self.roster.get(self.config.id).is_some();
        self.local.health == Health::Failing
            || (is_listed && self.history < ContainerHistory::Available)
    }

    /// Returns whether a change may be the fix that this member needs, and no slot can be granted for it.
    fn may_fix_without_slot(&self) -> bool {
        if self.group().is_none() && *self.client.watch() == Watch::Live {
            // Only a member that has been available can create the group.
            return self.needs_fix();
        }
        self.local.health == Health::Failing && !self.can_claim()
    }

    /// Returns whether this member is down for another reason than the change that it makes with its slot.
    fn was_down(&self) -> bool {
        let was_working = self.since.slot.is_some_and(|(_, was_down)| !was_down);
        self.is_down() && (self.local.health == Health::Failing || !was_working)
    }

    fn is_canary(&self, group: &Group) -> bool {
        group.canary.is_some_and(|it| it.pod == self.config.id)
    }

    fn workload(&self) -> Option<&Workload> {
        match &self.owner {
            Some(Owner::Known(workload)) => Some(workload),
            _ => None,
        }
    }

    /// Returns whether the workload is replacing its Pods, or has not been read yet.
    fn is_workload_updating(&self) -> bool {
        self.owner.is_none() || self.workload().is_some_and(|it| it.update.is_some())
    }

    fn min_ready(&self) -> Duration {
        self.workload().map_or(Duration::ZERO, |it| it.min_ready)
    }

    fn desired_replicas(&self) -> usize {
        self.workload().map_or(self.roster.size(), |it| it.replicas)
    }

    /// Returns whether enough members stay available if this member restarts.
    fn can_spare(&self, group: &Group) -> bool {
        let remaining = self.roster.peers().iter().filter(|peer| {
            let slot = group.rows.get(&peer.id).and_then(|row| row.slot);
            peer.id != self.config.id && peer.is_available() && slot != Some(Slot::Restart)
        });
        let desired = self.desired_replicas();
        self.is_down() || remaining.count() + group.budget(desired) >= desired
    }

    /// Returns whether another member of the newest Pod template is available without the target.
    fn has_working_peer(&self, group: &Group) -> bool {
        group.rows.iter().any(|(id, row)| {
            *id != self.config.id
                && self.roster.is_available(*id)
                && row.revision != group.target
                && self.is_newest(row.template)
        })
    }

    /// Returns whether a Pod with this [`Row::template`] has the newest template. Outside an update, all Pods have it.
    fn is_newest(&self, template: Option<TemplateId>) -> bool {
        !self.is_workload_updating() || template == self.workload().map(|it| it.template)
    }
}
