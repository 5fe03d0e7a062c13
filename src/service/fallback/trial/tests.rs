use std::collections::BTreeMap;

use super::*;

const S: Duration = Duration::from_secs(1);

/// Returns inputs whose revision ID is derived from `name`.
fn given(name: &str) -> Given {
    let none = (BTreeMap::new(), BTreeMap::new());
    let inputs = Inputs::new(Vec::new(), none.0, none.1, BTreeMap::new(), name.to_owned());
    Given {
        known: Known {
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
    trial: Trial,
    now: Duration,
    log: Vec<String>,
}

impl Program {
    /// Runs a script of `edit b`, `start b`, `5s`, `sick 5s`, `taken b` (successful reload), `refused b` (failed
    /// reload), `ends b` (exit), `ends b reload` (exit during a reload) and `ends b last` (exit with one failure left
    /// in the budget).
    fn does(mut self, script: &str) -> Program {
        for line in script.split(", ") {
            let words: Vec<&str> = line.split(' ').collect();
            match words[..] {
                ["edit", name] => self.trial.sees(given(name).id()),
                ["start", name] => {
                    self.trial.starts(given(name), self.now);
                    self.trial.is_there(self.now);
                }
                ["taken" | "refused", name] => {
                    self.trial.tells(given(name).id(), self.now + 60 * S);
                    self.trial.has_told(self.now);
                    if words[0] == "taken" {
                        self.trial.has(&given(name));
                    }
                }
                ["ends", name, ref how @ ..] => {
                    let asked = if how == ["reload"] {
                        Asked::Reconfigure
                    } else {
                        Asked::Run
                    };
                    let budget = if how == ["last"] {
                        Budget::LastChance
                    } else {
                        Budget::More
                    };
                    let id = given(name).id().clone();
                    let next = if self.trial.ends(&id, asked, budget, self.now) {
                        let back = self.trial.back().expect("rollback");
                        let to = ["a", "b", "c"]
                            .into_iter()
                            .find(|name| given(name).is(back.to.id()));
                        let again = match back.again {
                            Again::WhenUp => "",
                            Again::Never => " for good",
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
        while let Some(due) = self.trial.next_deadline().filter(|due| *due <= until) {
            assert!(due >= self.now, "deadline is in the past");
            self.now = due;
            self.tick(health);
        }
        self.now = until;
        self.tick(health);
    }

    fn tick(&mut self, health: Health) {
        if self.trial.passes(self.now, health) {
            self.log.push(format!("newest at {:?}", self.now));
        }
    }
}

#[test]
fn selects_revision_for_restart_after_failure() {
    for (what, script, then) in [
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
        let program = Program::default().does(script);
        assert_eq!(program.log, then, "{what}: {script}");
    }
}

#[test]
fn reset_retries_latest_revision() {
    let script = "edit a, start a, 60s, edit b, start b, ends b, start b, ends b, start a, 5s";
    let mut program = Program::default().does(script);
    assert!(program.trial.back().is_some());
    program.trial.forgive();
    assert!(program.trial.back().is_none());
    let program = program.does("start b, ends b");
    assert_eq!(program.log, ["same", "a for good", "same"]);
}

#[test]
fn restored_failures_roll_back_next_container() {
    for (on_trial, newest, then) in [
        (None, "b", None),
        (Some((0, None)), "b", Some(Again::WhenUp)),
        (Some((1, None)), "b", Some(Again::Never)),
        (Some((1, None)), "c", None),
        // The container exited during a rollback, which does not count against the latest revision.
        (Some((0, Some(0))), "b", Some(Again::WhenUp)),
        (Some((1, Some(0))), "b", Some(Again::WhenUp)),
        (Some((2, Some(0))), "b", Some(Again::Never)),
        (Some((2, Some(1))), "b", None),
    ] {
        let mut trial = Trial::default();
        let suspect = on_trial.map(|(ends, before)| Suspect {
            revision: given("b").id().clone(),
            ends,
            before,
        });
        trial.remembers(given("a"), None, suspect);
        trial.sees(given(newest).id());
        let again = trial.back().map(|back| back.again);
        assert_eq!(again, then, "{newest}");
        trial.starts(given("c"), Duration::ZERO);
        assert!(trial.ends(given("c").id(), Asked::Run, Budget::LastChance, S));
        assert!(trial.back().expect("rollback").to.is(given("a").id()));
    }
}

#[test]
fn unverified_revision_is_reported_if_rollback_target_exists() {
    let on_trial = |script: &str| {
        let program = Program::default().does(script);
        let name = |suspect: Suspect| {
            let is_it = |name: &&str| given(name).is(&suspect.revision);
            let name = ["a", "b"].into_iter().find(is_it);
            (name.expect("known revision"), suspect.ends)
        };
        [program.trial.refused(), program.trial.unproved()].map(|found| found.map(name))
    };
    assert_eq!(on_trial("edit a, start a, 5s"), [None, None]);
    let edit = "edit a, start a, 60s, edit b";
    assert_eq!(
        on_trial(&format!("{edit}, refused b")),
        [Some(("b", 0)), None]
    );
    assert_eq!(on_trial(&format!("{edit}, taken b")), [None, None]);
    assert_eq!(
        on_trial(&format!("{edit}, start b")),
        [None, Some(("b", 0))]
    );
    assert_eq!(on_trial(&format!("{edit}, start b, 40s")), [None, None]);
    let failed = format!("{edit}, start b, ends b, start b");
    assert_eq!(on_trial(&failed), [None, Some(("b", 1))]);
    assert_eq!(
        on_trial(&format!("{failed}, ends b, start a, 60s")),
        [Some(("b", 2)), None]
    );
}

#[test]
fn rejection_at_startup_rolls_back_until_program_is_up() {
    let mut trial = Trial::default();
    assert!(
        !trial.is_refused_at_the_start(given("b").id()),
        "no applied revision"
    );
    trial.remembers(given("a"), None, None);
    trial.sees(given("b").id());
    assert!(
        !trial.is_refused_at_the_start(given("a").id()),
        "same revision"
    );
    assert!(trial.is_refused_at_the_start(given("b").id()));
    assert!(trial.back().expect("a").to.is(given("a").id()));
    assert!(!trial.is_refused_at_the_start(given("b").id()), "once");
    assert!(!trial.gives_up_before_the_start(given("b").id()));
    assert!(
        trial.gives_up_before_the_start(given("a").id()),
        "both revisions are rejected"
    );
    assert!(trial.back().is_none());
    assert!(trial.is_refused_at_the_start(given("b").id()));
    let suspect = trial.refused().expect("b");
    assert_eq!((suspect.ends, suspect.before), (0, Some(0)));
    trial.starts(given("a"), S);
    trial.is_there(S);
    assert!(trial.passes(3 * S, Health::Ok), "latest revision is retried");
    assert!(trial.refused().is_none());
}

#[test]
fn deadline_fires_at_end_of_stability_window() {
    let program = Program::default().does("edit a, start a, 60s, edit b, start b, 5s");
    assert!(program.trial.unproved().is_some());
    let due = program.trial.next_deadline();
    assert_eq!(due, Some(60 * S + PROVED), "an idle service also needs the timer");
    let program = program.does("30s");
    assert_eq!(
        (program.trial.unproved(), program.trial.next_deadline()),
        (None, None)
    );
}
