//! Makes the decisions that concern a whole large group.
//!
//! The planner repeats one cycle: it surveys the group, and computes the next state from the survey. It remembers only
//! timers, so any member can replace it at any time.
//!
//! | Module | Decision |
//! |---|---|
//! | `observe` | What the planner knows when it [advances](crate::advance) the group. |
//! | `trial` | Whether the target has passed its trial, and which member is the canary. |
//! | `wave` | The members of the next wave. |
//! | This file | When to survey, close a wave, audit the reports, clean up, shrink the group and resign. |

mod observe;
mod trial;
mod wave;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use self::observe::{observe, working_rows};
use self::trial::{Trial, follow_canary};
use self::wave::Scheduler;
use super::census::{Census, Entry, Presence};
use super::survey::{self, Reports};
use super::waves::SHORT_LEASE;
use super::{
    Example, Mark, Overview, PlannerRole, Progress, Report, ShardPatch, Survey, Wave, Waves,
};
use crate::advance::{LastWindow, Pods, advance, record_stable_context};
use crate::client::StateWrite;
use crate::member::RELEASE_DELAY;
use crate::summary::annotated_phase;
use crate::{
    CheckResult, ConfigMapRevision, ConfigMapRevisionId, Group, Load, Outcome, PodId, Request,
    RolloutPhase, RolloutSettings, RolloutState, Row, SecretsId, Stage, Update, Workload,
};

/// The shortest and the longest time between two surveys. The time grows while the group makes no progress.
const SURVEY_INTERVAL: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

/// How long the group makes no progress before the planner takes a [`LONG_LEASE`].
const STALL_TIME: Duration = Duration::from_secs(60);

/// The lease of a planner that waits, for example for a rolling update. Every renewal is sent to every member.
const LONG_LEASE: Duration = Duration::from_secs(240);

/// How long a planner without work waits before it resigns. The EndpointSlices can lag behind the Pods for that long.
const LINGER: Duration = Duration::from_secs(5);

/// How long a wave stays open after its last member has responded, if others have not.
const WAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the report of an available Pod is missing before the planner begins an audit.
const AUDIT_DELAY: Duration = Duration::from_secs(3);

/// The minimum time between two audits. Each makes every member read its shard.
const AUDIT_INTERVAL: Duration = Duration::from_secs(20);

/// The maximum number of examples in the overview. A group normally has one to four kinds of members.
const MAX_EXAMPLES: usize = 16;

/// The facts about the planner's own member.
#[derive(Debug, Clone)]
pub struct Host<'a> {
    /// The member's long ID.
    pub id: PodId,
    pub settings: RolloutSettings,
    /// Whether the state describes other ConfigMaps than the member's.
    pub is_foreign: bool,
    /// The member's latest revision, unless it is foreign.
    pub latest: Option<ConfigMapRevisionId>,
    /// The same revision, if a consistent read has confirmed it after the state was observed.
    pub fresh_latest: Option<ConfigMapRevisionId>,
    /// Whether the member lacks the permission for its report.
    pub is_forbidden: bool,
    /// The member's latest Secrets.
    pub secrets: SecretsId,
    /// When the latest revision last changed.
    pub edited_at: Duration,
    /// When the member observed the last renewal of its lease.
    pub renewed_at: Duration,
    /// When every member has had time to reconnect after the last outage of the API server. `None` during an outage.
    pub reconnected_at: Option<Duration>,
    /// Whether the member would claim the role again if it resigned.
    pub has_work: bool,
    /// The revisions whose content the member has.
    pub copies: Vec<&'a ConfigMapRevision>,
}

/// The result of a survey, in the form that the rules need.
struct Situation<'a> {
    census: &'a Census,
    /// The workload. Its `update` is already the result of [`Workload::unfinished_update`].
    workload: &'a Workload,
    /// The wave that was open during the survey.
    wave: Option<Wave>,
    /// Whether the survey began so long after the edit that it shows a Pod template of the same release.
    is_edit_due: bool,
    is_harmed: bool,
    now: Duration,
}

impl Situation<'_> {
    fn is_updating(&self) -> bool {
        self.workload.update.is_some()
    }
}

/// The responses to the open wave.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Offer {
    number: u64,
    /// The members that have not responded, and their reports.
    waiting: BTreeMap<PodId, Option<Arc<Report>>>,
    progress_at: Duration,
}

/// The values whose change shows that the group makes progress.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Activity {
    mark: Mark,
    busy: usize,
    waiting: usize,
    verified: Option<usize>,
}

