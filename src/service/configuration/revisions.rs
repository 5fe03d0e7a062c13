//! Validates the changes between the granted revision and the revision on disk, one source at a time if necessary.
//!
//! The *latest* revision is the observed one, except that a deletion takes effect after a delay. The *granted* revision
//! is the latest one with the ConfigMaps of the member's grant and the admitted Secrets. Each difference between the
//! granted and the *accepted* revision is waiting for validation or is rejected.
//!
//! A rejected source keeps its accepted version, and is validated again with backoff if the error is temporary. In a
//! new container, the accepted revision comes from the cache.
//!
//! The annotations and their ConfigMaps are one source, so a rejected ConfigMap also blocks an annotation that switches
//! to another Secret. Sources that change together are first validated together, so a template can follow a renamed key
//! of a Secret. If that fails, each is validated alone, so a broken template does not block a certificate renewal.
//!
//! This module knows nothing about the program's exits or health.

mod deletion_delay;
mod revision;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use deletion_delay::DeletionDelay;
use kubesup_render::package::BasePackage;
use kubesup_rollout::{AttemptSpec, ConfigMapRevisionId, Edits, Grant, ReplayPhase};
use kubesup_state::{Inputs, Part, Parts};
pub(crate) use revision::Revision;

use crate::cache::PreviousContainer;
use crate::error::UpdateError;
use crate::request::Baseline;

/// Parts that are validated and accepted together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source<'a> {
    /// The annotations and the ConfigMaps that they name.
    ConfigMaps,
    Secret(&'a str),
    Local,
}

/// Some parts of the granted revision, which are waiting for validation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Candidate {
    parts: Parts,
    /// The number of earlier rejections.
    pub(crate) rejections: u32,
    /// The run time of earlier `check` hooks that other work interrupted.
    pub(crate) checked_for: Duration,
}

impl Candidate {
    /// Returns whether the candidate is an edit of the ConfigMaps.
    pub(crate) fn has_config_maps(&self) -> bool {
        has_config_maps(&self.parts)
    }
}

/// Returns whether the parts include ConfigMaps, or the annotations that name them.
fn has_config_maps(parts: &Parts) -> bool {
    let is_included = |part: &Part| matches!(part, Part::References | Part::ConfigMap(_));
    parts.iter().any(is_included)
}

/// A candidate that was rejected, blocked or interrupted.
#[derive(Debug)]
struct Unwritten {
    candidate: Candidate,
    /// The ConfigMaps with which the candidate was validated.
    config_maps: ConfigMapRevisionId,
    /// `None` if the candidate is held or its validation was interrupted.
    error: Option<UpdateError>,
    /// `None` if only a change can make the candidate valid.
    retry_at: Option<Duration>,
    /// Whether one of the parts has changed since. The errors stay visible until the next result.
    is_outdated: bool,
    is_blocked: bool,
}

/// The state of each revision. See the module documentation.
#[derive(Debug, Default)]
pub(crate) struct Revisions {
    deletion_delay: DeletionDelay,
    latest: Option<Revision>,
    /// The member's decisions. `None` until the first grant.
    grant: Option<Grant>,
    /// The revisions of the previous container, until the granted revision is known.
    previous: Option<PreviousContainer>,
    granted: Option<Revision>,
    /// Whether `granted` has older Secrets than `latest`. Cached, because the comparison visits every object.
    holds_secrets: bool,
    accepted: Option<Revision>,
    /// The accepted revision with the member's own copy, for the cache and the status. `None` until a member of
    /// this Pod has an own copy.
    own_copy: Option<Revision>,
    unwritten: Vec<Unwritten>,
}

impl Revisions {
    /// Returns the revision that must be on disk.
    pub(crate) fn accepted(&self) -> Option<&Revision> {
        self.accepted.as_ref()
    }

    /// Returns the accepted revision with the member's own copy.
    pub(crate) fn own_copy(&self) -> Option<&Revision> {
        self.own_copy.as_ref()
    }

