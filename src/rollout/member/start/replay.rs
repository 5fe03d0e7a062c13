//! Starts a program with an older revision if it cannot start with the stable revision, and then reloads each later one.
//!
//! ```text
//!               newest                  started
//! tries         D ──fails──▶ C ──fails──▶ B
//!                                         │ starts
//! then reloads  D ◀───────── C ◀──────────┘
//! ```
//!
//! The program thus loads what its peers have loaded, in the same order. If C revokes access and the program silently
//! ignores D, the new Pod denies that access too. The Pod is neither ready nor a candidate for leadership meanwhile.
//!
//! | Situation | Behavior |
//! |---|---|
//! | The program runs, but is never healthy. | After `rollout-timeout`, it restarts once, with the last revision that has started. |
//! | The same in the canary's test, or after the group has reported it. | The wait is twice the time of an earlier start, and one window. |
//! | The program runs with an older revision, but is not healthy. | After one window, it reloads the next revision, which can be the fix. |
//! | No revision starts, or a reload fails or needs a restart. | The program stops, and keeps trying the attempted revision. Another round follows with backoff. |
//! | An older revision is missing or damaged. | The replay goes no further back, because that revision may have revoked access. |
//! | The API server is unreachable. | The older revisions cannot be read, so the program keeps trying the attempted revision. |
//!
//! Each older revision opens the program's persistent data. A startup setting that no restart rule lists keeps its
//! value from the revision that has started, which can be newer than the value in the other Pods.
//!
//! A replay is a part of one attempt. It replaces the [`AttemptSpec`] that the service receives, and the other rules
//! see only a program that is still starting. Every function here is pure, and `replay_facts.rs` connects the member.

use std::time::Duration;

use kubesup_settings::backoff::exponential;

use crate::history::MAX_REVISIONS;
use crate::{
    AttemptProgress, AttemptSpec, Cause, ConfigMapRevision, ConfigMapRevisionId, Failure,
    ReplayPhase,
};

/// How long a failed start waits for the history. The start is then repeated, in case the API server is down.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the program keeps each revision. A reload command can return before the program has read the files.
const STEP_TIME: Duration = Duration::from_secs(2);

/// The initial and the maximum time between two rounds, if no revision has started.
///
/// The program keeps trying the attempted revision meanwhile, so the end of an outage rarely causes a fallback.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(300));

/// The situation of the member's attempt.
#[derive(Debug, Clone)]
pub struct Facts<'a> {
    pub attempt: &'a AttemptSpec,
    /// Whether older revisions may replace the attempted one.
    pub may_fall_back: bool,
    /// The last revision with which a start has failed, if that may be a reason to fall back.
    pub failed_start: Option<(ConfigMapRevisionId, Failure)>,
    /// The progress of the [granted](Replay::granted) revision.
    pub progress: Option<&'a AttemptProgress>,
    pub started_with: Option<ConfigMapRevisionId>,
    pub loaded: Option<ConfigMapRevisionId>,
    pub stability_window: Duration,
}

/// A result that the member reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// The program has started with this older revision, after this failure of the attempted revision.
    Started(ConfigMapRevisionId, Failure),
    /// The round has ended without success, after it has tried this many older revisions.
    Exhausted(usize),
}

/// The state machine of a container's replays.
#[derive(Debug, Default)]
pub struct Replay {
    state: State,
    /// Replaces the member's attempt, also after the replay has ended.
    step: Option<AttemptSpec>,
    /// Whether the program has, or may be about to start with, an older revision.
    is_outdated: bool,
    /// The oldest revision that this round has tried. A program that seemed to start with it can exit later.
    tried: Option<ConfigMapRevisionId>,
    failed_rounds: u32,
    not_before: Duration,
    /// The revisions that this container's programs have loaded, with the oldest first.
    known: Vec<ConfigMapRevisionId>,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Idle,
    Reading {
        until: Duration,
        /// The revision whose start has failed.
        failed: ConfigMapRevisionId,
        failure: Failure,
        /// The response.
        older: Option<Vec<ConfigMapRevision>>,
    },
    Replaying(Path),
}

#[derive(Debug)]
struct Path {
    /// The attempted revision, and then its predecessors.
    revisions: Vec<ConfigMapRevision>,
    /// The index of the revision that the program starts with.
    base: usize,
    /// The index of the granted revision.
    position: usize,
    /// When the next step begins, once the program has loaded this one.
    next_at: Option<Duration>,
    was_healthy: bool,
    failure: Failure,
}

/// What follows a report about the granted revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Move {
    Stay,
    StartWith(usize),
    /// Reloads the next revision after this time.
    Reload(Duration),
    GiveUp,
}

