//! Implements one member's state machine: it records the inputs, selects a revision and schedules requests.

mod plan;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::roster::Roster;
use crate::{
    ConfigMapSnapshot, Entry, Event, Health, Input, Local, MemberConfig, Output, Peer, PodId,
    Problem, Progress, Request, Response, RolloutError, RolloutWatchUpdate, Row, RowState,
    SnapshotError, SnapshotId, State, Summary,
};

/// The delay between the writes of members with consecutive ranks.
/// A write usually reaches the other members' watches within this time.
const RANK_DELAY: Duration = Duration::from_millis(100);

/// The additional delay of the leader's writes.
/// The followers claim first even if their watches are slower.
const LEADER_DELAY: Duration = Duration::from_secs(1);

/// The delay before a write is repeated for the same `resourceVersion`. It doubles up to five times.
/// The watch usually delivers a newer version much sooner.
const WRITE_BACKOFF: Duration = Duration::from_secs(1);

/// The delay before a read is repeated, if it failed or contradicted a watch.
/// A stale watch usually catches up sooner, and a broken watch causes little load.
const READ_INTERVAL: Duration = Duration::from_secs(5);

/// A safeguard that the model tests can disable, to show that they detect its absence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Safeguard {
    SingleCanary,
    StartWithStable,
    OwnSlotCheck,
    FailOnVanishedPod,
    FailingFirst,
    SingleUseSlot,
}

/// The rollout state machine of one member. The [crate documentation](crate) describes how to use it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Member {
    config: MemberConfig,
    local: Local,
    roster: Roster,
    watch: Watch,
    /// The last readable state.
    state: State,
    view: View,
    selected: Option<ConfigMapSnapshot>,
    /// Whether the program was already failing when the revision was selected.
    excused: bool,
    /// Whether the member selected its revision without a slot, and the program may fail to start with it.
    may_need_fix: bool,
    /// The last known stable revision, which outlives a reset of the state.
    stable: Option<Stable>,
    /// A failure on this member that the state does not reflect yet.
    failed: Option<(SnapshotId, String)>,
    /// The start of a planned restart's wait for a slot.
    restart_since: Option<Duration>,
    /// Whether the planned restart may proceed without a slot.
    restart_forced: bool,
    in_flight: Option<InFlight>,
    /// The end of the delay for this member's rank.
    due: Option<Duration>,
    /// The error of the last request.
    error: Option<RolloutError>,
    #[cfg(test)]
    pub(crate) disabled: Option<Safeguard>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Watch {
    Disconnected,
    Live,
    Broken(Problem),
}

/// The values that are valid only for one `resourceVersion` of the state object.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
struct View {
    /// `None` until the first readable state arrives.
    version: Option<String>,
    reads: Reads,
    writes: u32,
    /// The earliest time for another write.
    backoff: Option<Duration>,
    /// Whether a write that frees this member's slot was sent. It can take effect at any time.
    released: bool,
}

