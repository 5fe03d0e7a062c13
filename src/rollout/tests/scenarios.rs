//! Runs groups with real delays, one clock and a fast API server.

use std::time::Duration;

use super::SETTINGS;
use super::group::Edit::{Good, Huge, Initial, Other, Rejected, Unhealthy};
use super::group::{Action, Edit, Fault, Group, SETUP, Setup};
use crate::MaxUnavailable::{Count, Percent};
use crate::*;

const HOUR: u64 = 3600;

struct Scenario {
    group: Group,
    now: Duration,
    /// The number of writes that were sent, including those that conflicted or failed.
    writes: usize,
    /// The members that are frozen.
    silent: Vec<usize>,
    is_forbidden: bool,
}

impl Scenario {
    fn new(members: usize, edits: &'static [Edit]) -> Scenario {
        Scenario::with(Setup {
            members,
            edits,
            budget: Percent(25),
            ..SETUP
        })
    }

    fn with(setup: Setup) -> Scenario {
        let group = Group::cold(Setup {
            timed: true,
            ..setup
        });
        let mut scenario = Scenario {
            group,
            now: Duration::ZERO,
            writes: 0,
            silent: Vec::new(),
            is_forbidden: false,
        };
        scenario.run(HOUR);
        scenario.writes = 0;
        scenario.group.selections.clear();
        scenario
    }

    /// Applies the next edit, and runs for this many seconds.
    fn edit(&mut self, seconds: u64) {
        self.group.apply(Action::Edit);
        self.run(seconds);
    }

    fn fault(&mut self, fault: Fault, index: usize, seconds: u64) {
        self.group.apply(Action::Fault(fault, index));
        self.run(seconds);
    }

    /// Returns the time of the action. A program needs 2 s to start or to fail.
    fn time_of(&self, action: Action) -> Option<Duration> {
        let pod = |index: usize| {
            self.group.pods[index]
                .as_deref()
                .filter(|_| !self.silent.contains(&index))
        };
        match action {
            Action::Run(index) => pod(index).map(|pod| {
                let is_verifying = pod.local.health == Health::Healthy
                    && !pod.local.terminating
                    && pod.edit() < Some(Rejected);
                pod.changed_at
                    + if is_verifying {
                        SETTINGS.stability_window
                    } else {
                        Duration::from_secs(2)
                    }
            }),
            Action::Wait(_) => None,
            Action::WatchState(index) | Action::Serve(index) => pod(index).map(|_| self.now),
            _ => Some(self.now),
        }
    }

    fn run(&mut self, seconds: u64) {
        let end = self.now + Duration::from_secs(seconds);
        loop {
            assert_eq!(self.group.violation, None);
            let work = self.group.work().into_iter();
            let work: Vec<_> = work
                .filter_map(|action| Some((self.time_of(action)?, action)))
                .collect();
            let due: Vec<_> = work.iter().filter(|(time, _)| *time <= self.now).collect();
            for (_, action) in &due {
                self.perform(*action);
            }
            if !due.is_empty() {
                continue;
            }
            if self.now == end {
                return;
            }
            let pods = self.group.live();
            let timers: Vec<_> = pods
                .map(|(index, pod)| (index, pod.member.next_deadline(self.now)))
                .collect();
            let wakeups = timers
                .iter()
                .filter_map(|timer| timer.1)
                .chain(work.iter().map(|work| work.0));
            self.now = wakeups.fold(end, Duration::min);
            for (index, deadline) in timers {
                self.group.pod(index).now = self.now;
                if deadline == Some(self.now) {
                    self.group.step(index, Input::Tick);
                }
            }
        }
    }

    fn perform(&mut self, action: Action) {
        if let Action::Serve(index) = action
            && matches!(self.group.pod(index).request, Some(Request::Write(_)))
        {
            self.writes += 1;
            if self.is_forbidden {
                self.group.pod(index).request = None;
                return self.group.step(
                    index,
                    Input::Response(Err(RolloutError::new(ErrorKind::Rejected, "403 Forbidden"))),
                );
            }
        }
        self.group.apply(action);
    }

