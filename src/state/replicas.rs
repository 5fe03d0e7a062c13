//! Extracts the desired replica count from the StatefulSet that owns this Pod.

use k8s_openapi::api::apps::v1::StatefulSet;
use serde::{Deserialize, Serialize};

use crate::LocalPod;
use crate::rbac::STATEFUL_SETS;

/// The desired replicas of this Pod's StatefulSet. kubesup watches the StatefulSet only while it needs the count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Replicas {
    /// The StatefulSet has not been read.
    #[default]
    NotRead,
    /// The StatefulSet does not exist, or its watch failed before the first read.
    Unavailable,
    /// The last observed values.
    Known {
        /// `spec.replicas`.
        count: u32,
        /// `spec.ordinals.start`.
        first: u32,
    },
}

impl Replicas {
    /// Reads the values from the API object.
    pub fn of(set: &StatefulSet) -> Replicas {
        let count = set.spec.replicas.unwrap_or(1);
        let first = set.spec.ordinals.as_ref().and_then(|it| it.start);
        Replicas::Known {
            count: u32::try_from(count).unwrap_or_default(),
            first: u32::try_from(first.unwrap_or_default()).unwrap_or_default(),
        }
    }

    /// Returns the desired number of replicas, if known.
    pub fn count(self) -> Option<u32> {
        match self {
            Replicas::Known { count, .. } => Some(count),
            Replicas::NotRead | Replicas::Unavailable => None,
        }
    }

    /// Returns the ordinal of the first replica, if known.
    pub fn first_ordinal(self) -> Option<u32> {
        match self {
            Replicas::Known { first, .. } => Some(first),
            Replicas::NotRead | Replicas::Unavailable => None,
        }
    }
}

/// Returns the number at the end of a StatefulSet Pod's name.
pub fn ordinal(name: &str) -> Option<u64> {
    name.rsplit_once('-')?.1.parse().ok()
}

impl LocalPod {
    /// Returns whether the StatefulSet is known to exclude this Pod's ordinal, so that no Pod will replace this one.
    pub fn is_scaled_away(&self) -> bool {
        let (Replicas::Known { count, first }, Some(ordinal)) =
            (self.replicas, ordinal(&self.name))
        else {
            return false;
        };
        !(u64::from(first)..u64::from(first) + u64::from(count)).contains(&ordinal)
    }

    /// Returns the desired replica count, or the reason why it is unknown.
    pub fn desired_replicas(&self) -> Result<u32, ReplicasError> {
        let name = self
            .stateful_set
            .clone()
            .ok_or(ReplicasError::NoStatefulSet)?;
        let namespace = self.namespace.clone();
        match self.replicas {
            Replicas::Known { count, .. } => Ok(count),
            Replicas::NotRead => Err(ReplicasError::NotRead { namespace, name }),
            Replicas::Unavailable => Err(ReplicasError::Unavailable { namespace, name }),
        }
    }
}

/// The reason why the replica count is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the fields identify the StatefulSet")]
pub enum ReplicasError {
    /// No StatefulSet owns this Pod.
    #[error("this Pod does not belong to a StatefulSet")]
    NoStatefulSet,
    /// See [`Replicas::NotRead`].
    #[error("StatefulSet {namespace}/{name} has not been read yet")]
    NotRead { namespace: String, name: String },
    /// See [`Replicas::Unavailable`].
    #[error(
        "cannot read StatefulSet {namespace}/{name}; check that it exists, and {}",
        STATEFUL_SETS.grant(std::slice::from_ref(name))
    )]
    Unavailable { namespace: String, name: String },
}
