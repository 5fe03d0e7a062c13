//! Decides which update the updater runs next.
//!
//! Endpoints belong to the cluster state, and to no revision. They need no grant, and are never rolled back. A new
//! candidate carries the new endpoints. If there is none, or it is not written, a `Refresh` renders them with the
//! accepted revision. After an error, *partial* updates try each bind separately, and a rejected bind keeps the data
//! that is on disk.
//!
//! A new leader and the files of the `watch` setting take the same path, but this Pod's promotion or demotion is not
//! debounced.

use std::time::Duration;

use kubesup_state::ClusterState;

use super::revisions::{Candidate, Revision, Revisions};
use super::updater::{Binds, DiskUpdate, DiskUpdater};
use crate::request::Purpose;

/// The next job of an updater that is idle or is waiting for the `check` hook.
#[derive(Debug)]
pub(super) enum NextJob {
    /// Cancel the check, because it delays other work.
    InterruptCheck,
    /// Validate and write a candidate, which results in this revision.
    Validate(Candidate, Revision),
    /// Write the accepted revision with the current cluster state. A partial update has other binds.
    Refresh(Purpose, Revision, Option<Binds>),
    /// No job is due before this time, or before another event.
    Wait(Option<Duration>),
}

/// Returns the most urgent job.
///
/// A partial update, a new leader and a rollback go first. A candidate that is expected to reach the disk is next,
/// because it also carries the cluster state, and frequent endpoint changes would otherwise starve it. A candidate that
/// was rejected, or that `awaits_restart`, follows the cluster state.
pub(super) fn next_job(
    revisions: &Revisions,
    updater: &DiskUpdater,
    state: &ClusterState,
    awaits_restart: bool,
    now: Duration,
) -> NextJob {
    let wait = |at: Option<Duration>| {
        let retry_at = updater.retry_at().filter(|at| *at > now);
        NextJob::Wait(at.into_iter().chain(retry_at).min())
    };
    if let Some(update) = updater.checking() {
        return match interruption_time(revisions, updater, update, state, now) {
            Some(at) if at <= now => NextJob::InterruptCheck,
            at => wait(at),
        };
    }
    let accepted = revisions.accepted();
    let purpose = if is_rolling_back(revisions, updater) {
        Purpose::Rollback
    } else {
        Purpose::Change
    };
    if let Some(accepted) = accepted
        && let Some(binds) = updater.partial_binds(accepted, state)
    {
        // A rollback skips the check, so it cannot try a bind.
        let tries_bind = updater.older_binds(state) != Some(&binds);
        let purpose = if tries_bind { Purpose::Change } else { purpose };
        return NextJob::Refresh(purpose, accepted.clone(), Some(binds));
    }
    let outdated = accepted.filter(|accepted| updater.is_stale(accepted, state, now));
    if let Some(accepted) = outdated {
        let goes_first = match updater.written() {
            Some(written) => {
                written.cluster_state.election != state.election
                    || updater.refresh_goes_first()
                    || !revisions.has_unrejected()
                    || (awaits_restart && !revisions.has_new_candidate())
            }
            // The program starts with a cached revision only if the latest revision is rejected.
            None => !revisions.has_blocked() && !revisions.has_new_candidate(),
        };
        if goes_first || purpose == Purpose::Rollback {
            return NextJob::Refresh(purpose, accepted.clone(), None);
        }
    }
    if let Some((candidate, revision)) = revisions.candidate(now) {
        return NextJob::Validate(candidate, revision);
    }
    match outdated {
        Some(accepted) if updater.written().is_some() => {
            NextJob::Refresh(Purpose::Change, accepted.clone(), None)
        }
        _ => wait(revisions.next_candidate_at(None)),
    }
}

/// Returns whether a rollback has a fallback that kubesup has not tried to write yet.
pub(super) fn is_rolling_back(revisions: &Revisions, updater: &DiskUpdater) -> bool {
    let accepted = revisions.accepted();
    updater.written().is_some() && accepted.is_some_and(|it| !updater.has_result_for(it))
}

/// Returns when to interrupt the check of this update, or `None` if no other work is waiting.
fn interruption_time(
    revisions: &Revisions,
    updater: &DiskUpdater,
    update: &DiskUpdate,
    state: &ClusterState,
    now: Duration,
) -> Option<Duration> {
    if updater.written().is_some() && update.cluster_state.election != state.election {
        return Some(now);
    }
    let candidate = update.candidate.as_ref();
    let is_stale = match candidate.and(revisions.accepted()) {
        Some(accepted) => updater.is_stale(accepted, state, now),
        None => !update.cluster_state.equals_except_inputs(state),
    };
    let is_edited = candidate.is_some_and(|it| !revisions.is_granted(it, &update.revision));
    let due = if is_stale || is_edited {
        now
    } else {
        revisions.next_candidate_at(candidate)?
    };
    Some(due.max(updater.check_slice_end(now)))
}