    fn observe(&mut self, observation: &RolloutWatchUpdate) {
        for index in 0..self.group.pods.len() {
            self.group.step(index, Input::Observed(observation.clone()));
        }
    }

    fn entry(&self) -> &Entry {
        self.group.state.newest().unwrap()
    }

    fn problems(&mut self, index: usize) -> Vec<Problem> {
        self.group.pod(index).member.problems()
    }

    fn waiting(&self) -> Option<Wait> {
        Summary::new(&self.group.state, &self.group.peers()).waiting
    }

    fn selectors(&self, edit: Edit) -> Vec<usize> {
        let selections = self.group.selections.iter();
        selections
            .filter(|selection| selection.1 == edit)
            .map(|selection| selection.0)
            .collect()
    }

    fn reasons(&self) -> Vec<&str> {
        self.group.events.iter().map(Event::reason).collect()
    }

    #[track_caller]
    fn assert_settled(&self, phase: Phase, edit: Edit) {
        assert_eq!((self.entry().phase(), self.waiting()), (phase, None));
        assert!(self.group.live().all(|(_, pod)| pod.edit() == Some(edit)));
        assert_eq!(self.group.verdict(), None);
        let state = &*self.group.state;
        assert_eq!(State::parse(Some(&state.to_json())).as_ref(), Ok(state));
        assert!(state.snapshots().keys().eq(self.group.snapshots.keys()));
    }
}

#[test]
fn good_edit_reaches_canary_first_and_leader_last() {
    let mut scenario = Scenario::new(10, &[Good]);
    scenario.group.update(8, |pod| pod.local.leader = true);
    scenario.edit(29);
    assert_eq!(scenario.selectors(Good), [9]);
    assert_eq!(
        scenario.waiting(),
        Some(Wait::Slots(vec!["web-009".into()]))
    );
    scenario.run(10);
    assert_eq!(scenario.selectors(Good), [9, 7, 6]);
    scenario.run(150);
    assert_eq!(scenario.selectors(Good), [9, 7, 6, 5, 4, 3, 2, 1, 0, 8]);
    scenario.assert_settled(Phase::Complete, Good);
    assert_eq!(scenario.reasons(), ["RolloutStarted", "RolloutComplete"]);
    let writes = scenario.writes;
    scenario.run(24 * HOUR);
    assert_eq!(scenario.writes, writes);
}

#[test]
fn bad_edit_stops_at_canary_until_retry() {
    for edits in [&[Rejected], &[Unhealthy], &[Edit::KillsContainer]] {
        let mut scenario = Scenario::new(10, edits);
        scenario.edit(3);
        assert_eq!(scenario.entry().failure.as_ref().unwrap().pod, "web-009");
        scenario.fault(Fault::ScaleUp, 0, HOUR);
        scenario.assert_settled(Phase::Failed, Initial);
        assert_eq!(scenario.selectors(edits[0]), [9]);
        assert_eq!(scenario.reasons(), ["RolloutStarted", "RolloutFailed"]);
        scenario.fault(Fault::Retry, 0, HOUR);
        scenario.assert_settled(Phase::Failed, Initial);
        assert_eq!(scenario.selectors(edits[0]), [9, 10]);
    }
}

#[test]
fn rollout_takes_two_writes_per_member() {
    for members in [1, 3, 10, 50, 200] {
        let mut scenario = Scenario::new(members, &[Good]);
        let before = scenario.group.version;
        scenario.edit(HOUR);
        scenario.assert_settled(Phase::Complete, Good);
        assert_eq!((scenario.group.version - before) as usize, 2 * members);
        assert_eq!(scenario.writes, 2 * members, "a write conflicted");
    }
}

