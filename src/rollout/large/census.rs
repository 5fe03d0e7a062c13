//! Follows each member of a large group from one survey to the next.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kubesup_settings::backoff::exponential;

use super::survey::Reports;
use super::{Access, Report};
use crate::advance::Pods;
use crate::{ConfigMapRevisionId, Peer, PodId, Row, Slot};

/// How long the planner waits for the report of an available Pod, or for the endpoint of a Pod that has reported.
/// A running member repairs its report much sooner after an audit.
const MISSING_TIMEOUT: Duration = Duration::from_secs(30);

/// The initial and the maximum delay before another wave is opened for a member that has ignored one.
const OFFER_BACKOFF: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(120));

/// The number of waves that a member can ignore before the planner stops waiting for it. A member that is still running
/// then claims the role itself.
const MAX_IGNORED_WAVES: u32 = 2;

/// The condition of a Pod's endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Presence {
    Available,
    Unavailable,
    Terminating,
    /// The Pod has a report and no endpoint. It is either very new, or was deleted before it could remove its report.
    Unlisted,
}

/// One Pod.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Entry {
    pub id: PodId,
    pub presence: Presence,
    pub report: Option<Arc<Report>>,
    /// How long the presence and the report have been unchanged.
    pub age: Duration,
    /// How long the report has been missing, if the member may have written one. A Pod that appears after the term's
    /// first survey has had no wave, so the lack of its report hides nothing.
    pub missing_for: Option<Duration>,
    /// The number of waves that the member has ignored in that time.
    ignored_waves: u32,
    /// The age at which it may get another wave.
    offer_age: Duration,
}

impl Entry {
    pub fn is_available(&self) -> bool {
        self.presence == Presence::Available
    }

    /// Returns whether a running member would have changed its report by now, if it had to.
    pub fn is_overdue(&self) -> bool {
        match &self.report {
            Some(report) if self.presence != Presence::Unlisted => self.age >= report.row.expiry(),
            _ => self.age >= MISSING_TIMEOUT,
        }
    }

    pub fn has_departed(&self) -> bool {
        self.presence == Presence::Unlisted && self.is_overdue()
    }

    /// Returns whether the member has probably written a report that is missing.
    pub fn is_awaited(&self) -> bool {
        self.is_available() && self.missing_for.is_some_and(|it| it < MISSING_TIMEOUT)
    }

    /// Returns whether the member may be using a slot.
    ///
    /// The slot of an available member never expires, because the change may have disconnected it from the API server.
    /// An unavailable member whose slot has expired still reduces the number of members that may restart.
    pub fn is_busy(&self) -> bool {
        match (&self.report, self.presence) {
            (_, Presence::Terminating) => false,
            (None, _) => self.is_awaited(),
            (Some(report), Presence::Available) => report.is_busy(),
            (Some(report), _) => report.is_busy() && !self.is_overdue(),
        }
    }

    /// Returns whether the member has given up its slot to ask for another permit, but has not finished its change.
    pub fn is_changing(&self) -> bool {
        let is_unfinished = |report: &Report| match report.row.slot {
            Some(Slot::Restart) => !report.wants.is_empty(),
            Some(Slot::Reload) => report.wants.iter().any(|it| it.access == Access::Repair),
            None => false,
        };
        self.presence != Presence::Terminating
            && self.report.as_deref().is_some_and(is_unfinished)
            && !self.is_overdue()
    }

    /// Returns whether the member is available, and stays so unless a wave admits it.
    pub fn is_serving(&self) -> bool {
        let is_down = self.report.as_ref().is_some_and(|report| {
            report.row.slot == Some(Slot::Restart)
                || report.wants.iter().any(|it| it.access == Access::Repair)
        });
        self.is_available() && !self.is_busy() && !is_down
    }

    /// Returns whether the member's report names the target.
    pub fn has_target(&self, target: ConfigMapRevisionId) -> bool {
        let row = self.report.as_ref().map(|report| report.row);
        row.is_some_and(|row| row.revision == target)
    }

    /// Returns whether the member has passed a stability window with the target, and is still available.
    pub fn is_verified(&self, target: ConfigMapRevisionId) -> bool {
        let is_verified = self.report.as_ref().is_some_and(|it| it.is_verified);
        is_verified && self.has_target(target) && self.is_available()
    }

