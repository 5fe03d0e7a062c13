//! Tests a member that is alone. The fixture fails any row in which that member sends a request.

use super::*;
use crate::{Input, Scope};

/// Returns a member that has worked with `A` for a window.
fn alone_with(rollback: bool, seed: u64) -> Fixture {
    let pod = new_pod().config(|it| it.scope = Scope::Alone { rollback, seed });
    pod.start().works().verified()
}

fn alone() -> Fixture {
    alone_with(true, 0)
}

/// It needs no slot, and is always available.
#[test]
fn member_needs_no_slot() {
    table! { may_restart;
        "a restart": alone().wants_restart() => Immediately;
        "a restart for an edit": alone().edit(B).writes().wants_restart() => Immediately;
    }
}

/// It grants each edit that has not failed, and tries the edit as soon as that is on disk. A rejected edit therefore
/// fails nothing.
#[test]
fn member_tries_edit_once_on_disk() {
    table! { |pod| (pod.revision(), Revision::of(pod.attempt().config_maps.id()));
        "the edit is granted": alone().edit(B) => (B, A);
        "it is on disk": alone().edit(B).writes() => (B, B);
        "it is rejected": alone().edit(B).fails(Rejected) => (B, A);
        "it has failed": alone().edit(B).fails(Exit) => (A, A);
        "the next edit is granted": alone().edit(B).fails(Exit).works().edit(C) => (C, A);
        "a task has no rollback": alone_with(false, 0).edit(B).fails(Exit) => (B, B);
    }
}

/// A revision becomes stable after this member's own stability window.
#[test]
fn verified_revision_becomes_own_copy() {
    table! { |pod| pod.own_copy();
        "before the window ends": alone().edit(B).works() => Some(A);
        "after the window": alone().edit(B).works().verified() => Some(B);
        "the Pod is unready": alone().edit(B).works().unready(ME).verified() => Some(B);
    }
}

/// The handover carries a failure to the next container.
#[test]
fn handover_carries_failure() {
    table! { |pod| pod.start().revision();
        "the edit has failed": alone().edit(B).fails(Health) => A;
        "the container exits while it tries the edit": alone().edit(B).works() => A;
        "the edit is not on disk": alone().edit(B) => B;
        "the edit is stable": alone().edit(B).works().verified() => B;
    }
    table! { |pod| pod.member().handover(true).failed;
        "an orderly stop after a failure": alone().edit(B).fails(Health) => Some((B.id(), Health));
        "an orderly stop during the attempt": alone().edit(B).works() => None;
    }
}

/// No other Pod can test the edit, so an exit or a refused reload counts even if the member was down.
#[test]
fn exit_or_refusal_counts_while_down() {
    table! { takes(A);
        "an exit": alone().fails(Health).edit(B).fails(Exit) => Immediately;
        "a refused reload": alone().fails(Health).edit(B).fails(Reload) => Immediately;
        "bad health": alone().fails(Health).edit(B).fails(Health) => After(TIMEOUT);
    }
}

/// A failure expires, in case its cause was an outage.
#[test]
fn failure_expires() {
    let first = |cause| alone().edit(B).fails(cause).works();
    let second = |cause| first(cause).wait(secs(60)).fails(cause).works();
    let third = |cause| second(cause).wait(secs(600)).fails(cause).works();
    table! { takes(B);
        "the first failure": first(Exit) => After(secs(60));
        "another Pod adds jitter": alone_with(true, 100).edit(B).fails(Exit).works() => After(secs(66));
        "the second failure": second(Exit) => After(secs(600));
        "the third failure": third(Exit) => Never;
        "the third refused reload": third(Reload) => After(secs(600));
        "the user asks for a retry": third(Exit).input(Input::Retry) => Immediately;
    }
}