#[test]
fn late_failure_rolls_back_verified_members() {
    let mut scenario = Scenario::new(10, &[Good]);
    scenario.edit(70);
    scenario.fault(Fault::Exit, 9, HOUR);
    assert_eq!(scenario.selectors(Good).len(), 5);
    scenario.assert_settled(Phase::Failed, Initial);
}

#[test]
fn retry_during_recovery_fails_target_again() {
    let mut scenario = Scenario::new(3, &[Unhealthy]);
    scenario.edit(3);
    scenario.fault(Fault::Retry, 0, HOUR);
    scenario.assert_settled(Phase::Failed, Initial);
}

#[test]
fn silent_holder_fails_target_and_keeps_slot() {
    let mut scenario = Scenario::new(3, &[Good]);
    scenario.edit(1);
    scenario.silent.push(2);
    scenario.run(300);
    // The observers restart their timers after a reconnect.
    scenario.observe(&RolloutWatchUpdate::Disconnected);
    scenario.run(HOUR);
    scenario.group.apply(Action::WatchState(0));
    scenario.run(329);
    assert_eq!(scenario.entry().phase(), Phase::Progressing);
    scenario.run(2);
    assert_eq!(scenario.entry().failure.as_ref().unwrap().pod, "web-002");
    assert_eq!(
        scenario.waiting(),
        Some(Wait::Slots(vec!["web-002".into()]))
    );
}

#[test]
fn unready_member_blocks_rollout_until_promote() {
    let mut scenario = Scenario::new(3, &[Good]);
    scenario.silent.push(0);
    scenario
        .group
        .update(0, |pod| pod.local.health = Health::Starting);
    scenario.edit(HOUR);
    assert_eq!(
        scenario.waiting(),
        Some(Wait::Unavailable(vec!["web-000".into()]))
    );
    assert!(scenario.selectors(Good).is_empty());
    scenario.fault(Fault::Promote, 0, 0);
    assert_eq!(scenario.selectors(Good), [1, 2]);
    scenario.run(60);
    assert_eq!(
        (scenario.entry().phase(), scenario.entry().promoted),
        (Phase::Complete, false)
    );
}

#[test]
fn vanished_member_counts_until_replaced_or_timeout() {
    for is_replaced in [true, false] {
        let mut scenario = Scenario::new(3, &[Good]);
        scenario.fault(Fault::Delete, 0, 10);
        scenario.edit(if is_replaced { 10 } else { 280 });
        assert!(scenario.selectors(Good).is_empty());
        assert_eq!(scenario.waiting(), Some(Wait::Replacement));
        if is_replaced {
            scenario.fault(Fault::ScaleUp, 0, SETTINGS.stability_window.as_secs());
        }
        scenario.run(15);
        assert_eq!(scenario.selectors(Good).len(), 1);
        assert!(!scenario.entry().awaits_replacement);
    }
}

#[test]
fn edit_waits_until_rolling_update_ends() {
    let mut scenario = Scenario::new(3, &[Good]);
    scenario.fault(Fault::Delete, 2, 1);
    scenario.edit(10);
    // The controller deletes the next Pod shortly after the replacement serves.
    for next in [1, 0] {
        scenario.fault(Fault::ScaleUp, 0, 5);
        scenario.fault(Fault::Delete, next, 60);
    }
    assert_eq!(scenario.selectors(Good), [0; 0]);
    scenario.fault(Fault::ScaleUp, 0, HOUR);
    scenario.assert_settled(Phase::Complete, Good);
}

#[test]
fn old_variant_keeps_its_stable_revision() {
    let mut scenario = Scenario::new(2, &[Good]);
    scenario.fault(Fault::NewVariant, 0, 60);
    scenario.edit(HOUR);
    assert_eq!(scenario.selectors(Good), [2]);
    scenario.fault(Fault::Crash, 0, 60);
    assert_eq!(scenario.group.pod(0).edit(), Some(Initial));
    scenario.fault(Fault::Delete, 0, 60);
    scenario.fault(Fault::Vanish, 1, HOUR);
    assert_eq!(scenario.group.state.entries.len(), 1);
    scenario.assert_settled(Phase::Complete, Good);
}

