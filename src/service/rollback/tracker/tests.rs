use std::collections::BTreeMap;

use super::*;

const S: Duration = Duration::from_secs(1);

/// Returns inputs whose revision ID is derived from `name`.
fn given(name: &str) -> RevisionInputs {
    let none = (BTreeMap::new(), BTreeMap::new());
    let inputs = Inputs::new(Vec::new(), none.0, none.1, BTreeMap::new(), name.to_owned());
    RevisionInputs {
        info: RevisionInfo {
            id: inputs.revision.clone(),
            since: 0,
            objects: Arc::default(),
        },
        inputs: Arc::new(inputs),
    }
}

/// A simulated program.
#[derive(Default)]
struct Program {
    tracker: RollbackTracker,
    now: Duration,
    log: Vec<String>,
}

impl Program {
    /// Runs a script of `edit b`, `start b`, `5s`, `sick 5s`, `taken b` (successful reload), `refused b` (failed
    /// reload), `ends b` (exit), `ends b reload` (exit during a reload) and `ends b last` (exit with one failure left
    /// in the budget).
    fn run_script(mut self, script: &str) -> Program {
        for line in script.split(", ") {
            let words: Vec<&str> = line.split(' ').collect();
            match words[..] {
                ["edit", name] => self.tracker.observe_latest(given(name).id()),
                ["start", name] => {
                    self.tracker.on_start(given(name), self.now);
                    self.tracker.on_spawn(self.now);
                }
                ["taken" | "refused", name] => {
                    self.tracker
                        .on_reload_start(given(name).id(), self.now + 60 * S);
                    self.tracker.on_reload_end(self.now);
                    if words[0] == "taken" {
                        self.tracker.on_applied(&given(name));
                    }
                }
                ["ends", name, ref how @ ..] => {
                    let pending_action = if how == ["reload"] {
                        PendingAction::Reconfigure
                    } else {
                        PendingAction::Run
                    };
                    let budget = if how == ["last"] {
                        Budget::LastChance
                    } else {
                        Budget::More
                    };
                    let id = given(name).id().clone();
                    let next = if self.tracker.ends(&id, pending_action, budget, self.now) {
                        let back = self.tracker.rollback().expect("rollback");
                        let to = ["a", "b", "c"]
                            .into_iter()
                            .find(|name| given(name).is(back.to.id()));
                        let again = match back.retry {
                            RetryPolicy::WhenUp => "",
                            RetryPolicy::Never => " for good",
                        };
                        format!("{}{again}", to.expect("known revision"))
                    } else {
                        "same".to_owned()
                    };
                    self.log.push(next);
                }
                ["sick", time] => self.pass(time, Health::Critical),
                [time] => self.pass(time, Health::Ok),
                _ => panic!("{line}"),
            }
        }
        self
    }

    fn pass(&mut self, time: &str, health: Health) {
        let seconds: u32 = time.trim_end_matches('s').parse().expect("duration");
        let until = self.now + seconds * S;
        while let Some(due) = self.tracker.next_deadline().filter(|due| *due <= until) {
            assert!(due >= self.now, "deadline is in the past");
            self.now = due;
            self.tick(health);
        }
        self.now = until;
        self.tick(health);
    }

    fn tick(&mut self, health: Health) {
        if self.tracker.tick(self.now, health) {
            self.log.push(format!("newest at {:?}", self.now));
        }
    }
}

#[test]
fn selects_revision_for_restart_after_failure() {
    for (description, script, then) in [
        (
            "first revision never comes up",
            "edit a, start a, ends a, start a, ends a",
            &["same", "same"][..],
        ),
        (
            "no newer revision",
            "edit a, start a, 60s, ends a, start a, ends a, start a, ends a",
            &["same", "same", "same"],
        ),
        (
            "exit after a failed reload rolls back, then retries once the program is up",
            "edit a, start a, 60s, edit b, refused b, ends b reload, start a, 5s",
            &["a", "newest at 61s"],
        ),
        (
            "exit after a failed reload right after the start",
            "edit a, start a, edit b, refused b, ends b reload",
            &["a"],
        ),
        (
            "a reload that kills the program each time",
            "edit a, start a, 60s, edit b, refused b, ends b reload, start a, 2s, refused b, ends b reload, start a, 90s",
            &["a", "newest at 61s", "a for good"],
        ),
        (
            "exits long after a failed reload do not count",
            "edit a, start a, 60s, edit b, refused b, 40s, ends b reload, start a, 2s, refused b, 40s, ends b reload",
            &["a", "newest at 101s", "a"],
        ),
        (
            "exit during a reload for a peer change",
            "edit a, start a, 60s, edit b, taken b, 600s, ends b reload",
            &["same"],
        ),
        (
            "rollback target fails too",
            "edit a, start a, 60s, edit b, start b, ends b, start b, ends b, start a, ends a, start a, ends a, start b, 60s",
            &["same", "a for good", "same", "same"],
        ),
        (
            "revision reloads successfully but fails at startup",
            "edit a, start a, 60s, edit b, taken b, 600s, ends b, start b, ends b, start b, ends b, start a, 60s",
            &["same", "same", "a for good"],
        ),
        (
            "a restart that fails twice",
            "edit a, start a, 60s, edit b, start b, ends b, start b, ends b, start a, 90s, ends a, start a",
            &["same", "a for good", "same"],
        ),
        (
            "restart fails once, with unrelated exits later",
            "edit a, start a, 60s, edit b, start b, ends b, start b, 40s, ends b, start b, ends b, start b, ends b",
            &["same", "same", "same", "same"],
        ),
        (
            "no budget for a second attempt",
            "edit a, start a, 60s, edit b, start b, ends b last",
            &["a for good"],
        ),
        (
            "failed revision is retried after a revert and a new edit",
            "edit a, start a, 60s, edit b, start b, ends b, start b, ends b, start a, 5s, edit a, edit b, start b, ends b, start b, ends b",
            &["same", "a for good", "same", "a for good"],
        ),
        (
            "rolls back to the applied revision, then to the last known good",
            "edit a, start a, 60s, edit b, start b, 5s, edit c, start c, ends c, start c, ends c, start b, ends b, start b, ends b, start a, 60s",
            &["same", "b for good", "same", "a for good"],
        ),
        (
            "retry is delayed while the program is unhealthy",
            "edit a, start a, 60s, edit b, refused b, ends b reload, start a, sick 40s",
            &["a", "newest at 90s"],
        ),
    ] {
        let program = Program::default().run_script(script);
        assert_eq!(program.log, then, "{description}: {script}");
    }
}

