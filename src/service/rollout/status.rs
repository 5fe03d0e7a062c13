//! Describes the rollout for the status, the log and Events.

use std::collections::VecDeque;
use std::sync::Arc;

use kubesup_rollout::{
    ConfigMapRevision, Edits, Event, Failure, Group, MemberSummary, PodId, Slot,
};
use kubesup_settings::{printable, truncate};
use kubesup_state::RevisionId;

use super::Rollout;
use crate::announce::{PodEvent, reported};
use crate::blocker_log::{Blocker, OwnFailure, Reporting};
use crate::configuration::Revision;
use crate::error::{RevisionError, Rollback};
use crate::status_body::{FailureBody, RolloutBody, RolloutMemberBody};
use crate::{LogRecord, Output};

/// The number of rollout Events that wait for the task that writes them.
///
/// A rollout causes two Events, and takes at least one stability window.
const MAX_EVENTS: usize = 8;

/// The average number of members of a large group that write the Events which all members have in common.
///
/// The probability that no member writes them is then 1 in 20,000.
const EVENT_WRITERS: usize = 10;

/// Returns whether a member is among the writers of a group with this many Pods. The random UID decides.
fn writes_shared_events(id: PodId, desired: usize) -> bool {
    id.lot(0, desired) < EVENT_WRITERS
}

/// The rollout as this member last observed it.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RolloutStatus {
    /// The part of `/v1/status`.
    pub body: RolloutBody,
    /// The most recent Events of this member, each with a sequence number that starts at 1.
    pub events: VecDeque<(u64, PodEvent)>,
    /// Whether this member leaves the Events that concern the whole group to other members.
    pub(crate) omits_shared_events: bool,
    /// Why the latest revision is not accepted, if it has failed.
    latest_failure: Option<FailureBody>,
}

/// Escapes and truncates text that another Pod wrote.
fn line(text: &impl ToString) -> String {
    truncate::line(&printable::line(&text.to_string()))
}

impl RolloutStatus {
    /// Queues an Event, and returns its log record.
    pub(super) fn record(&mut self, event: &Event) -> LogRecord {
        let sequence = self.events.back().map_or(1, |(last, _)| last + 1);
        let pod_event = reported(event.is_warning(), event.reason(), event.to_string());
        self.events.push_back((sequence, pod_event));
        if self.events.len() > MAX_EVENTS {
            self.events.pop_front();
        }
        if event.is_warning() {
            LogRecord::warn(line(event))
        } else {
            LogRecord::info(line(event))
        }
    }
}

fn member_body(member: &MemberSummary, group: Option<&Group>) -> RolloutMemberBody {
    let activity = match member.row.map(|row| row.slot) {
        None => Some("joining"),
        Some(None) => None,
        Some(Some(Slot::Reload)) => Some("updating"),
        Some(Some(Slot::Restart)) => Some("restarting"),
    };
    RolloutMemberBody {
        pod: line(&member.name),
        revision: member.row.map(|row| row.revision.to_string()),
        state: member.state(group).map(str::to_owned),
        activity: activity.map(str::to_owned),
        available: member.available,
    }
}

impl Rollout {
    /// Returns the status of the group's rollout, or `None` without a group.
    pub(crate) fn status(&self) -> Option<&Arc<RolloutStatus>> {
        self.has_joined.then_some(&self.status)
    }

    /// Describes a rollback that has begun. The status of a group shows the failure in the state instead.
    pub(crate) fn rolled_back(
        &mut self,
        failed: RevisionId,
        fallback: RevisionId,
        outputs: &mut Vec<Output>,
    ) -> Option<Rollback> {
        let Failure { pod, reason, .. } = self.grant.attempt.as_ref()?.rollback.clone()?;
        // Only this member's own error includes the output of the program.
        let error = match &self.failure {
            Some((_, error)) => error.clone(),
            None => RevisionError::InRollout { pod, reason },
        };
        let rollback = Rollback::Failed {
            failed,
            fallback,
            error,
        };
        if self.latest != self.local.written.as_ref().map(ConfigMapRevision::id) {
            // The status, whose changes are logged, shows only a failure of the latest revision.
            outputs.push(Output::Log(LogRecord::warn(rollback.to_string())));
        } else if !self.has_joined {
            self.rollback = Some(rollback.clone());
        }
        Some(rollback)
    }

    /// Keeps the description of a rollback only while the failed revision is the latest, and not the own copy.
    pub(super) fn follow_rollback(&mut self, latest: &Revision) {
        let has_failed = self.grant.edits == Edits::AllExcept(latest.config_maps.id());
        if has_failed && self.grant.attempt.as_ref().is_some_and(|it| it.number == 1) {
            self.rollback = Some(Rollback::InPreviousContainer(latest.id().clone()));
        }
        let is_own_copy = self.grant.own_copy.as_ref() == Some(&latest.config_maps);
        self.rollback
            .take_if(|it| is_own_copy || it.failed().config_maps() != latest.id().config_maps());
    }

