//! Tests rule 9: a Secret or a watched file takes a slot too.

use super::*;
use crate::Outcome;
use crate::SecretProgress::{Loading, Settled, Waiting};

/// Observes when the waiting change may be loaded.
fn admits(pod: Fixture) -> When {
    pod.time_until(|it| it.member().admits_secrets())
}

/// Returns a working member that has just begun to load a Secret with its slot.
fn loading() -> Fixture {
    working().new_secret().wait(DELAY).secret_is(Loading)
}

/// A Secret or a watched file takes a slot too, unless the member is down.
#[test]
fn secret_needs_slot_unless_member_is_down() {
    let busy = || working().holds(PEER, Slot::Reload);
    let awaits_restart = |pod: Fixture| pod.peers_are_down().wants_restart().new_secret();
    table! { admits;
        "the slot is free": working().new_secret() => After(DELAY);
        "a watched file": working().secret_is(Waiting) => After(DELAY);
        "another member holds the slot": busy().new_secret() => After(EXPIRY);
        "this member already holds it": follower().new_secret() => Immediately;
        "the program is failing": busy().fails(Health).new_secret() => Immediately;
        "the Pod is unready": busy().unready(ME).new_secret() => Immediately;
        "it is unready, and awaits a restart": awaits_restart(busy().unready(ME)) => After(EXPIRY);
        "it is failing, and awaits a restart": awaits_restart(busy().fails(Health)) => Immediately;
        "the program has never been healthy": new_pod().start().wants_restart().new_secret() => Immediately;
        "the user has promoted the target": busy().new_secret().promote() => Immediately;
    }
}

/// The member keeps that slot until it works with the Secret, or until the Secret has broken it.
#[test]
fn member_keeps_slot_while_secret_loads() {
    table! { |pod| pod.wait(WINDOW).slot();
        "the Secret is admitted": working().new_secret() => Some(Slot::Reload);
        "no health check has passed": loading() => Some(Slot::Reload);
        "the Secret needs a restart": loading().wants_restart() => Some(Slot::Restart);
        "that restart waits for an update": loading().update_begins(OLD).wants_restart() => Some(Slot::Reload);
        "the program works with it": loading().secret_is(Settled) => None;
        "the Pod is unready with it": loading().unready(ME).secret_is(Settled) => Some(Slot::Reload);
        "it has broken the program": loading().fails(Health) => None;
        "a broken program restarts": loading().wants_restart().fails(Health) => Some(Slot::Restart);
        "the member was down": down().new_secret().secret_is(Loading) => None;
    }
}

/// The holder of that slot may be waiting for a member that is down, so the slot does not delay that member's restart.
#[test]
fn secret_slot_lets_down_member_restart() {
    let loads_secret = |pod: Fixture| {
        pod.holds(PEER, Slot::Reload)
            .group(|it| it.secret_floor = Some(3))
    };
    table! { |pod| may_restart(pod.wants_restart());
        "this member is down": loads_secret(down().peers_are_down()) => Immediately;
        "this member works": loads_secret(working()) => After(EXPIRY);
    }
}

/// If fewer Pods work afterward, no working member loads a Secret or an edit until the group has recovered.
#[test]
fn harmful_secret_stops_working_members() {
    table! { |pod| pod.wait(WINDOW).stored().secret_floor;
        "a member records the working Pods": loading() => Some(3);
        "it counts only available Pods": working().unready(PEER).new_secret() => Some(2);
        "as many work afterward": loading().secret_is(Settled) => None;
        "fewer work afterward": loading().fails(Health) => Some(3);
        "the kubelet has not noticed yet": loading().fails(Health).ready(ME) => Some(3);
        "the program recovers": loading().fails(Health).works().secret_is(Settled) => None;
    }
    let stopped = || {
        working()
            .unready(THIRD)
            .group(|it| it.secret_floor = Some(3))
    };
    let broken = || stopped().row(THIRD, |it| it.outcome = Outcome::Broken);
    table! { admits;
        "a Secret while a Pod is down": stopped().new_secret() => Never;
        "that Pod is ready but broken": broken().ready(THIRD).new_secret() => Never;
        "that Pod has recovered": stopped().new_secret().wait(WINDOW).ready(THIRD) => Immediately;
        "the workload no longer wants that Pod": stopped().replicas(2).new_secret() => After(DELAY);
        "this member is down too": stopped().fails(Health).new_secret() => Immediately;
    }
    table! { takes(B);
        "an edit while a Pod is down": stopped().edit(B) => Never;
        "an edit after the recovery": stopped().edit(B).wait(WINDOW).ready(THIRD) => Immediately;
        "an edit for a member that is down": stopped().fails(Health).unready(PEER).edit(B) => After(DELAY);
    }
}

/// A working Pod that a rolling update is about to replace loads no Secret of that release.
#[test]
fn pod_awaiting_replacement_loads_no_secret() {
    let paused = |pod: Fixture| pod.workload(|it| it.update = Some(crate::Update::Paused));
    table! { |pod| pod.new_secret().wait(WINDOW).member().admits_secrets();
        "old template, working": working().update_begins(NEW) => false;
        "old template, with a slot": follower().update_begins(NEW) => false;
        "old template, down": down().update_begins(NEW) => true;
        "the update is paused": paused(working().update_begins(NEW)) => true;
        "new template": updated_pod().start().works() => true;
    }
}

/// It loads a later change after `rollout-timeout`.
#[test]
fn renewal_outlasts_stalled_update() {
    let stalled = |seconds| working().update_begins(NEW).wait(secs(seconds));
    let changes_file = |pod: Fixture| pod.local(|it| it.secret_changes += 1).secret_is(Waiting);
    table! { admits;
        "a Secret of the release": stalled(9).new_secret() => Never;
        "a later Secret": stalled(10).new_secret() => After(TIMEOUT);
        "a debounced Secret of the release": stalled(29).local(|it| it.max_debounce = secs(20)).new_secret() => Never;
        "a second renewal does not restart the wait": stalled(10).new_secret().wait(TIMEOUT / 2).new_secret() => After(TIMEOUT / 2);
        "a watched file of the release": changes_file(stalled(119)) => Never;
        "a later watched file": changes_file(stalled(120)) => After(TIMEOUT);
        "another release follows the Secret": stalled(10).new_secret().update_begins("third") => Never;
        "another release follows much later": stalled(10).new_secret().wait(secs(11)).update_begins("third") => After(secs(289));
        "that release also changes a Secret": stalled(10).new_secret().wait(secs(11)).update_begins("third").new_secret() => Never;
        "a change just before the timeout": stalled(10).new_secret().wait(secs(299)).new_secret() => After(secs(10));
        "a change while the renewal loads": stalled(10).new_secret().wait(TIMEOUT).secret_is(Loading).new_secret() => After(secs(10));
        "each renewal waits": stalled(10).new_secret().wait(TIMEOUT).secret_is(Settled).new_secret() => After(TIMEOUT);
    }
}
