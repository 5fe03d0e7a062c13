//! Coordinates the progressive rollout of ConfigMap edits within a group, without any I/O.
//!
//! The members share one ConfigMap, the *state object* (see [`object_name`]):
//!
//! | Part | Content | Read with |
//! |---|---|---|
//! | [`STATE_ANNOTATION`] | One [`Entry`] for each [`Variant`] of the Pod template | [`State::parse`] |
//! | [`PHASE_ANNOTATION`] | The [`Phase`] of the newest entry, for `kubectl wait` | |
//! | `binaryData` | The ConfigMaps of each stable revision, under [`snapshot_key`] | [`Snapshot::decode`] |
//!
//! Every write is a [`Patch`]: one JSON merge patch with a `resourceVersion` precondition.
//!
//! # Commands
//!
//! - `kubesup rollout status` prints a [`Summary`]. With `--wait`, it builds a [`Snapshot`] of the ConfigMaps in
//!   [`Entry::config_maps`] of [`State::newest`], and waits until [`Entry::phase_of`] its revision is not `Progressing`.
//! - `kubesup rollout retry` and `promote` call [`State::retry`] or [`State::promote`], and send [`Patch::new`]. After a
//!   conflict, they read the state and start again.

mod id;
mod patch;
mod settings;
mod snapshot;
mod state;
mod summary;
#[cfg(test)]
mod tests;

pub use id::{PodId, Revision, Variant};
pub use patch::Patch;
pub use settings::{MaxUnavailable, Settings};
pub use snapshot::{Contents, MAX_SNAPSHOT_BYTES, Snapshot, SnapshotError, snapshot_key};
pub use state::{CommandError, Entry, Failure, Phase, Row, RowState, State, StateError};
pub use summary::{MAX_MEMBERS, MemberSummary, Peer, Problem, Summary, Wait};

/// The annotation that contains the [`State`].
pub const STATE_ANNOTATION: &str = "kubesup.dev/rollout-state";

/// The annotation that contains the [`Phase`].
pub const PHASE_ANNOTATION: &str = "kubesup.dev/rollout-phase";

/// Returns the name of a group's state object.
pub fn object_name(service: &str, group: &str) -> String {
    format!("kubesup.{service}.{group}.rollout")
}