    /// Returns the own copy's inputs, or the cached inputs until `restore` has run.
    pub(crate) fn own_copy_inputs(&self) -> Option<&Arc<Inputs>> {
        let previous = self.previous.as_ref().map(|previous| &previous.own_copy);
        self.own_copy()
            .map(|own_copy| &own_copy.inputs)
            .or(previous)
    }

    /// Returns the latest revision, whether or not it is valid or granted.
    pub(crate) fn latest(&self) -> Option<&Revision> {
        self.latest.as_ref()
    }

    /// Returns the accepted revision if it has the member's own copy.
    pub(crate) fn accepted_if_own_copy(&self) -> Option<&Revision> {
        let (accepted, own_copy) = (self.accepted.as_ref()?, self.own_copy.as_ref()?);
        accepted.has_same_content(own_copy).then_some(accepted)
    }

    /// Returns whether the members of a group take turns.
    pub(crate) fn in_group(&self) -> bool {
        self.grant
            .as_ref()
            .is_some_and(|it| it.edits == Edits::Coordinated)
    }

    /// Returns whether changed Secrets and watched files wait for the member.
    pub(crate) fn needs_admission(&self) -> bool {
        self.in_group() && self.attempt().is_some()
    }

    /// Returns whether a rollback can follow a failure of the program.
    pub(crate) fn may_return(&self) -> bool {
        self.grant.as_ref().is_some_and(|it| it.may_return)
    }

    pub(crate) fn attempt(&self) -> Option<&AttemptSpec> {
        self.grant.as_ref()?.attempt.as_ref()
    }

    /// Returns whether a revision has the ConfigMaps of the member's current attempt.
    pub(crate) fn is_attempted(&self, revision: &Revision) -> bool {
        self.attempt()
            .is_some_and(|it| it.config_maps == revision.config_maps)
    }

    /// Returns the group's stable revision.
    pub(crate) fn stable(&self) -> Option<ConfigMapRevisionId> {
        self.grant.as_ref()?.stable
    }

    /// See [`Grant::has_other_start`].
    pub(crate) fn has_other_start(&self) -> bool {
        self.grant.as_ref().is_some_and(|it| it.has_other_start)
    }

    pub(crate) fn replay(&self) -> ReplayPhase {
        self.grant
            .as_ref()
            .map_or(ReplayPhase::Idle, |it| it.replay)
    }

    /// See [`Grant::forbids_peers`].
    pub(crate) fn forbids_peers(&self) -> bool {
        self.grant.as_ref().is_some_and(|it| it.forbids_peers)
    }

    /// Returns whether the rollout needs the program to be checked often.
    pub(crate) fn checks_often(&self) -> bool {
        self.grant.as_ref().is_some_and(|it| it.checks_often)
    }

    /// See [`Grant::is_canary`].
    pub(crate) fn is_canary(&self) -> bool {
        self.grant.as_ref().is_some_and(|it| it.is_canary)
    }

    /// Returns whether the latest revision has Secrets that the rollout has not admitted.
    pub(crate) fn holds_secrets(&self) -> bool {
        self.holds_secrets
    }

    /// Adds the latest Secrets to the granted revision.
    pub(crate) fn admit_secrets(&mut self, is_offline: bool) {
        if let Some(granted) = self.resolve_grant(is_offline) {
            self.holds_secrets = false;
            self.set_granted(granted);
            self.revalidate();
        }
    }

    /// Returns whether the accepted revision is not the latest one.
    pub(crate) fn is_behind(&self) -> bool {
        let [latest, granted] =
            [&self.latest, &self.granted].map(|it| it.as_ref().map(Revision::id));
        self.has_changes() || latest != granted
    }

    /// Returns when the next deletion takes effect. The latest revision must then be observed again.
    pub(crate) fn next_deletion_at(&self) -> Option<Duration> {
        self.deletion_delay.next_deadline()
    }

    /// Returns whether part of the granted revision is not accepted.
    pub(crate) fn has_changes(&self) -> bool {
        !self.changes().is_empty()
    }

