//! Tests rule 8: the target becomes stable.

use super::*;
use crate::Row;
use crate::tests::fixture::Revision::D;
use crate::tests::fixture::{FOLLOWER, VERIFIED_LEADER};

/// Observes when `B` becomes stable.
fn becomes_stable(pod: Fixture) -> When {
    pod.time_until(|it| it.stored().stable == B.id())
}

/// Returns a member that works with `B`, which the last member has just received.
fn spread() -> Fixture {
    follower().works().verified().peers_run(B)
}

/// The target becomes stable one stability window after every available member has it.
#[test]
fn target_becomes_stable_after_last_window() {
    let waiting = || follower().works().verified().wait(secs(40));
    table! { becomes_stable;
        "the last member receives it": waiting().runs(THIRD, B) => After(WINDOW);
        "only an unavailable member lacks it": waiting().unready(THIRD) => After(WINDOW);
        "a member still holds its slot": spread().holds(THIRD, Slot::Reload) => After(EXPIRY + WINDOW);
        "a member may have exited": spread().row(THIRD, |it| it.exit_fails = true).unready(THIRD) => After(EXPIRY);
        "the last health check has failed": spread().local(|it| it.fails_check = true) => Never;
    }
}

/// After `rollout-timeout`, the window also runs without members that ignore their turn.
#[test]
fn last_window_runs_without_silent_member() {
    // The edit has been proven for `DELAY`, and `THIRD` lacks it.
    let reloaded = || follower().works().verified();
    let restarted = || reloaded().local(|it| it.started_with = Some(B.id()));
    let end = After(EXPIRY.saturating_sub(DELAY));
    table! { becomes_stable;
        "the member ignores a reload": reloaded() => end;
        "the member ignores a restart": restarted() => end;
        "a reload needs no spare member": reloaded().unready(PEER) => end;
        "the group cannot afford the restart": restarted().unready(PEER) => Never;
        "the group can afford it again": restarted().unready(PEER).wait(EXPIRY).ready(PEER) => After(WINDOW);
        "a Secret has stopped the group": reloaded().unready(PEER).group(|it| it.secret_floor = Some(3)) => Never;
        "the group is oversized": reloaded().replicas(crate::MAX_MEMBERS + 1) => Never;
        "the member takes it in the window": reloaded().wait(TIMEOUT + secs(10)).runs(THIRD, B) => After(WINDOW);
    }
}

/// A program that refuses to reload the stable revision restarts, if another program has started with that revision.
#[test]
fn refused_stable_revision_needs_start() {
    let late = |started: Revision| {
        let pod = working().edit(B).peers_run(B).group(|it| {
            (it.stable, it.target, it.starts.last) = (B.id(), B.id(), Some(started.id()));
            (it.stage, it.stable_context) = (Stage::Proven, it.context());
        });
        pod.wait(DELAY)
    };
    table! { |pod| pod.attempt().needs_start;
        "the program refuses it": late(B).fails(Reload) => true;
        "no program has started with it": late(A).fails(Reload) => false;
        "the check rejects it": late(B).fails(Rejected) => false;
        "the program has reloaded it before": late(B).works().fails(Reload) => false;
        "a Secret may be the cause": late(B).new_secret().fails(Reload) => false;
    }
}

/// The target also becomes stable when the next edit arrives in that window.
#[test]
fn next_edit_ends_last_window() {
    table! { |pod| Revision::of(pod.stored().stable);
        "every member has the target": spread().edit(C) => B;
        "a member lacks it": follower().works().verified().edit(C) => A;
        "no member is available with it": spread().peers_are_down().unready(ME).edit(C) => A;
        "the next edit reverts it": spread().edit(A) => A;
    }
}

