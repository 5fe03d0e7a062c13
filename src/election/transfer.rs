//! Builds a leadership transfer request from a Lease record, and evaluates the outcome.

use super::{HolderIdentity, Record, Transfer};

/// The reason why a transfer cannot be requested.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// The Lease has no holder.
    #[error(
        "the group has no leader; an eligible member will acquire the Lease automatically, so check \
         /readyz?verbose on the members"
    )]
    NoLeader,
    /// The holder is not a kubesup identity.
    #[error("the holder {0} is not a kubesup member; the members wait until the Lease expires")]
    Foreign(String),
}

/// The action that a transfer requires.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Request this transfer from the current holder.
    StepDown(Transfer, HolderIdentity),
    /// No action is required, because the target is already the leader.
    AlreadyLeader(HolderIdentity, u64),
}

/// Returns the request that transfers leadership to the Pod `to`, or to any other member if `to` is `None`.
pub fn request(record: &Record, to: Option<&str>) -> Result<Request, Obstacle> {
    if record.holder.is_empty() {
        return Err(Obstacle::NoLeader);
    }
    let holder = HolderIdentity::parse(&record.holder)
        .ok_or_else(|| Obstacle::Foreign(record.holder.clone()))?;
    if to == Some(&holder.pod) {
        return Ok(Request::AlreadyLeader(holder, record.term));
    }
    let transfer = Transfer {
        term: record.term,
        to: to.unwrap_or_default().to_owned(),
    };
    Ok(Request::StepDown(transfer, holder))
}

/// The leader after a transfer request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Successor {
    /// The Pod.
    pub pod: String,
    /// The term.
    pub term: u64,
    /// Whether the new leader matches the request.
    pub as_requested: bool,
}

/// Returns the outcome of a transfer, or `None` until a new term has a leader.
pub fn outcome(requested: &Transfer, from: &HolderIdentity, record: &Record) -> Option<Successor> {
    if record.holder.is_empty() || record.term <= requested.term {
        return None;
    }
    let pod =
        HolderIdentity::parse(&record.holder).map_or_else(|| record.holder.clone(), |to| to.pod);
    let as_requested = match requested.to.as_str() {
        "" => pod != from.pod,
        to => pod == to,
    };
    Some(Successor {
        pod,
        term: record.term,
        as_requested,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held(pod: &str, term: u64) -> Record {
        Record {
            holder: format!("{pod}/db/uid-{pod}/nonce"),
            term,
            ..Record::default()
        }
    }

    fn requested(to: Option<&str>) -> (Transfer, HolderIdentity) {
        match request(&held("db-0", 3), to) {
            Ok(Request::StepDown(transfer, from)) => (transfer, from),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn requests_transfer_unless_target_is_leader() {
        let (transfer, from) = requested(Some("db-1"));
        assert_eq!((transfer.term, transfer.to.as_str()), (3, "db-1"));
        assert_eq!(from.pod, "db-0");
        assert_eq!(requested(None).0.to, "");
        assert!(matches!(
            request(&held("db-1", 3), Some("db-1")),
            Ok(Request::AlreadyLeader(_, 3))
        ));
        assert_eq!(request(&Record::default(), None), Err(Obstacle::NoLeader));
        let foreign = Record {
            holder: "somebody".into(),
            ..held("db-0", 3)
        };
        let problem = request(&foreign, None).map(drop);
        assert_eq!(problem, Err(Obstacle::Foreign("somebody".into())));
    }

    #[test]
    fn new_term_completes_transfer_with_outcome() {
        let result = |to: Option<&str>, record: &Record| {
            let (transfer, from) = requested(to);
            outcome(&transfer, &from, record).map(|outcome| outcome.as_requested)
        };
        let released = Record {
            holder: String::new(),
            ..held("db-0", 3)
        };
        for waiting in [held("db-0", 3), released] {
            assert_eq!(result(None, &waiting), None);
        }
        assert_eq!(result(None, &held("db-2", 4)), Some(true));
        assert_eq!(
            result(None, &held("db-0", 4)),
            Some(false),
            "the previous leader reacquired the Lease"
        );
        assert_eq!(result(Some("db-1"), &held("db-1", 4)), Some(true));
        assert_eq!(result(Some("db-1"), &held("db-2", 4)), Some(false));
    }
}
