//! Tests this version with the data that a large group of each version has left after a failed edit.

use std::fs;
use std::path::Path;

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use super::assert_outcome;
use super::group::Group;
use super::large::{REPORT_VERBS, SUCCESS};
use crate::support::samples;
use crate::support::tcp_proxy::TcpProxy;

const STATE: &str = "config-map.json";
const SHARDS: &str = "shards.json";
const ANNOTATIONS: &str = "pod-annotations.json";
const UIDS: &str = "pod-uids.json";
/// The cached state of the first Pod.
const CACHE: &str = "cached-state";
/// The path of that state, relative to the service directory.
const CACHE_FILE: &str = "../../cache/state";

const PODS: [&str; 3] = ["demo-0", "demo-1", "demo-2"];

/// Returns a group without Pods. It refers to no Secret, so its members have a cache.
fn group() -> Group {
    let mut group = Group::with_low_limit(REPORT_VERBS);
    let annotations = group.annotations.as_object_mut().expect("an object");
    annotations.remove("kubesup.dev/files");
    group.proxy = Some(TcpProxy::to(group.namespace.server));
    group.reads_cache = true;
    group
}

fn expect_cache(group: &mut Group) {
    group.until(
        "the cache has the stable revision",
        |group| group.kubesup(0).read(CACHE_FILE),
        |state| state.contains("omits_peers"),
    );
}

fn record(directory: &Path) {
    let mut group = group();
    group.edit("stable");
    group.scale_up(3);
    group.expect_reports(3);
    group.expect_status(SUCCESS);
    expect_cache(&mut group);
    fs::write(directory.join(CACHE), group.kubesup(0).read(CACHE_FILE)).expect("a file");
    group.edit("crashing");
    assert_outcome(&group.wait("2m"), 1, "status 1");
    group.expect_status("All 3 Pods run the previous configuration");
    group.expect_idle();

    let object = group.object();
    let state = json!({"metadata": {"annotations": object.metadata.annotations}, "binaryData": object.binary_data});
    let shard = |it: ConfigMap| json!({"metadata": {"name": it.metadata.name}, "data": it.data});
    let shards = group.shards().into_iter().map(shard).collect();
    let uids = group.pods.values().map(|(uid, _)| json!(uid)).collect();
    for (file, value) in [
        (STATE, &state),
        (SHARDS, &shards),
        (ANNOTATIONS, &group.annotations),
        (UIDS, &uids),
    ] {
        fs::write(directory.join(file), format!("{value:#}\n")).expect("a file");
    }
}

/// Restarts the first container with the sample's cache, while the API server is unreachable.
fn assert_starts_offline(group: &mut Group, directory: &Path) {
    let sample = fs::read_to_string(directory.join(CACHE)).expect("a sample");
    let content = samples::cache_content(&sample);
    let (uid, container) = group.pods.get_mut(&0).expect("a Pod");
    let container = container.as_mut().expect("a container");
    container.kill_all();
    let metadata = &content["pod"]["metadata"];
    let state = samples::replace_pod(&sample, metadata, group.namespace.name(), uid);
    fs::write(container.file(CACHE_FILE), samples::with_checksum(&state)).expect("a file");
    group.proxy.as_ref().expect("a proxy").close();
    group.restart(0);
    group.expect_log(0, content["cached_at"].as_str().expect("a time"));
    group.expect_journal(0, &["stable", "fixed", "stable"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn large_group_continues_with_reports_and_waves_in_samples() {
    for directory in samples::of_all_versions("large-group", record) {
        let read = |file| -> Value {
            let bytes = fs::read(directory.join(file)).expect("a sample");
            serde_json::from_slice(&bytes).expect("JSON")
        };
        let mut group = group();
        group.annotations = read(ANNOTATIONS);
        group.edit("crashing");
        group.merge(read(STATE));
        let era = group.waves()["era"].take();
        assert!(era.is_string());
        for shard in read(SHARDS).as_array().expect("shards") {
            group.namespace.put::<ConfigMap>(shard.clone());
        }

        // No Pod is running, so only the sample has the reports.
        let uids: Vec<String> = serde_json::from_value(read(UIDS)).expect("UIDs");
        group.named_strangers = PODS.into_iter().zip(uids).collect();
        group.deploy(3);
        group.finish_update();
        group.expect_status("All 3 Pods run the previous configuration");
        assert_eq!(group.status_json()["counts"]["unreported"], 0);

        group.named_strangers.clear();
        group.scale_up(3);
        group.expect_running("stable");
        assert_outcome(&group.wait("2m"), 1, "status 1");
        assert_eq!(group.loads("crashing"), 0);
        group.edit("fixed");
        assert_outcome(&group.wait("2m"), 0, SUCCESS);
        // The members would have replaced waves that they cannot read.
        assert_eq!(group.waves()["era"], era);

        expect_cache(&mut group);
        assert_starts_offline(&mut group, &directory);
    }
}