/// The newest own copy other than the target also becomes stable, unless a member of another Pod template needs the
/// stable revision.
#[test]
fn newest_own_copy_becomes_stable() {
    let replaced = || updated_pod().edit(B).start();
    let overtaken = |pod: Fixture| {
        pod.edit(C)
            .peers_run(B)
            .row(PEER, |it| it.is_fallback = true)
    };
    let keeps =
        |copy: Revision| move |row: &mut Row| (row.revision, row.is_fallback) = (copy.id(), true);
    let others_keep_d = |order: &[Revision]| {
        let pod = overtaken(replaced().works());
        let pod = pod.group(|it| it.replaced = order.iter().map(|it| it.id()).collect());
        pod.row(PEER, keeps(D)).row(THIRD, keeps(D))
    };
    table! { becomes_stable;
        "all have the copy": overtaken(replaced().works()).row(THIRD, |it| it.is_fallback = true) => Immediately;
        "one member has another copy": overtaken(replaced().works()) => Never;
        "a member of another template has the stable revision": overtaken(replaced().works()).row(THIRD, keeps(A)) => Never;
        "the others have started with the target": overtaken(replaced().works()).row(PEER, keeps(C)).row(THIRD, keeps(C)) => Immediately;
        "the others have an older edit": others_keep_d(&[D, B]) => Immediately;
        "the others have a newer edit": others_keep_d(&[B, D]) => Never;
        "the order is unknown": others_keep_d(&[]) => Never;
    }
}

/// The window does not run during a rolling update or after an undo.
#[test]
fn update_and_undo_stop_last_window() {
    table! { becomes_stable;
        "an update begins": spread().update_begins(OLD) => Never;
        "the update ends": spread().wait(secs(20)).update_begins(OLD).update_ends() => After(WINDOW);
        "the release was undone": spread().group(|it| it.is_release = true) => Never;
    }
}

/// After an outage of the API server, the window starts again when every member has had time to reconnect.
#[test]
fn last_window_outlasts_reconnection() {
    let late = || spread().wait(secs(25));
    let started = || new_pod().proven(B).start().works();
    table! { becomes_stable;
        "a short outage": late().outage(secs(2)) => After(secs(3) + WINDOW);
        "a long outage": late().outage(secs(600)) => After(secs(30) + WINDOW);
        "a short outage follows a long one": late().outage(secs(600)).outage(secs(2)) => After(secs(28) + WINDOW);
        "the outage was long before": follower().works().verified().outage(secs(20)).wait(secs(40)).peers_run(B) => After(WINDOW);
        "a new Pod": started().verified().peers_run(B) => After(WINDOW);
        "a restarted container may have missed an outage": started().start().works().verified().peers_run(B) => After(secs(30) + WINDOW);
    }
}

/// If the group elects a leader, the revision is not stable until a leader has passed a window with it.
#[test]
fn rollout_ends_only_with_proven_leader() {
    let leader = |pod: Fixture| pod.follows().row(PEER, |it| it.role = VERIFIED_LEADER);
    let has_ended = |it: &Fixture| it.stored().stable == B.id();
    table! { |pod| pod.time_until(has_ended);
        "no leader": spread().follows() => Never;
        "no leader before the next edit": spread().follows().edit(C) => Never;
        "a peer has led for a window": leader(spread()) => After(WINDOW);
        "that peer is unavailable": leader(spread()).unready(PEER) => Never;
    }
    // A leader delays its writes by less than two seconds.
    let promoted = || spread().follows().wait(secs(40)).leads();
    table! { |pod| has_ended(&pod.wait(secs(2)));
        "this member has led for less than a window": promoted().wait(secs(28)) => false;
        "this member has led for a window": promoted().wait(WINDOW) => true;
    }
}

/// Until then, it does not become the own copy of a new Pod that has the stable revision's template either.
#[test]
fn own_copy_waits_for_proven_leader() {
    let start = |pod: Fixture, role| pod.proven(B).row(PEER, |it| it.role = role).start().works();
    table! { |pod| pod.own_copy();
        "the group has no election": start(new_pod(), None) => Some(B);
        "no leader has passed a window": start(new_pod(), FOLLOWER) => None;
        "a leader has passed a window": start(new_pod(), VERIFIED_LEADER) => Some(B);
        "the Pod has a new template": start(updated_pod(), FOLLOWER) => Some(B);
    }
}