    /// Returns whether a candidate is blocked. See [`Revisions::block`].
    pub(crate) fn has_blocked(&self) -> bool {
        let plan = self.plan();
        plan.iter()
            .any(|(_, entry)| entry.is_some_and(|it| it.is_blocked))
    }

    /// Returns why parts of the granted revision were rejected. Errors can repeat.
    pub(crate) fn errors(&self) -> impl Iterator<Item = &UpdateError> {
        self.unwritten.iter().filter_map(|it| it.error.as_ref())
    }

    /// Returns whether these inputs still have the content of a rejected candidate.
    pub(crate) fn rejects(&self, inputs: &Inputs) -> bool {
        let Some(granted) = &self.granted else {
            return false;
        };
        let unwritten = self.unwritten.iter();
        let mut rejected = unwritten.filter(|it| it.error.is_some() && !it.is_outdated);
        rejected.any(|it| {
            self.survives(
                &it.candidate,
                &granted.inputs.sources.changes(&inputs.sources),
            )
        })
    }

    /// Returns whether an edit of these parts leaves a candidate unchanged. The first candidate has all parts.
    fn survives(&self, candidate: &Candidate, edited: &Parts) -> bool {
        match self.accepted {
            Some(_) => edited.is_disjoint(&candidate.parts),
            None => edited.is_empty(),
        }
    }

    /// Records the latest revision. `is_offline` means that it comes from the cache.
    pub(crate) fn observe(
        &mut self,
        inputs: Arc<Inputs>,
        base: BasePackage,
        is_offline: bool,
        now: Duration,
    ) {
        let inputs = self.deletion_delay.apply(inputs, now);
        let latest = match &self.latest {
            Some(before) if Arc::ptr_eq(&before.inputs, &inputs) => Revision {
                base,
                ..before.clone()
            },
            _ => Revision::new(inputs, base),
        };
        if self.in_group()
            && self
                .latest()
                .is_some_and(|before| !before.has_same_names(&latest))
            && let Some(grant) = &mut self.grant
        {
            grant.expire();
        }
        self.latest = Some(latest);
        self.update_granted(is_offline);
    }

    /// Records the member's decisions. Returns whether other ConfigMaps are granted now.
    pub(crate) fn grant(&mut self, grant: Grant, is_offline: bool) -> bool {
        self.grant = Some(grant);
        let granted = self.resolve_grant(is_offline).map(|it| it.config_maps);
        let has_changed = granted.as_ref() != self.granted.as_ref().map(|it| &it.config_maps);
        if has_changed
            || self
                .granted
                .as_ref()
                .zip(self.latest())
                .is_some_and(|(a, b)| !a.has_same_names(b))
        {
            self.update_granted(is_offline);
        }
        self.update_own_copy();
        has_changed
    }

    /// Combines the latest revision with the granted ConfigMaps and the admitted Secrets.
    fn update_granted(&mut self, is_offline: bool) {
        let Some(mut granted) = self.resolve_grant(is_offline) else {
            return;
        };
        self.holds_secrets = false;
        if self.needs_admission()
            && let Some(before) = &self.granted
        {
            let mut parts = granted.changes(before);
            // A Secret that an annotation adds or removes arrives with that annotation.
            let has_same_references = !parts.contains(&Part::References);
            parts.retain(|part| has_same_references && part.is_secret());
            if !parts.is_empty() {
                (granted, self.holds_secrets) = (granted.with(before, &parts), true);
            }
        }
        self.set_granted(granted);
        self.revalidate();
        self.restore();
    }

    /// Returns the latest revision with the granted ConfigMaps, or `None` until those are known.
    fn resolve_grant(&self, is_offline: bool) -> Option<Revision> {
        let (latest, grant) = (self.latest.as_ref()?, self.grant.as_ref()?);
        Some(match (grant.resolve(&latest.config_maps), &self.accepted) {
            (Some(granted), _) => latest.with_config_maps(granted, self.known()),
            // Until the member decides, the ConfigMaps on disk stay, and only an offline start may begin.
            (None, Some(accepted)) if accepted.has_same_names(latest) => {
                latest.with_config_maps(&accepted.config_maps, self.known())
            }
            (None, None) if is_offline => latest.clone(),
            (None, _) => return None,
        })
    }

