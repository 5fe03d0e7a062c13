//! Model-checks the protocol of a large group over every order of steps and faults within the bounds.
//!
//! The reporter, the planner, the shards and the verdict are the real ones. `member` abstracts the program and the clock.

mod cluster;
mod member;
mod server;
mod shared;

use stateright::{Checker, HasDiscoveries, Model, Property};

use self::cluster::{Action, Bounds, Event, Faults, SimCluster};
use self::member::SimMember;
use self::server::{EDIT, OLD};
use crate::{Stage, Verdict};

struct WaveModel {
    bounds: Bounds,
    /// The conditions that some run must reach.
    scenarios: Vec<Condition>,
}

/// A named condition of the cluster.
type Condition = (&'static str, fn(&WaveModel, &SimCluster) -> bool);

fn count(cluster: &SimCluster, matches: impl Fn(&SimMember) -> bool) -> usize {
    cluster.members().filter(|member| matches(member)).count()
}

const RULES: [Condition; 6] = [
    ("at most the budget uses a slot", |model, cluster| {
        count(cluster, SimMember::uses_slot) <= usize::from(model.bounds.budget)
    }),
    ("only one member has an unverified edit", |_, cluster| {
        cluster.has_verified || count(cluster, |it| it.revision == *EDIT) <= 1
    }),
    ("no fence admits a failed edit", |_, cluster| {
        cluster.event != Some(Event::AdmittedAfterFailure)
    }),
    ("a proven edit has been verified", |_, cluster| {
        cluster.has_verified || cluster.version.group().stage != Stage::Proven
    }),
    ("no late write replaces a report unnoticed", |_, cluster| {
        !cluster.has_unnoticed_write()
    }),
    ("a complete edit is on every member", |model, cluster| {
        cluster.members().all(|it| it.revision == *EDIT)
            || cluster.verdict(&model.bounds) != Some(Verdict::Complete)
    }),
];

/// Every fault and every change of the workload has happened, and the group has finished its rollout or its rollback.
const ENDS: Condition = ("the rollout ends after all faults", |model, cluster| {
    let revision = if cluster.has_failed() { *OLD } else { *EDIT };
    cluster.faults == NONE
        && cluster.has_scaled(&model.bounds)
        && cluster.has_failed() == (model.bounds.faults.failures > 0)
        && cluster.version.group().stable == revision
        && (cluster.members()).all(|it| it.revision == revision && !it.uses_slot())
});

const COMPLETE: Condition = ("the verdict is Complete", |model, cluster| {
    cluster.version.group().stable == *EDIT
        && cluster.verdict(&model.bounds) == Some(Verdict::Complete)
});

const FULL_BUDGET: Condition = ("the whole budget is used", |model, cluster| {
    count(cluster, SimMember::uses_slot) == usize::from(model.bounds.budget)
});

const STALE_WAVE: Condition = ("a member sees a wave that is over", |_, cluster| {
    let is_admitted = |it: &SimMember| it.reporter.wave(&it.view.state).is_some();
    !cluster.version.has_open_wave() && cluster.members().any(is_admitted)
});

const TWO_PLANNERS: Condition = ("two members act as the planner", |_, cluster| {
    count(cluster, SimMember::is_planner) == 2
});

const LOST_PLANNER: Condition = ("a wave has lost its planner", |_, cluster| {
    cluster.version.has_open_wave() && count(cluster, SimMember::is_planner) == 0
});

/// Returns the condition that the last step has caused an event.
macro_rules! event {
    ($name:ident) => {
        (stringify!($name), |_, cluster| {
            cluster.event == Some(Event::$name)
        })
    };
}

/// The number of terms in one era. A planner can resign just before a member reports its need, again and again.
const MAX_TERMS: u64 = 3;

impl Model for WaveModel {
    type State = SimCluster;
    type Action = Action;

    fn init_states(&self) -> Vec<SimCluster> {
        vec![SimCluster::new(&self.bounds)]
    }

    fn actions(&self, cluster: &SimCluster, actions: &mut Vec<Action>) {
        cluster.actions(&self.bounds, actions);
    }

    fn next_state(&self, last: &SimCluster, action: Action) -> Option<SimCluster> {
        let mut next = last.clone();
        next.apply(action, &self.bounds)?;
        Some(next)
    }

    fn within_boundary(&self, cluster: &SimCluster) -> bool {
        let waves = cluster.version.waves();
        cluster.opened_waves <= self.bounds.waves && waves.is_none_or(|it| it.term <= MAX_TERMS)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let rules = RULES.map(|(name, holds)| Property::always(name, holds));
        let scenarios = self.scenarios.iter();
        let scenarios = scenarios.map(|(name, holds)| Property::sometimes(name, *holds));
        rules.into_iter().chain(scenarios).collect()
    }
}

/// Asserts that no run violates a rule, that some run reaches each scenario, and that some run ends despite all faults.
fn assert_holds(bounds: Bounds, scenarios: &[Condition]) {
    let scenarios = [scenarios, &[ENDS]].concat();
    let checker = WaveModel { bounds, scenarios }.checker();
    // A breadth-first search finds the shortest counterexample.
    let checker = checker.finish_when(HasDiscoveries::AnyFailures);
    let checker = checker.spawn_bfs().join();
    for (rule, _) in RULES {
        if let Some(path) = checker.discovery(rule) {
            panic!("\"{rule}\" is violated after {:?}", path.into_actions());
        }
    }
    checker.assert_properties();
}

const NONE: Faults = Faults {
    lags: 0,
    delays: 0,
    losses: 0,
    restarts: 0,
    pauses: 0,
    takeovers: 0,
    deaths: 0,
    joins: 0,
    failures: 0,
};

/// Returns a large group of two members that take turns with a proven edit.
fn pair(faults: Faults) -> Bounds {
    Bounds {
        pods: 2,
        budget: 1,
        stage: Stage::Proven,
        limit: 1,
        replicas: vec![2],
        waves: 2,
        faults,
    }
}

/// Returns a pair that begins with the canary. Its budget would let both members take the edit.
fn trial(faults: Faults) -> Bounds {
    Bounds {
        budget: 2,
        stage: Stage::Canary,
        ..pair(faults)
    }
}

/// Returns a pair that is small with two replicas, and large with four. The additional Pods are never created.
fn scaled(replicas: &[usize], faults: Faults) -> Bounds {
    Bounds {
        limit: 3,
        replicas: replicas.to_vec(),
        ..pair(faults)
    }
}

#[test]
fn four_members_follow_canary_within_budget() {
    let bounds = Bounds {
        pods: 4,
        replicas: vec![4],
        waves: 3,
        ..trial(NONE)
    };
    assert_holds(bounds, &[FULL_BUDGET, COMPLETE]);
}

#[test]
fn budget_holds_with_stale_watch_and_wave_timeout() {
    assert_holds(
        pair(Faults {
            lags: 1,
            pauses: 1,
            ..NONE
        }),
        &[STALE_WAVE, COMPLETE],
    );
}

#[test]
fn budget_holds_with_lost_and_late_writes() {
    assert_holds(
        pair(Faults {
            losses: 1,
            pauses: 1,
            ..NONE
        }),
        &[event!(LateWriteApplied), event!(LateWriteRefused), COMPLETE],
    );
}

#[test]
fn budget_holds_across_container_restart() {
    assert_holds(
        pair(Faults {
            restarts: 1,
            losses: 1,
            ..NONE
        }),
        &[event!(RestartedWithSlot), COMPLETE],
    );
}

#[test]
fn single_canary_with_two_planners() {
    assert_holds(
        trial(Faults {
            takeovers: 1,
            lags: 1,
            ..NONE
        }),
        &[TWO_PLANNERS, COMPLETE],
    );
}

#[test]
fn rollout_continues_after_planner_dies() {
    let bounds = Bounds {
        pods: 3,
        replicas: vec![3],
        ..trial(Faults { deaths: 1, ..NONE })
    };
    assert_holds(bounds, &[LOST_PLANNER]);
}

#[test]
fn joining_pod_stays_out_of_open_wave() {
    let bounds = Bounds {
        budget: 2,
        ..pair(Faults { joins: 1, ..NONE })
    };
    assert_holds(bounds, &[event!(JoinedDuringWave), FULL_BUDGET, COMPLETE]);
}

#[test]
fn failure_stops_open_wave_despite_stale_watch() {
    let bounds = Bounds {
        waves: 3,
        ..pair(Faults {
            failures: 1,
            lags: 1,
            ..NONE
        })
    };
    assert_holds(bounds, &[event!(FailedDuringWave), STALE_WAVE]);
}

#[test]
fn failure_stops_open_wave_despite_slow_request() {
    let bounds = Bounds {
        waves: 3,
        ..pair(Faults {
            failures: 1,
            delays: 1,
            ..NONE
        })
    };
    assert_holds(bounds, &[event!(FailedDuringWave)]);
}

#[test]
fn slot_in_row_counts_after_enlarging() {
    assert_holds(
        scaled(&[2, 4], Faults { lags: 1, ..NONE }),
        &[event!(EnlargedWithSlot)],
    );
}

#[test]
fn canary_survives_shrinking() {
    let bounds = Bounds {
        budget: 2,
        stage: Stage::Canary,
        ..scaled(&[4, 2], Faults { lags: 1, ..NONE })
    };
    assert_holds(bounds, &[event!(Shrunk)]);
}

#[test]
fn new_era_ignores_old_reports() {
    assert_holds(
        scaled(&[4, 2, 4], NONE),
        &[event!(Shrunk), event!(EnlargedWithOldReports)],
    );
}

#[test]
fn survey_is_discarded_if_late_write_closes_wave() {
    let faults = Faults {
        losses: 1,
        delays: 1,
        pauses: 1,
        ..NONE
    };
    assert_holds(pair(faults), &[event!(LateWriteApplied), COMPLETE]);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn slot_in_row_survives_container_restart() {
    let bounds = scaled(
        &[2, 4],
        Faults {
            restarts: 1,
            ..NONE
        },
    );
    assert_holds(
        bounds,
        &[event!(EnlargedWithSlot), event!(RestartedWithSlot)],
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn single_canary_across_two_eras() {
    let bounds = Bounds {
        budget: 2,
        stage: Stage::Canary,
        ..scaled(&[4, 2, 4], NONE)
    };
    assert_holds(bounds, &[event!(EnlargedWithOldReports)]);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn rollback_survives_container_restart() {
    let bounds = Bounds {
        waves: 3,
        ..pair(Faults {
            failures: 1,
            restarts: 1,
            ..NONE
        })
    };
    assert_holds(
        bounds,
        &[event!(FailedDuringWave), event!(RestartedWithSlot)],
    );
}
