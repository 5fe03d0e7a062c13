//! Tests rule 1: the ConfigMaps are the source of truth.

use super::*;

/// Until a container has been healthy once, it follows the latest revision without a slot.
#[test]
fn new_container_follows_latest_revision_without_slot() {
    let starting = || new_pod().start().holds(PEER, Slot::Reload);
    table! { |pod| (pod.revision(), pod.slot());
        "no edit": starting() => (A, None);
        "an edit while it starts": starting().proven(B) => (B, None);
        "an edit while it fails": starting().fails(Health).proven(B) => (B, None);
        "a second edit": starting().proven(B).proven(C) => (C, None);
        "a second container": working().holds(PEER, Slot::Reload).start().proven(B) => (B, None);
        "it has been healthy once": starting().healthy().fails(Health).proven(B).wait(WINDOW) => (A, None);
    }
}

/// A member makes the latest revision the target after a consistent read, so an old edit cannot replace a new edit.
#[test]
fn edit_becomes_target_after_consistent_read() {
    table! { |pod| Revision::of(pod.wait(WINDOW).stored().target);
        "the read confirms the edit": working().edit(B) => B;
        "the edit is already reverted": working().observes(B) => A;
        "a newer edit is the target": working().unobserved_edit(C).stage(Stage::Canary).observes(B) => C;
        "a repeated read confirms the edit": working().observes(B).unobserved_edit(B) => B;
    }
}