/// The state of one term of a planner.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Planner {
    census: Census,
    /// When the last survey began, and the state's mark at that time.
    survey: Option<(Duration, Mark)>,
    /// The last activity, and when it changed.
    activity: Option<(Activity, Duration)>,
    /// The target, and when this planner first observed it.
    target: Option<(ConfigMapRevisionId, Duration)>,
    last_window: LastWindow,
    offer: Option<Offer>,
    audited_at: Option<Duration>,
    /// When the planner last found work.
    worked_at: Option<Duration>,
    cleanup: Vec<ShardPatch>,
}

impl Planner {
    /// Returns when the next request is due. `state` must name this member as the planner.
    pub fn next_request_at(&self, state: &RolloutState, host: &Host<'_>) -> Duration {
        let (Some((surveyed_at, _)), true) = (&self.survey, self.cleanup.is_empty()) else {
            return Duration::ZERO;
        };
        let (shortest, longest) = SURVEY_INTERVAL;
        let has_changed =
            self.activity.as_ref().map(|(it, _)| &it.mark) != Mark::of(state).as_ref();
        let quiet = surveyed_at.saturating_sub(self.active_at(host));
        let interval = if has_changed {
            shortest
        } else {
            (quiet / 10).clamp(shortest, longest)
        };
        (*surveyed_at + interval).min(renewal_at(state, host).max(*surveyed_at + shortest))
    }

    /// Returns the next request. Pass the result of a survey to [`Planner::review`], and ignore any other result.
    pub fn request(&mut self, state: &RolloutState, now: Duration) -> Option<Request> {
        if let Some(patch) = self.cleanup.pop() {
            return Some(Request::PatchShard(patch));
        }
        self.survey = Some((now, Mark::of(state)?));
        Some(Request::Survey)
    }

    /// Returns the write that must replace exactly this state, or `None` if it needs no change.
    pub fn review(
        &mut self,
        survey: &Survey,
        state: &RolloutState,
        host: &Host<'_>,
        now: Duration,
    ) -> Option<StateWrite> {
        let ((stored, waves), (began_at, mark)) = (state.large()?, self.survey.clone()?);
        if Mark::of(state)? != mark {
            return None;
        }
        let (reports, leftovers) = reports_or_rows(survey, state, stored, waves);
        self.census.update(&survey.peers, &reports, now);
        let mut group = survey::merge(stored, &survey.peers, &reports);
        let workload = survey.workload.as_ref().unwrap_or(&waves.overview.workload);
        let workload = Workload {
            update: (survey.workload.as_ref())
                .and_then(|it| it.unfinished_update(Some(&group), &survey.peers)),
            updated_replicas: None,
            ..workload.clone()
        };
        self.track_activity(mark, &group, now);
        self.target.take_if(|(target, _)| *target != stored.target);
        let (_, target_since) = *self.target.get_or_insert((stored.target, now));
        let is_wave_over = self.follow_wave(waves, now);

        // The census is moved, so that the rules can read it while the planner changes its timers.
        let census = std::mem::take(&mut self.census);
        let is_broken = |row: &Row| row.outcome == Outcome::Broken;
        let mut situation = Situation {
            census: &census,
            workload: &workload,
            wave: waves.wave,
            is_edit_due: began_at >= target_since + RELEASE_DELAY,
            is_harmed: group.stage != Stage::Promoted && group.rows.values().any(is_broken),
            now,
        };
        let seen = observe(&group, &situation, host);
        // No planner may have run since the context last changed, and the next edit needs it for a revert.
        record_stable_context(&mut group, &seen);
        let events = advance(&mut group, &seen, &mut self.last_window, |group| {
            follow_canary(group, &situation);
        });
        situation.is_edit_due &= group.target == stored.target;
        let store = group.store_copy(host.copies.iter().copied());

        let mut next = waves.clone();
        next.overview = overview(&group, &situation, host);
        next.follow_stage(stored, &group);
        let next = if let Some(small) = end_large_group(&group, &situation, state, host) {
            Some(small)
        } else {
            let has_changed = (group.target, &group.stage) != (stored.target, &stored.stage)
                || !has_same_rules(&next.overview, &waves.overview);
            match waves.wave {
                Some(_) if is_wave_over || has_changed => next.close(),
                Some(_) => {}
                // A member that has joined since the last wave would ignore the next one, which is the canary's.
                None if group.target != stored.target => next.close(),
                None => self.open_wave(&mut group, &mut next, &situation, host),
            }
            self.audit(&mut next, &situation);
            self.keep_or_resign(&group, &mut next, &situation, survey, host);
            (group.rows, group.warnings) = (leftovers, Vec::new());
            group.startup_change = None;
            renew(state, group, next, host, now)
        };
        self.census = census;
        next.map(|next| StateWrite {
            next,
            store,
            events,
        })
    }

