//! Runs the random schedules that have each found a bug. They do not depend on the generator.

use std::time::Duration;

use kubesup_rollout::MaxUnavailable::Count;
use kubesup_rollout::RolloutPhase::{Complete, Failed};

use crate::secs;
use crate::world::Edit::{
    NeedsV2, New, Newer, Old, OutOfMemory, Rejected, RejectedAsLeader, SlowlyHarmful, StartOnly,
    Typo, Unhealthy, Unready,
};
use crate::world::{
    Access, Change, Channel, Excuse, Image, Needs, ProbeTarget, Reload, SETUP, SecretSource, Setup,
    Strategy, World,
};

const BASE: Setup = Setup {
    budget: Count(1),
    window: secs(15),
    timeout: secs(60),
    secret: SecretSource::Files,
    latency: Duration::ZERO,
    ..SETUP
};

/// A chart whose container exits with its program.
const EXITING_CHART: Setup = Setup {
    has_package: false,
    exits_with_program: true,
    secret: SecretSource::Watch,
    probe_target: ProbeTarget::Program,
    ..BASE
};

/// Makes each change, waits for its number of milliseconds, and asserts the guarantees. `order` is the seed for the
/// order of simultaneous tasks. Returns the excuses.
#[track_caller]
fn assert_schedule(setup: Setup, order: u64, changes: &[(Change, u64)]) -> Vec<Excuse> {
    let mut world = World::new(setup);
    world.shuffle = Some(fastrand::Rng::with_seed(order));
    for (change, delay) in changes {
        world.change(*change);
        world.advance(Duration::from_millis(*delay), |_| false);
    }
    world.settle();
    assert!(!world.excuses().contains(&Excuse::OverdueRestart));
    world.excuses().iter().copied().collect()
}

#[test]
fn terminating_endpoint_causes_no_write_loop() {
    let setup = Setup {
        replicas: 2,
        budget: Count(2),
        strategy: Strategy::Recreate,
        ..EXITING_CHART
    };
    let changes = [
        (Change::Edit(New), 8_125),
        (Change::Edit(New), 34_695),
        (Change::Outage(45), 1_253),
        (Change::Release(Rejected, Image::Missing), 946),
        (Change::Stall(0, Channel::Pod), 34_175),
    ];
    assert_schedule(setup, 0x3fdc_65a0_a063_80f5, &changes);
}

#[test]
fn unready_canary_rolls_back_typo() {
    let setup = Setup {
        replicas: 4,
        reload: Reload::Restart,
        strategy: Strategy::Replace,
        secret: SecretSource::Env,
        probe: secs(5),
        latency: Duration::from_millis(5),
        ..BASE
    };
    let changes = [
        (Change::Image(Image::V2), 41_933),
        (Change::LoseCall(4), 1_047),
        (Change::Edit(Typo), 7_304),
        (Change::Scale(5), 4_414),
    ];
    assert_schedule(setup, 0x1969_ac58_fb39_7a32, &changes);
}

#[test]
fn secret_restarts_keep_floor_after_node_loss() {
    let setup = Setup {
        replicas: 5,
        budget: Count(2),
        reload: Reload::Restart,
        min_ready_seconds: 10,
        probe_target: ProbeTarget::Port,
        has_cache: false,
        probe: secs(5),
        latency: Duration::from_millis(50),
        ..BASE
    };
    let changes = [
        (Change::Edit(Rejected), 1_658),
        (Change::LoseNode(4), 80_803),
        (Change::Secret, 14_869),
    ];
    assert_schedule(setup, 0x49ad_8196_c905_fc5b, &changes);
}

#[test]
fn fix_is_retried_after_outage() {
    let setup = Setup {
        replicas: 2,
        reload: Reload::Signal,
        strategy: Strategy::Replace,
        probe: secs(5),
        latency: Duration::from_millis(50),
        ..EXITING_CHART
    };
    let changes = [
        (Change::Access(Access::Unreachable, 60), 43_899),
        (Change::Outage(150), 2_730),
        (Change::Edit(Newer), 2_520),
        (Change::Obsolete(Old), 41_908),
        (Change::LoseCall(1), 18_130),
    ];
    assert_schedule(setup, 0x346_b512_2e21_4815, &changes);
}

