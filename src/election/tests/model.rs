//! Model-checks the election over every order of messages and faults within the bounds.

use stateright::{Checker, CheckerBuilder, HasDiscoveries, Model, Property};

use super::Flaw;
use super::cluster::{Action, Bounds, Faults, SimCluster, times};

struct ElectionModel {
    bounds: Bounds,
}

impl Model for ElectionModel {
    type State = SimCluster;
    type Action = Action;

    fn init_states(&self) -> Vec<SimCluster> {
        vec![SimCluster::new(self.bounds)]
    }

    fn actions(&self, state: &SimCluster, actions: &mut Vec<Action>) {
        if state.violation.is_none() {
            state.actions(actions);
        }
    }

    fn next_state(&self, last: &SimCluster, action: Action) -> Option<SimCluster> {
        let mut next = last.clone();
        next.apply(action);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("one leader", |_: &ElectionModel, cluster: &SimCluster| {
                cluster.violation.is_none()
            }),
            Property::always(
                "a leader in time",
                |model: &ElectionModel, cluster: &SimCluster| {
                    let ticks_since_fault = cluster.time - cluster.last_disturbance;
                    ticks_since_fault <= model.bounds.election_deadline()
                        || cluster.has_working_leader()
                        || cluster.is_empty()
                },
            ),
            Property::sometimes(
                "leadership changes",
                |_: &ElectionModel, cluster: &SimCluster| cluster.leader_changed,
            ),
        ]
    }
}

/// Returns bounds with a renew deadline of three ticks, and one tick each for the demotion and the margin. The margin
/// covers a pause or a clock drift of one tick.
fn bounds(faults: Faults) -> Bounds {
    Bounds {
        candidates: 2,
        times: times(6, 3, 1, 2, 1),
        delay: 1,
        hooks: false,
        faults,
        flaw: None,
    }
}

/// Returns the tightest safe timing. With a shorter lease or a later deadline, a pause of one tick breaks safety.
fn tight(faults: Faults) -> Bounds {
    Bounds {
        times: times(5, 3, 1, 2, 1),
        ..bounds(faults)
    }
}

const NONE: Faults = Faults {
    crashes: 0,
    pauses: 0,
    drifts: 0,
    losses: 0,
    duplicates: 0,
    gaps: 0,
    edits: 0,
    deletions: 0,
    leaves: 0,
    conflicts: 0,
    restores: 0,
    misses: 0,
    stalls: 0,
    lags: 0,
    stuck_promotions: 0,
    hangs: 0,
    planned_stops: 0,
};

fn checker(bounds: Bounds) -> CheckerBuilder<ElectionModel> {
    // Use one thread while other tests occupy the CPUs, because more threads would only contend for locks.
    let is_soak = std::env::var_os("TEST_SOAK").is_some();
    let cpus = std::thread::available_parallelism().ok();
    let threads = cpus.filter(|_| is_soak).map_or(1, std::num::NonZero::get);
    let checker = ElectionModel { bounds }.checker().threads(threads);
    checker.finish_when(HasDiscoveries::AnyFailures)
}

/// Asserts that no order of events violates a property, and that leadership changes in some order.
fn assert_holds(bounds: Bounds) {
    explore(bounds).assert_any_discovery("leadership changes");
}

fn explore(bounds: Bounds) -> impl Checker<ElectionModel> {
    let checker = check_properties(bounds);
    // Guard against a trivially small state space.
    assert!(checker.unique_state_count() > 5_000);
    checker
}

fn check_properties(bounds: Bounds) -> impl Checker<ElectionModel> {
    // Search depth first, because a breadth-first frontier for three members does not fit in memory.
    let checker = checker(bounds).spawn_dfs().join();

    for rule in ["one leader", "a leader in time"] {
        if let Some(path) = checker.discovery(rule) {
            let cluster = path.last_state().clone();
            panic!(
                "{rule}: {:?} after {:?}",
                cluster.violation,
                path.into_actions()
            );
        }
    }
    assert!(checker.is_done());
    checker
}

/// Asserts that some order of events violates `rule`.
fn assert_caught(rule: &'static str, bounds: Bounds) {
    checker(bounds)
        .spawn_bfs()
        .join()
        .assert_any_discovery(rule);
}

