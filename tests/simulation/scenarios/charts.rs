//! Runs the scenarios of existing charts: releases, undos, the kubelet's probes and Secrets.

use super::faults::{group, success};
use crate::secs;
use crate::world::Edit::{
    New, Newer, Old, OutOfMemory, Rejected, StartOnly, Typo, Unhealthy, Unready,
};
use crate::world::{
    CHART, Change, Channel, Image, Reload, SecretSource, Setup, Strategy, World, pod_name,
};
use kubesup_rollout::RolloutPhase::{Complete, Failed, Progressing};
use kubesup_rollout::{Problem, Wait};

fn chart(replicas: usize, reload: Reload) -> World {
    World::new(Setup {
        replicas,
        reload,
        ..CHART
    })
}

/// Returns the number of Pods that work with the stable value.
fn on_old(world: &World) -> usize {
    world
        .working()
        .filter(|pod| pod.loaded() == Some(Old))
        .count()
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn old_template_keeps_stable_revision() {
    for (replicas, reload) in [
        (1, Reload::Signal),
        (3, Reload::Signal),
        (3, Reload::Confirming),
    ] {
        let mut world = chart(replicas, reload);
        world.change(Change::Release(Typo, Image::V2));
        world.run(20);
        world.change(Change::Crash(0));
        world.within(15, |it| on_old(it) == replicas);
        world.change(Change::Image(Image::V1));
        world.run(100);
        world.change(Change::Delete(0));
        world.run(1);
        world.within(10, |it| it.all_run(Old));
        world.settle();
        assert_eq!(world.summary().waiting, Some(Wait::Undone));
        // Only the Pod of the new template has received the typo.
        assert!(world.log.selectors(Typo).iter().all(|pod| *pod == replicas));
    }
}

#[test]
fn new_template_never_starts_with_stable_revision() {
    let mut world = chart(1, Reload::Signal);
    world.change(Change::Release(Typo, Image::V2));
    world.settle();
    assert!(world.log.selectors(Old).is_empty());
    assert_eq!(world.gate(), Progressing);
}

#[test]
fn stale_check_does_not_keep_revert_from_new_container() {
    for (replicas, has_canary) in [(1, true), (3, true), (1, false)] {
        let mut world = World::new(Setup {
            replicas,
            has_canary,
            strategy: Strategy::Recreate,
            ..CHART
        });
        world.change(Change::Release(Typo, Image::V2));
        world.within(15, |it| {
            it.pods
                .get(replicas)
                .is_some_and(|pod| pod.files() == Some(Typo))
        });
        world.pods[replicas].fails_check = true;
        world.change(Change::Crash(replicas));
        world.run(8);
        world.change(Change::Edit(Old));
        world.within(30, |it| it.log.starts.contains(&(replicas, Old)));
        // The entrypoint has replaced the bad copy, so the repeated check passes.
        world.pods[replicas].fails_check = false;
        world.within(30, |it| it.all_run(Old));
        world.settle();
    }
}

#[test]
fn restart_after_rejected_edit_recovers() {
    for has_canary in [true, false] {
        let mut world = World::new(Setup {
            has_canary,
            ..CHART
        });
        world.change(Change::Edit(Rejected));
        world.run(20);
        world.change(Change::Crash(0));
        world.within(60, |it| it.all_run(Old));
        world.settle();
        assert_eq!(world.pods[0].crashes, 1);
    }
}

#[test]
fn stalled_release_keeps_files_of_earlier_edits() {
    let mut world = chart(3, Reload::Confirming);
    for edit in [New, Newer] {
        world.change(Change::Edit(edit));
        world.within(80, |it| it.gate() == Complete);
        assert_eq!(world.group().stable, edit.config_maps(0).id());
    }
    world.change(Change::Release(Typo, Image::Missing));
    world.run(100);
    world.change(Change::Crash(0));
    world.within(15, |it| it.pods[0].loaded() == Some(Newer));
    world.change(Change::Image(Image::V1));
    world.change(Change::Scale(4));
    world.within(15, |it| it.working().count() == 4);
    assert!(world.working().all(|pod| pod.files() == Some(Newer)));
    assert!(world.log.selectors(Old).is_empty());
}

#[test]
fn new_pod_starts_after_slow_release_with_ignored_files() {
    let mut world = chart(3, Reload::Signal);
    world.change(Change::Edit(Typo));
    world.run(20);
    world.change(Change::Image(Image::V2));
    world.run(200);
    assert_eq!(world.group().stable, Old.config_maps(0).id());
    world.change(Change::Image(Image::V1));
    world.run(200);
    assert_ne!(world.gate(), Complete);
    world.change(Change::Scale(4));
    world.within(30, |it| it.all_run(Old));
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn hold_after_undo_names_retry() {
    let (edit, stall) = (Change::Edit(New), Change::Image(Image::Missing));
    for reload in [Reload::Signal, Reload::Confirming] {
        for (first, seconds, second) in [(stall, 60, edit), (edit, 1, stall)] {
            let mut world = chart(3, reload);
            world.change(first);
            world.run(seconds);
            world.change(second);
            world.run(60);
            assert_eq!(world.log.reasons(), ["RolloutStarted"]);
            world.change(Change::Image(Image::V1));
            world.within(2, World::is_held);
            world.run(600);
            assert_eq!(world.log.reasons()[1..], ["RolloutHeld"; 3]);
            let status = world.container(0).service.snapshot().rollout.unwrap();
            let waiting = status.body.waiting.as_ref().unwrap();
            for text in [waiting, &world.log.events[1].text] {
                assert!(text.contains("kubesup rollout retry"), "{text}");
            }
            assert!(world.log.selectors(New).is_empty());
            world.change(Change::Retry);
            world.within(80, |it| it.gate() == success(reload));
            assert_eq!(world.log.selectors(New).len(), 3);
        }
    }
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn gate_waits_for_rollback_of_whole_release() {
    for (reload, edit, image) in [
        (Reload::Signal, New, Image::V2),
        (Reload::Signal, Typo, Image::V2),
        (Reload::Confirming, New, Image::V1),
        (Reload::Confirming, New, Image::V2),
        (Reload::Confirming, New, Image::Missing),
        (Reload::Confirming, Unhealthy, Image::V1),
    ] {
        for seconds in [3, 8, 25, 50, 200] {
            let mut world = chart(3, reload);
            world.change(Change::Release(edit, image));
            world.run(seconds);
            world.change(Change::Edit(Old));
            world.change(Change::Image(Image::V1));
            world.within(100, |it| it.is_held() || it.gate() != Progressing);
            assert_eq!(world.gate(), Complete);
            assert!(world.working().all(|pod| pod.loaded() == Some(Old)));
            assert!(!world.log.reasons().contains(&"RolloutHeld"));
        }
    }
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn scaling_does_not_restart_window() {
    for sizes in [[4, 3, 4, 3, 4], [2, 3, 2, 3, 2], [4, 5, 6, 7, 8]] {
        for mut world in [
            chart(3, Reload::Signal),
            chart(3, Reload::Confirming),
            group(3, Reload::Confirming),
            group(3, Reload::Restart),
        ] {
            world.change(Change::Edit(New));
            world.run(10);
            for replicas in sizes {
                world.change(Change::Scale(replicas));
                world.run(25);
            }
            assert_eq!(world.gate(), success(world.setup.reload), "{sizes:?}");
        }
    }
}

#[test]
fn exit_before_readiness_selects_other_revision() {
    let mut world = World::new(Setup {
        strategy: Strategy::Recreate,
        exits_with_program: true,
        ..CHART
    });
    world.change(Change::Edit(Typo));
    world.assert_settles(Failed, Old);
    world.change(Change::Release(Unhealthy, Image::Broken));
    world.run(60);
    world.change(Change::Release(Typo, Image::V1));
    world.run(5);
    world.within(30, |it| it.all_run(Old));
    world.assert_settles(Failed, Old);
}

#[test]
fn replacement_of_healthy_pod_avoids_unverified_edit() {
    for seconds in [2, 7] {
        let mut world = chart(2, Reload::Confirming);
        world.change(Change::Edit(Unhealthy));
        world.run(seconds);
        world.change(Change::Delete(0));
        world.assert_settles(Failed, Old);
        assert_eq!(world.log.selectors(Unhealthy), [1]);
    }
}

#[test]
fn kubelet_fails_edit_on_one_pod() {
    // A Pod whose health check passes has `rollout-timeout` to become ready.
    for (edit, seconds) in [(Unready, 315), (OutOfMemory, 30)] {
        for replicas in [1, 3] {
            let mut world = chart(replicas, Reload::Confirming);
            world.change(Change::Edit(edit));
            world.within(seconds, |it| it.gate() == Failed && it.all_run(Old));
            world.assert_settles(Failed, Old);
            assert_eq!(world.log.selectors(edit).len(), 1);
        }
    }
}

#[test]
fn refused_edit_starts_with_new_template() {
    let mut world = chart(3, Reload::Confirming);
    world.change(Change::Edit(StartOnly));
    world.assert_settles(Failed, Old);
    world.change(Change::Scale(4));
    world.assert_settles(Failed, Old);
    world.change(Change::RestartPods);
    world.within(30, |it| it.all_run(StartOnly));
    world.assert_settles(Complete, StartOnly);
}

#[test]
fn crash_looping_pod_frees_its_slot() {
    let mut world = chart(3, Reload::Confirming);
    world.change(Change::Edit(StartOnly));
    world.within(10, |it| it.gate() == Failed);
    world.change(Change::CrashLoop(2));
    world.run(30);
    world.change(Change::Edit(New));
    world.within(120, |it| {
        it.working().filter(|pod| pod.loaded() == Some(New)).count() == 2
    });
    world.settle();
}

#[test]
fn rapid_edits_reach_one_canary() {
    let mut world = chart(6, Reload::Confirming);
    for edit in [New, Newer].repeat(5) {
        world.change(Change::Edit(edit));
        world.run(18);
    }
    assert!(world.log.selections.iter().all(|(pod, _)| *pod == 5));
    world.assert_settles(Complete, Newer);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn bad_secret_stops_at_first_pod() {
    for mut world in [chart(3, Reload::Confirming), group(3, Reload::Restart)] {
        world.change(Change::BadSecret);
        world.run(3600);
        assert_eq!(
            world.summary().waiting,
            Some(Wait::Secret(vec![pod_name(2)]))
        );
        world.change(Change::Delete(2));
        world.run(3600);
        assert_eq!(world.log.fewest_working, Some(2));
        world.change(Change::Secret);
        world.assert_settles(Complete, Old);
    }
}

#[test]
fn promote_overrides_stopped_secret() {
    let mut world = chart(3, Reload::Confirming);
    world.change(Change::BadSecret);
    world.run(600);
    world.change(Change::Promote);
    world.within(1, |it| it.working().count() == 0);
}

#[test]
fn old_pods_load_no_secret_during_update() {
    let mut world = chart(3, Reload::Confirming);
    world.change(Change::BadSecret);
    world.run(1);
    world.change(Change::Image(Image::V2));
    world.settle();
    assert_eq!(world.log.fewest_working, Some(3));
    assert_eq!(world.errors(0), [Problem::SecretHeld.to_string()]);
}

#[test]
fn secret_gives_only_harmless_edit_another_canary() {
    for (edit, canaries) in [(Rejected, 2), (Typo, 2), (Unhealthy, 1), (OutOfMemory, 1)] {
        let mut world = chart(3, Reload::Confirming);
        world.change(Change::Edit(edit));
        world.assert_settles(Failed, Old);
        world.change(Change::Secret);
        world.assert_settles(Failed, Old);
        assert_eq!(world.log.selectors(edit).len(), canaries, "{edit:?}");
    }
}

/// Renews the Secret after an image that cannot be pulled has stalled the update for this many seconds.
fn renewed_during_stall(secret: SecretSource, stalled_for: u64, renewal: Change) -> World {
    let mut world = World::new(Setup { secret, ..CHART });
    world.change(Change::Image(Image::Missing));
    world.run(stalled_for);
    world.change(renewal);
    world.settle();
    world
}

fn secret_versions(world: &World) -> Vec<usize> {
    let programs = world.active().filter_map(|(_, pod)| pod.program());
    programs.map(|it| it.content.secret).collect()
}

#[test]
fn certificate_is_renewed_during_stalled_update() {
    for (secret, stalled_for) in [(SecretSource::Files, 20), (SecretSource::Watch, 130)] {
        let mut world = renewed_during_stall(secret, stalled_for, Change::Secret);
        assert_eq!(secret_versions(&world), [1, 1, 1], "{secret:?}");
        assert_eq!(world.log.fewest_working, Some(3));
        assert_eq!(world.errors(0), [""; 0]);
    }
}

#[test]
fn bad_renewal_during_stalled_update_stops_at_first_pod() {
    let world = renewed_during_stall(SecretSource::Files, 20, Change::BadSecret);
    assert_eq!(world.log.fewest_working, Some(2));
}

#[test]
fn old_pods_ignore_late_secret_of_release() {
    // The kubelet updates a volume long after the release.
    for (secret, stalled_for) in [(SecretSource::Files, 5), (SecretSource::Watch, 90)] {
        let world = renewed_during_stall(secret, stalled_for, Change::BadSecret);
        assert_eq!(world.log.fewest_working, Some(3), "{secret:?}");
    }
}

#[test]
fn old_pods_ignore_secret_of_second_release() {
    let mut world = renewed_during_stall(SecretSource::Files, 20, Change::Secret);
    world.change(Change::BadSecret);
    world.run(1);
    world.change(Change::Image(Image::V2));
    world.settle();
    assert_eq!(world.log.fewest_working, Some(3));
}

#[test]
fn late_report_of_secret_retries_no_edit() {
    let mut world = World::new(Setup {
        secret: SecretSource::Files,
        ..CHART
    });
    // This Pod observes the Secret only after the canary has failed with it.
    let channel = Channel::ConfigMaps as usize;
    world.pods[0].stalled_until[channel] = world.now + secs(600);
    world.change(Change::Edit(Unhealthy));
    world.change(Change::Secret);
    world.within(60, |it| it.group().failure().is_some());
    world.pods[0].stalled_until[channel] = world.now;
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.selectors(Unhealthy).len(), 1);
    assert!(world.excuses().is_empty());
}

/// Until the canary has recovered, a renewal cannot be distinguished from this fix. See `Excuse::LateSecret`.
#[test]
fn immediate_fix_of_secret_retries_edit() {
    let mut world = World::new(Setup {
        secret: SecretSource::Files,
        ..CHART
    });
    world.change(Change::Edit(New));
    world.change(Change::BadSecret);
    world.within(60, |it| it.group().failure().is_some());
    world.run(1);
    world.change(Change::Secret);
    world.assert_settles(Complete, New);
}
