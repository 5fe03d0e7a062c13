//! Reduces the report of a group to one reason and one line, for the overview of `kubesup status`.
//!
//! [`Summary::verdict`] decides the result. This file only tells the waits that end by themselves from the others.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use kubesup_cluster::inventory::{GroupObjects, StuckPod};
use kubesup_cluster::workload::WorkloadObject;
use kubesup_rollout::{
    Cause, ConfigMapRevisionId, Event, Failure, Group, Problem, Summary, Update, Verdict, Wait,
};
use kubesup_settings::truncate;

use super::reason::Reason as RolloutReason;
use super::report::{Details, Owner, Report};
use crate::commands::group_target::WorkloadFlags;
use crate::commands::overview::condition::{BadEdit, Condition, Reason, Revisions};
use crate::commands::run::ClusterFlags;

/// The number of revisions that a message lists. A rollback has two.
const MAX_LISTED_REVISIONS: usize = 2;

/// Returns the condition of a group whose Pods belong to this workload.
pub(in crate::commands) fn of_group(objects: GroupObjects, owner: &WorkloadObject) -> Condition {
    let GroupObjects {
        state,
        latest,
        mut survey,
        stuck_pod,
    } = objects;
    let mut owner = Box::new(owner.clone());
    let available = survey.peers.iter().filter(|it| it.is_available()).count();
    let merged = survey.merge(&state).group;
    owner.workload.replicas = owner.required_pods(available);
    owner.workload.update = (owner.workload).unfinished_update(merged.as_ref(), &survey.peers);
    let summary = if state.is_large() {
        survey.workload = Some(owner.workload.clone());
        Summary::of_large_group(&state, &survey, None)
    } else {
        Summary::new(&state, &survey.peers, Some(&owner.workload), None)
    };
    let flags = WorkloadFlags {
        workload: owner.workload.reference.clone(),
        cluster: ClusterFlags::default(),
        namespace: None,
        group: None,
    };
    let report = Report {
        summary,
        latest,
        of_template: None,
        is_large: state.expects_large(Some(&owner.workload)),
        owner: Owner::Known(owner),
        absent_secrets: Vec::new(),
        canary: None,
        flags: flags.into(),
        details: Details::default(),
    };
    let group = report.summary.group.as_ref();
    let revisions = group.map(|group| Revisions {
        running: running(&report.summary),
        latest: report.latest.id(),
        stable: group.stable,
    });
    let mut condition = of_verdict(&report, stuck_pod);
    if group.is_some_and(|it| it.stored_size.is_none()) {
        // An undo needs a stored copy.
        condition.bad_edit = None;
    }
    Condition {
        revisions,
        warnings: report.warning_lines(),
        ..condition
    }
}

/// Returns the revisions of the members, with the most common first.
fn running(summary: &Summary) -> Vec<ConfigMapRevisionId> {
    let mut counts = BTreeMap::<ConfigMapRevisionId, usize>::new();
    for row in summary.members.iter().filter_map(|it| it.row) {
        *counts.entry(row.revision).or_default() += 1;
    }
    let mut revisions: Vec<_> = counts.keys().copied().collect();
    revisions.sort_by_key(|it| Reverse(counts.get(it)));
    revisions
}

fn of_verdict(report: &Report, stuck_pod: Option<StuckPod>) -> Condition {
    let (latest, group) = (report.latest.id(), report.summary.group.as_ref());
    let with_progress = |reason| Condition::new(reason, report.progress());
    match report.verdict() {
        Verdict::Complete => with_progress(Reason::Complete),
        Verdict::NoReplicas => with_progress(Reason::NoReplicas),
        Verdict::Unconfirmed(_) => with_progress(Reason::Unconfirmed),
        Verdict::FailedCheck(_) => with_progress(Reason::CheckFailed),
        Verdict::NoLeader(_) => with_progress(Reason::NoLeader),
        Verdict::Rejected { rejection, .. } => Condition::new(
            Reason::ChangeRejected,
            format!("{}: {}", report.progress(), rejection.reason),
        ),
        Verdict::Failed => match (RolloutReason::of(report), group.and_then(Group::failure)) {
            (RolloutReason::DisputedFailure, _) => {
                Condition::new(Reason::DisputedFailure, Problem::DisputedFailure(latest))
            }
            (RolloutReason::NeedsNewPod, Some(failure)) => Condition::new(
                Reason::NeedsNewPod,
                format!("revision {latest} was not applied: {}", failure.reason),
            ),
            (_, Some(failure)) => failed_edit(latest, failure, &running(&report.summary)),
            (_, None) => with_progress(Reason::EditFailed),
        },
        Verdict::CannotStart(revision, failure) => Condition {
            bad_edit: Some(BadEdit {
                revision,
                undo_to: group.and_then(|it| it.undo_destination(latest)),
            }),
            ..Condition::new(
                Reason::NewPodsCannotStart,
                Problem::CannotStart(revision, failure),
            )
        },
        Verdict::Held => Condition {
            bad_edit: Some(BadEdit::latest(latest)),
            ..Condition::new(Reason::Held, Event::Held(latest))
        },
        Verdict::Progressing => unfinished(report, stuck_pod),
    }
}

fn failed_edit(
    latest: ConfigMapRevisionId,
    failure: &Failure,
    running: &[ConfigMapRevisionId],
) -> Condition {
    let outcome = match failure.cause {
        Cause::Rejected => "was rejected",
        _ if running.contains(&latest) => "is being rolled back",
        _ => "was rolled back",
    };
    let running = match running {
        [] => "no Pod reports its revision".to_owned(),
        all => format!(
            "the Pods run {}",
            truncate::list(all.iter().map(ToString::to_string), MAX_LISTED_REVISIONS)
        ),
    };
    let (pod, cause) = (&failure.pod, &failure.reason);
    let message = format!("revision {latest} {outcome}, and {running}; on Pod {pod}, {cause}");
    Condition {
        bad_edit: Some(BadEdit::latest(latest)),
        ..Condition::new(Reason::EditFailed, message)
    }
}

/// Describes a rollout that has no result.
fn unfinished(report: &Report, stuck_pod: Option<StuckPod>) -> Condition {
    if let Some((_, message)) = report.exceeded_deadline() {
        return Condition::new(Reason::ProgressDeadlineExceeded, message);
    }
    if let Some(pod) = stuck_pod {
        return Condition::new(Reason::PodsUnavailable, pod);
    }
    if let Some(problem) = report.size_problem() {
        return Condition::new(Reason::GroupTooLarge, problem);
    }
    let group = report.summary.group.as_ref();
    let is_unnoticed = group.is_some_and(|it| it.target != report.latest.id());
    let reason = match &report.summary.waiting {
        Some(Wait::Update(Update::Progressing, _)) => Reason::RollingUpdate,
        Some(Wait::Update(..)) => Reason::UpdatePaused,
        _ if is_unnoticed => Reason::EditNotNoticed,
        Some(Wait::Secret(_)) => Reason::SecretFailed,
        Some(Wait::Unavailable(_) | Wait::Replicas { .. }) => Reason::PodsUnavailable,
        Some(Wait::Join | Wait::Newcomers(_) | Wait::Reports(_)) => Reason::PodsNotReporting,
        _ => Reason::Progressing,
    };
    Condition::new(reason, report.progress())
}
