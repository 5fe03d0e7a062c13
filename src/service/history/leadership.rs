//! Describes leadership changes for the history.

use std::fmt;

use kubesup_election::{HolderIdentity, LeadershipEndReason};
use kubesup_state::Leader;
use serde::{Deserialize, Serialize};

/// A leadership change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LeadershipChange {
    /// The event, from this member's point of view.
    pub event: LeadershipEvent,
    /// The term.
    pub term: u64,
    /// The Pod that is or was the leader in this term.
    pub pod: String,
    /// Why this member's leadership ended.
    pub reason: Option<String>,
}

/// A leadership event, from this member's point of view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LeadershipEvent {
    /// This member became the leader.
    Acquired,
    /// This member stepped down voluntarily.
    SteppedDown,
    /// This member lost leadership, for example because the Lease was not renewed in time.
    Lost,
    /// Another member became the leader.
    NewLeader,
}

impl LeadershipEvent {
    /// Returns the value used in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            LeadershipEvent::Acquired => "acquired",
            LeadershipEvent::SteppedDown => "stepped_down",
            LeadershipEvent::Lost => "lost",
            LeadershipEvent::NewLeader => "new_leader",
        }
    }
}

/// Returns the change between two leaders. The last argument is the reason if this member's leadership ended.
pub fn between(
    old: Option<&Leader>,
    new: Option<&Leader>,
    reason: LeadershipEndReason,
) -> Option<LeadershipChange> {
    let own = old.filter(|old| old.is_self);
    let of = |event, leader: &Leader| {
        let identity = HolderIdentity::parse(&leader.holder);
        LeadershipChange {
            event,
            term: leader.term,
            pod: identity.map_or_else(|| leader.holder.clone(), |identity| identity.pod),
            reason: None,
        }
    };
    match (own, new) {
        (Some(own), new) if new.is_none_or(|new| !new.is_self) => {
            let event = match reason {
                LeadershipEndReason::Deadline
                | LeadershipEndReason::LeaseLost
                | LeadershipEndReason::Gone => LeadershipEvent::Lost,
                LeadershipEndReason::Leaving
                | LeadershipEndReason::Failed
                | LeadershipEndReason::Unhealthy
                | LeadershipEndReason::Stuck
                | LeadershipEndReason::Restart
                | LeadershipEndReason::Transfer => LeadershipEvent::SteppedDown,
            };
            Some(LeadershipChange {
                reason: Some(reason.to_string()),
                ..of(event, own)
            })
        }
        (_, Some(new)) => {
            let key = |leader: &Leader| (leader.holder.clone(), leader.term);
            let event = if new.is_self {
                LeadershipEvent::Acquired
            } else {
                LeadershipEvent::NewLeader
            };
            (old.map(key) != Some(key(new))).then(|| of(event, new))
        }
        (_, None) => None,
    }
}

impl fmt::Display for LeadershipChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LeadershipChange { term, pod, .. } = self;
        let reason = self.reason.as_deref().unwrap_or_default();
        match self.event {
            LeadershipEvent::Acquired => write!(f, "became leader in term {term}"),
            LeadershipEvent::SteppedDown => write!(f, "stepping down in term {term}: {reason}"),
            LeadershipEvent::Lost => write!(f, "lost leadership in term {term}: {reason}"),
            LeadershipEvent::NewLeader => write!(f, "{pod} is the leader in term {term}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader(pod: &str, term: u64) -> Leader {
        Leader {
            holder: format!("{pod}/db/uid/nonce"),
            term,
            is_self: pod == "me",
            ..Leader::default()
        }
    }

    fn describe(
        old: Option<Leader>,
        new: Option<Leader>,
        reason: LeadershipEndReason,
    ) -> Option<String> {
        let change = between(old.as_ref(), new.as_ref(), reason)?;
        Some(format!("{}: {change}", change.event.as_str()))
    }

    #[test]
    fn reports_only_actual_leadership_changes() {
        let (me, db) = (
            |term| Some(leader("me", term)),
            |term| Some(leader("db-1", term)),
        );
        let reason = LeadershipEndReason::Leaving;
        let is = |describe: Option<String>, text: &str| assert_eq!(describe.as_deref(), Some(text));
        is(
            describe(None, me(3), reason),
            "acquired: became leader in term 3",
        );
        is(
            describe(db(2), me(3), reason),
            "acquired: became leader in term 3",
        );
        is(
            describe(me(3), me(5), reason),
            "acquired: became leader in term 5",
        );
        is(
            describe(None, db(4), reason),
            "new_leader: db-1 is the leader in term 4",
        );
        is(
            describe(db(4), db(5), reason),
            "new_leader: db-1 is the leader in term 5",
        );
        is(
            describe(me(3), None, reason),
            "stepped_down: stepping down in term 3: leaving",
        );
        is(
            describe(me(3), db(4), LeadershipEndReason::LeaseLost),
            "lost: lost leadership in term 3: this member no longer holds the Lease",
        );
        for (old, new) in [(None, None), (me(3), me(3)), (db(3), db(3)), (db(3), None)] {
            assert_eq!(describe(old, new, reason), None);
        }
    }
}