    /// Returns the revisions whose objects can be shared.
    fn known(&self) -> [Option<&Revision>; 4] {
        [&self.granted, &self.accepted, &self.own_copy, &self.latest].map(Option::as_ref)
    }

    /// Replaces the granted revision, and forgets the results that it makes obsolete.
    fn set_granted(&mut self, granted: Revision) {
        let before = self.granted.replace(granted.clone());
        let Some(before) = before else { return };
        let edited = before.changes(&granted);
        if edited.is_empty() {
            return;
        }
        let changes = self.changes();
        self.unwritten.retain_mut(|entry| {
            let parts = &entry.candidate.parts;
            entry.is_outdated |= self.accepted.is_none() || !parts.is_disjoint(&edited);
            !parts.is_disjoint(&changes)
        });
    }

    /// Returns the parts of the granted revision that are not accepted.
    fn changes(&self) -> Parts {
        match (&self.accepted, &self.granted) {
            (Some(accepted), Some(granted)) => accepted.changes(granted),
            (None, Some(_)) => Parts::from([Part::References]),
            (_, None) => Parts::new(),
        }
    }

    /// Returns why the ConfigMaps are not accepted, if they were rejected both alone and with the other changes.
    pub(crate) fn config_map_error(&self) -> Option<&UpdateError> {
        self.final_error(has_config_maps)
    }

    /// Returns the error of all changes together, if each matching combination was rejected with the granted
    /// ConfigMaps. Sources can depend on each other, as a template does on the keys of a Secret.
    pub(crate) fn final_error(&self, matches: impl Fn(&Parts) -> bool) -> Option<&UpdateError> {
        let granted = self.granted.as_ref()?.config_maps.id();
        let mut last = None;
        for (_, entry) in self.plan().into_iter().filter(|(parts, _)| matches(parts)) {
            let entry = entry.filter(|it| it.config_maps == granted)?;
            last = Some(entry.error.as_ref()?);
        }
        last
    }