#[test]
fn never_healthy_revision_is_no_rollback_target() {
    let setup = Setup {
        replicas: 1,
        budget: Count(2),
        reload: Reload::Signal,
        has_canary: false,
        ..BASE
    };
    let changes = [
        (Change::Edit(Unhealthy), 27_723),
        (Change::Scale(3), 104_255),
        (Change::Edit(Newer), 9_331),
        (Change::Edit(OutOfMemory), 16_746),
    ];
    assert_schedule(setup, 0x4f2e_ab0d_dac7_3172, &changes);
}

#[test]
fn fix_without_api_server_survives_outage() {
    let setup = Setup {
        reload: Reload::Signal,
        ..BASE
    };
    let changes = [
        (Change::Edit(StartOnly), 1_902),
        (Change::Outage(45), 8_693),
        (Change::Outage(45), 12_329),
        (Change::Edit(New), 1_348),
        (Change::Access(Access::Unreachable, 150), 18_843),
        (Change::Access(Access::Missing, 60), 6_536),
        (Change::Access(Access::ReadOnly, 60), 165_183),
    ];
    assert_schedule(setup, 0x7ed9_91f8_79ff_3f31, &changes);
}

#[test]
fn crash_loop_after_ignored_typo_settles() {
    let setup = Setup {
        replicas: 1,
        reload: Reload::Signal,
        probe_target: ProbeTarget::Port,
        probe: secs(5),
        ..EXITING_CHART
    };
    let changes = [
        (Change::Edit(Old), 71_794),
        (Change::Edit(Typo), 1_168),
        (Change::Stall(0, Channel::State), 1_360),
        (Change::Crash(0), 151_573),
        (Change::CrashLoop(0), 13),
    ];
    assert_schedule(setup, 0x4416_b18c_758f_d0e0, &changes);
}

#[test]
fn stale_readiness_does_not_roll_back_fix() {
    let setup = Setup {
        replicas: 4,
        reload: Reload::Signal,
        strategy: Strategy::Replace,
        min_ready_seconds: 10,
        probe: secs(5),
        latency: Duration::from_millis(50),
        ..EXITING_CHART
    };
    let changes = [
        (Change::LoseNode(0), 741),
        (Change::Obsolete(Old), 183_826),
        (Change::Edit(New), 657),
        (Change::Access(Access::Unreachable, 60), 174_764),
        (Change::Reset, 47_655),
        (Change::Scale(1), 15_948),
    ];
    assert_schedule(setup, 0xc738_e4db_f2ab_fa5c, &changes);
}

#[test]
fn new_pod_rolls_back_refused_edit() {
    let setup = Setup {
        replicas: 2,
        has_canary: false,
        secret: SecretSource::Env,
        probe_target: ProbeTarget::Port,
        ..BASE
    };
    let changes = [
        (Change::Edit(NeedsV2), 100_418),
        (Change::Image(Image::V2), 1_894),
        (Change::Scale(1), 1_081),
        (Change::Edit(StartOnly), 1_804),
    ];
    assert_schedule(setup, 0xe09c_1682_dda6_42bc, &changes);
}

#[test]
fn edit_reloaded_while_becoming_ready_rolls_back() {
    let setup = Setup {
        replicas: 1,
        strategy: Strategy::Replace,
        probe: secs(5),
        latency: Duration::from_millis(5),
        ..EXITING_CHART
    };
    let changes = [
        (Change::Delete(0), 8_682),
        (Change::Exit(1), 2_343),
        (Change::Secret, 7_957),
        (Change::Edit(NeedsV2), 19_984),
    ];
    assert_schedule(setup, 0xd5fc_1d65_2d74_2f55, &changes);
}

#[test]
fn withdrawn_rollback_restarts_no_working_pod() {
    let setup = Setup {
        reload: Reload::Restart,
        strategy: Strategy::Recreate,
        secret: SecretSource::Env,
        latency: Duration::from_millis(300),
        ..BASE
    };
    let changes = [
        (Change::Edit(New), 4_210),
        (Change::Scale(3), 36_607),
        (Change::CrashLoop(1), 23_285),
    ];
    assert_schedule(setup, 0xab8a_4ca0_aa96_7f5b, &changes);
}