#[test]
#[ignore = "needs seconds of CPU time: run make soak"]
fn soak_single_leader_with_delays_and_watch_gap() {
    explore(bounds(Faults { gaps: 1, ..NONE }));
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn single_leader_with_crash_and_restart() {
    assert_holds(bounds(Faults { crashes: 1, ..NONE }));
}

#[test]
#[ignore = "needs seconds of CPU time: run make soak"]
fn soak_single_leader_with_process_pause() {
    assert_holds(tight(Faults { pauses: 1, ..NONE }));
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn single_leader_with_clock_drift() {
    assert_holds(tight(Faults { drifts: 1, ..NONE }));
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn single_leader_with_lost_message() {
    assert_holds(bounds(Faults { losses: 1, ..NONE }));
}

#[test]
#[ignore = "needs seconds of CPU time: run make soak"]
fn soak_single_leader_with_duplicate_request() {
    assert_holds(bounds(Faults {
        duplicates: 1,
        ..NONE
    }));
}

#[test]
#[ignore = "needs seconds of CPU time: run make soak"]
fn soak_single_leader_with_cleared_or_deleted_lease() {
    assert_holds(bounds(Faults { edits: 1, ..NONE }));
    assert_holds(bounds(Faults {
        deletions: 1,
        ..NONE
    }));
}

#[test]
#[ignore = "needs seconds of CPU time: run make soak"]
fn soak_single_leader_with_leader_shutdown() {
    assert_holds(bounds(Faults { leaves: 1, ..NONE }));
    assert_holds(Bounds {
        hooks: true,
        ..bounds(Faults { leaves: 1, ..NONE })
    });
}

/// Returns bounds with a single candidate, which must recover from a spurious conflict by itself.
fn single_candidate(faults: Faults) -> Bounds {
    Bounds {
        candidates: 1,
        ..bounds(faults)
    }
}

const ONE_CONFLICT: Faults = Faults {
    conflicts: 1,
    ..NONE
};

#[test]
#[ignore = "needs seconds of CPU time: run make soak"]
fn soak_elects_leader_after_spurious_conflict() {
    check_properties(single_candidate(ONE_CONFLICT));
    assert_holds(bounds(ONE_CONFLICT));
}

const RESTORE: Faults = Faults {
    restores: 1,
    ..NONE
};

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn elects_leader_after_undetected_etcd_restore() {
    check_properties(single_candidate(RESTORE));
    explore(bounds(RESTORE));
}

const MISS: Faults = Faults {
    losses: 1,
    misses: 1,
    ..NONE
};

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn single_leader_when_kill_misses_process() {
    assert_holds(bounds(MISS));
}

const STALL: Faults = Faults { stalls: 1, ..NONE };

#[test]
#[ignore = "needs seconds of CPU time: run make test"]
fn single_leader_with_stalled_log_reader() {
    explore(bounds(STALL));
}

const LAG: Faults = Faults { lags: 1, ..NONE };

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn elects_leader_when_deadline_expires_before_sleep() {
    check_properties(single_candidate(LAG));
    check_properties(single_bidder(LAG));
    explore(bounds(LAG));
}

/// Returns bounds with a single bidding candidate, which only its timer can wake.
fn single_bidder(faults: Faults) -> Bounds {
    Bounds {
        hooks: true,
        ..single_candidate(faults)
    }
}

const STUCK_PROMOTION: Faults = Faults {
    stuck_promotions: 1,
    ..NONE
};

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn single_leader_with_stuck_promotion() {
    explore(bounds(STUCK_PROMOTION));
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn single_leader_with_three_candidates() {
    explore(Bounds {
        candidates: 3,
        ..bounds(NONE)
    });
}

const HANG: Faults = Faults { hangs: 1, ..NONE };

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn unhealthy_follower_with_data_replaces_hung_leader() {
    assert_holds(Bounds {
        hooks: true,
        ..bounds(HANG)
    });
    // Without a suitability hook, no unhealthy follower can show that it has data.
    assert_caught("a leader in time", bounds(HANG));
}

/// One lost message is enough for the leader to miss its renew deadline.
const LOSS_DURING_STOP: Faults = Faults {
    planned_stops: 1,
    losses: 1,
    ..NONE
};

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn single_leader_if_renewals_fail_during_planned_stop() {
    assert_holds(bounds(LOSS_DURING_STOP));
}

/// Defines a soak test for each row of candidate count and faults. Each test takes minutes and reports its result
/// separately.
macro_rules! soak_tests {
    ($($name:ident: $candidates:literal, $($fault:ident: $times:literal),+;)+) => {$(
        #[test]
        #[ignore = "needs minutes of CPU time: run make soak"]
        fn $name() {
            let faults = Faults { $($fault: $times,)+ ..NONE };
            assert_holds(Bounds { candidates: $candidates, ..bounds(faults) });
        }
    )+};
}

soak_tests! {
    soak_single_leader_after_pause_and_loss: 2, pauses: 1, losses: 1;
    soak_single_leader_after_pause_and_drift: 2, pauses: 1, drifts: 1;
    soak_single_leader_after_crash_and_loss: 2, crashes: 1, losses: 1;
    soak_single_leader_after_crash_and_leave: 2, crashes: 1, leaves: 1;
    soak_single_leader_after_edit_and_loss: 2, edits: 1, losses: 1;
    soak_single_leader_after_two_crashes: 2, crashes: 2;
    soak_single_leader_after_conflict_and_loss: 2, conflicts: 1, losses: 1;
    soak_single_leader_after_restore_and_gap: 2, restores: 1, gaps: 1;
    soak_single_leader_after_pause_and_missed_kill: 2, pauses: 1, misses: 1, losses: 1;
    soak_single_leader_after_gap_and_loss: 2, gaps: 1, losses: 1;
    soak_single_leader_after_lag_and_loss: 2, lags: 1, losses: 1;
    soak_single_leader_after_stuck_promotion_and_crash: 2, stuck_promotions: 1, crashes: 1;
    soak_single_leader_of_three_after_leave: 3, leaves: 1;
    soak_single_leader_of_three_after_crash: 3, crashes: 1;
    soak_single_leader_of_three_after_loss: 3, losses: 1;
}

// Each of the following tests removes a safety or liveness mechanism, to show that the model checker detects the
// violation.

const LOSS_AND_PAUSE: Faults = Faults {
    losses: 1,
    pauses: 1,
    ..NONE
};

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn pause_without_margin_causes_two_leaders() {
    assert_caught(
        "one leader",
        Bounds {
            times: times(4, 3, 1, 2, 1),
            ..bounds(LOSS_AND_PAUSE)
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test"]
fn demotion_without_kill_causes_two_leaders() {
    assert_caught(
        "one leader",
        Bounds {
            times: times(6, 3, 1, 2, 100),
            ..bounds(Faults { losses: 1, ..NONE })
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test"]
fn deadline_from_response_causes_two_leaders() {
    assert_caught(
        "one leader",
        Bounds {
            flaw: Some(Flaw::CountsFromResponse),
            ..tight(Faults { pauses: 1, ..NONE })
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test"]
fn acquiring_cleared_lease_causes_two_leaders() {
    assert_caught(
        "one leader",
        Bounds {
            flaw: Some(Flaw::AcquiresClearedLease),
            ..bounds(Faults { edits: 1, ..NONE })
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test"]
fn reused_term_has_two_leaders() {
    assert_caught(
        "one leader",
        Bounds {
            flaw: Some(Flaw::ReusesTerm),
            ..bounds(Faults { crashes: 1, ..NONE })
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test"]
fn unconditional_writes_cause_two_leaders() {
    assert_caught(
        "one leader",
        Bounds {
            flaw: Some(Flaw::WritesWithoutComparing),
            ..bounds(NONE)
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test"]
fn missing_read_after_conflict_blocks_election() {
    let flawed = |faults| Bounds {
        flaw: Some(Flaw::NeverReads),
        ..single_candidate(faults)
    };
    assert_caught("a leader in time", flawed(ONE_CONFLICT));
    assert_caught("a leader in time", flawed(RESTORE));
}

#[test]
#[ignore = "needs seconds of CPU time: run make test"]
fn rejecting_lower_versions_blocks_election_after_restore() {
    assert_caught(
        "a leader in time",
        Bounds {
            flaw: Some(Flaw::AcceptsOnlyNewerVersions),
            ..single_candidate(RESTORE)
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test"]
fn unrepeated_kill_causes_two_leaders() {
    assert_caught(
        "one leader",
        Bounds {
            flaw: Some(Flaw::KillsOnce),
            ..bounds(MISS)
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test"]
fn blocking_log_write_causes_two_leaders() {
    assert_caught(
        "one leader",
        Bounds {
            flaw: Some(Flaw::BlocksInWrites),
            ..bounds(STALL)
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test"]
fn dropping_expired_deadline_blocks_election() {
    assert_caught(
        "a leader in time",
        Bounds {
            flaw: Some(Flaw::DropsExpiredDeadlines),
            ..single_bidder(LAG)
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn ignoring_stuck_promotion_leaves_no_leader() {
    assert_caught(
        "a leader in time",
        Bounds {
            flaw: Some(Flaw::IgnoresStuckPromotion),
            ..bounds(STUCK_PROMOTION)
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn accepting_stale_list_loses_leadership() {
    assert_caught(
        "a leader in time",
        Bounds {
            flaw: Some(Flaw::AcceptsStaleList),
            ..bounds(Faults { gaps: 1, ..NONE })
        },
    );
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn awaiting_stop_after_deadline_causes_two_leaders() {
    assert_caught(
        "one leader",
        Bounds {
            flaw: Some(Flaw::AwaitsStopAfterDeadline),
            ..bounds(LOSS_DURING_STOP)
        },
    );
}