    /// Returns when the group last made progress.
    fn active_at(&self, host: &Host<'_>) -> Duration {
        let changed_at = self.activity.as_ref().map(|(_, at)| *at);
        changed_at.unwrap_or_default().max(host.edited_at)
    }

    fn track_activity(&mut self, mark: Mark, group: &Group, now: Duration) {
        let is_waiting =
            |entry: &Entry| entry.report.as_ref().is_some_and(|it| !it.wants.is_empty());
        let activity = Activity {
            mark,
            busy: (self.census).count(|entry| entry.is_busy() && entry.report.is_some()),
            waiting: self.census.count(is_waiting),
            verified: group
                .is_in_trial()
                .then(|| Trial::new(group.target, &self.census).verified),
        };
        self.activity.take_if(|(previous, _)| *previous != activity);
        self.activity.get_or_insert((activity, now));
    }

    /// Records the responses to the open wave, and returns whether it is over.
    ///
    /// The wave stays open for one survey after the last response, so that this member can pass its fence.
    fn follow_wave(&mut self, waves: &Waves, now: Duration) -> bool {
        self.offer.take_if(|offer| offer.number != waves.number);
        let (Some(wave), Some(offer)) = (waves.wave, &mut self.offer) else {
            return true;
        };
        let before = offer.waiting.len();
        (offer.waiting)
            .retain(|id, report| self.census.get(*id).is_some_and(|it| it.report == *report));
        if offer.waiting.len() < before {
            offer.progress_at = now;
            return false;
        }
        if before > 0 && now < offer.progress_at + WAVE_TIMEOUT + wave.spread() {
            return false;
        }
        for id in std::mem::take(&mut offer.waiting).into_keys() {
            self.census.record_ignored_wave(id);
        }
        true
    }

    fn open_wave(
        &mut self,
        group: &mut Group,
        waves: &mut Waves,
        situation: &Situation<'_>,
        host: &Host<'_>,
    ) {
        let scheduler = Scheduler {
            group,
            situation,
            planner: host.id,
        };
        let Some(next) = scheduler.next_wave() else {
            return;
        };
        group.canary = next.canary.or(group.canary);
        waves.open(next.wave);
        let report = |id| situation.census.get(id).and_then(|it| it.report.clone());
        self.offer = Some(Offer {
            number: waves.number,
            waiting: (next.candidates.into_iter().map(|id| (id, report(id)))).collect(),
            progress_at: situation.now,
        });
    }

    /// Asks the members to verify their reports if one is missing. The Pods of a release may not write any.
    fn audit(&mut self, waves: &mut Waves, situation: &Situation<'_>) {
        let is_missing =
            |entry: &Entry| entry.is_awaited() && entry.missing_for >= Some(AUDIT_DELAY);
        let is_due = (self.audited_at).is_none_or(|at| at + AUDIT_INTERVAL <= situation.now);
        if is_due && !situation.is_updating() && situation.census.any(is_missing) {
            waves.audit = waves.audit.wrapping_add(1);
            self.audited_at = Some(situation.now);
        }
    }