    /// Returns whether a Pod without a group is trying a revision that it has rolled back before.
    pub(crate) fn is_retrying(&self) -> bool {
        self.rollback.is_some()
            && self
                .local
                .latest
                .as_ref()
                .is_some_and(|it| self.grant.covers(it))
    }

    /// Returns why a Pod without a group does not use the latest revision.
    pub(crate) fn rollback(&self) -> Option<&Rollback> {
        if self.is_retrying() {
            return None;
        }
        self.rollback.as_ref()
    }

    /// Returns why the latest revision is not accepted, if it has failed on any member.
    pub(crate) fn failure(&self) -> Option<FailureBody> {
        match self.rollback() {
            Some(rollback) => Some(FailureBody {
                message: rollback.to_string(),
                reason: rollback.reason(),
                pod: None,
            }),
            None => self.status.latest_failure.clone(),
        }
    }

    /// Returns the source of [`Rollout::failure`], if the latest revision has failed on this member of a group.
    pub(crate) fn own_failure(&self) -> Option<OwnFailure> {
        self.status.latest_failure.as_ref()?;
        if let Some((revision, _)) = self.failure {
            return Some(OwnFailure::Local(revision));
        }
        let (config, member) = self.member.as_ref()?;
        let group = member.group()?;
        (group.failure()?.pod == config.name).then_some(OwnFailure::Recorded(group.target))
    }

    pub(super) fn refresh_status(&mut self) {
        if !self.has_joined {
            return;
        }
        let Some((config, member)) = &self.member else {
            return;
        };
        let (summary, group) = (member.summary(), member.group());
        let latest = self.latest;
        let attempted = member.attempt_spec().map(|it| it.config_maps.id());
        let recorded = group.and_then(|group| Some((group.target, group.failure()?)));
        self.failure.take_if(|(failed, _)| {
            Some(*failed) != latest || recorded.is_some_and(|(target, _)| target == *failed)
        });
        let recorded = recorded.map(|(target, it)| (target, &it.pod, it.reason.clone()));
        let own = self.failure.as_ref();
        let failure = own.map(|(failed, error)| (*failed, &config.name, error.to_string()));
        let failure = failure.or(recorded).map(|(revision, pod, reason)| {
            let text = format!("the rollout of revision {revision} failed on Pod {pod}: {reason}");
            let body = FailureBody {
                message: line(&text),
                reason: Some(line(&reason)),
                pod: Some(line(pod)),
            };
            (revision, body)
        });
        let status = Arc::make_mut(&mut self.status);
        let latest_failure = failure.clone().filter(|it| Some(it.0) == latest);
        status.latest_failure = latest_failure
            .filter(|_| attempted != latest)
            .map(|it| it.1);
        let waiting = summary.waiting;
        // The summary of a large group lists only this member.
        let desired = summary.progress.map(|it| it.desired);
        status.omits_shared_events =
            desired.is_some_and(|it| !writes_shared_events(config.long_id, it));
        let fault = (member.fault()).map(|reason| {
            line(&format!(
                "cannot apply the latest revision in this Pod: {reason}"
            ))
        });
        let listed = summary.members.len().min(kubesup_rollout::MAX_MEMBERS);
        status.body = RolloutBody {
            phase: member.phase().map(Into::into),
            revision: attempted.map(|it| it.to_string()),
            latest: latest.map(|it| it.to_string()),
            target: group.map(|group| group.target.to_string()),
            stable: group.map(|group| group.stable.to_string()),
            failure: failure.map(|(_, body)| body.message),
            waiting: waiting.as_ref().map(line),
            errors: summary.problems.iter().map(line).chain(fault).collect(),
            omitted_members: desired
                .unwrap_or(summary.members.len())
                .saturating_sub(listed),
            members: (summary.members.into_iter())
                .take(kubesup_rollout::MAX_MEMBERS)
                .map(|member| member_body(&member, summary.group.as_ref()))
                .collect(),
        };
    }

    /// Returns the conditions that stop the rollout, or that keep the program from starting.
    pub(crate) fn blockers(&self, start: &'static str) -> Vec<Blocker> {
        let blocker = |impact, text| Blocker::new(impact, text, Reporting::Here);
        let errors = self.status.body.errors.iter().cloned();
        let mut blockers: Vec<_> = errors.map(|it| blocker("rollout error", it)).collect();
        if self.has_joined
            && let Some((_, member)) = &self.member
            && member.attempt_spec().is_none()
        {
            let text = match member.group() {
                Some(group) => format!("stable revision {} is not available", group.stable),
                None => "the rollout state has not been read yet".to_owned(),
            };
            blockers.push(blocker(start, text));
        }
        blockers
    }
}
