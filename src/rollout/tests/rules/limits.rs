//! Tests the paragraphs after the rules: an oversized group, other ConfigMaps, and an unusable state.

use super::*;
use crate::large::Era;
use crate::tests::fixture::{failure, workload};
use crate::{MAX_MEMBERS, PodId, RolloutState, Waves, Workload};

/// A group that wants more than `MAX_MEMBERS` Pods applies no edit, but still undoes a failed or reverted one.
#[test]
fn oversized_group_only_undoes_edits() {
    let oversized = || follower().works().replicas(MAX_MEMBERS + 1);
    let completed = || oversized().verified().peers_run(B).wait(WINDOW);
    table! { |pod| pod.wait(WINDOW).revision();
        "an edit at the limit": working().replicas(MAX_MEMBERS).edit(B) => B;
        "an edit above the limit": working().replicas(MAX_MEMBERS + 1).edit(B) => A;
        "a failed edit": oversized().fails_on(PEER, Exit) => A;
        "a reverted edit": oversized().edit(A) => A;
        "a reverted stable revision": completed().edit(A) => A;
    }
}

/// So does a large group that can have no planner, but without slots.
#[test]
fn member_returns_without_planner() {
    let replicas = 400;
    let large = |pod: Fixture| {
        let pod = pod.local(|it| it.is_ready = true).replicas(replicas);
        pod.state(|state| {
            let group = state.group.clone().unwrap();
            let workload = Workload {
                replicas,
                ..workload()
            };
            let mut waves = Waves::new(Era::new(PodId::of(PEER), "1"), &group, workload);
            waves.claim(PodId::long(PEER));
            waves.overview.is_forbidden = true;
            RolloutState::with_waves(group, waves)
        })
    };
    let fail = |state: &RolloutState| {
        let mut group = state.group.clone().unwrap();
        group.stage = Stage::Failed(failure(PEER, Exit));
        state.with_stage_of(group)
    };
    let edited = || follower().works();
    // A quarter of the members returns in each window.
    let position = u32::try_from(PodId::long(ME).lot(0, replicas)).unwrap();
    let delay = secs(30) + WINDOW / 100 * position;
    table! { |pod| pod.time_until(|it| it.revision() != B);
        "the edit has failed": large(edited()).state(fail) => After(delay);
        "the edit is reverted much later": large(edited()).wait(EXPIRY).edit(A) => After(delay);
        "the edit has not failed": large(edited()) => Never;
        "another edit arrives": large(edited()).edit(C) => Never;
    }
    let returned = || large(edited()).edit(A).wait(delay);
    table! { |pod| pod.wants_restart().member().may_restart();
        "the return needs a restart": returned() => true;
        "the return has ended": returned().works() => false;
    }
}

/// A member whose annotations name other ConfigMaps than the state joins after the previous members have left.
#[test]
fn member_with_other_config_maps_joins_last() {
    let other = || {
        new_pod()
            .config(|it| it.config_maps.push("extra".into()))
            .start()
            .works()
    };
    table! { |pod| pod.time_until(|it| it.own_row().is_some());
        "both previous members remain": other() => Never;
        "one remains": other().terminates(PEER) => Never;
        "both have left": other().terminates(PEER).terminates(THIRD) => Immediately;
    }
}

/// Without a usable state, a healthy member keeps its revision, and other members follow the latest revision.
#[test]
fn only_healthy_member_keeps_revision_without_state() {
    table! { |pod| takes(B)(pod.edit(B));
        "a healthy member": working().state_is_deleted() => Never;
        "a failing member": down().state_is_deleted() => Immediately;
        "a new container": new_pod().state_is_deleted().start() => Immediately;
    }
}

/// A restart or a Secret proceeds after `rollout-timeout` if the state cannot provide a slot. See `Event::SlotTimeout`.
#[test]
fn wait_for_slot_times_out_without_state() {
    let proceeds = |it: &Fixture| it.member().may_restart() || it.member().admits_secrets();
    table! { |pod| pod.time_until(proceeds);
        "a restart": working().state_is_deleted().wants_restart() => After(TIMEOUT);
        "a Secret": working().state_is_deleted().new_secret() => After(TIMEOUT);
        "the state is read-only": working().writes_are_forbidden().wants_restart() => After(TIMEOUT);
        "the second member in turn": working().joins("web-3").state_is_deleted().wants_restart() => After(EXPIRY);
        "a failing member": down().state_is_deleted().wants_restart() => Immediately;
    }
}

/// A member sends no request during the delay that the API server asks for.
#[test]
fn write_waits_for_retry_after() {
    let throttled = |seconds| {
        working()
            .next_write_is_throttled(secs(seconds))
            .wants_restart()
    };
    table! { |pod| pod.time_until(|it| it.slot().is_some());
        "the response has no delay": throttled(0) => After(secs(1));
        "it has one": throttled(20) => After(secs(20));
        "the state changes meanwhile": throttled(20).wait(secs(5)).state(RolloutState::clone) => After(secs(15));
    }
    table! { takes(A);
        "a rollback does not wait": follower().works().next_write_is_throttled(secs(20)).fails(Exit) => Immediately;
    }
}

/// Only the time without a usable state counts, however long the member has waited before.
#[test]
fn short_outage_releases_nothing() {
    let proceeds = |it: &Fixture| it.member().may_restart() || it.member().admits_secrets();
    let secret = || {
        let pod = working().unready(THIRD);
        let stopped = pod.group(|it| it.secret_floor = Some(3));
        stopped.new_secret().wait(EXPIRY)
    };
    let restart = || {
        let first = working().holds(PEER, Slot::Restart);
        let waiting = first.wants_restart().wait(secs(200));
        let second = waiting.holds(THIRD, Slot::Restart).frees(PEER);
        second.wait(secs(200))
    };
    table! { |pod| pod.time_until(proceeds);
        "no outage": secret() => Never;
        "a harmful Secret": secret().outage(secs(5)) => Never;
        "a restart that waits for a slot": restart().outage(secs(5)) => After(EXPIRY);
        "two outages": secret().outage(secs(299)).outage(secs(299)) => Never;
        "the outage continues": secret().disconnects() => After(TIMEOUT);
        "the need arises in the outage": working().disconnects().wait(EXPIRY).new_secret() => After(TIMEOUT);
    }
}
