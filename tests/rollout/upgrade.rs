//! Tests this version with the rollout state that each version has left after a failed edit.

use std::fs;
use std::path::Path;

use serde_json::json;

use super::assert_outcome;
use super::group::Group;
use crate::support::samples;

const STATE: &str = "config-map.json";
const ANNOTATIONS: &str = "pod-annotations.json";

fn record(directory: &Path) {
    let mut group = Group::new(2);
    group.edit("stable");
    group.settle("Complete", "stable");
    group.edit("crashing");
    group.settle("Failed", "stable");
    let object = group.object();
    let sample = json!({"metadata": {"annotations": object.metadata.annotations}, "binaryData": object.binary_data});
    for (file, value) in [(STATE, &sample), (ANNOTATIONS, &group.annotations)] {
        fs::write(directory.join(file), format!("{value:#}\n")).expect("a file");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn new_pods_avoid_failed_edit_in_samples() {
    for directory in samples::of_all_versions("rollout", record) {
        let read = |file| {
            let bytes = fs::read(directory.join(file)).expect("a sample");
            serde_json::from_slice(&bytes).expect("JSON")
        };
        let mut group = Group::empty();
        group.annotations = read(ANNOTATIONS);
        group.edit("crashing");
        group.merge(read(STATE));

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
