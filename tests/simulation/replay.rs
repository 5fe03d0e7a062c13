//! Replays rollouts in a group of two, with each interruption on each Pod after each step.
//!
//! In a step, a member sends a write, the state changes, a service writes its files, a container starts, a program
//! starts, reloads or exits, or a Pod's readiness changes. A service cannot be cloned, so each replay has a new world.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::world::Edit::{New, Newer, OutOfMemory, Rejected, Typo, Unhealthy, Unready};
use crate::world::{
    Change, Channel, INTERRUPTIONS, Image, ProbeTarget, Reload, SETUP, SecretSource, Setup, World,
};
use crate::{map_in_parallel, secs};

/// Without latency, the requests of both members are simultaneous. The short timers save health checks, and the
/// timeout still outlasts each interruption.
const PAIR: Setup = Setup {
    replicas: 2,
    window: secs(15),
    timeout: secs(75),
    latency: Duration::ZERO,
    ..SETUP
};

/// The share of replays that may need an excuse. The limits of the random schedules do not apply, because most
/// replays interrupt a bad edit.
const MAX_EXCUSED_PERCENT: usize = 13;

/// A schedule whose changes are placed by steps instead of times.
#[derive(Debug, Clone)]
struct Replay {
    setup: Setup,
    /// The seed for the order of simultaneous tasks.
    seed: u64,
    /// Each change, and the total number of steps before it.
    changes: Vec<(usize, Change)>,
}

impl Replay {
    fn new(setup: Setup, seed: u64, change: Change) -> Replay {
        Replay {
            setup,
            seed,
            changes: vec![(0, change)],
        }
    }

    /// Returns the world just after the last change.
    fn start(&self, mut world: World) -> World {
        world.shuffle = Some(fastrand::Rng::with_seed(self.seed));
        for (steps, change) in &self.changes {
            world.advance(secs(3600), |it| it.log.steps == *steps);
            assert_eq!(world.log.steps, *steps, "{self:?} is not deterministic");
            world.change(*change);
        }
        world
    }

    fn run(&self, world: World) -> World {
        let mut world = self.start(world);
        world.finish();
        world
    }

    /// Returns a replay for each later step and each Pod at which the change is possible.
    fn followed_by(&self, mut change: Change) -> Vec<Replay> {
        let mut world = self.start(World::warm(self.setup));
        // A crash loop has no last step.
        let end = world.now + self.setup.timeout + self.setup.long();
        let (mut replays, mut previous) = (Vec::new(), world.log.steps);
        while world.now < end {
            let steps = world.log.steps;
            // If a member has only sent a write, only its own Pod is interrupted. The write is a step of its own.
            let sender = world
                .log
                .last_sender
                .filter(|(_, step)| *step == steps && steps == previous + 1);
            previous = steps;
            for index in 0..change.pod().map_or(1, |_| world.pods.len()) {
                if let Some(pod) = change.pod() {
                    *pod = index;
                }
                let is_relevant = sender.is_none_or(|(pod, _)| change.pod().copied() == Some(pod));
                if is_relevant && world.is_possible(change) {
                    let mut replay = self.clone();
                    replay.changes.push((steps, change));
                    replays.push(replay);
                }
            }
            world.advance(end.saturating_sub(world.now), |it| it.log.steps > steps);
            assert_eq!(world.violation(), None, "{self:?}");
        }
        replays
    }
}

/// Returns each setup with the change that starts its rollout.
fn rollouts() -> Vec<(Setup, Change)> {
    let chart = Setup {
        has_package: false,
        secret: SecretSource::Watch,
        probe_target: ProbeTarget::Program,
        ..PAIR
    };
    let mut all = vec![
        (chart, Change::Edit(Unready)),
        (chart, Change::Release(Typo, Image::V2)),
    ];
    for reload in [Reload::Confirming, Reload::Signal, Reload::Restart] {
        for edit in [New, Rejected, Typo, Unhealthy, OutOfMemory] {
            all.push((Setup { reload, ..PAIR }, Change::Edit(edit)));
        }
    }
    all
}

/// Returns each rollout with each interruption. Each pair has its own order of simultaneous tasks.
fn pairs() -> Vec<(Replay, Change)> {
    let mut all = Vec::new();
    for (setup, edit) in rollouts() {
        for interruption in INTERRUPTIONS {
            all.push((Replay::new(setup, all.len() as u64, edit), *interruption));
        }
    }
    all
}

/// Asserts the guarantees for each replay. A failure shows the timeline of the first replay that violates one.
#[expect(
    clippy::print_stdout,
    clippy::disallowed_macros,
    reason = "the counts are part of the result"
)]
fn assert_replays(replays: &[Replay]) {
    assert!(replays.len() > 20, "only {} replays", replays.len());
    let results = map_in_parallel(replays, |it| {
        let world = it.run(World::warm(it.setup));
        (world.violation(), world.excuses().clone())
    });
    let failures: Vec<_> = replays
        .iter()
        .zip(&results)
        .filter_map(|(replay, (violation, _))| Some((replay, (*violation)?)))
        .collect();
    if let Some((replay, _)) = failures.first() {
        let timeline = replay.run(World::new(replay.setup)).log.timeline();
        let list: Vec<_> = failures
            .iter()
            .take(20)
            .map(|(it, guarantee)| format!("{guarantee:?}: {:?} {:?}", it.setup.reload, it.changes))
            .collect();
        panic!(
            "{replay:?}\n{timeline}\n{} of {} replays fail:\n{}",
            failures.len(),
            replays.len(),
            list.join("\n")
        );
    }
    let mut counts = BTreeMap::<_, usize>::new();
    for excuse in results.iter().flat_map(|(_, excuses)| excuses) {
        *counts.entry(excuse).or_default() += 1;
    }
    let excused = results.iter().filter(|(_, it)| !it.is_empty()).count();
    println!("excused {excused} of {} replays: {counts:?}", replays.len());
    assert!(
        excused * 100 <= replays.len() * MAX_EXCUSED_PERCENT,
        "too many replays need an excuse"
    );
}

#[test]
fn stale_member_cannot_propose_earlier_edit() {
    let stalls = [0, 1].map(|pod| Replay::new(PAIR, 0, Change::Stall(pod, Channel::ConfigMaps)));
    let edits = stalls
        .iter()
        .flat_map(|it| it.followed_by(Change::Edit(New)));
    let replays: Vec<_> = edits
        .flat_map(|it| it.followed_by(Change::Edit(Newer)))
        .collect();
    assert_replays(&replays);
}

/// Samples one step and one Pod for every fourth pair, which includes each rollout and each interruption.
#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn rollouts_survive_sampled_interruptions() {
    let pairs: Vec<_> = pairs().into_iter().step_by(4).collect();
    let sample = map_in_parallel(&pairs, |(rollout, change)| {
        fastrand::Rng::with_seed(rollout.seed).choice(rollout.followed_by(*change))
    });
    assert_replays(&sample.into_iter().flatten().collect::<Vec<_>>());
}

#[test]
#[ignore = "needs two minutes of CPU time: run make soak"]
fn soak_rollouts_survive_every_interruption() {
    let replays = map_in_parallel(&pairs(), |(rollout, change)| rollout.followed_by(*change));
    assert_replays(&replays.concat());
}