    /// Returns the changes, grouped by source. Secrets come first.
    fn changes_by_source(&self) -> Vec<Parts> {
        let changes = self.changes();
        let Some(accepted) = &self.accepted else {
            return changes.into_iter().map(|part| [part].into()).collect();
        };
        let references = &accepted.inputs.sources.references;
        let mut groups: BTreeMap<Source<'_>, Parts> = BTreeMap::new();
        for part in &changes {
            let source = match part {
                Part::Local => Source::Local,
                Part::Secret(name) if references.covers(part) => Source::Secret(name),
                // A newly referenced object arrives with the annotation that names it.
                Part::References => Source::ConfigMaps,
                _ if references.covers(part) || changes.contains(&Part::References) => {
                    Source::ConfigMaps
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
    fn plan(&self) -> Vec<(Parts, Option<&Unwritten>)> {
        let current = || self.unwritten.iter().filter(|it| !it.is_outdated);
        let groups = self.changes_by_source();
        let is_new = |group: &&Parts| !current().any(|it| group.is_subset(&it.candidate.parts));
        let new: Parts = groups.iter().filter(is_new).flatten().cloned().collect();
        let all = groups.iter().flatten().cloned().collect();
        let plan = [new].into_iter().chain(groups).chain([all]);
        plan.filter(|parts| !parts.is_empty())
            .map(|parts| {
                let entry = current().find(|it| it.candidate.parts == parts);
                (parts, entry)
            })
            .collect()
    }

    /// Returns the next candidate to validate, with the revision that it would result in.
    pub(crate) fn candidate(&self, now: Duration) -> Option<(Candidate, Revision)> {
        let plan = self.plan();
        let new = plan.iter().find(|(_, entry)| entry.is_none());
        let candidate = if let Some((parts, _)) = new {
            Candidate {
                parts: parts.clone(),
                rejections: 0,
                checked_for: Duration::ZERO,
            }
        } else {
            let (at, entry) = Self::next_retry(&plan)?;
            (at <= now).then(|| entry.candidate.clone())?
        };
        let granted = self.granted.as_ref()?;
        let revision = match &self.accepted {
            Some(accepted) => accepted.with(granted, &candidate.parts),
            None => granted.clone(),
        };
        Some((candidate, revision))
    }

    /// Returns the revision that a candidate edits, or `None` if the candidate is not an edit.
    ///
    /// A container's first revision is an edit only if no other member has validated it, as in a release. The group's
    /// stable revision is never an edit, because a member must be able to return to it.
    pub(crate) fn baseline(&self, candidate: &Candidate, revision: &Revision) -> Option<Baseline> {
        let before = self.accepted.clone().or_else(|| {
            let config_maps = self.grant.as_ref()?.before_edit.as_ref()?;
            Some(revision.with_config_maps(config_maps, self.known()))
        })?;
        let is_stored =
            self.attempt().is_some_and(|it| it.is_stored) && self.is_attempted(revision);
        if candidate.has_config_maps()
            && (is_stored || self.stable() == Some(revision.config_maps.id()))
        {
            return None;
        }
        // The deletion of an optional object always removes its values.
        let sources = &revision.inputs.sources;
        let mut deleted = before.changes(revision);
        deleted
            .retain(|part| sources.references.covers(part) && !sources.objects.contains_key(part));
        let Revision { inputs, base, .. } = before.with(revision, &deleted);
        Some(Baseline { inputs, base })
    }

    fn next_retry<'a>(
        plan: &[(Parts, Option<&'a Unwritten>)],
    ) -> Option<(Duration, &'a Unwritten)> {
        let unwritten = plan.iter().filter_map(|(_, entry)| *entry);
        let retries = unwritten.filter_map(|entry| Some((entry.retry_at?, entry)));
        retries.min_by_key(|(at, entry)| (*at, entry.candidate.checked_for))
    }

    /// Returns when a candidate other than `running` is next due.
    pub(crate) fn next_candidate_at(&self, running: Option<&Candidate>) -> Option<Duration> {
        let others = self.plan().into_iter();
        let others =
            others.filter(|(parts, _)| running.is_none_or(|running| running.parts != *parts));
        let due =
            others.filter_map(|(_, entry)| entry.map_or(Some(Duration::ZERO), |it| it.retry_at));
        due.min()
    }

    /// Returns whether a candidate has never been validated.
    pub(crate) fn has_new_candidate(&self) -> bool {
        self.plan().iter().any(|(_, entry)| entry.is_none())
    }

    /// Returns whether a candidate is new, blocked or interrupted.
    pub(crate) fn has_unrejected(&self) -> bool {
        let mut plan = self.plan().into_iter();
        plan.any(|(_, entry)| entry.is_none_or(|it| it.error.is_none()))
    }

    /// Returns whether the granted revision still has the content that this candidate was rendered with.
    pub(crate) fn is_granted(&self, candidate: &Candidate, revision: &Revision) -> bool {
        let edited = self
            .granted
            .as_ref()
            .map(|granted| revision.changes(granted));
        edited.is_some_and(|edited| self.survives(candidate, &edited))
    }

    /// Returns whether the granted revision still differs from the accepted revision in this candidate's parts.
    pub(crate) fn is_pending(&self, candidate: &Candidate) -> bool {
        !self.changes().is_disjoint(&candidate.parts)
    }

    /// Records that a candidate did not reach the disk. Without an error, the validation was only interrupted.
    pub(crate) fn record_unwritten(
        &mut self,
        mut candidate: Candidate,
        revision: &Revision,
        mut error: Option<UpdateError>,
        retry_at: Option<Duration>,
    ) {
        if error.is_some() {
            candidate.rejections += 1;
            candidate.checked_for = Duration::ZERO;
        }
        let is_granted = self.is_granted(&candidate, revision);
        let is_replaced = |known: &mut Unwritten| {
            let parts = &known.candidate.parts;
            *parts == candidate.parts || (known.is_outdated && parts.is_subset(&candidate.parts))
        };
        for known in self.unwritten.extract_if(.., is_replaced) {
            if error.is_none() && !known.is_outdated {
                error = known.error;
            }
        }
        if self.is_pending(&candidate) {
            self.unwritten.push(Unwritten {
                is_outdated: !is_granted,
                config_maps: revision.config_maps.id(),
                is_blocked: retry_at.is_none() && error.is_none(),
                candidate,
                error,
                retry_at,
            });
        }
    }

    /// Records that a candidate has no errors, but cannot be written until [`Revisions::revalidate`] is called.
    pub(crate) fn block(&mut self, mut candidate: Candidate, revision: &Revision) {
        self.unwritten
            .retain(|known| known.candidate.parts != candidate.parts);
        (candidate.rejections, candidate.checked_for) = (0, Duration::ZERO);
        self.record_unwritten(candidate, revision, None, None);
    }

    /// Makes all unwritten candidates due, because the cluster state or the accepted revision has changed.
    pub(crate) fn revalidate(&mut self) {
        for entry in &mut self.unwritten {
            entry.retry_at = Some(Duration::ZERO);
        }
    }

    /// Accepts a candidate that is on disk.
    pub(crate) fn accept(&mut self, candidate: &Candidate, revision: Revision) {
        self.unwritten.retain_mut(|entry| {
            let parts = &mut entry.candidate.parts;
            parts.retain(|part| !candidate.parts.contains(part));
            !parts.is_empty()
        });
        self.set_accepted(revision);
    }

    /// Makes this the revision that must be on disk.
    pub(crate) fn set_accepted(&mut self, revision: Revision) {
        if !self.in_group()
            && self
                .accepted()
                .is_some_and(|it| !it.has_same_names(&revision))
            && let Some(grant) = &mut self.grant
        {
            grant.expire();
        }
        self.accepted = Some(revision);
        self.update_own_copy();
        let changes = self.changes();
        self.unwritten
            .retain(|entry| !entry.candidate.parts.is_disjoint(&changes));
        self.revalidate();
    }

    /// Combines the accepted revision with the member's own copy, which applies only to ConfigMaps with the same names.
    fn update_own_copy(&mut self) {
        let Some(accepted) = &self.accepted else {
            return;
        };
        let reported = self.grant.as_ref().and_then(|it| it.own_copy.as_ref());
        let config_maps = match &self.own_copy {
            None => reported,
            // A new member receives the own copy of its predecessor from here.
            Some(own_copy) if own_copy.has_same_names(accepted) => {
                reported.or(Some(&own_copy.config_maps))
            }
            Some(_) => None,
        };
        self.own_copy = config_maps.map(|it| accepted.with_config_maps(it, self.known()));
    }

    /// Returns the revision that replaces the accepted revision, if the member has rolled that back.
    pub(crate) fn due_rollback(&self) -> Option<Revision> {
        let accepted = self.accepted.as_ref()?;
        let own_copy = self.grant.as_ref()?.rollback_of(&accepted.config_maps)?;
        Some(accepted.with_config_maps(own_copy, self.known()))
    }

    /// Records the revisions of the previous container.
    pub(crate) fn continue_after(&mut self, previous: Option<PreviousContainer>) {
        self.previous = previous;
    }

    /// Continues with the files of the previous container, which stay if the granted revision is rejected.
    fn restore(&mut self) {
        let (Some(granted), Some(previous)) = (self.granted.clone(), self.previous.take()) else {
            return;
        };
        let accepted = Revision::new(previous.accepted, granted.base.clone());
        // A Secret that was deleted in the meantime must not return.
        let mut deleted = accepted.changes(&granted);
        deleted
            .retain(|part| part.is_secret() && !granted.inputs.sources.objects.contains_key(part));
        self.own_copy = Some(Revision::new(previous.own_copy, granted.base.clone()));
        self.set_accepted(accepted.with(&granted, &deleted));
    }
}
