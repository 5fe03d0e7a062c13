//! Tests the last part of rule 2: a program that cannot start with the stable revision starts with an older one.

use super::*;
use crate::{Event, ReplayPhase, StartResult};

/// How long the program keeps each revision of a replay.
const STEP: Duration = secs(2);

/// The time before the second round.
const BACKOFF: Duration = secs(5);

/// Returns a new Pod of a group that has started with `A`, and has reloaded each later revision up to this one.
fn reloaded(stable: Revision) -> Fixture {
    let pod = new_pod()
        .edit(stable)
        .stage(Stage::Proven)
        .peers_run(stable);
    pod.group(|it| it.stable = stable.id())
}

/// Returns a Pod whose program has started with `A`, after it has failed with `C` and `B`.
fn at_oldest() -> Fixture {
    reloaded(C).start().cannot_start().cannot_start().healthy()
}

/// Returns a member that has reported that it cannot start with the stable revision `B`.
fn replayed() -> Fixture {
    let pod = reloaded(B).start().cannot_start().healthy().wait(STEP);
    pod.healthy().wait(STEP).ready(ME).wait(DELAY)
}

/// Observes the granted revision, whether the program must start with it, and whether the Pod may be ready.
fn grant(pod: Fixture) -> (Revision, bool, bool) {
    let may_be_ready = pod.member().grant().replay == ReplayPhase::Idle;
    (pod.revision(), pod.attempt().needs_start, may_be_ready)
}

#[test]
fn failed_start_tries_older_revisions_down_to_started_one() {
    let started = |revision: Revision| reloaded(C).group(|it| it.starts.last = Some(revision.id()));
    table! { grant;
        "the stable revision fails": reloaded(C).start().cannot_start() => (B, true, false);
        "the next one fails too": reloaded(C).start().cannot_start().cannot_start() => (A, true, false);
        "the check rejects the next one": reloaded(C).start().cannot_start().fails(Rejected) => (A, true, false);
        "the started revision fails too": started(B).start().cannot_start().cannot_start() => (C, true, false);
        "the stable revision has started before": started(C).start().cannot_start() => (C, false, true);
        "the container exits": reloaded(C).start().writes().start() => (B, true, false);
        "the next container exits too": reloaded(C).start().writes().start().writes().start() => (A, true, false);
        "a running program has exited": reloaded(C).start().works().wait(WINDOW).cannot_start() => (B, true, false);
        "a proven edit fails": new_pod().proven(B).start().cannot_start() => (A, true, false);
        "a promoted edit fails": new_pod().edit(B).stage(Stage::Promoted).start().cannot_start() => (A, false, true);
        "a later edit has failed": reloaded(B).edit(C).fails_on(PEER, Exit).start().cannot_start() => (A, true, false);
    }
}

#[test]
fn program_reloads_each_later_revision_before_pod_is_ready() {
    let next = |pod: Fixture| pod.wait(STEP).healthy();
    table! { grant;
        "it may still be reading its files": at_oldest().wait(secs(1)) => (A, true, false);
        "the first reload": next(at_oldest()) => (B, false, false);
        "the second reload": next(next(at_oldest())) => (C, false, false);
        "the end": next(next(at_oldest())).wait(STEP) => (C, false, true);
        "a reload fails": at_oldest().wait(STEP).fails(Reload) => (C, true, false);
        "the check rejects a revision": at_oldest().wait(STEP).fails(Rejected) => (C, true, false);
        "a reload needs a restart": at_oldest().wait(STEP).cannot_start() => (C, true, false);
        "a later revision may repair its health": next(at_oldest()).fails(Health).wait(STEP) => (C, false, false);
    }
}

#[test]
fn member_keeps_trying_and_takes_fix() {
    let exhausted = || {
        reloaded(B)
            .peers_are_down()
            .start()
            .cannot_start()
            .cannot_start()
    };
    assert!(exhausted().has_reported(&Event::NoStart(B.id())));
    table! { takes(A);
        "the second round": exhausted().cannot_start() => After(BACKOFF);
        "the third round": exhausted().cannot_start().wait(BACKOFF).cannot_start().cannot_start() => After(BACKOFF * 2);
        "the outage has ended": exhausted().works() => Never;
    }
    let replaying = || {
        reloaded(B)
            .peers_are_down()
            .start()
            .cannot_start()
            .healthy()
    };
    table! { grant;
        "a fix between two rounds": exhausted().edit(C) => (C, true, false);
        "a fix must not skip the stable revision": replaying().edit(C) => (C, true, false);
        "the program starts with the fix": replaying().edit(C).healthy() => (C, true, true);
    }
}

#[test]
fn unhealthy_program_restarts_once_with_started_revision() {
    let unhealthy = |pod: Fixture| {
        pod.start()
            .local(|it| it.started_with = Some(C.id()))
            .fails(Health)
    };
    table! { takes(A);
        "the other Pods work": unhealthy(reloaded(C)) => Immediately;
        "a dependency may be down": unhealthy(reloaded(C).peers_are_down()) => After(TIMEOUT);
        "it has been healthy": reloaded(C).start().works().fails(Health) => Never;
    }
}

#[test]
fn release_falls_back_only_without_previous_pods() {
    let hash = Some(TemplateHash::of(NEW));
    let updated = || {
        reloaded(B)
            .config(|it| it.template_hash = hash)
            .update_begins(NEW)
    };
    table! { |pod| pod.start().cannot_start().revision();
        "a previous Pod is available": updated() => B;
        "no Pod is available": updated().peers_are_down() => A;
    }
}

#[test]
fn group_reports_failed_start_until_start_succeeds() {
    let failure = |pod: Fixture| {
        Some(Revision::of(
            pod.wait(DELAY).stored().starts.failure.as_ref()?.0,
        ))
    };
    let complete = |pod: Fixture, edit| {
        let pod = pod.verified().peers_run(edit).wait(WINDOW).wait(WINDOW);
        assert_eq!(pod.stored().stable, edit.id());
        pod
    };
    let lasts = |pod: Fixture| {
        pod.works()
            .local(|it| it.start_result = Some(StartResult::Lasted))
    };
    let edited = || replayed().edit(C).wait(DELAY);
    let replays_edit = || {
        edited()
            .cannot_start()
            .cannot_start()
            .healthy()
            .wait(STEP)
            .healthy()
            .wait(STEP)
            .healthy()
            .wait(STEP)
    };
    table! { failure;
        "an older revision has started": replayed() => Some(B);
        "no revision has started": reloaded(B).start().cannot_start().cannot_start() => None;
        "a later container starts": replayed().start().works() => None;
        "the canary starts with a fix": complete(lasts(edited()), C) => None;
        "that fix is not stable yet": lasts(edited()) => Some(B);
        "the next edit cannot start either": complete(replays_edit().ready(ME), C) => Some(C);
        "a revert to the started revision": complete(replayed().edit(A).wait(DELAY).works(), A) => None;
    }
    assert!(edited().attempt().needs_start);
    assert!(!canary().attempt().needs_start);
}

/// A Pod of an earlier release drops the fields that it does not know, and rewrites its own row after each write.
#[test]
fn member_does_not_restore_removed_result() {
    let pod = replayed().group(|it| it.starts = crate::Starts::default());
    assert!(pod.wait(TIMEOUT).stored().starts.is_empty());
}
