//! Describes a rollout for status output.

use std::collections::BTreeSet;
use std::fmt;

use crate::{
    Entry, Phase, PodId, RolloutError, Row, RowState, Settings, SnapshotError, SnapshotId, State,
    StateError, Variant,
};

/// The maximum number of members in a group that uses `rollout: canary`.
/// A rollout sends about 2N writes to each of N members, so its traffic grows faster than the group.
/// At the limit, the members keep their revision and report an error.
pub const MAX_MEMBERS: usize = 200;

/// A Pod in the EndpointSlices of the peer Service.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Peer {
    /// The Pod's name.
    pub name: String,
    /// The Pod's ID.
    pub id: PodId,
    /// The endpoint's `serving` condition.
    pub serving: bool,
    /// The endpoint's `terminating` condition.
    pub terminating: bool,
}

impl Peer {
    /// Returns whether the Pod is serving and not terminating.
    pub fn is_available(&self) -> bool {
        self.serving && !self.terminating
    }
}

/// The progress of the newest variant's rollout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The entry of the newest variant, or `None` if no member has joined.
    pub entry: Option<Entry>,
    /// The peers and the members that have a row, in all variants, sorted by name.
    pub members: Vec<MemberSummary>,
    /// The next step of the rollout or rollback, or `None` if every peer has joined and every member of the entry has
    /// verified the goal.
    pub waiting: Option<Wait>,
    /// The problems that the state and the peers reveal.
    pub problems: Vec<Problem>,
}

/// The progress of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberSummary {
    /// The Pod's name, or its ID if the Pod is not a peer.
    pub name: String,
    /// Whether the Pod is serving and not terminating.
    pub available: bool,
    /// The member's variant, or `None` if it has not joined.
    pub variant: Option<Variant>,
    /// The member's row, or `None` if it has not joined.
    pub row: Option<Row>,
}

/// The condition that a rollout is waiting for. The lists contain Pod names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wait {
    /// No member has joined.
    Join,
    /// These Pods have not joined, so their revision is unknown.
    Newcomers(Vec<String>),
    /// These members hold slots, or are verifying a revision without a slot.
    Slots(Vec<String>),
    /// These members are unavailable, and use up the budget.
    Unavailable(Vec<String>),
    /// A Pod that has left the EndpointSlices uses up the budget.
    Replacement,
    /// These members can claim a slot.
    Claim(Vec<String>),
    /// A member can make the target the stable revision.
    Completion,
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (pods, condition) = match self {
            Wait::Join => return f.write_str("waiting for a member to become healthy and join"),
            Wait::Completion => return f.write_str("waiting for a member to complete the rollout"),
            Wait::Replacement => {
                return f.write_str(
                    "waiting for the replacement of a deleted Pod, or for rollout-timeout after a scale-down",
                );
            }
            Wait::Newcomers(pods) => (pods, "become healthy and join"),
            Wait::Slots(pods) => (pods, "finish updating or restarting"),
            Wait::Unavailable(pods) => (pods, "become available"),
            Wait::Claim(pods) => (pods, "start updating"),
        };
        let named: Vec<_> = pods.iter().take(3).map(String::as_str).collect();
        write!(f, "waiting for {}", named.join(", "))?;
        if pods.len() > named.len() {
            write!(f, " and {} more", pods.len() - named.len())?;
        }
        write!(f, " to {condition}")
    }
}

/// A condition that stops a rollout or weakens its guarantees.
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Problem {
    /// The state annotation cannot be used.
    #[error(transparent)]
    State(#[from] StateError),
    /// A request failed.
    #[error(transparent)]
    Request(RolloutError),
    /// The snapshot of the stable revision cannot be used.
    #[error(
        "cannot use the snapshot of stable revision {0}: {1}; new Pods start with the latest revision until a rollout stores a new snapshot"
    )]
    Snapshot(SnapshotId, SnapshotError),
    /// Two members have these settings.
    #[error(
        "members have different rollout settings ({0}, and {1}), so the lowest rollout-max-unavailable applies; use the same settings in all Pods"
    )]
    Settings(Settings, Settings),
    /// The group has this many members.
    #[error(
        "cannot roll out edits to {0} members: the limit is {MAX_MEMBERS}; split the group, or set rollout to parallel"
    )]
    TooManyMembers(usize),
}

