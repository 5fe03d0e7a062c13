//! Tests this version with the rollout state that each version has left after a failed edit or start.

use std::fs;
use std::path::Path;

use serde_json::json;

use super::assert_outcome;
use super::group::Group;
use super::starts::reloaded;
use super::starts::without_members;
use crate::support::samples;

const STATE: &str = "config-map.json";
const ANNOTATIONS: &str = "pod-annotations.json";

fn record(directory: &Path) {
    let mut group = Group::new(2);
    group.edit("stable");
    group.settle("Complete", "stable");
    group.edit("crashing");
    group.settle("Failed", "stable");
    save(&group, directory);
}

fn record_failed_start(directory: &Path) {
    let mut group = reloaded(&["new", "bound-1", "bound-2"]);
    group.add(1);
    group.settle("Failed", "bound-2");
    save(&group, directory);
}

fn save(group: &Group, directory: &Path) {
    let object = group.object();
    let sample = json!({"metadata": {"annotations": object.metadata.annotations}, "binaryData": object.binary_data});
    for (file, value) in [(STATE, &sample), (ANNOTATIONS, &group.annotations)] {
        fs::write(directory.join(file), format!("{value:#}\n")).expect("a file");
    }
}

/// Gives a group without Pods the state of a sample, and this edit.
fn restore(group: &mut Group, directory: &Path, edit: &str) {
    let read = |file| {
        let bytes = fs::read(directory.join(file)).expect("a sample");
        serde_json::from_slice(&bytes).expect("JSON")
    };
    group.annotations = read(ANNOTATIONS);
    group.edit(edit);
    group.merge(read(STATE));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn new_pods_avoid_failed_edit_in_samples() {
    for directory in samples::of_all_versions("rollout", record) {
        let mut group = Group::empty();
        restore(&mut group, &directory, "crashing");

        // Only the sample contains the stable revision. If the hash of the same Pod template had changed, the failed
        // edit would get another attempt.
        group.add(2);
        group.settle("Failed", "stable");
        assert_outcome(&group.wait("3m"), 1, "status 1");
        group.assert_no_loads();

        // An upgrade changes the Pod template.
        group.annotations["example.com/release"] = json!("2");
        group.deploy(1);
        group.expect_start(3, "stable");
        assert_eq!(group.loads("crashing"), 0);
        group.remove(2);
        group.edit("fixed");
        group.finish_update();
        group.settle("Complete", "fixed");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn new_pod_starts_with_older_revision_in_samples() {
    for directory in samples::of_all_versions("revisions", record_failed_start) {
        let mut group = without_members();
        restore(&mut group, &directory, "bound-2");
        group.add(2);
        group.expect_journal(2, &["new", "bound-1", "bound-2"]);
        group.kubesup(2).wait_ready();
        assert_outcome(&group.wait("3m"), 1, "New Pods cannot start with revision");
    }
}
