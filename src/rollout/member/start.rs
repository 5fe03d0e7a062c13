//! Decides which revision a new program starts with. These are [rules](crate#rules) 1 and 2.
//!
//! The decision applies until the program has been healthy once in its container, and needs no slot. Every function here
//! is pure, and [`facts`] collects the inputs. The *fallback* is the member's own copy, or else the stored copy of the
//! stable revision. `copies.rs` chooses it.
//!
//! If a program cannot start with the stable revision, at any time in its container, [`replay`] tries the older ones.
//! It does not if a new Pod has started with that revision, or if a Pod of a previous template is still available.

pub(super) mod facts;
pub(super) mod own_starts;
pub(super) mod replay;
mod replay_facts;
#[cfg(test)]
mod tests;

use self::facts::{Facts, Fallback};
use crate::{ConfigMapRevisionId, Group, Stage};

/// The revision that the program starts with, and the rule that decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// The member does not choose yet.
    Wait(Missing),
    /// The member is alone and has nothing to avoid, so the program starts with the first valid revision.
    Any,
    /// The service has already started from its offline cache.
    Cached,
    Latest(UseLatest),
    Fallback(AvoidLatest),
    /// The latest revision has failed, but nothing else works.
    Retry,
}

/// The input that the member waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Missing {
    ConfigMaps,
    /// The state, the peers or the member's report.
    Group,
    /// The workload, which shows whether an edit belongs to this Pod.
    Workload,
    StoredCopy,
}

/// The reason why a program starts with the latest revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UseLatest {
    /// It is the stable revision, or there is no group.
    NoEdit,
    /// This Pod already has it.
    InUse,
    /// It has passed its canary, has repaired the canary, or was promoted.
    Passed,
    /// This Pod has a new template, which must fail with a bad edit, so that its release fails.
    Release,
    /// There is no working Pod that could try it first.
    NoCanary,
    /// The program could not start with the fallback.
    FallbackCannotStart,
    /// The member would avoid it, but has no other revision.
    NoFallback,
}

/// The reason why a program starts with the fallback.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AvoidLatest {
    Failed,
    /// The program could not start with it. That proves nothing for the group.
    CannotStart,
    /// It belongs to another Pod template.
    OtherTemplate,
    /// A working Pod is trying it, or is about to.
    AwaitsCanary,
}

/// Returns the revision for a container that has not been healthy yet. The first rule that applies decides.
pub fn decide(facts: &Facts<'_>) -> Start {
    if facts.is_alone {
        return decide_alone(facts);
    }
    if facts.attempted.is_none() && facts.has_files {
        return Start::Cached;
    }
    let Some(latest) = facts.wanted() else {
        return Start::Wait(Missing::ConfigMaps);
    };
    if facts.is_uninformed {
        return Start::Wait(Missing::Group);
    }
    let is_edit = facts.group.is_some_and(|it| it.stable != latest);
    if facts.is_live && is_edit && facts.awaits_workload {
        return Start::Wait(Missing::Workload);
    }
    let reason = match preference(facts, latest) {
        Preference::Latest(reason) => reason,
        Preference::Fallback(reason) if facts.fallback == Fallback::Available => {
            return Start::Fallback(reason);
        }
        Preference::Fallback(_) => UseLatest::NoFallback,
    };
    if facts.is_live && !facts.has_request_error && awaits_stored_copy(facts) {
        return Start::Wait(Missing::StoredCopy);
    }
    let is_retry = facts.has_failed && facts.failed_start.is_some() && facts.group.is_some();
    if is_retry && !facts.has_working_peer {
        return Start::Retry;
    }
    Start::Latest(reason)
}

fn decide_alone(facts: &Facts<'_>) -> Start {
    let (Some(failed), Some(own_copy)) = (facts.recorded_failure, facts.own_copy) else {
        return Start::Any;
    };
    if facts.failed_start == Some(own_copy) && facts.latest == Some(failed) {
        Start::Retry
    } else {
        Start::Fallback(AvoidLatest::Failed)
    }
}

