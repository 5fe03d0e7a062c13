//! Tests rule 3: Kubernetes rolls out a release that changes the Pod template.

use super::*;
use crate::{Event, WorkloadKind};

/// During the workload's update, only a failing member of the new template applies an edit.
#[test]
fn update_blocks_edit_except_on_failing_new_pod() {
    let updated = || {
        updated_pod()
            .start()
            .works()
            .wait(WINDOW)
            .verified()
            .peers_are_down()
    };
    table! { takes(B);
        "old template, working": working().update_begins(NEW).edit(B) => Never;
        "old template, failing": down().update_begins(NEW).edit(B) => Never;
        "new template, working": updated().edit(B) => Never;
        "new template, failing": updated().fails(Health).edit(B) => After(DELAY);
        "the update has ended": updated().edit(B).wait(WINDOW).update_ends() => Immediately;
    }
}

/// If that template is undone, the edit is held until a retry or the next edit.
#[test]
fn undo_holds_edit_of_release() {
    let release = || working().edit(B).update_begins(NEW).wait(DELAY);
    let undone = || release().update_begins(OLD).update_ends();
    let observe = |pod: Fixture| {
        let pod = pod.wait(TIMEOUT);
        (pod.revision(), pod.has_reported(&Event::Held(B.id())))
    };
    table! { observe;
        "the release continues": release() => (A, false);
        "the template is undone": undone() => (A, true);
        "the user retries the edit": undone().state(|it| it.retry().unwrap()) => (B, true);
        "the user makes another edit": undone().edit(C) => (C, true);
    }
}

/// Each edit waits five seconds for an update to begin.
#[test]
fn edit_waits_five_seconds_for_update() {
    table! { takes(B);
        "no update begins": working().edit(B) => After(secs(5));
        "the edit replaces a waiting edit": working().edit(C).wait(secs(4)).edit(B) => After(secs(5));
        "an update begins in time": working().edit(B).wait(secs(4)).update_begins(NEW) => Never;
    }
}

/// A return to the own copy does not wait.
#[test]
fn return_to_own_copy_does_not_wait() {
    table! { takes(A);
        "the edit is reverted": canary().works().edit(A) => Immediately;
        "during an update": canary().works().update_begins(NEW).edit(A) => Immediately;
    }
}

/// `Workload::unfinished_update` decides when an update has ended. The module `updates` has its cases.
#[test]
fn terminating_old_pod_does_not_block_edit() {
    let updating = || {
        let pod = updated_pod().workload(|it| {
            (it.reference.kind, it.updated_replicas) = (WorkloadKind::StatefulSet, Some(2));
        });
        pod.has_new_template(PEER)
            .start()
            .works()
            .wait(WINDOW)
            .verified()
    };
    table! { takes(B);
        "the last old Pod is running": updating().edit(B) => Never;
        "the last old Pod is terminating": updating().terminates(THIRD).edit(B) => After(DELAY);
    }
}