impl Summary {
    /// Describes `state`. A caller that has read `binaryData` should also check the stable revision's snapshot, and add
    /// a [`Problem::Snapshot`] if [`Entry::snapshot_size`] is set and the snapshot is missing or cannot be decoded.
    pub fn new(state: &State, peers: &[Peer]) -> Summary {
        let member = |id: PodId, name: String, available: bool| {
            let mut entries = state.entries.iter();
            let entry = entries.find(|entry| entry.rows.contains_key(&id));
            MemberSummary {
                name,
                available,
                variant: entry.map(|entry| entry.variant),
                row: state.row(id).copied(),
            }
        };
        let present: BTreeSet<_> = peers.iter().map(|peer| peer.id).collect();
        let absent = state.rows().filter(|(id, _)| !present.contains(id));
        let mut members: Vec<_> = absent
            .map(|(id, _)| member(*id, id.to_string(), false))
            .collect();
        for peer in peers {
            members.push(member(peer.id, peer.name.clone(), peer.is_available()));
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));
        let entry = state.newest();
        let budget = state.budget(peers.len());
        let is_new = |peer: &&Peer| !peer.terminating && state.row(peer.id).is_none();
        let newcomers = peers.iter().filter(is_new);
        let newcomers: Vec<_> = newcomers.map(|peer| peer.name.clone()).collect();
        let waiting = entry.map_or(Some(Wait::Join), |entry| wait(entry, &members, budget));
        Summary {
            entry: entry.cloned(),
            waiting: waiting.or((!newcomers.is_empty()).then_some(Wait::Newcomers(newcomers))),
            members,
            problems: problems(state, entry, peers.len()),
        }
    }
}

fn wait(entry: &Entry, members: &[MemberSummary], budget: usize) -> Option<Wait> {
    let names = |filter: &dyn Fn(&MemberSummary) -> bool| -> Vec<String> {
        let matching = members.iter().filter(|member| filter(member));
        matching.map(|member| member.name.clone()).collect()
    };
    let behind = names(&|member| {
        member.variant == Some(entry.variant)
            && member
                .row
                .is_some_and(|row| !row.has_verified(entry.goal()))
    });
    let slots = names(&|member| {
        let is_verifying = |row: Row| row.state == RowState::Unverified && member.available;
        member
            .row
            .is_some_and(|row| row.holds_slot() || is_verifying(row))
    });
    let unavailable = names(&|member| !member.available);
    if behind.is_empty() && entry.phase() != Phase::Progressing {
        None
    } else if entry.rows.is_empty() {
        Some(Wait::Join)
    } else if !slots.is_empty() {
        Some(Wait::Slots(slots))
    } else if behind.is_empty() {
        Some(Wait::Completion)
    } else if unavailable.len() >= budget {
        Some(Wait::Unavailable(unavailable))
    } else if entry.awaits_replacement {
        Some(Wait::Replacement)
    } else {
        Some(Wait::Claim(behind))
    }
}

/// Returns the problems of a group with this many peers, as they affect the members of `entry`.
pub(crate) fn problems(state: &State, entry: Option<&Entry>, peers: usize) -> Vec<Problem> {
    let mut problems = Vec::new();
    if peers > MAX_MEMBERS {
        problems.push(Problem::TooManyMembers(peers));
    }
    let settings = || state.rows().map(|(_, row)| row.settings);
    if let (Some(low), Some(high)) = (settings().min(), settings().max())
        && low != high
    {
        problems.push(Problem::Settings(low, high));
    }
    if let Some(entry) = entry.filter(|entry| entry.snapshot_size.is_none()) {
        problems.push(Problem::Snapshot(entry.stable, SnapshotError::TooLarge));
    }
    problems
}
