//! Tests rule 10: a revert needs no canary.

use super::*;
use crate::SecretProgress::Settled;

/// Returns a working member of a group in which `B` has replaced `A` as the stable revision.
fn completed() -> Fixture {
    follower().works().verified().peers_run(B).wait(WINDOW)
}

/// A revert needs no canary, if it restores the previous stable revision with the same Pod template and Secrets.
/// It is an ordinary edit if that revision has failed or was itself reverted.
#[test]
fn revert_skips_canary() {
    let failed = || completed().edit(A).wait(DELAY).fails(Exit).works();
    let reverted = || {
        completed()
            .edit(A)
            .wait(DELAY)
            .works()
            .verified()
            .peers_run(A)
            .wait(WINDOW)
    };
    table! { |pod| pod.wait(DELAY).stored().stage.clone();
        "the previous stable revision": completed().edit(A) => Stage::Proven;
        "another revision": completed().edit(C) => Stage::Canary;
        "another Pod template": completed().has_new_template(PEER).edit(A) => Stage::Canary;
        "other Secrets": completed().new_secret().secret_is(Settled).edit(A) => Stage::Canary;
        "a Secret arrives with it": completed().edit(A).wait(secs(4)).new_secret() => Stage::Canary;
        "the revert has failed before": failed().state(|it| it.retry().unwrap()) => Stage::Canary;
        "the revision was itself reverted": reverted().edit(B) => Stage::Canary;
    }
}
