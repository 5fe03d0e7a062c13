//! Selects the version of every input that kubesup renders.
//!
//! The *latest* revision is the observed one, except that a deletion takes effect after a delay. The *wanted* revision
//! is the latest one with the named ConfigMaps and the Secrets that the rollout permits. Each difference between the wanted and the
//! *selected* revision is waiting for validation, is rejected, or has failed. A new container also receives the
//! selected revision and the rollback *target* of the previous container.
//!
//! ```text
//! latest ──(permission)──▶ wanted ──(validate, write)──▶ selected ──(stability window)──▶ target
//!                             ▲            │                │
//!                             └── retry ── Rejection        Failure: selects the target again
//! ```
//!
//! In a rollout, the named ConfigMaps never have a `Failure`, and those of the target are the member's own copy.

mod deletion_delay;
mod revision;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use deletion_delay::DeletionDelay;
use kubesup_rollout::Permission;
use kubesup_settings::Label;
use kubesup_settings::backoff::exponential;
use kubesup_state::{Inputs, Part, Parts, RevisionId};
pub(crate) use revision::Revision;

use super::message::Grant;
use super::verifier::ProgramState;
use crate::cache::{FailureCounts, PreviousContainer};
use crate::config_maps;
use crate::error::{ApplyError, RevisionError, Rollback};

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

