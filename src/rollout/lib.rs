//! Coordinates the progressive rollout of ConfigMap edits within a group, without any I/O.
//!
//! The members share one ConfigMap, the *state object* (see [`kubesup_settings::rollout_state_name`]):
//!
//! | Part | Content | Read with |
//! |---|---|---|
//! | [`STATE_ANNOTATION`] | One [`Entry`] for each [`Variant`] of the Pod template | [`State::parse`] |
//! | [`PHASE_ANNOTATION`] | The [`Phase`] of the newest entry, for `kubectl wait` | |
//! | `binaryData` | The ConfigMaps of each stable revision, under [`snapshot_key`] | [`ConfigMapSnapshot::decode`] |
//!
//! Every write is a [`Patch`]: one JSON merge patch with a `resourceVersion` precondition.
//!
//! # Protocol
//!
//! A *slot* is a member's recorded right to disrupt its program. The *goal* is the target revision, or the stable
//! revision if the target has failed.
//!
//! 1. **Start.** A new process selects the target if it is the latest revision, is verified and has not failed.
//!    Otherwise it selects the stable revision, or its latest revision if there is no entry or no snapshot. If its own
//!    row has a slot for an update, the previous process died while updating, which is a failure.
//! 2. **Join.** A verified member that is in the EndpointSlices adds its row, and its variant's entry if necessary.
//! 3. **Propose.** A member makes its latest revision the target after a consistent read confirms it. The read follows
//!    the state that the write replaces, so an old edit cannot replace a new edit.
//! 4. **Claim.** A healthy member claims a slot for the goal if the budget has room. Until a member has verified the
//!    target, only one slot is given for it. Members delay their writes by rank, and the leader is last.
//! 5. **Apply and verify.** A member selects the goal when it observes its slot, and frees the slot once verified.
//! 6. **Fail.** A member on which the target fails selects the stable revision and records the failure. It keeps its
//!    slot until it is verified again. Other members record a failure for a holder that is silent or has vanished.
//! 7. **Roll back.** The other members return to the stable revision through steps 4 and 5.
//! 8. **Complete.** When no slot is held and every serving member has verified the target, it becomes stable.
//!
//! Every planned restart also needs a slot. A member whose program is already failing selects the goal without a slot,
//! and cannot fail the target by staying unhealthy, unless it still holds a slot for an update.
//! A row is removed only with its Pod.
//!
//! # Contract with the service
//!
//! Create one [`Member`], and pass it every [`Input`] through [`Member::step`]. Pass the first [`Input::Local`] and
//! [`Input::Peers`] before the first [`Input::Observed`]. After each step, perform the outputs and do the following:
//!
//! - **Use only [`Member::selected`]** for the ConfigMaps that the annotations name. Validation, rendering and the
//!   `check` hook apply to it as usual. It may be a revision that the service has never seen. While it is `None`, the
//!   service may start from its offline cache, and reports that in [`Local::attempt`].
//! - **Start a new attempt whenever the selected revision changes**, even if that revision failed or was verified
//!   before. Report [`Progress::Verifying`] in the next [`Input::Local`]. An adopted attempt continues.
//! - **Keep detecting failures after verification**, until the revision equals [`Member::stable`]. Only then is it the
//!   last known good. While [`Member::ignores_health`] is true, failed health checks change only [`Local::health`].
//!   If the program was already failing, the attempt fails by rejection, by another exit or by `rollout-timeout`.
//! - **Report a failure and the resulting health in the same [`Input::Local`]**, before any local rollback. The member
//!   normally selects the stable revision in that step. If it keeps the failed revision selected, the service applies
//!   its own rules for rollbacks and retries, and reports `Verifying` for each retry. The exception is
//!   [`Entry::promoted`], which forbids a rollback.
//! - **Ask before every planned restart**, including one that applies the selected revision: set
//!   [`Local::wants_restart`], and wait for [`Member::may_restart`]. Then step down if necessary, drain and restart,
//!   even if the permission ends. A restart after an exit, or for a change of leadership, needs no permission.
//! - **Send [`Input::Tick`]** at [`Member::next_deadline`].
//! - **Log each new element of [`Member::problems`].** [`Member::summary`] and [`Member::entry`] provide the status.
//! - **Keep stepping while the Pod terminates**, so that the member can remove its row.
//!
//! A step takes time in proportion to the number of members, but not to the size of the ConfigMaps. Call
//! [`ConfigMapSnapshot::decode`] and [`Patch::to_json`] outside the supervising thread.
//!
//! # Commands
//!
//! - `kubesup rollout status` prints a [`Summary`]. With `--wait`, it builds a [`ConfigMapSnapshot`] of the
//!   ConfigMaps in [`Entry::config_maps`] of [`State::newest`], and waits while [`Entry::phase_of`] its revision is
//!   `Progressing`.
//! - `kubesup rollout retry` and `promote` call [`State::retry`] or [`State::promote`], and send [`Patch::new`]. After
//!   a conflict, they read the state and start again.

mod error;
mod id;
mod member;
mod message;
mod patch;
mod roster;
mod settings;
mod snapshot;
mod state;
mod summary;
#[cfg(test)]
mod tests;

pub use error::{ErrorKind, RolloutError};
pub use id::{PodId, SnapshotId, Variant};
pub use kubesup_settings::MaxUnavailable;
pub use member::Member;
pub use message::{
    Event, Health, Input, Local, MemberConfig, Output, Progress, Request, Response,
    RolloutWatchUpdate,
};
pub use patch::Patch;
pub use settings::Settings;
pub use snapshot::{ConfigMapSnapshot, Contents, MAX_SNAPSHOT_BYTES, SnapshotError, snapshot_key};
pub use state::{CommandError, Entry, Failure, Phase, Row, RowState, State, StateError};
pub use summary::{MAX_MEMBERS, MemberSummary, Peer, Problem, Summary, Wait};

/// The annotation that contains the [`State`].
pub const STATE_ANNOTATION: &str = "kubesup.dev/rollout-state";

/// The annotation that contains the [`Phase`].
pub const PHASE_ANNOTATION: &str = "kubesup.dev/rollout-phase";