    /// Returns whether the member has received the target in place, and can still fail it.
    ///
    /// A terminating Pod removes its report, unless it is disconnected. Its eviction therefore does not end its test.
    pub fn tests_target(&self, target: ConfigMapRevisionId) -> bool {
        let row = self.report.as_ref().map(|report| report.row);
        row.is_some_and(|row| row.exit_fails || row.slot.is_some())
            && self.has_target(target)
            && self.presence != Presence::Unlisted
    }

    /// Returns whether a wave may be opened for this member now.
    pub fn may_get_wave(&self) -> bool {
        self.age >= self.offer_age
    }

    /// Returns whether the member may still be running.
    pub fn is_responsive(&self) -> bool {
        self.ignored_waves < MAX_IGNORED_WAVES
    }

    /// Returns whether the member has ignored its waves, or has stopped reporting during its change.
    pub fn is_silent(&self) -> bool {
        !self.is_responsive() || (self.is_busy() && self.is_overdue())
    }
}

/// The Pods that have an endpoint or a report, as of the last survey.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Census {
    entries: BTreeMap<PodId, Entry>,
    taken_at: Duration,
}

impl Census {
    /// Replaces the entries with the result of a survey.
    pub fn update(&mut self, peers: &[Peer], reports: &Reports, now: Duration) {
        let mut pods: BTreeMap<_, _> = reports.keys().map(|id| (*id, Presence::Unlisted)).collect();
        for peer in peers {
            let presence = match (peer.terminating, peer.serving) {
                (true, _) => Presence::Terminating,
                (false, true) => Presence::Available,
                (false, false) => Presence::Unavailable,
            };
            pods.insert(peer.id, presence);
        }
        let elapsed = now.saturating_sub(self.taken_at);
        let mut previous = std::mem::take(&mut self.entries);
        let is_first = previous.is_empty();
        for (id, presence) in pods {
            let report = reports.get(&id).cloned();
            let old = previous.remove(&id);
            let missing_for = match (&report, &old) {
                (Some(_), _) => None,
                (None, None) => is_first.then_some(Duration::ZERO),
                (None, Some(old)) if old.report.is_some() => Some(Duration::ZERO),
                (None, Some(old)) => old.missing_for.map(|it| it.saturating_add(elapsed)),
            };
            let entry = match old {
                Some(entry) if entry.presence == presence && entry.report == report => Entry {
                    age: entry.age.saturating_add(elapsed),
                    missing_for,
                    ..entry
                },
                _ => Entry {
                    id,
                    presence,
                    report,
                    age: Duration::ZERO,
                    missing_for,
                    ignored_waves: 0,
                    offer_age: Duration::ZERO,
                },
            };
            self.entries.insert(id, entry);
        }
        self.taken_at = now;
    }

    /// Records that a member has not responded to a wave.
    pub fn record_ignored_wave(&mut self, id: PodId) {
        if let Some(entry) = self.entries.get_mut(&id) {
            let delay = exponential(OFFER_BACKOFF.0, entry.ignored_waves, OFFER_BACKOFF.1);
            entry.offer_age = entry.age.saturating_add(delay);
            entry.ignored_waves = entry.ignored_waves.saturating_add(1);
        }
    }

    pub fn get(&self, id: PodId) -> Option<&Entry> {
        self.entries.get(&id)
    }

    /// Returns the entries in the order of their IDs.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    /// Returns the Pods that are not terminating, in the order of their IDs.
    pub fn running(&self) -> impl Iterator<Item = &Entry> {
        self.entries()
            .filter(|entry| entry.presence != Presence::Terminating)
    }

    pub fn count(&self, matches: impl Fn(&Entry) -> bool) -> usize {
        self.entries().filter(|entry| matches(entry)).count()
    }

    pub fn any(&self, matches: impl Fn(&Entry) -> bool) -> bool {
        self.entries().any(matches)
    }
}

impl Pods for Census {
    fn is_available(&self, id: PodId) -> bool {
        self.get(id).is_some_and(Entry::is_available)
    }

    fn uses_slot(&self, id: PodId, _: &Row) -> bool {
        self.get(id).is_some_and(Entry::is_busy)
    }
}