#[test]
fn whole_group_down_applies_edit_immediately() {
    let mut scenario = Scenario::new(10, &[Good]);
    scenario.fault(Fault::Outage, 0, 60);
    scenario.edit(1);
    assert_eq!(scenario.selectors(Good).len(), 10);
    scenario.run(60);
    scenario.assert_settled(Phase::Complete, Good);
}

#[test]
fn restarts_take_turns_and_time_out_in_waves() {
    let waiting = |scenario: &Scenario| {
        scenario
            .group
            .live()
            .filter(|(_, pod)| pod.local.wants_restart)
            .count()
    };
    let mut scenario = Scenario::new(3, &[]);
    scenario.fault(Fault::Secret, 0, 1);
    assert_eq!(waiting(&scenario), 2);
    assert!(scenario.group.pod(0).member.ignores_health());
    scenario.run(10);
    assert_eq!(waiting(&scenario), 0);
    assert!(!scenario.group.pod(0).member.ignores_health());
    scenario.is_forbidden = true;
    scenario.fault(Fault::Secret, 0, 299);
    for expected in [3, 2, 1, 0] {
        assert_eq!(waiting(&scenario), expected);
        scenario.run(30);
    }
    assert_eq!(scenario.reasons(), ["RolloutSlotTimeout"; 3]);
}

#[test]
fn new_pod_does_not_block_restarts() {
    let mut scenario = Scenario::new(3, &[]);
    scenario.silent.push(3);
    scenario.fault(Fault::ScaleUp, 0, 1);
    scenario.fault(Fault::Secret, 0, 10);
    assert!(
        scenario
            .group
            .live()
            .all(|(_, pod)| !pod.local.wants_restart)
    );
}

#[test]
fn unusable_state_holds_members_and_starts_latest() {
    let invalid = |error| RolloutWatchUpdate::Present {
        version: "x".into(),
        state: Err(error),
    };
    for (observation, problem) in [
        (
            RolloutWatchUpdate::Unusable(RolloutError::new(ErrorKind::Missing, "not found")),
            Problem::Request(RolloutError::new(ErrorKind::Missing, "not found")),
        ),
        (invalid(StateError::Edited), StateError::Edited.into()),
        (invalid(StateError::Newer(2)), StateError::Newer(2).into()),
    ] {
        let mut scenario = Scenario::new(3, &[Good]);
        scenario.observe(&observation);
        scenario.edit(HOUR);
        assert_eq!((scenario.writes, scenario.selectors(Good)), (0, vec![]));
        assert_eq!(scenario.problems(0), [problem]);
        let new = scenario.group.create("first", Percent(25));
        scenario.group.step(new, Input::Observed(observation));
        assert_eq!(scenario.selectors(Good), [new]);
    }
}

#[test]
fn reset_tries_failed_target_on_one_canary() {
    let mut scenario = Scenario::new(10, &[Unhealthy]);
    scenario.edit(HOUR);
    scenario
        .group
        .snapshots
        .insert(Other.snapshot().revision(), Other.snapshot());
    scenario.fault(Fault::Reset, 0, HOUR);
    assert_eq!(scenario.selectors(Unhealthy).len(), 2);
    scenario.assert_settled(Phase::Failed, Initial);
}

