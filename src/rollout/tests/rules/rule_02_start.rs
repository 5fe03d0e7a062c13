//! Tests rule 2: a container starts with the stable revision.

use super::*;

/// A container starts with the stable revision if the latest revision has failed, belongs to another Pod template, or
/// is about to be tried by a working Pod.
#[test]
fn container_avoids_failed_and_premature_edits() {
    let edited = || new_pod().edit(B).stage(Stage::Canary);
    table! { |pod| pod.start().revision();
        "the edit has failed": edited().fails_on(PEER, Exit) => A;
        "it belongs to another template": edited().peers_are_down().update_begins(NEW) => A;
        "its template was undone": edited().peers_are_down().group(|it| it.is_release = true) => A;
        "a working Pod is about to try it": edited() => A;
        "a working Pod is trying it": edited().canary_is(PEER).peers_are_down() => A;
        "no working Pod can try it": edited().peers_are_down() => B;
        "its canary was down": edited().peers_are_down().canary_is(PEER) => B;
        "it has passed its canary": new_pod().proven(B) => B;
    }
}

/// It uses its own copy, or the stored copy if it has none or has missed the stable revision.
#[test]
fn container_prefers_own_copy_to_stored_copy() {
    let start = |pod: Fixture| pod.edit(B).fails_on(PEER, Exit).start();
    table! { |pod| (pod.revision(), pod.attempt().is_stored);
        "an own copy": start(working()) => (A, false);
        "no own copy": start(new_pod()) => (A, true);
        "an outdated own copy": working().edit(C).peers_run(B).group(|it| it.stable = B.id()).fails_on(PEER, Exit).start() => (B, true);
        "neither copy": start(new_pod().group(|it| it.stored_size = None)) => (B, false);
    }
}

/// If the program exits before it was ever healthy, it next starts with the other revision, which proves nothing for
/// the group.
#[test]
fn early_exit_switches_to_other_revision() {
    let with_edit = || new_pod().edit(B).peers_are_down().start();
    let with_stable = || new_pod().edit(B).fails_on(PEER, Exit).start();
    table! { |pod| (pod.revision(), pod.has_failure());
        "an exit with the edit": with_edit().fails(Exit) => (A, false);
        "an exit of the container": with_edit().writes().start() => (A, false);
        "an exit with each revision": with_edit().fails(Exit).fails(Exit) => (B, false);
        "an exit with the stable revision": with_stable().fails(Exit) => (B, true);
        "the failed edit then works, but stays failed": with_stable().fails(Exit).works() => (A, true);
        "bad health with the stable revision": with_stable().fails(Health) => (A, true);
        "an exit after it was healthy": with_edit().works().fails(Exit) => (B, false);
    }
}

/// A Pod of a new template uses the stable revision only in place of a failed revision, or of an edit that arrived
/// after the rolling update.
#[test]
fn new_template_starts_with_edit_unless_failed() {
    table! { |pod| pod.revision();
        "the edit has had no canary": updated_pod().edit(B).start() => B;
        "the program exits with it": updated_pod().edit(B).start().fails(Exit) => B;
        "an exit after the update": updated_pod().edit(B).start().update_ends().wait(DELAY).fails(Exit) => B;
        "an exit with a later edit": updated_pod().edit(B).start().update_ends().wait(DELAY).edit(C).fails(Exit) => A;
        "an edit during the update": updated_pod().edit(B).start().edit(C).update_ends().wait(DELAY).fails(Exit) => C;
        "an exit during the next update": updated_pod().group(|it| it.released_revision = Some(A.id())).edit(B).start().fails(Exit) => B;
        "an edit after a promoted release": updated_pod().edit(B).stage(Stage::Promoted).start().update_ends().wait(DELAY).edit(C).fails(Exit) => A;
        "the edit has failed": updated_pod().edit(B).fails_on(PEER, Exit).start() => A;
    }
}
