//! Tests what `--wait` reports about an edit of a setting in `restart-if-changed`.

use serde_json::json;

use super::assert_outcome;
use super::group::Group;

const CAUSE: &str = "needs a restart, because a reload cannot apply port in app.conf";

/// Returns a group whose file has the setting `port` if the greeting starts with that word.
fn group(members: u8) -> Group {
    let mut group = Group::empty();
    group.package.write("config/app.conf", "{{cfg.greeting}}\n");
    group.annotations["kubesup.dev/restart-if-changed"] = json!("text: (?<name>port)-.*");
    group.with_members(members)
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_names_setting_that_restarts_programs() {
    let mut group = group(2);
    group.edit("port-4711");
    let outcome = group.wait("3m");
    assert_outcome(&outcome, 0, CAUSE);
    assert_eq!(group.running(), ["port-4711"; 2]);
    assert!(!outcome.stdout.contains("4711"), "{}", outcome.stdout);
    for pod in 0..2 {
        group.expect_log(pod, "a reload cannot apply a setting");
    }

    group.edit("refused");
    assert_outcome(&group.wait("3m"), 1, "the check hook exited");
    group.edit("port-4711");
    let outcome = group.wait("3m");
    assert_outcome(&outcome, 0, "successfully rolled out");
    assert!(!outcome.stdout.contains(CAUSE), "{}", outcome.stdout);

    group.write_config("greeting = 'port-4711'\nunused = 1");
    let outcome = group.wait("3m");
    assert_outcome(&outcome, 0, "successfully rolled out");
    assert!(!outcome.stdout.contains(CAUSE), "{}", outcome.stdout);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn only_pod_of_deployment_is_not_restarted() {
    let mut group = group(1);
    group.edit("port-4711");
    let outcome = group.wait("3m");
    assert_outcome(
        &outcome,
        1,
        "was not applied: the change to port in app.conf needs a restart",
    );
    let namespace = &group.namespace.name;
    let advice = format!("run kubectl rollout restart -n {namespace} deployment/demo.");
    assert_outcome(&outcome, 1, &advice);
    group.expect_journal(0, &["old"]);

    group.edit("new");
    assert_outcome(&group.wait("3m"), 0, "successfully rolled out");
    group.expect_journal(0, &["old", "new"]);
}