impl Path {
    /// Returns the index of the revision to start with after this one has failed.
    fn older_than(&self, index: usize, cause: Cause) -> Move {
        let last = self.revisions.len() - 1;
        let failed = self.revisions.get(..=index).unwrap_or_default();
        // A program that only stays unhealthy may be slow, so it restarts at most once.
        let first = if cause == Cause::Health { last } else { 0 };
        let mut older = self.revisions.iter().enumerate().skip(first);
        let next = older.find(|(_, it)| !failed.contains(it));
        next.map_or(Move::GiveUp, |(index, _)| Move::StartWith(index))
    }

    /// `patience` is how long a program that is not healthy yet keeps a revision.
    fn next_move(&self, facts: &Facts<'_>, patience: Duration) -> Move {
        let is_base = self.position == self.base;
        let is_loaded =
            facts.loaded == self.revisions.get(self.position).map(ConfigMapRevision::id);
        let cause = match facts.progress {
            // A later revision can be the one that makes the program healthy.
            Some(AttemptProgress::Pending) if is_loaded && self.position > 0 => {
                return Move::Reload(patience);
            }
            None | Some(AttemptProgress::Pending) => return Move::Stay,
            Some(AttemptProgress::Healthy | AttemptProgress::Verified) => {
                return Move::Reload(STEP_TIME);
            }
            Some(AttemptProgress::Error(cause, _)) => *cause,
        };
        match (cause, self.older_than(self.base, cause)) {
            (Cause::Exit, next) => next,
            (Cause::Rejected, next) if is_base => next,
            (Cause::Health, next @ Move::StartWith(_)) if !self.was_healthy => next,
            (Cause::Health, _) if is_loaded => Move::Reload(STEP_TIME),
            // No revision may be skipped.
            (Cause::Rejected, _) => Move::GiveUp,
            (Cause::Reload, _) if self.was_healthy => Move::GiveUp,
            (Cause::Health | Cause::Reload, _) => Move::Stay,
        }
    }
}

impl Replay {
    /// Returns the attempt that the service must follow.
    pub fn granted<'a>(&'a self, attempt: &'a AttemptSpec) -> &'a AttemptSpec {
        self.step.as_ref().unwrap_or(attempt)
    }

    pub fn phase(&self) -> ReplayPhase {
        match self.state {
            State::Reading { .. } => ReplayPhase::Reading,
            State::Replaying(_) => ReplayPhase::Replaying,
            State::Idle if self.is_outdated => ReplayPhase::Abandoned,
            State::Idle => ReplayPhase::Idle,
        }
    }

    /// Returns whether no round has failed since the program last worked.
    pub fn is_first_round(&self) -> bool {
        self.failed_rounds == 0
    }

    /// Returns whether the replay waits for the predecessors of the attempted revision.
    pub fn awaits_history(&self) -> bool {
        matches!(self.state, State::Reading { older: None, .. })
    }

    /// Accepts the response. Unless it `is_trusted`, a forged revision is left out, because it is not known here.
    pub fn receive(&mut self, predecessors: &[ConfigMapRevision], is_trusted: bool) {
        if let State::Reading { older, .. } = &mut self.state {
            let is_usable = |it: &&ConfigMapRevision| is_trusted || self.known.contains(&it.id());
            *older = Some(predecessors.iter().filter(is_usable).cloned().collect());
        }
    }

    pub fn deadline(&self) -> Option<Duration> {
        match &self.state {
            State::Idle => Some(self.not_before),
            State::Reading { until, .. } => Some(*until),
            State::Replaying(path) => path.next_at,
        }
    }

    /// Ends the replay, because the member begins another attempt. Returns whether that attempt needs a new process.
    pub fn abandon(&mut self) -> bool {
        (self.state, self.step, self.tried) = (State::Idle, None, None);
        self.is_outdated
    }

    /// Makes the next transition, if one is due.
    pub fn advance(&mut self, facts: &Facts<'_>, now: Duration) -> Option<Finding> {
        if let Some(loaded) = facts.loaded.filter(|it| self.known.last() != Some(it)) {
            self.known.retain(|it| *it != loaded);
            self.known.push(loaded);
            self.known
                .drain(..self.known.len().saturating_sub(MAX_REVISIONS + 1));
        }
        match std::mem::take(&mut self.state) {
            State::Idle => {
                self.watch(facts, now);
                None
            }
            State::Reading {
                failed,
                failure,
                older: Some(older),
                ..
            } => self.begin(older, failed, failure, facts, now),
            State::Reading { until, .. } if until <= now => Some(self.give_up(0, facts, now)),
            State::Replaying(path) => self.follow(path, facts, now),
            reading @ State::Reading { .. } => {
                self.state = reading;
                None
            }
        }
    }