#[test]
fn secret_waits_for_slot_after_missing_state() {
    let setup = Setup {
        reload: Reload::Signal,
        probe: secs(5),
        ..BASE
    };
    let changes = [
        (Change::Edit(NeedsV2), 1_749),
        (Change::Outage(45), 4_948),
        (Change::Stall(2, Channel::State), 24_423),
        (Change::Access(Access::Missing, 60), 8_452),
        (Change::Exit(2), 2_467),
        (Change::Edit(New), 22_790),
        (Change::Secret, 89_317),
    ];
    assert_schedule(setup, 0xdc37_6ef7_31e7_6049, &changes);
}

#[test]
fn restart_without_health_check_waits_for_probe() {
    let setup = Setup {
        reload: Reload::Restart,
        has_health_check: false,
        ..EXITING_CHART
    };
    assert_schedule(setup, 0, &[(Change::Edit(New), 0)]);
}

#[test]
fn slowly_stopping_canary_keeps_its_role() {
    let setup = Setup {
        budget: Count(2),
        reload: Reload::Restart,
        min_ready_seconds: 10,
        probe_target: ProbeTarget::Port,
        probe: secs(5),
        ..BASE
    };
    assert_schedule(
        setup,
        0,
        &[(Change::Edit(Unready), 7_200), (Change::Hang(2), 0)],
    );
}

#[test]
fn secret_after_rollback_keeps_slot() {
    let setup = Setup {
        reload: Reload::Restart,
        min_ready_seconds: 10,
        latency: Duration::from_millis(100),
        ..EXITING_CHART
    };
    assert_schedule(
        setup,
        0,
        &[(Change::Edit(Unready), 69_790), (Change::Secret, 0)],
    );
}

#[test]
fn edit_taken_during_startup_keeps_floor() {
    let setup = Setup {
        replicas: 2,
        budget: Count(2),
        reload: Reload::Restart,
        min_ready_seconds: 10,
        probe_target: ProbeTarget::Kubesup,
        probe: secs(5),
        latency: Duration::from_millis(300),
        ..EXITING_CHART
    };
    let changes = [
        (Change::Crash(1), 15_400),
        (Change::LoseNode(1), 39_210),
        (Change::Edit(SlowlyHarmful), 22_160),
        (Change::Scale(4), 22_430),
        (Change::Edit(Unready), 0),
    ];
    assert_schedule(setup, 0, &changes);
}

#[test]
fn missing_pods_lower_floor_only_without_workload() {
    let setup = Setup {
        replicas: 4,
        budget: Count(2),
        reload: Reload::Restart,
        strategy: Strategy::Replace,
        exits_with_program: false,
        probe_target: ProbeTarget::Kubesup,
        latency: Duration::from_millis(50),
        ..EXITING_CHART
    };
    let changes = [
        (Change::HideWorkload, 170_580),
        (Change::Delete(2), 50),
        (Change::ForceDelete(3), 1_480),
        (Change::Edit(NeedsV2), 6_830),
        (Change::Delete(5), 0),
    ];
    assert_eq!(assert_schedule(setup, 0, &changes), [Excuse::NoAccess]);
    assert_eq!(assert_schedule(setup, 0, &changes[1..]), []);
}

#[test]
fn check_hook_stalls_release_that_crashes_leader() {
    let mut world = World::new(Setup {
        has_leader: true,
        check_time: secs(1),
        ..BASE
    });
    let leader = world.leader();
    world.change(Change::Release(RejectedAsLeader, Image::V2));
    world.run(90);
    assert!(world.is_updating());
    assert_eq!(
        (world.leader(), world.log.fewest_working),
        (leader, Some(3))
    );
}

#[test]
fn start_that_exits_is_no_evidence() {
    let setup = Setup {
        reload: Reload::Signal,
        ..BASE
    };
    let changes = [
        (Change::Edit(Typo), 150_000),
        (Change::Exit(1), 10_000),
        (Change::Edit(NeedsV2), 0),
    ];
    assert_schedule(setup, 0, &changes);
}