#[test]
fn revoked_permission_delays_report_but_not_rollback() {
    let mut scenario = Scenario::new(3, &[Unhealthy]);
    scenario.edit(1);
    scenario.is_forbidden = true;
    scenario.run(600);
    assert_eq!(scenario.group.selections, [(2, Unhealthy), (2, Initial)]);
    assert_eq!(
        scenario.problems(2),
        [Problem::Request(RolloutError::new(
            ErrorKind::Rejected,
            "403 Forbidden"
        ))]
    );
    assert!(scenario.writes < 60, "{} writes", scenario.writes);
    scenario.is_forbidden = false;
    scenario.run(HOUR);
    scenario.assert_settled(Phase::Failed, Initial);
    assert_eq!(scenario.problems(2), []);
}

#[test]
fn without_snapshot_new_pod_starts_latest_unless_failed() {
    for (edits, error) in [
        (&[Good, Rejected, Other], SnapshotError::Missing),
        (&[Huge, Rejected, Other], SnapshotError::TooLarge),
    ] {
        let mut scenario = Scenario::new(3, edits);
        scenario.edit(HOUR);
        scenario.assert_settled(Phase::Complete, edits[0]);
        scenario.group.snapshots.clear();
        scenario.edit(HOUR);
        scenario.fault(Fault::ScaleUp, 0, HOUR);
        assert_eq!(scenario.group.pod(3).edit(), None);
        assert_eq!(
            scenario.problems(3),
            [Problem::Snapshot(scenario.entry().stable, error)]
        );
        scenario.edit(HOUR);
        scenario.assert_settled(Phase::Complete, Other);
        assert_eq!(scenario.problems(3), []);
    }
}

#[test]
fn different_settings_warn_and_use_lowest_budget() {
    let mut scenario = Scenario::with(Setup {
        members: 4,
        budget: Count(3),
        edits: &[Good],
        ..SETUP
    });
    scenario.group.create("first", Count(1));
    scenario.run(60);
    assert!(matches!(scenario.problems(0)[..], [Problem::Settings(..)]));
    scenario.edit(45);
    assert_eq!(scenario.selectors(Good).len(), 2);
}

#[test]
fn oversized_group_holds_edits() {
    let mut scenario = Scenario::new(1, &[Good]);
    let mut peers = scenario.group.peers();
    let more = (0..MAX_MEMBERS).map(|n| Peer {
        id: PodId::of(&format!("x{n}")),
        ..peers[0].clone()
    });
    peers.extend(more.collect::<Vec<_>>());
    scenario.group.step(0, Input::Peers(peers));
    scenario.edit(HOUR);
    assert!(scenario.selectors(Good).is_empty());
    assert_eq!(scenario.problems(0), [Problem::TooManyMembers(201)]);
}

#[test]
fn deleted_config_map_proposes_nothing() {
    let mut scenario = Scenario::new(1, &[]);
    let local = Local {
        latest: None,
        ..scenario.group.pod(0).local.clone()
    };
    scenario.group.step(0, Input::Local(local));
    scenario.run(HOUR);
    assert_eq!((scenario.writes, scenario.group.selections.len()), (0, 0));
}

#[test]
fn offline_start_is_adopted() {
    let mut scenario = Scenario::new(2, &[Good]);
    scenario.edit(HOUR);
    scenario.group.apply(Action::Fault(Fault::Crash, 0));
    scenario.group.update(0, |pod| {
        pod.local.attempt = Some((Initial.snapshot(), Progress::Verifying));
    });
    scenario.run(1);
    assert_eq!(scenario.group.pod(0).edit(), Some(Initial));
    scenario.run(HOUR);
    scenario.assert_settled(Phase::Complete, Good);
}

#[test]
fn deleted_service_removes_no_rows() {
    let mut scenario = Scenario::new(2, &[]);
    scenario.silent.push(0);
    let peers = scenario.group.peers()[..1].to_vec();
    scenario.group.step(0, Input::Peers(peers));
    assert_eq!(scenario.group.pod(0).request.take(), Some(Request::Pods));
    scenario
        .group
        .step(0, Input::Response(Ok(Response::Pods([].into()))));
    assert_eq!(scenario.group.pod(0).request, None);
}
