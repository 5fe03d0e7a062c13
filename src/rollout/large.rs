//! Coordinates a group that is too large for every member to watch every other member.
//!
//! In a small group, each member watches its peers and the workload, and keeps its row in the state. That traffic grows
//! with the square of the group. A *large* group divides the same work differently:
//!
//! | Part | Writer | Readers | Content |
//! |---|---|---|---|
//! | [`Waves`], an annotation of the state object | The planner | Every member, with a watch | The open wave, and an [`Overview`] of the group |
//! | A [`Report`], in one of [`SHARDS`] ConfigMaps | Its member | The planner, and `kubesup rollout status` | The member's row, and the permits that it waits for |
//!
//! While there is work, one member is also the [`Planner`]. It repeats a [`Survey`] of the reports, the peers and the
//! workload, advances the group's stage, and opens one [`Wave`] at a time. A wave is a range of Pod IDs whose members may
//! take a slot. The rules of a member stay the same as in a small group.
//!
//! The ConfigMaps with the reports are the *shards*. The planner resigns when the group is idle. If a report is
//! missing, the planner or `kubesup rollout status --wait` begins an *audit*, in which all members verify their
//! reports.
//!
//! # Why the budget holds
//!
//! Watches can be stale, requests can take effect late, and two members can both believe that they are the planner.
//! None of that matters, because of four rules:
//!
//! 1. A member records its slot in its report, and *then* reads the state. It uses the slot only if the wave is still
//!    open. This read is the *fence*.
//! 2. The planner opens a wave only from a survey that began after the previous wave was closed, and with a
//!    compare-and-swap. The survey therefore shows every slot that has passed a fence.
//! 3. The planner counts every member in the range, whether or not it is waiting. A member that has reported too late to
//!    be counted does not use the wave.
//! 4. A member stops using its slot before it reports that the slot is free.
//!
//! [`Reporter`] implements the member's half of these rules. `large/tests/model.rs` checks both halves.
//!
//! # The trial
//!
//! After the canary, a tenth of the Pods must pass a stability window before the stage becomes
//! [`Proven`](crate::Stage::Proven). Harm that affects few Pods then stops early. So does an edit that disconnects its
//! Pods from the API server, although none of them can report a failure.
//!
//! Two silent Pods in that tenth stop the edit without failing it. One does not, because nodes also fail for other
//! reasons. After the trial, the rollout continues even if a Pod disconnects after it has reported success.
//!
//! # Other differences from a small group
//!
//! - Each change that needs a slot waits a few seconds for a wave, including a Secret and a restart for endpoints. If
//!   the planner is lost, the next wave waits for its lease: 20 seconds, or up to 4 minutes if the rollout had stalled.
//! - A wave is sized a few seconds before its Pods restart. If another Pod fails in that time, one more Pod is
//!   unavailable than the budget allows.
//! - A timeout frees no budget. A Pod that stops reporting during its change counts for as long as it is ready. So does
//!   a Pod that an edit or a Secret has made unavailable, until it recovers or is deleted. A Pod that was already
//!   unavailable reduces only the number of Pods that may restart.
//! - A new Secret retries a rejected edit only while the Pod that rejected it still exists.
//! - An edit that begins to read the peers is rejected. With at most [`MAX_MEMBERS`] Pods, the group becomes small
//!   instead.
//! - An idle group has no planner. It learns of a scale-down only from its terminating Pods, so it stays large until
//!   the next edit or release if they all disappear without a shutdown. It repairs a missing report at the next change,
//!   or when `kubesup rollout status --wait` requests an audit.
//! - No planner can work without the permissions for the reports, the peers and the workload. A rollback then keeps the
//!   budget only on average, and no edit becomes stable. A Pod that is down still takes an edit. If an outage gives the
//!   edit to every Pod in that way, and a later edit fails, a new Pod starts with the older stable revision. It can then
//!   allow what its peers deny.

mod census;
mod planner;
mod report;
mod reporter;
mod survey;
#[cfg(test)]
mod tests;
mod waves;

use serde::Serialize;

pub(crate) use planner::{Host, Planner};
pub(crate) use report::Report;
pub use report::{SHARDS, Shard, ShardId, ShardPatch};
pub(crate) use reporter::{Goal, Reporter, Step};
pub use survey::Survey;
pub(crate) use waves::{Access, Era, Example, Mark, Overview, Permit, PlannerRole, Wave};
pub use waves::{Progress, Waves};

use crate::MAX_MEMBERS;

/// The number of desired Pods above which a group is large. It is [`MAX_MEMBERS`], except in tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, derive_more::Display)]
pub struct SizeLimit(usize);

impl Default for SizeLimit {
    fn default() -> SizeLimit {
        SizeLimit(MAX_MEMBERS)
    }
}

impl SizeLimit {
    /// Returns a lower limit, with which a few Pods form a large group.
    #[cfg(any(test, feature = "test-support"))]
    pub fn for_tests(limit: usize) -> SizeLimit {
        SizeLimit(limit.min(MAX_MEMBERS))
    }

    /// Returns whether a group with this many desired Pods must be large.
    pub fn is_exceeded_by(self, replicas: usize) -> bool {
        replicas > self.0
    }

    /// Returns whether a large group with this many Pods becomes small again. That needs fewer than three quarters of the
    /// limit, so that an autoscaler does not keep changing the mode.
    pub fn is_far_above(self, replicas: usize) -> bool {
        replicas.saturating_mul(4) < self.0 * 3
    }
}
