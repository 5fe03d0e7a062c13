//! Tests one member against the [rules](crate#rules), with a module for each rule and a table for each sentence.
//!
//! This file has the situations with which most rows begin. The [fixture](super::fixture) defines each later step.

/// Checks rows of `"name": situation => expected;`, and reports every row for which `observe` returns something else.
///
/// rustfmt does not format the rows, so each can stay on one line.
macro_rules! table {
    ($observe:expr; $($name:literal: $situation:expr => $expected:expr;)+) => {
        check($observe, &[$(($name, &|| $situation, $expected)),+])
    };
}

mod alone;
mod limits;
mod rule_01_latest;
mod rule_02_replay;
mod rule_02_start;
mod rule_03_release;
mod rule_04_canary;
mod rule_05_slots;
mod rule_06_failure;
mod rule_07_retry;
mod rule_08_stable;
mod rule_09_secrets;
mod rule_10_revert;

use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use super::SETTINGS;
use super::fixture::Revision::{A, B, C};
use super::fixture::When::{After, Immediately, Never};
use super::fixture::{Fixture, ME, NEW, OLD, PEER, Revision, THIRD, When, new_pod};
use crate::Cause::{Exit, Health, Rejected, Reload};
use crate::{Slot, Stage, TemplateHash, TemplateId};

const WINDOW: Duration = SETTINGS.stability_window;
const TIMEOUT: Duration = SETTINGS.timeout;

/// How long an edit or a Secret waits for a rolling update to begin.
const DELAY: Duration = secs(5);

/// How long another member keeps its slot or its role as the canary, if its row does not change.
const EXPIRY: Duration = TIMEOUT.saturating_add(WINDOW);

/// How long a member that is down delays its writes, while one of its two peers is available. See rule 4.
const DOWN_DELAY: Duration = Duration::from_millis(2300);

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A name, a situation and the expected result.
type Case<'a, T> = (&'a str, &'a dyn Fn() -> Fixture, T);

#[track_caller]
fn check<T: Debug + PartialEq>(observe: impl Fn(Fixture) -> T, cases: &[Case<T>]) {
    let mut errors = Vec::new();
    for (name, situation, expected) in cases {
        match catch_unwind(AssertUnwindSafe(|| observe(situation()))) {
            Ok(actual) if actual == *expected => {}
            Ok(actual) => errors.push(format!("{name}: expected {expected:?}, got {actual:?}")),
            Err(_) => errors.push(format!("{name}: panicked")),
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

/// Observes when the member grants a revision.
fn takes(revision: Revision) -> impl Fn(Fixture) -> When {
    move |pod| pod.time_until(|it| it.revision() == revision)
}

/// Observes when the planned restart may begin.
fn may_restart(pod: Fixture) -> When {
    pod.time_until(|it| it.member().may_restart())
}

/// Observes when the member's row has no slot.
fn frees_slot(pod: Fixture) -> When {
    pod.time_until(|it| it.slot().is_none())
}

/// Observes when the target fails.
fn fails_target(pod: Fixture) -> When {
    pod.time_until(Fixture::has_failure)
}

/// Returns a member that has worked with the stable revision `A` for a window.
fn working() -> Fixture {
    new_pod().start().works().wait(WINDOW).verified()
}

/// Returns a member that has worked with `A`, and is now unhealthy and unready.
fn down() -> Fixture {
    working().fails(Health)
}

/// Returns a working member that has just become the canary for `B`.
fn canary() -> Fixture {
    working().edit(B).wait(DELAY)
}

/// Returns a member that was down, and has just become the canary for `B`.
fn down_canary() -> Fixture {
    down().unready(PEER).unready(THIRD).edit(B).wait(DELAY)
}

/// Returns a working member that has just got a slot for `B`, which has passed its canary on `PEER`.
fn follower() -> Fixture {
    working().proven(B).wait(DELAY)
}

/// Returns a Pod that a rolling update to the template `NEW` has created. Its container has not started.
fn updated_pod() -> Fixture {
    let hash = Some(TemplateHash::of(NEW));
    new_pod()
        .config(|it| it.template_hash = hash)
        .update_begins(NEW)
}

impl Fixture {
    /// The user makes an edit, which passes its canary on `PEER`.
    fn proven(self, edit: Revision) -> Self {
        self.edit(edit).stage(Stage::Proven).runs(PEER, edit)
    }

    /// Both peers have an edit.
    fn peers_run(self, edit: Revision) -> Self {
        self.runs(PEER, edit).runs(THIRD, edit)
    }

    fn peers_are_down(self) -> Self {
        self.unready(PEER).unready(THIRD)
    }

    /// Another Pod has the template `NEW`.
    fn has_new_template(self, pod: &str) -> Self {
        self.row(pod, |it| {
            it.template = Some(TemplateId::of(NEW));
            it.template_hash = Some(TemplateHash::of(NEW));
        })
    }

    /// The workload wants this many Pods. A quarter of them can hold a slot.
    fn replicas(self, replicas: usize) -> Self {
        self.workload(|it| it.replicas = replicas)
    }

    /// The user runs `kubesup rollout promote`.
    fn promote(self) -> Self {
        self.state(|it| it.promote().unwrap())
    }
}
