//! Tests the result of `kubesup rollout status --wait` for a mounted Secret that the `watch` setting lists.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use tokio::time::Instant;

use super::assert_outcome;
use super::group::Group;
use crate::support::api_server::User;
use crate::support::block_on;
use crate::support::volume::Volume;

const SUCCESS: &str = "successfully rolled out";
const WAITING: &str = "waiting for the kubelet to deliver Secret mounted";

/// Returns a group without Pods and without a check, which watches the volume of a new Secret.
fn watching(volume: &Volume) -> Group {
    let mut group = Group::empty();
    std::fs::remove_file(group.package.path().join("hooks/check")).expect("a hook");
    group.annotations["kubesup.dev/watch"] = json!(volume.path());
    group.volumes = json!([{"name": "tls", "secret": {"secretName": "mounted"}}]);
    group.container["volumeMounts"] = json!([{"name": "tls", "mountPath": volume.path()}]);
    write_secret(&group, "first");
    group
}

fn write_secret(group: &Group, value: &str) -> Secret {
    let secret = json!({"metadata": {"name": "mounted"}, "stringData": {"tls.crt": value}});
    group.namespace.put(secret)
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_allows_time_for_kubelet_after_renewal() {
    let mut volume = Volume::new(&[("tls.crt", b"first")]);
    let mut group = watching(&volume);
    group.annotations["kubesup.dev/check"] = json!("true");
    group.add(0);
    // The Pod has started with the new Secret, so the first deployment has no delay.
    let outcome = group.wait_as(User::Admin, "3m");
    assert_outcome(&outcome, 0, SUCCESS);
    assert!(!outcome.stdout.contains(WAITING), "{outcome:?}");

    // A label is not part of the volume.
    let api = group.namespace.api::<Secret>();
    let patch = Patch::Merge(json!({"metadata": {"labels": {"team": "web"}}}));
    block_on(api.patch("mounted", &PatchParams::default(), &patch)).expect("patched");
    assert_outcome(&group.operate(&["status"]), 0, SUCCESS);

    write_secret(&group, "renewed");
    assert_outcome(&group.wait_as(User::Admin, "5s"), 1, WAITING);
    let warning =
        "warning: cannot verify that the Pods have the current content of a watched volume";
    assert_outcome(&group.command(&["status"]), 0, warning);

    volume.update(&[("tls.crt", b"renewed")]);
    group.expect_journal(0, &["old", "old"]);
    // A caller that cannot read the Secret sees only the reload, which has passed the check and is confirmed.
    assert_outcome(&group.wait("1m"), 0, SUCCESS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_has_no_delay_for_pod_that_awaited_its_secret() {
    let volume = Volume::new(&[("tls.crt", b"first")]);
    let mut group = watching(&volume);
    group.add(0);
    assert_outcome(&group.wait_as(User::Admin, "3m"), 0, SUCCESS);

    // The Secret is now newer than the Pod, as if a controller had issued it.
    group.namespace.delete::<Secret>("mounted");
    let created = write_secret(&group, "first").metadata.creation_timestamp;
    let pod = block_on(group.namespace.api::<Pod>().get("demo-0")).expect("a Pod");
    let report_start = |at: Timestamp| {
        let state = json!({"running": {"startedAt": at}});
        let container = json!({"name": "demo", "image": "demo", "imageID": "", "ready": true, "restartCount": 0, "state": state});
        (group.namespace).status("demo-0", json!({"containerStatuses": [container]}));
    };
    report_start(pod.metadata.creation_timestamp.expect("a time").0);
    assert_outcome(&group.operate(&["status"]), 0, WAITING);
    report_start(created.expect("a time").0);
    assert_outcome(&group.operate(&["status"]), 0, SUCCESS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn watched_file_without_check_is_unconfirmed() {
    assert_unconfirmed("reconfigured the program", |group| group);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn watched_file_without_confirmation_is_unconfirmed() {
    assert_unconfirmed("signaled the program to reload", |mut group| {
        group.annotations["kubesup.dev/check"] = json!("true");
        group.with_reload_signal()
    });
}

fn assert_unconfirmed(reloaded: &str, configure: fn(Group) -> Group) {
    let mut volume = Volume::new(&[("tls.crt", b"first")]);
    let mut group = configure(watching(&volume));
    group.add(0);
    assert_outcome(&group.wait("3m"), 0, SUCCESS);

    volume.update(&[("tls.crt", b"renewed")]);
    group.expect_log(0, reloaded);
    assert_outcome(&group.wait("3m"), 3, "Secret or watched file");

    group.restart(0);
    group.expect_status(SUCCESS);
}

#[test]
#[ignore = "needs an API server and two minutes: run make soak"]
fn soak_kubelet_delay_ends_by_clock_of_api_server() {
    let volume = Volume::new(&[("tls.crt", b"first")]);
    let mut group = watching(&volume);
    group.add(0);
    assert_outcome(&group.wait_as(User::Admin, "3m"), 0, SUCCESS);
    let start = Instant::now();
    write_secret(&group, "renewed");
    // Each command is brief, so only the API server's clock can end the delay.
    group.until(
        "the delay ends",
        |group| group.operate(&["status"]),
        |outcome| outcome.stdout.contains(SUCCESS),
    );
    assert!(start.elapsed() > Duration::from_secs(100));
}
