//! Selects the inputs that kubesup renders. No other module chooses between versions of a ConfigMap or Secret.
//!
//! Three revisions exist: the latest, the selected and the rollback target. Each difference between the latest and the
//! selected revision is waiting for validation, is rejected, or has failed.
//!
//! ```text
//! latest ──(validate, write)──▶ selected ──(stability window)──▶ last known good
//!    ▲            │                │
//!    └── retry ── Rejection        Failure: selects the last known good revision again
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kubesup_render::package::{BasePackage, Package};
use kubesup_settings::Label;
use kubesup_settings::backoff::exponential;
use kubesup_state::{Inputs, Part, Parts, RevisionId};

use crate::error::{ApplyError, RevisionError, Rollback};
use crate::verification::ProgramState;

/// The delay before kubesup first retries a failed revision while the older revision works.
///
/// A short outage of a dependency is over by then.
const FIRST_RETRY: Duration = Duration::from_secs(60);

/// The delay before the last automatic retry of a failed revision while the older revision works.
///
/// Each retry can disrupt a healthy program.
/// At the limit, the revision stays failed until an edit, `kubesup restart` or `kubesup reconfigure`.
const LAST_RETRY: Duration = Duration::from_secs(600);

/// The initial backoff before kubesup retries a failed revision while the older revision fails too.
///
/// The retry must come before the older revision exhausts the restart budget.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);

/// The maximum backoff before kubesup retries a failed revision while the older revision fails too.
///
/// The program is not serving, so a retry loses nothing.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// The content of the ConfigMaps and Secrets, together with the local files.
#[derive(Debug, Clone)]
pub(crate) struct Revision {
    pub(crate) inputs: Arc<Inputs>,
    pub(crate) base: BasePackage,
}

impl Revision {
    pub(crate) fn id(&self) -> &RevisionId {
        &self.inputs.revision
    }

    /// Returns whether both revisions render the same files.
    pub(crate) fn has_same_content(&self, other: &Revision) -> bool {
        self.id() == other.id() && self.base == other.base
    }

    /// Returns the package without `user.toml`.
    fn package(&self) -> Option<Package> {
        let package = self.base.as_deref().ok()?;
        Some(Package {
            user_toml: None,
            ..package.clone()
        })
    }

    fn changes(&self, newer: &Revision) -> Parts {
        let mut parts = Parts::new();
        if !Arc::ptr_eq(&self.inputs, &newer.inputs) {
            parts = self.inputs.sources.changes(&newer.inputs.sources);
        }
        parts.extend((self.base != newer.base).then_some(Part::Local));
        parts
    }

    /// Returns a copy in which these parts come from `other`.
    fn with(&self, other: &Revision, parts: &Parts) -> Revision {
        if self.changes(other).is_subset(parts) {
            return other.clone();
        }
        let sources = self.inputs.sources.with(&other.inputs.sources, parts);
        let local = if parts.contains(&Part::Local) {
            other
        } else {
            self
        };
        Revision {
            inputs: if sources == self.inputs.sources {
                Arc::clone(&self.inputs)
            } else {
                Arc::new(sources.into())
            },
            base: local.base.clone(),
        }
    }
}

/// Parts that are validated and selected together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source<'a> {
    /// The annotations and the ConfigMaps that they name.
    Named,
    Secret(&'a str),
    Label(&'a Label),
    Local,
}

/// Some parts of the latest revision, which are waiting for validation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Candidate {
    parts: Parts,
    /// The number of earlier rejections.
    pub(crate) rejections: u32,
    /// The run time of earlier `check` hooks that other work interrupted.
    pub(crate) checked_for: Duration,
}

impl Candidate {
    pub(crate) fn has_only_secrets(&self) -> bool {
        self.parts.iter().all(Part::is_secret)
    }
}