#[test]
fn failed_check_delays_end_of_rollout() {
    let setup = Setup {
        replicas: 2,
        reload: Reload::Restart,
        min_ready_seconds: 10,
        has_leader: true,
        probe: secs(5),
        write_time: Duration::from_millis(100),
        check_time: Duration::from_millis(1500),
        ..EXITING_CHART
    };
    let mut world = World::new(setup);
    world.change(Change::Edit(SlowlyHarmful));
    world.assert_settles(Failed, Old);
}

#[test]
fn gate_waits_while_new_leader_fails_its_check() {
    let setup = Setup {
        reload: Reload::Signal,
        has_leader: true,
        probe_target: ProbeTarget::Port,
        ..BASE
    };
    let mut world = World::new(setup);
    world.change(Change::Crash(world.leader().unwrap()));
    world.within(30, |it| it.leader().is_some());
    world.run(12);
    world.change(Change::Break(world.leader().unwrap()));
    world.run(10);
    assert!(world.excuses().is_empty());
}

#[test]
fn pod_that_becomes_ready_withdraws_edit_without_slot() {
    let setup = Setup {
        reload: Reload::Restart,
        strategy: Strategy::Replace,
        check_time: Duration::from_millis(1500),
        ..BASE
    };
    // The edit arrives before or after the program's first health check, and the Pod is not ready yet.
    for (release, delay) in [(Change::Image(Image::V2), 800), (Change::Rename(Old), 1500)] {
        let mut world = World::new(setup);
        world.change(release);
        world.within(30, |it| it.pods.get(3).is_some_and(|pod| it.works(pod)));
        world.advance(Duration::from_millis(delay), |_| false);
        world.change(Change::Edit(Unready));
        world.run(5);
        world.change(Change::Secret);
        world.settle();
        assert_eq!(world.pods[3].loaded(), Some(Old));
    }
}

#[test]
fn promote_restores_quorum_despite_crashing_member() {
    let setup = Setup {
        reload: Reload::Restart,
        needs: Needs::Majority,
        ..BASE
    };
    let mut world = World::new(setup);
    world.change(Change::CrashLoop(0));
    world.change(Change::Obsolete(Old));
    world.change(Change::Edit(Newer));
    world.within(90, |it| it.group().failure().is_some());
    world.change(Change::Promote);
    world.within(10, |it| it.working().count() == 2);
}

#[test]
fn wait_for_restart_slot_does_not_fail_edit() {
    let mut world = World::new(Setup {
        reload: Reload::Restart,
        check_time: secs(1),
        ..BASE
    });
    world.change(Change::Edit(New));
    world.within(10, |it| it.group().canary.is_some());
    world.change(Change::Access(Access::ReadOnly, 70));
    world.assert_settles(Complete, New);
}

#[test]
fn rollback_keeps_unchecked_fix_of_release() {
    let mut world = World::new(Setup {
        replicas: 1,
        reload: Reload::Confirming,
        has_check: false,
        strategy: Strategy::Recreate,
        ..BASE
    });
    world.change(Change::Edit(Unready));
    world.change(Change::Image(Image::V2));
    world.run(30);
    assert_eq!(world.pods[1].loaded(), Some(Unready));
    world.change(Change::Edit(New));
    world.within(30, |it| it.pods[1].is_available());
    world.change(Change::Edit(Typo));
    world.assert_settles(Failed, New);
}

#[test]
fn secret_keeps_slot_when_rollback_interrupts_its_check() {
    let mut world = World::new(Setup {
        prefers_check_hook: false,
        secret: SecretSource::Files,
        ..EXITING_CHART
    });
    world.change(Change::Edit(Typo));
    world.within(30, |it| it.log.count("gets a reload request") == 2);
    let canary = world.group().canary.unwrap().pod;
    let index = world.log.selectors(Typo)[0];
    world.change(Change::Secret);
    world.within(30, |it| it.group().rows[&canary].slot.is_none());
    assert_eq!(world.pods[index].program().unwrap().content.secret, 1);
    world.assert_settles(Failed, Old);
}