    /// Chooses the lease, or resigns. Cleans up the shards while no wave is waiting for the next survey.
    fn keep_or_resign(
        &mut self,
        group: &Group,
        waves: &mut Waves,
        situation: &Situation<'_>,
        survey: &Survey,
        host: &Host<'_>,
    ) {
        let (census, now) = (situation.census, situation.now);
        let is_stalled = now >= self.active_at(host) + STALL_TIME;
        // The phase is about to change if an available member is finishing a change that needs no wave.
        let is_finishing = group.rows.iter().any(|(id, row)| {
            let is_pending = row.outcome == Outcome::Pending
                || row.load == Load::Pending
                || row.check == CheckResult::Pending;
            is_pending && census.is_available(*id)
        });
        let has_work =
            Self::has_work(group, waves, situation, host) || (is_finishing && !is_stalled);
        let expiries = expire_reports(group, census, survey, host);
        if has_work || !expiries.is_empty() || self.worked_at.is_none() {
            self.worked_at = Some(now);
        }
        let is_idle = self.worked_at.is_some_and(|at| at + LINGER <= now);
        // Without its own endpoint, the planner may only be seeing a Service that is being replaced.
        if (is_stalled || !has_work) && !is_idle && is_listed(census, host.id) {
            let listed: BTreeSet<_> = survey.peers.iter().map(|peer| peer.id).collect();
            let has_departed =
                |id| !listed.contains(&id) && census.get(id).is_none_or(Entry::has_departed);
            let patches = survey
                .shards
                .iter()
                .filter_map(|it| it.cleanup(has_departed));
            self.cleanup = patches.collect();
        }
        self.cleanup.extend(expiries);
        if is_idle {
            waves.planner = PlannerRole::Vacant;
        } else if let PlannerRole::Held { lease, .. } = &mut waves.planner {
            *lease = if is_stalled { LONG_LEASE } else { SHORT_LEASE };
        }
    }

    /// Returns whether the group is waiting for something that only a planner would notice.
    fn has_work(group: &Group, waves: &Waves, situation: &Situation<'_>, host: &Host<'_>) -> bool {
        let scheduler = Scheduler {
            group,
            situation,
            planner: host.id,
        };
        // The edit of an undone release waits for the user, whose command asks for a planner.
        let is_held = group.is_undone(situation.workload) && !situation.is_updating();
        let is_rolling_out = if group.stage == Stage::Promoted {
            // A promoted edit ends only if it works on some member, which then claims the role.
            working_rows(group, situation.census).any(|row| row.revision == group.target)
        } else {
            group.phase() == RolloutPhase::Progressing && !is_held
        };
        // A paused update can last forever. Its next Pod asks for a planner.
        let is_releasing = match situation.workload.update {
            Some(update) => update == Update::Progressing,
            None => group.template != Some(situation.workload.template),
        };
        let is_unsettled = |entry: &Entry| {
            (entry.is_busy() || entry.presence == Presence::Unlisted) && !entry.is_overdue()
        };
        host.has_work
            || is_rolling_out
            || is_releasing
            || situation.is_harmed
            || waves.wave.is_some()
            || situation.census.any(is_unsettled)
            || scheduler.has_demand()
    }
}

/// Returns the patches that remove what the reports of dead members still claim. Otherwise, every later planner would
/// wait for them again. A member that turns out to be alive overwrites the change with its next report.
fn expire_reports(
    group: &Group,
    census: &Census,
    survey: &Survey,
    host: &Host<'_>,
) -> Vec<ShardPatch> {
    let unavailable = census
        .entries()
        .filter(|it| it.presence == Presence::Unavailable);
    let patches = unavailable.filter_map(|entry| {
        let mut report = Report::clone(entry.report.as_ref()?);
        // A changed report would restart the wait for a canary.
        if entry.is_overdue() && report.is_busy() && !group.is_in_trial() {
            (report.row.slot, report.row.drain) = (None, None);
        }
        // A running member would have reported the Secrets that have replaced the harmful ones.
        let is_outdated =
            entry.is_overdue() && !host.is_foreign && report.row.secrets != host.secrets;
        if is_outdated || group.stage == Stage::Promoted {
            report.has_untested_secrets = false;
            if report.row.outcome == Outcome::Broken {
                report.row.outcome = Outcome::Pending;
            }
        }
        if entry.report.as_deref() == Some(&report) {
            return None;
        }
        let stored = survey
            .shards
            .iter()
            .find_map(|it| it.entries().get(&entry.id))?;
        Some(ShardPatch::of_member(entry.id, Some(&stored.value), Some(&report)).0)
    });
    patches.collect()
}

fn is_listed(census: &Census, id: PodId) -> bool {
    census
        .get(id)
        .is_some_and(|it| it.presence != Presence::Unlisted)
}

/// Returns the reports, and the rows that must stay in the state.
///
/// A row of the small group takes the place of a report until its member has written one. It can hold a slot.
fn reports_or_rows(
    survey: &Survey,
    state: &RolloutState,
    stored: &Group,
    waves: &Waves,
) -> (Reports, BTreeMap<PodId, Row>) {
    let (mut reports, mut leftovers) = (survey.reports(state), BTreeMap::new());
    for peer in survey.peers.iter().filter(|peer| !peer.terminating) {
        if let Some(row) = stored.rows.get(&peer.id.short())
            && !reports.contains_key(&peer.id)
        {
            reports.insert(peer.id, Arc::new(Report::new(waves.era, *row)));
            leftovers.insert(peer.id.short(), *row);
        }
    }
    (reports, leftovers)
}

