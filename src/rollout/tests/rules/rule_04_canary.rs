//! Tests rule 4: one canary goes first.

use super::*;

/// One canary goes first.
#[test]
fn only_canary_takes_unproven_edit() {
    table! { takes(B);
        "the group has no canary": working().edit(B) => After(DELAY);
        "another member is the canary": working().edit(B).canary_is(PEER) => After(EXPIRY);
        "that canary terminates": working().edit(B).canary_is(PEER).terminates(PEER) => After(DELAY);
        "this container may be crash-looping": working().start().works().edit(B) => Never;
        "the user promotes the edit": working().edit(B).canary_is(PEER).promote() => Immediately;
    }
}

/// The canary also tries each edit that arrives before it has finished.
#[test]
fn unfinished_canary_also_tries_next_edit() {
    table! { takes(C);
        "this member is the canary": canary().works().edit(C) => After(DELAY);
        "another member is the canary": working().edit(B).canary_is(PEER).edit(C) => After(EXPIRY);
        "that canary has finished": working().proven(B).edit(C) => After(DELAY);
    }
}

/// Members delay their writes, so that the canary is an available follower if possible.
#[test]
fn available_followers_claim_first() {
    let after = |millis| After(DELAY + Duration::from_millis(millis));
    table! { |pod| takes(B)(pod.wait(WINDOW).edit(B));
        "the first follower": working() => after(0);
        "the second follower": working().joins("web-3") => after(100);
        "a follower after one that is down": working().joins("web-3").unready("web-3") => after(0);
        "the leader": working().leads() => after(1300);
        "a member that is down": down() => After(DELAY + DOWN_DELAY);
        "all members are down": down().peers_are_down() => after(0);
    }
}

/// An available member can replace a canary that was down.
#[test]
fn available_member_replaces_down_canary() {
    table! { takes(B);
        "this member is available": working().edit(B).unready(PEER).canary_is(PEER) => After(DELAY);
        "this member is down too": down().peers_are_down().edit(B).canary_is(PEER) => After(EXPIRY);
        "the canary went down later": working().edit(B).canary_is(PEER).unready(PEER) => After(EXPIRY);
    }
}

/// If the edit repairs such a canary, the other members that are down follow immediately.
#[test]
fn down_members_follow_repaired_canary() {
    table! { |pod| pod.stored().stage.clone();
        "the canary was down and works": down_canary().works() => Stage::Repairing;
        "the canary is still unready": down_canary().healthy() => Stage::Canary;
        "the canary was not down": canary().works() => Stage::Canary;
    }
    let repaired = |pod: Fixture| {
        let pod = pod.edit(B).canary_is(PEER).wait(DELAY);
        pod.group(|it| it.stage = Stage::Repairing)
    };
    table! { takes(B);
        "this member is down": repaired(down()) => Immediately;
        "this member works": repaired(working()) => After(EXPIRY.saturating_sub(DELAY));
    }
}