/// The revision that the member would choose if it had both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Preference {
    Latest(UseLatest),
    Fallback(AvoidLatest),
}

fn preference(facts: &Facts<'_>, latest: ConfigMapRevisionId) -> Preference {
    let group = facts.group.filter(|it| it.stable != latest);
    if let (Some(group), Some(exited)) = (group, facts.failed_start)
        && may_alternate(facts, group, latest)
    {
        if exited == latest {
            return Preference::Fallback(AvoidLatest::CannotStart);
        }
        if exited == group.stable || facts.has_copy_of(exited) {
            return Preference::Latest(UseLatest::FallbackCannotStart);
        }
    }
    match group {
        _ if facts.has_failed => Preference::Fallback(AvoidLatest::Failed),
        Some(group) => preference_for_edit(facts, group, latest),
        None => Preference::Latest(UseLatest::NoEdit),
    }
}

/// Returns whether a program that cannot start with one revision tries the other.
///
/// A Pod of a new template must fail with a bad edit, so that its release fails. Once the rolling update has ended, the
/// Pod may alternate too, if the edit has passed its canary or has arrived after the update.
fn may_alternate(facts: &Facts<'_>, group: &Group, latest: ConfigMapRevisionId) -> bool {
    if facts.template_if_stable.is_some() || facts.own_copy.is_some() {
        return true;
    }
    if group.target == latest && group.failure().is_some() {
        return true;
    }
    let has_update_ended = group.template.is_some() && group.template == facts.workload_template;
    let is_later_edit = group.released_revision.is_some_and(|it| it != latest);
    has_update_ended && (group.is_proven(latest) || is_later_edit)
}

/// Decides about an edit that is not stable, and has not failed.
fn preference_for_edit(
    facts: &Facts<'_>,
    group: &Group,
    latest: ConfigMapRevisionId,
) -> Preference {
    let stage = (group.target == latest).then_some(&group.stage);
    if facts.attempted == Some(latest) || facts.has_copy_of(latest) {
        return Preference::Latest(UseLatest::InUse);
    }
    if stage == Some(&Stage::Promoted) {
        return Preference::Latest(UseLatest::Passed);
    }
    let Some(template) = facts.template_if_stable else {
        // The container has restarted, and a later release is about to replace its Pod.
        if facts.own_copy.is_some() && !facts.has_newest_template {
            return Preference::Fallback(AvoidLatest::OtherTemplate);
        }
        return Preference::Latest(UseLatest::Release);
    };
    if facts.workload_template.is_some_and(|it| it != template) || facts.is_undone {
        return Preference::Fallback(AvoidLatest::OtherTemplate);
    }
    if stage.is_some_and(|it| *it != Stage::Canary) {
        return Preference::Latest(UseLatest::Passed);
    }
    // In a group whose containers keep exiting, no canary will begin.
    let expects_canary = facts.has_canary_candidate && !facts.has_restarted;
    if facts.is_state_usable && (facts.has_working_canary || expects_canary) {
        Preference::Fallback(AvoidLatest::AwaitsCanary)
    } else {
        Preference::Latest(UseLatest::NoCanary)
    }
}

/// Returns whether the member needs the stored copy of the stable revision, and has not read it yet.
pub fn awaits_stored_copy(facts: &Facts<'_>) -> bool {
    let (Some(group), Some(latest)) = (facts.group, facts.wanted()) else {
        return false;
    };
    let prefers_fallback = matches!(preference(facts, latest), Preference::Fallback(_));
    let is_needed = facts.has_failed
        || (!facts.has_files && is_unvalidated(group, latest))
        || (facts.is_new && prefers_fallback);
    is_needed && facts.fallback == Fallback::Unread
}

/// Returns whether the revision is an edit that has passed on no member. The first files of a container must then be
/// compared with those of the fallback. See [`Grant::before_edit`](crate::Grant::before_edit).
pub fn is_unvalidated(group: &Group, revision: ConfigMapRevisionId) -> bool {
    let has_passed =
        group.target == revision && !matches!(group.stage, Stage::Canary | Stage::Failed(_));
    group.stable != revision && !has_passed
}