/// A candidate that did not reach the disk.
#[derive(Debug)]
struct Rejection {
    candidate: Candidate,
    /// `None` if the candidate is held or its validation was interrupted.
    error: Option<ApplyError>,
    /// `None` if only a change can make the candidate valid.
    retry_at: Option<Duration>,
    /// Whether one of the parts has changed since. The errors stay visible until the next result.
    is_outdated: bool,
    is_held: bool,
}

/// A change that kubesup rolled back.
#[derive(Debug)]
struct Failure {
    parts: Parts,
    rollback: Rollback,
    at: Duration,
    /// The number of failed attempts that count toward the limit on retries.
    attempts: u32,
    /// The number of retries that began while the older revision was failing.
    backoffs: u32,
    /// The state of the program when the current retry began, or `None` between retries.
    retry: Option<ProgramState>,
}

/// The failure counts of a change, which outlive the container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FailureCounts {
    pub(crate) count: u32,
    /// Whether the change is rolled back at the moment.
    pub(crate) is_failed: bool,
}

/// The state of each revision. See the module documentation.
#[derive(Debug, Default)]
pub(crate) struct Revisions {
    latest: Option<Revision>,
    selected: Option<Revision>,
    /// The rollback target. It always contains the selected Secrets.
    target: Option<Revision>,
    /// Whether the target has passed the stability window.
    is_target_verified: bool,
    /// Whether the selected revision differs from the target. Cached, because the comparison visits every object.
    can_roll_back: bool,
    rejections: Vec<Rejection>,
    failures: Vec<Failure>,
    /// Lengthens retry delays by this many thousandths, so that members do not retry together.
    jitter: u32,
}

impl Revisions {
    /// Derives this member's jitter of up to 20% from a seed.
    pub(crate) fn seed(&mut self, seed: u64) {
        self.jitter = u32::try_from(seed % 199).unwrap_or_default();
    }

    /// Returns the revision that must be on disk.
    pub(crate) fn selected(&self) -> Option<&Revision> {
        self.selected.as_ref()
    }

    /// Returns the revision that a rollback selects.
    pub(crate) fn target(&self) -> Option<&Revision> {
        self.target.as_ref()
    }

    /// Returns the rollback target if it has passed the stability window.
    pub(crate) fn last_known_good(&self) -> Option<&Revision> {
        self.target.as_ref().filter(|_| self.is_target_verified)
    }

    /// Returns whether a rollback would select a different revision.
    pub(crate) fn can_roll_back(&self) -> bool {
        self.can_roll_back
    }

    /// Returns whether part of the latest revision is not selected.
    pub(crate) fn has_changes(&self) -> bool {
        !self.changes().is_empty()
    }

    /// Returns whether a candidate is held. See [`Revisions::hold`].
    pub(crate) fn has_held(&self) -> bool {
        let plan = self.plan();
        plan.iter()
            .any(|(_, rejection)| rejection.is_some_and(|it| it.is_held))
    }

    /// Returns whether a change is rolled back.
    pub(crate) fn has_failures(&self) -> bool {
        self.failures.iter().any(|failure| failure.retry.is_none())
    }

    /// Returns the changes that are rolled back.
    pub(crate) fn rollbacks(&self) -> impl Iterator<Item = &Rollback> {
        let failed = self.failures.iter().filter(|it| it.retry.is_none());
        failed.map(|failure| &failure.rollback)
    }

    /// Returns whether a failed change is being tried again.
    pub(crate) fn is_retrying(&self) -> bool {
        self.failures.iter().any(|failure| failure.retry.is_some())
    }

    /// Returns why parts of the latest revision were rejected. Errors can repeat.
    pub(crate) fn errors(&self) -> impl Iterator<Item = &ApplyError> {
        self.rejections.iter().filter_map(|it| it.error.as_ref())
    }

