//! Tests that new Pods start after an edit that only a running program accepts.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::assert_outcome;
use super::group::Group;
use crate::support::block_on;

/// Returns a group whose programs exit if they start with a greeting that begins with `bound`.
pub fn without_members() -> Group {
    let group = Group::empty();
    group.extend_hook(
        "run",
        "case $(cat {{pkg.svc_config_path}}/greeting) in bound*) echo cannot bind the address >&2; exit 1 ;; esac\n\
         echo $$ >{{pkg.svc_var_path}}/listening",
    );
    // A check that passed just before the exit would turn the failed start into a crash.
    group.extend_hook(
        "health-check",
        "until kill -0 $(cat {{pkg.svc_var_path}}/listening) 2>/dev/null; do sleep 0.05; done 2>/dev/null",
    );
    group
}

/// Returns one member that has reloaded each edit.
pub fn reloaded(edits: &[&str]) -> Group {
    let mut group = without_members().with_members(1);
    for edit in edits {
        group.edit(edit);
        assert_outcome(&group.wait("3m"), 0, "successfully rolled out");
    }
    group
}

#[test]
#[ignore = "needs an API server: run make test"]
fn new_pod_reloads_each_later_edit_before_it_is_ready() {
    let mut group = reloaded(&["new", "bound-1", "bound-2"]);
    group.set_patterns("hold", &["reconfigure bound-2 demo-1"]);
    group.add(1);
    group.expect_journal(1, &["new", "bound-1"]);
    let (code, _) = group.kubesup(1).get("/readyz");
    assert_eq!(code, 503);
    group.release();
    group.expect_journal(1, &["new", "bound-1", "bound-2"]);
    group.kubesup(1).wait_ready();

    assert_outcome(&group.wait("3m"), 1, "New Pods cannot start with revision");
    assert_eq!(group.annotated_phase(), "Failed");
    group.expect_cause("cannot bind the address");
    group.until("the group records an Event", Group::events, |events| {
        events
            .iter()
            .any(|it| it.starts_with("demo-1 RolloutCannotStart"))
    });

    // Only a start can show whether an edit is the fix.
    group.edit("bound-3");
    assert_outcome(
        &group.wait("3m"),
        1,
        &format!("New Pods cannot start with revision {}", group.latest),
    );
    assert_eq!(group.running(), ["bound-3"; 2]);
    group.edit("fixed");
    let outcome = group.wait("3m");
    assert_outcome(&outcome, 0, "successfully rolled out");
    assert_outcome(&outcome, 0, "the canary restarts its program, to test");
    assert_eq!(group.annotated_phase(), "Complete");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn new_pod_falls_back_although_old_pod_has_restarted_with_revision() {
    let group = Group::empty();
    group.extend_hook(
        "run",
        "case $(cat {{pkg.svc_config_path}}/greeting) in bound*) test -e {{pkg.svc_var_path}}/timers || exit 1 ;; esac\n\
         touch {{pkg.svc_var_path}}/timers",
    );
    let mut group = group.with_members(1);
    group.edit("bound-1");
    assert_outcome(&group.wait("3m"), 0, "successfully rolled out");
    group.add(1);
    group.settle("Failed", "bound-1");
    // The canary's restart finds the file of its previous program.
    group.edit("bound-2");
    assert_outcome(&group.wait("3m"), 0, "successfully rolled out");

    group.add(2);
    group.expect_journal(2, &["old", "bound-1", "bound-2"]);
    group.kubesup(2).wait_ready();
    assert_outcome(&group.wait("3m"), 1, "New Pods cannot start with revision");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn history_has_time_and_cause_of_each_revision() {
    let mut group = reloaded(&[]);
    let first = group.latest.clone();
    group.edit("new");
    let cause =
        json!({"metadata": {"annotations": {"kubernetes.io/change-cause": "a new greeting"}}});
    let api = group.namespace.api::<ConfigMap>();
    block_on(api.patch("demo-config", &PatchParams::default(), &Patch::Merge(cause)))
        .expect("patched");
    group.settle("Complete", "new");

    let data = group.object().binary_data.expect("data");
    let entries: Vec<Value> = serde_json::from_slice(&data["history"].0).expect("JSON");
    let field = |name| {
        entries
            .iter()
            .map(|it| it[name].as_str().expect("text"))
            .collect::<Vec<_>>()
    };
    assert_eq!(field("revision"), [&group.latest, &first]);
    assert_eq!(field("cause")[0], "a new greeting");
    assert!(field("time")[0] > field("time")[1], "{entries:?}");
    assert!(data.contains_key(&format!("history-{first}")));
}
