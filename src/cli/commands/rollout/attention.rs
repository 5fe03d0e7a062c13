//! Reduces the members of a large group to counts, and to the few Pods that need attention.

use kubesup_rollout::{CheckResult, Load, MemberSummary, Outcome, Summary};

/// The maximum number of Pods in the status of a large group, with which it fits on a screen of 24 lines.
pub(super) const MAX_LISTED: usize = 10;

/// The reason to list a Pod, in order of decreasing urgency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Concern {
    /// The edit has failed on the Pod, or the Pod reports an error.
    Error,
    Canary,
    Unavailable,
    NoReport,
    /// The Pod holds a slot, so later waves can be waiting for it.
    Busy,
}

fn concern(summary: &Summary, member: &MemberSummary, is_canary: bool) -> Option<Concern> {
    let failure = summary.group.as_ref().and_then(|group| group.failure());
    let has_error = member.row.is_some_and(|row| {
        row.outcome == Outcome::Broken
            || row.check == CheckResult::Failed
            || matches!(row.load, Load::Rejected(_))
    });
    match member.row {
        _ if has_error || failure.is_some_and(|it| it.pod == member.name) => Some(Concern::Error),
        _ if is_canary => Some(Concern::Canary),
        _ if !member.available => Some(Concern::Unavailable),
        None => Some(Concern::NoReport),
        Some(row) => row.slot.map(|_| Concern::Busy),
    }
}

/// Returns all Pods that need attention, the most urgent first.
pub(super) fn members(
    summary: &Summary,
    is_canary: impl Fn(&MemberSummary) -> bool,
) -> Vec<&MemberSummary> {
    let rank = |member| Some((concern(summary, member, is_canary(member))?, member));
    let mut ranked: Vec<_> = summary.members.iter().filter_map(rank).collect();
    ranked.sort_by_key(|(concern, _)| *concern);
    ranked.into_iter().map(|(_, member)| member).collect()
}

/// The number of Pods in each condition. A Pod can be in several.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub(super) struct Counts {
    pub(super) desired: usize,
    pub(super) available: usize,
    /// The Pods that have the latest revision, and hold no slot.
    pub(super) updated: usize,
    /// The Pods that hold a slot.
    pub(super) updating: usize,
    /// The Pods without a report.
    pub(super) unreported: usize,
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Counts {
            desired,
            available,
            updated,
            updating,
            unreported,
        } = self;
        write!(
            f,
            "{available} of {desired} available, {updated} updated, {updating} updating, {unreported} without a report"
        )
    }
}
