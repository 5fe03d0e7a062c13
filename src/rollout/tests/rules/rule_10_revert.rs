//! Tests rule 10: a revert needs no canary and no evidence.

use super::*;
use crate::SecretProgress::Settled;

/// Returns a working member of a group in which `B` has replaced `A` as the stable revision.
fn completed() -> Fixture {
    follower().works().verified().peers_run(B).wait(WINDOW)
}

/// A revert needs no canary, if it restores the previous stable revision with the same Pod template and Secrets.
/// After a failure, it is an ordinary edit.
#[test]
fn revert_skips_canary() {
    let failed = || completed().edit(A).wait(DELAY).fails(Exit).works();
    table! { |pod| pod.wait(DELAY).stored().stage.clone();
        "the previous stable revision": completed().edit(A) => Stage::Proven;
        "another revision": completed().edit(C) => Stage::Canary;
        "another Pod template": completed().has_new_template(PEER).edit(A) => Stage::Canary;
        "other Secrets": completed().new_secret().secret_is(Settled).edit(A) => Stage::Canary;
        "a Secret arrives with it": completed().edit(A).wait(secs(4)).new_secret() => Stage::Canary;
        "the revert has failed before": failed().state(|it| it.retry().unwrap()) => Stage::Canary;
    }
}

/// A revert needs no evidence.
#[test]
fn revert_becomes_stable_without_evidence() {
    let roll_out = |edit| {
        completed()
            .proven(edit)
            .wait(DELAY)
            .works_untested()
            .verified()
            .peers_run(edit)
    };
    table! { |pod| Revision::of(pod.wait(WINDOW).stored().stable);
        "the previous stable revision": roll_out(A) => A;
        "another revision": roll_out(C) => B;
    }
}