    /// Records the latest revision.
    pub(crate) fn observe(&mut self, latest: Revision) {
        let before = self.latest.replace(latest.clone());
        let Some(before) = before else { return };
        let edited = before.changes(&latest);
        if edited.is_empty() {
            return;
        }
        let is_new_package = edited.contains(&Part::Local) && before.package() != latest.package();
        // An edit to another object does not retry a failed change. A new package does.
        self.failures
            .retain(|failure| failure.parts.is_disjoint(&edited) && !is_new_package);
        let changes = self.changes();
        self.rejections.retain_mut(|rejection| {
            let parts = &rejection.candidate.parts;
            rejection.is_outdated |= self.selected.is_none() || !parts.is_disjoint(&edited);
            !parts.is_disjoint(&changes)
        });
    }

    /// Returns the parts of the latest revision that are not selected.
    fn changes(&self) -> Parts {
        match (&self.selected, &self.latest) {
            (Some(selected), Some(latest)) => selected.changes(latest),
            (None, Some(_)) => Parts::from([Part::References]),
            (_, None) => Parts::new(),
        }
    }

    /// Returns why the named ConfigMaps are not selected, if they have failed or were rejected on their own.
    pub(crate) fn config_map_error(&self) -> Option<RevisionError> {
        let is_named = |parts: &Parts| {
            parts.contains(&Part::References) || parts.iter().any(Part::is_named_config_map)
        };
        let mut failures = self.failures.iter();
        if let Some(failure) = failures.find(|it| it.retry.is_none() && is_named(&it.parts)) {
            return Some(RevisionError::RolledBack(Box::new(
                failure.rollback.clone(),
            )));
        }
        let group = self.groups().into_iter().find(is_named)?;
        let mut current = self.rejections.iter().filter(|it| !it.is_outdated);
        let rejection = current.find(|it| it.candidate.parts == group)?;
        rejection.error.clone().map(RevisionError::Rejected)
    }

    /// Forgets the failures of the named ConfigMaps, because a rollout has started a new attempt.
    pub(crate) fn retry_config_maps(&mut self) {
        self.failures
            .retain(|failure| !failure.parts.iter().any(Part::is_named_config_map));
    }

    /// Returns the changes that have not failed, grouped by source. Secrets come first.
    fn groups(&self) -> Vec<Parts> {
        let mut changes = self.changes();
        let Some(selected) = &self.selected else {
            return changes.into_iter().map(|part| [part].into()).collect();
        };
        for failure in self.failures.iter().filter(|it| it.retry.is_none()) {
            changes.retain(|part| !failure.parts.contains(part));
        }
        let references = &selected.inputs.sources.references;
        let mut groups: BTreeMap<Source<'_>, Parts> = BTreeMap::new();
        for part in &changes {
            let source = match part {
                Part::Local => Source::Local,
                Part::Secret(name) if references.covers(part) => Source::Secret(name),
                Part::Selected(label, _) if references.covers(part) => Source::Label(label),
                // A newly referenced object arrives with the annotation that names it.
                Part::References => Source::Named,
                _ if references.covers(part) || changes.contains(&Part::References) => {
                    Source::Named
                }
                _ => continue,
            };
            groups.entry(source).or_default().insert(part.clone());
        }
        let mut groups: Vec<Parts> = groups.into_values().collect();
        groups.sort();
        groups
    }

    /// Returns each combination of parts to validate, in order, with its last result.
    ///
    /// New changes are validated together, then each source separately, and then all sources together. A source that
    /// is already rejected therefore does not delay the others.
    fn plan(&self) -> Vec<(Parts, Option<&Rejection>)> {
        let current = || self.rejections.iter().filter(|it| !it.is_outdated);
        let groups = self.groups();
        let is_new = |group: &&Parts| !current().any(|it| group.is_subset(&it.candidate.parts));
        let new: Parts = groups.iter().filter(is_new).flatten().cloned().collect();
        let all = groups.iter().flatten().cloned().collect();
        let plan = [new].into_iter().chain(groups).chain([all]);
        plan.filter(|parts| !parts.is_empty())
            .map(|parts| {
                let rejection = current().find(|it| it.candidate.parts == parts);
                (parts, rejection)
            })
            .collect()
    }

