//! Defines the values that the choice of a starting revision depends on, and collects them from a member.

use std::time::Duration;

use crate::client::Watch;
use crate::member::Member;
use crate::member::peer_view::PeerView;
use crate::member::state::ContainerHistory;
use crate::{ConfigMapRevision, ConfigMapRevisionId, Group, TemplateId};

/// How long the first start waits for the workload, which shows whether the latest revision belongs to this Pod.
/// The watch of the workload starts together with the watch of the state.
const WORKLOAD_TIMEOUT: Duration = Duration::from_secs(3);

/// The situation of one container.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct Facts<'a> {
    pub is_alone: bool,

    // The container.
    /// Whether the program has never been healthy in it.
    pub is_new: bool,
    pub has_files: bool,
    /// Whether a previous container of this Pod has joined the group.
    pub has_restarted: bool,

    // The revisions.
    pub latest: Option<ConfigMapRevisionId>,
    pub attempted: Option<ConfigMapRevisionId>,
    pub own_copy: Option<ConfigMapRevisionId>,
    /// A revision that works in the running program, but with which a new program may be unable to start.
    pub reloaded_copy: Option<ConfigMapRevisionId>,
    /// The replacement for the [wanted](Facts::wanted) revision.
    pub fallback: Fallback,
    /// Whether this member must avoid the wanted revision, because it has failed on any member.
    pub has_failed: bool,
    /// The revision that has failed in the group, or on a member that is alone.
    pub recorded_failure: Option<ConfigMapRevisionId>,
    /// The last revision with which the program of this Pod could not start, unless a replay may still help.
    pub failed_start: Option<ConfigMapRevisionId>,

    // The Pod templates.
    /// Whether the workload has not been read yet, and the member still waits for it.
    pub awaits_workload: bool,
    pub workload_template: Option<TemplateId>,
    /// The stable revision's template, if this Pod has that template.
    pub template_if_stable: Option<TemplateId>,
    pub has_newest_template: bool,
    /// Whether the latest revision arrived with a template that the workload no longer has.
    pub is_undone: bool,

    // The group.
    pub group: Option<&'a Group>,
    /// Whether the state, the peers or the member's report have not been read yet.
    pub is_uninformed: bool,
    /// Whether the watch of the state works.
    pub is_live: bool,
    /// Whether the state is neither missing, forbidden nor damaged.
    pub is_state_usable: bool,
    /// Whether the last request for the state or the stored copy has failed.
    pub has_request_error: bool,
    /// Whether another member is the canary, and worked before it received the edit.
    pub has_working_canary: bool,
    /// Whether another member is available without the wanted revision.
    pub has_canary_candidate: bool,
    /// Whether another member of the newest template is available without the target.
    pub has_working_peer: bool,
}

/// Whether a member has a revision that can replace another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fallback {
    Available,
    /// The state object has a stored copy, which the member has not read.
    Unread,
    Missing,
}

impl Facts<'_> {
    /// Returns the latest revision, or the attempted revision while the ConfigMaps cannot be read.
    pub fn wanted(&self) -> Option<ConfigMapRevisionId> {
        self.latest.or(self.attempted)
    }

    pub fn has_copy_of(&self, revision: ConfigMapRevisionId) -> bool {
        [self.own_copy, self.reloaded_copy].contains(&Some(revision))
    }
}

impl Member {
    pub(in crate::member) fn start_facts(&self, now: Duration) -> Facts<'_> {
        let (wanted, others) = (self.latest().or(self.attempted()), self.peer_view());
        Facts {
            is_alone: self.is_alone(),
            is_new: self.history == ContainerHistory::New,
            has_files: self.local.written.is_some(),
            has_restarted: self.has_restarted,
            latest: self.latest(),
            attempted: self.attempted(),
            own_copy: self.own_copy().map(ConfigMapRevision::id),
            reloaded_copy: self.copies.reloaded().map(ConfigMapRevision::id),
            fallback: self.fallback_state(),
            has_failed: wanted.is_some_and(|it| self.has_failed(it)),
            recorded_failure: self.recorded_failure().map(|(revision, _)| revision),
            failed_start: (self.failed_start)
                .filter(|it| !self.replay.is_first_round() || !self.may_fall_back_from(*it)),
            awaits_workload: self.owner.is_none() && now < self.workload_timeout_at(),
            workload_template: self.workload().map(|it| it.template),
            template_if_stable: self.stable_template(),
            has_newest_template: self.is_newest(self.template),
            is_undone: self.is_undone(),
            group: self.group(),
            is_uninformed: self.is_uninformed(),
            is_live: *self.client.watch() == Watch::Live,
            is_state_usable: self.usable_group().is_some(),
            has_request_error: self.client.error().is_some(),
            has_working_canary: others.is_some_and(PeerView::has_working_canary),
            has_canary_candidate: others
                .is_some_and(|others| others.any_available(|it| Some(it.revision) != wanted)),
            has_working_peer: self.has_working_peer(),
        }
    }

    fn fallback_state(&self) -> Fallback {
        let wanted = self.latest().or(self.attempted());
        let is_stored = self.group().is_some_and(|it| it.stored_size.is_some());
        if wanted.is_some_and(|it| self.fallback(it).is_some()) {
            Fallback::Available
        } else if is_stored && self.client.stored().is_none() {
            Fallback::Unread
        } else {
            Fallback::Missing
        }
    }

    /// See [`awaits_stored_copy`](super::awaits_stored_copy).
    pub(in crate::member) fn awaits_stored_copy(&self, now: Duration) -> bool {
        // Every step asks, and nearly every member has a fallback, so the other facts are rarely collected.
        self.fallback_state() == Fallback::Unread
            && super::awaits_stored_copy(&self.start_facts(now))
    }

    /// Returns when the first start stops waiting for the workload.
    pub(in crate::member) fn workload_timeout_at(&self) -> Duration {
        self.since.latest + WORKLOAD_TIMEOUT
    }
}