/// Parts that are validated and selected together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source<'a> {
    /// The annotations and the ConfigMaps that they name.
    Named,
    Secret(&'a str),
    Label(&'a Label),
    Local,
}

/// Some parts of the wanted revision, which are waiting for validation.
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

/// Returns whether the parts include named ConfigMaps, or the annotations that name them.
fn has_config_maps(parts: &Parts) -> bool {
    parts.contains(&Part::References) || parts.iter().any(Part::is_named_config_map)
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

/// The state of each revision. See the module documentation.
#[derive(Debug, Default)]
pub(crate) struct Revisions {
    deletion_delay: DeletionDelay,
    latest: Option<Revision>,
    /// `None` unless a rollout controls the named ConfigMaps.
    grant: Option<Grant>,
    /// The revisions of the previous container, until the wanted revision is known.
    previous: Option<PreviousContainer>,
    wanted: Option<Revision>,
    /// Whether `wanted` has older Secrets than `latest`. Cached, because the comparison visits every object.
    holds_secrets: bool,
    selected: Option<Revision>,
    /// The rollback target. It always contains the selected Secrets.
    target: Option<Revision>,
    /// Whether the target has passed the stability window.
    is_target_verified: bool,
    /// The revision that a rollback selects, if it differs from the selected revision. Cached, because the comparison
    /// visits every object.
    fallback: Option<Revision>,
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

    /// Returns the rollback target.
    pub(crate) fn target(&self) -> Option<&Revision> {
        self.target.as_ref()
    }

    /// Returns the inputs of the rollback target, or of the previous container's target until that is restored.
    pub(crate) fn target_inputs(&self) -> Option<&Arc<Inputs>> {
        let previous = self.previous.as_ref().map(|previous| &previous.target);
        self.target().map(|target| &target.inputs).or(previous)
    }

    /// Returns the latest revision, whether or not it is valid or permitted.
    pub(crate) fn latest(&self) -> Option<&Revision> {
        self.latest.as_ref()
    }

    /// Returns the selected revision if it is the rollback target, and the target has passed the stability window.
    pub(crate) fn selected_if_stable(&self) -> Option<&Revision> {
        let (selected, target) = (self.selected.as_ref()?, self.target.as_ref()?);
        (self.is_target_verified && selected.has_same_content(target)).then_some(selected)
    }

    /// Returns whether a rollout controls the named ConfigMaps.
    pub(crate) fn has_rollout(&self) -> bool {
        self.grant.is_some()
    }

    pub(crate) fn permission(&self) -> Option<&Permission> {
        self.grant.as_ref()?.permission.as_ref()
    }

    /// Returns whether a revision has the named ConfigMaps that the rollout permits.
    pub(crate) fn is_permitted(&self, revision: &Revision) -> bool {
        let (Some(_), Some(wanted)) = (self.permission(), &self.wanted) else {
            return false;
        };
        config_maps::is_same(&wanted.inputs.sources, &revision.inputs.sources)
    }

    /// Returns whether the rollout permits other ConfigMaps than those that this member returns to.
    pub(crate) fn has_left_own_copy(&self) -> bool {
        let own_copy = self.grant.as_ref().and_then(|it| it.own_copy.as_ref());
        let both = own_copy.zip(self.permission());
        both.is_some_and(|(own_copy, permission)| *own_copy != permission.config_maps)
    }

    /// Returns whether the rollout needs the program to be checked often.
    pub(crate) fn is_watched(&self) -> bool {
        self.grant.as_ref().is_some_and(|it| it.is_watching)
    }

    /// Returns whether the latest revision has Secrets that the rollout has not admitted.
    pub(crate) fn holds_secrets(&self) -> bool {
        self.holds_secrets
    }

    /// Makes the latest Secrets wanted.
    pub(crate) fn admit_secrets(&mut self, is_offline: bool) {
        if let Some(wanted) = self.permitted(is_offline) {
            self.holds_secrets = false;
            self.set_wanted(wanted);
            self.revalidate();
        }
    }

    /// Returns whether this is the ID of the wanted revision.
    pub(crate) fn is_wanted(&self, id: &RevisionId) -> bool {
        self.wanted.as_ref().is_some_and(|wanted| wanted.id() == id)
    }

    /// Returns whether the selected revision is not the latest one.
    pub(crate) fn is_behind(&self) -> bool {
        let latest = self.latest.as_ref();
        self.has_changes() || latest.is_some_and(|latest| !self.is_wanted(latest.id()))
    }

    /// Returns when the next deletion takes effect. The latest revision must then be observed again.
    pub(crate) fn next_deletion_at(&self) -> Option<Duration> {
        self.deletion_delay.next_deadline()
    }

    /// Returns whether a rollback would select a different revision.
    pub(crate) fn can_roll_back(&self) -> bool {
        self.fallback.is_some()
    }

    /// Returns whether part of the wanted revision is not selected.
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

    /// Returns why parts of the wanted revision were rejected. Errors can repeat.
    pub(crate) fn errors(&self) -> impl Iterator<Item = &ApplyError> {
        self.rejections.iter().filter_map(|it| it.error.as_ref())
    }

    /// Records the latest revision. `is_offline` means that it comes from the cache.
    pub(crate) fn observe(&mut self, mut latest: Revision, is_offline: bool, now: Duration) {
        latest.inputs = self.deletion_delay.apply(latest.inputs, now);
        let before = self.latest.as_ref();
        if let Some(grant) = &mut self.grant
            && before.is_some_and(|before| !before.has_same_names(&latest))
        {
            // The rollout has decided about other ConfigMaps.
            *grant = Grant::default();
        }
        self.latest = Some(latest);
        self.update_wanted(is_offline);
    }

    /// Records the rollout's decisions.
    pub(crate) fn grant(&mut self, grant: Grant, is_offline: bool) {
        let attempt = grant.permission.as_ref().map(|it| it.attempt);
        let is_new_attempt = attempt != self.permission().map(|it| it.attempt);
        self.grant = Some(grant);
        if is_new_attempt {
            for rejection in &mut self.rejections {
                // An earlier result says nothing about this attempt.
                if has_config_maps(&rejection.candidate.parts) {
                    rejection.is_outdated = true;
                }
            }
            self.update_wanted(is_offline);
        }
        let target = self.target.clone();
        self.set_target(target);
    }

    /// Combines the latest revision with the permitted ConfigMaps and the admitted Secrets.
    fn update_wanted(&mut self, is_offline: bool) {
        let Some(mut wanted) = self.permitted(is_offline) else {
            return;
        };
        self.holds_secrets = false;
        if let (Some(_), Some(before)) = (self.permission(), &self.wanted) {
            let mut parts = wanted.changes(before);
            // A Secret that an annotation adds or removes arrives with that annotation.
            let has_same_references = !parts.contains(&Part::References);
            parts.retain(|part| has_same_references && part.is_secret());
            if !parts.is_empty() {
                (wanted, self.holds_secrets) = (wanted.with(before, &parts), true);
            }
        }
        self.set_wanted(wanted);
        self.revalidate();
    }

    /// Returns the latest revision with the permitted ConfigMaps, or `None` until those are known.
    fn permitted(&self, is_offline: bool) -> Option<Revision> {
        let latest = self.latest.as_ref()?;
        Some(match (self.permission(), &self.selected) {
            _ if !self.has_rollout() => latest.clone(),
            (Some(permission), _) => latest.with_snapshot(&permission.config_maps, self.known()),
            // Until the member decides, the ConfigMaps on disk stay, and only an offline start may begin.
            (None, Some(selected)) if selected.has_same_names(latest) => {
                latest.with_config_maps_of(selected)
            }
            (None, None) if is_offline => latest.clone(),
            (None, _) => return None,
        })
    }

    /// Returns the revisions whose objects can be shared.
    fn known(&self) -> [Option<&Revision>; 4] {
        [&self.wanted, &self.selected, &self.target, &self.latest].map(Option::as_ref)
    }

    /// Replaces the wanted revision, and forgets the results that it makes obsolete.
    fn set_wanted(&mut self, wanted: Revision) {
        let before = self.wanted.replace(wanted.clone());
        let Some(before) = before else { return };
        let edited = before.changes(&wanted);
        if edited.is_empty() {
            return;
        }
        let is_new_package = edited.contains(&Part::Local) && before.package() != wanted.package();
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

    /// Returns the parts of the wanted revision that are not selected.
    fn changes(&self) -> Parts {
        match (&self.selected, &self.wanted) {
            (Some(selected), Some(wanted)) => selected.changes(wanted),
            (None, Some(_)) => Parts::from([Part::References]),
            (_, None) => Parts::new(),
        }
    }

    /// Returns why the named ConfigMaps are not selected, if they were rejected on their own.
    pub(crate) fn config_map_error(&self) -> Option<&ApplyError> {
        let group = self.groups().into_iter().find(has_config_maps)?;
        let mut current = self.rejections.iter().filter(|it| !it.is_outdated);
        let rejection = current.find(|it| it.candidate.parts == group)?;
        rejection.error.as_ref()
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
        let wanted = self.wanted.as_ref()?;
        let revision = match &self.selected {
            Some(selected) => selected.with(wanted, &candidate.parts),
            None => wanted.clone(),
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

    /// Returns whether the wanted revision still has the content that this candidate was rendered with.
    pub(crate) fn is_current(&self, candidate: &Candidate, revision: &Revision) -> bool {
        let edited = self.wanted.as_ref().map(|wanted| revision.changes(wanted));
        edited.is_some_and(|edited| match self.selected {
            Some(_) => edited.is_disjoint(&candidate.parts),
            None => edited.is_empty(),
        })
    }

    /// Returns whether the wanted revision still differs from the selected revision in this candidate's parts.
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
        let is_current = self.is_current(&candidate, revision);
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
                is_outdated: !is_current,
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
        if let Some(target) = &mut self.target
            && target.has_same_content(&revision)
        {
            target.clone_from(&revision);
        }
        self.selected = Some(revision);
        self.update_fallback();
        let changes = self.changes();
        self.rejections
            .retain(|rejection| !rejection.candidate.parts.is_disjoint(&changes));
        self.revalidate();
    }

    /// Replaces the target. In a rollout, it receives the member's own copy of the named ConfigMaps.
    fn set_target(&mut self, target: Option<Revision>) {
        let own_copy = self.grant.as_ref().and_then(|it| it.own_copy.as_ref());
        self.target = match (target, own_copy) {
            (Some(target), Some(own_copy)) => Some(target.with_snapshot(own_copy, self.known())),
            (target, _) => target,
        };
        self.update_fallback();
    }

    fn update_fallback(&mut self) {
        self.fallback = None;
        let (Some(target), Some(selected)) = (&self.target, &self.selected) else {
            return;
        };
        let fallback = if self.has_rollout() {
            target.with_config_maps_of(selected)
        } else {
            target.clone()
        };
        if !fallback.has_same_content(selected) {
            self.fallback = Some(fallback);
        }
    }

    /// Records that the program is healthy with the selected revision, which becomes the target if none exists.
    pub(crate) fn became_healthy(&mut self) {
        if self.target.is_none() {
            self.set_target(self.selected.clone());
        }
    }

    /// Records that the program exited. A target that was never verified is dropped if the program ran with it.
    pub(crate) fn exited(&mut self) {
        if !self.is_target_verified && !self.can_roll_back() && self.failures.is_empty() {
            self.set_target(None);
        }
    }

    /// Makes the selected revision the target, and drops the older revision.
    pub(crate) fn verified(&mut self) {
        self.set_target(self.selected.clone());
        self.is_target_verified = true;
        let changes = self.changes();
        self.failures
            .retain(|failure| !failure.parts.is_disjoint(&changes));
    }

    /// Selects the permitted ConfigMaps without validating them, because the rollout has returned to them.
    pub(crate) fn select_permitted(&mut self, error: RevisionError) -> Option<Rollback> {
        let failed = self.selected.as_ref()?;
        let target = failed.with_config_maps_of(self.wanted.as_ref()?);
        let rollback = Rollback::Failed {
            failed: failed.id().clone(),
            target: target.id().clone(),
            error,
        };
        self.select(target);
        Some(rollback)
    }

    /// Selects the target and records the failure. `counts` is false if the cause was outside the program.
    pub(crate) fn roll_back(
        &mut self,
        error: RevisionError,
        mut counts: bool,
        now: Duration,
    ) -> Option<Rollback> {
        let (target, failed) = (self.fallback.clone()?, self.selected.as_ref()?);
        let rollback = Rollback::Failed {
            failed: failed.id().clone(),
            target: target.id().clone(),
            error,
        };
        let mut failure = Failure {
            parts: target.changes(failed),
            rollback: rollback.clone(),
            at: now,
            attempts: 0,
            backoffs: 0,
            retry: None,
        };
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
        Some(rollback)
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
        let failures = self.failures.iter().filter(|_| !self.can_roll_back());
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
        let is_failed = !self.can_roll_back() && self.has_failures();
        let revision = if is_failed {
            &self.wanted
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
            .filter(|_| is_failed || self.can_roll_back())?;
        Some((revision, attempts))
    }

    /// Records the revisions of the previous container.
    pub(crate) fn continue_after(&mut self, previous: PreviousContainer) {
        self.previous = Some(previous);
    }

    /// Returns the revisions of the previous container once, when [`Revisions::restore`] can use them.
    pub(crate) fn take_previous(&mut self) -> Option<PreviousContainer> {
        self.wanted.as_ref()?;
        self.previous.take()
    }

    /// Continues with the revisions of the previous container, which the program starts with only if the wanted
    /// revision is rejected or has failed. `record` is the last result of [`Revisions::attempts`].
    pub(crate) fn restore(
        &mut self,
        previous: &PreviousContainer,
        record: Option<(&RevisionId, FailureCounts)>,
    ) {
        let Some(wanted) = self.wanted.clone() else {
            return;
        };
        let [selected, target] = &[&previous.selected, &previous.target].map(|inputs| Revision {
            inputs: Arc::clone(inputs),
            base: wanted.base.clone(),
        });
        let of = |revision: &Revision| Some(record.filter(|(id, _)| *id == revision.id())?.1);
        let is_failed = of(selected).is_some_and(|attempts| attempts.is_failed);
        // A Secret that was deleted in the meantime must not return.
        let without_deleted = |revision: &Revision| {
            let mut parts = revision.changes(&wanted);
            parts.retain(|part| {
                part.is_secret() && !wanted.inputs.sources.objects.contains_key(part)
            });
            revision.with(&wanted, &parts)
        };
        let target = without_deleted(target);
        let selected = if is_failed {
            target.clone()
        } else {
            without_deleted(selected)
        };
        if let Some(attempts) = of(&wanted) {
            let pinned = Self::with_secrets(&target, &target, &wanted);
            let mut parts = if attempts.is_failed {
                Self::with_secrets(&selected, &selected, &wanted).changes(&wanted)
            } else {
                pinned.changes(&wanted)
            };
            if self.has_rollout() {
                parts.retain(|part| !part.is_named_config_map());
            }
            self.failures.extend((!parts.is_empty()).then(|| Failure {
                parts,
                rollback: Rollback::InPreviousContainer(wanted.id().clone()),
                at: Duration::ZERO,
                attempts: attempts.count,
                backoffs: 0,
                retry: (!attempts.is_failed).then_some(ProgramState::Healthy),
            }));
        }
        self.set_target(Some(target));
        self.is_target_verified = true;
        self.select(selected);
    }
}