fn overview(group: &Group, situation: &Situation<'_>, host: &Host<'_>) -> Overview {
    let census = situation.census;
    let examples: BTreeSet<_> = working_rows(group, census).map(Example::of).collect();
    let phase = match annotated_phase(&RolloutState::new(Some(group.clone()))) {
        Some(phase) if phase == RolloutPhase::Failed || !census.any(Entry::is_awaited) => phase,
        _ => RolloutPhase::Progressing,
    };
    Overview {
        workload: situation.workload.clone(),
        examples: examples.into_iter().take(MAX_EXAMPLES).collect(),
        is_harmed: situation.is_harmed,
        is_forbidden: host.is_forbidden,
        phase,
        progress: Progress {
            desired: situation.workload.replicas,
            available: census.count(Entry::is_available),
            updated: (group
                .rows
                .values()
                .filter(|row| row.revision == group.target))
            .count(),
        },
    }
}

/// Returns whether a member may take a slot under the same conditions with both overviews.
fn has_same_rules(a: &Overview, b: &Overview) -> bool {
    let rules = |it: &Overview| (it.workload.template, it.workload.update, it.is_harmed);
    rules(a) == rules(b)
}

/// Returns the next state if the group becomes small, or if the members that the state describes have all left.
fn end_large_group(
    group: &Group,
    situation: &Situation<'_>,
    state: &RolloutState,
    host: &Host<'_>,
) -> Option<RolloutState> {
    let (census, replicas) = (situation.census, situation.workload.replicas);
    if host.is_foreign && group.rows.is_empty() && is_listed(census, host.id) {
        return Some(RolloutState::new(None));
    }
    // A member that needs its peers cannot work in a large group.
    let needs_peers = |entry: &Entry| entry.report.as_ref().is_some_and(|it| it.needs_peers);
    let size = replicas.max(
        census
            .running()
            .filter(|it| is_listed(census, it.id))
            .count(),
    );
    let must_shrink = census.running().any(needs_peers);
    let is_small =
        state.limit.is_far_above(size) || (must_shrink && !state.limit.is_exceeded_by(replicas));
    let is_quiet = situation.wave.is_none() && !census.any(|it| it.is_busy() || it.is_changing());
    if !is_small || !is_quiet {
        return None;
    }
    let mut small = group.clone();
    // No member is using a slot, and a slot in a row would be usable.
    let rows = group.rows.iter();
    small.rows = rows
        .map(|(id, row)| (id.short(), Row { slot: None, ..*row }))
        .collect();
    if let Some(canary) = &mut small.canary {
        canary.pod = canary.pod.short();
    }
    if let Some((pod, _)) = &mut small.rejection {
        *pod = pod.short();
    }
    Some(RolloutState::new(Some(small)))
}

/// Returns when the lease must be renewed.
fn renewal_at(state: &RolloutState, host: &Host<'_>) -> Duration {
    match state.large().map(|(_, waves)| waves.planner) {
        Some(PlannerRole::Held { lease, .. }) => host.renewed_at.saturating_add(lease / 2),
        _ => Duration::MAX,
    }
}

/// Returns the next state with a renewed lease, or `None` if no member needs its changes yet.
fn renew(
    state: &RolloutState,
    group: Group,
    mut waves: Waves,
    host: &Host<'_>,
    now: Duration,
) -> Option<RolloutState> {
    // Every write is sent to every member, so numbers that keep changing wait for the next necessary write.
    let essence = |group: &Group, waves: &Waves| {
        let (mut group, mut waves) = (group.clone(), waves.clone());
        let replicas = std::mem::take(&mut waves.overview.workload.replicas);
        waves.overview.progress = Progress::default();
        let has_rows = !std::mem::take(&mut group.rows).is_empty();
        let size = (
            state.limit.is_exceeded_by(replicas),
            state.limit.is_far_above(replicas),
        );
        (group, waves, has_rows, size)
    };
    let (stored, previous) = state.large()?;
    if essence(&group, &waves) == essence(stored, previous) && now < renewal_at(state, host) {
        return None;
    }
    if let PlannerRole::Held { renewals, .. } = &mut waves.planner {
        *renewals = renewals.wrapping_add(1);
    }
    Some(RolloutState::with_waves(group, waves))
}