    /// Returns the next candidate to validate, with the revision that accepting it would select.
    pub(crate) fn candidate(&self, now: Duration) -> Option<(Candidate, Revision)> {
        let plan = self.plan();
        let new = plan.iter().find(|(_, rejection)| rejection.is_none());
        let candidate = if let Some((parts, _)) = new {
            Candidate {
                parts: parts.clone(),
                rejections: 0,
                checked_for: Duration::ZERO,
            }
        } else {
            let (at, rejection) = Self::next_retry(&plan)?;
            (at <= now).then(|| rejection.candidate.clone())?
        };
        let latest = self.latest.as_ref()?;
        let revision = match &self.selected {
            Some(selected) => selected.with(latest, &candidate.parts),
            None => latest.clone(),
        };
        Some((candidate, revision))
    }

    fn next_retry<'a>(
        plan: &[(Parts, Option<&'a Rejection>)],
    ) -> Option<(Duration, &'a Rejection)> {
        let rejections = plan.iter().filter_map(|(_, rejection)| *rejection);
        let retries = rejections.filter_map(|rejection| Some((rejection.retry_at?, rejection)));
        retries.min_by_key(|(at, rejection)| (*at, rejection.candidate.checked_for))
    }

    /// Returns when a candidate other than `running` is next due.
    pub(crate) fn next_candidate_at(&self, running: Option<&Candidate>) -> Option<Duration> {
        let others = self.plan().into_iter();
        let others =
            others.filter(|(parts, _)| running.is_none_or(|running| running.parts != *parts));
        let due = others
            .filter_map(|(_, rejection)| rejection.map_or(Some(Duration::ZERO), |it| it.retry_at));
        due.min()
    }

    /// Returns whether a candidate has never been validated.
    pub(crate) fn has_new_candidate(&self) -> bool {
        self.plan().iter().any(|(_, rejection)| rejection.is_none())
    }

    /// Returns whether the latest revision still has the content that this candidate was rendered with.
    pub(crate) fn is_latest(&self, candidate: &Candidate, revision: &Revision) -> bool {
        let edited = self.latest.as_ref().map(|latest| revision.changes(latest));
        edited.is_some_and(|edited| match self.selected {
            Some(_) => edited.is_disjoint(&candidate.parts),
            None => edited.is_empty(),
        })
    }

    /// Returns whether the latest revision still differs from the selected revision in this candidate's parts.
    pub(crate) fn is_pending(&self, candidate: &Candidate) -> bool {
        !self.changes().is_disjoint(&candidate.parts)
    }

    /// Records that a candidate did not reach the disk. Without an error, the validation was only interrupted.
    pub(crate) fn reject(
        &mut self,
        mut candidate: Candidate,
        revision: &Revision,
        mut error: Option<ApplyError>,
        retry_at: Option<Duration>,
    ) {
        if error.is_some() {
            candidate.rejections += 1;
            candidate.checked_for = Duration::ZERO;
        }
        let is_latest = self.is_latest(&candidate, revision);
        let is_replaced = |known: &mut Rejection| {
            let parts = &known.candidate.parts;
            *parts == candidate.parts || (known.is_outdated && parts.is_subset(&candidate.parts))
        };
        for known in self.rejections.extract_if(.., is_replaced) {
            if error.is_none() && !known.is_outdated {
                error = known.error;
            }
        }
        if self.is_pending(&candidate) {
            self.rejections.push(Rejection {
                is_outdated: !is_latest,
                is_held: retry_at.is_none() && error.is_none(),
                candidate,
                error,
                retry_at,
            });
        }
    }

    /// Records that a candidate has no errors, but cannot be written until [`Revisions::revalidate`] is called.
    pub(crate) fn hold(&mut self, mut candidate: Candidate, revision: &Revision) {
        self.rejections
            .retain(|known| known.candidate.parts != candidate.parts);
        (candidate.rejections, candidate.checked_for) = (0, Duration::ZERO);
        self.reject(candidate, revision, None, None);
    }

    /// Makes all rejected candidates due, because the cluster state or the selected revision has changed.
    pub(crate) fn revalidate(&mut self) {
        for rejection in &mut self.rejections {
            rejection.retry_at = Some(Duration::ZERO);
        }
    }

    /// Selects a candidate that is on disk. Returns whether it retries a failed change.
    pub(crate) fn accept(&mut self, candidate: &Candidate, revision: Revision) -> bool {
        if let (Some(target), Some(before)) = (&self.target, &self.selected) {
            self.target = Some(Self::with_secrets(target, before, &revision));
        }
        self.rejections.retain_mut(|rejection| {
            let parts = &mut rejection.candidate.parts;
            parts.retain(|part| !candidate.parts.contains(part));
            !parts.is_empty()
        });
        self.select(revision);
        let mut failures = self.failures.iter();
        failures.any(|failure| !failure.parts.is_disjoint(&candidate.parts))
    }

    /// Returns the target with the Secrets of `after`. A rollback must not restore a revoked credential.
    fn with_secrets(target: &Revision, before: &Revision, after: &Revision) -> Revision {
        let parts = before.changes(after);
        if !parts
            .iter()
            .any(|part| part.is_secret() || *part == Part::References)
        {
            return target.clone();
        }
        let newer = &after.inputs.sources;
        let sources = target.inputs.sources.with_secrets_of(newer);
        Revision {
            inputs: if sources == *newer {
                Arc::clone(&after.inputs)
            } else {
                Arc::new(sources.into())
            },
            base: target.base.clone(),
        }
    }

    fn select(&mut self, revision: Revision) {
        // An edit that changes no content needs no verification.
        self.target = self.target.take().map(|target| {
            if target.has_same_content(&revision) {
                revision.clone()
            } else {
                target
            }
        });
        let target = self.target.as_ref();
        self.can_roll_back = target.is_some_and(|target| !target.has_same_content(&revision));
        self.selected = Some(revision);
        let changes = self.changes();
        self.rejections
            .retain(|rejection| !rejection.candidate.parts.is_disjoint(&changes));
        self.revalidate();
    }

    /// Records that the program is healthy with the selected revision, which becomes the target if none exists.
    pub(crate) fn became_healthy(&mut self) {
        if self.target.is_none() {
            self.target.clone_from(&self.selected);
        }
    }

    /// Records that the program exited. A target that was never verified is dropped if the program ran with it.
    pub(crate) fn exited(&mut self) {
        if !self.is_target_verified && !self.can_roll_back && self.failures.is_empty() {
            self.target = None;
        }
    }

    /// Makes the selected revision the last known good, and drops the older revision.
    pub(crate) fn verified(&mut self) {
        self.target.clone_from(&self.selected);
        (self.is_target_verified, self.can_roll_back) = (true, false);
        let changes = self.changes();
        self.failures
            .retain(|failure| !failure.parts.is_disjoint(&changes));
    }

    /// Selects the target and records the failure. `counts` is false if the cause was outside the program.
    pub(crate) fn roll_back(&mut self, rollback: Rollback, counts: bool, now: Duration) {
        let (Some(target), Some(failed)) = (self.target.clone(), &self.selected) else {
            return;
        };
        let mut failure = Failure {
            parts: target.changes(failed),
            rollback,
            at: now,
            attempts: 0,
            backoffs: 0,
            retry: None,
        };
        let mut counts = counts;
        let is_retry = |known: &mut Failure| !known.parts.is_disjoint(&failure.parts);
        for known in self.failures.extract_if(.., is_retry).collect::<Vec<_>>() {
            (failure.attempts, failure.backoffs) = (known.attempts, known.backoffs);
            counts &= known.retry != Some(ProgramState::Failing);
        }
        failure.attempts += u32::from(counts);
        // A newer edit of the same objects gets its own attempt.
        if failure.parts.is_disjoint(&self.changes()) {
            self.failures.push(failure);
        }
        self.select(target);
    }

    /// Returns when a failed change is retried, given the state of the program with the older revision.
    fn retry_at(failure: &Failure, program: ProgramState, jitter: u32) -> Option<Duration> {
        let delay = match (program, failure.attempts) {
            (ProgramState::Failing, _) => {
                exponential(INITIAL_BACKOFF, failure.backoffs, MAX_BACKOFF)
            }
            (ProgramState::Healthy, 0 | 1) => FIRST_RETRY,
            (ProgramState::Healthy, 2) => LAST_RETRY,
            _ => return None,
        };
        let at = failure.at + delay + delay * jitter / 1000;
        failure.retry.is_none().then_some(at)
    }

    /// Returns when [`Revisions::retry_due`] next has an effect.
    pub(crate) fn next_retry_at(&self, program: ProgramState) -> Option<Duration> {
        // A retry must not interrupt the verification of another change.
        let failures = self.failures.iter().filter(|_| !self.can_roll_back);
        let retries = failures.filter_map(|it| Self::retry_at(it, program, self.jitter));
        retries.min()
    }

    /// Makes the failed changes that are due candidates again.
    pub(crate) fn retry_due(&mut self, program: ProgramState, now: Duration) {
        for failure in &mut self.failures {
            if Self::retry_at(failure, program, self.jitter).is_some_and(|at| at <= now) {
                failure.retry = Some(program);
                failure.backoffs += u32::from(program == ProgramState::Failing);
            }
        }
    }

    /// Makes all failed and rejected changes candidates again, at a user's request.
    pub(crate) fn retry_all(&mut self) {
        for failure in &mut self.failures {
            failure.retry.get_or_insert(ProgramState::Healthy);
        }
        self.revalidate();
    }

    /// Returns the revision whose failures the next container must know about.
    pub(crate) fn attempts(&self) -> Option<(&Revision, FailureCounts)> {
        let is_failed = !self.can_roll_back && self.has_failures();
        let revision = if is_failed {
            &self.latest
        } else {
            &self.selected
        };
        let count = self.failures.iter().map(|failure| failure.attempts).max();
        let attempts = FailureCounts {
            count: count.unwrap_or_default(),
            is_failed,
        };
        let revision = revision
            .as_ref()
            .filter(|_| is_failed || self.can_roll_back)?;
        Some((revision, attempts))
    }

    /// Continues with the revisions of a previous container. `record` is the last result of [`Revisions::attempts`].
    pub(crate) fn restore(
        &mut self,
        latest: Revision,
        selected: &Revision,
        target: &Revision,
        record: Option<(&RevisionId, FailureCounts)>,
    ) {
        let of = |revision: &Revision| Some(record.filter(|(id, _)| *id == revision.id())?.1);
        let is_failed = of(selected).is_some_and(|attempts| attempts.is_failed);
        // A Secret that was deleted in the meantime must not return.
        let without_deleted = |revision: &Revision| {
            let mut parts = revision.changes(&latest);
            parts.retain(|part| {
                part.is_secret() && !latest.inputs.sources.objects.contains_key(part)
            });
            revision.with(&latest, &parts)
        };
        let target = without_deleted(target);
        let selected = if is_failed {
            target.clone()
        } else {
            without_deleted(selected)
        };
        if let Some(attempts) = of(&latest) {
            let pinned = Self::with_secrets(&target, &target, &latest);
            let parts = if attempts.is_failed {
                Self::with_secrets(&selected, &selected, &latest).changes(&latest)
            } else {
                pinned.changes(&latest)
            };
            self.failures.extend((!parts.is_empty()).then(|| Failure {
                parts,
                rollback: Rollback::InPreviousContainer(latest.id().clone()),
                at: Duration::ZERO,
                attempts: attempts.count,
                backoffs: 0,
                retry: (!attempts.is_failed).then_some(ProgramState::Healthy),
            }));
        }
        (self.latest, self.target, self.is_target_verified) = (Some(latest), Some(target), true);
        self.select(selected);
    }
}
