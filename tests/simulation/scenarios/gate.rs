//! Runs changes that the gate must wait for.

use kubesup_rollout::RolloutPhase::{Complete, Progressing};
use kubesup_rollout::{Role, Verdict, Wait};
use kubesup_service::Input;

use crate::world::Edit::{New, Old};
use crate::world::{Change, Reload, SETUP, SecretSource, Setup, World, objects, pod_name};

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
        assert_eq!(world.verdict(), Verdict::Unconfirmed(3));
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

#[test]
fn gate_does_not_count_report_of_previous_container() {
    let large = Setup {
        replicas: 8,
        size_limit: Some(6),
        ..SETUP
    };
    for setup in [SETUP, large] {
        let mut world = World::new(setup);
        world.change(Change::Edit(New));
        world.within(120, |it| it.summary().waiting == Some(Wait::Completion));
        // The next container starts from its cache, which has the stable revision, and cannot report that.
        let pod = usize::from(world.planner() == Some(0));
        world.change(Change::Disconnect(pod));
        world.change(Change::Crash(pod));
        world.within(60, |it| it.pods[pod].is_available());
        world.run(400);
        assert_eq!(world.pods[pod].loaded(), Some(Old));
        let name = vec![pod_name(pod)];
        let waiting = world.summary().waiting;
        assert!(
            matches!(&waiting, Some(Wait::Newcomers(it) | Wait::Reports(it)) if *it == name),
            "{waiting:?}"
        );
        world.change(Change::Reconnect(pod));
        world.within(120, |it| it.gate() != Progressing);
    }
}
