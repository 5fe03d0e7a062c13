//! Tests rule 5: the other members follow, and each change needs a slot.

use super::*;

/// Returns a member that has restarted its program for `B`. The program has not passed a health check yet.
fn restarted() -> Fixture {
    follower().wants_restart().restarts()
}

/// The other members follow once any member has been healthy and available for the stability window.
#[test]
fn edit_is_proven_after_window() {
    let started_with_edit = || {
        new_pod()
            .peers_are_down()
            .edit(B)
            .stage(Stage::Canary)
            .start()
    };
    table! { |pod| pod.time_until(|it| it.stored().stage == Stage::Proven);
        "the canary works": canary().works().verified() => After(WINDOW);
        "a member other than the canary works": started_with_edit().works().verified() => After(WINDOW);
        "the service has not verified it": canary().works() => Never;
        "the Pod is unready": canary().works().verified().unready(ME) => Never;
        "the Pod was briefly unready": canary().works().verified().wait(secs(9)).unready(ME).ready(ME) => After(WINDOW);
        "an update has begun": canary().works().verified().update_begins(NEW) => Never;
    }
}

/// Each change needs a slot.
#[test]
fn edit_needs_slot() {
    let busy = || working().holds(THIRD, Slot::Reload);
    table! { takes(B);
        "the slot is free": working().proven(B) => After(DELAY);
        "the state cannot record the slot": working().proven(B).writes_are_forbidden() => Never;
        "another member holds it": busy().proven(B) => After(EXPIRY);
        "a member that is down waits too": busy().fails(Health).peers_are_down().proven(B) => After(EXPIRY);
        "that member frees it": busy().proven(B).wait(WINDOW).frees(THIRD) => Immediately;
        "that member terminates": busy().proven(B).wait(WINDOW).terminates(THIRD) => Immediately;
        "seven Pods have one slot": busy().replicas(7).proven(B) => After(EXPIRY);
        "eight Pods have two slots": busy().replicas(8).proven(B) => After(DELAY);
        "the user promotes the edit": busy().proven(B).promote() => Immediately;
    }
}

/// Each planned restart needs a slot.
#[test]
fn planned_restart_needs_slot() {
    let busy = |pod: Fixture| pod.holds(PEER, Slot::Reload);
    table! { |pod| may_restart(pod.wants_restart());
        "the slot is free": working() => Immediately;
        "another member holds it": busy(working()) => After(EXPIRY);
        "a member that is down waits too": busy(down()).peers_are_down() => After(EXPIRY);
        "the program has never been healthy": busy(new_pod().start()) => Immediately;
        "a write may have freed its slot": restarted().writes_are_forbidden().works() => After(TIMEOUT);
        "the user has promoted the target": busy(working()).promote() => Immediately;
    }
    table! { |pod| pod.slot();
        "nothing changes": working() => None;
        "an edit": follower() => Some(Slot::Reload);
        "an edit that needs a restart": follower().wants_restart() => Some(Slot::Restart);
        "a restart without an edit": working().wants_restart() => Some(Slot::Restart);
    }
}

/// The member frees the slot when it is healthy and ready.
#[test]
fn member_frees_slot_when_healthy_and_ready() {
    let min_ready = |pod: Fixture| pod.workload(|it| it.min_ready = secs(7));
    table! { frees_slot;
        "healthy and ready after a reload": follower().works() => Immediately;
        "healthy and ready after a restart": restarted().works() => Immediately;
        "minReadySeconds is set": min_ready(follower()).works() => After(secs(7));
        "no health check has passed": follower().writes() => Never;
        "the previous program is draining": working().wants_restart().drains(WINDOW) => Never;
        "the next program is starting": working().wants_restart().restarts() => Never;
        "healthy but unready": working().wants_restart().restarts().healthy() => Never;
    }
    table! { |pod| pod.slot();
        "the restart is not over": min_ready(restarted()).healthy() => Some(Slot::Restart);
        "only minReadySeconds remains": min_ready(restarted()).works() => Some(Slot::Reload);
        "the next edit arrives during the restart": restarted().proven(C).wait(DELAY) => Some(Slot::Restart);
        "the Pod is being deleted": restarted().local(|it| it.terminating = true) => None;
    }
}