#[test]
fn reset_retries_latest_revision() {
    let script = "edit a, start a, 60s, edit b, start b, ends b, start b, ends b, start a, 5s";
    let mut program = Program::default().run_script(script);
    assert!(program.tracker.rollback().is_some());
    program.tracker.reset();
    assert!(program.tracker.rollback().is_none());
    let program = program.run_script("start b, ends b");
    assert_eq!(program.log, ["same", "a for good", "same"]);
}

#[test]
fn restored_failures_roll_back_next_container() {
    for (unverified, newest, then) in [
        (None, "b", None),
        (Some((0, None)), "b", Some(RetryPolicy::WhenUp)),
        (Some((1, None)), "b", Some(RetryPolicy::Never)),
        (Some((1, None)), "c", None),
        // The container exited during a rollback, which does not count against the latest revision.
        (Some((0, Some(0))), "b", Some(RetryPolicy::WhenUp)),
        (Some((1, Some(0))), "b", Some(RetryPolicy::WhenUp)),
        (Some((2, Some(0))), "b", Some(RetryPolicy::Never)),
        (Some((2, Some(1))), "b", None),
    ] {
        let mut tracker = RollbackTracker::default();
        let failures = unverified.map(|(ends, before)| RevisionFailures {
            revision: given("b").id().clone(),
            exits: ends,
            rollback_exits: before,
        });
        tracker.restore(given("a"), None, failures);
        tracker.observe_latest(given(newest).id());
        let again = tracker.rollback().map(|back| back.retry);
        assert_eq!(again, then, "{newest}");
        tracker.on_start(given("c"), Duration::ZERO);
        assert!(tracker.ends(given("c").id(), PendingAction::Run, Budget::LastChance, S));
        assert!(tracker.rollback().expect("rollback").to.is(given("a").id()));
    }
}

#[test]
fn unverified_revision_is_reported_if_rollback_target_exists() {
    let unverified = |script: &str| {
        let program = Program::default().run_script(script);
        let name = |failures: RevisionFailures| {
            let is_it = |name: &&str| given(name).is(&failures.revision);
            let name = ["a", "b"].into_iter().find(is_it);
            (name.expect("known revision"), failures.exits)
        };
        [program.tracker.rejected(), program.tracker.unverified()].map(|found| found.map(name))
    };
    assert_eq!(unverified("edit a, start a, 5s"), [None, None]);
    let edit = "edit a, start a, 60s, edit b";
    assert_eq!(
        unverified(&format!("{edit}, refused b")),
        [Some(("b", 0)), None]
    );
    assert_eq!(unverified(&format!("{edit}, taken b")), [None, None]);
    assert_eq!(
        unverified(&format!("{edit}, start b")),
        [None, Some(("b", 0))]
    );
    assert_eq!(unverified(&format!("{edit}, start b, 40s")), [None, None]);
    let failed = format!("{edit}, start b, ends b, start b");
    assert_eq!(unverified(&failed), [None, Some(("b", 1))]);
    assert_eq!(
        unverified(&format!("{failed}, ends b, start a, 60s")),
        [Some(("b", 2)), None]
    );
}

#[test]
fn rejection_at_startup_rolls_back_until_program_is_up() {
    let mut tracker = RollbackTracker::default();
    assert!(
        !tracker.roll_back_at_startup(given("b").id()),
        "no applied revision"
    );
    tracker.restore(given("a"), None, None);
    tracker.observe_latest(given("b").id());
    assert!(
        !tracker.roll_back_at_startup(given("a").id()),
        "same revision"
    );
    assert!(tracker.roll_back_at_startup(given("b").id()));
    assert!(tracker.rollback().expect("a").to.is(given("a").id()));
    assert!(!tracker.roll_back_at_startup(given("b").id()), "once");
    assert!(!tracker.cancel_startup_rollback(given("b").id()));
    assert!(
        tracker.cancel_startup_rollback(given("a").id()),
        "both revisions are rejected"
    );
    assert!(tracker.rollback().is_none());
    assert!(tracker.roll_back_at_startup(given("b").id()));
    let failures = tracker.rejected().expect("b");
    assert_eq!((failures.exits, failures.rollback_exits), (0, Some(0)));
    tracker.on_start(given("a"), S);
    tracker.on_spawn(S);
    assert!(
        tracker.tick(3 * S, Health::Ok),
        "latest revision is retried"
    );
    assert!(tracker.rejected().is_none());
}

#[test]
fn deadline_fires_at_end_of_stability_window() {
    let program = Program::default().run_script("edit a, start a, 60s, edit b, start b, 5s");
    assert!(program.tracker.unverified().is_some());
    let due = program.tracker.next_deadline();
    assert_eq!(
        due,
        Some(60 * S + STABILITY_WINDOW),
        "an idle service also needs the timer"
    );
    let program = program.run_script("30s");
    assert_eq!(
        (
            program.tracker.unverified(),
            program.tracker.next_deadline()
        ),
        (None, None)
    );
}
