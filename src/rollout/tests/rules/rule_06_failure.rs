//! Tests rule 6: a member that worked before it received the edit can fail it.

use super::*;

/// A member that worked before it received the edit can fail it, until the rollout has ended.
#[test]
fn working_member_fails_edit_until_rollout_ends() {
    let last_window = || follower().works().verified().peers_run(B);
    let peer_restarts = || follower().holds(THIRD, Slot::Restart);
    table! { fails_target;
        "the canary rejects it": canary().fails(Rejected) => Immediately;
        "the program refuses it": canary().fails(Reload) => Immediately;
        "the program exits": canary().fails(Exit) => Immediately;
        "the program is unhealthy": canary().fails(Health) => Immediately;
        "the container exits": canary().writes().start() => Immediately;
        "a later member is unhealthy": follower().fails(Health) => Immediately;
        "at the end of the last window": last_window().wait(secs(29)).fails(Exit) => Immediately;
        "the edit is stable": last_window().wait(WINDOW).fails(Exit) => Never;
        "the edit is promoted": canary().promote().fails(Exit) => Never;
        "the container started with it": new_pod().proven(B).start().works().fails(Exit) => Never;
        "a peer's restart explains bad health": peer_restarts().fails(Health).frees(THIRD) => After(secs(5));
        "a peer's restart explains no exit": peer_restarts().fails(Exit) => Immediately;
    }
}

/// A Pod that stays unready fails the edit too.
#[test]
fn unready_pod_fails_edit_after_timeout() {
    let unready = || canary().unready(ME).healthy();
    table! { fails_target;
        "it never becomes ready": unready() => After(TIMEOUT);
        "its check was slow": canary().wait(WINDOW).unready(ME).healthy() => After(secs(285));
        "it becomes ready in time": unready().wait(secs(299)).ready(ME) => Never;
        "it is only briefly ready": unready().wait(secs(200)).ready(ME).unready(ME) => After(secs(100));
        "it was ready for a window": canary().works().verified().wait(secs(200)).unready(ME) => After(TIMEOUT);
    }
}

/// The member returns to its own copy immediately, and the others follow with slots.
#[test]
fn failing_member_returns_first() {
    let busy = || follower().works().holds(THIRD, Slot::Reload);
    table! { takes(A);
        "the edit fails on this member": busy().fails(Exit) => Immediately;
        "the state cannot record the failure": busy().writes_are_forbidden().fails(Exit) => Immediately;
        "it fails on a peer, and the slot is free": follower().works().fails_on(PEER, Exit) => Immediately;
        "it fails on a peer, and the slot is taken": busy().fails_on(PEER, Exit) => After(EXPIRY);
    }
    // The slot of a return can exceed the budget. It stops the other members until this member works again.
    table! { |pod| pod.slot();
        "this member returns": busy().fails(Exit) => Some(Slot::Reload);
        "it restarts to return": busy().holds(THIRD, Slot::Restart).fails(Exit).wants_restart() => Some(Slot::Restart);
        "it follows a peer": follower().works().fails_on(PEER, Exit) => Some(Slot::Reload);
        "it may yet fail the edit": busy().holds(THIRD, Slot::Restart).fails(Health) => Some(Slot::Reload);
    }
    table! { frees_slot;
        "it works again": canary().fails(Exit).works() => Immediately;
        "it does not recover": canary().fails(Exit).fails(Health) => After(TIMEOUT);
        "the edit never reached the program": canary().fails(Rejected).works() => Immediately;
    }
}

/// A member that was down fails the edit only in place of a working canary, and only after `rollout-timeout`, unless
/// it rejects the edit or a healthy program exits with it.
#[test]
fn down_member_fails_edit_after_timeout() {
    let unready_canary = || working().unready(ME).peers_are_down().edit(B).wait(DELAY);
    let replaced = || {
        down_canary()
            .fails(Health)
            .wait(secs(100))
            .ready(PEER)
            .canary_is(PEER)
    };
    table! { fails_target;
        "it stays unhealthy": down_canary().fails(Health) => After(TIMEOUT);
        "an unhealthy program exits": down_canary().fails(Exit) => After(TIMEOUT);
        "an unhealthy program refuses it": down_canary().fails(Reload) => After(TIMEOUT);
        "a working canary has replaced it": replaced() => After(EXPIRY + DOWN_DELAY);
        "the edit has passed its canary": replaced().stage(Stage::Proven) => Never;
        "it rejects the edit": down_canary().fails(Rejected) => Immediately;
        "a healthy program exits": unready_canary().fails(Exit) => Immediately;
        "the edit had repaired it": down_canary().works().fails(Health) => Immediately;
    }
}

/// A rejected bind also fails the edit, but then every member returns with a slot.
#[test]
fn rejected_bind_fails_edit() {
    let busy = || follower().works().holds(THIRD, Slot::Reload);
    table! { |pod| (pod.has_failure(), takes(A)(pod));
        "the slot is free": follower().works().rejects_bind() => (true, Immediately);
        "the slot is taken": busy().rejects_bind() => (true, After(EXPIRY));
        "the edit is not on disk": follower().rejects_bind() => (false, Never);
    }
}

/// If bad health is the only symptom, a member other than the canary needs a slot to restart for its return, unless it
/// is still down one window after another member has recovered.
#[test]
fn unhealthy_follower_needs_slot_to_restart() {
    let outage = |pod: Fixture, cause| pod.peers_are_down().fails(cause).holds(PEER, Slot::Restart);
    let unready = || {
        let pod = follower().writes().peers_are_down().unready(ME);
        pod.fails_on(PEER, Health).holds(PEER, Slot::Restart)
    };
    table! { |pod| may_restart(pod.wants_restart());
        "the canary is unhealthy": outage(canary(), Health) => Immediately;
        "a follower exits": outage(follower(), Exit) => Immediately;
        "a follower is unhealthy": outage(follower(), Health) => After(EXPIRY);
        "the slot is free": outage(follower(), Health).frees(PEER) => Immediately;
        "another member has recovered": outage(follower(), Health).wait(secs(9)).ready(THIRD) => After(WINDOW);
        "the same, if the edit failed on a peer": unready().ready(THIRD) => After(WINDOW);
    }
}

/// In a group that elects a leader, the return of a follower waits for available members only for `rollout-timeout`.
#[test]
fn follower_keeps_return_despite_unavailable_peer() {
    let returns = |pod: Fixture| {
        // The leader takes its slot after the other members.
        let failed = pod.works().unready(PEER).fails_on(PEER, Exit).wait(WINDOW);
        let is_rollback = failed.attempt().rollback.is_some();
        if is_rollback { failed.writes() } else { failed }.wants_restart()
    };
    table! { |pod| pod.time_until(|it| it.revision() == A && it.member().may_restart());
        "a follower": returns(follower().follows()) => After(TIMEOUT);
        "the leader, which works with the edit": returns(follower().leads()) => Never;
        "no election": returns(follower()) => Never;
        "the stored copy, which is not written immediately": returns(new_pod().proven(B).start().follows()) => After(TIMEOUT);
    }
    let withdraws = |pod: Fixture| {
        pod.local(|it| it.wants_restart = false)
            .works()
            .wait(WINDOW)
    };
    table! { |pod| pod.revision();
        "a follower": returns(follower().follows()) => A;
        "the leader": withdraws(returns(follower().leads())) => B;
        "the leader then steps down": withdraws(returns(follower().leads())).follows().wait(WINDOW) => A;
        "a revert without a failure": withdraws(follower().follows().works().unready(PEER).edit(A).wants_restart()) => B;
    }
}