/// A member also frees a slot that it cannot use, so that it does not block the group.
#[test]
fn member_frees_slot_that_it_cannot_use() {
    let stable = || {
        working()
            .proven(B)
            .group(|it| it.stable = B.id())
            .wait(DELAY)
    };
    table! { frees_slot;
        "it was down, and may never recover": down_canary().writes() => After(WINDOW);
        "it was down, and takes a second edit": down_canary().edit(C).wait(DELAY) => After(WINDOW);
        "it was down, and still fails": down_canary().fails(Health) => Immediately;
        "it was down, and is restarting": down_canary().wants_restart().restarts().fails(Health) => After(WINDOW);
        "it rejects an edit that it cannot fail": stable().fails(Rejected) => Immediately;
        "the group cannot afford its restart": follower().unready(THIRD).wants_restart() => After(secs(3));
        "its containers cannot start": working().wants_restart().start().writes().start() => Immediately;
    }
}

/// A member that is not down restarts only if enough other members are available.
///
/// The rule omits that a restart without an edit proceeds after `rollout-timeout`. The user documentation states it.
#[test]
fn restart_waits_for_available_peers() {
    let more = ["app-0", "app-1", "app-2", "app-3", "app-4"];
    let eight = || more.into_iter().fold(working(), Fixture::joins).replicas(8);
    table! { |pod| may_restart(pod.wants_restart());
        "all peers are available": working() => Immediately;
        "a peer is unready": working().unready(PEER) => After(TIMEOUT);
        "a peer is terminating": working().terminates(PEER) => After(TIMEOUT);
        "a Pod is missing": working().replicas(4) => After(TIMEOUT);
        "an update may delete a peer": working().update_begins(NEW) => After(TIMEOUT);
        "one of eight Pods is unready": eight().unready(THIRD) => Immediately;
        "another is about to restart": eight().unready(THIRD).holds(PEER, Slot::Restart) => After(EXPIRY);
        "this member is down too": down().peers_are_down() => Immediately;
    }
    // An edit can wait indefinitely. The member withdraws it, because the unready peer may need the slot.
    let withdrawn = || {
        follower()
            .unready(THIRD)
            .wants_restart()
            .local(|it| it.wants_restart = false)
            .works()
    };
    table! { |pod| (pod.revision(), pod.slot());
        "an edit needs the restart": withdrawn().wait(EXPIRY) => (A, None);
        "the peer recovers": withdrawn().ready(THIRD) => (B, Some(Slot::Restart));
    }
}

/// The time limits of an attempt and of its slot begin when the previous program has exited.
#[test]
fn time_limits_begin_after_drain() {
    let drain = secs(100);
    let restart = |pod: Fixture| pod.wants_restart().drains(drain).wait(drain).restarts();
    table! { fails_target;
        "the attempt of a member that was down": restart(down_canary()).fails(Health) => After(TIMEOUT);
    }
    table! { frees_slot;
        "the slot of a return": restart(canary().fails(Exit)) => After(TIMEOUT);
    }
    table! { |pod| pod.time_until(|it| it.own_row().unwrap().drain == Some(drain));
        "the row shows a long drain": follower().wants_restart().drains(drain) => After(secs(10));
    }
    let draining = || {
        working()
            .holds(THIRD, Slot::Restart)
            .row(THIRD, |it| it.drain = Some(drain))
            .proven(B)
    };
    table! { takes(B);
        "the slot of a draining peer": draining() => After(drain + EXPIRY);
        "its program has exited": draining().wait(WINDOW).row(THIRD, |it| it.drain = None) => After(EXPIRY);
    }
}

/// A member that was down keeps its slot for one window after it took the slot, or until its previous program has exited.
#[test]
fn down_member_frees_slot_after_long_drain() {
    let draining = || down_canary().wants_restart().drains(secs(100));
    table! { frees_slot;
        "the program exits within the window": draining().wait(secs(10)).restarts() => After(secs(20));
        "the drain outlasts the window": draining().wait(secs(100)).restarts() => Immediately;
    }
}