#[test]
fn healthy_canary_passes_while_restart_for_endpoints_waits() {
    let mut world = World::new(Setup {
        reload: Reload::Restart,
        has_binds: true,
        ..BASE
    });
    world.change(Change::Outage(40));
    world.change(Change::Edit(New));
    world.run(30);
    world.change(Change::Access(Access::ReadOnly, 50));
    world.replace_backends();
    world.assert_settles(Complete, New);
}

#[test]
fn forgery_outlasts_unobserved_edit() {
    let mut world = World::new(BASE);
    world.change(Change::Forge);
    world.change(Change::Access(Access::Unreachable, 60));
    world.run(1);
    world.change(Change::Edit(New));
    world.run(10);
    world.change(Change::Edit(Old));
    world.finish();
    assert_eq!(world.violation(), None);
    assert!(world.all_run(Old));
}

#[test]
fn pod_broken_by_secret_keeps_slot_while_edit_is_checked() {
    let mut world = World::new(Setup {
        reload: Reload::Restart,
        latency: Duration::from_millis(50),
        check_time: Duration::from_millis(30),
        ..BASE
    });
    world.change(Change::BadSecret);
    world.within(60, |it| it.working().count() == 2);
    world.run(60);
    world.change(Change::Edit(New));
    world.within(10, |it| it.log.selectors(New).len() == 1);
}

/// Seed 704987 of an earlier generator. The typo reaches only starting Pods, whose template has no stable revision yet.
#[test]
fn starting_pods_avoid_typo_that_follows_release() {
    let mut world = World::new(Setup {
        replicas: 1,
        budget: Count(2),
        reload: Reload::Signal,
        has_package: false,
        has_check: false,
        has_health_check: false,
        probe_target: ProbeTarget::Program,
        probe: secs(5),
        ..BASE
    });
    for (change, milliseconds) in [
        (Change::Release(NeedsV2, Image::V2), 24_390),
        (Change::CrashLoop(1), 35_610),
        (Change::Scale(3), 4_120),
        (Change::Edit(Typo), 0),
    ] {
        world.change(change);
        world.advance(Duration::from_millis(milliseconds), |_| false);
    }
    world.within(60, |it| it.working().count() == 2);
    world.settle();
    assert!(world.excuses().is_empty());
}

/// Seed 7700216 of an earlier generator, which found a bug in the guarantee. A refused edit is retried every ten minutes
/// by design, but the guarantee allowed four attempts. Other schedules end before the fifth. In this one, the late reload
/// of the first edit counted as another attempt.
#[test]
fn refused_edit_is_retried_every_ten_minutes() {
    let mut world = World::new(Setup {
        replicas: 1,
        has_canary: false,
        check_time: Duration::from_millis(300),
        ..BASE
    });
    world.change(Change::Edit(Unready));
    world.advance(Duration::from_millis(120), |_| false);
    world.change(Change::Edit(Typo));
    world.run(2 * 3600);
    assert!((12..=14).contains(&world.log.selectors(Typo).len()));
    assert_eq!(world.log.fewest_working, Some(1));
}

/// Seed 1002339. The canary's role expired just before its verdict.
#[test]
fn unready_canary_fails_edit_after_slow_check() {
    let mut world = World::new(Setup {
        window: secs(10),
        check_time: secs(12),
        ..BASE
    });
    world.change(Change::Edit(Unready));
    world.within(30, |it| !it.log.selectors(Unready).is_empty());
    world.setup.check_time = Duration::ZERO;
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.selectors(Unready).len(), 1);
}

/// Seed 1007216. A failure of the fix returned the Pods to the edit with which none was available.
#[test]
fn fix_does_not_make_unready_edit_stable() {
    let mut world = World::new(BASE);
    world.change(Change::Edit(Unready));
    world.run(1);
    world.change(Change::Promote);
    world.within(10, |it| it.working().count() == 0);
    world.run(1);
    let stable = world.group().stable;
    world.change(Change::Edit(New));
    world.run(1);
    assert_eq!(world.group().stable, stable);
    world.assert_settles(Complete, New);
}
