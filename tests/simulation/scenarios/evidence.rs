//! Runs edits that a running program cannot test, and changes that the gate must wait for.

use kubesup_rollout::RolloutPhase::{Complete, Progressing, Unconfirmed};
use kubesup_rollout::{Evidence, Role, Verdict, Wait};
use kubesup_service::Input;

use crate::world::Edit::{New, Old, ReloadOnly, Typo, WrongPort};
use crate::world::{CHART, Change, Image, Reload, SETUP, SecretSource, Setup, World, objects};

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn new_pod_starts_after_edit_without_evidence() {
    for base in [SETUP, CHART] {
        for (reload, has_check, edit, evidence) in [
            (Reload::Blind, false, Typo, Evidence::NoCheck),
            (Reload::Confirming, false, ReloadOnly, Evidence::NoCheck),
            (Reload::Signal, true, ReloadOnly, Evidence::NoReload),
            (Reload::Signal, false, Typo, Evidence::NoCheckOrReload),
        ] {
            let mut world = World::new(Setup {
                reload,
                has_check,
                ..base
            });
            world.change(Change::Edit(edit));
            world.settle();
            assert_eq!(world.verdict(), Verdict::Unconfirmed(evidence));
            assert!(world.log.restarts.is_empty());

            world.change(Change::Delete(0));
            world.within(15, |it| it.working().count() == 3);
            world.settle();
            assert_eq!(world.verdict(), Verdict::Unconfirmed(Evidence::FailedStart));
            assert!(world.log.reasons().contains(&"RolloutFallback"));
            world.change(Change::Edit(Old));
            world.assert_settles(Complete, Old);
        }
    }
}

#[test]
fn new_pod_starts_if_edit_closely_follows_release() {
    let mut world = World::new(Setup {
        has_check: false,
        ..SETUP
    });
    world.change(Change::Release(New, Image::V2));
    world.within(60, |it| it.all_run(New));
    world.change(Change::Edit(ReloadOnly));
    world.assert_settles(Unconfirmed, ReloadOnly);
    world.change(Change::Scale(4));
    world.within(15, |it| it.working().count() == 4);
}

#[test]
fn new_pod_that_is_never_healthy_returns_to_stable_revision() {
    for (edit, seconds) in [(WrongPort, 300), (Old, 20)] {
        let mut world = World::new(Setup {
            has_check: false,
            ..SETUP
        });
        world.change(Change::Edit(WrongPort));
        world.assert_settles(Unconfirmed, WrongPort);
        world.change(Change::Delete(0));
        world.run(30);
        assert_eq!(world.working().count(), 2);
        world.change(Change::Edit(edit));
        world.within(seconds, |it| it.working().count() == 3);
    }
}

#[test]
fn program_restarts_after_edit_without_evidence() {
    let mut world = World::new(Setup {
        has_check: false,
        ..SETUP
    });
    world.change(Change::Edit(ReloadOnly));
    world.assert_settles(Unconfirmed, ReloadOnly);
    world.change(Change::Exit(0));
    world.within(120, |it| it.working().count() == 3);
    world.settle();
}

#[test]
fn rollout_restart_completes_unchecked_edit() {
    let mut world = World::new(Setup {
        has_check: false,
        ..SETUP
    });
    world.change(Change::Edit(New));
    world.assert_settles(Unconfirmed, New);
    world.change(Change::RestartPods);
    world.within(120, |it| it.gate() != Progressing);
    assert_eq!(world.gate(), Complete);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn gate_waits_for_secret_despite_endpoint_churn() {
    let mut world = World::new(Setup {
        replicas: 1,
        secret: SecretSource::Files,
        ..SETUP
    });
    let churn = |world: &mut World| {
        for other in (1..=2).cycle().take(400) {
            let endpoints = [(0, true, false), (other, false, false)];
            world.step(
                0,
                Input::Observed(vec![objects::slice(world.setup, endpoints.into_iter())]),
            );
            world.advance(std::time::Duration::from_millis(50), |_| false);
        }
    };
    churn(&mut world);
    assert_eq!((world.gate(), world.log.writes), (Complete, 0));
    world.change(Change::Secret);
    assert_eq!(world.gate(), Progressing);
    churn(&mut world);
    assert_eq!(world.gate(), Complete);
}

#[test]
fn signaled_or_unchecked_secret_is_unconfirmed() {
    for (reload, has_check) in [(Reload::Signal, true), (Reload::Blind, false)] {
        let mut world = World::new(Setup {
            reload,
            has_check,
            secret: SecretSource::Files,
            ..SETUP
        });
        world.change(Change::Secret);
        world.within(30, |it| it.gate() != Progressing);
        assert_eq!(world.verdict(), Verdict::UnconfirmedLoad(3));
        world.change(Change::RestartPods);
        world.assert_settles(Complete, Old);
    }
}

#[test]
fn gate_fails_if_edit_follows_harmful_secret() {
    let mut world = World::new(Setup {
        secret: SecretSource::Files,
        ..SETUP
    });
    for change in [Change::BadSecret, Change::Edit(New)] {
        world.change(change);
        world.within(30, |it| matches!(it.verdict(), Verdict::Rejected { .. }));
    }
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn fixed_secret_retries_edit_of_same_release() {
    for reload in [Reload::Confirming, Reload::Restart] {
        for (replicas, delay) in [(1, 0), (3, 0), (3, 600)] {
            let mut world = World::new(Setup {
                reload,
                replicas,
                secret: SecretSource::Files,
                ..SETUP
            });
            world.change(Change::Edit(New));
            world.change(Change::BadSecret);
            world.within(400, |it| it.gate() != Progressing);
            world.run(delay);
            world.change(Change::Secret);
            world.assert_settles(Complete, New);
        }
    }
}

#[test]
fn gate_waits_for_harm_that_follows_promotion() {
    let mut world = World::new(Setup {
        has_leader: true,
        ..SETUP
    });
    let previous = world.leader();
    world.change(Change::Isolate(previous.unwrap()));
    world.within(60, |it| it.leader().is_some() && it.leader() != previous);
    world.run(1);
    world.change(Change::Break(world.leader().unwrap()));
    world.advance(std::time::Duration::from_secs(30), |it| {
        it.gate() == Complete
    });
    assert_eq!(world.gate(), Progressing);
}

#[test]
fn failed_promotion_outlasts_container() {
    let mut world = World::new(Setup {
        has_leader: true,
        ..SETUP
    });
    let failed = |world: &World| {
        let rows = world.summary().members.into_iter().filter_map(|it| it.row);
        rows.filter(|row| row.role == Some(Role::FailedLeader))
            .count()
    };
    let previous = world.leader();
    world.change(Change::Exit(previous.unwrap()));
    world.within(60, |it| it.leader().is_some() && it.leader() != previous);
    world.run(5);
    let leader = world.leader().unwrap();
    world.change(Change::Exit(leader));
    world.within(5, |it| failed(it) == 1);
    world.change(Change::Crash(leader));
    world.run(20);
    assert_eq!(failed(&world), 1);
    world.assert_settles(Complete, Old);
    assert_eq!(failed(&world), 0);
}

#[test]
fn gate_waits_during_failover() {
    let mut world = World::new(Setup {
        has_leader: true,
        ..SETUP
    });
    world.change(Change::Isolate(world.leader().unwrap()));
    world.within(30, |it| it.summary().waiting == Some(Wait::Leader));
    world.within(60, |it| it.gate() != Progressing);
    assert_eq!(world.gate(), Complete);
    assert!(world.leader().is_some());
}
