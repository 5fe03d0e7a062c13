//! Decides whether a symptom of the program counts against its revision. This is [rule](crate#rules) 6.
//!
//! Every function here is pure. `fail.rs` finds the symptom, collects the [`Facts`] and acts on the result.

#[cfg(test)]
mod tests;

use super::state::{ContainerHistory, PriorHealth};
use crate::{Cause, ConfigMapRevisionId, Group, PodId, Stage};

/// The situation of a member whose attempted revision has a symptom.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct Facts<'a> {
    pub pod: PodId,
    pub is_alone: bool,

    // The attempt.
    pub revision: ConfigMapRevisionId,
    pub exposure: Exposure,
    pub is_latest: bool,
    pub is_written: bool,
    /// Whether the revision is the member's own copy or its reloaded copy.
    pub is_copy: bool,
    /// Whether the member can roll back, and its own copy is another revision.
    pub can_return: bool,
    /// Whether the revision has already failed on any member.
    pub has_failed: bool,
    /// Whether the program has not worked with the revision for `rollout-timeout`.
    pub is_overdue: bool,

    // The program.
    pub history: ContainerHistory,
    /// Whether it passes its health checks, with this or with its previous revision.
    pub is_healthy: bool,

    // The group.
    pub group: Option<&'a Group>,
    /// Whether the workload is replacing its Pods, or has not been read yet.
    pub is_updating: bool,
    /// Whether another member is restarting, or has only just finished.
    pub has_restarting_peer: bool,
    /// Whether another member of the newest Pod template is available without the target.
    pub has_working_peer: bool,
}

/// How the program has received the revision, which determines what its symptoms prove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exposure {
    /// The member is leaving or retrying a failed revision.
    Recovery,
    /// The container started with the revision, or the revision is the member's own copy.
    Untested,
    /// The program received it in place, and had this health. A program that has worked with it counts as working.
    InPlace(PriorHealth),
}

/// Whether a symptom fails the revision, and the rule that decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Judgment {
    Fails(Proof),
    Ignored(Dismissal),
}

/// The reason why a symptom fails the revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    /// The program worked before or after it received the revision in place.
    HasWorked,
    /// The revision was rejected or refused, and the program still works with its previous files.
    Refused,
    /// The program was down, but the symptom does not depend on that.
    Conclusive,
    /// The revision has not helped within `rollout-timeout`, and no working member is testing it.
    Overdue,
}

/// The reason why a symptom fails nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dismissal {
    /// The member would return to the same revision, or has no other.
    NoAlternative,
    /// A newer edit has replaced the revision on disk.
    Replaced,
    /// The group has already decided about the revision, or has another target.
    Decided,
    /// The member is already recovering from a failure.
    Recovering,
    /// The edit may belong to another Pod template.
    Updating,
    /// The restart of another member can explain the bad health.
    MayLackQuorum,
    /// The member was down, and the revision works on another member.
    WorksElsewhere,
    /// The program has not worked without the revision either, and the edit can be a part of the fix.
    NoWitness,
}

/// Returns whether the symptom fails the attempted revision. The first rule that applies decides.
pub fn judge(cause: Cause, facts: &Facts<'_>) -> Judgment {
    if let Some(dismissal) = immunity(facts) {
        return Judgment::Ignored(dismissal);
    }
    let prior_health = match facts.exposure {
        Exposure::Recovery => return Judgment::Ignored(Dismissal::Recovering),
        Exposure::InPlace(PriorHealth::Working) => {
            if may_lack_quorum(cause, facts.has_restarting_peer) && !facts.has_failed {
                return Judgment::Ignored(Dismissal::MayLackQuorum);
            }
            return Judgment::Fails(Proof::HasWorked);
        }
        Exposure::InPlace(prior_health) => Some(prior_health),
        Exposure::Untested => None,
    };
    if !facts.is_alone {
        if !facts.group.is_some_and(|it| it.can_fail(facts.revision)) {
            return Judgment::Ignored(Dismissal::Decided);
        }
        if facts.is_updating {
            return Judgment::Ignored(Dismissal::Updating);
        }
        if prior_health.is_some() && facts.group.is_some_and(|it| it.stage != Stage::Canary) {
            return Judgment::Ignored(Dismissal::WorksElsewhere);
        }
    }
    match (cause, prior_health) {
        (Cause::Rejected | Cause::Reload, _) if facts.is_healthy => Judgment::Fails(Proof::Refused),
        (_, None) => Judgment::Ignored(Dismissal::NoWitness),
        (Cause::Rejected, _) | (Cause::Exit, Some(PriorHealth::Unready)) => {
            Judgment::Fails(Proof::Conclusive)
        }
        // No other Pod can test the edit.
        (Cause::Exit | Cause::Reload, _) if facts.is_alone => Judgment::Fails(Proof::Conclusive),
        _ if facts.is_overdue && !has_better_witness(facts) => Judgment::Fails(Proof::Overdue),
        _ => Judgment::Ignored(Dismissal::NoWitness),
    }
}

/// Returns why no symptom counts against the revision, or `None` if one can.
pub fn immunity(facts: &Facts<'_>) -> Option<Dismissal> {
    if facts.is_alone {
        if !facts.can_return {
            return Some(Dismissal::NoAlternative);
        }
        return (!facts.is_written).then_some(Dismissal::Replaced);
    }
    if facts.is_copy {
        return Some(Dismissal::NoAlternative);
    }
    let group = facts.group.filter(|it| it.target == facts.revision)?;
    (group.stage == Stage::Promoted).then_some(Dismissal::Decided)
}

/// Returns whether another member's restart can explain the symptom.
pub fn may_lack_quorum(cause: Cause, has_restarting_peer: bool) -> bool {
    cause == Cause::Health && has_restarting_peer
}

/// Returns whether another member that worked before is testing the target.
fn has_better_witness(facts: &Facts<'_>) -> bool {
    let canary = facts.group.and_then(|group| group.canary);
    canary.is_some_and(|it| it.pod != facts.pod && !it.was_down)
}

/// Returns whether the symptom makes a new container [start](super::start) with the other revision. That proves nothing
/// for the group.
pub fn prevents_start(cause: Cause, facts: &Facts<'_>) -> bool {
    if facts.history != ContainerHistory::New {
        return false;
    }
    // Only an exit counts against the stable revision. Any other error may be an outage that affects both.
    match cause {
        Cause::Exit => true,
        Cause::Rejected => facts.is_latest,
        Cause::Health => facts.is_latest && facts.has_working_peer,
        Cause::Reload => false,
    }
}