    /// Waits for a failed start.
    fn watch(&mut self, facts: &Facts<'_>, now: Duration) {
        self.is_outdated &= facts.started_with != Some(facts.attempt.config_maps.id());
        if let Some((failed, failure)) = facts.failed_start.clone() {
            if facts.may_fall_back && self.not_before <= now {
                self.state = State::Reading {
                    until: now + READ_TIMEOUT,
                    failed,
                    failure,
                    older: None,
                };
            }
        } else if facts.progress == Some(&AttemptProgress::Verified) {
            (self.tried, self.failed_rounds, self.not_before) = (None, 0, Duration::ZERO);
        }
    }

    fn begin(
        &mut self,
        older: Vec<ConfigMapRevision>,
        failed: ConfigMapRevisionId,
        failure: Failure,
        facts: &Facts<'_>,
        now: Duration,
    ) -> Option<Finding> {
        let revisions = [vec![facts.attempt.config_maps.clone()], older].concat();
        let index_of = |id| revisions.iter().position(|it| it.id() == id);
        let index = index_of(failed)?.max(self.tried.and_then(index_of).unwrap_or(0));
        let path = Path {
            revisions,
            base: index,
            position: index,
            next_at: None,
            was_healthy: false,
            failure,
        };
        match path.older_than(index, path.failure.cause) {
            Move::StartWith(base) => self.start_with(base, path, facts),
            _ => return Some(self.give_up(index, facts, now)),
        }
        None
    }

    fn follow(&mut self, mut path: Path, facts: &Facts<'_>, now: Duration) -> Option<Finding> {
        // A reload can kill a program that is slow to start, so each round waits longer.
        let patience = exponential(facts.stability_window, self.failed_rounds, Duration::MAX);
        match path.next_move(facts, patience) {
            Move::GiveUp => return Some(self.give_up(path.base, facts, now)),
            Move::StartWith(base) => self.start_with(base, path, facts),
            Move::Reload(delay) => {
                let due = now.saturating_add(delay);
                if *path
                    .next_at
                    .insert(path.next_at.map_or(due, |it| it.min(due)))
                    <= now
                {
                    return self.reload(path, facts);
                }
                self.state = State::Replaying(path);
            }
            Move::Stay => {
                path.next_at = None;
                self.state = State::Replaying(path);
            }
        }
        None
    }

    /// Grants the next later revision, or ends the replay.
    fn reload(&mut self, mut path: Path, facts: &Facts<'_>) -> Option<Finding> {
        let is_healthy = matches!(
            facts.progress,
            Some(AttemptProgress::Healthy | AttemptProgress::Verified)
        );
        let mut finding = None;
        if is_healthy && !std::mem::replace(&mut path.was_healthy, true) {
            finding = (self.tried).map(|base| Finding::Started(base, path.failure.clone()));
        }
        if let Some(position) = path.position.checked_sub(1) {
            (path.position, path.next_at) = (position, None);
            self.grant(path, facts);
        } else {
            self.is_outdated = false;
        }
        finding
    }

    fn start_with(&mut self, base: usize, mut path: Path, facts: &Facts<'_>) {
        (path.base, path.position) = (base, base);
        (path.next_at, path.was_healthy) = (None, false);
        self.tried = path.revisions.get(base).map(ConfigMapRevision::id);
        self.is_outdated = true;
        self.grant(path, facts);
    }

    /// Grants the revision at the path's position.
    fn grant(&mut self, path: Path, facts: &Facts<'_>) {
        let is_base = path.position == path.base;
        let number = self.granted(facts.attempt).number + 1;
        let mut failure = path.failure.clone();
        if let Some(AttemptProgress::Error(cause, reason)) = facts.progress {
            (failure.cause, failure.reason) = (*cause, reason.clone());
        }
        self.step = (path.revisions.get(path.position)).map(|config_maps| AttemptSpec {
            config_maps: config_maps.clone(),
            number,
            prefers_restart: false,
            needs_start: is_base,
            is_stored: path.position > 0 || facts.attempt.is_stored,
            rollback: is_base.then_some(failure),
        });
        self.state = State::Replaying(path);
    }

    /// Returns to the attempted revision until the next round. A program that has an older revision is stopped.
    fn give_up(&mut self, tried: usize, facts: &Facts<'_>, now: Duration) -> Finding {
        if self.is_outdated {
            self.step = Some(AttemptSpec {
                number: self.granted(facts.attempt).number + 1,
                needs_start: true,
                rollback: None,
                ..facts.attempt.clone()
            });
        }
        self.not_before = now + exponential(BACKOFF.0, self.failed_rounds, BACKOFF.1);
        (self.tried, self.failed_rounds) = (None, self.failed_rounds.saturating_add(1));
        Finding::Exhausted(tried)
    }
}