/// The reads that started after the state was observed, and their results.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
struct Reads {
    sent: Vec<Request>,
    latest: Option<SnapshotId>,
    pods: Option<BTreeSet<PodId>>,
    expiry: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Stable {
    revision: SnapshotId,
    snapshot: Option<Result<ConfigMapSnapshot, SnapshotError>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct InFlight {
    /// Whether the view is unchanged since the request was sent.
    is_current: bool,
    /// `None` for a read. For a write, the events to report if it succeeds.
    events: Option<Vec<Event>>,
}

impl Member {
    /// Returns the member of a new process.
    pub fn new(config: MemberConfig) -> Member {
        Member {
            config,
            local: Local::default(),
            roster: Roster::default(),
            watch: Watch::Disconnected,
            state: State::default(),
            view: View::default(),
            selected: None,
            excused: false,
            may_need_fix: false,
            stable: None,
            failed: None,
            restart_since: None,
            restart_forced: false,
            in_flight: None,
            due: None,
            error: None,
            #[cfg(test)]
            disabled: None,
        }
    }

    /// Processes an input at the time `now` on a monotonic clock.
    pub fn step(&mut self, input: Input, now: Duration) -> Vec<Output> {
        let mut events = Vec::new();
        match input {
            Input::Local(local) => {
                if local.latest != self.local.latest {
                    self.view
                        .reads
                        .sent
                        .retain(|read| *read != Request::ConfigMaps);
                }
                self.local = local;
            }
            Input::Peers(peers) => self.roster.set_peers(peers, self.config.settings, now),
            Input::Observed(watch_update) => self.observe(watch_update),
            Input::Response(response) => events = self.receive(response, now),
            Input::Tick => {}
        }
        let is_live = self.watch == Watch::Live;
        if self
            .roster
            .refresh(self.config.id, &self.state, is_live, now)
        {
            self.restart_since = None;
        }
        self.track_stable();
        self.track_failure();
        if !self.local.terminating {
            self.select();
        }
        events.extend(self.track_restart(now));
        let request = self.schedule(now).map(Output::Request);
        events
            .into_iter()
            .map(Output::Event)
            .chain(request)
            .collect()
    }

    /// Returns the ConfigMaps that the service must use. `None` means that it must keep its last known good revision,
    /// or wait if it has none.
    pub fn selected(&self) -> Option<&ConfigMapSnapshot> {
        self.selected.as_ref()
    }

    /// Returns the last known stable revision of this member's variant.
    pub fn stable(&self) -> Option<SnapshotId> {
        self.stable.as_ref().map(|stable| stable.revision)
    }

    /// Returns the last known entry of this member's Pod template, or else of its variant.
    pub fn entry(&self) -> Option<&Entry> {
        let (entries, template) = (|| self.state.entries.iter(), self.config.template);
        let shared = entries().find(|entry| template.is_some() && entry.template == template);
        shared.or_else(|| entries().find(|entry| entry.variant == self.config.variant))
    }

    /// Returns whether the planned restart in [`Local::wants_restart`] may begin.
    pub fn may_restart(&self) -> bool {
        self.local.wants_restart
            && (self.restart_forced
                || self.slot().is_some()
                || self.is_failing()
                || self.failed.is_some()
                || !self.roster.has_served(self.config.id, &self.state))
    }

    /// Returns whether failed health checks must not fail the revision now, because another member is restarting.
    pub fn ignores_health(&self) -> bool {
        self.roster.is_restarting() && !self.is_updating()
    }

    /// Returns the next time after `now` at which the member needs an [`Input::Tick`].
    pub fn next_deadline(&self, now: Duration) -> Option<Duration> {
        let timers = [
            self.due,
            self.view.backoff,
            self.view.reads.expiry,
            self.restart_deadline(),
        ];
        let timers = timers.into_iter().flatten().chain(self.roster.deadlines());
        timers.filter(|deadline| *deadline > now).min()
    }

    /// Describes the last known state of the rollout, and this member's problems.
    pub fn summary(&self) -> Summary {
        let mut summary = Summary::new(&self.state, self.roster.peers());
        summary.problems = self.problems();
        summary
    }

    /// Returns the conditions that stop this member's rollout or weaken its guarantees.
    pub fn problems(&self) -> Vec<Problem> {
        if let Watch::Broken(problem) = &self.watch {
            return vec![problem.clone()];
        }
        let mut problems =
            crate::summary::problems(&self.state, self.entry(), self.roster.peers().len());
        problems.extend(self.error.clone().map(Problem::Request));
        if let Some(Stable {
            revision,
            snapshot: Some(Err(error)),
        }) = self.stable
        {
            problems.push(Problem::Snapshot(revision, error));
        }
        problems
    }

    fn observe(&mut self, watch_update: RolloutWatchUpdate) {
        self.watch = match watch_update {
            RolloutWatchUpdate::Disconnected => Watch::Disconnected,
            RolloutWatchUpdate::Unusable(error) => Watch::Broken(Problem::Request(error)),
            RolloutWatchUpdate::Present {
                state: Err(error), ..
            } => Watch::Broken(error.into()),
            RolloutWatchUpdate::Present {
                version,
                state: Ok(state),
            } => {
                self.state = state;
                if self.view.version.is_none() && self.has(Safeguard::OwnSlotCheck) {
                    let slot = self.row().filter(|_| self.is_updating());
                    let reason = "the container stopped while it was applying the revision";
                    self.failed = slot.map(|row| (row.revision, reason.to_owned()));
                }
                if self.view.version.as_ref() != Some(&version) {
                    self.view = View {
                        version: Some(version),
                        ..View::default()
                    };
                    if let Some(request) = &mut self.in_flight {
                        request.is_current = false;
                    }
                }
                Watch::Live
            }
        };
    }

    fn receive(&mut self, response: Result<Response, RolloutError>, now: Duration) -> Vec<Event> {
        let Some(InFlight { is_current, events }) = self.in_flight.take() else {
            return Vec::new();
        };
        self.error = response.as_ref().err().cloned();
        if events.is_some() {
            self.due = None;
            if is_current {
                self.view.backoff = Some(now + WRITE_BACKOFF * (1 << self.view.writes.min(5)));
                self.view.writes = self.view.writes.saturating_add(1);
            }
        } else if is_current {
            self.view.reads.expiry = Some(now + READ_INTERVAL);
        }
        match response {
            Ok(Response::Written) => return events.unwrap_or_default(),
            Ok(Response::ConfigMaps(latest)) if is_current => self.view.reads.latest = latest,
            // A list without this Pod may only show that the Service is being replaced.
            Ok(Response::Pods(pods)) if is_current && pods.contains(&self.config.id) => {
                self.view.reads.pods = Some(pods);
            }
            Ok(Response::Snapshot(version, result)) => {
                // In a newer version, the snapshot may be missing because another revision has become stable.
                let applies = match &result {
                    Ok(snapshot) => self.stable() == Some(snapshot.revision()),
                    Err(_) => is_current && self.view.version == Some(version),
                };
                if let Some(stable) = self.stable.as_mut().filter(|_| applies) {
                    stable.snapshot = Some(result);
                }
            }
            _ => {}
        }
        Vec::new()
    }

    fn track_stable(&mut self) {
        let Some(revision) = self.entry().map(|entry| entry.stable) else {
            return;
        };
        let snapshot = self.contents(revision).cloned().map(Ok);
        if snapshot.is_some() || self.stable() != Some(revision) {
            self.stable = Some(Stable { revision, snapshot });
        }
    }

    /// Records a failure of the selected revision, and forgets a failure that needs no further write or rollback.
    fn track_failure(&mut self) {
        let is_open = |member: &Member, revision: SnapshotId| match member.entry() {
            Some(entry) if entry.stable == revision || entry.promoted => false,
            Some(entry) => {
                entry.goal() == revision || member.row().is_some_and(|row| row.revision == revision)
            }
            None => member
                .stable()
                .is_some_and(|stable| stable != revision && member.contents(stable).is_some()),
        };
        if self
            .failed
            .as_ref()
            .is_some_and(|(revision, _)| !is_open(self, *revision))
        {
            self.failed = None;
        }
        match self.progress() {
            Some((_, Progress::Verified)) => self.excused = false,
            Some((revision, Progress::Failed(reason)))
                if is_open(self, revision)
                    && (!self.excused || self.local.health == Health::Healthy) =>
            {
                // A revision that is no longer the target fails only the member that is updating to it.
                let is_target = self.entry().is_none_or(|entry| entry.target == revision);
                if is_target || self.is_updating() {
                    self.failed = Some((revision, reason.chars().take(400).collect()));
                }
            }
            _ => {}
        }
    }

    fn select(&mut self) {
        let failed = self.failed.as_ref().map(|(revision, _)| *revision);
        let usable = |revision: SnapshotId| {
            if Some(revision) == failed {
                return None;
            }
            self.contents(revision)
        };
        let entry = self
            .entry()
            .filter(|_| !matches!(self.watch, Watch::Broken(_)));
        let goal = entry.map(Entry::goal).or(self.latest());
        let has_slot = |goal| self.slot().is_some_and(|row| row.is_updating_to(goal));
        let is_failing = self.is_failing() && self.has(Safeguard::FailingFirst);
        let is_promoted = entry.is_some_and(|entry| entry.promoted);
        let has_observed = self.view.version.is_some() || self.watch != Watch::Disconnected;

        let permitted =
            goal.filter(|goal| has_observed && (is_promoted || is_failing || has_slot(*goal)));
        let next = if let Some(goal) = permitted.and_then(usable) {
            Some(goal)
        } else if let Some(selected) = &self.selected {
            // Without a row, a member cannot claim a slot, and it cannot join with a failed revision.
            let is_stuck = entry.is_some()
                && self.row().is_none()
                && matches!(self.progress(), Some((_, Progress::Failed(_))));
            if Some(selected.revision()) == failed || is_stuck {
                self.stable().and_then(usable)
            } else {
                Some(selected)
            }
        } else if let Some(running) = self.running()
            && Some(running.revision()) != failed
        {
            Some(running)
        } else {
            self.initial(entry)
                .filter(|_| has_observed)
                .and_then(usable)
        };
        let next = next.cloned();
        self.may_need_fix &= is_promoted || self.local.health != Health::Healthy;
        if next != self.selected {
            // A slot holder must report the result, or it could use up the budget without ever failing the target.
            self.excused = is_failing && !self.is_updating();
            self.may_need_fix = self.excused || is_promoted;
            let is_adopted = self.selected.is_none() && self.running() == next.as_ref();
            self.local.attempt.take_if(|_| !is_adopted);
            self.selected = next;
        }
    }

    /// Returns the revision that a new process starts with.
    fn initial(&self, entry: Option<&Entry>) -> Option<SnapshotId> {
        let latest = self.latest();
        let Some(entry) = entry.filter(|_| self.has(Safeguard::StartWithStable)) else {
            return latest;
        };
        let is_target = latest == Some(entry.target);
        if is_target
            && entry.failure.is_none()
            && entry.is_target_verified()
            && self.failed.is_none()
        {
            latest
        } else if self.contents(entry.stable).is_some() || self.missing_snapshot().is_some() {
            Some(entry.stable)
        } else {
            latest.filter(|_| !is_target || entry.failure.is_none())
        }
    }

    /// Returns the stable revision if its snapshot has yet to be read.
    fn missing_snapshot(&self) -> Option<SnapshotId> {
        self.entry()?.snapshot_size?;
        let stable = self.stable.as_ref()?;
        stable.snapshot.is_none().then_some(stable.revision)
    }

    fn track_restart(&mut self, now: Duration) -> Option<Event> {
        if !self.local.wants_restart {
            (self.restart_since, self.restart_forced) = (None, false);
            return None;
        }
        self.restart_since.get_or_insert(now);
        self.restart_forced |= self.state.newest().is_some_and(|entry| entry.promoted);
        let has_expired = self
            .restart_deadline()
            .is_some_and(|deadline| deadline <= now);
        self.restart_forced |= has_expired;
        has_expired.then_some(Event::SlotTimeout)
    }

    /// Returns the time at which a restart proceeds without a slot. Members time out in waves, because they usually
    /// start waiting together.
    fn restart_deadline(&self) -> Option<Duration> {
        let since = self.restart_since.filter(|_| !self.may_restart())?;
        let settings = self.config.settings;
        let wave =
            self.rank(|_| true) as usize / settings.max_unavailable.of(self.roster.peers().len());
        let delay = settings
            .stability_window
            .saturating_mul(u32::try_from(wave).ok()?);
        since.checked_add(settings.timeout)?.checked_add(delay)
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
        if self.in_flight.is_some() || self.watch != Watch::Live {
            return None;
        }
        if self.view.reads.expiry.is_some_and(|expiry| expiry <= now) {
            self.view.reads = Reads::default();
        }
        let write = self.plan(now);
        let is_urgent = write.is_some() && (self.failed.is_some() || self.local.terminating);
        let needed = self.needed_reads();
        if write.is_none() && needed.is_empty() {
            (self.due, self.error, self.view.reads.expiry) = (None, None, None);
            self.view.reads.sent.clear();
            return None;
        }
        let mut unsent = needed
            .into_iter()
            .filter(|read| !self.view.reads.sent.contains(read));
        let read = unsent.next().filter(|_| !is_urgent);
        if read.is_none() && (write.is_none() || self.view.backoff.is_some_and(|end| now < end)) {
            return None;
        }
        let is_contended = !is_urgent
            && !matches!(read, Some(Request::Snapshot(_)))
            && !self.row().is_some_and(Row::holds_slot);
        if is_contended {
            let due = self.due.unwrap_or_else(|| now + self.delay());
            if now < *self.due.insert(due) {
                return None;
            }
        }
        let (request, events) = if let Some(read) = read {
            self.view.reads.sent.push(read.clone());
            (read, None)
        } else {
            let (patch, events) = write?;
            self.view.released |= !patch.state.row(self.config.id).is_some_and(Row::holds_slot);
            (Request::Write(patch), Some(events))
        };
        self.in_flight = Some(InFlight {
            is_current: true,
            events,
        });
        Some(request)
    }

    /// Returns the delay that orders this member among the members that probably want to make the same change.
    fn delay(&self) -> Duration {
        let row = self.row();
        let rank = self.rank(|peer| peer.is_available() && self.state.row(peer.id) == row);
        let is_last = self.local.leader && self.roster.peers().len() > 1;
        RANK_DELAY * rank + LEADER_DELAY * u32::from(is_last)
    }

    fn needed_reads(&self) -> Vec<Request> {
        if self.local.terminating {
            return Vec::new();
        }
        let mut reads = Vec::from_iter(self.missing_snapshot().map(Request::Snapshot));
        if let (Some(entry), Some(latest)) = (self.entry(), self.latest())
            && entry.target != latest
        {
            reads.push(Request::ConfigMaps);
        }
        let me = self.config.id;
        if self.roster.get(me).is_some()
            && self
                .state
                .rows()
                .any(|(id, _)| self.roster.get(*id).is_none())
        {
            reads.push(Request::Pods);
        }
        reads
    }

    fn latest(&self) -> Option<SnapshotId> {
        self.local.latest.as_ref().map(ConfigMapSnapshot::revision)
    }

    fn contents(&self, revision: SnapshotId) -> Option<&ConfigMapSnapshot> {
        let stable = self
            .stable
            .as_ref()
            .and_then(|stable| stable.snapshot.as_ref()?.as_ref().ok());
        let mut known = self.selected.iter().chain(&self.local.latest).chain(stable);
        known.find(|snapshot| snapshot.revision() == revision)
    }

    /// Returns the revision that the service is applying or running, unless it has failed.
    fn running(&self) -> Option<&ConfigMapSnapshot> {
        let (snapshot, progress) = self.local.attempt.as_ref()?;
        (!matches!(progress, Progress::Failed(_))).then_some(snapshot)
    }

    /// Returns the selected revision and its progress.
    fn progress(&self) -> Option<(SnapshotId, &Progress)> {
        let (snapshot, progress) = self.local.attempt.as_ref()?;
        (Some(snapshot) == self.selected.as_ref()).then_some((snapshot.revision(), progress))
    }

    fn row(&self) -> Option<&Row> {
        self.entry()?.rows.get(&self.config.id)
    }

    /// Returns whether the program is failing, or has not finished starting with a revision that cannot roll back.
    fn is_failing(&self) -> bool {
        let health = self.local.health;
        health == Health::Failing || (self.may_need_fix && health == Health::Starting)
    }

    fn is_updating(&self) -> bool {
        self.row()
            .is_some_and(|row| row.state == RowState::Updating)
    }

    /// Returns this member's row if the member may use its slot.
    fn slot(&self) -> Option<&Row> {
        let is_released = self.view.released && self.has(Safeguard::SingleUseSlot);
        self.row().filter(|row| row.holds_slot() && !is_released)
    }

    #[cfg(not(test))]
    #[expect(clippy::unused_self, reason = "only tests disable safeguards")]
    fn has(&self, _: Safeguard) -> bool {
        true
    }
}

#[cfg(test)]
impl Member {
    fn has(&self, safeguard: Safeguard) -> bool {
        self.disabled != Some(safeguard)
    }

    /// Ends the delay for the rank, so that the model needs no clock for it. Returns whether a delay was running.
    pub(crate) fn skip_delay(&mut self, now: Duration) -> bool {
        self.due.take_if(|due| *due > now).is_some() && self.due.replace(now).is_none()
    }

    /// Returns whether the member waits before it repeats a request.
    pub(crate) fn is_backing_off(&self) -> bool {
        self.in_flight.is_none()
            && (self.view.backoff.is_some() || self.view.reads.expiry.is_some())
    }

    /// Ends the waits of [`Member::is_backing_off`].
    pub(crate) fn skip_backoff(&mut self) {
        (self.view.backoff, self.view.writes, self.view.reads) = (None, 0, Reads::default());
    }
}
